//! Compares the member table with a simple model of it, and row digests with the examples in `docs/wire.md`.

use super::*;
use crate::time::Duration;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::vec::Vec;

const SPECIFICATION: &str = include_str!("../../../docs/wire.md");

#[test]
fn digests_are_those_of_the_specification() {
    let heading = "| address | epoch | refutation | address_hash | bucket | row digest |";
    let (_, table) = SPECIFICATION.split_once(heading).expect("the table of digests");
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    let mut checked = 0;
    for row in rows {
        let cells: Vec<&str> = row.trim_matches('|').split('|').map(str::trim).collect();
        let [address, epoch, refutation, hash, bucket, digest] = cells[..] else { panic!("{row}") };
        let address = Address::from(address.parse::<SocketAddr>().unwrap());
        let (epoch, refutation) = (epoch.parse().unwrap(), refutation.parse().unwrap());
        let hashed = address_hash(&address);
        assert_eq!(hashed, u64::from_str_radix(hash, 16).unwrap(), "{row}");
        assert_eq!(bucket_of(hashed), bucket.parse().unwrap(), "{row}");
        let expected = u32::from_str_radix(digest, 16).unwrap();
        let incarnation = Incarnation { epoch, refutation };
        assert_eq!(digest_of(hashed, incarnation), expected, "{row}");
        checked += 1;
    }
    assert_eq!(checked, 6);
}

#[derive(Clone, Debug)]
struct ModelRow {
    address: Address,
    state: State,
    incarnation: Incarnation,
    deadline: Option<Instant>,
    /// The highest protocol version that the member speaks.
    protocol: u8,
}

/// A model of the table: plain lists.
#[derive(Default)]
struct Model {
    own: Option<ModelRow>,
    /// Live rows except the node's own one, in any order.
    live: Vec<ModelRow>,
    /// Failed members, in the order in which they failed.
    failed: VecDeque<ModelRow>,
    /// Members that have left, in the order in which they left.
    left: VecDeque<ModelRow>,
    /// The member that must not be evicted.
    pinned: Option<Address>,
    /// Members to which the node has to send a datagram, in the order in which they were queued.
    queued: VecDeque<Address>,
    /// Rows that may have an event for the application, in the order in which they were queued.
    events: VecDeque<Address>,
}

impl Model {
    fn others(&self) -> impl Iterator<Item = &ModelRow> {
        self.live.iter().chain(&self.failed).chain(&self.left)
    }

    fn rows(&self) -> impl Iterator<Item = &ModelRow> {
        self.own.iter().chain(self.others())
    }

    fn take(&mut self, address: Address) -> ModelRow {
        let (live, failed, left) = (&mut self.live, &mut self.failed, &mut self.left);
        if let Some(at) = live.iter().position(|row| row.address == address) {
            return live.swap_remove(at);
        }
        for list in [failed, left] {
            if let Some(at) = list.iter().position(|row| row.address == address) {
                return list.remove(at).unwrap();
            }
        }
        panic!("{address} has no row")
    }

    fn put(&mut self, row: ModelRow) {
        match row.state {
            State::Alive | State::Suspect => self.live.push(row),
            State::Failed => self.failed.push_back(row),
            State::Left => self.left.push_back(row),
        }
    }

    fn remove(&mut self, address: Address) {
        self.take(address);
        self.queued.retain(|queued| *queued != address);
        self.events.retain(|queued| *queued != address);
    }

    /// The member whose row a full table removes to make room for a new one.
    fn evicted(&self) -> Option<Address> {
        let all = self.left.iter().chain(&self.failed).map(|row| row.address);
        all.into_iter().find(|address| Some(*address) != self.pinned)
    }
}

/// A table and its model. Each step makes the same random change to both.
struct Pair<const N: usize> {
    table: Table<N>,
    model: Model,
    rng: Rng,
    now: Instant,
}

fn host(number: u32) -> Address {
    Address::v4([10, 0, 0, 1], 1 + number as u16)
}

impl<const N: usize> Pair<N> {
    fn new() -> Self {
        let mut pair = Self {
            table: Table::EMPTY,
            model: Model::default(),
            rng: Rng::new(N as u64),
            now: Instant::from_micros(1),
        };
        pair.table.reset((1, 2));
        let (address, incarnation, state) = (host(0), Incarnation::ZERO, State::Alive);
        assert_eq!(pair.table.insert(&address, incarnation, state, pair.now), Some(Slot::OWN));
        pair.table.set_protocols(Slot::OWN, 1, 9);
        pair.model.own =
            Some(ModelRow { address, state, incarnation, deadline: None, protocol: 9 });
        pair
    }

