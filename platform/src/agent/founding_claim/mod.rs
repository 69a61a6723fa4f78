//! The founding claim: an entry in a store that all nodes share. It names the one node that may found the cluster. The
//! agent reads and writes the entry through the program of `--bootstrap-cmd`. [`claim_entry`](super::claim_entry) has
//! its format, and [`known_claim`](super::known_claim) what an entry means for the council of this node.

mod doubts;
mod fallback;
mod giving_back;
mod run;
#[cfg(test)]
mod tests;

use log::Level;
use midge::council::{ClaimMark, Constants};
use midge::{Duration, Instant, Node};

use self::doubts::Doubts;
use self::fallback::Fallbacks;
use self::giving_back::{Step, may_give_back};
use self::run::{END, FOUND, RESTORE};
pub(super) use self::run::{Run, RunResult};
use super::PROGRAM_TIME_LIMIT;
use super::claim_entry::{Entry, NO_ENTRY};
use super::known_claim::{KnownClaim, Occasion, Standing};
use crate::logger::say;

/// The log tells of a forgotten council when the disk has stored that, or after this time.
const STORING_TIME: Duration = Duration::from_secs(10);

/// A node founds a council only right after a run of the program that has taken this long at most, or twice as long as
/// the run before, up to the [`PROGRAM_TIME_LIMIT`]. An operator may have removed the claim during a longer one,
/// because the node seemed lost.
const PROMPT_RUN: Duration = Duration::from_secs(5);

/// How soon that has to be.
const FOUNDING_TIME: Duration = Duration::from_secs(1);

/// A store may apply a write for this long after the program has given up on it.
const LATE_WRITE_TIME: Duration = Duration::from_secs(15);

/// If the program has failed this many times, a member leaves with an unused claim, because the last node may be
/// waiting for it. That node, and one that may be the founder, try until their time is over.
const ATTEMPTS: u8 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Due {
    No,
    /// Not yet. The agent calls [`due`](FoundingClaim::due) again in a second.
    Soon,
    Now(Run),
}

pub(super) struct FoundingClaim {
    /// Whether the agent has the option `--bootstrap-cmd`.
    pub(super) is_used: bool,
    pub(super) known: KnownClaim,
    /// The result of the last run, until [`advance`](Self::advance) handles it.
    result: Option<RunResult>,
    step: Step,
    /// The last run of the program has failed.
    has_failed: bool,
    /// This node has left as the last one, or is about to, without giving the claim back.
    pub(super) is_kept: bool,
    /// The program has started to write the id of this node, perhaps before a restart, and has not succeeded since. So
    /// the entry may name this node. This is also set after a restart of a last node, whose claim may still be there.
    pub(super) has_begun: bool,
    /// When the program has last started to write that id; zero if that was before a restart.
    pub(super) begun_at: Instant,
    /// Until when the store may apply a failed write of that id.
    may_write_until: Instant,
    /// This node is leaving, and knows of no council.
    leaves_as_founder: bool,
    /// Since when this node has known a council, or has heard of one from a member that remembers it, but no leader.
    leaderless_since: Option<Instant>,
    /// An inquiry has asked this node for the claim, and the program has not read it since.
    is_unread: bool,
    /// That inquiry is still open, so an elected node may be waiting.
    is_awaited: bool,
    fallbacks: Fallbacks,
    /// When the last successful run of the program has started.
    read_at: Instant,
    /// How long that run has taken.
    run_time: Duration,
    /// It has found another entry than the run before it.
    has_changed: bool,
    /// Until when this node may found a council because of that run.
    may_found_until: Instant,
    /// This node is leaving, and first gives its unused claim to its council.
    is_giving: bool,
    /// How often the program has failed since this node began to shut down.
    failures_at_shutdown: u8,
    /// Since when each reading has shown a removal, and this node has known a leader.
    removal_since: Option<Instant>,
    /// When the last member has joined.
    pub(super) joined_at: Instant,
    /// The last value of [`needs_confirmation`](Self::needs_confirmation).
    is_unconfirmed: bool,
    /// This node has ended its council, and offers its new id for no claim.
    pub(super) has_ended: bool,
    /// The node had a council when [`advance`](Self::advance) last ran.
    has_council: bool,
    /// It doubted the end of that council then.
    doubts_end: bool,
    /// The node has forgotten its council, and has not logged that yet.
    logs_end_by: Option<Instant>,
    doubts: Doubts,
    /// When a node last began to wait for a reading: see [`Node::is_asked_for_claim`].
    asked_at: Instant,
    /// That node may be about to forget the council.
    is_doubted: bool,
    /// The node has warned that it votes without `--bootstrap-cmd`.
    has_warned: bool,
    /// The node has warned that the program does not replace an outdated claim.
    has_warned_of_outdated: bool,
    /// The node has warned that nothing shows which cluster the claim belongs to.
    has_warned_of_unrenewed: bool,
}

