//! A node transfers its leadership before it stops. If it leaves for good, another member also takes over its vote.

use super::announcements::Announcements;
use super::ending::Ending;
use super::founding::DISCOVERY_TIME;
use super::id_conflicts::IdConflicts;
use super::last_voter::{outlasts_members, rest};
use super::protocols::{Protocols, RESTART_TIME, is_live};
use super::quorum_check::QuorumCheck;
use super::voter_watch::VoterWatch;
use super::voters::{must_not_vote, possible_voter};
use crate::council::{Council, NEWS_TIME, NOBODY, Rest, Role, Rule, Term, Version, Voter};
use crate::member::{Member, State};
use crate::time::{Duration, Instant};

/// A node waits at most this long until others have taken over its vote and leadership. If the council still needs the
/// node, [`EXTRA_TIMEOUT`] is added.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The least extra time for a node that the council still needs. With slow disks, a change of voters can take more than
/// [`TIMEOUT`]. See *Leaving* in `docs/council.md`.
const EXTRA_TIMEOUT: Duration = Duration::from_secs(25);

/// It may take a lease until a leader is elected, or sends its next heartbeat, and so learns that a voter leaves. The
/// extra time lasts at least this much longer.
const TIMEOUT_AFTER_LEASE: Duration = Duration::from_secs(20);

/// An elected node that stops waits at most this long for the end of earlier leases. It still has to lead, and to
/// transfer its leadership, within 30 s.
const LONGEST_WAIT_TO_LEAD: Duration = Duration::from_secs(20);

/// A disk that has been busy for this long has stalled.
const STALL: Duration = Duration::from_secs(5);

/// Between two steps of the council, the leader may wait for this many writes of one learner after another.
const WRITES_A_STEP: u32 = 4;

/// A node whose vote the council still needs waits this long, unless the lease is even longer. Its replacement may
/// never succeed. The last node has as long to give the founding claim back.
const LONGEST_LEAVE: Duration = Duration::from_secs(180);

/// The same for a node that stops. It may need the rest of [`LONGEST_LEAVE`] to transfer its leadership.
const LONGEST_CHECK: Duration = Duration::from_secs(150);

/// A node without a vote leaves when the leader's last heartbeat is this long ago. Until then, the leader may be about
/// to make it a voter. The time can be short: if the node leaves too early, the leader chooses another member.
const LEARNER_WINDOW: Duration = Duration::from_secs(1);

/// The steps of the council: new terms and new versions. With slow disks, each step takes seconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    step: (Term, Version),
    stepped_at: Instant,
    /// Since when this node's disk has been writing.
    writing_since: Option<Instant>,
    /// How long the last write has taken.
    write_time: Duration,
    /// Since when a disk has been busy that the council may need.
    busy_since: Option<Instant>,
    /// Until when this node stays, because only its seeds or its store may show that the council was replaced.
    seeks_until: Instant,
}

impl Progress {
    pub(super) const NONE: Self = Self {
        step: (Term::ZERO, Version::ZERO),
        stepped_at: Instant::ZERO,
        writing_since: None,
        write_time: Duration::ZERO,
        busy_since: None,
        seeks_until: Instant::ZERO,
    };

    /// This node is asking its seeds, or reading the founding claim, in an inquiry. Afterwards, the members need time
    /// to learn what it has found.
    pub(super) fn note_seeking(&mut self, now: Instant) {
        self.seeks_until = now + NEWS_TIME;
    }

    fn observe(&mut self, council: &Council, awake_since: Instant, now: Instant) {
        let step = (council.record().term, council.record().state.id);
        if step != self.step {
            (self.step, self.stepped_at) = (step, now);
        }
        // The council is not stuck just because this process was paused.
        self.stepped_at = self.stepped_at.max(awake_since);
        if council.poll_persist().is_some() {
            self.writing_since.get_or_insert(now);
        } else if let Some(since) = self.writing_since.take() {
            self.write_time = now.since(since);
        }
    }

    /// A council that waits for a stalled disk is not stuck, because the disk may work again.
    fn note_disks(&mut self, is_busy: bool, now: Instant) {
        self.busy_since = is_busy.then(|| self.busy_since.unwrap_or(now));
        if self.busy_since.is_some_and(|since| now.since(since) >= STALL) {
            self.stepped_at = now;
        }
    }

    /// When the council counts as stuck, unless it takes another step. The disks of other nodes may be as slow as this
    /// node's own.
    fn ends_at(&self) -> Instant {
        self.stepped_at + EXTRA_TIMEOUT + self.write_time.times(WRITES_A_STEP)
    }
}

