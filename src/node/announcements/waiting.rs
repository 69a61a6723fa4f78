//! An elected node announces itself although it may have no lease yet, and may get none for minutes. It says for how
//! long, so that the other members do not take it for a leader.

use super::other_leader::{OtherLeader, UNRELATED_TIMEOUT};
use super::{Announcements, Broadcast, SentRemarks};
use crate::address::Address;
use crate::council::{AnnouncedLeader, Announcement, Council, PROMISE_MS_MAX, Role, Rule, Term};
use crate::node::protocols::Protocols;
use crate::time::{Duration, Instant};

/// The elected node leaves this much of its wait for earlier leases out. Datagrams take time, and no member should deny
/// a lease that has begun. So an ordinary election needs no such news.
const MARGIN: Duration = Duration::from_millis(500);

/// An *open wait* has no known end. The elected node tells of this much more time, and repeats its broadcast. This time
/// outlasts the loss of a few broadcasts.
const OPEN_WAIT: Duration = Duration::from_secs(5);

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

    /// What this node knows of the leader in this announcement, and for how many more milliseconds that leader waits at
    /// least. Without that, another council could wait for ever for a node that has no lease.
    pub(super) fn leader_and_wait_ms<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
        announcement: &Announcement,
    ) -> (AnnouncedLeader, u32) {
        let council = &protocols.council;
        if *announcement != self.latest || !council.follows(Rule::TellOfWait) {
            return (AnnouncedLeader::Believed, 0);
        }
        let rest_ms = self.wait.until.millis_since(now);
        if council.role() == Role::Leader {
            let leases_end = council.least_wait_end(&protocols.clocks(now));
            return (AnnouncedLeader::Believed, rest_ms.max(leases_end.millis_since(now + MARGIN)));
        }
        (self.announced_leader(protocols, now), rest_ms)
    }

    /// What this node knows of the latest announced leader, if it is not elected itself.
    fn announced_leader<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> AnnouncedLeader {
        let council = &protocols.council;
        if OtherLeader::of(&self.latest).is_long_lost(protocols, now)
            && council.follows(Rule::TellOfLostLeader)
        {
            AnnouncedLeader::Lost
        } else if now < self.wait.missed_until && council.follows(Rule::TellOfMissedWait) {
            AnnouncedLeader::Waiting
        } else if self.has_heard_of_unrelated_council()
            && self.named_leader(protocols, now).is_none()
            && council.follows(Rule::TellOfUnconfirmedLeader)
        {
            AnnouncedLeader::Unconfirmed
        } else {
            AnnouncedLeader::Believed
        }
    }

    /// Whether this node is a voter, and knows that the announced leader waits. Members that miss the broadcasts have to
    /// hear that from it often. Otherwise they tell another council of a lease.
    pub(super) fn repeats_wait(&self, council: &Council, now: Instant) -> bool {
        now < self.wait.until && council.has_vote() && council.follows(Rule::RepeatWait)
    }

    /// Handles the wait that has come with an announcement. Call this after the announcement itself.
    pub(super) fn handle_wait<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        from: Address,
        announcement: &Announcement,
        SentRemarks { remarks, wait_ms }: SentRemarks,
    ) {
        if *announcement != self.latest {
            return;
        }
        let is_hearsay = wait_ms == 0
            && matches!(remarks.leader, AnnouncedLeader::Waiting | AnnouncedLeader::Lost);
        // Members that pass the wait back and forth would prolong it.
        if self.latest.leader() == Some(from) || self.term_known_at == now {
            let sent_at = protocols.may_have_waited_since(now).unwrap_or(now);
            self.wait.until = sent_at + Duration::from_millis(wait_ms.min(PROMISE_MS_MAX).into());
            self.wait.missed_until = Instant::ZERO;
        } else if self.latest.addresses.contains(&from) && !is_hearsay {
            let is_missed = wait_ms > 0 && now >= self.wait.until;
            self.wait.missed_until =
                if is_missed { now + UNRELATED_TIMEOUT } else { Instant::ZERO };
        }
    }
}
