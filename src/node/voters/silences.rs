//! Each election begins the timeout for silent voters anew. With frequent elections it would never end, so a node adds
//! up the silence of a voter over its own terms.

use heapless::Vec;

use crate::council::{Council, Rule};
use crate::limits::COUNCIL_PEERS;
use crate::time::{Duration, Instant};

/// A node that has not led for this long knows nothing of the other voters any more.
const MEMORY: Duration = Duration::from_secs(120);

#[derive(Debug)]
pub(in crate::node) struct Silences {
    counted_until: Instant,
    /// The ids of the voters that have not answered in the present term, and for how long this node has led since a
    /// term in which they did.
    voters: Vec<(u64, Duration), COUNCIL_PEERS>,
}

impl Silences {
    pub(in crate::node) const NONE: Self =
        Self { counted_until: Instant::ZERO, voters: Vec::new() };

    /// A leader calls this after each datagram and timeout, because its term may be short.
    pub(in crate::node) fn count(&mut self, council: &Council, now: Instant) {
        let Some(elected_at) = council.elected_at() else { return };
        let last = core::mem::replace(&mut self.counted_until, now);
        if now.since(last) >= MEMORY || !council.follows(Rule::AddUpSilence) {
            self.voters.clear();
        }
        let led_for = now.since(last.max(elected_at));
        let configuration = &council.record().state.configuration;
        let peers = council.peers().filter(|it| it.heard_at < elected_at);
        let silent = peers.map(|it| it.voter.id).filter(|id| configuration.contains(*id));
        self.voters = silent.map(|id| (id, self.of(id) + led_for)).collect();
    }

    /// For how long the voter with this id has been silent; zero if it has answered in the present term.
    pub(super) fn of(&self, id: u64) -> Duration {
        self.voters.iter().find(|(it, _)| *it == id).map_or(Duration::ZERO, |(_, time)| *time)
    }
}
