//! Sends and handles the [`Remarks`] beside an announcement.

use super::Announcements;
use crate::address::Address;
use crate::council::{Announcement, ClaimCheck, ClaimStep, Remarks, Rule};
use crate::node::protocols::Protocols;
use crate::time::Instant;
use crate::wire::{Outgoing, leader};

/// The remarks and the wait that a member has sent beside an announcement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::node) struct SentRemarks {
    pub(in crate::node) remarks: Remarks,
    /// For how many more milliseconds the leader [waits](super::waiting) at least.
    pub(super) wait_ms: u32,
}

impl SentRemarks {
    /// Reads them for an announcement of this `cluster`. `check` is the claim check in the same datagram.
    pub(in crate::node) fn of(cluster: u64, check: Option<ClaimCheck>) -> Self {
        match check.filter(|it| it.cluster == cluster).map(|it| (it.step, it.age_ms)) {
            Some((ClaimStep::Announced(remarks), wait_ms)) => Self { remarks, wait_ms },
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
        sent: SentRemarks,
    ) {
        if announcement.leader().is_none() && sent.remarks.is_of_elected {
            self.note_still_elected(from, announcement.cluster);
        }
        self.yielding.note_remarks(&protocols.council, now, from, announcement, sent);
        self.handle_wait(protocols, now, from, announcement, sent);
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
        let is_of_elected = announcement.leader().is_none()
            && cluster == council.record().cluster
            && self.has_announced_election(council)
            && council.follows(Rule::StayElectedInRequest);
        let (leader, age_ms) = self.leader_and_wait_ms(protocols, now, announcement);
        let has_old_leader =
            announcement.leader().is_some_and(|it| protocols.swim.runs_first_release(it))
                && council.follows(Rule::TellOfOldLeader);
        let remarks = Remarks { has_old_origin, is_bound, has_old_leader, is_of_elected, leader };
        if remarks != Remarks::default() || age_ms > 0 {
            let step = ClaimStep::Announced(remarks);
            leader::encode_claim_check(&ClaimCheck { cluster, age_ms, step }, &mut out.builder);
        }
    }
}
