//! Clusters whose only seed is a floating address, which one machine holds at a time.
//!
//! The machine of the test has the address 10.2.0.2, and the second one 10.2.0.3.

use std::process::Command;

use crate::changed_address::wait_for_leader;
use crate::harness::{Agent, Directory, Options, Running};
use crate::late_network::{in_network, ip, ip_lines, start_on_other_host, wait_for_link};

const FLOATING: &str = "10.2.0.100";

/// keepalived adds a floating address in this form.
const SINGLE: &str = "10.2.0.100/32";

/// Starts a founder on the machine of the test.
fn start_founder(directory: &Directory) -> Agent {
    let state = format!("--state-dir={}", directory.path("state").display());
    let (join, more) = (vec![FLOATING.into()], vec!["--bootstrap".into(), state]);
    Agent::start(&Options { bind: "0.0.0.0:6434".into(), join, more, ..Options::default() })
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
        wait_for_leader(&founder, "10.2.0.2:6434", 0);
        move_address(&other);
        founder.wait_for_state("10.2.0.3:6434", "alive");
    });
}

/// In each case, the only seed is an address of this machine.
#[test]
fn own_seed_is_advertised_unless_it_is_a_second_address_at_which_no_route_starts() {
    let interfaces = "\
        link add near type veth peer name tunnel
        link set near up
        link set tunnel up
        addr add 10.2.0.2/24 dev near
        addr add fd00::2/64 dev near nodad";
    let labelled = "addr add 10.2.0.100/32 dev near label near:1\naddr add 10.2.0.101/32 dev near";
    let source =
        "addr add 10.2.0.100/32 dev near\nroute change 10.2.0.0/24 dev near src 10.2.0.100";
    let floating_source = source.replace("/32", "/24");
    for (commands, seed, advertised) in [
        (labelled, FLOATING, "10.2.0.2:6434"),
        // The link has no carrier yet.
        ("addr add 10.2.0.100/32 dev near\nlink set tunnel down", FLOATING, "10.2.0.2:6434"),
        (&floating_source, "10.2.0.2", "10.2.0.2:6434"),
        ("addr add 127.0.0.2/32 dev lo", "127.0.0.2", "127.0.0.2:6434"),
        ("addr add 10.2.0.254/32 dev near", "10.2.0.254", "10.2.0.2:6434"),
        ("addr add fd00::100/128 dev near nodad preferred_lft 0", "[fd00::100]", "[fd00::2]:6434"),
        (source, FLOATING, "10.2.0.100:6434"),
        ("addr add 10.2.0.100/32 dev tunnel", FLOATING, "10.2.0.100:6434"),
        ("addr add fd00::100/128 dev near nodad", "[fd00::100]", "[fd00::100]:6434"),
        ("addr add fd00::100/64 dev near nodad", "[fd00::2]", "[fd00::2]:6434"),
    ] {
        in_network(interfaces, || {
            wait_for_link("near");
            ip_lines(commands);
            let (bind, join) = ("[::]:6434".into(), vec![seed.into()]);
            let agent = Agent::start(&Options { bind, join, ..Options::default() });
            assert_eq!(agent.addr(), advertised, "{commands}");
        });
    }
}
