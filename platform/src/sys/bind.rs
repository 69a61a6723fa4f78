//! The Unix socket of the API.
//!
//! An agent locks the file `PATH.lock` while it uses the socket at `PATH`. Without the lock, two agents that start at
//! the same time could remove each other's socket.
//!
//! No agent removes the lock file. Otherwise, one agent could hold the lock of the removed file, while another agent
//! creates and locks a new one.

use core::fmt;
use std::ffi::CStr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::sys::socket::{AddressFamily, Backlog, SockType, UnixAddr, listen};
use nix::sys::stat::{Mode, fchmod, fstat, lstat};
use nix::unistd::{Gid, chown, unlink};

use crate::sys::files;
use crate::sys::os::Reason;
use crate::sys::poll::errno;
use crate::sys::socket::{CPath, PATH_BYTES, Socket};

/// A listening Unix socket. Dropping it removes its file, unless another socket has replaced this file.
#[derive(Debug)]
pub(crate) struct UnixSocket {
    listener: Socket,
    path: CPath,
    file: FileId,
    access: Access,
    /// This has to be the last field. Fields are dropped in order, and the lock must outlast the socket.
    lock: OwnedFd,
}

const LOCK_SUFFIX: &[u8] = b".lock";

/// Why the socket could not be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BindError {
    /// Another process listens at the path, or is about to.
    InUse,
    /// The path is a directory.
    IsADirectory,
    /// The file at the path is neither a socket nor a directory.
    NotASocket,
    /// It is not known whether a process listens at the path.
    Unclear(Errno),
    /// The directory of the socket does not exist, or could not be made.
    Directory(Errno),
    /// The lock file could not be opened or locked.
    Lock(Errno),
    /// The socket could not be made.
    Socket(Errno),
    /// The group of the socket could not be changed.
    Group(Errno),
}

impl fmt::Display for BindError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, error) = match self {
            Self::InUse => return f.write_str("another agent uses this path"),
            Self::IsADirectory => return f.write_str("this is a directory"),
            Self::NotASocket => return f.write_str("the file there is not a socket"),
            Self::Unclear(error) => ("tell whether an agent answers", error),
            Self::Directory(error) => ("use its directory", error),
            Self::Lock(error) => ("lock the file beside it, whose name ends with .lock", error),
            Self::Socket(error) => ("make the socket", error),
            Self::Group(error) => ("give the socket to the group", error),
        };
        write!(f, "cannot {what}: {}", Reason(*error))
    }
}

impl core::error::Error for BindError {}

/// Which users may connect.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Access {
    /// The mode of the socket's file.
    pub(crate) mode: u32,
    /// The number of the file's group; `None` lets the system choose.
    pub(crate) group: Option<u32>,
}

/// Listens at `path`, whose directory must exist. If an agent has ended and left its socket there, the new socket
/// replaces it. No client can connect before the socket has the right `access`.
///
/// # Errors
/// [`BindError`] lists the reasons. Its text does not contain the path.
pub(crate) fn bind_unix(path: &CStr, access: Access) -> Result<UnixSocket, BindError> {
    // With a wrong path, this call fails before a lock file is created.
    find_stale(path)?;
    let lock = lock(path)?;
    // A program that ignores the lock may replace the socket at any time. So the agent checks again that the file is
    // the stale socket before it removes the file.
    let stale = find_stale(path)?;
    if stale.is_some_and(|stale| file_id(path) == Ok(stale)) {
        unlink(path).map_err(BindError::Socket)?;
    }
    bind_free(path, access, lock)
}

impl UnixSocket {
    pub(crate) fn accept(&self) -> Result<Socket, Errno> {
        self.listener.accept()
    }

    /// If somebody has removed the file of this socket, returns a new socket at the same path.
    ///
    /// # Errors
    /// The file is missing, and a new one cannot be made.
    pub(crate) fn renew(&self) -> Result<Option<Self>, BindError> {
        let path = self.path.as_c_str();
        if file_id(path) != Err(Errno::ENOENT) {
            return Ok(None);
        }
        let is_locked = fstat(&self.lock).is_ok_and(|it| it.st_nlink > 0);
        let lock = if is_locked {
            // The copy shares the lock of the original (flock(2)).
            self.lock.try_clone().map_err(errno).map_err(BindError::Lock)?
        } else {
            lock(path)?
        };
        bind_free(path, self.access, lock).map(Some)
    }
}

