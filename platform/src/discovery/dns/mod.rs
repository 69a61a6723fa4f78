//! A stub resolver (RFC 1034 section 5.3.1) that never waits, as that of the C library would.
//!
//! A name that is not in `/etc/hosts` is tried with one search domain after the other. Each try sends the queries for A
//! and AAAA to one nameserver, from a socket of its own. After a truncated answer, it is repeated over TCP; after
//! silence or a failure, with the next nameserver. Many names are looked up at once, so one without an answer delays no
//! other.

pub mod config;
pub mod message;

use heapless::Vec;
use midge::{Duration, Instant};
use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, SockType, SockaddrStorage, recv};
use nix::sys::utsname::uname;

use super::seeds::Seeds;
use crate::sys::files::read_file;
use crate::sys::os;
use crate::sys::poll::{Interest, Poll, Token};
use crate::sys::socket::Socket;
use config::Config;
pub(crate) use config::{Servers, parse_server};
use message::{Answer, LENGTH_BYTES, Query, TYPES};

/// How many lookups run at a time. Each has a descriptor.
const LOOKUPS: usize = 64;

/// The time between the starts of two lookups. Nameservers of clouds may allow only 1,024 queries a second.
const STEP: Duration = Duration::from_millis(5);

/// A round of the loop reads at most this many messages for a lookup.
const BATCH: usize = 32;

#[repr(C)]
pub(super) struct Resolver {
    next_start: Instant,
    config: Config,
    lookups: Vec<Lookup, LOOKUPS>,
    /// Room for a file, or for the longest answer over TCP.
    buffer: [u8; LENGTH_BYTES + 65_535],
}

#[derive(Default)]
struct Lookup {
    /// The number of the name.
    name: u32,
    /// See [`Config::domain`].
    domain: usize,
    /// The index of the nameserver, counted in a circle. One that answers is also asked for the next domain.
    server: usize,
    /// How many tries have failed with this domain.
    failures: usize,
    is_tcp: bool,
    has_found: bool,
    /// The nameservers have reported a failure for some domain.
    has_failed: bool,
    exchange: Option<Exchange>,
}

/// One try.
struct Exchange {
    /// It is connected, so the system drops what others send.
    socket: Socket,
    deadline: Instant,
    id: u16,
    sent: usize,
    answers: [Option<Answer>; TYPES.len()],
}

impl Resolver {
    /// All bytes are zero.
    pub(super) const IDLE: Self = Self {
        lookups: Vec::new(),
        next_start: Instant::ZERO,
        config: Config::NONE,
        buffer: [0; _],
    };

    pub(super) fn close(&mut self) {
        self.lookups.clear();
    }

    fn next_name(&self, seeds: &Seeds) -> Option<u32> {
        seeds.wanted_names().find(|name| self.lookups.iter().all(|it| it.name != *name))
    }

    /// Whether a name waits for its turn.
    pub(super) fn has_backlog(&self, seeds: &Seeds) -> bool {
        self.next_name(seeds).is_some()
    }

    /// Begins and continues the lookups that `seeds` wants. Returns when this is due again, apart from events.
    pub(super) fn run(
        &mut self,
        now: Instant,
        seeds: &mut Seeds,
        given: &Servers,
        poll: &Poll,
        token: Token,
    ) -> Instant {
        // `retain_mut` writes even to an empty list, which makes its page resident.
        if self.lookups.is_empty() && !self.has_backlog(seeds) {
            return Instant::FAR_FUTURE;
        }
        if now >= self.next_start
            && !self.lookups.is_full()
            && let Some(name) = self.next_name(seeds)
        {
            self.next_start = now + STEP;
            self.start(now, name, seeds, given);
        }
        let Self { lookups, config, buffer, .. } = self;
        let mut due = Instant::FAR_FUTURE;
        lookups.retain_mut(|lookup| {
            let outcome = lookup.advance(now, seeds, config, buffer, (poll, token));
            match (outcome, &lookup.exchange) {
                (Some(outcome), _) => seeds.end_lookup(now, lookup.name, outcome),
                (None, Some(exchange)) => due = due.min(exchange.deadline),
                (None, None) => {}
            }
            outcome.is_none()
        });
        if !self.lookups.is_full() && self.has_backlog(seeds) {
            due.min(self.next_start)
        } else {
            due
        }
    }

    /// Reading the two files may block. But a machine that cannot read them cannot run programs either.
    fn start(&mut self, now: Instant, number: u32, seeds: &mut Seeds, given: &Servers) {
        let Some(host) = seeds.name(number).map(|name| name.host.clone()) else { return };
        seeds.begin_lookup(number);
        // A missing file counts as empty.
        let hosts = read_file("/etc/hosts", &mut self.buffer).unwrap_or_default();
        let mut has_found = false;
        config::find_host(hosts, &host, &mut |found| has_found |= seeds.add_found(number, found));
        if has_found {
            return seeds.end_lookup(now, number, Ok([true; 2]));
        }
        let system = uname().ok();
        let machine = system.as_ref().and_then(|system| system.nodename().to_str());
        let text = read_file("/etc/resolv.conf", &mut self.buffer).unwrap_or_default();
        self.config.read(machine.unwrap_or_default(), text, given);
        // The caller has checked that there is room.
        let _ = self.lookups.push(Lookup { name: number, ..Lookup::default() });
    }
}

