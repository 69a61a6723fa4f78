//! Opens, locks, reads and replaces small files.

use std::ffi::CStr;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};

use nix::errno::Errno;
use nix::fcntl::{
    AT_FDCWD, FlockArg, OFlag, OpenHow, ResolveFlag, open, openat, openat2, renameat,
};
use nix::libc;
use nix::sys::stat::Mode;
use nix::unistd::{Whence, fsync, lseek, read};

use crate::sys::os::write_all;

/// Reads a file, or as many whole lines as fit.
///
/// # Errors
/// Those of open(2) and read(2); `ESPIPE` for a pipe.
#[inline(never)]
pub(crate) fn read_file<'a>(path: &str, space: &'a mut [u8]) -> Result<&'a [u8], Errno> {
    let file = open_file(path)?;
    // This call refuses pipes, because a pipe without a writer would look like an empty file.
    lseek(&file, 0, Whence::SeekSet)?;
    read_all(file, space)
}

/// A value that changes when a file changes or is replaced. It comes from the caches of the system, so this function
/// never waits for a disk. `None` if they cannot tell.
pub(crate) fn cached_stamp(path: &str) -> Option<[u64; 4]> {
    /// `libc` has neither `AT_STATX_DONT_SYNC` nor `struct statx` for musl.
    const DONT_SYNC: libc::c_int = 0x4000;
    let cached = ResolveFlag::from_bits_retain(libc::RESOLVE_CACHED);
    let how = OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC).resolve(cached);
    let file = openat2(AT_FDCWD, path, how).ok()?;
    let (flags, mut words) = (libc::AT_EMPTY_PATH | DONT_SYNC, [0_u64; 32]);
    // SAFETY: the system writes a `struct statx`, which has 256 bytes. The mask asks for the fields of stat(2).
    let result = unsafe {
        libc::syscall(
            libc::SYS_statx,
            file.as_raw_fd(),
            c"".as_ptr(),
            flags,
            0x7ff,
            words.as_mut_ptr(),
        )
    };
    // The inode, the size, and the time of the last change.
    (result == 0).then(|| [words[4], words[5], words[12], words[13]])
}

/// Opens a file for reading. If the file is a pipe, this function does not wait for a writer.
///
/// # Errors
/// Those of open(2).
#[inline(never)]
pub(crate) fn open_file(path: &str) -> Result<OwnedFd, Errno> {
    let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK;
    open(path, flags, Mode::empty())
}

/// Reads an open file, or as many whole lines as fit.
///
/// # Errors
/// Those of read(2).
#[inline(never)]
pub(crate) fn read_all(file: OwnedFd, space: &mut [u8]) -> Result<&[u8], Errno> {
    let mut len = read_bytes(&file, space)?;
    if len == space.len() {
        // The last line may be cut off, for example `10.0.0.1` instead of `10.0.0.12`, so it is left out.
        len = space.iter().rposition(|byte| matches!(byte, b'\n' | b'\r')).unwrap_or(0);
    }
    Ok(&space[..len])
}

/// Reads an open file until its end, or until `space` is full. Returns the number of bytes.
///
/// # Errors
/// Those of read(2).
pub(crate) fn read_bytes(file: &OwnedFd, space: &mut [u8]) -> Result<usize, Errno> {
    let mut len = 0;
    loop {
        match read(file, &mut space[len..])? {
            0 => return Ok(len),
            n => len += n,
        }
    }
}

/// Replaces the file `name`: writes the content to the file `new_name`, then renames this file to `name`. Returns when
/// the disk has the new content.
///
/// # Errors
/// Those of the system. After an error, the file `name` has the whole old or the whole new content.
pub(crate) fn replace(
    directory: BorrowedFd<'_>,
    [new_name, name]: [&CStr; 2],
    content: &[u8],
) -> Result<(), Errno> {
    let flags = OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_TRUNC | OFlag::O_CLOEXEC;
    let mode = Mode::S_IRUSR | Mode::S_IWUSR;
    let file = openat(directory, new_name, flags | OFlag::O_NOFOLLOW, mode)?;
    write_all(file.as_fd(), content)?;
    fsync(&file)?;
    renameat(directory, new_name, directory, name)?;
    sync_directory(directory)
}

/// Waits until the names in a directory are on the disk, and its own name, too. The directory may be new, and a power
/// cut would then take it away with all its files. The agent does not do this right after mkdir(2), because only its
/// helpers may wait for a disk.
///
/// # Errors
/// Those of fsync(2).
pub(crate) fn sync_directory(directory: BorrowedFd<'_>) -> Result<(), Errno> {
    fsync(directory)?;
    let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
    match openat(directory, c"..", flags, Mode::empty()).and_then(fsync) {
        // The parent is closed to this user, or cannot be written. So somebody else has made the directory.
        Err(Errno::EACCES | Errno::EPERM | Errno::EROFS | Errno::EINVAL) => Ok(()),
        synced => synced,
    }
}

/// Locks an open file or directory; does not wait.
///
/// # Errors
/// Those of flock(2): `EAGAIN` if another process has the lock.
pub(crate) fn lock(file: &OwnedFd) -> Result<(), Errno> {
    #[expect(deprecated, reason = "`Flock` can panic; the error texts add 4 KB to the program")]
    nix::fcntl::flock(file.as_raw_fd(), FlockArg::LockExclusiveNonblock)
}

/// The FNV-1a hash. It detects accidental changes, but no attack.
pub(crate) fn checksum(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |sum, byte| {
        (sum ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamp_changes_when_a_file_is_written_or_replaced() {
        let path = format!("{}/midge-stamp-{}", std::env::temp_dir().display(), std::process::id());
        let new = format!("{path}.new");
        assert_eq!(cached_stamp(&path), None);
        std::fs::write(&path, "a").unwrap();
        let first = cached_stamp(&path);
        assert!(first.is_some() && first == cached_stamp(&path));
        std::fs::write(&path, "ab").unwrap();
        let second = cached_stamp(&path);
        std::fs::write(&new, "ab").unwrap();
        std::fs::rename(&new, &path).unwrap();
        assert!(first != second && second != cached_stamp(&path));
        std::fs::remove_file(path).unwrap();
    }

    #[test]
    fn checksums_are_those_of_fnv_1a() {
        // These sums are from the test suite of the authors of FNV.
        assert_eq!(checksum(b""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(checksum(b"foobar"), 0x8594_4171_f739_67e8);
    }

    #[test]
    fn file_is_read_up_to_the_last_whole_line_that_fits() {
        let mut space = [0; 8];
        // The first line does not fit.
        assert_eq!(read_file("/proc/self/status", &mut space), Ok(&[][..]));
        let mut space = [0; 32];
        let status = read_file("/proc/self/status", &mut space).expect("a file");
        assert!(status.starts_with(b"Name:\t") && status.len() < 32, "{status:?}");
        assert_eq!(read_file("/proc/self/none", &mut space), Err(Errno::ENOENT));
        assert_eq!(read_file("/proc/self", &mut space), Err(Errno::EISDIR));
    }
}
