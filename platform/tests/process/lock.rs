//! Tests of `midge lock`, which runs a command while its node holds a lock. The command may run on only one node at a
//! time, or on as many nodes as `--slots` says. This must hold even if the agent or `midge lock` is paused or killed.

use std::io::{BufRead, BufReader};
use std::process::{Output, Stdio};

use nix::sys::signal::{Signal, kill};

use crate::claims::conflict_of_holders;
use crate::electing::now_us;
use crate::harness::{
    Agent, Options, Running, binary, command_with_default_signals, eventually, run, stderr, stdout,
};
use crate::lead::{Cluster, PLAIN, STUBBORN, child_of};
use crate::lead_status::{council_of_one, pid_of};
use crate::pauses::pause_for_good;

/// Starts `midge lock` on each node, and causes an incident on the node that holds the lock. Then another node must get
/// the lock, and the command must never run on two nodes at the same time. [`Cluster::start`] explains `script` and
/// `variables`.
fn passes_on_when(script: &str, variables: &[&str], incident: impl FnOnce(&mut Cluster, usize)) {
    let mut cluster = Cluster::start(&["lock", "job"], script, variables);
    let first = cluster.run_after(0);
    incident(&mut cluster, first.agent);
    let second = cluster.run_after(first.token);
    assert_ne!(first.agent, second.agent);
    cluster.check_runs();
}

#[test]
fn lock_passes_on_when_the_agent_is_killed() {
    passes_on_when(PLAIN, &[STUBBORN], |cluster, node| cluster.council.agents[node].crash());
}

#[test]
fn lock_passes_on_when_the_agent_is_told_to_end() {
    passes_on_when(PLAIN, &[STUBBORN], |cluster, node| {
        // The leader must not grant the lock to another node while the command still runs. If this agent were the
        // leader itself, it would end, and could not make this mistake. So another node has to lead.
        cluster.council.leader_other_than(node);
        cluster.council.agents[node].signal(Signal::SIGTERM);
    });
}

#[test]
fn lock_passes_on_when_it_is_unlocked() {
    passes_on_when(PLAIN, &[STUBBORN], |cluster, node| {
        let said = run(&cluster.council.agents[(node + 1) % 3], &["unlock", "job"]);
        assert_eq!(said.trim(), "took the lock from 1 holder");
    });
}

/// The lease of a lock lasts for 5 s. A command that still runs after 6 s shows that the holder has a new one.
fn check_first_run_goes_on(cluster: &Cluster) {
    let later = now_us() + 6_000_000;
    eventually("the command goes on", || {
        let runs = cluster.runs();
        let goes_on = runs.last().is_some_and(|run| run.until_us > later);
        if goes_on { Ok(()) } else { Err(format!("{runs:?}")) }
    });
    assert_eq!(cluster.runs().len(), 1, "the command was started again");
}

#[test]
fn holder_and_waiter_survive_a_restart_of_their_agents() {
    let mut cluster = Cluster::start(&["lock", "job", "--note", "at work"], PLAIN, &[]);
    let first = cluster.run_after(0);
    let leader = cluster.council.leader_other_than(first.agent).agent;
    let waiter = 3 - first.agent - leader;
    kill(cluster.wrapper_pid(leader), Signal::SIGTERM).unwrap();
    cluster.council.restart(&[first.agent]);
    check_first_run_goes_on(&cluster);
    let holder = run(&cluster.council.agents[waiter], &["holder", "job"]);
    assert!(holder.ends_with(&format!(" {} at work\n", first.token)), "{holder}");
    cluster.council.restart(&[waiter]);
    kill(cluster.wrapper_pid(first.agent), Signal::SIGTERM).unwrap();
    assert_eq!(cluster.run_after(first.token).agent, waiter);
    cluster.check_runs();
}

#[test]
fn lock_passes_on_when_midge_lock_is_killed() {
    passes_on_when(PLAIN, &[], |cluster, node| {
        kill(cluster.wrapper_pid(node), Signal::SIGKILL).unwrap();
    });
}

/// The guard is the child of `midge lock` that renews the lease and starts the command. While the guard is paused,
/// `midge lock` has to end the command.
#[test]
fn lock_passes_on_when_the_guard_is_paused() {
    passes_on_when("setsid $RUN & wait", &[STUBBORN], |cluster, node| {
        pause_for_good(child_of(cluster.wrapper_pid(node)));
    });
}

/// The holder keeps its lock while the leader changes, and its command does not notice.
#[test]
fn holder_keeps_its_lock_when_the_leader_is_killed() {
    let mut cluster = Cluster::start(&["lock", "job"], PLAIN, &[]);
    let first = cluster.run_after(0);
    let leader = cluster.council.leader_other_than(first.agent);
    cluster.council.agents[leader.agent].crash();
    cluster.council.leader_after(leader.token);
    check_first_run_goes_on(&cluster);
}

