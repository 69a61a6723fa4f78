//! The answers of the API, field for field as `docs/openapi.json` describes them.
//!
//! The agent writes these types, and the command line reads them with [`json::read`](crate::sys::json::read). Reading
//! costs bytes, so a field that no command needs has `skip_deserializing`, and is read as its default.
//!
//! A long list is written item by item: its answer is a head, such as [`Voters`], whose last field gets the items.
//! Numbers are below 2^53, because many parsers round greater ones.

use core::fmt::{self, Display};

use serde::{Deserialize, Serialize};

use crate::sys::json::{Id, Tags, Text, Texts};

pub(crate) use crate::http::Error;

/// For numbers that are `null` while they are not known.
pub(super) fn unless_zero(number: u64) -> Option<u64> {
    (number != 0).then_some(number)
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

/// `GET /v1/status`. The fields of [`Standing`] follow.
#[derive(Serialize)]
pub(super) struct Status<'a> {
    pub(super) cluster: Text<'a>,
    pub(super) name: Text<'a>,
    pub(super) addr: Text<'a>,
    pub(super) id: Id,
    pub(super) version: &'a str,
    pub(super) protocol: u64,
    pub(super) epoch: u64,
    pub(super) refutation: u64,
    pub(super) state: &'a str,
    pub(super) isolated: bool,
    pub(super) leaving: bool,
    pub(super) members: MemberCounts,
    pub(super) capacity: u64,
    pub(super) partial: bool,
    pub(super) health: u64,
    pub(super) digest: Text<'a>,
    pub(super) period_ms: u64,
    pub(super) sealing: &'a str,
    pub(super) clock: Clock<'a>,
    pub(super) locks: LockCounts,
    pub(super) seeds: Texts<'a>,
    pub(super) uptime_ms: u64,
}

/// The part of the status that commands read.
#[derive(Serialize, Deserialize)]
pub(crate) struct Standing<'a> {
    pub(crate) joined: bool,
    /// `None` if the cluster needs no leader.
    #[serde(borrow)]
    pub(crate) council: Option<Council<'a>>,
}

#[derive(Serialize)]
pub(crate) struct MemberCounts {
    pub(crate) alive: u64,
    pub(crate) suspect: u64,
    pub(crate) failed: u64,
    pub(crate) left: u64,
}

#[derive(Serialize)]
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

/// A part of [`Status`], and with the fields of [`Reading`], `GET /v1/clock`.
/// Nanoseconds may need 64 bits, so they are strings.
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
    /// Only an agent has this field and the next one.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(crate) leases: Option<&'a str>,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(crate) max_drift_ppm: Option<u64>,
}

#[derive(Default, Serialize)]
pub(super) struct Reading<'a> {
    pub(super) earliest: Text<'a>,
    pub(super) latest: Text<'a>,
    pub(super) earliest_unix_ns: Text<'a>,
    pub(super) latest_unix_ns: Text<'a>,
    pub(super) width_ns: Text<'a>,
    pub(super) age_ns: Text<'a>,
    pub(super) layout: u64,
    pub(super) disruption_marker: Text<'a>,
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
    #[serde(default)]
    pub(crate) until: u64,
    #[serde(default)]
    pub(crate) revoked: bool,
}

impl Display for HeldLock<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, slots, token, left_ms, .. } = self;
        write!(
            f,
            "name         {name}\n\
             slots        {slots}\n\
             token        {token}\n\
             left         {left_ms} ms"
        )
    }
}

/// `DELETE /v1/locks/NAME`
#[derive(Serialize)]
pub(super) struct ReleasedLock<'a> {
    pub(super) name: Text<'a>,
    pub(super) token: u64,
    pub(super) released: bool,
}

/// `GET /v1/locks/NAME/holders`: the items are [`Holder`].
#[derive(Serialize)]
pub(super) struct Holders<'a> {
    pub(super) name: Text<'a>,
    pub(super) version: Text<'a>,
    pub(super) held: u64,
    pub(super) holders: Texts<'a>,
}

#[derive(Serialize)]
pub(super) struct Holder<'a> {
    pub(super) token: u64,
    pub(super) node: Text<'a>,
    pub(super) addr: Text<'a>,
    pub(super) note: Text<'a>,
}

/// `DELETE /v1/locks/NAME/holders`
#[derive(Serialize)]
pub(super) struct Unlocked<'a> {
    pub(super) name: Text<'a>,
    pub(super) revoked: u64,
}

/// `GET /v1/locks`: the items are [`Lock`], and [`LocksEnd`] follows them.
#[derive(Serialize)]
pub(super) struct Locks<'a> {
    pub(super) leader: Text<'a>,
    pub(super) locks: Texts<'a>,
}

/// `U` is an array of [`LockUser`].
#[derive(Serialize)]
pub(super) struct Lock<'a, U> {
    pub(super) name: Text<'a>,
    pub(super) slots: u64,
    pub(super) held: u64,
    pub(super) queued: u64,
    pub(super) note: Text<'a>,
    pub(super) holders: U,
    pub(super) waiting: U,
}

