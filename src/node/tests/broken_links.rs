//! Foundings and forced recoveries while some nodes reach each other only through others, or not at all.

use super::*;

impl Cluster {
    /// Whether this host holds the final intention of host 1.
    fn awaits_host_1(&self, host: u8) -> bool {
        self.hosts[self.position(host)].node.protocols.swim.must_answer(address(1))
    }

    /// Unlike [`leader`](Self::leader), this allows several, and includes nodes that are cut off.
    fn count_leaders(&self) -> usize {
        (0..self.hosts.len()).filter(|at| self.claims(*at)).count()
    }
}

/// The link between voters 1 and 3 is broken, and voter 2 is away. An operator recovers the council on both. Then
/// voter 2 returns, and joins one of the two councils.
#[test]
fn rivals_that_meet_only_through_a_member_end_with_one_leader() {
    for run in 0..8 {
        let now = Instant::from_micros(1_800_000_000_000_000);
        let mut cluster = Cluster { now, nodes_started: 10 * run, ..Cluster::new() };
        cluster.distant = (1..=3).map(|host| (host, Duration::from_millis(1))).collect();
        for host in 1..=3 {
            let at = cluster.start(host, None);
            cluster.hosts[at].write_time = Duration::from_millis(5);
        }
        cluster.found_at_once(0);
        cluster.run(10_000);
        cluster.walls = [[1, 3]].to_vec();
        cluster.run(10_000);
        cluster.hosts[1].cut = true;
        cluster.run(45_000);
        for at in [2, 0] {
            cluster.hosts[at].node.recover(cluster.now).unwrap();
            cluster.run(15_000);
        }
        cluster.hosts[1].cut = false;
        cluster.run(120_000);
        let id = |host: &Host| host.node.council().record().cluster;
        assert!(cluster.hosts.iter().all(|host| id(host) == id(&cluster.hosts[0])), "run {run}");
        assert_eq!(cluster.count_leaders(), 1, "run {run}");
    }
}

/// During a partition, host 4 is replaced, and an operator recovers the council there. Then the parts meet, except for
/// the two leaders. So the old leader still has the former id of host 4.
#[test]
fn old_leader_stops_for_a_successor_whose_leader_has_a_new_id() {
    let mut cluster = Cluster::with_voters_in_2027();
    for host in 4..=6 {
        cluster.start(host, None);
    }
    cluster.run(10_000);
    cluster.walls = (1..=3).flat_map(|voter| (4..=6).map(move |other| [voter, other])).collect();
    cluster.run(40_000);
    cluster.remove(3);
    let new = cluster.start(4, None);
    cluster.hosts[new].node.join(cluster.now, address(5)).unwrap();
    cluster.run(30_000);
    cluster.hosts[new].node.recover(cluster.now).unwrap();
    cluster.run(20_000);
    cluster.walls = [[1, 4]].to_vec();
    cluster.run_until("the old leader hears of the successor, and of its leader", |cluster| {
        let node = &cluster.hosts[0].node;
        node.announcements.told_of_successor(node.council()).is_some()
            && node.member(address(4)).is_some_and(|member| member.is_live())
    });
    for _ in 0..60 {
        cluster.run(500);
        assert!(cluster.count_leaders() <= 1);
    }
    assert!(cluster.leader().is_some());
}

#[test]
fn recovery_is_refused_beside_an_only_voter_that_is_reached_only_through_others() {
    let mut cluster = Cluster::founded(1);
    cluster.run(10_000);
    cluster.walls = [[1, 3]].to_vec();
    let new = cluster.start(3, None);
    cluster.hosts[new].node.join(cluster.now, address(2)).unwrap();
    cluster.run(60_000);
    assert_eq!(cluster.hosts[new].node.check_recovery(cluster.now), Err(RecoverError::Suspected));
}

/// Until their first commits, both nodes know only announcements of the lost council. `Cluster::run` fails if nodes
/// answer each other without end.
#[test]
fn two_recoveries_at_once_on_slow_disks_end_with_one_leader() {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.start(4, None);
    cluster.start(5, None);
    cluster.run(10_000);
    cluster.hosts.drain(..3);
    cluster.run(45_000);
    for host in &mut cluster.hosts {
        host.write_time = Duration::from_secs(2);
        host.node.recover(cluster.now).unwrap();
    }
    cluster.run(40_000);
    assert_eq!(cluster.count_leaders(), 1);
}

