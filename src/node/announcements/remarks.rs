//! What an announcement does not show travels beside it, because the first release decodes announcements strictly.

use super::Announcements;
use crate::address::Address;
use crate::council::{Announcement, ClaimCheck, ClaimStep, Rule};
use crate::node::protocols::Protocols;
use crate::time::Instant;
use crate::wire::{Outgoing, leader};

/// All remarks share one section, because a datagram has at most one section of each type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::node) struct Remarks {
    /// See [`Past::has_old_origin`](crate::council::Past::has_old_origin).
    pub(in crate::node) has_old_origin: bool,
    /// A founding claim keeps a voter of the council from merging into another one.
    pub(in crate::node) is_bound: bool,
    /// The leader runs the first release. The receiver may never meet it.
    pub(in crate::node) has_old_leader: bool,
    /// For how many more milliseconds the leader [waits](super::waiting) at least. Beside an announcement without a leader,
    /// any time says that the sender is still elected.
    pub(in crate::node) wait_ms: u32,
}

impl Remarks {
    /// The remarks on an announcement of this `cluster`. `check` is the claim check in the same datagram.
    pub(in crate::node) fn of(cluster: u64, check: Option<ClaimCheck>) -> Self {
        match check.filter(|it| it.cluster == cluster).map(|it| (it.step, it.age_ms)) {
            Some((ClaimStep::Announced { has_old_origin, is_bound, has_old_leader }, wait_ms)) => {
                Self { has_old_origin, is_bound, has_old_leader, wait_ms }
            }
            _ => Self::default(),
        }
    }
}

impl Announcements {
    /// Handles the remarks that have come with an announcement of any council. Call this after the announcement itself.
    pub(in crate::node) fn handle_remarks<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        from: Address,
        announcement: &Announcement,
        remarks: Remarks,
    ) {
        if announcement.leader().is_none() && remarks.wait_ms > 0 {
            self.note_still_elected(from, announcement.cluster);
        }
        self.yielding.note_remarks(&protocols.council, now, from, announcement, remarks);
        self.handle_wait(protocols, now, from, announcement, remarks.wait_ms);
    }

    /// Adds the remarks on this announcement, if there are any.
    pub(super) fn encode_remarks<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
        announcement: &Announcement,
        out: &mut Outgoing<'_>,
    ) {
        let (council, cluster) = (&protocols.council, announcement.cluster);
        let has_old_origin = cluster == council.record().cluster
            && council.has_old_origin()
            && council.follows(Rule::TellOldOrigin);
        let is_bound = self.is_bound(protocols, cluster);
        // A request to rise looks like the news that the leadership of its sender is over.
        let is_request_of_leader = announcement.leader().is_none()
            && cluster == council.record().cluster
            && self.has_announced_election(council)
            && council.follows(Rule::StayElectedInRequest);
        let age_ms = self.wait_ms(protocols, now, announcement).max(is_request_of_leader.into());
        let has_old_leader =
            announcement.leader().is_some_and(|it| protocols.swim.runs_first_release(it))
                && council.follows(Rule::TellOfOldLeader);
        if has_old_origin || is_bound || has_old_leader || age_ms > 0 {
            let step = ClaimStep::Announced { has_old_origin, is_bound, has_old_leader };
            leader::encode_claim_check(&ClaimCheck { cluster, age_ms, step }, &mut out.builder);
        }
    }
}
