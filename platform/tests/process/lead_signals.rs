//! Signals to `midge lead`, to its guard and to its command.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::Stdio;
use std::thread::sleep;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::libc;
use nix::pty::openpty;
use nix::sys::signal::{Signal, kill};
use nix::unistd::setsid;

use crate::harness::{
    Agent, Directory, Running, binary, eventually, reset_signals, without_variables,
};
use crate::lead::child_of;
use crate::lead_status::{
    council_of_one, lead, pid_of, running, start_until_ready, without_council,
};

#[test]
fn signals_are_passed_on_and_the_command_decides_whether_to_end() {
    let council = council_of_one();
    let signals = ["HUP", "INT", "QUIT", "USR1", "USR2", "ALRM", "WINCH", "TERM"];
    let traps: String = signals.iter().map(|name| format!("trap 'echo {name}' {name}; ")).collect();
    let script = format!("{traps} echo ready; while :; do sleep 0.05; done");
    let (mut lead, mut lines) = {
        let mut lead = lead(&council.agents[0], &["--", "bash", "-c", &script]);
        lead.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut lead = Running::start(&mut lead);
        let lines = BufReader::new(lead.stdout.take().unwrap()).lines().map(Result::unwrap);
        (lead, lines)
    };
    assert_eq!(lines.next().as_deref(), Some("ready"));
    for name in signals {
        let signal = format!("SIG{name}").parse::<Signal>().unwrap();
        kill(pid_of(&lead), signal).unwrap();
        assert_eq!(lines.next().as_deref(), Some(name));
    }
    assert!(lead.try_wait().unwrap().is_none(), "midge lead ended before its command");
    // After midge is killed, the command gets SIGTERM, and later SIGKILL.
    lead.kill().unwrap();
    assert!(lines.all(|line| line == "TERM"));
}

#[test]
fn sigterm_ends_the_command_and_midge_lead() {
    let council = council_of_one();
    let (mut lead, _lines) = running(&council.agents[0], "echo ready; exec sleep 1000");
    kill(pid_of(&lead), Signal::SIGTERM).unwrap();
    assert_eq!(lead.wait().unwrap().signal(), Some(15));
    let script = "trap 'exit 3' TERM; echo ready; while :; do sleep 0.01; done";
    let (mut lead, _lines) = running(&council.agents[0], script);
    kill(pid_of(&lead), Signal::SIGTERM).unwrap();
    assert_eq!(lead.wait().unwrap().code(), Some(3));
}

#[test]
fn signal_that_asks_for_the_end_reaches_a_stopped_command() {
    let council = council_of_one();
    for signal in [Signal::SIGHUP, Signal::SIGINT, Signal::SIGQUIT, Signal::SIGTERM] {
        let script = "trap 'exit 3' HUP INT QUIT TERM; echo ready; kill -STOP $$";
        let (mut lead, _lines) = running(&council.agents[0], script);
        let stat = format!("/proc/{}/stat", child_of(child_of(pid_of(&lead))));
        eventually("the command is stopped", || {
            let state = fs::read_to_string(&stat).unwrap();
            if state.contains(") T ") { Ok(()) } else { Err(state) }
        });
        kill(pid_of(&lead), signal).unwrap();
        let end = || lead.try_wait().unwrap().ok_or_else(|| format!("it runs after {signal}"));
        assert_eq!(eventually("midge lead ends", end).code(), Some(3));
    }
}

/// Sends a signal to a command that handles it and goes on. Then the agent crashes, so the lease is lost.
fn lose_lease_after(signal: Signal) -> Running {
    let mut council = council_of_one();
    let script = "trap 'echo told' TERM INT HUP; echo ready; while :; do sleep 0.01; done";
    let (lead, mut lines) = running(&council.agents[0], script);
    kill(pid_of(&lead), signal).unwrap();
    let mut line = String::new();
    lines.read_line(&mut line).unwrap();
    assert_eq!(line, "told\n");
    council.agents[0].crash();
    lead
}

