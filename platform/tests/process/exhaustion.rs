//! The leader goes on working when other work uses up a resource of its agent.

use std::fs::{self, File};
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use midge_agent::http::WAITING;
use nix::unistd::{Pid, geteuid};

use crate::electing::{Council, LONG_LEASE, voters_at};
use crate::harness::crowd::{crowd, head};
use crate::harness::{
    Agent, Directory, Options, Running, binary, command_of, eventually, limit_descriptors, midge,
    request, run, stderr, write_program,
};
use crate::late_network::{DEFAULT_ROUTE, in_network, ip};

/// The system asks for the hardware address of the lost voter during the whole test, and keeps its heartbeats in the
/// send buffer.
#[test]
fn heartbeats_to_a_machine_that_is_off_do_not_hold_up_the_others() {
    let network = format!(
        "{DEFAULT_ROUTE}\n addr add 10.1.0.3/32 dev far\n ntable change name arp_cache dev far retrans 600000"
    );
    in_network(&network, || {
        let hosts = ["10.1.0.2:1001", "10.1.0.2:1002", "10.1.0.3:1003"].map(String::from);
        let founders = format!("--bootstrap-members={}", hosts.join(","));
        let mut council = Council::start(voters_at(&hosts, &[&founders, "--state-dir=STATE"]));
        council.wait_for_voters(3);
        council.agents[2].crash();
        ip(&["addr", "del", "10.1.0.3/32", "dev", "far"]);
        eventually("a node leads although its buffer is crowded", || {
            let leader = &council.agents[council.leader_after(0).agent];
            let stats = leader.get("/v1/stats")?;
            let answers: Result<Vec<_>, _> =
                (0..20).map(|_| leader.get("/v1/leader?confirm=1")).collect();
            let leads = answers?.iter().all(|it| it["valid"] == "yes");
            (leads && stats["send_dropped"].as_u64() > Some(0))
                .then_some(())
                .ok_or(stats.to_string())
        });
    });
}

#[test]
fn job_starts_although_streams_have_all_places_to_wait() {
    let council = Council::found(3, LONG_LEASE);
    let leader = &council.agents[council.leader_after(0).agent];
    let _streams = crowd(leader, WAITING, &head("GET /v1/events"));
    assert_eq!(request(leader.api(), "GET", "/v1/events").unwrap().0, 503);
    let job = midge(&["lead", "--api", leader.api().to_str().unwrap(), "--wait=60", "--", "true"]);
    assert!(job.status.success(), "{}", stderr(&job));
    run(leader, &["transfer"]);
}

#[test]
fn agent_with_few_descriptors_says_so_and_does_not_blame_its_address() {
    in_network(DEFAULT_ROUTE, || {
        let directory = Directory::new();
        let program = starter(&directory, "ulimit -n 64; exec");
        let agent =
            Agent::start(&Options { program, bind: "10.1.0.2:6434".into(), ..Options::default() });
        agent.wait_for_log(&["open_files=64 ", "raise `ulimit -n` to 2560"]);
        let _streams = crowd(&agent, 100, &head("GET /v1/events"));
        assert_eq!(agent.get("/v1/stats").unwrap()["api_accept_errors"], 0);
        limit_descriptors(Pid::from_raw(agent.pid() as i32), 0);
        // The agent checks its address every 2 s.
        thread::sleep(Duration::from_secs(3));
        assert!(!agent.log().contains("no longer has"), "{}", agent.log());
    });
}

/// A program that starts the agent with the shell command `start`, which ends with the word before the agent's path.
fn starter(directory: &Directory, start: &str) -> PathBuf {
    let program = directory.path("limited");
    write_program(&program, format!("#!/bin/sh\n{start} {:?} \"$@\"\n", binary()));
    program
}

#[test]
fn voters_elect_a_leader_although_they_may_start_no_process() {
    // The limit does not apply to the real user root, or with these capabilities.
    let user = if geteuid().is_root() {
        "setpriv --ruid=65534 --bounding-set=-sys_admin,-sys_resource"
    } else {
        ""
    };
    let directory = Directory::new();
    let program = starter(&directory, &format!("exec {user} prlimit --nproc=1"));
    let mut council = Council::listed(3, &["--state-dir=STATE"]);
    let first = council.leader_after(0);
    (0..3).for_each(|at| council.options_of(at).program.clone_from(&program));
    council.restart(&[0, 1, 2]);
    let second = council.leader_after(first.token);
    council.agents[second.agent].crash();
    council.leader_other_than(second.agent);
    council.check_claims();
}

#[test]
fn agent_leads_although_its_log_has_the_greatest_allowed_size() {
    let directory = Directory::new();
    let [log, state, api] = ["log", "state", "api"].map(|name| directory.path(name));
    fs::write(&log, [b'\n'; 16_384]).unwrap();
    let mut agent =
        command_of(&starter(&directory, "exec prlimit --fsize=16384"), &["agent", "--bootstrap"]);
    agent.arg("--state-dir").arg(state);
    agent.arg("--api").arg(&api).stderr(File::options().append(true).open(&log).unwrap());
    let _agent = Running::start(&mut agent);
    eventually("the node leads", || {
        let (status, answer) =
            request(&api, "GET", "/readyz?leads=1").map_err(|it| it.to_string())?;
        (status == 200).then_some(()).ok_or(answer.to_string())
    });
}
