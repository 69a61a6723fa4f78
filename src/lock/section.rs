//! The sections of locks in a datagram. postcard encodes them, and they are checked after decoding.

use heapless::Vec;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::lease::{LEASE, Stamp};
use super::tokens::TOKEN_END;
use crate::address::Address;
use crate::council::Term;
use crate::limits::{LOCK_HOLDERS_BYTES, LOCK_SHOWN, LOCK_SLOTS};
use crate::names::{is_lock, is_note};
use crate::time::Duration;
use crate::wire::{Builder, Items, PartSection, Token, kind, take};

/// The most bytes of a section without its items: type, length, tag, stamp and the length of a lease.
const HEAD_BYTES: usize = 1 + 2 + 1 + (5 + 10 + 10) + 4;

/// A section of locks. Its items fill the rest of the body. `next` is the place at which the next page begins; 0 = there
/// is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(deserialize = ""))]
#[expect(missing_docs, reason = "docs/locks.md has the fields")]
pub enum Section<'a> {
    /// From a node to the leader.
    Requests {
        stamp: Stamp,
        #[serde(skip_deserializing)]
        items: Items<'a, Item<'a>>,
    },
    /// On the holder's clock, a lease that is granted or renewed `lasts` for this long from the `stamp`.
    Answers {
        stamp: Stamp,
        #[serde(rename = "lasts_us")]
        lasts: Duration,
        #[serde(skip_deserializing)]
        replies: Items<'a, Reply<'a>>,
    },
    PageRequest(PageRequest),
    Page {
        request: PageRequest,
        next: u16,
        #[serde(skip_deserializing)]
        leases: Items<'a, Lease<'a>>,
    },
    OverviewRequest(OverviewRequest),
    Overview {
        request: OverviewRequest,
        next: u16,
        #[serde(skip_deserializing)]
        locks: Items<'a, LockOverview<'a>>,
    },
}

impl<'a> Section<'a> {
    /// The type of this section.
    #[must_use]
    pub const fn kind(&self) -> u8 {
        if matches!(self, Self::Requests { .. }) { kind::LOCK_REQUEST } else { kind::LOCK_NOTE }
    }

    /// Appends the section. Returns `false` and appends nothing if there is no room.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        builder.push_section(self.kind(), self)
    }

    /// `None` if no node can have sent this section.
    #[must_use]
    pub fn decode(section: &PartSection<'a>) -> Option<Self> {
        let mut rest = section.body();
        let mut decoded = take(&mut rest).filter(|it: &Self| it.kind() == section.kind())?;
        let is_valid = match &mut decoded {
            Self::Requests { items, .. } => {
                *items = Items::new(rest);
                items.are_all(Item::is_valid)
            }
            Self::Answers { lasts, replies, .. } => {
                *replies = Items::new(rest);
                *lasts <= LEASE && replies.are_all(|reply| reply.answer.is_valid())
            }
            Self::PageRequest(request) => rest.is_empty() && request.is_valid(),
            Self::Page { request, next, leases } => {
                *leases = Items::new(rest);
                let is_lease = |it: &Item<'_>| it.is_valid() && it.operation == Operation::Renew;
                request.is_valid()
                    && (*next == 0 || *next > request.first)
                    && leases.are_all(|it| it.holder.is_usable() && is_lease(&it.item))
            }
            Self::OverviewRequest(_) => rest.is_empty(),
            Self::Overview { request, next, locks } => {
                *locks = Items::new(rest);
                (*next == 0 || *next > request.first)
                    && locks.are_all(|lock| is_lock(lock.name) && is_note(lock.note))
            }
        };
        is_valid.then_some(decoded)
    }
}

impl PageRequest {
    fn is_valid(&self) -> bool {
        Term::from_token(self.term.token()).is_some()
    }
}

/// A builder for the items of a section that has to fit into `datagram`.
pub(super) fn room_for_items<'b>(buffer: &'b mut [u8], datagram: &Builder<'_>) -> Builder<'b> {
    let room = datagram.room().saturating_sub(HEAD_BYTES);
    Builder::new(buffer.get_mut(..room).unwrap_or_default())
}

/// What a node asks the leader to do with a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Operation {
    /// Grant the lock as soon as it is free.
    Acquire,
    /// Grant the lock only if it is free now.
    Try,
    Renew,
    /// Remove the request with this number, or else the lease with this token.
    Release,
    /// Say who holds the lock as soon as its version is another one. Revoke the leases up to the token.
    Watch {
        version: u64,
    },
}

