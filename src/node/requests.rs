//! How this node sends a program's requests to the leader. The leader's side is in `council::answers`.

use heapless::Vec;

use super::announcements::Announcements;
use super::protocols::Protocols;
use crate::address::Address;
pub use crate::council::{Answered, Changes, LeaderRequest, Outcome};
use crate::council::{Constants, DISK_CHECK_TIME, SentRequest, Version, VersionedAnswer, Work};
use crate::limits::OWN_REQUESTS;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, Token, leader};

/// A request without an answer is repeated at this interval, until the timeout.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// How long a node waits for the leader's answer. A change of constants has this time twice: to read and to write them.
/// If its version has become outdated in between, it has this time once more.
pub const TIMEOUT: Duration = Duration::from_secs(3);

/// While the leader waits for slow disks, a node repeats a request for a transfer this many times.
const TRANSFER_REPEATS: u8 = 9;

/// How long an answer is kept for the program after the timeout.
const ANSWER_LIFETIME: Duration = Duration::from_secs(2);

/// What has become of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// There is no answer yet. The node waits for one until this instant.
    Pending(Instant),
    /// The answer of the leader, and the leader's address.
    Answered(Answered, Address),
    /// No leader has answered.
    Unanswered,
}

/// What a program wants of the leader.
#[derive(Clone, Copy, Debug)]
pub(super) enum Request {
    /// A request with one step.
    Once(LeaderRequest),
    /// The node reads the council's constants, changes some, and writes them. If they have changed in between, or another
    /// leader was elected, the node tries again.
    Change {
        changes: Changes,
        /// The constants that were read last, and their version; `None` = not read yet.
        from: Option<(Constants, Version)>,
    },
}

