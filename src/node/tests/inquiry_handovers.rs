//! Nodes leave, stop or give up their votes during an inquiry.

use super::old_elections::{is_elected, term, with_an_old_voter};
use super::*;
use crate::council::{Inquiry, Reading};

impl Cluster {
    /// All hosts restart, and only the first one may become a candidate.
    pub(super) fn restart_for_the_first_host(&mut self) {
        let hosts: List<u8> = self.hosts.iter().map(Host::number).collect();
        hosts.into_iter().for_each(|host| self.restart_host(host));
        for host in &mut self.hosts[1..] {
            let clocks = host.node.protocols.clocks(self.now);
            host.node.protocols.council.stop_leading(&clocks);
        }
    }

    /// The seed program of the host at this position runs for 10 s.
    fn run_while_seeking(&mut self, at: usize) {
        for _ in 0..100 {
            self.hosts[at].node.wait_for_seeds(self.now);
            self.run(100);
        }
    }
}

/// Host 1 is the only voter, and has just restarted. So it has the position 1, and the member has the position 0.
fn returning_only_voter() -> Cluster {
    let mut cluster = Cluster::founded_by_claimant();
    cluster.start(2, None);
    cluster.run(20_000);
    cluster.restart_host(1);
    cluster
}

/// Host 1 is the only voter, and returns while its seed program still runs. Host 2 runs the first release.
#[test]
fn elected_node_gives_its_vote_to_an_old_member_only_after_its_inquiry() {
    for leaves in [true, false] {
        let mut cluster = Cluster { first_release: [2].into(), ..Cluster::founded_by_claimant() };
        cluster.start(2, None);
        cluster.run(20_000);
        cluster.restart_host(1);
        let (old, at) = (cluster.position(2), cluster.position(1));
        let node = &mut cluster.hosts[at].node;
        if leaves {
            node.leave(cluster.now);
        } else {
            node.set_tags(cluster.now, "voter=never").unwrap();
        }
        cluster.run_while_seeking(at);
        assert_eq!(cluster.voters(at), [1]);
        cluster.run_until("the old member leads", |it| it.leader() == Some(old));
    }
}

/// A committed joint configuration would need the old member, which may go at any time.
#[test]
fn only_voter_with_a_slow_disk_does_not_depend_on_an_old_member_during_its_inquiry() {
    let mut cluster = Cluster { first_release: [2].into(), ..Cluster::founded_by_claimant() };
    cluster.start(2, None);
    cluster.run(20_000);
    cluster.restart_host(1);
    cluster.hosts[1].write_time = Duration::from_secs(2);
    cluster.hosts[1].node.leave(cluster.now);
    cluster.run_while_seeking(1);
    assert!(cluster.hosts[1].node.council().is_only_voter());
}

/// Host 1 has restarted with the old voter 2, and is elected.
#[test]
fn elected_node_transfers_its_leadership_to_an_old_voter_only_after_its_inquiry() {
    let mut cluster = with_an_old_voter();
    cluster.remove(2);
    [2, 1].into_iter().for_each(|host| cluster.restart_host(host));
    cluster.run_until("an election", |it| it.hosts[1].node.council().role() == Role::Leader);
    cluster.hosts[1].node.leave(cluster.now);
    cluster.run_while_seeking(1);
    assert!(!is_elected(&cluster));
    cluster.run_until("the old voter leads", |it| it.leader() == Some(0));
}

fn is_joint(host: &Host) -> bool {
    host.disk.as_ref().is_some_and(|it| it.state.configuration.is_joint())
}

/// The power has failed after the only voter had stored a joint configuration with the other member, which now has the
/// position 0.
fn restarted_in_a_handover(first_release: &[u8]) -> Cluster {
    let mut cluster =
        Cluster { first_release: first_release.to_vec(), ..Cluster::founded_by_claimant() };
    cluster.start(2, None);
    cluster.run(20_000);
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_millis(10));
    cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap();
    while !is_joint(&cluster.hosts[0]) {
        cluster.run(1);
    }
    [2, 1].into_iter().for_each(|host| cluster.restart_host(host));
    cluster
}

