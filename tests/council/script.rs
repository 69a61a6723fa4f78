//! Scripted situations that random walks meet too seldom.

use midge::council::{
    Ack, Body, Configuration, Constants, Council, Message, Role, Rule, Rules, Version, Voters,
};
use midge::rng::Rng;

use crate::judge::Judge;
use crate::node::{Node, address};
use crate::walks::{Clocks, MILLI, START_NS, Verdict, Violation};

/// Simulated nodes with the ids 1 to n. A message arrives at once, or is lost, as `links` says.
struct Stage {
    rng: Rng,
    rules: Rules,
    now_ns: i64,
    nodes: Vec<Node>,
    /// Whether messages from one node to another arrive.
    links: fn(u64, u64) -> bool,
    /// The nodes whose timers run.
    awake: Vec<u64>,
    /// The nodes whose disks do not write anything.
    stuck: Vec<u64>,
    judge: Judge,
    /// The messages that `deliver_all` has handled, also those that a link has lost.
    sent: Vec<Message>,
}

fn all(_: u64, _: u64) -> bool {
    true
}

/// Nodes 1 and 4 reach each other, and so do nodes 2 and 3.
fn in_pairs(from: u64, to: u64) -> bool {
    from + to == 5
}

impl Stage {
    /// Node 1 founds a council, and is its only voter.
    fn founded(count: u64, rules: Rules, constants: Constants) -> Self {
        Self::founded_with(Clocks::exact(None), count, rules, constants)
    }

    fn founded_with(clocks: Clocks, count: u64, rules: Rules, constants: Constants) -> Self {
        let mut stage = Self {
            rng: Rng::new(1),
            rules,
            now_ns: START_NS,
            nodes: Vec::new(),
            links: all,
            awake: (1..=count).collect(),
            stuck: Vec::new(),
            judge: Judge::default(),
            sent: Vec::new(),
        };
        for id in 1..=count {
            let mut node = Node::new(id, clocks, true);
            node.start(stage.now_ns, rules, &mut stage.rng, id);
            stage.nodes.push(node);
        }
        let now = stage.nodes[0].clocks.read(stage.now_ns, &mut stage.rng);
        stage.nodes[0].found(&now, constants);
        stage
    }

    fn council(&self, id: u64) -> &Council {
        self.nodes[id as usize - 1].council.as_ref().expect("it runs")
    }

    fn voters(&self, id: u64) -> &Configuration {
        &self.council(id).record().state.configuration
    }

    /// Calls `act` with the council of a node. Then the node writes its records, unless its disk is stuck.
    fn act<T>(&mut self, id: u64, act: impl FnOnce(&mut Council, &midge::council::Now) -> T) -> T {
        let node = &mut self.nodes[id as usize - 1];
        let now = node.clocks.read(self.now_ns, &mut self.rng);
        let council = node.council.as_mut().expect("it runs");
        let before = council.record().state.clone();
        let done = act(council, &now);
        self.judge.proposed(&before, &council.record().state.clone());
        while !self.stuck.contains(&id) && node.has_to_write() {
            let before = node.council.as_ref().expect("it runs").record().state.clone();
            node.write(&now);
            let after = node.council.as_ref().expect("it runs").record().state.clone();
            self.judge.proposed(&before, &after);
        }
        done
    }

    /// Delivers messages one after the other, until there are none or `until` holds. When `until` holds, the messages
    /// that are under way are lost.
    fn deliver_all(&mut self, until: &impl Fn(&Self) -> bool) -> Verdict {
        loop {
            let now_ns = self.now_ns;
            let sent: Vec<Message> = self
                .nodes
                .iter_mut()
                .filter_map(|node| {
                    let now = node.clocks.read(now_ns, &mut self.rng);
                    node.send(&now)
                })
                .collect();
            if sent.is_empty() {
                return Ok(());
            }
            for message in sent {
                self.sent.push(message.clone());
                if until(self) {
                    return Ok(());
                }
                if (self.links)(message.from.id, message.to.id) {
                    self.act(message.to.id, |council, now| {
                        let _ = council.handle_message(now, &message);
                    });
                    self.judge.check_nodes(self.now_ns, &self.nodes)?;
                }
            }
        }
    }

    /// Runs until the condition holds, for at most 20 s of simulated time. Returns whether it holds.
    fn run_until(&mut self, until: impl Fn(&Self) -> bool) -> Result<bool, Violation> {
        for _ in 0..20_000 {
            self.deliver_all(&until)?;
            if until(self) {
                return Ok(true);
            }
            self.now_ns += MILLI;
            for id in self.awake.clone() {
                self.act(id, |council, now| {
                    if council.poll_timeout().is_some_and(|at| at <= now.mono) {
                        council.handle_timeout(now);
                    }
                });
            }
            self.judge.check_nodes(self.now_ns, &self.nodes)?;
        }
        Ok(false)
    }

