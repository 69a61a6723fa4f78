//! Announcements of a council without a leader.
//!
//! A member that restarts announces the council that it remembers, so that nobody founds a second one: see "After a
//! power cut" in `docs/council.md`. A former leader does the same, so that other members stop naming it as the leader.

use super::remembered::RememberedCouncil;
use super::{ANNOUNCE_INTERVAL, Announcements};
use crate::address::Address;
use crate::council::{
    AnnouncedPromise, Announcement, Constants, Council, EndedCouncil, NOBODY, OF_CLAIMANT,
    Relation, Role, Rule, Term, Version, has_origin_of_claim, is_of_other_claimant,
};
use crate::node::protocols::Protocols;
use crate::time::{Duration, Instant};

/// Voters have the longest promise plus this time to elect a leader. Until then, no node that has heard of their
/// council founds another one.
pub(super) const ELECTION_TIME: Duration = Duration::from_secs(10);

/// How long the voters of a council with this longest promise have to elect a leader.
pub(super) fn time_to_elect(promise_ms: u32) -> Duration {
    Duration::from_millis(promise_ms.into()) + ELECTION_TIME
}

/// The announcement of this node while it knows no leader. An elected node names the term before its own. Otherwise, a
/// late datagram would say that its leadership is over.
#[inline(never)]
pub(in crate::node) fn own_memory<const N: usize>(protocols: &Protocols<N>) -> Announcement {
    let mut memory = protocols.council.memory(protocols.own_address());
    if protocols.council.role() == Role::Leader {
        memory.id.term = memory.id.term.previous();
    }
    memory
}

/// Two founders may wait for each other's council. Then one of them waits this much longer, so that the other one is
/// elected first.
const TURN: Duration = Duration::from_secs(5);

/// A member that has the replicated state of a council without a leader, according to its announcement.
#[derive(Debug)]
pub(super) struct StateHolder {
    address: Address,
    /// The member's node id. Another node that takes over the address does not have the state.
    id: u64,
    /// [`Version::ZERO`] = there is no such member.
    version: Version,
}

impl StateHolder {
    pub(super) const NONE: Self =
        Self { address: Address::NONE, id: NOBODY, version: Version::ZERO };

    fn is_live<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        self.version != Version::ZERO
            && protocols
                .swim
                .member(self.address)
                .is_some_and(|member| member.is_live() && member.id == self.id)
    }
}

/// The latest term and the longest promise that members have announced for a council. A node that recovers the council
/// needs both, and its own record may have lower values.
#[derive(Clone, Copy, Debug)]
pub(super) struct Told {
    pub(super) cluster: u64,
    pub(super) term: Term,
    pub(super) promise_ms: u32,
}

impl Told {
    pub(super) const NONE: Self = Self { cluster: 0, term: Term::ZERO, promise_ms: 0 };

    /// Notes the announcement if it is of the council `own_cluster`. `is_dated` = its promise is kept elsewhere.
    pub(super) fn note(&mut self, own_cluster: u64, announcement: &Announcement, is_dated: bool) {
        let Announcement { cluster, id, promise_ms, .. } = *announcement;
        if cluster != own_cluster || announcement.is_intention() {
            return;
        }
        if cluster != self.cluster {
            *self = Self { cluster, ..Self::NONE };
        }
        self.term = self.term.max(id.term);
        if !is_dated {
            self.promise_ms = self.promise_ms.max(promise_ms);
        }
    }
}

impl Announcements {
    /// The latest term and the longest promise (ms) that members have announced for the council `cluster`.
    pub(in crate::node) fn told_of(&self, cluster: u64) -> (Term, u32) {
        let Told { cluster: of, term, promise_ms } = self.told;
        if of == cluster { (term, promise_ms) } else { (Term::ZERO, 0) }
    }

