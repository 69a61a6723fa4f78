//! Tests of `--state-dir`. The directory remembers members, through which an agent joins again after a restart. Each
//! directory belongs to one cluster and one agent.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

use crate::electing::wait_for_probes;
use crate::harness::{
    Agent, Directory, Options, children, eventually, midge, skip, stderr, wait_for_one_view,
    wait_for_seeds,
};

fn with_state_dir(state: &Path) -> Options {
    Options { more: vec![format!("--state-dir={}", state.display())], ..Options::default() }
}

/// Waits until the file `peers` lists this number of members, and returns their addresses.
fn wait_for_peers(state: &Path, count: usize) -> Vec<String> {
    eventually("the peers are written", || {
        let text = fs::read_to_string(state.join("peers")).map_err(|error| error.to_string())?;
        let peers = text.lines().filter(|line| line.starts_with("127.")).map(String::from);
        let peers: Vec<_> = peers.collect();
        if peers.len() == count { Ok(peers) } else { Err(text) }
    })
}

/// Checks that an agent refuses to start with this state directory, and that its error contains all `pieces`. `more`
/// are further options of the agent.
fn refused(state: &Path, more: &[&str], pieces: &[&str]) {
    let option = format!("--state-dir={}", state.display());
    // No socket can be created in /proc. So if an agent accepts the directory by mistake, it ends all the same, and the
    // test fails at once.
    let output =
        midge(&[&["agent", "--bind=127.0.0.1:0", "--api=/proc/none", &option], more].concat());
    let error = stderr(&output);
    assert_eq!(output.status.code(), Some(1), "{error}");
    assert_eq!(error.lines().count(), 1, "{error}");
    let start = format!("midge: --state-dir: {}: ", state.display());
    assert!(error.starts_with(&start), "{error}");
    for piece in pieces {
        assert!(error.contains(piece), "{piece} is not in {error}");
    }
}

#[test]
fn last_known_members_are_seeds() {
    let directory = Directory::new();
    let state = directory.path("state");
    let seed = Agent::start(&Options::default());
    let mut agent =
        Agent::start(&Options { join: vec![seed.addr().into()], ..with_state_dir(&state) });
    assert_eq!(wait_for_peers(&state, 1), [seed.addr()]);
    assert_eq!(fs::metadata(state.join("peers")).unwrap().permissions().mode() & 0o777, 0o600);
    agent.crash();
    // This agent has no `--join`.
    let again = Agent::start(&with_state_dir(&state));
    wait_for_one_view(&[&seed, &again]);
    wait_for_seeds(&again, &[&seed]);
}

#[test]
fn directory_of_another_cluster_or_agent_is_refused() {
    let directory = Directory::new();
    let state = directory.path("state");
    let agent = Agent::start(&with_state_dir(&state));
    assert!(state.is_dir(), "the directory was not created");
    wait_for_peers(&state, 0);
    refused(&state, &["--cluster=test"], &["another agent uses it"]);
    drop(agent);
    refused(
        &state,
        &["--cluster=other"],
        &["it belongs to another cluster", "a directory of its own"],
    );
    Agent::start(&with_state_dir(&state));
}

#[test]
fn unusable_directory_is_refused() {
    let directory = Directory::new();
    let file = directory.path("file");
    fs::write(&file, "precious").unwrap();
    refused(&file, &[], &["cannot open it: Not a directory", "loses its vote"]);
    refused(&directory.path("none/state"), &[], &["cannot make it: No such file", "mount it"]);
    refused(&directory.path(&"x".repeat(300)), &[], &["cannot make it: File name too long"]);
    let unreadable = directory.path("state");
    fs::create_dir(&unreadable).unwrap();
    fs::create_dir(unreadable.join("peers")).unwrap();
    refused(&unreadable, &[], &["cannot read the file `peers` in it: Is a directory"]);
    assert_eq!(fs::read(&file).unwrap(), b"precious");
    let other = directory.path("other");
    fs::create_dir(&other).unwrap();
    fs::write(other.join("peers"), "precious").unwrap();
    refused(&other, &[], &["`peers` is not from midge"]);
    assert_eq!(fs::read(other.join("peers")).unwrap(), b"precious");
    let output = midge(&["agent", "--state-dir", ""]);
    assert_eq!(output.status.code(), Some(2));
}

