//! The mark in the founding claim shows that a council was replaced, or that the claim was removed.

use super::*;
use crate::council::{ClaimMark, Inquiry, LostCouncil, ToldClaim};

/// The founder in the claim of this node's council, if that was `later` by some generations, and made by this
/// `recovery`.
pub(super) fn mark<const N: usize>(node: &Node<N>, later: u64, recovery: u64) -> u64 {
    let Record { cluster, term, .. } = *node.council().record();
    let term = Term::from_token(term.token() + (later << 40)).unwrap();
    ClaimMark::of(cluster | recovery, term).written_into(cluster)
}

/// The elected node may be unable to read the claim, so a follower acts on it, too.
#[test]
fn mark_of_a_later_generation_or_a_rival_ends_the_council_in_an_inquiry() {
    for (later, recovery, ends) in [(0, 0, false), (1, 0, true), (0, 5, true), (1, 5, true)] {
        for reader in [0, 1] {
            let mut cluster = Cluster::founded_with_the_claim(1_000);
            let mark = mark(&cluster.hosts[0].node, later, recovery);
            let elected = cluster.elect_after_a_restart();
            cluster.run(500);
            cluster.hosts[(elected + reader) % 3].node.handle_own_claim(cluster.now, mark);
            cluster.run_while_voters_doubt(ends, 1_000);
            assert!(cluster.hosts.iter().all(|host| host.node.council().has_council() != ends));
        }
    }
}

/// Lost voters may have returned without the means to read the claim. If the leader has seen the claim without the
/// mark, somebody has recovered a council that was running.
#[test]
fn outside_an_inquiry_only_a_leader_that_has_missed_the_recovery_gives_way() {
    for (reader, has_read, recovery, ends) in
        [(0, false, 5, true), (0, true, 5, false), (0, false, 0, false), (1, false, 5, false)]
    {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        let at = (cluster.leader().unwrap() + reader) % 3;
        let node = &mut cluster.hosts[at].node;
        if has_read {
            node.handle_own_claim(cluster.now, mark(node, 0, 0));
        }
        node.handle_own_claim(cluster.now, mark(node, 1, recovery));
        cluster.run(DOUBT_MS);
        assert!(cluster.hosts.iter().all(|host| host.node.council().has_council() != ends));
    }
}

/// The voters cannot read the claim, so they ask all members to do so.
#[test]
fn member_without_a_vote_reads_the_mark_for_the_voters() {
    for (later, recovery, ends) in [(1, 5, true), (1, 0, true), (0, 0, false)] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        let at = cluster.start(4, None);
        cluster.hosts[at].node.set_checks_end(true);
        cluster.run(10_000);
        cluster.elect_after_a_restart();
        cluster.run_until("a reading", |cluster| cluster.hosts[0].node.end_check_since().is_some());
        let member = &mut cluster.hosts[0].node;
        assert!(!member.council().has_vote());
        member.handle_own_claim(cluster.now, mark(member, later, recovery));
        cluster.run_while_voters_doubt(ends, 3_000);
        let has_ended = |host: &Host| host.node.council().ended().is_some();
        assert!(cluster.hosts[1..].iter().all(|host| has_ended(host) == ends));
        // The record of the member may lack a generation, so it acts only on another recovery by itself.
        assert_eq!(has_ended(&cluster.hosts[0]), recovery != 0);
    }
}

/// The council may have overtaken another one without this node, and may have written the mark itself.
#[test]
fn voter_that_is_cut_off_keeps_its_vote_although_the_mark_is_later() {
    for reader in [0, 1] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        let at = (cluster.elect_after_a_restart() + reader) % 3;
        cluster.run(500);
        cluster.hosts[at].cut = true;
        cluster.run(1_500);
        let node = &mut cluster.hosts[at].node;
        assert!(node.end_check_since().is_some());
        node.handle_own_claim(cluster.now, mark(node, 1, 0));
        assert!(node.council().has_vote());
    }
}

/// A claim of the first release may look like a mark far ahead of the clock.
#[test]
fn recovery_rises_above_the_marks_that_a_voter_has_read() {
    for (is_own, later, rise) in [(true, 1, 2), (true, 500, 501), (false, 4, 5), (false, 5, 1)] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);

        let node = &mut cluster.hosts[0].node;
        node.note_founder_in_claim(mark(node, later, 5) ^ u64::from(!is_own) << 32);
        let clocks = node.protocols.clocks(cluster.now);
        let council = &mut node.protocols.council;
        let Record { cluster, term, ref state, .. } = *council.record();
        let lost = LostCouncil { cluster, id: state.id, promise_ms: 0 };
        assert!(council.recover(&clocks, &lost, 7));
        assert_eq!(council.mark().generation(), term.generation() + rise);
    }
}

