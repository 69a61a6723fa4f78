//! Sends hellos to seeds and to failed members: to join the cluster, and to reconnect separated groups.

use heapless::Vec;

use super::swim::{Phase, Swim};
use super::table::{Flags, Slot};
use super::timers::Timer;
use super::view::JoinError;
use crate::address::Address;
use crate::event::Event;
use crate::limits::{SEEDS, SEEDS_IN_PARALLEL};
use crate::time::{Duration, Instant};

/// The pause between two attempts to join grows from `DELAY_FIRST` to `DELAY_MAX`. Both are averages, because each
/// pause is random.
pub(super) const DELAY_FIRST: Duration = Duration::from_millis(100);
pub(super) const DELAY_MAX: Duration = Duration::from_secs(10);

/// After a round of hellos, the next one waits this long for each hello: those to machines that are off fill the
/// socket. With all seeds, and the pause until a node's next turn, that is less than the 5 s for which a founder waits.
const PAUSE_PER_HELLO: Duration = Duration::from_millis(80);

/// The least time between two rounds. It is a little less than the time between two turns.
const LEAST_ROUND_INTERVAL: Duration = Duration::from_millis(900);

/// One hello, in the unit of [`Joining::hello_credit`].
pub(super) const ONE_HELLO: u32 = 1_000_000;

/// The time between two reports of [`Event::NoAnswer`].
const NO_ANSWER_AGAIN: Duration = Duration::from_secs(60);

/// A joining node reports `Event::NoAnswer` after this time without an answer.
const NO_ANSWER_AFTER: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Joining {
    pub(super) seeds: Vec<Address, SEEDS>,
    next_seed: u8,
    /// The seeds that this node still has to contact, one bit each. `add_seed` sets the bit. The bit is cleared when
    /// the seed is a live member, or has refused this node.
    wanted: u32,
    /// The seeds that have refused this node, one bit each.
    refused: u32,
    /// The seeds for which a member has answered a hello, one bit each. Such a seed may advertise another address, as a
    /// node behind a load balancer does.
    replied: u32,
    /// The seeds that are not on the operator's list, one bit each. The application only remembers them as members.
    remembered: u32,
    /// The seeds that are still to get a hello in the present round, one bit each.
    due: u32,
    /// No other round begins before this instant.
    next_round_at: Instant,
    /// The node belongs to a council, and knows no leader. Then its rounds include the seeds that it only remembers.
    pub(super) lacks_leader: bool,
    /// How many entries of the operator's list have no address yet.
    unresolved: u8,
    /// Whether the application still looks for seeds, for example by resolving names.
    is_seeking: bool,
    /// The pause before the next attempt to join, on average.
    pub(super) delay: Duration,
    /// The failed member that last got a hello. Failed members take turns, from the newest failure to the oldest. When
    /// another member fails, this field becomes `None`, so that the turns begin again with the newest failure.
    pub(super) last_turn: Option<Slot>,
    /// The address of the failed member that last got a hello. With it, this node recognises the answer, which may come
    /// after `last_turn` has become `None`.
    pub(super) last_contacted: Address,
    /// How many hellos this node may send to reconnect, in millionths of a hello. It rises in each period by this
    /// node's share of the hellos that all members together may send.
    pub(super) hello_credit: u32,
}

impl Joining {
    pub(super) const NONE: Self = Self {
        seeds: Vec::new(),
        next_seed: 0,
        wanted: 0,
        refused: 0,
        replied: 0,
        remembered: 0,
        due: 0,
        next_round_at: Instant::ZERO,
        lacks_leader: false,
        unresolved: 0,
        is_seeking: false,
        delay: Duration::ZERO,
        last_turn: None,
        last_contacted: Address::NONE,
        hello_credit: 0,
    };

    /// Adds a seed, or lets this node contact a known one again.
    fn add_seed(&mut self, seed: Address) -> Result<(), JoinError> {
        let known = self.seeds.iter().position(|known| *known == seed);
        let at = known.unwrap_or(self.seeds.len());
        if known.is_none() {
            self.seeds.push(seed).map_err(|_| JoinError::Full)?;
        }
        self.wanted |= 1 << at;
        self.refused = 0;
        self.delay = DELAY_FIRST;
        Ok(())
    }