    /// Handles the announcement of an unrelated council. Before its last restart, this node may have founded a council
    /// alone, and then given it up for the other one. If that is possible, this node starts no election until the other
    /// council has had time to elect a leader. Each announcement from the leader of the other council begins this wait
    /// anew: see "Giving up after a restart" in `docs/council.md`.
    pub(super) fn wait_for_other_council<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        from: Address,
        other: &Announcement,
    ) {
        let clocks = protocols.clocks(now);
        let council = &mut protocols.council;
        if council.relation_to(other.cluster, other.id.term) != Relation::Unrelated {
            return;
        }
        // A founder with a new claim does not wait for a council from an earlier one.
        let own = council.record();
        let founds_by_claim = council.can_give_up_founding() && own.cluster & OF_CLAIMANT != 0;
        if founds_by_claim && is_of_other_claimant(other.cluster, own.node) {
            return;
        }
        if other.leader() == Some(from) || self.other_told_at == Instant::ZERO {
            self.other_told_at = now;
        }
        let span = time_to_elect(other.promise_ms);
        // The founder of the other council may wait for this council, too. Then the founder with the greater term is
        // elected first, and the other one waits longer.
        let own = council.record();
        let is_second = (other.id.term, other.cluster) > (own.state.id.term, own.cluster);
        let turn = if is_second { TURN } else { Duration::ZERO };
        council.wait_for_other_council(&clocks, self.other_told_at + span + turn);
    }

    /// Forgets all announcements when the node starts. Then reads from the node's record which council it remembers,
    /// and which council has ended.
    pub(in crate::node) fn init<const N: usize>(&mut self, protocols: &Protocols<N>, now: Instant) {
        let council = &protocols.council;
        let ended = council.ended().unwrap_or(EndedCouncil::NONE);
        *self = Self { led_at: now, ended, ..Self::NONE };
        self.remember_own_record(protocols, now);
    }

    /// Stores the council that a live member remembers, so that nobody founds another one when that member is
    /// gone. Returns whether it has done so. It does not store a first version that its founder may give up.
    pub(in crate::node) fn adopt_memory<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
    ) -> bool {
        let Announcement { cluster, id, promise_ms, .. } = self.memory.announcement;
        protocols.update_least_term(now);
        if self.remembering_member(protocols).is_none()
            || protocols.council.may_be_given_up(id)
            || !protocols.council.follows(Rule::AdoptRememberedCouncil)
        {
            return false;
        }
        let clocks = protocols.clocks(now);
        protocols.council.remember_version(&clocks, cluster, id, promise_ms);
        self.remember_own_record(protocols, now);
        protocols.council.awaits_state()
    }

    /// Whether only the founding claim can tell that the remembered council still exists: it was founded with the claim
    /// for certain, or has begun before the last end. A node that stored such a council would announce it with the term
    /// of that end, and no node would found the next one.
    pub(in crate::node) fn leaves_memory_to_claim(&self, council: &Council) -> bool {
        let Announcement { cluster, id, .. } = self.memory.announcement;
        // An inferred end has no number, but the record has the term of the last end that this node has heard of.
        let last = council.record().term;
        let is_earlier = self.ended.is_after(cluster, id.term, true)
            || council.ended().is_some() && (id.term < last || id.term.number() < last.number());
        has_origin_of_claim(cluster, id.term)
            || is_earlier && council.follows(Rule::AdoptNoEarlierCouncil)
    }

    fn remember_own_record<const N: usize>(&mut self, protocols: &Protocols<N>, now: Instant) {
        let council = &protocols.council;
        let announcement = own_memory(protocols);
        if announcement.is_some() {
            self.memory =
                RememberedCouncil { announcement, member_id: council.me().id, told_at: now };
        }
    }

    /// The founding claim says that this council has ended.
    pub(in crate::node) fn note_claimed_end(&mut self, ended: &EndedCouncil) {
        self.is_end_claimed |= self.ended == *ended;
    }

    /// Whether the founding claim says that the council with this cluster id and term has ended.
    pub(in crate::node) fn is_ended_by_claim(&self, cluster: u64, term: Term) -> bool {
        self.is_end_claimed && self.ended.includes(cluster, term)
    }

    /// The founding claim no longer says so.
    pub(in crate::node) const fn note_unclaimed_end(&mut self) {
        self.is_end_claimed = false;
    }

    /// The founder that the claim has last named; [`NOBODY`] if this node has not read it since the last end.
    pub(in crate::node) const fn next_founder(&self) -> u64 {
        self.next_founder
    }

    /// The founding claim names this founder.
    pub(in crate::node) const fn note_next_founder(&mut self, founder: u64) {
        self.next_founder = founder;
    }

    /// Whether the announced council is the ended one, has ended before it, or is one that this node has forgotten as
    /// a voter. The council of this node has not ended, nor the one that the claim names.
    pub(super) fn has_ended(&self, council: &Council, told: &Announcement) -> bool {
        let (cluster, term) = (told.cluster, told.id.term);
        let lives = cluster == council.record().cluster
            || EndedCouncil { cluster, term }.is_founded_by(self.next_founder);
        let is_forgotten = council.ended().is_some() && council.own_trace(cluster).is_some();
        self.ended.includes(cluster, term)
            || !lives && (is_forgotten || self.ended.is_after(cluster, term, council.checks_end()))
    }

    /// Notes that a council has ended. Also forgets all announcements, unless one of them is of a council that may
    /// still exist. The second memory takes the place of a first one whose council has ended.
    pub(in crate::node) fn note_end(
        &mut self,
        council: &Council,
        now: Instant,
        ended: EndedCouncil,
    ) {
        (self.ended, self.next_founder) = (ended, NOBODY);
        let is_over = |told: &Announcement| !told.is_some() || self.has_ended(council, told);
        let forgets_all = is_over(&self.latest) && is_over(&self.memory.announcement);
        // Beside a leader, the member with the second memory may have gone over to that leader.
        if self.latest.is_some() || is_over(&self.second_memory.announcement) {
            self.second_memory = RememberedCouncil::NONE;
        }
        if forgets_all {
            let memory = core::mem::replace(&mut self.second_memory, RememberedCouncil::NONE);
            *self = Self { led_at: now, memory, ..Self::NONE };
        }
        (self.ended, self.is_end_claimed) = (ended, false);
    }

    /// Whether the voters have had time to elect a leader since this node learned of the last one.
    pub(super) fn has_had_time_for_election(&self, now: Instant) -> bool {
        now.since(self.term_known_at) >= time_to_elect(self.latest.promise_ms)
    }

    /// Handles an announcement without a leader. If the announcement comes from the leader that this node knows, that
    /// leader leads no more. If this node knows no leader, it may [keep](Self::keep_memory) the announcement.
    pub(super) fn handle_leaderless_announcement<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        from: Address,
        mut announcement: Announcement,
        constants: Constants,
    ) {
        let is_intention = announcement.is_intention();
        if !is_intention && protocols.swim.reads_short_details(from) {
            // A member that reads only short details runs the first release. A voter of that release announces the
            // address of another voter instead of its own. If this node kept that address, it could believe that the
            // other voter leads no more.
            announcement.addresses = core::iter::once(from).collect();
        }
        let member = announcement.addresses.first().copied();
        if member == Some(protocols.own_address()) {
            // Another member repeats an old announcement of this node, or of an earlier node at this address.
            return;
        }
        if is_intention {
            if let Some(founder) = member {
                self.handle_intention(protocols, now, from, founder, &announcement);
            }
            return;
        }
        self.note_leaderless_council(protocols, now, from, &announcement);
        if member == Some(from) {
            self.note_state_holder(protocols, from, &announcement);
            self.note_replaced_voter(protocols, now, from, &announcement);
            self.handle_request_to_rise(&mut protocols.council, from, &announcement, constants);
            self.answer_leaderless_member(protocols, now, from, &announcement);
        }
        self.wait_for_other_council(protocols, now, from, &announcement);
        if self.latest.is_some() {
            return self.note_end_of_leadership(now, from, announcement);
        }
        self.keep_memory(protocols, now, announcement);
    }

    /// Checks whether an announcement without a leader shows that the leadership in `latest` is over.
    fn note_end_of_leadership(&mut self, now: Instant, from: Address, announcement: Announcement) {
        let (latest, member) = (&self.latest, announcement.addresses.first().copied());
        if latest.cluster != announcement.cluster {
            return;
        }
        // An announcement with an earlier term than `latest` is usually old. But a leader that has restarted with a
        // disk from a backup also announces an earlier term. So the term does not matter if the leader itself sends the
        // announcement, and the voters have had time to elect another one.
        let is_current = latest.id.term <= announcement.id.term
            || member == Some(from) && self.has_had_time_for_election(now);
        // The answer to a request may have ended the leadership already, but other members need this announcement.
        let is_news = !self.is_leadership_over
            || !member.is_some_and(|it| self.memory.is_of(it))
            || self.memory.announcement.id < announcement.id;
        if latest.leader() == member && is_current && is_news {
            // Members would pass a wrong message around for ever, so only the leader itself is believed a second time.
            if self.was_wrongly_over && member != Some(from) {
                self.confirmation.note_denial();
            } else {
                self.retract_leader(now, announcement);
            }
        } else if announcement.id.seq > 0 && announcement.id.term > latest.id.term {
            // Only a later leader can have made this version.
            self.is_leadership_over = true;
        }
    }

    /// Handles an announcement that names no leader, or a leader that this node does not believe yet. Returns whether
    /// the announced council is a successor or a rival.
    pub(super) fn note_leaderless_council<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        from: Address,
        announcement: &Announcement,
    ) -> bool {
        let Announcement { cluster, id, promise_ms, .. } = *announcement;
        let clocks = protocols.clocks(now);
        let council = &mut protocols.council;
        let relation = council.relation_to(cluster, id.term);
        if matches!(relation, Relation::Successor | Relation::Rival) {
            // This node may restart, and then recover its own council, before the two have become one.
            let undated = AnnouncedPromise { id: Version { seq: 0, ..id }, promise_ms };
            council.keep_longer_promise(council.record().cluster, undated);
        }
        match relation {
            Relation::Successor => {
                self.note_successor(protocols, now, from, announcement);
                true
            }
            Relation::Rival => {
                // A client may still rely on the last leader of the rival. So a leader of this council also has to wait
                // for the longest promise of the rival.
                council.note_other_promise(&clocks, id.term, promise_ms);
                council.overtake(&clocks, id.term);
                true
            }
            _ => false,
        }
    }

    /// Whether the council has had a leader since this node started. A node that was just elected announces itself, but
    /// does not lead before earlier leases have ended. So an announced leader counts only after the longest promise.
    pub(super) fn has_had_leader(&self, now: Instant) -> bool {
        let longest = Duration::from_millis(self.latest.promise_ms.into());
        self.had_leader || self.latest.is_some() && now.since(self.term_known_at) >= longest
    }

    /// Answers a member that knows no leader, if this node knows one.
    fn answer_leaderless_member<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        member: Address,
        announcement: &Announcement,
    ) {
        let council = &protocols.council;
        let relation = council.relation_to(announcement.cluster, announcement.id.term);
        if relation == Relation::Same && self.successor_to_keep(council).is_some() {
            // That member may be elected or recovered next, when this node is gone.
            self.successor.member_to_tell = Some(member);
        }
        // A new node may have heard of a lost council first. Without its state, that node can still change over.
        let may_change_over = relation == Relation::Unrelated && announcement.id.seq == 0;
        if (matches!(relation, Relation::Same | Relation::Predecessor) || may_change_over)
            && self.knows_leader(council)
            && now.since(self.announced_at) >= ANNOUNCE_INTERVAL
        {
            self.announced_at = now;
            self.send_announcement_to(member);
        }
    }

    /// Whether this node knows a leader. Only then does it answer members that know none. Otherwise, two nodes that
    /// know no leader would answer each other for ever.
    pub(super) fn knows_leader(&self, council: &Council) -> bool {
        self.latest.is_some() && !self.is_leadership_over && !self.is_former_leader(council)
    }

    /// Notes the member at `address` if it has the newest replicated state. If the council needs a forced recovery, an
    /// operator has to start it on that member.
    fn note_state_holder<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        address: Address,
        announcement: &Announcement,
    ) {
        let Announcement { cluster, id: version, .. } = *announcement;
        let relation = protocols.council.relation_to(cluster, version.term);
        // A member without the state announces `seq` 0.
        let has_state = version.seq > 0 && matches!(relation, Relation::Same | Relation::Successor);
        // A member of the first release may lack the state, and just repeat the announcement of another member. So if a
        // member of a later release announces the same version, this node notes that member instead.
        let is_more_certain = protocols.swim.reads_short_details(self.state_holder.address)
            && !protocols.swim.reads_short_details(address);
        let is_newest = version > self.state_holder.version
            || version == self.state_holder.version && is_more_certain
            || !self.state_holder.is_live(protocols);
        if has_state
            && is_newest
            && let Some(member) = protocols.swim.member(address)
        {
            self.state_holder = StateHolder { address, id: member.id, version };
        }
    }

    /// The live member with the newest replicated state. `None` if this node's own state is as new, or if this node
    /// knows a leader.
    pub(in crate::node) fn state_holder<const N: usize>(
        &self,
        protocols: &Protocols<N>,
    ) -> Option<Address> {
        let is_newer = self.state_holder.version > protocols.council.record().state.id;
        let is_needed = !self.latest.is_some() && is_newer;
        (is_needed && self.state_holder.is_live(protocols)).then_some(self.state_holder.address)
    }

    /// Notes that the announced leader leads no more. This node stops naming it as the leader, and tells other members.
    fn retract_leader(&mut self, now: Instant, announcement: Announcement) {
        let member_id = self.latest.leader_id;
        self.memory = RememberedCouncil { announcement, member_id, told_at: now };
        self.is_leadership_over = true;
        self.sent = 0;
    }

    /// Tells other members that this node leads no more. It does so one lease after the end of its leadership, if no
    /// new leader has announced itself by then.
    pub(super) fn retract_own_leadership<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
    ) {
        let council = &protocols.council;
        let lease = council.record().state.constants.lease();
        let is_due = !self.is_leadership_over && now.since(self.led_at) >= lease;
        // After a pause, a leader may send a datagram before it has checked its lease, and may then go on in its term.
        if self.is_former_leader(council) && is_due && council.follows(Rule::RetractLeadership) {
            self.retract_leader(now, own_memory(protocols));
        }
    }

    /// Whether the announced leader is this node, and not an earlier node at its address.
    pub(super) fn names_own_leadership(&self, council: &Council) -> bool {
        let me = council.me();
        self.latest.leader_id == me.id && self.latest.leader() == Some(me.address)
    }

    /// Whether the announced leader is this node, although it leads no more.
    pub(super) fn is_former_leader(&self, council: &Council) -> bool {
        self.names_own_leadership(council) && council.role() != Role::Leader
    }

    /// Handles the answer "I am not the leader" from `member`. If `member` is the announced leader, its leadership is
    /// over.
    ///
    /// A new leader gives the same answer while it waits for earlier leases to end. This may take longer than the
    /// longest promise. So the answer counts only when this node has known the leader's term for twice the longest
    /// promise.
    pub(in crate::node) fn note_not_leading(&mut self, now: Instant, member: Address) {
        let promise = Duration::from_millis(self.latest.promise_ms.into());
        let may_wait = now.since(self.term_known_at) < promise.times(2);
        self.is_leadership_over |= !may_wait && self.latest.leader() == Some(member);
    }

    /// Notes when the member that remembers another council was last live. A node that wants to found a council calls
    /// this regularly. After that member is gone, the founder waits again, because other members may remember the
    /// council, too.
    pub(in crate::node) fn note_member_with_memory<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
    ) {
        self.memory.learn_id(protocols);
        if self.remembering_member(protocols).is_some() {
            self.memory.told_at = now;
        }
    }

    /// See [`Node::remembering_member`](crate::Node::remembering_member).
    pub(in crate::node) fn remembering_member<const N: usize>(
        &self,
        protocols: &Protocols<N>,
    ) -> Option<Address> {
        let member = self.memory.member().filter(|_| !self.latest.is_some())?;
        self.memory.is_member_live(protocols).then_some(member)
    }

    /// The announcement of a council without a leader, if the member that remembers this council is live.
    pub(super) fn memory<const N: usize>(&self, protocols: &Protocols<N>) -> Option<&Announcement> {
        self.memory.is_member_live(protocols).then_some(&self.memory.announcement)
    }

    /// Whether this node may soon learn of a leader: a member has announced a council that it remembers, or another
    /// node is about to found one.
    pub(in crate::node) fn expects_leader<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> bool {
        let remembers = self.memory.is_recent(now) || self.remembering_member(protocols).is_some();
        remembers && protocols.council.follows(Rule::AwaitRememberedCouncil)
            || self.is_yielding(now)
    }

    /// Whether this node gives way to another founder.
    pub(in crate::node) fn is_yielding(&self, now: Instant) -> bool {
        self.intention.is_yielding(now)
    }

    /// The cluster id of the council without a leader that a member remembers; 0 = none.
    pub(in crate::node) const fn remembered_cluster(&self) -> u64 {
        self.memory.announcement.cluster
    }
}
