//! The leader's choice of voters among the members.
//!
//! A bad choice can leave the council without a leader, but never with two: whatever the choice is, `reconfigure`
//! changes the voters by rule 7 of `docs/council.md`.

use core::cmp::Reverse;

use heapless::Vec;

use super::configuration::{Voter, Voters, are_most, majority_of};
use crate::limits::VOTERS;
use crate::time::Duration;

/// A cluster with more members than this gets five voters. It goes back to three when it has fewer members than
/// [`THREE_BELOW`]. The gap between the two limits prevents frequent changes.
const FIVE_ABOVE: u32 = 60;
const THREE_BELOW: u32 = 40;

/// A member that is a voter or could become one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PossibleVoter {
    pub(crate) voter: Voter,
    /// For how long it has been alive without a break.
    pub(crate) stable: Duration,
    /// A hash of its tag `zone`; 0 = it has none.
    pub(crate) zone: u32,
    /// It may vote, is not about to leave, and has not lately failed to become a voter.
    pub(crate) is_suitable: bool,
    /// For a voter: its answers arrive soon enough to extend the leader's lease again and again, and its disk works.
    /// For other members: it is alive, and not about to stop.
    pub(crate) answers: bool,
    /// It is about to stop, and may never return.
    pub(crate) is_stopping: bool,
    /// Its program can grant locks, as far as this node knows.
    pub(crate) has_locks: bool,
    /// Its vote would survive a crash, as far as this node knows.
    pub(crate) has_disk: bool,
    /// Among the members that have been stable for long enough, those with a greater value are chosen first. Usually,
    /// all have 0. If many members have lately failed to become voters, the values are random, so that each member has
    /// its turn. While voters stop, members that may fail have lower values.
    pub(crate) turn: u64,
}

impl PossibleVoter {
    /// What this member adds to these voters, `without` the one with that id; greater is better. Until a majority has
    /// disks, a disk counts more than a zone with few voters, because voters with disks are back when their zone is.
    pub(crate) fn place_among(
        &self,
        voters: &[Self],
        without: u64,
    ) -> (bool, Reverse<usize>, bool) {
        let others = voters.iter().filter(|it| it.voter.id != without);
        let disks = others.clone().filter(|it| it.has_disk).count();
        let have_enough_disks = disks > others.clone().count().div_ceil(2);
        let in_zone = |zone| others.clone().filter(|it| it.zone == zone).count();
        let neighbours = match self.zone {
            // An unknown zone may be the fullest one.
            0 => others.clone().map(|it| in_zone(it.zone)).max().unwrap_or(0),
            zone => in_zone(zone),
        };
        (self.has_disk || have_enough_disks, Reverse(neighbours), self.has_disk)
    }
}

/// How long a member has to be stable before it can become a voter.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Eligible {
    /// 30 s by default, so that a burst of new members changes no voter.
    pub(crate) after: Duration,
    /// A shorter time, which applies while the loss of one more voter would cost the majority. If no member has been
    /// stable for this long, a younger one can become a voter.
    pub(crate) urgent_after: Duration,
}

impl Eligible {
    /// While a voter leaves, a member is eligible as soon as it is alive.
    pub(crate) const AT_ONCE: Self = Self { after: Duration::ZERO, urgent_after: Duration::ZERO };
}

/// How many voters there ought to be. `agreed` is `Constants::voters`; if it is 0, the number of members decides.
#[must_use]
pub(crate) const fn voter_target(agreed: u8, members: u32, current: usize) -> usize {
    match agreed {
        0 if members > FIVE_ABOVE || current >= 5 && members >= THREE_BELOW => 5,
        0 => 3,
        agreed => agreed as usize,
    }
}

/// Calls a function for each member.
pub(crate) type ShowMembers<'a> = dyn Fn(&mut dyn FnMut(&PossibleVoter)) + 'a;

type PossibleVoters = Vec<PossibleVoter, VOTERS>;

