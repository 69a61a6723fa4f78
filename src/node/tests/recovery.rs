//! Forced recoveries of councils that have lost most voters.

use super::*;
use crate::council::Configuration;
use crate::node::VoterCounts;

#[test]
fn council_without_a_majority_needs_a_forced_recovery() {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    let voters = cluster.voters(0);
    assert_eq!(cluster.hosts[0].node.check_recovery(cluster.now), Err(RecoverError::Majority));
    let old = cluster.hosts[0].node.leader(cluster.now, None).term;
    // The leader and another voter are cut off.
    let lost =
        |host: &Host| host.address == address(voters[0]) || host.address == address(voters[1]);
    for host in cluster.hosts.iter_mut().filter(|host| lost(host)) {
        host.cut = true;
    }
    cluster.run(20_000);
    assert_eq!(cluster.leader(), None);
    let (mut survivor, mut non_voter) = (0, 0);
    for (at, host) in cluster.hosts.iter().enumerate().filter(|(_, host)| !host.cut) {
        if host.address == address(voters[2]) { survivor = at } else { non_voter = at }
    }
    let newer = Err(RecoverError::Newer(address(voters[2])));
    assert_eq!(cluster.hosts[non_voter].node.recover(cluster.now), newer);
    let now = cluster.now;
    cluster.hosts[survivor].node.recover(now).unwrap();
    assert_eq!(cluster.leader(), None, "earlier leases have not ended");
    let ms = cluster.run_until("the survivor leads", |cluster| cluster.leader().is_some());
    assert!((3_500..3_600).contains(&ms), "{ms} ms");
    let new = cluster.hosts[survivor].node.leader(cluster.now, None).term;
    assert_eq!(new.generation(), old.generation() + 1);
    // The lost voters come back, and follow the new leader.
    for host in &mut cluster.hosts {
        host.cut = false;
    }
    cluster.run(40_000);
    assert_eq!(cluster.leader(), Some(survivor));
    assert_eq!(cluster.voters(survivor).len(), 3);
    for host in &cluster.hosts {
        assert_eq!(
            host.node.announcement().cluster,
            cluster.hosts[survivor].node.announcement().cluster
        );
    }
}

#[test]
fn member_without_a_vote_recovers_a_council_without_voters() {
    let mut cluster = Cluster::founded(4);
    cluster.run(10_000);
    cluster.lose_voters();
    let survivor = cluster.hosts.iter().position(|host| !host.cut).unwrap();
    let now = cluster.now;
    cluster.hosts[survivor].node.recover(now).unwrap();
    cluster.run_until("the node leads", |cluster| cluster.leader() == Some(survivor));
}

/// When the member restarts, it has stored its vote for itself, but no new version of the replicated state.
#[test]
fn member_that_restarts_while_it_recovers_a_council_remembers_the_council() {
    for restarts_before in [false, true] {
        let mut cluster = Cluster::founded(4);
        cluster.run(10_000);
        cluster.lose_voters();
        let mut member = cluster.hosts.iter().position(|host| !host.cut).unwrap();
        if restarts_before {
            // The member also restarts before the recovery, and finds only a new node. So no other node remembers the
            // council. The member does not have the replicated state, because it was no voter.
            let host = cluster.hosts[member].number();
            let disk = cluster.hosts[member].disk.clone();
            cluster.hosts.clear();
            cluster.start(9, None);
            member = cluster.start(host, disk.as_ref());
            cluster.run(60_000);
        }
        let now = cluster.now;
        cluster.hosts[member].node.recover(now).unwrap();
        let record = cluster.hosts[member].node.poll_persist().unwrap().1.clone();
        cluster.hosts[member].cut = true;
        let host = cluster.hosts[member].number();
        let again = cluster.start(host, Some(&record));
        assert_eq!(cluster.hosts[again].node.council().record().cluster, record.cluster);
        cluster.run_until("the node leads", |cluster| cluster.leader() == Some(again));
    }
}

