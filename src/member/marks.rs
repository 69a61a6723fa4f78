//! Marks that an inquiry puts on members. They are in the member table, so that there is room for each member.

use super::incarnation::State;
use super::row::Flags;
use super::swim::Swim;
use crate::address::Address;

/// What a member has told this node in the present inquiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    /// It is still asking its seeds.
    Seeker,
    /// It wants to know whether this node is still asking its seeds.
    Inquirer,
}

impl Mark {
    const fn flag(self) -> Flags {
        match self {
            Self::Seeker => Flags::SEEKER,
            Self::Inquirer => Flags::INQUIRER,
        }
    }
}

impl<const N: usize> Swim<N> {
    /// Has no effect if there is no member at this address.
    pub(crate) fn set_mark(&mut self, address: Address, mark: Mark, is_set: bool) {
        let Some(slot) = self.find(&address) else { return };
        let flags = &mut self.row_mut(slot).flags;
        if is_set { flags.set(mark.flag()) } else { flags.clear(mark.flag()) }
    }

    pub(crate) fn has_mark(&self, address: Address, mark: Mark) -> bool {
        self.find(&address).is_some_and(|slot| self.row(slot).flags.has(mark.flag()))
    }

    /// The members with the mark [`Mark::Seeker`] that have not left. Failed ones count, because they may only be
    /// paused or cut off for a moment.
    pub(crate) fn seekers(&self) -> impl Iterator<Item = Address> {
        let rows = self.table.rows_from(0).map(|(_, row)| row);
        rows.filter(|row| row.flags.has(Flags::SEEKER) && row.state != State::Left)
            .map(|row| row.address)
    }

    pub(crate) fn clear_marks(&mut self) {
        let mut first = 0;
        while let Some(slot) = { self.table.rows_from(first).next().map(|(slot, _)| slot) } {
            let flags = &mut self.row_mut(slot).flags;
            flags.clear(Flags::SEEKER);
            flags.clear(Flags::INQUIRER);
            first = slot.index() + 1;
        }
    }
}