/// An operator has abandoned a recovery, and has removed its claim. A resource may have seen its tokens, and those of
/// its locks, which begin at the time of the recovery.
#[test]
fn council_rises_above_a_mark_that_was_removed() {
    for reader in 0..4 {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        let recovered_at = cluster.now.as_micros() / 1_000_000;
        assert!(cluster.lock_block() < recovered_at);
        cluster.start(4, None);
        cluster.run(10_000);
        let node = &mut cluster.hosts[reader].node;
        let (generation, own) = (node.council().mark().generation(), mark(node, 0, 0));
        for founder in [own, mark(node, 2, 5), own] {
            node.handle_own_claim(cluster.now, founder);
        }
        cluster.run(10_000);
        let leader = cluster.leader().unwrap();
        assert_eq!(cluster.hosts[leader].node.council().mark().generation(), generation + 3);
        assert!(cluster.lock_block() > recovered_at, "{reader}");

        // Another reading causes no election.
        let token = cluster.token(leader);
        cluster.hosts[reader].node.handle_own_claim(cluster.now, own);
        cluster.run(10_000);
        assert_eq!(cluster.token(cluster.leader().unwrap()), token, "{reader}");
    }
}

impl Cluster {
    /// Runs until a node leads, and returns its term. Meanwhile, each of the `readers` finds zeros whenever it needs
    /// the claim. The other hosts do not reach the store.
    fn lead_with_a_removed_claim(&mut self, readers: &[usize]) -> Term {
        for _ in 0..30_000 {
            for at in readers {
                let node = &mut self.hosts[*at].node;
                if node.end_check_since().is_some() {
                    node.handle_own_claim(self.now, node.council().claimant().unwrap());
                    node.pass_end_check(self.now);
                }
            }
            self.run(1);
            if let Some(leader) = self.leader() {
                return Term::from_token(self.token(leader)).unwrap();
            }
        }
        panic!("no leader");
    }

    /// The term of a council that was founded a second ago.
    pub(super) fn term_of_the_clock(&self) -> Term {
        Term::at_unix_secs(self.now.as_micros() / 1_000_000 - 1)
    }
}

/// The council is two weeks old when its voters return, or a minute. They have restarted, or were only cut off. They
/// find that the claim was removed. A lost council may have been recovered or founded up to now.
#[test]
fn council_takes_a_term_of_the_clock_if_its_claim_was_removed() {
    for (days, restarts) in [(14, true), (0, true), (0, false)] {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
        cluster.hosts.iter_mut().for_each(|host| host.cut = true);
        cluster.run(20_000);
        cluster.hosts.iter_mut().for_each(|host| host.cut = false);
        cluster.now += Duration::from_secs(days * 86_400);
        let lost = cluster.term_of_the_clock();
        if restarts {
            cluster.elect_after_a_restart();
        }
        let began_at = cluster.now;
        let term = cluster.lead_with_a_removed_claim(&[0, 1, 2]);
        assert!(term > lost && term.generation() == lost.generation(), "{term:?} {lost:?}");
        assert!(cluster.now.since(began_at) < Duration::from_secs(10), "{days} {restarts}");
    }
}

/// A lost council may have taken this generation from the mark, and its number from the clock.
#[test]
fn council_ahead_of_the_clock_takes_a_number_of_the_clock_if_its_claim_was_removed() {
    let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
    let node = &mut cluster.hosts[0].node;
    for founder in [mark(node, 2, 5), mark(node, 0, 0)] {
        node.handle_own_claim(cluster.now, founder);
    }
    cluster.run(10_000);
    let before = Term::from_token(cluster.token(cluster.leader().unwrap())).unwrap();
    assert!(before.generation() > cluster.term_of_the_clock().generation());
    cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
    cluster.hosts.iter_mut().for_each(|host| host.cut = true);
    cluster.run(20_000);
    cluster.hosts.iter_mut().for_each(|host| host.cut = false);
    let lost = cluster.term_of_the_clock();
    let term = cluster.lead_with_a_removed_claim(&[0, 1, 2]);
    assert!(term.number() > lost.number() && term.generation() == before.generation(), "{term:?}");
}

/// Until then, the elected node may hear of a recovered council that lives.
#[test]
fn elected_node_does_not_rise_while_it_waits_for_news() {
    let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
    cluster.now += Duration::from_secs(14 * 86_400);
    let elected = cluster.elect_after_a_restart();
    let node = &mut cluster.hosts[elected].node;
    let term = node.council().record().term;
    node.handle_own_claim(cluster.now, node.council().claimant().unwrap());
    node.pass_end_check(cluster.now);
    cluster.run(1_000);
    assert_eq!(cluster.hosts[elected].node.council().record().term, term);
}

