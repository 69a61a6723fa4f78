//! `--on-event` and `--on-leader`: what hooks get, and how the agent handles hooks that fail or hang.

use std::collections::HashMap;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};

use nix::sys::signal::{SigHandler, Signal, kill, signal};
use nix::unistd::{Pid, dup};
use serde_json::Value;

use crate::harness::{
    Agent, Directory, Options, Running, binary, command, eventually, limit_descriptors,
    wait_for_one_view, write_program,
};

/// Writes a shell script to the file `hook`, and returns its path.
fn script(directory: &Directory, text: &str) -> PathBuf {
    let path = directory.path("hook");
    write_program(&path, format!("#!/bin/sh\n{text}\n"));
    path
}

fn with_hook(command: &str) -> Options {
    Options { more: vec!["--on-event".into(), command.into()], ..Options::default() }
}

/// Starts an agent with this hook, and a second agent, whose joining causes an event.
fn with_events(command: &str) -> (Agent, Agent) {
    let agent = Agent::start(&with_hook(command));
    let join = vec![agent.addr().into()];
    let other = Agent::start(&Options { join, ..Options::default() });
    (agent, other)
}

fn lines(path: &Path) -> Vec<String> {
    fs::read_to_string(path).unwrap_or_default().lines().map(String::from).collect()
}

/// Reads the file that the hook [`WRITE_EVENT`] has written. Returns the variables and the JSON of each event.
fn events(path: &Path) -> Vec<(HashMap<String, String>, Value)> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let records = text.split_inclusive("end\n").filter(|record| record.ends_with("end\n"));
    records
        .map(|record| {
            let mut variables = HashMap::new();
            let mut json = Value::Null;
            for line in record.lines() {
                if line.starts_with('{') {
                    json = serde_json::from_str(line).expect(line);
                } else if let Some((name, value)) = line.split_once('=') {
                    variables.insert(name.to_string(), value.to_string());
                }
            }
            (variables, json)
        })
        .collect()
}

const WRITE_EVENT: &str = "{ env | grep ^MIDGE_; cat; echo end; } >> \"$1\"";

#[test]
fn hook_gets_the_event_in_its_environment_and_on_stdin() {
    let directory = Directory::new();
    let (hook, out) = (script(&directory, WRITE_EVENT), directory.path("out"));
    let mut options = with_hook(&format!("'{}' \"{}\"", hook.display(), out.display()));
    // The hook must not get MIDGE_TAG, which is an option of the agent.
    options.environment = vec![("MIDGE_TAG", "role=hooked".into()), ("OTHER", "kept".into())];
    let agent = Agent::start(&options);
    let join = vec![agent.addr().into()];
    let more = vec!["--name=second node".into(), "--tag=zone=a=b,rack=7".into()];
    let mut other = Agent::start(&Options { join, more, ..Options::default() });
    let expect = |kind: &str, state: &str| {
        eventually(kind, || {
            let events = events(&out);
            let find = |(variables, _): &&(HashMap<String, String>, Value)| {
                let its_state = variables.get("MIDGE_EVENT_STATE").map_or("", String::as_str);
                variables["MIDGE_EVENT_KIND"] == kind && its_state == state
            };
            events.iter().rfind(find).cloned().ok_or(format!("{events:?}"))
        })
    };
    let (variables, json) = expect("joined", "");
    assert_eq!(json["event"], "joined");
    assert!(!variables.contains_key("MIDGE_EVENT_ADDR"));
    assert_eq!(variables["MIDGE_API"], agent.api().to_str().unwrap());
    assert!(!variables.contains_key("MIDGE_TAG"));

    let (variables, json) = expect("member_joined", "alive");
    assert_eq!(json["member"]["addr"], other.addr());
    eventually("the hook gets the name", || {
        let named = |(v, _): &(HashMap<String, String>, Value)| {
            v.get("MIDGE_EVENT_NAME").is_some_and(|name| name == "second node")
        };
        if events(&out).iter().any(named) { Ok(()) } else { Err(format!("{:?}", events(&out))) }
    });
    other.crash();
    let (failed, failed_json) = expect("member_failed", "failed");
    assert_eq!(failed["MIDGE_EVENT_NAME"], "second node");
    assert_eq!(failed["MIDGE_EVENT_TAGS"], "voter=never,zone=a=b,rack=7");
    for (variables, json) in [(variables, json), (failed, failed_json)] {
        assert_eq!(variables["MIDGE_EVENT_KIND"], json["event"]);
        assert_eq!(variables["MIDGE_EVENT_ID"], json["id"]);
        assert_eq!(variables["MIDGE_EVENT_TIME"], json["time_ms"].to_string());
        let member = &json["member"];
        assert_eq!(variables["MIDGE_EVENT_ADDR"], member["addr"]);
        assert_eq!(variables["MIDGE_EVENT_NAME"], member["name"]);
        assert_eq!(variables["MIDGE_EVENT_STATE"], member["state"]);
        assert_eq!(variables["MIDGE_EVENT_EPOCH"], member["epoch"].to_string());
    }
    // The hook got each event once, in order.
    let ids: Vec<u64> = events(&out)
        .iter()
        .map(|(v, _)| v["MIDGE_EVENT_ID"].split_once('-').unwrap().1.parse().unwrap())
        .collect();
    assert!(ids.is_sorted_by(|a, b| a < b), "{ids:?}");
}

