//! A random walk: in each step, something random happens to a node, a clock, the leadership, or a section of a
//! datagram.

use midge::lock::{Ask, Interest, LockEvent, Mode, Rules};
use midge::rng::Rng;

use crate::judge::Judge;
use crate::leadership::Leadership;
use crate::node::{Node, Sent, Wanted};
use crate::walks::{Clocks, MILLI, START_NS, Verdict, Violation, pick, pick_weighted};

/// At most this many sections are under way. If a node sends one more, one of these is lost.
const UNDER_WAY: usize = 48;
/// A node has at most this many requests for locks at the same time.
const WANTED: usize = 3;

/// What can happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Deliver,
    Duplicate,
    Lose,
    /// Time passes.
    Time,
    /// A node does what is due.
    Tick,
    Acquire,
    Release,
    /// The leadership ends at once.
    Depose,
    /// The leader commits another version.
    Version,
    Restart,
    /// Only the agent restarts.
    RestartAgent,
    /// A program resumes its lease, in time or not. If it has done so already, a second one tries the same.
    ResumeLease,
    /// A program asks who holds a lock.
    Watch,
    /// A program takes a lock from the holders that it knows.
    Revoke,
    /// A machine stands still for some time, and its monotonic clock as well.
    Pause,
    Resume,
    /// A node learns who leads.
    Learn,
    /// A bounded clock fails, comes back, becomes more or less certain, or is wrong by another amount.
    Clock,
}

/// The actions, each with its possible weights. A walk picks one weight for each action. An action with twice the
/// weight happens twice as often.
const ACTIONS: [(Action, &[u32]); 18] = [
    (Action::Deliver, &[200, 600]),
    (Action::Duplicate, &[0, 10, 60]),
    (Action::Lose, &[0, 4, 60]),
    (Action::Time, &[60, 150, 300]),
    (Action::Tick, &[200, 400]),
    (Action::Acquire, &[20, 80]),
    (Action::Release, &[2, 10, 40]),
    (Action::Depose, &[0, 1, 4]),
    (Action::Version, &[0, 2]),
    (Action::Restart, &[0, 1, 4]),
    (Action::RestartAgent, &[0, 2, 8]),
    (Action::ResumeLease, &[10, 100]),
    (Action::Watch, &[0, 40, 120]),
    (Action::Revoke, &[0, 0, 10]),
    (Action::Pause, &[0, 0, 3]),
    (Action::Resume, &[10]),
    (Action::Learn, &[20, 60]),
    (Action::Clock, &[0, 0, 8]),
];

pub(crate) struct Walk {
    rng: Rng,
    rules: Rules,
    now_ns: i64,
    nodes: Vec<Node>,
    leadership: Leadership,
    under_way: Vec<Sent>,
    weights: [u32; ACTIONS.len()],
    /// The name and the number of slots of each lock.
    locks: Vec<(&'static str, u16)>,
    /// How the clocks of all nodes behave: see [`Clocks::random`].
    clock_case: u32,
    /// The clock drift in the constants of the council, in millionths.
    drift_ppm: u32,
    /// The greatest size of a datagram. If it is small, a leader needs several datagrams to send its table of locks.
    datagram_bytes: usize,
    pub(crate) judge: Judge,
}

impl Walk {
    pub(crate) fn new(seed: u64, rules: Rules) -> Self {
        let mut rng = Rng::new(seed);
        let weights = ACTIONS.map(|(_, weights)| *pick(&mut rng, weights));
        let drift_ppm = *pick(&mut rng, &[500, 100_000]);
        let locks = pick(&mut rng, &[&[("a", 1)][..], &[("a", 2)], &[("a", 1), ("b", 2)]]).to_vec();
        let datagram_bytes = *pick(&mut rng, &[68, 1_200]);
        let clock_case = rng.below(5);
        let mut nodes = Vec::new();
        for at in 0..*pick(&mut rng, &[3, 4, 6]) {
            let clocks = Clocks::random(&mut rng, clock_case, drift_ppm, any_error);
            let mut node = Node::new(at, clocks);
            node.start(START_NS, rules, &mut rng);
            nodes.push(node);
        }
        let (under_way, judge) = (Vec::new(), Judge::default());
        let leadership = Leadership::first(START_NS);
        let now_ns = START_NS;
        Self {
            rng,
            rules,
            now_ns,
            nodes,
            leadership,
            under_way,
            weights,
            locks,
            clock_case,
            drift_ppm,
            datagram_bytes,
            judge,
        }
    }

