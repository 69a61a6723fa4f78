//! Forced recovery: starts the council over if its voters cannot elect a leader any more.

use core::fmt;

use heapless::Vec;

use super::announcements::Announcements;
use super::founding::DISCOVERY_TIME;
use super::leadership::{VoterStatus, find_voters};
use super::outsiders::Outsider;
use super::protocols::{Protocols, may_be_live};
use crate::address::Address;
use crate::council::{Constants, LostCouncil, Rule, Term, Voter, Voters, majority_of};
use crate::member::State;
use crate::time::Instant;

/// The end of two messages: what to do if voters run, but have a broken disk or do not reach each other.
const WAY_OUT: &str = ". If no leader is elected, see midge status on each voter. As a last resort, stop midge at the \
                       addresses of all voters but one that works and has the greatest version, and recover the \
                       council there";

/// Why a council is not recovered. If the cause is another council,
/// [`Node::recovery_obstacle`](crate::Node::recovery_obstacle) describes it. A [`RecoveryRefusal`] also names outsiders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoverError {
    /// This node knows of no council that it can recover, or [`init`](crate::Node::init) has not been called. A council
    /// in the last generation cannot be recovered, because fencing tokens could not rise.
    Unknown,
    /// A majority of the voters answers, so they can elect a leader.
    Majority,
    /// Too few voters answer, but others may still be there. A node that started or was paused less than 5 s ago may
    /// not have found them yet.
    Suspected,
    /// The node at this address may know more of the council: recover the council there.
    Newer(Address),
}

impl fmt::Display for RecoverError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown => f.write_str(
                "this node knows of no council that it can recover. If it has just started, wait 5 s. If no other node \
                 knows one either, and the voters are gone for good, found a new cluster. With --bootstrap-cmd, remove \
                 the founding claim for that. Voters that still run would then lead beside the new cluster. It lacks \
                 the settings of `midge config set`, and its fencing tokens can be lower after a recent recovery",
            ),
            Self::Majority => write!(f, "a majority of the voters answers{WAY_OUT}"),
            Self::Suspected => write!(
                f,
                "too few voters answer, but others may still be there: wait until they have failed{WAY_OUT}"
            ),
            Self::Newer(address) => write!(
                f,
                "{address} may know more of the council, so recover it there. A midge-mini or a node with a broken \
                 disk cannot do this. In that case, if no leader is elected, stop midge there, wait until midge \
                 members shows that node as failed, and try again here"
            ),
        }
    }
}

impl core::error::Error for RecoverError {}

/// Why [`Node::recover_without`](crate::Node::recover_without) does not recover the council.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryRefusal {
    /// The voters or the members show that a recovery here is needless or unsafe.
    Council(RecoverError),
    /// This outsider knows a council, so the voters may be with it.
    Outsider(Outsider),
    /// This outsider has the node id of a voter. So it belongs to this council, whatever the operator says.
    Voter(Outsider),
}

impl From<RecoveryRefusal> for RecoverError {
    fn from(refusal: RecoveryRefusal) -> Self {
        match refusal {
            RecoveryRefusal::Council(error) => error,
            RecoveryRefusal::Outsider(_) | RecoveryRefusal::Voter(_) => Self::Suspected,
        }
    }
}

/// A council that prevents a forced recovery, because it was founded separately. Not all such councils can merge,
/// so after a recovery, both could have a leader for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryObstacle {
    /// The live member at this address leads that council.
    Leader(Address),
    /// That council has been without a leader so briefly that its voters may still elect one.
    Election,
    /// That council has greater fencing tokens, and the live member at this address belongs to it. If one of the two
    /// councils is recovered, it has to be that one.
    GreaterTokens(Address),
}

impl From<RecoveryObstacle> for RecoverError {
    fn from(obstacle: RecoveryObstacle) -> Self {
        match obstacle {
            RecoveryObstacle::Leader(_) => Self::Majority,
            RecoveryObstacle::Election => Self::Suspected,
            RecoveryObstacle::GreaterTokens(member) => Self::Newer(member),
        }
    }
}

