//! Inquiries: what the fleet finds out before a node leads that was elected after an absence, and how long that takes.

use super::*;
use crate::council::EndedCouncil;

impl Cluster {
    /// Cuts off all hosts for `outage_ms`. After that, the elected one is cut off for 2 s in each `interval_ms`.
    /// Returns the time from the end of the outage until a host leads, in milliseconds.
    fn elect_while_each_winner_fails(
        &mut self,
        outage_ms: u64,
        interval_ms: u64,
        drive: fn(&mut Node<16>, Instant),
    ) -> u64 {
        self.hosts.iter_mut().for_each(|host| host.cut = true);
        self.run(outage_ms);
        for ms in (0..100_000).step_by(50) {
            if ms % interval_ms == 2_000 || ms % interval_ms == 0 {
                let cuts = ms > 0 && ms % interval_ms == 0;
                self.hosts
                    .iter_mut()
                    .for_each(|it| it.cut = cuts && it.node.council().role() == Role::Leader);
            }
            self.hosts.iter_mut().for_each(|host| drive(&mut host.node, self.now));
            self.run(50);
            if self.leader().is_some() {
                return ms;
            }
        }
        panic!("nobody leads");
    }
}

/// Runs a cluster for each of some times that a write takes. `elect` has to return `wait_ms`, and the time for a few
/// elections.
fn assert_shared_wait(constants: Constants, wait_ms: u64, elect: fn(&mut Cluster) -> u64) {
    for write_ms in [0, 600, 1_000, 2_000] {
        let mut cluster = Cluster::founded_with(constants, 2);
        cluster.run(60_000);
        cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_millis(write_ms));
        let ms = elect(&mut cluster);
        assert!(
            (wait_ms..wait_ms + 3_000 + 6 * write_ms).contains(&ms),
            "{ms} ms with {write_ms} ms a write"
        );
    }
}

#[test]
fn elected_nodes_in_a_row_wait_for_one_promise_together() {
    let constants = Constants { promise_ms: 15_000, ..Constants::of_lease(1_000) };
    assert_shared_wait(constants, 15_000, |it| {
        it.elect_while_each_winner_fails(50_000, 12_000, |_, _| {})
    });
}

#[test]
fn elected_nodes_in_a_row_share_the_time_for_a_store_that_hangs() {
    assert_shared_wait(Constants::of_lease(1_000), 11_500, |it| {
        it.elect_while_each_winner_fails(5_000, 9_000, |node, _| node.set_checks_end(true))
    });
}

#[test]
fn prolonged_readings_end_with_the_inquiry() {
    assert_shared_wait(Constants::of_lease(1_000), 16_000, |it| {
        it.elect_while_each_winner_fails(5_000, 12_000, |node, now| {
            node.set_checks_end(true);
            let _ = node.prolong_end_check(now);
        })
    });
}

/// An inquiry has begun, and the store answers no voter. Returns the elected host, too.
fn inquiry_without_answers() -> (Cluster, usize) {
    let mut cluster = Cluster::after_an_outage(2);
    cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
    let elected = cluster.run_until_inquiry();
    (cluster, elected)
}

/// An earlier request blocks the reading of one voter. It gets its answer when the others have long given up.
#[test]
fn blocked_reading_of_any_voter_ends_the_council_in_time() {
    for offset in 0..3 {
        let (mut cluster, elected) = inquiry_without_answers();
        let reader = (elected + offset) % 3;
        let since = cluster.hosts[elected].node.inquires_since().unwrap();
        while cluster.hosts[reader].node.prolong_end_check(cluster.now) {
            cluster.run_without_leader(100);
        }
        let ms = cluster.now.since(since).as_millis();
        assert!((11_900..12_300).contains(&ms), "the earlier request ends after {ms} ms");
        cluster.run_without_leader(2_500);
        cluster.read_end(reader);
        cluster.run_without_leader(30_000);
    }
}

#[test]
fn waiting_for_a_blocked_reading_is_needed() {
    assert_needed(Rule::AwaitBlockedReading, blocked_reading_of_any_voter_ends_the_council_in_time);
}

#[test]
fn earlier_request_that_ends_soon_delays_no_leader() {
    let wait_ms = |blocked_ms| {
        let (mut cluster, elected) = inquiry_without_answers();
        for ms in (0..6_000).step_by(100) {
            assert!(ms >= blocked_ms || cluster.hosts[elected].node.prolong_end_check(cluster.now));
            cluster.run_without_leader(100);
        }
        cluster.run_until("a node leads", |it| it.leader().is_some())
    };
    assert_eq!(wait_ms(6_000), wait_ms(0));
}

#[test]
fn elected_nodes_in_a_row_share_the_time_for_their_seeds() {
    assert_shared_wait(Constants::of_lease(1_000), 16_000, |it| {
        it.elect_while_each_winner_fails(5_000, 12_000, Node::wait_for_seeds)
    });
}

