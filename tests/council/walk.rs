//! A random walk: in each step, something random happens to a node, a message, a clock or a disk.

use midge::council::{
    ChangeError, Constants, Council, Message, NOBODY, Now, Refused, Role, Rules, State, Term,
    Voter, Voters,
};
use midge::rng::Rng;

use crate::judge::Judge;
use crate::node::{Node, address};
use crate::walks::{Clocks, MILLI, START_NS, Verdict, Violation, pick, pick_weighted};

/// At most this many messages are under way. If a node sends one more, one of them is lost.
const UNDER_WAY: usize = 64;

/// What can happen in a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Deliver,
    Duplicate,
    Lose,
    /// Time passes.
    Time,
    /// A node handles its timeouts.
    Tick,
    /// A disk begins or ends a write.
    Write,
    Crash,
    Start,
    /// A node crashes and starts again at once.
    Restart,
    ChangeVoters,
    ChangeConstants,
    /// A leader transfers its leadership.
    Transfer,
    /// A client asks a leader for a client lease.
    GrantClientLease,
    /// A client asks a leader to confirm that it leads.
    Confirm,
    /// A bounded clock fails, comes back, or shows wider or narrower windows.
    ChangeClock,
    /// A node learns that its clocks may be wrong, for example because its machine slept.
    Disrupt,
}

/// Each action with two lists of weights. For each action, a walk picks one weight at random: from the second list if
/// the walk concentrates on changes of voters, otherwise from the first. If all walks had the same weights, they would
/// miss some defects.
const ACTIONS: [(Action, &[u32], &[u32]); 16] = [
    (Action::Deliver, &[60, 200, 600], &[200, 600]),
    (Action::Duplicate, &[0, 2, 20], &[0]),
    (Action::Lose, &[0, 4, 60], &[60, 200, 400]),
    (Action::Time, &[40, 120, 300], &[20, 60]),
    (Action::Tick, &[60, 200], &[60, 200]),
    (Action::Write, &[100, 400], &[400]),
    (Action::Crash, &[0, 1, 4], &[0, 1]),
    (Action::Start, &[4, 12, 40], &[40]),
    (Action::Restart, &[0, 2, 8], &[0]),
    (Action::ChangeVoters, &[0, 4, 20], &[20, 80]),
    (Action::ChangeConstants, &[0, 0, 4, 10], &[0]),
    (Action::Transfer, &[0, 2, 12], &[0]),
    (Action::GrantClientLease, &[0, 10, 40], &[0]),
    (Action::ChangeClock, &[0, 0, 8], &[0]),
    (Action::Disrupt, &[0, 0, 1], &[0]),
    (Action::Confirm, &[0, 10, 40], &[0, 10]),
];

pub(crate) struct Walk {
    rng: Rng,
    rules: Rules,
    now_ns: i64,
    nodes: Vec<Node>,
    under_way: Vec<Message>,
    weights: [u32; ACTIONS.len()],
    last_id: u64,
    /// `false` if clocks may be wrong; [`Clocks::random`] says in which way.
    has_correct_clocks: bool,
    pub(crate) judge: Judge,
}

impl Walk {
    pub(crate) fn new(seed: u64, rules: Rules) -> Self {
        let mut rng = Rng::new(seed);
        let about_voters = rng.below(4) == 0;
        let weights = ACTIONS
            .map(|(_, any, voters)| *pick(&mut rng, if about_voters { voters } else { any }));
        let size = *pick(&mut rng, if about_voters { &[4, 4, 5] } else { &[3, 4, 5, 6] });
        let mut walk = Self {
            rng,
            rules,
            now_ns: START_NS,
            nodes: Vec::new(),
            under_way: Vec::new(),
            weights,
            last_id: 0,
            has_correct_clocks: false,
            judge: Judge::default(),
        };
        walk.begin(size);
        walk
    }

    fn begin(&mut self, size: usize) {
        let lease_ms = 1_000;
        let promise_ms = *pick(&mut self.rng, &[lease_ms, 1_500, 3_000]);
        let drift_ppm = *pick(&mut self.rng, &[500, 100_000]);
        let heartbeat_ms = *pick(&mut self.rng, &[100, 250]);
        let constants = Constants { lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters: 0 };
        // `Clocks::random` explains the cases. Clocks may be wrong only in cases 3 and 4.
        let case = self.rng.below(5);
        self.has_correct_clocks = case < 3;
        // 0: each node has a disk, 1: every second node, 2: none.
        let disks = self.rng.below(3);
        for at in 0..size {
            let clocks = Clocks::random(&mut self.rng, case, drift_ppm, any_error);
            self.last_id += 1;
            let has_disk = disks == 0 || disks == 1 && at % 2 == 0;
            let mut node = Node::new(self.last_id, clocks, has_disk);
            node.start(self.now_ns, self.rules, &mut self.rng, self.last_id);
            self.nodes.push(node);
        }
        let now = self.nodes[0].clocks.read(self.now_ns, &mut self.rng);
        self.nodes[0].found(&now, constants);
        self.confirm_writes(0);
    }

