//! Tests writes on a simulated disk, with all combinations of up to two faults: errors, power cuts and crashes.

use std::collections::BTreeMap;

use midge::council::{Record, Term};
use nix::errno::Errno;

use super::super::disk::{Disk, NextWrite, OFFSETS, Place, write};
use super::super::slot::{Refusal, SLOT_BYTES, Slot, encode, newest, sequence};
use super::format_1::fixture;
use super::{OWNER, record};

/// How many agents use the disk, one after the other.
const AGENTS: u32 = 2;
/// How many records each agent writes.
const WRITES: u32 = 3;

/// The choices of one walk, which is one run of the simulation. At each choice, the walk can go on in several ways.
#[derive(Default)]
struct Choices {
    /// For each choice, the index of the chosen way, and the number of ways.
    taken: Vec<(usize, usize)>,
    /// The place of the next choice in `taken`.
    at: usize,
    /// The slots of each [`pick_slot`](Self::pick_slot), by its place in `taken`.
    slots: BTreeMap<usize, Vec<Slot>>,
}

impl Choices {
    /// Picks one of `count` ways.
    fn pick(&mut self, count: usize) -> usize {
        if self.at == self.taken.len() {
            self.taken.push((0, count));
        }
        let (way, of) = self.taken[self.at];
        assert_eq!(of, count, "a walk depends on its choices alone");
        self.at += 1;
        way
    }

    /// Picks one of these slots. Only the first walk that reaches this choice computes them.
    fn pick_slot(&mut self, slots: impl FnOnce() -> Vec<Slot>) -> Slot {
        let at = self.at;
        if at == self.taken.len() {
            self.slots.insert(at, slots());
        }
        let way = self.pick(self.slots[&at].len());
        self.slots[&at][way]
    }

    /// Prepares the next walk: changes the last choice that has an untried way. Returns false after the last walk.
    fn advance(&mut self) -> bool {
        self.at = 0;
        while let Some((way, count)) = self.taken.pop() {
            if way + 1 < count {
                self.taken.push((way + 1, count));
                return true;
            }
        }
        false
    }
}

/// Mistakes that the tests have to find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    None,
    /// Each record overwrites the one before.
    OneSlot,
    /// After a failed write to one slot, the next record overwrites the other slot, which has the last stored record.
    OtherSlotAfterFailure,
    /// The agent relies on the record that it has read, without writing it again.
    TrustWhatWasRead,
    NoSync,
    NoSyncOfTheDirectory,
    NoSyncOfTheNewFile,
    /// An agent writes to `council.new` while an earlier agent may still rename this file.
    NoLock,
    /// Without room for a new file, an agent reuses one to which an earlier agent may still write.
    ReuseLockedFile,
    /// It reuses one that an earlier agent may still replace.
    ReuseBeforeRename,
    /// It reads that file from the system's cache.
    ReuseFromCache,
}

struct File {
    /// What processes read.
    seen: [Slot; 2],
    /// What is on the disk itself.
    disk: [Slot; 2],
    /// What was written to each slot and not synced.
    unsynced: [Vec<Slot>; 2],
}

/// A step of an agent that has crashed. The kernel completes it later, unless the power is cut before.
struct Late {
    step: Step,
    /// The file that stays locked until the kernel has completed the step.
    lock: Option<usize>,
}

enum Step {
    /// A step that changes nothing.
    Open,
    Write {
        file: usize,
        at: usize,
        slot: Box<Slot>,
    },
    Sync {
        file: usize,
    },
    Rename,
    SyncDirectory,
}

struct SimDisk<'a> {
    choices: &'a mut Choices,
    cache: &'a mut Cache,
    flaw: Flaw,
    /// How many more faults may happen.
    faults: u32,
    files: Vec<File>,
    /// The index of the file `council`, as processes see it.
    name: Option<usize>,
    /// The index of the file `council.new`.
    new_name: Option<usize>,
    /// The index of the file that is `council` on the disk itself.
    name_on_disk: Option<usize>,
    /// The index of the open file.
    open: usize,
    /// The index of the file that the agent has locked.
    lock: Option<usize>,
    late: Option<Late>,
    /// The power is off.
    is_off: bool,
    /// The agent has crashed.
    is_dead: bool,
}

