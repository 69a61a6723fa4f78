//! Logs at level `debug` when this node begins, extends or ends its claim to lead. Agents on the same machine take the
//! times in these lines from the same clock. So their logs show whether two nodes ever claimed to lead at the same
//! time.

use log::Level;
use midge::TimeWindow;
use midge::{Instant, Node, Validity};

use crate::clock::monotonic::uptime_us;
use crate::sys::logger::say;
use crate::sys::os;

/// The last claim in the log: its fencing token, and its end.
#[derive(Debug)]
pub(crate) struct LeaseLog(u64, Instant);

impl LeaseLog {
    pub(crate) const EMPTY: Self = Self(0, Instant::ZERO);

    /// Writes a log line if the claim has changed. In this line, `claim` is the fencing token, or 0 if this node does
    /// not claim to lead. The times are microseconds since the machine started.
    pub(crate) fn update<const N: usize>(&mut self, node: &Node<N>, window: Option<TimeWindow>) {
        if log::max_level() < Level::Debug {
            return;
        }
        let now = os::now();
        let claim = match node.leader(now, window).valid {
            Validity::Yes(until) => Self(node.record().term.token(), until.mono),
            _ => Self::EMPTY,
        };
        if (claim.0, claim.1) != (self.0, self.1) {
            let (token, until_us, now_us) = (claim.0, uptime_us(claim.1), uptime_us(now));
            say(Level::Debug, format_args!("claim={token} at_us={now_us} until_us={until_us}"));
            *self = claim;
        }
    }
}