    /// Returns a random incarnation. It has one of only four epochs, so that `change` sometimes keeps a row's epoch.
    fn incarnation(&mut self) -> Incarnation {
        Incarnation { epoch: self.rng.next() >> 62, refutation: self.rng.below(3) }
    }

    fn state(&mut self) -> State {
        State::from_bits(self.rng.below(4) as u8)
    }

    fn insert(&mut self, address: Address) {
        let (incarnation, state) = (self.incarnation(), self.state());
        let full = self.model.rows().count() == N;
        let evicted = self.model.evicted();
        assert_eq!(self.table.has_room(), !full || evicted.is_some());
        let slot = self.table.insert(&address, incarnation, state, self.now);
        assert_eq!(slot.is_some(), !full || evicted.is_some());
        let Some(slot) = slot else { return };
        if full {
            self.model.remove(evicted.unwrap());
        }
        self.model.put(ModelRow { address, state, incarnation, deadline: None, protocol: 1 });
        let random = self.rng.next() as u32;
        self.table.update_order(slot, random);
    }

    fn change(&mut self, slot: Slot, address: Address) {
        let (incarnation, state) = (self.incarnation(), self.state());
        let row = self.model.take(address);
        self.table.change(slot, incarnation, state, self.now);
        let same_life = row.incarnation.epoch == incarnation.epoch;
        let protocol = if same_life { row.protocol } else { 1 };
        self.model.put(ModelRow { state, incarnation, protocol, ..row });
        let random = self.rng.next() as u32;
        self.table.update_order(slot, random);
    }

    fn set_deadline(&mut self, slot: Slot, address: Address) {
        let later = Duration::from_micros(u64::from(self.rng.below(20)));
        let deadline = (self.rng.below(3) > 0).then_some(self.now + later);
        match deadline {
            Some(deadline) => self.table.set_deadline(slot, deadline),
            None => self.table.clear_deadline(slot),
        }
        let row = self.model.take(address);
        self.put_back(slot, ModelRow { deadline, ..row });
    }

    fn set_protocols(&mut self, slot: Slot, address: Address) {
        let protocol = 1 + self.rng.below(6) as u8;
        self.table.set_protocols(slot, 1, protocol);
        let row = self.model.take(address);
        self.put_back(slot, ModelRow { protocol, ..row });
    }

    /// Puts a changed row back into the model. The order of failed and left members matters, so their rows
    /// return to their old places.
    fn put_back(&mut self, slot: Slot, row: ModelRow) {
        let at = self.model_place(slot);
        match row.state {
            State::Alive | State::Suspect => self.model.live.push(row),
            State::Failed => self.model.failed.insert(at, row),
            State::Left => self.model.left.insert(at, row),
        }
    }

    /// How many rows come before this one in the table's list of failed or left members; 0 for a live row.
    fn model_place(&self, slot: Slot) -> usize {
        let (mut at, mut before) = (slot, 0);
        while let Some(previous) = self.table.row(at).links[Kind::Gone as usize].previous {
            (at, before) = (previous, before + 1);
        }
        before
    }

    fn step(&mut self) {
        self.now += Duration::from_micros(1);
        let address = host(1 + self.rng.below(2 * N as u32));
        let Some(slot) = self.table.find(&address) else {
            assert!(self.model.rows().all(|row| row.address != address));
            return self.insert(address);
        };
        match self.rng.below(9) {
            0 if !self.table.row(slot).is_live() && self.model.pinned != Some(address) => {
                self.table.remove(slot);
                self.model.remove(address);
            }
            0..=3 => self.change(slot, address),
            8 => self.set_protocols(slot, address),
            4 => self.set_deadline(slot, address),
            5 => {
                self.table.queue_datagram(slot, Flags::SEND_ITS_STATE);
                self.table.note_event(slot);
                for list in [&mut self.model.queued, &mut self.model.events] {
                    if !list.contains(&address) {
                        list.push_back(address);
                    }
                }
            }
            6 => {
                self.table.pin(Some(slot));
                self.model.pinned = Some(address);
            }
            _ => {
                self.table.pin(None);
                self.model.pinned = None;
                let queued = self.table.next_queued().map(|slot| self.table.row(slot).address);
                assert_eq!(queued, self.model.queued.pop_front());
                let event = self.table.next_event().map(|slot| self.table.row(slot).address);
                assert_eq!(event, self.model.events.pop_front());
            }
        }
    }

