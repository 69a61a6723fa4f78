//! Runs the programs of the options below, while the agent's loop goes on. At most four run at the same time: the
//! programs of `--on-leader`, `--join-cmd` and `--bootstrap-cmd`, and one of the others.
//!
//! - `--join-cmd` prints members through which this node can join. `join_command.rs` says when it runs.
//! - `--bootstrap-cmd` reads and writes the claim. `claim_command.rs` runs it.
//! - `--on-leader` and `--on-event`, the hooks, run for events.
//! - `--publish-cmd` runs on the leader, and gets the members that new nodes can join through.
//!
//! If a program fails, the output of its last successful run stays valid.

use core::fmt::{self, Write as _};

use midge::{Duration, Instant, Node};

use crate::api::events::{Events, Kind};
use crate::discovery::join_command::{JitterBits, JoinCommand};
use crate::discovery::seeds::{Seeds, Source, Spares};
use crate::http::TextBuffer;
use crate::programs::child::{
    self, CommandLine, INPUT_BYTES, Limits, Program, Task, next_ended, reap,
};
use crate::programs::claim_answers::ClaimAnswers;
use crate::programs::claim_command::{self, ClaimCommand};
use crate::programs::command_log::{CommandLog, Failure};
use crate::programs::hooks::HookQueue;
use crate::programs::publish::Published;
use crate::programs::variables::{VARIABLES_BYTES, write_for_command, write_for_event};
use crate::runtime::{PROGRAM, PROGRAM_TIME_LIMIT, Settings};
use crate::sys::os::{self, Reason, Strings};
use crate::sys::poll::Poll;
use crate::sys::socket::SocketPath;

/// How long all programs of `--on-leader` together may run after the node has left or stopped.
const FINAL_WAIT: Duration = Duration::from_secs(10);

/// A hook or a `--join-cmd` that writes more than this gets SIGTERM. The output of a hook is ignored.
const LONG_OUTPUT_BYTES: usize = 64 * 1024;

/// How much other programs may write.
const OUTPUT_BYTES: usize = 4_096;

/// Room for the output of programs.
#[derive(Debug)]
pub(crate) struct Outputs {
    seeds: [u8; LONG_OUTPUT_BYTES],
    /// The output of the other programs goes here, and overwrites itself.
    ignored: [u8; 512],
}

impl Outputs {
    pub(crate) const EMPTY: Self = Self { seeds: [0; _], ignored: [0; _] };

    const fn of(&mut self, place: usize) -> &mut [u8] {
        if place == SEEDS { &mut self.seeds } else { &mut self.ignored }
    }
}

/// The delay before the first run of `--join-cmd`, up to 2.1 s. It is random, so nodes that boot together run the
/// program at different times.
const FIRST_JITTER: JitterBits = 21;

/// The pause between two checks for changes to publish, up to 2.1 s. So one run of `--publish-cmd` can publish several
/// changes.
const PUBLISH_PAUSE: (Duration, JitterBits) = (Duration::ZERO, 21);

/// The pause after a failed start, and after a run of `--publish-cmd`.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// What the agent runs a program for. If several jobs of one [`Place`] are due, the first one in this list runs first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Job {
    Seeds,
    FoundingClaim,
    Publish,
    Leader,
    Event,
}

const JOBS: [Job; 5] = [Job::Seeds, Job::FoundingClaim, Job::Publish, Job::Leader, Job::Event];

impl Job {
    const fn option(self) -> &'static str {
        match self {
            Self::Seeds => "join-cmd",
            Self::FoundingClaim => "bootstrap-cmd",
            Self::Publish => "publish-cmd",
            Self::Leader => "on-leader",
            Self::Event => "on-event",
        }
    }

    const fn is_hook(self) -> bool {
        matches!(self, Self::Leader | Self::Event)
    }

    /// The index in [`Children::places`]; `None` for the job of [`ClaimCommand`].
    const fn place(self) -> Option<usize> {
        match self {
            Self::Leader => Some(LEADERSHIP),
            Self::Seeds => Some(SEEDS),
            Self::FoundingClaim => None,
            Self::Publish | Self::Event => Some(OTHERS),
        }
    }
}

