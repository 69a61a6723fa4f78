//! The datagrams of an inquiry. An elected node asks all members to take part, the voters stay in touch with each
//! other, and a member tells them when it is still asking its seeds. Section 2.16 of `docs/wire.md` has the rules.

use super::Node;
use super::claim_checks::ClaimChecks;
use super::protocols::Protocols;
use crate::address::Address;
use crate::council::{Council, Inquiry, Reading, Rule, Voter};
use crate::member::{Mark, Member};
use crate::time::{Duration, Instant};
use crate::wire::{Builder, Outgoing, leader};

/// A *round* is one datagram to each receiver. Rounds begin this far apart, or further.
const INTERVAL: Duration = Duration::from_millis(250);

/// A round goes in batches, so that an elected node sends no burst in a large cluster.
const SMALLEST_BATCH: u32 = 8;
const MOST_BATCHES: u32 = 25;
const PAUSE: Duration = Duration::from_millis(20);

/// A voter's request to read the founding claim holds for this long, so that it outlasts an election with slow disks.
const REQUEST_TIME: Duration = Duration::from_secs(3);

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
    /// Until when this node counts its reading of the founding claim as seeking, because a voter lacks the claim.
    reports_claim_until: Instant,
    /// When this node joined the inquiry to which the [marks](Mark) in the member table belong.
    marks_since: Instant,
    /// At the start of the present batch, a member was still seeking.
    knows_seeker: bool,
    /// The driver has looked for seeds since the present round began.
    has_sought: bool,
    /// The present round says that this node is still asking its seeds.
    is_seeking: bool,
    /// It says that this node is still reading the founding claim for another one.
    is_reading: bool,
    /// If this node keeps two readings of the claim, it tells of them in turn.
    tells_second: bool,
}

impl InquiryRounds {
    pub(super) const NONE: Self = Self {
        began_at: Instant::ZERO,
        next_at: Instant::ZERO,
        next_slot: 0,
        left: 0,
        reports_claim_until: Instant::ZERO,
        marks_since: Instant::ZERO,
        knows_seeker: false,
        has_sought: false,
        is_seeking: false,
        is_reading: false,
        tells_second: false,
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
        council.handle_inquiry(&clocks, told, self.is_busy() || self.has_sought);
        if told.is_asking && !told.reads_claim {
            self.reports_claim_until = now + REQUEST_TIME;
        }
        self.clear_former_marks(protocols);
        let Protocols { swim, council, .. } = protocols;
        if told.is_asking {
            swim.set_mark(from, Mark::Inquirer, true);
        }
        if council.follows(Rule::AwaitMembers) {
            let is_awaited =
                told.is_seeking && !(told.only_reads && council.rises_without_readings());
            swim.set_mark(from, Mark::Seeker, is_awaited);
            if is_awaited || told.knows_seeker && council.follows(Rule::ShareSeekers) {
                council.wait_for_seeds(&clocks);
            }
        }
        true
    }

    const fn is_busy(&self) -> bool {
        self.is_seeking || self.is_reading
    }

    /// Forgets what members have told in an earlier inquiry.
    fn clear_former_marks<const N: usize>(&mut self, protocols: &mut Protocols<N>) {
        let since = protocols.council.inquires_since().unwrap_or(Instant::ZERO);
        if core::mem::replace(&mut self.marks_since, since) != since {
            protocols.swim.clear_marks();
        }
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
        self.clear_former_marks(protocols);
        self.knows_seeker = protocols.swim.seekers().next().is_some();
        let council = &mut protocols.council;
        if self.knows_seeker {
            council.wait_for_seeds(&clocks);
        }
        if self.next_slot == 0 {
            self.is_reading = now < self.reports_claim_until && council.awaits_claim(now);
            self.is_seeking = core::mem::take(&mut self.has_sought);
            self.began_at = now;
        }
        self.left = SMALLEST_BATCH.max(protocols.swim.live_count() / MOST_BATCHES);
        self.next_at = now + PAUSE;
    }

    /// What this node tells in the present round, besides its reading.
    fn report(&self, council: &Council, now: Instant) -> Option<Inquiry> {
        Some(Inquiry {
            is_seeking: self.is_busy(),
            only_reads: self.is_reading && !self.is_seeking,
            knows_seeker: self.knows_seeker && council.has_vote(),
            ..council.inquiry(now)?
        })
    }