    fn check(&self) {
        let (table, model) = (&self.table, &self.model);
        let (mut counts, mut digests) = ([0; 4], [0_u32; BUCKETS]);
        for row in model.rows() {
            let slot = table.find(&row.address).expect("the index has the row");
            let held = table.row(slot);
            assert_eq!((held.state, held.incarnation), (row.state, row.incarnation));
            counts[row.state as usize] += 1;
            if row.state.is_live() {
                let hash = address_hash(&row.address);
                let digest = &mut digests[usize::from(bucket_of(hash))];
                *digest = digest.wrapping_add(digest_of(hash, row.incarnation));
            }
        }
        assert_eq!((table.counts, table.digests), (counts, digests));
        // The table treats all protocols above `PROTOCOLS` as that one.
        let live = model.rows().filter(|row| row.state.is_live());
        let protocol = live
            .map(|row| row.protocol)
            .min()
            .expect("the node's own row is live")
            .min(PROTOCOLS as u8);
        assert_eq!(table.protocol(), protocol);
        assert_eq!(table.digest(), digests.iter().fold(0, |sum: u32, d| sum.wrapping_add(*d)));
        assert_eq!(table.rows_from(0).count(), model.rows().count());
        for number in 0..=2 * N as u32 {
            let known = model.rows().any(|row| row.address == host(number));
            assert_eq!(table.find(&host(number)).is_some(), known);
        }
        let mut ordered: Vec<Address> = (0..table.order.len())
            .map(|at| table.row(table.row_in_probe_order(at).unwrap()).address)
            .collect();
        let mut live: Vec<Address> = model.live.iter().map(|row| row.address).collect();
        ordered.sort();
        live.sort();
        assert_eq!(ordered, live);
        let first = table.first_deadline().map(|(deadline, _)| deadline);
        assert_eq!(first, model.rows().filter_map(|row| row.deadline).min());
    }

    /// `next_failed` goes from the newest failure to the oldest, then starts again.
    fn check_reconnect_order(&self) {
        let mut after = None;
        let failed = &self.model.failed;
        for row in failed.iter().rev().chain(failed.back()) {
            after = self.table.next_failed(after);
            assert_eq!(after.map(|slot| self.table.row(slot).address), Some(row.address));
        }
        assert_eq!(self.table.next_failed(None).is_none(), failed.is_empty());
    }
}

fn compare_with_model<const N: usize>(steps: u32) {
    let mut pair = Pair::<N>::new();
    for _ in 0..steps / crate::MIRI_DIVISOR {
        pair.step();
        pair.check();
        pair.check_reconnect_order();
    }
}

#[test]
fn table_of_three_rows_agrees_with_its_model() {
    compare_with_model::<3>(8_000);
}

#[test]
fn table_of_eight_rows_agrees_with_its_model() {
    compare_with_model::<8>(8_000);
}

/// At most `FORGOTTEN_EVENTS` removed rows wait to be reported. Further ones are counted as lost.
#[test]
fn removed_rows_are_reported_if_the_application_has_seen_them() {
    const ROWS: usize = FORGOTTEN_EVENTS + 4;
    let mut table = Table::<ROWS>::EMPTY;
    table.reset((1, 2));
    let now = Instant::from_micros(1);
    for number in 0..ROWS as u32 {
        table.insert(&host(number), Incarnation::ZERO, State::Left, now).unwrap();
    }
    for number in 1..ROWS as u32 {
        let slot = table.find(&host(number)).unwrap();
        // The application has not seen member 1.
        table.row_mut(slot).reported = u8::from(number > 1);
        table.remove(slot);
    }
    let reported: Vec<Address> =
        core::iter::from_fn(|| table.next_forgotten()).map(|gone| gone.address).collect();
    let expected: Vec<Address> = (2..2 + FORGOTTEN_EVENTS as u32).map(host).collect();
    assert_eq!(reported, expected);
    assert_eq!(table.events_lost as usize, ROWS - 2 - FORGOTTEN_EVENTS);
}
