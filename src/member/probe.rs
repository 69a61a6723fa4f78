//! The probe cycle: a ping, then pings through helpers, then a suspicion (SWIM section 3.1, Lifeguard section IV-A). Also
//! this node's health, and the pings that it relays for others.

use super::introduce::Reply;
use super::swim::Swim;
use super::table::{Flags, Slot};
use super::timers::Timer;
use crate::address::Address;
use crate::incarnation::State;
use crate::limits::{HEALTH_MAX, HELPERS, RELAYS};
use crate::seal::Sealing;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, PingReq, Token, kind};

/// How many failed probes this node remembers, to recognise late answers.
pub(super) const REMEMBERED: usize = 8;

/// The time-out of pings until a round trip has been measured.
const TIMEOUT_FIRST: Duration = Duration::from_millis(200);
const TIMEOUT_MIN: Duration = Duration::from_millis(100);

/// The worst health score that missing answers alone can cause. They do not prove that this node is slow, because the
/// other members may have crashed.
const HEALTH_OF_SILENCE: u8 = 2;

#[derive(Debug)]
pub(super) struct Health {
    /// Lifeguard's local health multiplier; 0 is good.
    pub(super) score: u8,
    /// When this node last received a late answer, or woke up from a pause.
    pub(super) slow_at: Option<Instant>,
    /// The last period in which this node's health got worse because others suspected it.
    pub(super) suspected_period: Option<u16>,
    /// When this node last received a datagram from a member, or a refusal from a seed. Challenges do not count. After
    /// a pause of this node, this is the end of the pause, so that the pause does not count as silence of the members.
    pub(super) last_received: Option<Instant>,
    /// The sender of the last datagram that was not a challenge.
    pub(super) last_sender: Option<Slot>,
    /// Whether this node has reported that no member answers, and has received no answer since.
    pub(super) is_isolated: bool,
}

impl Health {
    pub(super) const GOOD: Self = Self {
        score: 0,
        slow_at: None,
        suspected_period: None,
        last_received: None,
        last_sender: None,
        is_isolated: false,
    };

    pub(super) fn change(&mut self, worse: u8, better: u8) {
        let score = self.score.saturating_sub(better).saturating_add(worse);
        self.score = score.min(HEALTH_MAX);
    }

    /// Extends a time-out. The worse this node's health is, the longer it waits for others.
    pub(super) fn stretch(&self, span: Duration) -> Duration {
        span.times(u32::from(self.score) + 1)
    }
}

#[derive(Debug)]
pub(super) struct Probing {
    pub(super) probe: Probe,
    /// Whether the last probe has failed.
    pub(super) has_last_probe_failed: bool,
    /// See [`Swim::watch`](crate::Swim::watch).
    leader: Address,
    doubts_leader: bool,
    pub(super) round_trip: RoundTrip,
    /// The numbers of the probes that failed most recently. If an answer to one of them still arrives, this node or its
    /// network is slow.
    failed: [Option<Token>; REMEMBERED],
    next_failed: u8,
}

impl Probing {
    pub(super) const NONE: Self = Self {
        probe: Probe::NONE,
        has_last_probe_failed: false,
        leader: Address::NONE,
        doubts_leader: false,
        round_trip: RoundTrip::UNKNOWN,
        failed: [None; REMEMBERED],
        next_failed: 0,
    };

    fn record_failure(&mut self) {
        self.has_last_probe_failed = true;
        self.failed[usize::from(self.next_failed) % REMEMBERED] = Some(self.probe.number);
        self.next_failed = self.next_failed.wrapping_add(1);
    }

