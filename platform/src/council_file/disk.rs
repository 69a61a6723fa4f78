//! Reads and writes the file `council`. The agent starts a helper process for each write.
//! `docs/decisions/council.md` has the reasons for the order of the writes.

use std::ffi::CStr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use nix::errno::Errno;
use nix::fcntl::{OFlag, PosixFadviseAdvice, openat, posix_fadvise, renameat};
use nix::sys::stat::{Mode, fstat};
use nix::unistd::{UnlinkatFlags, Whence, fdatasync, fsync, lseek, unlinkat};

use super::slot::{Refusal, SLOT_BYTES, Slot, has_same_content, is_valid, sequence};
use crate::files::{lock, read_bytes};
use crate::os;
use crate::socket::Socket;

const NAME: &CStr = c"council";
const NEW_NAME: &CStr = c"council.new";

/// The offsets of the two slots in the file, in bytes. The slots share no sector, even if sectors have 4,096 bytes.
pub(super) const OFFSETS: [u32; 2] = [0, 4_096];

/// Each slot has two *mirrors*, at these distances. The newest record is only in one slot, and a torn write looks like
/// later damage. So without a mirror, damage could take back a vote or a promise. The near one needs no further block
/// of the disk. The far one is in another sector, even if sectors have 4,096 bytes. If the file cannot grow by that
/// sector, the far mirror is in the [reserve](Files::reserve_space), at the offset of its slot.
const NEAR_MIRROR: u32 = 2_048;
const FAR_MIRROR: u32 = 8_192;

/// The first release cuts a long file at the last line end that it has read. So the file grows only with or after line
/// ends behind its slots. There are several, because a byte may be damaged.
const LINE_ENDS: &[u8] = &[b'\n'; 16];
const LINE_ENDS_AT: u32 = OFFSETS[1] + SLOT_BYTES as u32;

/// Where a record is written. The last record stays on the disk until the new one is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// Both slots of a new file, which then replaces the old one. Without room for it, see [`reuse`].
    NewFile,
    /// One slot of the present file.
    Slot(usize),
    /// The record is the one that the agent has found at its start, and stays where it is: see [`adopt`].
    Found,
}

/// The sequence number of the last write, and the place of the next one.
#[derive(Clone, Copy, Debug)]
pub(super) struct NextWrite {
    sequence: u64,
    pub(super) place: Place,
}

impl NextWrite {
    /// The first write after the agent has started. `sequence` is the last number in the old file; 0 = there is none.
    pub(super) const fn after(sequence: u64) -> Self {
        Self { sequence, place: if sequence == 0 { Place::NewFile } else { Place::Found } }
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
    /// Writes the far mirror of the slot at this offset. The disk may have no room for it, which must not prevent a
    /// vote.
    fn write_far_mirror(&mut self, offset: u32, slot: &Slot);
    /// The same for the near one.
    fn write_near_mirror(&self, offset: u32, slot: &Slot);
    /// Whether there is room for a new file. Reserves it if necessary.
    fn has_reserve(&mut self) -> bool;
    /// Writes the [`LINE_ENDS`], if there is room for them.
    fn write_line_ends(&self);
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
            OFFSETS.into_iter().try_for_each(|offset| disk.write(offset, slot))?;
            // Both slots have this record, but the next one needs the line ends.
            disk.write_line_ends();
            disk.sync()?;
            disk.rename()?;
            disk.sync_directory().map(|()| 0)
        }
        Place::Slot(at) => {
            disk.open()?;
            write_slot(disk, at, slot).map(|()| 1 - at)
        }
        Place::Found => adopt(disk, slot),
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
    disk.write_far_mirror(offset, slot);
    // A write of the first slot must not touch the sector of the second one.
    if at == 1 {
        disk.write_line_ends();
    }
    disk.write_near_mirror(offset, slot);
    disk.sync()
}

/// Takes over the file of an earlier agent: makes sure that the record in the slot `found` is on the disk, and not only
/// in the system's cache. This needs no space, and fewer syncs than a new file. Returns the slot that the next write
/// may overwrite.
fn adopt(disk: &mut impl Disk, found: &Slot) -> Result<usize, Errno> {
    disk.open_alone()?;
    let slots = disk.read()?;
    let [first, second] = slots.each_ref().map(sequence);
    let newer = usize::from(second > first);
    // A damaged slot may have a bad sector. A new file has another place on the disk.
    if first == 0 || second == 0 || slots[newer] != *found {
        return Err(Errno::ESTALE);
    }
    if first == second {
        // The slots were synced before the file got its name. But the name may not be on the disk yet.
        return disk.sync_directory().map(|()| 0);
    }
    if has_same_content(&slots[0], &slots[1]) {
        // An agent writes to a slot only when the other one is on the disk. So the older slot is there.
        return Ok(newer);
    }
    // The earlier agent may have had no room for this mirror, or may have run the first release.
    disk.write_far_mirror(OFFSETS[newer], found);
    disk.sync()?;
    // If an earlier sync has failed, this one succeeds without a write. Only the disk itself shows what is there.
    if disk.read()? == slots { Ok(1 - newer) } else { Err(Errno::ESTALE) }
}

