//! Why a service does not do what a client asks for. Each door turns the [`Cause`] into an error of its own, and shows
//! the same words.

use core::fmt;

use midge::council::Now;
use midge::message::{Failure, Fault};
use midge::{Address, Node, Validity};

/// What a client can tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Invalid,
    TooLong,
    NotFound,
    Conflict,
    /// This agent is about to end.
    Leaving,
    /// This agent has no room for the request now.
    Busy,
    NoCouncil,
    /// No leader has served the request in time.
    Leaderless,
    /// The leader has no locks and messages.
    OldLeader,
    /// Others hold the lock.
    Held,
    /// The client does not hold the lock.
    Lost,
    /// There is no room for another lock.
    Full,
    /// The message may have been handled.
    NoAnswer,
    Unreachable,
    ReceiverBusy,
    NoProgram,
    /// The receiver has no messages.
    TooOld,
    ProgramFailed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) cause: Cause,
    text: &'static str,
    detail: Detail,
}

/// What follows the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Detail {
    Nothing,
    Holder(Address),
    /// Why a message has no answer, and whether its time is over.
    Failure(Failure, bool),
    /// Why no node leads.
    Summary,
}

impl Refusal {
    pub(crate) const LEAVING: Self = Self::new(Cause::Leaving, "leaving");
    pub(crate) const SILENT_LEADER: Self =
        Self::new(Cause::Leaderless, "the leader has not answered");
    pub(super) const NO_COUNCIL: Self =
        Self { cause: Cause::NoCouncil, text: "", detail: Detail::Summary };

    pub(crate) const fn new(cause: Cause, text: &'static str) -> Self {
        Self { cause, text, detail: Detail::Nothing }
    }

    pub(super) const fn held_by(holder: Address) -> Self {
        Self { cause: Cause::Held, text: "the lock is held", detail: Detail::Holder(holder) }
    }

    /// Why a member has not answered a message. `is_overdue` says that the time of the message is over.
    pub(super) fn of_member(failure: Failure, is_overdue: bool) -> Self {
        let cause = describe(failure, is_overdue).0;
        Self { cause, text: "", detail: Detail::Failure(failure, is_overdue) }
    }

    /// The same for the leader.
    pub(super) fn of_leader<const N: usize>(
        node: &Node<N>,
        now: &Now,
        failure: Failure,
        is_overdue: bool,
    ) -> Self {
        if let (Failure::NoLeader | Failure::TooOld, Err(refusal)) =
            (failure, check_leader(node, now))
        {
            return refusal;
        }
        Self { text: "the leader has not answered: ", ..Self::of_member(failure, is_overdue) }
    }

    /// The words, without names and other details.
    pub(crate) const fn text(&self) -> &'static str {
        self.text
    }

    /// All words. `summary` says why no node leads.
    pub(crate) fn explain<const N: usize>(
        &self,
        node: &Node<N>,
        summary: &dyn fmt::Display,
    ) -> impl fmt::Display {
        fmt::from_fn(move |f| {
            f.write_str(self.text)?;
            match self.detail {
                Detail::Nothing => Ok(()),
                Detail::Holder(holder) => {
                    let name = node.member(holder).map_or("", |member| member.name);
                    write!(f, " by {name}{}{holder}", if name.is_empty() { "" } else { ", " })
                }
                Detail::Failure(failure, is_overdue) => {
                    f.write_str(describe(failure, is_overdue).1)?;
                    let Failure::ProgramFailed(fault) = failure else { return Ok(()) };
                    match fault {
                        Fault::Unknown => Ok(()),
                        Fault::Status(status) => write!(f, ": exit status {}", u64::from(status)),
                        Fault::Signal(signal) => {
                            write!(f, ": killed by signal {}", u64::from(signal))
                        }
                        Fault::Time => f.write_str(": its time limit is over"),
                        Fault::Output => {
                            f.write_str(": too much output; an answer has at most 16384 bytes")
                        }
                    }
                }
                Detail::Summary => summary.fmt(f),
            }
        })
    }
}

/// In the text, "it" is the receiver of the message.
const fn describe(failure: Failure, is_overdue: bool) -> (Cause, &'static str) {
    match failure {
        Failure::Lost if is_overdue => (
            Cause::NoAnswer,
            "it took too long: the time limit is over; it may have handled the message or not",
        ),
        Failure::Lost => (
            Cause::NoAnswer,
            "it has restarted, or the contact is lost; it may have handled the message or not",
        ),
        Failure::NoLeader => (Cause::Leaderless, "no leader took the message in time"),
        Failure::Unreachable => (Cause::Unreachable, "it could not be reached"),
        Failure::Busy => (Cause::ReceiverBusy, "its programs had no room for the message"),
        Failure::NoHandler => {
            (Cause::NoProgram, "no program there takes messages; start one with midge inbox")
        }
        Failure::TooOld => {
            (Cause::TooOld, "it does not support messages: upgrade it, unless it is a midge-mini")
        }
        Failure::ProgramFailed(_) => (Cause::ProgramFailed, "its program has failed"),
    }
}

/// Whether this agent still takes requests.
pub(crate) fn check_running<const N: usize>(node: &Node<N>) -> Result<(), Refusal> {
    if node.is_shutting_down() { Err(Refusal::LEAVING) } else { Ok(()) }
}

/// Whether there is a leader that serves locks and messages.
pub(crate) fn check_leader<const N: usize>(node: &Node<N>, now: &Now) -> Result<(), Refusal> {
    let leadership = node.leader(now.mono, now.window);
    if leadership.valid == Validity::No {
        return Err(Refusal { cause: Cause::Leaderless, ..Refusal::NO_COUNCIL });
    }
    if leadership.leader.is_some_and(|leader| node.lacks_locks(leader)) {
        return Err(Refusal::new(
            Cause::OldLeader,
            "the leader does not support locks and messages: it is a midge-mini, or has the tag locks=no; start an \
             agent with --state-dir that may vote: it takes over",
        ));
    }
    Ok(())
}
