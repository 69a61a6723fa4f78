//! The end of a council: its only voter forgets it for good, so that nobody can lead it any more.
//!
//! The node stores the ended council in the field `state.release` of its record, with the cluster id as `holder`. While
//! a node belongs to a council, `holder` is the node id of a former leader.
//!
//! The section "Ending" of `docs/council.md` has all steps, and explains the founding claim.

use super::relation::{is_recovered, origin};
use super::{
    ClaimMark, Council, Exit, FormerCouncil, NOBODY, Now, Record, Relation, Release,
    RemainingPromise, Role, Term, Trace, relation,
};
use crate::time::Instant;

/// A council that has ended. Another one may be founded in its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct EndedCouncil {
    /// Its cluster id.
    pub cluster: u64,
    /// Its last term plus the `seq` of its last version, because lock tokens rise with both. The next council begins in
    /// a greater term, so its lock tokens are greater, too. If the end [is inferred](Self::is_inferred), only the
    /// generation is known, and the number is 0.
    pub term: Term,
}

/// What a node tells another one of an ended council.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ToldEnd {
    /// That council.
    pub ended: EndedCouncil,
    /// For how many milliseconds clients may still rely on a leader of it; at most
    /// [`PROMISE_MS_MAX`](super::PROMISE_MS_MAX).
    pub leases_ms: u32,
    /// How many milliseconds ago the sender had its last sign of the end: a reading of the claim began, or the leader
    /// of the next council had a lease.
    pub age_ms: u32,
    /// No member will give its claim to that council; only an operator can undo the end. Without this, the receiver
    /// stores the end as an [inferred](EndedCouncil::is_inferred) one.
    pub is_final: bool,
    /// Names the sign, and stays the same when a voter passes the news on. It is below 2^31; 0 = the news has no id.
    /// It is odd if the sign is only a reading of which a member has told a voter.
    pub id: u32,
}

impl EndedCouncil {
    pub(crate) const NONE: Self = Self { cluster: 0, term: Term::ZERO };

    /// The inferred end of the council that the `founder` in a claim names.
    pub(crate) fn of_claim(founder: u64) -> Self {
        let mark = ClaimMark::in_claim(founder).unwrap_or(ClaimMark::of(0, Term::ZERO));
        let term = Term::of_generation(mark.generation()).unwrap_or(Term::ZERO);
        Self { cluster: mark.cluster(founder), term }
    }

    /// The same end as an [inferred](Self::is_inferred) one.
    pub(crate) const fn inferred(self) -> Self {
        Self { term: self.term.without_number(), ..self }
    }

    /// Whether no last node has ended this council. A node has inferred the end from the claim of another founder, who
    /// may not have known this council, or from the [`ClaimMark`] of another council.
    #[must_use]
    pub const fn is_inferred(&self) -> bool {
        self.term.number() == 0
    }

    /// Whether the council with this cluster id and term is this one, or a [predecessor](Relation::Predecessor) or
    /// [rival](Relation::Rival) of it. An [inferred](Self::is_inferred) end includes no rival and no later generation,
    /// because one of those may hold the claim.
    #[must_use]
    pub fn includes(&self, cluster: u64, term: Term) -> bool {
        match relation((self.cluster, self.term), (cluster, term)) {
            _ if self.cluster == 0 => false,
            Relation::Same => !self.is_inferred() || term.generation() <= self.term.generation(),
            Relation::Rival => !self.is_inferred(),
            Relation::Predecessor => true,
            Relation::Successor | Relation::Unrelated => false,
        }
    }

    /// The mark of this council.
    #[must_use]
    pub const fn mark(&self) -> ClaimMark {
        ClaimMark::of(self.cluster, self.term)
    }