/// Runs one program at a time. A slow program delays only others in the same place.
#[derive(Debug)]
struct Place {
    task: Task,
    /// The job of the program that started last, and its `MIDGE_EVENT_KIND`.
    job: Job,
    kind: &'static str,
    /// When the agent repeats a failed start; otherwise zero.
    retry_at: Instant,
}

impl Place {
    fn new(job: Job) -> Self {
        Self { task: Task::default(), job, kind: "start", retry_at: Instant::ZERO }
    }

    /// Whether the program that started last is that of `--on-leader`, for the event `lost_leader`.
    fn has_reported_loss(&self) -> bool {
        self.job == Job::Leader && self.kind == Kind::LostLeader.name()
    }

    /// `next_run` is when the next program is due, if the place is free.
    fn poll_timeout(&self, next_run: Instant) -> Instant {
        if self.task.is_busy() {
            self.task.poll_timeout()
        } else if self.retry_at > Instant::ZERO {
            self.retry_at
        } else {
            next_run
        }
    }
}

/// The place of `--on-leader`, which no other program may delay.
const LEADERSHIP: usize = 0;
/// The place of `--join-cmd`, for which a founder waits.
const SEEDS: usize = 1;
const OTHERS: usize = 2;
const PLACES: usize = 3;

#[derive(Debug)]
pub(crate) struct Children<'m> {
    /// The program of each job.
    commands: [Option<CommandLine>; JOBS.len()],
    /// The earliest time of the next run, for each job.
    not_before: [Instant; JOBS.len()],
    environment: Strings,
    /// Programs get this path, so that their `midge` commands ask this agent.
    api: SocketPath,
    places: [Place; PLACES],
    outputs: &'m mut Outputs,
    pub(crate) hooks: HookQueue,
    leader_hooks: HookQueue,
    published: Published,
    log: CommandLog,
    pub(crate) claim: ClaimCommand<'m>,
    join_command: JoinCommand,
    /// After the node has left or stopped, only `--on-leader` still runs, until this instant.
    ends_at: Option<Instant>,
}

impl<'m> Children<'m> {
    pub(crate) fn new(
        settings: &Settings,
        api: SocketPath,
        (outputs, claim): (&'m mut Outputs, &'m mut claim_command::Output),
    ) -> Self {
        let soon = with_jitter(os::now(), FIRST_JITTER);
        let mut children = Self {
            commands: settings.commands,
            not_before: [soon, Instant::ZERO, Instant::ZERO, Instant::ZERO, Instant::ZERO],
            environment: settings.environment,
            api,
            places: [Job::Leader, Job::Seeds, Job::Event].map(Place::new),
            outputs,
            hooks: HookQueue::new(false),
            leader_hooks: HookQueue::new(true),
            published: Published::new(settings.publish_interval),
            log: CommandLog::new(),
            claim: ClaimCommand::new(settings, api, claim),
            join_command: JoinCommand::NEW,
            ends_at: None,
        };
        // Reports missing programs before they are needed.
        for job in JOBS {
            let command = children.commands[job as usize];
            if let Some(what) =
                command.and_then(|at| child::check_command(at, settings.environment))
            {
                children.log_failure(os::now(), (job, "start"), (what, -1), &what);
            }
        }
        children
    }

    pub(crate) fn handle_output(&mut self, now: Instant) {
        self.claim.handle_output(now);
        for (at, place) in self.places.iter_mut().enumerate() {
            place.task.handle_output(now, self.outputs.of(at));
        }
    }

