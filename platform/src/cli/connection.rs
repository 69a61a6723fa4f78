//! Connects a command to the agent on this host.

use core::fmt;
use std::os::fd::AsFd;

use midge::Duration;
use midge::config::validate_cluster;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::Failure;
use super::agent::OptionError;
use super::options::{Options, Value};
use super::response::Broken;
use crate::programs::job::Silence;
use crate::sys::os::{self, Reason};
use crate::sys::socket::{Socket, SocketPath, SocketPaths};

/// How long a command waits until the agent reads or sends more bytes.
pub(super) const TIMEOUT_SECS: u16 = 10;

const BACKLOG_PAUSE_MS: u8 = 20;

/// How long `midge leave` waits until the agent has stopped. A voter may take 25 s and the longest promise, and hooks
/// take their time. A script may end the machine as soon as the command returns.
pub(super) const LEAVE_TIMEOUT_SECS: u16 = 200;

/// The value of `--cluster`, or `default`.
pub(super) fn cluster(options: &Options) -> Result<&'static str, Failure> {
    let Some(value) = options.last("cluster") else { return Ok("default") };
    check_cluster(&value).map_err(OptionError::print)
}

/// # Errors
/// The value is not a valid name of a cluster.
pub(crate) fn check_cluster(value: &Value) -> Result<&'static str, OptionError> {
    validate_cluster(value.text).map_err(|error| OptionError::Cluster(*value, error))?;
    Ok(value.text)
}

/// # Errors
/// The value is empty.
pub(crate) fn check_api(value: &Value) -> Result<SocketPaths, OptionError> {
    if value.text.is_empty() {
        return Err(OptionError::Is(*value, "not the path of a socket"));
    }
    Ok(SocketPaths::given(value.text))
}

/// The path that `api` gives, or the default paths for this cluster.
pub(super) fn api_paths(
    options: &Options,
    api: Option<Value>,
    cluster: &'static str,
) -> Result<SocketPaths, Failure> {
    match api {
        Some(value) => check_api(&value).map_err(OptionError::print),
        None => Ok(SocketPaths::defaults(cluster, options.environment.variable("XDG_RUNTIME_DIR"))),
    }
}

/// Like [`receive`], for an agent that is silent until it has left.
pub(super) fn receive_from_leaving(
    stream: &Socket,
    space: &mut [u8],
    secs: u16,
) -> Result<usize, Broken> {
    match receive(stream, space, secs) {
        Err(Broken::Silent(secs)) => Err(Broken::Leaving(secs)),
        result => result,
    }
}

#[inline(never)]
pub(super) fn connect_to_agent(options: &Options) -> Result<(Socket, SocketPath), Failure> {
    connect_to_first(&paths_to_agent(options)?)
}

/// The paths where the agent may listen. Programs that midge runs get the path of their agent in `MIDGE_API`. If such a
/// program runs `midge members --cluster b`, `--cluster` overrides the variable, and the command asks the agent of `b`.
fn paths_to_agent(options: &Options) -> Result<SocketPaths, Failure> {
    api_paths(options, options.last_unless("api", "cluster"), cluster(options)?)
}

/// Connects to the agent at the first of these paths where one listens. The socket does not block. Otherwise,
/// connecting to a paused agent (SIGSTOP) could take for ever.
fn connect_to_first(paths: &SocketPaths) -> Result<(Socket, SocketPath), Failure> {
    let mut reasons = [None, None];
    for (path, reason) in [Some(&paths.first), paths.second.as_ref()].iter().zip(&mut reasons) {
        let Some(path) = path else { break };
        match connect_patiently(path, TIMEOUT_SECS) {
            Ok(stream) => return Ok((stream, **path)),
            Err(Errno::EAGAIN) => return Err(explain(Broken::Silent(TIMEOUT_SECS))),
            Err(error) => *reason = Some(NoConnection(path, error)),
        }
    }
    let is_denied = reasons.iter().flatten().any(|NoConnection(_, error)| *error == Errno::EACCES);
    let (what, remedy) = if is_denied {
        (Silence::NoAccess.text(), "Use sudo, or join the agent's --api-group")
    } else {
        ("no agent", "Start one, or choose another one with --cluster or --api")
    };
    Err(Failure::unreachable(format_args!("{what}: {}. {remedy}", Nowhere(&reasons))))
}

struct NoConnection<'a>(&'a SocketPath, Errno);

/// Why there is no connection to any of the paths.
struct Nowhere<'a>(&'a [Option<NoConnection<'a>>]);

impl fmt::Display for Nowhere<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for NoConnection(path, error) in self.0.iter().flatten() {
            write!(f, "{separator}{path}: {}", Reason(*error))?;
            separator = "; ";
        }
        Ok(())
    }
}

/// While the backlog of the socket is full, tries again for `secs` seconds.
fn connect_patiently(path: &SocketPath, secs: u16) -> Result<Socket, Errno> {
    let until = os::now() + Duration::from_secs(secs.into());
    loop {
        match connect(path) {
            Err(Errno::EAGAIN) if os::now() < until => drop(poll(&mut [], BACKLOG_PAUSE_MS)),
            result => return result,
        }
    }
}

pub(super) fn connect(path: &SocketPath) -> Result<Socket, Errno> {
    let c_path = path.c_path().ok_or(Errno::ENAMETOOLONG)?;
    Socket::connect_unix(c_path.as_c_str())
}

