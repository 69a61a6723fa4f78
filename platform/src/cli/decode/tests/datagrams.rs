//! Tests of what `midge decode` shows of a datagram and its sections.

use midge::Address;
use midge::council::*;
use midge::wire::Builder;

use super::*;

#[test]
fn every_golden_datagram_is_decoded() {
    let (outcome, json) = run(vectors().as_bytes(), None, true);
    assert_eq!(outcome, Ok(()));
    let objects = objects(&json);
    // Before each golden datagram, there is a line with its name, such as `# [ping]`.
    let datagrams = vectors().lines().filter(|line| line.starts_with("# [")).count();
    assert_eq!(objects.len(), datagrams);
    let mut seen: Vec<&str> = Vec::new();
    for object in &objects {
        assert!(object["epoch"].is_u64(), "{object}");
        for section in object["sections"].as_array().into_iter().flatten() {
            // For a section of an unknown type, the output has the number of the type instead of a name.
            seen.push(section["section"].as_str().unwrap_or("a number"));
        }
    }
    seen.sort_unstable();
    seen.dedup();
    let kinds = "a number,ack,buckets,challenge,council-note,council-request,details,hello,message-accept,\
                 message-ack,message-chunk,message-connect,nack,page,page-request,ping,ping-req,refused,rumours";
    assert_eq!(seen.join(","), kinds);
    // The text has one line for each datagram, section and row.
    let (_, text) = run(vectors().as_bytes(), None, false);
    let count = |key: &str| -> usize {
        let sections = objects.iter().flat_map(|object| object["sections"].as_array());
        sections.flatten().map(|s| s[key].as_array().map_or(0, Vec::len)).sum()
    };
    let sections: usize =
        objects.iter().map(|object| object["sections"].as_array().map_or(0, Vec::len)).sum();
    assert_eq!(text.lines().count(), objects.len() + sections + count("rows"));
}

/// The output for a section of the council, after its name and its length.
fn explained(section: &Section) -> String {
    let mut buffer = [0; 1_024];
    let mut builder = Builder::new(&mut buffer);
    assert!(builder.put_bytes(&ping()[..17]) && section.encode(&mut builder));
    let text: String = builder.bytes().iter().map(|byte| format!("{byte:02x}")).collect();
    let shown = lines(&text)[1..].join("\n");
    assert!(shown.starts_with("  section council-"), "{shown}");
    shown.split_once(", what ").expect(&shown).1.into()
}

const TERM: Term = Term::from_token(7).unwrap();
const VERSION: Version = Version { term: TERM, seq: 3 };
const COUNCIL: CouncilId = CouncilId { recoveries: 2, id: 0xc1 };
const CONSTANTS_TEXT: &str =
    "lease_ms 1000, promise_ms 1500, drift_ppm 500, heartbeat_ms 250, voters 0";

/// A state with a joint configuration, and the output for it.
fn joint_state() -> (State, String) {
    let voter = |id: u8| Voter { id: id.into(), address: Address::v4([10, 0, 0, id], 1) };
    let state = State {
        version: VERSION,
        configuration: Configuration { old: [voter(1)].into(), new: [voter(2)].into() },
        constants: Constants { claim_lease_ms: Some(0), ..Constants::DEFAULT },
    };
    let text = format!(
        "version 7.3, {CONSTANTS_TEXT}, claim_lease_ms 0\n    \
         set old, id 0000000000000001, addr 10.0.0.1:1\n    \
         set new, id 0000000000000002, addr 10.0.0.2:1"
    );
    (state, text)
}

