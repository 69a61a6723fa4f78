//! The endpoints, and the way of a request to its handler.
//!
//! To add an endpoint: write its answer in `types.rs`, its handler, and a row in [`endpoints`]. Tests then say what
//! `docs/api.md` and `docs/openapi.json` lack.

use midge::limits::MESSAGE_BYTES;

use super::call::{Arguments, Call, Outcome};
use super::{Api, HTTP, METRICS, UNIX};
use super::{council, events, keys, locks, members, messages, stats, status};
use crate::discovery::address::{HTTP_PORT, Target, parse_target};
use crate::http::{App, Basis, Cursor, Next, Reply, Request, StatusCode, Verb};
use Access::{Ask, Change, Message, Monitor, Read, Receive, Release, Take};

/// What an endpoint does. This decides its method, and which clients may use it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    /// Also for clients of `--http`.
    Read,
    /// Also for clients of `--http` and `--metrics`.
    Monitor,
    /// Makes this node send a request to all members.
    Ask,
    /// Takes a message out of the inbox.
    Receive,
    Change,
    /// The body is a message.
    Message,
    Take,
    Release,
}

struct Endpoint<A> {
    access: Access,
    /// The path, and after a space the names of the arguments. In the path, `*` is any text without a slash.
    pattern: &'static str,
    /// It is called for each page of the answer.
    handler: fn(&mut A, &mut Call<'_, '_>) -> Outcome,
}

#[rustfmt::skip]
fn endpoints<'e, 'a: 'e, const N: usize>() -> &'e [Endpoint<Api<'a, N>>] {
    const fn row<A>(access: Access, pattern: &'static str, handler: fn(&mut A, &mut Call<'_, '_>) -> Outcome) -> Endpoint<A> {
        Endpoint { access, pattern, handler }
    }
    &const { [
        row(Read, "/v1/members state tag quiet", members::list),
        row(Read, "/v1/owner key tag", members::owner),
        row(Read, "/v1/status", status::status),
        row(Read, "/v1/leader for confirm job", council::leader),
        row(Read, "/v1/voters", council::voters),
        row(Change, "/v1/transfer to", council::transfer),
        row(Read, "/v1/config", council::config),
        row(Change, "/v1/config lease_ms promise_ms drift_ppm heartbeat_ms voters", council::change_config),
        row(Read, "/v1/recover", council::recovery_plan),
        row(Change, "/v1/recover force", council::recover),
        row(Read, "/v1/locks", locks::list),
        row(Read, "/v1/locks/* token", locks::check),
        row(Take, "/v1/locks/* slots wait ttl hold request note at_least resume until", locks::take),
        row(Change, "/v1/locks/*/renew token", locks::check),
        row(Release, "/v1/locks/* token unused", locks::release),
        row(Read, "/v1/locks/*/holders after wait", locks::holders),
        row(Release, "/v1/locks/*/holders", locks::unlock),
        row(Message, "/v1/send timeout to", messages::send),
        row(Message, "/v1/broadcast timeout tag to skip_self", messages::broadcast),
        row(Receive, "/v1/inbox kind wait", messages::receive),
        row(Message, "/v1/inbox/* hold failed declined status signal exceeded", messages::answer),
        row(Ask, "/v1/keys", keys::list),
        row(Change, "/v1/keys use remove without", keys::change),
        row(Read, "/v1/clock", status::clock),
        row(Read, "/v1/events since", events::stream),
        row(Read, "/v1/stats", stats::stats),
        row(Monitor, "/metrics", stats::metrics),
        row(Read, "/", status::page),
        row(Change, "/v1/join addr", members::join),
        row(Change, "/v1/leave wait", members::leave),
        row(Change, "/v1/forget node", members::forget),
        row(Read, "/v1/tags", members::tags),
        row(Change, "/v1/tags set hold remove", members::change_tags),
        row(Change, "/v1/log level", status::change_log),
        row(Monitor, "/healthz", status::health),
        row(Monitor, "/readyz leader leads holds", status::readiness),
    ] }
}

