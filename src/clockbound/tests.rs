//! Tests of readings, of the status, and of the arithmetic.

use std::format;
use std::vec;
use std::vec::Vec;

use super::projection::FREE_RUNNING_GRACE_NS;
use super::*;
use crate::rng::Rng;
use crate::time::TimeWindow;

const S: i64 = 1_000_000_000;
const AS_OF_NS: i64 = 1_000 * S;
const REALTIME_NS: i64 = 1_795_333_393 * S;

fn v2() -> Segment {
    Segment {
        layout: Layout::V2,
        generation: 2,
        as_of_ns: AS_OF_NS,
        void_after_ns: AS_OF_NS + 1_000 * S,
        bound_ns: 10_000,
        max_drift_ppb: 1_000,
        status: ClockStatus::Synchronized,
        disruption_support: false,
        disruption_marker: 7,
        as_of_counter: 0,
        period: Fraction::default(),
        period_error: Fraction::default(),
    }
}

/// A segment whose counter has 2^30 ticks a second.
fn v3() -> Segment {
    Segment {
        layout: Layout::V3,
        as_of_ns: REALTIME_NS,
        void_after_ns: REALTIME_NS + 1_000 * S,
        as_of_counter: 5,
        period: Fraction { numerator: 1 << 63, shift: 29 },
        ..v2()
    }
}

fn monotonic(ns: i64) -> Reading {
    Reading::Clocks { realtime_ns: REALTIME_NS, monotonic_coarse_ns: ns }
}

#[test]
fn bound_grows_with_the_drift() {
    for (age_ns, grown_ns) in [(0, 0), (1, 1), (S, 1_000), (S + 1, 1_001), (2 * S - 1, 2_000)] {
        let bounded = v2().at(monotonic(AS_OF_NS + age_ns), None).expect("the reading is valid");
        assert_eq!((bounded.age_ns, bounded.bound_ns), (age_ns, 10_000 + grown_ns));
        assert_eq!(bounded.window.earliest_ns(), REALTIME_NS - bounded.bound_ns);
        assert_eq!(bounded.window.latest_ns(), REALTIME_NS + bounded.bound_ns);
    }
}

#[test]
fn counter_gives_the_time() {
    let bounded = v3().at(Reading::Counter(5 + (1 << 30)), None).expect("the reading is valid");
    // The exact bound is 11,000 ns. Times from a counter may be rounded down, so the calculation adds 1 ns to the
    // bound, and another 1 ns to the latest time.
    assert_eq!(bounded.window.earliest_ns(), REALTIME_NS + S - 11_001);
    assert_eq!(bounded.window.latest_ns(), REALTIME_NS + S + 11_002);
    // The counter of another processor may be a little behind the segment. Then the age is 0.
    for counter in [0, 5] {
        let bounded = v3().at(Reading::Counter(counter), None).expect("the reading is valid");
        assert_eq!((bounded.age_ns, bounded.bound_ns), (0, 10_000));
        assert_eq!(bounded.window.width_ns(), 20_000);
    }
}

/// A counter that was reset is far behind the segment. If the age were 0 until the counter catches up, the time would
/// stand still.
#[test]
fn counter_far_behind_the_segment_is_an_error() {
    let segment = Segment { as_of_counter: 1 << 30, ..v3() };
    let behind = |ticks: u64| segment.at(Reading::Counter((1 << 30) - ticks), None);
    // The counter may be less than 1 us behind: at most 1,073 ticks of 2^-30 s.
    assert_eq!(behind(1_073).expect("the counter is close enough").age_ns, 0);
    assert_eq!(behind(1_074), Err(ClockError::Causality));
    assert_eq!(behind(1 << 30), Err(ClockError::Causality));
}

/// The period may be wrong by 1/1,024 of itself.
#[test]
fn period_error_widens_the_window() {
    let segment = Segment {
        period_error: Fraction { numerator: 1 << 63, shift: 9 },
        max_drift_ppb: 0,
        ..v3()
    };
    let bounded = segment.at(Reading::Counter(5 + (1 << 30)), None).expect("the reading is valid");
    assert_eq!(bounded.bound_ns, 10_000 + S / 1_024 + 1);
}

