//! Answers of the API when the process is paused between writing and sending them.

use midge::council::Constants;

use super::cluster::{founded, started, world};
use super::*;
use crate::sys::os;

/// A pause that is longer than a lease, and one that is shorter.
const LONG: Duration = Duration::from_secs(3);
const SHORT: Duration = Duration::from_millis(1);

/// Returns the answer to `GET path`. Before the server sends an answer, it asks [`App::holds`] whether the answer is
/// still true. The process is paused just before this check.
fn after(pause: Duration, world: &mut World<Cluster>, path: &str) -> String {
    world.app.pause = pause;
    let answer = world.ask(&get(path)).take_only_answer();
    assert_eq!(world.app.pause, Duration::ZERO, "{path}: the server has to check the answer");
    answer.text().into()
}

#[test]
fn leader_rewrites_its_answer_after_a_long_pause() {
    for (path, leads, leads_not) in [
        ("/v1/leader", "\"valid\":\"yes\"", "\"valid\":\"no\""),
        ("/v1/leader?for=500", "\"valid\":\"yes\"", "\"valid\":\"no\""),
        ("/v1/status", "\"valid\":\"yes\"", "\"valid\":\"no\""),
        ("/v1/members", "\"leader\":true", "\"leader\":false,\"rtt_us\":null"),
        ("/v1/voters", "\"leader\":true", "\"leader\":false"),
        ("/readyz?leader=1", "ok\n", "\"code\":\"not_ready\""),
        ("/metrics", "\nmidge_leads 1\n", "\nmidge_leads 0\n"),
    ] {
        let mut world = founded(3, 0);
        let text = after(SHORT, &mut world, path);
        assert!(text.contains(leads), "{path}: {text}");
        let text = after(LONG, &mut world, path);
        assert!(text.contains(leads_not) && !text.contains(leads), "{path}: {text}");
    }
}

/// The server must not check the answer to a request that changes something. If it found the answer out of date, it
/// would handle the request again, and make the change twice.
#[test]
fn answer_to_a_change_is_not_written_again() {
    let mut world = founded(3, 0);
    world.app.pause = LONG;
    assert_eq!(world.post("/v1/tags?set=a=b").status, 200);
    assert_eq!(world.app.pause, LONG, "the server must not check the answer");
}

/// Asks the first node who leads. The leader is the second node. With `confirm=1`, the first node asks the leader
/// before it answers. Returns the answer, which the first node sends after a pause.
fn confirmed(constants: Constants, for_ms: u64, pause: Duration) -> Value {
    let mut cluster = started(4);
    cluster.nodes[1].found(START, constants).unwrap();
    cluster.run(Duration::from_secs(12));
    let mut world = world(cluster);
    world.app.pause = pause;
    let (status, answer) = world.request_json(&format!("GET /v1/leader?confirm=1&for={for_ms}"));
    assert_eq!((status, world.app.pause), (200, Duration::ZERO));
    answer
}

/// The client lease lasts for 0.5 s. After a pause of the same length, it is over.
#[test]
fn claim_of_another_node_is_not_passed_on_after_a_long_pause() {
    assert_eq!(confirmed(Constants::DEFAULT, 500, SHORT)["valid"], "yes");
    let answer = confirmed(Constants::DEFAULT, 500, Duration::from_millis(500));
    assert_eq!((&answer["valid"], &answer["valid_until"]), (&"unknown".into(), &Value::Null));
}

#[test]
fn client_lease_from_another_node_is_shortened_by_the_drift_of_both_clocks() {
    let constants = Constants { drift_ppm: 100_000, ..Constants::DEFAULT };
    let answer = confirmed(constants, 500, SHORT);
    // Each clock may be wrong by 10 %: while one counts 1.1 s, the other may count only 0.9 s.
    let shortened_ms = 500 * 9 / 11;
    let until = answer["valid_until"].as_u64().expect("the client has a lease");
    assert!(until <= os::unix_ms() + shortened_ms, "{answer}");
}
