//! The agent's work for the council: it stores the record, and reads the clock.

mod fitness;
mod founding;
mod moves;
mod replacement;

use log::Level;
use midge::council::{Constants, Council, Now, Past, Record, Term};
use midge::node::FoundError;
use midge::{Address, Instant, Node, node_id};

use self::fitness::Fitness;
use self::moves::past_with_news;
use self::replacement::Replacement;
use super::clock::ClockWatch;
use super::former_voters::FormerVoters;
use super::founding_claim::FoundingClaim;
use super::joining::Addresses;
use super::settings::{Bootstrap, Settings};
use super::state_dir::{self, Unusable};
use super::{DISK, StartError, fill_random};
use crate::api::VotingStatus;
use crate::clock::disruptions::Disruption;
use crate::council_file::{ClaimNotes, CouncilFile, NewId, Offer, Owner, Trouble};
use crate::helper;
use crate::logger::say;
use crate::os;
use crate::poll::Poll;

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
    fitness: Fitness,
    replacement: Replacement,
    /// The node knew a council when [`run_claim`](Self::run_claim) last ran.
    had_council: bool,
    /// Whether the node still had to found a council then.
    was_founding: bool,
    /// The node has no vote at its present address, but has one at a former address. The agent keeps the record of
    /// that voter, so that the node can vote again when it returns there: see "Voters that move" in `docs/council.md`.
    is_away: bool,
    /// The last change of the node's record that the file has, as part of the record of that voter.
    away_change: u64,
    /// The address and the record of that voter, if there is no file to keep them.
    unstored_voter: Option<(Address, Record)>,
    /// What that voter will know of the constants when it returns.
    unstored_past: Option<Past>,
    /// `--keep-vote`
    keeps_vote: bool,
    /// Who founds the council; [`Bootstrap::No`] when this node has nothing left to do for the founding.
    bootstrap: Bootstrap,
    /// The addresses of the founders in `--bootstrap-members`; empty until all of them are known.
    founders: Addresses,
    /// When to check next whether the founders have new addresses.
    next_check: Instant,
    constants: Constants,
    /// See [`Constants::is_lease_unchosen`].
    has_unchosen_lease: bool,
    /// The council allows for less drift than `constants`.
    has_low_drift_limit: bool,
    /// This node is founding a council, and has warned of its low fencing tokens.
    has_low_tokens: bool,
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
            fitness: Fitness::new(os::now()),
            replacement: Replacement::new(os::now()),
            had_council: false,
            is_away: false,
            away_change: 0,
            unstored_voter: None,
            unstored_past: None,
            keeps_vote: settings.council.keeps_vote,
            bootstrap: settings.council.bootstrap,
            founders: Addresses::new(),
            next_check: Instant::ZERO,
            constants: settings.council.constants,
            has_unchosen_lease: false,
            has_low_drift_limit: false,
            has_low_tokens: false,
            claim: FoundingClaim::new(settings.council.bootstrap == Bootstrap::FoundingClaim),
            not_founding: None,
            was_founding: false,
            known_council: None,
        };
        let Some((path, directory, machine)) = state_dir else {
            return Ok((voting, new_id(settings.council.bootstrap)?, None));
        };
        let owner = Owner { cluster: settings.member.cluster, address, machine };
        let mut file = CouncilFile::new(owner);
        file.start_helper = start_helper;
        let read = file.read(directory);
        let voting_addresses = file.voter().map(|(addresses, _)| addresses);
        let is_voter = voting_addresses.is_some();
        let ClaimNotes { predecessor, has_unused_id, first_founder, offer, former_voters, .. } =
            file.notes();
        voting.claim.known.former_voters = FormerVoters::restored(former_voters);
        voting.claim.known.predecessor = predecessor;
        if file.had_damaged_slot {
            let note = "one of the two records in the file `council` is damaged, so this node uses the newest \
                        intact one. If there was no power cut, check the disk";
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
        let only_gives = offer.only_gives || why.is_some();
        voting.claim.known.restore_offer(Offer { only_gives, ..offer });
        if let Some(why) = why {
            let advice = match why {
                NewId::OtherAddress if is_voter => {
                    ", so this node has no vote. It keeps its vote with --keep-vote, but then no copy of the directory may run"
                }
                NewId::OtherMachine if is_voter => {
                    ", so this node erases the vote in it, and --keep-vote cannot bring that back. If no node leads, see: \
                     midge recover --plan"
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
            voting.replacement.former_addresses = voting_addresses.unwrap_or_default();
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
        voting.claim.has_begun = id == voting.provisional_id || has_unused_id || offer.id != 0;
        if id == voting.provisional_id && record.as_ref().is_some_and(|it| it.cluster == 0) {
            voting.claim.note_lost_write(os::now());
        }
        Ok((voting, id, record))
    }

    /// Whether the record of the council is kept on the disk.
    pub(super) const fn is_durable(&self) -> bool {
        self.file.is_some()
    }

    /// When [`run`](Self::run) is due.
    pub(super) fn poll_timeout(&self) -> Instant {
        self.file.as_ref().map_or(Instant::FAR_FUTURE, CouncilFile::poll_timeout)
    }

    /// When this node learned of its present council. The agent calls this in each round of its loop.
    pub(super) fn note_council<const N: usize>(&mut self, now: Instant, node: &Node<N>) -> Instant {
        let cluster = node.council().record().cluster;
        let known = self.known_council.filter(|(known, _)| *known == cluster);
        if known.is_none() && node.awaits_former_locks(now) {
            let note = "this node has joined a cluster that was founded apart; check midge config and midge voters";
            say(Level::Warn, format_args!("merged=yes note=\"{note}\""));
        }
        self.known_council.insert(known.unwrap_or((cluster, now))).1
    }

    /// What the API shows.
    pub(super) fn status<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        is_running: bool,
    ) -> VotingStatus {
        let council_since = self.note_council(now, node);
        let Self { new_id, not_founding, constants, .. } = *self;
        let founding_claim = self.claim.known.entry.founder_id();
        let founding_awaits = match self.bootstrap {
            Bootstrap::Members if self.founders.is_empty() => {
                "it is founded when all names in --bootstrap-members resolve; the log says which do not"
            }
            Bootstrap::FoundingClaim
                if node.council().ended().is_some() && !node.knows_possible_voter() =>
            {
                "the last one has ended; the next one is founded when a node without --voter never starts"
            }
            Bootstrap::FoundingClaim if founding_claim == 0 => {
                "it is founded when --bootstrap-cmd names a founder; the log says if the command fails"
            }
            _ => "",
        };
        VotingStatus {
            keeps_vote: self.keeps_vote,
            disk: self.trouble(),
            awaits_disk: self.awaits_disk(now, node),
            awaits_clock: self.fitness.awaits_clock(now, node),
            clock_constants: self.fitness.constants,
            awaits_council: self.fitness.awaits_council(now, node, self.claim.is_used),
            awaits_replacement: self.replacement.is_awaited(now, node),
            new_id,
            founding_claim,
            is_running,
            keeps_claim: self.claim.is_kept,
            lost_claim: self.claim.known.loss(node),
            not_founding,
            founding_awaits,
            constants,
            council_since,
        }
    }

    /// See [`VotingStatus::awaits_disk`].
    fn awaits_disk<const N: usize>(&self, now: Instant, node: &Node<N>) -> bool {
        let council = node.council();
        let awaits_lease = council.awaits_lease(now) && node.may_have_leader(now);
        // A node that is away may have nothing to write.
        let has_write = !self.is_away || self.trouble().is_some();
        let needs_write = || council.has_vote() || has_write && node.is_spare();
        self.file.as_ref().is_some_and(|file| !file.has_written() && needs_write() || awaits_lease)
    }

    /// Notes whether this node could vote. An agent with an API calls this after each input of the node.
    pub(super) fn note_fitness<const N: usize>(&mut self, now: &Now, node: &Node<N>) {
        self.fitness.note(now, node);
        if node.lacks_clock(now.mono) || self.trouble().is_some_and(|it| it != Trouble::Slow) {
            self.replacement.note_fault(now.mono);
        }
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
        self.log_raised_lease(node.council());
        self.warn_of_low_drift_limit(node.council());
        self.warn_of_low_tokens(node.council());
        let former = former.filter(|former| self.has_vote_at(*former, node.council().record()));
        if self.is_away && !self.may_stay_away(node) {
            self.forget_away_voter();
        }
        let away_record = self.is_away.then(|| self.away_record(node)).flatten();
        let (Some(file), Some((path, directory, _))) = (&mut self.file, state_dir) else {
            // Without a state directory, the record stays in memory.
            self.update_unstored_voter(now, node);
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
        node.restore_past(now, &file.notes().past);

        self.has_seen_commit |= has_commit_in_term(node.council());
        // On a voter, a write that is not needed could have delayed the election.
        if self.has_seen_commit || !file.has_written() && !self.is_away && node.is_spare() {
            file.try_disk(now);
        }

        let is_away = self.is_away;
        file.keeps_addresses = is_away;
        if is_away {
            // The record with the new id stays in memory on purpose. This call keeps the node from reporting that its
            // record is not stored. It confirms no record, because no record has the number 0.
            node.handle_persisted(now, 0);
            let notes = file.notes();
            file.set_notes(now, ClaimNotes { past: past_with_news(notes.past, node), ..notes });
        } else {
            file.set_former(now, former);
            let notes = ClaimNotes {
                first_term: node.first_term(),
                predecessor: self.claim.known.predecessor,
                past: node.past(),
                has_unused_id: self.claim.has_ended,
                first_founder: self.claim.known.first_founder(node.council()),
                offer: self.claim.known.offer_to_store(now, node),
                former_voters: self.claim.known.former_voters.to_store(node.council()),
                ..file.notes()
            };
            file.set_notes(now, notes);
        }
        // Other programs may have used up the processes of all voters. A loop that waits for a slow disk would end the
        // lease of a leader, so only an election is worth that.
        file.may_block = node.poll_persist().is_some()
            && !(has_commit_in_term(node.council()) && node.may_have_leader(now));
        let lacked_reserve = file.lacks_reserve;
        loop {
            let wanted = match &away_record {
                Some((change, record)) if *change > self.away_change => Some((*change, record)),
                _ => node.poll_persist().filter(|_| !is_away),
            };
            let Some(written) = file.run(now, poll, DISK, directory, wanted) else { break };
            if is_away {
                self.away_change = written;
            } else {
                node.handle_persisted(now, written);
            }
        }
        if matches!(file.trouble(), Some(Trouble::Failed(_))) {
            node.handle_persist_error();
        }
        if file.lacks_reserve && !lacked_reserve {
            let note = "cannot write the file `council.new`, which reserves space. If the disk is full, free space now: after a bad sector, this node could not vote";
            say(Level::Warn, format_args!("state_dir={path} note=\"{note}\""));
        }
    }

    /// Only a founder or a recovery uses `--max-drift-ppm`. An operator who gives more than the council allows for may
    /// know of a bad clock.
    fn warn_of_low_drift_limit(&mut self, council: &Council) {
        let (limit, own) = (council.record().state.constants.drift_ppm, self.constants.drift_ppm);
        let is_low = council.has_vote() && own > limit.max(Constants::DEFAULT.drift_ppm);
        if is_low && !self.has_low_drift_limit {
            let note = "the cluster allows for less drift than --max-drift-ppm of this node. If its clock \
                        drifts that much, two nodes may lead. To raise the limit, run";
            say(
                Level::Warn,
                format_args!("drift_ppm={limit} note=\"{note}: midge config set drift_ppm={own}\""),
            );
        }
        self.has_low_drift_limit = is_low;
    }

    /// The leader may change the default lease without an operator.
    fn log_raised_lease(&mut self, council: &Council) {
        let constants = council.record().state.constants;
        let is_unchosen = council.has_council() && constants.is_lease_unchosen();
        let was_unchosen = core::mem::replace(&mut self.has_unchosen_lease, is_unchosen);
        if was_unchosen
            && council.has_council()
            && constants.lease_ms == Constants::DEFAULT.lease_ms
        {
            let note = "the lease has changed; the leader raises the default one beside members of the first release";
            say(Level::Info, format_args!("lease_ms={} note=\"{note}\"", constants.lease_ms));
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

    /// Passes a reading of the clock to the node, and handles a disruption. A node without a state directory gets a new
    /// id if it [is a copy](crate::api::TrueTime::is_copy_after), because the original has the same one. A node with a
    /// state directory keeps its id, because the id belongs to the record on the disk.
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
            Disruption::Migrated => ("migrated", 0),
            Disruption::Paused => ("paused", 0),
            Disruption::Restored => ("restored", 0),
            Disruption::Suspected => ("suspected", 0),
            Disruption::Slept(time) => ("slept", time.as_millis()),
        };
        let needs_id = !self.is_durable() && clock.time.is_copy_after(disruption, node);
        let note = if needs_id {
            "this node has no --state-dir, so it takes a new node id, without a vote"
        } else if disruption == Disruption::Restored && node.council().has_vote() {
            "this voter is from a snapshot. If it has also run since that was taken, its old vote can make two leaders"
        } else {
            "this node cannot lead until all earlier leases are over"
        };
        say(Level::Warn, format_args!("disruption={word} slept_ms={ms} note=\"{note}\""));
        if needs_id {
            self.forget_away_voter();
            node.handle_disruption(os::now(), Some(new_id(Bootstrap::No)?));
        }
        Ok(())
    }
}

fn has_commit_in_term(council: &Council) -> bool {
    let term = council.record().term;
    term != Term::ZERO && council.committed().term == term
}

/// Makes a random node id. [`Bootstrap::Alone`] gives an id for a founder: see [`node_id`].
fn new_id(bootstrap: Bootstrap) -> Result<u64, StartError> {
    let mut random = [0; 8];
    fill_random(&mut random)?;
    Ok(node_id(u64::from_le_bytes(random), bootstrap == Bootstrap::Alone))
}
