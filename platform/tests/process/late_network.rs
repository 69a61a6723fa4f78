//! Agents that start before the network or the nameserver is ready, or on a machine with several addresses.

use std::ffi::CString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;

use nix::errno::Errno;
use nix::libc;
use nix::unistd::{geteuid, gettid};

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

/// Commands for [`in_network`]: they add an interface with the address 10.2.0.2.
pub(crate) const ONE_ADDRESS: &str = "\
    link add near type veth peer name other
    addr add 10.2.0.2/24 dev near
    link set near up
    link set other up";

/// The options of an agent that is bound to all addresses, and chooses the one that it advertises.
pub(crate) fn anywhere(more: &[&str]) -> Options {
    let more = more.iter().map(ToString::to_string).collect();
    Options { bind: "0.0.0.0:6434".into(), more, ..Options::default() }
}

pub(crate) fn state_in(directory: &Directory) -> String {
    format!("--state-dir={}", directory.path("").display())
}

/// Like [`start_on_other_host`], with the usual options.
pub(crate) fn start_neighbour(more: &[&str]) -> (Running, Directory) {
    start_on_other_host(
        &[&["--bind=0.0.0.0:6434", "--advertise=10.2.0.3", "--period=200"], more].concat(),
    )
}

/// Waits until the agent leads with a greater token than `last`. Returns its token.
pub(crate) fn wait_for_leader(agent: &Agent, addr: &str, last: u64) -> u64 {
    eventually(&format!("{addr} leads"), || {
        let leader = agent.get("/v1/leader")?;
        let token = leader["token"].as_u64().filter(|token| *token > last);
        let leads = leader["valid"] == "yes" && leader["leader"] == addr;
        token.filter(|_| leads).ok_or_else(|| format!("{leader}\n{}", agent.log()))
    })
}

/// The agent has to guess its address, but the seed reaches it only at another one. The node starts anew there with its
/// tags, while the claim command that it has started at the first address hangs.
#[test]
fn node_moves_when_the_name_of_its_seed_resolves_and_then_founds() {
    in_network(DEFAULT_ROUTE, || {
        let (_seed, directory) = (start_neighbour(&[]), Directory::new());
        let (nameserver, store) = (Nameserver::start(Manner::NoName, &[]), Store::new());
        store.set_fault(r#"[ "$MIDGE_EVENT_ADDR" = 10.2.0.2:6434 ] || sleep 100"#);
        let agent = Agent::start(&anywhere(&[
            "--join=seeds.test.",
            &nameserver.option(),
            &state_in(&directory),
            &store.option(),
        ]));
        assert_eq!(agent.addr(), "10.1.0.2:6434");
        agent.wait_for_log(&["a guess", "--advertise ADDR"]);
        assert!(agent.client(&["tag", "set", "zone=a"]).status.success());
        store.wait_for_calls(1);
        nameserver.set(Manner::Honest, &[[10, 2, 0, 3].into()]);
        agent.wait_for_state("10.2.0.3:6434", "alive");
        wait_for_leader(&agent, "10.2.0.2:6434", 0);
        let members = agent.get("/v1/members?tag=zone=a").unwrap();
        assert_eq!(members["members"][0]["addr"], "10.2.0.2:6434", "{members}");
    });
}

/// The hosts file has the machine's public address, and the file `peers` a member in a network that the cluster has left.
#[test]
fn neither_own_name_nor_former_member_decides_the_advertised_address() {
    in_network(DEFAULT_ROUTE, || {
        let (_seed, directory) = (start_neighbour(&[]), Directory::new());
        let nameserver = Nameserver::start(Manner::Honest, &[[10, 2, 0, 3].into()]);
        set_hosts(&directory, "10.1.0.2 own");
        std::fs::write(directory.path("peers"), "cluster test\n10.9.0.1:6434\n").unwrap();
        let agent = Agent::start(&anywhere(&[
            "--join=own,seeds.test.",
            &nameserver.option(),
            &state_in(&directory),
        ]));
        assert_eq!(agent.addr(), "10.2.0.2:6434");
        agent.wait_for_state("10.2.0.3:6434", "alive");
    });
}

/// The node has its vote at 10.1.0.2, but the route to its seed starts at 10.2.0.2. After a power cut, the first address
/// comes late, and as a secondary one. At last the operator moves the node, while its seed still knows it at the former
/// address, where it receives its own datagrams.
#[test]
fn voter_stays_at_its_address_until_it_is_told_to_move() {
    in_network(DEFAULT_ROUTE, || {
        let (seed, directory) = (start_neighbour(&[]), Directory::new());
        let route = [
            "--net",
            "--target",
            &seed.0.id().to_string(),
            "ip",
            "route",
            "add",
            "default",
            "via",
            "10.2.0.2",
        ];
        assert!(Command::new("nsenter").args(route).status().unwrap().success());
        let state = state_in(&directory);
        let lead = |more: &[&str], addr| {
            let mut agent = Agent::start(&anywhere(&[&[&state[..]], more].concat()));
            wait_for_leader(&agent, addr, 0);
            if more.contains(&"--join=10.2.0.3") {
                agent.wait_for_state("10.2.0.3:6434", "alive");
            }
            agent.crash();
        };
        lead(&["--bootstrap"], "10.1.0.2:6434");
        ip_lines("addr flush dev far\naddr add 10.1.0.4/24 dev far");
        let later = "sleep 1; exec ip addr add 10.1.0.2/24 dev far";
        let mut later = Command::new("sh").args(["-c", later]).spawn().unwrap();
        lead(&["--join=10.2.0.3"], "10.1.0.2:6434");
        assert!(later.wait().unwrap().success());
        lead(&["--join=10.2.0.3", "--advertise=10.2.0.2", "--keep-vote"], "10.2.0.2:6434");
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

/// Debian maps the machine's own name to 127.0.1.1. This agent is bound to 10.2.0.2, so it receives nothing at
/// 127.0.1.1. But it must still recognise the name as its own.
#[test]
fn agent_recognises_its_own_name_if_it_resolves_to_a_loopback_address() {
    in_network(ONE_ADDRESS, || {
        let directory = Directory::new();
        set_hosts(&directory, "127.0.1.1 n0");
        let bind = "10.2.0.2:6434".to_string();
        let state = state_in(&directory);
        let more = vec![state, "--bootstrap-members=n0".to_string()];
        let founder = Options { bind: bind.clone(), more, ..Options::default() };
        wait_for_leader(&Agent::start(&founder), "10.2.0.2:6434", 0);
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
        let mut command =
            command(&["agent", "--bind=[::]", "--join=seeds.midge.test.", "--dns=127.0.0.1"]);
        let output = command.arg("--api").arg(directory.path("api")).output().unwrap();
        assert_eq!(output.status.code(), Some(1));
        let told = stderr(&output);
        assert!(told.contains("there is no network") && told.contains("--advertise"), "{told}");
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