/// The hook has a process group of its own, no blocked or ignored signals, and only the standard descriptors. It gets
/// the agent's environment without the agent's options. If it runs `midge`, this command asks the agent that has
/// started the hook.
#[test]
fn hook_runs_as_if_a_shell_had_started_it() {
    // The agent inherits this descriptor and the ignored SIGQUIT, but its hooks must not.
    let _open = dup(std::io::stdin()).unwrap();
    // SAFETY: no handler is installed.
    unsafe { signal(Signal::SIGQUIT, SigHandler::SigIgn).unwrap() };
    let directory = Directory::new();
    let out = directory.path("out");
    let hook = script(
        &directory,
        "grep -E '^Sig(Blk|Ign):' /proc/self/status > \"$1.part\"
         ls /proc/self/fd | sed 's/^/fd /' >> \"$1.part\"
         echo group $(cut -d' ' -f5 /proc/$$/stat) $$ >> \"$1.part\"
         echo other $OTHER >> \"$1.part\"
         \"$2\" status --json >> \"$1.part\"
         mv \"$1.part\" \"$1\"",
    );
    let mut options =
        with_hook(&format!("{} {} {}", hook.display(), out.display(), binary().display()));
    options.environment = vec![("OTHER", "kept".into())];
    let agent = Agent::start(&options);
    let lines = eventually("the hook runs", || match lines(&out) {
        none if none.is_empty() => Err(agent.log()),
        lines => Ok(lines),
    });
    let line = |start: &str| lines.iter().find(|line| line.starts_with(start)).expect(start);
    let signals = |start| u64::from_str_radix(line(start).split_whitespace().nth(1).unwrap(), 16);
    assert_eq!(signals("SigBlk:"), Ok(0));
    // The C library keeps the signals 32 to 34 for itself.
    assert_eq!(signals("SigIgn:").map(|set| set & !(0b111 << 31)), Ok(0));
    // Three standard descriptors, and the directory that `ls` reads.
    let fds = lines.iter().filter(|line| line.starts_with("fd ")).count();
    assert_eq!(fds, 4, "{lines:?}");
    let group: Vec<&str> = line("group").split(' ').skip(1).collect();
    assert_eq!(group[0], group[1]);
    assert_eq!(line("other"), "other kept");
    assert!(lines.iter().any(|line| line.contains(agent.addr())), "{lines:?}");
}

#[test]
fn events_wait_until_a_program_can_be_started() {
    let directory = Directory::new();
    let out = directory.path("out");
    let hook = script(&directory, "echo $MIDGE_EVENT_KIND $MIDGE_EVENT_ADDR >> \"$1\"");
    let agent = Agent::start(&with_hook(&format!("{} {}", hook.display(), out.display())));
    eventually("the hook runs", || if lines(&out).is_empty() { Err(agent.log()) } else { Ok(()) });
    let pid = Pid::from_raw(agent.pid() as i32);
    // Without a free descriptor, the agent cannot start a program.
    limit_descriptors(pid, 0);
    let join = || Options { join: vec![agent.addr().into()], ..Options::default() };
    let others = Agent::start_all(&[join(), join()]);
    agent.wait_for_log(&["warn event=command_failed option=on-event", "cannot start it"]);
    for other in &others {
        agent.wait_for_log(&["event=member_joined", other.addr()]);
    }
    assert_eq!(agent.log().matches("cannot start it").count(), 1, "{}", agent.log());
    limit_descriptors(pid, 1_024);
    for other in &others {
        let event = format!("member_joined {}", other.addr());
        eventually("the hook gets the event", || {
            if lines(&out).contains(&event) { Ok(()) } else { Err(format!("{:?}", lines(&out))) }
        });
    }
    let stats = agent.get("/v1/stats").unwrap();
    assert_eq!((&stats["hook_failures"], &stats["hook_events_lost"]), (&0.into(), &0.into()));
}

