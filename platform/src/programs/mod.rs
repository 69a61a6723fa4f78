//! The programs that midge runs: hooks, the claim command, and jobs.

pub(crate) mod child;
pub(crate) mod children;
pub(crate) mod claim_answers;
pub(crate) mod claim_command;
pub(crate) mod command_log;
pub(crate) mod hooks;
pub(crate) mod job;
pub(crate) mod publish;
pub(crate) mod variables;
