//! All nodes may leave while their replacements start with empty disks. A new node that learns of the council founds
//! no other one, so it has to get the last vote. One that learns nothing founds the next council, so the last voter
//! must not lead while it waits. A last node that can give the founding claim back ends the council instead.

use super::announcements::may_found;
use super::protocols::Protocols;
use super::voters::must_not_vote;
use crate::address::Address;
use crate::council::{Rest, Rule};
use crate::member::{Member, State};
use crate::time::{Duration, Instant};

/// A member that has left goes on answering while it spreads that news. By default, it does so for this long at most.
const TIME_AFTER_LEAVE: Duration = Duration::from_secs(3);

/// How the last voter rests. `seeks_successor` = a member may still take over, so the council may go on.
pub(super) fn rest<const N: usize>(protocols: &Protocols<N>, seeks_successor: bool) -> Rest {
    let swim = &protocols.swim;
    let stays = |(_, it): (usize, Member<'_>)| {
        !it.own && it.is_live() && !swim.condition(it.address).is_stopping()
    };
    if !seeks_successor {
        Rest::Final
    } else if swim.members(0).any(stays) {
        Rest::None
    } else {
        Rest::Hopeful
    }
}

/// Whether this node expects no successor any more, and the member at this address neither takes over nor founds a
/// council. Such a member would remember this council, and keep the next founder from founding another one.
pub(super) fn hides_council_from<const N: usize>(protocols: &Protocols<N>, to: Address) -> bool {
    let Protocols { council, swim, .. } = protocols;
    // The id of a node of the first release does not show whether it is a founder.
    let is_bystander = |it: Member<'_>| {
        it.is_live() && must_not_vote(&it) && !may_found(&it) && swim.runs_later_release(to, it.id)
    };
    council.rest() == Rest::Final
        && swim.member(to).is_some_and(is_bystander)
        && council.follows(Rule::TellOnlySuccessors)
}

/// Whether the last voter, which finds no successor, stays because other members may still tell new nodes of the
/// council. Live members may stay for good, so they count only before `live_until`. A node that can read the founding
/// claim does not stay: it may have kept the claim because another council has replaced this one.
pub(super) fn outlasts_members<const N: usize>(
    protocols: &Protocols<N>,
    live_until: Instant,
    now: Instant,
) -> bool {
    let Protocols { council, swim, .. } = protocols;
    let may_tell = |(it, since): (Member<'_>, Instant)| {
        let has_just_left = it.state == State::Left && now.since(since) < TIME_AFTER_LEAVE;
        !it.own && (has_just_left || it.is_live() && now < live_until)
    };
    !council.checks_end()
        && swim.members_with_last_change().any(may_tell)
        && council.follows(Rule::OutlastLeavers)
}
