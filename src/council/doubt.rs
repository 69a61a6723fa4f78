//! Another node may tell a voter of an [inferred](EndedCouncil::is_inferred) end of its council. That node has read the
//! founding claim, but the claim may have changed since. So the voter *doubts* the end until it or another member has
//! read the claim. The section "Ending" of `docs/council.md` has the rules.

use super::local::{CLAIM_TIME, FAILURE_TIME};
use super::{Council, EndedCouncil, Role, Rule, Term, ToldClaim, ToldEnd, Version};
use crate::address::Address;
use crate::rng::mix;
use crate::time::{Duration, Instant};

/// For how long a node that has forgotten its council tells the voters so. Later, an operator may have changed the
/// claim.
pub(crate) const TELLING_TIME: Duration = Duration::from_secs(60);

/// A voter that cannot read the claim doubts an end for this long, and as long again after each answer of a member
/// that is reading it.
const ANSWER_TIME: Duration = Duration::from_millis(1_500);

/// In an inquiry, a voter doubts a told claim for this long. A new machine learns of the council only when the
/// elected node has waited for [`CLAIM_TIME`], and may then make a missing claim again.
const TIME_IN_INQUIRY: Duration = Duration::from_secs(14);

/// A voter that leaves or stops cannot wait for that long. A store that works has answered after this time.
const TIME_BEFORE_HANDOVER: Duration = Duration::from_secs(3);

/// A voter that has restarted during its doubt has this long to hear of a lease.
const ABSTAINING_TIME: Duration = Duration::from_secs(10);

/// The id of news has this bit if a voter only passes on the claim that a member has told of.
const OF_TOLD_CLAIM: u32 = 1;

/// A node asks the members of its council whether the founding claim names that council, or one of them answers.
/// `docs/wire.md` has the bytes (1.9) and the rules (2.16).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ClaimCheck {
    /// The cluster id of that council.
    pub cluster: u64,
    /// In a question: a reading counts if it began less than this many milliseconds ago. In an answer: how many
    /// milliseconds ago the last reading began that has named the council; [`u32::MAX`] = there was none. In a denial:
    /// how many milliseconds ago that reading began. Other steps say what it means, if it is not 0.
    pub age_ms: u32,
    /// Whether this is a question or an answer.
    pub step: ClaimStep,
}

/// The kinds of [`ClaimCheck`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClaimStep {
    /// The sender asks for a reading.
    Question,
    /// The same from an elected node that doubts an end, and so does not lead.
    QuestionOfElected,
    /// The sender answers.
    Answer,
    /// The sender is a voter that has restarted during a doubt. More nodes answer it, because silence does not end its
    /// doubt.
    QuestionAfterRestart {
        /// The term of the voter.
        term: Term,
        /// The [id](ToldEnd::id) of the news that it doubts; 0 = none.
        news: u32,
        /// The voter has heard of no lease in the 10 s since its restart, although a majority of the voters is live.
        delays_election: bool,
    },
    /// The sender answers such a voter: a reading has not named the voter's council.
    Denial,
    /// The sender answers such a voter: it has doubted the same news, and that doubt was refuted.
    Refutation {
        /// The id of that news.
        news: u32,
    },
    /// The sender is a voter, and tells another one that has asked that a majority of the voters is live. The receiver
    /// may have missed a change of the voters.
    Majority,
    /// The sender is a voter that knows of no reading since the last inquiry began. It asks for [`Held`](Self::Held)
    /// from a member that knows of one. Nobody reads the claim because of this question.
    HeldQuestion,
    /// The sender tells of the last reading that it knows to have named the council. The age is [`u32::MAX`] if it only
    /// tells that the council is unchecked.
    Held {
        /// The sender leads, and knows of no such reading since the last inquiry began.
        is_unchecked: bool,
        /// The generation in the mark of that reading; 0 = it had none.
        generation: u16,
    },
    /// The sender leads, and [watches the claim](Council::awaits_late_mark). The age says for how many more
    /// milliseconds the store has to answer it.
    Watch,
    /// The sender votes in a council whose cluster id does not show that it has a claim.
    FirstFounder {
        /// The founder in the first claim that was read for the council.
        founder: u64,
    },
    /// The sender adds what the announcement in the same datagram does not show. The age says for how many more
    /// milliseconds the announced leader waits for earlier leases at least.
    Announced(super::Remarks),
    /// The sender follows the receiver, which has no lease yet. The cluster id is that of an unrelated council, and the
    /// age says for how many more milliseconds the receiver has to wait for the leases there.
    Awaited(AwaitedLeader),
    /// The sender is elected, and does not lead yet. The receiver has acknowledged a version of its term. The age says
    /// how many milliseconds ago the sender last knew a leader.
    LastLeader {
        /// The term of the sender.
        term: Term,
        /// See [`Held`](Self::Held).
        is_unchecked: bool,
    },
}

