//! Mistakes of an operator: each gives a clear error, and harms no other node.

use std::fs;
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt;

use crate::harness::{Agent, Directory, Options, cluster, eventually, midge, stderr, stdout};

/// Runs `midge agent` with these arguments until it ends. Returns its exit status, and what it wrote to stderr.
fn run_agent(arguments: &[&str]) -> (Option<i32>, String) {
    let directory = Directory::new();
    let api = directory.path("api");
    let mut all = vec!["agent", "--api", api.to_str().expect("UTF-8")];
    all.extend(arguments);
    let output = midge(&all);
    assert!(!api.exists(), "the agent leaves no socket behind");
    (output.status.code(), stderr(&output))
}

/// Checks that `midge agent` refuses these arguments. It has to end with status 2, and write two lines: an error with
/// all `pieces`, and the command that shows the help.
fn assert_refused(arguments: &[&str], pieces: &[&str]) {
    let (status, error) = run_agent(arguments);
    assert_eq!(status, Some(2), "{arguments:?}: {error}");
    let lines: Vec<_> = error.lines().collect();
    assert_eq!(lines.len(), 2, "{error}");
    assert!(lines[0].starts_with("midge: "), "{error}");
    for piece in pieces {
        assert!(lines[0].contains(piece), "{piece} is not in {error}");
    }
    assert_eq!(lines[1], "see: midge agent --help");
}

#[test]
fn wrong_value_is_named_with_its_option_and_the_reason() {
    let (no_host, long) = ("not the address and port of one host", "x".repeat(1024));
    for (options, values, reason) in [
        (
            "--bind --advertise --join --bootstrap-members",
            &["127.0.0.256", "127.0.0.1:", "127.0.0.1:65536", "[fd00::1", "127.0.0.1 127.0.0.2"][..],
            "",
        ),
        ("--bind --advertise", &["localhost", ""], "IP address"),
        ("--join", &["no sense", "seed..example.com", "s\u{e9}ed.example.com"], ""),
        ("--bind --http --metrics --advertise --join --dns", &["224.0.0.1", "ff02::1"], no_host),
        ("--advertise --join --bootstrap-members --dns", &["0.0.0.0", "::"], no_host),
        ("--join --bootstrap-members --dns", &["127.0.0.1:0"], no_host),
        ("--api", &[""], "not the path of a socket"),
        ("--period", &["49", "60001", "-1", "1.5", "1s", ""], "50 to 60000"),
        ("--log", &["loud"], "error, warn, info, debug or trace"),
        ("--seal", &["yes"], "none of require, accept or off"),
    ] {
        for (option, value) in
            options.split(' ').flat_map(|it| values.iter().map(move |value| (it, value)))
        {
            assert_refused(&[option, value], &[&format!("{option}: `{value}`"), reason]);
        }
    }
    assert_refused(&["--join", "127.0.0.1,,127.0.0.2"], &["--join: ``"]);
    // A line on stderr has at most 1,024 bytes, and must have room for the reason.
    assert_refused(&["--on-event", &long], &["--on-event: `xxx", "...` is longer than 1023 bytes"]);
}

#[test]
fn options_that_do_not_fit_together_are_refused() {
    let other_family = "of another IP version than --bind";
    for (arguments, reason) in [
        ("--require-clockbound --clockbound=off", "no clock with --clockbound off"),
        ("--bind=127.0.0.1:0 --http=127.0.0.1 --metrics=0.0.0.0", "give one of them another port"),
        ("--key-file=/x --seal=off", "--seal off: remove it"),
        ("--bind=127.0.0.1:0 --join=::1", other_family),
        ("--bind=[::1]:0 --advertise=127.0.0.7", other_family),
    ] {
        assert_refused(&arguments.split(' ').collect::<Vec<_>>(), &[reason]);
    }
}

#[test]
fn agent_that_cannot_start_says_why_in_one_line() {
    let other = UdpSocket::bind("127.0.0.1:0").unwrap();
    let taken = other.local_addr().unwrap().to_string();
    for (arguments, pieces) in [
        (&["--bind", &taken][..], [&*taken, "has this port"]),
        // No machine has a documentation address (RFC 5737).
        (&["--bind", "192.0.2.1:0"], ["192.0.2.1:0", "--bind ADDR"]),
    ] {
        let (status, error) = run_agent(arguments);
        assert_eq!((status, error.lines().count()), (Some(1), 1), "{error}");
        assert!(pieces.iter().all(|piece| error.contains(piece)), "{error}");
    }
}

#[test]
fn key_file_error_names_the_path_and_the_reason() {
    let directory = Directory::new();
    let path = directory.path("key");
    let path = path.to_str().expect("UTF-8");
    let refused = |text: &str, mode: u32, pieces: &[&str]| {
        fs::write(path, text).expect("a new file");
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("its own file");
        let (status, error) = run_agent(&["--key-file", path, "--seal=require"]);
        assert_eq!((status, error.lines().count()), (Some(1), 1), "{error}");
        let file = format!("--key-file: {path}: ");
        for piece in pieces.iter().chain([&file.as_str()]) {
            assert!(error.contains(piece), "{piece} is not in {error}");
        }
        error
    };
    let key = stdout(&midge(&["keygen"]));
    // The second key lacks a digit. The error must not show the key.
    let error = refused(&format!("{key}{}", &key[1..]), 0o600, &["line 2 is no key"]);
    assert!(!error.contains(&key[1..20]), "{error}");
    refused(&key, 0o644, &["other users", "chmod ", path]);
    refused(
        "# none\n",
        0o600,
        &["no key in it; copy the key file of another node", "midge keygen"],
    );
    let keys: String = (0..5).map(|_| stdout(&midge(&["keygen"]))).collect();
    refused(&keys, 0o600, &["more than 4 keys"]);
    fs::remove_file(path).expect("it was there");
    let (_, error) = run_agent(&["--key-file", path, "--seal=require"]);
    assert!(error.contains("No such file"), "{error}");
}