/// How far this node has got with its shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
// Otherwise, the compiler may store the variant in a `bool`, and `Node::EMPTY` would have a byte that is not zero.
#[repr(u8)]
pub(super) enum Shutdown {
    /// The node is not shutting down, or only has to tell the members that it leaves.
    None,
    /// The node leaves for good. [`TIMEOUT`] ends at this instant.
    Leaving(Instant),
    /// The node is about to stop, and stays while the quorum needs it. [`TIMEOUT`] ends at this instant.
    Checking(Instant, QuorumCheck),
    /// The node stops for a while, and stays a voter. [`TIMEOUT`] begins again, and ends at this instant.
    Stopping(Instant),
    /// The process may exit.
    Done,
}

impl Shutdown {
    pub(super) fn leaving(now: Instant) -> Self {
        Self::Leaving(now + TIMEOUT)
    }

    pub(super) fn stopping(now: Instant) -> Self {
        Self::Checking(now + TIMEOUT, QuorumCheck::new(now))
    }

    /// For how long this node has been leaving, or staying for the quorum at a stop, in however many terms.
    pub(super) fn going_for(&self, now: Instant) -> Duration {
        match *self {
            Self::Leaving(until) | Self::Checking(until, _) => now.since(until - TIMEOUT),
            Self::None | Self::Stopping(_) | Self::Done => Duration::ZERO,
        }
    }

    /// Whether this node stops, and [should add voters](super::last_resort).
    pub(super) const fn takes_last_resort(&self) -> bool {
        matches!(self, Self::Checking(_, check) if check.last_resort.is_taken())
    }

    /// See [`QuorumCheck::take_wish_to_lead`].
    pub(super) fn take_wish_to_lead(&mut self) -> bool {
        if let Self::Checking(_, check) = self { check.take_wish_to_lead() } else { false }
    }

    /// Goes on with the shutdown; returns whether this node still has to wait.
    pub(super) fn run<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        announcements: &Announcements,
        id_conflicts: &IdConflicts,
        ending: Ending,
        progress: &mut Progress,
        now: Instant,
    ) -> bool {
        let (until, is_leaving) = match *self {
            Self::None | Self::Done => return false,
            Self::Leaving(until) => (until, true),
            Self::Checking(until, _) | Self::Stopping(until) => (until, false),
        };
        let council = &protocols.council;
        progress.observe(council, protocols.clock.awake_since, now);
        if council.awaits_claim(now) && council.may_wait_for_seeds(now) {
            progress.note_seeking(now);
        }
        progress.note_disks(council.awaits_disks(now) || has_busy_disk(protocols, is_leaving), now);
        let extra =
            EXTRA_TIMEOUT.max(council.record().state.constants.lease() + TIMEOUT_AFTER_LEASE);
        let begun_at = until - TIMEOUT;
        let longest = if is_leaving { LONGEST_LEAVE } else { LONGEST_CHECK };
        let stuck_at = progress.ends_at().min(begun_at + longest);
        let while_needed = (until + extra).max(stuck_at);
        if let Self::Checking(_, check) = self {
            let has_time =
                check.last_resort.update(protocols, now, while_needed, begun_at + longest);
            // Members of the other council take no vote here, and the fleet has a leader without this node.
            let is_dispensable =
                now >= until && council.is_only_voter() && announcements.awaits_merge(protocols);
            let awaits_old_leader = now < begun_at + longest && hears_old_leader(protocols, now);
            let is_in_time =
                (now < while_needed || has_time || awaits_old_leader) && !is_dispensable;
            // A leader goes on leading meanwhile, because an election would delay the change of voters.
            if is_in_time && check.run(protocols, id_conflicts, now) {
                return true;
            }
            *self = Self::Stopping(now + TIMEOUT);
            return self.run(protocols, announcements, id_conflicts, ending, progress, now);
        }
        let departure = Departure { protocols, is_leaving, begun_at, now };
        let latest = while_needed.max(begun_at + LONGEST_LEAVE);
        let deadline = match (departure.is_needed(), is_leaving) {
            (true, true) if departure.may_strand_members() => latest,
            (true, true) => while_needed,
            (true, false) => until + extra,
            (false, _) => until,
        };
        let seeks_successor = now < deadline
            && departure.needs_successor()
            && departure.may_get_successor(id_conflicts);
        let is_last_voter = is_leaving && protocols.council.is_only_voter() && ending == Ending::No;
        let rest = if is_last_voter { rest(protocols, seeks_successor) } else { Rest::None };
        protocols.council.set_rest(rest);
        if seeks_successor {
            look_for_successor(protocols, announcements, is_leaving, begun_at, now);
            return true;
        }
        if now < until && announcements.has_just_withdrawn(now) {
            if !is_leaving && protocols.council.role() != Role::Leader {
                // The successor may be stopping, too. It must not pass the leadership back, term after term.
                let clocks = protocols.clocks(now);
                protocols.council.stop_leading(&clocks);
            }
            return true;
        }
        if now < progress.seeks_until
            && protocols.swim.has_live_peers()
            && protocols.council.follows(Rule::StayWhileSeeking)
        {
            return true;
        }
        if !is_leaving {
            *self = Self::Done;
            return false;
        }
        let end = match ending {
            Ending::Ended(until_given_back) => until_given_back.max(begun_at + LONGEST_LEAVE),
            _ if is_last_node(protocols) => latest,
            // The last node may be waiting for this one.
            _ => until + extra,
        };
        if now < end && ending.delays_leaving(protocols, announcements)
            || is_last_voter && now < until + extra && outlasts_members(protocols, until, now)
        {
            return true;
        }
        *self = Self::None;
        if protocols.council.can_give_up_founding() {
            // Members would remember the council, but nobody could take over the vote of this node any more.
            let clocks = protocols.clocks(now);
            protocols.council.leave_council(&clocks);
        }
        protocols.swim.leave(now);
        false
    }
}

