//! Requests to the leader, from its own node and from other members.

use super::*;
use crate::council::{Answers, SentRequest};
use crate::node::requests::{Answered, Changes};

fn answered(reply: &Reply) -> Option<Answered> {
    match reply {
        Reply::Answered(answer, _) => Some(*answer),
        _ => None,
    }
}

fn constants(cluster: &Cluster) -> Constants {
    cluster.hosts[0].node.council().record().state.constants
}

fn version(cluster: &Cluster) -> Version {
    cluster.hosts[0].node.council().record().state.id
}

impl Cluster {
    /// The outcome of [`answer_request`](Self::answer_request).
    fn receive_request(
        &mut self,
        token: u8,
        kind: LeaderRequest,
        read: Option<Version>,
    ) -> Option<Outcome> {
        self.answer_request(token, kind, read).map(|answer| answer.outcome)
    }

    /// `hosts[0]` receives a request of host 2. Returns the answer, if there is one after the next write of the disk.
    fn answer_request(
        &mut self,
        token: u8,
        kind: LeaderRequest,
        read: Option<Version>,
    ) -> Option<Answered> {
        let (host, now) = (&mut self.hosts[0], self.now);
        let clocks = host.node.protocols.clocks(now);
        let Node { answers, protocols, .. } = &mut *host.node;
        let request = SentRequest { kind, read };
        answers.handle_request(
            &mut protocols.council,
            &clocks,
            address(2),
            Token([token; 4]),
            request,
        );
        host.run_disk(now);
        let Node { answers, protocols, .. } = &mut *host.node;
        let answer = answers.poll_answer(&mut protocols.council, &clocks);
        self.run(100);
        answer.map(|it| it.answer)
    }

    /// The leader, `hosts[0]`, has just lost contact with the other voters. Returns the cluster, and the index of the
    /// only node that the leader still reaches.
    fn with_lone_leader() -> (Self, usize) {
        let mut cluster = Self::founded(3);
        cluster.run(10_000);
        let voters = cluster.voters(0);
        let asker = (1..4).find(|at| !voters.contains(&(*at as u8 + 1))).unwrap();
        for at in (1..4).filter(|at| *at != asker) {
            cluster.hosts[at].cut = true;
        }
        (cluster, asker)
    }

    /// The nodes request their changes at the same time. An outcome is `None` if no answer came within 2.9 s.
    fn request_changes(&mut self, changes: &[(usize, Changes)]) -> List<Option<Outcome>> {
        let now = self.now;
        let ask = |(at, changes): &(usize, Changes)| self.hosts[*at].node.change(now, *changes);
        let tokens: List<_> = changes.iter().map(ask).collect();
        self.run(2_900);
        let now = self.now;
        let reply = |((at, _), token): (&(usize, Changes), Option<Token>)| {
            let reply = self.hosts[*at].node.reply(now, token.unwrap());
            answered(&reply).map(|answer| answer.outcome)
        };
        changes.iter().zip(tokens).map(reply).collect()
    }
}

#[test]
fn member_without_a_vote_can_send_requests_to_the_leader() {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    let Reply::Answered(answer, by) = cluster.ask(3, LeaderRequest::Confirm { for_ms: 100 }) else {
        panic!("no answer from the leader")
    };
    assert_eq!((answer.outcome, by), (Outcome::Done, address(1)));
    assert_eq!(
        answer.constants,
        Constants::DEFAULT,
        "a member without a vote learns the constants from the answer"
    );
    let constants = Constants { lease_ms: 2_500, ..Constants::DEFAULT };
    assert!(matches!(cluster.ask(3, LeaderRequest::Change(constants)), Reply::Answered(a, _)
        if a.outcome == Outcome::Done));
    assert_eq!(cluster.hosts[0].node.council().record().state.constants, constants);
    // The longest promise has to be raised first, and the lease later.
    let both_raised = Constants { lease_ms: 4_000, promise_ms: 4_000, ..constants };
    cluster.run(100);
    assert!(matches!(cluster.ask(3, LeaderRequest::Change(both_raised)), Reply::Answered(a, _)
        if a.outcome == Outcome::TooSoon));
    assert!(matches!(cluster.ask(3, LeaderRequest::Transfer { to: crate::council::NOBODY }),
        Reply::Answered(a, _) if a.outcome == Outcome::Done));
    cluster
        .run_until("another leader", |cluster| cluster.leader().is_some_and(|leader| leader != 0));
}

