//! Runs the program of `--on-leader` when the leader changes. `docs/mini.md` says what the program gets.

use log::Level;
use midge::council::Term;
use midge::{Address, Duration, Instant, Node};

use super::clients::write_leader;
use crate::programs::child::{CommandLine, Limits, Program, Task, next_ended, reap};
use crate::runtime::{Job, PROGRAM, Settings};
use crate::sys::buffer::TextBuffer;
use crate::sys::logger::say;
use crate::sys::os::{Reason, Strings};
use crate::sys::poll::Poll;

/// The same limits as for a hook of `midge agent`.
const LIMITS: Limits = Limits { time: Duration::from_secs(30), output_bytes: 64 * 1_024 };

/// Before `midge-mini` ends, it waits for the program at most this long.
const FINAL_WAIT: Duration = Duration::from_secs(10);

const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Hook {
    command: Option<CommandLine>,
    environment: Strings,
    task: Task,
    /// The newest change of the leader, if the program has not started for it yet.
    change: Option<(Option<Address>, Term)>,
    retry_at: Instant,
    /// When `midge-mini` ends, even if the program still runs.
    ends_at: Instant,
}

impl Hook {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            command: settings.commands[Job::Leader as usize],
            environment: settings.environment,
            task: Task::default(),
            change: None,
            retry_at: Instant::ZERO,
            ends_at: Instant::FAR_FUTURE,
        }
    }

    pub(super) fn set_change(&mut self, leader: Option<Address>, term: Term) {
        self.change = self.command.is_some().then_some((leader, term));
    }

    /// Call this when the node has ended. Returns whether `midge-mini` still has to wait for the program.
    pub(super) fn stop(&mut self, now: Instant) -> bool {
        self.ends_at = self.ends_at.min(now + FINAL_WAIT);
        if self.change.is_some() {
            // A run for an earlier change leaves half of the time to the newest one.
            self.task.limit(now + FINAL_WAIT.scale(1, 2));
        }
        now < self.ends_at && (self.task.is_busy() || self.change.is_some())
    }

    /// The next time at which the loop has to call [`run`](Self::run). The loop also calls it after each event.
    pub(super) fn poll_timeout(&self) -> Instant {
        let is_waiting = self.change.is_some() && !self.task.is_busy();
        self.ends_at.min(if is_waiting { self.retry_at } else { self.task.poll_timeout() })
    }

    /// Starts the program if the leader has changed, and ends a program that takes too long.
    pub(super) fn run<const N: usize>(&mut self, now: Instant, poll: &Poll, node: &Node<N>) {
        self.task.handle_output(now, &mut [0; 512]);
        self.task.handle_timeout(now);
        let (Some(command), Some((leader, term))) = (self.command, self.change) else { return };
        if self.task.is_busy() || now < self.retry_at {
            return;
        }
        self.start(command, (leader, term), now, poll, node);
    }

    /// This function needs much space on the stack. It is not inlined, so that the loop uses this space only during the
    /// call.
    #[inline(never)]
    fn start<const N: usize>(
        &mut self,
        command: CommandLine,
        (leader, term): (Option<Address>, Term),
        now: Instant,
        poll: &Poll,
        node: &Node<N>,
    ) {
        let mut space = [0; 256];
        let mut input = TextBuffer::new(&mut space);
        let (variables, valid) = match leader {
            Some(leader) if leader == node.status().own.address => (LEADER, "yes"),
            Some(_) => (LEADER, "unknown"),
            None => (LOST_LEADER, "no"),
        };
        write_leader(&mut input, node, leader, valid, term.token());
        let (input, environment) = (input.written(), self.environment);
        let program = Program { command, input, variables, environment };
        match self.task.start(&program, LIMITS, now, poll, PROGRAM) {
            Ok(()) => self.change = None,
            Err(error) => {
                self.retry_at = now + RETRY_PAUSE;
                log_failure(&Reason(error));
            }
        }
    }

    /// Handles the end of the program. As process 1, `midge-mini` also reaps processes that the program left behind.
    pub(super) fn handle_ends(&mut self, now: Instant) {
        while let Some((pid, ended)) = next_ended() {
            let outcome = self.task.handle_end(now, pid, ended, &mut [0; 512]);
            reap(pid);
            if let Some(outcome) = outcome.filter(|outcome| !outcome.what.is_empty()) {
                log_failure(&outcome);
            }
        }
    }
}

const LEADER: &[u8] = b"MIDGE_EVENT_KIND=leader\0";
const LOST_LEADER: &[u8] = b"MIDGE_EVENT_KIND=lost_leader\0";

fn log_failure(why: &dyn core::fmt::Display) {
    say(Level::Warn, format_args!("event=command_failed option=on-leader note=\"{why}\""));
}
