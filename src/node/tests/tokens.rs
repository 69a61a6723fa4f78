//! Fencing tokens rise, even after lost disks and forced recoveries.

use super::*;

impl Cluster {
    /// Cuts the leader off for `ms`, and then runs for as long again.
    pub(super) fn cut_leader_for(&mut self, ms: u64) {
        let leader = self.leader().unwrap();
        for is_cut in [true, false] {
            self.hosts[leader].cut = is_cut;
            self.run(ms);
        }
    }

    /// Three voters, the first of which leads.
    pub(super) fn with_voters_in_2027() -> Self {
        Self::founded_in_2027(3, Constants::DEFAULT)
    }

    pub(super) fn founded_in_2027(voters: u8, constants: Constants) -> Self {
        let mut cluster = Self { now: IN_2027, ..Self::new() };
        let first = cluster.start(1, None);
        cluster.hosts[first].node.found_by_claim(cluster.now, constants).unwrap();
        (2..=voters).for_each(|host| _ = cluster.start(host, None));
        cluster.run(10_000);
        assert_eq!((cluster.leader(), cluster.voters(0)), (Some(0), (1..=voters).collect()));
        cluster
    }

    pub(super) fn token(&self, at: usize) -> u64 {
        self.hosts[at].node.leader(self.now, None).term.token()
    }

    /// The upper part of the tokens that the leader's locks get: the block in rule 9 of `docs/locks.md`.
    pub(super) fn lock_block(&self) -> u64 {
        let leader = self.leader().expect("a leader");
        let Version { term, seq } = self.hosts[leader].node.council().committed();
        term.number() + seq
    }

    /// Restarts the node `last` alone, as if all other nodes were lost, and recovers the council on it. Returns the new
    /// token.
    fn recover_alone(now: Instant, last: &Host) -> u64 {
        let mut cluster = Self { now, ..Self::new() };
        cluster.start(last.number(), last.disk.as_ref());
        cluster.run(5_000);
        let now = cluster.now;
        cluster.hosts[0].node.recover(now).unwrap();
        cluster.run_until("it leads", |cluster| cluster.leader() == Some(0));
        cluster.token(0)
    }
}

/// A council that has had one change every two seconds on average. Here, all changes come at the end, because tokens
/// depend only on how many there are.
fn with_a_change_every_two_seconds(secs: u32) -> Cluster {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.run(u64::from(secs) * 1_000);
    for promise_ms in 3_001..3_000 + secs / 2 {
        let constants = Constants { promise_ms, ..Constants::DEFAULT };
        let reply = cluster.ask(0, LeaderRequest::Change(constants));
        assert!(matches!(reply, Reply::Answered(it, _) if it.outcome == Outcome::Done));
    }
    cluster
}

/// The council restarts, or is recovered. Soon after that, all disks are lost, and a new council is founded.
#[test]
fn tokens_of_locks_rise_if_a_council_is_lost_soon_after_its_restart() {
    for is_recovered in [false, true] {
        let mut cluster = with_a_change_every_two_seconds(120);
        let before = cluster.lock_block();
        let hosts = core::mem::take(&mut cluster.hosts);
        for host in hosts.iter().take(if is_recovered { 1 } else { 3 }) {
            cluster.start(host.number(), host.disk.as_ref());
        }
        if is_recovered {
            cluster.run(10_000);
            let now = cluster.now;
            cluster.hosts[0].node.recover(now).unwrap();
        }
        cluster.run_until("a leader", |cluster| cluster.leader().is_some());
        let last = cluster.lock_block();
        assert!(last > before, "{last} after {before}");
        let mut next = Cluster { now: cluster.now, ..Cluster::new() };
        next.run(5_000);
        next.start(1, None);
        next.found_at_once(0);
        next.run(1_000);
        assert!(next.lock_block() > last, "{} after {last}", next.lock_block());
    }
}

