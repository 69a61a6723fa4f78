//! An agent of the first release counts promises on a clock that a time service may slew by 10% either way. So the
//! other nodes add margins while a voter may run that release. The section "Voters with slewed clocks" of
//! `docs/council.md` has the rules.

use super::promise::{HOLD_MAX, ROUNDING};
use super::{
    Announcement, Append, Council, LeaseEnd, PROMISE_MS_MAX, Promise, Release, RemainingPromise,
    Report, Rule, State, Version, Voter,
};
use crate::time::{Duration, Instant};

/// Two elections of one candidate follow each other within the longest promise and this time, even with slow disks.
const WRITING_TIME: Duration = Duration::from_secs(30);

/// A span of 1 on a fast clock lasts at least 10/11, and on a slow one at most 10/9. This margin covers both errors.
fn margin(span: Duration) -> Duration {
    span.scale(1, 4)
}

/// This margin covers a slow clock alone.
fn slow_margin(span: Duration) -> Duration {
    span.scale(1, 8)
}

/// What a node knows of the releases that the other voters run. After a restart, it adds margins for slewed clocks
/// unless it knows better, so it stores this with its [`Past`](super::Past).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Releases {
    /// A lease of a node of the first release may last. Use this for a record that the first release has written.
    First = 0,
    /// All run a later release than the first.
    Later = 1,
    /// A voter may run any release.
    Unknown = 2,
}

/// A promise that was longer than the present lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct LongPromise {
    span: Duration,
    /// By this time, it is over on each clock.
    until: Instant,
    /// By this time, each lease that rests on it is over.
    leases_until: Instant,
}

/// What a voter knows of versions that it has missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct MissedVersions {
    /// The newest version of a candidate of the first release for which this node has voted.
    of_candidate: Version,
    /// When this node last got a request for such a vote.
    asked_at: Instant,
    /// The longest promise in the announcement, if that has a newer version than this node; otherwise zero.
    promise: Duration,
}

impl MissedVersions {
    pub(super) const NONE: Self =
        Self { of_candidate: Version::ZERO, asked_at: Instant::ZERO, promise: Duration::ZERO };
}

impl LongPromise {
    pub(super) const NONE: Self =
        Self { span: Duration::ZERO, until: Instant::ZERO, leases_until: Instant::ZERO };

    /// No promise lasts longer than this `longest` one, which may have been lowered.
    fn limit(&mut self, now: Instant, longest: Duration) {
        self.span = self.span.min(longest);
        self.until = self.until.min(now + longest + margin(longest));
        self.leases_until = self.leases_until.min(now + longest + slow_margin(longest));
    }

    /// A lease of this `span` may have begun just now.
    fn note_lease(&mut self, now: Instant, span: Duration) {
        self.leases_until = self.leases_until.max(now + span + slow_margin(span));
    }

    fn span_at(self, now: Instant) -> Duration {
        if now < self.until { self.span } else { Duration::ZERO }
    }
}

impl Council {
    /// Notes which of the other voters are not known to run a later release than the first.
    pub(crate) fn note_slewed_clocks(&mut self, may_be_slewed: impl Fn(&Voter) -> bool) {
        let follows = self.follows(Rule::AllowForSlewing);
        self.peers.note_slewed_clocks(|voter| follows && may_be_slewed(voter));
    }

    /// This node may have missed the version in which the node `id` has got its vote.
    fn may_be_slewed(&self, id: u64) -> bool {
        self.peers.get(id).map_or(self.has_slewed_peer(), |peer| peer.may_be_slewed)
    }

    /// The leases of an old voter outlast its upgrade, its removal, and a new machine at its address.
    pub(super) fn remember_old_voter(&mut self, now: Instant) {
        if self.peers.iter().any(|peer| peer.runs_first_release && peer.may_be_slewed) {
            self.note_old_voter(now);
        } else if now >= self.old_voter_counts_until {
            self.old_voter_counts_until = Instant::ZERO;
        }
    }

    fn note_old_voter(&mut self, now: Instant) {
        let longest = self.record.state.constants.promise();
        self.old_voter_counts_until = now + longest + margin(longest);
    }

    pub(super) fn releases(&self) -> Releases {
        if self.old_voter_counts_until != Instant::ZERO {
            Releases::First
        } else if self.peers.iter().all(|peer| peer.runs_later_release) {
            Releases::Later
        } else {
            Releases::Unknown
        }
    }

