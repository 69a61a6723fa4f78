//! `POST /v1/leave`: leaves the cluster, and says whether the node has kept its vote, or the founding claim.

use core::fmt;

use midge::{Address, Duration, Instant, Node};

use super::Api;
use super::arguments::{content_type, read_switch, refuse_with};
use crate::http::{ContentType, Cursor, Next, Reply, Request, StatusCode, Values};

const KEPT_CLAIM: &[u8] =
    b"warning: this node has not given the founding claim back, so new nodes may found no \
    cluster. Its log says why (bootstrap_claim=kept)\n";

/// Most nodes have left within this time. After it, a voter tells people why it stays.
const USUAL_TIME: Duration = Duration::from_secs(10);

const STILL_VOTES: &[u8] =
    b"this node still has its vote, and may wait for 3 minutes until another one takes it over. If a node is gone \
    for good, wait until `midge members` shows it as failed, and run: midge forget NODE\n";

/// The warning that a node has left with its vote.
pub(crate) struct KeptVote {
    /// A council in doubt may have ended, and then must not be recovered.
    doubts_end: bool,
    /// A member that has the same node id. It may be this node at a former address.
    copy: Option<Address>,
}

impl KeptVote {
    /// `None` if the node has no vote. Even a node that knows no other member warns, because members may return.
    pub(crate) fn of<const N: usize>(node: &Node<N>) -> Option<Self> {
        let council = node.council();
        let copy = node.id_conflict().filter(|_| council.shares_id()).map(|[_, other]| other);
        council.may_be_voter().then(|| Self { doubts_end: node.past().doubts_end, copy })
    }
}

impl fmt::Display for KeptVote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "no other node has taken over the vote of this one. If nobody leads now, start this node again with its \
             state directory, if it has one",
        )?;
        f.write_str(if self.doubts_end {
            ""
        } else {
            ", or run on another node: midge recover --plan"
        })?;
        let Some(copy) = self.copy else { return Ok(()) };
        write!(
            f,
            ". But {copy} has had the same node id, and two such nodes do not vote while both run"
        )
    }
}

impl<const N: usize> Api<'_, N> {
    /// If the node is leaving already, this request changes nothing.
    pub(super) fn leave(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let Some(waits) = read_switch(request, "wait") else {
            return refuse_with(reply, content, (StatusCode::BadRequest, "wait is 0 or 1"));
        };
        if self.node.may_stop() {
            let why = "this agent has stopped, and is about to exit: its node stays a member";
            return refuse_with(reply, content, (StatusCode::Conflict, why));
        }
        self.locks.stop_waiting(self.now);
        self.node.leave(self.now);
        // Other clients must not keep the node from leaving, even if they have all places to wait.
        if !waits || !reply.may_wait() {
            reply.answer(
                StatusCode::Accepted,
                content,
                "leaving\n|{\"leaving\":true}\n",
                &Values::NONE,
            );
            return Next::Done;
        }
        reply.answer(StatusCode::Accepted, content, "leaving\n|{\"leaving\":true,", &Values::NONE);
        let explains_at =
            if content == ContentType::Text { self.now + USUAL_TIME } else { Instant::FAR_FUTURE };
        self.resume_leave(
            request,
            Cursor { at: explains_at.as_micros(), ..Cursor::default() },
            reply,
        )
    }

    /// Ends the answer when the node has left. The agent wakes the server then. The cursor has the instant for
    /// [`STILL_VOTES`].
    pub(super) fn resume_leave(
        &mut self,
        request: &Request<'_>,
        mut cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        if self.voting.is_running || !self.node.has_left() {
            if self.now.as_micros() >= cursor.at {
                cursor.at = Instant::FAR_FUTURE.as_micros();
                if self.node.council().has_vote() {
                    reply.page().push(STILL_VOTES);
                }
            }
            return Next::Wait(cursor, Instant::from_micros(cursor.at));
        }
        let (kept, keeps_claim) = (KeptVote::of(self.node), self.voting.keeps_claim);
        let page = reply.page();
        if content_type(request) != ContentType::Text {
            let keeps_vote = kept.is_some();
            page.display(&format_args!(
                "\"kept_vote\":{keeps_vote},\"kept_claim\":{keeps_claim}}}\n"
            ));
            return Next::Done;
        }
        if let Some(kept) = kept {
            page.display(&format_args!("warning: {kept}\n"));
        }
        if keeps_claim {
            page.push(KEPT_CLAIM);
        }
        Next::Done
    }
}