impl FoundingClaim {
    pub(super) const fn new(is_used: bool) -> Self {
        Self {
            is_used,
            known: KnownClaim::NONE,
            result: None,
            step: Step::None,
            has_failed: false,
            is_kept: false,
            has_begun: false,
            begun_at: Instant::ZERO,
            may_write_until: Instant::ZERO,
            leaves_as_founder: false,
            leaderless_since: None,
            is_unread: false,
            is_awaited: false,
            fallbacks: Fallbacks::NONE,
            read_at: Instant::ZERO,
            run_time: Duration::ZERO,
            has_changed: false,
            may_found_until: Instant::ZERO,
            is_giving: false,
            failures_at_shutdown: 0,
            removal_since: None,
            joined_at: Instant::ZERO,
            is_unconfirmed: false,
            has_ended: false,
            has_council: false,
            doubts_end: false,
            logs_end_by: None,
            doubts: Doubts { lacks_leader: false, hears_other: false, is_asked: false },
            asked_at: Instant::ZERO,
            is_doubted: false,
            has_warned: false,
            has_warned_of_outdated: false,
            has_warned_of_unrenewed: false,
        }
    }

    /// Whether this node is giving the claim back, or has to read it before it leads or leaves.
    pub(super) fn is_urgent(&self) -> bool {
        self.is_awaited
            || self.is_doubted
            || self.is_giving
            || self.leaves_as_founder && self.has_open_write()
            || matches!(self.step, Step::Read | Step::End | Step::Replace)
    }

    /// A run that may write the id of this node has ended without an answer: it has failed, or the agent has restarted.
    pub(super) fn note_lost_write(&mut self, now: Instant) {
        self.may_write_until = now + LATE_WRITE_TIME;
    }

    /// Whether the entry may name this node, now or soon, although the last reading did not.
    fn has_open_write(&self) -> bool {
        self.has_begun || self.known.entry.founder == 0 && self.read_at < self.may_write_until
    }

    /// Whether an inquiry needs a later reading than the run of this `kind` that has `started_at` this instant.
    pub(super) fn needs_later_run<const N: usize>(
        &self,
        kind: &str,
        started_at: Instant,
        node: &Node<N>,
    ) -> bool {
        let is_too_early = node.inquires_since().is_some_and(|since| started_at < since);
        is_too_early && self.is_awaited && self.step == Step::None && !Run::founds(kind)
    }

    /// Whether the answer of a run that has `started_at` this instant would be news, although a later run has begun. It
    /// must not count as the answer of a later write.
    pub(super) fn can_use_earlier_run(&self, started_at: Instant) -> bool {
        let has_later_answer =
            self.read_at >= started_at || self.result.is_some_and(|it| it.answer.is_ok());
        let fits_step =
            self.step == Step::None || self.step == Step::Read && self.is_fallback(started_at);
        !has_later_answer && fits_step && started_at > self.begun_at
    }

    /// Whether this node may have a vote in a council that has had no leader for long. That council may have ended, so
    /// the node reads the claim even while it leaves.
    pub(super) fn waits_as_voter<const N: usize>(&self, node: &Node<N>) -> bool {
        self.doubts.lacks_leader && node.council().may_be_voter()
    }

    /// Whether this node still has to read the claim, although no elected node waits for that.
    pub(super) fn is_outstanding(&self) -> bool {
        (self.is_unread || self.is_unconfirmed) && !self.is_urgent()
    }

    /// Whether the holder of a new claim would wait until this node has read that claim.
    pub(super) fn may_delay_founder<const N: usize>(&self, node: &Node<N>) -> bool {
        self.doubts.lacks_leader && node.knows_council() && !node.has_origin_of_claim()
    }

    /// Whether the program has just found that the claim names the node with this id.
    pub(super) fn lets_found(&self, now: Instant, id: u64) -> bool {
        self.known.entry.founder == id && now < self.may_found_until
    }

