//! Tests of events: their text, their JSON and their ids.

use midge::Change;
use midge::wire::Refusal;
use midge::{Address, Config, Duration, Incarnation, Instant, State};
use serde_json::{Value as Json, json};

use super::*;
use crate::clock::TrueTime;

const OWN: Address = Address::v4([10, 0, 0, 1], 6434);
const OTHER: Address = Address::v4([10, 0, 0, 2], 6434);

fn node() -> Box<Node<8>> {
    let mut node = Box::new(Node::EMPTY);
    let config = Config {
        tags: "zone=a,note=\"x\"",
        id: 0x12,
        epoch: 1_700_000_000_000,
        ..Config::new("a \"b\"", OWN)
    };
    node.init(&config, [1; 32], 1, Instant::ZERO).unwrap();
    node
}

fn new_events() -> Box<Events> {
    let mut events = Box::new(Events::EMPTY);
    events.begin(0x5f3a_9c01);
    events
}

fn json_text(events: &Events, record: &EventRecord) -> String {
    let mut space = [0; crate::programs::children::INPUT_BYTES];
    let mut page = TextBuffer::new(&mut space);
    events.json(record, &mut page);
    assert!(!page.is_overfull());
    core::str::from_utf8(page.written()).unwrap().into()
}

fn log_and_json(event: Event) -> (String, Json) {
    let (node, mut events) = (node(), new_events());
    let record = events.add(&*node, &event, 1_800_000_000_001).clone();
    let json = serde_json::from_str(&json_text(&events, &record)).unwrap();
    (record.to_string(), json)
}

fn member(change: Change, address: Address) -> Event {
    let incarnation = Incarnation { epoch: 1_700_000_000_000, refutation: 0 };
    Event::Member { change, address, state: State::Failed, incarnation }
}

#[test]
fn event_about_a_member_shows_its_row() {
    let (line, json) = log_and_json(member(Change::Failed, OWN));
    assert_eq!(
        line,
        r#"event=member_failed addr=10.0.0.1:6434 incarnation=1700000000000.0 name="a \"b\"""#
    );
    let expected = json!({
        "id": "5f3a9c01-1", "event": "member_failed", "time_ms": 1_800_000_000_001_u64,
        "member": {
            "name": "a \"b\"", "addr": "10.0.0.1:6434", "id": "0000000000000012",
            "state": "failed", "epoch": 1_700_000_000_000_u64, "refutation": 0,
            "tags": {"zone": "a", "note": "\"x\""},
        },
        "detail": null,
    });
    assert_eq!(json, expected);
}

/// One event is about a member whose row is deleted, and the other one about a member that has restarted since the
/// event.
#[test]
fn event_without_a_matching_row_shows_only_address_and_incarnation() {
    let deleted = member(Change::Forgotten, OTHER);
    let incarnation = Incarnation { epoch: 5, refutation: 6 };
    let change = Change::Forgotten;
    let restarted = Event::Member { change, address: OWN, state: State::Left, incarnation };
    for (event, line) in [
        (deleted, "event=member_forgotten addr=10.0.0.2:6434 incarnation=1700000000000.0 name="),
        (restarted, "event=member_forgotten addr=10.0.0.1:6434 incarnation=5.6 name="),
    ] {
        let (logged, json) = log_and_json(event);
        assert_eq!(logged, line);
        assert_eq!(json["member"]["id"], Json::Null);
        assert_eq!(json["member"]["tags"], json!({}));
    }
}