/// The first recovery happens on a member that has never had a vote. This member does not know how many changes the
/// council has had. The second recovery happens on a voter.
#[test]
fn tokens_rise_from_one_recovery_to_the_next_on_another_node() {
    let mut cluster = with_a_change_every_two_seconds(120);
    let member = cluster.start(4, None);
    cluster.run(5_000);
    assert!(!cluster.voters(0).contains(&4));
    let first = Cluster::recover_alone(cluster.now, &cluster.hosts[member]);
    let later = cluster.now + Duration::from_secs(20);
    let second = Cluster::recover_alone(later, &cluster.hosts[1]);
    assert!(second > first, "{second:x} after {first:x}");
}

/// A node founds its own council a week after the old council was founded. A council takes its generation from the date
/// of its founding, so the terms of the new council have a later generation. After another week, all voters of the old
/// council restart. They take the number of their next term from the clock, so this number is greater than those of the
/// new council. Then the founder of the new council joins the old one.
#[test]
fn tokens_of_locks_rise_when_a_founder_from_a_later_generation_joins() {
    const WEEK: Duration = Duration::from_secs(7 * 86_400);
    let old = Cluster::with_voters_in_2027();
    let mut own = Cluster { now: old.now + WEEK, nodes_started: 50, ..Cluster::new() };
    own.start(9, None);
    own.found_at_once(0);
    own.run(1_000);
    let founder = own.remove(0).disk.unwrap();

    let mut cluster = Cluster { now: own.now + WEEK, nodes_started: 60, ..Cluster::new() };
    for host in &old.hosts {
        cluster.start(host.number(), host.disk.as_ref());
    }
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    let (leader, before) = (cluster.leader().unwrap(), cluster.lock_block());
    cluster.start(9, Some(&founder));
    cluster.run(60_000);
    let after = cluster.lock_block();
    assert!(after > before, "{after} after {before}");
    assert!(cluster.token(leader) > founder.term.token());
    assert_eq!(cluster.token(3), cluster.token(leader), "the founder is in this council, too");
}

/// The founder gives up its own council, and joins an older one. Soon after that, all disks are lost, and a new council
/// is founded.
#[test]
fn tokens_of_locks_rise_if_a_council_is_lost_soon_after_a_founder_has_joined() {
    let mut cluster = with_a_change_every_two_seconds(600);
    let before = cluster.lock_block();
    let mut own = Cluster { now: cluster.now, nodes_started: 50, ..Cluster::new() };
    own.start(9, None);
    own.found_at_once(0);
    own.run(1_000);
    let founder = own.remove(0).disk;
    cluster.run(1_000);
    cluster.start(9, founder.as_ref());
    cluster.run_until("the founder has joined", |cluster| {
        cluster.leader().is_some_and(|leader| cluster.token(3) == cluster.token(leader))
    });
    let last = cluster.lock_block();
    assert!(last > before, "{last} after {before}");
    let mut next = Cluster { now: cluster.now, ..Cluster::new() };
    next.run(5_000);
    next.start(1, None);
    next.found_at_once(0);
    next.run(1_000);
    assert!(next.lock_block() > last, "{} after {last}", next.lock_block());
}

/// A node founds its own council a week before another council is founded. A council takes its generation from the date
/// of its founding, so the terms of the node's own council have an earlier generation. A week after the other council
/// was founded, the node restarts, and takes the number of its next term from the clock. So this number is greater than
/// those of the other council. Then the node joins the other council.
#[test]
fn tokens_of_locks_rise_when_a_founder_that_restarted_later_joins() {
    const WEEK: Duration = Duration::from_secs(7 * 86_400);
    let start = Cluster::with_voters_in_2027().now;
    let mut own = Cluster { now: start, nodes_started: 50, ..Cluster::new() };
    own.start(9, None);
    own.found_at_once(0);
    own.run(1_000);
    let founder = own.remove(0).disk;
    own.now = start + WEEK + WEEK;
    own.start(9, founder.as_ref());
    own.run_until("it leads again", |own| own.leader().is_some());
    let before = own.lock_block();
    let founder = own.remove(0).disk.unwrap();

    let mut cluster = Cluster { now: start + WEEK, nodes_started: 60, ..Cluster::new() };
    cluster.start(1, None);
    cluster.found_at_once(0);
    cluster.start(2, None);
    cluster.start(3, None);
    cluster.run(10_000);
    assert!(cluster.token(0) > founder.term.token() && cluster.lock_block() < before);
    cluster.start(9, Some(&founder));
    cluster.run(60_000);
    let after = cluster.lock_block();
    assert!(after > before, "{after} after {before}");
    assert_eq!(cluster.token(3), cluster.token(0), "the founder is in this council, too");
}

