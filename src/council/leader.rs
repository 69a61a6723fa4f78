//! Rules 8 and 10 of `docs/council.md`: the heartbeats of a leader, and how long its leadership lasts.

use super::first_release::HOLD;
use super::local::Stage;
use super::promise::{NO_TRUE_TIME, Promise};
use super::{Constants, Council, LeaseEnd, NoClaim, Now, Rule, Term, Voter};
use crate::time::{Duration, Instant};

/// While a quorum answers, a leader waits at most this long for the disks to store its first version, or a joint
/// configuration. A disk that takes longer counts as failed, and other voters may be able to do without it.
pub(crate) const LONGEST_WRITE: Duration = Duration::from_secs(120);

/// For this long after its election, a leader waits for slow disks in place of voters that have failed: for two writes
/// of 10 s.
const CATCH_UP_TIME: Duration = Duration::from_secs(21);

/// With more than three voters, it waits for no longer than this without a lease, because its heartbeats may keep a
/// quorum without the slow disks from electing another node. Among three, such a quorum would give it a lease.
const LONGEST_STALL: Duration = Duration::from_secs(10);

/// A leader whose lease is about to end does not repeat a version sooner than this.
const SHORTEST_RESEND_INTERVAL: Duration = Duration::from_millis(50);

impl Council {
    pub(super) fn send_heartbeat(&mut self, now: &Now) {
        self.note_own_leadership(now);
        self.delay_wait_for_end_check(now);
        self.peers.send_to_all();
        self.extend_lease(now);
        let pause = self.pause_between_heartbeats();
        self.leadership.note_heartbeat(now.mono, pause, &self.record.state.constants);
    }

    /// Notes what follows if this node has a lease. If it leads for certain, it has not been away.
    pub(super) fn note_own_leadership(&mut self, now: &Now) {
        let constants = &self.record.state.constants;
        match self.claim(now) {
            Ok(_) => {
                self.attendance.note_leader(now.mono, constants);
                self.settle_removal(now.mono);
            }
            Err(NoClaim::Waiting) if self.is_acknowledged_in_time(now) => {
                self.inquiry.note_waiting(now.mono);
            }
            Err(_) => {}
        }
        if self.has_committed_in_term() && !self.leadership.has_had_lease() {
            let width = self.unavoidable_width(now);
            if self.has_quorum(&|id| self.can_sustain_lease(id, width)) {
                self.leadership.note_lease();
            }
        }
    }

    /// Sends a heartbeat only to peers that lack the newest version of the replicated state, or have not acknowledged
    /// the last heartbeat that went to all peers.
    pub(super) fn repeat_heartbeat(&mut self, now: &Now) {
        let (newest, last) = (self.record.state.id, self.leadership.last_heartbeat());
        self.peers.send_to(|peer| peer.accepted != newest || peer.number < last);
        self.extend_lease(now);
    }

    /// Gives the next heartbeat a new number and a later lease end, even if it is a repetition. While this leader
    /// transfers its leadership, its heartbeats get neither (rule 12).
    fn extend_lease(&mut self, now: &Now) {
        // After a pause, a datagram or the end of a write may come before the timer that makes this leader step down.
        // It must not get a lease again, because it may have missed a forced recovery.
        if self.has_committed_in_term() && self.is_lease_lost(now) {
            return;
        }
        self.wait_for_news_if_out_of_touch(now);
        if self.awaits_news(now.mono) {
            // The other voters must not take this node for one that leads, or the next leader would not wait.
            let until = self.attendance.news_until();
            self.leadership.lease.wait_for(Promise { true_ns: NO_TRUE_TIME, until });
        }
        if self.leadership.transfer().is_none() || !self.follows(Rule::ReleaseEnds) {
            self.expire_heartbeats(now);
            let usable = self.usable(now);
            if usable.window.is_none() {
                self.peers.forget_true_time();
            }
            let (constants, rules) = (&self.record.state.constants, self.settings.rules);
            self.leadership.lease.number_heartbeat(&usable, constants, rules);
            self.record_own_promise(now);
        }
        self.leadership.set_resend(now.mono + self.resend_interval(now));
    }

