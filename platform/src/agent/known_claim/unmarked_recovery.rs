//! What an entry means while a forced recovery has not marked the founding claim. The lost council and the recovered
//! one may both lead then, and either may give the claim back. The section "Ending" of `docs/council.md` has the rules.

use midge::council::{ClaimMark, Council, Role, is_recovered};

use crate::agent::claim_entry::Entry;

/// What has become of a claim that lacks the mark of a recovered council.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::agent) enum Unmarked {
    /// The entry is still that of the lost council.
    Held,
    /// The lost council has ended, and the entry names no founder.
    GivenBack,
    /// The entry names another founder, beside the end of a council of this origin.
    Taken,
}

impl Unmarked {
    /// `None` unless the `council` was recovered, and the `entry` is one of the three kinds.
    pub(super) fn of(council: &Council, entry: Entry) -> Option<Self> {
        let cluster = council.record().cluster;
        if !is_recovered(cluster) {
            return None;
        }
        let is_earlier = |generation| generation < council.mark().generation();
        if council.has_claimant(entry.founder) {
            return is_earlier(entry.mark().map_or(0, ClaimMark::generation)).then_some(Self::Held);
        }
        let ended = entry.ended.filter(|it| it.is_founded_by(cluster))?;
        if entry.founder == 0 {
            is_earlier(ended.term.generation()).then_some(Self::GivenBack)
        } else {
            Some(Self::Taken)
        }
    }

    /// Like [`of`](Self::of), if this node is elected. Only that node takes the claim, or gives way to the next founder.
    pub(in crate::agent) fn for_leader(council: &Council, entry: Entry) -> Option<Self> {
        Self::of(council, entry).filter(|_| council.role() == Role::Leader)
    }
}