/// The agent keeps running, and tries to write again later.
#[test]
fn full_or_read_only_disk_is_a_warning() {
    let directory = Directory::new();
    let state = directory.path("state");
    let Some(_disk) = small_disk(&state, "4k") else { return skip("full-disk") };
    fs::write(state.join("filler"), [0; 4096]).unwrap();
    let full = Agent::start(&with_state_dir(&state));
    full.wait_for_log(&[
        "warn state_dir=",
        "cannot write the file `peers`, trying again: No space left on device",
    ]);
    assert!(full.get("/v1/stats").unwrap()["state_errors"].as_u64() >= Some(1));
    drop(full);
    fs::remove_file(state.join("filler")).unwrap();
    assert!(mounted(&["-o", "remount,ro"], &state));
    let agent = Agent::start(&with_state_dir(&state));
    agent.wait_for_log(&["cannot write the file `peers`, trying again: Read-only file system"]);
    assert_eq!(agent.get("/v1/status").unwrap()["joined"], true);
}

/// The agent writes its members to the file `peers.new`, and then renames it to `peers`. In this test, `peers.new` is a
/// pipe that nobody reads. Writing to it blocks, as on a stalled disk, but the agent has to go on.
#[test]
fn stalled_disk_does_not_delay_the_agent() {
    let directory = Directory::new();
    let state = directory.path("state");
    fs::create_dir(&state).unwrap();
    let pipe = state.join("peers.new");
    mkfifo(&pipe, Mode::S_IRWXU).unwrap();
    let seed = Agent::start(&Options::default());
    let options = Options { join: vec![seed.addr().into()], ..with_state_dir(&state) };
    let mut agent = Agent::start(&options);
    wait_for_one_view(&[&seed, &agent]);
    // The agent begins to write the file when it starts. If its event loop waited for the disk, the agent would send no
    // probes.
    wait_for_probes(&agent, 10);
    assert!(!state.join("peers").exists(), "the write has to block");
    // A helper process writes the file, and hangs. When the agent is killed, the helper has to end, too, so that the
    // next agent can use the same port, API socket and directory.
    let helpers = children(agent.pid());
    assert_eq!(helpers.len(), 1);
    agent.crash();
    eventually("the helper is gone", || {
        let path = format!("/proc/{}/stat", helpers[0]);
        match fs::read_to_string(path) {
            // An orphan may stay a zombie for a while.
            Ok(stat) if !stat.contains(") Z ") => Err(stat),
            _ => Ok(()),
        }
    });
    let bind = agent.addr().to_string();
    let next =
        Agent::start(&Options { bind, api: Some(agent.api().into()), ..with_state_dir(&state) });
    assert_eq!(next.addr(), agent.addr());
    // The helper process of the next agent hangs, too. It ends when the pipe is opened for reading.
    drop(OpenOptions::new().read(true).open(&pipe).unwrap());
}

/// Unmounts this path when dropped.
pub(crate) struct Unmount<'a>(pub(crate) &'a Path);

impl Drop for Unmount<'_> {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(self.0).status();
    }
}

/// Makes a directory with a file system of this size. Returns `None` without root.
pub(crate) fn small_disk<'a>(path: &'a Path, size: &str) -> Option<Unmount<'a>> {
    fs::create_dir(path).unwrap();
    mounted(&["-t", "tmpfs", "-o", &format!("size={size}"), "tmpfs"], path).then(|| Unmount(path))
}

/// Runs `mount`, which needs root. Returns whether it has worked.
pub(crate) fn mounted(arguments: &[&str], path: &Path) -> bool {
    let status = Command::new("mount").args(arguments).arg(path).status();
    status.is_ok_and(|status| status.success())
}
