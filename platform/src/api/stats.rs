//! `GET /v1/stats` and `GET /metrics`: the counters and gauges of the agent. `docs/metrics.md` explains them.

use core::fmt::Display;
use core::iter::once;

use heapless::Vec;
use midge::{Duration, Instant, Leadership, Reject, Validity};
use serde::{Serialize, Serializer};

use super::call::{Call, Outcome};
use super::members::STATES;
use super::summary::count_live;
use super::{Api, types};
use crate::http::{ContentType, Stats as Http, StatusCode};
use crate::programs::hooks::HookStats;
use crate::sys::buffer::TextBuffer;
use crate::sys::json::Text;

/// Counters of the agent's event loop.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LoopStats {
    /// Heap allocations since the start of the loop.
    pub(crate) allocations: u32,
    /// Rounds. A round is the work of the loop between two waits for events.
    pub(crate) rounds: u64,
    /// Microseconds that the loop has spent working, not waiting.
    pub(crate) busy_us: u64,
    /// The longest round, microseconds.
    pub(crate) longest_us: u64,
}

impl LoopStats {
    /// Counts a round in which the loop worked for `time`.
    pub(crate) fn add_round(&mut self, time: Duration) {
        self.rounds += 1;
        self.busy_us += time.as_micros();
        self.longest_us = self.longest_us.max(time.as_micros());
    }
}

/// How long the disk takes to store the records for the council.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SyncStats {
    /// Since when a record waits for the disk; `None` = no record waits.
    pub(super) waiting_since: Option<Instant>,
    /// How often the disk has stored all records that waited.
    pub(crate) count: u64,
    /// The longest time for which a record waited for the disk, microseconds.
    pub(crate) longest_us: u64,
}

impl SyncStats {
    /// Notes whether a record waits for the disk.
    pub(crate) fn update(&mut self, now: Instant, no_record_waits: bool) {
        if let Some(since) = self.waiting_since {
            self.longest_us = self.longest_us.max(now.since(since).as_micros());
            self.count += u64::from(no_record_waits);
        }
        self.waiting_since = if no_record_waits { None } else { self.waiting_since.or(Some(now)) };
    }
}

/// Counters of the agent itself. The node, the locks and the messages have counters of their own.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counters {
    /// Counters of the API.
    pub(crate) http: Http,
    /// Datagrams that the system did not send.
    pub(crate) send_dropped: u64,
    /// Datagrams that the system dropped because the agent did not read them in time.
    pub(crate) receive_dropped: u64,
    /// Log lines dropped because stderr was not read in time.
    pub(crate) log_dropped: u32,
    /// Failed writes to the state directory.
    pub(crate) state_errors: u32,
    /// Counters of `--on-event`.
    pub(crate) hooks: HookStats,
    /// Counters of the agent's event loop.
    pub(crate) event_loop: LoopStats,
    /// How long the disk takes to store the records for the council.
    pub(crate) syncs: SyncStats,
}

/// A counter or gauge.
#[derive(Clone, Copy)]
pub(super) struct Figure {
    is_counter: bool,
    /// As in `/v1/stats`. If it ends with `_us`, `/metrics` shows seconds.
    pub(super) name: &'static str,
    meaning: &'static str,
    pub(super) value: u64,
}

