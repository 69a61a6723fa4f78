//! `GET /v1/stats` and `GET /metrics`: the counters and gauges of the agent. `docs/metrics.md` explains them.

use core::ops::Deref;

use heapless::Vec;
use midge::{Duration, Instant, Leadership, Reject, State, Validity};

use super::Api;
use super::summary::count_live;
use crate::http::json::Object;
use crate::http::{
    ContentType, Cursor, Next, Reply, Request, Stats as Http, StatusCode, TextBuffer,
};
use crate::sys::text::cut;

/// Counters of the agent's event loop.
#[derive(Clone, Copy, Debug, Default)]
pub struct LoopStats {
    /// Heap allocations since the start of the loop.
    pub allocations: u32,
    /// Rounds. A round is the work of the loop between two waits for events.
    pub rounds: u64,
    /// Microseconds that the loop has spent working, not waiting.
    pub busy_us: u64,
    /// The longest round, microseconds.
    pub longest_us: u64,
}

impl LoopStats {
    /// Counts a round in which the loop worked for `time`.
    pub fn add_round(&mut self, time: Duration) {
        self.rounds += 1;
        self.busy_us += time.as_micros();
        self.longest_us = self.longest_us.max(time.as_micros());
    }
}

/// How long the disk takes to store the records for the council.
#[derive(Clone, Copy, Debug, Default)]
pub struct SyncStats {
    /// Since when a record waits for the disk; `None` = no record waits.
    pub(super) waiting_since: Option<Instant>,
    /// How often the disk has stored all records that waited.
    pub count: u64,
    /// The longest time for which a record waited for the disk, microseconds.
    pub longest_us: u64,
}

impl SyncStats {
    /// Notes whether a record waits for the disk.
    pub fn update(&mut self, now: Instant, no_record_waits: bool) {
        if let Some(since) = self.waiting_since {
            self.longest_us = self.longest_us.max(now.since(since).as_micros());
            self.count += u64::from(no_record_waits);
        }
        self.waiting_since = if no_record_waits { None } else { self.waiting_since.or(Some(now)) };
    }
}

/// Counters of the agent itself. The node, the locks and the messages have counters of their own.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counters {
    /// Counters of the API.
    pub http: Http,
    /// Datagrams that the system did not send.
    pub send_dropped: u64,
    /// Datagrams that the system dropped because the agent did not read them in time.
    pub receive_dropped: u64,
    /// Log lines dropped because stderr was not read in time.
    pub log_dropped: u32,
    /// Failed writes to the state directory.
    pub state_errors: u32,
    /// Counters of `--on-event`.
    pub hooks: super::HookStats,
    /// Counters of the agent's event loop.
    pub event_loop: LoopStats,
    /// How long the disk takes to store the records for the council.
    pub syncs: SyncStats,
}

/// A counter or gauge.
#[derive(Clone, Copy)]
pub(crate) struct Figure {
    kind: Kind,
    /// The name in `/v1/stats`, a space, and the meaning.
    text: &'static str,
    pub(crate) value: u64,
}

impl Figure {
    pub(crate) fn name(&self) -> &'static str {
        self.name_and_meaning().0
    }

    fn name_and_meaning(&self) -> (&'static str, &'static str) {
        cut(self.text, b' ').unwrap_or((self.text, ""))
    }
}

/// `CounterUs` and `GaugeUs` are in microseconds. `/metrics` shows them in seconds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Counter,
    Gauge,
    CounterUs,
    GaugeUs,
}

pub(crate) struct Figures(Vec<Figure, FIGURES>);

impl Figures {
    fn counter(&mut self, text: &'static str, value: u64) {
        self.add(Kind::Counter, text, value);
    }

    fn gauge(&mut self, text: &'static str, value: u64) {
        self.add(Kind::Gauge, text, value);
    }

    fn counter_us(&mut self, text: &'static str, value: u64) {
        self.add(Kind::CounterUs, text, value);
    }

    fn gauge_us(&mut self, text: &'static str, value: u64) {
        self.add(Kind::GaugeUs, text, value);
    }

    #[inline(never)]
    fn add(&mut self, kind: Kind, text: &'static str, value: u64) {
        // There is room for all figures, as a test shows.
        let _ = self.0.push(Figure { kind, text, value });
    }
}

impl Deref for Figures {
    type Target = [Figure];

    fn deref(&self) -> &[Figure] {
        &self.0
    }
}

/// The number of figures that [`Api::figures`] returns.
const FIGURES: usize = 63;

