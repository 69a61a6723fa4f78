//! What an entry means while a forced recovery has not marked the founding claim. The lost council and the recovered
//! one may both lead then, and either may give the claim back. The section "Ending" of `docs/council.md` has the rules.

use midge::council::{ClaimMark, Council, EndedCouncil, Role, is_recovered};

use super::claim_entry::Entry;

/// Whether this council was recovered, and the entry is still that of the lost one, or names its end.
pub(super) fn lacks_mark_of_recovery(council: &Council, entry: Entry) -> bool {
    let generation = entry.mark().map_or(0, ClaimMark::generation);
    let is_earlier =
        council.has_claimant(entry.founder) && generation < council.mark().generation();
    is_recovered(council.record().cluster) && is_earlier || names_end_of_lost(council, entry)
}

/// Whether this node is elected in a recovered council, and the lost one has given the claim back.
pub(super) fn outlives_end(council: &Council, entry: Entry) -> bool {
    council.role() == Role::Leader && names_end_of_lost(council, entry)
}

/// Whether the entry names no founder, and the end of a council that this one has replaced by force. That may end this
/// council, too, but not in a reading that only repeats a repair.
pub(super) fn is_given_back_by_lost(council: &Council, entry: Entry) -> bool {
    let is_earlier = |it: EndedCouncil| it.term.generation() < council.mark().generation();
    entry.founder == 0 && names_end_of_lost(council, entry) && entry.ended.is_some_and(is_earlier)
}

fn names_end_of_lost(council: &Council, entry: Entry) -> bool {
    let cluster = council.record().cluster;
    is_recovered(cluster)
        && !council.has_claimant(entry.founder)
        && entry.ended.is_some_and(|it| it.is_founded_by(cluster))
}

/// Whether a recovered council has marked the claim and ended between two readings of a leader that watches for that
/// mark. No backup has the end of a later generation.
pub(super) fn follows_late_mark(council: &Council, entry: Entry) -> bool {
    let is_later = |ended: EndedCouncil| ended.term.generation() > council.mark().generation();
    council.awaits_late_mark() && entry.ended.is_some_and(is_later)
}