#[test]
fn command_is_not_started_again_after_sigterm_or_sigint() {
    for (signal, status) in
        [(Signal::SIGTERM, (None, Some(15))), (Signal::SIGINT, (Some(125), None))]
    {
        let mut lead = lose_lease_after(signal);
        let end = || lead.try_wait().unwrap().ok_or_else(|| format!("it waits after {signal}"));
        let ended = eventually("midge lead ends", end);
        assert_eq!((ended.code(), ended.signal()), status);
        let errors = std::io::read_to_string(lead.stderr.take().unwrap()).unwrap();
        assert!(errors.contains("this node no longer leads"), "{signal}: {errors}");
    }
}

/// Many programs read their configuration again after SIGHUP.
#[test]
fn midge_lead_waits_for_the_next_leadership_after_sighup() {
    let mut lead = lose_lease_after(Signal::SIGHUP);
    let errors = BufReader::new(lead.stderr.take().unwrap()).lines().map(Result::unwrap);
    let mut errors = errors.filter(|line| line.starts_with("midge: "));
    assert!(errors.any(|line| line.contains("this node does not lead")));
}

/// The script is in the same process group as `midge lead`. When the script ends, it sends SIGTERM to this group.
/// `midge lead` ignores the signal, because it comes from the command and not from a user.
#[test]
fn command_that_signals_its_own_group_is_started_again() {
    let council = council_of_one();
    let script = "exec 2>/dev/null; trap exit TERM; trap 'kill 0' EXIT; echo ready; while :; do sleep 0.01; done";
    let (mut lead, mut lines) = running(&council.agents[0], script);
    council.agents[0].signal(Signal::SIGSTOP);
    let mut line = String::new();
    BufReader::new(lead.stderr.take().unwrap()).read_line(&mut line).unwrap();
    assert!(line.contains("no longer leads"), "{line}");
    council.agents[0].signal(Signal::SIGCONT);
    line.clear();
    lines.read_line(&mut line).unwrap();
    assert_eq!(line, "ready\n");
}

/// Does the same as [`running`], but `midge lead` has a session of its own, like a service.
fn service(agent: &Agent, script: &str) -> (Running, BufReader<impl Read + use<>>) {
    let mut service = without_variables(binary());
    service.args(["lead", "--api"]).arg(agent.api()).args(["--", "sh", "-c", script]);
    // SAFETY: between fork and exec, the closure only makes system calls.
    unsafe {
        service.pre_exec(|| {
            reset_signals()?;
            setsid()?;
            Ok(())
        });
    }
    start_until_ready(service.stdin(Stdio::null()))
}

/// `midge lead` is paused when its command ends. The end of the command must not make the process group of `midge lead`
/// an orphaned one (setpgid(2)). Otherwise, the kernel would send SIGHUP to the group, and `midge lead` would end.
#[test]
fn paused_service_survives_the_end_of_its_command() {
    let council = council_of_one();
    let script = "trap 'echo told; exit' TERM; echo ready; while :; do sleep 0.01; done";
    let (service, lines) = service(&council.agents[0], script);
    let mut lines = lines.lines().map(Result::unwrap);
    kill(pid_of(&service), Signal::SIGSTOP).unwrap();
    council.agents[0].signal(Signal::SIGSTOP);
    assert_eq!(lines.next().as_deref(), Some("told"));
    // The command ends right after it has printed `told`.
    sleep(Duration::from_millis(500));
    kill(pid_of(&service), Signal::SIGCONT).unwrap();
    council.agents[0].signal(Signal::SIGCONT);
    assert_eq!(lines.next().as_deref(), Some("ready"), "the command is started again");
}

