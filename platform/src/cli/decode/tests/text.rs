//! Datagrams in hexadecimal text.

use super::*;

#[test]
fn hexadecimal_text_is_read_with_or_without_separators_prefixes_and_comments() {
    let joined: String = PING.split(' ').collect();
    let prefixed = PING.replace(' ', ", 0x");
    for text in [
        PING.to_string(),
        joined.to_uppercase(),
        format!("0x{joined}"),
        format!("0x{prefixed}\n"),
        PING.replace(' ', "\r\n"),
        PING.replace(' ', " # zz\n"),
        format!("# nothing\n\n \n\n{PING}\n\n\n"),
    ] {
        assert_eq!(lines(&text), PING_OUTPUT, "{text}");
    }
}

#[test]
fn hexadecimal_text_is_read_with_any_line_ends_in_utf_8_and_utf_16() {
    for ends in ["\n", "\r\n"] {
        let text = format!("{PING} # {PING}\n\n{PING}").replace('\n', ends);
        let twice = lines(&text);
        assert_eq!(twice.len(), 2 * PING_OUTPUT.len(), "{twice:?}");
        assert_eq!(lines(&format!("\u{feff}{text}")), twice);
        let run_as_utf_16 = |to_bytes: fn(u16) -> [u8; 2]| {
            let marked = format!("\u{feff}{text}");
            let (outcome, out) =
                run(&marked.encode_utf16().flat_map(to_bytes).collect::<Vec<_>>(), None, false);
            assert_eq!(outcome, Ok(()));
            out
        };
        assert_eq!(run_as_utf_16(u16::to_le_bytes), run(text.as_bytes(), None, false).1);
        assert_eq!(run_as_utf_16(u16::to_be_bytes), run(text.as_bytes(), None, false).1);
    }
}

#[test]
fn decoding_continues_after_a_bad_datagram() {
    let text = format!("{PING}\n\n01 4\n\n{PING}0g\n# still\n\n01\n\n{PING}");
    let (outcome, out) = run(text.as_bytes(), None, false);
    assert_eq!(outcome, Err(Failure::Failed));
    let heads: Vec<&str> = out.lines().filter(|line| !line.starts_with(' ')).collect();
    let ends = [
        "04030201",
        "error \"not hexadecimal, two digits a byte, as xxd -p writes it\", line 3",
        "error \"not hexadecimal, two digits a byte, as xxd -p writes it\", line 5",
        "bytes 1, error \"not version 1, so not of midge\"",
        "04030201",
    ];
    assert_eq!(heads.len(), ends.len(), "{out}");
    for (at, (head, end)) in heads.iter().zip(ends).enumerate() {
        assert!(head.starts_with(&format!("datagram {}, bytes", at + 1)), "{head}");
        assert!(head.ends_with(end), "{head}");
    }
}

#[test]
fn first_wrong_line_of_a_datagram_is_reported() {
    let (_, out) = run(b"01\n0g\n02\n3\nzz\n\n4\n05\n6", None, false);
    let ends: Vec<_> = out.lines().map(|line| line.rsplit(", ").next().unwrap()).collect();
    assert_eq!(ends, ["line 2", "line 7"], "{out}");
}

#[test]
fn input_that_is_longer_than_the_buffer_is_read() {
    let text = format!("{}\n\n", vectors()).repeat(20);
    let (outcome, json) = run(text.as_bytes(), None, true);
    assert_eq!(outcome, Ok(()));
    let objects = objects(&json);
    assert_eq!(objects.last().unwrap()["datagram"], objects.len());
    assert_eq!(objects.len() % 20, 0);
}

#[test]
fn hex_dump_with_offsets_is_an_error() {
    for text in ["00000000: 014c f5d6 5b00 0068", "00000000  01 4c f5 d6  |.L..|"] {
        let (outcome, out) = run(text.as_bytes(), None, false);
        assert_eq!(outcome, Err(Failure::Failed));
        assert!(out.contains("not hexadecimal, two digits a byte, as xxd -p"), "{out}");
    }
}
