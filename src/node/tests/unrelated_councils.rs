//! Two unrelated councils in one cluster, and members of a council that an operator has ended.

use super::*;

impl Cluster {
    pub(super) fn start_without_vote(&mut self, host: u8) {
        let (at, now) = (self.start(host, None), self.now);
        self.hosts[at].node.set_tags(now, "voter=never").unwrap();
    }

    /// Starts a council with these three voters. The nodes `others` join it, and never vote.
    pub(super) fn found(&mut self, voters: [u8; 3], others: &[u8]) {
        let first = self.start(voters[0], None);
        self.found_at_once(first);
        for host in &voters[1..] {
            self.start(*host, None);
        }
        self.run(10_000);
        assert_eq!(self.voters(first), voters);
        others.iter().for_each(|host| self.start_without_vote(*host));
        self.run(5_000);
    }

    /// The councils of the present nodes do not merge, like those with leaders of the first release.
    pub(super) fn keep_councils_apart(&mut self) {
        let rules = mutation::rules().and_without(Rule::MergeCouncils);
        self.hosts.iter_mut().for_each(|it| it.node.protocols.council.set_rules(rules));
    }

    /// Checks that all nodes belong to the council of this voter, know its leader, and report no other council.
    pub(super) fn assert_all_in_council_of(&self, voter: u8) {
        let voter = &self.hosts[self.position(voter)].node;
        let leader = voter.leader(self.now, None).leader;
        assert!(leader.is_some());
        for Host { node, address, .. } in &self.hosts {
            assert_eq!(node.announcement().cluster, voter.announcement().cluster, "{address}");
            assert_eq!(node.leader(self.now, None).leader, leader, "{address}");
            assert_eq!(node.other_council(), None, "{address}");
        }
    }
}

/// Voters 1, 2 and 3 restart without their records, which ends their council. Member 4 runs on, and still announces
/// the ended council. All four nodes have to join the council of voters 5, 6 and 7.
#[test]
fn ended_council_does_not_come_back() {
    for down_ms in [0, 1_000, 20_000] {
        let mut cluster = Cluster::new();
        cluster.found([1, 2, 3], &[4]);
        let mut first = core::mem::take(&mut cluster.hosts);
        cluster.found([5, 6, 7], &[8]);
        cluster.hosts.splice(0..0, first.drain(..));
        cluster.keep_councils_apart();
        let now = cluster.now;
        cluster.hosts[0].node.join(now, address(5)).unwrap();
        cluster.run(60_000);
        assert!(cluster.hosts.iter().all(|host| host.node.other_council().is_some()));
        cluster.hosts.drain(..3);
        cluster.run(down_ms);
        for host in [1, 2, 3] {
            cluster.start(host, None);
        }
        cluster.run(180_000);
        cluster.assert_all_in_council_of(5);
    }
}

/// Returns an empty cluster, and a former voter that still has its record. The council of this voter has ended.
fn former_voter() -> (Cluster, Host) {
    let mut cluster = Cluster::new();
    cluster.found([1, 2, 3], &[]);
    cluster.start(4, None);
    cluster.run(30_000);
    cluster.hosts[2].cut = true;
    cluster.run(60_000);
    assert_eq!(cluster.voters(0), [1, 2, 4]);
    cluster.hosts[2].cut = false;
    cluster.run(30_000);
    let replaced = cluster.remove(2);
    assert!(replaced.node.council().has_council());
    cluster.hosts.clear();
    (cluster, replaced)
}

#[test]
fn former_voter_joins_another_council_when_its_own_has_ended() {
    let (mut cluster, replaced) = former_voter();
    cluster.found([5, 6, 7], &[]);
    cluster.hosts.push(replaced);
    let now = cluster.now;
    cluster.hosts[3].node.join(now, address(5)).unwrap();
    cluster.run(120_000);
    cluster.assert_all_in_council_of(5);
    assert!(
        cluster.hosts[3].node.council().me().id >> 63 == 1,
        "node 3 has a new id with the highest bit set, because it is not a founder"
    );
}

