//! An operator may have removed the founding claim of a lost council with greater fencing tokens. So a member that
//! finds no claim writes one that [shows the removal](super::ClaimMark::shows_removal). Only an elected node changes
//! that, in a term of the present time. The section "Ending" of `docs/council.md` has the rules.

use super::local::{NEWS_TIME, RemovalStage};
use super::{Council, Inquiry, Now, Role, Rule, Term};
use crate::time::{Duration, Instant};

impl Council {
    /// Whether this node may replace a claim that [shows a removal](super::ClaimMark::shows_removal) by one that does
    /// not: it is elected, and has taken a term of the present time since it learned of the removal.
    #[must_use]
    pub fn may_clear_removal(&self) -> bool {
        self.role == Role::Leader
            && matches!(self.removal.stage, RemovalStage::Risen | RemovalStage::Settled)
    }

    /// This node or another one has found the removal in a reading that began at `read_at`. Returns whether that is
    /// news.
    pub(crate) fn note_removed_claim(&mut self, now: Instant, read_at: Instant) -> bool {
        if self.removal.stage == RemovalStage::Settled && self.removal.risen_in != self.record.term
        {
            // Another leader may have cleared the last removal.
            self.removal.forget();
        }
        let is_news = self.removal.learn(now, read_at);
        if is_news {
            self.expect_outdated_end(read_at);
        } else if self.role != Role::Leader {
            // The leader may have cleared the removal that this node knew of.
            self.removal.read_at = self.removal.read_at.max(read_at);
        }
        is_news
    }

    /// A reading that began at `read_at` has named this council, and shown no removal. The next one needs another rise.
    pub(crate) fn note_cleared_removal(&mut self, now: Instant, read_at: Instant) {
        let is_cleared = self.may_clear_removal()
            && read_at >= self.removal.known_at
            && self.follows(Rule::RiseAfterEachRemoval);
        if is_cleared || self.removal.is_doubted_before(read_at) {
            self.removal.clear(now);
        }
    }

    /// Handles the removal of which a member has `told`, if any. Returns whether this node has to send its own
    /// [`removal_news`](Self::removal_news): a leader asks the voters for their clocks, and they answer it.
    pub(crate) fn handle_removal(&mut self, now: Instant, told: &Inquiry) -> bool {
        let Inquiry { from, removal: Some(clock), removal_age_ms, .. } = *told else {
            return false;
        };
        let decides =
            self.has_vote() || self.role == Role::Leader || self.inquires_for_old_candidate();
        if !decides || !self.follows(Rule::ShareRemoval) {
            return false;
        }
        let read_at = now - Duration::from_millis(removal_age_ms.into());
        if self.removal.is_cleared_since(read_at) {
            return false;
        }
        if self.reads_before_rise(now) {
            return false;
        }
        let is_news = self.note_removed_claim(now, read_at);
        if self.record.state.configuration.contains(from) {
            self.removal.note_clock(now, from, clock);
        }
        if self.inquiry.is_open() {
            return false;
        }
        if self.role != Role::Leader {
            return self.last_leader().is_some_and(|(leader, ..)| leader.id == from);
        }
        // The sender leaves the claim to this leader. But until the leader rises, the voters only answer its own news.
        if self.participation.checks_end && (is_news || self.removal.stage != RemovalStage::Known) {
            self.inquiry.ask_for_claim(now);
        }
        is_news
    }

    /// A member with a wrong store tells of its own removal again and again, and each rise would restart the leader's
    /// jobs. So a leader that has cleared a removal first reads the claim itself. Returns whether it waits for that.
    fn reads_before_rise(&mut self, now: Instant) -> bool {
        let leads = self.role == Role::Leader && !self.inquiry.is_open();
        let waits = leads
            && self.removal.is_cleared()
            && self.follows(Rule::ReadBeforeFurtherRise)
            && self.removal.doubt(now);
        if waits {
            self.inquiry.ask_for_claim_since(now, self.removal.doubted_at.unwrap_or(now));
        }
        waits
    }

    /// A section that tells of the removal if this node knows of one, and of nothing else.
    pub(super) fn known_removal(&self, now: Instant) -> Inquiry {
        match self.removal.stage {
            RemovalStage::Unknown => {
                Inquiry::without_news(self.record.cluster, self.settings.me.id)
            }
            _ => self.removal_news(now),
        }
    }

