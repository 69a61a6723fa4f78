//! The agent writes its log to stderr. If nothing reads stderr, the agent drops log lines, but otherwise works as
//! usual.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, ExitStatus};

use nix::fcntl::OFlag;
use nix::pty::openpty;
use nix::sys::signal::{Signal, kill};
use nix::sys::socket::{setsockopt, sockopt};
use nix::unistd::Pid;

use crate::harness::{Directory, command, eventually, request};

/// An agent whose stderr is a terminal, pipe, socket or file that the test has opened. Most tests do not read it while
/// the agent writes.
struct Unread {
    child: Child,
    api: PathBuf,
    _directory: Directory,
}

impl Unread {
    fn start(stderr: impl Into<OwnedFd>) -> Self {
        let directory = Directory::new();
        let api = directory.path("api");
        let mut command = command(&["agent", "--bind=127.0.0.1:0", "--cluster=test"]);
        command.arg("--api").arg(&api).stderr(stderr.into());
        let child = command.spawn().expect("the binary starts");
        let agent = Self { child, api, _directory: directory };
        eventually("the agent starts", || agent.status());
        agent
    }

    fn status(&self) -> Result<String, String> {
        match request(&self.api, "GET", "/v1/status")? {
            (200, body) => Ok(body),
            other => Err(format!("{other:?}")),
        }
    }

    fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(i32::try_from(self.child.id()).expect("a process id"));
        kill(pid, signal).expect("the agent has not been waited for");
    }

    /// Sends many signals. At each one, the agent writes its state to the log. No buffer in these tests can hold all
    /// these lines. After each signal, the agent answers a request, which shows that it does not block.
    fn fill_log(&self) {
        for _ in 0..400 {
            self.signal(Signal::SIGUSR1);
            self.status().expect("an answer");
        }
    }

    fn wait_for_end(&mut self) -> ExitStatus {
        let child = &mut self.child;
        eventually("the agent ends", || match child.try_wait() {
            Ok(Some(status)) => Ok(status),
            other => Err(format!("{other:?}")),
        })
    }

    fn leave(mut self) {
        self.signal(Signal::SIGTERM);
        assert_eq!(self.wait_for_end().code(), Some(0));
        assert!(!self.api.exists());
    }
}

impl Drop for Unread {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Opens the file of a descriptor again, with `O_NONBLOCK`. The flag does not change the given descriptor.
fn reopen(file: &impl AsRawFd, options: &mut OpenOptions) -> File {
    options.custom_flags((OFlag::O_NONBLOCK | OFlag::O_NOCTTY).bits());
    options.open(format!("/proc/self/fd/{}", file.as_raw_fd())).expect("it can be opened")
}

/// Reads all bytes that have arrived.
fn drain(file: &mut impl Read) -> String {
    let mut bytes = Vec::new();
    if let Err(error) = file.read_to_end(&mut bytes) {
        assert_eq!(error.kind(), io::ErrorKind::WouldBlock, "{error}");
    }
    String::from_utf8(bytes).expect("UTF-8")
}

/// Fills the buffer of stderr, and empties it. Checks that the reader then gets a line with the number of dropped lines.
fn check_overflow(agent: &Unread, reader: &mut impl Read) {
    agent.fill_log();
    let mut text = drain(reader);
    agent.signal(Signal::SIGUSR1);
    eventually("the log has the number of dropped lines", || {
        text += &drain(reader);
        let counts = text.lines().filter(|line| line.contains("log_lines_dropped="));
        if counts.map(count).sum::<u32>() > 0 { Ok(()) } else { Err(text.clone()) }
    });
}

/// The number in `2026-01-31T12:00:00Z warn log_lines_dropped=5`.
fn count(line: &str) -> u32 {
    let (time, rest) = line.split_once(' ').expect("a time");
    assert_eq!(time.len(), "2026-01-31T12:00:00Z".len(), "{line}");
    let count = rest.strip_prefix("warn log_lines_dropped=").and_then(|n| n.trim().parse().ok());
    count.expect(line)
}

#[test]
fn terminal_that_was_full_gets_the_count_of_dropped_lines() {
    let pty = openpty(None, None).expect("a terminal");
    let mut master = File::from(pty.master);
    let flags = OFlag::O_NONBLOCK;
    nix::fcntl::fcntl(&master, nix::fcntl::FcntlArg::F_SETFL(flags)).expect("the flags can be set");
    let agent = Unread::start(pty.slave);
    check_overflow(&agent, &mut master);
    agent.leave();
}

#[test]
fn pipe_that_was_full_gets_the_count_of_dropped_lines() {
    let (reader, writer) = io::pipe().expect("a pipe");
    let agent = Unread::start(writer);
    check_overflow(&agent, &mut reopen(&reader, OpenOptions::new().read(true)));
    agent.leave();
}

/// When the agent starts, it opens the pipe behind stderr again, with `O_NONBLOCK`. This fails if the pipe has no
/// reader. The agent then keeps the descriptor that it got as stderr. A write to this descriptor can block, so the
/// agent writes only while the pipe has room.
#[test]
fn pipe_that_had_no_reader_at_the_start_does_not_block_the_agent() {
    let (reader, writer) = io::pipe().expect("a pipe");
    drop(reader);
    let agent = Unread::start(writer.try_clone().expect("a second descriptor"));
    let mut reader = reopen(&writer, OpenOptions::new().read(true));
    agent.fill_log();
    assert!(drain(&mut reader).contains("log_lines_dropped="));
    agent.leave();
}

/// systemd gives a service a socket of the journal as stderr.
#[test]
fn socket_that_was_full_gets_the_count_of_dropped_lines() {
    let (mut reader, writer) = UnixStream::pair().expect("a pair");
    setsockopt(&writer, sockopt::SndBuf, &16_384).expect("a small buffer");
    reader.set_nonblocking(true).expect("the flags can be set");
    let agent = Unread::start(writer);
    check_overflow(&agent, &mut reader);
    agent.leave();
}

/// The agent and the test have copies of one descriptor, which share a position in the file. If the agent opened the
/// file again, it would have its own position, and the test would overwrite the agent's lines.
#[test]
fn other_writers_of_the_log_file_continue_after_the_last_line_of_the_agent() {
    let directory = Directory::new();
    let path = directory.path("log");
    let mut file = File::create(&path).expect("a file");
    writeln!(file, "before").expect("it can be written");
    let agent = Unread::start(file.try_clone().expect("a second descriptor"));
    agent.leave();
    writeln!(file, "after").expect("it can be written");
    let text = fs::read_to_string(&path).expect("it can be read");
    assert!(text.starts_with("before\n") && text.ends_with("\nafter\n"), "{text}");
    assert!(text.contains("midge=") && text.contains("event=left"), "{text}");
}

/// `copytruncate` of logrotate(8) empties the file. If the agent went on at its old position, the file would begin with
/// null bytes.
#[test]
fn log_continues_at_the_beginning_of_a_truncated_file() {
    let directory = Directory::new();
    let path = directory.path("log");
    let file = File::create(&path).expect("a file");
    let agent = Unread::start(file.try_clone().expect("a second descriptor"));
    file.set_len(0).expect("it can be truncated");
    agent.leave();
    let text = fs::read_to_string(&path).expect("it can be read");
    assert!(text.contains("event=left") && !text.contains('\0'), "{text:?}");
}
