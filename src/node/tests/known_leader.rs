//! Which leader a node names, and when it stops naming that leader.

use super::*;
use crate::council::VersionedAnswer;

const NOT_LEADER: VersionedAnswer = VersionedAnswer {
    answer: Answered {
        outcome: Outcome::NotLeader,
        term: Term::ZERO,
        constants: Constants::DEFAULT,
    },
    version: Version::ZERO,
};

impl Cluster {
    /// Three voters, the first of which leads, and host 4, the listener: a member without a vote.
    pub(super) fn with_a_listener() -> Self {
        let mut cluster = Self::founded(2);
        cluster.run(10_000);
        assert_eq!((cluster.leader(), cluster.voters(0)), (Some(0), [1, 2, 3].to_vec()));
        cluster.add_listener();
        cluster
    }

    pub(super) fn add_listener(&mut self) {
        self.add_listener_at(4);
    }

    /// Returns the index of the new node.
    pub(super) fn add_listener_at(&mut self, host: u8) -> usize {
        let listener = self.start(host, None);
        self.hosts[listener].node.set_tags(self.now, "voter=never").unwrap();
        self.run(10_000);
        assert_eq!(self.named_by(listener), Some(address(1)));
        listener
    }

    /// All voters have restarted, and their new leader still waits for earlier leases to end. The listener has just
    /// heard of this leader. The listener has the index 0, because the restarted voters come after it.
    fn with_restarted_voters() -> Self {
        let mut cluster = Self::with_voters_in_2027();
        cluster.add_listener();
        cluster.restart_first_three();
        let announced = |cluster: &Self| cluster.hosts[0].node.announcement().id.term;
        let before = announced(&cluster);
        cluster.run_until("a new leader is announced", |cluster| announced(cluster) > before);
        cluster
    }

    /// Restarts the hosts 1 to 3, which have the first indices. Afterwards they have the last ones.
    pub(super) fn restart_first_three(&mut self) {
        let disks: List<_> = (0..3).map(|_| self.remove(0).disk).collect();
        for (host, record) in (1..).zip(&disks) {
            self.start(host, record.as_ref());
        }
    }

    pub(super) fn named_by(&self, at: usize) -> Option<Address> {
        self.hosts[at].node.leader(self.now, None).leader
    }

    /// The address and the term in the last `Event::Leader`, and the former leader.
    pub(super) fn last_event(&self, at: usize) -> (Option<Address>, Term, Option<Address>) {
        let Host { node, events, .. } = &self.hosts[at];
        let last = events.iter().rev().find_map(|event| match event {
            Event::Leader { address, term } => Some((*address, *term)),
            _ => None,
        });
        let (address, term) = last.unwrap();
        (address, term, node.former_leader())
    }
}

/// A driver starts its node again, by `init`, when the node needs another address.
#[test]
fn node_that_starts_again_reports_that_it_knows_no_leader() {
    let mut cluster = Cluster::with_a_listener();
    let listener = &mut cluster.hosts[3];
    let config = Config { id: 9, ..Config::new("n9", address(9)) };
    listener.node.init(&config, [9; 32], 9, cluster.now).unwrap();
    let events: List<Event> = core::iter::from_fn(|| listener.node.poll_event()).collect();
    let is_loss = |event: &Event| matches!(event, Event::Leader { address: None, .. });
    assert!(events.iter().any(is_loss), "{events:?}");
    assert_eq!(listener.node.former_leader(), Some(address(1)));
}

/// A leader has lost the other voters. Members still send its last announcement to the addresses of these voters, so
/// the new nodes there receive it.
#[test]
fn new_nodes_at_the_addresses_of_lost_voters_name_no_former_leader() {
    let mut cluster = Cluster::founded(14);
    cluster.run(20_000);
    let lost: List<u8> = cluster.voters(0).into_iter().filter(|host| *host != 1).collect();
    assert!(cluster.leader() == Some(0) && lost.len() == 2);
    for host in &lost {
        cluster.remove(cluster.position(*host));
    }
    cluster.run(20_000);
    for host in lost {
        cluster.start(host, None);
    }
    cluster.run(2_000);
    for _ in 0..60 {
        assert!((0..cluster.hosts.len()).all(|at| cluster.named_by(at).is_none()));
        cluster.run(1_000);
    }
}

