//! The members tell each other which council has given the founding claim back before theirs.

use super::last_node::CLAIMANT;
use super::told_claims::returning_beside_a_new_machine;
use super::*;
use crate::council::{Announcement, EndedCouncil};

#[test]
fn worker_tells_a_voter_of_the_predecessor_when_it_meets_that() {
    let mut cluster = Cluster::founded(3);
    cluster.run_until("three voters", |it| it.hosts[2].node.council().has_vote());
    cluster.run(5_000);
    let worker = cluster.hosts.iter().position(|it| !it.node.council().has_vote()).unwrap();
    let ended = EndedCouncil { cluster: 7 << 32, term: Term::from_token(1).unwrap() };
    cluster.hosts[worker].node.note_predecessor(ended);
    cluster.restart_host(1);
    cluster.run(10_000);
    assert_eq!(cluster.hosts[cluster.position(1)].node.council().predecessor(), Some(ended));
}

#[test]
fn new_worker_learns_of_the_predecessor() {
    let mut cluster = Cluster::founded(3);
    cluster.run_until("three voters", |it| it.hosts[2].node.council().has_vote());
    let ended = EndedCouncil { cluster: 7 << 32, term: Term::from_token(1).unwrap() };
    cluster.hosts.iter_mut().for_each(|host| host.node.note_predecessor(ended));
    cluster.run(10_000);
    cluster.start(9, None);
    cluster.run(10_000);
    let council = cluster.hosts[cluster.position(9)].node.council();
    assert_eq!((council.has_vote(), council.predecessor()), (false, Some(ended)));
}

/// Only one node knows the predecessor. Further members join all the time, or that node leaves at once.
#[test]
fn new_worker_learns_of_the_predecessor_while_the_fleet_changes() {
    for leaves in [false, true] {
        let mut cluster = Cluster::founded(3);
        cluster.run_until("three voters", |it| it.hosts[2].node.council().has_vote());
        cluster.run(10_000);
        let ended = EndedCouncil { cluster: 7 << 32, term: Term::from_token(1).unwrap() };
        let worker = cluster.hosts.iter().position(|it| !it.node.council().has_vote()).unwrap();
        cluster.hosts[worker].node.note_predecessor(ended);
        cluster.start(9, None);
        cluster.run(900);
        if leaves {
            cluster.hosts[worker].node.leave(cluster.now);
        }
        for host in 10..14 {
            cluster.start(host, None);
            cluster.run(if leaves { 20 } else { 900 });
        }
        let council = cluster.hosts[cluster.position(9)].node.council();
        assert_eq!(council.predecessor(), Some(ended), "{leaves}");
    }
}

#[test]
fn all_workers_that_join_at_once_learn_of_the_predecessor() {
    let mut cluster = Cluster::founded(3);
    cluster.run_until("three voters", |it| it.hosts[2].node.council().has_vote());
    cluster.run(10_000);
    let ended = EndedCouncil { cluster: 7 << 32, term: Term::from_token(1).unwrap() };
    let before = cluster.hosts.len();
    cluster.hosts[before - 1].node.note_predecessor(ended);
    for host in 10..26 - before as u8 {
        cluster.start(host, None);
    }
    cluster.run(10_000);
    for host in &cluster.hosts[before..] {
        assert_eq!(host.node.council().predecessor(), Some(ended));
    }
}

#[test]
fn members_tell_a_new_voter_of_the_predecessor_if_their_leader_is_of_the_first_release() {
    let mut cluster = Cluster { first_release: List::from([1]), ..Cluster::new() };
    cluster.start(1, None);
    cluster.found_at_once(0);
    cluster.start(2, None);
    cluster.run(5_000);
    let ended = EndedCouncil { cluster: 7 << 32, term: Term::from_token(1).unwrap() };
    cluster.hosts[1].node.note_predecessor(ended);
    cluster.start(3, None);
    cluster.run_until("a vote", |it| it.hosts[2].node.council().has_vote());
    cluster.run(5_000);
    assert_eq!(cluster.hosts[2].node.council().predecessor(), Some(ended));
}

#[test]
fn new_voters_and_new_machines_learn_of_the_predecessor() {
    let mut cluster = Cluster { id: Some(CLAIMANT), ..Cluster::new() };
    cluster.start(1, None);
    cluster.found_at_once(0);
    cluster.id = None;
    let ended = EndedCouncil { cluster: 7 << 32, term: Term::from_token(1).unwrap() };
    cluster.hosts[0].node.note_predecessor(ended);
    cluster.start(2, None);
    cluster.start(3, None);
    cluster.run_until("three voters", |it| it.hosts.iter().all(|it| it.node.council().has_vote()));
    assert!(cluster.hosts.iter().all(|host| host.node.council().predecessor() == Some(ended)));

    let mut cluster = returning_beside_a_new_machine();
    cluster.hosts[0].node.note_predecessor(ended);
    cluster.run(500);
    assert_eq!(cluster.hosts[1].node.council().predecessor(), Some(ended));
}

#[test]
fn sharing_the_predecessor_is_needed() {
    assert_needed(Rule::SharePredecessor, new_voters_and_new_machines_learn_of_the_predecessor);
}

const ENDED: u64 = 7 << 32;

/// Whether host 1 answers with a dismissal when host 2 announces this council. Its predecessor is [`ENDED`].
fn is_dismissed(first_release: &[u8], announced: u64, has_leader: bool) -> bool {
    let mut cluster = Cluster { first_release: first_release.into(), ..Cluster::new() }
        .found_with_the_claim(1_000);
    let term = Term::ZERO.next();
    cluster.transfer_to(2);
    cluster.hosts[0].node.note_predecessor(EndedCouncil { cluster: ENDED, term });
    cluster.hosts[0].cut = !has_leader;
    cluster.run(2_500);
    let kept = Announcement {
        cluster: announced,
        id: Version { term, seq: 2 },
        promise_ms: 3_000,
        addresses: [address(2)].into_iter().collect(),
        ..Announcement::NONE
    };
    let (node, mut buffer) = (&mut cluster.hosts[0].node, [0; MTU_BYTES]);
    node.handle_announcement(cluster.now, address(2), kept, None);
    let next_has_id = || {
        let len = node.poll_transmit(cluster.now, &mut buffer)?.len;
        Some(buffer[..len].windows(8).any(|it| it == (!announced).to_le_bytes()))
    };
    core::iter::from_fn(next_has_id).any(|it| it)
}

#[test]
fn only_an_old_member_of_the_predecessor_is_dismissed_and_only_beside_a_leader() {
    assert!(is_dismissed(&[2], ENDED, true));
    assert!(!is_dismissed(&[], ENDED, true));
    assert!(!is_dismissed(&[2], 8 << 32, true));
    assert!(!is_dismissed(&[2], ENDED, false));
}

#[test]
fn mutant_that_dismisses_nobody_is_found() {
    assert_needed(
        Rule::DismissOldVoters,
        only_an_old_member_of_the_predecessor_is_dismissed_and_only_beside_a_leader,
    );
}
