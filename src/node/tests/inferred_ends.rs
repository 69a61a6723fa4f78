//! The founding claim names another founder, so nodes infer that their council has ended. They may be wrong.

use super::*;
use crate::council::{EndedCouncil, NOBODY, ToldEnd};

/// The node has the claim, and is cut off from the council that it has joined. Voters of the first release never read
/// the claim, so they may have a leader.
#[test]
fn holder_of_the_claim_gives_up_its_council_unless_a_voter_runs_the_first_release() {
    for has_old_voter in [false, true] {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        if has_old_voter {
            cluster.first_release.push(2);
            let disk = cluster.remove(1).disk;
            cluster.start(2, disk.as_ref());
        }
        let holder = cluster.start(4, None);
        cluster.run(10_000);
        cluster.hosts[holder].cut = true;
        cluster.run(60_000);
        let node = &mut cluster.hosts[holder].node;
        node.give_up_council_for_own_claim(cluster.now);
        assert_eq!(node.council().ended().is_none(), has_old_voter);
    }
}

/// Host 4 has the claim, but has joined this council. The voters read that, except those of the first release,
/// which may be a majority.
#[test]
fn holder_of_the_claim_gives_up_a_council_whose_voters_have_forgotten_it() {
    for old_voters in [&[2][..], &[2, 3]] {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        for host in old_voters {
            cluster.first_release.push(*host);
            cluster.walls.extend([[1, *host], [*host, 3]]);
            let disk = cluster.remove(cluster.position(*host)).disk;
            cluster.start(*host, disk.as_ref());
        }
        let walls = core::mem::take(&mut cluster.walls);
        let holder = cluster.start(4, None);
        cluster.run(10_000);
        let id = cluster.hosts[holder].node.council().me().id;
        let ended = cluster.hosts[0].node.council().as_inferred_end();
        cluster.walls = walls;
        assert!(cluster.hosts[0].node.note_ended_council(cluster.now, ended, id));
        if old_voters.len() == 1 {
            let at = cluster.position(3);
            assert!(cluster.hosts[at].node.note_ended_council(cluster.now, ended, id));
        }
        cluster.hosts[holder].node.handle_ended(
            cluster.now,
            ToldEnd { ended, leases_ms: 0, age_ms: 1, is_final: false, id: 0 },
        );
        cluster.run(15_000);
        let node = &mut cluster.hosts[holder].node;
        assert_eq!(node.council().ended(), None, "one voter does not speak for the council");
        node.give_up_council_for_own_claim(cluster.now);
        let expected = (old_voters.len() == 1).then_some(ended);
        assert_eq!((node.council().ended(), node.council().me().id), (expected, id));
    }
}

impl Cluster {
    /// A follower infers an end from the claim while it is cut off. Then its news reaches the other voters, whose
    /// drivers can read the claim. Returns the position of that follower, and those of the others.
    fn tell_of_an_inferred_end(&mut self) -> (usize, [usize; 2]) {
        let leader = self.leader().unwrap();
        let (teller, other) = ((leader + 1) % 3, (leader + 2) % 3);
        self.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
        let ended = self.hosts[teller].node.council().as_inferred_end();
        self.walls = [[teller, leader].map(|at| at as u8 + 1)].into();
        assert!(self.hosts[teller].node.note_ended_council(self.now, ended, 7));
        self.run(100);
        self.walls.clear();
        (teller, [leader, other])
    }
}

#[test]
fn voters_keep_their_council_if_the_claim_shows_that_the_news_of_its_end_is_outdated() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let id = cluster.cluster_id();
    cluster.start(4, None);
    cluster.run(60_000);
    let (teller, voters) = cluster.tell_of_an_inferred_end();
    // Otherwise the leader may take this node in as a voter.
    cluster.hosts[teller].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run(2_000);
    assert_eq!(cluster.leader(), None);
    for at in voters {
        let node = &mut cluster.hosts[at].node;
        assert!(node.end_check_since().is_some());
        node.dismiss_told_end(cluster.now);
        node.pass_end_check(cluster.now);
    }
    for _ in 0..50 {
        cluster.run(1_000);
        assert_eq!(cluster.leader(), Some(voters[0]));
    }
    assert_eq!(cluster.hosts[teller].node.council().record().cluster, 0);
    cluster.hosts[teller].node.withdraw_inferred_end(voters.map(|at| address(at as u8 + 1)));
    cluster.run(1_000);
    assert!(cluster.hosts.iter().all(|host| host.node.council().record().cluster == id));
}