#[test]
fn leader_carries_out_requests_that_came_while_it_did_not_lead() {
    let mut cluster = Cluster::founded(1);
    cluster.run(5_000);
    let now = cluster.now;
    cluster.hosts[0].node.handle_disruption(now, None);
    assert_eq!(cluster.hosts[0].node.council().role(), Role::Follower);
    let longer = Constants { promise_ms: 4_000, ..Constants::DEFAULT };
    let reply = cluster.ask(1, LeaderRequest::Change(longer));
    assert!(matches!(reply, Reply::Answered(a, _) if a.outcome == Outcome::Done), "{reply:?}");
}

#[test]
fn request_gets_no_answer_while_there_is_no_leader() {
    let mut cluster = Cluster::new();
    cluster.start(1, None);
    assert_eq!(cluster.ask(0, LeaderRequest::Confirm { for_ms: 0 }), Reply::Unanswered);
    for _ in 0..crate::limits::OWN_REQUESTS {
        assert!(
            cluster.hosts[0].node.ask(cluster.now, LeaderRequest::Confirm { for_ms: 0 }).is_some()
        );
    }
    assert_eq!(cluster.hosts[0].node.ask(cluster.now, LeaderRequest::Confirm { for_ms: 0 }), None);
    // The node forgets requests soon after their timeout, and has room for new ones.
    cluster.run(6_000);
    assert!(cluster.hosts[0].node.ask(cluster.now, LeaderRequest::Confirm { for_ms: 0 }).is_some());
}

#[test]
fn simultaneous_changes_of_different_constants_do_not_undo_each_other() {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    let none = Changes::default();
    let changes = [
        (0, Changes { drift_ppm: Some(600), ..none }),
        (1, Changes { voters: Some(5), ..none }),
        (2, Changes { promise_ms: Some(4_000), ..none }),
        (3, Changes { heartbeat_ms: Some(400), ..none }),
    ];
    assert_eq!(cluster.request_changes(&changes), [Some(Outcome::Done); 4]);
    let expected = Constants {
        drift_ppm: 600,
        voters: 5,
        promise_ms: 4_000,
        heartbeat_ms: 400,
        ..Constants::DEFAULT
    };
    assert_eq!(constants(&cluster), expected);
}

/// A distant member reads the constants. Another change is committed before its own change reaches the leader.
#[test]
fn change_of_a_distant_member_does_not_undo_one_that_was_committed_meanwhile() {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    let far = (1..4).find(|at| !cluster.voters(0).contains(&(*at as u8 + 1))).unwrap();
    cluster.distant = [(far as u8 + 1, Duration::from_millis(40))].to_vec();
    let none = Changes::default();
    let now = cluster.now;
    cluster.hosts[far].node.change(now, Changes { drift_ppm: Some(600), ..none }).unwrap();
    cluster.run(60);
    let near = [(0, Changes { promise_ms: Some(4_000), ..none })];
    assert_eq!(cluster.request_changes(&near), [Some(Outcome::Done)]);
    let expected = Constants { drift_ppm: 600, promise_ms: 4_000, ..Constants::DEFAULT };
    assert_eq!(constants(&cluster), expected);
}

/// Each of the two steps takes two round trips of 1.4 s: to the leader, and from there to the other voters.
#[test]
fn change_succeeds_between_distant_voters() {
    let constants = Constants { lease_ms: 8_000, promise_ms: 12_000, ..Constants::DEFAULT };
    let mut cluster = Cluster::founded_with(constants, 2);
    cluster.run(30_000);
    cluster.distant = [1, 2, 3].map(|host| (host, Duration::from_millis(350))).to_vec();
    for at in 0..3 {
        cluster.run(10_000);
        let changes = Changes { drift_ppm: Some(600 + at as u32), ..Changes::default() };
        let token = cluster.hosts[at].node.change(cluster.now, changes).unwrap();
        cluster.run(5_900);
        let reply = cluster.hosts[at].node.reply(cluster.now, token);
        assert_eq!(answered(&reply).map(|it| it.outcome), Some(Outcome::Done), "at {at}");
    }
}

#[test]
fn change_is_lost_if_the_leader_does_not_compare_the_versions() {
    let test = change_of_a_distant_member_does_not_undo_one_that_was_committed_meanwhile;
    assert_needed(Rule::CompareVersions, test);
    let test =
        late_copy_of_a_change_does_not_undo_the_next_one_at_a_leader_that_does_not_remember_it;
    assert_needed(Rule::CompareVersions, test);
}

