//! The lookup of one name.
//!
//! Queries for A and AAAA go to the first nameserver. If it fails or stays silent, they go to the next one, too. The
//! first answer with addresses counts. An answer without addresses counts only if all earlier nameservers in the list
//! have failed or stayed silent, because they may know more names.
//!
//! If an answer does not fit into a datagram, the resolver asks for it over TCP.
//!
//! If an attempt times out, the next attempt sends the unanswered queries to all nameservers at once. It sends them
//! without EDNS, because old nameservers may ignore queries with EDNS.
//!
//! The resolver tries one search domain after the other. It stops when it finds an address, or when a query has no
//! answer after the last attempt.

use heapless::String;
use midge::{Address, Duration, Instant};

use super::Addresses;
use super::config::{Config, SERVERS};
use super::message::{Answer, Question, TYPES, read_answer};
use crate::discovery::address::HOST_BYTES;
use crate::sys::lines::next_word;

/// How a lookup ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// All addresses were found. The name may have none.
    Whole,
    /// Addresses may be missing: the nameservers report a failure, an answer is truncated, or [`Resolver::found`] is
    /// full.
    Failure,
    /// Addresses may be missing: a query has no answer.
    Silence,
    /// An answer did not fit into a datagram, and no nameserver has answered over TCP.
    NoTcp,
}

impl Outcome {
    /// Why no address was found.
    pub fn why(self) -> &'static str {
        match self {
            Self::Whole => "the name does not exist, or has no usable address",
            Self::Failure => "the nameservers report a failure",
            Self::Silence => "no nameserver answers",
            Self::NoTcp => "its answer is too long for UDP, and no nameserver answers over TCP",
        }
    }
}

/// The resolver waits for a silent nameserver at most this long before it also asks the next one.
const HEAD_START: Duration = Duration::from_secs(1);

const TCP_TIMEOUT: Duration = Duration::from_secs(2);

/// A set of nameservers, with a bit for each.
type Set = u8;

/// The state of the query for one type of record.
#[derive(Clone, Copy, Debug)]
struct Query {
    /// There is an answer, or none will come.
    done: bool,
    /// The nameservers that get the query during this attempt.
    asked: Set,
    /// Nameservers to which the query still has to be sent.
    to_send: Set,
    /// Nameservers that have to get the query over TCP.
    to_stream: Set,
    /// Nameservers that have failed during this attempt.
    failed: Set,
    /// Nameservers that have answered that there is no address.
    empty: Set,
    /// Nameservers that have refused the query with EDNS. They get it again without EDNS.
    without_edns: Set,
    /// Nameservers that could not be reached, or did not answer in time, during this lookup.
    silent: Set,
}

impl Query {
    const NEW: Self = Self {
        done: false,
        asked: 0,
        to_send: 0,
        to_stream: 0,
        failed: 0,
        empty: 0,
        without_edns: 0,
        silent: 0,
    };

    /// Chooses the next nameserver for the query. Silent nameservers come last.
    fn ask_next(&mut self, all: Set) {
        let left = all & !self.asked;
        let next = first(if left & !self.silent == 0 { left } else { left & !self.silent });
        self.asked |= next;
        self.to_send |= next;
    }

    /// Ends the query if all nameservers have failed, or if the first one that works knows no address. A nameserver
    /// works if it has neither failed nor stayed silent. Returns whether the query ends because all have failed.
    fn end_if_decided(&mut self, all: Set) -> bool {
        let has_failed = !self.done && self.failed == all;
        let may_answer = all & !self.failed & !(self.silent & !self.empty);
        self.done |= has_failed || self.empty & first(may_answer) != 0;
        has_failed
    }
}

/// Returns a set with only the first nameserver of `set`.
fn first(set: Set) -> Set {
    set.isolate_lowest_one()
}

/// Looks up one name at a time.
#[derive(Debug)]
pub struct Resolver {
    /// The addresses that were found.
    pub found: Addresses,
    /// The nameservers, and how to ask them.
    pub config: Config,
    host: String<{ HOST_BYTES + 1 }>,
    question: Question,
    /// The id of the query for each type.
    ids: [[u8; 2]; 2],
    /// Which name comes next: the host alone, or the host with one of the search domains.
    next_name: usize,
    attempt: u64,
    /// When the attempt ends.
    deadline: Instant,
    /// When the open queries go to the next nameserver.
    next_server: Instant,
    queries: [Query; 2],
    /// The query that is under way over TCP: its index in `queries`, its nameserver, and when it times out.
    stream: Option<(usize, Set, Instant)>,
    /// A query has failed, or its answer is truncated, so addresses may be missing.
    failed: bool,
    /// An answer did not fit into a datagram, and no nameserver has answered over TCP.
    needs_tcp: bool,
    is_running: bool,
    last_outcome: Outcome,
}

