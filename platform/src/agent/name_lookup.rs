//! Looks up the names of seeds, one at a time. This module has the sockets, and [`Resolver`] makes the queries.
//!
//! For each name, the agent reads `/etc/hosts` and `/etc/resolv.conf` again, and opens a new port. If the disk hangs,
//! reading these files blocks the agent. A helper process could prevent this, but is not worth it: a machine that
//! cannot read these files cannot run programs either.

use log::Level;
use midge::{Address, Duration, Instant};
use nix::errno::Errno;
use nix::sys::socket::SockType;
use nix::sys::utsname::uname;

use super::udp;
use crate::dns::hosts;
use crate::dns::message::{ANSWER_BYTES, QUERY_BYTES};
use crate::dns::resolver::{Outcome, Resolver};
use crate::files::{FILE_BYTES, read_file};
use crate::logger::say;
use crate::os;
use crate::poll::{Interest, Poll, Token};
use crate::seeds::{News, Seeds, Wanted};
use crate::socket::Socket;

/// How long the agent pauses after it has looked up all names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Pace {
    /// The pause is [`REFRESH_PAUSE`].
    Regular,
    /// The node leads, lacks a leader, or still looks for other nodes; or a name does not resolve. The first pause is
    /// [`RETRY_FIRST`]. Each further one is twice as long, up to [`RETRY_MAX`].
    Urgent,
    /// This node is a voter without a leader. As with `Urgent`, but the pause grows only up to [`VOTER_RETRY_MAX`].
    Voter,
    /// This node is the leader, but no name resolves to a member that answers. New machines may have replaced the old
    /// ones. Or this node is elected, and waits for its seeds. Each pause is [`RETRY_FIRST`].
    Steady,
}

const RETRY_FIRST: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(30);
const VOTER_RETRY_MAX: Duration = Duration::from_secs(8);
const REFRESH_PAUSE: Duration = Duration::from_secs(300);

/// The longest time for which the first lookup of a name waits for an answer, if other names have to be looked up, too.
const FIRST_TIMEOUT: Duration = Duration::from_secs(2);

/// One round of the event loop reads at most this many datagrams.
const BATCH: usize = 16;

pub(super) struct NameLookup<'s> {
    resolver: &'s mut Resolver,
    /// The nameservers of `--dns`, which replace those of the system.
    servers: &'s [Address],
    /// The number of the name that is being looked up.
    name: Option<u32>,
    /// The socket for this name, and whether it is IPv6.
    socket: Option<(Socket, bool)>,
    /// The connection for a query over TCP.
    stream: Option<Stream>,
    /// More datagrams may be waiting in the socket.
    has_more: bool,
    token: Token,
    /// Space for `/etc/hosts`, for `/etc/resolv.conf`, or for an answer over TCP.
    buffer: &'s mut [u8; FILE_BYTES],
    /// When all names are looked up again; `FAR_FUTURE` = not planned yet.
    next_refresh: Instant,
    /// The next pause with [`Pace::Urgent`].
    pause: Duration,
    /// The pace at which `next_refresh` was planned.
    pace: Pace,
    /// Not all names have been looked up since the last [`refresh`](Self::refresh).
    is_refreshing: bool,
}

impl<'s> NameLookup<'s> {
    pub(super) fn new(
        servers: &'s [Address],
        token: Token,
        resolver: &'s mut Resolver,
        buffer: &'s mut [u8; FILE_BYTES],
    ) -> Self {
        Self {
            resolver,
            servers,
            name: None,
            socket: None,
            stream: None,
            has_more: false,
            token,
            buffer,
            next_refresh: Instant::FAR_FUTURE,
            pause: RETRY_FIRST,
            pace: Pace::Regular,
            is_refreshing: false,
        }
    }

    /// When [`run`](Self::run) is due.
    pub(super) fn poll_timeout(&self) -> Instant {
        if self.has_more {
            return Instant::ZERO;
        }
        self.resolver.poll_timeout().unwrap_or(self.next_refresh)
    }

    pub(super) fn is_looking(&self) -> bool {
        self.name.is_some()
    }

    /// Makes the next [`run`](Self::run) look up all names. The pauses after that begin with the shortest one again.
    pub(super) fn refresh(&mut self) {
        (self.next_refresh, self.pause) = (Instant::ZERO, RETRY_FIRST);
        self.is_refreshing = true;
    }

    pub(super) const fn is_refreshing(&self) -> bool {
        self.is_refreshing
    }

    /// Looks up the names that are due, and reads answers.
    pub(super) fn run(&mut self, now: Instant, poll: &Poll, seeds: &mut Seeds, pace: Pace) {
        let pace = if seeds.has_unresolved() { pace.max(Pace::Urgent) } else { pace };
        self.hasten(now, seeds, pace);
        if self.next_refresh <= now {
            seeds.want_all();
            self.next_refresh = Instant::FAR_FUTURE;
        }
        loop {
            if self.name.is_some() {
                self.exchange(now, poll);
                let Some(outcome) = self.resolver.outcome() else { return };
                self.finish(now, seeds, outcome);
            }
            if !self.start(now, poll, seeds) {
                self.is_refreshing = false;
                return self.schedule(now, seeds, pace);
            }
        }
    }