    /// How soon this leader repeats a version that is not committed. If the version has a longer lease, the present
    /// lease may end before the interval of the new constants does. Voters that still write the version renew the
    /// lease only when it is repeated.
    fn resend_interval(&self, now: &Now) -> Duration {
        let interval = self.record.state.constants.resend_interval();
        let left = self.lease_end().mono.since(now.mono);
        if left < SHORTEST_RESEND_INTERVAL.times(2) {
            return interval;
        }
        interval.min(left.scale(1, 2))
    }

    /// The leader is a voter, too. So it records the promise that its heartbeats ask of all voters.
    pub(super) fn record_own_promise(&mut self, now: &Now) {
        let lease = &self.leadership.lease;
        let (leader, released) =
            ((self.settings.me.id, self.record.term), self.release_lookup(now));
        self.promises.record(leader, lease.greatest(), lease.earlier(), released);
    }

    /// Returns a function that takes the node id and the term of an earlier leader. If that leader has released its
    /// leadership, this node's promise to it lasts only until the leader's client leases end. The function returns a
    /// promise with this end. Without a release, it returns `None`.
    pub(super) fn release_lookup(
        &self,
        now: &Now,
    ) -> impl FnOnce(u64, Term) -> Option<Promise> + use<> {
        let (release, mono) = (self.record.state.release, now.mono);
        move |holder, term| {
            release.filter(|r| r.cancels(holder, term)).map(|r| r.told.counted_from(mono))
        }
    }

    /// The end of this leader's lease, as far as a quorum has acknowledged it.
    pub(super) fn lease_end(&self) -> LeaseEnd {
        // The lease has an end in true time only if a quorum records promises in true time. Then the acknowledgements
        // of all voters extend this end, even those of voters without a bounded clock. If only voters with a bounded
        // clock counted, the lease could end although a quorum still answers.
        // A leader that needs a bounded clock never relies on its monotonic clock alone.
        let is_bounded =
            self.settings.require_clock || self.has_quorum(&|id| self.records_true_time(id));
        let true_ns = self.quorum_value(|id| self.acknowledged_by(id).true_ns);
        LeaseEnd {
            true_ns: true_ns.filter(|_| is_bounded).unwrap_or(NO_TRUE_TIME),
            mono: self.quorum_value(|id| self.acknowledged_by(id).mono).unwrap_or(Instant::ZERO),
        }
    }

    pub(super) fn acknowledged_by(&self, id: u64) -> LeaseEnd {
        if id == self.settings.me.id {
            let lease = &self.leadership.lease;
            return lease.extends_to(lease.last_heartbeat()).unwrap_or(LeaseEnd::NONE);
        }
        self.peers.get(id).map_or(LeaseEnd::NONE, |peer| peer.lease_end)
    }

    /// Whether the voter `id` has recorded its newest promise in true time, and not only in monotonic time.
    fn records_true_time(&self, id: u64) -> bool {
        if id == self.settings.me.id {
            return self.acknowledged_by(id).true_ns != NO_TRUE_TIME;
        }
        self.peers.get(id).is_some_and(|peer| peer.records_true_time)
    }

    /// Whether a quorum has acknowledged a heartbeat that is less than a lease old.
    pub(super) fn is_acknowledged_in_time(&self, now: &Now) -> bool {
        self.lease_end().mono > now.mono
    }

    /// Whether this leader has had a lease, and has lost it. It may still wait for slow disks.
    pub(crate) fn is_stalled(&self, now: Instant) -> bool {
        self.leadership.has_had_lease() && self.lease_end().mono <= now
    }

    /// Whether the newest acknowledgement of this voter came early enough for a lease without gaps. `width` is that of
    /// the time window.
    pub(super) fn can_sustain_lease(&self, id: u64, width: Duration) -> bool {
        let constants = &self.record.state.constants;
        id == self.settings.me.id
            || self
                .peers
                .get(id)
                .is_some_and(|peer| peer.number != 0 && !peer.answers_late(constants, width))
    }

