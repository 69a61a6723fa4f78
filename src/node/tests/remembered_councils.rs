//! After a restart, members remember their council, even if it has no leader. Founders wait while one of these members
//! is live.

use super::*;
use crate::council::Trace;

/// The record of a voter whose council is gone.
fn old_record() -> Record {
    let mut cluster = Cluster::with_three_voters();
    cluster.remove(2).disk.unwrap()
}

#[test]
fn new_members_follow_the_leader_and_not_a_voter_of_a_lost_council() {
    let record = old_record();
    for more_nodes in 0..25 {
        let mut cluster = Cluster::led_by(11);
        cluster.nodes_started += more_nodes;
        cluster.start(12, None);
        cluster.start(13, None);
        cluster.run(20_000);
        let old = cluster.start(3, Some(&record));
        cluster.run(20_000);
        // Nodes join through the first host of the list. From here on, this is the old voter.
        cluster.hosts.swap(0, old);
        for host in 14..18 {
            cluster.start(host, None);
        }
        cluster.run(3_000);
        let leaders = cluster.known_leaders();
        assert!(leaders[1..].iter().all(|leader| *leader == Some(address(11))), "{leaders:?}");
    }
}

/// The voters of the council may come back at any time, also when that member is gone, and the founder has restarted.
#[test]
fn founder_stores_the_council_that_a_member_remembers() {
    let record = old_record();
    let mut cluster = Cluster::new();
    cluster.nodes_started = 50;
    cluster.start(3, Some(&record));
    cluster.start(12, None);
    let founder = cluster.start(11, None);
    let now = cluster.now;
    cluster.hosts[founder].node.found(now, Constants::DEFAULT).unwrap();
    cluster.run(300_000);
    assert_eq!(cluster.leader(), None);
    assert_eq!(cluster.hosts[founder].node.remembering_member(), Some(address(3)));
    cluster.remove(0);
    cluster.run(60_000);
    assert_eq!(cluster.leader(), None);
    let disk = cluster.remove(1).disk;
    let founder = cluster.start(11, disk.as_ref());
    let again = cluster.hosts[founder].node.found(cluster.now, Constants::DEFAULT);
    assert_eq!(again, Err(FoundError::Known));
    cluster.run(10_000);
    cluster.hosts[founder].node.recover(cluster.now).unwrap();
    cluster.run(20_000);
    assert_eq!(cluster.known_leaders(), [Some(address(11)); 2]);
    assert!(cluster.token(founder) > record.term.token());
}

/// A random id may look like that of a voter which has forgotten this council.
#[test]
fn new_node_with_an_id_like_a_trace_stores_a_remembered_council() {
    let record = old_record();
    let (configuration, constants) = (&record.state.configuration, &record.state.constants);
    let id = Trace::of(0, configuration, constants).written_into(7 << 32, record.cluster);
    let mut cluster = Cluster { nodes_started: 50, ..Cluster::new() };
    cluster.start(12, None);
    cluster.hosts[0].node.handle_disruption(cluster.now, Some(id));
    assert_eq!(cluster.hosts[0].node.council().me().id, id);
    cluster.start(3, Some(&record));
    cluster.run(5_000);
    assert_eq!(cluster.hosts[0].disk.as_ref().map(|it| it.cluster), Some(record.cluster));
}

/// The member that remembers the council is gone when the founder starts. That council was founded with a list.
#[test]
fn new_node_passes_on_the_council_that_a_member_has_remembered() {
    let mut listed = Cluster::new();
    let list = [1, 2, 3].map(|host| {
        listed.start(host, None);
        address(host)
    });
    for host in &mut listed.hosts {
        host.node.found_with(listed.now, &list, Constants::DEFAULT).unwrap();
    }
    listed.run(10_000);
    let mut cluster = Cluster { nodes_started: 50, ..Cluster::new() };
    cluster.start(12, None);
    cluster.start(3, listed.hosts[2].disk.as_ref());
    cluster.run(5_000);
    cluster.remove(1);
    cluster.run(60_000);
    let founder = cluster.start(11, None);
    cluster.hosts[founder].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.run(60_000);
    assert_eq!(cluster.leader(), None);
}

/// The first release begins with term 1, and proposes no second version by itself. Half of its cluster ids look like
/// those of a council with a founding claim, and a recovery gives them a generation from the clock.
#[test]
fn new_node_stores_a_remembered_council_that_the_first_release_has_founded() {
    let recovered = Version { term: Term::at_unix_secs(IN_2027.as_micros() / 1_000_000), seq: 2 };
    for (id, recovery) in [(Version { term: Term::ZERO.next(), seq: 1 }, 0), (recovered, 5)] {
        let cluster_id = crate::council::OF_CLAIMANT | 7 << 32 | recovery;
        let mut record = Record { cluster: cluster_id, term: id.term, ..old_record() };
        record.state.id = id;
        let mut cluster = Cluster { nodes_started: 50, now: IN_2027, ..Cluster::new() };
        cluster.start(12, None);
        cluster.start(3, Some(&record));
        cluster.run(5_000);
        assert_eq!(cluster.hosts[0].disk.as_ref().map(|it| it.cluster), Some(cluster_id), "{id:?}");
    }
}

