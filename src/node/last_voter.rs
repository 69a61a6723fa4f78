//! All nodes may leave while their replacements start with empty disks. A new node that learns of the council founds
//! no other one, so it has to get the last vote. One that learns nothing founds the next council, so the last voter
//! must not lead while it waits. A last node that can give the founding claim back ends the council instead.

use super::announcements::may_found;
use super::protocols::Protocols;
use super::voters::must_not_vote;
use crate::address::Address;
use crate::council::{NOBODY, Rest, Rule};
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

/// Whether this node expects no successor any more, and no details show that the node at this address may take over or
/// found a council. Any other node would remember this council, and keep the next founder from founding another one.
pub(super) fn hides_council_from<const N: usize>(protocols: &Protocols<N>, to: Address) -> bool {
    let Protocols { council, swim, .. } = protocols;
    let needs_news = |it: Member<'_>| {
        // The id of a node of the first release does not show whether it is a founder.
        let may_act = !must_not_vote(&it) || may_found(&it) || swim.runs_first_release(to);
        it.is_live() && it.id != NOBODY && may_act
    };
    council.rest() == Rest::Final
        && !swim.member(to).is_some_and(needs_news)
        && council.follows(Rule::TellOnlySuccessors)
}

/// Whether the last voter, which finds no successor, stays because other members may still tell new nodes of the
/// council. Live members may stay for good, so they count only before `live_until`.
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
    // A node may have kept the founding claim because another council has replaced this one. A founder would commit its
    // council meanwhile, instead of giving it up.
    let has_to_go = council.checks_end() || council.can_give_up_founding();
    !has_to_go
        && swim.members_with_last_change().any(may_tell)
        && council.follows(Rule::OutlastLeavers)
}
