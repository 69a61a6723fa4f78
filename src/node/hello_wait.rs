//! How long a founder waits for members of an existing cluster that try to reach it.

use super::founding::DISCOVERY_TIME;
use super::protocols::Protocols;
use crate::address::Address;
use crate::council::Rule;
use crate::time::{Duration, Instant};

/// A node that looks for this one sends several hellos in this time.
const NEXT_HELLO_TIME: Duration = Duration::from_secs(10);

/// A node that does not complete its introduction delays a founder for this long at most.
const LONGEST_WAIT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct HelloWait {
    /// The last nodes that this one has challenged, and until when their hellos are expected.
    challenged: [(Address, Instant); 4],
}

impl HelloWait {
    pub(super) const NONE: Self = Self { challenged: [(Address::NONE, Instant::ZERO); _] };
}

impl<const N: usize> Protocols<N> {
    /// Notes the node that the membership has just challenged, if there is one. If the list is full of unknown nodes,
    /// the oldest entry gives way.
    pub(super) fn note_challenge(&mut self, now: Instant) {
        let Some(node) = self.swim.take_challenged() else { return };
        let places = self.hello_wait.challenged.iter_mut();
        let is_unknown = |it| self.swim.member(it).is_none();
        if let Some(place) = places.min_by_key(|(it, until)| (*it != node, is_unknown(*it), *until))
        {
            *place = (node, now + NEXT_HELLO_TIME);
        }
    }

    /// The node for whose introduction a founder waits. It has lately sent a datagram, and is still unknown.
    pub(super) fn awaited_introduction(&self, now: Instant) -> Option<Address> {
        let mut challenged = self.hello_wait.challenged.into_iter();
        let (node, _) =
            challenged.find(|(it, until)| now < *until && self.swim.member(*it).is_none())?;
        (now.since(self.clock.awake_since) < LONGEST_WAIT).then_some(node)
    }

    /// Whether a member of an existing cluster may still be trying to reach this node. The more seeds are missing, the
    /// more rarely each of them gets a hello. And an introduction takes several datagrams, which may be lost.
    pub(super) fn awaits_hellos(&self, now: Instant) -> bool {
        let lacks_seed = now.since(self.clock.awake_since) < DISCOVERY_TIME
            && self.swim.silent_seeds().next().is_some();
        (lacks_seed || self.awaited_introduction(now).is_some())
            && self.council.follows(Rule::AwaitHellos)
    }
}