/// The founders have met, and none has founded a council yet.
fn founders_that_have_met(count: u8) -> Cluster {
    distant_founders_that_have_met(count, Duration::from_millis(1))
}

fn distant_founders_that_have_met(count: u8, distance: Duration) -> Cluster {
    let mut cluster = Cluster::new();
    cluster.distant = (1..=count).map(|host| (host, distance)).collect();
    for host in 1..=count {
        let at = cluster.start(host, None);
        cluster.hosts[at].node.found(cluster.now, Constants::DEFAULT).unwrap();
    }
    let knows_all = |host: &Host| {
        host.node.members(0).filter(|(_, member)| member.id != 0).count() == count.into()
    };
    cluster.run_until("all have met", |cluster| cluster.hosts.iter().all(knows_all));
    cluster
}

#[test]
fn founders_that_have_met_found_one_council_although_the_network_fails() {
    let faults: [fn(&mut Cluster); 5] = [
        |cluster| cluster.hosts[0].cut = true,
        |cluster| cluster.hosts[4].cut = true,
        |cluster| cluster.mute.push(1),
        |cluster| cluster.deaf.push(1),
        |cluster| {
            cluster.walls = (1..=2).flat_map(|few| (3..=5).map(move |it| [few, it])).collect()
        },
    ];
    for (number, fault) in faults.iter().enumerate() {
        for after_ms in [0, 1_300] {
            let mut cluster = founders_that_have_met(5);
            cluster.run(after_ms);
            fault(&mut cluster);
            cluster.run(40_000);
            assert_eq!(cluster.count_leaders(), 1, "fault {number} after {after_ms} ms");
            cluster.hosts.iter_mut().for_each(|host| host.cut = false);
            (cluster.mute, cluster.deaf, cluster.walls) = Default::default();
            cluster.run(40_000);
            assert_eq!(
                cluster.count_leaders(),
                1,
                "fault {number} after {after_ms} ms, at the end"
            );
        }
    }
}

/// The first founder may have got all answers, and lead. The others cannot tell whether it has failed instead.
#[test]
fn founders_found_no_second_council_whenever_the_first_one_is_cut_off() {
    for (count, write_ms) in [(2, 0), (3, 5), (3, 300), (9, 5)] {
        for after_ms in (1_400..2_800).step_by(50) {
            let mut cluster = founders_that_have_met(count);
            cluster.hosts[0].write_time = Duration::from_millis(write_ms);
            cluster.run(after_ms);
            cluster.hosts[0].cut = true;
            cluster.run(12_000);
            let case = std::format!("{count} founders, {write_ms} ms a write, after {after_ms} ms");
            assert!(cluster.count_leaders() <= 1, "{case}");
            cluster.hosts[0].cut = false;
            cluster.run_until(&case, |cluster| cluster.leader().is_some());
        }
    }
}

#[test]
fn founders_have_to_wait_for_a_founder_whose_intention_was_final() {
    assert_needed(
        Rule::AwaitFinalFounder,
        founders_found_no_second_council_whenever_the_first_one_is_cut_off,
    );
}

#[test]
fn founder_that_is_lost_after_its_final_intention_blocks_others_until_it_is_forgotten() {
    let mut cluster = founders_after_a_final_intention();
    cluster.run(10);
    cluster.remove(0);
    cluster.run(60_000);
    // A new founder learns from the others whom they wait for.
    let at = cluster.start(4, None);
    cluster.hosts[at].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.run(60_000);
    assert_eq!(cluster.leader(), None);
    for host in &cluster.hosts {
        assert_eq!(host.node.awaited_founder(cluster.now), Some(address(1)));
    }
    cluster.hosts[0].node.forget(cluster.now, address(1)).unwrap();
    cluster.run(20_000);
    assert!(cluster.leader().is_some());
}

