//! The replicated state: what the voters agree on. Each change replaces all of it.

use super::configuration::Configuration;
pub use super::promise::Release;
use super::term::Version;
use crate::time::Duration;

/// Settings that are the same on all nodes. The founder of a council chooses them. An operator can change them later.
/// `docs/council.md` uses the short names, such as `L`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Constants {
    /// `L`: how long an acknowledged heartbeat lets the leader lead, in milliseconds.
    pub lease_ms: u32,
    /// `Pmax`: the longest [promise](super::promise) that a voter makes, in milliseconds; at least the lease.
    pub promise_ms: u32,
    /// `rho`: by how much a monotonic clock may be fast or slow, in millionths.
    pub drift_ppm: u32,
    /// The time between two heartbeats, in milliseconds: from a 32nd to a quarter of the lease, and at least 20.
    pub heartbeat_ms: u32,
    /// The wanted number of voters: 1, 3, 5 or 7; 0 = it depends on the size of the cluster.
    pub voters: u8,
}

impl Constants {
    /// No constants: all are 0.
    pub const NONE: Self =
        Self { lease_ms: 0, promise_ms: 0, drift_ppm: 0, heartbeat_ms: 0, voters: 0 };

    /// The constants of an agent's council if its founder has no `--lease`. The round trip from the leader to a voter
    /// may take 3/8 of the lease, which is enough for voters on distant continents. A shorter lease would also cost
    /// more traffic: the leader sends four heartbeats in each lease.
    ///
    /// The odd millisecond shows that no operator has chosen the lease. Beside a member of the first release, the
    /// leader raises it to that of [`DEFAULT`](Self::DEFAULT).
    pub const UNCHOSEN: Self = Self::of_lease(1_001);

    /// The constants with which the first release founds a council.
    pub const DEFAULT: Self =
        Self { lease_ms: 2_000, promise_ms: 3_000, drift_ppm: 500, heartbeat_ms: 500, voters: 0 };

    /// The constants for this lease, with promises of 1.5 leases and 4 heartbeats in a lease.
    #[must_use]
    pub const fn of_lease(lease_ms: u32) -> Self {
        let promise_ms = lease_ms.saturating_mul(3) / 2;
        Self { lease_ms, promise_ms, heartbeat_ms: lease_ms / 4, ..Self::DEFAULT }
    }

    /// Whether the lease is that of [`UNCHOSEN`](Self::UNCHOSEN).
    #[must_use]
    pub const fn is_lease_unchosen(&self) -> bool {
        self.lease_ms == Self::UNCHOSEN.lease_ms
    }

    /// These constants with the lease of [`DEFAULT`](Self::DEFAULT), and at least its longest promise. A promise that
    /// an operator or a recovery has raised stays longer than usual.
    pub(crate) fn with_default_lease(self) -> Self {
        let Self { lease_ms, promise_ms, .. } = Self::DEFAULT;
        let promise_ms =
            (promise_ms + self.promise_ms.saturating_sub(lease_ms)).min(PROMISE_MS_MAX);
        Self { promise_ms, ..self.with_lease(lease_ms) }
    }

    /// These constants with twice the lease, and at least the usual longest promise for it.
    pub(super) fn with_double_lease(self) -> Self {
        let Self { lease_ms, promise_ms, .. } = Self::of_lease(2 * self.lease_ms);
        Self {
            promise_ms: promise_ms.max(self.promise_ms).min(PROMISE_MS_MAX),
            ..self.with_lease(lease_ms)
        }
    }

    /// The time between heartbeats rises only as far as this longer lease needs.
    fn with_lease(self, lease_ms: u32) -> Self {
        let heartbeat_ms = self.heartbeat_ms.max(lease_ms / HEARTBEATS_A_LEASE);
        Self { lease_ms, heartbeat_ms, ..self }
    }

    /// The next step towards the [default lease](Self::with_default_lease).
    pub(crate) fn step_to_default_lease(self) -> Self {
        self.step_to(self.with_default_lease())
    }

    /// The next step towards other constants. A lease can rise only up to the present longest promise.
    pub(super) fn step_to(self, to: Self) -> Self {
        if to.lease_ms <= self.promise_ms { to } else { Self { promise_ms: to.lease_ms, ..self } }
    }

