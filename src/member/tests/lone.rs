//! A single node without a network: the test passes datagrams to it, and sets the time.

use std::boxed::Box;
use std::vec::Vec;

use super::world::address;
use crate::limits::MTU_BYTES;
use crate::member::{Incarnation, State, Swim};
use crate::wire::{Builder, Details, Header, Hello, Rumour, Section, Token, header, kind, open};
use crate::{Address, Config, Duration, Event, Instant, Reject};

/// The incarnation of the hosts that send datagrams to the node, unless a test chooses another one.
pub(super) const FIRST: Incarnation = Incarnation { epoch: 9, refutation: 0 };

/// Builds a datagram of the cluster `default`.
pub(super) fn craft(header: &Header, body: impl FnOnce(&mut Builder<'_>)) -> Vec<u8> {
    let mut buffer = [0; MTU_BYTES];
    let mut builder = Builder::new(&mut buffer);
    assert!(header.encode(&mut builder));
    body(&mut builder);
    header::write_checksum("default", &mut builder);
    builder.bytes().to_vec()
}

pub(super) fn rumours(list: &[Rumour]) -> impl FnOnce(&mut Builder<'_>) + '_ {
    move |b| {
        assert!(b.section(kind::RUMOURS, |b| list.iter().all(|rumour| rumour.encode(b))));
    }
}

pub(super) fn rumour(host: u8, incarnation: Incarnation, state: State) -> Rumour {
    Rumour { address: address(host), incarnation, state, accuser: None }
}

/// The details that a host sends about itself. After a restart, a host has another `life`.
pub(super) fn details(life: u8) -> Details<'static> {
    Details {
        life: Token([life; 4]),
        id: 0,
        protocol_low: 1,
        protocol_high: 1,
        period_ms: 1_000,
        name: "x",
        tags: "",
        long: None,
        later: &[],
    }
}

pub(super) fn hello(
    uptime_s: u32,
    incarnation: Incarnation,
    echo: Option<Token>,
    details: &Details<'_>,
) -> Vec<u8> {
    let header = Header { incarnation, ..Header::default() };
    let hello = Hello { token: Token([1; 4]), echo, uptime_s, details: *details };
    craft(&header, |b| assert!(hello.encode(b)))
}

pub(super) fn sections(bytes: &[u8]) -> Vec<Section<'_>> {
    open("default", bytes).unwrap().sections().collect()
}

/// The table size for tests with many members. Each further size would add seconds to the build.
pub(super) const LARGE: usize = 1_024;

pub(super) struct Lone<const M: usize> {
    pub(super) swim: Box<Swim<M>>,
    pub(super) now: Instant,
}

impl<const M: usize> Lone<M> {
    /// Starts host 1.
    pub(super) fn new() -> Self {
        Self::with(|_| {})
    }

    pub(super) fn with(adapt: impl FnOnce(&mut Config<'_>)) -> Self {
        let mut config = Config { epoch: 5, ..Config::new("node-1", address(1)) };
        adapt(&mut config);
        let (mut swim, now) = (Box::new(Swim::EMPTY), Instant::from_micros(5_000_000));
        swim.init(&config, [7; 32], 1, now).unwrap();
        Self { swim, now }
    }

    /// Starts host 1 and introduces these hosts to it.
    pub(super) fn among(hosts: impl IntoIterator<Item = u8>) -> Self {
        let mut lone = Self::new();
        for host in hosts {
            lone.introduce(host, FIRST, &details(host)).unwrap();
        }
        lone
    }

    /// Returns all datagrams that wait to be sent.
    pub(super) fn send(&mut self) -> Vec<(Address, Vec<u8>)> {
        let (mut sent, mut buffer) = (Vec::new(), [0; MTU_BYTES]);
        while let Some(transmit) = self.swim.poll_transmit(self.now, &mut buffer) {
            sent.push((transmit.to, buffer[..transmit.len].to_vec()));
            assert!(sent.len() < 100, "the node never stops sending");
        }
        sent
    }

    pub(super) fn receive(&mut self, host: u8, bytes: &[u8]) -> Result<(), Reject> {
        self.swim.handle_datagram(self.now, address(host), bytes)
    }

    /// The node receives a datagram from `host`, with the sections that `body` writes.
    pub(super) fn receive_sections(&mut self, host: u8, body: impl FnOnce(&mut Builder<'_>)) {
        let header = Header { incarnation: FIRST, ..Header::default() };
        self.receive(host, &craft(&header, body)).unwrap();
    }

    pub(super) fn introduce(
        &mut self,
        host: u8,
        incarnation: Incarnation,
        details: &Details<'_>,
    ) -> Result<(), Reject> {
        self.introduce_with_uptime(0, host, incarnation, details)
    }

    /// The host sends a hello, gets a challenge, and answers with a second hello.
    pub(super) fn introduce_with_uptime(
        &mut self,
        uptime_s: u32,
        host: u8,
        incarnation: Incarnation,
        details: &Details<'_>,
    ) -> Result<(), Reject> {
        let hello = |echo| hello(uptime_s, incarnation, echo, details);
        self.receive(host, &hello(None))?;
        let token = self.send().iter().find_map(|(to, bytes)| {
            sections(bytes).into_iter().find_map(|section| match section {
                Section::Challenge(challenge) if *to == address(host) => Some(challenge.token),
                _ => None,
            })
        });
        let outcome = self.receive(host, &hello(Some(token.expect("a challenge"))));
        self.send();
        outcome
    }

    /// Advances the time to the node's next deadline plus `late`, and lets the node handle it.
    pub(super) fn wake(&mut self, late: Duration) {
        self.now = self.swim.poll_timeout().unwrap().max(self.now) + late;
        self.swim.handle_timeout(self.now);
    }

    /// Lets `ms` milliseconds pass, in which nobody answers the node. Returns the datagrams that it sends.
    pub(super) fn run_ms(&mut self, ms: u64) -> Vec<(Address, Vec<u8>)> {
        let end = self.now + Duration::from_millis(ms);
        let mut sent = self.send();
        while self.swim.poll_timeout().is_some_and(|at| at <= end) {
            self.wake(Duration::ZERO);
            sent.append(&mut self.send());
        }
        self.now = end;
        sent
    }

    pub(super) fn state(&self, host: u8) -> Option<State> {
        self.swim.member(address(host)).map(|member| member.state)
    }

    pub(super) fn events(&mut self) -> Vec<Event> {
        core::iter::from_fn(|| self.swim.poll_event()).collect()
    }
}