#[test]
fn wrong_names_and_tags_are_refused() {
    let (name_63, name_64) = ("n".repeat(63), "n".repeat(64));
    assert_refused(&["--name", &name_64], &["--name", &name_64, "1 to 63 bytes"]);
    assert_refused(&["--name", ""], &["--name", "1 to 63 bytes"]);
    assert_refused(&["--name", "a\tb"], &["--name", "control characters"]);
    let (tag_512, tag_513) = (format!("k={}", "v".repeat(510)), format!("k={}", "v".repeat(511)));
    assert_refused(&["--tag", &tag_513], &["--tag", "512 bytes in all"]);
    assert_refused(&["--tag", &tag_512, "--tag", "a=b"], &["--tag", "`a=b`", "512 bytes in all"]);
    assert_refused(&["--tag", &tag_512], &["--tag", "without --state-dir, voter=never"]);
    assert_refused(&["--tag", "novalue"], &["--tag", "`novalue`"]);
    assert_refused(&["--tag", "=value"], &["--tag", "`=value`"]);
    assert_refused(&["--tag", "a=1,a=2"], &["--tag", "`a=2`"]);
    assert_refused(&["--cluster", "a/b"], &["--cluster", "`a/b`"]);
    assert_refused(&["--cluster", &"c".repeat(33)], &["--cluster", "1 to 32 characters"]);

    // The longest name, tag and cluster name are accepted. Empty tags are ignored.
    let tags = format!("--tag=,{tag_512},,");
    let directory = Directory::new();
    let state = format!("--state-dir={}", directory.path("state").display());
    let more =
        vec!["--name".into(), name_63.clone(), "--tag=".into(), tags, "--tag=".into(), state];
    let cluster = "c".repeat(32);
    let agent = Agent::start(&Options { cluster, more, ..Options::default() });
    assert_eq!(agent.member(agent.addr()).unwrap().name, name_63);
    let found = agent.client(&["members", "--quiet", "--tag", &tag_512]);
    assert_eq!(stdout(&found).trim(), agent.addr());
}

#[test]
fn socket_of_another_agent_is_refused() {
    let first = Agent::start(&Options::default());
    let api = first.api().to_str().unwrap();
    let output = midge(&["agent", "--bind", "127.0.0.1:0", "--api", api]);
    assert_eq!(output.status.code(), Some(1));
    let error = stderr(&output);
    assert!(error.contains(api) && error.contains("another agent"), "{error}");
    assert!(error.contains("midge leave"), "{error}");
    // The first agent still has its socket.
    assert!(first.client(&["status", "--check"]).status.success());
}

#[test]
fn removed_socket_is_made_again_and_stays_locked() {
    let agent = Agent::start(&Options::default());
    let api = agent.api().to_str().unwrap();
    let mode = fs::metadata(api).unwrap().permissions();
    let lock = format!("{api}.lock");
    for files in [&[api][..], &[&lock, api]] {
        files.iter().for_each(|file| fs::remove_file(file).unwrap());
        eventually("the agent answers again", || agent.get("/v1/status"));
        assert_eq!(fs::metadata(api).unwrap().permissions(), mode);
        assert!(fs::File::open(&lock).unwrap().try_lock().is_err(), "{files:?}");
    }
}

#[test]
fn unusable_socket_paths_are_refused() {
    let directory = Directory::new();
    let file = directory.path("file");
    fs::write(&file, "precious").unwrap();
    let long = directory.path(&"x".repeat(120));
    let nowhere = "/proc/midge/api".into();
    let mut cases =
        vec![(file.clone(), "not a socket"), (long, "107 bytes"), (nowhere, "directory")];
    let directory_bytes = directory.path("").as_os_str().len();
    cases.push((directory.path(&"x".repeat(108 - directory_bytes)), "longer than the 107 bytes"));
    cases.push((directory.path(""), "this is a directory; give a path in it"));
    let closed = directory.path("closed");
    fs::create_dir(&closed).unwrap();
    fs::set_permissions(&closed, fs::Permissions::from_mode(0o500)).unwrap();
    // Root can write even to this directory. Then there is no error to check.
    if fs::write(closed.join("probe"), "").is_err() {
        cases.push((closed.join("api"), "Permission denied"));
    }
    for (path, piece) in cases {
        let shown = path.to_str().unwrap();
        let output = midge(&["agent", "--bind", "127.0.0.1:0", "--api", shown]);
        assert_eq!(output.status.code(), Some(1));
        let error = stderr(&output);
        assert!(error.contains(shown) && error.contains(piece), "{error}");
        assert!(error.contains("--api PATH") && error.lines().count() == 1, "{error}");
    }
    assert_eq!(fs::read(&file).unwrap(), b"precious");
}

#[test]
fn node_of_another_cluster_does_not_join() {
    let agents = cluster(2);
    let stranger = Agent::start(&Options {
        cluster: "other".into(),
        join: vec![agents[0].addr().into()],
        ..Options::default()
    });
    stranger.wait_for_log(&["event=no_answer"]);
    assert_eq!(stranger.get("/v1/status").unwrap()["joined"], false);
    assert_eq!(stranger.members().unwrap().len(), 1);
    agents[0].wait_for_log(&["warn event=foreign_cluster", stranger.addr()]);
    assert_eq!(agents[0].members().unwrap().len(), 2);
}
