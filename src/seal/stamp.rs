//! Remembers in two bytes when something last happened to a member.

use core::num::NonZeroU16;

/// The number of an interval of time. The numbers repeat after 32,768 intervals. `None` needs no further byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp(NonZeroU16);

impl Stamp {
    pub(crate) const fn of(interval: u16) -> Self {
        Self(NonZeroU16::MIN.saturating_add(interval % 0x8000))
    }
}
