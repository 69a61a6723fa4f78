//! A forced recovery has created a second council, and a client may still rely on the leader of the other one. So a new
//! leader has to wait for the leases there.

use super::*;
use recovered_councils::recovered_without_two_voters;

/// While the recovered council is stopped, the lost voters return and elect a leader in the old council. A client
/// relies on that leader for `client_lease_ms`. Then the voters of the recovered council restart, or their machines
/// wake up. Their disks hang for the first 5 s, so they cannot elect a leader at once.
#[test]
fn recovered_council_that_was_stopped_waits_for_leases_in_the_old_one() {
    for (client_lease_ms, sleeps) in [(1_000, false), (30_000, false), (1_000, true)] {
        let (mut cluster, lost) = recovered_without_two_voters(4);
        let voters = core::mem::take(&mut cluster.hosts);
        for host in lost {
            cluster.start(host.number(), host.disk.as_ref());
        }
        cluster.run_until("the lost voters elect a leader", |cluster| cluster.leader().is_some());
        if client_lease_ms > 1_000 {
            cluster.raise_lease();
        }
        let old = cluster.leader().unwrap();
        for mut host in voters {
            if sleeps {
                host.node.handle_disruption(cluster.now, None);
                cluster.hosts.push(host);
            } else {
                cluster.start(host.number(), host.disk.as_ref());
            }
            cluster.hosts.last_mut().unwrap().disk_hangs = true;
        }
        cluster.run(5_000);
        cluster.hosts.iter_mut().for_each(|host| host.disk_hangs = false);
        let mut lease_end = cluster.now;
        while !(2..5).any(|at| cluster.claims(at)) {
            let now = cluster.now;
            if cluster.hosts[old].node.grant_client_lease(now, None, client_lease_ms).is_some() {
                lease_end = now + Duration::from_millis(client_lease_ms.into());
            }
            cluster.run(1);
        }
        assert!(cluster.now >= lease_end, "two leaders");
    }
}

/// The lease is as long as the longest promise. While the recovered council is stopped, the lost voters return and
/// elect a leader in the old council. That leader renews its lease until it hears of the recovered council, which takes
/// a while.
#[test]
fn recovered_council_waits_until_the_old_one_has_heard_of_it() {
    for waits_ms in (0..750).step_by(50) {
        let mut cluster = Cluster::founded(2);
        cluster.run(10_000);
        let longest = Constants { lease_ms: 3_000, heartbeat_ms: 750, ..Constants::DEFAULT };
        cluster.change_constants(longest);
        cluster.run(1_000);
        let lost = [cluster.remove(0), cluster.remove(0)];
        cluster.run(20_000);
        let now = cluster.now;
        cluster.hosts[0].node.recover(now).unwrap();
        cluster.run(20_000);
        let recovered = cluster.remove(0);
        for host in lost {
            cluster.start(host.number(), host.disk.as_ref());
        }
        cluster.run_until("the lost voters elect a leader", |cluster| cluster.leader().is_some());
        cluster.run(waits_ms);
        let host = recovered.number();
        cluster.distant = [(host, Duration::from_millis(100))].to_vec();
        let new = cluster.start(host, recovered.disk.as_ref());
        let mut lease_end = cluster.now;
        while !cluster.claims(new) {
            for at in 0..new {
                if let Validity::Yes(end) = cluster.hosts[at].node.leader(cluster.now, None).valid {
                    lease_end = end.mono;
                }
            }
            cluster.run(1);
        }
        assert!(cluster.now >= lease_end, "two leaders, after {waits_ms} ms");
    }
}