/// Host 1 has a disk that takes 300 ms a write, and is writing the first version of its council.
fn founder_before_its_first_commit() -> Cluster {
    let mut cluster = founders_that_have_met(3);
    cluster.hosts[0].write_time = Duration::from_millis(300);
    cluster.run_until("a version", |cluster| cluster.hosts[0].node.council().has_council());
    cluster.run(100);
    cluster
}

#[test]
fn founders_wait_for_one_that_has_restarted_with_its_council_and_is_cut_off() {
    for cut_after_ms in [100, 1_000, 3_000] {
        let mut cluster = founder_before_its_first_commit();
        // The write reaches the disk, and the process dies before it learns so.
        let (.., record) = cluster.remove(0).write.unwrap();
        cluster.run(1_000);
        let founder = cluster.start(1, Some(&record));
        cluster.run(cut_after_ms);
        cluster.hosts[founder].cut = true;
        cluster.run(60_000);
        assert_eq!(cluster.count_leaders(), 1, "{cut_after_ms} ms");
    }
}

#[test]
fn founder_that_starts_later_also_waits_for_one_that_is_cut_off() {
    for new_host in [3, 4] {
        let mut cluster = founder_before_its_first_commit();
        cluster.hosts[0].cut = true;
        cluster.hosts.swap(0, 1);
        cluster.run(30_000);
        cluster.hosts.retain(|host| host.address != address(new_host));
        let at = cluster.start(new_host, None);
        cluster.hosts[at].node.found(cluster.now, Constants::DEFAULT).unwrap();
        cluster.run(120_000);
        assert_eq!((cluster.count_leaders(), cluster.claims(1)), (1, true), "host {new_host}");
    }
}

/// Host 1 would go first, but nobody hears it until host 2 is cut off.
#[test]
fn founder_that_was_mute_waits_for_one_that_has_not_given_way_to_it() {
    for count in [3, 5] {
        for after_ms in (2_000..4_000).step_by(100) {
            let mut cluster = founders_that_have_met(count);
            cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_millis(300));
            cluster.mute.push(1);
            cluster.run(after_ms);
            cluster.mute.clear();
            cluster.hosts[1].cut = true;
            cluster.run(20_000);
            assert!(cluster.count_leaders() <= 1, "{count} founders, after {after_ms} ms");
        }
    }
}

#[test]
fn founder_that_is_cut_off_while_its_disk_stores_the_council_gives_it_up() {
    for (write_secs, cut_after_ms) in [(2, 1_000), (15, 21_000)] {
        let mut cluster = founders_that_have_met(3);
        cluster.hosts[0].write_time = Duration::from_secs(write_secs);
        cluster.run_until("host 1 founds a council", |cluster| {
            cluster.hosts[0].node.council().is_founding()
        });
        cluster.run(cut_after_ms);
        cluster.hosts[0].cut = true;
        cluster.run(10_000);
        // Otherwise, the others would wait for host 1.
        cluster.hosts[1].node.forget(cluster.now, address(1)).unwrap();
        cluster.run(30_000);
        assert_eq!(cluster.count_leaders(), 1, "{write_secs} s");
        cluster.hosts[0].cut = false;
        cluster.run(60_000);
        assert_eq!(cluster.count_leaders(), 1, "{write_secs} s");
    }
}

#[test]
fn only_founder_does_not_wait_for_a_member_that_it_has_never_reached() {
    let mut cluster = Cluster::new();
    for host in 1..=3 {
        cluster.id = Some(crate::node_id(host.into(), false));
        cluster.start(host, None);
    }
    cluster.run(5_000);
    (cluster.id, cluster.walls) = (None, [[2, 4]].to_vec());
    let founder = cluster.start(4, None);
    cluster.hosts[founder].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.run(5_000);
    assert_eq!(cluster.leader(), Some(founder));
}

/// Host 1 has the greatest id, so the other two are ready at the same moment.
#[test]
fn founders_that_reach_each_other_only_through_their_seed_found_one_council() {
    let mut cluster = Cluster { walls: [[2, 3]].to_vec(), ..Cluster::new() };
    cluster.distant = (1..=3).map(|host| (host, Duration::from_millis(1))).collect();
    for (host, id) in [(1, 30), (2, 20), (3, 10)] {
        cluster.id = Some(id);
        let at = cluster.start(host, None);
        cluster.hosts[at].node.found(cluster.now, Constants::DEFAULT).unwrap();
    }
    cluster.run(40_000);
    assert_eq!(cluster.count_leaders(), 1);
}

