//! When all nodes leave, the last one ends the council. Then new nodes can found another council. The section "Ending"
//! of `docs/council.md` has the steps, and explains the founding claim.

use super::*;
use crate::council::EndedCouncil;

/// The id of a node that may hold the founding claim.
pub(super) const CLAIMANT: u64 = crate::node_id(0x1234_5678_9abc_def0, false);

impl Cluster {
    /// Host 1 founds a council. It has the id [`CLAIMANT`].
    pub(super) fn founded_by_claimant() -> Self {
        let mut cluster = Self { id: Some(CLAIMANT), ..Self::new() };
        cluster.start(1, None);
        cluster.found_at_once(0);
        cluster.id = None;
        cluster
    }

    /// All nodes leave. Returns the last one, and the council that it can end.
    pub(super) fn leave_all(&mut self) -> (usize, EndedCouncil) {
        let now = self.now;
        for host in &mut self.hosts {
            host.node.set_ends_council(true);
            host.node.leave(now);
        }
        let ms = self.run_until("a node is the last one", |cluster| cluster.last().is_some());
        assert!(ms <= 4_500, "{ms} ms");
        self.last().unwrap()
    }

    fn last(&self) -> Option<(usize, EndedCouncil)> {
        let last = |(at, host): (usize, &Host)| Some(at).zip(host.node.last_of_council(self.now));
        self.hosts.iter().enumerate().find_map(last)
    }

    pub(super) fn end_council(&mut self, last: usize) {
        let now = self.now;
        assert!(self.hosts[last].node.end_council(now));
    }

    /// Lets a node found the next council, as if it had read `ended` in the founding claim.
    pub(super) fn found_after(&mut self, at: usize, ended: EndedCouncil) {
        let now = self.now;
        self.hosts[at].node.note_ended_council(now, ended, 0);
        self.found_at_once(at);
        self.run_until("a leader", |cluster| cluster.leader() == Some(at));
    }
}

pub(super) fn three_voters() -> Cluster {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    assert_eq!(cluster.voters(0).len(), 3);
    cluster
}

#[test]
fn last_node_leaves_after_its_driver_has_given_the_founding_claim_back() {
    let mut cluster = three_voters();
    let (last, ended) = cluster.leave_all();
    cluster.run(5_000);
    assert_eq!(cluster.leader(), Some(last));
    cluster.end_council(last);
    assert_eq!(
        cluster.hosts[last].node.ended_council(cluster.now),
        None,
        "the end is not on the disk yet"
    );
    cluster.run(5_000);
    assert_eq!(cluster.leader(), None);
    assert_eq!(cluster.hosts[last].node.ended_council(cluster.now), Some(ended));
    assert!(!cluster.hosts[last].node.has_left());
    // This tells the node that its driver has given the founding claim back.
    cluster.hosts[last].node.set_ends_council(false);
    cluster.run(100);
    assert!(cluster.hosts.iter().all(|host| host.node.has_left()));
    // The next founder has no Unix time. It knows the last term only from `ended`.
    let mut next = Cluster::new();
    next.start(1, None);
    next.found_after(0, ended);
    assert!(next.hosts[0].node.leader(next.now, None).term > ended.term);
}

/// A client relies on the last leader for most of a long lease. Until then, the driver must not change the founding
/// claim, so the node waits for longer than usual.
#[test]
fn last_node_waits_for_the_end_of_a_long_client_lease() {
    [60_000, 1_000].into_iter().for_each(end_after_a_long_client_lease);
}

/// The council has this lease at its end.
fn end_after_a_long_client_lease(lease_ms: u32) {
    let mut cluster = Cluster::new();
    cluster.start(1, None);
    let now = cluster.now;
    cluster.hosts[0].node.found_by_claim(now, Constants::of_lease(60_000)).unwrap();
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    let (node, now) = (&mut cluster.hosts[0].node, cluster.now);
    node.grant_client_lease(now, None, 52_000).expect("it leads");
    let constants = Constants { promise_ms: 90_000, ..Constants::of_lease(lease_ms) };
    node.protocols.council.change_constants(&node.protocols.clocks(now), constants).unwrap();
    cluster.run(100);
    cluster.leave_all();
    cluster.end_council(0);
    cluster.run(45_000);
    assert_eq!(cluster.hosts[0].node.ended_council(cluster.now), None);
    cluster.run(10_000);
    assert!(cluster.hosts[0].node.ended_council(cluster.now).is_some());
    assert!(!cluster.hosts[0].node.has_left());
    cluster.run(126_000);
    assert!(cluster.hosts[0].node.has_left());
}

