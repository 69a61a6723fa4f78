//! Tests of `midge lock`, which runs a command while its node holds a lock. The command may run on only one node at a
//! time, or on as many nodes as `--slots` says. This must hold even if the agent or `midge lock` is paused or killed.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Output, Stdio};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use serde_json::Value;

use crate::claims::conflict_of_holders;
use crate::electing::{Council, LONG_LEASE, now_us};
use crate::harness::{
    Agent, Directory, Options, Running, command_with_default_signals, eventually,
    limit_descriptors, stderr, stdout, takes_less_than,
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
fn lock_passes_on_when_the_agent_is_paused() {
    passes_on_when(PLAIN, &[], |cluster, node| {
        cluster.council.agents[node].signal(Signal::SIGSTOP)
    });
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
fn lock_passes_on_when_the_agent_is_restarted() {
    passes_on_when(PLAIN, &[STUBBORN], |cluster, node| cluster.council.restart(&[node]));
}

#[test]
fn lock_passes_on_when_midge_lock_is_killed() {
    passes_on_when(PLAIN, &[], |cluster, node| {
        kill(cluster.wrapper_pid(node), Signal::SIGKILL).unwrap();
    });
}

#[test]
fn lock_passes_on_when_midge_lock_is_paused_and_the_agent_is_killed() {
    passes_on_when(PLAIN, &[STUBBORN], |cluster, node| {
        kill(cluster.wrapper_pid(node), Signal::SIGSTOP).unwrap();
        cluster.council.agents[node].crash();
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

/// `midge lock` and its child, the guard, cannot open another file descriptor: they may open only the numbers 0 to 3,
/// which are in use. So they can neither ask the agent nor open a list of the processes that they have to end. With a
/// lower limit, poll(2) would fail, because it watches four descriptors.
#[test]
fn lock_passes_on_when_no_descriptor_is_free() {
    passes_on_when("setsid $RUN & wait", &[STUBBORN], |cluster, node| {
        let wrapper = cluster.wrapper_pid(node);
        for pid in [child_of(wrapper), wrapper] {
            limit_descriptors(pid, 4);
        }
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
    // The lease of a lock lasts for 5 s. A command that still runs after 6 s shows that the holder has renewed the
    // lease.
    let later = now_us() + 6_000_000;
    eventually("the command goes on", || {
        let runs = cluster.runs();
        let goes_on = runs.last().is_some_and(|run| run.until_us > later);
        if goes_on { Ok(()) } else { Err(format!("{runs:?}")) }
    });
    assert_eq!(cluster.runs().len(), 1, "the command was started again");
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
fn lock(agent: &Agent, arguments: &[&str]) -> Output {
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
    let mut holder = Running::start(command.stdout(Stdio::piped()));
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
    // When a signal ends `midge lock`, it releases the lock, and the next command gets the lock at once. Without the
    // release, the next command would wait for more than 3 s: the agent keeps a lock for 5 s after the last renewal,
    // and `midge lock` renews it about every second.
    for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP] {
        takes_less_than(Duration::from_secs(3), "the lock passes on", || {
            let mut holder = hold(agent, &["a"]);
            kill(pid_of(&holder), signal).unwrap();
            let start = Instant::now();
            assert_eq!(lock(agent, &["a", "--", "true"]).status.code(), Some(0));
            let taken = start.elapsed();
            assert!(holder.wait().unwrap().code().is_none(), "midge ends by the same signal");
            taken
        });
    }
}

#[test]
fn midge_lock_ends_with_124_if_the_lock_stays_held() {
    let council = council_of_one();
    let agent = &council.agents[0];
    let _holder = hold(agent, &["a"]);
    for wait in ["0", "0.2", "200ms"] {
        let output = lock(agent, &["a", "--wait", wait, "--", "echo", "run"]);
        // midge prints nothing, because cron(8) mails all that a job prints.
        assert_eq!(
            (output.status.code(), stdout(&output), stderr(&output)),
            (Some(124), "".into(), "".into())
        );
    }
}

/// Waits until the only lock has this number of waiting requests.
fn wait_for_queue(agent: &Agent, count: u64) {
    eventually(&format!("{count} requests wait"), || {
        let answer = agent.get("/v1/locks")?;
        if answer["locks"][0]["queued"] == count { Ok(()) } else { Err(answer.to_string()) }
    });
}

#[test]
fn midge_lock_that_is_killed_while_it_waits_leaves_no_request() {
    let council = council_of_one();
    let agent = &council.agents[0];
    let _holder = hold(agent, &["a"]);
    let api = agent.api().to_str().unwrap();
    let waiting = Running::start(&mut command_with_default_signals(&[
        "lock", "--api", api, "a", "--", "true",
    ]));
    wait_for_queue(agent, 1);
    drop(waiting);
    wait_for_queue(agent, 0);
}

/// `midge lock` can open only one more file descriptor. This is enough for a request to the agent, but not to start a
/// command.
#[test]
fn lock_is_released_if_the_command_cannot_be_started() {
    let council = council_of_one();
    let agent = &council.agents[0];
    let holder = hold(agent, &["a"]);
    let api = agent.api().to_str().unwrap();
    let mut waiting = command_with_default_signals(&["lock", "--api", api, "a", "--", "true"]);
    let mut waiting = Running::start(waiting.stderr(Stdio::piped()));
    wait_for_queue(agent, 1);
    let pid = pid_of(&waiting);
    // `midge lock` sends its requests through the lowest free descriptor, which is a socket during a request.
    let is_free_or_socket = |fd: &u64| {
        let file = fs::read_link(format!("/proc/{pid}/fd/{fd}"));
        file.map_or(true, |file| file.to_str().unwrap().starts_with("socket:"))
    };
    limit_descriptors(pid, (0..).find(is_free_or_socket).unwrap() + 1);
    drop(holder);
    assert_eq!(waiting.wait().unwrap().code(), Some(125));
    let mut error = String::new();
    std::io::Read::read_to_string(waiting.stderr.as_mut().unwrap(), &mut error).unwrap();
    assert_eq!(error, "midge: cannot run `true`: Too many open files\n");
    let output = lock(agent, &["a", "--wait", "0", "--", "true"]);
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
}

#[test]
fn errors_of_midge_lock_name_the_cause() {
    let council = council_of_one();
    let agent = &council.agents[0];
    let _holder = hold(agent, &["a"]);
    for (arguments, status, what) in [
        (
            &["a", "--slots=2", "--", "true"][..],
            125,
            "the present holders use another number of slots",
        ),
        (&["b", "--slots=0", "--", "true"], 125, "slots is a number from 1 to 1024"),
        (&["", "--", "true"], 125, "the name of a lock has 1 to 64 bytes"),
        // These values do not fit into a request to the agent.
        (&[&"x".repeat(2_000), "--", "true"], 125, "the name of a lock has 1 to 64 bytes"),
        (&["b", "--slots", &"0".repeat(2_000), "--", "true"], 125, "slots is a number from 1 to"),
        (&["--", "true"], 125, "an argument is missing: midge lock NAME"),
        (&["a", "sleep", "5"], 125, "put -- before the command: midge lock a -- sleep"),
        (&["a", "tar", "-czf", "x"], 125, "put -- before the command: midge lock a -- tar"),
        // `-h` is an option of the command here. midge must not take it for its own `-h`.
        (
            &["a", "redis-cli", "-h", "db"],
            125,
            "put -- before the command: midge lock a -- redis-cli",
        ),
        (&["redis-cli", "-h", "db", "bgsave"], 125, "put -- before the command"),
        (&["a", "--wait", "--", "sleep", "5"], 125, "--wait: the value is missing"),
        (&["a"], 125, "no command given; put it after --"),
        (&["a", "--", "no-such-program"], 127, "there is no such program"),
        (&["a", "--", "cd / && ls"], 127, "a line for a shell needs `sh -c` before it"),
        (&["a", "--", "/tmp"], 126, "it cannot be executed"),
    ] {
        let output = lock(agent, arguments);
        assert_eq!(output.status.code(), Some(status), "{arguments:?}: {}", stderr(&output));
        assert!(stderr(&output).contains(what), "{arguments:?}: {}", stderr(&output));
    }
}

/// The leader has just failed when a crontab starts `midge lock --wait 0` on each node. The next leader grants no locks
/// for 5 s. `--wait 0` limits only the wait for another holder. So each `midge lock` waits for the new leader, and one
/// of them gets the lock.
#[test]
fn job_runs_on_one_node_although_the_leader_has_failed() {
    let run = || {
        let mut council = Council::found(3, &["--state-dir=STATE"]);
        let leader = council.leader_after(0).agent;
        council.agents[leader].crash();
        council.agents.remove(leader);
        let directory = Directory::new();
        let other_ended = directory.path("ended");
        // The job runs until `midge lock` has ended on the other node. If both nodes run the job by mistake, both wait
        // for each other, and end after a minute.
        let script = format!(
            "echo run; for i in $(seq 3000); do [ -e {} ] && exit; sleep 0.02; done",
            other_ended.display()
        );
        let arguments = ["a", "--wait", "0", "--", "sh", "-c", &script];
        let mut results = thread::scope(|scope| {
            let job = |agent| {
                let output = lock(agent, &arguments);
                fs::write(&other_ended, "").unwrap();
                (output.status.code(), stdout(&output), stderr(&output))
            };
            let jobs: Vec<_> =
                council.agents.iter().map(|agent| scope.spawn(move || job(agent))).collect();
            jobs.into_iter().map(|job| job.join().unwrap()).collect::<Vec<_>>()
        });
        results.sort();
        results
    };
    let results = eventually("a successor leads in time", || {
        let results = run();
        // With this status, `midge lock` reports that there is still no leader after 10 s.
        let is_late = results.iter().any(|(status, ..)| *status == Some(125));
        if is_late { Err(format!("{results:?}")) } else { Ok(results) }
    });
    let expected = [(Some(0), "run\n".into(), "".into()), (Some(124), "".into(), "".into())];
    assert_eq!(results, expected);
}

/// The status is 125, because 124 means that another node holds the lock.
#[test]
fn lock_that_no_node_can_get_is_an_error() {
    let agent = Agent::start(&Options::default());
    let output = lock(&agent, &["a", "--wait", "0", "--", "true"]);
    let why = "midge: this node does not hold the lock `a`: no council: none is founded yet; see: midge help council\n";
    assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(125), why));
}

/// `midge lock` already waits for its lock when two of the three voters crash.
#[test]
fn waiting_midge_lock_reports_once_why_no_node_can_get_the_lock() {
    let mut council = Council::found(3, &["--state-dir=STATE"]);
    let api = council.agents[0].api().to_str().unwrap().to_owned();
    let _holder = hold(&council.agents[0], &["a"]);
    let mut waiting = command_with_default_signals(&["lock", "--api", &api, "a", "--", "true"]);
    let mut waiting = Running::start(waiting.stderr(Stdio::piped()));
    wait_for_queue(&council.agents[0], 1);
    council.agents[1].crash();
    council.agents[2].crash();
    let lost = Instant::now();
    let mut lines = BufReader::new(waiting.stderr.take().unwrap()).lines();
    let line = lines.next().expect("a report").unwrap();
    assert!(line.starts_with("midge: this node does not hold the lock `a`: no leader"), "{line}");
    assert!(lost.elapsed() > Duration::from_secs(9), "too early: another node may still take over");
    // If `midge lock` repeated the line, it would do so within this time.
    sleep(Duration::from_secs(5));
    drop(waiting);
    assert!(lines.next().is_none());
}

#[test]
fn midge_locks_shows_who_holds_and_who_waits() {
    let council = Council::found(3, &[LONG_LEASE, &["--name=n#"]].concat());
    let agent = &council.agents[0];
    let api = council.agents[1].api().to_str().unwrap();
    let _holder = hold(agent, &["backup"]);
    let _waiting = Running::start(&mut command_with_default_signals(&[
        "lock", "--api", api, "backup", "--", "true",
    ]));
    eventually("both are in the table", || {
        let table = stdout(&agent.client(&["locks"]));
        let has_row =
            |words: &[&str]| table.lines().any(|line| words.iter().all(|word| line.contains(word)));
        if has_row(&["backup ", " n0 "]) && has_row(&[" n1 ", "waits"]) {
            Ok(())
        } else {
            Err(table)
        }
    });
    let json = stdout(&agent.client(&["locks", "--json"]));
    let json: Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(json["locks"][0]["name"], "backup", "{json}");
}

#[test]
fn reason_of_a_lost_lock_is_reported() {
    let kill = |council: &mut Council| council.agents[0].crash();
    let pause = |council: &mut Council| council.agents[0].signal(Signal::SIGSTOP);
    check_reason_after(kill, "its agent has ended");
    check_reason_after(pause, "no renewal came in time");
}

/// Disturbs the agent while a command runs with a lock. `midge lock` must report the loss of the lock with this reason.
fn check_reason_after(disturb: fn(&mut Council), reason: &str) {
    let mut council = council_of_one();
    let script = "echo held; while :; do sleep 0.01; done";
    let api = council.agents[0].api().to_str().unwrap();
    let mut holder =
        command_with_default_signals(&["lock", "--api", api, "a", "--", "sh", "-c", script]);
    let mut holder = Running::start(holder.stdout(Stdio::piped()).stderr(Stdio::piped()));
    std::io::Read::read_exact(holder.stdout.as_mut().unwrap(), &mut [0; 5]).unwrap();
    disturb(&mut council);
    assert_eq!(holder.wait().unwrap().code(), Some(125));
    let mut error = String::new();
    std::io::Read::read_to_string(holder.stderr.as_mut().unwrap(), &mut error).unwrap();
    let expected =
        format!("midge: this node has lost the lock `a`, because {reason}: ended `sh`\n");
    assert_eq!(error, expected);
}
