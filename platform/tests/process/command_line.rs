//! The command line as a person sees it: help, tables, errors and exit statuses.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::ffi::OsStrExt;
use std::process::Stdio;

use nix::sys::signal::Signal;

use crate::harness::{
    Agent, Directory, Options, Running, cluster, command, eventually, midge, stderr, stdout,
};

/// The names of all commands, from the help.
fn commands() -> Vec<String> {
    let help = stdout(&midge(&["help"]));
    // A row has up to two commands: a name, its description, the next name and its description. Two or more spaces
    // separate these cells.
    let rows = help.lines().filter(|line| line.starts_with("  "));
    let cells = rows.flat_map(|row| row.split("  ").map(str::trim).filter(|cell| !cell.is_empty()));
    cells.step_by(2).map(String::from).collect()
}

fn check_help(text: &str) {
    assert!(text.lines().count() <= 24, "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    assert!(text.contains("example"), "{text}");
}

#[test]
fn help_fits_a_screen_and_has_an_example() {
    let commands = commands();
    assert!(commands.iter().any(|name| name == "agent"), "{commands:?}");
    for arguments in [&["--help"][..], &["-h"], &["help"], &["help", "help"], &["help", "-h"]] {
        let output = midge(arguments);
        assert_eq!(output.status.code(), Some(0));
        let text = stdout(&output);
        check_help(&text);
    }
    for name in &commands {
        let texts: Vec<_> = [&[name, "--help"][..], &[name, "-h"], &["help", name]]
            .iter()
            .map(|arguments| {
                let output = midge(arguments);
                assert_eq!(output.status.code(), Some(0), "{arguments:?}");
                assert!(output.stderr.is_empty());
                stdout(&output)
            })
            .collect();
        check_help(&texts[0]);
        assert!(texts[0].starts_with(&format!("usage: midge {name}")), "{}", texts[0]);
        assert!(texts.iter().all(|text| *text == texts[0]));
    }
    for topic in ["joining", "sealing", "council", "clockbound"] {
        check_help(&stdout(&midge(&["help", topic])));
    }
}

/// Runs midge with these words, which spaces separate, and with the path of a socket that does not exist.
fn without_agent(words: &str, variable: Option<(&str, &[u8])>) -> (Option<i32>, String) {
    let directory = Directory::new();
    let api = format!("--api={}", directory.path("api").display());
    let mut arguments: Vec<_> = words.split(' ').collect();
    arguments.insert(1, &api);
    let variable = variable.map(|(name, value)| (name, OsStr::from_bytes(value)));
    let output = command(&arguments).envs(variable).output().unwrap();
    assert_eq!(stdout(&output), "", "{words}");
    (output.status.code(), stderr(&output))
}

#[test]
fn wrong_usage_names_the_cause_and_the_help() {
    for (arguments, cause) in [
        (&[][..], "no command given"),
        (&["frobnicate"], "unknown command `frobnicate`"),
        (&["help", "frobnicate"], "unknown command `frobnicate`"),
        (&["--json", "members"], "--json: the command comes first, then its options"),
    ] {
        let output = midge(arguments);
        let expected = format!("midge: {cause}\nsee: midge --help\n");
        assert_eq!((output.status.code(), stderr(&output)), (Some(2), expected));
    }
    let long = format!("tag set {}", "x".repeat(1024));
    for (words, cause) in [
        ("members --jsn", "unknown option --jsn"),
        ("members -qx", "unknown option -qx"),
        ("members --state", "--state: the value is missing"),
        ("members --state --tag=a=b", "--state: the value is missing"),
        ("members -q --json", "only one of --quiet and --json"),
        ("members extra", "unexpected argument `extra`"),
        ("status --json=yes", "--json takes no value"),
        ("join", "an argument is missing: midge join HOST[:PORT] ..."),
        ("join 127.0.0.1:9 0.0.0.0", "`0.0.0.0`: not the address"),
        ("leave --cluster a/b", "`a/b`"),
        ("tag set a=1 b", "`b` is no tag"),
        ("tag set a=1,b=2", "`a=1,b=2` is no tag: it has a comma"),
        (&long, "...` is no tag: "),
        ("tag rm", "say `tag set KEY=VALUE` or `tag rm KEY`"),
        ("leader --for soon", "--for: `soon` is no time"),
        ("inbox --exec redis-cli -h db", "unexpected argument `db`"),
        ("config get lease_ms", "say `config get` or"),
        ("config set voters", "`voters` is not KEY=VALUE"),
        ("recover --plan --force", "give --plan first"),
        // With `--tag "zone=a,$UNSET"`, a broadcast must not reach more members than intended.
        ("broadcast --tag zone=a, x", "--tag: `` is empty"),
        ("broadcast --tag zone=a --tag= x", "--tag: `` is empty"),
        ("key use 0123456789abcdef --without=", "--without: `` is empty"),
    ] {
        let (status, error) = without_agent(words, None);
        let see = format!("see: midge {} --help", words.split(' ').next().unwrap());
        assert_eq!((status, error.lines().nth(1)), (Some(2), Some(&*see)), "{error}");
        assert!(error.starts_with("midge: ") && error.contains(cause), "{error}");
    }
}

#[test]
fn wrong_variable_is_named() {
    for (words, name, value, cause) in [
        ("agent", "MIDGE_PERIOD", &b"soon"[..], "MIDGE_PERIOD: `soon` is not a number"),
        ("members", "MIDGE_JSON", b"perhaps", "MIDGE_JSON: `perhaps` is not yes or no"),
        // With the default in its place, the command could stop another agent.
        ("leave", "MIDGE_CLUSTER", b"\xff", "MIDGE_CLUSTER: the value is not UTF-8"),
        ("recover", "MIDGE_FORCE", b"1", "give --plan first"),
    ] {
        let (status, error) = without_agent(words, Some((name, value)));
        assert!(status == Some(2) && error.contains(cause), "{error}");
    }
}

#[test]
fn every_command_reports_a_missing_agent() {
    let commands = "members;members --watch;status --check;leader;locks;holder a;holder a --watch;unlock a;send a;broadcast a;inbox --exec true;\
                    voters;transfer;config;recover --force;clock;events;stats;join 127.0.0.1;forget a;tag;log info;\
                    leave;key";
    for words in commands.split(';') {
        let (status, error) = without_agent(words, None);
        assert_eq!((status, error.lines().count()), (Some(4), 1), "{words}: {error}");
        assert!(
            error.starts_with("midge: no agent: /") && error.contains("--cluster or --api"),
            "{error}"
        );
    }
}

#[test]
fn arguments_that_the_agent_refuses_are_wrong_usage() {
    let agent = Agent::start(&Options::default());
    for arguments in [
        &["log", "bogus"][..],
        &["members", "--state", "bogus"],
        &["members", "--tag", "bogus"],
        &["events", "--since", "bogus"],
        &["leader", "--for", "11m"],
        &["transfer", " "],
    ] {
        let output = agent.client(arguments);
        let error = stderr(&output);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {error}");
        assert!(error.starts_with("midge: the agent refuses: "), "{error}");
        assert!(error.ends_with(&format!("see: midge {} --help\n", arguments[0])), "{error}");
    }
    // If one of several tags is invalid, the command sends none of them to the agent.
    assert_eq!(agent.client(&["tag", "set", "a=1", "b"]).status.code(), Some(2));
    let status = stdout(&agent.client(&["status", "--json"]));
    assert!(!status.contains("\"a\":\"1\""), "{status}");
    // A correct request that fails does not count as wrong usage.
    assert_eq!(agent.client(&["forget", "nobody"]).status.code(), Some(1));
}

#[test]
fn exit_status_of_check_shows_whether_the_node_has_joined() {
    // A node without seeds counts as joined.
    let joined = Agent::start(&Options::default());
    let output = joined.client(&["status", "--check"]);
    assert_eq!(output.status.code(), Some(0));
    assert!(output.stdout.is_empty() && output.stderr.is_empty());

    // This node cannot join, because no program listens at port 9.
    let join = vec!["127.0.0.1:9".into()];
    let alone = Agent::start(&Options { join, ..Options::default() });
    let output = alone.client(&["status", "--check"]);
    assert_eq!(output.status.code(), Some(3), "{output:?}");
    assert!(output.stdout.is_empty() && output.stderr.is_empty());
}

#[test]
fn without_a_council_there_is_no_leader() {
    let agent = Agent::start(&Options::default());
    let no_council = "no council: none is founded yet; see: midge help council";
    let checked = agent.client(&["leader", "--check", "--for", "500ms"]);
    assert_eq!(checked.status.code(), Some(3));
    assert!(checked.stdout.is_empty() && checked.stderr.is_empty());
    // Membership works without a council.
    assert_eq!(agent.client(&["status", "--check"]).status.code(), Some(0));
    for arguments in [&["leader", "--confirm"][..], &["status"], &["voters"]] {
        let output = agent.client(arguments);
        assert_eq!(output.status.code(), Some(0), "{arguments:?}");
        assert!(stdout(&output).contains(no_council), "{}", stdout(&output));
    }
    for arguments in [&["transfer"][..], &["config", "get"], &["config", "set", "voters=3"]] {
        let output = agent.client(arguments);
        assert_eq!(output.status.code(), Some(1), "{arguments:?}");
        assert_eq!(stderr(&output), format!("midge: the agent refuses: {no_council}\n"));
    }
    assert!(stdout(&agent.client(&["recover", "--plan"])).contains("No recovery here: "));
    let output = agent.client(&["recover", "--force"]);
    assert!(stderr(&output).contains("this node belongs to no council"), "{}", stderr(&output));
}

#[test]
fn watch_shows_changes_and_ends_when_its_output_is_closed() {
    let mut agents = cluster(2);
    let api = agents[0].api();
    let mut watching = command(&["members", "--watch", "--api", api.to_str().unwrap()]);
    let mut watching = Running::start(watching.stdout(Stdio::piped()).stderr(Stdio::piped()));
    let mut lines = BufReader::new(watching.stdout.take().unwrap()).lines().map(Result::unwrap);
    let victim = agents[1].addr().to_string();
    let row = |state: &'static str, victim: String| {
        move |line: &String| line.contains(&victim) && line.contains(state)
    };
    lines.find(row("alive", victim.clone())).expect("a table with the live member");
    assert_eq!(lines.next().as_deref(), Some(""), "an empty line between two tables");
    agents[1].crash();
    lines.find(row("failed", victim)).expect("a table with the failed member");
    // A closed pipe ends the command without an error.
    drop(lines);
    let mut error = String::new();
    watching.stderr.take().unwrap().read_to_string(&mut error).unwrap();
    assert_eq!(error, "");
    assert_eq!(watching.wait().unwrap().code(), Some(0));
}

