//! The state machine [`Swim`]: its start and its end, its timers, and what the application and the other parts of the core
//! ask it.

use heapless::String;

use super::events::Notices;
use super::gossip::Gossip;
use super::introduce::Introductions;
use super::join::{DELAY_FIRST, Joining, ONE_HELLO};
use super::probe::{Health, Probing, Relays};
use super::random::Random;
use super::reconcile::Reconciliation;
use super::sealing::Rules;
use super::table::{Arrival, Flags, Row, Slot, Table};
use super::timers::{Timer, Timers};
use super::view::{ForgetError, Member, Stats, Status};
use crate::address::Address;
use crate::config::{Config, ConfigError, validate_tags};
use crate::event::Event;
use crate::incarnation::{Incarnation, State};
use crate::limits::{EPOCH_RUMOUR_END, HEALTH_MAX, NAME_BYTES};
use crate::names::has_room_for_own_texts;
use crate::reject::Reject;
use crate::seal::Envelope;
use crate::time::{Duration, Instant};
use crate::wire::{Mood, Token};

/// A node is isolated if it has received nothing from other members for this many periods. Challenges do not count: see
/// [`Event::Isolated`].
const ISOLATED_PERIODS: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    NotStarted,
    /// The node is a member, or is joining.
    Member,
    /// The node still answers other members.
    Leaving,
    /// The node ignores all input.
    Left,
}

/// Membership without a council. The member table has `N` rows.
///
/// Firmware that needs only membership can use this type instead of [`Node`](crate::Node). Its methods for membership
/// work like those of `Node`.
#[derive(Debug)]
#[repr(C)]
pub struct Swim<const N: usize> {
    /// The time of the current call.
    pub(super) now: Instant,
    pub(super) phase: Phase,
    pub(super) setup: Setup,
    pub(super) envelope: Envelope,
    pub(super) timers: Timers,
    pub(super) random: Random,
    pub(super) health: Health,
    pub(super) probing: Probing,
    pub(super) relays: Relays,
    pub(super) joining: Joining,
    pub(super) introductions: Introductions,
    pub(super) gossip: Gossip,
    pub(super) reconciliation: Reconciliation,
    /// The latest epoch that a live member has stated about itself.
    pub(super) latest_epoch: u64,
    pub(super) notices: Notices,
    pub(super) stats: Stats,
    pub(crate) rules: Rules,
    pub(super) table: Table<N>,
}

impl<const N: usize> Default for Swim<N> {
    fn default() -> Self {
        Self::EMPTY
    }
}

fn words(entropy: [u8; 32]) -> [u64; 4] {
    let (words, _) = entropy.as_chunks::<8>();
    let mut all = [0; 4];
    for (word, bytes) in all.iter_mut().zip(words) {
        *word = u64::from_le_bytes(*bytes);
    }
    all
}

/// Only `Swim::init` changes these settings.
#[derive(Debug)]
pub(super) struct Setup {
    started: Instant,
    pub(super) period: Duration,
    /// A node that leaves still answers for this long at most.
    linger: Duration,
    pub(super) lifeguard: bool,
    /// A random number for this life (this run) of the node. Another life at the same address has another number.
    pub(super) life: Token,
    /// The epoch from the configuration. The node's own row may have a later epoch, because a refutation can raise it.
    pub(super) epoch: u64,
}

impl Setup {
    pub(super) const NONE: Self = Self {
        started: Instant::ZERO,
        period: Duration::ZERO,
        linger: Duration::ZERO,
        lifeguard: false,
        life: Token([0; 4]),
        epoch: 0,
    };

