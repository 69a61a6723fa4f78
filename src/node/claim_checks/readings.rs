//! The last reading of the founding claim that a node has made or heard of, and a second one if their order is unknown.

use super::news::NEWS_INTERVAL;
use crate::council::{ClaimMark, Council, NOBODY, Rule, ToldClaim};
use crate::time::Instant;

/// Where a reading is from. Unless it is [`Own`](Self::Own), it is *inherited*, and may be older than it seems.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Own,
    /// This node has begun it before a disruption.
    Aged,
    /// It is from before the start of this node, or from another member.
    Told,
}

#[derive(Debug)]
pub(in crate::node) struct Readings {
    /// When the last reading by this node began.
    pub(super) began_at: Instant,
    /// The founder in the last reading; 0 = none.
    pub(super) founder: u64,
    /// When that reading ended.
    ended_at: Instant,
    pub(super) origin: Origin,
    /// This node has got it before it had a council, and has not judged it since.
    pub(super) is_before_council: bool,
    /// The claim has named that founder at this instant or later, for certain.
    held_since: Instant,
    /// The reading of another founder that may be later all the same.
    pub(super) second: ToldClaim,
}

/// Whether this `founder` may end the council of this node, or the first one that this node meets.
fn is_worth_keeping(council: &Council, founder: u64) -> bool {
    let is_new = council.claimant().is_none() && council.ended().is_none();
    council.may_be_ended_by(founder) || is_new && ![NOBODY, council.me().id].contains(&founder)
}

impl Readings {
    pub(super) const NONE: Self = Self {
        began_at: Instant::ZERO,
        founder: NOBODY,
        ended_at: Instant::ZERO,
        origin: Origin::Own,
        is_before_council: false,
        held_since: Instant::ZERO,
        second: ToldClaim::NONE,
    };

    /// The driver has begun its last reading at this instant.
    pub(in crate::node) const fn note_start(&mut self, at: Instant) {
        self.began_at = at;
    }

    /// When the last reading by this node began; `now` if the driver has not said so.
    pub(in crate::node) fn read_at(&self, now: Instant) -> Instant {
        if self.began_at == Instant::ZERO { now } else { self.began_at }
    }

    pub(super) fn is_inherited(&self) -> bool {
        self.origin != Origin::Own
    }

    fn reading(&self) -> ToldClaim {
        let (founder, read_at) = (self.founder, self.ended_at);
        // An inherited reading must not count as the second one of a doubt.
        if self.is_inherited() {
            ToldClaim::inherited(founder, read_at)
        } else {
            ToldClaim { founder, read_at, span_ms: read_at.millis_since(self.read_at(read_at)) }
        }
    }

    /// The last reading, if it has found a founder, unless a later one has named the council.
    pub(super) fn last(&self, council: &Council) -> Option<ToldClaim> {
        Some(self.reading()).filter(|it| it.founder != NOBODY && !council.is_outdated(*it))
    }

    /// The last reading, if this node has inherited it.
    pub(in crate::node) fn inherited(&self, council: &Council) -> Option<ToldClaim> {
        self.last(council).filter(|_| self.is_inherited())
    }

    /// The last reading, if it may end the council of this node, or the first one that this node meets.
    pub(in crate::node) fn to_keep(&self, council: &Council) -> Option<ToldClaim> {
        self.last(council).filter(|it| is_worth_keeping(council, it.founder))
    }

    /// The [kept](Self::to_keep) reading and the second one, as far as this node has them.
    pub(in crate::node) fn to_store(&self, council: &Council) -> [ToldClaim; 2] {
        match self.to_keep(council) {
            Some(kept) => [kept, self.second],
            None => [self.second, ToldClaim::NONE],
        }
    }

