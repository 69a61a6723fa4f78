//! What a command such as `midge lead` or `midge inbox` inherits from the process that starts it: children, an alarm,
//! and a `/proc` that may belong to another PID namespace.

use std::fs;
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::Command;

use nix::libc;

use crate::electing::{Council, voter};
use crate::harness::{
    Running, binary, children, eventually, skip, stderr, stdout, without_variables,
};
use crate::lead_status::{council_of_one, lead, pid_of, shell};

/// An agent that may vote, and has no council. `midge lead` waits there.
fn without_leader() -> Council {
    Council::start(vec![voter(&["--state-dir=STATE"])])
}

/// The shell starts `sleep`, and then replaces itself with midge by `exec`. So midge has a child that it did not start.
/// This child ends while midge waits, and midge has to reap it.
#[test]
fn children_that_end_while_midge_waits_do_not_stay_zombies() {
    let council = without_leader();
    let leaderless = &council.agents[0];
    for command in ["lead --api \"$API\" -- true", "inbox --api \"$API\" --exec true"] {
        let script = format!("sleep 0.3 & exec \"$MIDGE\" {command}");
        let mut midge = Running::start(&mut shell(leaderless, &script));
        let pid = pid_of(&midge);
        eventually("midge has no child any more", || {
            assert!(midge.try_wait().unwrap().is_none(), "midge waits");
            let is_midge = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap() == "midge\n";
            let children = children(pid);
            if is_midge && children.is_empty() { Ok(()) } else { Err(children.join(" ")) }
        });
    }
}

/// Sets an alarm for the command: it gets SIGALRM after this many seconds. `exec` keeps the alarm.
fn with_alarm(command: &mut Command, secs: u32) -> &mut Command {
    let set_alarm = move || -> io::Result<()> {
        // SAFETY: the argument of this system call is a number.
        unsafe { libc::alarm(secs) };
        Ok(())
    };
    // SAFETY: `set_alarm` runs between fork and exec, and makes only one system call.
    unsafe { command.pre_exec(set_alarm) }
}

/// The first agent leads, so midge has started its command when the alarm comes. The second agent has no leader, so
/// midge is still waiting for one.
#[test]
fn alarm_ends_midge_before_and_while_its_command_runs() {
    let (council, leaderless) = (council_of_one(), without_leader());
    for agent in [&council.agents[0], &leaderless.agents[0]] {
        let mut lead = lead(agent, &["--", "sleep", "1000"]);
        let mut lead = Running::start(with_alarm(&mut lead, 2));
        let status = eventually("midge ends", || lead.try_wait().unwrap().ok_or_else(String::new));
        assert_eq!(status.signal(), Some(libc::SIGALRM), "{status}");
    }
}

/// midge runs in a new PID namespace, but `/proc` still shows the PIDs of the old one. midge finds the processes of its
/// command in `/proc`, and would send signals to the wrong processes. So it does not start the command.
#[test]
fn proc_of_another_pid_namespace_is_refused() {
    let unshare = ["--user", "--map-root-user", "--pid", "--fork", "--kill-child"];
    let may_unshare = Command::new("unshare").args(unshare).arg("true").output();
    if !may_unshare.is_ok_and(|output| output.status.success()) {
        return skip("pid-namespace");
    }
    let council = council_of_one();
    // Without `--fork`, midge itself stays in the old namespace, and only its children are in the new one.
    for options in [&unshare[..], &unshare[..3]] {
        let mut midge = without_variables("unshare");
        midge.args(options).arg(binary()).args(["lead", "--api"]).arg(council.agents[0].api());
        let output = midge.args(["--", "echo", "run"]).output().unwrap();
        assert_eq!((output.status.code(), stdout(&output).as_str()), (Some(125), ""));
        let expected = "midge: /proc does not list the processes that `echo` starts; \
                        mount the /proc of this PID namespace";
        assert!(stderr(&output).starts_with(expected), "{}", stderr(&output));
    }
}
