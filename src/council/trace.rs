//! A voter that forgets its council leaves a *trace* in its new node id, unless the founding claim names the end of
//! that council. So each member can find out whether most voters have forgotten the council, even if it knows only the
//! claim. The section "Ending" of `docs/council.md` has the bits.

use heapless::Vec;

use super::{ClaimMark, Configuration, Constants, Term, Voter};
use crate::rng::mix;
use crate::time::Duration;

/// The trace has the lowest 31 bits of an id. The next bit is 0, so the id does not look like a mark.
const TRACE: u32 = u32::MAX >> 1;

const PROMISE_AT: u32 = 2;
const DIGEST_AT: u32 = 6;
const SEAT_AT: u32 = 19;

/// Several sets of voters may have left traces, and so may one random id in about 1,100.
const TRACES: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Trace {
    /// Half of the number of voters, rounded down.
    half: u32,
    /// A hash of their ids. It is 0 for an only voter, because no second trace can confirm that one.
    digest: u32,
    /// The longest promise was at most 2 to this power, in seconds.
    promise_power: u32,
    /// How many voters have a lower id. So a voter counts once, even if it has had several ids since.
    seat: u32,
}

impl Trace {
    /// Whether this voter leaves a trace. During a change, a majority of the traces has to be one of both sets.
    pub(crate) fn is_left_by(id: u64, configuration: &Configuration) -> bool {
        let is_in = |set: &[Voter]| set.iter().any(|voter| voter.id == id);
        !configuration.is_joint()
            || is_in(configuration.old_set()) && is_in(configuration.new_set())
    }

    /// The trace of the voter with this `id`.
    pub(crate) fn of(id: u64, configuration: &Configuration, constants: &Constants) -> Self {
        let (old, new) = (configuration.old_set(), configuration.new_set());
        let half = old.len().max(new.len()) as u32 / 2;
        let sum = old.iter().chain(new).map(|voter| mix(voter.id)).fold(0, u64::wrapping_add);
        let digest = if half == 0 { 0 } else { sum as u32 % (1 << (SEAT_AT - DIGEST_AT)) };
        let promise_power = constants.promise_ms.div_ceil(1_000).next_power_of_two().ilog2();
        let seat = old.iter().filter(|voter| voter.id < id).count() as u32;
        Self { half, digest, promise_power, seat }
    }

    /// The `id` with this trace of the council `cluster` as its lower half.
    pub(crate) fn written_into(self, id: u64, cluster: u64) -> u64 {
        let bits = self.half
            | self.promise_power << PROMISE_AT
            | self.digest << DIGEST_AT
            | self.seat << SEAT_AT;
        id >> 32 << 32 | u64::from(bits ^ mask(id, cluster))
    }

    /// The trace of the council `cluster` in this `id`; `None` if the id has none.
    pub(crate) fn in_id(id: u64, cluster: u64) -> Option<Self> {
        let bits = id as u32 ^ mask(id, cluster);
        let trace = Self {
            half: bits % (1 << PROMISE_AT),
            digest: (bits % (1 << SEAT_AT)) >> DIGEST_AT,
            seat: bits >> SEAT_AT,
            promise_power: (bits % (1 << DIGEST_AT)) >> PROMISE_AT,
        };
        (trace.seat <= 2 * trace.half && (trace.half != 0 || trace.digest == 0)).then_some(trace)
    }

    /// Whether this `id` has a trace of the same voters of the council `cluster`.
    pub(crate) fn is_in(self, id: u64, cluster: u64) -> bool {
        Self::in_id(id, cluster).is_some_and(|it| self.has_voters_of(it))
    }

    /// Looks for the traces of a majority of one set of voters in these `ids`. That council can neither elect a leader
    /// nor have changed its voters since. Returns how long its last leader may have gone on leading.
    pub(crate) fn find_majority(cluster: u64, ids: impl Iterator<Item = u64>) -> Option<Duration> {
        let mut found: Vec<Self, TRACES> = Vec::new();
        for trace in ids.filter_map(|id| Self::in_id(id, cluster)) {
            if !found.contains(&trace) && found.push(trace).is_err() {
                break;
            }
        }
        found.iter().find_map(|trace| {
            let same = || found.iter().filter(|it| trace.has_voters_of(**it));
            let power = same().map(|it| it.promise_power).max()?;
            let seats = same().fold(0_u32, |seats, it| seats | 1 << it.seat);
            (seats.count_ones() > trace.half).then(|| Duration::from_secs(1 << power))
        })
    }