    /// What this node tells of the removal outside an inquiry.
    pub(crate) fn removal_news(&self, now: Instant) -> Inquiry {
        Inquiry {
            reads_claim: true,
            removal: Some(self.least_term),
            removal_age_ms: now.millis_since(self.removal.read_at),
            ..Inquiry::without_news(self.record.cluster, self.settings.me.id)
        }
    }

    /// Whether this elected node must not begin to lead in its present term. A node that already leads goes on.
    pub(super) fn has_to_rise(&self) -> bool {
        self.removal.stage == RemovalStage::Known && self.inquiry.is_open()
    }

    /// Whether this elected node keeps its leadership until then. It may be the only one that can read the claim.
    pub(super) fn rises_before_handover(&self) -> bool {
        self.has_to_rise() && self.follows(Rule::RiseBeforeHandover)
    }

    /// Whether this node has to rise, and waits for no further readings of the claim, because a member has finished
    /// one. They could delay the rise, and with it a handover, until the cloud kills this node.
    pub(crate) fn rises_without_readings(&self) -> bool {
        self.has_to_rise() && self.has_reading()
    }

    /// Until when this elected node waits for the clocks of the other voters; zero if it does not wait.
    pub(super) fn awaits_clocks_until(&self) -> Instant {
        let mut voters = self.record.state.configuration.voters();
        let lacks_clock = |id| id != self.settings.me.id && !self.removal.has_clock(id);
        let waits =
            self.removal.stage == RemovalStage::Known && voters.any(|it| lacks_clock(it.id));
        if waits { self.removal.known_at + NEWS_TIME } else { Instant::ZERO }
    }

    /// Takes a term of the present time if this elected node has to, and would otherwise lead. Until then, it may hear
    /// of a recovered council that lives. It has to join that council, and must not become its successor.
    pub(super) fn rise_after_removal(&mut self, now: &Now) {
        // The mark would no longer replace a council that has risen into its generation.
        let is_replaced = self.told_claim().is_some_and(|it| self.is_replaced_in(it.founder));
        let waits = is_replaced && self.follows(Rule::JudgeMarkBeforeRise)
            || self.awaits_news(now.mono)
            || self.is_checking_end() && !self.has_reading()
            || now.mono < self.awaits_clocks_until();
        // A council that has led with the claim has hardly missed greater tokens.
        let has_low_token = self.is_before_first_lease()
            || self.inquiry.is_open()
            || self.inquiry.was_unchecked_after(self.removal.read_at - NEWS_TIME);
        if waits || self.term_after_removal(now).is_some() && !self.prepare_rise(now, has_low_token)
        {
            return;
        }
        if let Some(first) = self.take_term_after_removal(now) {
            self.start_election_from(now, first);
            self.removal.risen_in = self.record.term;
        }
    }

    /// Returns the [term after a removal](Self::term_after_removal) once. The caller has to enter it.
    pub(super) fn take_term_after_removal(&mut self, now: &Now) -> Option<Term> {
        let first = self.term_after_removal(now);
        if self.removal.stage == RemovalStage::Known {
            (self.removal.stage, self.removal.risen_in) = (RemovalStage::Risen, self.record.term);
        }
        first
    }

    /// The term that this node has to enter because of a removal, if any.
    pub(super) fn term_after_removal(&self, now: &Now) -> Option<Term> {
        if self.removal.stage != RemovalStage::Known {
            return None;
        }
        // The generation of this council may be ahead of the clocks, and a founder may have taken it from the mark.
        let present = self.removal.median_term(now.mono, self.least_term);
        let first = present.max(self.record.term.with_number_at_least(present));
        (self.record.term < first && self.follows(Rule::RiseAfterRemoval)).then_some(first)
    }

    /// This node leads. It has to clear the removal, of which it may only have been told.
    pub(super) fn settle_removal(&mut self, now: Instant) {
        if self.removal.stage == RemovalStage::Risen {
            if self.participation.checks_end {
                self.inquiry.ask_for_claim(now);
            }
            (self.removal.stage, self.removal.risen_in) = (RemovalStage::Settled, self.record.term);
        }
    }

    /// An inquiry begins, and the claim may have changed since the last one. But if this node has not led yet in the
    /// term to which it has risen, a slow disk has made the last inquiry lapse. The node must not rise again and again.
    pub(super) fn forget_removal(&mut self) {
        if self.removal.stage != RemovalStage::Risen || self.removal.risen_in != self.record.term {
            self.removal.forget();
        }
    }
}
