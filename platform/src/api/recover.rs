//! `POST /v1/recover`: a forced recovery, which makes this node the only voter.

use core::fmt;

use midge::Address;
use midge::node::RecoverError;

use super::Api;
use super::summary::TO_HAVE_ONE_CLUSTER;
use crate::http::{ContentType, Reply, Request, StatusCode, Values};

/// Why this node refuses a recovery.
pub(super) struct Refusal {
    error: RecoverError,
    other_leader: Option<Address>,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(leader) = self.other_leader else { return self.error.fmt(f) };
        write!(
            f,
            "{leader} leads another council here, so a recovery would make a second leader. {TO_HAVE_ONE_CLUSTER}. If you keep \
             the cluster of this node, recover it after that"
        )
    }
}

impl<const N: usize> Api<'_, N> {
    pub(super) fn explain_refusal(&self, error: RecoverError) -> Refusal {
        let has_leader = self.node.leader(self.now, None).leader.is_some();
        Refusal { error, other_leader: self.node.other_leader().filter(|_| !has_leader) }
    }

    pub(super) fn recover(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) {
        if request.argument("force", &mut [0; 4]) != Ok(Some("1")) {
            let why = "GET /v1/recover shows which voters remain; if the others are lost for good, \
                       POST /v1/recover?force=1";
            return reply.error(StatusCode::BadRequest, content, &why);
        }
        if let Err(error) = self.node.recover_with(self.now, self.voting.constants) {
            return reply.error(StatusCode::Conflict, content, &self.explain_refusal(error));
        }
        let templates = "this node is the only voter, and leads as soon as earlier leases expire\n\
                         |{\"recovering\":true}\n";
        reply.answer(StatusCode::Accepted, content, templates, &Values::NONE);
    }
}
