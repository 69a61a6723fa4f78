//! What nodes tell an operator who wants to recover a council: to wait, to try another node, or to go ahead.

use std::string::ToString;

use super::*;

/// Two of three voters are lost. The third one lists them as alive or suspect for a while.
#[test]
fn voter_refuses_a_recovery_until_the_lost_voters_have_failed() {
    for was_leader in [true, false] {
        let mut cluster = Cluster::founded(2);
        cluster.run(10_000);
        let last = usize::from(!was_leader);
        assert_eq!((cluster.leader(), cluster.voters(last).len()), (Some(0), 3));
        for (_, host) in cluster.hosts.iter_mut().enumerate().filter(|(at, _)| *at != last) {
            host.cut = true;
        }
        let known_leader =
            |cluster: &Cluster| cluster.hosts[last].node.leader(cluster.now, None).leader;
        cluster.run_until("no leader", |cluster| known_leader(cluster).is_none());
        // The lost voters may still count as answering for one heartbeat interval (500 ms).
        cluster.run(600);
        let check = |cluster: &Cluster| cluster.hosts[last].node.check_recovery(cluster.now);
        let mut waited_ms = 0;
        while check(&cluster) != Ok(()) {
            assert_eq!(
                check(&cluster),
                Err(RecoverError::Suspected),
                "{was_leader}, {waited_ms} ms"
            );
            let voters = cluster.hosts[last].node.voters(cluster.now);
            assert_eq!(voters.iter().filter(|voter| voter.answers).count(), 1, "only itself");
            cluster.run(100);
            waited_ms += 100;
        }
        assert!((1_000..60_000).contains(&waited_ms), "{waited_ms} ms");
    }
}

#[test]
fn two_remaining_voters_of_five_see_each_other_as_answering() {
    let mut cluster = Cluster::founded(4);
    let five = Constants { voters: 5, ..Constants::DEFAULT };
    cluster.ask(0, LeaderRequest::Change(five));
    cluster.run_until("five voters", |cluster| cluster.voters(0).len() == 5);
    cluster.run(10_000);
    for host in &mut cluster.hosts[2..] {
        host.cut = true;
    }
    let knows_leader = |host: &Host, now| host.node.leader(now, None).leader.is_some();
    cluster.run_until("no leader", |cluster| {
        cluster.hosts[..2].iter().all(|host| !knows_leader(host, cluster.now))
    });
    cluster.run(600);
    for _ in 0..300 {
        cluster.run(100);
        for at in 0..2 {
            let voters = cluster.hosts[at].node.voters(cluster.now);
            let answering = voters.iter().filter(|v| v.answers).map(|v| v.address.octets()[15]);
            let mut answering: List<u8> = answering.collect();
            answering.sort_unstable();
            assert_eq!(answering, [1, 2], "{:?}", cluster.now);
        }
    }
}

/// A node without a vote cannot tell whether the remaining voters can elect a leader. While voters change, an election
/// needs a majority of the old voters and a majority of the new ones, and only voters know of the change.
#[test]
fn node_without_a_vote_refers_the_operator_to_a_voter() {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    let voters = cluster.voters(0);
    let votes = |host: &Host| voters.contains(&host.number());
    let without_vote = cluster.hosts.iter().position(|host| !votes(host)).unwrap();
    let check = |cluster: &Cluster| cluster.hosts[without_vote].node.check_recovery(cluster.now);
    assert_eq!(check(&cluster), Err(RecoverError::Majority));
    // The leader is lost, and the other two voters do not reach each other.
    let leader = cluster.leader().unwrap();
    let lost = cluster.hosts[leader].number();
    cluster.hosts[leader].cut = true;
    let remaining: List<u8> = voters.iter().copied().filter(|host| *host != lost).collect();
    cluster.walls.push([remaining[0], remaining[1]]);
    cluster.run_until("the node without a vote knows no leader", |cluster| {
        cluster.hosts[without_vote].node.leader(cluster.now, None).leader.is_none()
    });
    let Err(RecoverError::Newer(voter)) = check(&cluster) else { panic!("{:?}", check(&cluster)) };
    assert!(voters.contains(&voter.octets()[15]));
}

/// All voters are lost, and new nodes start at their addresses. Then the other members restart, and forget the node ids
/// of the voters. Even so, they must not mistake the new nodes for the voters.
#[test]
fn council_is_recovered_when_new_nodes_have_the_addresses_of_all_voters() {
    let mut cluster = Cluster::founded(4);
    cluster.run(10_000);
    let voters = cluster.voters(0);
    cluster.lose_voters();
    cluster.hosts.retain(|host| !host.cut);
    for host in &voters {
        cluster.start(*host, None);
        cluster.run(5_000);
    }
    for _ in 0..2 {
        let member = cluster.remove(0);
        cluster.run(20_000);
        cluster.start(member.number(), member.disk.as_ref());
        cluster.run(5_000);
    }
    cluster.run(60_000);
    assert_eq!(cluster.leader(), None);
    let last = cluster.hosts.len() - 1;
    recover_on_advised_node(&mut cluster, last);
}