    /// Changes the windows of a node's bounded clock, or takes the clock away. Does nothing in a walk whose clocks may
    /// be wrong: with a wrong monotonic clock, the council is safe only while all nodes have usable windows (see "Safe
    /// on either clock" in `docs/council.md`).
    fn change_clock(&mut self, which: usize) {
        if self.has_correct_clocks {
            let width = *pick(&mut self.rng, &[None, Some(1), Some(200), Some(5_000)]);
            self.nodes[which].clocks.width_ns = width.map(|width: i64| width * MILLI);
        }
    }

    /// Takes this many steps.
    pub(crate) fn walk(&mut self, steps: u32) -> Verdict {
        for _ in 0..steps {
            let (action, before) = (self.choose(), self.leaders());
            self.act(action)?;
            self.judge.check_nodes(self.now_ns, &self.nodes)?;
            // A leader that has missed an election claims to lead only briefly, so a random request seldom finds it.
            if self.leaders().len() > before.len() {
                before.into_iter().try_for_each(|leader| self.confirm(leader))?;
            }
        }
        Ok(())
    }

    /// Whether it is certain that the nodes elect a leader once all of them run: no clock is wrong, all nodes have
    /// disks, and at least one disk has a replicated state.
    pub(crate) fn can_heal(&self) -> bool {
        let remembers =
            |node: &Node| node.durable_record().is_some_and(|r| r.state.id.term > Term::ZERO);
        self.has_correct_clocks
            && self.nodes.iter().all(Node::has_disk)
            && self.nodes.iter().any(remembers)
    }

    /// Starts all nodes and delivers all messages, until there has been a leader for 5 s without a break. Returns after
    /// how many milliseconds these 5 s began; `None` if they did not begin within 20 s.
    pub(crate) fn heal(&mut self) -> Result<Option<u32>, Violation> {
        let mut leads_since = None;
        for ms in (0..25_000).step_by(5) {
            self.now_ns += 5 * MILLI;
            for which in 0..self.nodes.len() {
                self.start(which);
                while self.nodes[which].has_to_write() {
                    self.act_at(which, Action::Write)?;
                }
                self.act_at(which, Action::Tick)?;
            }
            for _ in 0..self.under_way.len() {
                self.deliver(false)?;
            }
            self.judge.check_nodes(self.now_ns, &self.nodes)?;
            let claims = |node: &Node| {
                let now = node.clocks.most_permissive(self.now_ns);
                node.council.as_ref().is_some_and(|council| council.claim(&now).is_ok())
            };
            leads_since = self.nodes.iter().any(claims).then(|| leads_since.unwrap_or(ms));
            if leads_since.is_some_and(|since| ms >= since + 5_000) {
                return Ok(leads_since);
            }
        }
        Ok(None)
    }

    fn choose(&mut self) -> Action {
        ACTIONS[pick_weighted(&mut self.rng, &self.weights)].0
    }

    fn act(&mut self, action: Action) -> Verdict {
        let which = self.rng.below(self.nodes.len() as u32) as usize;
        self.act_at(which, action)
    }