    const fn has_voters_of(self, other: Self) -> bool {
        self.half == other.half && self.digest == other.digest
    }
}

/// Makes a trace differ between councils, and between nodes. It uses only what the claim tells of the cluster id.
fn mask(id: u64, cluster: u64) -> u32 {
    let cluster = ClaimMark::of(cluster, Term::ZERO).cluster(cluster);
    mix(mix(cluster) ^ id >> 32) as u32 & TRACE
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address::Address;

    const CLUSTER: u64 = 77 << 32;

    /// The new id of the `node`, which has forgotten the `voters`.
    fn new_id(node: u64, voters: &[u64], promise_ms: u32) -> u64 {
        let voters: Vec<_, 7> =
            voters.iter().map(|id| Voter { id: *id, address: Address::NONE }).collect();
        let constants = Constants { promise_ms, ..Constants::DEFAULT };
        Trace::of(node, &Configuration::of(voters), &constants).written_into(mix(node), CLUSTER)
    }

    #[test]
    fn only_a_majority_of_the_same_voters_shows_that_their_council_is_lost() {
        let find = |ids: &[u64]| Trace::find_majority(CLUSTER, ids.iter().copied());
        let first = new_id(1, &[1, 2, 3], 1_500);
        let second = new_id(2, &[3, 2, 1], 600_000);
        assert_eq!(find(&[first, second]), Some(Duration::from_secs(1_024)));
        assert_eq!(find(&[new_id(1, &[1], 1_500)]), Some(Duration::from_secs(2)));
        assert_eq!(find(&[first, first]), None, "one node at two addresses");
        let again = Trace::in_id(first, CLUSTER).unwrap().written_into(mix(9), CLUSTER);
        assert_eq!(find(&[first, again]), None, "one node with two ids");
        assert_eq!(find(&[first, new_id(2, &[4, 2, 3], 1_500)]), None, "the voters have changed");
        assert_eq!(find(&[1, 2].map(|node| new_id(node, &[1, 2, 3, 4, 5], 1_500))), None);
        assert_eq!(Trace::find_majority(CLUSTER + 1, [first, second].into_iter()), None);
    }

    #[test]
    fn traces_from_a_change_count_only_together_and_for_a_majority_of_both_sets() {
        let set =
            |ids: &[u64]| ids.iter().map(|id| Voter { id: *id, address: Address::NONE }).collect();
        let joint = |old, new| Configuration::of(set(old)).joint(&set(new)).unwrap();
        let left = |configuration: &Configuration, ids: &[u64]| {
            let trace = |id| Trace::of(id, configuration, &Constants::DEFAULT);
            let leaving = ids.iter().filter(|id| Trace::is_left_by(**id, configuration));
            leaving.map(|id| trace(*id).written_into(mix(*id), CLUSTER)).collect::<Vec<_, 7>>()
        };
        let is_lost = |ids: &[u64]| Trace::find_majority(CLUSTER, ids.iter().copied()).is_some();
        let (swap, growth) = (joint(&[1, 2, 3], &[1, 2, 4]), joint(&[1, 2, 3], &[1, 2, 3, 4, 5]));
        assert!(is_lost(&left(&swap, &[1, 2])));
        assert!(!is_lost(&left(&swap, &[2, 3])), "nodes 1 and 4 may lead");
        assert!(!is_lost(&[left(&swap, &[2])[0], new_id(3, &[1, 2, 3], 1_500)]));
        assert!(!is_lost(&left(&growth, &[1, 2, 4])) && is_lost(&left(&growth, &[1, 2, 3])));
    }

    #[test]
    fn random_ids_of_a_large_fleet_neither_make_nor_hide_a_majority() {
        for fleet in 0..20 {
            let ids = (0..10_000).map(|node| mix(fleet << 32 | (node + 9)));
            assert_eq!(Trace::find_majority(CLUSTER, ids.clone()), None);
            let voters = [1, 2].map(|node| new_id(node, &[1, 2, 3], 1_500));
            assert!(Trace::find_majority(CLUSTER, ids.chain(voters)).is_some());
        }
    }
}
