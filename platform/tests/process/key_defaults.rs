//! Nobody gets in by default: `midge agent` and `midge-mini` need a key, follow their key file, and give the key to no
//! program and no message.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use crate::harness::{
    Agent, Directory, Options, Running, binary, command, command_of, eventually, new_key, stderr,
    stdout, write_program,
};
use crate::sealing::write_secret;

/// The commands that start an agent and a mini on loopback, without a word about sealing.
fn forms(directory: &Directory) -> [Command; 2] {
    [(binary(), &["agent"][..], "agent"), (crate::mini::program().into(), &[], "mini")].map(
        |(program, arguments, name): (PathBuf, _, _)| {
            let mut command = command_of(&program, arguments);
            command.args(["--bind=127.0.0.1:0", "--cluster=test", "--period=200", "--name", name]);
            command.arg("--api").arg(directory.path(name)).env_remove("MIDGE_SEAL");
            command
        },
    )
}

/// An agent that has this key in its environment.
fn with_key(key: &str, more: &[&str]) -> Agent {
    let environment = vec![("MIDGE_KEY", key.into()), ("MIDGE_SEAL", String::new())];
    let more = more.iter().map(ToString::to_string).collect();
    Agent::start(&Options { environment, more, ..Options::default() })
}

#[test]
fn start_without_a_key_is_refused_with_the_two_commands_that_mend_it() {
    let directory = Directory::new();
    for (mut form, start) in forms(&directory).into_iter().zip(["midge agent", "midge-mini"]) {
        let output = form.env("MIDGE_KEY", "").output().unwrap();
        let error = stderr(&output);
        assert_eq!(output.status.code(), Some(2), "{error}");
        assert!(error.contains("(umask 077; midge keygen >midge.key)"), "{error}");
        assert!(error.contains(&format!("{start} --key-file midge.key")), "{error}");
        let error = stderr(&form.env("MIDGE_KEY", "secret").output().unwrap());
        assert!(error.contains("MIDGE_KEY: line 1 is no key") && !error.contains("secret"));
        let error = stderr(&form.arg("--key-file=/x").output().unwrap());
        assert!(error.contains("give only one"), "{error}");
    }
}

#[test]
fn key_in_the_environment_lets_agent_and_mini_join_and_requires_sealing() {
    let (directory, key) = (Directory::new(), new_key());
    let seed = with_key(&key, &[]);
    assert_eq!(seed.get("/v1/status").unwrap()["sealing"], "require");
    let _running = forms(&directory).map(|mut form| {
        let log = File::create(directory.path("log")).unwrap();
        Running::start(form.env("MIDGE_KEY", &key).args(["--join", seed.addr()]).stderr(log))
    });
    eventually("both join", || {
        let members = seed.get("/v1/members")?;
        (members["members"].as_array().unwrap().len() == 3).then_some(()).ok_or(seed.log())
    });
    assert!(!seed.log().contains("MIDGE_KEY"), "{}", seed.log());
}

#[test]
fn key_in_the_environment_reaches_no_hook_and_no_job() {
    let (directory, key) = (Directory::new(), new_key());
    let (hook, seen) = (directory.path("hook"), directory.path("seen"));
    write_program(&hook, format!("#!/bin/sh\nenv >{0}.new && mv {0}.new {0}\n", seen.display()));
    let state = format!("--state-dir={}", directory.path("state").display());
    let agent = with_key(&key, &["--bootstrap", &state, "--on-leader", hook.to_str().unwrap()]);
    let mut seen =
        eventually("the hook runs", || fs::read_to_string(&seen).map_err(|_| agent.log()));
    for job in [&["lead"][..], &["lock", "a"]] {
        let mut job = command(job);
        job.arg("--api").arg(agent.api()).args(["--", "env"]).env("MIDGE_KEY", &key);
        let output = job.output().unwrap();
        assert!(stdout(&output).contains("MIDGE_TOKEN="), "{}", stderr(&output));
        seen += &stdout(&output);
    }
    assert!(!seen.contains(key.trim()), "{seen}");
}

/// Kubernetes writes a new directory for a changed secret, and then replaces the link `..data`.
#[test]
fn mounted_secret_is_followed_without_a_signal() {
    let directory = Directory::new();
    let mount = |version: &str, text: &str| {
        fs::create_dir(directory.path(version)).unwrap();
        write_secret(&directory.path(version).join("key"), text);
        symlink(version, directory.path("new")).unwrap();
        fs::rename(directory.path("new"), directory.path("..data")).unwrap();
    };
    let (first, second) = (new_key(), new_key());
    mount("1", &first);
    symlink("..data/key", directory.path("key")).unwrap();
    let log = File::options().create(true).append(true).open(directory.path("log")).unwrap();
    let _running = forms(&directory).map(|mut form| {
        let form = form.arg("--key-file").arg(directory.path("key"));
        Running::start(form.stderr(log.try_clone().unwrap()))
    });
    let both_log = |piece: &str| {
        eventually(piece, || {
            let log = fs::read_to_string(directory.path("log")).unwrap();
            (log.matches(piece).count() == 2).then_some(()).ok_or(log)
        });
    };
    both_log("seal=require keys=1");
    mount("2", &format!("{first}{second}"));
    both_log("seal=require keys=2");
}

/// The words of a help text that begin with `--`, and are followed by a value.
fn options_with_values(help: &str) -> Vec<&str> {
    let heads = help.lines().filter_map(|line| line.trim().split("  ").next()?.split_once(' '));
    heads.map(|(name, _)| name).filter(|name| name.starts_with("--")).collect()
}

#[test]
fn key_in_the_place_of_any_value_is_not_printed() {
    let (directory, agent) = (Directory::new(), Agent::start(&Options::default()));
    let help = |topic: &str| stdout(&command(&["help", topic]).output().unwrap());
    for key in ["q83vEjRWeJCrze8SNFZ4kKvN7xI0VniQq83v+/RWeJA=", &"5e".repeat(32)] {
        let check = |command: &mut Command| {
            let output = command.current_dir(directory.path("")).output().unwrap();
            let text = stdout(&output) + &stderr(&output);
            assert!(!text.contains(&key[8..28]), "{command:?}: {text}");
        };
        check(&mut command(&[key]));
        check(&mut command(&["help", key]));
        // An agent that takes the value ends at the missing key file.
        let agent_help =
            ["agent", "joining", "sealing", "council", "clockbound"].map(help).concat();
        for option in options_with_values(&agent_help) {
            for mut form in forms(&directory) {
                check(form.args(["--key-file", key, option, key]));
            }
        }
        for name in ["members", "join", "forget", "transfer", "locks", "key", "config", "decode"] {
            let client = || {
                let mut client = command(&[name]);
                client.env("MIDGE_API", agent.api());
                client
            };
            check(client().arg(key));
            check(client().arg(format!("--{key}")));
            for option in options_with_values(&help(name)) {
                check(client().args([option, key]));
            }
        }
        assert!(!agent.log().contains(&key[8..28]), "{}", agent.log());
    }
}

#[test]
fn error_of_a_request_shows_no_key() {
    let agent = Agent::start(&Options::default());
    agent.wait_until_ready();
    let key = "5e".repeat(32);
    for path in ["keys?", "join?addr=", "forget?node=", "log?level="] {
        let (status, answer) =
            crate::harness::request(agent.api(), "POST", &format!("/v1/{path}{key}")).unwrap();
        assert!(status >= 400 && !answer.contains(&key[..41]), "{answer}");
    }
}
