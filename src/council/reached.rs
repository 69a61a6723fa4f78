//! The latest term that a node's council has reached. Its generation decides how councils are related.
//!
//! The record does not show that term. Its version may be old, and its own term may come from an election that nobody
//! has won, from an ended council, or from a founding that the node has given up.

use super::{Announcement, Council, OfCouncil, Rule, Term, Version};
use crate::address::Address;

impl Council {
    /// The latest term that this node's council has reached, as far as the node knows; zero if it knows of none.
    pub(crate) fn reached_term(&self) -> Term {
        if self.guesses_generation() {
            return Term::ZERO;
        }
        self.noted_term().max(self.record.state.id.term).max(self.known_constants().id.term)
    }

    /// The same if this `cluster` is that of the node; otherwise zero.
    pub(crate) fn reached_term_of(&self, cluster: u64) -> Term {
        if cluster == self.record.cluster { self.reached_term() } else { Term::ZERO }
    }

    fn noted_term(&self) -> Term {
        self.reached.of(self.record.cluster).unwrap_or(Term::ZERO)
    }

    /// Whether nothing has confirmed or refuted the generation in this node's record, as after a run of the first
    /// release. An earlier version refutes nothing, unless it is that of a live leader.
    pub(super) fn guesses_generation(&self) -> bool {
        let guess = if self.awaits_state() {
            self.record.term.generation()
        } else {
            self.unconfirmed_generation.of(self.record.cluster).unwrap_or(0)
        };
        let known = self.record.state.id.max(self.known_constants().id);
        self.noted_term() == Term::ZERO && guess > known.term.generation()
    }

    /// Call this after a restart, with the stored [`reached_term`](Self::reached_term).
    pub(super) fn restore_reached(&mut self, term: Term) {
        let cluster = self.record.cluster;
        if term == Term::ZERO && !self.can_give_up_recovery() {
            self.unconfirmed_generation = OfCouncil::new(cluster, self.record.term.generation());
        }
        self.note_reached(cluster, term);
    }

    /// Notes that this `cluster` has reached the `term`. Only the node's own council counts.
    pub(crate) fn note_reached(&mut self, cluster: u64, term: Term) {
        let is_own = cluster == self.record.cluster && !self.is_founding();
        if is_own && self.follows(Rule::RememberGeneration) {
            self.reached = OfCouncil::new(cluster, self.reached_term().max(term));
        }
    }

    /// The same for a `term` that may be long past. It does not end a [guess](Self::guesses_generation) that is later.
    pub(crate) fn note_past_term(&mut self, cluster: u64, term: Term) {
        if !self.guesses_generation() || term.generation() >= self.record.term.generation() {
            self.note_reached(cluster, term);
        }
    }

    /// If the disks of the voters are from a backup, their leader may hear of a later generation of its own council.
    /// Then it [rises](Self::continue_rise). With a founding claim it does not, or the mark could no longer replace it.
    pub(super) fn rise_above_reached(&mut self) {
        let term = self.reached_term();
        let is_behind = term.generation() > self.record.term.generation();
        if is_behind && !self.has_claim() && self.announcement().is_some() {
            // A node that has led already may only be cut off, so it checks its quorum first.
            self.leadership.has_low_token |= self.is_before_first_lease();
            // A member does not store each term of a generation.
            let term = term.with_number_at_least(self.least_term);
            self.rise_above(Version { term, seq: 0 });
        }
    }

    /// The announcement of this node at the address `own` while it knows no leader. It has the generation that
    /// the council has reached, so that other nodes find the same [relation](Self::relation_to) as this one. If the
    /// record has another generation, the node announces no version. A node that knows no reached term has to take the
    /// one in its record.
    ///
    /// A node that can still give up its recovery announces the term before that. Otherwise old voters could forget their
    /// state for the recovered council, while this node gives that council up for theirs.
    pub(crate) fn memory(&self, own: Address) -> Announcement {
        let mut memory = Announcement::of_record(self.record(), own);
        let term = match self.recovers_from {
            Some(last) if self.follows(Rule::TellOnlyOfCommittedRecovery) => last,
            _ if self.guesses_generation() => self.record.term,
            _ => self.reached_term(),
        };
        if memory.is_some() && term > Term::ZERO && term.generation() != memory.id.term.generation()
        {
            memory.id = Version { term, seq: 0 };
        }
        memory
    }
}