    pub(super) fn new(config: &Config<'_>, life: Token, now: Instant) -> Self {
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

    pub(super) fn uptime(&self, now: Instant) -> Duration {
        now.since(self.started)
    }

    /// The present time in Unix milliseconds, if `epoch` is the true time of the start.
    pub(super) fn unix_ms(&self, now: Instant) -> u64 {
        self.epoch + self.uptime(now).as_millis()
    }

    /// The number of the present protocol period, counted from the start; it wraps.
    pub(super) fn period_number(&self, now: Instant) -> u16 {
        self.interval_number(now, self.period)
    }

    /// The same for intervals of this length.
    pub(super) fn interval_number(&self, now: Instant, length: Duration) -> u16 {
        (self.uptime(now).as_micros() / length.as_micros().max(1)) as u16
    }
}

impl<const N: usize> Swim<N> {
    /// A node before its start: it ignores all input. All bytes are zero, so a `static` of this type takes no space in
    /// the binary.
    pub const EMPTY: Self = Self {
        now: Instant::ZERO,
        phase: Phase::NotStarted,
        setup: Setup::NONE,
        envelope: Envelope::NONE,
        timers: Timers::EMPTY,
        random: Random::NONE,
        health: Health::GOOD,
        probing: Probing::NONE,
        relays: Relays::NONE,
        joining: Joining::NONE,
        introductions: Introductions::NONE,
        gossip: Gossip::NONE,
        reconciliation: Reconciliation::NONE,
        latest_epoch: 0,
        notices: Notices::NONE,
        stats: Stats::ZERO,
        rules: Rules::ALL,
        table: Table::EMPTY,
    };

    /// See [`Node::init`](crate::Node::init).
    pub fn init(
        &mut self,
        config: &Config<'_>,
        entropy: [u8; 32],
        seed: u64,
        now: Instant,
    ) -> Result<(), ConfigError> {
        config.validate(N)?;
        let [index_a, index_b, secret_a, secret_b] = words(entropy);
        self.reset((index_a, index_b));
        self.now = now;
        self.random = Random::new(seed, (secret_a, secret_b));
        // The hello credit begins at a random value, so that nodes that start together send hellos to failed members at
        // different times. This value comes from a clone of the generator, so `jitter` below uses the same random
        // number. This does no harm, because both values only spread the datagrams of the nodes over time.
        self.joining.hello_credit = self.random.rng.clone().below(ONE_HELLO);
        self.joining.delay = DELAY_FIRST;
        let life = self.random.draw_token();
        self.setup = Setup::new(config, life, now);
        self.envelope.set_cluster(config.cluster);
        self.introductions.may_repeat_incarnation = self.setup.epoch == 0;

        let incarnation = Incarnation { epoch: self.setup.epoch, refutation: 0 };
        // The table is empty and has at least one place, so this row gets slot 0.
        let _ = self.table.insert(&config.advertise, incarnation, State::Alive, self.now);
        let own = self.row_mut(Slot::OWN);
        own.id = config.id;
        own.life = Some(life);
        own.flags.set(Flags::DETAILS_KNOWN);
        self.table.set_texts(Slot::OWN, config.name, [config.tags, ""]);
        self.table.set_protocols(Slot::OWN, config.protocol_low, config.protocol_high);
        self.table.publish(Slot::OWN);

        // Nodes that start together probe at different times.
        let delay = self.random.jitter(self.setup.period);
        self.timers.set(Timer::Period, self.now + delay);
        self.timers.set(Timer::Reconnect, self.now + delay + self.setup.period);
        Ok(())
    }

    /// Resets each part in place: a new `Self` would put a large table on the stack.
    fn reset(&mut self, index_key: (u64, u64)) {
        self.table.reset(index_key);
        self.phase = Phase::Member;
        self.timers.clear_all();
        self.health = Health::GOOD;
        self.probing = Probing::NONE;
        self.relays = Relays::NONE;
        self.joining = Joining::NONE;
        self.introductions = Introductions::NONE;
        self.gossip = Gossip::NONE;
        self.reconciliation = Reconciliation::NONE;
        self.latest_epoch = 0;
        self.notices = Notices::NONE;
        self.stats = Stats::ZERO;
    }

    pub(crate) fn is_running(&self) -> bool {
        matches!(self.phase, Phase::Member | Phase::Leaving)
    }

