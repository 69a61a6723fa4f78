//! A random walk: in each step, something random happens to a node, a datagram, the time or the leadership.

use midge::message::{CallId, Fault, Kind, Messages, RequestId, Rules};
use midge::rng::Rng;
use midge::wire::{Builder, PartSection};
use midge::{Address, Duration, Instant};

use crate::judge::{Judge, answer_to, text};
use crate::walks::{Verdict, Violation, pick, pick_weighted};

/// At most this many datagrams are under way. If a node sends one more, one of them is lost.
const UNDER_WAY: usize = 200;

/// When the faults have stopped, each open request must end within this time. It is a little longer than the longest
/// timeout of these requests, which is 10 s.
const OVER_WITHIN: Duration = Duration::from_secs(12);

/// The timeout of the requests that are sent after the faults have stopped. Each of them must be answered. The timeout
/// is long, because a receiver has connections from only three senders at a time. Other senders have to wait until one
/// of these connections has been idle for some seconds.
const PATIENT: Duration = Duration::from_secs(20);

/// What can happen in a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Deliver,
    Duplicate,
    Lose,
    /// Time passes.
    Time,
    /// A node does what is due.
    Tick,
    /// A program sends a request.
    Call,
    /// A program answers a request, declines it, or fails.
    Answer,
    /// A node is elected, or the cluster loses its leader.
    Elect,
    /// A node learns who leads.
    Learn,
    Restart,
    /// The machine of a node was paused, or restored from a snapshot.
    Disrupt,
    /// A node starts or stops accepting one kind of request.
    Accept,
}

/// The actions, each with its possible weights. A walk picks one weight for each action. An action with twice the
/// weight happens twice as often.
const ACTIONS: [(Action, &[u32]); 12] = [
    (Action::Deliver, &[200, 800]),
    (Action::Duplicate, &[0, 10, 100]),
    (Action::Lose, &[0, 10, 100]),
    (Action::Time, &[20, 100]),
    (Action::Tick, &[100, 300]),
    (Action::Call, &[20, 80]),
    (Action::Answer, &[20, 100]),
    (Action::Elect, &[1, 10]),
    (Action::Learn, &[10, 40]),
    (Action::Restart, &[0, 1, 8]),
    (Action::Disrupt, &[0, 0, 2]),
    (Action::Accept, &[0, 5]),
];

/// What a program does with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reaction {
    Answer,
    Decline,
    Fail,
}

/// The sections of a datagram on its way.
#[derive(Clone, Debug)]
struct Sent {
    from: usize,
    to: usize,
    bytes: Vec<u8>,
}

/// Each node has room for connections from only three senders. So it sometimes has to replace a connection.
type FewMessages = Messages<3, 8, 4>;

struct Node {
    messages: Box<FewMessages>,
    leader: Option<Address>,
    /// The open requests that its programs have sent, each with its number from the judge.
    calls: Vec<(CallId, u32)>,
    /// The requests that its programs still have to answer, each with its number from the judge.
    taken: Vec<(RequestId, u32)>,
}

pub(crate) struct Walk {
    rng: Rng,
    now: Instant,
    nodes: Vec<Node>,
    under_way: Vec<Sent>,
    weights: [u32; ACTIONS.len()],
    /// The leader and its fencing token; `None` = no node leads.
    leadership: Option<(usize, u64)>,
    /// The lengths that a request may have, in bytes.
    lengths: &'static [usize],
    pub(crate) judge: Judge,
}

fn address(at: usize) -> Address {
    Address::v4([10, 0, 0, at as u8 + 1], 6434)
}

fn index(address: Address) -> Option<usize> {
    usize::from(address.octets_v4()?[3]).checked_sub(1)
}

impl Walk {
    pub(crate) fn new(seed: u64, rules: Rules) -> Self {
        let mut rng = Rng::new(seed);
        let weights = ACTIONS.map(|(_, weights)| *pick(&mut rng, weights));
        let lengths = *pick(&mut rng, &[&[4][..], &[4, 1_024, 1_025], &[4, 5_000, 16_384]]);
        let mut nodes = Vec::new();
        for at in 0..*pick(&mut rng, &[2, 3, 6]) {
            let mut messages = Box::new(FewMessages::EMPTY);
            messages.set_rules(rules);
            messages.init(address(at), rng.next());
            messages.accept(Kind::Send, true);
            messages.accept(Kind::Broadcast, true);
            nodes.push(Node { messages, leader: None, calls: Vec::new(), taken: Vec::new() });
        }
        let (now, under_way, judge) = (Instant::from_micros(1), Vec::new(), Judge::default());
        let mut walk =
            Self { rng, now, nodes, under_way, weights, leadership: None, lengths, judge };
        walk.elect();
        walk
    }

