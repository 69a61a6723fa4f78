//! Nodes 1 and 2 stand for voters of the first release that begin term after term. The tests write their messages.

use super::*;

struct Race {
    cluster: Cluster,
    /// The version of the old voters.
    version: Version,
    /// The last term that they have asked for.
    term: Term,
}

impl Race {
    /// The old voters are this many versions ahead of node 3, whose disk writes only in [`write`](Self::write).
    fn new(versions_ahead: u64) -> Self {
        Self::among(Cluster::with_three_voters(3), versions_ahead)
    }

    /// Node 3 reaches none of the other nodes of this cluster.
    fn among(mut cluster: Cluster, versions_ahead: u64) -> Self {
        cluster.node(3).note_first_release(|voter| voter.id < 3);
        cluster.cut = List::from([1, 2, 4, 5]);
        cluster.run(1_500);
        cluster.slow_disks = List::from([3]);
        let (own, term) = (cluster.version_of(3), cluster.node(3).record().term);
        Self { cluster, version: Version { seq: own.seq + versions_ahead, ..own }, term }
    }

    fn node(&mut self) -> &mut Council {
        self.cluster.node(3)
    }

    /// Returns what node 3 sends in the next `ms`.
    fn run(&mut self, ms: u64) -> List<Message> {
        self.cluster.sent.clear();
        self.cluster.run(ms);
        self.cluster.sent.iter().filter(|it| it.from.id == 3).cloned().collect()
    }

    fn send(&mut self, from: u64, term: Term, body: Body) -> List<Message> {
        let message = Message { term, ..self.cluster.message(from, 3, 0, body) };
        let now = self.cluster.now();
        self.node().handle_message(&now, &message).unwrap();
        self.run(1)
    }

    fn ask_for_vote(&mut self, from: u64, term: Term) -> List<Message> {
        self.send(from, term, Body::Vote { id: self.version, transfer: false })
    }

    fn ask_for_next_vote(&mut self, from: u64) -> List<Message> {
        self.term = self.term.next();
        self.ask_for_vote(from, self.term)
    }

    /// Node 2 asks for votes in its next term. Returns the answers.
    fn next_term(&mut self) -> List<Message> {
        self.run(700);
        self.ask_for_next_vote(2)
    }

    fn write(&mut self) {
        let now = self.cluster.now();
        let (change, _) = self.node().poll_persist().unwrap();
        self.node().handle_persisted(&now, change);
    }

    /// The old voters outrun the disk of node 3, which then stops following them. It finishes its write, and gets one
    /// more request.
    fn run_until_the_attempt(&mut self) {
        self.next_term();
        self.next_term();
        let followed = self.term;
        assert_eq!(self.next_term(), []);
        assert_eq!(self.node().record().term, followed);
        self.write();
        self.next_term();
    }
}

fn five_voters() -> Cluster {
    let mut cluster = Cluster::founded(5);
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 3, 4, 5])).unwrap();
    cluster.run(1_000);
    cluster
}

fn requests_to(sent: &[Message], id: u64) -> usize {
    sent.iter().filter(|it| it.to.id == id && matches!(it.body, Body::Vote { .. })).count()
}

#[test]
fn voter_takes_over_and_keeps_the_old_voters_waiting_during_its_write() {
    let mut race = Race::new(0);
    race.run_until_the_attempt();
    let term = race.node().record().term;
    assert!(race.node().role() == Role::Candidate && term > race.term);
    let now = race.cluster.now();
    let report = Some(race.cluster.node(2).promises.report(now.mono));
    race.send(2, term, Body::Voted { report });
    race.send(1, term.next(), Body::Voted { report: None });
    let timeout_ms = Constants::DEFAULT.election_timeout().as_micros() / MS;
    for _ in 0..8 {
        let sent = race.run(timeout_ms);
        assert!(requests_to(&sent, 1) > 0 && requests_to(&sent, 2) > 0);
    }
    race.write();
    assert_eq!((race.node().role(), race.node().record().term), (Role::Leader, term));
}

/// An old voter that asks for a vote has a fast disk, and may win by itself.
#[test]
fn stalled_voter_takes_over_in_the_second_term_unless_an_old_one_has_a_fast_disk() {
    for is_fast in [false, true] {
        let mut race = Race::new(0);
        let (id, first) = (race.version, race.term.next());
        race.send(
            2,
            first,
            if is_fast { Body::Vote { id, transfer: false } } else { Body::PreVote { id } },
        );
        race.node().store_again();
        race.node().set_unsaved_for(Constants::DEFAULT.lease());
        race.send(2, first.next(), Body::PreVote { id });
        assert_eq!(race.node().role() == Role::Candidate, !is_fast);
    }
}

#[test]
fn voter_whose_disk_has_failed_lets_the_old_voters_go() {
    let mut race = Race::new(0);
    race.run_until_the_attempt();
    race.run(2_000);
    race.node().set_unsaved_for(LONG_DISK_STALL);
    assert_eq!(race.run(2_000), []);
}

