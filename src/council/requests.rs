//! Requests of any member to the leader, and its answers.
//!
//! A node repeats its request until it has a final answer. Each copy names the version that its sender knows, and the
//! leader changes nothing for an outdated one. So a late copy undoes nothing, and the leader remembers no request.

use heapless::Vec;
use serde::{Deserialize, Serialize};

use super::announcement::Elected;
use super::kernel::{ChangeError, Kernel, Round};
use super::lease::Now;
use crate::address::Address;
use crate::limits::{OWN_REQUESTS, SERVED_REQUESTS};
use crate::record::constants::{Changes, Constants, PROMISE_MS_MAX};
use crate::record::term::{NOBODY, Term, Version};
use crate::time::{Duration, Instant};
use crate::wire::Token;

/// How long a node waits for the answer to a request. A change waits three times as long, because disks may be slow.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY: Duration = Duration::from_millis(100);

/// A request to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaderRequest {
    /// The leader confirms that it will lead for so long, after a quorum has acknowledged a new heartbeat.
    Confirm {
        /// At most [`CONFIRM_MS_MAX`](Self::CONFIRM_MS_MAX).
        for_ms: u32,
    },
    /// The leader transfers its leadership.
    Transfer {
        /// The node id of a voter; [`NOBODY`] = the best one.
        to: u64,
    },
    /// The leader changes these constants, and leaves the others as they are.
    Change(Changes),
}

impl LeaderRequest {
    /// The longest lease that constants allow.
    pub const CONFIRM_MS_MAX: u32 = PROMISE_MS_MAX;
}

/// One copy of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ask {
    /// The answer repeats it.
    pub token: Token,
    /// The newest version that the sender knows.
    pub version: Version,
    /// The request.
    pub request: LeaderRequest,
}

/// The leader's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answered {
    /// That of the request.
    pub token: Token,
    /// `Ok` = the leader has confirmed, has begun the transfer, or has committed the change.
    pub outcome: Result<(), ChangeError>,
    /// The leader's term.
    pub term: Term,
    /// The present constants.
    pub constants: Constants,
}

/// What has become of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The answer may still come, until this instant.
    Pending(Instant),
    /// The leader at this address has answered.
    Answered(Answered, Address),
    /// No leader has answered in time. One may have carried out the request.
    Unanswered,
}

#[derive(Clone, Copy, Debug)]
struct Open {
    token: Token,
    request: LeaderRequest,
    /// The leader that has got the first copy.
    first: Option<Elected>,
    deadline: Instant,
    /// `FAR_FUTURE` = no further copy is sent.
    retry_at: Instant,
    /// A copy has to be sent.
    is_due: bool,
    answer: Option<(Answered, Address)>,
    is_done: bool,
}

/// An answer that waits to be sent.
#[derive(Clone, Copy, Debug)]
struct Served {
    to: Address,
    token: Token,
    outcome: Result<(), ChangeError>,
    /// The term in which it was made.
    term: Term,
    /// It waits for the commit of this version, and for this round. The number is the client lease in milliseconds.
    commits: Version,
    confirms: Option<(Round, u32)>,
}

#[derive(Debug)]
pub(super) struct Requests {
    open: Vec<Open, OWN_REQUESTS>,
    served: Vec<Served, SERVED_REQUESTS>,
}

/// The side of the node that asks.
impl Requests {
    pub(super) const NONE: Self = Self { open: Vec::new(), served: Vec::new() };

    /// Returns whether there is room for the request.
    pub(super) fn start(&mut self, now: Instant, token: Token, request: LeaderRequest) -> bool {
        self.open.retain(|it| now < it.deadline + REQUEST_TIMEOUT);
        let factor = if matches!(request, LeaderRequest::Change(_)) { 3 } else { 1 };
        let deadline = now + REQUEST_TIMEOUT.times(factor);
        let open = Open {
            token,
            request,
            first: None,
            deadline,
            retry_at: now + RETRY,
            is_due: true,
            answer: None,
            is_done: false,
        };
        self.open.push(open).is_ok()
    }

    pub(super) fn cancel(&mut self, token: Token) {
        self.open.retain(|it| it.token != token);
    }

    /// Any reply but [`Reply::Pending`] ends the request.
    pub(super) fn reply(&mut self, now: Instant, token: Token) -> Reply {
        let Some(open) = self.open.iter().find(|it| it.token == token).copied() else {
            return Reply::Unanswered;
        };
        if !open.is_done && now < open.deadline {
            return Reply::Pending(open.deadline);
        }
        self.cancel(token);
        open.answer.map_or(Reply::Unanswered, |(answer, by)| Reply::Answered(answer, by))
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        self.open.iter().map(|it| it.retry_at).min().unwrap_or(Instant::FAR_FUTURE)
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        for open in self.open.iter_mut().filter(|it| now >= it.retry_at) {
            // The last copy needs time for its answer.
            let is_last = now + RETRY.times(5) >= open.deadline;
            (open.is_due, open.retry_at) =
                (true, if is_last { Instant::FAR_FUTURE } else { now + RETRY });
        }
    }