    /// Removes a seed. The others keep their turns and their bits.
    fn remove_seed(&mut self, seed: Address) {
        let Some(at) = self.seeds.iter().position(|known| *known == seed) else { return };
        self.seeds.remove(at);
        self.next_seed -= u8::from(usize::from(self.next_seed) > at);
        let before = (1 << at) - 1;
        let Self { wanted, replied, remembered, due, .. } = self;
        for bits in [wanted, replied, remembered, due] {
            *bits = *bits & before | *bits >> 1 & !before;
        }
        self.refused = 0;
    }

    /// Returns the index of the next seed.
    fn take_next_seed(&mut self) -> usize {
        let at = usize::from(self.next_seed) % self.seeds.len().max(1);
        self.next_seed = (at + 1) as u8;
        at
    }

    /// Begins a round of hellos to these `seeds`, unless one has just begun.
    fn start_round(&mut self, now: Instant, seeds: u32) {
        if now >= self.next_round_at {
            let left_out = if self.lacks_leader { 0 } else { self.remembered };
            self.due = seeds & !left_out & !self.refused;
            let pause = PAUSE_PER_HELLO.times(self.due.count_ones());
            self.next_round_at = now + pause.max(LEAST_ROUND_INTERVAL);
        }
    }

    /// Returns the next seed of that round.
    pub(super) fn take_due_seed(&mut self) -> Option<Address> {
        let seed = *self.seeds.get(self.due.trailing_zeros() as usize)?;
        self.due &= self.due - 1;
        Some(seed)
    }

    pub(super) const fn is_wanted(&self, at: usize) -> bool {
        self.wanted >> at & 1 != 0
    }

    pub(super) fn mark_remembered(&mut self, is_remembered: &dyn Fn(&Address) -> bool) {
        let bits =
            self.seeds.iter().enumerate().map(|(at, seed)| u32::from(is_remembered(seed)) << at);
        self.remembered = bits.sum();
    }

    const fn is_remembered(&self, at: usize) -> bool {
        self.remembered >> at & 1 != 0
    }

    pub(super) const fn record_reply(&mut self, at: usize) {
        self.replied |= 1 << at;
    }

    const fn has_replied(&self, at: usize) -> bool {
        self.replied >> at & 1 != 0
    }

    pub(super) const fn record_refusal(&mut self, at: usize) {
        self.record_answer(at);
        self.refused |= 1 << at;
    }

    const fn forget_refusals(&mut self) {
        self.refused = 0;
    }

    const fn has_refused(&self, at: usize) -> bool {
        self.refused >> at & 1 != 0
    }

    const fn record_answer(&mut self, at: usize) {
        self.wanted &= !(1 << at);
    }
}

impl<const N: usize> Swim<N> {
    /// Sends a hello to the next three seeds that are not live members. If this node knows another live member, only
    /// seeds that have not answered yet get a hello.
    pub(super) fn contact_seeds(&mut self) {
        if self.is_leaving() {
            return;
        }
        let is_alone = !self.has_live_peers();
        let mut asked = 0;
        for _ in 0..self.joining.seeds.len() {
            if asked == SEEDS_IN_PARALLEL {
                break;
            }
            let at = self.joining.take_next_seed();
            let seed = self.joining.seeds[at];
            if self.is_live(&seed) {
                self.joining.record_answer(at);
                self.request_unknown_details(&seed);
            } else if is_alone || self.joining.is_wanted(at) {
                self.send_first_hello(&seed);
                asked += 1;
            }
        }
        let delay = self.joining.delay;
        if asked > 0 && (is_alone || delay < DELAY_MAX) {
            // The pause is the delay times a random factor from 0.5 to 1.5.
            let random = self.random.jitter(delay);
            self.timers.set(Timer::Join, self.now + delay.scale(1, 2) + random);
            self.joining.delay = delay.times(2).min(DELAY_MAX);
        }
    }

    /// Call this when this node has answered a challenge. The answer may get lost, so a node without live peers tries
    /// to join again within 200 ms, not only after seconds. If the seed has refused this node before, the next attempt
    /// does not come earlier, because the seed will probably refuse again.
    pub(super) fn retry_join_soon(&mut self, seed: Option<usize>) {
        if self.has_live_peers() {
            // This node has joined. If it ever has to join again, a seed that refused it may accept it.
            self.joining.forget_refusals();
        } else if !seed.is_some_and(|at| self.joining.has_refused(at)) {
            self.joining.delay = DELAY_FIRST;
            let random = self.random.jitter(DELAY_FIRST);
            self.timers.set(Timer::Join, self.now + DELAY_FIRST + random);
        }
    }