/// The new leader's term must directly follow the term of the old leader. Otherwise, the new leader does not inherit
/// the table of locks.
#[test]
fn restarted_voter_that_takes_over_from_the_leader_begins_the_next_term() {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.run(50_000);
    for _ in 0..2 {
        let voter = cluster.remove(1);
        cluster.start(voter.number(), voter.disk.as_ref());
        cluster.run(5_000);
    }
    let last = cluster.token(0);
    let now = cluster.now;
    cluster.hosts[0].node.stop(now);
    cluster.run_until("another leader", |cluster| cluster.leader().is_some_and(|at| at > 0));
    assert_eq!(cluster.token(cluster.leader().unwrap()), last + 1);
}

/// An agent of the first release recovers the council, and counts the terms from 1. The next leader runs a later
/// release, so it takes the number of its term from the clock. This leader started before the council was founded. If
/// it used the time of its start instead of the present time, the tokens would fall.
#[test]
fn tokens_of_locks_rise_after_a_forced_recovery_on_an_agent_of_the_first_release() {
    let mut cluster = Cluster::with_voters_in_2027();
    let before = cluster.lock_block();
    cluster.run(10_000);
    let mut record = cluster.remove(0).disk.unwrap();
    let before_founding = Term::from_token(record.term.number() - 300).unwrap();
    // These are the changes that a forced recovery by the first release makes.
    let me = record.state.configuration.voters().find(|voter| voter.id == record.node).copied();
    record.state.configuration = Configuration::of(me.into_iter().collect());
    record.cluster += 7;
    record.term = record.term.next_generation().unwrap().next();
    record.state.id = Version { term: record.term, seq: record.state.id.seq + 1 };
    let mut cluster = Cluster { now: cluster.now, nodes_started: 10, ..Cluster::new() };
    cluster.start(1, Some(&record));
    cluster.hosts[0].node.handle_unix_time(cluster.now, 0);
    cluster.run_until("it leads", |cluster| cluster.leader().is_some());
    assert_eq!(cluster.hosts[0].node.council().committed().term.number(), 2);
    for host in [2, 3] {
        let at = cluster.start(host, None);
        let council = &mut cluster.hosts[at].node.protocols.council;
        council.set_least_term(before_founding);
    }
    cluster.run_until("three voters", |cluster| cluster.voters(0).len() == 3);
    cluster.run(1_000);
    let now = cluster.now;
    cluster.hosts[0].node.stop(now);
    cluster.run_until("another leader", |cluster| cluster.leader().is_some_and(|at| at > 0));
    assert!(cluster.lock_block() > before, "{} after {before}", cluster.lock_block());
}

/// A node founds its own council while its clock is two months ahead, so its term has a later generation. The node
/// gives up its own council, but keeps this term. When it becomes a voter of the existing council, the generation rises
/// there, too.
#[test]
fn tokens_rise_after_a_recovery_if_a_voter_has_raised_the_generation() {
    const AHEAD_NS: i64 = 60 * 24 * 3_600 * 1_000_000_000;
    let mut cluster = Cluster::founded(3);
    let now = cluster.now;
    cluster.hosts[3].node.set_tags(now, "voter=never").unwrap();
    cluster.run(10_000);
    assert_eq!(cluster.voters(0), [1, 2, 3]);

    let founder = cluster.start(5, None);
    let now = cluster.now;
    cluster.hosts[founder].cut = true;
    // Without its disk, the founder cannot become the leader of its own council.
    cluster.hosts[founder].disk_hangs = true;
    cluster.hosts[founder].node.handle_clock(now, TimeWindow::new(AHEAD_NS, AHEAD_NS + 1));
    cluster.found_at_once(founder);
    cluster.run(100);
    cluster.hosts[founder].node.handle_clock(now, None);
    cluster.hosts[founder].cut = false;
    cluster.run(10_000);
    cluster.hosts[founder].disk_hangs = false;
    let now = cluster.now;
    cluster.hosts[2].node.set_tags(now, "voter=never").unwrap();
    cluster.run(60_000);
    let leader = cluster.leader().unwrap();
    assert_eq!(cluster.voters(leader), [1, 2, 5]);
    let generation = cluster.hosts[leader].node.leader(cluster.now, None).term.generation();
    assert!(generation > 0);

    let last = cluster.token(leader);
    // The first of these members has never been a voter. The second one was replaced.
    for member in [3, 2] {
        let next = Cluster::recover_alone(cluster.now, &cluster.hosts[member]);
        assert!(next > last, "member {member}: {next:x} after {last:x}");
    }
}

