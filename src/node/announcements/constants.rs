//! The constants of the council travel with its announcements.

use super::Announcements;
use crate::address::Address;
use crate::council::{
    AnnouncedPromise, Announcement, Constants, Council, KnownConstants, Relation, Role, Version,
};
use crate::node::protocols::Protocols;
use crate::node::recovery::planned_constants;
use crate::time::Instant;
use crate::wire::{Outgoing, leader};

/// Keeps the promise of an announcement for a forced recovery, which may follow a restart. `is_dated` = constants
/// with a version cover that promise.
pub(super) fn note_promise(council: &mut Council, announcement: &Announcement, is_dated: bool) {
    let Announcement { cluster, id, promise_ms, .. } = *announcement;
    if announcement.leader().is_some() {
        council.keep_announced_promise(cluster, AnnouncedPromise { id, promise_ms });
    } else if !is_dated && !announcement.is_intention() {
        council.keep_longer_promise(cluster, AnnouncedPromise { id, promise_ms });
    }
}

impl Announcements {
    /// Handles the constants that a member has sent with an announcement of this `cluster`.
    pub(in crate::node) fn handle_constants<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        (from, cluster): (Address, u64),
        told: KnownConstants,
    ) {
        // No member knows the constants better than the leader itself.
        let leads = protocols.council.role() == Role::Leader
            && self.latest.leader_id == protocols.council.me().id;
        let has_leader = cluster == self.latest.cluster
            && told.id <= self.latest.id
            && (leads || self.names_live_leader(protocols));
        let is_current = has_leader && !leads && told.id == self.latest.id;
        let before = protocols.council.known_constants();
        // A member that has been away may have raised the lease. But the record of a voter and the answers of an old
        // leader can be newer than the announcement. A greater drift limit always counts: a recovery needs it.
        let may_be_newer = self.latest.addresses.contains(&from) || self.has_old_leader(protocols);
        let may_be_raised = is_current && !may_be_newer;
        let told = if may_be_raised { told.with_shorter_lease_of(before) } else { told };
        let Protocols { council, swim, clock, .. } = protocols;
        if cluster == council.record().cluster && (is_current || !has_leader) {
            council.handle_constants(told, is_current);
        } else if council.relation_to(cluster, told.id.term) == Relation::Successor {
            // This node may recover its own council before it has changed over.
            let undated = Version { seq: 0, ..told.id };
            council.handle_constants(KnownConstants { id: undated, ..told }, false);
        }
        let known = council.known_constants();
        if is_current && known == told {
            self.told.promise_ms = 0;
        }
        if known.id > before.id {
            // While this node was away, the constants may have changed and changed back. Only their version shows that.
            let was_away = swim.missed_ack_at().max(clock.awake_since) >= self.constants_at;
            // The record of a learner has that version, and another write would delay its vote.
            let is_in_record = known.id <= council.record().state.id;
            if was_away && before.is_valid() && !council.has_vote() && !is_in_record {
                council.store_again();
            }
            self.constants_at = now;
        }
    }

    /// A leader of the first release tells its constants only in its answers.
    pub(in crate::node) fn handle_answered_constants<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        leader: Address,
        constants: Constants,
    ) {
        if self.has_old_leader(protocols) {
            // The answer may have a shorter promise that is not committed yet.
            let Announcement { cluster, id, promise_ms, .. } = self.latest;
            let constants =
                Constants { promise_ms: promise_ms.max(constants.promise_ms), ..constants };
            let told = KnownConstants { id, constants };
            self.handle_constants(protocols, now, (leader, cluster), told);
        }
    }

    /// Encodes an announcement, with the newest constants of its council and any [remarks](crate::council::Remarks).
    /// Returns `false` if the announcement has no room.
    pub(super) fn encode_with_constants<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
        announcement: &Announcement,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let council = &protocols.council;
        let mut announcement = announcement.clone();
        let is_own =
            announcement.cluster == council.record().cluster && !announcement.is_intention();
        if is_own && announcement.leader().is_none() && council.known_constants().is_valid() {
            // The promise may have been lowered since this announcement was made.
            let current_ms = planned_constants(protocols, self, Constants::NONE).promise_ms;
            announcement.promise_ms = announcement.promise_ms.min(current_ms);
        }
        if is_own && announcement.leader().is_none() {
            announcement.promise_ms =
                announcement.promise_ms.max(council.announced_promise().promise_ms);
        }
        let known = council.constants_to_tell();
        let is_encoded = leader::encode_beacon(&announcement, &mut out.builder);
        if is_encoded && !protocols.swim.runs_first_release(out.to) {
            // Without room, the member gets these with another announcement.
            self.encode_remarks(protocols, now, &announcement, out);
            if is_own && known.is_valid() {
                leader::encode_known_constants(&known, &mut out.builder);
            }
        }
        is_encoded
    }
}
