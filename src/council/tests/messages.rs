//! Messages that a node refuses or ignores, and acknowledgements that wait for its disk.

use super::*;

/// The leader raises the longest promise from 3 s to 4 s, and then the lease. A voter that restarts reads the longest
/// promise from its disk. If node 3 acknowledged a promise of 4 s while its disk still has 3 s, the next leader could
/// begin too early after a restart of node 3.
#[test]
fn acknowledgements_of_a_longer_promise_wait_for_the_disk() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.slow_disks.push(3);
    let now = cluster.now();
    let longer = Constants { promise_ms: 4_000, ..Constants::DEFAULT };
    cluster.node(1).change_constants(&now, longer).unwrap();
    cluster.sent.clear();
    cluster.run(5_000);
    assert!(cluster.sent.iter().any(|m| m.from.id == 3), "the old limit allows the lease of 2 s");
    let now = cluster.now();
    cluster.node(1).change_constants(&now, Constants { lease_ms: 4_000, ..longer }).unwrap();
    cluster.run(1_000);
    cluster.sent.clear();
    cluster.run(5_000);
    assert!(cluster.sent.iter().all(|m| m.from.id != 3), "the disk of node 3 has the old limit");
    assert_eq!(cluster.leaders(), [1]);
    cluster.slow_disks.clear();
    cluster.run(1_000);
    assert!(cluster.sent.iter().any(|m| m.from.id == 3));
}

#[test]
fn message_for_another_node_or_council_is_refused() {
    let mut cluster = Cluster::with_three_voters(3);
    let id = cluster.version_of(3);
    let good = cluster.message(2, 3, 1, Body::PreVote { id });
    let now = cluster.now();
    let mut refused = |message: &Message| cluster.node(3).handle_message(&now, message).err();
    assert_eq!(refused(&Message { to: voter(9), ..good.clone() }), Some(Refused::NotForMe));
    // Node 3 sends no messages to itself, so this message comes from another node with the same id.
    assert_eq!(refused(&Message { from: voter(3), ..good.clone() }), Some(Refused::NotForMe));
    assert_eq!(
        refused(&Message { cluster: 78 << 32, ..good.clone() }),
        Some(Refused::OtherCluster)
    );
    assert_eq!(refused(&Message { cluster: 0, ..good.clone() }), Some(Refused::Impossible));
    assert_eq!(refused(&good), None);
}

#[test]
fn impossible_messages_are_refused_and_endless_promises_are_limited() {
    let mut cluster = Cluster::with_three_voters(3);
    let state = cluster.node(3).record().state.clone();
    let endless = RemainingPromise { true_ns: i64::MAX, hold: Duration::from_micros(u64::MAX) };
    let append = |state: State, floor| Append {
        number: 99,
        id: state.id,
        committed: Version::ZERO,
        promise: RemainingPromise::NONE,
        floor,
        stand: false,
        state: Some(state),
    };
    let receive = |cluster: &mut Cluster, append| {
        let message = cluster.message(1, 3, 0, Body::Append(append));
        cluster.deliver(3, &message).map(drop)
    };
    let first = Append { promise: endless, ..append(state.clone(), RemainingPromise::NONE) };
    assert_eq!(receive(&mut cluster, first), Ok(()));
    assert_eq!(receive(&mut cluster, append(state.clone(), endless)), Ok(()));
    cluster.clock_window_ns = Some(1_000_000);
    let now = cluster.now();
    cluster.node(3).handle_timeout(&now);
    // Node 3 shortens the endless promise to 3 s, the longest promise of the council, in monotonic and in true time.
    let floor = cluster.node(3).promises.report(now.mono).floor;
    assert!(floor.hold < Duration::from_millis(3_001), "{floor:?}");
    assert!(floor.true_ns <= now.window.unwrap().latest_ns() + 3_000_000_000, "{floor:?}");
    let greatest = Version { seq: u64::MAX, ..state.id };
    let too_new = State { id: greatest, ..state.clone() };
    assert_eq!(
        receive(&mut cluster, append(too_new, RemainingPromise::NONE)),
        Err(Refused::Impossible)
    );
    let next = Version { seq: state.id.seq + 1, ..state.id };
    let no_voters = State { id: next, configuration: Configuration::EMPTY, ..state };
    assert_eq!(
        receive(&mut cluster, append(no_voters, RemainingPromise::NONE)),
        Err(Refused::Impossible)
    );
}

#[test]
fn answers_of_nodes_that_were_not_asked_change_nothing() {
    let mut cluster = Cluster::with_three_voters(3);
    let term = cluster.node(1).record().term;
    // Node 9, which is no voter, refuses a heartbeat, because its own term is higher. The `number` 0 means a refusal.
    let refusal = Body::Ack(Ack { number: 0, id: Version::ZERO, bounded: false, resigns: false });
    let message = cluster.message(9, 1, 5, refusal);
    cluster.deliver(1, &message).unwrap();
    assert_eq!(cluster.node(1).record().term, term);
    cluster.cut.extend([1, 2]);
    while cluster.node(3).role() != Role::PreCandidate {
        cluster.run(1);
    }
    for id in 100..120 {
        let message =
            cluster.message(id, 3, 1, Body::PreVoted { granted: true, id: Version::ZERO });
        cluster.deliver(3, &message).unwrap();
    }
    assert!((100..120).all(|id| !cluster.node(3).election.has_pre_vote(id)));
    let before = cluster.node(3).record().clone();
    let refused = Body::PreVoted { granted: false, id: Version::ZERO };
    let message = cluster.message(9, 3, 5, refused);
    cluster.deliver(3, &message).unwrap();
    assert_eq!((cluster.node(3).role(), cluster.node(3).record()), (Role::PreCandidate, &before));
}
