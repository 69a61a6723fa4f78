//! Short stories, for coincidences that random walks seldom meet. Machine 0 leads at the start of each.

use midge::council::{Constants, Kernel, Role, Rule, Rules, Term};

use crate::cluster::{Cluster, Sent};
use crate::walk::with_spans;
use crate::walks::{Clocks, MILLI};

const PLAIN: Clocks = Clocks::exact(None);
const BOUNDED: Clocks = Clocks::exact(Some(0));
/// The monotonic clock is far faster than any council allows for.
const RACING: Clocks = Clocks { drift_ppm: 400_000, ..BOUNDED };

impl Cluster {
    /// Five machines, of which the first three vote.
    fn with(lease_ms: u32, promise_ms: u32, rules: Rules) -> Self {
        Self::led(&[PLAIN; 5], 3, with_spans(lease_ms, promise_ms), false, rules)
    }

    /// From now on, only these machines reach each other.
    fn connect(&mut self, machines: &[usize]) {
        for (at, machine) in self.machines.iter_mut().enumerate() {
            machine.side = if machines.contains(&at) { 0 } else { at as u32 + 1 };
        }
    }

    /// Runs until the condition holds. Returns copies of the messages on the way.
    fn until(&mut self, holds: impl Fn(&Self) -> bool) -> Vec<Sent> {
        let (end_ns, mut copies) = (self.now_ns + 20_000 * MILLI, Vec::new());
        while !holds(self) {
            copies.extend(self.sent.first().cloned());
            assert!(self.progress(end_ns, |_| 0), "the story does not go on");
        }
        copies
    }

    fn replay(&mut self, copies: &[Sent], to: usize) {
        for sent in copies.iter().filter(|it| it.to == to) {
            self.deliver(sent);
            self.store(to);
        }
    }

    fn role(&self, at: usize) -> Role {
        self.machines[at].kernel.role()
    }

    fn propose(&mut self, lease_ms: u32, promise_ms: u32) -> bool {
        self.act(0, |it, now| it.change_constants(now, with_spans(lease_ms, promise_ms)).is_ok())
    }

    fn change(&mut self, lease_ms: u32, promise_ms: u32) {
        assert!(self.propose(lease_ms, promise_ms));
        self.run(0);
    }

    /// The others elect a leader without machine 0.
    fn depose(mut self) -> Self {
        self.connect(&[1, 2, 3, 4]);
        self.run(8_000);
        assert!(self.leader().is_some_and(|at| at != 0));
        self
    }
}

/// The story is harmless with all rules, and ends in a violation without this one.
fn needs(rule: Rule, story: fn(Rules) -> Cluster) {
    story(Rules::ALL).judge.verdict().unwrap();
    assert!(story(Rules::without(rule)).judge.verdict().is_err(), "harmless without {rule:?}");
}

#[test]
fn voter_restarts_before_its_vote_is_stored() {
    needs(Rule::StoreVote, |rules| {
        let mut it = Cluster::with(1_000, 1_000, rules);
        it.connect(&[1, 2]);
        it.until(|it| it.role(1) == Role::Candidate);
        it.machines[2].is_stalled = true;
        it.run(0);
        [0, 2].into_iter().for_each(|at| it.restart(at));
        it.machines[2].is_stalled = false;
        it.connect(&[0, 2]);
        it.run(5_000);
        it
    });
}

#[test]
fn vote_of_an_earlier_election_arrives_again() {
    needs(Rule::MatchVote, |rules| {
        let mut it = Cluster::with(1_000, 1_000, rules);
        it.connect(&[1, 2]);
        let copies = it.until(|it| it.role(1) == Role::Leader);
        it.run(0);
        it.connect(&[0, 2]);
        it.run(5_000);
        it.replay(&copies, 1);
        it
    });
}