    fn change_voters(&mut self, leader: u64, ids: &[u64]) {
        let target: Voters =
            ids.iter().map(|id| midge::council::Voter { id: *id, address: address(*id) }).collect();
        self.act(leader, |council, now| council.change_voters(now, &target)).expect("it leads");
    }

    /// Runs for this many milliseconds.
    fn run(&mut self, ms: i64) -> Verdict {
        let end = self.now_ns + ms * MILLI;
        self.run_until(|s| s.now_ns >= end).map(drop)
    }

    /// Runs until this node leads, and everything that it proposed is committed.
    fn run_until_led_by(&mut self, id: u64) -> Result<bool, Violation> {
        self.run_until(|s| {
            let council = s.council(id);
            let settled = council.committed() == council.record().state.id;
            council.role() == Role::Leader && settled
        })
    }

    /// Delivers one message, even if `links` would lose it.
    fn deliver(&mut self, message: &Message) -> Verdict {
        self.act(message.to.id, |council, now| {
            let _ = council.handle_message(now, message);
        });
        self.judge.check_nodes(self.now_ns, &self.nodes)
    }

    /// A node crashes, and starts again with its disk.
    fn restart(&mut self, id: u64) {
        let node = &mut self.nodes[id as usize - 1];
        node.crash(&mut self.rng);
        node.start(self.now_ns, self.rules, &mut self.rng, id);
    }

    /// All messages that have not arrived yet are lost.
    fn lose_messages(&mut self) {
        for node in &mut self.nodes {
            let now = node.clocks.read(self.now_ns, &mut self.rng);
            while node.send(&now).is_some() {}
        }
    }
}

const CONSTANTS: Constants =
    Constants { lease_ms: 1_000, promise_ms: 1_000, heartbeat_ms: 100, ..Constants::DEFAULT };

/// Nodes 1 to `count`. The first three are the voters, node 1 leads, and everything is committed.
fn three_voters(count: u64, rules: Rules) -> Result<Stage, Violation> {
    let stage = Stage::founded(count, rules, CONSTANTS);
    with_three(stage)
}

/// Node 1 makes nodes 2 and 3 voters, too.
fn with_three(mut stage: Stage) -> Result<Stage, Violation> {
    assert!(stage.run_until_led_by(1)?, "node 1 is elected");
    stage.change_voters(1, &[1, 2, 3]);
    let has_three = |s: &Stage, id| s.voters(id).old_set().len() == 3 && !s.voters(id).is_joint();
    assert!(stage.run_until(|s| (1..=3).all(|id| has_three(s, id)))?, "there are three voters");
    assert!(stage.run_until_led_by(1)?, "node 1 still leads");
    Ok(stage)
}

/// Checks that a script finds a violation if the nodes do not follow this rule, and none if they follow all rules.
fn assert_needed(rule: Rule, script: impl Fn(Rules) -> Verdict) {
    script(Rules::ALL).expect("the council is safe with all rules");
    let broken = script(Rules::without(rule));
    println!("{rule:?}: {broken:?}");
    assert!(broken.is_err(), "{rule:?} is not needed");
}

/// Node 1 leads, and replaces voter 3 by node 4. The joint configuration is committed. Only node 1 has the new
/// configuration when it is cut off. Then majorities of the old and the new voters elect node 2. If node 2 went back to
/// the old voters, these could commit one state, and the new voters another one.
fn inherited_change(rules: Rules) -> Verdict {
    let mut stage = three_voters(4, rules)?;
    stage.change_voters(1, &[1, 2, 4]);
    let is_new = |s: &Stage| !s.voters(1).is_joint() && s.voters(1).contains(4);
    assert!(stage.run_until(is_new)?);
    assert!(stage.voters(2).is_joint());
    stage.lose_messages();
    stage.links = |from, to| from != 1 && to != 1;
    stage.awake = vec![2];
    assert!(stage.run_until(|s| s.council(2).role() == Role::Leader)?);
    // Node 2 leads, but reaches only node 3. These two are a quorum of the old voters 1, 2 and 3.
    stage.links = in_pairs;
    stage.run_until(|s| {
        let council = s.council(2);
        council.role() != Role::Leader || council.committed().term == council.record().term
    })?;
    // Nodes 1 and 4 are a quorum of the new voters 1, 2 and 4. They can elect node 1 without node 2.
    stage.awake = vec![1];
    stage.run_until_led_by(1)?;
    Ok(())
}

