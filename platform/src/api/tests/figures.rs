//! `GET /v1/stats` and `GET /metrics`.

use std::collections::BTreeMap;

use midge::Reject;

use super::*;
use crate::http::Stats as Http;

/// Three nodes. Each counter of the first agent has a different value, so a test notices mixed-up counters.
fn world() -> World<Cluster> {
    let mut world = Cluster::world(3);
    let source = clock::Source::new("metrics");
    source.write(&source.fresh());
    world.app.time = source.time();
    world.app.time.update_node(&mut world.app.nodes[0]);
    world.app.counters = Counters {
        http: Http {
            connections: 101,
            requests: 102,
            refused: 103,
            timeouts: 104,
            busy: 105,
            evicted: 106,
            accept_errors: 107,
        },
        send_dropped: 108,
        receive_dropped: 112,
        log_dropped: 109,
        state_errors: 121,
        hooks: HookStats { runs: 113, failed: 114, merged: 115, lost: 116 },
        event_loop: LoopStats {
            allocations: 110,
            rounds: 111,
            busy_us: 12_000_034,
            longest_us: 1_112,
        },
        syncs: SyncStats { waiting_since: None, count: 122, longest_us: 1_123 },
    };
    world
}

#[test]
fn stats_have_every_counter() {
    let mut world = world();
    // The node rejects this datagram, because it is too short.
    let _ = world.app.nodes[0].handle_datagram(world.now, address(9), &[0]);
    let stats = world.app.nodes[0].stats();
    assert!(stats.probes > 0 && stats.datagrams_in > 0);
    let answer = json(&world.ask(&get("/v1/stats")).take_only_answer());
    for (name, value) in [
        ("datagrams_in", stats.datagrams_in),
        ("datagrams_out", stats.datagrams_out),
        ("bytes_in", stats.bytes_in),
        ("bytes_out", stats.bytes_out),
        ("unknown_sections", stats.unknown_sections.into()),
        ("probes", stats.probes.into()),
        ("probes_failed", stats.probes_failed.into()),
        ("refutations", stats.refutations.into()),
        ("reconciliations", stats.reconciliations.into()),
        ("rows_refused", stats.rows_refused.into()),
        ("accusations_ignored", stats.accusations_ignored.into()),
        ("requests_ignored", stats.requests_ignored.into()),
        ("epochs_ignored", stats.epochs_ignored.into()),
        ("overflows", stats.overflows.into()),
        ("council_refused", stats.council_refused.into()),
        ("events_lost", stats.events_lost.into()),
        ("rtt_us", stats.rtt_us.into()),
        ("api_connections", 101),
        ("api_requests", 102),
        ("api_refused", 103),
        ("api_timeouts", 104),
        ("api_busy", 105),
        ("api_evicted", 106),
        ("api_accept_errors", 107),
        ("send_dropped", 108),
        ("receive_dropped", 112),
        ("log_dropped", 109),
        ("state_errors", 121),
        ("hook_runs", 113),
        ("hook_failures", 114),
        ("hook_events_merged", 115),
        ("hook_events_lost", 116),
        ("allocations", 110),
        ("loop_rounds", 111),
        ("loop_busy_us", 12_000_034),
        ("loop_longest_us", 1_112),
        ("syncs", 122),
        ("sync_longest_us", 1_123),
        ("events", 0),
        ("locks_held", 0),
        ("locks_waiting", 0),
        ("lock_grants", 0),
        ("lock_losses", 0),
        ("lock_wait_us", 0),
        ("message_answers", 0),
        ("message_failures", 0),
        ("messages_received", 0),
        ("message_program_failures", 0),
    ] {
        assert_eq!(answer[name], value, "{name}");
    }
    let rejects = answer["rejects"].as_object().unwrap();
    assert_eq!(rejects.len(), Reject::COUNT);
    assert_eq!(answer["rejects"]["short"], 1);
    assert_eq!(answer.as_object().unwrap().len(), 49, "a new field must be added to this test");
}

