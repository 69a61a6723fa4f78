//! Gets the latest [`Choice`](super::choice::Choice) of keys from another member (section 2.15 of `docs/wire.md`).
//!
//! While this node was cut off, the other members may have removed the key with which it seals. Then none of them
//! answers. So a node that knows no other alive member seals with each of its keys in turn.

use heapless::Vec;
use midge::limits::KEYS;
use midge::seal::{Fingerprint, SESSION_BYTES};
use midge::{Address, Duration, Instant, Node};

use super::question::{Question, Report};
use super::search::{Search, send_hello};
use super::{ANSWER_TIMEOUT, KeyOrders, Version, random, read_answers};
use crate::messages::Messages;

/// How long a node tries a key. A node that is alone sends several hellos in this time.
pub(super) const TRIAL: Duration = Duration::from_secs(3);

/// How long a node waits before it asks the next member.
const INTERVAL: Duration = Duration::from_secs(60);

/// When new members appear, a node need not wait for [`INTERVAL`]: it may ask again this long after its last question.
const SHORTEST_INTERVAL: Duration = Duration::from_secs(10);

/// How soon a node asks again if it has got no answer.
pub(super) const RETRY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Contact {
    /// The number of members that are alive or suspect, this node included. If no other member is alive, suspect
    /// members do not count.
    live: u32,
    /// The open request to another member: its number, and whether it brings this node's choice to that member.
    call: Option<(u32, bool)>,
    /// When this node asks the next member.
    due: Instant,
    asked_at: Instant,
    /// When the node tries its next key; zero if it need not try one.
    next_trial: Instant,
    /// The key that sealed before this node began to try others; `None` while it tries none.
    pub(super) replaced_key: Option<Fingerprint>,
}

impl Contact {
    pub(super) fn poll_timeout(&self) -> Instant {
        match self.live {
            0 | 1 if self.next_trial == Instant::ZERO => Instant::FAR_FUTURE,
            0 | 1 => self.next_trial,
            _ if self.call.is_some() => Instant::FAR_FUTURE,
            _ => self.due,
        }
    }
}