#[test]
fn elected_node_rises_if_only_another_member_reads_the_zeros() {
    for is_voter in [true, false] {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        cluster.start(4, None);
        cluster.hosts[3].node.set_checks_end(true);
        cluster.run(10_000);
        cluster.now += Duration::from_secs(14 * 86_400);
        let lost = cluster.term_of_the_clock();
        let elected = cluster.elect_after_a_restart();
        let reader = if is_voter { elected % 3 + 1 } else { cluster.position(4) };
        let term = cluster.lead_with_a_removed_claim(&[reader]);
        assert!(term > lost, "{is_voter}: {term:?} {lost:?}");
    }
}

/// One clock is wrong, by seconds or by weeks. The voters find the removal in an inquiry, or when one of them leads.
#[test]
fn elected_node_takes_the_time_of_most_voters() {
    for (wrong, error_secs) in [(0, -30), (0, -1_200_000), (1, -1_200_000), (1, 2_600_000)] {
        for leads in [false, true] {
            let mut cluster =
                Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
            let elected =
                if leads { cluster.leader().unwrap() } else { cluster.elect_after_a_restart() };
            let right = cluster.now.as_micros() / 1_000_000 + 14 * 86_400;
            for at in 0..3 {
                let secs = right.saturating_add_signed(if at == wrong { error_secs } else { 0 });
                cluster.hosts[(elected + at) % 3].node.handle_unix_time(cluster.now, secs * 1_000);
            }
            let node = &mut cluster.hosts[elected].node;
            node.handle_own_claim(cluster.now, node.council().claimant().unwrap());
            cluster.run(1_000);
            let term = cluster.lead_with_a_removed_claim(&[elected]);
            assert!((right..right + 10).contains(&term.number()), "{error_secs} {leads}: {term:?}");
            assert_eq!(term.generation(), Term::at_unix_secs(right).generation());
        }
    }
}

/// The inquiry of an only voter lapses while its disk writes.
#[test]
fn only_voter_with_a_slow_disk_rises_only_once() {
    let mut cluster = Cluster { now: IN_2027, ..Cluster::new() };
    cluster.start(1, None);
    cluster.found_at_once(0);
    cluster.run(60_000);
    let disk = cluster.remove(0).disk;
    cluster.start(1, disk.as_ref());
    cluster.hosts[0].node.set_checks_end(true);
    cluster.hosts[0].write_time = Duration::from_secs(4);
    let lost = cluster.term_of_the_clock();
    assert!(cluster.lead_with_a_removed_claim(&[0]) > lost);
}

/// The leader may have begun to lead without the claim. A member that wrote a mark would hide the removal from it.
#[test]
fn leader_rises_once_and_reads_the_claim_if_a_member_finds_zeros() {
    for reader in 0..4 {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        cluster.start(4, None);
        cluster.run(10_000);
        cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
        let find_zeros = |cluster: &mut Cluster| {
            let node = &mut cluster.hosts[reader].node;
            node.handle_own_claim(cluster.now, node.council().claimant().unwrap());
        };
        let writers = |cluster: &Cluster| -> List<usize> {
            (0..4).filter(|at| cluster.hosts[*at].node.council().may_clear_removal()).collect()
        };
        let lost = cluster.term_of_the_clock();
        find_zeros(&mut cluster);
        assert_eq!(writers(&cluster), []);
        cluster.run(100_000);
        let leader = cluster.leader().expect("a leader");
        let token = cluster.token(leader);
        assert!(token > lost.token(), "{reader}");
        assert_eq!(writers(&cluster), [leader]);
        assert!(cluster.hosts[leader].node.end_check_since().is_some());

        // A store that cannot replace the claim keeps the zeros.
        find_zeros(&mut cluster);
        cluster.run(10_000);
        assert_eq!(cluster.token(leader), token, "{reader}");
    }
}

/// The disk of the only voter is from a backup. It has begun to lead while the store was down.
#[test]
fn leader_does_not_rise_into_a_later_mark_that_shows_a_removal() {
    for wait_ms in (20_000..21_000).step_by(100) {
        let mut cluster = told_claims::returning_beside_a_new_machine();
        cluster.run(wait_ms);
        assert_eq!(cluster.leader(), Some(0));
        let Record { cluster: id, term, .. } = *cluster.hosts[0].node.council().record();
        let secs = term.number() + 30 * 86_400;
        cluster.hosts[0].node.handle_unix_time(cluster.now, secs * 1_000);
        let founder = ClaimMark::of(id, Term::at_unix_secs(secs)).written_after_removal(id);
        let member = &mut cluster.hosts[1].node;
        member.note_claim_read_at(cluster.now);
        member.handle_own_claim(cluster.now, founder);
        member.dismiss_told_end(cluster.now);
        member.pass_end_check(cluster.now);
        cluster.run(10_000);
        assert!(!cluster.hosts[0].node.council().has_council(), "{wait_ms}");
    }
}

