//! Two councils that were founded separately become one. The leader of one council *yields*, and that of the other
//! council raises its fencing tokens. See "Merging" in `docs/council.md`.

use super::{Announcement, Council, Now, OF_CLAIMANT, Record, Role, Rule, Term, Version};
use crate::address::Address;
use crate::time::Instant;

impl Council {
    /// Whether this node is elected, but does not lead, because its council is about to join an unrelated one.
    #[must_use]
    pub fn yields(&self, now: Instant) -> bool {
        self.role == Role::Leader && now < self.leadership.yields_until
    }

    pub(crate) const fn yield_until(&mut self, until: Instant) {
        self.leadership.yields_until = until;
    }

    /// Whether this council may join another one. If it has a founding claim, that claim decides instead.
    pub(crate) fn may_merge(&self) -> bool {
        let Record { cluster, term, .. } = self.record();
        let is_claimed = cluster & OF_CLAIMANT != 0 && !term.has_generation_from_0();
        !is_claimed && !self.checks_end() && self.follows(Rule::MergeCouncils)
    }

    /// Whether this voter may leave its council for an unrelated one with greater fencing tokens, because no other
    /// voter can lead without it.
    pub(crate) fn is_ready_to_merge(&self, now: Instant) -> bool {
        if self.yields(now) {
            self.is_only_voter() && self.has_committed_all()
                || !self.follows(Rule::ShrinkBeforeMerge)
        } else {
            self.may_have_been_given_up() || self.may_merge() && self.are_most_voters_elsewhere()
        }
    }

    /// Notes that the node at this address belongs to another council. Such a node does not vote in this council.
    pub(crate) fn note_elsewhere(&mut self, address: Address) {
        let voter = self.peers.iter().map(|peer| peer.voter).find(|it| it.address == address);
        if let Some(voter) = voter {
            self.peers.note_elsewhere(voter.id, true);
        }
    }

    pub(super) fn are_most_voters_elsewhere(&self) -> bool {
        let is_here = |id| self.peers.get(id).is_none_or(|peer| !peer.is_elsewhere);
        self.has_vote() && !self.record.state.configuration.has_quorum(&is_here)
    }

    /// The announcement that asks the leader of an unrelated council to rise above this version. That leader recognises
    /// it by `seq` 1, so the term takes the rest of `seq`.
    pub(crate) fn request_to_rise(&self, Version { term, seq }: Version) -> Announcement {
        let id = Version { term: term.raised_by(seq.saturating_sub(1)), seq: 1 };
        Announcement { id, ..Announcement::of_record(self.record(), self.settings.me.address) }
    }

    /// The members of a council with the version `other` join this one, so fencing tokens have to be greater here. If
    /// they are not, a leader [rises](Self::continue_rise).
    pub(crate) fn rise_above(&mut self, other: Version) {
        if self.role == Role::Leader && !self.record.state.id.is_above(other) {
            let least = &mut self.leadership.rises_above;
            *least = least.greatest_parts(other.term.raised_by(other.seq));
        }
    }

    /// Starts the election for greater tokens as soon as a new version has shown that a quorum can write. Without that
    /// check, this leader could give up its term for an election that nobody wins.
    pub(crate) fn continue_rise(&mut self, now: &Now) {
        let least = self.leadership.rises_above;
        if least == Term::ZERO || self.check_may_propose(now).is_err() {
            return;
        }
        if self.leadership.check_for_rise == self.record.state.id
            || !self.follows(Rule::CheckDisksForMerge)
        {
            self.enter_term(now, self.record.term.greatest_parts(least));
            self.start_election(now);
        } else if self.renew_version(now).is_ok() {
            self.leadership.check_for_rise = self.record.state.id;
        }
    }
}
