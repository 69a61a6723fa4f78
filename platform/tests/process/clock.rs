//! What the agent and `midge clock` report about the *segment*, the file in which the ClockBound daemon gives the time.
//! This file may be good, bad or missing, and may change.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;

use midge::clockbound::{ClockStatus, Layout, Segment};
use nix::sys::signal::Signal;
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

/// The bytes of a segment, in which `byte` replaces the byte at the offset `at`.
fn with_byte(segment: &Segment, at: usize, byte: u8) -> Vec<u8> {
    let mut bytes = encode(segment);
    bytes[at] = byte;
    bytes
}

/// Unusable files, each with the expected error and remedy.
fn bad() -> Vec<(Vec<u8>, &'static str, &'static str)> {
    let good = good_segment();
    let restart = "restart the ClockBound daemon";
    let changed = |change: &dyn Fn(&mut Segment)| {
        let mut segment = good;
        change(&mut segment);
        encode(&segment)
    };
    vec![
        (Vec::new(), "it is too short", restart),
        (encode(&good)[..79].to_vec(), "it is too short", restart),
        (b"some other file, and quite long".to_vec(), "it is something else", "name a segment"),
        (with_byte(&good, 12, 4), "version is unknown", "name another segment"),
        (with_byte(&good, 9, 1), "size is wrong", restart),
        (with_byte(&good, 14, 0), "never written", restart),
        (with_byte(&good, 14, 7), "it is being written", restart),
        (with_byte(&good, 31, 1), "as_of is wrong", restart),
        (with_byte(&good, 47, 1), "void_after is wrong", restart),
        (changed(&|segment| segment.bound_ns = -1), "bound is wrong", restart),
        (changed(&|segment| segment.max_drift_ppb = 1_000_000_000), "drift is wrong", restart),
        (with_byte(&good, 68, 9), "status is wrong", restart),
        (with_byte(&good, 72, 2), "disruption support is wrong", restart),
        (changed(&|segment| segment.as_of_ns += HOUR_NS), "written later than now", restart),
        (changed(&|segment| segment.bound_ns = i64::MAX), "times are too large", restart),
    ]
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
        let by_agent =
            ["the agent says: time is unbounded", "a drift of 500 ppm", segment, what, remedy];
        assert_error(&["clock", "--api", api], &by_agent);
        assert_error(&["clock", "--json", "--api", api], &by_agent);
    };
    check("No such file", "start the ClockBound daemon");
    for (bytes, what, remedy) in bad() {
        fs::write(&path, bytes).unwrap();
        check(what, remedy);
    }
    fs::set_permissions(&path, fs::Permissions::from_mode(0o0)).unwrap();
    // Root can read the file in spite of its mode.
    if fs::read(&path).is_err() {
        check("Permission denied", "make it readable");
    }
    fs::remove_file(&path).unwrap();
    fs::create_dir(&path).unwrap();
    check("it is not a regular file", "name a segment");
    fs::remove_dir(&path).unwrap();

    // All bad segments have the status `unavailable`. Only the good one changes the status.
    fs::write(&path, encode(&good_segment())).unwrap();
    wait_for_statuses(&agent, &["unavailable", "synchronized"]);
    agent.wait_for_log(&["warn event=clock", segment, "midge clock says what to do"]);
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
    let hook = directory.path("hook");
    let agent = Agent::start(&Options {
        more: vec![
            format!("--clockbound={}", path.display()),
            "--max-drift-ppm=300".into(),
            format!("--on-event=sh -c 'cat >> {}'", hook.display()),
        ],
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
    // Without the file, the agent goes on with its copy of the segment until the copy expires. So the test needs a copy
    // that expires soon.
    eventually("the agent reads a segment that expires in 3 s", || {
        writer.update(&fresh(Layout::V2, Now::read(), 3_000_000_000));
        agent.get("/v1/clock")
    });
    fs::remove_file(&path).unwrap();
    // The agent still has the removed file open, and could go on reading it. To prevent this, the test begins an update
    // and never ends it: the agent cannot read a segment during an update.
    writer.begin();
    statuses.push("unavailable");
    wait_for_statuses(&agent, &statuses);

    // Three events have the level `info`: `synchronized` came twice, and `free_running` once. The others are warnings.
    let is_info = |line: &str| line.contains("info event=clock ");
    let infos = agent.log().lines().filter(|line| is_info(line)).count();
    assert_eq!(infos, 3, "{}", agent.log());
    // Hooks get the same events.
    eventually("the hook has run for each event", || {
        let given = fs::read_to_string(&hook).unwrap_or_default();
        let events: Vec<Value> =
            given.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
        let of_clock = events.iter().filter(|event| event["event"] == "clock");
        let logged: Vec<_> =
            of_clock.map(|event| event["detail"]["status"].as_str().unwrap().to_string()).collect();
        if logged == statuses { Ok(()) } else { Err(format!("{logged:?}")) }
    });
}

#[test]
fn clock_that_steps_back_is_unavailable_for_a_while() {
    let directory = Directory::new();
    let path = directory.path("shm");
    let writer = Writer::start(&path, Layout::V3);
    let now = Now::read();
    writer.update(&fresh(Layout::V3, now, HOUR_NS));
    let agent = start_reader(&path);
    wait_for_statuses(&agent, &["synchronized"]);
    let earlier = Now { realtime_ns: now.realtime_ns - HOUR_NS / 2, ..now };
    writer.update(&fresh(Layout::V3, earlier, HOUR_NS));
    wait_for_statuses(&agent, &["synchronized", "unavailable", "synchronized"]);
    agent.wait_for_log(&["event=clock status=unavailable", "the time has stepped back"]);
}

#[test]
fn restart_of_the_clockbound_daemon_causes_no_event() {
    let directory = Directory::new();
    let path = directory.path("shm");
    Writer::start(&path, Layout::V2).update(&good_segment());
    let agent = start_reader(&path);
    wait_for_statuses(&agent, &["synchronized"]);
    for round in 0..200 {
        let writer = Writer::start(&path, Layout::V2);
        // The new daemon has not written the time yet, so the agent uses its copy of the old segment.
        let between = agent.get("/v1/clock").expect("the copy is usable");
        writer.update(&good_segment());
        let after = agent.get("/v1/clock").expect("the new state is good");
        assert!(between["trouble"].is_string() && after["trouble"].is_null(), "round {round}");
    }
    assert_eq!(clock_statuses(&agent), ["synchronized"]);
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
    let status = stdout(&agent.client(&["status"]));
    let clock =
        "\nclock        no ClockBound; leases rest on a drift of 500 ppm at most\ncouncil  ";
    assert!(status.contains(clock), "{status}");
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
    let long = format!("/{}", "x".repeat(255));
    for (arguments, piece) in [
        (
            &["agent", "--clockbound", "on"][..],
            "--clockbound: `on` is not auto, off or a path that begins with /",
        ),
        (&["agent", "--clockbound", "shm0"], "--clockbound: `shm0` is not auto"),
        (&["agent", "--clockbound", &long], "is not auto"),
        (&["agent", "--clockbound", "/a\nb"], "is not auto"),
        (&["agent", "--max-drift-ppm", "0"], "`0` is not a number of parts per million from 1 to"),
        (&["agent", "--max-drift-ppm", "100001"], "--max-drift-ppm: `100001` is not"),
        (&["agent", "--max-drift-ppm", "1.5"], "`1.5` is not"),
        (&["clock", "--segment", ""], "--segment: `` is no path of a segment"),
        (&["clock", "--segment", &long], "is no path of a segment"),
        (&["clock", "--clockbound", "off"], "unknown option --clockbound"),
    ] {
        let output = midge(arguments);
        let error = stderr(&output);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {error}");
        assert!(
            error.contains(piece) && error.contains(&format!("see: midge {} --help", arguments[0])),
            "{error}"
        );
    }
    let help = stdout(&midge(&["help", "clockbound"]));
    assert!(help.contains("--max-drift-ppm N") && help.contains("example"), "{help}");
    let help = stdout(&midge(&["agent", "--help"]));
    assert!(help.lines().any(|line| line.contains("midge help") && line.contains("clockbound")));
}

#[test]
fn segment_is_read_without_an_agent() {
    let directory = Directory::new();
    let path = directory.path("shm");
    let mut segment = good_segment();
    // `midge clock` does not show this marker, because the segment has no `disruption_support`.
    segment.disruption_marker = 7;
    fs::write(&path, encode(&segment)).unwrap();
    let show = |arguments: &[&str]| {
        let mut all = vec!["clock", "--segment", utf8(&path)];
        all.extend(arguments);
        let output = midge(&all);
        assert!(output.status.success(), "{}", stderr(&output));
        stdout(&output)
    };
    let text = show(&[]);
    for start in [
        "source       /",
        "layout       2\n",
        "status       synchronized\n",
        "earliest     2",
        "marker       -\n",
    ] {
        assert!(text.contains(start), "{text}");
    }
    let before = Now::read().realtime_ns;
    let json: Value = serde_json::from_str(&show(&["--json"])).unwrap();
    let after = Now::read().realtime_ns;
    let ns = |field: &str| json[field].as_str().unwrap().parse::<i64>().unwrap();
    assert!(ns("earliest_unix_ns") <= after && ns("latest_unix_ns") >= before, "{json}");

    // A relative path starts at the current directory.
    let mut there = command(&["clock", "--segment", "shm"]);
    let there = there.current_dir(path.parent().unwrap()).output().unwrap();
    assert!(there.status.success(), "{}", stderr(&there));

    // `--watch` prints every second, until its output is closed.
    let mut watching = command(&["clock", "--watch", "--segment", utf8(&path)]);
    let mut watching = Running::start(watching.stdout(Stdio::piped()).stderr(Stdio::null()));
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
            assert!(shown.contains(&format!("status       {}", status.name())), "{shown}");
            assert_eq!(shown.contains("\nearliest     -\n"), code == 1, "{shown}");
            let answer: Value = serde_json::from_str(&stdout(&json)).unwrap();
            assert_eq!(answer["status"], status.name());
            assert_eq!(answer["earliest"].is_null(), code == 1, "{answer}");
            for output in [text, json] {
                assert_eq!(stderr(&output).contains("time is unbounded"), code == 1, "{output:?}");
            }
        }
    }
}

