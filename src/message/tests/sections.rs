//! The bytes of all sections about messages, written by hand from the tables of `docs/messages.md`.

use super::*;

const GOLDEN: [(&str, &str); 14] = [
    ("a node asks for a connection", "38 0c  01 02 03 04  40 e2 01 00 00 00 00 00"),
    ("a connection is accepted", "39 10  01 02 03 04  40 e2 01 00 00 00 00 00  05 06 07 08"),
    (
        "a request to the leader",
        "3a 12  01 02 03 04  05 06 07 08  ac 02  00  90 4e  02 00  00  68 69",
    ),
    ("an empty request to a member", "3a 0e  01 02 03 04  05 06 07 08  01  01  00  00 00  00"),
    (
        "the second chunk of an answer of the leader",
        "3a 12  01 02 03 04  05 06 07 08  01  02  81 80 80 01  01 04  01  68",
    ),
    ("the receiver declines a request", "3a 0d  01 02 03 04  05 06 07 08  01  03  00 00  00"),
    ("chunks of a request have arrived", "3b 0c  01 02 03 04  05 06 07 08  01  00  05 00"),
    ("an answer has arrived", "3b 0c  01 02 03 04  05 06 07 08  01  01  ff ff"),
    ("there is no such connection", "3b 0a  01 02 03 04  05 06 07 08  01  02"),
    ("no program takes the request", "3b 0a  01 02 03 04  05 06 07 08  01  03"),
    ("the program has failed", "3a 0d  01 02 03 04  05 06 07 08  01  04  00 00  00"),
    ("the receiver has no room for the request", "3b 0a  01 02 03 04  05 06 07 08  01  04"),
    ("a request to the agent itself", "3a 0e  01 02 03 04  05 06 07 08  01  05  07  00 00  00"),
    ("the receiver does not lead", "3b 0a  01 02 03 04  05 06 07 08  01  05"),
];

fn bytes_of(hex: &str) -> Vec<u8> {
    hex.split_whitespace().map(|byte| u8::from_str_radix(byte, 16).unwrap()).collect()
}

/// `None` if the section is malformed.
fn decode_and_encode(bytes: &[u8]) -> Option<Vec<u8>> {
    let section = PartSection::new(bytes[0], &bytes[2..]);
    let mut buffer = [0xAA; MTU_BYTES];
    let mut builder = Builder::new(&mut buffer);
    let is_written = usize::from(bytes[1]) == bytes.len() - 2
        && Section::decode(&section).is_some_and(|it| it.encode(&mut builder));
    is_written.then(|| builder.bytes().to_vec())
}

#[test]
fn golden_bytes_are_the_same_after_decoding_and_encoding() {
    for (what, hex) in GOLDEN {
        let bytes = bytes_of(hex);
        assert_eq!(decode_and_encode(&bytes).as_ref(), Some(&bytes), "{what}");
    }
}

#[test]
fn cut_section_is_refused() {
    for (what, hex) in GOLDEN {
        let bytes = bytes_of(hex);
        for end in 2..bytes.len() {
            let mut cut = bytes[..end].to_vec();
            // The second byte is the number of bytes that follow. The test corrects this number, so only the fields are
            // incomplete.
            cut[1] = end as u8 - 2;
            assert_eq!(decode_and_encode(&cut), None, "{what}: cut at {end}");
        }
    }
}

#[test]
fn section_with_a_flipped_bit_is_refused_or_decodes_to_another_value() {
    let (mut refused, mut accepted) = (0, 0);
    for (_, hex) in GOLDEN {
        let (malformed, valid) = flip_each_bit(&bytes_of(hex), Vec::clone, decode_and_encode);
        (refused, accepted) = (refused + malformed, accepted + valid);
    }
    assert!(refused > 200 && accepted > 500, "{refused} {accepted}");
}

#[test]
fn value_out_of_range_is_refused() {
    let (request, answer) = (bytes_of(GOLDEN[2].1), bytes_of(GOLDEN[4].1));
    let (declined, acknowledged) = (bytes_of(GOLDEN[5].1), bytes_of(GOLDEN[6].1));
    for (bytes, at, byte, why) in [
        (&request, 12, 6, "an unknown type of message"),
        (&request, 15, 3, "a chunk that is too short"),
        (&request, 16, 0x41, "more than 16 KiB"),
        (&request, 17, 1, "a chunk beyond the end of the message"),
        (&answer, 18, 16, "a chunk index above 15"),
        (&declined, 12, 1, "a declined request with a length above 0"),
        (&acknowledged, 10, 0, "request number 0"),
        (&acknowledged, 11, 6, "an unknown status"),
    ] {
        let mut bad = bytes.clone();
        assert_ne!(bad[at], byte, "{why}");
        bad[at] = byte;
        assert_eq!(decode_and_encode(&bad), None, "{why}");
    }
}
