//! Events for the application. Changes of members are read from the member table, and the others wait in [`Notices`].

use super::swim::{Phase, Swim};
use super::table::{Flags, Forgotten, Slot};
use crate::address::Address;
use crate::event::{Change, Event};
use crate::incarnation::State;
use crate::limits::NOISY_SOURCES;
use crate::time::{Duration, Instant};

/// In this time, `report_rarely` reports at most one event of each kind, and `report_source` one about each source.
const MINUTE: Duration = Duration::from_secs(60);

/// The number of places that [`place_of`] can return.
const PLACES: usize = 14;

/// Marks an empty place. `Joined` can do this, because it is never stored here. All its bytes are zero, which
/// [`Swim::EMPTY`](crate::Swim::EMPTY) needs.
const NOTHING: Event = Event::Joined;

/// The place of an event in [`Notices::pending`]; `None` for events that are not stored here. The application reads the
/// event at the lowest place first.
const fn place_of(event: &Event) -> Option<usize> {
    Some(match event {
        Event::Left => 0,
        Event::Isolated => 1,
        Event::NoAnswer => 2,
        Event::Partial(_) => 3,
        Event::AddressConflict { .. } => 4,
        Event::NameConflict { .. } => 5,
        Event::ParameterMismatch { .. } => 6,
        Event::TableFull { .. } => 7,
        Event::Refused { .. } => 8,
        Event::ForeignCluster { .. } => 9,
        Event::OtherFamily { .. } => 10,
        Event::NotSealed { .. } => 11,
        Event::NoKey { .. } => 12,
        Event::TagsCut { .. } => 13,
        Event::Joined
        | Event::Member { .. }
        // Events of the council.
        | Event::Leader { .. }
        | Event::Voters
        | Event::OtherCouncil { .. }
        | Event::OtherFounders { .. }
        | Event::IdConflict { .. } => return None,
    })
}

/// An address that has sent an unusable datagram, such as one of another cluster.
#[derive(Clone, Copy, Debug)]
struct Source {
    address: Address,
    /// When this node forgets the source: a minute after the source was reported. If it was not reported, a minute
    /// after its first unusable datagram.
    until: Instant,
    is_reported: bool,
}

impl Source {
    const NONE: Self = Self { address: Address::NONE, until: Instant::ZERO, is_reported: false };
}

/// The events that the application has not read yet, at most one of each kind.
#[derive(Debug)]
pub(super) struct Notices {
    /// The application has read [`Event::Joined`], and this node is still joined.
    joined_reported: bool,
    pending: [Event; PLACES],
    /// For each place, the time until which [`report_rarely`](Self::report_rarely) drops further events.
    quiet_until: [Instant; PLACES],
    sources: [Source; NOISY_SOURCES],
}

impl Notices {
    pub(super) const NONE: Self = Self {
        joined_reported: false,
        pending: [NOTHING; PLACES],
        quiet_until: [Instant::ZERO; PLACES],
        sources: [Source::NONE; NOISY_SOURCES],
    };

    /// Stores an event. It replaces an unread event of the same kind.
    #[inline(never)]
    pub(super) fn report(&mut self, event: Event) {
        if let Some(place) = place_of(&event) {
            self.pending[place] = event;
        }
    }

    /// Reports at most one event of each kind in a minute.
    #[inline(never)]
    pub(super) fn report_rarely(&mut self, now: Instant, event: Event) {
        if let Some(place) = place_of(&event)
            && now >= self.quiet_until[place]
        {
            self.quiet_until[place] = now + MINUTE;
            self.report(event);
        }
    }

    /// Reports the source of a datagram that belongs to another cluster, or is sealed with another key.
    pub(super) fn report_foreign_cluster(&mut self, now: Instant, from: &Address) {
        self.report_source(now, from, Duration::ZERO, Event::ForeignCluster { from: *from });
    }

    /// Handles an unusable datagram. Reports its source if the first unusable datagram from there came at least `delay`
    /// ago. In a minute, at most [`NOISY_SOURCES`] sources are reported, each one once.
    pub(super) fn report_source(
        &mut self,
        now: Instant,
        from: &Address,
        delay: Duration,
        event: Event,
    ) {
        let known = self.sources.iter().position(|it| it.address == *from && it.until > now);
        let free = || self.sources.iter().position(|it| it.until <= now);
        let Some(at) = known.or_else(free) else { return };
        let source = &mut self.sources[at];
        if known.is_none() {
            *source = Source { address: *from, until: now + MINUTE, is_reported: false };
        }
        // Before the report, `until` is a minute after the first unusable datagram.
        if !source.is_reported && now + MINUTE >= source.until + delay {
            (source.until, source.is_reported) = (now + MINUTE, true);
            self.report(event);
        }
    }

    /// Call this when a source has sent a datagram that this node can use. If [`report_source`](Self::report_source)
    /// still delays the report about this source, the report is cancelled.
    pub(super) fn forget_source(&mut self, from: &Address) {
        let is_unreported = |source: &&mut Source| source.address == *from && !source.is_reported;
        if let Some(source) = self.sources.iter_mut().find(is_unreported) {
            *source = Source::NONE;
        }
    }

    pub(super) fn next(&mut self) -> Option<Event> {
        let next = self.pending.iter_mut().find(|event| !matches!(**event, NOTHING))?;
        Some(core::mem::replace(next, NOTHING))
    }
}