#[test]
fn waiting_ends_at_sigterm_but_not_at_sigusr1() {
    let directory = Directory::new();
    let agent = Agent::start(&without_council(&directory));
    let signals = [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP, Signal::SIGQUIT];
    let start = |it| (it, Running::start(lead(&agent, &["--", "true"]).stderr(Stdio::piped())));
    for (signal, mut lead) in signals.map(start) {
        // After some seconds, midge reports why no node leads.
        let mut line = String::new();
        BufReader::new(lead.stderr.take().unwrap()).read_line(&mut line).unwrap();
        assert!(line.contains("no council"), "{line}");
        kill(pid_of(&lead), Signal::SIGUSR1).unwrap();
        kill(pid_of(&lead), signal).unwrap();
        assert_eq!(lead.wait().unwrap().signal(), Some(signal as i32));
    }
}

/// A terminal sends SIGINT and SIGTSTP to the whole process group. The command must get each of them once, and a
/// stopped job must continue after `fg`.
#[test]
fn ctrl_c_and_ctrl_z_in_a_terminal_work_as_with_any_program() {
    let council = council_of_one();
    let api = council.agents[0].api().to_str().unwrap();
    let midge = binary();
    let job = "trap \"echo int\" INT; trap \"echo cont\" CONT; echo ready; \
               while :; do sleep 0.05; done";
    let inner = format!("'{}' lead --api {api} -- sh -c '{job}'", midge.display());
    let terminal = openpty(None, None).unwrap();
    // The shell must not keep the master of the terminal open after this test.
    fcntl(&terminal.master, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC)).unwrap();
    let mut shell = without_variables("bash");
    shell.args(["--norc", "-i"]).env("PS1", "$ ");
    shell.stdin(terminal.slave.try_clone().unwrap()).stdout(terminal.slave.try_clone().unwrap());
    shell.stderr(terminal.slave);
    // SAFETY: between fork and exec, the closure only makes system calls.
    unsafe {
        shell.pre_exec(|| {
            reset_signals()?;
            setsid()?;
            // Makes standard input the controlling terminal of the new session.
            Errno::result(libc::ioctl(0, libc::TIOCSCTTY, 0))?;
            Ok(())
        });
    }
    let _shell = Running::start(&mut shell);
    // The variable `shell` keeps the terminal open, too. Without this `drop`, `until` would not notice the end of the
    // shell.
    drop(shell);
    let mut screen = File::from(terminal.master);
    let mut keys = screen.try_clone().unwrap();
    let mut seen = String::new();
    let mut until = |what: &str| {
        let mut space = [0; 4_096];
        while !seen.contains(what) {
            let len = screen.read(&mut space).unwrap();
            assert!(len > 0, "no {what}: {seen}");
            seen += &String::from_utf8_lossy(&space[..len]);
        }
        core::mem::take(&mut seen)
    };
    writeln!(keys, "{inner}").unwrap();
    until("ready\r\n");
    keys.write_all(b"\x03").unwrap();
    until("int\r\n");
    keys.write_all(b"\x1a").unwrap();
    until("Stopped");
    // The screen also shows the typed line. Because of the quotes, only the output has the word `something`.
    writeln!(keys, "echo so'met'hing; fg").unwrap();
    let screen = until("cont\r\n");
    assert!(screen.contains("something") && !screen.contains("ready\r\n"), "{screen}");
    assert!(!screen.contains("int\r\n"), "the command got SIGINT twice: {screen}");
    keys.write_all(b"\x1c").unwrap();
    until("Quit");
    // setsid(1) takes the command out of the process group, so midge has to pass the signals of the terminal on.
    writeln!(keys, "{}", inner.replace("-- sh", "-- setsid sh")).unwrap();
    until("ready\r\n");
    keys.write_all(b"\x03").unwrap();
    until("int\r\n");
    keys.write_all(b"\x1c").unwrap();
    until("Quit");
    // The outer shell handles SIGINT only when the inner one has ended, so the signal has to reach both.
    let nested = r#"trap "echo int" INT; sh -c "echo ready; exec sleep 30"; echo status $?"#;
    writeln!(keys, "{}", inner.replace("-- sh", "-- setsid sh").replace(job, nested)).unwrap();
    until("ready\r\n");
    keys.write_all(b"\x03").unwrap();
    let screen = until("int\r\nstatus ");
    assert!(screen.contains("status 130"), "{screen}");
}