/// The remaining members know the recovered council only by gossip.
#[test]
fn each_member_can_recover_a_recovered_council_whose_only_voter_is_lost() {
    for (chosen, restarts) in [(0, false), (1, false), (2, false), (0, true), (1, true), (2, true)]
    {
        let mut cluster = Cluster::founded(4);
        cluster.run(10_000);
        let voters = cluster.voters(0);
        let votes = |host: &Host| voters.contains(&host.number());
        // The leader is lost, and another voter is cut off. The council is recovered on the third voter.
        cluster.remove(0);
        let recovered = cluster.hosts.iter().position(votes).unwrap();
        let now = cluster.now;
        for host in &mut cluster.hosts {
            host.node.set_tags(now, "voter=never").unwrap();
        }
        let cut = cluster.hosts.iter().rposition(votes).unwrap();
        cluster.hosts[cut].cut = true;
        cluster.run(20_000);
        let now = cluster.now;
        cluster.hosts[recovered].node.recover(now).unwrap();
        cluster.run_until("it leads", |cluster| cluster.leader() == Some(recovered));
        // The voter that was cut off returns.
        cluster.hosts[cut].cut = false;
        cluster.run(20_000);
        assert_eq!(cluster.voters(recovered).len(), 1);
        let last = cluster.token(recovered);
        cluster.remove(recovered);

        if restarts {
            let next = Cluster::recover_alone(cluster.now, &cluster.hosts[chosen]);
            assert!(next > last, "member {chosen}: {next:x} after {last:x}");
            continue;
        }
        cluster.run(20_000);
        let now = cluster.now;
        assert_eq!(cluster.hosts[chosen].node.recover(now), Ok(()), "member {chosen}");
        cluster.run_until("it leads", |cluster| cluster.leader() == Some(chosen));
        assert!(cluster.token(chosen) > last);
    }
}

/// The leader learns of a rival council. To overtake it, the leader starts an election in a later generation. Soon
/// after that, all disks are lost, and a new council is founded.
#[test]
fn tokens_of_locks_rise_if_a_council_is_lost_soon_after_it_has_overtaken_another_one() {
    let mut cluster = with_a_change_every_two_seconds(120);
    let before = cluster.lock_block();
    let hosts = core::mem::take(&mut cluster.hosts);
    for host in hosts {
        cluster.start(host.number(), host.disk.as_ref());
    }
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    let (leader, now) = (cluster.leader().unwrap(), cluster.now);
    let known = cluster.hosts[leader].node.announcement().clone();
    let rival = Announcement {
        cluster: known.cluster | 1,
        leader_id: 0,
        addresses: [address(9)].into_iter().collect(),
        ..known
    };
    cluster.hosts[leader].node.handle_announcement(now, address(9), rival, None);
    assert_eq!(cluster.leader(), None, "it overtakes the rival");
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    let last = cluster.lock_block();
    assert!(last > before, "{last} after {before}");
    let mut next = Cluster { now: cluster.now, ..Cluster::new() };
    next.run(5_000);
    next.start(1, None);
    next.found_at_once(0);
    next.run(1_000);
    assert!(next.lock_block() > last, "{} after {last}", next.lock_block());
}

