//! A node that cannot read the founding claim asks the other members of its council whether the claim names that
//! council. It does so before it believes that the council has ended, or tells others that theirs has. Section 2.16 of
//! `docs/wire.md` has the rules.

mod kept;
mod news;
mod readings;

use heapless::Vec;

use self::readings::{Origin, Readings};
use super::Node;
use super::protocols::{Protocols, is_live};
use crate::address::Address;
use crate::council::{ClaimCheck, ClaimStep, Council, EndedCouncil, Message, Rule, Voter};
use crate::limits::{COUNCIL_PEERS, VOTERS};
use crate::member::{Member, Swim};
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, leader};

/// The questions go out in batches, to the live members in turn.
const INTERVAL: Duration = Duration::from_millis(250);

/// A voter that doubts an end asks at least this many members in a batch, and all of them in this many batches.
const SMALLEST_BATCH: u32 = 32;
const MOST_BATCHES: u32 = 4;

/// Any other node asks this many. All members may do so at once, and for long.
const SLOW_BATCH: u32 = 2;

/// A member stays asked for this long after a question, and news of a majority counts as long.
const QUESTION_TIME: Duration = Duration::from_secs(2);

/// A member tells the voters this many times of a reading that has named the council, because datagrams may be lost.
const SHARES: u8 = 5;

/// It tells this many times of a founder that it cannot judge, which is enough to reach each voter twice.
const WARNINGS: u8 = 2 * VOTERS as u8;

#[derive(Debug)]
pub(super) struct ClaimChecks {
    pub(super) readings: Readings,
    /// See [`Node::set_first_founder`].
    first_founder: u64,
    /// See [`Node::poll_first_founder`].
    told_first_founder: u64,
    /// The member that has just been told of the last reading, and not yet of the second one.
    tells_second_to: Address,
    /// When this node may tell voters of the last reading again.
    tells_at: Instant,
    /// Many members have to learn at once of a [reading that this node keeps](Node::encode_kept_reading).
    pub(super) tells_many: bool,
    /// How many more members learn of it now.
    left_to_tell: u32,
    /// The position in the announcement of the next voter that it [warns](Self::encode_warning).
    warned: u8,
    /// How many more warnings it sends of a founder that only the voters may be able to judge.
    warnings_left: u8,
    /// How many more times it [shares](Node::share_held_claim) a reading that has named its council.
    shares_left: u8,
    /// When this voter may [ask](Node::ask_for_held_claim) the next member for such a reading.
    asks_at: Instant,
    /// When the last reading began that has named the council `confirmed`.
    confirmed_at: Instant,
    confirmed: u64,
    /// When the last reading for an [end check](Node::end_check_since) began that has not named the council `denied`.
    denied_at: Instant,
    denied: u64,
    /// The answers and other single datagrams that are due, each with the slot of its receiver.
    answers: Vec<(u16, ClaimCheck), COUNCIL_PEERS>,
    /// Until when another member needs a new reading.
    asked_until: Instant,
    /// The same, if that member is a voter, has restarted during its doubt, and so delays an election.
    abstains_until: Instant,
    /// Until when this node believes another one that a majority of the voters is live.
    majority_until: Instant,
    /// Candidates of the first release that have asked during a doubt, and have a newer version than this voter.
    newer_voters: Vec<Voter, VOTERS>,
    is_asking: bool,
    /// When the next batch is due.
    next_at: Instant,
    /// The slot in the member table where the search for the next receiver begins.
    next_slot: usize,
    /// How many questions the present batch may still have.
    left: u32,
}

impl ClaimChecks {
    pub(super) const NONE: Self = Self {
        readings: Readings::NONE,
        first_founder: 0,
        told_first_founder: 0,
        tells_second_to: Address::NONE,
        tells_at: Instant::ZERO,
        tells_many: false,
        left_to_tell: 0,
        warned: 0,
        warnings_left: 0,
        shares_left: 0,
        asks_at: Instant::ZERO,
        confirmed_at: Instant::ZERO,
        confirmed: 0,
        denied_at: Instant::ZERO,
        denied: 0,
        answers: Vec::new(),
        asked_until: Instant::ZERO,
        abstains_until: Instant::ZERO,
        majority_until: Instant::ZERO,
        newer_voters: Vec::new(),
        is_asking: false,
        next_at: Instant::ZERO,
        next_slot: 0,
        left: 0,
    };

    pub(super) const fn poll_timeout(&self) -> Instant {
        if self.is_asking { self.next_at } else { Instant::FAR_FUTURE }
    }

