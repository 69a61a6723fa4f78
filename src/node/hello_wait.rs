//! How long a founder waits for members of an existing cluster that try to reach it.

use super::founding::DISCOVERY_TIME;
use super::protocols::Protocols;
use crate::address::Address;
use crate::council::Rule;
use crate::time::{Duration, Instant};

/// A node that looks for this one sends several hellos in this time.
const NEXT_HELLO_TIME: Duration = Duration::from_secs(10);

/// Nodes that do not complete their introductions delay a founder for this long in all.
const LONGEST_WAIT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct HelloWait {
    /// The last nodes whose introductions have begun, and until when their hellos are expected.
    unverified: [(Address, Instant); 4],
    /// For how long they have delayed the founder since its last pause.
    waited: Duration,
}

impl HelloWait {
    pub(super) const NONE: Self =
        Self { unverified: [(Address::NONE, Instant::ZERO); _], waited: Duration::ZERO };
}

impl<const N: usize> Protocols<N> {
    /// Notes the node whose introduction has just begun, if there is one. If the list is full of unknown nodes,
    /// the oldest entry gives way.
    pub(super) fn note_unverified(&mut self, now: Instant) {
        let Some(node) = self.swim.take_unverified() else { return };
        let places = self.hello_wait.unverified.iter_mut();
        let is_unknown = |it| self.swim.member(it).is_none();
        if let Some(place) = places.min_by_key(|(it, until)| (*it != node, is_unknown(*it), *until))
        {
            *place = (node, now + NEXT_HELLO_TIME);
        }
    }

    /// Counts the time that [`count_seed_wait`](Self::count_seed_wait) has `counted`, unless the founder waits for its
    /// seeds anyway.
    pub(super) fn count_hello_wait(&mut self, now: Instant, counted: Duration) {
        let counts = self.awaited_introduction(now).is_some() && !self.awaits_seeds();
        let waited = self.hello_wait.waited + if counts { counted } else { Duration::ZERO };
        self.hello_wait.waited = waited.min(now.since(self.clock.awake_since));
    }

    /// The node for whose introduction a founder waits. It has lately sent a datagram, and is still unknown.
    pub(super) fn awaited_introduction(&self, now: Instant) -> Option<Address> {
        let mut unverified = self.hello_wait.unverified.into_iter();
        let (node, _) =
            unverified.find(|(it, until)| now < *until && self.swim.member(*it).is_none())?;
        (self.hello_wait.waited < LONGEST_WAIT).then_some(node)
    }

    /// Whether a member of an existing cluster may still be trying to reach this node. The more seeds are missing, the
    /// more rarely each of them gets a hello. And an introduction takes several datagrams, which may be lost.
    pub(super) fn awaits_hellos(&self, now: Instant) -> bool {
        let reachable_for = now.since(self.clock.awake_since).min(self.seed_wait.waited());
        let lacks_seed =
            reachable_for < DISCOVERY_TIME && self.swim.silent_seeds().next().is_some();
        (lacks_seed || self.awaited_introduction(now).is_some())
            && self.council.follows(Rule::AwaitHellos)
    }
}
