//! Tests of `GET /v1/clock`, and of what `GET /v1/status` says about the clock. The tests write segments like those of
//! the ClockBound daemon.

use std::path::PathBuf;

use midge::TimeWindow;
use midge::clockbound::{ClockStatus, Layout, Segment};
use midge::council::{Constants, Term};
use serde_json::json;

use super::super::status::Date;
use super::cluster::founded;
use super::*;
use crate::clock::tests::writer::{self, Folder, Now, Writer, fresh};
use crate::sys::os;

/// When the agent starts, the machine's clock is a year behind. The clock is corrected before the node founds a
/// council. So the first fencing token must come from the corrected time.
#[test]
fn fencing_tokens_begin_with_the_corrected_time() {
    const YEAR_MS: u64 = 365 * 24 * 3_600 * 1_000;
    let mut config = Config::new("n", address(1));
    config.epoch = os::unix_ms() - YEAR_MS;
    let mut node = Box::new(Node::<4>::EMPTY);
    node.init(&config, [1; 32], 1, os::now()).unwrap();
    let least = Term::at_unix_secs(os::unix_ms() / 1_000);
    TrueTime::new(&[], "", 500).update_node(&mut node);
    let mut now = os::now();
    node.found(now, Constants::DEFAULT).unwrap();
    for _ in 0..100 {
        now += Duration::from_millis(100);
        node.handle_timeout(now);
        if let Some((change, _)) = node.poll_persist() {
            node.handle_persisted(now, change);
        }
    }
    let term = node.record().term;
    assert!(term >= least, "{term:?}, {least:?}");
}

/// The files from which a clock gets the time in a test: a segment, and a file in place of the device `VMClock`.
/// `docs/clockbound.md` explains both.
pub(super) struct Source {
    _folder: Folder,
    /// The path of the segment.
    pub(super) path: PathBuf,
    /// The path of the `VMClock`.
    pub(super) device: &'static str,
    /// The same as `path`, as the list that [`TrueTime::new`] takes.
    paths: &'static [&'static str],
}

impl Source {
    pub(super) fn new(name: &str) -> Self {
        let folder = Folder::new(&format!("api-{name}"));
        let leak = |path: PathBuf| &*path.to_str().expect("UTF-8").to_string().leak();
        let (path, device) = (folder.path("shm"), leak(folder.path("vmclock0")));
        let paths = vec![leak(path.clone())].leak();
        Self { _folder: folder, path, device, paths }
    }

    pub(super) fn time(&self) -> TrueTime<'static> {
        TrueTime::new(self.paths, self.device, 500)
    }

    /// A segment that is valid for a minute.
    pub(super) fn fresh(&self) -> Segment {
        fresh(Layout::V2, Now::read(), 60_000_000_000)
    }

    /// Writes the segment, and returns a writer for further changes.
    pub(super) fn write(&self, segment: &Segment) -> Writer {
        let writer = Writer::start(&self.path, segment.layout);
        writer.update(segment);
        writer
    }

    /// A node that reads the segment.
    pub(super) fn world(&self) -> World<Cluster> {
        let mut world = Cluster::world(1);
        world.app.time = self.time();
        world
    }
}

fn number(answer: &Value, field: &str) -> i64 {
    answer[field].as_str().and_then(|digits| digits.parse().ok()).expect(field)
}

