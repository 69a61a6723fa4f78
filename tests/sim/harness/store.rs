//! The claim store. It is slow, fails, and applies writes late: also after the call has failed, or its caller has died.

use midge::council::ClaimCall;

use super::net::chance;
use super::process::ProcessId;
use super::queue::Action;
use super::world::World;
use super::{MS, Micros, SECOND};

/// A call fails after this time at the latest.
const TIMEOUT: Micros = 5 * SECOND;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Hindrance {
    /// Answers take so much longer.
    LateAnswers(Micros),
    /// No call arrives.
    Down,
    /// Writes change nothing.
    LostWrites,
    /// The hosts have a store of their own, with this entry. That breaks assumption A5.
    Replica(String),
}

#[derive(Clone, Debug)]
pub(crate) struct Store {
    /// Empty = there is none.
    pub(crate) entry: String,
    /// The shortest and the longest way of a call, and of its answer.
    pub(crate) delay_us: (Micros, Micros),
    /// How many calls in a million fail. Such a write still takes effect, up to `late_us` later.
    pub(crate) failure_ppm: u32,
    pub(crate) late_us: Micros,
    /// Until then, no call reaches the store.
    pub(crate) down_until: Micros,
    /// What is wrong for the hosts in one group of the network.
    pub(crate) hindrance: Option<(u8, Hindrance)>,
    pub(crate) calls: u64,
}

impl Default for Store {
    /// A good store without an entry.
    fn default() -> Self {
        Self {
            entry: String::new(),
            delay_us: (5 * MS, 100 * MS),
            failure_ppm: 0,
            late_us: 30 * SECOND,
            down_until: 0,
            hindrance: None,
            calls: 0,
        }
    }
}

impl World {
    /// Begins the call that a node asks for, if there is one.
    pub(crate) fn call_store(&mut self, process: ProcessId) {
        let now = self.clock(process);
        let node = self.processes[process].node.as_mut();
        let Some(call) = node.and_then(|it| it.seat_mut().poll_claim(now)) else { return };
        self.store.calls += 1;
        let group = self.net.group(self.processes[process].host);
        let is_down = self.now < self.store.down_until
            || self.store.hindrance == Some((group, Hindrance::Down));
        let fails = is_down || chance(&mut self.rng, self.store.failure_ppm);
        if fails {
            let at = self.now + self.between(0, TIMEOUT);
            self.queue.push(at, Action::Answer { process, entry: None });
        }
        if !is_down {
            let (low, high) = if fails { (0, self.store.late_us) } else { self.store.delay_us };
            let at = self.now + self.between(low, high);
            self.queue.push(at, Action::Call { process, call: Box::new(call), is_awaited: !fails });
        }
    }

    /// A call arrives at the store.
    pub(crate) fn serve_call(&mut self, process: ProcessId, call: &ClaimCall, is_awaited: bool) {
        let host = self.processes[process].host;
        let hindrance = self.store.hindrance.as_mut().filter(|it| it.0 == self.net.group(host));
        let (entry, may_write, late) = match hindrance.map(|it| &mut it.1) {
            Some(Hindrance::LateAnswers(late)) => (&mut self.store.entry, true, *late),
            Some(Hindrance::LostWrites) => (&mut self.store.entry, false, 0),
            Some(Hindrance::Replica(entry)) => (entry, true, 0),
            None | Some(Hindrance::Down) => (&mut self.store.entry, true, 0),
        };
        if let ClaimCall::Swap { old, new } = call
            && may_write
            && (entry.is_empty() || entry == old.as_str())
        {
            new.as_str().clone_into(entry);
            self.trace.note(self.now, host, format_args!("writes the claim: {new}"));
        }
        if is_awaited {
            let (entry, (low, high)) = (Some(entry.clone()), self.store.delay_us);
            let at = self.now + late + self.between(low, high);
            self.queue.push(at, Action::Answer { process, entry });
        }
    }

    /// Tells a node how its call has ended. If the process is paused, this happens after the pause.
    pub(crate) fn answer_call(&mut self, process: ProcessId, entry: Option<String>) {
        let caller = &self.processes[process];
        if caller.paused && caller.node.is_some() {
            return self.queue.push(self.now + 100 * MS, Action::Answer { process, entry });
        }
        // A scenario may have put nonsense into the store. The call then counts as failed.
        let _ = self.call(process, |node, now| node.handle_claim(now, entry.as_deref()));
    }
}
