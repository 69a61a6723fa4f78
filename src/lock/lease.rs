//! Rule 2 of `docs/locks.md`: how long a lease lasts for its holder, and for the leader.
//!
//! The holder and the leader each count the lease on their own clocks. The lease ends for the holder first, so the
//! leader never grants the lock to another node too early.
//!
//! A node with a bounded clock counts the lease on two clocks: the monotonic one and the bounded one. For the holder,
//! the lease ends as soon as it has ended on one of them ([`LeaseEnd`]). For the leader, it ends when it has ended on
//! both ([`Promise`]). So if both nodes have bounded clocks, the lock has only one holder at a time, even if the
//! bounded clocks are wrong, or the monotonic ones.

use serde::{Deserialize, Serialize};

use super::{Rule, Rules};
use crate::council::{Constants, LeaseEnd, Now, Promise};
use crate::time::{Duration, Instant, TimeWindow};

/// `T`: how long a lease lasts after it was granted or renewed.
pub const LEASE: Duration = Duration::from_secs(5);

const LEASE_NS: i64 = LEASE.as_micros() as i64 * 1_000;

/// A window of true time that is wider than this is ignored, because it would shorten the lease too much.
const WIDEST_NS: u64 = LEASE_NS as u64 / 4;

/// When a node sent a request, on its own clocks. The answer repeats this stamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// The life in which the node sent the request. In a later life, the node may have another clock, so `sent` has no
    /// meaning there.
    pub(super) life: u32,
    #[serde(rename = "sent_us")]
    pub(super) sent: Instant,
    /// The earliest true time at which the node can have sent the request, in Unix nanoseconds; 0 = unknown.
    pub(super) earliest_ns: u64,
}

impl Stamp {
    pub(super) const NONE: Self = Self { life: 0, sent: Instant::ZERO, earliest_ns: 0 };

    pub(super) fn new(life: u32, now: &Now) -> Self {
        let earliest_ns = window(now).map_or(0, |it| it.earliest_ns().cast_unsigned());
        Self { life, sent: now.mono, earliest_ns }
    }

    /// When the lease ends for the holder. `length` is how long it lasts on the holder's monotonic clock.
    pub(super) fn lease_end(&self, length: Duration) -> LeaseEnd {
        let true_ns = if self.earliest_ns == 0 {
            0
        } else {
            self.earliest_ns.cast_signed().saturating_add(LEASE_NS)
        };
        LeaseEnd { true_ns, mono: self.sent + length }
    }
}

/// How long a lease lasts on the holder's monotonic clock.
pub(super) fn lease_time_for_holder(constants: &Constants, rules: Rules) -> Duration {
    if rules.contains(Rule::AllowForDrift) { constants.shortened(LEASE) } else { LEASE }
}

pub(super) fn is_held(end: &LeaseEnd, now: &Now, rules: Rules) -> bool {
    end.is_ahead(&usable(now, rules))
}

/// How much time certainly remains until the lease ends for the holder.
pub(super) fn remaining_time(end: &LeaseEnd, now: &Now) -> Duration {
    let mono = end.mono.since(now.mono);
    match usable(now, Rules::ALL).window {
        Some(window) if end.true_ns != 0 => {
            let true_ns = end.true_ns.saturating_sub(window.latest_ns()).max(0);
            mono.min(Duration::from_micros(true_ns as u64 / 1_000))
        }
        _ => mono,
    }
}

/// When a lease that is granted or renewed at `now` ends for the leader.
pub(super) fn lease_end_for_leader(now: &Now, rules: Rules) -> Promise {
    let divisor = if rules.contains(Rule::KeepWholeLease) { 1 } else { 2 };
    let true_ns =
        usable(now, rules).window.map_or(0, |w| w.latest_ns().saturating_add(LEASE_NS / divisor));
    Promise { true_ns, until: now.mono + LEASE.scale(1, divisor as u32) }
}

/// When the leader has to check the lease again; `None` if the lease is over.
///
/// A wrong bounded clock may never reach the end of the lease. So the leader waits for at most `T` after the lease has
/// ended on the monotonic clock.
pub(super) fn leader_waits_until(end: &Promise, now: &Now, rules: Rules) -> Option<Instant> {
    let rest_ns = |window: TimeWindow| end.true_ns.saturating_sub(window.earliest_ns());
    let rest_us = match usable(now, rules).window.map(rest_ns) {
        Some(rest_ns @ 0..) => rest_ns as u64 / 1_000 + 1,
        _ => 0,
    };
    let over_at = (now.mono + Duration::from_micros(rest_us)).clamp(end.until, end.until + LEASE);
    (now.mono < over_at).then_some(over_at)
}

fn window(now: &Now) -> Option<TimeWindow> {
    now.window.filter(|window| window.width_ns() <= WIDEST_NS && window.earliest_ns() > 0)
}

fn usable(now: &Now, rules: Rules) -> Now {
    let window = if rules.contains(Rule::UseBothClocks) { window(now) } else { None };
    Now { mono: now.mono, window }
}
