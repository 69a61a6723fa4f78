//! Agents that start before the network or the nameserver is ready, or on a machine with several addresses.

use std::ffi::CString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::unistd::{geteuid, gettid};

use crate::changed_address::wait_for_leader;
use crate::claim_store::Store;
use crate::harness::{
    Agent, Directory, Options, Running, binary, command, command_of, eventually, skip, stderr,
    stdout, write_program,
};
use crate::names::mount_over;
use crate::nameserver::{Manner, Nameserver};

/// Sets up a new network namespace, and runs a test in it. Processes that the test starts share the namespace. The
/// `commands` are for [`ip_lines`].
pub(crate) fn in_network(commands: &str, test: impl FnOnce() + Send) {
    if !geteuid().is_root() {
        return skip("own-network");
    }
    thread::scope(|scope| {
        let thread = scope.spawn(|| {
            enter_new_network().expect("root can create a network namespace");
            ip(&["link", "set", "lo", "up"]);
            ip_lines(commands);
            test();
        });
        thread.join().expect("the test passes");
    });
}

/// Moves the calling thread to a new network namespace.
fn enter_new_network() -> Result<(), Errno> {
    // SAFETY: the system call gets only a number.
    Errno::result(unsafe { libc::unshare(libc::CLONE_NEWNET) }).map(drop)
}

pub(crate) fn ip(arguments: &[&str]) {
    let output = Command::new("ip").args(arguments).output().expect("ip is installed");
    assert!(output.status.success(), "ip {arguments:?}: {}", stderr(&output));
}

/// Each line of `commands` has the arguments for one call of ip(8).
pub(crate) fn ip_lines(commands: &str) {
    commands.lines().for_each(|line| ip(&line.split_whitespace().collect::<Vec<_>>()));
}

/// Commands for [`in_network`]: they add an interface with the address 10.1.0.2 and the default route.
pub(crate) const DEFAULT_ROUTE: &str = "\
    link add far type veth peer name gateway
    addr add 10.1.0.2/24 dev far
    link set far up
    link set gateway up
    route add default dev far";

/// The agent starts before the name of its seed resolves. So it has to guess its address, and takes 10.1.0.2, which
/// belongs to the interface with the default route. The seed is behind another interface, and can reach the agent only
/// at 10.2.0.2.
#[test]
fn advertised_address_changes_when_the_name_of_the_seed_resolves() {
    in_network(DEFAULT_ROUTE, || {
        let bind = "0.0.0.0:6434".to_string();
        let seed = start_on_other_host(&["--bind", &bind, "--advertise=10.2.0.3", "--period=200"]);
        let nameserver = Nameserver::start(Manner::NoName, &[]);
        let join = vec!["seeds.midge.test.".to_string()];
        let more = vec![nameserver.option()];
        let agent = Agent::start(&Options { bind, join, more, ..Options::default() });
        assert_eq!(agent.addr(), "10.1.0.2:6434");
        agent.wait_for_log(&["a guess, because no name has resolved yet", "--advertise ADDR"]);
        assert!(agent.client(&["tag", "set", "zone=a"]).status.success());
        nameserver.set(Manner::Honest, &[[10, 2, 0, 3].into()]);
        agent.wait_for_state("10.2.0.3:6434", "alive");
        agent.wait_for_log(&["addr=10.2.0.2:6434 note=\"new address"]);
        let status = agent.get("/v1/status").unwrap();
        assert_eq!(status["addr"], "10.2.0.2:6434", "{status}");
        let members = agent.get("/v1/members?tag=zone=a").unwrap();
        assert_eq!(members["members"][0]["addr"], "10.2.0.2:6434", "{members}");
        drop(seed);
    });
}

/// Writes a hosts file with one line to this directory. Agents that this thread starts later read this file instead of
/// `/etc/hosts`.
fn set_hosts(directory: &Directory, line: &str) {
    let file = directory.path("hosts");
    std::fs::write(&file, format!("{line}\n")).unwrap();
    let file = CString::new(file.to_str().unwrap()).unwrap();
    mount_over(c"/etc/hosts", &file).expect("root can mount a file");
}

