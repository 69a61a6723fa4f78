//! `POST /v1/transfer`: the leader transfers its leadership.

use midge::Address;
use midge::council::{Answered, LeaderRequest, NOBODY};

use super::Api;
use super::arguments::{NODE_BYTES, Refusal, content_type, refuse};
use super::leader_requests::status_of;
use crate::http::{
    ContentType, Cursor, Next, Reply, Request, StatusCode, TextBuffer, Values, show,
};

impl<const N: usize> Api<'_, N> {
    /// The argument `to` names the successor. Without `to`, the leader chooses one.
    pub(super) fn transfer(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let mut space = [0; NODE_BYTES];
        let to = match request.argument("to", &mut space) {
            Ok(to) => to.unwrap_or_default(),
            Err(error) => {
                let why = format_args!("to: {error}");
                reply.error(StatusCode::BadRequest, content, &why);
                return Next::Done;
            }
        };
        let to = match self.find_successor(to) {
            Ok(to) => to,
            Err((status, why)) => {
                refuse(reply, content, status, ("to", to), &why);
                return Next::Done;
            }
        };
        self.ask_leader(request, LeaderRequest::Transfer { to }, 0, content, reply)
    }

    /// Returns the id of the member that `node` names. If `node` is empty, returns [`NOBODY`]: then the leader chooses
    /// its successor.
    fn find_successor(&self, node: &str) -> Result<u64, Refusal> {
        if node.is_empty() {
            return Ok(NOBODY);
        }
        let address = self.find_address(node)?;
        // The list of voters is searched first, because the member table may not have the id yet.
        let voters = self.node.voters(self.now);
        let id = voters.iter().find(|voter| voter.address == address).map(|voter| voter.id);
        let id = id.or_else(|| self.node.member(address).map(|m| m.id)).unwrap_or(NOBODY);
        if id == NOBODY { Err((StatusCode::NotFound, "there is no such voter")) } else { Ok(id) }
    }

    /// Returns the address of the member that `node` names. If several members have this name, exactly one of them must
    /// be a live voter, and this one is returned.
    fn find_address(&self, node: &str) -> Result<Address, Refusal> {
        let voters = self.node.voters(self.now);
        self.find_member(node, &|member| {
            voters.iter().any(|voter| voter.is_live && voter.address == member.address)
        })
    }

    pub(super) fn resume_transfer(
        &mut self,
        request: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        let content = content_type(request);
        let (Answered { outcome, .. }, leader) =
            match self.required_leader_answer(cursor, content, reply) {
                Ok(answer) => answer,
                Err(next) => return next,
            };
        if let Err(error) = outcome {
            reply.error(status_of(error), content, &format_args!("{error}; see: midge voters"));
            return Next::Done;
        }
        // A leader that is asked to transfer to itself stays the leader.
        let mut space = [0; NODE_BYTES];
        let to = request.argument("to", &mut space).ok().flatten();
        let (status, words) = if to.is_some_and(|to| self.find_address(to) == Ok(leader)) {
            (StatusCode::Ok, "leads already")
        } else {
            (StatusCode::Accepted, "transfers its leadership")
        };
        let write = |page: &mut TextBuffer<'_>, _, in_json| show(page, in_json, &leader);
        let numbers = &[(status == StatusCode::Accepted).into()];
        let values = Values { numbers, texts: &[words], write: &write };
        let templates = "!a $a\n|{\"transferring\":?a,\"from\":!a}\n";
        reply.answer(status, content, templates, &values);
        Next::Done
    }
}
