//! The settings of a node, and their limits.

use core::fmt;

use crate::address::Address;
use crate::limits::{EPOCH_END, MEMBERS_MAX, PROTOCOLS};
use crate::names;
pub use crate::names::{are_tags, tag};
use crate::record::Record;
use crate::wire::PROTOCOL;
pub use crate::wire::{short_name, shortened};
use crate::words::line;

/// The settings of a node. [`Node::init`](crate::Node::init) copies them.
#[derive(Clone, Copy, Debug)]
pub struct Config<'a> {
    /// The cluster's name: `[A-Za-z0-9._-]`, 1 to 32 bytes. Nodes of other clusters are ignored.
    pub cluster: &'a str,
    /// The node's name: 1 to 63 bytes of UTF-8 without control characters.
    pub name: &'a str,
    /// Tags, `key=value` separated by commas, at most 512 bytes; may be empty.
    pub tags: &'a str,
    /// The node id: see [`NodeId::from_random`](crate::NodeId::from_random). If this is 0, [`Node`](crate::Node) uses the id in `record`. Without a record,
    /// it makes a new id.
    pub id: u64,
    /// The address at which the other members reach this node.
    pub advertise: Address,
    /// The time when the node starts, in Unix milliseconds, below 2^42. A node without a clock can give the number of
    /// its earlier starts instead, or 0. From the year 2074 on, the node tells other
    /// members the epoch 0.
    pub epoch: u64,
    /// The protocol period in milliseconds, 50 to 60,000; the same on every node (default 1,000).
    pub period_ms: u32,
    /// How long a node may take to tell the other members that it leaves, in milliseconds, 0 to 60,000 (default 3,000).
    /// With 0, the node leaves without telling them.
    pub linger_ms: u32,
    /// The lowest protocol version that the node supports, 1 to 5 (default 1).
    pub protocol_low: u8,
    /// The highest protocol version that the node supports (default: the newest of this library). Set a higher
    /// version only if your driver itself adds the sections of that version.
    pub protocol_high: u8,
    /// Whether the node needs a bounded clock to vote and to lead (default off). A bounded clock gives a window that
    /// contains the true time. The window must be at most half a lease wide.
    pub require_clock: bool,
    /// How long a member has to be alive before a healthy voter gives way to it, in milliseconds (default 30,000).
    pub eligible_after_ms: u32,
    /// The last record that [`Node::poll_persist`](crate::Node::poll_persist) returned before a restart. It has to be
    /// [valid](Record::is_valid). A voter keeps its vote if `id` is 0 or the id in the record. If the record may be a
    /// copy, for example because the machine or the address has changed, give a new `id`: the node then only remembers
    /// the council.
    pub record: Option<&'a Record>,
    /// Whether to use Lifeguard's extensions (default on). Without them, a slow node suspects healthy members.
    pub lifeguard: bool,
}

impl<'a> Config<'a> {
    /// The defaults for a node with this name and address, in the cluster `default`.
    pub const fn new(name: &'a str, advertise: Address) -> Self {
        Self {
            cluster: "default",
            name,
            tags: "",
            id: 0,
            advertise,
            epoch: 0,
            period_ms: 1_000,
            linger_ms: 3_000,
            protocol_low: 1,
            protocol_high: PROTOCOL,
            require_clock: false,
            eligible_after_ms: 30_000,
            record: None,
            lifeguard: true,
        }
    }

    /// Checks that each field is valid. `capacity` is the number of rows in the member table.
    pub(crate) fn validate(&self, capacity: usize) -> Result<(), ConfigError> {
        if !(1..=MEMBERS_MAX).contains(&capacity) {
            return Err(ConfigError::Capacity);
        }
        validate_cluster(self.cluster)?;
        validate_name(self.name)?;
        validate_tags(self.tags)?;
        if !names::has_room_for_own_texts(capacity, self.name, self.tags) {
            return Err(ConfigError::Tags);
        }
        if !self.advertise.is_usable() {
            return Err(ConfigError::Advertise);
        }
        if self.epoch >= EPOCH_END {
            return Err(ConfigError::Epoch);
        }
        if !(50..=60_000).contains(&self.period_ms) {
            return Err(ConfigError::Period);
        }
        if self.linger_ms > 60_000 {
            return Err(ConfigError::Linger);
        }
        let (low, high) = (usize::from(self.protocol_low), usize::from(self.protocol_high));
        if !(1..=high).contains(&low) || high > PROTOCOLS {
            return Err(ConfigError::Protocol);
        }
        Ok(())
    }
}

/// Why a node refuses its [`Config`] or new tags. The node has not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConfigError {
    /// The member table does not have 1 to 65,534 rows.
    Capacity,
    /// The cluster name is empty, longer than 32 bytes, or has other characters than `[A-Za-z0-9._-]`.
    Cluster,
    /// The name is empty, longer than 63 bytes, or has control characters.
    Name,
    /// A tag is not `key=value`, a key repeats, or the tags are too long: see
    /// [`TAGS_BYTES`](crate::limits::TAGS_BYTES).
    Tags,
    /// No node can have the advertised address: see [`Address::is_usable`].
    Advertise,
    /// The epoch is 2^42 or more.
    Epoch,
    /// The period is not within 50 ms to 60,000 ms.
    Period,
    /// The linger time is more than 60,000 ms.
    Linger,
    /// `protocol_low` is 0 or above `protocol_high`, or `protocol_high` is above 5.
    Protocol,
    /// The node is leaving and takes no changes.
    Leaving,
    /// [`init`](crate::Node::init) has not been called.
    NotStarted,
}

/// One line for each variant of [`ConfigError`], in the same order.
const CONFIG_ERRORS: &str = "\
the member table must have 1 to 65,534 rows
a cluster name has 1 to 32 characters of A-Z a-z 0-9 . _ -
a name has 1 to 63 bytes and no control characters
tags are key=value, at most 512 bytes in all; a key has A-Z a-z 0-9 . _ - and occurs once
the advertised address must be one host's address with a port
the epoch must be below 2^42
the period must be 50 to 60000 ms
the linger time must be at most 60000 ms
the protocols must be a range within 1 to 5
the node is leaving
the node has not been started
";

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(line(CONFIG_ERRORS, *self as usize))
    }
}

impl core::error::Error for ConfigError {}

/// Checks a cluster name.
pub fn validate_cluster(cluster: &str) -> Result<(), ConfigError> {
    names::is_cluster(cluster).ok_or(ConfigError::Cluster)
}

/// Checks a node's name.
pub fn validate_name(name: &str) -> Result<(), ConfigError> {
    names::is_name(name).ok_or(ConfigError::Name)
}

/// Checks a node's tags: see [`are_tags`].
pub fn validate_tags(tags: &str) -> Result<(), ConfigError> {
    are_tags(tags).ok_or(ConfigError::Tags)
}
