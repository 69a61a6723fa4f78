//! Machines that run the real [`Kernel`], with their clocks, disks and network. Nothing happens here by itself: a walk,
//! a story or the model checker chooses each step, and the [`Judge`] looks at its result.

use std::rc::Rc;

use midge::council::{
    Constants, CouncilId, Kernel, Message, NOBODY, Now, Record, Report, Rules, Settings, State,
    Term, Voter, Voters,
};
use midge::rng::Rng;
use midge::{Address, Instant};

use crate::judge::Judge;
use crate::walks::{Clocks, MICRO, MILLI, START_NS};

const COUNCIL: CouncilId = CouncilId { recoveries: 0, id: 7 };

#[derive(Clone, Hash)]
pub(crate) struct Machine {
    pub(crate) kernel: Kernel,
    pub(crate) clocks: Clocks,
    /// The true time since which the machine and its monotonic clock stand still.
    pub(crate) paused_at: Option<i64>,
    /// [`Cluster::progress`] leaves the disk alone.
    pub(crate) is_stalled: bool,
    /// Messages pass only between machines on the same side.
    pub(crate) side: u32,
    /// No message reaches this machine.
    pub(crate) is_deaf: bool,
    settings: Settings,
    disk: Record,
    /// The write that is under way.
    writing: Option<(u64, Record)>,
    /// Chooses where true time lies in a window.
    jitter: Rng,
}

/// A message on its way.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Sent {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) message: Rc<Message>,
}

#[derive(Clone, Hash)]
pub(crate) struct Cluster {
    pub(crate) now_ns: i64,
    pub(crate) machines: Vec<Machine>,
    pub(crate) sent: Vec<Sent>,
    /// The messages that [`progress`](Self::progress) could not deliver.
    pub(crate) late: Vec<Sent>,
    pub(crate) judge: Judge,
}

fn address(at: usize) -> Address {
    Address::v4([10, 0, 0, 1], at as u16 + 1)
}

/// Single steps.
impl Cluster {
    /// Machine 0 founds a council with the first `voters` machines, and leads it. All machines join it.
    pub(crate) fn led(
        clocks: &[Clocks],
        voters: usize,
        constants: Constants,
        require_clock: bool,
        rules: Rules,
    ) -> Self {
        let machine = |(at, clocks): (usize, &Clocks)| Machine {
            kernel: Kernel::EMPTY,
            clocks: *clocks,
            paused_at: None,
            is_stalled: false,
            side: 0,
            is_deaf: false,
            settings: Settings { address: address(at), require_clock, rules },
            disk: Record { node: at as u64 + 1, ..Record::EMPTY },
            writing: None,
            jitter: Rng::new(at as u64),
        };
        let machines = clocks.iter().enumerate().map(machine).collect();
        let (sent, late, judge) = (Vec::new(), Vec::new(), Judge::default());
        let mut cluster = Self { now_ns: START_NS, machines, sent, late, judge };
        (0..clocks.len()).for_each(|at| cluster.restart(at));
        cluster.act(0, |it, now| it.found(now, COUNCIL, Term::ZERO, constants, false));
        cluster.run(500);
        cluster.announce();
        cluster.run(500);
        assert!(cluster.change_voters(0, &Vec::from_iter(0..voters)));
        cluster.run(0);
        cluster.announce();
        cluster.run(0);
        cluster
    }

    /// Calls the kernel of a machine, and does what a driver does after that.
    pub(crate) fn act<T>(&mut self, at: usize, call: impl FnOnce(&mut Kernel, &Now) -> T) -> T {
        let Machine { kernel, clocks, writing, jitter, settings, .. } = &mut self.machines[at];
        let now = clocks.read(self.now_ns, jitter);
        let before = kernel.record().state.version;
        let result = call(kernel, &now);
        kernel.set_report(&now, Report { is_able: true, ..Report::default() });
        while let Some((to, message)) = kernel.poll_message(&now) {
            assert!(message.is_valid(), "{message:?}");
            let to = usize::from(to.address.port()) - 1;
            self.sent.push(Sent { from: at, to, message: Rc::new(message) });
        }
        if writing.is_none() {
            *writing = kernel.poll_persist().map(|(change, record)| (change, record.clone()));
        }
        // A mutant has to show by what a user sees.
        if settings.rules == Rules::ALL {
            kernel.check_invariants();
            assert!(kernel.record().is_valid(), "{:?}", kernel.record());
        }
        self.judge.follow(before, kernel);
        self.judge.look(self.now_ns, &self.machines);
        result
    }

    pub(crate) fn deliver(&mut self, sent: &Sent) {
        self.act(sent.to, |it, now| it.handle_message(now, address(sent.from), &sent.message));
    }

    /// Completes the write that is under way.
    pub(crate) fn store(&mut self, at: usize) {
        if let Some((change, record)) = self.machines[at].writing.take() {
            self.machines[at].disk = record;
            self.act(at, |it, now| it.handle_persisted(now, change));
        }
    }

    /// The process starts anew. The write that was under way is lost.
    pub(crate) fn restart(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        (machine.writing, machine.paused_at) = (None, None);
        let now = machine.clocks.read(self.now_ns, &mut machine.jitter);
        // A node has no reading of true time at its start.
        let now = Now { window: None, ..now };
        machine.kernel = Kernel::new(machine.settings, machine.disk.clone(), &now);
        self.act(at, |_, _| {});
    }

    /// A node with another id and an empty disk takes the place of this one.
    pub(crate) fn replace(&mut self, at: usize) {
        let disk = &mut self.machines[at].disk;
        *disk = Record { node: disk.node + 100, ..Record::EMPTY };
        self.restart(at);
    }