/// Chooses an odd number of voters; `None` if the current ones are the best choice. The node `me` is always chosen:
/// it is the leader or, when the only voter gives up its vote, the successor of that voter.
///
/// - A voter that leaves is removed, even without a replacement. [`keep_majority`] may keep it until the next choice.
/// - A voter that does not answer may come back. So it stays until another member can replace it, or until the
///   voters that answer would be no majority.
/// - Among new voters, members that can grant locks come first, and then those with the
///   [best place](PossibleVoter::place_among).
#[must_use]
pub(crate) fn choose_voters(
    me: u64,
    current: &Voters,
    target: usize,
    eligible: &Eligible,
    members: &ShowMembers<'_>,
) -> Option<Voters> {
    let (mut chosen, silent) = remaining_voters(me, current, members);
    let has_leaver = chosen.len() + silent.len() < current.len();
    // Whether the loss of one more voter would cost the majority.
    let is_urgent = chosen.len() <= majority_of(current.len());
    while chosen.len() > target {
        drop_worst(&mut chosen, me);
    }
    while chosen.len() < target {
        let Some(next) = find_new_voter(current, &chosen, is_urgent, eligible, members) else {
            break;
        };
        let _ = chosen.push(next);
    }
    for voter in silent {
        if chosen.len() < target.min(current.len()) {
            let _ = chosen.push(voter);
        }
    }
    if chosen.len().is_multiple_of(2) {
        // The number has to be odd, so one voter goes, preferably a new one.
        let fresh = chosen.iter().rposition(|c| !current.contains(&c.voter));
        match fresh {
            Some(at) => drop(chosen.remove(at)),
            None => drop_worst(&mut chosen, me),
        }
    }
    keep_majority(&mut chosen, me, current, members);
    // Without the voters that leave, the silent ones may be a majority. The leader could not commit such a change.
    let count_silent =
        |all: &PossibleVoters| all.iter().filter(|c| !c.answers && c.voter.id != me).count();
    while has_leaver && are_most(count_silent(&chosen), &chosen) {
        drop_worst(&mut chosen, me);
        drop_worst(&mut chosen, me);
    }
    let same = chosen.len() == current.len() && chosen.iter().all(|c| current.contains(&c.voter));
    (!same && !chosen.is_empty()).then(|| chosen.iter().map(|c| c.voter).collect())
}

/// Corrects a choice that the leader could not carry out: the old voters that stay and answer have to be a majority of
/// the old set and of the new one (rule 7 of `docs/council.md`). While they are too few, this function keeps one more
/// old voter, or chooses fewer new ones.
///
/// If there is only one old voter, nothing changes: one voter cannot be a majority of a larger set.
fn keep_majority(
    chosen: &mut PossibleVoters,
    me: u64,
    current: &Voters,
    members: &ShowMembers<'_>,
) {
    let is_old = |c: &PossibleVoter| current.contains(&c.voter);
    while current.len() > 1 {
        let staying =
            chosen.iter().filter(|c| is_old(c) && (c.answers || c.voter.id == me)).count();
        let Some(fresh) = chosen.iter().rposition(|c| !is_old(c)) else { return };
        if staying >= majority_of(current.len().max(chosen.len())) {
            return;
        }
        let mut leaver: Option<PossibleVoter> = None;
        members(&mut |c| {
            // A voter without locks may run the first release, which does not wait long for the next step.
            let is_no_worse = leaver.is_none_or(|it| c.has_locks >= it.has_locks);
            let is_free = chosen.iter().all(|other| other.voter != c.voter);
            if is_old(c) && c.answers && is_free && is_no_worse {
                leaver = Some(*c);
            }
        });
        if let Some(leaver) = leaver {
            // The leaver stays for one more step. It takes the place of a silent voter, or of a new one if no voter is
            // silent. If it always took the place of a new voter, a dead voter might never be replaced.
            let silent = chosen.iter().position(|c| is_old(c) && !c.answers && c.voter.id != me);
            chosen[silent.unwrap_or(fresh)] = leaver;
        } else if chosen.len() > current.len() {
            // Two voters go, because the number has to stay odd.
            chosen.truncate(chosen.len() - 2);
        } else {
            return;
        }
    }
}

