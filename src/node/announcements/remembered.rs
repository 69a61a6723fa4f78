//! Which councils a node keeps in mind while it knows no leader. Members may remember different ones, and a council that
//! has ended long ago must not hide one that still exists.

use super::Announcements;
use super::memory::time_to_elect;
use crate::address::Address;
use crate::council::{Announcement, Council, NOBODY, Rule, is_of_other_claimant};
use crate::node::protocols::Protocols;
use crate::time::Instant;

/// A council that a member remembers.
#[derive(Debug)]
pub(super) struct RememberedCouncil {
    /// The announcement of that member. It names no leader, and its only address is that of the member.
    /// [`Announcement::NONE`] = no member remembers a council.
    pub(super) announcement: Announcement,
    /// The node id of that member; [`NOBODY`] = not known yet.
    pub(super) member_id: u64,
    /// When this node first heard of that council. If this node wants to found a council, it renews this time as long
    /// as that member is live.
    pub(super) told_at: Instant,
}

impl RememberedCouncil {
    pub(super) const NONE: Self =
        Self { announcement: Announcement::NONE, member_id: NOBODY, told_at: Instant::ZERO };

    fn new<const N: usize>(
        protocols: &Protocols<N>,
        announcement: Announcement,
        told_at: Instant,
    ) -> Self {
        let mut remembered = Self { announcement, member_id: NOBODY, told_at };
        remembered.learn_id(protocols);
        remembered
    }

    pub(super) fn member(&self) -> Option<Address> {
        self.announcement.addresses.first().copied()
    }

    /// Whether `member` is the one that remembers the council.
    pub(super) fn is_of(&self, member: Address) -> bool {
        self.member() == Some(member)
    }

    /// Whether the voters may still need time to elect a leader.
    pub(super) fn is_recent(&self, now: Instant) -> bool {
        let longest = time_to_elect(self.announcement.promise_ms);
        self.announcement.is_some() && now.since(self.told_at) < longest
    }

    /// Whether the member is live, and no other node has taken over its address.
    pub(super) fn is_member_live<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        let member = self.member().and_then(|address| protocols.swim.member(address));
        member.is_some_and(|member| {
            member.is_live() && (self.member_id == NOBODY || member.id == self.member_id)
        })
    }

    /// Notes the member's node id as soon as possible, because another node may take over the address later.
    pub(super) fn learn_id<const N: usize>(&mut self, protocols: &Protocols<N>) {
        if self.member_id == NOBODY
            && let Some(member) = self.member().and_then(|at| protocols.swim.member(at))
        {
            self.member_id = member.id;
        }
    }
}

/// Whether a node should rather keep the `new` announcement than the `kept` one. No node stores a first version that may
/// be given up, so that version must not hide a council that a founder would store.
fn outranks(council: &Council, new: &Announcement, kept: &Announcement) -> bool {
    let rank = |it: &Announcement| {
        let is_stored = !council.may_be_given_up(it.id) || !council.follows(Rule::KeepStoredMemory);
        (is_stored, it.id.term.number())
    };
    rank(new) > rank(kept) && council.follows(Rule::KeepLatestMemory)
}

impl Announcements {
    /// Keeps the announcement of a council without a leader as the first memory, as the second one, or not at all. A
    /// node never gives up its own memory.
    pub(super) fn keep_memory<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        announcement: Announcement,
    ) {
        protocols.update_least_term(now);
        let is_known = self.memory.announcement.cluster == announcement.cluster;
        let told_at = if is_known { self.memory.told_at } else { now };
        let new = RememberedCouncil::new(protocols, announcement, told_at);
        if !self.memory.is_member_live(protocols) {
            (self.memory, self.sent) = (new, 0);
        } else if is_known {
            // The member that has told of this council first is enough. But one of the first release may only repeat the
            // announcement of another member, and then an operator cannot recover the council there.
            let is_old = |it: &RememberedCouncil| {
                it.member().is_some_and(|at| protocols.swim.reads_short_details(at))
            };
            if is_old(&self.memory) && !is_old(&new) && new.is_member_live(protocols) {
                self.memory = new;
            }
        } else if outranks(&protocols.council, &new.announcement, &self.memory.announcement)
            && !self.memory.is_of(protocols.own_address())
        {
            let former = core::mem::replace(&mut self.memory, new);
            self.sent = 0;
            self.keep_second_memory(protocols, former);
        } else {
            self.keep_second_memory(protocols, new);
        }
    }

    /// Whether the holder of the founding claim may pass over the remembered councils: other nodes have founded them with
    /// earlier claims.
    pub(in crate::node) fn remembers_only_earlier_claims<const N: usize>(
        &self,
        protocols: &Protocols<N>,
    ) -> bool {
        let Protocols { council, .. } = protocols;
        let is_earlier =
            |it: &RememberedCouncil| is_of_other_claimant(it.announcement.cluster, council.me().id);
        let has_second = self.second_memory.is_member_live(protocols)
            && council.follows(Rule::AwaitSecondMemory);
        is_earlier(&self.memory) && (!has_second || is_earlier(&self.second_memory))
    }

    fn keep_second_memory<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        other: RememberedCouncil,
    ) {
        let (council, kept) = (&protocols.council, &self.second_memory);
        let is_better = !kept.is_member_live(protocols)
            || kept.announcement.cluster == self.memory.announcement.cluster
            || outranks(council, &other.announcement, &kept.announcement);
        if is_better && council.follows(Rule::KeepSecondMemory) {
            self.second_memory = other;
        }
    }
}
