//! The limits of the core. The size of a table is no constant, but a type parameter, such as `N` of
//! [`Swim`](crate::Swim).

/// The largest datagram, in bytes. With the headers of IPv6, UDP and a tunnel, it fits the minimum MTU of IPv6 (1,280
/// bytes, RFC 8200 section 5).
pub const MTU_BYTES: usize = 1200;

/// The longest cluster name, in bytes.
pub const CLUSTER_NAME_BYTES: usize = 32;

/// The longest node name, in bytes. A label of a host name has the same limit (RFC 1035 section 2.3.4).
pub const NAME_BYTES: usize = 63;

/// The longest tags of a member, in bytes: all `key=value`, and the commas between them. If the member table has fewer
/// than 12 rows, a node has less room for its own name and tags: 63 bytes, plus 45 for each row.
pub const TAGS_BYTES: usize = 512;

/// The longest name in the field `name` of the details. If a name is longer, that field has its
/// [short form](crate::config::short_name), and a later field has the whole name.
pub const SHORT_NAME_BYTES: usize = 32;

/// The longest tags in the field `tags` of the details. If a node has longer tags, the rest is in a later field.
pub const SHORT_TAGS_BYTES: usize = 128;

/// The most seeds that a node can have.
pub const SEEDS: usize = 32;

/// How many seeds a joining node contacts at the same time.
pub(crate) const SEEDS_IN_PARALLEL: usize = 3;

/// How many helpers ping a member that did not answer (SWIM section 3.1, `k`).
pub(crate) const HELPERS: usize = 3;

/// How many independent confirmations shorten a suspicion (Lifeguard section IV-B, `K`). Further ones change nothing.
pub(crate) const CONFIRMATIONS: usize = 3;

/// How many pings a node can have under way for other members. Further requests for pings are dropped and counted.
pub(crate) const RELAYS: usize = 16;

/// Peers whose member tables a node reads at the same time.
pub(crate) const PULLS: usize = 4;

/// How many replies can wait to be sent: hellos, challenges, refusals, and pages of the member table. Further ones are
/// dropped and counted, and the other nodes ask again.
pub(crate) const REPLIES: usize = 8;

/// How many buckets a member table has. A bucket is a group of rows with a common digest. Two nodes compare these
/// digests to find the rows that differ.
pub const BUCKETS: usize = 64;

/// The highest protocol version that a node can have.
pub(crate) const PROTOCOLS: usize = 5;

/// How many members a node sends its news to in one gossip tick.
pub(crate) const GOSSIP_FANOUT: usize = 3;

/// Gossip ticks in a protocol period, while there is news.
pub(crate) const GOSSIP_TICKS_PER_PERIOD: u32 = 5;

/// New suspicions and failures that a node accepts from one sender in a protocol period.
pub(crate) const ACCUSATIONS_PER_PERIOD: u8 = 8;

/// The largest local health multiplier (Lifeguard section IV-A, `S`).
pub(crate) const HEALTH_MAX: u8 = 7;

/// The most times that a node sends one rumour: `ceil(3 log2(N + 1))` for the `N` members of the largest table.
pub(crate) const TRANSMITS_MAX: usize = 48;

/// The capacity of the largest member table. Row numbers begin with 1, and have to fit a `u16`.
pub(crate) const MEMBERS_MAX: usize = 65_534;

/// An [epoch](crate::Incarnation) has to be lower than this. In Unix milliseconds, this is the year 2109.
pub const EPOCH_END: u64 = 1 << 42;

/// A [refutation](crate::Incarnation) has to be lower than this.
pub(crate) const REFUTATION_END: u32 = 1 << 31;

/// A node without a clock ignores a rumour with this epoch or a later one, unless the rumour is about its sender. If
/// nodes believed a false rumour with the greatest possible epoch, no member could refute it with a greater one. In
/// Unix milliseconds, the limit is the year 2074.
pub(crate) const EPOCH_RUMOUR_END: u64 = 3 << 40;