/// The disks stall during the handover, and again while the last node stores the end.
#[test]
fn stalled_disks_do_not_use_up_the_time_of_the_last_node() {
    let mut cluster = three_voters();
    let stall = |cluster: &mut Cluster| {
        cluster.hosts.iter_mut().for_each(|host| host.disk_hangs = true);
        cluster.run(35_000);
        cluster.hosts.iter_mut().for_each(|host| host.disk_hangs = false);
        cluster.run(15_000);
    };
    for host in &mut cluster.hosts {
        host.node.set_ends_council(true);
        host.node.leave(cluster.now);
    }
    stall(&mut cluster);
    let (last, ended) = cluster.last().expect("the last node waits for its driver");
    cluster.end_council(last);
    stall(&mut cluster);
    let node = &cluster.hosts[last].node;
    assert!(node.ended_council(cluster.now) == Some(ended) && !node.has_left());
    cluster.run(85_000);
    assert!(cluster.hosts[last].node.has_left());
}

/// The driver of one member cannot reach the store, so that member stays for all its time.
#[test]
fn last_node_outlasts_a_member_that_leaves_slowly() {
    let mut cluster = three_voters();
    let slow = (cluster.leader().unwrap() + 1) % 3;
    for (at, host) in cluster.hosts.iter_mut().enumerate() {
        host.node.set_ends_council(true);
        host.node.set_holds_unused_claim(at == slow);
        host.node.leave(cluster.now);
    }
    cluster.run(25_000);
    assert!(cluster.last().is_none());
    cluster.run(20_000);
    assert!(cluster.hosts[slow].node.has_left() && cluster.last().is_some());
    cluster.run(136_000);
    assert!(cluster.hosts.iter().all(|host| host.node.has_left()));
}

#[test]
fn last_node_has_time_for_the_store_if_its_successor_fails_late() {
    let mut cluster = Cluster::founded(1);
    cluster.run(10_000);
    cluster.hosts[1].disk_hangs = true;
    cluster.hosts[0].node.set_ends_council(true);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run(45_000);
    cluster.remove(1);
    cluster.run(100_000);
    assert!(cluster.last().is_some());
}

/// The outage begins before the leave, and the driver does not reach the store either.
#[test]
fn only_voter_hands_over_after_an_outage() {
    for has_claim in [false, true] {
        let mut cluster = Cluster::founded(1);
        cluster.run(10_000);
        cluster.hosts[0].cut = true;
        cluster.run(20_000);
        cluster.hosts[0].node.set_ends_council(has_claim);
        cluster.hosts[0].node.leave(cluster.now);
        cluster.run(100_000);
        cluster.hosts[0].cut = false;
        cluster.run_until("the member leads", |it| it.leader() == Some(1));
    }
}

#[test]
fn pause_does_not_use_up_the_time_of_the_last_node() {
    let mut cluster = three_voters();
    let (last, _) = cluster.leave_all();
    cluster.now += Duration::from_secs(33);
    cluster.run(15_000);
    assert_eq!(cluster.last().map(|(at, _)| at), Some(last));
}

/// After a disruption, as after a restart, the node waits for the longest promise before it leads.
#[test]
fn last_node_waits_for_earlier_leases_if_they_end_in_time() {
    for (promise_ms, is_in_time) in [(60_000, true), (300_000, false)] {
        let mut cluster = Cluster::new();
        cluster.start(1, None);
        let (now, constants) = (cluster.now, Constants { promise_ms, ..Constants::DEFAULT });
        cluster.hosts[0].node.found_by_claim(now, constants).unwrap();
        cluster.run(promise_ms.into());
        cluster.run_until("a leader", |cluster| cluster.leader().is_some());
        let (node, now) = (&mut cluster.hosts[0].node, cluster.now);
        node.handle_disruption(now, None);
        node.set_ends_council(true);
        node.leave(now);
        cluster.run(40_000);
        assert!(!cluster.hosts[0].node.has_left());
        cluster.run(35_000);
        assert_eq!(cluster.hosts[0].node.last_of_council(cluster.now).is_some(), is_in_time);
        cluster.run(106_000);
        assert!(cluster.hosts[0].node.has_left());
    }
}

