//! The membership, the council and the clocks of a node. All other parts of the node use them.

use super::clock::Clock;
use super::hello_wait::HelloWait;
use super::links::Links;
use super::seed_wait::SeedWait;
use crate::address::Address;
use crate::config::{Config, ConfigError, node_id};
use crate::council::{Constants, Council, NOBODY, Now, Relation, Rules, Settings, Term, Voter};
use crate::member::{Member, State, Swim};
use crate::time::{Duration, Instant};
use crate::wire::Token;

/// After this node has met a member that knows a council, this node learns of the council within this time, even if one
/// datagram is lost.
pub(super) const INTRODUCTION_TIME: Duration = Duration::from_secs(1);

/// A node whose timers run this much later than planned was paused. It may have missed datagrams.
pub(super) const PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Protocols<const N: usize> {
    pub(super) clock: Clock,
    pub(super) council: Council,
    pub(super) swim: Swim<N>,
    pub(super) seed_wait: SeedWait,
    pub(super) hello_wait: HelloWait,
    pub(super) links: Links,
}

impl<const N: usize> Protocols<N> {
    pub(super) const EMPTY: Self = Self {
        clock: Clock::EMPTY,
        council: Council::EMPTY,
        swim: Swim::EMPTY,
        seed_wait: SeedWait::NONE,
        hello_wait: HelloWait::NONE,
        links: Links::NONE,
    };

    /// Starts the membership and the council. The node belongs to a council only if `config` has a record with the
    /// node's id.
    pub(super) fn init(
        &mut self,
        config: &Config<'_>,
        entropy: [u8; 32],
        seed: u64,
        now: Instant,
    ) -> Result<(), ConfigError> {
        self.swim.init(config, entropy, seed, now)?;
        self.clock = Clock::new(now, config.epoch);
        self.seed_wait = SeedWait::NONE;
        self.hello_wait = HelloWait::NONE;
        self.links = Links::NONE;
        let settings = Settings {
            me: Voter { id: config.id, address: config.advertise },
            require_clock: config.require_clock,
            rules: Rules::ALL,
        };
        // With the same seed, the council and the membership would draw the same random numbers.
        let seed = !seed;
        let clocks = Now { mono: now, window: None };
        self.council = match config.record.filter(|record| record.node == config.id) {
            Some(record) => Council::restore(settings, record.clone(), seed, &clocks),
            None => Council::new(settings, seed, &clocks),
        };
        self.update_least_term(now);
        self.join_voters(now);
        Ok(())
    }

    /// Sets the council's [least term](Council::set_least_term) from the present time.
    pub(super) fn update_least_term(&mut self, now: Instant) {
        self.council.set_least_term(Term::at_unix_secs(self.unix_secs(now)));
        self.council.update_restore(now);
    }

    /// Tells the council which voters run the first release. A member with another id says nothing about the voter
    /// whose address it has: that voter may still run, and lead.
    pub(super) fn note_first_release_voters(&mut self) {
        self.council.note_first_release(|voter| self.swim.runs_first_release(voter.address));
        self.council
            .note_slewed_clocks(|voter| !self.swim.runs_later_release(voter.address, voter.id));
    }

    /// Tells the council which voters gossip does not show as alive.
    pub(super) fn note_dead_voters(&mut self) {
        let is_alive = |it: Member<'_>| it.state == State::Alive;
        self.council.note_dead_voters(|voter| {
            !self.swim.member(voter.address).is_some_and(is_alive)
                || !may_be_live(&self.swim, voter)
        });
    }

    /// Whether this node has just been paused. The membership shows that, because it always has a timer.
    pub(super) fn was_paused(&self, now: Instant) -> bool {
        self.swim.poll_timeout().is_some_and(|due| now.since(due) >= PAUSE)
    }

    /// Since when a datagram that arrives now may have waited in the socket during a pause; `None` if it has not.
    pub(super) fn may_have_waited_since(&self, now: Instant) -> Option<Instant> {
        if self.was_paused(now) {
            return self.swim.poll_timeout();
        }
        (now.since(self.clock.awake_since) < PAUSE).then_some(self.clock.paused_at)
    }

    pub(super) fn notice_pause(&mut self, now: Instant) {
        if self.was_paused(now) {
            self.end_pause(now);
        }
    }

    /// A disruption is a pause of unknown length, because the clocks may have stood still.
    pub(super) fn note_disruption(&mut self, now: Instant) {
        self.clock.disrupted_at = now;
        self.swim.skip_tokens(now);
        self.end_pause(now);
    }

    fn end_pause(&mut self, now: Instant) {
        self.clock.paused_at = self.may_have_waited_since(now).unwrap_or(now);
        self.clock.awake_since = now;
        self.council.note_pause(now);
    }

    /// If this node is a voter, it uses the other voters as seeds.
    ///
    /// A node without a vote does not use the voters in its record. One of them may be this node itself, with a former
    /// id and address. Nobody answers at that address, so a node without other seeds would wait for ever to join.
    fn join_voters(&mut self, now: Instant) {
        let id = self.council.me().id;
        let configuration = &self.council.record().state.configuration;
        let has_vote = configuration.contains(id);
        for voter in configuration.voters().filter(|voter| has_vote && voter.id != id) {
            // The other seeds are enough if the list is full.
            let _ = self.swim.join(now, voter.address);
        }
    }

