//! The bytes of the sections, written by hand from `docs/locks.md`.

use super::*;

const REQUESTS: &str = "36 23  00  07 e8 07 00  00 ac 02 01 61 01 00 05 00  02 01 02 c3 a4 80 08 09 00 01 6e \
    04 06 02 01 61 01 09 00 01 6e";
const ANSWERS: &str =
    "37 1b  01  07 e8 07 00  b8 ef b0 02  01 00 01 61 09  02 01 00 0a 00 00 01 a2 32  03 02  04 07";
const PAGE: &str = "37 15  03  07 00  13  00 0a 00 00 01 a2 32  07  02 01 01 61 01 09 e8 07 00";
const OVERVIEW: &str =
    "37 18  05  01 02 03 04 07  00  09 01 61 01 01 00 00  01  00 0a 00 00 01 a2 32 09 05";
const HOLDERS: &str = "37 1f  01  07 e8 07 00  00  01 08 09  02 09 06  03 0a 06 01 09 0b \
    00 0a 00 00 01 a2 32 09 02 68 69  04 02";

fn bytes_of(hex: &str) -> Vec<u8> {
    hex.split_whitespace().map(|byte| u8::from_str_radix(byte, 16).unwrap()).collect()
}

#[test]
fn sections_keep_their_bytes() {
    for (hex, fields) in [
        (
            REQUESTS,
            &[
                "life: 7",
                "Acquire, number: 300, name: \"a\", slots: 1, token: 0, ms: 5",
                "slots: 1024",
                "note: \"n\"",
                "Watch { version: 6 }",
            ][..],
        ),
        (
            ANSWERS,
            &[
                "4995000",
                "Granted { name: \"a\", token: 9 }",
                "10.0.0.1:6434",
                "Delayed",
                "OtherSlots",
            ],
        ),
        (
            HOLDERS,
            &["Revoked { token: 9 }", "Unchanged { version: 6 }", "held: 1, newest: 9", "Delayed"],
        ),
        ("37 03  02  07 13", &["PageRequest", "first: 19"]),
        (PAGE, &["next: 19", "10.0.0.1:6434, life: 7", "Renew", "ms: 1000"]),
        ("37 06  04  01 02 03 04 07", &["OverviewRequest", "first: 7"]),
        (OVERVIEW, &["place: 9", "held: 1, queued: 0", "token: 9, ms: 5"]),
    ] {
        let bytes = bytes_of(hex);
        let section = decode(&bytes);
        let items = match section {
            Section::Requests { items, .. } => std::format!("{:?}", Vec::from_iter(items)),
            Section::Answers { replies, .. } => std::format!("{:?}", Vec::from_iter(replies)),
            Section::Page { leases, .. } => std::format!("{:?}", Vec::from_iter(leases)),
            Section::Overview { locks, .. } => std::format!("{:?}", Vec::from_iter(locks)),
            _ => std::string::String::new(),
        };
        let shown = std::format!("{section:?} {items}");
        assert!(fields.iter().all(|field| shown.contains(field)), "{shown}");
        let mut buffer = [0; MTU_BYTES];
        let mut builder = Builder::new(&mut buffer);
        assert!(section.encode(&mut builder));
        assert_eq!(builder.bytes(), bytes);
        assert_eq!(try_decode(&bytes[..bytes.len() - 1]), None, "{hex} without its last byte");
    }
}

#[test]
fn value_out_of_range_is_refused() {
    for (hex, at, byte, why) in [
        (REQUESTS, 0, 0x37, "a request with the type of a note"),
        (REQUESTS, 11, 0x07, "a name with a control character"),
        (REQUESTS, 12, 0, "no slots"),
        (REQUESTS, 22, 9, "too many slots"),
        (REQUESTS, 23, 0, "a renewal without a token"),
        (REQUESTS, 26, 0x1b, "a note with a control character"),
        (HOLDERS, 30, 0x1b, "a holder's note with a control character"),
        (ANSWERS, 10, 3, "a lease that lasts too long"),
        (ANSWERS, 15, 0, "a grant without a token"),
        (PAGE, 4, 0x13, "a next page that is not later than this one"),
        (PAGE, 14, 0, "a request in place of a lease"),
    ] {
        let mut bytes = bytes_of(hex);
        bytes[at] = byte;
        assert_eq!(try_decode(&bytes), None, "{why}");
    }
}
