//! The members of the first release that have been slow to store the replicated state.

use heapless::Vec;

use super::id_filter::IdFilter;
use crate::council::pace::Pace;

/// What a leader has measured of old members without a vote. It keeps this when it is elected again.
///
/// A member may also count as slow although it was never measured: see [`IdFilter`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SlowMembers {
    /// The members that were slower than [`Pace::enough`].
    slow: IdFilter<4>,
    /// The fastest among them, with the lower half of their ids. The others count as [`Pace::TOO_SLOW`].
    fastest: Vec<(Pace, u32), 4>,
    has_any: bool,
}

impl SlowMembers {
    pub(crate) const NONE: Self =
        Self { slow: IdFilter::EMPTY, fastest: Vec::new(), has_any: false };

    /// A member that was slower than `enough` stays so. Its next answer may need no write.
    pub(crate) fn note(&mut self, id: u64, pace: Pace, enough: Pace) {
        self.has_any |= pace > Pace::QUICK;
        if pace <= enough {
            return;
        }
        self.slow.insert(id);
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
        let known = self.fastest.iter().find(|(_, other)| *other == id as u32);
        self.slow.contains(id).then(|| known.map_or(Pace::TOO_SLOW, |(pace, _)| *pace))
    }
}
