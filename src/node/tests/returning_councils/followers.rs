//! The followers of an elected node tell it for which leaders it has to wait.

use super::*;
use crate::council::{AwaitedLeader, ClaimCheck, ClaimStep};

/// Only one of the returning voters reaches the other council.
#[test]
fn elected_node_waits_for_a_leader_that_only_its_follower_hears() {
    for hearing in 0..3 {
        let mut cluster = Cluster::with_councils(0, &[3, 3]);
        let (returning, mut running) = (cluster.switch_off(3), cluster.switch_off(3));
        raise_tokens(&mut running);
        cluster.switch_on(running);
        cluster.run(20_000);
        let (leader, before) = (cluster.leader().unwrap(), cluster.leading_versions()[0]);
        let deaf = (0..3).filter(|at| *at != hearing);
        cluster.walls =
            deaf.flat_map(|old| (0..3).map(move |new| [OLDER + old, YOUNGER + new])).collect();
        cluster.switch_on(returning);
        cluster.keep_councils_apart();
        cluster.run_with_at_most_one_leader(100);
        let awaited = cluster.hosts.iter().find_map(|it| it.node.awaited_leader(cluster.now));
        assert_eq!(awaited, Some(cluster.hosts[leader].address));
        cluster.switch_off(3);
        cluster.run_until("a leader", |it| it.leader().is_some());
        assert!(cluster.leading_versions()[0].is_above(before), "{hearing}");
    }
}

#[test]
fn mutant_whose_followers_do_not_tell_of_an_unrelated_leader_is_found() {
    assert_needed(
        Rule::TellOfUnrelatedLeader,
        elected_node_waits_for_a_leader_that_only_its_follower_hears,
    );
}

#[test]
fn elected_node_yields_only_to_news_of_a_voter_and_only_before_its_first_lease() {
    let mut cluster = Cluster::with_councils(0, &[4]);
    let version = Version { term: Term::at_unix_secs(2_000_000_000), seq: 1 };
    let leader = AwaitedLeader { address: address(YOUNGER), version, rises: false };
    let news = ClaimCheck { cluster: 7 << 32, age_ms: 60_000, step: ClaimStep::Awaited(leader) };
    let tell = |cluster: &mut Cluster, has_vote| {
        let is_sender = |it: &&Host| !it.is_elected() && it.node.council().has_vote() == has_vote;
        let from = cluster.hosts.iter().find(is_sender).unwrap().address;
        let elected = cluster.hosts.iter_mut().find(|it| it.is_elected()).unwrap();
        elected.node.handle_claim_check(cluster.now, from, news);
    };
    tell(&mut cluster, true);
    cluster.run(1_000);
    assert_eq!(cluster.leader(), Some(0));
    for is_from_voter in [false, true] {
        let all = cluster.switch_off(4);
        cluster.switch_on(all);
        cluster.run_until("an elected node", |it| {
            it.hosts.iter().any(|host| host.node.council().is_before_first_lease())
        });
        tell(&mut cluster, is_from_voter);
        cluster.run(20_000);
        assert_eq!(cluster.leader().is_none(), is_from_voter);
    }
}

/// A follower is cut off, and hears a stray council, which is gone when the follower returns.
#[test]
fn council_that_a_follower_has_heard_before_the_last_lease_delays_no_transfer() {
    for successor in [1, 2] {
        let mut cluster = Cluster::with_councils(0, &[3, 1]);
        let (running, mut stray) = (cluster.switch_off(3), cluster.switch_off(1));
        set_second_version(&mut stray);
        set_promise(&mut stray, 30_000);
        cluster.switch_on(stray);
        cluster.run(40_000);
        let stray = cluster.switch_off(1);
        cluster.switch_on(running);
        cluster.run(20_000);
        let leader = cluster.leader().unwrap();
        cluster.hosts.swap(0, leader);
        let [first, second, follower] = [0, 1, 2].map(|at| cluster.hosts[at].number());
        cluster.walls =
            [first, second].iter().flat_map(|it| [[*it, follower], [*it, YOUNGER]]).collect();
        cluster.run(5_000);
        cluster.hosts.extend(stray);
        cluster.hosts[3].node.join(cluster.now, address(follower)).unwrap();
        cluster.keep_councils_apart();
        cluster.run(40_000);
        assert_eq!(cluster.hosts[2].node.other_council(), Some(address(YOUNGER)));
        cluster.remove(3);
        cluster.walls.clear();
        cluster.run(6_000);
        cluster.transfer_to(successor);
        cluster.run(3_000);
        assert_eq!(cluster.leader(), Some(successor));
    }
}

