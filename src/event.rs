//! Events: what has changed, for the application.

use crate::address::Address;
use crate::incarnation::{Incarnation, State};
use crate::record::term::Term;

/// How a member has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// The member is alive or suspect. Before, it was unknown, or had failed or left.
    Joined,
    /// The member did not answer. It fails unless it refutes the suspicion in time.
    Suspected,
    /// The member has refuted a suspicion.
    Recovered,
    /// The member has not refuted a suspicion in time.
    Failed,
    /// The member has left the cluster, or an operator has marked it as left.
    Left,
    /// The member has restarted at the same address, or its name or tags have changed or become known.
    Updated,
    /// The member had failed or left, and its row in the member table is gone.
    Forgotten,
}

/// What has changed.
///
/// Events that the application has not read yet are merged, so they need only a fixed amount of memory. An event about
/// a member, the leader or the voters tells the state at the time of reading. A report of a problem may be out of date
/// when it is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// This node has joined the cluster: it knows another live member. A node without seeds is the first node of its
    /// cluster, and also counts as joined, unless the application [still looks for seeds](crate::Node::set_seeking).
    Joined,
    /// This node knows other members, but none has answered for 10 protocol periods. A challenge does not count as an
    /// answer: its sender accepts no datagrams of this node until this node has introduced itself.
    Isolated,
    /// This node has left, and the process may exit.
    Left,
    /// A member changed.
    Member {
        /// How it has changed.
        change: Change,
        /// Its address.
        address: Address,
        /// Its state now, or the last state of a forgotten member.
        state: State,
        /// Its incarnation now.
        incarnation: Incarnation,
    },
    /// Two live nodes use the same address. Members refuse the one that started later. At most one event a minute.
    AddressConflict {
        /// The address that both nodes use.
        address: Address,
    },
    /// Two live members have the same name. Both stay members. At most one event a minute.
    NameConflict {
        /// One of them.
        first: Address,
        /// The other.
        second: Address,
    },
    /// Datagrams from this source belong to another cluster, are sealed with another key, or are damaged. At most one
    /// event a minute for each source.
    ForeignCluster {
        /// The source.
        from: Address,
    },
    /// A node of this cluster sends only plain datagrams, and this node accepts only sealed ones. At most one event a
    /// minute for each source.
    NotSealed {
        /// The source.
        from: Address,
    },
    /// Sealed datagrams arrive, and this node has no key. At most one event a minute.
    NoKey {
        /// The source.
        from: Address,
    },
    /// A member runs with another protocol period. At most one event a minute.
    ParameterMismatch {
        /// The member.
        address: Address,
        /// Its period in milliseconds.
        period_ms: u32,
    },
    /// The driver cannot send to a member, because the member's address and the driver's socket are of different
    /// families (IPv4 and IPv6). At most one event a minute.
    OtherFamily {
        /// The address of the member.
        address: Address,
    },
    /// A new member was refused because the member table is full of live members. At most one event a minute.
    TableFull {
        /// The new member.
        address: Address,
    },
    /// The member table has room only for the first tags of some members. At most one event a minute.
    TagsCut {
        /// A member whose other tags are missing.
        address: Address,
    },
    /// The member table of this node has become too small for the cluster (`true`), or large enough again.
    Partial(bool),
    /// A seed refused this node. At most one event a minute.
    Refused {
        /// The seed.
        by: Address,
        /// The reason.
        reason: crate::wire::Refusal,
    },
    /// The leader has changed, or this node no longer knows one.
    Leader {
        /// The address of the leader. This node names itself only while it has a valid lease.
        address: Option<Address>,
        /// The term of the leader; without a leader, that of the [former leader](crate::Node::former_leader).
        term: Term,
    },
    /// The voters of the council have changed.
    Voters,
    /// A member follows the leader of another council. The two councils become one. At most one event a minute.
    OtherCouncil {
        /// The member.
        from: Address,
    },
    /// This node and a member are about to found a council, but have different lists of founders. At most one event a
    /// minute.
    OtherFounders {
        /// The member.
        from: Address,
    },
    /// Another live member has the id of this node. The one that has started later takes a new id, and has no vote. At
    /// most one event a minute.
    IdConflict {
        /// This node.
        first: Address,
        /// The other one.
        second: Address,
    },
    /// This node has tried to join for 10 s, and no seed has answered. The seeds may be stopped, behind a firewall, or
    /// in another cluster, or their addresses are not known yet. At most one event a minute.
    NoAnswer,
}
