//! Sends hellos to join the cluster, and to reconnect separated groups: see section 2.10 of `docs/wire.md`.

use super::row::Flags;
use super::state::joining::{DELAY_FIRST, DELAY_MAX, ONE_HELLO};
use super::swim::{Phase, Swim};
use super::timers::Timer;
use crate::address::Address;
use crate::event::Event;
use crate::limits::SEEDS_IN_PARALLEL;
use crate::time::{Duration, Instant};

/// The time between two reports of [`Event::NoAnswer`].
const NO_ANSWER_AGAIN: Duration = Duration::from_secs(60);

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
        self.timers.set(Timer::Reconnect, self.now + self.setup.period);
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

    /// See [`Joining::lacks_leader`](super::state::joining::Joining::lacks_leader).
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
}