#[test]
fn options_can_be_given_in_the_environment() {
    let directory = Directory::new();
    let api = directory.path("api");
    let mut agent = command(&["agent", "--log", "warn"]);
    // A file with variables may have quotes and a carriage return around a value. The agent removes them.
    agent.env("MIDGE_BIND", "127.0.0.1:0").env("MIDGE_API", &api).env("MIDGE_NAME", "'from-env'\r");
    // `--log` on the command line overrides MIDGE_LOG, so the agent does not check the value of this variable.
    agent.env("MIDGE_TAG", "a=1,b=2").env("MIDGE_LOG", "nonsense");
    // The agent warns of the misspelt MIDGE_CLSTER. It does not warn of MIDGE_PORT, which Kubernetes sets for a service
    // that is called midge.
    agent.env("MIDGE_PORT", "udp://127.0.0.1:6434").env("MIDGE_CLSTER", "slip");
    let mut agent = Running::start(agent.stderr(Stdio::piped()));
    let status = eventually("the client finds the agent by MIDGE_API", || {
        let output = command(&["status", "--json"]).env("MIDGE_API", &api).output().unwrap();
        if output.status.success() { Ok(stdout(&output)) } else { Err(stderr(&output)) }
    });
    assert!(status.contains("from-env"), "{status}");
    let quiet = command(&["members"]).env("MIDGE_API", &api).env("MIDGE_QUIET", "yes").output();
    assert!(stdout(&quiet.unwrap()).starts_with("127.0.0.1:"));
    agent.kill().unwrap();
    let mut error = String::new();
    agent.stderr.take().unwrap().read_to_string(&mut error).unwrap();
    assert!(error.contains("warning: MIDGE_CLSTER"), "{error}");
    assert!(!error.contains("MIDGE_PORT"), "{error}");
}

