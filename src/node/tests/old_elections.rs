//! A node of the first release leads only after an inquiry, and in a term of the present time.

use super::told_claims::tell_of_a_recovery;
use super::*;
use crate::council::ClaimMark;

/// Host 2 runs the first release. Host 1 can read the claim, and has missed a version. Both return, and host 3 is lost.
/// Afterwards, host 2 has the position 0, and host 1 has begun its inquiry.
fn returning_with_an_old_candidate() -> Cluster {
    return_with_an_old_candidate(with_an_old_voter())
}

pub(super) fn with_an_old_voter() -> Cluster {
    Cluster { first_release: [2].into(), ..Cluster::new() }.found_with_the_claim(1_000)
}

fn return_with_an_old_candidate(mut cluster: Cluster) -> Cluster {
    let off = cluster.remove(0);
    cluster.run(5_000);
    cluster.remove(cluster.position(3));
    cluster.hosts.push(off);
    [2, 1].into_iter().for_each(|host| cluster.restart_host(host));
    cluster.hosts[1].node.set_checks_end(true);
    cluster.run_until("an inquiry", |it| it.hosts[1].node.end_check_since().is_some());
    cluster
}

pub(super) fn is_elected(cluster: &Cluster) -> bool {
    cluster.hosts[0].node.council().role() == Role::Leader
}

impl Cluster {
    pub(super) fn found_five_voters(mut self) -> Self {
        self.start(1, None);
        let constants = Constants { voters: 5, ..Constants::DEFAULT };
        self.hosts[0].node.found_by_claim(self.now, constants).unwrap();
        (2..=5).for_each(|host| _ = self.start(host, None));
        self.run_until("five voters", |it| it.voters(1) == [1, 2, 3, 4, 5]);
        self.run(5_000);
        self
    }

    /// Runs until the first host is elected. If the `store_answers`, the second one reads the claim whenever it has to.
    fn ms_until_elected(&mut self, store_answers: bool) -> u64 {
        let elected = (0..60_000).find(|_| {
            if store_answers && self.hosts[1].node.end_check_since().is_some() {
                self.hosts[1].node.pass_end_check(self.now);
            }
            self.run(1);
            is_elected(self)
        });
        elected.expect("an election")
    }
}

#[test]
fn voter_elects_the_old_candidate_only_after_its_reading_or_the_time_for_that() {
    for store_answers in [true, false] {
        let mut cluster = returning_with_an_old_candidate();
        cluster.run(if store_answers { 2_000 } else { 8_000 });
        assert!(!is_elected(&cluster));
        if store_answers {
            cluster.hosts[1].node.pass_end_check(cluster.now);
        }
        let ms = cluster.ms_until_elected(store_answers);
        // The voter has missed a version, so it also withholds its vote for a fifth of the longest promise.
        let withheld = u64::from(Constants::DEFAULT.promise_ms) / 5;
        assert!(ms < if store_answers { 2_000 + withheld } else { 10_000 }, "{ms}");
    }
}

#[test]
fn rule_of_the_inquiry_is_needed() {
    assert_needed(
        Rule::InquireForOldCandidate,
        voter_elects_the_old_candidate_only_after_its_reading_or_the_time_for_that,
    );
}

/// An operator may have replaced the council during the break.
#[test]
fn voter_reads_the_claim_again_if_the_old_candidate_has_been_away() {
    let mut cluster = returning_with_an_old_candidate();
    cluster.hosts[1].node.pass_end_check(cluster.now);
    cluster.walls = [[1, 2]].into();
    cluster.run(16_000);
    cluster.walls.clear();
    cluster.run_until("a new inquiry", |it| it.hosts[1].node.end_check_since().is_some());
    assert!(!is_elected(&cluster));
}