impl Request {
    fn next_step(&self) -> SentRequest {
        match *self {
            Self::Once(kind) => SentRequest { kind, read: None },
            // Every answer contains the constants, so a confirmation is enough to read them.
            Self::Change { from: None, .. } => SentRequest {
                kind: LeaderRequest::Confirm { for_ms: 0 },
                read: Some(Version::ZERO),
            },
            Self::Change { changes, from: Some((from, version)) } => SentRequest {
                kind: LeaderRequest::Change(changes.apply_to(&from)),
                read: Some(version),
            },
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct OpenRequest {
    /// The program passes this token to [`Node::reply`](crate::Node::reply) to get the answer.
    handle: Token,
    /// The leader recognises a repeated step by this token. Each step has its own.
    token: Token,
    request: Request,
    timeout_at: Instant,
    retry_at: Instant,
    /// How far the current step has got, if this node itself leads.
    work: Option<Work>,
    /// The answer for the program. While the request is not done, this is `None` or an answer [`Outcome::Busy`], which
    /// the program gets at the timeout.
    answer: Option<(Answered, Address)>,
    is_done: bool,
    /// How many times the request has begun anew: see [`TIMEOUT`] and [`TRANSFER_REPEATS`].
    repeats: u8,
}

impl OpenRequest {
    /// Handles an answer of the leader. `fresh` is the token of the next step, if there is one.
    fn handle_answer(
        &mut self,
        now: Instant,
        versioned: VersionedAnswer,
        by: Address,
        fresh: Token,
    ) {
        let VersionedAnswer { answer, version } = versioned;
        self.work = None;
        self.answer = None;
        // The request stays open: some node may lead soon.
        if answer.outcome == Outcome::NotLeader {
            return;
        }
        let is_transfer = matches!(self.request, Request::Once(LeaderRequest::Transfer { .. }));
        let has_waited = now + TIMEOUT >= self.timeout_at + DISK_CHECK_TIME;
        if is_transfer
            && answer.outcome == Outcome::Busy
            && has_waited
            && self.repeats < TRANSFER_REPEATS
        {
            self.repeats += 1;
            (self.token, self.retry_at, self.timeout_at) = (fresh, now, now + TIMEOUT);
            return;
        }
        let Request::Change { changes, from } = &mut self.request else {
            (self.answer, self.is_done) = (Some((answer, by)), true);
            return;
        };
        let current = answer.constants;
        let wanted = changes.apply_to(&current);
        let has_to_write = from.is_none() || answer.outcome == Outcome::Busy;
        if has_to_write && wanted.are_valid() {
            // If the answer is `Busy` although there is no newer version, the leader cannot make a change at the
            // moment. So the next step waits.
            let waits = *from == Some((current, version));
            let is_first_write = from.replace((current, version)).is_none();
            let begins_anew = !is_first_write && !waits && self.repeats == 0;
            self.repeats += u8::from(begins_anew);
            if is_first_write || begins_anew {
                self.timeout_at = now + TIMEOUT;
            }
            self.token = fresh;
            if answer.outcome == Outcome::Busy {
                self.answer = Some((answer, by));
            }
            self.retry_at = if waits { now + RETRY_INTERVAL } else { now };
            return;
        }
        let (outcome, constants) = match answer.outcome {
            // With the wanted changes, the constants would be invalid.
            _ if has_to_write => (Outcome::Constants, current),
            // A leader of the first release takes what was sent, whatever constants it had before.
            Outcome::Done => {
                (Outcome::Done, from.map_or(wanted, |(read, _)| changes.apply_to(&read)))
            }
            outcome => (outcome, current),
        };
        self.answer = Some((Answered { outcome, constants, ..answer }, by));
        self.is_done = true;
    }

    /// Carries out the current step if this node leads. Returns whether there is an answer; `None` = nothing to do.
    fn run_as_leader<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        announcements: &Announcements,
        now: Instant,
    ) -> Option<bool> {
        let is_due = now >= self.retry_at || self.work.is_some();
        if self.is_done || now >= self.timeout_at || !is_due {
            return None;
        }
        let me = protocols.own_address();
        let clocks = protocols.clocks(now);
        let work = match self.work {
            Some(work) => work,
            None => {
                announcements.known_leader(protocols, now).filter(|(leader, _)| *leader == me)?;
                Work::begin(&mut protocols.council, &clocks, &self.request.next_step())
            }
        };
        let answer = work.answer(&mut protocols.council, &clocks);
        (self.work, self.answer, self.retry_at) = (Some(work), None, now + RETRY_INTERVAL);
        if let Some(answer) = answer {
            let fresh = protocols.swim.draw_token();
            self.handle_answer(now, answer, me, fresh);
        }
        Some(answer.is_some())
    }
}

#[derive(Debug)]
pub(super) struct Requests(Vec<OpenRequest, OWN_REQUESTS>);

impl Requests {
    pub(super) const NONE: Self = Self(Vec::new());

    pub(super) fn cancel(&mut self, handle: Token) {
        self.0.retain(|it| it.handle != handle);
    }

    /// When a request is repeated or given up.
    pub(super) fn poll_timeout(&self) -> Instant {
        let open = self.0.iter().filter(|open| !open.is_done);
        open.map(|open| open.retry_at).min().unwrap_or(Instant::FAR_FUTURE)
    }

    /// Returns whether there is room for the request.
    pub(super) fn start(&mut self, now: Instant, token: Token, request: Request) -> bool {
        self.0.retain(|open| now < open.timeout_at + ANSWER_LIFETIME);
        let open = OpenRequest {
            handle: token,
            token,
            request,
            timeout_at: now + TIMEOUT,
            retry_at: now,
            work: None,
            answer: None,
            is_done: false,
            repeats: 0,
        };
        self.0.push(open).is_ok()
    }

    /// Carries out the requests if this node leads. Returns whether the council may have changed.
    pub(super) fn run_as_leader<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        announcements: &Announcements,
        now: Instant,
    ) -> bool {
        let mut has_run = false;
        for open in &mut self.0 {
            // After an answer there may be a next step.
            while let Some(is_answered) = open.run_as_leader(protocols, announcements, now) {
                has_run = true;
                if !is_answered {
                    break;
                }
            }
        }
        has_run
    }

    /// Returns what has become of a request. Any reply except [`Reply::Pending`] also removes the request, so later
    /// calls return [`Reply::Unanswered`].
    pub(super) fn reply(&mut self, now: Instant, token: Token) -> Reply {
        let Some(at) = self.0.iter().position(|open| open.handle == token) else {
            return Reply::Unanswered;
        };
        let OpenRequest { timeout_at, answer, is_done, .. } = self.0[at];
        if !is_done && now < timeout_at {
            return Reply::Pending(timeout_at);
        }
        self.0.swap_remove(at);
        answer.map_or(Reply::Unanswered, |(answer, by)| Reply::Answered(answer, by))
    }

    /// Handles the answer of another node. Returns `true` if the answer shows that the other node does not lead.
    pub(super) fn handle_answer(
        &mut self,
        now: Instant,
        from: Address,
        token: Token,
        versioned: VersionedAnswer,
        fresh: Token,
    ) -> bool {
        let answer = versioned.answer;
        let mut open = self.0.iter_mut().filter(|open| !open.is_done);
        let Some(open) = open.find(|open| open.token == token) else { return false };
        // `NotLeader` has two meanings if `for_ms` is more than half a lease: the other node does not lead, or it
        // leads, but its lease may end within the next `for_ms` milliseconds.
        let half_lease_ms = answer.constants.lease_ms / 2;
        let kind = open.request.next_step().kind;
        let is_long = matches!(kind, LeaderRequest::Confirm { for_ms } if for_ms > half_lease_ms);
        open.handle_answer(now, versioned, from, fresh);
        answer.outcome == Outcome::NotLeader && !is_long
    }

    /// Encodes the next request that is due, if another node leads. Returns `false` if there is nothing to send.
    pub(super) fn encode_next<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        announcements: &Announcements,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) -> bool {
        for open in self.0.iter_mut().filter(|open| !open.is_done && now >= open.retry_at) {
            if now >= open.timeout_at {
                open.retry_at = Instant::FAR_FUTURE;
                continue;
            }
            // The leader may carry out the step that is sent here. So an earlier answer `Busy` is outdated.
            (open.retry_at, open.answer) = (now + RETRY_INTERVAL, None);
            let me = protocols.own_address();
            let leader = announcements.known_leader(protocols, now);
            let Some((to, _)) = leader.filter(|(to, _)| *to != me) else { continue };
            let SentRequest { kind, read } = open.request.next_step();
            return protocols.swim.start_datagram(&to, out)
                && leader::encode_ask(open.token, &kind, &mut out.builder)
                && read.is_none_or(|read| leader::encode_change_from(read, &mut out.builder));
        }
        false
    }
}
