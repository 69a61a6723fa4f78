//! The file `council` in the state directory, with the record that a voter must not forget. A vote or an
//! acknowledgement leaves the node only when the record is on the disk. The reasons for the design are in
//! `docs/decisions/council.md`.
//!
//! A [`Helper`] writes the file, so that the agent's loop never waits for the disk. The file has two slots, which are
//! written in turn. [`slot`] encodes a record, and [`disk`] writes it.

mod clock_id;
mod disk;
mod slot;
#[cfg(test)]
mod tests;

use core::fmt;
use std::os::fd::BorrowedFd;

use midge::council::{Constants, NOBODY, Past, Record, Term};
use midge::{Address, Duration, Instant};
use nix::errno::Errno;

use crate::helper::{self, Helper, Work, error_byte};
use crate::os::{self, Reason};
use crate::poll::{Events, Poll, Token};
use crate::socket::Socket;
use clock_id::ClockId;
use disk::{Content, Disk as _, Files, NextWrite, Place};
pub(crate) use slot::{ClaimNotes, Offer, StoredVoters, VotingAddresses};
pub use slot::{NewId, Owner, Refusal};
use slot::{SLOT_BYTES, Slot};

/// A disk is slow if a write takes longer than this. Such a write delays elections.
const SLOW: Duration = Duration::from_millis(1_000);

/// A disk is stalled if a write takes longer than this.
const STALL: Duration = Duration::from_millis(5_000);

/// The pause between a failed write and the next attempt.
const RETRY: Duration = Duration::from_millis(1_000);

/// The record is copied to the other slot when it has not changed for this long, and for the time of
/// [`WRITES_OF_AN_ELECTION`]. Copying it sooner could delay an election, because nothing else can be stored until the
/// copy is complete.
const COPY_AFTER: Duration = Duration::from_secs(10);
const WRITES_OF_AN_ELECTION: u32 = 3;

/// Why the node cannot vote now: the newest record is not on the disk yet, or the disk cannot store the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Trouble {
    /// A write has been under way for more than a second. The node can vote as soon as the write ends.
    Slow,
    /// A write has been under way for more than five seconds. No other write starts before it ends.
    Stalled,
    /// The disk is full, read-only, gone or broken. The agent tries again once a second.
    Failed(Errno),
    /// The process that writes to the disk was killed. The agent tries again in a second.
    Killed,
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Slow => {
                f.write_str("the disk is slow: a write takes over 1 s, which delays elections")
            }
            Self::Stalled => f.write_str("the disk does not answer"),
            Self::Failed(Errno::ENOENT) => f.write_str(
                "--state-dir, or a file in it, was removed; if this lasts, start midge again",
            ),
            Self::Failed(Errno::EACCES) => f.write_str(
                "Permission denied; the agent's user needs access to --state-dir, and to all its files, `council.new` among them",
            ),
            Self::Failed(Errno::EAGAIN) => f.write_str(
                "the limit for processes is reached (ulimit -u, TasksMax=), or an earlier agent still writes",
            ),
            Self::Failed(error) => Reason(*error).fmt(f),
            Self::Killed => f.write_str("the process that writes to the disk was killed"),
        }
    }
}

/// These numbers in [`Work::kind`] stand for [`Place::NewFile`] and [`Place::Found`]. Any other one is that of a slot.
const NEW_FILE: u8 = u8::MAX;
const FOUND: u8 = u8::MAX - 1;

/// The work of a helper: writes a slot or a new file, and sends the error number (errno) to the agent, or 0 if there is
/// no error. A second byte is 1 if the helper could not reserve the space for the next new file. A third one
/// is the slot that the next write may overwrite. A fourth one is 1 if only one sector has the record.
fn write(socket: &Socket, work: &Work<'_>) {
    let (Some(directory), Ok(slot)) = (work.directory, work.input.try_into()) else { return };
    let place = match work.kind {
        NEW_FILE => Place::NewFile,
        FOUND => Place::Found,
        at => Place::Slot(at.into()),
    };
    let mut files = Files::new(directory, socket);
    let answer = match disk::write(&mut files, place, slot) {
        // The record is safe even if there is no space for the reserve. The next write tries again.
        Ok(free_slot) => {
            [0, (!files.has_reserve()).into(), free_slot as u8, files.lacks_far_mirror.into()]
        }
        Err(error) => [error_byte(error), 0, 0, 0],
    };
    let _ = socket.send(&answer);
}

