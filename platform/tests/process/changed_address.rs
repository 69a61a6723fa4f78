//! Agents whose machine gets another address while they run, or has no route to other networks when they start.
//!
//! In these tests, a machine is a network namespace. `start_on_other_host` starts an agent on a second machine,
//! 10.2.0.3. The interface `near` connects the two machines, and has the address 10.2.0.2 on the first one. With
//! `DEFAULT_ROUTE`, the first machine also has the address 10.1.0.2, in a different network.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::harness::{
    Agent, Directory, Options, Running, binary, command_with_default_signals, eventually, midge,
    request, stderr, write_program,
};
use crate::late_network::{DEFAULT_ROUTE, in_network, ip, start_on_other_host, wait_for_link};

/// The options of an agent that is bound to all addresses, and chooses the one that it advertises.
fn options(more: &[&str]) -> Options {
    let more = more.iter().map(ToString::to_string).collect();
    Options { bind: "0.0.0.0:6434".to_string(), more, ..Options::default() }
}

/// Waits until the agent with this API lists the member at `addr` as `state`.
fn wait_for_state(api: &Path, addr: &str, state: &str) {
    eventually(&format!("{addr} is {state}"), || {
        let (_, body) = request(api, "GET", "/v1/members")?;
        let answer: Value = serde_json::from_str(&body).map_err(|error| error.to_string())?;
        let members = answer["members"].as_array().ok_or("no members")?;
        let matches = |member: &&Value| member["addr"] == addr && member["state"] == state;
        members.iter().find(matches).map(|_| ()).ok_or(body)
    });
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

/// The machine's address changes from 10.2.0.2 to 10.2.0.4. Then the agent on this machine has to contact the agent on
/// the second machine, which does not know the new address.
#[test]
fn agent_takes_the_new_address_of_its_machine() {
    in_network("", || {
        let host = ["--bind=0.0.0.0:6434", "--advertise=10.2.0.3", "--period=200"];
        let (other, directory) = start_on_other_host(&[&host[..], &["--join=10.2.0.2"]].concat());
        // With this setting, `bind` accepts even an address that the machine has lost. The agent must notice the loss
        // all the same. Machines with a virtual address often use this setting.
        fs::write("/proc/sys/net/ipv4/ip_nonlocal_bind", "1").unwrap();
        let agent = Agent::start(&options(&[]));
        assert_eq!(agent.addr(), "10.2.0.2:6434");
        agent.wait_for_state("10.2.0.3:6434", "alive");
        ip(&["addr", "flush", "dev", "near"]);
        ip(&["addr", "add", "10.2.0.4/24", "dev", "near"]);
        agent.wait_for_log(&["warn addr=10.2.0.2:6434 note=\"this machine no longer has this"]);
        agent.wait_for_log(&["addr=10.2.0.4:6434 note=\"new address"]);
        agent.wait_for_state("10.2.0.3:6434", "alive");
        wait_for_state(&directory.path("api"), "10.2.0.4:6434", "alive");
        wait_for_state(&directory.path("api"), "10.2.0.2:6434", "failed");
        drop(other);
    });
}

/// An agent without seeds normally takes its address from the default route. This network has none.
#[test]
fn first_node_without_a_default_route_advertises_its_address_on_the_local_network() {
    in_network("", || {
        let host = ["--bind=0.0.0.0:6434", "--advertise=10.2.0.3", "--period=200"];
        let (other, _directory) = start_on_other_host(&[&host[..], &["--join=10.2.0.2"]].concat());
        let state = Directory::new();
        let state = format!("--state-dir={}", state.path("state").display());
        let agent = Agent::start(&options(&["--bootstrap", &state]));
        assert_eq!(agent.addr(), "10.2.0.2:6434");
        agent.wait_for_state("10.2.0.3:6434", "alive");
        wait_for_leader(&agent, "10.2.0.2:6434", 0);
        // If the agent were unsure of its address, it would advise `--advertise`.
        assert!(!agent.log().contains("--advertise"), "{}", agent.log());
        drop(other);
    });
}

#[test]
fn voter_with_keep_vote_follows_the_address_of_its_machine() {
    in_network("", || {
        let directory = Directory::new();
        let state = format!("--state-dir={}", directory.path("state").display());
        let options = options(&["--bootstrap", "--keep-vote", &state]);
        let mut agent = Agent::start(&options);
        let first = wait_for_leader(&agent, "127.0.0.1:6434", 0);
        agent.wait_for_log(&["only this machine can reach this address", "--keep-vote"]);
        let id = agent.get("/v1/status").unwrap()["id"].clone();
        // This command holds a lock. The node loses the lock when its address changes, and the command has to fail.
        let api = agent.api().to_str().unwrap();
        let job = ["lock", "--api", api, "job", "--", "sleep", "60"];
        let mut lock = Running::start(&mut command_with_default_signals(&job));
        agent.wait_for_log(&["event=lock_acquired"]);
        ip(&["link", "add", "near", "type", "veth", "peer", "name", "far"]);
        ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
        ip(&["link", "set", "near", "up"]);
        ip(&["link", "set", "far", "up"]);
        let second = wait_for_leader(&agent, "10.2.0.2:6434", first);
        agent.wait_for_log(&["event=lost_leader"]);
        agent.wait_for_log(&["event=lock_lost"]);
        assert!(!lock.wait().unwrap().success());
        ip(&["addr", "add", "10.3.0.5/24", "dev", "near"]);
        ip(&["addr", "del", "10.2.0.2/24", "dev", "near"]);
        let third = wait_for_leader(&agent, "10.3.0.5:6434", second);
        assert_eq!(agent.get("/v1/status").unwrap()["id"], id);
        agent.crash();
        let mut agent = Agent::start(&options);
        let last = wait_for_leader(&agent, "10.3.0.5:6434", third);
        agent.crash();
        let mut moved = options;
        moved.more.push("--advertise=10.3.0.6".into());
        let agent = Agent::start(&moved);
        wait_for_leader(&agent, "10.3.0.6:6434", last);
        assert_eq!(agent.get("/v1/status").unwrap()["id"], id);
    });
}

/// The agent is bound to one address, so it does not move when its machine loses this address. Its log advises a start
/// with another `--bind`, and with `--keep-vote`. A start at the lost address fails with the same advice.
#[test]
fn only_voter_keeps_its_vote_if_it_restarts_as_the_log_advises() {
    in_network("", || {
        ip(&["link", "add", "near", "type", "veth", "peer", "name", "far"]);
        ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
        ip(&["link", "set", "near", "up"]);
        ip(&["link", "set", "far", "up"]);
        let directory = Directory::new();
        let state = format!("--state-dir={}", directory.path("state").display());
        let mut options = options(&["--bootstrap", &state]);
        options.bind = "10.2.0.2:6434".to_string();
        let mut agent = Agent::start(&options);
        let first = wait_for_leader(&agent, "10.2.0.2:6434", 0);
        ip(&["addr", "flush", "dev", "near"]);
        ip(&["addr", "add", "10.2.0.4/24", "dev", "near"]);
        let advice =
            "start midge with another --bind, and with --keep-vote if this is the only voter";
        agent.wait_for_log(&["warn addr=10.2.0.2:6434 ", advice]);
        agent.crash();
        let output = midge(&["agent", "--bind=10.2.0.2:6434", "--api=/proc/none", &state]);
        let advice = "with --bind ADDR:PORT, and add --keep-vote if this is the only voter";
        assert!(stderr(&output).contains(advice), "{}", stderr(&output));
        options.bind = "10.2.0.4:6434".to_string();
        options.more.push("--keep-vote".to_string());
        wait_for_leader(&Agent::start(&options), "10.2.0.4:6434", first);
    });
}

/// The machine keeps its first address, 10.2.0.2. Only the second founder would have its vote at another one.
#[test]
fn voter_moves_when_its_machine_gets_a_default_route_only_with_keep_vote() {
    in_network("", || {
        ip(&["link", "add", "near", "type", "veth", "peer", "name", "other"]);
        ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
        ip(&["link", "set", "near", "up"]);
        ip(&["link", "set", "other", "up"]);
        wait_for_link("near");
        let directory = Directory::new();
        let state = |name| format!("--state-dir={}", directory.path(name).display());
        let bind = "0.0.0.0:6435".to_string();
        let staying = Agent::start(&Options { bind, ..options(&["--bootstrap", &state("a")]) });
        wait_for_leader(&staying, "10.2.0.2:6435", 0);
        let agent = Agent::start(&options(&["--bootstrap", "--keep-vote", &state("b")]));
        let first = wait_for_leader(&agent, "10.2.0.2:6434", 0);
        for line in DEFAULT_ROUTE.lines() {
            ip(&line.split_whitespace().collect::<Vec<_>>());
        }
        wait_for_leader(&agent, "10.1.0.2:6434", first);
        assert_eq!(agent.log().matches("note=\"new address").count(), 1, "{}", agent.log());
        staying.wait_for_uptime(staying.uptime_ms().unwrap() + 3_000);
        wait_for_leader(&staying, "10.2.0.2:6435", 0);
    });
}

/// Writes a script to this directory, and returns its path. The script runs midge on the machine of the `other` agent.
fn program_beside(other: &Running, directory: &Directory) -> PathBuf {
    let program = directory.path("midge");
    let script = format!(
        "#!/bin/sh\nexec nsenter --net --target {} sh -c 'ip link set lo up && exec \"$@\"' - {} \"$@\"\n",
        other.id(),
        binary().display()
    );
    write_program(&program, script);
    program
}

/// Waits until the agent with this API knows a leader. Returns the leader's address.
fn wait_for_known_leader(api: &Path) -> String {
    eventually("a leader", || {
        let (_, body) = request(api, "GET", "/v1/leader")?;
        let answer: Value = serde_json::from_str(&body).map_err(|error| error.to_string())?;
        answer["leader"].as_str().map(String::from).ok_or(body)
    })
}

/// No other node has joined the founder yet. Nodes that want to join it expect it at its first address.
#[test]
fn founder_returns_to_its_address_while_it_is_alone() {
    in_network(DEFAULT_ROUTE, || {
        ip(&["link", "add", "near", "type", "veth", "peer", "name", "other"]);
        ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
        ip(&["link", "set", "near", "up"]);
        ip(&["link", "set", "other", "up"]);
        let directory = Directory::new();
        let state = format!("--state-dir={}", directory.path("state").display());
        let mut options = options(&["--bootstrap", &state, "--advertise=10.2.0.2"]);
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

/// The machine of one of three voters gets another address for good.
#[test]
fn voter_whose_address_changes_becomes_a_voter_again() {
    in_network("", || {
        let states = Directory::new();
        let state = |name| format!("--state-dir={}", states.path(name).display());
        let (founder_state, agent_state) = (state("founder"), state("agent"));
        let founder = [
            "--bind=0.0.0.0:6434",
            "--advertise=10.2.0.3",
            "--period=200",
            "--bootstrap",
            "--eligible-after=0",
            &founder_state,
        ];
        let (other, _directory) = start_on_other_host(&founder);
        let program = program_beside(&other, &states);
        let join = vec!["10.2.0.3".to_string()];
        let more = ["--advertise=10.2.0.3", "--eligible-after=0", &state("third")];
        let bind = "0.0.0.0:6435".to_string();
        let third = Options { program, bind, join: join.clone(), ..options(&more) };
        let third = Agent::start(&third);
        let more = ["--eligible-after=0", &agent_state];
        let agent = Agent::start(&Options { join, ..options(&more) });
        let is_voter = |address: &str| {
            eventually(&format!("{address} is a voter"), || {
                let answer = third.get("/v1/members")?;
                let members = answer["members"].as_array().ok_or("no members")?;
                let votes = |member: &&Value| member["addr"] == address && member["voter"] == true;
                members.iter().find(votes).map(|_| ()).ok_or(answer.to_string())
            });
        };
        is_voter("10.2.0.2:6434");
        ip(&["addr", "flush", "dev", "near"]);
        ip(&["addr", "add", "10.2.0.4/24", "dev", "near"]);
        agent.wait_for_log(&["addr=10.2.0.4:6434 note=\"new address"]);
        is_voter("10.2.0.4:6434");
    });
}

/// Two of three voters run on one machine, which loses its address 10.2.0.2 for some time. Both voters move to
/// 10.1.0.2, where they have no votes, and one of them restarts there.
#[test]
fn voters_whose_network_was_interrupted_have_their_votes_again() {
    in_network(DEFAULT_ROUTE, || {
        let states = Directory::new();
        let state = |name| format!("--state-dir={}", states.path(name).display());
        let own = state("other");
        let host = [
            "--bind=0.0.0.0:6434",
            "--advertise=10.2.0.3",
            "--period=200",
            "--eligible-after=0",
            "--bootstrap",
            &own,
        ];
        let (other, directory) = start_on_other_host(&host);
        let options_of = |at: usize| {
            let join = vec!["10.2.0.3".to_string()];
            let bind = format!("0.0.0.0:{}", 6434 + at);
            let state = state(["first", "second"][at]);
            Options { bind, join, ..options(&[&state]) }
        };
        let mut agents = Agent::start_all(&[options_of(0), options_of(1)]);
        for agent in &agents {
            eventually("the change of voters is over", || {
                let answer = agent.get("/v1/voters")?;
                if answer["fault_tolerant"] == true { Ok(()) } else { Err(answer.to_string()) }
            });
        }
        ip(&["addr", "flush", "dev", "near"]);
        for agent in &agents {
            agent.wait_for_log(&["addr=10.1.0.2:", "note=\"new address"]);
        }
        agents[1].crash();
        agents[1] = Agent::start(&options_of(1));
        assert_eq!(agents[1].addr(), "10.1.0.2:6435");
        ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
        wait_for_state(&directory.path("api"), "10.2.0.2:6434", "alive");
        wait_for_state(&directory.path("api"), "10.2.0.2:6435", "alive");
        wait_for_known_leader(&directory.path("api"));
        drop(other);
    });
}
