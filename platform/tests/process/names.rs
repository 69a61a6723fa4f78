//! Tests of seeds that are given as names. The nameservers answer correctly, wrongly or not at all.

use std::ffi::{CStr, CString};
use std::fs::{self, File};
use std::io::Error;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::{ptr, thread};

use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};

use crate::electing::{Council, voter};
use crate::harness::{
    Agent, Directory, Options, Running, cluster_with, command, eventually, midge, skip, stderr,
    wait_for_one_view, wait_for_seeds,
};
use crate::late_network::{DEFAULT_ROUTE, in_network};
use crate::nameserver::{A, AAAA, Manner, Nameserver};

fn v4(last: u8) -> IpAddr {
    Ipv4Addr::new(127, 8, 0, last).into()
}

fn at(ip: IpAddr, port: u16) -> Options {
    Options { bind: std::net::SocketAddr::new(ip, port).to_string(), ..Options::default() }
}

/// Makes a name the only seed, and `nameserver` the only nameserver. The name ends with a dot, so the agent does not
/// try the search domains of this machine.
fn by_name(options: Options, port: u16, nameserver: &Nameserver) -> Options {
    let join = vec![format!("seeds.midge.test.:{port}")];
    Options { join, more: vec![nameserver.option()], ..options }
}

#[test]
fn all_addresses_of_a_name_become_seeds() {
    let first = Agent::start(&at(v4(1), 0));
    let port = first.port();
    let second = Agent::start(&at(v4(2), port));
    let third = Agent::start(&at(Ipv6Addr::LOCALHOST.into(), port));
    let addresses = [v4(1), v4(2), Ipv6Addr::LOCALHOST.into()];
    let nameserver = Nameserver::start(Manner::Honest, &addresses);
    let bind = "[::]:0".parse::<std::net::SocketAddr>().unwrap();
    let joiner = Agent::start(&by_name(at(bind.ip(), 0), port, &nameserver));
    wait_for_seeds(&joiner, &[&first, &second, &third]);
    wait_for_one_view(&[&joiner, &first, &second]);
    let asked = nameserver.asked();
    assert!(asked.contains(&("seeds.midge.test".into(), A)), "{asked:?}");
    assert!(asked.contains(&("seeds.midge.test".into(), AAAA)), "{asked:?}");
    joiner.wait_for_log(&["name=seeds.midge.test. addresses=3"]);
}

#[test]
fn seeds_follow_the_addresses_of_their_name() {
    let first = Agent::start(&at(v4(1), 0));
    let second = Agent::start(&at(v4(2), first.port()));
    let nameserver = Nameserver::start(Manner::Honest, &[v4(1)]);
    let joiner = Agent::start(&by_name(at(v4(3), 0), first.port(), &nameserver));
    wait_for_seeds(&joiner, &[&first]);
    nameserver.set(Manner::Honest, &[v4(2)]);
    joiner.signal(Signal::SIGHUP);
    wait_for_seeds(&joiner, &[&second]);
    wait_for_one_view(&[&joiner, &first, &second]);
    // If a later look-up finds no address, the agent keeps the earlier addresses as seeds.
    for manner in [Manner::NoName, Manner::Failure, Manner::Honest] {
        let before = nameserver.asked().len();
        nameserver.set(manner, &[]);
        joiner.signal(Signal::SIGHUP);
        eventually("the agent sends a query", || {
            if nameserver.asked().len() > before { Ok(()) } else { Err("".into()) }
        });
        wait_for_seeds(&joiner, &[&second]);
    }
}

