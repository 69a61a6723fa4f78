//! An operator may have removed the founding claim of a lost council with greater fencing tokens. So a member that
//! finds no claim writes zeros instead of a mark, and only an elected node replaces them, in a term of the present
//! time. The section "Ending" of `docs/council.md` has the rules.

use super::{Council, Inquiry, Now, Role, Rule, Term};

/// The terms that two nodes take from their clocks count as the same if they differ by no more seconds than this.
/// Otherwise each member that reads the claim a little later would cause another election.
const CLOCK_TOLERANCE_SECS: u64 = 60;

/// A node does not believe a term of another node that is more than a year ahead of its own clock.
const AHEAD_MAX_SECS: u64 = 366 * 24 * 3_600;

impl Council {
    /// Whether this node may replace the [zeros](super::ClaimMark::shows_removal) in the founding claim by its mark: it
    /// is elected, knows of the removal, and has a term that is no earlier.
    #[must_use]
    pub fn may_replace_zeros(&self) -> bool {
        let has_risen = self.inquiry.removal_term().is_some_and(|term| self.record.term >= term);
        self.role == Role::Leader && (has_risen || !self.follows(Rule::RiseAfterRemoval))
    }

    /// This node has found zeros in the claim.
    pub(crate) fn note_removed_claim(&mut self) {
        if self.inquiry.removal_term().is_none() {
            self.set_removal_term(self.least_term);
        }
    }

    /// Another member knows of a removal, and its clock showed the time of the term `told` then.
    pub(super) fn handle_removal(&mut self, now: &Now, told: Term) {
        let is_open = self.inquiry.is_open();
        if !is_open && self.role != Role::Leader || !self.follows(Rule::ShareRemoval) {
            return;
        }
        let is_later = |term: Term, than: Term, secs| term.number() > than.number() + secs;
        let own = self.least_term;
        let told = if is_later(told, own, AHEAD_MAX_SECS) { own } else { told };
        match self.inquiry.removal_term() {
            None if is_later(own, told, CLOCK_TOLERANCE_SECS) => self.set_removal_term(own),
            None => self.set_removal_term(told),
            Some(known) if is_open && is_later(told, known, CLOCK_TOLERANCE_SECS) => {
                self.set_removal_term(told);
            }
            Some(_) => {}
        }
        if !is_open && self.participation.checks_end {
            // The sender leaves the zeros to this leader.
            self.inquiry.ask_for_claim(now.mono);
        }
    }

    fn set_removal_term(&mut self, term: Term) {
        if self.follows(Rule::RiseAfterRemoval) {
            self.inquiry.set_removal_term(term);
        }
    }

    /// What this node tells a leader of the removal, outside an inquiry.
    pub(crate) fn removal_news(&self) -> Inquiry {
        Inquiry {
            cluster: self.record.cluster,
            from: self.settings.me.id,
            age_ms: 0,
            is_asking: false,
            is_seeking: false,
            reads_claim: true,
            knows_seeker: false,
            removal: self.inquiry.removal_term(),
        }
    }

    /// Whether this node must not lead in its present term, because the claim was removed.
    pub(super) fn has_to_rise(&self) -> bool {
        self.inquiry.removal_term().is_some_and(|term| self.record.term < term)
    }

    /// Takes a term of the present time if this elected node has to, and would otherwise lead. Until then, it may hear
    /// of a recovered council that lives. It has to join that council, and must not become its successor.
    pub(super) fn rise_after_removal(&mut self, now: &Now) {
        let is_due = self.has_to_rise() && !self.awaits_news(now.mono) && !self.is_checking_end();
        if let Some(term) = self.inquiry.removal_term().filter(|_| is_due) {
            self.start_election_from(now, term.greatest_parts(self.least_term));
        }
    }
}
