//! The file `council` in the state directory, with the record that a voter must not forget. A vote or an
//! acknowledgement leaves the node only when the record is on the disk.
//!
//! A helper writes the file, so that the agent's loop never waits for the disk. The file has two slots, which are
//! written in turn. `slot` encodes a record, and `disk` writes it.

mod disk;
mod format_1;
mod slot;
#[cfg(test)]
mod tests;

use core::fmt;
use std::os::fd::BorrowedFd;

use midge::council::Record;
use midge::{Address, Duration, Instant};
use nix::errno::Errno;

use crate::sys::helper::{self, Helper, Work, error_byte};
use crate::sys::os::Reason;
use crate::sys::poll::{Poll, Token};
use crate::sys::socket::Socket;
use disk::{Content, Disk as _, Files, NextWrite, Place};
pub use slot::NewId;
use slot::Slot;
pub(crate) use slot::{Owner, Refusal};

/// A disk is slow if a write takes longer than this. Such a write delays elections.
const SLOW: Duration = Duration::from_millis(1_000);

/// A disk is stalled if a write takes longer than this.
const STALL: Duration = Duration::from_millis(5_000);

/// The pause between a failed write and the next attempt.
const RETRY: Duration = Duration::from_millis(1_000);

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

/// This number in [`Work::kind`] stands for [`Place::NewFile`]. Any other one is that of a slot.
const NEW_FILE: u8 = u8::MAX;

/// The work of a helper: writes a slot or a new file, and sends the error number (errno) to the agent, or 0 if there is
/// no error. A second byte is 1 if the helper could not reserve the space for the next new file. A third one is the
/// slot that the next write may overwrite.
fn write(socket: &Socket, work: &Work<'_>) {
    let (Some(directory), Ok(slot)) = (work.directory, work.input.try_into()) else { return };
    let place = if work.kind == NEW_FILE { Place::NewFile } else { Place::Slot(work.kind.into()) };
    let mut files = Files::new(directory, socket);
    let answer = match disk::write(&mut files, place, slot) {
        // The record is safe even if there is no space for the reserve. The next write tries again.
        Ok(free_slot) => [0, (!files.has_reserve()).into(), free_slot as u8],
        Err(error) => [error_byte(error), 0, 0],
    };
    let _ = socket.send(&answer);
}

/// The file, and the write that is under way.
#[derive(Debug)]
pub(crate) struct CouncilFile {
    /// The node that the next record names as the owner of the file.
    owner: Owner,
    /// Starts a helper, as a process or as a thread.
    start_helper: helper::Start,
    /// If no helper can start, [`run`](Self::run) writes by itself, and waits for the disk.
    pub(crate) may_block: bool,
    /// The newest slot that is known to be on the disk.
    last: Option<Slot>,
    /// The slot that the helper writes.
    pending: Option<Slot>,
    next_write: NextWrite,
    helper: Option<Helper>,
    /// The number of the change that the helper writes; `None` = it is from before the node's last start.
    change: Option<u64>,
    started_at: Instant,
    has_answered: bool,
    retry_at: Instant,
    /// When [`run`](Self::run) is due.
    due: Instant,
    trouble: Option<Trouble>,
    errors: u32,
    has_written: bool,
    /// The last write could not reserve space. So an agent may be unable to replace the file.
    pub(crate) lacks_reserve: bool,
    /// One of the two slots was damaged when the file was read.
    pub(crate) had_damaged_slot: bool,
}

impl CouncilFile {
    /// The file of this owner, which has not been read yet.
    pub(crate) const fn new(owner: Owner, start_helper: helper::Start) -> Self {
        Self {
            owner,
            start_helper,
            may_block: false,
            last: None,
            pending: None,
            next_write: NextWrite::after(0),
            helper: None,
            change: None,
            started_at: Instant::ZERO,
            has_answered: false,
            retry_at: Instant::ZERO,
            due: Instant::FAR_FUTURE,
            trouble: None,
            errors: 0,
            has_written: false,
            lacks_reserve: false,
            had_damaged_slot: false,
        }
    }

    /// Reads the file in this directory, and waits for the disk. The caller must have locked the directory. Call
    /// this before the first write.
    ///
    /// # Errors
    /// [`Refusal`]: the agent must not start with this file, which stays as it is.
    pub(crate) fn read(&mut self, directory: BorrowedFd<'_>) -> Result<(), Refusal> {
        let Some(Content { slots, has_damaged_slot }) = disk::read(directory)? else {
            return Ok(());
        };
        let (slot, sequence) = slot::newest(slots.each_ref())?;
        slot::is_of_cluster(slot, &self.owner).ok_or(Refusal::OtherCluster)?;
        slot::record(slot).ok_or(Refusal::Damaged)?;
        (self.last, self.next_write) = (Some(*slot), NextWrite::after(sequence));
        self.had_damaged_slot = has_damaged_slot;
        Ok(())
    }

