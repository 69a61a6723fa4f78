//! The agent's work for the council: it stores the record, reads the clock, and founds a council if the options say so.

use heapless::String;
use log::Level;
use midge::config::tag;
use midge::council::{Configuration, Constants, Council, Record, Term};
use midge::limits::TAGS_BYTES;
use midge::node::FoundError;
use midge::{Address, Duration, Instant, Node, node_id};

use super::clock::ClockWatch;
use super::founding_claim::{Due, FoundingClaim};
use super::joining::{Addresses, Joining};
use super::settings::{Bootstrap, Founders, Settings};
use super::state_dir::{self, Unusable};
use super::{DISK, StartError, fill_random};
use crate::api::VotingStatus;
use crate::clock::disruptions::Disruption;
use crate::council_file::{ClaimNotes, CouncilFile, NewId, Owner, Trouble, VotingAddresses};
use crate::helper;
use crate::logger::say;
use crate::os;
use crate::poll::Poll;

/// How often the agent checks whether the founders in `--bootstrap-members` have new addresses.
const FOUNDERS_INTERVAL: Duration = Duration::from_secs(1);

type Tags = String<TAGS_BYTES>;

pub(super) struct Voting {
    file: Option<CouncilFile>,
    /// The trouble with the disk that the last event has reported.
    reported: Option<Trouble>,
    /// Why this node got a new id at the start, and so may have lost its vote.
    new_id: Option<NewId>,
    /// The node gives up this id if it moves while it has never voted: the id in the state directory at the start.
    /// Another node may run with a copy of that directory. 0 = none.
    provisional_id: u64,
    /// The node has seen a commit in its term since the agent's start.
    has_seen_commit: bool,
    /// The node knew a council when [`run_claim`](Self::run_claim) last ran.
    had_council: bool,
    /// The node has no vote at its present address, but has one at a former address. The agent keeps the record of
    /// that voter, so that the node can vote again when it returns there: see "Voters that move" in `docs/council.md`.
    is_away: bool,
    /// The address and the record of that voter, if there is no file to keep them.
    unstored_voter: Option<(Address, Record)>,
    /// `--keep-vote`
    keeps_vote: bool,
    /// Who founds the council; [`Bootstrap::No`] when this node has nothing left to do for the founding.
    bootstrap: Bootstrap,
    /// The addresses of the founders in `--bootstrap-members`; empty until all of them are known.
    founders: Addresses,
    /// When to check next whether the founders have new addresses.
    next_check: Instant,
    constants: Constants,
    pub(super) claim: FoundingClaim,
    /// Why this node did not begin to found a council.
    not_founding: Option<FoundError>,
    /// The cluster id of this node's council, and when this node learned it.
    known_council: Option<(u64, Instant)>,
}

