//! `POST /v1/forget`: marks a failed member as left.

use midge::{Address, ForgetError, State};

use super::Api;
use super::arguments::{NODE_BYTES, Refusal, UNKNOWN_MEMBER, read_required, refuse};
use crate::http::{ContentType, Reply, Request, StatusCode, TextBuffer, Values, show};

const MISSING: &str = "say which member: POST /v1/forget?node=ADDR, NAME or ID";

impl<const N: usize> Api<'_, N> {
    pub(super) fn forget(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) {
        let mut space = [0; NODE_BYTES];
        let Some(node) = read_required(request, "node", &mut space, content, reply, MISSING) else {
            return;
        };
        match self.forget_member(node) {
            Ok(address) => {
                let templates = "forgotten: !a\n|{\"forgotten\":!a}\n";
                let write = |page: &mut TextBuffer<'_>, _, in_json| show(page, in_json, &address);
                let values = Values { write: &write, ..Values::NONE };
                reply.answer(StatusCode::Ok, content, templates, &values);
            }
            Err((status, why)) => refuse(reply, content, status, ("node", node), &why),
        }
    }

    fn forget_member(&mut self, node: &str) -> Result<Address, Refusal> {
        // If several members have this name, the failed one is meant.
        let address = self.find_member(node, &|member| member.state == State::Failed)?;
        match self.node.forget(self.now, address) {
            Ok(()) => Ok(address),
            Err(ForgetError::Unknown) => Err(UNKNOWN_MEMBER),
            Err(ForgetError::Live) => Err((
                StatusCode::Conflict,
                "it is alive or suspect; only a failed member can be forgotten",
            )),
        }
    }
}