/// The leader loses the other voters, but stays a live member. It announces that it leads no more.
#[test]
fn leader_without_a_quorum_is_no_longer_named() {
    let mut cluster = Cluster::with_a_listener();
    let term = cluster.hosts[0].node.leader(cluster.now, None).term;
    cluster.hosts[1].cut = true;
    cluster.hosts[2].cut = true;
    cluster.run(8_000);
    for at in [0, 3] {
        assert_eq!(cluster.named_by(at), None);
        assert_eq!(cluster.last_event(at), (None, term, Some(address(1))), "the former leader");
        assert!(
            cluster.hosts[at].node.announcement().is_some(),
            "a node that knows the council founds no other one"
        );
    }
    cluster.hosts[1].cut = false;
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    cluster.run(2_000);
    let leader = cluster.hosts[cluster.leader().unwrap()].address;
    assert_eq!(cluster.named_by(3), Some(leader));
}

#[test]
fn former_leader_is_still_named_if_it_does_not_retract() {
    assert_needed(Rule::RetractLeadership, leader_without_a_quorum_is_no_longer_named);
}

/// Two members recover the same council. When the two new councils meet, one of them gives way.
#[test]
fn member_without_a_vote_names_the_leader_of_the_rival_council_that_remains() {
    let mut cluster = Cluster::founded(5);
    cluster.run(10_000);
    cluster.lose_voters();
    let left: List<usize> = (0..6).filter(|at| !cluster.hosts[*at].cut).collect();
    let [first, second, listener] = left[..] else { panic!("{left:?}") };
    for at in [first, second] {
        cluster.hosts[at].cut = true;
        let now = cluster.now;
        cluster.hosts[at].node.recover(now).unwrap();
    }
    cluster.run(4_000);
    cluster.hosts[first].cut = false;
    cluster.run_until("a leader", |cluster| cluster.named_by(listener).is_some());
    cluster.hosts[second].cut = false;
    cluster.run(10_000);
    let leader = cluster.leader().unwrap();
    assert_eq!(cluster.named_by(listener), Some(cluster.hosts[leader].address));
}

#[test]
fn restarted_leader_without_a_quorum_is_no_longer_named() {
    let mut cluster = Cluster::with_a_listener();
    cluster.hosts[1].cut = true;
    cluster.hosts[2].cut = true;
    let record = cluster.remove(0).disk;
    cluster.start(1, record.as_ref());
    cluster.run(8_000);
    assert_eq!(cluster.named_by(cluster.position(4)), None);
}

/// A restarted voter announces its council without a leader. The announcement has only one address, that of the voter
/// itself. But a voter of the first release gives the address of another voter. Here, this other voter is the leader,
/// and still leads.
#[test]
fn leader_is_still_named_after_a_voter_of_the_first_release_restarts() {
    let mut cluster = Cluster::with_a_listener();
    let record = cluster.remove(1).disk;
    cluster.first_release.push(2);
    cluster.start(2, record.as_ref());
    cluster.run(5_000);
    let (now, listener) = (cluster.now, cluster.position(4));
    let before = cluster.hosts[listener].events.len();
    let node = &mut cluster.hosts[listener].node;
    let addresses = core::iter::once(address(1)).collect();
    let remembered = Announcement { leader_id: 0, addresses, ..node.announcement().clone() };
    node.handle_announcement(now, address(2), remembered, None);
    assert_eq!(cluster.named_by(listener), Some(address(1)));
    cluster.run(100);
    let is_about_leader = |event: &Event| matches!(event, Event::Leader { .. });
    assert!(!cluster.hosts[listener].events[before..].iter().any(is_about_leader));
}

/// A former leader announces that it leads no more, but the announcement can be lost. So members also stop naming a
/// leader that answers `NotLeader`.
#[test]
fn member_that_says_it_does_not_lead_is_no_longer_named() {
    let mut cluster = Cluster::with_a_listener();
    let (now, listener) = (cluster.now, 3);
    let mut refuse = |by: Address, for_ms| {
        let node = &mut cluster.hosts[listener].node;
        let token = node.ask(now, LeaderRequest::Confirm { for_ms }).unwrap();
        node.handle_answer(now, (by, token), NOT_LEADER, false);
        node.leader(now, None).leader
    };
    assert_eq!(refuse(address(2), 100), Some(address(1)), "host 2 never led");
    assert_eq!(
        refuse(address(1), 1_900),
        Some(address(1)),
        "a leader also refuses if its lease may end within 1.9 s"
    );
    assert_eq!(refuse(address(1), 100), None);
    // The test has made up these answers. The leader still leads, and repeats its announcement.
    cluster.run(20_000);
    assert_eq!(cluster.named_by(listener), Some(address(1)));
}

