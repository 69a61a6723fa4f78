//! Nodes that cannot read the founding claim ask the members that can.

use super::*;
use crate::council::{ClaimMark, ToldEnd};

impl Cluster {
    /// Runs until the host at this position is asked for the claim. Its reading takes `read_ms`, and names its council.
    fn read_own_claim_when_asked(&mut self, at: usize, read_ms: u64) {
        self.run_until("a question", |it| it.hosts[at].node.is_asked_for_claim(it.now));
        let began_at = self.now;
        self.run(read_ms);
        let node = &mut self.hosts[at].node;
        node.note_claim_read_at(began_at);
        node.dismiss_told_end(self.now);
    }

    /// A node of another council tells the host at this position that its council has just ended.
    fn tell_of_end(&mut self, at: usize) {
        let node = &mut self.hosts[at].node;
        let (ended, id) = (node.council().as_inferred_end(), (self.now.as_micros() / 1_000) as u32);
        node.handle_ended(self.now, ToldEnd { ended, leases_ms: 0, age_ms: 5, is_final: true, id });
    }

    /// Three voters, and this many more members, of which only the last one can read the claim. A node of another
    /// council has just told a follower of an end. Returns the position of the reader.
    fn doubting_beside_a_reader(members: u8) -> (Self, usize) {
        let mut cluster = Self::founded_with_the_claim(1_000);
        let reader = (4..4 + members).map(|host| cluster.start(host, None)).last().unwrap();
        cluster.run(10_000);
        cluster.hosts[reader].node.set_checks_end(true);
        cluster.tell_of_end(1);
        (cluster, reader)
    }
}

#[test]
fn voters_keep_their_council_if_a_member_finds_it_in_the_claim() {
    for (members, read_ms) in [(1, 10), (1, 8_000), (10, 8_000)] {
        let (mut cluster, reader) = Cluster::doubting_beside_a_reader(members);
        let id = cluster.cluster_id();
        cluster.read_own_claim_when_asked(reader, read_ms);
        assert_eq!(cluster.leader(), None, "the council may have ended");
        cluster.run(15_000);
        assert_eq!(cluster.leader(), Some(0));
        assert!(cluster.hosts.iter().all(|it| it.node.council().record().cluster == id));
    }
}

#[test]
fn rule_of_the_question_is_needed() {
    assert_needed(Rule::AskForClaim, voters_keep_their_council_if_a_member_finds_it_in_the_claim);
}

#[test]
fn voters_believe_the_end_if_the_member_has_only_an_earlier_reading() {
    let (mut cluster, reader) = Cluster::doubting_beside_a_reader(1);
    let node = &mut cluster.hosts[reader].node;
    node.note_claim_read_at(cluster.now - Duration::from_secs(1));
    node.dismiss_told_end(cluster.now);
    cluster.run_without_leader(11_000);
    assert!(cluster.hosts[..3].iter().all(|it| it.node.council().ended().is_some()));
}

/// The store fails only for host 7, which leads without the claim. Host 1 cannot read it, and host 6 can.
#[test]
fn former_voter_tells_a_lost_one_when_another_member_has_read_the_claim() {
    let (mut cluster, disks) = Cluster::with_a_former_voter();
    cluster.hosts[1].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.id = None;
    cluster.start(6, None);
    cluster.hosts[2].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.hosts[2].node.join(cluster.now, address(7)).unwrap();
    cluster.run(100_000);
    cluster.restart_host(7);
    let [leader, reader] = [7, 6].map(|host| cluster.position(host));
    cluster.hosts[leader].node.set_checks_end(true);
    cluster.run(20_000);
    cluster.hosts[reader].node.set_checks_end(true);
    let voter = cluster.start(2, disks[0].as_ref());
    cluster.read_own_claim_when_asked(reader, 100);
    cluster.run(5_000);
    let first = disks[0].as_ref().unwrap().cluster;
    assert_ne!(cluster.hosts[voter].node.council().record().cluster, first);
}

#[test]
fn voters_that_were_paused_in_their_doubt_ask_again() {
    let (mut cluster, reader) = Cluster::doubting_beside_a_reader(1);
    cluster.run(100);
    cluster.now += Duration::from_secs(12);
    cluster.read_own_claim_when_asked(reader, 100);
    cluster.run(20_000);
    assert!(cluster.leader().is_some());
}