/// The only voter restarts with a clock that is an hour ahead. The other member has no vote, and restarts later.
#[test]
fn member_stores_a_term_that_is_ahead_of_its_clock_and_no_other_one() {
    for (ahead_ms, stores) in [(0, false), (3_600_000, true)] {
        let mut cluster =
            Cluster { now: Instant::from_micros(1_800_000_000_000_000), ..Cluster::new() };
        cluster.start(1, None);
        cluster.found_at_once(0);
        cluster.start(2, None);
        cluster.run(10_000);
        let disk = cluster.remove(0).disk;
        let voter = cluster.start(1, disk.as_ref());
        let unix_ms = cluster.now.as_micros() / 1_000 + ahead_ms;
        cluster.hosts[voter].node.handle_unix_time(cluster.now, unix_ms);
        cluster.run(20_000);
        let stored = cluster.hosts[0].disk.as_ref().unwrap().term;
        assert_eq!(stored.token() == cluster.token(voter), stores, "{stored:?}");
    }
}

/// The machine has no clock with a battery, and gets the time only after the node has started.
#[test]
fn restarted_voter_takes_its_term_from_the_time_of_the_election() {
    let mut cluster = Cluster::founded(0);
    cluster.run(10_000);
    let disk = cluster.remove(0).disk;
    cluster.start(1, disk.as_ref());
    cluster.hosts[0].node.handle_unix_time(cluster.now, 1_800_000_000_000);
    cluster.run_until("it leads", |cluster| cluster.leader().is_some());
    assert!(cluster.hosts[0].node.council().committed().term.number() >= 1_800_000_000);
}

#[test]
fn recovery_is_refused_if_tokens_cannot_rise_any_more() {
    let mut cluster = Cluster::with_voters_in_2027();
    let mut record = cluster.remove(1).disk.unwrap();
    while let Some(later) = record.term.next_generation() {
        record.term = later;
    }
    cluster.hosts.clear();
    cluster.start(2, Some(&record));
    cluster.run(5_000);
    assert_eq!(cluster.hosts[0].node.check_recovery(cluster.now), Err(RecoverError::Unknown));
    assert_eq!(cluster.hosts[0].node.recover(cluster.now), Err(RecoverError::Unknown));
}

/// A daemon that has just started may give a window of minutes. Its start is before the last token of a recent council.
#[test]
fn first_token_is_the_unix_time_within_the_window_of_true_time() {
    let unix_secs = IN_2027.as_micros() / 1_000_000;
    for (window, expected) in [([-60, 60], 0), ([30, 90], 30), ([-90, -30], -30)] {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() };
        let at = cluster.start(1, None);
        let [earliest, latest] = window.map(|it| (unix_secs as i64 + it) * 1_000_000_000);
        cluster.hosts[at].node.handle_clock(cluster.now, TimeWindow::new(earliest, latest));
        cluster.found_at_once(at);
        cluster.run(3_000);
        let first = Term::at_unix_secs(unix_secs.saturating_add_signed(expected));
        assert_eq!(cluster.token(at), first.token(), "{window:?}");
    }
}

/// The first token of three founders with a list. The clocks of these hosts are a minute `behind`.
fn first_token_of_founders(behind: &[u8]) -> u64 {
    let mut cluster = Cluster { now: IN_2027, clocks_behind: behind.into(), ..Cluster::new() };
    let list = [1, 2, 3].map(address);
    for host in 1..=3 {
        let at = cluster.start(host, None);
        cluster.hosts[at].node.found_with(cluster.now, &list, Constants::DEFAULT).unwrap();
    }
    cluster.run_until("the least id leads", |it| it.leader() == Some(0));
    cluster.token(0)
}

/// The clock of host 3 may as well be ahead. Then the tokens of the next council would be lower.
#[test]
fn first_token_has_the_time_of_the_elected_founder_or_of_most_founders() {
    let present = Term::at_unix_secs(IN_2027.as_micros() / 1_000_000).token();
    for (behind, is_present) in [(&[1][..], true), (&[2], true), (&[2, 3], true), (&[1, 2], false)]
    {
        assert_eq!(first_token_of_founders(behind) >= present, is_present, "{behind:?}");
    }
}

#[test]
fn listed_founders_have_to_compare_their_clocks() {
    let test = first_token_has_the_time_of_the_elected_founder_or_of_most_founders;
    assert_needed(Rule::TimeOfMostFounders, test);
}