#[test]
fn only_reader_of_the_claim_completes_a_handover_only_after_its_reading() {
    let mut cluster = restarted_in_a_handover(&[]);
    cluster.hosts[1].node.set_checks_end(true);
    cluster.run_until("a check", |it| it.hosts[1].node.end_check_since().is_some());
    cluster.run(8_000);
    assert!(cluster.hosts.iter().all(is_joint));
    cluster.hosts[1].node.pass_end_check(cluster.now);
    cluster.run_until("the end of the change", |it| !is_joint(&it.hosts[0]));
}

#[test]
fn elected_node_completes_a_change_of_voters_only_after_its_inquiry() {
    let mut cluster = restarted_in_a_handover(&[2]);
    cluster.run_until("an election", |it| it.hosts[1].node.council().role() == Role::Leader);
    cluster.run_while_seeking(1);
    assert!(is_joint(&cluster.hosts[1]));
    cluster.run_until("the old member leads", |it| it.leader() == Some(0));
}

/// All three voters return and leave, and two members of this release stay.
#[test]
fn elected_node_replaces_voters_during_its_inquiry_if_no_old_node_gains_by_that() {
    for first_release in [&[][..], &[2, 3]] {
        let first_release = first_release.to_vec();
        let mut cluster = Cluster { first_release, ..Cluster::new() }.found_with_the_claim(1_000);
        [4, 5].into_iter().for_each(|host| _ = cluster.start(host, None));
        cluster.run(10_000);
        (1..=5).for_each(|host| cluster.restart_host(host));
        let elected =
            |it: &Cluster| it.hosts.iter().any(|it| it.node.council().role() == Role::Leader);
        cluster.run_until("an election", elected);
        cluster.hosts[..3].iter_mut().for_each(|host| host.node.leave(cluster.now));
        cluster.run_while_seeking(4);
        assert_eq!(cluster.leader(), None);
        assert!(cluster.voters(3).iter().all(|host| *host > 3), "{:?}", cluster.voters(3));
    }
}

/// Three voters and two more members return, except for the hosts that are `off`. Returns when host 1 is elected.
fn elected_after_a_power_cut(first_release: &[u8], off: &[u8]) -> Cluster {
    let first_release = first_release.to_vec();
    let mut cluster = Cluster { first_release, ..Cluster::new() }.found_with_the_claim(1_000);
    [4, 5].into_iter().for_each(|host| _ = cluster.start(host, None));
    cluster.run(10_000);
    cluster.hosts.retain(|host| !off.iter().any(|it| address(*it) == host.address));
    cluster.restart_for_the_first_host();
    cluster.run_until("an election", is_elected);
    cluster
}

#[test]
fn elected_node_chooses_fewer_voters_instead_of_old_ones_if_an_old_voter_leaves() {
    let mut cluster = elected_after_a_power_cut(&[2, 4, 5], &[3]);
    cluster.hosts[1].node.leave(cluster.now);
    cluster.run_while_seeking(0);
    assert_eq!(cluster.voters(0), [1]);
    cluster.run_until("more voters", |it| it.voters(0) == [1, 4, 5]);
}

/// An only voter would tolerate no failure.
#[test]
fn elected_node_keeps_its_voters_if_the_one_that_leaves_can_wait() {
    let mut cluster = elected_after_a_power_cut(&[2, 4, 5], &[]);
    cluster.hosts[2].node.leave(cluster.now);
    cluster.run_while_seeking(0);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
    cluster.run_until("another voter", |it| !it.voters(0).contains(&3));
    assert_eq!(cluster.voters(0).len(), 3);
}

