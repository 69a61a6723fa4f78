//! Checks after each step what midge promises: never two leaders, no leader during a client lease of another one, and no
//! falling token. The judge knows true time. A bounded clock can give several readings at the same instant, and the
//! judge uses the one with which a lease lasts the longest.

use midge::council::{LeaseEnd, NO_TRUE_TIME, Role};
use midge::{Duration, Validity};

use super::Micros;
use super::process::ProcessId;
use super::world::World;

/// The history that the judge needs.
#[derive(Debug, Default)]
pub(crate) struct Judge {
    /// The processes that consider themselves elected.
    elected: Vec<ProcessId>,
    /// The id of a leader that has told a client that it leads, and until when.
    client_leases: Vec<(u64, Micros)>,
    /// The token and the id of the last leader.
    last: (u64, u64),
    /// The last instant at which a node has led.
    led_until: Micros,
    /// The longest time between two leaders.
    longest_gap: Micros,
    /// How many leaderships there have been.
    pub(crate) leaderships: u64,
    /// While a scenario breaks an assumption, this counts the broken promises, and the run goes on.
    pub(crate) tolerated: Option<u64>,
}

impl Judge {
    /// The processes that consider themselves elected.
    pub(crate) fn elected(&self) -> &[ProcessId] {
        &self.elected
    }

    /// The token of the last leader.
    pub(crate) fn token(&self) -> u64 {
        self.last.0
    }

    /// Removes a process that has stopped.
    pub(crate) fn forget(&mut self, process: ProcessId) {
        self.elected.retain(|it| *it != process);
    }
}

impl World {
    /// The longest time without a leader since the last call.
    pub(crate) fn take_longest_gap(&mut self) -> Micros {
        self.judge_leaders(self.now);
        let open = self.now.saturating_sub(self.judge.led_until);
        std::mem::take(&mut self.judge.longest_gap).max(open)
    }

    /// Notes the role of a node after each of its steps.
    pub(crate) fn note_role(&mut self, process: ProcessId) {
        let Some(node) = &self.processes[process].node else { return };
        let is_elected = node.seat().kernel().role() == Role::Leader;
        if is_elected != self.judge.elected.contains(&process) {
            self.judge.forget(process);
            self.judge.elected.extend(is_elected.then_some(process));
        }
        if self.trace.has_notes() {
            let portrait = self.describe_node(process);
            let entry = &mut self.processes[process];
            if portrait != entry.portrait {
                self.trace.note(self.now, entry.host, format_args!("{portrait}"));
                entry.portrait = portrait;
            }
        }
    }

    /// Checks the leaders before time advances to `next`. A lease begins only in a step of its node, so two leases that
    /// overlap do so right after a step.
    pub(crate) fn judge_leaders(&mut self, next: Micros) {
        let (now, mut first) = (self.now, None);
        self.judge.client_leases.retain(|(_, until)| *until > now);
        for index in 0..self.judge.elected.len() {
            let process = self.judge.elected[index];
            let clocks = self.most_permissive(process);
            let Some(node) = &self.processes[process].node else { continue };
            let leadership = node.seat().leader(clocks.mono, clocks.window);
            let Validity::Yes(end) = leadership.valid else { continue };
            let (token, id) = (leadership.term.token(), node.seat().record().node);
            let (last_token, last_id) = self.judge.last;
            let told = self.judge.client_leases.iter().find(|(leader, _)| *leader != id);
            if let Some(other) = first.replace(self.processes[process].host) {
                self.break_promise(process, format!("it leads while n{other} does"));
            } else if let Some((_, until)) = told {
                let text = format!("it leads {} us before a client lease ends", until - now);
                self.break_promise(process, text);
            } else if token < last_token || token == last_token && id != last_id {
                self.break_promise(
                    process,
                    format!("its token is {token:x}, after {last_token:x}"),
                );
            }
            let until = self.true_end(process, end).min(next);
            let judge = &mut self.judge;
            judge.leaderships += u64::from(judge.last != (token, id));
            judge.longest_gap = judge.longest_gap.max(now.saturating_sub(judge.led_until));
            (judge.last, judge.led_until) = ((token, id), until);
        }
    }

    /// Records that a node has broken a promise which rests on the assumptions.
    pub(crate) fn break_promise(&mut self, process: ProcessId, text: String) {
        match &mut self.judge.tolerated {
            Some(count) => *count += 1,
            None => self.fail(process, text),
        }
    }

    /// When the first of a process's clocks shows this end.
    fn true_end(&self, process: ProcessId, end: LeaseEnd) -> Micros {
        let entry = &self.processes[process];
        let is_bounded = entry.bounded_clock.width_us.is_some() && end.true_ns != NO_TRUE_TIME;
        let bounded = if is_bounded { entry.bounded_clock.when(end.true_ns) } else { Micros::MAX };
        entry.when(end.mono.as_micros()).min(bounded)
    }

    /// Asks a node for a client lease, and returns whether the node has granted it. Until this lease ends, no other
    /// node may lead, even if this node stops.
    pub(crate) fn grant_client_lease(&mut self, process: ProcessId, for_ms: u32) -> bool {
        let (now, window) = (self.read_clocks(process), self.window(process));
        let Some(node) = &mut self.processes[process].node else { return false };
        if node.seat_mut().grant_client_lease(now, window, for_ms).is_none() {
            return false;
        }
        let leader = node.seat().record().node;
        let end = LeaseEnd {
            mono: now + Duration::from_millis(for_ms.into()),
            true_ns: window
                .map_or(NO_TRUE_TIME, |it| it.latest_ns() + i64::from(for_ms) * 1_000_000),
        };
        self.judge.client_leases.push((leader, self.true_end(process, end)));
        self.note(self.processes[process].host, format_args!("leads for {for_ms} ms more"));
        true
    }
}
