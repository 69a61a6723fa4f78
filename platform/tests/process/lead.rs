//! `midge lead`: two nodes never run the command at the same time, whatever happens to the agent, to `midge lead` or to
//! the command.
//!
//! These tests call the process `midge lead` the wrapper. It starts the guard, a child process that renews the lease
//! and runs the command.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{SigHandler, Signal, kill, signal};
use nix::unistd::{Pid, geteuid};

use crate::claims::{Claim, conflict};
use crate::electing::{Council, now_us, voter};
use crate::harness::{
    Directory, Options, Running, children, command_with_default_signals, eventually, midge, skip,
};
use crate::late_network::{SWITCH, in_network, ip, program_on_machine};
use crate::lead_answers::leader;
use crate::mock_agent::{MockAgent, answer};
use crate::pauses::pause_for_good;
use crate::runs::{log_runs, runs};

/// The environment variable with the path of the log that [`command_of_other_tests`] writes.
const LOG: &str = "RUN_LOG";
/// The environment variable that makes [`command_of_other_tests`] ignore SIGTERM.
pub(crate) const STUBBORN: &str = "RUN_IS_STUBBORN";

/// The command that the nodes run: midge starts this test program again, with only this test.
#[test]
#[ignore = "a command that other tests start"]
fn command_of_other_tests() {
    let Some(log) = std::env::var_os(LOG) else { return };
    if std::env::var_os(STUBBORN).is_some() {
        // SAFETY: `SigIgn` installs no handler.
        unsafe { signal(Signal::SIGTERM, SigHandler::SigIgn) }.unwrap();
    }
    log_runs(Path::new(&log), now_us, Duration::MAX);
}

/// A council with a wrapper on each node: `midge lead` or `midge lock`. The wrapper runs a command that logs the time
/// each millisecond.
pub(crate) struct Cluster {
    pub(crate) council: Council,
    directory: Directory,
    wrappers: Vec<Running>,
}

impl Cluster {
    /// Starts the council, and then a wrapper on each node: `midge` with the arguments `wrapper`, such as `["lead"]`.
    /// The wrapper runs the shell script `script`, in which `$RUN` is the command that logs. `variables` are
    /// environment variables for the command, such as [`STUBBORN`].
    pub(crate) fn start(wrapper: &[&str], script: &str, variables: &[&str]) -> Self {
        Self::start_at(|_, options| options, wrapper, script, variables)
    }

    /// Like [`start`](Self::start), but `place` may change the options of an agent. It also gets the agent's number.
    fn start_at(
        place: impl Fn(u32, Options) -> Options,
        wrapper: &[&str],
        script: &str,
        variables: &[&str],
    ) -> Self {
        let (directory, agent_options) = (Directory::new(), &["--state-dir=STATE"][..]);
        // The wrapper has to find a restarted agent at the same socket.
        let options = |number: u32, more: &[&str]| Options {
            api: Some(directory.path(&format!("api{number}"))),
            ..place(number, voter(more))
        };
        let founder = [agent_options, &["--bootstrap"]].concat();
        let mut council = Council::start(vec![options(0, &founder)]);
        let join = vec![council.agents[0].addr().to_string()];
        let joins = |number| Options { join: join.clone(), ..options(number, agent_options) };
        council.join(vec![joins(1), joins(2)]);
        council.wait_for_voters(3);
        let mut cluster = Self { council, directory, wrappers: Vec::new() };
        let program = std::env::current_exe().unwrap();
        let run = format!(
            "{} --exact lead::command_of_other_tests --ignored --nocapture",
            program.to_str().expect("UTF-8")
        );
        for (number, agent) in cluster.council.agents.iter().enumerate() {
            let api = agent.api().to_str().expect("UTF-8");
            let mut wrapper = command_with_default_signals(
                &[wrapper, &["--api", api, "--", "sh", "-c", script]].concat(),
            );
            wrapper.env(LOG, cluster.log(number)).env("RUN", &run).stdout(Stdio::null());
            wrapper.envs(variables.iter().map(|name| (name, "1")));
            cluster.wrappers.push(Running::start(&mut wrapper));
        }
        cluster
    }

    fn log(&self, number: usize) -> PathBuf {
        self.directory.path(&format!("runs{number}"))
    }

