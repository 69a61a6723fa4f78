//! The actions that the simulator has scheduled. The earliest comes first. Actions of the same instant keep the order
//! in which they were added.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use midge::Address;
use midge::council::ClaimCall;

use super::Micros;
use super::process::{HostId, ProcessId};

/// What the simulator does at a scheduled instant.
pub(crate) enum Action {
    /// A datagram arrives at a host.
    Arrive { host: HostId, from: Address, bytes: Vec<u8> },
    /// A slow process reads a datagram that has arrived earlier.
    Read { process: ProcessId, from: Address, bytes: Vec<u8> },
    /// A disk has stored the record of a process. `change` is the number of this record.
    Written { process: ProcessId, change: u64 },
    /// A call arrives at the claim store. It is not awaited if it fails for its caller.
    Call { process: ProcessId, call: Box<ClaimCall>, is_awaited: bool },
    /// A call of the claim store ends; `None` = it has failed.
    Answer { process: ProcessId, entry: Option<String> },
    /// A process wakes up, but only if its `wake_token` still equals `token`. When the simulator schedules another
    /// wake-up of the process, or pauses it, the `wake_token` changes. This cancels the action.
    Wake { process: ProcessId, token: u64 },
}

/// All scheduled actions.
#[derive(Default)]
pub(crate) struct Queue {
    /// The heap moves its entries often, so they do not contain the actions.
    order: BinaryHeap<Reverse<Entry>>,
    actions: Vec<Option<Action>>,
    /// The empty places in `actions`.
    free: Vec<usize>,
    sequence: u64,
}

/// Entries are sorted by their keys, which all differ.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    /// The instant in the upper 64 bits, and the sequence number in the lower ones.
    key: u128,
    /// The place of the action in `actions`.
    place: usize,
}

impl Queue {
    pub(crate) fn push(&mut self, at: Micros, action: Action) {
        self.sequence += 1;
        let place = self.free.pop().unwrap_or_else(|| {
            self.actions.push(None);
            self.actions.len() - 1
        });
        self.actions[place] = Some(action);
        let key = u128::from(at) << 64 | u128::from(self.sequence);
        self.order.push(Reverse(Entry { key, place }));
    }

    /// Takes the next action, if it is not after `deadline`.
    pub(crate) fn pop(&mut self, deadline: Micros) -> Option<(Micros, Action)> {
        let Reverse(Entry { key, place }) = *self.order.peek()?;
        let at = Some((key >> 64) as Micros).filter(|at| *at <= deadline)?;
        self.order.pop();
        self.free.push(place);
        Some((at, self.actions[place].take().expect("each entry has an action")))
    }
}