    /// Whether the constants are in their ranges and fit each other.
    #[must_use]
    pub const fn are_valid(&self) -> bool {
        self.lease_ms >= LEASE_MS_MIN
            && self.lease_ms <= self.promise_ms
            && self.promise_ms <= PROMISE_MS_MAX
            && self.drift_ppm >= 1
            && self.drift_ppm <= DRIFT_PPM_MAX
            && self.heartbeat_ms >= HEARTBEAT_MS_MIN
            && self.heartbeat_ms <= self.lease_ms / 4
            && self.heartbeat_ms >= self.lease_ms / HEARTBEATS_A_LEASE
            && matches!(self.voters, 0 | 1 | 3 | 5 | 7)
    }

    /// The lease, `L`.
    #[must_use]
    pub const fn lease(&self) -> Duration {
        Duration::from_millis(self.lease_ms as u64)
    }

    /// The longest promise, `Pmax`.
    #[must_use]
    pub const fn promise(&self) -> Duration {
        Duration::from_millis(self.promise_ms as u64)
    }

    /// How wide the window of a [bounded clock](crate::Config::require_clock) may be, in nanoseconds: half a lease.
    /// While the window is wider, the node acts as if it had no bounded clock.
    #[must_use]
    pub fn widest_window_ns(&self) -> u64 {
        u64::from(self.lease_ms) * 1_000_000 / 2
    }

    /// The time between two heartbeats.
    #[must_use]
    pub const fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.heartbeat_ms as u64)
    }

    /// The shortest election timeout: half a lease. The longest one is a whole lease.
    #[must_use]
    pub const fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.lease_ms as u64 / 2)
    }

    /// How long a leader waits before it sends another heartbeat, if no quorum has acknowledged the last one.
    pub(super) fn repetition_interval(&self) -> Duration {
        self.lease().scale(1, 8)
    }

    /// How long a node waits before it repeats a request for votes, or sends an uncommitted version again. This is a
    /// quarter, a half or all of the time between two heartbeats: the shortest of the three that is at least a 32nd of
    /// a lease. But it is no longer than [`LONGEST_RESEND_INTERVAL`](Self::LONGEST_RESEND_INTERVAL).
    pub(super) fn resend_interval(&self) -> Duration {
        let shortest = self.lease().scale(1, HEARTBEATS_A_LEASE);
        let mut parts = [4, 2].into_iter().map(|divisor| self.heartbeat().scale(1, divisor));
        let part = parts.find(|part| *part >= shortest).unwrap_or(self.heartbeat());
        part.min(Self::LONGEST_RESEND_INTERVAL)
    }

    /// However long the lease is, a lost datagram delays an election or a change of voters by this time at most. A
    /// voter that leaves cannot wait for long.
    pub(super) const LONGEST_RESEND_INTERVAL: Duration = Duration::from_secs(1);

    /// `S`: how long a new leader may take to commit its first version. Each step of a change of voters has the same
    /// time limit, except that the first two may take only 10 s while a voter leaves. It is at least 10 s, because
    /// disks may be slow.
    pub(super) fn change_timeout(&self) -> Duration {
        self.lease().times(CHANGE_LEASES).max(Self::SHORTEST_CHANGE_TIMEOUT)
    }

    /// The least value of [`change_timeout`](Self::change_timeout).
    pub(super) const SHORTEST_CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

    /// How long a leader may rely on a promise of `span`, on its own clock: `span (1 - rho) / (1 + rho)`, less 2 us for
    /// rounding. So this time is over before the promise ends, even if the leader's clock is slow and the voter's clock
    /// is fast.
    #[must_use]
    pub fn shortened(&self, span: Duration) -> Duration {
        let shortened = span.scale(MILLION - self.drift_ppm, MILLION + self.drift_ppm);
        Duration::from_micros(shortened.as_micros().saturating_sub(READINGS_US))
    }

    /// How long a node has to wait, on its own clock, until `span` is over on the clock of every other node:
    /// `span (1 + rho) / (1 - rho)`, plus 3 us for rounding.
    #[must_use]
    pub fn stretched(&self, span: Duration) -> Duration {
        let stretched = span.scale(MILLION + self.drift_ppm, MILLION - self.drift_ppm);
        stretched + Duration::from_micros(1 + READINGS_US)
    }
}