    /// Takes this many steps.
    pub(crate) fn walk(&mut self, steps: u32) -> Verdict {
        for _ in 0..steps {
            let action = self.choose();
            let which = self.rng.below(self.nodes.len() as u32) as usize;
            self.act(action, which);
            if matches!(action, Action::Watch | Action::Revoke) {
                self.watch(which, action == Action::Revoke)?;
            }
            self.judge.check_tokens(&self.nodes[self.leadership.node])?;
            if self.now_ns >= self.leadership.ends_ns {
                self.elect();
            }
            // To count the holders, the judge asks each node for its leases. This makes the node notice that a lease is
            // over. The walk also needs nodes that notice it late, so the judge counts only after about half of the
            // steps.
            if self.rng.below(2) == 0 {
                self.judge.count_holders(self.now_ns, &mut self.nodes)?;
            }
        }
        Ok(())
    }

    /// Ends all faults except those of the clocks: from now on, all nodes run, all sections arrive, and one node leads.
    /// Programs release each lock after a short time, so every request has to be granted or refused in the end.
    pub(crate) fn heal(&mut self) -> Verdict {
        (0..self.nodes.len()).for_each(|which| self.resume(which));
        self.elect();
        self.leadership.ends_ns = i64::MAX;
        for _ in 0..4_000 {
            self.now_ns += 10 * MILLI;
            for which in 0..self.nodes.len() {
                let leader = self.nodes[self.leadership.node].address;
                let now = self.nodes[which].clocks.read(self.now_ns, &mut self.rng);
                self.nodes[which].holder.handle_leader(now.mono, Some(leader));
                self.nodes[which].wanted.retain(|wanted| wanted.id.is_some());
                if self.rng.below(20) == 0 {
                    self.release_held(which);
                }
                self.act(Action::Tick, which);
            }
            for _ in 0..self.under_way.len() {
                self.deliver(false);
            }
            self.judge.check_tokens(&self.nodes[self.leadership.node])?;
            self.judge.count_holders(self.now_ns, &mut self.nodes)?;
            if self.nodes.iter().all(|node| node.wanted.is_empty()) {
                self.judge.coverage.healed += 1;
                return Ok(());
            }
        }
        let waiting = self.nodes.iter().flat_map(|node| &node.wanted).collect::<Vec<_>>();
        Err(Violation(format!("these requests wait for ever: {waiting:?}")))
    }

    fn choose(&mut self) -> Action {
        ACTIONS[pick_weighted(&mut self.rng, &self.weights)].0
    }

    fn elect(&mut self) {
        self.leadership = self.leadership.next(self.now_ns, self.nodes.len(), &mut self.rng);
        self.judge.coverage.leaders += 1;
    }