/// An empty announcement names no council, and the other members would refuse it.
#[test]
fn member_sends_no_empty_announcement_after_the_leader_answers_that_it_does_not_lead() {
    let mut cluster = Cluster::with_a_listener();
    let (now, node) = (cluster.now, &mut cluster.hosts[3].node);
    let token = node.ask(now, LeaderRequest::Confirm { for_ms: 0 }).unwrap();
    node.handle_answer(now, (address(1), token), NOT_LEADER, false);
    // This makes an announcement due, as after a change of voters.
    node.announcements.sent = 0;
    let before: List<_> = cluster.hosts.iter().map(|host| host.node.stats()).collect();
    cluster.run(1_000);
    for (host, before) in cluster.hosts.iter().zip(before) {
        let after = host.node.stats();
        assert_eq!(after.council_refused, before.council_refused, "{}", host.address);
        assert_eq!(after.rejects, before.rejects, "{}", host.address);
    }
}

/// While the new leader waits, it answers requests with `NotLeader`.
#[test]
fn new_leader_that_waits_for_earlier_leases_is_still_named() {
    let mut cluster = Cluster::with_restarted_voters();
    let now = cluster.now;
    assert!(cluster.hosts[0].node.ask(now, LeaderRequest::Confirm { for_ms: 0 }).is_some());
    let mut waited_ms = 0;
    while cluster.leader().is_none() {
        cluster.run(10);
        waited_ms += 10;
        assert!(cluster.named_by(0).is_some(), "after {waited_ms} ms");
    }
    assert!(waited_ms > 1_000, "{waited_ms} ms");
}

/// While the new leader waits, it answers that it does not lead. The answer arrives after the wait.
#[test]
fn new_leader_is_still_named_after_a_late_answer_from_its_wait() {
    let mut cluster = Cluster::with_restarted_voters();
    let listener = &cluster.hosts[0];
    let wait_ms = u64::from(listener.node.announcement().promise_ms);
    cluster.distant = [(listener.number(), Duration::from_millis(4))].to_vec();
    cluster.run(wait_ms - 5);
    assert_eq!(cluster.leader(), None, "it still waits");
    let now = cluster.now;
    assert!(cluster.hosts[0].node.ask(now, LeaderRequest::Confirm { for_ms: 0 }).is_some());
    cluster.run(20);
    let leader = cluster.leader().expect("the wait is over");
    assert_eq!(cluster.named_by(0), Some(cluster.hosts[leader].address));
}

/// The others still send the restarted node the announcement that names it as the leader. If the node repeated this
/// announcement, it would seem to lead again.
#[test]
fn restarted_leader_does_not_announce_its_former_leadership() {
    for away_ms in [300, 3_000, 12_000] {
        let mut cluster = Cluster::with_a_listener();
        let record = cluster.remove(0).disk;
        cluster.run(away_ms);
        cluster.start(1, record.as_ref());
        cluster.run(15_000);
        for host in &cluster.hosts {
            let leaders = host.events.iter().filter_map(|event| match event {
                Event::Leader { address, .. } => *address,
                _ => None,
            });
            let leaders: List<_> = leaders.collect();
            let is_named_again = leaders.windows(2).any(|pair| pair[0] == pair[1]);
            assert!(!is_named_again, "{}, {away_ms} ms: {leaders:?}", host.address);
        }
    }
}

/// While the leader is announced, the voters change. This must not delay the announcement.
#[test]
fn new_leader_is_known_to_all_members_after_100_ms() {
    let mut cluster = Cluster::new();
    for host in 1..=16 {
        cluster.start(host, None);
    }
    cluster.run(10_000);
    let now = cluster.now;
    cluster.hosts[0].node.found(now, Constants::DEFAULT).unwrap();
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    cluster.run(100);
    assert!(cluster.hosts.iter().all(|host| host.node.announcement().is_some()));
}

