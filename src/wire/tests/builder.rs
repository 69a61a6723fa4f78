//! Tests of encoding at the end of a buffer, and of the checksum.

use proptest::prelude::*;
use std::vec;

use super::with_length;
use crate::wire::{Builder, Items, crc_32c, decode};

#[test]
fn value_that_does_not_fit_leaves_nothing_behind() {
    let mut buffer = [0; 4];
    let mut builder = Builder::new(&mut buffer);
    assert!(builder.push(&300_u32));
    assert!(!builder.push("ab") && !builder.put_bytes(b"abc") && !builder.push_section(1, &7_u8));
    assert!(builder.push("a"));
    assert_eq!(builder.bytes(), [0xac, 2, 1, b'a']);
}

/// A body of 128 bytes or more has a second byte for its length.
#[test]
fn section_fits_exactly_if_the_buffer_has_its_length() {
    for len in (0..4).chain(125..131) {
        let body: vec::Vec<u8> = (0..len).collect();
        let expected = [&[9], &with_length(&body)[..]].concat();
        for room in 0..140 {
            let mut buffer = vec![0; room];
            let mut builder = Builder::new(&mut buffer);
            let fits = builder.section(9, |it| it.put_bytes(&body));
            assert_eq!(fits, room >= expected.len(), "{len} in {room}");
            assert_eq!(builder.bytes(), if fits { &expected[..] } else { &[] });
        }
    }
}

#[test]
fn value_that_is_cut_or_longer_than_needed_does_not_decode() {
    assert_eq!(decode::<u32>(&[0xac, 2]), Some(300));
    for bytes in [&[][..], &[0xac], &[0xac, 0x82, 0], &[1, 1]] {
        assert_eq!(decode::<u32>(bytes), None, "{bytes:?}");
    }
    assert!(!Items::<u32>::new(&[1, 0xac]).are_all(|_| true));
    assert_eq!(decode::<&str>(&[2, b'a']), None);
}

proptest! {
    #[test]
    fn checksum_is_that_of_another_implementation(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        prop_assert_eq!(crc_32c(&bytes), crc::Crc::<u32>::new(&crc::CRC_32_ISCSI).checksum(&bytes));
    }
}
