//! All nodes leave together, and founders with empty disks start meanwhile. The cluster has no founding claim.

use super::*;

/// A new node gets the last vote, or founds another council.
#[test]
fn replacements_have_a_leader_whenever_they_start() {
    for others in [0, 2] {
        for ms in (0..6_000).step_by(200) {
            let mut cluster = Cluster::founded(others);
            cluster.run(40_000);
            cluster.hosts.iter_mut().for_each(|host| host.node.leave(cluster.now));
            cluster.run_and_exit(ms);
            let founders = [8, 9].map(|host| cluster.start(host, None));
            let seeds: List<_> = cluster.hosts.iter().map(|host| host.address).collect();
            for at in founders {
                let node = &mut cluster.hosts[at].node;
                seeds.iter().for_each(|seed| node.join(cluster.now, *seed).unwrap());
                node.found(cluster.now, Constants::DEFAULT).unwrap();
            }
            cluster.run_and_exit(90_000);
            assert!(cluster.hosts.len() == 2 && cluster.leader().is_some(), "{others}, {ms} ms");
        }
    }
}

#[test]
fn last_voter_has_to_outlast_the_other_members() {
    assert_needed(Rule::OutlastLeavers, replacements_have_a_leader_whenever_they_start);
}
