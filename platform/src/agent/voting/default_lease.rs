//! The election timeout of a voter of the first release runs while its disk writes. That release's default lease leaves
//! it time for that, and the shorter default of this one may not. So the leader lengthens a lease that nobody has chosen.

use log::Level;
use midge::council::{Constants, Role};
use midge::{Instant, Node};

use crate::agent::settings::{CouncilSettings, DEFAULT_CONSTANTS};
use crate::logger::say;

const OF_FIRST_RELEASE: Constants = Constants::DEFAULT;

pub(super) struct DefaultLease {
    /// This agent has the option `--lease`.
    is_chosen: bool,
    /// The cluster id of the council in which this agent has seen other times than the default ones. If these return,
    /// an operator has chosen them.
    settled: u64,
    /// This node has taken the first of the two steps.
    is_halfway: bool,
}

impl DefaultLease {
    pub(super) const fn new(settings: &CouncilSettings) -> Self {
        Self { is_chosen: settings.has_chosen_lease, settled: 0, is_halfway: false }
    }

    /// Takes the next step, if one is due.
    pub(super) fn run<const N: usize>(&mut self, now: Instant, node: &mut Node<N>) {
        let record = node.council().record();
        let (cluster, present) = (record.cluster, record.state.constants);
        if self.is_chosen || cluster == self.settled || !node.council().has_council() {
            return;
        }
        let Some(next) = next_step(present, self.is_halfway) else {
            (self.settled, self.is_halfway) = (cluster, false);
            return;
        };
        if node.council().role() != Role::Leader
            || !node.has_first_release_voter(now)
            || node.change_constants(now, next).is_err()
        {
            return;
        }
        if !core::mem::replace(&mut self.is_halfway, true) {
            let note = "a voter runs the first release, so this leader changes the default lease to that release's; \
                        `midge config set` changes it back";
            say(
                Level::Info,
                format_args!("lease_ms={} note=\"{note}\"", OF_FIRST_RELEASE.lease_ms),
            );
        }
    }
}

/// The constants that follow the `present` ones; `None` if those are not on the way. A lease can rise only up to the
/// present longest promise.
fn next_step(present: Constants, is_halfway: bool) -> Option<Constants> {
    let Constants { lease_ms, promise_ms, .. } = OF_FIRST_RELEASE;
    let halfway = (DEFAULT_CONSTANTS.promise_ms, promise_ms);
    let times = (present.lease_ms, present.promise_ms);
    let is_on_way = times == (DEFAULT_CONSTANTS.lease_ms, DEFAULT_CONSTANTS.promise_ms)
        || is_halfway && times == halfway;
    let next = Constants { lease_ms: lease_ms.min(present.promise_ms), promise_ms, ..present };
    (is_on_way && next.are_valid()).then_some(next)
}