    /// Whether this new leader still needs voters to store its first version. It may need them after the commit, too:
    /// the quorum that has stored the version may be too distant for a lasting lease, or a voter of it may soon
    /// fail. Then it waits only if the voters that may still be writing could give it a lease. Otherwise
    /// this leader may be the distant one.
    pub(crate) fn awaits_first_writes(&self) -> bool {
        let may_be_writing = |id| {
            self.peers
                .get(id)
                .is_some_and(|it| it.accepted.term < self.record.term && !it.is_silent)
        };
        let heard_at = self.peers.iter().map(|peer| peer.heard_at).max().unwrap_or(Instant::ZERO);
        let lease = self.record.state.constants.lease();
        let still_answers =
            |id| self.peers.get(id).is_none_or(|it| it.heard_at + lease >= heard_at);
        let may_help = |id| {
            may_be_writing(id) || still_answers(id) && self.can_sustain_lease(id, Duration::ZERO)
        };
        let mut voters = self.record.state.configuration.voters();
        !self.has_committed_in_term()
            || (self.lets_voters_catch_up() || !self.leadership.has_had_lease())
                && voters.any(|voter| may_be_writing(voter.id))
                && self.has_quorum(&may_help)
    }

    /// Whether this leader may stay in its term after it has lost its lease.
    fn lets_voters_catch_up(&self) -> bool {
        let lease = &self.leadership.lease;
        let last_sent_at = lease.sent_at(lease.last_heartbeat()).unwrap_or(Instant::FAR_FUTURE);
        last_sent_at < self.catch_up_ends_at() && self.follows(Rule::AwaitSlowVoters)
    }

    fn catch_up_ends_at(&self) -> Instant {
        let elected_at = self.leadership.elected_at();
        let latest = elected_at + CATCH_UP_TIME;
        if self.record.state.configuration.voters().count() <= 3 {
            return latest;
        }
        latest.min(self.lease_end().mono.max(elected_at) + LONGEST_STALL)
    }

    /// Tells this leader which voters are out of its reach. It does not wait for their disks.
    pub(crate) fn note_silent(&mut self, is_silent: impl Fn(&Voter) -> bool) {
        self.peers.note_silent(is_silent);
    }

    /// When this leader steps down if no more heartbeats are acknowledged. This is the end of its lease in monotonic
    /// time, or a later instant in four cases:
    ///
    /// - While it [waits for disks](Self::awaits_first_writes), the leader has `change_timeout` from its election. As
    ///   long as a quorum answers, it has up to [`LONGEST_WRITE`]: the next leader would wait for the same disks again.
    ///   But once it has had a lease, it only has [`CATCH_UP_TIME`] or [`LONGEST_STALL`]. It has less time if it
    ///   [may block](Self::may_block_first_release) other voters.
    /// - After that, it still has at least the length of a lease from its election.
    /// - While its own disk lacks its newest version, it [outlasts](Self::outlasts_old_writes_until) the writes of old
    ///   voters.
    /// - While it can abandon a change of voters (rule 7), it does not step down as long as a majority of the old
    ///   voters acknowledges its heartbeats, because no other leader could abandon the change.
    ///
    /// After the end of its lease, the leader does not claim to lead, even if it has not stepped down.
    fn leadership_ends_at(&self) -> Instant {
        let elected_at = self.leadership.elected_at();
        let constants = &self.record.state.constants;
        let awaits_writes = self.awaits_first_writes();
        if awaits_writes && !self.leadership.has_had_lease() {
            // While a voter of the first release writes, it answers only as a member.
            let heard_at = |id| match self.peers.get(id) {
                None => Instant::FAR_FUTURE,
                Some(it) if it.runs_first_release && !it.is_silent => {
                    it.heard_at.max(elected_at + HOLD)
                }
                Some(it) => it.heard_at,
            };
            let answered_at = self.quorum_value(heard_at).unwrap_or(Instant::ZERO);
            let longest = elected_at + self.time_for_first_commit();
            let answered_until = (answered_at.min(longest) + constants.lease()).min(longest);
            return answered_until.max(elected_at + constants.change_timeout());
        }
        let caught_up_at = if awaits_writes { self.catch_up_ends_at() } else { Instant::ZERO };
        let earliest_end = (elected_at + constants.shortened(constants.lease())).max(caught_up_at);
        let end = self.lease_end().mono.max(earliest_end).max(self.outlasts_old_writes_until());
        if !self.may_abandon_change() {
            return end;
        }
        let old_voters = self.record.state.configuration.only_old();
        let old_end = old_voters.quorum_value(|id| self.acknowledged_by(id).mono);
        end.max(old_end.unwrap_or(Instant::ZERO))
    }

