//! Runs the programs of the agent's options while its loop goes on. Each option runs one program at a time, and no
//! option waits for another.

use core::fmt::{self, Write as _};

use heapless::String;
use midge::council::ClaimCall;
use midge::{Duration, Instant, Node};
use nix::errno::Errno;

use super::child::{self, CommandLine, Limits, Outcome, Program, Task, next_ended, reap};
use super::claim_answers::{ClaimAnswers, READ, SWAP};
use super::command_log::CommandLog;
use super::hooks::{Feed, Hook, HookStats};
use super::publish::Published;
use super::{Settings, TIME_LIMIT};
use crate::discovery::seeds::{Seeds, Source};
use crate::sys::os::{self, Reason};
use crate::sys::poll::Poll;

/// How long all programs of `--on-leader` together may run after the node has left or stopped.
const FINAL_WAIT: Duration = Duration::from_secs(10);

/// The pause after a failed start.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// One run of `--publish-cmd` can publish all changes of this time.
const PUBLISH_PAUSE: Duration = Duration::from_secs(1);

/// A program that writes more than this gets SIGTERM.
const OUTPUT_BYTES: usize = 64 * 1024;
const CLAIM_BYTES: usize = 4_096;

/// Room for the longest event as JSON.
pub(crate) const INPUT_BYTES: usize = 4_096;

/// Room for the variables of the longest event, and the path of the API.
pub(crate) const VARIABLES_BYTES: usize = 1_280;

const LOST_LEADER: &str = "lost_leader";

/// What the agent runs a program for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Job {
    Seeds,
    FoundingClaim,
    Publish,
    Leader,
    Event,
}

pub(super) const JOBS: [Job; 5] =
    [Job::Seeds, Job::FoundingClaim, Job::Publish, Job::Leader, Job::Event];

impl Job {
    pub(super) const fn option(self) -> &'static str {
        match self {
            Self::Seeds => "join-cmd",
            Self::FoundingClaim => "bootstrap-cmd",
            Self::Publish => "publish-cmd",
            Self::Leader => "on-leader",
            Self::Event => "on-event",
        }
    }
}

/// Room for the output of programs.
#[derive(Debug)]
pub(crate) struct Outputs {
    seeds: [u8; OUTPUT_BYTES],
    claim: [u8; CLAIM_BYTES],
    /// The output of the other programs goes here, and overwrites itself.
    ignored: [u8; 512],
}

impl Outputs {
    pub(crate) const EMPTY: Self = Self { seeds: [0; _], claim: [0; _], ignored: [0; _] };

    const fn of(&mut self, job: Job) -> &mut [u8] {
        match job {
            Job::Seeds => &mut self.seeds,
            Job::FoundingClaim => &mut self.claim,
            _ => &mut self.ignored,
        }
    }
}

/// The runs of one job.
#[derive(Debug, Default)]
struct Runs {
    task: Task,
    /// The `MIDGE_EVENT_KIND` of the program that started last.
    kind: &'static str,
    /// When to check whether the program has to run; `None` = in each round of the loop.
    check_at: Option<Instant>,
    log: CommandLog,
}

#[derive(Debug)]
pub(crate) struct Children<'m> {
    settings: Settings,
    runs: [Runs; JOBS.len()],
    outputs: &'m mut Outputs,
    on_event: Hook,
    on_leader: Hook,
    published: Published,
    wants_seeds: bool,
    /// After the node has left or stopped, only `--on-leader` still runs, until this instant.
    ends_at: Option<Instant>,
}

impl<'m> Children<'m> {
    pub(crate) fn new(settings: &Settings, outputs: &'m mut Outputs) -> Self {
        let mut children = Self {
            settings: *settings,
            runs: Default::default(),
            outputs,
            on_event: Hook::new(false),
            on_leader: Hook::new(true),
            published: Published::new(settings.publish_interval),
            wants_seeds: false,
            ends_at: None,
        };
        let now = os::now();
        // Reports missing programs before they are needed.
        for job in JOBS {
            let check = |command| child::check_command(command, settings.environment);
            if let Some(what) = children.command(job).and_then(check) {
                children.log_failure(now, job, "start", &what);
            }
        }
        children
    }