impl Resolver {
    /// No lookup has run. All bytes are zero, so a static resolver takes no space in the program's file.
    pub const IDLE: Self = Self {
        found: Addresses::new(),
        config: Config::NONE,
        host: String::new(),
        question: Question::NONE,
        ids: [[0; 2]; 2],
        next_name: 0,
        attempt: 0,
        deadline: Instant::ZERO,
        next_server: Instant::ZERO,
        queries: [Query::NEW; 2],
        stream: None,
        failed: false,
        needs_tcp: false,
        is_running: false,
        last_outcome: Outcome::Whole,
    };

    /// Starts the lookup of a name, and drops the previous lookup. `ids` are random ids for the queries.
    pub fn start(&mut self, now: Instant, host: &str, ids: [[u8; 2]; 2]) {
        self.host.clear();
        // The host fits: `parse_target` has checked the length.
        let _ = self.host.push_str(host);
        self.ids = ids;
        self.clear();
        self.is_running = true;
        self.next_name = 0;
        self.queries = [Query::NEW; 2];
        self.try_next_name(now);
    }

    /// Forgets the addresses that were found.
    pub fn clear(&mut self) {
        self.found.clear();
        (self.failed, self.needs_tcp) = (false, false);
    }

    /// How the lookup ended; `None` while it runs.
    pub fn outcome(&self) -> Option<Outcome> {
        (!self.is_running).then_some(self.last_outcome)
    }

    /// Ends the lookup. A full `found` counts as a failure, because addresses may be missing.
    pub fn end(&mut self, failed: bool) {
        self.is_running = false;
        self.last_outcome =
            if failed || self.found.is_full() { Outcome::Failure } else { Outcome::Whole };
    }

    /// Sends queries for the next name, or ends the lookup.
    fn try_next_name(&mut self, now: Instant) {
        // A dot at the end turns off the search domains.
        let complete = self.host.strip_suffix('.');
        let host = complete.unwrap_or(&self.host);
        let dots = host.bytes().filter(|byte| *byte == b'.').count();
        let mut search = if complete.is_none() { self.config.search.as_str() } else { "" };
        // The host without a domain is the first name or the last one.
        let is_plain_first = complete.is_some() || dots as u64 >= self.config.ndots;
        let mut domain = if is_plain_first { "" } else { next_word(&mut search) };
        for at in 0.. {
            if at >= self.next_name && self.question.set(host, domain.trim_suffix('.')) {
                self.next_name = at + 1;
                self.attempt = 0;
                self.queries =
                    self.queries.map(|Query { silent, .. }| Query { silent, ..Query::NEW });
                self.begin_attempt(now);
                return self.ask_next_server(now);
            }
            let before = domain;
            domain = next_word(&mut search);
            // After the last search domain, the host is tried alone, unless that was the first name.
            if domain.is_empty() && (is_plain_first || before.is_empty()) {
                break;
            }
        }
        self.end(self.failed);
    }

    fn begin_attempt(&mut self, now: Instant) {
        self.stream = None;
        self.deadline = now + self.config.timeout;
        self.next_server = Instant::FAR_FUTURE;
    }

    fn all(&self) -> Set {
        (1 << self.config.servers.len()) - 1
    }

    fn ask_next_server(&mut self, now: Instant) {
        let all = self.all();
        let mut is_last = true;
        for query in self.queries.iter_mut().filter(|query| !query.done) {
            query.ask_next(all);
            is_last &= query.asked == all;
        }
        let servers = self.config.servers.len() as u32;
        let pause = self.config.timeout.scale(1, servers).min(HEAD_START);
        self.next_server = if is_last { Instant::FAR_FUTURE } else { now + pause };
    }

    /// The next query to send, with the address of its nameserver.
    pub fn poll_transmit(&mut self) -> Option<(Address, &[u8])> {
        if !self.is_running {
            return None;
        }
        if self.config.only_tcp {
            for query in &mut self.queries {
                query.to_stream |= core::mem::take(&mut query.to_send);
            }
        }
        let at = self.queries.iter().position(|query| !query.done && query.to_send != 0)?;
        let query = &mut self.queries[at];
        let server = query.to_send.trailing_zeros();
        query.to_send &= query.to_send - 1;
        let edns = self.attempt == 0 && query.without_edns >> server & 1 == 0;
        let bytes = self.question.query(self.ids[at], TYPES[at], edns);
        Some((self.config.servers[server as usize], bytes))
    }

    /// The next query to send over TCP, with the address of its nameserver. The caller closes the connection of an
    /// earlier query, and passes the answer to [`handle_stream`](Self::handle_stream).
    pub fn poll_stream(&mut self, now: Instant) -> Option<(Address, &[u8])> {
        if !self.is_running || self.stream.is_some_and(|(at, ..)| !self.queries[at].done) {
            return None;
        }
        let next = |query: &Query| first(query.to_stream & !query.failed);
        let at = self.queries.iter().position(|query| !query.done && next(query) != 0)?;
        let query = &mut self.queries[at];
        let server = next(query);
        query.to_stream &= !server;
        self.stream = Some((at, server, now + TCP_TIMEOUT));
        let bytes = self.question.query(self.ids[at], TYPES[at], false);
        Some((self.config.servers[server.trailing_zeros() as usize], bytes))
    }