/// The machine has the public address 10.1.0.2 and the private address 10.2.0.2. Its hosts file maps its own name to
/// the public one. But the other nodes are in the private network, so the agent has to advertise the private one.
#[test]
fn hosts_file_does_not_decide_the_advertised_address() {
    in_network(DEFAULT_ROUTE, || {
        let bind = "0.0.0.0:6434".to_string();
        let seed = start_on_other_host(&["--bind", &bind, "--advertise=10.2.0.3", "--period=200"]);
        let nameserver = Nameserver::start(Manner::Honest, &[[10, 2, 0, 3].into()]);
        let directory = Directory::new();
        set_hosts(&directory, "10.1.0.2 own");
        let join = ["own", "seeds.midge.test."].map(String::from).to_vec();
        let more = vec![nameserver.option()];
        let agent = Agent::start(&Options { bind, join, more, ..Options::default() });
        assert_eq!(agent.addr(), "10.2.0.2:6434");
        agent.wait_for_state("10.2.0.3:6434", "alive");
        drop(seed);
    });
}

/// The file `peers` names a member from an earlier run of the node. Since then, the cluster has moved to another
/// network. So the route to this member must not decide which address the agent advertises.
#[test]
fn former_member_does_not_decide_the_advertised_address() {
    for network in ["", DEFAULT_ROUTE] {
        in_network(network, || {
            let bind = "0.0.0.0:6434".to_string();
            let seed =
                start_on_other_host(&["--bind", &bind, "--advertise=10.2.0.3", "--period=200"]);
            let nameserver = Nameserver::start(Manner::Honest, &[[10, 2, 0, 3].into()]);
            let state = Directory::new();
            std::fs::write(state.path("peers"), "cluster test\n10.9.0.1:6434\n").unwrap();
            let join = vec!["seeds.midge.test.".to_string()];
            let more =
                vec![nameserver.option(), format!("--state-dir={}", state.path("").display())];
            let agent = Agent::start(&Options { bind, join, more, ..Options::default() });
            assert_eq!(agent.addr(), "10.2.0.2:6434", "{network}");
            drop(seed);
        });
    }
}

/// The only voter restarts with another `--advertise`, and its machine keeps the former address. The other member still
/// knows the node there, and the node receives its own datagrams when it sends to that address. It must not take itself
/// for another node with the same id.
#[test]
fn voter_that_advertises_another_address_of_its_machine_leads_again() {
    in_network(DEFAULT_ROUTE, || {
        let bind = "0.0.0.0:6434".to_string();
        let other = start_on_other_host(&["--bind", &bind, "--advertise=10.2.0.3", "--period=200"]);
        let pid = other.0.id().to_string();
        let route = ["--net", "--target", &pid, "ip", "route", "add", "default", "via", "10.2.0.2"];
        assert!(Command::new("nsenter").args(route).status().unwrap().success());
        let directory = Directory::new();
        let state = format!("--state-dir={}", directory.path("state").display());
        let start = |more: &[&str]| {
            let more = more.iter().map(|option| (*option).to_string()).chain([state.clone()]);
            let join = vec!["10.2.0.3:6434".to_string()];
            Agent::start(&Options {
                bind: bind.clone(),
                join,
                more: more.collect(),
                ..Options::default()
            })
        };
        let leads_at = |agent: &Agent, address: &str| {
            eventually("the agent leads", || {
                let leader = agent.get("/v1/leader")?;
                let leads = leader["valid"] == "yes" && leader["leader"] == address;
                leads.then_some(()).ok_or(format!("{leader}"))
            });
        };
        let mut agent = start(&["--bootstrap", "--advertise=10.1.0.2"]);
        leads_at(&agent, "10.1.0.2:6434");
        agent.wait_for_state("10.2.0.3:6434", "alive");
        agent.crash();
        let agent = start(&["--advertise=10.2.0.2", "--keep-vote"]);
        leads_at(&agent, "10.2.0.2:6434");
        drop(other);
    });
}

/// Debian maps the machine's own name to 127.0.1.1. This agent is bound to 10.2.0.2, so it receives nothing at
/// 127.0.1.1. But it must still recognise the name as its own.
#[test]
fn agent_recognises_its_own_name_if_it_resolves_to_a_loopback_address() {
    in_network(ONE_ADDRESS, || {
        let directory = Directory::new();
        set_hosts(&directory, "127.0.1.1 n0");
        let bind = "10.2.0.2:6434".to_string();
        let state = format!("--state-dir={}", directory.path("state").display());
        let more = vec![state, "--bootstrap-members=n0".to_string()];
        let founder = Options { bind: bind.clone(), more, ..Options::default() };
        drop(start_leader(&founder, "10.2.0.2:6434"));
        let join = vec!["n0".to_string()];
        let agent = Agent::start(&Options { bind, join, ..Options::default() });
        agent.wait_for_log(&["the first node, ready"]);
    });
}

