//! The datagrams of an inquiry. An elected node asks all members to take part, the voters stay in touch with each other,
//! and a member says when it is still asking its seeds. Section 2.16 of `docs/wire.md` has the rules.

use super::Node;
use super::protocols::Protocols;
use crate::address::Address;
use crate::council::{Inquiry, Role, Voter};
use crate::member::Member;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, leader};

/// A *round* is one datagram to each receiver. Rounds begin this far apart, or further.
const INTERVAL: Duration = Duration::from_millis(250);

/// A round goes in batches, so that an elected node sends no burst in a large cluster.
const SMALLEST_BATCH: u32 = 8;
const MOST_BATCHES: u32 = 25;
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(super) struct InquiryRounds {
    /// When the present round has begun.
    began_at: Instant,
    /// When the next batch is due.
    next_at: Instant,
    /// The slot in the member table where the search for the next receiver begins; 0 = a new round is next.
    next_slot: usize,
    /// How many datagrams the present batch may still have.
    left: u32,
    /// The last elected node that has asked this node to take part.
    elected: Address,
    /// The driver has looked for seeds since the present round began.
    has_sought: bool,
    /// The present round says that this node is still asking its seeds.
    is_seeking: bool,
}

impl InquiryRounds {
    pub(super) const NONE: Self = Self {
        began_at: Instant::ZERO,
        next_at: Instant::ZERO,
        next_slot: 0,
        left: 0,
        elected: Address::NONE,
        has_sought: false,
        is_seeking: false,
    };

    /// Returns `false` if the section is refused.
    pub(super) fn handle_inquiry<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        from: Address,
        told: &Inquiry,
    ) -> bool {
        let clocks = protocols.clocks(now);
        let sender = Voter { id: told.from, address: from };
        let is_accepted = protocols.council.handle_inquiry(&clocks, &sender, told);
        if is_accepted && told.is_elected {
            self.elected = from;
        }
        is_accepted
    }

    pub(super) fn poll_timeout<const N: usize>(&self, protocols: &Protocols<N>) -> Instant {
        protocols.council.inquires_since().map_or(Instant::FAR_FUTURE, |at| self.next_at.max(at))
    }

    /// Begins the next batch, if it is due.
    pub(super) fn handle_timeout<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
    ) {
        if now < self.poll_timeout(protocols) {
            return;
        }
        protocols.council.update_inquiry(&protocols.clocks(now));
        if self.next_slot == 0 {
            (self.began_at, self.is_seeking) = (now, core::mem::take(&mut self.has_sought));
        }
        self.left = SMALLEST_BATCH.max(protocols.swim.live() / MOST_BATCHES);
        self.next_at = now + PAUSE;
    }

    /// Encodes the next datagram of the present batch; returns `false` if there is none.
    pub(super) fn encode_next<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) -> bool {
        if self.left == 0 {
            return false;
        }
        let inquiry = protocols.council.inquiry(now, self.is_seeking);
        let is_receiver =
            |(_, member): &(usize, Member<'_>)| self.is_receiver(protocols, now, member);
        let next = protocols.swim.members(self.next_slot).find(is_receiver);
        let (Some(inquiry), Some((slot, Member { address, .. }))) = (inquiry, next) else {
            (self.next_slot, self.left) = (0, 0);
            self.next_at = self.next_at.max(self.began_at + INTERVAL);
            return false;
        };
        (self.next_slot, self.left) = (slot + 1, self.left - 1);
        protocols.swim.start_datagram(&address, out)
            && leader::encode_inquiry(&inquiry, &mut out.builder)
    }

    fn is_receiver<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
        member: &Member<'_>,
    ) -> bool {
        let council = &protocols.council;
        let is_voter = || council.peers().any(|peer| peer.voter.address == member.address);
        let is_asked =
            council.role() == Role::Leader && council.may_wait_for_seeds(now) && member.is_live();
        !member.own
            && (is_asked
                || council.has_vote() && is_voter()
                || self.is_seeking && member.address == self.elected)
    }
}

/// The part of the driver in an inquiry.
impl<const N: usize> Node<N> {
    /// Since when this node takes part in an *inquiry*: a node was elected after it had restarted or known no leader for
    /// a while, and does not lead yet. An operator may have recovered the council by force meanwhile, on nodes that the
    /// voters do not know. So the driver should look for seeds again, and call
    /// [`wait_for_seeds`](Self::wait_for_seeds) until it has asked them.
    #[must_use]
    pub fn inquires_since(&self) -> Option<Instant> {
        self.protocols.council.inquires_since()
    }

    /// Keeps the elected node of an [inquiry](Self::inquires_since) from leading for another 1.5 s, whether that is this
    /// node or another one. Has no effect 15 s after the start of the inquiry, so that the cluster gets a leader even if
    /// a driver never finds its seeds.
    pub fn wait_for_seeds(&mut self, now: Instant) {
        let clocks = self.protocols.clocks(now);
        let council = &mut self.protocols.council;
        council.update_inquiry(&clocks);
        council.wait_for_seeds(&clocks);
        self.inquiry_rounds.has_sought = council.may_wait_for_seeds(now);
    }
}
