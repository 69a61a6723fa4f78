//! `POST /v1/leave`: leaves the cluster, and says whether the node has kept its vote, or the claim.

use midge::Instant;

use super::Api;
use super::arguments::{content_type, read_switch, refuse_with};
use crate::http::{ContentType, Cursor, Next, Reply, Request, StatusCode, Values};
use crate::runtime::voting::KEPT_VOTE;

const KEPT_CLAIM: &[u8] =
    b"warning: the claim still names this cluster, so a new node has to take it over first. See the log\n";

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
        self.resume_leave(request, Cursor::default(), reply)
    }

    /// Ends the answer when the node has left. The agent wakes the server then.
    pub(super) fn resume_leave(
        &mut self,
        request: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        if self.voting.is_running || !self.node.has_left() {
            return Next::Wait(cursor, Instant::FAR_FUTURE);
        }
        let (keeps_vote, keeps_claim) = (self.node.has_kept_vote(), self.node.has_kept_claim());
        let page = reply.page();
        if content_type(request) != ContentType::Text {
            page.display(&format_args!(
                "\"kept_vote\":{keeps_vote},\"kept_claim\":{keeps_claim}}}\n"
            ));
            return Next::Done;
        }
        if keeps_vote {
            page.display(&format_args!("warning: {KEPT_VOTE}\n"));
        }
        if keeps_claim {
            page.push(KEPT_CLAIM);
        }
        Next::Done
    }
}