impl Lookup {
    /// Goes on as far as possible. At the end, returns the outcome for [`Seeds::end_lookup`].
    fn advance(
        &mut self,
        now: Instant,
        seeds: &mut Seeds,
        config: &Config,
        buffer: &mut [u8],
        poll: (&Poll, Token),
    ) -> Option<Result<[bool; 2], &'static str>> {
        let Some(host) = seeds.name(self.name).map(|name| name.host.clone()) else {
            return Some(Ok([false; 2]));
        };
        while let Some(domain) = config.domain(&host, self.domain) {
            self.is_tcp |= config.only_tcp;
            let answer = match Query::new(&host, domain) {
                Some(mut query) => self.ask(now, &mut query, seeds, config, buffer, poll),
                // The name is too long with this domain.
                None => Ok(Answer::Complete),
            };
            let is_early = self.exchange.as_ref().is_some_and(|it| now < it.deadline);
            if answer == Err(Errno::EAGAIN) && is_early {
                return None;
            }
            let answers = self.exchange.take().map(|it| it.answers).unwrap_or_default();
            // A nameserver that answers one of the two queries is there.
            let answer = answer.or_else(|error| {
                answers.iter().any(Option::is_some).ok_or(error).map(|()| Answer::Failure)
            });
            let was_tcp = core::mem::take(&mut self.is_tcp);
            match answer {
                Ok(Answer::Truncated) if !was_tcp => self.is_tcp = true,
                _ if self.has_found => {
                    return Some(Ok(answers.map(|it| it == Some(Answer::Complete))));
                }
                Ok(Answer::Complete) => (self.domain, self.failures) = (self.domain + 1, 0),
                _ if self.failures + 1 < config.attempts * config.servers.len() => {
                    (self.server, self.failures) = (self.server + 1, self.failures + 1);
                }
                Ok(_) => (self.domain, self.failures, self.has_failed) = (self.domain + 1, 0, true),
                Err(_) if was_tcp => return Some(Err("no nameserver answers over TCP")),
                Err(_) => return Some(Err("no nameserver answers")),
            }
        }
        Some(Err(if self.has_failed {
            "the nameservers report a failure"
        } else {
            "the name does not exist, or has no usable address"
        }))
    }

    /// Sends both queries and reads their answers. Returns the worse answer, or `EAGAIN` while one is missing.
    fn ask(
        &mut self,
        now: Instant,
        query: &mut Query,
        seeds: &mut Seeds,
        config: &Config,
        buffer: &mut [u8],
        (poll, token): (&Poll, Token),
    ) -> Result<Answer, Errno> {
        let exchange = match &mut self.exchange {
            Some(exchange) => exchange,
            none => {
                let server = config.servers[self.server % config.servers.len()];
                let (kind, interest) = if self.is_tcp {
                    (SockType::Stream, Interest::ReadWrite)
                } else {
                    (SockType::Datagram, Interest::Read)
                };
                let socket = Socket::new_ip(server.is_ipv4(), kind)?;
                match socket.connect(&SockaddrStorage::from(server)) {
                    Ok(()) | Err(Errno::EINPROGRESS) => poll.add(&socket, token, interest)?,
                    Err(error) => return Err(error),
                }
                let id = os::random_or_time() as u16;
                none.insert(Exchange {
                    socket,
                    deadline: now + config.timeout,
                    id,
                    sent: 0,
                    answers: [None; _],
                })
            }
        };
        while let Some(kind) = TYPES.get(exchange.sent) {
            exchange.socket.send(query.bytes(exchange.id, *kind, self.is_tcp))?;
            exchange.sent += 1;
        }
        for _ in 0..BATCH {
            let message = receive(&exchange.socket, buffer, self.is_tcp)?;
            for (kind, answer) in
                TYPES.iter().zip(&mut exchange.answers).filter(|(_, it)| it.is_none())
            {
                *answer = query.read_answer(exchange.id, *kind, message, &mut |found| {
                    self.has_found |= seeds.add_found(self.name, found);
                });
            }
            match exchange.answers {
                [Some(Answer::Truncated), _] | [_, Some(Answer::Truncated)] if !self.is_tcp => {
                    return Ok(Answer::Truncated);
                }
                [Some(one), Some(other)] => return Ok(one.max(other)),
                _ => {}
            }
        }
        Err(Errno::EAGAIN)
    }
}

/// Reads one message. Over TCP, it stays in the socket until it is complete, so that all lookups can share `buffer`.
fn receive<'a>(socket: &Socket, buffer: &'a mut [u8], is_tcp: bool) -> Result<&'a [u8], Errno> {
    if !is_tcp {
        return socket.receive(buffer).map(|len| &buffer[..len]);
    }
    let arrived = recv(socket.raw(), buffer, MsgFlags::MSG_PEEK)?;
    let end = LENGTH_BYTES + usize::from(u16::from_be_bytes([buffer[0], buffer[1]]));
    match arrived {
        0 => Err(Errno::ECONNRESET),
        _ if arrived < end => Err(Errno::EAGAIN),
        _ => socket.receive(&mut buffer[..end]).map(|_| &buffer[LENGTH_BYTES..end]),
    }
}