impl Voting {
    /// Reads the state directory. Returns the id of the node, and the record if there is one. `add_seed` gets the
    /// addresses of the other voters.
    ///
    /// # Errors
    /// The agent must not start with the file in this directory, or there are no random numbers.
    #[inline(never)]
    pub(super) fn new(
        settings: &Settings,
        state_dir: Option<state_dir::Parts<'_>>,
        address: Address,
        start_helper: helper::Start,
        add_seed: &mut dyn FnMut(Address),
    ) -> Result<(Self, u64, Option<Record>), StartError> {
        let mut voting = Self {
            file: None,
            reported: None,
            new_id: None,
            provisional_id: 0,
            has_seen_commit: false,
            had_council: false,
            is_away: false,
            unstored_voter: None,
            keeps_vote: settings.council.keeps_vote,
            bootstrap: settings.council.bootstrap,
            founders: Addresses::new(),
            next_check: Instant::ZERO,
            constants: settings.council.constants,
            claim: FoundingClaim::new(settings.council.bootstrap == Bootstrap::FoundingClaim),
            not_founding: None,
            known_council: None,
        };
        let Some((path, directory, machine)) = state_dir else {
            return Ok((voting, new_id(settings.council.bootstrap)?, None));
        };
        let owner = Owner { cluster: settings.member.cluster, address, machine };
        let mut file = CouncilFile::new(owner);
        file.start_helper = start_helper;
        let read = file.read(directory);
        let is_voter = file.voter().is_some();
        let ClaimNotes { predecessor, has_unused_id, first_founder, .. } = file.notes();
        voting.claim.known.predecessor = predecessor;
        if file.had_damaged_slot {
            let note = "one of the two records in the file `council` is damaged, so this node uses the other \
                        one. If there was no power cut, check the disk";
            say(Level::Warn, format_args!("state_dir={path} note=\"{note}\""));
        }
        voting.file = Some(file);
        let (mut record, mut why) =
            read.map_err(|why| StartError::StateDir(path, Unusable::CouncilFile(why)))?;
        if let Some(moved) = why.filter(|_| record.is_some() && voting.keeps_vote) {
            say(Level::Info, format_args!("state_dir={path} note=\"keeps its vote: {moved}\""));
            why = None;
        }
        if let Some(record) = &record {
            voting.claim.known.restore_first_founder(record.cluster, first_founder);
            let others = record.state.configuration.voters().filter(|v| v.id != record.node);
            others.for_each(|voter| add_seed(voter.address));
        }
        voting.provisional_id = record.as_ref().map_or(0, |record| record.node);
        if let Some(why) = why {
            let advice = match why {
                NewId::OtherAddress | NewId::OtherMachine if is_voter => {
                    ", so this node has no vote. It keeps its vote with --keep-vote, but then no copy of the directory may run"
                }
                _ => "",
            };
            say(
                Level::Info,
                format_args!("state_dir={path} note=\"a new node id: {why}{advice}\""),
            );
            let id = new_id(settings.council.bootstrap)?;
            record = record.and_then(|record| record.without_vote(id));
            voting.is_away = is_voter && record.is_some() && why == NewId::OtherAddress;
            // A node without a file is usually new. It has lost no vote, so the API has nothing to explain.
            voting.new_id = Some(why).filter(|why| *why != NewId::NoFile);
        }
        // The id of a node that was to found a cluster with `--bootstrap` cannot stand in a founding claim. Nor
        // can the id with which the last node has left: a backup may have it, too, and would found a second cluster.
        let cannot_claim = |record: &Record| {
            voting.claim.is_used
                && record.cluster == 0
                && (has_unused_id || node_id(record.node, false) != record.node)
        };
        if record.as_ref().is_some_and(cannot_claim) {
            let id = new_id(settings.council.bootstrap)?;
            record = record.and_then(|record| record.without_vote(id));
        }
        let id = match &record {
            Some(record) => record.node,
            None => new_id(settings.council.bootstrap)?,
        };
        voting.claim.has_begun = id == voting.provisional_id || has_unused_id;
        Ok((voting, id, record))
    }