/// The teller is out of reach, and may have founded the next council. The store answers only after 30 s.
#[test]
fn voters_that_restart_in_their_doubt_wait_for_a_reading() {
    let (mut cluster, _) = Cluster::doubting_beside_a_reader(1);
    cluster.run(1_000);
    (1..=3).for_each(|host| cluster.restart_host(host));
    cluster.run_without_leader(30_000);
    cluster.read_own_claim_when_asked(cluster.position(4), 10);
    cluster.run_until("a leader", |it| it.leader().is_some());
}

/// Host 1 runs the first release and leads. Host 3 has read the end of another council in the claim.
#[test]
fn doubt_does_not_prolong_the_lease_of_a_leader_of_the_first_release() {
    let mut cluster =
        Cluster { first_release: [1].into(), ..Cluster::new() }.found_with_the_claim(1_000);
    let ended = cluster.remove(2).node.council().as_ended();
    let told = ToldEnd { ended, leases_ms: 0, age_ms: 5, is_final: false, id: 0 };
    cluster.walls = [[1, 2]].into();
    cluster.hosts[1].node.handle_ended(cluster.now, told);
    cluster.run(1);
    cluster.walls.clear();
    cluster.run(1_000);
    assert_eq!(cluster.leader(), None);
    cluster.run(DOUBT_MS);
    assert!(cluster.hosts[1].node.council().ended().is_some());
}

/// Host 1 has never had the news, and host 3 is gone.
#[test]
fn voter_that_has_restarted_in_its_doubt_helps_no_other_one_to_lead() {
    let (mut cluster, _) = Cluster::doubting_beside_a_reader(1);
    cluster.restart_host(2);
    cluster.remove(cluster.position(3));
    cluster.hosts.iter_mut().for_each(|host| host.cut = host.address == address(1));
    cluster.run(2_000);
    cluster.hosts.iter_mut().for_each(|host| host.cut = false);
    cluster.run_without_leader(30_000);
}

/// Host 2 is off while a reading refutes the end. Then the reader and the leader are lost.
#[test]
fn voter_that_has_restarted_in_its_doubt_believes_one_whose_doubt_was_refuted() {
    for restarts in [&[2][..], &[2, 3]] {
        let (mut cluster, reader) = Cluster::doubting_beside_a_reader(1);
        cluster.run(100);
        let off = cluster.remove(1);
        cluster.read_own_claim_when_asked(reader - 1, 10);
        cluster.run(2_000);
        cluster.hosts.retain(|host| host.address == address(3));
        cluster.hosts.push(off);
        restarts.iter().for_each(|host| cluster.restart_host(*host));
        assert!(cluster.hosts[cluster.position(2)].node.past().doubts_end);
        cluster.run_until("a leader", |it| it.leader().is_some());
    }
}

/// A reading refutes a first end. Host 3 misses the news of the second one.
#[test]
fn refutation_does_not_end_a_later_doubt() {
    let (mut cluster, reader) = Cluster::doubting_beside_a_reader(1);
    cluster.read_own_claim_when_asked(reader, 10);
    cluster.run(20_000);
    cluster.hosts.retain(|host| [2, 3].map(address).contains(&host.address));
    cluster.tell_of_end(cluster.position(2));
    cluster.restart_host(2);
    cluster.run_without_leader(30_000);
}

/// Host 2 is off while a reading refutes the news. Then it gets later news or a denial, and restarts again.
#[test]
fn refutation_does_not_outweigh_what_a_restarted_voter_has_learned_since() {
    for is_denied in [true, false] {
        let (mut cluster, reader) = Cluster::doubting_beside_a_reader(1);
        cluster.run(100);
        let off = cluster.remove(1);
        cluster.read_own_claim_when_asked(reader - 1, 10);
        cluster.run(2_000);
        let witness = cluster.remove(cluster.position(3));
        cluster.hosts = [off].into();
        if is_denied {
            cluster.restart_host(2);
            cluster.run(100);
            cluster.hosts[0].node.protocols.council.note_denied_claim(cluster.now, cluster.now);
        } else {
            cluster.tell_of_end(0);
        }
        cluster.hosts.insert(0, witness);
        cluster.restart_host(2);
        cluster.run_without_leader(30_000);
    }
}

