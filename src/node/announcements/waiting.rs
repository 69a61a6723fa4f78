//! An elected node announces itself while it still waits for earlier leases, which may take minutes. It says for how
//! long, so that the other members know that it has no lease yet.

use super::Announcements;
use crate::address::Address;
use crate::council::{Announcement, PROMISE_MS_MAX, Role, Rule, Term};
use crate::node::protocols::Protocols;
use crate::time::{Duration, Instant};

/// The elected node leaves this much of its wait out. Datagrams take time, and no member should deny a lease that has
/// begun. So an ordinary election needs no such news.
const MARGIN: Duration = Duration::from_millis(500);

impl Announcements {
    /// Whether the leader of this term has said that it still waits for earlier leases.
    pub(in crate::node) fn is_leader_waiting(&self, now: Instant, term: Term) -> bool {
        term == self.latest.id.term && now < self.leader_waits_until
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
            0
        } else if council.role() == Role::Leader {
            council.least_wait_end(&protocols.clocks(now)).millis_since(now + MARGIN)
        } else {
            self.leader_waits_until.millis_since(now)
        }
    }

    /// Handles the wait that has come with an announcement; 0 = none has. Call this after the announcement itself.
    pub(in crate::node) fn handle_wait<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        from: Address,
        announcement: &Announcement,
        wait_ms: u32,
    ) {
        // Members that pass the wait back and forth would prolong it.
        let counts = self.latest.leader() == Some(from) || self.term_known_at == now;
        if counts && *announcement == self.latest {
            let sent_at = protocols.may_have_waited_since(now).unwrap_or(now);
            let wait = Duration::from_millis(wait_ms.min(PROMISE_MS_MAX).into());
            self.leader_waits_until = sent_at + wait;
        }
    }
}