    /// The id and the record with which the node starts again at another address.
    ///
    /// - A node with a vote at that address starts as the same voter again, with the voter's id and record.
    /// - A node that has never voted keeps its id, because a founding claim may name this id. But it gives up its
    ///   [provisional id](Self::provisional_id).
    /// - Any other node gets a new id, and has no vote.
    ///
    /// # Errors
    /// There are no random numbers.
    pub(super) fn begin_again(
        &mut self,
        settings: &Settings,
        address: Address,
        council: &Council,
    ) -> Result<(u64, Option<Record>), StartError> {
        self.bootstrap = settings.council.bootstrap;
        self.founders.clear();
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

    fn forget_away_voter(&mut self) {
        (self.is_away, self.unstored_voter) = (false, None);
    }

    /// Whether the node may still return to the vote that it has at a former address. This ends when one of these
    /// things happens:
    ///
    /// - A council announcement that is newer than the voter's record does not list that voter.
    /// - The record turns out to be a copy: another node has the voter's id, or there is a newer version although the
    ///   voter was the only one.
    /// - A leader sends heartbeats to this node, to make it a voter.
    /// - The file is needed for a changed record of this node. The number of the record is 1 at the start, and rises
    ///   with each change.
    fn may_stay_away<const N: usize>(&self, node: &Node<N>) -> bool {
        let announcement = node.announcement();
        let is_still_voter = self.kept_voter().is_some_and(|(addresses, voter)| {
            let is_listed = addresses.iter().any(|at| announcement.addresses.contains(at));
            let is_only_voter = voter.state.configuration.voters().count() == 1;
            let runs_at = |at: &Address| node.member(*at).is_some_and(|it| it.id == voter.node);
            (announcement.id <= voter.state.id || is_listed && !is_only_voter)
                && !addresses.iter().any(runs_at)
        });
        let is_unchanged = node.poll_persist().is_some_and(|(change, _)| change == 1);
        is_still_voter
            && node.council().last_leader().is_none()
            && (is_unchanged || !self.is_durable())
    }

    /// Whether the node with this record has its vote at this address.
    ///
    /// - With `--keep-vote`, a voter has its vote at every address.
    /// - A voter without which no other node can lead also has its vote at every address. Usually, this is the only
    ///   voter.
    /// - Any other voter has its vote at the addresses in the file. The file lists a former address until the node has
    ///   [settled](super::former_addresses::FormerAddresses::update) at another one.
    fn has_vote_at(&self, address: Address, record: &Record) -> bool {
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

    /// The tags with which the node starts. A voter that has moved gets the tag `voter=keep`, by which other members
    /// find it. If there is no room for the tag, they do not find the voter until it leads.
    #[inline(never)]
    pub(super) fn tags(&self, tags: &str, address: Address, record: Option<&Record>) -> Tags {
        let mut tags = Tags::try_from(tags).unwrap_or_default();
        let is_elsewhere = |record: &Record| {
            let mut voters = record.state.configuration.voters();
            voters.any(|voter| voter.id == record.node && voter.address != address)
                || self.addresses_of(record).len() > 1
        };
        if tag(&tags, "voter").is_none() && record.is_some_and(is_elsewhere) {
            let _ = tags.push_str(&",voter=keep"[usize::from(tags.is_empty())..]);
        }
        tags
    }

    /// Whether the record of the council is kept on the disk.
    pub(super) const fn is_durable(&self) -> bool {
        self.file.is_some()
    }

    /// When [`run`](Self::run) is due.
    pub(super) fn poll_timeout(&self) -> Instant {
        self.file.as_ref().map_or(Instant::FAR_FUTURE, CouncilFile::poll_timeout)
    }

    pub(super) const fn is_away_from_vote(&self) -> bool {
        self.is_away
    }

    /// Whether the node has to return to its `former` address, even if it has found a leader. It has to in two cases:
    ///
    /// - The node has its vote only at the former address.
    /// - The node has its vote at both addresses, but another voter seems dead. That voter may be able to reach this
    ///   node only at the former address.
    pub(super) fn must_return<const N: usize>(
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
    pub(super) fn may_return<const N: usize>(&self, former: Address, node: &Node<N>) -> bool {
        !node.council().has_vote() || self.has_vote_at(former, node.council().record())
    }

    /// When this node learned of its present council. The agent calls this in each round of its loop.
    pub(super) fn note_council<const N: usize>(&mut self, now: Instant, node: &Node<N>) -> Instant {
        let cluster = node.council().record().cluster;
        let known = self.known_council.filter(|(known, _)| *known == cluster);
        self.known_council.insert(known.unwrap_or((cluster, now))).1
    }

    /// What the API shows.
    pub(super) fn status<const N: usize>(&mut self, now: Instant, node: &Node<N>) -> VotingStatus {
        let council_since = self.note_council(now, node);
        let Self { new_id, not_founding, constants, .. } = *self;
        let founding_claim = self.claim.known.entry.founder_id();
        let founding_awaits = match self.bootstrap {
            Bootstrap::Members if self.founders.is_empty() => {
                "it is founded when all names in --bootstrap-members resolve; the log says which do not"
            }
            Bootstrap::FoundingClaim if founding_claim == 0 => {
                "it is founded when --bootstrap-cmd names a founder; the log says if the command fails"
            }
            _ => "",
        };
        let disk = self.trouble();
        VotingStatus {
            disk,
            awaits_disk: self.awaits_disk(now, node),
            new_id,
            founding_claim,
            lost_claim: self.claim.known.loss(node),
            not_founding,
            founding_awaits,
            constants,
            council_since,
        }
    }

    /// See [`VotingStatus::awaits_disk`].
    fn awaits_disk<const N: usize>(&self, now: Instant, node: &Node<N>) -> bool {
        let awaits_commit = !self.has_seen_commit
            && !has_commit_in_term(node.council())
            && node.leader(now, None).leader.is_some();
        node.council().has_vote()
            && self.file.as_ref().is_some_and(|file| !file.has_written() || awaits_commit)
    }

    /// The number of failed writes of the record.
    pub(super) fn state_errors(&self) -> u32 {
        self.file.as_ref().map_or(0, CouncilFile::errors)
    }

    /// Why this node cannot vote now.
    fn trouble(&self) -> Option<Trouble> {
        self.file.as_ref().and_then(CouncilFile::trouble)
    }

    /// Writes the record to the disk, and also the `former` address if the node has a vote there.
    pub(super) fn run<const N: usize>(
        &mut self,
        now: Instant,
        poll: &Poll,
        state_dir: Option<state_dir::Parts<'_>>,
        former: Option<Address>,
        node: &mut Node<N>,
    ) {
        let former = former.filter(|former| self.has_vote_at(*former, node.council().record()));
        if self.is_away && !self.may_stay_away(node) {
            self.forget_away_voter();
        }
        let (Some(file), Some((path, directory, _))) = (&mut self.file, state_dir) else {
            // Without a state directory, the record stays in memory.
            while let Some((change, _)) = node.poll_persist() {
                node.handle_persisted(now, change);
            }
            return;
        };
        // The node may have started, or started again, since the last call.
        node.restore_first_term(file.notes().first_term);
        if let Some(ended) = file.notes().predecessor {
            node.restore_predecessor(ended);
        }

        self.has_seen_commit |= has_commit_in_term(node.council());
        if self.has_seen_commit {
            // A write that is not needed could have delayed the election.
            file.try_disk(now);
        }

        let is_away = self.is_away;
        if is_away {
            // The record with the new id stays in memory on purpose. This call keeps the node from reporting that its
            // record is not stored. It confirms no record, because no record has the number 0.
            node.handle_persisted(now, 0);
        } else {
            file.set_former(now, former);
            let notes = ClaimNotes {
                first_term: node.first_term(),
                predecessor: self.claim.known.predecessor,
                has_unused_id: self.claim.has_ended,
                first_founder: self.claim.known.first_founder(node.council()),
            };
            file.set_notes(now, notes);
        }
        let lacked_reserve = file.lacks_reserve;
        while let Some(written) =
            file.run(now, poll, DISK, directory, node.poll_persist().filter(|_| !is_away))
        {
            node.handle_persisted(now, written);
        }
        if file.lacks_reserve && !lacked_reserve {
            let note = "cannot write the file `council.new`, which reserves space. If the disk is full, free space now: after a failed write, this node could not vote";
            say(Level::Warn, format_args!("state_dir={path} note=\"{note}\""));
        }
    }

    /// Call this when the loop has ended: see [`CouncilFile::finish`].
    pub(super) fn finish(&mut self, poll: &mut Poll, state_dir: Option<state_dir::Parts<'_>>) {
        if let (Some(file), Some((_, directory, _))) = (&mut self.file, state_dir) {
            file.finish(poll, DISK, directory);
        }
    }

    /// The trouble with the disk, if it has changed since the last call. `Some(None)` = the trouble is over.
    pub(super) fn poll_trouble(&mut self) -> Option<Option<Trouble>> {
        let trouble = self.trouble();
        (trouble != self.reported).then(|| {
            self.reported = trouble;
            trouble
        })
    }

    /// Passes a reading of the clock to the node, and handles a disruption. If the machine was paused, it may also have
    /// been cloned, and the clone has the same node id. So a node without a state directory gets a new id. A node with
    /// a state directory keeps its id, because the id belongs to the record on the disk.
    ///
    /// # Errors
    /// There are no random numbers for the new id.
    pub(super) fn read_clock<const N: usize>(
        &mut self,
        clock: &mut ClockWatch,
        node: &mut Node<N>,
    ) -> Result<(), StartError> {
        clock.time.refresh(node);
        let Some(disruption) = clock.time.take_disruption() else { return Ok(()) };
        let (word, ms) = match disruption {
            Disruption::Paused => ("paused", 0),
            Disruption::Slept(time) => ("slept", time.as_millis()),
        };
        let note = "this node cannot lead until all earlier leases are over";
        say(Level::Warn, format_args!("disruption={word} slept_ms={ms} note=\"{note}\""));
        if disruption == Disruption::Paused && !self.is_durable() {
            self.forget_away_voter();
            node.handle_disruption(os::now(), Some(new_id(Bootstrap::No)?));
        }
        Ok(())
    }

    /// Whether `--bootstrap-cmd` has to run.
    pub(super) fn claim_due<const N: usize>(&self, now: Instant, node: &Node<N>) -> Due {
        let is_known = node.knows_council() || node.is_founding();
        let needs_founder = self.bootstrap == Bootstrap::FoundingClaim && !is_known;
        self.claim.due(now, node, needs_founder, &self.constants)
    }

    /// Handles the last result of `--bootstrap-cmd`. Returns whether the command has to run again at once.
    pub(super) fn run_claim<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        council_since: Instant,
    ) -> bool {
        let had_council = self.had_council || node.knows_council();
        let is_due = self.claim.advance(now, node, council_since);
        self.had_council = node.knows_council();
        // The council has ended, as the founding claim or a member says. So this node may found the next one.
        let has_ended = self.claim.is_used
            && had_council
            && !self.had_council
            && node.council().ended().is_some();
        if has_ended {
            self.bootstrap = Bootstrap::FoundingClaim;
        }
        is_due || has_ended
    }

    /// Call this when `--bootstrap-cmd` starts and may write the id of this node to its store. From now on, the node
    /// keeps this id if it moves. Otherwise, the founding claim would name a node that no longer exists.
    pub(super) const fn note_claim_begun(&mut self) {
        self.provisional_id = 0;
        self.claim.has_begun = true;
        self.claim.known.has_offered_id = true;
    }

    pub(super) fn awaits_founders(&self) -> bool {
        self.bootstrap == Bootstrap::Members
    }

    /// Returns the addresses of the founders in `--bootstrap-members` if they have changed since the last call. They
    /// can change while Kubernetes updates a StatefulSet.
    fn find_founders<const N: usize>(
        &mut self,
        now: Instant,
        joining: &Joining<'_>,
        founders: &Founders,
        node: &Node<N>,
    ) -> Option<Addresses> {
        if !self.founders.is_empty() {
            if node.knows_council() {
                self.bootstrap = Bootstrap::No;
                return None;
            }
            if now < self.next_check {
                return None;
            }
            self.next_check = now + FOUNDERS_INTERVAL;
        }
        let list = joining.addresses_of(founders, node)?;
        let has_changed = list != self.founders;
        self.founders.clone_from(&list);
        has_changed.then_some(list)
    }

    /// Founds a council if the options say so, and the addresses of all founders are known.
    pub(super) fn found<const N: usize>(
        &mut self,
        now: Instant,
        joining: &Joining<'_>,
        founders: &Founders,
        node: &mut Node<N>,
    ) {
        let constants = self.constants;
        let begun = match self.bootstrap {
            Bootstrap::No => return,
            Bootstrap::Alone => node.found(now, constants),
            // Another node founds the council, or the founder is not known yet.
            Bootstrap::FoundingClaim if self.claim.known.entry.founder != node.status().own.id => {
                return;
            }
            Bootstrap::FoundingClaim => node.found_by_claim(now, constants),
            Bootstrap::Members => {
                let Some(list) = self.find_founders(now, joining, founders, node) else { return };
                node.found_with(now, &list, constants)
            }
        };
        // `Members` stays until there is a council, because the founders may get other addresses.
        if self.bootstrap != Bootstrap::Members || node.knows_council() {
            self.bootstrap = Bootstrap::No;
        }
        self.not_founding = begun.err();
        if let Err(why) = begun {
            say(Level::Info, format_args!("bootstrap=no note=\"{why}\""));
        }
    }
}

fn has_commit_in_term(council: &Council) -> bool {
    let term = council.record().term;
    term != Term::ZERO && council.committed().term == term
}

/// Whether no leader can be elected without this voter. While the only voter adds others, this is still so.
fn is_indispensable(id: u64, voters: &Configuration) -> bool {
    !voters.has_quorum(&|other| other != id)
}

/// Makes a random node id. [`Bootstrap::Alone`] gives an id for a founder: see [`node_id`].
fn new_id(bootstrap: Bootstrap) -> Result<u64, StartError> {
    let mut random = [0; 8];
    fill_random(&mut random)?;
    Ok(node_id(u64::from_le_bytes(random), bootstrap == Bootstrap::Alone))
}

/// Warns if this node has left with its vote, while other members remain.
pub(super) fn warn_of_kept_vote<const N: usize>(node: &Node<N>) {
    let has_others = node.members(0).any(|(_, member)| !member.own && member.is_live());
    if has_others && node.council().has_vote() {
        say(
            Level::Warn,
            format_args!(
                "vote=kept note=\"no other node has taken over the vote of this one. If nobody leads now, start this \
                 node again with its state directory, or run on another node: midge recover --plan\""
            ),
        );
    }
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
