//! Which id and which vote a node has after its address has changed. The section "Voters that move" of
//! `docs/council.md` has the rules.

use heapless::String;
use midge::council::{Configuration, Council, NOBODY, Past, Record, Term};
use midge::limits::TAGS_BYTES;
use midge::{Address, Instant, Node};

use super::{Voting, new_id};
use crate::agent::StartError;
use crate::agent::settings::Settings;
use crate::council_file::{CouncilFile, VotingAddresses};
use crate::tags::add_keep_tag;

type Tags = String<TAGS_BYTES>;

impl Voting {
    /// The id and the record with which the node starts again at another address.
    ///
    /// - A node with a vote at that address starts as the same voter again, with the voter's id and record.
    /// - A node that has never voted keeps its id, because a founding claim may name this id. But it gives up its
    ///   [provisional id](Self::provisional_id).
    /// - Any other node gets a new id, and has no vote.
    ///
    /// # Errors
    /// There are no random numbers.
    pub(in crate::agent) fn begin_again(
        &mut self,
        settings: &Settings,
        address: Address,
        council: &Council,
    ) -> Result<(u64, Option<Record>), StartError> {
        self.bootstrap = settings.council.bootstrap;
        self.founders.clear();
        self.away_change = 0;
        let is_there = |(at, _): &(VotingAddresses, Record)| at.contains(&address);
        let voter = self.kept_voter().filter(is_there).filter(|_| self.is_away);
        if let Some(file) = &mut self.file {
            file.begin_again(address);
        }
        if let Some((_, voter)) = voter {
            self.forget_away_voter();
            self.new_id = None;
            return Ok((voter.node, Some(voter)));
        }
        let record = council.record();
        if self.has_vote_at(address, record) {
            return Ok((record.node, Some(record.clone())));
        }
        // A node that knows of an ended council has the term of that council, but has never voted with its present id.
        let has_never_voted = record.term == Term::ZERO || council.ended().is_some();
        if has_never_voted && record.node != self.provisional_id {
            return Ok((record.node, record.clone().without_vote(record.node)));
        }
        let id = new_id(settings.council.bootstrap)?;
        if council.has_council() && record.state.configuration.contains(record.node) {
            self.is_away = true;
            self.unstored_voter =
                self.file.is_none().then(|| (council.me().address, record.clone()));
        }
        Ok((id, record.clone().without_vote(id)))
    }

    /// The addresses and the record of the voter that the file has, or that this agent keeps without a file.
    fn kept_voter(&self) -> Option<(VotingAddresses, Record)> {
        match &self.unstored_voter {
            Some((address, record)) => Some(([*address].into_iter().collect(), record.clone())),
            None => self.file.as_ref().and_then(CouncilFile::voter),
        }
    }