    /// Whether the node is leaving or has left.
    pub(crate) fn is_leaving(&self) -> bool {
        matches!(self.phase, Phase::Leaving | Phase::Left)
    }

    #[inline(never)]
    pub(super) fn row(&self, slot: Slot) -> &Row {
        self.table.row(slot)
    }

    #[inline]
    pub(super) fn row_mut(&mut self, slot: Slot) -> &mut Row {
        self.table.row_mut(slot)
    }

    #[inline]
    pub(super) fn find(&self, address: &Address) -> Option<Slot> {
        self.table.find(address)
    }

    #[inline]
    pub(super) fn queue_datagram(&mut self, slot: Slot, reason: Flags) {
        self.table.queue_datagram(slot, reason);
    }

    pub(super) fn own_row(&self) -> &Row {
        self.row(Slot::OWN)
    }

    pub(crate) fn has_live_peers(&self) -> bool {
        self.table.order.len() > 0
    }

    /// Whether the member table is too small for the cluster.
    pub(crate) fn is_partial(&self) -> bool {
        self.reconciliation.partial_until.is_some()
    }

    /// Draws a new token that no other node can guess.
    pub(crate) fn draw_token(&mut self) -> Token {
        self.random.draw_token()
    }

    /// Call this if the node may have been restored from a snapshot. It may already have used the next tokens.
    pub(crate) fn skip_tokens(&mut self, now: Instant) {
        self.random.skip_tokens(now);
    }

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

    /// See [`Node::note_not_allowed`](crate::Node::note_not_allowed).
    pub fn note_not_allowed(&mut self) {
        let count = &mut self.stats.rejects[Reject::NotAllowed.index()];
        *count = count.wrapping_add(1);
    }

    /// See [`Node::note_other_family`](crate::Node::note_other_family).
    #[inline(never)]
    pub fn note_other_family(&mut self, address: Address) {
        let is_dead = self.find(&address).is_some_and(|slot| !self.row(slot).is_live());
        if !is_dead && !self.joining.seeds.contains(&address) {
            self.notices.report_rarely(self.now, Event::OtherFamily { address });
        }
    }

    /// See [`Node::leave`](crate::Node::leave).
    pub fn leave(&mut self, now: Instant) {
        self.now = now;
        if self.phase != Phase::Member {
            return;
        }
        let own = self.own_row().incarnation;
        self.table.change(Slot::OWN, own, State::Left, self.now);
        self.row_mut(Slot::OWN).flags.set(Flags::DETAILS_KNOWN);
        self.timers.clear_all();
        self.probing.probe.end();
        if self.table.order.len() == 0 || self.setup.linger == Duration::ZERO {
            self.finish_leaving();
            return;
        }
        self.phase = Phase::Leaving;
        self.timers.set(Timer::Linger, self.now + self.setup.linger);
        self.timers.set(Timer::Gossip, self.now);
        self.table.publish(Slot::OWN);
    }

    #[inline(never)]
    pub(super) fn finish_leaving(&mut self) {
        self.phase = Phase::Left;
        self.timers.clear_all();
        self.notices.report(Event::Left);
    }

    /// See [`Node::forget`](crate::Node::forget).
    pub fn forget(&mut self, now: Instant, address: Address) -> Result<(), ForgetError> {
        self.now = now;
        let slot = self.find(&address).ok_or(ForgetError::Unknown)?;
        let row = self.row(slot);
        // A live member cannot be marked as left. The exception is a member of the other address family (IPv4 or IPv6)
        // that this node has never heard from. This node does not probe such a member, so its row may stay live after
        // the member has crashed.
        if row.is_live() && !row.flags.has(Flags::OTHER_FAMILY) {
            return Err(ForgetError::Live);
        }
        if row.state != State::Left {
            self.change(slot, row.incarnation, State::Left);
        }
        // Gossip spreads the state `Left` even if it is not new, because another node may have missed it.
        self.publish(slot);
        Ok(())
    }

