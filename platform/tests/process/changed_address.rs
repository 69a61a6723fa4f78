//! Agents whose machine gets another address while they run, or has no route to other networks when they start.
//!
//! In these tests, a machine is a network namespace. `start_on_other_host` starts an agent on a second machine,
//! 10.2.0.3. The interface `near` connects the two machines, and has the address 10.2.0.2 on the first one. With
//! `DEFAULT_ROUTE`, the first machine also has the address 10.1.0.2, in a different network.

use std::fs;
use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::electing::{Council, hosts, voters_at};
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

/// If the voter lost its vote, no node could lead, and somebody would have to run `midge recover --force`.
#[test]
fn single_voter_keeps_its_vote_when_its_machine_gets_an_address() {
    in_network("", || {
        let directory = Directory::new();
        let state = format!("--state-dir={}", directory.path("state").display());
        let options = options(&["--bootstrap", &state]);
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
        // At the first start, the log advised these two options.
        let mut moved = options;
        moved.more.extend(["--advertise=10.3.0.6", "--keep-vote"].map(String::from));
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
        let mut agent = Agent::start(&options);
        let second = wait_for_leader(&agent, "10.2.0.4:6434", first);
        agent.crash();
        // If the tag `voter` is taken, other voters would find this one by another tag.
        ip(&["addr", "add", "10.2.0.5/24", "dev", "near"]);
        options.bind = "10.2.0.5:6434".to_string();
        options.more.push("--voter=never".to_string());
        let agent = Agent::start(&options);
        wait_for_leader(&agent, "10.2.0.5:6434", second);
        let tagged = agent.get("/v1/members?tag=keep-vote=yes").unwrap().to_string();
        assert!(tagged.contains("10.2.0.5:6434"), "{tagged}");
    });
}

