//! A leader with the tag `locks=no` lets a voter with locks lead, because clients can do little without them.

use super::*;

impl Cluster {
    /// The hosts have these tags, and the first one has begun to found a council.
    fn founding_with_tags(tags: &[&str]) -> Self {
        let mut cluster = Self::new();
        for (host, tags) in (1..).zip(tags) {
            let at = cluster.start(host, None);
            cluster.hosts[at].node.set_tags(cluster.now, tags).unwrap();
        }
        cluster.hosts[0].node.found(cluster.now, Constants::DEFAULT).unwrap();
        cluster
    }

    /// Three voters, of which only the first one has locks, and leads.
    fn with_two_lockless_voters() -> Self {
        let mut cluster = Self::founding_with_tags(&["", "locks=no", "locks=no"]);
        cluster.run(40_000);
        assert_eq!((cluster.leader(), cluster.voters(0).len()), (Some(0), 3));
        cluster
    }

    /// The leader stops, and returns after this time. `at` is its index.
    fn stop_and_return(&mut self, at: usize, pause_ms: u64) {
        let host = self.hosts[at].number();
        self.hosts[at].node.stop(self.now);
        self.run_until("it may stop", |cluster| cluster.hosts[at].node.may_stop());
        let disk = self.remove(at).disk;
        self.run_until("another leader", |cluster| cluster.leader().is_some());
        self.run(pause_ms);
        self.start(host, disk.as_ref());
    }

    /// The host with this number begins to lead, and stays the leader.
    fn assert_settles_on(&mut self, host: u8) {
        let at = self.position(host);
        self.run_until("the host leads", |cluster| cluster.leader() == Some(at));
        let term = self.hosts[at].node.council().record().term;
        self.run(400_000);
        assert_eq!((self.leader(), self.hosts[at].node.council().record().term), (Some(at), term));
    }
}

#[test]
fn voter_with_locks_leads_again_after_its_restart() {
    for pause_ms in [0, 20_000] {
        let mut cluster = Cluster::with_two_lockless_voters();
        cluster.stop_and_return(0, pause_ms);
        cluster.assert_settles_on(1);
    }
}

#[test]
fn voter_with_locks_leads_again_after_its_crash() {
    let mut cluster = Cluster::with_two_lockless_voters();
    let disk = cluster.remove(0).disk;
    cluster.run_until("another leader", |cluster| cluster.leader().is_some());
    cluster.run(1_000);
    cluster.start(1, disk.as_ref());
    cluster.assert_settles_on(1);
}

#[test]
fn voter_with_locks_leads_again_after_each_of_several_restarts() {
    let mut cluster = Cluster::with_two_lockless_voters();
    for _ in 0..4 {
        cluster.stop_and_return(cluster.position(1), 0);
        cluster.run(20_000);
        assert_eq!(cluster.leader(), Some(cluster.position(1)));
    }
}

#[test]
fn voter_with_locks_leads_again_if_it_is_back_before_a_slow_election_ends() {
    let mut cluster = Cluster::with_two_lockless_voters();
    cluster.hosts[1..].iter_mut().for_each(|host| host.write_time = Duration::from_secs(1));
    cluster.hosts[0].node.stop(cluster.now);
    cluster.run_until("it may stop", |cluster| cluster.hosts[0].node.may_stop());
    let disk = cluster.remove(0).disk;
    cluster.start(1, disk.as_ref());
    cluster.assert_settles_on(1);
}

#[test]
fn leader_without_locks_has_to_give_way() {
    assert_needed(Rule::PreferLeaderWithLocks, voter_with_locks_leads_again_after_its_restart);
}

/// No member can replace the lost voter.
#[test]
fn remaining_voter_with_locks_leads_after_a_crash_of_the_leader() {
    for seed in 0..6 {
        let mut cluster = Cluster::founded_after(seed, Constants::DEFAULT, 2);
        cluster.hosts[1].node.set_tags(cluster.now, "locks=no").unwrap();
        cluster.run(40_000);
        cluster.remove(0);
        cluster.assert_settles_on(3);
    }
}

#[test]
fn voter_with_locks_leads_again_when_it_may_vote_again() {
    let mut cluster = Cluster::with_two_lockless_voters();
    cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run_until("another leader", |cluster| cluster.leader().is_some_and(|it| it != 0));
    cluster.run(5_000);
    cluster.hosts[0].node.set_tags(cluster.now, "").unwrap();
    cluster.assert_settles_on(1);
}

/// It gets the tag `voter=never`, or its disk fails.
#[test]
fn leader_that_has_to_give_way_prefers_a_voter_with_locks() {
    for has_failed_disk in [false, true] {
        for (lockless, successor) in [(1, 2), (2, 1)] {
            let mut cluster = Cluster::founded(2);
            cluster.run(40_000);
            cluster.hosts[lockless].node.set_tags(cluster.now, "locks=no").unwrap();
            cluster.run(5_000);
            let next_term = cluster.hosts[0].node.council().record().term.next();
            cluster.hosts[0].disk_hangs = has_failed_disk;
            if has_failed_disk {
                cluster.run(590_000);
            } else {
                cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap();
            }
            cluster.run_until("another leader", |it| it.leader().is_some_and(|at| at != 0));
            let term = cluster.hosts[successor].node.council().record().term;
            assert_eq!((cluster.leader(), term), (Some(successor), next_term), "{has_failed_disk}");
        }
    }
}

/// When the founder transfers its leadership, only the faster disks have its last version.
#[test]
fn voter_with_locks_and_a_slow_disk_leads_after_a_founder_without_a_vote() {
    let mut cluster = Cluster::founding_with_tags(&["voter=never", "locks=no", "locks=no", ""]);
    cluster.hosts[3].write_time = Duration::from_millis(200);
    cluster.assert_settles_on(4);
}

/// Its vote has gone to another member meanwhile.
#[test]
fn member_with_locks_gets_its_vote_back_and_leads_again() {
    let mut cluster = Cluster::founding_with_tags(&["", "locks=no", "locks=no", "locks=no"]);
    cluster.run(40_000);
    cluster.stop_and_return(0, 60_000);
    assert_eq!(cluster.voters(0), [2, 3, 4]);
    cluster.assert_settles_on(1);
}

/// The council would be lost with that member, which may not be meant to stay.
#[test]
fn member_with_locks_does_not_get_the_only_vote() {
    let mut cluster = Cluster::founding_with_tags(&["locks=no", ""]);
    cluster.assert_settles_on(1);
}

/// The voters would survive less with that member.
#[test]
fn member_with_locks_gets_no_vote_in_exchange_for_a_disk_or_a_zone() {
    let in_zones = ["locks=no,zone=a", "locks=no,zone=b", "locks=no,zone=c"];
    for (tags, diskless) in [(in_zones, false), (["locks=no"; 3], true)] {
        let mut cluster = Cluster::founding_with_tags(&tags);
        cluster.run(40_000);
        let voters = cluster.voters(0);
        cluster.diskless.extend(diskless.then_some(4));
        let at = cluster.start(4, None);
        // A leader does not replace itself.
        cluster.hosts[at].node.set_tags(cluster.now, "zone=a").unwrap();
        cluster.run(120_000);
        assert_eq!(cluster.voters(0), voters, "{tags:?}");
    }
}

#[test]
fn leader_without_locks_stays_if_an_operator_has_chosen_it() {
    let mut cluster = Cluster::with_two_lockless_voters();
    cluster.transfer_to(1);
    cluster.assert_settles_on(2);
}