/// The addresses of the node that wrote the file in this directory, if that node is a voter.
#[inline(never)]
pub(crate) fn voting_addresses(directory: BorrowedFd<'_>) -> Option<VotingAddresses> {
    let slots = disk::read(directory).ok()??.slots;
    let (slot, _) = slot::newest(slots.each_ref()).ok()?;
    voter(slot).map(|(addresses, _)| addresses)
}

/// The addresses and the record in a valid slot, if they are those of a voter.
fn voter(slot: &Slot) -> Option<(VotingAddresses, Record)> {
    let record = slot::record(slot)?;
    // Each founder with `--bootstrap-members` first stores a state of term 0. That state makes nobody a voter.
    let has_vote =
        record.state.id.term > Term::ZERO && record.state.configuration.contains(record.node);
    has_vote.then(|| (slot::addresses(slot), record))
}

/// The file, and the write that is under way.
#[derive(Debug)]
pub struct CouncilFile {
    /// The node that the next record names as the owner of the file.
    pub(crate) owner: Owner,
    /// Starts a helper, as a process or as a thread.
    pub(crate) start_helper: helper::Start,
    /// An earlier address of the owner. When the machine has this address again, the owner returns to it with its vote.
    former: Option<Address>,
    /// The owner is away from its vote, so each write keeps the addresses that the file has.
    pub(crate) keeps_addresses: bool,
    /// If no helper can start, [`run`](Self::run) writes by itself, and waits for the disk.
    pub(crate) may_block: bool,
    /// The notes that were read, or that the next write stores.
    notes: ClaimNotes,
    /// `former` or the notes have changed since the last write began.
    has_changed: bool,
    next_write: NextWrite,
    helper: Option<Helper>,
    /// The number of the change that the helper writes.
    change: u64,
    /// A change that only one sector has. It is not reported yet.
    unmirrored: Option<u64>,
    started_at: Instant,
    has_answered: bool,
    retry_at: Instant,
    /// When [`run`](Self::run) is due.
    due: Instant,
    trouble: Option<Trouble>,
    errors: u32,
    /// The last write could not reserve space. So an agent may be unable to replace the file.
    pub(crate) lacks_reserve: bool,
    /// One of the two slots was damaged when the file was read.
    pub(crate) had_damaged_slot: bool,
    /// The content of the slot that was read or written last. A copy goes to the other slot, so that a bad sector loses
    /// no vote.
    last: Slot,
    /// When `last` is copied; [`Instant::FAR_FUTURE`] if both slots have the last record.
    copy_at: Instant,
    /// The write that is under way confirms no change of the record.
    is_copying: bool,
    /// A write has succeeded since the agent's start. The adoption of a file is no write.
    has_written: bool,
}

impl CouncilFile {
    /// The file of this owner, which has not been read yet.
    #[must_use]
    pub const fn new(owner: Owner) -> Self {
        Self {
            owner,
            start_helper: helper::fork,
            former: None,
            keeps_addresses: false,
            may_block: false,
            notes: ClaimNotes::NONE,
            has_changed: false,
            next_write: NextWrite::after(0),
            helper: None,
            change: 0,
            unmirrored: None,
            started_at: Instant::ZERO,
            has_answered: false,
            retry_at: Instant::ZERO,
            due: Instant::FAR_FUTURE,
            trouble: None,
            errors: 0,
            lacks_reserve: false,
            had_damaged_slot: false,
            last: [0; SLOT_BYTES],
            copy_at: Instant::FAR_FUTURE,
            is_copying: false,
            has_written: false,
        }
    }

    /// Call this when the node starts again at this address. The node then counts the changes of its record from 1
    /// again. A write that is under way gets the number 0, so that it confirms none of the new changes.
    pub(crate) fn begin_again(&mut self, address: Address) {
        self.owner.address = address;
        (self.change, self.unmirrored) = (0, None);
    }

    /// Sets the earlier address to which the owner returns with its vote. [`run`](Self::run) then writes a record with
    /// this address. Call this only if the owner has written a record, or has one to write.
    pub(crate) fn set_former(&mut self, now: Instant, former: Option<Address>) {
        if former != self.former {
            (self.former, self.copy_at, self.has_changed) = (former, now, true);
        }
    }

