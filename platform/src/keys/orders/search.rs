//! Finds members that were cut off from this node, and have changed to another key since then.
//!
//! This node and the members that it reaches are a *group*. While other members are suspect or failed, or a
//! [stranger](super::stranger) is known, a node of the group sometimes seals with another key for 3 s. If this brings
//! further members back, all members get the newest [`Choice`] of keys. `docs/wire.md` 2.15 has the rules.

use heapless::Vec;
use midge::limits::KEYS;
use midge::message::{CallError, Failure};
use midge::seal::Fingerprint;
use midge::{Address, Duration, Instant, Member, Node, State};

use super::choice::Choice;
use super::contact::{RETRY, TRIAL, seal_with};
use super::question::Question;
use super::{KeyOrders, ask, ask_all, random, read_answers};
use crate::messages::Messages;

/// The average time between two searches in a group. Each search is made by one node of the group.
const INTERVAL: Duration = Duration::from_secs(5);

/// The steps of a search. The first field of `Asking`, `Reading` and `Sending` is the number of the request to other
/// members.
#[derive(Debug, Default)]
enum Step {
    #[default]
    Nothing,
    /// This node asks the members of the group which keys they have. The list contains the keys that are in all answers
    /// so far.
    Asking(u32, Vec<Fingerprint, KEYS>),
    /// This node seals with another key until this instant, or until it has reached the goal.
    Trying(Instant, Goal),
    /// The search has found further members. This node asks all members for their choices, and keeps the newest one.
    Reading(u32, Choice, Tally),
    /// This node sends the newest choice to the other members. It obeys the choice only after they have answered: their
    /// answers may still be sealed with a key that the choice removes.
    Sending(u32, Choice),
}

/// What a trial looks for.
#[derive(Clone, Copy, Debug)]
enum Goal {
    /// More alive members than these, which were alive when the trial began.
    MoreThan(u32),
    /// This stranger as a live member.
    Stranger(Address),
}

impl Goal {
    fn is_reached<const N: usize>(self, node: &Node<N>) -> bool {
        match self {
            Self::MoreThan(alive) => node.status().alive > alive,
            Self::Stranger(address) => is_live(node, address),
        }
    }
}

/// How many members each of two keys would shut out.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    /// These members lack the key that this node used before the trial.
    without_former_key: u32,
    /// These have not answered, so they may lack the key on trial.
    silent: u32,
}

impl Tally {
    const fn prefers_trial_key(self) -> bool {
        self.without_former_key > 0 && self.without_former_key >= self.silent
    }
}

#[derive(Debug, Default)]
pub(super) struct Search {
    step: Step,
    /// When the next search begins; zero while there is nobody to find, or no other key to try.
    due: Instant,
    /// The key that this node used before it began to try another one.
    pub(super) replaced_key: Option<Fingerprint>,
    /// This node has known no leader since the end of the last `Asking`.
    stays_without_leader: bool,
}

impl Search {
    pub(super) fn poll_timeout(&self) -> Instant {
        match self.step {
            Step::Nothing if self.due > Instant::ZERO => self.due,
            Step::Trying(until, _) => until,
            _ => Instant::FAR_FUTURE,
        }
    }

    pub(super) const fn is_active(&self) -> bool {
        !matches!(self.step, Step::Nothing)
    }
}

impl KeyOrders {
    /// Seals with this key until [`end_trial`](Self::end_trial).
    pub(super) fn start_trial<const N: usize>(&mut self, node: &mut Node<N>, key: Fingerprint) {
        self.search.replaced_key = node.keyring().map(|(keyring, _)| keyring.in_use());
        seal_with(node, key);
    }

