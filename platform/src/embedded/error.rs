//! The errors that a program gets from its agent.

use core::fmt;
use std::error::Error;

use midge::ConfigError;

use crate::api::socket::NoApi;
use crate::cli::OptionError;
use crate::runtime;
use crate::services::tags::{NeverLeads, Refusal};
use crate::state::state_dir::Unusable;
use crate::sys::redact::without_keys;

/// Why the agent has not started. Nothing of it remains in the process, so the program can start another agent.
///
/// The text of an error may name an option of `midge agent`, such as `--state-dir`. A program sets this option with the
/// method [`Builder::state_dir`](super::Builder::state_dir).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StartError {
    /// An option has a wrong value, or the options do not fit together.
    Option(String),
    /// Another program or agent uses the port.
    PortInUse(String),
    /// The agent cannot listen at an address, or does not know the address at which others reach it.
    Network(String),
    /// Another agent uses the state directory, maybe one in this process.
    StateDirInUse(String),
    /// The state directory belongs to another cluster or program, or cannot be used.
    StateDir(String),
    /// The socket for `midge status` and other clients cannot be made.
    Api(String),
    /// The system has no free memory, thread or file descriptor, or the agent has panicked.
    System(String),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Option(text)
            | Self::PortInUse(text)
            | Self::Network(text)
            | Self::StateDirInUse(text)
            | Self::StateDir(text)
            | Self::Api(text)
            | Self::System(text) => f.write_str(text),
        }
    }
}

impl Error for StartError {}

impl From<OptionError> for StartError {
    fn from(error: OptionError) -> Self {
        Self::Option(without_keys(&error))
    }
}

impl From<NoApi> for StartError {
    fn from(error: NoApi) -> Self {
        match error {
            NoApi::Socket(..) => Self::Api(error.to_string()),
            NoApi::Other(error) => error.into(),
        }
    }
}

impl From<runtime::StartError> for StartError {
    fn from(error: runtime::StartError) -> Self {
        let text = without_keys(&error);
        match error {
            runtime::StartError::System(..) => Self::System(text),
            runtime::StartError::Bind(error) if error.is_in_use() => Self::PortInUse(text),
            runtime::StartError::Bind(_) | runtime::StartError::Address(_) => Self::Network(text),
            runtime::StartError::StateDir(_, Unusable::InUse) => Self::StateDirInUse(text),
            runtime::StartError::StateDir(..) => Self::StateDir(text),
            runtime::StartError::Keys(..) | runtime::StartError::Config(_) => Self::Option(text),
        }
    }
}

/// The agent has stopped without leaving the cluster. The reason is an error of the system, a panic, or an earlier call
/// of [`Agent::shutdown`](super::Agent::shutdown).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Halted(pub(super) String);

impl fmt::Display for Halted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Error for Halted {}

/// Why a tag has not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TagError {
    /// The key or the value has forbidden characters, or all tags together are too long.
    Invalid,
    /// A client of the API holds the tag with this key, or a job of [`while_leader`](super::Agent::while_leader) does.
    Held,
    /// The node has no state directory, so it has to keep the tag `voter=never`.
    NoStateDir,
    /// The agent is ending or has ended.
    Ended,
}

impl fmt::Display for TagError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid => ConfigError::Tags.fmt(f),
            Self::Held => Refusal::Held.fmt(f),
            Self::NoStateDir => Refusal::NoStateDir.fmt(f),
            Self::Ended => f.write_str(ENDED),
        }
    }
}

impl Error for TagError {}

impl From<Refusal> for TagError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Held => Self::Held,
            Refusal::NoStateDir => Self::NoStateDir,
            Refusal::Node(_) | Refusal::Lasting => Self::Invalid,
        }
    }
}

/// A job for the leader has ended, because this node can never lead: it has no
/// [`state_dir`](super::Builder::state_dir), or it has the tag `voter=never`. The text says which, and what to do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct JobError(pub(super) NeverLeads);

impl fmt::Display for JobError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A program whose `main` returns this error prints this form, so it has the whole text.
impl fmt::Debug for JobError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JobError(\"{self}\")")
    }
}

impl Error for JobError {}

/// Why a program did not get a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LockError {
    /// Another program holds the lock.
    Held(String),
    /// There is no leader that grants locks, or the leader has not answered. The error is the same if the agent got the
    /// lock, but lost it before the program could use it.
    NoLeader(String),
    /// The name, the note or the number of [slots](super::LockRequest::slots) is not allowed, or the present holders of
    /// the lock use a different number of slots.
    Invalid(String),
    /// The agent or the leader has no room for another lock.
    Full(String),
    /// The agent is ending or has ended.
    Ended,
}

impl fmt::Display for LockError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Held(text) | Self::NoLeader(text) | Self::Invalid(text) | Self::Full(text) => {
                f.write_str(text)
            }
            Self::Ended => f.write_str(ENDED),
        }
    }
}

impl Error for LockError {}

/// Why there is no answer to a message.
///
/// After [`Lost`](Self::Lost) and [`HandlerFailed`](Self::HandlerFailed), a handler may have worked on the message.
/// After any other error, it is safe to send the message again.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MessageError {
    /// The message may have arrived, but its answer has not.
    Lost(String),
    /// No leader took the message in time.
    NoLeader(String),
    /// The receiver could not be reached.
    Unreachable(String),
    /// The receiver or this agent has no room for another message.
    Busy(String),
    /// The receiver has no handler for this kind of message. Broadcasts and messages to the leader have separate
    /// handlers.
    NoHandler(String),
    /// A handler has got the message, and has failed. The text says how, if the receiver tells.
    HandlerFailed(String),
    /// The receiver does not support messages: it is a `midge-mini`, for example.
    TooOld(String),
    /// There is no such member, or no live member has the tags that the broadcast asks for.
    NoMember(String),
    /// The message is too long, a tag is wrong, or several members have the name of the receiver.
    Invalid(String),
    /// This agent has not sent the message, because it is ending or has ended.
    Ended,
}

impl fmt::Display for MessageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lost(text)
            | Self::NoLeader(text)
            | Self::Unreachable(text)
            | Self::Busy(text)
            | Self::NoHandler(text)
            | Self::HandlerFailed(text)
            | Self::TooOld(text)
            | Self::NoMember(text)
            | Self::Invalid(text) => f.write_str(text),
            Self::Ended => f.write_str(ENDED),
        }
    }
}

impl Error for MessageError {}

/// Why a key has no owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OwnerError {
    /// No live member has the tags.
    NoMember,
    /// The key is empty or too long, or a tag is wrong.
    Invalid(&'static str),
    /// The agent has ended, so it does not know who is alive.
    Ended,
}

impl fmt::Display for OwnerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoMember => crate::services::members::NONE_WITH_TAGS.text(),
            Self::Invalid(text) => text,
            Self::Ended => ENDED,
        })
    }
}

impl Error for OwnerError {}

const ENDED: &str = "the agent is leaving, or has ended";
