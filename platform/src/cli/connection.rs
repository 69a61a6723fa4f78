//! Finds the agent on this host.

use midge::Duration;
use midge::config::validate_cluster;
use nix::errno::Errno;
use nix::poll::poll;

use super::Failure;
use super::agent::{OptionError, Wrong};
use super::options::{Options, Value};
use crate::sys::os::{self, Reason};
use crate::sys::socket::{Socket, SocketPath, SocketPaths};

/// How long a command waits until the agent takes its connection, or sends more of an answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);

const BACKLOG_PAUSE_MS: u8 = 20;

/// The value of `--cluster`, or `default`.
pub(super) fn cluster(options: &Options) -> Result<&'static str, Failure> {
    let Some(value) = options.last("cluster") else { return Ok("default") };
    check_cluster(value).map_err(OptionError::print)
}

/// # Errors
/// The value is not a valid name of a cluster.
pub(crate) fn check_cluster(value: &Value) -> Result<&'static str, OptionError> {
    validate_cluster(value.text)
        .map_err(|error| OptionError::Value(*value, Wrong::Config(error)))?;
    Ok(value.text)
}

/// # Errors
/// The value is empty.
pub(crate) fn check_api(value: &Value) -> Result<SocketPaths, OptionError> {
    if value.text.is_empty() {
        return Err(OptionError::Value(*value, Wrong::Is("not the path of a socket")));
    }
    Ok(SocketPaths::given(value.text))
}

/// The path that `api` gives, or the default paths of the cluster.
pub(super) fn api_paths(options: &Options, api: Option<&Value>) -> Result<SocketPaths, Failure> {
    let cluster = cluster(options)?;
    match api {
        Some(value) => check_api(value).map_err(OptionError::print),
        None => Ok(SocketPaths::defaults(cluster, options.environment.variable("XDG_RUNTIME_DIR"))),
    }
}

/// Programs that midge runs get the path of their agent in `MIDGE_API`. If such a program runs
/// `midge members --cluster b`, the command asks the agent of `b`.
fn paths_to_agent(options: &Options) -> Result<SocketPaths, Failure> {
    api_paths(options, options.last_unless("api", "cluster"))
}

/// Connects to the agent that the options choose.
pub(super) fn find_agent(options: &Options) -> Result<(Socket, SocketPath), Failure> {
    let SocketPaths { first, second } = paths_to_agent(options)?;
    let mut error = match connect_patiently(&first) {
        Ok(socket) => return Ok((socket, first)),
        Err(error) => error,
    };
    let mut path = &first;
    if let Some(second) = &second {
        match connect_patiently(second) {
            Ok(socket) => return Ok((socket, *second)),
            Err(Errno::ENOENT) => {}
            Err(other) => (path, error) = (second, other),
        }
    }
    let (what, remedy) = match error {
        Errno::EACCES => {
            ("this user may not use the API of the agent", "Use sudo, or join its --api-group")
        }
        Errno::EAGAIN => ("the agent does not answer", "It may be stopped or overloaded"),
        _ => ("no agent", "Start one, or choose another one with --cluster or --api"),
    };
    Err(Failure::unreachable(format_args!("{what}: {path}: {}. {remedy}", Reason(error))))
}

/// Tries again while the backlog of the socket is full. A blocking socket could wait for ever for a paused agent.
fn connect_patiently(path: &SocketPath) -> Result<Socket, Errno> {
    let until = os::now() + TIMEOUT;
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::commands::COMMANDS;
    use crate::sys::os::Strings;

    #[test]
    fn command_tries_again_while_the_backlog_is_full() {
        let file = std::env::temp_dir().join(format!("midge-backlog-{}", std::process::id()));
        let file: &str = file.to_str().unwrap().to_owned().leak();
        let agent = std::os::unix::net::UnixListener::bind(file).unwrap();
        nix::sys::socket::listen(&agent, nix::sys::socket::Backlog::new(1).unwrap()).unwrap();
        let paths = SocketPaths::given(file);
        let _backlog: Vec<_> = core::iter::from_fn(|| connect(&paths.first).ok()).collect();
        assert_eq!(connect(&paths.first).err(), Some(Errno::EAGAIN));
        std::thread::scope(|scope| {
            let command = scope.spawn(|| connect_patiently(&paths.first).is_ok());
            std::thread::sleep(std::time::Duration::from_millis(100));
            agent.accept().unwrap();
            assert!(command.join().unwrap());
        });
        std::fs::remove_file(file).unwrap();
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
            let mut options = Options::new(Strings::leak(environment));
            options.read(leave, Strings::leak(arguments)).unwrap();
            assert_eq!(paths_to_agent(&options).unwrap().first.to_string(), path);
        }
    }
}
