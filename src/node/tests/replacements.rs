//! An operator stops one voter after the other, and starts a new node for each.

mod spares;

use super::*;
use crate::council::Rule;
use crate::rules::mutation::assert_needed;

impl Cluster {
    /// Stops this host, and removes it. Returns how many milliseconds the stop has taken.
    fn stop(&mut self, host: u8) -> u64 {
        let at = self.position(host);
        self.hosts[at].node.stop(self.now);
        let ms = self.run_until("it may stop", |cluster| cluster.hosts[at].node.may_stop());
        self.deliver_datagrams();
        self.remove(at);
        ms
    }

    /// Starts a node with an empty disk, and waits until it knows the leader.
    fn add(&mut self, host: u8) {
        let at = self.start(host, None);
        self.run_until("it knows the leader", |cluster| {
            cluster.hosts[at].node.leader(cluster.now, None).leader.is_some()
        });
    }
}

/// The new node starts before the old one stops, or after that, at another address or at the same one.
#[test]
fn council_survives_the_replacement_of_all_voters() {
    for (is_surge, offset) in [(true, 10), (false, 10), (false, 0)] {
        for (order, pause_ms) in [([1, 2, 3], 0), ([3, 2, 1], 0), ([2, 1, 3], 5_000)] {
            let mut cluster = Cluster::founded(2);
            cluster.run(10_000);
            for host in order {
                if is_surge {
                    cluster.add(host + offset);
                }
                let ms = cluster.stop(host);
                assert!(ms <= 13_000, "{ms} ms");
                if !is_surge {
                    cluster.add(host + offset);
                }
                cluster.run(pause_ms);
            }
            cluster.run(15_000);
            let leader = cluster.leader().expect("a leader");
            assert_eq!(cluster.voters(leader), [1, 2, 3].map(|host| host + offset));
        }
    }
}

#[test]
fn staying_for_the_quorum_is_needed() {
    assert_needed(Rule::StayForQuorum, council_survives_the_replacement_of_all_voters);
}

/// The new nodes do not say that they keep their records, as with the first release. The leader stops last.
#[test]
fn council_survives_the_replacement_of_all_voters_by_members_without_a_record() {
    for pause_ms in [1_000, 6_000] {
        let mut cluster = Cluster::founded(2);
        cluster.run(10_000);
        cluster.diskless = std::vec![11, 12, 13];
        for host in [3, 2, 1] {
            // The leader may have asked for details at any time.
            cluster.hosts[0].node.protocols.swim.request_details(address(host));
            cluster.run(100);
            cluster.stop(host);
            cluster.add(host + 10);
            cluster.run(pause_ms);
        }
        cluster.run(15_000);
        assert!(cluster.leader().is_some(), "{pause_ms}");
    }
}

#[test]
fn counting_only_new_answers_is_needed() {
    assert_needed(
        Rule::CountOnlyNewAnswers,
        council_survives_the_replacement_of_all_voters_by_members_without_a_record,
    );
}

/// The only spare member can get a vote after 50 s.
#[test]
fn voter_that_stops_waits_for_a_slow_leader_of_the_first_release() {
    let mut cluster = Cluster { first_release: [1].into(), ..Cluster::new() };
    (1..=3).for_each(|host| _ = cluster.start(host, None));
    cluster.found_at_once(0);
    cluster.run(40_000);
    cluster.add(4);
    cluster.stop(3);
    let spare = cluster.position(4);
    cluster.hosts[spare].cut = true;
    cluster.hosts[1].node.stop(cluster.now);
    cluster.run(50_000);
    assert!(!cluster.hosts[1].node.may_stop());
    cluster.hosts[spare].cut = false;
    cluster.run_until("it may stop", |it| it.hosts[1].node.may_stop());
    cluster.remove(1);
    cluster.run(15_000);
    assert!(cluster.leader().is_some());
}

#[test]
fn staying_for_an_old_leader_is_needed() {
    assert_needed(
        Rule::StayForOldLeader,
        voter_that_stops_waits_for_a_slow_leader_of_the_first_release,
    );
}

#[test]
fn only_voter_stops_when_two_new_members_vote() {
    let mut cluster = Cluster::founded(1);
    cluster.run(10_000);
    cluster.add(3);
    cluster.stop(1);
    cluster.run_until("the next leader", |cluster| cluster.leader().is_some());
}

