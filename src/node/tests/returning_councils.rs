//! The voters of a council return after another one has been founded, and has got a leader.

use super::merges::{OLDER, YOUNGER};
use super::*;

impl Cluster {
    /// Stops the first `count` hosts, and returns them.
    fn switch_off(&mut self, count: usize) -> List<Host> {
        self.hosts.drain(..count).collect()
    }

    /// Starts these hosts again. Each one has all running hosts as seeds.
    fn switch_on(&mut self, hosts: List<Host>) {
        for Host { address, disk, .. } in hosts {
            let seeds: List<_> = self.hosts.iter().map(|it| it.address).collect();
            let at = self.start(address.octets()[15], disk.as_ref());
            seeds.iter().for_each(|seed| self.hosts[at].node.join(self.now, *seed).unwrap());
        }
    }

    /// The three voters of the older council do not reach those of the younger one, but its fourth member.
    fn separate_voters(&mut self) {
        let pairs = (0..3).flat_map(|old| (0..3).map(move |new| [OLDER + old, YOUNGER + new]));
        self.walls = pairs.collect();
    }

    /// Two councils of three voters. The younger one also has a member without a vote.
    fn with_two_councils(seed: u64) -> Self {
        let mut cluster = Self::with_councils(seed, &[3, 3]);
        let older = cluster.switch_off(3);
        cluster.start(YOUNGER + 3, None);
        cluster.hosts.splice(..0, older);
        cluster.run(5_000);
        cluster
    }
}

#[test]
fn returning_voters_do_not_lead_while_a_partition_delays_the_merge() {
    for seed in 0..4 {
        let mut cluster = Cluster::with_two_councils(seed);
        let older = cluster.switch_off(3);
        cluster.run(20_000);
        cluster.separate_voters();
        cluster.switch_on(older);
        for _ in 0..2_000 {
            cluster.run(50);
            // `leader` panics if two nodes lead.
            assert!(cluster.leader().is_some_and(|at| at < 3));
        }
        let awaited = cluster.hosts.iter().find_map(|it| it.node.awaited_leader(cluster.now));
        assert_eq!(awaited, Some(address(YOUNGER)));
        cluster.walls.clear();
        for _ in 0..600 {
            cluster.run(50);
            assert!(cluster.leading_versions().len() <= 1);
        }
        cluster.assert_merged_after(1);
    }
}

#[test]
fn mutant_that_leads_beside_an_unrelated_leader_is_found() {
    assert_needed(
        Rule::AwaitUnrelatedLeader,
        returning_voters_do_not_lead_while_a_partition_delays_the_merge,
    );
}

#[test]
fn returning_voters_wait_for_the_client_leases_of_the_other_council() {
    let mut cluster = Cluster::with_councils(0, &[3]);
    let older = cluster.switch_off(3);
    (0..3).for_each(|at| _ = cluster.start(YOUNGER + at, None));
    cluster.hosts[0].node.found(cluster.now, Constants::of_lease(10_000)).unwrap();
    cluster.run(60_000);
    cluster.switch_on(older);
    let mut promised_until = cluster.now;
    for _ in 0..1_000 {
        let now = cluster.now;
        let node = &mut cluster.hosts[0].node;
        if node.grant_client_lease(now, None, 6_000).is_some() {
            promised_until = now + Duration::from_secs(6);
        }
        assert!(cluster.leader().is_none_or(|at| at == 0 || now >= promised_until));
        cluster.run(50);
    }
    cluster.assert_all_in_council_of(OLDER);
    assert!(cluster.leader().is_some());
}

#[test]
fn returning_voters_go_on_waiting_if_the_other_leader_seems_failed_for_a_moment() {
    let mut cluster = Cluster::with_two_councils(0);
    let older = cluster.switch_off(3);
    cluster.separate_voters();
    cluster.switch_on(older);
    cluster.run(30_000);
    cluster.walls.extend((0..3).map(|old| [OLDER + old, YOUNGER + 3]));
    cluster.run_until("a failed leader", |it| {
        let mut rows = it.hosts[4..].iter().filter_map(|host| host.node.member(address(YOUNGER)));
        rows.all(|row| !row.is_live())
    });
    cluster.run(5_000);
    cluster.separate_voters();
    for _ in 0..600 {
        cluster.run(50);
        assert_eq!(cluster.leader(), Some(0));
    }
}

#[test]
fn returning_voters_lead_when_the_other_council_has_lost_its_leader() {
    for lost in [0..3, 1..3] {
        let mut cluster = Cluster::with_two_councils(0);
        let older = cluster.switch_off(3);
        cluster.separate_voters();
        cluster.switch_on(older);
        cluster.run(30_000);
        cluster.hosts.drain(lost);
        cluster.run(30_000);
        assert!(cluster.leader().is_some());
    }
}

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
            let rules = mutation::rules().and_without(Rule::MergeCouncils);
            cluster.hosts.iter_mut().for_each(|it| it.node.protocols.council.set_rules(rules));
        }
        for _ in 0..600 {
            cluster.run(50);
            assert!(cluster.leading_versions().len() <= 1, "{seed}");
        }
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
