//! Tests of commands with a mock agent. Each test chooses the agent's answers, for example that it is busy.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::{Output, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use nix::pty::openpty;

use crate::harness::{
    DEADLINE, Directory, Running, command, command_of_other_user, command_with_default_signals,
    midge, skip, stderr, stdout,
};

/// The longest answer to a message, in bytes.
const MESSAGE_BYTES: usize = 16_384;

const BUSY: &str = "{\"error\":\"all connections are in use; try again\",\"code\":\"busy\"}\n";

/// A request as the agent gets it.
#[derive(Debug)]
pub(crate) struct Request {
    /// The method and the target, such as `GET /v1/leader`.
    pub(crate) start: String,
    wants_json: bool,
    body: Vec<u8>,
}

/// The status, the headers other than `Connection` and `Content-Length`, and the body.
pub(crate) type Answer = (u16, &'static str, String);

/// The connection stays open, and gets no answer.
pub(crate) const NO_ANSWER: Answer = (0, "", String::new());

pub(crate) fn answer(status: u16, body: &str) -> Answer {
    (status, "", body.into())
}

pub(crate) struct MockAgent {
    directory: Directory,
    /// All requests that were answered.
    requests: Receiver<Request>,
}

impl MockAgent {
    /// Answers each request with what `respond` returns.
    pub(crate) fn start(respond: impl FnMut(&Request) -> Answer + Send + 'static) -> Self {
        let directory = Directory::new();
        let listener = UnixListener::bind(directory.path("api")).expect("a new socket");
        let (sender, requests) = channel();
        // The thread ends with this process.
        thread::spawn(move || serve(&listener, respond, &sender));
        Self { directory, requests }
    }

    pub(crate) fn api(&self) -> String {
        self.directory.path("api").to_str().expect("UTF-8").into()
    }

    fn ask(&self, arguments: &[&str]) -> Output {
        midge(&[arguments, &["--api", &self.api()]].concat())
    }

    /// The next POST request.
    fn next_post(&self) -> Request {
        self.next("POST ")
    }

    /// The next request whose method and target begin like this.
    pub(crate) fn next(&self, beginning: &str) -> Request {
        let start = Instant::now();
        loop {
            let left = DEADLINE.saturating_sub(start.elapsed());
            let request = self.requests.recv_timeout(left).expect("a request");
            if request.start.starts_with(beginning) {
                return request;
            }
        }
    }
}

fn serve(
    listener: &UnixListener,
    mut respond: impl FnMut(&Request) -> Answer,
    sender: &Sender<Request>,
) {
    let mut waiting = Vec::new();
    for stream in listener.incoming() {
        let mut stream = stream.expect("a connection");
        // Some commands first connect without a request, to see whether an agent listens.
        let Some(request) = read_request(&stream) else { continue };
        // A job for the leader sends this request beside the others, at no certain point.
        let holds_tag = request.start.starts_with("POST /v1/tags?hold=1");
        let (status, headers, body) = if holds_tag { NO_ANSWER } else { respond(&request) };
        if status == NO_ANSWER.0 {
            waiting.push(stream);
            continue;
        }
        let length = body.len();
        // Without `close`, a client may send its next request on this connection, and that request would be lost.
        let head = format!("HTTP/1.1 {status} Status\r\nConnection: close\r\n{headers}");
        // The command may have ended.
        let _ = write!(stream, "{head}Content-Length: {length}\r\n\r\n{body}");
        let _ = sender.send(request);
    }
}

fn read_request(stream: &UnixStream) -> Option<Request> {
    let mut input = BufReader::new(stream);
    let mut lines = input.by_ref().lines().map_while(Result::ok);
    let start = lines.next()?.strip_suffix(" HTTP/1.1")?.to_string();
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    input.read_exact(&mut body).ok()?;
    let wants_json = head.iter().any(|line| line == "Accept: application/json");
    Some(Request { start, wants_json, body })
}

/// `--confirm` asks for an answer that a quorum has confirmed. Without a quorum, the leader answers `unknown`, even if
/// its lease has not ended.
#[test]
fn leader_that_no_quorum_confirms_does_not_pass_the_check() {
    for (valid, status) in [("yes", 0), ("unknown", 3)] {
        let agent = MockAgent::start(move |_| {
            // The tag `valid=yes` must not count as the answer.
            let body = format!(
                "{{\"leader\":\"127.0.0.1:1\",\"name\":\"a\",\"tags\":{{\"valid\":\"yes\"}},\"term\":1,\
                 \"token\":7,\"valid\":\"{valid}\",\"valid_until\":null,\"self\":true,\"trouble\":null}}\n"
            );
            (200, "", body)
        });
        let output = agent.ask(&["leader", "--check", "--confirm"]);
        assert_eq!(output.status.code(), Some(status), "{valid}: {}", stderr(&output));
    }
}

#[test]
fn forced_recovery_prints_json_if_told() {
    let agent = MockAgent::start(|request| {
        answer(202, if request.wants_json { "{\"recovering\":true}\n" } else { "in words\n" })
    });
    assert_eq!(stdout(&agent.ask(&["recover", "--force"])), "in words\n");
    assert_eq!(stdout(&agent.ask(&["recover", "--force", "--json"])), "{\"recovering\":true}\n");
    assert_eq!(agent.next_post().start, "POST /v1/recover?force=1");
}

#[test]
fn change_of_keys_prints_json_if_told() {
    let agent = MockAgent::start(|request| {
        answer(200, if request.wants_json { "{\"version\":1}\n" } else { "in words\n" })
    });
    let use_key = ["key", "use", "0123456789abcdef"];
    assert_eq!(stdout(&agent.ask(&use_key)), "in words\n");
    assert_eq!(stdout(&agent.ask(&[&use_key[..], &["--json"]].concat())), "{\"version\":1}\n");
}

/// In `midge members | less`, the output is read slowly, and the agent closes the connection of a slow client. So the
/// command must first read the whole list.
#[test]
fn list_is_read_from_the_agent_before_it_is_printed() {
    let agent = MockAgent::start(|_| answer(200, &"a member\n".repeat(200_000)));
    let mut members = command(&["members", "--api", &agent.api()]);
    let mut members = Running::start(members.stdout(Stdio::piped()));
    // The agent has sent everything, although the test has not read anything from `midge members` yet.
    agent.requests.recv_timeout(DEADLINE).expect("the answer is sent");
    let mut printed = String::new();
    members.stdout.take().expect("a pipe").read_to_string(&mut printed).expect("UTF-8");
    assert_eq!(printed.lines().count(), 200_000);
}

/// On a terminal, `--watch` has to clear the screen even for an empty list. Otherwise, the previous list would stay
/// visible. Here, the output is a pipe, so `--watch` prints an empty line between two lists instead.
#[test]
fn empty_list_replaces_the_previous_one() {
    let mut lists = ["a\n", "", "b\n"].into_iter().cycle();
    let agent = MockAgent::start(move |_| answer(200, lists.next().expect("it never ends")));
    let mut members = command(&["members", "-q", "--watch", "--api", &agent.api()]);
    let mut members = Running::start(members.stdout(Stdio::piped()));
    let lines = BufReader::new(members.stdout.take().expect("a pipe")).lines();
    let lines: Vec<String> = lines.take(4).map(|line| line.expect("UTF-8")).collect();
    assert_eq!(lines, ["a", "", "", "b"]);
}

/// An error must not end `--watch`. For example, the agent cannot list the locks while there is no leader.
#[test]
fn watched_list_comes_back_after_an_error() {
    let mut answers = [(503, BUSY), (200, "a\n")].into_iter().cycle();
    let agent = MockAgent::start(move |_| {
        let (status, body) = answers.next().expect("it never ends");
        answer(status, body)
    });
    let mut locks = command(&["locks", "--watch", "--api", &agent.api()]);
    let mut locks = Running::start(locks.stdout(Stdio::piped()).stderr(Stdio::null()));
    let lines = BufReader::new(locks.stdout.take().expect("a pipe")).lines();
    let shown = lines.map(|line| line.expect("UTF-8")).filter(|line| !line.is_empty());
    assert_eq!(shown.take(2).collect::<Vec<_>>(), ["a", "a"]);
}

/// A shell in Emacs has `TERM=dumb`. It cannot clear its screen, and would show the control sequences as text.
#[test]
fn only_a_terminal_that_can_be_cleared_is_cleared() {
    for (term, expected) in [("dumb", ["a", "", "a"]), ("vt100", [CLEARED, CLEARED, CLEARED])] {
        let agent = MockAgent::start(|_| answer(200, "a\n"));
        let terminal = openpty(None, None).expect("a terminal");
        let mut members = command(&["members", "--watch", "--api", &agent.api()]);
        let _running = Running::start(members.env("TERM", term).stdout(terminal.slave));
        let lines = BufReader::new(File::from(terminal.master)).lines();
        let lines: Vec<String> = lines.take(3).map(|line| line.expect("UTF-8")).collect();
        assert_eq!(lines, expected, "{term}");
    }
}

/// The line `a` after two control sequences: the first moves the cursor to the top left corner, the second clears the
/// screen.
const CLEARED: &str = "\x1b[H\x1b[2Ja";

/// In `midge forget a b | grep -q a`, grep exits at its first match. The command must still forget `b`.
#[test]
fn command_finishes_its_work_although_nobody_reads_its_output() {
    let agent = MockAgent::start(|_| answer(200, "127.0.0.1:1 a\n! 127.0.0.1:2 does not answer\n"));
    let api = agent.api();
    let run = |arguments: &[&str]| {
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let mut command = command(&[arguments, &["--api", &api]].concat());
        command.stdout(writer).output().expect("the binary runs")
    };
    assert_eq!(run(&["forget", "a", "b"]).status.code(), Some(0));
    for member in ["a", "b"] {
        assert_eq!(agent.next_post().start, format!("POST /v1/forget?node={member}"));
    }
    // `midge broadcast` has to wait for the last answer. If the command ended earlier, the agent would give up the
    // broadcast before all members have received it.
    let broadcast = run(&["broadcast", "reload"]);
    assert_eq!(stderr(&broadcast), "127.0.0.1:2 does not answer\n");
    assert_eq!(broadcast.status.code(), Some(1));
}

#[test]
fn busy_agent_is_not_reported_as_silent() {
    let agent = MockAgent::start(|_| answer(503, BUSY));
    let api = agent.api();
    let output =
        command_with_default_signals(&["lead", "--api", &api, "--wait", "0", "--", "true"])
            .output()
            .unwrap();
    assert_eq!(output.status.code(), Some(125));
    assert_eq!(stderr(&output), "midge: the agent says: all connections are in use; try again\n");
}

/// The first answer says that another node holds the lock. Then the agent hangs, so midge cannot know whether the lock
/// is free. Status 124 would be wrong: it means that another node still holds the lock.
#[test]
fn agent_that_hangs_while_midge_waits_for_a_lock_is_reported() {
    let mut answers = [answer(409, "{\"error\":\"not free\",\"code\":\"held\"}\n")].into_iter();
    let agent = MockAgent::start(move |_| {
        answers.next().unwrap_or_else(|| {
            loop {
                thread::park();
            }
        })
    });
    let api = agent.api();
    let lock = ["lock", "a", "--api", &api, "--wait", "4", "--", "true"];
    let output = command_with_default_signals(&lock).output().unwrap();
    let why = "midge: this node does not hold the lock `a`: the agent does not answer\n";
    assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(125), why));
}

