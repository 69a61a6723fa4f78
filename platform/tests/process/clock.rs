//! What the agent and `midge clock` report about the *segment*, the file in which the ClockBound daemon gives the time.
//! This file may be good, bad or missing, and may change.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;

use midge::clockbound::{ClockStatus, Layout, Segment};
use serde_json::Value;

use crate::harness::{
    Agent, Directory, Options, Running, command, eventually, midge, skip, stderr, stdout,
};
use crate::writer::{Now, Writer, encode, fresh};

const HOUR_NS: i64 = 3_600_000_000_000;

/// The device whose marker changes when the virtual machine is moved, paused or restored. The agent needs it for a
/// segment with `disruption_support`.
const VM_CLOCK: &str = "/dev/vmclock0";

/// The default paths of segments.
const DEFAULTS: [&str; 3] =
    ["/var/run/clockbound/shm1", "/var/run/clockbound/shm0", "/var/run/clockbound/shm"];

pub(crate) fn good_segment() -> Segment {
    fresh(Layout::V2, Now::read(), HOUR_NS)
}

fn utf8(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}

/// Starts an agent that reads this segment.
pub(crate) fn start_reader(path: &Path) -> Agent {
    let more = vec![format!("--clockbound={}", path.display())];
    Agent::start(&Options { more, ..Options::default() })
}

/// The status of each clock event in the log. Equal statuses in a row count once, because the agent may log the same
/// status twice, for example `unavailable` for a missing file, and again for a bad one.
fn clock_statuses(agent: &Agent) -> Vec<String> {
    let log = agent.log();
    let events = log.lines().filter_map(|line| line.split_once("event=clock status="));
    let mut logged: Vec<_> =
        events.map(|(_, rest)| rest.split(' ').next().unwrap_or_default().to_string()).collect();
    logged.dedup();
    logged
}

fn wait_for_statuses(agent: &Agent, statuses: &[&str]) {
    eventually(&format!("the log has the statuses {statuses:?}"), || {
        let logged = clock_statuses(agent);
        if logged == statuses { Ok(()) } else { Err(format!("{logged:?}\n{}", agent.log())) }
    });
}

/// Checks that a command fails with one line that contains these pieces.
fn assert_error(arguments: &[&str], pieces: &[&str]) {
    let output = midge(arguments);
    let error = stderr(&output);
    assert_eq!(output.status.code(), Some(1), "{pieces:?}: {error}");
    assert!(output.stdout.is_empty(), "{output:?}");
    assert!(error.starts_with("midge: ") && error.lines().count() == 1, "{error}");
    assert!(pieces.iter().all(|piece| error.contains(piece)), "{error} lacks one of {pieces:?}");
}

#[test]
fn bad_segment_is_explained_and_the_agent_continues() {
    let directory = Directory::new();
    let path = directory.path("shm");
    let (segment, agent) = (utf8(&path), start_reader(&path));
    let api = utf8(agent.api());
    // `midge clock` can read the segment itself, or ask the agent. Both ways have to name the error and the remedy.
    let check = |what: &str, remedy: &str| {
        assert_error(&["clock", "--segment", segment], &[segment, what, remedy]);
        assert_error(&["clock", "--api", api], &["time is unbounded", segment, what, remedy]);
    };
    check("No such file", "start the ClockBound daemon");
    let mut later = encode(&good_segment());
    // This byte has the version.
    later[12] = 4;
    for (bytes, what, remedy) in [
        (&b""[..], "it is too short", "restart the ClockBound daemon"),
        (b"some other file, and quite long", "it is something else", "name a segment"),
        (&later, "version is unknown", "name another segment"),
    ] {
        fs::write(&path, bytes).unwrap();
        check(what, remedy);
    }
    fs::remove_file(&path).unwrap();
    fs::create_dir(&path).unwrap();
    check("it is not a regular file", "name a segment");
    fs::remove_dir(&path).unwrap();

    // All bad segments have the status `unavailable`. Only the good one changes the status.
    fs::write(&path, encode(&good_segment())).unwrap();
    wait_for_statuses(&agent, &["unavailable", "synchronized"]);
    assert!(agent.client(&["clock"]).status.success());
    assert!(agent.client(&["status", "--check"]).status.success());
}

#[test]
fn missing_vm_clock_is_explained() {
    if Path::new(VM_CLOCK).exists() {
        return skip("missing_vm_clock_is_explained");
    }
    let directory = Directory::new();
    let path = directory.path("shm");
    let mut segment = good_segment();
    segment.disruption_support = true;
    fs::write(&path, encode(&segment)).unwrap();
    let agent = start_reader(&path);
    let pieces = [VM_CLOCK, "No such file", "mount it", "PrivateDevices=no"];
    assert_error(&["clock", "--segment", utf8(&path)], &pieces);
    assert_error(&["clock", "--api", utf8(agent.api())], &pieces);
    agent.wait_for_log(&["event=clock status=unavailable", VM_CLOCK]);
    let clock = &agent.get("/v1/status").unwrap()["clock"];
    assert_eq!((&clock["leases"], &clock["max_drift_ppm"]), (&"monotonic".into(), &500.into()));
}

