//! Reads and writes the file `council`. The agent starts a helper process for each write.

use std::ffi::CStr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use nix::errno::Errno;
use nix::fcntl::{OFlag, PosixFadviseAdvice, openat, posix_fadvise, renameat};
use nix::sys::stat::{Mode, fstat};
use nix::unistd::{UnlinkatFlags, Whence, fdatasync, fsync, lseek, unlinkat};

use super::slot::{Refusal, SLOT_BYTES, Slot, is_valid, sequence};
use crate::sys::files::{lock, read_bytes, sync_directory};
use crate::sys::os;
use crate::sys::socket::Socket;

const NAME: &CStr = c"council";
const NEW_NAME: &CStr = c"council.new";

/// The offsets of the two slots in the file, in bytes. The slots share no sector, even if sectors have 4,096 bytes.
pub(super) const OFFSETS: [u32; 2] = [0, 4_096];

/// Each slot has a *mirror* at this distance, in another sector. The newest record is only in one slot, and a torn write
/// looks like later damage. So without a mirror, damage could take back a vote.
pub(super) const MIRROR: u32 = 8_192;

const FILE_BYTES: usize = (OFFSETS[1] + MIRROR) as usize + SLOT_BYTES;

/// Where a record is written. The last record stays on the disk until the new one is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// Both slots of a new file, which then replaces the old one. Without room for it, see [`reuse`].
    NewFile,
    /// One slot of the present file.
    Slot(usize),
}

/// The sequence number of the last write, and the place of the next one.
#[derive(Clone, Copy, Debug)]
pub(super) struct NextWrite {
    sequence: u64,
    pub(super) place: Place,
}

impl NextWrite {
    /// The first write after the agent has started. `sequence` is the last number in the old file; 0 = there is none.
    /// A helper of an earlier agent may still write to that file, so this write creates a new one.
    pub(super) const fn after(sequence: u64) -> Self {
        Self { sequence, place: Place::NewFile }
    }

    /// Returns the sequence number of a write that starts now.
    pub(super) fn next_sequence(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }

    /// Chooses the place of the next write. `free_slot` is the result of [`write()`]; `None` = it has failed. After a
    /// failed write, the system's cache may show data that is not on the disk, so the next write creates a new file if
    /// it can.
    pub(super) fn finish(&mut self, free_slot: Option<usize>) {
        self.place = free_slot.map_or(Place::NewFile, Place::Slot);
    }
}

/// The steps of a write. Tests implement them with a simulated disk.
pub(super) trait Disk {
    /// Opens the present file, and locks it.
    fn open(&mut self) -> Result<(), Errno>;
    /// Like [`open`](Self::open), but also fails if an earlier agent may still rename the new file, or if the present
    /// file has another name, too.
    fn open_alone(&mut self) -> Result<(), Errno>;
    /// Creates the new file, or opens the one that exists already. Locks the file.
    fn create(&mut self) -> Result<(), Errno>;
    /// Reads both slots. Bypasses the system's cache, except for data that the system still has to write.
    fn read(&mut self) -> Result<[Slot; 2], Errno>;
    fn write(&mut self, offset: u32, slot: &Slot) -> Result<(), Errno>;
    /// Whether there is room for a new file. Reserves it if necessary.
    fn has_reserve(&mut self) -> bool;
    /// Waits until the written slots are on the disk.
    fn sync(&mut self) -> Result<(), Errno>;
    /// Replaces the present file with the new one.
    fn rename(&mut self) -> Result<(), Errno>;
    /// Waits until the replacement is on the disk.
    fn sync_directory(&mut self) -> Result<(), Errno>;
}

/// Writes the bytes of a slot to this place, and waits until they are on the disk. Returns the slot that the next write
/// may overwrite.
pub(super) fn write(disk: &mut impl Disk, place: Place, slot: &Slot) -> Result<usize, Errno> {
    match place {
        // If the present file cannot be opened either, the error of the new one tells an operator more.
        Place::NewFile if !disk.has_reserve() && disk.open_alone().is_ok() => reuse(disk, slot),
        Place::NewFile => {
            disk.create()?;
            fill(disk, slot)?;
            disk.sync()?;
            disk.rename()?;
            disk.sync_directory().map(|()| 0)
        }
        Place::Slot(at) => {
            disk.open()?;
            write_slot(disk, at, slot).map(|()| 1 - at)
        }
    }
}

