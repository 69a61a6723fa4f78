//! What a job needs from a lease, and by when it has to end if the lease is not renewed.

use std::os::fd::BorrowedFd;

use midge::{Duration, Instant};

use super::ALARM_MARGIN;
use crate::sys::monotonic::now_and_slept;

/// An instant, and for how many nanoseconds the machine had slept by then. [`now_and_slept`] returns both.
pub(crate) type Moment = (Instant, i64);

/// A span of time in which the lease is certainly held.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Certificate {
    pub(super) until: Instant,
    /// How long before `until` the command gets SIGTERM.
    grace: Duration,
    /// How long the machine had slept before the agent was asked. A later sleep voids the certificate, because clocks
    /// measure sleep inexactly.
    slept_ns: i64,
}

impl Certificate {
    /// The agent has answered that the lease lasts for `span`. This time counts from `asked_at`, when the request was
    /// sent, because the answer may be almost as old as the request.
    pub(crate) fn new((asked_at, slept_ns): Moment, span: Duration, grace: Duration) -> Self {
        Self { until: asked_at + span, grace, slept_ns }
    }

    /// Returns the instant at which this many eighths of the grace are left. If the machine has slept since the
    /// request, the instant is in the past, so the caller acts at once.
    fn instant_with_grace_left(&self, eighths: u32) -> Instant {
        if now_and_slept().1 > self.slept_ns {
            return Instant::ZERO;
        }
        self.until - self.grace.scale(eighths, 8)
    }

    /// If more than the grace is left at `now`, shortens the certificate to the grace. So SIGTERM is due at once.
    pub(super) fn shorten(&mut self, now: Instant) {
        self.until = self.until.min(now + self.grace);
    }

    /// Ends the certificate, because it was wrong. So SIGKILL is due at once.
    pub(super) fn end(&mut self, now: Instant) {
        self.until = self.until.min(now);
    }

    /// Whether a command has to get SIGTERM by `now`.
    pub(crate) fn is_ending(&self, now: Instant) -> bool {
        self.sigterm_at() <= now + ALARM_MARGIN
    }

    /// When the command gets SIGTERM if the lease is not renewed.
    pub(super) fn sigterm_at(&self) -> Instant {
        self.instant_with_grace_left(8)
    }

    /// When the command gets SIGKILL. The last quarter of the grace is a reserve: the guard may be late, and the kernel
    /// needs time to end processes.
    pub(super) fn sigkill_at(&self) -> Instant {
        self.instant_with_grace_left(2)
    }

    /// When the wrapper kills the guard and all processes of the command.
    pub(super) fn takeover_at(&self) -> Instant {
        self.instant_with_grace_left(1)
    }
}

/// The answer of the agent about a lease.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Answer {
    /// This node holds the lease, with this fencing token.
    Held(u64, Certificate),
    /// This node does not hold the lease. If it held the lease before, no other node gets the lease until the last
    /// [`Certificate`] ends.
    NotHeld,
    /// This node has lost the lease, and another holder may have it already.
    Lost,
    /// `midge unlock` takes the lease away. The last [`Certificate`] still holds.
    Revoked,
    /// No agent listens at the socket, but the next one can resume the lease. The last [`Certificate`] still holds.
    AgentAway,
    /// The agent will never grant the lease.
    Refused,
    /// No agent listens at the socket.
    NoAgent,
}

pub(crate) trait Lease {
    /// Sends a request when one is due, and returns the answer if it has come. Never blocks.
    fn poll(&mut self, now: Instant) -> Option<Answer>;

    /// When to call `poll` again, unless `source` is readable earlier.
    fn poll_timeout(&self) -> Instant;

    /// Becomes readable when an answer comes.
    fn source(&self) -> Option<BorrowedFd<'_>>;

    /// Tells the agent that a job waits or runs. Only the wrapper calls this, because only it lives as long as the job.
    /// Returns when to call this again.
    fn show_job(&mut self, _: Instant) -> Instant {
        Instant::FAR_FUTURE
    }

    /// Closes what [`show_job`](Self::show_job) has opened: in the guard, which has a copy, and while the job is sick.
    fn hide_job(&mut self) {}

    /// Checks whether another node certainly holds the lease, while the command ends. Then the last [`Certificate`] was
    /// wrong: for example, the whole machine was paused, and its clocks stood still. Returns the answer, and when to
    /// call this again, unless `source` is readable earlier.
    fn find_successor(&mut self, _: Instant) -> (bool, Instant) {
        (false, Instant::FAR_FUTURE)
    }

    /// Whether the agent has noticed a disruption since the last [`Answer::Held`]. The clocks may have stood still, so
    /// the last [`Certificate`] may have ended long ago.
    fn is_disrupted(&self) -> bool {
        false
    }

    /// Gives the lease back. All processes of the command must have ended.
    fn release(&mut self, has_started: bool);

    /// A copy of this process has used the lease, and has given it back. Answers to earlier requests no longer count.
    fn forget(&mut self) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    /// The clock may have missed a part of the sleep. So the lease may be over, although the clock says that an hour is
    /// left.
    #[test]
    fn command_has_to_end_at_once_if_the_machine_has_slept_since_the_request() {
        let (asked_at, slept_ns) = now_and_slept();
        let deadlines = |slept_ns| {
            let (span, grace) = (HOUR, HOUR.scale(1, 2));
            let certificate = Certificate::new((asked_at, slept_ns), span, grace);
            [certificate.sigterm_at(), certificate.sigkill_at(), certificate.takeover_at()]
        };
        let awake = deadlines(slept_ns);
        assert!(awake.iter().all(|at| *at > asked_at), "{awake:?} after {asked_at:?}");
        // At this request, the machine had slept for a second less than now.
        assert_eq!(deadlines(slept_ns - 1_000_000_000), [Instant::ZERO; 3]);
    }
}