#[test]
fn each_change_of_the_clock_status_is_an_event() {
    let directory = Directory::new();
    let path = directory.path("shm");
    let agent = Agent::start(&Options {
        more: vec![format!("--clockbound={}", path.display()), "--max-drift-ppm=300".into()],
        ..Options::default()
    });
    wait_for_statuses(&agent, &["unavailable"]);
    let writer = Writer::start(&path, Layout::V2);
    let mut segment = good_segment();
    let mut statuses = vec!["unavailable"];
    for status in [
        ClockStatus::Synchronized,
        ClockStatus::FreeRunning,
        ClockStatus::Disrupted,
        ClockStatus::Unknown,
        ClockStatus::Synchronized,
    ] {
        segment.status = status;
        writer.update(&segment);
        statuses.push(status.name());
        wait_for_statuses(&agent, &statuses);
        let clock = &agent.get("/v1/status").unwrap()["clock"];
        assert_eq!(
            (&clock["status"], &clock["max_drift_ppm"]),
            (&status.name().into(), &300.into())
        );
        let leases = if status.is_usable_for_leases() { "true_time" } else { "monotonic" };
        assert_eq!(clock["leases"], leases);
    }
    // Reading a mapped file past its end causes a SIGBUS. The agent goes on with its copy, until that expires.
    eventually("the agent reads a segment that expires in 2 s", || {
        writer.update(&fresh(Layout::V2, Now::read(), 2_000_000_000));
        agent.get("/v1/clock")
    });
    fs::write(&path, "").unwrap();
    statuses.push("unavailable");
    wait_for_statuses(&agent, &statuses);
}

/// Most machines have no ClockBound, so the agent does not log that it is missing. But `midge clock` and `midge status`
/// say so.
#[test]
fn without_the_clockbound_option_a_missing_daemon_causes_no_event() {
    if DEFAULTS.iter().any(|path| Path::new(path).exists()) {
        return skip("without_the_clockbound_option_a_missing_daemon_causes_no_event");
    }
    let agent = Agent::start(&Options::default());
    assert_error(&["clock", "--api", utf8(agent.api())], &[DEFAULTS[0], "No such file"]);
    assert!(stdout(&agent.client(&["status"])).contains("no ClockBound"));
    // After a dump, all earlier events are in the log, too.
    agent.dump();
    assert_eq!(clock_statuses(&agent), [""; 0]);
}

#[test]
fn clock_command_explains_that_clockbound_is_turned_off() {
    let environment =
        vec![("MIDGE_CLOCKBOUND", "off".into()), ("MIDGE_MAX_DRIFT_PPM", "10000".into())];
    let agent = Agent::start(&Options { environment, ..Options::default() });
    let pieces = ["the agent has --clockbound off", "a drift of 10000 ppm at most"];
    assert_error(&["clock", "--api", utf8(agent.api())], &pieces);
    assert_eq!(agent.get("/v1/status").unwrap()["clock"]["status"], "off");
}

#[test]
fn wrong_clock_options_are_refused() {
    for arguments in [
        ["agent", "--clockbound", "on"],
        ["agent", "--max-drift-ppm", "0"],
        ["agent", "--max-drift-ppm", "100001"],
        ["clock", "--segment", ""],
    ] {
        let output = midge(&arguments);
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        assert!(stderr(&output).contains(arguments[1]), "{output:?}");
    }
}

#[test]
fn segment_is_read_without_an_agent() {
    let directory = Directory::new();
    let path = directory.path("shm");
    fs::write(&path, encode(&good_segment())).unwrap();
    let before = Now::read().realtime_ns;
    let json: Value =
        serde_json::from_slice(&midge(&["clock", "--segment", utf8(&path), "--json"]).stdout)
            .unwrap();
    let after = Now::read().realtime_ns;
    let ns = |field: &str| json[field].as_str().unwrap().parse::<i64>().unwrap();
    assert!(ns("earliest_unix_ns") <= after && ns("latest_unix_ns") >= before, "{json}");

    // `--watch` prints every second, also after a failed reading, until its output is closed.
    fs::remove_file(&path).unwrap();
    let mut watching = command(&["clock", "--watch", "--segment", utf8(&path)]);
    let mut watching = Running::start(watching.stdout(Stdio::piped()).stderr(Stdio::piped()));
    let mut errors = BufReader::new(watching.stderr.take().unwrap()).lines();
    assert!(errors.next().unwrap().unwrap().contains("No such file"));
    fs::write(&path, encode(&good_segment())).unwrap();
    let lines = BufReader::new(watching.stdout.take().unwrap()).lines().map(Result::unwrap);
    let times: Vec<_> = lines.filter(|line| line.starts_with("latest ")).take(2).collect();
    assert!(times[0] < times[1], "{times:?}");
    let ended = eventually("the command ends after its output is closed", || {
        watching.try_wait().unwrap().ok_or_else(|| "it still runs".into())
    });
    assert_eq!(ended.code(), Some(0));
}

#[test]
fn clock_command_shows_an_unbounded_time_and_fails() {
    let directory = Directory::new();
    let path = directory.path("shm");
    let mut segment = good_segment();
    let writer = Writer::start(&path, Layout::V2);
    writer.update(&segment);
    let agent = start_reader(&path);
    let ways = [["--segment", utf8(&path)], ["--api", utf8(agent.api())]];
    for (status, code) in [
        (ClockStatus::Synchronized, 0),
        (ClockStatus::Unknown, 1),
        (ClockStatus::FreeRunning, 0),
        (ClockStatus::Disrupted, 1),
    ] {
        segment.status = status;
        writer.update(&segment);
        for [option, value] in ways {
            let text = midge(&["clock", option, value]);
            let json = midge(&["clock", "--json", option, value]);
            assert_eq!((text.status.code(), json.status.code()), (Some(code), Some(code)));
            let shown = stdout(&text);
            assert!(shown.contains(status.name()), "{shown}");
            let answer: Value = serde_json::from_str(&stdout(&json)).unwrap();
            assert_eq!(answer["status"], status.name());
            assert_eq!(answer["earliest"].is_null(), code == 1, "{answer}");
            for output in [text, json] {
                assert_eq!(stderr(&output).contains("time is unbounded"), code == 1, "{output:?}");
            }
        }
    }
}
