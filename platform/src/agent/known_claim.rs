//! What a node knows of the founding claim, and what an entry means for its council. The entry may say that the council
//! has ended, or may be from a backup of the store. The section "Ending" of `docs/council.md` has the rules.

use log::Level;
use midge::council::{ClaimMark, Council, EndedCouncil, Role, Version, is_recovered};
use midge::{Instant, Node};

use super::claim_entry::{Entry, NO_ENTRY};
use crate::api::LostClaim;
use crate::logger::say;

pub(super) struct KnownClaim {
    /// The entry that this node has read last.
    pub(super) entry: Entry,
    pub(super) standing: Standing,
    /// The last council that this node knows to have ended.
    pub(super) predecessor: Option<EndedCouncil>,
    /// The [settled mark](Council::settled_mark) of this node at its last reading.
    own_mark: Option<ClaimMark>,
    /// The value of [`part_in_removal`](Self::part_in_removal) after that reading.
    part_in_removal: PartInRemoval,
    /// The id of this node that the program has last begun to write. 0 = it has written none, or the node has
    /// founded a council with it.
    offered_id: u64,
    /// The one before that. The node may have got another id before the program has answered.
    former_offered_id: u64,
    /// The entry by which this node has replaced that id, because it had joined a council.
    given_away: Option<Entry>,
    /// The founder in the first claim that this node has read for a council.
    first_founder: u64,
    /// The cluster id of that council, or the id of its founder.
    first_read_for: u64,
}

/// How the entry fits the council of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// Nothing shows that the entry is of another council.
    Fitting,
    /// This council has to replace the entry: it names no founder that may have another council, or lacks the mark of
    /// the present generation.
    Outdated,
    /// The entry is outdated, and the program has not replaced it. One attempt is enough.
    Unrepaired,
    /// The entry names another founder. It may be from a backup, but that founder may also be a real one.
    Foreign,
    /// The entry has a mark that replaces that of this node. Either this node has missed a version, or a forced
    /// recovery has replaced its council.
    Replaced,
}

/// What this node has to do about an entry that shows a removal. Only an elected node has to do anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PartInRemoval {
    None,
    Rises,
    Clears,
}

/// What a reading of the claim was for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    /// The council of this node may have ended, or the node has none.
    Doubt,
    /// The program had to replace an outdated entry.
    Repair,
    /// The node only looks for an entry from a backup. Nothing suggests that its council has ended.
    Precaution,
}

impl KnownClaim {
    pub(super) const NONE: Self = Self {
        entry: NO_ENTRY,
        standing: Standing::Fitting,
        predecessor: None,
        own_mark: None,
        part_in_removal: PartInRemoval::None,
        offered_id: 0,
        former_offered_id: 0,
        given_away: None,
        first_founder: 0,
        first_read_for: 0,
    };

    pub(super) const fn is_outdated(&self) -> bool {
        matches!(self.standing, Standing::Outdated | Standing::Unrepaired)
    }

    /// The founder in the first claim that this node has read for this council; 0 = none. If the first release has
    /// founded the council, nothing else tells which claim belongs to it.
    pub(super) fn first_founder(&self, council: &Council) -> u64 {
        if council.has_claimant(self.first_read_for) { self.first_founder } else { 0 }
    }

    pub(super) const fn restore_first_founder(&mut self, cluster: u64, founder: u64) {
        (self.first_read_for, self.first_founder) = (cluster, founder);
    }

    /// The program begins to write this id of this node.
    pub(super) const fn note_offer(&mut self, id: u64) {
        if id != self.offered_id {
            (self.former_offered_id, self.offered_id) = (self.offered_id, id);
        }
    }

    /// Call this in each round of the loop. An id that has founded a council is no unused offer, whatever happens
    /// later.
    pub(super) fn note_council(&mut self, council: &Council) {
        // Until its first commit, a founder may give its council up.
        if council.has_claimant(self.offered_id) && council.committed() != Version::ZERO {
            self.offered_id = 0;
        }
    }

    /// Whether the entry names another founder than the first one that this node has read for this council.
    fn has_other_founder(&self, council: &Council) -> bool {
        ![0, self.entry.founder].contains(&self.first_founder(council))
    }

    /// Whether the entry is still that of the `ended` council. It is not if an operator has recovered that council by
    /// force, without this node. An end that is only inferred shows nothing of that.
    pub(super) fn names_founder_of(&self, ended: Option<EndedCouncil>) -> bool {
        self.ended_of_founder(ended).is_some_and(|ended| !self.entry.replaces(ended.mark()))
    }

    /// Whether the entry is that of a council that has replaced the `ended` one by a forced recovery.
    pub(super) fn names_successor_of(&self, ended: Option<EndedCouncil>) -> bool {
        self.ended_of_founder(ended).is_some_and(|ended| self.entry.replaces(ended.mark()))
    }

    /// The `ended` council, if its last node has ended it, and the entry names its founder.
    fn ended_of_founder(&self, ended: Option<EndedCouncil>) -> Option<EndedCouncil> {
        ended.filter(|ended| !ended.is_inferred() && ended.is_founded_by(self.entry.founder))
    }

