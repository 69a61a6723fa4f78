//! Makes sure that an answer about the leader is still true when it is sent.
//!
//! The process may be paused after it has written an answer, and another node may lead by then. So the answer has a
//! [`Basis`]: the leadership that it relies on. Right before the server sends the answer, it checks whether this
//! leadership still lasts.

use midge::council::Now;
use midge::{Leadership, Validity};

use super::Api;
use super::endpoints::Endpoint;
use crate::http::{Basis, Reply, Request};
use crate::sys::os;

/// A bit of [`Basis::kind`]. If this bit is 0, this node leads, and `kind` is its fencing token.
///
/// If the bit is 1, the answer says that another node leads. The lower bits then count the disruptions: how often this
/// machine slept, was paused or was restored. If this number changes before the answer is sent, the answer may be
/// wrong.
const LED_BY_ANOTHER: u64 = 1 << 63;

impl<const N: usize> Api<'_, N> {
    /// Reads all clocks, and returns the Unix time in milliseconds. With a bounded clock, this is the earliest possible
    /// time.
    #[inline(never)]
    pub(crate) fn read_clocks(&mut self) -> u64 {
        let unix_ms = os::unix_ms();
        self.true_time.refresh(self.node);
        self.locks.follow_disruptions(self.true_time.disruptions());
        self.now = self.now.max(os::now());
        self.messages.follow_disruptions(self.true_time.disruptions());
        let window = self.true_time.window();
        window.map_or(unix_ms, |window| window.earliest_ns().max(0) as u64 / 1_000_000)
    }

    /// The last reading of the clocks.
    pub(crate) fn clocks(&self) -> Now {
        Now { mono: self.now, window: self.true_time.window() }
    }

    /// Monotonic milliseconds. They wrap after 49 days.
    pub(super) fn now_ms(&self) -> u32 {
        (self.now.as_micros() / 1_000) as u32
    }

    pub(crate) fn leadership(&self) -> Leadership {
        let Now { mono, window } = self.clocks();
        self.node.leader(mono, window)
    }

    /// If this node leads, makes its lease the basis of the answer. If the basis does not hold any more, the server
    /// calls the endpoint again. An endpoint that changes something must not run twice, so its answer gets no basis.
    pub(super) fn set_lease_as_basis(&self, request: &Request<'_>, reply: &mut Reply<'_>) {
        if Self::find_endpoint(request).is_some_and(Endpoint::only_reads)
            && let Leadership { term, valid: Validity::Yes(until), .. } = self.leadership()
        {
            reply.set_basis(Basis { kind: term.token(), until: until.mono });
        }
    }

    /// The [`Basis::kind`] of an answer that says that another node leads.
    pub(super) fn led_by_another(&self) -> u64 {
        LED_BY_ANOTHER | u64::from(self.true_time.disruptions())
    }

    pub(super) fn basis_holds(&mut self, basis: Basis) -> bool {
        let until = match self.leadership() {
            _ if basis.kind == self.led_by_another() => basis.until,
            // Heartbeats may have extended the lease since the answer was written.
            Leadership { term, valid: Validity::Yes(until), .. } if term.token() == basis.kind => {
                until.mono
            }
            _ => return false,
        };
        // The clock is read as late as possible, because nothing notices a pause after this line.
        self.now.max(os::now()) < until
    }
}
