//! What the members say while an elected node has no lease.

use super::*;

impl Cluster {
    /// How many hosts report a leader that may have a lease.
    fn count_believers(&self) -> usize {
        let believes = |host: &&Host| host.node.leader(self.now, None).valid != Validity::No;
        self.hosts.iter().filter(believes).count()
    }

    /// Runs for this many milliseconds, and checks every 50 ms that no host believes in a lease.
    #[track_caller]
    fn run_without_believers(&mut self, ms: u64) {
        for at_ms in (0..ms).step_by(50) {
            assert_eq!(self.count_believers(), 0, "after {at_ms} ms");
            self.run(50);
        }
    }

    /// Three voters have restarted beside a listener, which has the index 0. `prepare` has run for each of them, and
    /// one has just been elected.
    fn elected_after_restart(prepare: fn(&mut Host, Instant)) -> Self {
        let mut cluster = Self::with_a_listener();
        cluster.hosts[..3].iter_mut().for_each(|host| host.cut = true);
        cluster.run(30_000);
        cluster.restart_first_three();
        let now = cluster.now;
        cluster.hosts[1..].iter_mut().for_each(|host| prepare(host, now));
        cluster.run_until("an election", |cluster| cluster.hosts.iter().any(Host::is_elected));
        cluster
    }
}

#[test]
fn members_know_that_an_elected_node_waits_for_earlier_leases() {
    for reaches_listener in [true, false] {
        let constants = Constants { promise_ms: 30_000, ..Constants::DEFAULT };
        let mut cluster = Cluster::founded_with(constants, 2);
        cluster.run(10_000);
        cluster.add_listener();
        cluster.restart_first_three();
        cluster.hosts[1..].iter_mut().for_each(|host| host.write_time = Duration::from_millis(5));
        cluster.run_until("an election", |cluster| cluster.hosts.iter().any(Host::is_elected));
        let elected = cluster.hosts.iter().find(|host| host.is_elected()).unwrap().address;
        if !reaches_listener {
            cluster.walls.push([elected, cluster.hosts[0].address].map(|it| it.octets()[15]));
        }
        let count_without_lease = |cluster: &Cluster| {
            let known = cluster.hosts.iter().map(|host| host.node.leader(cluster.now, None));
            known.filter(|it| (it.leader, it.valid) == (Some(elected), Validity::No)).count()
        };
        cluster.run(5_000);
        for _ in 0..24 {
            assert_eq!(count_without_lease(&cluster), 4, "{reaches_listener}");
            cluster.run(1_000);
        }
        cluster.run_until("a lease", |cluster| cluster.leader().is_some());
        assert_eq!(count_without_lease(&cluster), 0);
    }
}

#[test]
fn members_take_an_elected_node_for_the_leader_unless_it_tells_of_its_wait() {
    assert_needed(Rule::TellOfWait, members_know_that_an_elected_node_waits_for_earlier_leases);
}

#[test]
fn no_member_believes_in_a_lease_while_the_elected_node_waits_for_its_store() {
    let mut cluster = Cluster::elected_after_restart(|host, _| host.node.set_checks_end(true));
    cluster.run_without_believers(10_000);
    cluster.run_until("a lease", |cluster| cluster.leader().is_some());
    cluster.run(1);
    assert_eq!(cluster.count_believers(), 4);
}

#[test]
fn voters_need_the_heartbeats_to_know_of_a_wait_for_the_store() {
    assert_needed(
        Rule::TellOfWait,
        no_member_believes_in_a_lease_while_the_elected_node_waits_for_its_store,
    );
}

#[test]
fn no_member_believes_in_a_lease_while_the_elected_node_waits_for_seeds() {
    let mut cluster = Cluster::elected_after_restart(|host, now| host.node.wait_for_seeds(now));
    for _ in 0..150 {
        let now = cluster.now;
        cluster.hosts.iter_mut().for_each(|host| host.node.wait_for_seeds(now));
        cluster.run_without_believers(100);
    }
    cluster.run_until("a lease", |cluster| cluster.leader().is_some());
    cluster.run(1);
    assert_eq!(cluster.count_believers(), 4);
}

#[test]
fn members_believe_in_a_lease_unless_the_elected_node_tells_of_an_open_wait() {
    assert_needed(
        Rule::TellOfOpenWait,
        no_member_believes_in_a_lease_while_the_elected_node_waits_for_seeds,
    );
    assert_needed(
        Rule::TellOfOpenWait,
        no_member_believes_in_a_lease_on_a_network_that_is_slower_than_the_lease,
    );
}

#[test]
fn no_voter_believes_in_a_lease_while_the_disks_store_the_first_version() {
    let mut cluster =
        Cluster::elected_after_restart(|host, _| host.write_time = Duration::from_secs(4));
    cluster.run_without_believers(4_000);
}

#[test]
fn member_that_has_missed_the_end_of_an_open_wait_learns_of_it_within_a_second() {
    let mut cluster = Cluster::elected_after_restart(|_, _| {});
    cluster.run(500);
    cluster.deaf.push(4);
    cluster.run_until("a lease", |cluster| cluster.leader().is_some());
    cluster.run(100);
    assert_eq!(cluster.count_believers(), 3);
    cluster.deaf.clear();
    cluster.run(1_000);
    assert_eq!(cluster.count_believers(), 4);
}

/// Nodes are still elected, and commit versions, but each acknowledgement comes too late for a lease.
#[test]
fn no_member_believes_in_a_lease_on_a_network_that_is_slower_than_the_lease() {
    let mut cluster = Cluster::with_a_listener();
    let round_trip_ms = u64::from(Constants::DEFAULT.lease_ms) * 11 / 10;
    cluster.distant = [1, 2, 3].map(|it| (it, Duration::from_millis(round_trip_ms / 4))).to_vec();
    cluster.run(15_000);
    let term = cluster.hosts[3].node.announcement().id.term;
    cluster.run_without_believers(120_000);
    assert!(cluster.hosts[3].node.announcement().id.term > term, "nodes were elected");
}