#[test]
fn voter_that_has_restarted_in_its_doubt_votes_again_when_another_one_leads() {
    for first_release in [&[][..], &[1, 3]] {
        let first_release = first_release.to_vec();
        let mut cluster = Cluster { first_release, ..Cluster::new() }.found_with_the_claim(1_000);
        cluster.tell_of_end(1);
        cluster.restart_host(2);
        let at = cluster.position(2);
        assert!(cluster.hosts[at].node.past().doubts_end);
        cluster.run(5_000);
        assert!(!cluster.hosts[at].node.past().doubts_end);
        assert!(cluster.hosts[at].node.council().has_vote());
    }
}

/// All voters have restarted in their doubt, and the only reader is a new node.
#[test]
fn new_node_tells_voters_that_have_restarted_in_their_doubt_what_the_claim_names() {
    for names_council in [true, false] {
        let (mut cluster, reader) = Cluster::doubting_beside_a_reader(1);
        let claimant = cluster.hosts[0].node.council().claimant().unwrap();
        cluster.remove(reader);
        cluster.run(1_000);
        (1..=3).for_each(|host| cluster.restart_host(host));
        let new = cluster.start(5, None);
        cluster.hosts[new].node.set_checks_end(true);
        cluster.run(20_000);
        assert_eq!(cluster.leader(), None);
        let node = &mut cluster.hosts[new].node;
        assert_eq!(node.council().claimant(), None);
        assert!(node.is_asked_for_claim(cluster.now));
        node.note_claim_read_at(cluster.now);
        node.note_founder_in_claim(if names_council { claimant } else { !claimant });
        cluster.run(20_000);
        assert_eq!(cluster.leader().is_some(), names_council);
        for voter in &cluster.hosts[..new] {
            assert_eq!(voter.node.council().ended().is_none(), names_council);
        }
    }
}

/// The council may have reached that generation while the node was off.
#[test]
fn council_holds_the_claim_of_a_later_generation_unless_a_recovery_has_marked_it() {
    let cluster = Cluster::founded_with_the_claim(1_000);
    let council = cluster.hosts[1].node.council();
    let Record { cluster: id, term, .. } = *council.record();
    let later = Term::from_token(term.token() + (1 << 40)).unwrap();
    for (recovery, holds) in [(0, true), (5, false)] {
        assert_eq!(
            council.holds_claim(ClaimMark::of(id | recovery, later).written_into(id)),
            holds
        );
    }
    assert!(!council.holds_claim(!id) && !council.holds_claim(0));
}

/// All voters have restarted in their doubt, and this many of them stay up. The only reader has no vote, and
/// has restarted, too. So it does not know the voters.
fn abstaining_beside_a_reader(live: u8) -> Cluster {
    let (mut cluster, _) = Cluster::doubting_beside_a_reader(1);
    cluster.run(1_000);
    (live + 1..=3).for_each(|host| _ = cluster.remove(cluster.position(host)));
    (1..=live).chain([4]).for_each(|host| cluster.restart_host(host));
    let reader = cluster.position(4);
    cluster.hosts[reader].node.set_checks_end(true);
    cluster.run_without_leader(30_000);
    cluster
}

/// In an end check, the driver makes a missing claim again. That would undo the removal of a lost council's claim.
#[test]
fn member_checks_the_end_for_voters_that_abstain_only_if_most_voters_are_live() {
    for (live, checks) in [(1, false), (2, true)] {
        let cluster = abstaining_beside_a_reader(live);
        let reader = &cluster.hosts[cluster.position(4)].node;
        assert!(reader.is_asked_for_claim(cluster.now));
        assert_eq!(reader.end_check_since().is_some(), checks);
    }
}

