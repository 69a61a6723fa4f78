//! One sentence for people: which node leads, or the reason why none does and what to do.

use core::fmt::{self, Display as _};

use midge::council::{Constants, EntryState, FoundError, NoLease, Now, Obstacle};
use midge::node::VoterStatus;
use midge::{Address, Instant, Leadership, Node, State, TimeWindow, Validity};

use crate::state::council_file::{NewId, Trouble};

/// What the agent knows about this node's vote and about founding. The core does not know this.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct VotingStatus {
    /// Why this node cannot write its record.
    pub(crate) disk: Option<Trouble>,
    /// This node may vote, and since its start has not written its record, or its promise is not over.
    pub(crate) awaits_disk: bool,
    /// This node may vote, and has not had the bounded clock that it needs since its start.
    pub(crate) awaits_clock: bool,
    /// This node may vote, and has not reached the council that its fleet seems to have since its start.
    pub(crate) awaits_council: bool,
    /// This node was a voter before its restart, and the leader has not replaced that voter yet.
    pub(crate) awaits_replacement: bool,
    /// Why this node started with a new node id.
    pub(crate) new_id: Option<NewId>,
    /// The agent has not handled the end of a leave or a stop yet.
    pub(crate) is_running: bool,
    /// Why this node does not found a council although an option tells it to.
    pub(crate) not_founding: Option<FoundError>,
    /// Names of `--bootstrap-members` do not resolve yet.
    pub(crate) awaits_founders: bool,
    /// The last call of the claim store has failed, or its answer was no entry.
    pub(crate) claim_fails: bool,
    /// A council that this node founds gets these constants.
    pub(crate) constants: Constants,
    /// When this node learned of its present council.
    pub(crate) council_since: Instant,
}

pub(super) fn count_live(voters: &[VoterStatus]) -> usize {
    voters.iter().filter(|voter| voter.is_live).count()
}

/// Whether the voter's address belongs to a live node with another id, which has no vote.
pub(super) fn has_lost_vote(voter: &VoterStatus) -> bool {
    !voter.is_live && matches!(voter.state, Some((State::Alive | State::Suspect, _)))
}

pub(super) struct Summary<'a, const N: usize> {
    pub(super) node: &'a Node<N>,
    pub(super) now: Now,
    pub(super) voting: &'a VotingStatus,
}

impl<const N: usize> fmt::Display for Summary<'_, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, now, voting } = self;
        let Leadership { leader, valid, .. } = node.leader(now.mono, now.window);
        let written = match leader {
            _ if !node.knows_council() => self.write_no_council(f),
            None => self.write_no_leader(f),
            Some(elected) if valid == Validity::No => self.write_no_lease(f, elected),
            Some(leader) => self.write_leader(f, leader, valid != Validity::Unknown),
        };
        written?;
        if let Some(member) = node.other_council(now.mono) {
            let name = self.name(member);
            write!(f, "; {name} follows the leader of another council; the two become one")?;
        }
        if let Some(source) = node.refused_for_key(now.mono).filter(|_| valid == Validity::No) {
            write!(
                f,
                "; {source} has no key in common with this node: compare --key-file and --seal"
            )?;
        }
        if voting.claim_fails {
            f.write_str("; the claim store fails: see the log")?;
        }
        self.write_own_trouble(f)
    }
}

