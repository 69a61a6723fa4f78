//! When the program of `--join-cmd` runs. `docs/programs.md` has the same rules for users.
//!
//! The members that a node knows may be only a part of the cluster: all of them may be new, or have moved, or have
//! missed a forced recovery. So the leader and nodes without a leader go on asking. Other nodes ask only while they are
//! alone or in an inquiry, so that a large cluster does not overload the source of the seeds.

use midge::council::Role;
use midge::{Duration, Instant, Node};

use super::joining::{is_alone, is_in_a_hurry, lacks_leader};
use super::pauses::{ASK_PAUSE, JitterBits, MEMBER_PAUSE, SHORTEST_PAUSE, doubling_pause};
use crate::seeds::{Seeds, Source};

/// The pause on a founder, and the longest one on a voter without a leader, with a jitter of up to 2.1 s. The cluster
/// has no leader until these nodes find each other.
const SHORT_PAUSE: (Duration, JitterBits) = (Duration::from_secs(10), 21);

#[derive(Debug)]
pub(super) struct JoinCommand {
    /// The program has to print a list in a run that starts at this instant or later. `None` = it has done so.
    wanted_since: Option<Instant>,
    /// How often the program has run in a row with a [`doubling_pause`].
    runs: u32,
}

impl JoinCommand {
    pub(super) const NEW: Self = Self { wanted_since: Some(Instant::ZERO), runs: 0 };

    const fn has_list(&self) -> bool {
        self.wanted_since.is_none()
    }

    /// Whether the program still has to print a present list.
    pub(super) fn awaits_list(&self, seeds: &Seeds) -> bool {
        !self.has_list() || !seeds.has_hosts(Source::Command)
    }

    /// Notes the list of a run that started at this instant.
    pub(super) fn note_list(&mut self, started_at: Instant) {
        self.wanted_since = self.wanted_since.filter(|since| started_at < *since);
    }

    /// Notes that earlier lists may be out of date.
    pub(super) const fn ask_again(&mut self, now: Instant) {
        *self = Self { wanted_since: Some(now), runs: 0 };
    }

    /// Returns whether the program has to run now, and the pause until the next call. `awaits_founders` = the node
    /// still looks for the nodes of `--bootstrap-members`.
    pub(super) fn plan<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        seeds: &Seeds,
        awaits_founders: bool,
    ) -> (bool, (Duration, JitterBits)) {
        let leads = node.council().role() == Role::Leader;
        let is_alone = is_alone(&node.status());
        let lacks_leader = lacks_leader(now, node);
        let goes_on = leads || lacks_leader || node.knows_council() && !self.has_list();
        let is_needed = goes_on || !self.has_list() || is_alone || node.awaited_seeds().is_some();
        let pause = if node.is_founding() || awaits_founders {
            SHORT_PAUSE
        } else if is_in_a_hurry(now, node) && self.awaits_list(seeds) {
            if node.council().has_vote() { SHORTEST_PAUSE } else { MEMBER_PAUSE }
        } else {
            let pause = if goes_on { doubling_pause(self.runs) } else { ASK_PAUSE };
            self.runs = if goes_on { self.runs.saturating_add(1) } else { 0 };
            // A voter that needs no list now has to notice soon when it has lost its leader.
            let is_pressing = node.council().has_vote() && (!is_needed || lacks_leader);
            if is_pressing { pause.min(SHORT_PAUSE) } else { pause }
        };
        // A voter that leaves has to find a successor, or to hear that it has one.
        let lacks_successor = node.council().may_be_voter() && (!self.has_list() || is_alone);
        let inquires = node.inquires_since().is_some();
        (is_needed && (!node.is_shutting_down() || lacks_successor || inquires), pause)
    }
}