    /// Runs the program of `--join-cmd` once more.
    pub(crate) const fn ask_for_seeds(&mut self) {
        self.wants_seeds = true;
    }

    /// The counters of `--on-event`.
    pub(crate) const fn hook_stats(&self) -> HookStats {
        self.on_event.stats
    }

    pub(crate) fn handle_output(&mut self, now: Instant) {
        for job in JOBS {
            self.runs[job as usize].task.handle_output(now, self.outputs.of(job));
        }
    }

    /// Handles the programs that have ended. It also reaps all other children: helpers, and orphans if the agent is
    /// process 1 of a container.
    pub(crate) fn handle_ends<const N: usize>(
        &mut self,
        now: Instant,
        seeds: &mut Seeds,
        node: &mut Node<N>,
        answers: &mut ClaimAnswers,
    ) {
        while let Some((pid, ended)) = next_ended() {
            for job in JOBS {
                let (Runs { task, kind, .. }, output) =
                    (&mut self.runs[job as usize], self.outputs.of(job));
                let Some(outcome) = task.handle_end(now, pid, ended, output) else { continue };
                let kind = *kind;
                match job {
                    Job::FoundingClaim => {
                        answers.handle(now, node, claim_answer(kind, &outcome, output));
                    }
                    _ if !outcome.what.is_empty() => {
                        self.on_event.stats.failed += u64::from(job == Job::Event);
                        self.log_failure(now, job, kind, &outcome);
                    }
                    Job::Seeds if self.ends_at.is_none() => {
                        seeds.set_lines(Source::Command, &output[..outcome.written]);
                    }
                    _ => {}
                }
            }
            reap(pid);
        }
    }