/// Writes to the open file instead of a new one, for which there is no room. Only the disk itself shows which slot is
/// free, because a sync may have failed.
fn reuse(disk: &mut impl Disk, slot: &Slot) -> Result<usize, Errno> {
    disk.sync()?;
    let [first, second] = disk.read()?.each_ref().map(sequence);
    if sequence(slot) <= first.max(second) {
        return Err(Errno::ESTALE);
    }
    let free = usize::from(first > second);
    // An earlier attempt may have got as far as renaming a new file.
    disk.sync_directory()?;
    write_slot(disk, free, slot)?;
    if disk.read()?[free] == *slot { Ok(1 - free) } else { Err(Errno::EIO) }
}

fn write_slot(disk: &mut impl Disk, at: usize, slot: &Slot) -> Result<(), Errno> {
    let offset = *OFFSETS.get(at).ok_or(Errno::EINVAL)?;
    disk.write(offset, slot)?;
    disk.write(offset + MIRROR, slot)?;
    disk.sync()
}

/// Writes both slots and their mirrors, so that later writes need no space.
fn fill(disk: &mut impl Disk, slot: &Slot) -> Result<(), Errno> {
    let mut offsets = OFFSETS.into_iter().flat_map(|offset| [offset, offset + MIRROR]);
    offsets.try_for_each(|offset| disk.write(offset, slot))
}

/// The present file and the new one, in the state directory.
pub(super) struct Files<'a> {
    directory: BorrowedFd<'a>,
    /// The socket that connects this helper to its agent.
    agent: &'a Socket,
    /// The file that was opened last.
    file: Option<OwnedFd>,
}

impl<'a> Files<'a> {
    pub(super) const fn new(directory: BorrowedFd<'a>, agent: &'a Socket) -> Self {
        Self { directory, agent, file: None }
    }

    /// Creates the next new file, with empty slots, unless it has its full length already. So an agent can replace the
    /// present file even if the disk has filled up by then.
    fn reserve_space(&mut self) -> Result<(), Errno> {
        self.create()?;
        if fstat(self.file()?)?.st_size as usize >= FILE_BYTES {
            return Ok(());
        }
        // A borrowed constant would be a kilobyte of zeros in the program.
        let empty = [0; SLOT_BYTES];
        fill(self, &empty)
    }

    /// Fails if the agent of this helper has ended. A helper can run longer than its agent, and must not write to the
    /// file of the next agent.
    ///
    /// Open and lock the file before this call. If the agent still runs after that, the next agent has not started yet.
    /// So that agent will find the lock, and will not use this file.
    fn check_agent(&self) -> Result<(), Errno> {
        if self.agent.is_closed() { Err(Errno::ECANCELED) } else { Ok(()) }
    }

    /// Opens a file and locks it. Fails with `EAGAIN` if the helper of an earlier agent still has the lock.
    fn open_locked(&mut self, name: &CStr, flags: OFlag) -> Result<(), Errno> {
        let flags = flags | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        let file = openat(self.directory, name, flags, Mode::S_IRUSR | Mode::S_IWUSR)?;
        lock(self.file.insert(file))?;
        self.check_agent()
    }

    /// Whether the open file has another name. A tool that removes duplicates may have linked it to the file of another
    /// agent. Then this agent would overwrite the record of that one.
    fn is_linked(&self) -> Result<bool, Errno> {
        Ok(fstat(self.file()?)?.st_nlink > 1)
    }

    fn file(&self) -> Result<&OwnedFd, Errno> {
        self.file.as_ref().ok_or(Errno::EBADF)
    }
}

