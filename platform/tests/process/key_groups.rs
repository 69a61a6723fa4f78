//! Some nodes seal with a key that the others refuse or lack. Both groups have another key in common.

use std::fs;

use crate::electing::{hosts, voters_at};
use crate::harness::{Options, add_key, eventually, new_key, run, wait_for_one_view};
use crate::key_orders::{Cluster, keys, refused};

impl Cluster {
    /// Makes all live members seal with the key `second`, and refuse the other one.
    fn change_key(&self, second: &str) {
        let first = keys(&self.row(0, 0).expect("an answer")).remove(0);
        run(&self.agents()[0], &["key", "use", second]);
        run(&self.agents()[0], &["key", "remove", &first]);
    }

    /// Kills these agents, and waits until agent 0 has declared them failed.
    fn crash(&mut self, agents: &[usize]) {
        agents.iter().for_each(|agent| self.council.agents[*agent].crash());
        for agent in agents {
            self.agents()[0].wait_for_state(self.agents()[*agent].addr(), "failed");
        }
    }

    /// Starts three founders with the key file of `agent`. Their seeds are each other and agent 0. Waits until all nodes
    /// are in one cluster.
    fn start_founders(&mut self, agent: usize) {
        let file = format!("--key-file={}", self.file(agent).display());
        let more = ["--state-dir=STATE", "--name=n#", "--bootstrap", &file, "--seal=require"];
        let hosts = hosts(3);
        let join = [&hosts[..], &[self.agents()[0].addr().to_string()]].concat();
        let founders = voters_at(&hosts, &more).into_iter();
        self.council.join(founders.map(|it| Options { join: join.clone(), ..it }).collect());
        wait_for_one_view(&self.agents().iter().collect::<Vec<_>>());
    }
}

#[test]
fn founders_join_a_cluster_that_has_removed_their_first_key() {
    let mut cluster = Cluster::start(3, &[]);
    let second = cluster.add_key(&[0, 1, 2]);
    cluster.change_key(&second);
    cluster.start_founders(0);
    cluster.wait_for_all(6, |row| keys(row) == [second.clone()]);
    cluster.council.check_claims();
}

#[test]
fn founders_join_a_cluster_that_does_not_have_their_first_key_yet() {
    let mut cluster = Cluster::start(3, &[]);
    add_key(&cluster.file(3), &new_key());
    add_key(&cluster.file(3), &fs::read_to_string(cluster.file(0)).expect("a key file"));
    cluster.start_founders(3);
    cluster.wait_for_all(6, |_| true);
    cluster.council.check_claims();
}

#[test]
fn lost_voters_follow_a_recovered_council_that_has_changed_its_key() {
    let mut cluster = Cluster::start(3, &[]);
    let second = cluster.add_key(&[0, 1, 2]);
    let token = cluster.council.leader_after(0).token;
    cluster.crash(&[1, 2]);
    cluster.council.wait_for_possible_recovery(0);
    run(&cluster.agents()[0], &["recover", "--force"]);
    cluster.council.leader_after(token);
    cluster.change_key(&second);
    cluster.council.restart(&[1, 2]);
    cluster.wait_for_all(3, |row| keys(row) == [second.clone()]);
    cluster.council.wait_for_three_live_voters();
    cluster.council.check_claims();
}

/// Agent 3 has only the removed key, so agent 2 meets it before all others.
#[test]
fn member_without_the_new_key_keeps_no_other_one_outside() {
    let mut cluster = Cluster::start(4, &[]);
    let second = cluster.add_key(&[0, 1, 2]);
    cluster.crash(&[2, 3]);
    cluster.change_key(&second);
    cluster.council.restart(&[3, 2]);
    eventually("agent 2 has only the new key", || {
        let row = cluster.row(2, 2)?;
        if keys(&row) == [second.clone()] { Ok(()) } else { Err(row.to_string()) }
    });
}

#[test]
fn voter_that_returns_without_the_key_in_use_keeps_its_vote() {
    let mut cluster = Cluster::start(3, &[]);
    let first = keys(&cluster.row(0, 0).expect("an answer")).remove(0);
    let second = cluster.add_key(&[0, 1]);
    cluster.crash(&[2]);
    run(&cluster.agents()[0], &["key", "use", &second]);
    cluster.council.restart(&[2]);
    cluster.agents()[2].wait_for_log(&[&format!("key={second}"), "does not have it"]);
    cluster.wait_for_all(3, |_| true);
    cluster.council.wait_for_three_live_voters();
    refused(&cluster.agents()[0], &["key", "remove", &first], &["n2 ", "seals with this key"]);
    let token = cluster.council.leader_after(0).token;
    cluster.crash(&[1]);
    cluster.council.restart(&[0]);
    cluster.council.leader_after(token);
    cluster.council.check_claims();
}
