//! When a node that knows a council reads the founding claim again: the council may have ended, or somebody may have
//! changed the claim.

use log::Level;
use midge::council::{LONGEST_WATCH_GAP, Role};
use midge::{Duration, Instant, Node};

use super::FoundingClaim;
use crate::agent::known_claim::Standing;
use crate::logger::say;

/// A voter that has no reading by this time forgets its council. Nodes that go on asking for the claim can wait.
const DOUBT_TIME: Duration = Duration::from_secs(10);

/// The shortest [`patience`] of a node.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);

/// A node adds up to this many milliseconds to [`PATIENCE`], depending on its id.
const PATIENCE_JITTER_MS: u64 = 5_000;

const _: () = assert!(
    PATIENCE.as_millis() + PATIENCE_JITTER_MS <= LONGEST_WATCH_GAP.as_millis(),
    "a leader that watches the claim has to read it this often"
);

/// A node reads a claim that shows a removal again for this long. The leader may be unable to clear it.
const REMOVAL_TIME: Duration = Duration::from_secs(300);

/// A voter repeats a [needed repair](crate::agent::known_claim::KnownClaim::needs_late_repair) this often.
const REPAIR_PAUSE: Duration = Duration::from_secs(30);

/// While members join, a voter reads the claim at most this often.
const JOIN_PAUSE: Duration = Duration::from_secs(5);

/// Why the council of this node may have ended. Then the node reads the claim.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Doubts {
    /// The council has had no leader for a while.
    pub(super) lacks_leader: bool,
    /// A member belongs to another council. After a forced recovery, voters may have missed that their council has
    /// ended.
    pub(super) hears_other: bool,
    /// See [`Node::is_asked_for_claim`].
    pub(super) is_asked: bool,
}

impl FoundingClaim {
    /// Checks whether the council of this node may have ended. Returns `true` if this has changed, so that the program
    /// has to run at once.
    pub(super) fn update_doubts<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        council_since: Instant,
    ) -> bool {
        if !node.may_have_leader(now) {
            self.removal_since = self.removal_since.map(|_| now);
        }
        let is_unconfirmed = self.needs_confirmation(now, node, council_since);
        let was_unconfirmed = core::mem::replace(&mut self.is_unconfirmed, is_unconfirmed);
        let was_unread = core::mem::replace(&mut self.is_unread, node.end_check_since().is_some());
        let is_awaited = self.is_unread && node.inquires_since().is_some();
        let was_awaited = core::mem::replace(&mut self.is_awaited, is_awaited);
        let leads = || node.leader(now, None).leader == Some(node.status().own.address);
        if was_awaited && !is_awaited && leads() {
            let note = "--bootstrap-cmd has not read the claim in time, or the claim is that of another cluster. This node no longer waits, so it may lead although its cluster has ended. It asks again until it has an answer";
            say(Level::Warn, format_args!("bootstrap_claim=unknown note=\"{note}\""));
        }
        let doubts = Doubts {
            lacks_leader: self.lacks_leader(now, node),
            hears_other: node.other_council().is_some() || node.hears_former_council(now),
            is_asked: node.is_asked_for_claim(now),
        };
        let before = core::mem::replace(&mut self.doubts, doubts);
        if doubts.is_asked && !before.is_asked {
            self.asked_at = now;
        }
        self.is_doubted = doubts.is_asked && now.since(self.asked_at) < DOUBT_TIME;
        doubts.lacks_leader && !before.lacks_leader
            || doubts.hears_other && !before.hears_other
            || doubts.is_asked && !before.is_asked
            || is_awaited && !was_awaited
            || self.is_unread && !was_unread
            || is_unconfirmed && !was_unconfirmed
    }

    /// Whether this node has to read the claim, although its council has a leader.
    fn needs_confirmation<const N: usize>(
        &self,
        now: Instant,
        node: &Node<N>,
        council_since: Instant,
    ) -> bool {
        // An earlier leader may have begun to lead without the claim, and all nodes that knew this may be gone.
        let is_unread = self.read_at < council_since
            || self.known.may_have_new_mark(node)
            || self.known.may_be_renewed(now, node);
        let may_be_from_backup = match self.known.predecessor {
            // A member that has joined after the store was restored does not know the last end. It could take the
            // founder of that council for a new one. So the voters repair the claim, ...
            Some(_) => {
                node.council().has_vote()
                    && self.read_at < self.joined_at
                    && now.since(self.read_at) >= JOIN_PAUSE
            }
            // ... and the member learns the last end from it.
            None => self.known.standing == Standing::Foreign && self.known.entry.ended.is_some(),
        };
        // The leader may have missed the news of a removal. Each reading repeats it.
        let awaits_rise = self.removal_since.is_some_and(|at| now.since(at) < REMOVAL_TIME);
        let awaits_mark = node.council().awaits_late_mark() && self.known.confirms(node.council());
        // An operator may have removed a claim that another council had. And this node may lead by now.
        let may_have_changed = (awaits_rise
            || awaits_mark
            || self.known.loss(node).is_some()
            || node.has_read_of_replaced_leader(now))
            && now.since(self.read_at) >= patience(node);
        // The founder may still found a council, and mark the claim then. Mostly it is that of this council, and gone.
        let age = self.read_at.since(council_since);
        let may_get_mark = node.council().role() == Role::Leader
            && self.known.names_unknown_founder(node)
            && now.since(self.read_at) >= patience(node).max(age.scale(1, 4));
        // The leader may have no program. And a voter has to know of the mark before it is elected.
        let may_repair = node.council().has_vote() || node.mark_for_old_leader().is_some();
        let repeats_repair = may_repair
            && self.known.needs_late_repair(node.council())
            && now.since(self.read_at) >= REPAIR_PAUSE;
        let is_outdated = self.known.standing == Standing::Outdated || repeats_repair;
        (is_unread || may_be_from_backup || may_have_changed || may_get_mark || is_outdated)
            && node.council().claimant().is_some()
            && node.may_have_leader(now)
    }

    /// For how long this node has known or heard of a council without a leader.
    pub(in crate::agent) fn time_without_leader(&self, now: Instant) -> Option<Duration> {
        self.leaderless_since.map(|since| now.since(since))
    }

    /// Whether there has been a council without a leader for so long that this node has to read the claim.
    pub(super) fn lacks_leader<const N: usize>(&self, now: Instant, node: &Node<N>) -> bool {
        self.time_without_leader(now).is_some_and(|time| time >= patience(node))
    }
}

/// After this time, a node reads the claim if it knows no leader, or if another council had the claim. The time differs
/// between nodes, so that they do not all read it at once.
fn patience<const N: usize>(node: &Node<N>) -> Duration {
    PATIENCE + Duration::from_millis(node.status().own.id % PATIENCE_JITTER_MS)
}
