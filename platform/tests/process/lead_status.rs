//! `midge lead` for people and scripts: its input and output, its exit status and its messages.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};

use nix::sys::signal::Signal;
use nix::unistd::{Pid, geteuid};

use crate::electing::{Council, LONG_LEASE};
use crate::harness::{
    Agent, Directory, Options, Running, binary, command_with_default_signals, skip, stderr, stdout,
    without_variables, write_program,
};

/// Starts a council of one node, which leads.
pub(crate) fn council_of_one() -> Council {
    let council = Council::found(1, LONG_LEASE);
    council.leader_after(0);
    council
}

/// The options of a node that could lead, but has no council.
pub(crate) fn without_council(directory: &Directory) -> Options {
    let more = vec![format!("--state-dir={}", directory.path("state").display())];
    Options { api: Some(directory.path("api")), more, ..Options::default() }
}

/// Prepares `midge lead` with these arguments.
pub(crate) fn lead(agent: &Agent, arguments: &[&str]) -> Command {
    let mut lead =
        command_with_default_signals(&["lead", "--api", agent.api().to_str().expect("UTF-8")]);
    lead.args(arguments);
    lead
}

/// Prepares a shell in which `$MIDGE` is the program, and `$API` the socket of this agent.
pub(crate) fn shell(agent: &Agent, script: &str) -> Command {
    let mut shell = without_variables("sh");
    shell.args(["-c", script]).env("MIDGE", binary()).env("API", agent.api());
    shell
}

/// Starts a script with `midge lead`, and waits until the script prints `ready`.
pub(crate) fn running(agent: &Agent, script: &str) -> (Running, BufReader<impl Read + use<>>) {
    start_until_ready(lead(agent, &["--", "sh", "-c", script]).stderr(Stdio::piped()))
}

/// Starts this command, and waits until it prints `ready`. Also returns the rest of its output.
pub(crate) fn start_until_ready(lead: &mut Command) -> (Running, BufReader<impl Read + use<>>) {
    let mut lead = Running::start(lead.stdout(Stdio::piped()));
    let mut lines = BufReader::new(lead.stdout.take().unwrap());
    let mut line = String::new();
    lines.read_line(&mut line).unwrap();
    assert_eq!(line, "ready\n");
    (lead, lines)
}

pub(crate) fn pid_of(process: &Running) -> Pid {
    Pid::from_raw(process.id() as i32)
}

#[test]
fn status_of_the_command_is_passed_on() {
    let (council, directory) = (council_of_one(), Directory::new());
    let file = directory.path("file");
    for (script, code, signal, error) in [
        ("#!/bin/sh\nexit 0", Some(0), None, ""),
        ("#!/bin/sh\nkill -TERM $$", None, Some(15), ""),
        // As with flock(1) and timeout(1), the shell runs a script without `#!`.
        ("exit 255", Some(255), None, ""),
        ("#!/no/such/interpreter", Some(127), None, "interpreter"),
    ] {
        write_program(&file, format!("{script}\n"));
        let output = lead(&council.agents[0], &["--", file.to_str().unwrap()]).output().unwrap();
        assert_eq!((output.status.code(), output.status.signal()), (code, signal), "{script}");
        let message = stderr(&output);
        assert!(message.contains(error) && message.is_empty() == error.is_empty(), "{message}");
    }
}

