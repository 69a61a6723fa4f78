//! The state of hosts, and of the processes on them.

use std::collections::VecDeque;

use midge::{Address, Incarnation, State};

use super::later::Build;
use super::lives::Start;
use super::machine::{AnyNode, Capacity};
use super::net::between;
use super::truth::{BoundedClock, Disk};
use super::{Micros, SECOND};

/// The number of a host, from 0. It determines the address.
pub(crate) type HostId = usize;

/// The number of a process. Processes are counted from 0, in the order in which they start.
pub(crate) type ProcessId = usize;

/// The number of datagrams that the socket of a paused process can hold.
pub(crate) const SOCKET_DATAGRAMS: usize = 256;

/// A host: an address and its history.
#[derive(Debug, Default)]
pub(crate) struct Host {
    /// The processes that receive datagrams here. More than one is an address conflict.
    pub(crate) running: Vec<ProcessId>,
    /// The clusters that nodes at this address have ever belonged to, as bits.
    pub(crate) clusters: u8,
    /// The highest incarnation that a node at this address has ever had.
    pub(crate) incarnation: Incarnation,
    /// The nodes on this host that have begun to say that they leave: their incarnations then, and when they have left at the latest.
    pub(crate) left: Vec<(Incarnation, Micros)>,
    pub(crate) disk: Disk,
    /// How the last node was started here.
    pub(crate) start: Start,
    /// Whether the last node has exited with a vote that the council needs, or with a claim that it could not end.
    pub(crate) has_kept: (bool, bool),
    /// Whether only an attacker uses this address, as the source of forged datagrams. All datagrams that arrive here
    /// are replies to them.
    pub(crate) stranger: bool,
    /// The length of all forged datagrams whose reply goes to this host, and the length of all replies. The replies are
    /// counted only if this host is a `stranger`.
    pub(crate) forged_and_reply_bytes: (u64, u64),
}

/// What a node believes about a host, according to its events and its member table.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Seen {
    pub(crate) state: Option<State>,
    pub(crate) incarnation: Incarnation,
}

impl Seen {
    pub(crate) fn is_live(self) -> bool {
        self.state.is_some_and(State::is_live)
    }
}

/// A process that alternates between two phases: it reads its datagrams at once, or late.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Slow {
    pub(crate) phase_end: Micros,
    /// Whether the process reads late in the present phase.
    pub(crate) late: bool,
    /// How late the process reads in a late phase.
    pub(crate) delay: Micros,
}

impl Slow {
    /// The delay of a datagram that arrives now.
    pub(crate) fn delay_at(&mut self, now: Micros, rng: &mut midge::rng::Rng) -> Micros {
        while now >= self.phase_end {
            self.late = !self.late;
            self.phase_end = now.max(self.phase_end) + between(rng, 20, 40) * SECOND;
            self.delay = between(rng, 5 * SECOND, 20 * SECOND);
        }
        if self.late { self.delay } else { 0 }
    }
}

const MILLION: u64 = 1_000_000;

/// The counters of a process.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Meter {
    /// Bytes sent, including IP and UDP headers.
    pub(crate) bytes: u64,
    /// Wake-ups.
    pub(crate) wakes: u64,
    /// The second of the last wake-up, counted from the start of the simulation.
    pub(crate) second: u64,
    /// Wake-ups in that second.
    pub(crate) wakes_in_second: u32,
    /// The window in which the last datagram was sent, counted from the start of the simulation. A window has
    /// `WINDOW_PERIODS` protocol periods.
    pub(crate) window: u64,
    /// Datagrams sent in that window.
    pub(crate) datagrams_in_window: u64,
}

/// A process: one run of a node.
pub(crate) struct Process {
    pub(crate) host: HostId,
    pub(crate) address: Address,
    pub(crate) cluster: u8,
    pub(crate) capacity: Capacity,
    /// Whether the node breaks a rule on purpose, to test that the simulator notices it.
    pub(crate) faulty: bool,
    /// The version of the program.
    pub(crate) build: Build,
    /// `None` if the process has stopped.
    pub(crate) node: Option<Box<dyn AnyNode>>,
    pub(crate) leaving: bool,
    /// Whether the node was told to stop, but not to leave, because it will start again. Its process ends as soon as
    /// `may_stop` returns `true`.
    pub(crate) stopping: bool,
    pub(crate) paused: bool,
    /// Whether the node was disturbed, for example paused, slow, or not alone at its address. Such a node is exempt
    /// from the rule against false failures: others may declare it failed although it runs, and it may declare running
    /// nodes failed.
    pub(crate) disturbed: bool,
    /// Whether the node need not know all healthy nodes, because its table is too small.
    pub(crate) partial: bool,
    pub(crate) slow: Option<Slow>,
    pub(crate) inbox: VecDeque<(Address, Vec<u8>)>,
    /// When the process has started, plus the time for which its clock has stood still.
    pub(crate) started: Micros,
    /// The reading of the monotonic clock at the start.
    pub(crate) clock_start: Micros,
    /// How much faster than true time the monotonic clock runs, in millionths.
    pub(crate) drift_ppm: i64,
    /// The bounded clock.
    pub(crate) bounded_clock: BoundedClock,
    /// Whether the node was due again right after its last wake-up.
    pub(crate) was_due_again: bool,
    pub(crate) wake_at: Option<Micros>,
    /// The number of the wake-up at `wake_at`. Wake-ups with earlier numbers are cancelled.
    pub(crate) wake_token: u64,
    /// All incarnations of the node, in order.
    pub(crate) incarnations: Vec<Incarnation>,
    pub(crate) seen: Vec<Seen>,
    /// The sum of the hashes of all live hosts in the node's view, including its own host.
    pub(crate) live_sum: u64,
    pub(crate) suspects: u32,
    /// When the next scan is due. A scan compares the node's whole member table with its events.
    pub(crate) next_scan: Micros,
    /// The node's own digest of its live rows at the last scan.
    pub(crate) digest: u32,
    /// The simulator's own hash of the live rows at the last scan; 0 = no scan yet.
    pub(crate) view: u64,
    pub(crate) meter: Meter,
    /// What the trace has last said about the node's council.
    pub(crate) portrait: String,
}

impl Process {
    /// Whether the node is healthy: it runs, does not leave or stop, and is not paused.
    pub(crate) fn is_healthy(&self) -> bool {
        self.node.is_some() && !self.leaving && !self.stopping && !self.paused
    }

    /// The state of a host in the view of the node.
    pub(crate) fn seen(&self, host: HostId) -> Seen {
        self.seen.get(host).copied().unwrap_or_default()
    }

    /// The reading of the monotonic clock at the true time `now`.
    pub(crate) fn clock(&self, now: Micros) -> Micros {
        self.clock_start + (now - self.started) * self.rate() / MILLION
    }

    /// The true time at which the monotonic clock reaches `clock`.
    pub(crate) fn when(&self, clock: Micros) -> Micros {
        let shown_us = clock.saturating_sub(self.clock_start);
        self.started + shown_us.saturating_mul(MILLION).div_ceil(self.rate())
    }

    /// How far the clock advances in a million microseconds of true time.
    fn rate(&self) -> u64 {
        MILLION.saturating_add_signed(self.drift_ppm)
    }
}
