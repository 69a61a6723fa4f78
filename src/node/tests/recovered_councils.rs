//! Tests in which a forced recovery has created a second council, the *recovered council*. Its members then meet those
//! of the *old council*, whose voters return or were never lost. In some tests, both councils were recovered by force.

use super::*;
use recovery_advice::recover_on_advised_node;

/// Recovers a council that has lost two of its three voters. Also returns the two lost voters.
pub(super) fn recovered_without_two_voters(others: u8) -> (Cluster, List<Host>) {
    let mut cluster = Cluster::founded(others);
    cluster.run(10_000);
    let voters = cluster.voters(0);
    let mut lost = List::new();
    for host in &voters[..2] {
        let at = cluster.position(*host);
        lost.push(cluster.remove(at));
    }
    cluster.run(20_000);
    let (at, now) = (cluster.position(voters[2]), cluster.now);
    cluster.hosts[at].node.recover(now).unwrap();
    cluster.run(60_000);
    assert_eq!(cluster.leader(), Some(at));
    (cluster, lost)
}

/// Recovers a council that has lost all its voters. Also returns the lost voters.
fn recovered_without_its_voters(others: u8) -> (Cluster, List<Host>) {
    let mut cluster = Cluster::founded(others);
    cluster.run(10_000);
    let voters = cluster.voters(0);
    let lost = voters.iter().map(|host| cluster.position(*host)).collect::<List<_>>();
    let lost = lost.into_iter().rev().map(|at| cluster.remove(at)).collect();
    cluster.run(40_000);
    let now = cluster.now;
    cluster.hosts[0].node.recover(now).unwrap();
    cluster.run(60_000);
    assert_eq!(cluster.leader(), Some(0));
    (cluster, lost)
}

/// One lost voter returns first, and goes over to the recovered council. It reaches only a member there that does not
/// lead. The two other lost voters reach only that first one.
#[test]
fn voter_that_has_gone_over_tells_of_the_recovered_council_without_reaching_its_leader() {
    for first in 0..3 {
        let (mut cluster, mut lost) = recovered_without_its_voters(4);
        lost.swap(0, first);
        let last_octet = |host: &Host| host.number();
        let [leader, member] = [0, 1].map(|at| last_octet(&cluster.hosts[at]));
        let bridge = last_octet(&lost[0]);
        for host in lost.iter().map(last_octet) {
            let hidden = if host == bridge { &[leader][..] } else { &[leader, member] };
            cluster.walls.extend(hidden.iter().map(|other| [host, *other]));
        }
        for (host, seed, ms) in [(0, member, 5_000), (1, bridge, 0), (2, bridge, 40_000)] {
            let at = cluster.start(last_octet(&lost[host]), lost[host].disk.as_ref());
            cluster.hosts[at].node.join(cluster.now, address(seed)).unwrap();
            for _ in 0..ms / 100 {
                cluster.run(100);
                assert_eq!(cluster.leader(), Some(0));
            }
        }
        assert!(cluster.hosts[2].node.check_recovery(cluster.now).is_err());
    }
}

/// The three lost voters return. One of them reaches no member of the recovered council. The two others reach all its
/// members except the leader.
#[test]
fn lost_voters_elect_no_leader_although_links_to_the_recovered_council_are_cut() {
    for isolated in 0..3 {
        let (mut cluster, lost) = recovered_without_its_voters(5);
        let last_octet = |host: &Host| host.number();
        let members: List<u8> = cluster.hosts.iter().map(last_octet).collect();
        let lost_hosts: List<u8> = lost.iter().map(last_octet).collect();
        for host in &lost_hosts {
            let hidden = if *host == lost_hosts[isolated] { &members[..] } else { &members[..1] };
            cluster.walls.extend(hidden.iter().map(|member| [*host, *member]));
        }
        for host in lost {
            let at = cluster.start(last_octet(&host), host.disk.as_ref());
            let now = cluster.now;
            for seed in [members[1], lost_hosts[0], lost_hosts[1]] {
                // A node cannot join through itself.
                let _ = cluster.hosts[at].node.join(now, address(seed));
            }
        }
        for _ in 0..600 {
            cluster.run(100);
            // `leader` panics if the lost voters have elected a second leader.
            assert!(cluster.leader().is_some());
        }
    }
}

