//! Reads and writes the file `council`. The agent starts a helper process for each write.
//! `docs/decisions/council.md` has the reasons for the order of the writes.

use std::ffi::CStr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use nix::errno::Errno;
use nix::fcntl::{OFlag, PosixFadviseAdvice, openat, posix_fadvise, renameat};
use nix::sys::stat::{Mode, fstat};
use nix::unistd::{UnlinkatFlags, Whence, fdatasync, fsync, lseek, unlinkat};

use super::slot::{Refusal, SLOT_BYTES, Slot};
use crate::files::{lock, read_bytes};
use crate::os;
use crate::socket::Socket;

const NAME: &CStr = c"council";
const NEW_NAME: &CStr = c"council.new";

/// The offsets of the two slots in the file, in bytes. The slots share no sector, even if sectors have 4,096 bytes.
pub(super) const OFFSETS: [u32; 2] = [0, 4_096];

/// Where a record is written. The last record stays on the disk until the new one is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// Both slots of a new file, which then replaces the old one.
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
    /// The first write after the agent has started. `sequence` is the last number in the old file.
    ///
    /// This write creates a new file. The content of the old one may be only in the system's cache, not on the disk.
    /// Also, the helper of an earlier agent may still write to the old file.
    pub(super) const fn after(sequence: u64) -> Self {
        Self { sequence, place: Place::NewFile }
    }

    /// Returns the sequence number and the place of a write that starts now.
    pub(super) fn start(&mut self) -> (u64, Place) {
        self.sequence += 1;
        (self.sequence, self.place)
    }

    /// Chooses the place of the next write. `synced` = the last write has succeeded. After a failed write, the system's
    /// cache may show data that is not on the disk, so the next write creates a new file.
    pub(super) fn finish(&mut self, synced: bool) {
        self.place = match self.place {
            Place::Slot(0) if synced => Place::Slot(1),
            _ if synced => Place::Slot(0),
            _ => Place::NewFile,
        };
    }
}

/// The steps of a write. Tests implement them with a simulated disk.
pub(super) trait Disk {
    /// Opens the present file.
    fn open(&mut self) -> Result<(), Errno>;
    /// Creates the new file, or opens the one that exists already. Locks the file.
    fn create(&mut self) -> Result<(), Errno>;
    fn write(&mut self, offset: u32, slot: &Slot) -> Result<(), Errno>;
    /// Waits until the written slots are on the disk.
    fn sync(&mut self) -> Result<(), Errno>;
    /// Replaces the present file with the new one.
    fn rename(&mut self) -> Result<(), Errno>;
    /// Waits until the replacement is on the disk.
    fn sync_directory(&mut self) -> Result<(), Errno>;
}

/// Writes the bytes of a slot to this place, and waits until they are on the disk.
pub(super) fn write(disk: &mut impl Disk, place: Place, slot: &Slot) -> Result<(), Errno> {
    let is_new = place == Place::NewFile;
    if is_new {
        disk.create()?
    } else {
        disk.open()?
    }
    for (at, offset) in OFFSETS.into_iter().enumerate() {
        if is_new || place == Place::Slot(at) {
            disk.write(offset, slot)?;
        }
    }
    disk.sync()?;
    if is_new {
        disk.rename()?;
        disk.sync_directory()?;
    }
    Ok(())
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

    /// Creates the new file for the next agent, with empty slots, unless it has its full length already. So that agent
    /// can store its record even if the disk has filled up by then.
    pub(super) fn reserve_space(&mut self) -> Result<(), Errno> {
        self.create()?;
        if fstat(self.file()?)?.st_size as usize >= OFFSETS[1] as usize + SLOT_BYTES {
            return Ok(());
        }
        OFFSETS.into_iter().try_for_each(|offset| self.write(offset, &[0; SLOT_BYTES]))
    }

    /// Fails if the agent of this helper has ended. A helper can run longer than its agent, and must not write to the
    /// file of the next agent.
    ///
    /// Open the file before this call. If the agent still runs after that, the next agent has not started yet, so the
    /// open file cannot be that of the next agent.
    fn check_agent(&self) -> Result<(), Errno> {
        if self.agent.is_closed() { Err(Errno::ECANCELED) } else { Ok(()) }
    }

    fn open_file(&mut self, name: &CStr, flags: OFlag) -> Result<&OwnedFd, Errno> {
        let flags = flags | OFlag::O_WRONLY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        let file = openat(self.directory, name, flags, Mode::S_IRUSR | Mode::S_IWUSR)?;
        Ok(self.file.insert(file))
    }

    fn file(&self) -> Result<&OwnedFd, Errno> {
        self.file.as_ref().ok_or(Errno::EBADF)
    }
}

impl Disk for Files<'_> {
    fn open(&mut self) -> Result<(), Errno> {
        self.open_file(NAME, OFlag::empty())?;
        self.check_agent()
    }

    fn create(&mut self) -> Result<(), Errno> {
        // Without the lock, the helper of an earlier agent could rename this file before it is complete.
        lock(self.open_file(NEW_NAME, OFlag::O_CREAT)?)?;
        self.check_agent()?;
        // The reserved files of all agents are equal, so a tool that removes duplicates may have linked them. Then this
        // agent would overwrite the record of another one.
        if fstat(self.file()?)?.st_nlink > 1 {
            unlinkat(self.directory, NEW_NAME, UnlinkatFlags::NoRemoveDir)?;
            lock(self.open_file(NEW_NAME, OFlag::O_CREAT)?)?;
        }
        self.check_agent()
    }

    fn write(&mut self, offset: u32, slot: &Slot) -> Result<(), Errno> {
        let file = self.file()?;
        lseek(file, offset.into(), Whence::SeekSet)?;
        os::write_all(file.as_fd(), slot)
    }

    fn sync(&mut self) -> Result<(), Errno> {
        fdatasync(self.file()?)
    }

    fn rename(&mut self) -> Result<(), Errno> {
        renameat(self.directory, NEW_NAME, self.directory, NAME)
    }

    fn sync_directory(&mut self) -> Result<(), Errno> {
        fsync(self.directory)
    }
}

/// Reads both slots, if the file exists.
pub(super) fn read(directory: BorrowedFd<'_>) -> Result<Option<[Slot; 2]>, Refusal> {
    let flags = OFlag::O_RDONLY | OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC;
    let file = match openat(directory, NAME, flags, Mode::empty()) {
        Ok(file) => file,
        Err(Errno::ENOENT) => return Ok(None),
        Err(error) => return Err(Refusal::Unreadable(error)),
    };
    // Without this, Linux may read both slots at once, and fail for both if one has a bad sector.
    let _ = posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_RANDOM);
    let slots = read_slots(&mut |offset, slot| {
        lseek(&file, offset.into(), Whence::SeekSet)?;
        read_bytes(&file, slot)
    });
    slots.map(Some)
}

/// Reads both slots. `read_slot` returns how many bytes of a slot it has read.
///
/// A power cut during a write can cause a bad sector (`EIO`) in one slot. This slot counts as damaged, and the record
/// in the other slot is enough. All other errors are returned: the slot that cannot be read may have the newer record.
pub(super) fn read_slots(
    read_slot: &mut dyn FnMut(u32, &mut Slot) -> Result<usize, Errno>,
) -> Result<[Slot; 2], Refusal> {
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
    Ok(slots)
}
