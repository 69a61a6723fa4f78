//! The wire format: encodes and decodes datagrams. `docs/wire.md` is the specification.
//!
//! A datagram has a [`header`], and then any number of sections. This module decodes the sections about membership. The
//! council, the locks and the messages decode their own sections.
//!
//! Any datagram may come from an attacker. So `envelope` checks the header and all sections about membership before the
//! node uses any of them. Each value has only one valid encoding: for example, a varint must be as short as possible.

mod body;
mod builder;
pub mod codec;
mod crc_32c;
pub(crate) mod envelope;
pub mod header;
pub mod introduction;
pub mod key_notice;
pub mod kind;
pub mod probe;
mod read;
pub mod reconcile;
pub mod rumour;
mod section;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use body::fixed;
pub use body::{Items, decode, take};
pub use builder::Builder;
pub use codec::{Flaw, Token};
pub use crc_32c::crc_32c;
pub use envelope::{Datagram, Malformed, Transmit};
pub(crate) use envelope::{Envelope, Form, Outgoing, Received, is_sealed};
pub(crate) use header::Condition;
pub use header::{Header, VERSION};
pub use introduction::{
    Challenge, Details, Hello, LONG_DETAILS_PROTOCOL, LongDetails, PROTOCOL, Refusal, Refused,
};
pub use probe::PingReq;
pub use read::{open, read};
pub use reconcile::{Buckets, Page, PageRequest};
pub use rumour::{Rumour, Rumours};
pub use section::{PartSection, Section, Sections};
