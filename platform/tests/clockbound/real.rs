//! Restarts the real daemon of ClockBound while a clock reader and an agent read its segments. All of them run in a
//! user namespace, in which no process can set a clock.
//!
//! `make test-clockbound` runs this test. Two variables name the programs: `CLOCKBOUND` the daemon, and `CHRONYD` the
//! NTP server from which the daemon gets the time.

use std::env;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use midge::clockbound::{Bounded, ClockStatus, Layout};
use midge_agent::clock::{Clock, SEGMENT_PATHS, VM_CLOCK_PATH};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use super::writer::{Folder, Now, patch, vm_clock};

/// How long the test waits for the daemon to provide the time. This normally takes some seconds, but longer on a busy
/// machine.
const DEADLINE: Duration = Duration::from_secs(60);

/// The number of restarts of the daemon.
const RESTARTS: u32 = 10;

/// Whether to run this test: only if `CLOCKBOUND` names a daemon, because it takes minutes to build one. If the test
/// does not run, adds its name to the file that `CI_SKIPPED` names.
pub(crate) fn check_wanted_or_record_skip() -> bool {
    let is_there = env::var_os("CLOCKBOUND").is_some();
    if let (false, Some(list)) = (is_there, env::var_os("CI_SKIPPED")) {
        let list = File::options().append(true).open(list);
        writeln!(list.expect("the list is there"), "real-daemon").expect("the file can be written");
    }
    is_there
}

/// Runs [`survive_restarts`] in new user, network and mount namespaces.
pub(crate) fn run_in_namespace() {
    // `Folder::new` would create the folder in /dev/shm, but the namespace has another /dev, without that folder.
    let folder = Folder::in_folder(&env::temp_dir(), "real");
    // In the namespace, this file is `/dev/vmclock0`, the VMClock, through which a hypervisor reports disruptions. Its
    // disruption marker is 7.
    fs::write(folder.path("vmclock0"), vm_clock(7)).expect("the file can be written");
    // The sequence number of the VMClock must not be 0. Otherwise, the daemon believes that it has read this state
    // already, and ignores the VMClock.
    patch(&folder.path("vmclock0"), 12, &2_u32.to_le_bytes());
    fs::write(folder.path("config"), "[[sources.ntp]]\nserver=\"127.0.0.1\"\n")
        .expect("the file can be written");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clockbound/real/namespace.sh");
    let work = folder.path("");
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--net", "--mount"]).arg(script).arg(&work);
    command.arg(env::current_exe().expect("this program has a path")).arg("real").arg(&work);
    let status = command.status().expect("unshare is installed");
    if !status.success() {
        for log in ["chronyd.log", "ntp48.log", "clockbound.log"] {
            let text = fs::read_to_string(folder.path(log)).unwrap_or_default();
            println!("{log}:\n{text}");
        }
    }
    assert!(status.success(), "the program in the namespaces ended with {status}");
}

/// A running daemon, killed when dropped.
struct Daemon(Child);

impl Daemon {
    fn start(work: &Path) -> Self {
        let log = File::options().create(true).append(true).open(work.join("clockbound.log"));
        let log = log.expect("the file can be written");
        let program = env::var_os("CLOCKBOUND").map(PathBuf::from).expect("CLOCKBOUND is set");
        let mut command = Command::new(program);
        command.arg("-c").arg(work.join("config")).stdin(Stdio::null());
        command.stdout(log.try_clone().expect("descriptors are left")).stderr(log);
        Self(command.spawn().expect("the daemon starts"))
    }