    /// Keeps the `result` for [`advance`](Self::advance). Of two runs that overlap, either may have read the store
    /// last. So if the first answer was news, a different second one counts only if it shows a later generation.
    /// Otherwise a new run decides.
    pub(super) fn set_result(&mut self, result: RunResult) {
        self.fallbacks.note_result(&result);
        let waiting = self.result.and_then(|it| it.answer.ok()).map(|it| it.entry);
        let has_news = self.has_changed && self.overlaps_last_run(result.started_at);
        let other =
            waiting.filter(|it| *it != self.known.entry).or(has_news.then_some(self.known.entry));
        let counts = match result.answer {
            Ok(answer) => other.is_none_or(|it| answer.entry == it || answer.entry.follows(it)),
            Err(()) => waiting.is_none(),
        };
        if counts {
            self.result = Some(result);
        }
    }

    /// Whether a run has lasted for over a second more than the last successful one.
    pub(super) fn is_overdue(&self, now: Instant, started_at: Instant) -> bool {
        now.since(started_at) > self.run_time + Duration::from_secs(1)
    }

    /// Whether the last successful run was still going on when a run has `started_at` this instant.
    fn overlaps_last_run(&self, started_at: Instant) -> bool {
        started_at < self.read_at + self.run_time
    }

    /// Returns whether the program has to run, and what it has to do. `constants` are those of the council that this
    /// node would found.
    pub(super) fn due<const N: usize>(
        &self,
        now: Instant,
        node: &Node<N>,
        needs_founder: bool,
        constants: &Constants,
    ) -> Due {
        let ended = node.council().ended();
        // Once the claim names this node, all other nodes wait for it. So this node must first be able to lead, and its
        // disk must have stored its id, which the node needs again after a crash. If its last council has ended, the
        // node also waits until the last client lease is over.
        let is_ready = node.is_fit_to_found(now, constants)
            && (ended.is_none() || node.ended_council(now).is_some());
        // A member may remember a council that needs the claim. Somebody may have removed its claim, and then its next
        // leader makes a new one. If it gets no leader, it is lost.
        let is_remembered = node.remembering_member().is_some();
        let may_write = !is_remembered || self.lacks_leader(now, node);
        let is_named = self.known.entry.founder == node.status().own.id;
        match self.step {
            // `advance` has to handle the last result first, because it may change what is due.
            _ if self.result.is_some() => Due::Soon,
            Step::Read => Due::Now(Run::READ),
            Step::Replace if !may_give_back(node) => Due::No,
            Step::Replace => {
                let new_entry = Some(Entry { founder: 0, ended });
                Due::Now(Run { kind: END, new_entry, replaces: self.known.entry })
            }
            // The mark of a generation has to wait for the first commit there.
            Step::None if self.is_awaited && self.known.awaits_commit(node.council()) => Due::Soon,
            Step::None
                if self.is_awaited
                    || self.is_giving
                    || (self.is_unread || self.is_unconfirmed) && !node.is_shutting_down() =>
            {
                // Without a claim, a new node that reaches nobody would found a second cluster.
                let may_restore = self.is_giving || node.may_restore_claim(now);
                Due::Now(match self.known.restoration(node).filter(|_| may_restore) {
                    Some((entry, replaces)) => {
                        Run { kind: RESTORE, new_entry: Some(entry), replaces }
                    }
                    None => Run::CHECK,
                })
            }
            Step::None
                if self.leaves_as_founder
                    && (self.has_open_write() || needs_founder && is_named) =>
            {
                Due::Now(Run::CHECK)
            }
            Step::None if self.waits_as_voter(node) => Due::Now(Run::CHECK),
            Step::None if node.is_shutting_down() => Due::No,
            Step::None if needs_founder && !is_ready => Due::Soon,
            Step::None if needs_founder && !may_write => Due::Now(Run::CHECK),
            Step::None if needs_founder => {
                // If the last council of this node has ended, an operator may have recovered it by force without this
                // node. Then a member may remember the recovered council, which needs the present claim.
                let may_replace = !is_remembered
                    && self.known.may_be_replaced(ended)
                    && node.knows_possible_voter();
                let replaces = if may_replace { self.known.entry } else { NO_ENTRY };
                // No claim names an inferred end. Nodes that return later still need the last one.
                let told = ended.filter(|ended| !ended.is_inferred()).or(replaces.ended);
                let new_entry = Some(Entry { founder: node.status().own.id, ended: told });
                Due::Now(Run { kind: FOUND, new_entry, replaces })
            }
            Step::None if self.doubts != Doubts::default() => Due::Now(Run::CHECK),
            Step::None => Due::No,
            Step::End | Step::Done => Due::No,
        }
    }