    /// Handles the programs that have ended. If the agent is process 1 of a container, it also reaps orphans, which
    /// earlier programs have started and left behind.
    pub(crate) fn handle_ends<const N: usize>(
        &mut self,
        now: Instant,
        (seeds, spares): (&mut Seeds, &mut Spares),
        node: &mut Node<N>,
        answers: &mut ClaimAnswers,
    ) {
        while let Some((pid, ended)) = next_ended() {
            self.claim.handle_end(now, (pid, ended), node, answers);
            let found = (0..PLACES).find_map(|at| {
                let task = &mut self.places[at].task;
                Some((at, task.handle_end(now, pid, ended, self.outputs.of(at))?))
            });
            reap(pid);
            let Some((at, outcome)) = found else { continue };
            let Place { job, kind, .. } = self.places[at];
            if job == Job::Publish {
                // Without this pause, a slow `--publish-cmd` that always fails would never let `--on-event` run.
                self.not_before[job as usize] = now + RETRY_PAUSE;
            }
            if !outcome.what.is_empty() {
                // The metrics of hooks count only the programs of `--on-event`.
                self.hooks.stats.failed += u64::from(job == Job::Event);
                self.republish_after_failure(job);
                self.log_failure(now, (job, kind), (outcome.what, outcome.number), &outcome);
            } else if job == Job::Seeds && self.ends_at.is_none() {
                let text = &self.outputs.seeds[..outcome.written];
                self.join_command.has_list |= spares.take_lines(seeds, Source::Command, text);
            }
        }
    }

    fn republish_after_failure(&mut self, job: Job) {
        if job == Job::Publish {
            self.published.forget();
        }
    }

    fn log_failure(
        &mut self,
        now: Instant,
        (job, kind): (Job, &'static str),
        mut failure: Failure,
        note: &dyn fmt::Display,
    ) {
        let command = self.commands[job as usize];
        let mut advice = "";
        if (job, kind) == (Job::Leader, Kind::LostLeader.name()) {
            // The log leaves out a failure that equals the last one. The advice makes this failure different from those
            // for other events, so that it is logged.
            advice = "; midge lead -- CMD ends a job in time even if this program fails";
            failure.0 = advice;
        }
        let note = format_args!("{note}{advice}");
        self.log.add(now, (job.option(), command, kind), failure, &note);
    }

    /// Enforces the limits of running programs, and starts the programs that are due.
    pub(crate) fn advance<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        seeks_founders: bool,
        events: &Events,
        poll: &Poll,
    ) {
        for at in 0..PLACES {
            let place = &mut self.places[at];
            place.task.handle_timeout(now);
            let has_time = self
                .ends_at
                .is_none_or(|until| at == LEADERSHIP && now < until && !place.has_reported_loss());
            if has_time && !place.task.is_busy() && now >= place.retry_at {
                place.retry_at = Instant::ZERO;
                self.start_next(at, now, node, seeks_founders, events, poll);
            }
        }
    }

    /// The program of a job, if the job has this place and its pause is over.
    fn due_command(&self, job: Job, at: usize, now: Instant) -> Option<CommandLine> {
        let is_due = job.place() == Some(at) && now >= self.not_before[job as usize];
        self.commands[job as usize].filter(|_| is_due)
    }

    fn start_next<const N: usize>(
        &mut self,
        at: usize,
        now: Instant,
        node: &Node<N>,
        seeks_founders: bool,
        events: &Events,
        poll: &Poll,
    ) {
        // In most rounds of the loop, no job is due. The buffers then need not be cleared.
        if JOBS.into_iter().all(|job| self.due_command(job, at, now).is_none()) {
            return;
        }
        let (mut variables, mut input) = ([0; VARIABLES_BYTES], [0; INPUT_BYTES]);
        let (mut variables, mut input) =
            (TextBuffer::new(&mut variables), TextBuffer::new(&mut input));
        let prepared = JOBS.into_iter().find_map(|job| {
            let command = self.due_command(job, at, now)?;
            let kind =
                self.prepare(job, now, node, seeks_founders, events, (&mut variables, &mut input))?;
            Some((job, command, kind))
        });
        let Some((job, command, kind)) = prepared else { return };
        let environment = self.environment;
        let (input, variables) = (input.written(), variables.written());
        let program = Program { command, input, variables, environment };
        let output_bytes =
            if job.is_hook() || job == Job::Seeds { LONG_OUTPUT_BYTES } else { OUTPUT_BYTES };
        let limits = Limits { time: PROGRAM_TIME_LIMIT, output_bytes };
        let place = &mut self.places[at];
        let started = place.task.start(&program, limits, now, poll, PROGRAM);
        if started.is_ok() {
            (place.job, place.kind) = (job, kind);
        }
        if let Err(error) = started {
            // A hook gets the same event again.
            place.retry_at = now + RETRY_PAUSE;
            self.not_before[job as usize] = place.retry_at;
            self.republish_after_failure(job);
            let reason = Reason(error);
            let note = format_args!("cannot start it: {reason}; trying again");
            self.log_failure(now, (job, kind), ("start", error as i32), &note);
        } else if job == Job::Event {
            self.hooks.mark_started();
        } else if job == Job::Leader {
            self.leader_hooks.mark_started();
        }
    }