/// The member asks the former leader, is refused by the new one, and asks again. Each round trip takes 1.1 s.
#[test]
fn change_of_a_distant_member_succeeds_although_the_leader_changes_after_the_reading() {
    let mut cluster = Cluster::with_a_listener();
    cluster.distant = [(4, Duration::from_millis(550))].to_vec();
    let changes = Changes { drift_ppm: Some(600), ..Changes::default() };
    let token = cluster.hosts[3].node.change(cluster.now, changes).unwrap();
    cluster.run(1_500);
    cluster.transfer_to(1);
    let reply = cluster.await_reply(3, token);
    assert_eq!(answered(&reply).map(|it| it.outcome), Some(Outcome::Done));
}

#[test]
fn answer_to_a_change_has_the_new_constants() {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    for at in [0, 3] {
        // First 3 voters, then 5.
        let voters = Some(3 + at as u8 % 2 * 2);
        let token =
            cluster.hosts[at].node.change(cluster.now, Changes { voters, ..Changes::default() });
        cluster.run(500);
        let reply = cluster.hosts[at].node.reply(cluster.now, token.unwrap());
        assert_eq!(answered(&reply).unwrap().constants, constants(&cluster));
        assert_eq!(Some(constants(&cluster).voters), voters);
    }
}

#[test]
fn change_that_does_not_fit_the_current_constants_is_refused() {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    // This lease is longer than the longest promise. This heartbeat is longer than a quarter of the lease.
    let lease = Changes { lease_ms: Some(4_000), ..Changes::default() };
    let heartbeat = Changes { heartbeat_ms: Some(501), ..Changes::default() };
    let outcomes = cluster.request_changes(&[(0, lease), (3, heartbeat)]);
    assert_eq!(outcomes, [Some(Outcome::Constants); 2]);
    assert_eq!(constants(&cluster), Constants::DEFAULT);
}

/// A member that gets no answer repeats its request, although the leader may have made the change.
#[test]
fn repeated_change_is_done_once() {
    let mut cluster = Cluster::founded(0);
    cluster.run(1_000);
    let (from, read) = (Constants::DEFAULT, Some(version(&cluster)));
    let to = Constants { voters: 5, ..from };
    for token in 0..2 {
        let outcome = cluster.receive_request(token, LeaderRequest::Change(to), read);
        assert_eq!((outcome, constants(&cluster)), (Some(Outcome::Done), to));
    }
    // Another change that starts from the old constants would undo the first one.
    let other = LeaderRequest::Change(Constants { drift_ppm: 600, ..from });
    let other = cluster.answer_request(2, other, read).unwrap();
    assert_eq!((other.outcome, other.constants), (Outcome::Busy, to));
    assert_eq!(constants(&cluster), to);
}

/// The constants are again those from which the first change has started, so only its version shows that it is old.
#[test]
fn late_copy_of_a_change_does_not_undo_the_next_one_at_a_leader_that_does_not_remember_it() {
    for restarts in [false, true] {
        let mut cluster = Cluster::founded(0);
        cluster.run(1_000);
        let read = Some(version(&cluster));
        let first = LeaderRequest::Change(Constants { drift_ppm: 600, ..Constants::DEFAULT });
        assert_eq!(cluster.receive_request(0, first, read), Some(Outcome::Done));
        let back = Changes { drift_ppm: Some(Constants::DEFAULT.drift_ppm), ..Changes::default() };
        assert_eq!(cluster.request_changes(&[(0, back)]), [Some(Outcome::Done)]);
        if restarts {
            let disk = cluster.remove(0).disk;
            cluster.start(1, disk.as_ref());
            cluster.run(20_000);
        }
        cluster.hosts[0].node.answers = Answers::NONE;
        assert_eq!(cluster.receive_request(0, first, read), Some(Outcome::Busy));
        assert_eq!(constants(&cluster), Constants::DEFAULT);
    }
}

/// Otherwise a distant member could change nothing while the fleet grows or shrinks.
#[test]
fn change_is_not_outdated_by_a_change_of_the_voters() {
    let mut cluster = Cluster::founded(0);
    cluster.run(1_000);
    let read = version(&cluster);
    (2..=3).for_each(|host| _ = cluster.start(host, None));
    cluster.run(10_000);
    assert!(version(&cluster) > read);
    let to = Constants { drift_ppm: 600, ..Constants::DEFAULT };
    cluster.receive_request(0, LeaderRequest::Change(to), Some(read));
    assert_eq!(constants(&cluster), to);
}

