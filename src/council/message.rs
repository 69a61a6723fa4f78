//! What the kernels of two nodes send each other.

use serde::{Deserialize, Serialize};

use crate::record::State;
use crate::record::constants::PROMISE_MS_MAX;
use crate::record::term::{CouncilId, NOBODY, Term, Version};
use crate::time::Duration;
pub use crate::wire::Mood;

/// A message of rules 1 to 6.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The sender's council.
    pub council: CouncilId,
    /// The sender's node id.
    #[serde(with = "crate::wire::fixed")]
    pub from: u64,
    /// The sender's term.
    pub term: Term,
    /// The content.
    pub body: Body,
}

/// The content of a [`Message`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "the core has no heap")]
pub enum Body {
    /// Would the receiver vote for the sender in a later term?
    PreVote {
        /// The version on the sender's disk.
        version: Version,
    },
    /// The answer to a pre-vote.
    PreVoted {
        /// Whether the sender would.
        is_granted: bool,
        /// The version on the sender's disk.
        stored: Version,
    },
    /// A candidate asks for a vote.
    Vote {
        /// The version on the sender's disk.
        version: Version,
        /// The leader of the term before has asked for this election.
        is_transfer: bool,
    },
    /// The vote is on the sender's disk. A refusal is silent.
    Voted {
        /// Who has got the vote.
        #[serde(with = "crate::wire::fixed")]
        candidate: u64,
    },
    /// A heartbeat.
    Append(Append),
    /// The answer to a heartbeat, or news for the leader.
    Ack(Ack),
}

/// A heartbeat of the leader.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Append {
    /// The promise that it asks for.
    pub beat: Beat,
    /// The sender has committed a version in its term.
    pub has_committed: bool,
    /// The sender leads.
    pub leads: bool,
    /// Rule 6: the receiver shall start an election.
    pub elects: bool,
    /// Rule 8: the receiver may exit if it has this mood; [`Mood::Stays`] = it has to wait.
    pub dismisses: Mood,
    /// The newest state, if the receiver may lack it.
    pub state: Option<State>,
}

/// The promise that a heartbeat asks for. The acknowledgement repeats it, so the leader remembers no heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Beat {
    /// The number of the leader's last [round](super::Round).
    pub round: u64,
    /// When it was sent, in milliseconds since the election, rounded down.
    pub sent_ms: u64,
    /// How long the promise lasts from its arrival, in milliseconds.
    pub span_ms: u32,
    /// When it ends in true time, in Unix nanoseconds; or [`NO_TRUE_TIME`](super::NO_TRUE_TIME).
    pub true_ns: i64,
}

impl Beat {
    pub(super) const fn span(&self) -> Duration {
        Duration::from_millis(self.span_ms as u64)
    }
}

/// What a node tells the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Ack {
    /// The heartbeat whose promise the sender has accepted, if any.
    pub beat: Option<Beat>,
    /// The version on the sender's disk.
    pub stored: Version,
    /// What the policy needs to know of the sender.
    pub report: Report,
}

/// What a node says about itself, for the choice of voters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Report {
    /// Whether it stays.
    pub mood: Mood,
    /// It may vote, and has the clock and the reading of the claim that it needs.
    pub is_able: bool,
    /// How much it has to do as the leader.
    pub standing: Standing,
    /// It keeps promises in true time, too.
    pub has_window: bool,
}

impl Report {
    pub(super) const NONE: Self =
        Self { mood: Mood::Stays, is_able: false, standing: Standing::Plain, has_window: false };

    /// Whether the node offers itself as a voter.
    pub(super) fn is_willing(&self) -> bool {
        self.is_able && self.mood == Mood::Stays
    }
}

/// How much a node has to do as the leader. Later ones are better.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum Standing {
    /// It has the tag `locks=no`.
    #[default]
    Plain,
    /// It knows locks.
    Locks,
    /// It has the tag [`JOB_TAG`](super::JOB_TAG): a job for the leader waits or runs there.
    Job,
}

impl Message {
    /// Whether a node can have sent this. The kernel takes only such messages.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let is_body_valid = match &self.body {
            Body::PreVote { version }
            | Body::PreVoted { stored: version, .. }
            | Body::Vote { version, .. } => version.is_valid(),
            Body::Voted { .. } => true,
            Body::Append(Append { beat, state, .. }) => {
                beat.span_ms <= PROMISE_MS_MAX
                    && state.as_ref().is_none_or(|it| it.is_valid() && it.version.term == self.term)
            }
            Body::Ack(Ack { beat, stored, .. }) => {
                beat.is_none_or(|it| it.span_ms <= PROMISE_MS_MAX) && stored.is_valid()
            }
        };
        self.council.is_some() && self.from != NOBODY && self.term.is_valid() && is_body_valid
    }

    /// Whether the receiver has to answer.
    pub(super) const fn is_request(&self) -> bool {
        matches!(self.body, Body::PreVote { .. } | Body::Vote { .. } | Body::Append(_))
    }
}