#[test]
fn events_have_their_names_and_details() {
    let conflict = |address| Event::AddressConflict { address };
    let refused = |reason| Event::Refused { by: OTHER, reason };
    for (event, line, detail) in [
        (Event::Joined, "joined members=1 note=\"the first", json!({"members": 1})),
        (Event::Isolated, "isolated note=\"no member", Json::Null),
        (
            Event::NoAnswer,
            "no_answer seeds=0 own_addr=10.0.0.1:6434 note=\"no address",
            json!({"seeds": 0, "own_addr": "10.0.0.1:6434"}),
        ),
        (Event::Left, "left", Json::Null),
        (
            conflict(OWN),
            "address_conflict addr=10.0.0.1:6434 note=\"another live node uses the address of this",
            json!({"addr": "10.0.0.1:6434"}),
        ),
        (
            conflict(OTHER),
            "address_conflict addr=10.0.0.2:6434 note=\"two live",
            json!({"addr": "10.0.0.2:6434"}),
        ),
        (
            Event::NameConflict { first: OWN, second: OTHER },
            "name_conflict addr=10.0.0.1:6434 incarnation=1700000000000.0 name=\"a \\\"b\\\"\" \
             other=10.0.0.2:6434",
            json!({"other": "10.0.0.2:6434"}),
        ),
        (
            Event::IdConflict { first: OWN, second: OTHER },
            "id_conflict addr=10.0.0.1:6434 incarnation=1700000000000.0 name=\"a \\\"b\\\"\" \
             other=10.0.0.2:6434 note=\"two live members have the same node id",
            json!({"other": "10.0.0.2:6434"}),
        ),
        (
            Event::ForeignCluster { from: OTHER },
            "foreign_cluster from=10.0.0.2:6434 note=",
            json!({"from": "10.0.0.2:6434"}),
        ),
        (
            Event::NotSealed { from: OTHER },
            "not_sealed from=10.0.0.2:6434 note=\"that node sends without a key",
            json!({"from": "10.0.0.2:6434"}),
        ),
        (
            Event::NoKey { from: OTHER },
            "no_key from=10.0.0.2:6434 note=\"that node sends sealed",
            json!({"from": "10.0.0.2:6434"}),
        ),
        (
            Event::ParameterMismatch { address: OWN, period_ms: 7 },
            "parameter_mismatch addr=10.0.0.1:6434 incarnation=1700000000000.0 \
             name=\"a \\\"b\\\"\" period_ms=7 own_period_ms=1000",
            json!({"period_ms": 7, "own_period_ms": 1000}),
        ),
        (
            Event::OtherFamily { address: OTHER },
            "other_family addr=10.0.0.2:6434 note=\"all nodes need",
            json!({"addr": "10.0.0.2:6434"}),
        ),
        (
            Event::TableFull { address: OTHER },
            "table_full addr=10.0.0.2:6434 capacity=8 note=",
            json!({"addr": "10.0.0.2:6434", "capacity": 8}),
        ),
        (Event::Partial(true), "partial partial=true", json!({"partial": true})),
        (
            refused(Refusal::Full),
            "refused by=10.0.0.2:6434 reason=full note=\"the table",
            json!({"by": "10.0.0.2:6434", "reason": "full"}),
        ),
        (
            refused(Refusal::Protocol),
            "refused by=10.0.0.2:6434 reason=protocol note=\"no protocol",
            json!({"by": "10.0.0.2:6434", "reason": "protocol"}),
        ),
        (
            refused(Refusal::Conflict),
            "refused by=10.0.0.2:6434 reason=conflict note=\"another live node",
            json!({"by": "10.0.0.2:6434", "reason": "conflict"}),
        ),
    ] {
        let (logged, json) = log_and_json(event);
        assert!(logged.starts_with(&format!("event={line}")), "{logged}");
        assert_eq!(json["detail"], detail, "{logged}");
        assert!(logged.contains(&format!("event={}", json["event"].as_str().unwrap())));
        assert_eq!(json["member"].is_null(), !logged.contains("incarnation="), "{logged}");
    }
}

