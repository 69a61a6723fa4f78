//! The constants of the council travel with its announcements.

use super::Announcements;
use crate::council::{Announcement, Constants, KnownConstants};
use crate::node::protocols::Protocols;
use crate::wire::{Outgoing, leader};

impl Announcements {
    /// Handles the constants that have come with an announcement of this `cluster`.
    pub(in crate::node) fn handle_constants<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        cluster: u64,
        told: KnownConstants,
    ) {
        let is_current = (cluster, told.id) == (self.latest.cluster, self.latest.id)
            && self.names_live_leader(protocols);
        if protocols.council.handle_constants(cluster, told, is_current) && is_current {
            self.told.promise_ms = 0;
        }
    }

    /// A leader of the first release tells its constants only in its answers.
    pub(in crate::node) fn handle_answered_constants<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        constants: Constants,
    ) {
        if self.has_old_leader(protocols) {
            let Announcement { cluster, id, .. } = self.latest;
            self.handle_constants(protocols, cluster, KnownConstants { id, constants });
        }
    }
}

/// Encodes an announcement, and the newest constants of its council. Returns `false` if the announcement has no room.
pub(super) fn encode_with_constants<const N: usize>(
    protocols: &Protocols<N>,
    announcement: &Announcement,
    out: &mut Outgoing<'_>,
) -> bool {
    let known = protocols.council.known_constants();
    let is_encoded = leader::encode_beacon(announcement, &mut out.builder);
    if is_encoded
        && announcement.cluster == protocols.council.record().cluster
        && known != KnownConstants::NONE
        && !protocols.swim.runs_first_release(out.to)
    {
        // Without room, the member gets them with another announcement.
        leader::encode_known_constants(&known, &mut out.builder);
    }
    is_encoded
}