/// Of five voters, three leave, and the one that stays beside the elected node runs the first release, like all other
/// members.
#[test]
fn elected_node_chooses_fewer_voters_if_its_quorum_needs_those_that_leave() {
    let mut cluster =
        Cluster { first_release: [2, 6, 7, 8].into(), ..Cluster::new() }.found_five_voters();
    (6..=8).for_each(|host| _ = cluster.start(host, None));
    cluster.run(10_000);
    cluster.restart_for_the_first_host();
    cluster.run_until("an election", is_elected);
    cluster.hosts[2..5].iter_mut().for_each(|host| host.node.leave(cluster.now));
    cluster.run_while_seeking(0);
    let voters = cluster.voters(0);
    assert!(voters.len() == 3 && voters.starts_with(&[1, 2]), "{voters:?}");
    cluster.hosts.drain(2..5);
    cluster.run_until("a leader", |it| it.leader().is_some());
}

/// Three voters and two more members have restarted. Host 1 is elected, and the store answers none of the `readers`.
fn elected_without_a_store(readers: &[usize]) -> Cluster {
    let mut cluster = Cluster::new().found_with_the_claim(1_000);
    [4, 5].into_iter().for_each(|host| _ = cluster.start(host, None));
    cluster.run(10_000);
    cluster.restart_for_the_first_host();
    readers.iter().for_each(|at| cluster.hosts[*at].node.set_checks_end(true));
    cluster.run_until("an election", is_elected);
    cluster
}

/// The cloud may kill them after 10 s.
#[test]
fn elected_node_removes_voters_that_leave_as_soon_as_the_claim_is_late() {
    for (leaving, stays) in [(1..3, 0), (0..2, 2)] {
        let mut cluster = elected_without_a_store(&[0, 1, 2, 3, 4]);
        cluster.hosts[leaving].iter_mut().for_each(|host| host.node.leave(cluster.now));
        let is_alone = |it: &Cluster| it.hosts[stays].node.council().is_only_voter();
        let ms = cluster.run_until("one voter", is_alone);
        assert!((2_500..5_000).contains(&ms) && cluster.leader().is_none(), "{ms}");
    }
}

/// If the voter were killed then, and the command of the member failed, the member would lead, whatever the claim says.
#[test]
fn only_voter_that_goes_waits_for_the_claim_before_it_hands_over() {
    for go in [Node::leave, Node::stop] {
        let mut cluster = returning_only_voter();
        cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
        cluster.run_until("a check", |it| it.hosts[1].node.end_check_since().is_some());
        go(&mut cluster.hosts[1].node, cluster.now);
        let ms = cluster.run_until("a new voter", |it| it.hosts[0].node.council().has_vote());
        assert!((9_000..12_000).contains(&ms), "{ms}");
    }
}

#[test]
fn elected_node_without_the_command_keeps_the_voters_that_read_the_claim() {
    let mut cluster = elected_without_a_store(&[1, 2]);
    cluster.run(1_000);
    cluster.hosts[1..3].iter_mut().for_each(|host| host.node.leave(cluster.now));
    cluster.run(7_000);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
    cluster.hosts[1..3].iter_mut().for_each(|host| host.node.pass_end_check(cluster.now));
    cluster.run_until("other voters", |it| it.voters(0) == [1, 4, 5]);
}

/// Only the seeds of a member are slow.
#[test]
fn elected_node_without_the_command_replaces_voters_that_have_read_the_claim() {
    let mut cluster = elected_without_a_store(&[1, 2]);
    cluster.hosts[1..3].iter_mut().for_each(|host| host.node.pass_end_check(cluster.now));
    cluster.hosts[1..3].iter_mut().for_each(|host| host.node.leave(cluster.now));
    cluster.run_while_seeking(4);
    assert!(cluster.voters(0) == [1, 4, 5] && cluster.leader().is_none());
}

