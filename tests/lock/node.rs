//! One simulated node: its clocks, and the real code of lock holders and of the leader.

use midge::council::Now;
use midge::lock::{Claim, Holder, Leader, LockId, Rules, Section, Watches};
use midge::rng::Rng;
use midge::wire::{Builder, PartSection};
use midge::{Address, Instant};

use crate::walks::Clocks;

/// A section of a datagram, on its way from one node to another.
#[derive(Clone, Debug)]
pub(crate) struct Sent {
    pub(crate) from: Address,
    pub(crate) to: Address,
    bytes: Vec<u8>,
}

/// A program's request for a lock. The request ends when the program releases the lock, when the node loses the lock,
/// or when the leader refuses the request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted {
    /// `None` after a restart of the agent, until the program resumes its lease.
    pub(crate) id: Option<LockId>,
    /// The token and the end of the lease that the program had when the agent restarted.
    pub(crate) former: Option<(u64, Instant)>,
    /// The true time at which the program got the lock.
    pub(crate) granted_ns: Option<i64>,
    pub(crate) name: &'static str,
    pub(crate) slots: u16,
}

impl Wanted {
    /// The token, if the program takes itself for a holder.
    pub(crate) fn token(&self, holder: &mut Holder<10>, now: &Now) -> Option<u64> {
        let held = self.id.and_then(|id| holder.held(now, id)).map(|held| held.token);
        held.or(self.former.filter(|(_, until)| now.mono < *until).map(|(token, _)| token))
    }
}

pub(crate) struct Node {
    pub(crate) address: Address,
    pub(crate) clocks: Clocks,
    pub(crate) holder: Holder<10>,
    pub(crate) watches: Watches<2>,
    /// The lock that a program watches, and since when, on the monotonic clock and in true time.
    pub(crate) watched: Option<(&'static str, Instant, i64)>,
    pub(crate) leader: Box<Leader<32>>,
    pub(crate) wanted: Vec<Wanted>,
    /// The true time at which the machine was paused, in nanoseconds; `None` = it runs.
    pub(crate) paused_at: Option<i64>,
}

impl Node {
    pub(crate) fn new(at: usize, clocks: Clocks) -> Self {
        Self {
            address: address(at),
            clocks,
            holder: Holder::EMPTY,
            watches: Watches::EMPTY,
            watched: None,
            leader: Box::new(Leader::EMPTY),
            wanted: Vec::new(),
            paused_at: None,
        }
    }

    /// Starts or restarts the machine. It remembers nothing from before, and its monotonic clock begins anew.
    pub(crate) fn start(&mut self, now_ns: i64, rules: Rules, rng: &mut Rng) {
        self.clocks.base = (now_ns, u64::from(rng.below(10_000_000)));
        self.wanted.clear();
        self.restart_agent(now_ns, rules, rng);
    }

    /// Restarts only the agent. The clocks go on, and so do the programs that hold locks.
    pub(crate) fn restart_agent(&mut self, now_ns: i64, rules: Rules, rng: &mut Rng) {
        let now = self.clocks.most_permissive(now_ns);
        self.wanted.retain_mut(|wanted| {
            let held = wanted.id.take().and_then(|id| self.holder.held(&now, id));
            wanted.former =
                held.map(|held| (held.token, now.mono + held.left(&now))).or(wanted.former);
            wanted.former.is_some()
        });
        self.holder.init(rng.next() as u32, rules);
        self.leader.init((rng.next(), rng.next()), rules);
        self.watches.clear();
        self.watched = None;
    }

    /// The machine goes on after a pause, in which its monotonic clock stood still. The node is told of this
    /// disruption.
    pub(crate) fn resume(&mut self, now_ns: i64) {
        if let Some(since_ns) = self.paused_at.take() {
            self.clocks.resume(since_ns, now_ns);
            self.holder.handle_disruption(now_ns as u64);
            self.leader.handle_disruption();
            self.wanted.retain(|wanted| wanted.former.is_none());
        }
    }

    pub(crate) fn receive(&mut self, now: &Now, claim: Option<&Claim>, sent: &Sent) {
        let (kind, rest) = sent.bytes.split_first().expect("a section has a type");
        // The length of the section is a varint of one or two bytes.
        let length_bytes = if rest[0] < 0x80 { 1 } else { 2 };
        let section = PartSection::new(*kind, &rest[length_bytes..]);
        let section = Section::decode(&section).expect("a valid section");
        self.leader.handle_section(now, claim, sent.from, &section);
        self.holder.handle_section(now, &section);
        self.watches.handle_section(&mut self.holder, now.mono, &section);
    }

    pub(crate) fn handle_timeout(&mut self, now: &Now, claim: Option<&Claim>) {
        self.leader.handle_timeout(now, claim);
        self.holder.handle_timeout(now);
    }

    /// The next section that the node sends, in a datagram of this size.
    pub(crate) fn send(&mut self, now: &Now, size: usize) -> Option<Sent> {
        let mut buffer = vec![0; size];
        let mut builder = Builder::new(&mut buffer);
        let to = if let Some(to) = self.leader.destination(now.mono) {
            self.leader.write_section(now.mono, &mut builder);
            to
        } else {
            let to = self.holder.destination(now.mono)?;
            self.holder.write_section(now, &mut builder);
            to
        };
        let bytes = builder.bytes().to_vec();
        assert!(!bytes.is_empty(), "a section did not fit");
        Some(Sent { from: self.address, to, bytes })
    }
}

pub(crate) fn address(at: usize) -> Address {
    Address::v4([10, 0, 0, at as u8 + 1], 6434)
}