#[test]
fn unavailable_clock_is_an_event() {
    let mut time = TrueTime::new(&["/nowhere/shm1"], "", 500);
    assert!(!time.read());
    let mut events = new_events();
    // This event comes first, so the id of the next one ends with 2.
    events.add(&*node(), &member(Change::Failed, OWN), 1);
    let record = events.add_clock(&time, 7).clone();
    assert_eq!(
        record.to_string(),
        "event=clock status=unavailable trouble=\"/nowhere/shm1: No such file or directory\" \
         note=\"time is unbounded; midge clock says what to do\""
    );
    assert_eq!((record.kind, record.kind.level()), (Kind::NoClock, log::Level::Warn));
    let json: Json = serde_json::from_str(&json_text(&events, &record)).unwrap();
    let expected = json!({
        "id": "5f3a9c01-2", "event": "clock", "time_ms": 7, "member": null,
        "detail": {
            "status": "unavailable",
            "trouble": "/nowhere/shm1: No such file or directory",
        },
    });
    assert_eq!(json, expected);
}

#[test]
fn each_change_of_a_member_has_its_own_event_name() {
    for (change, name) in [
        (Change::Joined, "member_joined"),
        (Change::Suspected, "member_suspected"),
        (Change::Recovered, "member_recovered"),
        (Change::Failed, "member_failed"),
        (Change::Left, "member_left"),
        (Change::Updated, "member_updated"),
        (Change::Forgotten, "member_forgotten"),
    ] {
        assert_eq!(log_and_json(member(change, OTHER)).1["event"], name);
    }
}

#[test]
fn documentation_lists_every_kind_of_event() {
    let document = include_str!("../../../../docs/api.md");
    let (_, table) = document.split_once("| event | what happened | `detail` |").unwrap();
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    let names = rows.flat_map(|row| row.split('|').nth(1).unwrap().split(','));
    let mut documented: Vec<&str> = names.map(|name| name.trim_matches([' ', '`'])).collect();
    // `Other` stands for events that this version of the agent does not know. So the documentation does not list it.
    let kinds = Kind::ALL.iter().filter(|kind| **kind != Kind::Other);
    let mut names: Vec<&str> = kinds.map(|kind| kind.name()).collect();
    names.sort_unstable();
    names.dedup();
    documented.sort_unstable();
    assert_eq!(documented, names);
}

#[test]
fn longest_event_fits_the_buffer_for_json() {
    let (node, mut events) = (node(), new_events());
    let address = Address::v6([0xfd; 16], u16::MAX);
    let mut record =
        events.add(&*node, &Event::ParameterMismatch { address, period_ms: 1 }, u64::MAX).clone();
    record.seq = u64::MAX;
    record.member = Snapshot {
        address,
        state: State::Suspect,
        incarnation: Incarnation { epoch: u64::MAX, refutation: u32::MAX },
        id: u64::MAX,
        name: "\"".repeat(midge::limits::NAME_BYTES).as_str().try_into().unwrap(),
        tags: heapless::String::new(),
    };
    let tags = format!("k={}", "\"".repeat(TAGS_BYTES - 2));
    record.has_more_tags = true;
    *events.records.last_mut().unwrap() = record;
    events.last = u64::MAX;
    *events.more_tags.last_mut().unwrap() = tags.as_str().try_into().unwrap();
    let json = json_text(&events, events.get(u64::MAX).unwrap());
    let json: Json = serde_json::from_str(&json).unwrap();
    assert_eq!(json["member"]["tags"]["k"], tags[2..]);
}

#[test]
fn event_has_all_tags_that_the_member_had() {
    let (mut node, mut events) = (node(), new_events());
    let (short, long) = ("zone=a", format!("zone=b,note={},last=1", "v".repeat(300)));
    for tags in [short, &long, short, ""] {
        node.set_tags(Instant::ZERO, tags).unwrap();
        let event = Event::NameConflict { first: OWN, second: OTHER };
        events.add(&*node, &event, 1);
    }
    for (seq, expected) in (1..).zip([short, &long, short, ""]) {
        let record = events.get(seq).unwrap();
        assert_eq!(events.tags(record, &mut [0; TAGS_BYTES]), expected);
        // The record itself has only the first tags. `Events` stores the others.
        assert_eq!(record.member.tags, if expected == long { "zone=b" } else { expected });
        let json: Json = serde_json::from_str(&json_text(&events, record)).unwrap();
        let count = expected.split(',').filter(|tag| !tag.is_empty()).count();
        assert_eq!(json["member"]["tags"].as_object().unwrap().len(), count);
    }
}

