//! The predecessor: the last council whose last node has given the founding claim back. If the claim names its founder
//! again, the store is from a backup. The members tell each other of it, because a node may join while the store is
//! down, or have no access to the store. The section "Ending" of `docs/council.md` has the rules.

use super::{ClaimMark, Council, EndedCouncil, Rule};

impl EndedCouncil {
    /// Whether the `founder` in a founding claim has the origin of this council, and no mark that replaces it.
    #[must_use]
    pub fn is_named_by(&self, founder: u64) -> bool {
        let replaces = |mark: ClaimMark| mark.replaces(self.mark());
        self.is_founded_by(founder) && !ClaimMark::in_claim(founder).is_some_and(replaces)
    }
}

impl Council {
    /// The latest council that this node knows to have given the founding claim back. Store it whenever it changes, and
    /// pass it to [`Node::note_predecessor`](crate::Node::note_predecessor) after a restart.
    #[must_use]
    pub fn predecessor(&self) -> Option<EndedCouncil> {
        Some(self.participation.predecessor).filter(|ended| ended.cluster != 0)
    }

    /// Whether the `founder` in a founding claim is that of the [predecessor](Self::predecessor). If a forced recovery
    /// has made that one, the voters of the council before it know of no end, and may hold the claim again.
    #[must_use]
    pub fn is_of_predecessor(&self, founder: u64) -> bool {
        let mark = EndedCouncil::of_claim(founder).mark();
        self.predecessor()
            .is_some_and(|it| it.is_named_by(founder) && mark.has_recovery_of(it.mark()))
    }

    /// A council whose end is only inferred may return, and hold the claim again. So it does not count.
    pub(crate) fn note_predecessor(&mut self, ended: EndedCouncil) {
        if !ended.is_inferred() && ended.term > self.participation.predecessor.term {
            self.participation.predecessor = ended;
        }
    }

    /// The predecessor, if this node tells others of it.
    pub(crate) fn predecessor_to_tell(&self) -> Option<EndedCouncil> {
        self.predecessor().filter(|_| self.follows(Rule::SharePredecessor))
    }
}