    pub(crate) fn is_live(&self, address: &Address) -> bool {
        self.find(address).is_some_and(|slot| self.row(slot).is_live())
    }

    pub(super) fn report_no_answer(&mut self) {
        if !self.has_joined() && self.health.last_received.is_none() {
            self.notices.report(Event::NoAnswer);
            self.timers.set(Timer::NoAnswer, self.now + NO_ANSWER_AGAIN);
        }
    }

    /// Requests the details of a seed if they are missing. This node may be about to found a council with the seed, and
    /// needs the seed's node id for that.
    fn request_unknown_details(&mut self, seed: &Address) {
        let slot = self.find(seed).filter(|slot| !self.row(*slot).flags.has(Flags::DETAILS_KNOWN));
        if let Some(slot) = slot {
            self.queue_datagram(slot, Flags::REQUEST_DETAILS);
        }
    }

    /// Sends a hello to a failed member or a seed, if one is due. All N members together send N/10 of these hellos a
    /// second, but at least 1 and at most 10. Each member sends at most one in a period.
    pub(super) fn reconnect(&mut self) {
        // If this is due together with the next probe, an idle node wakes up only once for both.
        let latest = self.now + self.setup.period;
        self.timers.set(
            Timer::Reconnect,
            self.timers.get(Timer::Period).map_or(latest, |due| due.min(latest)),
        );
        let live = self.table.live_count().max(1);
        let hellos_per_1000_s = (live * 100).clamp(1_000, 10_000);
        // This node sends these hellos at even intervals. With random intervals, the hellos of
        // `send_hellos_to_first_seeds` below could come too late to stop a new machine from founding a second council.
        let period_ms = self.setup.period.as_millis() as u32;
        self.joining.hello_credit += hellos_per_1000_s * period_ms / live;
        if self.joining.hello_credit < ONE_HELLO {
            return;
        }
        self.joining.hello_credit = (self.joining.hello_credit - ONE_HELLO).min(ONE_HELLO);
        let failed = self.table.next_failed(self.joining.last_turn);
        let seed_first = self.random.rng.below(2) == 0 || failed.is_none();
        // Call `next_lost_seed` only to send a hello to its result, because the next call returns another seed.
        let seed = if seed_first { self.next_lost_seed() } else { None };
        let Some(to) = seed.or_else(|| self.next_failed_member()) else { return };
        self.send_first_hello(&to);
        self.send_hellos_to_first_seeds(Some(&to));
    }

    /// Sends hellos to the first seeds. The leader calls this once a second, because all machines at the addresses of
    /// seeds may be replaced at once. The new machines meet each other, and found a second council after only 2 s if no
    /// member of this cluster sends them a hello. A new machine that meets no other node waits for 5 s.
    pub(crate) fn contact_first_seeds(&mut self, now: Instant) {
        self.now = now;
        self.send_hellos_to_first_seeds(None);
    }

    /// Sends a hello to the first three seeds that are not live members. Such a seed may have been replaced by a new
    /// machine that knows no seeds itself. If the new machine gets no hello within 5 s, it founds a second council. It
    /// cannot wait for its turn in `reconnect`, which may come only after minutes. Further seeds get their hellos in
    /// rounds, which are less frequent if there are many.
    ///
    /// `except` is the node to which `reconnect` has just sent a hello. It gets no second one, and neither do seeds
    /// that `contact_seeds` asks anyway. If `except` is `None`, all three seeds get a hello.
    fn send_hellos_to_first_seeds(&mut self, except: Option<&Address>) {
        let is_alone = !self.has_live_peers();
        // If `contact_seeds` pauses for more than a period, its hellos are too rare to replace those below.
        let is_joining = self.timers.is_set(Timer::Join) && self.joining.delay <= self.setup.period;
        let (mut lost, mut further) = (0, 0);
        for at in 0..self.joining.seeds.len() {
            let seed = self.joining.seeds[at];
            if self.is_live(&seed) {
                continue;
            }
            lost += 1;
            let is_asked = is_joining && (is_alone || self.joining.is_wanted(at));
            if except.is_some_and(|except| seed == *except || is_asked) {
                continue;
            }
            if lost <= SEEDS_IN_PARALLEL {
                self.send_first_hello(&seed);
            } else {
                further |= 1 << at;
            }
        }
        self.joining.start_round(self.now, further);
    }

    /// See [`Joining::lacks_leader`].
    pub(crate) const fn set_lacks_leader(&mut self, lacks_leader: bool) {
        self.joining.lacks_leader = lacks_leader;
    }

