//! The mark in the founding claim. The founder's id names all councils of one origin, and the mark says which of them
//! holds the claim. The section "Ending" of `docs/council.md` has the rules.

use super::local::Participation;
use super::relation::is_recovered;
use super::{
    Council, EndedCouncil, Now, Record, Role, Rule, Term, Version, cluster_of_claimant,
    has_origin_of_claim,
};

/// The lower half of an id is a mark if it has all these bits. No node that may found with the claim has such an id.
const PREFIX: u32 = 0xfe00_0000;

/// A mark lacks this bit while it shows a removal of the claim.
const CLEARED: u32 = 1 << 24;

/// The generation has the lowest bits of a mark. The recovery has those between the generation and [`CLEARED`].
const GENERATION_BITS: u32 = 13;

/// The greatest number of a recovery.
const RECOVERY_MAX: u32 = (CLEARED - 1) >> GENERATION_BITS;

/// The mark of an unrelated council counts only if it is at most this many generations ahead of the clock.
const AHEAD_MAX: u16 = 4;

const GENERATIONS_A_YEAR: u16 = 60;

/// Which council holds the founding claim: its generation, and the forced recovery that has made it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ClaimMark {
    generation: u16,
    /// A number from the cluster id; 0 if the council was not recovered.
    recovery: u16,
}

impl ClaimMark {
    /// The mark of the council with this cluster id and term.
    #[must_use]
    pub const fn of(cluster: u64, term: Term) -> Self {
        let recovery = if is_recovered(cluster) { 1 + cluster as u32 % RECOVERY_MAX } else { 0 };
        Self { generation: term.generation(), recovery: recovery as u16 }
    }

    /// The mark in the `founder` of a claim. `None` if that is the id of a node. A lower half of zeros counts as a mark
    /// that replaces no council.
    #[must_use]
    pub const fn in_claim(founder: u64) -> Option<Self> {
        let half = founder as u32;
        if half != 0 && half & PREFIX != PREFIX {
            return None;
        }
        let generation = (half % (1 << GENERATION_BITS)) as u16;
        Some(Self { generation, recovery: (half >> GENERATION_BITS & RECOVERY_MAX) as u16 })
    }

    /// Whether the `founder` of a claim shows that a member has written it after a removal, and that no elected node
    /// has cleared this. Zeros instead of a mark show that, too.
    #[must_use]
    pub const fn shows_removal(founder: u64) -> bool {
        founder != 0 && Self::in_claim(founder).is_some() && founder as u32 & CLEARED == 0
    }

    /// The `founder` of a claim, with this mark as its lower half.
    #[must_use]
    pub const fn written_into(self, founder: u64) -> u64 {
        self.written_after_removal(founder) | CLEARED as u64
    }

    /// The same, but the result [shows a removal](Self::shows_removal).
    #[must_use]
    pub const fn written_after_removal(self, founder: u64) -> u64 {
        let half = PREFIX | (self.recovery as u32) << GENERATION_BITS | self.generation as u32;
        cluster_of_claimant(founder) | half as u64
    }

    /// The mark of a council in the same generation that was never recovered.
    pub(crate) const fn without_recovery(self) -> Self {
        Self { recovery: 0, ..self }
    }

    /// A cluster id that fits this mark and the `founder` of a claim. After a recovery, other ids fit, too.
    pub(crate) const fn cluster(self, founder: u64) -> u64 {
        let half = if self.recovery == 0 { 0 } else { RECOVERY_MAX + self.recovery as u32 - 1 };
        cluster_of_claimant(founder) | half as u64
    }

    /// The generation in which the council has written this mark.
    #[must_use]
    pub const fn generation(self) -> u16 {
        self.generation
    }

    /// Whether both marks are of the same forced recovery, or both of none.
    pub(super) const fn has_recovery_of(self, other: Self) -> bool {
        self.recovery == other.recovery
    }

    /// Whether a council with the mark `own` has lost the claim to this mark. Of two councils in one generation, the
    /// one that has marked the claim first keeps it.
    #[must_use]
    pub fn replaces(self, own: Self) -> bool {
        self.generation >= own.generation && self != own
    }
}

