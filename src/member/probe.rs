//! The probe cycle: a ping, then pings through helpers, then a suspicion (SWIM section 3.1, Lifeguard section IV-A).

use super::incarnation::State;
use super::row::{Flags, Slot};
use super::state::introductions::Reply;
use super::state::probing::Stage;
use super::swim::Swim;
use super::timers::Timer;
use crate::address::Address;
use crate::limits::HELPERS;
use crate::time::{Duration, Instant};
use crate::wire::Token;

/// The worst health score that missing answers alone can cause. They do not prove that this node is slow, because the
/// other members may have crashed.
const HEALTH_OF_SILENCE: u8 = 2;

impl<const N: usize> Swim<N> {
    /// The time-out of a ping while this node's health is good.
    pub(super) fn ping_timeout(&self) -> Duration {
        self.probing.round_trip.timeout(self.setup.period)
    }

    /// The time-out of a ping, which is longer while this node's health is bad.
    pub(super) fn stretched_timeout(&self) -> Duration {
        self.health.stretch(self.ping_timeout())
    }

    /// Subtracts `better` from the health score, then adds `worse`. The best score is 0.
    #[inline(never)]
    pub(super) fn change_health(&mut self, worse: u8, better: u8) {
        if self.setup.lifeguard {
            self.health.change(worse, better);
        }
    }

    /// Pings the next member in the probe order, at the start of a protocol period. `due` is when this period should
    /// have started.
    pub(super) fn start_probe(&mut self, due: Instant) {
        // The next period begins one period after `due`, so that delays of the driver do not add up. After a long
        // delay, it begins one period after `self.now`, so that the ping gets its whole time-out.
        let period = self.health.stretch(self.setup.period);
        let (next, ping_until) = (due + period, self.now + self.stretched_timeout());
        self.timers.set(Timer::Period, if next > ping_until { next } else { self.now + period });
        self.timers.clear(Timer::Probe);
        self.probing.probe.end();
        let member =
            self.doubted_leader().or_else(|| self.table.next_to_probe(&mut self.random.rng));
        if member.is_none() {
            // Without other members, there are no acks to improve the health. So each period improves it.
            self.change_health(0, 1);
        }
        // A member whose address is of the other family (IPv4 or IPv6) is not pinged: this node may be unable to reach
        // it, so its silence would prove nothing.
        let member = member.filter(|slot| !self.row(*slot).flags.has(Flags::OTHER_FAMILY));
        let Some(slot) = member else { return };
        self.stats.probes = self.stats.probes.wrapping_add(1);
        let number = self.draw_token();
        self.probing.probe.start(&self.table.row(slot).address, number);
        self.timers.set(Timer::Probe, ping_until);
    }

    /// Names the leader, or `NONE`. If most members crash, its turn to be probed could come only after minutes.
    pub(crate) const fn watch(&mut self, leader: Address) {
        self.probing.leader = leader;
    }

    /// The leader, once after a probe to which no member has answered.
    fn doubted_leader(&mut self) -> Option<Slot> {
        core::mem::take(&mut self.probing.doubts_leader).then_some(())?;
        let slot = self.find(&self.probing.leader)?;
        (slot != Slot::OWN && self.row(slot).state == State::Alive).then_some(slot)
    }

    pub(super) fn handle_probe_timeout(&mut self) {
        match self.probing.probe.stage {
            Stage::Idle => {}
            Stage::Direct => self.start_indirect_probe(),
            Stage::Indirect => self.fail_probe(),
        }
    }

    /// Pings the target again, because a datagram may have been lost. Also asks helpers to ping the target. The first
    /// helper is the member from which this node has received the last datagram: it is most likely alive.
    fn start_indirect_probe(&mut self) {
        self.probing.probe.stage = Stage::Indirect;
        self.probing.probe.ping_queued = true;
        self.probing.probe.sent = None;
        self.add_helper_if_useful(self.health.last_sender);
        let len = self.table.order.len();
        let start = self.random.rng.below(len as u32) as usize;
        for step in 0..len.min(2 * HELPERS) {
            self.add_helper_if_useful(self.table.row_in_probe_order((start + step) % len));
        }
        // If the driver calls late, the period lasts longer, so that the second ping gets its whole time-out.
        let ping_until = self.now + self.stretched_timeout();
        let end_of_period = self.timers.get(Timer::Period).unwrap_or(self.now).max(ping_until);
        self.probing.probe.second_ping_until = ping_until;
        self.timers.set(Timer::Period, end_of_period);
        self.timers.set(
            Timer::Probe,
            if self.probing.probe.helper_count == 0 { ping_until } else { end_of_period },
        );
    }