#[test]
fn elected_node_whose_command_fails_keeps_the_voters_that_read_the_claim() {
    let mut cluster = elected_without_a_store(&[0, 1, 2]);
    cluster.hosts[0].node.fail_end_check();
    cluster.hosts[1..3].iter_mut().for_each(|host| host.node.leave(cluster.now));
    cluster.run(8_000);
    assert_eq!(cluster.hosts[0].node.council().record().state.configuration.voters().count(), 3);
}

#[test]
fn only_voter_that_goes_hands_over_as_soon_as_a_member_has_read_the_claim() {
    for go in [Node::leave, Node::stop] {
        let mut cluster = returning_only_voter();
        cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
        cluster.run_until("a check", |it| it.hosts[1].node.end_check_since().is_some());
        go(&mut cluster.hosts[1].node, cluster.now);
        cluster.run_until("its check", |it| it.hosts[0].node.end_check_since().is_some());
        cluster.hosts[0].node.pass_end_check(cluster.now);
        let ms = cluster.run_until("a new voter", |it| it.hosts[0].node.council().has_vote());
        assert!(ms < 2_000, "{ms}");
    }
}

/// The other two voters could lead without the reader in any case.
#[test]
fn elected_node_replaces_a_voter_although_the_only_reader_has_crashed() {
    let mut cluster = elected_without_a_store(&[1]);
    cluster.run(1_000);
    cluster.remove(1);
    cluster.hosts[1].node.leave(cluster.now);
    assert!(cluster.run_until("other voters", |it| !it.voters(0).contains(&3)) < 5_000);
}

/// The absent voter could not have led with the elected node, but a member with its vote could.
#[test]
fn elected_node_keeps_the_only_reader_in_each_quorum_while_a_voter_is_absent() {
    let mut cluster = elected_without_a_store(&[1]);
    cluster.remove(2);
    cluster.run(1_000);
    cluster.hosts[1].node.leave(cluster.now);
    cluster.run(7_000);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
}

/// The new election asks the slow store again.
#[test]
fn only_voter_that_has_risen_hands_over_without_a_second_reading() {
    let mut cluster = returning_only_voter();
    cluster.hosts[1].node.set_checks_end(true);
    cluster.hosts[1].node.handle_unix_time(cluster.now, 1_800_000_000_000);
    cluster.hosts[1].node.leave(cluster.now);
    cluster.run(2_500);
    let node = &mut cluster.hosts[1].node;
    let claim = node.council().mark().written_after_removal(node.council().record().cluster);
    node.handle_own_claim(cluster.now, claim);
    node.pass_end_check(cluster.now);
    let ms = cluster.run_until("host 2 is elected", is_elected);
    assert!(ms < 2_500 && term(&cluster, 0) > Term::at_unix_secs(1_800_000_000), "{ms}");
}

/// The datagram has waited in the socket during a pause.
#[test]
fn reading_that_is_told_at_the_start_of_an_inquiry_does_not_count() {
    let mut cluster = elected_without_a_store(&[1, 2]);
    let told = cluster.hosts[1].node.council().inquiry(cluster.now).unwrap();
    let protocols = &mut cluster.hosts[0].node.protocols;
    let clocks = protocols.clocks(cluster.now);
    protocols.council.handle_inquiry(&clocks, &Inquiry { reading: Reading::Done, ..told }, false);
    cluster.run(1_000);
    cluster.hosts[1..3].iter_mut().for_each(|host| host.node.leave(cluster.now));
    cluster.run(7_000);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
}