impl SimDisk<'_> {
    /// Chooses whether a step fails by an error, a power cut or a crash. If the step succeeds, the caller changes the
    /// simulated disk.
    fn step(&mut self, step: Step) -> Result<(), Errno> {
        if self.is_off || self.is_dead {
            return Err(Errno::EIO);
        }
        if self.late.is_some() && self.choices.pick(2) == 1 {
            self.catch_up();
        }
        // The last way is a crash. It is possible only if `late` has room for this step.
        let ways = if self.late.is_some() { 3 } else { 4 };
        match if self.faults == 0 { 0 } else { self.choices.pick(ways) } {
            0 => return Ok(()),
            1 => {}
            2 => self.is_off = true,
            _ => {
                self.is_dead = true;
                self.late = Some(Late { step, lock: self.lock });
            }
        }
        self.faults -= 1;
        Err(Errno::EIO)
    }

    /// Completes the step of an agent that has crashed.
    fn catch_up(&mut self) {
        match self.late.take().map(|late| late.step) {
            Some(Step::Write { file, at, slot }) => self.files[file].put(at, *slot),
            Some(Step::Sync { file }) => self.files[file].sync(),
            Some(Step::Rename) => self.name = self.new_name.take().or(self.name),
            Some(Step::SyncDirectory) => self.name_on_disk = self.name,
            Some(Step::Open) | None => {}
        }
    }

    /// Whether the step has failed by an error, not by a power cut or a crash.
    fn is_failure(&self, step: Result<(), Errno>) -> bool {
        step.is_err() && !self.is_off && !self.is_dead
    }

    /// Whether an agent that has crashed still has the lock of this file.
    fn is_locked(&self, file: Option<usize>) -> bool {
        file.is_some() && self.late.as_ref().is_some_and(|late| late.lock == file)
    }

    fn file(&mut self) -> &mut File {
        &mut self.files[self.open]
    }

    fn load(&mut self) -> Result<Option<Found>, Refusal> {
        let Some(name) = self.name else { return Ok(None) };
        let slots = &self.files[name].seen;
        if !self.cache.found.contains_key(slots) {
            self.cache.found.insert(*slots, Found::of(slots));
        }
        self.cache.found[slots].clone().map(Some)
    }

    /// Cuts the power, and switches it on again. Each slot then has its synced content, an unsynced write, or a mixture
    /// of two of them.
    fn cut_power(&mut self) {
        if self.name != self.name_on_disk && self.choices.pick(2) == 1 {
            self.name_on_disk = self.name;
        }
        self.name = self.name_on_disk;
        self.new_name = self.new_name.filter(|new| Some(*new) != self.name);
        (self.is_off, self.late) = (false, None);
        for (at, file) in self.files.iter_mut().enumerate() {
            for slot in 0..2 {
                let mut contents = std::mem::take(&mut file.unsynced[slot]);
                // Only the file that can still be read matters.
                if Some(at) == self.name {
                    contents.push(file.disk[slot]);
                    file.disk[slot] = self.choices.pick_slot(|| mixtures(&contents));
                }
                file.seen[slot] = file.disk[slot];
            }
        }
    }
}

/// Returns `contents` and all mixtures of two of them, without duplicates. A mixture is what a torn write leaves: the
/// first bytes of one slot, and the rest of another.
fn mixtures(contents: &[Slot]) -> Vec<Slot> {
    let mut mixtures = contents.to_vec();
    for first in contents {
        for second in contents {
            let chunks = first.chunks(64).zip(second.chunks(64)).enumerate();
            // Only a tear right after a differing byte gives a new mixture. Equal chunks are skipped to save time.
            for (chunk, _) in chunks.filter(|(_, (one, other))| one != other) {
                let differs = |at: &usize| first[*at] != second[*at];
                let bytes = (64 * chunk..64 * (chunk + 1)).filter(differs);
                mixtures.extend(bytes.map(|at| torn(first, second, at + 1)));
            }
        }
    }
    mixtures.sort_unstable();
    mixtures.dedup();
    mixtures
}

