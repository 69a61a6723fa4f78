//! Rule 7: who votes. This is a pure function of what the leader knows of some nodes.

use heapless::Vec;

use super::message::Standing;
use crate::limits::VOTERS;
use crate::record::configuration::{Voter, Voters};

/// Clusters with more members than this have five voters by default.
const LARGE: u32 = 60;

/// How a node does as a voter. Later ones are better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Health {
    /// It leaves, is forgotten, or may not vote.
    Gone,
    /// It has not been ready for a long time.
    Failed,
    Stops,
    /// It is not ready, but has been lately.
    Unsteady,
    Ready,
}

/// A voter, or a member that may become one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    pub(super) voter: Voter,
    pub(super) has_vote: bool,
    pub(super) leads: bool,
    pub(super) health: Health,
    pub(super) zone: u32,
    pub(super) standing: Standing,
    /// It is old enough to take the seat of a healthy voter.
    pub(super) is_eligible: bool,
}

impl Candidate {
    pub(super) fn is_healthy_voter(&self) -> bool {
        self.has_vote && self.health >= Health::Unsteady
    }
}

/// The wanted number of voters for this constant [`voters`](super::Constants::voters).
pub(super) const fn size(voters: u8, members: u32) -> usize {
    match voters {
        0 if members > LARGE => 5,
        0 => 3,
        _ => voters as usize,
    }
}

/// The greatest odd number up to `count`; 0 for 0.
pub(super) const fn odd(count: usize) -> usize {
    if count == 0 { 0 } else { (count - 1) | 1 }
}

/// The nodes that should vote: an odd number, and at most `size`. There are none if all are gone.
pub(super) fn choose(candidates: &[Candidate], size: usize) -> Voters {
    let mut seats = Vec::<Candidate, VOTERS>::new();
    let mut fill = |up_to: usize, qualifies: fn(&Candidate) -> bool| {
        while seats.len() < up_to {
            let is_free = |it: &&Candidate| seats.iter().all(|seat| seat.voter.id != it.voter.id);
            let rank = |it: &&Candidate| {
                let room = VOTERS - count_in(&seats, it.zone);
                (it.health, room, it.standing, it.leads, it.is_eligible)
            };
            let best =
                candidates.iter().filter(is_free).filter(|it| qualifies(it)).max_by_key(rank);
            if best.is_none_or(|it| seats.push(*it).is_err()) {
                return;
            }
        }
    };
    fill(size, Candidate::is_healthy_voter);
    fill(size, |it| it.health == Health::Ready);
    // With one voter instead of three, the cluster would depend on one disk, although the others may return.
    fill(size.min(3), |it| it.has_vote && it.health != Health::Gone);
    seats.truncate(odd(seats.len()));

    let ready = candidates.iter().filter(|it| it.health == Health::Ready);
    let mut others = ready.filter(|it| seats.iter().all(|seat| seat.voter.id != it.voter.id));
    if let Some((at, better)) = others.find_map(|it| Some((seat_for(&seats, it)?, *it))) {
        seats[at] = better;
    }
    seats.iter().map(|it| it.voter).collect()
}

/// The seat that gives way to a member: because the member has a better standing than all, or spreads the votes more
/// evenly over the zones. Neither reason undoes what the other one has gained, so the changes come to an end.
pub(super) fn seat_for(seats: &[Candidate], member: &Candidate) -> Option<usize> {
    let stands_out = seats.iter().all(|it| it.standing < member.standing);
    let beside = count_in(seats, member.zone);
    let gives_way = |seat: &Candidate| {
        let crowd = count_in(seats, seat.zone);
        crowd > beside + 1 || stands_out && (crowd > beside || seat.zone == member.zone)
    };
    let places = (0..seats.len()).filter(|at| member.is_eligible && gives_way(&seats[*at]));
    places.min_by_key(|at| {
        let seat = &seats[*at];
        (VOTERS - count_in(seats, seat.zone), seat.standing, seat.health, seat.leads)
    })
}

