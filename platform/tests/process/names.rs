//! Tests of seeds that are given as names. The nameservers answer correctly, wrongly or not at all.

use std::ffi::{CStr, CString};
use std::fs::{self, File};
use std::io::Error;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::ptr;
use std::time::{Duration, Instant};

use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};

use crate::electing::{Council, voter};
use crate::harness::{
    Agent, Directory, Options, Running, cluster, cluster_with, command, eventually, midge, request,
    skip, stderr, takes_less_than, wait_for_one_view, wait_for_seeds,
};
use crate::nameserver::{A, AAAA, LIE, Manner, Nameserver};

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

/// The first lookup has its IPv4 address, and still waits for an IPv6 address when the name changes.
#[test]
fn sighup_during_a_lookup_causes_another_one() {
    let first = Agent::start(&at(v4(1), 0));
    let second = Agent::start(&at(v4(2), first.port()));
    let nameserver = Nameserver::start(Manner::Honest, &[v4(1)]);
    let joiner = Agent::start(&by_name(at(v4(3), 0), first.port(), &nameserver));
    wait_for_one_view(&[&joiner, &first]);
    nameserver.set(Manner::HalfDeaf, &[v4(1)]);
    let before = nameserver.asked().len();
    joiner.signal(Signal::SIGHUP);
    eventually("the agent sends both queries", || {
        if nameserver.asked().len() >= before + 2 { Ok(()) } else { Err("".into()) }
    });
    nameserver.set(Manner::Honest, &[v4(2)]);
    joiner.signal(Signal::SIGHUP);
    wait_for_seeds(&joiner, &[&second]);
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
fn forged_answers_are_ignored() {
    let seed = Agent::start(&at(v4(1), 0));
    let nameserver = Nameserver::start(Manner::Lying, &[v4(1)]);
    let joiner = Agent::start(&by_name(at(v4(3), 0), seed.port(), &nameserver));
    wait_for_one_view(&[&joiner, &seed]);
    wait_for_seeds(&joiner, &[&seed]);
    assert!(!joiner.log().contains(&Ipv4Addr::from(LIE).to_string()));
}

#[test]
fn name_may_have_more_addresses_than_a_datagram_holds() {
    let seed = Agent::start(&at(v4(1), 0));
    let addresses: Vec<_> = [v4(1)].into_iter().chain((100..220).map(v4)).collect();
    let nameserver = Nameserver::start(Manner::Honest, &addresses);
    let joiner = Agent::start(&by_name(at(v4(3), 0), seed.port(), &nameserver));
    wait_for_one_view(&[&joiner, &seed]);
    joiner.wait_for_log(&["name=seeds.midge.test. addresses=121"]);
}

#[test]
fn nameservers_are_asked_in_the_order_of_the_options() {
    let seed = Agent::start(&at(v4(1), 0));
    let [knows, denies, silent] = [Manner::Honest, Manner::NoName, Manner::Silent]
        .map(|manner| Nameserver::start(manner, &[v4(1)]));
    let join = vec![format!("seeds.midge.test.:{}", seed.port())];
    let start = |servers: [&Nameserver; 2]| {
        let more = servers.map(Nameserver::option).to_vec();
        let agent = Agent::start(&Options { join: join.clone(), more, ..at(v4(3), 0) });
        wait_for_one_view(&[&agent, &seed]);
        agent
    };
    let agent = start([&knows, &denies]);
    assert_eq!(denies.asked(), []);
    assert!(agent.client(&["leave"]).status.success());
    start([&silent, &knows]);
    assert_ne!(silent.asked(), []);
}

#[test]
fn truncated_answer_is_used() {
    let seed = Agent::start(&at(v4(1), 0));
    let nameserver = Nameserver::start(Manner::Truncating, &[v4(1), v4(2)]);
    let joiner = Agent::start(&by_name(at(v4(3), 0), seed.port(), &nameserver));
    wait_for_one_view(&[&joiner, &seed]);
    wait_for_seeds(&joiner, &[&seed]);
}

#[test]
fn nameserver_may_answer_only_for_ipv4() {
    let seed = Agent::start(&at(v4(1), 0));
    let nameserver = Nameserver::start(Manner::HalfDeaf, &[v4(1)]);
    let joiner = Agent::start(&by_name(at(v4(3), 0), seed.port(), &nameserver));
    wait_for_one_view(&[&joiner, &seed]);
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

#[test]
fn name_in_the_hosts_file_needs_no_nameserver() {
    let seed = Agent::start(&Options::default());
    let join = vec![format!("localhost:{}", seed.port())];
    // The agent must not ask this nameserver, which would not answer.
    let nameserver = Nameserver::start(Manner::Silent, &[]);
    let more = vec![nameserver.option()];
    let joiner = Agent::start(&Options { join, more, ..Options::default() });
    wait_for_one_view(&[&joiner, &seed]);
    assert_eq!(nameserver.asked(), []);
}

/// An agent that listens on all addresses advertises the address from which it reaches a seed. So its start waits until
/// the name of a seed resolves. In this test, the hosts file has the name.
#[test]
fn start_continues_as_soon_as_a_name_resolves() {
    let join = vec!["localhost:9".to_string()];
    let options = Options { join, bind: "0.0.0.0:0".into(), ..Options::default() };
    // If the agent needed a second look-up, its start would take at least half a second.
    takes_less_than(Duration::from_millis(500), "the agent starts at once", || {
        let start = Instant::now();
        let agent = Agent::start(&options);
        let taken = start.elapsed();
        agent.wait_for_log(&["joining 1 seed: localhost:9"]);
        taken
    });
}

#[test]
fn join_command_accepts_a_name() {
    let seed = Agent::start(&at(v4(1), 0));
    let nameserver = Nameserver::start(Manner::Honest, &[v4(1)]);
    let more = vec![nameserver.option()];
    let other = Agent::start(&Options { more, ..Options::default() });
    let name = format!("seeds.midge.test.:{}", seed.port());
    let output = other.client(&["join", &name]);
    assert!(output.status.success(), "{}", stderr(&output));
    assert_eq!(output.stdout, format!("joining through {name}\n").as_bytes());
    wait_for_one_view(&[&seed, &other]);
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
    let nameserver = Nameserver::start(Manner::Silent, &[]);
    let directory = Directory::new();
    let log = File::create(directory.path("log")).unwrap();
    let mut command = command(&["agent", "--bind=0.0.0.0:0", "--join=seeds.midge.test."]);
    command.arg(nameserver.option()).arg("--api").arg(directory.path("api")).stderr(log);
    let mut agent = Running::start(&mut command);
    eventually("the agent sends a query for each record type", || match nameserver.asked().len() {
        2 => Ok(()),
        count => Err(format!("{count} queries")),
    });
    kill(Pid::from_raw(agent.id() as i32), Signal::SIGTERM).unwrap();
    let status =
        eventually("the agent ends", || agent.try_wait().unwrap().ok_or("not yet".to_string()));
    assert_eq!(status.code(), Some(0));
    assert_eq!(nameserver.asked().len(), 2, "the agent ended before it repeated the queries");
}

/// The agent's loop does not wait for the nameserver.
#[test]
fn silent_nameserver_delays_nothing() {
    let nameserver = Nameserver::start(Manner::Silent, &[]);
    let agents = cluster(3);
    let seed = agents[0].addr().to_string();
    let join = vec!["seeds.midge.test.".into(), seed];
    let more = vec![nameserver.option()];
    let options = Options { join, more, ..Options::default() };
    // The agent reports this after 10 s: two attempts of 5 s.
    let report = "name=seeds.midge.test. note=\"does not resolve: no nameserver answers\"";
    // On a busy machine, the agent may need more than 10 s to join. In this case, the test starts another agent.
    let joiner = eventually("the agent joins during the look-up", || {
        let joiner = Agent::start(&options);
        let all: Vec<_> = agents.iter().chain([&joiner]).collect();
        wait_for_one_view(&all);
        if joiner.log().contains(report) { Err(joiner.log()) } else { Ok(joiner) }
    });
    joiner.wait_for_log(&[report]);
}

/// Makes a command see `file` at the path `place`. Other processes still see the original file.
fn with_file(command: &mut Command, place: &'static CStr, file: &Path) {
    let file = CString::new(file.to_str().unwrap()).unwrap();
    // SAFETY: between fork and exec, the closure only makes system calls. It allocates no memory, because its strings
    // exist already.
    unsafe { command.pre_exec(move || mount_over(place, &file)) };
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

/// The address of a seed is removed from the hosts file. At SIGHUP, the agent drops this seed, although another name in
/// `--join` gets no answer.
#[test]
fn address_removed_from_the_hosts_file_is_dropped_from_the_seeds() {
    if !geteuid().is_root() {
        return skip("own-hosts");
    }
    let nameserver = Nameserver::start(Manner::Silent, &[]);
    let directory = Directory::new();
    let (api, hosts) = (directory.path("api"), directory.path("hosts"));
    fs::write(&hosts, "127.8.0.1 listed\n127.8.0.2 listed\n").unwrap();
    let log = File::create(directory.path("log")).unwrap();
    let mut command = command(&["agent", "--bind=127.8.0.3:0", "--join=listed,silent.midge.test."]);
    command.arg(nameserver.option()).arg("--api").arg(&api).stderr(log);
    with_file(&mut command, c"/etc/hosts", &hosts);
    let agent = Running::start(&mut command);
    // If the name of a seed has not resolved, the agent lists the name.
    const SILENT: &str = "silent.midge.test.:6434";
    let wait_for_seeds = |expected: &[&str]| {
        eventually("the agent has the expected seeds", || {
            let (_, status) = request(&api, "GET", "/v1/status")?;
            let json: serde_json::Value = serde_json::from_str(&status).unwrap();
            if json["seeds"] == serde_json::json!(expected) { Ok(()) } else { Err(status) }
        });
    };
    wait_for_seeds(&["127.8.0.1:6434", "127.8.0.2:6434", SILENT]);
    eventually("the agent logs that the other name does not resolve", || {
        let log = fs::read_to_string(directory.path("log")).unwrap();
        if log.contains("name=silent.midge.test. note=") { Ok(()) } else { Err(log) }
    });
    fs::write(&hosts, "127.8.0.2 listed\n").unwrap();
    kill(Pid::from_raw(agent.id() as i32), Signal::SIGHUP).unwrap();
    wait_for_seeds(&["127.8.0.2:6434", SILENT]);
}

/// An editor on Windows may save `resolv.conf` in UTF-16, with CR LF at the end of each line.
#[test]
fn nameserver_and_search_domains_come_from_a_resolv_conf_in_utf_16() {
    if !geteuid().is_root() || !Path::new("/etc/resolv.conf").exists() {
        return skip("own-hosts");
    }
    let nameserver = Nameserver::start(Manner::NoName, &[]);
    let option = nameserver.option();
    let server = option.strip_prefix("--dns=").unwrap();
    let text = format!("; of {server}\r\nNAMESERVER\t{server} \r\nsearch a.test b.test\r\n");
    let text: Vec<_> =
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let directory = Directory::new();
    let (api, file) = (directory.path("api"), directory.path("resolv.conf"));
    fs::write(&file, text).unwrap();
    let mut command = command(&["agent", "--bind=127.8.0.3:0", "--join=seeds"]);
    command.arg("--api").arg(&api).stderr(Stdio::null()).env_remove("MIDGE_DNS");
    with_file(&mut command, c"/etc/resolv.conf", &file);
    let _agent = Running::start(&mut command);
    eventually("all names are tried", || {
        let mut names: Vec<_> = nameserver.asked().into_iter().map(|(name, _)| name).collect();
        names.dedup();
        let expected = ["seeds.a.test", "seeds.b.test", "seeds"];
        if names.starts_with(&expected.map(String::from)) {
            Ok(())
        } else {
            Err(format!("{names:?}"))
        }
    });
}

/// One name gets no answer. All other names resolve meanwhile.
#[test]
fn unanswered_name_does_not_delay_the_others() {
    let seed = Agent::start(&at(v4(1), 0));
    let port = seed.port();
    let nameserver = Nameserver::start(Manner::SilentAboutSome, &[v4(1)]);
    let join = ["silent.midge.test.", "localhost", "seeds.midge.test."];
    let join = join.iter().map(|name| format!("{name}:{port}")).collect();
    let more = vec![nameserver.option()];
    let joiner = Agent::start(&Options { join, more, ..at(v4(3), 0) });
    wait_for_one_view(&[&joiner, &seed]);
    joiner.wait_for_log(&["name=seeds.midge.test. addresses=1"]);
    joiner.wait_for_log(&[
        "name=silent.midge.test. note=\"does not resolve: no nameserver answers\"",
    ]);
    let log = joiner.log();
    let place = |name: &str| log.find(&format!("name={name}")).expect(name);
    assert!(place("localhost") < place("silent"), "{log}");
    assert!(place("seeds") < place("silent"), "{log}");
}

#[test]
fn unresolved_name_of_the_join_command_is_logged_at_once() {
    let seed = Agent::start(&at(v4(1), 0));
    let nameserver = Nameserver::start(Manner::SilentAboutSome, &[v4(1)]);
    let joiner = Agent::start(&by_name(at(v4(3), 0), seed.port(), &nameserver));
    joiner.wait_for_log(&["name=seeds.midge.test. addresses=1"]);
    wait_for_one_view(&[&joiner, &seed]);
    nameserver.set(Manner::NoName, &[]);
    assert!(joiner.client(&["join", "typo.midge.test."]).status.success());
    joiner
        .wait_for_log(&["name=typo.midge.test. note=\"does not resolve: the name does not exist"]);
    let asked = nameserver.asked();
    let asked = asked.iter().filter(|(name, _)| name.starts_with("typo")).count();
    assert!(asked <= 4, "more than two look-ups, with two queries each: {asked} queries");
}

/// An agent that listens on all addresses waits until the name of a seed resolves. It then advertises the address from
/// which it reaches this seed. If no name resolves within 5 s, the agent guesses which address to advertise.
#[test]
fn start_waits_only_a_few_seconds_for_names() {
    let nameserver = Nameserver::start(Manner::Silent, &[]);
    let bind = "0.0.0.0:0".parse::<std::net::SocketAddr>().unwrap();
    takes_less_than(Duration::from_secs(15), "the agent starts after about 5 s", || {
        let start = Instant::now();
        let agent = Agent::start(&by_name(at(bind.ip(), 0), 1, &nameserver));
        let taken = start.elapsed();
        agent.wait_for_log(&["a guess, because no name has resolved yet", "--advertise ADDR"]);
        assert_eq!(agent.get("/v1/status").unwrap()["joined"], false);
        taken
    });
}

#[test]
fn wrong_nameserver_options_are_refused() {
    for value in ["nonsense", "127.0.0", "127.0.0.1:x", "127.0.0.1:0", "0.0.0.0"] {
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