#[test]
fn returned_voter_soon_names_the_leader_of_the_recovered_council() {
    let (mut cluster, mut lost) = recovered_without_its_voters(5);
    let voter = lost.remove(0);
    let at = cluster.start(voter.number(), voter.disk.as_ref());
    let leader = cluster.hosts[0].address;
    let ms = cluster.run_until("the leader is named", |cluster| {
        cluster.hosts[at].node.leader(cluster.now, None).leader == Some(leader)
    });
    assert!(ms < 5_000, "{ms} ms");
}

/// Cuts all links between the voters and the other nodes, and recovers the council on the side without voters. Also
/// returns the host that leads the recovered council.
fn recovered_beside_its_voters(others: u8) -> (Cluster, u8) {
    let mut cluster = Cluster::founded(others);
    cluster.run(10_000);
    let voters = cluster.voters(0);
    cluster.divide(&voters);
    cluster.run(20_000);
    let mut hosts = cluster.hosts.iter().map(Host::number);
    let other = hosts.find(|host| !voters.contains(host)).unwrap();
    let (at, now) = (cluster.position(other), cluster.now);
    cluster.hosts[at].node.recover(now).unwrap();
    cluster.run(60_000);
    (cluster, other)
}

/// The recovered council has lost its majority, so its leader has stepped down. A new node that joins through the
/// former leader may still announce it to the old council as the leader. If the old voters believed the new node, they
/// would give up the old council, and no council would have a leader.
#[test]
fn council_with_a_leader_ignores_old_news_of_a_leader_elsewhere() {
    for before_ms in [0, 500, 2_000, 10_000] {
        let (mut cluster, last) = recovered_beside_its_voters(6);
        let voters = cluster.voters(cluster.position(last));
        cluster.lose_other_voters(last);
        cluster.run(20_000);
        assert!(cluster.leader().is_some(), "the old council has a leader");
        let new = cluster.start(*voters.iter().find(|host| **host != last).unwrap(), None);
        let now = cluster.now;
        cluster.hosts[new].node.join(now, address(last)).unwrap();
        cluster.run(before_ms);
        cluster.walls.clear();
        cluster.run(60_000);
        assert!(cluster.leader().is_some(), "{before_ms} ms");
    }
}

/// All nodes stop. Only the two lost voters and one member of the recovered council start again. The recovered council
/// had two or three members. If it had two, only its leader had a vote.
#[test]
fn voters_that_hear_of_the_recovered_council_elect_no_leader_in_the_old_one() {
    for others in [3, 4] {
        let (mut cluster, lost) = recovered_without_two_voters(others);
        let leader = cluster.leader().unwrap();
        let last = cluster.hosts[leader].node.leader(cluster.now, None).term;
        cluster.remove(leader);
        let member = cluster.remove(0);
        cluster.hosts.clear();
        for host in core::iter::once(member).chain(lost) {
            cluster.start(host.number(), host.disk.as_ref());
        }
        cluster.expect_greater_terms(last);
        let at = cluster.hosts.len() - 1;
        recover_on_advised_node(&mut cluster, at);
    }
}

/// The leader of the recovered council is lost, and the only other member of that council is away. The two lost
/// voters return, and elect a leader in the old council. Then that member comes back. Also returns its address.
fn lost_voters_lead_beside_a_member() -> (Cluster, Address) {
    let (mut cluster, lost) = recovered_without_two_voters(3);
    let leader = cluster.leader().unwrap();
    cluster.remove(leader);
    let member = cluster.remove(0);
    for host in lost {
        cluster.start(host.number(), host.disk.as_ref());
    }
    cluster.start(8, None);
    cluster.run(60_000);
    assert_eq!(cluster.voters(0).len(), 3);
    cluster.start(member.number(), member.disk.as_ref());
    (cluster, member.address)
}

/// The three voters of the old council restart one by one.
#[test]
fn council_with_a_leader_goes_on_beside_a_member_that_remembers_a_lost_successor() {
    let (mut cluster, member) = lost_voters_lead_beside_a_member();
    for _ in 0..3 {
        cluster.run(20_000);
        let host = cluster.remove(0);
        cluster.start(host.number(), host.disk.as_ref());
        if cluster.hosts[0].address == member {
            break;
        }
    }
    cluster.run(40_000);
    let leader = cluster.leader().unwrap();
    for at in 0..cluster.hosts.len() {
        let known = cluster.hosts[at].node.leader(cluster.now, None).leader;
        assert_eq!(
            known,
            Some(cluster.hosts[leader].address),
            "all nodes follow the leader of the old council"
        );
    }
}