    pub(super) fn restore_releases(&mut self, now: Instant, releases: Releases) {
        match releases {
            Releases::Unknown => {}
            Releases::Later => self.peers.note_slewed_clocks(|_| false),
            Releases::First => self.note_old_voter(now),
        }
    }

    fn has_slewed_peer(&self) -> bool {
        self.old_voter_counts_until != Instant::ZERO
            || self.peers.iter().any(|peer| peer.may_be_slewed)
    }

    /// The `promise` as this leader sends it to the node `to`. A voter refuses more than the longest promise.
    pub(super) fn promise_for(&self, to: u64, promise: RemainingPromise) -> RemainingPromise {
        if !self.may_be_slewed(to) {
            return promise;
        }
        let longest = self.record.state.constants.promise().max(promise.hold);
        RemainingPromise { hold: promise.hold.scale(10, 9).min(longest), ..promise }
    }

    /// Until when this leader relies on a voter that has acknowledged the heartbeat `number`. That is less than a lease
    /// if the longest promise leaves no room for the margin. Any voter may restart with the first release.
    pub(super) fn acknowledged_end(&self, number: u64) -> Option<LeaseEnd> {
        let (lease, constants) = (&self.leadership.lease, &self.record.state.constants);
        let mut end = lease.extends_to(number)?;
        if self.follows(Rule::AllowForSlewing) {
            let longest = constants.shortened(constants.promise().scale(9, 10));
            end.mono = end.mono.min(lease.sent_at(number)? + longest);
        }
        Some(end)
    }

    /// The rest of this leader's client leases, as its release states it.
    pub(super) fn with_margin_for_successor(&self, rest: RemainingPromise) -> RemainingPromise {
        let hold = if self.has_slewed_peer() { rest.hold + margin(rest.hold) } else { rest.hold };
        RemainingPromise { hold, ..rest }
    }

    /// A leader may still rely on a promise of this `span`, although the lease is shorter now.
    pub(super) fn note_long_promise(&mut self, now: Instant, span: Duration) {
        let long = &mut self.long_promise;
        long.span = span.max(long.span_at(now));
        long.until = long.until.max(now + span + margin(span));
        long.note_lease(now, span);
    }

    /// The margin for the longest promise on which a leader may rely now.
    fn margin_of_lease(&self, now: Instant) -> Duration {
        margin(self.record.state.constants.lease().max(self.long_promise.span_at(now)))
    }

    /// The release in this node's version, if its leader may have counted the client leases on a slewed clock.
    fn slewed_release(&self) -> Option<Release> {
        let was_slewed =
            |id| id == self.slewed_leader && self.old_voter_counts_until != Instant::ZERO;
        let is_slewed = |it: &Release| {
            it.holder != self.settings.me.id
                && (self.may_be_slewed(it.holder) || was_slewed(it.holder))
        };
        self.record.state.release.filter(is_slewed)
    }

    /// This voter has got a heartbeat of the `leader`, and has had the version `before` until then. It may never have
    /// had the version with a longer lease.
    pub(super) fn note_promise(
        &mut self,
        now: Instant,
        leader: u64,
        append: &Append,
        before: Version,
    ) {
        let State { id, constants, .. } = self.record.state;
        let (is_new, has_skipped) = (id > before, id.seq > before.seq + 1);
        let [promise, floor] = [append.promise, append.floor].map(|it| it.hold.min(HOLD_MAX));
        let is_slewed = self.may_be_slewed(leader);
        if is_slewed {
            self.slewed_leader = leader;
        }
        let longest = self.limits().promise();
        if floor > longest + longest.scale(1, 128) && self.follows(Rule::AllowForSlewing) {
            // Only a margin makes a leader wait that long. This node may never have known the old voter.
            self.note_old_voter(now);
        }
        // The floor of such a leader has no margin, and does not show how long the lease was.
        let is_unknown = is_slewed && has_skipped && floor > Duration::ZERO;
        self.long_promise.note_lease(now, if is_unknown { constants.promise() } else { floor });
        let is_long = promise > constants.lease() + ROUNDING;
        if is_long || is_new && self.slewed_release().is_some() {
            self.note_long_promise(now, promise);
        }
    }

