//! `midge lead` ends the processes that its command leaves behind, and no others.

use std::fs::OpenOptions;
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::Stdio;

use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::harness::{Directory, Running, stderr, stdout};
use crate::lead_status::{council_of_one, lead, shell};

/// The command leaves a process behind that ignores SIGTERM and has a session of its own.
#[test]
fn processes_left_behind_are_ended() {
    let council = council_of_one();
    let directory = Directory::new();
    let script = format!(
        "setsid sh -c 'trap \"\" TERM; echo $$; >{0}; while :; do sleep 0.01; done' & \
         until [ -e {0} ]; do sleep 0.01; done; exit 5",
        directory.path("started").display()
    );
    let output = lead(&council.agents[0], &["--", "sh", "-c", &script]).output().unwrap();
    assert_eq!(output.status.code(), Some(5));
    assert!(stderr(&output).contains("has to stay in the foreground"), "{}", stderr(&output));
    let left: i32 = stdout(&output).trim().parse().unwrap();
    assert!(kill(Pid::from_raw(left), None).is_err(), "process {left} still runs");
    let script = "(sleep 0.1; echo last) & exit 0";
    let output = lead(&council.agents[0], &["--", "sh", "-c", script]).output().unwrap();
    assert_eq!(stdout(&output), "last\n", "a leftover process has time for its last output");
}

/// `midge lead` starts a second process, the guard, which runs the command and ends its leftover processes. Here, the
/// leftover process kills or stops the guard (`$PPID`) as soon as the command has ended. Then `midge lead` has to end
/// the leftover process itself.
#[test]
fn status_of_the_command_is_passed_on_even_if_the_guard_fails() {
    let council = council_of_one();
    for signal in ["KILL", "STOP"] {
        let script = format!(
            "(while kill -0 $$; do sleep 0.01; done 2>/dev/null; kill -{signal} $PPID; sleep 1000) & exit 5"
        );
        let output = lead(&council.agents[0], &["--", "sh", "-c", &script]).output().unwrap();
        assert_eq!(output.status.code(), Some(5), "{signal}: {}", stderr(&output));
    }
}

/// So `pkill midge`, `pkill -f 'midge lead'` and `killall midge` spare the guard, which then ends all processes of the
/// command.
#[test]
fn name_of_the_guard_does_not_contain_midge() {
    let council = council_of_one();
    let script = "cat /proc/$PPID/comm; tr '\\0' '\\n' </proc/$PPID/cmdline | head -n 1";
    let output = lead(&council.agents[0], &["--", "sh", "-c", script]).output().unwrap();
    assert_eq!(stdout(&output), "lease-guard\nguard\n");
}

/// `output` returns only when the child of the command has closed stdout.
#[test]
fn stopped_wrapper_ends_the_processes_of_the_command_when_the_guard_is_killed() {
    let council = council_of_one();
    let script = "sleep 1000 & wrapper=$(cut -d ' ' -f 4 /proc/$PPID/stat); kill -STOP $wrapper; \
                  until grep -q ') T ' /proc/$wrapper/stat; do sleep 0.01; done; kill -KILL $PPID; wait";
    let output = lead(&council.agents[0], &["--", "sh", "-c", script]).output().unwrap();
    assert!(stderr(&output).contains("signal 9 has killed the process lease-guard"), "{output:?}");
}

#[test]
fn wrapper_without_memory_ends_the_processes_of_the_command_when_the_guard_is_killed() {
    let council = council_of_one();
    let script = "setsid sh -c 'sleep 20; echo survived' & \
                  prlimit --as=0 --pid $(cut -d ' ' -f 4 /proc/$PPID/stat) && kill -KILL $PPID; wait";
    let output = lead(&council.agents[0], &["--", "sh", "-c", script]).output().unwrap();
    assert_eq!(stdout(&output), "");
    assert!(stderr(&output).contains("signal 9 has killed the process lease-guard"), "{output:?}");
}

/// A child of the command kills both processes of midge, and prints a line if it survives them. The guard is stopped
/// first, so that it cannot act in between.
const KILL_BOTH: &str = "wrapper=$(cut -d ' ' -f 4 /proc/$PPID/stat); \
     (trap '' TERM HUP; kill -STOP $PPID; kill -KILL $wrapper $PPID; sleep 20; echo survived) & wait";

#[test]
fn group_of_midge_is_killed_with_both_processes_of_midge() {
    let council = council_of_one();
    let mut lead = lead(&council.agents[0], &["--", "sh", "-c", KILL_BOTH]);
    let output = lead.process_group(0).output().unwrap();
    assert_eq!((output.status.signal(), stdout(&output).as_str()), (Some(libc::SIGKILL), ""));
}

#[test]
fn group_of_the_command_is_killed_with_both_processes_of_midge_but_not_the_calling_script() {
    let council = council_of_one();
    let script = r#""$MIDGE" lead --api "$API" -- setsid sh -c "$JOB"; echo $?"#;
    let mut shell = shell(&council.agents[0], script);
    let output = shell.env("JOB", KILL_BOTH).process_group(0).output().unwrap();
    assert_eq!(stdout(&output), "137\n");
}