/// The leader of an unrelated council, for which an elected node has to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct AwaitedLeader {
    /// The address of that leader.
    pub address: Address,
    /// The last version that it has announced.
    pub version: Version,
    /// That leader is lost, so the elected node has to get greater tokens than this version.
    pub rises: bool,
}

impl ClaimStep {
    pub(crate) const fn is_question(self) -> bool {
        self.asks_for_reading() || matches!(self, Self::HeldQuestion)
    }

    pub(crate) const fn asks_for_reading(self) -> bool {
        matches!(self, Self::Question | Self::QuestionOfElected | Self::QuestionAfterRestart { .. })
    }
}

/// An end of this node's council that another node has told of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Rumour {
    pub(crate) ended: EndedCouncil,
    /// When the sender had its last sign of the end.
    pub(crate) sign_at: Instant,
    /// See [`ToldEnd::is_final`].
    pub(crate) is_final: bool,
    /// See [`ToldEnd::id`].
    pub(crate) id: u32,
}

impl Rumour {
    const NONE: Self =
        Self { ended: EndedCouncil::NONE, sign_at: Instant::ZERO, is_final: false, id: 0 };

    /// The section with this news, and with the rest of the client leases in milliseconds.
    pub(crate) fn told(self, now: Instant, leases_ms: u32) -> ToldEnd {
        let Self { ended, sign_at, is_final, id } = self;
        ToldEnd { ended, leases_ms, age_ms: now.millis_since(sign_at), is_final, id }
    }

    /// The id of news from the node `teller`, which has had its sign at this instant.
    pub(crate) const fn id_of(teller: u64, sign_at: Instant) -> u32 {
        (mix(teller ^ mix(sign_at.as_micros())) >> 33) as u32 & !OF_TOLD_CLAIM
    }

    /// Whether the news is only a claim that a member has told of.
    pub(crate) const fn is_of_told_claim(&self) -> bool {
        self.id & OF_TOLD_CLAIM != 0
    }