    /// Begins to look up the next name. Returns `false` if no name is left.
    fn start(&mut self, now: Instant, poll: &Poll, seeds: &mut Seeds) -> bool {
        let others_wait = seeds.wanted() > 1;
        let Some(name) = seeds.next_wanted() else { return false };
        let resolver = &mut *self.resolver;
        resolver.clear();
        if name.wanted == Wanted::FromHostsFile {
            // A missing file counts as empty.
            let text = read_file("/etc/hosts", self.buffer).unwrap_or_default();
            hosts::find(text, &name.host, &mut resolver.found);
            if resolver.found.is_empty() {
                // A later call asks the nameservers for this name. First, the agent looks for the other names in the
                // hosts file, which is faster.
                name.wanted =
                    if name.silent { Wanted::FromSilentServers } else { Wanted::FromServers };
                return true;
            }
        }
        name.wanted = Wanted::No;
        self.name = Some(name.number);
        let mut ids = [[0; 2]; 2];
        let is_found = !resolver.found.is_empty();
        // The lookup ends here if the hosts file has the name. It also ends, as a failure, if the system gives no
        // random ids for the queries.
        if is_found || os::fill_random(ids.as_flattened_mut()).is_err() {
            resolver.end(!is_found);
            return true;
        }
        let text = read_file("/etc/resolv.conf", self.buffer).unwrap_or_default();
        let system = uname().ok();
        let host = system.as_ref().and_then(|system| system.nodename().to_str());
        resolver.config.read_on(host.unwrap_or_default(), text, self.servers);
        if !core::mem::replace(&mut name.asked, true) && others_wait {
            resolver.config.timeout = resolver.config.timeout.min(FIRST_TIMEOUT);
            resolver.config.attempts = 1;
        }
        resolver.start(now, &name.host, ids);
        self.socket = udp::open_any(0, SockType::Datagram).ok();
        // Without a socket, the lookup times out.
        let _ =
            self.socket.as_ref().map(|(socket, _)| poll.add(socket, self.token, Interest::Read));
        true
    }

    /// Reads answers and sends queries.
    fn exchange(&mut self, now: Instant, poll: &Poll) {
        let Some((socket, is_v6)) = &self.socket else {
            return self.resolver.handle_timeout(now);
        };
        let mut space = [0; ANSWER_BYTES];
        // Events are edge-triggered, so the datagrams that this batch leaves cause no new event. `has_more` makes the
        // next round read them.
        for at in 0..BATCH {
            let received = udp::receive_from(socket, &mut space);
            self.has_more = at + 1 == BATCH && received.is_ok();
            let Ok((from, len)) = received else { break };
            self.resolver.handle_datagram(now, from, &space[..len]);
        }
        if let Some(stream) = &mut self.stream
            && let Some(answer) = stream.run(self.buffer)
        {
            self.stream = None;
            self.resolver.handle_stream(now, answer);
        }
        self.resolver.handle_timeout(now);
        loop {
            while let Some((to, query)) = self.resolver.poll_transmit() {
                if udp::send_to(socket, query, to, *is_v6).is_err() {
                    self.resolver.handle_unreachable(to);
                }
            }
            let Some((to, query)) = self.resolver.poll_stream(now) else { return };
            self.stream = Stream::open(to, query, poll, self.token).ok();
            if self.stream.is_some() {
                return;
            }
            self.resolver.handle_stream(now, &[]);
        }
    }

    fn finish(&mut self, now: Instant, seeds: &mut Seeds, outcome: Outcome) {
        (self.socket, self.stream, self.has_more) = (None, None, false);
        let Some(number) = self.name.take() else { return };
        match seeds.handle_lookup(now, number, &self.resolver.found, outcome) {
            News::Nothing => {}
            News::Resolved(host, count) => {
                say(Level::Info, format_args!("name={host} addresses={count}"));
            }
            News::Unresolved(host) => {
                let why = outcome.why();
                say(Level::Warn, format_args!("name={host} note=\"does not resolve: {why}\""));
            }
        }
    }

    /// If the next lookup was planned at a slower pace, plans an earlier one.
    fn hasten(&mut self, now: Instant, seeds: &Seeds, pace: Pace) {
        if pace > self.pace && self.next_refresh != Instant::FAR_FUTURE {
            let planned = core::mem::replace(&mut self.next_refresh, Instant::FAR_FUTURE);
            self.schedule(now, seeds, pace);
            self.next_refresh = self.next_refresh.min(planned);
        }
    }