    /// Handles the result of the last run, and takes the next [`Step`]. Returns whether the program has to run again at
    /// once. `council_since` is when this node learned of its present council.
    pub(super) fn advance<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        council_since: Instant,
    ) -> bool {
        self.known.exchange_predecessor(node);
        self.known.exchange_first_founder(node);
        if !self.is_used {
            self.log_end(now, node);
            self.warn_of_missing_command(node);
            return false;
        }
        self.known.note_council(node.council());
        let was_lost = self.known.former_voters.is_council_lost();
        self.known.former_voters.update(now, node);
        let is_newly_lost = self.known.former_voters.is_council_lost() && !was_lost;
        let remembers = node.has_heard_of_council();
        let is_leaderless = remembers && !node.may_have_leader(now);
        self.leaderless_since = is_leaderless.then(|| self.leaderless_since.unwrap_or(now));
        let (before, was_outdated) =
            ((self.step, self.known.entry), self.known.standing == Standing::Outdated);
        self.judge_fallback(now, node);
        self.await_write(now, node);
        let is_discarded = self.result.take_if(|it| it.needs_repeating(node)).is_some();
        let result = self.result.take();
        let is_too_early =
            result.is_some_and(|it| it.answer.is_ok() && it.started_at < council_since);
        match &result {
            None => {}
            Some(RunResult { answer: Ok(answer), started_at, kind }) => {
                (self.has_failed, self.has_begun) = (false, false);
                let occasion = self.occasion(kind, *started_at, council_since);
                self.note_run(now, *started_at);
                self.has_changed = answer.entry != self.known.entry;
                // A program that started before this node learned of its council may have read an older claim.
                let occasion = (self.read_at >= council_since).then_some(occasion);
                self.note_claim(now, node, answer.entry, kind, occasion);
            }
            Some(RunResult { kind, .. }) => {
                self.has_failed = true;
                if Run::founds(kind) {
                    self.note_lost_write(now);
                }
                self.known.note_failure(node.council());
                node.fail_end_check();
            }
        }
        self.log_end(now, node);
        self.warn_of_outdated_claim();
        if result.is_some() {
            self.warn_of_unrenewed_claim(node, council_since);
        }
        let answer = result.map(|it| it.answer);
        let is_late = answer.is_some_and(|it| {
            it.is_ok_and(|it| it.entry.founder == node.status().own.id)
                && now >= self.may_found_until
        });
        let gives_next = self.update_giving(node, answer.map(|it| it.is_ok()));
        let begins_repair = self.known.standing == Standing::Outdated && !was_outdated;
        let has_new_doubts = self.update_doubts(now, node, council_since);
        let leaves = node.may_leave_as_founder();
        let was_leaving = core::mem::replace(&mut self.leaves_as_founder, leaves);
        let begins_to_leave = leaves && !was_leaving;
        if begins_to_leave {
            self.has_failed = false;
        }
        let is_marked_late = self.is_marked_late(node, before.1);
        self.take_step(now, node, result, is_marked_late);
        let may_found =
            self.step == Step::None && self.known.may_be_replaced(node.council().ended());
        has_new_doubts
            || is_discarded
            || begins_repair
            || begins_to_leave
            || before.0 != self.step && matches!(self.step, Step::Read | Step::Replace)
            || before.1 != self.known.entry && may_found
            || is_newly_lost
            || is_marked_late
            || is_late && !node.knows_council()
            || gives_next
            || is_too_early && self.is_awaited
    }

    /// The run that began at `started_at` has just succeeded.
    fn note_run(&mut self, now: Instant, started_at: Instant) {
        let run_time = now.since(started_at);
        let is_prompt = run_time <= self.run_time.times(2).clamp(PROMPT_RUN, PROGRAM_TIME_LIMIT);
        self.may_found_until = if is_prompt { now + FOUNDING_TIME } else { Instant::ZERO };
        (self.read_at, self.run_time) = (started_at, run_time);
    }

    /// The council would end at its next outage if this node left with an unused claim. `has_succeeded` tells of a run
    /// that has just ended. Returns whether the program has to run at once.
    fn update_giving<const N: usize>(
        &mut self,
        node: &mut Node<N>,
        has_succeeded: Option<bool>,
    ) -> bool {
        let is_shutting_down = node.is_shutting_down();
        if is_shutting_down && has_succeeded == Some(false) {
            self.failures_at_shutdown = self.failures_at_shutdown.saturating_add(1);
        }
        let holds = self.failures_at_shutdown < ATTEMPTS
            && self.known.may_be_unused(node.council(), !self.has_begun);
        // The node has to know this before its shutdown begins.
        node.set_holds_unused_claim(holds);
        let is_giving = holds && is_shutting_down;
        let was_giving = core::mem::replace(&mut self.is_giving, is_giving);
        is_giving && (!was_giving || has_succeeded == Some(true))
    }

    /// Why the run of this `kind` has `started_at` this instant.
    fn occasion(&self, kind: &str, started_at: Instant, council_since: Instant) -> Occasion {
        // A run that has begun beside the last one has not tried to replace the entry which that one has read.
        let knew_entry = !self.overlaps_last_run(started_at);
        let has_doubts = self.is_unread || self.doubts != Doubts::default();
        match kind {
            RESTORE if self.known.standing == Standing::Outdated && knew_entry => Occasion::Repair,
            RESTORE if !has_doubts && self.read_at < council_since => Occasion::FirstReading,
            RESTORE if !has_doubts => Occasion::Precaution,
            _ => Occasion::Doubt,
        }
    }

    /// Handles the `entry` that the program has read in a run of this `kind`.
    fn note_claim<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        entry: Entry,
        kind: &str,
        occasion: Option<Occasion>,
    ) {
        node.note_claim_read_at(self.read_at);
        self.removal_since =
            ClaimMark::shows_removal(entry.founder).then(|| self.removal_since.unwrap_or(now));
        self.known.handle_entry(now, node, entry, occasion);
        if occasion.is_some() {
            self.known.note_next_founder(now, node);
        }
        if occasion.is_some() && self.doubts.lacks_leader {
            self.known.give_up_leaderless(now, node);
        }
        let is_done = match self.known.standing {
            // The node has learned of its council during the run, and has not compared the entry with it.
            _ if occasion.is_none() && node.council().claimant().is_some() => false,
            // The node has not tried to make the claim again, so its absence shows no end.
            _ if entry == NO_ENTRY && kind != RESTORE && node.council().claimant().is_some() => {
                false
            }
            Standing::Fitting | Standing::Unrepaired => true,
            // Any new node could take this claim, so an elected node waits until it has replaced it.
            Standing::Outdated => false,
            // An elected node waits for as long as it can, because it may soon hear of the other council.
            Standing::Foreign | Standing::Replaced => !self.is_awaited,
        };
        if is_done && occasion.is_some() && node.council().holds_claim(entry.founder) {
            node.dismiss_told_end(now);
        }
        // Only a program that started during the inquiry knows whether the council had ended by then.
        if is_done && node.end_check_since().is_some_and(|since| self.read_at >= since) {
            node.pass_end_check(now);
            (self.is_unread, self.is_awaited) = (false, false);
        }
    }

    /// Logs that the node has forgotten a council that another node has ended. It may have read that in the claim, or
    /// have heard it from a member. Also logs when it begins to doubt such news.
    fn log_end<const N: usize>(&mut self, now: Instant, node: &Node<N>) {
        let doubts_end = node.past().doubts_end;
        if !core::mem::replace(&mut self.doubts_end, doubts_end) && doubts_end {
            let note = "a member has said that the cluster of this node has ended. This node does not lead until a node with --bootstrap-cmd has read the claim";
            say(Level::Warn, format_args!("former_cluster=doubted note=\"{note}\""));
        }
        let had_council =
            core::mem::replace(&mut self.has_council, node.council().claimant().is_some());
        if had_council && node.council().ended().is_some() && self.step == Step::None {
            self.logs_end_by = Some(now + STORING_TIME);
        }
        // Until the disk has the end, a power cut would bring the council back. A node that has left cannot wait.
        let is_due = node.poll_persist().is_none() || node.has_left();
        if self.logs_end_by.take_if(|by| is_due || now >= *by).is_some() {
            let note = "the founding claim, or a member that has read it, says that the cluster of this node has ended or was replaced, so the node forgets it";
            say(Level::Info, format_args!("former_cluster=ended note=\"{note}\""));
        }
    }
}
