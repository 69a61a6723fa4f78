//! When the program of `--join-cmd` runs. `docs/programs.md` has the same rules for users.
//!
//! The members that a node knows may be only a part of the cluster: all of them may be new, or have moved, or have
//! missed a forced recovery. So the leader and nodes without a leader go on asking. Other nodes ask only while they are
//! alone, so that a large cluster does not overload the source of the seeds.

use midge::council::Role;
use midge::{Duration, Instant, Node};

use crate::discovery::joining::{is_alone, lacks_leader};

/// A random delay of `n` bits is below 2^n microseconds.
pub(crate) type JitterBits = u32;

/// The usual pause between two runs, and its jitter of up to 16.8 s.
const PAUSE: (Duration, JitterBits) = (Duration::from_secs(60), 24);

/// The pause on a founder, and the longest one on a voter without a leader, with a jitter of up to 2.1 s. The cluster
/// has no leader until these nodes find each other.
const SHORT_PAUSE: (Duration, JitterBits) = (Duration::from_secs(10), 21);

#[derive(Debug)]
pub(crate) struct JoinCommand {
    /// The program has printed a list.
    pub(crate) has_list: bool,
    /// How often the program has run in a row with a [`doubling_pause`].
    runs: u32,
}

impl JoinCommand {
    pub(crate) const NEW: Self = Self { has_list: false, runs: 0 };

    /// Returns whether the program has to run now, and the pause until the next call. `seeks_founders` = the node
    /// still looks for the nodes of `--bootstrap-members`.
    pub(crate) fn plan<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        seeks_founders: bool,
    ) -> (bool, (Duration, JitterBits)) {
        let (leads, has_vote) = (node.kernel().role() == Role::Leader, node.record().has_vote());
        let founds = node.is_founding() || seeks_founders;
        let is_lost = !self.has_list || is_alone(&node.status());
        let lacks_leader = lacks_leader(now, node);
        let goes_on = leads || lacks_leader || founds || node.knows_council() && !self.has_list;
        let is_needed = goes_on || is_lost;
        let pause = if goes_on { doubling_pause(self.runs) } else { PAUSE };
        self.runs = if goes_on { self.runs.saturating_add(1) } else { 0 };
        // A voter that needs no list now has to notice soon when it has lost its leader.
        let is_pressing = founds || has_vote && (!is_needed || lacks_leader);
        let pause = if is_pressing { pause.min(SHORT_PAUSE) } else { pause };
        // A voter that leaves has to find a successor.
        (is_needed && (!node.is_shutting_down() || has_vote && is_lost), pause)
    }
}

/// The program may have failed once, or its source may be out of date. So the first pause is about 2 s, and doubles
/// until it would exceed [`PAUSE`].
const fn doubling_pause(earlier_runs: u32) -> (Duration, JitterBits) {
    match earlier_runs {
        0..5 => (Duration::from_secs(2 << earlier_runs), 19 + earlier_runs),
        _ => PAUSE,
    }
}