#[test]
fn of_two_founders_that_are_split_the_one_with_the_lesser_id_founds_a_council() {
    let mut cluster = founders_that_have_met(2);
    cluster.walls = [[1, 2]].to_vec();
    cluster.run(60_000);
    assert_eq!(cluster.leader(), Some(0));
}

/// All founders are ready when the network is back.
#[test]
fn founders_found_one_council_after_an_outage_of_the_whole_network() {
    for outage_ms in (6_000..10_000).step_by(130) {
        let mut cluster = founders_that_have_met(7);
        cluster.hosts.iter_mut().for_each(|host| host.cut = true);
        cluster.run(outage_ms);
        cluster.hosts.iter_mut().for_each(|host| host.cut = false);
        cluster.run_until("a leader", |cluster| cluster.leader().is_some());
        cluster.run(2_000);
        assert_eq!(cluster.count_leaders(), 1, "{outage_ms} ms");
    }
}

#[test]
fn founder_does_not_wait_for_a_failed_member_that_is_no_founder() {
    let mut cluster = Cluster::new();
    cluster.start(1, None);
    cluster.id = Some(crate::node_id(2, false));
    cluster.start(2, None);
    cluster.run(500);
    cluster.remove(1);
    cluster.run(30_000);
    cluster.hosts[0].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.run(100);
    assert_eq!(cluster.leader(), Some(0));
}

#[test]
fn founder_whose_fellow_founders_have_failed_founds_a_council_when_they_are_forgotten() {
    let mut cluster = founders_that_have_met(3);
    cluster.hosts.truncate(1);
    cluster.run(60_000);
    assert_eq!(cluster.leader(), None);
    assert!(cluster.hosts[0].node.awaited_founder(cluster.now).is_some());
    for host in [2, 3] {
        cluster.hosts[0].node.forget(cluster.now, address(host)).unwrap();
    }
    cluster.run(1_000);
    assert_eq!(cluster.leader(), Some(0));
}

/// A round trip takes longer than two announcements, so answers to earlier requests arrive after the final intention.
#[test]
fn distant_founder_does_not_take_late_answers_for_new_ones() {
    for distance_ms in [125, 175] {
        for after_ms in (1_400..3_400).step_by(80) {
            let mut cluster = distant_founders_that_have_met(3, Duration::from_millis(distance_ms));
            cluster.run(after_ms);
            cluster.mute.push(1);
            cluster.run(20_000);
            assert!(
                cluster.count_leaders() <= 1,
                "{distance_ms} ms away, mute after {after_ms} ms"
            );
        }
    }
}

#[test]
fn founder_that_reaches_only_other_members_does_not_keep_the_founders_waiting() {
    for after_ms in (0..3_000).step_by(250) {
        let mut cluster = founders_that_have_met(3);
        cluster.hosts[0].write_time = Duration::from_secs(2);
        for host in [4, 5] {
            cluster.id = Some(crate::node_id(host.into(), false));
            cluster.start(host, None);
        }
        cluster.run(after_ms + 100);
        cluster.walls = [[1, 2], [1, 3]].to_vec();
        cluster.run(90_000);
        assert_eq!(cluster.count_leaders(), 1, "{after_ms} ms");
    }
}

#[test]
fn founders_do_not_wait_for_a_node_that_has_only_taken_the_address_of_a_lost_one() {
    let mut cluster = founders_that_have_met(3);
    cluster.run_until("the intention is final", |cluster| cluster.awaits_host_1(2));
    cluster.remove(0);
    cluster.start(1, None);
    cluster.run(1_000);
    assert!(!cluster.awaits_host_1(2));
}

#[test]
fn listed_founders_found_a_council_although_the_first_one_does_not_reach_all() {
    let mut cluster = Cluster::new();
    for host in 1..=3 {
        cluster.start(host, None);
    }
    cluster.run(3_000);
    cluster.walls = [[1, 3]].to_vec();
    for host in &mut cluster.hosts {
        host.node.found_with(cluster.now, &[1, 2, 3].map(address), Constants::DEFAULT).unwrap();
    }
    cluster.run(40_000);
    assert_eq!(cluster.leader(), Some(1));
}