    /// Enforces the limits of running programs, and starts the programs that are due.
    pub(crate) fn advance<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        events: &dyn Feed,
        poll: &Poll,
    ) {
        for job in JOBS {
            let may_start = self.may_start(job, now);
            let runs = &mut self.runs[job as usize];
            runs.task.handle_timeout(now);
            if runs.task.is_busy() || runs.check_at.is_some_and(|at| now < at) {
                continue;
            }
            runs.check_at = None;
            match job {
                _ if !may_start => {}
                Job::Seeds => {
                    if core::mem::take(&mut self.wants_seeds) {
                        self.run_command(now, poll, node, job, "seeds", "");
                    }
                }
                Job::Publish => {
                    runs.check_at = Some(now + PUBLISH_PAUSE);
                    if let Some(list) = self.published.update(now, node) {
                        self.run_command(now, poll, node, job, "publish", &list);
                    }
                }
                Job::Leader | Job::Event => {
                    let hook = self.hook(job);
                    let kind = events.next(hook);
                    hook.log_lost(now);
                    if let Some(kind) = kind {
                        self.run_hook(now, poll, events, job, kind);
                    }
                }
                Job::FoundingClaim => {}
            }
        }
    }

    /// Starts the program of `--bootstrap-cmd` if the node has a call for the claim store.
    pub(crate) fn call_claim_store<const N: usize>(
        &mut self,
        now: Instant,
        poll: &Poll,
        node: &mut Node<N>,
        answers: &mut ClaimAnswers,
    ) {
        let job = Job::FoundingClaim;
        let Some(call) = self.command(job).and_then(|_| node.poll_claim(now)) else { return };
        let mut variables = variables_about(node);
        answers.kind = READ;
        if let ClaimCall::Swap { old, new } = call {
            answers.kind = SWAP;
            let _ = write!(variables, "MIDGE_EVENT_ID={new}\0MIDGE_EVENT_REPLACES={old}\0");
        }
        let limits = Limits { time: ClaimAnswers::time_limit(node), output_bytes: CLAIM_BYTES };
        if let Err(error) = self.start(now, poll, (job, answers.kind), &mut variables, &[], limits)
        {
            answers.handle(now, node, Err(&CannotStart(error)));
        }
    }

    /// Kills the program of `--bootstrap-cmd`, because the node has started anew or has ended, and needs no answer.
    pub(crate) fn abandon_claim(&mut self) {
        self.runs[Job::FoundingClaim as usize].task = Task::default();
    }

    /// When [`advance`](Self::advance) is due. Hooks need no timer, because each event starts a round of the loop.
    pub(crate) fn poll_timeout(&self) -> Instant {
        let due = |runs: &Runs| {
            let check_at = runs.check_at.filter(|_| !runs.task.is_busy());
            check_at.unwrap_or(runs.task.poll_timeout())
        };
        self.runs.iter().map(due).fold(Instant::FAR_FUTURE, Instant::min)
    }

    /// Ends all programs except that of `--on-leader`, which may still have to report the end of the leadership.
    /// Returns whether the agent still has to wait for a program.
    pub(crate) fn stop(&mut self, now: Instant, events: &dyn Feed) -> bool {
        let until = *self.ends_at.get_or_insert(now + FINAL_WAIT);
        self.abandon_claim();
        for job in [Job::Seeds, Job::Publish, Job::Event] {
            self.runs[job as usize].task.end(now, "");
        }
        let may_report = self.may_start(Job::Leader, Instant::ZERO);
        let waiting = events.next(&mut self.on_leader).filter(|_| may_report);
        // If a program still has to start for the newest event, the one for an earlier event gets half of the time.
        let limit = if waiting.is_some() { until - FINAL_WAIT.scale(1, 2) } else { until };
        self.runs[Job::Leader as usize].task.limit(limit);
        if self.runs.iter().any(|runs| runs.task.may_still_run()) {
            return true;
        }
        let Some(kind) = waiting else { return false };
        if now >= until {
            self.log_failure(
                now,
                Job::Leader,
                kind,
                &"the agent ends before this program could run",
            );
            return false;
        }
        // The next round of the loop starts the program that waits.
        self.runs[Job::Leader as usize].check_at.get_or_insert(now);
        true
    }

    const fn command(&self, job: Job) -> Option<CommandLine> {
        self.settings.commands[job as usize]
    }

    const fn hook(&mut self, job: Job) -> &mut Hook {
        if matches!(job, Job::Leader) { &mut self.on_leader } else { &mut self.on_event }
    }

    fn may_start(&self, job: Job, now: Instant) -> bool {
        let has_to_report = job == Job::Leader && self.runs[job as usize].kind != LOST_LEADER;
        self.command(job).is_some() && self.ends_at.is_none_or(|end| has_to_report && now < end)
    }

    fn run_command<const N: usize>(
        &mut self,
        now: Instant,
        poll: &Poll,
        node: &Node<N>,
        job: Job,
        kind: &'static str,
        input: &str,
    ) {
        let mut variables = variables_about(node);
        let _ = write!(variables, "MIDGE_EVENT_ID={:016x}\0", node.record().node);
        self.run(now, poll, (job, kind), &mut variables, input.as_bytes());
    }

    // Inlined, its buffers would take pages of the stack in each round of the loop.
    #[inline(never)]
    fn run_hook(
        &mut self,
        now: Instant,
        poll: &Poll,
        events: &dyn Feed,
        job: Job,
        kind: &'static str,
    ) {
        let (mut variables, mut input) = (Variables::new(), [0; INPUT_BYTES]);
        let len = events.describe(self.hook(job), &mut variables, &mut input);
        if self.run(now, poll, (job, kind), &mut variables, &input[..len]) {
            self.hook(job).mark_started();
        }
    }

    /// Returns whether the program has started. If not, the job gets another attempt soon.
    fn run(
        &mut self,
        now: Instant,
        poll: &Poll,
        (job, kind): (Job, &'static str),
        variables: &mut Variables,
        input: &[u8],
    ) -> bool {
        let limits = Limits { time: TIME_LIMIT, output_bytes: OUTPUT_BYTES };
        let started = self.start(now, poll, (job, kind), variables, input, limits);
        if let Err(error) = started {
            self.runs[job as usize].check_at = Some(now + RETRY_PAUSE);
            self.log_failure(now, job, kind, &CannotStart(error));
        }
        started.is_ok()
    }

    fn start(
        &mut self,
        now: Instant,
        poll: &Poll,
        (job, kind): (Job, &'static str),
        variables: &mut Variables,
        input: &[u8],
        limits: Limits,
    ) -> Result<(), Errno> {
        let Settings { environment, api, token, .. } = self.settings;
        let command = self.command(job).ok_or(Errno::ENOENT)?;
        let _ = write!(variables, "MIDGE_API={api}\0MIDGE_EVENT_KIND={kind}\0");
        let program = Program { command, input, variables: variables.as_bytes(), environment };
        let runs = &mut self.runs[job as usize];
        runs.task.start(&program, limits, now, poll, token)?;
        runs.kind = kind;
        Ok(())
    }

    fn log_failure(&mut self, now: Instant, job: Job, kind: &str, why: &dyn fmt::Display) {
        if job == Job::Publish {
            self.published.forget();
        }
        let advice = match (job, kind) {
            (Job::Leader, LOST_LEADER) => {
                "; midge lead -- CMD ends a job in time even if this program fails"
            }
            _ => "",
        };
        let program = (job.option(), self.command(job), kind);
        self.runs[job as usize].log.add(now, program, &format_args!("{why}{advice}"));
    }
}

/// Environment variables, each with a null byte at its end. The longest ones fit, so writing cannot fail.
type Variables = String<VARIABLES_BYTES>;

/// The variables for a program that is no hook.
fn variables_about<const N: usize>(node: &Node<N>) -> Variables {
    let (mut variables, status) = (Variables::new(), node.status());
    let _ = write!(
        variables,
        "MIDGE_EVENT_CLUSTER={}\0MIDGE_EVENT_ADDR={}\0MIDGE_EVENT_NAME={}\0",
        status.cluster, status.own.address, status.own.name
    );
    variables
}

struct CannotStart(Errno);

impl fmt::Display for CannotStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot start it: {}; trying again", Reason(self.0))
    }
}