    fn end(&mut self, signal: Signal) {
        kill(Pid::from_raw(self.0.id() as i32), signal).expect("the process runs");
        self.0.wait().expect("the process can be waited for");
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// An agent that reads the daemon's segments at their usual paths, killed when dropped.
struct Agent {
    process: Child,
    api: PathBuf,
}

impl Agent {
    fn program() -> Command {
        let given = env::var_os("MIDGE_BIN").map(PathBuf::from);
        let mut command = Command::new(given.unwrap_or_else(|| env!("CARGO_BIN_EXE_midge").into()));
        for (name, _) in env::vars_os() {
            if name.to_string_lossy().starts_with("MIDGE_") {
                command.env_remove(name);
            }
        }
        command.stdin(Stdio::null());
        command
    }

    fn start(work: &Path) -> Self {
        let log = File::create(work.join("agent.log")).expect("the file can be written");
        let api = work.join("agent.sock");
        let mut command = Self::program();
        command.args([
            "agent",
            "--seal=off",
            "--bind",
            "127.0.0.1:0",
            "--clockbound",
            "auto",
            "--api",
        ]);
        let process = command.arg(&api).stderr(log).spawn().expect("the agent starts");
        Self { process, api }
    }

    /// The status of the agent's bounded clock. `None` if the agent has no such clock yet, or does not answer.
    fn status(&mut self) -> Option<String> {
        assert!(
            self.process.try_wait().expect("the process can be waited for").is_none(),
            "the agent has ended"
        );
        let mut command = Self::program();
        command.args(["clock", "--json", "--api"]).arg(&self.api).stderr(Stdio::null());
        let output = command.output().expect("the program runs");
        let clock: Option<Value> = serde_json::from_slice(&output.stdout).ok();
        Some(clock?["status"].as_str()?.to_owned())
    }

    fn wait_until_synchronized(&mut self) {
        let deadline = Instant::now() + DEADLINE;
        loop {
            let status = self.status();
            if status.as_deref() == Some("synchronized") {
                return;
            }
            assert!(Instant::now() < deadline, "the agent's clock is {status:?}");
        }
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Reads the clock, checks each window, and counts the results.
#[derive(Default)]
struct Checked {
    good: u64,
    errors: u64,
}

impl Checked {
    /// Reads the clock. The window must contain the time of the system clock, because the NTP server gives this time to
    /// the daemon. Returns `None` if the clock is not usable.
    fn read(&mut self, clock: &mut Clock<'_>) -> Option<Bounded> {
        let before = Now::read().realtime_ns;
        let read = clock.read();
        let after = Now::read().realtime_ns;
        let Ok(bounded) = read else {
            self.errors += 1;
            return None;
        };
        if !bounded.status.is_usable_for_leases() {
            return None;
        }
        let window = bounded.window;
        let holds = window.earliest_ns() <= after && window.latest_ns() >= before;
        assert!(
            holds,
            "{before} to {after} ns is outside of {bounded:?}, from {:?}",
            clock.segment()
        );
        self.good += 1;
        Some(bounded)
    }

    /// Reads the clock until `holds` returns true.
    fn until(
        &mut self,
        what: &str,
        clock: &mut Clock<'_>,
        mut holds: impl FnMut(Option<Bounded>, &Clock<'_>) -> bool,
    ) {
        let deadline = Instant::now() + DEADLINE;
        loop {
            let bounded = self.read(clock);
            if holds(bounded, clock) {
                return;
            }
            assert!(Instant::now() < deadline, "{what}: {bounded:?} {clock:?}");
        }
    }
}

/// Restarts the daemon, and checks every reading of the clock. [`run_in_namespace`] calls this in the namespaces.
pub(crate) fn survive_restarts(work: &Path) {
    let map = fs::read_to_string("/proc/self/uid_map").expect("every Linux has it");
    let is_initial_namespace = map.split_whitespace().eq(["0", "0", "4294967295"]);
    assert!(
        !is_initial_namespace,
        "without a user namespace of its own, this program could set a clock"
    );

    let mut checked = Checked::default();
    let mut daemon = Daemon::start(work);
    let mut clock = Clock::new(SEGMENT_PATHS, VM_CLOCK_PATH);
    // The daemon writes a file for each layout. The clock prefers the first of `SEGMENT_PATHS`, but reads the second
    // one until the first one exists.
    checked.until("the first segment", &mut clock, |bounded, clock| {
        bounded.is_some() && clock.path() == Some(SEGMENT_PATHS[0])
    });
    let mut second = Clock::new(&SEGMENT_PATHS[1..2], VM_CLOCK_PATH);
    checked.until("the second layout", &mut second, |bounded, _| bounded.is_some());
    for (clock, layout) in [(&clock, Layout::V3), (&second, Layout::V2)] {
        let segment = clock.segment().expect("a segment was read");
        assert_eq!(segment.layout, layout);
        assert!(segment.disruption_support && segment.disruption_marker == 7);
    }
    let mut agent = Agent::start(work);
    agent.wait_until_synchronized();
    for restart in 0..RESTARTS {
        daemon.end(if restart % 2 == 0 { Signal::SIGINT } else { Signal::SIGKILL });
        let last = clock.segment().expect("a segment was read").as_of_ns;
        checked.read(&mut clock).expect("the state of the ended daemon is still usable");
        daemon = Daemon::start(work);
        checked.until("a state after a restart", &mut clock, |bounded, clock| {
            let is_new = clock.segment().is_some_and(|segment| segment.as_of_ns > last);
            bounded.is_some() && is_new && clock.trouble().is_none()
        });
        agent.wait_until_synchronized();
    }
    println!(
        "real: {RESTARTS} restarts, {} good readings, {} errors",
        checked.good, checked.errors
    );
    disrupt(work, &mut clock, &mut checked);
    agent.wait_until_synchronized();
    println!("numbers: {}::survive_restarts {} windows", file!(), checked.good);
}

/// Changes the marker of the VMClock, as if the virtual machine had moved to another host. The clock is unusable until
/// the daemon has handled the new marker.
fn disrupt(work: &Path, clock: &mut Clock<'_>, checked: &mut Checked) {
    let device = work.join("vmclock0");
    // The sequence number at offset 12 is odd during a change. The marker is at offset 16.
    patch(&device, 12, &3_u32.to_le_bytes());
    patch(&device, 16, &8_u64.to_le_bytes());
    patch(&device, 12, &4_u32.to_le_bytes());
    let status = clock.read().expect("the segment is there").status;
    assert_eq!(status, ClockStatus::Disrupted);
    checked.until("the daemon catches up", clock, |bounded, clock| {
        bounded.is_some() && clock.segment().is_some_and(|segment| segment.disruption_marker == 8)
    });
    println!("real: disrupted, and usable again");
}
