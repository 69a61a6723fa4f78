//! The transfers that a leader has made by itself. It may be elected again after one, and must not interrupt the
//! leadership again and again.

use crate::council::Term;
use crate::time::{Duration, Instant};

/// A leader that has given way to another voter, and was elected again, tries again after this time.
const GIVE_WAY_INTERVAL: Duration = Duration::from_secs(300);

/// What this node has done as the leader, in any term.
#[derive(Clone, Copy, Debug)]
pub(in crate::node) struct Transfers {
    /// It has let another voter look for a successor.
    has_passed_on: bool,
    /// When it last gave way to another voter.
    ordinary_at: Option<Instant>,
    /// The same for an urgent transfer, which it makes while a voter leaves. Such a transfer fails more easily, so it
    /// delays no ordinary one.
    urgent_at: Option<Instant>,
    /// The last term in which its leadership was [nobody's choice](super::lockless::note_if_unchosen).
    pub(super) unchosen_in: Term,
}

impl Transfers {
    pub(in crate::node) const NONE: Self =
        Self { has_passed_on: false, ordinary_at: None, urgent_at: None, unchosen_in: Term::ZERO };

    pub(super) const fn has_passed_on(&self) -> bool {
        self.has_passed_on
    }

    pub(super) const fn note_passed_on(&mut self) {
        self.has_passed_on = true;
    }

    /// Whether this leader has lately made a transfer of this kind.
    pub(super) fn has_just_given_way(&self, now: Instant, is_urgent: bool) -> bool {
        let last = if is_urgent { self.urgent_at } else { self.ordinary_at };
        last.is_some_and(|at| now.since(at) < GIVE_WAY_INTERVAL)
    }

    pub(super) const fn note_given_way(&mut self, now: Instant, is_urgent: bool) {
        let last = if is_urgent { &mut self.urgent_at } else { &mut self.ordinary_at };
        *last = Some(now);
    }

    /// This node has no vote, so its transfers have succeeded. It may get a vote again, and have to give way again.
    pub(in crate::node) const fn note_lost_vote(&mut self) {
        (self.ordinary_at, self.urgent_at) = (None, None);
    }
}