/// How many voters of one set remain. While the voters change, there is an old and a new set, and an election needs a
/// majority of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoterCounts {
    /// All voters of the set, including lost ones.
    pub voters: usize,
    /// The voters that are alive or suspect.
    pub live: usize,
    /// The voters that answer.
    pub answering: usize,
}

impl VoterCounts {
    fn of<'a>(voters: impl Iterator<Item = &'a VoterStatus>) -> Self {
        let mut counts = Self { voters: 0, live: 0, answering: 0 };
        for seen in voters {
            counts.voters += 1;
            counts.live += usize::from(seen.is_live);
            counts.answering += usize::from(seen.answers);
        }
        counts
    }

    /// How many make a majority.
    #[must_use]
    pub const fn majority(&self) -> usize {
        majority_of(self.voters)
    }
}

/// See [`Node::voter_counts`](crate::Node::voter_counts).
pub(super) fn count_voters<const N: usize>(
    protocols: &Protocols<N>,
    announcements: &Announcements,
    voters: &[VoterStatus],
) -> Vec<VoterCounts, 2> {
    let configuration = &protocols.council.record().state.configuration;
    let has_two_sets =
        configuration.is_joint() && protocols.council.follows(Rule::RecoveryCountsBothSets);
    if !has_two_sets || !announcements.is_configuration_known(protocols) {
        return Vec::from([VoterCounts::of(voters.iter())]);
    }
    let of = |set: &Voters| {
        let is_in = |seen: &&VoterStatus| set.iter().any(|voter| voter.id == seen.id);
        VoterCounts::of(voters.iter().filter(is_in))
    };
    Vec::from([of(configuration.old_set()), of(configuration.new_set())])
}

/// Whether this node may start the council over: step 1 of "Forced recovery" in `docs/council.md`.
pub(super) fn check<const N: usize>(
    protocols: &Protocols<N>,
    announcements: &Announcements,
    now: Instant,
) -> Result<(), RecoverError> {
    let council = &protocols.council;
    if council.record().term.next_generation().is_none() {
        return Err(RecoverError::Unknown);
    }
    let mut voters = find_voters(protocols, announcements, now);
    for seen in &mut voters {
        // A voter that this node reaches only through others is not lost.
        seen.is_live |= may_be_live(&protocols.swim, &Voter { id: seen.id, address: seen.address });
    }
    if let Some(obstacle) = announcements.recovery_obstacle(protocols, now) {
        return Err(obstacle.into());
    }
    if let Some(holder) = announcements.state_holder(protocols) {
        return Err(RecoverError::Newer(holder));
    }
    // The replicated state counts as lost if this node lacks it, and finds no live member with it in time. A node that
    // knows no other live member does not wait, because its seeds may be gone for good.
    let is_alone = !protocols.swim.has_live_peers();
    let is_state_lost =
        council.awaits_state() && (is_alone || protocols.has_waited_for_councils(now));
    if voters.is_empty() && !is_state_lost {
        let member = announcements.remembering_member(protocols);
        return Err(member.map_or(RecoverError::Unknown, RecoverError::Newer));
    }
    // After a start or a pause, this node may not have found all voters yet.
    let is_new = now.since(protocols.clock.awake_since) < DISCOVERY_TIME;
    if is_new && (is_state_lost || voters.iter().any(|seen| seen.state.is_none())) {
        return Err(RecoverError::Suspected);
    }
    let own = protocols.own_address();
    // The other live voters, including those that do not answer.
    let others = voters.iter().filter(|seen| seen.is_live && seen.address != own);
    let counts = count_voters(protocols, announcements, &voters);
    let is_enough =
        |count: fn(&VoterCounts) -> usize| counts.iter().all(|of| count(of) >= of.majority());
    let accepted = council.record().state.id;
    let knows_configuration = announcements.is_configuration_known(protocols);
    // If this node is the only voter, but lacks the newest configuration, its disk is from a backup. No other node can
    // lead, so the council may be recovered here. `is_restored` is also true if there are other voters, but all of them
    // are dead. That changes nothing, because this node alone is no majority.
    let is_restored = !knows_configuration && others.clone().next().is_none();
    if is_enough(|set| set.live) && !is_restored {
        let has_leader = announcements.known_leader(protocols, now).is_some();
        // If this node has no vote, or lacks the newest configuration, it cannot tell which voters the council has. A
        // live voter can, so the operator has to try the recovery there.
        if !has_leader && (!knows_configuration || !council.has_vote()) {
            let is_alive = |seen: &&VoterStatus| seen.state == Some(State::Alive);
            let voter = others.clone().find(is_alive);
            return Err(voter.map_or(RecoverError::Suspected, |v| RecoverError::Newer(v.address)));
        }
        if !is_enough(|set| set.answering) {
            return Err(RecoverError::Suspected);
        }
        // A voter with a newer version may have a newer configuration, in which most voters are lost. So the operator
        // has to try the recovery there.
        let newer = others.clone().find(|seen| !has_leader && seen.accepted > accepted);
        return Err(newer.map_or(RecoverError::Majority, |v| RecoverError::Newer(v.address)));
    }
    // A node without a vote may have missed new constants, such as a longer promise. A live voter may know them.
    let is_outdated = !council.has_vote() && !knows_configuration;
    let newest = others.max_by_key(|seen| seen.accepted);
    match newest {
        Some(seen) if seen.accepted > accepted || !council.has_council() || is_outdated => {
            Err(RecoverError::Newer(seen.address))
        }
        _ => Ok(()),
    }
}

