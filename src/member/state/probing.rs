//! The current probe, and the results of earlier ones.

use crate::address::Address;
use crate::limits::HELPERS;
use crate::time::{Duration, Instant};
use crate::wire::Token;

#[derive(Debug)]
pub(crate) struct Probing {
    pub(crate) probe: Probe,
    /// Whether the last probe has failed.
    pub(crate) has_last_probe_failed: bool,
    /// See [`Swim::watch`](crate::Swim::watch).
    pub(crate) leader: Address,
    pub(crate) doubts_leader: bool,
    pub(crate) round_trip: RoundTrip,
    /// The numbers of the probes that failed most recently. If an answer to one of them still arrives, this node or its
    /// network is slow.
    failed: [Option<Token>; REMEMBERED],
    next_failed: u8,
}

impl Probing {
    pub(crate) const NONE: Self = Self {
        probe: Probe::NONE,
        has_last_probe_failed: false,
        leader: Address::NONE,
        doubts_leader: false,
        round_trip: RoundTrip::UNKNOWN,
        failed: [None; REMEMBERED],
        next_failed: 0,
    };

    pub(crate) fn record_failure(&mut self) {
        self.has_last_probe_failed = true;
        self.failed[usize::from(self.next_failed) % REMEMBERED] = Some(self.probe.number);
        self.next_failed = self.next_failed.wrapping_add(1);
    }

    /// Returns `true` if `number` comes from a late answer to a failed probe. Only the first late answer to each probe
    /// counts.
    pub(crate) fn take_failed_probe(&mut self, number: Token) -> bool {
        // The target answers with the number of the probe, and a helper with the converted number.
        let numbers = [Some(number), Some(convert_number(number))];
        let probe = self.failed.iter_mut().find(|failed| numbers.contains(failed));
        probe.is_some_and(|probe| probe.take().is_some())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Idle,
    /// The target was pinged.
    Direct,
    /// No ack came in time. This node pings the target again, and asks helpers to ping it, too.
    Indirect,
}

#[derive(Debug)]
pub(crate) struct Probe {
    pub(crate) stage: Stage,
    pub(crate) target: Address,
    /// The number in this node's pings, and in the target's acks.
    pub(crate) number: Token,
    pub(crate) ping_queued: bool,
    /// When the first ping was sent, to measure the round trip. `None` if the datagram also had a hello: the target
    /// sends a challenge before the ack, so the ack takes longer.
    pub(crate) sent: Option<Instant>,
    pub(crate) helpers: [Address; HELPERS],
    pub(crate) helper_count: u8,
    /// Bit `i`: the request to helper `i` waits to be sent.
    pub(crate) requests_queued: u8,
    /// Bit `i`: helper `i` has sent a nack.
    pub(crate) nacked: u8,
    /// When the second ping times out. The probe does not fail earlier, even if all helpers have sent nacks.
    pub(crate) second_ping_until: Instant,
}

/// Converts the number of a probe's pings to the number of its requests to helpers, or back. An ack with the number of
/// the pings proves that it comes from the target, so the acks of helpers must have another number.
const fn convert_number(Token([first, others @ ..]): Token) -> Token {
    let [second, third, fourth] = others;
    Token([first ^ 1, second, third, fourth])
}

/// How many failed probes this node remembers, to recognise late answers.
pub(crate) const REMEMBERED: usize = 8;

impl Probe {
    pub(crate) const NONE: Self = Self {
        stage: Stage::Idle,
        target: Address::NONE,
        number: Token([0; 4]),
        ping_queued: false,
        sent: None,
        helpers: [Address::NONE; HELPERS],
        helper_count: 0,
        requests_queued: 0,
        nacked: 0,
        second_ping_until: Instant::ZERO,
    };

    pub(crate) fn request_number(&self) -> Token {
        convert_number(self.number)
    }

    #[inline(never)]
    pub(crate) fn end(&mut self) {
        *self = Self::NONE;
    }

    #[inline(never)]
    pub(crate) fn start(&mut self, target: &Address, number: Token) {
        self.stage = Stage::Direct;
        self.target = *target;
        self.number = number;
        self.ping_queued = true;
    }

    #[inline(never)]
    pub(crate) fn add_helper(&mut self, helper: &Address) {
        if let Some(place) = self.helpers.get_mut(usize::from(self.helper_count)) {
            *place = *helper;
            self.requests_queued |= 1 << self.helper_count;
            self.helper_count += 1;
        }
    }
}

/// The smoothed round trip and its variation (RFC 6298 section 2).
#[derive(Debug)]
pub(crate) struct RoundTrip {
    smoothed_us: u32,
    variation_us: u32,
}

/// The time-out of pings until a round trip has been measured.
const TIMEOUT_FIRST: Duration = Duration::from_millis(200);
const TIMEOUT_MIN: Duration = Duration::from_millis(100);

impl RoundTrip {
    pub(crate) const UNKNOWN: Self = Self { smoothed_us: 0, variation_us: 0 };

    pub(crate) const fn smoothed_us(&self) -> u32 {
        self.smoothed_us
    }

    pub(crate) fn measure(&mut self, sample_us: u32) {
        let sample_us = sample_us.max(1);
        if self.smoothed_us == 0 {
            *self = Self { smoothed_us: sample_us, variation_us: sample_us / 2 };
            return;
        }
        let error_us = self.smoothed_us.abs_diff(sample_us);
        self.variation_us = self.variation_us - self.variation_us / 4 + error_us / 4;
        self.smoothed_us = (self.smoothed_us - self.smoothed_us / 8 + sample_us / 8).max(1);
    }

    /// How long to wait for an ack: at least 100 ms, but never more than half a period.
    pub(crate) fn timeout(&self, period: Duration) -> Duration {
        let wanted = if self.smoothed_us == 0 {
            TIMEOUT_FIRST
        } else {
            Duration::from_micros(u64::from(self.smoothed_us) + 4 * u64::from(self.variation_us))
        };
        wanted.max(TIMEOUT_MIN).min(period.scale(1, 2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_follows_round_trips_between_100_ms_and_half_a_period() {
        let second = Duration::from_secs(1);
        let mut round_trip = RoundTrip::UNKNOWN;
        assert_eq!(round_trip.timeout(second), Duration::from_millis(200));
        assert_eq!(round_trip.timeout(Duration::from_millis(100)), Duration::from_millis(50));
        for _ in 0..50 {
            round_trip.measure(1_000);
        }
        assert_eq!(round_trip.timeout(second), Duration::from_millis(100));
        for _ in 0..50 {
            round_trip.measure(150_000);
        }
        let settled = round_trip.timeout(second).as_millis();
        assert!((150..200).contains(&settled), "{settled}");
        for sample in [1, 400_000].repeat(20) {
            round_trip.measure(sample);
        }
        assert_eq!(round_trip.timeout(second), Duration::from_millis(500));
        round_trip.measure(u32::MAX / 8);
        assert_eq!(round_trip.timeout(second), Duration::from_millis(500));
    }
}
