//! Why a node does less in its council than other voters. For example, it must not vote while another member has the
//! same id.

use crate::council::late_mark::Watch;
use crate::council::{
    ClaimMark, EndedCouncil, FORMER_COUNCILS, FormerCouncil, Past, Term, Version,
};
use crate::time::{Duration, Instant};

/// Whether the last voter [rests](crate::council::Council::rests) before it leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Rest {
    None,
    /// It still expects a successor, but no member stays that would need a leader meanwhile.
    Hopeful,
    /// It has found no successor. It leads no more, but a new member may still get its vote.
    Final,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Participation {
    /// The node is about to leave, and asks the leader to replace it as a voter.
    pub(crate) is_leaving: bool,
    /// When it has first chosen other voters since then.
    pub(crate) handover_since: Option<Instant>,
    pub(crate) rest: Rest,
    /// The node has learned that it was replaced as a voter. So it starts no elections.
    pub(crate) is_replaced: bool,
    /// Another live member has the same node id, so this node must not vote.
    pub(crate) shares_id: bool,
    /// For how long the disk has stored nothing, although a record is waiting.
    pub(crate) unsaved_for: Duration,
    /// The node is about to stop, and stays a voter.
    pub(crate) is_stopping: bool,
    /// Its newest version when it began to stop.
    pub(crate) version_at_stop: Version,
    /// It has transferred its leadership as the last step of its stop. So it follows no transfer to itself.
    pub(crate) has_made_last_transfer: bool,
    /// `Council::stop_leading` was called, because the process is about to end. The node still votes, but does not
    /// become a candidate.
    pub(crate) has_stopped_leading: bool,
    /// The driver of this node can check whether the council has ended while the node knew no leader.
    pub(crate) checks_end: bool,
    /// As the leader, the node has proposed a configuration without itself, or may have done so before its restart.
    /// While this version is not committed, the node may still have a vote.
    pub(crate) has_removed_itself: bool,
    /// The node has given way to another leader, and has not been elected since.
    pub(crate) has_given_way: bool,
    /// The node has recovered its council by force, and has neither read the founding claim nor led since.
    pub(crate) has_new_recovery: bool,
    /// The mark of this node's council when the node last read a claim that did not replace that council.
    pub(crate) unreplaced_mark: Option<ClaimMark>,
    /// Whether the leader [watches the claim](crate::council::Council::awaits_late_mark).
    pub(crate) watch: Watch,
    /// The latest generation in the marks and ends that the node has read.
    pub(crate) marked_generation: u16,
    /// The generation in the last mark of its origin, if that names no other recovery; otherwise 0.
    pub(crate) own_marked_generation: u16,
    /// See [`Council::predecessor`](crate::council::Council::predecessor); [`EndedCouncil::NONE`] = none is known.
    pub(crate) predecessor: EndedCouncil,
    /// The greatest last term in the ends that it has read.
    pub(crate) ended_term: Term,
    /// That end has shown the latest generation, and no mark has done so since.
    pub(crate) is_end_latest: bool,
    /// The term of a successor of this council that members have told of; zero = none.
    pub(crate) successor_term: Term,
    /// See [`Past::councils`].
    pub(crate) former: [FormerCouncil; FORMER_COUNCILS],
    /// The driver has passed what it has stored of these.
    pub(crate) has_past: bool,
    /// See [`Past::has_old_origin`].
    pub(crate) has_old_origin: bool,
    /// A member has said that a founding claim binds a voter of this council.
    pub(crate) has_bound_voter: bool,

    /// When the last reading began that is known to have named this council; zero = none is known.
    pub(crate) held_at: Instant,
    /// The generation in the mark of that reading; 0 = it had none.
    pub(crate) held_generation: u16,
    /// Since its start, this node has led, or has had a sign that an elected node no longer waits.
    pub(crate) has_seen_lease: bool,
    /// Until when it [waits](crate::council::Council::awaits_lease) for that even if it has no vote.
    pub(crate) awaits_lease_until: Instant,
}

impl Participation {
    pub(crate) const FULL: Self = Self {
        is_leaving: false,
        handover_since: None,
        rest: Rest::None,
        is_replaced: false,
        shares_id: false,
        unsaved_for: Duration::ZERO,
        is_stopping: false,
        version_at_stop: Version::ZERO,
        has_made_last_transfer: false,
        has_stopped_leading: false,
        checks_end: false,
        has_removed_itself: false,
        has_given_way: false,
        has_new_recovery: false,
        unreplaced_mark: None,
        watch: Watch::Off,
        marked_generation: 0,
        own_marked_generation: 0,
        predecessor: EndedCouncil::NONE,
        ended_term: Term::ZERO,
        is_end_latest: false,
        successor_term: Term::ZERO,
        former: Past::NONE.councils,
        has_past: false,
        has_old_origin: false,
        has_bound_voter: false,
        held_at: Instant::ZERO,
        held_generation: 0,
        has_seen_lease: false,
        awaits_lease_until: Instant::ZERO,
    };

    pub(crate) const fn forget_held_claim(&mut self) {
        (self.held_at, self.held_generation) = (Instant::ZERO, 0);
    }
}
