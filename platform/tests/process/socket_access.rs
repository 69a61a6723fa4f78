//! The permissions of the API socket.

use std::fs;
use std::os::unix::fs::MetadataExt;

use nix::unistd::getgid;

use crate::harness::{Agent, Directory, Options, command_of_other_user, midge, skip, stderr};

/// Starts an agent with these options. Returns the mode of its socket, and the number of the socket's group.
fn access(more: &[&str]) -> (u32, u32) {
    let more = more.iter().map(|argument| argument.to_string()).collect();
    let agent = Agent::start(&Options { more, ..Options::default() });
    let file = fs::symlink_metadata(agent.api()).expect("the socket");
    (file.mode() & 0o7777, file.gid())
}

/// The name and the number of this process's group.
fn own_group() -> (String, u32) {
    let own = getgid().as_raw();
    let groups = fs::read_to_string("/etc/group").expect("groups");
    let mut fields = groups.lines().map(|line| line.split(':').collect::<Vec<_>>());
    let line = fields.find(|line| line[2].parse() == Ok(own)).expect("the group of this process");
    (line[0].into(), own)
}

#[test]
fn socket_has_the_given_mode_and_group() {
    let (name, number) = own_group();
    assert_eq!(access(&[]), (0o660, number));
    assert_eq!(access(&["--api-mode=600"]), (0o600, number));
    assert_eq!(access(&["--api-mode", "0666", "--api-group", &name]), (0o666, number));
    let by_number = format!("--api-group={number}");
    assert_eq!(access(&[&by_number, "--api-mode=0"]).0, 0);
}

#[test]
fn root_can_choose_any_group() {
    if !nix::unistd::geteuid().is_root() {
        return skip("any-group");
    }
    assert_eq!(access(&["--api-group=54321"]), (0o660, 54_321));
}

/// The error must not claim that there is no agent.
#[test]
fn client_without_permission_is_told_how_to_get_it() {
    if !nix::unistd::geteuid().is_root() {
        return skip("other-user");
    }
    let agent = Agent::start(&Options::default());
    let directory = Directory::new();
    let output = command_of_other_user(&directory, &["status", "--api"]).arg(agent.api()).output();
    let output = output.unwrap();
    assert_eq!(output.status.code(), Some(4));
    let told = stderr(&output);
    assert!(told.contains("Permission denied. Use sudo") && told.contains("--api-group"), "{told}");
    assert!(!told.contains("no agent"), "{told}");
}

#[test]
fn wrong_mode_or_group_creates_no_socket() {
    let directory = Directory::new();
    let api = directory.path("api");
    for (option, value, words) in [
        ("--api-mode", "rw", " is not a mode from 0 to 777, like 660"),
        ("--api-mode", "1777", " is not a mode from 0 to 777, like 660"),
        ("--api-mode", "668", " is not a mode from 0 to 777, like 660"),
        ("--api-group", "no-such-group", " is no group in /etc/group, and no number of a group"),
        ("--api-group", "4294967295", " is no group in /etc/group, and no number of a group"),
    ] {
        let output = midge(&["agent", "--api", api.to_str().unwrap(), option, value]);
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        let first = format!("midge: {option}: `{value}`{words}");
        assert_eq!(stderr(&output).lines().next(), Some(&*first));
        assert!(!api.exists());
    }
}
