//! Stores events of membership until the application reads them. Changes of members are not stored here: they are read
//! from the member table.

use crate::address::Address;
use crate::event::Event;
use crate::limits::NOISY_SOURCES;
use crate::time::{Duration, Instant};

/// In this time, `report_rarely` reports at most one event of each kind, and `report_source` one about each source.
const MINUTE: Duration = Duration::from_secs(60);

/// The number of places that [`place_of`] can return.
const PLACES: usize = 14;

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

/// Marks an empty place. `Joined` can do this, because it is never stored here. All its bytes are zero, which
/// [`Swim::EMPTY`](crate::Swim::EMPTY) needs.
const NOTHING: Event = Event::Joined;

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
pub(crate) struct Notices {
    /// The application has read [`Event::Joined`], and this node is still joined.
    pub(crate) joined_reported: bool,
    pending: [Event; PLACES],
    /// For each place, the time until which [`report_rarely`](Self::report_rarely) drops further events.
    quiet_until: [Instant; PLACES],
    sources: [Source; NOISY_SOURCES],
}

impl Notices {
    pub(crate) const NONE: Self = Self {
        joined_reported: false,
        pending: [NOTHING; PLACES],
        quiet_until: [Instant::ZERO; PLACES],
        sources: [Source::NONE; NOISY_SOURCES],
    };

    /// Stores an event. It replaces an unread event of the same kind.
    #[inline(never)]
    pub(crate) fn report(&mut self, event: Event) {
        if let Some(place) = place_of(&event) {
            self.pending[place] = event;
        }
    }

    /// Reports at most one event of each kind in a minute.
    #[inline(never)]
    pub(crate) fn report_rarely(&mut self, now: Instant, event: Event) {
        if let Some(place) = place_of(&event)
            && now >= self.quiet_until[place]
        {
            self.quiet_until[place] = now + MINUTE;
            self.report(event);
        }
    }

    /// Reports the source of a datagram that belongs to another cluster, or is sealed with another key.
    pub(crate) fn report_foreign_cluster(&mut self, now: Instant, from: &Address) {
        self.report_source(now, from, Duration::ZERO, Event::ForeignCluster { from: *from });
    }

    /// Handles an unusable datagram. Reports its source if the first unusable datagram from there came at least `delay`
    /// ago. In a minute, at most [`NOISY_SOURCES`] sources are reported, each one once.
    pub(crate) fn report_source(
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
    pub(crate) fn forget_source(&mut self, from: &Address) {
        let is_unreported = |source: &&mut Source| source.address == *from && !source.is_reported;
        if let Some(source) = self.sources.iter_mut().find(is_unreported) {
            *source = Source::NONE;
        }
    }

    pub(crate) fn next(&mut self) -> Option<Event> {
        let next = self.pending.iter_mut().find(|event| !matches!(**event, NOTHING))?;
        Some(core::mem::replace(next, NOTHING))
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
}
