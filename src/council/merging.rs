//! Two councils that were founded separately become one. The council that remains first *rises* above the fencing
//! tokens of the other one. See "Merging" in `docs/council.md`.

use super::{
    Announcement, ChangeError, Constants, Council, Now, OF_CLAIMANT, Record, Role, Rule, Term,
    Version, has_origin_of_claim, suggests_claim,
};
use crate::time::{Duration, Instant};

/// The first commit of a leader counts as a check of the disks for this long.
const FRESH_COMMIT: Duration = Duration::from_secs(3);

impl Council {
    /// Whether this node may join the `other` council by the rules of a merge.
    pub(crate) fn may_merge_with(&self, other: &Announcement) -> bool {
        self.record.cluster != 0 && !self.is_bound(other) && self.follows(Rule::MergeCouncils)
    }

    /// Whether a founding claim keeps this node from merging into the `other` council. The claim binds the voters of
    /// its council, and has rules of its own if the other council has it, too.
    pub(crate) fn is_bound(&self, other: &Announcement) -> bool {
        self.has_claim_beside(other) && (self.has_vote() || other.cluster & OF_CLAIMANT != 0)
    }

    /// Whether this council counts as one with a founding claim when it meets the `other` one.
    pub(crate) fn has_claim_beside(&self, other: &Announcement) -> bool {
        let Record { cluster, term, .. } = *self.record();
        // The id of a recovered council does not show its origin for certain.
        let may_share_claim =
            suggests_claim(cluster, term) && has_origin_of_claim(other.cluster, other.id.term);
        self.checks_end() || self.shows_claim() || may_share_claim && !self.has_old_origin()
    }

    /// Whether each member can see from the cluster id that this council has a founding claim.
    fn shows_claim(&self) -> bool {
        has_origin_of_claim(self.record.cluster, self.record.term) && !self.has_old_origin()
    }

    /// Whether a founding claim binds a voter, and the cluster id does not show that. All members have to know this
    /// before they meet another council. Otherwise some would join that one while its voters join this one.
    pub(crate) fn has_hidden_claim(&self) -> bool {
        (self.participation.has_bound_voter || self.checks_end() && self.has_vote())
            && !self.shows_claim()
    }

    /// Whether this council has a founding claim, as far as this node knows.
    pub(super) fn has_claim(&self) -> bool {
        self.shows_claim() || self.has_hidden_claim()
    }

    /// A member has said that a founding claim binds a voter of this council.
    pub(crate) const fn note_bound_voter(&mut self) {
        self.participation.has_bound_voter = true;
    }

    /// See [`Past::has_old_origin`](super::Past::has_old_origin).
    pub(crate) const fn has_old_origin(&self) -> bool {
        self.participation.has_old_origin
    }

    /// A member has told this node that its council has an old origin.
    pub(crate) const fn note_old_origin(&mut self) {
        self.participation.has_old_origin = true;
    }

    /// The `term` of this node's first version shows an old origin, too.
    pub(crate) fn note_first_term(&mut self, term: Term) {
        self.participation.has_old_origin |= self.has_council()
            && term.has_generation_from_0()
            && has_origin_of_claim(self.record.cluster, self.record.term);
    }

    /// The announcement that asks the leader of an unrelated council to rise above this version. That leader recognises
    /// it by `seq` 1, so the term takes the rest of `seq`.
    pub(crate) fn request_to_rise(&self, Version { term, seq }: Version) -> Option<Announcement> {
        let id = Version { term: term.raised_by(seq.saturating_sub(1)), seq: 1 };
        let own = Announcement::of_record(self.record(), self.settings.me.address);
        own.is_some().then_some(Announcement { id, ..own })
    }

    /// The members of a council with the version `other` join this one, so fencing tokens have to be greater here. If
    /// they are not, a leader [rises](Self::continue_rise).
    pub(crate) fn rise_above(&mut self, other: Version) {
        if self.role == Role::Leader && !self.record.state.id.is_above(other) {
            let least = &mut self.leadership.rises_above;
            *least = least.greatest_parts(other.term.raised_by(other.seq));
        }
    }

    /// Like [`rise_above`](Self::rise_above), for an elected node that must not lead with its present token.
    pub(crate) fn rise_before_leading(&mut self, other: Version) {
        self.rise_above(other);
        self.leadership.has_low_token |= self.is_before_first_lease()
            && self.record.term <= self.leadership.rises_above
            && self.follows(Rule::RiseBeforeWaitEnds);
    }

