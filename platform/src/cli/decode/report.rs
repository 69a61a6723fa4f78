//! What `midge decode` says about one datagram. `docs/wire.md` explains the fields.

use midge::limits::MTU_BYTES;
use midge::seal::VERSION_SEALED;
use midge::wire::key_notice::is_notice;
use midge::wire::{
    self, Flaw, Header, PartSection, Section, Sections, Token, VERSION, header, kind,
};
use midge::{Address, council, lock, message};
use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};

#[derive(Default, Serialize)]
pub(super) struct Report<'a> {
    pub(super) datagram: u64,
    pub(super) time_ms: Option<u64>,
    pub(super) from: Option<Address>,
    pub(super) to: Option<Address>,
    pub(super) bytes: usize,
    pub(super) sealed: bool,
    pub(super) key_notice: bool,
    pub(super) error: Option<&'static str>,
    /// The line of the hexadecimal text that has the error.
    pub(super) line: Option<u64>,
    /// Where the header or the section with the error begins.
    pub(super) offset: Option<usize>,
    pub(super) section: Option<Name>,
    /// The checksum.
    pub(super) tag: Option<Token>,
    pub(super) tag_unchecked: bool,
    #[serde(rename = "")]
    pub(super) header: Option<Header>,
    pub(super) sections: Option<Bodies<'a>>,
}

impl<'a> Report<'a> {
    /// Adds the content of a plain datagram, as far as it decodes. Without a cluster, the checksum is not checked.
    pub(super) fn read(
        &mut self,
        cluster: Option<&str>,
        bytes: &'a [u8],
    ) -> Result<(), &'static str> {
        match *bytes {
            _ if bytes.len() > MTU_BYTES => return Err("longer than 1200 bytes"),
            _ if is_notice(bytes) => self.key_notice = true,
            [VERSION_SEALED, ..] => return Err("sealed; --key-file PATH opens it"),
            [VERSION, a, b, c, d, ..] => {
                let datagram = wire::read(bytes).map_err(|malformed| {
                    self.offset = Some(malformed.offset);
                    self.section = malformed.section.map(Name);
                    match (malformed.section, malformed.flaw) {
                        (None, _) => "the header is malformed",
                        (_, Flaw::Cut) => "it ends too early",
                        (_, Flaw::Value) => "a field is missing, too many, or not allowed",
                        (_, Flaw::Twice) => "a second section of its type",
                    }
                })?;
                (self.tag, self.tag_unchecked) = (Some(Token([d, c, b, a])), cluster.is_none());
                self.header = Some(datagram.header);
                self.sections = Some(Bodies(datagram.sections()));
            }
            _ => return Err("not version 1, so not of midge"),
        }
        let is_of_cluster = cluster.is_none_or(|name| header::has_checksum(name, bytes));
        is_of_cluster.ok_or("the checksum is not that of the cluster")
    }
}

/// The type of a section: its name, or else its number.
pub(super) struct Name(u8);

impl Serialize for Name {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match kind::name(self.0) {
            Some(name) => name.serialize(serializer),
            None => self.0.serialize(serializer),
        }
    }
}

pub(super) struct Bodies<'a>(Sections<'a>);

impl Serialize for Bodies<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.of_part(0..=u8::MAX).map(Body))
    }
}

struct Body<'a>(PartSection<'a>);

impl Serialize for Body<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(section) = self;
        let mut fields = serializer.serialize_struct("Body", 2)?;
        fields.serialize_field("section", &Name(section.kind()))?;
        if let Some(body) = council::Section::decode(section) {
            fields.serialize_field("", &body)?;
        } else if let Some(body) = lock::Section::decode(section) {
            fields.serialize_field("", &body)?;
        } else if let Some(body) = message::Section::decode(section) {
            fields.serialize_field("", &body)?;
        } else {
            match Section::decode(section.kind(), section.body()) {
                Some(Section::Ping(number) | Section::Ack(number) | Section::Nack(number)) => {
                    fields.serialize_field("number", &number)?;
                }
                None | Some(Section::Unknown(_)) => {
                    fields.serialize_field("bytes", &section.body().len())?;
                    fields.serialize_field("malformed", &kind::is_assigned(section.kind()))?;
                }
                Some(body) => fields.serialize_field("", &body)?,
            }
        }
        fields.end()
    }
}
