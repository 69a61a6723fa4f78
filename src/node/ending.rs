//! The end of a council. The founding claim, an entry in an external store, names the one node that may found a
//! council. The last node that leaves gives this claim back, so that another node can found the next council.
//!
//! The section "Ending" of `docs/council.md` has the steps, and `docs/council-safety.md` the reasons for them.

use super::Node;
use super::announcements::Announcements;
use super::founding::{Founders, knows_council};
use super::protocols::Protocols;
use super::shutdown::Shutdown;
use super::voters::must_not_vote;
use crate::council::{EndedCouncil, NOBODY};
use crate::member::Member;
use crate::time::{Duration, Instant};

/// Whether the last node of a cluster waits for the end of its council before it leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    /// The node does not wait: its driver cannot give the founding claim back, or has already done so.
    No,
    /// If the node may be the last one, it waits until its driver ends the council. If it knows of no council, it waits
    /// until its driver knows whether the founding claim names this node.
    IfLast,
    /// The node waits until its driver has given its unused claim to the council. Then [`IfLast`](Self::IfLast) holds.
    GivesClaim,
    /// The node has ended the council, and waits until its driver has given the founding claim back, but not longer
    /// than until this instant. A client may rely on the last leader for as long as a lease, and until then, the driver
    /// must not change the claim.
    Ended(Instant),
}

/// How long the driver may take to give the founding claim back after the last client lease.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(5);

impl Ending {
    pub(super) fn delays_leaving<const N: usize>(
        self,
        protocols: &Protocols<N>,
        announcements: &Announcements,
    ) -> bool {
        match self {
            Self::No => false,
            Self::IfLast => {
                !knows_council(protocols, announcements) || protocols.council.is_only_voter()
            }
            Self::GivesClaim | Self::Ended(_) => true,
        }
    }
}

impl<const N: usize> Node<N> {
    /// Sets whether the driver can give the founding claim back. With `true`, these nodes wait for their driver before
    /// they leave:
    ///
    /// - The last node, for up to 3 minutes. The driver calls [`end_council`](Self::end_council), gives the claim back,
    ///   and then sets `false` here. It may take until a lease and 5 s after the end of the council, even if that is
    ///   later. If a client still relies on a longer lease from before a change, that one counts.
    /// - A node that [may be the founder](Self::may_leave_as_founder), for up to 30 s. It counts as the last node if
    ///   its council has ended, and no other member is live.
    pub fn set_ends_council(&mut self, ends: bool) {
        self.tasks.ending = match self.tasks.ending {
            _ if !ends => Ending::No,
            Ending::No => Ending::IfLast,
            ending => ending,
        };
    }

    /// Whether this node is about to leave, knows of no council, and waits for its driver. If the founding claim names
    /// this node, the driver calls [`found_by_claim`](Self::found_by_claim), because other nodes wait for this council.
    /// Otherwise, the driver calls [`set_ends_council`](Self::set_ends_council) with `false`.
    #[must_use]
    pub fn may_leave_as_founder(&self) -> bool {
        let is_leaving = matches!(self.tasks.shutdown, Shutdown::Leaving(_));
        is_leaving && self.tasks.ending == Ending::IfLast && !self.knows_council()
    }

    /// Returns the council of this node if the node can end it. There are three conditions:
    ///
    /// - The driver can give the founding claim back: see [`set_ends_council`](Self::set_ends_council).
    /// - The node is about to leave, and all other members have left or failed, or have the tag `voter=never`. A member
    ///   of the first release must not stay in any case. It would not learn of the end, so an operator could recover
    ///   the ended council there, beside the next one.
    /// - The node leads as the only voter, and has committed its newest version.
    #[must_use]
    pub fn last_of_council(&self, now: Instant) -> Option<EndedCouncil> {
        let Self { protocols, tasks, .. } = self;
        let is_leaving = matches!(tasks.shutdown, Shutdown::Leaving(_));
        if !is_leaving || tasks.ending != Ending::IfLast {
            return None;
        }
        let Protocols { council, swim, .. } = protocols;
        let may_stay = |(_, it): (usize, Member<'_>)| {
            it.own || !it.is_live() || must_not_vote(&it) && !swim.runs_first_release(it.address)
        };
        council.council_to_end(&protocols.clocks(now)).filter(|_| swim.members(0).all(may_stay))
    }

    /// Whether other members may run where this node cannot reach them: a member has failed, or this node has seeds,
    /// and no node has answered it since its start. An operator may have recovered the council there by force. Then the
    /// driver must not [end the council](Self::end_council), unless the founding claim shows that there has been no
    /// such recovery.
    #[must_use]
    pub fn may_be_cut_off(&self) -> bool {
        let Protocols { council, swim, .. } = &self.protocols;
        let is_in_touch =
            swim.has_heard_others() || swim.has_joined() || council.has_founded_alone();
        swim.status().failed != 0 || !is_in_touch
    }

    /// Ends the council of the [last node](Self::last_of_council). The node stops leading, and forgets the council for
    /// good. Returns `false`, and changes nothing, if this node is not the last one.
    pub fn end_council(&mut self, now: Instant) -> bool {
        let Some(ended) = self.last_of_council(now) else { return false };
        let leases_end_at = self.protocols.council.leases_end_at(now);
        self.tasks.ending = Ending::Ended(leases_end_at + CLAIM_TIMEOUT);
        // If the council has just been founded, the tasks may not have noticed yet, and would found it again.
        self.tasks.founders = Founders::None;
        self.forget_ended(now, ended, NOBODY);
        true
    }

    /// The ended council that this node knows of. After [`end_council`](Self::end_council), the driver must not change
    /// the founding claim while this is `None`: the end is not on the disk yet, or a client may still rely on a
    /// leader of that council.
    #[must_use]
    pub fn ended_council(&self, now: Instant) -> Option<EndedCouncil> {
        let council = &self.protocols.council;
        let is_over = self.poll_persist().is_none()
            && !council.has_client_lease(&self.protocols.clocks(now))
            && !self.end_news.has_leases(now);
        council.ended().filter(|_| is_over)
    }

    /// Tells the members that stay of the [ended council](Self::ended_council). They may be unable to read the founding
    /// claim. Call this once after [`end_council`](Self::end_council), when the claim may be changed.
    pub fn tell_members_of_end(&mut self, now: Instant) {
        if let Some(ended) = self.ended_council(now) {
            self.end_news.tell_all(now, ended);
        }
    }

    /// Sets whether the founding claim may name this node, although it has joined a council instead of founding one.
    /// With `true`, the node waits for up to 30 s before it leaves, so that the driver can give the claim to that
    /// council. Call this in each round of the loop. It needs [`set_ends_council`](Self::set_ends_council).
    pub fn set_holds_unused_claim(&mut self, holds: bool) {
        // The leader has to learn that the claim shows a removal now.
        let is_telling = self.removal_news.poll_timeout() != Instant::FAR_FUTURE;
        self.tasks.ending = match self.tasks.ending {
            Ending::IfLast if holds => Ending::GivesClaim,
            Ending::GivesClaim if !holds && !is_telling => Ending::IfLast,
            ending => ending,
        };
    }
}