/// The lost voters have just elected a leader in the old council. While this leader waits for earlier leases, a member
/// of the recovered council returns. Each later leader needs a greater fencing token than the recovered council had.
#[test]
fn new_leader_gives_way_to_a_successor_council_that_a_member_remembers() {
    let (mut cluster, lost) = recovered_without_two_voters(3);
    let leader = cluster.leader().unwrap();
    let last = cluster.hosts[leader].node.leader(cluster.now, None).term;
    cluster.remove(leader);
    let member = cluster.remove(0);
    cluster.hosts.clear();
    for host in lost {
        cluster.start(host.number(), host.disk.as_ref());
    }
    cluster.run_until("the lost voters elect a leader", |cluster| {
        let mut councils = cluster.hosts.iter().map(|host| host.node.council());
        councils.any(|council| council.committed().term == council.record().term)
    });
    cluster.start(member.number(), member.disk.as_ref());
    cluster.expect_greater_terms(last);
}

/// The recovered council has ended, and another one was founded. Only then do the lost voters return, and lead beside
/// it. When their driver reads in the founding claim that their council has ended, they join the other one.
#[test]
fn lost_voters_that_lead_beside_the_next_council_join_it() {
    let (mut cluster, lost) = recovered_without_two_voters(2);
    let now = cluster.now;
    let node = &mut cluster.hosts[0].node;
    for host in &lost {
        node.forget(now, host.address).unwrap();
    }
    node.set_ends_council(true);
    node.leave(now);
    cluster.run_until("the node is the last one", |cluster| {
        cluster.hosts[0].node.last_of_council(cluster.now).is_some()
    });
    let ended = cluster.hosts[0].node.last_of_council(cluster.now).unwrap();
    cluster.hosts.clear();

    for host in &lost {
        cluster.start(host.number(), host.disk.as_ref());
    }
    cluster.run(10_000);
    assert!(cluster.leader().is_some());
    let next = cluster.start(9, None);
    let now = cluster.now;
    cluster.hosts[next].cut = true;
    cluster.hosts[next].node.note_ended_council(now, ended, 0);
    cluster.found_at_once(next);
    cluster.run(10_000);
    assert!(cluster.claims(next));
    cluster.hosts[next].cut = false;
    cluster.run(20_000);
    for at in 0..next {
        assert!(cluster.hosts[at].node.note_ended_council(cluster.now, ended, 0));
    }
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(next));
    assert_eq!(cluster.voters(0), cluster.voters(next));
}

/// A voter of the old council goes over to the recovered one, and forgets the replicated state. Meanwhile, it is
/// replaced in the old council, which then overtakes the recovered one. So the former voter belongs to the old council
/// again. There it meets a voter that was lost for long, and whose disk still lists both as two of three
/// voters.
#[test]
fn former_voter_elects_no_voter_that_was_replaced() {
    let mut cluster = Cluster::founded(7);
    cluster.run(10_000);
    let [first, former, long_lost] = cluster.voters(0)[..] else { panic!("three voters") };
    let long_lost = cluster.remove(cluster.position(long_lost));
    cluster.run(30_000);
    let voters = cluster.voters(cluster.position(first));
    assert!(voters.len() == 3 && voters.contains(&former));
    let third = *voters.iter().find(|host| ![first, former].contains(host)).unwrap();

    let mut lost = [first, former, third].map(|host| cluster.remove(cluster.position(host)));
    cluster.run(40_000);
    let now = cluster.now;
    cluster.hosts[0].node.recover(now).unwrap();
    cluster.run(20_000);
    let at = cluster.start(former, lost[1].disk.as_ref());
    cluster.run(20_000);
    assert!(!cluster.voters(at).contains(&former), "the recovered council has other voters");
    let host = cluster.remove(at);
    assert!(!host.node.council().has_council());

    cluster.hosts.clear();
    lost.swap(0, 2);
    for host in [&lost[0], &lost[2]] {
        cluster.start(host.number(), host.disk.as_ref());
    }
    cluster.start(20, None);
    cluster.run(60_000);
    assert!(!cluster.voters(0).contains(&former), "the old council has replaced the voter");
    let at = cluster.start(former, host.disk.as_ref());
    cluster.run(60_000);
    let cluster_id = |at: usize| cluster.hosts[at].node.council().record().cluster;
    assert_eq!(cluster_id(at), cluster_id(0), "the old council has overtaken the recovered one");

    // The two restart, and reach only each other.
    let host = cluster.remove(at);
    let returned = long_lost.number();
    for other in [first, third, 20] {
        cluster.walls.extend([[former, other], [returned, other]]);
    }
    cluster.start(former, host.disk.as_ref());
    let at = cluster.start(returned, long_lost.disk.as_ref());
    let now = cluster.now;
    cluster.hosts[at].node.join(now, address(former)).unwrap();
    for _ in 0..60 {
        cluster.run(1_000);
        assert!(cluster.leader().is_some_and(|leader| leader < 3), "a second council");
    }
}