    /// Writes the variables and the input for the program of a job. Returns the kind of event; `None` if the job has
    /// nothing to do.
    fn prepare<const N: usize>(
        &mut self,
        job: Job,
        now: Instant,
        node: &Node<N>,
        seeks_founders: bool,
        events: &Events,
        (variables, input): (&mut TextBuffer<'_>, &mut TextBuffer<'_>),
    ) -> Option<&'static str> {
        let hooks = match job {
            Job::Event => &mut self.hooks,
            Job::Leader => &mut self.leader_hooks,
            _ => {
                let (is_needed, kind, (pause, jitter)) = match job {
                    Job::Seeds => {
                        let (is_needed, pause) = self.join_command.plan(now, node, seeks_founders);
                        (is_needed, "seeds", pause)
                    }
                    _ => (self.published.update(now, node, input), "publish", PUBLISH_PAUSE),
                };
                self.not_before[job as usize] = with_jitter(now + pause, jitter);
                if is_needed {
                    write_for_command(node, kind, self.api, variables);
                    // Writing to a text buffer cannot fail.
                    let _ = write!(variables, "MIDGE_EVENT_ID={:016x}\0", node.record().node);
                }
                return is_needed.then_some(kind);
            }
        };
        let record = hooks.next(now, events)?;
        write_for_event(events, record, self.api, variables);
        events.json(record, input);
        input.push(b"\n");
        Some(record.kind.name())
    }

    /// When [`advance`](Self::advance) is due. Hooks need no timer, because each event starts a round of the loop.
    /// `--publish-cmd` can wait for the next round.
    pub(crate) fn poll_timeout(&self) -> Instant {
        let due = |(job, at): (Job, usize)| {
            let has_timer = !job.is_hook() && self.commands[job as usize].is_some();
            let may_run = has_timer && self.ends_at.is_none();
            let next_run =
                if may_run { self.not_before[job as usize] } else { Instant::FAR_FUTURE };
            self.places[at].poll_timeout(next_run)
        };
        let jobs = [(Job::Leader, LEADERSHIP), (Job::Seeds, SEEDS), (Job::Event, OTHERS)];
        jobs.into_iter().map(due).fold(self.claim.task.poll_timeout(), Instant::min)
    }

    /// Ends all programs except that of `--on-leader`, which may still have to report the end of the leadership.
    /// Returns whether the agent still has to wait for a program.
    pub(crate) fn stop(&mut self, now: Instant, events: &Events) -> bool {
        let until = *self.ends_at.get_or_insert(now + FINAL_WAIT);
        self.claim.abandon();
        let [leadership, others @ ..] = &mut self.places;
        for place in &mut *others {
            place.task.end(now, "");
            place.retry_at = Instant::ZERO;
        }
        let waiting = self.commands[Job::Leader as usize]
            .filter(|_| !leadership.has_reported_loss())
            .and_then(|_| self.leader_hooks.next(now, events))
            .map(|record| record.kind.name());
        // If a program still has to start for the newest event, the one that runs for an earlier event gets only half
        // of the time.
        let limit = if waiting.is_some() { until - FINAL_WAIT.scale(1, 2) } else { until };
        leadership.task.limit(limit);
        if leadership.task.may_still_run() || others.iter().any(|it| it.task.may_still_run()) {
            return true;
        }
        let Some(kind) = waiting else { return false };
        if now >= until {
            let what = "the agent ends before this program could run";
            self.log_failure(now, (Job::Leader, kind), (what, -1), &what);
            return false;
        }
        // The next round of the loop starts the program that waits.
        leadership.retry_at = leadership.retry_at.max(now);
        true
    }
}

fn with_jitter(time: Instant, bits: JitterBits) -> Instant {
    time + Duration::from_micros(os::random_or_time() & ((1 << bits) - 1))
}