    /// Begins a trial with the key of this stranger.
    fn try_stranger<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        (address, key): (Address, Fingerprint),
    ) {
        self.stranger.forget(address);
        self.start_trial(node, key);
        send_hello(now, node, address);
        self.search.step = Step::Trying(now + TRIAL, Goal::Stranger(address));
    }

    /// Returns to the key that this node used before the trial, unless the choice names another one.
    pub(super) fn end_trial<const N: usize>(&mut self, node: &mut Node<N>) {
        if let Some(key) = self.search.replaced_key {
            seal_with(node, key);
        }
        self.apply(node);
    }

    /// Ends the search of a node that is alone. `try_next_key` then looks for other members.
    pub(super) fn end_search<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
    ) {
        if let Step::Asking(call, _) | Step::Reading(call, ..) | Step::Sending(call, _) =
            self.search.step
        {
            messages.end_call(now, call);
        }
        if self.search.replaced_key.is_some() {
            self.end_trial(node);
        }
        self.search = Search::default();
    }

    /// Begins a search if one is due, or continues the present one. Returns whether there is something to send.
    pub(super) fn search<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
    ) -> bool {
        // This asks for the leader only while the answer matters.
        self.search.stays_without_leader =
            self.search.stays_without_leader && lacks_leader(now, node);
        match core::mem::take(&mut self.search.step) {
            Step::Nothing => self.begin_search(now, node, messages),
            Step::Asking(call, keys) => self.read_keys(now, node, messages, call, keys),
            Step::Trying(until, goal) => self.continue_trial(now, node, messages, until, goal),
            Step::Reading(call, newest, tally) => {
                self.read_choices(now, node, messages, call, newest, tally)
            }
            Step::Sending(call, newest) => {
                let is_over = read_answers(now, node, messages, call, &mut |_, _| {});
                if is_over {
                    self.adopt(now, newest);
                } else {
                    self.search.step = Step::Sending(call, newest);
                }
                is_over
            }
        }
    }

    /// Begins a search if one is due. Like the other steps, it returns whether there is something to send.
    fn begin_search<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
    ) -> bool {
        let (keys, stranger) = (own_keys(node), self.stranger.get(node));
        if keys.len() < 2 || stranger.is_none() && !misses_members(node) {
            self.search.due = Instant::ZERO;
            return false;
        }
        // In a larger group, each node waits longer, so that the group searches about every `INTERVAL`.
        let pause = INTERVAL.times(node.status().alive);
        let urgent = stranger.filter(|_| lacks_leader(now, node));
        let is_early = (urgent.is_some() || self.has_live_stranger(node))
            && self.stranger.may_hurry(now, pause);
        if let Some(stranger) = urgent.filter(|_| is_early) {
            // The group may be about to found a council, or to elect a leader, beside that of the stranger.
            self.try_stranger(now, node, stranger);
            return true;
        }
        let is_due = is_early || self.search.due > Instant::ZERO && now >= self.search.due;
        if is_due || self.search.due == Instant::ZERO {
            self.search.due = now + pause.scale(50 + random() % 100, 100);
        }
        let is_asked = |member: &Member<'_>| member.state == State::Alive;
        if is_due && let Ok(call) = ask(now, node, messages, &Question::Report, &is_asked) {
            self.search.step = Step::Asking(call, keys);
        }
        is_due
    }

    fn has_live_stranger<const N: usize>(&self, node: &Node<N>) -> bool {
        self.stranger.get(node).is_some_and(|(address, _)| is_live(node, address))
    }

    /// The step [`Asking`](Step::Asking). After the last answer, this node tries a key that the whole group has.
    fn read_keys<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
        call: u32,
        mut keys: Vec<Fingerprint, KEYS>,
    ) -> bool {
        let has_live_stranger = self.has_live_stranger(node);
        let is_over = read_answers(now, node, messages, call, &mut |from, answer| match answer {
            Ok(report) => {
                self.stranger.forget(from);
                keys.retain(|key| report.keys.contains(key));
            }
            // This member can never answer: it is a midge-mini or an agent of the first release. It must not prevent the
            // search.
            Err(Failure::TooOld) => self.stranger.forget(from),
            // Like the stranger, this member may refuse the key in use.
            Err(_) if has_live_stranger => {}
            Err(_) => keys.clear(),
        });
        if !is_over {
            self.search.step = Step::Asking(call, keys);
            return false;
        }
        // A member without the new key must not keep this node from the voters that have it.
        if core::mem::replace(&mut self.search.stays_without_leader, lacks_leader(now, node)) {
            keys = own_keys(node);
        }
        keys.retain(|key| node.keyring().is_some_and(|(keyring, _)| *key != keyring.in_use()));
        self.try_one_of(now, node, &keys)
    }

    /// Begins a trial with the key of the stranger if that is among the `keys`, or else with a random one.
    fn try_one_of<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        keys: &[Fingerprint],
    ) -> bool {
        if let Some(stranger @ (address, key)) = self.stranger.get(node) {
            if keys.contains(&key) {
                self.try_stranger(now, node, stranger);
                return true;
            }
            self.stranger.forget(address);
        }
        if keys.is_empty() || !misses_members(node) {
            return false;
        }
        let goal = Goal::MoreThan(node.status().alive);
        self.start_trial(node, keys[random() as usize % keys.len()]);
        if let Some(to) = member_to_greet(node, random()) {
            send_hello(now, node, to);
        }
        self.search.step = Step::Trying(now + TRIAL, goal);
        true
    }

    /// The step [`Trying`](Step::Trying).
    fn continue_trial<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
        mut until: Instant,
        goal: Goal,
    ) -> bool {
        if goal.is_reached(node) {
            if let Ok(call) = ask_all(now, node, messages, &Question::Report) {
                self.search.step = Step::Reading(call, self.choice.clone(), Tally::default());
                return true;
            }
            // There is no room for a request now.
            until = until.max(now + RETRY);
        }
        if now < until {
            self.search.step = Step::Trying(until, goal);
            return false;
        }
        self.end_trial(node);
        true
    }

    /// The step [`Reading`](Step::Reading). After the last answer, this node sends a newer choice, or ends its trial.
    fn read_choices<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
        call: u32,
        mut newest: Choice,
        mut tally: Tally,
    ) -> bool {
        let (own, former_key) = (self.newest(), self.search.replaced_key);
        let is_over = read_answers(now, node, messages, call, &mut |_, answer| match answer {
            Ok(report) => {
                let lacks_key = former_key.is_some_and(|key| !report.keys.contains(&key));
                tally.without_former_key += u32::from(lacks_key);
                let version = report.choice.version;
                if version > newest.version && version.can_be_adopted(own) {
                    newest = report.choice;
                }
            }
            Err(Failure::TooOld) => {}
            Err(_) => tally.silent += 1,
        });
        if !is_over {
            self.search.step = Step::Reading(call, newest, tally);
            return false;
        }
        if newest.version <= self.choice.version {
            // If the choice names a key, this node returns to that one in any case.
            self.search.replaced_key.take_if(|_| tally.prefers_trial_key());
            self.end_trial(node);
            return true;
        }
        match send_to_others(now, node, messages, &Question::Adopt(newest.clone())) {
            Ok(call) => self.search.step = Step::Sending(call, newest),
            Err(_) => self.adopt(now, newest),
        }
        true
    }
}