    /// Call this before each message, with the latest announcement.
    pub(crate) fn note_announced_promise(&mut self, now: Instant, told: &Announcement) {
        let is_newer = told.cluster == self.record.cluster && told.id > self.record.state.id;
        let promise_ms = if is_newer { told.promise_ms } else { 0 };
        self.missed.promise = Duration::from_millis(promise_ms.into());
        if promise_ms != 0 {
            self.long_promise.limit(now, self.missed.promise);
        }
    }

    /// No promise lasts longer than the `longest` one of this node's version, or than the announced one.
    pub(super) fn limit_long_promise(&mut self, now: Instant, longest: Duration) {
        self.long_promise.limit(now, longest.max(self.missed.promise));
    }

    /// The longest promise in the newest version of which this node knows.
    fn known_promise(&self) -> Duration {
        let is_announced = self.missed.promise != Duration::ZERO;
        if is_announced { self.missed.promise } else { self.record.state.constants.promise() }
    }

    /// This node votes for the `candidate`, which has this `version`. If that is newer, this node may have missed a
    /// release or a longer lease, and the former leader or its clients may go on for the longest promise from now.
    pub(super) fn note_candidate(&mut self, now: Instant, candidate: u64, version: Version) {
        if version <= self.record.state.id || !self.may_be_slewed(candidate) {
            return;
        }
        // Elections that follow each other count once, or the voter would withhold its vote in each term.
        let (longest, missed) = (self.known_promise(), &mut self.missed);
        if version > missed.of_candidate || now.since(missed.asked_at) > longest + WRITING_TIME {
            self.long_promise.note_lease(now, longest);
        }
        (missed.of_candidate, missed.asked_at) = (missed.of_candidate.max(version), now);
    }

    /// Whether this voter does not send its vote yet. A `candidate` of the first release waits for the longest promise
    /// at most, and its clock may be fast. It repeats its request.
    pub(super) fn withholds_vote(&self, now: Instant, candidate: u64) -> bool {
        let shortest_wait = self.known_promise().scale(10, 11);
        self.may_be_slewed(candidate) && now + shortest_wait < self.long_promise.leases_until
    }

    /// The report of this voter to the `candidate`. One of the first release adds no margin by itself, and another
    /// voter may have made a later promise than this one. So the floor covers each promise that can still last.
    pub(super) fn report_for(&self, now: Instant, candidate: u64) -> Report {
        let mut report = self.promises.report(now);
        if !self.may_be_slewed(candidate) || self.is_founding() {
            return report;
        }
        let constants = &self.record.state.constants;
        let longest = if self.missed.of_candidate > self.record.state.id {
            // The lease may have changed. The candidate shortens this to the longest promise of its own version.
            Duration::from_millis(PROMISE_MS_MAX.into())
        } else if self.predecessor_has_released() {
            self.slewed_release()
                .map_or(Duration::ZERO, |it| it.told.hold.min(HOLD_MAX) + self.margin_of_lease(now))
        } else {
            // No voter of the quorum has heard a leader for an election timeout.
            let (lease, passed) = (constants.lease(), constants.election_timeout());
            (now + lease + margin(lease) - passed).max(self.long_promise.until).since(now)
        };
        report.floor.hold = (report.floor.hold + margin(report.floor.hold)).max(longest);
        report
    }

    /// The `longest` wait of an elected node, with room for a former leader with a slow clock.
    pub(super) fn with_room_for_margin(&self, longest: Promise) -> Promise {
        let promise = self.record.state.constants.promise();
        let room = if self.has_slewed_peer() { slow_margin(promise) } else { Duration::ZERO };
        Promise { until: longest.until + room, ..longest }
    }

    /// Makes this elected node wait longer than the reports say. A release by a later agent needs no margin.
    pub(super) fn wait_for_slewed_clocks(&mut self, now: Instant) {
        if !self.has_slewed_peer() || self.is_founding() {
            return;
        }
        let is_exact = self.predecessor_has_released() && self.slewed_release().is_none();
        let margin = if is_exact { Duration::ZERO } else { self.margin_of_lease(now) };
        let earlier = self.election.earlier_leases();
        let until = (earlier.until.max(now) + margin).max(self.long_promise.leases_until);
        self.election.add_earlier_leases(Promise { until, ..earlier });
    }
}