    fn act_at(&mut self, which: usize, action: Action) -> Verdict {
        match action {
            Action::Deliver | Action::Duplicate => {
                return self.deliver(action == Action::Duplicate);
            }
            Action::Lose => {
                let at = self.rng.below(self.under_way.len() as u32) as usize;
                if at < self.under_way.len() {
                    self.under_way.swap_remove(at);
                }
            }
            Action::Time => {
                self.now_ns += *pick(&mut self.rng, &[1, 5, 20, 60, 60, 300, 300, 1_000]) * MILLI
            }
            Action::Tick => {
                let voters: Vec<Voter> = self.nodes.iter().map(|node| node.voter).collect();
                return self.step(which, |council, now, rng| {
                    // In each tick, the node learns the present addresses of some nodes, as if by gossip.
                    let known = voters.iter().filter(|_| rng.below(2) == 0);
                    known.for_each(|voter| council.move_voter(voter));
                    council.handle_timeout(now);
                });
            }
            Action::Write => {
                let now = self.nodes[which].clocks.read(self.now_ns, &mut self.rng);
                return self.change(which, |node| node.write(&now));
            }
            Action::Crash => self.nodes[which].crash(&mut self.rng),
            Action::Start => self.start(which),
            Action::Restart => {
                self.nodes[which].crash(&mut self.rng);
                self.start(which);
            }
            Action::ChangeVoters => return self.change_voters(),
            Action::ChangeConstants => return self.change_constants(),
            Action::Transfer => {
                let Some(leader) = self.pick_leader() else { return Ok(()) };
                return self.step(leader, |council, now, _| {
                    let _ = council.transfer(now, NOBODY);
                });
            }
            Action::GrantClientLease => self.grant_client_lease(),
            Action::Confirm => return self.pick_leader().map_or(Ok(()), |it| self.confirm(it)),
            Action::ChangeClock => self.change_clock(which),
            Action::Disrupt => {
                self.judge.coverage.disruptions += 1;
                return self.step(which, |council, now, _| council.handle_disruption(now));
            }
        }
        Ok(())
    }

    fn start(&mut self, which: usize) {
        if self.nodes[which].council.is_some() {
            return;
        }
        self.last_id += 1;
        if self.rng.below(4) == 0 {
            // A node with a record on its disk keeps its id, but may start at another address. This can be an address
            // that another node has or had.
            let other = 1 + u64::from(self.rng.below(self.last_id as u32));
            self.nodes[which].voter.address = address(other);
        }
        let before = self.nodes[which].voter.id;
        self.nodes[which].start(self.now_ns, self.rules, &mut self.rng, self.last_id);
        self.judge.coverage.restarts += 1;
        let has_kept_id = self.nodes[which].voter.id == before;
        self.judge.coverage.restarts_with_record += u64::from(has_kept_id);
    }

    /// Delivers a random message. With `keep_copy`, a copy of it stays under way.
    fn deliver(&mut self, keep_copy: bool) -> Verdict {
        if self.under_way.is_empty() {
            return Ok(());
        }
        let at = self.rng.below(self.under_way.len() as u32) as usize;
        let message =
            if keep_copy { self.under_way[at].clone() } else { self.under_way.swap_remove(at) };
        // The message is lost if its receiver has got another address or id since.
        let Some(which) = self.nodes.iter().position(|n| n.voter == message.to) else {
            return Ok(());
        };
        let mut refused = None;
        self.step(which, |council, now, _| refused = council.handle_message(now, &message).err())?;
        match refused {
            // `NotForMe`: the receiver knows the sender at another address. This is no violation: nodes can move.
            None | Some(Refused::NotForMe) => Ok(()),
            Some(refused) => Err(Violation(format!("{refused:?}: {message:?}"))),
        }
    }

    /// Lets a node do something, and takes the messages that it sends.
    fn step(&mut self, which: usize, act: impl FnOnce(&mut Council, &Now, &mut Rng)) -> Verdict {
        let now = self.nodes[which].clocks.read(self.now_ns, &mut self.rng);
        let mut rng = Rng::new(self.rng.next());
        self.change(which, |node| {
            if let Some(council) = &mut node.council {
                act(council, &now, &mut rng);
            }
        })
    }

    fn change(&mut self, which: usize, act: impl FnOnce(&mut Node)) -> Verdict {
        let leads = |node: &Node| node.council.as_ref().is_some_and(|c| c.role() == Role::Leader);
        let (before, has_led) = (self.state_of(which), leads(&self.nodes[which]));
        act(&mut self.nodes[which]);
        // A leader proposes at most one version during `act`. Before the next one, it has to commit or abandon this
        // one, which only a later `act` can do. So the states before and after `act` show every proposed version.
        let after = self.state_of(which);
        // A leader may abandon a change of voters and step down in one step.
        if let (Some(before), Some(after)) = (before, after)
            && (leads(&self.nodes[which])
                || has_led && after.id.term == before.id.term && after.id > before.id)
        {
            self.judge.proposed(&before, &after);
        }
        if !self.nodes[which].has_disk() {
            self.confirm_writes(which);
        }
        self.send(which)
    }

    fn state_of(&self, which: usize) -> Option<State> {
        self.nodes[which].council.as_ref().map(|council| council.record().state.clone())
    }

    /// Confirms all writes of a node without a disk. The record of such a node counts as durable at once.
    fn confirm_writes(&mut self, which: usize) {
        let now = self.nodes[which].clocks.read(self.now_ns, &mut self.rng);
        while !self.nodes[which].has_disk() && self.nodes[which].has_to_write() {
            let before = self.state_of(which);
            self.nodes[which].write(&now);
            if let (Some(before), Some(after)) = (before, self.state_of(which)) {
                self.judge.proposed(&before, &after);
            }
        }
    }