/// The record of a node that founded a council alone, at `FOUNDED_AT + after`.
fn founder_record(host: u8, after: Duration) -> Record {
    let mut alone = Cluster::new();
    (alone.nodes_started, alone.now) = (host.into(), FOUNDED_AT + after);
    alone.start(host, None);
    alone.found_at_once(0);
    alone.run(100);
    alone.remove(0).disk.unwrap()
}

/// A Unix time in June 2025. It has to be realistic, because a founder takes the first term of its council from the
/// clock.
const FOUNDED_AT: Instant = Instant::from_micros(1_750_000_000_000_000);

/// Before its restart, the founder may have led its own council, and fencing tokens must not fall. So if the other
/// council has the lower term, its leader first starts an election in a greater term. Then the founder joins.
#[test]
fn restarted_founder_joins_only_a_council_with_a_greater_term() {
    for founded_after in [0, 60, 30 * 86_400] {
        let record = founder_record(1, Duration::from_secs(founded_after));
        let mut cluster = Cluster::new();
        (cluster.nodes_started, cluster.now) = (50, FOUNDED_AT + Duration::from_secs(30));
        cluster.found([5, 6, 7], &[]);
        cluster.run(60_000);
        cluster.start(1, Some(&record));
        cluster.run(60_000);
        cluster.assert_all_in_council_of(5);
        let term = cluster.hosts[cluster.position(5)].node.leader(cluster.now, None).term;
        assert!(term > record.state.id.term, "founded after {founded_after} s");
    }
}

/// The council of voters 5, 6 and 7 has lost its quorum, so it cannot elect a leader. Its members 8 and 9 still
/// announce its last leader.
#[test]
fn restarted_founder_leads_if_the_other_council_has_lost_its_quorum() {
    for leader_stays in [false, true] {
        let record = founder_record(1, Duration::from_secs(60));
        let mut cluster = Cluster::new();
        (cluster.nodes_started, cluster.now) = (50, FOUNDED_AT + Duration::from_secs(30));
        cluster.found([5, 6, 7], &[8, 9]);
        cluster.run(30_000);
        let leader = cluster.hosts[cluster.leader().unwrap()].address;
        let is_voter = |host: &Host| [5, 6, 7].map(address).contains(&host.address);
        cluster.hosts.retain(|host| !is_voter(host) || leader_stays && host.address == leader);
        cluster.start(1, Some(&record));
        cluster.run(60_000);
        assert_eq!(
            cluster.leader(),
            Some(cluster.position(1)),
            "the last leader of the other council runs: {leader_stays}"
        );
    }
}

/// Founders 1 and 2 have each led a council of their own. Member 11 still announces founder 1 as the leader, and member
/// 12 announces founder 2.
#[test]
fn two_founders_that_restart_together_share_one_council() {
    let mut cluster = Cluster::new();
    let mut records = List::new();
    for host in [1, 2] {
        let mut own = Cluster::new();
        (own.nodes_started, own.now) = (u64::from(host) * 10, FOUNDED_AT);
        own.start(host, None);
        own.found_at_once(0);
        own.start(host + 10, None);
        own.run(10_000);
        records.push(own.remove(0).disk.unwrap());
        (cluster.nodes_started, cluster.now) = (50, own.now);
        cluster.hosts.append(&mut own.hosts);
    }
    for (host, record) in [1, 2].into_iter().zip(&records) {
        cluster.start(host, Some(record));
    }
    let now = cluster.now;
    cluster.hosts[1].node.join(now, address(11)).unwrap();
    cluster.run(90_000);
    let leader = cluster.hosts[cluster.leader().unwrap()].number();
    cluster.assert_all_in_council_of(leader);
}

