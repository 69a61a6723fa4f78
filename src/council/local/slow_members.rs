//! The members of the first release that have been slow to store the replicated state.

use crate::council::NOBODY;
use crate::council::pace::Pace;
use crate::rng::mix;

/// What a leader has measured of old members without a vote. It keeps this when it is elected again.
///
/// A hash of each id chooses one of 256 bits. So a member may also count as slow although it was never measured.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SlowMembers {
    bits: [u64; 4],
    /// The last member that was only [`Pace::VerySlow`]; [`NOBODY`] = none.
    very_slow: u64,
    has_any: bool,
}

impl SlowMembers {
    pub(crate) const NONE: Self = Self { bits: [0; _], very_slow: NOBODY, has_any: false };

    /// A member that has been slow stays so. Its next answer may need no write.
    pub(crate) fn note(&mut self, id: u64, pace: Pace) {
        self.has_any |= pace < Pace::Quick;
        if pace == Pace::VerySlow {
            self.very_slow = id;
        }
        if pace <= Pace::VerySlow {
            let (at, bit) = self.place(id);
            self.bits[at] |= bit;
        }
    }

    /// Whether any member was not [`Pace::Quick`].
    pub(crate) const fn has_any(&self) -> bool {
        self.has_any
    }

    pub(crate) fn pace(&self, id: u64) -> Pace {
        let (at, bit) = self.place(id);
        if self.bits[at] & bit == 0 {
            Pace::Untried
        } else if id == self.very_slow {
            Pace::VerySlow
        } else {
            Pace::TooSlow
        }
    }

    fn place(&self, id: u64) -> (usize, u64) {
        let hash = mix(id);
        (hash as usize % self.bits.len(), 1 << (hash >> 58))
    }
}
