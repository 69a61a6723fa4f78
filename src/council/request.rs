//! Requests of members to the leader, and its answers.

use core::fmt;

use super::replicated::{Constants, PROMISE_MS_MAX};
use super::term::Term;

/// A request to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderRequest {
    /// The leader confirms that it will lead for `for_ms` more milliseconds. Before it answers, a quorum has to
    /// acknowledge a new heartbeat.
    Confirm {
        /// At most [`CONFIRM_MS_MAX`](Self::CONFIRM_MS_MAX).
        for_ms: u32,
    },
    /// The leader transfers its leadership to a voter.
    Transfer {
        /// The node id of the voter; [`NOBODY`](super::NOBODY) = any voter that is ready.
        to: u64,
    },
    /// The leader replaces all constants. This also undoes changes that other requests have just made. To change only
    /// some constants, call [`Node::change`](crate::Node::change).
    Change(Constants),
}

impl LeaderRequest {
    /// The greatest `for_ms` of [`Confirm`](Self::Confirm): the longest lease that [`Constants`] allow.
    pub const CONFIRM_MS_MAX: u32 = PROMISE_MS_MAX;
}

/// New values for some of the [`Constants`]; `None` leaves one as it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// See [`Constants::lease_ms`].
    pub lease_ms: Option<u32>,
    /// See [`Constants::promise_ms`].
    pub promise_ms: Option<u32>,
    /// See [`Constants::drift_ppm`].
    pub drift_ppm: Option<u32>,
    /// See [`Constants::heartbeat_ms`].
    pub heartbeat_ms: Option<u32>,
    /// See [`Constants::voters`].
    pub voters: Option<u8>,
}

impl Changes {
    /// The constants with these changes. They may be invalid: [`Constants::are_valid`] checks them.
    #[must_use]
    pub fn apply_to(&self, constants: &Constants) -> Constants {
        Constants {
            lease_ms: self.lease_ms.unwrap_or(constants.lease_ms),
            promise_ms: self.promise_ms.unwrap_or(constants.promise_ms),
            drift_ppm: self.drift_ppm.unwrap_or(constants.drift_ppm),
            heartbeat_ms: self.heartbeat_ms.unwrap_or(constants.heartbeat_ms),
            voters: self.voters.unwrap_or(constants.voters),
        }
    }
}

/// The result of a request. After all results except `Done` and `NotLeader`, nothing has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The leader has carried out the request, or has begun the transfer.
    Done,
    /// The node that got the request does not lead, or its lease may end within the requested time. If the node stopped
    /// leading during a change, the change may still take effect.
    NotLeader,
    /// The leader cannot make a change at the moment: see [`ChangeError::Busy`]. Or the constants have changed since
    /// [`Node::change`](crate::Node::change) read them. Or the leader first needs an election for greater tokens, or
    /// first changes its voters.
    Busy,
    /// The wanted successor is not ready, or no voter is. A voter is ready if it answers the leader and has stored the
    /// newest version of the replicated state.
    NotReady,
    /// The constants are invalid, or the lease is too short for the network or the clock of the leader.
    Constants,
    /// These constants have to change in several steps.
    TooSoon,
}

impl Outcome {
    /// All results, in the order of their numbers in datagrams.
    pub const ALL: [Self; 6] =
        [Self::Done, Self::NotLeader, Self::Busy, Self::NotReady, Self::Constants, Self::TooSoon];
}

/// Why a node refuses to change voters or constants, or to transfer its leadership. Nothing has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeError {
    /// This node does not lead, or has released its leadership.
    NotLeader,
    /// Another change is not committed yet, or not on the leader's disk yet. Or the leader has just been elected, and
    /// still finds out whether its council has ended. The leader also refuses a shorter lease while no quorum answers,
    /// or while it requires a bounded clock and has none.
    Busy,
    /// The wanted successor is not ready, or no voter is. A voter is ready if it answers the leader and has stored the
    /// newest version of the replicated state.
    NotReady,
    /// The new set of voters is not allowed. It needs 1, 3, 5 or 7 different voters. The leader has to be one of them,
    /// unless the present set or the new one has only one voter. A voter that stays has to keep its address.
    Voters,
    /// The constants are invalid, or the lease is too short for the network or the clock of the leader.
    Constants,
    /// The lease and the longest promise have to change in several steps (rule 9 of `docs/council.md`). The message of
    /// this error names the steps.
    TooSoon,
}

impl fmt::Display for ChangeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Outcome::from(*self).fmt(f)
    }
}

impl core::error::Error for ChangeError {}

impl From<ChangeError> for Outcome {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::NotLeader => Self::NotLeader,
            ChangeError::Busy => Self::Busy,
            ChangeError::NotReady | ChangeError::Voters => Self::NotReady,
            ChangeError::Constants => Self::Constants,
            ChangeError::TooSoon => Self::TooSoon,
        }
    }
}

/// The leader's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answered {
    /// The result.
    pub outcome: Outcome,
    /// The leader's term. [`Term::token`] returns the fencing token.
    pub term: Term,
    /// The constants of the council. After [`LeaderRequest::Change`], these are the constants before the change. After
    /// [`Node::change`](crate::Node::change), they are the new ones.
    pub constants: Constants,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Done => "done",
            Self::NotLeader => "it is not certain that any node leads",
            Self::Busy => "another change is under way; try again",
            Self::NotReady => "no such voter is ready to take over",
            Self::Constants => "a constant is out of its range, or the constants do not fit each other",
            Self::TooSoon => {
                "to raise both, raise the longest promise first, and then the lease; to lower the longest promise, \
                 lower the lease first if needed, and wait until the lease and the leader are as old as that promise"
            }
        })
    }
}
