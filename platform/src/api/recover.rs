//! `POST /v1/recover`: a forced recovery, which makes this node the only voter.

use core::fmt;

use midge::node::{RecoverError, RecoveryObstacle};

use super::Api;
use super::summary::TO_HAVE_ONE_CLUSTER;
use crate::http::{ContentType, Reply, Request, StatusCode, Values};

/// Why this node refuses a recovery.
pub(super) struct Refusal {
    error: RecoverError,
    obstacle: Option<RecoveryObstacle>,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.obstacle {
            None => self.error.fmt(f),
            Some(RecoveryObstacle::Leader(leader)) => write!(
                f,
                "{leader} leads another council here, so a recovery would make a second leader. \
                 {TO_HAVE_ONE_CLUSTER}. If you keep the cluster of this node, recover it after that"
            ),
            Some(RecoveryObstacle::Election) => f.write_str(
                "some members are of another council, which may be about to elect a leader. A recovery could make a \
                 second leader, so try again later",
            ),
            Some(RecoveryObstacle::GreaterTokens(member)) => write!(
                f,
                "{member} is of another council, which has greater fencing tokens. If it has no leader, recover that \
                 council there. {TO_HAVE_ONE_CLUSTER}"
            ),
        }
    }
}

impl<const N: usize> Api<'_, N> {
    pub(super) fn explain_refusal(&self, error: RecoverError) -> Refusal {
        let has_leader = self.node.leader(self.now, None).leader.is_some();
        Refusal { error, obstacle: self.node.recovery_obstacle(self.now).filter(|_| !has_leader) }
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