/// Only the leader reaches the stray council. After its restart, it does not know that the two have led side by side.
#[test]
fn restarted_follower_does_not_stop_a_council_that_has_led_beside_another_one() {
    let mut cluster = Cluster::with_councils(0, &[3, 3]);
    cluster.keep_councils_apart();
    cluster.walls =
        (1..3).flat_map(|old| (0..3).map(move |new| [OLDER + old, YOUNGER + new])).collect();
    let leader = cluster.switch_off(1);
    cluster.run_until("an elected node", |it| {
        it.hosts.iter().any(|host| host.node.council().is_before_first_lease())
    });
    cluster.switch_on(leader);
    cluster.keep_councils_apart();
    cluster.run(15_000);
    assert_eq!(cluster.leading_versions().len(), 2);
}

#[test]
fn mutant_that_yields_in_an_ordinary_election_is_found() {
    let rule = Rule::YieldOnlyAfterAbsence;
    assert_needed(rule, council_that_a_follower_has_heard_before_the_last_lease_delays_no_transfer);
    assert_needed(rule, restarted_follower_does_not_stop_a_council_that_has_led_beside_another_one);
}

/// Starts the returning voters. Two of them elect a node, and the third one then hears of the younger council, but only
/// from the member `relay`.
fn return_with_one_link(cluster: &mut Cluster, mut returning: List<Host>, relay: u8) {
    let pairs = (0..3).flat_map(|old| (0..4).map(move |new| [OLDER + old, YOUNGER + new]));
    cluster.walls = pairs.filter(|it| *it != [OLDER + 2, relay]).collect();
    let follower = returning.split_off(2);
    cluster.switch_on(returning);
    cluster.run_until("an elected node", |it| {
        it.hosts.iter().any(|host| host.node.council().is_before_first_lease())
    });
    cluster.switch_on(follower);
    cluster.keep_councils_apart();
}

/// The follower could not tell whether that leader is still there.
#[test]
fn follower_does_not_stop_its_council_for_a_leader_that_it_has_not_heard_itself() {
    let mut cluster = Cluster::with_two_councils(0);
    let returning = cluster.switch_off(3);
    return_with_one_link(&mut cluster, returning, YOUNGER + 3);
    cluster.run(15_000);
    assert_eq!(cluster.leading_versions().len(), 2);
}

#[test]
fn mutant_whose_follower_tells_of_a_leader_that_it_has_not_heard_is_found() {
    assert_needed(
        Rule::TellOnlyOfHeardLeader,
        follower_does_not_stop_its_council_for_a_leader_that_it_has_not_heard_itself,
    );
}

/// Resources have seen greater tokens than that of the other leader.
#[test]
fn follower_does_not_stop_its_council_for_a_leader_with_a_lower_token_than_before() {
    let mut cluster = Cluster::with_councils(0, &[3, 3]);
    let mut returning = cluster.switch_off(3);
    raise_tokens(&mut returning);
    returning.iter_mut().flat_map(|it| &mut it.disk).for_each(|it| it.state.id.term = it.term);
    let founding_term = returning[2].node.first_term();
    return_with_one_link(&mut cluster, returning, YOUNGER);
    cluster.hosts[5].node.restore_first_term(founding_term);
    cluster.run(15_000);
    assert_eq!(cluster.leading_versions().len(), 2);
}

#[test]
fn mutant_whose_follower_tells_of_a_leader_that_resources_refuse_is_found() {
    assert_needed(
        Rule::TellOnlyOfUsableLeader,
        follower_does_not_stop_its_council_for_a_leader_with_a_lower_token_than_before,
    );
    assert_needed(
        Rule::TellOnlyOfUsableLeader,
        elected_node_does_not_wait_for_a_lower_token_because_of_a_follower_with_an_old_disk,
    );
}

/// The follower has missed the terms in which its council has overtaken the other one.
#[test]
fn elected_node_does_not_wait_for_a_lower_token_because_of_a_follower_with_an_old_disk() {
    let mut cluster = Cluster::with_councils(0, &[3, 3]);
    let mut returning = cluster.switch_off(3);
    raise_tokens(&mut returning[..2]);
    returning[..2].iter_mut().flat_map(|it| &mut it.disk).for_each(|it| it.state.id.term = it.term);
    return_with_one_link(&mut cluster, returning, YOUNGER);
    cluster.run(15_000);
    assert_eq!(cluster.leading_versions().len(), 2);
}