#[test]
fn clock_shows_a_window_around_the_present() {
    let source = Source::new("window");
    let mut segment = source.fresh();
    segment.disruption_marker = u64::MAX;
    source.write(&segment);
    let mut world = source.world();
    let asked = os::now();
    let before = Now::read().realtime_ns;
    let answer = world.ask(&get("/v1/clock")).take_only_answer();
    let after = Now::read().realtime_ns;
    let answer = json(&answer);
    let names = [
        "status",
        "source",
        "bound_ns",
        "trouble",
        "leases",
        "max_drift_ppm",
        "earliest",
        "latest",
        "earliest_unix_ns",
        "latest_unix_ns",
        "width_ns",
        "age_ns",
        "layout",
        "disruption_marker",
    ];
    assert_eq!(answer.as_object().unwrap().len(), names.len());
    assert!(names.iter().all(|name| answer.get(name).is_some()), "{answer}");
    assert_eq!(answer["source"], source.paths[0]);
    assert_eq!((&answer["layout"], &answer["status"]), (&json!(2), &json!("synchronized")));
    assert_eq!(answer["trouble"], Value::Null);
    assert_eq!(answer["disruption_marker"], Value::Null, "the segment supports no marker");
    assert_eq!((&answer["leases"], &answer["max_drift_ppm"]), (&json!("true_time"), &json!(500)));
    let (earliest, latest) =
        (number(&answer, "earliest_unix_ns"), number(&answer, "latest_unix_ns"));
    assert!(earliest <= after && latest >= before, "{answer}");
    assert_eq!(number(&answer, "width_ns"), latest - earliest);
    let bound = number(&answer, "bound_ns");
    assert!((1_000_000..1_000_000_000).contains(&bound), "{answer}");
    assert_eq!(latest - earliest, 2 * bound);
    assert!((0..60_000_000_000).contains(&number(&answer, "age_ns")));
    // The node stores the same window, and when it was read.
    let window = TimeWindow::new(earliest, latest).unwrap();
    let (read_at, stored) = world.app.nodes[0].clock().unwrap();
    assert_eq!(stored, window);
    assert!(asked <= read_at && read_at <= os::now(), "{read_at:?}");
}

/// Leases use true time only if the bound of the clock is at most a quarter of a lease.
#[test]
fn clock_says_that_its_bound_is_too_large_for_leases() {
    let source = Source::new("wide");
    let mut segment = source.fresh();
    segment.bound_ns = 900_000_000;
    source.write(&segment);
    let mut world = source.world();
    let answer = json(&world.ask(&get("/v1/clock")).take_only_answer());
    assert_eq!(
        (&answer["status"], &answer["leases"]),
        (&json!("synchronized"), &json!("monotonic"))
    );
    for path in ["/v1/clock", "/v1/status"] {
        let expected = "rest on a drift of 500 ppm at most; leases use true time only if its bound is 250 ms or less";
        assert_eq!(value(&world.text(path), "leases"), expected);
    }
}

#[test]
fn status_has_the_drift_limit_that_the_voters_agreed_on() {
    let mut world = founded(1, 0);
    let limit = |world: &mut World<Cluster>| {
        let text = world.text("/v1/status");
        let ppm = world.request_json("GET /v1/status").1["clock"]["max_drift_ppm"].take();
        assert!(text.contains(&format!("rest on a drift of {ppm} ppm at most")), "{text}");
        ppm
    };
    assert_eq!(limit(&mut world), 500);
    assert_eq!(world.request_json("POST /v1/config?drift_ppm=400").0, 200);
    assert_eq!(limit(&mut world), 400);
}

/// Splits the lines of a text into names and values.
fn lines(text: &str) -> Vec<(&str, &str)> {
    text.lines()
        .map(|line| line.split_at(13))
        .map(|(name, value)| (name.trim_end(), value))
        .collect()
}

fn value<'t>(text: &'t str, name: &str) -> &'t str {
    let found = lines(text).into_iter().find(|(of, _)| *of == name);
    found.unwrap_or_else(|| panic!("{name} is not in\n{text}")).1
}

#[test]
fn clock_as_text_has_a_line_for_each_value() {
    let source = Source::new("text");
    source.write(&source.fresh());
    let text = source.world().text("/v1/clock");
    let names: Vec<_> = lines(&text).iter().map(|(name, _)| *name).collect();
    let expected = [
        "status", "source", "bound", "trouble", "leases", "earliest", "latest", "width", "age",
        "layout", "marker",
    ];
    assert_eq!(names, expected);
    for (name, expected) in [
        ("status", "synchronized"),
        ("source", source.paths[0]),
        ("trouble", "-"),
        ("marker", "-"),
        ("leases", "rest on true time, and on a drift of 500 ppm at most"),
    ] {
        assert_eq!(value(&text, name), expected, "{name}");
    }
    for name in ["bound", "width", "age"] {
        let (whole, part) = value(&text, name).split_once('.').unwrap();
        assert!(whole.parse::<u64>().is_ok() && part.len() == 9 && part.ends_with(" ms"), "{text}");
    }
}