/// The other founders are lost before anybody has voted.
#[test]
fn listed_founder_that_recovers_its_council_remembers_it_after_a_restart() {
    let mut cluster = Cluster::new();
    let list = [1, 2, 3].map(address);
    for host in 1..=3 {
        let at = cluster.start(host, None);
        let now = cluster.now;
        cluster.hosts[at].node.found_with(now, &list, Constants::DEFAULT).unwrap();
    }
    cluster.run_until("host 1 founds", |cluster| cluster.hosts[0].node.council().is_founding());
    assert_eq!(cluster.hosts[0].node.council().record().term, Term::ZERO);
    cluster.hosts.truncate(1);
    cluster.run(60_000);
    let now = cluster.now;
    cluster.hosts[0].node.recover(now).unwrap();
    let record = cluster.hosts[0].node.poll_persist().unwrap().1.clone();
    // A recovery adds `seq` to the number of the term. But before the first version, `seq` is a hash of the list of
    // founders, which must not be added. The hash of this list is greater than 2^30.
    assert!(record.term.number() < 1 << 30, "the hash of the list was added to the term");
    cluster.hosts.clear();
    let again = cluster.start(1, Some(&record));
    assert_eq!(cluster.hosts[again].node.council().record().cluster, record.cluster);
    cluster.run_until("the node leads", |cluster| cluster.leader() == Some(again));
}

impl Cluster {
    /// Whether this node claims to lead, even if it is cut off.
    pub(super) fn claims(&self, at: usize) -> bool {
        matches!(self.hosts[at].node.leader(self.now, None).valid, Validity::Yes(_))
    }

    pub(super) fn change_constants(&mut self, constants: Constants) {
        let reply = self.ask(0, LeaderRequest::Change(constants));
        assert!(
            matches!(reply, Reply::Answered(it, _) if it.outcome == Outcome::Done),
            "{reply:?}"
        );
    }

    /// Raises the lease to 40 s. The longest promise has to rise first, because it limits the lease.
    pub(super) fn raise_lease(&mut self) {
        let longest = Constants { promise_ms: 60_000, ..Constants::DEFAULT };
        self.change_constants(longest);
        self.change_constants(Constants { lease_ms: 40_000, heartbeat_ms: 2_000, ..longest });
        self.run(5_000);
    }

    /// Makes the leader replace a voter by another member. Returns the host of the replaced voter, which stays a
    /// member.
    fn replace_voter(&mut self) -> u8 {
        let host = self.voters(0)[1];
        let (at, now) = (self.position(host), self.now);
        self.hosts[at].node.set_tags(now, "voter=never").unwrap();
        self.run_until("the voter is replaced", |cluster| {
            let voters = cluster.voters(0);
            voters.len() == 3 && !voters.contains(&host)
        });
        self.run(1_000);
        host
    }

    /// Recovers the council on the node `at`, while the old leader is cut off and still claims to lead. The old leader
    /// has the index 0. The two nodes must never lead at the same time.
    fn recover_beside_the_leader(&mut self, at: usize) {
        let now = self.now;
        self.hosts[at].node.recover(now).unwrap();
        assert!(self.claims(0));
        for _ in 0..70 {
            self.run(1_000);
            assert!(!self.claims(0) || !self.claims(at), "two leaders");
        }
        assert!(self.claims(at));
    }
}

/// The longest promise rises after a voter was replaced. The replaced voter is still a member, so it learns of the new
/// value and stores it. After its restart, it knows this value only from its disk.
#[test]
fn replaced_voter_that_recovers_the_council_waits_until_the_longest_promise_is_over() {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    let replaced = cluster.replace_voter();
    cluster.raise_lease();
    let disk = cluster.hosts[cluster.position(replaced)].disk.clone();
    cluster.hosts.truncate(1);
    cluster.hosts[0].cut = true;
    let again = cluster.start(replaced, disk.as_ref());
    cluster.run(5_000);
    cluster.recover_beside_the_leader(again);
}

/// The longest promise rises while the voter is stopped. The voter learns this from a member that does not have the
/// replicated state.
#[test]
fn voter_that_recovers_the_council_waits_for_the_longest_promise_that_another_member_remembers() {
    let mut cluster = Cluster::founded(3);
    let now = cluster.now;
    cluster.hosts[3].node.set_tags(now, "voter=never").unwrap();
    cluster.run(10_000);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
    let away = cluster.remove(2).disk;
    cluster.raise_lease();
    let member = cluster.remove(2).disk;
    cluster.hosts.truncate(1);
    cluster.hosts[0].cut = true;
    cluster.start(4, member.as_ref());
    let back = cluster.start(3, away.as_ref());
    let now = cluster.now;
    cluster.hosts[back].node.join(now, address(4)).unwrap();
    cluster.run(5_000);
    cluster.recover_beside_the_leader(back);
}

