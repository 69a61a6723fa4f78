//! `POST /v1/recover`: a forced recovery, which makes this node the only voter.

use core::fmt;

use heapless::Vec;
use midge::Address;
use midge::node::{NAMED_OUTSIDERS, Outsider, RecoveryObstacle, RecoveryRefusal};

use super::Api;
use super::arguments::NODE_BYTES;
use super::summary::{TO_HAVE_ONE_CLUSTER, barrier_text};
use crate::address::{DEFAULT_PORT, parse_address};
use crate::council_file::Trouble;
use crate::http::{ContentType, Reply, Request, StatusCode, Values};
use crate::text::parts;

/// The outsiders of which the operator knows that they belong to another cluster.
pub(super) type Unrelated = Vec<Address, NAMED_OUTSIDERS>;

/// Reads the argument `without`.
pub(super) fn read_unrelated(request: &Request<'_>) -> Result<Unrelated, &'static str> {
    const MALFORMED: &str =
        "without=ADDR,... takes up to 8 IP addresses, each with a port if that is not 6434";
    let mut space = [0; NAMED_OUTSIDERS * NODE_BYTES];
    let given = request.argument("without", &mut space).map_err(|_| MALFORMED)?;
    let mut unrelated = Unrelated::new();
    for text in parts(given.unwrap_or_default(), b',').filter(|text| !text.is_empty()) {
        let address = parse_address(text, DEFAULT_PORT).map_err(|_| MALFORMED)?;
        unrelated.push(address).map_err(|_| MALFORMED)?;
    }
    Ok(unrelated)
}

/// Why this node refuses a recovery.
pub(super) enum Refusal {
    Node(RecoveryRefusal),
    OtherCouncil(RecoveryObstacle),
    Disk(Trouble),
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(RecoveryRefusal::Council(error)) => error.fmt(f),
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
            Self::Node(RecoveryRefusal::Outsider(Outsider { source, barrier })) => write!(
                f,
                "{source} may know a council, but {}. The voters may run there, so a recovery could make a second \
                 leader. Only if you have checked on that machine that it belongs to another cluster, add: --without \
                 {source}",
                barrier_text(*barrier)
            ),
            Self::Node(RecoveryRefusal::Voter(Outsider { source, barrier })) => write!(
                f,
                "a voter of this council runs at {source}, but {}. A recovery could make a second leader. If you \
                 stop that voter for good, try again a minute later",
                barrier_text(*barrier)
            ),
        }
    }
}

impl<const N: usize> Api<'_, N> {
    /// Why this node would refuse a recovery now; `None` if it would not.
    pub(super) fn refusal_of_recovery(&self, unrelated: &[Address]) -> Option<Refusal> {
        let has_leader = self.node.may_have_leader(self.now);
        let broken_disk = self.voting.disk.filter(|trouble| *trouble != Trouble::Slow);
        if let Some(trouble) = broken_disk.filter(|_| !has_leader) {
            return Some(Refusal::Disk(trouble));
        }
        let refusal = self.node.check_recovery_without(self.now, unrelated).err()?;
        let obstacle = self.node.recovery_obstacle(self.now).filter(|_| !has_leader);
        Some(obstacle.map_or(Refusal::Node(refusal), Refusal::OtherCouncil))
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
        let unrelated = match read_unrelated(request) {
            Ok(unrelated) => unrelated,
            Err(why) => return reply.error(StatusCode::BadRequest, content, &why),
        };
        let refusal = self.refusal_of_recovery(&unrelated).or_else(|| {
            self.node
                .recover_without(self.now, self.voting.constants, &unrelated)
                .err()
                .map(Refusal::Node)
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