/// How many figures `/v1/stats` shows, from the first one on. `/metrics` shows all.
const FIGURES_IN_STATS: usize = 48;

const STATES: [State; 4] = [State::Alive, State::Suspect, State::Failed, State::Left];

impl<const N: usize> Api<'_, N> {
    /// All figures. Each one needs a row in `docs/metrics.md`. A test checks that the meaning in that row begins with
    /// the meaning here.
    #[inline(never)]
    pub(crate) fn figures(&self) -> Figures {
        let stats = self.node.stats();
        let status = self.node.status();
        let counters = self.counters;
        let Counters { http, event_loop, syncs, .. } = counters;
        let Leadership { term, valid, .. } = self.leadership();
        let mut figures = Figures(Vec::new());
        figures.counter("datagrams_in datagrams accepted", stats.datagrams_in);
        figures.counter("datagrams_out datagrams built", stats.datagrams_out);
        figures.counter("bytes_in bytes of UDP payload accepted", stats.bytes_in);
        figures.counter("bytes_out bytes of UDP payload built", stats.bytes_out);
        figures.counter("send_dropped datagrams that could not be sent", counters.send_dropped);
        figures.counter("receive_dropped datagrams that the kernel dropped because the agent did not read them in \
             time", counters.receive_dropped);
        figures.counter(
            "unknown_sections sections of a later protocol version, skipped",
            stats.unknown_sections.into(),
        );
        figures.counter("probes probes started", stats.probes.into());
        figures.counter("probes_failed probes without an ack", stats.probes_failed.into());
        figures.counter(
            "refutations suspicions of this node that it refuted",
            stats.refutations.into(),
        );
        figures.counter(
            "reconciliations reconciliations of two member tables started",
            stats.reconciliations.into(),
        );
        figures.counter(
            "rows_refused rumours and introductions that found no room in the member table",
            stats.rows_refused.into(),
        );
        figures.counter(
            "accusations_ignored suspicions and reported failures ignored because their sender had sent too many",
            stats.accusations_ignored.into(),
        );
        figures.counter(
            "requests_ignored requests ignored because their sender had sent too many",
            stats.requests_ignored.into(),
        );
        figures.counter(
            "epochs_ignored rumours ignored because their epoch is too far in the future",
            stats.epochs_ignored.into(),
        );
        figures.counter(
            "overflows answers, relayed pings or page requests dropped because a queue was full",
            stats.overflows.into(),
        );
        figures.counter("council_refused council messages that were malformed, from another council, or for another \
             node", stats.council_refused.into());
        figures.counter("events events of this node", self.events.last());
        figures.counter(
            "events_lost events that were lost because too many members were forgotten at once",
            stats.events_lost.into(),
        );
        figures.counter("api_connections connections to the API", http.connections);
        figures.counter("api_requests requests that were not malformed", http.requests);
        figures.counter(
            "api_refused requests that were malformed, too large or not supported",
            http.refused,
        );
        figures
            .counter("api_timeouts connections closed because they took too long", http.timeouts);
        figures.counter(
            "api_busy connections and requests refused because all places were taken",
            http.busy,
        );
        figures.counter("api_evicted connections closed to make room for others", http.evicted);
        figures.counter(
            "api_accept_errors connections that could not be accepted",
            http.accept_errors,
        );
        figures.counter(
            "log_dropped log lines dropped because stderr was not read in time",
            counters.log_dropped.into(),
        );
        figures.counter("state_errors failed writes to --state-dir", counters.state_errors.into());
        figures.counter("hook_runs programs started by --on-event", counters.hooks.runs);
        figures.counter(
            "hook_failures programs that are missing, or did not exit with 0",
            counters.hooks.failed,
        );
        figures.counter(
            "hook_events_merged events skipped because a newer one replaced them",
            counters.hooks.merged,
        );
        figures.counter(
            "hook_events_lost events lost because a program fell too far behind",
            counters.hooks.lost,
        );
        figures.counter(
            "allocations heap allocations since the loop started",
            event_loop.allocations.into(),
        );
        figures.counter("loop_rounds rounds of the agent's loop", event_loop.rounds);
        figures.counter_us(
            "loop_busy_us time that the loop spent working, not waiting",
            event_loop.busy_us,
        );
        figures.gauge_us("loop_longest_us the longest round since the start, and so the longest wait of a datagram or \
             request", event_loop.longest_us);
        figures.counter("syncs times that a voter's record was synced to --state-dir", syncs.count);
        figures.gauge_us(
            "sync_longest_us the longest sync, including one that is still running",
            syncs.longest_us,
        );
        figures.gauge_us("rtt_us the smoothed round-trip time of probes", stats.rtt_us.into());
        let (held, waiting) = self.locks.counts();
        let messages = &self.messages.stats;
        figures.gauge("locks_held locks that the clients of this agent hold", held.into());
        figures
            .gauge("locks_waiting locks that the clients of this agent wait for", waiting.into());
        figures
            .counter("lock_grants locks that clients of this agent got", self.locks.stats.grants);
        figures
            .counter("lock_losses locks that clients of this agent lost", self.locks.stats.losses);
        figures.counter_us(
            "lock_wait_us how long clients of this agent waited for the locks that they got",
            self.locks.stats.wait_us,
        );
        figures.counter(
            "message_answers answers that clients of this agent got to their messages",
            messages.answers,
        );
        figures.counter(
            "message_failures messages of clients of this agent that got no answer",
            messages.failures,
        );
        figures.counter(
            "messages_received messages that programs of this node got",
            messages.received,
        );
        figures.counter("message_program_failures messages that a program of this node could not answer, or not in \
             time", messages.program_failures);
        // `/v1/stats` leaves out the figures below, because other endpoints, such as `/v1/status`, show them.
        figures.gauge("health the local health multiplier", status.health.into());
        figures.gauge("capacity how many members there is room for", status.capacity.into());
        figures.gauge("seeds addresses to join through", status.seeds.len() as u64);
        figures.gauge(
            "ready 1 once this node has joined or has known a leader, as /readyz says",
            self.ready.into(),
        );
        figures.gauge(
            "joined 1 if another live member is known, or there is nothing to join",
            status.joined.into(),
        );
        figures.gauge(
            "isolated 1 if members are known, but none has answered for 10 periods",
            status.isolated.into(),
        );
        figures.gauge(
            "partial 1 if the cluster is larger than the member table",
            status.partial.into(),
        );
        figures.gauge(
            "leads 1 while this node leads for certain",
            matches!(valid, Validity::Yes(_)).into(),
        );
        figures.gauge(
            "leader_known 1 if this node leads, or knows of another leader",
            (valid != Validity::No).into(),
        );
        figures.gauge(
            "term the fencing token of the last leadership that this node knows of",
            term.token(),
        );
        let voters = self.node.voters(self.now);
        figures.gauge("voters voters, as far as this node knows", voters.len() as u64);
        figures.gauge(
            "live_voters voters that are alive or suspect, as far as this node knows",
            count_live(&voters) as u64,
        );
        let has_other = self.node.other_council(self.now).is_some();
        figures.gauge(
            "other_council 1 while a member follows the leader of another council",
            has_other.into(),
        );
        let own = self.node.record().council;
        let named = self.node.claim_entry().map_or(own, |entry| entry.council);
        figures.gauge(
            "lost_claim 1 while the claim names another council",
            (own.is_some() && named.is_some() && named != own).into(),
        );
        figures.gauge_us(
            "uptime_us time since the start of the agent",
            self.now.since(self.about.started).as_micros(),
        );
        figures
    }

    pub(super) fn stats(&mut self, _: &Request<'_>, content: ContentType, reply: &mut Reply<'_>) {
        let page = reply.begin(StatusCode::Ok, content);
        let rejects = self.node.stats().rejects;
        let figures = &self.figures()[..FIGURES_IN_STATS];
        if content == ContentType::Text {
            for figure in figures {
                write_line(page, "", figure.name(), figure.value);
            }
            for (reason, count) in Reject::ALL.iter().zip(rejects) {
                write_line(page, "rejects ", reason.name(), count.into());
            }
            return;
        }
        let mut object = Object::open(page);
        for figure in figures {
            object.number(figure.name(), figure.value);
        }
        let mut reasons = Object::open(object.key("rejects"));
        for (reason, count) in Reject::ALL.iter().zip(rejects) {
            reasons.number(reason.name(), count.into());
        }
        reasons.close();
        object.close();
        page.push(b"\n");
    }

    pub(super) fn metrics(
        &mut self,
        _: &Request<'_>,
        _: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let page = reply.begin(StatusCode::Ok, ContentType::Metrics);
        self.write_metrics(Cursor::default(), page)
    }

    pub(super) fn resume_metrics(
        &mut self,
        _: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        self.write_metrics(cursor, reply.page())
    }

    /// Writes the metrics from the cursor on. If the page has no room for all of them, returns the cursor for the next
    /// page.
    pub(super) fn write_metrics(&self, mut cursor: Cursor, page: &mut TextBuffer<'_>) -> Next {
        for figure in self.figures().get(cursor.at as usize..).unwrap_or_default() {
            let mark = page.mark();
            write_metric(page, figure);
            if !page.keep(mark) {
                return Next::More(cursor);
            }
            cursor.at += 1;
        }
        let mark = page.mark();
        // All metrics with labels stand in the same page. If this page has no room for them, the next one has, as a
        // test shows.
        self.write_labelled_metrics(page);
        if page.keep(mark) { Next::Done } else { Next::More(cursor) }
    }

    fn write_labelled_metrics(&self, page: &mut TextBuffer<'_>) {
        let rejects = self.node.stats().rejects;
        write_head(page, "rejects", "_total", "datagrams rejected, by reason");
        for (reason, count) in Reject::ALL.iter().zip(rejects) {
            write_sample(page, ("rejects_total{reason=\"", reason.name()), count);
        }
        let status = self.node.status();
        write_head(page, "members", "", "members by state");
        let members = [status.alive, status.suspect, status.failed, status.left];
        for (state, count) in STATES.iter().zip(members) {
            write_sample(page, ("members{state=\"", state.name()), count);
        }
        self.write_clock_metrics(page);
        write_head(page, "build_info", "", "always 1, with the version of the program as label");
        write_sample(page, ("build_info{version=\"", self.about.version), 1);
    }

    fn write_clock_metrics(&self, page: &mut TextBuffer<'_>) {
        let time = &self.true_time;
        write_head(page, "clock_status", "", "1, with the status of the clock as label");
        write_sample(page, ("clock_status{status=\"", time.status()), 1);
        if let Some(source) = time.source() {
            write_head(
                page,
                "clock_source",
                "",
                "1, with the path of the ClockBound file as label",
            );
            write_sample(page, ("clock_source{source=\"", source), 1);
        }
        if let Some(ns) = time.bound_ns() {
            write_head(
                page,
                "clock_bound_seconds",
                "",
                "how far the clock was from true time at most, when the agent last looked",
            );
            write_name(page, "clock_bound_seconds ", "");
            let (seconds, rest) = (ns / 1_000_000_000, ns % 1_000_000_000);
            page.display(&format_args!("{seconds}.{rest:09}\n"));
        }
    }
}

