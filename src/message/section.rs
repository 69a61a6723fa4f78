//! The sections of messages in a datagram. postcard encodes them, and they are checked after decoding.

use serde::{Deserialize, Serialize};

use super::Kind;
use crate::limits::{MESSAGE_BYTES, MTU_BYTES};
use crate::wire::{Builder, PartSection, fixed, kind, take};

/// The bytes of a chunk. The last chunk of a message may have fewer.
pub(super) const CHUNK_BYTES: usize = 1_024;

const _: () = assert!(MESSAGE_BYTES == 16 * CHUNK_BYTES, "a u16 has a bit for each chunk");
const _: () = assert!(CHUNK_BYTES + 128 <= MTU_BYTES, "a chunk and a reply fit a datagram");

/// In [`Accept`], this number says that the receiver has no room for another connection.
pub(super) const NO_ROOM: u32 = 0;

/// A section of messages. The body has no tag, because each variant has a type of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
#[expect(missing_docs, reason = "each variant is its type")]
pub enum Section<'a> {
    Connect(Connect),
    Accept(Accept),
    Chunk(Chunk<'a>),
    Ack(Ack),
}

impl<'a> Section<'a> {
    /// Appends the section. Returns `false` and appends nothing if there is no room.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        let (kind, bytes) = match self {
            Self::Connect(_) => (kind::MESSAGE_CONNECT, &[][..]),
            Self::Accept(_) => (kind::MESSAGE_ACCEPT, &[][..]),
            Self::Chunk(chunk) => (kind::MESSAGE_CHUNK, chunk.bytes),
            Self::Ack(_) => (kind::MESSAGE_ACK, &[][..]),
        };
        builder.section(kind, |builder| builder.push(self) && builder.put_bytes(bytes))
    }

    /// `None` if no node can have sent this section.
    #[must_use]
    pub fn decode(section: &PartSection<'a>) -> Option<Self> {
        let rest = &mut section.body();
        let decoded = match section.kind() {
            kind::MESSAGE_CONNECT => Self::Connect(take(rest)?),
            kind::MESSAGE_ACCEPT => Self::Accept(take(rest)?),
            kind::MESSAGE_ACK => Self::Ack(take(rest).filter(|ack: &Ack| ack.id.number != 0)?),
            kind::MESSAGE_CHUNK => {
                let mut chunk: Chunk<'_> = take(rest)?;
                chunk.bytes = rest;
                return chunk.is_valid().then_some(Self::Chunk(chunk));
            }
            _ => return None,
        };
        rest.is_empty().then_some(decoded)
    }
}

/// A node asks a receiver for a connection (rule 1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Connect {
    /// The node's part of the [`ConnectionId`].
    #[serde(with = "fixed")]
    pub(super) sender: u32,
    /// When the node asked, by its own clock.
    #[serde(with = "fixed")]
    pub(super) sent_us: u64,
}

/// The answer to a [`Connect`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accept {
    pub(super) connect: Connect,
    /// The receiver's part of the [`ConnectionId`], or [`NO_ROOM`].
    #[serde(with = "fixed")]
    pub(super) receiver: u32,
}

/// Each side chooses one part of the id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ConnectionId {
    #[serde(with = "fixed")]
    pub(super) sender: u32,
    #[serde(with = "fixed")]
    pub(super) receiver: u32,
}

/// The id of a request. `number` is never 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Id {
    pub(super) connection: ConnectionId,
    pub(super) number: u32,
}

impl Id {
    pub(super) const NONE: Self =
        Self { connection: ConnectionId { sender: 0, receiver: 0 }, number: 0 };
}

/// What a chunk is a part of. The sender of a request waits for `waits_ms` more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Content {
    Send {
        waits_ms: u32,
    },
    Broadcast {
        waits_ms: u32,
    },
    /// `token` is that of the leader that took the request; 0 for a request to members.
    Answer {
        token: u64,
    },
    /// No program has handled the request: the receiver does not lead any more, or its program has gone.
    Declined,
    /// The program of the receiver has failed. The message is a [`Fault`](super::Fault).
    Failed,
    Driver {
        waits_ms: u32,
    },
}

impl Content {
    pub(super) const fn request(kind: Kind, waits_ms: u32) -> Self {
        match kind {
            Kind::Send => Self::Send { waits_ms },
            Kind::Broadcast => Self::Broadcast { waits_ms },
            Kind::Driver => Self::Driver { waits_ms },
        }
    }

    pub(super) const fn as_request(self) -> Option<(Kind, u32)> {
        match self {
            Self::Send { waits_ms } => Some((Kind::Send, waits_ms)),
            Self::Broadcast { waits_ms } => Some((Kind::Broadcast, waits_ms)),
            Self::Driver { waits_ms } => Some((Kind::Driver, waits_ms)),
            Self::Answer { .. } | Self::Declined | Self::Failed => None,
        }
    }
}

/// A part of a request or of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunk<'a> {
    pub(super) id: Id,
    pub(super) content: Content,
    /// The length of the whole message.
    #[serde(with = "fixed")]
    pub(super) len: u16,
    pub(super) index: u8,
    /// The rest of the body.
    #[serde(skip)]
    pub(super) bytes: &'a [u8],
}

impl<'a> Chunk<'a> {
    pub(super) fn of(id: Id, content: Content, message: &'a [u8], index: u8) -> Self {
        let bytes = message.chunks(CHUNK_BYTES).nth(index.into()).unwrap_or_default();
        Self { id, content, len: message.len() as u16, index, bytes }
    }

    fn is_valid(&self) -> bool {
        let (len, begin) = (usize::from(self.len), usize::from(self.index) * CHUNK_BYTES);
        // An empty message has one empty chunk.
        self.id.number != 0
            && len <= MESSAGE_BYTES
            && begin < len.max(1)
            && self.bytes.len() == (len - begin).min(CHUNK_BYTES)
    }
}

/// The answer to a [`Chunk`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ack {
    pub(super) id: Id,
    pub(super) status: Status,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Status {
    /// The chunks of the request that have arrived, as bits. If all 16 bits are set, the receiver needs no more chunks.
    Request(#[serde(with = "fixed")] u16),
    /// The chunks of the answer that have arrived, as bits.
    Answer(#[serde(with = "fixed")] u16),
    /// The receiver does not know this connection.
    NotConnected,
    /// The receiver has no program for requests of this [`Kind`].
    NoHandler,
    /// The receiver has no room for the request, or has refused it before.
    Busy,
    NotLeading,
}