/// Two of three nodes hold the semaphore. When one of the two crashes, the third node takes its place.
#[test]
fn semaphore_has_as_many_holders_as_slots() {
    let mut cluster = Cluster::start(&["lock", "pool", "--slots", "2"], PLAIN, &[STUBBORN]);
    let runs = eventually("two nodes run the command", || {
        let runs = cluster.runs();
        if runs.len() == 2 { Ok(runs) } else { Err(format!("{runs:?}")) }
    });
    cluster.council.agents[runs[0].agent].crash();
    eventually("the third node runs the command", || {
        let runs = cluster.runs();
        if runs.len() == 3 { Ok(()) } else { Err(format!("{runs:?}")) }
    });
    let runs = cluster.runs();
    assert_eq!(conflict_of_holders(&runs, 2), None, "{runs:#?}");
}

/// Runs `midge lock`, and waits until it ends.
pub(crate) fn lock(agent: &Agent, arguments: &[&str]) -> Output {
    let api = agent.api().to_str().expect("UTF-8");
    command_with_default_signals(&[&["lock", "--api", api], arguments].concat()).output().unwrap()
}

/// Starts `midge lock` with a command that does not end, and waits until the command runs. The lock is held until the
/// result is dropped.
fn hold(agent: &Agent, arguments: &[&str]) -> Running {
    let api = agent.api().to_str().expect("UTF-8");
    let rest = ["--", "sh", "-c", "echo held; exec sleep 1000"];
    let mut command =
        command_with_default_signals(&[&["lock", "--api", api], arguments, &rest].concat());
    let mut holder = Running::start(command.stdout(Stdio::piped()).stderr(Stdio::piped()));
    let mut line = [0; 5];
    std::io::Read::read_exact(holder.stdout.as_mut().unwrap(), &mut line).unwrap();
    holder
}

#[test]
fn status_of_the_command_is_passed_on_and_the_lock_is_released() {
    let council = council_of_one();
    let agent = &council.agents[0];
    let mut last = 0;
    for (script, code) in [("exit 0", 0), ("exit 7", 7), ("exit 255", 255)] {
        let script = format!("echo $MIDGE_TOKEN; {script}");
        let output = lock(agent, &["a", "--", "sh", "-c", &script]);
        assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(code), ""));
        let token: u64 = stdout(&output).trim().parse().unwrap();
        assert!(token > last, "{token}");
        last = token;
    }
    // Without the release, the agent would keep the lock for 5 s.
    let mut holder = hold(agent, &["a"]);
    kill(pid_of(&holder), Signal::SIGTERM).unwrap();
    assert!(holder.wait().unwrap().code().is_none(), "midge ends by the same signal");
    assert_eq!(lock(agent, &["a", "--wait=0", "--", "true"]).status.code(), Some(0));
}

/// Waits until the only lock has this number of waiting requests.
fn wait_for_queue(agent: &Agent, count: u64) {
    eventually(&format!("{count} requests wait"), || {
        let answer = agent.get("/v1/locks")?;
        if answer["locks"][0]["queued"] == count { Ok(()) } else { Err(answer.to_string()) }
    });
}

#[test]
fn held_lock_is_shown_and_others_wait_or_give_up() {
    let mut council = council_of_one();
    let agent = &council.agents[0];
    let mut holder = hold(agent, &["a"]);
    let (long, long_note) = ("x".repeat(3_000), format!("--note={}", "x".repeat(129)));
    for (arguments, status, what) in [
        // midge prints nothing, because cron(8) mails all that a job prints.
        (["a", "--wait=0"], 124, ""),
        (["a", "--wait=200ms"], 124, ""),
        (["a", "--slots=2"], 125, "the present holders use another number of slots"),
        (["b", "--slots=0"], 125, "a number from 1 to 1024"),
        (["b", &long_note], 125, "128 bytes"),
        (["b", "--note=a\x1b[2J"], 125, "control characters"),
        (["b", "--at-least=soon"], 125, "is no time"),
        (["", "--slots=1"], 125, "1 to 64 bytes"),
        ([&long, "--slots=1"], 125, "an argument is too long"),
    ] {
        let output = lock(agent, &[&arguments[..], &["--", "echo", "run"]].concat());
        let error = stderr(&output);
        assert_eq!((output.status.code(), &*stdout(&output)), (Some(status), ""), "{error}");
        assert!(error.contains(what) && error.is_empty() == what.is_empty(), "{error}");
    }
    let api = agent.api().to_str().unwrap();
    let waiting = Running::start(&mut command_with_default_signals(&[
        "lock", "--api", api, "a", "--", "true",
    ]));
    wait_for_queue(agent, 1);
    assert!(stdout(&agent.client(&["locks"])).contains("waits"));
    drop(waiting);
    wait_for_queue(agent, 0);

    council.agents[0].crash();
    assert_eq!(holder.wait().unwrap().code(), Some(125));
    let error = std::io::read_to_string(holder.stderr.take().unwrap()).unwrap();
    assert_eq!(
        error,
        "midge: this node has lost the lock `a`, because its agent has ended: ended `sh`\n"
    );
}