#[test]
fn old_segment_counts_as_free_running_and_then_as_unknown() {
    use ClockStatus::{Disrupted, FreeRunning, Synchronized, Unknown};
    let grace = AS_OF_NS + FREE_RUNNING_GRACE_NS;
    let void = AS_OF_NS + 1_000 * S;
    for (stored, at_ns, status) in [
        (Synchronized, grace, Synchronized),
        (Synchronized, grace + 1, FreeRunning),
        (Synchronized, void, FreeRunning),
        (Synchronized, void + 1, Unknown),
        (FreeRunning, AS_OF_NS, FreeRunning),
        (FreeRunning, void + 1, Unknown),
        (Unknown, AS_OF_NS, Unknown),
        (Unknown, grace + 1, Unknown),
        (Disrupted, AS_OF_NS, Disrupted),
        (Disrupted, void + 1, Disrupted),
    ] {
        let segment = Segment { status: stored, ..v2() };
        let bounded = segment.at(monotonic(at_ns), None).expect("the reading is valid");
        assert_eq!(bounded.status, status, "{stored} at {at_ns}");
        assert_eq!(bounded.is_void, at_ns > void, "{stored} at {at_ns}");
    }
}

#[test]
fn young_segment_counts_as_unknown_after_its_void_time() {
    let segment = Segment { void_after_ns: AS_OF_NS + 1, ..v2() };
    let bounded = segment.at(monotonic(AS_OF_NS + 2), None).expect("the reading is valid");
    assert_eq!(bounded.status, ClockStatus::Unknown);
}

#[test]
fn coarse_clock_may_be_less_than_a_microsecond_behind() {
    let behind = |ns| v2().at(monotonic(AS_OF_NS - ns), None);
    assert_eq!(behind(999).expect("the reading is valid").bound_ns, 10_000);
    assert_eq!(behind(1_000), Err(ClockError::Causality));
    assert_eq!(behind(i64::MAX), Err(ClockError::Causality));
}

#[test]
fn disruption_marker_counts_only_with_disruption_support() {
    for segment in [v2(), v3()] {
        let reading = match segment.layout {
            Layout::V3 => Reading::Counter(5),
            _ => monotonic(AS_OF_NS),
        };
        let status = |segment: &Segment, marker| segment.at(reading, marker).map(|it| it.status);
        for marker in [None, Some(7), Some(8)] {
            assert_eq!(status(&segment, marker), Ok(ClockStatus::Synchronized));
        }
        let strict = Segment { disruption_support: true, ..segment };
        assert_eq!(status(&strict, None), Err(ClockError::MarkerNeeded));
        assert_eq!(status(&strict, Some(7)), Ok(ClockStatus::Synchronized));
        assert_eq!(status(&strict, Some(8)), Ok(ClockStatus::Disrupted));
    }
}

#[test]
fn reading_of_the_wrong_clock_is_an_error() {
    assert_eq!(v2().at(Reading::Counter(9), None), Err(ClockError::WrongClock));
    assert_eq!(v3().at(monotonic(AS_OF_NS), None), Err(ClockError::WrongClock));
}

#[test]
fn times_that_do_not_fit_64_bits_are_errors() {
    let at = |realtime_ns| {
        let reading = Reading::Clocks { realtime_ns, monotonic_coarse_ns: AS_OF_NS };
        v2().at(reading, None).map(|it| it.window)
    };
    assert_eq!(at(i64::MAX), Err(ClockError::Range));
    assert_eq!(at(i64::MAX - 10_000), Ok(TimeWindow::new(i64::MAX - 20_000, i64::MAX).unwrap()));
    assert_eq!(at(i64::MIN), Err(ClockError::Range));
    let slow = Segment { period: Fraction { numerator: u64::MAX, shift: 0 }, ..v3() };
    assert_eq!(slow.at(Reading::Counter(u64::MAX), None), Err(ClockError::Range));
    let ancient = Segment { as_of_ns: i64::MIN, ..v2() };
    assert_eq!(ancient.at(monotonic(0), None), Err(ClockError::Range));
}