#[test]
fn slow_first_commit_does_not_prolong_the_wait_for_a_store_that_hangs() {
    let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 2);
    cluster.run(60_000);
    for (host, old) in (1..).zip(core::mem::take(&mut cluster.hosts)) {
        let at = cluster.start(host, old.disk.as_ref());
        cluster.hosts[at].write_time = Duration::from_secs(4);
        cluster.hosts[at].node.set_checks_end(true);
    }
    let is_checking =
        |it: &Cluster| it.hosts.iter().any(|host| host.node.council().is_checking_end());
    cluster.run_until("a check begins", is_checking);
    let ms = cluster.run_until("the check ends", |it| !is_checking(it));
    assert!(ms < 10_500, "{ms} ms");
}

/// The voters restart in turn, so none of them need see the whole inquiry.
#[test]
fn restarted_voters_go_on_with_the_inquiry() {
    for interval_ms in [3_000, 4_000, 5_000] {
        let mut cluster = Cluster::after_an_outage(2);
        let mut ms = 0;
        while cluster.leader().is_none() {
            assert!(ms < 20_000, "no leader with a restart in each {interval_ms} ms");
            cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
            cluster.run(50);
            ms += 50;
            if ms % interval_ms == 0 {
                let old = cluster.remove(0);
                cluster.start(old.number(), old.disk.as_ref());
            }
        }
        assert!(ms >= 11_500, "{ms} ms");
    }
}

impl Cluster {
    /// Three voters and further members, none of which has reached another one in the last 3 s.
    fn after_an_outage(others: u8) -> Self {
        let mut cluster =
            Self::founded_with(Constants { voters: 3, ..Constants::of_lease(1_000) }, others);
        cluster.run(30_000);
        cluster.cut_all_for(3_000);
        cluster
    }

    fn cut_all_for(&mut self, ms: u64) {
        self.hosts.iter_mut().for_each(|host| host.cut = true);
        self.run(ms);
        self.hosts.iter_mut().for_each(|host| host.cut = false);
    }

    fn elected(&self) -> Option<usize> {
        self.hosts.iter().position(|host| host.node.council().role() == Role::Leader)
    }

    /// Runs until a node is elected, and all members have had time to hear of it.
    fn run_until_inquiry(&mut self) -> usize {
        self.run_until("an election", |it| it.elected().is_some());
        self.run(1_000);
        self.elected().unwrap()
    }
}

#[test]
fn elected_node_waits_for_the_seeds_of_each_member() {
    for seeker in 0..12 {
        let mut cluster = Cluster::after_an_outage(11);
        cluster.run_until("an election", |it| it.elected().is_some());
        for _ in 0..100 {
            cluster.hosts[seeker].node.wait_for_seeds(cluster.now);
            cluster.run(50);
            assert_eq!(cluster.leader(), None, "host at {seeker}");
        }
        let ms = cluster.run_until("a leader", |it| it.leader().is_some());
        assert!(ms <= 2_000, "{ms} ms");
        cluster.run(10_000);
        assert!(cluster.hosts.iter().all(|host| host.node.inquires_since().is_none()));
    }
}

#[test]
fn ordinary_election_needs_no_inquiry() {
    let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 4);
    cluster.run(30_000);
    cluster.remove(cluster.leader().unwrap());
    for _ in 0..300 {
        cluster.run(10);
        assert!(cluster.hosts.iter().all(|host| host.node.inquires_since().is_none()));
    }
    assert!(cluster.leader().is_some());
}

/// The elected node gets no answer from the store. The other voters get one after 5 s.
#[test]
fn voters_that_follow_read_the_claim_too() {
    let (mut cluster, elected) = inquiry_without_answers();
    cluster.run(4_000);
    let Record { cluster: id, term, .. } = *cluster.hosts[elected].node.council().record();
    for at in (0..3).filter(|at| *at != elected) {
        let node = &mut cluster.hosts[at].node;
        assert!(node.end_check_since().is_some());
        assert!(node.note_ended_council(cluster.now, EndedCouncil { cluster: id, term }, 0));
    }
    cluster.run_without_leader(30_000);
}

/// The council may have been recovered and have ended during the break, whether the voters were cut off or paused.
#[test]
fn inquiry_begins_anew_after_a_break() {
    for is_paused in [false, true] {
        let (mut cluster, _) = inquiry_without_answers();
        cluster.run(8_000);
        if is_paused {
            // Datagrams of the old inquiry wait in the sockets.
            cluster.distant = [1, 2, 3].map(|host| (host, Duration::from_millis(200))).to_vec();
            cluster.run(400);
            cluster.now += Duration::from_secs(4);
            cluster.distant.clear();
        } else {
            cluster.cut_all_for(4_000);
        }
        let ms = cluster.run_until("a leader", |it| it.leader().is_some());
        assert!((11_500..14_000).contains(&ms), "{ms} ms");
    }
}