    fn add_helper_if_useful(&mut self, slot: Option<Slot>) {
        let Some(slot) = slot else { return };
        let row = self.table.row(slot);
        // The member may have been removed from the table. Then its row is free, and `order_at` is 0.
        let alive = row.order_at != 0 && row.state == State::Alive;
        let (address, is_reachable) = (&row.address, alive && !row.flags.has(Flags::OTHER_FAMILY));
        if is_reachable
            && *address != self.probing.probe.target
            && !self.probing.probe.helpers.contains(address)
        {
            self.probing.probe.add_helper(address);
        }
    }

    pub(super) fn receive_ack(&mut self, from: &Address, number: Token) {
        let probe = &self.probing.probe;
        let is_expected = match probe.stage {
            Stage::Idle => false,
            _ if *from == probe.target => number == probe.number,
            Stage::Direct => false,
            Stage::Indirect => probe.helpers.contains(from) && number == probe.request_number(),
        };
        if !is_expected {
            self.handle_late_answer(number);
            return;
        }
        if *from == self.probing.probe.target
            && self.probing.probe.stage == Stage::Direct
            && let Some(sent) = self.probing.probe.sent
        {
            let sample_us = self.now.since(sent).as_micros().min(u64::from(u32::MAX / 8)) as u32;
            self.probing.round_trip.measure(sample_us);
            if let Some(slot) = self.find(from) {
                self.row_mut(slot).rtt_us = sample_us.max(1);
            }
        }
        self.probing.has_last_probe_failed = false;
        self.change_health(0, 1);
        self.end_probe();
    }

    /// A nack means that the helper got no answer either, or does not know the target.
    pub(super) fn receive_nack(&mut self, from: &Address, number: Token) {
        if self.probing.probe.stage != Stage::Indirect
            || number != self.probing.probe.request_number()
        {
            self.handle_late_answer(number);
            return;
        }
        let Some(at) = self.probing.probe.helpers.iter().position(|helper| helper == from) else {
            return;
        };
        self.probing.probe.nacked |= 1 << at;
        let all = self.probing.probe.nacked.count_ones() as u8 == self.probing.probe.helper_count;
        // After a nack from each helper, this node only waits for the answer to its second ping.
        if all && self.setup.lifeguard {
            if self.probing.probe.second_ping_until <= self.now {
                self.fail_probe();
            } else {
                self.timers.set(Timer::Probe, self.probing.probe.second_ping_until);
            }
        }
    }

    /// A late answer to a failed probe means that this node or its network is slow.
    fn handle_late_answer(&mut self, number: Token) {
        if self.probing.take_failed_probe(number) {
            self.health.slow_at = Some(self.now);
            self.change_health(1, 0);
        }
    }

    /// Suspects the target. If no helper has sent a nack, this node's health gets worse, because its own network may be
    /// the reason for the silence.
    ///
    /// This node also suspects the silent helpers if all were silent, or if at least two were and the previous probe
    /// had failed, too. After a crash of many members, it finds the dead ones with fewer probes this way.
    fn fail_probe(&mut self) {
        self.stats.probes_failed = self.stats.probes_failed.wrapping_add(1);
        let helper_count = self.probing.probe.helper_count;
        let silent = helper_count - self.probing.probe.nacked.count_ones() as u8;
        if silent < helper_count {
            self.change_health(0, 1);
        } else {
            self.probing.doubts_leader = true;
            let worse = helper_count.max(1);
            self.change_health(worse.min(HEALTH_OF_SILENCE.saturating_sub(self.health.score)), 0);
            // This node may send from a new address, at which it gets no challenges. The answer to a hello shows that.
            if !self.introductions.sends_advertised {
                let target = self.probing.probe.target;
                self.queue_reply(&target, u16::MAX, None, Reply::Hello { echo: None });
            }
        }
        let suspects_helpers = self.setup.lifeguard
            && (silent == helper_count || silent > 1 && self.probing.has_last_probe_failed);
        self.probing.record_failure();
        if let Some(slot) = self.find(&self.probing.probe.target) {
            self.suspect(slot);
            for at in 0..HELPERS {
                let Some(helper) = self.find(&self.probing.probe.helpers[at]) else { continue };
                if suspects_helpers && self.probing.probe.nacked >> at & 1 == 0 {
                    self.suspect(helper);
                } else {
                    // If this helper has just pinged the target without an answer, it can confirm the suspicion. So it
                    // has to learn of the suspicion at once.
                    self.queue_datagram(helper, Flags::SEND_NEWS);
                }
            }
        }
        self.end_probe();
    }

    pub(super) fn end_probe(&mut self) {
        self.probing.probe.end();
        self.timers.clear(Timer::Probe);
    }

    /// The number of the ping that the member at this address has not answered yet.
    pub(super) fn pending_ping(&self, to: &Address) -> Option<Token> {
        let pending = self.probing.probe.stage != Stage::Idle && self.probing.probe.target == *to;
        pending.then_some(self.probing.probe.number)
    }
}