/// Creates and locks the lock file of this path. The lock ends when the returned descriptor is closed.
fn lock(path: &CStr) -> Result<OwnedFd, BindError> {
    let bytes = path.to_bytes();
    if bytes.len() > PATH_BYTES {
        return Err(BindError::Lock(Errno::ENAMETOOLONG));
    }
    let mut name = [0; PATH_BYTES + LOCK_SUFFIX.len() + 1];
    name[..bytes.len()].copy_from_slice(bytes);
    name[bytes.len()..][..LOCK_SUFFIX.len()].copy_from_slice(LOCK_SUFFIX);
    let name = CStr::from_bytes_until_nul(&name).expect("the last byte is always 0");
    let flags = OFlag::O_RDWR | OFlag::O_CREAT | OFlag::O_CLOEXEC | OFlag::O_NOFOLLOW;
    let mode = Mode::S_IRUSR | Mode::S_IWUSR;
    let file = open(name, flags, mode).map_err(|error| match error {
        Errno::ENOENT => BindError::Directory(error),
        _ => BindError::Lock(error),
    })?;
    match files::lock(&file) {
        Ok(()) => Ok(file),
        Err(Errno::EAGAIN) => Err(BindError::InUse),
        Err(error) => Err(BindError::Lock(error)),
    }
}

fn bind_free(path: &CStr, access: Access, lock: OwnedFd) -> Result<UnixSocket, BindError> {
    let mut own_path = CPath::new();
    let copied = own_path.extend_from_bytes(path.to_bytes()).map_err(|_| Errno::ENAMETOOLONG);
    let listener =
        copied.and_then(|()| bind_with_mode(path, access.mode)).map_err(BindError::Socket)?;
    let file = begin_to_listen(&listener, path, access.group).inspect_err(|_| {
        let _ = unlink(path);
    })?;
    Ok(UnixSocket { listener, path: own_path, file, access, lock })
}

fn bind_with_mode(path: &CStr, mode: u32) -> Result<Socket, Errno> {
    let address = UnixAddr::new(path)?;
    let listener = Socket::new(AddressFamily::Unix, SockType::Stream)?;
    let mode = Mode::from_bits_truncate(mode & 0o777);
    // `bind` creates the file with this mode, but without the bits of the umask. So the file never admits more users
    // than `mode` does.
    fchmod(&listener, mode)?;
    listener.bind(&address)?;
    // `chmod` also sets the bits that the umask has removed. `fchmodat` of the C library would add 500 bytes to the
    // program.
    // SAFETY: `path` is a valid C string, and `chmod` only reads it.
    let changed = unsafe { libc::chmod(path.as_ptr(), mode.bits()) };
    if let Err(error) = Errno::result(changed) {
        let _ = unlink(path);
        return Err(error);
    }
    Ok(listener)
}

fn begin_to_listen(
    listener: &Socket,
    path: &CStr,
    group: Option<u32>,
) -> Result<FileId, BindError> {
    if let Some(group) = group {
        chown(path, None, Some(Gid::from_raw(group))).map_err(BindError::Group)?;
    }
    let listening = listen(listener, Backlog::MAXALLOWABLE).and_then(|()| file_id(path));
    listening.map_err(BindError::Socket)
}

type FileId = (libc::dev_t, libc::ino_t);

fn file_id(path: &CStr) -> Result<FileId, Errno> {
    lstat(path).map(|file| (file.st_dev, file.st_ino))
}

/// Finds the socket that an agent has left at the path when it ended; `None` if the path is free.
#[inline(never)]
fn find_stale(path: &CStr) -> Result<Option<FileId>, BindError> {
    let file = match lstat(path) {
        Ok(it) if it.st_mode & libc::S_IFMT == libc::S_IFSOCK => (it.st_dev, it.st_ino),
        Ok(it) if it.st_mode & libc::S_IFMT == libc::S_IFDIR => {
            return Err(BindError::IsADirectory);
        }
        Ok(_) => return Err(BindError::NotASocket),
        Err(Errno::ENOENT) => return Ok(None),
        Err(error) => return Err(BindError::Unclear(error)),
    };
    // `EAGAIN` means that a process listens, but its queue of connections is full.
    match Socket::connect_unix(path) {
        Err(Errno::ECONNREFUSED | Errno::ENOENT) => Ok(Some(file)),
        Ok(_) | Err(Errno::EAGAIN) => Err(BindError::InUse),
        Err(error) => Err(BindError::Unclear(error)),
    }
}

impl Drop for UnixSocket {
    fn drop(&mut self) {
        let path = self.path.as_c_str();
        if file_id(path) == Ok(self.file) {
            let _ = unlink(path);
        }
    }
}

impl AsFd for UnixSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.listener.as_fd()
    }
}