fn founders_after_a_final_intention() -> Cluster {
    let mut cluster = founders_that_have_met(3);
    cluster.run_until("the intention is final", |cluster| cluster.awaits_host_1(3));
    cluster
}

/// Host 3 misses the first withdrawal.
#[test]
fn founder_that_stops_withdraws_its_final_intention() {
    let mut cluster = founders_after_a_final_intention();
    cluster.deaf.push(3);
    cluster.hosts[0].node.stop(cluster.now);
    cluster.run(100);
    assert!(!cluster.hosts[0].node.may_stop());
    cluster.deaf.clear();
    cluster.run_until("it may stop", |cluster| cluster.hosts[0].node.may_stop());
    cluster.remove(0);
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
}

/// Host 1 is the only founder, and its disk hangs after its final intention. Host 2 is a member.
fn founder_with_a_hanging_disk() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.start(1, None);
    cluster.hosts[0].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.id = Some(crate::node_id(2, false));
    cluster.start(2, None);
    cluster.run_until("the intention is final", |cluster| cluster.awaits_host_1(2));
    cluster.hosts[0].disk_hangs = true;
    cluster
}

#[test]
fn founder_that_has_withdrawn_founds_a_council_when_it_is_alone() {
    let mut cluster = founder_with_a_hanging_disk();
    cluster.run(150_000);
    cluster.hosts[1].node.leave(cluster.now);
    cluster.run_and_exit(10_000);
    (cluster.hosts[0].disk_hangs, cluster.hosts[0].write_time) =
        (false, Duration::from_millis(500));
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
}

#[test]
fn founder_whose_disk_hangs_withdraws_its_final_intention() {
    let mut cluster = founder_with_a_hanging_disk();
    cluster.run(139_000);
    // Host 2 misses the first withdrawals.
    cluster.deaf.push(2);
    cluster.run(6_000);
    cluster.deaf.clear();
    cluster.run(60_000);
    cluster.remove(0);
    cluster.run(30_000);
    cluster.id = None;
    let at = cluster.start(3, None);
    cluster.hosts[at].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
}

#[test]
fn founder_founds_a_council_alone_when_its_only_seed_is_forgotten() {
    let mut cluster = founders_that_have_met(2);
    cluster.remove(0);
    cluster.run(30_000);
    assert_eq!(cluster.hosts[0].node.awaited_founder(cluster.now), Some(address(1)));
    cluster.hosts[0].node.forget(cluster.now, address(1)).unwrap();
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
}

/// After a power cut, only a member without a vote has returned.
#[test]
fn founder_founds_no_council_when_its_only_seed_has_told_it_of_one_and_leaves() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    cluster.start(4, None);
    cluster.run(5_000);
    let disk = cluster.remove(3).disk;
    cluster.hosts.clear();
    cluster.start(4, disk.as_ref());
    let founder = cluster.start(5, None);
    cluster.hosts[founder].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.run(10_000);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run_until("the seed has left", |cluster| cluster.hosts[0].node.has_left());
    cluster.remove(0);
    cluster.run(60_000);
    assert_eq!(cluster.leader(), None);
}

/// A firewall drops the challenges to the new source address. So the followers ignore the leader until a probe fails.
#[test]
fn cluster_soon_has_a_leader_after_the_source_address_of_its_leader_has_changed() {
    for phase_ms in (0..1_000).step_by(170) {
        let mut cluster = Cluster::founded_with(Constants::UNCHOSEN, 2);
        cluster.run(60_000 + phase_ms);
        cluster.other_sources = std::vec![(1, 100)];
        let mut without_leader_ms = 0;
        for _ in 0..2_000 {
            cluster.run(10);
            without_leader_ms += if cluster.leader().is_none() { 10 } else { 0 };
        }
        assert!(without_leader_ms < 1_000, "{without_leader_ms} ms at the phase {phase_ms}");
        assert!(cluster.hosts.iter().all(|host| host.node.status().alive == 3));
    }
}
