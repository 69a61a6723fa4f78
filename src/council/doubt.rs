//! Another node may tell a voter of an [inferred](EndedCouncil::is_inferred) end of its council. That node has read the
//! founding claim, but the claim may have changed since. So the voter *doubts* the end until it has read the claim
//! itself. The section "Ending" of `docs/council.md` has the rules.

use super::local::CLAIM_TIME;
use super::{Council, EndedCouncil, Rule};
use crate::address::Address;
use crate::time::{Duration, Instant};

/// For how long a node that has forgotten its council tells the voters so. Later, an operator may have changed the
/// claim.
pub(crate) const TELLING_TIME: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Doubt {
    /// [`EndedCouncil::NONE`] = this node has no doubt.
    ended: EndedCouncil,
    /// With a doubt: when the node believes the end without the claim. Otherwise: until when it ignores such news.
    until: Instant,
    /// How many voters this node has told of the end.
    told: u8,
}

impl Doubt {
    pub(super) const NONE: Self = Self { ended: EndedCouncil::NONE, until: Instant::ZERO, told: 0 };

    pub(super) const fn is_open(&self) -> bool {
        self.ended.cluster != 0
    }
}

impl Council {
    /// Another node says that this council has `ended`. Its reading of the claim began at `read_at`. Returns
    /// `false` if this node has to believe that at once.
    pub(crate) fn doubt_end(
        &mut self,
        now: Instant,
        ended: EndedCouncil,
        read_at: Instant,
    ) -> bool {
        if !ended.is_inferred() || !self.follows(Rule::DoubtEnd) {
            return false;
        }
        if !self.participation.checks_end {
            // This node cannot read the claim, but a member may have told it of a later one.
            return read_at + TELLING_TIME < self.doubt.until;
        }
        let is_dismissed = now < self.doubt.until && self.end_check_since().is_none();
        if !self.doubt.is_open() && !is_dismissed {
            self.doubt = Doubt { ended, until: now + CLAIM_TIME, told: 0 };
            self.inquiry.ask_anew_for_claim(now);
        }
        true
    }

    /// When this node believes the end that it doubts, unless it has read the claim by then.
    pub(crate) fn doubts_until(&self) -> Option<Instant> {
        self.doubt.is_open().then_some(self.doubt.until)
    }

    /// Ends the doubt, and returns the end that this node believes now.
    pub(crate) fn take_doubted_end(&mut self) -> Option<EndedCouncil> {
        self.doubt.is_open().then(|| core::mem::replace(&mut self.doubt, Doubt::NONE).ended)
    }

    /// The claim names this council. Another node may go on telling of an end, which this node then ignores.
    pub(crate) fn dismiss_doubted_end(&mut self, now: Instant) {
        self.doubt = Doubt { until: now + TELLING_TIME, ..Doubt::NONE };
    }

    /// A member has written the claim of this council after a removal. Another node may still tell of an end that it
    /// has inferred from the claim before.
    pub(super) fn expect_outdated_end(&mut self, now: Instant) {
        if !self.doubt.is_open() {
            self.doubt.until = now + TELLING_TIME;
        }
    }

    /// The next voter that this node tells of the end that it doubts. The leader may be out of the other node's reach.
    pub(crate) fn poll_doubted_end(&mut self) -> Option<(Address, EndedCouncil)> {
        let me = self.settings.me.id;
        let mut others = self.record.state.configuration.voters().filter(|it| it.id != me);
        let to = others.nth(self.doubt.told.into()).filter(|_| self.doubt.is_open())?.address;
        self.doubt.told += 1;
        Some((to, self.doubt.ended))
    }
}
