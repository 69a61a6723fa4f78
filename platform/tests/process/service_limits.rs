//! Agents under the limits of `deploy/midge.service`.
//!
//! These tests cannot start agents through systemd. Instead, `service_limits.sh` and `service_limits.c` set the limits
//! of the unit, or stricter ones:
//!
//! - The agent runs as another user, without capabilities.
//! - It can write only to the directories of the service, and to temporary directories of its own.
//! - It has its own `/dev` and `/proc`.
//! - It can use only the system calls and the address families that the unit allows.
//!
//! The tests do not cover what only systemd does: `DynamicUser`, and the control group that limits
//! which devices the agent can use.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::net::UnixDatagram;
use std::process::Command;

use nix::unistd::geteuid;

use crate::electing::voter;
use crate::harness::{
    Agent, DEADLINE, Directory, Options, binary, eventually, new_key_file, skip, stdout,
    wait_for_one_view, write_program,
};

const UNIT: &str = include_str!("../../../deploy/midge.service");

/// The id of the user and of the group in `service_limits.sh`.
const USER: u32 = 54_321;

/// A hook that adds its input to the file `hook.heard`. Then it tries what the unit forbids. If an attempt succeeds,
/// the hook names it in the file `hook.broken`.
const HOOK: &str = "#!/bin/sh
cat >>$0.heard
{
    for path in /usr/x /etc/x /var/lib/x /home/x /sys/x /dev/x; do
        true >$path && echo $path >>$0.broken
    done
    unshare --user true && echo unshare >>$0.broken
    ls /proc/1 && echo ls >>$0.broken
} 2>/dev/null
";

/// The value of a setting in the unit.
fn setting(name: &str) -> &'static str {
    let value = |line: &'static str| line.strip_prefix(name)?.strip_prefix('=');
    UNIT.lines().find_map(value).unwrap_or_else(|| panic!("the unit has no {name}"))
}

/// Adds the system calls of a set such as `@system-service` to `calls`. A set can contain other sets. Their calls are
/// added, too. `sets` is the output of `systemd-analyze syscall-filter`.
fn add_calls(set: &str, sets: &str, calls: &mut BTreeSet<String>) {
    let members = sets.lines().skip_while(|line| *line != set).skip(1);
    for name in members.take_while(|line| line.starts_with(' ')).map(str::trim) {
        match name.as_bytes()[0] {
            b'#' => {}
            b'@' => add_calls(name, sets, calls),
            _ => drop(calls.insert(name.into())),
        }
    }
}

/// Compiles `service_limits.c`, which limits the system calls of a program. Returns the path of the compiled file, or
/// `None` on a machine without `systemd-analyze`.
fn build(directory: &Directory) -> Option<String> {
    let sets = Command::new("systemd-analyze").arg("syscall-filter").output().ok()?;
    let (sets, mut calls) = (stdout(&sets), BTreeSet::new());
    add_calls(setting("SystemCallFilter"), &sets, &mut calls);
    assert!(calls.contains("read") && !calls.contains("reboot"), "{calls:?}");
    let (list, program) = (directory.path("calls"), directory.path("limit"));
    let mut text = String::new();
    for call in calls {
        // Some of these system calls exist only on other processors.
        write!(text, "#ifdef __NR_{call}\nALLOW(__NR_{call})\n#endif\n").expect("a string");
    }
    fs::write(&list, text).expect("a disk with room");
    let families = setting("RestrictAddressFamilies").split(' ');
    let families: String = families.map(|family| format!("ALLOW({family})")).collect();
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/process/service_limits.c");
    let mut compiler = Command::new("cc");
    compiler.arg(format!("-DCALLS=\"{}\"", list.display())).arg(format!("-DFAMILIES={families}"));
    let status = compiler.arg("-o").arg(&program).arg(source).status();
    assert!(status.expect("cc is installed, because Rust links with it").success());
    Some(program.display().to_string())
}