/// Nodes 1, 2 and 3 have founded a council. Nodes 2 and 3 restart with their ids, but without their records, and join
/// another council. Node 1 restarts last, with its record.
#[test]
fn founder_joins_the_council_that_the_other_founders_have_joined() {
    for founded_after in [0, 60] {
        let mut cluster = Cluster::new();
        cluster.now = FOUNDED_AT + Duration::from_secs(founded_after);
        let list = [1, 2, 3].map(address);
        for host in [1, 2, 3] {
            cluster.start(host, None);
        }
        for host in &mut cluster.hosts {
            host.node.found_with(cluster.now, &list, Constants::DEFAULT).unwrap();
        }
        // Right after its first commit, the leader proposes a second version.
        cluster.distant = [1, 2, 3].map(|host| (host, Duration::from_millis(20))).into();
        cluster.run_until("a first version", |it| {
            it.hosts[0].disk.as_ref().is_some_and(|disk| disk.state.id.term != Term::ZERO)
        });
        let records = cluster.hosts.iter().map(|host| host.disk.clone().unwrap());
        let [first, others @ ..] = &records.collect::<List<Record>>()[..] else { panic!() };
        assert_eq!((first.state.id.seq, others.len()), (1, 2));
        let mut cluster = Cluster::new();
        (cluster.nodes_started, cluster.now) = (50, FOUNDED_AT + Duration::from_secs(30));
        let lone = cluster.start(4, None);
        cluster.found_at_once(lone);
        for (host, record) in [2, 3].into_iter().zip(others) {
            cluster.id = Some(record.node);
            cluster.start(host, None);
        }
        cluster.run(20_000);
        cluster.start(1, Some(first));
        cluster.run(60_000);
        cluster.assert_all_in_council_of(4);
        let term = cluster.hosts[cluster.position(4)].node.leader(cluster.now, None).term;
        assert!(term > first.state.id.term);
    }
}

/// Nodes 1 and 2 have each founded a council alone. The node that restarts second joins the council of the other node,
/// whichever council is older.
#[test]
fn restarted_founder_joins_the_founder_that_returned_first() {
    for order in [[1, 2], [2, 1]] {
        let records =
            order.map(|host| founder_record(host, Duration::from_secs(8).times(host.into())));
        let mut cluster = Cluster::new();
        (cluster.nodes_started, cluster.now) = (50, FOUNDED_AT + Duration::from_secs(30));
        cluster.start(order[0], Some(&records[0]));
        cluster.run(10_000);
        cluster.start(order[1], Some(&records[1]));
        cluster.run(90_000);
        cluster.assert_all_in_council_of(order[0]);
    }
}

/// With a greater generation, the council would seem to come from a forced recovery.
#[test]
fn restarted_founder_stays_in_its_generation() {
    let record = founder_record(1, Duration::ZERO);
    for days in [0, 90] {
        let mut cluster = Cluster::new();
        cluster.now = FOUNDED_AT + Duration::from_secs(days * 86_400 + 60);
        cluster.start(1, Some(&record));
        cluster.run(10_000);
        let term = cluster.hosts[0].node.leader(cluster.now, None).term;
        assert_eq!(term.generation(), record.term.generation());
        assert!(term > record.term.next());
    }
}

#[test]
fn council_reaches_a_greater_term_than_a_founder_that_joins_it_without_a_vote() {
    let mut cluster = Cluster::founded(0);
    cluster.run(100);
    let record = cluster.remove(0).disk.unwrap().without_vote(7).unwrap();
    let other = cluster.start(2, None);
    cluster.found_at_once(other);
    cluster.run(100);
    let moved = cluster.start(3, Some(&record));
    cluster.run(20_000);
    cluster.assert_all_in_council_of(2);
    let node = &cluster.hosts[moved].node;
    assert!(node.leader(cluster.now, None).term > record.state.id.term);
}

