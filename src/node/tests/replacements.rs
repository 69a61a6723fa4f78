//! An operator stops one voter after the other, and starts a new node for each.

use super::*;
use crate::council::Rule;
use crate::council::mutation::assert_needed;

impl Cluster {
    /// Stops this host, and removes it. Returns how many milliseconds the stop has taken.
    fn stop(&mut self, host: u8) -> u64 {
        let at = self.position(host);
        self.hosts[at].node.stop(self.now);
        let ms = self.run_until("it may stop", |cluster| cluster.hosts[at].node.may_stop());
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
    for (gone, longest_ms) in [(&[][..], 50), (&[3], 1_000), (&[1, 3], 1_000)] {
        for has_spare in [false, true] {
            let mut cluster = Cluster::founded(2);
            cluster.run(10_000);
            if has_spare {
                cluster.add(4);
                cluster.hosts[3].cut = gone.len() == 1;
            }
            gone.iter().for_each(|host| _ = cluster.remove(cluster.position(*host)));
            let ms = cluster.stop(2);
            assert!(ms <= longest_ms + 1, "{gone:?} {has_spare}: {ms} ms");
        }
    }
}

/// The disk of the only spare member hangs.
#[test]
fn voter_stops_after_30_seconds_although_the_quorum_needs_it() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    cluster.add(4);
    cluster.hosts[3].disk_hangs = true;
    cluster.stop(3);
    let ms = cluster.stop(2);
    assert!((30_000..=30_100).contains(&ms), "{ms} ms");
}