fn torn(first: &Slot, second: &Slot, at: usize) -> Slot {
    let mut slot = *second;
    slot[..at].copy_from_slice(&first[..at]);
    slot
}

impl File {
    fn put(&mut self, at: usize, slot: Slot) {
        self.seen[at] = slot;
        self.unsynced[at].push(slot);
    }

    /// Writes only what was written since the last sync, even if that sync has failed.
    fn sync(&mut self) {
        for at in (0..2).filter(|at| !self.unsynced[*at].is_empty()) {
            self.disk[at] = self.seen[at];
        }
        self.unsynced = [vec![], vec![]];
    }

    /// Applies one of the states that a failed sync may leave.
    fn fail_to_sync(&mut self, outcome: usize) {
        for at in 0..2 {
            match outcome {
                // The kernel tries again later. In all other cases, it does not.
                0 => continue,
                // All new bytes are on the disk.
                1 => self.disk[at] = self.seen[at],
                // Only the first half of the new bytes is on the disk. Processes still read all of them.
                2 => self.disk[at] = torn(&self.seen[at], &self.disk[at], HALF),
                // No new byte is on the disk. Processes still read the new bytes.
                3 => {}
                // No new byte is on the disk. Processes read the old bytes again.
                _ => self.seen[at] = self.disk[at],
            }
            self.unsynced[at].clear();
        }
    }
}

impl Disk for SimDisk<'_> {
    fn has_reserve(&mut self) -> bool {
        self.name.is_none() || self.choices.pick(2) == 0
    }

    fn open(&mut self) -> Result<(), Errno> {
        self.lock = None;
        self.step(Step::Open)?;
        self.open = self.name.expect("the file exists");
        if self.is_locked(self.name) && self.flaw != Flaw::ReuseLockedFile {
            return Err(Errno::EAGAIN);
        }
        self.lock = self.name;
        Ok(())
    }

    fn open_alone(&mut self) -> Result<(), Errno> {
        self.lock = None;
        self.step(Step::Open)?;
        if self.is_locked(self.new_name) && self.flaw != Flaw::ReuseBeforeRename {
            return Err(Errno::EAGAIN);
        }
        self.open()
    }

    fn read(&mut self) -> Result<[Slot; 2], Errno> {
        self.step(Step::Open)?;
        let keeps_cache = self.flaw == Flaw::ReuseFromCache;
        let file = self.file();
        for at in (0..2).filter(|at| file.unsynced[*at].is_empty() && !keeps_cache) {
            file.seen[at] = file.disk[at];
        }
        Ok(file.seen)
    }

    fn create(&mut self) -> Result<(), Errno> {
        self.lock = None;
        self.step(Step::Open)?;
        if self.is_locked(self.new_name) && self.flaw != Flaw::NoLock {
            return Err(Errno::EAGAIN);
        }
        self.open = self.new_name.unwrap_or(self.files.len());
        (self.new_name, self.lock) = (Some(self.open), Some(self.open));
        if self.open == self.files.len() {
            let nothing = [[0; SLOT_BYTES]; 2];
            self.files.push(File { seen: nothing, disk: nothing, unsynced: [vec![], vec![]] });
        }
        Ok(())
    }

    fn write(&mut self, offset: u32, slot: &Slot) -> Result<(), Errno> {
        // The records have to survive these faults without their mirrors.
        let Some(at) = OFFSETS.iter().position(|o| *o == offset) else { return Ok(()) };
        let step = self.step(Step::Write { file: self.open, at, slot: Box::new(*slot) });
        if step.is_ok() {
            self.file().put(at, *slot);
        } else if self.is_failure(step) && self.choices.pick(2) == 1 {
            let half = torn(slot, &self.file().seen[at], HALF);
            self.file().put(at, half);
        }
        step
    }

    fn sync(&mut self) -> Result<(), Errno> {
        let step = self.step(Step::Sync { file: self.open });
        let is_left_out = match self.flaw {
            Flaw::NoSync => true,
            Flaw::NoSyncOfTheNewFile => self.new_name == Some(self.open),
            _ => false,
        };
        if step.is_ok() && !is_left_out {
            self.file().sync();
        }
        if self.is_failure(step) {
            let outcome = self.choices.pick(5);
            self.file().fail_to_sync(outcome);
        }
        step
    }

    fn rename(&mut self) -> Result<(), Errno> {
        self.step(Step::Rename)?;
        // The late step of an earlier agent may have renamed the file.
        self.name = Some(self.new_name.take().ok_or(Errno::ENOENT)?);
        Ok(())
    }

    fn sync_directory(&mut self) -> Result<(), Errno> {
        let step = self.step(Step::SyncDirectory);
        let is_synced = step.is_ok() && self.flaw != Flaw::NoSyncOfTheDirectory;
        if is_synced || self.is_failure(step) && self.choices.pick(2) == 1 {
            self.name_on_disk = self.name;
        }
        step
    }
}