/// The agent hangs for 7 s while the command runs. `midge lead` loses the lease within 2 s, and waits for it again.
/// This wait may last longer than the 4 s of `--wait`: after a lost lease, the agent has at least 10 s to answer.
#[test]
fn command_runs_again_if_the_agent_answers_within_10_s_after_a_lost_lease() {
    let directory = Directory::new();
    let started = directory.path("started");
    let script = format!("[ -e {0} ] && exit 7; >{0}; exec sleep 1000", started.display());
    let (mut is_first, mut has_hung) = (true, false);
    let agent = MockAgent::start(move |request| {
        if started.exists() && !has_hung {
            has_hung = true;
            thread::sleep(Duration::from_secs(7));
        }
        if request.start == "GET /v1/config" {
            return answer(200, "{\"lease_ms\":2000}\n");
        }
        // The agent has 10 s for its first answer. This answer is `unknown`, so `midge lead` goes on waiting for the
        // lease, but for 4 s at most (`--wait`). After the lost lease, the agent must have 10 s again.
        let valid = if std::mem::take(&mut is_first) { "unknown" } else { "yes" };
        let rest = "\"self\":true,\"trouble\":null}";
        answer(200, &format!("{{\"token\":7,\"valid\":\"{valid}\",{rest}\n"))
    });
    let api = agent.api();
    let lead = ["lead", "--api", &api, "--wait", "4", "--", "sh", "-c", &script];
    let output = command_with_default_signals(&lead).output().unwrap();
    assert_eq!(output.status.code(), Some(7), "{}", stderr(&output));
}

