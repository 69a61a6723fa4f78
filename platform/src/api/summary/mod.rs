//! One sentence for people: which node leads, or why none does and what to do.

mod no_council;

use core::fmt;

use midge::config::short_name;
use midge::council::{Constants, NoClaim, Now, Role};
use midge::limits::VOTERS;
use midge::node::{Barrier, FoundError, Outsider, VoterCounts, VoterStatus};
use midge::{Address, Instant, Leadership, Node, State, TimeWindow, Validity};

use super::Api;
use crate::council_file::{NewId, Trouble};
use crate::text::printable;

/// Why no node leads while this voter or the elected node doubts the end of its council.
const DOUBT: &str = "no leader: a member has said that this cluster has ended. If this lasts, start a node with \
                     --bootstrap-cmd that reaches the store";

/// A `midge-mini` leads while no agent votes, or if an operator has chosen it. What to do follows this text.
const LEADER_WITHOUT_LOCKS: &str = "\
; this leader grants no locks, and as a midge-mini it runs no job of midge lead. If you use these, ";

/// What to do while no live voter has locks.
const TO_GET_VOTER_WITH_LOCKS: &str = "\
start an agent with --state-dir that may vote. If that one gets no vote within a minute, restart the leader with \
--tag voter=never";

/// What to do if the members belong to two councils.
pub(super) const TO_HAVE_ONE_CLUSTER: &str = "\
Unless they merge, keep the one with the only leader or the greater token; kill all agents \
of the other one, keep them down, remove the file `council` from their state directories, then start them";

/// Says what keeps an outsider out, and which options to check. The text follows the word "but".
pub(super) const fn barrier_text(barrier: Barrier) -> &'static str {
    match barrier {
        Barrier::Key => {
            "has no key in common with this node, so compare their --key-file and --seal"
        }
        Barrier::Filter => "a filter keeps it apart from this node, so check --allow-cidr on both",
    }
}

/// Why a node with `--require-clockbound` cannot vote or lead now.
struct NoClock {
    constants: Constants,
    window: Option<TimeWindow>,
}

impl fmt::Display for NoClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let widest_ns = self.constants.widest_window_ns();
        let bound_ms = |width_ns| width_ns / 2 / 1_000_000;
        match self.window.map(TimeWindow::width_ns).filter(|width_ns| *width_ns > widest_ns) {
            Some(width_ns) => write!(
                f,
                "its clock may be off by {} ms, and a lease of {} ms allows {} ms; see: midge clock",
                bound_ms(width_ns),
                self.constants.lease_ms,
                bound_ms(widest_ns)
            ),
            None => f.write_str("it needs a clock with a bound; see: midge clock"),
        }
    }
}

pub(super) fn count_live(voters: &[VoterStatus]) -> usize {
    voters.iter().filter(|voter| voter.is_live).count()
}

/// Whether the voters that answer are enough to elect a leader.
pub(super) fn has_majority(counts: &[VoterCounts]) -> bool {
    counts.iter().all(|set| set.answering >= set.majority())
}

/// Whether there is a council, as far as this node knows.
pub(super) fn has_council<const N: usize>(node: &Node<N>) -> bool {
    node.announcement().is_some() || node.council().has_council()
}

/// Another council holds the founding claim. This is displayed as a warning, with what to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LostClaim {
    /// The claim names another founder.
    ToFounder,
    /// The claim has the mark of a forced recovery.
    ToRecovery,
}

impl fmt::Display for LostClaim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (holder, if_it_runs) = match self {
            Self::ToFounder => ("another founder's cluster", "stop one of the two"),
            Self::ToRecovery => {
                ("a cluster that was recovered by force", "join it: midge join HOST")
            }
        };
        write!(
            f,
            "{holder} has the founding claim, so this one may end when it next elects a leader. If that one runs, \
             {if_it_runs}. If it is gone for good, remove the claim"
        )
    }
}

