//! Calls with which the application changes seeds, members, or this node itself.

use heapless::String;

use super::incarnation::State;
use super::row::{Flags, Slot};
use super::swim::{Phase, Swim};
use super::timers::Timer;
use super::view::{ForgetError, JoinError};
use crate::address::Address;
use crate::config::{ConfigError, validate_tags};
use crate::event::Event;
use crate::limits::NAME_BYTES;
use crate::names::has_room_for_own_texts;
use crate::reject::Reject;
use crate::time::{Duration, Instant};
use crate::wire::Mood;

/// A joining node reports `Event::NoAnswer` after this time without an answer.
const NO_ANSWER_AFTER: Duration = Duration::from_secs(10);

impl<const N: usize> Swim<N> {
    /// See [`Node::join`](crate::Node::join).
    pub fn join(&mut self, now: Instant, seed: Address) -> Result<(), JoinError> {
        self.now = now;
        if !seed.is_usable() {
            return Err(JoinError::Unusable);
        }
        if self.phase != Phase::Member {
            return Err(JoinError::Leaving);
        }
        if seed == self.own_row().address {
            return Ok(());
        }
        self.joining.add_seed(seed)?;
        self.timers.set(Timer::Join, self.now);
        self.start_no_answer_timer();
        Ok(())
    }

    fn start_no_answer_timer(&mut self) {
        if self.health.last_received.is_none() && !self.timers.is_set(Timer::NoAnswer) {
            self.timers.set(Timer::NoAnswer, self.now + NO_ANSWER_AFTER);
        }
    }

    /// See [`Node::drop_seed`](crate::Node::drop_seed).
    pub fn drop_seed(&mut self, seed: Address) {
        self.joining.remove_seed(seed);
    }

    /// See [`Node::describe_seeds`](crate::Node::describe_seeds).
    pub(crate) fn describe_seeds(
        &mut self,
        is_remembered: &dyn Fn(&Address) -> bool,
        unresolved: u8,
    ) {
        self.joining.mark_remembered(is_remembered);
        self.joining.unresolved = unresolved;
    }

    /// See [`Node::set_seeking`](crate::Node::set_seeking).
    pub fn set_seeking(&mut self, now: Instant, seeking: bool) {
        self.now = now;
        self.joining.is_seeking = seeking;
        if seeking && self.phase == Phase::Member {
            self.start_no_answer_timer();
        }
    }

    /// See [`Node::note_not_allowed`](crate::Node::note_not_allowed).
    pub fn note_not_allowed(&mut self) {
        let count = &mut self.stats.rejects[Reject::NotAllowed.index()];
        *count = count.wrapping_add(1);
    }

    /// See [`Node::note_other_family`](crate::Node::note_other_family).
    #[inline(never)]
    pub fn note_other_family(&mut self, address: Address) {
        let is_dead = self.find(&address).is_some_and(|slot| !self.row(slot).is_live());
        if !is_dead && !self.joining.seeds.contains(&address) {
            self.notices.report_rarely(self.now, Event::OtherFamily { address });
        }
    }

    /// See [`Node::leave`](crate::Node::leave).
    pub fn leave(&mut self, now: Instant) {
        self.now = now;
        if self.phase != Phase::Member {
            return;
        }
        let own = self.own_row().incarnation;
        self.table.change(Slot::OWN, own, State::Left, self.now);
        self.row_mut(Slot::OWN).flags.set(Flags::DETAILS_KNOWN);
        self.timers.clear_all();
        self.probing.probe.end();
        if self.table.order.len() == 0 || self.setup.linger == Duration::ZERO {
            self.finish_leaving();
            return;
        }
        self.phase = Phase::Leaving;
        self.timers.set(Timer::Linger, self.now + self.setup.linger);
        self.timers.set(Timer::Gossip, self.now);
        self.table.publish(Slot::OWN);
    }

    #[inline(never)]
    pub(super) fn finish_leaving(&mut self) {
        self.phase = Phase::Left;
        self.timers.clear_all();
        self.notices.report(Event::Left);
    }

    /// See [`Node::forget`](crate::Node::forget).
    pub fn forget(&mut self, now: Instant, address: Address) -> Result<(), ForgetError> {
        self.now = now;
        let slot = self.find(&address).ok_or(ForgetError::Unknown)?;
        let row = self.row(slot);
        // A live member cannot be marked as left. The exception is a member of the other address family (IPv4 or IPv6)
        // that this node has never heard from. This node does not probe such a member, so its row may stay live after
        // the member has crashed.
        if row.is_live() && !row.flags.has(Flags::OTHER_FAMILY) {
            return Err(ForgetError::Live);
        }
        if row.state != State::Left {
            self.change(slot, row.incarnation, State::Left);
        }
        // Gossip spreads the state `Left` even if it is not new, because another node may have missed it.
        self.publish(slot);
        Ok(())
    }

    /// Requests the details of a member, even if this node already has them. The answer shows that the member is alive.
    pub(crate) fn request_details(&mut self, address: Address) {
        if let Some(slot) = self.find(&address).filter(|slot| *slot != Slot::OWN) {
            self.queue_datagram(slot, Flags::REQUEST_DETAILS);
        }
    }

    /// See [`Node::advertise_always`](crate::Node::advertise_always).
    pub(crate) const fn advertise_always(&mut self) {
        self.introductions.sends_advertised = true;
    }

    /// Sets what each datagram says about the end of this node.
    pub(crate) fn set_mood(&mut self, mood: Mood) {
        self.row_mut(Slot::OWN).mood = mood;
    }

    pub(crate) fn set_id(&mut self, now: Instant, id: u64) {
        self.now = now;
        let own = self.row_mut(Slot::OWN);
        own.id = id;
        let next = own.incarnation.next();
        if self.phase == Phase::Member {
            self.set_incarnation(next);
        }
    }

    /// See [`Node::set_tags`](crate::Node::set_tags).
    pub fn set_tags(&mut self, now: Instant, tags: &str) -> Result<(), ConfigError> {
        self.now = now;
        validate_tags(tags)?;
        match self.phase {
            Phase::NotStarted => return Err(ConfigError::NotStarted),
            Phase::Leaving | Phase::Left => return Err(ConfigError::Leaving),
            Phase::Member => {}
        }
        // The name is copied, because `set_texts` may move the stored one to make room for the tags.
        let name = self.view(Slot::OWN, self.own_row()).name;
        let name = String::<NAME_BYTES, u8>::try_from(name).unwrap_or_default();
        if self.table.has_texts(Slot::OWN, &name, [tags, ""]) {
            return Ok(());
        }
        if !has_room_for_own_texts(N, &name, tags) {
            return Err(ConfigError::Tags);
        }
        self.set_texts(Slot::OWN, &name, [tags, ""]);
        let next = self.own_row().incarnation.next();
        self.set_incarnation(next);
        Ok(())
    }
}
