//! Clusters whose only seed is a floating address, which one machine holds at a time.
//!
//! The machine of the test has the address 10.2.0.2, and the second one 10.2.0.3.

use std::process::Command;

use crate::harness::{Agent, Directory, Options, Running};
use crate::late_network::{
    ONE_ADDRESS, anywhere, in_network, ip, ip_lines, start_neighbour, state_in, wait_for_leader,
    wait_for_link,
};

const FLOATING: &str = "10.2.0.100";

/// keepalived adds a floating address in this form.
const SINGLE: &str = "10.2.0.100/32";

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
        let (other, _directory) = start_neighbour(&[]);
        ip(&["addr", "add", SINGLE, "dev", "near"]);
        let directory = Directory::new();
        let founder =
            Agent::start(&anywhere(&["--join", FLOATING, "--bootstrap", &state_in(&directory)]));
        wait_for_leader(&founder, "10.2.0.2:6434", 0);
        move_address(&other);
        founder.wait_for_state("10.2.0.3:6434", "alive");
    });
}

/// In each case, the only seed is an address of this machine.
#[test]
fn first_node_advertises_its_seed_unless_that_is_a_second_address_in_its_network() {
    for (commands, seed, advertised) in [
        (
            "addr add 10.2.0.100/32 dev near\naddr add 10.2.0.101/32 dev near",
            FLOATING,
            "10.2.0.2:6434",
        ),
        ("addr add 10.2.0.254/24 dev near", "10.2.0.254", "10.2.0.2:6434"),
        (
            "addr add 10.3.0.1/32 dev other\nroute add default via 10.2.0.9",
            "10.3.0.1",
            "10.3.0.1:6434",
        ),
        ("addr add fd00::2/64 dev near nodad", "[fd00::2]", "[fd00::2]:6434"),
        ("", "127.0.0.1", "127.0.0.1:6434"),
    ] {
        in_network(ONE_ADDRESS, || {
            wait_for_link("near");
            ip_lines(commands);
            let (bind, join) = ("[::]:6434".into(), vec![seed.into()]);
            let agent = Agent::start(&Options { bind, join, ..Options::default() });
            assert_eq!(agent.addr(), advertised, "{commands}");
            agent.wait_for_log(&["event=joined members=1"]);
        });
    }
}