#[test]
fn newest_events_are_found_by_their_ids() {
    let (node, mut events) = (node(), new_events());
    assert_eq!((events.first(), events.last()), (1, 0));
    assert_eq!(events.after("0"), Some(1));
    assert_eq!(events.after("5f3a9c01-0"), Some(1));
    assert!(events.get(0).is_none() && events.get(1).is_none());
    // The test adds 266 events. `Events` keeps the last 256, so the first 10 are deleted.
    let count = KEPT as u64 + 10;
    for time_ms in 1..=count {
        assert_eq!(events.add(&*node, &Event::Isolated, time_ms).seq, time_ms);
    }
    assert_eq!((events.first(), events.last()), (11, count));
    assert!(events.get(10).is_none() && events.get(count + 1).is_none());
    for seq in 11..=count {
        assert_eq!(events.get(seq).unwrap().time_ms, seq);
    }
    for (id, place) in [
        ("0", Some(11)),
        // This client needs event 1 next, which is deleted. So the stream first sends the event `lost`.
        ("5f3a9c01-0", Some(1)),
        ("5f3a9c01-266", Some(267)),
        ("5F3A9C01-12", Some(13)),
        ("5f3a9c01-267", Some(0)),
        ("5f3a9c02-12", Some(0)),
        ("", None),
        ("12", None),
        ("5f3a9c01-", None),
        ("-12", None),
        ("5f3a9c01-x", None),
        ("x-12", None),
        ("5f3a9c010-12", None),
    ] {
        assert_eq!(events.after(id), place, "{id}");
    }
}

#[test]
fn event_about_lost_events_has_an_id_to_continue_from() {
    let (node, mut events) = (node(), new_events());
    let mut unknown: Json = serde_json::from_str(&json_text(&events, &events.lost(None))).unwrap();
    let time_ms = unknown["time_ms"].take().as_u64();
    assert!(time_ms > Some(1_700_000_000_000), "`lost` has the present time if no event is kept");
    let expected = json!({
        "id": "5f3a9c01-0", "event": "lost", "time_ms": null, "member": null,
        "detail": {"count": null},
    });
    assert_eq!(unknown, expected);
    for time_ms in 1..=KEPT as u64 + 3 {
        events.add(&*node, &Event::Isolated, time_ms);
    }
    let lost = events.lost(Some(2));
    assert_eq!(lost.to_string(), "event=lost count=2");
    let json: Json = serde_json::from_str(&json_text(&events, &lost)).unwrap();
    assert_eq!((&json["id"], &json["time_ms"]), (&json!("5f3a9c01-3"), &json!(4)));
    assert_eq!(events.after("5f3a9c01-3"), Some(events.first()));
}

#[test]
fn first_node_joins_alone_and_then_reports_a_new_member() {
    let (mut first, mut second) = (node(), Box::new(Node::<8>::EMPTY));
    second.init(&Config::new("b", OTHER), [2; 32], 2, Instant::ZERO).unwrap();
    second.join(Instant::ZERO, OWN).unwrap();
    let (mut events, mut now) = (new_events(), Instant::ZERO);
    let mut names = Vec::new();
    let mut buffer = [0; midge::limits::MTU_BYTES];
    for _ in 0..500 {
        now += Duration::from_millis(10);
        first.handle_timeout(now);
        second.handle_timeout(now);
        while let Some(sent) = second.poll_transmit(now, &mut buffer) {
            let _ = first.handle_datagram(now, OTHER, &buffer[..sent.len]);
        }
        while let Some(sent) = first.poll_transmit(now, &mut buffer) {
            let _ = second.handle_datagram(now, OWN, &buffer[..sent.len]);
        }
        while let Some(event) = first.poll_event() {
            let record = events.add(&*first, &event, now.as_micros() / 1_000);
            names.push((record.kind.name(), record.member.name.as_str().to_owned()));
        }
    }
    assert_eq!(names, [("joined", String::new()), ("member_joined", "b".into())]);
}
