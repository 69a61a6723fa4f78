//! All nodes may leave while their replacements start with empty disks. A new node that learns of the council founds
//! no other one, so it has to get the last vote. One that learns nothing founds the next council, so the last voter
//! must not lead while it waits. With a founding claim, the last node ends the council instead.

use super::ending::Ending;
use super::protocols::Protocols;
use super::voters::must_not_vote;
use crate::address::Address;
use crate::council::Rule;
use crate::member::{Member, State};
use crate::time::{Duration, Instant};

/// A member that has left goes on answering while it spreads that news. By default, it does so for this long at most.
const TIME_AFTER_LEAVE: Duration = Duration::from_secs(3);

/// Whether this node, which leaves, is the only voter, and no founding claim keeps new nodes from founding a council.
pub(super) fn is_last_without_claim<const N: usize>(
    protocols: &Protocols<N>,
    ending: Ending,
) -> bool {
    let council = &protocols.council;
    council.is_only_voter() && !council.checks_end() && ending == Ending::No
}

/// Whether the last voter leads for a live member that neither stops nor leaves. Once it rests, it does so only for one
/// that may take over.
pub(super) fn has_member_to_lead<const N: usize>(protocols: &Protocols<N>) -> bool {
    let Protocols { council, swim, .. } = protocols;
    swim.members(0).any(|(_, it)| {
        let stays = it.is_live() && !swim.condition(it.address).is_stopping();
        !it.own && stays && !(council.rests() && must_not_vote(&it))
    })
}

/// Whether this node rests, and the node at this address is not known as one that could take over. Such a node would
/// remember the council, and keep the next founder from founding another one.
pub(super) fn hides_council_from<const N: usize>(protocols: &Protocols<N>, to: Address) -> bool {
    let Protocols { council, swim, .. } = protocols;
    council.rests()
        && !swim.member(to).is_some_and(|it| it.is_live() && !must_not_vote(&it))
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
    swim.members_with_last_change().any(may_tell) && council.follows(Rule::OutlastLeavers)
}