/// Linux clears the signal for the death of the parent when a process changes its user. `--pdeathsig clear` does the same
/// without root. Neither midge nor the command leads a group.
#[test]
fn command_that_has_changed_its_user_is_killed_with_both_processes_of_midge() {
    let council = council_of_one();
    let job = "wrapper=$(cut -d ' ' -f 4 /proc/$PPID/stat); kill -STOP $PPID; kill -KILL $wrapper $PPID; \
               sleep 5 >/dev/null 2>&1; echo survived";
    let script = r#""$MIDGE" lead --api "$API" -- setpriv --pdeathsig clear sh -c "$JOB"; echo $?"#;
    let mut shell = shell(&council.agents[0], script);
    assert_eq!(stdout(&shell.env("JOB", job).process_group(0).output().unwrap()), "137\n");
}

/// The other process in the group reads the output of midge, as in a pipeline.
#[test]
fn group_of_midge_survives_if_one_process_of_midge_can_end_the_command() {
    let council = council_of_one();
    for job in ["true", "kill -KILL $PPID", "kill -KILL $(cut -d ' ' -f 4 /proc/$PPID/stat)"] {
        let directory = Directory::new();
        let script = r#"mkfifo "$PIPE"; (cat "$PIPE"; sleep 0.2; echo survived) &
                        exec "$MIDGE" lead --api "$API" -- sh -c "$JOB" >"$PIPE""#;
        let mut shell = shell(&council.agents[0], script);
        shell.env("JOB", job).env("PIPE", directory.path("pipe")).process_group(0);
        assert_eq!(stdout(&shell.output().unwrap()), "survived\n", "{job}");
    }
}

/// stderr is a full pipe, so midge drops its message about leftover processes. It must not wait for a reader: it could
/// neither renew the lease, nor start a command again, nor handle signals.
#[test]
fn midge_ends_leftover_processes_and_itself_even_if_stderr_is_full() {
    let council = council_of_one();
    let (_unread, writer) = io::pipe().unwrap();
    let mut filler = OpenOptions::new();
    filler.write(true).custom_flags(libc::O_NONBLOCK);
    let mut filler = filler.open(format!("/proc/self/fd/{}", writer.as_raw_fd())).unwrap();
    // Blocks of 4 KiB fill most of the pipe, and single bytes the rest.
    for size in [4_096, 1] {
        while filler.write(&vec![b'x'; size]).is_ok() {}
    }
    drop(filler);
    let directory = Directory::new();
    let script = format!(
        "sh -c 'trap \"echo told; exit\" TERM; >{0}; while :; do sleep 0.01; done' 2>/dev/null & \
         until [ -e {0} ]; do sleep 0.01; done; exit 5",
        directory.path("started").display()
    );
    let mut lead = {
        let mut lead = lead(&council.agents[0], &["--", "sh", "-c", &script]);
        Running::start(lead.stdout(Stdio::piped()).stderr(writer))
    };
    let mut line = String::new();
    BufReader::new(lead.stdout.take().unwrap()).read_line(&mut line).unwrap();
    assert_eq!(line, "told\n");
    assert_eq!(lead.wait().unwrap().code(), Some(5));
}

/// The shell starts `sleep`, and then becomes midge by `exec`. So `sleep` is a child of midge, but not of its command.
#[test]
fn children_started_before_the_exec_of_midge_are_left_alone() {
    let council = council_of_one();
    let script = "sleep 1000 >/dev/null 2>&1 & echo $!; exec \"$MIDGE\" lead --api \"$API\" -- sh -c \
                  'kill -KILL $PPID; sleep 1000'";
    let output = shell(&council.agents[0], script).output().unwrap();
    // The command kills its parent, the guard, with SIGKILL. So `midge lead` ends the processes of the command. Then it
    // kills itself with SIGKILL, too, to report how the guard has ended.
    assert_eq!(output.status.signal(), Some(9), "{}", stderr(&output));
    let other = Pid::from_raw(stdout(&output).trim().parse().unwrap());
    kill(other, Signal::SIGKILL).expect("the process still runs");
    assert!(stderr(&output).contains("signal 9 has killed the process lease-guard"), "{output:?}");
}

/// A shell starts a subshell, and then becomes midge by `exec`, as in some containers. The subshell starts `sleep` and
/// ends. midge is a subreaper (prctl(2)), so `sleep` becomes a child of midge, although the command did not start it.
#[test]
fn orphans_of_other_processes_are_left_alone() {
    let council = council_of_one();
    let script = "(sleep 0.5; sleep 1000 >/dev/null 2>&1 & echo $!) & exec \"$MIDGE\" lead --api \"$API\" \
                  -- sleep 1.5";
    let output = shell(&council.agents[0], script).output().unwrap();
    assert!(output.status.success(), "{}", stderr(&output));
    let other = Pid::from_raw(stdout(&output).trim().parse().unwrap());
    kill(other, Signal::SIGKILL).expect("the process still runs");
}
