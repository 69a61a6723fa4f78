//! What an [announcement](super::Announcement) does not show. It travels in a [claim check](super::ClaimCheck) of the same
//! datagram, because the first release decodes announcements strictly.

/// What the sender adds to an announcement. The default adds nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent flags on the wire")]
pub struct Remarks {
    /// The council has an [old origin](super::Past::has_old_origin).
    pub has_old_origin: bool,
    /// A founding claim keeps a voter of the council from merging into another one.
    pub is_bound: bool,
    /// The announced leader runs the first release. The receiver may never meet it.
    pub has_old_leader: bool,
    /// The announcement names no leader because it is a request to rise. Its sender is still the elected node.
    pub is_of_elected: bool,
    /// What the sender knows of the announced leader.
    pub leader: AnnouncedLeader,
}

/// What a member knows of a leader whose announcement it passes on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum AnnouncedLeader {
    /// The member has no doubt of that leader, or the announcement names none.
    #[default]
    Believed,
    /// The member does not name that leader, because it does not hear it, and no voter has confirmed it.
    Unconfirmed,
    /// A voter has said that the leader has no lease yet. The member does not know for how long.
    Waiting,
    /// The leader has been gone for longer than an election takes.
    Lost,
}