    /// Returns `true` if `number` comes from a late answer to a failed probe. Only the first late answer to each probe
    /// counts.
    fn take_failed_probe(&mut self, number: Token) -> bool {
        // The target answers with the number of the probe, and a helper with the converted number.
        let numbers = [Some(number), Some(convert_number(number))];
        let probe = self.failed.iter_mut().find(|failed| numbers.contains(failed));
        probe.is_some_and(|probe| probe.take().is_some())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Idle,
    /// The target was pinged.
    Direct,
    /// No ack came in time. This node pings the target again, and asks helpers to ping it, too.
    Indirect,
}

#[derive(Debug)]
pub(super) struct Probe {
    pub(super) stage: Stage,
    pub(super) target: Address,
    /// The number in this node's pings, and in the target's acks.
    pub(super) number: Token,
    ping_queued: bool,
    /// When the first ping was sent, to measure the round trip. `None` if the datagram also had a hello: the target
    /// sends a challenge before the ack, so the ack takes longer.
    pub(super) sent: Option<Instant>,
    pub(super) helpers: [Address; HELPERS],
    helper_count: u8,
    /// Bit `i`: the request to helper `i` waits to be sent.
    requests_queued: u8,
    /// Bit `i`: helper `i` has sent a nack.
    nacked: u8,
    /// When the second ping times out. The probe does not fail earlier, even if all helpers have sent nacks.
    second_ping_until: Instant,
}

/// Converts the number of a probe's pings to the number of its requests to helpers, or back. An ack with the number of
/// the pings proves that it comes from the target, so the acks of helpers must have another number.
const fn convert_number(Token([first, others @ ..]): Token) -> Token {
    let [second, third, fourth] = others;
    Token([first ^ 1, second, third, fourth])
}

impl Probe {
    pub(super) const NONE: Self = Self {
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

    pub(super) fn request_number(&self) -> Token {
        convert_number(self.number)
    }

    #[inline(never)]
    pub(super) fn end(&mut self) {
        *self = Self::NONE;
    }

    #[inline(never)]
    pub(super) fn start(&mut self, target: &Address, number: Token) {
        self.stage = Stage::Direct;
        self.target = *target;
        self.number = number;
        self.ping_queued = true;
    }

    #[inline(never)]
    fn add_helper(&mut self, helper: &Address) {
        if let Some(place) = self.helpers.get_mut(usize::from(self.helper_count)) {
            *place = *helper;
            self.requests_queued |= 1 << self.helper_count;
            self.helper_count += 1;
        }
    }
}

/// The smoothed round trip and its variation (RFC 6298 section 2).
#[derive(Debug)]
pub(super) struct RoundTrip {
    smoothed_us: u32,
    variation_us: u32,
}

impl RoundTrip {
    const UNKNOWN: Self = Self { smoothed_us: 0, variation_us: 0 };

    pub(super) const fn smoothed_us(&self) -> u32 {
        self.smoothed_us
    }

    fn measure(&mut self, sample_us: u32) {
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
    pub(super) fn timeout(&self, period: Duration) -> Duration {
        let wanted = if self.smoothed_us == 0 {
            TIMEOUT_FIRST
        } else {
            Duration::from_micros(u64::from(self.smoothed_us) + 4 * u64::from(self.variation_us))
        };
        wanted.max(TIMEOUT_MIN).min(period.scale(1, 2))
    }
}

/// The progress of a relay. The ping goes to the target. The ack or nack goes to the requester.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RelayStage {
    Free,
    PingQueued,
    /// The ping was sent, and the target has not answered yet.
    Waiting,
    AckQueued,
    NackQueued,
    /// The nack was sent. For one period, this node remembers that the target has not answered.
    Missed,
}

#[derive(Clone, Copy, Debug)]
struct Relay {
    stage: RelayStage,
    requester: Address,
    /// The number of the `ping-req`. The ack or nack to the requester repeats it.
    request_number: Token,
    target: Address,
    /// The number of this node's ping to the target.
    number: Token,
    /// When the target's time to answer ends. After a time-out: when this node forgets that the target has not
    /// answered.
    deadline: Instant,
}

impl Relay {
    const FREE: Self = Self {
        stage: RelayStage::Free,
        requester: Address::NONE,
        request_number: Token([0; 4]),
        target: Address::NONE,
        number: Token([0; 4]),
        deadline: Instant::ZERO,
    };

