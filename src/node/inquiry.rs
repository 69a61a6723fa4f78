//! The datagrams of an inquiry. An elected node asks all members to take part, the voters stay in touch with each
//! other, and a member says when it is still asking its seeds. Section 2.16 of `docs/wire.md` has the rules.

use heapless::Vec;

use super::Node;
use super::protocols::Protocols;
use crate::address::Address;
use crate::council::{Inquiry, Rule, Voter};
use crate::member::{Member, State};
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, leader};

/// A *round* is one datagram to each receiver. Rounds begin this far apart, or further.
const INTERVAL: Duration = Duration::from_millis(250);

/// A round goes in batches, so that an elected node sends no burst in a large cluster.
const SMALLEST_BATCH: u32 = 8;
const MOST_BATCHES: u32 = 25;
const PAUSE: Duration = Duration::from_millis(20);

/// A member answers for this long after it was last asked.
const ANSWER_TIME: Duration = Duration::from_secs(1);

/// A node remembers this many members that are still seeking. Others take their places when they have finished.
const SEEKERS: usize = 8;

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
    /// The last node that has asked this one to take part, and when it did so.
    asker: Address,
    asked_at: Instant,
    /// That node cannot read the founding claim, so it waits for the reading of this one.
    asker_lacks_claim: bool,
    /// Members that have said that they are seeking, and not yet that they have finished. Silence is no answer: such a
    /// member may be paused or cut off for a moment.
    seekers: Vec<Address, SEEKERS>,
    /// When this node joined the inquiry to which `seekers` belongs.
    seekers_since: Instant,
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
        asker: Address::NONE,
        asked_at: Instant::ZERO,
        asker_lacks_claim: false,
        seekers: Vec::new(),
        seekers_since: Instant::ZERO,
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
        let council = &mut protocols.council;
        if !council.accepts_inquiry(&Voter { id: told.from, address: from }, told) {
            return false;
        }
        council.handle_inquiry(&clocks, told, self.is_seeking || self.has_sought);
        if told.is_asking {
            (self.asker, self.asked_at, self.asker_lacks_claim) = (from, now, !told.reads_claim);
        }
        self.drop_former_seekers(protocols);
        self.seekers.retain(|seeker| *seeker != from);
        if told.is_seeking && protocols.council.follows(Rule::AwaitMembers) {
            // If there is no room, the member tells this node again in its next round.
            let _ = self.seekers.push(from);
            protocols.council.wait_for_seeds(&clocks);
        }
        true
    }

    /// Forgets the seekers of an earlier inquiry, and those that have left.
    fn drop_former_seekers<const N: usize>(&mut self, protocols: &Protocols<N>) {
        let since = protocols.council.inquires_since().unwrap_or(Instant::ZERO);
        if core::mem::replace(&mut self.seekers_since, since) != since {
            self.seekers.clear();
        }
        let stays =
            |seeker| protocols.swim.member(seeker).is_some_and(|it| it.state != State::Left);
        self.seekers.retain(|seeker| stays(*seeker));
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
        let clocks = protocols.clocks(now);
        protocols.council.update_inquiry(&clocks);
        self.drop_former_seekers(protocols);
        let council = &mut protocols.council;
        if !self.seekers.is_empty() {
            council.wait_for_seeds(&clocks);
        }
        if self.next_slot == 0 {
            let reads_claim = self.asker_lacks_claim && council.awaits_claim(now);
            self.is_seeking = core::mem::take(&mut self.has_sought) || reads_claim;
            self.began_at = now;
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
            council.asks_members() && council.may_wait_for_seeds(now) && member.is_live();
        !member.own
            && (is_asked
                || council.has_vote() && is_voter()
                || member.address == self.asker && now.since(self.asked_at) < ANSWER_TIME)
    }
}

/// The part of the driver in an inquiry.
impl<const N: usize> Node<N> {
    /// Since when this node takes part in an *inquiry*: a node is elected after it has restarted or known no leader for
    /// a while, and does not lead yet. A member without a vote takes part for 15 s. An operator may have recovered the
    /// council by force meanwhile, on nodes that the voters do not know. So the driver should look for seeds again, and
    /// call [`wait_for_seeds`](Self::wait_for_seeds) until it has asked them.
    #[must_use]
    pub fn inquires_since(&self) -> Option<Instant> {
        self.protocols.council.inquires_since()
    }

    /// Some of the members for whose seeds this elected node still waits.
    pub fn awaited_members(&self) -> impl Iterator<Item = Address> {
        let waits = self.protocols.council.may_wait_for_seeds(self.now);
        self.inquiry_rounds.seekers.iter().copied().filter(move |_| waits)
    }

    /// Keeps the elected node of an [inquiry](Self::inquires_since) from leading for another 1.5 s, whether that is
    /// this node or another one. Has no effect 15 s after the start of the inquiry, so that the cluster gets a leader
    /// even if a driver never finds its seeds.
    pub fn wait_for_seeds(&mut self, now: Instant) {
        let clocks = self.protocols.clocks(now);
        let council = &mut self.protocols.council;
        council.update_inquiry(&clocks);
        council.wait_for_seeds(&clocks);
        self.inquiry_rounds.has_sought = council.may_wait_for_seeds(now);
    }
}