    /// Whether a new founder may replace the entry. The entry must name the founder of the `ended` council, or no
    /// founder. This node may also take back its own claim: it has got another id since, or has given the claim to a
    /// council that has ended because of it.
    pub(super) fn may_be_replaced(&self, ended: Option<EndedCouncil>) -> bool {
        let is_free = ended.is_some() && self.entry.founder == 0 && self.entry != NO_ENTRY;
        let is_own = self.entry.founder != 0
            && [self.offered_id, self.former_offered_id].contains(&self.entry.founder)
            || self.given_away == Some(self.entry)
                && ended.is_some_and(|it| it.is_founded_by(self.entry.founder));
        is_free || ended.is_some() && is_own || self.names_founder_of(ended)
    }

    /// Whether the entry lacks the mark of this council, and the council cannot write that yet.
    pub(super) fn awaits_commit(&self, council: &Council) -> bool {
        self.standing == Standing::Outdated
            && council.has_claimant(self.entry.founder)
            && council.has_council()
            && council.has_vote()
            && council.settled_mark().is_none()
    }

    /// Whether this node has become a voter since its last reading, its generation has risen, or it has to do more
    /// about a removal now.
    pub(super) fn may_have_new_mark(&self, council: &Council) -> bool {
        council.settled_mark().is_some_and(|mark| Some(mark) != self.own_mark)
            || self.part_in_removal(council) > self.part_in_removal
    }

    fn part_in_removal(&self, council: &Council) -> PartInRemoval {
        if !ClaimMark::shows_removal(self.entry.founder) || council.role() != Role::Leader {
            PartInRemoval::None
        } else if council.may_clear_removal() {
            PartInRemoval::Clears
        } else {
            PartInRemoval::Rises
        }
    }

    /// Whether this node may give up a council without a leader, and found the next one. It may if the entry names this
    /// node, or if the node has given its claim to that council, whose voters had already forgotten it.
    pub(super) fn may_found_instead<const N: usize>(&self, now: Instant, node: &Node<N>) -> bool {
        let council = node.council();
        let is_given_in_vain = self.given_away == Some(self.entry)
            && council.has_claimant(self.entry.founder)
            && node.has_lost_most_voters(now);
        council.claimant().is_some() && self.is_unused_offer(self.entry.founder, council)
            || is_given_in_vain
    }

    /// The id that this node has offered before it joined its council; 0 = none. The node stores it, because the entry
    /// may name it. But after a restart, the node might not know that a voter runs the first release.
    pub(super) fn offer_to_store<const N: usize>(&self, now: Instant, node: &Node<N>) -> u64 {
        let council = node.council();
        let is_kept = council.claimant().is_some()
            && self.is_unused_offer(self.offered_id, council)
            && !node.has_first_release_voter(now);
        if is_kept { self.offered_id } else { 0 }
    }

    /// Whether the entry is a claim that the first release has made for this council, and this node has not found that
    /// at its last reading. A new member learns the ids of the voters only after a while.
    pub(super) fn may_be_renewed<const N: usize>(&self, now: Instant, node: &Node<N>) -> bool {
        let founder = self.entry.founder;
        !self.is_outdated()
            && founder != 0
            && !node.council().has_claimant(founder)
            && node.has_first_release_founder(now, founder)
    }

    /// The entry that a member of this council writes if the store has none, and the outdated entry that it may also
    /// replace. `None` if the node knows no council.
    pub(super) fn restoration<const N: usize>(&self, node: &Node<N>) -> Option<(Entry, Entry)> {
        let council = node.council();
        let claimant = council.claimant()?;
        // The claim was also missing when this node made its own.
        let shows_removal = !self.is_outdated()
            || self.is_unused_offer(self.entry.founder, council)
            || ClaimMark::shows_removal(self.entry.founder) && !council.may_clear_removal();
        let founder = match node.mark_to_write() {
            None => claimant,
            Some(mark) if shows_removal => mark.written_after_removal(claimant),
            Some(mark) => mark.written_into(claimant),
        };
        let replaces = if self.is_outdated() { self.entry } else { NO_ENTRY };
        // Only a command that has ended a council is known to accept an entry of two words.
        let known = self.predecessor.filter(|it| !it.is_founded_by(founder) && !it.is_inferred());
        let ended = known.into_iter().chain(replaces.ended).max_by_key(|it| it.term);
        Some((Entry { founder, ended }, replaces))
    }

