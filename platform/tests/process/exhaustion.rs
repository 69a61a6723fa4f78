//! The leader goes on working when other work uses up a resource of its agent.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::thread;
use std::time::Duration;

use midge_agent::http::WAITING;
use nix::unistd::Pid;

use crate::electing::{Council, LONG_LEASE, voters_at};
use crate::harness::{
    Agent, Directory, Options, binary, eventually, limit_descriptors, midge, request, run, stderr,
    write_program,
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
    let follow = |_| {
        let mut stream = UnixStream::connect(leader.api()).unwrap();
        stream.write_all(b"GET /v1/events HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        stream.read_exact(&mut [0]).unwrap();
        stream
    };
    let _streams: Vec<_> = (0..WAITING).map(follow).collect();
    assert_eq!(request(leader.api(), "GET", "/v1/events").unwrap().0, 503);
    let job = midge(&["lead", "--api", leader.api().to_str().unwrap(), "--wait=60", "--", "true"]);
    assert!(job.status.success(), "{}", stderr(&job));
    run(leader, &["transfer"]);
}

#[test]
fn agent_with_few_descriptors_says_so_and_does_not_blame_its_address() {
    in_network(DEFAULT_ROUTE, || {
        let directory = Directory::new();
        let program = directory.path("limited");
        write_program(
            &program,
            format!("#!/bin/sh\nulimit -S -n 64\nexec {:?} \"$@\"\n", binary()),
        );
        let agent =
            Agent::start(&Options { program, bind: "10.1.0.2:6434".into(), ..Options::default() });
        agent.wait_for_log(&["open_files=64 ", "raise `ulimit -n` to 256"]);
        limit_descriptors(Pid::from_raw(agent.pid() as i32), 0);
        // The agent checks its address every 2 s.
        thread::sleep(Duration::from_secs(5));
        assert!(!agent.log().contains("no longer has"), "{}", agent.log());
    });
}
