//! Founding a council: by one node, by a list of nodes, or by the holder of the founding claim. See `docs/council.md`.

use core::fmt;

use heapless::Vec;

use super::announcements::Announcements;
use super::outsiders::Outsiders;
use super::protocols::{INTRODUCTION_TIME, Protocols};
use super::voters::needs_default_lease;
use crate::address::Address;
use crate::council::{Constants, NOBODY, OF_CLAIMANT, Rule, Voter, Voters, cluster_of_claimant};
use crate::limits::VOTERS;
use crate::member::Member;
use crate::rng::mix;
use crate::time::{Duration, Instant};

/// A founder that knows no other member waits this long before it founds a council. The founder may have the address of
/// a failed member of an existing cluster. Then the live members send a hello to this address, and the founder joins
/// their cluster.
pub(super) const DISCOVERY_TIME: Duration = Duration::from_secs(5);

/// The other waits of a founder are long enough for this period.
const USUAL_PERIOD: Duration = Duration::from_secs(1);

/// With a longer period, a founder waits for this many, but not longer than [`LONGEST_PROBE_WAIT`].
const PROBE_PERIODS: u32 = 5;
const LONGEST_PROBE_WAIT: Duration = Duration::from_secs(25);

/// A node that founds a council alone waits one turn for each live member with a lesser node id. So the founder with
/// the least id goes first.
const TURN: Duration = Duration::from_millis(500);
/// All turns together take this long at most. In a large cluster, each turn is shorter.
const ALL_TURNS: Duration = Duration::from_secs(30);

/// When a member with a lesser node id joins, a founder begins its wait anew. All these members together delay the
/// founder by this time at most.
const MAX_DELAY: Duration = Duration::from_secs(5);

/// An operator removes the founding claim if its holder seems lost. So a holder that can read the claim begins to found
/// a council only within this time. Then it has to read the claim again.
pub(super) const CLAIM_VALIDITY: Duration = Duration::from_secs(5);

/// Why a council cannot be founded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FoundError {
    /// This node belongs to a council, or knows of one.
    Known,
    /// The constants are out of range, or do not fit each other.
    Constants,
    /// The list of founders does not have 1, 3, 5 or 7 different addresses.
    Count,
    /// The list does not contain this node; or [`init`](crate::Node::init) has not been called.
    NotListed,
}

impl fmt::Display for FoundError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Known => "there is a council already",
            Self::Constants => {
                "a constant is out of its range, or the constants do not fit each other"
            }
            Self::Count => "the list of founders needs 1, 3, 5 or 7 different addresses",
            Self::NotListed => "this node is none of the founders",
        })
    }
}

impl core::error::Error for FoundError {}

/// The nodes that are to found a council.
#[derive(Clone, Debug)]
pub(super) enum Founders {
    None,
    /// This node alone, after the other members have had time to tell it of a council.
    Alone(Constants),
    /// This node alone, at once: it holds the founding claim. It begins no founding after this instant.
    Claimant(Constants, Instant),
    /// The nodes at these addresses. All of them have the same list.
    Listed(Vec<Address, VOTERS>, Constants),
}

impl Founders {
    pub(super) fn listed(
        list: &[Address],
        own: Address,
        constants: Constants,
    ) -> Result<Self, FoundError> {
        let listed: Vec<Address, VOTERS> = Vec::from_slice(list).map_err(|_| FoundError::Count)?;
        let repeats = |(at, address): (usize, &Address)| list[..at].contains(address);
        if list.len().is_multiple_of(2) || list.iter().enumerate().any(repeats) {
            return Err(FoundError::Count);
        }
        if !list.contains(&own) {
            return Err(FoundError::NotListed);
        }
        Ok(Self::Listed(listed, constants))
    }

    /// The age of the last reading of the claim is not known. A driver that can read the claim has to do so again.
    pub(super) fn outdate_claim(&mut self) {
        if let Self::Claimant(_, until) = self
            && *until != Instant::FAR_FUTURE
        {
            *until = Instant::ZERO;
        }
    }