/// A lower epoch is not a time: a node without a clock may count its starts instead. In Unix milliseconds, this is the
/// year 2004.
pub(crate) const EPOCH_OF_A_CLOCK: u64 = 1 << 40;

/// Sources of unusable datagrams that a node remembers, to report each one only once a minute.
pub(crate) const NOISY_SOURCES: usize = 8;

/// What the requests of one member may cost in a protocol period. A request for a page of the member table costs 1, and
/// any other request 16. Further requests are ignored and counted.
pub(crate) const REQUESTS_PER_PERIOD: u8 = 128;

/// How many challenges a node answers with a hello in a protocol period.
pub(crate) const HELLOS_PER_PERIOD: u8 = 64;

/// Events about removed members that wait to be read. Further ones are lost and counted.
pub(crate) const FORGOTTEN_EVENTS: usize = 16;

/// Voters in one set. A joint configuration has two sets.
pub const VOTERS: usize = 7;

/// Members without a vote that a leader keeps in touch with, while it looks for voters.
pub const GUESTS: usize = 8;

/// Replies of the council that wait to be sent. Further ones are dropped, and the other node asks again.
pub(crate) const COUNCIL_REPLIES: usize = 8;

/// How many requests to the leader a node can have open at the same time.
pub const OWN_REQUESTS: usize = 4;

/// How many answers to requests a leader has under way. A further request takes the place of the oldest one, whose
/// sender repeats it.
pub(crate) const SERVED_REQUESTS: usize = 32;

/// Keys of a node. A cluster needs two while it changes its key.
pub const KEYS: usize = 4;

/// The longest name of a lock, in bytes of UTF-8.
pub const LOCK_NAME_BYTES: usize = 64;

/// The longest note of a holder, in bytes of UTF-8.
pub const LOCK_NOTE_BYTES: usize = 128;

/// The room for the holders of a lock in the answer to a watcher. It is enough for 5 with the longest notes.
pub const LOCK_HOLDERS_BYTES: usize = 800;

/// The most holders that a lock can have at the same time.
pub const LOCK_SLOTS: u16 = 1_024;

/// Requests that wait for one lock. The leader looks at all of them when the lock becomes free.
pub(crate) const LOCK_QUEUE: usize = 1_024;

/// The most items in one section about locks. An item is, for example, a request or an answer.
pub const LOCK_ITEMS: usize = 64;

/// An overview shows at most this many holders of a lock, and at most this many nodes that wait for it.
pub const LOCK_SHOWN: usize = 10;

/// Replies about locks that wait to be sent. Further ones are dropped, and their requesters ask again.
pub(crate) const LOCK_REPLIES: usize = 8;

/// The longest request and the longest answer of the [messages](crate::message), in bytes.
pub const MESSAGE_BYTES: usize = 16 * 1_024;

/// How many [messages](crate::message) a node transfers at the same time. Requests and answers count separately, and so
/// do sent and received ones. A node can send more requests than this if they are short.
pub const TRANSFERS: usize = 4;

/// Chunks of one [message](crate::message) that are under way at the same time.
pub(crate) const CHUNKS_UNDER_WAY: u32 = 4;

/// Replies about messages that wait to be sent. Further ones are dropped, and the chunks are sent again.
pub(crate) const MESSAGE_REPLIES: usize = 8;

const _: () = assert!(BUCKETS == 64, "a bucket mask is a u64");
const _: () = assert!(BUCKETS * 4 + 64 <= MTU_BYTES, "all bucket digests fit one datagram");
const _: () = assert!(MEMBERS_MAX < u16::MAX as usize);
// 3 log2(65,535) < 48
const _: () = assert!(TRANSMITS_MAX == 48);
// A hello with a long name contains the short form of the name, too. The header, a ping, the other fields of the hello
// and the seal take at most 160 bytes.
const _: () = assert!(
    SHORT_NAME_BYTES + NAME_BYTES + TAGS_BYTES + 160 <= MTU_BYTES,
    "a hello with the longest details fits one datagram"
);
