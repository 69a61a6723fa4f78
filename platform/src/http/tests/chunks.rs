//! Chunked bodies of requests.

use super::*;

const HEAD: &str = "POST /echo HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n";

#[test]
fn chunked_body_arrives_wherever_the_input_is_cut() {
    let mut world = World::new();
    let bytes = format!("{HEAD}2\r\nab\r\nA\r\n0\r\n\r\n12345\r\n0\r\n\r\n{HEAD}0\r\n\r\n");
    for len in 1..=bytes.len() {
        let mut client = world.connect();
        for part in bytes.as_bytes().chunks(len) {
            client.send(part);
            world.exchange(&mut client);
        }
        assert_eq!(client.take().unwrap().text(), "12 ab0\r\n\r\n12345");
        assert_eq!(client.take_only_answer().text(), "0 ");
    }
}

#[test]
fn limit_of_a_chunked_body_does_not_count_its_framing() {
    let mut world = World::new();
    let padding = "x".repeat(HEAD_BYTES - HEAD.len() - 5);
    let head = HEAD.replace("Host", &format!("X: {padding}\r\nHost"));
    for (bytes, status) in [(BODY_BYTES, 200), (BODY_BYTES + 1, 413)] {
        let body = "1\r\nx\r\n".repeat(bytes);
        let answer =
            world.ask(format!("{head}{body}00000000\r\n\r\n").as_bytes()).take_only_answer();
        assert_eq!(answer.status, status, "{}", answer.text());
    }
    let small = HEAD.replace("echo", "small") + "b\r\n";
    assert_eq!(world.ask(small.as_bytes()).take_only_answer().status, 413);
}

#[test]
fn framing_that_another_parser_could_read_differently_is_refused() {
    let mut world = World::new();
    let bodies = [
        "\r\n",
        "1\nx\r\n",
        "1\r\nxy\r\n",
        "1\r\nx\n",
        "+1\r\n",
        "0x1\r\n",
        "1 \r\n",
        " 1\r\n",
        "1;a\r\n",
        "000000001\r\n",
        "0\r\nX: y\r\n\r\n",
        "0\r\n\n",
    ];
    let heads = [
        HEAD.replace("Host", "Content-Length: 5\r\nHost"),
        HEAD.replace("Host", "Transfer-Encoding: chunked\r\nHost"),
        HEAD.replace("1.1", "1.0"),
    ];
    let requests = bodies.map(|body| format!("{HEAD}{body}"));
    for request in requests.into_iter().chain(heads.map(|head| head + "0\r\n\r\n")) {
        let mut client = world.ask(request.as_bytes());
        assert_eq!(client.take_only_answer().status, 400, "{request}");
        client.wait_for_end();
    }
    assert!(world.app.seen.is_empty());
}