/// The column of the values in the plain text of `/v1/stats`.
const VALUE: usize = 26;

fn write_line(page: &mut TextBuffer<'_>, group: &str, name: &str, value: u64) {
    page.push(group.as_bytes());
    page.push(name.as_bytes());
    page.spaces(VALUE - group.len() - name.len());
    page.number(value);
    page.push(b"\n");
}

fn write_metric(page: &mut TextBuffer<'_>, figure: &Figure) {
    let Figure { kind, value, .. } = *figure;
    let (name, meaning) = figure.name_and_meaning();
    let in_seconds = matches!(kind, Kind::CounterUs | Kind::GaugeUs);
    let stem = name.strip_suffix("us").filter(|_| in_seconds).unwrap_or(name);
    let suffix = match kind {
        Kind::CounterUs => "seconds_total",
        Kind::GaugeUs => "seconds",
        Kind::Counter => "_total",
        Kind::Gauge => "",
    };
    write_head(page, stem, suffix, meaning);
    write_name(page, stem, suffix);
    page.push(b" ");
    if in_seconds {
        page.number(value / 1_000_000);
        page.push(b".");
        let mut place = 100_000;
        while place > 0 {
            page.number(value / place % 10);
            place /= 10;
        }
    } else {
        page.number(value);
    }
    page.push(b"\n");
}

fn write_name(page: &mut TextBuffer<'_>, stem: &str, suffix: &str) {
    page.push(b"midge_");
    page.push(stem.as_bytes());
    page.push(suffix.as_bytes());
}

fn write_head(page: &mut TextBuffer<'_>, stem: &str, suffix: &str, meaning: &str) {
    page.push(b"# HELP ");
    write_name(page, stem, suffix);
    page.push(b" ");
    page.push(meaning.as_bytes());
    page.push(b"\n# TYPE ");
    write_name(page, stem, suffix);
    let is_counter = suffix.ends_with("total");
    page.push(if is_counter { b" counter\n" } else { b" gauge\n" });
}

/// Writes a metric with one label, such as `midge_members{state="alive"} 3`. In this example, `start` is
/// `members{state="`, and `label` is `alive`.
fn write_sample(page: &mut TextBuffer<'_>, (start, label): (&str, &str), value: u32) {
    write_name(page, start, label);
    page.push(b"\"} ");
    page.number(value.into());
    page.push(b"\n");
}