#[test]
fn voters_believe_the_news_of_an_end_unless_they_read_their_own_claim_in_time() {
    for reads in [true, false] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        let (_, voters) = cluster.tell_of_an_inferred_end();
        if reads {
            voters.iter().for_each(|at| cluster.hosts[*at].node.pass_end_check(cluster.now));
        } else {
            cluster.run_while_voters_doubt(true, 0);
        }
        assert!(cluster.hosts.iter().all(|host| host.node.council().ended().is_some()), "{reads}");
    }
}

/// An operator has removed the claim, because its holder seemed lost. The holder then reads that of another node while
/// its disk stores the council, or it was only paused.
#[test]
fn holder_founds_no_council_with_a_claim_that_may_be_gone() {
    for reads_other in [true, false] {
        let id = Some(crate::node_id(0x1234_5678_9abc_def0, false));
        let mut cluster = Cluster { id, now: IN_2027, ..Cluster::new() };
        cluster.start(1, None);
        cluster.run(100);
        let host = &mut cluster.hosts[0];
        host.disk_hangs = true;
        host.node.set_checks_end(true);
        host.node.found_by_claim(cluster.now, Constants::DEFAULT).unwrap();
        cluster.run(100);
        if reads_other {
            let node = &mut cluster.hosts[0].node;
            assert!(node.note_ended_council(cluster.now, node.council().as_inferred_end(), 7));
        } else {
            cluster.now += Duration::from_secs(10);
            cluster.hosts[0].node.handle_timeout(cluster.now);
        }
        cluster.hosts[0].disk_hangs = false;
        cluster.run(20_000);
        let node = &cluster.hosts[0].node;
        assert!(!node.knows_council() && !node.is_founding(), "{reads_other}");
    }
}

/// A founder cannot tell this cluster id from that of a council without a claim.
#[test]
fn member_gives_up_a_council_of_the_first_release_for_a_founder_that_waits() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let mut record = cluster.remove(0).disk.unwrap();
    record.cluster &= !crate::council::OF_CLAIMANT;
    cluster.hosts.clear();
    cluster.start(1, Some(&record));
    let founder = crate::node_id(0x2345_6789_abcd_ef01, false);
    cluster.hosts[0].node.give_up_council_for_waiting_founder(cluster.now, founder);
    assert!(cluster.hosts[0].node.knows_council(), "the claim may be from a backup");
    cluster.id = Some(founder);
    cluster.start_with_claim(4);
    let found_again_and_again = |cluster: &mut Cluster| {
        for _ in 0..6 {
            cluster.run(5_000);
            // The node refuses when it has founded the council.
            let _ = cluster.hosts[1].node.found_by_claim(cluster.now, Constants::DEFAULT);
        }
    };
    found_again_and_again(&mut cluster);
    assert_eq!(cluster.leader(), None);
    cluster.hosts[0].node.give_up_council_for_waiting_founder(cluster.now, founder);
    found_again_and_again(&mut cluster);
    assert_eq!(cluster.known_leaders(), [Some(address(4)); 2]);
}

#[test]
fn rule_of_the_doubt_is_needed() {
    assert_needed(
        Rule::DoubtEnd,
        voters_keep_their_council_if_the_claim_shows_that_the_news_of_its_end_is_outdated,
    );
}

impl Cluster {
    /// This host reads the claim of another founder, and forgets its council. No other voter believes its news.
    pub(super) fn forget_alone(&mut self, at: usize) {
        let node = &mut self.hosts[at].node;
        assert!(node.note_ended_council(self.now, node.council().as_inferred_end(), 7));
        node.withdraw_inferred_end([]);
        self.hosts[at].cut = true;
        self.run(100);
        self.hosts[at].cut = false;
    }
}

