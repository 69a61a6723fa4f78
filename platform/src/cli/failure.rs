//! The output of a command, and its exit status if it does not succeed.

use core::fmt;

use log::Level;
use nix::errno::Errno;

use crate::sys::logger;
use crate::sys::os::{self, Reason};

/// Why a command did not succeed. The numbers are exit statuses. A function prints the reason for an error to stderr
/// before it returns the `Failure`. Commands that run a program, such as `midge lock`, end with status 125 instead of 1
/// to 4.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The reader of the output has gone, as in `midge events | head`. That is no error.
    OutputClosed = 0,
    /// The command was tried and did not work.
    Failed = 1,
    /// The arguments are wrong.
    Usage = 2,
    /// With `--check`, the answer is no. For example, `midge leader --check` runs on a node that does not lead.
    No = 3,
    /// No agent answers.
    Unreachable = 4,
}

impl Failure {
    /// Prints the reason, and returns the failure.
    #[inline(never)]
    pub(super) fn because(self, reason: fmt::Arguments<'_>) -> Self {
        logger::print(Level::Error, format_args!("midge: {reason}"));
        self
    }

    pub(super) fn failed(reason: fmt::Arguments<'_>) -> Self {
        Self::Failed.because(reason)
    }

    pub(super) fn usage(reason: fmt::Arguments<'_>) -> Self {
        Self::Usage.because(reason)
    }

    pub(super) fn unreachable(reason: fmt::Arguments<'_>) -> Self {
        Self::Unreachable.because(reason)
    }
}

/// Writes to stdout.
pub(super) fn write(bytes: &[u8]) -> Result<(), Failure> {
    os::write_all(os::stdout(), bytes).map_err(|error| match error {
        Errno::EPIPE => Failure::OutputClosed,
        _ => Failure::failed(format_args!("cannot write to stdout: {}", Reason(error))),
    })
}