/// The commands of the only voter and of host 3 fail, and host 2 reads a removal.
#[test]
fn elected_node_rises_and_hands_over_without_a_reading_of_its_own() {
    let mut cluster = returning_only_voter();
    cluster.start(3, None);
    cluster.hosts[2].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
    cluster.hosts[1].node.handle_unix_time(cluster.now, 1_800_000_000_000);
    cluster.hosts[1].node.leave(cluster.now);
    cluster.run_until("a check", |it| it.hosts[0].node.end_check_since().is_some());
    let node = &mut cluster.hosts[0].node;
    let claim = node.council().mark().written_after_removal(node.council().record().cluster);
    node.handle_own_claim(cluster.now, claim);
    node.pass_end_check(cluster.now);
    let ms = cluster.run_until("host 2 is elected", is_elected);
    assert!(ms < 5_000 && term(&cluster, 0) > Term::at_unix_secs(1_800_000_000), "{ms}");
}

/// The only voter returns twice, and the seed program of the member runs all the time.
#[test]
fn member_that_is_still_seeking_waits_for_the_whole_next_inquiry() {
    let mut cluster = returning_only_voter();
    cluster.run_until("an inquiry", |it| it.hosts[0].node.inquires_since().is_some());
    cluster.hosts[1].cut = true;
    cluster.run_while_seeking(0);
    cluster.restart_host(1);
    cluster.hosts[1].node.leave(cluster.now);
    cluster.run_while_seeking(0);
    assert!(cluster.voters(0) == [2] && cluster.leader().is_none());
}

/// The seed programs of both nodes never end.
#[test]
fn member_that_takes_over_at_the_end_of_an_inquiry_opens_no_other_one() {
    for leaves_at in [146, 151] {
        let mut cluster = returning_only_voter();
        cluster.run_until("an inquiry", |it| it.hosts[0].node.inquires_since().is_some());
        for tick in 0..200 {
            cluster.hosts.iter_mut().for_each(|host| host.node.wait_for_seeds(cluster.now));
            cluster.run(100);
            if tick == leaves_at {
                assert_eq!(cluster.leader(), None);
                cluster.hosts[1].node.leave(cluster.now);
            }
            cluster.hosts.retain(|host| !host.node.has_left());
        }
        assert_eq!(cluster.leader(), Some(0));
    }
}

/// Of five voters, the three of this release leave. So does the elected node.
#[test]
fn elected_node_that_leaves_gives_the_votes_to_a_member_of_this_release() {
    let mut cluster =
        Cluster { first_release: [2, 3, 7, 8].into(), ..Cluster::new() }.found_five_voters();
    (6..=8).for_each(|host| _ = cluster.start(host, None));
    cluster.run(10_000);
    cluster.restart_for_the_first_host();
    cluster.run_until("an election", is_elected);
    cluster.restart_host(6);
    [0, 3, 4].into_iter().for_each(|at| cluster.hosts[at].node.leave(cluster.now));
    cluster.run_while_seeking(0);
    cluster.hosts.retain(|host| ![1, 4, 5].map(address).contains(&host.address));
    cluster.run_until("a leader", |it| it.leader().is_some());
}

#[test]
fn elected_node_that_must_not_vote_replaces_an_old_voter_although_its_transfer_has_to_wait() {
    let mut cluster = elected_after_a_power_cut(&[2, 3], &[]);
    cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.hosts[1].node.leave(cluster.now);
    cluster.run_while_seeking(0);
    assert!(!cluster.voters(0).contains(&2), "{:?}", cluster.voters(0));
}

/// The only voter returns, and a member of this release can take over at once.
#[test]
fn node_that_hands_over_stays_until_it_has_asked_its_seeds() {
    for leaves in [true, false] {
        let mut cluster = returning_only_voter();
        cluster.run_until("an inquiry", |it| it.hosts[1].node.inquires_since().is_some());
        let node = &mut cluster.hosts[1].node;
        node.wait_for_seeds(cluster.now);
        if leaves {
            node.leave(cluster.now)
        } else {
            node.stop(cluster.now)
        }
        cluster.run_while_seeking(1);
        let is_gone = |it: &Cluster| it.hosts[1].node.has_left() || it.hosts[1].node.may_stop();
        assert!(cluster.voters(0) == [2] && cluster.leader().is_none() && !is_gone(&cluster));
        assert!(cluster.run_until("the end of host 1", is_gone) < 4_000);
    }
}