/// An operator gives the socket another group or mode while `midge lead` waits.
#[test]
fn loss_of_the_permission_to_use_the_agent_is_reported() {
    if !nix::unistd::geteuid().is_root() {
        return skip("other-user");
    }
    let agent = MockAgent::start(|_| {
        answer(200, "{\"valid\":\"unknown\",\"self\":false,\"trouble\":null}\n")
    });
    let set_mode =
        |mode| fs::set_permissions(agent.api(), PermissionsExt::from_mode(mode)).unwrap();
    set_mode(0o666);
    let directory = Directory::new();
    let mut lead =
        command_of_other_user(&directory, &["lead", "--api", &agent.api(), "--", "true"]);
    let mut lead = Running::start(lead.stderr(Stdio::piped()));
    agent.next("GET ");
    set_mode(0o600);
    let why = "midge: this node does not lead: this user may not use the API of the agent";
    assert_eq!(first_line(&mut lead), why);
}

/// Starts `midge inbox`, which runs `exec` for each message. The agent has one message, and gives `answers` to the POST
/// requests, one after the other.
fn start_inbox(exec: &str, mut answers: Vec<Answer>) -> (MockAgent, Running) {
    let mut has_message = true;
    let agent = MockAgent::start(move |request| {
        if request.start.starts_with("POST ") {
            return answers.remove(0);
        }
        if core::mem::take(&mut has_message) {
            return (200, "Midge-Id: 5\r\nMidge-Kind: send\r\n", "hi".into());
        }
        answer(503, BUSY)
    });
    let mut inbox = command(&["inbox", "--exec", exec, "--api", &agent.api()]);
    let inbox = Running::start(inbox.stderr(Stdio::piped()));
    (agent, inbox)
}