fn own_keys<const N: usize>(node: &Node<N>) -> Vec<Fingerprint, KEYS> {
    node.keyring().map(|(keyring, _)| keyring.fingerprints().collect()).unwrap_or_default()
}

fn lacks_leader<const N: usize>(now: Instant, node: &Node<N>) -> bool {
    node.leader(now, None).leader.is_none()
}

/// A member that has removed the group's key may never be declared failed: its state changes again and again between
/// alive and suspect. So suspect members count as missing, too.
fn misses_members<const N: usize>(node: &Node<N>) -> bool {
    let status = node.status();
    status.suspect + status.failed > 0 || other_council(node).is_some()
}

fn is_live<const N: usize>(node: &Node<N>, address: Address) -> bool {
    node.member(address).is_some_and(|member| member.is_live())
}

/// Chooses the member to which a search sends a hello: a failed member, or else the result of `other_council`. One
/// hello is enough: failed members that still run send hellos themselves, and this node probes suspect members.
fn member_to_greet<const N: usize>(node: &Node<N>, random: u32) -> Option<Address> {
    let failed = || node.members(0).filter(|(_, member)| member.state == State::Failed);
    let at = random as usize % failed().count().max(1);
    failed().nth(at).map(|(_, member)| member.address).or(other_council(node))
}

/// Returns a member whose council announcement is sealed with another key. If this node knows a council, the result is
/// `None`: the member may belong to the same council, and use the other key only during a search.
fn other_council<const N: usize>(node: &Node<N>) -> Option<Address> {
    let other = node.council_of_other_key().filter(|_| !node.announcement().is_some());
    other.map(|(source, _)| source)
}

/// Sends a hello to this address, unless an alive or suspect member has it.
pub(super) fn send_hello<const N: usize>(now: Instant, node: &mut Node<N>, to: Address) {
    let is_seed = node.status().seeds.contains(&to);
    // `join` fails if there is no room for another seed. This does no harm: the node sends hellos to failed members now
    // and then anyway.
    if node.join(now, to).is_ok() {
        node.handle_timeout(now);
        if !is_seed {
            node.drop_seed(to);
        }
    }
}

fn send_to_others<const N: usize>(
    now: Instant,
    node: &mut Node<N>,
    messages: &mut Messages,
    question: &Question,
) -> Result<u32, CallError> {
    ask(now, node, messages, question, &|member| !member.own)
}

#[cfg(test)]
pub(super) mod tests {
    use midge::Config;
    use midge::council::Constants;
    use midge::limits::MTU_BYTES;
    use midge::seal::{Key, Keyring, SESSION_BYTES, Sealing, XChaCha20Poly1305};

    use mio::Token;

    use super::*;
    use crate::helper;

    const OWN: Address = Address::v4([10, 0, 0, 1], 6434);
    const OTHER: Address = Address::v4([10, 0, 0, 2], 6434);

