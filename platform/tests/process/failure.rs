//! Members that crash, restart or are paused.

use nix::sys::signal::Signal;

use crate::harness::{Agent, Options, cluster, eventually, wait_for_one_view};

#[test]
fn crashed_member_is_suspected_then_failed() {
    let mut agents = cluster(3);
    let mut victim = agents.remove(2);
    let epoch = agents[0].member(victim.addr()).unwrap().epoch;
    victim.crash();
    for agent in &agents {
        let row = agent.wait_for_state(victim.addr(), "failed");
        assert_eq!(row.epoch, epoch);
        agent.wait_for_log(&["event=member_suspected", victim.addr()]);
        agent.wait_for_log(&["warn event=member_failed", victim.addr()]);
        let log = agent.log();
        let first = |event: &str| {
            log.lines().position(|line| line.contains(event) && line.contains(victim.addr()))
        };
        assert!(first("event=member_suspected") < first("event=member_failed"), "{log}");
    }
    wait_for_one_view(&agents.iter().collect::<Vec<_>>());
}

/// The second member restarts before the first one declares it failed.
#[test]
fn quickly_restarted_member_has_a_later_epoch() {
    let first = Agent::start(&Options { period_ms: 1_000, ..Options::default() });
    let joining = |bind: &str| Options {
        bind: bind.into(),
        join: vec![first.addr().into()],
        period_ms: 1_000,
        ..Options::default()
    };
    // No other test uses this IP address, so the port stays free until the restart.
    let mut second = Agent::start(&joining("127.7.0.4:0"));
    wait_for_one_view(&[&first, &second]);
    let addr = second.addr().to_string();
    let before = first.member(&addr).unwrap();
    second.crash();
    let second = Agent::start(&joining(&addr));
    wait_for_one_view(&[&first, &second]);
    eventually("the restarted member is seen", || {
        let after = first.member(&addr)?;
        let newer = after.epoch > before.epoch && after.state == "alive";
        if newer { Ok(()) } else { Err(format!("{after:?}")) }
    });
}

/// The pause lasts until the other members declare the member failed.
#[test]
fn paused_member_refutes_its_failure() {
    let agents = cluster(3);
    let (victim, others) = (&agents[2], [&agents[0], &agents[1]]);
    let before = others[0].member(victim.addr()).unwrap();
    victim.signal(Signal::SIGSTOP);
    for agent in others {
        agent.wait_for_state(victim.addr(), "failed");
    }
    victim.signal(Signal::SIGCONT);
    for agent in others {
        let after = agent.wait_for_state(victim.addr(), "alive");
        assert_eq!(after.epoch, before.epoch, "a pause is no restart");
        assert!(after.refutation > before.refutation, "{after:?} after {before:?}");
    }
    wait_for_one_view(&agents.iter().collect::<Vec<_>>());
}
