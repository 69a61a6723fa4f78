//! `POST /v1/recover`: a forced recovery, which makes this node the only voter.

use core::fmt;

use midge::node::{RecoverError, RecoveryObstacle};

use super::Api;
use super::summary::TO_HAVE_ONE_CLUSTER;
use crate::council_file::Trouble;
use crate::http::{ContentType, Reply, Request, StatusCode, Values};

/// Why this node refuses a recovery.
pub(super) enum Refusal {
    Council(RecoverError),
    OtherCouncil(RecoveryObstacle),
    Disk(Trouble),
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Council(error) => error.fmt(f),
            Self::Disk(trouble) => write!(
                f,
                "this node cannot store its vote, so it could not lead: {trouble}. Repair the disk, or stop midge here \
                 and recover the council on another node"
            ),
            Self::OtherCouncil(RecoveryObstacle::Leader(leader)) => write!(
                f,
                "{leader} leads another council here, so a recovery would make a second leader. \
                 {TO_HAVE_ONE_CLUSTER}. If you keep the cluster of this node, recover it after that"
            ),
            Self::OtherCouncil(RecoveryObstacle::Election) => f.write_str(
                "some members are of another council, which may be about to elect a leader. A recovery could make a \
                 second leader, so try again later",
            ),
            Self::OtherCouncil(RecoveryObstacle::GreaterTokens(member)) => write!(
                f,
                "{member} is of another council, which has greater fencing tokens. If it has no leader, recover that \
                 council there. {TO_HAVE_ONE_CLUSTER}"
            ),
            Self::OtherCouncil(RecoveryObstacle::OtherKey(source)) => write!(
                f,
                "{source} knows a council, but has no key in common with this node. The voters may run there, so a \
                 recovery could make a second leader. Give both nodes the same --key-file, or start this one with \
                 --seal accept if that node has no key. If it belongs to another cluster, block its datagrams, and try \
                 again in a minute"
            ),
            Self::OtherCouncil(RecoveryObstacle::FilteredSeed(seed)) => write!(
                f,
                "{seed} runs, but --allow-cidr drops its datagrams. The voters may run there, so a recovery could make \
                 a second leader. Correct that option. If that node belongs to another cluster, remove the seed, or \
                 block its datagrams with a firewall and try again in a minute"
            ),
        }
    }
}

impl<const N: usize> Api<'_, N> {
    /// Why this node would refuse a recovery now; `None` if it would not.
    pub(super) fn refusal_of_recovery(&self) -> Option<Refusal> {
        let has_leader = self.node.may_have_leader(self.now);
        let broken_disk = self.voting.disk.filter(|trouble| *trouble != Trouble::Slow);
        if let Some(trouble) = broken_disk.filter(|_| !has_leader) {
            return Some(Refusal::Disk(trouble));
        }
        let error = self.node.check_recovery(self.now).err()?;
        let obstacle = self.node.recovery_obstacle(self.now).filter(|obstacle| {
            !has_leader
                || matches!(
                    obstacle,
                    RecoveryObstacle::OtherKey(_) | RecoveryObstacle::FilteredSeed(_)
                )
        });
        Some(obstacle.map_or(Refusal::Council(error), Refusal::OtherCouncil))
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
        let refusal = self.refusal_of_recovery().or_else(|| {
            self.node.recover_with(self.now, self.voting.constants).err().map(Refusal::Council)
        });
        if let Some(refusal) = refusal {
            return reply.error(StatusCode::Conflict, content, &refusal);
        }
        let templates = "this node is the only voter, and leads when its disk has stored this and earlier leases have \
                         expired. If it does not, midge status says why. It may have missed a change of the \
                         settings, so check them: midge config get\n\
                         |{\"recovering\":true}\n";
        reply.answer(StatusCode::Accepted, content, templates, &Values::NONE);
    }
}
