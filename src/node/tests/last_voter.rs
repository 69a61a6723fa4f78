//! All nodes leave together, and founders with empty disks start meanwhile. The cluster has no founding claim.

use super::*;
use crate::node_id;

impl Cluster {
    /// The nodes of an old cluster begin to leave. All but the founder have these tags.
    fn all_leaving(others: u8, tags: &str) -> Self {
        let mut cluster = Self::founded(others);
        for host in &mut cluster.hosts[1..] {
            host.node.set_tags(cluster.now, tags).unwrap();
        }
        cluster.run(40_000);
        cluster.hosts.iter_mut().for_each(|host| host.node.leave(cluster.now));
        cluster
    }

    /// When only the last voter is left, a node with this id and `voter=never` joins it, as the second host.
    fn last_voter_meets(others: u8, id: u64) -> Self {
        let mut cluster = Self::all_leaving(others, "");
        while cluster.hosts.len() > 1 {
            cluster.run_and_exit(10);
        }
        cluster.id = Some(id);
        cluster.start_worker(7);
        cluster.id = None;
        cluster.run_and_exit(10);
        assert!(cluster.hosts[0].node.member(address(7)).is_some(), "it has joined");
        cluster
    }

    /// Starts a node with `voter=never`, and returns its index.
    fn start_worker(&mut self, host: u8) -> usize {
        let at = self.start(host, None);
        self.hosts[at].node.set_tags(self.now, "voter=never").unwrap();
        at
    }

    /// Starts two founders. They have all hosts as seeds.
    fn start_replacements(&mut self) {
        let founders = [8, 9].map(|host| self.start(host, None));
        let seeds: List<_> = self.hosts.iter().map(|host| host.address).collect();
        for at in founders {
            let node = &mut self.hosts[at].node;
            seeds.iter().for_each(|seed| node.join(self.now, *seed).unwrap());
            node.found(self.now, Constants::DEFAULT).unwrap();
        }
    }
}

/// A new node gets the last vote, or founds another council.
#[test]
fn replacements_have_a_leader_whenever_they_start() {
    for (others, tags) in [(0, ""), (1, ""), (2, ""), (2, "voter=never")] {
        for ms in (0..6_000).step_by(400) {
            let mut cluster = Cluster::all_leaving(others, tags);
            cluster.run_and_exit(ms);
            cluster.start_replacements();
            cluster.run_and_exit(90_000);
            let has_leader = cluster.hosts.len() == 2 && cluster.leader().is_some();
            assert!(has_leader, "{others} {tags}, {ms} ms");
        }
    }
}

#[test]
fn last_voter_has_to_outlast_the_other_members() {
    assert_needed(Rule::OutlastLeavers, replacements_have_a_leader_whenever_they_start);
}

/// Replacements that do not reach it may found a council after a second.
#[test]
fn last_voter_does_not_lead_while_it_waits() {
    for (others, tags) in [(1, ""), (2, ""), (2, "voter=never")] {
        let mut cluster = Cluster::all_leaving(others, tags);
        cluster.run_and_exit(500);
        while !cluster.hosts.is_empty() {
            assert_eq!(cluster.leader(), None, "{others} {tags}");
            cluster.run_and_exit(10);
        }
    }
}

/// Other replacements may have founded a council by then.
#[test]
fn last_voter_does_not_lead_again_for_a_late_successor() {
    let mut cluster = Cluster::all_leaving(2, "");
    cluster.run_and_exit(2_500);
    let successor = cluster.start(8, None);
    cluster.hosts[successor].write_time = Duration::from_millis(200);
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    assert_eq!(cluster.leader(), Some(successor));
}

/// The voter rests, so it has no lease for a second attempt. The successors may miss any step of the handover.
#[test]
fn late_successors_get_a_leader_although_they_receive_nothing_for_a_while() {
    for successors in [1, 3] {
        for ms in (50..700).step_by(50) {
            let mut cluster = Cluster::all_leaving(2, "");
            cluster.run_and_exit(2_500);
            for host in 8..8 + successors {
                let at = cluster.start(host, None);
                cluster.hosts[at].write_time = Duration::from_millis(100);
            }
            cluster.run_and_exit(ms);
            cluster.deaf.extend(8..8 + successors);
            cluster.run_and_exit(3_000);
            cluster.deaf.clear();
            cluster.run_and_exit(5_000);
            assert!(cluster.leader().is_some(), "{successors} successors, {ms} ms");
        }
    }
}