    fn send(&mut self, which: usize) -> Verdict {
        let now = self.nodes[which].clocks.read(self.now_ns, &mut self.rng);
        while let Some(message) = self.nodes[which].send(&now) {
            self.judge.sent(&self.nodes[which], &message)?;
            if self.under_way.len() == UNDER_WAY {
                self.under_way.remove(0);
            }
            self.under_way.push(message);
        }
        Ok(())
    }

    /// The nodes that are leaders in their own terms. There may be several, because a leader can miss a later election.
    fn leaders(&self) -> Vec<usize> {
        let leads = |node: &Node| node.council.as_ref().is_some_and(|c| c.role() == Role::Leader);
        (0..self.nodes.len()).filter(|at| leads(&self.nodes[*at])).collect()
    }

    fn pick_leader(&mut self) -> Option<usize> {
        let leaders = self.leaders();
        (!leaders.is_empty()).then(|| *pick(&mut self.rng, &leaders))
    }

    fn change_voters(&mut self) -> Verdict {
        let Some(leader) = self.pick_leader() else { return Ok(()) };
        let size = *pick(&mut self.rng, &[1, 3, 3, 3, 5]);
        let mut others: Vec<Voter> = self.nodes.iter().map(|node| node.voter).collect();
        let mut target = Voters::new();
        let me = others.swap_remove(leader);
        // In one of four cases, the leader is not among the new voters. The council refuses such a change, unless the
        // leader is the only voter.
        if self.rng.below(4) > 0 {
            let _ = target.push(me);
        }
        while target.len() < size && !others.is_empty() {
            let at = self.rng.below(others.len() as u32) as usize;
            let _ = target.push(others.swap_remove(at));
        }
        let running = self.nodes.iter().filter(|node| node.council.is_some());
        let running: Vec<Voter> = running.map(|node| node.voter).collect();
        self.step(leader, |council, now, _| {
            // If a new voter of an earlier change does not run, the leader first abandons that change.
            council.abandon_change_if(now, &|voter| !running.contains(voter));
            let _: Result<(), ChangeError> = council.change_voters(now, &target);
        })
    }

    fn change_constants(&mut self) -> Verdict {
        let Some(leader) = self.pick_leader() else { return Ok(()) };
        self.step(leader, |council, now, rng| {
            let mut to = council.record().state.constants;
            match rng.below(2) {
                0 => to.lease_ms = *pick(rng, &[1_000, 2_000, 3_000]),
                _ => to.promise_ms = *pick(rng, &[1_000, 1_500, 3_000]),
            }
            if rng.below(4) == 0 {
                (to.lease_ms, to.promise_ms) = *pick(rng, &[(1_000, 1_000), (3_000, 3_000)]);
            }
            let _: Result<(), ChangeError> = council.change_constants(now, to);
        })
    }

    fn confirm(&mut self, leader: usize) -> Verdict {
        let mut round = None;
        self.step(leader, |council, now, _| round = council.start_round(now).ok())?;
        if let Some(round) = round {
            self.judge.asked(self.nodes[leader].voter.id, round);
        }
        Ok(())
    }

    /// A client gets a client lease from a leader.
    fn grant_client_lease(&mut self) {
        let Some(leader) = self.pick_leader() else { return };
        let for_ms = *pick(&mut self.rng, &[0, 100, 500, 900]);
        let node = &mut self.nodes[leader];
        let now = node.clocks.read(self.now_ns, &mut self.rng);
        let Some(council) = &mut node.council else { return };
        if council.grant_client_lease(&now, for_ms).is_some() {
            let until = now.mono + midge::Duration::from_millis(u64::from(for_ms));
            // The client lease has an end in monotonic time and, with a bounded clock, one in true time. The earlier
            // end counts.
            let mono_ns = self.nodes[leader].when(until);
            let bounded_ns = now.window.map(|w| w.latest_ns() + i64::from(for_ms) * MILLI);
            let until_ns = bounded_ns.map_or(mono_ns, |bounded_ns| mono_ns.min(bounded_ns));
            self.judge.granted(self.nodes[leader].voter.id, until_ns);
        }
    }
}

/// A random error of a bounded clock, in nanoseconds: up to 3 s fast or slow.
fn any_error(rng: &mut Rng) -> i64 {
    i64::from(rng.below(6_000)) * MILLI - 3_000 * MILLI
}