    /// Notes that a query could not be sent to this nameserver, so that the next one is asked at once.
    pub fn handle_unreachable(&mut self, server: Address) {
        let at = self.config.servers.iter().position(|known| *known == server);
        let server = at.map_or(0, |at| 1 << at);
        self.queries.iter_mut().for_each(|query| query.silent |= server);
        if self.next_server != Instant::FAR_FUTURE {
            self.next_server = Instant::ZERO;
        }
    }

    /// Handles a datagram. Only an answer to one of the queries changes anything.
    pub fn handle_datagram(&mut self, now: Instant, from: Address, bytes: &[u8]) {
        let server = self.config.servers.iter().position(|server| *server == from);
        let Some(server) = server.filter(|_| self.is_running) else { return };
        for at in 0..self.queries.len() {
            self.handle_answer(at, 1 << server, bytes, false);
        }
        self.proceed(now);
    }

    /// Handles the answer to the query of [`poll_stream`](Self::poll_stream). `bytes` is empty if there is no answer.
    pub fn handle_stream(&mut self, now: Instant, bytes: &[u8]) {
        let Some((at, server, _)) = self.stream.take() else { return };
        if self.is_running {
            self.needs_tcp &= bytes.is_empty();
            self.handle_answer(at, server, bytes, true);
            self.proceed(now);
        }
    }

    fn handle_answer(&mut self, at: usize, server: Set, bytes: &[u8], is_stream: bool) {
        let all = self.all();
        let query = &mut self.queries[at];
        if query.done {
            return;
        }
        let known = self.found.len();
        // This writes the query into `question` again, because `read_answer` compares the answer with it.
        self.question.query(self.ids[at], TYPES[at], false);
        match read_answer(bytes, &self.question, &mut self.found) {
            Answer::Invalid if !is_stream => return,
            Answer::Complete if is_stream || self.found.len() > known => query.done = true,
            Answer::Complete => query.empty |= server,
            Answer::Truncated if is_stream => (query.done, self.failed) = (true, true),
            Answer::Truncated if query.failed & server == 0 => {
                query.to_stream |= server;
                self.needs_tcp = true;
            }
            Answer::QueryNotUnderstood if !is_stream && query.without_edns & server == 0 => {
                query.without_edns |= server;
                query.to_send |= server;
            }
            _ if query.failed & server != 0 => {}
            // The nameserver gave no valid answer over TCP. It counts as silent, not as failed, because a query ends
            // without another attempt when all nameservers have failed.
            Answer::Invalid if self.found.is_empty() => {
                query.silent |= server;
                query.ask_next(all);
            }
            _ => {
                query.failed |= server;
                query.ask_next(all);
            }
        }
        self.failed |= query.end_if_decided(all);
    }

    /// If all queries are done, continues with the next name or ends the lookup. Returns whether all are done.
    fn proceed(&mut self, now: Instant) -> bool {
        let is_done = self.queries.iter().all(|query| query.done);
        if is_done && self.found.is_empty() {
            self.try_next_name(now);
        } else if is_done {
            self.end(self.failed);
        }
        is_done
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let next = self.deadline.min(self.next_server);
        let next = self.stream.map_or(next, |(_, _, due)| due.min(next));
        self.is_running.then_some(next)
    }

    /// Asks the next nameserver, sends the queries again, or ends the lookup.
    pub fn handle_timeout(&mut self, now: Instant) {
        if self.stream.is_some_and(|(_, _, due)| due <= now) {
            self.handle_stream(now, &[]);
        }
        if !self.is_running {
            return;
        }
        if self.next_server <= now {
            self.ask_next_server(now);
        }
        if self.deadline <= now {
            self.end_attempt(now);
        }
    }

    fn end_attempt(&mut self, now: Instant) {
        let all = self.all();
        for query in &mut self.queries {
            query.silent |= query.asked & !(query.failed | query.empty);
            self.failed |= query.end_if_decided(all);
        }
        if self.proceed(now) {
            return;
        }
        self.attempt += 1;
        if !self.found.is_empty() || self.attempt >= self.config.attempts {
            self.is_running = false;
            self.last_outcome = if self.needs_tcp { Outcome::NoTcp } else { Outcome::Silence };
            return;
        }
        self.begin_attempt(now);
        for query in &mut self.queries {
            (query.asked, query.to_send, query.to_stream, query.failed) = (all, all, 0, 0);
        }
    }
}

const _: () = assert!(SERVERS < 8, "a `Set` has a bit for each nameserver");
