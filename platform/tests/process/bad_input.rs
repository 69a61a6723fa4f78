//! Mistakes of an operator: each gives a clear error, and harms no other node.

use std::fs;
use std::io::Read;
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Stdio;

use nix::sys::stat::{Mode, SFlag, mknod};
use nix::unistd::geteuid;

use crate::harness::{
    Agent, Directory, Options, Running, binary, cluster, command, eventually, midge, request, skip,
    stderr, stdout, wait_for_one_view, without_variables,
};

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
fn malformed_addresses_are_refused() {
    for option in ["--bind", "--advertise", "--join", "--bootstrap-members"] {
        for value in [
            "127.0.0",
            "127.0.0.256",
            "127.0.0.1:",
            "127.0.0.1:65536",
            "127.0.0.1:-1",
            "127.0.0.1:x",
            "[fd00::1",
            "[fd00::1]:x",
            "fd00:::1",
            "[127.0.0.1]:6434",
            "fe80::1%eth0",
            "127.0.0.1 127.0.0.2",
        ] {
            assert_refused(&[option, value], &[option, &format!("`{value}`")]);
        }
    }
    for option in ["--bind", "--advertise"] {
        for value in ["nonsense", "localhost", "seed-1.example.com:6434"] {
            assert_refused(
                &[option, value],
                &[option, &format!("`{value}`"), "give an IP address, not a name"],
            );
        }
    }
    assert_refused(&["--bind", ""], &["--bind", "``"]);
    assert_refused(&["--join", "127.0.0.1,,127.0.0.2"], &["--join", "``"]);
    assert_refused(&["--join", "127.0.0.1,no sense"], &["--join", "`no sense`"]);
    assert_refused(&["--join", "seed..example.com"], &["`seed..example.com`", "1 to 63 letters"]);
    assert_refused(&["--join", "s\u{e9}ed.example.com"], &["xn--"]);
}

#[test]
fn require_clockbound_with_clockbound_off_is_refused() {
    let off = &["--require-clockbound", "--clockbound=off"];
    assert_refused(off, &["--require-clockbound", "no clock with --clockbound off"]);
}

/// `--http` and `--metrics` have the same default port.
#[test]
fn status_page_and_metrics_cannot_share_a_port() {
    for (http, metrics) in
        [("127.0.0.1", "127.0.0.1"), ("127.0.0.1", "0.0.0.0"), ("::", "127.0.0.1:6435")]
    {
        let both = &["--bind=127.0.0.1:0", "--http", http, "--metrics", metrics];
        assert_refused(both, &["--http, --metrics: ", "give one of them another port"]);
    }
}

