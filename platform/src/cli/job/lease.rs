//! The lease of a job, as the agent on this host grants it.

use core::{fmt, mem};
use std::os::fd::BorrowedFd;

use midge::council::{JOB_TAG, JOB_TAG_DELAY, REQUEST_TIMEOUT};
use midge::{Duration, Instant};

use super::asker::{Asker, INTERVAL, SHORT_INTERVAL, Trouble, YEAR};
use super::leadership::Leadership;
use super::lock::Lock;
use crate::api::types::{Leader, Valid};
use crate::cli::call::Broken;
use crate::programs::job::{Answer, Lease};
use crate::sys::logger::complain;
use crate::sys::os;
use crate::sys::socket::SocketPath;

/// How often the request that holds the job's tag is checked, and sent again if it has ended.
const TAG_INTERVAL: Duration = Duration::from_millis(500);

/// While a request waits for a lock, the agent is asked at this interval whether a node leads.
const LEADER_INTERVAL: Duration = Duration::from_secs(2);

pub(super) enum Source {
    Leadership(Leadership),
    Lock(Lock),
}

pub(super) struct AgentLease {
    source: Source,
    /// Asks for the lease.
    main: Asker,
    /// Asks who leads, while a request waits for a lock, or while the command of a leader ends.
    side: Asker,
    /// Holds [`JOB_TAG`] by a request that stays open, so that the leadership moves to a node with a job.
    tag: Asker,
    trouble: Trouble,
    has_answered: bool,
    has_refused_tag: bool,
}

impl AgentLease {
    pub(super) fn new(path: SocketPath, source: Source) -> Self {
        let tag_at = match source {
            Source::Leadership(_) => os::now() + JOB_TAG_DELAY,
            Source::Lock(_) => Instant::FAR_FUTURE,
        };
        Self {
            source,
            main: Asker::new(path, Instant::ZERO),
            side: Asker::new(path, Instant::ZERO),
            tag: Asker::new(path, tag_at),
            trouble: Trouble::default(),
            has_answered: false,
            has_refused_tag: false,
        }
    }

    pub(super) const fn path(&self) -> &SocketPath {
        &self.main.path
    }

    /// Whether the agent has ever answered.
    pub(super) const fn has_answered(&self) -> bool {
        self.has_answered
    }

    pub(super) fn trouble(&self) -> &str {
        &self.trouble.0
    }

    pub(super) fn set_trouble(&mut self, why: &dyn fmt::Display) {
        self.trouble.set(why);
    }

    /// The next request is due at this instant, or earlier.
    pub(super) fn ask_by(&mut self, at: Instant) {
        self.main.next = self.main.next.min(at);
    }

    /// Stops asking for the lease, and gives it back. The next [`poll`](Lease::poll) asks anew.
    pub(super) fn withdraw(&mut self) {
        self.hide_job();
        self.release(false);
        self.forget();
    }

    /// The user waits for the lease until this instant.
    pub(super) const fn set_deadline(&mut self, deadline: Instant) {
        if let Source::Lock(lock) = &mut self.source {
            lock.deadline = deadline;
        }
    }

    /// The command must not start before this instant, even after [`Answer::Held`].
    pub(super) fn earliest_start(&self) -> Instant {
        match &self.source {
            Source::Leadership(leadership) => leadership.earliest_start(),
            Source::Lock(_) => Instant::ZERO,
        }
    }

    /// The command has waited for its start, and the machine may have been paused meanwhile. Returns `true` if the
    /// command needs another [`Answer::Held`].
    pub(super) fn confirm_again(&mut self) -> bool {
        let is_leadership = matches!(self.source, Source::Leadership(_));
        if is_leadership {
            self.forget();
        }
        is_leadership
    }

    /// Whether the last answer says that others hold the lock.
    pub(super) fn waits_for_lock(&self) -> bool {
        matches!(&self.source, Source::Lock(lock) if lock.is_waiting)
    }

    fn receive(&mut self, now: Instant) -> Result<Option<Answer>, Broken> {
        if !self.main.receive(now)? {
            return Ok(None);
        }
        self.has_answered = true;
        match &mut self.source {
            Source::Leadership(leadership) => {
                leadership.handle_answer(&mut self.main, &mut self.trouble, now)
            }
            Source::Lock(lock) => lock.handle_answer(&mut self.main, &mut self.trouble, now),
        }
    }