impl EndedCouncil {
    /// See [`Council::holds_claim`].
    pub(crate) fn holds_claim(&self, founder: u64) -> bool {
        let own = self.mark();
        let is_of_successor = |mark: ClaimMark| mark.replaces(own) && mark.recovery != own.recovery;
        self.is_founded_by(founder) && !ClaimMark::in_claim(founder).is_some_and(is_of_successor)
    }
}

/// What the node has to do after the council has handled a mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MarkOutcome {
    None,
    /// The node forgets this council, which is its own.
    Replaced(EndedCouncil),
    /// The node has no vote. It tells the leader to rise above this council, which is gone.
    Behind(EndedCouncil),
}

/// Changes random bits so that they do not look like a mark.
pub(crate) const fn unmarked(random: u64) -> u64 {
    if random as u32 & PREFIX == PREFIX { random ^ 1 << 31 } else { random }
}

impl Council {
    /// The mark of the council in this node's record.
    #[must_use]
    pub fn mark(&self) -> ClaimMark {
        ClaimMark::of(self.record.cluster, self.record.term)
    }

    /// Whether the `founder` in a founding claim names this node's council. The mark may have a later generation, which
    /// this node has missed, but must not be that of a council which has replaced this one by a forced recovery.
    #[must_use]
    pub fn holds_claim(&self, founder: u64) -> bool {
        self.has_claimant(founder) && self.as_inferred_end().holds_claim(founder)
    }

    /// Whether the `founder` in a founding claim names this node's council, and shows neither a removal, nor another
    /// recovery, nor a later generation.
    pub(crate) fn is_confirmed_by(&self, founder: u64) -> bool {
        let own = self.mark();
        let fits = |mark: ClaimMark| mark.recovery == own.recovery && !mark.replaces(own);
        self.has_claimant(founder)
            && ClaimMark::in_claim(founder).map_or(own.recovery == 0, fits)
            && !ClaimMark::shows_removal(founder)
    }

    /// Whether the `founder` in a founding claim has the origin of this node's council, and a mark that replaces it.
    pub(crate) fn is_replaced_in(&self, founder: u64) -> bool {
        self.has_claimant(founder)
            && ClaimMark::in_claim(founder).is_some_and(|mark| mark.replaces(self.mark()))
    }

    /// Like [`handle_mark`](Self::handle_mark), for the [told](Self::told_claim) `founder`.
    pub(crate) fn handle_told_mark(&mut self, now: &Now, founder: u64) -> MarkOutcome {
        if self.is_replaced_in(founder) {
            self.judge_mark(now, ClaimMark::in_claim(founder), true)
        } else {
            MarkOutcome::None
        }
    }

    /// Whether the last claim of this origin has shown this very council in a later generation. The disk of this node
    /// may be from a snapshot, and the council may have other voters by now.
    pub(super) fn is_outrun(&self) -> bool {
        self.participation.own_marked_generation > self.record.term.generation()
            && self.follows(Rule::NoTraceWhenOutrun)
    }

    /// Whether this founder ignores the tokens in an announcement of the council `cluster` in this `term`. A later
    /// generation of its own council shows that its disk is from a snapshot. If it rose into that generation, the mark
    /// would no longer replace it.
    pub(crate) fn leaves_to_claim(&self, cluster: u64, term: Term) -> bool {
        cluster == self.record.cluster
            && term.generation() > self.record.term.generation()
            && self.may_have_given_up_founding()
            && has_origin_of_claim(cluster, self.record.term)
    }

    /// The mark that a voter writes. `None` if this node has no vote, has no version of its generation yet, or can give
    /// its recovery up.
    #[must_use]
    pub fn settled_mark(&self) -> Option<ClaimMark> {
        let Record { term, state, .. } = self.record.get();
        let has_version = self.has_council() && state.id.term.generation() == term.generation();
        (has_version && self.has_vote() && !self.can_give_up_recovery()).then(|| self.mark())
    }

    /// Notes the mark in the `founder` of any claim.
    pub(crate) fn note_mark(&mut self, founder: u64) {
        let Some(ClaimMark { generation, recovery }) = ClaimMark::in_claim(founder) else { return };
        if self.has_claimant(founder) {
            let is_own = recovery == self.mark().recovery;
            self.participation.own_marked_generation = if is_own { generation } else { 0 };
        }
        // The id of a founder of the first release may look like a mark, with a random generation.
        if self.has_claimant(founder) || generation <= self.least_term.generation() + AHEAD_MAX {
            self.note_generation_in_claim(generation);
        }
    }

