//! The status page. `platform/tests/process/page.rs` checks that the compressed page is made from `page.html`.

use super::*;
use crate::api::status::PAGE;

const SOURCE: &str = include_str!("../page.html");

const PAGE_BYTES_MAX: usize = 8_192;

/// Local clients use the Unix socket. Guests use TCP.
#[test]
fn status_page_is_served_to_local_clients_and_guests() {
    let mut world = Cluster::world(1);
    let local = world.ask(&get("/")).take_only_answer();
    let guest = world.guest(HTTP, "GET / HTTP/1.1\r\nHost: 127.0.0.1:6435");
    for answer in [local, guest] {
        assert_eq!((answer.status, answer.body.as_slice()), (200, PAGE));
        assert_eq!(answer.header("Content-Type"), Some("text/html; charset=utf-8"));
        assert_eq!(answer.header("Content-Encoding"), Some("gzip"));
    }
    assert!(PAGE.len() <= PAGE_BYTES_MAX);
}

#[test]
fn status_page_can_only_be_read() {
    let mut world = Cluster::world(1);
    let client = world.ask(b"HEAD / HTTP/1.1\r\nHost: x\r\n\r\n");
    assert!(client.text().contains(&format!("\r\nContent-Length: {}\r\n", PAGE.len())));
    assert!(client.text().ends_with("\r\n\r\n"), "the head alone");
    let answer = world.post("/");
    assert_eq!((answer.status, answer.header("Allow")), (405, Some("GET, HEAD")));
}

/// The page works without access to the internet, and no other host learns who opens it.
#[test]
fn status_page_loads_nothing_from_other_hosts() {
    let is_comment = |line: &&str| line.trim_start().starts_with("// ");
    // The address in the icon only names the format SVG. No browser loads it.
    const ICON: &str = "href=\"data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox=";
    assert!(SOURCE.contains(ICON));
    let source = SOURCE.replace(ICON, "");
    for line in source.lines().filter(|line| !is_comment(line)) {
        for outside in ["//", "src=", "href=", "url(", "import"] {
            assert!(!line.contains(outside), "{line}");
        }
    }
    assert!(SOURCE.contains("default-src 'none'; connect-src 'self'"));
}

/// Names and tags come from other hosts, so they could contain scripts.
#[test]
fn status_page_never_parses_text_as_html() {
    for way in ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval("] {
        assert!(!SOURCE.contains(way), "{way}");
    }
    assert!(
        SOURCE.contains("require-trusted-types-for 'script'"),
        "the browser also refuses to parse text as HTML"
    );
}

/// The page lists the members again after an event. When the node changes its own tags, there is no event, but its
/// `refutation` rises. So the page also watches `refutation`.
#[test]
fn status_page_lists_the_members_again_when_the_node_changes_its_tags() {
    let changes = SOURCE.lines().find(|line| line.contains("const changes =")).expect("a line");
    assert!(changes.contains("status.refutation"), "{changes}");
    let mut world = Cluster::world(1);
    let state = |world: &mut World<Cluster>| {
        let status = json(&world.ask(&get("/v1/status")).take_only_answer());
        (
            status["refutation"].as_u64(),
            json(&world.ask(&get("/v1/stats")).take_only_answer())["events"].clone(),
        )
    };
    let before = state(&mut world);
    assert_eq!(world.post("/v1/tags?set=role=db").status, 200);
    let after = state(&mut world);
    assert!(after.0 > before.0, "{before:?} {after:?}");
    assert_eq!(after.1, before.1);
}

/// If the clock could be set back, the page could show a lease that is too long.
#[test]
fn status_page_uses_a_monotonic_clock() {
    assert!(!SOURCE.contains("Date.now") && SOURCE.contains("performance.now"));
}