    pub(crate) fn runs(&self) -> Vec<Claim> {
        let logs = (0..self.wrappers.len()).map(|n| fs::read_to_string(self.log(n)));
        runs(&logs.map(Result::unwrap_or_default).collect::<Vec<_>>())
    }

    /// Waits until a node runs the command with a greater fencing token than `token`.
    pub(crate) fn run_after(&self, token: u64) -> Claim {
        eventually("a node runs the command", || {
            let runs = self.runs();
            let last = runs.last().filter(|run| run.token > token).copied();
            last.ok_or_else(|| format!("{runs:?}"))
        })
    }

    pub(crate) fn wrapper_pid(&self, number: usize) -> Pid {
        Pid::from_raw(self.wrappers[number].id() as i32)
    }

    /// Checks that two nodes never ran the command at the same time.
    pub(crate) fn check_runs(&self) {
        let runs = self.runs();
        if let Some(conflict) = conflict(&runs) {
            panic!("two nodes ran the command: {conflict}\n{runs:#?}");
        }
    }

    /// Checks each run of the command against the leases of the agents. The node must lead before it starts the
    /// command. No other node may lead while the command runs.
    fn check_claims(&self) {
        self.check_runs();
        let (runs, claims) = (self.runs(), self.council.claims());
        for run in &runs {
            let is_own = |claim: &&Claim| (claim.agent, claim.token) == (run.agent, run.token);
            let led = claims.iter().find(is_own).is_some_and(|claim| claim.from_us <= run.from_us);
            let mut others = claims.iter().filter(|claim| claim.agent != run.agent);
            let other =
                others.find(|claim| claim.from_us < run.until_us && run.from_us < claim.until_us);
            assert!(led, "{run}: the command started before its node led: {claims:#?}");
            assert!(other.is_none(), "{run}: another node led meanwhile: {other:?} in {claims:#?}");
        }
        self.council.check_claims();
    }
}

/// The first child of a process.
pub(crate) fn child_of(pid: Pid) -> Pid {
    let first = children(pid).into_iter().next().expect("the process has a child");
    Pid::from_raw(first.parse().expect("a number"))
}

/// Causes an incident on the node that runs the command. Then waits until a node runs the command again, and checks
/// that the first run had ended in time: before another node led.
fn runs_again_after(script: &str, variables: &[&str], incident: impl FnOnce(&mut Cluster, usize)) {
    let mut cluster = Cluster::start(&["lead"], script, variables);
    let first = cluster.run_after(0);
    incident(&mut cluster, first.agent);
    cluster.run_after(first.token);
    cluster.check_claims();
}

pub(crate) const PLAIN: &str = "exec $RUN";

#[test]
fn command_ends_in_time_when_the_agent_is_paused() {
    runs_again_after(PLAIN, &[], |cluster, node| {
        cluster.council.agents[node].signal(Signal::SIGSTOP)
    });
}

#[test]
fn command_ends_in_time_when_the_agent_is_restarted() {
    runs_again_after(PLAIN, &[], |cluster, node| cluster.council.restart(&[node]));
}

#[test]
fn command_ends_in_time_when_the_leadership_is_transferred() {
    runs_again_after(PLAIN, &[], |cluster, node| {
        let output = cluster.council.agents[node].client(&["transfer"]);
        assert!(output.status.success(), "{output:?}");
    });
}

/// The command starts a daemon, which is a process with its own session. The daemon's parent has ended, and the daemon
/// ignores SIGTERM.
#[test]
fn daemon_of_the_command_ends_in_time_when_the_agent_is_killed() {
    let script = "(setsid $RUN &) ; exec sleep 1000";
    runs_again_after(script, &[STUBBORN], |cluster, node| cluster.council.agents[node].crash());
}

#[test]
fn command_ends_in_time_when_midge_lead_and_the_agent_are_killed() {
    runs_again_after(PLAIN, &[STUBBORN], |cluster, node| {
        kill(cluster.wrapper_pid(node), Signal::SIGKILL).unwrap();
        cluster.council.agents[node].crash();
    });
}

#[test]
fn command_ends_in_time_when_midge_lead_is_paused_and_the_agent_is_killed() {
    runs_again_after(PLAIN, &[STUBBORN], |cluster, node| {
        kill(cluster.wrapper_pid(node), Signal::SIGSTOP).unwrap();
        cluster.council.agents[node].crash();
    });
}