    /// Whether the council with this cluster id and term has ended before this one. This is so for a council in an
    /// earlier term whose founder held the founding claim: the next founder gets the claim only after that council, or
    /// its successor by a forced recovery, has ended.
    ///
    /// The cluster id of another council does not show whether it had the claim, and its generation may be ahead of the
    /// clock. If the fleet still `uses_claim`, the number of the term shows whether it has begun before this end,
    /// unless the first release has counted it from 1.
    pub(crate) fn is_after(&self, cluster: u64, term: Term, uses_claim: bool) -> bool {
        let has_begun_before = origin(cluster) != origin(self.cluster)
            && term.number() < self.term.number()
            && !term.is_counted_from_1(self.term);
        let had_claim_before = has_origin_of_claim(cluster, term) && term < self.term;
        !self.is_inferred() && (had_claim_before || uses_claim && has_begun_before)
    }

    /// Whether a council that already had this term seems to be founded after this one had ended: a founder begins
    /// above both parts of the last term.
    fn precedes(&self, term: Term) -> bool {
        term > self.term && term.greatest_parts(self.term) == term
    }

    /// Whether the node with this id founded this council, and held the founding claim.
    #[must_use]
    pub const fn is_founded_by(&self, claimant: u64) -> bool {
        claimant != 0 && cluster_of_claimant(claimant) == origin(self.cluster) << 32
    }
}

/// This bit is set in the cluster id of a council if its founder held the founding claim. It comes from the node id of
/// the founder: all nodes that may hold the claim have this bit in their ids.
pub(crate) const OF_CLAIMANT: u64 = 1 << 63;

/// Whether the council with this cluster id was founded with the founding claim, but not by the node `claimant`. If
/// `claimant` holds the claim now, that council has ended, or somebody has removed its claim.
pub(crate) const fn is_of_other_claimant(cluster: u64, claimant: u64) -> bool {
    cluster & OF_CLAIMANT != 0 && origin(cluster) != origin(claimant)
}

/// Whether this cluster id and term suggest a founding claim. A council of the first release may have the bit by
/// chance, and gets a generation from the clock when it is recovered, or rises in a merge.
pub(crate) const fn suggests_claim(cluster: u64, term: Term) -> bool {
    cluster & OF_CLAIMANT != 0 && !term.has_generation_from_0()
}

/// The same for a council that was not recovered. Its origin is from the claim, unless its members know of an [old
/// origin](super::Past::has_old_origin).
pub(crate) fn has_origin_of_claim(cluster: u64, term: Term) -> bool {
    suggests_claim(cluster, term) && !is_recovered(cluster)
}

/// The cluster id of a council that the node `id` founds with the founding claim. Both ids have the same upper half, so
/// every voter can tell whether a claim belongs to its council.
pub(crate) const fn cluster_of_claimant(id: u64) -> u64 {
    origin(id) << 32
}

impl Council {
    /// The id that this node takes when it forgets its council, or learns of another end: see [`Trace`]. `founder` is
    /// the one that the claim names.
    pub(crate) fn id_after_end(&self, ended: &EndedCouncil, founder: u64, drawn: u64) -> u64 {
        let Record { cluster, state, .. } = self.record.get();
        if self.leaves_trace(ended, founder) {
            let trace = Trace::of(self.settings.me.id, &state.configuration, &state.constants);
            return trace.written_into(drawn, *cluster);
        }
        let former = self.traced_council().cluster;
        self.own_trace(former).map_or(drawn, |it| it.written_into(drawn, former))
    }

    /// Whether this node leaves a trace of its council when it learns of this end.
    fn leaves_trace(&self, ended: &EndedCouncil, founder: u64) -> bool {
        // Other nodes need the trace of the council that the claim names.
        let former = self.traced_council();
        let has_needed_trace =
            former.is_founded_by(founder) && self.own_trace(former.cluster).is_some();
        self.may_keep_claim(ended)
            && !has_needed_trace
            && !self.is_outrun()
            && self.has_vote()
            && Trace::is_left_by(self.settings.me.id, &self.record.state.configuration)
    }