#[test]
fn inquiry_begins_anew_after_disks_have_stalled() {
    let mut cluster = Cluster::after_an_outage(2);
    cluster.hosts.iter_mut().for_each(|host| {
        host.node.set_checks_end(true);
        host.write_time = Duration::from_millis(100);
    });
    cluster.run_until("an election", |it| it.elected().is_some());
    for (end, ..) in cluster.hosts.iter_mut().filter_map(|host| host.write.as_mut()) {
        *end += Duration::from_secs(16);
    }
    cluster.run(16_000);
    let ms = cluster.run_until("a leader", |it| it.leader().is_some());
    assert!((11_000..14_000).contains(&ms), "{ms} ms");
}

#[test]
fn waiting_for_the_members_is_needed() {
    assert_needed(Rule::AwaitMembers, elected_node_waits_for_the_seeds_of_each_member);
}

#[test]
fn silence_of_a_member_does_not_end_its_search() {
    for silent_ms in [2_000, 6_000] {
        let mut cluster = Cluster::after_an_outage(3);
        let member = (0..4).find(|at| !cluster.hosts[*at].node.council().has_vote()).unwrap();
        cluster.run_until("an election", |it| it.elected().is_some());
        for ms in (0..10_000).step_by(50) {
            cluster.hosts[member].cut = (2_000..2_000 + silent_ms).contains(&ms);
            cluster.hosts[member].node.wait_for_seeds(cluster.now);
            cluster.run(50);
            assert_eq!(cluster.leader(), None, "after {ms} ms");
        }
        let elected = &cluster.hosts[cluster.elected().unwrap()].node;
        assert!(elected.awaited_members().eq([cluster.hosts[member].address]));
        let ms = cluster.run_until("a leader", |it| it.leader().is_some());
        assert!(ms <= 2_000, "{ms} ms");
    }
}

/// The driver of a member would begin its search again.
#[test]
fn member_stays_in_its_inquiry_while_a_slow_election_replaces_the_elected_node() {
    let mut cluster = Cluster::after_an_outage(3);
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_secs(2));
    let elected = cluster.run_until_inquiry();
    cluster.remove(elected);
    let member = (0..3).find(|at| !cluster.hosts[*at].node.council().has_vote()).unwrap();
    let since = cluster.hosts[member].node.inquires_since();
    assert!(since.is_some());
    for _ in 0..160 {
        cluster.hosts[member].node.wait_for_seeds(cluster.now);
        cluster.run(50);
        assert_eq!(cluster.hosts[member].node.inquires_since(), since);
    }
    assert!(cluster.elected().is_some());
}

#[test]
fn member_takes_part_in_a_second_inquiry_soon_after_the_first_one() {
    let mut cluster = Cluster::after_an_outage(3);
    cluster.run_until("a leader", |it| it.leader().is_some());
    cluster.run(2_000);
    cluster.cut_all_for(3_000);
    let healed_at = cluster.now;
    cluster.run_until_inquiry();
    assert!(cluster.hosts.iter().all(|host| host.node.inquires_since() >= Some(healed_at)));
}

/// The leader is lost. The store hangs, and no driver finds its seeds.
#[test]
fn inquiry_runs_while_slow_disks_store_an_election() {
    for write_ms in [5_000, 8_000, 10_000] {
        let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 3);
        cluster.run(30_000);
        cluster.remove(cluster.leader().unwrap());
        for host in &mut cluster.hosts {
            host.write_time = Duration::from_millis(write_ms);
            host.node.set_checks_end(true);
        }
        let mut ms = 0;
        while cluster.leader().is_none() {
            assert!(ms < (2 * write_ms).max(17_000) + 3_500, "{write_ms} ms a write");
            cluster.hosts.iter_mut().for_each(|host| host.node.wait_for_seeds(cluster.now));
            cluster.run(50);
            ms += 50;
        }
    }
}

impl Cluster {
    /// The driver of this host reads in the claim that the council has ended.
    fn read_end(&mut self, at: usize) {
        let node = &mut self.hosts[at].node;
        let Record { cluster, term, .. } = *node.council().record();
        assert!(node.end_check_since().is_some());
        assert!(node.note_ended_council(self.now, EndedCouncil { cluster, term }, 0));
    }
}

#[test]
fn late_answer_of_the_store_ends_the_council() {
    for reader in 0..3 {
        let mut cluster = Cluster::after_an_outage(2);
        cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
        cluster.run(20_000);
        assert!(cluster.leader().is_some());
        cluster.read_end(reader);
        for _ in 0..300 {
            cluster.run(100);
            assert_eq!(cluster.leader(), None, "host at {reader}");
        }
    }
}