/// The latest term and the longest promise that other members know of.
fn told<const N: usize>(protocols: &Protocols<N>, announcements: &Announcements) -> (Term, u32) {
    let (term, told_ms) = announcements.told_of(protocols.council.record().cluster);
    // The council may have been recovered before, without this node. The new recovery has to replace that one.
    let (later_term, later_ms) =
        announcements.told_of_successor(&protocols.council).unwrap_or_default();
    (term.max(later_term), told_ms.max(later_ms))
}

/// See [`Node::constants_for_recovery`](crate::Node::constants_for_recovery).
pub(super) fn planned_constants<const N: usize>(
    protocols: &Protocols<N>,
    announcements: &Announcements,
    given: Constants,
) -> Constants {
    let council = &protocols.council;
    let chosen = council.constants_for_recovery(given);
    let announced_ms = council.current_promise_ms(&announcements.latest().lost_council());
    let (_, told_ms) = told(protocols, announcements);
    Constants { promise_ms: chosen.promise_ms.max(announced_ms).max(told_ms), ..chosen }
}

/// Starts the council over with this node as the only voter. Returns `false` in the last generation.
pub(super) fn recover<const N: usize>(
    protocols: &mut Protocols<N>,
    announcements: &Announcements,
    now: Instant,
    given: Constants,
) -> bool {
    let clocks = protocols.clocks(now);
    let random = protocols.draw_random();
    let cluster = protocols.council.record().cluster;
    let (term, told_ms) = told(protocols, announcements);
    protocols.council.remember_council(&clocks, cluster, term, told_ms);
    let constants = planned_constants(protocols, announcements, given);
    let record = protocols.council.record();
    let own = LostCouncil { cluster: record.cluster, id: record.state.id, promise_ms: 0 };
    let announced = announcements.latest().lost_council();
    let lost = LostCouncil {
        promise_ms: constants.promise_ms,
        ..if announced.id > own.id { announced } else { own }
    };
    protocols.update_least_term(now);
    protocols.council.take_constants(constants);
    protocols.council.recover(&clocks, &lost, random)
}
