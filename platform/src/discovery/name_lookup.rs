//! Looks up the names of seeds, many at a time, so that a name without an answer delays no other one. Only a query
//! over TCP keeps further lookups from starting. This module has the sockets, and [`Resolver`] makes the queries.
//!
//! For each name, the agent reads `/etc/hosts` and `/etc/resolv.conf` again, and opens a new port. If the disk hangs,
//! reading these files blocks the agent. A helper process could prevent this, but is not worth it: a machine that
//! cannot read these files cannot run programs either.

use heapless::Vec;
use log::Level;
use midge::limits::SEEDS;
use midge::{Address, Duration, Instant};
use nix::errno::Errno;
use nix::sys::socket::SockType;
use nix::sys::utsname::uname;

use crate::discovery::dns::hosts;
use crate::discovery::dns::message::{ANSWER_BYTES, QUERY_BYTES};
use crate::discovery::dns::resolver::Resolver;
use crate::discovery::seeds::{News, Seeds, Spares};
use crate::runtime::udp;
use crate::sys::files::{FILE_BYTES, read_file};
use crate::sys::logger::say;
use crate::sys::os;
use crate::sys::poll::{Interest, Poll, Token};
use crate::sys::socket::Socket;

/// How long the agent pauses after it has looked up all names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Pace {
    /// The pause is [`REFRESH_PAUSE`].
    Regular,
    /// The node leads, lacks a leader, or still looks for other nodes; or a name does not resolve. The first pause is
    /// [`RETRY_FIRST`]. Each further one is twice as long, up to [`RETRY_MAX`].
    Urgent,
    /// This node is a voter without a leader. As with `Urgent`, but the pause grows only up to [`VOTER_RETRY_MAX`].
    Voter,
    /// This node is the leader, but no name resolves to a member that answers. New machines may have replaced the old
    /// ones. Each pause is [`RETRY_FIRST`], and does not wait for lookups that are still running.
    Steady,
}

const RETRY_FIRST: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(30);
const VOTER_RETRY_MAX: Duration = Duration::from_secs(8);
const REFRESH_PAUSE: Duration = Duration::from_secs(300);

/// How many lookups may run at a time. Spare names leave [`SEEDS`] of these, so a seed never waits for them.
const LOOKUPS: usize = 256;

/// Room for the lookups.
pub(crate) struct Resolvers {
    /// The places that have been used so far.
    lookups: Vec<Option<Lookup>, LOOKUPS>,
    /// The resolver of the lookup with the same index.
    resolvers: [Resolver; LOOKUPS],
}

impl Resolvers {
    pub(crate) const IDLE: Self = Self { lookups: Vec::new(), resolvers: [Resolver::IDLE; _] };
}

/// The time between two lookups of spare names. Nameservers of clouds may allow only 1,024 queries a second.
const SPARE_INTERVAL: Duration = Duration::from_millis(5);

/// One round of the event loop reads at most this many datagrams.
const BATCH: usize = 16;

/// A lookup that is running.
struct Lookup {
    /// The number of the name.
    name: u32,
    is_spare: bool,
    /// The socket for this name, and whether it is IPv6.
    socket: Option<(Socket, bool)>,
}

pub(crate) struct NameLookup<'s> {
    resolvers: &'s mut [Resolver],
    lookups: &'s mut Vec<Option<Lookup>, LOOKUPS>,
    /// The nameservers of `--dns`, which replace those of the system.
    servers: &'s [Address],
    /// The connection for a query over TCP, and the index of its lookup. There is only one, because it needs `buffer`.
    stream: Option<(Stream, usize)>,
    /// A socket may have input, or a lookup may be waiting for `stream`.
    has_more: bool,
    token: Token,
    /// Space for `/etc/hosts`, for `/etc/resolv.conf`, or for an answer over TCP.
    buffer: &'s mut [u8; FILE_BYTES],
    /// How many lookups of spare names may run at a time.
    spare_places: usize,
    /// When the next lookup of a spare name may begin.
    next_spare: Instant,
    /// When all names are looked up again; `FAR_FUTURE` = not planned yet.
    next_refresh: Instant,
    /// All names have to be looked up again when the running lookups have ended.
    repeats: bool,
    /// The next pause with [`Pace::Urgent`].
    pause: Duration,
    /// The pace at which `next_refresh` was planned.
    pace: Pace,
}