    fn act(&mut self, action: Action, which: usize) {
        let is_paused = self.nodes[which].paused_at.is_some();
        match action {
            Action::Deliver | Action::Duplicate => self.deliver(action == Action::Duplicate),
            Action::Lose if self.under_way.is_empty() => {}
            Action::Lose => {
                let at = self.rng.below(self.under_way.len() as u32) as usize;
                self.under_way.swap_remove(at);
            }
            Action::Time => {
                self.now_ns += *pick(&mut self.rng, &[1, 5, 20, 60, 200, 200, 800, 2_000]) * MILLI;
            }
            Action::Depose => self.elect(),
            Action::Version => self.leadership.commit_version(),
            Action::Resume => self.resume(which),
            _ if is_paused => {}
            Action::Tick | Action::Watch | Action::Revoke => self.step(which, |_, _| {}),
            Action::Clock => self.change_clock(which),
            Action::Acquire => self.acquire(which),
            Action::Release => self.release(which),
            Action::Restart => {
                self.end_leadership_of(which);
                self.judge.coverage.restarts += 1;
                self.nodes[which].start(self.now_ns, self.rules, &mut self.rng);
            }
            // A program counts its lease on the monotonic clock, which is wrong in this case.
            Action::RestartAgent if self.clock_case == 4 => {}
            Action::RestartAgent => {
                self.end_leadership_of(which);
                self.nodes[which].restart_agent(self.now_ns, self.rules, &mut self.rng);
            }
            Action::ResumeLease => self.resume_lease(which),
            Action::Pause => {
                self.end_leadership_of(which);
                self.judge.coverage.pauses += 1;
                self.nodes[which].paused_at = Some(self.now_ns);
            }
            Action::Learn => {
                // A node may be wrong about who leads.
                let other = self.rng.below(self.nodes.len() as u32) as usize;
                let leads = self.leadership.node;
                let known = *pick(&mut self.rng, &[leads, leads, other]);
                let leader = self.nodes[known].address;
                self.step(which, |node, now| node.holder.handle_leader(now.mono, Some(leader)));
            }
        }
    }

    /// Changes the bounded clock of a node. [`Clocks::random`] explains the cases.
    fn change_clock(&mut self, which: usize) {
        let clocks = &mut self.nodes[which].clocks;
        match self.clock_case {
            1 | 2 => {
                let width = *pick(&mut self.rng, &[None, Some(1), Some(200), Some(5_000)]);
                clocks.width_ns = width.map(|width: i64| width * MILLI);
            }
            3 => clocks.error_ns = any_error(&mut self.rng),
            // In case 0, there is no bounded clock. In case 4, the monotonic clock is wrong. The bounded clock stays
            // right, because the locks need one right clock.
            _ => {}
        }
    }

    /// If this node leads, the next leadership begins. A node that restarts or was paused does not go on leading.
    fn end_leadership_of(&mut self, which: usize) {
        if self.leadership.node == which {
            self.elect();
        }
    }

    fn resume(&mut self, which: usize) {
        if self.nodes[which].paused_at.is_some() {
            self.end_leadership_of(which);
            self.nodes[which].resume(self.now_ns);
        }
    }

    /// A section arrives. With `again`, a copy of it stays under way.
    fn deliver(&mut self, again: bool) {
        if self.under_way.is_empty() {
            return;
        }
        let at = self.rng.below(self.under_way.len() as u32) as usize;
        let sent = if again { self.under_way[at].clone() } else { self.under_way.swap_remove(at) };
        let receiver = self.nodes.iter().position(|node| node.address == sent.to);
        let which = receiver.expect("every address has a node");
        if self.nodes[which].paused_at.is_some() {
            return;
        }
        let claim = self.leadership.claim(which, self.now_ns, self.drift_ppm);
        self.step(which, |node, now| node.receive(now, claim.as_ref(), &sent));
    }

    /// Calls `act` on a node, lets the node do what is due, and takes the sections and events that this has caused.
    fn step(&mut self, which: usize, act: impl FnOnce(&mut Node, &midge::council::Now)) {
        let claim = self.leadership.claim(which, self.now_ns, self.drift_ppm);
        let node = &mut self.nodes[which];
        let now = node.clocks.read(self.now_ns, &mut self.rng);
        act(node, &now);
        node.handle_timeout(&now, claim.as_ref());
        while let Some((id, event)) = node.holder.poll_event() {
            self.judge.count_event(event);
            let Some(at) = node.wanted.iter().position(|wanted| wanted.id == Some(id)) else {
                continue;
            };
            match event {
                LockEvent::Granted(_) => {
                    self.judge.coverage.resumed += u64::from(node.wanted[at].former.is_some());
                    node.wanted[at].granted_ns.get_or_insert(self.now_ns);
                }
                LockEvent::Lost | LockEvent::Refused(_) => _ = node.wanted.remove(at),
                _ => {}
            }
        }
        while let Some(sent) = node.send(&now, self.datagram_bytes) {
            if self.under_way.len() == UNDER_WAY {
                self.under_way.remove(0);
            }
            self.under_way.push(sent);
        }
    }

