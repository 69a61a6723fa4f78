//! Gossip shows a member as alive although only others reach it. Voters that leave or stop have no time to wait for one
//! such learner after another. So after the first one, the leader asks the members at once, and chooses among those
//! that answer.

use heapless::Vec;

use super::PROBE_INTERVAL;
use crate::address::Address;
use crate::council::Rule;
use crate::member::Swim;
use crate::node::protocols::Protocols;
use crate::time::{Duration, Instant};

/// The leader asks this many members in each [`PROBE_INTERVAL`].
const ASKED: usize = 64;

/// A member counts as within reach for this long after its last datagram, so that one lost answer does not matter.
const ANSWER_TIME: Duration = Duration::from_millis(2_500);

/// The leader's search for members that it reaches.
#[derive(Debug)]
pub(in crate::node) struct Search {
    since: Option<Instant>,
    asked_at: Instant,
    /// The slot of the member table at which the next round begins.
    next: usize,
}

impl Search {
    pub(in crate::node) const NONE: Self = Self { since: None, asked_at: Instant::ZERO, next: 0 };

    /// Begins, continues or ends the search.
    pub(super) fn run<const N: usize>(&mut self, protocols: &mut Protocols<N>, now: Instant) {
        let clocks = protocols.clocks(now);
        let Protocols { council, swim, .. } = protocols;
        if !council.has_waiting_voter(now) || !council.follows(Rule::SearchReachableMembers) {
            *self = Self::NONE;
            return;
        }
        if council.silent_learners(&clocks).any(|it| !swim.condition(it.address).is_unready()) {
            self.since.get_or_insert(now);
        }
        if self.since.is_none() || now.since(self.asked_at) < PROBE_INTERVAL {
            return;
        }
        let mut live = swim.members(self.next).filter(|(_, it)| it.is_live());
        let asked: Vec<Address, ASKED> =
            live.by_ref().take(ASKED).map(|(_, it)| it.address).collect();
        (self.asked_at, self.next) = (now, live.next().map_or(0, |(slot, _)| slot));
        drop(live);
        // A learner that is writing acknowledges nothing.
        let learners = council.learners().map(|it| it.address);
        asked.into_iter().chain(learners).for_each(|it| swim.request_details(it));
    }

    /// Whether the members have had time to answer, and the last datagram of one is too old.
    pub(super) fn rules_out<const N: usize>(
        &self,
        now: Instant,
        swim: &Swim<N>,
        member: Address,
    ) -> bool {
        self.since.is_some_and(|since| {
            now.since(since.max(swim.last_received(member).unwrap_or(since))) >= ANSWER_TIME
        })
    }
}