#[test]
fn new_leader_completes_an_inherited_change_of_voters() {
    assert_needed(Rule::InheritJoint, inherited_change);
    assert_needed(Rule::AbandonOwn, inherited_change);
}

/// Node 2 has not heard the leader for a while. Node 3 restarts, and forgets its promise to the leader. If it voted for
/// node 2 at once, there could be two leaders.
fn forgotten_promise(rules: Rules) -> Verdict {
    let mut stage = three_voters(3, rules)?;
    stage.links = |from, to| from != 2 && to != 2;
    stage.awake = vec![1, 3];
    stage.run(700)?;
    stage.restart(3);
    stage.links = |from, to| from != 1 && to != 1;
    stage.awake = vec![1, 2];
    stage.run(3_000)
}

#[test]
fn restarted_voter_assumes_the_longest_promise() {
    assert_needed(Rule::RestartAtMost, forgotten_promise);
}

/// The leader raises the longest promise, and then the lease. After that, the script tries to lower both in one step,
/// which `Rule::ConstantsInSteps` forbids. Nodes 2 and 3 restart, and forget their promises. If both values were lower,
/// the nodes would assume shorter promises than they have made.
fn lowered_at_once(rules: Rules) -> Verdict {
    let mut stage = three_voters(3, rules)?;
    let long = Constants { lease_ms: 3_000, promise_ms: 3_000, ..CONSTANTS };
    for to in [Constants { promise_ms: 3_000, ..CONSTANTS }, long, CONSTANTS] {
        stage.act(1, |council, now| {
            let _ = council.change_constants(now, to);
        });
        stage.run(50)?;
    }
    stage.links = |from, to| from != 1 && to != 1;
    stage.restart(2);
    stage.restart(3);
    stage.run(6_000)
}

/// Node 1 leads. It raises the longest promise, and then the lease, while the disk of node 2 writes nothing. Node 3 is
/// cut off until its promise to node 1 is almost over. Then node 1 is cut off instead, and node 2 restarts with the old
/// constants. If node 2 had acknowledged a longer promise than these constants allow, it would vote for node 3 too
/// early.
fn promise_beyond_the_disk(rules: Rules) -> Verdict {
    let mut stage = three_voters(3, rules)?;
    stage.stuck = vec![2];
    let long = Constants { lease_ms: 3_000, promise_ms: 3_000, ..CONSTANTS };
    for to in [Constants { promise_ms: 3_000, ..CONSTANTS }, long] {
        stage.act(1, |council, now| council.change_constants(now, to)).expect("it leads");
        stage.run(300)?;
    }
    stage.links = |from, to| from != 3 && to != 3;
    stage.awake = vec![1, 2];
    stage.run(2_900)?;
    stage.links = |from, to| from != 1 && to != 1;
    stage.awake = vec![1, 3];
    stage.stuck = Vec::new();
    stage.restart(2);
    stage.run(3_000)
}

#[test]
fn voter_promises_at_most_what_it_would_assume_after_a_restart() {
    assert_needed(Rule::DurableBound, promise_beyond_the_disk);
}

#[test]
fn constants_change_only_in_steps() {
    assert_needed(Rule::ConstantsInSteps, lowered_at_once);
}

/// The leader is cut off, but the network delivers an old acknowledgement to it again and again.
fn old_acknowledgement(rules: Rules) -> Verdict {
    let mut stage = three_voters(3, rules)?;
    stage.run(500)?;
    let old = stage.sent.iter().rev().find(|m| m.from.id == 2).cloned().expect("it answers");
    stage.links = |from, to| from != 1 && to != 1;
    for _ in 0..40 {
        stage.run(100)?;
        stage.deliver(&old)?;
    }
    Ok(())
}

/// The leader is elected again, and receives acknowledgements from its earlier term.
fn acknowledgements_of_another_term(rules: Rules) -> Verdict {
    let mut stage = three_voters(4, rules)?;
    stage.run(4_000)?;
    let mut old = std::mem::take(&mut stage.sent);
    old.retain(|message| message.from.id == 2 && matches!(message.body, Body::Ack(_)));
    stage.links = |from, to| from != 4 && to != 4;
    stage.change_voters(1, &[1, 2, 4]);
    // Learner 4 is in a higher term, and refuses the heartbeat: its answer has the number 0. Node 1 enters that term,
    // and has to be elected again.
    let mut answer = old[0].clone();
    answer.from = midge::council::Voter { id: 4, address: address(4) };
    answer.term = stage.council(1).record().term.next();
    answer.body = Body::Ack(Ack { number: 0, id: Version::ZERO, bounded: false, resigns: false });
    stage.deliver(&answer)?;
    stage.run_until_led_by(1)?;
    stage.links = |from, to| from != 1 && to != 1;
    for message in &old {
        stage.run(100)?;
        stage.deliver(message)?;
    }
    Ok(())
}