    /// Starts a node that seals with the first of these keys.
    pub(crate) fn start(address: Address, keys: &[u8], now: Instant) -> Box<Node<4>> {
        let mut node = Box::new(Node::EMPTY);
        let mut keyring = Keyring::new(&XChaCha20Poly1305, Key::new([keys[0]; 32]));
        keys.iter().for_each(|key| keyring.add(Key::new([*key; 32])).expect("room"));
        node.set_keys(keyring, Sealing::Require, [address.octets()[15]; SESSION_BYTES]);
        let config = Config { epoch: 1_700_000_000_000, id: 7, ..Config::new("n", address) };
        node.init(&config, [address.octets()[15]; 32], 1, now).expect("a valid configuration");
        node
    }

    /// If the search stayed due, the agent would wake up again and again, without a pause.
    #[test]
    fn lone_node_ends_its_search_and_seals_with_the_former_key() {
        let now = Instant::from_micros(1_000_000);
        let mut node = start(OWN, &[1, 2], now);
        let mut messages = Box::new(Messages::EMPTY);
        let in_use = |node: &Node<4>| node.keyring().expect("it has keys").0.in_use();
        let before = in_use(&node);
        let mut orders = KeyOrders::new(None, helper::fork, Token(0));
        let other =
            node.keyring().expect("it has keys").0.fingerprints().find(|key| *key != before);
        orders.start_trial(&mut node, other.expect("two keys"));
        orders.search.step = Step::Trying(now, Goal::MoreThan(2));
        orders.search.due = now;
        let later = now + Duration::from_secs(1);
        let _ = orders.ask_for_newer_choice(later, &mut node, &mut messages);
        assert_eq!(orders.search.poll_timeout(), Instant::FAR_FUTURE);
        assert_eq!(in_use(&node), before);
    }

    /// `send_hello` sends no hello to a suspect member. A search that chose one would send nothing.
    #[test]
    fn search_greets_a_failed_member_and_no_suspect_one() {
        let mut now = Instant::from_micros(1_000_000);
        let addresses = [OWN, OTHER, Address::v4([10, 0, 0, 3], 6434)];
        let mut nodes = addresses.map(|address| start(address, &[1], now));
        nodes[1].join(now, OWN).expect("a usable address");
        nodes[2].join(now, OWN).expect("a usable address");
        let states =
            |node: &Node<4>| addresses.map(|it| node.member(it).map(|member| member.state));
        let mut run_until = |nodes: &mut [Box<Node<4>>], expected: [State; 3]| {
            while states(&nodes[0]) != expected.map(Some) {
                now += Duration::from_millis(10);
                for from in 0..nodes.len() {
                    nodes[from].handle_timeout(now);
                    let mut buffer = [0; MTU_BYTES];
                    while let Some(sent) = nodes[from].poll_transmit(now, &mut buffer) {
                        let to = addresses.iter().position(|address| *address == sent.to);
                        if let Some(to) = to.and_then(|to| nodes.get_mut(to)) {
                            let _ = to.handle_datagram(now, addresses[from], &buffer[..sent.len]);
                        }
                    }
                }
            }
        };
        run_until(&mut nodes, [State::Alive; 3]);
        run_until(&mut nodes[..2], [State::Alive, State::Alive, State::Failed]);
        run_until(&mut nodes[..1], [State::Alive, State::Suspect, State::Failed]);
        for random in 0..4 {
            assert_eq!(member_to_greet(&nodes[0], random), Some(addresses[2]));
        }
    }

    /// During a search, a node announces its council under another key. If this made other nodes of the same council
    /// search, each search would cause the next one.
    #[test]
    fn announcement_under_another_key_is_a_reason_to_search_only_if_the_node_knows_no_council() {
        for has_council in [false, true] {
            let mut now = Instant::from_micros(1_000_000);
            let mut node = start(OWN, &[1, 2], now);
            let mut other = start(OTHER, &[2], now);
            other.found(now, Constants::DEFAULT).expect("it knows no council");
            if has_council {
                node.found(now, Constants::DEFAULT).expect("it knows no council");
            }
            for step in 0..4_000 {
                now += Duration::from_millis(10);
                if step == 1_000 {
                    other.join(now, OWN).expect("a usable address");
                }
                for node in [&mut node, &mut other] {
                    node.handle_timeout(now);
                    if let Some((change, _)) = node.poll_persist() {
                        node.handle_persisted(now, change);
                    }
                }
                let mut buffer = [0; MTU_BYTES];
                while let Some(sent) = other.poll_transmit(now, &mut buffer) {
                    // The test drops the answers, because the other node cannot open them.
                    let _ = node.handle_datagram(now, OTHER, &buffer[..sent.len]);
                }
            }
            assert!(node.council_of_other_key().is_some(), "it hears the other council");
            assert_eq!(other_council(&node), Some(OTHER).filter(|_| !has_council));
        }
    }
}