    /// Takes the queued section, and returns its receiver, type and number.
    fn take_queued(&mut self) -> Option<(Address, u8, Token)> {
        let (next, queued) = match self.stage {
            RelayStage::PingQueued => (RelayStage::Waiting, (self.target, kind::PING, self.number)),
            RelayStage::AckQueued => {
                (RelayStage::Free, (self.requester, kind::ACK, self.request_number))
            }
            RelayStage::NackQueued => {
                (RelayStage::Missed, (self.requester, kind::NACK, self.request_number))
            }
            RelayStage::Free | RelayStage::Waiting | RelayStage::Missed => return None,
        };
        self.stage = next;
        Some(queued)
    }
}

#[derive(Debug)]
pub(super) struct Relays {
    places: [Relay; RELAYS],
    /// Whether a relay may have a section to send. If not, [`next_queued`](Self::next_queued) does not search.
    has_queued: bool,
}

impl Relays {
    pub(super) const NONE: Self = Self { places: [Relay::FREE; RELAYS], has_queued: false };

    /// Adds a request. The target has to answer within `wait`. If this node does not know the target, `wait` is `None`,
    /// and the requester gets a nack at once. Returns `false` if there is no room.
    pub(super) fn add(
        &mut self,
        now: Instant,
        requester: &Address,
        request: &PingReq,
        number: Token,
        wait: Option<Duration>,
    ) -> bool {
        // If no place is free, the request replaces one whose nack was already sent.
        let free = self.places.iter().position(|relay| relay.stage == RelayStage::Free);
        let missed = || self.places.iter().position(|relay| relay.stage == RelayStage::Missed);
        let Some(place) = free.or_else(missed).and_then(|at| self.places.get_mut(at)) else {
            return false;
        };
        let PingReq { number: request_number, target } = *request;
        *place = Relay {
            stage: if wait.is_some() { RelayStage::PingQueued } else { RelayStage::NackQueued },
            requester: *requester,
            request_number,
            target,
            number,
            deadline: now + wait.unwrap_or(Duration::ZERO),
        };
        self.has_queued = true;
        true
    }

    /// The requester gets an ack even after the nack, because the target may only be distant.
    pub(super) fn receive_ack(&mut self, from: &Address, number: Token) {
        for relay in &mut self.places {
            if relay.stage != RelayStage::Free && relay.number == number && relay.target == *from {
                relay.stage = RelayStage::AckQueued;
                self.has_queued = true;
            }
        }
    }

    /// If a target has not answered in time, queues a nack to the requester. For the time `remembered`, this node
    /// remembers that the target has not answered.
    pub(super) fn handle_timeout(&mut self, now: Instant, remembered: Duration) {
        for relay in self.places.iter_mut().filter(|relay| relay.deadline <= now) {
            match relay.stage {
                RelayStage::PingQueued | RelayStage::Waiting => {
                    relay.stage = RelayStage::NackQueued;
                    self.has_queued = true;
                    relay.deadline = now + remembered;
                }
                RelayStage::Missed => relay.stage = RelayStage::Free,
                RelayStage::Free | RelayStage::AckQueued | RelayStage::NackQueued => {}
            }
        }
    }

    /// Whether this node has recently relayed a ping to this member, and got no answer in time.
    pub(super) fn has_timed_out(&self, now: Instant, target: &Address) -> bool {
        self.places.iter().any(|relay| {
            let missed = matches!(relay.stage, RelayStage::NackQueued | RelayStage::Missed);
            missed && relay.target == *target && relay.deadline > now
        })
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        let timed = |relay: &&Relay| {
            matches!(relay.stage, RelayStage::PingQueued | RelayStage::Waiting | RelayStage::Missed)
        };
        let deadlines = self.places.iter().filter(timed).map(|relay| relay.deadline);
        deadlines.fold(Instant::FAR_FUTURE, Instant::min)
    }

