//! A node may read the claim of another council while the voters of its own are away, and the store may fail before
//! they return. So the node keeps that reading over restarts, and hands it to other members.

use super::news::{NEWS_INTERVAL, encode_reading};
use crate::address::Address;
use crate::council::{ClaimCheck, ClaimStep, NOBODY};
use crate::node::Node;
use crate::node::protocols::Protocols;
use crate::time::Instant;
use crate::wire::Outgoing;

/// A node tells this many members at once of a new reading that it keeps, and again when it shuts down.
const TOLD_AT_ONCE: u32 = 256;

impl<const N: usize> Node<N> {
    /// Sets the `founder` in the first claim that this node has read for its present council; 0 = there is none. Any
    /// other founder then counts as that of another council, even if it has no mark.
    pub fn set_first_founder(&mut self, founder: u64) {
        if core::mem::replace(&mut self.claim_checks.first_founder, founder) != founder {
            self.claim_checks.readings.founder = self.with_mark(self.claim_checks.readings.founder);
        }
    }

    /// Judges the readings that this node keeps, once it has a council.
    pub(in crate::node) fn judge_kept_readings(&mut self) {
        if self.protocols.council.claimant().is_none() {
            return;
        }
        if core::mem::take(&mut self.claim_checks.readings.is_before_council) {
            let readings = &self.claim_checks.readings;
            let marked = [readings.founder, readings.second.founder].map(|it| self.with_mark(it));
            let readings = &mut self.claim_checks.readings;
            [readings.founder, readings.second.founder] = marked;
        }
        self.claim_checks.readings.drop_harmless_founder(&self.protocols.council);
    }

    /// The first founder that a voter has told this node of, once. A driver that has none for this council stores
    /// it, and [sets](Self::set_first_founder) it. The store may fail before this node can read the claim.
    pub fn poll_first_founder(&mut self) -> Option<u64> {
        Some(core::mem::take(&mut self.claim_checks.told_first_founder)).filter(|it| *it != NOBODY)
    }

    /// What this node asks the voters, if only they can tell which claim belongs to its council.
    pub(super) fn first_founder_question(&self) -> Option<ClaimCheck> {
        let council = &self.protocols.council;
        let cluster = council.record().cluster;
        let is_needed = self.claim_checks.first_founder == NOBODY && !self.has_origin_of_claim();
        let question = ClaimCheck { cluster, age_ms: 0, step: ClaimStep::HeldQuestion };
        (cluster != 0 && council.checks_end() && is_needed).then_some(question)
    }

    /// What this voter answers to that, and sends with a version, if only the first founder tells which claim belongs
    /// to its council.
    pub(super) fn first_founder_news(&self) -> Option<ClaimCheck> {
        let (cluster, founder) =
            (self.protocols.council.record().cluster, self.claim_checks.first_founder);
        let news = ClaimCheck { cluster, age_ms: 0, step: ClaimStep::FirstFounder { founder } };
        (founder != NOBODY && self.protocols.council.has_vote() && !self.has_origin_of_claim())
            .then_some(news)
    }

    /// Another council may have been unable to mark its claim. If this `founder` seems to be that of such a council,
    /// returns it with a mark, so that it counts like any other. A live member may still give its claim to this
    /// council.
    pub(in crate::node) fn with_mark(&self, founder: u64) -> u64 {
        let has_changed = ![NOBODY, founder].contains(&self.claim_checks.first_founder);
        let Protocols { council, swim, .. } = &self.protocols;
        let is_of_other_council = founder != NOBODY
            && !council.is_marked(founder)
            && (has_changed || self.has_origin_of_claim())
            && council.council_of_other_founder(founder, true).is_some()
            && swim.live_members_with_id(founder).next().is_none();
        if is_of_other_council {
            council.mark().without_recovery().written_into(founder)
        } else {
            founder
        }
    }

    pub(in crate::node) fn is_without_leader_and_inquiry(&self, now: Instant) -> bool {
        !self.may_have_leader(now) && self.inquires_since().is_none()
    }

    /// Tells the next member of a reading that may end the council, while too few voters are there for an inquiry. This
    /// node may be gone when they return. Returns `false` if no datagram is due.
    pub(in crate::node) fn encode_kept_reading(
        &mut self,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let to = core::mem::replace(&mut self.claim_checks.tells_second_to, Address::NONE);
        let readings = &self.claim_checks.readings;
        if to != Address::NONE && readings.is_undecided() {
            return encode_reading(&mut self.protocols, now, to, readings.second, out);
        }
        let council = &self.protocols.council;
        // A node that has forgotten its council tells of that end instead.
        let [kept, second] = readings.to_store(council);
        let kept = Some(kept).filter(|it| it.founder != NOBODY && council.ended().is_none());
        let kept = kept.filter(|_| self.is_without_leader_and_inquiry(now));
        let Self { protocols, claim_checks: checks, .. } = self;
        let is_urgent = core::mem::take(&mut checks.tells_many);
        let Some(kept) = kept else {
            checks.left_to_tell = 0;
            return false;
        };
        let others = protocols.swim.live_count().saturating_sub(1);
        if is_urgent || now >= checks.tells_at {
            checks.left_to_tell = others.min(if is_urgent { TOLD_AT_ONCE } else { 1 });
            checks.tells_at = now + NEWS_INTERVAL;
        }
        let Some(left) = checks.left_to_tell.checked_sub(1) else { return false };
        checks.left_to_tell = left;
        let swim = &protocols.swim;
        let mut receivers = (0..others).filter_map(|_| Some(checks.next_member(swim)?.1.address));
        let Some(to) = receivers.find(|it| !swim.runs_first_release(*it)) else { return false };
        if second.founder != NOBODY {
            checks.tells_second_to = to;
        }
        encode_reading(protocols, now, to, kept, out)
    }
}