    /// The next copy that is due, and its receiver.
    pub(super) fn poll_ask(
        &mut self,
        kernel: &Kernel,
        now: Instant,
        leader: &dyn Fn() -> Option<Elected>,
    ) -> Option<(Address, Ask)> {
        for open in self.open.iter_mut().filter(|it| it.is_due && !it.is_done) {
            open.is_due = false;
            let Some(leader) = leader().filter(|_| now < open.deadline) else { continue };
            let first = *open.first.get_or_insert(leader);
            if open.request == (LeaderRequest::Transfer { to: NOBODY }) && leader.term > first.term
            {
                // Only the answer was lost. Another copy would begin another transfer.
                let constants = *kernel.constants();
                let token = open.token;
                open.finish(
                    Answered { token, outcome: Ok(()), term: first.term, constants },
                    first.address,
                );
                continue;
            }
            open.answer = None;
            let version = kernel.record().state.version;
            return Some((
                leader.address,
                Ask { token: open.token, version, request: open.request },
            ));
        }
        None
    }

    pub(super) fn handle_answer(&mut self, from: Address, answer: Answered) {
        let is_meant = |it: &&mut Open| it.token == answer.token && !it.is_done;
        match (self.open.iter_mut().find(is_meant), answer.outcome) {
            (Some(open), Err(ChangeError::Busy | ChangeError::NotReady)) => {
                open.answer = Some((answer, from));
            }
            (Some(open), _) => open.finish(answer, from),
            (None, _) => {}
        }
    }
}

impl Open {
    const fn finish(&mut self, answer: Answered, from: Address) {
        (self.answer, self.is_done, self.retry_at) =
            (Some((answer, from)), true, Instant::FAR_FUTURE);
    }
}

/// The side of the leader.
impl Requests {
    /// A node that does not lead stays silent.
    pub(super) fn handle_ask(&mut self, kernel: &mut Kernel, now: &Now, from: Address, ask: &Ask) {
        if kernel.lease(now).is_err() {
            return;
        }
        let version = kernel.record().state.version;
        let (mut commits, mut confirms) = (Version::ZERO, None);
        let outcome = match ask.request {
            LeaderRequest::Confirm { for_ms } => {
                confirms = kernel.confirm(now).map(|round| (round, for_ms));
                Ok(())
            }
            LeaderRequest::Transfer { to } if to == kernel.me().id => Ok(()),
            LeaderRequest::Transfer { .. } if ask.version.term != version.term => {
                Err(ChangeError::Busy)
            }
            LeaderRequest::Transfer { to } => kernel.transfer(now, to),
            LeaderRequest::Change(changes) => {
                let wanted = changes.apply_to(kernel.constants());
                let outcome = if wanted == *kernel.constants() {
                    Ok(())
                } else if ask.version == version {
                    kernel.change_constants(now, wanted)
                } else {
                    Err(ChangeError::Busy)
                };
                if outcome.is_ok() {
                    commits = kernel.record().state.version;
                }
                outcome
            }
        };
        if !self.served.iter().any(|it| (it.to, it.token) == (from, ask.token)) {
            if self.served.is_full() {
                self.served.remove(0);
            }
            let (token, term) = (ask.token, version.term);
            let _ = self.served.push(Served { to: from, token, outcome, term, commits, confirms });
        }
    }

    /// The next answer, and its receiver.
    pub(super) fn poll_answer(
        &mut self,
        kernel: &mut Kernel,
        now: &Now,
    ) -> Option<(Address, Answered)> {
        let term = kernel.record().term;
        self.served.retain(|it| it.term == term);
        let is_due = |it: &Served| {
            kernel.committed() >= it.commits
                && it.confirms.is_none_or(|(round, _)| kernel.is_confirmed(round))
        };
        let at = self.served.iter().position(is_due)?;
        let Served { to, token, outcome, confirms, .. } = self.served.remove(at);
        let outcome = confirms.map_or(outcome, |(_, for_ms)| {
            kernel.grant_client_lease(now, for_ms).map(drop).ok_or(ChangeError::NotLeader)
        });
        Some((to, Answered { token, outcome, term, constants: *kernel.constants() }))
    }
}
