//! The members of the first release that have been slow to store the replicated state.

use heapless::Vec;

use crate::council::pace::Pace;
use crate::rng::mix;

/// What a leader has measured of old members without a vote. It keeps this when it is elected again.
///
/// A hash of each id chooses one of 256 bits. So a member may also count as slow although it was never measured.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SlowMembers {
    /// The members that were slower than [`Pace::enough`].
    bits: [u64; 4],
    /// The fastest among them, with the lower half of their ids. The others count as [`Pace::TOO_SLOW`].
    fastest: Vec<(Pace, u32), 4>,
    has_any: bool,
}

impl SlowMembers {
    pub(crate) const NONE: Self = Self { bits: [0; _], fastest: Vec::new(), has_any: false };

    /// A member that was slower than `enough` stays so. Its next answer may need no write.
    pub(crate) fn note(&mut self, id: u64, pace: Pace, enough: Pace) {
        self.has_any |= pace > Pace::QUICK;
        if pace <= enough {
            return;
        }
        let (at, bit) = self.place(id);
        self.bits[at] |= bit;
        self.fastest.retain(|(_, other)| *other != id as u32);
        if let Err(new) = self.fastest.push((pace, id as u32))
            && let Some(slowest) = self.fastest.iter_mut().max()
        {
            *slowest = new.min(*slowest);
        }
    }

    /// Whether any member was slower than [`Pace::QUICK`].
    pub(crate) const fn has_any(&self) -> bool {
        self.has_any
    }

    /// `None` = the member is untried, or was not slow.
    pub(crate) fn pace(&self, id: u64) -> Option<Pace> {
        let (at, bit) = self.place(id);
        let known = self.fastest.iter().find(|(_, other)| *other == id as u32);
        (self.bits[at] & bit != 0).then(|| known.map_or(Pace::TOO_SLOW, |(pace, _)| *pace))
    }

    fn place(&self, id: u64) -> (usize, u64) {
        let hash = mix(id);
        (hash as usize % self.bits.len(), 1 << (hash >> 58))
    }
}