/// The holder of the next claim may wait for this member.
#[test]
fn member_that_cannot_read_the_claim_believes_an_inferred_end_if_it_knows_no_leader() {
    for knows_leader in [true, false] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        cluster.start(4, None);
        cluster.run(10_000);
        let ended = cluster.hosts[0].node.council().as_inferred_end();
        if !knows_leader {
            cluster.hosts.drain(..3);
            cluster.restart_host(4);
        }
        let at = cluster.position(4);
        let node = &mut cluster.hosts[at].node;
        node.handle_ended(
            cluster.now,
            ToldEnd { ended, leases_ms: 0, age_ms: 1, is_final: false, id: 0 },
        );
        assert_eq!(node.council().ended().is_none(), knows_leader);
    }
}

#[test]
fn voter_ignores_the_news_of_an_end_after_it_has_read_its_own_claim() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    cluster.hosts.iter_mut().for_each(|host| host.node.dismiss_told_end(cluster.now));
    let (_, voters) = cluster.tell_of_an_inferred_end();
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(voters[0]));
}

/// A member gives its unused claim to the council, before or after the reading of a follower begins.
#[test]
fn voters_that_cannot_read_the_claim_ignore_only_news_from_before_a_removal() {
    for is_older in [true, false] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        let holder = cluster.start(4, None);
        cluster.run(60_000);
        let before = cluster.now - Duration::from_secs(1);
        let claimant = cluster.hosts[holder].node.council().claimant().unwrap();
        cluster.hosts[holder].node.handle_own_claim(cluster.now, claimant);
        cluster.run(22_000);
        let teller = &mut cluster.hosts[1].node;
        teller.note_claim_read_at(if is_older { before } else { before + Duration::from_secs(5) });
        assert!(teller.note_ended_council(cluster.now, teller.council().as_inferred_end(), 7));
        cluster.run(20_000);
        assert_eq!(cluster.leader().is_some(), is_older);
    }
}

/// The claim names the end of another council, and a founder that may give its claim to a later one.
#[test]
fn end_of_an_earlier_council_beside_a_founder_is_no_certain_end_of_this_one() {
    for (secs, is_inferred) in [(1_700_000_000, true), (1_900_000_000, false)] {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        let other = EndedCouncil { cluster: 1 << 63 | 7 << 32, term: Term::at_unix_secs(secs) };
        let reader = &mut cluster.hosts[0].node;
        assert!(reader.note_ended_council(cluster.now, other, 9));
        assert!(!reader.note_ended_council(cluster.now, other, 9));
        cluster.run(DOUBT_MS);
        let ends =
            [0, 1, 2].map(|at| cluster.hosts[at].node.council().ended().unwrap().is_inferred());
        assert_eq!(
            ends,
            [is_inferred, true, true],
            "a voter that is told may replace no claim of its council"
        );
        assert!(cluster.hosts.iter().all(|host| host.node.council().record().term >= other.term));
    }
}

/// The clock of the ended council was ahead. An operator may remove the claim of the next founder later.
#[test]
fn node_with_an_inferred_end_stores_the_term_of_each_end_in_the_claim() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    for secs in [1_800_000_000, 1_800_003_600] {
        let other = EndedCouncil { cluster: 1 << 63 | 7 << 32, term: Term::at_unix_secs(secs) };
        cluster.hosts[0].node.note_ended_council(cluster.now, other, 9);
        cluster.run(10);
        let own = cluster.hosts[0].node.council().ended().unwrap();
        assert!(own.is_inferred() && own.includes(own.cluster, other.term.next()));
        assert!(cluster.hosts[0].disk.as_ref().unwrap().term >= other.term);
    }
}

/// The leader runs the first release, and does not learn of the end.
#[test]
fn node_takes_no_vote_in_a_forgotten_council_until_the_claim_names_that() {
    let mut cluster =
        Cluster { first_release: [1].into(), ..Cluster::new() }.found_with_the_claim(1_000);
    cluster.hosts[2].cut = true;
    let node = &mut cluster.hosts[2].node;
    node.set_checks_end(true);
    assert!(node.note_ended_council(cluster.now, node.council().as_inferred_end(), 7));
    cluster.run(7_000);
    cluster.hosts[2].cut = false;
    cluster.run(90_000);
    assert!(!cluster.hosts[2].node.council().has_vote());
    cluster.hosts[2].node.withdraw_inferred_end([address(1)]);
    cluster.run(90_000);
    assert!(cluster.hosts[2].node.council().has_vote());
}