    pub(crate) fn pause(&mut self, at: usize) {
        self.machines[at].paused_at.get_or_insert(self.now_ns);
    }

    /// Ends a pause. The node learns of it only if it `is_reported`.
    pub(crate) fn resume(&mut self, at: usize, is_reported: bool) {
        if let Some(since_ns) = self.machines[at].paused_at.take() {
            self.machines[at].clocks.resume(since_ns, self.now_ns);
            self.act(at, |it, now| is_reported.then(|| it.handle_disruption(now)));
        }
    }

    /// Hands a machine a committed state, as an announcement does.
    pub(crate) fn learn(&mut self, at: usize, state: &State) {
        self.act(at, |it, now| {
            if it.record().council.is_some() {
                it.learn(now, state);
            } else {
                it.join(now, COUNCIL, state);
            }
        });
    }

    pub(crate) fn invite(&mut self, from: usize, to: usize) {
        let invitation = self.act(from, Kernel::invitation);
        self.sent.extend(invitation.map(|it| Sent { from, to, message: Rc::new(it) }));
    }

    pub(crate) fn change_voters(&mut self, at: usize, to: &[usize]) -> bool {
        let voters: Voters = to.iter().map(|it| self.machines[*it].kernel.me()).collect();
        self.act(at, |it, now| it.change_voters(now, &voters).is_ok())
    }

    pub(crate) fn transfer(&mut self, at: usize, to: Option<usize>) -> bool {
        let Voter { id, .. } = self.machines[to.unwrap_or(at)].kernel.me();
        self.act(at, |it, now| it.transfer(now, to.map_or(NOBODY, |_| id)).is_ok())
    }

    pub(crate) fn grant(&mut self, at: usize, for_ms: u32) -> bool {
        let is_granted = self.act(at, |it, now| it.grant_client_lease(now, for_ms).is_some());
        if is_granted {
            self.judge.note_client_lease(self.now_ns, &self.machines[at], for_ms);
        }
        is_granted
    }

    pub(crate) fn confirm(&mut self, at: usize) {
        if let Some(round) = self.act(at, Kernel::confirm) {
            self.judge.note_round(round);
            self.judge.look(self.now_ns, &self.machines);
        }
    }
}

/// What happens while nothing interferes.
impl Cluster {
    /// Delivers one message or completes one write, whichever `choose` picks among so many. If there is none, lets time
    /// pass until the next timer, or until `end_ns`. Returns `false` if nothing is left to do until then.
    pub(crate) fn progress(&mut self, end_ns: i64, choose: impl FnOnce(usize) -> usize) -> bool {
        let writers = self.running().filter(|at| self.machines[*at].can_write());
        let writers: Vec<_> = writers.collect();
        if self.sent.is_empty() && writers.is_empty() {
            return self.wait(end_ns);
        }
        let chosen = choose(writers.len() + self.sent.len());
        if let Some(at) = writers.get(chosen) {
            self.store(*at);
            return true;
        }
        let sent = self.sent.remove(chosen - writers.len());
        let (from, to) = (&self.machines[sent.from], &self.machines[sent.to]);
        if from.side == to.side && !to.is_deaf && to.paused_at.is_none() {
            self.deliver(&sent);
        } else {
            self.late.push(sent);
        }
        true
    }

    /// Fires the next timer. Returns `false` if there is none until `end_ns`.
    pub(crate) fn wait(&mut self, end_ns: i64) -> bool {
        let next = self.running().filter_map(|at| Some((self.machines[at].due_ns()?, at))).min();
        let Some((due_ns, at)) = next.filter(|(due_ns, _)| *due_ns <= end_ns) else {
            self.now_ns = self.now_ns.max(end_ns);
            return false;
        };
        self.now_ns = self.now_ns.max(due_ns);
        self.act(at, Kernel::handle_timeout);
        assert!(self.machines[at].due_ns().is_none_or(|it| it > self.now_ns), "a timer is stuck");
        true
    }

    /// Lets this time pass. Messages and writes take none.
    pub(crate) fn run(&mut self, ms: i64) {
        let end_ns = self.now_ns + ms * MILLI;
        while self.progress(end_ns, |_| 0) {}
    }

    /// All running machines learn the newest committed state.
    pub(crate) fn announce(&mut self) {
        if let Some(state) = self.judge.committed().last().cloned() {
            Vec::from_iter(self.running()).into_iter().for_each(|at| self.learn(at, &state));
        }
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.machines.len()).filter(|at| self.machines[*at].paused_at.is_none())
    }

    /// A machine that leads by its own clocks.
    pub(crate) fn leader(&self) -> Option<usize> {
        self.running().find(|at| self.machines[*at].leads(self.now_ns))
    }
}

impl Machine {
    pub(crate) fn leads(&self, now_ns: i64) -> bool {
        self.paused_at.is_none() && self.kernel.lease(&self.clocks.most_permissive(now_ns)).is_ok()
    }

    pub(crate) fn can_write(&self) -> bool {
        self.writing.is_some() && !self.is_stalled
    }

    /// The true time at which the kernel's timer is due.
    pub(crate) fn due_ns(&self) -> Option<i64> {
        let due = Some(self.kernel.poll_timeout()).filter(|it| *it != Instant::FAR_FUTURE)?;
        let (base_ns, base_us) = self.clocks.base;
        let rate = (1_000_000 + self.clocks.drift_ppm) as u64;
        let true_us = (due.as_micros().saturating_sub(base_us) * 1_000_000).div_ceil(rate);
        Some(base_ns + true_us as i64 * MICRO)
    }
}
