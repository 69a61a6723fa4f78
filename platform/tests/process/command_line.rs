//! The command line as a person sees it: help, tables, errors and exit statuses.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};
use std::time::Duration;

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

#[test]
fn wrong_usage_names_the_help() {
    for (arguments, first, second) in [
        (&[][..], "no command given", "see: midge --help"),
        (&["frobnicate"], "unknown command `frobnicate`", "see: midge --help"),
        (&["help", "frobnicate"], "unknown command `frobnicate`", "see: midge --help"),
        (&["--json", "members"], "the command comes first", "see: midge --help"),
        (&["members", "--jsn"], "unknown option --jsn", "see: midge members --help"),
        (
            &["members", "-q", "--json"],
            "only one of --quiet and --json",
            "see: midge members --help",
        ),
        (&["members", "extra"], "unexpected argument `extra`", "see: midge members --help"),
        (&["status", "--json=yes"], "--json takes no value", "see: midge status --help"),
        (&["join"], "an argument is missing: midge join HOST[:PORT] ...", "see: midge join --help"),
        (&["join", "no sense"], "`no sense`", "see: midge join --help"),
        (&["leave", "--cluster", "a/b"], "`a/b`", "see: midge leave --help"),
        (&["tag", "set", "a=1", "b"], "`b` is no tag", "see: midge tag --help"),
        (
            &["tag", "set", "a=1,b=2"],
            "`a=1,b=2` is no tag: it has a comma",
            "see: midge tag --help",
        ),
        (&["leader", "--for", "2"], "--for: `2` is no time like 2s", "see: midge leader --help"),
        (&["leader", "--for", "11m"], "`11m` is no time", "see: midge leader --help"),
        (&["leader", "--for", "601s"], "`601s` is no time", "see: midge leader --help"),
        (&["transfer", "a", "b"], "unexpected argument `b`", "see: midge transfer --help"),
        (
            &["inbox", "--exec", "redis-cli", "-h", "db"],
            "unexpected argument `db`",
            "see: midge inbox --help",
        ),
        (&["config", "set"], "say `config get` or", "see: midge config --help"),
        (&["config", "get", "lease_ms"], "say `config get` or", "see: midge config --help"),
        (&["config", "set", "voters"], "`voters` is not KEY=VALUE", "see: midge config --help"),
        (&["recover"], "give --plan first", "see: midge recover --help"),
        (&["recover", "--plan", "--force"], "give --plan first", "see: midge recover --help"),
    ] {
        let output = midge(arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
        assert!(output.stdout.is_empty());
        let error = stderr(&output);
        let lines: Vec<_> = error.lines().collect();
        assert_eq!(lines.len(), 2, "{error}");
        assert!(lines[0].starts_with("midge: ") && lines[0].contains(first), "{error}");
        assert_eq!(lines[1], second);
    }
}

/// In a script, `--tag "$ROLE"` has an empty value if `ROLE` is not set. Without an error, `midge broadcast` would then
/// send its message to all members.
#[test]
fn empty_value_is_refused() {
    for (arguments, option) in [
        (&["members", "--tag="][..], "--tag"),
        (&["members", "--state", ""], "--state"),
        (&["broadcast", "--tag", "", "x"], "--tag"),
        (&["broadcast", "--tag", " ", "x"], "--tag"),
        (&["broadcast", "--tag", "zone=a,", "x"], "--tag"),
        (&["broadcast", "--tag", "zone=a", "--tag", "", "x"], "--tag"),
        (&["key", "use", "0123456789abcdef", "--without="], "--without"),
        (&["transfer", " "], "NODE"),
    ] {
        let output = midge(&[arguments, &["--api", "/nowhere/api"]].concat());
        let error = stderr(&output);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {error}");
        assert!(error.starts_with(&format!("midge: {option}: `` is empty; ")), "{error}");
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
fn variable_midge_help_prints_no_help() {
    let output = command(&["version"]).env("MIDGE_HELP", "yes").output().unwrap();
    assert!(stdout(&output).starts_with("midge "), "{}", stdout(&output));
    assert!(stderr(&output).contains("MIDGE_HELP is set"), "{}", stderr(&output));
}

#[test]
fn every_command_reports_a_missing_agent() {
    let directory = Directory::new();
    let api = directory.path("api");
    let api = api.to_str().unwrap();
    let commands = commands();
    let plain = commands.iter().map(|name| match name.as_str() {
        "join" => vec!["join", "127.0.0.1"],
        "send" | "broadcast" | "forget" => vec![name.as_str(), "a"],
        "inbox" => vec!["inbox", "--exec", "true"],
        "config" => vec!["config", "get"],
        "key" => vec!["key", "list"],
        "recover" => vec!["recover", "--force"],
        "tag" => vec!["tag", "set", "a=1"],
        "log" => vec!["log", "info"],
        _ => vec![name.as_str()],
    });
    // The first four commands need no agent. The last two run a program, and have the exit status 125 without an agent.
    let others = ["agent", "decode", "keygen", "version", "lead", "lock"];
    let plain = plain.filter(|arguments| !others.contains(&arguments[0]));
    let checks = [["members", "--watch"], ["status", "--check"], ["leader", "--check"]];
    // Without operands, these commands print the present values. They need an agent for this, too.
    let short = [vec!["config"], vec!["key"], vec!["tag"]];
    for arguments in plain.chain(checks.map(Vec::from)).chain(short) {
        let output = midge(&[&arguments[..], &["--api", api]].concat());
        assert_eq!(output.status.code(), Some(4), "{arguments:?}");
        let error = stderr(&output);
        assert!(error.starts_with("midge: no agent") && error.contains(api), "{error}");
        assert!(error.contains("--cluster or --api") && error.lines().count() == 1, "{error}");
    }
}

#[test]
fn answer_of_another_server_is_refused() {
    let directory = Directory::new();
    let api = directory.path("api");
    let listener = std::os::unix::net::UnixListener::bind(&api).unwrap();
    let mut client = command(&["members", "--api", api.to_str().unwrap()]);
    let mut client = Running::start(client.stdout(Stdio::null()).stderr(Stdio::piped()));
    let (mut stream, _) = listener.accept().unwrap();
    std::io::Write::write_all(&mut stream, b"220 mail.example.com ESMTP\r\n\r\n").unwrap();
    let mut error = String::new();
    client.stderr.take().unwrap().read_to_string(&mut error).unwrap();
    assert_eq!(client.wait().unwrap().code(), Some(1));
    assert!(error.contains("no answer of a midge agent"), "{error}");
}

#[test]
fn tables_and_json_have_the_same_members() {
    let agents = cluster(3);
    let table = eventually("all are alive", || {
        let table = stdout(&agents[0].client(&["members"]));
        if table.matches(" alive ").count() == 3 { Ok(table) } else { Err(table) }
    });
    let quiet = stdout(&agents[0].client(&["members", "-q"]));
    let json = stdout(&agents[0].client(&["members", "--json"]));
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(table.lines().count(), 4, "{table}");
    assert_eq!(quiet.lines().count(), 3, "{quiet}");
    for agent in &agents {
        let in_table = |line: &&str| line.contains(agent.addr()) && line.contains("alive");
        assert_eq!(table.lines().filter(in_table).count(), 1, "{table}");
        assert_eq!(quiet.lines().filter(|line| *line == agent.addr()).count(), 1, "{quiet}");
        let rows = json["members"].as_array().unwrap();
        assert_eq!(rows.iter().filter(|row| row["addr"] == agent.addr()).count(), 1, "{json}");
    }
    eventually("the status has the same members", || {
        let status = stdout(&agents[0].client(&["status"]));
        let has_both = status.contains(agents[0].addr()) && status.contains("3 alive");
        if has_both { Ok(()) } else { Err(status) }
    });
    let json: serde_json::Value =
        serde_json::from_str(&stdout(&agents[0].client(&["status", "--json"]))).unwrap();
    assert_eq!(json["cluster"], "test");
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
    let forced = ["recover", "--api", agent.api().to_str().unwrap()].map(String::from);
    let forced = command(&forced.each_ref().map(String::as_str)).env("MIDGE_FORCE", "1").output();
    assert_eq!(forced.unwrap().status.code(), Some(2), "no variable forces a recovery");
}

#[test]
fn join_refuses_unusable_addresses_and_a_33rd_seed() {
    let agent = Agent::start(&Options::default());
    for address in ["224.0.0.1", "0.0.0.0", "127.0.0.1:0"] {
        let output = agent.client(&["join", address]);
        assert_eq!(output.status.code(), Some(2), "{address}");
        let error = stderr(&output);
        assert!(error.starts_with("midge: ") && error.lines().count() == 2, "{error}");
        assert!(error.contains(&format!("`{address}`: not the address")), "{error}");
    }
    let output = agent.client(&["join", "127.9.0.1:9", "0.0.0.0"]);
    assert_eq!(output.status.code(), Some(2), "{}", stderr(&output));
    assert_eq!(agent.get("/v1/status").unwrap()["seeds"], serde_json::json!([]), "no new seed");
    for i in 1..=32 {
        assert!(agent.client(&["join", &format!("127.9.0.{i}:9")]).status.success());
    }
    let output = agent.client(&["join", "127.9.0.33:9"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("the list of seeds is full (32)"), "{}", stderr(&output));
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
fn closed_pipe_is_no_error() {
    let agent = Agent::start(&Options::default());
    let api = agent.api();
    for arguments in [&["members"][..], &["status", "--json"], &["version"], &["--help"]] {
        let mut client = command(arguments);
        if agent_is_asked(arguments) {
            client.arg("--api").arg(api);
        }
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let output = client.stdout(writer).output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{arguments:?}");
        assert_eq!(stderr(&output), "", "{arguments:?}");
    }
}

/// In `midge events | head -1`, `head` closes the pipe after the first event. The next event may come days later.
#[test]
fn events_command_ends_when_its_output_is_closed_although_no_event_comes() {
    let directory = Directory::new();
    let api = directory.path("api");
    let listener = std::os::unix::net::UnixListener::bind(&api).unwrap();
    let mut client = command(&["events", "--api", api.to_str().unwrap()]);
    let mut client = Running::start(client.stdout(Stdio::piped()));
    let (mut stream, _) = listener.accept().unwrap();
    let answer = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nd\r\nevent=joined\n\r\n";
    std::io::Write::write_all(&mut stream, answer).unwrap();
    let mut lines = BufReader::new(client.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "event=joined");
    drop(lines);
    let ended = eventually("the command ends when its output is closed", || {
        // An agent also sends empty lines. At each of them, the command checks whether its output is closed. One line
        // may not be enough: a process that another test has just started can hold a copy of the pipe's reading end for
        // a moment.
        let _ = std::io::Write::write_all(&mut stream, b"1\r\n\n\r\n");
        client.try_wait().unwrap().ok_or_else(|| "the command still runs".into())
    });
    assert_eq!(ended.code(), Some(0));
}

fn agent_is_asked(arguments: &[&str]) -> bool {
    matches!(arguments[0], "members" | "status")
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
fn error_names_the_variable_with_a_wrong_value() {
    let output = command(&["agent"]).env("MIDGE_PERIOD", "soon").output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).starts_with("midge: MIDGE_PERIOD: `soon` "), "{}", stderr(&output));
}

#[test]
fn curl_can_use_the_api() {
    let agent = Agent::start(&Options::default());
    let curl = |arguments: &[&str], path: &str| {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--show-error", "--max-time", "20", "--unix-socket"]);
        curl.arg(agent.api()).args(arguments).arg(format!("http://midge{path}"));
        curl.output().expect("curl is installed")
    };
    let members = stdout(&curl(&[], "/v1/members"));
    let members: serde_json::Value = serde_json::from_str(&members).unwrap();
    assert_eq!(members["members"][0]["addr"], agent.addr());
    let table = stdout(&curl(&["--header", "Accept: text/plain"], "/v1/members"));
    assert_eq!(table, stdout(&agent.client(&["members"])));
    assert_eq!(curl(&["--fail"], "/healthz").status.code(), Some(0));
    let missing = stdout(&curl(&[], "/v1/nonsense"));
    let missing: serde_json::Value = serde_json::from_str(&missing).unwrap();
    assert_eq!(missing["code"], "not_found");
    assert!(!missing["error"].as_str().unwrap().is_empty());
    let joined = curl(&["--request", "POST"], "/v1/join?addr=127.0.0.1:9");
    assert!(stdout(&joined).contains("127.0.0.1:9"), "{joined:?}");
}

#[test]
fn paused_agent_counts_as_unreachable_after_a_timeout() {
    let agent = Agent::start(&Options::default());
    agent.signal(Signal::SIGSTOP);
    let output = agent.client(&["members"]);
    assert_eq!(output.status.code(), Some(4));
    assert!(stderr(&output).contains("has not answered for 10 s"), "{}", stderr(&output));
}

/// Most requests time out after 10 s. But a voter can need longer to leave: first, another member has to replace it.
#[test]
fn leave_waits_until_a_slow_agent_has_stopped() {
    let directory = Directory::new();
    let api = directory.path("api");
    let listener = std::os::unix::net::UnixListener::bind(&api).unwrap();
    let mut client = command(&["leave", "--api", api.to_str().unwrap()]);
    let mut client = Running::start(client.stdout(Stdio::null()).stderr(Stdio::piped()));
    let (mut stream, _) = listener.accept().unwrap();
    // If this request stayed unread, closing the connection would be an error for the client.
    let _ = stream.read(&mut [0; 1024]).unwrap();
    let answer = b"HTTP/1.1 202 Accepted\r\nContent-Length: 8\r\n\r\nleaving\n";
    std::io::Write::write_all(&mut stream, answer).unwrap();
    std::thread::sleep(Duration::from_secs(11));
    assert_eq!(client.try_wait().unwrap(), None, "the command waits until the agent has stopped");
    drop(stream);
    let mut error = String::new();
    client.stderr.take().unwrap().read_to_string(&mut error).unwrap();
    assert_eq!(client.wait().unwrap().code(), Some(0), "{error}");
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

/// If the command ignored the invalid value, it would use the default. Then `midge leave` could stop another agent.
#[test]
fn variable_that_is_not_utf8_is_refused() {
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt;
    let value = OsStr::from_bytes(b"/run/midge/\xff");
    for name in ["MIDGE_API", "MIDGE_CLUSTER"] {
        for arguments in [&["leave"][..], &["agent"], &["leave", "--api=/nowhere"]] {
            let output = command(arguments).env(name, value).output().unwrap();
            assert_eq!(output.status.code(), Some(2), "{output:?}");
            let error = stderr(&output);
            let first = error.lines().next().unwrap();
            assert_eq!(first, format!("midge: {name}: the value is not UTF-8"));
        }
    }
    // `midge version` ignores the variables of other commands, but reports a variable with a misspelt name.
    let mut command = command(&["version"]);
    let output = command.env("MIDGE_BIND", value).env("MIDGE_CLSTER", value).output().unwrap();
    assert!(output.status.success());
    assert!(stderr(&output).contains("MIDGE_CLSTER is set"), "{}", stderr(&output));
}

#[test]
fn system_errors_of_the_socket_path_are_printed_as_text() {
    let directory = Directory::new();
    let circle = directory.path("circle");
    std::os::unix::fs::symlink(&circle, &circle).unwrap();
    let other = directory.path("other");
    let _other = std::os::unix::net::UnixDatagram::bind(&other).unwrap();
    for (path, words) in [
        (circle.join("api"), "Too many levels of symbolic links"),
        (other, "Protocol wrong type for socket"),
    ] {
        let output = midge(&["members", "--api", path.to_str().unwrap()]);
        assert!(stderr(&output).contains(words), "{}", stderr(&output));
    }
}
