//! The wire format: encodes and decodes datagrams. `docs/wire.md` is the specification.
//!
//! A datagram has a [`header`], and then any number of sections. Their bodies are serde types, which postcard encodes.
//! This module has the types of membership. The council, the locks and the messages have their own.
//!
//! Any datagram may come from an attacker. So [`read`] checks the header and all sections of membership before the node
//! uses any of them.

mod body;
mod builder;
mod crc_32c;
mod datagram;
mod details;
mod fields;
pub mod header;
pub mod key_notice;
pub mod kind;
mod section;
#[cfg(test)]
pub(crate) mod tests;

pub use body::{Items, decode, take};
pub use builder::Builder;
pub use crc_32c::crc_32c;
pub use datagram::{Datagram, Flaw, Malformed, PartSection, Sections, Transmit, open, read};
pub(crate) use datagram::{Form, Outgoing, check, check_length};
pub use details::{Details, Hello, LongDetails, PROTOCOL, short_name, shortened};
pub use fields::Token;
pub use header::{Header, Mood, VERSION};
pub use section::{
    Buckets, Challenge, Page, PageRequest, PingReq, Refusal, Refused, Rumour, Rumours, Section,
};

pub use crate::bytes::fixed;
