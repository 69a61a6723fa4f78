//! The constants of the council travel with its announcements.

use super::Announcements;
use crate::council::{Announcement, Constants, KnownConstants};
use crate::node::protocols::Protocols;
use crate::node::recovery::planned_constants;
use crate::wire::{Outgoing, leader};

impl Announcements {
    /// Handles the constants that have come with an announcement of this `cluster`.
    pub(in crate::node) fn handle_constants<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        cluster: u64,
        told: KnownConstants,
    ) {
        let has_leader = cluster == self.latest.cluster
            && told.id <= self.latest.id
            && self.names_live_leader(protocols);
        let is_current = has_leader && told.id == self.latest.id;
        if cluster == protocols.council.record().cluster && (is_current || !has_leader) {
            protocols.council.handle_constants(told, is_current);
            if is_current && protocols.council.known_constants() == told {
                self.told.promise_ms = 0;
            }
        }
    }

    /// A leader of the first release tells its constants only in its answers.
    pub(in crate::node) fn handle_answered_constants<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        constants: Constants,
    ) {
        if self.has_old_leader(protocols) {
            // The answer may have a shorter promise that is not committed yet.
            let Announcement { cluster, id, promise_ms, .. } = self.latest;
            let constants =
                Constants { promise_ms: promise_ms.max(constants.promise_ms), ..constants };
            self.handle_constants(protocols, cluster, KnownConstants { id, constants });
        }
    }

    /// Encodes an announcement, and the newest constants of its council. Returns `false` if the announcement has no
    /// room.
    pub(super) fn encode_with_constants<const N: usize>(
        &self,
        protocols: &Protocols<N>,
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
        let known = council.constants_to_tell();
        let is_encoded = leader::encode_beacon(&announcement, &mut out.builder);
        if is_encoded && is_own && known.is_valid() && !protocols.swim.runs_first_release(out.to) {
            // Without room, the member gets them with another announcement.
            leader::encode_known_constants(&known, &mut out.builder);
        }
        is_encoded
    }
}
