//! Members that have only IPv4, in one cluster with members that advertise IPv6. Also an agent on a machine without
//! IPv6.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::{io, thread};

use nix::errno::Errno;
use nix::libc;

use crate::electing::wait_for_probes;
use crate::harness::{
    Agent, Directory, Options, Running, cluster_with, command, eventually, wait_for_one_view,
};

/// Options of an agent that listens on IPv4 and IPv6, and advertises `ip`.
fn dual(ip: &str) -> Options {
    let more = vec![format!("--advertise={ip}")];
    Options { bind: "[::]:0".into(), more, ..Options::default() }
}

/// Three members have only IPv4, so they cannot send to the member that advertises IPv6. Only the first member can
/// exchange datagrams with all others: it advertises IPv4, and can also send to IPv6 addresses.
#[test]
fn members_of_both_address_families_stay_alive() {
    let agents = cluster_with(5, |at| {
        let options = match at {
            0 => dual("127.0.0.1"),
            1 => dual("::1"),
            _ => Options::default(),
        };
        // The period is longer than in other tests. So a node has enough time to refute a suspicion, even on a busy
        // machine.
        Options { period_ms: 500, ..options }
    });
    // If a member does not answer an agent, the agent declares the member failed within 15 probes. Each round of 4
    // probes includes every other member once, and a suspicion lasts 6 periods at most, unless the agent is slow.
    thread::scope(|scope| {
        for agent in &agents {
            scope.spawn(|| wait_for_probes(agent, 15));
        }
    });
    wait_for_one_view(&agents.iter().collect::<Vec<_>>());
    for agent in &agents {
        assert!(!agent.log().contains("member_failed"), "{}", agent.log());
    }
    for agent in &agents[2..] {
        agent.wait_for_log(&["warn event=other_family addr=[::1]"]);
    }
    assert!(!agents[0].log().contains("other_family"));
}

/// The seed answers over IPv4, but advertises an IPv6 address, to which the node cannot send.
#[test]
fn node_reports_a_seed_of_another_address_family() {
    let seed = Agent::start(&dual("::1"));
    let join = vec![format!("127.0.0.1:{}", seed.port())];
    let joiner = Agent::start(&Options { join, ..Options::default() });
    joiner.wait_for_log(&[
        "warn event=other_family",
        seed.addr(),
        "all nodes need IPv4, or all need IPv6",
    ]);
}

/// Makes socket(2) fail for IPv6 in this process, as on a machine whose kernel was started with `ipv6.disable=1`.
fn remove_ipv6() -> io::Result<()> {
    const LOAD: u32 = libc::BPF_LD | libc::BPF_W | libc::BPF_ABS;
    const COMPARE: u32 = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
    const RETURN: u32 = libc::BPF_RET | libc::BPF_K;
    // If a comparison fails, the filter skips `jf` steps.
    let step = |code: u32, k: u32, jf| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    let mut steps = [
        // The number of the system call is at offset 0, and its first argument at offset 16.
        step(LOAD, 0, 0),
        step(COMPARE, libc::SYS_socket as u32, 3),
        step(LOAD, 16, 0),
        step(COMPARE, libc::AF_INET6 as u32, 1),
        step(RETURN, libc::SECCOMP_RET_ERRNO | libc::EAFNOSUPPORT as u32, 0),
        step(RETURN, libc::SECCOMP_RET_ALLOW, 0),
    ];
    let filter = libc::sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };
    // SAFETY: the filter and its steps live until the calls return. The other arguments are numbers.
    unsafe {
        Errno::result(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))?;
        let mode = libc::SECCOMP_MODE_FILTER;
        Errno::result(libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const filter))?;
    }
    Ok(())
}

/// The manifests for Kubernetes set `MIDGE_METRICS=[::]:6435`. They also have to work on machines without IPv6.
#[test]
fn metrics_on_all_addresses_work_without_ipv6() {
    let directory = Directory::new();
    let log = directory.path("log");
    let mut command = command(&["agent", "--metrics=[::]:0", "--api"]);
    command.arg(directory.path("api")).stderr(File::create(&log).expect("a log file"));
    // SAFETY: between fork and exec, `remove_ipv6` makes two system calls. It allocates no memory and takes no lock.
    unsafe { command.pre_exec(remove_ipv6) };
    let _agent = Running::start(&mut command);
    eventually("the agent listens", || {
        let text = fs::read_to_string(&log).map_err(|error| error.to_string())?;
        if text.contains(" metrics=0.0.0.0:") { Ok(()) } else { Err(text) }
    });
}