/// The upper part of a lock's token is called its block (rule 9 of `docs/locks.md`). A new council normally takes its
/// first block from the Unix time. Here, the next founder has no Unix time, but the founding claim tells it the last
/// block.
#[test]
fn tokens_of_locks_rise_after_the_end_of_a_council() {
    let mut cluster = three_voters();
    let (_, ended) = cluster.leave_all();
    let before = cluster.lock_block();
    let mut next = Cluster::new();
    next.start(1, None);
    next.found_after(0, ended);
    assert!(next.lock_block() > before, "{} after {before}", next.lock_block());
}

/// A term consists of a generation and a number. The tokens of locks depend on the number, so it must rise from one
/// council to the next.
///
/// Here, the clock of the next founder is ten minutes behind. The term that this clock gives has a later generation
/// than the last term of the ended council, but a lower number.
#[test]
fn tokens_of_locks_rise_after_the_end_of_a_council_if_the_next_clock_is_behind() {
    /// The Unix time at which a generation begins, in seconds.
    const GENERATION_START: u64 = 3_434 << 19;
    // The ended council was founded 1 s before `GENERATION_START`, and its voters restarted 1,000 s later. The next
    // election raised the number of the term to the Unix time, but kept the generation.
    let last = Term::at_unix_secs(GENERATION_START - 1).token() + 1_000;
    let ended = EndedCouncil { cluster: 77 << 32, term: Term::from_token(last).unwrap() };
    let now = Instant::from_micros((GENERATION_START + 400) * 1_000_000);
    let mut next = Cluster { now, ..Cluster::new() };
    next.start(1, None);
    next.found_after(0, ended);
    assert!(next.token(0) > last);
    assert!(
        next.lock_block() > ended.term.number(),
        "{} after {}",
        next.lock_block(),
        ended.term.number()
    );
}

#[test]
fn last_node_leaves_within_3_minutes_if_its_driver_does_not_end_the_council() {
    let mut cluster = three_voters();
    let (last, _) = cluster.leave_all();
    cluster.run(150_000);
    let ms = cluster.run_until("the node has left", |cluster| cluster.hosts[last].node.has_left());
    assert!((20_000..=30_000).contains(&ms), "{ms} ms");
}

#[test]
fn member_knows_the_first_half_of_the_id_that_the_founding_claim_named() {
    let mut cluster = Cluster::founded_by_claimant();
    let member = cluster.start(2, None);
    assert_eq!(cluster.hosts[member].node.council().claimant(), None);
    cluster.run(10_000);
    assert_eq!(cluster.hosts[member].node.council().claimant(), Some(0x9234_5678_0000_0000));
}

/// The founding claim may name a node that is about to leave. Then the node founds the council first, because other
/// nodes wait for it. Here, the council has no other member, so the node also ends it.
#[test]
fn node_without_a_council_leaves_when_its_driver_knows_the_founding_claim() {
    for is_founder in [false, true] {
        let mut cluster = Cluster::new();
        cluster.start(1, None);
        let now = cluster.now;
        let node = &mut cluster.hosts[0].node;
        // No node has this address.
        node.join(now, address(2)).unwrap();
        node.set_ends_council(true);
        node.leave(now);
        cluster.run(3_000);
        assert!(cluster.hosts[0].node.may_leave_as_founder() && !cluster.hosts[0].node.has_left());
        if is_founder {
            cluster.found_at_once(0);
            cluster.run_until("the founder is the last node", |cluster| cluster.last().is_some());
            cluster.end_council(0);
        }
        cluster.hosts[0].node.set_ends_council(false);
        cluster.run(100);
        assert!(cluster.hosts[0].node.has_left());
    }
}

