//! Members and events, as a program gets them from its agent.

use std::net::SocketAddr;

use midge::State;
use midge::config::tag;
use midge::limits::TAGS_BYTES;

use crate::services::events::{EventRecord, Events};

/// A member of the cluster, as this node knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// The address where the member receives datagrams. This address identifies the member.
    pub address: SocketAddr,
    /// Its name; empty until it is known.
    pub name: String,
    /// Its tags, `key=value` separated by commas; empty until they are known.
    pub tags: String,
    /// Its state.
    pub state: State,
    /// When the member started, in Unix milliseconds. After a restart, the member has a later epoch.
    pub epoch: u64,
}

impl Member {
    /// The value of the member's tag `key`; `None` if the member has no such tag.
    #[must_use]
    pub fn tag(&self, key: &str) -> Option<&str> {
        tag(&self.tags, key)
    }

    /// Whether the member is alive or suspect.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.state.is_live()
    }
}

impl From<midge::Member<'_>> for Member {
    fn from(member: midge::Member<'_>) -> Self {
        Self {
            address: member.address.into(),
            name: member.name.into(),
            tags: member.tags.into(),
            state: member.state,
            epoch: member.incarnation.epoch,
        }
    }
}

impl Member {
    /// The member that an event is about, as it was at the time of the event.
    pub(super) fn of_event(events: &Events, record: &EventRecord) -> Self {
        let member = &record.member;
        Self {
            address: member.address.into(),
            name: member.name.as_str().into(),
            tags: events.tags(record, &mut [0; TAGS_BYTES]).into(),
            state: member.state,
            epoch: member.incarnation.epoch,
        }
    }
}

/// Returns the tag `key=value`. Some keys and values would turn this text into other tags: for example, the value
/// `1,b=2` would add the tag `b`. In this case, the function returns `=key=value`, which every check of tags refuses,
/// because the key is empty.
pub(super) fn tag_text(key: &str, value: &str) -> String {
    let is_one_tag = !key.contains([',', '=']) && !value.contains(',');
    format!("{}{key}={value}", if is_one_tag { "" } else { "=" })
}

/// An event of [`Events`](super::Events). The first events describe the present state, the later events its changes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// A member is new, or its state, name or tags have changed. The first events include one for each known member.
    Member(Member),
    /// This node has forgotten a member that had failed or left.
    Forgotten(Member),
    /// This member leads, as far as this node knows; `None`: no leader is known. Only
    /// [`Agent::lead`](super::Agent::lead) tells for certain whether this node leads.
    Leader(Option<Member>),
    /// Something else has happened.
    Other {
        /// Its name in `GET /v1/events`, such as `isolated`.
        kind: &'static str,
        /// The line for the log.
        text: String,
    },
    /// Some events are lost, for example because the program reads too slowly. The next events describe the present
    /// state again.
    Lagged,
}