impl<'s> NameLookup<'s> {
    pub(crate) fn new(
        servers: &'s [Address],
        token: Token,
        resolvers: &'s mut Resolvers,
        buffer: &'s mut [u8; FILE_BYTES],
    ) -> Self {
        Self {
            resolvers: &mut resolvers.resolvers,
            lookups: &mut resolvers.lookups,
            servers,
            stream: None,
            has_more: false,
            token,
            buffer,
            // Each lookup has a socket, and the disk and the API need descriptors, too.
            spare_places: (os::descriptor_limit() / 4).min(LOOKUPS - SEEDS),
            next_spare: Instant::ZERO,
            next_refresh: Instant::FAR_FUTURE,
            repeats: false,
            pause: RETRY_FIRST,
            pace: Pace::Regular,
        }
    }

    /// When [`run`](Self::run) is due.
    pub(crate) fn poll_timeout(&self, seeds: &Seeds, spares: &Spares) -> Instant {
        if self.has_more {
            return Instant::ZERO;
        }
        let has_spare =
            seeds.is_searching() && spares.wants_lookup() && self.free_place(true).is_some();
        let next =
            if has_spare { self.next_spare.min(self.next_refresh) } else { self.next_refresh };
        let running = self.lookups.iter().zip(self.resolvers.iter()).filter(|(it, _)| it.is_some());
        running.filter_map(|(_, resolver)| resolver.poll_timeout()).fold(next, Instant::min)
    }

    /// Makes the next [`run`](Self::run) look up all names. The pauses after that begin with the shortest one again.
    fn refresh(&mut self) {
        (self.next_refresh, self.pause) = (Instant::ZERO, RETRY_FIRST);
    }

    /// Like [`refresh`](Self::refresh), but the answer to a running lookup does not count. An operator may have changed
    /// the name after its query.
    pub(crate) fn reload(&mut self) {
        self.repeats = self.lookups.iter().flatten().any(|lookup| !lookup.is_spare);
        self.refresh();
    }

    /// Call this for each event with the token of the lookups.
    pub(crate) const fn handle_event(&mut self) {
        self.has_more = true;
    }

    /// Looks up the names that are due, and reads answers.
    pub(crate) fn run(
        &mut self,
        now: Instant,
        poll: &Poll,
        seeds: &mut Seeds,
        spares: &mut Spares,
        pace: Pace,
    ) {
        let pace = if seeds.has_unresolved() { pace.max(Pace::Urgent) } else { pace };
        self.hasten(now, seeds, pace);
        if self.next_refresh <= now {
            seeds.want_all();
            self.next_refresh = Instant::FAR_FUTURE;
        }
        let has_input = core::mem::take(&mut self.has_more);
        for at in 0..self.lookups.len() {
            let is_due = || self.resolvers[at].poll_timeout().is_none_or(|due| due <= now);
            if self.lookups[at].is_some() && (has_input || is_due()) {
                self.advance(now, poll, seeds, spares, at);
            }
        }
        while self.start(now, poll, seeds, spares, false) {}
        if seeds.is_searching()
            && now >= self.next_spare
            && self.start(now, poll, seeds, spares, true)
        {
            self.next_spare = now + SPARE_INTERVAL;
        }
        if pace == Pace::Steady || !seeds.awaits_lookup() {
            self.schedule(now, seeds, pace);
        }
        if !seeds.awaits_lookup() && core::mem::take(&mut self.repeats) {
            self.refresh();
        }
    }

    /// The index for another lookup; `None` if it has to wait.
    fn free_place(&self, is_spare: bool) -> Option<usize> {
        let running = || self.lookups.iter().flatten().filter(|lookup| lookup.is_spare).count();
        let has_to_wait = self.stream.is_some() || is_spare && running() >= self.spare_places;
        let at = self.lookups.iter().position(Option::is_none).unwrap_or(self.lookups.len());
        (at < LOOKUPS && !has_to_wait).then_some(at)
    }