/// The present file and the new one, in the state directory.
pub(super) struct Files<'a> {
    directory: BorrowedFd<'a>,
    /// The socket that connects this helper to its agent.
    agent: &'a Socket,
    /// The file that was opened last.
    file: Option<OwnedFd>,
    /// The disk had no room for the far mirror of the written slot.
    pub(super) lacks_far_mirror: bool,
}

impl<'a> Files<'a> {
    pub(super) const fn new(directory: BorrowedFd<'a>, agent: &'a Socket) -> Self {
        Self { directory, agent, file: None, lacks_far_mirror: false }
    }

    /// Creates the next new file, with empty slots, unless it has its full length already. So an agent can replace the
    /// present file even if the disk has filled up by then.
    fn reserve_space(&mut self) -> Result<(), Errno> {
        self.create()?;
        if fstat(self.file()?)?.st_size as usize >= OFFSETS[1] as usize + SLOT_BYTES {
            return Ok(());
        }
        let empty = [0; SLOT_BYTES];
        OFFSETS.into_iter().try_for_each(|offset| self.write(offset, &empty))
    }

    /// Writes a far mirror into the reserve. A sync of its own would double the time of the write. So this only asks
    /// the system to begin writing, ahead of the sync of the slot.
    fn write_to_reserve(&self, offset: u32, slot: &Slot) -> Result<(), Errno> {
        let mut reserve = Self::new(self.directory, self.agent);
        reserve.reserve_space()?;
        reserve.write(offset, slot)?;
        posix_fadvise(reserve.file()?, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)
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
        read_file(file).map_err(|_| Errno::EIO)
    }

    fn write(&mut self, offset: u32, slot: &Slot) -> Result<(), Errno> {
        write_at(self.file()?, offset, slot)
    }

    fn write_far_mirror(&mut self, offset: u32, slot: &Slot) {
        let Ok(file) = self.file() else { return };
        let has_line_ends = fstat(file).is_ok_and(|it| it.st_size > LINE_ENDS_AT.into());
        if !has_line_ends || write_at(file, offset + FAR_MIRROR, slot).is_err() {
            self.lacks_far_mirror = self.write_to_reserve(offset, slot).is_err();
        }
    }

    fn write_near_mirror(&self, offset: u32, slot: &Slot) {
        let _ = self.file().and_then(|file| write_at(file, offset + NEAR_MIRROR, slot));
    }

    fn has_reserve(&mut self) -> bool {
        Self::new(self.directory, self.agent).reserve_space().is_ok()
    }

    fn write_line_ends(&self) {
        let _ = self.file().and_then(|file| write_at(file, LINE_ENDS_AT, LINE_ENDS));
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

/// What [`read`] has found.
pub(super) struct Content {
    /// Both slots. A mirror has replaced one that is damaged, if the other one is valid.
    pub(super) slots: [Slot; 2],
    pub(super) has_damaged_slot: bool,
}

/// Reads the file, if it exists.
pub(super) fn read(directory: BorrowedFd<'_>) -> Result<Option<Content>, Refusal> {
    let flags = OFlag::O_RDONLY | OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC;
    let open = |name| openat(directory, name, flags, Mode::empty());
    let file = match open(NAME) {
        Ok(file) => file,
        Err(Errno::ENOENT) => return Ok(None),
        Err(error) => return Err(Refusal::Unreadable(error)),
    };
    let mut slots = read_file(&file)?;
    let are_valid = slots.each_ref().map(is_valid);
    if are_valid[0] != are_valid[1] {
        let damaged = usize::from(are_valid[0]);
        // The first release writes no mirrors. One that is missing or outdated loses against the other slot.
        let reserve = open(NEW_NAME).ok();
        let in_reserve = reserve.as_ref().map(|reserve| (reserve, 0));
        for (file, distance) in
            [(&file, NEAR_MIRROR), (&file, FAR_MIRROR)].into_iter().chain(in_reserve)
        {
            let mut mirror = [0; SLOT_BYTES];
            let _ = read_at(file, OFFSETS[damaged] + distance, &mut mirror);
            if sequence(&mirror) > sequence(&slots[damaged]) {
                slots[damaged] = mirror;
            }
        }
    }
    Ok(Some(Content { slots, has_damaged_slot: are_valid != [true; 2] }))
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

fn read_file(file: &OwnedFd) -> Result<[Slot; 2], Refusal> {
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
