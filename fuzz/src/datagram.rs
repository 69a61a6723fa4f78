//! Fuzzes the decoders of datagrams. Each input gets the right version and checksum. If the decoder accepts the
//! datagram, the decoded content must encode to the same bytes, except for flags without a meaning. The decoder may
//! reject a datagram only as too short, too long or malformed.

#[path = "../../tests/wire_golden/model.rs"]
#[allow(dead_code)]
mod model;

use midge::Reject;
use midge::wire::open;

use crate::tally::Tally;
use crate::{CLUSTER, repair};

/// The offset of the flags in the header.
const FLAGS_AT: usize = 5;

/// Checks one input. If the decoder accepts the datagram, counts its sections in `accepted`.
pub fn run(input: &[u8], accepted: &mut Tally) {
    // The checksum of the raw input is almost always wrong. This call only checks that `open` does not panic.
    let _ = open(CLUSTER, input);
    let mut bytes = input.to_vec();
    repair(&mut bytes);
    match open(CLUSTER, &bytes) {
        Ok(datagram) => {
            accepted.add(&datagram);
            model::check_messages(&datagram);
            let packet = model::Packet::of(&datagram, &bytes);
            bytes[FLAGS_AT] = model::known_flags(bytes[FLAGS_AT]);
            repair(&mut bytes);
            assert_eq!(packet.encode(CLUSTER), Some(bytes), "{packet:?}");
        }
        Err(Reject::Short | Reject::Long | Reject::Malformed) => {}
        Err(reject) => panic!("{reject} of {bytes:02x?}"),
    }
}
