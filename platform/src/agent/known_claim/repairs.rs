//! When a member has to write the claim for its council, and what it writes: the entry may be missing or outdated, or
//! may lack the mark.

use midge::council::{ClaimMark, Council, Role, Version, is_recovered};
use midge::{Instant, Node};

use super::unmarked_recovery::Unmarked;
use super::{KnownClaim, Standing};
use crate::agent::claim_entry::{Entry, NO_ENTRY};

/// A voter tries this often to hide the founder's id. With the pause after a failure, that takes about five minutes.
const MARK_ATTEMPTS: u8 = 60;

/// What this node has to do about an entry that shows a removal. Only an elected node has to do anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PartInRemoval {
    None,
    Rises,
    Clears,
}

impl KnownClaim {
    /// The entry that a member of this council writes if the store has none, and the outdated entry that it may also
    /// replace. `None` if the node knows no council.
    pub(in crate::agent) fn restoration<const N: usize>(
        &self,
        node: &Node<N>,
    ) -> Option<(Entry, Entry)> {
        let council = node.council();
        let claimant = council.claimant()?;
        let is_offer_of_voter = !council.is_of_first_release()
            && !council.has_claimant(self.entry.founder)
            && council.record().state.configuration.contains(self.entry.founder);
        // The claim was also missing when this node, or another voter, made its own.
        let shows_removal = self.standing != Standing::Outdated
            || self.is_unused_offer(self.entry.founder, council)
            || is_offer_of_voter
            || ClaimMark::shows_removal(self.entry.founder) && !council.may_clear_removal();
        let founder = match node.mark_to_write() {
            None => claimant,
            Some(mark) if shows_removal => mark.written_after_removal(claimant),
            Some(mark) => mark.written_into(claimant),
        };
        let outdated = if self.is_outdated() { self.entry } else { NO_ENTRY };
        // The reading of an unrepaired entry may be old. So this run only finds out whether somebody has removed it.
        let replaces = if self.standing == Standing::Outdated { outdated } else { NO_ENTRY };
        // Only a command that has ended a council is known to accept an entry of two words.
        let known = self.predecessor.filter(|it| !it.is_founded_by(founder) && !it.is_inferred());
        let ended = known.into_iter().chain(outdated.ended).max_by_key(|it| it.term);
        Some((Entry { founder, ended }, replaces))
    }

    /// The program has failed. The store may not allow it to replace an entry, so the next run only reads that.
    pub(in crate::agent) fn note_failure(&mut self, council: &Council) {
        let lacks_mark = council.has_claimant(self.entry.founder) && self.entry.mark().is_none();
        if lacks_mark && self.standing == Standing::Outdated && self.failed_marks < MARK_ATTEMPTS {
            (self.standing, self.failed_marks) = (Standing::Fitting, self.failed_marks + 1);
            self.own_mark = None;
        }
    }

    /// Whether the entry lets another council lead beside this one, because the program has not replaced it: it lacks
    /// the mark of a recovery, or names no founder. An operator may still give the program the right to do so.
    pub(in crate::agent) fn needs_late_repair(&self, council: &Council) -> bool {
        self.standing == Standing::Unrepaired
            && (is_recovered(council.record().cluster) || self.entry.founder == 0)
            // This node may have read the entry before it got its vote.
            || Unmarked::of(council, self.entry).is_some()
    }

    /// Whether the entry lacks the mark of this council, and the council cannot write that yet.
    pub(in crate::agent) fn awaits_commit(&self, council: &Council) -> bool {
        self.standing == Standing::Outdated
            && council.has_claimant(self.entry.founder)
            && may_mark(council)
            && council.settled_mark().is_none()
    }

    /// Whether this node has got a mark to write since its last reading, and the entry lacked it. Or whether the node
    /// has to do more about a removal now.
    pub(in crate::agent) fn may_have_new_mark<const N: usize>(&self, node: &Node<N>) -> bool {
        let council = node.council();
        let marked = self.entry.mark().filter(|_| council.has_claimant(self.entry.founder));
        due_mark(node).is_some_and(|mark| ![self.own_mark, marked].contains(&Some(mark)))
            || self.standing == Standing::Fitting && self.has_to_hide_founder(node)
            || self.part_in_removal(council) > self.part_in_removal
    }

    /// Whether the entry is [due to this council](is_due_to_council), and this node has not found that at its last
    /// reading. It learns the ids of the members only after a while.
    pub(in crate::agent) fn may_be_renewed<const N: usize>(
        &self,
        now: Instant,
        node: &Node<N>,
    ) -> bool {
        let founder = self.entry.founder;
        !self.is_outdated()
            && founder != 0
            && !node.council().has_claimant(founder)
            && is_due_to_council(now, node, founder)
    }

    /// Compares the mark with that of this node. The entry names the founder of its council.
    pub(super) fn standing_of_own<const N: usize>(&self, node: &Node<N>) -> Standing {
        let council = node.council();
        // The entry of the founder itself stands for the first generation of its council.
        let unmarked =
            if is_recovered(council.record().cluster) { 0 } else { node.first_term().generation() };
        let generation = self.entry.mark().map_or(unmarked, ClaimMark::generation);
        if self.entry.replaces(council.mark()) {
            Standing::Replaced
        } else if may_mark(council)
            && (generation < council.mark().generation()
                || self.has_to_hide_founder(node)
                || self.part_in_removal(council) == PartInRemoval::Clears)
            || node.mark_for_old_leader().is_some_and(|mark| generation < mark.generation())
        {
            Standing::Outdated
        } else {
            Standing::Fitting
        }
    }

    /// Whether this node has to replace the founder's id in the entry by the first mark. Otherwise a snapshot of the
    /// founder's disk from before the founding could use the claim again, and voters of an earlier council might take
    /// it for their own. That is no reason to delay a leader, or to try for ever.
    fn has_to_hide_founder<const N: usize>(&self, node: &Node<N>) -> bool {
        let council = node.council();
        council.has_claimant(self.entry.founder)
            && self.entry.mark().is_none()
            && may_mark(council)
            && council.committed() != Version::ZERO
            && self.failed_marks < MARK_ATTEMPTS
            && node.end_check_since().is_none()
    }

    pub(super) fn part_in_removal(&self, council: &Council) -> PartInRemoval {
        if !ClaimMark::shows_removal(self.entry.founder) || council.role() != Role::Leader {
            PartInRemoval::None
        } else if council.may_clear_removal() {
            PartInRemoval::Clears
        } else {
            PartInRemoval::Rises
        }
    }
}

/// Whether a claim with the `founder` of another origin belongs to the council of this node all the same: the first
/// release has made it for this council, or its own council has merged into this one.
pub(super) fn is_due_to_council<const N: usize>(
    now: Instant,
    node: &Node<N>,
    founder: u64,
) -> bool {
    node.has_voter_as_founder(now, founder) || node.has_absorbed(now, founder)
}

/// The mark that this node has to write unless the claim has it already.
pub(super) fn due_mark<const N: usize>(node: &Node<N>) -> Option<ClaimMark> {
    node.council().settled_mark().or_else(|| node.mark_for_old_leader())
}

fn may_mark(council: &Council) -> bool {
    council.has_vote() && council.has_council()
}