    pub(crate) const fn notes(&self) -> ClaimNotes {
        self.notes
    }

    /// Sets the notes for the next write. What the node knows of the claim, of ends and of releases can change without
    /// the record, and then gets a write of its own. Call this only if the owner has written a record, or has one to
    /// write.
    pub(crate) fn set_notes(&mut self, now: Instant, notes: ClaimNotes) {
        let ClaimNotes { predecessor, first_founder, offer, past, .. } = self.notes;
        let Past { releases, constants, promise, reached, .. } = notes.past;
        // The next version alone is not worth a write on each member. A missed one may have had other constants.
        let (before, id) = (past.constants.id, constants.id);
        let has_missed = id.term == before.term && id.seq > before.seq.saturating_add(1);
        if (notes.predecessor, notes.offer, notes.past)
            != (predecessor, offer, Past { releases, constants, promise, reached, ..past })
            || ![0, first_founder].contains(&notes.first_founder)
            || has_missed
            // Otherwise the node would take an overtaken council for a successor after a power cut.
            || reached.generation() > past.reached.generation()
            // Otherwise a recovery after a power cut would wait for the longer promise.
            || constants.constants.promise_ms < past.constants.constants.promise_ms
            || notes.past != past && self.has_less_than(&notes.past)
            || self.has_outdated_clock()
        {
            (self.copy_at, self.has_changed) = (now, true);
        } else if releases != past.releases
            || id.term != before.term
            || promise.promise_ms != past.promise.promise_ms
            || constants.constants != past.constants.constants
        {
            // An election may need the disk now. The next record stores the releases before any lease rests on them.
            self.copy_at = self.copy_at.min(now + COPY_AFTER);
        }
        self.notes = notes;
    }

    /// Whether the last write has stored a shorter promise, a shorter lease or a lower drift limit than this `past`
    /// has. A recovery with those values could lead too soon.
    fn has_less_than(&self, past: &Past) -> bool {
        let Some(record) = slot::record(&self.last) else { return false };
        let stored = ClaimNotes::decode(&self.last).past;
        let limits = |it: Constants, promise_ms: u32| {
            [it.promise_ms.max(promise_ms), it.lease_ms, it.drift_ppm]
        };
        let [wanted, noted] =
            [past, &stored].map(|it| limits(it.constants.constants, it.promise.promise_ms));
        let recorded = limits(record.state.constants, 0);
        wanted
            .into_iter()
            .zip(noted)
            .zip(recorded)
            .any(|((wanted, noted), recorded)| wanted > noted.max(recorded))
    }

    /// Whether the last write has stored a time, and the Unix time has been set since.
    fn has_outdated_clock(&self) -> bool {
        if self.notes.past.other_founder == NOBODY {
            return false;
        }
        let ClaimNotes { past, clock, .. } = ClaimNotes::decode(&self.last);
        past.other_founder != NOBODY && clock.has_moved()
    }

    /// The addresses and the record that were read or written last, if they are those of a voter.
    pub(crate) fn voter(&self) -> Option<(VotingAddresses, Record)> {
        voter(&self.last)
    }

    /// Reads the file in this directory, and waits for the disk. The caller must have locked the directory. Call
    /// this before the first write.
    ///
    /// Returns the record if there is one, and a [`NewId`] if the node needs a new id. The record may be only in the
    /// cache of the system, so pass it to [`run`](Self::run) before the node relies on it.
    ///
    /// # Errors
    /// [`Refusal`]: the agent must not start with this file, which stays as it is.
    pub fn read(
        &mut self,
        directory: BorrowedFd<'_>,
    ) -> Result<(Option<Record>, Option<NewId>), Refusal> {
        let Some(Content { slots, has_damaged_slot }) = disk::read(directory)? else {
            return Ok((None, Some(NewId::NoFile)));
        };
        let (slot, sequence) = slot::newest(slots.each_ref())?;
        self.next_write = NextWrite::after(sequence);
        self.last = *slot;
        self.notes = ClaimNotes::decode(slot);
        let ClaimNotes { past, clock, .. } = &mut self.notes;
        past.other_read_at = clock.convert(past.other_read_at, ClockId::of(past));
        self.had_damaged_slot = has_damaged_slot;
        let why = slot::check_owner(slot, &self.owner)?;
        Ok((Some(slot::record(slot).ok_or(Refusal::Damaged)?), why))
    }