impl Figure {
    fn new((row, value): (&'static str, u64)) -> Self {
        let (kind, rest) = row.split_once(' ').unwrap_or_default();
        let (name, meaning) = rest.split_once(' ').unwrap_or_default();
        Self { is_counter: kind == "counter", name, meaning, value }
    }
}

/// Makes figures from rows of `"KIND NAME MEANING" => value`. One text takes fewer bytes than a table of texts.
macro_rules! figures {
    ($($text:literal => $value:expr,)*) => {
        concat!($($text, "\n",)*).split('\n').zip([$($value,)*]).map(Figure::new).collect()
    };
}

/// All figures. A test checks that `docs/metrics.md` has each of them.
#[inline(never)]
#[rustfmt::skip]
pub(super) fn figures<const N: usize>(api: &Api<'_, N>) -> Vec<Figure, 72> {
    let stats = api.node.stats();
    let status = api.node.status();
    let counters = api.counters;
    let Counters { http, event_loop, syncs, .. } = counters;
    let Leadership { term, valid, .. } = api.leadership();
    let (held, waiting) = api.locks.counts();
    let messages = &api.messages.stats;
    let voters = api.node.voters(api.now);
    let has_other = api.node.other_council(api.now).is_some();
    let own = api.node.record().council;
    let named = api.node.claim_entry().map_or(own, |entry| entry.council);
    figures! {
        "counter datagrams_in datagrams accepted" => stats.datagrams_in,
        "counter datagrams_out datagrams built" => stats.datagrams_out,
        "counter bytes_in bytes of UDP payload accepted" => stats.bytes_in,
        "counter bytes_out bytes of UDP payload built" => stats.bytes_out,
        "counter send_dropped datagrams that could not be sent" => counters.send_dropped,
        "counter receive_dropped datagrams that the kernel dropped because the agent did not read them in time" => counters.receive_dropped,
        "counter unknown_sections sections of a later protocol version, skipped" => stats.unknown_sections.into(),
        "counter probes probes started" => stats.probes.into(),
        "counter probes_failed probes without an ack" => stats.probes_failed.into(),
        "counter refutations suspicions of this node that it refuted" => stats.refutations.into(),
        "counter reconciliations reconciliations of two member tables started" => stats.reconciliations.into(),
        "counter rows_refused rumours and introductions that found no room in the member table" => stats.rows_refused.into(),
        "counter accusations_ignored suspicions and reported failures ignored because their sender had sent too many" => stats.accusations_ignored.into(),
        "counter requests_ignored requests ignored because their sender had sent too many" => stats.requests_ignored.into(),
        "counter epochs_ignored rumours ignored because their epoch is too far in the future" => stats.epochs_ignored.into(),
        "counter overflows answers, relayed pings or page requests dropped because a queue was full" => stats.overflows.into(),
        "counter council_refused council messages that were malformed, from another council, or for another node" => stats.council_refused.into(),
        "counter events events of this node" => api.events.last(),
        "counter events_lost events that were lost because too many members were forgotten at once" => stats.events_lost.into(),
        "counter api_connections connections to the API" => http.connections,
        "counter api_requests requests that were not malformed" => http.requests,
        "counter api_refused requests that were malformed, too large or not supported" => http.refused,
        "counter api_timeouts connections closed because they took too long" => http.timeouts,
        "counter api_busy connections and requests refused because all places were taken" => http.busy,
        "counter api_evicted connections closed to make room for others" => http.evicted,
        "counter api_accept_errors connections that could not be accepted" => http.accept_errors,
        "counter log_dropped log lines dropped because stderr was not read in time" => counters.log_dropped.into(),
        "counter state_errors failed writes to --state-dir" => counters.state_errors.into(),
        "counter hook_runs programs started by --on-event" => counters.hooks.runs,
        "counter hook_failures programs that are missing, or did not exit with 0" => counters.hooks.failed,
        "counter hook_events_merged events skipped because a newer one replaced them" => counters.hooks.merged,
        "counter hook_events_lost events lost because a program fell too far behind" => counters.hooks.lost,
        "counter allocations heap allocations since the loop started" => event_loop.allocations.into(),
        "counter loop_rounds rounds of the agent's loop" => event_loop.rounds,
        "counter loop_busy_us time that the loop spent working, not waiting" => event_loop.busy_us,
        "gauge loop_longest_us the longest round since the start, and so the longest wait of a datagram or request" => event_loop.longest_us,
        "counter syncs times that a voter's record was synced to --state-dir" => syncs.count,
        "gauge sync_longest_us the longest sync, including one that is still running" => syncs.longest_us,
        "gauge rtt_us the smoothed round-trip time of probes" => stats.rtt_us.into(),
        "gauge locks_held locks that the clients of this agent hold" => held.into(),
        "gauge locks_waiting locks that the clients of this agent wait for" => waiting.into(),
        "counter lock_grants locks that clients of this agent got" => api.locks.stats.grants,
        "counter lock_losses locks that clients of this agent lost" => api.locks.stats.losses,
        "counter lock_wait_us how long clients of this agent waited for the locks that they got" => api.locks.stats.wait_us,
        "counter message_answers answers that clients of this agent got to their messages" => messages.answers,
        "counter message_failures messages of clients of this agent that got no answer" => messages.failures,
        "counter messages_received messages that programs of this node got" => messages.received,
        "counter message_program_failures messages that a program of this node could not answer, or not in time" => messages.program_failures,
        // `/v1/stats` ends here.
        "gauge health the local health multiplier" => status.health.into(),
        "gauge capacity how many members there is room for" => status.capacity.into(),
        "gauge seeds addresses to join through" => status.seeds.len() as u64,
        "gauge ready 1 once this node has joined or has known a leader, as /readyz says" => api.ready.into(),
        "gauge joined 1 if another live member is known, or there is nothing to join" => status.joined.into(),
        "gauge isolated 1 if members are known, but none has answered for 10 periods" => status.isolated.into(),
        "gauge partial 1 if the cluster is larger than the member table" => status.partial.into(),
        "gauge leads 1 while this node leads for certain" => matches!(valid, Validity::Yes(_)).into(),
        "gauge leader_known 1 if this node leads, or knows of another leader" => (valid != Validity::No).into(),
        "gauge term the fencing token of the last leadership that this node knows of" => term.token(),
        "gauge voters voters, as far as this node knows" => voters.len() as u64,
        "gauge live_voters voters that are alive or suspect, as far as this node knows" => count_live(&voters) as u64,
        "gauge other_council 1 while a member follows the leader of another council" => has_other.into(),
        "gauge lost_claim 1 while the claim names another council" => (own.is_some() && named.is_some() && named != own).into(),
        "gauge uptime_us time since the start of the agent" => api.now.since(api.about.started).as_micros(),
    }
}

/// `/v1/stats` shows the figures before `health`. Other endpoints have the rest.
pub(super) fn stats<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let (figures, counts) = (figures(api), api.node.stats().rejects);
    let rejects = Reject::ALL.map(|it| Figure {
        is_counter: true,
        meaning: "",
        name: it.name(),
        value: counts[it.index()].into(),
    });
    let figures = figures.split(|figure| figure.name == "health").next().unwrap_or_default();
    call.begin(StatusCode::Ok);
    let page = call.reply.page();
    if call.is_text {
        for (group, figures) in [("", figures), ("rejects ", &rejects)] {
            for figure in figures {
                let (name, width) = (figure.name, 25 - group.len());
                page.display(&format_args!("{group}{:width$} {}\n", Text::Of(&name), figure.value));
            }
        }
    } else {
        page.json(&Numbers(figures));
        page.take_back("}".len());
        page.json_fields(&types::Rejects { rejects: Numbers(&rejects) });
        page.push(b"\n");
    }
    Ok(())
}