/// `--quiet` and `--json` exclude each other, and so do `--plan` and `--force`.
#[test]
fn option_overrides_the_variable_of_a_conflicting_option() {
    let agent = Agent::start(&Options::default());
    let run = |arguments: &[&str], variables: &[&str]| {
        let mut command = command(arguments);
        command.arg("--api").arg(agent.api());
        command.envs(variables.iter().map(|name| (name, "yes"))).output().unwrap()
    };
    let quiet = run(&["members", "-q"], &["MIDGE_JSON"]);
    assert_eq!(stdout(&quiet), format!("{}\n", agent.addr()), "{}", stderr(&quiet));
    let json = run(&["members", "--json"], &["MIDGE_QUIET"]);
    assert!(stdout(&json).starts_with("{\"members\":["), "{json:?}");
    let both = run(&["members"], &["MIDGE_QUIET", "MIDGE_JSON"]);
    assert!(stderr(&both).contains("only one of --quiet and --json"), "{both:?}");
    let forced = run(&["recover", "--force"], &["MIDGE_PLAN"]);
    assert!(stderr(&forced).contains("this node belongs to no council"), "{forced:?}");
}

#[test]
fn paused_agent_counts_as_unreachable_after_a_timeout() {
    let agent = Agent::start(&Options::default());
    agent.signal(Signal::SIGSTOP);
    let output = agent.client(&["members"]);
    assert_eq!(output.status.code(), Some(4));
    assert!(stderr(&output).contains("does not answer"), "{}", stderr(&output));
}