/// A client relies on the leader of the old council. The leader of the recovered council waits for the end of this
/// client lease, and crashes before it is over. The next leader has to wait, too.
#[test]
fn next_leader_of_a_recovered_council_waits_for_leases_in_the_old_one() {
    let (mut cluster, lost) = recovered_without_two_voters(3);
    let recovered = cluster.remove(cluster.leader().unwrap());
    cluster.hosts.clear();
    for host in lost {
        cluster.start(host.number(), host.disk.as_ref());
    }
    cluster.run_until("the lost voters elect a leader", |cluster| cluster.leader().is_some());
    cluster.raise_lease();
    let old = cluster.leader().unwrap();
    let new = cluster.start(recovered.number(), recovered.disk.as_ref());
    let mut lease_end = cluster.now;
    for _ in 0..20_000 {
        let now = cluster.now;
        if cluster.hosts[old].node.grant_client_lease(now, None, 30_000).is_some() {
            lease_end = now + Duration::from_millis(30_000);
        }
        cluster.run(1);
    }
    assert_eq!(cluster.voters(new).len(), 3, "the lost voters are in the recovered council");
    assert!(!cluster.claims(new));
    cluster.remove(new);
    while !(0..2).any(|at| cluster.claims(at)) {
        cluster.run(1);
    }
    assert!(cluster.now >= lease_end, "two leaders");
}

/// The only voter of the recovered council is away. Meanwhile, the old council overtakes the recovered one: it takes a
/// later generation. Then all nodes restart, and the only voter leads the recovered council again before it reaches any
/// other node.
#[test]
fn restarted_council_waits_for_leases_in_a_recovered_one_that_it_overtook() {
    let (mut cluster, lost) = recovered_without_two_voters(3);
    let recovered = cluster.remove(cluster.leader().unwrap());
    let member = cluster.remove(0);
    for host in lost {
        cluster.start(host.number(), host.disk.as_ref());
    }
    cluster.start(8, None);
    cluster.run(60_000);
    cluster.start(member.number(), member.disk.as_ref());
    cluster.run(60_000);
    let generation = |host: &Host| host.disk.as_ref().unwrap().term.generation();
    assert!(generation(&cluster.hosts[0]) > generation(&recovered), "the old council is ahead");

    for host in core::mem::take(&mut cluster.hosts) {
        let at = cluster.start(host.number(), host.disk.as_ref());
        cluster.hosts[at].cut = true;
    }
    let old = cluster.start(recovered.number(), recovered.disk.as_ref());
    cluster.run(20_000);
    assert!(cluster.claims(old));
    cluster.hosts.iter_mut().for_each(|host| host.cut = false);
    let mut lease_end = cluster.now;
    while !(0..old).any(|at| cluster.claims(at)) {
        let now = cluster.now;
        if cluster.hosts[old].node.grant_client_lease(now, None, 1_000).is_some() {
            lease_end = now + Duration::from_millis(1_000);
        }
        cluster.run(1);
    }
    assert!(cluster.now >= lease_end, "two leaders");
}

/// The network is divided, and the council is recovered on both sides. One of the two recovered councils has a longer
/// lease, and a client relies on its leader for 30 s.
#[test]
fn council_waits_for_longer_leases_in_a_rival_that_it_overtakes() {
    for nodes_started in [0, 10] {
        let mut cluster = Cluster { nodes_started, ..Cluster::new() };
        cluster.start(1, None);
        cluster.found_at_once(0);
        for host in 2..=5 {
            cluster.start(host, None);
        }
        cluster.run(10_000);
        let voters = cluster.voters(0);
        cluster.hosts.retain(|host| !voters.contains(&host.number()));
        cluster.run(20_000);
        let host = cluster.hosts[0].number();
        cluster.divide(&[host]);
        cluster.run(20_000);
        for at in 0..2 {
            let now = cluster.now;
            cluster.hosts[at].node.recover(now).unwrap();
        }
        cluster.run(5_000);
        // The council with the greater cluster id overtakes the other one.
        cluster.hosts.sort_by_key(|host| host.node.council().record().cluster);
        cluster.raise_lease();
        let generation =
            |cluster: &Cluster| cluster.hosts[1].node.council().record().term.generation();
        let (before, mut lease_end) = (generation(&cluster), cluster.now);
        let deadline = cluster.now + Duration::from_secs(120);
        cluster.walls.clear();
        while generation(&cluster) == before || !cluster.claims(1) {
            let now = cluster.now;
            if cluster.hosts[0].node.grant_client_lease(now, None, 30_000).is_some() {
                lease_end = now + Duration::from_secs(30);
            }
            cluster.run(1);
            assert!(cluster.now < deadline, "no leader");
        }
        assert!(cluster.now >= lease_end, "two leaders");
    }
}
