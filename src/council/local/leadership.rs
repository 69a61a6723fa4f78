//! The state of a leader: its lease, its timers, and to whom it transfers its leadership.

use crate::council::lease::Lease;
use crate::council::promise::Promise;
use crate::council::replicated::Constants;
use crate::council::term::{Term, Version};
use crate::time::{Duration, Instant};

/// A transfer that has begun (rule 12 of `docs/council.md`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Transfer {
    /// The node id of the successor: this leader asks that voter to start an election.
    pub(crate) to: u64,
    /// When this leader steps down, even if the successor has not been elected.
    pub(crate) until: Instant,
}

/// A version that a leader has proposed to check the disks before a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct DiskCheck {
    pub(crate) version: Version,
    /// The node id of the successor for which the leader waits.
    pub(crate) successor: u64,
    pub(crate) begun_at: Instant,
    /// When the transfer was last wanted.
    pub(crate) wanted_at: Instant,
    /// The check before this one has passed, but so late that a disk may have failed meanwhile.
    pub(crate) follows_late_one: bool,
}

impl DiskCheck {
    const NONE: Self = Self {
        version: Version::ZERO,
        successor: 0,
        begun_at: Instant::ZERO,
        wanted_at: Instant::ZERO,
        follows_late_one: false,
    };
}

/// What a node stores about its own leadership. While the node does not lead, these values have no meaning.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Leadership {
    pub(crate) lease: Lease,
    elected_at: Instant,
    /// When this leader proposed its newest version.
    pub(crate) proposed_at: Instant,
    /// The last version in which this leader has proposed the same state again.
    pub(crate) renewal: Version,
    /// The members of another council need an election above this term; [`Term::ZERO`] = none does.
    pub(crate) rises_above: Term,
    /// That election is for a restore, so the present token may be too low already.
    pub(crate) has_low_token: bool,
    /// Those members need this drift limit; 0 = nobody has asked since the last change for it.
    pub(crate) needed_drift_ppm: u32,
    /// The version that checks the disks before that election.
    pub(crate) check_for_rise: Version,
    /// When this leader committed its first version; [`Instant::FAR_FUTURE`] until then.
    first_commit_at: Instant,
    /// When this leader could first say that it leads; [`Instant::FAR_FUTURE`] until then.
    pub(crate) first_lease_at: Instant,
    /// Since its first commit, a quorum has acknowledged a heartbeat in time for a lease without gaps.
    has_had_lease: bool,
    /// When this leader last committed a shorter lease. If it has committed none, this is the time of its election.
    /// While a shorter lease is proposed but not committed, this is [`Instant::FAR_FUTURE`].
    lease_lowered_at: Instant,
    /// When the next heartbeat to all peers is due.
    heartbeat_at: Instant,
    /// The number of the last heartbeat to all peers.
    last_heartbeat: u64,
    /// When this leader repeats its last heartbeat, if no quorum has acknowledged that heartbeat. After the repetition,
    /// this is [`Instant::FAR_FUTURE`].
    repeat_at: Instant,
    /// When this leader sends its newest version again, if that version is not committed.
    resend_at: Instant,
    /// A *round* is a heartbeat that this leader sends to confirm its leadership for a request (rule 13 of
    /// `docs/council.md`). This instant limits how often rounds start: each round moves it further into the future.
    /// While it is too far ahead, the next round has to wait: see `next_round_at`.
    rounds_until: Instant,
    /// The last check of the voters has shown a step to take.
    pub(crate) wants_step: bool,
    /// How many changes of constants clients have made beside the leader's own work.
    pub(crate) client_changes: u8,
    /// When the last change of a client was committed; [`Instant::FAR_FUTURE`] until then.
    pub(crate) client_commit_at: Instant,
    /// This version, and all that this node has proposed since, have the same constants and the same term.
    pub(crate) constants_since: Version,
    transfer: Option<Transfer>,
    pub(crate) disk_check: DiskCheck,
    /// It counts only while `is_checking_end`. An `Option<EndCheck>` would have a byte that is not zero in
    /// `Node::EMPTY`.
    end_check: EndCheck,
    is_checking_end: bool,
}

/// An elected node does not claim to lead before its driver has checked that the council has not ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct EndCheck {
    /// The node waits for its driver until this instant at most.
    pub(crate) until: Instant,
    /// Another council may have a leader, so the wait for the longest promise begins only after the check.
    pub(crate) delays_wait: bool,
}

