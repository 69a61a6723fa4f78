//! The waiting node hears of the other leader only from members that have lost it, or are cut off from it.

use super::*;

/// The other council loses two voters, and the machine of its leader returns with an empty disk. The waiting node does not
/// reach that address, so it does not see the new node id there. Nor do the members without a vote.
fn assert_leader_after_loss(members: u8) {
    let mut cluster = Cluster::with_councils(0, &[1, 3 + members]);
    let mut returning = cluster.switch_off(1);
    let mut running = cluster.switch_off(3 + usize::from(members));
    keep_only_voter(&mut returning);
    raise_tokens(&mut running);
    cluster.switch_on(running);
    cluster.run(20_000);
    let before = cluster.leading_versions()[0];
    cluster.hosts.sort_by_key(|it| (!it.is_elected(), !it.node.council().has_vote()));
    let numbers: List<_> = cluster.hosts.iter().map(Host::number).collect();
    cluster.walls = numbers[..2].iter().map(|it| [OLDER, *it]).collect();
    cluster.switch_on(returning);
    cluster.run_with_at_most_one_leader(20);
    let mut lost = cluster.switch_off(2);
    lost.pop();
    lost[0].disk = None;
    cluster.walls.extend(numbers[3..].iter().map(|it| [numbers[0], *it]));
    cluster.switch_on(lost);
    cluster.run(150_000);
    assert!(cluster.leader().is_some());
    assert!(cluster.leading_versions()[0].is_above(before));
}

#[test]
fn waiting_node_leads_although_a_survivor_goes_on_announcing_a_lost_leader() {
    assert_leader_after_loss(0);
}

#[test]
fn waiting_node_leads_although_a_member_cannot_tell_that_its_leader_is_lost() {
    assert_leader_after_loss(1);
}

#[test]
fn mutant_that_vouches_for_an_unconfirmed_leader_is_found() {
    assert_needed(
        Rule::TellOfUnconfirmedLeader,
        waiting_node_leads_although_a_member_cannot_tell_that_its_leader_is_lost,
    );
}

#[test]
fn mutant_that_announces_a_lost_leader_as_if_it_led_is_found() {
    assert_needed(
        Rule::TellOfLostLeader,
        waiting_node_leads_although_a_survivor_goes_on_announcing_a_lost_leader,
    );
}

/// The voters of each council reach only one member of the other one, and that member does not hear its own elected node.
#[test]
fn one_of_two_councils_gets_a_leader_although_they_hear_of_each_other_only_at_second_hand() {
    let mut cluster = Cluster::with_two_councils(0);
    let mut older = cluster.switch_off(3);
    let mut younger = cluster.switch_off(4);
    cluster.switch_on(older);
    cluster.start(OLDER + 3, None);
    cluster.run(20_000);
    older = cluster.switch_off(4);
    for council in [&mut older, &mut younger] {
        set_promise(council, 10_000);
        cluster.switch_on(core::mem::take(council));
        *council = cluster.switch_off(4);
    }
    cluster.hosts.extend(older.into_iter().chain(younger));
    cluster.run(4_000);
    cluster.separate_voters();
    for at in 0..3 {
        cluster.join(OLDER + at, YOUNGER + 3);
        cluster.join(YOUNGER + at, OLDER + 3);
    }
    let elected = |cluster: &Cluster| -> List<u8> {
        let hosts = cluster.hosts.iter().filter(|it| it.node.council().is_before_first_lease());
        hosts.map(Host::number).collect()
    };
    cluster.run_until("two elected nodes", |it| elected(it).len() == 2);
    let relay = |host| if host < YOUNGER { OLDER + 3 } else { YOUNGER + 3 };
    let walls = elected(&cluster).into_iter().map(|it| [it, relay(it)]);
    cluster.walls.extend(walls);
    cluster.run_with_at_most_one_leader(300);
    assert!(cluster.leader().is_some());
}

#[test]
fn mutant_that_takes_a_missed_wait_for_a_lease_is_found() {
    assert_needed(
        Rule::TellOfMissedWait,
        one_of_two_councils_gets_a_leader_although_they_hear_of_each_other_only_at_second_hand,
    );
}