impl<A> Endpoint<A> {
    fn path_and_arguments(&self) -> (&'static str, &'static str) {
        self.pattern.split_once(' ').unwrap_or((self.pattern, ""))
    }

    /// If `path` belongs to this endpoint, returns the text in the place of `*`.
    fn matches<'p>(&self, path: &'p str) -> Option<&'p str> {
        let own = self.path_and_arguments().0;
        match own.split_once('*') {
            None => (own == path).then_some(""),
            Some((before, after)) => {
                path.strip_circumfix(before, after).filter(|name| !name.contains('/'))
            }
        }
    }

    fn only_reads(&self) -> bool {
        matches!(self.access, Read | Monitor)
    }

    fn verb(&self) -> Verb {
        match self.access {
            Read | Monitor | Receive | Ask => Verb::Get,
            Change | Message => Verb::Post,
            Take => Verb::Put,
            Release => Verb::Delete,
        }
    }

    /// The methods, as the header `Allow` names them. `HEAD` would take a message, and throw it away.
    fn methods(&self) -> &'static str {
        match self.access {
            Read | Monitor | Ask => "GET, HEAD",
            Receive => "GET",
            Change | Message => "POST",
            Take => "PUT",
            Release => "DELETE",
        }
    }
}

/// The endpoint of a request, and the text in the place of its `*`.
///
/// # Errors
/// There is none, or this client may not use it.
fn find<'e, 'a: 'e, 'r, const N: usize>(
    api: &Api<'a, N>,
    request: &Request<'r>,
) -> Result<(&'e Endpoint<Api<'a, N>>, &'r str), (StatusCode, &'static str)> {
    let mut found = Err((StatusCode::NotFound, "no such path; see docs/api.md"));
    for endpoint in endpoints() {
        let is_served = request.listener != METRICS || endpoint.access == Monitor;
        let Some(name) = endpoint.matches(request.path).filter(|_| is_served) else { continue };
        if endpoint.verb() == request.verb && !(request.head_only && endpoint.access == Receive) {
            found = Ok((endpoint, name));
            break;
        }
        found = Err((StatusCode::Method, ""));
    }
    if request.listener != UNIX {
        let changes = request.verb != Verb::Get
            || found.map_or_else(
                |(status, _)| status == StatusCode::Method,
                |(it, _)| !it.only_reads(),
            );
        check_guest(request, changes, api.node.status().own.name)
            .map_err(|why| (StatusCode::Forbidden, why))?;
    }
    found
}