    /// The driver has read this `founder`. `is_aged` = a disruption hides when it has begun to do so.
    pub(super) fn note_founder(
        &mut self,
        council: &Council,
        now: Instant,
        founder: u64,
        is_aged: bool,
    ) {
        let is_new = founder != self.readings.founder;
        if self.readings.note_founder(council, now, founder, is_aged) {
            self.tells_many |= is_new;
            self.warnings_left = WARNINGS;
        }
    }

    /// A node of the first release has sent this `message`. Such a node tells of no majority, so a voter that doubts
    /// has to count it, even if it has missed the version in which that node has got its vote.
    pub(super) fn note_old_sender(&mut self, council: &Council, message: &Message) {
        if council.doubts_until().is_none() {
            self.newer_voters.clear();
        } else if council.version_of_candidate(message) > Some(council.record().state.id) {
            self.newer_voters.retain(|it| it.address != message.from.address);
            // No council has more voters than this list has room for.
            let _ = self.newer_voters.push(message.from);
        }
    }

    /// The last reading has completed an end check of this `council`.
    pub(super) fn note_end_check(&mut self, now: Instant, council: &Council) {
        if !council.holds_claim(self.readings.founder) {
            (self.denied, self.denied_at) = (council.record().cluster, self.readings.read_at(now));
        }
    }

    /// Whether a reading that began after `since` has named the council with this `cluster` id.
    fn has_confirmed(&self, cluster: u64, since: Instant) -> bool {
        self.confirmed == cluster && self.confirmed_at > since
    }

    /// The last reading has named this council.
    pub(super) fn note_confirmed(&mut self, now: Instant, cluster: u64) {
        (self.confirmed, self.confirmed_at) = (cluster, self.readings.read_at(now));
        (self.asked_until, self.shares_left, self.tells_at) = (Instant::ZERO, SHARES, now);
    }

    /// Encodes the next answer or question; returns `false` if none is due. With `needs_sign_since`, this node needs a
    /// reading that begins after that instant, even if it doubts no end. A question has the `step`.
    pub(super) fn encode_next<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        needs_sign_since: Option<Instant>,
        step: ClaimStep,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let answer = self.answers.pop().and_then(|(slot, answer)| {
            protocols.swim.members(slot.into()).next().map(|(_, asker)| (asker.address, answer))
        });
        let next = answer.or_else(|| self.poll_question(protocols, now, needs_sign_since, step));
        next.is_some_and(|(to, check)| {
            protocols.swim.start_datagram(&to, out)
                && leader::encode_claim_check(&check, &mut out.builder)
        })
    }

    /// The next question, and its receiver.
    fn poll_question<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        needs_sign_since: Option<Instant>,
        step: ClaimStep,
    ) -> Option<(Address, ClaimCheck)> {
        let Protocols { council, swim, .. } = protocols;
        let doubts_since = council.needs_reader_since(now);
        let since = doubts_since.or(needs_sign_since);
        self.is_asking = since.is_some();
        let since = since?;
        if now >= self.next_at {
            let fast = SMALLEST_BATCH.max(swim.live_count().div_ceil(MOST_BATCHES));
            self.left = if doubts_since.is_some() { fast } else { SLOW_BATCH };
            self.left = self.left.min(swim.live_count().saturating_sub(1));
            self.next_at = now + INTERVAL;
        }
        self.left = self.left.checked_sub(1)?;
        let (_, member) = self.next_member(swim)?;
        let cluster = council.record().cluster;
        Some((member.address, ClaimCheck { cluster, age_ms: now.millis_since(since), step }))
    }

    /// The other live members in turn, each with its slot.
    fn next_member<'a, const N: usize>(
        &mut self,
        swim: &'a Swim<N>,
    ) -> Option<(usize, Member<'a>)> {
        let is_receiver = |(_, member): &(usize, Member<'_>)| !member.own && member.is_live();
        let next_from = |slot| swim.members(slot).find(is_receiver);
        let (slot, member) = next_from(self.next_slot).or_else(|| next_from(0))?;
        self.next_slot = slot + 1;
        Some((slot, member))
    }
}

impl<const N: usize> Node<N> {
    /// Whether a node waits until the driver has read the founding claim: this one, which doubts an end, or a member
    /// that cannot read the claim. It waits for up to 10 s. The driver calls
    /// [`dismiss_told_end`](Self::dismiss_told_end) if the claim names this council.
    #[must_use]
    pub fn is_asked_for_claim(&self, now: Instant) -> bool {
        now < self.claim_checks.asked_until || self.protocols.council.doubts_until().is_some()
    }

