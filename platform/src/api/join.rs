//! `POST /v1/join`: joins a cluster.

use midge::JoinError;

use super::Api;
use super::arguments::{read_required, refuse};
use crate::discovery::address::{
    DEFAULT_PORT, HOST_BYTES, OTHER_FAMILY, Target, can_send_to, parse_target,
};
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
        if let Err(error) = self.seeds.request(self.now, self.node, target) {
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
}