#[test]
fn missing_program_is_reported_at_the_start() {
    for option in ["--on-event", "--join-cmd"] {
        let more = vec![option.into(), "'/nowhere/a hook' --token=secret".into()];
        let agent = Agent::start(&Options { more, ..Options::default() });
        let line = agent.wait_for_log(&["warn event=command_failed"]);
        assert!(line.contains(&option[2..]) && line.contains("no such program"), "{line}");
        assert!(!agent.log().contains("secret"));
    }
}

/// After a failure, the hook still gets the next event. The log leaves out repetitions.
#[test]
fn each_kind_of_hook_failure_causes_a_warning() {
    let directory = Directory::new();
    let text = directory.path("text");
    fs::write(&text, "no program").unwrap();
    let text = text.to_str().unwrap();
    for (command, words) in [
        ("no-such-program-of-midge", "there is no such program; check its path"),
        (text, "it cannot be executed; check its mode and its architecture"),
        ("sh -c 'exit 77'", "exit status 77"),
        ("sh -c 'kill -36 $$'", "killed by signal 36"),
        ("sh -c 'trap : TERM PIPE; while :; do echo flood 2>&1; done'", "it wrote too much"),
    ] {
        let (agent, other) = with_events(command);
        eventually("the hook fails at the next event, too", || {
            let stats = agent.get("/v1/stats")?;
            if stats["hook_failures"].as_u64() >= Some(2) { Ok(()) } else { Err(agent.log()) }
        });
        assert_eq!(agent.log().matches(words).count(), 1, "{}", agent.log());
        wait_for_one_view(&[&agent, &other]);
    }
}

#[test]
fn malformed_commands_are_refused() {
    for (command, words) in [
        ("", "is no program"),
        ("   ", "is no program"),
        ("hook 'a b", "has a quote that is not closed"),
        (&"x ".repeat(33), "is longer than"),
    ] {
        for option in ["--on-event", "--join-cmd"] {
            let output = crate::harness::midge(&["agent", option, command]);
            assert_eq!(output.status.code(), Some(2), "{output:?}");
            let error = crate::harness::stderr(&output);
            let start = format!("midge: {option}: `{}` {words}", command.trim());
            assert!(error.starts_with(&start), "{error}");
        }
    }
}

/// Whether a process runs.
pub(crate) fn runs(pid: Pid) -> bool {
    // A zombie has an entry in /proc, too.
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(") ").next().is_some_and(|rest| !rest.is_empty() && !rest.starts_with('Z'))
}

/// Waits until a program has written `count` process ids to a file, and returns them.
pub(crate) fn pids(path: &Path, count: usize) -> Vec<Pid> {
    eventually("the hook runs", || {
        let pids: Vec<_> =
            lines(path).iter().map(|pid| Pid::from_raw(pid.parse().unwrap())).collect();
        if pids.len() == count { Ok(pids) } else { Err(format!("{pids:?}")) }
    })
}

/// The hook and its child ignore SIGTERM.
#[test]
fn all_processes_of_a_hook_end_with_the_agent() {
    for (signal, status) in [(Signal::SIGTERM, Some(0)), (Signal::SIGKILL, None)] {
        let directory = Directory::new();
        let out = directory.path("out");
        let hook =
            script(&directory, "trap '' TERM HUP; sleep 600 & printf '%s\\n' $$ $! > \"$1\"; wait");
        let mut agent = Agent::start(&with_hook(&format!("{} {}", hook.display(), out.display())));
        let pids = pids(&out, 2);
        agent.signal(signal);
        assert_eq!(agent.wait_for_end().code(), status, "{}", agent.log());
        eventually("the hook and its child have ended", || {
            if pids.iter().any(|pid| runs(*pid)) { Err(format!("after {signal}")) } else { Ok(()) }
        });
        assert!(!agent.log().contains("command_failed"), "{}", agent.log());
    }
}

