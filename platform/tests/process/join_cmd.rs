//! `--join-cmd`: a program that prints seeds.

use std::fs;

use crate::clock_faults::preload_clocks;
use crate::electing::{Council, voter, wait_for_probes};
use crate::harness::{Agent, Directory, Options, eventually, replace_file, wait_for_one_view};

fn with_join_cmd(command: String) -> Options {
    Options { more: vec!["--join-cmd".into(), command], ..Options::default() }
}

#[test]
fn agent_joins_the_printed_seeds() {
    let seed = Agent::start(&Options::default());
    let directory = Directory::new();
    let count = directory.path("count");
    // The agent logs the line `not an address`, and joins through the last line.
    let command = format!(
        "sh -c 'echo run >> {}; printf \"# seeds\\n\\nnot an address\\n%s\\n\" {}'",
        count.display(),
        seed.addr()
    );
    let agent = Agent::start(&with_join_cmd(command));
    wait_for_one_view(&[&seed, &agent]);
    agent.wait_for_log(&["seeds=join-cmd", "line=3", "not an address"]);
    eventually("the agent has joined", || {
        let status = agent.get("/v1/status")?;
        if status["joined"] == true { Ok(()) } else { Err(status.to_string()) }
    });
    assert_eq!(fs::read_to_string(&count).unwrap(), "run\n");
}

/// The documented limit is 64 KiB.
#[test]
fn longest_allowed_output_is_used() {
    let seed = Agent::start(&Options::default());
    let agent = Agent::start(&with_join_cmd(format!("printf %-65536s {}", seed.addr())));
    wait_for_one_view(&[&seed, &agent]);
    let agent = Agent::start(&with_join_cmd(format!("printf %-65537s {}", seed.addr())));
    agent.wait_for_log(&["option=join-cmd", "it wrote too much"]);
}