#[test]
fn slow_voter_votes_ahead_for_an_old_voter_with_a_newer_version() {
    let mut race = Race::new(1);
    race.run_until_the_attempt();
    let term = race.node().record().term;
    for _ in 0..10 {
        assert_eq!(race.next_term(), []);
    }
    race.write();
    assert_eq!(race.ask_for_vote(1, race.term), []);
    let refusal = race.next_term();
    assert_eq!((votes(&refusal), refusal[0].term), (List::from([false]), term.previous()));
    assert_eq!(votes(&race.ask_for_vote(2, term)), [true]);
}

/// Node 4 or node 5 has to vote, too, and may have a slower disk.
#[test]
fn voter_that_votes_ahead_leaves_other_voters_time_for_the_same_term() {
    let mut race = Race::among(five_voters(), 1);
    race.run_until_the_attempt();
    let term = race.node().record().term;
    assert!(term > race.term && term.number().is_multiple_of(32), "{term:?}");
    race.write();
    let is_answer = |it: &Message| matches!(it.body, Body::Voted { .. });
    let silent_terms = (0..30).take_while(|_| !race.next_term().iter().any(is_answer)).count();
    assert_eq!(silent_terms, 14, "a term takes 700 ms");
    assert_eq!(votes(&race.ask_for_vote(2, term)), [true]);
}

#[test]
fn voter_takes_over_after_a_partition_in_which_it_has_reached_no_quorum() {
    let mut race = Race::new(0);
    race.node().election.lacks_quorum = true;
    race.run_until_the_attempt();
    assert_eq!(race.node().role(), Role::Candidate);
}

/// The disks of the old voters are too slow for them to ask for votes.
#[test]
fn one_of_five_voters_takes_over_after_a_partition() {
    let mut race = Race::among(five_voters(), 0);
    race.node().note_first_release(|_| true);
    for _ in 0..3 {
        race.node().election.lacks_quorum = true;
        race.term = race.term.next();
        race.send(2, race.term, Body::PreVote { id: race.version });
    }
    assert_eq!(race.node().role(), Role::Candidate);
}

/// Node 4 lacks the newest version, and gives the old voters its pre-vote.
#[test]
fn voter_takes_over_from_old_voters_that_are_a_quorum_only_with_a_helper() {
    let mut race = Race::among(five_voters(), 0);
    race.node().election.lacks_quorum = false;
    for _ in 0..3 {
        race.term = race.term.next();
        race.send(2, race.term, Body::PreVote { id: race.version });
    }
    assert_eq!(race.node().role(), Role::Candidate);
}

#[test]
fn candidate_does_not_become_the_leader_of_a_term_that_the_race_has_left_behind() {
    let mut race = Race::new(0);
    race.next_term();
    race.next_term();
    race.write();
    let now = race.cluster.now();
    race.node().start_election(&now);
    let term = race.node().record().term;
    let report = Some(race.cluster.node(2).promises.report(now.mono));
    race.send(2, term, Body::Voted { report });
    for _ in 0..5 {
        race.next_term();
    }
    race.write();
    race.send(1, race.term, Body::Voted { report: None });
    assert_eq!((race.node().role(), race.node().record().term), (Role::Candidate, term));
    race.next_term();
    let last = race.term;
    assert!(race.node().role() == Role::Candidate && race.node().record().term > last);
}

#[test]
fn voter_leaves_a_vote_that_it_has_just_stored_time_to_elect_its_candidate() {
    let mut race = Race::new(1);
    for _ in 0..3 {
        race.next_term();
    }
    race.write();
    let term = race.node().record().term;
    race.ask_for_vote(1, race.term);
    assert_eq!((race.node().record().term, race.node().record().voted_for), (term, 2));
}

/// Otherwise this node could depose each leader that the old voters elect among themselves.
#[test]
fn heartbeat_ends_the_race_even_if_its_term_is_over() {
    let mut race = Race::new(0);
    let is_heartbeat = |it: &&Message| it.to.id == 3 && matches!(it.body, Body::Append(_));
    let heartbeat = race.cluster.sent.iter().rfind(is_heartbeat).cloned().unwrap();
    for _ in 0..4 {
        race.next_term();
        race.next_term();
        race.cluster.deliver(3, &heartbeat).unwrap();
        assert_eq!((race.node().role(), race.node().record().voted_for), (Role::Follower, 2));
    }
}

/// A request shows only that datagrams travel one way.
#[test]
fn voter_finds_out_during_the_race_that_it_reaches_a_quorum_again() {
    let mut race = Race::among(five_voters(), 0);
    race.node().election.lacks_quorum = true;
    race.ask_for_next_vote(2);
    let is_probe = |it: &&Message| matches!(it.body, Body::PreVote { .. });
    assert_eq!(race.ask_for_next_vote(2).iter().filter(is_probe).count(), 4);
    let refusal = Body::PreVoted { granted: false, id: race.version };
    race.send(2, race.term, refusal.clone());
    race.send(1, race.term, Body::PreVote { id: race.version });
    assert!(race.node().election.lacks_quorum);
    race.send(1, race.term, refusal);
    assert!(!race.node().election.lacks_quorum);
}