    fn schedule(&mut self, now: Instant, seeds: &Seeds, pace: Pace) {
        if self.next_refresh != Instant::FAR_FUTURE || !seeds.has_names() {
            return;
        }
        self.pace = pace;
        let (pause, next) = match pace {
            Pace::Regular => (REFRESH_PAUSE, RETRY_FIRST),
            Pace::Urgent => (self.pause, self.pause.scale(2, 1).min(RETRY_MAX)),
            Pace::Voter => {
                (self.pause.min(VOTER_RETRY_MAX), self.pause.scale(2, 1).min(VOTER_RETRY_MAX))
            }
            Pace::Steady => {
                // The pause stays short: if all seeds are replaced, the leader has to find the new machines before they
                // start another council. The pause needs no random part, because only one node, the leader, has this
                // pace.
                (self.next_refresh, self.pause) = (now + RETRY_FIRST, RETRY_FIRST);
                return;
            }
        };
        self.pause = next;
        let mut random = [0; 2];
        // Without random bytes, the pause is as short as possible.
        let _ = os::fill_random(&mut random);
        // Each node waits for 0.5 to 1.5 times the pause, so that not all nodes ask at once.
        let random = pause.scale(u32::from(u16::from_ne_bytes(random)), 1 << 16);
        self.next_refresh = now + pause.scale(1, 2) + random;
    }
}

/// Over TCP, each message begins with its length (RFC 1035 section 4.2.2).
const LENGTH_BYTES: usize = 2;

/// A query over TCP.
struct Stream {
    socket: Socket,
    /// The length and the query. Some nameservers expect both in one piece.
    query: [u8; LENGTH_BYTES + QUERY_BYTES],
    /// How many bytes of `query` still have to be sent.
    to_send: usize,
    /// How many bytes of the answer have come.
    received: usize,
}

impl Stream {
    fn open(to: Address, query: &[u8], poll: &Poll, token: Token) -> Result<Self, Errno> {
        let socket = udp::connect_tcp(to)?;
        poll.add(&socket, token, Interest::ReadWrite)?;
        let mut message = [0; LENGTH_BYTES + QUERY_BYTES];
        let (length, rest) = message.split_at_mut(LENGTH_BYTES);
        length.copy_from_slice(&(query.len() as u16).to_be_bytes());
        rest[..query.len()].copy_from_slice(query);
        let to_send = LENGTH_BYTES + query.len();
        Ok(Self { socket, query: message, to_send, received: 0 })
    }

    /// Sends the query, and reads the answer into `space`. Returns `None` until the answer is complete, and an empty
    /// answer after a failure.
    fn run<'a>(&mut self, space: &'a mut [u8; FILE_BYTES]) -> Option<&'a [u8]> {
        if self.to_send > 0 {
            match self.socket.send(&self.query[..self.to_send]) {
                Ok(sent) if sent == self.to_send => self.to_send = 0,
                Err(Errno::EAGAIN) => return None,
                _ => return Some(&[]),
            }
        }
        loop {
            let length = usize::from(u16::from_be_bytes([space[0], space[1]]));
            let end = if self.received < LENGTH_BYTES { 0 } else { length } + LENGTH_BYTES;
            if self.received == end {
                return Some(&space[LENGTH_BYTES..end]);
            }
            let Some(place) = space.get_mut(self.received..end) else { return Some(&[]) };
            match self.socket.receive(place) {
                Err(Errno::EAGAIN) => return None,
                Ok(0) | Err(_) => return Some(&[]),
                Ok(received) => self.received += received,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::boxed::Box;

    use super::*;
    use crate::address::parse_target;
    use crate::seeds::Source;

    #[test]
    fn pace_that_becomes_urgent_or_steady_begins_with_the_shortest_pause() {
        let mut seeds = Box::new(Seeds::EMPTY);
        seeds.add(Source::Options, parse_target("seed.example", 6434).unwrap()).unwrap();
        let (mut resolver, mut buffer) = (Box::new(Resolver::IDLE), Box::new([0; FILE_BYTES]));
        let mut lookup = NameLookup::new(&[], Token(0), &mut resolver, &mut buffer);
        let mut pause = |pace| {
            lookup.next_refresh = Instant::FAR_FUTURE;
            lookup.schedule(Instant::ZERO, &seeds, pace);
            lookup.next_refresh.since(Instant::ZERO)
        };
        // Pauses are random: 0.5 to 1.5 times `value`.
        let is_about = |pause: Duration, value: Duration| {
            (value.scale(1, 2)..=value.scale(3, 2)).contains(&pause)
        };
        for _ in 0..32 {
            for (before, value) in [(Pace::Regular, REFRESH_PAUSE), (Pace::Steady, RETRY_FIRST)] {
                assert!(is_about(pause(before), value));
                for secs in [1, 2, 4, 8, 16, 30, 30] {
                    let pause = pause(Pace::Urgent);
                    assert!(is_about(pause, Duration::from_secs(secs)), "{pause:?} for {secs} s");
                }
            }
        }
        for _ in 0..3 {
            assert!(is_about(pause(Pace::Voter), VOTER_RETRY_MAX));
        }
        // If the pace becomes faster, a lookup that is already planned comes earlier.
        for (before, pace) in [(Pace::Regular, Pace::Urgent), (Pace::Urgent, Pace::Steady)] {
            (lookup.next_refresh, lookup.pause) = (Instant::FAR_FUTURE, RETRY_MAX);
            lookup.schedule(Instant::ZERO, &seeds, before);
            lookup.hasten(Instant::ZERO, &seeds, pace);
            assert!(is_about(lookup.next_refresh.since(Instant::ZERO), RETRY_FIRST));
        }
    }
}