impl KeyOrders {
    /// Asks another member for its choice when that is due. While no other member is alive, tries this node's other
    /// keys instead. Returns whether there is something to send.
    pub(super) fn ask_for_newer_choice<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
    ) -> bool {
        let status = node.status();
        // If all other members are suspect, none of them answers this node. They may have removed the key with which
        // this node seals. So this node counts as alone, and tries its other keys.
        let is_alone = status.alive < 2;
        let live = if is_alone { status.alive } else { status.alive + status.suspect };
        if node.is_shutting_down() {
            (self.contact, self.search) = (Contact::default(), Search::default());
            return false;
        }
        self.stranger.update(node);
        let before = core::mem::replace(&mut self.contact.live, live);
        if live < 2 {
            self.end_search(now, node, messages);
            return self.try_next_key(now, node);
        }
        self.contact.next_trial = Instant::ZERO;
        if self.search(now, node, messages) {
            return true;
        }
        if self.search.is_active() {
            return false;
        }
        if before < 2 {
            self.contact.due = now;
        } else if live > before {
            // The cluster may have been divided, and the new members may have a newer choice. So this node asks after a
            // short pause. The pause is random, so that not all nodes ask at the same moment.
            let soon = now + Duration::from_millis((random() % 2_048).into());
            let soon = soon.max(self.contact.asked_at + SHORTEST_INTERVAL);
            self.contact.due = self.contact.due.min(soon);
        }
        if let Some((number, brings_choice)) = self.contact.call {
            let mut answer = None;
            if !read_answers(now, node, messages, number, &mut |from, report| {
                answer = Some((from, report))
            }) {
                return false;
            }
            self.contact.call = None;
            return match answer {
                Some((from, Ok(report))) if !brings_choice => {
                    self.share_newer_choice(now, node, messages, from, &report)
                }
                Some((_, Err(_))) | None => {
                    self.contact.due = self.contact.due.min(now + RETRY);
                    false
                }
                _ => false,
            };
        }
        if now < self.contact.due {
            return false;
        }
        (self.contact.due, self.contact.asked_at) = (now + INTERVAL, now);
        let others =
            || node.members(0).map(|(_, member)| member).filter(|it| it.is_live() && !it.own);
        // An answer about keys counts only in a sealed datagram. A member that does not support locks does not support
        // messages either, so it cannot answer.
        let can_answer = |it: &Address| node.has_sealed(*it) && !node.lacks_locks(*it);
        let candidates = || others().map(|member| member.address).filter(can_answer);
        let count = candidates().count().max(1);
        let Some(member) = candidates().nth(random() as usize % count) else {
            // This node knows no member that can answer. If it seals with a key on trial, it looks again sooner: an
            // answer ends the trial, and until then, members that lack this key cannot read its datagrams.
            let is_trying = self.contact.replaced_key.is_some();
            self.contact.due = now + if is_trying { RETRY } else { SHORTEST_INTERVAL };
            return false;
        };
        let is_asked = self.ask(now, node, messages, member, &Question::Report, false);
        if !is_asked {
            // There is no room for a request now.
            self.contact.due = now + RETRY;
        }
        is_asked
    }

    fn ask<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
        member: Address,
        question: &Question,
        brings_choice: bool,
    ) -> bool {
        node.start_messages(&mut messages.core);
        let member = [member].into_iter();
        let call = messages.ask_agents(now, member, &question.encode(), ANSWER_TIMEOUT);
        self.contact.call = call.ok().map(|number| (number, brings_choice));
        self.contact.call.is_some()
    }

    /// Compares the choices of this node and of a member. The one with the older choice gets the newer one.
    fn share_newer_choice<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
        member: Address,
        report: &Report,
    ) -> bool {
        let own = self.choice.version;
        let other = Some(report.choice.version).filter(|it| it.can_be_adopted(self.newest()));
        let other = other.unwrap_or(Version::NONE);
        let was_trying = self.contact.replaced_key.take().is_some();
        if was_trying && let Some(key) = report.keys.first() {
            // The trial is over. If no choice names a key, this node seals with the one that `member` reports as in
            // use. Other members have that key, but may lack the key on trial.
            seal_with(node, *key);
        }
        if other > own {
            self.adopt(now, report.choice.clone());
            return true;
        }
        if was_trying {
            self.apply(node);
        }
        own > other && {
            let question = Question::Adopt(self.choice.clone());
            self.ask(now, node, messages, member, &question, true)
        }
    }

    /// Seals with the next key if the node has been alone for a while, or at once with the key of a stranger.
    fn try_next_key<const N: usize>(&mut self, now: Instant, node: &mut Node<N>) -> bool {
        let status = node.status();
        let seed = status.seeds.first().copied();
        // Members that seal with another key may have announced a council. A founder without seeds knows of them only
        // by this announcement.
        let other = node.council_of_other_key();
        // The trial of one stranger's key is not cut short for another one.
        let may_change = self.contact.replaced_key.is_none() || now >= self.contact.next_trial;
        let stranger = if may_change { self.stranger.try_alone(node) } else { None };
        let Some((keyring, _)) = node.keyring() else { return false };
        let has_others =
            seed.is_some() || status.failed + status.suspect > 0 || other.or(stranger).is_some();
        if !has_others || keyring.fingerprints().count() < 2 {
            self.contact.next_trial = Instant::ZERO;
            if let Some(key) = self.contact.replaced_key.take() {
                // The node need not try other keys any more.
                seal_with(node, key);
                self.apply(node);
            }
            return false;
        }
        if self.contact.next_trial == Instant::ZERO {
            self.contact.next_trial = now + TRIAL;
        }
        if now < self.contact.next_trial && stranger.is_none() {
            return false;
        }
        self.contact.next_trial = now + TRIAL;
        self.contact.replaced_key.get_or_insert(keyring.in_use());
        let keys: Vec<_, KEYS> = keyring.fingerprints().collect();
        let in_use = keys.iter().position(|key| *key == keyring.in_use());
        let next = keys[(in_use.unwrap_or(0) + 1) % keys.len()];
        seal_with(node, stranger.map_or(next, |(_, key)| key));
        if let Some(seed) = seed {
            // While nobody answers, the node sends hellos less and less often. After this call, it soon sends the next
            // one.
            let _ = node.join(now, seed);
        }
        if let Some((source, _)) = stranger.or(other) {
            send_hello(now, node, source);
        }
        true
    }
}