#[test]
fn every_64_bit_time_has_a_date() {
    for (ns, date) in [
        (0, "1970-01-01T00:00:00.000000000Z"),
        (-1, "1969-12-31T23:59:59.999999999Z"),
        (1_763_866_858_000_000_042, "2025-11-23T03:00:58.000000042Z"),
        (i64::MIN, "1677-09-21T00:12:43.145224192Z"),
        (i64::MAX, "2262-04-11T23:47:16.854775807Z"),
    ] {
        assert_eq!(Date(ns).to_string(), date);
    }
}

#[test]
fn disrupted_segment_has_no_window() {
    let source = Source::new("unusable");
    let mut segment = source.fresh();
    segment.status = ClockStatus::Disrupted;
    source.write(&segment);
    let mut world = source.world();
    let answer = json(&world.ask(&get("/v1/clock")).take_only_answer());
    assert_eq!((&answer["status"], &answer["leases"]), (&json!("disrupted"), &json!("monotonic")));
    for name in ["earliest", "latest", "earliest_unix_ns", "latest_unix_ns", "width_ns", "bound_ns"]
    {
        assert_eq!(answer[name], Value::Null, "{name}");
    }
    assert!(number(&answer, "age_ns") >= 0);
    assert_eq!(world.app.nodes[0].clock(), None);
    let status = &json(&world.ask(&get("/v1/status")).take_only_answer())["clock"];
    let expected = json!({
        "status": "disrupted", "source": source.paths[0], "bound_ns": null, "trouble": null,
        "leases": "monotonic", "max_drift_ppm": 500,
    });
    assert_eq!(*status, expected);
    let text = world.text("/v1/status");
    assert_eq!(value(&text, "clock"), "disrupted, time is unbounded");
}

#[test]
fn missing_segment_is_an_error_with_a_remedy() {
    let source = Source::new("missing");
    let mut world = source.world();
    let answer = world.ask(&get("/v1/clock")).take_only_answer();
    assert_eq!((answer.status, &json(&answer)["code"]), (503, &json!("no_clock")));
    let why = format!(
        "time is unbounded: {}: No such file or directory; start the ClockBound daemon. Leases rest on a \
         drift of 500 ppm at most",
        source.paths[0]
    );
    assert_eq!(json(&answer)["error"], why);
    let status = json(&world.ask(&get("/v1/status")).take_only_answer());
    let trouble = format!("{}: No such file or directory", source.paths[0]);
    let expected = json!({
        "status": "unavailable", "source": null, "bound_ns": null, "trouble": trouble,
        "leases": "monotonic", "max_drift_ppm": 500,
    });
    assert_eq!(status["clock"], expected);
    let text = world.text("/v1/status");
    assert_eq!(value(&text, "clock"), "unavailable, time is unbounded");
    assert_eq!(value(&text, "trouble"), trouble);
    assert_eq!(value(&text, "leases"), "rest on a drift of 500 ppm at most");
    source.write(&source.fresh());
    assert_eq!(world.ask(&get("/v1/clock")).take_only_answer().status, 200);
    let text = world.text("/v1/status");
    assert_eq!((value(&text, "clock"), value(&text, "trouble")), ("synchronized", "-"));
}

#[test]
fn trouble_with_the_segment_is_shown_while_its_last_copy_gives_the_time() {
    let source = Source::new("copy");
    source.write(&source.fresh());
    let mut world = source.world();
    assert_eq!(json(&world.ask(&get("/v1/clock")).take_only_answer())["trouble"], Value::Null);
    // An odd generation means that the daemon is writing the segment. Meanwhile, the clock uses its last copy.
    writer::patch(&source.path, midge::clockbound::GENERATION_OFFSET, &7_u16.to_ne_bytes());
    let answer = json(&world.ask(&get("/v1/clock")).take_only_answer());
    assert_eq!(answer["status"], "synchronized");
    assert_eq!(answer["trouble"], format!("{}: it is being written", source.paths[0]));
}

#[test]
fn clock_request_fails_if_clockbound_is_off() {
    let mut world = Cluster::world(1);
    let answer = world.ask(&get("/v1/clock")).take_only_answer();
    assert_eq!(answer.status, 503);
    let error = json(&answer)["error"].as_str().unwrap().to_string();
    assert!(error.starts_with("time is unbounded: the agent has --clockbound off. "), "{error}");
    assert_eq!(
        world.ask(b"POST /v1/clock HTTP/1.1\r\nHost: x\r\n\r\n").take_only_answer().status,
        405
    );
}
