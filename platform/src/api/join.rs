//! `POST /v1/join`: joins a cluster.

use midge::{JoinError, State};

use super::Api;
use super::arguments::{read_required, refuse};
use crate::discovery::address::{
    DEFAULT_PORT, HOST_BYTES, OTHER_FAMILY, Target, can_send_to, parse_target,
};
use crate::discovery::seeds::Source;
use crate::http::{ContentType, Reply, Request, StatusCode, Values, show};

const MISSING: &str = "addr is missing: POST /v1/join?addr=HOST[:PORT]";

/// The longest argument: a host name with a dot at its end, and a port.
const TARGET_BYTES: usize = HOST_BYTES + ".:65535".len();

impl<const N: usize> Api<'_, N> {
    pub(super) fn join(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) {
        let mut space = [0; TARGET_BYTES];
        let Some(text) = read_required(request, "addr", &mut space, content, reply, MISSING) else {
            return;
        };
        let given = ("addr", text);
        let target = match parse_target(text, DEFAULT_PORT) {
            Ok(target) => target,
            Err(error) => return refuse(reply, content, StatusCode::BadRequest, given, &error),
        };
        if let Target::Address(address) = target
            && !can_send_to(self.about.bound, address)
        {
            return refuse(reply, content, StatusCode::BadRequest, given, &OTHER_FAMILY);
        }
        if let Err(error) = self.add_seed(target) {
            let status = match error {
                JoinError::Unusable => StatusCode::BadRequest,
                JoinError::Full | JoinError::Leaving => StatusCode::Conflict,
            };
            return refuse(reply, content, status, given, &error);
        }
        let values = Values {
            numbers: &[self.node.status().joined.into()],
            write: &|page, _, in_json| show(page, in_json, &target),
            ..Values::NONE
        };
        let templates = "joining through !a\n|{\"seed\":!a,\"joined\":?a}\n";
        reply.answer(StatusCode::Ok, content, templates, &values);
    }

    fn add_seed(&mut self, target: Target<'_>) -> Result<(), JoinError> {
        if self.node.status().leaving {
            return Err(JoinError::Leaving);
        }
        // A live member need not stay a seed, because the node contacts it anyway. A member that has left is of no use
        // as a seed. A failed member may come back, so it stays a seed.
        let is_needless = |seed| self.node.member(seed).is_some_and(|it| it.state != State::Failed);
        self.seeds.make_room(target, &is_needless);
        self.seeds.add(Source::Request, target)?;
        match target {
            // The user may be waiting. So the node contacts the seed at once, even if it has this seed already.
            Target::Address(seed) => match self.node.join(self.now, seed) {
                // The node has its own list of seeds. That list is full, because it still has a seed that was removed
                // from `self.seeds`. `Seeds::sync` will replace that seed by the new one.
                Err(JoinError::Full) => Ok(()),
                joined => joined,
            },
            Target::Name(..) => {
                if self.seeds.has_unresolved() {
                    self.node.set_seeking(self.now, true);
                }
                Ok(())
            }
        }
    }
}