/// One of three voters is lost, and another one has restarted without its vote. A former voter learns the addresses of
/// the three, but not their node ids. So it takes the restarted node for a voter, and believes that two of them can
/// still vote.
#[test]
fn former_voter_refers_the_operator_to_the_address_of_a_voter() {
    let mut cluster = Cluster::founded(4);
    cluster.run(10_000);
    let first = cluster.voters(0);
    let former = cluster.remove(0);
    cluster.run_until("the former voter is replaced", |cluster| {
        cluster.leader().is_some() && !cluster.voters(cluster.leader().unwrap()).contains(&1)
    });
    cluster.run(1_000);
    let new = cluster.voters(0).into_iter().find(|host| !first.contains(host)).unwrap();
    let lost = cluster.position(new);
    cluster.remove(lost);
    let without_vote = cluster.position(first[1]);
    let record = cluster.remove(without_vote).disk.unwrap().without_vote(100);
    cluster.start(first[1], record.as_ref());
    cluster.run(20_000);
    let former = cluster.start(1, former.disk.as_ref());
    cluster.run(60_000);
    assert_eq!(cluster.leader(), None);
    recover_on_advised_node(&mut cluster, former);
}

/// While a voter is away, new nodes replace all members that it knows. After its return, it finds nobody, and allows a
/// recovery although the cluster still runs. So `midge recover --plan` suggests `midge join` first.
#[test]
fn member_that_knows_only_former_voters_finds_the_cluster_by_joining_it() {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    let away = cluster.hosts.iter().position(|host| host.node.council().has_vote()).unwrap();
    let away = cluster.remove(away);
    for host in 11..14 {
        cluster.start(host, None);
        cluster.run(30_000);
        cluster.remove(0);
        cluster.run(30_000);
    }
    let leader = cluster.leader().expect("the new voters elect one");
    assert!(cluster.voters(leader).iter().all(|host| *host > 10));
    // The members would forget the absent node by themselves after 72 hours.
    let now = cluster.now;
    cluster.hosts[0].node.forget(now, away.address).unwrap();
    cluster.run(10_000);
    // `start` lets a node join through the first host. The absent node must not join yet, so the list of hosts is empty
    // while it starts.
    let running = core::mem::take(&mut cluster.hosts);
    let back = cluster.start(away.number(), away.disk.as_ref());
    let back = cluster.remove(back);
    cluster.hosts = running;
    cluster.hosts.push(back);
    cluster.run(100_000);
    let check = |cluster: &Cluster| cluster.hosts[3].node.check_recovery(cluster.now);
    assert_eq!(check(&cluster), Ok(()));
    let (now, seed) = (cluster.now, cluster.hosts[leader].address);
    cluster.hosts[3].node.join(now, seed).unwrap();
    cluster.run(10_000);
    assert_eq!(cluster.leader(), Some(leader));
    assert_eq!(cluster.hosts[3].node.leader(cluster.now, None).leader, Some(seed));
    assert_eq!(check(&cluster), Err(RecoverError::Majority));
}

/// The leader of three voters is lost, and `prevent_election` keeps the other two from electing a new one. An operator
/// then follows the advice of the nodes. With `is_mini`, the two voters run `midge-mini`.
fn recover_as_advised(prevent_election: fn(&mut Cluster, [usize; 2]), is_mini: bool) {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    let lost = cluster.leader().unwrap();
    cluster.remove(lost);
    let votes = |at: &usize| cluster.hosts[*at].node.council().has_vote();
    let (voters, others): (List<usize>, List<usize>) = (0..3).partition(votes);
    prevent_election(&mut cluster, [voters[0], voters[1]]);
    cluster.run(300_000);
    assert_eq!(cluster.leader(), None);
    // `midge-mini` cannot recover a council, so the operator asks only the node without a vote.
    let asked = if is_mini { others.clone() } else { [&voters[..], &others].concat() };
    for at in asked {
        let refusal = cluster.hosts[at].node.check_recovery(cluster.now).unwrap_err().to_string();
        assert!(refusal.contains("stop midge "), "{refusal}");
    }
    // The operator stops all voters, except the node that is to recover the council.
    let last = if is_mini { others[0] } else { voters[1] };
    for voter in voters.into_iter().filter(|voter| *voter != last) {
        cluster.hosts[voter].cut = true;
    }
    cluster.run(60_000);
    cluster.hosts[last].node.recover(cluster.now).unwrap();
    cluster.run_until("the recovering node leads", |cluster| cluster.leader() == Some(last));
}

#[test]
fn advice_helps_if_the_remaining_voters_reach_each_other_only_through_helpers() {
    let separate = |cluster: &mut Cluster, voters: [usize; 2]| {
        cluster.walls.push(voters.map(|at| cluster.hosts[at].number()));
    };
    recover_as_advised(separate, false);
}

#[test]
fn advice_helps_if_the_disk_of_a_remaining_voter_is_broken() {
    recover_as_advised(|cluster, [first, _]| cluster.hosts[first].disk_hangs = true, false);
}

#[test]
fn advice_helps_if_the_only_remaining_voter_is_a_midge_mini() {
    recover_as_advised(|cluster, [first, _]| cluster.hosts[first].cut = true, true);
}

/// Tries to recover the council on the node `at`. If that node refuses and names another node, tries it there.
pub(super) fn recover_on_advised_node(cluster: &mut Cluster, mut at: usize) {
    let now = cluster.now;
    for _ in 0..cluster.hosts.len() {
        match cluster.hosts[at].node.recover(now) {
            Ok(()) => break,
            Err(RecoverError::Newer(next)) => {
                at = cluster.hosts.iter().position(|host| host.address == next).unwrap();
            }
            Err(other) => panic!("{other}"),
        }
    }
    cluster.run_until("the recovering node leads", |cluster| cluster.leader() == Some(at));
}
