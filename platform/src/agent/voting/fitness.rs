//! Whether a node that has just started could vote. A rolling update has to stop at a node that could not, because it
//! would replace all voters by such nodes. A later fault does not count: it must not take a fleet out of service.

use midge::council::{Constants, Now, Version};
use midge::{Instant, Node, TimeWindow};

#[derive(Debug)]
pub(super) struct Fitness {
    /// The narrowest window of true time since the agent's start.
    best_window: Option<TimeWindow>,
    /// The versions of the known constants and of the record.
    versions: [Version; 2],
    /// The constants with the shortest lease that the node has had with these versions. Members that know no leader
    /// may tell of a longer lease than a version has, but never of a shorter one.
    pub(super) constants: Constants,
    /// Since the agent's start, the node has known a council, or a member that remembers one.
    has_found_council: bool,
}

impl Fitness {
    pub(super) const fn new() -> Self {
        Self {
            best_window: None,
            versions: [Version::ZERO; 2],
            constants: Constants::NONE,
            has_found_council: false,
        }
    }

    /// Call this after each input of the node.
    pub(super) fn note<const N: usize>(&mut self, now: &Now, node: &Node<N>) {
        // The council does not use a window that begins before 1970.
        let window = now.window.filter(|window| window.earliest_ns() > 0);
        let windows = [self.best_window, window].into_iter().flatten();
        self.best_window = windows.min_by_key(|window| window.width_ns());
        let state = &node.council().record().state;
        self.note_constants([node.past().constants.id, state.id], state.constants);
        self.has_found_council |= node.knows_council() || node.remembering_member().is_some();
    }

    fn note_constants(&mut self, versions: [Version; 2], constants: Constants) {
        let is_dated = versions != [Version::ZERO; 2];
        if !is_dated || versions != self.versions || constants.lease_ms < self.constants.lease_ms {
            (self.versions, self.constants) = (versions, constants);
        }
    }

    /// See [`VotingStatus::awaits_clock`](crate::api::VotingStatus::awaits_clock).
    pub(super) fn awaits_clock<const N: usize>(&self, now: Instant, node: &Node<N>) -> bool {
        let best = Now { mono: now, window: self.best_window };
        let council = node.council();
        council.lacks_clock_for(&best, &self.constants) && (council.has_vote() || node.is_spare())
    }

    /// See [`VotingStatus::awaits_council`](crate::api::VotingStatus::awaits_council). `has_claim_command` = the agent
    /// has `--bootstrap-cmd`, so its fleet is meant to have a council.
    pub(super) fn awaits_council<const N: usize>(
        &self,
        node: &Node<N>,
        has_claim_command: bool,
    ) -> bool {
        if self.has_found_council || node.declines_vote() {
            return false;
        }
        if node.is_founding() && (node.awaited_outsider().is_some() || node.has_plain_council()) {
            return true;
        }
        // A cluster may need no council, and have the name of another one. So only its own seeds count.
        let sources =
            [node.outsider_with_leader().map(|it| it.source), node.plain_council_source()];
        has_claim_command || sources.iter().flatten().any(|it| node.status().seeds.contains(it))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longer_lease_counts_only_with_another_version() {
        let version = |seq| [Version { seq, ..Version::ZERO }, Version::ZERO];
        let mut fitness = Fitness::new();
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
}
