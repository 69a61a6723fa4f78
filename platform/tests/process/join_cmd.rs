//! `--join-cmd`: a program that prints seeds.

use std::fs;

use crate::electing::{Council, voter, wait_for_probes};
use crate::harness::{Agent, Directory, Options, eventually, replace_file, wait_for_one_view};

fn with_join_cmd(command: String) -> Options {
    Options { more: vec!["--join-cmd".into(), command], ..Options::default() }
}

/// The documented limit is 64 KiB.
#[test]
fn agent_joins_the_seed_in_the_longest_output() {
    let seed = Agent::start(&Options::default());
    let agent = Agent::start(&with_join_cmd(format!("printf %-65536s {}", seed.addr())));
    wait_for_one_view(&[&seed, &agent]);
}

/// A part of the cluster may be listed only later.
#[test]
fn leader_goes_on_running_the_command() {
    let directory = Directory::new();
    let list = directory.path("list");
    fs::write(&list, "").unwrap();
    let council =
        Council::found(3, &["--state-dir=STATE", &format!("--join-cmd=cat {}", list.display())]);
    council.leader_after(0);
    let other = Agent::start(&Options::default());
    replace_file(&list, other.addr());
    other.wait_for_state(council.agents[0].addr(), "alive");
}

/// If the command prints a seed and then fails, the agent ignores that seed.
#[test]
fn agent_does_not_consider_itself_the_first_node_if_the_command_fails() {
    let seed = Agent::start(&Options::default());
    for (command, words) in [
        (format!("sh -c 'echo {}; exit 3'", seed.addr()), "exit status 3"),
        (format!("printf %-65537s {}", seed.addr()), "it wrote too much"),
    ] {
        let agent = Agent::start(&with_join_cmd(command));
        agent.wait_for_log(&["warn event=command_failed option=join-cmd", words]);
        let status = agent.get("/v1/status").unwrap();
        assert_eq!(status["joined"], false, "{status}");
        assert_eq!(status["seeds"].as_array().unwrap().len(), 0, "{status}");
        // `midge join` still works.
        assert!(agent.client(&["join", seed.addr()]).status.success());
        agent.wait_for_state(seed.addr(), "alive");
    }
}

/// The leader writes its address to the file from which both agents read their seeds.
#[test]
fn cluster_begins_with_an_empty_list_of_published_seeds() {
    let directory = Directory::new();
    let list = directory.path("list");
    fs::write(&list, "").unwrap();
    let join = format!("--join-cmd=cat {}", list.display());
    let publish = format!("--publish-cmd=sh -c 'cat >{}'", list.display());
    let options = |more: &[&str]| voter(&[&[&join, &publish, "--state-dir=STATE"], more].concat());
    let council = Council::start(vec![options(&["--bootstrap"]), options(&[])]);
    let [founder, other] = &council.agents[..] else { unreachable!() };
    eventually("the leader publishes its address", || {
        let seeds = fs::read_to_string(&list).map_err(|error| error.to_string())?;
        if seeds.trim() == founder.addr() { Ok(()) } else { Err(founder.log()) }
    });
    other.wait_for_log(&["event=leader ", founder.addr(), "self=false"]);
    council.check_claims();
}

/// All voters restart at other addresses. At first, the command still prints the old ones.
#[test]
fn voters_without_a_leader_run_the_command_again_soon() {
    let directory = Directory::new();
    let (list, runs) = (directory.path("list"), directory.path("runs"));
    let join = format!("--join-cmd=sh -c 'cat {}; echo >>{}'", list.display(), runs.display());
    let list_agents = |council: &Council| {
        let addresses: Vec<_> = council.agents.iter().map(Agent::addr).collect();
        replace_file(&list, addresses.join("\n"));
    };
    fs::write(&list, "").unwrap();
    let mut council = Council::found(3, &["--state-dir=STATE", "--keep-vote", &join]);
    list_agents(&council);
    let first = council.leader_after(0);
    council.agents.iter_mut().for_each(Agent::crash);
    fs::write(&runs, "").unwrap();
    council.move_all();
    eventually("the agents have run the command", || {
        let count = fs::read(&runs).unwrap().len();
        if count >= 3 { Ok(()) } else { Err(format!("{count} runs")) }
    });
    list_agents(&council);
    eventually("the voters elect a leader", || {
        let answer = council.agents[0].get("/v1/leader?confirm=1")?;
        let is_new = answer["valid"] == "yes" && answer["token"].as_u64() > Some(first.token);
        if is_new { Ok(()) } else { Err(answer.to_string()) }
    });
}

/// The command may name members of an existing council, however many other seeds answer.
#[test]
fn founder_waits_for_the_first_list_of_the_command() {
    let directory = Directory::new();
    let list = directory.path("list");
    let (seed, command) = (Agent::start(&voter(&[])), format!("--join-cmd=cat {}", list.display()));
    let founder = voter(&["--state-dir=STATE", "--bootstrap", &command]);
    let council = Council::start(vec![Options { join: vec![seed.addr().into()], ..founder }]);
    council.agents[0].wait_for_log(&["event=command_failed option=join-cmd"]);
    wait_for_probes(&council.agents[0], 15);
    assert_eq!(council.claims(), []);
    replace_file(&list, "");
    council.leader_after(0);
}