/// The hosts in `gone` have just stopped, so gossip still says that they are alive.
#[test]
fn voter_does_not_stay_if_the_quorum_does_not_need_it_or_nobody_can_take_its_place() {
    for (gone, longest_ms) in [(&[][..], 50), (&[3], 2_000), (&[1, 3], 2_000)] {
        for had_spare in [false, true] {
            let mut cluster = Cluster::founded(2);
            cluster.run(10_000);
            if had_spare {
                cluster.add(4);
                cluster.stop(4);
                cluster.run(5_000);
            }
            gone.iter().for_each(|host| _ = cluster.remove(cluster.position(*host)));
            let ms = cluster.stop(2);
            assert!(ms <= longest_ms + 1, "{gone:?} {had_spare}: {ms} ms");
        }
    }
}

/// The disk of the only spare member hangs.
#[test]
fn voter_stops_after_150_seconds_although_the_quorum_needs_it() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    cluster.add(4);
    cluster.hosts[3].disk_hangs = true;
    cluster.stop(3);
    let at = cluster.position(2);
    cluster.hosts[at].node.stop(cluster.now);
    cluster.run(149_900);
    let ms = cluster.run_until("it may stop", |cluster| cluster.hosts[at].node.may_stop());
    assert!((100..=200).contains(&ms), "{ms} ms");
}

/// The second voter that stops may be elected meanwhile. Five voters are wanted, but only three nodes may vote.
#[test]
fn council_survives_replacements_with_slow_disks_or_too_few_members() {
    for (write_ms, voters) in [(1_000, 0), (2_000, 0), (4_000, 0), (0, 5)] {
        for order in [[1, 2, 3], [1, 3, 2]] {
            let mut cluster = Cluster::founded_with(Constants { voters, ..Constants::DEFAULT }, 2);
            cluster.run(10_000);
            let write_time = Duration::from_millis(write_ms);
            cluster.hosts.iter_mut().for_each(|host| host.write_time = write_time);
            for host in order {
                cluster.stop(host);
                cluster.add(host + 10);
                cluster.hosts.last_mut().unwrap().write_time = write_time;
            }
            cluster.run_until("a leader", |cluster| cluster.leader().is_some());
        }
    }
}

#[test]
fn leader_leads_until_a_voter_with_a_failed_disk_is_replaced() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    cluster.add(4);
    cluster.hosts[2].disk_hangs = true;
    cluster.transfer_to(1);
    cluster.run(5_000);
    let token = cluster.token(1);
    cluster.hosts[1].node.stop(cluster.now);
    cluster.run_until("the voter is replaced", |cluster| {
        assert_eq!((cluster.leader(), cluster.token(1)), (Some(1), token));
        cluster.voters(1) == [1, 2, 4]
    });
    cluster.stop(2);
    cluster.run_until("the next leader", |cluster| cluster.leader().is_some());
}

/// The number of a term must not outrun the clock, from which the next founding takes its own.
#[test]
fn voters_that_all_stop_do_not_pass_the_leadership_around() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    let token = cluster.token(0);
    cluster.hosts.iter_mut().for_each(|host| host.node.stop(cluster.now));
    let mut last = token;
    for _ in 0..10_000 {
        let terms = cluster.hosts.iter().map(|host| host.node.council().record().term.token());
        last = terms.fold(last, u64::max);
        cluster.hosts.retain(|host| !host.node.may_stop());
        cluster.run(1);
    }
    assert!(cluster.hosts.is_empty() && last <= token + 3, "{last} {token}");
}

/// A node that takes the place of the founder needs the voters to know that the council still counts that founder.
#[test]
fn members_know_the_new_voters_although_the_leader_is_lost_right_after_the_change() {
    let mut cluster = Cluster::founded(0);
    cluster.add_listener();
    cluster.start(2, None);
    cluster.start(3, None);
    cluster.run_until("the leader announces three voters", |it| {
        it.hosts[0].node.announcement().addresses.len() == 3
    });
    cluster.remove(0);
    for host in &cluster.hosts {
        assert_eq!(host.node.announcement().addresses.len(), 3, "{}", host.number());
    }
}

#[test]
fn members_miss_the_new_voters_if_only_gossip_tells_of_them() {
    assert_needed(
        Rule::BroadcastVoters,
        members_know_the_new_voters_although_the_leader_is_lost_right_after_the_change,
    );
}
