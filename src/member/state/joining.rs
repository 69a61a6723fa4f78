//! The state that decides which seed or failed member gets the next hello, and when.

use heapless::Vec;

use crate::address::Address;
use crate::limits::SEEDS;
use crate::member::row::Slot;
use crate::member::view::JoinError;
use crate::time::{Duration, Instant};

/// The pause between two attempts to join grows from `DELAY_FIRST` to `DELAY_MAX`. Both are averages, because each
/// pause is random.
pub(crate) const DELAY_FIRST: Duration = Duration::from_millis(100);
pub(crate) const DELAY_MAX: Duration = Duration::from_secs(10);

/// After a round of hellos, the next one waits this long for each hello: those to machines that are off fill the
/// socket. With all seeds, and the pause until a node's next turn, that is less than the 5 s for which a founder waits.
const PAUSE_PER_HELLO: Duration = Duration::from_millis(80);

/// The least time between two rounds. It is a little less than the time between two turns.
const LEAST_ROUND_INTERVAL: Duration = Duration::from_millis(900);

/// One hello, in the unit of [`Joining::hello_credit`].
pub(crate) const ONE_HELLO: u32 = 1_000_000;

#[derive(Debug)]
pub(crate) struct Joining {
    pub(crate) seeds: Vec<Address, SEEDS>,
    next_seed: u8,
    /// The seeds that this node still has to contact, one bit each. `add_seed` sets the bit. The bit is cleared when
    /// the seed is a live member, or has refused this node.
    wanted: u32,
    /// The seeds that have refused this node, one bit each.
    refused: u32,
    /// The seeds for which a member has answered a hello, one bit each. Such a seed may advertise another address, as a
    /// node behind a load balancer does.
    replied: u32,
    /// The seeds that are not on the operator's list, one bit each. The application only remembers them as members.
    remembered: u32,
    /// The seeds that are still to get a hello in the present round, one bit each.
    due: u32,
    /// No other round begins before this instant.
    next_round_at: Instant,
    /// The node belongs to a council, and knows no leader. Then its rounds include the seeds that it only remembers.
    pub(crate) lacks_leader: bool,
    /// How many entries of the operator's list have no address yet.
    pub(crate) unresolved: u8,
    /// Whether the application still looks for seeds, for example by resolving names.
    pub(crate) is_seeking: bool,
    /// The pause before the next attempt to join, on average.
    pub(crate) delay: Duration,
    /// The failed member that last got a hello. Failed members take turns, from the newest failure to the oldest. When
    /// another member fails, this field becomes `None`, so that the turns begin again with the newest failure.
    pub(crate) last_turn: Option<Slot>,
    /// The address of the failed member that last got a hello. With it, this node recognises the answer, which may come
    /// after `last_turn` has become `None`.
    pub(crate) last_contacted: Address,
    /// How many hellos this node may send to reconnect, in millionths of a hello. It rises in each period by this
    /// node's share of the hellos that all members together may send.
    pub(crate) hello_credit: u32,
}

impl Joining {
    pub(crate) const NONE: Self = Self {
        seeds: Vec::new(),
        next_seed: 0,
        wanted: 0,
        refused: 0,
        replied: 0,
        remembered: 0,
        due: 0,
        next_round_at: Instant::ZERO,
        lacks_leader: false,
        unresolved: 0,
        is_seeking: false,
        delay: Duration::ZERO,
        last_turn: None,
        last_contacted: Address::NONE,
        hello_credit: 0,
    };

    /// Adds a seed, or lets this node contact a known one again.
    pub(crate) fn add_seed(&mut self, seed: Address) -> Result<(), JoinError> {
        let known = self.seeds.iter().position(|known| *known == seed);
        let at = known.unwrap_or(self.seeds.len());
        if known.is_none() {
            self.seeds.push(seed).map_err(|_| JoinError::Full)?;
        }
        self.wanted |= 1 << at;
        self.refused = 0;
        self.delay = DELAY_FIRST;
        Ok(())
    }

    /// Removes a seed. The others keep their turns and their bits.
    pub(crate) fn remove_seed(&mut self, seed: Address) {
        let Some(at) = self.seeds.iter().position(|known| *known == seed) else { return };
        self.seeds.remove(at);
        self.next_seed -= u8::from(usize::from(self.next_seed) > at);
        let before = (1 << at) - 1;
        let Self { wanted, replied, remembered, due, .. } = self;
        for bits in [wanted, replied, remembered, due] {
            *bits = *bits & before | *bits >> 1 & !before;
        }
        self.refused = 0;
    }

    /// Returns the index of the next seed.
    pub(crate) fn take_next_seed(&mut self) -> usize {
        let at = usize::from(self.next_seed) % self.seeds.len().max(1);
        self.next_seed = (at + 1) as u8;
        at
    }

    /// Begins a round of hellos to these `seeds`, unless one has just begun.
    pub(crate) fn start_round(&mut self, now: Instant, seeds: u32) {
        if now >= self.next_round_at {
            let left_out = if self.lacks_leader { 0 } else { self.remembered };
            self.due = seeds & !left_out & !self.refused;
            let pause = PAUSE_PER_HELLO.times(self.due.count_ones());
            self.next_round_at = now + pause.max(LEAST_ROUND_INTERVAL);
        }
    }

    /// Returns the next seed of that round.
    pub(crate) fn take_due_seed(&mut self) -> Option<Address> {
        let seed = *self.seeds.get(self.due.trailing_zeros() as usize)?;
        self.due &= self.due - 1;
        Some(seed)
    }

    pub(crate) const fn is_wanted(&self, at: usize) -> bool {
        self.wanted >> at & 1 != 0
    }

    pub(crate) fn mark_remembered(&mut self, is_remembered: &dyn Fn(&Address) -> bool) {
        let bits =
            self.seeds.iter().enumerate().map(|(at, seed)| u32::from(is_remembered(seed)) << at);
        self.remembered = bits.sum();
    }

    pub(crate) const fn is_remembered(&self, at: usize) -> bool {
        self.remembered >> at & 1 != 0
    }

    pub(crate) const fn record_reply(&mut self, at: usize) {
        self.replied |= 1 << at;
    }

    pub(crate) const fn has_replied(&self, at: usize) -> bool {
        self.replied >> at & 1 != 0
    }

    pub(crate) const fn record_refusal(&mut self, at: usize) {
        self.record_answer(at);
        self.refused |= 1 << at;
    }

    pub(crate) const fn forget_refusals(&mut self) {
        self.refused = 0;
    }

    pub(crate) const fn has_refused(&self, at: usize) -> bool {
        self.refused >> at & 1 != 0
    }

    pub(crate) const fn record_answer(&mut self, at: usize) {
        self.wanted &= !(1 << at);
    }
}