/// The constants change after a voter was replaced, so the replaced voter does not know the new ones. Then all nodes
/// are lost except the replaced voter and one current voter. The replaced voter refuses the recovery, and names the
/// current voter, which knows the new constants.
#[test]
fn replaced_voter_names_a_voter_for_the_recovery() {
    for restart in [false, true] {
        let mut cluster = Cluster::founded(3);
        cluster.run(10_000);
        let replaced = cluster.replace_voter();
        cluster.change_constants(Constants { drift_ppm: 5_000, ..Constants::DEFAULT });
        cluster.run(1_000);
        let remaining = cluster.voters(0)[2];
        cluster.hosts.retain(|host| [remaining, replaced].map(address).contains(&host.address));
        if restart {
            let hosts = core::mem::take(&mut cluster.hosts);
            for host in hosts {
                cluster.start(host.number(), host.disk.as_ref());
            }
        }
        cluster.run(30_000);
        let check = |host| cluster.hosts[cluster.position(host)].node.check_recovery(cluster.now);
        assert_eq!(
            check(replaced),
            Err(RecoverError::Newer(address(remaining))),
            "restart: {restart}"
        );
        assert_eq!(check(remaining), Ok(()), "restart: {restart}");
    }
}

/// The voter has not found the other members yet. They may have recovered the council already. A second recovery would
/// then create a rival council.
#[test]
fn voter_that_has_just_started_refuses_a_recovery() {
    for was_recovered in [false, true] {
        let mut cluster = Cluster::founded(3);
        cluster.run(10_000);
        let host = cluster.voters(0)[1];
        let at = cluster.position(host);
        let disk = cluster.remove(at).disk;
        if was_recovered {
            let others = cluster.voters(0);
            let is_lost =
                |other: &Host| other.address != address(1) && others.contains(&other.number());
            cluster.hosts.retain(|other| !is_lost(other));
            cluster.run(20_000);
            let now = cluster.now;
            cluster.hosts[0].node.recover(now).unwrap();
            cluster.run(20_000);
        }
        assert_eq!(cluster.leader(), Some(0));
        let term = cluster.hosts[0].node.leader(cluster.now, None).term;
        let back = cluster.start(host, disk.as_ref());
        let now = cluster.now;
        let recovered = cluster.hosts[back].node.recover(now);
        cluster.run(60_000);
        assert_eq!(cluster.leader(), Some(0), "{recovered:?}");
        assert_eq!(cluster.hosts[0].node.leader(cluster.now, None).term, term);
        assert_eq!(recovered, Err(RecoverError::Suspected));
    }
}

/// While the disk of the recovering node hangs, the lost voters come back and elect a leader.
#[test]
fn recovery_is_given_up_when_the_lost_voters_have_a_leader_again() {
    for (restarts, has_voted) in [(false, false), (true, false), (false, true)] {
        let mut cluster = Cluster::founded(2);
        cluster.run(10_000);
        assert_eq!(cluster.voters(0), [1, 2, 3]);
        let lost = [cluster.remove(0), cluster.remove(0)];
        cluster.run(20_000);
        let now = cluster.now;
        cluster.hosts[0].node.recover(now).unwrap();
        if has_voted {
            let node = &mut cluster.hosts[0].node;
            let vote = node.poll_persist().unwrap().0;
            node.handle_persisted(now, vote);
            assert_eq!(node.council().role(), Role::Leader);
        }
        if restarts {
            let record = cluster.hosts[0].node.poll_persist().unwrap().1.clone();
            cluster.hosts.clear();
            cluster.start(3, Some(&record));
        }
        cluster.hosts[0].disk_hangs = true;
        for host in lost {
            cluster.start(host.number(), host.disk.as_ref());
        }
        cluster.run_until("the lost voters elect a leader", |cluster| cluster.leader().is_some());
        let leader = cluster.leader();
        cluster.run(5_000);
        cluster.hosts[0].disk_hangs = false;
        // The node has heard of the elected leader, and has given up its recovery. So it must not lead, even if it is
        // cut off again.
        cluster.hosts[0].cut = true;
        for _ in 0..30 {
            cluster.run(1_000);
            assert!(!cluster.claims(0), "two leaders");
        }
        cluster.hosts[0].cut = false;
        cluster.run(30_000);
        assert_eq!(cluster.leader(), leader);
        assert_eq!(cluster.voters(leader.unwrap()).len(), 3);
    }
}

