//! What a node knows of the founding claim, and what an entry means for its council. The entry may say that the council
//! has ended, or may be from a backup of the store. The section "Ending" of `docs/council.md` has the rules.

use log::Level;
use midge::council::{ClaimMark, Council, EndedCouncil, Role, Version, is_recovered};
use midge::{Instant, Node};

use super::claim_entry::{Entry, NO_ENTRY};
use super::former_voters::FormerVoters;
use super::unmarked_recovery::{
    follows_late_mark, is_given_back_by_lost, lacks_mark_of_recovery, outlives_end,
};
use crate::api::LostClaim;
use crate::council_file::Offer;
use crate::logger::say;

/// A voter tries this often to hide the founder's id. With the pause after a failure, that takes about five minutes.
const MARK_ATTEMPTS: u8 = 60;

pub(super) struct KnownClaim {
    /// The entry that this node has read last.
    pub(super) entry: Entry,
    pub(super) standing: Standing,
    /// The last council that this node knows to have ended.
    pub(super) predecessor: Option<EndedCouncil>,
    /// The [mark that was due](due_mark) at the last reading of this node.
    own_mark: Option<ClaimMark>,
    /// The value of [`part_in_removal`](Self::part_in_removal) after that reading.
    part_in_removal: PartInRemoval,
    /// The id of this node that the program has last begun to write. 0 = it has written none, or the node has
    /// founded a council with it.
    offered_id: u64,
    /// The one before that. The node may have got another id before the program has answered.
    former_offered_id: u64,
    /// The node has restarted since its offer, and founds no council with it: see [`Offer::only_gives`].
    only_gives: bool,
    /// How often the program has failed when it had to write the first mark.
    failed_marks: u8,
    pub(super) former_voters: FormerVoters,
    /// The founder in the first claim that this node has read for a council.
    first_founder: u64,
    /// The cluster id of that council, or the id of its founder.
    first_read_for: u64,
    /// The cluster id of the last council whose mark this node has read.
    marked_cluster: u64,
}

