//! What a node tells the members of its stop and of its readiness to vote, and what a voter does when another one
//! stops. The section "Stopping" of `docs/council.md` has the rules.

use heapless::Vec;

use super::Node;
use super::protocols::{Protocols, is_live};
use super::shutdown::Shutdown;
use crate::address::Address;
use crate::council::{Role, Rule};
use crate::time::Instant;
use crate::wire::Condition;

/// A node tells at most this many members of its shutdown, apart from the voters. The whole fleet may stop at once.
const TOLD_MEMBERS: usize = 64;

impl<const N: usize> Node<N> {
    /// Sets whether the driver stores the [record](Self::poll_persist), and is expected to return with it after a
    /// shutdown. Only such a node gets the vote of a voter that [stops](Self::stop). [`init`](Self::init) sets this to
    /// `false`.
    pub fn set_keeps_record(&mut self, keeps: bool) {
        if self.is_started() {
            self.set_condition(keeps);
        }
    }

    /// Tells the members that the driver stores nothing, so that a vote of this node ends with its process. The leader
    /// then prefers other voters. Call this after each [`init`](Self::init), before the node sends a datagram.
    pub fn set_diskless(&mut self) {
        if self.is_started() {
            self.protocols.swim.set_diskless();
        }
    }

    /// Whether the last datagram of the member at this address has said that it cannot vote now: its disk is writing,
    /// or it lacks the clock that it needs. A member of the first release never says so.
    #[must_use]
    pub fn is_member_unready(&self, address: Address) -> bool {
        self.protocols.swim.condition(address).is_unready()
    }

    /// Call this before the node sends a datagram.
    pub(super) fn update_condition(&mut self) {
        if self.id().is_some() {
            self.set_condition(self.protocols.swim.own_condition().keeps_record());
        }
    }

    /// Whether this node cannot vote now, or leads and would lose its lease without the voters that stop. These do not
    /// see whether the other voters reach the leader.
    fn is_unready(&self) -> bool {
        let Protocols { council, swim, .. } = &self.protocols;
        let clocks = self.protocols.clocks(self.now);
        let configuration = &council.record().state.configuration;
        let stopping =
            || configuration.voters().filter(|it| swim.condition(it.address).is_stopping());
        let needs_stopping_voters = || {
            let helps =
                |id| stopping().all(|it| it.id != id) && council.answers_in_time(&clocks, id);
            stopping().next().is_some() && !configuration.has_quorum(&helps)
        };
        council.poll_persist().is_some()
            || council.follows(Rule::CountUsefulVoters)
                && (council.lacks_clock(&clocks)
                    || council.role() == Role::Leader && needs_stopping_voters())
    }

    fn set_condition(&mut self, keeps_record: bool) {
        let is_unready = self.is_unready();
        let Protocols { council, swim, .. } = &mut self.protocols;
        let was_unready = swim.own_condition().is_unready();
        let shutdown = &self.tasks.shutdown;
        let keeps_record = keeps_record && !matches!(shutdown, Shutdown::Leaving(_));
        swim.set_condition(Condition::new(*shutdown != Shutdown::None, is_unready, keeps_record));
        // Any datagram carries the news of a change.
        if is_unready && !was_unready && !council.has_vote() {
            // A learner answers only when it has written. Meanwhile, the leader may want to try another one.
            if let Some((leader, ..)) = council.last_leader() {
                swim.request_details(leader.address);
            }
        } else if was_unready && !is_unready && council.has_vote() {
            // Voters that stop wait for this.
            for voter in council.record().state.configuration.voters() {
                if swim.condition(voter.address).is_stopping() {
                    swim.request_details(voter.address);
                }
            }
        }
    }

    /// Tells the voters that this node is shutting down, and members that may get their votes. Otherwise a voter that
    /// stops would count on this node, and wait for it. A leader also checks the links between its followers.
    pub(super) fn tell_of_shutdown(&mut self, now: Instant) {
        self.protocols.links.check_again();
        let voters = self.voters(now);
        let swim = &mut self.protocols.swim;
        let live = swim.members(0).filter(|(_, member)| member.is_live());
        let members: Vec<Address, TOLD_MEMBERS> =
            live.map(|(_, member)| member.address).take(TOLD_MEMBERS).collect();
        voters.iter().for_each(|voter| swim.request_details(voter.address));
        members.iter().for_each(|address| swim.request_details(*address));
    }

    /// Call this after each datagram, which may tell a leader that a voter leaves, or has left.
    pub(super) fn handle_leaving_voters(&mut self, now: Instant) {
        let Protocols { council, swim, .. } = &mut self.protocols;
        if council.role() != Role::Leader {
            return;
        }
        let voters = || council.record().state.configuration.voters();
        // A voter of the first release may leave without telling the leader, and exit right after the members know.
        // Then the next one may leave.
        if voters().any(|it| swim.has_member_left(it.address)) {
            self.tasks.schedule_soon(now);
        }
        if voters().any(|it| swim.condition(it.address).is_leaving() && is_live(swim, it)) {
            council.hasten_heartbeat(now);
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
        let has_spare = swim.live_count() as usize > live_voters;
        if has_spare && council.poll_persist().is_none() && council.follows(Rule::CheckDisksAtStop)
        {
            council.store_again();
        }
    }
}
