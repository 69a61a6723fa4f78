//! `midge lead` for people and scripts: its input and output, its exit status and its messages.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixListener;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::Signal;
use nix::unistd::{Pid, geteuid};

use crate::electing::{Council, LONG_LEASE};
use crate::harness::{
    Agent, Directory, Options, Running, binary, command, command_with_default_signals, eventually,
    skip, stderr, stdout, without_variables, write_program,
};
use crate::lead::child_of;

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
    let council = council_of_one();
    for (script, code, signal) in [
        ("exit 0", Some(0), None),
        ("exit 7", Some(7), None),
        ("exit 255", Some(255), None),
        ("kill -TERM $$", None, Some(15)),
        ("kill -KILL $$", None, Some(9)),
    ] {
        let output = lead(&council.agents[0], &["--", "sh", "-c", script]).output().unwrap();
        assert_eq!((output.status.code(), output.status.signal()), (code, signal), "{script}");
        assert!(output.stdout.is_empty() && output.stderr.is_empty(), "{output:?}");
    }
    // A shell shows a signal as 128 + its number.
    let script = "\"$MIDGE\" lead --api \"$API\" -- sh -c 'kill -TERM $$'; echo $?";
    assert_eq!(stdout(&shell(&council.agents[0], script).output().unwrap()), "143\n");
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
fn midge_lead_stops_waiting_after_the_given_time() {
    let directory = Directory::new();
    let agent = Agent::start(&without_council(&directory));
    for wait in ["0", "0.2", "200ms", "0.2s"] {
        let output = lead(&agent, &["--wait", wait, "--", "echo", "run"]).output().unwrap();
        assert_eq!(output.status.code(), Some(124), "{wait}: {}", stderr(&output));
        assert!(output.stdout.is_empty(), "{wait}");
        let why = "midge: this node does not lead: no council: none is founded yet; see: midge help council\n";
        assert_eq!(stderr(&output), why);
    }
    let council = Council::found(3, LONG_LEASE);
    let (leader, outputs) = eventually("the leader stays the same while the commands run", || {
        let leader = council.leader_after(0);
        let run = |agent| {
            let arguments = ["--quiet", "--wait", "0", "--", "echo", "run"];
            [0, 1].map(|first| lead(agent, &arguments[first..]).output().unwrap())
        };
        let outputs: Vec<_> = council.agents.iter().map(run).collect();
        let last = council.leader_after(0);
        if last.token == leader.token { Ok((leader.agent, outputs)) } else { Err(last.to_string()) }
    });
    for (number, [quiet, plain]) in outputs.iter().enumerate() {
        let refusal = (Some(124), "", "midge: this node does not lead: another node does\n");
        let (status, printed, why) =
            if number == leader { (Some(0), "run\n", "") } else { refusal };
        for (output, why) in [(quiet, ""), (plain, why)] {
            assert_eq!((output.status.code(), stdout(output).as_str()), (status, printed));
            assert_eq!(stderr(output), why);
        }
    }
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

/// The agent hangs for 15 s, which is less than the 60 s of `--wait`. midge gives up after 10 s only if the agent has
/// never answered.
#[test]
fn midge_lead_waits_for_a_hanging_agent_for_the_given_time() {
    let council = council_of_one();
    let agent = &council.agents[0];
    let arguments = ["--wait", "60", "--", "sh", "-c", "echo ready; exec sleep 1000"];
    let mut lead = Running::start(lead(agent, &arguments).stdout(Stdio::piped()));
    let mut lines = BufReader::new(lead.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.next().as_deref(), Some("ready"));
    agent.signal(Signal::SIGSTOP);
    sleep(Duration::from_secs(15));
    agent.signal(Signal::SIGCONT);
    assert_eq!(lines.next().as_deref(), Some("ready"), "the command is started again");
}

#[test]
fn errors_name_the_cause_and_what_to_do() {
    let directory = Directory::new();
    let file = directory.path("file");
    std::fs::write(&file, "").unwrap();
    let file = file.to_str().unwrap();
    let no_agent = directory.path("none");
    let no_agent = no_agent.to_str().unwrap();
    for (arguments, status, what) in [
        (&["lead"][..], 125, "no command given; put it after --"),
        (&["lead", "--"], 125, "no command given; put it after --"),
        (&["lead", "sleep", "5"], 125, "put -- before the command: midge lead -- sleep"),
        (&["lead", "sleep", "-h"], 125, "put -- before the command: midge lead -- sleep"),
        (&["lead", "--wait", "x", "--", "true"], 125, "--wait: `x` is no time such as 30"),
        (&["lead", "--wait", "-1", "--", "true"], 125, "--wait: `-1` is no time such as 30"),
        (&["lead", "--json", "--", "true"], 125, "unknown option --json"),
        (&["lead", "--", "no-such-program"], 127, "`no-such-program`: there is no such program"),
        (&["lead", "--", "/no/such/program"], 127, "`/no/such/program`: there is no such program"),
        (&["lead", "--", ""], 127, "``: there is no such program"),
        (&["lead", "--", file], 126, "it cannot be executed; check its mode"),
        (&["lead", "--", "/tmp"], 126, "`/tmp`: it cannot be executed"),
        (
            &["lead", "--api", no_agent, "--", "true"],
            125,
            "Start one, or choose another one with --cluster",
        ),
    ] {
        let output = command(arguments).output().unwrap();
        assert_eq!(output.status.code(), Some(status), "{arguments:?}: {}", stderr(&output));
        let error = stderr(&output);
        let first = error.lines().next().unwrap_or_default();
        assert!(first.starts_with("midge: ") && first.contains(what), "{arguments:?}: {error}");
        // For wrong usage, the second line names the help.
        let see = error.lines().nth(1);
        assert!(see.is_none_or(|see| see == "see: midge lead --help"), "{error}");
        assert!(error.lines().count() <= 2, "{error}");
    }
}

/// midge checks at once whether a program exists and may be executed. But a missing interpreter of a script shows only
/// when the script starts.
#[test]
fn missing_interpreter_is_reported() {
    let (council, directory) = (council_of_one(), Directory::new());
    let script = directory.path("script");
    write_program(&script, "#!/no/such/interpreter\n");
    let script = script.to_str().unwrap();
    let output = lead(&council.agents[0], &["--", script]).output().unwrap();
    assert_eq!(output.status.code(), Some(127), "{}", stderr(&output));
    let message = format!("midge: `{script}`: its interpreter is missing; ");
    assert!(stderr(&output).starts_with(&message), "{}", stderr(&output));
}

/// In these cases, neither the mode nor the architecture of the program is the cause.
#[test]
fn other_reasons_against_a_start_are_named() {
    let (council, directory) = (council_of_one(), Directory::new());
    let (busy, looped) = (directory.path("busy"), directory.path("looped"));
    write_program(&busy, "#!/bin/sh\n");
    let _writer = std::fs::File::options().append(true).open(&busy).unwrap();
    std::os::unix::fs::symlink(&looped, &looped).unwrap();
    write_program(&directory.path("indirect"), "#!/etc/passwd\n");
    let path = format!("{}:/usr/bin", busy.parent().unwrap().display());
    for (name, why) in [
        ("busy", "it cannot be executed while another process has it open for writing"),
        ("looped", "it cannot be executed: Too many levels of symbolic links"),
        ("indirect", "it is no regular file, or its interpreter cannot be executed"),
    ] {
        let output = lead(&council.agents[0], &["--", name]).env("PATH", &path).output().unwrap();
        let message = format!("midge: `{name}`: {why}\n");
        assert_eq!((output.status.code(), stderr(&output)), (Some(126), message));
    }
}

/// midge runs a script without `#!` with the shell, like flock(1) and timeout(1). Unlike them, midge reports an error
/// if the file is a program for another processor.
#[test]
fn shell_runs_a_script_that_names_no_interpreter() {
    let (council, directory) = (council_of_one(), Directory::new());
    let file = directory.path("file");
    for (content, status, output, error) in [
        ("echo \"$0: $1\"; exit 7\n", 7, format!("{}: a b\n", file.display()), ""),
        ("\x7fELF\necho run\n", 126, String::new(), "check its mode and its architecture"),
    ] {
        write_program(&file, content);
        let ended = lead(&council.agents[0], &["--", file.to_str().unwrap(), "a b"]).output();
        let ended = ended.unwrap();
        assert_eq!((ended.status.code(), stdout(&ended)), (Some(status), output), "{ended:?}");
        assert!(stderr(&ended).contains(error), "{ended:?}");
    }
}

/// Prepares `midge lead` with a script, in a process that may lock this many KiB of memory, even if root runs the test.
fn lead_with_locked_memory(agent: &Agent, kib: u32, script: &str) -> Command {
    let as_user = if geteuid().is_root() { "setpriv --bounding-set=-ipc_lock" } else { "" };
    let lead = format!("exec {as_user} \"$MIDGE\" lead --api \"$API\" -- sh -c '{script}'");
    shell(agent, &format!("ulimit -l {kib} && {lead}"))
}

/// `midge lead` has to end its command even if no disk answers, neither that with the program nor that with the swap.
/// So both of its processes keep in memory what they use, within the usual limit.
#[test]
fn midge_itself_stays_in_memory_while_the_command_runs() {
    if !without_variables("sh").args(["-c", "ulimit -l 8192"]).status().unwrap().success() {
        return skip("locked-memory");
    }
    let council = council_of_one();
    let mut lead = lead_with_locked_memory(&council.agents[0], 8192, "echo ready; exec sleep 1000");
    let (lead, _lines) = start_until_ready(&mut lead);
    for pid in [pid_of(&lead), child_of(pid_of(&lead))] {
        let maps = std::fs::read_to_string(format!("/proc/{pid}/smaps")).unwrap();
        assert!(maps.contains(binary().canonicalize().unwrap().to_str().unwrap()), "{maps}");
        // Each part of the memory has several lines. The last one is `VmFlags`, where `lo` means locked.
        for part in maps.split_inclusive(" \n").filter(|part| part.contains("VmFlags: rd")) {
            let field = |name| part.lines().find_map(|line| line.strip_prefix(name)).unwrap();
            let (flags, is_file) = (field("VmFlags:"), part.contains('/'));
            let is_used = is_file || field("Anonymous:").trim() != "0 kB";
            assert!(flags.contains(" lo ") || !is_used, "{part}");
            // With `lf`, the kernel would lock only the pages that the process has used. Older kernels print `??` for
            // this flag. `Rss` cannot show the difference: it also falls when the kernel splits a large page of a file.
            // Shared memory is listed as a file, but has nothing to read from a disk.
            let is_whole = !flags.contains(" lf ") && !flags.contains(" ?? ");
            assert!(is_whole || !is_file || part.contains("/dev/zero"), "{part}");
        }
    }
}

#[test]
fn command_runs_after_one_warning_if_midge_may_not_lock_its_memory() {
    let council = council_of_one();
    let ended = lead_with_locked_memory(&council.agents[0], 64, "echo ran").output().unwrap();
    assert_eq!((ended.status.code(), stdout(&ended)), (Some(0), "ran\n".into()), "{ended:?}");
    assert_eq!(stderr(&ended).matches("ulimit -l").count(), 1, "{ended:?}");
}

/// The socket accepts connections, but nothing answers.
#[test]
fn agent_that_never_answers_is_an_error() {
    let directory = Directory::new();
    let api = directory.path("api");
    let _silent = UnixListener::bind(&api).unwrap();
    let api = api.to_str().unwrap();
    let mut lead = command(&["lead", "--api", api, "--wait", "0", "--", "true"]);
    let mut lead = Running::start(lead.stderr(Stdio::piped()));
    sleep(Duration::from_secs(5));
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", lead.id())).unwrap();
    let ticks: u64 =
        stat.split(' ').skip(13).take(2).map(|ticks| ticks.parse::<u64>().unwrap()).sum();
    assert!(ticks < 20, "midge used {ticks} ticks of processor time while it waited");
    assert_eq!(lead.wait().unwrap().code(), Some(125));
    let mut error = String::new();
    lead.stderr.take().unwrap().read_to_string(&mut error).unwrap();
    assert_eq!(error, "midge: the agent has not answered for 10 s\n");
}

/// systemd removes the directory of the socket when the agent stops. A container still has the old one.
#[test]
fn lead_fails_if_it_sees_the_socket_through_the_mount_of_a_removed_directory() {
    if !geteuid().is_root() {
        return skip("service-limits");
    }
    for api in ["mount/$NAME", "link", "link-to-link"] {
        let (mut council, inside) = (council_of_one(), Directory::new());
        let agent = &council.agents[0];
        let script = format!(
            r#"exec unshare --mount sh -c 'NAME=${{API##*/}}; cd "$INSIDE" && mkdir mount &&
            mount --bind "${{API%/*}}" mount && ln -s "mount/$NAME" link && ln -s "$INSIDE/link" link-to-link &&
            exec "$MIDGE" lead --api "$INSIDE/{api}" -- sh -c "$JOB"'"#
        );
        let pid = agent.pid();
        let job = format!(r#"trap "" TERM; kill -KILL {pid}; rm -r "${{API%/*}}"; exec sleep 60"#);
        let mut lead = shell(agent, &script);
        let output = lead.env("INSIDE", inside.path("")).env("JOB", job).output().unwrap();
        council.agents[0].wait_for_end();
        assert_eq!(output.status.code(), Some(125), "{api}: {output:?}");
        assert!(stderr(&output).contains("start the container again"), "{api}: {output:?}");
    }
}

/// The command outlasts its first certificate, so it only ends by itself if the guard can ask for the next one.
#[test]
fn lead_names_a_low_limit_for_open_files_until_the_command_can_run() {
    let (council, directory) = (council_of_one(), Directory::new());
    let runs_with = |limit: &u32| {
        let script = format!(
            r#"exec 3>&- 4>&-; ulimit -n {limit}
            exec "$MIDGE" lead --api "$API" -- sh -c 'mkdir "$ONCE" && sleep 6'"#
        );
        let mut lead = shell(&council.agents[0], &script);
        let output = lead.env("ONCE", directory.path("once")).output().unwrap();
        if !output.status.success() {
            assert_eq!(stderr(&output), "midge: cannot run `sh`: Too many open files\n", "{limit}");
            assert_eq!(output.status.code(), Some(125), "{limit}");
        }
        output.status.success()
    };
    assert!((5..64).find(runs_with).is_some_and(|limit| limit > 5));
}
