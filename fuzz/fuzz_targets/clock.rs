//! Fuzzes the code that reads bounded clocks: the decoders of `ClockBound`'s segment and of the `VMClock`, and the
//! calculation of the window that contains the true time. Among other things, the target checks these rules:
//!
//! - Each window is twice as wide as the error bound of its clock, except for rounding.
//! - A later reading of the clock does not give an earlier end of the window, or a smaller error bound.
#![no_main]

use libfuzzer_sys::fuzz_target;
use midge::clockbound::{Bounded, ClockError, ClockStatus, Layout, Reading, Segment, VmClock};
use midge_fuzz::Input;

fn number(input: &mut Input<'_>) -> u64 {
    let mut bytes = [0; 8];
    bytes.fill_with(|| input.byte());
    u64::from_le_bytes(bytes)
}

/// Returns two readings of the clocks that this layout needs. The second reading is greater by `later`, or `None` if it
/// does not fit in 64 bits. `clock` is the value of the counter or of the real-time clock.
fn readings(layout: Layout, clock: u64, monotonic: u64, later: u64) -> [Option<Reading>; 2] {
    let clocks = |realtime_ns: i64, monotonic_coarse_ns: i64| {
        Some(Reading::Clocks { realtime_ns, monotonic_coarse_ns })
    };
    let (realtime_ns, monotonic_ns) = (clock as i64, monotonic as i64);
    match layout {
        Layout::V3 => {
            [Some(Reading::Counter(clock)), clock.checked_add(later).map(Reading::Counter)]
        }
        Layout::V1 | Layout::V2 => {
            let shifted = realtime_ns
                .checked_add_unsigned(later)
                .zip(monotonic_ns.checked_add_unsigned(later))
                .and_then(|(realtime_ns, monotonic_ns)| clocks(realtime_ns, monotonic_ns));
            [clocks(realtime_ns, monotonic_ns), shifted]
        }
    }
}

fn check(segment: &Segment, bounded: &Bounded, marker: Option<u64>) {
    let twice = 2 * bounded.bound_ns as u64;
    let rounding = u64::from(segment.layout == Layout::V3);
    let width = bounded.window.width_ns();
    assert!(twice <= width && width <= twice.saturating_add(rounding), "{segment:?} {bounded:?}");
    assert!(bounded.bound_ns >= segment.bound_ns && bounded.age_ns >= 0, "{segment:?} {bounded:?}");
    if segment.disruption_support && marker != Some(segment.disruption_marker) {
        assert_eq!(bounded.status, ClockStatus::Disrupted, "{segment:?}");
    }
    if bounded.status.is_usable_for_leases() {
        assert!(segment.status.is_usable_for_leases() && !bounded.is_void, "{segment:?}");
    }
}

fuzz_target!(|input: &[u8]| {
    let mut input = Input(input);
    let (clock, monotonic, later) = (number(&mut input), number(&mut input), number(&mut input));
    let marker = input.byte();
    let bytes = input.0;
    // The sequence is odd while the hypervisor writes the `VMClock`. So the decoder has to refuse an odd sequence.
    let _ = VmClock::decode(bytes).map(|vm_clock| assert!(vm_clock.sequence % 2 == 0));
    let _ = VmClock::generation(bytes);
    let Ok(segment) = Segment::decode(bytes) else { return };
    let marker = match marker % 3 {
        0 => None,
        1 => Some(segment.disruption_marker),
        _ => Some(marker.into()),
    };
    let [early, late] = readings(segment.layout, clock, monotonic, later);
    let [early, late] = [early, late].map(|reading| reading.map(|it| segment.at(it, marker)));
    let Some(Ok(early)) = early else { return };
    check(&segment, &early, marker);
    match late {
        Some(Ok(late)) => {
            check(&segment, &late, marker);
            assert!(late.age_ns >= early.age_ns && late.bound_ns >= early.bound_ns);
            assert!(late.window.latest_ns() >= early.window.latest_ns());
            assert!(late.is_void || !early.is_void);
        }
        Some(Err(error)) => assert_eq!(error, ClockError::Range),
        None => {}
    }
});