    /// Whether this node or the elected one doubts the end of their council. No node leads until one has read the
    /// claim.
    #[must_use]
    pub fn doubts_end(&self, now: Instant) -> bool {
        self.protocols.council.doubts_until().is_some()
            || self.announcements.is_leader_in_doubt(now)
    }

    /// Whether a voter has restarted during its doubt of an end, and waits until this node has read the claim. Such a
    /// voter does not vote, so there may be no elected node that [doubts](Self::doubts_end).
    #[must_use]
    pub fn is_asked_by_restarted_voter(&self, now: Instant) -> bool {
        now < self.claim_checks.abstains_until
    }

    /// Whether the driver may make a missing or outdated claim again for this node's council. If not, the council may
    /// be lost, and an operator may have removed its claim for another one. So the driver only reads the claim. If that
    /// run finds none, it completes no [check](Self::end_check_since).
    #[must_use]
    pub fn may_restore_claim(&self, now: Instant) -> bool {
        self.inquires_since().is_some() || self.may_have_leader(now) || self.has_live_majority(now)
    }

    fn has_live_majority(&self, now: Instant) -> bool {
        now < self.claim_checks.majority_until || self.sees_majority(now)
    }

    fn sees_majority(&self, now: Instant) -> bool {
        let Protocols { council, swim, .. } = &self.protocols;
        let is_unknown = |voter: &&Voter| {
            council.doubts_until().is_some()
                && council.follows(Rule::CountNewerVoters)
                && is_live(swim, voter)
                && !self.voters(now).iter().any(|it| it.id == voter.id)
        };
        let unknown = self.claim_checks.newer_voters.iter().filter(is_unknown).count();
        self.voter_counts(now).iter().all(|set| set.live + unknown >= set.majority())
    }

    pub(super) fn claim_question(&self, now: Instant) -> ClaimStep {
        self.protocols.council.claim_question(now, || self.has_live_majority(now))
    }

    pub(super) fn handle_claim_check(&mut self, now: Instant, from: Address, check: ClaimCheck) {
        let age = Duration::from_millis(check.age_ms.into());
        let at = now - age;
        // A datagram that has waited in the socket during a pause makes its reading seem later than it was.
        let has_waited = self.protocols.may_have_waited_since(now).is_some();
        let read_at = (check.age_ms != u32::MAX && !has_waited).then_some(at);
        let clocks = self.protocols.clocks(now);
        let council = &mut self.protocols.council;
        let cluster = check.cluster;
        match check.step {
            _ if cluster != council.record().cluster => {}
            ClaimStep::QuestionAfterRestart { .. } => self.abstentions.note(council, from),
            ClaimStep::QuestionOfElected => {
                self.announcements.note_doubting_leader(council, from, now + QUESTION_TIME);
            }
            _ => {}
        }
        let answer = match check.step {
            ClaimStep::Awaited(leader) => {
                let yielding = &mut self.announcements.yielding;
                return yielding.handle_news(council, now, from, (cluster, leader), check.age_ms);
            }
            ClaimStep::QuestionAfterRestart { term, .. } if council.claimant().is_none() => {
                self.answer_without_council(now, at, EndedCouncil { cluster, term })
            }
            _ if cluster != council.record().cluster => None,
            ClaimStep::QuestionAfterRestart { news, .. } if council.has_refuted(news) => {
                Some((0, ClaimStep::Refutation { news }))
            }
            ClaimStep::QuestionAfterRestart { delays_election: true, .. } => {
                self.check_end_for_voter(now, at)
            }
            ClaimStep::Question
            | ClaimStep::QuestionOfElected
            | ClaimStep::QuestionAfterRestart { .. } => self.answer_as_member(now, at),
            ClaimStep::Answer => {
                council.wait_for_reader(now);
                if let Some(at) = read_at {
                    council.await_news_of_removal(&clocks);
                    council.note_confirmed_claim(at);
                    if self.needs_sign_since(now).is_some_and(|since| since <= at) {
                        self.take_reading_as_sign(now, at);
                    }
                }
                None
            }
            ClaimStep::LastLeader { term, is_unchecked } => {
                council.handle_last_leader(now, term, age, is_unchecked);
                None
            }
            ClaimStep::Majority => {
                self.claim_checks.majority_until = now + QUESTION_TIME;
                None
            }
            ClaimStep::Held { is_unchecked, generation } => {
                council.handle_held_claim(&clocks, read_at, generation, is_unchecked);
                None
            }
            ClaimStep::Watch => {
                council.handle_watch(now, age);
                None
            }
            ClaimStep::HeldQuestion => self.first_founder_news().map(|it| (it.age_ms, it.step)),
            ClaimStep::FirstFounder { founder } => {
                self.claim_checks.told_first_founder = founder;
                None
            }
            ClaimStep::Announced(remarks) => {
                if remarks.is_bound {
                    council.note_bound_voter();
                }
                if remarks.has_old_origin {
                    council.note_old_origin();
                }
                None
            }
            ClaimStep::Denial => {
                if let Some(at) = read_at {
                    council.note_denied_claim(now, at);
                }
                None
            }
            ClaimStep::Refutation { news } => {
                council.note_refutation(now, news);
                None
            }
        };
        let majority =
            self.tells_of_majority(now, from, &check).then_some((0, ClaimStep::Majority));
        let held = self.protocols.council.held_since(now, at);
        let held = held.filter(|it| it.cluster == cluster && check.step.is_question());
        let Some(slot) = self.protocols.swim.slot_of(from) else { return };
        for (age_ms, step) in
            [majority, held.map(|it| (it.age_ms, it.step)), answer].into_iter().flatten()
        {
            // If the list is full, the member asks again.
            let _ =
                self.claim_checks.answers.push((slot as u16, ClaimCheck { cluster, age_ms, step }));
        }
    }