#[test]
fn sync_lasts_until_the_disk_has_the_record() {
    let (mut stats, at) = (SyncStats::default(), |ms| Instant::ZERO + Duration::from_millis(ms));
    for (ms, is_on_disk, syncs, longest_us) in [
        (1, true, 0, 0),
        (2, false, 0, 0),
        (5, false, 0, 3_000),
        (6, true, 1, 4_000),
        (9, true, 1, 4_000),
        (10, false, 1, 4_000),
        (11, true, 2, 4_000),
    ] {
        stats.update(at(ms), is_on_disk);
        assert_eq!((stats.count, stats.longest_us), (syncs, longest_us), "at {ms} ms");
    }
}

#[test]
fn stats_as_text_have_a_line_for_each_counter() {
    let text = world().text("/v1/stats");
    for line in [
        "api_accept_errors         107",
        "loop_longest_us           1112",
        "rejects bad_tag           0",
    ] {
        assert!(text.lines().any(|given| given == line), "{line:?} in\n{text}");
    }
}

/// The result of a strict parser for the text format 0.0.4 of Prometheus.
struct Exposition {
    /// The value of each series, such as `midge_members{state="alive"}`.
    samples: BTreeMap<String, f64>,
    /// The type of each metric: `counter` or `gauge`.
    kinds: BTreeMap<String, String>,
    /// The `HELP` text of each metric.
    meanings: BTreeMap<String, String>,
}

fn is_name(text: &str) -> bool {
    let mut chars = text.chars();
    chars.next().is_some_and(|c| c.is_ascii_alphabetic() || c == '_')
        && chars.all(|c| c.is_ascii_alphanumeric() || c == '_')
}

impl Exposition {
    fn parse(text: &str) -> Self {
        let (mut samples, mut kinds) = (BTreeMap::new(), BTreeMap::new());
        let mut meanings = BTreeMap::new();
        let mut current: Option<&str> = None;
        assert!(text.ends_with('\n') && !text.contains('\r'));
        for line in text.lines() {
            if let Some(help) = line.strip_prefix("# HELP ") {
                let (name, meaning) = help.split_once(' ').expect("a meaning");
                assert!(!meaning.is_empty() && !meaning.contains('\\'), "{line}");
                assert!(meanings.insert(name.to_string(), meaning.to_string()).is_none(), "{line}");
                current = Some(name);
            } else if let Some(kind) = line.strip_prefix("# TYPE ") {
                let (name, kind) = kind.split_once(' ').expect("a type");
                assert!(kind == "counter" || kind == "gauge", "{line}");
                assert!(is_name(name) && Some(name) == current, "{line}");
                assert!(!kinds.contains_key(name), "{name} has two TYPE lines");
                assert_eq!(kind == "counter", name.ends_with("_total"), "{line}");
                kinds.insert(name.to_string(), kind.to_string());
            } else {
                let (series, value) = line.rsplit_once(' ').expect("a value");
                let name = match series.split_once('{') {
                    None => series,
                    Some((name, labels)) => {
                        let label = labels.strip_suffix("\"}").expect("the end of a label");
                        let (label, value) = label.split_once("=\"").expect("a label");
                        assert!(is_name(label) && !value.contains(['"', '\\']), "{line}");
                        name
                    }
                };
                assert!(is_name(name) && Some(name) == current, "{line}");
                let valid = value.bytes().all(|b| b.is_ascii_digit() || b == b'.');
                assert!(valid, "{line}");
                let value = value.parse().expect("a number");
                assert!(samples.insert(series.to_string(), value).is_none(), "{line}: twice");
            }
        }
        for name in kinds.keys() {
            let is_of_metric = |series: &String| series.split('{').next() == Some(name.as_str());
            assert!(samples.keys().any(is_of_metric), "{name} has no sample");
        }
        Self { samples, kinds, meanings }
    }
}

