//! A node of the first release knows of no end. If it has voted in a council that has ended since, it stays there
//! after a restart, until an announcement shows that it has lost its vote. No leader of that council is left to make
//! one, so a member of the next council does. This announcement is called a *dismissal*.

use super::Announcements;
use crate::address::Address;
use crate::council::{Announcement, Rule, Version};
use crate::node::protocols::Protocols;
use crate::time::Instant;

/// A dismissal has the inverted cluster id in place of the leader's id, so it names no live leader.
pub(in crate::node) const fn is_dismissal(announcement: &Announcement) -> bool {
    announcement.leader_id == !announcement.cluster
}

impl Announcements {
    /// This `member` seems to belong to the council with the `cluster` id. It gets a dismissal if it needs one.
    pub(in crate::node) fn dismiss_if_ended<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        member: Address,
        cluster: u64,
    ) {
        let Protocols { council, swim, .. } = protocols;
        let Some(ended) = council.predecessor().filter(|it| it.cluster == cluster) else { return };
        // A founder of the first release that has heard a dismissal founds nothing. So the next council has to lead.
        let is_replaced = !council.has_claimant(cluster)
            && self.named_leader(protocols, now).is_some_and(|(_, term)| term > ended.term);
        if is_replaced && swim.runs_first_release(member) && council.follows(Rule::DismissOldVoters)
        {
            let dismissal = Announcement {
                cluster,
                leader_id: !cluster,
                id: Version { term: ended.term, seq: 1 },
                promise_ms: council.record().state.constants.promise_ms,
                addresses: core::iter::once(protocols.own_address()).collect(),
            };
            self.passed_on = Some((member, dismissal));
        }
    }
}
