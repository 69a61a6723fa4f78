//! What a node tells its application: the members, its status and its counters.

use core::fmt;

use super::{Incarnation, State};
use crate::address::Address;
use crate::names::tag;
use crate::reject::Reject;
use crate::words::line;

/// A member.
#[derive(Clone, Copy, Debug)]
pub struct Member<'a> {
    /// The address where the member receives datagrams. It identifies the member.
    pub address: Address,
    /// The state, as this node knows it.
    pub state: State,
    /// The incarnation.
    pub incarnation: Incarnation,
    /// The node id; 0 = not known or none.
    pub id: u64,
    /// The name; empty until known.
    pub name: &'a str,
    /// The tags, `key=value` separated by commas; empty until known.
    pub tags: &'a str,
    /// The last measured round trip in microseconds; 0 = none yet.
    pub rtt_us: u32,
    /// Whether this member is the node itself.
    pub own: bool,
}

impl Member<'_> {
    /// Whether the member is alive or suspect.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.state.is_live()
    }

    /// Whether the member has the tag `locks=no`, as each `midge-mini` does. It handles neither locks nor messages.
    #[must_use]
    pub fn refuses_locks(&self) -> bool {
        tag(self.tags, "locks") == Some("no")
    }
}

/// The status of a node.
#[derive(Clone, Copy, Debug)]
pub struct Status<'a> {
    /// The name of the cluster.
    pub cluster: &'a str,
    /// The node itself.
    pub own: Member<'a>,
    /// Alive members, including this node.
    pub alive: u32,
    /// Suspect members.
    pub suspect: u32,
    /// Failed members.
    pub failed: u32,
    /// Members that have left.
    pub left: u32,
    /// The number of members that the member table can hold.
    pub capacity: u32,
    /// Whether the member table is too small for the cluster.
    pub partial: bool,
    /// Lifeguard's local health multiplier: 0 (good) to 7.
    pub health: u8,
    /// The digest of all live members. Two nodes with equal digests know the same live members.
    pub digest: u32,
    /// Whether the node knows another live member. This is also `true` for the first node of a cluster: see
    /// [`set_seeking`](crate::Node::set_seeking).
    pub joined: bool,
    /// Whether the node knows other members, but none has answered for 10 periods: see
    /// [`Event::Isolated`](crate::Event::Isolated).
    pub isolated: bool,
    /// Whether the node tells the members that it leaves, or has left.
    pub leaving: bool,
    /// The protocol period in milliseconds.
    pub period_ms: u32,
    /// The highest protocol that all live members understand. A member whose details are unknown counts as one
    /// that understands only protocol 1.
    pub protocol: u8,
    /// The seeds.
    pub seeds: &'a [Address],
}

/// Counters since the start of the node. They wrap around.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stats {
    /// Datagrams accepted.
    pub datagrams_in: u64,
    /// Datagrams sent.
    pub datagrams_out: u64,
    /// UDP payload bytes accepted.
    pub bytes_in: u64,
    /// UDP payload bytes sent.
    pub bytes_out: u64,
    /// Rejected datagrams, counted for each reason. [`Reject::index`] is the index of the reason.
    pub rejects: [u32; Reject::COUNT],
    /// Sections that were skipped because their type is unknown.
    pub unknown_sections: u32,
    /// Probes started.
    pub probes: u32,
    /// Probes that got no ack, not even through a helper.
    pub probes_failed: u32,
    /// Statements about this node that it has refuted.
    pub refutations: u32,
    /// Reconciliations started.
    pub reconciliations: u32,
    /// Rumours and introductions that found no room in the member table.
    pub rows_refused: u32,
    /// Suspicions and failures that were ignored because their sender had reported too many.
    pub accusations_ignored: u32,
    /// Requests for pings, details or table rows that were ignored because their sender had sent too many.
    pub requests_ignored: u32,
    /// Statements that were ignored because their epoch is too far in the future.
    pub epochs_ignored: u32,
    /// Council messages that were ignored because they are malformed, or meant for another council or node.
    pub council_refused: u32,
    /// Replies, relayed pings and reconciliations that were dropped because there was no room.
    pub overflows: u32,
    /// [`Forgotten`](crate::Change::Forgotten) events that the application did not read in time.
    pub events_lost: u32,
    /// The smoothed round trip of probes in microseconds; 0 = none yet.
    pub rtt_us: u32,
}

impl Stats {
    /// All zero.
    pub const ZERO: Self = Self {
        datagrams_in: 0,
        datagrams_out: 0,
        bytes_in: 0,
        bytes_out: 0,
        rejects: [0; Reject::COUNT],
        unknown_sections: 0,
        probes: 0,
        probes_failed: 0,
        refutations: 0,
        reconciliations: 0,
        rows_refused: 0,
        accusations_ignored: 0,
        requests_ignored: 0,
        epochs_ignored: 0,
        council_refused: 0,
        overflows: 0,
        events_lost: 0,
        rtt_us: 0,
    };
}

/// Why a seed was not added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinError {
    /// The port is 0, or the IP address is not that of one host.
    Unusable,
    /// The list of seeds is full ([`SEEDS`](crate::limits::SEEDS)).
    Full,
    /// The node is leaving, has left, or was not started.
    Leaving,
}

/// The texts of [`JoinError`], in the order of its variants.
const JOIN_ERRORS: &str = "\
not the address and port of one host
the list of seeds is full
the node is leaving
";

impl fmt::Display for JoinError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(line(JOIN_ERRORS, *self as usize))
    }
}

impl core::error::Error for JoinError {}

/// Why [`Node::forget`](crate::Node::forget) did not mark a member as left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForgetError {
    /// There is no such member.
    Unknown,
    /// The member is alive or suspect.
    Live,
}

/// The texts of [`ForgetError`], in the order of its variants.
const FORGET_ERRORS: &str = "\
no such member
the member has not failed; only a failed one can be forgotten
";

impl fmt::Display for ForgetError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(line(FORGET_ERRORS, *self as usize))
    }
}

impl core::error::Error for ForgetError {}
