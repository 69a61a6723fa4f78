//! Two live members with the same node id, for example after a disk was copied. Neither of them votes until the
//! conflict is over.

use heapless::Vec;

use super::protocols::Protocols;
use super::reports::REPORT_INTERVAL;
use crate::address::Address;
use crate::council::{NOBODY, Rule};
use crate::event::Event;
use crate::limits::SHARED_IDS;
use crate::member::Swim;
use crate::time::Instant;

/// An id that two live members have.
#[derive(Clone, Copy, Debug)]
struct Conflict {
    id: u64,
    members: [Address; 2],
    /// When this node learned of the conflict.
    since: Instant,
    /// Both members have answered at `since` or later. So they are two nodes, not one that has moved to another
    /// address.
    is_certain: bool,
    /// The conflict is not reported before this time.
    quiet_until: Instant,
}

#[derive(Debug)]
pub(super) struct IdConflicts(Vec<Conflict, SHARED_IDS>);

impl IdConflicts {
    pub(super) const NONE: Self = Self(Vec::new());

    /// Whether it is certain that two live members have this id.
    pub(super) fn contains(&self, id: u64) -> bool {
        self.0.iter().any(|conflict| conflict.id == id && conflict.is_certain)
    }

    /// Returns two members that share an id; `None` if there is no certain conflict. If this node shares its id,
    /// returns this node first, and then the other one.
    pub(super) fn conflicting_members(&self, own: Address) -> Option<[Address; 2]> {
        let mut certain = self.0.iter().filter(|conflict| conflict.is_certain);
        let of_own = certain.clone().find(|conflict| conflict.members.contains(&own));
        let [first, second] = of_own.or_else(|| certain.next())?.members;
        Some(if second == own { [second, first] } else { [first, second] })
    }

    /// The next conflict to report. Each conflict is reported once a minute while it lasts.
    pub(super) fn poll_event(&mut self, now: Instant) -> Option<Event> {
        let is_due = |conflict: &&mut Conflict| conflict.is_certain && now >= conflict.quiet_until;
        let conflict = self.0.iter_mut().find(is_due)?;
        conflict.quiet_until = now + REPORT_INTERVAL;
        let [first, second] = conflict.members;
        Some(Event::IdConflict { first, second })
    }

    /// Checks whether another member has the same id as `introduced`, the member that has just sent its details. Also
    /// reviews the known conflicts. Returns whether another member has this node's id, or `None` if this has not
    /// changed.
    pub(super) fn check<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        introduced: Option<Address>,
    ) -> Option<bool> {
        if let Some(address) = introduced {
            self.compare_id(protocols, now, address);
        }
        // A node that leaves is no live member any more, but still answers. It must not vote beside the other one.
        if self.0.is_empty() || protocols.swim.is_leaving() {
            return None;
        }
        self.review(protocols, now);
        let is_shared = self.contains(protocols.council.me().id);
        (is_shared != protocols.council.shares_id()).then_some(is_shared)
    }

    fn compare_id<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        address: Address,
    ) {
        let (swim, own_id) = (&mut protocols.swim, protocols.council.me().id);
        let id = swim.member(address).filter(|m| m.is_live()).map_or(NOBODY, |m| m.id);
        if id == NOBODY || self.0.iter().any(|conflict| conflict.id == id) {
            return;
        }
        let Some(other) = find_id(swim, id, address) else { return };
        if self.0.is_full() {
            // Remove the oldest conflict, but not the one about this node's own id. If this node forgot that conflict,
            // it would vote.
            let oldest = self.0.iter().position(|conflict| conflict.id != own_id);
            self.0.remove(oldest.unwrap_or(0));
        }
        let members = [other, address];
        let conflict =
            Conflict { id, members, since: now, is_certain: false, quiet_until: Instant::ZERO };
        let _ = self.0.push(conflict);
        // The conflict is certain only if the other member answers.
        swim.request_details(other);
    }

    /// Finds out which ids are still in conflict.
    fn review<const N: usize>(&mut self, protocols: &Protocols<N>, now: Instant) {
        let (swim, own) = (&protocols.swim, protocols.own_address());
        let mut reviewed = Self::NONE;
        for conflict in &self.0 {
            let has_id = |address: &Address| {
                swim.member(*address).is_some_and(|m| m.is_live() && m.id == conflict.id)
            };
            let Conflict { mut members, mut since, mut is_certain, .. } = *conflict;
            if !members.iter().all(has_id) {
                // One of the two has gone, but a third member may have the id.
                let Some(first) = members.into_iter().find(has_id) else { continue };
                let Some(other) = find_id(swim, conflict.id, first) else { continue };
                members = [first, other];
                if !is_certain {
                    // The three addresses may belong to one node that has moved twice. So both members have to answer
                    // again before the conflict is certain.
                    since = now;
                }
                is_certain = false;
            }
            // A new node whose clock is behind continues the epoch of the earlier node at its address. Until its
            // details arrive, its datagrams seem to come from that node. For its own id, this node takes no risk.
            let needs_details = conflict.id != protocols.council.me().id
                && protocols.council.follows(Rule::ConflictByPresentId);
            let has_answered = |address: &Address| {
                *address == own
                    || swim.last_received(*address).is_some_and(|at| at >= since)
                        && (!needs_details || swim.present_id(*address).is_some())
            };
            is_certain |= members.iter().all(has_answered);
            let _ = reviewed.0.push(Conflict { members, since, is_certain, ..*conflict });
        }
        *self = reviewed;
    }
}

/// The address of a live member with this id. The member at `not_at` does not count.
fn find_id<const N: usize>(swim: &Swim<N>, id: u64, not_at: Address) -> Option<Address> {
    swim.live_members_with_id(id).map(|member| member.address).find(|address| *address != not_at)
}