    fn exchange(&mut self, now: Instant) -> Result<Option<Answer>, Broken> {
        let answer = self.receive(now)?;
        if answer.is_none() && self.main.is_due(now) {
            match &mut self.source {
                Source::Leadership(leadership) => leadership.ask(&mut self.main)?,
                Source::Lock(lock) => lock.ask(&mut self.main, now)?,
            }
        }
        Ok(answer)
    }

    /// The request that waits for a lock gets no answer when the leader fails, or when the agent hangs.
    fn watch_leader(&mut self, now: Instant) -> Result<(), Broken> {
        if self.side.receive(now)?
            && let Ok(leader) = self.side.call.json::<Leader<'_>>()
        {
            self.trouble.set_if_any(leader.trouble);
        }
        if self.side.is_due(now) {
            self.side.send(format_args!("GET /v1/leader"), Duration::ZERO, LEADER_INTERVAL)?;
        }
        Ok(())
    }
}

impl Lease for AgentLease {
    fn poll(&mut self, now: Instant) -> Option<Answer> {
        let result = self.exchange(now);
        if let (Err(_), Source::Lock(lock)) = (result, &mut self.source) {
            // The quick answer to the next request shows that the agent works again.
            lock.is_waiting = false;
        }
        if !self.waits_for_lock() {
            if matches!(self.source, Source::Lock(_)) {
                self.side.call.close();
            }
        } else if let Err(broken) = self.watch_leader(now) {
            self.trouble.set(&broken);
        }
        result.unwrap_or_else(|broken| {
            self.trouble.set(&broken);
            match broken {
                _ if broken.is_no_agent() => Some(match &self.source {
                    Source::Lock(lock) if lock.may_resume(now) => Answer::AgentAway,
                    _ => Answer::NoAgent,
                }),
                Broken::Nonsense | Broken::TooLong if !self.has_answered => Some(Answer::Refused),
                _ => None,
            }
        })
    }

    fn poll_timeout(&self) -> Instant {
        let next = self.main.poll_timeout();
        if self.waits_for_lock() { next.min(self.side.poll_timeout()) } else { next }
    }

    fn source(&self) -> Option<BorrowedFd<'_>> {
        self.main.call.source()
    }

    fn show_job(&mut self, now: Instant) -> Instant {
        let tag = &mut self.tag;
        if now >= tag.next {
            // A busy agent may have the tag from other jobs.
            if tag.receive(now) == Ok(true)
                && matches!(tag.call.status, 400..500)
                && !mem::replace(&mut self.has_refused_tag, true)
            {
                complain(format_args!(
                    "the leadership does not move to this job: {}",
                    tag.call.error()
                ));
            }
            if tag.is_due(now) {
                // The main requests show whether the agent has ended.
                let _ = tag.send(
                    format_args!("POST /v1/tags?hold=1&set={JOB_TAG}"),
                    YEAR,
                    TAG_INTERVAL,
                );
            }
            tag.next = now + TAG_INTERVAL;
        }
        tag.next
    }

    fn hide_job(&mut self) {
        self.tag.call.close();
    }

    fn find_successor(&mut self, now: Instant) -> (bool, Instant) {
        let Source::Leadership(leadership) = &mut self.source else {
            return (false, Instant::FAR_FUTURE);
        };
        leadership.stop_renewing(&mut self.main);
        self.poll(now);
        let is_other = |leader: Leader<'_>| leader.valid == Valid::Yes && !leader.is_self;
        let is_found =
            self.side.receive(now) == Ok(true) && self.side.call.json().is_ok_and(is_other);
        if self.side.is_due(now) {
            // This request waits for other nodes, so it must not hold up the main ones, which show a disruption.
            let _ =
                self.side.send(format_args!("GET /v1/leader?confirm=1"), REQUEST_TIMEOUT, INTERVAL);
        }
        // Its answer does not wake the guard.
        (is_found, self.main.poll_timeout().min(now + SHORT_INTERVAL))
    }

    fn is_disrupted(&self) -> bool {
        matches!(&self.source, Source::Leadership(leadership) if leadership.is_disrupted)
    }

    /// The end of the command does not end the leadership of the node.
    fn release(&mut self, has_started: bool) {
        // The answer that grants a lock may have just come. If the request still waits, the agent drops it when the
        // connection closes.
        let _ = self.receive(os::now());
        if let Source::Lock(lock) = &self.source {
            lock.release(&mut self.main, has_started);
        }
    }

    fn forget(&mut self) {
        self.main.abandon();
        match &mut self.source {
            Source::Leadership(leadership) => leadership.forget(),
            Source::Lock(lock) => lock.forget(),
        }
    }
}