    /// Does the next step of the founding. Returns whether there is still a council to found.
    pub(super) fn run<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        announcements: &mut Announcements,
        outsiders: &Outsiders,
        was_paused: bool,
        now: Instant,
    ) -> bool {
        // Whether this node has begun to found a council, and can still give it up.
        let has_begun = protocols.council.can_give_up_founding();
        let has_old_claim = matches!(self, Self::Claimant(_, until) if now > *until) && !has_begun;
        if announcements.latest().is_some()
            || protocols.council.has_council() && !has_begun
            || has_old_claim
        {
            *self = Self::None;
        }
        if matches!(self, Self::None) {
            return false;
        }
        let counted = protocols.count_seed_wait(now);
        protocols.count_hello_wait(now, counted);
        announcements.note_member_with_memory(protocols, now);
        let clocks = protocols.clocks(now);
        protocols.update_least_term(now);
        let me = protocols.council.me().id;
        let has_later_claim = matches!(self, Self::Claimant(..))
            && announcements.remembers_only_earlier_claims(protocols);
        let expects_leader = if has_later_claim {
            announcements.is_yielding(now)
        } else {
            announcements.expects_leader(protocols, now)
        };
        let has_low_term = has_begun && protocols.council.is_behind_announced();
        let may_miss_council = was_paused
            || has_begun
                && matches!(self, Self::Alone(_))
                && announcements.is_founder_cut_off(protocols)
            || protocols.swim.plain_council_source(now).is_some()
            || outsiders.awaited(&protocols.swim, now, self).is_some()
                && protocols.council.follows(Rule::AwaitOutsider);
        // If a node founded a council while it tells others that it leaves, nobody could take over its vote.
        let is_going = protocols.swim.status().leaving
            || protocols.council.is_stopping() && !protocols.council.has_council();
        let gives_way = expects_leader
            || is_going
            || announcements.has_founder_stalled(&protocols.council, now);
        if may_miss_council || gives_way || has_low_term {
            // This node gives up what it has begun. A later call begins anew.
            announcements.give_up_founding(protocols, now);
            // Only a new claim shows that a remembered council is lost. The member that remembers it may restart.
            if !matches!(self, Self::Claimant(..)) && announcements.adopt_memory(protocols, now) {
                *self = Self::None;
            }
            return !matches!(self, Self::None);
        }
        match self {
            Self::None => {}
            Self::Alone(_) | Self::Listed(..)
                if !has_begun
                    && (awaits_probes(protocols, now) || protocols.awaits_hellos(now)) => {}
            Self::Alone(constants) | Self::Claimant(constants, _) if !has_begun => {
                let constants = first_constants(protocols, *constants);
                // Each call draws a new cluster id. The council gets the id of the call that founds it.
                let mut cluster = draw_cluster(protocols);
                let claimed = cluster_of_claimant(me);
                if matches!(self, Self::Claimant(..)) && claimed != 0 {
                    cluster = claimed;
                }
                if matches!(self, Self::Claimant(..))
                    || is_fit(protocols, now, &constants)
                        && !protocols.awaits_seeds()
                        && is_next_founder(protocols, announcements, now)
                        && announcements.announce_founding(protocols, now, cluster)
                {
                    protocols.council.found(&clocks, cluster, constants);
                }
            }
            Self::Alone(_) | Self::Claimant(..) => {}
            Self::Listed(list, constants) => {
                let voters: Voters = list.iter().map(|at| find_founder(protocols, *at)).collect();
                let is_complete = voters.iter().all(|voter| voter.id != NOBODY);
                let has_waited = if protocols.swim.has_live_peers() {
                    protocols.has_waited_for_councils(now)
                } else {
                    has_waited_for_members(protocols, announcements, now)
                };
                if is_complete && has_waited && !protocols.awaits_seeds() {
                    let (hash, cluster) = (hash_list(list), draw_cluster(protocols));
                    let constants = first_constants(protocols, *constants);
                    protocols.council.found_with(&clocks, cluster, &voters, hash, constants);
                }
            }
        }
        true
    }
}

/// Whether the members of an existing cluster may not have probed this address yet. They send it no hello while they
/// believe that an earlier node is alive there.
fn awaits_probes<const N: usize>(protocols: &Protocols<N>, now: Instant) -> bool {
    let period = protocols.swim.period();
    period > USUAL_PERIOD
        && protocols.swim.uptime(now) < period.times(PROBE_PERIODS).min(LONGEST_PROBE_WAIT)
        && protocols.council.follows(Rule::AwaitProbes)
}