    /// Requests the details of a member, even if this node already has them. The answer shows that the member is alive.
    pub(crate) fn request_details(&mut self, address: Address) {
        if let Some(slot) = self.find(&address).filter(|slot| *slot != Slot::OWN) {
            self.queue_datagram(slot, Flags::REQUEST_DETAILS);
        }
    }

    /// Sets what each datagram says about the end of this node.
    pub(crate) fn set_mood(&mut self, mood: Mood) {
        self.row_mut(Slot::OWN).mood = mood;
    }

    pub(crate) fn set_id(&mut self, now: Instant, id: u64) {
        self.now = now;
        let own = self.row_mut(Slot::OWN);
        own.id = id;
        let next = own.incarnation.next();
        if self.phase == Phase::Member {
            self.set_incarnation(next);
        }
    }

    /// See [`Node::set_tags`](crate::Node::set_tags).
    pub fn set_tags(&mut self, now: Instant, tags: &str) -> Result<(), ConfigError> {
        self.now = now;
        validate_tags(tags)?;
        match self.phase {
            Phase::NotStarted => return Err(ConfigError::NotStarted),
            Phase::Leaving | Phase::Left => return Err(ConfigError::Leaving),
            Phase::Member => {}
        }
        // The name is copied, because `set_texts` may move the stored one to make room for the tags.
        let name = self.view(Slot::OWN, self.own_row()).name;
        let name = String::<NAME_BYTES, u8>::try_from(name).unwrap_or_default();
        if self.table.has_texts(Slot::OWN, &name, [tags, ""]) {
            return Ok(());
        }
        if !has_room_for_own_texts(N, &name, tags) {
            return Err(ConfigError::Tags);
        }
        self.set_texts(Slot::OWN, &name, [tags, ""]);
        let next = self.own_row().incarnation.next();
        self.set_incarnation(next);
        Ok(())
    }

    /// See [`Node::has_left`](crate::Node::has_left).
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.phase == Phase::Left
    }

    /// When the last datagram of a member arrived. `None` if it was a challenge, which does not show that the member
    /// reaches this node's advertised address. After a restart of the member, the result is also `None` until its new
    /// details arrive: the member table may still contain its old node id, and callers would take the datagram for one
    /// from the node with that id.
    pub(crate) fn last_received(&self, address: Address) -> Option<Instant> {
        let row = self.row(self.find(&address)?);
        row.last_received.filter(|_| row.life.is_some()).map(Arrival::instant)
    }

    /// The node id of a member. `None` until this node has the details of the member's present incarnation: the member
    /// table may still contain an earlier id. Only the member itself sends its details.
    pub(crate) fn present_id(&self, address: Address) -> Option<u64> {
        let row = self.row(self.find(&address)?);
        row.flags.has(Flags::DETAILS_KNOWN).then_some(row.id)
    }

    pub(crate) fn uptime(&self, now: Instant) -> Duration {
        self.setup.uptime(now)
    }

    pub(crate) const fn period(&self) -> Duration {
        self.setup.period
    }

    /// See [`Node::members`](crate::Node::members).
    pub fn members(&self, first: usize) -> impl Iterator<Item = (usize, Member<'_>)> {
        self.table.rows_from(first).map(|(slot, row)| (slot.index(), self.view(slot, row)))
    }

    /// See [`Node::member_states`](crate::Node::member_states).
    pub(crate) fn member_states(&self) -> impl Iterator<Item = (Address, State, Incarnation)> {
        self.table.rows_from(0).map(|(_, row)| (row.address, row.state, row.incarnation))
    }

