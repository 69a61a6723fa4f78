//! The messages of the agent to its service manager, such as systemd. The tests take the place of the manager.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;

use nix::sys::signal::Signal;

use crate::harness::{Agent, DEADLINE, Directory, Options, eventually};

fn started_by(manager: &str, variables: &[(&'static str, String)]) -> Options {
    let mut environment = vec![("NOTIFY_SOCKET", manager.to_string())];
    environment.extend_from_slice(variables);
    Options { environment, ..Options::default() }
}

/// Receives a message. Returns its status and its other lines.
fn next(manager: &UnixDatagram) -> (String, Vec<String>) {
    manager.set_read_timeout(Some(DEADLINE)).unwrap();
    let mut space = [0; 1024];
    let n = manager.recv(&mut space).expect("a message");
    let text = std::str::from_utf8(&space[..n]).expect("UTF-8");
    let (rest, status) = text.rsplit_once("\nSTATUS=").expect("a status");
    (status.into(), rest.lines().map(String::from).collect())
}

/// Waits for a message with this status. Returns its other lines.
fn until(manager: &UnixDatagram, expected: &str) -> Vec<String> {
    loop {
        let (status, rest) = next(manager);
        if status == expected {
            return rest;
        }
        assert_eq!(rest, ["READY=1", "WATCHDOG=1"]);
    }
}

fn check_messages(manager: &UnixDatagram, options: &Options) {
    let mut agent = Agent::start(options);
    assert_eq!(until(manager, "joined"), ["READY=1", "WATCHDOG=1"]);
    agent.signal(Signal::SIGTERM);
    assert_eq!(until(manager, "leaving"), ["STOPPING=1", "WATCHDOG=1"]);
    assert_eq!(agent.wait_for_end().code(), Some(0));
}

#[test]
fn notify_socket_can_be_a_path_or_an_abstract_name() {
    let directory = Directory::new();
    let path = directory.path("notify");
    let manager = UnixDatagram::bind(&path).unwrap();
    check_messages(&manager, &started_by(path.to_str().unwrap(), &[]));

    let name = format!("midge-test-{}", std::process::id());
    let address = SocketAddr::from_abstract_name(&name).unwrap();
    let manager = UnixDatagram::bind_addr(&address).unwrap();
    check_messages(&manager, &started_by(&format!("@{name}"), &[]));
}

/// `READY=1` means that the API answers. The status shows whether the node has joined.
#[test]
fn service_manager_learns_when_the_node_joins_and_leaves() {
    let directory = Directory::new();
    let path = directory.path("notify");
    let manager = UnixDatagram::bind(&path).unwrap();
    // No program listens at port 9, so the node is still joining.
    let join = vec!["127.0.0.1:9".into()];
    let agent = Agent::start(&Options { join, ..started_by(path.to_str().unwrap(), &[]) });
    assert_eq!(next(&manager), ("joining".into(), vec!["READY=1".into(), "WATCHDOG=1".into()]));
    let other = Agent::start(&Options { join: vec![agent.addr().into()], ..Options::default() });
    until(&manager, "joined");
    // Here, a request makes the agent leave, not a signal. The agent reports this, too.
    assert_eq!(agent.post("/v1/leave").unwrap().0, 202);
    assert_eq!(until(&manager, "leaving")[0], "STOPPING=1");
    drop(other);
}

/// With a state directory, the agent stops without leaving.
#[test]
fn agent_reports_that_it_stops() {
    let directory = Directory::new();
    let path = directory.path("notify");
    let manager = UnixDatagram::bind(&path).unwrap();
    let mut options = started_by(path.to_str().unwrap(), &[]);
    options.more = vec!["--state-dir".into(), directory.path("state").display().to_string()];
    let mut agent = Agent::start(&options);
    until(&manager, "joined");
    agent.signal(Signal::SIGTERM);
    assert_eq!(until(&manager, "stopping"), ["STOPPING=1", "WATCHDOG=1"]);
    assert_eq!(agent.wait_for_end().code(), Some(0));
}

/// The restarted manager has a new socket at the same path. The next message for the watchdog arrives there.
#[test]
fn restarted_service_manager_is_notified_again() {
    let directory = Directory::new();
    let path = directory.path("notify");
    let manager = UnixDatagram::bind(&path).unwrap();
    let watchdog = [("WATCHDOG_USEC", "400000".to_string())];
    let agent = Agent::start(&started_by(path.to_str().unwrap(), &watchdog));
    until(&manager, "joined");
    std::fs::remove_file(&path).unwrap();
    drop(manager);
    let note = format!("NOTIFY_SOCKET={}: No such file or directory", path.display());
    agent.wait_for_log(&["warn event=notify_failed", &note]);
    let manager = UnixDatagram::bind(&path).unwrap();
    assert_eq!(next(&manager), ("joined".into(), vec!["READY=1".into(), "WATCHDOG=1".into()]));
    assert_eq!(agent.log().matches("notify_failed").count(), 1);
}

/// The queue of the socket is full when the agent starts.
#[test]
fn busy_service_manager_is_notified_later() {
    let directory = Directory::new();
    let path = directory.path("notify");
    let manager = UnixDatagram::bind(&path).unwrap();
    let filler = UnixDatagram::unbound().unwrap();
    filler.set_nonblocking(true).unwrap();
    while filler.send_to(b"x", Path::new(&path)).is_ok() {}
    let agent = Agent::start(&started_by(path.to_str().unwrap(), &[]));
    let mut space = [0; 1024];
    eventually("the manager gets the message", || {
        let n = manager.recv(&mut space).map_err(|error| error.to_string())?;
        if space[..n].starts_with(b"READY=1\n") { Ok(()) } else { Err(format!("{n} bytes")) }
    });
    assert!(!agent.log().contains("notify_failed"), "{}", agent.log());
}
