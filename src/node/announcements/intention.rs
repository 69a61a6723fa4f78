//! The founding announcement: before a node founds a council alone, it announces this intention to all members.
//!
//! Two nodes may have this intention at the same time. The one with the greater address gives way: see "Founders at the
//! same time" in `docs/council.md`. A founder that is cut off would not learn that it has to give way. So it also needs
//! answers from a majority of the founders that it has met.
//!
//! A founder may be cut off right after these answers, and found its council unnoticed. So when it has had a majority
//! once, its intention becomes *final*, and it asks again. A node that has received a final intention needs the answer
//! of that founder, too.

use super::Announcements;
use super::broadcast::{BATCH_PAUSE, Broadcast};
use crate::address::Address;
use crate::council::{Announcement, Council, LONGEST_WRITE, NOBODY, Rule, Version};
use crate::member::{Member, State};
use crate::node::protocols::Protocols;
use crate::node_id;
use crate::time::{Duration, Instant};

/// A founder announces its intention for at least this long before it founds the council.
const ANNOUNCEMENT_TIME: Duration = Duration::from_secs(1);

/// A founder asks other founders for answers from this time after its first announcement. So its intention is final
/// only shortly before it founds the council: if it fails earlier, others do not wait for it.
const ASK_AFTER: Duration = Duration::from_millis(400);

/// While its disk stores the new council, a founder needs new answers this often.
const ANSWERS_INTERVAL: Duration = Duration::from_secs(1);

/// A founder announces its final intention to each member at least this many times, and needs new answers each time.
/// So the last answers show that the network still worked when all members had got the intention.
const ANNOUNCEMENTS: u8 = 2;

/// The pause before a founder announces its intention to all members again.
const PAUSE: Duration = Duration::from_millis(150);

/// After about this long without a council, a founder stops announcing its intention. Its disk may be broken, and other
/// founders must not wait for it for ever.
const INTENTION_TIMEOUT: Duration = Duration::from_secs(20);
/// After `INTENTION_TIMEOUT`, a founder announces nothing for this long, so that others can found the council.
const RETRY_TIME: Duration = Duration::from_secs(60);
/// These replace the two times above while too few founders answer. The pause lets other founders go first, even if
/// members pass the intention on. It is short, because the network may be back at any time.
const TIMEOUT_IF_CUT_OFF: Duration = Duration::from_secs(5);
const RETRY_TIME_IF_CUT_OFF: Duration = Duration::from_secs(15);

/// If a founder is still alive this long after its final intention, gossip would have told of its council.
const GOSSIP_TIME: Duration = Duration::from_secs(20);

/// One member that misses a withdrawal would keep all founders waiting. So a founder repeats it quickly for this long,
/// and then at the interval.
const WITHDRAWAL_TIME: Duration = Duration::from_secs(3);
const WITHDRAWAL_INTERVAL: Duration = Duration::from_secs(20);

/// A node founds no council for this long after it has given way to another founder.
const YIELD_TIME: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct Intention {
    /// The cluster id in the announcement; 0 = this node announces no intention. The council that this node founds
    /// later has another id.
    cluster: u64,
    since: Instant,
    /// This node announces no intention before this instant.
    retry_at: Instant,
    /// `Some` = the intention is final. Before this instant, answers to earlier requests may still arrive.
    final_answers_from: Option<Instant>,
    /// The cluster id in a final intention for which members may still wait; 0 = none.
    binding: u64,
    /// Since when this node has told all members that they need not wait any more; `None` = it does not.
    withdrawn_at: Option<Instant>,
    /// How many times this node has announced its final intention to all members, and has got enough answers.
    announced: u8,
    /// Since when this node has collected the present answers.
    asked_at: Instant,
    /// This node has begun to found the council, and most founders have stopped answering.
    is_cut_off: bool,
    /// The member that this node has to tell of its council or its intention; [`Address::NONE`] = none.
    member_to_tell: Address,
    /// This node founds no council before this instant, because it has given way to another founder.
    yields_until: Instant,
    /// The founder with the least address that has lately sent its intention to this node, and when it last did so.
    first_founder: (Address, Instant),
    /// The founder of the last final intention that this node has received or been told of, and when that was.
    last_final: (Address, Instant),
}

impl Intention {
    pub(super) const NONE: Self = Self {
        cluster: 0,
        since: Instant::ZERO,
        retry_at: Instant::ZERO,
        final_answers_from: None,
        binding: 0,
        withdrawn_at: None,
        announced: 0,
        asked_at: Instant::ZERO,
        is_cut_off: false,
        member_to_tell: Address::NONE,
        yields_until: Instant::ZERO,
        first_founder: (Address::NONE, Instant::ZERO),
        last_final: (Address::NONE, Instant::ZERO),
    };