/// The same with 14 nodes, so that a voter sends few datagrams to that member.
#[test]
fn tie_at_second_hand_is_broken_within_150_seconds_in_larger_clusters() {
    const SIZE: u8 = 7;
    for seed in 0..8 {
        let mut cluster = Cluster::with_councils(seed, &[SIZE, SIZE]);
        let mut hosts = List::new();
        for mut council in [cluster.switch_off(SIZE.into()), cluster.switch_off(SIZE.into())] {
            set_promise(&mut council, 10_000);
            cluster.switch_on(council);
            hosts.append(&mut cluster.hosts);
        }
        cluster.hosts = hosts;
        cluster.run_until("two elected nodes", |it| {
            it.hosts.iter().filter(|it| it.is_elected()).count() == 2
        });
        cluster.run(2_000);
        let sides = [OLDER, YOUNGER].map(|first| {
            let hosts = || cluster.hosts.iter().filter(|it| it.number() / 10 == first / 10);
            let has_vote = |it: &&Host| it.node.council().has_vote();
            let voters: List<_> = hosts().filter(has_vote).map(Host::number).collect();
            let relay = hosts().find(|it| !has_vote(it)).map(Host::number).unwrap();
            (voters, hosts().find(|it| it.is_elected()).map(Host::number).unwrap(), relay)
        });
        let pairs =
            (0..SIZE).flat_map(|old| (0..SIZE).map(move |new| [OLDER + old, YOUNGER + new]));
        cluster.walls = pairs.collect();
        for ((_, elected, relay), (voters, ..)) in sides.iter().zip(sides.iter().rev()) {
            cluster
                .walls
                .retain(|it| !(it.contains(relay) && voters.iter().any(|v| it.contains(v))));
            cluster.walls.push([*elected, *relay]);
            voters.iter().for_each(|voter| cluster.join(*voter, *relay));
        }
        cluster.run_with_at_most_one_leader(150);
        assert!(cluster.leader().is_some(), "{seed}");
    }
}

#[test]
fn mutant_whose_voters_seldom_repeat_a_wait_is_found() {
    assert_needed(
        Rule::RepeatWait,
        tie_at_second_hand_is_broken_within_150_seconds_in_larger_clusters,
    );
}

/// A voter loses its links to the other voters one after the other, while its elected node waits for a stray council. The
/// stray voter is off for a while, and then hears only that voter.
#[test]
fn member_that_misses_the_end_of_a_wait_does_not_deny_the_lease_for_ever() {
    let mut cluster = Cluster::with_councils(0, &[1, 4]);
    let (mut stray, mut running) = (cluster.switch_off(1), cluster.switch_off(4));
    keep_only_voter(&mut stray);
    raise_tokens(&mut stray);
    give_claim(&mut stray);
    give_claim(&mut running);
    let member: List<_> = running.extract_if(.., |it| !it.node.council().has_vote()).collect();
    cluster.switch_on(stray);
    cluster.run(20_000);
    cluster.switch_on(running);
    cluster.run(15_000);
    cluster.hosts[1..].sort_by_key(|it| !it.is_elected());
    let [elected, cut, third] = [1, 2, 3].map(|at| cluster.hosts[at].number());
    cluster.walls = std::vec![[elected, cut]];
    cluster.run(40_000);
    let stray = cluster.switch_off(1);
    // This member keeps the voter connected, and cannot get its vote.
    let link = member[0].number();
    cluster.need_clocks.push(link);
    cluster.walls.extend([third, elected, link].map(|it| [OLDER, it]));
    cluster.walls.push([third, cut]);
    cluster.switch_on(member);
    cluster.run(90_000);
    cluster.switch_on(stray);
    cluster.run_with_at_most_one_leader(60);
    assert_eq!(cluster.leader(), Some(0));
}

/// Four of five voters return, and reach only one follower of the running council. That follower merges, and gets the fifth
/// vote. From then on, only it can tell of its former leader.
#[test]
fn voter_that_has_merged_tells_of_its_former_leader() {
    let mut cluster = Cluster::with_councils(0, &[5, 3]);
    let (mut returning, running) = (cluster.switch_off(5), cluster.switch_off(3));
    returning.iter_mut().flat_map(|it| &mut it.disk).for_each(|it| it.state.constants.voters = 5);
    cluster.switch_on(returning);
    cluster.run(60_000);
    assert_eq!(cluster.voters(cluster.leader().unwrap()).len(), 5);
    let returning = cluster.switch_off(4);
    cluster.hosts.clear();
    cluster.run(100_000);
    cluster.switch_on(running);
    cluster.run(20_000);
    cluster.hosts.sort_by_key(Host::is_elected);
    let [link, follower, leader] = [0, 1, 2].map(|at| cluster.hosts[at].number());
    let walls = returning.iter().flat_map(|it| [[it.number(), follower], [it.number(), leader]]);
    cluster.walls = walls.collect();
    cluster.switch_on(returning);
    cluster.run_with_at_most_one_leader(200);
    let council = |at: usize| cluster.hosts[at].node.council();
    assert_eq!(council(0).record().cluster, council(3).record().cluster, "{link} has merged");
    assert_eq!(cluster.leader(), Some(2));
}

#[test]
fn mutants_that_count_the_former_council_after_a_merge_are_found() {
    for rule in [Rule::ForgetFormerLeader, Rule::ForgetFormerTerm] {
        assert_needed(rule, voter_that_has_merged_tells_of_its_former_leader);
    }
}