impl Leadership {
    pub(crate) const NONE: Self = Self {
        lease: Lease::after(Promise::NONE, Promise::NONE),
        elected_at: Instant::ZERO,
        proposed_at: Instant::ZERO,
        renewal: Version::ZERO,
        rises_above: Term::ZERO,
        has_low_token: false,
        needed_drift_ppm: 0,
        check_for_rise: Version::ZERO,
        first_commit_at: Instant::ZERO,
        first_lease_at: Instant::ZERO,
        has_had_lease: false,
        lease_lowered_at: Instant::ZERO,
        heartbeat_at: Instant::ZERO,
        last_heartbeat: 0,
        repeat_at: Instant::ZERO,
        resend_at: Instant::ZERO,
        rounds_until: Instant::ZERO,
        wants_step: false,
        client_changes: 0,
        client_commit_at: Instant::ZERO,
        constants_since: Version::ZERO,
        transfer: None,
        disk_check: DiskCheck::NONE,
        end_check: EndCheck { until: Instant::ZERO, delays_wait: false },
        is_checking_end: false,
    };

    /// Begins the leadership of a node that was just elected. The node may not claim to lead before the earlier leases
    /// are over. `own` is the greatest promise that it got itself when it led before.
    pub(crate) const fn start(&mut self, now: Instant, own: Promise, earlier_leases: Promise) {
        self.lease = Lease::after(own, earlier_leases);
        self.elected_at = now;
        (self.first_commit_at, self.first_lease_at) = (Instant::FAR_FUTURE, Instant::FAR_FUTURE);
        (self.has_had_lease, self.has_low_token) = (false, false);
        (self.rises_above, self.needed_drift_ppm) = (Term::ZERO, 0);
        self.lease_lowered_at = now;
        self.is_checking_end = false;
    }

    pub(crate) fn end_check(&self) -> Option<EndCheck> {
        self.is_checking_end.then_some(self.end_check)
    }

    pub(crate) fn set_end_check(&mut self, check: Option<EndCheck>) {
        self.is_checking_end = check.is_some();
        self.end_check = check.unwrap_or(Self::NONE.end_check);
    }

    pub(crate) const fn elected_at(&self) -> Instant {
        self.elected_at
    }

    pub(crate) const fn has_had_lease(&self) -> bool {
        self.has_had_lease
    }

    pub(crate) const fn note_lease(&mut self) {
        self.has_had_lease = true;
    }

    /// Stores that this leader sends a heartbeat to all peers, and that the next one is due after the `pause`. If no
    /// quorum acknowledges the heartbeat, its repetition is due after an eighth of a lease.
    pub(crate) fn note_heartbeat(&mut self, now: Instant, pause: Duration, constants: &Constants) {
        self.heartbeat_at = now + pause;
        self.last_heartbeat = self.lease.last_heartbeat();
        self.repeat_at = now + constants.repetition_interval();
    }

    pub(crate) const fn heartbeat_at(&self) -> Instant {
        self.heartbeat_at
    }

    pub(crate) fn send_heartbeat_by(&mut self, at: Instant) {
        self.heartbeat_at = self.heartbeat_at.min(at);
    }

    pub(crate) const fn last_heartbeat(&self) -> u64 {
        self.last_heartbeat
    }

    pub(crate) const fn repeat_at(&self) -> Instant {
        self.repeat_at
    }

    pub(crate) const fn note_repetition(&mut self) {
        self.repeat_at = Instant::FAR_FUTURE;
    }

    pub(crate) const fn resend_at(&self) -> Instant {
        self.resend_at
    }

    pub(crate) const fn set_resend(&mut self, at: Instant) {
        self.resend_at = at;
    }

    /// When a request can start the next round (rule 13). Requests can start `at_once` rounds without a wait, and one
    /// more after each `pause`.
    pub(crate) fn next_round_at(&self, now: Instant, pause: Duration, at_once: u32) -> Instant {
        now.max(self.rounds_until - pause.times(at_once - 1))
    }

    /// Schedules a round: the next heartbeat is due at the instant `at`.
    pub(crate) fn schedule_round(&mut self, at: Instant, pause: Duration) {
        self.rounds_until = at.max(self.rounds_until) + pause;
        self.heartbeat_at = at;
    }

    /// Stores that this leader proposes a version with a shorter lease. Until that version is committed, voters may
    /// still make promises of the former length.
    pub(crate) const fn note_lower_lease_proposal(&mut self) {
        self.lease_lowered_at = Instant::FAR_FUTURE;
    }

    pub(crate) fn note_commit(&mut self, now: Instant) {
        self.lease_lowered_at = self.lease_lowered_at.min(now);
        self.first_commit_at = self.first_commit_at.min(now);
        self.client_commit_at = self.client_commit_at.min(now);
    }

    pub(crate) const fn first_commit_at(&self) -> Instant {
        self.first_commit_at
    }

    pub(crate) const fn lease_lowered_at(&self) -> Instant {
        self.lease_lowered_at
    }

    pub(crate) const fn start_transfer(&mut self, transfer: Transfer) {
        self.transfer = Some(transfer);
    }

    pub(crate) const fn end_transfer(&mut self) {
        self.transfer = None;
    }

    pub(crate) const fn transfer(&self) -> Option<Transfer> {
        self.transfer
    }
}
