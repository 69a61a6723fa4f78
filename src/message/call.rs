//! What a program gets for its requests: an id, and answers or failures.

use serde::{Deserialize, Serialize};

use crate::address::Address;

/// The id of a request. A broadcast has one id for all its receivers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub(super) u32);

/// Why a request is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallError {
    /// The request has more than [`MESSAGE_BYTES`](crate::limits::MESSAGE_BYTES).
    TooLong,
    /// This node has too many requests already.
    Busy,
    /// The list of receivers of a broadcast is empty.
    NoReceiver,
}

/// Why there is no answer.
///
/// A receiver *takes* a request when it has received the whole request, and accepts it for one of its programs.
/// [`Lost`](Self::Lost) means that the receiver may have taken the request. [`ProgramFailed`](Self::ProgramFailed)
/// means that it has taken the request. After any other failure, no program of the receiver acts on the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The receiver may have taken the request, but has restarted, failed or left, or has not answered in time.
    Lost,
    /// There was no leader, or no leader took the request in time.
    NoLeader,
    /// The receiver could not be reached in time, or is not a live member.
    Unreachable,
    /// When the timeout passed, the receiver still had no room for the request.
    Busy,
    /// No program of the receiver accepts requests of this kind.
    NoHandler,
    /// The receiver cannot handle messages: it has the tag `locks=no`.
    TooOld,
    /// A program of the receiver has got the request, and has failed.
    ProgramFailed(Fault),
}

/// How a program has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    /// The receiver does not say.
    Unknown,
    /// The program has ended with this exit status.
    Status(u8),
    /// This signal has ended the program.
    Signal(u8),
    /// The program has exceeded its time limit.
    Time,
    /// The answer would have more than [`MESSAGE_BYTES`](crate::limits::MESSAGE_BYTES).
    Output,
}

/// An answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answer<'a> {
    /// The fencing token of the leader that took the request; 0 if the request was not for the leader.
    pub token: u64,
    /// The answer of the program.
    pub body: &'a [u8],
}

/// The result of a request at one of its receivers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome<'a> {
    /// The request.
    pub call: CallId,
    /// The receiver. It may be [`Address::NONE`] if no leader has taken the request.
    pub from: Address,
    /// The answer, or why there is none.
    pub result: Result<Answer<'a>, Failure>,
    /// Whether this is the last outcome of the request. A broadcast has one outcome for each receiver.
    pub is_last: bool,
}
