//! The last announced leader of an unrelated council, and whether it may still lead.

use super::may_be_other;
use super::memory::time_to_elect;
use crate::address::Address;
use crate::council::{Announcement, NOBODY, Relation, Version, Voter};
use crate::node::protocols::Protocols;
use crate::time::{Duration, Instant};

/// If no member repeats the announcement of an unrelated council within this time, that council may be gone.
pub(super) const UNRELATED_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
pub(super) struct OtherLeader {
    pub(super) cluster: u64,
    pub(super) version: Version,
    pub(super) node: Voter,
    /// The longest promise there.
    pub(super) promise_ms: u32,
    /// When it said that it leads no more, or another node took its address; `None` = neither has happened.
    pub(super) retracted_at: Option<Instant>,
}

impl OtherLeader {
    pub(super) const NONE: Self = Self {
        cluster: 0,
        version: Version::ZERO,
        node: Voter::NONE,
        promise_ms: 0,
        retracted_at: None,
    };

    pub(super) fn of(announcement: &Announcement) -> Self {
        let Announcement { cluster, id, promise_ms, leader_id, .. } = *announcement;
        let address = announcement.leader().unwrap_or(Address::NONE);
        let node = Voter { id: leader_id, address };
        Self { cluster, version: id, node, promise_ms, retracted_at: None }
    }

    /// Whether there is such a council, and it is still unrelated to that of this node.
    pub(super) fn is_unrelated<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        self.cluster != 0
            && protocols.council.relation_to(self.cluster, self.version.term) == Relation::Unrelated
    }

    /// Whether it is a live member, and has not said that it leads no more. In a large cluster, minutes may pass between
    /// two announcements, so this does not expire.
    pub(super) fn is_live<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        self.retracted_at.is_none() && may_be_other(protocols, &self.node)
    }

    /// When the council has lost this leader, if it is not [live](Self::is_live).
    pub(super) fn lost_at<const N: usize>(&self, protocols: &Protocols<N>) -> Option<Instant> {
        let row = protocols.swim.member_with_last_change(self.node.address);
        self.retracted_at.or(row.map(|(_, changed_at)| changed_at))
    }

    /// Whether the council has lost it so lately that the voters may still elect another one.
    pub(super) fn may_get_successor<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> bool {
        self.lost_at(protocols).is_some_and(|at| now.since(at) < time_to_elect(self.promise_ms))
    }

    /// Whether the council has lost it for longer than that. A leader without a row in the member table is not lost.
    pub(super) fn is_long_lost<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> bool {
        !self.is_live(protocols)
            && self.lost_at(protocols).is_some()
            && !self.may_get_successor(protocols, now)
    }

    /// Notes an announcement without a leader, which `from` has sent.
    pub(super) fn note_leaderless(&mut self, now: Instant, from: Address, told: &Announcement) {
        if told.addresses.first() == Some(&self.node.address)
            && told.cluster == self.cluster
            // A leader that has restarted with a disk from a backup announces an earlier term.
            && (told.id.term >= self.version.term || from == self.node.address)
        {
            self.retracted_at.get_or_insert(now);
        }
    }

    /// If another node has taken over its address, the later failures of that node say nothing about the council.
    pub(super) fn check_id<const N: usize>(&mut self, protocols: &Protocols<N>, now: Instant) {
        let Voter { id, address } = self.node;
        if id != NOBODY && protocols.swim.present_id(address).is_some_and(|it| it != id) {
            self.retracted_at.get_or_insert(now);
        }
    }
}
