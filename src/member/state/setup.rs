//! The settings that a node was started with.

use crate::config::Config;
use crate::limits::EPOCH_RUMOUR_END;
use crate::time::{Duration, Instant};
use crate::wire::Token;

/// Only `Swim::init` changes these settings.
#[derive(Debug)]
pub(crate) struct Setup {
    pub(crate) started: Instant,
    pub(crate) period: Duration,
    /// A node that leaves still answers for this long at most.
    pub(crate) linger: Duration,
    pub(crate) lifeguard: bool,
    /// A random number for this life (this run) of the node. Another life at the same address has another number.
    pub(crate) life: Token,
    /// The epoch from the configuration. The node's own row may have a later epoch, because a refutation can raise it.
    pub(crate) epoch: u64,
}

impl Setup {
    pub(crate) const NONE: Self = Self {
        started: Instant::ZERO,
        period: Duration::ZERO,
        linger: Duration::ZERO,
        lifeguard: false,
        life: Token([0; 4]),
        epoch: 0,
    };

    pub(crate) fn new(config: &Config<'_>, life: Token, now: Instant) -> Self {
        Self {
            started: now,
            period: Duration::from_millis(u64::from(config.period_ms)),
            linger: Duration::from_millis(u64::from(config.linger_ms)),
            lifeguard: config.lifeguard,
            life,
            // After a restart with the right time, the node could not refute a later epoch.
            epoch: if config.epoch < EPOCH_RUMOUR_END { config.epoch } else { 0 },
        }
    }

    pub(crate) fn uptime(&self, now: Instant) -> Duration {
        now.since(self.started)
    }

    /// The present time in Unix milliseconds, if `epoch` is the true time of the start.
    pub(crate) fn unix_ms(&self, now: Instant) -> u64 {
        self.epoch + self.uptime(now).as_millis()
    }

    /// The number of the present protocol period, counted from the start; it wraps.
    pub(crate) fn period_number(&self, now: Instant) -> u16 {
        self.interval_number(now, self.period)
    }

    /// The same for intervals of this length.
    pub(crate) fn interval_number(&self, now: Instant, length: Duration) -> u16 {
        (self.uptime(now).as_micros() / length.as_micros().max(1)) as u16
    }
}
