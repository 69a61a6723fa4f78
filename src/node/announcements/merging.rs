//! The leaders of two unrelated councils find each other, and one of them yields. See "Merging" in `docs/council.md`.

use core::cmp::Reverse;

use super::{ANNOUNCE_INTERVAL, Announcements, has_live_leader};
use crate::address::Address;
use crate::council::{Announcement, LONGEST_WRITE, Relation, Role, Rule};
use crate::node::protocols::Protocols;
use crate::time::{Duration, Instant};

/// A leader yields for this long at a time. Its periodic tasks run more often than that.
const YIELD_TIME: Duration = Duration::from_secs(5);

/// The council to which this leader has yielded last.
#[derive(Debug)]
pub(super) struct Merge {
    cluster: u64,
    /// When its leader last announced itself.
    heard_at: Instant,
}

impl Merge {
    pub(super) const NONE: Self = Self { cluster: 0, heard_at: Instant::ZERO };
}

/// Of two councils, the one with the greater rank remains: the one with more voters, or else the older one.
fn rank(council: &Announcement) -> impl Ord + use<> {
    (council.addresses.len(), Reverse(council.id.term), council.cluster)
}

impl Announcements {
    /// Decides whether this node yields to an unrelated council, which `from` has announced.
    pub(super) fn consider_yielding<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        from: Address,
        other: &Announcement,
    ) {
        let Protocols { council, swim, .. } = protocols;
        if council.role() != Role::Leader || !council.may_merge() || other.leader() != Some(from) {
            return;
        }
        if swim.present_id(from) != Some(other.leader_id) {
            swim.request_details(from);
        }
        // The other council no longer seems older when it has raised its term.
        let has_decided = council.yields(now) && self.merge.cluster == other.cluster;
        let is_outranked = self.names_own_leadership(council) && rank(other) > rank(&self.latest);
        // A leader of the first release would not raise its fencing tokens.
        if (has_decided || is_outranked) && swim.runs_later_release(from, other.leader_id) {
            self.merge = Merge { cluster: other.cluster, heard_at: now };
            council.yield_until(now + YIELD_TIME);
        }
    }

    /// Goes on yielding while the other council may still elect a leader. The leader calls this each second.
    pub(in crate::node) fn continue_merge<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
    ) {
        if !protocols.council.yields(now) || self.unrelated_term().0 != self.merge.cluster {
            return;
        }
        if !self.unrelated.are_most_voters_live(protocols) {
            protocols.council.yield_until(now);
        } else if now.since(self.merge.heard_at) < LONGEST_WRITE
            && protocols.council.follows(Rule::AwaitOtherElection)
        {
            protocols.council.yield_until(now + YIELD_TIME);
        }
        if let Some(leader) = self.unrelated.live_leader(protocols) {
            self.tell_unrelated_leader(protocols, now, leader);
        }
    }

    /// A voter that is ready to change over asks that leader for greater fencing tokens. Any other leader announces
    /// itself: in a large cluster, gossip seldom brings two leaders together.
    pub(super) fn tell_unrelated_leader<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        leader: Address,
    ) {
        let council = &protocols.council;
        if now.since(self.announced_at) < ANNOUNCE_INTERVAL || leader == protocols.own_address() {
            return;
        }
        if council.is_ready_to_merge(now) && self.known_leader(protocols, now).is_none() {
            self.announced_at = now;
            self.passed_on = Some((leader, council.request_to_rise(council.record().state.id)));
        } else if council.role() == Role::Leader {
            self.announced_at = now;
            self.send_announcement_to(leader);
        }
    }

    /// Handles an announcement without a leader if it asks for greater fencing tokens. This node answers only if it
    /// knows a leader.
    pub(super) fn handle_request_to_rise<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        from: Address,
        announcement: &Announcement,
    ) {
        let Announcement { cluster, id, .. } = *announcement;
        let council = &protocols.council;
        let is_unrelated = council.relation_to(cluster, id.term) == Relation::Unrelated;
        if is_unrelated && id.seq == 1 && self.knows_leader(council) {
            protocols.council.rise_above(id);
            self.send_announcement_to(from);
        }
    }

    /// This node is about to change over to the `other` council. If its own one has had greater fencing tokens, no
    /// leader may be left to say so.
    pub(super) fn tell_of_own_tokens<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        other: &Announcement,
    ) {
        let council = &protocols.council;
        // A leader that yields asks later, when its council has its last version.
        let may_yield = has_live_leader(protocols, &self.latest)
            && !self.latest.leader().is_some_and(|it| self.memory.is_of(it));
        let own = self.latest.id.max(council.record().state.id);
        let request = council.request_to_rise(own);
        if council.may_merge() && !may_yield && request.is_some() && !other.id.is_above(own) {
            self.passed_on = other.leader().map(|leader| (leader, request));
        }
    }
}