    /// Takes this many steps.
    pub(crate) fn walk(&mut self, steps: u32) -> Verdict {
        for _ in 0..steps {
            let action = ACTIONS[pick_weighted(&mut self.rng, &self.weights)].0;
            let which = self.rng.below(self.nodes.len() as u32) as usize;
            self.act(action, which)?;
        }
        Ok(())
    }

    /// Stops all faults: one node leads, each datagram arrives, and programs answer at once. Checks that all open
    /// requests end, and that new requests are answered.
    pub(crate) fn heal(&mut self) -> Verdict {
        while self.leadership.is_none() {
            self.elect();
        }
        let leader = self.leadership.map(|(node, _)| address(node));
        for node in &mut self.nodes {
            node.leader = leader;
            node.messages.accept(Kind::Send, true);
            node.messages.accept(Kind::Broadcast, true);
        }
        self.run_without_faults(OVER_WITHIN)?;
        if let Some(node) = self.nodes.iter().position(|node| !node.calls.is_empty()) {
            return Err(Violation(format!("requests of node {node} wait for ever")));
        }
        let answers = |walk: &Self| walk.judge.coverage.answers();
        let before = answers(self);
        let mut expected = 0;
        for which in 0..self.nodes.len() {
            for kind in [Kind::Send, Kind::Broadcast] {
                expected += self.call(which, kind, PATIENT)?;
            }
        }
        self.run_without_faults(PATIENT)?;
        let answered = answers(self) - before;
        if answered != expected {
            return Err(Violation(format!("{answered} answers instead of {expected}")));
        }
        self.judge.coverage.count("healed");
        Ok(())
    }

    fn run_without_faults(&mut self, time: Duration) -> Verdict {
        let end = self.now + time;
        while self.now < end {
            self.now += Duration::from_millis(5);
            for which in 0..self.nodes.len() {
                self.step(which, |_, _| {})?;
                while !self.nodes[which].taken.is_empty() {
                    if !self.react(which, Reaction::Answer)? {
                        break;
                    }
                }
            }
            for _ in 0..self.under_way.len() {
                self.deliver(false)?;
            }
        }
        Ok(())
    }

    fn elect(&mut self) {
        let token = self.judge.leaders.len() as u64 + 1;
        let node = self.rng.below(self.nodes.len() as u32 + 1) as usize;
        self.leadership = (node < self.nodes.len()).then_some((node, token));
        self.judge.leaders.insert(token, node);
    }

    fn act(&mut self, action: Action, which: usize) -> Verdict {
        match action {
            Action::Deliver => self.deliver(false),
            Action::Duplicate => self.deliver(true),
            Action::Lose => {
                if !self.under_way.is_empty() {
                    let at = self.rng.below(self.under_way.len() as u32) as usize;
                    self.under_way.swap_remove(at);
                }
                Ok(())
            }
            Action::Time => {
                let ms = *pick(&mut self.rng, &[1, 5, 20, 60, 60, 200, 1_000, 4_000]);
                self.now += Duration::from_millis(ms);
                Ok(())
            }
            Action::Tick => self.step(which, |_, _| {}),
            Action::Call => {
                let kind = *pick(&mut self.rng, &[Kind::Send, Kind::Broadcast]);
                let ms = *pick(&mut self.rng, &[2_500, 5_000, 10_000]);
                self.call(which, kind, Duration::from_millis(ms)).map(drop)
            }
            Action::Answer => {
                let reactions =
                    [Reaction::Answer, Reaction::Answer, Reaction::Decline, Reaction::Fail];
                let reaction = *pick(&mut self.rng, &reactions);
                self.react(which, reaction).map(drop)
            }
            Action::Elect => {
                self.elect();
                Ok(())
            }
            Action::Learn => {
                // A node may be wrong about who leads.
                let other = self.rng.below(self.nodes.len() as u32) as usize;
                let leads = self.leadership.map(|(node, _)| node);
                let known = *pick(&mut self.rng, &[leads, leads, leads, Some(other), None]);
                self.nodes[which].leader = known.map(address);
                self.step(which, |_, _| {})
            }
            Action::Restart => {
                let life = self.rng.next();
                let node = &mut self.nodes[which];
                node.messages.init(address(which), life);
                node.calls.clear();
                node.taken.clear();
                Ok(())
            }
            Action::Disrupt => {
                let entropy = self.rng.next();
                self.step(which, |node, now| node.messages.handle_disruption(now, entropy))
            }
            Action::Accept => {
                let kind = *pick(&mut self.rng, &[Kind::Send, Kind::Broadcast]);
                let is_accepted = self.rng.below(4) > 0;
                self.nodes[which].messages.accept(kind, is_accepted);
                Ok(())
            }
        }
    }

