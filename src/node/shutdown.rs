//! A node transfers its leadership before it stops. If it leaves for good, another member also takes over its vote.

use super::announcements::Announcements;
use super::ending::Ending;
use super::founding::DISCOVERY_TIME;
use super::id_conflicts::IdConflicts;
use super::protocols::Protocols;
use super::voter_watch::VoterWatch;
use super::voters::possible_voter;
use crate::council::{NOBODY, Role, Term, Voter};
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

/// A node without a vote leaves when the leader's last heartbeat is this long ago. Until then, the leader may be about
/// to make it a voter. The time can be short: if the node leaves too early, the leader chooses another member.
const LEARNER_WINDOW: Duration = Duration::from_secs(1);

/// How far this node has got with its shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shutdown {
    /// The node is not shutting down, or only has to tell the members that it leaves.
    None,
    /// The node leaves for good. [`TIMEOUT`] ends at this instant.
    Leaving(Instant),
    /// The node stops for a while, and stays a voter. [`TIMEOUT`] ends at this instant.
    Stopping(Instant),
    /// The process may exit.
    Done,
}

impl Shutdown {
    pub(super) fn leaving(now: Instant) -> Self {
        Self::Leaving(now + TIMEOUT)
    }

    pub(super) fn stopping(now: Instant) -> Self {
        Self::Stopping(now + TIMEOUT)
    }

    /// Goes on with the shutdown; returns whether this node still has to wait.
    pub(super) fn run<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        announcements: &Announcements,
        id_conflicts: &IdConflicts,
        ending: Ending,
        now: Instant,
    ) -> bool {
        let (until, is_leaving) = match *self {
            Self::None | Self::Done => return false,
            Self::Leaving(until) => (until, true),
            Self::Stopping(until) => (until, false),
        };
        let council = &protocols.council;
        let configuration = &council.record().state.configuration;
        let leads = council.role() == Role::Leader;
        let may_be_learner = |(.., at): (Voter, Term, Instant)| now.since(at) < LEARNER_WINDOW;
        // A node that has just restarted does not know yet which other members there are. And the leader may have made
        // it a voter in a version that this node has missed.
        let has_just_started = is_leaving
            && council.has_council()
            && !council.has_founded_alone()
            && now.since(protocols.clock.awake_since) < DISCOVERY_TIME;
        let may_have_missed_vote = has_just_started && !configuration.contains(council.me().id);
        let may_have_vote = council.has_vote()
            || council.may_still_have_vote()
            || council.last_leader().map_or(may_have_missed_vote, may_be_learner);
        // If the only voter stops for a while, it keeps its vote. No other node can lead, so it has no successor.
        let keeps_vote = !is_leaving && configuration.old_set().len() == 1;
        let begun_at = until - TIMEOUT;
        let is_replaceable = is_leaving && can_be_replaced(protocols, begun_at);
        let may_have_successor = is_replaceable
            || has_just_started
            || council.awaits_learners()
            || can_member_take_over(protocols, id_conflicts, is_leaving, begun_at, now);
        let lacks_successor = keeps_vote || !may_have_successor;
        let has_uncommitted_version = council.committed() != council.record().state.id;
        let is_needed = is_replaceable
            || is_leaving && (council.may_still_have_vote() || council.is_only_voter())
            || leads && (is_leaving || has_uncommitted_version);
        let lease = council.record().state.constants.lease();
        let extra = EXTRA_TIMEOUT.max(lease + TIMEOUT_AFTER_LEASE);
        let deadline = if is_needed { until + extra } else { until };
        let needs_successor = leads || is_leaving && may_have_vote;
        if !needs_successor || lacks_successor || now >= deadline {
            let end = match ending {
                Ending::Ended(until_given_back) => until_given_back.max(until + EXTRA_TIMEOUT),
                _ => until + extra,
            };
            if is_leaving && now < end && ending.delays_leaving(protocols, announcements) {
                return true;
            }
            if is_leaving {
                *self = Self::None;
                protocols.swim.leave(now);
            } else {
                *self = Self::Done;
            }
            return false;
        }
        // Only a leader can replace this node, and the node may be killed before a long election timeout ends. But an
        // early election could depose a leader that restarted voters have not heard yet.
        if !leads
            && protocols.has_waited_for_councils(now)
            && !announcements.names_live_leader(protocols)
        {
            if !announcements.has_heard_of_unrelated_council() {
                // The members have told this node of no council that it could have given its own up for.
                protocols.council.end_wait_for_other_council();
            }
            protocols.council.hurry_election(now);
            return true;
        }
        // Before a leader transfers its leadership, it replaces the other voters that leave. The only voter cannot
        // transfer its leadership yet: `voters.rs` first makes other members voters.
        if leads && configuration.old_set().len() > 1 && !council.is_other_voter_leaving() {
            let clocks = protocols.clocks(now);
            // If the transfer is refused, the next run tries again.
            let _ = protocols.council.transfer(&clocks, NOBODY);
        }
        true
    }
}

/// Whether another member could take over the vote or the leadership of this node, now or soon.
fn can_member_take_over<const N: usize>(
    protocols: &Protocols<N>,
    id_conflicts: &IdConflicts,
    is_leaving: bool,
    begun_at: Instant,
    now: Instant,
) -> bool {
    let mut others = protocols.swim.members_with_last_change().filter(|(member, _)| !member.own);
    others.any(|row| {
        let (member, since) = row;
        // A disk that has stalled may answer again, so what the leader has seen of the disks does not count.
        let other =
            possible_voter(protocols, id_conflicts, &VoterWatch::NONE, is_leaving, now, row);
        let may_answer_soon = match member.state {
            // The id of a new member may still be unknown. A successor that has just returned has not answered for a
            // while, and needs this node until it has the last version.
            State::Alive => member.id == NOBODY || protocols.council.may_still_have_vote(),
            State::Suspect => true,
            State::Failed | State::Left => is_leaving && may_return(&member, since, begun_at),
        };
        other.is_suitable && (other.answers || may_answer_soon)
    })
}

/// Whether this node is one of several voters, and a quorum of them is live, or may return. Such a node waits until the
/// leader has replaced it, even if the other voters are a majority without it: some of them may be about to leave, too,
/// and only the leader knows this. During a change, a majority of one set is enough: the leader may abandon the change,
/// and another voter may know that it is complete.
fn can_be_replaced<const N: usize>(protocols: &Protocols<N>, begun_at: Instant) -> bool {
    let council = &protocols.council;
    let me = council.me().id;
    let configuration = &council.record().state.configuration;
    let is_live_voter = |id| {
        let voter = configuration.voters().find(|voter| voter.id == id);
        // A new voter may not know the ids of the other voters yet.
        let row = voter.and_then(|voter| protocols.swim.member_with_last_change(voter.address));
        let is_there = |(member, since): (Member<'_>, Instant)| {
            (member.is_live() || may_return(&member, since, begun_at))
                && (member.id == id || member.id == NOBODY)
        };
        id == me || row.is_some_and(is_there)
    };
    council.has_vote()
        && configuration.voters().any(|voter| voter.id != me && is_live_voter(voter.id))
        && configuration.has_majority_of_one_set(&is_live_voter)
}

/// Whether a member has failed, at `since`, but may only be restarting or be cut off for a moment. This holds if it
/// failed shortly before the shutdown began, or after that.
fn may_return(member: &Member<'_>, since: Instant, begun_at: Instant) -> bool {
    member.state == State::Failed && begun_at.since(since) < EXTRA_TIMEOUT
}
