//! A forced recovery marks the founding claim only after the lost voters have returned, and have read it.

use super::claim_marks::mark;
use super::*;

impl Cluster {
    /// The host at this position reads the claim of its council.
    fn confirm_claim(&mut self, at: usize) {
        let node = &mut self.hosts[at].node;
        node.set_checks_end(true);
        node.note_claim_read_at(self.now);
        node.handle_own_claim(self.now, mark(node, 0, 0));
        node.dismiss_told_end(self.now);
        node.pass_end_check(self.now);
    }

    /// All voters restart, and find the claim of their council.
    fn returned() -> Self {
        let mut cluster = Self { now: IN_2027, ..Self::new() }.found_with_the_claim(1_000);
        cluster.elect_after_a_restart();
        cluster.run(500);
        (0..3).for_each(|at| cluster.confirm_claim(at));
        cluster.run_until("a leader", |cluster| cluster.leader().is_some());
        cluster
    }

    /// The leader reads the claim again after each of these pauses.
    fn watch_claim(&mut self, pauses_secs: &[u64]) {
        for secs in pauses_secs {
            self.run(secs * 1_000);
            self.confirm_claim(self.leader().unwrap());
        }
    }

    /// The leader reads a mark of the next generation, with this `recovery`.
    fn show_mark_to_leader(&mut self, recovery: u64) {
        self.run(100);
        let leader = self.leader().unwrap();
        let node = &mut self.hosts[leader].node;
        let founder = mark(node, 1, recovery);
        node.note_claim_read_at(self.now);
        node.handle_own_claim(self.now, founder);
        node.note_next_founder(self.now, founder, false);
    }

    /// The leader fails. Returns whether the next one watches the claim.
    fn does_next_leader_watch(&mut self) -> bool {
        self.remove(self.leader().unwrap());
        self.run_until("the next leader", |cluster| cluster.leader().is_some());
        self.hosts[self.leader().unwrap()].node.council().awaits_late_mark()
    }

    /// The positions of the two voters that do not lead.
    fn followers_of_three(&self) -> [usize; 2] {
        [1, 2].map(|offset| (self.leader().unwrap() + offset) % 3)
    }
}

/// The store may fail again after the first reading. The other voters have just read the claim, and still elect no
/// other leader.
#[test]
fn voters_that_have_returned_give_way_to_a_late_mark_for_two_minutes() {
    for (pauses_secs, recovery, ends) in [
        (&[][..], 5, true),
        (&[][..], 0, false),
        (&[10], 5, true),
        (&[10; 11], 5, true),
        (&[10; 12], 5, false),
        (&[200], 5, true),
        (&[200, 15, 15, 15, 15, 15, 15, 15], 5, false),
    ] {
        let mut cluster = Cluster::returned();
        cluster.watch_claim(pauses_secs);
        cluster.show_mark_to_leader(recovery);
        cluster.run_while_voters_doubt(ends, 1_000);
        let has_ended = |host: &Host| !host.node.council().has_council();
        assert!(cluster.hosts.iter().all(|host| has_ended(host) == ends), "{pauses_secs:?}");
    }
}

#[test]
fn next_leader_watches_the_claim_for_the_rest_of_the_time() {
    for (readings, watches) in [(2, true), (12, false)] {
        let mut cluster = Cluster::returned();
        cluster.watch_claim(&[10; 12][..readings]);
        cluster.run(5_000);
        assert_eq!(cluster.does_next_leader_watch(), watches, "{readings}");
    }
}

#[test]
fn voters_that_restart_learn_of_the_watch() {
    let mut cluster = Cluster::returned();
    for host in cluster.followers_of_three().map(|at| at as u8 + 1) {
        cluster.restart_host(host);
        cluster.confirm_claim(cluster.position(host));
        cluster.run(900);
    }
    cluster.run(3_000);
    assert!(cluster.does_next_leader_watch());
}

/// The store fails before the first reading, or right after it.
#[test]
fn next_leader_watches_the_claim_after_a_long_failure_of_the_store() {
    for has_read in [false, true] {
        let mut cluster = Cluster::returned();
        if !has_read {
            cluster.elect_after_a_restart();
            cluster.run(30_000);
            let followers = cluster.followers_of_three().map(|at| at as u8 + 1);
            for host in followers {
                cluster.restart_host(host);
                cluster.run(5_000);
            }
        }
        cluster.run(200_000);
        assert!(cluster.does_next_leader_watch(), "{has_read}");
    }
}

#[test]
fn leader_that_is_elected_again_goes_on_watching_after_a_long_failure_of_the_store() {
    let mut cluster = Cluster::returned();
    cluster.run(200_000);
    let leader = cluster.leader().unwrap();
    let (token, now) = (cluster.token(leader), cluster.now);
    let protocols = &mut cluster.hosts[leader].node.protocols;
    let clocks = protocols.clocks(now);
    protocols.council.start_election(&clocks);
    cluster.run(5_000);
    assert!(cluster.leader() == Some(leader) && cluster.token(leader) > token);
    assert!(cluster.hosts[leader].node.council().awaits_late_mark());
}

/// Otherwise the mark of an abandoned recovery would end the council at any later change of leader.
#[test]
fn watch_also_ends_for_voters_that_miss_the_readings() {
    let mut cluster = Cluster::returned();
    for at in cluster.followers_of_three() {
        cluster.hosts[at].cut = true;
        cluster.watch_claim(&[10; 6]);
        cluster.hosts[at].cut = false;
        cluster.run(20_000);
    }
    cluster.watch_claim(&[10; 3]);
    assert!(!cluster.hosts[cluster.leader().unwrap()].node.council().awaits_late_mark());
    assert!(!cluster.does_next_leader_watch());
}

#[test]
fn rules_of_a_late_mark_are_needed() {
    for rule in [Rule::AwaitLateMark, Rule::DoubtNewMark] {
        assert_needed(rule, voters_that_have_returned_give_way_to_a_late_mark_for_two_minutes);
    }
    assert_needed(Rule::TellOfWatch, voters_that_restart_learn_of_the_watch);
    assert_needed(
        Rule::TellOfWatch,
        next_leader_watches_the_claim_after_a_long_failure_of_the_store,
    );
}