/// What the agent knows about this node's vote and about founding. The core does not know this.
#[derive(Clone, Copy, Debug, Default)]
pub struct VotingStatus {
    /// Why this node cannot write its record, and so has no vote.
    pub disk: Option<Trouble>,
    /// This node has or may get a vote, and still waits for its first write, or for the first lease of the elected
    /// node.
    pub awaits_disk: bool,
    /// This node has or may get a vote, and has not had the bounded clock that it needs since its start.
    pub awaits_clock: bool,
    /// The constants by which `awaits_clock` judges the clock. Members may have told of a longer lease since.
    pub clock_constants: Constants,
    /// This node has or may get a vote, and has not reached the council that its fleet seems to have since its start.
    pub awaits_council: bool,
    /// This node was a voter before its restart, and the leader has not replaced that voter yet.
    pub awaits_replacement: bool,
    /// The agent has the option `--keep-vote`.
    pub keeps_vote: bool,
    /// Why this node started with a new node id.
    pub new_id: Option<NewId>,
    /// The id of the node that holds the founding claim; 0 if none is known.
    pub founding_claim: u64,
    /// The agent has not handled the end of a leave or a stop yet, so `keeps_claim` may still change.
    pub is_running: bool,
    /// This node leaves as the last one, and does not give the founding claim back.
    pub keeps_claim: bool,
    /// Why the founding claim will end the council of this node.
    pub lost_claim: Option<LostClaim>,
    /// Why this node does not found a council although an option tells it to.
    pub not_founding: Option<FoundError>,
    /// A message that says what this node waits for before it knows the founders; empty if it waits for nothing.
    pub founding_awaits: &'static str,
    /// A council that this node founds gets these constants.
    pub constants: Constants,
    /// When this node learned of its present council.
    pub council_since: Instant,
}

impl<const N: usize> Api<'_, N> {
    /// Why the leader cannot serve `task`, which is `locks` or `messages`.
    pub(super) fn old_voters(&self, task: &'static str) -> OldVoters<'_, N> {
        OldVoters { summary: self.summary(), task }
    }

    pub(super) fn summary(&self) -> Summary<'_, N> {
        Summary { node: self.node, now: self.clocks(), voting: self.voting }
    }
}

pub(super) struct Summary<'a, const N: usize> {
    node: &'a Node<N>,
    now: Now,
    voting: &'a VotingStatus,
}

impl<const N: usize> fmt::Display for Summary<'_, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Leadership { leader, valid, .. } = self.node.leader(self.now.mono, self.now.window);
        let written = match leader {
            _ if !has_council(self.node) => self.write_no_council(f),
            None => self.write_no_leader(f),
            Some(elected) if valid == Validity::No => self.write_no_lease(f, elected),
            Some(leader) => self.write_leader(f, leader, valid != Validity::Unknown),
        };
        written?;
        if let Some(member) = self.node.other_council() {
            f.write_str("; ")?;
            self.write_names(f, &mut [member].into_iter())?;
            write!(f, " is of another council. {TO_HAVE_ONE_CLUSTER}")?;
        } else if let Some(loss) = self.voting.lost_claim {
            write!(f, "; {loss}")?;
        } else if let Some(Outsider { source, barrier }) = self.node.outsider_with_leader()
            && leader.is_some()
        {
            write!(f, "; {source} may have another leader, but {}", barrier_text(barrier))?;
        }
        if let Some(members) = self.node.id_conflict() {
            f.write_str("; ")?;
            self.write_names(f, &mut members.into_iter())?;
            f.write_str(
                " have the same node id, so neither votes: kill midge on the copy, remove the file \
                 `council` from its state directory, then start it: it gets a new id, and has no vote",
            )?;
        }
        let council = self.node.council();
        let is_voter = council.record().state.configuration.contains(council.me().id);
        // If an elected node lacks a clock, `write_no_lease` says so.
        let may_vote_or_found = is_voter && council.role() != Role::Leader
            || self.voting.awaits_clock && !is_voter
            || self.node.is_founding()
            || !has_council(self.node) && !self.voting.founding_awaits.is_empty();
        let needs_clock =
            may_vote_or_found && council.lacks_clock_for(&self.now, &self.constants());
        let no_clock = self.no_clock();
        let why: &dyn fmt::Display = match &self.voting.disk {
            // The node keeps its vote, and only gives it later.
            Some(slow @ Trouble::Slow) => return write!(f, "; {slow}"),
            Some(trouble) => trouble,
            None if needs_clock => &no_clock,
            None if self.voting.awaits_replacement && !council.has_vote() => {
                &"it is not ready until the leader has replaced the voter that it was"
            }
            None => return Ok(()),
        };
        write!(f, "; this node has no vote: {why}")
    }
}

/// Says that the leader does not support `task`, and on which voters midge has to be replaced.
pub(super) struct OldVoters<'a, const N: usize> {
    summary: Summary<'a, N>,
    task: &'static str,
}

impl<const N: usize> fmt::Display for OldVoters<'_, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Summary { node, now, .. } = self.summary;
        let task = self.task;
        write!(
            f,
            "the leader does not support {task}: it is a midge-mini, or has the tag locks=no; replace it on "
        )?;
        let voters = node.voters(now.mono);
        let is_old = |address: &Address| node.lacks_locks(*address);
        self.summary.write_names(f, &mut voters.iter().map(|voter| voter.address).filter(is_old))
    }
}