#[test]
fn errors_name_the_cause_and_what_to_do() {
    let directory = Directory::new();
    let api = format!("--api={}", directory.path("none").display());
    for (words, status, what) in [
        ("lead", 125, "no command given; put it after --"),
        ("lock a --", 125, "no command given; put it after --"),
        ("lock -- true", 125, "an argument is missing: midge lock NAME"),
        ("lead sleep -h", 125, "`sleep`; put -- before the command"),
        ("lock redis-cli -h db", 125, "`db`; put -- before the command"),
        ("lock a --wait -- true", 125, "--wait: the value is missing"),
        ("lead --wait -1 -- true", 125, "--wait: `-1` is no time such as 30"),
        ("lead -- no-such-program", 127, "`no-such-program`: there is no such program"),
        ("lead --health-timeout=1 -- true", 125, "--health-timeout needs --health-cmd"),
        ("lead --health-cmd=true --health-interval=0 -- true", 125, "give 10ms or more"),
        ("lock a -- /tmp", 126, "`/tmp`: it cannot be executed"),
        ("lead -- true", 125, "Start one, or choose another one with --cluster"),
    ] {
        let mut arguments: Vec<_> = words.split(' ').collect();
        arguments.insert(1, &api);
        let output = command_with_default_signals(&arguments).output().unwrap();
        let error = stderr(&output);
        assert_eq!(output.status.code(), Some(status), "{words}: {error}");
        assert!(error.starts_with("midge: ") && error.contains(what), "{words}: {error}");
    }
}

/// `midge lead` has to end its command even if no disk answers. So it locks its memory, or warns that it may not.
#[test]
fn both_processes_of_midge_stay_in_memory() {
    if !without_variables("sh").args(["-c", "ulimit -l 8192"]).status().unwrap().success() {
        return skip("locked-memory");
    }
    let council = council_of_one();
    let as_user = if geteuid().is_root() { "setpriv --bounding-set=-ipc_lock" } else { "" };
    let job = "grep -h VmLck /proc/$PPID/status /proc/$(cut -d' ' -f4 /proc/$PPID/stat)/status";
    for (kib, unlocked, warnings) in [(8192, 0, 0), (64, 2, 1)] {
        let script = format!(
            r#"ulimit -l {kib}; exec {as_user} "$MIDGE" lead --api "$API" -- sh -c "$JOB""#
        );
        let output = shell(&council.agents[0], &script).env("JOB", job).output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        assert_eq!(stdout(&output).matches(" 0 kB").count(), unlocked, "{output:?}");
        assert_eq!(stderr(&output).matches("ulimit -l").count(), warnings, "{output:?}");
    }
}

#[test]
fn input_output_arguments_and_environment_are_passed_on() {
    let council = council_of_one();
    let input = (0..=255).cycle().take(1 << 20).collect::<Vec<u8>>();
    let mut cat = lead(&council.agents[0], &["--", "cat"]);
    let mut cat = cat.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut stdin, given) = (cat.stdin.take().unwrap(), input.clone());
    let writer = std::thread::spawn(move || stdin.write_all(&given).unwrap());
    let output = cat.wait_with_output().unwrap();
    writer.join().unwrap();
    assert!(output.status.success() && output.stdout == input);

    let mut printf = lead(&council.agents[0], &["--", "printf", "%s|", "--json", "a b", ""]);
    let output = printf.arg(OsStr::from_bytes(b"\xff")).output().unwrap();
    assert_eq!(output.stdout, b"--json|a b||\xff|");

    // midge sets `MIDGE_TOKEN` and `MIDGE_API`, and passes on the other variables.
    let mut env = lead(&council.agents[0], &["--", "env"]);
    env.env("MIDGE_TOKEN", "old").env("MIDGE_TOKENS", "kept").env("OTHER", "kept");
    let env = stdout(&env.output().unwrap());
    let token = council.leader_after(0).token.to_string();
    let api = council.agents[0].api().display().to_string();
    let expected = [
        ("MIDGE_TOKEN", &*token),
        ("MIDGE_API", &api),
        ("MIDGE_TOKENS", "kept"),
        ("OTHER", "kept"),
    ];
    for (name, value) in expected {
        let values = env.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        assert_eq!(values.collect::<Vec<_>>(), [value], "{name}");
    }
}

