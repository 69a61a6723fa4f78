//! Detects disruptions: the machine was paused, restored or cloned, or it has slept.
//!
//! After a pause, the hypervisor changes the *disruption marker*, a number in the `VMClock`. Later, the ClockBound
//! daemon copies the new marker into its segment: see `docs/clockbound.md`. Until then, the clock has the status
//! `Disrupted`. The agent may read the clock too rarely to see this status, but it still finds the new marker.

use core::mem;

use midge::Duration;
use midge::clockbound::ClockStatus;

/// The disruption markers. `None` means that the source has none, or cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Markers {
    pub(crate) of_device: Option<u64>,
    pub(crate) of_segment: Option<u64>,
}

impl Markers {
    const NONE: Self = Self { of_device: None, of_segment: None };

    /// Records the `present` markers, and returns whether one is new. That of the segment counts only without two
    /// readings of the `VMClock`, because a daemon may write a wrong one.
    fn update(&mut self, present: Self) -> bool {
        let is_new = match present.of_device.zip(self.of_device) {
            Some((marker, last)) => marker != last,
            // The daemon may only now have copied the last marker of the `VMClock`.
            None => {
                let is_known = [self.of_device, self.of_segment].contains(&present.of_segment);
                *self != Self::NONE && present.of_segment.is_some() && !is_known
            }
        };
        self.of_device = present.of_device.or(self.of_device.filter(|_| !is_new));
        self.of_segment = present.of_segment.or(self.of_segment);
        is_new
    }
}

/// What a reading tells about disruptions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Signs {
    pub(crate) markers: Markers,
    /// The [generation](midge::clockbound::VmClock::generation) of the `VMClock`.
    pub(crate) generation: Option<u64>,
    /// The hypervisor has not ended a write to the `VMClock` in time.
    pub(crate) is_stuck: bool,
    /// `None` if the clock could not be read.
    pub(crate) status: Option<ClockStatus>,
    /// How long the machine has slept. Only the growth of this number has a meaning: see
    /// [`now_and_slept`](crate::clock::monotonic::now_and_slept).
    pub(crate) slept_ns: i64,
}

/// The gravest kind comes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Disruption {
    /// The clocks may be wrong, but the `VMClock` has shown no new marker. So this process is not known to be a copy.
    Suspected,
    /// The machine was paused or migrated, but not restored from a snapshot.
    Migrated,
    Slept(Duration),
    /// The machine was paused, and the hypervisor does not say why.
    Paused,
    /// The machine was restored from a snapshot, so this process is a copy.
    Restored,
}

/// What the last readings have shown.
#[derive(Debug)]
pub(crate) struct Disruptions {
    /// The last markers that were read while the `VMClock` was not stuck.
    markers: Markers,
    /// The last marker of the segment, also while the `VMClock` is stuck.
    of_segment: Option<u64>,
    generation: Option<u64>,
    /// If this is `true`, the status `Disrupted` shows no new disruption: [`detect`](Self::detect) has already returned
    /// the disruption behind this status.
    is_reported: bool,
    is_stuck: bool,
    slept_ns: i64,
}

impl Disruptions {
    /// Sleep before this call does not count as a disruption.
    pub(crate) const fn new(slept_ns: i64) -> Self {
        Self {
            markers: Markers::NONE,
            of_segment: None,
            generation: None,
            is_reported: false,
            is_stuck: false,
            slept_ns,
        }
    }

    /// Whether [`detect`](Self::detect) has not seen this state of the `VMClock` yet.
    pub(crate) fn is_unseen(&self, marker: Option<u64>, is_stuck: bool) -> bool {
        marker.is_some() && marker != self.markers.of_device || is_stuck && !self.is_stuck
    }