    /// The claim shows that a council has had fencing tokens in this generation.
    fn note_generation_in_claim(&mut self, generation: u16) {
        if generation >= self.participation.marked_generation {
            self.participation.marked_generation = generation;
            self.participation.is_end_latest = false;
        }
    }

    /// The claim shows this end, and this `founder` of the next council.
    pub(crate) fn note_end_in_claim(&mut self, ended: &EndedCouncil, founder: u64) {
        let generation = ended.term.generation();
        if ended.is_inferred() {
            self.note_generation_in_claim(generation);
        } else if ended.term > self.participation.ended_term {
            self.note_generation_in_claim(generation);
            self.participation.ended_term = ended.term;
            self.participation.is_end_latest |= generation == self.participation.marked_generation;
            self.note_mark(founder);
        }
    }

    /// See [`Node::is_marked`](crate::Node::is_marked). One in 128 ids of the first release looks like a mark, but
    /// hardly ever like that of a council which was never recovered, or was recovered in the last year.
    pub(crate) fn is_marked(&self, founder: u64) -> bool {
        let present = self.least_term.generation();
        let recent = present.saturating_sub(GENERATIONS_A_YEAR)..=present + AHEAD_MAX;
        ClaimMark::in_claim(founder)
            .is_some_and(|mark| mark.recovery == 0 || recent.contains(&mark.generation))
    }

    /// Call this before a founding or a recovery. A resource may have seen the fencing tokens of a marked council.
    pub(super) fn count_marks_as_announced(&mut self) {
        if let Some(term) = Term::of_generation(self.participation.marked_generation) {
            self.note_announced_version(Version { term, seq: 0 });
        }
    }

    /// Handles a founding claim that names the founder of this node's council, and has this `mark`.
    pub(crate) fn handle_mark(&mut self, now: &Now, mark: Option<ClaimMark>) -> MarkOutcome {
        self.judge_mark(now, mark, self.end_check_since().is_some())
    }

    /// `needs_claim` = the council does not lead yet, and this reading is meant to decide whether it may.
    fn judge_mark(&mut self, now: &Now, mark: Option<ClaimMark>, needs_claim: bool) -> MarkOutcome {
        let own = self.mark();
        // If this node has just recovered its council, and has not led yet, the mark is that of an earlier recovery.
        let is_first = core::mem::take(&mut self.participation.has_new_recovery);
        let is_new = is_first && own.recovery != 0 && self.is_only_voter();
        match mark {
            Some(mark) if is_new && mark.generation >= own.generation => self.overtake_marks(now),
            Some(mark) if mark.replaces(own) && self.gives_way_to(now, mark, needs_claim) => {
                MarkOutcome::Replaced(self.as_inferred_end())
            }
            Some(mark) if mark.replaces(own) => MarkOutcome::None,
            _ => {
                self.participation.unreplaced_mark = Some(own);
                // An operator has removed a later mark, because that council is gone. But the claim may also be from a
                // backup. So a voter waits until its council is about to lead with this claim.
                let is_behind = self.participation.marked_generation > own.generation;
                let waits =
                    self.has_vote() && !self.may_lead_by_claim() && !self.follows_elected_node(now);
                if is_behind && !waits { self.overtake_marks(now) } else { MarkOutcome::None }
            }
        }
    }

    /// Whether this node forgets its council for a `mark` that [replaces](ClaimMark::replaces) its own.
    fn gives_way_to(&self, now: &Now, mark: ClaimMark, needs_claim: bool) -> bool {
        let own = self.mark();
        // Otherwise this council may have written the mark itself, in a generation that this node has missed.
        let is_of_other_council = mark.recovery != own.recovery;
        if !self.follows(Rule::GiveWayToMark) {
            false
        } else if self.role == Role::Leader {
            // If this leader has seen the claim without that mark for long, the recovery has happened beside a running
            // council, and may have been abandoned.
            let has_missed_it =
                self.participation.unreplaced_mark != Some(own) || self.awaits_late_mark();
            self.is_acknowledged_in_time(now)
                && (needs_claim || is_of_other_council && has_missed_it)
        } else if self.has_vote() {
            // A candidate of the first release would lead as soon as this node has elected it.
            let is_last_chance = is_of_other_council && self.inquires_for_old_candidate();
            needs_claim && (self.follows_elected_node(now) || is_last_chance)
        } else {
            needs_claim && is_of_other_council
        }
    }