#[test]
fn command_ends_in_time_when_both_processes_are_paused_and_the_agent_is_killed() {
    runs_again_after(PLAIN, &[STUBBORN], |cluster, node| {
        kill(cluster.wrapper_pid(node), Signal::SIGSTOP).unwrap();
        kill(child_of(cluster.wrapper_pid(node)), Signal::SIGSTOP).unwrap();
        cluster.council.agents[node].crash();
    });
}

#[test]
fn daemon_ends_in_time_when_the_guard_is_paused_and_the_agent_is_killed() {
    runs_again_after("setsid $RUN & wait", &[STUBBORN], |cluster, node| {
        pause_for_good(child_of(cluster.wrapper_pid(node)));
        cluster.council.agents[node].crash();
    });
}

#[test]
fn daemon_ends_in_time_when_the_guard_and_the_agent_are_killed() {
    runs_again_after("setsid $RUN & wait", &[STUBBORN], |cluster, node| {
        kill(child_of(cluster.wrapper_pid(node)), Signal::SIGKILL).unwrap();
        cluster.council.agents[node].crash();
    });
}

/// The cable of the leader's machine is unplugged. The agent, `midge lead` and the command
/// go on running on this machine, and can still reach each other. The command ignores SIGTERM, so it runs for as long
/// as `midge lead` lets it.
#[test]
fn command_ends_in_time_when_the_network_of_the_leader_is_cut() {
    in_network(SWITCH, || {
        let programs = Directory::new();
        let place = |number, options| Options {
            program: program_on_machine(number + 1, &programs),
            bind: format!("10.2.0.{}:6434", number + 1),
            ..options
        };
        let cluster = Cluster::start_at(place, &["lead"], PLAIN, &[STUBBORN]);
        let first = cluster.run_after(0);
        let port = format!("port{}", first.agent + 1);
        ip(&["link", "set", &port, "down"]);
        eventually("another node runs the command", || {
            let runs = cluster.runs();
            let is_next = |run: &Claim| run.agent != first.agent && run.token > first.token;
            if runs.iter().any(is_next) { Ok(()) } else { Err(format!("{runs:?}")) }
        });
        cluster.check_claims();
    });
}

/// Under a CPU limit, the previous node may need long to end its command. With a tenth of a processor, that is 2 s.
#[test]
fn command_starts_after_a_delay_under_a_cpu_limit() {
    with_cgroups("echo 10000 100000 >cpu.max", || {
        let agent = MockAgent::start(|_| answer(200, &leader(4_000, true, true)));
        let start_us = now_us();
        let output = midge(&["lead", "--api", &agent.api(), "--wait=0", "--", "true"]);
        assert!(output.status.success() && now_us() >= start_us + 2_000_000, "{output:?}");
    });
}

/// Runs a test in a mount namespace of its own, in which `script` has filled an empty `/sys/fs/cgroup`.
fn with_cgroups(script: &str, test: impl FnOnce() + Send) {
    if !geteuid().is_root() {
        return skip("own-cgroups");
    }
    let script = format!(
        "mount --make-rprivate / && mount -t tmpfs none /sys/fs/cgroup && cd /sys/fs/cgroup && {script}"
    );
    thread::scope(|scope| {
        let thread = scope.spawn(|| {
            // SAFETY: the system call gets only a number.
            let result = Errno::result(unsafe { libc::unshare(libc::CLONE_NEWNS) });
            result.expect("root can create a mount namespace");
            let output = Command::new("sh").args(["-c", &script]).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            test();
        });
        thread.join().expect("the test passes");
    });
}

/// The guard continues to renew the lease while its wrapper is paused.
#[test]
fn command_goes_on_while_midge_lead_is_paused() {
    let agent = MockAgent::start(|_| answer(200, &leader(4_000, true, true)));
    let job = "kill -STOP $(cut -d' ' -f4 /proc/$PPID/stat); sleep 3; kill -CONT $(cut -d' ' -f4 /proc/$PPID/stat)";
    let output = midge(&["lead", "--api", &agent.api(), "--wait=0", "--", "sh", "-c", job]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
}