/// The lost voters return one after the other while the recovering node stores its first version. Each council must not
/// give itself up for the other one.
#[test]
fn one_council_remains_if_the_lost_voters_return_before_the_recovery_is_committed() {
    let gaps_ms = (0..1_600).step_by(200);
    for (gap_ms, restarts) in gaps_ms.flat_map(|it| [(it, false), (it, true)]) {
        let mut cluster = Cluster::founded(3);
        cluster.run(10_000);
        let lost: List<_> =
            cluster.hosts.extract_if(.., |it| it.node.council().has_vote()).collect();
        cluster.run(60_000);
        let now = cluster.now;
        cluster.hosts[0].node.recover(now).unwrap();
        if restarts {
            let record = cluster.hosts[0].node.poll_persist().unwrap().1.clone();
            let host = cluster.remove(0).number();
            cluster.start(host, Some(&record));
        }
        cluster.hosts[0].write_time = Duration::from_secs(1);
        cluster.run_until("a vote", |it| it.hosts[0].node.council().role() == Role::Candidate);
        cluster.hosts[0].disk_hangs = true;
        let (now, Host { node, address, .. }) = (cluster.now, &mut cluster.hosts[0]);
        let vote = node.poll_persist().unwrap().0;
        node.handle_persisted(now, vote);
        assert_eq!(node.council().role(), Role::Leader);
        let told = node.council().memory(*address);
        // A member may keep what it has heard, and the node may restart once more.
        if restarts {
            let relation = lost[0].node.council().relation_to(told.cluster, told.id.term);
            assert_eq!(relation, crate::council::Relation::Rival);
        }
        // Only the first voter has the recovering node as its seed.
        for (at, host) in lost.into_iter().enumerate() {
            cluster.hosts.rotate_left(usize::from(at == 1));
            cluster.start(host.number(), host.disk.as_ref());
            cluster.run(gap_ms);
        }
        cluster.run(10_000);
        cluster.hosts.iter_mut().for_each(|it| it.disk_hangs = false);
        cluster.run(60_000);
        assert!(cluster.leader().is_some(), "{gap_ms} {restarts}");
    }
}

#[test]
fn mutant_that_announces_a_recovery_before_its_commit_is_found() {
    assert_needed(
        Rule::TellOnlyOfCommittedRecovery,
        one_council_remains_if_the_lost_voters_return_before_the_recovery_is_committed,
    );
    assert_needed(
        Rule::TellOnlyOfCommittedRecovery,
        one_council_remains_if_the_recovering_node_restarts_twice,
    );
}

/// The recovering node crashes twice before it has stored its first version. The lost voters return at the second restart.
#[test]
fn one_council_remains_if_the_recovering_node_restarts_twice() {
    for (gap_ms, turn) in (0..1_000).step_by(250).flat_map(|it| (0..4).map(move |turn| (it, turn)))
    {
        let mut cluster = Cluster::founded(4);
        cluster.run(10_000);
        let mut returning: List<_> =
            cluster.hosts.extract_if(.., |it| it.node.council().has_vote()).collect();
        cluster.run(60_000);
        cluster.hosts[0].node.recover(cluster.now).unwrap();
        let start = |cluster: &mut Cluster, host: &Host| {
            let at = cluster.start(host.number(), host.disk.as_ref());
            cluster.hosts[at].write_time = host.write_time;
        };
        cluster.hosts[0].write_time = Duration::from_secs(2);
        let crash = |cluster: &mut Cluster| {
            cluster.run_until("an elected node", |it| it.hosts.iter().any(Host::is_elected));
            cluster.run(1_000);
            cluster.remove(cluster.hosts.iter().position(Host::is_elected).unwrap())
        };
        let recovering = crash(&mut cluster);
        start(&mut cluster, &recovering);
        returning.insert(turn, crash(&mut cluster));
        for host in &returning {
            start(&mut cluster, host);
            cluster.run(gap_ms);
        }
        cluster.run(60_000);
        assert!(cluster.leader().is_some(), "{gap_ms} {turn}");
    }
}

