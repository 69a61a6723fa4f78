//! The votes go to members with disks, in as many zones as possible.

use super::*;

/// Hosts 1 to 3 vote, and host 1 leads.
fn three_voters(diskless: &[u8]) -> Cluster {
    let mut cluster = Cluster { diskless: diskless.into(), ..Cluster::new() };
    (1..=3).for_each(|host| _ = cluster.start(host, None));
    cluster.found_at_once(0);
    cluster.run(35_000);
    assert_eq!((cluster.leader(), cluster.voters(0)), (Some(0), [1, 2, 3].into()));
    cluster
}

#[test]
fn only_vote_goes_to_the_member_with_a_disk() {
    for [leaving, diskless, durable] in
        [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]]
    {
        let mut cluster = three_voters(&[diskless]);
        cluster.hosts[usize::from(leaving) - 1].node.leave(cluster.now);
        cluster.run(4_000);
        cluster.hosts.retain(|it| it.address == address(durable));
        cluster.restart_host(durable);
        cluster.run_until("a leader after the power cut", |it| it.leader().is_some());
    }
}

#[test]
fn failed_trials_before_a_council_shrinks_do_not_delay_its_only_vote() {
    let mut cluster = three_voters(&[1, 2]);
    let spare = cluster.start(4, None);
    cluster.hosts[spare].write_time = Duration::from_secs(4);
    cluster.run(130_000);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
    for leaving in [spare, 1] {
        cluster.hosts[leaving].node.leave(cluster.now);
        cluster.run(4_000);
    }
    assert_eq!(cluster.voters(0), [3]);
}

#[test]
fn mutant_that_keeps_the_only_vote_in_memory_is_found() {
    assert_needed(Rule::ImprovePlacement, only_vote_goes_to_the_member_with_a_disk);
}

#[test]
fn only_voter_without_a_disk_leads_on_until_a_member_can_store_its_vote() {
    let mut cluster = three_voters(&[1, 2]);
    let term = cluster.hosts[0].node.council().record().term;
    cluster.hosts[2].node.leave(cluster.now);
    cluster.run(60_000);
    cluster.remove(2);
    let spare = cluster.start(4, None);
    cluster.hosts[spare].disk_hangs = true;
    for _ in 0..1_200 {
        cluster.run(100);
        assert_eq!(cluster.leader(), Some(0));
    }
    assert_eq!(cluster.hosts[0].node.council().record().term, term);
    cluster.hosts[1].cut = true;
    cluster.hosts[spare].disk_hangs = false;
    cluster.run(180_000);
    assert_eq!((cluster.leader(), cluster.voters(spare)), (Some(spare), [4].into()));
}

#[test]
fn council_that_is_set_to_one_voter_gets_one_with_a_disk() {
    let mut cluster = three_voters(&[1, 2]);
    cluster.ask(0, LeaderRequest::Change(Constants { voters: 1, ..Constants::DEFAULT }));
    cluster.run(15_000);
    assert_eq!((cluster.leader(), cluster.voters(2)), (Some(2), [3].into()));
}

#[test]
fn members_with_disks_get_their_votes_back_after_reboots() {
    let mut cluster = three_voters(&[4, 5, 6]);
    (4..=6).for_each(|host| _ = cluster.start(host, None));
    for host in 1..=3 {
        cluster.run(40_000);
        let old = cluster.remove(cluster.position(host));
        cluster.run(20_000);
        assert!(!cluster.voters(0).contains(&host));
        cluster.start_with_disk_of(&old, host);
    }
    cluster.run(60_000);
    // A leader keeps its own vote.
    let leader = cluster.hosts[cluster.leader().unwrap()].address;
    assert!(cluster.voters(0).into_iter().all(|host| host <= 3 || address(host) == leader));
}

/// Each host is in the zone `host % zones`. All start at the same time.
fn in_zones(voters: u8, hosts: u8, zones: u8) -> Cluster {
    let mut cluster = Cluster::founded_with(Constants { voters, ..Constants::DEFAULT }, hosts - 1);
    for (number, host) in (1..).zip(&mut cluster.hosts) {
        host.node.set_tags(cluster.now, &std::format!("zone={}", number % zones)).unwrap();
    }
    cluster.run(10_000);
    cluster
}

fn most_votes_in_a_zone(cluster: &Cluster, zones: u8) -> u8 {
    let voters = cluster.voters(cluster.leader().unwrap());
    let count = |zone| voters.iter().filter(|host| *host % zones == zone).count() as u8;
    (0..zones).map(count).max().unwrap()
}