/// Sends all bytes. Each wait for the agent takes `secs` seconds at most.
pub(super) fn send_all(stream: &Socket, mut bytes: &[u8], secs: u16) -> Result<(), Broken> {
    while !bytes.is_empty() {
        match stream.send(bytes) {
            Ok(sent) => bytes = &bytes[sent..],
            Err(Errno::EAGAIN) => wait_for(stream, PollFlags::POLLOUT, secs)?,
            Err(Errno::EINTR) => {}
            // The agent has answered and closed the connection before it had the whole request. The caller reads the
            // answer.
            Err(Errno::EPIPE | Errno::ECONNRESET) => return Ok(()),
            Err(error) => return Err(Broken::System(error)),
        }
    }
    Ok(())
}

/// Waits up to `secs` seconds for some bytes, and reads them. Returns their number; 0 = the agent has closed the
/// connection.
pub(super) fn receive(stream: &Socket, space: &mut [u8], secs: u16) -> Result<usize, Broken> {
    loop {
        match stream.receive(space) {
            Err(Errno::EAGAIN) => wait_for(stream, PollFlags::POLLIN, secs)?,
            Err(Errno::EINTR) => {}
            result => return result.map_err(Broken::System),
        }
    }
}

fn wait_for(stream: &Socket, readiness: PollFlags, secs: u16) -> Result<(), Broken> {
    let mut fds = [PollFd::new(stream.as_fd(), readiness)];
    let timeout = PollTimeout::try_from(u32::from(secs) * 1_000);
    match poll(&mut fds, timeout.unwrap_or(PollTimeout::MAX)) {
        Ok(0) => Err(Broken::Silent(secs)),
        Ok(_) | Err(Errno::EINTR) => Ok(()),
        Err(error) => Err(Broken::System(error)),
    }
}

pub(super) fn explain(broken: Broken) -> Failure {
    match broken {
        Broken::Reported(failure) => failure,
        Broken::Silent(secs) => Failure::unreachable(format_args!(
            "the agent has not answered for {secs} s; it may be stopped or overloaded"
        )),
        Broken::Leaving(secs) => Failure::unreachable(format_args!(
            "the agent has not stopped after {secs} s; it may still be leaving. To wait for longer, run midge leave \
             again"
        )),
        Broken::Nonsense => Failure::failed(format_args!("{}", Silence::OtherProgram.text())),
        Broken::Ended => broke(format_args!("it was closed before the end of the answer")),
        Broken::System(error) => broke(format_args!("{}", Reason(error))),
    }
}

fn broke(why: fmt::Arguments<'_>) -> Failure {
    Failure::unreachable(format_args!("the connection to the agent broke: {why}"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;

    use super::*;
    use crate::cli::commands::COMMANDS;
    use crate::sys::os::Strings;

    #[test]
    fn agent_that_does_not_read_a_request_counts_as_silent() {
        let (near, _far) = UnixStream::pair().unwrap();
        near.set_nonblocking(true).unwrap();
        // This request is larger than the buffer of the socket.
        let sent = send_all(&Socket::from(std::os::fd::OwnedFd::from(near)), &[0; 1 << 24], 1);
        assert!(matches!(sent, Err(Broken::Silent(1))));
    }

    #[test]
    fn command_tries_again_while_the_backlog_is_full() {
        let file = std::env::temp_dir().join(format!("midge-backlog-{}", std::process::id()));
        let file: &str = file.to_str().unwrap().to_owned().leak();
        let agent = std::os::unix::net::UnixListener::bind(file).unwrap();
        nix::sys::socket::listen(&agent, nix::sys::socket::Backlog::new(1).unwrap()).unwrap();
        let paths = SocketPaths::given(file);
        let _backlog: Vec<_> = core::iter::from_fn(|| connect(&paths.first).ok()).collect();
        assert_eq!(connect_patiently(&paths.first, 0).err(), Some(Errno::EAGAIN));
        std::thread::scope(|scope| {
            let command = scope.spawn(|| connect_to_first(&paths).is_ok());
            std::thread::sleep(std::time::Duration::from_millis(100));
            agent.accept().unwrap();
            assert!(command.join().unwrap());
        });
        std::fs::remove_file(file).unwrap();
    }

    #[test]
    fn leaving_agent_does_not_count_as_silent() {
        let (near, far) = UnixStream::pair().unwrap();
        near.set_nonblocking(true).unwrap();
        let near = Socket::from(std::os::fd::OwnedFd::from(near));
        assert_eq!(receive_from_leaving(&near, &mut [0], 0), Err(Broken::Leaving(0)));
        drop(far);
        assert_eq!(receive_from_leaving(&near, &mut [0], 0), Ok(0));
    }

    /// If a hook of cluster `a` runs `midge leave --cluster b`, the agent of `a` must not leave.
    #[test]
    fn cluster_on_the_command_line_overrides_a_socket_in_the_environment() {
        let leave = COMMANDS.iter().find(|command| command.name() == "leave").unwrap();
        for (arguments, environment, path) in [
            (&["--cluster=b"][..], &["MIDGE_API=/a"][..], "/run/midge/b.sock"),
            (&["--cluster=b"], &["MIDGE_API=/a", "MIDGE_CLUSTER=a"], "/run/midge/b.sock"),
            (&["--cluster=b", "--api=/b"], &["MIDGE_API=/a"], "/b"),
            (&[], &["MIDGE_API=/a", "MIDGE_CLUSTER=b"], "/a"),
            (&["--api=/b"], &["MIDGE_CLUSTER=a"], "/b"),
        ] {
            let (arguments, environment) = (Strings::leak(arguments), Strings::leak(environment));
            let options = Options::read(arguments, leave.options, None, environment).unwrap();
            assert_eq!(paths_to_agent(&options).unwrap().first.to_string(), path);
        }
    }
}
