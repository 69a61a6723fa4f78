//! Malformed, ambiguous and too large requests: each gets an error, and the connection ends.

use super::*;

/// Sends a wrong request, which must get this error. A valid request follows, and must get no answer: after a wrong
/// one, the server might not know where the next request begins.
#[track_caller]
fn refused(request: &[u8], status: u16, error: &str) {
    let mut world = World::new();
    let mut client = world.connect();
    client.send(request);
    client.send(&get("/smuggled"));
    world.exchange(&mut client);
    let answer = client.take_only_answer();
    let shown = String::from_utf8_lossy(&request[..request.len().min(100)]).into_owned();
    assert_eq!(answer.status, status, "{shown:?}: {}", answer.text());
    assert!(answer.text().contains(error), "{shown:?}: {}", answer.text());
    assert_eq!(answer.header("Connection"), Some("close"));
    client.wait_for_end();
    assert!(!world.app.seen.iter().any(|path| path == "/smuggled"), "{shown:?}");
    assert_eq!(world.server.stats().refused, 1, "{shown:?}");
    // When the client is gone, the server keeps no deadline for it.
    drop(client);
    world.settle();
    assert_eq!(world.server.poll_timeout(), None, "{shown:?}");
}

#[test]
fn malformed_request_line_is_refused() {
    for line in [
        "GET",
        "GET /hello",
        "GET  /hello HTTP/1.1",
        " GET /hello HTTP/1.1",
        "G\u{1}T /hello HTTP/1.1",
        "GET /he\u{1}llo HTTP/1.1",
        "GET /hello HTTP/1.1\r",
        "GET /hello HTTP/1.1 ",
        "GET /hello HTTP/1.1.1",
        "\u{16}\u{3}\u{1}",
        "{}",
        "GET\t/hello HTTP/1.1",
        "G(T /hello HTTP/1.1",
    ] {
        refused(format!("{line}\r\nHost: x\r\n\r\n").as_bytes(), 400, "\"code\":\"bad_request\"");
    }
    refused(b"GET /\xff HTTP/1.1\r\nHost: x\r\n\r\n", 400, "the request line is malformed");
}

#[test]
fn target_that_is_neither_a_path_nor_an_http_url_is_refused() {
    for target in ["hello", "host:80", "ftp://x/hello", "?x"] {
        let line = format!("GET {target} HTTP/1.1\r\nHost: x\r\n\r\n");
        refused(line.as_bytes(), 400, "the request target must begin with a slash");
    }
}

#[test]
fn unknown_version_is_refused() {
    for version in ["HTTP/2.0", "HTTP/0.9", "HTTP/1.2", "http/1.1", "HTTP/11", "", " HTTP/1.1"] {
        let request = format!("GET /hello {version}\r\nHost: x\r\n\r\n");
        refused(request.as_bytes(), 505, "\"code\":\"bad_request\"");
    }
    refused(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 505, "must end with HTTP/1.1 or HTTP/1.0");
}

#[test]
fn line_feed_alone_is_refused() {
    for request in [
        "GET /hello HTTP/1.1\nHost: x\n\n",
        "GET /hello HTTP/1.1\r\nHost: x\n\r\n",
        "GET /hello HTTP/1.1\r\nHost: x\r\n\n",
        "\nGET /hello HTTP/1.1\r\nHost: x\r\n\r\n",
        "\r\n\nGET /hello HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET /hello HTTP/1.1\r\nHost: x\r\nX: a\nTransfer-Encoding: chunked\r\n\r\n",
    ] {
        refused(request.as_bytes(), 400, "a line must end with CR LF");
    }
}

#[test]
fn malformed_header_is_refused() {
    for header in [
        "no colon",
        "Space : x",
        ": x",
        "Na\u{0}me: x",
        "Name: \u{0}",
        "Name: a\rb: c",
        " Folded: x",
        "N\u{e4}me: x",
        "Name\u{7f}: x",
        "Name: \u{7f}",
        "\tTab: x",
    ] {
        let request = format!("GET /hello HTTP/1.1\r\nHost: x\r\n{header}\r\n\r\n");
        refused(request.as_bytes(), 400, "\"code\":\"bad_request\"");
    }
    let folded = b"GET /hello HTTP/1.1\r\nHost: x\r\nX: a\r\n b\r\n\r\n";
    refused(folded, 400, "a header is malformed");
}

#[test]
fn http_1_1_request_without_host_and_request_with_two_hosts_are_refused() {
    refused(b"GET /hello HTTP/1.1\r\n\r\n", 400, "a request needs one Host header");
    refused(b"GET /hello HTTP/1.1\r\nHost: x\r\nhost: x\r\n\r\n", 400, "one Host header");
    refused(b"GET /hello HTTP/1.0\r\nHost: x\r\nHost: y\r\n\r\n", 400, "one Host header");
}

#[test]
fn content_length_that_is_repeated_or_not_a_number_is_refused() {
    for (lengths, error) in [
        ("Content-Length: 5\r\nContent-Length: 5", "Content-Length is given more than once"),
        ("Content-Length: 5\r\ncontent-length: 0", "Content-Length is given more than once"),
        ("Content-Length: 5, 5", "Content-Length is not a number"),
        ("Content-Length: +5", "Content-Length is not a number"),
        ("Content-Length: -1", "Content-Length is not a number"),
        ("Content-Length: 0x5", "Content-Length is not a number"),
        ("Content-Length: 5 5", "Content-Length is not a number"),
        ("Content-Length:", "Content-Length is not a number"),
        ("Content-Length: five", "Content-Length is not a number"),
    ] {
        let request = format!("POST /echo HTTP/1.1\r\nHost: x\r\n{lengths}\r\n\r\nabcde");
        refused(request.as_bytes(), 400, error);
    }
}