#[test]
fn council_survives_a_restart_of_its_leader_beside_a_member_that_remembers_a_lost_successor() {
    for seconds in [1, 5, 9] {
        let (mut cluster, _) = lost_voters_lead_beside_a_member();
        cluster.run(seconds * 1_000);
        let leader = cluster.leader().unwrap();
        let host = cluster.remove(leader);
        cluster.run(5_000);
        cluster.start(host.number(), host.disk.as_ref());
        cluster.run(60_000);
        assert!(cluster.leader().is_some(), "no leader; the old one was stopped after {seconds} s");
    }
}

impl Cluster {
    /// Divides the network: the hosts of `part` reach only each other.
    pub(super) fn divide(&mut self, part: &[u8]) {
        let hosts: List<u8> = self.hosts.iter().map(Host::number).collect();
        let (inside, outside): (List<u8>, List<u8>) =
            hosts.into_iter().partition(|host| part.contains(host));
        for a in inside {
            self.walls.extend(outside.iter().map(|b| [a, *b]));
        }
    }

    /// Removes this leader and one of the two other voters of its council.
    fn lose_majority(&mut self, leader: u8) {
        let voters = self.voters(self.position(leader));
        assert_eq!(voters.len(), 3);
        assert!(self.claims(self.position(leader)));
        let last = *voters.iter().rfind(|host| **host != leader).unwrap();
        let is_lost = |host: u8| host != last && voters.contains(&host);
        self.hosts.retain(|host| !is_lost(host.number()));
    }

    /// Runs the cluster for a minute, and checks that each leader in this time has a greater term than `last`.
    fn expect_greater_terms(&mut self, last: Term) {
        for _ in 0..60 {
            self.run(1_000);
            let term = self.leader().map(|at| self.hosts[at].node.leader(self.now, None).term);
            assert!(term.is_none_or(|term| term > last), "{term:?} after {last:?}");
        }
    }

    /// Removes the two other voters of this leader's council.
    fn lose_other_voters(&mut self, leader: u8) {
        let lost = self.voters(self.position(leader));
        assert_eq!(lost.len(), 3);
        self.hosts.retain(|host| {
            let host = host.number();
            host == leader || !lost.contains(&host)
        });
    }

    /// Checks that one node leads without a break, and that all nodes name it as the leader.
    fn expect_one_lasting_leader(&mut self, what: &str) {
        self.run(60_000);
        let leader = self.leader();
        assert!(leader.is_some(), "no leader: {what}");
        for _ in 0..100 {
            self.run(200);
            assert_eq!(self.leader(), leader, "{what}");
        }
        let address = self.hosts[leader.unwrap()].address;
        for host in &self.hosts {
            assert_eq!(host.node.leader(self.now, None).leader, Some(address), "{what}");
        }
    }
}

/// The network is divided, and the council is recovered on both sides. One of the two recovered councils loses its
/// leader and another voter. Its last voter still announces the lost leader.
#[test]
fn council_has_a_lasting_leader_if_the_leader_of_its_rival_is_lost() {
    let mut orders = List::new();
    // Of two rival councils, the one with the greater cluster id replaces the other. The test needs runs in which that
    // council loses its leader, and runs in which the other one does. The ids depend on `nodes_started`.
    for nodes_started in (0..80).step_by(10) {
        let mut cluster = Cluster { nodes_started, ..Cluster::new() };
        cluster.start(1, None);
        cluster.found_at_once(0);
        for host in 2..=7 {
            cluster.start(host, None);
        }
        cluster.run(10_000);
        let voters = cluster.voters(0);
        cluster.hosts.retain(|host| !voters.contains(&host.number()));
        cluster.run(20_000);
        let [alone, other] = [0, 1].map(|at: usize| cluster.hosts[at].number());
        cluster.divide(&[alone]);
        cluster.run(20_000);
        let ids = [alone, other].map(|host| {
            let (at, now) = (cluster.position(host), cluster.now);
            cluster.hosts[at].node.recover(now).unwrap();
            cluster.hosts[at].node.council().record().cluster
        });
        cluster.run(60_000);
        cluster.lose_majority(other);
        cluster.run(20_000);
        cluster.walls.clear();
        orders.push(ids[0] < ids[1]);
        cluster.expect_one_lasting_leader(&std::format!("cluster ids {ids:x?}"));
    }
    assert!(orders.contains(&true) && orders.contains(&false));
}