/// Host 4 has the record that it had before it got the vote of host 3.
#[test]
fn node_that_does_not_know_of_its_vote_holds_the_inquiry_too() {
    let mut cluster = with_an_old_voter();
    let at = cluster.start(4, None);
    cluster.run(10_000);
    let outdated = cluster.hosts[at].disk.clone();
    cluster.hosts[2].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run_until("host 4 votes", |it| it.voters(1) == [1, 2, 4]);
    cluster.hosts.retain(|host| host.address == address(2));
    cluster.restart_host(2);
    let at = cluster.start(4, outdated.as_ref());
    cluster.hosts[at].node.set_checks_end(true);
    cluster.run(9_000);
    assert!(!is_elected(&cluster) && cluster.hosts[at].node.end_check_since().is_some());
    cluster.hosts[at].node.pass_end_check(cluster.now);
    cluster.ms_until_elected(true);
}

#[test]
fn voter_forgets_a_recovered_council_before_it_elects_the_old_candidate() {
    let mut cluster = returning_with_an_old_candidate();
    let node = &mut cluster.hosts[1].node;
    let Record { cluster: id, term, .. } = *node.council().record();
    let later = Term::from_token(term.token() + (1 << 40)).unwrap();
    node.handle_own_claim(cluster.now, ClaimMark::of(id | 5, later).written_into(id));
    assert!(node.council().ended().is_some());
}

/// A new machine has read the mark.
#[test]
fn voter_forgets_a_council_that_it_is_told_is_recovered_before_it_elects_the_old_candidate() {
    let mut cluster = returning_with_an_old_candidate();
    tell_of_a_recovery(&mut cluster, 1);
    for _ in 0..1_000 {
        cluster.run(100);
        assert!(!is_elected(&cluster));
    }
    tell_of_a_recovery(&mut cluster, 1);
    cluster.run_until("the end", |it| {
        assert!(!is_elected(it));
        it.hosts[1].node.council().ended().is_some()
    });
}

#[test]
fn old_candidate_is_elected_in_a_term_of_the_present_time_after_a_removal() {
    let mut cluster = returning_with_an_old_candidate();
    let unix_secs = 1_800_000_000;
    cluster
        .hosts
        .iter_mut()
        .for_each(|it| it.node.handle_unix_time(cluster.now, unix_secs * 1_000));
    cluster.run(1_000);
    let node = &mut cluster.hosts[1].node;
    let present = Term::at_unix_secs(unix_secs);
    let council = node.council();
    assert!(council.record().term < present);
    let claim = council.mark().written_after_removal(council.record().cluster);
    node.handle_own_claim(cluster.now, claim);
    node.pass_end_check(cluster.now);
    cluster.ms_until_elected(true);
    let term = cluster.hosts[0].node.council().record().term;
    assert!(term > present, "{term:?} {present:?}");
}

pub(super) fn term(cluster: &Cluster, at: usize) -> Term {
    cluster.hosts[at].node.council().record().term
}

/// Host 1 gets a slow disk, and its first vote comes too late. Runs until it enters a further term. Returns the term
/// that the candidate has given up.
fn run_until_the_second_vote(cluster: &mut Cluster) -> Term {
    cluster.hosts[1].write_time = Duration::from_secs(2);
    cluster.hosts[1].node.pass_end_check(cluster.now);
    let candidate = cluster.hosts[0].node.council().me().id;
    cluster.run_until("a vote", |it| it.hosts[1].node.council().record().voted_for == candidate);
    // Here a restart makes the candidate give the term up.
    cluster.restart_host(2);
    cluster.hosts.swap(0, 1);
    let first = term(cluster, 0);
    cluster.run_until("a second vote", |it| term(it, 1) > first);
    first
}

/// The first release gives a term up after one election timeout, and takes no vote that comes later.
#[test]
fn slow_voter_stores_its_vote_before_it_gives_the_old_candidate_a_pre_vote() {
    let mut cluster = returning_with_an_old_candidate();
    let first = run_until_the_second_vote(&mut cluster);
    assert_eq!(term(&cluster, 0), first);
    cluster.run_until("a candidate", |it| term(it, 0) > first);
    assert!(cluster.ms_until_elected(true) < 500);
}