/// Nodes 4 and 5 are down, so no other voter writes a vote ahead.
#[test]
fn stalled_voter_without_which_nobody_wins_votes_ahead_at_the_first_request() {
    for (last_live, votes_ahead) in [(3, true), (4, false)] {
        let mut race = Race::among(five_voters(), 1);
        race.node().note_dead_voters(|voter| voter.id > last_live);
        race.node().set_unsaved_for(Constants::DEFAULT.lease());
        race.send(2, race.term.next(), Body::PreVote { id: race.version });
        race.node().set_unsaved_for(Duration::ZERO);
        race.ask_for_next_vote(2);
        let term = race.node().record().term;
        assert_eq!(term > race.term, votes_ahead);
        if votes_ahead {
            race.write();
            assert_eq!(race.ask_for_next_vote(2)[0].term, term.previous());
            assert_eq!(votes(&race.ask_for_vote(2, term)), [true]);
        }
    }
}

/// Node 1 is too slow to ask for votes. Node 2 runs a later release here, and does not reach node 1.
#[test]
fn voter_stops_helping_a_slow_old_candidate_if_another_one_can_win() {
    for (has_other, is_alive) in [(true, true), (true, false), (false, true)] {
        let mut race = Race::new(1);
        race.cluster.slow_disks.clear();
        race.node().note_first_release(|voter| voter.id == 1);
        for _ in 0..3 {
            race.term = race.term.next();
            let (now, term) = (race.cluster.now(), race.term);
            race.node().enter_term(&now, term);
        }
        race.run(5_000);
        let request = Body::PreVote { id: race.version };
        if has_other {
            race.send(2, race.term, request.clone());
        }
        race.node().note_dead_voters(|voter| voter.id == 2 && !is_alive);
        // After an absence, the old candidate first has to wait for the other voters.
        race.send(1, race.term.next(), request.clone());
        race.run(4_000);
        assert_eq!(votes(&race.send(1, race.term.next(), request)), [!(has_other && is_alive)]);
    }
}

/// Node 1 lacks the newest version, like node 3. Node 2 has it.
#[test]
fn voter_that_lacks_the_newest_version_leaves_the_first_attempts_to_the_others() {
    let mut race = Race::among(five_voters(), 0);
    let newer = Version { seq: race.version.seq + 1, ..race.version };
    race.send(2, race.term.next(), Body::PreVote { id: newer });
    let terms = (1..20).find(|_| {
        race.node().election.lacks_quorum = false;
        race.term = race.term.next();
        race.send(1, race.term, Body::PreVote { id: race.version });
        race.node().role() == Role::Candidate
    });
    assert_eq!(terms, Some(12));
}

/// Node 1 has an uncommitted version, and refuses at once. Node 2 needs a second to store its vote.
#[test]
fn candidate_waits_for_a_slow_old_voter_although_one_with_a_newer_version_refuses() {
    let mut race = Race::new(1);
    race.cluster.slow_disks.clear();
    race.run(1_000);
    race.send(1, race.term, Body::PreVoted { granted: false, id: race.version });
    let now = race.cluster.now();
    race.node().start_election(&now);
    race.node().start_election(&now);
    race.run(1);
    let term = race.node().record().term;
    race.send(1, term, Body::Voted { report: None });
    race.run(10_000);
    assert_eq!((race.node().role(), race.node().record().term), (Role::Candidate, term));
}

#[test]
fn rules_of_the_race_are_needed() {
    mutation::assert_needed(
        Rule::HoldDespiteNewerVoter,
        candidate_waits_for_a_slow_old_voter_although_one_with_a_newer_version_refuses,
    );
    mutation::assert_needed(
        Rule::ProbeReach,
        voter_finds_out_during_the_race_that_it_reaches_a_quorum_again,
    );
    mutation::assert_needed(
        Rule::TakeOverAtOnce,
        stalled_voter_takes_over_in_the_second_term_unless_an_old_one_has_a_fast_disk,
    );
    mutation::assert_needed(
        Rule::VoteAheadAtOnce,
        stalled_voter_without_which_nobody_wins_votes_ahead_at_the_first_request,
    );
    mutation::assert_needed(
        Rule::PreferLaterCandidate,
        voter_stops_helping_a_slow_old_candidate_if_another_one_can_win,
    );
    mutation::assert_needed(
        Rule::NewestTakesOverFirst,
        voter_that_lacks_the_newest_version_leaves_the_first_attempts_to_the_others,
    );
    mutation::assert_needed(
        Rule::TakeOverOldRace,
        voter_takes_over_and_keeps_the_old_voters_waiting_during_its_write,
    );
    mutation::assert_needed(
        Rule::VoteAheadOfOldRace,
        slow_voter_votes_ahead_for_an_old_voter_with_a_newer_version,
    );
}
