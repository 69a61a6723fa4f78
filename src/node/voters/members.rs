//! Describes each member as a possible voter, from what gossip and the council know of it.

use crate::config::tag;
use crate::council::{NOBODY, PeerStatus, PossibleVoter, Role, Rule, Voter};
use crate::member::{Member, State};
use crate::node::id_conflicts::IdConflicts;
use crate::node::protocols::Protocols;
use crate::node::voter_watch::VoterWatch;
use crate::time::{Duration, Instant};
use crate::wire::crc_32c;

/// The leader replaces a voter that has not answered for this long, even if gossip says it is alive.
const VOTER_TIMEOUT: Duration = Duration::from_secs(10);

/// If this many heartbeat intervals take longer than that timeout, the leader waits that long instead.
const UNANSWERED_HEARTBEATS: u32 = 3;

/// During a change of voters, a node that is there answers at least once in this time.
const PRESENCE: Duration = Duration::from_secs(3);

/// Describes a member for `council::choice`. `since` is the time of the member's last change of state. `is_leaving`
/// says whether this node is about to leave.
pub(in crate::node) fn possible_voter<const N: usize>(
    protocols: &Protocols<N>,
    id_conflicts: &IdConflicts,
    watch: &VoterWatch,
    is_leaving: bool,
    now: Instant,
    (member, since): (Member<'_>, Instant),
) -> PossibleVoter {
    let council = &protocols.council;
    let mut possible = describe_member(protocols, id_conflicts, watch, now, (member, since));
    let is_urgent = council.is_any_voter_leaving();
    // A member that could not become a voter because it was leaving may have returned. If learners have also failed for
    // other reasons, it may be one of those, but a voter that leaves has no time to wait. A member that is not alive may
    // still return.
    let may_be_back = member.state != State::Alive
        || since > council.last_failed_learner_at()
            && (is_urgent || council.have_all_failed_learners_left());
    // A voter that the leader has just removed is still alive, and would fail as a learner.
    let would_fail = !is_urgent && protocols.swim.condition(member.address).is_leaving();
    let is_passed_over = !council.record().state.configuration.contains(member.id)
        && (would_fail || !may_be_back && council.has_failed_to_join(now, member.id));
    possible.is_suitable &= !(member.own && is_leaving || is_passed_over);
    if is_urgent && council.follows(Rule::PreferReadyLearner) {
        // A disk that is writing may have stalled. Its member is the first choice again when the write has ended.
        let is_unready = protocols.swim.condition(member.address).is_unready();
        // A member of the first release never says that it is writing, and must not gain by that.
        let least = u64::from(!protocols.swim.runs_first_release(member.address));
        possible.turn = if is_unready { 0 } else { possible.turn.max(least) };
    }
    possible
}

/// Like [`possible_voter`], while the quorum needs voters that stop. These have no time to wait until the leader has
/// forgotten a failed learner, or has waited for one failed disk after another. So the leader only tries such members
/// last, and in another order after each failure.
pub(in crate::node) fn possible_voter_at_stop<const N: usize>(
    protocols: &Protocols<N>,
    id_conflicts: &IdConflicts,
    watch: &VoterWatch,
    now: Instant,
    (member, since): (Member<'_>, Instant),
) -> PossibleVoter {
    let council = &protocols.council;
    let turn = if protocols.swim.condition(member.address).is_unready() {
        0
    } else if council.has_failed_to_join(now, member.id) {
        let seed = member.id ^ council.last_failed_learner_at().as_micros();
        1 + u64::from(crc_32c(&seed.to_le_bytes()))
    } else {
        u64::MAX
    };
    PossibleVoter { turn, ..describe_member(protocols, id_conflicts, watch, now, (member, since)) }
}

/// Describes a member, whether or not it has lately failed to become a voter.
fn describe_member<const N: usize>(
    protocols: &Protocols<N>,
    id_conflicts: &IdConflicts,
    watch: &VoterWatch,
    now: Instant,
    (member, since): (Member<'_>, Instant),
) -> PossibleVoter {
    let council = &protocols.council;
    let voter = Voter { id: member.id, address: member.address };
    let is_alive = member.state == State::Alive;
    let peer = council.peers().find(|peer| peer.voter == voter);
    let votes = council.record().state.configuration.contains(voter.id);
    let answers = if votes && !member.own {
        let heartbeats = council.record().state.constants.heartbeat().times(UNANSWERED_HEARTBEATS);
        // A voter that leaves cannot wait until the leader has missed enough answers of a failed one.
        let is_given_up = member.state == State::Failed && council.is_any_voter_leaving();
        // A voter that stops can wait for the usual timeout, but not for heartbeats that are far apart.
        let is_hurried = member.state == State::Failed
            && now.since(since) >= VOTER_TIMEOUT
            && protocols.is_any_voter_going();
        let timeout = if is_hurried { VOTER_TIMEOUT } else { VOTER_TIMEOUT.max(heartbeats) };
        !is_given_up
            && council.has_answered(now, voter.id, timeout)
            && (council.role() != Role::Leader || watch.silences.of(voter.id) < timeout)
    } else {
        (is_alive || is_present(protocols, now, &voter)) && voter.id != NOBODY
    };
    let is_stopping = protocols.swim.condition(member.address).is_stopping();
    let is_unfit = member.state == State::Left
        || id_conflicts.contains(voter.id)
        || peer.is_some_and(|peer| peer.resigns);
    PossibleVoter {
        voter,
        stable: if is_alive { now.since(since) } else { Duration::ZERO },
        zone: tag(member.tags, "zone").map_or(0, |zone| crc_32c(zone.as_bytes()).max(1)),
        is_suitable: !is_unfit && !must_not_vote(&member),
        answers: answers && (votes || !is_stopping) && !watch.is_useless(now, voter.id),
        is_stopping,
        has_locks: !protocols.swim.lacks_locks(member.address),
        has_disk: !protocols.swim.is_diskless(member.address),
        turn: council.learner_turn(now, voter.id),
    }
}

/// Whether a node answers this leader while a voter leaves, and has not left itself. Gossip may declare a distant node
/// failed again and again, but the node may be the only one that can take over.
pub(super) fn is_present<const N: usize>(
    protocols: &Protocols<N>,
    now: Instant,
    voter: &Voter,
) -> bool {
    let Protocols { council, swim, .. } = protocols;
    let has_answered = |it: PeerStatus| it.voter == *voter && now.since(it.heard_at) < PRESENCE;
    council.is_any_voter_leaving()
        && council.peers().any(has_answered)
        && swim.member(voter.address).is_some_and(|member| member.state != State::Left)
}

pub(in crate::node) fn must_not_vote(member: &Member<'_>) -> bool {
    tag(member.tags, "voter") == Some("never")
}