#[test]
fn messages_of_the_council_show_all_fields() {
    let (state, state_text) = joint_state();
    let beat = Beat { round: 4, sent_ms: 5, span_ms: 6, true_ns: 9 };
    let beat_text = "round 4, sent_ms 5, span_ms 6, true_ns 9";
    let append = Append {
        beat,
        has_committed: true,
        leads: true,
        elects: true,
        dismisses: Mood::Stops,
        state: Some(state),
    };
    let report =
        Report { mood: Mood::Leaves, is_able: true, standing: Standing::Job, has_window: true };
    for (body, what, fields) in [
        (Body::PreVote { version: VERSION }, "pre-vote", "version 7.3"),
        (
            Body::PreVoted { is_granted: true, stored: VERSION },
            "pre-voted",
            "granted yes, version 7.3",
        ),
        (Body::Vote { version: VERSION, is_transfer: true }, "vote", "transfer yes, version 7.3"),
        (Body::Voted { candidate: 2 }, "voted", "candidate 0000000000000002"),
        (
            Body::Append(append),
            "append",
            &format!(
                "{beat_text}, has_committed yes, leads yes, elects yes, dismisses stops, {state_text}"
            ),
        ),
        (
            Body::Ack(Ack { beat: Some(beat), stored: VERSION, report }),
            "ack",
            &format!(
                "{beat_text}, version 7.3, mood leaves, able yes, has_window yes, standing job"
            ),
        ),
    ] {
        let message = Section::Message(Message { council: COUNCIL, from: 1, term: TERM, body });
        let head = "council 00000000000000c1, recoveries 2, from 0000000000000001, term 7";
        assert_eq!(explained(&message), format!("{what}, {head}, {fields}"));
    }
}

#[test]
fn announcements_and_requests_of_the_council_show_all_fields() {
    let (state, state_text) = joint_state();
    let word = Some(Word { leader: 1, serial: 5, state });
    let token = [1, 2, 3, 4];
    let ask = |request| Section::Ask(Ask { token, version: VERSION, request });
    let changes = Changes { voters: Some(5), ..Changes::default() };
    let (outcome, constants) = (Err(ChangeError::Busy), Constants::DEFAULT);
    for (section, text) in [
        (
            Section::Announcement(Announcement { council: COUNCIL, word, has_leader: true }),
            &*format!(
                "announcement, council 00000000000000c1, recoveries 2, has_leader yes, leader 0000000000000001, \
                 serial 5, {state_text}"
            ),
        ),
        (
            Section::Intent(Intent { is_answer: false, founder: 1, list: 2 }),
            "intent, founder 0000000000000001, list 0000000000000002",
        ),
        (
            ask(LeaderRequest::Confirm { for_ms: 9 }),
            "confirm, for_ms 9, token 01020304, version 7.3",
        ),
        (
            ask(LeaderRequest::Transfer { to: 2 }),
            "transfer, to 0000000000000002, token 01020304, version 7.3",
        ),
        (ask(LeaderRequest::Change(changes)), "change, voters 5, token 01020304, version 7.3"),
        (
            Section::Answered(Answered { token, outcome, term: TERM, constants }),
            &format!(
                "answered, token 01020304, refused {}, term 7, {CONSTANTS_TEXT}",
                ChangeError::Busy
            ),
        ),
    ] {
        assert_eq!(explained(&section), text);
    }
}

#[test]
fn section_of_the_council_that_no_node_can_have_sent_is_marked() {
    let shown = lines(&format!("{PING} 3c 02 ff ff"));
    assert_eq!(shown[2], "  section council-request, bytes 2, malformed yes");
}

