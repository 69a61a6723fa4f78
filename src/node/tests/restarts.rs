//! All nodes restart, or voters of an earlier council return.

use super::*;

impl Cluster {
    /// Three voters, and a member without a vote.
    pub(super) fn with_three_voters() -> Self {
        let mut cluster = Self::founded(2);
        cluster.run(10_000);
        assert_eq!(cluster.voters(0), [1, 2, 3]);
        let at = cluster.start(4, None);
        let now = cluster.now;
        cluster.hosts[at].node.set_tags(now, "voter=never").unwrap();
        cluster.run(10_000);
        cluster
    }

    /// A cluster with one node, which leads a new council.
    pub(super) fn led_by(host: u8) -> Self {
        let mut cluster = Self::new();
        // This makes the node ids differ from those of another cluster in the same test.
        cluster.nodes_started = 50;
        let first = cluster.start(host, None);
        cluster.found_at_once(first);
        cluster
    }

    /// Restarts all nodes at once. Only the voters keep their records.
    pub(super) fn restart_all(&mut self) {
        let lives = core::mem::take(&mut self.hosts);
        for life in lives {
            let host = life.number();
            let record = life.disk.filter(|record| record.state.id.term > Term::ZERO);
            let at = self.start(host, record.as_ref());
            if record.is_none() {
                let now = self.now;
                self.hosts[at].node.set_tags(now, "voter=never").unwrap();
            }
        }
    }

    pub(super) fn known_leaders(&self) -> List<Option<Address>> {
        self.hosts.iter().map(|host| host.node.leader(self.now, None).leader).collect()
    }
}

/// A voter stores the first version of a new leader, and restarts before the leader commits it. After the restart, the
/// voter announces this version before the leader does. All members still follow the leader.
#[test]
fn leader_announces_a_version_that_a_voter_has_announced_before() {
    let begin = || {
        let mut cluster = Cluster::with_three_voters();
        cluster.restart_all();
        cluster
    };
    let mut cluster = begin();
    let ms = cluster.run_until("a leader is elected", |cluster| {
        cluster.hosts.iter().any(|host| host.node.council().role() == Role::Leader)
    });
    let leader =
        cluster.hosts.iter().position(|h| h.node.council().role() == Role::Leader).unwrap();
    let follower = (0..3).find(|at| *at != leader).unwrap();
    let record = cluster.hosts[follower].disk.as_ref().unwrap();
    let announcement = Announcement::of_record(record, cluster.hosts[follower].address);
    assert_eq!(announcement.id, cluster.hosts[leader].node.council().record().state.id);
    // In this test, a new leader commits its first version right when it is elected, so the voter cannot announce this
    // version first. Instead, the test repeats the same run in a second cluster. A millisecond before the election, it
    // hands the announcement from the first run to the node that will be elected.
    let mut cluster = begin();
    for _ in 1..ms {
        cluster.run(1);
    }
    let (now, from) = (cluster.now, cluster.hosts[follower].address);
    cluster.hosts[leader].node.handle_announcement(now, from, announcement, None);
    cluster.run(20_000);
    let address = cluster.hosts[leader].address;
    assert_eq!(cluster.known_leaders(), [Some(address); 4]);
}

/// A voter moves to another cluster, and an operator recovers the council there. Then the voter returns without the
/// other voters of the recovered council. With `rival`, the first cluster has recovered its council, too.
fn return_recovered_voter(rival: bool) {
    let mut cluster = Cluster::with_three_voters();
    cluster.start(5, None);
    cluster.run(40_000);
    let mut record = cluster.remove(2).disk.unwrap();
    cluster.run(60_000);
    if rival {
        // The first cluster loses all voters but one, and its council is recovered, too.
        cluster.hosts.retain(|host| [address(1), address(4), address(5)].contains(&host.address));
        cluster.hosts.remove(0);
        cluster.run(60_000);
        let now = cluster.now;
        if cluster.leader().is_none() {
            cluster.hosts[0]
                .node
                .recover(now)
                .or_else(|_| cluster.hosts[1].node.recover(now))
                .unwrap();
        }
        cluster.run(60_000);
    }
    let mut other = Cluster::new();
    (other.now, other.nodes_started) = (cluster.now, 50);
    other.start(3, Some(&record));
    other.run(10_000);
    let now = other.now;
    other.hosts[0].node.recover(now).unwrap();
    other.run(10_000);
    other.start(6, None);
    other.start(7, None);
    other.run(20_000);
    assert_eq!(other.voters(0), [3, 6, 7]);
    record = other.remove(0).disk.unwrap();
    cluster.run(40_000);
    let before = cluster.known_leaders();
    assert!(before[0].is_some() && cluster.leader().is_some());
    cluster.start(3, Some(&record));
    cluster.run(60_000);
    assert!(cluster.leader().is_some(), "{:?}", cluster.known_leaders());
    assert_eq!(cluster.known_leaders()[..before.len()], before);
}

#[test]
fn leader_goes_on_when_one_voter_of_a_successor_council_returns() {
    return_recovered_voter(false);
}

#[test]
fn leader_goes_on_when_one_voter_of_a_rival_council_returns() {
    return_recovered_voter(true);
}

/// A recovery stores a new term, and then the first version in this term. The power fails between the two.
#[test]
fn interrupted_recovery_makes_no_rival() {
    let mut cluster = Cluster::with_three_voters();
    cluster.hosts[1].cut = true;
    cluster.hosts[2].cut = true;
    cluster.run(30_000);
    let now = cluster.now;
    cluster.hosts[0].node.recover(now).unwrap();
    let record = cluster.hosts[0].node.poll_persist().unwrap().1.clone();
    assert!(record.term.generation() > record.state.id.term.generation());
    cluster.remove(0);
    cluster.hosts[0].cut = false;
    cluster.hosts[1].cut = false;
    cluster.start(1, Some(&record));
    cluster.run(60_000);
    let is_rival = |e: &Event| matches!(e, Event::OtherCouncil { rival: true, .. });
    for host in &cluster.hosts {
        assert!(!host.events.iter().any(is_rival), "{}", host.address);
        assert_eq!(host.node.announcement().cluster, cluster.hosts[0].node.announcement().cluster);
    }
}

/// Each voter restarts at the address of another voter. It loses its vote, because a record at a new address could be a
/// copy. The third voter has missed the newest version.
#[test]
fn recovery_of_voters_at_swapped_addresses_needs_the_newest_version() {
    let mut cluster = Cluster::with_three_voters();
    cluster.hosts[2].cut = true;
    let longer = Constants { promise_ms: 10_000, ..Constants::DEFAULT };
    let reply = cluster.ask(0, LeaderRequest::Change(longer));
    assert!(matches!(reply, Reply::Answered(a, _) if a.outcome == Outcome::Done), "{reply:?}");
    let lives: List<Host> = cluster.hosts.drain(..3).collect();
    cluster.hosts.clear();
    for (host, life) in [2, 3, 1].into_iter().zip(lives) {
        cluster.start(host, life.disk.unwrap().without_vote(70 + u64::from(host)).as_ref());
    }
    cluster.run(30_000);
    let [first, second, third] =
        [0, 1, 2].map(|at| cluster.hosts[at].node.check_recovery(cluster.now));
    assert_eq!([first, second], [Ok(()); 2]);
    let names_another = |host: u8| third == Err(RecoverError::Newer(address(host)));
    assert!(names_another(2) || names_another(3), "{third:?}");
}