    /// The last reading, or with `prefers_second` the [other one](Self::second). One from well before the inquiry
    /// counts only if this node knows no council that fits it: the store may have failed since.
    pub(in crate::node) fn to_tell(
        &self,
        now: Instant,
        council: &Council,
        prefers_second: bool,
    ) -> ToldClaim {
        if prefers_second && self.is_undecided() {
            return self.second;
        }
        let counts = council.is_recent_reading(self.read_at(now))
            || council.claimant().is_none()
            || council.may_be_ended_by(self.founder);
        self.last(council).filter(|_| counts).unwrap_or(ToldClaim::NONE)
    }

    /// The last reading, if it has shown a removal.
    pub(in crate::node) fn of_removal(&self, council: &Council) -> ToldClaim {
        let shows_removal = |it: &ToldClaim| ClaimMark::shows_removal(it.founder);
        self.last(council).filter(shows_removal).unwrap_or(ToldClaim::NONE)
    }

    /// Whether this node keeps two founders.
    pub(in crate::node) const fn is_undecided(&self) -> bool {
        self.second.founder != NOBODY
    }

    /// The generation in the mark of the last reading; 0 = it had none.
    pub(in crate::node) fn marked_generation(&self) -> u16 {
        ClaimMark::in_claim(self.founder).map_or(0, ClaimMark::generation)
    }

    /// The driver has read this `founder`. `is_aged` = a disruption hides when it has begun to do so. Returns whether
    /// that reading is now the last one.
    pub(super) fn note_founder(
        &mut self,
        council: &Council,
        now: Instant,
        founder: u64,
        is_aged: bool,
    ) -> bool {
        let (former, began_at) = (self.reading(), self.read_at(now));
        let read_at = now.max(began_at);
        if self.is_inherited() && began_at < self.ended_at {
            // A slow store may have answered with an earlier claim than the inherited one.
            self.keep_second(council, ToldClaim::inherited(founder, read_at));
            return false;
        }
        // A disruption does not change the order of this node's own readings.
        let is_outdated = self.origin != Origin::Told && former.read_at < began_at;
        (self.founder, self.ended_at) = (founder, read_at);
        (self.origin, self.held_since) =
            if is_aged { (Origin::Aged, Instant::ZERO) } else { (Origin::Own, began_at) };
        self.keep_second(council, if is_outdated { ToldClaim::NONE } else { former });
        true
    }

    /// Takes a reading over from another member, or from before a restart, unless this node knows a later one.
    pub(in crate::node) fn inherit(&mut self, council: &Council, told: ToldClaim) {
        let former = self.reading();
        // Each hop makes the same reading seem a little later.
        let is_repeated = |it: ToldClaim| {
            told.founder == it.founder && told.read_at <= it.read_at + NEWS_INTERVAL
        };
        let is_later = if is_repeated(former) || is_repeated(self.second) {
            false
        } else if self.is_inherited() {
            told.read_at > self.ended_at || self.to_keep(council).is_none()
        } else {
            told.read_at > self.read_at(self.ended_at)
        };
        let is_replaced = self.ended_at == Instant::ZERO || is_later;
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
        (self.founder, self.ended_at, self.origin) = (told.founder, told.read_at, Origin::Told);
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

    /// A member keeps a second founder only for as long as both may end its `council`. One may turn out to be that of a
    /// predecessor.
    pub(super) fn drop_harmless_founder(&mut self, council: &Council) {
        if !council.may_be_ended_by(self.second.founder) || council.is_outdated(self.second) {
            self.second = ToldClaim::NONE;
        } else if self.to_keep(council).is_none() {
            let second = core::mem::replace(&mut self.second, ToldClaim::NONE);
            self.take_told(second);
            self.held_since = Instant::ZERO;
        }
    }

    /// Forgets a reading that has named the `council`, because a disruption hides its age. It could seem later than a
    /// reading of another member that has found the claim of the next council. Any other reading counts as inherited.
    pub(super) fn handle_disruption(&mut self, council: &Council) {
        // An outdated reading would count again.
        if council.is_confirmed_by(self.founder) || self.last(council).is_none() {
            self.founder = NOBODY;
        }
        if self.origin == Origin::Own {
            self.origin = Origin::Aged;
        }
        self.held_since = Instant::ZERO;
    }
}