#[test]
fn older_version_arrives_after_a_newer_one() {
    needs(Rule::TakeNewer, |rules| {
        let mut it = Cluster::with(1_000, 1_000, rules);
        it.connect(&[0, 1]);
        assert!(it.propose(1_000, 1_100));
        let copies = it.until(|it| it.sent.is_empty());
        it.change(1_000, 1_200);
        it.replay(&copies, 1);
        it.depose()
    });
}

#[test]
fn leader_gets_the_acknowledgements_of_its_earlier_term_again() {
    needs(Rule::MatchTerm, |rules| {
        let mut it = Cluster::with(1_000, 1_000, rules);
        let end_ns = it.now_ns + 5_000 * MILLI;
        let copies = it.until(|it| it.now_ns > end_ns);
        for (from, to) in [(0, 1), (1, 0)] {
            assert!(it.transfer(from, Some(to)));
            it.run(2_000);
        }
        it.connect(&[1, 2]);
        for _ in 0..10 {
            it.replay(&copies, 0);
            it.run(200);
        }
        it
    });
}

#[test]
fn new_leader_is_asked_for_other_voters_than_its_predecessor_has_proposed() {
    needs(Rule::ProposeOne, |rules| {
        let mut it = Cluster::with(1_000, 1_000, rules);
        assert!(it.change_voters(0, &[0, 3, 4]));
        it.until(|it| !it.machines[0].kernel.record().state.configuration.is_joint());
        it.connect(&[1, 2, 3, 4]);
        it.until(|it| it.role(1) == Role::Leader);
        it.connect(&[1, 2]);
        it.change_voters(1, &[1, 2]);
        it.run(0);
        it.connect(&[0, 3, 4]);
        it.run(5_000);
        it
    });
}

#[test]
fn leader_has_the_slowest_clock_and_its_voters_the_fastest() {
    needs(Rule::AllowForDrift, |rules| {
        let clocks = [-100_000, 100_000, 100_000].map(|drift_ppm| Clocks { drift_ppm, ..PLAIN });
        let constants = Constants { drift_ppm: 100_000, ..Constants::DEFAULT };
        Cluster::led(&clocks, 3, constants, false, rules).depose()
    });
}

#[test]
fn monotonic_clocks_of_the_voters_race() {
    needs(Rule::BothClocks, |rules| {
        Cluster::led(&[BOUNDED, RACING, RACING], 3, Constants::DEFAULT, false, rules).depose()
    });
}

#[test]
fn later_heartbeat_asks_for_less_true_time_than_an_earlier_one() {
    needs(Rule::LeastTrueTime, |rules| {
        let clocks = [BOUNDED, RACING, RACING, RACING, RACING];
        let mut it = Cluster::led(&clocks, 5, Constants::DEFAULT, false, rules);
        it.connect(&[]);
        it.run(400);
        // The second window begins earlier, as a wider one does.
        for (voter, error_ms) in [(1, 0), (2, -400)] {
            it.run(2);
            it.connect(&[0, voter]);
            it.machines[0].clocks.error_ns = error_ms * MILLI;
            it.confirm(0);
            it.run(0);
        }
        it.machines[0].clocks.error_ns = 0;
        it.connect(&[2, 3, 4]);
        it.run(2_000);
        it
    });
}

#[test]
fn lease_gets_shorter() {
    needs(Rule::NeverShorten, |rules| {
        let mut it = Cluster::with(6_000, 6_000, rules);
        it.change(400, 6_000);
        it.depose()
    });
}

#[test]
fn lease_gets_shorter_and_the_voters_change_while_a_client_relies_on_the_leader() {
    needs(Rule::AskForTold, |rules| {
        let mut it = Cluster::with(6_000, 6_000, rules);
        assert!(it.grant(0, 4_000));
        it.change(400, 6_000);
        assert!(it.change_voters(0, &[0, 3, 4]));
        it.run(0);
        it.depose()
    });
}

