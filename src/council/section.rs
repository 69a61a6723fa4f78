//! The sections of the council in a datagram. postcard encodes them, and they are checked after decoding.

use serde::{Deserialize, Serialize};

use super::announcement::Announcement;
use super::founding::Intent;
use super::message::Message;
use super::requests::{Answered, Ask};
use crate::wire::{Builder, PartSection, kind, take};

/// A section of the council.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Section {
    /// Rules 1 to 6.
    Message(Message),
    /// Who leads, and rule 10.
    Announcement(Announcement),
    /// Rule 9.
    Intent(Intent),
    /// A request to the leader.
    Ask(Ask),
    /// The leader's answer.
    Answered(Answered),
}

impl Section {
    /// The type of this section.
    #[must_use]
    pub const fn kind(&self) -> u8 {
        let is_request = match self {
            Self::Message(message) => message.is_request(),
            Self::Intent(intent) => !intent.is_answer,
            Self::Ask(_) => true,
            Self::Announcement(_) | Self::Answered(_) => false,
        };
        if is_request { kind::COUNCIL_REQUEST } else { kind::COUNCIL_NOTE }
    }

    /// Appends the section. Returns `false` and appends nothing if there is no room.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        builder.push_section(self.kind(), self)
    }

    /// `None` if no node can have sent this section. A later protocol may add fields at the end, which are skipped.
    #[must_use]
    pub fn decode(section: &PartSection<'_>) -> Option<Self> {
        let decoded: Self = take(&mut section.body())?;
        let is_valid = match &decoded {
            Self::Message(message) => message.is_valid(),
            Self::Announcement(announcement) => announcement.is_valid(),
            Self::Intent(_) | Self::Ask(_) => true,
            Self::Answered(answer) => answer.term.is_valid() && answer.constants.are_valid(),
        };
        (is_valid && decoded.kind() == section.kind()).then_some(decoded)
    }
}
