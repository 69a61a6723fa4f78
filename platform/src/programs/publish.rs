//! The list of addresses for the program of `--publish-cmd`. New nodes can join the cluster through these addresses.

use core::fmt::Write as _;

use heapless::String;
use midge::council::Role;
use midge::{Address, Duration, Instant, Node, Validity};

/// The greatest number of addresses in the list. With three, a new node can still join after two members have failed.
const PUBLISHED: usize = 3;

/// An address with its port and a line feed has 48 bytes at most.
type List = String<{ PUBLISHED * 48 }>;

const EMPTY: [Address; PUBLISHED] = [Address::NONE; PUBLISHED];

/// The list that the program got last, and when it gets the list again.
#[derive(Debug)]
pub(super) struct Published {
    list: [Address; PUBLISHED],
    /// After this time, the program gets the list again even if it is the same, because the store to which the program
    /// writes may have lost it. Zero = never.
    interval: Duration,
    repeat_at: Instant,
}

impl Published {
    pub(super) const fn new(interval: Duration) -> Self {
        Self { list: EMPTY, interval, repeat_at: Instant::ZERO }
    }

    /// Forgets the last list, so that the program gets the list again at the next update.
    pub(super) fn forget(&mut self) {
        self.list = EMPTY;
    }

    /// Returns the input for the program if that has to run: this node leads, and the list has changed or is due again.
    pub(super) fn update<const N: usize>(&mut self, now: Instant, node: &Node<N>) -> Option<List> {
        let window = node.clock().map(|(_, window)| window);
        if node.kernel().role() != Role::Leader || node.leader(now, window).valid == Validity::No {
            self.forget();
            return None;
        }
        let mut list = EMPTY;
        let live = node.voters(now).into_iter().filter(|voter| voter.is_live);
        for (place, voter) in list.iter_mut().zip(live) {
            *place = voter.address;
        }
        list.sort_unstable();
        let is_due = self.interval > Duration::ZERO && now >= self.repeat_at;
        if list == self.list && !is_due {
            return None;
        }
        self.list = list;
        self.repeat_at = now + self.interval;
        let mut input = List::new();
        for address in list.iter().filter(|address| **address != Address::NONE) {
            let _ = writeln!(input, "{address}");
        }
        Some(input)
    }
}