#[test]
fn metrics_have_the_format_of_prometheus() {
    let mut world = world();
    world.app.ready = true;
    let answer = world.ask(&get("/metrics")).take_only_answer();
    assert_eq!(answer.header("Content-Type"), Some("text/plain; version=0.0.4; charset=utf-8"));
    let Exposition { samples, kinds, .. } = Exposition::parse(answer.text());
    for (series, value) in [
        ("midge_members{state=\"alive\"}", 3.0),
        ("midge_members{state=\"left\"}", 0.0),
        ("midge_rejects_total{reason=\"bad_tag\"}", 0.0),
        ("midge_build_info{version=\"1.2.3\"}", 1.0),
        ("midge_api_busy_total", 105.0),
        ("midge_loop_busy_seconds_total", 12.000_034),
        ("midge_loop_longest_seconds", 0.001_112),
        ("midge_syncs_total", 122.0),
        ("midge_sync_longest_seconds", 0.001_123),
        ("midge_allocations_total", 110.0),
        ("midge_capacity", 64.0),
        ("midge_health", 0.0),
        ("midge_ready", 1.0),
        ("midge_joined", 1.0),
        ("midge_isolated", 0.0),
        ("midge_uptime_seconds", 5.0),
        ("midge_clock_status{status=\"synchronized\"}", 1.0),
    ] {
        assert_eq!(samples.get(series), Some(&value), "{series}");
    }
    assert_eq!(kinds["midge_members"], "gauge");
    assert_eq!(kinds["midge_probes_total"], "counter");
    assert!(samples.contains_key("midge_rtt_seconds"));
    let bound = samples["midge_clock_bound_seconds"];
    assert!((0.001..1.0).contains(&bound), "{bound}");
    let sources = samples.iter().filter(|(series, _)| series.starts_with("midge_clock_source{"));
    let sources: Vec<_> = sources.collect();
    assert!(matches!(sources[..], [(series, 1.0)] if series.ends_with("/shm\"}")), "{sources:?}");
}

#[test]
fn agent_without_clockbound_reports_only_the_clock_status() {
    let answer = Cluster::world(1).ask(&get("/metrics")).take_only_answer();
    let Exposition { samples, kinds, .. } = Exposition::parse(answer.text());
    assert_eq!(samples["midge_clock_status{status=\"off\"}"], 1.0);
    assert!(!kinds.contains_key("midge_clock_bound_seconds"));
    assert!(!kinds.contains_key("midge_clock_source"));
}

/// Replaces each link by its text, and removes backticks.
fn plain(markdown: &str) -> String {
    let mut text = markdown.replace(['`', '['], "");
    while let Some((start, rest)) = text.split_once("](") {
        text = format!("{start}{}", rest.split_once(')').expect("the end of a link").1);
    }
    text
}

/// In each row of `docs/metrics.md`, the meaning begins with the `HELP` text of the metric.
#[test]
fn documentation_explains_every_metric() {
    let document = include_str!("../../../../docs/metrics.md");
    let answer = world().ask(&get("/metrics")).take_only_answer();
    let Exposition { kinds, meanings, .. } = Exposition::parse(answer.text());
    assert!(kinds.keys().eq(meanings.keys()), "{meanings:?}");
    let mut documented = BTreeMap::new();
    for line in document.lines().filter(|line| line.starts_with("| `")) {
        let cells: Vec<&str> = line.split(" | ").collect();
        let name = plain(cells[0].trim_start_matches("| "));
        documented.insert(name.split('{').next().unwrap().to_string(), plain(cells[1]));
    }
    assert!(documented.keys().eq(meanings.keys()), "{documented:?}\n{meanings:?}");
    for (name, meaning) in meanings {
        assert!(documented[&name].starts_with(&meaning), "{name}: {meaning}");
    }
}