impl Disk for Files<'_> {
    fn open(&mut self) -> Result<(), Errno> {
        self.open_locked(NAME, OFlag::O_WRONLY)
    }

    fn open_alone(&mut self) -> Result<(), Errno> {
        // A helper keeps its lock while it renames the file. So the new file has to be checked first.
        match self.open_locked(NEW_NAME, OFlag::O_WRONLY) {
            Ok(()) | Err(Errno::ENOENT) => self.open_locked(NAME, OFlag::O_RDWR)?,
            Err(error) => return Err(error),
        }
        if self.is_linked()? { Err(Errno::EMLINK) } else { Ok(()) }
    }

    fn create(&mut self) -> Result<(), Errno> {
        // Without the lock, the helper of an earlier agent could rename this file before it is complete.
        self.open_locked(NEW_NAME, OFlag::O_WRONLY | OFlag::O_CREAT)?;
        if self.is_linked()? {
            unlinkat(self.directory, NEW_NAME, UnlinkatFlags::NoRemoveDir)?;
            self.open_locked(NEW_NAME, OFlag::O_WRONLY | OFlag::O_CREAT)?;
        }
        Ok(())
    }

    fn read(&mut self) -> Result<[Slot; 2], Errno> {
        let file = self.file()?;
        posix_fadvise(file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)?;
        read_file(file).map(|content| content.slots).map_err(|_| Errno::EIO)
    }

    fn write(&mut self, offset: u32, slot: &Slot) -> Result<(), Errno> {
        write_at(self.file()?, offset, slot)
    }

    fn has_reserve(&mut self) -> bool {
        Self::new(self.directory, self.agent).reserve_space().is_ok()
    }

    fn sync(&mut self) -> Result<(), Errno> {
        fdatasync(self.file()?)
    }

    fn rename(&mut self) -> Result<(), Errno> {
        renameat(self.directory, NEW_NAME, self.directory, NAME)
    }

    fn sync_directory(&mut self) -> Result<(), Errno> {
        sync_directory(self.directory)
    }
}

/// What [`read`] has found.
pub(super) struct Content {
    /// Both slots. A mirror has replaced one that is damaged, if the other one is valid.
    pub(super) slots: [Slot; 2],
    pub(super) has_damaged_slot: bool,
}

/// Reads what the disk itself has of the file, if it exists. The node acknowledges this record at once, and an earlier
/// agent may have left a newer one that is only in the system's cache.
pub(super) fn read(directory: BorrowedFd<'_>) -> Result<Option<Content>, Refusal> {
    let flags = OFlag::O_RDONLY | OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC;
    match openat(directory, NAME, flags, Mode::empty()) {
        Ok(file) => {
            // What a sync fails to write is dropped from the cache, too.
            let _ = (fdatasync(&file), fsync(directory));
            let _ = posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED);
            read_file(&file).map(Some)
        }
        Err(Errno::ENOENT) => Ok(None),
        Err(error) => Err(Refusal::Unreadable(error)),
    }
}

fn write_at(file: &OwnedFd, offset: u32, bytes: &[u8]) -> Result<(), Errno> {
    lseek(file, offset.into(), Whence::SeekSet)?;
    os::write_all(file.as_fd(), bytes)
}

/// Returns how many bytes of the slot at this offset it has read.
fn read_at(file: &OwnedFd, offset: u32, slot: &mut Slot) -> Result<usize, Errno> {
    lseek(file, offset.into(), Whence::SeekSet)?;
    read_bytes(file, slot)
}

fn read_file(file: &OwnedFd) -> Result<Content, Refusal> {
    // Without this, Linux may read both slots at once, and fail for both if one has a bad sector.
    let _ = posix_fadvise(file, 0, 0, PosixFadviseAdvice::POSIX_FADV_RANDOM);
    read_slots(&mut |offset, slot| read_at(file, offset, slot))
}

/// Reads both slots. `read_slot` returns how many bytes of a slot it has read.
///
/// A power cut during a write can cause a bad sector (`EIO`) in one slot. This slot counts as damaged, and the record
/// in the other slot is enough. All other errors are returned: the slot that cannot be read may have the newer record.
pub(super) fn read_slots(
    read_slot: &mut dyn FnMut(u32, &mut Slot) -> Result<usize, Errno>,
) -> Result<Content, Refusal> {
    let mut slots = [[0; SLOT_BYTES]; 2];
    let mut has_bad_sector = false;
    for (offset, slot) in OFFSETS.into_iter().zip(&mut slots) {
        match read_slot(offset, slot) {
            Ok(SLOT_BYTES) => {}
            Ok(_) => return Err(Refusal::Damaged),
            Err(Errno::EIO) if !has_bad_sector => has_bad_sector = true,
            Err(error) => return Err(Refusal::Unreadable(error)),
        }
    }
    let are_valid = slots.each_ref().map(is_valid);
    if are_valid[0] != are_valid[1] {
        let (damaged, mut mirror) = (usize::from(are_valid[0]), [0; SLOT_BYTES]);
        // A torn write may have damaged the mirror, too. Nobody has relied on that record.
        match read_slot(OFFSETS[damaged] + MIRROR, &mut mirror) {
            Ok(_) | Err(Errno::EIO) => slots[damaged] = mirror,
            Err(error) => return Err(Refusal::Unreadable(error)),
        }
    }
    Ok(Content { slots, has_damaged_slot: are_valid != [true; 2] })
}