/// Such a leader compares no versions, so it undoes the other change. The answer has to show that.
#[test]
fn answer_has_the_constants_that_a_leader_of_the_first_release_has_taken() {
    let mut cluster = Cluster::with_a_listener();
    cluster.hosts[0]
        .node
        .protocols
        .council
        .set_rules(mutation::rules().and_without(Rule::CompareVersions));
    cluster.distant = [(4, Duration::from_millis(40))].to_vec();
    let none = Changes::default();
    let token = cluster.hosts[3].node.change(cluster.now, Changes { drift_ppm: Some(600), ..none });
    cluster.run(60);
    cluster.hosts[0].node.change(cluster.now, Changes { heartbeat_ms: Some(400), ..none }).unwrap();
    let reply = cluster.await_reply(3, token.unwrap());
    assert_eq!(constants(&cluster), Constants { drift_ppm: 600, ..Constants::DEFAULT });
    assert_eq!(answered(&reply).map(|it| it.constants), Some(constants(&cluster)));
}

/// A member of the first release sends no version, so only the token shows that its change is done.
#[test]
fn late_copy_of_a_change_does_not_undo_the_next_one_after_many_confirmations() {
    let mut cluster = Cluster::founded(0);
    cluster.run(1_000);
    let mut receive = |token, kind| {
        cluster.receive_request(token, kind, None);
        constants(&cluster)
    };
    let [usual, other] = [Constants::DEFAULT, Constants { drift_ppm: 600, ..Constants::DEFAULT }];
    assert_eq!(receive(0, LeaderRequest::Change(other)), other);
    assert_eq!(receive(1, LeaderRequest::Change(usual)), usual);
    for token in 2..100 {
        receive(token, LeaderRequest::Confirm { for_ms: 0 });
    }
    assert_eq!(receive(0, LeaderRequest::Change(other)), usual);
    // A member that was restored from a snapshot may use the token for another change.
    let third = Constants { drift_ppm: 700, ..usual };
    assert_eq!(receive(0, LeaderRequest::Change(third)), third);
}

/// The member has the version from the answer to its question, so its first request for the change is not outdated.
#[test]
fn change_takes_two_round_trips_to_the_leader() {
    let mut cluster = Cluster::with_a_listener();
    cluster.distant = [(4, Duration::from_millis(40))].to_vec();
    let changes = Changes { drift_ppm: Some(600), ..Changes::default() };
    let token = cluster.hosts[3].node.change(cluster.now, changes).unwrap();
    cluster.run(200);
    let reply = cluster.hosts[3].node.reply(cluster.now, token);
    assert_eq!(answered(&reply).map(|it| it.outcome), Some(Outcome::Done));
}

/// The leader would answer its next request from memory, and not carry it out.
#[test]
fn node_that_was_restored_from_a_snapshot_does_not_repeat_its_tokens() {
    let [original, restored] = [false, true].map(|is_restored| {
        let mut cluster = Cluster::founded(0);
        cluster.run(1_000);
        let node = &mut cluster.hosts[0].node;
        if is_restored {
            node.handle_restore(cluster.now, true);
        }
        (0..100).map(|_| node.protocols.swim.draw_token()).collect::<List<_>>()
    });
    assert!(restored.iter().all(|token| !original.contains(token)));
}

/// A member draws the same tokens again if it has not noticed that it was restored from a snapshot.
#[test]
fn confirmation_does_not_get_the_answer_to_a_transfer_with_the_same_token() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    cluster.receive_request(7, LeaderRequest::Transfer { to: crate::council::NOBODY }, None);
    cluster.run(5_000);
    let outcome = cluster.receive_request(7, LeaderRequest::Confirm { for_ms: 0 }, None);
    assert_eq!(outcome, Some(Outcome::NotLeader));
}

/// A change is done when a quorum has stored it.
#[test]
fn leader_without_a_quorum_never_answers_that_a_change_is_done() {
    let (mut cluster, asker) = Cluster::with_lone_leader();
    let changes = Changes { drift_ppm: Some(600), ..Changes::default() };
    for at in [0, asker] {
        assert_eq!(cluster.request_changes(&[(at, changes)]), [None]);
    }
    cluster.hosts.iter_mut().for_each(|host| host.cut = false);
    cluster.run(10_000);
    assert_eq!(cluster.request_changes(&[(asker, changes)]), [Some(Outcome::Done)]);
}