    /// The address in the file, if the record there has a vote.
    pub(crate) fn voting_address(&self) -> Option<Address> {
        let slot = self.last.as_ref()?;
        slot::record(slot)?.has_vote().then(|| slot::address(slot))
    }

    /// Call this whenever the node starts. Returns the stored record, if any, and why it does not belong to a node at
    /// this address. The node counts its changes anew, so a write that is under way confirms none of them.
    pub(crate) fn begin(&mut self, address: Address) -> Option<(Record, Option<NewId>)> {
        (self.owner.address, self.change) = (address, None);
        let slot = self.last.as_ref()?;
        Some((slot::record(slot)?, slot::check_owner(slot, &self.owner)))
    }

    /// Writes the record `wanted` as soon as no other write is under way. When a record is on the disk, returns the
    /// number of its change, once.
    ///
    /// `wanted` is the newest record with the number of its change, or `None` if that record is on the disk.
    ///
    /// Call `run` when there is a new record, when `poll` reports the token, and at
    /// [`poll_timeout`](Self::poll_timeout). If `run` returns a change, call it again.
    #[must_use]
    pub(crate) fn run(
        &mut self,
        now: Instant,
        poll: &Poll,
        token: Token,
        directory: BorrowedFd<'_>,
        wanted: Option<(u64, &Record)>,
    ) -> Option<u64> {
        let written = self.read_answer(now);
        self.due = Instant::FAR_FUTURE;
        if self.helper.is_some() || written.is_some() {
            if !self.has_answered {
                self.due = self.check_progress(now);
            }
            return written;
        }
        let Some((change, record)) = wanted else {
            self.trouble = None;
            return None;
        };
        self.due = self.retry_at;
        if now >= self.retry_at {
            self.change = Some(change);
            let slot = slot::encode(&self.owner, self.next_write.next_sequence(), record);
            self.start_write(now, poll, token, directory, &slot);
            self.pending = Some(slot);
        }
        None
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
    pub(crate) const fn poll_timeout(&self) -> Instant {
        self.due
    }

    /// Why the node cannot vote now. A write that takes up to a second is no trouble.
    pub(crate) const fn trouble(&self) -> Option<Trouble> {
        self.trouble
    }

    /// Whether the disk has shown since the agent's start that it can be written.
    pub(crate) const fn has_written(&self) -> bool {
        self.has_written
    }

    /// The number of failed writes.
    pub(crate) const fn errors(&self) -> u32 {
        self.errors
    }

    /// Starts a helper that writes the slot to the next place.
    fn start_write(
        &mut self,
        now: Instant,
        poll: &Poll,
        token: Token,
        directory: BorrowedFd<'_>,
        slot: &Slot,
    ) {
        let kind = match self.next_write.place {
            Place::NewFile => NEW_FILE,
            Place::Slot(at) => at as u8,
        };
        let work = Work { run: write, kind, directory: Some(directory), input: slot };
        let start = |how| Helper::start(how, poll, token, &work);
        let in_place = |error| if self.may_block { start(helper::IN_PLACE) } else { Err(error) };
        match start(self.start_helper).or_else(in_place) {
            Ok(helper) => {
                (self.helper, self.has_answered) = (Some(helper), false);
                (self.started_at, self.due) = (now, now + SLOW);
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
            let mut answer = [0; 3];
            match (helper.read(&mut answer), answer) {
                (Ok(0), _) => {
                    self.helper = None;
                    if !self.has_answered {
                        self.fail(now, Trouble::Killed);
                    }
                }
                (Ok(_), [0, lacks_reserve, free_slot]) => {
                    (self.has_answered, self.has_written, self.trouble) = (true, true, None);
                    self.lacks_reserve = lacks_reserve != 0;
                    self.next_write.finish(Some(free_slot.into()));
                    (self.last, written) = (self.pending, self.change);
                }
                (Ok(_), [error, ..]) => {
                    self.has_answered = true;
                    self.fail(now, Trouble::Failed(Errno::from_raw(error.into())));
                }
                (Err(_), _) => break,
            }
        }
        written
    }

    fn fail(&mut self, now: Instant, trouble: Trouble) {
        (self.errors, self.trouble) = (self.errors.saturating_add(1), Some(trouble));
        self.next_write.finish(None);
        self.retry_at = now + RETRY;
        self.due = self.retry_at;
    }
}