/// The recovering node does not hear that the lost voters have elected a leader.
#[test]
fn recovery_on_a_disk_that_hangs_makes_no_second_leader() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    let lost = [cluster.remove(0), cluster.remove(0)];
    cluster.run(20_000);
    let now = cluster.now;
    cluster.hosts[0].node.recover(now).unwrap();
    cluster.hosts[0].disk_hangs = true;
    cluster.hosts[0].cut = true;
    for host in lost {
        cluster.start(host.number(), host.disk.as_ref());
    }
    cluster.run_until("the lost voters elect a leader", |cluster| cluster.leader().is_some());
    cluster.hosts[0].disk_hangs = false;
    cluster.run_until("the recovery is stored", |cluster| {
        let council = cluster.hosts[0].node.council();
        council.role() == Role::Leader && council.committed() == council.record().state.id
    });
    assert!(!cluster.claims(0), "two leaders");
    cluster.hosts[0].cut = false;
    cluster.run_until("the recovering node leads", |cluster| cluster.leader() == Some(0));
}

/// Every member answers, not only the leader.
#[test]
fn announcement_of_an_old_council_is_answered_with_the_new_one() {
    let mut cluster = Cluster::founded(5);
    cluster.run(10_000);
    let old = cluster.hosts[0].node.announcement().clone();
    let voters = cluster.voters(0);
    cluster.hosts.retain(|host| !voters.contains(&host.number()));
    cluster.run(20_000);
    let now = cluster.now;
    cluster.hosts[0].node.recover(now).unwrap();
    cluster.run(60_000);
    let follower = &cluster.hosts[2].node;
    assert_eq!(follower.council().role(), Role::Follower);
    assert_eq!(follower.announcement().id.term.generation(), 1);
    assert!(!cluster.next_ping_has_announcement(2), "the announcement is still news");
    let now = cluster.now;
    cluster.hosts[2].node.handle_announcement(now, address(9), old, None);
    assert!(cluster.next_ping_has_announcement(2));
}

/// Two operators recover the council, each on one side of a network partition.
#[test]
fn two_rival_councils_become_one() {
    let mut cluster = Cluster::founded(4);
    cluster.run(10_000);
    cluster.lose_voters();
    let survivors: List<usize> = (0..5).filter(|at| !cluster.hosts[*at].cut).collect();
    for at in &survivors {
        cluster.hosts[*at].cut = true;
        let now = cluster.now;
        cluster.hosts[*at].node.recover(now).unwrap();
    }
    cluster.run(4_000);
    let term_of =
        |cluster: &Cluster, at: usize| cluster.hosts[at].node.leader(cluster.now, None).term;
    let highest_term = survivors.iter().map(|at| term_of(&cluster, *at)).max().unwrap();
    for at in &survivors {
        cluster.hosts[*at].cut = false;
    }
    // Both nodes lead until they learn of each other. `Cluster::leader` would panic before that.
    cluster.run(2_000);
    cluster.run_until("one of them leads", |cluster| cluster.leader().is_some());
    assert!(term_of(&cluster, cluster.leader().unwrap()) > highest_term);
    let is_rival = |e: &Event| matches!(e, Event::OtherCouncil { rival: true, .. });
    assert!(survivors.iter().any(|at| cluster.hosts[*at].events.iter().any(is_rival)));
    cluster.run(10_000);
    let cluster_id = cluster.hosts[survivors[0]].node.announcement().cluster;
    assert!(
        survivors.iter().all(|at| cluster.hosts[*at].node.announcement().cluster == cluster_id)
    );
}

/// The leader of the rival would never overtake this council, but goes on announcing itself.
#[test]
fn leader_overtakes_an_old_rival_that_has_the_greater_cluster_id() {
    let mut cluster =
        Cluster { first_release: [5].into(), ..Cluster::new() }.found_with_the_claim(1_000);
    [4, 5].into_iter().for_each(|host| _ = cluster.start(host, None));
    cluster.run(10_000);
    cluster.lose_voters();
    cluster.hosts[3].node.recover(cluster.now).unwrap();
    cluster.run_until("a leader", |it| it.leader() == Some(3));
    let own = cluster.hosts[3].node.announcement().clone();
    let rival = Announcement {
        cluster: own.cluster + 1,
        leader_id: cluster.hosts[4].node.council().me().id,
        addresses: [address(5)].into_iter().collect(),
        ..own
    };
    cluster.hosts[3].node.handle_announcement(cluster.now, address(5), rival, None);
    cluster.run_until("the next leader", |it| it.leader() == Some(3));
    let term = cluster.hosts[3].node.council().record().term;
    assert!(term.generation() > own.id.term.generation());
}