#[test]
fn acknowledgement_is_valid_only_for_its_heartbeat_and_in_its_term() {
    assert_needed(Rule::AckOfNumber, old_acknowledgement);
    assert_needed(Rule::AckOfTerm, acknowledgements_of_another_term);
}

/// Node 1 leads with the acknowledgements of node 2, and is cut off. Node 3 is elected, and learns from the vote of
/// node 2 how long the lease of node 1 lasts. Node 3 replaces the voters 1 and 2 by 4 and 5, and transfers its
/// leadership to node 4. Node 4 still has to wait for the lease of node 1, although nodes 4 and 5 made no promise to
/// node 1.
fn earlier_leases_of_new_voters(rules: Rules) -> Verdict {
    let mut stage = three_voters(5, rules)?;
    stage.links = |from, to| (from, to) != (1, 3) && (from, to) != (3, 1);
    stage.run(900)?;
    stage.links = |from, to| from != 1 && to != 1;
    stage.awake = vec![1, 3];
    assert!(stage.run_until_led_by(3)?);
    for voters in [[2, 3, 4], [3, 4, 5]] {
        stage.change_voters(3, &voters);
        stage.run_until(|s| s.voters(3).old_set().iter().all(|v| voters.contains(&v.id)))?;
        assert!(stage.run_until_led_by(3)?);
    }
    // Node 4 receives the final configuration with the next heartbeat.
    stage.run(150)?;
    stage.act(3, |council, now| council.transfer(now, 4)).expect("it is ready");
    // Node 4 receives the transfer from node 3, and gets the vote of node 5.
    stage.links = |from, to| (from, to) == (3, 4) || from + to == 4 + 5;
    stage.run(1_000)
}

/// There are five voters. Node 1 leads with the acknowledgements of nodes 2 and 4, and is cut off. Node 3 leads for a
/// moment, and transfers its leadership to node 2. Nodes 2, 4 and 5 elect node 2. It has to wait for the lease of node
/// 1, so nodes 2 and 4 must not forget their promises to node 1 while node 3 leads.
fn earlier_leases_of_a_short_leadership(rules: Rules) -> Verdict {
    let mut stage = three_voters(5, rules)?;
    stage.change_voters(1, &[1, 2, 3, 4, 5]);
    let has_five = |s: &Stage, id| s.voters(id).old_set().len() == 5 && !s.voters(id).is_joint();
    stage.run_until(|s| (1..=5).all(|id| has_five(s, id)))?;
    assert!(stage.run_until_led_by(1)?);
    stage.links = |from, to| from != 1 || ![3, 5].contains(&to);
    stage.run(900)?;
    stage.links = |from, to| from != 1 && to != 1;
    stage.awake = vec![1, 3];
    assert!(stage.run_until_led_by(3)?);
    stage.run(1)?;
    stage.act(3, |council, now| council.transfer(now, 2)).expect("it is ready");
    stage.links =
        |from, to| (from, to) == (3, 2) || ![1, 3].contains(&from) && ![1, 3].contains(&to);
    stage.run(1_000)
}

#[test]
fn voters_keep_their_promises_to_earlier_leaders_when_the_leader_changes() {
    assert_needed(Rule::KeepFloor, earlier_leases_of_a_short_leadership);
}

#[test]
fn new_voters_pass_on_the_promises_of_the_old_ones() {
    assert_needed(Rule::CarryFloor, earlier_leases_of_new_voters);
}

/// The leader raises the longest promise. After the commit, the network delivers messages with older versions again. If
/// the voters stored these versions, the committed one would be lost.
fn older_version(rules: Rules) -> Verdict {
    let mut stage = three_voters(3, rules)?;
    let has_state =
        |m: &&Message| matches!(&m.body, Body::Append(append) if append.state.is_some());
    let old: Vec<Message> = stage.sent.iter().filter(has_state).cloned().collect();
    stage.act(1, |council, now| {
        let longer = Constants { promise_ms: 2_000, ..CONSTANTS };
        council.change_constants(now, longer).expect("it leads");
    });
    stage.run_until_led_by(1)?;
    stage.links = |from, to| from != 1 && to != 1;
    for message in &old {
        stage.deliver(message)?;
    }
    stage.run(5_000)
}

