//! Handles the timers of membership, and starts protocol periods and gossip.

use super::incarnation::State;
use super::row::{Flags, Slot};
use super::swim::{Phase, Swim};
use super::timers::Timer;
use crate::event::Event;
use crate::limits::{GOSSIP_FANOUT, HEALTH_MAX};
use crate::time::{Duration, Instant};

/// A node is isolated if it has received nothing from other members for this many periods. Challenges do not count: see
/// [`Event::Isolated`].
const ISOLATED_PERIODS: u32 = 10;
/// How many members one gossip tick checks for missing details, at most.
const DETAILS_CHECKED: usize = 64;
/// How many members one gossip tick asks for their details, at most.
const DETAILS_REQUESTED: usize = 3;

impl<const N: usize> Swim<N> {
    /// See [`Node::poll_timeout`](crate::Node::poll_timeout).
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        if !self.is_running() {
            return None;
        }
        let rows = self.table.first_deadline().map_or(Instant::FAR_FUTURE, |(due, _)| due);
        let own = self
            .timers
            .next()
            .min(self.relays.poll_timeout())
            .min(self.reconciliation.poll_timeout());
        Some(rows.min(own)).filter(|due| *due < Instant::FAR_FUTURE)
    }

    /// See [`Node::handle_timeout`](crate::Node::handle_timeout).
    pub fn handle_timeout(&mut self, now: Instant) {
        self.now = now;
        let Some(due) = self.poll_timeout().filter(|due| *due <= self.now) else { return };
        if self.now.since(due) > self.setup.period {
            self.handle_pause(self.now.since(due));
        }
        if self.timers.take(Timer::Linger, self.now) {
            self.finish_leaving();
            return;
        }
        if self.timers.take(Timer::Probe, self.now) {
            self.handle_probe_timeout();
        }
        if let Some(due) = self.timers.get(Timer::Period).filter(|due| *due <= self.now) {
            self.start_period();
            self.start_probe(due);
        }
        if self.timers.take(Timer::Gossip, self.now) {
            self.start_gossip();
        }
        if self.timers.take(Timer::Join, self.now) {
            self.contact_seeds();
        }
        if self.timers.take(Timer::Reconnect, self.now) {
            self.reconnect();
        }
        if self.timers.take(Timer::NoAnswer, self.now) {
            self.report_no_answer();
        }
        self.relays.handle_timeout(self.now, self.setup.period);
        self.handle_pull_timeouts();
        // The deadlines of the rows come last: a probe that fails above can shorten a suspicion so much that it ends at
        // once.
        while let Some((deadline, slot)) = self.table.first_deadline() {
            if deadline > self.now {
                break;
            }
            self.handle_row_timeout(slot);
        }
    }

    /// The driver has called this node more than a period late. The node may have missed answers, so it gives the other
    /// members more time.
    fn handle_pause(&mut self, pause: Duration) {
        // A node that leaves could tell nobody during the pause. If it stopped now, the members would see it fail.
        if let Some(end) = self.timers.get(Timer::Linger) {
            self.timers.set(Timer::Linger, end + pause);
        }
        self.change_health(HEALTH_MAX, 0);
        self.health.slow_at = Some(self.now);
        if self.setup.lifeguard {
            // The pause does not count towards `ISOLATED_PERIODS`.
            self.health.last_received = self.health.last_received.map(|_| self.now);
        }
    }

    fn start_period(&mut self) {
        self.introductions.hellos = 0;
        if self.reconciliation.partial_until.is_some_and(|until| until <= self.now)
            && self.table.has_room()
        {
            self.reconciliation.partial_until = None;
            self.notices.report(Event::Partial(false));
        }
        let silent_since = self.health.last_received.unwrap_or(self.setup.started);
        let silent = self.now.since(silent_since) > self.setup.period.times(ISOLATED_PERIODS);
        let knows_others = self.has_live_peers() || self.table.count(State::Failed) > 0;
        if silent && knows_others && !self.health.is_isolated {
            self.health.is_isolated = true;
            self.notices.report(Event::Isolated);
        }
        self.health.is_isolated &= knows_others;
        self.start_gossip_timer();
    }

    fn start_gossip(&mut self) {
        let len = self.table.order.len();
        if len == 0 {
            return;
        }
        if self.phase == Phase::Leaving && !self.table.has_news(Slot::OWN) {
            self.finish_leaving();
            return;
        }
        if !self.table.news.is_empty() {
            self.gossip.datagrams_left = len.min(GOSSIP_FANOUT) as u8;
            self.gossip.first_receiver = self.random.rng.below(len as u32);
        }
        if self.gossip.details_after <= self.now && !self.is_leaving() {
            self.request_missing_details();
        }
        self.start_gossip_timer();
    }

    /// Searches the table for members whose details are unknown, and asks each of them for its details, at most once a
    /// period. The next call goes on where this one stops.
    fn request_missing_details(&mut self) {
        let mut requested = 0;
        for _ in 0..DETAILS_CHECKED {
            let Some(slot) = self.table.row_in_probe_order(usize::from(self.gossip.details_at))
            else {
                self.gossip.details_at = 0;
                let again = self.gossip.details_missing;
                self.gossip.details_missing = false;
                self.gossip.details_after =
                    if again { self.now + self.setup.period } else { Instant::FAR_FUTURE };
                return;
            };
            self.gossip.details_at += 1;
            if self.row(slot).flags.has(Flags::DETAILS_KNOWN) {
                continue;
            }
            self.gossip.details_missing = true;
            // If another search begins in the same period, `ASKED` prevents a second request to this member.
            let row = self.row_in_this_period(slot);
            if row.flags.has(Flags::ASKED) {
                continue;
            }
            row.flags.set(Flags::ASKED);
            self.queue_datagram(slot, Flags::REQUEST_DETAILS);
            requested += 1;
            if requested == DETAILS_REQUESTED {
                return;
            }
        }
    }
}
