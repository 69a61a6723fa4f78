//! The answers of the API, field for field as `docs/openapi.json` describes them.
//!
//! The agent writes these types, and the command line reads them with [`json::read`](crate::sys::json::read). Reading
//! costs bytes, so a field that no command needs has `skip_deserializing`, and is read as its default. Fields with
//! `skip` are only for the plain text, which `Display` writes.
//!
//! A long list is written item by item: its answer is a head, such as [`Voters`], and one more field with the items.
//! Numbers are below 2^53, because many parsers round greater ones.
#![allow(dead_code)]

use core::fmt::{self, Display};

use serde::{Deserialize, Serialize};

use crate::sys::json::{Id, Tags, Text, Texts};

/// Any error. It is also the line of a broadcast for a member that has not answered, and the last line of a held lock.
#[derive(Serialize, Deserialize)]
pub(crate) struct Error<'a> {
    #[serde(borrow)]
    pub(crate) error: Text<'a>,
    /// As [`StatusCode::code`](crate::http::StatusCode::code) gives it.
    pub(crate) code: &'a str,
    #[serde(skip_deserializing, skip_serializing_if = "Text::is_null")]
    pub(crate) addr: Text<'a>,
    #[serde(skip_deserializing, skip_serializing_if = "Text::is_null")]
    pub(crate) name: Text<'a>,
}

impl Display for Error<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(f)
    }
}

/// Whether a leader certainly leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Valid {
    Yes,
    No,
    Unknown,
}

/// `GET /v1/leader`
#[derive(Serialize, Deserialize)]
pub(crate) struct Leader<'a> {
    #[serde(skip_deserializing)]
    pub(crate) leader: Text<'a>,
    #[serde(skip_deserializing)]
    pub(crate) name: Text<'a>,
    #[serde(skip_deserializing)]
    pub(crate) tags: Tags<'a>,
    #[serde(skip_deserializing)]
    pub(crate) term: u64,
    pub(crate) token: Option<u64>,
    pub(crate) valid: Valid,
    #[serde(skip_deserializing)]
    pub(crate) valid_until: Option<u64>,
    pub(crate) disruptions: u64,
    #[serde(rename = "self")]
    pub(crate) is_self: bool,
    #[serde(borrow)]
    pub(crate) trouble: Text<'a>,
}

impl Display for Leader<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { leader, name, trouble, .. } = self;
        let valid = match self.valid {
            Valid::Yes => "yes",
            Valid::No => "no",
            Valid::Unknown => "unknown",
        };
        let token = Text::maybe(self.token.as_ref());
        write!(
            f,
            "leader       {leader}\n\
             name         {name}\n\
             valid        {valid}\n\
             token        {token}\n\
             trouble      {trouble}"
        )
    }
}

/// `GET /v1/status`
#[derive(Serialize, Deserialize)]
pub(crate) struct Status<'a> {
    #[serde(skip_deserializing)]
    pub(crate) cluster: Text<'a>,
    #[serde(skip_deserializing)]
    pub(crate) name: Text<'a>,
    #[serde(skip_deserializing)]
    pub(crate) addr: Text<'a>,
    #[serde(skip_deserializing)]
    pub(crate) id: Id,
    #[serde(skip_deserializing)]
    pub(crate) version: &'a str,
    #[serde(skip_deserializing)]
    pub(crate) protocol: u64,
    #[serde(skip_deserializing)]
    pub(crate) epoch: u64,
    #[serde(skip_deserializing)]
    pub(crate) refutation: u64,
    #[serde(skip_deserializing)]
    pub(crate) state: &'a str,
    pub(crate) joined: bool,
    #[serde(skip_deserializing)]
    pub(crate) isolated: bool,
    #[serde(skip_deserializing)]
    pub(crate) leaving: bool,
    #[serde(skip_deserializing)]
    pub(crate) members: MemberCounts,
    #[serde(skip_deserializing)]
    pub(crate) capacity: u64,
    #[serde(skip_deserializing)]
    pub(crate) partial: bool,
    #[serde(skip_deserializing)]
    pub(crate) health: u64,
    #[serde(skip_deserializing)]
    pub(crate) digest: Text<'a>,
    #[serde(skip_deserializing)]
    pub(crate) period_ms: u64,
    #[serde(skip_deserializing)]
    pub(crate) sealing: &'a str,
    #[serde(skip_deserializing)]
    pub(crate) clock: Clock<'a>,
    /// `None` if the cluster needs no leader.
    #[serde(borrow)]
    pub(crate) council: Option<Council<'a>>,
    #[serde(skip_deserializing)]
    pub(crate) locks: LockCounts,
    #[serde(skip_deserializing)]
    pub(crate) seeds: Texts<'a>,
    #[serde(skip_deserializing)]
    pub(crate) uptime_ms: u64,
    /// Who leads, or why nobody does.
    #[serde(skip)]
    pub(crate) summary: Text<'a>,
}