#[test]
fn voter_beside_one_of_the_first_release_believes_only_a_final_end() {
    for is_final in [true, false] {
        let mut cluster =
            Cluster { first_release: [2].into(), ..Cluster::new() }.found_with_the_claim(1_000);
        let node = &mut cluster.hosts[2].node;
        let ended = node.council().as_inferred_end();
        node.handle_ended(cluster.now, ToldEnd { ended, leases_ms: 0, age_ms: 1, is_final, id: 2 });
        cluster.run(DOUBT_MS);
        assert_eq!(cluster.hosts[2].node.council().ended().is_some(), is_final);
    }
}

/// Host 2 believes the leader of the council that it has forgotten. Then that leader loses its quorum.
#[test]
fn node_that_has_forgotten_its_council_learns_when_the_leadership_there_is_over() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    cluster.hosts[1].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.hosts[1].disk_hangs = true;
    cluster.forget_alone(1);
    let announcement = cluster.hosts[0].node.council().announcement().unwrap();
    cluster.hosts[1].node.handle_announcement(cluster.now, address(1), announcement, None);
    assert_eq!(cluster.known_leaders()[1], Some(address(1)));
    cluster.remove(2);
    cluster.run(30_000);
    assert_eq!(cluster.known_leaders(), [None; 2]);
}

/// Host 1 forgets the council while it is cut off. The other voters cannot read the claim.
#[test]
fn node_tells_of_an_inferred_end_only_soon_after_it_has_read_the_claim() {
    for reads_again in [false, true] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        let node = &mut cluster.hosts[0].node;
        assert!(node.note_ended_council(cluster.now, node.council().as_inferred_end(), 7));
        cluster.hosts[0].cut = true;
        cluster.run(15_000);
        if reads_again {
            cluster.hosts[0].node.note_next_founder(cluster.now, 7, false);
        }
        cluster.hosts[0].cut = false;
        let leader = cluster.leader().unwrap();
        let (from, told) =
            (cluster.hosts[leader].address, cluster.hosts[leader].node.announcement().clone());
        let node = &mut cluster.hosts[0].node;
        node.end_news.note_announcement(&node.protocols.council, cluster.now, from, &told, false);
        cluster.run(20_000);
        assert_eq!(cluster.leader().is_none(), reads_again);
    }
}

/// A member may have given the claim to the council while these voters were off.
#[test]
fn voters_that_cannot_read_the_claim_ignore_a_late_reading_from_before_their_start() {
    for (age_ms, is_ignored) in [(40_000, true), (15_000, false)] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        (1..=3).for_each(|host| cluster.restart_host(host));
        cluster.run(20_000);
        let node = &mut cluster.hosts[0].node;
        let ended = node.council().as_inferred_end();
        node.handle_ended(
            cluster.now,
            ToldEnd { ended, leases_ms: 0, age_ms, is_final: false, id: 0 },
        );
        cluster.run(DOUBT_MS);
        assert_eq!(cluster.hosts[0].node.council().ended().is_none(), is_ignored);
    }
}

impl Cluster {
    /// The end of another council, as a claim without a founder names it.
    pub(super) fn end_of_another_council(&self) -> EndedCouncil {
        let own = self.hosts[0].node.council().as_ended();
        EndedCouncil { cluster: own.cluster ^ 1 << 40, ..own }
    }
}

#[test]
fn voters_check_the_news_of_an_end_that_the_claim_has_not_named() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let ended = cluster.end_of_another_council();
    cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
    assert!(cluster.hosts[2].node.note_ended_council(cluster.now, ended, NOBODY));
    cluster.run(2_000);
    for host in &mut cluster.hosts[..2] {
        host.node.dismiss_told_end(cluster.now);
        host.node.pass_end_check(cluster.now);
    }
    cluster.run(5_000);
    assert_eq!(cluster.leader(), Some(0));
}