    /// Encodes the next datagram of the present batch; returns `false` if there is none. `claim_checks` has this
    /// node's last reading of the claim.
    pub(super) fn encode_next<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        claim_checks: &ClaimChecks,
        out: &mut Outgoing<'_>,
    ) -> bool {
        if self.left == 0 {
            return false;
        }
        // The node may have learned of its council since the batch began.
        let clocks = protocols.clocks(now);
        protocols.council.update_inquiry(&clocks);
        let inquiry = self.report(&protocols.council, now);
        let is_receiver =
            |(_, member): &(usize, Member<'_>)| Self::is_receiver(protocols, now, member);
        let next = protocols.swim.members(self.next_slot).find(is_receiver);
        let (Some(mut inquiry), Some((slot, Member { address, .. }))) = (inquiry, next) else {
            (self.next_slot, self.left) = (0, 0);
            self.next_at = self.next_at.max(self.began_at + INTERVAL);
            return false;
        };
        if claim_checks.readings.is_undecided() {
            // Neither founder may count as the result of this node's reading.
            inquiry.reading = inquiry.reading.min(Reading::UnderWay);
        }
        // A round without receivers takes no turn.
        self.tells_second ^= self.next_slot == 0;
        inquiry = claim_checks
            .readings
            .to_tell(now, &protocols.council, self.tells_second)
            .told_in(now, inquiry);
        (self.next_slot, self.left) = (slot + 1, self.left - 1);
        // The elected node may not reach all members. But a voter that follows must not make other voters begin anew.
        inquiry.is_asking |=
            asks_members(&protocols.council, now) && !is_voter(&protocols.council, address);
        if !self.is_busy() {
            // A seeker goes on reporting without being asked, because the questions may be lost.
            protocols.swim.set_mark(address, Mark::Inquirer, false);
        }
        encode_inquiry(protocols, address, &inquiry, out)
    }

    fn is_receiver<const N: usize>(
        protocols: &Protocols<N>,
        now: Instant,
        member: &Member<'_>,
    ) -> bool {
        let Protocols { swim, council, .. } = protocols;
        let is_asked = asks_members(council, now)
            && (member.is_live() || swim.has_mark(member.address, Mark::Seeker));
        !member.own
            && (is_asked
                || council.has_vote() && is_voter(council, member.address)
                || swim.has_mark(member.address, Mark::Inquirer))
    }
}

/// Encodes a datagram with the section. It comes last, because the receiver needs the others to judge a founder.
pub(super) fn encode_inquiry<const N: usize>(
    protocols: &mut Protocols<N>,
    to: Address,
    inquiry: &Inquiry,
    out: &mut Outgoing<'_>,
) -> bool {
    protocols.swim.start_datagram(&to, out)
        && encode_past_claims(&protocols.council, &mut out.builder)
        && leader::encode_inquiry(inquiry, &mut out.builder)
}

/// Appends what this node knows of the predecessor, and whether it leads an unchecked council.
fn encode_past_claims(council: &Council, builder: &mut Builder<'_>) -> bool {
    council.predecessor_to_tell().is_none_or(|it| leader::encode_predecessor(&it, builder))
        && council.unchecked_news().is_none_or(|it| leader::encode_claim_check(&it, builder))
}

/// Each voter may be the next elected node, so each has to know who is still seeking.
fn asks_members(council: &Council, now: Instant) -> bool {
    !council.only_answers() && council.may_wait_for_seeds(now)
}

fn is_voter(council: &Council, address: Address) -> bool {
    council.peers().any(|peer| peer.voter.address == address)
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

    /// The members that have told this elected node that they are still asking their seeds, if it waits for that.
    pub fn awaited_members(&self) -> impl Iterator<Item = Address> {
        let waits = self.protocols.council.may_wait_for_seeds(self.now);
        self.protocols.swim.seekers().filter(move |_| waits)
    }

    /// Keeps the elected node of an [inquiry](Self::inquires_since) from leading for another 1.5 s, whether that is
    /// this node or another one. A node that leaves or stops stays for that time. Has no effect 15 s after the start of
    /// the inquiry, so that the cluster gets a leader even if a driver never finds its seeds.
    pub fn wait_for_seeds(&mut self, now: Instant) {
        let clocks = self.protocols.clocks(now);
        let council = &mut self.protocols.council;
        council.update_inquiry(&clocks);
        council.wait_for_seeds(&clocks);
        self.inquiry_rounds.has_sought = council.may_wait_for_seeds(now);
        if self.inquiry_rounds.has_sought {
            self.tasks.progress.note_seeking(now);
        }
    }
}