#[test]
fn longest_promise_gets_shorter_and_the_voters_restart() {
    needs(Rule::LowerPromiseLate, |rules| {
        let mut it = Cluster::with(6_000, 6_000, rules);
        it.propose(400, 400);
        it.run(0);
        [1, 2].into_iter().for_each(|at| it.restart(at));
        it.depose()
    });
}

#[test]
fn lease_gets_longer_and_a_voter_with_a_slow_disk_restarts() {
    needs(Rule::PromiseWithinDisk, |rules| {
        let mut it = Cluster::with(400, 400, rules);
        it.machines[2].is_stalled = true;
        it.change(400, 6_000);
        it.connect(&[0, 2]);
        it.change(6_000, 6_000);
        it.restart(2);
        it.machines[2].is_stalled = false;
        it.depose()
    });
}

#[test]
fn guest_learns_an_outdated_longest_promise_and_restarts() {
    needs(Rule::PromiseWithState, |rules| {
        let mut it = Cluster::with(400, 6_000, rules);
        it.invite(0, 3);
        it.run(0);
        it.connect(&[0, 1, 2, 4]);
        it.change(400, 400);
        let outdated = it.machines[0].kernel.record().state.clone();
        it.change(400, 6_000);
        it.connect(&[0, 3]);
        it.change(6_000, 6_000);
        it.connect(&[0, 1, 2, 4]);
        it.learn(3, &outdated);
        it.confirm(0);
        it.run(0);
        it.restart(3);
        it.change(400, 6_000);
        assert!(it.change_voters(0, &[0, 3, 4]));
        it.run(0);
        it.depose()
    });
}

#[test]
fn leader_is_asked_to_confirm_after_a_pause_that_nobody_has_reported() {
    needs(Rule::ConfirmAnew, |rules| {
        let mut it = Cluster::with(1_000, 1_000, rules);
        it.judge.ignores_leases = true;
        it.pause(0);
        let mut it = it.depose();
        it.resume(0, false);
        it.connect(&[0, 1, 2]);
        it.confirm(0);
        it.run(0);
        it
    });
}

#[test]
fn leader_that_needs_a_bounded_clock_has_no_lease_without_true_time() {
    let mut it = Cluster::led(&[BOUNDED; 3], 3, Constants::DEFAULT, true, Rules::ALL);
    it.machines[0].clocks.width_ns = None;
    it.run(500);
    it.machines[0].clocks.width_ns = Some(0);
    assert_eq!(it.leader(), None);
    it.run(250);
    assert_eq!(it.leader(), Some(0));
}

#[test]
fn client_lease_from_a_wrong_clock_holds_up_a_transfer_only_for_the_longest_promise() {
    let mut it = Cluster::led(&[BOUNDED; 3], 3, Constants::DEFAULT, false, Rules::ALL);
    it.machines[0].clocks.error_ns = 3_600_000 * MILLI;
    it.run(500);
    assert!(it.grant(0, 100));
    it.machines[0].clocks.error_ns = 0;
    assert!(it.transfer(0, Some(1)));
    it.run(2_000);
    assert_eq!(it.leader(), Some(1));
}

#[test]
fn leader_waits_for_the_first_answers_of_new_voters() {
    let mut it = Cluster::with(1_000, 1_000, Rules::ALL);
    it.run(5_000);
    assert!(it.change_voters(0, &[0, 3, 4]));
    it.act(0, Kernel::handle_timeout);
    it.run(0);
    assert_eq!(it.leader(), Some(0));
}

#[test]
fn wall_clock_gives_the_term_only_if_no_commit_was_seen_since_the_start() {
    let by_clock = Term::at_unix_secs(1_700_000_000);
    for restarts in [false, true] {
        let mut it = Cluster::with(1_000, 1_000, Rules::ALL);
        if restarts {
            it.restart(1);
        }
        it.machines[1].kernel.set_clock_term(by_clock);
        let it = it.depose();
        assert_eq!(it.machines[1].kernel.record().term == by_clock, restarts);
    }
}