    /// Delivers a random datagram. With `keeps_copy`, the datagram also stays under way, so it can arrive again.
    fn deliver(&mut self, keeps_copy: bool) -> Verdict {
        if self.under_way.is_empty() {
            return Ok(());
        }
        let at = self.rng.below(self.under_way.len() as u32) as usize;
        let sent = match keeps_copy {
            true => self.under_way[at].clone(),
            false => self.under_way.swap_remove(at),
        };
        let token = self.token_of(sent.to);
        self.step(sent.to, |node, now| {
            let mut left = &sent.bytes[..];
            while let [kind, low, rest @ ..] = left {
                // The length is a varint of one or two bytes.
                let (length, rest) = match rest {
                    [high, rest @ ..] if *low >= 0x80 => {
                        (usize::from(low & 0x7f) | usize::from(*high) << 7, rest)
                    }
                    _ => (usize::from(*low), rest),
                };
                let (body, rest) = rest.split_at(length);
                let section = PartSection::new(*kind, body);
                node.messages.handle_section(now, token, address(sent.from), &section);
                left = rest;
            }
        })
    }

    /// The fencing token of a node, if it leads.
    fn token_of(&self, which: usize) -> Option<u64> {
        self.leadership.filter(|(node, _)| *node == which).map(|(_, token)| token)
    }

    /// Sends a request. Returns the number of its receivers.
    fn call(&mut self, which: usize, kind: Kind, timeout: Duration) -> Result<u64, Violation> {
        let number = self.judge.request(kind);
        let body = text(number, *pick(&mut self.rng, self.lengths));
        let first = self.rng.below(self.nodes.len() as u32) as usize;
        let receivers = (first..self.nodes.len()).take(2).map(address);
        let count = if kind == Kind::Send { 1 } else { receivers.len() as u64 };
        self.step(which, |node, now| {
            let call = match kind {
                Kind::Send => node.messages.send(now, &body, timeout),
                Kind::Broadcast => node.messages.broadcast(now, receivers, &body, timeout),
                Kind::Driver => node.messages.call(
                    now,
                    Kind::Driver,
                    &mut receivers.into_iter(),
                    &body,
                    timeout,
                ),
            };
            // The call fails if the node has no room for another request.
            if let Ok(call) = call {
                node.calls.push((call, number));
            }
        })?;
        Ok(count)
    }

    /// Lets a program react to a request that the node has taken. Returns `false` if no request is left, or if the node
    /// has no room for the reaction.
    fn react(&mut self, which: usize, reaction: Reaction) -> Result<bool, Violation> {
        let count = self.nodes[which].taken.len() as u32;
        if count == 0 {
            return Ok(false);
        }
        let at = self.rng.below(count) as usize;
        let (id, request) = self.nodes[which].taken[at];
        let (messages, now) = (&mut self.nodes[which].messages, self.now);
        let result = match reaction {
            Reaction::Answer => messages.answer(now, &id, &answer_to(request, which)),
            Reaction::Decline => messages.decline(now, &id),
            Reaction::Fail => messages.fail(now, &id, Fault::Unknown),
        };
        let is_sent = result.is_ok();
        if is_sent {
            self.nodes[which].taken.swap_remove(at);
            if reaction == Reaction::Decline {
                // The judge has to know of the decline, because another node may then take the request.
                self.judge.decline(request, which);
            }
        }
        self.step(which, |_, _| {})?;
        Ok(is_sent)
    }

    /// Calls `act` on a node, lets the node do what is due, and takes its sections, requests and outcomes.
    fn step(&mut self, which: usize, act: impl FnOnce(&mut Node, Instant)) -> Verdict {
        let (now, token) = (self.now, self.token_of(which));
        let node = &mut self.nodes[which];
        act(node, now);
        node.messages.handle_timeout(now, node.leader);
        while let Some(to) = node.messages.destination(now, token) {
            let mut buffer = [0; 1_100];
            let mut builder = Builder::new(&mut buffer);
            node.messages.write_section(now, &mut builder);
            let bytes = builder.bytes().to_vec();
            assert!(!bytes.is_empty(), "a section did not fit");
            if self.under_way.len() == UNDER_WAY {
                self.under_way.remove(0);
            }
            let to = index(to).expect("every address has a node");
            self.under_way.push(Sent { from: which, to, bytes });
        }
        // Programs sometimes leave a request for a later step.
        while self.rng.below(4) > 0
            && let Some(request) = node.messages.poll_request()
        {
            let number = self.judge.take(which, request.token, request.body)?;
            node.taken.push((request.id, number));
        }
        while let Some(outcome) = node.messages.poll_outcome() {
            let at = node.calls.iter().position(|(call, _)| *call == outcome.call);
            let at = at.ok_or_else(|| Violation("an outcome of an unknown request".into()))?;
            self.judge.end(node.calls[at].1, index(outcome.from), outcome.result)?;
            if outcome.is_last {
                node.calls.swap_remove(at);
            }
        }
        let due = node.messages.poll_timeout();
        if due <= now {
            return Err(Violation(format!(
                "at {now:?}, node {which} still has work that was due at {due:?}"
            )));
        }
        Ok(())
    }
}
