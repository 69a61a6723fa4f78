//! Requests that no endpoint accepts.

use super::*;

#[test]
fn unknown_path_or_wrong_method_is_refused() {
    let mut world = Cluster::world(1);
    assert_eq!(world.ask(&get("/healthz")).take_only_answer().text(), "ok\n");
    for path in ["//", "/v1", "/v1/members/", "/V1/members", "/v1/member", "*"] {
        let answer = world.ask(&get(path)).take_only_answer();
        assert_eq!((answer.status, &json(&answer)["code"]), (404, &"not_found".into()), "{path}");
    }
    for (method, path, allow) in [
        ("POST", "/v1/members", "GET, HEAD"),
        ("DELETE", "/v1/status", "GET, HEAD"),
        ("GET", "/v1/join?addr=10.0.0.7", "POST"),
        ("HEAD", "/v1/leave", "POST"),
        ("OPTIONS", "/healthz", "GET, HEAD"),
    ] {
        let request = format!("{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        let client = world.ask(request.as_bytes());
        assert!(client.text().starts_with("HTTP/1.1 405 "), "{method} {path}");
        assert!(client.text().contains(&format!("\r\nAllow: {allow}\r\n")), "{method} {path}");
    }
    assert!(world.app.nodes[0].status().seeds.is_empty(), "GET /v1/join adds no seed");
    assert!(!world.app.nodes[0].status().leaving);
}

/// Checks that the request is refused as malformed, with an error that has this text.
fn check_refusal(world: &mut World<Cluster>, request: &str, text: &str) {
    let bytes = format!("{request} HTTP/1.1\r\nHost: x\r\n\r\n");
    let answer = world.ask(bytes.as_bytes()).take_only_answer();
    assert_eq!(answer.status, 400, "{request}: {}", answer.text());
    let error = json(&answer);
    assert!(error["error"].as_str().unwrap().contains(text), "{request}: {error}");
}

#[test]
fn every_endpoint_refuses_an_unknown_or_empty_argument_and_names_it() {
    let mut world = Cluster::world(1);
    for [method, path, arguments, _] in described_endpoints() {
        let start = format!("{method} {}?", path.replace("{name}", "a").replace("{id}", "1"));
        let mut check = |query: &str, name: &str, why: &str| {
            check_refusal(&mut world, &format!("{start}{query}"), &format!("'{name}': {why}"));
        };
        for name in ["tags", "%74ag", "\"\\<b>"] {
            check(&format!("{name}=1"), name, "unknown");
        }
        for name in arguments.split_whitespace() {
            check(name, name, "empty");
            check(&format!("{name}="), name, "empty");
            check(&format!("{name}=1&&other"), "other", "unknown");
            check(&format!("{name}s=1"), &format!("{name}s"), "unknown");
        }
    }
    assert!(!world.app.nodes[0].status().leaving);
    assert_eq!(world.text("/healthz?&"), "ok\n");
}

#[test]
fn malformed_value_does_not_count_as_a_default() {
    let mut world = Cluster::world(1);
    for (request, text) in [
        ("GET /readyz?leader=x", "leader 'x': give 0 or 1"),
        ("GET /readyz?leads=0&leads=0", "'leads': given more than once"),
        ("GET /v1/members?quiet=2", "quiet '2': give 0 or 1"),
        ("GET /v1/members?state=dead", "state 'dead'"),
        ("GET /v1/members?state=alive,", "state 'alive,'"),
        ("GET /v1/members?state=%zz", "'state': not percent-encoded"),
        ("GET /v1/members?tag=a=b,", "tag 'a=b,'"),
        ("GET /v1/members?tag=+", "tag ' '"),
        ("GET /v1/members?tag=%0A%22", "tag '\n\"'"),
    ] {
        check_refusal(&mut world, request, text);
    }
    let long_name = format!("DELETE /v1/locks/{}?token=1", "x".repeat(65));
    check_refusal(&mut world, &long_name, "1 to 64 bytes");
}

/// People paste a key where its fingerprint belongs, or into the wrong window.
#[test]
fn no_error_repeats_a_part_of_a_key() {
    const KEY: &str = "q83vEjRWeJCrze8SNFZ4+KvN7xI0VniQq83v+/RWeJA=";
    let hex = "5e1f".repeat(16);
    let texts = [KEY.into(), format!("%0A{KEY}"), format!("{}{KEY}", "-".repeat(24)), hex.clone()];
    let mut world = Cluster::world(1);
    world.app.keys = KeyOrders::new(true, helper::fork, Token(0));
    for [method, path, arguments, _] in described_endpoints() {
        let start = format!("{method} {}?", path.replace("{name}", "a").replace("{id}", "1"));
        for text in &texts {
            let values = arguments.split_whitespace().map(|name| format!("{name}={text}"));
            for query in values.chain([text.clone()]) {
                let request = format!("{start}{query} HTTP/1.1\r\nHost: x\r\n\r\n");
                let Some(answer) = world.ask(request.as_bytes()).take() else { continue };
                if answer.status >= 400 {
                    let error = json(&answer)["error"].as_str().unwrap().replace(' ', "+");
                    let repeats =
                        |key: &str| (8..key.len()).any(|end| error.contains(&key[end - 8..end]));
                    assert!(!repeats(KEY) && !repeats(&hex), "{start}{query}: {error}");
                }
            }
        }
    }
}

#[test]
fn error_is_text_if_the_client_accepts_only_text() {
    let mut world = Cluster::world(1);
    let request = b"POST /v1/join?addr=ho..st HTTP/1.1\r\nHost: x\r\nAccept: text/plain\r\n\r\n";
    let answer = world.ask(request).take_only_answer();
    assert_eq!(answer.status, 400);
    assert!(answer.text().starts_with("addr 'ho..st'"), "{}", answer.text());
    assert!(answer.text().ends_with('\n') && !answer.text().contains('{'));
    // A client that accepts both gets JSON.
    let both = b"GET /healthy HTTP/1.1\r\nHost: x\r\nAccept: text/plain, application/json\r\n\r\n";
    json(&world.ask(both).take_only_answer());
}

#[test]
fn arguments_in_the_body_are_refused() {
    let mut world = Cluster::world(1);
    let request = b"POST /v1/join HTTP/1.1\r\nHost: x\r\nContent-Length: 13\r\n\r\naddr=10.0.0.7";
    let answer = world.ask(request).take_only_answer();
    assert_eq!(answer.status, 413);
    assert_eq!(json(&answer)["error"], "this request must have no body: arguments go in the query");
}