/// The constants of a new council, if the driver has given these.
fn first_constants<const N: usize>(protocols: &Protocols<N>, given: Constants) -> Constants {
    if needs_default_lease(&given, &protocols.swim) { given.with_default_lease() } else { given }
}

/// Whether this node could lead a council with these constants. The answer is `false` if the node requires a bounded
/// clock and has no usable one. It is also `false` while the disk still has to store a record, because the disk may be
/// broken.
pub(super) fn is_fit<const N: usize>(
    protocols: &Protocols<N>,
    now: Instant,
    constants: &Constants,
) -> bool {
    let council = &protocols.council;
    !council.lacks_clock_for(&protocols.clocks(now), constants) && council.poll_persist().is_none()
}

/// The listed founder at this address. Its id is [`NOBODY`] if no live member with a known id is there.
fn find_founder<const N: usize>(protocols: &Protocols<N>, address: Address) -> Voter {
    let member = protocols.swim.member(address).filter(Member::is_live);
    Voter { id: member.map_or(NOBODY, |member| member.id), address }
}

/// Whether it is this node's turn to found a council alone: see [`TURN`].
fn is_next_founder<const N: usize>(
    protocols: &Protocols<N>,
    announcements: &Announcements,
    now: Instant,
) -> bool {
    let me = protocols.council.me().id;
    let (mut first_met, mut last_lesser_met) = (Instant::FAR_FUTURE, Instant::ZERO);
    let (mut lesser, mut others) = (0, 0);
    for (other, since) in
        protocols.swim.members_with_last_change().filter(|(m, _)| !m.own && m.is_live())
    {
        first_met = first_met.min(since);
        others += 1;
        if other.id < me {
            last_lesser_met = last_lesser_met.max(since);
            lesser += 1;
        }
    }
    if first_met == Instant::FAR_FUTURE {
        return has_waited_for_members(protocols, announcements, now);
    }
    // If this node was paused, the members need time again to tell it of a council.
    let first_met = first_met.max(protocols.clock.awake_since);
    let turn = INTRODUCTION_TIME + TURN.min(ALL_TURNS.scale(1, others)).scale(lesser, 1);
    now.since(first_met) >= MAX_DELAY + turn || now.since(first_met.max(last_lesser_met)) >= turn
}

/// Whether a node that knows no other member has waited long enough for one. If the node has seeds, or looks for seeds,
/// it has to meet a member first. It has done so if its seeds have left without telling it of a council.
fn has_waited_for_members<const N: usize>(
    protocols: &Protocols<N>,
    announcements: &Announcements,
    now: Instant,
) -> bool {
    let swim = &protocols.swim;
    (swim.has_joined() || swim.have_seeds_left() && announcements.remembered_cluster() == 0)
        && now.since(protocols.clock.awake_since) >= DISCOVERY_TIME
}

/// Draws a cluster id: the upper half is random, the lower half is 0. The bit [`OF_CLAIMANT`] is only for founders with
/// the founding claim.
fn draw_cluster<const N: usize>(protocols: &mut Protocols<N>) -> u64 {
    let cluster = u64::from(protocols.draw_random()) << 32;
    (cluster & !OF_CLAIMANT).max(1 << 32)
}

/// A hash of the addresses that does not depend on their order.
fn hash_list(list: &[Address]) -> u32 {
    let each = list.iter().map(|address| {
        let [low, high] = address.words();
        mix(mix(low) ^ high ^ u64::from(address.port()) << 48)
    });
    each.fold(0, u64::wrapping_add) as u32
}

/// Whether this node belongs to a council, or knows the leader of one.
pub(super) fn knows_council<const N: usize>(
    protocols: &Protocols<N>,
    announcements: &Announcements,
) -> bool {
    let council = &protocols.council;
    council.has_council() || council.awaits_state() || announcements.latest().is_some()
}

/// Whether this node may found a council with these constants.
pub(super) fn check<const N: usize>(
    protocols: &Protocols<N>,
    announcements: &Announcements,
    constants: &Constants,
) -> Result<(), FoundError> {
    if knows_council(protocols, announcements) {
        Err(FoundError::Known)
    } else if constants.are_valid() {
        Ok(())
    } else {
        Err(FoundError::Constants)
    }
}