    /// The trace of the council `cluster` in the id of this node. A random id may look like one.
    pub(crate) fn own_trace(&self, cluster: u64) -> Option<Trace> {
        Trace::in_id(self.settings.me.id, cluster)
            .filter(|_| cluster != 0 && self.traced_council().cluster == cluster)
    }

    /// This node is about to forget its council because of this end.
    pub(crate) fn note_forgotten(&mut self, ended: &EndedCouncil, founder: u64) {
        if self.record.cluster != 0 {
            let may_have_voters = self.may_keep_claim(ended) || is_recovered(self.record.cluster);
            let exit = if may_have_voters { Exit::Inferred } else { Exit::Named };
            let council = FormerCouncil { ended: self.as_inferred_end_after(ended), exit };
            self.note_former(council, self.leaves_trace(ended, founder));
        }
    }

    /// Whether a claim may still name the council of this node after this end.
    fn may_keep_claim(&self, ended: &EndedCouncil) -> bool {
        ended.is_inferred() || !ended.is_founded_by(self.record.cluster)
    }

    /// The council of this node, if its founder held the founding claim, but was not this `founder`. Then somebody has
    /// removed the claim, and `founder` has made a new one, or the store was restored from a backup. `has_changed` =
    /// the claim has named another founder while this node knew its council.
    pub(crate) fn council_of_other_founder(
        &self,
        founder: u64,
        has_changed: bool,
    ) -> Option<EndedCouncil> {
        let Record { cluster, state, .. } = self.record.get();
        // In a council of the first release, the bit is random. So a founder that still votes is that of the council.
        let is_other = (is_of_other_claimant(*cluster, founder)
            || has_changed && *cluster != 0 && !self.has_claimant(founder))
            && !state.configuration.contains(founder);
        is_other.then(|| self.as_inferred_end())
    }

    /// Whether this node knows a council that the first release has founded, and that is still in such a generation.
    #[must_use]
    pub fn is_of_first_release(&self) -> bool {
        self.record.cluster != 0 && self.record.term.has_generation_from_0()
    }

    /// Returns the council of this node if the node can end it: the node leads with a valid lease, is the only voter,
    /// and has committed the newest version. Then no other node can lead this council.
    pub(crate) fn council_to_end(&self, now: &Now) -> Option<EndedCouncil> {
        let is_alone = self.is_only_voter() && self.committed == self.record.state.id;
        (is_alone && self.claim(now).is_ok()).then(|| self.as_ended())
    }

    /// How this node's council is described once it has ended.
    pub(crate) fn as_ended(&self) -> EndedCouncil {
        let Record { cluster, term, state, .. } = self.record.get();
        EndedCouncil { cluster: *cluster, term: term.raised_by(state.id.seq) }
    }

    /// The same, with tokens that are no lower than those of an `earlier` council.
    pub(crate) fn as_ended_after(&self, earlier: &EndedCouncil) -> EndedCouncil {
        let own = self.as_ended();
        EndedCouncil { term: own.term.greatest_parts(earlier.term), ..own }
    }

    /// How this node's council is described if its end [is inferred](EndedCouncil::is_inferred).
    pub(crate) fn as_inferred_end(&self) -> EndedCouncil {
        EndedCouncil { cluster: self.record.cluster, term: self.record.term }.inferred()
    }

    /// The same, if this node is about to [rise above](Self::rise_above_end) an `other` end. A leader of its council
    /// may learn that term from it, so the end has to include that generation.
    pub(crate) fn as_inferred_end_after(&self, other: &EndedCouncil) -> EndedCouncil {
        let term = self.record.term.max(other.term);
        EndedCouncil { cluster: self.record.cluster, term }.inferred()
    }

    /// Whether this node is the only voter.
    #[must_use]
    pub fn is_only_voter(&self) -> bool {
        let voters = self.record.state.configuration.voters().map(|voter| voter.id);
        voters.eq([self.settings.me.id])
    }