#[test]
fn agents_vote_and_run_hooks_under_the_limits_of_the_systemd_unit() {
    let may_mount = Command::new("unshare").args(["--mount", "true"]).status();
    if !geteuid().is_root() || !may_mount.is_ok_and(|status| status.success()) {
        return skip("service-limits");
    }
    let directory = Directory::new();
    let Some(limit) = build(&directory) else { return skip("service") };
    let path = |name: &str| directory.path(name).display().to_string();
    let (start, hook, key, notify) = (path("start"), path("hook"), path("key"), path("notify"));
    for (program, text) in [(&start, include_str!("service_limits.sh")), (&hook, HOOK)] {
        write_program(program.as_ref(), text);
    }
    // Like a credential from systemd, the key file belongs to root, and the service can only read it.
    new_key_file(key.as_ref());
    chown(&key, None, Some(USER)).expect("root can change the group");
    fs::set_permissions(&key, Permissions::from_mode(0o440)).expect("root can change the mode");
    let systemd = UnixDatagram::bind(&notify).expect("a new socket");
    fs::set_permissions(&notify, Permissions::from_mode(0o777)).expect("root can change the mode");
    chown(path(""), Some(USER), Some(USER)).expect("root can change the owner");

    let mut seed = Vec::new();
    let mut agents = Vec::new();
    for at in 0..3 {
        let (state, name) = (path(&format!("state{at}")), format!("--name=n{at}"));
        let (state, key) = (format!("--state-dir={state}"), format!("--key-file={key}"));
        let on_leader = format!("--on-leader={hook}");
        let bootstrap: &[&str] = if at == 0 { &["--bootstrap"] } else { &[] };
        let more = [&[&*state, &name, &key, "--seal=require", &on_leader], bootstrap].concat();
        let options = Options {
            program: start.clone().into(),
            join: seed.clone(),
            api: Some(directory.path(&format!("api{at}"))),
            environment: vec![
                ("WRITABLE", path("")),
                ("PROGRAM", binary().display().to_string()),
                ("LIMIT", limit.clone()),
                ("NOTIFY_SOCKET", notify.clone()),
            ],
            ..voter(&more)
        };
        let agent = Agent::start(&options);
        seed = vec![agent.addr().into()];
        agents.push(agent);
    }
    systemd.set_read_timeout(Some(DEADLINE)).expect("a time-out");
    let mut told = [0; 1_024];
    let len = systemd.recv(&mut told).expect("the agent is ready");
    assert!(told[..len].starts_with(b"READY=1\n"));

    wait_for_one_view(&agents.iter().collect::<Vec<_>>());
    for agent in &agents {
        let status = fs::read_to_string(format!("/proc/{}/status", agent.pid())).expect("it runs");
        for limit in ["Uid:\t54321", "NoNewPrivs:\t1", "Seccomp:\t2", "CapBnd:\t0000000000000000"] {
            assert!(status.contains(limit), "{limit}: {status}");
        }
        agent.wait_for_log(&["event=voters", " voters=3 "]);
    }
    for at in 0..3 {
        let record = fs::metadata(path(&format!("state{at}/council")));
        assert!(record.expect("each voter has stored its record").len() > 0);
    }
    let wait_for_runs = |count| {
        eventually("the hooks hear of a leader", || {
            let heard = fs::read_to_string(format!("{hook}.heard")).unwrap_or_default();
            let runs = heard.matches("\"event\":\"leader\"").count();
            if runs >= count { Ok(runs) } else { Err(heard) }
        })
    };
    let runs = wait_for_runs(3);
    let answer = agents[0].get("/v1/leader").expect("the agent answers");
    let leads = |agent: &&mut Agent| answer["leader"] == agent.addr();
    agents.iter_mut().find(leads).expect("one of them leads").crash();
    // The hooks of the other two agents have to report the next leader.
    wait_for_runs(runs + 2);
    let broken = fs::read_to_string(format!("{hook}.broken")).unwrap_or_default();
    assert_eq!(broken, "", "the limits do not hold");
}
