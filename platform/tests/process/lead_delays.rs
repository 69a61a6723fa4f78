//! `midge lead` on a busy processor: its priority, its start delay, and its warnings when it was late.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::electing::{Council, hosts, voters_at};
use crate::harness::{Directory, Running, eventually, skip, stderr, stdout};
use crate::lead::child_of;
use crate::lead_status::{council_of_one, lead, pid_of, running, shell};
use crate::pauses::{pause, resume};

#[test]
fn midge_raises_its_priority_but_not_that_of_the_command() {
    // The tests themselves may run with another priority.
    let reset = "ulimit -Sr 0; exec nice -n $((0 - $(nice)))";
    let probe =
        format!("grep -q '^Seccomp:.*2' /proc/self/status && exit; {reset} nice -n -20 nice");
    let probe = Command::new("sh").args(["-c", &probe]).output();
    if stdout(&probe.unwrap()) != "-20\n" {
        return skip("own-priority");
    }
    let council = council_of_one();
    // The fields 19 and 41 are the nice value and the policy (proc_pid_stat(5)): first of the guard, then of the job.
    let job = "cut -d' ' -f19,41 /proc/$PPID/stat /proc/$$/stat";
    for (prefix, expected) in [("", "-20 0\n0 0\n"), ("nice -n 5 chrt -b 0", "-20 0\n5 3\n")] {
        let script = format!(r#"{reset} {prefix} "$MIDGE" lead --api "$API" -- sh -c "$JOB""#);
        let output = shell(&council.agents[0], &script).env("JOB", job).output().unwrap();
        assert_eq!(stdout(&output), expected, "{prefix}: {}", stderr(&output));
    }
}

/// Both processes of midge are paused until after the lease. The command goes on, or ends by itself meanwhile.
#[test]
fn lead_says_for_how_long_the_command_may_have_run_after_the_lease() {
    let council = council_of_one();
    let mut runs = ["60", "5.5"].map(|seconds| {
        let (lead, _) = running(&council.agents[0], &format!("echo ready; exec sleep {seconds}"));
        let processes = [child_of(pid_of(&lead)), pid_of(&lead)];
        processes.into_iter().for_each(pause);
        (lead, processes)
    });
    sleep(Duration::from_secs(6));
    for (lead, [guard, wrapper]) in &mut runs {
        resume(*guard);
        sleep(Duration::from_millis(100));
        resume(*wrapper);
        let mut message = String::new();
        BufReader::new(lead.stderr.take().unwrap()).read_line(&mut message).unwrap();
        assert!(message.contains("ms after the lease"), "{message}");
    }
}

/// The agent is paused until the start delay and the lease of the lock are over.
#[test]
fn lock_that_is_lost_during_the_start_delay_is_taken_again() {
    let council = council_of_one();
    let agent = &council.agents[0];
    let script = r#"exec "$MIDGE" lock job --api "$API" --start-delay 5 -- echo started 2>&1"#;
    let mut lock = Running::start(shell(agent, script).stdout(Stdio::piped()));
    eventually("the lock is held", || {
        let locks = agent.client(&["locks"]);
        if stdout(&locks).contains("job") { Ok(()) } else { Err(format!("{locks:?}")) }
    });
    sleep(Duration::from_millis(300));
    agent.signal(Signal::SIGSTOP);
    sleep(Duration::from_secs(6));
    agent.signal(Signal::SIGCONT);
    let mut output = String::new();
    lock.stdout.take().unwrap().read_to_string(&mut output).unwrap();
    assert_eq!(output, "started\n");
}

/// The only node of a cluster hangs. Then a node that has long waited for its seed founds another cluster. The old
/// command ignores SIGTERM, and holds a file lock until it is killed, about 4 s later.
#[test]
fn command_of_a_new_cluster_waits_until_that_of_a_lost_cluster_has_ended() {
    let (options, hosts) = (["--state-dir=STATE", "--lease=8000"], hosts(2));
    let join = format!("--join={}", hosts[1]);
    let founder = [&options[..], &["--bootstrap", &join]].concat();
    let mut new = Council::start(voters_at(&hosts[..1], &founder));
    let directory = Directory::new();
    let file = directory.path("lock").display().to_string();
    let lost = Council::found(1, &options);
    let stubborn = format!("trap '' TERM; exec 9>{file}; flock 9; echo ready; exec sleep 60");
    let _old = running(&lost.agents[0], &stubborn);
    lost.agents[0].signal(Signal::SIGSTOP);
    new.join(voters_at(&hosts[1..], &options));
    let output = lead(&new.agents[0], &["--", "flock", "--nonblock", &file, "true"]).output();
    assert_eq!(output.unwrap().status.code(), Some(0), "the old command still holds the lock");
}