/// The value of `Row::reported` after the application has heard of this state. Before the first event, it is 0.
const fn reported_as(state: State) -> u8 {
    state as u8 + 1
}

/// Returns the next change to report about a member, and the state that the application knows after this event. Returns
/// `None` if there is nothing to report. `last` is the value of `Row::reported`, and `updated` is `Flags::UPDATED`.
///
/// Some members need two events. For example, a new member that is already suspect is first reported as joined, then as
/// suspected.
fn next_change(last: u8, state: State, updated: bool) -> Option<(Change, State)> {
    use State::{Alive, Failed, Left, Suspect};
    let last = last.checked_sub(1).map(State::from_bits);
    Some(match (last, state) {
        (None | Some(Failed | Left), Alive | Suspect) => (Change::Joined, Alive),
        (None, Failed | Left) => return None,
        (Some(Alive), Alive) if updated => (Change::Updated, Alive),
        (Some(Suspect), Suspect) if updated => (Change::Updated, Suspect),
        (Some(Suspect), Alive) => (Change::Recovered, Alive),
        (Some(Alive), Suspect) => (Change::Suspected, Suspect),
        (Some(Alive | Suspect | Left), Failed) => (Change::Failed, Failed),
        (Some(Alive | Suspect | Failed), Left) => (Change::Left, Left),
        (Some(Alive), Alive)
        | (Some(Suspect), Suspect)
        | (Some(Failed), Failed)
        | (Some(Left), Left) => return None,
    })
}

/// Whether this event tells the application to read the member's name and tags. After other events, a
/// `Change::Updated` has to follow if the name or the tags are new.
const fn has_new_details(change: Change) -> bool {
    matches!(change, Change::Joined | Change::Updated)
}

impl<const N: usize> Swim<N> {
    /// See [`Node::poll_event`](crate::Node::poll_event).
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event> {
        if self.phase == Phase::NotStarted {
            return None;
        }
        if let Some(event) = self.notices.next() {
            return Some(event);
        }
        // A forgotten member may have joined again, and have a new row. The application must hear first that the member
        // was forgotten.
        if let Some(Forgotten { address, state, incarnation }) = self.table.next_forgotten() {
            return Some(Event::Member { change: Change::Forgotten, address, state, incarnation });
        }
        while let Some(slot) = self.table.next_event() {
            if let Some(event) = self.row_event(slot) {
                return Some(event);
            }
        }
        // The application hears of the members first, and then that this node has joined the cluster.
        let joined = self.has_joined();
        if joined != self.notices.joined_reported {
            self.notices.joined_reported = joined;
            if joined {
                return Some(Event::Joined);
            }
        }
        None
    }

    pub(super) fn report_address_conflict(&mut self, address: &Address) {
        self.notices.report_rarely(self.now, Event::AddressConflict { address: *address });
    }

    fn row_event(&mut self, slot: Slot) -> Option<Event> {
        let row = self.row_mut(slot);
        let updated = row.flags.has(Flags::UPDATED);
        let (change, state) = next_change(row.reported, row.state, updated)?;
        row.reported = reported_as(state);
        if has_new_details(change) {
            row.flags.clear(Flags::UPDATED);
        }
        let needs_another_event = state != row.state || row.flags.has(Flags::UPDATED);
        let event = Event::Member {
            change,
            address: row.address,
            state: row.state,
            incarnation: row.incarnation,
        };
        if needs_another_event {
            self.table.note_event(slot);
        }
        Some(event)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_sources_beyond_the_limit_are_not_reported() {
        let mut notices = Notices::NONE;
        let mut now = Instant::from_micros(1);
        let mut reported = 0;
        for round in 0..2_u16 {
            for port in 1..=1_000 {
                notices.report_foreign_cluster(now, &Address::v4([10, 0, 0, 1], port));
                reported += u16::from(notices.next().is_some());
            }
            assert_eq!(usize::from(reported), NOISY_SOURCES * (usize::from(round) + 1));
            now += MINUTE;
        }
    }

    #[test]
    fn other_family_event_does_not_hide_a_parameter_mismatch() {
        let (mut notices, address) = (Notices::NONE, Address::v4([10, 0, 0, 1], 1));
        let now = Instant::from_micros(1);
        notices.report_rarely(now, Event::OtherFamily { address });
        notices.report_rarely(now, Event::ParameterMismatch { address, period_ms: 7 });
        assert!(matches!(notices.next(), Some(Event::ParameterMismatch { .. })));
        assert!(matches!(notices.next(), Some(Event::OtherFamily { .. })));
    }

    #[test]
    fn application_knows_the_current_state_after_at_most_two_events() {
        let states = [State::Alive, State::Suspect, State::Failed, State::Left];
        for first in 0..=4 {
            for state in states {
                for updated in [false, true] {
                    let (mut last, mut updated, mut steps) = (first, updated, 0);
                    while let Some((change, next)) = next_change(last, state, updated) {
                        (last, updated) = (reported_as(next), updated && !has_new_details(change));
                        steps += 1;
                        assert!(steps <= 2);
                    }
                    assert!(!updated || !state.is_live(), "{first} {state}: update not reported");
                    // There is no event about a member that was dead when this node first heard of it.
                    let is_silent = first == 0 && !state.is_live();
                    assert!(is_silent || last == reported_as(state), "{first} {state}");
                }
            }
        }
    }
}