/// The news that a reading has named the council may arrive before the warning of its mark.
#[test]
fn later_generation_in_a_reading_leaves_the_council_unchecked() {
    let mut cluster = told_claims::returning_beside_a_new_machine();
    cluster.run(20_000);
    let Record { cluster: id, term, .. } = *cluster.hosts[0].node.council().record();
    let later = ClaimMark::of(id, term.next_generation().unwrap());
    cluster.hosts[1].node.protocols.council.note_held_claim(cluster.now, later.generation());
    cluster.run(3_000);
    let member = &mut cluster.hosts[1].node;
    assert!(!member.has_read_of_replaced_leader(cluster.now));
    member.handle_own_claim(cluster.now, later.written_into(id));
    assert!(member.has_read_of_replaced_leader(cluster.now));
    cluster.run(3_000);
    assert!(!cluster.hosts[0].node.council().has_council());
}

#[test]
fn told_mark_counts_until_a_later_reading_has_an_earlier_generation() {
    for is_gone in [false, true] {
        let mut cluster = told_claims::returning_beside_a_new_machine();
        cluster.run(3_000);
        let (now, node) = (cluster.now, &mut cluster.hosts[0].node);
        let Record { cluster: id, term, .. } = *node.council().record();
        let [own, later] = [term, term.next_generation().unwrap()]
            .map(|it| ClaimMark::of(id, it).written_into(id));
        node.note_claim_read_at(now);
        node.note_founder_in_claim(if is_gone { own } else { later });
        node.dismiss_told_end(now);
        let read_at = now - Duration::from_secs(1);
        node.protocols
            .council
            .note_told_claim(now, ToldClaim { founder: later, read_at, span_ms: 0 });
        assert_eq!(node.council().told_claim().is_none(), is_gone);
    }
}

#[test]
fn restarted_member_lets_the_leader_rise_above_a_mark_that_is_gone() {
    let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
    cluster.start(4, None);
    cluster.run(10_000);
    let Record { cluster: id, term, .. } = *cluster.hosts[0].node.council().record();
    let later = ClaimMark::of(id, term.next_generation().unwrap());
    cluster.hosts[3].node.handle_own_claim(cluster.now, later.written_into(id));
    cluster.restart_host(4);
    cluster.run(3_000);
    cluster.hosts[3].node.handle_own_claim(cluster.now, ClaimMark::of(id, term).written_into(id));
    cluster.run(10_000);
    let leader = cluster.leader().unwrap();
    assert!(cluster.hosts[leader].node.council().mark().generation() > later.generation());
}

#[test]
fn rules_of_the_mark_are_needed() {
    assert_needed(
        Rule::CompareHeldGeneration,
        later_generation_in_a_reading_leaves_the_council_unchecked,
    );
    assert_needed(
        Rule::JudgeMarkBeforeRise,
        leader_does_not_rise_into_a_later_mark_that_shows_a_removal,
    );
    assert_needed(
        Rule::GiveWayToMark,
        mark_of_a_later_generation_or_a_rival_ends_the_council_in_an_inquiry,
    );
    assert_needed(Rule::RiseAboveMark, council_rises_above_a_mark_that_was_removed);
    assert_needed(
        Rule::RiseAfterRemoval,
        council_takes_a_term_of_the_clock_if_its_claim_was_removed,
    );
    assert_needed(Rule::ShareRemoval, elected_node_rises_if_only_another_member_reads_the_zeros);
}

/// After each reading, the leader asks the voters for their clocks. Their answers must not cause the next reading.
#[test]
fn leader_reads_the_claim_once_while_it_waits_for_the_clocks_after_a_removal() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let voter = cluster.hosts[1].node.council().me().id;
    let leader = &mut cluster.hosts[0].node;
    leader.set_checks_end(true);
    for reads in [true, false] {
        let told = Inquiry { removal: Some(Term::ZERO), ..Inquiry::without_news(0, voter) };
        leader.protocols.council.handle_removal(cluster.now, &told);
        assert_eq!(leader.end_check_since().is_some(), reads);
        leader.pass_end_check(cluster.now);
    }
}