#[test]
fn founder_that_stores_no_remembered_council_founds_a_second_one() {
    assert_needed(Rule::AdoptRememberedCouncil, founder_stores_the_council_that_a_member_remembers);
}

/// A voter of the first release does not announce its own address, but that of the first voter in its council. Here,
/// this is the founder's address. The founder must not ignore this announcement as its own.
#[test]
fn founder_at_the_address_of_the_first_voter_waits_for_a_voter_of_the_first_release() {
    let record = old_record();
    let first = record.state.configuration.voters().next().unwrap().address;
    let mut cluster = Cluster::new();
    cluster.nodes_started = 50;
    cluster.first_release.push(3);
    cluster.start(3, None);
    let founder = cluster.start(first.octets()[15], None);
    cluster.run(1_000);
    let now = cluster.now;
    let node = &mut cluster.hosts[founder].node;
    let remembered = Announcement::of_record(&record, first);
    node.found(now, Constants::DEFAULT).unwrap();
    node.handle_announcement(now, address(3), remembered, None);
    cluster.run(60_000);
    assert_eq!(cluster.leader(), None);
    assert_eq!(cluster.hosts[founder].node.remembering_member(), Some(address(3)));
}

/// The founder learns of the first version of a second council long after the first one. It has to give the voters of
/// the second council the full time to elect a leader, too.
#[test]
fn founder_waits_for_the_voters_of_each_council_that_it_has_heard_of() {
    let first = first_record();
    let second =
        Record { cluster: first.cluster ^ 1 << 40, ..first.clone() }.without_vote(77).unwrap();
    let mut cluster = Cluster::new();
    cluster.nodes_started = 80;
    let founder = cluster.start(11, None);
    cluster.start(12, None);
    let mut heard_at = cluster.now;
    for (host, record) in [(3, first), (6, second)] {
        let member = cluster.start(host, Some(&record));
        heard_at = cluster.now;
        cluster.run(500);
        assert_eq!(cluster.hosts[founder].node.remembering_member(), Some(address(host)));
        cluster.remove(member);
        cluster.run_until("the member has failed", |cluster| {
            cluster.hosts[founder].node.remembering_member().is_none()
        });
        if host == 3 {
            cluster.run(60_000);
        }
    }
    let now = cluster.now;
    assert!(now.since(heard_at) < Duration::from_secs(10));
    cluster.hosts[founder].node.found(now, Constants::DEFAULT).unwrap();
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    // The longest promise is 3 s, and the voters get 10 s more to elect a leader.
    assert!(
        cluster.now.since(heard_at) >= Duration::from_secs(13),
        "{:?}",
        cluster.now.since(heard_at)
    );
}

/// All voters are gone, and the founder returns with an empty disk. A member without a vote may have stored which
/// council it belongs to. If so, the founder waits.
#[test]
fn members_without_a_vote_keep_a_replaced_founder_from_founding_again() {
    for remember in [false, true] {
        let mut cluster = Cluster::with_three_voters();
        let member = cluster.hosts.pop().unwrap();
        cluster.hosts.clear();
        let record = member.disk.filter(|_| remember);
        assert!(record.as_ref().is_none_or(|record| record.state.configuration.is_empty()));
        cluster.nodes_started = 50;
        cluster.start(4, record.as_ref());
        let founder = cluster.start(1, None);
        let now = cluster.now;
        cluster.hosts[founder].node.found(now, Constants::DEFAULT).unwrap();
        cluster.run(60_000);
        assert_eq!(cluster.leader().is_none(), remember);
        if remember {
            // The founder knows as much of the council as the member.
            assert_eq!(cluster.hosts[founder].node.check_recovery(cluster.now), Ok(()));
            // The voters are gone for good, so an operator recovers their council.
            let now = cluster.now;
            cluster.hosts[0].node.recover(now).unwrap();
            cluster.run(20_000);
            assert_eq!(cluster.known_leaders(), [Some(address(4)); 2]);
        }
    }
}

#[test]
fn founder_that_ignores_remembered_councils_founds_a_second_one() {
    assert_needed(
        Rule::AwaitRememberedCouncil,
        members_without_a_vote_keep_a_replaced_founder_from_founding_again,
    );
}