#[test]
fn only_voter_that_leaves_right_after_its_restart_ends_the_council() {
    let mut cluster = Cluster::founded(0);
    cluster.run(10_000);
    let record = cluster.remove(0).disk;
    cluster.start(1, record.as_ref());
    let (last, _) = cluster.leave_all();
    cluster.end_council(last);
}

/// Two of three voters are lost, and somebody has removed the founding claim. The next holder of the claim does not
/// wait for them, unless the founder of the lost council never held a claim.
#[test]
fn holder_of_a_new_claim_founds_a_council_although_a_voter_remembers_a_lost_one() {
    for is_of_claimant in [true, false] {
        let mut lost =
            if is_of_claimant { Cluster::founded_by_claimant() } else { Cluster::founded(0) };
        lost.start(2, None);
        lost.start(3, None);
        lost.run(10_000);
        assert_eq!(lost.voters(0).len(), 3);
        let mut cluster = Cluster { id: Some(!CLAIMANT | 1 << 63), ..Cluster::new() };
        cluster.start(3, lost.hosts[2].disk.as_ref());
        let founder = cluster.start_with_claim(11);
        cluster.run(20_000);
        assert_eq!(cluster.hosts[founder].node.remembering_member(), Some(address(3)));
        cluster.found_at_once(founder);
        cluster.run(20_000);
        assert_eq!(cluster.leader(), is_of_claimant.then_some(founder));
    }
}

/// The node that leaves cannot reach the other member. An operator may have recovered the council on that member.
#[test]
fn last_node_tells_its_driver_that_it_may_be_cut_off() {
    let mut cluster = Cluster::founded(1);
    cluster.run(10_000);
    assert!(!cluster.hosts[0].node.may_be_cut_off());
    cluster.hosts[1].cut = true;
    cluster.run(20_000);
    assert_eq!((cluster.leader(), cluster.voters(0)), (Some(0), [1].into()));
    let mut record = cluster.hosts[0].disk.clone();
    for restarts in [false, true] {
        if restarts {
            // After its restart, the node does not remember that the other member has failed.
            cluster = Cluster::new();
            cluster.start(1, record.take().as_ref());
            let now = cluster.now;
            cluster.hosts[0].node.join(now, address(2)).unwrap();
            cluster.run(10_000);
            assert_eq!(cluster.leader(), Some(0));
        }
        let now = cluster.now;
        let node = &mut cluster.hosts[0].node;
        node.set_ends_council(true);
        node.leave(now);
        assert!(node.last_of_council(now).is_some() && node.may_be_cut_off());
        // The driver keeps the founding claim.
        node.set_ends_council(false);
        // It waits for 3 minutes if it knows the member, and for 30 s if it only misses a seed.
        cluster.run(if restarts { 0 } else { 150_000 });
        let ms = cluster.run_until("it has left", |cluster| cluster.hosts[0].node.has_left());
        assert!((30_000..31_000).contains(&ms), "it waits for the member to return: {ms} ms");
    }
}

/// The only voter and its successor leave almost at once. The datagrams of the voter are lost for a moment, or for
/// longer than its lease.
#[test]
fn one_of_two_nodes_ends_the_council_although_the_last_version_is_lost() {
    for (delay_ms, outage_ms) in (0..40).step_by(2).flat_map(|it| [(it, 15), (it, 10_000)]) {
        let mut cluster = Cluster::founded(1);
        cluster.run(10_000);
        for host in &mut cluster.hosts {
            host.node.set_ends_council(true);
            host.write_time = Duration::from_millis(10);
        }
        cluster.hosts[0].node.leave(cluster.now);
        cluster.run(delay_ms);
        cluster.hosts[1].node.leave(cluster.now);
        let has_removed_itself = |it: &Cluster| it.hosts[0].node.council().may_still_have_vote();
        let is_joint =
            |it: &Cluster| it.hosts[1].node.council().record().state.configuration.is_joint();
        cluster.run_until("the joint version", |it| is_joint(it) || it.last().is_some());
        if is_joint(&cluster) {
            cluster.broken_ways.push([1, 2]);
            cluster.run_until("the last version", has_removed_itself);
            cluster.run(outage_ms);
            cluster.broken_ways.clear();
        }
        cluster.run_until("the last node", |it| it.last().is_some());
    }
}