/// The current voters that do not leave: first those that answer, then those that do not. The node `me` always counts
/// as one that answers.
fn remaining_voters(
    me: u64,
    current: &Voters,
    members: &ShowMembers<'_>,
) -> (PossibleVoters, PossibleVoters) {
    // A voter that is missing from the member table may come back. So it counts as silent, not as leaving.
    let unknown = |voter: &Voter| PossibleVoter {
        voter: *voter,
        stable: Duration::ZERO,
        zone: 0,
        is_suitable: true,
        answers: false,
        is_stopping: false,
        has_locks: true,
        has_disk: true,
        turn: 0,
    };
    let mut voters: PossibleVoters = current.iter().map(unknown).collect();
    members(&mut |member| {
        if let Some(voter) = voters.iter_mut().find(|c| c.voter == member.voter) {
            *voter = *member;
        }
    });
    let (mut present, mut silent) = (PossibleVoters::new(), PossibleVoters::new());
    for voter in voters {
        let is_me = voter.voter.id == me;
        if is_me || voter.is_suitable {
            let place = if is_me || voter.answers { &mut present } else { &mut silent };
            let _ = place.push(voter);
        }
    }
    (present, silent)
}

/// Removes a voter that does not answer. If all answer, removes one that stops, or else the one with the worst place,
/// or the one that has been stable for the shortest time.
#[inline(never)]
fn drop_worst(voters: &mut PossibleVoters, me: u64) {
    let rank = |c: &PossibleVoter| {
        (c.answers, !c.is_stopping, c.place_among(voters, c.voter.id), c.stable)
    };
    let others = voters.iter().enumerate().filter(|(_, c)| c.voter.id != me);
    if let Some((at, _)) = others.min_by_key(|(_, c)| rank(c)) {
        voters.remove(at);
    }
}