#[test]
fn older_version_is_not_accepted() {
    assert_needed(Rule::AcceptNewer, older_version);
}

/// The clock of the leader is slow by 10%, and those of the other voters are fast by 10%. The leader is cut off at
/// different times, so that some of the next elections are quick.
fn slow_leader(rules: Rules) -> Verdict {
    for ms in 0..100 {
        // A leader also relies on less than the longest promise. This one is so long that only the lease counts.
        let constants = Constants { drift_ppm: 100_000, promise_ms: 1_500, ..CONSTANTS };
        let mut stage = with_three(Stage::founded(3, rules, constants))?;
        let now_ns = stage.now_ns;
        for (node, drift_ppm) in stage.nodes.iter_mut().zip([-100_000, 100_000, 100_000]) {
            node.drift(now_ns, drift_ppm);
        }
        stage.run(1_000 + ms)?;
        stage.links = |from, to| from != 1 && to != 1;
        stage.run(3_000)?;
    }
    Ok(())
}

#[test]
fn leader_counts_a_shorter_lease_than_its_voters() {
    assert_needed(Rule::AllowForDrift, slow_leader);
}

/// The monotonic clock of node 1 is ten times too slow, and those of nodes 2 and 3 are ten times too fast. The bounded
/// clocks, which show the true time, are exact on all nodes. Node 1 leads, and is cut off. The next leader lowers the
/// longest promise as soon as it may. Then nodes 2 and 3 restart, and forget their promises.
#[test]
fn longest_promise_is_lowered_only_when_both_clocks_allow_it() {
    let long = Constants { lease_ms: 20_000, promise_ms: 20_000, heartbeat_ms: 1_000, ..CONSTANTS };
    let stage = Stage::founded_with(Clocks::exact(Some(0)), 3, Rules::ALL, long);
    let mut stage = with_three(stage).expect("the council is safe so far");
    let now_ns = stage.now_ns;
    for (node, drift_ppm) in stage.nodes.iter_mut().zip([-900_000, 9_000_000, 9_000_000]) {
        node.drift(now_ns, drift_ppm);
    }
    stage.links = |from, to| from != 1 && to != 1;
    let mut steps = [
        Constants { lease_ms: 200, heartbeat_ms: 50, ..long },
        Constants { lease_ms: 200, promise_ms: 200, heartbeat_ms: 50, ..long },
    ]
    .into_iter();
    let mut next = steps.next();
    for _ in 0..4_000 {
        stage.run(10).expect("one node claims at a time");
        for id in [2, 3] {
            let Some(to) = next else { break };
            if stage.act(id, |council, now| council.change_constants(now, to)).is_ok() {
                next = steps.next();
            }
        }
        let short = |id| stage.council(id).record().state.constants.promise_ms == 200;
        if short(2) && short(3) {
            stage.restart(2);
            stage.restart(3);
            stage.run(5_000).expect("one node claims at a time");
            return;
        }
    }
    panic!("the longest promise was never lowered");
}

/// The machine of the leader is paused, and its clock stops. During the pause, another node is elected. After the
/// pause, the old leader still considers its lease valid, because its clock did not count the pause.
#[test]
fn leader_that_was_paused_with_its_clock_never_confirms_its_leadership() {
    let mut stage = three_voters(3, Rules::ALL).expect("the council is safe so far");
    let paused_ns = stage.now_ns;
    let paused = stage.nodes[0].council.take();
    stage.awake = vec![2, 3];
    let is_led = |s: &Stage| [2, 3].iter().any(|id| s.council(*id).role() == Role::Leader);
    // The paused node receives nothing.
    stage.links = |from, to| from != 1 && to != 1;
    assert!(stage.run_until(is_led).expect("one node claims at a time"));
    stage.run(5_000).expect("one node claims at a time");
    let now_ns = stage.now_ns;
    stage.nodes[0].council = paused;
    stage.nodes[0].clocks.resume(paused_ns, now_ns);

    let round = stage.act(1, |council, now| {
        assert!(council.claim(now).is_ok(), "its clock missed the pause");
        council.start_round(now).expect("it claims")
    });
    for _ in 0..100 {
        for from in [1, 2, 3] {
            let now = stage.nodes[from as usize - 1].clocks.read(stage.now_ns, &mut stage.rng);
            while let Some(message) = stage.nodes[from as usize - 1].send(&now) {
                stage.act(message.to.id, |council, now| {
                    let _ = council.handle_message(now, &message);
                });
                assert!(!stage.council(1).is_acknowledged(round));
            }
        }
    }
    assert_eq!(stage.council(1).role(), Role::Follower);
}
