//! The elected nodes of several councils wait for each other, and one of them has to lead.

use super::*;

/// With the partition, only the older council hears of the other one.
#[test]
fn one_of_two_councils_gets_a_leader_after_a_power_cut_although_they_cannot_merge() {
    for (seed, is_divided) in (0..8).zip([false, true].into_iter().cycle()) {
        let mut cluster = Cluster::with_two_councils(seed);
        let mut all = cluster.switch_off(cluster.hosts.len());
        all.rotate_left(6);
        cluster.switch_on(all);
        if is_divided {
            cluster.separate_voters();
        } else {
            cluster.keep_councils_apart();
        }
        cluster.run_with_at_most_one_leader(30);
        assert!(cluster.leader().is_some(), "{seed}");
    }
}

#[test]
fn mutant_whose_elected_nodes_wait_for_each_other_is_found() {
    assert_needed(
        Rule::BreakTieOfWaits,
        one_of_two_councils_gets_a_leader_after_a_power_cut_although_they_cannot_merge,
    );
}

#[test]
fn one_of_three_councils_gets_a_leader_after_a_power_cut_although_they_cannot_merge() {
    for seed in 0..4 {
        let mut cluster = Cluster::with_councils(seed, &[3, 3, 3]);
        let all = cluster.switch_off(9);
        cluster.switch_on(all);
        cluster.keep_councils_apart();
        cluster.run_with_at_most_one_leader(30);
        assert!(cluster.leader().is_some(), "{seed}");
        cluster.run_with_at_most_one_leader(90);
    }
}

#[test]
fn council_with_the_lower_token_leads_if_the_other_elected_node_never_gets_a_lease() {
    let mut cluster = Cluster::with_councils(0, &[3, 3]);
    for (council, wait_secs) in [15, 3_600].map(|secs| (cluster.switch_off(3), secs)) {
        cluster.switch_on(council);
        cluster.keep_councils_apart();
        let until = cluster.now + Duration::from_secs(wait_secs);
        for host in cluster.hosts.iter_mut().rev().take(3) {
            host.node.protocols.council.wait_for_other_leader(until);
        }
        cluster.run_without_leader(5_000);
    }
    cluster.run_without_leader(60_000);
    cluster.run(30_000);
    assert!(cluster.leader().is_some_and(|at| at < 3));
    assert!(
        cluster.hosts[0].node.council().record().term
            < cluster.hosts[3].node.council().record().term
    );
}

#[test]
fn voter_that_crashes_again_and_again_before_its_lease_does_not_stop_another_council() {
    let mut cluster = Cluster::with_councils(0, &[3, 1]);
    let (mut healthy, mut stray) = (cluster.switch_off(3), cluster.switch_off(1));
    give_claim(&mut healthy);
    give_claim(&mut stray);
    raise_tokens(&mut stray);
    set_second_version(&mut stray);
    set_promise(&mut stray, 3_000);
    cluster.switch_on(healthy);
    for _ in 0..12 {
        cluster.switch_on(stray);
        cluster.run(2_200);
        stray = std::vec![cluster.remove(3)];
        cluster.run(7_000);
    }
    assert!(cluster.leader().is_some());
}

/// The two returning councils hear each other, too. Then the running one loses its quorum.
#[test]
fn two_returning_councils_wait_for_the_leader_of_a_third_one_and_then_for_each_other() {
    for (seed, size) in [(0, 3), (1, 1), (3, 1), (5, 1)] {
        let mut cluster = Cluster::with_councils(seed, &[3, size, size]);
        let mut running = cluster.switch_off(3);
        let mut returning = cluster.switch_off(cluster.hosts.len());
        // A lone founder at its first version would change over in any case.
        returning.iter_mut().flat_map(|it| &mut it.disk).for_each(|it| it.state.id.seq += 1);
        raise_tokens(&mut running);
        cluster.switch_on(running);
        cluster.run(20_000);
        let (leader, before) = (cluster.leader().unwrap(), cluster.leading_versions()[0]);
        cluster.switch_on(returning);
        cluster.keep_councils_apart();
        cluster.run_with_at_most_one_leader(90);
        let awaited = cluster.hosts.iter().filter_map(|it| it.node.awaited_leader(cluster.now));
        assert_eq!(awaited.collect::<List<_>>(), [cluster.hosts[leader].address; 2], "{seed}");
        (0..3).filter(|at| *at != leader).for_each(|at| cluster.hosts[at].cut = true);
        cluster.run_with_at_most_one_leader(120);
        assert!(cluster.leading_versions()[0].is_above(before), "{seed}");
    }
}

#[test]
fn mutant_that_breaks_a_tie_beside_a_third_leader_is_found() {
    assert_needed(
        Rule::BreakTiesInOrder,
        two_returning_councils_wait_for_the_leader_of_a_third_one_and_then_for_each_other,
    );
    assert_needed(
        Rule::BreakTiesInOrder,
        two_councils_that_wait_for_a_third_one_without_a_lease_do_not_begin_to_lead_at_once,
    );
}

/// The elected node of the third council has the greatest or the lowest token, and is lost before its first lease.
#[test]
fn two_councils_that_wait_for_a_third_one_without_a_lease_do_not_begin_to_lead_at_once() {
    for (seed, is_above) in (0..8).zip([true, false].into_iter().cycle()) {
        let mut cluster = Cluster::with_councils(seed, &[3, 1, 1]);
        let (mut third, mut others) = (cluster.switch_off(3), cluster.switch_off(2));
        others.iter_mut().flat_map(|it| &mut it.disk).for_each(|it| it.state.id.seq += 1);
        raise_tokens(if is_above { &mut third } else { &mut others });
        set_promise(&mut third, 300_000);
        cluster.switch_on(third);
        cluster.run(10_000);
        cluster.switch_on(others);
        cluster.keep_councils_apart();
        cluster.run_without_leader(90_000);
        cluster.switch_off(3);
        cluster.run_with_at_most_one_leader(400);
        assert!(cluster.leader().is_some(), "{seed}");
    }
}

/// Each elected node hears more councils than it remembers.
#[test]
fn one_of_six_councils_gets_a_leader_after_a_power_cut_although_they_cannot_merge() {
    let (mut cluster, mut all) = (Cluster { now: IN_2027, ..Cluster::new() }, List::new());
    for host in 1..=6 {
        cluster.start(host, None);
        cluster.hosts[0].node.found(cluster.now, Constants::DEFAULT).unwrap();
        cluster.run(20_000);
        all.extend(cluster.switch_off(1));
    }
    set_second_version(&mut all);
    cluster.switch_on(all);
    cluster.keep_councils_apart();
    cluster.run_with_at_most_one_leader(30);
    assert!(cluster.leader().is_some());
    cluster.run_with_at_most_one_leader(90);
}

#[test]
fn mutant_whose_ties_begin_anew_in_a_full_list_is_found() {
    assert_needed(
        Rule::KeepTieInFullList,
        one_of_six_councils_gets_a_leader_after_a_power_cut_although_they_cannot_merge,
    );
}