/// If the command prints a seed and then fails, the agent ignores that seed.
#[test]
fn agent_does_not_consider_itself_the_first_node_if_the_command_fails() {
    let seed = Agent::start(&Options::default());
    for (command, words) in [
        ("/nowhere/seeds".to_string(), "there is no such program"),
        (format!("sh -c 'echo {}; exit 3'", seed.addr()), "exit status 3"),
        (format!("sh -c 'echo {}; yes'", seed.addr()), "it wrote too much"),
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

#[test]
fn agent_is_the_first_node_if_the_command_prints_nothing() {
    let agent = Agent::start(&with_join_cmd("true".into()));
    eventually("the agent is the first node", || {
        let status = agent.get("/v1/status")?;
        if status["joined"] == true { Ok(()) } else { Err(status.to_string()) }
    });
    agent.wait_for_log(&["event=joined"]);
}

/// Gives the agent a clock that jumps ahead by 80 s when the agent receives a request that contains `sleep`, as if the
/// machine had slept. While an agent is alone, it runs `--join-cmd` again within 80 s.
///
/// The clock needs `LD_PRELOAD`, which a static binary ignores. `MIDGE_BIN` may name such a binary, so this agent runs
/// the one that cargo has built.
fn with_clock_jump(directory: &Directory, options: Options) -> Options {
    let environment = vec![preload_clocks(directory), ("SLEEP_MS", "80000".into())];
    Options { program: env!("CARGO_BIN_EXE_midge").into(), environment, ..options }
}

/// Machines that boot together may run `--join-cmd` before the cloud lists any of them.
#[test]
fn agents_meet_although_their_first_lists_were_empty() {
    let directory = Directory::new();
    let list = directory.path("list");
    fs::write(&list, "").unwrap();
    let options = with_clock_jump(&directory, with_join_cmd(format!("cat {}", list.display())));
    let agents = Agent::start_all(&[options.clone(), options]);
    for agent in &agents {
        agent.wait_for_log(&["event=joined members=1"]);
    }
    replace_file(&list, format!("{}\n{}\n", agents[0].addr(), agents[1].addr()));
    for agent in &agents {
        agent.get("/v1/status#sleep").unwrap();
    }
    wait_for_one_view(&[&agents[0], &agents[1]]);
}

/// The leader writes its address to the file from which both agents read their seeds.
#[test]
fn cluster_begins_with_an_empty_list_of_published_seeds() {
    let directory = Directory::new();
    let list = directory.path("list");
    fs::write(&list, "").unwrap();
    let join = format!("--join-cmd=cat {}", list.display());
    let publish = format!("--publish-cmd=sh -c 'cat >{}'", list.display());
    let options = |more: &[&str]| {
        with_clock_jump(
            &directory,
            voter(&[&[&join, &publish, "--state-dir=STATE"], more].concat()),
        )
    };
    let council = Council::start(vec![options(&["--bootstrap"]), options(&[])]);
    let [founder, other] = &council.agents[..] else { unreachable!() };
    eventually("the leader publishes its address", || {
        let seeds = fs::read_to_string(&list).map_err(|error| error.to_string())?;
        if seeds.trim() == founder.addr() { Ok(()) } else { Err(founder.log()) }
    });
    other.get("/v1/status#sleep").unwrap();
    other.wait_for_log(&["event=leader ", founder.addr(), "self=false"]);
    council.check_claims();
}

/// Each agent waits for a random time of up to 2.1 s before it runs the command for the first time. Otherwise, many
/// nodes that boot together could overload the source of the seeds. The chance that all eight agents of this test wait
/// for less than 200 ms is below 1 in 100 million.
#[test]
fn agents_run_the_command_at_different_times() {
    let directory = Directory::new();
    let paths: Vec<_> = (0..8).map(|at| directory.path(&format!("asked-{at}"))).collect();
    let options: Vec<_> =
        paths.iter().map(|path| with_join_cmd(format!("touch {}", path.display()))).collect();
    let agents = Agent::start_all(&options);
    let delays = agents.iter().zip(&paths).map(|(agent, path)| {
        let asked = eventually("the command runs", || {
            fs::metadata(path).and_then(|file| file.modified()).map_err(|_| agent.log())
        });
        let up = fs::metadata(agent.api()).unwrap().modified().unwrap();
        asked.duration_since(up).unwrap_or_default().as_millis()
    });
    let delays: Vec<_> = delays.collect();
    assert!(delays.iter().any(|ms| *ms > 200), "{delays:?}");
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

/// After a restart of all voters, the first lists are out of date. The voters find each other without them.
#[test]
fn leader_goes_on_running_the_command() {
    let directory = Directory::new();
    let list = directory.path("list");
    fs::write(&list, "").unwrap();
    let join = format!("--join-cmd=cat {}", list.display());
    let mut council = Council::found(3, &["--state-dir=STATE", &join]);
    let first = council.leader_after(0);
    council.restart(&[0, 1, 2]);
    council.leader_after(first.token);
    let other = Agent::start(&Options::default());
    replace_file(&list, other.addr());
    other.wait_for_state(council.agents[0].addr(), "alive");
}

/// The members that a node finds without the command may have missed a forced recovery.
#[test]
fn restarted_voter_runs_the_command_although_it_finds_its_council() {
    let directory = Directory::new();
    let ran = directory.path("ran");
    let join = format!("--join-cmd=sh -c 'touch {}-$MIDGE_EVENT_ID'", ran.display());
    let mut council = Council::found(3, &["--state-dir=STATE", &join]);
    let id = council.agents[1].get("/v1/status").unwrap()["id"].take();
    let marker = directory.path(&format!("ran-{}", id.as_str().unwrap()));
    eventually("the command has run", || fs::remove_file(&marker).map_err(|it| it.to_string()));
    council.restart(&[1]);
    eventually("it runs again", || fs::remove_file(&marker).map_err(|it| it.to_string()));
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