/// If a member has not repeated its announcement for a minute, it may have left the unrelated council.
#[test]
fn unrelated_council_is_forgotten_after_a_minute() {
    let mut cluster = Cluster::founded(1);
    cluster.run(10_000);
    let unrelated =
        Announcement { cluster: 7 << 32, ..cluster.hosts[0].node.announcement().clone() };
    let now = cluster.now;
    cluster.hosts[0].node.handle_announcement(now, address(2), unrelated, None);
    assert_eq!(cluster.hosts[0].node.other_council(), Some(address(2)));
    cluster.run(61_000);
    assert_eq!(cluster.hosts[0].node.other_council(), None);
}

/// Voter 3 gets the tag `voter=never`, so the leader replaces it with node 4. Voter 2 is cut off `cut_at` ms after this
/// change of tags. Runs until the leader proposes the new voters, and returns how many ms this took.
fn replace_voter_while_another_is_cut_off(cut_at: Option<u64>) -> (Cluster, u64) {
    let mut cluster = Cluster::new();
    cluster.found([1, 2, 3], &[]);
    cluster.start(4, None);
    cluster.run(40_000);
    let now = cluster.now;
    cluster.hosts[2].node.set_tags(now, "voter=never").unwrap();
    for ms in 0..20_000 {
        cluster.hosts[1].cut = cut_at.is_some_and(|at| at <= ms);
        cluster.run(1);
        let configuration = &cluster.hosts[0].node.council().record().state.configuration;
        if configuration.voters().any(|voter| voter.address == address(4)) {
            return (cluster, ms);
        }
    }
    panic!("node 4 does not become a voter");
}

/// Node 3 was a voter. It joins another council, and forgets its replicated state. Voter 2 was cut off, and still
/// counts the old id of node 3 as a voter. If node 3 still had this id, the two nodes could elect a second leader.
#[test]
fn node_that_returns_from_another_council_has_no_vote_under_its_old_id() {
    // The first call measures when the leader proposes the new voters. In the second call, voter 2 is cut off right
    // before that.
    let (_, at) = replace_voter_while_another_is_cut_off(None);
    let (mut cluster, _) = replace_voter_while_another_is_cut_off(Some(at));
    cluster.run(2_000);
    let mut replaced = cluster.remove(2);
    let mut cut_off = cluster.remove(1);
    cut_off.cut = false;
    let mut other = Cluster::new();
    (other.now, other.nodes_started) = (cluster.now, 50);
    other.found([5, 6, 7], &[]);
    cluster.run(15_000);
    other.hosts.push(replaced);
    let now = other.now;
    other.hosts[3].node.join(now, address(5)).unwrap();
    other.run(60_000);
    cluster.run(60_000);
    let cluster_id = other.hosts[0].node.announcement().cluster;
    assert_eq!(
        other.hosts[3].node.announcement().cluster,
        cluster_id,
        "node 3 has joined the other council"
    );
    replaced = other.hosts.pop().unwrap();
    other.hosts.clear();
    other.hosts.extend([cut_off, replaced]);
    for (at, host) in [3, 2].into_iter().enumerate() {
        other.hosts[at].node.join(now, address(host)).unwrap();
    }
    for _ in 0..60 {
        other.run(1_000);
        cluster.run(1_000);
        assert!(
            cluster.leader().is_some() && other.leader().is_none(),
            "voters 1 and 4 have a leader, and the two other nodes have none"
        );
    }
}

#[test]
fn node_that_joined_another_council_and_restarted_can_become_a_voter() {
    let (mut cluster, replaced) = former_voter();
    cluster.found([5, 6, 7], &[]);
    cluster.hosts.push(replaced);
    let now = cluster.now;
    cluster.hosts[3].node.join(now, address(5)).unwrap();
    cluster.run(60_000);
    let record = cluster.hosts.pop().unwrap().disk.unwrap();
    // The council of voters 5, 6 and 7 ends, too. Node 8 founds another one.
    cluster.hosts.clear();
    let first = cluster.start(8, None);
    cluster.found_at_once(first);
    cluster.run(1_000);
    cluster.start(9, None);
    cluster.start(3, Some(&record));
    cluster.run(60_000);
    assert_eq!(cluster.voters(first).len(), 3);
}