/// The first run reads its input, and is then ended. Without that input, the next run would succeed without any work.
#[test]
fn command_that_starts_again_gets_the_same_input_from_a_file() {
    let (council, directory) = (council_of_one(), Directory::new());
    std::fs::write(directory.path("input"), "skipped\nready\nfor the parent\nrest\n").unwrap();
    let mut input = std::fs::File::open(directory.path("input")).unwrap();
    input.read_exact(&mut [0; 8]).unwrap();
    let agent = &council.agents[0];
    let script = "read line; echo $line; echo end; exec sleep 1000";
    let mut lead = lead(agent, &["--", "sh", "-c", script]);
    lead.stdin(input.try_clone().unwrap()).stderr(Stdio::piped());
    let (mut lead, lines) = start_until_ready(&mut lead);
    let mut lines = lines.lines().map(Result::unwrap);
    assert_eq!(lines.next().as_deref(), Some("end"));
    input.read_exact(&mut [0; 15]).unwrap();
    agent.signal(Signal::SIGSTOP);
    let mut errors = BufReader::new(lead.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(errors.any(|line| line.contains("no longer leads")));
    agent.signal(Signal::SIGCONT);
    assert_eq!(lines.next().as_deref(), Some("ready"));
    assert_eq!(std::io::read_to_string(input).unwrap(), "rest\n", "the parent keeps its position");
}

/// A container without `CAP_KILL` runs a command that changes its user.
#[test]
fn midge_lead_warns_of_a_command_that_it_may_not_kill() {
    if !geteuid().is_root() {
        return skip("other-user");
    }
    let mut council = council_of_one();
    let script = r#"exec setpriv --bounding-set -kill "$MIDGE" lead --api "$API" --wait 0 -- \
        setpriv --reuid 54321 sh -c 'echo ready; read line'"#;
    let mut shell = shell(&council.agents[0], script);
    let (mut lead, _lines) = start_until_ready(shell.stdin(Stdio::piped()).stderr(Stdio::piped()));
    council.agents[0].crash();
    let mut errors = BufReader::new(lead.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(errors.any(|line| line.contains("has survived SIGKILL")));
    // `wait` closes the input, so the command ends.
    assert_eq!(lead.wait().unwrap().code(), Some(125));
}

#[test]
fn midge_lead_waits_for_an_agent_that_comes_back() {
    let directory = Directory::new();
    let mut options = without_council(&directory);
    let mut agent = Agent::start(&options);
    let mut lead = lead(&agent, &["--", "true"]);
    let mut lead = Running::start(lead.stderr(Stdio::piped()));
    let mut lines = BufReader::new(lead.stderr.take().unwrap()).lines().map(Result::unwrap);
    // This message shows that the agent has answered midge.
    assert!(lines.next().unwrap().contains("no council"));
    agent.crash();
    options.more.push("--bootstrap".into());
    let _leader = Agent::start(&options);
    assert_eq!(lead.wait().unwrap().code(), Some(0), "the command has run");
}

/// systemd removes the directory of the socket when the agent stops. A container still has the old one.
#[test]
fn lead_fails_if_it_sees_the_socket_through_the_mount_of_a_removed_directory() {
    if !geteuid().is_root() {
        return skip("service-limits");
    }
    let (mut council, inside) = (council_of_one(), Directory::new());
    let agent = &council.agents[0];
    let script = r#"exec unshare --mount sh -c 'mount --bind "${API%/*}" "$INSIDE" &&
        exec "$MIDGE" lead --api "$INSIDE/${API##*/}" -- sh -c "$JOB"'"#;
    let job =
        format!(r#"trap "" TERM; kill -KILL {}; rm -r "${{API%/*}}"; exec sleep 60"#, agent.pid());
    let output =
        shell(agent, script).env("INSIDE", inside.path("")).env("JOB", job).output().unwrap();
    council.agents[0].wait_for_end();
    assert_eq!(output.status.code(), Some(125), "{output:?}");
    assert!(stderr(&output).contains("start the container again"), "{output:?}");
}