#[test]
fn last_voter_does_not_outlast_members_that_go_on_joining_and_leaving() {
    let mut cluster = Cluster::all_leaving(1, "");
    for host in 10..26 {
        let worker = cluster.start_worker(host);
        cluster.run(100);
        cluster.hosts[worker].node.leave(cluster.now);
        cluster.run_and_exit(2_000);
    }
    assert!(cluster.hosts.iter().all(|host| host.number() != 1));
}

#[test]
fn last_voter_has_to_rest() {
    assert_needed(Rule::RestAsLastVoter, last_voter_does_not_lead_while_it_waits);
}

/// The founders start only when the last voter is gone.
#[test]
fn new_member_without_a_vote_learns_nothing_from_the_last_voter() {
    for others in [1, 2] {
        let mut cluster = Cluster::last_voter_meets(others, node_id(7, false));
        // The last voter first knows these members only by gossip.
        cluster.hosts.swap(0, 1);
        for host in 10..14 {
            cluster.id = Some(node_id(host.into(), false));
            cluster.start_worker(host);
        }
        cluster.id = None;
        cluster.run_and_exit(20_000);
        cluster.start_replacements();
        cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    }
}

#[test]
fn last_voter_must_tell_only_possible_successors() {
    let test = new_member_without_a_vote_learns_nothing_from_the_last_voter;
    assert_needed(Rule::TellOnlySuccessors, test);
}

/// A node that may vote can still join, and take over the council. A node keeps its id if it becomes a founder later.
#[test]
fn founder_without_a_vote_learns_of_the_council_from_the_last_voter() {
    for has_id_of_founder in [true, false] {
        let mut cluster = Cluster::last_voter_meets(2, node_id(7, has_id_of_founder));
        // The node may know the council already.
        let _ = cluster.hosts[1].node.found(cluster.now, Constants::DEFAULT);
        cluster.run_without_leader(1_800);
        assert!(cluster.hosts[1].node.knows_council(), "{has_id_of_founder}");
        let successor = cluster.start(8, None);
        cluster.run_until("it leads", |cluster| cluster.leader() == Some(successor));
        let [old, new] = [0, successor].map(|at| cluster.hosts[at].node.council().record().cluster);
        assert_eq!(old, new);
    }
}

#[test]
fn founder_that_leaves_before_its_first_commit_still_gives_its_council_up() {
    let mut cluster = Cluster::new();
    cluster.start(1, None);
    cluster.start_worker(2);
    cluster.run(1_000);
    cluster.hosts[0].write_time = Duration::from_secs(1);
    cluster.hosts[0].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.run_until("it begins", |it| it.hosts[0].node.council().can_give_up_founding());
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run_until("it has left", |cluster| cluster.hosts[0].node.has_left());
    assert!(!cluster.hosts[0].node.council().has_council());
}

/// The council may go on, so a founder with `voter=never` has to learn of it.
#[test]
fn last_voter_announces_the_council_to_all_while_it_expects_a_successor() {
    let mut cluster = Cluster::founded(1);
    cluster.run(40_000);
    cluster.hosts[1].cut = true;
    cluster.run(20_000);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run(1_000);
    let founder = cluster.start_worker(7);
    cluster.hosts[founder].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.run(20_000);
    assert!(!cluster.hosts[founder].node.council().has_vote());
    cluster.hosts[1].cut = false;
    cluster.run_until("the member leads", |cluster| cluster.leader() == Some(1));
}

/// The member that may vote is only cut off, and a member without a vote still needs a leader.
#[test]
fn last_voter_leads_for_members_that_stay_while_it_expects_a_successor() {
    let mut cluster = Cluster::founded_with(Constants { voters: 1, ..Constants::DEFAULT }, 2);
    cluster.hosts[1].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run(40_000);
    cluster.hosts[2].cut = true;
    cluster.run(20_000);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(0));
    cluster.hosts[2].cut = false;
    cluster.run_until("the member leads", |cluster| cluster.leader() == Some(2));
}