/// How the entry fits the council of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// Nothing shows that the entry is of another council.
    Fitting,
    /// This council has to replace the entry: it names no founder that may have another council, or lacks the mark of
    /// the present generation.
    Outdated,
    /// The entry is outdated, and the program has not replaced it. No node waits for another attempt.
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
        only_gives: false,
        failed_marks: 0,
        former_voters: FormerVoters::NONE,
        first_founder: 0,
        first_read_for: 0,
        marked_cluster: 0,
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

    /// Call this in each round of the loop. A node that has read no claim takes the first founder of a voter.
    pub(super) fn exchange_first_founder<const N: usize>(&mut self, node: &mut Node<N>) {
        if let Some(told) = node.poll_first_founder()
            && self.first_founder(node.council()) == 0
        {
            self.restore_first_founder(node.council().record().cluster, told);
        }
        node.set_first_founder(self.first_founder(node.council()));
    }

    /// The program begins to write this id of this node.
    pub(super) const fn note_offer(&mut self, id: u64) {
        if id != self.offered_id && !self.only_gives {
            self.former_offered_id = self.offered_id;
        }
        (self.offered_id, self.only_gives) = (id, false);
    }

    pub(super) const fn restore_offer(&mut self, offer: Offer) {
        (self.offered_id, self.only_gives) = (offer.id, offer.only_gives);
    }

    /// Whether the entry names this node, which has joined `council` instead of founding one. If the program has not
    /// answered since the offer, the entry may do so.
    pub(super) fn may_be_unused(&self, council: &Council, has_answered: bool) -> bool {
        let founder = if has_answered { self.entry.founder } else { self.offered_id };
        council.claimant().is_some()
            && self.is_unused_offer(founder, council)
            && self.standing != Standing::Unrepaired
    }

    /// Call this in each round of the loop. An id that has founded a council is no unused offer, whatever happens
    /// later.
    pub(super) fn note_council(&mut self, council: &Council) {
        // Until its first commit, a founder may give its council up.
        if council.has_claimant(self.offered_id) && council.committed() != Version::ZERO {
            self.offered_id = 0;
        }
    }

    /// Call this in each round of the loop. The node tells the members of the predecessor, and may have heard of a
    /// later one.
    pub(super) fn exchange_predecessor<const N: usize>(&mut self, node: &mut Node<N>) {
        if let Some(own) = self.predecessor {
            node.note_predecessor(own);
        }
        let Some(latest) = node.council().predecessor() else { return };
        // An inferred end only has a generation.
        let is_earlier = |own: EndedCouncil| {
            !own.is_inferred()
                || own.cluster == latest.cluster
                || own.term.generation() < latest.term.generation()
        };
        if self.predecessor.is_none_or(is_earlier) {
            self.predecessor = Some(latest);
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
    /// founder, or a council that most [voters](FormerVoters) have forgotten. This node may also take back its own
    /// claim, if it has got another id since.
    pub(super) fn may_be_replaced(&self, ended: Option<EndedCouncil>) -> bool {
        let is_free = ended.is_some() && self.entry.founder == 0 && self.entry != NO_ENTRY;
        let is_own = self.entry.founder != 0
            && !self.only_gives
            && [self.offered_id, self.former_offered_id].contains(&self.entry.founder);
        let is_abandoned = self.names_forgotten(ended) && self.former_voters.is_council_lost();
        is_free || ended.is_some() && is_own || is_abandoned || self.names_founder_of(ended)
    }

    /// Whether the entry is that of the `ended` council, although this node has inferred its end from an earlier one.
    fn names_forgotten(&self, ended: Option<EndedCouncil>) -> bool {
        ended.is_some_and(|it| it.is_inferred() && it.is_named_by(self.entry.founder))
    }

    /// Whether the entry has the id of a founder, and nothing shows whether that one has founded this node's council.
    pub(super) fn names_unknown_founder<const N: usize>(&self, node: &Node<N>) -> bool {
        let founder = self.entry.founder;
        founder != 0
            && !node.is_marked(founder)
            && !node.council().has_claimant(founder)
            && founder == self.first_founder(node.council())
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
        entry.founder != 0 && outlives_end(council, entry) && !is_marked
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

    /// Whether the entry is that of this council, and of no later generation.
    pub(super) fn confirms(&self, council: &Council) -> bool {
        council.has_claimant(self.entry.founder) && !self.entry.replaces(council.mark())
    }

    /// Whether the entry lets another council lead beside this one, because the program has not replaced it: it lacks
    /// the mark of a recovery, or names no founder. An operator may still give the program the right to do so.
    pub(super) fn needs_late_repair(&self, council: &Council) -> bool {
        self.standing == Standing::Unrepaired
            && (is_recovered(council.record().cluster) || self.entry.founder == 0)
            // This node may have read the entry before it got its vote.
            || lacks_mark_of_recovery(council, self.entry)
    }

    /// Whether the entry lacks the mark of this council, and the council cannot write that yet.
    pub(super) fn awaits_commit(&self, council: &Council) -> bool {
        self.standing == Standing::Outdated
            && council.has_claimant(self.entry.founder)
            && may_mark(council)
            && council.settled_mark().is_none()
    }

    /// Whether this node has got a mark to write since its last reading, and the entry lacked it. Or whether the node
    /// has to do more about a removal now.
    pub(super) fn may_have_new_mark<const N: usize>(&self, node: &Node<N>) -> bool {
        let council = node.council();
        let marked = self.entry.mark().filter(|_| council.has_claimant(self.entry.founder));
        due_mark(node).is_some_and(|mark| ![self.own_mark, marked].contains(&Some(mark)))
            || self.standing == Standing::Fitting && self.has_to_hide_founder(node)
            || self.part_in_removal(council) > self.part_in_removal
    }

    /// Whether this node has to replace the founder's id in the entry by the first mark. Otherwise a snapshot of the
    /// founder's disk from before the founding could use the claim again, and voters of an earlier council might take
    /// it for their own. That is no reason to delay a leader, or to try for ever.
    fn has_to_hide_founder<const N: usize>(&self, node: &Node<N>) -> bool {
        let council = node.council();
        council.has_claimant(self.entry.founder)
            && self.entry.mark().is_none()
            && may_mark(council)
            && council.committed() != Version::ZERO
            && self.failed_marks < MARK_ATTEMPTS
            && node.end_check_since().is_none()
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

    /// Whether this node may give up a council without a leader, and found the next one: the entry names this node.
    fn may_found_instead(&self, council: &Council) -> bool {
        council.claimant().is_some()
            && self.is_unused_offer(self.entry.founder, council)
            && !self.only_gives
    }

    /// What this node has offered before it joined its council. The node stores it, because the entry may name it.
    pub(super) fn offer_to_store<const N: usize>(&self, now: Instant, node: &Node<N>) -> Offer {
        let council = node.council();
        if council.claimant().is_none() || !self.is_unused_offer(self.offered_id, council) {
            return Offer::NONE;
        }
        let only_gives = self.only_gives || node.has_first_release_voter(now);
        Offer { id: self.offered_id, only_gives }
    }

    /// Whether the entry is [due to this council](is_due_to_council), and this node has not found that at its last
    /// reading. It learns the ids of the members only after a while.
    pub(super) fn may_be_renewed<const N: usize>(&self, now: Instant, node: &Node<N>) -> bool {
        let founder = self.entry.founder;
        !self.is_outdated()
            && founder != 0
            && !node.council().has_claimant(founder)
            && is_due_to_council(now, node, founder)
    }

    /// The program has failed. The store may not allow it to replace an entry, so the next run only reads that.
    pub(super) fn note_failure(&mut self, council: &Council) {
        let lacks_mark = council.has_claimant(self.entry.founder) && self.entry.mark().is_none();
        if lacks_mark && self.standing == Standing::Outdated && self.failed_marks < MARK_ATTEMPTS {
            (self.standing, self.failed_marks) = (Standing::Fitting, self.failed_marks + 1);
            self.own_mark = None;
        }
    }

    /// The entry that a member of this council writes if the store has none, and the outdated entry that it may also
    /// replace. `None` if the node knows no council.
    pub(super) fn restoration<const N: usize>(&self, node: &Node<N>) -> Option<(Entry, Entry)> {
        let council = node.council();
        let claimant = council.claimant()?;
        let is_offer_of_voter = !council.is_of_first_release()
            && !council.has_claimant(self.entry.founder)
            && council.record().state.configuration.contains(self.entry.founder);
        // The claim was also missing when this node, or another voter, made its own.
        let shows_removal = self.standing != Standing::Outdated
            || self.is_unused_offer(self.entry.founder, council)
            || is_offer_of_voter
            || ClaimMark::shows_removal(self.entry.founder) && !council.may_clear_removal();
        let founder = match node.mark_to_write() {
            None => claimant,
            Some(mark) if shows_removal => mark.written_after_removal(claimant),
            Some(mark) => mark.written_into(claimant),
        };
        let outdated = if self.is_outdated() { self.entry } else { NO_ENTRY };
        // The reading of an unrepaired entry may be old. So this run only finds out whether somebody has removed it.
        let replaces = if self.standing == Standing::Outdated { outdated } else { NO_ENTRY };
        // Only a command that has ended a council is known to accept an entry of two words.
        let known = self.predecessor.filter(|it| !it.is_founded_by(founder) && !it.is_inferred());
        let ended = known.into_iter().chain(outdated.ended).max_by_key(|it| it.term);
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
            self.note_first_reading(now, node);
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
        if self.confirms(council) && !lacks_mark_of_recovery(council, entry) {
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
    pub(super) fn note_next_founder<const N: usize>(&self, now: Instant, node: &mut Node<N>) {
        let Entry { founder, ended } = self.entry;
        if founder == 0 || self.names_forgotten(node.council().ended()) {
            return;
        }
        node.note_next_founder(now, founder, ended.is_some());
    }

    /// A node may read its first claim for a council only after an outage, when the claim may be a later one. Then the
    /// cluster id or the mark has to tell which claim the council has had.
    fn note_first_reading<const N: usize>(&mut self, now: Instant, node: &Node<N>) {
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

    /// Call this when the council of this node has had no leader for a while. The node may forget it, so that
    /// the next one can be founded.
    pub(super) fn give_up_leaderless<const N: usize>(&self, now: Instant, node: &mut Node<N>) {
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

    /// Why the entry will end the council of this node when the voters next need the claim. `None` if it will not.
    pub(super) fn loss<const N: usize>(&self, node: &Node<N>) -> Option<LostClaim> {
        let (Entry { founder, ended }, council) = (self.entry, node.council());
        let is_own = council.has_claimant(founder);
        match self.standing {
            // The node may have gone over to the council of this entry since it has read it.
            Standing::Foreign if council.claimant().is_some() && !is_own => {
                (ended.is_some() || self.has_other_founder(council) || node.is_marked(founder))
                    .then_some(LostClaim::ToFounder)
            }
            Standing::Replaced if is_own => {
                // The record of a member without a vote may have an earlier generation than its council.
                let own = node.mark_to_write().unwrap_or(council.mark());
                let may_give_way = council.has_vote() || !council.holds_claim(founder);
                (may_give_way && self.entry.replaces(own)).then_some(LostClaim::ToRecovery)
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
            Some(loss @ LostClaim::ToRecovery) if node.may_have_leader(now) => {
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
            if self.has_no_council(founder, council) || is_due_to_council(now, node, founder) {
                return Standing::Outdated;
            } else if occasion == Occasion::Precaution {
                return Standing::Foreign;
            }
        }
        let is_in_doubt = occasion == Occasion::Doubt || node.end_check_since().is_some();
        let may_end = is_in_doubt || !is_given_back_by_lost(council, self.entry);
        if may_end && ended.is_some_and(|ended| node.note_ended_council(now, ended, founder)) {
            Standing::Fitting
        } else if founder != 0 {
            self.apply_founder(now, node)
        } else if ended.is_some_and(|ended| is_of_other_origin(node.council(), ended))
            || outlives_end(node.council(), self.entry)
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

    /// Whether `founder` is the id that this node has offered, and `council` has another founder.
    fn is_unused_offer(&self, founder: u64, council: &Council) -> bool {
        founder != 0 && founder == self.offered_id && !council.has_claimant(founder)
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

    /// Compares the mark with that of this node. The entry names the founder of its council.
    fn standing_of_own<const N: usize>(&self, node: &Node<N>) -> Standing {
        let council = node.council();
        // The entry of the founder itself stands for the first generation of its council.
        let unmarked =
            if is_recovered(council.record().cluster) { 0 } else { node.first_term().generation() };
        let generation = self.entry.mark().map_or(unmarked, ClaimMark::generation);
        if self.entry.replaces(council.mark()) {
            Standing::Replaced
        } else if may_mark(council)
            && (generation < council.mark().generation()
                || self.has_to_hide_founder(node)
                || self.part_in_removal(council) == PartInRemoval::Clears)
            || node.mark_for_old_leader().is_some_and(|mark| generation < mark.generation())
        {
            Standing::Outdated
        } else {
            Standing::Fitting
        }
    }
}

/// Whether a claim with the `founder` of another origin belongs to the council of this node all the same: the first
/// release has made it for this council, or its own council has merged into this one.
fn is_due_to_council<const N: usize>(now: Instant, node: &Node<N>, founder: u64) -> bool {
    node.has_voter_as_founder(now, founder) || node.has_absorbed(now, founder)
}

/// The mark that this node has to write unless the claim has it already.
fn due_mark<const N: usize>(node: &Node<N>) -> Option<ClaimMark> {
    node.council().settled_mark().or_else(|| node.mark_for_old_leader())
}

fn may_mark(council: &Council) -> bool {
    council.has_vote() && council.has_council()
}

fn is_of_other_origin(council: &Council, ended: EndedCouncil) -> bool {
    council.claimant().is_some_and(|own| !ended.is_founded_by(own))
}