/// Only the voter of the lost council reports that there is another council.
#[test]
fn members_with_a_leader_do_not_report_a_lost_council() {
    let record = old_record();
    let mut cluster = Cluster::led_by(11);
    for host in 12..18 {
        cluster.start(host, None);
    }
    cluster.run(60_000);
    let old = cluster.start(3, Some(&record));
    cluster.keep_councils_apart();
    cluster.run(120_000);
    for (at, host) in cluster.hosts.iter().enumerate() {
        let is_other = |e: &Event| matches!(e, Event::OtherCouncil { .. });
        assert_eq!(host.events.iter().any(is_other), at == old, "{}", host.address);
        assert_eq!(host.node.other_council().is_some(), at == old, "{}", host.address);
    }
}

/// The record of a founder that has stored its first version, and may have given it up.
fn first_record() -> Record {
    let mut record = old_record();
    record.state.id.seq = 1;
    record
}

/// A member announces a first version, and then loses its disk. From then on, the founder must not wait for it.
#[test]
fn member_with_a_new_disk_does_not_delay_a_founder() {
    let record = first_record();
    let mut cluster = Cluster::new();
    cluster.nodes_started = 50;
    cluster.start(12, None);
    cluster.start(3, Some(&record));
    let founder = cluster.start(11, None);
    let now = cluster.now;
    cluster.hosts[founder].node.found(now, Constants::DEFAULT).unwrap();
    cluster.run(5_000);
    // Node 3 starts again with an empty state directory.
    cluster.remove(1);
    cluster.start(3, None);
    cluster.run(60_000);
    assert!(cluster.leader().is_some());
}

#[test]
fn founder_waits_until_all_members_that_remember_a_first_version_are_gone() {
    let record = first_record();
    let others = (4..6).map(|host| record.clone().without_vote(70 + host).unwrap());
    let mut cluster = Cluster::new();
    cluster.nodes_started = 50;
    cluster.start(12, None);
    cluster.start(3, Some(&record));
    for (host, record) in (4..6).zip(others) {
        cluster.start(host, Some(&record));
    }
    let founder = cluster.start(11, None);
    let now = cluster.now;
    cluster.hosts[founder].node.found(now, Constants::DEFAULT).unwrap();
    cluster.run(60_000);
    for _ in 0..2 {
        let remembers = cluster.hosts[cluster.hosts.len() - 1].node.remembering_member().unwrap();
        let at = cluster.hosts.iter().position(|host| host.address == remembers).unwrap();
        cluster.remove(at);
        cluster.run(60_000);
        assert!(cluster.leader().is_none(), "after {remembers} has gone");
    }
    let remembers = cluster.hosts[cluster.hosts.len() - 1].node.remembering_member().unwrap();
    let at = cluster.hosts.iter().position(|host| host.address == remembers).unwrap();
    cluster.remove(at);
    cluster.run(60_000);
    assert!(cluster.leader().is_some());
}

/// Only the leader repeats its announcement. The rare reminders of the voters are switched off here.
#[test]
fn restarted_member_stops_its_announcements_when_it_knows_a_leader() {
    let mut cluster = Cluster::with_three_voters();
    cluster.restart_all();
    cluster.run(60_000);
    let leader = cluster.leader().unwrap();
    for at in (0..4).filter(|at| *at != leader) {
        let rules = crate::council::Rules::without(Rule::RetractLeadership);
        cluster.hosts[at].node.protocols.council.set_rules(rules);
        let reminds = (0..8).any(|_| cluster.next_ping_has_announcement(at));
        assert!(!reminds, "{}", cluster.hosts[at].address);
    }
}

/// The leader adds its announcement to every fourth datagram, as a reminder. Each hello has the announcement, too, but
/// does not restart this count. Otherwise, a leader that sends a hello to a lost seed each second might never remind
/// its members.
#[test]
fn leader_with_a_lost_seed_reminds_a_member_that_missed_the_announcement() {
    let mut cluster = Cluster::founded(1);
    let now = cluster.now;
    cluster.hosts[1].node.set_tags(now, "voter=never").unwrap();
    cluster.hosts[0].node.join(now, address(99)).unwrap();
    cluster.run(10_000);
    cluster.hosts[1].node.announcements = Announcements::NONE;
    cluster.run(30_000);
    assert_eq!(cluster.known_leaders(), [Some(address(1)); 2]);
}

/// The founder stopped before its first version was stored. Another node has founded a council since.
#[test]
fn restarted_founder_without_a_council_waits_like_a_new_founder() {
    let mut cluster = Cluster::new();
    let first = cluster.start(1, None);
    cluster.found_at_once(first);
    let now = cluster.now;
    cluster.hosts[first].node.handle_timeout(now);
    let record = cluster.hosts[first].node.poll_persist().unwrap().1.clone();
    assert!(record.term > Term::ZERO && record.state.id == Version::ZERO);
    for founds_again in [false, true] {
        let mut cluster = Cluster::led_by(11);
        // The founder restarts before its network is up.
        cluster.walls = [[1, 11]].to_vec();
        let again = cluster.start(1, Some(&record));
        let now = cluster.now;
        if founds_again {
            cluster.hosts[again].node.found(now, Constants::DEFAULT).unwrap();
        }
        cluster.run(20_000);
        assert_eq!(cluster.leader(), Some(0));
        cluster.walls.clear();
        cluster.run(20_000);
        assert_eq!(cluster.known_leaders(), [Some(address(11)); 2]);
    }
}

