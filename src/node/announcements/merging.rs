//! When a node changes over to another council, and how two unrelated councils become one that way. See "Merging" in
//! `docs/council.md`.

use super::{ANNOUNCE_INTERVAL, Announcements, has_live_leader, may_be_other};
use crate::address::Address;
use crate::council::{
    Announcement, Constants, Council, Relation, Role, Rule, Version, Voter, are_most, majority_of,
};
use crate::lock::LEASE;
use crate::member::State;
use crate::node::protocols::{Protocols, may_be_live};
use crate::time::Instant;

/// The blocks of lock tokens count from the Unix time of the founding, so they show which council is older. But if they
/// differ by no more than this, the older council may just have risen above the other one.
const SAME_AGE: u64 = 30;

impl Announcements {
    /// Whether this node has just changed over, and other members of its former council may still hold locks from it.
    pub(in crate::node) fn may_former_locks_last(&self, now: Instant) -> bool {
        now < self.former_locks_end_at
    }

    /// A member has said that the council with this `cluster` id is [bound](crate::council::Remarks::is_bound).
    pub(in crate::node) fn note_bound(&mut self, council: &Council, cluster: u64) {
        if cluster != council.record().cluster {
            self.bound_cluster = cluster;
        }
    }

    /// Whether this node says that the council with this `cluster` id is bound. The id does not show that.
    pub(super) fn is_bound<const N: usize>(&self, protocols: &Protocols<N>, cluster: u64) -> bool {
        let council = &protocols.council;
        if cluster != council.record().cluster {
            return cluster == self.bound_cluster;
        }
        council.has_hidden_claim()
            || council.role() == Role::Leader
                && self.unrelated.is_refused
                && self.unrelated.has_live_voter(protocols)
    }