    /// The live members with this node id. It reads the names and tags of no other members.
    pub(crate) fn live_members_with_id(&self, id: u64) -> impl Iterator<Item = Member<'_>> {
        let rows = self.table.rows_from(0).filter(move |(_, row)| row.id == id && row.is_live());
        rows.map(|(slot, row)| self.view(slot, row))
    }

    /// See [`Node::member`](crate::Node::member).
    #[must_use]
    pub fn member(&self, address: Address) -> Option<Member<'_>> {
        let slot = self.find(&address)?;
        Some(self.view(slot, self.row(slot)))
    }

    /// See [`Node::status`](crate::Node::status).
    #[must_use]
    #[inline(never)]
    pub fn status(&self) -> Status<'_> {
        Status {
            cluster: self.envelope.cluster(),
            own: self.view(Slot::OWN, self.own_row()),
            alive: self.table.count(State::Alive),
            suspect: self.table.count(State::Suspect),
            failed: self.table.count(State::Failed),
            left: self.table.count(State::Left),
            capacity: N as u32,
            partial: self.is_partial(),
            health: self.health.score,
            digest: self.table.digest(),
            joined: self.has_joined(),
            isolated: self.health.is_isolated,
            leaving: self.is_leaving(),
            period_ms: self.setup.period.as_millis() as u32,
            protocol: self.table.protocol().max(self.own_row().protocol_low),
            seeds: &self.joining.seeds,
        }
    }

    /// See [`Node::lacks_locks`](crate::Node::lacks_locks).
    #[must_use]
    pub fn lacks_locks(&self, address: Address) -> bool {
        self.member(address).is_some_and(|it| it.refuses_locks())
    }

    pub(crate) fn own_member(&self) -> Member<'_> {
        self.view(Slot::OWN, self.own_row())
    }

    /// The other live member with this place in the order of probes, which is random.
    pub(crate) fn live_peer(&self, at: usize) -> Option<Member<'_>> {
        self.table.row_in_probe_order(at).map(|slot| self.view(slot, self.row(slot)))
    }

    /// How many other members are live.
    pub(crate) fn peer_count(&self) -> usize {
        self.table.order.len()
    }

    /// All other live members.
    pub(crate) fn live_peers(&self) -> impl Iterator<Item = Member<'_>> {
        (0..self.peer_count()).filter_map(|at| self.live_peer(at))
    }

    /// When the state of a member has last changed.
    pub(crate) fn last_change(&self, address: Address) -> Option<Instant> {
        self.row_at(address).map(|row| row.since)
    }

    /// Whether a member has said that it stops or leaves.
    pub(crate) fn is_going(&self, address: Address) -> bool {
        self.row_at(address).is_some_and(|row| !row.mood.stays())
    }

    /// Whether a member is known not to speak this protocol.
    pub(crate) fn lacks(&self, address: Address, protocol: u8) -> bool {
        self.row_at(address).is_some_and(|row| {
            row.protocol_high != 0 && !(row.protocol_low..=row.protocol_high).contains(&protocol)
        })
    }

    /// Whether the details of a member are from this very run of this node.
    pub(crate) fn has_own_life(&self, address: Address) -> bool {
        self.row_at(address).is_some_and(|row| row.life == Some(self.setup.life))
    }

    fn row_at(&self, address: Address) -> Option<&Row> {
        self.find(&address).map(|slot| self.row(slot))
    }

    /// How many members are live. This node counts until it leaves.
    pub(crate) fn live_count(&self) -> u32 {
        self.table.live_count()
    }

    /// See [`Node::stats`](crate::Node::stats).
    #[must_use]
    #[inline(never)]
    pub fn stats(&self) -> Stats {
        let mut stats = self.stats;
        stats.rtt_us = self.probing.round_trip.smoothed_us();
        stats.events_lost = self.table.events_lost;
        stats
    }

    #[inline(never)]
    pub(super) fn view(&self, slot: Slot, row: &Row) -> Member<'_> {
        let (name, tags) = self.table.texts(slot);
        Member {
            address: row.address,
            state: row.state,
            incarnation: row.incarnation,
            id: row.id,
            // Both were stored as valid UTF-8.
            name: str::from_utf8(name).unwrap_or_default(),
            tags: str::from_utf8(tags).unwrap_or_default(),
            rtt_us: row.rtt_us,
            own: slot == Slot::OWN,
        }
    }
}