/// Only a member without a vote can read the claim, and its store is slow.
#[test]
fn member_that_goes_stays_until_it_has_read_the_claim() {
    for leaves in [true, false] {
        let mut cluster = Cluster::founded_by_claimant();
        cluster.start(2, None);
        cluster.run(20_000);
        cluster.hosts[1].node.set_checks_end(true);
        cluster.restart_host(1);
        cluster.run_until("a check", |it| it.hosts[0].node.end_check_since().is_some());
        let node = &mut cluster.hosts[0].node;
        if leaves {
            node.leave(cluster.now)
        } else {
            node.stop(cluster.now)
        }
        cluster.run(8_000);
        let is_gone = |it: &Cluster| it.hosts[0].node.has_left() || it.hosts[0].node.may_stop();
        assert!(cluster.leader().is_none() && !is_gone(&cluster));
        cluster.hosts[0].node.pass_end_check(cluster.now);
        assert!(cluster.run_until("the end of host 2", is_gone) < 4_000);
    }
}

/// Only the returning voter can read the claim. It is told to leave before it has read the removal.
#[test]
fn elected_node_raises_its_term_after_a_removal_before_it_hands_over() {
    let mut cluster = returning_only_voter();
    cluster.hosts[1].node.set_checks_end(true);
    cluster.run_until("a check", |it| it.hosts[1].node.end_check_since().is_some());
    cluster.hosts[1].node.handle_unix_time(cluster.now, 1_800_000_000_000);
    cluster.hosts[1].node.leave(cluster.now);
    cluster.run(3_000);
    let node = &mut cluster.hosts[1].node;
    let claim = node.council().mark().written_after_removal(node.council().record().cluster);
    node.handle_own_claim(cluster.now, claim);
    node.pass_end_check(cluster.now);
    cluster.run_until("host 2 is elected", is_elected);
    assert!(term(&cluster, 0) > Term::at_unix_secs(1_800_000_000));
}

#[test]
fn rules_for_a_node_that_goes_during_an_inquiry_are_needed() {
    assert_needed(Rule::StayWhileSeeking, node_that_hands_over_stays_until_it_has_asked_its_seeds);
    assert_needed(Rule::StayWhileSeeking, member_that_goes_stays_until_it_has_read_the_claim);
    assert_needed(
        Rule::ChangeBeforeLateClaim,
        elected_node_removes_voters_that_leave_as_soon_as_the_claim_is_late,
    );
    assert_needed(
        Rule::ResumeInquiry,
        member_that_takes_over_at_the_end_of_an_inquiry_opens_no_other_one,
    );
    assert_needed(
        Rule::KeepReaderOfClaim,
        elected_node_without_the_command_keeps_the_voters_that_read_the_claim,
    );
    assert_needed(
        Rule::TakeAgeOfNextInquiry,
        member_that_is_still_seeking_waits_for_the_whole_next_inquiry,
    );
    assert_needed(
        Rule::KeepReaderOfClaim,
        only_reader_of_the_claim_completes_a_handover_only_after_its_reading,
    );
    assert_needed(
        Rule::ShareReading,
        only_voter_that_goes_hands_over_as_soon_as_a_member_has_read_the_claim,
    );
    assert_needed(
        Rule::RiseBeforeHandover,
        elected_node_raises_its_term_after_a_removal_before_it_hands_over,
    );
}

#[test]
fn rule_of_the_handover_is_needed() {
    for test in [
        elected_node_gives_its_vote_to_an_old_member_only_after_its_inquiry,
        elected_node_transfers_its_leadership_to_an_old_voter_only_after_its_inquiry,
        elected_node_completes_a_change_of_voters_only_after_its_inquiry,
    ] {
        assert_needed(Rule::InquireBeforeHandover, test);
    }
}
