//! What a node does with an entry that it has just read. It may forget its council.

use log::Level;
use midge::council::{Council, EndedCouncil};
use midge::{Instant, Node};

use super::repairs::{due_mark, is_due_to_council};
use super::unmarked_recovery::Unmarked;
use super::{KnownClaim, Standing};
use crate::agent::claim_entry::{Entry, NO_ENTRY};
use crate::api::LostClaim;
use crate::logger::say;

/// What a reading of the claim was for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::agent) enum Occasion {
    /// The council of this node may have ended, or the node has none.
    Doubt,
    /// The node has not compared the claim with its council yet. Nothing else suggests that this council has ended.
    FirstReading,
    /// The program had to replace an outdated entry.
    Repair,
    /// The node only looks for an entry from a backup. Nothing suggests that its council has ended.
    Precaution,
}

impl KnownClaim {
    /// Handles the `entry` that the program has read. The node may forget its council. Without an `occasion`, the entry
    /// may be older than this council, and says nothing about it.
    pub(in crate::agent) fn handle_entry<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        entry: Entry,
        occasion: Option<Occasion>,
    ) {
        let former_loss = self.loss(node);
        let occasion = match occasion {
            Some(Occasion::Precaution) if self.is_no_backup(node, entry) => Some(Occasion::Doubt),
            other => other,
        };
        let has_changed = core::mem::replace(&mut self.entry, entry) != entry;
        let Entry { founder, ended } = entry;
        if has_changed && entry != NO_ENTRY {
            let shown = if founder == 0 { entry } else { Entry { ended: None, ..entry } };
            say(Level::Info, format_args!("bootstrap_claim={shown}"));
        }
        node.note_founder_in_claim(founder);
        if occasion.is_some() && founder != 0 && !node.knows_council() {
            node.give_up_forgotten_council(now, founder);
        }
        if occasion.is_some() && self.names_forgotten(node.council().ended()) {
            node.withdraw_inferred_end(self.former_voters.addresses());
        }
        if occasion.is_some() {
            self.note_first_claim(now, node);
        }
        self.standing = occasion.map_or(Standing::Fitting, |it| self.apply_entry(now, node, it));
        if self.is_outdated() && occasion == Some(Occasion::Repair) && !has_changed {
            self.standing = Standing::Unrepaired;
        }
        let council = node.council();
        self.own_mark = due_mark(node);
        self.part_in_removal = self.part_in_removal(council);
        if self.first_founder(council) == 0 {
            let own = council.claimant().filter(|_| occasion.is_some());
            self.restore_first_founder(own.unwrap_or(founder), founder);
        }
        if occasion.is_some() && self.confirms(council) && !council.has_claimant(self.offered_id) {
            // The offer has lost, or the council has got the claim.
            self.offered_id = 0;
        }
        if self.confirms(council) && Unmarked::of(council, entry).is_none() {
            self.marked_cluster = council.record().cluster;
        }
        let before_own = ended.filter(|_| council.has_claimant(founder));
        self.predecessor = council.ended().or(before_own).or(self.predecessor);
        node.set_first_founder(self.first_founder(node.council()));
        if has_changed || self.loss(node) != former_loss {
            self.warn_of_end(now, node);
        }
    }

    /// Call this after [`handle_entry`](Self::handle_entry), if that had an occasion.
    pub(in crate::agent) fn note_next_founder<const N: usize>(
        &self,
        now: Instant,
        node: &mut Node<N>,
    ) {
        let Entry { founder, ended } = self.entry;
        if founder == 0 || self.names_forgotten(node.council().ended()) {
            return;
        }
        node.note_next_founder(now, founder, ended.is_some());
    }

    /// Call this when the council of this node has had no leader for a while. The node may forget it, so that
    /// the next one can be founded.
    pub(in crate::agent) fn give_up_leaderless<const N: usize>(
        &self,
        now: Instant,
        node: &mut Node<N>,
    ) {
        if self.may_found_instead(node.council()) {
            node.give_up_council_for_own_claim(now);
        } else if self.standing == Standing::Foreign && self.has_other_founder(node.council()) {
            node.give_up_council_for_waiting_founder(now, self.entry.founder);
        } else if self.confirms(node.council()) {
            node.give_up_half_forgotten_council(now);
        }
        if node.knows_council() {
            node.give_up_forgotten_council(now, self.entry.founder);
        }
    }

    /// Whether the `entry`, which follows the present one, cannot be from a backup that is older than this council.
    fn is_no_backup<const N: usize>(&self, node: &Node<N>, entry: Entry) -> bool {
        self.follows_unknown_founder(node, entry)
            || follows_late_mark(node.council(), entry)
            || self.follows_lost_council(node.council(), entry)
    }

    /// Whether the `entry` has come after the council that this leader's one has replaced by force. If the recovery has
    /// marked the claim, only a backup can have that end.
    fn follows_lost_council(&self, council: &Council, entry: Entry) -> bool {
        let is_marked = self.marked_cluster == council.record().cluster;
        Unmarked::for_leader(council, entry) == Some(Unmarked::Taken) && !is_marked
    }

    /// Whether the first claim that this node has read was not known to be its own, and a later release than the first
    /// has replaced it by the `entry` of another council. Then that entry is not from a backup.
    fn follows_unknown_founder<const N: usize>(&self, node: &Node<N>, entry: Entry) -> bool {
        let council = node.council();
        let first = self.first_founder(council);
        [first, entry.founder].iter().all(|it| *it != 0 && !council.has_claimant(*it))
            && first != entry.founder
            && !node.is_marked(first)
            && (node.is_marked(entry.founder) || entry.ended.is_some())
    }

    /// A node may read its first claim for a council only after an outage, when the claim may be a later one. Then the
    /// cluster id or the mark has to tell which claim the council has had.
    fn note_first_claim<const N: usize>(&mut self, now: Instant, node: &Node<N>) {
        let council = node.council();
        let is_in_doubt = || node.end_check_since().is_some() || !node.may_have_leader(now);
        if let Some(claimant) = council.claimant()
            && self.first_founder(council) == 0
            && (node.has_origin_of_claim() || node.is_marked(self.entry.founder))
            && is_in_doubt()
        {
            self.restore_first_founder(claimant, claimant);
        }
    }

    /// Tells the node of the entry, unless that is known to be from a backup.
    fn apply_entry<const N: usize>(
        &self,
        now: Instant,
        node: &mut Node<N>,
        occasion: Occasion,
    ) -> Standing {
        let Entry { founder, ended } = self.entry;
        let council = node.council();
        if founder != 0 && council.claimant().is_some() && !council.has_claimant(founder) {
            if self.has_no_council(founder, council) || is_due_to_council(now, node, founder) {
                return Standing::Outdated;
            } else if occasion == Occasion::Precaution {
                return Standing::Foreign;
            }
        }
        let is_in_doubt = occasion == Occasion::Doubt || node.end_check_since().is_some();
        // The leader of a recovered council can still take a claim that the lost one has given back.
        let may_end = is_in_doubt || Unmarked::of(council, self.entry) != Some(Unmarked::GivenBack);
        if may_end && ended.is_some_and(|ended| node.note_ended_council(now, ended, founder)) {
            Standing::Fitting
        } else if founder != 0 {
            self.apply_founder(now, node)
        } else if ended.is_some_and(|ended| is_of_other_origin(node.council(), ended))
            || Unmarked::for_leader(node.council(), self.entry) == Some(Unmarked::GivenBack)
        {
            Standing::Outdated
        } else {
            Standing::Fitting
        }
    }

    /// Whether this `founder` is known to have no council: that has ended, or the founder is this node, which has
    /// joined `council` instead of founding one.
    fn has_no_council(&self, founder: u64, council: &Council) -> bool {
        self.is_unused_offer(founder, council) || council.is_of_predecessor(founder)
    }

    /// Tells the node of the founder in the entry, and of the mark.
    fn apply_founder<const N: usize>(&self, now: Instant, node: &mut Node<N>) -> Standing {
        let founder = self.entry.founder;
        let council = node.council();
        let has_changed =
            self.has_other_founder(council) || self.follows_lost_council(council, self.entry);
        if !node.handle_claimed_founder(now, founder, has_changed) {
            let has_forgotten = node.council().ended().is_some();
            return if has_forgotten { Standing::Fitting } else { Standing::Foreign };
        }
        if node.council().has_claimant(founder) {
            node.handle_own_claim(now, founder);
        }
        // The node may have forgotten its council by now.
        if node.council().has_claimant(founder) {
            self.standing_of_own(node)
        } else if node.is_marked(founder)
            && node.may_have_leader(now)
            && node.end_check_since().is_none()
        {
            // The cluster id shows no claim. But the voters would give way to this one in their next inquiry.
            Standing::Foreign
        } else {
            Standing::Fitting
        }
    }

    fn warn_of_end<const N: usize>(&self, now: Instant, node: &Node<N>) {
        let founder = self.entry.founder;
        match self.loss(node) {
            Some(loss @ LostClaim::ToFounder) => say(
                Level::Warn,
                format_args!("bootstrap_claim=other founder={founder:016x} note=\"{loss}\""),
            ),
            Some(loss @ LostClaim::ToRecovery) if node.may_have_leader(now) => {
                say(Level::Warn, format_args!("bootstrap_claim=recovered note=\"{loss}\""));
            }
            _ => {}
        }
    }
}

/// Whether a recovered council has marked the claim and ended between two readings of a leader that watches for that
/// mark. No backup has the end of a later generation.
fn follows_late_mark(council: &Council, entry: Entry) -> bool {
    let is_later = |ended: EndedCouncil| ended.term.generation() > council.mark().generation();
    council.awaits_late_mark() && entry.ended.is_some_and(is_later)
}

fn is_of_other_origin(council: &Council, ended: EndedCouncil) -> bool {
    council.claimant().is_some_and(|own| !ended.is_founded_by(own))
}
