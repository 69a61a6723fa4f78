//! Tests of queries and answers.

use super::*;

/// The last byte of each address in an answer; `None` if the answer is invalid.
fn read(message: &[u8], question: &Question) -> Option<Vec<u8>> {
    let mut found = Addresses::new();
    match read_answer(message, question, &mut found) {
        Answer::Complete | Answer::Truncated => {
            Some(found.iter().map(|address| address.octets()[15]).collect())
        }
        Answer::Invalid => {
            assert!(found.is_empty(), "no address of an invalid answer is kept");
            None
        }
        Answer::Failure | Answer::QueryNotUnderstood => panic!("the answer reports an error"),
    }
}

#[test]
fn query_is_encoded_as_the_rfcs_say() {
    let mut question = Question::NONE;
    assert!(question.set("Seed", "example"));
    let bytes = b"\x12\x34\x01\x00\x00\x01\x00\x00\x00\x00\x00\x01\x04Seed\x07example\x00\
        \x00\x1c\x00\x01\x00\x00\x29\x04\xd0\x00\x00\x00\x00\x00\x00";
    assert_eq!(question.query(ID, AAAA, true), bytes);
    // Without EDNS, the query is 11 bytes shorter, and byte 11 counts no additional record. Byte 27 is the type.
    let plain = question.query(ID, A, false);
    assert_eq!((plain.len(), plain[11], plain[27]), (bytes.len() - 11, 0, 1));
}

#[test]
fn name_that_is_too_long_or_has_an_invalid_label_is_refused() {
    let label = "a".repeat(63);
    let longest = [&label[..], &label, &label, &label[2..]].join(".");
    let mut question = Question::NONE;
    assert!(question.set(&longest, ""));
    let query = question.query(ID, A, true);
    assert_eq!(query.len(), QUERY_BYTES);
    assert_eq!(query[12..12 + 255], wire_name(&longest));
    // This name has room for `.b`, but not for `.bc`.
    let short = &longest[..longest.len() - 2];
    assert!(question.set(short, "b"));
    for (host, domain) in [
        (&longest[..], "b"),
        (short, "bc"),
        (&format!("{label}a"), ""),
        ("a", &format!("{label}a")),
        ("a..b", ""),
        ("a", "b."),
        ("", "."),
    ] {
        assert!(!question.set(host, domain), "{host} {domain}");
    }
}

#[test]
fn addresses_are_read_whatever_form_their_names_have() {
    let (question, bytes) = query("seed.example", A);
    let one = record(&QUESTION, 1, &[10, 0, 0, 1]);
    let two = record(&wire_name("SEED.example"), 1, &[10, 0, 0, 2]);
    // "seed" and a pointer to "example".
    let three = record(b"\x04seed\xc0\x11", 1, &[10, 0, 0, 3]);
    // A TXT record (type 16) has no address.
    let text = record(&QUESTION, 16, b"\x02hi");
    let message = answer(&bytes, OK, 4, &[one, two, three, text].concat());
    assert_eq!(read(&message, &question), Some(vec![1, 2, 3]));
    // Addresses of another class are left out.
    let mut chaos = answer(&bytes, OK, 1, &record(&QUESTION, 1, &[10, 0, 0, 1]));
    chaos[bytes.len() + 5] = 3;
    assert_eq!(read(&chaos, &question), Some(vec![]));
    // The header counts no records, so the two bytes after the question are ignored.
    let mut more = answer(&bytes, OK, 0, b"\xff\xff");
    assert_eq!(read(&more, &question), Some(vec![]));
    // If the header counts one record, these two bytes are a malformed record.
    more[7] = 1;
    assert_eq!(read(&more, &question), None);

    let (question, bytes) = query("seed.example", AAAA);
    let message = answer(&bytes, OK, 1, &record(&QUESTION, 28, &[7; 16]));
    assert_eq!(read(&message, &question), Some(vec![7]));
}

#[test]
fn aliases_may_come_in_any_order_or_in_a_circle() {
    let (question, bytes) = query("seed.example", A);
    // An alias is a CNAME record (type 5).
    let alias = |from: &str, to: &str| record(&wire_name(from), 5, &wire_name(to));
    let first = alias("seed.example", "a.example");
    let second = alias("a.example", "b.example");
    let address = record(&wire_name("b.example"), 1, &[10, 0, 0, 9]);
    for records in
        [[&first, &second, &address], [&address, &second, &first], [&second, &first, &address]]
    {
        let message = answer(&bytes, OK, 3, &records.map(|r| &r[..]).concat());
        assert_eq!(read(&message, &question), Some(vec![9]));
    }
    let back = alias("a.example", "seed.example");
    let message = answer(&bytes, OK, 2, &[first, back].concat());
    assert_eq!(read(&message, &question), Some(vec![]));
}

#[test]
fn malformed_answer_or_answer_to_another_query_is_invalid() {
    let (question, bytes) = query("seed.example", A);
    let good = answer(&bytes, OK, 1, &record(&QUESTION, 1, &[10, 0, 0, 1]));
    assert!(read(&good, &question).is_some());
    for (what, at, byte) in [
        ("another id", 0, 0x13),
        ("another id", 1, 0x35),
        ("a query", 2, 0x01),
        ("another opcode", 2, 0x89),
        ("no question", 5, 0),
        ("two questions", 5, 2),
        ("another name", 13, b'x'),
        ("another type", bytes.len() - 3, 28),
        ("another class", bytes.len() - 1, 3),
        ("a count of 2 for one record", 7, 2),
        ("a count of 65,281 for one record", 6, 0xff),
    ] {
        let mut message = good.clone();
        message[at] = byte;
        assert_eq!(read(&message, &question), None, "{what}");
    }
    for len in 0..good.len() {
        assert_eq!(read(&good[..len], &question), None, "{len} bytes");
    }
    let mut other_case = good;
    other_case[13] = b'S';
    assert_eq!(read(&other_case, &question), Some(vec![1]));
}

