//! Agents whose machine gets another address while they run, or has no route to other networks when they start.
//!
//! In these tests, a machine is a network namespace. `start_neighbour` starts an agent on a second machine,
//! 10.2.0.3. The interface `near` connects the two machines, and has the address 10.2.0.2 on the first one. With
//! `DEFAULT_ROUTE`, the first machine also has the address 10.1.0.2, in a different network.

use std::fs;

use crate::harness::{Agent, Directory, Running, command_with_default_signals};
use crate::late_network::{
    DEFAULT_ROUTE, ONE_ADDRESS, anywhere, in_network, ip, ip_lines, start_neighbour, state_in,
    wait_for_leader,
};

/// The machine's address changes from 10.2.0.2 to 10.2.0.4. Then the agent on this machine has to contact the agent on
/// the second machine, which does not know the new address.
#[test]
fn agent_takes_the_new_address_of_its_machine() {
    in_network("", || {
        let _other = start_neighbour(&["--join=10.2.0.2"]);
        // With this setting, `bind` accepts even an address that the machine has lost. The agent must notice the loss
        // all the same. Machines with a virtual address often use this setting.
        fs::write("/proc/sys/net/ipv4/ip_nonlocal_bind", "1").unwrap();
        let agent = Agent::start(&anywhere(&[]));
        assert_eq!(agent.addr(), "10.2.0.2:6434");
        agent.wait_for_state("10.2.0.3:6434", "alive");
        ip(&["addr", "flush", "dev", "near"]);
        ip(&["addr", "add", "10.2.0.4/24", "dev", "near"]);
        agent.wait_for_log(&["warn addr=10.2.0.2:6434 note=\"this machine no longer has this"]);
        agent.wait_for_log(&["addr=10.2.0.4:6434 note=\"new address"]);
        agent.wait_for_state("10.2.0.3:6434", "alive");
        assert_eq!(agent.get("/v1/status").unwrap()["addr"], "10.2.0.4:6434");
    });
}

/// An agent without seeds normally takes its address from the default route. This network has none.
#[test]
fn first_node_without_a_default_route_advertises_its_address_on_the_local_network() {
    in_network("", || {
        let _other = start_neighbour(&["--join=10.2.0.2"]);
        let state = Directory::new();
        let state = state_in(&state);
        let agent = Agent::start(&anywhere(&["--bootstrap", &state]));
        assert_eq!(agent.addr(), "10.2.0.2:6434");
        agent.wait_for_state("10.2.0.3:6434", "alive");
        wait_for_leader(&agent, "10.2.0.2:6434", 0);
        // If the agent were unsure of its address, it would advise `--advertise`.
        assert!(!agent.log().contains("--advertise"), "{}", agent.log());
    });
}

#[test]
fn voter_with_keep_vote_follows_the_address_of_its_machine() {
    in_network("", || {
        let directory = Directory::new();
        let state = state_in(&directory);
        let options = anywhere(&["--bootstrap", "--keep-vote", &state]);
        let mut agent = Agent::start(&options);
        let first = wait_for_leader(&agent, "127.0.0.1:6434", 0);
        agent.wait_for_log(&["only this machine can reach this address"]);
        let id = agent.get("/v1/status").unwrap()["id"].clone();
        // This command holds a lock. The node loses the lock when its address changes, and the command has to fail.
        let api = agent.api().to_str().unwrap();
        let job = ["lock", "--api", api, "job", "--", "sleep", "60"];
        let mut lock = Running::start(&mut command_with_default_signals(&job));
        agent.wait_for_log(&["event=lock_acquired"]);
        ip_lines(ONE_ADDRESS);
        let second = wait_for_leader(&agent, "10.2.0.2:6434", first);
        agent.wait_for_log(&["event=lost_leader"]);
        agent.wait_for_log(&["event=lock_lost"]);
        assert!(!lock.wait().unwrap().success());
        agent.crash();
        let mut moved = options;
        moved.more.push("--advertise=10.3.0.6".into());
        let agent = Agent::start(&moved);
        wait_for_leader(&agent, "10.3.0.6:6434", second);
        assert_eq!(agent.get("/v1/status").unwrap()["id"], id);
    });
}

/// No other node has joined the founder yet. Nodes that want to join it expect it at its first address.
#[test]
fn founder_returns_to_its_address_while_it_is_alone() {
    in_network(DEFAULT_ROUTE, || {
        ip_lines(ONE_ADDRESS);
        let directory = Directory::new();
        let state = state_in(&directory);
        let mut options = anywhere(&["--bootstrap", &state, "--advertise=10.2.0.2"]);
        let mut agent = Agent::start(&options);
        let first = wait_for_leader(&agent, "10.2.0.2:6434", 0);
        agent.crash();
        // Without `--advertise`, the agent stays at the address at which it has its vote.
        options.more.pop();
        let agent = Agent::start(&options);
        let second = wait_for_leader(&agent, "10.2.0.2:6434", first);
        ip(&["addr", "flush", "dev", "near"]);
        agent.wait_for_log(&["addr=10.1.0.2:6434", "has no vote"]);
        ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
        wait_for_leader(&agent, "10.2.0.2:6434", second);
    });
}