#[test]
fn mutant_that_leaves_before_its_removal_is_committed_is_found() {
    assert_needed(
        Rule::CommitOwnRemoval,
        one_of_two_nodes_ends_the_council_although_the_last_version_is_lost,
    );
}

/// The members have the tag `voter=never`, and cannot read the claim.
#[test]
fn last_voter_ends_the_council_beside_members_that_never_vote_and_tells_them() {
    let mut cluster = Cluster::founded_by_claimant();
    for host in 2..=15 {
        let at = cluster.start(host, None);
        cluster.hosts[at].node.set_tags(cluster.now, "voter=never").unwrap();
    }
    cluster.run(20_000);
    cluster.hosts[0].node.set_ends_council(true);
    cluster.hosts[0].node.leave(cluster.now);
    assert!(cluster.run_until("the last node", |it| it.last().is_some()) < 1_000);
    let (_, ended) = cluster.last().unwrap();
    let knowing = |it: &Cluster| {
        it.hosts.iter().filter(|it| it.node.council().ended() == Some(ended)).count()
    };
    // Until the disk has the end, a power cut would bring the council back.
    cluster.hosts[0].disk_hangs = true;
    cluster.end_council(0);
    cluster.hosts[0].node.tell_members_of_end(cluster.now);
    cluster.run(1_000);
    assert_eq!(knowing(&cluster), 1);
    cluster.hosts[0].disk_hangs = false;
    cluster.run(1_000);
    cluster.hosts[0].node.tell_members_of_end(cluster.now);
    cluster.run(1);
    assert_eq!(knowing(&cluster), 15);
    cluster.remove(0);
    let founder = cluster.start(1, None);
    cluster.found_after(founder, ended);
    cluster.run(20_000);
    let next = cluster.hosts[founder].node.council().record().cluster;
    assert!(cluster.hosts.iter().all(|it| it.node.announcement().cluster == next));
}

/// The other member runs the first release, and cannot take over. It leaves later than the voter, or stays.
#[test]
fn last_voter_waits_for_an_old_member_that_never_votes_and_ends_the_council_only_if_it_leaves() {
    for leaves in [true, false] {
        let mut cluster = Cluster { first_release: [2].into(), ..Cluster::founded_by_claimant() };
        cluster.start(2, None);
        cluster.hosts[1].node.set_tags(cluster.now, "voter=never").unwrap();
        cluster.run(10_000);
        cluster.hosts[0].node.set_ends_council(true);
        cluster.hosts[0].node.leave(cluster.now);
        cluster.run(170_000);
        if leaves {
            cluster.hosts[1].node.leave(cluster.now);
        }
        cluster.run_until("the voter is the last node, or has left", |cluster| {
            cluster.last().is_some() || cluster.hosts[0].node.has_left()
        });
        assert_eq!(cluster.last().is_some(), leaves);
    }
}

/// The founder has restarted before it stored its council. A member has told it of the ended one since then.
#[test]
fn founder_keeps_the_id_in_the_claim_when_it_forgets_the_ended_council() {
    let mut cluster = Cluster::founded_by_claimant();
    let founder = cluster.start(2, None);
    cluster.run(10_000);
    let Announcement { cluster: old, id, .. } = *cluster.hosts[founder].node.announcement();
    cluster.remove(0);
    cluster.run(20_000);
    let node = &mut cluster.hosts[0].node;
    let own = node.id().unwrap();
    assert!(node.note_ended_council(
        cluster.now,
        EndedCouncil { cluster: old, term: id.term },
        own.get()
    ));
    assert_eq!((node.id(), node.knows_council()), (Some(own), false));
}

/// A node that stops, and does not leave, will come back with its disk.
#[test]
fn last_node_that_only_stops_keeps_its_council() {
    let mut cluster = Cluster::founded(0);
    cluster.run(1_000);
    let now = cluster.now;
    let node = &mut cluster.hosts[0].node;
    node.set_ends_council(true);
    node.stop(now);
    assert!(node.last_of_council(now).is_none() && !node.end_council(now));
    assert!(node.may_stop());
}