/// A firewall separates the founders, so they elect no leader.
#[test]
fn founders_that_have_elected_no_leader_wait_while_a_member_remembers_a_council() {
    let record = old_record();
    let mut cluster = Cluster::new();
    cluster.nodes_started = 50;
    let list = [11, 12, 13].map(address);
    for host in [14, 11, 12, 13] {
        cluster.start(host, None);
    }
    cluster.run(3_000);
    cluster.walls = [[11, 12], [11, 13], [12, 13]].to_vec();
    for at in 1..4 {
        let now = cluster.now;
        cluster.hosts[at].node.found_with(now, &list, Constants::DEFAULT).unwrap();
    }
    cluster.run(20_000);
    assert!(cluster.hosts[1..].iter().all(|host| host.node.council().is_founding()));
    let old = cluster.start(3, Some(&record));
    cluster.run(1_000);
    cluster.walls.clear();
    cluster.run(60_000);
    assert_eq!(cluster.leader(), None);
    cluster.remove(old);
    cluster.run(60_000);
    let remembers = |host: &Host| host.node.council().record().cluster == record.cluster;
    assert!(cluster.leader().is_none() && cluster.hosts[1..].iter().all(remembers));
}

/// One voter is left. No other member has the replicated state, so a recovery on another member would lose it.
#[test]
fn members_without_the_replicated_state_refuse_a_recovery_while_a_voter_is_live() {
    let mut before = Cluster::founded(5);
    before.run(20_000);
    let voters = before.voters(0);
    let is_voter = |host: &Host| voters.contains(&host.number());
    let (old, members): (List<Host>, List<Host>) = before.hosts.drain(..).partition(is_voter);
    let mut cluster = Cluster::new();
    (cluster.now, cluster.nodes_started) = (before.now, 50);
    for host in members.iter().chain(&old[2..]) {
        cluster.start(host.number(), host.disk.as_ref());
    }
    cluster.start(9, None);
    cluster.run(20_000);
    let last = old[2].address;
    for host in cluster.hosts.iter().filter(|host| host.address != last) {
        let check = host.node.check_recovery(cluster.now);
        assert_eq!(check, Err(RecoverError::Newer(last)), "{}", host.address);
        assert_eq!(host.node.remembering_member(), Some(last), "{}", host.address);
    }
    let at = cluster.hosts.iter().position(|host| host.address == last).unwrap();
    assert_eq!(cluster.hosts[at].node.check_recovery(cluster.now), Ok(()));
    // A node with an empty disk replaces the last voter, at the same address.
    cluster.remove(at);
    cluster.start(last.octets()[15], None);
    cluster.run(60_000);
    assert_eq!(cluster.hosts[0].node.check_recovery(cluster.now), Ok(()));
    assert_eq!(cluster.hosts[0].node.remembering_member(), Some(cluster.hosts[0].address));
}

/// Before a power cut, several leaders stop one after the other, and other members replace them as voters. After the
/// power cut, all members return except those that were voters when the power failed. Each member allows a recovery, or
/// names the next member to ask.
#[test]
fn advice_about_a_recovery_ends_at_a_member_that_allows_it() {
    for removed in 1..6 {
        let mut before = Cluster::founded(7);
        before.run(20_000);
        let mut stopped = List::new();
        for _ in 0..removed {
            let leader = before.leader().unwrap();
            let host = before.remove(leader);
            stopped.push((host.address, host.disk));
            before.run(40_000);
        }
        let voters = before.voters(0);
        let mut cluster = Cluster::new();
        (cluster.now, cluster.nodes_started) = (before.now, 50);
        let rest = before.hosts.into_iter().map(|host| (host.address, host.disk));
        for (address, disk) in stopped.into_iter().chain(rest) {
            let host = address.octets()[15];
            if !voters.contains(&host) {
                cluster.start(host, disk.as_ref());
            }
        }
        cluster.run(60_000);
        if cluster.leader().is_some() {
            continue;
        }
        for from in 0..cluster.hosts.len() {
            let mut at = from;
            for step in 0.. {
                match cluster.hosts[at].node.check_recovery(cluster.now) {
                    Ok(()) => break,
                    Err(RecoverError::Newer(next)) if step < 5 => {
                        at = cluster.hosts.iter().position(|host| host.address == next).unwrap();
                    }
                    Err(error) => panic!("{removed} removed, from {from}, at {at}: {error}"),
                }
            }
        }
    }
}