    /// Whether this node answers with [`ClaimStep::Majority`], too.
    fn tells_of_majority(&self, now: Instant, from: Address, check: &ClaimCheck) -> bool {
        let council = &self.protocols.council;
        check.step.asks_for_reading()
            && check.cluster == council.record().cluster
            && council.follows(Rule::TellOfMajority)
            && council.has_vote()
            && council.peers().any(|peer| peer.voter.address == from)
            && self.sees_majority(now)
    }

    /// The age and the step of the answer to a member of this council, which needs a reading that began after `since`.
    fn answer_as_member(&mut self, now: Instant, since: Instant) -> Option<(u32, ClaimStep)> {
        let (council, checks) = (&self.protocols.council, &mut self.claim_checks);
        if !council.checks_end() {
            return None;
        }
        let has_read = checks.confirmed == council.record().cluster;
        if !checks.has_confirmed(council.record().cluster, since) {
            checks.asked_until = now + QUESTION_TIME;
        }
        Some((
            if has_read { now.millis_since(checks.confirmed_at) } else { u32::MAX },
            ClaimStep::Answer,
        ))
    }

    /// The same for a voter that has abstained `since` its restart. Without an election, no inquiry opens. So this node
    /// checks the claim as it would in an inquiry: its driver repairs a missing or outdated claim.
    fn check_end_for_voter(&mut self, now: Instant, since: Instant) -> Option<(u32, ClaimStep)> {
        let (checks, cluster) = (&self.claim_checks, self.protocols.council.record().cluster);
        if !checks.has_confirmed(cluster, since) && !self.may_have_leader(now) {
            if checks.denied == cluster && checks.denied_at > since {
                return Some((now.millis_since(checks.denied_at), ClaimStep::Denial));
            }
            self.protocols.council.begin_end_check(now);
            self.claim_checks.abstains_until = now + QUESTION_TIME;
            self.claim_checks.majority_until = now + QUESTION_TIME;
        }
        self.answer_as_member(now, since)
    }

    /// The same if this node has no council, and the question is about the `other` one.
    fn answer_without_council(
        &mut self,
        now: Instant,
        since: Instant,
        other: EndedCouncil,
    ) -> Option<(u32, ClaimStep)> {
        let checks = &mut self.claim_checks;
        if !self.protocols.council.checks_end() {
            return None;
        }
        let readings = &checks.readings;
        let confirms = other.holds_claim(readings.founder);
        if readings.began_at <= since
            || readings.origin == Origin::Told
            || confirms && readings.is_inherited()
        {
            checks.asked_until = now + QUESTION_TIME;
            return None;
        }
        let step = if confirms { ClaimStep::Answer } else { ClaimStep::Denial };
        Some((now.millis_since(readings.began_at), step))
    }

    /// A disruption hides the age of all readings, so none of them confirms the council any more.
    pub(super) fn age_readings(&mut self, now: Instant) {
        let (council, checks) = (&mut self.protocols.council, &mut self.claim_checks);
        checks.readings.handle_disruption(council);
        council.forget_confirmations();
        (checks.confirmed, checks.confirmed_at) = (0, Instant::ZERO);
        // A reading that runs during the disruption refutes no doubt. So the next one gets its time.
        if council.checks_end() && council.doubts_until().is_some() {
            council.await_next_reading(now);
        }
    }
}