#[test]
fn rule_for_an_old_rival_is_needed() {
    assert_needed(
        Rule::OvertakeOldRival,
        leader_overtakes_an_old_rival_that_has_the_greater_cluster_id,
    );
}

/// Two nodes recover the council at the same time. While the disk of the slow node hangs, no other node learns of its
/// recovery. So the slow node can still give up, and joins the council of the fast node.
#[test]
fn node_gives_up_its_recovery_if_another_node_was_faster() {
    for is_first_slow in [true, false] {
        let mut cluster = Cluster::founded(4);
        cluster.run(10_000);
        cluster.lose_voters();
        let mut survivors: List<usize> = (0..5).filter(|at| !cluster.hosts[*at].cut).collect();
        for at in &survivors {
            let now = cluster.now;
            cluster.hosts[*at].node.recover(now).unwrap();
        }
        if is_first_slow {
            survivors.reverse();
        }
        let [fast, slow] = survivors[..] else { panic!("{survivors:?}") };
        cluster.hosts[slow].disk_hangs = true;
        cluster.run(20);
        cluster.hosts[slow].disk_hangs = false;
        cluster.run(60_000);
        assert_eq!(cluster.leader(), Some(fast));
        let leader = cluster.hosts[slow].node.leader(cluster.now, None).leader;
        assert_eq!(leader, Some(cluster.hosts[fast].address));
    }
}

/// The node stops before it stores a new version of the replicated state. No other node knows of its recovered council,
/// so the node can join another one.
#[test]
fn node_that_restarts_while_it_recovers_a_council_makes_no_rival() {
    let mut cluster = Cluster::founded(4);
    cluster.run(10_000);
    cluster.lose_voters();
    cluster.hosts.retain(|host| !host.cut);
    let now = cluster.now;
    cluster.hosts[1].node.recover(now).unwrap();
    let record = cluster.hosts[1].node.poll_persist().unwrap().1.clone();
    let host = cluster.remove(1).number();
    cluster.hosts[0].node.recover(now).unwrap();
    cluster.run_until("the node leads", |cluster| cluster.leader() == Some(0));
    cluster.start(host, Some(&record));
    cluster.run(30_000);
    assert_eq!(cluster.leader(), Some(0));
    let leader = cluster.hosts[1].node.leader(cluster.now, None).leader;
    assert_eq!(leader, Some(cluster.hosts[0].address));
}

/// All nodes stop while the council changes from one voter to three. Both new voters have stored the joint
/// configuration, and restart without the old voter.
#[test]
fn new_voter_recovers_the_council_when_the_only_old_voter_is_lost() {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    let stopped = core::mem::take(&mut cluster.hosts);
    let voters = stopped[0].disk.as_ref().unwrap().state.configuration.old_set().clone();
    let first = voters.iter().filter(|voter| voter.address == address(1)).copied().collect();
    let mut state = stopped[0].disk.as_ref().unwrap().state.clone();
    state.configuration = Configuration::of(first).joint(&voters).unwrap();
    state.id.seq += 1;
    for host in &stopped[1..] {
        let mut record = host.disk.clone().unwrap();
        if voters.iter().any(|voter| voter.address == host.address) {
            record.state = state.clone();
        }
        cluster.start(host.number(), Some(&record));
    }
    cluster.run(60_000);
    assert_eq!(cluster.leader(), None);
    let is_voter = |host: &Host| voters.iter().any(|voter| voter.address == host.address);
    let new_voter = cluster.hosts.iter().position(is_voter).unwrap();
    let node = &cluster.hosts[new_voter].node;
    let (old, new) = (
        VoterCounts { voters: 1, live: 0, answering: 0 },
        VoterCounts { voters: 3, live: 2, answering: 2 },
    );
    assert_eq!(node.voter_counts(cluster.now), [old, new]);
    assert_eq!(node.check_recovery(cluster.now), Ok(()));
    let now = cluster.now;
    cluster.hosts[new_voter].node.recover(now).unwrap();
    cluster.run_until("the node leads", |cluster| cluster.leader() == Some(new_voter));
    cluster.run(60_000);
    assert_eq!(cluster.voters(new_voter).len(), 3);
}

#[test]
fn recovery_is_refused_if_old_and_new_voters_count_together() {
    assert_needed(
        Rule::RecoveryCountsBothSets,
        new_voter_recovers_the_council_when_the_only_old_voter_is_lost,
    );
}