/// Whether this node follows a leader of the first release. Such a leader gives a vote only to a member that has been
/// alive for 30 s, so it needs longer than [`EXTRA_TIMEOUT`].
fn hears_old_leader<const N: usize>(protocols: &Protocols<N>, now: Instant) -> bool {
    let Protocols { council, swim, .. } = protocols;
    let longest_silence = council.record().state.constants.lease() + TIMEOUT;
    council.last_leader().is_some_and(|(leader, _, heard_at)| {
        swim.runs_first_release(leader.address) && now.since(heard_at) < longest_silence
    }) && council.follows(Rule::StayForOldLeader)
}

/// Whether this node is the only voter, or may have restarted while it gave the founding claim back.
fn is_last_node<const N: usize>(protocols: &Protocols<N>) -> bool {
    let Protocols { council, swim, .. } = protocols;
    council.is_only_voter() || council.ended().is_some() && !swim.has_live_peers()
}

/// Whether a disk may be writing that the replacement of this voter needs.
fn has_busy_disk<const N: usize>(protocols: &Protocols<N>, is_leaving: bool) -> bool {
    let Protocols { council, swim, .. } = protocols;
    let leader = council.last_leader().map(|(leader, ..)| leader.address);
    let is_busy = |(_, it): (usize, Member<'_>)| {
        let is_needed = council.record().state.configuration.contains(it.id) || !must_not_vote(&it);
        // At a stop, a leader is also unready while it lacks voters that stay.
        let is_writing = swim.condition(it.address).is_unready()
            && (is_leaving || leader != Some(it.address) || has_live_spare(protocols));
        !it.own && it.is_live() && is_needed && is_writing
    };
    council.poll_persist().is_some() || swim.members(0).any(is_busy)
}

/// Whether gossip shows a member that could get a vote, and does not stop.
fn has_live_spare<const N: usize>(protocols: &Protocols<N>) -> bool {
    let Protocols { council, swim, .. } = protocols;
    swim.members(0).any(|(_, it)| {
        it.is_live()
            && !council.record().state.configuration.contains(it.id)
            && !must_not_vote(&it)
            && !swim.condition(it.address).is_stopping()
    })
}

