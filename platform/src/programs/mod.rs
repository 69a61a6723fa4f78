//! The programs that midge runs: hooks, the claim command, and jobs.

pub(crate) mod child;
pub(crate) mod children;
pub(crate) mod claim_answers;
mod command_log;
pub(crate) mod hooks;
pub(crate) mod job;
mod lifeline;
mod publish;

use midge::Duration;

use crate::sys::os::Strings;
use crate::sys::poll::Token;
use crate::sys::socket::SocketPath;

/// The agent ends a program of its options that runs for longer.
pub(crate) const TIME_LIMIT: Duration = Duration::from_secs(30);

/// The programs of an agent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    /// The program of each [`Job`](children::Job).
    pub(crate) commands: [Option<child::CommandLine>; children::JOBS.len()],
    /// After this time, the program of `--publish-cmd` gets an unchanged list again; zero = never.
    pub(crate) publish_interval: Duration,
    pub(crate) environment: Strings,
    /// Programs get this path, so that their `midge` commands ask this agent.
    pub(crate) api: SocketPath,
    /// The poll reports the output of programs with this token.
    pub(crate) token: Token,
}