    /// Monotonic time and true time at `now`, for the methods of the council.
    pub(super) fn clocks(&self, now: Instant) -> Now {
        let drift_ppm = self.council.record().state.constants.drift_ppm;
        self.clock.reading.project_to(now, drift_ppm.max(Constants::DEFAULT.drift_ppm))
    }

    /// Unix time in seconds; 0 without a clock. A window of true time only corrects the rough Unix time, because it may
    /// be minutes wide.
    pub(super) fn unix_secs(&self, now: Instant) -> u64 {
        let rough = self.clock.unix_secs(now);
        let Some(window) = self.clocks(now).window else { return rough };
        let secs = |ns: i64| ns.max(0) as u64 / 1_000_000_000;
        rough.min(secs(window.latest_ns())).max(secs(window.earliest_ns()))
    }

    #[inline(never)]
    pub(super) fn own_address(&self) -> Address {
        self.council.me().address
    }

    /// Draws a random number that is not 0.
    pub(super) fn draw_random(&mut self) -> u32 {
        let Token(bytes) = self.swim.draw_token();
        u32::from_le_bytes(bytes).max(1)
    }

    /// Draws a new id for this node, greater than the ids of nodes that start as founders. Before a founder founds a
    /// council, it waits for members with lesser ids than its own, so it does not wait for this node.
    pub(super) fn draw_id(&mut self) -> u64 {
        let random = u64::from(self.draw_random()) << 32 | u64::from(self.draw_random());
        node_id(random, false)
    }

    /// See [`Council::handle_announced_council`]. If this node switches to the announced council, it may get a new id.
    pub(super) fn handle_announced_council(
        &mut self,
        clocks: &Now,
        cluster: u64,
        term: Term,
    ) -> Relation {
        if self.council.is_replaced_by(cluster, term) {
            self.switch_council(clocks, cluster, term);
            return Relation::Successor;
        }
        self.council.handle_announced_council(clocks, cluster, term)
    }

    /// Leaves this node's council, if it has one, for another one. With its old id, this node might still have a vote
    /// in the old council. So it gets a new id if it forgets something that it needs to vote there:
    ///
    /// - a version of the replicated state. Without it, this node would vote for a candidate that lacks this version.
    ///   The old council can still overtake a successor, and then this node belongs to it again;
    /// - its vote in the present term. If the other council is a successor, the old one can only go on in a later term.
    pub(super) fn switch_council(&mut self, clocks: &Now, cluster: u64, term: Term) {
        if self.council.record().cluster == 0 {
            return;
        }
        let relation = self.council.relation_to(cluster, term);
        if self.council.has_council() || relation != Relation::Successor {
            let mut id = self.draw_id();
            if relation == Relation::Unrelated && self.council.has_vote() {
                // The claim may still name the former council. The trace lets other nodes replace that claim.
                let own = self.council.as_inferred_end();
                id = self.council.id_after_end(&own, NOBODY, id);
                if self.council.checks_end() {
                    self.council.note_forgotten(&own, NOBODY);
                }
            }
            self.council.replace_id(clocks, id);
            self.swim.set_id(clocks.mono, id);
        }
        self.council.switch_council(clocks, cluster, term);
    }

    /// Whether this node or another voter is about to leave or to stop.
    pub(super) fn is_any_voter_going(&self) -> bool {
        let Self { council, swim, .. } = self;
        let goes = |it: &Voter| is_live(swim, it) && swim.condition(it.address).is_stopping();
        council.is_any_voter_leaving()
            || council.is_stopping()
            || council.record().state.configuration.voters().any(goes)
    }

    /// Whether other members have had enough time to tell this node of a council. This is so when the node has known
    /// another live member for [`INTRODUCTION_TIME`]. After a pause of the node, this time begins again.
    ///
    /// If the node knows no other live member, the answer is `true` only if the node has no seeds and looks for none.
    pub(super) fn has_waited_for_councils(&self, now: Instant) -> bool {
        let others = |(member, _): &(Member<'_>, Instant)| !member.own && member.is_live();
        match self.swim.members_with_last_change().filter(others).map(|(_, since)| since).min() {
            Some(since) => now.since(since.max(self.clock.awake_since)) >= INTRODUCTION_TIME,
            None => self.swim.has_joined(),
        }
    }
}

/// Whether the voter is a live member. The id is compared, too, because another node may have the voter's former
/// address.
pub(super) fn is_live<const N: usize>(swim: &Swim<N>, voter: &Voter) -> bool {
    swim.member(voter.address).is_some_and(|member| member.is_live() && member.id == voter.id)
}

/// Like [`is_live`], but also `true` if the id of the live member at this address is not known. It stays unknown as
/// long as this node reaches that member only through others.
pub(super) fn may_be_live<const N: usize>(swim: &Swim<N>, voter: &Voter) -> bool {
    swim.member(voter.address).is_some_and(|member| member.is_live())
        && swim.present_id(voter.address).is_none_or(|id| id == voter.id)
}

/// A member that has failed less than this long ago may be restarting, together with its machine, or be cut off for a
/// moment.
pub(super) const RESTART_TIME: Duration = Duration::from_secs(300);