/// systemd sets `JOURNAL_STREAM` to the device and inode of the connection to the journal. A process can inherit this
/// variable although its stderr is another file, so the agent compares the numbers with those of its stderr.
#[test]
fn log_has_times_unless_stderr_is_the_journal() {
    let log = |stream: Option<&str>, arguments: &[&str]| {
        let directory = Directory::new();
        let (mut reader, writer) = std::io::pipe().unwrap();
        let stat = nix::sys::stat::fstat(&writer).unwrap();
        let mut agent = command(&[&["agent", "--bind", "127.0.0.1:0"], arguments].concat());
        if let Some(stream) = stream {
            let inode = stat.st_ino.to_string();
            agent.env("JOURNAL_STREAM", stream.replace("INODE", &inode));
        }
        agent.arg("--api").arg(directory.path("api")).stderr(writer);
        let _running = Running::start(&mut agent);
        let mut line = String::new();
        BufReader::new(&mut reader).read_line(&mut line).unwrap();
        (line, stat.st_dev)
    };
    let (line, device) = log(None, &[]);
    let (time, rest) = line.split_once(' ').unwrap();
    assert!(rest.starts_with("info midge="), "{line}");
    let shape: String = time.chars().map(|c| if c.is_ascii_digit() { '9' } else { c }).collect();
    assert_eq!(shape, "9999-99-99T99:99:99Z");
    for stream in ["", "8:12345", &format!("{device}:1"), "1:INODE", "INODE"] {
        assert!(log(Some(stream), &[]).0.contains("Z info midge="), "{stream}");
    }
    // Each line begins with its priority, which the journal stores for `journalctl --priority warning`.
    let journal = format!("{device}:INODE");
    for (arguments, start) in [
        (&[][..], "<6>info midge="),
        (&["--log=warn", "--on-event=/nowhere/hook"], "<4>warn event=command_failed"),
        (&["--voters=2"], "<3>midge: --voters: `2`"),
    ] {
        let (line, _) = log(Some(&journal), arguments);
        assert!(line.starts_with(start), "{line}");
    }
}