    /// Writes the record `wanted` as soon as no other write is under way. When a record is on the disk, returns the
    /// number of its change, once.
    ///
    /// `wanted` is the newest record with the number of its change, or `None` if that record is on the disk.
    ///
    /// Call `run` when there is a new record, when `poll` reports the token, and at
    /// [`poll_timeout`](Self::poll_timeout). If `run` returns a change, call it again.
    #[must_use]
    pub fn run(
        &mut self,
        now: Instant,
        poll: &Poll,
        token: Token,
        directory: BorrowedFd<'_>,
        wanted: Option<(u64, &Record)>,
    ) -> Option<u64> {
        let written = self.read_answer(now);
        if self.helper.is_some() {
            // A slow copy delays nothing until there is a new record.
            let is_awaited = !self.has_answered && (wanted.is_some() || !self.is_copying);
            self.due = if is_awaited { self.check_progress(now) } else { Instant::FAR_FUTURE };
            return written;
        }
        self.due = if wanted.is_some() { self.retry_at } else { self.copy_at };
        if written.is_some() || now < self.due {
            return written;
        }
        let mut next = self.last;
        let (owner, former) = self.next_owner();
        self.is_copying = wanted.is_none();
        if let Some((change, record)) = wanted {
            self.change = change;
            if !slot::encode(&mut next, &owner, record) {
                self.fail(now, Trouble::Failed(Errno::EFBIG));
                return None;
            }
        }
        let notes = if self.next_write.place == Place::Found {
            // A node takes a missing first term from its record. A write for it would delay an election.
            let ClaimNotes { first_term, clock, .. } = ClaimNotes::decode(&self.last);
            ClaimNotes { first_term, clock, ..self.notes }
        } else {
            ClaimNotes { clock: ClockId::of(&self.notes.past), ..self.notes }
        };
        notes.encode(&mut next);
        slot::complete(&mut next, self.next_write.next_sequence(), former);
        // Nothing is written to a file before the record in it is known to be on the disk.
        if self.next_write.place != Place::Found {
            self.last = next;
        }
        self.has_changed = !slot::has_same_content(&next, &self.last);
        self.is_copying |= self.has_changed;
        self.begin(now, poll, token, directory);
        None
    }

    /// The owner that the next write names, and its former address.
    fn next_owner(&self) -> (Owner, Option<Address>) {
        match slot::addresses(&self.last).split_last().filter(|_| self.keeps_addresses) {
            Some((&address, former)) => (Owner { address, ..self.owner }, former.first().copied()),
            None => (self.owner, self.former),
        }
    }

    /// Copies the last record to the other slot now, because the agent exits. Blocks until the copy is on the disk or
    /// has failed, but for [`SLOW`] at most. Other events of `poll` are lost.
    pub(crate) fn finish(&mut self, poll: &mut Poll, token: Token, directory: BorrowedFd<'_>) {
        let (until, errors) = (os::now() + SLOW, self.errors);
        loop {
            let now = os::now();
            if self.copy_at != Instant::FAR_FUTURE {
                self.copy_at = now;
            }
            if self.run(now, poll, token, directory, None).is_some() {
                continue;
            }
            if self.helper.is_none() || self.errors != errors || now >= until {
                return;
            }
            // After an error, the next round waits again.
            let _ = poll.wait(&mut Events::new(), Some(until.since(now)));
        }
    }

    /// Updates `trouble`. Returns when to check again.
    fn check_progress(&mut self, now: Instant) -> Instant {
        let (slow_at, stalled_at) = (self.started_at + SLOW, self.started_at + STALL);
        if now < slow_at {
            return slow_at;
        }
        let is_stalled = now >= stalled_at;
        self.trouble = Some(if is_stalled { Trouble::Stalled } else { Trouble::Slow });
        if is_stalled { Instant::FAR_FUTURE } else { stalled_at }
    }

    /// When [`run`](Self::run) is due, even if `poll` does not report the token.
    #[must_use]
    pub const fn poll_timeout(&self) -> Instant {
        self.due
    }

    /// Why the node cannot vote now. A write that takes up to a second is no trouble.
    #[must_use]
    pub const fn trouble(&self) -> Option<Trouble> {
        self.trouble
    }