    /// The founder's id, as an elected node writes it when the founding claim is missing: the upper half of the cluster
    /// id, and zeros. `None` if this node knows no council.
    #[must_use]
    pub fn claimant(&self) -> Option<u64> {
        let Record { cluster, .. } = *self.record.get();
        (cluster != 0).then(|| cluster_of_claimant(cluster))
    }

    /// Whether a founding claim with this id is that of this node's council, or of its predecessor.
    #[must_use]
    pub fn has_claimant(&self, claimant: u64) -> bool {
        self.claimant() == Some(cluster_of_claimant(claimant))
    }

    /// Records that a council has ended. After this, the node belongs to no council. If it belonged to one, it needs a
    /// `new_id`: it forgets its votes there, so with the old id it could vote twice. The node keeps its term, because
    /// lost voters that have returned may have had greater fencing tokens than the claim says.
    pub(crate) fn note_end(&mut self, now: &Now, ended: &EndedCouncil, new_id: Option<u64>) {
        let last_term = self.as_ended_after(ended).term;
        match new_id {
            Some(id) => self.replace_id(now, id),
            None => self.leave_council(now),
        }
        self.enter_term(now, last_term);
        let told = RemainingPromise::NONE;
        self.record.change(|record| {
            record.state.release = Some(Release { term: ended.term, holder: ended.cluster, told });
        });
    }

    /// A node that has forgotten its council stores the term of each other end, so that it founds no council below it.
    pub(crate) fn rise_above_end(&mut self, now: &Now, ended: &EndedCouncil) {
        if self.ended().is_some() {
            self.enter_term(now, self.record.term.greatest_parts(ended.term));
        }
    }

    /// Whether this node's council has ended, too, if the founding claim names this `ended` council, and `founder` as
    /// the founder of the next one. `first_term` is the earliest term of its council that this node knows.
    pub(crate) fn has_ended_with(
        &self,
        ended: &EndedCouncil,
        founder: u64,
        first_term: Term,
    ) -> bool {
        let Record { cluster, term, state, .. } = self.record.get();
        // A forced recovery has no effect before its first commit. So until then, this node may still belong to the
        // council from before the recovery, whose last version it has.
        let is_unfinished = self.can_give_up_recovery()
            && origin(*cluster) == origin(ended.cluster)
            && state.id.term.generation() <= ended.term.generation();
        // There is one claim at a time, and it names the founder of the present council.
        let is_former = origin(*cluster) != origin(founder);
        // But the store may have been restored from a backup. Terms only suggest that: after a removal of the claim, a
        // later council may have lower ones. So no node leads beside a founder that may be real. A council that was
        // founded without the claim does not know the generation there, which may be ahead of the clock.
        let is_later = ended.precedes(first_term)
            || founder == NOBODY && first_term.number() > ended.term.number();
        let seems_old = origin(*cluster) != origin(ended.cluster) && is_later;
        let is_outdated = seems_old && (founder == NOBODY || !self.may_lead_by_claim());
        is_unfinished || is_former && !is_outdated || ended.includes(*cluster, *term)
    }

    /// Whether a leadership may depend on what this node reads in the founding claim: it is elected, or has been asked
    /// in an inquiry.
    pub(crate) fn may_lead_by_claim(&self) -> bool {
        self.role == Role::Leader || self.end_check_since().is_some()
    }

    /// The ended council that this node knows of. `None` while the node belongs to a council.
    #[must_use]
    pub fn ended(&self) -> Option<EndedCouncil> {
        self.record.get().ended()
    }

    /// When clients rely on this node no more, but at least a lease from now. A client lease may be from before the
    /// lease was lowered.
    pub(crate) fn leases_end_at(&self, now: Instant) -> Instant {
        let lease = self.record.state.constants.lease();
        (now + lease).max(self.promises.client_lease().until)
    }

