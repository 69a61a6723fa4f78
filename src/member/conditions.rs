//! Each datagram has the [`Condition`] of its sender. Membership only carries and stores it for the council.

use super::row::Slot;
use super::swim::Swim;
use crate::address::Address;
use crate::wire::Condition;

impl<const N: usize> Swim<N> {
    /// The condition of this node, or that in the last datagram of another member.
    pub(crate) fn condition(&self, address: Address) -> Condition {
        self.find(&address).map_or(Condition::NONE, |slot| self.row(slot).condition)
    }

    pub(crate) fn own_condition(&self) -> Condition {
        self.own_row().condition
    }

    pub(crate) fn set_condition(&mut self, condition: Condition) {
        self.row_mut(Slot::OWN).condition = condition;
    }

    /// Whether the details of this node or of another member say that it stores nothing.
    pub(crate) fn is_diskless(&self, address: Address) -> bool {
        self.find(&address).is_some_and(|slot| self.row(slot).is_diskless)
    }

    pub(crate) fn set_diskless(&mut self) {
        self.row_mut(Slot::OWN).is_diskless = true;
    }

    pub(super) fn receive_condition(&mut self, slot: Slot, condition: Condition) {
        let before = core::mem::replace(&mut self.row_mut(slot).condition, condition);
        if condition.is_stopping() && !before.is_stopping() {
            self.introductions.last_to_stop = Some(slot);
        }
    }

    /// Returns the member that has most recently begun to stop. `None` if no member has done so since the last call.
    pub(crate) fn take_stopping(&mut self) -> Option<Address> {
        self.introductions.last_to_stop.take().map(|slot| self.row(slot).address)
    }
}
