//! What a node tells the members of its stop and of its disk, and what a voter does when another one stops. The section
//! "Stopping" of `docs/council.md` has the rules.

use super::Node;
use super::protocols::{Protocols, is_live};
use super::shutdown::Shutdown;
use crate::council::{Role, Rule};
use crate::time::Instant;
use crate::wire::Condition;

impl<const N: usize> Node<N> {
    /// Sets whether the driver stores the [record](Self::poll_persist), and is expected to return with it after a
    /// shutdown. Only such a node gets the vote of a voter that [stops](Self::stop). [`init`](Self::init) sets this to
    /// `false`.
    pub fn set_keeps_record(&mut self, keeps: bool) {
        if self.is_started() {
            self.set_condition(keeps);
        }
    }

    /// Call this before the node sends a datagram.
    pub(super) fn update_condition(&mut self) {
        if self.id().is_some() {
            self.set_condition(self.protocols.swim.own_condition().keeps_record());
        }
    }

    fn set_condition(&mut self, keeps_record: bool) {
        let Protocols { council, swim, .. } = &mut self.protocols;
        let is_writing = council.poll_persist().is_some();
        let was_writing = swim.own_condition().is_writing();
        let shutdown = &self.tasks.shutdown;
        let keeps_record = keeps_record && !matches!(shutdown, Shutdown::Leaving(_));
        swim.set_condition(Condition::new(*shutdown != Shutdown::None, is_writing, keeps_record));
        // Any datagram carries the news of a change.
        if is_writing && !was_writing && !council.has_vote() {
            // A learner answers only when it has written. Meanwhile, the leader may want to try another one.
            if let Some((leader, ..)) = council.last_leader() {
                swim.request_details(leader.address);
            }
        } else if was_writing && !is_writing && council.has_vote() {
            // Voters that stop wait for this write.
            for voter in council.record().state.configuration.voters() {
                if swim.condition(voter.address).is_stopping() {
                    swim.request_details(voter.address);
                }
            }
        }
    }

    /// Tells the voters that this node is shutting down. Gossip would show it as alive for seconds, and a voter that
    /// stops could count on it.
    pub(super) fn tell_voters_of_shutdown(&mut self, now: Instant) {
        for voter in self.voters(now) {
            self.protocols.swim.request_details(voter.address);
        }
    }

    /// Call this after each datagram, whose sender may have begun to stop.
    pub(super) fn handle_stop(&mut self, now: Instant) {
        let Protocols { council, swim, .. } = &mut self.protocols;
        let Some(address) = swim.take_stopping().filter(|_| council.has_vote()) else { return };
        let voters = || council.record().state.configuration.voters();
        if council.role() == Role::Leader {
            self.tasks.schedule_soon(now);
        }
        if !voters().any(|voter| voter.address == address) {
            return;
        }
        // A disk that has failed shows only in a write. Without a spare member, that news would be of no use, and the
        // write could delay an election.
        let live_voters = voters().filter(|voter| is_live(swim, voter)).count();
        let has_spare = swim.live() as usize > live_voters;
        if has_spare && council.poll_persist().is_none() && council.follows(Rule::CheckDisksAtStop)
        {
            council.store_again();
        }
    }
}
