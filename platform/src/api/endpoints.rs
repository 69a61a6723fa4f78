//! The endpoints of the API, one row each.
//!
//! To add an endpoint that only reads:
//!
//! 1. Write its handler: a method of [`Api`] with the arguments of [`Answer::Page`]. The end of `change_log` in
//!    `settings.rs` shows how a handler fills a template, and `http/template.rs` explains the placeholders. If the
//!    handler is in a new file, add this file to the modules in `mod.rs`, and to the list at the top of `mod.rs`.
//! 2. Add a row to [`Api::endpoints`], with [`Access::Read`], the names of the arguments, and [`Answer::Page`]. If an
//!    answer can exceed `BODY_ROOM` bytes (`http/reply.rs`), use [`Answer::Pages`], as `members.rs` does.
//! 3. Write a test in `platform/src/api/tests/`, and a section in `docs/api.md`. Describe the endpoint in
//!    `docs/openapi.json`; its `summary` there must be the description from the row. Add a request to
//!    `answers_are_as_described` in `platform/tests/process/description.rs`.
//! 4. Mention the endpoint in `CHANGELOG.md`.

use midge::limits::MESSAGE_BYTES;

use super::Api;
use super::arguments::{accept_arguments, content_type};
use super::inbox::INBOX;
use super::leader_requests::token_in;
use super::messages::number_in;
use super::{METRICS, guest};
use crate::http::{ContentType, Cursor, Next, Reply, Request, StatusCode, Verb};
use crate::services::locks::Ticket;
use crate::sys::text::cut;
use Access::{Ask, Change, Message, Monitor, Read, Receive, Release, Take};
use Answer::{Page, Pages};

/// `A` is the [`Api`] that the handlers belong to.
pub(super) struct Endpoint<A> {
    access: Access,
    path: &'static str,
    /// The names of all arguments that the query may have, with spaces between them.
    arguments: &'static str,
    answer: Answer<A>,
    /// What the endpoint does, as in the list in `docs/api.md`.
    #[cfg(test)]
    about: &'static str,
}

impl<A> Endpoint<A> {
    /// Whether the server may call the handler again for the same request. It does so if an answer about the leader is
    /// outdated before it is sent (`freshness.rs`).
    pub(super) const fn only_reads(&self) -> bool {
        matches!(self.access, Read | Monitor)
    }

    pub(super) fn verb(&self) -> Verb {
        match self.access {
            Read | Monitor | Receive | Ask => Verb::Get,
            Change | Message => Verb::Post,
            Take => Verb::Put,
            Release => Verb::Delete,
        }
    }

    /// The longest body of a request, bytes.
    pub(super) fn body_limit(&self) -> usize {
        if self.access == Message { MESSAGE_BYTES } else { 0 }
    }

    /// Whether a request for `path` belongs to this endpoint. In the path of an endpoint, a word in capital letters,
    /// such as `NAME`, stands for any text without a slash.
    fn has_path(&self, path: &str) -> bool {
        let Some(at) = self.path.bytes().position(|byte| byte.is_ascii_uppercase()) else {
            return self.path == path;
        };
        let (before, after) = self.path.split_at(at);
        let after = after.trim_start_matches(|letter: char| letter.is_ascii_uppercase());
        path.strip_circumfix(before, after).is_some_and(|name| cut(name, b'/').is_none())
    }
}

/// What an endpoint does. This decides the method of its requests, and which clients may use it: only `Read` and
/// `Monitor` are open to clients over TCP.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    /// For clients of the Unix socket, and of the TCP port of `--http`.
    Read,
    /// For all clients, also those of the TCP port of `--metrics`.
    Monitor,
    Change,
    /// Takes a lock.
    Take,
    /// Releases a lock.
    Release,
    /// The body of the request is a message.
    Message,
    /// Takes a message out of the inbox.
    Receive,
    /// Makes this node send a request to all members.
    Ask,
}

/// The handlers of an endpoint.
enum Answer<A> {
    /// Writes the whole answer into one page.
    Page(fn(&mut A, &Request<'_>, ContentType, &mut Reply<'_>)),
    /// The first handler writes the first page of the answer. The second handler writes each further page.
    Pages(Begin<A>, Resume<A>),
}

type Begin<A> = fn(&mut A, &Request<'_>, ContentType, &mut Reply<'_>) -> Next;
type Resume<A> = fn(&mut A, &Request<'_>, Cursor, &mut Reply<'_>) -> Next;

const fn row<A>(
    access: Access,
    path: &'static str,
    arguments: &'static str,
    answer: Answer<A>,
    about: &'static str,
) -> Endpoint<A> {
    let _ = about;
    Endpoint {
        access,
        path,
        arguments,
        answer,
        #[cfg(test)]
        about,
    }
}

