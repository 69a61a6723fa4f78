//! Answers `GET /v1/leader?confirm=1` if this node is the leader. After the request has come, the leader sends a
//! heartbeat, and a quorum has to acknowledge it.

use midge::council::{Now, REQUEST_TIMEOUT, Round};

use super::Api;
use super::leader_requests::CHECK_INTERVAL;
use crate::http::{Cursor, Next};

/// In [`Cursor::kind`]: this node leads, and waits until a quorum acknowledges its heartbeat.
pub(super) const ROUND: u8 = 2;

/// [`Cursor::at`] has two parts. The lower 24 bits are the time of the request in milliseconds; they start again from 0
/// every 4.7 hours. The upper 40 bits are the number of the heartbeat that a quorum has to acknowledge.
const MS_BITS: u32 = 24;
const MS_MASK: u32 = (1 << MS_BITS) - 1;

impl<const N: usize> Api<'_, N> {
    /// Whether a quorum has acknowledged this leader since the request came. `started` is the cursor of a request that
    /// has already waited, and `None` for a new one.
    ///
    /// A client over TCP can get a confirmation only from the leader itself. Any other node would have to send the
    /// leader a request. A node has room for only a few such requests, and keeps this room for clients of the Unix
    /// socket.
    ///
    /// # Errors
    /// The answer has to wait.
    pub(super) fn confirm_own_leadership(&mut self, started: Option<Cursor>) -> Result<bool, Next> {
        let Now { mono, window } = self.clocks();
        let now_ms = self.now_ms();
        let (round, started_ms) = match started {
            // The cursor does not contain the term, so the round gets the present one. This is right even if the term
            // has changed since the request came: all heartbeats of the new term were sent after the request.
            Some(Cursor { at, .. }) => {
                let number = at >> MS_BITS;
                (Round { term: self.node.record().term, number }, at as u32 & MS_MASK)
            }
            None => match self.node.confirm(mono, window) {
                Some(round) => (round, now_ms & MS_MASK),
                None => return Ok(false),
            },
        };
        if self.node.is_confirmed(round) {
            return Ok(true);
        }
        if u64::from(now_ms.wrapping_sub(started_ms) & MS_MASK) >= REQUEST_TIMEOUT.as_millis() {
            return Ok(false);
        }
        let at = round.number << MS_BITS | u64::from(started_ms);
        Err(Next::Wait(Cursor { kind: ROUND, mask: 0, at }, self.now + CHECK_INTERVAL))
    }
}
