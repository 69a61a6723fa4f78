//! Voters may return, and find that an operator has removed the founding claim. It may have been that of a lost council
//! with greater fencing tokens. So they lead only in a term of the present time. The section "Ending" of
//! `docs/council.md` has the rules.

use super::{Council, Now, Role, Rule};
use crate::time::Instant;

impl Council {
    /// Whether the fencing tokens of this council may be below those of a lost one, if the founding claim is missing.
    /// Then this node writes [zeros](super::ClaimMark::shows_removal) instead of a mark, and does not replace them. They
    /// show the removal to the elected node.
    #[must_use]
    pub fn keeps_zeros(&self, now: Instant) -> bool {
        let constants = &self.record.state.constants;
        let has_returned = self.end_check_since().is_some()
            || self.has_vote() && self.attendance.may_have_missed_a_recovery(now, constants);
        let has_risen =
            self.role == Role::Leader && self.inquiry.knows_removal() && !self.has_to_rise();
        self.has_to_rise() && self.role == Role::Leader
            || has_returned && !has_risen && self.record.term < self.least_term
    }

    /// This node or another member has found in an inquiry that the claim was removed.
    pub(crate) fn note_removed_claim(&mut self) {
        if self.follows(Rule::RiseAfterRemoval) {
            self.inquiry.note_removal(self.least_term);
        }
    }

    /// Whether this node must not lead in its present term, because the claim was removed.
    pub(super) fn has_to_rise(&self) -> bool {
        self.record.term < self.inquiry.removal_term()
    }

    /// Takes a term of the present time if this elected node has to, and would otherwise lead. Until then, it may hear
    /// of a recovered council that lives. It has to join that council, and must not become its successor.
    pub(super) fn rise_after_removal(&mut self, now: &Now) {
        if self.has_to_rise() && !self.awaits_news(now.mono) && !self.is_checking_end() {
            let first = self.inquiry.removal_term().with_number_at_least(self.least_term);
            self.start_election_from(now, first);
        }
    }
}