#[test]
fn errors_have_their_own_texts() {
    let texts = [
        (SegmentError::Short, "it is too short"),
        (SegmentError::Busy, "it is being written"),
        (SegmentError::AsOf, "its as_of is wrong"),
        (SegmentError::DisruptionSupport, "its disruption support is wrong"),
    ];
    for (error, text) in texts {
        assert_eq!(format!("{error}"), text);
    }
    assert!(format!("{}", ClockError::MarkerNeeded).contains("VMClock"));
}

/// Returns the product in digits of 32 bits, the lowest first.
fn long_product(factors: &[u64]) -> Vec<u32> {
    let mut product = vec![1_u32];
    for factor in factors {
        let mut sum = vec![0_u32; product.len() + 2];
        for (shift, digit) in [(0, *factor as u32), (1, (factor >> 32) as u32)] {
            let mut carry = 0_u64;
            for at in 0..sum.len() - shift {
                let other = u64::from(product.get(at).copied().unwrap_or(0));
                carry += u64::from(sum[at + shift]) + other * u64::from(digit);
                sum[at + shift] = carry as u32;
                carry >>= 32;
            }
        }
        product = sum;
    }
    product
}

/// Returns the number without its lowest `bits` bits.
fn above(digits: &[u32], bits: usize) -> u128 {
    let bit = |at: usize| u128::from(digits.get(at / 32).map_or(0, |digit| digit >> (at % 32) & 1));
    (0..128).fold(0, |sum, at| sum | bit(bits + at) << at)
}

/// Returns a random number of 1 to 64 bits. Small numbers are frequent, too.
fn number(rng: &mut Rng) -> u64 {
    rng.next() >> rng.below(64)
}

#[test]
fn product_equals_that_of_long_multiplication() {
    let mut rng = Rng::new(4);
    for _ in 0..20_000 / crate::MIRI_DIVISOR {
        let fraction = Fraction { numerator: number(&mut rng), shift: (rng.next() >> 56) as u8 };
        let (count, factor) = (number(&mut rng), rng.below(1 << 30) | 1);
        let digits = long_product(&[fraction.numerator, count, factor.into()]);
        // The lowest 32 bits of `scaled` are the part after the point.
        let scaled = above(&digits, 64 + usize::from(fraction.shift) - 32);
        let exact = i64::try_from(scaled >> 32).ok().map(|whole| (whole, scaled as u32));
        assert_eq!(fraction.times(count, factor), exact, "{fraction:?} {count} {factor}");
    }
}

/// The bound grows by the age times the drift. The age of a `V2` segment is exact, so only the product is rounded.
#[test]
fn growth_of_the_bound_is_rounded_up() {
    let mut rng = Rng::new(5);
    for _ in 0..20_000 / crate::MIRI_DIVISOR {
        // The age is up to 73 years.
        let (age_ns, drift_ppb) = ((number(&mut rng) >> 3) as i64, number(&mut rng) as u32);
        let segment = Segment { as_of_ns: 0, bound_ns: 0, max_drift_ppb: drift_ppb, ..v2() };
        let exact = (age_ns as u128 * u128::from(drift_ppb)).div_ceil(S as u128);
        let reading = Reading::Clocks { realtime_ns: 0, monotonic_coarse_ns: age_ns };
        match segment.at(reading, None) {
            Ok(bounded) => assert_eq!(bounded.bound_ns as u128, exact, "{age_ns} {drift_ppb}"),
            Err(error) => {
                assert_eq!(error, ClockError::Range);
                assert!(exact > i64::MAX as u128, "{age_ns} {drift_ppb}");
            }
        }
    }
}

/// The age is rounded up, but not above `i64::MAX`.
#[test]
fn longest_age_does_not_overflow() {
    let segment = Segment {
        layout: Layout::V3,
        generation: 2,
        as_of_ns: -10,
        void_after_ns: i64::MAX,
        bound_ns: 0,
        max_drift_ppb: 0,
        status: ClockStatus::Synchronized,
        disruption_support: false,
        disruption_marker: 0,
        as_of_counter: 0,
        period: Fraction { numerator: 13_204_693_752_377_389_598, shift: 0 },
        period_error: Fraction::default(),
    };
    let read = segment.at(Reading::Counter(12_884_901_888), None).expect("the age fits 64 bits");
    assert_eq!(read.age_ns, i64::MAX);
}
