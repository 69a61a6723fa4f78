//! Commands about the leader, its voters and their configuration.

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::electing::{Council, LONG_LEASE};
use crate::harness::{Agent, eventually, run, stderr, stdout};

const DURABLE: &[&str] = &["--state-dir=STATE"];

/// The number of forced recoveries.
fn generation(agent: &Agent) -> Value {
    agent.get("/v1/voters").expect("the agent answers")["generation"].take()
}

#[test]
fn only_the_leader_passes_the_check() {
    let council = Council::found(3, DURABLE);
    eventually("one of three agents passes", || {
        let check = |agent: &Agent| agent.client(&["leader", "--check"]).status.code();
        let codes: Vec<_> = council.agents.iter().map(check).collect();
        let count = |code| codes.iter().filter(|c| **c == Some(code)).count();
        if (count(0), count(3)) == (1, 2) { Ok(()) } else { Err(format!("{codes:?}")) }
    });
    let leader = &council.agents[council.leader_after(0).agent];
    // No leader promises to lead for longer than its lease.
    assert_eq!(leader.client(&["leader", "--check", "--for", "60s"]).status.code(), Some(3));
    assert_eq!(leader.client(&["leader", "--check", "--for", "500"]).status.code(), Some(2));
}

/// If the leader answers `yes` to `for=3000`, the client has a *client lease*: no other node leads for 3 s, even after
/// a transfer.
#[test]
fn successor_waits_for_a_client_lease() {
    let council = Council::found(3, LONG_LEASE);
    let (first, until_us) = council.client_lease(3_000);
    // Without a client lease, a transfer takes some milliseconds.
    run(&council.agents[first.agent], &["transfer"]);
    let next = council.leader_after(first.token);
    assert!(next.from_us >= until_us, "{until_us}, {next}");
    council.check_claims();
}

#[test]
fn leadership_is_transferred_to_the_named_voter() {
    let council = Council::found(3, DURABLE);
    let first = council.leader_after(0);
    let (next, third) = ((first.agent + 1) % 3, &council.agents[(first.agent + 2) % 3]);
    run(third, &["transfer", council.agents[next].addr()]);
    eventually("the named voter leads", || {
        let claims = council.claims();
        let leads = claims.iter().any(|claim| claim.agent == next && claim.token > first.token);
        if leads { Ok(()) } else { Err(format!("{claims:?}")) }
    });
    // No voter has the address 127.0.0.1.
    let output = third.client(&["transfer", "127.0.0.1"]);
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    council.check_claims();
}

#[test]
fn changed_constants_reach_every_agent() {
    let council = Council::found(3, DURABLE);
    run(&council.agents[1], &["config", "set", "lease_ms=1200", "heartbeat_ms=100"]);
    for agent in &council.agents {
        eventually("the agent uses the new constants", || {
            let config = agent.get("/v1/config")?;
            let is_new =
                (&config["lease_ms"], &config["heartbeat_ms"]) == (&1_200.into(), &100.into());
            if is_new { Ok(()) } else { Err(config.to_string()) }
        });
    }
    // `lease_ms` must not be greater than `promise_ms`, which is 1,500 by default.
    let misspelt = council.agents[2].client(&["config", "set", "lease=1200"]);
    assert_eq!(misspelt.status.code(), Some(2));
    assert!(stderr(&misspelt).contains("'lease': unknown"), "{}", stderr(&misspelt));
    let output = council.agents[2].client(&["config", "set", "lease_ms=4000"]);
    assert!(stderr(&output).contains("promise_ms"), "{}", stderr(&output));
}

/// The leader loses its quorum while the request is open. It may have stored the change by then.
#[test]
fn change_that_outlasts_the_leader_is_not_reported_as_refused() {
    let council = Council::found(3, &["--state-dir=STATE", "--lease=2500"]);
    let leader = council.leader_after(0).agent;
    let others = council.agents.iter().enumerate().filter(|(at, _)| *at != leader);
    others.for_each(|(_, agent)| agent.signal(Signal::SIGSTOP));
    let set = || stderr(&council.agents[leader].client(&["config", "set", "drift_ppm=900"]));
    let (first, second) = (set(), set());
    assert!(first.contains("may have carried out the request; no "), "{first}");
    assert!(second.contains("leader") && !second.contains("carried out"), "{second}");
}

/// Two of three voters are lost for good. After a forced recovery, fencing tokens are greater.
#[test]
fn forced_recovery_lets_the_only_remaining_voter_lead() {
    let mut council = Council::found(3, DURABLE);
    let first = council.leader_after(0);
    council.agents[0].wait_for_log(&["event=leader "]);
    assert!(run(&council.agents[0], &["recover", "--plan"]).contains("needs no recovery"));
    let output = council.agents[0].client(&["recover", "--force"]);
    assert_eq!(output.status.code(), Some(1), "a majority is there: {}", stderr(&output));
    council.agents[1].crash();
    council.agents[2].crash();
    let last = &council.agents[0];
    council.wait_for_possible_recovery(0);
    let status = stdout(&last.client(&["status"]));
    assert!(status.contains("recover --plan"), "{status}");
    assert_eq!(last.client(&["status", "--check"]).status.code(), Some(3));
    run(last, &["recover", "--force"]);
    council.leader_after(first.token);
    assert_eq!(generation(last), 1);
    council.check_claims();
}

/// All voters restart at new addresses, and get new node ids there. So none of them can vote. But their state
/// directories show that there is a council already. So they do not start a second one, and report why there is no
/// leader. A forced recovery continues from the stored state.
#[test]
fn voters_at_new_addresses_are_recovered_by_force() {
    let mut council = Council::found(3, DURABLE);
    let first = council.leader_after(0);
    council.move_all();
    let moved = &council.agents[0];
    council.wait_for_possible_recovery(0);
    let status = run(moved, &["status"]);
    assert!(status.contains("another address") && status.contains("recover --plan"), "{status}");
    assert_eq!(council.claims().last().map(|claim| claim.token), Some(first.token));
    run(moved, &["recover", "--force"]);
    council.leader_after(first.token);
    assert_eq!(generation(moved), 1);
    run(moved, &["status", "--check"]);
    council.check_claims();
}
