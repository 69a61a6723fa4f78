//! Checks the requests of guests, which are clients over TCP. Guests may not change anything, and web pages of other
//! hosts have no access.

use super::{HTTP, UNIX};
use crate::discovery::address::{HTTP_PORT, Target, parse_target};
use crate::http::Request;
use crate::sys::text::same_word;

/// Returns why the API refuses a request, or `None` if it accepts the request.
///
/// `changes` is true if the request changes something, takes a message out of the inbox, or makes this node ask all
/// members.
///
/// The owner of a web page can make the page's host name resolve to the agent's address (DNS rebinding). Then the
/// browser lets the page read the agent's answers. The header `Host` contains the page's host name, so the API refuses
/// names that it does not know. The port of `--metrics` accepts all names, because Prometheus may use any name of this
/// host.
pub(super) fn refusal(
    request: &Request<'_>,
    changes: bool,
    own_name: &str,
) -> Option<&'static str> {
    if request.listener == UNIX {
        return None;
    }
    if changes {
        return Some("TCP is for reading; changes go through the Unix socket");
    }
    let host = request.header("host").next();
    if request.listener == HTTP && !host.is_none_or(|host| is_safe(host, own_name)) {
        return Some("the header Host must be an IP address, localhost or the name of the node");
    }
    let is_foreign = |origin: &[u8]| {
        let origin = origin.strip_prefix(b"http://");
        origin.is_none_or(|origin| host.is_none_or(|host| !same_word(origin, host)))
    };
    let is_cross_site = |site: &[u8]| same_word(site, b"cross-site");
    if request.header("origin").any(is_foreign)
        || request.header("sec-fetch-site").any(is_cross_site)
    {
        return Some(
            "web pages of other hosts have no access: see the headers Origin and Sec-Fetch-Site",
        );
    }
    None
}

/// DNS rebinding needs a host name that the attacker controls. So an IP address, `localhost` and the name of the node
/// are safe.
fn is_safe(host: &[u8], own_name: &str) -> bool {
    let Ok(text) = core::str::from_utf8(host) else { return false };
    match parse_target(text, HTTP_PORT) {
        Ok(Target::Address(_)) => true,
        Ok(Target::Name(name, _)) => {
            let is = |known: &str| same_word(name.as_bytes(), known.as_bytes());
            is("localhost") || is(own_name)
        }
        Err(_) => false,
    }
}