/// The leader restarts with the new id 7. Host 3 gets the leader's announcement before it learns this id.
#[test]
fn member_names_a_restarted_leader_whose_id_it_learns_late() {
    let mut cluster = Cluster::founded(2);
    let now = cluster.now;
    for at in [1, 2] {
        cluster.hosts[at].node.set_tags(now, "voter=never").unwrap();
    }
    cluster.run(10_000);
    cluster.hosts[2].cut = true;
    let record = cluster.remove(0).disk.unwrap().without_vote(7).unwrap();
    let leader = cluster.start(1, Some(&record));
    let now = cluster.now;
    cluster.hosts[leader].node.recover(now).unwrap();
    cluster.run_until("the restarted node leads", |cluster| cluster.leader() == Some(leader));
    cluster.hosts[leader].cut = true;
    cluster.hosts[1].cut = false;
    let announced = cluster.hosts[0].node.announcement().clone();
    cluster.run_until("host 3 knows the announcement", |cluster| {
        *cluster.hosts[1].node.announcement() == announced
    });
    cluster.hosts[leader].cut = false;
    cluster.run(10_000);
    let Leadership { leader, .. } = cluster.hosts[1].node.leader(cluster.now, None);
    assert_eq!(leader, Some(address(1)));
}

/// The member never hears that the leader has stepped down, because the first release does not say so.
#[test]
fn leader_of_the_first_release_is_not_named_while_most_voters_are_gone() {
    let mut cluster =
        Cluster { first_release: [1].into(), ..Cluster::new() }.found_with_the_claim(1_000);
    let member = cluster.start(4, None);
    cluster.run(10_000);
    let announcement = cluster.hosts[0].node.announcement().clone();
    for (lost, leader) in [(1, Some(address(1))), (2, None)] {
        cluster.hosts[member].node.set_tags(cluster.now, "voter=never").unwrap();
        cluster.hosts[lost].cut = true;
        cluster.run(30_000);
        let node = &mut cluster.hosts[member].node;
        node.handle_announcement(cluster.now, address(1), announcement.clone(), None);
        assert_eq!(node.leader(cluster.now, None).leader, leader);
    }
    let late = cluster.start(5, None);
    for ms in [1_000, 25_000] {
        cluster.run(ms);
        cluster.hosts[late].node.handle_announcement(
            cluster.now,
            address(1),
            announcement.clone(),
            None,
        );
    }
    assert_eq!(cluster.hosts[late].node.leader(cluster.now, None).leader, None);
}

/// Host 4 never hears the leader, and misses the first news of its end, too.
#[test]
fn member_learns_from_any_other_that_the_leadership_is_over() {
    let mut cluster = Cluster::with_a_listener();
    let other = cluster.add_listener_at(5);
    // The voters stay live, but can elect nobody.
    cluster.walls = [[1, 2], [1, 3], [2, 3], [1, 4]].into();
    cluster.hosts[3].cut = true;
    cluster.run(20_000);
    cluster.hosts[3].cut = false;
    cluster.run(30_000);
    assert_eq!((cluster.named_by(3), cluster.named_by(other)), (None, None));
}

/// The member is away while host 2 is replaced at its address. It gets the announcement before the new details.
#[test]
fn member_with_an_old_table_does_not_take_a_new_voter_for_a_lost_one() {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.add_listener();
    cluster.hosts[3].node.set_tags(cluster.now, "voter=never").unwrap();
    let mut listener = cluster.remove(3);
    let (follower, leader) = if cluster.leader() == Some(1) { (3, 2) } else { (2, 1) };
    cluster.remove(cluster.position(follower));
    cluster.start(follower, None);
    cluster.run(60_000);
    let announcement = cluster.hosts[cluster.position(leader)].node.announcement().clone();
    listener.node.handle_announcement(cluster.now, address(leader), announcement, None);
    cluster.hosts.push(listener);
    cluster.run(20_000);
    let voters = cluster.hosts[3].node.voters(cluster.now);
    assert!(voters.len() == 3 && voters.iter().all(|it| it.is_live), "{voters:?}");
}

