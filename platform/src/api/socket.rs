//! The sockets on which the API listens, and the choice of a path for the Unix socket.

use core::fmt;
use std::os::fd::{AsFd, BorrowedFd};

use log::Level;
use midge::Address;
use nix::errno::Errno;
use nix::sys::stat::Mode;
use nix::unistd::mkdir;

use crate::http::{LISTENERS, Listener};
use crate::runtime::{ApiSettings, StartError, udp};
use crate::sys::bind::{Access, BindError, UnixSocket, bind_unix};
use crate::sys::logger::say;
use crate::sys::os::retry_while_taken;
use crate::sys::socket::{PATH_BYTES, Socket, SocketPath, SocketPaths};

pub(crate) enum ApiListener {
    Unix(UnixSocket),
    Tcp(Socket),
}

impl AsFd for ApiListener {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Unix(socket) => socket.as_fd(),
            Self::Tcp(socket) => socket.as_fd(),
        }
    }
}

impl Listener for ApiListener {
    fn accept(&self) -> Result<Socket, Errno> {
        match self {
            Self::Unix(socket) => socket.accept(),
            Self::Tcp(socket) => socket.accept(),
        }
    }
}

/// Why an agent with an API cannot run.
#[derive(Debug)]
pub(crate) enum NoApi {
    Socket(SocketPath, NoSocket),
    Other(StartError),
}

impl From<StartError> for NoApi {
    fn from(error: StartError) -> Self {
        Self::Other(error)
    }
}

impl fmt::Display for NoApi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Socket(path, error) => error.write(f, path),
            Self::Other(error) => error.fmt(f),
        }
    }
}

/// Listens on all sockets of the settings. Also returns the path of the Unix socket.
pub(super) fn listen(
    settings: &ApiSettings,
) -> Result<([Option<ApiListener>; LISTENERS], SocketPath), NoApi> {
    let http = listen_tcp(settings.http, "http")?;
    let metrics = listen_tcp(settings.metrics, "metrics")?;
    let Some(paths) = &settings.paths else { return Ok(([None, http, metrics], SocketPath::NONE)) };
    let (socket, path) = bind(paths, settings.access)?;
    Ok(([Some(ApiListener::Unix(socket)), http, metrics], path))
}

fn listen_tcp(
    address: Option<Address>,
    option: &'static str,
) -> Result<Option<ApiListener>, StartError> {
    let Some(address) = address else { return Ok(None) };
    let (socket, bound) = udp::listen_tcp(address, option)?;
    say(Level::Info, format_args!("{option}={bound} note=\"read-only, over TCP\""));
    Ok(Some(ApiListener::Tcp(socket)))
}

/// Why the agent cannot make its API socket at a path.
#[derive(Debug)]
pub(crate) enum NoSocket {
    /// The path is longer than [`PATH_BYTES`].
    Long,
    Obstacle(BindError),
}

impl NoSocket {
    /// Whether the directory is missing, or this user has no access to the path. If so, [`bind`] tries
    /// [`SocketPaths::second`].
    fn is_inaccessible(&self) -> bool {
        let Self::Obstacle(
            BindError::Unclear(error)
            | BindError::Directory(error)
            | BindError::Lock(error)
            | BindError::Socket(error),
        ) = self
        else {
            return false;
        };
        matches!(error, Errno::EACCES | Errno::EPERM | Errno::EROFS | Errno::ENOENT)
    }

    /// Writes what is wrong with this path, and what to do.
    pub(crate) fn write(&self, f: &mut fmt::Formatter<'_>, path: &SocketPath) -> fmt::Result {
        let Self::Obstacle(obstacle) = self else {
            return write!(
                f,
                "the path of the API socket is longer than the {PATH_BYTES} bytes that the system allows; \
                 choose a shorter --api PATH: {path}"
            );
        };
        let remedy = match obstacle {
            BindError::InUse => "stop it with `midge leave`, or give another --api PATH",
            BindError::IsADirectory => "give a path in it, or another one, with --api PATH",
            BindError::NotASocket => "remove it, or give another --api PATH",
            BindError::Group(_) => {
                "run the agent as root or as a member of the group, or give another --api-group"
            }
            _ => "choose another path for the API socket with --api PATH",
        };
        write!(f, "{path}: {obstacle}; {remedy}")
    }
}

/// Listens at the first path. If the first path is not accessible, listens at the second one.
///
/// # Errors
/// A path is accessible, but the agent cannot listen there, for example because another agent does. If neither path is
/// accessible, the error is about the first one.
fn bind(paths: &SocketPaths, access: Access) -> Result<(UnixSocket, SocketPath), NoApi> {
    let made = make_own_directory(paths.first).map_err(NoSocket::Obstacle);
    let error = match made.and_then(|()| bind_at(&paths.first, access)) {
        Ok(socket) => return Ok((socket, paths.first)),
        Err(error) => error,
    };
    if let Some(second) = &paths.second
        && error.is_inaccessible()
    {
        match bind_at(second, access) {
            Ok(socket) => return Ok((socket, *second)),
            Err(other) if other.is_inaccessible() => {}
            Err(other) => return Err(NoApi::Socket(*second, other)),
        }
    }
    Err(NoApi::Socket(paths.first, error))
}

/// Like [`UnixSocket::renew`], but also makes the default directory again.
pub(crate) fn renew(
    socket: &UnixSocket,
    path: SocketPath,
) -> Result<Option<UnixSocket>, BindError> {
    socket.renew().or_else(|_| make_own_directory(path).and_then(|()| socket.renew()))
}

fn make_own_directory(socket: SocketPath) -> Result<(), BindError> {
    let Some(directory) = socket.own_directory() else { return Ok(()) };
    match mkdir(directory.as_c_str(), Mode::from_bits_truncate(0o755)) {
        Ok(()) | Err(Errno::EEXIST) => Ok(()),
        Err(error) => Err(BindError::Directory(error)),
    }
}

fn bind_at(path: &SocketPath, access: Access) -> Result<UnixSocket, NoSocket> {
    let c_path = path.c_path().ok_or(NoSocket::Long)?;
    let mut bound = Err(BindError::InUse);
    // `retry_while_taken` tries again for a moment if another process has the path. `bound` has the result of the last
    // attempt.
    let _ = retry_while_taken(Errno::EADDRINUSE, &mut || {
        bound = bind_unix(c_path.as_c_str(), access);
        if matches!(bound, Err(BindError::InUse)) { Err(Errno::EADDRINUSE) } else { Ok(()) }
    });
    bound.map_err(NoSocket::Obstacle)
}