#[test]
fn invalid_pointer_in_a_name_is_ignored_but_a_wrong_address_length_is_not() {
    let (question, bytes) = query("seed.example", A);
    // These pointers lead back to their own name, forward, or beyond the message. The decoder skips names, so it still
    // reads the address.
    let end = bytes.len() as u8;
    for owner in [vec![0xc0, end], vec![0xc0, end + 2], vec![1, b'a', 0xc0, end], vec![0xff, 0xff]]
    {
        let message = answer(&bytes, OK, 1, &record(&owner, 1, &[10, 0, 0, 1]));
        assert_eq!(read(&message, &question), Some(vec![1]), "{owner:?}");
    }
    // An address of a wrong length makes the answer invalid.
    for data in [&[][..], &[10, 0, 0], &[10, 0, 0, 1, 0], &[0; 16]] {
        let message = answer(&bytes, OK, 1, &record(&QUESTION, 1, data));
        assert_eq!(read(&message, &question), None, "{data:?}");
    }
    let (question, bytes) = query("seed.example", AAAA);
    for data in [&[10, 0, 0, 1][..], &[0; 15], &[0; 17]] {
        let message = answer(&bytes, OK, 1, &record(&QUESTION, 28, data));
        assert_eq!(read(&message, &question), None, "{data:?}");
    }
}

#[test]
fn mutated_answer_does_not_panic() {
    let (question, bytes) = query("seed.example", A);
    let alias = record(&QUESTION, 5, b"\x05alias\xc0\x11");
    let address = record(b"\x05alias\xc0\x11", 1, &[10, 0, 0, 1]);
    let body = [alias, address, record(b"\0", 41, &[])].concat();
    let good = answer(&bytes, OK, 3, &body);
    assert_eq!(read(&good, &question), Some(vec![1]));
    for at in 0..good.len() {
        for byte in 0..=255 {
            let mut message = good.clone();
            message[at] = byte;
            let mut found = Addresses::new();
            let _ = read_answer(&message, &question, &mut found);
        }
    }
}

#[test]
fn complete_records_of_a_truncated_answer_are_used() {
    let (question, bytes) = query("seed.example", A);
    let both =
        [record(&QUESTION, 1, &[10, 0, 0, 1]), record(&QUESTION, 1, &[10, 0, 0, 2])].concat();
    // Each record has 16 bytes.
    for cut in 0..=both.len() {
        let message = answer(&bytes, OK | 0x200, 2, &both[..both.len() - cut]);
        let mut found = Addresses::new();
        let read = read_answer(&message, &question, &mut found);
        assert_eq!(found.len(), 2 - cut.div_ceil(16), "{cut} bytes cut off");
        assert_eq!(read, Answer::Truncated, "{cut} bytes cut off");
    }
    let nothing = answer(&bytes, OK | 0x200, 0, &[]);
    assert_eq!(read_answer(&nothing, &question, &mut Addresses::new()), Answer::Truncated);
}

#[test]
fn addresses_that_do_not_fit_are_left_out() {
    let (question, bytes) = query("seed.example", A);
    // There is room for 1,024 addresses.
    let address = |at: u16| [&[10, 0][..], &at.to_be_bytes()].concat();
    let body: Vec<u8> = (0..1_030).flat_map(|at| record(&QUESTION, 1, &address(at))).collect();
    let mut found = Addresses::new();
    assert_eq!(
        read_answer(&answer(&bytes, OK, 1_030, &body), &question, &mut found),
        Answer::Complete
    );
    assert!(found.is_full());
    assert!(found.iter().zip(0..).all(|(found, at)| found.octets()[12..] == address(at)));
}

#[test]
fn repeated_address_is_kept_once() {
    let (question, bytes) = query("seed.example", A);
    let body: Vec<u8> =
        (0..140).flat_map(|at| record(&QUESTION, 1, &[10, 0, 0, at / 70])).collect();
    assert_eq!(read(&answer(&bytes, OK, 140, &body), &question), Some(vec![0, 1]));
}

#[test]
fn error_code_decides_the_kind_of_answer() {
    let (question, bytes) = query("seed.example", A);
    for code in 1..16 {
        let message = answer(&bytes, OK | code, 0, &[]);
        let expected = match code {
            // The name does not exist.
            3 => Answer::Complete,
            // The nameserver cannot read the query.
            1 | 4 => Answer::QueryNotUnderstood,
            _ => Answer::Failure,
        };
        let mut found = Addresses::new();
        assert_eq!(read_answer(&message, &question, &mut found), expected, "{code}");
        assert!(found.is_empty());
        // Some nameservers report an error by a header alone, without the question. But an answer with code 3 must
        // repeat the question, to show which name does not exist.
        let mut header = message[..12].to_vec();
        header[5] = 0;
        let expected = if code == 3 { Answer::Invalid } else { expected };
        assert_eq!(read_answer(&header, &question, &mut found), expected, "{code}");
        // An answer with another id is always invalid.
        header[0] ^= 1;
        assert_eq!(read_answer(&header, &question, &mut found), Answer::Invalid, "{code}");
    }
}
