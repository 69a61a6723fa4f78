//! `POST /v1/recover`: a forced recovery, which makes this node the only voter.

use core::fmt;

use midge::council::RecoverError;

use super::Api;
use crate::http::{ContentType, Reply, Request, StatusCode, Values};
use crate::state::council_file::Trouble;

/// Why this node refuses a recovery.
pub(super) enum Refusal {
    Node(RecoverError),
    Disk(Trouble),
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(error @ RecoverError::Leader) => {
                write!(f, "{error}, so it needs no recovery")
            }
            Self::Node(error) => error.fmt(f),
            Self::Disk(trouble) => write!(
                f,
                "this node cannot store its vote: {trouble}. Repair the disk, or recover on another node"
            ),
        }
    }
}

impl<const N: usize> Api<'_, N> {
    /// Why this node would refuse a recovery now; `None` if it would not.
    pub(super) fn refusal_of_recovery(&self) -> Option<Refusal> {
        let broken_disk = self.voting.disk.filter(|trouble| *trouble != Trouble::Slow);
        match (self.node.check_recovery(self.now), broken_disk) {
            (Ok(()) | Err(RecoverError::Unfit(_)), Some(trouble)) => Some(Refusal::Disk(trouble)),
            (checked, _) => checked.err().map(Refusal::Node),
        }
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
        let refusal = self
            .refusal_of_recovery()
            .or_else(|| self.node.recover(self.now).err().map(Refusal::Node));
        if let Some(refusal) = refusal {
            return reply.error(StatusCode::Conflict, content, &refusal);
        }
        let templates = "this node becomes the only voter, and leads when earlier leases are over. It may have missed \
                         a change of the settings, so check them: midge config get\n\
                         |{\"recovering\":true}\n";
        reply.answer(StatusCode::Accepted, content, templates, &Values::NONE);
    }
}