/// The recovered council has lost its leader and another voter. Its last voter still announces the lost leader.
#[test]
fn old_council_has_a_lasting_leader_if_the_leader_of_the_recovered_one_is_lost() {
    let (mut cluster, other) = recovered_beside_its_voters(5);
    cluster.lose_majority(other);
    cluster.run(20_000);
    cluster.walls.clear();
    cluster.expect_one_lasting_leader("the recovered council is lost");
}

/// Hosts 8 and 9 remember two different successors of the leader's council, and announce them again and again. Neither
/// successor has a leader.
#[test]
fn leader_overtakes_two_lost_successor_councils() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    let own = cluster.hosts[0].node.announcement().clone();
    let term = own.id.term.next_generation().unwrap().next();
    for _ in 0..200 {
        for host in [8, 9] {
            let successor = Announcement {
                cluster: own.cluster | u64::from(host),
                leader_id: 0,
                id: Version { term, seq: 3 },
                promise_ms: 3_000,
                addresses: [address(host)].into_iter().collect(),
            };
            let now = cluster.now;
            cluster.hosts[0].node.handle_announcement(now, address(host), successor, None);
            cluster.run(50);
        }
    }
    assert!(cluster.hosts[0].node.council().committed().term > term);
}

/// The recovered council has three voters. In the second and third run, it also has members without a vote, which
/// remember its leader.
#[test]
fn old_council_has_a_lasting_leader_if_the_recovered_one_has_lost_its_majority() {
    for others in [5, 6, 7] {
        let (mut cluster, other) = recovered_beside_its_voters(others);
        cluster.lose_other_voters(other);
        cluster.run(20_000);
        cluster.walls.clear();
        cluster.expect_one_lasting_leader("the recovered council has lost its majority");
    }
}

#[test]
fn members_of_a_lost_recovered_council_join_the_council_that_has_a_leader() {
    for others in [6, 7] {
        let (mut cluster, other) = recovered_beside_its_voters(others);
        cluster.lose_other_voters(other);
        cluster.run(20_000);
        cluster.remove(cluster.position(other));
        cluster.run(20_000);
        cluster.walls.clear();
        cluster.expect_one_lasting_leader("the recovered council is lost");
    }
}

/// Only one member of the recovered council remains, and has no vote.
#[test]
fn tokens_do_not_fall_when_the_lost_voters_meet_a_member_of_the_recovered_council() {
    let (mut cluster, lost) = recovered_without_two_voters(5);
    let leader = cluster.leader().unwrap();
    let last = cluster.hosts[leader].node.leader(cluster.now, None).term;
    let leader = cluster.hosts[leader].number();
    cluster.lose_other_voters(leader);
    cluster.run(20_000);
    cluster.remove(cluster.position(leader));
    cluster.run(20_000);
    for host in lost {
        cluster.start(host.number(), host.disk.as_ref());
    }
    cluster.expect_greater_terms(last);
}

/// Old voters may lead while the lease is lost. The leader stays in its term, because a slow voter still writes its
/// first version. So it has to wait for their clients like a node that is elected.
#[test]
fn new_leader_of_a_recovered_council_waits_for_the_longest_promise_after_a_lost_lease() {
    let (mut cluster, _) = recovered_without_two_voters(4);
    let leader = cluster.leader().unwrap();
    let voters = cluster.voters(leader).into_iter().map(|host| cluster.position(host));
    let [next, slow] = voters.filter(|at| *at != leader).collect::<List<_>>()[..] else {
        panic!("three voters")
    };
    cluster.hosts[slow].write_time = Duration::from_secs(8);
    cluster.transfer_to(next);
    cluster.run_until("the transfer", |it| it.leader() == Some(next));
    cluster.run(600);
    cluster.hosts[next].cut = true;
    let Record { term, ref state, .. } = *cluster.hosts[next].node.council().record();
    let constants = state.constants;
    cluster.run(constants.lease().as_millis() + 100);
    cluster.hosts[next].cut = false;
    let waited_ms = cluster.run_until("a leader", |it| it.leader().is_some());
    assert!(waited_ms >= constants.promise().as_millis(), "{waited_ms} ms");
    assert_eq!(cluster.hosts[next].node.council().record().term, term);
}