impl<const N: usize> Summary<'_, N> {
    /// The constants of this node's council, or of the one that it would found.
    fn constants(&self) -> Constants {
        if self.voting.awaits_clock {
            return self.voting.clock_constants;
        }
        let stored = self.node.council().record().state.constants;
        if self.node.knows_council() { stored } else { self.voting.constants }
    }

    fn no_clock(&self) -> NoClock {
        NoClock { constants: self.constants(), window: self.now.window }
    }

    /// Writes the names of these members. A member without a name is written as its address. While the voters change,
    /// the old and the new ones can be more than [`VOTERS`] together. Then the status only has room for short names.
    fn write_names(
        &self,
        f: &mut fmt::Formatter<'_>,
        members: &mut dyn Iterator<Item = Address>,
    ) -> fmt::Result {
        let is_crowded = self.node.voters(self.now.mono).len() > VOTERS;
        let mut comma = "";
        for address in members {
            f.write_str(comma)?;
            comma = ", ";
            match self.node.member(address) {
                Some(member) if !member.name.is_empty() => {
                    let mut result = Ok(());
                    let short = short_name(member.name);
                    let name = if is_crowded { &short } else { member.name };
                    printable(name, &mut |piece| result = result.and(f.write_str(piece)));
                    result?;
                }
                _ => write!(f, "{address}")?,
            }
        }
        Ok(())
    }

    fn write_leader(
        &self,
        f: &mut fmt::Formatter<'_>,
        leader: Address,
        is_certain: bool,
    ) -> fmt::Result {
        self.write_names(f, &mut [leader].into_iter())?;
        let voters = self.node.voters(self.now.mono);
        let (all, live) = (voters.len(), count_live(&voters));
        let is_tolerant = self.node.is_fault_tolerant(self.now.mono);
        let how = if is_certain { "for certain" } else { "according to gossip" };
        write!(f, " leads {how}; voters: {all}")?;
        if live < all {
            write!(f, ", live: {live}")?;
        }
        f.write_str(if is_tolerant { "" } else { ", not fault tolerant" })?;
        if self.node.member(leader).is_some_and(|it| it.refuses_locks()) {
            let has_locks = |it: &VoterStatus| it.is_live && !self.node.lacks_locks(it.address);
            let can_transfer = voters.iter().any(has_locks);
            f.write_str(LEADER_WITHOUT_LOCKS)?;
            f.write_str(if can_transfer {
                "run: midge transfer"
            } else {
                TO_GET_VOTER_WITH_LOCKS
            })?;
        }
        let me = self.node.council().me().id;
        let is_useless = |it: &&VoterStatus| {
            it.answers && it.id != me && self.node.is_voter_useless(self.now.mono, it.id)
        };
        let mut useless = voters.iter().filter(is_useless).map(|it| it.address).peekable();
        if useless.peek().is_some() {
            f.write_str("; check the disk and the network of ")?;
            return self.write_names(f, &mut useless);
        }
        let answering = || voters.iter().filter(|it| it.answers);
        let is_cut =
            |it: &&VoterStatus| answering().any(|other| self.node.is_link_broken(it.id, other.id));
        let mut cut = answering().filter(is_cut).map(|it| it.address).peekable();
        if cut.peek().is_some() {
            f.write_str("; check the network between ")?;
        }
        self.write_names(f, &mut cut)
    }

    /// Writes why the `elected` node does not lead.
    fn write_no_lease(&self, f: &mut fmt::Formatter<'_>, elected: Address) -> fmt::Result {
        let council = self.node.council();
        if council.role() != Role::Leader {
            f.write_str("no leader: ")?;
            self.write_names(f, &mut [elected].into_iter())?;
            return f.write_str(" is elected and has no lease yet; midge status there says why");
        }
        if self.node.past().doubts_end {
            return f.write_str(DOUBT);
        }
        f.write_str("no leader: this node is elected and ")?;
        if let Some(leader) = self.node.awaited_leader(self.now.mono) {
            f.write_str(
                "waits until the leader of another council has given way, or its leases are over: ",
            )?;
            return self.write_names(f, &mut [leader].into_iter());
        }
        if let Some(at) = council.claim_starts_at(&self.now) {
            let mut awaited = self.node.awaited_members().peekable();
            if awaited.peek().is_some() {
                f.write_str(
                    "waits, for 17 s at most, until these members have asked their seeds or read the founding claim: ",
                )?;
                return self.write_names(f, &mut awaited);
            }
            let seconds = at.since(self.now.mono).as_millis() / 1_000 + 1;
            let reads_claim = self.node.end_check_since().is_some();
            let what = if reads_claim { "--bootstrap-cmd" } else { "earlier leases to expire" };
            let has_returned = self.node.inquires_since().is_some();
            let seeds =
                if has_returned { ", and until the members have asked their seeds" } else { "" };
            return write!(f, "waits for {what}, for {seconds} s at most{seeds}");
        }
        f.write_str(match council.claim(&self.now) {
            Err(NoClaim::Released) if council.rests() => "leaves, and has found no successor",
            Err(NoClaim::Released) => "transfers its leadership",
            Err(NoClaim::NoClock) => return write!(f, "{}", self.no_clock()),
            _ if council.record().state.configuration.voters().count() == 1 => "waits for its disk",
            _ => "waits for the other voters",
        })
    }

    /// Writes which voters are missing.
    fn write_no_leader(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut voters = self.node.voters(self.now.mono);
        let mut counts = self.node.voter_counts(self.now.mono);
        // Without its disk, this node asks for no votes. So it only knows which voters are live.
        if self.voting.disk.is_some() {
            voters.iter_mut().for_each(|voter| voter.answers = voter.is_live);
            counts.iter_mut().for_each(|set| set.answering = set.live);
        }
        if self.node.doubts_end(self.now.mono) {
            return f.write_str(DOUBT);
        }
        if self.node.may_have_leader(self.now.mono) {
            f.write_str("no known leader: neither the last one nor a voter confirms it. Check that this node reaches ")?;
            return self.write_names(f, &mut voters.iter().map(|voter| voter.address));
        }
        f.write_str("no leader: voters ")?;
        self.write_names(f, &mut voters.iter().map(|voter| voter.address))?;
        for (index, set) in counts.iter().enumerate() {
            let VoterCounts { voters: all, answering, .. } = set;
            // While the voters change, a leader needs a majority of the old ones and a majority of the new ones.
            let which = match (counts.len(), index) {
                (1, _) => "",
                (_, 0) => "old voters: ",
                _ => "new voters: ",
            };
            let answer = if *answering == 1 { "answers" } else { "answer" };
            write!(f, "; {which}{answering} of {all} {answer}, {} needed", set.majority())?;
        }
        let me = self.node.council().me().id;
        let is_unready = |it: &VoterStatus| it.id != me && self.node.is_member_unready(it.address);
        for voter in voters.iter().filter(|voter| !voter.answers || is_unready(voter)) {
            let VoterStatus { address, state, since, .. } = voter;
            f.write_str("; ")?;
            self.write_names(f, &mut [*address].into_iter())?;
            match state {
                None => f.write_str(" unreachable")?,
                _ if self.node.has_lost_vote(voter) => {
                    f.write_str(" started with a new node id, so it has no vote")?;
                }
                _ if voter.answers || *state == Some(State::Alive) && is_unready(voter) => {
                    f.write_str(" waits for its disk or clock")?;
                }
                Some(State::Alive) => f.write_str(" does not answer")?,
                Some(state) => {
                    let seconds = self.now.mono.since(*since).as_millis() / 1_000;
                    write!(f, " {state} {seconds} s ago")?;
                }
            }
        }
        if let Some(why) = self.voting.new_id
            && !voters.iter().any(|voter| voter.id == me)
        {
            write!(f, "; this node is not a voter: {why}")?;
        }
        if let Some(Outsider { source, barrier }) = self.node.awaited_outsider() {
            write!(f, "; {source} runs, but {}", barrier_text(barrier))?;
        }
        let is_hopeless = !has_majority(&counts) || self.node.check_recovery(self.now.mono).is_ok();
        // That voter may have other voters, of which too few are left.
        let (council, newest) = (self.node.council(), voters.iter().max_by_key(|it| it.accepted));
        if let Some(newer) =
            newest.filter(|it| it.answers && it.accepted > council.record().state.id)
            && !is_hopeless
        {
            f.write_str("; ")?;
            self.write_names(f, &mut [newer.address].into_iter())?;
            return f.write_str(" has a newer version. If this lasts, see midge status there");
        }
        f.write_str(if is_hopeless {
            ". See: midge recover --plan"
        } else if self.voting.disk.is_some() {
            ""
        } else {
            "; no leader is elected yet. If this lasts, see midge status on each voter, and check that a ping between \
             voters takes less than half a lease"
        })
    }
}