/// The entry that the program of `--bootstrap-cmd` has printed, or why it has failed.
fn claim_answer<'a>(
    kind: &str,
    outcome: &'a Outcome,
    output: &'a [u8],
) -> Result<&'a str, &'a dyn fmt::Display> {
    match entry_in(&output[..outcome.written]) {
        _ if !outcome.what.is_empty() => Err(outcome),
        "" if kind == SWAP => Err(&"it printed no entry after a write"),
        entry => Ok(entry),
    }
}

/// The first line of the output, less a last word `replaces`.
fn entry_in(output: &[u8]) -> &str {
    let line = output.trim_ascii_start().split(|byte| *byte == b'\n').next().unwrap_or_default();
    let line = str::from_utf8(line.trim_ascii_end()).unwrap_or("?");
    line.strip_suffix(" replaces").unwrap_or(line).trim_ascii_end()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_is_the_first_line_without_blanks_and_the_word_replaces() {
        for (output, entry) in [
            (&b""[..], ""),
            (b" \n", ""),
            (b"\n ab v2-0 challenged \r\nmore\n\xff", "ab v2-0 challenged"),
            (b"ab  replaces\n", "ab"),
            (b"# no comment\n", "# no comment"),
            (b"ab\xff\n", "?"),
        ] {
            assert_eq!(entry_in(output), entry);
        }
    }
}
