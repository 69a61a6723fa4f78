//! `midge lead` for people and scripts: its input and output, its exit status and its messages.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixListener;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::libc;
use nix::pty::openpty;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid, setsid};

use crate::electing::{Council, LONG_LEASE};
use crate::harness::{
    Agent, Directory, Options, Running, binary, command, command_with_default_signals, eventually,
    reset_signals, skip, stderr, stdout, without_variables, write_program,
};
use crate::lead::child_of;

/// Starts a council of one node, which leads.
pub(crate) fn council_of_one() -> Council {
    let council = Council::found(1, LONG_LEASE);
    council.leader_after(0);
    council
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
    let mut lead = lead(agent, &["--", "sh", "-c", script]);
    let mut lead = Running::start(lead.stdout(Stdio::piped()).stderr(Stdio::piped()));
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

/// midge ends the processes that a command leaves behind. It prints a message about them only if the command has ended
/// by itself. Here, the user ends the command with a signal.
#[test]
fn script_ended_by_a_signal_causes_no_message() {
    let council = council_of_one();
    for (script, signal) in [
        ("echo ready; sleep 1000; :", Signal::SIGTERM),
        ("echo ready; sleep 1000; :", Signal::SIGHUP),
        ("trap 'exit 3' TERM; sleep 1000 & echo ready; wait", Signal::SIGTERM),
    ] {
        let (mut lead, _lines) = running(&council.agents[0], script);
        kill(pid_of(&lead), signal).unwrap();
        let mut error = String::new();
        lead.stderr.take().unwrap().read_to_string(&mut error).unwrap();
        assert_eq!(error, "", "{signal}: {script}");
    }
}

/// The command handles SIGTERM and goes on. When the agent crashes, the lease is lost, and `midge lead` ends with its
/// command. Without the SIGTERM, `midge lead` would wait until this node leads again, and start the command again.
#[test]
fn command_is_not_started_again_after_sigterm() {
    let mut council = council_of_one();
    let script = "trap 'echo told' TERM; echo ready; while :; do sleep 0.01; done";
    let (mut lead, mut lines) = running(&council.agents[0], script);
    kill(pid_of(&lead), Signal::SIGTERM).unwrap();
    let mut line = String::new();
    lines.read_line(&mut line).unwrap();
    assert_eq!(line, "told\n");
    council.agents[0].crash();
    assert_eq!(lead.wait().unwrap().signal(), Some(15));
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

/// While `midge lead` is paused, its command ends, and then a signal arrives. `midge lead` notices both when it
/// continues.
#[test]
fn signal_that_comes_after_the_end_of_the_command_changes_nothing() {
    let council = council_of_one();
    let mut lead = lead(&council.agents[0], &["--", "sh", "-c", "echo ready; read line; exit 7"]);
    let mut lead = Running::start(lead.stdin(Stdio::piped()).stdout(Stdio::piped()));
    let mut lines = BufReader::new(lead.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.next().as_deref(), Some("ready"));
    // The guard is the child of `midge lead` that renews the lease and starts the command.
    let guard = child_of(pid_of(&lead));
    kill(pid_of(&lead), Signal::SIGSTOP).unwrap();
    writeln!(lead.stdin.take().unwrap()).unwrap();
    eventually("the guard ends after its command", || {
        let stat = std::fs::read_to_string(format!("/proc/{guard}/stat")).unwrap();
        if stat.contains(") Z ") { Ok(()) } else { Err(stat) }
    });
    kill(pid_of(&lead), Signal::SIGUSR1).unwrap();
    kill(pid_of(&lead), Signal::SIGCONT).unwrap();
    let status = eventually("the end of midge lead", || {
        lead.try_wait().unwrap().ok_or_else(|| "it still runs".to_owned())
    });
    assert_eq!(status.code(), Some(7));
}

/// The guard learns only with SIGTERM how long it will take to kill the command. So it has to continue before that, and
/// then it can also renew the lease.
#[test]
fn paused_guard_continues_before_sigterm_is_due() {
    let council = council_of_one();
    let script = "trap 'echo ended; exit' TERM; trap 'echo runs' USR1; echo ready; while :; do sleep 0.01; done";
    let (lead, lines) = running(&council.agents[0], script);
    kill(child_of(pid_of(&lead)), Signal::SIGSTOP).unwrap();
    let mut lines = lines.lines().map(Result::unwrap);
    // Only the guard forwards signals. It may forward the first one before it has checked the lease.
    for _ in 0..2 {
        kill(pid_of(&lead), Signal::SIGUSR1).unwrap();
        assert_eq!(lines.next().as_deref(), Some("runs"));
    }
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
    let mut service = Running::start(service.stdin(Stdio::null()).stdout(Stdio::piped()));
    let mut lines = BufReader::new(service.stdout.take().unwrap());
    let mut line = String::new();
    lines.read_line(&mut line).unwrap();
    assert_eq!(line, "ready\n");
    (service, lines)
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

/// The command continues while an operator changes the lease. With a longer lease, it has more time to end after a
/// crash of the agent.
#[test]
fn longer_lease_gives_the_running_command_more_time_to_end() {
    // On a busy machine, the shorter lease may end, and the command with it. Then the test starts again.
    eventually("the command has more time to end", || {
        let mut council = Council::found(1, &["--state-dir=STATE"]);
        council.leader_after(0);
        let agent = &council.agents[0];
        let configure = |settings: &[&str]| {
            let output = agent.client(&[&["config", "set"], settings].concat());
            assert!(output.status.success(), "{}", stderr(&output));
        };
        configure(&["promise_ms=8000"]);
        configure(&["lease_ms=8000"]);
        let script = "trap '' TERM; echo ready; while :; do sleep 0.01; done";
        let (mut lead, _lines) = running(agent, script);
        configure(&["lease_ms=2000"]);
        // After 8 s, the last long lease has ended, and the command has only a lease of 2 s.
        sleep(Duration::from_secs(8));
        configure(&["lease_ms=8000"]);
        sleep(Duration::from_secs(4));
        council.agents[0].crash();
        let crash = Instant::now();
        let mut line = String::new();
        BufReader::new(lead.stderr.take().unwrap()).read_line(&mut line).unwrap();
        let taken = crash.elapsed();
        let expected =
            "midge: this node no longer leads, because its agent has ended: ended `sh`\n";
        let is_right = line == expected && taken > Duration::from_secs(3);
        if is_right { Ok(()) } else { Err(format!("after {taken:?}: {line}")) }
    });
}

#[test]
fn midge_lead_stops_waiting_after_the_given_time() {
    let agent = Agent::start(&Options::default());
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
fn waiting_ends_at_sigterm_but_not_at_sigusr1() {
    let agent = Agent::start(&Options::default());
    for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP, Signal::SIGQUIT] {
        let mut lead = lead(&agent, &["--", "true"]);
        let mut lead = Running::start(lead.stderr(Stdio::piped()));
        // After some seconds, midge reports why no node leads.
        let mut line = String::new();
        BufReader::new(lead.stderr.take().unwrap()).read_line(&mut line).unwrap();
        assert!(line.contains("no council"), "{line}");
        kill(pid_of(&lead), Signal::SIGUSR1).unwrap();
        kill(pid_of(&lead), signal).unwrap();
        assert_eq!(lead.wait().unwrap().signal(), Some(signal as i32));
    }
}

#[test]
fn midge_lead_waits_for_an_agent_that_comes_back() {
    let directory = Directory::new();
    let options = || Options { api: Some(directory.path("api")), ..Options::default() };
    let mut agent = Agent::start(&options());
    let mut lead = lead(&agent, &["--", "true"]);
    let mut lead = Running::start(lead.stderr(Stdio::piped()));
    let mut lines = BufReader::new(lead.stderr.take().unwrap()).lines().map(Result::unwrap);
    // This message shows that the agent has answered midge.
    assert!(lines.next().unwrap().contains("no council"));
    agent.crash();
    let state = format!("--state-dir={}", directory.path("state").display());
    let more = vec!["--bootstrap".into(), state];
    let _leader = Agent::start(&Options { more, ..options() });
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

/// `midge lead` has to end its command even if the disk with the program `midge` does not answer. So both processes of
/// `midge lead` keep this program in memory.
#[test]
fn midge_itself_stays_in_memory_while_the_command_runs() {
    let limits = std::fs::read_to_string("/proc/self/limits").unwrap();
    let limit = limits.lines().find_map(|line| line.strip_prefix("Max locked memory")).unwrap();
    if limit.split_whitespace().next().unwrap().parse().is_ok_and(|bytes: u64| bytes < 8 << 20) {
        return skip("locked-memory");
    }
    let council = council_of_one();
    let (lead, _lines) = running(&council.agents[0], "echo ready; exec sleep 1000");
    let program = binary().canonicalize().unwrap();
    let program = program.to_str().unwrap();
    for pid in [pid_of(&lead), child_of(pid_of(&lead))] {
        let maps = std::fs::read_to_string(format!("/proc/{pid}/smaps")).unwrap();
        // Each part of the memory has several lines. The last one is `VmFlags`, where `lo` means locked.
        let parts = maps.split_inclusive(" \n").filter(|part| part.contains(program));
        let parts: Vec<_> = parts.collect();
        assert!(!parts.is_empty(), "{maps}");
        for part in parts {
            let flags = part.lines().find_map(|line| line.strip_prefix("VmFlags:")).unwrap();
            assert!(flags.contains(" lo "), "{part}");
            // With `lf`, the kernel would lock only the pages that the process has used. Older kernels print `??` for
            // this flag. `Rss` cannot show the difference: it also falls when the kernel splits a large page of a file.
            assert!(!flags.contains(" lf ") && !flags.contains(" ?? "), "{part}");
        }
    }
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