/// Clients over TCP may not change anything, and web pages of other hosts have no access.
///
/// The owner of a web page can make its host name resolve to the agent's address (DNS rebinding), and the browser then
/// lets the page read the answers. So `Host` must be a name that no stranger controls. `--metrics` accepts all names,
/// because Prometheus may use any name of this host.
fn check_guest(request: &Request<'_>, changes: bool, own_name: &str) -> Result<(), &'static str> {
    if changes {
        return Err("TCP is for reading; changes go through the Unix socket");
    }
    let host = request.header("host").next();
    let is_own = |host| match parse_target(str::from_utf8(host).unwrap_or_default(), HTTP_PORT) {
        Ok(Target::Address(_)) => true,
        Ok(Target::Name(name, _)) => {
            name.eq_ignore_ascii_case("localhost") || name.eq_ignore_ascii_case(own_name)
        }
        Err(_) => false,
    };
    if request.listener == HTTP && !host.is_none_or(is_own) {
        return Err("the header Host must be an IP address, localhost or the name of the node");
    }
    let is_same = |origin: &[u8]| {
        let both = origin.strip_prefix(b"http://").zip(host);
        both.is_some_and(|(origin, host)| origin.eq_ignore_ascii_case(host))
    };
    if !request.header("origin").all(is_same)
        || request.header("sec-fetch-site").any(|site| site.eq_ignore_ascii_case(b"cross-site"))
    {
        return Err(
            "web pages of other hosts have no access: see the headers Origin and Sec-Fetch-Site",
        );
    }
    Ok(())
}

fn refuse_method<const N: usize>(call: &mut Call<'_, '_>) {
    let path = call.request.path;
    let methods = core::fmt::from_fn(|f| {
        let mut comma = "";
        for endpoint in endpoints::<N>().iter().filter(|it| it.matches(path).is_some()) {
            write!(f, "{}{}", core::mem::replace(&mut comma, ", "), endpoint.methods())?;
        }
        Ok(())
    });
    call.refuse(StatusCode::Method, &format_args!("use {methods} here"));
    call.reply.add_headers(format_args!("Allow: {methods}\r\n"));
}

impl<const N: usize> App for Api<'_, N> {
    fn body_limit(&self, request: &Request<'_>) -> Option<usize> {
        let (endpoint, _) = find(self, request).ok()?;
        Some(if endpoint.access == Message { MESSAGE_BYTES } else { 0 })
    }

    fn respond(
        &mut self,
        request: &Request<'_>,
        cursor: Option<Cursor>,
        reply: &mut Reply<'_>,
    ) -> Next {
        // The agent may have been paused since it made this `Api`.
        self.read_clocks();
        let mut space = [0; _];
        let mut call = Call::new(request, cursor, reply);
        match find(self, request) {
            Err((StatusCode::Method, _)) => refuse_method::<N>(&mut call),
            Err((status, why)) => _ = call.refuse(status, &why),
            Ok((endpoint, name)) => {
                let known = endpoint.path_and_arguments().1;
                match Arguments::read(request.query, known, name, &mut space) {
                    Ok(arguments) => {
                        call.arguments = arguments;
                        let _ = (endpoint.handler)(self, &mut call);
                    }
                    Err((name, why)) => {
                        let known = if known.is_empty() { "none" } else { known };
                        let why = format_args!("{why}; this request takes: {known}");
                        call.refuse_text(StatusCode::BadRequest, "argument", name, &why);
                    }
                }
                // If the lease ends before the page is sent, the handler is called again. No change may happen twice.
                if endpoint.only_reads() {
                    self.set_lease_as_basis(call.reply);
                }
            }
        }
        call.next
    }

    /// Stops the work for a client that has gone.
    fn abandon(&mut self, request: &Request<'_>, cursor: Cursor) {
        let Ok((endpoint, _)) = find(self, request) else { return };
        match (endpoint.access, request.path) {
            (Take, _) => locks::abandon(self, cursor),
            (Receive, _) => messages::abandon_receiving(self, cursor),
            (Ask, _) | (_, "/v1/send" | "/v1/broadcast") => {
                self.messages.end_call(self.now, cursor.number);
            }
            (Message, _) => messages::abandon_answering(self, cursor),
            // A change that went on could undo the next one of the same operator.
            (_, "/v1/leader" | "/v1/config") => council::abandon(self, cursor),
            (_, "/v1/tags") => {
                let (known, mut space) = (endpoint.path_and_arguments().1, [0; _]);
                let arguments = Arguments::read(request.query, known, "", &mut space);
                if let Some(tag) = arguments.ok().and_then(|it| it.get("set")) {
                    self.holds.release(self.node, self.now, tag);
                }
            }
            _ => {}
        }
    }

    fn holds(&mut self, basis: Basis) -> bool {
        self.basis_holds(basis)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::tests::described_endpoints;

    #[test]
    fn documents_have_every_endpoint_and_its_arguments() {
        let (mut described, mut rows) = (Vec::new(), Vec::new());
        let page = include_str!("../../../docs/api.md");
        for [method, path, arguments, summary] in described_endpoints() {
            let name = |lock, message| path.replace("{name}", lock).replace("{id}", message);
            let row = format!("| `{method} {}` | {summary} |", name("NAME", "ID"));
            assert!(page.contains(&row), "docs/api.md lacks {row}");
            described.push(format!("{method} {} {arguments}", name("*", "*")).trim().to_owned());
        }
        for endpoint in endpoints::<8>() {
            let method = endpoint.methods().split(',').next().unwrap();
            rows.push(format!("{method} {}", endpoint.pattern));
        }
        described.sort();
        rows.sort();
        assert_eq!(described, rows, "docs/openapi.json, and the endpoints of the agent");
    }
}
