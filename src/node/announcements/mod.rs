//! Council announcements: what this node knows of the leader and the voters, and how all members learn it.
//!
//! Section 2.12 of `docs/wire.md` says when nodes make, send and accept announcements.

mod broadcast;
mod confirmation;
mod constants;
mod dismissal;
mod gossip;
mod intention;
mod memory;
mod merging;
mod old_voters;
mod other_leader;
mod remarks;
mod remembered;
mod replaced_voters;
mod rival;
mod successor;
mod unrelated;
mod voter_ids;
mod waiting;
mod yielding;

use heapless::Vec;

use super::protocols::{Protocols, may_be_live};
use super::reports::Reports;
use crate::address::Address;
use crate::council::{
    Announcement, Council, EndedCouncil, KnownConstants, NOBODY, Now, Record, Relation, Role, Rule,
    Term, Voter, relation,
};
use crate::event::Event;
use crate::limits::BEACON_ADDRESSES;
use crate::time::{Duration, Instant};
use broadcast::Broadcast;
use confirmation::Confirmation;
pub(super) use dismissal::is_dismissal;
use intention::Intention;
pub(super) use intention::may_found;
pub(super) use memory::own_memory;
use memory::{StateHolder, Told};
pub(super) use remarks::SentRemarks;
use remembered::RememberedCouncil;
use successor::Successor;
use unrelated::{LeaderlessCouncil, UnrelatedCouncil};
use voter_ids::VoterId;
use waiting::Wait;
use yielding::Yielding;

/// At most once in this time, this node announces its own council to the leader of another one, or to a member that
/// knows no leader.
const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(super) struct Announcements {
    /// The newest announcement of a leader; [`Announcement::NONE`] while none is known.
    latest: Announcement,
    /// The node ids of the voters in `latest`, in the order of its addresses.
    ids: Vec<VoterId, BEACON_ADDRESSES>,
    /// When this node has got `latest`, in Unix milliseconds.
    received_unix_ms: u64,
    /// When this node last got newer constants.
    constants_at: Instant,
    confirmation: Confirmation,
    /// A [voter of the first release](old_voters) that has just refused a pre-vote; [`Voter::NONE`] = none.
    refuser: Voter,
    /// How many voters still have to learn that this node has taken over the address of a lost voter.
    voters_to_tell: u8,
    /// The leader in `latest` leads no more.
    is_leadership_over: bool,
    /// That leader has announced itself again after this node had heard so.
    was_wrongly_over: bool,
    /// When this node first learned of the term in `latest`.
    term_known_at: Instant,
    /// For how long the leader of that term has no lease.
    wait: Wait,
    /// The council already had a leader in an earlier term than that of `latest`. Only leaders since the start of this
    /// node count.
    had_leader: bool,
    /// When this node led last. If it has never led: when it started.
    led_at: Instant,
    /// A council without a known leader, as one member remembers it.
    memory: RememberedCouncil,
    /// Another such council. It counts when that of `memory` has ended, or is from an earlier founding claim.
    second_memory: RememberedCouncil,
    /// The member on which an operator can recover a council without a leader.
    state_holder: StateHolder,
    /// The latest term and the longest promise that members have announced for this node's council.
    told: Told,
    successor: Successor,
    /// The announcement of another node that this node still has to pass on, and its receiver.
    passed_on: Option<(Address, Announcement)>,
    /// When this node last passed on the announcement of a rival.
    rival_passed_on_at: Instant,
    /// The leader of a predecessor of this node's council. That leader may not know yet that its council has a
    /// successor. [`Address::NONE`] = none is known.
    former_leader: Address,
    /// A council that has ended. Members may still announce it. This node ignores these announcements, unless a live
    /// leader sends them and `is_end_claimed` is false.
    ended: EndedCouncil,
    /// The founding claim says that this council has ended.
    is_end_claimed: bool,
    /// The founder that the claim has named since then; [`NOBODY`] = none.
    next_founder: u64,
    intention: Intention,
    unrelated: UnrelatedCouncil,
    leaderless: LeaderlessCouncil,
    pub(super) yielding: Yielding,
    /// The last other council that a founding claim is known to bind; 0 = none.
    bound_cluster: u64,
    former_locks_end_at: Instant,
    /// When the leader of an unrelated council last announced that council. If the leader has not done so yet: when
    /// another member first announced the council.
    other_told_at: Instant,
    /// When this node last sent an announcement that [`ANNOUNCE_INTERVAL`] limits.
    announced_at: Instant,
    /// How many times this node has sent its announcement. Until this number reaches a limit, the node adds the
    /// announcement to each datagram. To spread the announcement again, set this to 0.
    pub(super) sent: u8,
    /// How many datagrams this node has sent since the last one with the announcement. Hellos and pages with the
    /// announcement do not reset this count.
    skipped: u8,
    broadcast: Broadcast,
}