    /// Returns each disruption once. Of several ones, returns only the gravest.
    pub(crate) fn detect(&mut self, signs: &Signs) -> Option<Disruption> {
        // A daemon cannot read a stuck `VMClock` either. So markers count only when the write has ended.
        let is_new = !signs.is_stuck && self.markers.update(signs.markers);
        let Markers { of_device, of_segment } = signs.markers;
        let is_unconfirmed =
            signs.is_stuck && of_segment.is_some() && of_segment != self.of_segment;
        self.of_segment = of_segment.or(self.of_segment);
        let lacks_device = of_device.is_none() && !signs.is_stuck;
        let was_reported = self.is_reported;
        self.is_reported = match signs.status {
            Some(status) => status == ClockStatus::Disrupted,
            None => was_reported || is_new,
        };
        let has_new_status = self.is_reported && !was_reported;
        let was_stuck = mem::replace(&mut self.is_stuck, signs.is_stuck);
        let slept_ns = signs.slept_ns - mem::replace(&mut self.slept_ns, signs.slept_ns);
        let generations = self.generation.zip(signs.generation);
        self.generation = signs.generation.or(self.generation);
        if generations.is_some_and(|(last, present)| last != present) {
            Some(Disruption::Restored)
        } else if is_new && generations.is_none() || has_new_status && lacks_device {
            Some(Disruption::Paused)
        } else if slept_ns > 0 {
            Some(Disruption::Slept(Duration::from_micros(slept_ns as u64 / 1_000)))
        } else if is_new {
            Some(Disruption::Migrated)
        } else {
            (has_new_status || is_unconfirmed || signs.is_stuck && !was_stuck)
                .then_some(Disruption::Suspected)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `slept_ns` of a machine that has not slept. In a time namespace, this number may be negative.
    const NO_SLEEP: i64 = -1_000_000_000_000;

    fn signs(vm_clock: u64, segment: u64) -> Signs {
        let status =
            if vm_clock == segment { ClockStatus::Synchronized } else { ClockStatus::Disrupted };
        Signs {
            markers: Markers { of_device: Some(vm_clock), of_segment: Some(segment) },
            generation: None,
            is_stuck: false,
            status: Some(status),
            slept_ns: NO_SLEEP,
        }
    }

    fn only_of_segment(marker: u64) -> Markers {
        Markers { of_device: None, of_segment: Some(marker) }
    }

    fn found_in(readings: &[Signs]) -> Vec<Disruption> {
        let mut disruptions = Disruptions::new(NO_SLEEP);
        readings.iter().filter_map(|signs| disruptions.detect(signs)).collect()
    }

    /// The number of pauses that these readings show. They must show no other disruption.
    fn count(readings: &[Signs]) -> usize {
        let found = found_in(readings);
        assert!(found.iter().all(|it| *it == Disruption::Paused), "{found:?}");
        found.len()
    }

    /// A daemon that cannot open the `VMClock` writes the marker 0, and a signal can make it write the status.
    #[test]
    fn daemon_cannot_show_a_copy_against_the_vm_clock() {
        for wrong in [signs(5, 0), Signs { status: Some(ClockStatus::Disrupted), ..signs(5, 5) }] {
            assert_eq!(
                found_in(&[signs(5, 5), wrong, wrong, signs(5, 5)]),
                [Disruption::Suspected]
            );
        }
        let unreadable = Signs { markers: only_of_segment(0), status: None, ..signs(5, 0) };
        assert_eq!(found_in(&[unreadable, signs(5, 0), signs(5, 5)]), [Disruption::Suspected]);
        let early = [signs(5, 5), signs(5, 6), signs(6, 6)];
        assert_eq!(found_in(&early), [Disruption::Suspected, Disruption::Paused]);
    }

    #[test]
    fn daemon_cannot_show_a_copy_while_the_vm_clock_is_stuck() {
        use Disruption::{Paused, Suspected};
        for status in [None, Some(ClockStatus::Synchronized), Some(ClockStatus::Disrupted)] {
            let stuck = |marker| Signs {
                markers: only_of_segment(marker),
                is_stuck: true,
                status,
                ..signs(5, 5)
            };
            let readings = [signs(5, 5), stuck(5), stuck(0), stuck(0), signs(5, 5)];
            assert_eq!(found_in(&readings), [Suspected, Suspected], "{status:?}");
            assert_eq!(found_in(&readings[1..]), [Suspected, Suspected], "{status:?} at the start");
            let readings = [signs(5, 5), stuck(5), stuck(6), signs(6, 6)];
            assert_eq!(found_in(&readings), [Suspected, Suspected, Paused], "{status:?}");
        }
    }

    #[test]
    fn disruption_is_returned_once_while_the_daemon_copies_the_marker() {
        assert_eq!(count(&[signs(5, 5), signs(5, 5)]), 0);
        assert_eq!(count(&[signs(5, 5), signs(6, 5), signs(6, 5), signs(6, 6), signs(6, 6)]), 1);
        assert_eq!(count(&[signs(5, 5), signs(6, 5), signs(6, 6), signs(7, 6), signs(7, 7)]), 2);
    }

    #[test]
    fn new_marker_shows_a_disruption_without_the_status_disrupted() {
        assert_eq!(count(&[signs(5, 5), signs(6, 6), signs(6, 6)]), 1);
        let unreadable = Signs { markers: Markers::NONE, status: None, ..signs(5, 5) };
        assert_eq!(count(&[signs(5, 5), unreadable, unreadable, signs(6, 6)]), 1);
        assert_eq!(count(&[signs(5, 5), unreadable, unreadable, signs(5, 5)]), 0);
        let unmarked = Signs { status: Some(ClockStatus::Synchronized), ..unreadable };
        assert_eq!(count(&[signs(5, 5), unmarked, signs(6, 6)]), 1, "a segment without a marker");
    }

    #[test]
    fn disruption_is_returned_once_whichever_source_shows_it_first() {
        let of_segment = |marker| Signs { markers: only_of_segment(marker), ..signs(5, 5) };
        assert_eq!(count(&[signs(5, 5), of_segment(6), signs(6, 6)]), 1);
        // The `VMClock` has a new marker, but the segment gives no time.
        let unread = Signs { status: None, ..signs(6, 5) };
        assert_eq!(count(&[signs(5, 5), unread, signs(6, 5), signs(6, 6)]), 1);
    }

    #[test]
    fn disruption_without_a_marker_is_returned_once() {
        let says = |status| Signs { markers: Markers::NONE, status, ..signs(5, 5) };
        let disrupted = says(Some(ClockStatus::Disrupted));
        let good = says(Some(ClockStatus::Synchronized));
        assert_eq!(count(&[good, disrupted, disrupted, says(None), disrupted, good]), 1);
        assert_eq!(count(&[disrupted, good, disrupted]), 2);
    }

    #[test]
    fn generation_tells_a_snapshot_from_a_migration() {
        use Disruption::{Migrated, Paused, Restored};
        let of =
            |marker, generation| Signs { generation: Some(generation), ..signs(marker, marker) };
        assert_eq!(found_in(&[of(5, 0), of(6, 0), of(7, 1), of(7, 1)]), [Migrated, Restored]);
        let unreadable = Signs { markers: Markers::NONE, status: None, ..signs(5, 5) };
        assert_eq!(found_in(&[of(5, 0), unreadable, of(6, 1)]), [Restored]);
        let woken = Signs { slept_ns: NO_SLEEP + 1_000, ..of(6, 0) };
        assert_eq!(found_in(&[of(5, 0), woken]), [Disruption::Slept(Duration::from_micros(1))]);
        // Only one of the hosts counts generations.
        assert_eq!(found_in(&[signs(5, 5), of(6, 0), signs(7, 7)]), [Paused, Paused]);
    }

    #[test]
    fn sleep_is_returned_once() {
        let slept = |ns| Signs { slept_ns: NO_SLEEP + ns, ..signs(5, 5) };
        let mut disruptions = Disruptions::new(NO_SLEEP);
        assert_eq!(disruptions.detect(&slept(0)), None);
        let three = Disruption::Slept(Duration::from_secs(3));
        assert_eq!(disruptions.detect(&slept(3_000_000_000)), Some(three));
        assert_eq!(disruptions.detect(&slept(3_000_000_000)), None);
    }
}