    fn acquire(&mut self, which: usize) {
        if self.nodes[which].wanted.len() >= WANTED {
            return;
        }
        let (name, mut slots) = *pick(&mut self.rng, &self.locks);
        // Now and then, a program asks for the lock with another number of slots.
        if self.rng.below(20) == 0 {
            slots = 1 + self.rng.below(3) as u16;
        }
        let mode = if self.rng.below(4) == 0 { Mode::Try } else { Mode::Wait };
        let note = *pick(&mut self.rng, &["", "x", "y"]);
        self.step(which, |node, now| {
            // If the node has no room for another request, the program does without the lock.
            if let Ok(id) = node.holder.ask(now.mono, &Ask { name, slots, note, mode }) {
                node.wanted.push(Wanted {
                    id: Some(id),
                    former: None,
                    granted_ns: None,
                    name,
                    slots,
                });
            }
        });
    }

    fn resume_lease(&mut self, which: usize) {
        let at = self.rng.below(WANTED as u32) as usize;
        let node = &mut self.nodes[which];
        let Some(&wanted @ Wanted { former: Some((token, until)), name, slots, .. }) =
            node.wanted.get(at)
        else {
            return;
        };
        let ask = Ask { name, slots, note: "x", mode: Mode::Resume { token, until } };
        let now = node.clocks.read(self.now_ns, &mut self.rng);
        // The program whose lock is lost hears of it, and does not pass on its token.
        if wanted.id.is_some_and(|id| node.holder.held(&now, id).is_none()) {
            return;
        }
        match (node.holder.ask(now.mono, &ask).ok(), wanted.id) {
            (None, _) => self.judge.coverage.not_resumed += 1,
            (id, None) => node.wanted[at].id = id,
            (id, Some(_)) => node.wanted.push(Wanted { id, ..wanted }),
        }
        self.step(which, |_, _| {});
    }

    /// A program asks who holds a lock, or looks for the answer.
    fn watch(&mut self, which: usize, revokes: bool) -> Verdict {
        let node = &mut self.nodes[which];
        if node.paused_at.is_some() {
            return Ok(());
        }
        let now = node.clocks.mono(self.now_ns);
        let new = (pick(&mut self.rng, &self.locks).0, now, self.now_ns);
        let (name, since, since_ns) = *node.watched.get_or_insert(new);
        let interest = Interest { since, stays: true, revoke: 0 };
        let watch = node.watches.watch(&mut node.holder, now, name, interest);
        let Some(watch) = watch.ok().filter(|watch| watch.as_of >= Some(since)) else {
            return Ok(());
        };
        let (held, revoke) = (watch.held, watch.newest);
        node.watched = None;
        if revokes {
            let _ =
                node.watches.watch(&mut node.holder, now, name, Interest { revoke, ..interest });
        }
        if held == 0 {
            self.judge.check_free(name, since_ns, self.now_ns, &mut self.nodes)
        } else {
            Ok(())
        }
    }

    /// A program releases a lock, or stops waiting for it.
    fn release(&mut self, which: usize) {
        let count = self.nodes[which].wanted.len() as u32;
        if count > 0 {
            let at = self.rng.below(count) as usize;
            self.step(which, |node, now| {
                if let Some(id) = node.wanted.remove(at).id {
                    node.holder.release(now.mono, id);
                }
            });
        }
    }

    /// The programs of a node release all locks that they hold.
    fn release_held(&mut self, which: usize) {
        self.step(which, |node, now| {
            let Node { wanted, holder, .. } = node;
            wanted.retain(|wanted| {
                !wanted.id.is_some_and(|id| {
                    holder.held(now, id).is_some() && holder.release(now.mono, id)
                })
            });
        });
    }
}

/// A random error for a bounded clock, in nanoseconds: up to 3 s in either direction, or one day.
fn any_error(rng: &mut Rng) -> i64 {
    let small = i64::from(rng.below(6_000)) * MILLI - 3_000 * MILLI;
    *pick(rng, &[small, small, small, 86_400_000 * MILLI])
}
