//! The incarnation and the state of a member.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::limits::{EPOCH_END, REFUTATION_END};
use crate::words::line;

/// The incarnation of a member. Of two statements about a member, the one with the greater incarnation is newer.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Incarnation {
    /// When this life (one run of the node) began, in Unix milliseconds; below 2^42.
    pub epoch: u64,
    /// Rises when the member refutes a statement about itself (SWIM section 4.2), or changes its details, such as its
    /// tags. With the epoch 0, it also rises once after the join. Begins at 0 in each life, and stays below 2^31.
    pub refutation: u32,
}

impl Incarnation {
    /// The lowest incarnation.
    pub const ZERO: Self = Self { epoch: 0, refutation: 0 };

    pub(crate) const fn is_valid(self) -> bool {
        self.epoch < EPOCH_END && self.refutation < REFUTATION_END
    }

    /// The incarnation after this one: `refutation` rises by 1. After the highest refutation, `epoch` rises by 1
    /// instead, and `refutation` is 0 again. The highest epoch with the highest refutation stays as it is.
    #[must_use]
    pub const fn next(self) -> Self {
        if self.refutation + 1 < REFUTATION_END {
            Self { epoch: self.epoch, refutation: self.refutation + 1 }
        } else if self.epoch + 1 < EPOCH_END {
            Self { epoch: self.epoch + 1, refutation: 0 }
        } else {
            self
        }
    }
}

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch, self.refutation)
    }
}

/// The state of a member.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
#[repr(u8)]
pub enum State {
    /// The member answers.
    #[default]
    Alive = 0,
    /// A node reports that the member does not answer. The member can still refute this.
    Suspect = 1,
    /// The member was suspect for too long.
    Failed = 2,
    /// The member has said that it leaves, or an operator has marked it as left.
    Left = 3,
}

impl State {
    /// Whether the state is alive or suspect. Nodes probe only such members, and count only them in the digest of their
    /// member table.
    pub const fn is_live(self) -> bool {
        matches!(self, Self::Alive | Self::Suspect)
    }

    /// The name in lower case.
    pub fn name(self) -> &'static str {
        line("alive\nsuspect\nfailed\nleft\n", self as usize)
    }

    /// The state from its two bits in a datagram.
    pub const fn from_bits(bits: u8) -> Self {
        match bits & 3 {
            0 => Self::Alive,
            1 => Self::Suspect,
            2 => Self::Failed,
            _ => Self::Left,
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
