//! An elected node announces itself although it may have no lease yet, and may get none for minutes. It says for how
//! long, so that the other members do not take it for a leader.

use super::other_leader::{OtherLeader, UNRELATED_TIMEOUT};
use super::{Announcements, Broadcast};
use crate::address::Address;
use crate::council::{Announcement, PROMISE_MS_MAX, Role, Rule, Term};
use crate::node::protocols::Protocols;
use crate::time::{Duration, Instant};

/// The elected node leaves this much of its wait for earlier leases out. Datagrams take time, and no member should deny
/// a lease that has begun. So an ordinary election needs no such news.
const MARGIN: Duration = Duration::from_millis(500);

/// An *open wait* has no known end. The elected node tells of this much more time, and repeats its broadcast. This time
/// outlasts the loss of a few broadcasts.
const OPEN_WAIT: Duration = Duration::from_secs(5);

/// A member tells of this wait if the leader has no lease as far as it knows, and it does not know for how long. Otherwise
/// another council could wait for that leader for ever.
const UNKNOWN_WAIT_MS: u32 = 1;

#[derive(Clone, Copy, Debug)]
pub(super) struct Wait {
    /// The announced leader has no lease at least until this instant. On that node itself, only an open wait counts.
    until: Instant,
    /// Until when members may believe in an open wait of this node.
    told_until: Instant,
    /// Until when this node assumes that it misses the broadcasts, because a voter has told of a wait after `until`. It may
    /// miss the end of the wait, too.
    missed_until: Instant,
}

impl Wait {
    pub(super) const NONE: Self =
        Self { until: Instant::ZERO, told_until: Instant::ZERO, missed_until: Instant::ZERO };
}

impl Announcements {
    /// Whether this node knows that the elected node of this term has no lease.
    pub(in crate::node) fn is_leader_waiting<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
        term: Term,
    ) -> bool {
        let council = &protocols.council;
        if term == self.latest.id.term {
            now < self.wait.until
        } else {
            // An elected node announces itself only after its first commit, and after it has read the founding claim.
            council.has_heard_of_wait() && council.follows(Rule::TellOfWait)
        }
    }

    /// This node is elected, and has announced itself. It tells all members again and again while it waits, because
    /// even the wait for earlier leases can grow. It also tells them of the end of an open wait, for as long as they may
    /// still believe in that wait.
    pub(super) fn broadcast_wait<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
    ) {
        let (council, clocks) = (&protocols.council, protocols.clocks(now));
        if council.has_open_wait(&clocks) && council.follows(Rule::TellOfOpenWait) {
            let until = now + OPEN_WAIT + Broadcast::duration(protocols.swim.live_count());
            self.wait = Wait { until, told_until: until, missed_until: Instant::ZERO };
        } else if self.wait.until != Instant::ZERO {
            self.wait.until = Instant::ZERO;
            self.broadcast = Broadcast::start(now);
        }
        if now < self.wait.told_until || now + MARGIN < council.least_wait_end(&clocks) {
            self.broadcast.repeat(now);
        }
    }

    /// For how many more milliseconds the leader in this announcement waits at least.
    pub(super) fn wait_ms<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
        announcement: &Announcement,
    ) -> u32 {
        let council = &protocols.council;
        if *announcement != self.latest || !council.follows(Rule::TellOfWait) {
            return 0;
        }
        let rest_ms = self.wait.until.millis_since(now);
        if council.role() == Role::Leader {
            let leases_end = council.least_wait_end(&protocols.clocks(now));
            return rest_ms.max(leases_end.millis_since(now + MARGIN));
        }
        let is_lost = OtherLeader::of(announcement).is_long_lost(protocols, now)
            && council.follows(Rule::TellOfLostLeader);
        let is_missed = now < self.wait.missed_until && council.follows(Rule::TellOfMissedWait);
        if is_lost || is_missed { rest_ms.max(UNKNOWN_WAIT_MS) } else { rest_ms }
    }

    /// Handles the wait that has come with an announcement; 0 = none has. Call this after the announcement itself.
    pub(super) fn handle_wait<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        from: Address,
        announcement: &Announcement,
        wait_ms: u32,
    ) {
        if *announcement != self.latest {
            return;
        }
        // Members that pass the wait back and forth would prolong it.
        if self.latest.leader() == Some(from) || self.term_known_at == now {
            let sent_at = protocols.may_have_waited_since(now).unwrap_or(now);
            self.wait.until = sent_at + Duration::from_millis(wait_ms.min(PROMISE_MS_MAX).into());
            self.wait.missed_until = Instant::ZERO;
        } else if self.latest.addresses.contains(&from) && wait_ms != UNKNOWN_WAIT_MS {
            let is_missed = wait_ms > 0 && now >= self.wait.until;
            self.wait.missed_until =
                if is_missed { now + UNRELATED_TIMEOUT } else { Instant::ZERO };
        }
    }
}
