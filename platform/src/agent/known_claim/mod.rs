//! What a node knows of the founding claim, and what an entry means for its council. The entry may say that the council
//! has ended, or may be from a backup of the store. The section "Ending" of `docs/council.md` has the rules.

mod offers;
mod readings;
mod repairs;
mod unmarked_recovery;

use midge::Node;
use midge::council::{ClaimMark, Council, EndedCouncil};

pub(super) use self::readings::Occasion;
use self::repairs::PartInRemoval;
pub(super) use self::unmarked_recovery::Unmarked;
use super::claim_entry::{Entry, NO_ENTRY};
use super::former_voters::FormerVoters;
use crate::api::LostClaim;

pub(super) struct KnownClaim {
    /// The entry that this node has read last.
    pub(super) entry: Entry,
    pub(super) standing: Standing,
    /// The last council that this node knows to have ended.
    pub(super) predecessor: Option<EndedCouncil>,
    /// The [mark that was due](repairs::due_mark) at the last reading of this node.
    own_mark: Option<ClaimMark>,
    /// The value of [`part_in_removal`](Self::part_in_removal) after that reading.
    part_in_removal: PartInRemoval,
    /// The id of this node that the program has last begun to write. 0 = it has written none, or the node has
    /// founded a council with it.
    offered_id: u64,
    /// The one before that. The node may have got another id before the program has answered.
    former_offered_id: u64,
    /// The node has restarted since its offer, and founds no council with it: see
    /// [`Offer::only_gives`](crate::council_file::Offer::only_gives).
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

    /// Whether the entry is that of this council, and of no later generation.
    pub(super) fn confirms(&self, council: &Council) -> bool {
        council.has_claimant(self.entry.founder) && !self.entry.replaces(council.mark())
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
}
