//! Seeds from a file, and networks from which an agent accepts datagrams.

use std::fs;
use std::path::Path;

use nix::sys::signal::Signal;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

use crate::harness::{
    Agent, Directory, Options, eventually, midge, stderr, wait_for_one_view, wait_for_seeds,
};

fn with(more: &[String]) -> Options {
    Options { more: more.to_vec(), ..Options::default() }
}

#[test]
fn join_file_is_read_again_when_it_changes() {
    let directory = Directory::new();
    let path = directory.path("seeds");
    let (first, second) = (Agent::start(&Options::default()), Agent::start(&Options::default()));
    let option = [format!("--join-file={}", path.display())];
    // The file is missing, but may appear later and name seeds. So the agent does not consider itself the first node.
    let agent = Agent::start(&with(&option));
    agent.wait_for_log(&[
        "warn join_file=",
        "cannot read it, trying again: No such file or directory",
    ]);
    assert_eq!(agent.get("/v1/status").unwrap()["joined"], false);
    let garbage = "\u{0}\u{7}garbage\n10.0.0\n";
    fs::write(&path, format!("# seeds\n\n{} # the first\n{garbage}", first.addr())).unwrap();
    agent.signal(Signal::SIGHUP);
    wait_for_seeds(&agent, &[&first]);
    wait_for_one_view(&[&agent, &first]);
    agent.wait_for_log(&["warn seeds=join-file line=4 ", "ignored: give a name or an IP address"]);
    // Without SIGHUP, the agent notices the change after some seconds.
    fs::write(&path, format!("{}\n", second.addr())).unwrap();
    wait_for_seeds(&agent, &[&second]);
    wait_for_one_view(&[&agent, &first, &second]);
    // If the file cannot be read, the seeds stay.
    fs::remove_file(&path).unwrap();
    agent.signal(Signal::SIGHUP);
    eventually("the agent notices that the file is missing", || {
        let log = agent.log();
        // The agent logs this message at its start and after the signal. If it notices the removal before the signal,
        // there is a third message.
        if log.matches("cannot read it").count() >= 2 { Ok(()) } else { Err(log) }
    });
    wait_for_seeds(&agent, &[&second]);
    fs::write(&path, "").unwrap();
    agent.signal(Signal::SIGHUP);
    wait_for_seeds(&agent, &[]);
}

/// Windows writes text in UTF-16, and old programs for the Mac end lines with CR.
#[test]
fn list_of_seeds_may_come_from_any_editor() {
    let directory = Directory::new();
    let path = directory.path("seeds");
    let seeds = [(); 3].map(|()| Agent::start(&Options::default()));
    let [first, second, third] = seeds.each_ref().map(|seed| seed.addr());
    let text = format!("\u{feff}# S\u{e9}eds\r\n\t{first} \r\n{second}, {third},\r\n");
    let utf_16: Vec<_> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for text in [text.as_bytes(), &utf_16, text.replace('\n', "").as_bytes()] {
        fs::write(&path, text).unwrap();
        let file = Agent::start(&with(&[format!("--join-file={}", path.display())]));
        let program = Agent::start(&with(&[format!("--join-cmd=cat {}", path.display())]));
        for agent in [&file, &program] {
            wait_for_seeds(agent, &seeds.each_ref());
            assert!(!agent.log().contains("ignored"), "{}", agent.log());
        }
    }
}

/// A cut within a line could change an address, such as 127.0.0.123 to 127.0.0.12.
#[test]
fn long_join_file_is_cut_at_the_end_of_a_line() {
    let directory = Directory::new();
    let path = directory.path("seeds");
    let first = Agent::start(&Options::default());
    let mut text = format!("{}\n#", first.addr());
    text += &"x".repeat(65_536 - text.len() - "\n127.0.0.12".len());
    fs::write(&path, text + "\n127.0.0.123\n").unwrap();
    let agent = Agent::start(&with(&[format!("--join-file={}", path.display())]));
    agent.wait_for_log(&["warn join_file=", "longer than 64 KiB"]);
    wait_for_seeds(&agent, &[&first]);
}

/// A list with only wrong lines is probably the error message of a program. So the agent
/// waits for a better list, and does not consider itself the first node. The same holds if
/// the file cannot be read, here because it is a pipe.
#[test]
fn agent_is_not_the_first_node_if_its_list_is_nonsense() {
    let directory = Directory::new();
    let path = directory.path("seeds");
    fs::write(&path, "Error: no credentials\n\x00\x01\n").unwrap();
    let pipe = directory.path("pipe");
    mkfifo(&pipe, Mode::S_IRWXU).unwrap();
    let file = |path: &Path| with(&[format!("--join-file={}", path.display())]);
    let waiting = Agent::start(&file(&path));
    waiting.wait_for_log(&["warn seeds=join-file note=\"no line names a host"]);
    let piped = Agent::start(&file(&pipe));
    piped.wait_for_log(&["warn join_file=", "cannot read it, trying again: Is a pipe"]);
    let with_command = Agent::start(&with(&["--join-cmd=echo Error: no credentials".into()]));
    with_command.wait_for_log(&["warn seeds=join-cmd note=\"no line names a host"]);
    for agent in [&waiting, &piped, &with_command] {
        assert_eq!(agent.get("/v1/status").unwrap()["joined"], false, "{}", agent.log());
    }
}

#[test]
fn datagrams_from_other_networks_are_refused_and_counted() {
    let allowed = |networks: &str| with(&[format!("--allow-cidr={networks}")]);
    let closed = Agent::start(&allowed("10.0.0.0/8,fd00::/8"));
    let open = Agent::start(&allowed("10.0.0.0/8,127.0.0.0/8"));
    let join = vec![closed.addr().into(), open.addr().into()];
    let joiner = Agent::start(&Options { join, ..Options::default() });
    wait_for_one_view(&[&joiner, &open]);
    eventually("the datagrams are counted", || match closed.rejected("not_allowed") {
        0 => Err(closed.log()),
        count => Ok(count),
    });
    assert_eq!(open.rejected("not_allowed"), 0);
    assert_eq!(closed.members().unwrap().len(), 1);
    for value in ["10.0.0.0/33", "seed"] {
        let output = midge(&["agent", "--allow-cidr", value]);
        assert_eq!(output.status.code(), Some(2), "{value}");
        let error = stderr(&output);
        assert!(
            error.starts_with(&format!("midge: --allow-cidr: `{value}` is no network")),
            "{error}"
        );
    }
}
