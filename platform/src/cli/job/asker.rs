//! Asks the agent again and again, one request at a time, without blocking.

use core::fmt::{self, Write as _};

use midge::{Duration, Instant};

use crate::cli::call::{Broken, Call};
use crate::cli::connection::connect;
use crate::programs::job::Moment;
use crate::sys::json::Text;
use crate::sys::monotonic::now_and_slept;
use crate::sys::socket::SocketPath;

/// The agent has this long to answer, plus the time for which it may wait for other nodes.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause between two requests while this node does not hold the lease.
pub(super) const INTERVAL: Duration = Duration::from_millis(200);

/// The shortest pause between two requests.
pub(super) const SHORT_INTERVAL: Duration = Duration::from_millis(50);

/// The wait of a request that should never end. The agent allows 366 days.
pub(super) const YEAR: Duration = Duration::from_secs(365 * 86_400);

pub(super) struct Asker {
    pub(super) path: SocketPath,
    pub(super) call: Call,
    /// When the next request is due, if none is pending.
    pub(super) next: Instant,
    /// The time just before the last request was sent.
    pub(super) sent_at: Moment,
    give_up_at: Instant,
}

impl Asker {
    pub(super) fn new(path: SocketPath, next: Instant) -> Self {
        Self { path, call: Call::default(), next, sent_at: (next, 0), give_up_at: next }
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.call.source().is_none() && self.next <= now
    }

    /// Sends a request for which the agent may `wait`. The next one is due after `interval`.
    pub(super) fn send(
        &mut self,
        start: fmt::Arguments<'_>,
        wait: Duration,
        interval: Duration,
    ) -> Result<(), Broken> {
        self.sent_at = now_and_slept();
        (self.next, self.give_up_at) =
            (self.sent_at.0 + interval, self.sent_at.0 + wait + ANSWER_TIMEOUT);
        self.call.close();
        self.call.send(connect(&self.path).map_err(Broken::System)?, start, true, &[])
    }

    /// Returns whether the answer to the pending request has just come. It is in `call`.
    pub(super) fn receive(&mut self, now: Instant) -> Result<bool, Broken> {
        if self.call.source().is_none() {
            return Ok(false);
        }
        let result = match self.call.receive() {
            Ok(false) if now < self.give_up_at => return Ok(false),
            Ok(false) => Err(Broken::Silent),
            result => result,
        };
        self.call.close();
        result
    }

    /// Gives up the pending request. The next one is due at once.
    pub(super) fn abandon(&mut self) {
        self.call.close();
        self.next = Instant::ZERO;
    }

    /// When there is something to do, unless an answer comes earlier.
    pub(super) fn poll_timeout(&self) -> Instant {
        if self.call.source().is_some() { self.give_up_at } else { self.next }
    }
}

/// What keeps this node from getting the lease. It is empty if another node holds the lease: that is no trouble.
#[derive(Default)]
pub(super) struct Trouble(pub(super) String);

impl Trouble {
    pub(super) fn set(&mut self, why: &dyn fmt::Display) {
        self.0.clear();
        // Writing to a string cannot fail.
        let _ = write!(self.0, "{why}");
    }

    pub(super) fn set_if_any(&mut self, why: Text<'_>) {
        self.set(if why.is_null() { &"" } else { &why });
    }
}