#[test]
fn node_that_joins_before_the_council_ends_takes_over_from_the_last_one() {
    let mut cluster = three_voters();
    let (last, _) = cluster.leave_all();
    let (now, seed) = (cluster.now, cluster.hosts[last].address);
    let new = cluster.start(9, None);
    cluster.hosts[new].node.join(now, seed).unwrap();
    cluster.run_until("the new node leads", |cluster| cluster.leader() == Some(new));
    assert!(!cluster.hosts[last].node.end_council(now));
    cluster.run_until("the last one has left", |cluster| cluster.hosts[last].node.has_left());
    assert_eq!(cluster.leader(), Some(new));
}

#[test]
fn driver_learns_that_the_council_has_ended_only_when_all_client_leases_are_over() {
    let mut cluster = three_voters();
    let (last, _) = cluster.leave_all();
    let now = cluster.now;
    assert!(cluster.hosts[last].node.grant_client_lease(now, None, 1_200).is_some());
    cluster.end_council(last);
    let ended = |cluster: &Cluster| cluster.hosts[last].node.ended_council(cluster.now).is_some();
    let ms = cluster.run_until("the client lease is over", ended);
    assert!((1_199..=1_201).contains(&ms), "{ms} ms");
}

/// The process of the `last` node ends before the driver has given the founding claim back, and starts again.
fn end_and_restart(mut cluster: Cluster, last: usize) -> Cluster {
    cluster.end_council(last);
    cluster.deliver_datagrams();
    let host = cluster.remove(last);
    let mut next = Cluster { now: cluster.now, ..Cluster::new() };
    next.start(host.number(), host.disk.as_ref());
    next
}

#[test]
fn last_node_that_restarts_knows_that_its_council_has_ended() {
    let mut cluster = three_voters();
    let (last, ended) = cluster.leave_all();
    let id = cluster.hosts[last].node.id();
    let mut next = end_and_restart(cluster, last);
    assert_ne!(next.hosts[0].node.id(), id, "with the same id, the node could vote twice");
    assert_eq!(next.hosts[0].node.council().ended(), Some(ended));
    // The node has forgotten its client leases. None of them is longer than `promise_ms`, so the node waits that long.
    let ms = next
        .run_until("the wait is over", |next| next.hosts[0].node.ended_council(next.now).is_some());
    assert!((3_000..=3_001).contains(&ms), "{ms} ms");
    next.found_after(0, ended);
}

#[test]
fn last_node_has_its_whole_time_after_a_restart() {
    let mut cluster = three_voters();
    let (last, _) = cluster.leave_all();
    let mut next = end_and_restart(cluster, last);
    next.hosts[0].node.set_ends_council(true);
    next.hosts[0].node.leave(next.now);
    next.run(179_000);
    assert!(next.hosts[0].node.may_leave_as_founder());
    next.run(2_000);
    assert!(next.hosts[0].node.has_left());
}

/// All this happens before the periodic tasks of the node notice that the founding is complete.
#[test]
fn founder_that_ends_its_council_at_once_does_not_found_it_again() {
    let mut cluster = Cluster { id: Some(CLAIMANT), ..Cluster::new() };
    cluster.start(1, None);
    cluster.hosts[0].node.set_ends_council(true);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.found_at_once(0);
    cluster.run(1);
    assert!(cluster.hosts[0].node.end_council(cluster.now));
    cluster.run(3_000);
    assert!(!cluster.hosts[0].node.council().has_council());
}

/// The last node may keep the founding claim while a member has failed. So a member that leaves must not seem to have
/// failed.
#[test]
fn member_that_is_paused_while_it_leaves_does_not_stay_failed() {
    for (others, pause_after_ms) in [(1, 0), (2, 0), (2, 150), (3, 150)] {
        let mut cluster = Cluster::founded(others);
        cluster.run(10_000);
        let last = usize::from(others);
        cluster.hosts[last].node.leave(cluster.now);
        cluster.run(pause_after_ms);
        let paused = cluster.remove(last);
        cluster.run(30_000);
        cluster.hosts.push(paused);
        cluster.run_until("the node has left", |cluster| cluster.hosts[last].node.has_left());
        cluster.remove(last);
        cluster.run(10_000);
        let members = cluster.hosts[0].node.status();
        assert_eq!((members.failed, members.left), (0, 1), "{others} others, {pause_after_ms} ms");
    }
}