/// A new machine with another address replaces the only seed. The leader has to find the new machine within seconds.
/// Otherwise, the new machine may found a council of its own.
#[test]
fn leader_whose_only_seed_has_left_finds_the_new_address_of_the_name() {
    // Agents with these options never vote, so only the founder can lead.
    let without_vote = |host| Options { more: vec!["--voter=never".into()], ..at(host, 0) };
    let seed = Agent::start(&without_vote(v4(1)));
    let nameserver = Nameserver::start(Manner::Honest, &[v4(1)]);
    let state = Directory::new();
    let mut founder = by_name(at(v4(3), 0), seed.port(), &nameserver);
    founder.more.extend([
        "--bootstrap".to_string(),
        format!("--state-dir={}", state.path("state").display()),
    ]);
    let leader = Agent::start(&founder);
    // This agent stays when the seed leaves, so the leader is not alone. Any agent that is alone looks up the names of
    // its seeds often, even if it does not lead. This test is about the look-ups of a leader.
    let join = vec![leader.addr().to_string()];
    let other = Agent::start(&Options { join, ..without_vote(v4(2)) });
    wait_for_one_view(&[&seed, &leader, &other]);
    leader.wait_for_log(&["event=leader ", "self=true"]);
    let next = Agent::start(&at(v4(4), seed.port()));
    nameserver.set(Manner::Honest, &[v4(4)]);
    assert!(seed.client(&["leave"]).status.success());
    leader.wait_for_state(next.addr(), "alive");
}

/// The other voters may have moved, and only the name leads to them. The voter is not alone, because a member stays.
#[test]
fn voter_without_a_leader_looks_up_names_again_soon() {
    let nameserver = Nameserver::start(Manner::Honest, &[v4(9)]);
    let moved = Agent::start(&at(v4(8), 0));
    let mut council = Council::found(1, &["--state-dir=STATE"]);
    let founder = council.agents[0].addr().to_string();
    let joins = |more: &[&str]| Options { join: vec![founder.clone()], ..voter(more) };
    let name = format!("--join=seeds.midge.test.:{}", moved.port());
    council.join(vec![
        joins(&["--state-dir=STATE", &name, &nameserver.option()]),
        joins(&["--state-dir=STATE"]),
        joins(&["--voter=never"]),
    ]);
    council.wait_for_voters(3);
    council.agents[1].wait_for_log(&["event=leader "]);
    [0, 2].into_iter().for_each(|at| council.agents[at].crash());
    nameserver.set(Manner::Honest, &[v4(8)]);
    council.agents[1].wait_for_state(moved.addr(), "alive");
}

#[test]
fn name_may_resolve_to_the_address_of_the_agent() {
    let nameserver = Nameserver::start(Manner::Honest, &[v4(1)]);
    // This agent ends at once, so its port is free for the others.
    let port = Agent::start(&at(v4(1), 0)).port();
    // The name has only the agent's own address, so the agent is the first node.
    let first = Agent::start(&by_name(at(v4(1), port), port, &nameserver));
    first.wait_for_log(&["event=joined members=1 note=\"the first node, ready\""]);
    nameserver.set(Manner::Honest, &[v4(1), v4(2), v4(3)]);
    let others = [2, 3].map(|last| by_name(at(v4(last), port), port, &nameserver));
    let others = Agent::start_all(&others);
    wait_for_one_view(&[&first, &others[0], &others[1]]);
    wait_for_seeds(&others[0], &[&first, &others[1]]);
    wait_for_seeds(&others[1], &[&first, &others[0]]);
}

#[test]
fn seeds_follow_their_name_if_only_the_queries_for_ipv4_are_answered() {
    let first = Agent::start(&at(v4(1), 0));
    let second = Agent::start(&at(v4(2), first.port()));
    let nameserver = Nameserver::start(Manner::Honest, &[v4(1)]);
    let joiner = Agent::start(&by_name(at(v4(3), 0), first.port(), &nameserver));
    wait_for_seeds(&joiner, &[&first]);
    nameserver.set(Manner::HalfDeaf, &[v4(2)]);
    joiner.signal(Signal::SIGHUP);
    wait_for_seeds(&joiner, &[&second]);
}

#[test]
fn nameserver_that_answers_one_of_two_queries_does_not_count_as_silent() {
    let nameserver = Nameserver::start(Manner::HalfDeaf, &[]);
    let agent = Agent::start(&by_name(at(v4(3), 0), 1, &nameserver));
    agent.wait_for_log(&["name=seeds.midge.test. ", "report a failure"]);
}

