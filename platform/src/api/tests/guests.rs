//! Answers to guests, which are clients over TCP.

use super::*;

impl World<Cluster> {
    pub(super) fn guest(&mut self, listener: usize, request: &str) -> Answer {
        let mut client = self.connect_to(listener);
        client.send(format!("{request}\r\n\r\n").as_bytes());
        self.exchange(&mut client);
        client.take().expect("an answer")
    }
}

#[test]
fn guest_can_only_read() {
    let mut world = Cluster::world(1);
    for path in ["members", "status", "stats", "tags"] {
        let request = format!("GET /v1/{path} HTTP/1.1\r\nHost: 127.0.0.1:6435");
        assert_eq!(world.guest(HTTP, &request).status, 200, "{path}");
    }
    for path in ["/metrics", "/healthz"] {
        let request = format!("GET {path} HTTP/1.1\r\nHost: 127.0.0.1:6435");
        assert_eq!(world.guest(HTTP, &request).status, 200, "{path}");
    }
    for path in ["leave", "join?addr=10.0.0.9", "forget?node=x", "tags?set=a=b", "log?level=warn"] {
        let request = format!("POST /v1/{path} HTTP/1.1\r\nHost: 127.0.0.1:6435");
        let answer = world.guest(HTTP, &request);
        assert_eq!((answer.status, &json(&answer)["code"]), (403, &"forbidden".into()), "{path}");
        let request = format!("GET /v1/{path} HTTP/1.1\r\nHost: 127.0.0.1:6435");
        // `GET /v1/tags` exists, and takes no arguments.
        let status = if path.starts_with("tags") { 400 } else { 403 };
        assert_eq!(world.guest(HTTP, &request).status, status, "{path}: refused with GET, too");
        let request = format!(
            "POST /v1/{path} HTTP/1.1\r\nHost: 127.0.0.1:6435\r\nContent-Length: 1\r\n\r\nx"
        );
        assert_eq!(world.guest(HTTP, &request).status, 403, "{path}: refused with a body, too");
    }
    assert_eq!(world.guest(HTTP, "DELETE /v1/status HTTP/1.1\r\nHost: localhost").status, 403);
    let status = world.app.nodes[0].status();
    assert!(!status.leaving && status.seeds.is_empty());
}

/// The owner of a web page can make the page's host name resolve to the agent's address (DNS rebinding). Then the
/// browser lets the page read the agent's answers. So the agent refuses host names that it does not know.
#[test]
fn host_header_of_a_guest_must_be_an_address_localhost_or_the_node_name() {
    let mut world = Cluster::world(1);
    for host in [
        "127.0.0.1",
        "127.0.0.1:6435",
        "10.0.0.1:80",
        "[::1]:6435",
        "[2001:db8::1]",
        "localhost",
        "LocalHost:6435",
        "node-0",
        "Node-0:6435",
    ] {
        let answer = world.guest(HTTP, &format!("GET /v1/status HTTP/1.1\r\nHost: {host}"));
        assert_eq!(answer.status, 200, "{host}");
    }
    for host in [
        "evil.example",
        "evil.example:6435",
        "127.0.0.1.evil.example",
        "localhost.evil.example",
        "node-0.evil.example",
        "10.0.0",
        "user@127.0.0.1",
        "localhost:@evil.com",
        "localhost:80x",
        "node-0:99999",
        "",
        "127.0.0.1:99999",
        "\u{fc}",
    ] {
        let answer = world.guest(HTTP, &format!("GET /v1/status HTTP/1.1\r\nHost: {host}"));
        assert_eq!((answer.status, &json(&answer)["code"]), (403, &"forbidden".into()), "{host}");
    }
    // A request without `Host` cannot come from a browser.
    assert_eq!(world.guest(HTTP, "GET /v1/status HTTP/1.0").status, 200);
    // This request comes through the Unix socket, where `Host` does not matter.
    assert_eq!(
        world.ask(b"GET /v1/status HTTP/1.1\r\nHost: any.name\r\n\r\n").take_only_answer().status,
        200
    );
}

#[test]
fn web_page_with_another_origin_is_refused() {
    let mut world = Cluster::world(1);
    for (origin, status) in [
        ("http://127.0.0.1:6435", 200),
        ("http://127.0.0.1", 403),
        ("https://127.0.0.1:6435", 403),
        ("http://evil.example", 403),
        ("null", 403),
        ("", 403),
    ] {
        let request =
            format!("GET /v1/members HTTP/1.1\r\nHost: 127.0.0.1:6435\r\nOrigin: {origin}");
        assert_eq!(world.guest(HTTP, &request).status, status, "{origin}");
    }
}

/// When a web page loads an image or a script from the agent, the browser sends `Sec-Fetch-Site`, but no `Origin`.
#[test]
fn cross_site_request_is_refused() {
    let mut world = Cluster::world(1);
    for (site, status) in [("same-origin", 200), ("none", 200), ("Cross-Site", 403)] {
        for listener in [HTTP, METRICS] {
            let request =
                format!("GET /metrics HTTP/1.1\r\nHost: 10.0.0.1\r\nSec-Fetch-Site: {site}");
            assert_eq!(world.guest(listener, &request).status, status, "{site}");
        }
    }
    // On the metrics port, `Origin` must have the same name as `Host`.
    let request = "GET /metrics HTTP/1.1\r\nHost: any.name\r\nOrigin: http://other.name";
    assert_eq!(world.guest(METRICS, request).status, 403);
    let request = "GET /metrics HTTP/1.1\r\nHost: any.name\r\nOrigin: http://any.name";
    assert_eq!(world.guest(METRICS, request).status, 200);
}

#[test]
fn metrics_port_serves_only_metrics_and_health() {
    let mut world = Cluster::world(1);
    for (path, status) in [
        ("/metrics", 200),
        ("/healthz", 200),
        // The node has not joined a cluster, so it is not ready.
        ("/readyz", 503),
        ("/v1/members", 404),
        ("/v1/status", 404),
        ("/v1/events", 404),
        ("/", 404),
    ] {
        // The metrics port accepts any `Host`, because Prometheus and load balancers may know the node by any name.
        let request = format!("GET {path} HTTP/1.1\r\nHost: node-0.example.com:6435");
        assert_eq!(world.guest(METRICS, &request).status, status, "{path}");
    }
    assert_eq!(world.guest(METRICS, "POST /v1/leave HTTP/1.1\r\nHost: x").status, 403);
    assert_eq!(world.guest(METRICS, "POST /metrics HTTP/1.1\r\nHost: x").status, 403);
    assert!(!world.app.nodes[0].status().leaving);
}