    /// Handles the `entry` that the program has read. The node may forget its council. Without an `occasion`, the entry
    /// may be older than this council, and says nothing about it.
    pub(super) fn handle_entry<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        entry: Entry,
        occasion: Option<Occasion>,
    ) {
        if self.entry.founder == self.offered_id
            && self.offered_id != 0
            && ClaimMark::shows_removal(entry.founder)
        {
            self.given_away = Some(entry);
        }
        let has_changed = core::mem::replace(&mut self.entry, entry) != entry;
        let Entry { founder, ended } = entry;
        if has_changed && entry != NO_ENTRY {
            let shown = if founder == 0 { entry } else { Entry { ended: None, ..entry } };
            say(Level::Info, format_args!("bootstrap_claim={shown}"));
        }
        node.note_mark(founder);
        self.standing = occasion.map_or(Standing::Fitting, |it| self.apply_entry(now, node, it));
        if self.is_outdated() && occasion == Some(Occasion::Repair) && !has_changed {
            self.standing = Standing::Unrepaired;
        }
        let council = node.council();
        self.own_mark = council.settled_mark();
        self.part_in_removal = self.part_in_removal(council);
        if self.first_founder(council) == 0 {
            let own = council.claimant().filter(|_| occasion.is_some());
            self.restore_first_founder(own.unwrap_or(founder), founder);
        }
        let before_own = ended.filter(|_| council.has_claimant(founder));
        self.predecessor = council.ended().or(before_own).or(self.predecessor);
        if has_changed {
            self.warn_of_end(now, node);
        }
    }

    /// Why the entry will end the council of this node when the voters next need the claim. `None` if it will not.
    pub(super) fn loss<const N: usize>(&self, node: &Node<N>) -> Option<LostClaim> {
        let (Entry { founder, ended }, council) = (self.entry, node.council());
        let is_own = council.has_claimant(founder);
        match self.standing {
            // The node may have gone over to the council of this entry since it has read it.
            Standing::Foreign if council.claimant().is_some() && !is_own => {
                (ended.is_some() || self.has_other_founder(council)).then_some(LostClaim::ToFounder)
            }
            Standing::Replaced if is_own => {
                // The record of a member without a vote may have an earlier generation than its council.
                let own = node.mark_to_write().unwrap_or(council.mark());
                self.entry.replaces(own).then_some(LostClaim::ToRecovery)
            }
            _ => None,
        }
    }

    fn warn_of_end<const N: usize>(&self, now: Instant, node: &Node<N>) {
        let founder = self.entry.founder;
        match self.loss(node) {
            Some(loss @ LostClaim::ToFounder) => say(
                Level::Warn,
                format_args!("bootstrap_claim=other founder={founder:016x} note=\"{loss}\""),
            ),
            Some(loss @ LostClaim::ToRecovery) if node.leader(now, None).leader.is_some() => {
                say(Level::Warn, format_args!("bootstrap_claim=recovered note=\"{loss}\""));
            }
            _ => {}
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
            if self.has_no_council(founder, council) || node.has_first_release_founder(now, founder)
            {
                return Standing::Outdated;
            } else if occasion == Occasion::Precaution {
                return Standing::Foreign;
            }
        }
        if ended.is_some_and(|ended| node.note_ended_council(now, ended, founder)) {
            Standing::Fitting
        } else if founder != 0 {
            self.apply_founder(now, node)
        } else if ended.is_some_and(|ended| is_of_other_origin(node.council(), ended)) {
            Standing::Outdated
        } else {
            Standing::Fitting
        }
    }

    /// Whether this `founder` is known to have no council: that has ended, or the founder is this node, which has
    /// joined `council` instead of founding one.
    fn has_no_council(&self, founder: u64, council: &Council) -> bool {
        self.is_unused_offer(founder, council)
            || self.predecessor.is_some_and(|it| it.is_founded_by(founder))
    }

    /// Whether `founder` is the id that this node has offered, and `council` has another founder.
    fn is_unused_offer(&self, founder: u64, council: &Council) -> bool {
        founder != 0 && founder == self.offered_id && !council.has_claimant(founder)
    }

    /// Tells the node of the founder in the entry, and of the mark.
    fn apply_founder<const N: usize>(&self, now: Instant, node: &mut Node<N>) -> Standing {
        let founder = self.entry.founder;
        if !node.handle_claimed_founder(now, founder, self.has_other_founder(node.council())) {
            let has_forgotten = node.council().ended().is_some();
            return if has_forgotten { Standing::Fitting } else { Standing::Foreign };
        }
        if node.council().has_claimant(founder) {
            node.handle_own_claim(now, founder);
        }
        // The node may have forgotten its council by now.
        if node.council().has_claimant(founder) {
            self.standing_of_own(node)
        } else {
            Standing::Fitting
        }
    }

    /// Compares the mark with that of this node. The entry names the founder of its council.
    fn standing_of_own<const N: usize>(&self, node: &Node<N>) -> Standing {
        let council = node.council();
        // The entry of the founder itself stands for the first generation of its council.
        let unmarked =
            if is_recovered(council.record().cluster) { 0 } else { node.first_term().generation() };
        let generation = self.entry.mark().map_or(unmarked, ClaimMark::generation);
        let may_mark = council.has_vote() && council.has_council();
        if self.entry.replaces(council.mark()) {
            Standing::Replaced
        } else if may_mark
            && (generation < council.mark().generation()
                || self.part_in_removal(council) == PartInRemoval::Clears)
        {
            Standing::Outdated
        } else {
            Standing::Fitting
        }
    }
}

fn is_of_other_origin(council: &Council, ended: EndedCouncil) -> bool {
    council.claimant().is_some_and(|own| !ended.is_founded_by(own))
}
