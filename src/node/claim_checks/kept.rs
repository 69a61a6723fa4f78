//! A node may read the claim of another council while the voters of its own are away, and the store may fail before
//! they return. So the node keeps that reading over restarts, and hands it to other members.

use super::news::{NEWS_INTERVAL, encode_reading};
use super::{ClaimChecks, WARNINGS};
use crate::address::Address;
use crate::council::{ClaimCheck, ClaimStep, Council, NOBODY, Rule, ToldClaim};
use crate::node::Node;
use crate::node::protocols::Protocols;
use crate::time::Instant;
use crate::wire::Outgoing;

/// A node tells this many members at once of a new reading that it keeps, and again when it shuts down.
const TOLD_AT_ONCE: u32 = 256;

/// Whether this `founder` may end the council of this node, or the first one that this node meets.
fn is_worth_keeping(council: &Council, founder: u64) -> bool {
    let is_new = council.claimant().is_none() && council.ended().is_none();
    council.may_be_ended_by(founder) || is_new && ![NOBODY, council.me().id].contains(&founder)
}

impl ClaimChecks {
    /// The last reading, if it may end the council of this node, or the first one that this node meets.
    pub(in crate::node) fn reading_to_keep(&self, council: &Council) -> Option<ToldClaim> {
        self.last_reading(council).filter(|it| is_worth_keeping(council, it.founder))
    }

    /// The [kept](Self::reading_to_keep) reading and the second one, as far as this node has them.
    pub(in crate::node) fn readings_to_store(&self, council: &Council) -> [ToldClaim; 2] {
        match self.reading_to_keep(council) {
            Some(kept) => [kept, self.second],
            None => [self.second, ToldClaim::NONE],
        }
    }

    /// The driver has read this `founder`. `is_aged` = a disruption hides when it has begun to do so.
    pub(in crate::node) fn note_founder(
        &mut self,
        council: &Council,
        now: Instant,
        founder: u64,
        is_aged: bool,
    ) {
        let (former, began_at) = (self.reading(), self.read_at(now));
        let read_at = now.max(began_at);
        if self.is_inherited && began_at < self.founder_at {
            // A slow store may have answered with an earlier claim than the inherited one.
            return self.keep_second(council, ToldClaim::inherited(founder, read_at));
        }
        self.tells_many |= founder != self.founder;
        self.warnings_left = WARNINGS;
        // A disruption does not change the order of this node's own readings.
        let is_outdated = !self.is_told && former.read_at < began_at;
        self.held_since = if is_aged { Instant::ZERO } else { began_at };
        (self.founder, self.founder_at) = (founder, read_at);
        (self.is_inherited, self.is_told) = (is_aged, false);
        self.keep_second(council, if is_outdated { ToldClaim::NONE } else { former });
    }

    /// Takes a reading over from another member, or from before a restart, unless this node knows a later one.
    pub(in crate::node) fn inherit_reading(&mut self, council: &Council, told: ToldClaim) {
        let former = self.reading();
        // Each hop makes the same reading seem a little later.
        let is_repeated = |it: ToldClaim| {
            told.founder == it.founder && told.read_at <= it.read_at + NEWS_INTERVAL
        };
        let is_later = if is_repeated(former) || is_repeated(self.second) {
            false
        } else if self.is_inherited {
            told.read_at > self.founder_at || self.reading_to_keep(council).is_none()
        } else {
            told.read_at > self.read_at(self.founder_at)
        };
        let is_replaced = self.founder_at == Instant::ZERO || is_later;
        if told.founder == former.founder {
            self.held_since = self.held_since.max(told.began_at());
        } else if is_replaced {
            self.held_since = told.began_at();
        }
        if is_replaced {
            self.take_told(told);
        }
        let other = if is_repeated(self.second) { ToldClaim::NONE } else { told };
        self.keep_second(council, if is_replaced { former } else { other });
    }

    const fn take_told(&mut self, told: ToldClaim) {
        (self.founder, self.founder_at) = (told.founder, told.read_at);
        (self.is_inherited, self.is_told) = (true, true);
    }

    /// The last reading seems to be later than the `other` one. Unless that is certain, this node keeps both: it cannot
    /// tell which founder the voters need to hear of.
    fn keep_second(&mut self, council: &Council, other: ToldClaim) {
        self.is_before_council |= council.claimant().is_none();
        let may_be_later = |it: &ToldClaim| {
            it.founder != self.founder
                && it.read_at >= self.held_since
                && is_worth_keeping(council, it.founder)
        };
        let keeps_two = council.follows(Rule::KeepSecondFounder);
        let readings = [other, self.second].into_iter().filter(may_be_later);
        let second = readings.max_by_key(|it| it.read_at).filter(|_| keeps_two);
        self.second =
            second.map_or(ToldClaim::NONE, |it| ToldClaim::inherited(it.founder, it.read_at));
    }

    /// The last reading, if this node has inherited it.
    pub(in crate::node) fn inherited_reading(&self, council: &Council) -> Option<ToldClaim> {
        self.last_reading(council).filter(|_| self.is_inherited)
    }
}

impl<const N: usize> Node<N> {
    /// Sets the `founder` in the first claim that this node has read for its present council; 0 = there is none. Any
    /// other founder then counts as that of another council, even if it has no mark.
    pub fn set_first_founder(&mut self, founder: u64) {
        if core::mem::replace(&mut self.claim_checks.first_founder, founder) != founder {
            self.claim_checks.founder = self.with_mark(self.claim_checks.founder);
        }
    }

    /// Once this node has a council, it keeps a second founder only for as long as both may end that council. One may
    /// turn out to be that of a predecessor.
    pub(in crate::node) fn judge_kept_readings(&mut self) {
        let council = &self.protocols.council;
        if council.claimant().is_none() {
            return;
        }
        if core::mem::take(&mut self.claim_checks.is_before_council) {
            self.claim_checks.founder = self.with_mark(self.claim_checks.founder);
            self.claim_checks.second.founder = self.with_mark(self.claim_checks.second.founder);
        }
        let checks = &mut self.claim_checks;
        if !council.may_be_ended_by(checks.second.founder) || council.is_outdated(checks.second) {
            checks.second = ToldClaim::NONE;
        } else if checks.reading_to_keep(council).is_none() {
            let second = core::mem::replace(&mut checks.second, ToldClaim::NONE);
            checks.take_told(second);
            checks.held_since = Instant::ZERO;
        }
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
        if to != Address::NONE && self.claim_checks.second.founder != NOBODY {
            return encode_reading(&mut self.protocols, now, to, self.claim_checks.second, out);
        }
        let council = &self.protocols.council;
        // A node that has forgotten its council tells of that end instead.
        let [kept, second] = self.claim_checks.readings_to_store(council);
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