/// Finds a member that has been stable for long enough. If there is none, an urgent choice takes a younger one.
fn find_new_voter(
    current: &Voters,
    chosen: &PossibleVoters,
    is_urgent: bool,
    eligible: &Eligible,
    members: &ShowMembers<'_>,
) -> Option<PossibleVoter> {
    let after = if is_urgent { eligible.urgent_after } else { eligible.after };
    let mut best = None;
    members(&mut |c| {
        let id = c.voter.id;
        let taken = current.iter().any(|v| v.id == id) || chosen.iter().any(|o| o.voter.id == id);
        let is_stable = c.stable >= after;
        if taken || !c.is_suitable || !c.answers || !is_stable && !is_urgent {
            return;
        }
        let rank = (is_stable, c.turn, c.has_locks, c.place_among(chosen, id), c.stable, id);
        if best.is_none_or(|(best, _)| rank > best) {
            best = Some((rank, *c));
        }
    });
    best.map(|(_, member)| member)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address::Address;
    use std::vec::Vec as List;

    const DEFAULT: Eligible =
        Eligible { after: Duration::from_secs(30), urgent_after: Duration::from_secs(3) };

    fn voter(id: u64) -> Voter {
        Voter { id, address: Address::v4([10, 0, 0, id as u8], 6434) }
    }

    fn member(id: u64, stable_s: u64) -> PossibleVoter {
        let stable = Duration::from_secs(stable_s);
        PossibleVoter {
            voter: voter(id),
            stable,
            zone: 0,
            is_suitable: true,
            answers: true,
            is_stopping: false,
            has_locks: true,
            has_disk: true,
            turn: 0,
        }
    }

    fn voters(ids: &[u64]) -> Voters {
        ids.iter().map(|id| voter(*id)).collect()
    }

    /// The ids of the chosen voters. The first of the current voters is the leader.
    fn chosen(current: &[u64], target: usize, all: &[PossibleVoter]) -> Option<List<u64>> {
        let me = current[0];
        let members = |see: &mut dyn FnMut(&PossibleVoter)| all.iter().for_each(see);
        let chosen = choose_voters(me, &voters(current), target, &DEFAULT, &members)?;
        let mut ids: List<u64> = chosen.iter().map(|v| v.id).collect();
        ids.sort_unstable();
        Some(ids)
    }

    #[test]
    fn cluster_of_61_members_has_five_voters_until_it_has_39() {
        assert_eq!(voter_target(0, 60, 3), 3);
        assert_eq!(voter_target(0, 61, 3), 5);
        assert_eq!(voter_target(0, 40, 5), 5);
        assert_eq!(voter_target(0, 39, 5), 3);
        assert_eq!(voter_target(7, 3, 3), 7);
    }

    #[test]
    fn one_voter_becomes_three_and_never_two() {
        let old = [member(1, 100), member(2, 50)];
        assert_eq!(chosen(&[1], 3, &old), None);
        let three = [old[0], old[1], member(3, 4)];
        assert_eq!(chosen(&[1], 3, &three), Some([1, 2, 3].to_vec()));
        // No member has been stable for long enough, so those that have been stable for the longest time are chosen.
        let young = [member(1, 2), member(2, 1), member(3, 1), member(4, 2)];
        assert_eq!(chosen(&[1], 3, &young), Some([1, 3, 4].to_vec()));
    }

    #[test]
    fn member_that_cannot_grant_locks_becomes_a_voter_only_if_no_other_is_eligible() {
        let mut all = [1, 2, 3, 4].map(|id| member(id, 100 * id));
        all[3].has_locks = false;
        assert_eq!(chosen(&[1], 3, &all), Some([1, 2, 3].to_vec()));
        all[1].has_locks = false;
        assert_eq!(chosen(&[1], 3, &all), Some([1, 3, 4].to_vec()));
    }

    #[test]
    fn burst_of_new_members_changes_no_voter() {
        let mut all = [1, 2, 3].map(|id| member(id, 1_000)).to_vec();
        all.extend((4..200).map(|id| member(id, 29)));
        assert_eq!(chosen(&[1, 2, 3], 3, &all), None);
        assert_eq!(chosen(&[1, 2, 3], 5, &all), None);
        all[10].stable = Duration::from_secs(30);
        assert_eq!(chosen(&[1, 2, 3], 5, &all), None, "one alone would make four");
        all[11].stable = Duration::from_secs(30);
        assert_eq!(chosen(&[1, 2, 3], 5, &all), Some([1, 2, 3, 11, 12].to_vec()));
    }

    #[test]
    fn silent_voter_is_replaced_but_not_just_removed() {
        let silent = PossibleVoter { answers: false, ..member(3, 500) };
        let three = [member(1, 500), member(2, 500), silent];
        assert_eq!(chosen(&[1, 2, 3], 3, &three), None);
        let spare = [three[0], three[1], three[2], member(4, 31)];
        assert_eq!(chosen(&[1, 2, 3], 3, &spare), Some([1, 2, 4].to_vec()));
        // The silent voter is no longer in the member table.
        assert_eq!(chosen(&[1, 2, 3], 3, &[three[0], three[1]]), None);
    }

    /// If new members had to wait for 30 s, a cluster could lose its majority while its machines are replaced.
    #[test]
    fn silent_voter_is_replaced_by_a_new_member_if_one_more_loss_costs_the_majority() {
        let silent = |id| PossibleVoter { answers: false, ..member(id, 500) };
        let newcomer = member(9, 12);
        let three = [member(1, 500), member(2, 500), silent(3), newcomer];
        assert_eq!(chosen(&[1, 2, 3], 3, &three), Some([1, 2, 9].to_vec()));
        // While one of five voters is silent, one more loss does not cost the majority.
        let mut five = [1, 2, 3, 4].map(|id| member(id, 500)).to_vec();
        five.extend([silent(5), newcomer]);
        assert_eq!(chosen(&[1, 2, 3, 4, 5], 5, &five), None);
        five[3].answers = false;
        assert_eq!(chosen(&[1, 2, 3, 4, 5], 5, &five), Some([1, 2, 3, 4, 9].to_vec()));
    }

    #[test]
    fn leaving_voter_is_removed() {
        let leaving = PossibleVoter { is_suitable: false, ..member(3, 500) };
        let three = [member(1, 500), member(2, 500), leaving];
        assert_eq!(chosen(&[1, 2, 3], 3, &three), Some([1].to_vec()));
        let spare = [three[0], three[1], three[2], member(4, 31)];
        assert_eq!(chosen(&[1, 2, 3], 3, &spare), Some([1, 2, 4].to_vec()));
        let both = [three[0], PossibleVoter { is_suitable: false, ..three[1] }, leaving];
        assert_eq!(chosen(&[1, 2, 3], 3, &both), Some([1].to_vec()));
    }

    #[test]
    fn silent_voters_are_removed_before_they_become_a_majority() {
        let goes = |id| PossibleVoter { is_suitable: false, ..member(id, 500) };
        let silent = |id| PossibleVoter { answers: false, ..member(id, 0) };
        let five = [member(1, 500), goes(2), goes(3), silent(4), silent(5)];
        assert_eq!(chosen(&[1, 2, 3, 4, 5], 5, &five), Some([1].to_vec()));
    }

    /// A majority stays in each step.
    #[test]
    fn voters_that_leave_together_are_replaced_in_steps() {
        let goes = |id| PossibleVoter { is_suitable: false, ..member(id, 500) };
        let all = [member(1, 500), goes(2), goes(3), member(4, 90), member(5, 80)];
        assert_eq!(chosen(&[1, 2, 3], 3, &all), Some([1, 3, 4].to_vec()));
        assert_eq!(chosen(&[1, 3, 4], 3, &all), Some([1, 4, 5].to_vec()));
        assert_eq!(chosen(&[1, 4, 5], 3, &all), None);
    }

    #[test]
    fn leaving_voter_that_may_run_the_first_release_goes_first() {
        let goes =
            |id, has_locks| PossibleVoter { is_suitable: false, has_locks, ..member(id, 500) };
        let all = [member(1, 500), goes(2, true), goes(3, false), member(4, 90), member(5, 80)];
        assert_eq!(chosen(&[1, 2, 3], 3, &all), Some([1, 2, 4].to_vec()));
    }

    #[test]
    fn dead_voter_is_replaced_before_a_leaving_one_goes() {
        let silent = PossibleVoter { answers: false, ..member(2, 0) };
        let leaving = PossibleVoter { is_suitable: false, ..member(3, 500) };
        let all = [member(1, 500), silent, leaving, member(4, 31)];
        assert_eq!(chosen(&[1, 2, 3], 3, &all), Some([1, 3, 4].to_vec()));
        assert_eq!(chosen(&[1, 3, 4], 3, &all), Some([1].to_vec()));
    }

    #[test]
    fn three_voters_become_seven_in_steps() {
        let all = [1, 2, 3, 4, 5, 6, 7].map(|id| member(id, 100 - id));
        assert_eq!(chosen(&[1, 2, 3], 7, &all), Some([1, 2, 3, 4, 5].to_vec()));
        assert_eq!(chosen(&[1, 2, 3, 4, 5], 7, &all), Some([1, 2, 3, 4, 5, 6, 7].to_vec()));
    }

    #[test]
    fn smaller_target_removes_the_youngest_voters() {
        let mut five = [1, 2, 3, 4, 5].map(|id| member(id, 100 - id));
        assert_eq!(chosen(&[5, 1, 2, 3, 4], 3, &five), Some([1, 2, 5].to_vec()));
        five[0].answers = false;
        assert_eq!(chosen(&[5, 1, 2, 3, 4], 3, &five), Some([2, 3, 5].to_vec()));
        assert_eq!(chosen(&[1, 2, 3], 1, &five), Some([1].to_vec()));
    }

    #[test]
    fn new_voters_come_from_other_zones_first() {
        let zoned = |id, stable_s, zone| PossibleVoter { zone, ..member(id, stable_s) };
        let all = [
            zoned(1, 900, 7),
            zoned(2, 800, 7),
            zoned(3, 700, 7),
            zoned(4, 60, 8),
            zoned(5, 50, 9),
        ];
        assert_eq!(chosen(&[1], 3, &all), Some([1, 4, 5].to_vec()));
    }

    #[test]
    fn member_without_a_zone_comes_after_one_in_another_zone() {
        let zoned = |id, zone| PossibleVoter { zone, ..member(id, 100 - id) };
        let all = [zoned(1, 7), zoned(2, 0), zoned(3, 8), zoned(4, 9)];
        assert_eq!(chosen(&[1], 3, &all), Some([1, 3, 4].to_vec()));
    }

    #[test]
    fn disks_count_more_than_zones_until_a_majority_has_them() {
        let placed = |id, zone| PossibleVoter { zone, has_disk: zone == 7, ..member(id, 100 - id) };
        let all = [placed(1, 7), placed(2, 8), placed(3, 9), placed(4, 7), placed(5, 7)];
        assert_eq!(chosen(&[1], 3, &all), Some([1, 2, 4].to_vec()));
    }

    #[test]
    fn random_choices_follow_the_rules() {
        let mut rng = crate::rng::Rng::new(5);
        for _ in 0..20_000 / crate::MIRI_DIVISOR {
            let count = 1 + rng.below(9) as u64;
            let all: List<PossibleVoter> = (1..=count)
                .map(|id| PossibleVoter {
                    zone: rng.below(3),
                    is_suitable: rng.below(4) > 0,
                    answers: rng.below(4) > 0,
                    ..member(id, u64::from(rng.below(60)))
                })
                .collect();
            let size = [1, 3, 5, 7][rng.below(4) as usize].min(count - (count + 1) % 2);
            let current: List<u64> = (1..=size).collect();
            let target = [1, 3, 5, 7][rng.below(4) as usize];
            let Some(chosen) = chosen(&current, target, &all) else { continue };
            assert!(chosen.len() % 2 == 1 && chosen.contains(&1), "{chosen:?}");
            assert!(chosen.windows(2).all(|pair| pair[0] != pair[1]), "{chosen:?}");
            let of = |id: &u64| all[*id as usize - 1];
            let still_answers = |id: &&u64| current.contains(id) && (**id == 1 || of(id).answers);
            // If a new voter is chosen, the old voters that stay and answer are a majority of the old set and of the
            // new one. This is impossible if too few old voters answer, or if there was only one.
            let staying = chosen.iter().filter(still_answers).count();
            let has_new = chosen.iter().any(|id| !current.contains(id));
            let has_majority = staying > current.len().max(chosen.len()) / 2;
            let is_possible = current.iter().filter(still_answers).count() > current.len() / 2;
            assert!(
                has_majority || !has_new || !is_possible || current.len() == 1,
                "{current:?} -> {chosen:?}"
            );
            // A leaving member is chosen only if it is a voter that answers.
            let leaver = chosen.iter().find(|id| **id != 1 && !of(id).is_suitable);
            assert!(leaver.is_none_or(|id| current.contains(id) && of(id).answers), "{chosen:?}");
            // The number of voters falls only if one leaves or the target is lower.
            let goes = current.iter().any(|id| *id != 1 && !of(id).is_suitable);
            assert!(goes || chosen.len() >= current.len().min(target), "{current:?} -> {chosen:?}");
        }
    }
}