#[test]
fn other_transfer_encoding_is_refused() {
    for coding in ["identity", "gzip, chunked", "xchunked", ""] {
        for length in ["", "Content-Length: 5\r\n"] {
            let request = format!(
                "POST /echo HTTP/1.1\r\nHost: x\r\n{length}Transfer-Encoding: {coding}\r\n\r\n\
                 5\r\nabcde\r\n0\r\n\r\n"
            );
            refused(request.as_bytes(), 501, "the only Transfer-Encoding is chunked");
        }
    }
}

#[test]
fn unknown_expectation_is_refused() {
    let request = b"POST /echo HTTP/1.1\r\nHost: x\r\nExpect: tea\r\nContent-Length: 1\r\n\r\na";
    refused(request, 417, "only Expect: 100-continue is understood");
}

#[test]
fn body_that_is_too_large_is_refused() {
    let request = |path: &str, length: &str| {
        format!("POST {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {length}\r\n\r\nabcde")
    };
    for (path, length, error) in [
        ("/hello", "5", "this request must have no body: arguments go in the query"),
        ("/small", "11", "the body exceeds 10 bytes"),
        ("/echo", "16385", "the body exceeds 16384 bytes"),
        ("/echo", "18446744073709551615", "the body exceeds 16384 bytes"),
        ("/echo", "99999999999999999999999999999", "the body exceeds 16384 bytes"),
    ] {
        refused(request(path, length).as_bytes(), 413, error);
        let expecting =
            request(path, length).replace("Content-L", "Expect: 100-continue\r\nContent-L");
        refused(expecting.as_bytes(), 413, error);
    }
}

#[test]
fn client_that_still_sends_a_large_body_gets_the_error() {
    let mut world = World::new();
    let mut client =
        world.ask(b"POST /small HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n");
    for _ in 0..100 {
        client.send(&[b'x'; 10_000]);
        world.settle();
    }
    client.read(usize::MAX);
    assert_eq!(client.take_only_answer().status, 413);
}

#[test]
fn error_does_not_wait_for_the_body() {
    let mut world = World::new();
    let mut client = world
        .ask(b"POST /nowhere HTTP/1.1\r\nHost: x\r\nContent-Length: 9999\r\n\r\nGET /smuggled");
    let answer = client.take_only_answer();
    assert_eq!(answer.status, 404);
    assert_eq!(answer.header("Connection"), Some("close"));
    client.wait_for_end();
    assert_eq!(world.app.seen, ["/nowhere"]);
}

#[test]
fn head_that_is_too_large_is_refused() {
    let long = "x".repeat(HEAD_BYTES);
    refused(format!("GET /{long} HTTP/1.1\r\n").as_bytes(), 431, "the request head exceeds 4096");
    refused(format!("GET / HTTP/1.1\r\nHost: {long}").as_bytes(), 431, "exceeds 4096 bytes");
    refused("\r\n".repeat(HEAD_BYTES / 2).as_bytes(), 431, "exceeds 4096 bytes");
    let many = "A: b\r\n".repeat(HEADERS);
    refused(
        format!("GET /hello HTTP/1.1\r\nHost: x\r\n{many}\r\n").as_bytes(),
        431,
        "more than 24 headers",
    );
}

#[test]
fn largest_head_is_accepted() {
    for excess in [0, 1] {
        let frame = "GET /hello HTTP/1.1\r\nHost: x\r\nPadding: \r\n\r\n".len();
        let padding = "p".repeat(HEAD_BYTES - frame + excess);
        let mut world = World::new();
        let mut client = world.connect();
        let request = format!("GET /hello HTTP/1.1\r\nHost: x\r\nPadding: {padding}\r\n\r\n");
        client.send(request.as_bytes());
        world.exchange(&mut client);
        assert_eq!(client.take_only_answer().status, if excess == 0 { 200 } else { 431 });
    }
    let many = "A: b\r\n".repeat(HEADERS - 1);
    let request = format!("GET /hello HTTP/1.1\r\nHost: x\r\n{many}\r\n");
    assert_eq!(World::new().ask(request.as_bytes()).take_only_answer().status, 200);
}

#[test]
fn request_that_ends_too_early_is_refused() {
    let whole = b"POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nabc";
    for cut in 1..whole.len() {
        let mut world = World::new();
        let mut client = world.connect();
        client.send(&whole[..cut]);
        client.half_close();
        world.exchange(&mut client);
        assert_eq!(client.take_only_answer().status, 400, "cut at {cut}");
        client.wait_for_end();
        assert!(world.app.seen.is_empty());
        assert_eq!(world.server.poll_timeout(), None, "cut at {cut}");
    }
}

#[test]
fn endless_line_is_refused() {
    let mut world = World::new();
    let mut client = world.connect();
    for at in 0..HEAD_BYTES {
        // With the bit 0x80, no byte is a line feed.
        client.send(&[(at % 251) as u8 | 0x80]);
        world.settle();
    }
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().status, 431);
}
