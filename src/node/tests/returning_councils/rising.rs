//! A waiting node rises above the other council before it leads in its place.

use super::*;

/// The returning voters would change over, but do not reach the followers of the other council.
#[test]
fn waiting_node_rises_before_it_follows_a_leader_that_is_lost() {
    for (is_leader_lost, promise_ms) in [(false, 2_000), (true, 2_000), (true, 70_000)] {
        let mut cluster = Cluster::with_councils(0, &[3, 3]);
        let (older, mut younger) = (cluster.switch_off(3), cluster.switch_off(3));
        give_claim(&mut younger);
        raise_tokens(&mut younger);
        set_promise(&mut younger, promise_ms);
        cluster.switch_on(younger);
        cluster.run(20_000 + u64::from(promise_ms));
        let (leader, before) = (cluster.leader().unwrap(), cluster.leading_versions()[0]);
        let followers = (0..3).filter(|at| usize::from(*at) != leader);
        cluster.walls =
            followers.flat_map(|at| (0..3).map(move |old| [OLDER + old, YOUNGER + at])).collect();
        cluster.switch_on(older);
        cluster.run(20_000);
        assert_eq!(cluster.leading_versions(), [before]);
        (0..3)
            .filter(|at| (*at == leader) == is_leader_lost)
            .for_each(|at| cluster.hosts[at].cut = true);
        cluster.hosts[..3].iter_mut().for_each(|it| it.disk_hangs = true);
        cluster.run(u64::from(promise_ms) * 5 / 4);
        cluster.run_until("a leader", |it| it.leader().is_some());
        assert!(cluster.leading_versions()[0].is_above(before));
    }
}

#[test]
fn mutant_that_follows_a_lost_leader_with_a_lower_token_is_found() {
    assert_needed(
        Rule::RiseAboveLostLeader,
        waiting_node_rises_before_it_follows_a_leader_that_is_lost,
    );
}

/// The announcement comes with a hello, before the row of its leader. After a rise, the other council would have to rise
/// in turn before the merge.
#[test]
fn elected_node_does_not_rise_above_a_leader_that_is_no_member_yet() {
    let mut cluster = Cluster::with_councils(0, &[1, 3]);
    let (mut returning, mut running) = (cluster.switch_off(1), cluster.switch_off(3));
    set_second_version(&mut returning);
    raise_tokens(&mut running);
    cluster.switch_on(running);
    cluster.run(20_000);
    let (leader, before) = (cluster.leader().unwrap(), cluster.leading_versions()[0]);
    let running = cluster.switch_off(3);
    cluster.switch_on(returning);
    cluster.hosts.extend(running);
    cluster.run_until("an elected node", |it| it.hosts[0].node.council().is_before_first_lease());
    cluster.run(200);
    let follower = cluster.hosts[1 + (leader + 1) % 3].address;
    cluster.hosts[0].node.join(cluster.now, follower).unwrap();
    cluster.run_with_at_most_one_leader(20);
    cluster.assert_all_in_council_of(YOUNGER);
    assert_eq!(cluster.leading_versions()[0].term, before.term);
}

/// Starts a council with a founding claim and greater tokens, and then another one, whose voters reach only its leader.
/// Returns the version of that leader, which is the first host. Its fellow voters are the next two.
fn wait_without_merge(lease_ms: u32) -> (Cluster, Version) {
    let mut cluster = Cluster::with_councils(0, &[3, 3]);
    let (returning, mut running) = (cluster.switch_off(3), cluster.switch_off(3));
    raise_tokens(&mut running);
    give_claim(&mut running);
    let records = running.iter_mut().flat_map(|it| &mut it.disk);
    records.for_each(|it| it.state.constants = Constants::of_lease(lease_ms));
    cluster.switch_on(running);
    cluster.run(60_000);
    let (leader, version) = (cluster.leader().unwrap(), cluster.leading_versions()[0]);
    cluster.hosts.swap(0, leader);
    let followers = cluster.hosts[1..].iter().map(Host::number);
    cluster.walls = followers.flat_map(|it| (0..3).map(move |old| [OLDER + old, it])).collect();
    cluster.switch_on(returning);
    cluster.run(20_000);
    assert_eq!(cluster.leading_versions(), [version]);
    (cluster, version)
}

#[test]
fn waiting_node_rises_if_the_other_council_is_lost_between_two_leases() {
    let (mut cluster, before) = wait_without_merge(10_000);
    let mut running = cluster.switch_off(3);
    running.pop();
    cluster.switch_on(running);
    cluster.run_until("an elected node", |it| {
        it.hosts[3..].iter().any(|host| host.node.council().is_before_first_lease())
    });
    cluster.run_without_leader(5_000);
    cluster.hosts.truncate(3);
    cluster.run(10_000);
    cluster.run_until("a leader", |it| it.leader().is_some());
    assert!(cluster.leading_versions()[0].is_above(before));
}

#[test]
fn mutant_that_does_not_rise_above_a_stuck_council_is_found() {
    assert_needed(
        Rule::RiseAboveStuckCouncil,
        waiting_node_rises_if_the_other_council_is_lost_between_two_leases,
    );
}

#[test]
fn waiting_node_with_slow_disks_does_not_lead_before_it_has_risen() {
    let (mut cluster, before) = wait_without_merge(1_000);
    cluster.switch_off(3);
    cluster.hosts.iter_mut().for_each(|it| it.write_time = Duration::from_secs(5));
    for _ in 0..1_800 {
        cluster.run(50);
        assert!(cluster.leading_versions().iter().all(|it| it.is_above(before)));
    }
    assert!(cluster.leader().is_some());
}

#[test]
fn mutant_whose_wait_ends_before_its_rise_is_found() {
    assert_needed(
        Rule::RiseBeforeWaitEnds,
        waiting_node_with_slow_disks_does_not_lead_before_it_has_risen,
    );
}

/// The other leader steps down, and the next election there ends only after its leases. Both councils could otherwise
/// begin to lead at the same instant.
#[test]
fn waiting_node_leaves_the_other_council_time_for_a_slow_election() {
    let (mut cluster, before) = wait_without_merge(1_001);
    for (is_cut, secs) in [(true, 8), (false, 20)] {
        cluster.hosts[1..3].iter_mut().for_each(|it| it.cut = is_cut);
        for _ in 0..secs * 20 {
            cluster.run(50);
            assert!(cluster.leader().is_none_or(|at| at < 3));
        }
    }
    assert!(cluster.leading_versions()[0].is_above(before));
}

#[test]
fn mutant_that_leads_during_an_election_of_the_other_council_is_found() {
    assert_needed(
        Rule::AwaitElectionThere,
        waiting_node_leaves_the_other_council_time_for_a_slow_election,
    );
}