impl<const N: usize> Summary<'_, N> {
    /// The name of a member, or its address if it has none.
    fn name(&self, address: Address) -> impl fmt::Display {
        fmt::from_fn(move |f| match self.node.member(address) {
            Some(member) if !member.name.is_empty() => f.write_str(member.name),
            _ => address.fmt(f),
        })
    }

    fn write_leader(
        &self,
        f: &mut fmt::Formatter<'_>,
        leader: Address,
        is_certain: bool,
    ) -> fmt::Result {
        let voters = self.node.voters(self.now.mono);
        let (all, live) = (voters.len(), count_live(&voters));
        let how = if is_certain { "for certain" } else { "according to gossip" };
        write!(f, "{} leads {how}; voters: {all}", self.name(leader))?;
        if live < all {
            write!(f, ", live: {live}")?;
        }
        if !self.node.is_fault_tolerant(self.now.mono) {
            f.write_str(", not fault tolerant")?;
        }
        for voter in voters.iter().filter(|it| it.is_live && !it.is_useful) {
            write!(f, "; {} is not ready", self.name(voter.address))?;
        }
        if self.node.member(leader).is_some_and(|it| it.refuses_locks()) {
            f.write_str("; this leader grants no locks. If you use them, start an agent with --state-dir that may vote: it takes over")?;
        }
        Ok(())
    }

    /// Writes why the `elected` node does not lead.
    fn write_no_lease(&self, f: &mut fmt::Formatter<'_>, elected: Address) -> fmt::Result {
        let (who, what): (&dyn fmt::Display, _) = match self.node.kernel().lease(&self.now) {
            Ok(_) | Err(NoLease::NotElected) => {
                (&self.name(elected), "has no lease; midge status there says why")
            }
            Err(NoLease::Transfers) => (&"this node", "transfers its leadership"),
            Err(NoLease::NotCommitted) => (&"this node", "waits for the disks of the voters"),
            Err(NoLease::NoClock) => (&"this node", "waits for its clock"),
            Err(NoLease::NotAcknowledged) => (&"this node", "waits for the other voters"),
            Err(NoLease::NoRight) => (&"this node", "waits for a reading of the claim"),
        };
        write!(f, "no leader: {who} is elected and {what}")
    }

    /// Writes which voters are missing, and what follows from that.
    fn write_no_leader(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, now, voting } = self;
        let voters = node.voters(now.mono);
        match voters.len() {
            0 => f.write_str("no leader: this node does not know the voters")?,
            all => write!(f, "no leader: voters: {all}, live: {}", count_live(&voters))?,
        }
        for voter in voters.iter().filter(|it| !it.is_live) {
            write!(f, "; {} ", self.name(voter.address))?;
            match voter.state {
                None => f.write_str("is unreachable")?,
                Some(_) if has_lost_vote(voter) => {
                    f.write_str("has a new node id, so it has no vote")?;
                }
                Some((state, since)) => {
                    write!(f, "{state} {} s ago", now.mono.since(since).as_millis() / 1_000)?;
                }
            }
        }
        if let Some(why) = voting.new_id.filter(|_| !node.record().has_vote()) {
            write!(f, "; this node is not a voter: {why}")?;
        }
        let is_live = |id| voters.iter().any(|it| it.id == id && it.is_live);
        let has_quorum = node.record().state.configuration.has_quorum(&|it| is_live(it.id));
        if node.takeover_at(now.mono).is_some() {
            f.write_str("; ")?;
            return self.write_takeover(f);
        }
        f.write_str(match node.record().state.constants.claim_lease_ms {
            _ if voters.len() == 1 && node.record().has_vote() => {
                "; this node leads when earlier leases are over"
            }
            _ if has_quorum => ". If this lasts, see midge status on each voter",
            Some(1..) => ". A node with --bootstrap-cmd takes the claim over",
            _ => ". Start the missing voters, or see: midge recover --plan",
        })
    }

    fn write_takeover(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.node.obstacle(self.now.mono), self.node.takeover_at(self.now.mono)) {
            (Some(obstacle), _) => write!(f, "this node does not take the claim: {obstacle}"),
            (None, Some(at)) => {
                let seconds = at.since(self.now.mono).as_millis().div_ceil(1_000);
                write!(
                    f,
                    "if no leader appears, this node takes the claim over in about {seconds} s"
                )
            }
            (None, None) => f.write_str("if it is gone for good, see: midge recover --plan"),
        }
    }

    fn write_no_council(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, now, voting } = self;
        f.write_str("no council: ")?;
        let claim = node.claim_entry().map(|it| it.state);
        if matches!(claim, Some(EntryState::Held | EntryState::Challenged)) {
            f.write_str("the claim names one that this node has not found; ")?;
            self.write_takeover(f)
        } else if let Some(why) = voting.not_founding {
            write!(f, "none is founded here: {why}")
        } else if let Some(obstacle) = node.obstacle(now.mono) {
            if obstacle == Obstacle::Clock || obstacle == Obstacle::Disk && voting.disk.is_some() {
                // `write_own_trouble` has the details.
                return f.write_str("this node founds none yet");
            }
            let is_own = !matches!(obstacle, Obstacle::Remembered(_) | Obstacle::OtherVersion(_));
            write!(f, "{}{obstacle}", if is_own { "this node founds none yet: " } else { "" })
        } else if voting.awaits_founders {
            f.write_str("names of --bootstrap-members do not resolve yet; see the log")
        } else if node.is_founding() {
            f.write_str("it is being founded")
        } else {
            f.write_str("none is founded yet; see: midge help council")
        }
    }

    /// Writes what keeps this node from voting.
    fn write_own_trouble(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, now, voting } = self;
        let constants =
            if node.knows_council() { *node.kernel().constants() } else { voting.constants };
        let is_needed = node.knows_council() || node.is_founding();
        let lacks_clock =
            is_needed && node.may_vote() && node.kernel().lacks_clock_for(now, &constants);
        let why: &dyn fmt::Display = match &voting.disk {
            // The node keeps its vote, and only gives it later.
            Some(slow @ Trouble::Slow) => return write!(f, "; {slow}"),
            Some(trouble) => trouble,
            None if lacks_clock => &NoClock { constants, window: now.window },
            None if node.may_vote() && node.lacks_claim_store() => {
                &"the cluster has a claim, and this node has no --bootstrap-cmd"
            }
            None if voting.awaits_replacement => {
                &"it is not ready until the leader has replaced the voter that it was"
            }
            None => return Ok(()),
        };
        write!(f, "; this node has no vote: {why}")
    }
}

/// Why a node with `--require-clockbound` cannot vote or lead now.
struct NoClock {
    constants: Constants,
    window: Option<TimeWindow>,
}

impl fmt::Display for NoClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bound_ms = |width_ns| width_ns / 2 / 1_000_000;
        match self.window {
            Some(window) => write!(
                f,
                "its clock may be off by {} ms, and a lease of {} ms allows {} ms; see: midge clock",
                bound_ms(window.width_ns()),
                self.constants.lease_ms,
                bound_ms(self.constants.widest_window_ns())
            ),
            None => f.write_str("it needs a clock with a bound; see: midge clock"),
        }
    }
}