    /// Begins to look up the next name. Returns `false` if no name is left, or if the name has to wait.
    fn start(
        &mut self,
        now: Instant,
        poll: &Poll,
        seeds: &mut Seeds,
        spares: &mut Spares,
        is_spare: bool,
    ) -> bool {
        let Some(at) = self.free_place(is_spare) else { return false };
        let name = if is_spare { spares.begin_lookup() } else { seeds.begin_lookup() };
        let Some(name) = name else { return false };
        let resolver = &mut self.resolvers[at];
        resolver.clear();
        // A missing file counts as empty.
        let text = read_file("/etc/hosts", self.buffer).unwrap_or_default();
        hosts::find(text, &name.host, &mut resolver.found);
        let mut lookup = Lookup { name: name.number, is_spare, socket: None };
        let mut ids = [[0; 2]; 2];
        let is_found = !resolver.found.is_empty();
        // The lookup ends here if the hosts file has the name. It also ends, as a failure, if the system gives no
        // random ids for the queries.
        if is_found || os::fill_random(ids.as_flattened_mut()).is_err() {
            resolver.end(!is_found);
        } else {
            let text = read_file("/etc/resolv.conf", self.buffer).unwrap_or_default();
            let system = uname().ok();
            let host = system.as_ref().and_then(|system| system.nodename().to_str());
            resolver.config.read_on(host.unwrap_or_default(), text, self.servers);
            if is_spare {
                // Other names wait for this place, and the search is repeated anyway.
                resolver.config.attempts = 1;
            }
            resolver.start(now, &name.host, ids);
            // Without a socket, the lookup times out.
            lookup.socket = udp::open_any(0, SockType::Datagram).ok();
            if let Some((socket, _)) = &lookup.socket {
                let _ = poll.add(socket, self.token, Interest::Read);
            }
        }
        match self.lookups.get_mut(at) {
            Some(place) => *place = Some(lookup),
            // `free_place` has checked that there is room.
            None => _ = self.lookups.push(Some(lookup)),
        }
        self.advance(now, poll, seeds, spares, at);
        true
    }

    /// Goes on with the lookup at this index, if there is one.
    fn advance(
        &mut self,
        now: Instant,
        poll: &Poll,
        seeds: &mut Seeds,
        spares: &mut Spares,
        at: usize,
    ) {
        let Some(Lookup { name, .. }) = self.lookups[at] else { return };
        self.exchange(now, poll, at);
        let Some(outcome) = self.resolvers[at].outcome() else { return };
        self.lookups[at] = None;
        self.has_more |= self.stream.take_if(|(_, owner)| *owner == at).is_some();
        match seeds.handle_lookup(now, name, &self.resolvers[at].found, outcome) {
            News::Nothing => {}
            News::Resolved(host, count) => {
                say(Level::Info, format_args!("name={host} addresses={count}"));
            }
            News::Unresolved(host) => {
                let why = outcome.why();
                say(Level::Warn, format_args!("name={host} note=\"does not resolve: {why}\""));
            }
        }
        spares.handle_lookup(seeds, name, &self.resolvers[at].found, outcome);
    }

    /// Reads answers and sends queries for the lookup at this index.
    fn exchange(&mut self, now: Instant, poll: &Poll, at: usize) {
        let resolver = &mut self.resolvers[at];
        let Some(Lookup { socket: Some((socket, is_v6)), .. }) = &self.lookups[at] else {
            return resolver.handle_timeout(now);
        };
        let mut space = [0; ANSWER_BYTES];
        // Events are edge-triggered, so the datagrams that this batch leaves cause no new event. `has_more` makes the
        // next round read them.
        for count in 1..=BATCH {
            let Ok((from, len)) = udp::receive_from(socket, &mut space) else { break };
            self.has_more |= count == BATCH;
            resolver.handle_datagram(now, from, &space[..len]);
        }
        if let Some((stream, owner)) = &mut self.stream
            && *owner == at
            && let Some(answer) = stream.run(self.buffer)
        {
            (self.stream, self.has_more) = (None, true);
            resolver.handle_stream(now, answer);
        }
        resolver.handle_timeout(now);
        loop {
            while let Some((to, query)) = resolver.poll_transmit() {
                if udp::send_to(socket, query, to, *is_v6).is_err() {
                    resolver.handle_unreachable(to);
                }
            }
            if self.stream.as_ref().is_some_and(|(_, owner)| *owner != at) {
                return;
            }
            let Some((to, query)) = resolver.poll_stream(now) else { return };
            self.stream = Stream::open(to, query, poll, self.token).ok().map(|it| (it, at));
            if self.stream.is_some() {
                return;
            }
            resolver.handle_stream(now, &[]);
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

impl Drop for NameLookup<'_> {
    /// Closes the sockets. Nothing drops the agent's memory, in which they are.
    fn drop(&mut self) {
        self.lookups.clear();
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
    use crate::discovery::address::parse_target;
    use crate::discovery::seeds::Source;

    #[test]
    fn pace_that_becomes_urgent_or_steady_begins_with_the_shortest_pause() {
        let mut seeds = Box::new(Seeds::EMPTY);
        seeds.add(Source::Options, parse_target("seed.example", 6434).unwrap()).unwrap();
        // SAFETY: the resolvers are a part of the agent's memory.
        let mut resolvers = unsafe { crate::sys::zeroed::boxed::<Resolvers>() };
        let mut buffer = Box::new([0; FILE_BYTES]);
        let mut lookup = NameLookup::new(&[], Token(0), &mut resolvers, &mut buffer);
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