    pub(super) fn handle_leader_timeout(&mut self, now: &Now) {
        let is_transfer_over =
            self.leadership.transfer().is_some_and(|transfer| now.mono >= transfer.until);
        // A leader that may not vote steps down, so that another node can lead. For example, a node that needs a
        // bounded clock may not vote without one.
        if is_transfer_over || !self.may_vote(now) || self.is_lease_lost(now) {
            if self.is_too_distant(now) {
                // The near voters may have slower disks, so this node could win one election after another.
                self.election.delay_until(now.mono + Constants::SHORTEST_CHANGE_TIMEOUT);
            }
            if self.may_block_first_release() {
                self.leaderless_terms.note_given_way();
            }
            return self.abandon_and_step_down(now);
        }
        if self.leadership.end_check().is_some_and(|check| now.mono >= check.until) {
            self.stop_waiting_for_claim(now);
        }
        self.advance_change(now);
        if now.mono >= self.leadership.heartbeat_at() {
            self.send_heartbeat(now);
        } else if now.mono >= self.next_resend() {
            self.repeat_heartbeat(now);
        } else if now.mono >= self.next_repetition() {
            self.leadership.note_repetition();
            self.repeat_heartbeat(now);
        }
    }

    /// Whether this new leader has had no lease without gaps, because a quorum answers it too late.
    fn is_too_distant(&self, now: &Now) -> bool {
        let is_late = |id| id == self.settings.me.id || self.answers_late(now, id);
        self.has_committed_in_term()
            && !self.leadership.has_had_lease()
            && self.has_quorum(&is_late)
    }

    /// Rule 10: whether this leader has to step down because its lease is over. While `leadership_ends_at` gives the
    /// leader more time than its lease, the end in true time does not count.
    pub(super) fn is_lease_lost(&self, now: &Now) -> bool {
        let mono = self.leadership_ends_at();
        let is_ahead = |end| LeaseEnd { mono, ..end }.is_ahead(&self.usable(now));
        let is_new = now.mono < self.leadership.elected_at() + self.record.state.constants.lease();
        let has_more_time = is_new
            || self.awaits_first_writes()
            || self.may_abandon_change()
            || now.mono < self.outlasts_old_writes_until();
        now.mono >= mono || !self.effective_lease_end(now).is_some_and(is_ahead) && !has_more_time
    }

    /// When this leader sends its newest version again to the nodes that lack it. It does so until the version is
    /// committed, and during a transfer. Learners and departing voters need a version that is already committed. They
    /// get it with each heartbeat, and in between if heartbeats are far apart.
    fn next_resend(&self) -> Instant {
        let lease = &self.leadership.lease;
        match lease.sent_at(lease.last_heartbeat()) {
            _ if self.committed != self.record.state.id || self.leadership.transfer().is_some() => {
                self.leadership.resend_at()
            }
            Some(sent_at) if self.change.stage() != Stage::None => {
                sent_at + Constants::LONGEST_RESEND_INTERVAL
            }
            _ => Instant::FAR_FUTURE,
        }
    }

    /// When this leader repeats its last heartbeat, because a datagram may have been lost. It repeats a heartbeat once,
    /// and only if no quorum has acknowledged it.
    fn next_repetition(&self) -> Instant {
        let is_acknowledged = self.is_heartbeat_acknowledged(self.leadership.last_heartbeat());
        if is_acknowledged { Instant::FAR_FUTURE } else { self.leadership.repeat_at() }
    }

    /// When [`handle_leader_timeout`](Self::handle_leader_timeout) is due.
    pub(super) fn leader_timeout(&self) -> Instant {
        let is_uncommitted = self.committed != self.record.state.id;
        let repeat_at = if is_uncommitted { Instant::FAR_FUTURE } else { self.next_repetition() };
        let transfer = self.leadership.transfer();
        let transfer_ends_at = transfer.map_or(Instant::FAR_FUTURE, |transfer| transfer.until);
        self.leadership
            .heartbeat_at()
            .min(repeat_at)
            .min(self.next_resend())
            .min(transfer_ends_at)
            .min(self.leadership.end_check().map_or(Instant::FAR_FUTURE, |check| check.until))
            .min(self.change.poll_timeout())
            .min(self.leadership_ends_at())
    }
}
