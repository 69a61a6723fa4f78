//! Chooses the key for each member, so that two nodes work together if they have any key in common. Section 2.14 of
//! `docs/wire.md` has the rules, under "Several keys".
//!
//! A node seals with its key in use, unless the member refuses that key. It finds this out with a hello under each of its
//! keys, because each answer comes under the key of the hello. This file names a key by its *offset*: how many keys it
//! comes after the one in use.

use core::num::NonZeroU8;

use super::row::{Row, Slot};
use super::rules::Rule;
use super::swim::Swim;
use crate::address::Address;
use crate::seal::{Keyring, Seal, Stamp};
use crate::time::Duration;

/// A request counts as unanswered after two of these ticks. So the next heartbeat shows that.
const TICK: Duration = Duration::from_millis(125);
/// The count of ticks begins anew after this many, so that it fits into a `NonZeroU8`.
const TICKS: u16 = 255;

impl<const N: usize> Swim<N> {
    pub(super) fn key_count(&self) -> u8 {
        self.keyring().map_or(0, |(keyring, _)| keyring.count())
    }

    /// Call this for each sealed request to a member. If an earlier request is still without an answer, the member may
    /// refuse the key that it gets. Then this node greets it under each key. The member itself cannot always do so: it may
    /// have forgotten this node, or not know its source address.
    pub(super) fn note_request(&mut self, slot: Slot) {
        let tick = self.setup.interval_number(self.now, TICK) % TICKS;
        let stamp = NonZeroU8::MIN.saturating_add(tick as u8);
        let since = *self.row_mut(slot).session.unanswered_since.get_or_insert(stamp);
        let is_silent = (TICKS + u16::from(stamp.get()) - u16::from(since.get())) % TICKS >= 2;
        if is_silent && self.key_count() >= 2 && self.rules.contains(Rule::GreetSilentMember) {
            self.introduce_to(slot);
        }
    }

    /// Learns from a verified datagram which key its sender accepts: a node accepts each key with which it seals.
    pub(super) fn note_key(&mut self, slot: Slot, seal: &Seal) {
        let tick = self.setup.interval_number(self.now, TICK);
        let [present, previous] = [tick, tick.wrapping_sub(1)].map(|tick| Some(Stamp::of(tick)));
        let session = &mut self.row_mut(slot).session;
        if seal.key_offset == 0 {
            session.key_offset = 0;
        }
        // Other datagrams show only which key the member prefers. If they set a key, two nodes could copy an old one from
        // each other for ever.
        if !seal.is_introduction {
            return;
        }
        // A member that accepts several keys answers the hellos under all of them at once. Anything earlier does not
        // count: the member may have dropped the key in use since, and a leader has to find that out within its lease.
        let accepts_own_key = [present, previous].contains(&session.introduced_with_own_key);
        if seal.key_offset == 0 {
            session.introduced_with_own_key = present;
        } else if !accepts_own_key
            && core::mem::replace(&mut session.key_offset, seal.key_offset) == 0
        {
            self.introductions.last_with_other_key = Some(slot);
        }
    }

    /// Call this before the `new` keys replace the present ones. Each member keeps its key if this node does.
    pub(super) fn update_key_offsets(&mut self, new: &Keyring) {
        let Some(old) = self.envelope.sealer().map(|sealer| &sealer.keyring) else { return };
        for Row { session, .. } in self.table.rows_mut() {
            if session.key_offset != 0 {
                session.key_offset = new.offset_of(old.key_at(session.key_offset).0).unwrap_or(0);
            }
            if old.in_use() != new.in_use() {
                session.introduced_with_own_key = None;
            }
        }
    }

    /// See [`Node::poll_member_with_other_key`](crate::Node::poll_member_with_other_key).
    pub(crate) fn poll_member_with_other_key(&mut self) -> Option<Address> {
        let slot = self.introductions.last_with_other_key.take()?;
        Some(self.row(slot)).filter(|row| row.is_live()).map(|row| row.address)
    }
}