    /// Without a file, the agent keeps the news for the voter in memory, and gives it to the node after its return.
    pub(super) fn update_unstored_voter<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
    ) {
        if let Some(past) = &self.unstored_past {
            node.restore_past(now, past);
        }
        self.unstored_past = self.is_away.then(|| past_with_news(Past::NONE, node));
        if let Some((_, voter)) = &mut self.unstored_voter
            && let Some(updated) = with_news(voter.clone(), node.council().record())
        {
            *voter = updated;
        }
    }

    pub(super) fn forget_away_voter(&mut self) {
        (self.is_away, self.unstored_voter) = (false, None);
    }

    /// Whether the node may still return to the vote that it has at a former address. This ends when one of these
    /// things happens:
    ///
    /// - A council announcement that is newer than the voter's record does not list that voter.
    /// - The record turns out to be a copy: another node has the voter's id, or there is a newer version although the
    ///   voter was the only one.
    /// - A leader sends heartbeats to this node, to make it a voter.
    /// - The file is needed for a record of this node that the voter's one cannot [stand for](with_news).
    pub(super) fn may_stay_away<const N: usize>(&self, node: &Node<N>) -> bool {
        let announcement = node.announcement();
        let may_return = self.kept_voter().is_some_and(|(addresses, voter)| {
            let is_listed = addresses.iter().any(|at| announcement.addresses.contains(at));
            let is_only_voter = voter.state.configuration.voters().count() == 1;
            let runs_at = |at: &Address| node.member(*at).is_some_and(|it| it.id == voter.node);
            (announcement.id <= voter.state.id || is_listed && !is_only_voter)
                && !addresses.iter().any(runs_at)
                && (!self.is_durable() || with_news(voter, node.council().record()).is_some())
        });
        may_return && node.council().last_leader().is_none()
    }

    /// The record that the file needs while the node is away from its vote, with the number of the node's change.
    pub(super) fn away_record<const N: usize>(&self, node: &Node<N>) -> Option<(u64, Record)> {
        // The first record of the node has no news.
        let (change, record) =
            node.poll_persist().filter(|(change, _)| *change > self.away_change.max(1))?;
        Some((change, with_news(self.kept_voter()?.1, record)?))
    }

    /// Whether the node with this record has its vote at this address.
    ///
    /// - With `--keep-vote`, a voter has its vote at every address.
    /// - A voter without which no other node can lead also has its vote at every address. Usually, this is the only
    ///   voter.
    /// - Any other voter has its vote at the addresses in the file. The file lists a former address until the node has
    ///   [settled](crate::agent::former_addresses::FormerAddresses::update) at another one.
    pub(super) fn has_vote_at(&self, address: Address, record: &Record) -> bool {
        let voters = &record.state.configuration;
        let is_listed = || self.addresses_of(record).contains(&address);
        voters.contains(record.node)
            && (self.keeps_vote || is_indispensable(record.node, voters) || is_listed())
    }

    /// The addresses at which the voter with this record has its vote, as the file lists them. Empty if the file has no
    /// record of this voter.
    fn addresses_of(&self, record: &Record) -> VotingAddresses {
        let voter = self.file.as_ref().and_then(CouncilFile::voter);
        let voter = voter.filter(|(_, voter)| voter.node == record.node);
        voter.map_or(VotingAddresses::new(), |(addresses, _)| addresses)
    }

    /// The tags with which the node starts. A voter that has moved gets [a tag](add_keep_tag) by which other members
    /// find it. With `--keep-vote`, the `tags` already have it: another voter may have missed an earlier move.
    #[inline(never)]
    pub(in crate::agent) fn tags(
        &self,
        tags: &str,
        address: Address,
        record: Option<&Record>,
    ) -> Tags {
        let mut tags = Tags::try_from(tags).unwrap_or_default();
        let is_elsewhere = |record: &Record| {
            let mut voters = record.state.configuration.voters();
            voters.any(|voter| voter.id == record.node && voter.address != address)
                || self.addresses_of(record).len() > 1
        };
        if record.is_some_and(is_elsewhere) {
            // If there is no room for the tag, the members find the voter only when it leads.
            let _ = add_keep_tag(&mut tags);
        }
        tags
    }

    pub(in crate::agent) const fn is_away_from_vote(&self) -> bool {
        self.is_away
    }

    /// Whether the node has to return to its `former` address, even if it has found a leader. It has to in two cases:
    ///
    /// - The node has its vote only at the former address.
    /// - The node has its vote at both addresses, but another voter seems dead. That voter may be able to reach this
    ///   node only at the former address.
    pub(in crate::agent) fn must_return<const N: usize>(
        &self,
        now: Instant,
        former: Address,
        node: &Node<N>,
    ) -> bool {
        let misses_voters = || node.voters(now).iter().any(|voter| !voter.is_live);
        self.is_away || misses_voters() && self.has_vote_at(former, node.council().record())
    }

    /// Whether the node may return to its `former` address. It must not if it has become a voter at its present
    /// address, and would lose that vote.
    pub(in crate::agent) fn may_return<const N: usize>(
        &self,
        former: Address,
        node: &Node<N>,
    ) -> bool {
        !node.council().has_vote() || self.has_vote_at(former, node.council().record())
    }
}

/// The record of a `voter`, with the term and the constants of the node that has its place at another address. A forced
/// recovery needs these. `None` = the `node` has changed more: it has voted, or has left the council.
///
/// Any voter may enter a later term. A longer promise is safe, too. Other constants come from a later version that is
/// committed, so the voter cannot be elected with them.
fn with_news(mut voter: Record, node: &Record) -> Option<Record> {
    if node.cluster != voter.cluster || node.state.id < voter.state.id || node.voted_for != NOBODY {
        return None;
    }
    if node.term > voter.term {
        (voter.term, voter.voted_for) = (node.term, NOBODY);
    }
    if node.state.id == voter.state.id {
        voter.state.constants = node.state.constants;
    }
    Some(voter)
}

/// The `past` of a voter, with what the `node` at another address knows of the constants and of a successor.
pub(super) fn past_with_news<const N: usize>(past: Past, node: &Node<N>) -> Past {
    let Past { constants, promise, reached, successor, .. } = node.past();
    Past { constants, promise, reached, successor, ..past }
}

/// Whether no leader can be elected without this voter. While the only voter adds others, this is still so.
fn is_indispensable(id: u64, voters: &Configuration) -> bool {
    !voters.has_quorum(&|other| other != id)
}

#[cfg(test)]
mod tests {
    use midge::council::{Voter, Voters};

    use super::*;

    #[test]
    fn only_voter_is_indispensable_until_others_have_joined() {
        let set = |ids: &[u64]| -> Voters {
            ids.iter().map(|id| Voter { id: *id, address: Address::v4([10, 0, 0, 1], 1) }).collect()
        };
        for (old, new, expected) in [
            (&[1][..], &[][..], true),
            (&[1], &[1, 2, 3], true),
            (&[1, 2, 3], &[], false),
            (&[1, 2, 3], &[1, 2, 4], false),
        ] {
            let voters = Configuration::from_parts(set(old), set(new)).unwrap();
            assert_eq!(is_indispensable(1, &voters), expected, "{old:?} {new:?}");
        }
    }
}