/// Host 3 returns with an older version, and reaches only host 1, whose write does not end.
#[test]
fn slow_voter_keeps_the_term_of_its_early_vote_from_another_voter() {
    let cluster = with_an_old_voter();
    let outdated = cluster.hosts[2].disk.clone();
    let mut cluster = return_with_an_old_candidate(cluster);
    run_until_the_second_vote(&mut cluster);
    cluster.hosts[1].disk_hangs = true;
    cluster.walls = [[2, 3]].into();
    let at = cluster.start(3, outdated.as_ref());
    cluster.run_until("a request", |it| it.hosts[at].node.council().role() == Role::PreCandidate);
    cluster.run(3_000);
    assert!(term(&cluster, at) < term(&cluster, 1));
}

#[test]
fn rules_of_the_early_vote_are_needed() {
    assert_needed(
        Rule::VoteInAdvance,
        slow_voter_stores_its_vote_before_it_gives_the_old_candidate_a_pre_vote,
    );
    assert_needed(Rule::HideTerm, slow_voter_keeps_the_term_of_its_early_vote_from_another_voter);
}

#[test]
fn voter_goes_on_reading_the_claim_while_its_disk_delays_the_old_candidate() {
    let mut cluster = returning_with_an_old_candidate();
    cluster.hosts[1].disk_hangs = true;
    for _ in 0..8 {
        cluster.hosts[1].node.pass_end_check(cluster.now);
        let ms = cluster.run_until("a reading", |it| it.hosts[1].node.end_check_since().is_some());
        assert!(ms < 5_000, "{ms}");
    }
}

/// The disks may be from a backup.
#[test]
fn voter_that_has_restarted_takes_the_time_as_the_number_of_its_term_for_the_old_candidate() {
    let mut cluster = returning_with_an_old_candidate();
    cluster.walls = [[1, 2]].into();
    cluster.hosts[1].node.handle_unix_time(cluster.now, 1_800_000_000_000);
    cluster.run(16_000);
    cluster.walls.clear();
    cluster.ms_until_elected(true);
    assert!(cluster.hosts[0].node.council().record().term.number() >= 1_800_000_000);
}

/// Three founders on a list. Host 1 runs the first release, has the least id and a fast disk, and knows no time.
fn founding_with_an_old_node(write_ms: u64) -> Cluster {
    let mut cluster = Cluster { first_release: [1].into(), ..Cluster::new() };
    for host in 1..=3 {
        cluster.id = Some(u64::from(host) << 40);
        let at = cluster.start(host, None);
        let Host { node, write_time, .. } = &mut cluster.hosts[at];
        if host != 1 {
            node.handle_unix_time(cluster.now, 1_800_000_000_000);
            *write_time = Duration::from_millis(write_ms);
        }
        node.found_with(cluster.now, &[1, 2, 3].map(address), Constants::DEFAULT).unwrap();
    }
    cluster
}

#[test]
fn other_founder_on_a_list_is_elected_instead_of_the_old_one() {
    for write_ms in [0, 200, 2_000] {
        let mut cluster = founding_with_an_old_node(write_ms);
        let ms = cluster.run_until("a leader", |it| it.leader().is_some());
        assert!(
            ms < 5_000 + 5 * write_ms && cluster.leader() == Some(1),
            "{write_ms} ms a write: {ms} ms"
        );
        assert!(term(&cluster, 1) >= Term::at_unix_secs(1_800_000_000));
    }
}

#[test]
fn old_founder_that_alone_reaches_all_is_elected_in_a_term_of_the_present_time() {
    for write_ms in [0, 2_000] {
        let mut cluster = founding_with_an_old_node(write_ms);
        cluster.run(500);
        cluster.walls = [[2, 3]].into();
        let ms = cluster.run_until("a leader", |it| it.leader() == Some(0));
        assert!(ms < 15_000 + 5 * write_ms, "{write_ms} ms a write: {ms} ms");
        assert!(term(&cluster, 0) > Term::at_unix_secs(1_800_000_000));
    }
}

/// Of five voters, host 2 runs the first release. It reaches hosts 3 and 4, which have slow disks, and do not reach
/// each other. The other two are lost, and the three restart.
fn returning_around_an_old_voter() -> Cluster {
    let mut cluster = five_voters_with_an_old_one();
    cluster.hosts.retain(|host| [2, 3, 4].map(address).contains(&host.address));
    cluster.walls = [[3, 4]].into();
    (2..=4).for_each(|host| cluster.restart_host(host));
    cluster.hosts[1..].iter_mut().for_each(|host| host.write_time = Duration::from_secs(2));
    cluster
}