    /// Whether a client may still rely on this node as the leader.
    pub(crate) fn has_client_lease(&self, now: &Now) -> bool {
        let lease = self.promises.client_lease();
        let window = self.usable(now).window;
        now.mono < lease.until || window.is_some_and(|w| w.earliest_ns() <= lease.true_ns)
    }
}

impl Record {
    /// See [`Council::ended`].
    pub(super) fn ended(&self) -> Option<EndedCouncil> {
        let release = self.state.release?;
        let is_free = self.cluster == 0 && self.state.configuration.is_empty();
        is_free.then_some(EndedCouncil { cluster: release.holder, term: release.term })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::council::{Configuration, Settings, Version, Voter};

    #[test]
    fn inferred_end_includes_no_council_that_may_hold_the_claim() {
        let term = |generation: u64, number| Term::from_token(generation << 40 | number).unwrap();
        for (recovery, generation, if_told, if_inferred) in [
            (5, 3, true, true),
            (0, 2, true, true),
            (5, 4, true, false),
            (6, 3, true, false),
            (6, 4, false, false),
        ] {
            let includes = |number| {
                let ended = EndedCouncil { cluster: 1 << 32 | 5, term: term(3, number) };
                ended.includes(1 << 32 | recovery, term(generation, 9))
            };
            assert_eq!(
                [includes(7), includes(0)],
                [if_told, if_inferred],
                "{recovery} {generation}"
            );
        }
    }

    #[test]
    fn number_that_counts_from_1_does_not_show_that_a_council_was_earlier() {
        let ended = EndedCouncil { cluster: 1 << 32, term: Term::at_unix_secs(1_800_000_000) };
        for (number, is_after) in [(1, false), (1_799_999_999, true), (1_800_000_001, false)] {
            assert_eq!(ended.is_after(2 << 32, Term::from_token(number).unwrap(), true), is_after);
        }
    }

    /// The claim names an ended council with the origin 1, and a founder whose council has the origin 2. `recovered` =
    /// the node's council is a successor of the one that it was founded as.
    #[test]
    fn council_has_ended_unless_the_claim_names_its_founder_or_is_older() {
        let term =
            |(generation, number): (u64, u64)| Term::from_token(generation << 40 | number).unwrap();
        let cluster = |origin: u64, recovered: u64| OF_CLAIMANT | origin << 32 | recovered;
        let ended = EndedCouncil { cluster: cluster(1, 0), term: term((3, 7)) };
        for (origin, recovered, own, has_ended) in [
            (1, 0, (3, 7), true),
            (1, 9, (4, 8), true),
            (3, 0, (3, 6), true),
            (3, 0, (2, 9), true),
            (3, 9, (9, 6), true),
            (3, 0, (3, 8), false),
            (3, 0, (4, 8), false),
            (2, 0, (4, 7), false),
            (2, 9, (5, 7), false),
        ] {
            let own = term(own);
            let me = Voter { id: 5, address: crate::address::Address::v4([10, 0, 0, 5], 6434) };
            let settings = Settings { me, require_clock: false, rules: crate::council::Rules::ALL };
            let now = Now { mono: Instant::from_micros(1), window: None };
            let mut council = Council::new(settings, 1, &now);
            council.record.change(|record| {
                record.cluster = cluster(origin, recovered);
                record.term = own;
                record.state.id = Version { term: own, seq: 1 };
                record.state.configuration = Configuration::of([me].into_iter().collect());
            });
            let founder = cluster(2, 77);
            assert_eq!(council.has_ended_with(&ended, founder, own), has_ended, "{origin} {own:?}");
            if origin == 3 {
                let has_begun_before = own.number() <= ended.term.number();
                assert_eq!(
                    council.has_ended_with(&ended, NOBODY, own),
                    has_begun_before,
                    "{own:?}"
                );
            }
        }
    }
}