/// The machine also keeps its first address, 10.2.0.2, but the voter must not return to it.
#[test]
fn single_voter_moves_once_when_its_machine_gets_a_default_route() {
    in_network("", || {
        ip(&["link", "add", "near", "type", "veth", "peer", "name", "other"]);
        ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
        ip(&["link", "set", "near", "up"]);
        ip(&["link", "set", "other", "up"]);
        wait_for_link("near");
        let directory = Directory::new();
        let state = format!("--state-dir={}", directory.path("state").display());
        let agent = Agent::start(&options(&["--bootstrap", &state]));
        let first = wait_for_leader(&agent, "10.2.0.2:6434", 0);
        for line in DEFAULT_ROUTE.lines() {
            ip(&line.split_whitespace().collect::<Vec<_>>());
        }
        wait_for_leader(&agent, "10.1.0.2:6434", first);
        assert_eq!(agent.log().matches("note=\"new address").count(), 1, "{}", agent.log());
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

/// A member joins the voter at 10.2.0.2, and leaves. Then the voter's machine gets a default route in another network.
/// The voter must not move there, because the member looks for it at 10.2.0.2 when it returns.
#[test]
fn single_voter_stays_where_a_member_has_joined_it() {
    in_network("", || {
        // The second machine exists only while this agent runs.
        let (other, _directory) =
            start_on_other_host(&["--bind=0.0.0.0:6434", "--advertise=10.2.0.3"]);
        let directory = Directory::new();
        let state = |name| format!("--state-dir={}", directory.path(name).display());
        let voter = Agent::start(&options(&["--bootstrap", &state("voter")]));
        let program = program_beside(&other, &directory);
        let (bind, join) = ("0.0.0.0:6435".to_string(), vec!["10.2.0.2".to_string()]);
        let member = Options { program, bind, join, ..options(&["--advertise=10.2.0.3"]) };
        let mut joined = Agent::start(&member);
        wait_for_leader(&voter, "10.2.0.2:6434", 0);
        // The voter writes this file 2 s after the member has joined. By then, the voter has also checked its address,
        // which it does every 2 s. At this check, the voter sees the member, and decides to keep the address.
        eventually("the voter remembers the member", || {
            let peers = fs::read_to_string(directory.path("voter/peers")).unwrap_or_default();
            if peers.contains("10.2.0.3:6435") { Ok(()) } else { Err(peers) }
        });
        joined.signal(Signal::SIGINT);
        joined.wait_for_end();
        // Without this route, the default route (added below) is the only one. A voter that chooses its address again
        // gets 10.1.0.2 from the default route.
        ip(&["route", "del", "10.2.0.0/24", "dev", "near"]);
        // For comparison, a second voter runs on the same machine. No member joins it, so it moves to 10.1.0.2.
        let bind = "0.0.0.0:6436".to_string();
        let alone = Options { bind, ..options(&["--bootstrap", &state("alone")]) };
        let alone = Agent::start(&alone);
        assert_eq!(alone.addr(), "10.2.0.2:6436");
        for line in DEFAULT_ROUTE.lines() {
            ip(&line.split_whitespace().collect::<Vec<_>>());
        }
        alone.wait_for_log(&["addr=10.1.0.2:6436 note=\"new address"]);
        // Each voter checks its address every 2 s. So after 3 s, the first voter has checked its address, too.
        thread::sleep(Duration::from_secs(3));
        ip(&["route", "add", "10.2.0.0/24", "dev", "near"]);
        let joined = Agent::start(&member);
        joined.wait_for_state("10.2.0.2:6434", "alive");
        assert!(!voter.log().contains("note=\"new address"), "{}", voter.log());
    });
}

/// Waits until the agent with this API knows a leader. Returns the leader's address.
fn wait_for_known_leader(api: &Path) -> String {
    eventually("a leader", || {
        let (_, body) = request(api, "GET", "/v1/leader")?;
        let answer: Value = serde_json::from_str(&body).map_err(|error| error.to_string())?;
        answer["leader"].as_str().map(String::from).ok_or(body)
    })
}

/// Twice, the machine loses the address 10.2.0.2, and the voter moves to 10.1.0.2 and restarts. At the first restart,
/// the machine has only 10.1.0.2, and gets 10.2.0.2 back later. At the second restart, it has only 10.2.0.2. Both
/// times, the voter has to return to 10.2.0.2, because the other node can reach it only there.
#[test]
fn single_voter_returns_to_the_network_of_the_other_nodes() {
    in_network(DEFAULT_ROUTE, || {
        let host = ["--bind=0.0.0.0:6434", "--advertise=10.2.0.3", "--period=200"];
        let (other, directory) = start_on_other_host(&[&host[..], &["--join=10.2.0.2"]].concat());
        let state = Directory::new();
        let state = format!("--state-dir={}", state.path("state").display());
        let join = vec!["10.2.0.3".to_string()];
        let options = Options { join, ..options(&["--bootstrap", &state]) };
        let mut agent = Agent::start(&options);
        for is_first_restart in [true, false] {
            assert_eq!(wait_for_known_leader(&directory.path("api")), "10.2.0.2:6434");
            ip(&["addr", "flush", "dev", "near"]);
            agent.wait_for_log(&["addr=10.1.0.2:6434 note=\"new address"]);
            wait_for_leader(&agent, "10.1.0.2:6434", 0);
            wait_for_state(&directory.path("api"), "10.2.0.2:6434", "failed");
            agent.crash();
            if is_first_restart {
                agent = Agent::start(&options);
                assert_eq!(agent.addr(), "10.1.0.2:6434");
                ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
            } else {
                ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
                ip(&["addr", "flush", "dev", "far"]);
                agent = Agent::start(&options);
            }
            wait_for_state(&directory.path("api"), "10.2.0.2:6434", "alive");
            wait_for_leader(&agent, "10.2.0.2:6434", 0);
        }
        drop(other);
    });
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
        let third = wait_for_leader(&agent, "10.1.0.2:6434", second);
        ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
        wait_for_leader(&agent, "10.2.0.2:6434", third);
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
    interrupt_network_of_voters(Some(&[]), &[(1, &[])]);
}

/// The agents keep the records of their voters in memory.
#[test]
fn voters_without_a_state_directory_have_their_votes_again_after_an_interruption() {
    interrupt_network_of_voters(None, &[]);
}

/// With `--keep-vote`, the two voters on the first machine also have their votes at 10.1.0.2. But the third voter
/// cannot reach them there, so they have to return to 10.2.0.2.
#[test]
fn voters_that_keep_their_votes_return_to_the_network_of_the_other_nodes() {
    interrupt_network_of_voters(Some(&["--keep-vote"]), &[(1, &["--keep-vote"])]);
}

/// The two voters on the first machine start with `--keep-vote`. While their network is interrupted, they restart
/// without this option.
#[test]
fn voters_that_restart_without_keep_vote_return_with_their_votes() {
    interrupt_network_of_voters(Some(&["--keep-vote"]), &[(0, &[]), (1, &[])]);
}

/// Starts a voter on the second machine, and two voters on the first one. These have a state directory and the options
/// `with_state`; `None` = they have neither. Then the first machine loses its address 10.2.0.2 for some time.
/// Meanwhile, some of its voters restart: each entry of `restarts` has the index of a voter, and its new options.
fn interrupt_network_of_voters(with_state: Option<&[&str]>, restarts: &[(usize, &[&str])]) {
    in_network(DEFAULT_ROUTE, || {
        let more = with_state.unwrap_or_default();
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
        let options_of = |at: usize, more: &[&str]| {
            let join = vec!["10.2.0.3".to_string()];
            let bind = format!("0.0.0.0:{}", 6434 + at);
            let state = state(["first", "second"][at]);
            let mut more = [&["--eligible-after=0"], more].concat();
            more.extend(with_state.map(|_| state.as_str()));
            Options { bind, join, ..options(&more) }
        };
        let mut agents = Agent::start_all(&[options_of(0, more), options_of(1, more)]);
        agents.iter().for_each(|agent| drop(agent.wait_for_log(&["event=voters", " voters=3 "])));
        ip(&["addr", "flush", "dev", "near"]);
        for agent in &agents {
            agent.wait_for_log(&["addr=10.1.0.2:", "note=\"new address"]);
        }
        if more == ["--keep-vote"] {
            // If an agent restarts without `--keep-vote`, it has its vote only at the addresses in its file `council`.
            for name in ["first", "second"] {
                eventually("the file has the new address", || {
                    let file = fs::read(states.path(name).join("council")).unwrap_or_default();
                    let has_it = file.windows(4).any(|octets| octets == [10, 1, 0, 2]);
                    if has_it { Ok(()) } else { Err(format!("{name}: {file:?}")) }
                });
            }
        }
        for (at, later) in restarts {
            agents[*at].crash();
            agents[*at] = Agent::start(&options_of(*at, later));
            assert_eq!(agents[*at].addr(), format!("10.1.0.2:{}", 6434 + at));
            // If the voter has its vote at the new address, too, it has the tag `voter=keep`. Other members know only
            // its former address, and recognise the voter by this tag.
            let tagged = agents[*at].get("/v1/members?tag=voter=keep").unwrap().to_string();
            assert_eq!(tagged.contains("\"self\":true"), more == ["--keep-vote"], "{tagged}");
        }
        ip(&["addr", "add", "10.2.0.2/24", "dev", "near"]);
        wait_for_state(&directory.path("api"), "10.2.0.2:6434", "alive");
        wait_for_state(&directory.path("api"), "10.2.0.2:6435", "alive");
        wait_for_known_leader(&directory.path("api"));
        drop(other);
    });
}

/// A member starts from an image that contains the state directory of the only voter. If the member kept that record,
/// it would become a second voter with this id as soon as its machine got the voter's address.
#[test]
fn member_drops_the_copied_record_of_a_voter_that_runs() {
    let mut council = Council::start(voters_at(&hosts(1), &["--bootstrap", "--state-dir=STATE"]));
    council.leader_after(0);
    let copy = council.state(1).join("council");
    fs::create_dir(council.state(1)).unwrap();
    fs::copy(council.state(0).join("council"), &copy).unwrap();
    let join = format!("--join={}", council.agents[0].addr());
    council.join(voters_at(&hosts(1), &[&join, "--state-dir=STATE"]));
    let own = council.agents[1].addr().parse::<SocketAddrV4>().unwrap().ip().octets();
    eventually("the member has stored its own record", || {
        let is_own = fs::read(&copy).unwrap().windows(4).any(|octets| octets == own);
        if is_own { Ok(()) } else { Err(council.agents[1].log()) }
    });
}
