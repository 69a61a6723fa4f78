//! Whether a node that has just started could vote. A rolling update has to stop at a node that could not, because it
//! would replace all voters by such nodes. A later fault does not count: it must not take a fleet out of service.

use midge::council::{Constants, Now, Version};
use midge::{Duration, Instant, Node, TimeWindow};

/// A node may begin with an outdated lease, and without news of its seeds. It has learned of both after this time.
const TRIAL_TIME: Duration = Duration::from_secs(60);

/// News of other outsiders can displace that of a seed. So a node still counts as kept apart for this long.
const NEWS_GAP: Duration = Duration::from_secs(10);

/// A condition that is met for good once it has held for [`TRIAL_TIME`].
#[derive(Debug)]
struct Trial {
    failed_at: Instant,
    is_passed: bool,
}

impl Trial {
    const fn new(now: Instant) -> Self {
        Self { failed_at: now, is_passed: false }
    }

    fn note(&mut self, now: Instant, holds: bool) {
        if !holds {
            self.failed_at = now;
        }
        self.is_passed = now.since(self.failed_at) >= TRIAL_TIME;
    }
}

#[derive(Debug)]
pub(super) struct Fitness {
    /// The narrowest window of true time since the agent's start.
    best_window: Option<TimeWindow>,
    /// The versions of the known constants and of the record.
    versions: [Version; 2],
    /// The constants with the shortest lease that the node has had with these versions. Members that know no leader may
    /// tell of a longer lease than a version has, but never of a shorter one.
    pub(super) constants: Constants,
    /// The node knows a leader, and `best_window` fits the lease.
    clock: Trial,
    /// The node has joined, and nothing keeps it apart from a council. A known leader proves that at once. A known
    /// council does not, because it may be from the disk.
    network: Trial,
    /// Until then, the node counts as kept apart from a council.
    apart_until: Instant,
    /// Since the agent's start, the node has known a council, or a member that remembers one.
    has_found_council: bool,
}

impl Fitness {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            best_window: None,
            versions: [Version::ZERO; 2],
            constants: Constants::NONE,
            clock: Trial::new(now),
            network: Trial::new(now),
            apart_until: Instant::ZERO,
            has_found_council: false,
        }
    }

    /// Call this after each input of the node.
    pub(super) fn note<const N: usize>(&mut self, clocks: &Now, node: &Node<N>) {
        let now = clocks.mono;
        let knows_leader = || node.leader(now, None).leader.is_some();
        if !self.clock.is_passed {
            // The council does not use a window that begins before 1970.
            let window = clocks.window.filter(|window| window.earliest_ns() > 0);
            let windows = [self.best_window, window].into_iter().flatten();
            self.best_window = windows.min_by_key(|window| window.width_ns());
            let state = &node.council().record().state;
            self.note_constants([node.past().constants.id, state.id], state.constants);
            self.clock.note(now, knows_leader() && !self.lacks_clock(now, node));
        }
        self.has_found_council |= node.has_heard_of_council();
        if !self.network.is_passed {
            if is_kept_apart(node) {
                self.apart_until = now + NEWS_GAP;
            }
            self.network.note(now, node.status().joined && now >= self.apart_until);
            self.network.is_passed |= knows_leader();
        }
    }

    fn note_constants(&mut self, versions: [Version; 2], constants: Constants) {
        let is_dated = versions != [Version::ZERO; 2];
        if !is_dated || versions != self.versions || constants.lease_ms < self.constants.lease_ms {
            (self.versions, self.constants) = (versions, constants);
        }
    }

    /// A passed trial freezes the window and the constants, so the result then stays `false`.
    fn lacks_clock<const N: usize>(&self, now: Instant, node: &Node<N>) -> bool {
        let best = Now { mono: now, window: self.best_window };
        node.council().lacks_clock_for(&best, &self.constants)
    }

    /// See [`VotingStatus::awaits_clock`](crate::api::VotingStatus::awaits_clock).
    pub(super) fn awaits_clock<const N: usize>(&self, now: Instant, node: &Node<N>) -> bool {
        self.lacks_clock(now, node) && (node.council().has_vote() || node.is_spare())
    }

    /// See [`VotingStatus::awaits_council`](crate::api::VotingStatus::awaits_council). `has_claim_command` = the agent
    /// has `--bootstrap-cmd`, so its fleet is meant to have a council.
    pub(super) fn awaits_council<const N: usize>(
        &self,
        now: Instant,
        node: &Node<N>,
        has_claim_command: bool,
    ) -> bool {
        let lacks_council = has_claim_command && !self.has_found_council;
        (lacks_council || !self.network.is_passed && now < self.apart_until)
            && !node.declines_vote()
    }
}

/// A cluster may need no council, and have the name of another one. So only its seeds count, unless this node founds.
fn is_kept_apart<const N: usize>(node: &Node<N>) -> bool {
    node.is_kept_from_seed()
        || node.is_founding() && (node.awaited_outsider().is_some() || node.has_plain_council())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longer_lease_counts_only_with_another_version() {
        let version = |seq| [Version { seq, ..Version::ZERO }, Version::ZERO];
        let mut fitness = Fitness::new(Instant::ZERO);
        for (seq, lease_ms, expected_ms) in [
            (0, 2_000, 2_000),
            (1, 4_000, 4_000),
            (1, 1_000, 1_000),
            (1, 4_000, 1_000),
            (2, 3_000, 3_000),
        ] {
            fitness.note_constants(version(seq), Constants { lease_ms, ..Constants::DEFAULT });
            assert_eq!(fitness.constants.lease_ms, expected_ms, "{lease_ms} ms in version {seq}");
        }
    }

    #[test]
    fn trial_begins_anew_after_a_failure_or_a_pause_that_ends_with_one() {
        let mut trial = Trial::new(Instant::ZERO);
        for (seconds, holds, is_passed) in
            [(59, true, false), (200, false, false), (259, true, false), (260, true, true)]
        {
            trial.note(Instant::ZERO + Duration::from_secs(seconds), holds);
            assert_eq!(trial.is_passed, is_passed, "after {seconds} s");
        }
    }
}