/// Of each council, one voter and two members without a vote remain.
#[test]
fn members_of_two_councils_without_leaders_stay_in_their_own_council() {
    let mut cluster = Cluster::new();
    cluster.found([1, 2, 3], &[4, 9]);
    let mut first = core::mem::take(&mut cluster.hosts);
    cluster.found([5, 6, 7], &[8, 10]);
    cluster.hosts.append(&mut first);
    cluster.keep_councils_apart();
    let (now, last) = (cluster.now, cluster.hosts.len() - 1);
    cluster.hosts[last].node.join(now, address(5)).unwrap();
    cluster.run(60_000);
    cluster.hosts.retain(|host| ![1, 2, 5, 6].map(address).contains(&host.address));
    cluster.run(60_000);
    let cluster_ids = |cluster: &Cluster| -> List<u64> {
        cluster.hosts.iter().map(|host| host.node.announcement().cluster).collect()
    };
    let before = cluster_ids(&cluster);
    for _ in 0..6_000 {
        cluster.run(10);
        assert_eq!(cluster_ids(&cluster), before);
    }
}

#[test]
fn new_voter_forgets_the_announcement_of_an_unrelated_council() {
    let mut cluster = Cluster::founded(2);
    let term = Term::from_token(1_000).unwrap();
    let unrelated = Announcement {
        cluster: 7 << 32,
        leader_id: 9,
        id: Version { term, seq: 1 },
        promise_ms: 3_000,
        addresses: [address(9)].into_iter().collect(),
    };
    let now = cluster.now;
    cluster.hosts[1].node.handle_announcement(now, address(9), unrelated, None);
    cluster.run(20_000);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
    let cluster_id = cluster.hosts[0].node.announcement().cluster;
    assert!(cluster.hosts.iter().all(|host| host.node.announcement().cluster == cluster_id));
}

#[test]
fn two_councils_in_one_cluster_are_reported_until_one_has_ended() {
    let mut cluster = Cluster::founded(0);
    cluster.run(100);
    let first = cluster.remove(0);
    let second = cluster.start(2, None);
    cluster.found_at_once(second);
    cluster.run(100);
    let listener = cluster.start(3, None);
    let now = cluster.now;
    cluster.hosts[listener].node.set_tags(now, "voter=never").unwrap();
    cluster.run(100);
    cluster.hosts.push(first);
    cluster.keep_councils_apart();
    let now = cluster.now;
    cluster.hosts[2].node.join(now, address(2)).unwrap();
    for both in [true, false] {
        if !both {
            // An operator has ended the council of node 2.
            cluster.remove(0);
            cluster.start(2, None);
        }
        cluster.run(60_000);
        for host in &cluster.hosts {
            let seen = host.node.other_council();
            assert_eq!(seen.is_some(), both, "{} sees {seen:?}", host.address);
        }
    }
    assert!(cluster.hosts.iter().all(|host| host.node.announcement().leader() == Some(address(1))));
}

/// The founder could not lead before its longest promise of 30 s is over. Its network comes up before that.
#[test]
fn restarted_founder_with_a_long_lease_joins_a_council_that_it_meets_late() {
    let mut own = Cluster::new();
    own.start(9, None);
    own.hosts[0].node.found_by_claim(own.now, Constants::of_lease(20_000)).unwrap();
    own.run(1_000);
    let now = own.now + Duration::from_secs(60);
    let mut cluster = Cluster { now, nodes_started: 50, ..Cluster::new() };
    cluster.found([1, 2, 3], &[]);
    let founder = cluster.start(9, own.hosts[0].disk.as_ref());
    cluster.hosts[founder].cut = true;
    cluster.run(22_000);
    cluster.hosts[founder].cut = false;
    cluster.run(120_000);
    assert_eq!(cluster.leader(), Some(0));
}