#[test]
fn fields_have_the_names_of_the_specification() {
    let (_, json) = run(vectors().as_bytes(), None, true);
    let objects = objects(&json);
    // Returns the first section of this kind whose field has this value. Panics if there is none.
    let section = |kind: &str, field: &str, value: &str| {
        let all = objects.iter().flat_map(|o| o["sections"].as_array()).flatten();
        let mut of_kind = all.filter(|s| s["section"] == kind);
        let found = of_kind.find(|s| s[field].to_string().trim_matches('"') == value);
        found.unwrap_or_else(|| panic!("no {kind} with {field} {value}")).clone()
    };
    assert_eq!(section("ping-req", "target", "10.0.0.2:6434")["number"], "11121314");
    let details = section("details", "name", "node-ä-7");
    for (field, value) in [
        ("life", Value::from("01020304")),
        ("id", "1122334455667788".into()),
        ("protocol_low", 1.into()),
        ("protocol_high", 3.into()),
        ("period_ms", 60_000.into()),
        ("tags", "zone=eu-1,rack=17".into()),
    ] {
        assert_eq!(details[field], value, "{field}");
    }
    assert_eq!(section("details", "later_bytes", "2")["protocol_high"], 2);
    let hello = section("hello", "uptime_s", "300");
    assert_eq!((&hello["token"], &hello["echo"]), (&"11121314".into(), &"21222324".into()));
    assert_eq!(hello["name"], "node-ä-7");
    section("challenge", "observed", "192.168.255.254:65535");
    section("page-request", "first", "1234");
    let page = section("page", "next", "700");
    assert_eq!(page["rows"][2]["addr"], "[fe80::ffff:1234]:1");
    assert_eq!(page["rows"][3]["state"], "left");
    let rumour = section("rumours", "section", "rumours");
    assert!(rumour.get("rows").is_none(), "the first section of rumours is empty: {rumour}");
    let buckets = objects.iter().flat_map(|o| o["sections"].as_array()).flatten();
    let buckets = buckets.into_iter().find(|s| s["section"] == "buckets").unwrap();
    assert_eq!(buckets["rows"].as_array().unwrap().len(), 64);
    section("refused", "reason", "no protocol version in common");
    assert!(
        objects.iter().any(|o| o["advertised"] == "[2001:db8::1]:6434" && o["leaving"] == true)
    );
}

#[test]
fn malformed_datagram_shows_its_error_and_offset() {
    let text = comment_out_headings(include_str!("../../../../../tests/wire_golden/malformed.txt"));
    let (outcome, json) = run(text.as_bytes(), None, true);
    assert_eq!(outcome, Err(Failure::Failed));
    let objects = objects(&json);
    assert_eq!(objects.len(), text.matches('[').count());
    // All errors come after the version and the checksum, which take 5 bytes.
    for object in &objects {
        assert!(object["error"].is_string() && object["offset"].as_u64() >= Some(5), "{object}");
        assert!(object["section"].is_string() || object["section"].is_u64(), "{object}");
    }
    assert_eq!(objects[0]["error"], "a second section of its type");
    assert_eq!((&objects[0]["offset"], &objects[0]["section"]), (&23.into(), &"ping".into()));
    assert_eq!(objects[2]["error"], "it ends too early");
}

#[test]
fn key_notice_is_no_error() {
    let (outcome, out) = run(format!("7f0000000004{}", "00".repeat(11)).as_bytes(), None, false);
    assert_eq!(outcome, Ok(()));
    assert!(out.contains("key_notice yes"), "{out}");
}

#[test]
fn decoding_fails_without_the_key_and_for_overlong_or_empty_input() {
    // The highest bit of the first byte marks a sealed datagram.
    let sealed = PING.replacen("01", "81", 1);
    let long = "01".repeat(1_300);
    for (text, error) in [
        (sealed.as_str(), "error sealed; --key-file PATH opens it"),
        (&long, "error longer than 1200 bytes"),
    ] {
        let (outcome, out) = run(text.as_bytes(), None, false);
        assert_eq!(outcome, Err(Failure::Failed));
        assert!(out.trim_end().ends_with(error), "{out}");
    }
    assert_eq!(run(b"# nothing\n\n", None, false), (Err(Failure::Failed), String::new()));
}

#[test]
fn checksum_is_checked_if_a_cluster_is_given() {
    let (outcome, out) = run(PING.as_bytes(), Some("default"), false);
    assert_eq!(outcome, Ok(()));
    assert!(!out.contains("unchecked"), "{out}");
    let (outcome, out) = run(PING.as_bytes(), Some("other"), false);
    assert_eq!(outcome, Err(Failure::Failed));
    assert!(out.contains("error the checksum is not that of the cluster"), "{out}");
    assert!(out.contains("section ping"), "the content is shown in spite of the error: {out}");
}

