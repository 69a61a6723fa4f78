//! A new machine with an empty disk and without seeds takes the address of the founder, and is told to found a council.

use super::*;

/// Hosts 2 to 4 vote. The new host 1 is the last one in the list.
fn with_replaced_founder(mut cluster: Cluster) -> Cluster {
    cluster.start_without_vote(1);
    cluster.found_at_once(0);
    (2..=4).for_each(|host| _ = cluster.start(host, None));
    cluster.run(40_000);
    cluster.remove(0);
    assert_eq!(cluster.voters(0), [2, 3, 4]);
    let members = core::mem::take(&mut cluster.hosts);
    cluster.start(1, None);
    cluster.hosts[0].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.hosts.splice(..0, members);
    cluster
}

#[test]
fn founder_that_leads_alone_joins_the_cluster_when_its_network_works() {
    let mut cluster = with_replaced_founder(Cluster { now: IN_2027, ..Cluster::new() });
    cluster.hosts[3].cut = true;
    cluster.run(10_000);
    let token = cluster.hosts[3].node.leader(cluster.now, None).own_token().unwrap();
    assert!(token > cluster.token(0));
    cluster.hosts[3].cut = false;
    cluster.run(5_000);
    assert!(cluster.token(cluster.leader().unwrap()) > token);
    cluster.run(60_000);
    cluster.assert_all_in_council_of(2);
}

#[test]
fn mutant_that_keeps_the_second_council_is_found() {
    assert_needed(
        Rule::GiveWayToLargerCouncil,
        founder_that_leads_alone_joins_the_cluster_when_its_network_works,
    );
}

#[test]
fn founder_with_a_long_period_waits_until_it_is_probed() {
    for nodes_started in 0..12 {
        let mut cluster =
            with_replaced_founder(Cluster { nodes_started, period_ms: 5_000, ..Cluster::new() });
        for _ in 0..300 {
            cluster.run(100);
            assert!(!cluster.hosts[3].node.council().has_founded_alone());
        }
        cluster.assert_all_in_council_of(2);
    }
}

#[test]
fn mutant_that_ignores_the_period_is_found() {
    assert_needed(Rule::AwaitProbes, founder_with_a_long_period_waits_until_it_is_probed);
}