/// The datagram of the elected node arrives after its first announcement.
#[test]
fn late_announcement_of_an_elected_node_does_not_end_its_leadership() {
    let mut cluster = Cluster::with_a_listener();
    let late = announcements::own_memory(&cluster.hosts[0].node.protocols);
    cluster.hosts[3].node.handle_announcement(cluster.now, address(1), late, None);
    assert_eq!(cluster.named_by(3), Some(address(1)));
}

#[test]
fn wrong_news_that_a_leadership_is_over_dies_out() {
    let mut cluster = Cluster::with_a_listener();
    (5..=9).for_each(|host| _ = cluster.start(host, None));
    cluster.run(20_000);
    let wrong = Announcement::of_record(cluster.hosts[0].node.council().record(), address(1));
    cluster.hosts[3].node.handle_announcement(cluster.now, address(2), wrong, None);
    assert_eq!(cluster.named_by(3), None);
    cluster.run(120_000);
    assert!((0..9).all(|at| cluster.named_by(at) == Some(address(1))));
}

/// The listener misses a transfer, and never hears the next leader. That one may lose its quorum.
#[test]
fn member_that_has_missed_a_transfer_stops_naming_the_earlier_leader() {
    for loses_quorum in [false, true] {
        let mut cluster = Cluster::with_a_listener();
        cluster.walls = [[2, 4]].into();
        let listener = cluster.remove(3);
        cluster.transfer_at_once(cluster.hosts[1].node.council().me().id);
        cluster.run(1_000);
        if loses_quorum {
            cluster.walls.extend([[1, 2], [1, 3], [2, 3]]);
        }
        cluster.run(3_000);
        cluster.hosts.iter_mut().for_each(|host| host.node.announcements.sent = u8::MAX);
        cluster.hosts.push(listener);
        cluster.run(30_000);
        assert_eq!(cluster.named_by(3), (!loses_quorum).then_some(address(2)));
    }
}

/// Host 5 has had the answer "not me" before the announcement.
#[test]
fn member_passes_the_end_of_a_leadership_on_although_it_has_known_it() {
    let mut cluster = Cluster::with_a_listener();
    let other = cluster.add_listener_at(5);
    cluster.walls = [[1, 2], [1, 3], [2, 3], [1, 4], [2, 4], [3, 4]].into();
    for _ in 0..100 {
        cluster.hosts[other].node.announcements.note_not_leading(cluster.now, address(1));
        cluster.run(100);
    }
    assert_eq!(cluster.named_by(3), None);
}

/// Host 1 has lost its vote, and the listener has missed that. It reaches only host 1. The next leader may be gone.
#[test]
fn member_learns_of_the_next_leader_from_a_former_voter() {
    for is_gone in [false, true] {
        let mut cluster = Cluster::with_a_listener();
        let listener = cluster.remove(3);
        cluster.start(5, None);
        cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap();
        cluster.run_until("host 1 has no vote", |it| !it.hosts[0].node.council().has_vote());
        cluster.run(1_000);
        let leader = cluster.hosts[cluster.leader().unwrap()].address;
        cluster.hosts.iter_mut().for_each(|host| host.node.announcements.sent = u8::MAX);
        cluster.hosts.truncate(if is_gone { 1 } else { 4 });
        cluster.walls = [[2, 4], [3, 4], [5, 4]].into();
        cluster.hosts.push(listener);
        let at = cluster.position(4);
        let ms = cluster.run_until("the news", |it| it.named_by(at) != Some(address(1)));
        assert!(ms < 15_000 && (is_gone || cluster.named_by(at) == Some(leader)), "{ms} ms");
    }
}

/// The listener is cut off from the leader, whose last announcement arrives after the news of its end.
#[test]
fn late_announcement_does_not_hide_the_end_of_a_leadership() {
    let mut cluster = Cluster::with_a_listener();
    cluster.add_listener_at(5);
    let late = cluster.hosts[0].node.announcement().clone();
    cluster.walls = [[1, 2], [1, 3], [2, 3], [1, 4]].into();
    cluster.run_until("the end", |it| it.named_by(3).is_none());
    cluster.hosts[3].node.handle_announcement(cluster.now, address(1), late, None);
    assert_eq!(cluster.named_by(3), Some(address(1)));
    cluster.run(20_000);
    assert_eq!(cluster.named_by(3), None);
}