impl<const N: usize> Api<'_, N> {
    /// All endpoints, in the order of `docs/api.md`.
    #[rustfmt::skip]
    fn endpoints<'e>() -> &'e [Endpoint<Self>]
    where
        Self: 'e,
    {
        &const { [
            row(Read, "/v1/members", "state tag quiet", Pages(Self::members, Self::resume_members), "the members, all or by state and tag"),
            row(Read, "/v1/status", "", Page(Self::status), "the agent and its node at a glance"),
            row(Read, "/v1/leader", "for confirm job", Pages(Self::leader, Self::resume_leader), "the leader, and whether its lease is valid"),
            row(Read, "/v1/voters", "", Pages(Self::voters, Self::resume_voters), "the voters, which elect the leader"),
            row(Change, "/v1/transfer", "to", Pages(Self::transfer, Self::resume_transfer), "transfers the leadership to another voter"),
            row(Read, "/v1/config", "", Page(Self::config), "the constants of the council, such as the lease"),
            row(Change, "/v1/config", "lease_ms promise_ms drift_ppm heartbeat_ms voters", Pages(Self::set_config, Self::resume_set_config), "changes constants of the council"),
            row(Read, "/v1/recover", "", Pages(Self::recovery_plan, Self::resume_recovery_plan), "whether a forced recovery is possible"),
            row(Change, "/v1/recover", "force", Page(Self::recover), "makes this node the only voter after most voters are lost for good"),
            row(Read, "/v1/locks", "", Pages(Self::list_locks, Self::resume_list_locks), "who holds which lock, and who waits"),
            row(Take, "/v1/locks/NAME", "slots wait ttl hold request", Pages(Self::take_lock, Self::resume_take_lock), "takes a lock"),
            row(Read, "/v1/locks/NAME", "token", Page(Self::show_lock), "whether a lock is still held"),
            row(Change, "/v1/locks/NAME/renew", "token", Page(Self::renew_lock), "holds a lock for longer"),
            row(Release, "/v1/locks/NAME", "token", Page(Self::release_lock), "releases a lock"),
            row(Message, "/v1/send", "timeout", Pages(Self::send, Self::resume_send), "sends a message to the leader"),
            row(Message, "/v1/broadcast", "timeout tag", Pages(Self::broadcast, Self::resume_broadcast), "sends a message to all members, or to those with some tags"),
            row(Receive, INBOX, "kind wait", Pages(Self::next_message, Self::resume_next_message), "waits for the next message to this node"),
            row(Message, "/v1/inbox/ID", "failed declined", Pages(Self::answer_message, Self::resume_answer_message), "answers a message"),
            row(Ask, "/v1/keys", "", Pages(Self::list_keys, Self::resume_list_keys), "which keys the members have"),
            row(Change, "/v1/keys", "use remove without", Pages(Self::change_keys, Self::resume_change_keys), "lets the whole cluster seal with a key, or refuse one"),
            row(Read, "/v1/clock", "", Page(Self::clock), "true time, as a window"),
            row(Read, "/v1/events", "since", Pages(Self::events, Self::resume_events), "events, as they happen"),
            row(Read, "/v1/stats", "", Page(Self::stats), "the counters of the agent"),
            row(Monitor, "/metrics", "", Pages(Self::metrics, Self::resume_metrics), "metrics for Prometheus"),
            row(Read, "/", "", Page(Self::status_page), "the status page, for a browser"),
            row(Change, "/v1/join", "addr", Page(Self::join), "adds an address or a name to join through"),
            row(Change, "/v1/leave", "wait", Pages(Self::leave, Self::resume_leave), "leaves the cluster"),
            row(Change, "/v1/forget", "node", Page(Self::forget), "marks a failed member as left"),
            row(Read, "/v1/tags", "", Page(Self::show_tags), "the tags of this node"),
            row(Change, "/v1/tags", "set hold remove", Pages(Self::change_tags, Self::resume_hold_tag), "sets or removes a tag of this node"),
            row(Change, "/v1/log", "level", Page(Self::change_log), "sets the level of the log"),
            row(Monitor, "/healthz", "", Page(Self::health), "whether the agent runs"),
            row(Monitor, "/readyz", "leader leads", Page(Self::readiness), "whether the node has joined"),
        ] }
    }

    /// Finds the endpoint with the path and the method of a request. If there is none, returns an endpoint with the
    /// same path, so that the caller can tell a wrong method from a wrong path.
    pub(super) fn find_endpoint<'e>(request: &Request<'_>) -> Option<&'e Endpoint<Self>>
    where
        Self: 'e,
    {
        let mut of_path = Self::endpoints().iter().filter(|row| row.has_path(request.path));
        let with_method = of_path.clone().find(|row| row.verb() == request.verb);
        let endpoint = with_method.or_else(|| of_path.next())?;
        let is_served = request.listener != METRICS || endpoint.access == Monitor;
        is_served.then_some(endpoint)
    }

    pub(super) fn answer(&mut self, request: &Request<'_>, reply: &mut Reply<'_>) -> Next {
        let content = content_type(request);
        let endpoint = Self::find_endpoint(request);
        if let Some(why) = self.refuse_guest(request, endpoint) {
            reply.error(StatusCode::Forbidden, content, &why);
            return Next::Done;
        }
        let Some(endpoint) = endpoint else {
            let why = "no such path; see docs/api.md, or midge --help for the commands";
            reply.error(StatusCode::NotFound, content, &why);
            return Next::Done;
        };
        if endpoint.verb() != request.verb {
            reply.wrong_method(content, Self::allowed_methods(request.path));
            return Next::Done;
        }
        if !accept_arguments(request, endpoint.arguments, content, reply) {
            return Next::Done;
        }
        match endpoint.answer {
            Page(write) => {
                write(self, request, content, reply);
                Next::Done
            }
            Pages(begin, _) => begin(self, request, content, reply),
        }
    }

    pub(super) fn resume_answer(
        &mut self,
        request: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        match Self::find_endpoint(request).map(|endpoint| &endpoint.answer) {
            Some(Pages(_, resume)) => resume(self, request, cursor, reply),
            _ => Next::Done,
        }
    }

    /// Stops the work for a client whose connection has ended.
    pub(super) fn abandon_answer(&mut self, request: &Request<'_>, cursor: Cursor) {
        let Some(endpoint) = Self::find_endpoint(request) else { return };
        match endpoint.access {
            Take => self.locks.abandon(self.now, Ticket(cursor.at)),
            Receive => self.abandon_next_message(request, cursor),
            // A change that went on could undo the next one of the same operator.
            Read | Change if matches!(endpoint.path, "/v1/leader" | "/v1/config") => {
                self.node.cancel(token_in(cursor))
            }
            Change if endpoint.path == "/v1/tags" => self.abandon_hold_tag(request),
            Ask => self.abandon_list_keys(cursor),
            // A request to `/v1/inbox/ID` answers a message. While the request waits, the node has not accepted the
            // answer yet. So there is no work to stop.
            Message if endpoint.path.starts_with(INBOX) => {}
            Message => self.messages.end_call(self.now, number_in(cursor)),
            _ => {}
        }
    }

    /// Why the API refuses the request of a guest (a client over TCP). `None` if the API accepts the request.
    pub(super) fn refuse_guest(
        &self,
        request: &Request<'_>,
        endpoint: Option<&Endpoint<Self>>,
    ) -> Option<&'static str> {
        let changes = request.verb == Verb::Post
            || endpoint
                .is_some_and(|row| row.verb() != Verb::Get || matches!(row.access, Receive | Ask));
        guest::refusal(request, changes, self.node.status().own.name)
    }

    /// The value of the header `Allow` for a path.
    fn allowed_methods(path: &str) -> &'static str {
        let rows = || Self::endpoints().iter().filter(|row| row.has_path(path));
        // `HEAD` would take a message out of the inbox, and throw its body away.
        if rows().any(|row| matches!(row.access, Receive)) {
            return "GET";
        }
        let (mut reads, mut other) = (false, None);
        for verb in rows().map(Endpoint::verb) {
            if verb == Verb::Get { reads = true } else { other = Some(verb) }
        }
        match other {
            None => "GET, HEAD",
            Some(Verb::Post) if reads => "GET, HEAD, POST",
            Some(Verb::Post) => "POST",
            Some(_) => "GET, HEAD, PUT, DELETE",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::tests::described_endpoints;

    /// The method, the path, the arguments and the description of each endpoint.
    fn rows() -> impl Iterator<Item = [&'static str; 4]> {
        Api::<'_, 8>::endpoints().iter().map(|endpoint| {
            let method = match endpoint.verb() {
                Verb::Get => "GET",
                Verb::Post => "POST",
                Verb::Put => "PUT",
                Verb::Delete => "DELETE",
                _ => unreachable!("no endpoint has another method"),
            };
            [method, endpoint.path, endpoint.arguments, endpoint.about]
        })
    }

    #[test]
    fn documentation_lists_every_endpoint() {
        let mut list = "| request | what it does |\n|---|---|\n".to_string();
        for [method, path, _, about] in rows() {
            list += &format!("| `{method} {path}` | {about} |\n");
        }
        let document = include_str!("../../../docs/api.md");
        assert!(document.contains(&list), "docs/api.md needs this list:\n{list}");
    }

    #[test]
    fn openapi_describes_every_endpoint_and_its_arguments() {
        let mut described = described_endpoints();
        let mut expected: Vec<_> = rows()
            .map(|[method, path, arguments, about]| {
                // `NAME` is `{name}` in `docs/openapi.json`.
                let parts = path.split('/').map(|part| match part.to_lowercase() {
                    lower if lower != part => format!("{{{lower}}}"),
                    same => same,
                });
                [method, &parts.collect::<Vec<_>>().join("/"), arguments, about].map(String::from)
            })
            .collect();
        described.sort();
        expected.sort();
        assert_eq!(described, expected, "docs/openapi.json, and the endpoints of the agent");
    }
}
