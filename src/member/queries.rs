//! Methods that read the membership, for the application and for the other parts of the core.

use super::incarnation::{Incarnation, State};
use super::row::{Arrival, Flags, Row, Slot};
use super::swim::{Phase, Swim};
use super::view::{Member, Stats, Status};
use crate::address::Address;
use crate::time::{Duration, Instant};

impl<const N: usize> Swim<N> {
    /// See [`Node::seeds`](crate::Node::seeds).
    #[must_use]
    pub fn seeds(&self) -> &[Address] {
        &self.joining.seeds
    }

    /// See [`Node::has_left`](crate::Node::has_left).
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.phase == Phase::Left
    }

    /// Returns the member that has most recently sent new details. `None` if no member has done so since the last call.
    pub(crate) fn take_introduced(&mut self) -> Option<Address> {
        self.introductions.last_with_new_details.take().map(|slot| self.row(slot).address)
    }

    /// When the last datagram of a member arrived. `None` if it was a challenge, which does not show that the member
    /// reaches this node's advertised address. After a restart of the member, the result is also `None` until its new
    /// details arrive: the member table may still contain its old node id, and callers would take the datagram for one
    /// from the node with that id.
    pub(crate) fn last_received(&self, address: Address) -> Option<Instant> {
        let row = self.row(self.find(&address)?);
        row.last_received.filter(|_| row.life.is_some()).map(Arrival::instant)
    }

    /// The node id of a member. `None` until this node has the details of the member's present incarnation: the member
    /// table may still contain an earlier id. Only the member itself sends its details.
    pub(crate) fn present_id(&self, address: Address) -> Option<u64> {
        let row = self.row(self.find(&address)?);
        row.flags.has(Flags::DETAILS_KNOWN).then_some(row.id)
    }

    pub(crate) fn uptime(&self, now: Instant) -> Duration {
        self.setup.uptime(now)
    }

    pub(crate) const fn period(&self) -> Duration {
        self.setup.period
    }

    /// See [`Node::members`](crate::Node::members).
    pub fn members(&self, first: usize) -> impl Iterator<Item = (usize, Member<'_>)> {
        self.table.rows_from(first).map(|(slot, row)| (slot.index(), self.view(slot, row)))
    }

    /// See [`Node::member_states`](crate::Node::member_states).
    pub(crate) fn member_states(&self) -> impl Iterator<Item = (Address, State, Incarnation)> {
        self.table.rows_from(0).map(|(_, row)| (row.address, row.state, row.incarnation))
    }

    /// The live members with this node id. It reads the names and tags of no other members.
    pub(crate) fn live_members_with_id(&self, id: u64) -> impl Iterator<Item = Member<'_>> {
        let rows = self.table.rows_from(0).filter(move |(_, row)| row.id == id && row.is_live());
        rows.map(|(slot, row)| self.view(slot, row))
    }

    /// See [`Node::member`](crate::Node::member).
    #[must_use]
    pub fn member(&self, address: Address) -> Option<Member<'_>> {
        let slot = self.find(&address)?;
        Some(self.view(slot, self.row(slot)))
    }

    /// See [`Node::status`](crate::Node::status).
    #[must_use]
    #[inline(never)]
    pub fn status(&self) -> Status<'_> {
        Status {
            cluster: self.envelope.cluster(),
            own: self.view(Slot::OWN, self.own_row()),
            alive: self.table.count(State::Alive),
            suspect: self.table.count(State::Suspect),
            failed: self.table.count(State::Failed),
            left: self.table.count(State::Left),
            capacity: N as u32,
            partial: self.is_partial(),
            health: self.health.score,
            digest: self.table.digest(),
            joined: self.has_joined(),
            isolated: self.health.is_isolated,
            leaving: self.is_leaving(),
            period_ms: self.setup.period.as_millis() as u32,
            protocol: self.table.protocol().max(self.own_row().protocol_low),
            seeds: &self.joining.seeds,
        }
    }

    /// See [`Node::lacks_locks`](crate::Node::lacks_locks).
    #[must_use]
    pub fn lacks_locks(&self, address: Address) -> bool {
        self.member(address).is_some_and(|it| it.refuses_locks())
    }

    pub(crate) fn own_member(&self) -> Member<'_> {
        self.view(Slot::OWN, self.own_row())
    }

    /// The other live member with this place in the order of probes, which is random.
    pub(crate) fn live_peer(&self, at: usize) -> Option<Member<'_>> {
        self.table.row_in_probe_order(at).map(|slot| self.view(slot, self.row(slot)))
    }

    /// How many other members are live.
    pub(crate) fn peer_count(&self) -> usize {
        self.table.order.len()
    }

    /// All other live members.
    pub(crate) fn live_peers(&self) -> impl Iterator<Item = Member<'_>> {
        (0..self.peer_count()).filter_map(|at| self.live_peer(at))
    }

    /// When the state of a member has last changed.
    pub(crate) fn last_change(&self, address: Address) -> Option<Instant> {
        self.row_at(address).map(|row| row.since)
    }

    /// Whether a member has said that it stops or leaves.
    pub(crate) fn is_going(&self, address: Address) -> bool {
        self.row_at(address).is_some_and(|row| !row.mood.stays())
    }

    /// Whether a member is known not to speak this protocol.
    pub(crate) fn lacks(&self, address: Address, protocol: u8) -> bool {
        self.row_at(address).is_some_and(|row| {
            row.protocol_high != 0 && !(row.protocol_low..=row.protocol_high).contains(&protocol)
        })
    }

    /// Whether the details of a member are from this very run of this node.
    pub(crate) fn has_own_life(&self, address: Address) -> bool {
        self.row_at(address).is_some_and(|row| row.life == Some(self.setup.life))
    }

    fn row_at(&self, address: Address) -> Option<&Row> {
        self.find(&address).map(|slot| self.row(slot))
    }

    /// How many members are live. This node counts until it leaves.
    pub(crate) fn live_count(&self) -> u32 {
        self.table.live_count()
    }

    /// See [`Node::stats`](crate::Node::stats).
    #[must_use]
    #[inline(never)]
    pub fn stats(&self) -> Stats {
        let mut stats = self.stats;
        stats.rtt_us = self.probing.round_trip.smoothed_us();
        stats.events_lost = self.table.events_lost;
        stats
    }

    #[inline(never)]
    pub(super) fn view(&self, slot: Slot, row: &Row) -> Member<'_> {
        let (name, tags) = self.table.texts(slot);
        Member {
            address: row.address,
            state: row.state,
            incarnation: row.incarnation,
            id: row.id,
            // Both were stored as valid UTF-8.
            name: str::from_utf8(name).unwrap_or_default(),
            tags: str::from_utf8(tags).unwrap_or_default(),
            rtt_us: row.rtt_us,
            own: slot == Slot::OWN,
        }
    }
}