impl Announcements {
    pub(super) const NONE: Self = Self {
        latest: Announcement::NONE,
        ids: Vec::new(),
        received_unix_ms: 0,
        constants_at: Instant::ZERO,
        confirmation: Confirmation::NONE,
        refuser: Voter::NONE,
        voters_to_tell: 0,
        is_leadership_over: false,
        was_wrongly_over: false,
        term_known_at: Instant::ZERO,
        wait: Wait::NONE,
        had_leader: false,
        led_at: Instant::ZERO,
        memory: RememberedCouncil::NONE,
        second_memory: RememberedCouncil::NONE,
        state_holder: StateHolder::NONE,
        told: Told::NONE,
        successor: Successor::NONE,
        passed_on: None,
        rival_passed_on_at: Instant::ZERO,
        former_leader: Address::NONE,
        ended: EndedCouncil::NONE,
        is_end_claimed: false,
        next_founder: NOBODY,
        intention: Intention::NONE,
        unrelated: UnrelatedCouncil::NONE,
        leaderless: LeaderlessCouncil::NONE,
        yielding: Yielding::NONE,
        bound_cluster: 0,
        former_locks_end_at: Instant::ZERO,
        other_told_at: Instant::ZERO,
        announced_at: Instant::ZERO,
        sent: 0,
        skipped: 0,
        broadcast: Broadcast::NONE,
    };

    pub(super) const fn latest(&self) -> &Announcement {
        &self.latest
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        self.broadcast.poll_timeout().min(self.yielding.poll_timeout())
    }