/// Makes the node seal with `key`, which is one of its keys. [`KeyOrders::apply`] returns to the key of the choice.
pub(super) fn seal_with<const N: usize>(node: &mut Node<N>, key: Fingerprint) {
    let Some((keyring, sealing)) = node.keyring() else { return };
    let mut keyring = keyring.clone();
    keyring.seal_with(key);
    // `set_keys` ignores these zeros, because the node already has a session.
    node.set_keys(keyring, sealing, [0; SESSION_BYTES]);
}

#[cfg(test)]
mod tests {
    use midge::seal::{Key, XChaCha20Poly1305};
    use mio::Token;

    use super::super::search::tests::start;
    use super::*;
    use crate::helper;

    const NOW: Instant = Instant::from_micros(1_000_000);
    const HOSTS: [Address; 2] =
        [Address::v4([10, 0, 0, 1], 6434), Address::v4([10, 0, 0, 2], 6434)];

    /// Starts a node that has these keys, and seals with the first one. If `tries` is true, the node has begun to try
    /// its keys, and seals with the second one.
    fn node(at: usize, keys: &[u8], tries: bool) -> (Box<Node<4>>, KeyOrders) {
        let mut node = start(HOSTS[at], keys, NOW);
        let mut orders = KeyOrders::new(None, helper::fork, Token(0));
        node.join(NOW, HOSTS[1 - at]).expect("a usable address");
        if tries {
            orders.try_next_key(NOW, &mut node);
            assert!(orders.try_next_key(NOW + TRIAL, &mut node));
        }
        (node, orders)
    }

    /// The node still remembers the key that it used before its trial. If it reported that key as in use, nobody could
    /// remove the key from the cluster.
    #[test]
    fn lone_node_reports_the_key_of_the_newest_choice() {
        let name = |key| Key::new([key; 32]).fingerprint(&XChaCha20Poly1305);
        let (mut node, mut orders) = node(0, &[1, 2], true);
        orders.choice.in_use = Some(name(2));
        orders.apply(&mut node);
        assert_eq!(orders.report(NOW, &node).expect("keys").keys[0], name(2));
    }

    /// The node has changed to its second key to find others. Some members may lack this key, so the node keeps it only
    /// if the found member reports it as in use.
    #[test]
    fn trial_ends_with_the_key_that_the_found_member_reports() {
        let name = |key| Key::new([key; 32]).fingerprint(&XChaCha20Poly1305);
        let in_use = |node: &Node<4>| node.keyring().expect("keys").0.in_use();
        for (keys_of_other, other_tries, expected) in
            [(&[1, 2][..], false, 1), (&[1, 2], true, 1), (&[2], false, 2)]
        {
            let (mut own, mut orders) = node(0, &[1, 2], true);
            assert_eq!(in_use(&own), name(2));
            let (other, orders_of_other) = node(1, keys_of_other, other_tries);
            let report = orders_of_other.report(NOW, &other).expect("keys");
            let mut messages = Box::new(Messages::EMPTY);
            orders.share_newer_choice(NOW, &mut own, &mut messages, HOSTS[1], &report);
            assert_eq!(in_use(&own), name(expected), "{keys_of_other:?} {other_tries}");
        }
    }
}