    /// The number of a relayed ping that this address has not answered yet.
    pub(super) fn pending(&self, to: &Address) -> Option<Token> {
        let waiting = |r: &&Relay| r.stage == RelayStage::Waiting && r.target == *to;
        self.places.iter().find(waiting).map(|relay| relay.number)
    }

    /// Takes the next queued section, and returns its receiver, type and number.
    pub(super) fn next_queued(&mut self) -> Option<(Address, u8, Token)> {
        if !self.has_queued {
            return None;
        }
        let next = self.places.iter_mut().find_map(Relay::take_queued);
        self.has_queued = next.is_some();
        next
    }
}

impl<const N: usize> Swim<N> {
    /// The time-out of a ping while this node's health is good.
    fn ping_timeout(&self) -> Duration {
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

    pub(super) fn receive_ping_request(&mut self, requester: &Address, request: &PingReq) {
        if request.target == self.own_row().address || request.target == *requester {
            return;
        }
        // This node pings only members that it knows. For an unknown target, it sends a nack at once.
        let is_known = self.find(&request.target).is_some();
        let number = self.draw_token();
        // If the target does not answer within `wait`, this node sends a nack. The nack has to reach the requester
        // before the requester's period ends. So `wait` is 80% of the ping time-out, as in Lifeguard, but at most 40%
        // of a period.
        let wait = self.ping_timeout().scale(4, 5).min(self.setup.period.scale(2, 5));
        if !self.relays.add(self.now, requester, request, number, is_known.then_some(wait)) {
            self.stats.overflows = self.stats.overflows.wrapping_add(1);
        }
    }

    pub(super) fn encode_ping(&mut self, out: &mut Outgoing<'_>) -> bool {
        if !core::mem::take(&mut self.probing.probe.ping_queued) {
            return false;
        }
        let target = self.probing.probe.target;
        let Some(slot) = self.find(&target) else { return false };
        if self.needs_introduction(slot) {
            // The datagram of the hello also contains the ping. The target sends a challenge before the ack, so the
            // round trip is not measured.
            self.encode_hello(out, &target);
            return true;
        }
        let session = &self.row(slot).session;
        let is_plain = self.envelope.sealing() == Some(Sealing::Accept) && !session.is_known();
        if is_plain || session.key_offset != 0 {
            // The member may have the key in use by now. Then it answers this hello, and gets that key from then on.
            self.introduce_to(slot);
        }
        if self.probing.probe.stage == Stage::Direct {
            self.probing.probe.sent = Some(self.now);
        }
        self.start(out, &self.probing.probe.target, false, self.lacks_details(slot));
        out.builder.push_section(kind::PING, &self.probing.probe.number);
        self.encode_rumours(out, slot, true);
        true
    }

    pub(super) fn encode_relay(&mut self, out: &mut Outgoing<'_>) -> bool {
        let Some((to, kind, number)) = self.relays.next_queued() else { return false };
        self.start(out, &to, false, false);
        out.builder.push_section(kind, &number);
        if let Some(slot) = self.find(&to) {
            self.encode_rumours(out, slot, true);
        }
        true
    }

    pub(super) fn encode_ping_req(&mut self, out: &mut Outgoing<'_>) -> bool {
        while self.probing.probe.requests_queued != 0 {
            let at = self.probing.probe.requests_queued.trailing_zeros() as usize;
            self.probing.probe.requests_queued &= self.probing.probe.requests_queued - 1;
            let Some(to) = self.probing.probe.helpers.get(at) else { continue };
            let Some(slot) = self.find(to) else { continue };
            self.start(out, to, false, false);
            let probe = &self.probing.probe;
            let request = PingReq { number: probe.request_number(), target: probe.target };
            request.encode(&mut out.builder);
            self.encode_rumours(out, slot, true);
            return true;
        }
        false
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