/// The name may have more addresses than all other seeds together, and they may have a council.
#[test]
fn founder_waits_for_the_first_lookup_of_a_name() {
    let others = [1, 2].map(|last| Agent::start(&at(v4(last), 0)));
    let nameserver = Nameserver::start(Manner::Silent, &[]);
    let mut founder = by_name(voter(&[]), 1, &nameserver);
    founder.join.extend(others.iter().map(|it| it.addr().to_string()));
    founder.more.extend(["--bootstrap".into(), "--state-dir=STATE".into()]);
    let council = Council::start(vec![founder]);
    council.agents[0].wait_for_log(&["event=leader "]);
    let log = council.agents[0].log();
    assert!(log.split("event=leader ").next().unwrap().contains("does not resolve"), "{log}");
}

#[test]
fn true_addresses_of_a_faulty_nameserver_become_seeds() {
    let seed = Agent::start(&at(v4(1), 0));
    for (manner, addresses) in [
        (Manner::Lying, &[v4(1)][..]),
        (Manner::Truncating, &[v4(1), v4(2)]),
        (Manner::HalfDeaf, &[v4(1)]),
    ] {
        let nameserver = Nameserver::start(manner, addresses);
        wait_for_seeds(&Agent::start(&by_name(at(v4(3), 0), seed.port(), &nameserver)), &[&seed]);
    }
}

#[test]
fn next_nameserver_is_asked_only_after_silence_or_a_failure() {
    let seed = Agent::start(&at(v4(1), 0));
    for manner in [Manner::Honest, Manner::Failure, Manner::Silent] {
        let [first, second] = [manner, Manner::Honest].map(|it| Nameserver::start(it, &[v4(1)]));
        let mut options = by_name(at(v4(3), 0), seed.port(), &first);
        options.more.push(second.option());
        wait_for_seeds(&Agent::start(&options), &[&seed]);
        assert_ne!(first.asked(), []);
        assert_eq!(second.asked().is_empty(), manner == Manner::Honest);
    }
}

#[test]
fn hosts_file_and_resolv_conf_of_the_machine_count() {
    if !geteuid().is_root() {
        return skip("own-hosts");
    }
    let test = || {
        let (nameserver, directory) = (Nameserver::start(Manner::NoName, &[]), Directory::new());
        let seed = Agent::start(&at(v4(1), 0));
        let server = nameserver.option().replace("--dns=", "nameserver ");
        for (place, name, text) in [
            (c"/etc/hosts", "hosts", "127.8.0.1 listed\r\n".into()),
            (
                c"/etc/resolv.conf",
                "resolv.conf",
                format!("{server}\r\nsearch a.test b.test\r\noptions use-vc"),
            ),
        ] {
            fs::write(directory.path(name), text).unwrap();
            mount_over(place, &CString::new(directory.path(name).to_str().unwrap()).unwrap())
                .unwrap();
        }
        let join = vec![format!("listed:{}", seed.port()), "seeds".into()];
        let environment = vec![("MIDGE_DNS", "".into())];
        let agent = Agent::start(&Options { join, environment, ..Options::default() });
        agent.wait_for_state(seed.addr(), "alive");
        agent.wait_for_log(&["name=seeds ", "does not exist"]);
        let mut names: Vec<_> = nameserver.asked().into_iter().map(|(name, _)| name).collect();
        names.dedup();
        assert_eq!(names[..3], ["seeds.a.test", "seeds.b.test", "seeds"]);
    };
    thread::scope(|scope| scope.spawn(test).join().expect("the test passes"));
}

#[test]
fn unanswered_name_does_not_delay_the_others() {
    let seed = Agent::start(&at(v4(1), 0));
    let nameserver = Nameserver::start(Manner::SilentAboutSome, &[v4(1)]);
    let mut options = by_name(at(v4(3), 0), seed.port(), &nameserver);
    options.join.insert(0, "silent.midge.test.".into());
    let joiner = Agent::start(&options);
    joiner.wait_for_log(&["name=silent.midge.test. ", "no nameserver answers"]);
    let log = joiner.log();
    assert!(
        log.find("name=seeds").expect("it has resolved") < log.find("name=silent").unwrap(),
        "{log}"
    );
}