/// Takes the next step that lets another node take over from this one.
fn look_for_successor<const N: usize>(
    protocols: &mut Protocols<N>,
    announcements: &Announcements,
    is_leaving: bool,
    begun_at: Instant,
    now: Instant,
) {
    let council = &protocols.council;
    if council.role() == Role::Leader {
        // Before a leader transfers its leadership, it replaces the other voters that leave. The only voter cannot
        // transfer its leadership yet: `voters` first makes other members voters.
        let has_other_voters = council.record().state.configuration.old_set().len() > 1;
        let clocks = protocols.clocks(now);
        let leads_first =
            !is_leaving && council.has_to_lead_first(&clocks, begun_at + LONGEST_WAIT_TO_LEAD);
        // Beside slow old voters, `voters` chooses an only voter. A transfer would only cost them more writes.
        let changes_voters = council.is_other_voter_leaving()
            || council.awaits_own_replacement()
            || is_leaving && council.has_only_slow_voters(now);
        if has_other_voters && !changes_voters && !leads_first {
            let council = &mut protocols.council;
            // If the transfer is refused, the next run tries again.
            if !is_leaving {
                // A node that only stops has already checked the disks of the voters.
                let _ = council.make_last_transfer(&clocks);
            } else if let Ok(Some(to)) = council.prepare_transfer(&clocks, NOBODY, false) {
                let _ = council.transfer(&clocks, to);
            }
        }
    } else if protocols.has_waited_for_councils(now) && !announcements.names_live_leader(protocols)
    {
        // Only a leader can replace this node, and the node may be killed before a long election timeout ends. An
        // election before the members have named their leader could depose one that restarted voters have not heard.
        if !announcements.has_heard_of_unrelated_council() {
            // The members have told this node of no council that it could have given its own up for.
            protocols.council.end_wait_for_other_council();
        }
        protocols.council.hurry_election(now);
    }
}

/// What a node knows when it decides whether to wait for a successor.
struct Departure<'a, const N: usize> {
    protocols: &'a Protocols<N>,
    /// The node leaves for good. Otherwise it only stops.
    is_leaving: bool,
    /// When the shutdown began.
    begun_at: Instant,
    now: Instant,
}