/// A router may announce its link-local address as the address of the nameserver.
#[test]
fn nameserver_may_have_a_link_local_address() {
    // Without `nodad`, the address would become usable only after a moment.
    in_network("addr add fe80::53/64 dev lo nodad", || {
        let seed = Agent::start(&Options::default());
        // A datagram has no room for 100 addresses, so the agent has to ask again over TCP.
        let addresses: Vec<_> = (1..=100).map(|last| [127, 0, 0, last].into()).collect();
        // Rust accepts only the number of the interface here: `%1` is `lo`. The agent gets the name: `%lo`.
        let nameserver = Nameserver::start_at("[fe80::53%1]:0", Manner::Honest, &addresses);
        let option = nameserver.option().replace("%1", "%lo");
        assert!(option.starts_with("--dns=[fe80::53%lo]:"), "{option}");
        let join = vec![format!("seeds.midge.test.:{}", seed.port())];
        let agent = Agent::start(&Options { join, more: vec![option], ..Options::default() });
        agent.wait_for_state(seed.addr(), "alive");
    });
}

/// The node starts anew at its second address, while the command that it has started at the first one hangs.
#[test]
fn node_that_changes_its_address_still_founds_by_the_claim() {
    in_network(DEFAULT_ROUTE, || {
        let bind = "0.0.0.0:6434".to_string();
        let seed = start_on_other_host(&["--bind", &bind, "--advertise=10.2.0.3", "--period=200"]);
        let (nameserver, store) = (Nameserver::start(Manner::NoName, &[]), Store::new());
        store.set_fault(r#"[ "$MIDGE_EVENT_ADDR" = 10.2.0.2:6434 ] || sleep 100"#);
        let directory = Directory::new();
        let state = format!("--state-dir={}", directory.path("state").display());
        let join = vec!["seeds.midge.test.".to_string()];
        let more = vec![nameserver.option(), state, store.option()];
        let agent = Agent::start(&Options { bind, join, more, ..Options::default() });
        store.wait_for_calls(1);
        nameserver.set(Manner::Honest, &[[10, 2, 0, 3].into()]);
        wait_for_leader(&agent, "10.2.0.2:6434", 0);
        drop(seed);
    });
}

/// Starts an agent as if on another machine: at 10.2.0.3, in its own network namespace. A link connects this namespace
/// to the test. At its end of the link, the test has the address 10.2.0.2.
pub(crate) fn start_on_other_host(options: &[&str]) -> (Running, Directory) {
    let directory = Directory::new();
    let mut command = command_of(&binary(), &["agent", "--cluster=test", "--api"]);
    command.arg(directory.path("api")).args(options).stderr(Stdio::null());
    // SAFETY: between fork and exec, the closure makes only one system call. It neither allocates nor locks.
    unsafe { command.pre_exec(|| Ok(enter_new_network()?)) };
    let agent = Running::start(&mut command);
    let pid = agent.id().to_string();
    eventually("the other agent has started", || {
        let is_there = directory.path("api").exists();
        is_there.then_some(()).ok_or("no socket yet".to_string())
    });
    ip(&["link", "add", "near", "type", "veth", "peer", "name", "near", "netns", &pid]);
    ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
    ip(&["link", "set", "near", "up"]);
    let there = Command::new("nsenter")
        .args(["--net", "--target", &pid, "sh", "-c"])
        .arg("ip addr add 10.2.0.3/24 dev near && ip link set near up")
        .status();
    assert!(there.expect("nsenter is installed").success());
    wait_for_link("near");
    (agent, directory)
}

/// Commands for [`in_network`]: they add the switch to which [`program_on_machine`] connects its machines.
pub(crate) const SWITCH: &str = "\
    link add switch type bridge
    link set switch up";

/// Writes a script to this directory, and returns its path. The script runs midge as if on another machine: in its own
/// network namespace, with the address 10.2.0.`number`. `ip link set port{number} down` unplugs the cable between this
/// machine and the [`SWITCH`].
///
/// The script can run only once, because the machine and its cable vanish when midge ends.
pub(crate) fn program_on_machine(number: u32, directory: &Directory) -> PathBuf {
    let (port, near) = (format!("port{number}"), format!("near{number}"));
    ip(&["link", "add", &port, "type", "veth", "peer", "name", &near]);
    ip(&["link", "set", &port, "master", "switch", "up"]);
    let program = directory.path(&format!("midge{number}"));
    // Each program replaces the one before. So the test has the process id of midge, and can send signals to it.
    let script = format!(
        "#!/bin/sh
        exec unshare --net sh -c '
            nsenter --net=/proc/{}/ns/net ip link set {near} netns $$ &&
            ip link set lo up &&
            ip addr add 10.2.0.{number}/24 dev {near} &&
            ip link set {near} up &&
            exec \"$0\" \"$@\"' {} \"$@\"\n",
        gettid(),
        binary().display()
    );
    write_program(&program, script);
    program
}

/// Waits until Linux reports that the link is up. This may take a second after both ends have been set up.
pub(crate) fn wait_for_link(name: &str) {
    eventually("the link is up", || {
        let link = Command::new("ip").args(["link", "show", name]).output().unwrap();
        let link = stdout(&link);
        if link.contains(" state UP ") { Ok(()) } else { Err(link) }
    });
}

/// Without a network, the agent has only loopback addresses, which other machines cannot reach. If it became a voter at
/// such an address, it would lose its vote when it moves to the right one.
#[test]
fn agent_that_joins_by_name_needs_a_network() {
    in_network("", || {
        let directory = Directory::new();
        let mut command = command(&["agent", "--bind=[::]", "--join=seeds.midge.test."]);
        let output = command.arg("--api").arg(directory.path("api")).output().unwrap();
        assert_eq!(output.status.code(), Some(1));
        let told = stderr(&output);
        assert!(told.contains("there is no network") && told.contains("--advertise"), "{told}");
    });
}

/// Starts an agent, and waits until it leads at this address.
fn start_leader(options: &Options, addr: &str) -> Agent {
    let agent = Agent::start(options);
    eventually("the agent leads", || {
        let leader = agent.get("/v1/leader")?;
        let is_own = leader["valid"] == "yes" && leader["leader"] == addr;
        is_own.then_some(()).ok_or(format!("{leader}\n{}", agent.log()))
    });
    agent
}

/// The node has its vote at 10.1.0.2. When it restarts with a seed, the route to this seed starts at 10.2.0.2, where
/// the node would have no vote.
#[test]
fn voter_keeps_its_address_on_a_machine_with_two_addresses() {
    let interfaces = format!(
        "{DEFAULT_ROUTE}
        link add near type veth peer name seed
        addr add 10.2.0.2/24 dev near
        link set near up
        link set seed up"
    );
    in_network(&interfaces, || {
        let bind = "0.0.0.0:6434".to_string();
        let directory = Directory::new();
        let state = format!("--state-dir={}", directory.path("state").display());
        let more = vec![state, "--bootstrap".to_string()];
        let first = Options { bind, more, ..Options::default() };
        let lead = |options: &Options| drop(start_leader(options, "10.1.0.2:6434"));
        lead(&first);
        let second = Options { join: vec!["10.2.0.3".to_string()], ..first };
        lead(&second);
        // After a power cut, the machine may get 10.1.0.2 later than 10.2.0.2.
        ip(&["addr", "flush", "dev", "far"]);
        let later = "sleep 1; exec ip addr add 10.1.0.2/24 dev far";
        let mut later = Command::new("sh").args(["-c", later]).spawn().unwrap();
        lead(&second);
        assert!(later.wait().unwrap().success());
    });
}

/// Commands for [`in_network`]: they add an interface with the address 10.2.0.2.
const ONE_ADDRESS: &str = "\
    link add near type veth peer name far
    addr add 10.2.0.2/24 dev near
    link set near up
    link set far up";

/// Makes 10.2.0.2 a secondary address of its interface; the primary one is 10.2.0.4. Linux sends from a secondary
/// address only if a program binds its socket to this address.
fn make_address_secondary() {
    ip(&["addr", "flush", "dev", "near"]);
    ip(&["addr", "add", "10.2.0.4/24", "dev", "near"]);
    ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
}

#[test]
fn voter_keeps_an_address_that_has_become_secondary() {
    in_network(ONE_ADDRESS, || {
        let directory = Directory::new();
        let state = format!("--state-dir={}", directory.path("state").display());
        let bind = "0.0.0.0:6434".to_string();
        let more = vec![state, "--bootstrap".to_string()];
        let options = Options { bind, more, ..Options::default() };
        start_leader(&options, "10.2.0.2:6434");
        make_address_secondary();
        start_leader(&options, "10.2.0.2:6434");
        let bound = Options { bind: "10.2.0.2:6434".to_string(), ..options };
        let log = start_leader(&bound, "10.2.0.2:6434").log();
        assert!(!log.contains("no longer has this address"), "{log}");
    });
}

#[test]
fn agent_whose_only_seed_is_its_own_secondary_address_is_the_first_node() {
    in_network(ONE_ADDRESS, || {
        make_address_secondary();
        let bind = "0.0.0.0:6434".to_string();
        let join = vec!["10.2.0.2".to_string()];
        let agent = Agent::start(&Options { bind, join, ..Options::default() });
        assert_eq!(agent.addr(), "10.2.0.4:6434");
        agent.wait_for_log(&["the first node, ready"]);
    });
}

/// The other founders expect this agent at the address in their list.
#[test]
fn founder_takes_the_address_at_which_it_is_listed() {
    in_network(ONE_ADDRESS, || {
        make_address_secondary();
        let directory = Directory::new();
        let state = format!("--state-dir={}", directory.path("state").display());
        let more = vec![state, "--bootstrap-members=10.2.0.2,10.2.0.7,10.2.0.8".to_string()];
        let bind = "0.0.0.0:6434".to_string();
        let agent = Agent::start(&Options { bind, more, ..Options::default() });
        assert_eq!(agent.addr(), "10.2.0.2:6434");
        // If no other founder answers for 10 s, the node chooses its address again.
        thread::sleep(Duration::from_secs(14));
        assert_eq!(agent.get("/v1/status").unwrap()["addr"], "10.2.0.2:6434");
    });
}

/// The agent starts before its machine has the listed address, and joins another founder at another address.
#[test]
fn founder_moves_to_the_address_at_which_it_is_listed() {
    in_network(ONE_ADDRESS, || {
        let directory = Directory::new();
        let founder = |name: &str, port: u16, join: &str| {
            let state = format!("--state-dir={}", directory.path(name).display());
            let list = "--bootstrap-members=10.2.0.5,10.2.0.2:6435,10.2.0.2:6436".to_string();
            let (bind, join) = (format!("0.0.0.0:{port}"), vec![join.to_string()]);
            Agent::start(&Options { bind, join, more: vec![state, list], ..Options::default() })
        };
        let second = founder("second", 6435, "10.2.0.2:6436");
        let first = founder("first", 6434, "10.2.0.2:6435");
        assert_eq!(first.addr(), "10.2.0.2:6434");
        second.wait_for_state("10.2.0.2:6434", "alive");
        ip(&["addr", "add", "10.2.0.5/24", "dev", "near"]);
        second.wait_for_state("10.2.0.5:6434", "alive");
        let third = founder("third", 6436, "10.2.0.2:6435");
        third.wait_for_log(&["event=leader"]);
    });
}

/// With `use_tempaddr`, Linux sends from a temporary IPv6 address if a program does not choose another one. A temporary
/// address expires within a week. A voter that advertises it would then lose its vote.
#[test]
fn advertised_address_is_not_a_temporary_one() {
    in_network("link add far type veth peer name gateway", || {
        for (setting, value) in [("use_tempaddr", "2"), ("accept_dad", "0")] {
            std::fs::write(format!("/proc/sys/net/ipv6/conf/far/{setting}"), value).unwrap();
        }
        ip(&["link", "set", "far", "up"]);
        ip(&["link", "set", "gateway", "up"]);
        ip(&["addr", "add", "fd00::2/64", "dev", "far", "mngtmpaddr"]);
        eventually("there is a temporary address", || {
            let route =
                Command::new("ip").args(["-6", "route", "get", "fd00::3"]).output().unwrap();
            let route = stdout(&route);
            let is_temporary = route.contains(" src fd00::") && !route.contains(" src fd00::2 ");
            is_temporary.then_some(()).ok_or(route)
        });
        let join = vec!["fd00::3".to_string()];
        let agent =
            Agent::start(&Options { bind: "[::]:6434".to_string(), join, ..Options::default() });
        assert_eq!(agent.addr(), "[fd00::2]:6434");
    });
}