fn five_voters_with_an_old_one() -> Cluster {
    Cluster { first_release: [2].into(), ..Cluster::new() }.found_five_voters()
}

#[test]
fn voters_that_reach_no_quorum_store_their_votes_in_advance_for_the_old_candidate() {
    let mut cluster = returning_around_an_old_voter();
    let has_stored = |it: &Cluster, at: usize| {
        let candidate = it.hosts[0].node.council().me().id;
        it.hosts[at].disk.as_ref().is_some_and(|disk| disk.voted_for == candidate)
    };
    cluster.run_until("two votes", |it| has_stored(it, 1) && has_stored(it, 2));
    // The first release has given the term up by now. Here a restart does that.
    cluster.restart_host(2);
    cluster.hosts.rotate_right(1);
    let first = term(&cluster, 0);
    let ms = cluster.run_until("a candidate", |it| term(it, 0) > first);
    assert!(ms < 15_000, "a hold would last for 22.5 s: {ms} ms");
    assert!(cluster.ms_until_elected(true) < 500);
}

/// The leader is lost, and hosts 3 and 4 do not reach each other. With host 5, whose disk has failed, each of them
/// would reach a quorum. The old voter starts no election here, so that host 3 goes on asking.
#[test]
fn voter_does_not_count_on_one_whose_disk_has_failed() {
    let mut cluster = five_voters_with_an_old_one();
    cluster.remove(0);
    cluster.walls = [[3, 4]].into();
    cluster.hosts[3].disk_hangs = true;
    for at in [0, 2] {
        let protocols = &mut cluster.hosts[at].node.protocols;
        protocols.council.stop_leading(&protocols.clocks(cluster.now));
    }
    let old = cluster.hosts[0].node.council().me().id;
    let needs_old = |it: &Cluster| {
        let council = it.hosts[1].node.council();
        council.needs_old_candidate(old, council.record().state.id)
    };
    let ms = cluster.run_until("host 3 needs the old voter", needs_old);
    // The stall begins within a lease, and host 3 then misses the answers for two leases.
    let lease = u64::from(Constants::DEFAULT.lease_ms);
    assert!((10_000..11_000 + 3 * lease).contains(&ms), "{ms}");
}

/// The leader is lost, and the requests of host 3 do not reach the old voter for 13 s. Host 3 can win after that.
#[test]
fn voter_whose_requests_were_lost_holds_the_old_candidate_back_again() {
    let mut cluster = with_an_old_voter();
    cluster.remove(0);
    cluster.walls = [[2, 3]].into();
    cluster.hosts[1].write_time = Duration::from_secs(2);
    cluster.run(13_000);
    cluster.walls.clear();
    cluster.run_until("a leader", |it| it.leader().is_some());
    assert_eq!(cluster.leader(), Some(1));
}

#[test]
fn rules_for_an_old_node_that_alone_can_win_are_needed() {
    assert_needed(
        Rule::RaiseOldFounder,
        old_founder_that_alone_reaches_all_is_elected_in_a_term_of_the_present_time,
    );
    assert_needed(
        Rule::HelpOldCandidate,
        voters_that_reach_no_quorum_store_their_votes_in_advance_for_the_old_candidate,
    );
    assert_needed(Rule::AbsentWithoutDisk, voter_does_not_count_on_one_whose_disk_has_failed);
}

#[test]
fn voter_that_is_reached_only_through_others_has_not_lost_its_vote() {
    let mut cluster = returning_around_an_old_voter();
    cluster.run(5_000);
    let node = &cluster.hosts[1].node;
    let voters = node.voters(cluster.now);
    let other = voters.iter().find(|it| it.address == address(4)).unwrap();
    assert!(other.state.is_some_and(crate::State::is_live) && !other.is_live);
    assert!(!node.has_lost_vote(other));
}