/// Starts an agent that founds a council, with this hook for events about the leader. The hook gets two paths: `$1` is
/// the file for its output, and `$2` is the program `midge`.
pub(crate) fn leading_with(hook: &str, directory: &Directory, more: &[&str]) -> (Agent, PathBuf) {
    let (hook, out) = (script(directory, hook), directory.path("out"));
    let state = directory.path("state").display().to_string();
    let command = format!("{} {} {}", hook.display(), out.display(), binary().display());
    let more = [&["--bootstrap", "--state-dir", &state, "--on-leader", &command], more].concat();
    let more = more.into_iter().map(String::from).collect();
    (Agent::start(&Options { more, ..Options::default() }), out)
}

pub(crate) fn wait_for_lines(path: &Path, expected: &[&str]) {
    eventually(&format!("the hook writes {expected:?}"), || {
        let lines = lines(path);
        if lines == expected { Ok(()) } else { Err(format!("{lines:?}")) }
    });
}

/// When the leader stops, its hook runs for `lost_leader`, and takes a while. The agent waits for this run before it ends,
/// for 10 s at most.
#[test]
fn stopping_leader_waits_for_its_last_hook() {
    for on_term in ["--on-term=stop", "--on-term=leave"] {
        let directory = Directory::new();
        let hook = "\"$2\" leader --check > /dev/null
                    status=$?
                    [ $MIDGE_EVENT_KIND = leader ] || sleep 1.2
                    echo $MIDGE_EVENT_KIND $status >> \"$1\"";
        let (mut agent, out) = leading_with(hook, &directory, &[on_term]);
        wait_for_lines(&out, &["leader 0"]);
        agent.signal(Signal::SIGTERM);
        assert_eq!(agent.wait_for_end().code(), Some(0), "{}", agent.log());
        assert_eq!(lines(&out), ["leader 0", "lost_leader 3"], "{}", agent.log());
        assert!(!agent.log().contains("command_failed"), "{}", agent.log());
    }
}

/// The hook hangs at each event. The agent kills the first run, and starts another one for the end of the leadership.
#[test]
fn hanging_leader_hooks_delay_the_end_of_the_agent_for_a_limited_time() {
    let directory = Directory::new();
    let hook = "echo $MIDGE_EVENT_KIND >> \"$1\"; sleep 600";
    let (mut agent, out) = leading_with(hook, &directory, &[]);
    wait_for_lines(&out, &["leader"]);
    agent.signal(Signal::SIGTERM);
    assert_eq!(agent.wait_for_end().code(), Some(0), "{}", agent.log());
    assert_eq!(lines(&out), ["leader", "lost_leader"]);
    agent.wait_for_log(&["option=on-leader", "for=lost_leader", "it took too long"]);
}

/// The agent neither waits for the background process nor reads its output.
#[test]
fn background_process_of_a_hook_is_left_alone() {
    let directory = Directory::new();
    let out = directory.path("out");
    let hook = script(
        &directory,
        "[ -e \"$1\" ] || { sleep 600 & echo $! > \"$1\"; }
         echo $MIDGE_EVENT_KIND >> \"$2\"",
    );
    let kinds = directory.path("kinds");
    let command = format!("{} {} {}", hook.display(), out.display(), kinds.display());
    let (agent, other) = with_events(&command);
    eventually("the hook gets both events", || {
        let kinds = lines(&kinds);
        if kinds.iter().any(|kind| kind == "member_joined") { Ok(()) } else { Err(agent.log()) }
    });
    let pid = pids(&out, 1)[0];
    assert!(runs(pid));
    kill(pid, Signal::SIGKILL).unwrap();
    drop(other);
}

/// If the parent of the agent ignores SIGCHLD, the agent starts with this signal ignored, too. The agent has to change
/// that. Otherwise the kernel drops the exit status of hooks.
#[test]
fn exit_status_is_known_even_if_sigchld_was_ignored() {
    let directory = Directory::new();
    let log = directory.path("log");
    let mut agent = command(&["agent", "--bind=127.0.0.1:0", "--on-event", "sh -c 'exit 77'"]);
    agent.arg("--api").arg(directory.path("api")).stderr(fs::File::create(&log).unwrap());
    // SAFETY: between fork and exec this makes one system call, and installs no handler.
    unsafe {
        agent.pre_exec(|| Ok(signal(Signal::SIGCHLD, SigHandler::SigIgn).map(drop)?));
    }
    let _agent = Running::start(&mut agent);
    eventually("the log has the exit status", || {
        let lines = lines(&log);
        let failed =
            |line: &String| line.contains("command_failed") && line.contains("exit status 77");
        if lines.iter().any(failed) { Ok(()) } else { Err(lines.join("\n")) }
    });
}
