//! Requests to the leader, which may be this node.

use core::fmt;

use midge::council::{Answered, ChangeError, LeaderRequest, Reply as LeaderReply};
use midge::limits::OWN_REQUESTS;
use midge::wire::Token;
use midge::{Address, Duration, Validity};

use super::{Api, UNIX};
use crate::http::{ContentType, Cursor, Next, Reply, Request, StatusCode};

/// While a client waits, the agent checks for an answer at this interval.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// The kind of a cursor of [`Api::required_leader_answer`] once the node has known a leader during the wait.
const HAD_LEADER: u8 = 1;

const SILENT: &str = "the leader did not answer, or still waits for the disks of the voters. It may have carried \
                      out the request";

/// The token in a cursor from [`Api::ask_leader`].
pub(super) const fn token_in(cursor: Cursor) -> Token {
    Token(((cursor.at >> 32) as u32).to_le_bytes())
}

impl<const N: usize> Api<'_, N> {
    /// Sends a request to the leader, or answers the client with an error. The client waits with a cursor of this
    /// `kind`, with which [`leader_answer`](Self::leader_answer) finds the answer.
    pub(super) fn ask_leader(
        &mut self,
        request: &Request<'_>,
        ask: LeaderRequest,
        kind: u8,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        // A node has room for only a few requests to the leader. Clients over TCP must not take all of it.
        if request.listener != UNIX {
            let why = "only clients of the Unix socket can ask the leader";
            reply.error(StatusCode::Forbidden, content, &why);
            return Next::Done;
        }
        if !self.node.knows_council() {
            reply.error(StatusCode::NoLeader, content, &self.summary());
            return Next::Done;
        }
        let Some(Token(token)) = self.node.ask(self.now, ask) else {
            let why = format_args!(
                "this node is at its limit of {OWN_REQUESTS} open requests to the leader; try again"
            );
            reply.error(StatusCode::Busy, content, &why);
            return Next::Done;
        };
        // The upper half of `at` is the token, and the lower half is the time of the request in milliseconds.
        // `leader.rs` computes from this time how old the request is. After a disruption, such as a pause of the
        // machine, the result may be wrong. `mask` has the lowest byte of the number of disruptions so far, so that
        // `leader.rs` notices later ones.
        let at = u64::from(u32::from_le_bytes(token)) << 32 | u64::from(self.now_ms());
        // If this node leads, it has the answer as soon as the loop has sent its datagrams.
        Next::Wait(Cursor { kind, mask: self.true_time.disruptions() as u8, at }, self.now)
    }

    /// Returns the leader's answer and address, or `None` if no leader has answered in time.
    ///
    /// # Errors
    /// The answer may still come. The caller returns this [`Next`] to the server, so that the client waits.
    pub(super) fn leader_answer(
        &mut self,
        cursor: Cursor,
    ) -> Result<Option<(Answered, Address)>, Next> {
        match self.node.reply(self.now, token_in(cursor)) {
            LeaderReply::Pending(until) => {
                Err(Next::Wait(cursor, until.min(self.now + CHECK_INTERVAL)))
            }
            LeaderReply::Answered(answered, by) => Ok(Some((answered, by))),
            LeaderReply::Unanswered => Ok(None),
        }
    }

    /// Like [`leader_answer`](Self::leader_answer), but the client gets an error if no leader has answered in time.
    /// The first cursor must have the kind 0.
    pub(super) fn required_leader_answer(
        &mut self,
        cursor: Cursor,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Result<(Answered, Address), Next> {
        let has_leader = self.leadership().valid != Validity::No;
        let kind = if has_leader { HAD_LEADER } else { cursor.kind };
        if let Some(answer) = self.leader_answer(Cursor { kind, ..cursor })? {
            return Ok(answer);
        }
        let summary = self.summary();
        let why: &dyn fmt::Display = match (kind, has_leader) {
            (_, true) => &SILENT,
            (HAD_LEADER, false) => &format_args!("{SILENT}; {summary}"),
            (_, false) => &summary,
        };
        reply.error(StatusCode::NoLeader, content, why);
        Err(Next::Done)
    }
}

/// The HTTP status for a refusal of the leader.
pub(super) fn status_of(error: ChangeError) -> StatusCode {
    match error {
        ChangeError::NotLeader => StatusCode::NoLeader,
        ChangeError::Invalid | ChangeError::TooShort => StatusCode::BadRequest,
        ChangeError::Busy | ChangeError::NotReady | ChangeError::NoVoter | ChangeError::TooSoon => {
            StatusCode::Conflict
        }
    }
}
