//! Clusters whose only seed is a floating address, which one machine holds at a time.
//!
//! The machine of the test has the address 10.2.0.2, and the second one 10.2.0.3.

use std::process::Command;

use crate::harness::{Agent, Directory, Options, Running, eventually};
use crate::late_network::{in_network, ip, start_on_other_host};

const FLOATING: &str = "10.2.0.100";

/// keepalived adds a floating address in this form.
const SINGLE: &str = "10.2.0.100/32";

/// Starts a founder on the machine of the test, and waits until it leads.
fn start_founder(directory: &Directory) -> Agent {
    let state = format!("--state-dir={}", directory.path("state").display());
    let (join, more) = (vec![FLOATING.into()], vec!["--bootstrap".into(), state]);
    let agent =
        Agent::start(&Options { bind: "0.0.0.0:6434".into(), join, more, ..Options::default() });
    eventually("the founder leads", || {
        let leader = agent.get("/v1/leader")?;
        if leader["valid"] == "yes" { Ok(()) } else { Err(leader.to_string()) }
    });
    agent
}

/// Moves the floating address to the machine of this agent.
fn move_address(to: &Running) {
    ip(&["addr", "del", SINGLE, "dev", "near"]);
    let mut command = Command::new("nsenter");
    command.args(["--net", "--target", &to.id().to_string()]);
    let status = command.args(["ip", "addr", "add", SINGLE, "dev", "near"]).status();
    assert!(status.expect("nsenter is installed").success());
}

/// The second agent has no seeds, like a founder that holds the floating address at its start. Such a founder would
/// found a second cluster unless the leader contacts it.
#[test]
fn holder_of_a_floating_seed_advertises_its_main_address_and_contacts_the_next_holder() {
    in_network("", || {
        let host = ["--bind=0.0.0.0:6434", "--advertise=10.2.0.3", "--period=200"];
        let (other, _directory) = start_on_other_host(&host);
        ip(&["addr", "add", SINGLE, "dev", "near"]);
        let directory = Directory::new();
        let founder = start_founder(&directory);
        assert_eq!(founder.addr(), "10.2.0.2:6434");
        move_address(&other);
        founder.wait_for_state("10.2.0.3:6434", "alive");
    });
}
