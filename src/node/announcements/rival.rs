//! A rival of this node's council: both come from forced recoveries of the same council. Only the two leaders can
//! unite them, and these may not reach each other. So a member that hears of a rival tells its own leader.

use super::{ANNOUNCE_INTERVAL, Announcements};
use crate::address::Address;
use crate::council::{Announcement, Relation, Rule};
use crate::node::protocols::Protocols;
use crate::time::Instant;

impl Announcements {
    /// Whether this node has to overtake the announced council, whatever the cluster ids are. That council is a rival,
    /// and its leader runs the first release, which stops leading beside a rival, and never overtakes one.
    pub(super) fn is_old_rival<const N: usize>(
        protocols: &Protocols<N>,
        announcement: &Announcement,
    ) -> bool {
        let Protocols { council, swim, .. } = protocols;
        let Announcement { cluster, id, .. } = *announcement;
        council.has_council()
            && council.relation_to(cluster, id.term) == Relation::Rival
            && !council.is_replaced_by(cluster, id.term)
            && announcement.leader().is_some_and(|it| swim.runs_first_release(it))
            && council.follows(Rule::OvertakeOldRival)
    }

    /// Passes the announcement on if it is that of a rival with a leader. The member `from` has sent it.
    pub(super) fn note_rival<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        from: Address,
        announcement: &Announcement,
    ) {
        let relation = protocols.council.relation_to(announcement.cluster, announcement.id.term);
        if relation == Relation::Rival
            && announcement.leader().is_some()
            && now.since(self.rival_passed_on_at) >= ANNOUNCE_INTERVAL
            && let Some((leader, _)) = self.known_leader(protocols, now)
            && leader != from
            && leader != protocols.own_address()
        {
            self.passed_on = Some((leader, announcement.clone()));
            self.rival_passed_on_at = now;
        }
    }
}