#[test]
fn first_voters_are_in_different_zones() {
    for hosts in 4..=9 {
        assert_eq!(most_votes_in_a_zone(&in_zones(3, hosts, 3), 3), 1, "{hosts} hosts");
    }
}

#[test]
fn zone_gets_its_votes_back_after_an_outage() {
    for (voters, zones) in [(3, 3), (5, 3)] {
        let mut cluster = in_zones(voters, 9, zones);
        let term = cluster.token(0);
        for is_out in [true, false] {
            (1..)
                .zip(&mut cluster.hosts)
                .for_each(|(number, host)| host.cut = is_out && number % zones == 0);
            cluster.run(80_000);
            assert_eq!(most_votes_in_a_zone(&cluster, zones) > voters.div_ceil(zones), is_out);
        }
        let version = cluster.hosts[0].node.council().committed();
        cluster.run(60_000);
        assert_eq!(
            (cluster.hosts[0].node.council().committed(), cluster.token(0)),
            (version, term)
        );
    }
}

#[test]
fn mutant_that_leaves_the_votes_in_one_zone_is_found() {
    assert_needed(Rule::ImprovePlacement, zone_gets_its_votes_back_after_an_outage);
}

#[test]
fn healthy_voter_keeps_its_vote_if_the_member_in_another_zone_is_worse() {
    let flaws: [fn(&mut Cluster); 4] = [
        |it| it.walls = [[4, 2], [4, 3]].into(),
        |it| it.hosts[3].write_time = Duration::from_secs(4),
        |it| it.hosts[3].node.set_keeps_record(false),
        |it| it.hosts[3].node.set_tags(it.now, "zone=b,locks=no").unwrap(),
    ];
    for (number, add_flaw) in flaws.into_iter().enumerate() {
        let mut cluster = in_zones(3, 3, 1);
        cluster.start(4, None);
        cluster.hosts[3].node.set_tags(cluster.now, "zone=b").unwrap();
        add_flaw(&mut cluster);
        cluster.run(150_000);
        assert_eq!(cluster.voters(0), [1, 2, 3], "flaw {number}");
        // The member is still better than none.
        cluster.remove(2);
        cluster.run(20_000);
        assert_eq!(cluster.voters(0), [1, 2, 4], "flaw {number}");
    }
}

#[test]
fn mutant_that_moves_a_vote_without_a_trial_is_found() {
    assert_needed(
        Rule::TestOptionalLearner,
        healthy_voter_keeps_its_vote_if_the_member_in_another_zone_is_worse,
    );
}

#[test]
fn only_voter_without_a_disk_waits_until_its_successor_is_stable() {
    let mut cluster = Cluster { diskless: [1].into(), ..Cluster::new() };
    (1..=2).for_each(|host| _ = cluster.start(host, None));
    cluster.found_at_once(0);
    for (ms, voter) in [(29_000, 1), (15_000, 2)] {
        cluster.run(ms);
        assert_eq!(cluster.voters(0), [voter]);
    }
}

/// The former voter has the newest version when its disk fails.
#[test]
fn vote_returns_to_a_zone_only_when_the_disk_there_works_again() {
    let mut cluster = in_zones(3, 4, 3);
    cluster.hosts[2].cut = true;
    cluster.run_until("a replacement", |it| it.voters(0) == [1, 2, 4]);
    cluster.hosts[2].cut = false;
    cluster.run(9_000);
    let version = cluster.hosts[0].node.council().committed();
    assert_eq!(cluster.hosts[2].disk.as_ref().unwrap().state.id, version);
    cluster.hosts[2].disk_hangs = true;
    for _ in 0..100 {
        cluster.run(1_000);
        assert_eq!(cluster.voters(0), [1, 2, 4]);
    }
    assert!(cluster.hosts[0].node.council().committed().seq <= version.seq + 3);
    cluster.hosts[2].disk_hangs = false;
    cluster.run(90_000);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
}

#[test]
fn no_vote_moves_while_the_voters_are_getting_their_tags() {
    let mut cluster = three_voters(&[]);
    cluster.start(4, None);
    cluster.hosts[0].node.set_tags(cluster.now, "zone=a").unwrap();
    cluster.hosts[3].node.set_tags(cluster.now, "zone=c").unwrap();
    cluster.run(60_000);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
}

#[test]
fn vote_leaves_a_zone_with_two_although_the_leader_has_no_tag() {
    let mut cluster = three_voters(&[]);
    cluster.start(4, None);
    for (host, tags) in cluster.hosts[1..].iter_mut().zip(["zone=a", "zone=a", "zone=b"]) {
        host.node.set_tags(cluster.now, tags).unwrap();
    }
    cluster.run_until("a vote in the other zone", |it| it.voters(0).contains(&4));
}