/// A request for one lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item<'a> {
    pub(super) operation: Operation,
    /// No other request in the same life of the node has this number (rule 5).
    pub(super) number: u64,
    pub(super) name: &'a str,
    pub(super) slots: u16,
    /// 0 = no grant has arrived.
    pub(super) token: u64,
    /// For how long the node has waited, or held the lock.
    pub(super) ms: u64,
    pub(super) note: &'a str,
}

impl Item<'_> {
    fn is_valid(&self) -> bool {
        is_lock(self.name)
            && is_note(self.note)
            && (1..=LOCK_SLOTS).contains(&self.slots)
            && self.token < TOKEN_END
            && (self.token != 0 || self.operation != Operation::Renew)
    }
}

/// The answer to the request with this number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply<'a> {
    pub(super) number: u64,
    #[serde(borrow)]
    pub(super) answer: Answer<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Answer<'a> {
    /// A node that has forgotten the request needs the name to release the lock.
    Granted {
        name: &'a str,
        token: u64,
    },
    /// The lock has no free slot. `holder` has held it for longest. A request that only tries is over.
    Queued {
        holder: Address,
    },
    /// The lock has a free slot, but the leader is new and may not grant it yet.
    Delayed,
    Renewed,
    /// The leader does not have the lease that the node wants to renew.
    Gone,
    /// The lease is released, or the request no longer waits.
    Released,
    /// The leader has no room for another request.
    Full,
    /// The present holders have asked for another number of slots.
    OtherSlots,
    /// The leader does not renew the lease with this token any more.
    Revoked {
        token: u64,
    },
    /// The lock has the version of the question. The leader answers again when it has another one.
    Unchanged {
        version: u64,
    },
    /// The lock has `held` holders, and `newest` is their greatest token. The question is over.
    Holders {
        version: u64,
        held: u16,
        newest: u64,
        #[serde(borrow, serialize_with = "write_holders", deserialize_with = "read_holders")]
        holders: Holders<'a>,
    },
}

type Holders<'a> = Items<'a, LockHolder<'a>>;

/// Other replies may follow, so the holders begin with their length in bytes.
fn write_holders<S: Serializer>(holders: &Holders<'_>, serializer: S) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        return holders.serialize(serializer);
    }
    serializer.serialize_bytes(holders.bytes())
}

fn read_holders<'a, D: Deserializer<'a>>(deserializer: D) -> Result<Holders<'a>, D::Error> {
    <&[u8]>::deserialize(deserializer).map(Items::new)
}

/// A holder of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockHolder<'a> {
    /// The address of its node.
    pub address: Address,
    /// Its fencing token.
    pub token: u64,
    /// The note that it has left; may be empty.
    pub note: &'a str,
}

impl Answer<'_> {
    fn is_valid(&self) -> bool {
        match *self {
            Self::Granted { name, token } => is_lock(name) && (1..TOKEN_END).contains(&token),
            Self::Holders { newest, holders, .. } => {
                newest < TOKEN_END
                    && holders.bytes().len() <= LOCK_HOLDERS_BYTES
                    && holders.are_all(|it| it.token <= newest && is_note(it.note))
            }
            _ => true,
        }
    }
}

/// Rule 7: the leader of `term` asks the previous leader for its leases, from the place `first` on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageRequest {
    pub(super) term: Term,
    pub(super) first: u16,
}

/// A request with its sender. In a page, it is the renewal that the holder would send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease<'a> {
    pub(super) holder: Address,
    pub(super) life: u32,
    #[serde(borrow)]
    pub(super) item: Item<'a>,
}

/// Asks the leader for its locks, from the place `first` on. `token` tells the requests of a node apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OverviewRequest {
    pub(super) token: Token,
    pub(super) first: u16,
}

/// A lock with the nodes that hold it or wait for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockOverview<'a> {
    /// The place of the lock in the leader's table. The leader lists the locks in this order.
    pub place: u16,
    /// The name of the lock.
    pub name: &'a str,
    /// How many holders the lock may have at the same time.
    pub slots: u16,
    /// The number of holders.
    pub held: u16,
    /// The number of requests that wait for the lock.
    pub queued: u16,
    /// The note of the first holder.
    pub note: &'a str,
    /// Up to [`LOCK_SHOWN`] holders, then as many nodes that wait. In both groups, the greatest `ms` comes first.
    pub users: Vec<LockUser, { 2 * LOCK_SHOWN }>,
}

/// A node that holds a lock or waits for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockUser {
    /// The address of the node.
    pub address: Address,
    /// The fencing token; 0 = the node waits.
    pub token: u64,
    /// For how long the node has held the lock or waited, in milliseconds.
    pub ms: u64,
}
