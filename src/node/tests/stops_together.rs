//! Several voters stop, leave or give up their votes at almost the same time. Each election costs a term. The tokens of
//! the next cluster are greater only if this one has used fewer terms than it has lived seconds.

use super::old_elections::term;
use super::*;

type End = fn(&mut Node<16>, Instant);

/// Ends the nodes in this order, `gap_ms` apart, and removes each one when it may exit. Other hosts have crashed just
/// before. Returns how many terms that takes.
fn terms_of_shutdown(ends: &[(u8, End)], gap_ms: u64) -> u64 {
    let mut cluster = Cluster::founded(2);
    cluster.run(40_000);
    assert_eq!(cluster.leader(), Some(0));
    cluster.distant = (1..=3).map(|host| (host, Duration::from_micros(500))).collect();
    cluster.hosts.retain(|host| ends.iter().any(|(it, _)| *it == host.number()));
    cluster.run(700);
    let first = term(&cluster, 0).number();
    let mut last = first;
    let mut due = ends.iter().zip((0..).map(|at| at * gap_ms)).peekable();
    for ms in 0..40_000 {
        while let Some(((host, end), _)) = due.next_if(|(_, at_ms)| *at_ms == ms) {
            let at = cluster.position(*host);
            end(&mut cluster.hosts[at].node, cluster.now);
        }
        cluster.run(1);
        last = (0..cluster.hosts.len()).map(|at| term(&cluster, at).number()).fold(last, u64::max);
        cluster.hosts.retain(|host| !host.node.may_stop() && !host.node.has_left());
        if cluster.hosts.is_empty() {
            break;
        }
    }
    last - first
}

#[test]
fn voters_that_stop_together_do_not_pass_the_leadership_back_and_forth() {
    let (stop, leave): (End, End) = (Node::stop, Node::leave);
    let orders: [&[(u8, End)]; 9] = [
        &[(1, stop), (2, stop)],
        &[(2, stop), (1, stop)],
        &[(1, stop), (2, leave)],
        &[(1, leave), (2, stop)],
        &[(1, leave), (2, leave)],
        &[(1, stop), (2, stop), (3, stop)],
        &[(3, stop), (2, stop), (1, stop)],
        &[(2, stop), (1, leave), (3, stop)],
        &[(2, leave), (1, stop), (3, stop)],
    ];
    for (case, ends) in orders.iter().enumerate() {
        for gap_ms in [0, 10, 25, 40] {
            let terms = terms_of_shutdown(ends, gap_ms);
            assert!(terms <= 2, "{terms} terms in case {case}, {gap_ms} ms apart");
        }
    }
}

#[test]
fn refusing_a_returned_leadership_is_needed() {
    assert_needed(
        Rule::RefuseReturnedLeadership,
        voters_that_stop_together_do_not_pass_the_leadership_back_and_forth,
    );
}

/// The leader wins each election after its transfer, because only its disk is fast.
#[test]
fn leader_that_must_not_vote_does_not_repeat_its_transfer_while_a_voter_leaves() {
    for write_ms in [1_200, 1_500, 2_000] {
        let mut cluster = Cluster::founded_with(Constants::UNCHOSEN, 3);
        cluster.run(40_000);
        let leaving = cluster.position(cluster.voters(0)[1]);
        for at in (1..4).filter(|at| *at != leaving) {
            cluster.hosts[at].write_time = Duration::from_millis(write_ms);
        }
        let first = term(&cluster, 0).number();
        cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap();
        cluster.run(20);
        cluster.hosts[leaving].node.leave(cluster.now);
        cluster.run_until("it has left", |cluster| cluster.hosts[leaving].node.has_left());
        let gone = cluster.remove(leaving).number();
        cluster.run_until("a leader", |cluster| cluster.leader().is_some());
        assert!(!cluster.voters(cluster.leader().unwrap()).contains(&gone), "{write_ms} ms");
        let terms = term(&cluster, 0).number() - first;
        assert!(terms <= 3, "{terms} terms at {write_ms} ms");
    }
}

#[test]
fn pausing_urgent_transfers_is_needed() {
    assert_needed(
        Rule::PauseUrgentTransfers,
        leader_that_must_not_vote_does_not_repeat_its_transfer_while_a_voter_leaves,
    );
}

#[test]
fn leader_that_must_not_vote_soon_loses_its_vote_after_a_failed_urgent_transfer() {
    let mut cluster = Cluster::founded_with(Constants::UNCHOSEN, 3);
    cluster.run(40_000);
    let [leaving, successor] = [1, 2].map(|at| cluster.position(cluster.voters(0)[at]));
    cluster.hosts[successor].disk_hangs = true;
    cluster.run(500);
    cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run(20);
    cluster.hosts[leaving].node.leave(cluster.now);
    cluster.run(2_500);
    cluster.hosts[successor].disk_hangs = false;
    cluster.run(30_000);
    assert!(!cluster.voters(cluster.leader().unwrap()).contains(&1));
}

#[test]
fn only_voter_that_must_not_vote_soon_tries_a_slow_successor_again() {
    let mut cluster = Cluster::founded_with(Constants::UNCHOSEN, 2);
    cluster.run(40_000);
    cluster.hosts[1].write_time = Duration::from_secs(6);
    cluster.run(500);
    cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run(20);
    cluster.hosts[2].node.leave(cluster.now);
    cluster.run_until("it has left", |cluster| cluster.hosts[2].node.has_left());
    cluster.remove(2);
    cluster.run(25_000);
    cluster.remove(0);
    cluster.run_until("the successor leads", |cluster| cluster.leader().is_some());
}