    /// Whether the last node of the council has ended it, as the claim has shown.
    pub(crate) const fn is_named(&self) -> bool {
        self.is_final && !self.ended.is_inferred()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Doubt {
    /// [`Rumour::NONE`] = this node has no doubt.
    rumour: Rumour,
    /// When the doubt began, or the last pause of this node ended.
    opened_at: Instant,
    /// When the node believes the end without the claim; [`Instant::FAR_FUTURE`] = it has restarted since the news.
    until: Instant,
    /// The claim has named this council at this instant or later, as far as this node knows; zero = never.
    confirmed_at: Instant,
    /// See [`Past::news`](super::Past::news).
    pub(super) news: u32,
    /// When the sender of that news had its sign. Later news may have come since the doubt began.
    news_at: Instant,
    /// The news is a claim that a member has told of.
    is_of_told_claim: bool,
    /// When the last such reading began of which a member has told during the doubt.
    reread_at: Instant,
    /// How many voters this node has told of the end.
    told: u8,
}

impl Doubt {
    pub(super) const NONE: Self = Self {
        rumour: Rumour::NONE,
        opened_at: Instant::ZERO,
        until: Instant::ZERO,
        confirmed_at: Instant::ZERO,
        news: 0,
        news_at: Instant::ZERO,
        is_of_told_claim: false,
        reread_at: Instant::ZERO,
        told: 0,
    };

    pub(super) const fn is_open(&self) -> bool {
        self.rumour.ended.cluster != 0
    }

    /// Readings that are under way extend the doubt up to this instant.
    fn latest_end(&self) -> Instant {
        self.opened_at + if self.is_of_told_claim { TIME_IN_INQUIRY.times(2) } else { CLAIM_TIME }
    }

    /// Whether the doubt is open, and the news has come since the last restart.
    fn has_news(&self) -> bool {
        self.is_open() && self.until != Instant::FAR_FUTURE
    }
}

impl Council {
    /// Another node says that this council has ended. Returns `false` if this node has to believe that at once.
    pub(crate) fn doubt_end(&mut self, now: Instant, rumour: Rumour) -> bool {
        if rumour.is_named() || !self.follows(Rule::DoubtEnd) {
            return false;
        }
        let (reads, confirmed_at) = (self.participation.checks_end, self.doubt.confirmed_at);
        let inquires = self.inquiry.is_open() && !self.only_answers();
        // The reader of a told claim may know no council, and then answers no question yet.
        let is_of_told_claim = rumour.is_of_told_claim();
        // The sender goes on telling, and this node must not stop leading again and again. But a mark may have come
        // right after the last reading, so its news gets one doubt.
        let opened_at = self.doubt.opened_at;
        let has_just_doubted = opened_at != Instant::ZERO && now < opened_at + TELLING_TIME;
        let is_new_mark = rumour.is_final && !has_just_doubted && self.follows(Rule::DoubtNewMark);
        let has_just_read = reads
            && !is_new_mark
            && !inquires
            && !is_of_told_claim
            && confirmed_at != Instant::ZERO
            && now < confirmed_at + TELLING_TIME
            && self.end_check_since().is_none();
        if self.doubt.has_news()
            && rumour.sign_at > self.doubt.news_at
            && rumour.id != self.doubt.news
        {
            if is_of_told_claim {
                // Two voters may pass the same reading on, so this is no second sign. But it may be a later one.
                self.doubt.news = 0;
            } else {
                (self.doubt.news, self.doubt.news_at) = (rumour.id, rumour.sign_at);
            }
        }
        let is_outdated = rumour.sign_at < confirmed_at.max(self.participation.held_at);
        if self.doubt.has_news() || is_outdated || has_just_read {
            return true;
        }
        if reads {
            let since = if inquires || is_of_told_claim { rumour.sign_at } else { now };
            self.inquiry.ask_for_claim_since(now, since);
        } else if !self.may_be_asked_to_vote(now) || !self.follows(Rule::AskForClaim) {
            return false;
        }
        let time = match (is_of_told_claim, reads) {
            (true, _) => TIME_IN_INQUIRY,
            (false, true) => CLAIM_TIME,
            (false, false) => ANSWER_TIME,
        };
        let until = now + time;
        let (news, news_at) = (rumour.id, rumour.sign_at);
        self.doubt = Doubt {
            rumour,
            opened_at: now,
            until,
            confirmed_at,
            news,
            news_at,
            is_of_told_claim,
            reread_at: Instant::ZERO,
            told: 0,
        };
        true
    }

    /// A member has told of a `claim` that ends this council. Returns `false` if this node has to believe that at once.
    pub(crate) fn doubt_told_claim(&mut self, now: Instant, claim: ToldClaim) -> bool {
        self.inquiry.told_claim = ToldClaim::NONE;
        self.renew_doubt(now, claim);
        let rumour = self.rumour_of_told_claim(claim.read_at);
        self.follows(Rule::DoubtToldClaim) && (self.doubt.has_news() || self.doubt_end(now, rumour))
    }

    fn rumour_of_told_claim(&self, sign_at: Instant) -> Rumour {
        let id = Rumour::id_of(self.settings.me.id, sign_at) | OF_TOLD_CLAIM;
        Rumour { ended: self.as_inferred_end(), sign_at, is_final: true, id }
    }

    /// If this node doubts an end, only a reading that begins after that of this `claim` can refute that.
    pub(super) fn renew_doubt(&mut self, now: Instant, claim: ToldClaim) {
        let sign_at = claim.read_at;
        self.doubt.reread_at = self.doubt.reread_at.max(claim.began_at());
        if self.doubt.has_news() && self.doubt.rumour.sign_at < sign_at {
            if claim.began_at() >= self.doubt.rumour.sign_at + FAILURE_TIME {
                // Another voter may have refuted the first reading before this one.
                self.doubt.news = 0;
                if self.doubt.rumour.is_of_told_claim() {
                    self.doubt.rumour = self.rumour_of_told_claim(sign_at);
                }
            }
            self.doubt.rumour.sign_at = sign_at;
            if self.participation.checks_end {
                self.inquiry.ask_for_claim_since(now, sign_at);
            }
        }
    }

    /// A reading has named this council, but has begun too early to refute the doubt. The next one gets its time.
    pub(crate) fn await_next_reading(&mut self, now: Instant) {
        let latest = self.doubt.opened_at + TIME_IN_INQUIRY.times(2);
        self.doubt.until = self.doubt.until.max(latest.min(now + CLAIM_TIME + ANSWER_TIME));
    }

    /// Whether another node has had a sign of this council's end after this instant.
    pub(crate) fn has_news_of_end_since(&self, at: Instant) -> bool {
        at < self.inquiry.told_claim.read_at
            || self.doubt.has_news() && at < self.doubt.rumour.sign_at
    }

    /// Whether a reading that began after this instant has named this council.
    pub(super) fn is_confirmed_since(&self, at: Instant) -> bool {
        at < self.doubt.confirmed_at
    }

    /// Returns whether the time of a doubt is over, so that this node believes the end. An operator may have repaired
    /// the claim long after a told reading, and a pause of either node hides its age. So silence ends that doubt only
    /// after another reading.
    pub(crate) fn handle_doubt_timeout(&mut self, now: Instant) -> bool {
        let Doubt { opened_at, until, news_at, is_of_told_claim, reread_at, .. } = self.doubt;
        let is_over = self.doubt.is_open() && until <= now;
        let has_second_sign = reread_at.max(news_at) >= opened_at + FAILURE_TIME;
        if is_over && is_of_told_claim && !has_second_sign && self.follows(Rule::AwaitSecondReading)
        {
            self.doubt.until = now + TIME_IN_INQUIRY;
            return false;
        }
        is_over
    }

    /// This voter has resumed a doubt, and an election needs it. Unless it may still hear of a lease, it goes on as if
    /// a member had told it of a claim at its restart. So it passes the doubt on with its votes.
    pub(crate) fn stop_abstaining(&mut self, now: Instant) {
        let restarted_at = self.doubt.rumour.sign_at;
        if now.since(restarted_at) >= ABSTAINING_TIME {
            (self.doubt.opened_at, self.doubt.until) = (restarted_at, now + TIME_IN_INQUIRY);
            self.doubt.is_of_told_claim = true;
        }
    }

    /// When this node believes the end that it doubts, unless the claim has named its council by then.
    pub(crate) fn doubts_until(&self) -> Option<Instant> {
        self.doubt.is_open().then_some(self.doubt.until)
    }

    /// Whether this leader changes no voters because of a doubt. It would give a vote back to the very node that has
    /// forgotten the council. But the doubt of a told claim may last for as long as the store fails. `is_urgent` = a
    /// voter leaves or stops.
    pub(crate) fn keeps_voters_in_doubt(&self, now: Instant, is_urgent: bool) -> bool {
        let time = if is_urgent { TIME_BEFORE_HANDOVER } else { TIME_IN_INQUIRY };
        let is_lasting = self.doubt.is_of_told_claim && now >= self.doubt.opened_at + time;
        self.doubt.is_open() && !is_lasting
    }

    /// The doubt that this node sends with each message of its council. So no node is elected by its vote, or gets a
    /// vote from it, without learning of that doubt.
    pub(crate) fn doubt_to_hand_on(&self) -> Option<Rumour> {
        let takes_part = self.has_vote() || self.role == Role::Leader;
        (self.doubt.has_news() && takes_part && self.follows(Rule::HandDoubtOn))
            .then_some(self.doubt.rumour)
    }

    /// Whether this node has a vote, or is a learner. That one may miss the version in which it gets its vote, so it
    /// needs a doubt before.
    pub(crate) fn may_be_asked_to_vote(&self, now: Instant) -> bool {
        let lease = self.record.state.constants.lease();
        let hears_leader = self.last_leader().is_some_and(|(.., at)| now.since(at) < lease);
        self.has_vote() || self.has_council() && hears_leader
    }

    /// Whether this node has a doubt that keeps no node from leading. A lease ends such a doubt.
    pub(crate) fn has_passive_doubt(&self) -> bool {
        self.has_resumed_doubt() || self.doubt.is_open() && !self.has_vote()
    }

    /// If this node needs another member to read the claim: a reading counts if it begins after this instant.
    pub(crate) fn needs_reader_since(&self, now: Instant) -> Option<Instant> {
        let lacks_claim = !self.participation.checks_end || self.inquiry.is_claim_late(now);
        (self.doubt.is_open() && lacks_claim).then_some(self.doubt.rumour.sign_at)
    }

    /// Ends the doubt, and returns what this node believes now.
    pub(crate) fn take_doubted_end(&mut self) -> Option<Rumour> {
        self.doubt.is_open().then(|| {
            self.doubt.news = 0;
            core::mem::replace(&mut self.doubt.rumour, Rumour::NONE)
        })
    }

    /// The claim has named this council at this instant or later. So news of an end with an earlier sign is outdated.
    pub(crate) fn note_confirmed_claim(&mut self, at: Instant) {
        self.doubt.confirmed_at = self.doubt.confirmed_at.max(at);
        self.refute_doubt_from_before(at);
    }

    /// Forgets when the claim has last named this council, and a told reading that was outdated by that.
    pub(crate) fn forget_confirmations(&mut self) {
        if self.is_outdated(self.inquiry.told_claim) {
            self.inquiry.told_claim = ToldClaim::NONE;
        }
        self.doubt.confirmed_at = Instant::ZERO;
        self.participation.forget_held_claim();
    }

    /// Ends the doubt if its last sign is from before a reading that began at this instant, and has named this council.
    pub(super) fn refute_doubt_from_before(&mut self, at: Instant) {
        if self.doubt.rumour.sign_at < at {
            self.refute_doubt(at);
        }
    }

    /// Ends the doubt, if there is one, because a reading or a lease at this instant has shown that this council goes
    /// on.
    pub(crate) fn refute_doubt(&mut self, at: Instant) {
        let Doubt { news, news_at, .. } = self.doubt;
        if self.take_doubted_end().is_some() && news_at <= at {
            self.doubt.news = news;
        }
    }

    /// The step with which this node asks for a reading. `has_majority` says whether most voters are live.
    pub(crate) fn claim_question(
        &self,
        now: Instant,
        has_majority: impl FnOnce() -> bool,
    ) -> ClaimStep {
        if self.has_resumed_doubt() {
            let delays_election =
                now.since(self.doubt.rumour.sign_at) >= ABSTAINING_TIME && has_majority();
            ClaimStep::QuestionAfterRestart {
                term: self.record.term,
                news: self.doubt.news,
                delays_election,
            }
        } else if self.doubt.is_open() && self.role == Role::Leader {
            ClaimStep::QuestionOfElected
        } else {
            ClaimStep::Question
        }
    }

    /// Whether this node has doubted the news with this id, and that doubt was refuted.
    pub(crate) const fn has_refuted(&self, news: u32) -> bool {
        news != 0 && news == self.doubt.news && !self.doubt.is_open()
    }

    /// The last news that this node has seen refuted. A leader hands that on, because a voter that has missed the
    /// refutation may outlast all others.
    pub(super) fn refutation(&self) -> Option<ClaimCheck> {
        let (cluster, news) = (self.record.cluster, self.doubt.news);
        let step = ClaimStep::Refutation { news };
        self.has_refuted(news).then_some(ClaimCheck { cluster, age_ms: 0, step })
    }

    /// Another member [has refuted](Self::has_refuted) the news with this id.
    pub(crate) fn note_refutation(&mut self, now: Instant, news: u32) {
        if !self.doubt.is_open() && self.doubt.news == 0 {
            self.doubt.news = news;
        } else if self.has_resumed_doubt() && news != 0 && news == self.doubt.news {
            self.refute_doubt(now);
        }
    }

    /// A reading that began at this instant has not named this council. That counts like news of the end, which no
    /// other voter has refuted.
    pub(crate) fn note_denied_claim(&mut self, now: Instant, at: Instant) {
        if self.has_resumed_doubt() && self.doubt.rumour.sign_at < at {
            (self.doubt.opened_at, self.doubt.until) = (now, now + ANSWER_TIME);
            (self.doubt.rumour.sign_at, self.doubt.news, self.doubt.news_at) = (at, 0, at);
        }
    }

    /// Whether this voter has restarted during its doubt. It then abstains, because it cannot pass the news on.
    pub(crate) fn has_resumed_doubt(&self) -> bool {
        self.doubt.is_open() && !self.doubt.has_news()
    }

    /// A member has written the claim of this council after a removal, at about this instant. Another node may
    /// still tell of an end that it has inferred from the claim before.
    pub(super) fn expect_outdated_end(&mut self, at: Instant) {
        if !self.doubt.is_open() {
            self.doubt.confirmed_at = self.doubt.confirmed_at.max(at);
        }
    }

    /// Another member is reading the claim for this node.
    pub(crate) fn wait_for_reader(&mut self, now: Instant) {
        let until = (now + ANSWER_TIME).min(self.doubt.latest_end());
        self.doubt.until = self.doubt.until.max(until);
    }

    /// No answer has reached this node during its pause, so its doubt begins anew.
    pub(super) fn doubt_anew(&mut self, now: Instant) {
        self.doubt.opened_at = now;
        self.wait_for_reader(now);
    }

    /// This voter has restarted during a doubt. After a power cut, the store or the members that read it may be late.
    /// So the doubt lasts until a member ends it, or the news comes again.
    pub(super) fn resume_doubt(&mut self, now: Instant) {
        self.doubt.rumour = self.rumour_of_told_claim(now);
        self.doubt.until = Instant::FAR_FUTURE;
        if self.participation.checks_end {
            self.inquiry.ask_anew_for_claim(now);
        }
    }

    /// The next voter that this node tells of the end that it doubts. The leader may be out of the other node's reach.
    pub(crate) fn poll_doubted_end(&mut self) -> Option<(Address, Rumour)> {
        let me = self.settings.me.id;
        let mut others = self.record.state.configuration.voters().filter(|it| it.id != me);
        let tells = self.doubt.has_news() && self.has_vote();
        let to = others.nth(self.doubt.told.into()).filter(|_| tells)?.address;
        self.doubt.told += 1;
        Some((to, self.doubt.rumour))
    }
}