impl Default for Constants {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The rounding errors of two clock readings together, in microseconds.
const READINGS_US: u64 = 2;
const MILLION: u32 = 1_000_000;
const LEASE_MS_MIN: u32 = 200;
/// The longest promise that constants allow, in milliseconds.
pub const PROMISE_MS_MAX: u32 = 600_000;
const DRIFT_PPM_MAX: u32 = 100_000;
const HEARTBEAT_MS_MIN: u32 = 20;
/// The time limit [`Constants::change_timeout`], in leases.
const CHANGE_LEASES: u32 = 5;
/// The greatest number of regular heartbeats in a lease. When a client asks the leader to confirm that it still leads,
/// the leader sends an additional one.
pub(super) const HEARTBEATS_A_LEASE: u32 = 32;

/// One version of the replicated state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    /// The version.
    pub id: Version,
    /// The voters.
    pub configuration: Configuration,
    /// The settings that are the same on all nodes.
    pub constants: Constants,
    /// The last release: a leader's statement that its lease is over early, so that a successor need not wait for it.
    pub release: Option<Release>,
}

impl State {
    /// The state of a node that belongs to no council.
    pub const EMPTY: Self = Self {
        id: Version::ZERO,
        configuration: Configuration::EMPTY,
        constants: Constants::NONE,
        release: None,
    };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::council::{RemainingPromise, Term};

    #[test]
    fn constants_out_of_range_or_not_fitting_each_other_are_invalid() {
        let good = Constants::DEFAULT;
        assert!(good.are_valid());
        for bad in [
            Constants { lease_ms: 199, ..good },
            Constants { lease_ms: 3_001, ..good },
            Constants { promise_ms: 600_001, ..good },
            Constants { drift_ppm: 0, ..good },
            Constants { drift_ppm: 100_001, ..good },
            Constants { heartbeat_ms: 19, ..good },
            Constants { heartbeat_ms: 501, ..good },
            Constants { heartbeat_ms: 61, ..good },
            Constants { voters: 2, ..good },
        ] {
            assert!(!bad.are_valid(), "{bad:?}");
        }
    }

    #[test]
    fn leader_with_the_slowest_clock_stops_leading_before_its_successor_begins() {
        for drift_ppm in [1, 500, 10_000, 100_000] {
            let constants = Constants { drift_ppm, ..Constants::DEFAULT };
            let rho = f64::from(drift_ppm) / 1e6;
            let lease = constants.lease();
            // `lease_ends`, `received` and `asked` are in microseconds of true time since the leader sent a heartbeat.
            // The leader's clock is slow, so the lease lasts longer than the leader counts.
            let lease_ends = constants.shortened(lease).as_micros() as f64 / (1.0 - rho);
            for received in [0.0, 1_000.0, 900_000.0] {
                // The voter gets the heartbeat at `received`, and a candidate's request at `asked`. Between them, the
                // voter's fast clock counts `elapsed`.
                for elapsed in [0, 1_000, 500_000, 2_000_000] {
                    let rest = lease.as_micros() - elapsed;
                    let asked = received + elapsed as f64 / (1.0 + rho);
                    // The candidate gets the answer at once, and waits for the rest of the promise. Its clock is fast,
                    // too, so it waits for less time than it counts.
                    let waited = rest as f64 / (1.0 + rho);
                    assert!(asked + waited >= lease_ends, "{drift_ppm} {received} {elapsed}");
                }
            }
        }
    }

    #[test]
    fn stretched_span_on_the_fastest_clock_outlasts_the_span_on_the_slowest() {
        for drift_ppm in [1, 500, 100_000] {
            let constants = Constants { drift_ppm, ..Constants::DEFAULT };
            let rho = f64::from(drift_ppm) / 1e6;
            for span in [1, 999, 2_000_000, 600_000_000] {
                let ends = span as f64 / (1.0 - rho);
                let stretched = constants.stretched(Duration::from_micros(span));
                assert!(stretched.as_micros() as f64 / (1.0 + rho) >= ends);
            }
        }
    }

    #[test]
    fn release_cancels_promises_to_the_same_leader_up_to_the_released_term() {
        let term = |number| Term::from_token(number).unwrap();
        let release = Release { term: term(5), holder: 7, told: RemainingPromise::NONE };
        assert!(release.cancels(7, term(5)) && release.cancels(7, term(4)));
        assert!(!release.cancels(7, term(6)) && !release.cancels(8, term(5)));
    }
}