/// Of five voters, host 2 misses that host 6 replaces host 5. Only hosts 2, 3 and 6 return.
#[test]
fn voter_that_abstains_learns_of_a_majority_with_a_voter_that_it_does_not_know() {
    let mut cluster = Cluster::founded_with(Constants { voters: 5, ..Constants::DEFAULT }, 4);
    cluster.run_until("five voters", |it| it.voters(1) == [1, 2, 3, 4, 5]);
    cluster.start(6, None);
    cluster.run(20_000);
    let outdated = cluster.hosts[1].node.council().record().clone();
    let at = cluster.position(5);
    cluster.hosts[at].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run_until("host 6 votes", |it| it.voters(it.position(6)) == [1, 2, 3, 4, 6]);
    cluster.hosts.retain(|host| [3, 6].map(address).contains(&host.address));
    [3, 6].into_iter().for_each(|host| cluster.restart_host(host));
    let at = cluster.start(2, Some(&outdated));
    cluster.tell_of_end(at);
    cluster.restart_host(2);
    cluster.run_without_leader(15_000);
    let node = &cluster.hosts[cluster.position(2)].node;
    assert!(node.past().doubts_end && node.voter_counts(cluster.now)[0].live == 2);
    assert!(node.may_restore_claim(cluster.now));
    cluster.remove(cluster.position(6));
    cluster.run(30_000);
    assert!(!cluster.hosts[cluster.position(2)].node.may_restore_claim(cluster.now));
}

/// Host 1 misses that host 4, which runs the first release, replaces host 3. Only hosts 1 and 4 return.
#[test]
fn voter_that_abstains_counts_an_old_candidate_that_it_does_not_know_as_a_voter() {
    let mut cluster =
        Cluster { first_release: [4].into(), ..Cluster::new() }.found_with_the_claim(1_000);
    cluster.start(4, None);
    cluster.run(10_000);
    let outdated = cluster.hosts[0].disk.clone();
    cluster.hosts[2].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run_until("host 4 votes", |it| it.voters(it.position(4)) == [1, 2, 4]);
    cluster.hosts.retain(|host| host.address == address(4));
    cluster.restart_host(4);
    let at = cluster.start(1, outdated.as_ref());
    cluster.tell_of_end(at);
    cluster.restart_host(1);
    cluster.run_without_leader(15_000);
    let node = &cluster.hosts[cluster.position(1)].node;
    assert!(node.past().doubts_end && node.voter_counts(cluster.now)[0].live == 1);
    assert!(node.may_restore_claim(cluster.now));
    cluster.remove(cluster.position(4));
    cluster.run(30_000);
    assert!(!cluster.hosts[0].node.may_restore_claim(cluster.now));
}

#[test]
fn rules_for_unknown_voters_are_needed() {
    assert_needed(
        Rule::TellOfMajority,
        voter_that_abstains_learns_of_a_majority_with_a_voter_that_it_does_not_know,
    );
    assert_needed(
        Rule::CountNewerVoters,
        voter_that_abstains_counts_an_old_candidate_that_it_does_not_know_as_a_voter,
    );
}

/// The store does not answer while the voters are up.
#[test]
fn member_restores_no_claim_when_the_voters_that_abstain_are_gone() {
    let mut cluster = abstaining_beside_a_reader(2);
    cluster.hosts.retain(|host| host.address == address(4));
    assert!(cluster.hosts[0].node.may_restore_claim(cluster.now));
    cluster.run(3_000);
    assert!(!cluster.hosts[0].node.may_restore_claim(cluster.now));
}

/// The voters return while the store does not answer, and fail again during their inquiry.
#[test]
fn node_that_still_needs_the_claim_restores_none_when_most_voters_are_gone() {
    for host in [1, 4] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        cluster.start(4, None);
        cluster.run(10_000);
        (1..=4).for_each(|host| cluster.restart_host(host));
        cluster.hosts.iter_mut().for_each(|it| it.node.set_checks_end(true));
        let at = cluster.position(host);
        cluster.run_until("a check", |it| it.hosts[at].node.end_check_since().is_some());
        assert!(cluster.hosts[at].node.may_restore_claim(cluster.now));
        cluster.hosts.retain(|it| it.address == address(host));
        cluster.run(30_000);
        let node = &cluster.hosts[0].node;
        assert!(node.end_check_since().is_some() && !node.may_restore_claim(cluster.now));
    }
}

#[test]
fn voters_that_abstain_forget_their_council_if_the_end_check_of_a_member_does_not_find_it() {
    let mut cluster = abstaining_beside_a_reader(2);
    let (at, other) = (cluster.position(4), !cluster.cluster_id());
    let reader = &mut cluster.hosts[at].node;
    reader.note_claim_read_at(cluster.now);
    reader.note_founder_in_claim(other);
    reader.pass_end_check(cluster.now);
    cluster.run_without_leader(15_000);
    for host in [1, 2] {
        assert!(cluster.hosts[cluster.position(host)].node.council().ended().is_some());
    }
}