    pub(super) fn handle_announcement<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        reports: &mut Reports,
        now: Instant,
        from: Address,
        announcement: Announcement,
        added: Option<KnownConstants>,
    ) {
        let Announcement { cluster, id, leader_id, .. } = announcement;
        if !announcement.is_intention() && !protocols.council.leaves_to_claim(cluster, id.term) {
            protocols.council.note_announced_version(id);
            // A member that names no version at all announces its own term, which the council may never have had.
            let knows_version = announcement.addresses.first() == Some(&from)
                && added.is_some_and(|it| it.id.seq > 0);
            if announcement.leader() == Some(from) {
                protocols.council.note_reached(cluster, id.term);
            } else if id.seq > 0 || knows_version {
                protocols.council.note_past_term(cluster, id.term);
            }
        }
        let is_leaderless = leader_id == NOBODY;
        // After a forced recovery, the lost voters may return when the recovered council has ended, and elect a leader.
        // They may lead until the founding claim says that the council has ended.
        let is_led = !self.is_end_claimed
            && announcement.leader() == Some(from)
            && has_live_leader(protocols, &announcement);
        let has_ended = self.has_ended(&protocols.council, &announcement);
        // A node that has believed the leader there also has to learn when that leadership is over.
        let is_retraction =
            is_leaderless && self.latest.is_some() && self.latest.cluster == cluster;
        if has_ended && !is_led && !is_retraction {
            return;
        }
        // The constants or the announcement of a leader are kept with their version, so a later one can replace them. A
        // member without constants passes on the promise of another one, which tells this node itself.
        let is_passed_on = announcement.addresses.first() != Some(&from)
            && !protocols.swim.runs_first_release(from);
        // A leader that has committed a version has the newest constants itself.
        let is_dated = !is_leaderless
            || protocols.council.announcement().is_some()
            || added.map_or(is_passed_on, |it| {
                it.id.seq > 0 && it.constants.promise_ms >= announcement.promise_ms
            });
        self.told.note(protocols.council.record().cluster, &announcement, is_dated);
        constants::note_promise(&mut protocols.council, &announcement, is_dated);
        self.note_rival(protocols, now, from, &announcement);
        let constants = added.unwrap_or(KnownConstants::NONE).constants;
        if is_leaderless {
            self.note_leaderless_unrelated(protocols, now, from, &announcement);
            // An announcement without a leader tells of a council that a member remembers or is about to found.
            return self.handle_leaderless_announcement(
                protocols,
                now,
                from,
                announcement,
                constants,
            );
        }
        let clocks = protocols.clocks(now);
        if protocols.council.can_give_up_founding() {
            // This node joins the announced council instead of founding one.
            protocols.council.leave_council(&clocks);
        }
        let is_rival = protocols.council.relation_to(cluster, id.term) == Relation::Rival;
        // Until this node believes that the announced leader leads, it handles a successor or a rival like a council
        // without a leader.
        if protocols.council.has_council()
            && !Self::believes(protocols, from, &announcement)
            && self.note_leaderless_council(protocols, now, from, &announcement)
        {
            if is_rival {
                reports.report(now, Event::OtherCouncil { from, rival: true });
            }
            return;
        }
        let had_vote = protocols.council.has_vote();
        let mut relation = self.handle_council(protocols, &clocks, &announcement);
        if relation == Relation::Unrelated
            && let Some(member) = protocols.swim.member(from)
        {
            protocols.council.note_elsewhere(member.id);
        }
        if matches!(relation, Relation::Predecessor | Relation::Rival) {
            protocols.council.note_other_promise(&clocks, id.term, announcement.promise_ms);
        }
        let can_give_up_recovery = relation == Relation::Predecessor
            && Some(from) == announcement.leader()
            && protocols.council.can_join_elected_leader(id.term);
        let can_switch = match relation {
            Relation::Rival => self.can_switch(protocols, now, &announcement),
            Relation::Unrelated => {
                self.meet_unrelated(protocols, now, from, &announcement, constants)
            }
            _ => false,
        };
        if can_give_up_recovery || can_switch {
            protocols.switch_council(&clocks, cluster, id.term);
            relation = Relation::Same;
        }
        self.note_unrelated(protocols, now, from, &announcement, relation);
        match relation {
            Relation::Same
                if announcement.cluster == self.latest.cluster
                    && announcement.id <= self.latest.id =>
            {
                if self.is_former_leader(&protocols.council) {
                    // The sender does not know yet that this node leads no more.
                    self.send_announcement_to(from);
                }
                if Some(from) == self.latest.leader() {
                    // If this node knows a successor of the council, the council's leader may not know it yet. But a
                    // leader that has overtaken it would answer with this announcement again.
                    let successor = self.told_of_successor(&protocols.council);
                    self.successor.member_to_tell =
                        successor.filter(|(term, _)| *term > id.term).map(|_| from);
                    self.note_own_leader(protocols, now, id.term);
                }
                if announcement.id == self.latest.id && Some(from) == self.latest.leader() {
                    if !self.has_old_leader(protocols) {
                        self.note_leading();
                        self.confirmation.reset();
                    }
                    self.learn_ids(protocols);
                }
            }
            Relation::Same | Relation::Successor => {
                let promise_ms = protocols.council.current_promise_ms(&announcement.lost_council());
                let is_listed = announcement.addresses.contains(&protocols.own_address());
                // If the only voter has the id of this node, but another address, it is a copy of this node. When the
                // copy is gone, this node has to lead again.
                let is_of_copy = !is_listed
                    && announcement.leader_id == protocols.council.me().id
                    && announcement.addresses.len() == 1;
                if is_of_copy {
                    protocols.council.note_term_of_copy(&clocks, id.term);
                }
                protocols.council.handle_announced_voters(&clocks, id, is_listed || is_of_copy);
                // An old announcement may have a longer promise than this node's newer version.
                if id >= protocols.council.record().state.id {
                    protocols.council.remember_version(&clocks, cluster, id, promise_ms);
                    let present = Term::at_unix_secs(protocols.unix_secs(now));
                    protocols.council.remember_early_term(&clocks, id.term, present);
                }
                if relation == Relation::Successor
                    && let Some(leader) = self.latest.leader()
                {
                    self.former_leader = leader;
                    if had_vote {
                        // The new leader may not know yet that clients rely on the former one.
                        self.passed_on = announcement.leader().map(|to| (to, self.latest.clone()));
                    }
                }
                self.store_received(protocols, now, from, announcement);
            }
            Relation::Predecessor => {
                // Members of the predecessor have to learn that there is a successor.
                self.sent = 0;
                if announcement.leader() == Some(from) {
                    self.former_leader = from;
                }
                // That leader may have granted locks with greater tokens.
                protocols.council.rise_above(id);
                // Other members may only repeat old news.
                if announcement.addresses.contains(&from) {
                    protocols.council.wait_for_predecessor(&clocks);
                }
                // Until this council has a leader, `latest` is of the predecessor, too. Two nodes could then answer
                // each other with it for ever. A former leader answers with its record instead.
                let latest = (self.latest.cluster, self.latest.id.term);
                let is_news = crate::council::relation((cluster, id.term), latest)
                    == Relation::Successor
                    || self.is_former_leader(&protocols.council);
                if self.latest.is_some() && !self.is_leadership_over && is_news {
                    self.send_announcement_to(from);
                }
            }
            Relation::Rival | Relation::Unrelated => {
                self.wait_for_other_council(protocols, now, from, &announcement);
                let rival = relation == Relation::Rival;
                if rival
                    && now.since(self.announced_at) >= ANNOUNCE_INTERVAL
                    && let Some(leader) = announcement.leader()
                {
                    // Of two rival leaders, one steps down when it learns of the other one.
                    self.announced_at = now;
                    self.send_announcement_to(leader);
                }
                // The members of the other council have to learn of this node's council, too.
                self.sent = 0;
                reports.report(now, Event::OtherCouncil { from, rival });
            }
        }
    }

    /// Returns how the announced council is related to this node's own. If it is a successor, this node switches to it.
    fn handle_council<const N: usize>(
        &self,
        protocols: &mut Protocols<N>,
        clocks: &Now,
        announcement: &Announcement,
    ) -> Relation {
        let Announcement { cluster, id, .. } = *announcement;
        if Self::is_old_rival(protocols, announcement) {
            protocols.council.overtake(clocks, id.term);
            Relation::Rival
        } else if protocols.council.has_council() {
            protocols.handle_announced_council(clocks, cluster, id.term)
        } else if self.latest.is_some() {
            // Members without a leader may have told of a later generation.
            let told = protocols.council.reached_term_of(self.latest.cluster);
            relation((self.latest.cluster, self.latest.id.term.max(told)), (cluster, id.term))
        } else {
            // A node that has restarted may remember its former council, but not the replicated state.
            protocols.council.relation_to(cluster, id.term)
        }
    }

    /// Stores a newer announcement that `from` has sent.
    fn store_received<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        from: Address,
        announcement: Announcement,
    ) {
        let leader = announcement.leader().filter(|leader| *leader != from);
        let is_new_term = announcement.id.term != self.latest.id.term;
        let is_over = self.is_leadership_over && !is_new_term && leader.is_some();
        self.replace(protocols, now, announcement);
        // Only the leader itself can say that it still leads. If another member sends an announcement of the same term,
        // a leadership that is over stays over.
        self.is_leadership_over = is_over;
        let former_leader = core::mem::replace(&mut self.former_leader, Address::NONE);
        if is_new_term && former_leader != Address::NONE {
            // The former leader has to step down soon, and may hear of the new leader from nobody else.
            self.send_announcement_to(former_leader);
        } else if self.has_taken_over_address(protocols)
            && let Some(leader) = leader
        {
            // This node has taken over the address of a voter. Members announce a leader to the addresses of voters
            // even when that leader leads no more. So this node sends the announcement to the leader, which answers if
            // it leads no more.
            self.send_announcement_to(leader);
        }
    }

    fn replace<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        announcement: Announcement,
    ) {
        if announcement.id.term != self.latest.id.term {
            let is_same = announcement.cluster == self.latest.cluster;
            self.had_leader = is_same && self.has_had_leader(now);
            (self.term_known_at, self.was_wrongly_over) = (now, false);
            self.wait = Wait::NONE;
            self.confirmation.start_again();
        }
        self.ids = announcement.addresses.iter().map(|_| VoterId::UNKNOWN).collect();
        self.ids.iter_mut().take(1).for_each(|it| it.id = Some(announcement.leader_id));
        self.received_unix_ms = protocols.clock.unix_ms(now);
        self.latest = announcement;
        self.is_leadership_over = false;
        self.sent = 0;
        self.broadcast.stop();
        self.learn_ids(protocols);
    }

    /// Handles the details that a member has sent. They contain its node id.
    pub(super) fn handle_introduction<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        member: Address,
    ) {
        self.correct_id(protocols, member);
        self.memory.learn_id(protocols);
        self.second_memory.learn_id(protocols);
        self.learn_unrelated_ids(protocols, now);
        self.ask_introduced_successor(protocols, member);
    }

    /// A leader announces each version that it has committed.
    pub(super) fn follow_council<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
    ) {
        let council = &protocols.council;
        if council.role() != Role::Leader {
            return;
        }
        self.led_at = now;
        if council.announcement().is_some() {
            // As for a member that hears a live leader, the committed constants replace a promise without a version.
            self.told.promise_ms = 0;
        }
        if council.committed() != self.latest.id
            && let Some(announcement) = council.announcement()
        {
            let is_new_leader = announcement.id.term != self.latest.id.term;
            // If this leader is lost soon, a node that replaces a voter learns from the members that it has to wait.
            let has_new_voters = announcement.addresses != self.latest.addresses
                && council.follows(Rule::BroadcastVoters);
            let broadcast = self.broadcast;
            let begins = is_new_leader || has_new_voters && !broadcast.is_running;
            self.replace(protocols, now, announcement);
            self.broadcast = if begins { Broadcast::start(now) } else { broadcast };
        }
        if self.has_announced_election(council) {
            self.broadcast_wait(protocols, now);
        }
    }

    /// Whether this node is elected, and has announced itself in this term.
    fn has_announced_election(&self, council: &Council) -> bool {
        council.role() == Role::Leader
            && self.latest.id.term == council.record().term
            && self.names_own_leadership(council)
    }

    /// Returns the leader and its term, as far as this node knows. The node names itself only while it has a valid
    /// lease.
    pub(super) fn known_leader<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> Option<(Address, Term)> {
        let council = &protocols.council;
        let heard = heard_leader(protocols, now);
        if heard.is_some() || council.role() == Role::Leader {
            return heard;
        }
        let leads = self.relies_on_announcement(council, now) && !self.is_leadership_over;
        self.live_leader(protocols).filter(|_| leads).map(|leader| (leader, self.latest.id.term))
    }

    /// The same, but only as long as the leader or a voter [confirms](confirmation) it, and it doubts no end.
    pub(super) fn named_leader<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> Option<(Address, Term)> {
        let council = &protocols.council;
        let has_expired = self.confirmation.has_expired()
            && self.relies_on_announcement(council, now)
            && council.follows(Rule::ConfirmLeader);
        let named = if has_expired {
            heard_leader(protocols, now)
        } else {
            self.known_leader(protocols, now)
        };
        named.filter(|_| council.role() == Role::Leader || !self.is_leader_in_doubt(now))
    }

    /// Whether this node goes by the announcement when it gets no heartbeats. A voter does so only if the announcement
    /// has a greater term than its own, or if other voters seem to hear a leader.
    fn relies_on_announcement(&self, council: &Council, now: Instant) -> bool {
        !council.has_vote()
            || self.latest.id.term > council.record().term
            || council.is_cut_off_from_leader(now)
    }

    /// The announced leader, if it may be a live member. A leader that was announced at this node's own address was
    /// this node, or an earlier one there.
    fn live_leader<const N: usize>(&self, protocols: &Protocols<N>) -> Option<Address> {
        let (address, id) = self.voters().next()?;
        may_be_other(protocols, &Voter { id: id?, address }).then_some(address)
    }

    /// Whether the announced leader is another live member, and has not said that it leads no more.
    pub(super) fn names_live_leader<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        !self.is_leadership_over && has_live_leader(protocols, &self.latest)
    }

    /// Whether this node has the newest configuration, and not only the announced addresses. A node that recovers its
    /// council has it, even if the lost council has announced a greater version.
    pub(super) fn is_configuration_known<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        let state = &protocols.council.record().state;
        let Announcement { cluster, id, .. } = self.latest;
        let is_over = protocols.council.relation_to(cluster, id.term) == Relation::Predecessor;
        (is_over || state.id >= id) && !state.configuration.is_empty()
    }
}

/// This node, if it has a valid lease, or the leader whose heartbeat it has got within a lease.
fn heard_leader<const N: usize>(protocols: &Protocols<N>, now: Instant) -> Option<(Address, Term)> {
    let council = &protocols.council;
    let Record { term, ref state, .. } = *council.record();
    if council.role() == Role::Leader {
        let has_lease = council.claim(&protocols.clocks(now)).is_ok();
        return has_lease.then_some((protocols.own_address(), term));
    }
    let (leader, heard_in, at) = council.last_leader()?;
    (now.since(at) < state.constants.lease()).then_some((leader.address, heard_in))
}

/// Whether the announced leader is a live member. Members may still announce a leader that has failed, or one whose
/// address another node has taken over.
fn has_live_leader<const N: usize>(protocols: &Protocols<N>, announcement: &Announcement) -> bool {
    let member = announcement.leader().and_then(|leader| protocols.swim.member(leader));
    member.is_some_and(|it| it.is_live() && !it.own && it.id == announcement.leader_id)
}

/// Whether `voter` may be a live member other than this node.
fn may_be_other<const N: usize>(protocols: &Protocols<N>, voter: &Voter) -> bool {
    voter.address != protocols.own_address() && may_be_live(&protocols.swim, voter)
}