/// Where a failed write or sync tears a slot: the record is new, but the checksum is old.
const HALF: usize = SLOT_BYTES / 2;

/// The order in which an agent uses the slots. Some flaws change it.
struct Agent {
    next_write: NextWrite,
    flaw: Flaw,
    /// Where the next record goes if the flaw changes the order.
    place: Place,
}

impl Agent {
    fn start(disk: &SimDisk<'_>, last: u64) -> Self {
        let place = match disk.name {
            Some(name) if disk.flaw == Flaw::TrustWhatWasRead => {
                let is_last = sequence(&disk.files[name].seen[0]) == last;
                Place::Slot(usize::from(is_last))
            }
            _ => Place::NewFile,
        };
        Self { next_write: NextWrite::after(last), flaw: disk.flaw, place }
    }

    fn next(&mut self) -> (u64, Place) {
        let (sequence, place) = (self.next_write.next_sequence(), self.next_write.place);
        let changes_order = matches!(
            self.flaw,
            Flaw::OneSlot | Flaw::OtherSlotAfterFailure | Flaw::TrustWhatWasRead
        );
        (sequence, if changes_order { self.place } else { place })
    }

    fn finish_write(&mut self, free_slot: Option<usize>) {
        self.next_write.finish(free_slot);
        let synced = free_slot.is_some();
        self.place = match self.place {
            _ if !synced && self.flaw != Flaw::OtherSlotAfterFailure => Place::NewFile,
            Place::NewFile if !synced => Place::NewFile,
            Place::Slot(0) if self.flaw != Flaw::OneSlot => Place::Slot(1),
            _ => Place::Slot(0),
        };
    }
}

/// What an agent has found on the disk at its start.
#[derive(Clone)]
struct Found {
    sequence: u64,
    record: Record,
}

impl Found {
    fn of(slots: &[Slot; 2]) -> Result<Self, Refusal> {
        let (slot, sequence) = newest(slots.each_ref())?;
        Ok(Self { sequence, record: super::super::slot::record(slot).ok_or(Refusal::Damaged)? })
    }
}

/// Many walks write and read the same slots. Without this cache, their checksums would take most of the time.
#[derive(Default)]
struct Cache {
    /// The slot for a sequence number and the term of a record. Records with equal terms are equal.
    encoded: BTreeMap<(u64, Term), Slot>,
    found: BTreeMap<[Slot; 2], Result<Found, Refusal>>,
}

impl Cache {
    fn slot(&mut self, sequence: u64, record: &Record) -> Slot {
        let key = (sequence, record.term);
        *self.encoded.entry(key).or_insert_with(|| encode(&OWNER, sequence, record))
    }
}

/// The records that an agent may find at its start.
struct Ledger {
    /// The last record that was reported as stored.
    safe: Option<Record>,
    /// The records that agents have begun to write since then.
    later: Vec<Record>,
}

impl Ledger {
    fn allows(&self, found: Option<&Found>) -> bool {
        match found.map(|found| &found.record) {
            Some(record) => self.safe.as_ref() == Some(record) || self.later.contains(record),
            None => self.safe.is_none(),
        }
    }
}