    /// Whether this node waits until it can change over to an unrelated council, which has a live leader.
    pub(in crate::node) fn awaits_merge<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        self.unrelated.is_preferred && self.unrelated.is_led(protocols)
    }

    /// Whether this node may change over to a rival or an unrelated council without a merge. That council must have a
    /// live leader, and its own council must have none.
    ///
    /// A voter may be the only node that has the state of its council. So it goes only if its council may have been
    /// given up, and if the other one has greater fencing tokens.
    pub(super) fn can_switch<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
        to: &Announcement,
    ) -> bool {
        let council = &protocols.council;
        let may_switch_as_voter =
            council.may_have_been_given_up() && to.id.is_above(council.record().state.id);
        (!council.has_vote() || may_switch_as_voter)
            && has_live_leader(protocols, to)
            && self.known_leader(protocols, now).is_none()
    }

    /// The member `from` has announced an unrelated council with a leader. Returns whether this node changes over now.
    /// Otherwise it may contact that leader. The `constants` are those in the same datagram.
    pub(super) fn meet_unrelated<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        from: Address,
        other: &Announcement,
        constants: Constants,
    ) -> bool {
        let Some(leader) = other.leader() else { return false };
        let Protocols { council, swim, .. } = &*protocols;
        let own = self.own_version(council);
        // Voters that do not read the claim may have merged without this one.
        let is_left_behind = council.has_hidden_claim() && are_most_voters_replaced(protocols);
        // A leader of the first release would not rise.
        let merges =
            (council.may_merge_with(other) || is_left_behind) && !swim.runs_first_release(leader);
        let wants_merge = merges && self.prefers(protocols, now, other);
        self.unrelated.is_preferred = wants_merge;
        self.unrelated.is_refused = council.is_bound(other);
        let is_above = other.id.is_above(own) || !council.follows(Rule::RiseBeforeMerge);
        let is_ready = wants_merge && is_above && !council.needs_more_drift_than(constants);
        let goes = if council.has_vote() {
            // Members without a vote may repeat old news.
            let is_fellow = council.peers().any(|it| it.voter.address == from);
            let is_certain = (is_fellow || other.addresses.contains(&from))
                && may_be_other(protocols, &Voter { id: other.leader_id, address: leader });
            is_ready && is_certain && has_lasting_quorum(protocols, other)
                || self.can_switch(protocols, now, other)
        } else {
            (!merges || is_ready) && self.can_switch(protocols, now, other)
        };
        if goes {
            let promise = council.record().state.constants.promise();
            self.former_locks_end_at = if merges { now + promise + LEASE } else { now };
            // Otherwise, the remaining voters might elect another leader first.
            self.passed_on = next_voter(council).map(|to| (to, other.clone()));
            return true;
        }
        // A new leader would otherwise begin beside the other one, with a lower token.
        if merges
            && !wants_merge
            && council.is_before_first_lease()
            && has_live_leader(protocols, other)
            && council.follows(Rule::RiseBeforeLeading)
        {
            protocols.council.rise_above(other.id);
        }
        if now.since(self.announced_at) >= ANNOUNCE_INTERVAL {
            self.contact_other_council(protocols, now, other, wants_merge);
        }
        false
    }

    /// A node that wants to change over asks the other leader to rise, and its voters for their ids. A leader that
    /// stays announces itself: in a large cluster, gossip seldom brings two leaders together.
    fn contact_other_council<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        other: &Announcement,
        wants_merge: bool,
    ) {
        let Some(leader) = other.leader().filter(|it| *it != protocols.own_address()) else {
            return;
        };
        let is_leaderless = self.known_leader(protocols, now).is_none();
        let Protocols { council, swim, .. } = protocols;
        if wants_merge || is_leaderless && council.may_have_been_given_up() {
            self.announced_at = now;
            self.passed_on =
                council.request_to_rise(self.own_version(council)).map(|it| (leader, it));
            for voter in &other.addresses {
                if swim.present_id(*voter).is_none() {
                    swim.request_details(*voter);
                }
            }
        } else if council.role() == Role::Leader {
            self.announced_at = now;
            self.send_announcement_to(leader);
        }
    }

    /// Whether this node would rather belong to the other council than to its own.
    fn prefers<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
        other: &Announcement,
    ) -> bool {
        let Protocols { council, swim, .. } = protocols;
        let (record, other_voters) = (council.record(), other.addresses.len());
        let own = self.own_version(council);
        let loses_tie = if own.lock_block().abs_diff(other.id.lock_block()) > SAME_AGE {
            other.id.lock_block() < own.lock_block()
        } else {
            (other.id.term, other.cluster) > (own.term, record.cluster)
        };
        let own_claim = council.has_claim_beside(other) || council.has_hidden_claim();
        let other_claim = other.cluster == self.bound_cluster && council.follows(Rule::RankByClaim);
        let is_outranked =
            |voters| (other_claim, other_voters, loses_tie) > (own_claim, voters, false);
        let is_leaderless = self.known_leader(protocols, now).is_none();
        if council.has_vote() {
            let configuration = &record.state.configuration;
            let voters = configuration.voters().count();
            is_outranked(voters)
                || is_leaderless
                    && other_voters == voters
                    && !configuration.has_quorum_of(&|it| may_be_live(swim, it))
                || is_leaderless && are_most_voters_replaced(protocols)
        } else {
            let voters = self.latest.addresses.len();
            let known = self.voters().filter_map(|(address, id)| Some(Voter { id: id?, address }));
            let may_elect = known.filter(|it| may_be_live(swim, it)).count() >= majority_of(voters);
            is_leaderless
                && (is_outranked(voters) || !may_elect || !council.follows(Rule::AwaitOwnElection))
        }
    }

    /// The version with the greatest fencing tokens that this node knows of its own council.
    fn own_version(&self, council: &Council) -> Version {
        council.memory(Address::NONE).id.max(self.latest.id)
    }

    /// Handles an announcement without a leader if it asks for greater fencing tokens, and for the drift limit in the
    /// `constants`. This node answers only if it knows a leader.
    pub(super) fn handle_request_to_rise(
        &mut self,
        council: &mut Council,
        from: Address,
        announcement: &Announcement,
        constants: Constants,
    ) {
        let Announcement { cluster, id, .. } = *announcement;
        let is_unrelated = council.relation_to(cluster, id.term) == Relation::Unrelated;
        if is_unrelated && id.seq == 1 && self.knows_leader(council) {
            council.allow_drift_of(constants);
            council.rise_above(id);
            self.send_announcement_to(from);
        }
    }
}

/// Whether most announced voters have introduced themselves to this node, are alive, and do not stop. A leader goes on
/// announcing itself for a moment after it has lost its quorum.
fn has_lasting_quorum<const N: usize>(protocols: &Protocols<N>, council: &Announcement) -> bool {
    let swim = &protocols.swim;
    let stays = |at: &&Address| {
        swim.member(**at).is_some_and(|it| it.state == State::Alive)
            && swim.present_id(**at).is_some()
            && !swim.condition(**at).is_stopping()
    };
    are_most(council.addresses.iter().filter(stays).count(), &council.addresses)
        || !protocols.council.follows(Rule::MeetVotersBeforeMerge)
}

/// Whether this node votes, and other nodes have the addresses of so many voters that the rest is no quorum.
fn are_most_voters_replaced<const N: usize>(protocols: &Protocols<N>) -> bool {
    let Protocols { council, swim, .. } = protocols;
    let may_return = |it: &Voter| swim.present_id(it.address).is_none_or(|id| id == it.id);
    council.has_vote() && !council.record().state.configuration.has_quorum_of(&may_return)
}

/// The voter after this one, in a circle. `None` if there is no other one, or this node is none.
fn next_voter(council: &Council) -> Option<Address> {
    let (configuration, me) = (&council.record().state.configuration, council.me().id);
    let circle = configuration.voters().chain(configuration.voters());
    circle.skip_while(|it| it.id != me).find(|it| it.id != me).map(|it| it.address)
}
