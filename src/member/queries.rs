//! Methods that read the membership, for the application and for the other parts of the core.

use super::incarnation::{Incarnation, State};
use super::row::{Arrival, Flags, Row, Slot};
use super::swim::{Phase, Swim};
use super::view::{Member, Stats, Status};
use crate::address::Address;
use crate::time::{Duration, Instant};
use crate::wire::{LOCKS_PROTOCOL, LONG_DETAILS_PROTOCOL};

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

    /// Whether this node has received a datagram from a member, or a refusal from a seed, since it started. A challenge
    /// does not count.
    pub(crate) const fn has_heard_others(&self) -> bool {
        self.health.last_received.is_some()
    }

    /// Returns the last node whose introduction is not complete. `None` if there was none since the last call.
    pub(crate) const fn take_unverified(&mut self) -> Option<Address> {
        self.introductions.last_unverified.take()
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

    /// The slot of the member at this address, as [`members`](Self::members) counts slots.
    pub(crate) fn slot_of(&self, address: Address) -> Option<usize> {
        self.find(&address).map(|slot| slot.index())
    }

    /// See [`Node::member`](crate::Node::member).
    #[must_use]
    pub fn member(&self, address: Address) -> Option<Member<'_>> {
        let slot = self.find(&address)?;
        Some(self.view(slot, self.row(slot)))
    }

    /// Whether this node knows that the member at this address has left.
    pub(crate) fn has_member_left(&self, address: Address) -> bool {
        self.find(&address).is_some_and(|slot| self.row(slot).state == State::Left)
    }

    /// All members, each with the instant of its last change of state.
    pub(crate) fn members_with_last_change(
        &self,
    ) -> impl Iterator<Item = (Member<'_>, Instant)> + Clone {
        self.table.rows_from(0).map(|(slot, row)| (self.view(slot, row), row.since))
    }

    pub(crate) fn member_with_last_change(
        &self,
        address: Address,
    ) -> Option<(Member<'_>, Instant)> {
        let slot = self.find(&address)?;
        let row = self.row(slot);
        Some((self.view(slot, row), row.since))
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

    /// Whether a member is known to speak only protocols without long names and tags.
    pub(crate) fn reads_short_details(&self, address: Address) -> bool {
        self.is_known_to_lack(address, LONG_DETAILS_PROTOCOL)
    }

    /// Whether a member speaks only the protocol of the first release.
    pub(crate) fn runs_first_release(&self, address: Address) -> bool {
        self.is_known_to_lack(address, LOCKS_PROTOCOL)
    }

    /// Whether the member with this address and node id is known to speak a later protocol than that of the first
    /// release.
    pub(crate) fn runs_later_release(&self, address: Address, id: u64) -> bool {
        let row = self.find(&address).map(|slot| self.row(slot));
        row.is_some_and(|row| row.id == id && row.protocol_high >= LOCKS_PROTOCOL)
    }

    /// Whether a live member may speak only the protocol of the first release.
    pub(crate) fn has_first_release_member(&self) -> bool {
        self.table.protocol() < LOCKS_PROTOCOL
    }

    /// How many members are live, this node included.
    pub(crate) fn live_count(&self) -> u32 {
        self.table.live_count()
    }

    /// When a ping of this node has last got no answer in time.
    pub(crate) const fn missed_ack_at(&self) -> Instant {
        self.probing.missed_ack_at
    }

    /// Whether the highest protocol of a member is known, and lower than `protocol`.
    fn is_known_to_lack(&self, address: Address, protocol: u8) -> bool {
        let highest = self.find(&address).map_or(0, |slot| self.row(slot).protocol_high);
        (1..protocol).contains(&highest)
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
