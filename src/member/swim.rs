//! The state machine of membership, [`Swim`]: its state, and its start.

use super::incarnation::{Incarnation, State};
use super::row::{Flags, Row, Slot};
use super::rules::Rules;
use super::state::gossip::Gossip;
use super::state::health::Health;
use super::state::introductions::Introductions;
use super::state::joining::{DELAY_FIRST, Joining, ONE_HELLO};
use super::state::notices::Notices;
use super::state::probing::Probing;
use super::state::random::Random;
use super::state::reconciliation::Reconciliation;
use super::state::relays::Relays;
use super::state::setup::Setup;
use super::suspicion;
use super::table::Table;
use super::timers::{Timer, Timers};
use super::view::Stats;
use crate::address::Address;
use crate::config::{Config, ConfigError};
use crate::seal::Envelope;
use crate::time::Instant;
use crate::wire::Token;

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

    /// Whether this node knows another live member, or has nobody to join: it has no seeds, and its application looks
    /// for none.
    pub(crate) fn has_joined(&self) -> bool {
        self.has_live_peers() || self.joining.seeds.is_empty() && !self.joining.is_seeking
    }

    /// Whether the member table is too small for the cluster.
    pub(crate) fn is_partial(&self) -> bool {
        self.reconciliation.partial_until.is_some()
    }

    /// How many times this node sends each rumour. The number rises with the number of members. If many nodes leave at
    /// once, most rumours reach only leaving nodes. So a leaving node also counts the members that have left, and sends
    /// each rumour more often.
    pub(crate) fn transmit_limit(&self) -> u8 {
        let left = if self.is_leaving() { self.table.count(State::Left) } else { 0 };
        suspicion::transmit_limit(self.table.live_count() + left)
    }

    /// Draws a new token that no other node can guess.
    pub(crate) fn draw_token(&mut self) -> Token {
        self.random.draw_token()
    }

    /// Call this if the node may have been restored from a snapshot. It may already have used the next tokens.
    pub(crate) fn skip_tokens(&mut self, now: Instant) {
        self.random.skip_tokens(now);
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