    /// Whether the clock of this node may drift by more than a council with the `other` constants allows.
    pub(crate) fn needs_more_drift_than(&self, other: Constants) -> bool {
        self.constants_to_tell().constants.has_raised_drift_above(other)
            && self.follows(Rule::KeepDriftInMerge)
    }

    /// The members of a council with the `other` constants join this one, and may get votes here.
    pub(crate) fn allow_drift_of(&mut self, other: Constants) {
        if other.has_raised_drift_above(self.record.state.constants)
            && self.follows(Rule::KeepDriftInMerge)
        {
            let needed = &mut self.leadership.needed_drift_ppm;
            *needed = other.drift_ppm.max(*needed);
        }
    }

    /// Proposes the drift limit that they need, as soon as this node can.
    fn raise_drift(&mut self, now: &Now) {
        let (own, drift_ppm) = (self.record.state.constants, self.leadership.needed_drift_ppm);
        if drift_ppm <= own.drift_ppm {
            self.leadership.needed_drift_ppm = 0;
        } else if self.change_constants(now, Constants { drift_ppm, ..own })
            == Err(ChangeError::Constants)
        {
            // The voters are far apart. If this fails, too, the next call tries again.
            let to = Constants { drift_ppm, ..own.with_double_lease() };
            let _ = self.change_constants(now, own.step_to(to));
        }
    }

    /// Whether this node is elected, and has not begun to lead.
    pub(crate) fn is_before_first_lease(&self) -> bool {
        self.role == Role::Leader && self.leadership.first_lease_at == Instant::FAR_FUTURE
    }

    /// Whether this node has led, or has heard a leader with a lease, within the time of an ordinary election.
    pub(crate) fn has_had_leader_lately(&self, now: Instant) -> bool {
        !self.attendance.has_been_absent_long(now, &self.record.state.constants)
    }

    /// Whether this node has led after the instant `at`, or has heard a leader with a lease since then.
    pub(crate) fn has_had_leader_since(&self, at: Instant) -> bool {
        self.attendance.has_known_leader_since(at)
    }

    /// This node does not lead before `until`, because an unrelated council may have leases until then.
    pub(crate) fn wait_for_other_leader(&mut self, until: Instant) {
        self.attendance.await_news(until);
    }

    /// The block of lock tokens that the next version has to exceed. A rise needs no more than that if the term of this
    /// leader is of a later generation.
    pub(super) fn block_to_exceed(&self) -> u64 {
        let (least, own) = (self.leadership.rises_above, self.record.state.id.lock_block());
        if self.record.term > least { own.max(least.number()) } else { own }
    }

    /// Takes the next step to the tokens that [`rise_above`](Self::rise_above) has asked for.
    pub(crate) fn continue_rise(&mut self, now: &Now) {
        self.raise_drift(now);
        self.rise_above_reached();
        let least = Version { term: self.leadership.rises_above, seq: 0 };
        if self.record.state.id.is_above(least) {
            return;
        }
        if self.record.term > least.term {
            // Only the tokens of locks are too low. If this fails, the next call tries again.
            let _ = self.renew_version(now);
        } else if self.prepare_rise(now, self.leadership.has_low_token) {
            self.enter_term(now, self.record.term.greatest_parts(least.term));
            self.start_election(now);
        }
    }

    /// Returns whether this leader may start an election for greater tokens now. First a new version has to show that a
    /// quorum can write, or the leader could give up its term for an election that nobody wins. A token that is too low
    /// is not worth keeping, unless only this leader can abandon a change of voters.
    pub(super) fn prepare_rise(&mut self, now: &Now, has_low_token: bool) -> bool {
        let leads = self.role == Role::Leader && self.leadership.transfer().is_none();
        if has_low_token && leads && !self.may_abandon_change() {
            return true;
        }
        let have_disks_worked = self.leadership.check_for_rise == self.record.state.id
            || now.mono.since(self.leadership.first_commit_at()) < FRESH_COMMIT
            || !self.follows(Rule::CheckDisksForRise);
        if !have_disks_worked && self.renew_version(now).is_ok() {
            self.leadership.check_for_rise = self.record.state.id;
        }
        have_disks_worked && self.check_may_propose(now).is_ok()
    }
}
