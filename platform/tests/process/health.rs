//! `--health-cmd` of `midge lead` and `midge lock`.

use std::fs;
use std::path::Path;

use crate::harness::{Directory, eventually, stderr, stdout};
use crate::lead::{Cluster, PLAIN};
use crate::lead_status::council_of_one;
use crate::lock::lock;

/// The check fails on the node whose socket has a file `.sick` beside it.
const CHECK: &str = "--health-cmd=sh -c 'test ! -e $MIDGE_API.sick'";

fn job_moves_to_a_healthy_node(wrapper: &[&str]) {
    let cluster = Cluster::start(&[wrapper, &[CHECK]].concat(), PLAIN, &[]);
    let first = cluster.run_after(0);
    fs::write(cluster.council.agents[first.agent].api().with_extension("sick"), "").unwrap();
    assert_ne!(cluster.run_after(first.token).agent, first.agent);
    cluster.council.wait_for_voters(3);
    cluster.check_runs();
}

#[test]
fn sick_leader_gives_way_and_keeps_its_vote() {
    job_moves_to_a_healthy_node(&["lead"]);
}

#[test]
fn sick_holder_gives_the_lock_back() {
    job_moves_to_a_healthy_node(&["lock", "job"]);
}

#[test]
fn bad_check_gets_one_line_and_the_job_does_not_start() {
    let (council, directory) = (council_of_one(), Directory::new());
    let pids = directory.path("pids");
    let daemon =
        format!("sh -c 'trap \"\" TERM; setsid sleep 100 & echo $! >>{}; wait'", pids.display());
    for (check, timeout, why) in [
        ("/no/such/check", "5", "no such program"),
        ("sh -c 'echo out; echo error >&2; exit 7'", "5", "exit status 7"),
        ("yes", "5", "too much"),
        ("sh -c 'yes >&2'", "0.2", "too long"),
        (&daemon, "1", "too long"),
    ] {
        let options = ["a", "--wait=1", "--health-interval=0.1", "--health-timeout", timeout];
        let rest = ["--health-cmd", check, "--", "echo", "run"];
        let output = lock(&council.agents[0], &[&options[..], &rest].concat());
        let error = stderr(&output);
        assert_eq!((output.status.code(), &*stdout(&output)), (Some(125), ""), "{error}");
        assert!(error.contains(why) && error.lines().count() == 1, "{error}");
    }
    for pid in fs::read_to_string(pids).unwrap().lines() {
        let is_there = || Path::new("/proc").join(pid).exists();
        eventually("the daemon ends", || if is_there() { Err(pid.into()) } else { Ok(()) });
    }
}

/// The first run makes the check fail, and the check itself mends that.
#[test]
fn lock_is_taken_after_a_sickness_only_with_again() {
    let council = council_of_one();
    for (again, status) in [("--slots=1", 125), ("--again", 7)] {
        let directory = Directory::new();
        let file = directory.path("file").display().to_string();
        let check = format!("--health-cmd=sh -c '! rm {file}.sick'");
        let job = "test -e $0 && exit 7; touch $0 $0.sick; exec sleep 100";
        let output = lock(&council.agents[0], &["a", again, &check, "--", "sh", "-c", job, &file]);
        assert_eq!(output.status.code(), Some(status), "{output:?}");
    }
}

#[test]
fn check_of_the_job_itself_counts_after_its_first_pass_or_the_start_period() {
    let council = council_of_one();
    for (period, job, said) in
        [("1h", "sleep 0.5; touch $0; exec sleep 100", "passed\n"), ("0.5", "exec sleep 100", "")]
    {
        let directory = Directory::new();
        let file = directory.path("up").display().to_string();
        // The check passes once.
        let check = format!("--health-cmd=sh -c 'rm {file} && echo passed >{file}.log'");
        let options = ["a", "--health-interval=0.1", "--health-start-period", period, &check];
        let output =
            lock(&council.agents[0], &[&options[..], &["--", "sh", "-c", job, &file]].concat());
        assert_eq!(output.status.code(), Some(125), "{output:?}");
        assert_eq!(fs::read_to_string(file + ".log").unwrap_or_default(), said);
    }
}
