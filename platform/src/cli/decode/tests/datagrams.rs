//! Tests of what `midge decode` shows of a datagram and its sections.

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
}

/// The text about the golden datagram with this name, without its first line.
fn golden(name: &str) -> String {
    let all = vectors();
    let block = all.split("\n\n# [").find(|it| it.starts_with(&format!("{name}]"))).expect(name);
    lines(&format!("# {block}"))[1..].join("\n")
}

#[test]
fn text_has_a_line_for_each_row_and_braces_around_inner_values() {
    assert_eq!(
        golden("several"),
        "  section ack, number 11121314\n  section rumours\n    \
         addr 10.0.0.2:6434, state suspect, epoch 1700000000000, refutation 0, accuser 10.0.0.1:6434\n    \
         addr 192.168.255.254:65535, state alive, epoch 1700000000000, refutation 0\n  \
         section 31, bytes 1\n  section details, life 01020304, id 0000000000000000, protocol_low 1, \
         protocol_high 1, period_ms 1000, name a, tags \"\""
    );
    assert_eq!(
        golden("ask_confirm"),
        "  section council-request, what Ask, token 11121314, version {term 3564618397249792, seq 3}, \
         request {what Confirm, for_ms 500}"
    );
    assert_eq!(
        golden("message_connect"),
        "  section message-connect, sender 04030201, sent_us 000000000001e240"
    );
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
        (sealed.as_str(), "error \"sealed; --key-file PATH opens it\""),
        (&long, "error \"longer than 1200 bytes\""),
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
    assert!(out.contains("the checksum is not that of the cluster"), "{out}");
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
fn mood_and_unknown_sections_are_shown() {
    let mut datagram = ping();
    // This byte has the flags of the header.
    datagram[5] = 0x60;
    datagram.extend_from_slice(&[63, 3, 1, 2, 3]);
    let text: String = datagram.iter().map(|byte| format!("{byte:02x}")).collect();
    let shown = lines(&text);
    assert!(shown[0].ends_with("digest 04030201, mood Leaves"), "{shown:?}");
    assert_eq!(shown[2], "  section 63, bytes 3");
}

#[test]
fn lock_request_has_a_line_for_each_lock() {
    let stamp = "00".repeat(3);
    let shown = lines(&format!("{PING} 36 0e 00 {stamp} 00 07 01 61 02 00 09 02 68 69"));
    assert_eq!(
        shown[3], "    operation Acquire, number 7, name a, slots 2, token 0, ms 9, note hi",
        "{shown:?}"
    );
}