#[derive(Serialize)]
pub(super) struct LockUser<'a> {
    pub(super) address: Text<'a>,
    pub(super) name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) token: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) held_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) waited_ms: Option<u64>,
}

#[derive(Serialize)]
pub(super) struct LocksEnd {
    pub(super) complete: bool,
}

/// `GET /v1/members`: an item has the fields of [`MemberFields`](crate::services::events::MemberFields) and of
/// [`MemberRole`].
#[derive(Serialize)]
pub(super) struct Members<'a> {
    pub(super) members: Texts<'a>,
}

#[derive(Serialize)]
pub(super) struct MemberRole {
    pub(super) voter: bool,
    pub(super) leader: bool,
    pub(super) rtt_us: Option<u64>,
    #[serde(rename = "self")]
    pub(super) is_self: bool,
}

/// `GET /v1/voters`: the items are [`Voter`].
#[derive(Serialize)]
pub(super) struct Voters<'a> {
    pub(super) cluster: Id,
    pub(super) generation: u64,
    pub(super) term: u64,
    pub(super) accepted: Text<'a>,
    pub(super) fault_tolerant: bool,
    pub(super) voters: Texts<'a>,
}

/// `GET /v1/recover`: the items are [`Voter`].
#[derive(Serialize)]
pub(super) struct RecoveryPlan<'a> {
    pub(super) possible: bool,
    pub(super) trouble: Text<'a>,
    pub(super) accepted: Text<'a>,
    pub(super) voters: Texts<'a>,
}

#[derive(Serialize)]
pub(super) struct Voter<'a> {
    pub(super) name: Text<'a>,
    pub(super) addr: Text<'a>,
    pub(super) id: Id,
    pub(super) state: Text<'a>,
    pub(super) leader: bool,
    #[serde(rename = "self")]
    pub(super) is_self: bool,
    pub(super) there: bool,
    pub(super) answered_ms_ago: Option<u64>,
    pub(super) accepted: Text<'a>,
}

/// `POST /v1/recover`
#[derive(Serialize)]
pub(super) struct Recovering {
    pub(super) recovering: bool,
}

/// `POST /v1/transfer`
#[derive(Serialize)]
pub(super) struct Transfer<'a> {
    pub(super) transferring: bool,
    pub(super) from: Text<'a>,
}

/// A line of `POST /v1/broadcast`
#[derive(Serialize)]
pub(super) struct MemberAnswer<'a> {
    pub(super) addr: Text<'a>,
    pub(super) name: Text<'a>,
    #[serde(skip_serializing_if = "Text::is_null")]
    pub(super) answer: Text<'a>,
    #[serde(skip_serializing_if = "Text::is_null")]
    pub(super) answer_base64: Text<'a>,
}

/// `POST /v1/inbox/ID`
#[derive(Serialize)]
pub(super) struct Answered<'a> {
    pub(super) id: u64,
    pub(super) result: &'a str,
}

/// A line of `GET /v1/keys`
#[derive(Serialize)]
pub(super) struct MemberKeys<'a> {
    pub(super) name: Text<'a>,
    pub(super) addr: Text<'a>,
    pub(super) sealing: Text<'a>,
    pub(super) keys: Texts<'a>,
    pub(super) version: Option<u64>,
    pub(super) error: Text<'a>,
}

/// `POST /v1/keys`: the items are addresses.
#[derive(Serialize)]
pub(super) struct KeyChange<'a> {
    pub(super) key: Text<'a>,
    pub(super) version: u64,
    pub(super) stored: u64,
    pub(super) unconfirmed: Texts<'a>,
    pub(super) away: Texts<'a>,
}

/// `POST /v1/join`
#[derive(Serialize)]
pub(super) struct Joining<'a> {
    pub(super) seed: Text<'a>,
    pub(super) joined: bool,
}

/// `POST /v1/leave`. With `wait=1`, the fields of [`Left`] follow.
#[derive(Serialize)]
pub(super) struct Leaving {
    pub(super) leaving: bool,
}

#[derive(Serialize)]
pub(super) struct Left {
    pub(super) kept_vote: bool,
    pub(super) kept_claim: bool,
}

/// `POST /v1/forget`
#[derive(Serialize)]
pub(super) struct Forgotten<'a> {
    pub(super) forgotten: Text<'a>,
}

/// `GET /v1/tags` and `POST /v1/tags`
#[derive(Serialize)]
pub(super) struct OwnTags<'a> {
    pub(super) tags: Tags<'a>,
    pub(super) trouble: Text<'a>,
}

/// `POST /v1/log`
#[derive(Serialize)]
pub(super) struct LogLevel<'a> {
    pub(super) level: &'a str,
}

/// The last field of `GET /v1/stats`
#[derive(Serialize)]
pub(super) struct Rejects<T> {
    pub(super) rejects: T,
}
