//! Tests of commands with a mock agent. Each test chooses the agent's answers, for example that it is busy.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::{Output, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Instant;

use nix::pty::openpty;

use crate::harness::{DEADLINE, Directory, Running, command, midge, stderr, stdout};
use crate::lead_answers::leader;

/// The longest answer to a message, in bytes.
const MESSAGE_BYTES: usize = 16_384;

pub(crate) const BUSY: &str =
    "{\"error\":\"all connections are in use; try again\",\"code\":\"busy\"}\n";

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
        // Commands send such requests beside the others.
        let holds = request.start.contains("?hold=1");
        let (status, headers, body) = if holds { NO_ANSWER } else { respond(&request) };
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

/// Without a quorum, the leader answers `unknown` to `--confirm`, even if its lease has not ended.
#[test]
fn leader_that_no_quorum_confirms_does_not_pass_the_check() {
    for (is_confirmed, status) in [(true, 0), (false, 3)] {
        let agent = MockAgent::start(move |_| answer(200, &leader(1_000, is_confirmed, true)));
        assert_eq!(agent.ask(&["leader", "--check", "--confirm"]).status.code(), Some(status));
        assert!(agent.next("GET /v1/leader").start.contains("confirm=1"));
    }
}

#[test]
fn changes_are_printed_as_json_if_told() {
    let agent = MockAgent::start(|request| {
        answer(200, if request.wants_json { "{}\n" } else { "words\n" })
    });
    for change in [
        &["recover", "--force"][..],
        &["key", "use", "0123456789abcdef"],
        &["config", "set", "a=1"],
    ] {
        assert_eq!(stdout(&agent.ask(change)), "words\n");
        assert_eq!(stdout(&agent.ask(&[change, &["--json"]].concat())), "{}\n");
    }
}

#[test]
fn answer_of_another_program_is_refused() {
    let agent = MockAgent::start(|_| (200, "Nonsense\r\n", String::new()));
    let output = agent.ask(&["members"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("no answer of a midge agent"), "{output:?}");
}

/// An error does not end `--watch`, and an empty list replaces the previous one. A shell in Emacs has `TERM=dumb`, and
/// cannot clear its screen.
#[test]
fn each_watched_list_replaces_the_previous_one() {
    const CLEAR: &str = "\x1b[H\x1b[2J";
    for (term, expected) in
        [("dumb", "a\n\n\nb\n".into()), ("vt100", format!("{CLEAR}a\n{CLEAR}{CLEAR}b\n"))]
    {
        let mut answers = [(200, "a\n"), (503, BUSY), (200, ""), (200, "b\n")].into_iter().cycle();
        let agent = MockAgent::start(move |_| {
            answers.next().map(|(status, body)| answer(status, body)).unwrap()
        });
        let terminal = openpty(None, None).expect("a terminal");
        let mut locks = command(&["locks", "--watch", "--api", &agent.api()]);
        let _running =
            Running::start(locks.env("TERM", term).stdout(terminal.slave).stderr(Stdio::null()));
        let lines =
            BufReader::new(File::from(terminal.master)).lines().take(expected.lines().count());
        assert_eq!(lines.map(|line| line.unwrap() + "\n").collect::<String>(), expected);
    }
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
    assert_eq!(run(&["members"]).status.code(), Some(0));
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

/// Starts `midge inbox`, which runs `exec` for each message. The agent has one message, and gives `answers` to the POST
/// requests, one after the other.
fn start_inbox(exec: &str, mut answers: Vec<Answer>) -> (MockAgent, Running) {
    let mut has_message = true;
    let agent = MockAgent::start(move |request| {
        if request.start.starts_with("POST ") {
            return answers.remove(0);
        }
        if core::mem::take(&mut has_message) {
            return (
                200,
                "Midge-Id: 5\r\nMidge-Kind: send\r\nMidge-Left-Ms: 60000\r\n",
                "hi".into(),
            );
        }
        answer(503, BUSY)
    });
    let mut inbox = command(&["inbox", "--exec", exec, "--api", &agent.api()]);
    let inbox = Running::start(inbox.stderr(Stdio::piped()));
    (agent, inbox)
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
    assert_eq!(
        (request.start.as_str(), request.body.len()),
        ("POST /v1/inbox/5?failed=0", MESSAGE_BYTES)
    );
    let exec = format!("head -c {} /dev/zero", MESSAGE_BYTES + 1);
    let (agent, mut inbox) = start_inbox(&exec, vec![answer(200, "failed\n")]);
    assert_eq!(agent.next_post().start, "POST /v1/inbox/5?failed=1&exceeded=output");
    assert_eq!(first_line(&mut inbox), "midge: the program has failed: it wrote too much");
}

#[test]
fn answer_is_sent_again_while_the_agent_is_busy() {
    let (agent, _inbox) = start_inbox("cat", vec![answer(503, BUSY), answer(200, "answered\n")]);
    for _ in 0..2 {
        let request = agent.next_post();
        assert_eq!(
            (request.start.as_str(), &request.body[..]),
            ("POST /v1/inbox/5?failed=0", &b"hi"[..])
        );
    }
}

/// The empty lines of an agent show that it is alive. The next event may come days after `midge events | head -1`.
#[test]
fn events_command_ends_when_its_output_is_closed_although_no_event_comes() {
    // A command that read on would find the answer cut off, and fail.
    let agent = MockAgent::start(|_| (200, "Content-Length: 9\r\n", "\n".into()));
    // A socket does not depend on copies of its descriptor, which the children of other tests may hold for a moment.
    let (reader, writer) = UnixStream::pair().unwrap();
    reader.shutdown(std::net::Shutdown::Both).unwrap();
    let mut events = command(&["events", "--api", &agent.api()]);
    let output = events.stdout(std::os::fd::OwnedFd::from(writer)).output().unwrap();
    assert_eq!((output.status.code(), &*stderr(&output)), (Some(0), ""));
}