#[test]
fn inbox_reports_an_answer_that_is_not_from_an_agent() {
    let agent = MockAgent::start(|_| (200, "Nonsense\r\n", String::new()));
    let mut inbox = command(&["inbox", "--exec=cat", "--api", &agent.api()]);
    let mut inbox = Running::start(inbox.stderr(Stdio::piped()));
    let line = first_line(&mut inbox);
    assert!(line.contains("this is no answer of a midge agent"), "{line}");
}

/// The first line that a command writes to stderr.
fn first_line(running: &mut Running) -> String {
    let stderr = running.stderr.take().expect("a pipe");
    let (sender, line) = channel();
    thread::spawn(move || sender.send(BufReader::new(stderr).lines().next()));
    line.recv_timeout(DEADLINE).expect("a line").expect("a line").expect("UTF-8")
}

#[test]
fn program_fails_if_its_answer_is_too_long_for_a_message() {
    let exec = format!("head -c {MESSAGE_BYTES} /dev/zero");
    let (agent, _inbox) = start_inbox(&exec, vec![answer(200, "answered\n")]);
    let request = agent.next_post();
    assert_eq!((request.start.as_str(), request.body.len()), ("POST /v1/inbox/5", MESSAGE_BYTES));
    let exec = format!("head -c {} /dev/zero", MESSAGE_BYTES + 1);
    let (agent, mut inbox) = start_inbox(&exec, vec![answer(200, "failed\n")]);
    assert_eq!(agent.next_post().start, "POST /v1/inbox/5?failed=1");
    assert_eq!(first_line(&mut inbox), "midge: the program has failed: it wrote too much");
}

#[test]
fn answer_is_sent_again_while_the_agent_is_busy() {
    let (agent, _inbox) = start_inbox("cat", vec![answer(503, BUSY), answer(200, "answered\n")]);
    for _ in 0..2 {
        let request = agent.next_post();
        assert_eq!((request.start.as_str(), &request.body[..]), ("POST /v1/inbox/5", &b"hi"[..]));
    }
}

/// If `midge inbox` did not report the failure, the sender would wait for an answer that never comes.
#[test]
fn inbox_reports_a_failure_if_the_agent_refuses_the_answer() {
    let refusal = answer(413, "{\"error\":\"the body is too long\",\"code\":\"too_large\"}\n");
    let (agent, mut inbox) = start_inbox("cat", vec![refusal, answer(200, "failed\n")]);
    assert_eq!(agent.next_post().start, "POST /v1/inbox/5");
    assert_eq!(agent.next_post().start, "POST /v1/inbox/5?failed=1");
    assert_eq!(first_line(&mut inbox), "midge: the agent refuses the answer: the body is too long");
}