/// How many of these nodes are in the zone.
pub(super) fn count_in(nodes: &[Candidate], zone: u32) -> usize {
    nodes.iter().filter(|it| it.zone == zone).count()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Health::*;
    use super::*;
    use crate::address::Address;

    /// Node 1 leads.
    fn node(id: u64, has_vote: bool, health: Health) -> Candidate {
        Candidate {
            voter: Voter { id, address: Address::v4([10, 0, 0, id as u8], 1) },
            has_vote,
            leads: id == 1,
            health,
            zone: 0,
            standing: Standing::Locks,
            is_eligible: true,
        }
    }

    fn ids(candidates: &[Candidate], size: usize) -> std::vec::Vec<u64> {
        let mut ids: std::vec::Vec<_> = choose(candidates, size).iter().map(|it| it.id).collect();
        ids.sort_unstable();
        ids
    }

    /// Voters with this health, and then ready members.
    fn fleet(voters: &[Health], members: usize) -> std::vec::Vec<Candidate> {
        let all = voters.iter().map(|it| (true, *it)).chain((0..members).map(|_| (false, Ready)));
        all.zip(1..).map(|((has_vote, health), id)| node(id, has_vote, health)).collect()
    }

    #[test]
    fn number_of_voters_is_odd_and_at_most_the_size() {
        assert_eq!(ids(&fleet(&[Ready], 1), 3), [1]);
        assert_eq!(ids(&fleet(&[Ready], 2), 3), [1, 2, 3]);
        assert_eq!(ids(&fleet(&[Ready], 3), 5).len(), 3);
        assert_eq!(ids(&fleet(&[Ready; 5], 0), 1), [1]);
        assert_eq!([size(0, 60), size(0, 61), size(7, 2)], [3, 5, 7]);
    }

    #[test]
    fn absent_voter_keeps_its_seat_only_if_there_would_be_fewer_than_three() {
        for absent in [Failed, Stops] {
            assert_eq!(ids(&fleet(&[Ready, Ready, absent], 0), 3), [1, 2, 3]);
            assert_eq!(ids(&fleet(&[Ready, Ready, absent], 1), 3), [1, 2, 4]);
            assert_eq!(ids(&fleet(&[Ready, Ready, Ready, absent, absent], 0), 5), [1, 2, 3]);
        }
        assert_eq!(ids(&fleet(&[Ready, Ready, Unsteady], 1), 3), [1, 2, 3]);
        assert_eq!(ids(&fleet(&[Ready, Ready, Gone], 0), 3), [1]);
        assert_eq!(ids(&fleet(&[Stops], 1), 3), [2]);
        assert_eq!(ids(&fleet(&[Gone; 3], 0), 3), []);
    }

    #[test]
    fn healthy_voter_gives_way_only_to_an_eligible_member_that_is_better() {
        let three = fleet(&[Ready; 3], 1);
        assert_eq!(ids(&three, 3), [1, 2, 3]);
        let improvements: [fn(&mut Candidate); 2] =
            [|it| it.zone = 1, |it| it.standing = Standing::Job];
        for improve in improvements {
            let mut nodes = three.clone();
            improve(&mut nodes[3]);
            let chosen = ids(&nodes, 3);
            assert!(chosen.contains(&1) && chosen.contains(&4), "{chosen:?}");
            nodes[3].is_eligible = false;
            assert_eq!(ids(&nodes, 3), [1, 2, 3]);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(7),
            failure_persistence: None,
            cases: 256 / crate::MIRI_DIVISOR,
            ..ProptestConfig::default()
        })]

        #[test]
        fn choice_settles_with_the_best_standing_and_evenly_spread_zones(
            traits in proptest::collection::vec((0..4_u32, 0..3_usize), 7..15),
            size in proptest::sample::select(&[1_usize, 3, 5, 7]),
        ) {
            let mut nodes = fleet(&[Ready], traits.len() - 1);
            for (node, (zone, standing)) in nodes.iter_mut().zip(traits) {
                node.zone = zone;
                node.standing = [Standing::Plain, Standing::Locks, Standing::Job][standing];
            }
            for _ in 0..12 {
                let chosen = ids(&nodes, size);
                nodes.iter_mut().for_each(|it| it.has_vote = chosen.contains(&it.voter.id));
            }
            let (seats, others): (std::vec::Vec<Candidate>, std::vec::Vec<_>) =
                nodes.iter().partition(|it| it.has_vote);
            assert!(seats.iter().map(|it| it.voter.id).eq(ids(&nodes, size)));
            let best = |nodes: &[Candidate]| nodes.iter().map(|it| it.standing).max();
            assert_eq!(best(&seats), best(&nodes));
            let crowd = seats.iter().map(|it| count_in(&seats, it.zone)).max().unwrap();
            assert!(others.iter().all(|it| count_in(&seats, it.zone) + 1 >= crowd));
        }
    }
}