    pub(super) fn is_yielding(&self, now: Instant) -> bool {
        now < self.yields_until
    }

    const fn is_final(&self) -> bool {
        self.final_answers_from.is_some()
    }
}

/// Whether a member may be about to found a council. Founders draw their ids from the lower half. This includes
/// [`NOBODY`], which a member has until its details arrive.
pub(in crate::node) fn may_found(member: &Member<'_>) -> bool {
    !member.own && member.state != State::Left && member.id <= node_id(u64::MAX, true)
}

/// Whether this node has received a final intention from the member.
fn may_have_founded<const N: usize>(protocols: &Protocols<N>, member: &Member<'_>) -> bool {
    may_found(member)
        && protocols.swim.must_answer(member.address)
        && protocols.council.follows(Rule::AwaitFinalFounder)
}

fn has_answered<const N: usize>(protocols: &Protocols<N>, member: &Member<'_>) -> bool {
    member.is_live() && protocols.swim.has_answered(member.address)
}

impl Announcements {
    /// Whether enough founders have answered this node: a majority, and each that may have founded a council unnoticed.
    fn is_heard<const N: usize>(&self, protocols: &Protocols<N>, now: Instant) -> bool {
        let has_gossip_told = now.since(self.intention.last_final.1) >= GOSSIP_TIME;
        let is_missing = |it: &Member<'_>| {
            may_have_founded(protocols, it)
                && !has_answered(protocols, it)
                && (it.state != State::Alive || !has_gossip_told)
        };
        // This node has begun to found its council only after those founders had time to tell it of theirs.
        let awaits_founder = !protocols.council.can_give_up_founding()
            && protocols.swim.members(0).any(|(_, member)| is_missing(&member));
        !awaits_founder && self.is_majority(protocols, &|it| has_answered(protocols, it))
    }

    /// See [`Node::awaited_founder`](crate::Node::awaited_founder).
    pub(in crate::node) fn awaited_founder<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> Option<Address> {
        let (last, told_at) = self.intention.last_final;
        let is_told = last != Address::NONE
            && now.since(told_at) < GOSSIP_TIME + RETRY_TIME_IF_CUT_OFF
            && protocols.swim.member(last).is_none_or(|it| it.state == State::Failed);
        let lacks_majority = !self.is_majority(protocols, &|it| it.is_live());
        let is_awaited = |it: &Member<'_>| {
            it.state == State::Failed
                && (may_have_founded(protocols, it)
                    || lacks_majority && it.id != NOBODY && may_found(it))
        };
        let mut members = protocols.swim.members(0).map(|(_, member)| member);
        members.find(is_awaited).map(|it| it.address).or(is_told.then_some(last))
    }

    /// Whether this node and the founders that `agree` are a majority of the founders whose ids it knows. Of two
    /// equal halves, the one with the least id counts as the majority.
    ///
    /// Failed founders count, because this node may be cut off from them. They do not count if a member has remembered
    /// a council: then an operator may have stopped the members of that council, in order to start over.
    fn is_majority<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        agrees: &dyn Fn(&Member<'_>) -> bool,
    ) -> bool {
        let counts = |it: &Member<'_>| {
            it.id != NOBODY && may_found(it) && (it.is_live() || self.remembered_cluster() == 0)
        };
        let (mut founders, mut agreeing, mut least) = (1, 1, (protocols.council.me().id, true));
        for (_, member) in protocols.swim.members(0).filter(|(_, member)| counts(member)) {
            founders += 1;
            agreeing += u32::from(agrees(&member));
            least = least.min((member.id, agrees(&member)));
        }
        2 * agreeing + u32::from(least.1) > founders
    }

    /// Announces that this node is about to found a council. Returns `true` when the node may found it: all members
    /// have had time to answer the announcement, and this node is not cut off from most founders.
    pub(in crate::node) fn announce_founding<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        cluster: u64,
    ) -> bool {
        if !protocols.swim.has_live_peers() {
            // No member is left that could wait for an earlier intention.
            (self.intention.binding, self.intention.withdrawn_at) = (0, None);
            return self.is_heard(protocols, now);
        }
        if self.intention.cluster == 0 {
            if now < self.intention.retry_at {
                return false;
            }
            self.intention = Intention {
                cluster,
                since: now,
                final_answers_from: None,
                withdrawn_at: None,
                announced: 0,
                ..self.intention
            };
            self.broadcast = Broadcast::start(now);
            self.ask_anew(protocols, now);
        }
        let is_due = now.since(self.intention.since) >= ASK_AFTER;
        if !self.intention.is_final() && is_due && self.is_heard(protocols, now) {
            // The first answers have shown how long a round trip takes at most.
            let round_trip = now.since(self.intention.since + ASK_AFTER);
            self.intention.final_answers_from = Some(now + round_trip);
            self.intention.binding = self.intention.cluster;
            self.broadcast = Broadcast::start(now);
            self.ask_anew(protocols, now);
        }
        self.intention.announced >= ANNOUNCEMENTS
            && self.is_heard(protocols, now)
            && now.since(self.intention.since) >= ANNOUNCEMENT_TIME
    }

    fn ask_anew<const N: usize>(&mut self, protocols: &mut Protocols<N>, now: Instant) {
        self.intention.asked_at = now;
        protocols.swim.forget_answers();
    }

    /// Whether this founder has to give up the council that it has begun to found: other founders no longer hear it,
    /// so they will soon found a council, too. After [`INTENTION_TIMEOUT`], it asks no more, and relies on gossip.
    pub(in crate::node) fn is_founder_cut_off<const N: usize>(
        &self,
        protocols: &Protocols<N>,
    ) -> bool {
        self.intention.is_cut_off
            || self.intention.cluster == 0
                && !self.is_majority(protocols, &|it| it.state == State::Alive)
    }

    /// Whether this founder has to ask a member for an answer when it announces its intention to this member.
    pub(super) fn needs_answer<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
        member: &Member<'_>,
    ) -> bool {
        now.since(self.intention.since) >= ASK_AFTER
            && may_found(member)
            && !protocols.swim.has_answered(member.address)
    }

    /// Whether members wait for this founder, although its disk has not completed the first write in time.
    pub(in crate::node) fn has_founder_stalled(&self, council: &Council, now: Instant) -> bool {
        self.intention.binding != 0
            && council.is_founding()
            && now.since(self.intention.since) >= INTENTION_TIMEOUT + LONGEST_WRITE
    }

    const fn end_intention(&mut self) {
        self.intention.cluster = 0;
        self.intention.is_cut_off = false;
    }

    /// Gives up the intention of this node, and the council that it has begun to found. Withdraws a final intention,
    /// unless the first version may be on the disk: with it, this node could lead after a restart.
    pub(in crate::node) fn give_up_founding<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
    ) {
        self.end_intention();
        if protocols.council.has_council() {
            self.intention.binding = 0;
        }
        if self.intention.binding != 0 && self.intention.withdrawn_at.is_none() {
            self.intention.withdrawn_at = Some(now);
            self.broadcast = Broadcast::start(now);
        }
        if protocols.council.can_give_up_founding() {
            let clocks = protocols.clocks(now);
            protocols.council.leave_council(&clocks);
        }
    }

    /// Whether this node has only just begun to withdraw its intention, so that some members may not know it yet.
    pub(in crate::node) fn has_just_withdrawn(&self, now: Instant) -> bool {
        !self.latest.is_some()
            && self.intention.withdrawn_at.is_some_and(|at| now.since(at) < WITHDRAWAL_TIME)
    }

    /// The announcement of this node's intention, or its withdrawal; `None` if the node has neither, or knows a leader.
    /// Other nodes recognize a founding announcement by its `promise_ms` of 0.
    pub(super) fn founding_announcement<const N: usize>(
        &self,
        protocols: &Protocols<N>,
    ) -> Option<Announcement> {
        let (cluster, seq) = if self.intention.withdrawn_at.is_some() {
            (self.intention.binding, Announcement::WITHDRAWAL)
        } else if self.intention.is_final() {
            (self.intention.cluster, Announcement::FINAL_INTENTION)
        } else {
            (self.intention.cluster, 0)
        };
        (cluster != 0 && !self.latest.is_some()).then(|| Announcement {
            cluster,
            leader_id: NOBODY,
            id: Version { term: protocols.council.record().term.next(), seq },
            promise_ms: 0,
            addresses: [protocols.own_address()].into_iter().collect(),
        })
    }

    /// Handles the intention of a `founder`, which that founder or another member has sent.
    pub(super) fn handle_intention<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        from: Address,
        founder: Address,
        intention: &Announcement,
    ) {
        if intention.is_withdrawal() {
            if self.intention.last_final.0 == from {
                self.intention.last_final.0 = Address::NONE;
            }
            return protocols.swim.waive_answer(from);
        }
        let is_final = intention.is_final_intention();
        if is_final {
            self.intention.last_final = (founder, now);
        }
        if is_final && founder == from {
            protocols.swim.require_answer(founder);
        }
        // Another member passes a final intention on only if that founder may have a council already.
        let is_race = !is_final || founder == from;
        self.answer_or_give_way(protocols, now, from, is_race.then_some(founder));
        if founder == from {
            self.name_other_founder(protocols, now, founder, intention);
        }
    }

    /// This node answers an intention in two cases: it knows of a council, or it has announced its own intention and
    /// has a lesser address than its `competitor`. Otherwise it gives way.
    fn answer_or_give_way<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        from: Address,
        competitor: Option<Address>,
    ) {
        let council = &protocols.council;
        let can_give_up = council.can_give_up_founding();
        let is_in_council = council.has_council() || council.awaits_state();
        let knows_council = self.latest.is_some() || is_in_council && !can_give_up;
        let goes_first =
            self.intention.cluster != 0 && competitor.is_some_and(|it| council.me().address < it);
        if knows_council || goes_first {
            self.send_announcement_to(from);
            return;
        }
        self.give_up_founding(protocols, now);
        self.intention.yields_until = now + YIELD_TIME;
    }

    /// Tells `founder` of another founder that may not have reached it: one that may have founded a council and is
    /// silent now, or one that goes first.
    fn name_other_founder<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        founder: Address,
        intention: &Announcement,
    ) {
        let is_yielding = self.is_yielding(now);
        let mut pass_on = |other: Address, seq: u64| {
            let id = Version { seq, ..intention.id };
            let addresses = [other].into_iter().collect();
            self.passed_on = Some((founder, Announcement { id, addresses, ..*intention }));
        };
        let is_silent = |it: &Member<'_>| it.state != State::Alive && it.address != founder;
        let mut members = protocols.swim.members(0).map(|(_, member)| member);
        let (first, heard_at) = self.intention.first_founder;
        if let Some(silent) = members.find(|it| is_silent(it) && may_have_founded(protocols, it)) {
            pass_on(silent.address, Announcement::FINAL_INTENTION);
        } else if is_yielding {
            if first != Address::NONE && first < founder && now.since(heard_at) < YIELD_TIME {
                pass_on(first, 0);
            } else {
                self.intention.first_founder = (founder, now);
            }
        }
    }

    /// Sends this member an announcement at once: of the council, or of this node's intention to found one.
    pub(in crate::node) const fn send_announcement_to(&mut self, member: Address) {
        self.intention.member_to_tell = member;
    }

    /// Returns the member that [`send_announcement_to`](Self::send_announcement_to) has noted, and the announcement for
    /// this member.
    pub(super) fn poll_answer<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
    ) -> Option<(Address, Announcement)> {
        let member = core::mem::replace(&mut self.intention.member_to_tell, Address::NONE);
        if member == Address::NONE || member == protocols.own_address() {
            return None;
        }
        let council = &protocols.council;
        // `latest` may still name this node as the leader, although it leads no more. Other members would believe that,
        // so they get an announcement without a leader.
        let is_over = self.is_leadership_over || self.is_former_leader(council);
        let answer = self.founding_announcement(protocols).unwrap_or_else(|| {
            if self.latest.is_some() && !is_over {
                self.latest.clone()
            } else {
                super::own_memory(protocols)
            }
        });
        answer.is_some().then_some((member, answer))
    }

    /// Ends a broadcast. A founder repeats it until there is a council, or until `INTENTION_TIMEOUT` has passed.
    pub(super) fn end_broadcast<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
    ) {
        // Without the last answers, the whole broadcast would not count. So the pause comes before its end then.
        let is_heard = self.intention.cluster == 0 || self.is_heard(protocols, now);
        if !is_heard && self.broadcast.prolong(now + PAUSE) {
            return;
        }
        let next_at = now + if self.broadcast.is_prolonged { BATCH_PAUSE } else { PAUSE };
        self.broadcast.stop();
        if self.intention.withdrawn_at.is_some() && !self.latest.is_some() {
            let pause = if self.has_just_withdrawn(now) { PAUSE } else { WITHDRAWAL_INTERVAL };
            self.broadcast = Broadcast::start(now + pause);
        }
        if self.intention.cluster == 0 || self.latest.is_some() {
            return;
        }
        let has_begun = protocols.council.can_give_up_founding();
        if has_begun && now.since(self.intention.asked_at) >= ANSWERS_INTERVAL {
            self.intention.is_cut_off |= !is_heard;
            self.ask_anew(protocols, now);
        }
        let timeout =
            if self.intention.is_final() { INTENTION_TIMEOUT } else { TIMEOUT_IF_CUT_OFF };
        if now.since(self.intention.since) < timeout {
            let are_answers_new = self.intention.final_answers_from.is_some_and(|at| now >= at);
            if is_heard && are_answers_new && self.intention.announced < ANNOUNCEMENTS {
                self.intention.announced += 1;
                if self.intention.announced < ANNOUNCEMENTS {
                    self.ask_anew(protocols, now);
                }
            }
            self.broadcast = Broadcast::start(next_at);
        } else {
            self.end_intention();
            self.intention.retry_at =
                now + if has_begun || is_heard { RETRY_TIME } else { RETRY_TIME_IF_CUT_OFF };
        }
    }
}
