//! The machine of a `midge-mini` gets its network late, or loses its address.

use super::Mini;
use crate::late_network::{DEFAULT_ROUTE, in_network, ip, start_on_other_host};

/// The mini cannot change its address while it runs. So it ends, and takes another address when the init system starts
/// it again.
#[test]
fn leading_mini_that_loses_its_address_reports_lost_leader_to_its_program_and_ends() {
    in_network(DEFAULT_ROUTE, || {
        let mut mini = Mini::alone(&["--bind=0.0.0.0", "--bootstrap"]);
        mini.wait_for(&["leader       10.1.0.2:6434", "valid        yes"]);
        ip(&["addr", "flush", "dev", "far"]);
        assert_eq!(mini.wait_for_end().code(), Some(1));
        assert!(mini.read("told").contains("\nlost_leader "), "{}", mini.read("told"));
    });
}

/// Without a default route, the mini cannot tell at which address other hosts will reach it. The machine may have no
/// address yet, or get a better one later. So the mini ends, and the init system starts it again.
#[test]
fn mini_without_a_default_route_founds_a_cluster_only_with_bind() {
    let lan = "\
        link add near type veth peer name switch
        link set near up
        link set switch up
        addr add 10.2.0.2/24 dev near";
    for (network, why) in [("", "there is no network"), (lan, "--bind ADDR")] {
        in_network(network, || {
            let mut mini = Mini::alone(&["--bootstrap"]);
            assert_eq!(mini.wait_for_end().code(), Some(1), "{}", mini.read("log"));
            assert!(mini.read("log").contains(why), "{}", mini.read("log"));
            if network == lan {
                mini.options.push("--bind=10.2.0.2".into());
                mini.start_again();
                mini.wait_for(&["leader       10.2.0.2:6434", "valid        yes"]);
            }
        });
    }
}

/// After a power cut, the machine may start before the switch that connects it to the cluster. Until the switch runs,
/// the machine has an address only in another network.
#[test]
fn mini_gets_its_vote_back_if_it_started_before_its_network() {
    in_network(DEFAULT_ROUTE, || {
        ip(&["link", "add", "near", "type", "veth", "peer", "name", "switch"]);
        ip(&["link", "set", "near", "up"]);
        ip(&["link", "set", "switch", "up"]);
        ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
        let mut mini = Mini::alone(&["--bind=0.0.0.0", "--bootstrap", "--advertise=10.2.0.2"]);
        let leads = ["leader       10.2.0.2:6434", "valid        yes"];
        mini.wait_for(&leads);
        // This removes `--advertise`, so that the mini chooses its address when it starts.
        mini.options.pop();
        ip(&["addr", "flush", "dev", "near"]);
        mini.start_again();
        mini.wait_for(&["leader       -"]);
        ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
        // The machine has the former address of the mini again. The mini cannot change its address while it runs. So it
        // ends, and the init system starts it again.
        assert_eq!(mini.wait_for_end().code(), Some(1));
        mini.start_again();
        mini.wait_for(&leads);
    });
}

/// With `--keep-vote`, the mini can vote at every address. So at its next start, it can take the address from which the
/// machine reaches the seed.
#[test]
fn mini_that_keeps_its_vote_follows_the_route_to_its_seed() {
    in_network(DEFAULT_ROUTE, || {
        let leader = |own| format!("leader       {own}");
        let mut mini =
            Mini::alone(&["--keep-vote", "--bootstrap", "--bind=0.0.0.0", "--advertise=10.2.0.9"]);
        mini.wait_for(&[&leader("10.2.0.9:6434"), "valid        yes"]);
        // This removes `--advertise`, so that the mini chooses its address when it starts.
        mini.options.pop();
        mini.options.push("--join=10.2.0.3".into());
        mini.start_again();
        mini.wait_for(&[&leader("10.1.0.2:6434")]);
        let seed = ["--bind=0.0.0.0", "--advertise=10.2.0.3", "--name=seed", "--period=200"];
        let seed = start_on_other_host(&seed);
        assert_eq!(mini.wait_for_end().code(), Some(1));
        mini.start_again();
        mini.wait_for(&[&leader("10.2.0.2:6434"), "member       10.2.0.3:6434 alive seed"]);
        drop(seed);
    });
}
