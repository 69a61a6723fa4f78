//! The members of the first release that have been slow to store the replicated state.

use crate::council::NOBODY;
use crate::council::pace::Pace;
use crate::rng::mix;

/// What a leader has measured of old members without a vote. It keeps this when it is elected again.
///
/// A hash of each id chooses one of 256 bits. So a member may also count as slow although it was never measured.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SlowMembers {
    /// The members that were slower than [`Pace::SURE`].
    bits: [u64; 4],
    /// The id of the fastest among them. The others count as [`Pace::TOO_SLOW`].
    fastest: u64,
    fastest_pace: Pace,
    has_any: bool,
}

impl SlowMembers {
    pub(crate) const NONE: Self =
        Self { bits: [0; _], fastest: NOBODY, fastest_pace: Pace::INSTANT, has_any: false };

    /// A member that has been slow stays so. Its next answer may need no write.
    pub(crate) fn note(&mut self, id: u64, pace: Pace) {
        self.has_any |= pace > Pace::QUICK;
        if pace > Pace::SURE {
            if self.fastest == NOBODY || pace < self.fastest_pace {
                (self.fastest, self.fastest_pace) = (id, pace);
            }
            let (at, bit) = self.place(id);
            self.bits[at] |= bit;
        }
    }

    /// Whether any member was slower than [`Pace::QUICK`].
    pub(crate) const fn has_any(&self) -> bool {
        self.has_any
    }

    /// `None` = the member is untried, or was not slow.
    pub(crate) fn pace(&self, id: u64) -> Option<Pace> {
        let (at, bit) = self.place(id);
        let pace = if id == self.fastest { self.fastest_pace } else { Pace::TOO_SLOW };
        (self.bits[at] & bit != 0).then_some(pace)
    }

    fn place(&self, id: u64) -> (usize, u64) {
        let hash = mix(id);
        (hash as usize % self.bits.len(), 1 << (hash >> 58))
    }
}