#[test]
fn options_for_keys_that_contradict_each_other_are_refused() {
    assert_refused(&["--key-file=/x", "--seal=off"], &["--seal off: remove it"]);
    assert_refused(&["--seal=yes"], &["--seal: `yes` is none of require, accept or off"]);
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
fn addresses_that_do_not_belong_to_one_host_are_refused() {
    let refused = |option: &str, value: &str| {
        let pieces = [option, &format!("`{value}`"), "not the address and port of one host"];
        assert_refused(&[option, value], &pieces);
    };
    let remote = ["--join", "--bootstrap-members", "--dns"];
    for value in ["224.0.0.1", "255.255.255.255:6434", "ff02::1"] {
        for option in ["--bind", "--http", "--metrics", "--advertise"].iter().chain(&remote) {
            refused(option, value);
        }
    }
    for value in ["0.0.0.0", "::"] {
        for option in ["--advertise"].iter().chain(&remote) {
            refused(option, value);
        }
    }
    for option in remote {
        refused(option, "127.0.0.1:0");
    }
    refused("--join", "seed.example.com:0");
    refused("--bootstrap-members", "seed.example.com:0");
}

#[test]
fn addresses_of_another_ip_version_are_refused() {
    for (option, bind, other) in [
        ("--join", "127.2.0.4", "::1"),
        ("--join", "0.0.0.0", "::1"),
        ("--join", "::1", "127.0.0.1,127.0.0.2"),
        ("--advertise", "127.0.0.7", "::1"),
        ("--advertise", "::1", "127.0.0.7"),
    ] {
        assert_refused(
            &["--bind", bind, option, other],
            &[option, "of another IP version than --bind"],
        );
    }
    let founders = &["--bind=127.0.0.1:0", "--bootstrap-members=::1", "--state-dir=/nowhere"];
    assert_refused(founders, &["--bootstrap-members: ", "of another IP version than --bind"]);
    // One seed of the right IP version is enough.
    let join = vec!["[::1]:1".into(), "127.0.0.1:1".into()];
    let agent = Agent::start(&Options { join, ..Options::default() });
    let output = agent.client(&["join", "::1"]);
    assert_eq!(output.status.code(), Some(2));
    let error = stderr(&output);
    assert!(error.contains("'::1'") && error.contains("than --bind"), "{error}");
    assert!(agent.client(&["join", "127.0.0.2"]).status.success());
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
fn other_wrong_values_are_refused() {
    assert_refused(&["--api", ""], &["--api: `` is not the path of a socket"]);
    for value in ["49", "60001", "-1", "1.5", "1s", ""] {
        assert_refused(&["--period", value], &["--period", &format!("`{value}`"), "50 to 60000"]);
    }
    assert_refused(&["--log", "loud"], &["--log", "`loud`", "error, warn, info, debug or trace"]);
    assert_refused(&["--nonsense"], &["unknown option --nonsense"]);
    assert_refused(&["-x"], &["unknown option -x"]);
    assert_refused(&["extra"], &["unexpected argument `extra`"]);
    assert_refused(&["--bind"], &["--bind: the value is missing"]);
}

/// A line on stderr has at most 1,024 bytes. So midge cuts a long value, and the line still says what is wrong.
#[test]
fn long_value_leaves_room_for_the_reason() {
    let long = "x".repeat(1024);
    assert_refused(&["--on-event", &long], &["--on-event: `xxx", "...` is longer than 1023 bytes"]);
    for (arguments, reason) in [
        (["lock", "a", &long], "put -- before the command: midge lock a -- xxx"),
        (["lead", "--", &long], "...`: it cannot be executed"),
        (["tag", "set", &long], "is no tag: "),
        (["config", "set", &long], "is not KEY=VALUE"),
    ] {
        let [command, arguments @ ..] = arguments;
        let error = stderr(&midge(&[&[command, "--api=/nowhere/api"], &arguments[..]].concat()));
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn too_many_seeds_are_refused() {
    let seeds: Vec<_> = (1..=33).map(|i| format!("127.0.0.{i}")).collect();
    let (status, error) = run_agent(&["--bind", "127.0.0.1:0", "--join", &seeds.join(",")]);
    assert_eq!(status, Some(1), "{error}");
    assert!(error.contains("--join: 127.0.0.33:6434: the list of seeds is full (32)"), "{error}");
}

#[test]
fn port_of_another_program_is_refused() {
    let other = UdpSocket::bind("127.0.0.1:0").unwrap();
    let taken = other.local_addr().unwrap().to_string();
    let (status, error) = run_agent(&["--bind", &taken]);
    assert_eq!(status, Some(1), "{error}");
    assert_eq!(error.lines().count(), 1, "{error}");
    assert!(error.contains(&taken) && error.contains("has this port"), "{error}");
    assert!(error.contains("--bind"), "{error}");
}

#[test]
fn address_that_the_machine_does_not_have_is_refused() {
    // No machine has a documentation address (RFC 5737, RFC 3849).
    for address in ["192.0.2.1:0", "[2001:db8::1]:0"] {
        let (status, error) = run_agent(&["--bind", address]);
        assert_eq!(status, Some(1), "{error}");
        assert!(error.contains(address) && error.contains("--bind ADDR"), "{error}");
    }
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

/// Two agents start at the same time with the same path for their API sockets. In some rounds the path is free, and in
/// others a crash has left a socket there.
#[test]
fn only_one_of_two_agents_gets_the_socket_path() {
    let directory = Directory::new();
    let api = directory.path("api");
    for round in 0..50 {
        if round % 2 == 0 {
            let _ = fs::remove_file(&api);
            // A listener would not do: after its end, a process that another test starts could still have a copy of it.
            mknod(&api, SFlag::S_IFSOCK, Mode::S_IRWXU, 0).unwrap();
        }
        let mut agents = [0, 1].map(|_| {
            let mut command = command(&["agent", "--bind", "127.0.0.1:0", "--api"]);
            command.arg(&api).stderr(Stdio::piped()).spawn().expect("the binary starts")
        });
        let loser = eventually("one of the two ends", || {
            let ended = agents.iter_mut().position(|a| a.try_wait().unwrap().is_some());
            ended.ok_or_else(|| format!("both live in round {round}"))
        });
        let mut error = String::new();
        agents[loser].stderr.take().unwrap().read_to_string(&mut error).unwrap();
        let status = agents[loser].wait().unwrap();
        let winner = &mut agents[1 - loser];
        let answer = eventually("the other one answers", || match winner.try_wait().unwrap() {
            Some(status) => panic!("both ended in round {round}: {status}, {error}"),
            None => request(&api, "GET", "/healthz"),
        });
        // The killed agent leaves its socket behind.
        winner.kill().unwrap();
        winner.wait().unwrap();
        assert_eq!(answer, (200, "ok\n".into()));
        assert_eq!(status.code(), Some(1), "{error}");
        assert!(error.contains("another agent uses this path"), "{error}");
        if round % 4 == 0 {
            // The next round begins with a free path.
            fs::remove_file(&api).unwrap();
        }
    }
}

#[test]
fn socket_of_a_crashed_agent_is_replaced() {
    let mut first = Agent::start(&Options::default());
    first.crash();
    let api = first.api().to_path_buf();
    assert!(api.exists());
    let second = Agent::start(&Options { api: Some(api), ..Options::default() });
    assert_ne!(second.addr(), first.addr());
    assert!(second.client(&["status", "--check"]).status.success());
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

/// A leader without its socket would run no job. The agent has a `/run` of its own.
#[test]
fn removed_default_directory_of_the_socket_is_made_again() {
    if !geteuid().is_root() {
        return skip("service-limits");
    }
    let script = r#"mount -t tmpfs tmpfs /run && exec "$0" agent --seal off --bind 127.0.0.1:0 --cluster removed"#;
    let mut unshare = without_variables("unshare");
    unshare.args(["--mount", "sh", "-c", script]).arg(binary()).stderr(Stdio::null());
    let agent = Running::start(&mut unshare);
    let api = PathBuf::from(format!("/proc/{}/root/run/midge/removed.sock", agent.id()));
    eventually("the agent answers", || request(&api, "GET", "/healthz"));
    fs::remove_dir_all(api.parent().unwrap()).unwrap();
    eventually("the agent answers again", || request(&api, "GET", "/healthz"));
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
fn longest_socket_path_works() {
    let directory = Directory::new();
    let directory_bytes = directory.path("").as_os_str().len();
    for bytes in [106, 107] {
        let api = directory.path(&"x".repeat(bytes - directory_bytes));
        let agent = Agent::start(&Options { api: Some(api), ..Options::default() });
        assert!(agent.client(&["status", "--check"]).status.success(), "{bytes} bytes");
    }
}

#[test]
fn node_of_another_cluster_does_not_join() {
    let agents = cluster(2);
    let stranger = Agent::start(&Options {
        cluster: "other".into(),
        join: vec![agents[0].addr().into()],
        ..Options::default()
    });
    let line = stranger.wait_for_log(&["event=no_answer", "another cluster name"]);
    assert!(line.contains("does not run") && line.contains("a filter"), "{line}");
    assert_eq!(stranger.get("/v1/status").unwrap()["joined"], false);
    assert_eq!(stranger.members().unwrap().len(), 1);
    agents[0].wait_for_log(&["warn event=foreign_cluster", stranger.addr()]);
    assert!(agents[0].rejected("bad_tag") > 0);
    assert_eq!(agents[0].members().unwrap().len(), 2);
    wait_for_one_view(&agents.iter().collect::<Vec<_>>());
}

/// The older node still sends datagrams after the newer one has started. So the seed knows that there are two nodes,
/// refuses the newer one, and reports the conflict.
#[test]
fn older_of_two_nodes_with_one_address_keeps_it() {
    let agents = cluster(3);
    let contested = agents[1].addr();
    let before = agents[0].member(contested).unwrap();
    let impostor = Agent::start(&Options {
        join: vec![agents[0].addr().into()],
        more: vec![format!("--advertise={contested}")],
        ..Options::default()
    });
    impostor.wait_for_log(&[
        "warn event=refused",
        agents[0].addr(),
        "another live node uses this address",
    ]);
    agents[0].wait_for_log(&["event=address_conflict", contested]);
    wait_for_one_view(&agents.iter().collect::<Vec<_>>());
    for agent in &agents {
        let row = agent.wait_for_state(contested, "alive");
        assert_eq!(row.epoch, before.epoch, "the older one stays");
    }
}

#[test]
fn two_nodes_with_one_name_are_both_kept() {
    let named = || Options { more: vec!["--name=twin".into()], ..Options::default() };
    let first = Agent::start(&named());
    let second = Agent::start(&Options { join: vec![first.addr().into()], ..named() });
    wait_for_one_view(&[&first, &second]);
    first.wait_for_log(&["warn event=name_conflict", "name=twin", second.addr()]);
}

/// A name cannot imitate other values of a log line.
#[test]
fn name_is_one_value_in_the_log() {
    let named = |name: &str| Options { more: vec![format!("--name={name}")], ..Options::default() };
    let first = Agent::start(&named("a\\\"b"));
    first.wait_for_log(&["info midge=", r#" name="a\\\"b""#]);
    let forger = named("x event=left state=\"ü");
    let second = Agent::start(&Options { join: vec![first.addr().into()], ..forger });
    wait_for_one_view(&[&first, &second]);
    let name = r#" name="x event=left state=\"ü""#;
    eventually("the name is known", || {
        let dump = first.dump();
        if dump.contains(name) { Ok(()) } else { Err(dump) }
    });
    assert!(!first.log().replace(name, "").contains("event=left"), "{}", first.log());
}

#[test]
fn different_periods_are_reported() {
    let first = Agent::start(&Options::default());
    let second = Agent::start(&Options {
        join: vec![first.addr().into()],
        period_ms: 300,
        ..Options::default()
    });
    wait_for_one_view(&[&first, &second]);
    let pieces = ["warn event=parameter_mismatch", "period_ms=300", "own_period_ms=200"];
    first.wait_for_log(&pieces);
}

/// The agent warns if it advertises a loopback address, because other machines cannot reach it there. It does not warn
/// if its bound address or all its seeds are on loopback: then the whole cluster probably runs on this machine.
#[test]
fn advertised_loopback_address_is_reported_if_it_may_be_a_mistake() {
    let warned = |options: &Options| Agent::start(options).log().contains("only this machine");
    let advertised = |bind: &str, join: &[&str]| Options {
        bind: bind.into(),
        join: join.iter().map(|s| s.to_string()).collect(),
        more: vec!["--advertise=127.0.0.1".into()],
        ..Options::default()
    };
    assert!(warned(&advertised("[::]:0", &[])));
    assert!(!warned(&advertised("[::]:0", &["127.0.0.1:1"])));
    assert!(!warned(&advertised("127.0.0.1:0", &[])));
}
