//! Long host names and long tags.

use std::thread;

use nix::errno::Errno;
use nix::libc;
use nix::unistd::geteuid;

use crate::harness::{Agent, Options, eventually, skip};

/// The host names of two pods in Kubernetes. Only their ends differ.
const PODS: [&str; 2] =
    ["prometheus-alertmanager-59b955578d-9sgmv", "prometheus-alertmanager-59b955578d-x7k2p"];

/// Changes the host name that this thread and its later child processes see. Call `unshare` first. Otherwise, this
/// renames the whole machine.
fn set_host_name(name: &str) {
    // SAFETY: the system reads `name.len()` bytes, which is the whole name.
    Errno::result(unsafe { libc::sethostname(name.as_ptr().cast(), name.len()) })
        .expect("root may set the host name");
}

#[test]
fn agents_on_hosts_whose_names_differ_only_at_the_end_get_different_names() {
    if !geteuid().is_root() {
        return skip("own-host-name");
    }
    let test = || {
        // SAFETY: the system call gets no pointer, only a number.
        Errno::result(unsafe { libc::unshare(libc::CLONE_NEWUTS) }).expect("root may unshare");
        set_host_name(PODS[0]);
        let first = Agent::start(&Options::default());
        set_host_name(PODS[1]);
        let second =
            Agent::start(&Options { join: vec![first.addr().into()], ..Options::default() });
        for agent in [&first, &second] {
            eventually("both names are known", || {
                let names = [&first, &second].map(|of| agent.member(of.addr()).map(|row| row.name));
                if names == PODS.map(|name| Ok(name.into())) {
                    Ok(())
                } else {
                    Err(format!("{names:?}"))
                }
            });
            assert!(!agent.log().contains("name_conflict"), "{}", agent.log());
        }
    };
    thread::scope(|scope| scope.spawn(test).join().expect("the test passes"));
}