#[derive(Default, Serialize)]
pub(crate) struct MemberCounts {
    pub(crate) alive: u64,
    pub(crate) suspect: u64,
    pub(crate) failed: u64,
    pub(crate) left: u64,
}

#[derive(Default, Serialize)]
pub(crate) struct LockCounts {
    pub(crate) held: u64,
    pub(crate) waiting: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Council<'a> {
    #[serde(skip_deserializing)]
    pub(crate) leader: Text<'a>,
    pub(crate) valid: Valid,
    #[serde(skip_deserializing)]
    pub(crate) token: Option<u64>,
    #[serde(skip_deserializing)]
    pub(crate) voters: u64,
    #[serde(skip_deserializing)]
    pub(crate) leases: Option<&'a str>,
    #[serde(skip_deserializing)]
    pub(crate) lease_left_ms: Option<u64>,
    pub(crate) known_ms: u64,
    pub(crate) awaits_disk: bool,
    pub(crate) awaits_clock: bool,
    pub(crate) awaits_replacement: bool,
    #[serde(skip_deserializing)]
    pub(crate) other_council: Text<'a>,
}

/// `GET /v1/clock`, and without `reading` a part of [`Status`]. Nanoseconds may need 64 bits, so they are strings.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Clock<'a> {
    #[serde(skip_deserializing)]
    pub(crate) status: &'a str,
    #[serde(skip_deserializing)]
    pub(crate) source: Text<'a>,
    /// `null` if time is unbounded.
    #[serde(borrow)]
    pub(crate) bound_ns: Text<'a>,
    #[serde(skip_deserializing)]
    pub(crate) trouble: Text<'a>,
}

/// `GET /v1/config` and `POST /v1/config`
#[derive(Serialize, Deserialize)]
pub(crate) struct Config {
    pub(crate) lease_ms: u64,
    #[serde(skip_deserializing)]
    pub(crate) promise_ms: u64,
    #[serde(skip_deserializing)]
    pub(crate) drift_ppm: u64,
    #[serde(skip_deserializing)]
    pub(crate) heartbeat_ms: u64,
    #[serde(skip_deserializing)]
    pub(crate) voters: u64,
    #[serde(skip_deserializing)]
    pub(crate) claim_lease_ms: Option<u64>,
}

impl Display for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters, .. } = self;
        let claim_lease_ms = Text::maybe(self.claim_lease_ms.as_ref());
        write!(
            f,
            "lease_ms        {lease_ms}\n\
             promise_ms      {promise_ms}\n\
             drift_ppm       {drift_ppm}\n\
             heartbeat_ms    {heartbeat_ms}\n\
             voters          {voters}\n\
             claim_lease_ms  {claim_lease_ms}"
        )
    }
}

/// A lock that a client holds: `PUT` and `GET /v1/locks/NAME`, and `POST /v1/locks/NAME/renew`.
#[derive(Serialize, Deserialize)]
pub(crate) struct HeldLock<'a> {
    #[serde(skip_deserializing)]
    pub(crate) name: Text<'a>,
    #[serde(skip_deserializing)]
    pub(crate) slots: u64,
    pub(crate) token: u64,
    pub(crate) left_ms: u64,
}

impl Display for HeldLock<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, slots, token, left_ms } = self;
        write!(
            f,
            "name         {name}\n\
             slots        {slots}\n\
             token        {token}\n\
             left         {left_ms} ms"
        )
    }
}
