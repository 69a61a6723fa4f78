//! All nodes may leave while their replacements start with empty disks. A new node that learns of the council founds
//! no other one, so it has to get the last vote. With a founding claim, the last node ends the council instead.

use super::protocols::Protocols;
use super::voters::must_not_vote;
use crate::council::Rule;
use crate::member::{Member, State};
use crate::time::{Duration, Instant};

/// A member that has left goes on answering while it spreads that news. By default, it does so for this long at most.
const TIME_AFTER_LEAVE: Duration = Duration::from_secs(3);

/// Whether this node, which leaves and finds no successor, stays as the only voter. Other members that leave may still
/// tell new nodes of the council.
pub(super) fn outlasts_leavers<const N: usize>(protocols: &Protocols<N>, now: Instant) -> bool {
    let Protocols { council, swim, .. } = protocols;
    let may_tell = |(it, since): (Member<'_>, Instant)| {
        let has_just_left = it.state == State::Left && now.since(since) < TIME_AFTER_LEAVE;
        !it.own && (has_just_left || it.is_live() && !must_not_vote(&it))
    };
    council.is_only_voter()
        && !council.checks_end()
        && swim.members_with_last_change().any(may_tell)
        && council.follows(Rule::OutlastLeavers)
}