    /// Whether this node is in touch with the elected node. If not, its council may have a later generation.
    fn follows_elected_node(&self, now: &Now) -> bool {
        let Record { term, ref state, .. } = *self.record.get();
        self.last_leader().is_some_and(|(_, of, heard_at)| {
            of == term && now.mono.since(heard_at) < state.constants.election_timeout()
        })
    }

    /// Takes a later generation than all marks that this node has read. An end has the last term, so its own generation
    /// is enough. The next one would be ahead of the clock, from which a later founder takes its tokens.
    ///
    /// The tokens of locks depend on the number of the term, and a recovery takes the time as its number. So the new
    /// number is at least the present time.
    fn overtake_marks(&mut self, now: &Now) -> MarkOutcome {
        let Participation { marked_generation, ended_term, is_end_latest, .. } = self.participation;
        let first = if is_end_latest {
            Some(ended_term)
        } else {
            Term::of_generation(marked_generation + 1)
        };
        let Some(first) = first.filter(|_| self.follows(Rule::RiseAboveMark)) else {
            return MarkOutcome::None;
        };
        let first = first.with_number_at_least(self.least_term);
        if !self.has_vote() {
            // The mark does not have the cluster id. The leader only has to see that it is not its own one.
            return MarkOutcome::Behind(EndedCouncil {
                cluster: self.record.cluster ^ 1,
                term: first,
            });
        }
        if self.may_abandon_change() {
            self.rise_above(Version { term: first, seq: 0 });
            self.leadership.has_low_token = true;
        } else {
            self.start_election_from(now, first);
        }
        MarkOutcome::None
    }

    /// Starts an election in the generation of `first`, and with a greater number than its own and that of `first`.
    pub(super) fn start_election_from(&mut self, now: &Now, first: Term) {
        self.enter_term(now, first.with_number_at_least(self.record.term));
        self.start_election(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOUNDER: u64 = 0x8123_4567_0000_0001;

    fn mark(recovery: u32, generation: u64) -> ClaimMark {
        let cluster = cluster_of_claimant(FOUNDER) | u64::from(recovery);
        ClaimMark::of(cluster, Term::from_token(generation << 40 | 7).unwrap())
    }

    #[test]
    fn mark_is_read_as_it_was_written() {
        for (mark, half) in [
            (mark(0, 0), 0xff00_0000),
            (mark(0, 0xd14), 0xff00_0d14),
            (mark(2_047, 0xd14), 0xff00_2d14),
            (mark(2_046, 0x1fff), 0xffff_ffff),
        ] {
            let founder = mark.written_into(FOUNDER);
            assert_eq!(founder, 0x8123_4567 << 32 | half);
            for (founder, shows_removal) in
                [(founder, false), (mark.written_after_removal(FOUNDER), true)]
            {
                assert_eq!(ClaimMark::in_claim(founder), Some(mark));
                assert_eq!(ClaimMark::shows_removal(founder), shows_removal);
                assert_eq!(ClaimMark::in_claim(unmarked(founder)), None);
            }
        }
        assert_eq!((ClaimMark::in_claim(FOUNDER), unmarked(FOUNDER)), (None, FOUNDER));
    }

    #[test]
    fn later_generation_and_other_recovery_replace_a_council() {
        for (recovery, generation, replaces) in
            [(5, 3, false), (5, 2, false), (6, 2, false), (5, 4, true), (6, 3, true), (0, 3, true)]
        {
            assert_eq!(mark(recovery, generation).replaces(mark(5, 3)), replaces);
        }
        let zeros = ClaimMark::in_claim(cluster_of_claimant(FOUNDER)).unwrap();
        assert!(![mark(0, 0), mark(0, 3), mark(5, 1)].iter().any(|own| zeros.replaces(*own)));
    }
}