#[test]
fn watch_continues_after_a_failed_reading() {
    let directory = Directory::new();
    // An agent goes on using a segment that is gone, so it must not find that of the first case.
    let [own, of_agent] = ["own", "shm"].map(|name| directory.path(name));
    let agent = start_reader(&of_agent);
    for (option, value, path) in
        [("--segment", utf8(&own), &own), ("--api", utf8(agent.api()), &of_agent)]
    {
        let mut watching = command(&["clock", "--watch", option, value]);
        let watching = watching.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut watching = Running::start(watching);
        let lines = |of: Box<dyn Read>| BufReader::new(of).lines().map(Result::unwrap);
        let mut errors = lines(Box::new(watching.stderr.take().unwrap()));
        let mut shown = lines(Box::new(watching.stdout.take().unwrap()));
        for _ in 0..2 {
            let error = errors.next().expect("the command continues");
            assert!(error.contains("No such file"), "{error}");
        }
        let mut segment = good_segment();
        let writer = Writer::start(path, Layout::V2);
        for (status, is_certain) in [
            (ClockStatus::Synchronized, true),
            (ClockStatus::Disrupted, false),
            (ClockStatus::Synchronized, true),
        ] {
            segment.status = status;
            writer.update(&segment);
            let wanted = format!("status       {}", status.name());
            assert!(shown.any(|line| line.starts_with(&wanted)), "no line {wanted}");
            let earliest = shown.find(|line| line.starts_with("earliest ")).expect("another line");
            assert_eq!(earliest != "earliest     -", is_certain, "{earliest}");
        }
        fs::remove_file(path).unwrap();
        drop((shown, writer));
        let ended = eventually("the command ends after its output is closed", || {
            watching.try_wait().unwrap().ok_or_else(|| "it still runs".into())
        });
        assert_eq!(ended.code(), Some(0));
        assert_eq!(midge(&["clock", "--watch", "--segment", ""]).status.code(), Some(2));
    }
    // If no agent answers, `--watch` ends.
    let nobody = directory.path("nobody");
    let output = midge(&["clock", "--watch", "--api", utf8(&nobody)]);
    assert_eq!(output.status.code(), Some(4), "{}", stderr(&output));
}

/// Reading a mapped file past its end causes a SIGBUS, which must not kill the agent.
#[test]
fn agent_survives_a_truncated_segment() {
    let directory = Directory::new();
    let path = directory.path("shm");
    let writer = Writer::start(&path, Layout::V2);
    writer.update(&good_segment());
    let agent = start_reader(&path);
    wait_for_statuses(&agent, &["synchronized"]);
    eventually("the agent reads a segment that expires in 3 s", || {
        writer.update(&fresh(Layout::V2, Now::read(), 3_000_000_000));
        agent.get("/v1/clock")
    });
    fs::write(&path, "").unwrap();
    wait_for_statuses(&agent, &["synchronized", "unavailable"]);
    // Only a live agent writes a dump.
    agent.signal(Signal::SIGUSR1);
    agent.wait_for_log(&["dump end"]);
}