/// The lease is still valid, but a leader confirms only after a quorum has acknowledged a new heartbeat.
#[test]
fn leader_that_was_cut_off_before_the_request_never_confirms() {
    let (mut cluster, asker) = Cluster::with_lone_leader();
    assert_eq!(cluster.leader(), Some(0));
    for at in [0, asker] {
        let token =
            cluster.hosts[at].node.ask(cluster.now, LeaderRequest::Confirm { for_ms: 0 }).unwrap();
        for _ in 0..400 {
            cluster.run(10);
            match cluster.hosts[at].node.reply(cluster.now, token) {
                Reply::Pending(_) => {}
                reply => {
                    assert_eq!(reply, Reply::Unanswered);
                    break;
                }
            }
        }
    }
    assert_eq!(cluster.leader(), None);
}

#[test]
fn leader_confirms_to_all_members_that_ask_at_the_same_time() {
    let mut cluster = Cluster::founded(15);
    cluster.run(20_000);
    let ask = |host: &mut Host| {
        host.node.ask(cluster.now, LeaderRequest::Confirm { for_ms: 100 }).unwrap()
    };
    let tokens: List<_> = cluster.hosts.iter_mut().map(ask).collect();
    cluster.run(100);
    for (host, token) in cluster.hosts.iter_mut().zip(tokens) {
        let reply = host.node.reply(cluster.now, token);
        assert_eq!(answered(&reply).map(|answer| answer.outcome), Some(Outcome::Done), "{reply:?}");
    }
}

#[test]
fn lease_that_is_too_short_for_the_clock_of_the_leader_is_refused() {
    shorten_lease([300, 2, 2]);
}

#[test]
fn lease_that_is_too_short_for_the_clocks_of_the_followers_is_refused() {
    shorten_lease([2, 300, 300]);
}

#[test]
fn rule_for_the_clocks_of_the_followers_is_needed() {
    assert_needed(
        Rule::LeaseFitsAllClocks,
        lease_that_is_too_short_for_the_clocks_of_the_followers_is_refused,
    );
}

/// Each node needs a bounded clock, and its window has the given width. A clock does not count as bounded if its window
/// is wider than half the lease. So with a lease of 500 ms, a node with 300 ms could not vote.
fn shorten_lease(widths_ms: [u64; 3]) {
    let mut cluster = Cluster::new();
    cluster.need_clocks = [1, 2, 3].to_vec();
    let run = |cluster: &mut Cluster, seconds| {
        for _ in 0..seconds {
            let at = |ms: u64| ms as i64 * 1_000_000;
            let now_ms = cluster.now.as_micros() / 1_000;
            for (host, width) in cluster.hosts.iter_mut().zip(widths_ms) {
                let window = TimeWindow::new(at(now_ms - width / 2), at(now_ms + width / 2));
                host.node.handle_clock(cluster.now, window);
            }
            cluster.run(1_000);
        }
    };
    cluster.start(1, None);
    run(&mut cluster, 1);
    cluster.found_at_once(0);
    cluster.start(2, None);
    cluster.start(3, None);
    run(&mut cluster, 20);
    let leads = |host: &Host| host.node.council().role() == Role::Leader;
    assert!(leads(&cluster.hosts[0]) && cluster.voters(0).len() == 3);
    for (lease_ms, outcome) in [(500, Outcome::Constants), (1_500, Outcome::Done)] {
        let constants = Constants { lease_ms, heartbeat_ms: 125, ..Constants::DEFAULT };
        let reply = cluster.ask(1, LeaderRequest::Change(constants));
        run(&mut cluster, 60);
        assert!(
            cluster.hosts.iter().any(leads),
            "no leader after the request for a lease of {lease_ms} ms"
        );
        assert!(
            matches!(reply, Reply::Answered(answer, _) if answer.outcome == outcome),
            "{reply:?}"
        );
    }
}

#[test]
fn node_without_a_leader_handles_all_requests_that_are_due_at_once() {
    let mut cluster = Cluster::new();
    cluster.start(1, None);
    cluster.run(100);
    for _ in 0..4 {
        cluster.hosts[0].node.ask(cluster.now, LeaderRequest::Confirm { for_ms: 0 }).unwrap();
    }
    cluster.deliver_datagrams();
    assert!(cluster.hosts[0].node.requests.poll_timeout() > cluster.now);
}
