//! The constants of the council travel with its announcement, because any member may have to recover the council.

use super::Announcements;
use crate::council::{Constants, Council, Version};
use crate::node::protocols::Protocols;
use crate::wire::{Outgoing, leader};

impl Announcements {
    /// Handles the constants of a cluster in a version. Only the first ones for the latest announcement count.
    pub(in crate::node) fn handle_constants(
        &mut self,
        council: &mut Council,
        (cluster, id): (u64, Version),
        constants: Constants,
    ) {
        if (cluster, id) == (self.latest.cluster, self.latest.id) && !self.has_constants {
            self.has_constants = council.remember_constants(cluster, id, constants);
        }
    }

    /// A leader of the first release tells its constants only in its answers.
    pub(in crate::node) fn handle_answered_constants<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        constants: Constants,
    ) {
        if self.has_old_leader(protocols) {
            self.has_constants = protocols.council.remember_constants(
                self.latest.cluster,
                self.latest.id,
                constants,
            );
        }
    }

    /// Call this after the latest announcement was encoded. Adds its constants if this node knows them.
    pub(super) fn add_constants<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        out: &mut Outgoing<'_>,
    ) {
        let record = protocols.council.record();
        let are_known = record.cluster == self.latest.cluster
            && (record.state.id == self.latest.id
                || record.state.id < self.latest.id && self.has_constants);
        if are_known && !protocols.swim.runs_first_release(out.to) {
            // The record may have the longer promise of an earlier version.
            let stored = record.state.constants;
            let promise_ms = self.latest.promise_ms.max(stored.lease_ms);
            // Without room, the member gets them with another announcement.
            leader::encode_announced_constants(
                &Constants { promise_ms, ..stored },
                &mut out.builder,
            );
        }
    }
}