    /// See [`Node::contact`](crate::Node::contact).
    pub(crate) fn contact(&mut self, now: Instant, address: Address) -> bool {
        self.now = now;
        let sends = self.phase == Phase::Member && address.is_usable() && !self.is_live(&address);
        if sends {
            self.send_first_hello(&address);
        }
        sends
    }

    /// Failed members take turns, from the newest failure to the oldest, and then from the newest again.
    fn next_failed_member(&mut self) -> Option<Address> {
        let slot = self.table.next_failed(self.joining.last_turn)?;
        let address = self.row(slot).address;
        (self.joining.last_turn, self.joining.last_contacted) = (Some(slot), address);
        Some(address)
    }

    /// Returns the next seed that is not a live member.
    fn next_lost_seed(&mut self) -> Option<Address> {
        for _ in 0..self.joining.seeds.len() {
            let at = self.joining.take_next_seed();
            if !self.is_live(&self.joining.seeds[at]) {
                return Some(self.joining.seeds[at]);
            }
        }
        None
    }

    /// Whether more than half of the seeds are live members, counting this node as one.
    ///
    /// The seeds are those on the operator's list, or the remembered members if there is no list. If some have the
    /// address family of this node, the others do not count: a name may have addresses of both families.
    pub(crate) fn reaches_most_seeds(&self) -> bool {
        let joining = &self.joining;
        let unresolved = usize::from(joining.unresolved.max(joining.is_seeking.into()));
        let all = 0..joining.seeds.len();
        let has_list = all.clone().any(|at| !joining.is_remembered(at));
        let listed = all.filter(|at| joining.is_remembered(*at) != has_list);
        let is_v4 = self.own_row().address.is_v4();
        let is_of_family = |at: &usize| joining.seeds[*at].is_v4() == is_v4;
        let has_family = listed.clone().any(|at| is_of_family(&at));
        let seeds = listed.filter(|at| !has_family || is_of_family(at));
        // A seed that has answered without becoming a member advertises another address, as behind a load balancer.
        let is_live = |at: &usize| match self.find(&joining.seeds[*at]) {
            Some(slot) => self.row(slot).is_live(),
            None => joining.has_replied(*at) && self.has_live_peers(),
        };
        2 * (1 + seeds.clone().filter(is_live).count()) > 1 + seeds.count() + unresolved
    }

    /// See [`Node::join`](crate::Node::join).
    pub fn join(&mut self, now: Instant, seed: Address) -> Result<(), JoinError> {
        self.now = now;
        if !seed.is_usable() {
            return Err(JoinError::Unusable);
        }
        if self.phase != Phase::Member {
            return Err(JoinError::Leaving);
        }
        if seed == self.own_row().address {
            return Ok(());
        }
        self.joining.add_seed(seed)?;
        self.timers.set(Timer::Join, self.now);
        self.start_no_answer_timer();
        Ok(())
    }

    fn start_no_answer_timer(&mut self) {
        if self.health.last_received.is_none() && !self.timers.is_set(Timer::NoAnswer) {
            self.timers.set(Timer::NoAnswer, self.now + NO_ANSWER_AFTER);
        }
    }

    /// See [`Node::drop_seed`](crate::Node::drop_seed).
    pub fn drop_seed(&mut self, seed: Address) {
        self.joining.remove_seed(seed);
    }

    /// See [`Node::describe_seeds`](crate::Node::describe_seeds).
    pub(crate) fn describe_seeds(
        &mut self,
        is_remembered: &dyn Fn(&Address) -> bool,
        unresolved: u8,
    ) {
        self.joining.mark_remembered(is_remembered);
        self.joining.unresolved = unresolved;
    }

    /// See [`Node::set_seeking`](crate::Node::set_seeking).
    pub fn set_seeking(&mut self, now: Instant, seeking: bool) {
        self.now = now;
        self.joining.is_seeking = seeking;
        if seeking && self.phase == Phase::Member {
            self.start_no_answer_timer();
        }
    }

    /// See [`Node::seeds`](crate::Node::seeds).
    #[must_use]
    pub fn seeds(&self) -> &[Address] {
        &self.joining.seeds
    }

    /// Whether this node knows another live member, or has nobody to join: it has no seeds, and its application looks
    /// for none.
    pub(super) fn has_joined(&self) -> bool {
        self.has_live_peers() || self.joining.seeds.is_empty() && !self.joining.is_seeking
    }
}
