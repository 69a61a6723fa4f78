//! `GET /healthz` and `GET /readyz`, for load balancers and orchestrators.

use midge::Validity;

use super::Api;
use super::arguments::read_switch;
use crate::http::{ContentType, Reply, Request, StatusCode};

impl<const N: usize> Api<'_, N> {
    pub(super) fn health(&mut self, _: &Request<'_>, _: ContentType, reply: &mut Reply<'_>) {
        reply.begin(StatusCode::Ok, ContentType::Text).push(b"ok\n");
    }

    /// Answers whether this node is ready, as `docs/api.md` defines it. Without arguments, a node that loses contact
    /// with all others stays ready: a failure of the network must not take all nodes out of service.
    pub(super) fn readiness(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) {
        let status = self.node.status();
        let Some(needs_leader) = read_switch(request, "leader") else {
            return reply.error(StatusCode::BadRequest, content, &"leader is 0 or 1");
        };
        let Some(has_to_lead) = read_switch(request, "leads") else {
            return reply.error(StatusCode::BadRequest, content, &"leads is 0 or 1");
        };
        let is_unfit = |valid| match valid {
            Validity::Yes(_) => false,
            // Another node seems to lead.
            Validity::Unknown => has_to_lead,
            Validity::No => has_to_lead || needs_leader,
        };
        let why = match (status.leaving, self.ready) {
            (false, true) if is_unfit(self.leadership().valid) => {
                return reply.error(StatusCode::NotReady, content, &self.summary());
            }
            (false, true) => return reply.begin(StatusCode::Ok, ContentType::Text).push(b"ok\n"),
            (true, _) => "leaving",
            _ if self.voting.awaits_clock => {
                "this node may vote, and needs a clock with a bound; see: midge clock"
            }
            _ if self.voting.awaits_disk => {
                "this node may vote, and waits for its disk, or until promise_ms has passed since its start"
            }
            _ if self.voting.awaits_replacement => {
                "this node has lost its vote in a restart, and waits until the leader has replaced that voter"
            }
            _ if status.seeds.is_empty() && self.seeds.has_unresolved() => {
                "not joined yet: names do not resolve"
            }
            _ if status.seeds.is_empty() && self.seeds.is_waiting() => {
                "not joined yet: waiting for --join-file or --join-cmd"
            }
            _ if self.voting.awaits_council && status.joined => {
                "this node may have to replace a voter, but has not found the council; see: midge status"
            }
            _ => "not joined yet: no seed has accepted this node; see the log",
        };
        reply.error(StatusCode::NotReady, content, &why);
    }
}