impl<const N: usize> Departure<'_, N> {
    /// Whether this node leads, leaves with what may be a vote, or may be the only one with the version that replaces
    /// it.
    fn needs_successor(&self) -> bool {
        let council = &self.protocols.council;
        let may_be_learner = |(.., at): (Voter, Term, Instant)| self.now.since(at) < LEARNER_WINDOW;
        // The leader may have made this node a voter in a version that the node has missed.
        let may_have_missed_vote = self.leaves_after_restart()
            && !council.record().state.configuration.contains(council.me().id);
        let may_have_vote = council.has_vote()
            || council.last_leader().map_or(may_have_missed_vote, may_be_learner);
        council.role() == Role::Leader
            || council.may_still_have_vote()
            || self.is_leaving && may_have_vote
    }

    /// Whether another node may still take over, or waits for the news of its removal.
    fn may_get_successor(&self, id_conflicts: &IdConflicts) -> bool {
        let council = &self.protocols.council;
        if !self.is_leaving && council.has_uncommitted_change() {
            // Only this leader can abandon its change of voters. After a restart, it might need the new voters for
            // good.
            return true;
        }
        // If the only voter stops for a while, it keeps its vote. No other node can lead, so it has no successor.
        let voters = council.record().state.configuration.old_set();
        let keeps_vote = !self.is_leaving && voters.iter().all(|voter| voter.id == council.me().id);
        !keeps_vote
            && (self.can_be_replaced()
                || self.leaves_after_restart()
                || self.awaits_learner()
                || self.awaits_own_removal()
                || self.is_leaving
                    && council.tells_removed_voters(&|it| is_live(&self.protocols.swim, it))
                || self.can_member_take_over(id_conflicts))
    }

    /// Whether this leader waits for learners. The only voter gives up when all of them have left.
    fn awaits_learner(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let has_left = |it: &Voter| swim.has_member_left(it.address);
        council.awaits_learners() && !(council.is_only_voter() && council.learners().all(has_left))
    }

    /// Whether this node leaves, and a voter may still lack the version without it. That voter may leave, too, and can
    /// end the council only with this version.
    fn awaits_own_removal(&self) -> bool {
        let council = &self.protocols.council;
        let may_answer = |voter| self.may_answer(voter) == Some(true);
        self.is_leaving
            && council.may_still_have_vote()
            && council.record().state.configuration.voters().any(may_answer)
            && council.follows(Rule::CommitOwnRemoval)
    }

    /// Whether the council may have no leader if this node does not wait. Such a node gets extra time.
    fn is_needed(&self) -> bool {
        let council = &self.protocols.council;
        let leads = council.role() == Role::Leader;
        if council.may_still_have_vote() {
            true
        } else if self.is_leaving {
            leads || council.is_only_voter() || self.can_be_replaced()
        } else {
            // A change may have used up the first seconds. The leader still transfers its leadership after it.
            leads && council.committed() != council.record().state.id
                || council.can_transfer(&self.protocols.clocks(self.now))
        }
    }

    /// Whether members may remain that need the vote of this node. Then it waits for as long as it may, whatever delays
    /// its replacement.
    fn may_strand_members(&self) -> bool {
        let council = &self.protocols.council;
        council.follows(Rule::OutlastOutage) && (!council.is_only_voter() || self.expects_member())
    }

    /// Whether a member that may vote stays, is restarting, or may only be cut off.
    fn expects_member(&self) -> bool {
        let swim = &self.protocols.swim;
        swim.members_with_last_change().any(|(it, since)| {
            let condition = swim.condition(it.address);
            let is_expected = !it.own && (!condition.is_stopping() || condition.keeps_record());
            is_expected && (it.is_live() || self.may_return(&it, since)) && !must_not_vote(&it)
        })
    }

    /// Whether this node leaves so soon after a restart that it does not know yet which other members there are. A seed
    /// that it has not found since then may be restarting, too, and the driver may still look for seeds.
    fn leaves_after_restart(&self) -> bool {
        let Protocols { council, clock, swim, .. } = self.protocols;
        let misses_seed =
            swim.is_seeking() || swim.seeds().iter().any(|seed| swim.member(*seed).is_none());
        self.is_leaving
            && council.has_council()
            && !council.has_founded_alone()
            && (self.now.since(clock.awake_since) < DISCOVERY_TIME
                || misses_seed && self.is_recent(clock.awake_since))
    }

    /// Whether another member could take over the vote or the leadership of this node, now or soon.
    fn can_member_take_over(&self, id_conflicts: &IdConflicts) -> bool {
        let Self { protocols, is_leaving, now, .. } = *self;
        let mut others =
            protocols.swim.members_with_last_change().filter(|(member, _)| !member.own);
        others.any(|row| {
            let (member, since) = row;
            // A disk that has stalled may answer again, so what the leader has seen of the disks does not count.
            let other =
                possible_voter(protocols, id_conflicts, &VoterWatch::NONE, is_leaving, now, row);
            let may_answer_soon = match member.state {
                // The id of a new member may still be unknown. A successor that has just returned has not answered for
                // a while, and needs this node until it has the last version.
                State::Alive if member.id == NOBODY || protocols.council.may_still_have_vote() => {
                    true
                }
                // A member that stops is expected to return.
                State::Alive => is_leaving && other.is_stopping,
                State::Suspect => true,
                State::Failed | State::Left => is_leaving && self.may_return(&member, since),
            };
            other.is_suitable && (other.answers || may_answer_soon)
        })
    }

    /// Whether this node leaves as one of several voters, and a quorum of them is live, or may return. Such a node
    /// waits until the leader has replaced it, even if the other voters are a majority without it: some of them may be
    /// about to leave, too, and only the leader knows this. During a change, a majority of one set is enough: the
    /// leader may abandon the change, and another voter may know that it is complete.
    fn can_be_replaced(&self) -> bool {
        let Protocols { council, clock, .. } = self.protocols;
        let me = council.me().id;
        let configuration = &council.record().state.configuration;
        let is_live_voter = |id| {
            let voter = configuration.voters().find(|voter| voter.id == id);
            let may_answer = voter.and_then(|voter| self.may_answer(voter));
            // If this node has not found a voter since its own restart, that voter may be restarting, too.
            id == me || may_answer.unwrap_or(self.is_recent(clock.awake_since))
        };
        self.is_leaving
            && council.has_vote()
            && configuration.voters().any(|voter| voter.id != me && is_live_voter(voter.id))
            && configuration.has_majority_of_one_set(&is_live_voter)
    }

    /// Whether this voter is live, or may return. `None` if this node knows no member at its address.
    fn may_answer(&self, voter: &Voter) -> Option<bool> {
        let (member, since) = self.protocols.swim.member_with_last_change(voter.address)?;
        // A new voter may not know the ids of the other voters yet.
        let is_voter = member.id == voter.id || member.id == NOBODY;
        Some(is_voter && (member.is_live() || self.may_return(&member, since)))
    }

    /// Whether a member has failed, at `since`, but may only be restarting or be cut off for a moment.
    fn may_return(&self, member: &Member<'_>, since: Instant) -> bool {
        member.state == State::Failed && self.is_recent(since)
    }

    /// Whether this instant was shortly before the shutdown began, or after that.
    fn is_recent(&self, at: Instant) -> bool {
        self.begun_at.since(at) < RESTART_TIME
    }
}
