//! Runs a command only while this node holds a [`Lease`], for example while it leads. Three processes take part:
//!
//! ```text
//! wrapper                 the process that the user has started; forwards signals
//!  └─ guard               renews the lease, starts the command, ends it before the lease ends
//!      └─ the command     with all processes that it starts
//! ```
//!
//! Guard and wrapper watch each other, so that the command ends in time even if one of them is stopped or killed:
//!
//! - If the wrapper is killed, the kernel closes the pipe between the two. The guard notices this, and ends the
//!   command.
//! - Whenever the guard renews the lease, it stores a later deadline in shared memory. If the deadline passes, the
//!   wrapper kills the guard and all processes of the command.
//! - If the command starts a daemon, the daemon becomes a child of the guard or the wrapper, because both are
//!   subreapers (prctl(2)). So they can end the daemon, too.
//! - If the guard is killed, a lifeline lets a stopped wrapper continue.
//! - If both are killed, lifelines kill the command, and the process groups that the wrapper and the command lead.
//! - Both keep their memory in RAM, and raise their priority if they may. So neither a stalled disk nor a busy command
//!   holds them up.

mod command;
mod guard;
mod health;
mod input;
mod lease;
mod priority;
mod shared;
mod signals;
mod throttling;
mod tree;
mod wrapper;

use std::fmt;
use std::os::fd::{AsFd, BorrowedFd};

use midge::{Duration, Instant};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::programs::child::Ended;
use crate::sys::monotonic::Alarm;
use crate::sys::os;

pub(crate) use command::Command;
pub(crate) use health::{Check, State};
pub(crate) use input::InputPosition;
pub(crate) use lease::{Answer, Certificate, Lease, Moment};
pub(crate) use signals::Signals;
pub(crate) use throttling::default_start_delay;
pub(crate) use wrapper::{Wish, Wrapper};

/// How a run of the command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Exited(u8),
    /// A signal killed the command, but not because of the lease.
    Killed(i32),
    Lost(Loss),
}

impl From<Ended> for Outcome {
    fn from(ended: Ended) -> Self {
        if ended.by_signal { Self::Killed(ended.number) } else { Self::Exited(ended.number as u8) }
    }
}

/// Why a lease was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    NotRenewed,
    AgentEnded,
    /// The agent says that this node no longer holds the lease.
    NotHeld,
    /// The agent has noticed that the machine slept, was paused or was restored.
    Disrupted,
    /// The health check fails, so the job gives the lease up.
    Sick,
    Revoked,
}

impl Loss {
    /// All variants, each at the index `loss as usize`.
    const ALL: [Self; 6] = [
        Self::NotRenewed,
        Self::AgentEnded,
        Self::NotHeld,
        Self::Disrupted,
        Self::Sick,
        Self::Revoked,
    ];
}

/// What a message adds to "this node no longer leads" or "this node has lost the lock".
impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotRenewed => ", because no renewal came in time",
            Self::AgentEnded => ", because its agent has ended",
            Self::NotHeld => "",
            Self::Disrupted => ", because its machine was paused",
            Self::Sick => ", because the health check fails",
            Self::Revoked => ", because midge unlock has taken it",
        })
    }
}

/// Waits until a source is readable, `next` has come, or the [`Alarm`] rings. The wait may end a little after `next`,
/// but the alarm rings before `deadline`.
///
/// The alarm may ring long before `deadline`. So the caller reads the clock, and waits again if more than
/// [`ALARM_MARGIN`] is left.
pub(crate) fn wait(
    alarm: &Alarm,
    deadline: Instant,
    next: Instant,
    sources: [Option<BorrowedFd<'_>>; 3],
) {
    let now = os::now();
    alarm.set(deadline);
    let watched = sources.map(|source| source.unwrap_or_else(|| alarm.as_fd()));
    let [first, second, third] = watched.map(|fd| PollFd::new(fd, PollFlags::POLLIN));
    let mut fds = [first, second, third, PollFd::new(alarm.as_fd(), PollFlags::POLLIN)];
    let left_ms = next.since(now).as_millis() + 1;
    // An error does not matter, because the caller checks everything after each wait.
    let _ = poll(&mut fds, PollTimeout::from(u16::try_from(left_ms).unwrap_or(u16::MAX)));
}

/// If work is due within this time, callers begin it at once, and do not set the alarm again.
pub(crate) const ALARM_MARGIN: Duration = Duration::from_millis(1);