/// Figures as an object.
struct Numbers<'a>(&'a [Figure]);

impl Serialize for Numbers<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|figure| (figure.name, figure.value)))
    }
}

/// In the cursor, `at` is the number of the next figure.
pub(super) fn metrics<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    if call.is_new {
        call.reply.begin(StatusCode::Ok, ContentType::Metrics);
    }
    for figure in figures(api).iter().skip(call.cursor.at as usize) {
        if call.is_full() {
            return call.more();
        }
        write_figure(call.reply.page(), figure);
        call.cursor.at += 1;
    }
    let (page, status, time) = (call.reply.page(), api.node.status(), &api.true_time);
    let rejects = Reject::ALL.iter().map(|reason| reason.name()).zip(api.node.stats().rejects);
    let members = [status.alive, status.suspect, status.failed, status.left];
    let members = STATES.iter().map(|state| state.name()).zip(members);
    let mut write =
        |name: &str, label: &str, meaning, samples: &mut dyn Iterator<Item = (&str, u32)>| {
            write_head(page, name, "", meaning);
            for (value, count) in samples {
                page.display(&format_args!("midge_{name}{{{label}=\"{value}\"}} {count}\n"));
            }
        };
    write("rejects_total", "reason", "datagrams rejected, by reason", &mut { rejects });
    write("members", "state", "members by state", &mut { members });
    let meaning = "always 1, with the version of the program as label";
    write("build_info", "version", meaning, &mut once((api.about.version, 1)));
    let meaning = "1, with the status of the clock as label";
    write("clock_status", "status", meaning, &mut once((time.status(), 1)));
    if let Some(source) = time.source() {
        let meaning = "1, with the path of the ClockBound file as label";
        write("clock_source", "source", meaning, &mut once((source, 1)));
    }
    if let Some(ns) = time.bound_ns() {
        let meaning = "how far the clock was from true time at most, when the agent last looked";
        write_head(page, "clock_bound_seconds", "", meaning);
        let (seconds, rest) = (ns / 1_000_000_000, ns % 1_000_000_000);
        page.display(&format_args!("midge_clock_bound_seconds {seconds}.{rest:09}\n"));
    }
    Ok(())
}

fn write_figure(page: &mut TextBuffer<'_>, figure: &Figure) {
    let Figure { name, meaning, .. } = *figure;
    let stem = name.strip_suffix("_us");
    let suffix = match (figure.is_counter, stem.is_some()) {
        (true, true) => "_seconds_total",
        (true, false) => "_total",
        (false, true) => "_seconds",
        (false, false) => "",
    };
    let (name, value) = (stem.unwrap_or(name), figure.value);
    write_head(page, name, suffix, meaning);
    let seconds = format_args!("{}.{:06}", value / 1_000_000, value % 1_000_000);
    let value: &dyn Display = if stem.is_some() { &seconds } else { &value };
    page.display(&format_args!("midge_{name}{suffix} {value}\n"));
}

fn write_head(page: &mut TextBuffer<'_>, name: &str, suffix: &str, meaning: &str) {
    let is_counter = name.ends_with("_total") || suffix.ends_with("_total");
    let kind = if is_counter { "counter" } else { "gauge" };
    page.display(&format_args!(
        "# HELP midge_{name}{suffix} {meaning}\n# TYPE midge_{name}{suffix} {kind}\n"
    ));
}