/// Runs the agents on a disk that may have a `file` already, and cuts the power at the end. Returns whether the ledger allowed everything that was found.
fn walk(
    choices: &mut Choices,
    cache: &mut Cache,
    flaw: Flaw,
    faults: u32,
    file: Option<[Slot; 2]>,
) -> bool {
    let mut disk = SimDisk {
        choices,
        cache,
        flaw,
        faults,
        files: Vec::from_iter(file.map(|it| File {
            seen: it,
            disk: it,
            unsynced: [vec![], vec![]],
        })),
        name: file.map(|_| 0),
        new_name: None,
        name_on_disk: file.map(|_| 0),
        open: 0,
        lock: None,
        late: None,
        is_off: false,
        is_dead: false,
    };
    let mut ledger = Ledger { safe: disk.load().unwrap().map(|found| found.record), later: vec![] };
    let mut term = 0;
    for _ in 0..AGENTS {
        let Ok(found) = disk.load() else { return false };
        if !ledger.allows(found.as_ref()) {
            return false;
        }
        disk.is_dead = false;
        run_agent(&mut disk, &mut ledger, &mut term, found);
        if disk.is_off {
            disk.cut_power();
        }
    }
    disk.cut_power();
    disk.load().is_ok_and(|found| ledger.allows(found.as_ref()))
}

/// Runs one agent until its last record, a crash or a power cut.
fn run_agent(disk: &mut SimDisk<'_>, ledger: &mut Ledger, term: &mut u64, found: Option<Found>) {
    let sequence = found.as_ref().map_or(0, |found| found.sequence);
    let mut agent = Agent::start(disk, sequence);
    // The found record may be only in the cache of the system, so the agent first stores it again.
    let mut unconfirmed = found.map(|found| found.record);
    if disk.flaw == Flaw::TrustWhatWasRead {
        ledger.safe = unconfirmed.take().or(ledger.safe.take());
    }
    for _ in 0..WRITES {
        let next = unconfirmed.clone().unwrap_or_else(|| {
            *term += 1;
            record(*term)
        });
        ledger.later.push(next.clone());
        let (sequence, place) = agent.next();
        let slot = disk.cache.slot(sequence, &next);
        let written = write(disk, place, &slot);
        if disk.is_off || disk.is_dead {
            return;
        }
        agent.finish_write(written.ok());
        if written.is_ok() {
            unconfirmed = None;
            ledger.later.clear();
            ledger.safe = Some(next);
        }
        // The agent may also crash between two writes.
        if disk.faults > 0 && disk.choices.pick(2) == 1 {
            disk.faults -= 1;
            return;
        }
    }
}

/// Runs walks with all choices, up to the first bad walk. Returns the number of walks, and whether all were good.
fn walk_all(flaw: Flaw, faults: u32, file: Option<[Slot; 2]>) -> (u32, bool) {
    let (mut choices, mut cache) = (Choices::default(), Cache::default());
    let mut walks = 0;
    loop {
        walks += 1;
        if !walk(&mut choices, &mut cache, flaw, faults, file) {
            return (walks, false);
        }
        if !choices.advance() {
            return (walks, true);
        }
    }
}

#[test]
fn stored_record_survives_any_two_power_cuts_errors_or_crashes() {
    let (walks, good) = walk_all(Flaw::None, 2, None);
    assert!(good, "walk {walks}");
    assert!(walks > 10_000, "{walks}");
}

#[test]
fn record_of_format_1_survives_any_fault_in_the_first_writes_of_format_2() {
    let bytes = fixture("voter-1");
    let file = OFFSETS.map(|at| bytes[at as usize..][..SLOT_BYTES].try_into().unwrap());
    let (walks, good) = walk_all(Flaw::None, 1, Some(file));
    assert!(good && walks > 100, "walk {walks}");
}

#[test]
fn every_omitted_safeguard_loses_a_record() {
    for flaw in [
        Flaw::OneSlot,
        Flaw::OtherSlotAfterFailure,
        Flaw::TrustWhatWasRead,
        Flaw::NoSync,
        Flaw::NoSyncOfTheDirectory,
        Flaw::NoSyncOfTheNewFile,
        Flaw::NoLock,
        Flaw::ReuseLockedFile,
        Flaw::ReuseBeforeRename,
        Flaw::ReuseFromCache,
    ] {
        // Walks with one fault are few, and find most flaws.
        assert!((1..=2).any(|faults| !walk_all(flaw, faults, None).1), "{flaw:?} is not found");
    }
}
