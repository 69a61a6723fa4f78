//! Methods of `Node` for drivers: how a node leaves or stops.

use crate::node::Node;
use crate::node::shutdown::Shutdown;
use crate::time::Instant;

/// The end of this node.
impl<const N: usize> Node<N> {
    /// Leaves the cluster. [`Event::Left`](crate::Event::Left) says when the process may exit.
    ///
    /// A voter first waits until the leader has replaced it: for 3 minutes at most, or a lease and 25 s if that is
    /// longer. If most voters had been gone for 5 minutes by this call, and this node does not lead, the limit is 5 s.
    ///
    /// After [`stop`](Self::stop), a node can still leave until [`may_stop`](Self::may_stop) returns true.
    pub fn leave(&mut self, now: Instant) {
        if matches!(
            self.tasks.shutdown,
            Shutdown::None | Shutdown::Checking(..) | Shutdown::Stopping(_)
        ) {
            self.protocols.council.request_replacement();
            self.start_shutdown(now, Shutdown::leaving(now));
        }
        self.follow_council(now);
    }

    /// Transfers the leadership before a restart. This node stays a member. It also stays a voter, unless the other
    /// voters are no quorum without it, and a member that [keeps its record](Self::set_keeps_record) can take its
    /// place. [`may_stop`](Self::may_stop) says when the process may exit.
    pub fn stop(&mut self, now: Instant) {
        if self.tasks.shutdown == Shutdown::None {
            self.protocols.council.note_stop();
            self.start_shutdown(now, Shutdown::stopping(now));
        }
    }

    fn start_shutdown(&mut self, now: Instant, shutdown: Shutdown) {
        self.tasks.shutdown = shutdown;
        self.claim_checks.tells_many = true;
        self.update_condition();
        if self.protocols.council.has_vote() || !matches!(shutdown, Shutdown::Leaving(_)) {
            self.tell_of_shutdown(now);
        }
        self.run_tasks(now);
    }

    /// Whether the process may exit after [`stop`](Self::stop). It may exit when this node does not lead, when no other
    /// node can take over, or after 5 s. A leader that has not committed its newest replicated state, or can still
    /// transfer its leadership, waits for up to 30 s, or for a lease and 25 s if that is longer.
    ///
    /// Before all that, a voter asks the other voters, for up to 2 s. If those that stay, and have working
    /// disks, are no quorum, and other members can replace enough voters, it waits for that change: as long as a
    /// leader, and up to 150 s while there is progress. Silent members count here until they have been failed for 5
    /// minutes. A member without a vote that has stopped counts for 5 s.
    #[must_use]
    pub fn may_stop(&self) -> bool {
        self.tasks.shutdown == Shutdown::Done
    }

    /// Gives up the leadership for good. The node still votes.
    ///
    /// A driver has to call this if its process does not exit as soon as [`may_stop`](Self::may_stop) or
    /// [`has_left`](Self::has_left) returns true. Without this call, the node goes on leading if no other node can take
    /// over.
    pub fn stop_leading(&mut self, now: Instant) {
        self.protocols.council.stop_leading(&self.protocols.clocks(now));
        self.follow_council(now);
    }

    /// Whether the node has been told to leave. A voter first waits for its successor, and only then does
    /// [`Status::leaving`](crate::Status::leaving) become true.
    #[must_use]
    pub fn is_leaving(&self) -> bool {
        matches!(self.tasks.shutdown, Shutdown::Leaving(_)) || self.protocols.swim.is_leaving()
    }

    /// Whether the node has been told to leave or to stop.
    #[must_use]
    pub fn is_shutting_down(&self) -> bool {
        self.tasks.shutdown != Shutdown::None || self.protocols.swim.status().leaving
    }

    /// Whether the node has left the cluster, and the process may exit.
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.protocols.swim.has_left()
    }
}