#[test]
fn elected_node_waits_for_the_only_member_that_can_read_the_claim() {
    for reader in 0..4 {
        let mut cluster = Cluster::after_an_outage(3);
        cluster.hosts[reader].node.set_checks_end(true);
        cluster.run_until("an election", |it| it.elected().is_some());
        for ms in (0..30_000).step_by(100) {
            if ms == 8_000 {
                cluster.read_end(reader);
            }
            cluster.run(100);
            assert_eq!(cluster.leader(), None, "host at {reader}, after {ms} ms");
        }
    }
}

impl Cluster {
    /// The last host has no vote. It seeks for 10 s, and is cut off from 2 s to 8 s. All others seek for 2.5 s. Then
    /// `disturb` gets the position of the elected host.
    fn assert_wait_for_silent_seeker(others: u8, disturb: fn(&mut Self, usize)) {
        let mut cluster = Self::after_an_outage(others);
        let seeker = cluster.hosts.iter().rev().find(|it| !it.node.council().has_vote());
        let seeker = seeker.unwrap().address;
        cluster.run_until("an election", |it| it.elected().is_some());
        for ms in (0..10_000).step_by(50) {
            if ms == 2_500 {
                let elected = cluster.elected().unwrap();
                disturb(&mut cluster, elected);
            }
            for host in cluster.hosts.iter_mut().filter(|it| it.address == seeker || ms < 2_500) {
                host.cut = host.address == seeker && (2_000..8_000).contains(&ms);
                host.node.wait_for_seeds(cluster.now);
            }
            cluster.run(50);
            assert_eq!(cluster.leader(), None, "after {ms} ms");
        }
        cluster.run_until("a leader", |it| it.leader().is_some());
    }
}

#[test]
fn elected_node_remembers_any_number_of_seekers() {
    Cluster::assert_wait_for_silent_seeker(14, |_, _| {});
}

#[test]
fn next_elected_node_waits_for_a_silent_seeker() {
    Cluster::assert_wait_for_silent_seeker(3, |cluster, elected| _ = cluster.remove(elected));
    Cluster::assert_wait_for_silent_seeker(3, |cluster, elected| {
        cluster.hosts[elected].node.handle_disruption(cluster.now, None);
    });
}

/// The elected node never hears from the seeker, as after a restart. The other voters do.
#[test]
fn elected_node_waits_for_a_seeker_that_only_other_voters_know() {
    let mut cluster = Cluster::after_an_outage(3);
    let seeker = (0..4).find(|at| !cluster.hosts[*at].node.council().has_vote()).unwrap();
    cluster.run_until("an election", |it| it.elected().is_some());
    let elected = cluster.elected().unwrap();
    cluster.broken_ways.push([seeker, elected].map(|at| cluster.hosts[at].number()));
    for ms in (0..8_000).step_by(50) {
        cluster.hosts[seeker].node.wait_for_seeds(cluster.now);
        cluster.run(50);
        assert_eq!(cluster.leader(), None, "after {ms} ms");
    }
}

#[test]
fn sharing_the_seekers_is_needed() {
    assert_needed(Rule::ShareSeekers, elected_node_waits_for_a_seeker_that_only_other_voters_know);
}

#[test]
fn member_takes_part_if_any_voter_reaches_it() {
    for voter in 0..3 {
        let mut cluster = Cluster::after_an_outage(3);
        let member = (0..4).find(|at| !cluster.hosts[*at].node.council().has_vote()).unwrap();
        let host = |at: usize| cluster.hosts[at].number();
        let mut voters: List<_> = (0..4).filter(|at| *at != member).collect();
        voters.remove(voter);
        cluster.broken_ways = voters.into_iter().map(|at| [host(at), host(member)]).collect();
        cluster.run_until("an election", |it| it.elected().is_some());
        for ms in (0..5_000).step_by(50) {
            cluster.hosts[member].node.wait_for_seeds(cluster.now);
            cluster.run(50);
            assert_eq!(cluster.leader(), None, "voter {voter}, after {ms} ms");
        }
    }
}

/// All nodes have a program that reads the claim, but it works only on the member without a vote.
#[test]
fn members_read_the_claim_if_the_voters_get_no_answer() {
    let mut cluster = Cluster::after_an_outage(3);
    cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
    let member = (0..4).find(|at| !cluster.hosts[*at].node.council().has_vote()).unwrap();
    cluster.run_until_inquiry();
    assert_eq!(cluster.hosts[member].node.end_check_since(), None);
    cluster.run(3_000);
    cluster.read_end(member);
    cluster.run(30_000);
    assert_eq!(cluster.leader(), None);
}