/// Another node may choose a name that looks like further fields. The output has the name in quotes, so that a reader
/// sees where it ends.
#[test]
fn name_cannot_imitate_other_fields() {
    let name = "a, tags admin=1\u{2028}\u{202e} b";
    // The details of a node: life; node id, protocols 1 to 1, period 1,000 ms; name; tags.
    let body = [
        &[1, 2, 3, 4][..],
        &[0x88, 0x77, 0x66, 0x55, 0x44, 0x33, 0x22, 0x11, 1, 1, 0xe8, 7],
        &[name.len() as u8],
        name.as_bytes(),
        &[3],
        b"k=v",
    ]
    .concat();
    let section = [&[6, body.len() as u8][..], &body].concat();
    // The header of a datagram has 17 bytes.
    let datagram = [&ping()[..17], &section].concat();
    let text: String = datagram.iter().map(|byte| format!("{byte:02x}")).collect();
    let (outcome, out) = run(text.as_bytes(), None, false);
    assert_eq!(outcome, Ok(()), "{out}");
    assert!(out.ends_with("name \"a, tags admin=1?? b\", tags \"k=v\"\n"), "{out}");
    let (_, json) = run(text.as_bytes(), None, true);
    assert_eq!(objects(&json)[0]["sections"][0]["name"], name);
}

#[test]
fn unknown_flags_and_sections_are_shown() {
    let mut datagram = ping();
    // This byte has the flags of the header.
    datagram[5] = 0x60;
    datagram.extend_from_slice(&[63, 3, 1, 2, 3]);
    let text: String = datagram.iter().map(|byte| format!("{byte:02x}")).collect();
    let shown = lines(&text);
    assert!(shown[0].ends_with("digest 04030201, later_flags 60"), "{shown:?}");
    assert_eq!(shown[2], "  section 63, bytes 3");
    assert!(!lines(PING)[0].contains("later"), "this ping has no unknown flags");
}

#[test]
fn sections_of_locks_are_explained() {
    // `PING` without its section.
    let header = &PING[.."01 4c f5 d6 5b 00 00 68 e5 cf 8b 01 05 01 02 03 04".len()];
    let request = "30 1b  01 02 03 04  18 17 16 15 14 13 12 11  00 00 00 00 00 00 00 00  07 00 01 61 02 e8 07";
    let overview = "36 27  01 02 03 04  07 00  00 00  09 00  01 61  01  01 00  01 00 \
                    04 0a 00 00 01 22 19  81 80 80 01  e8 07  04 0a 00 00 02 22 19  00  05";
    let shown = lines(&format!("{header} {request} {overview}"));
    assert_eq!(
        shown[1..],
        [
            "  section lock-request, bytes 27",
            "    number 7, what acquire, name a, slots 2, waited_ms 1000",
            "  section lock-overview, bytes 39, next 0",
            "    name a, slots 1, held 1, queued 1",
        ]
    );
}

#[test]
fn sections_of_messages_are_explained() {
    // `PING` without its section.
    let header = &PING[.."01 4c f5 d6 5b 00 00 68 e5 cf 8b 01 05 01 02 03 04".len()];
    let (accept, id) = (
        "39 10  01 00 00 00  09 00 00 00 00 00 00 00  02 00 00 00",
        "01 00 00 00  02 00 00 00  07",
    );
    let chunk = format!("3a 12  {id}  02  81 80 80 01  01 04  01  68");
    let ack = format!("3b 0c  {id}  00  05 00");
    let shown = lines(&format!("{header} {accept} {chunk} {ack}"));
    assert_eq!(
        shown[1..],
        [
            "  section message-accept, bytes 16, sender 1, sent_us 9, receiver 2",
            "  section message-chunk, bytes 18, sender 1, receiver 2, number 7, message answer, \
             token 2097153, length 1025, chunk 1",
            "  section message-ack, bytes 12, sender 1, receiver 2, number 7, \
             answer \"request has arrived\", chunks 5",
        ]
    );
}