#[test]
fn lock_is_kept_for_at_least_its_time_after_a_short_job() {
    let council = council_of_one();
    let agent = &council.agents[0];
    let status = |words: &[&str]| lock(agent, &[words, &["--", "true"]].concat()).status.code();
    assert_eq!(status(&["a", "--at-least=1h"]), Some(0));
    assert_eq!(status(&["a", "--at-least=1h", "--wait=0"]), Some(124));
    assert_eq!(status(&["b", "--at-least=1h", "--slots=2"]), Some(125));
    run(agent, &["unlock", "a"]);
    let start = now_us();
    assert_eq!(status(&["a", "--at-least=1s"]), Some(0));
    assert_eq!(status(&["a"]), Some(0));
    assert!(now_us() - start >= 1_000_000);
}

#[test]
fn lock_is_not_kept_for_a_job_that_has_not_started() {
    let council = council_of_one();
    let agent = &council.agents[0];
    let api = agent.api().to_str().expect("UTF-8");
    let words = ["lock", "a", "--at-least=1h", "--start-delay=1m", "--api", api, "--", "true"];
    let mut waiter = Running::start(&mut command_with_default_signals(&words));
    eventually("it holds the lock", || {
        if agent.client(&["holder", "a"]).status.success() { Ok(()) } else { Err("no".into()) }
    });
    kill(pid_of(&waiter), Signal::SIGTERM).expect("it runs");
    waiter.wait().expect("it ends");
    assert_eq!(lock(agent, &["a", "--wait=0", "--", "true"]).status.code(), Some(0));
}

#[test]
fn job_cannot_wait_for_a_lock_that_it_or_an_enclosing_job_holds() {
    let council = council_of_one();
    let (agent, midge) = (&council.agents[0], binary().display().to_string());
    for (inner, status) in [
        ("$0 lock a -- true", 125),
        ("$0 lock b -- $0 lock a -- true", 125),
        ("$0 lead -- $0 lock a -- true", 125),
        ("$0 lock b -- $0 lock c -- true", 0),
        // The job of this token is over.
        ("MIDGE_LOCK_TOKENS=$($0 lock b -- printenv MIDGE_TOKEN) $0 lock b -- true", 0),
    ] {
        let output = lock(agent, &["a", "--", "sh", "-c", inner, &midge]);
        assert_eq!(output.status.code(), Some(status), "{inner}: {output:?}");
        let error = stderr(&output);
        assert!(if status == 0 { error.is_empty() } else { error.contains("`a`") }, "{error}");
    }
}

/// With `--again`, the job gets the lock anew after `midge unlock`.
#[test]
fn watcher_prints_a_line_for_each_change_of_the_holder() {
    let mut cluster = Cluster::start(&["lock", "job", "--again", "--note=<b>\"é"], PLAIN, &[]);
    let first = cluster.run_after(0);
    let at = (cluster.council.leader_after(0).agent + 1) % 3;
    let agent = &cluster.council.agents[at];
    assert_eq!(agent.client(&["holder", "unknown"]).status.code(), Some(3));
    assert_eq!(agent.client(&["unlock", "unknown"]).status.code(), Some(1));
    assert_eq!(agent.client(&["holder", &"x".repeat(65), "--watch"]).status.code(), Some(2));
    let api = agent.api().to_str().unwrap();
    let mut watch = command_with_default_signals(&["holder", "job", "--watch", "--api", api]);
    let mut watch = Running::start(watch.stdout(Stdio::piped()));
    let lines = BufReader::new(watch.stdout.take().unwrap()).lines().map(Result::unwrap);
    let mut lines = lines.filter(|line| !line.starts_with("(nobody"));
    let mut token = first.token;
    // There are three nodes, so one of them has to come again.
    for round in 0..4 {
        let line = lines.next().unwrap();
        assert!(line.ends_with(&format!(" {token} <b>\"é")), "{line}");
        if round == 2 {
            cluster.council.restart(&[at]);
        }
        run(&cluster.council.agents[(at + 1) % 3], &["unlock", "job"]);
        token = cluster.run_after(token).token;
    }
    cluster.check_runs();
}

/// The status is 125, because 124 means that another node holds the lock.
#[test]
fn lock_that_no_node_can_get_is_an_error() {
    let agent = Agent::start(&Options::default());
    let output = lock(&agent, &["a", "--wait", "0", "--", "true"]);
    assert_eq!(output.status.code(), Some(125));
    assert!(
        stderr(&output).starts_with("midge: this node does not hold the lock `a`: no council"),
        "{output:?}"
    );
}