    /// Whether the disk has shown since the agent's start that it can be written.
    pub(crate) const fn has_written(&self) -> bool {
        self.has_written
    }

    /// Copies the record now if nothing has been written yet, and no write has failed.
    pub(crate) fn try_disk(&mut self, now: Instant) {
        if !self.has_written && self.errors == 0 && self.copy_at != Instant::FAR_FUTURE {
            self.copy_at = now;
        }
    }

    /// The number of failed writes, copies included.
    #[must_use]
    pub const fn errors(&self) -> u32 {
        self.errors
    }

    /// Starts a helper that writes `last` to the next place.
    fn begin(&mut self, now: Instant, poll: &Poll, token: Token, directory: BorrowedFd<'_>) {
        let place = self.next_write.place;
        let kind = match place {
            Place::NewFile => NEW_FILE,
            Place::Found => FOUND,
            Place::Slot(at) => at as u8,
        };
        let directory = Some(directory);
        let work = Work { run: write, kind, directory, input: &self.last };
        let start = |how| Helper::start(how, poll, token, &work);
        let in_place = |error| if self.may_block { start(helper::IN_PLACE) } else { Err(error) };
        match start(self.start_helper).or_else(in_place) {
            Ok(helper) => {
                self.helper = Some(helper);
                self.started_at = now;
                self.has_answered = false;
                self.due = now + SLOW;
                self.copy_at = match place {
                    Place::NewFile => Instant::FAR_FUTURE,
                    Place::Slot(_) if self.is_copying => Instant::FAR_FUTURE,
                    Place::Slot(_) | Place::Found => now + COPY_AFTER,
                };
            }
            Err(error) => self.fail(now, Trouble::Failed(error)),
        }
    }

    /// Reads the answer of the helper; returns the change that is on the disk now.
    fn read_answer(&mut self, now: Instant) -> Option<u64> {
        let mut written = None;
        // The helper closes its socket right after its answer. One event may report both, so the loop goes on until
        // nothing is left to read.
        while let Some(helper) = &self.helper {
            let mut answer = [0; 4];
            match helper.read(&mut answer) {
                Ok(0) => {
                    self.helper = None;
                    if !self.has_answered {
                        self.fail(now, Trouble::Killed);
                    }
                }
                Ok(_) => {
                    self.has_answered = true;
                    if answer[0] == 0 {
                        self.lacks_reserve = answer[1] != 0;
                        self.has_written |= self.next_write.place != Place::Found;
                        self.next_write.finish(Some(answer[2].into()));
                        if self.copy_at != Instant::FAR_FUTURE {
                            let write_time = now.since(self.started_at);
                            let pause = if self.has_changed { Duration::ZERO } else { COPY_AFTER };
                            self.copy_at = now + pause + write_time.times(WRITES_OF_AN_ELECTION);
                        }
                        self.trouble = None;
                        written =
                            if self.is_copying { None } else { self.note_stored(answer[3] != 0) };
                    } else if self.next_write.place == Place::Found {
                        // This is no fault of the disk. If that has one, the new file shows it.
                        self.next_write.finish(None);
                        self.copy_at = now;
                    } else {
                        self.fail(now, Trouble::Failed(Errno::from_raw(answer[0].into())));
                    }
                }
                Err(_) => break,
            }
        }
        written
    }

    /// A write has stored the newest change. Returns the change that no bad sector can take back any more. Without a
    /// far mirror, that needs the next write, which goes to the other slot.
    fn note_stored(&mut self, lacks_far_mirror: bool) -> Option<u64> {
        let earlier = self.unmirrored.take();
        if lacks_far_mirror && earlier != Some(self.change) {
            self.unmirrored = Some(self.change);
            return earlier;
        }
        Some(self.change)
    }

    fn fail(&mut self, now: Instant, trouble: Trouble) {
        self.errors = self.errors.saturating_add(1);
        // After a failed copy to a slot, the node can still vote: the next record goes to a new file. If a copy to a
        // new file fails, the disk would not store the next record either.
        if !self.is_copying || self.next_write.place == Place::NewFile {
            self.trouble = Some(trouble);
        }
        self.next_write.finish(None);
        self.due = now + RETRY;
        if self.is_copying {
            self.copy_at = self.due;
        } else {
            self.retry_at = self.due;
        }
    }
}