#[test]
fn unresolved_name_is_logged_and_retried() {
    let seed = Agent::start(&at(v4(1), 0));
    for (manner, why) in [
        (Manner::NoName, "the name does not exist"),
        (Manner::Failure, "the nameservers report a failure"),
    ] {
        let nameserver = Nameserver::start(manner, &[]);
        let joiner = Agent::start(&by_name(at(v4(3), 0), seed.port(), &nameserver));
        joiner.wait_for_log(&["warn name=seeds.midge.test. note=\"does not resolve", why]);
        let status = joiner.get("/v1/status").unwrap();
        assert_eq!(status["joined"], false, "{status}");
        nameserver.set(Manner::Honest, &[v4(1)]);
        joiner.wait_for_state(seed.addr(), "alive");
        let warnings = joiner.log().matches("does not resolve").count();
        assert_eq!(warnings, 1, "the agent logs this once a minute at most");
    }
}

/// An agent that is in a cluster looks up the names of its seeds only every 5 minutes. But if a new name does not
/// resolve, the agent tries again after about a second.
#[test]
fn join_command_accepts_a_name_that_resolves_later() {
    let seed = Agent::start(&at(v4(1), 0));
    let nameserver = Nameserver::start(Manner::NoName, &[]);
    let agents =
        cluster_with(2, |_| Options { more: vec![nameserver.option()], ..Options::default() });
    let name = format!("seeds.midge.test.:{}", seed.port());
    assert!(agents[0].client(&["join", &name]).status.success());
    agents[0].wait_for_log(&["name=seeds.midge.test. note=\"does not resolve"]);
    nameserver.set(Manner::Honest, &[v4(1)]);
    wait_for_one_view(&[&seed, &agents[0], &agents[1]]);
}

#[test]
fn agent_that_waits_for_a_name_stops_on_sigterm() {
    in_network(DEFAULT_ROUTE, || {
        let nameserver = Nameserver::start(Manner::Silent, &[]);
        let directory = Directory::new();
        let log = File::create(directory.path("log")).unwrap();
        let mut command = command(&["agent", "--bind=0.0.0.0:0", "--join=seeds.midge.test."]);
        command.arg(nameserver.option()).arg("--api").arg(directory.path("api")).stderr(log);
        let mut agent = Running::start(&mut command);
        eventually("the agent sends a query for each record type", || {
            match nameserver.asked().len() {
                2 => Ok(()),
                count => Err(format!("{count} queries")),
            }
        });
        kill(Pid::from_raw(agent.id() as i32), Signal::SIGTERM).unwrap();
        let status =
            eventually("the agent ends", || agent.try_wait().unwrap().ok_or("not yet".to_string()));
        assert_eq!(status.code(), Some(0));
        assert_eq!(nameserver.asked().len(), 2, "the agent ended before it repeated the queries");
    });
}

/// Makes the calling thread see `file` at the path `place`, and also the processes that this thread starts later. Other
/// threads and processes still see the original file.
pub(crate) fn mount_over(place: &CStr, file: &CStr) -> Result<(), Error> {
    // SAFETY: the system calls get only numbers, and strings that live until they return.
    let failed = unsafe {
        let mount = |from: &CStr, to: &CStr, flags| {
            libc::mount(from.as_ptr(), to.as_ptr(), ptr::null(), flags, ptr::null())
        };
        libc::unshare(libc::CLONE_NEWNS) != 0
            || mount(c"none", c"/", libc::MS_REC | libc::MS_PRIVATE) != 0
            || mount(file, place, libc::MS_BIND) != 0
    };
    if failed { Err(Error::last_os_error()) } else { Ok(()) }
}

#[test]
fn wrong_nameserver_options_are_refused() {
    for value in ["nonsense", "127.0.0.1:0", "0.0.0.0"] {
        let output = midge(&["agent", "--dns", value]);
        assert_eq!(output.status.code(), Some(2), "{value}");
        assert!(stderr(&output).starts_with(&format!("midge: --dns: `{value}`")), "{value}");
    }
    let output = midge(&["agent", "--dns", "fe80::53%nowhere"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("is on no interface of this machine"), "{}", stderr(&output));
    let output = midge(&["agent", "--dns", "127.0.0.1,127.0.0.2,127.0.0.3,127.0.0.4"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("`127.0.0.4` is one too many"), "{}", stderr(&output));
}
