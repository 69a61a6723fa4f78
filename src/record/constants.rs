//! The constants: settings that are the same on all nodes of a council.

use serde::{Deserialize, Serialize};

use crate::time::Duration;

const MILLION: u32 = 1_000_000;
/// The rounding errors of two clock readings together, in microseconds.
const READINGS_US: u64 = 2;

/// The longest promise that constants allow, in milliseconds.
pub const PROMISE_MS_MAX: u32 = 600_000;
/// The claim lease of a council whose founder has chosen none, in milliseconds.
pub const CLAIM_LEASE_MS: u32 = 60_000;

/// Settings that are the same on all nodes. The founder of a council chooses them, and an operator can change them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Constants {
    /// `L`: how long an acknowledged heartbeat lets the leader lead, in milliseconds; at least 200.
    pub lease_ms: u32,
    /// `P`: the longest promise that a voter makes, in milliseconds; from the lease to [`PROMISE_MS_MAX`].
    pub promise_ms: u32,
    /// By how much a monotonic clock may be fast or slow, in millionths: 1 to 100,000.
    pub drift_ppm: u32,
    /// The time between two heartbeats, in milliseconds: from 20 to a quarter of the lease. More than 1,000 counts as
    /// 1,000.
    pub heartbeat_ms: u32,
    /// The wanted number of voters: 1, 3, 5 or 7; 0 = it depends on the size of the cluster.
    pub voters: u8,
    /// `D`: how long a reading of the claim lets a node lead, in milliseconds: 3,000 to 3,600,000, or 0 = for ever.
    /// `None` = the council has no claim.
    pub claim_lease_ms: Option<u32>,
}

impl Constants {
    /// The constants of a node that has never known a council.
    pub const NONE: Self = Self {
        lease_ms: 0,
        promise_ms: 0,
        drift_ppm: 0,
        heartbeat_ms: 0,
        voters: 0,
        claim_lease_ms: None,
    };

    /// A lease of a second allows a round trip of 333 ms, which is enough for voters on distant continents.
    pub const DEFAULT: Self = Self::of_lease(1_000);

    /// The constants for this lease, with promises of 1.5 leases and 4 heartbeats in a lease.
    #[must_use]
    pub const fn of_lease(lease_ms: u32) -> Self {
        let promise_ms = lease_ms.saturating_mul(3) / 2;
        Self { lease_ms, promise_ms, drift_ppm: 500, heartbeat_ms: lease_ms / 4, ..Self::NONE }
    }

    /// Whether the constants are in their ranges and fit each other.
    #[must_use]
    pub fn are_valid(&self) -> bool {
        (200..=self.promise_ms).contains(&self.lease_ms)
            && self.promise_ms <= PROMISE_MS_MAX
            && (1..=100_000).contains(&self.drift_ppm)
            && (20..=self.lease_ms / 4).contains(&self.heartbeat_ms)
            && matches!(self.voters, 0 | 1 | 3 | 5 | 7)
            && matches!(self.claim_lease_ms, None | Some(0 | 3_000..=3_600_000))
    }

    /// The lease, `L`.
    #[must_use]
    pub const fn lease(&self) -> Duration {
        Duration::from_millis(self.lease_ms as u64)
    }

    /// The longest promise, `P`.
    #[must_use]
    pub const fn promise(&self) -> Duration {
        Duration::from_millis(self.promise_ms as u64)
    }

    /// The time between two heartbeats.
    #[must_use]
    pub fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.heartbeat_ms.min(1_000).into())
    }

    /// The time between the turns of two voters in an election: the longest heartbeat that the lease allows. It has to
    /// exceed the way of a datagram, or both voters would be candidates at once.
    pub(crate) fn turn(&self) -> Duration {
        Duration::from_millis((self.lease_ms / 4).min(1_000).into())
    }

    /// How long a node waits for the next step of another one: the lease, but 4 s at most.
    pub(crate) fn patience(&self) -> Duration {
        self.turn().times(4)
    }

    /// How wide the window of a [bounded clock](crate::Config::require_clock) may be, in nanoseconds: half a lease.
    /// While the window is wider, the node acts as if it had no bounded clock.
    #[must_use]
    pub fn widest_window_ns(&self) -> u64 {
        u64::from(self.lease_ms) * 1_000_000 / 2
    }

    /// A time that is over on this node's clock before `span` is over on any other, even if this clock is slow and
    /// the other one fast.
    #[must_use]
    pub fn shortened(&self, span: Duration) -> Duration {
        let shortened = span.scale(MILLION - self.drift_ppm, MILLION + self.drift_ppm);
        Duration::from_micros(shortened.as_micros().saturating_sub(READINGS_US))
    }

    /// A time that is over on this node's clock after `span` is over on every other.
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

/// New values for some of the [`Constants`]; `None` leaves one as it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// See [`Constants::lease_ms`].
    pub lease_ms: Option<u32>,
    /// See [`Constants::promise_ms`].
    pub promise_ms: Option<u32>,
    /// See [`Constants::drift_ppm`].
    pub drift_ppm: Option<u32>,
    /// See [`Constants::heartbeat_ms`].
    pub heartbeat_ms: Option<u32>,
    /// See [`Constants::voters`].
    pub voters: Option<u8>,
}

impl Changes {
    /// The constants with these changes. They may be [invalid](Constants::are_valid).
    #[must_use]
    pub fn apply_to(&self, constants: &Constants) -> Constants {
        Constants {
            lease_ms: self.lease_ms.unwrap_or(constants.lease_ms),
            promise_ms: self.promise_ms.unwrap_or(constants.promise_ms),
            drift_ppm: self.drift_ppm.unwrap_or(constants.drift_ppm),
            heartbeat_ms: self.heartbeat_ms.unwrap_or(constants.heartbeat_ms),
            voters: self.voters.unwrap_or(constants.voters),
            claim_lease_ms: constants.claim_lease_ms,
        }
    }
}
