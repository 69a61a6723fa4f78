//! Whether this node leads right now, and the limits of its promises: rules 8 to 10 and 12 of `docs/council.md`.

use super::promise::{NO_TRUE_TIME, Promise};
use super::{Constants, Council, LeaseEnd, NOBODY, NoClaim, Now, Record, Rest, Role, Rule};
use crate::time::{Duration, Instant, TimeWindow};

impl Council {
    /// The end of this node's lease, if the node leads at the time `now`. Call this again before each action that only
    /// a leader may take.
    ///
    /// # Errors
    /// [`NoClaim`] tells why this node does not lead.
    pub fn claim(&self, now: &Now) -> Result<LeaseEnd, NoClaim> {
        let (readings, now) = (now, &self.usable(now));
        if self.role != Role::Leader {
            return Err(NoClaim::NotElected);
        }
        if self.leadership.transfer().is_some() && self.follows(Rule::ReleaseEnds) || self.rests() {
            return Err(NoClaim::Released);
        }
        if !self.has_committed_in_term() {
            return Err(NoClaim::NotCommitted);
        }
        if !self.may_vote(now) {
            return Err(NoClaim::NoClock);
        }
        let has_to_wait =
            self.leadership.lease.is_waiting(now) && self.follows(Rule::WaitForPromises);
        if has_to_wait || self.may_be_replaced(now.mono) {
            return Err(NoClaim::Waiting);
        }
        self.effective_lease_end(readings)
            .filter(|end| end.is_ahead(now))
            .ok_or(NoClaim::NotAcknowledged)
    }

    /// A [final](Rest::Final) rest lasts, even if a successor appears: another council may have a leader by then.
    pub(crate) fn set_rest(&mut self, rest: Rest) {
        if self.participation.rest != Rest::Final {
            self.participation.rest = rest;
        }
    }

    pub(crate) const fn rest(&self) -> Rest {
        self.participation.rest
    }

    /// Whether this node leaves as the last voter, and only waits in case another member can take over. Meanwhile it
    /// stays elected, but does not claim to lead: new nodes that do not reach it may found another council.
    #[must_use]
    pub fn rests(&self) -> bool {
        self.participation.rest != Rest::None && self.follows(Rule::RestAsLastVoter)
    }

    /// Whether this voter has seen no leader with a lease since its start. An elected node may still wait for earlier
    /// leases or for the founding claim, and the next restart of a voter would prolong that. A node that has given its
    /// vote up gets no heartbeats, so it waits for at most twice the longest promise.
    #[must_use]
    pub fn awaits_lease(&self, now: Instant) -> bool {
        !self.participation.has_seen_lease
            && (self.has_vote() || now < self.participation.awaits_lease_until)
    }

    /// The leader has confirmed that it had a valid lease at this instant.
    pub(crate) fn note_confirmed_lease(&mut self, at: Instant) {
        self.participation.has_seen_lease = true;
        if self.has_passive_doubt() {
            self.refute_doubt(at);
        }
    }

    /// Notes when this leader begins to lead.
    pub(super) fn note_first_lease(&mut self, now: &Now) {
        if self.leadership.first_lease_at == Instant::FAR_FUTURE && self.claim(now).is_ok() {
            self.leadership.first_lease_at = now.mono;
            self.participation.has_seen_lease = true;
            // Somebody may recover the council again from now on.
            self.participation.has_new_recovery = false;
        }
    }

    /// The time at which the leases of earlier leaders are over and this leader can claim to lead. If the leader also
    /// waits for its driver (`Node::set_checks_end`), it may lead sooner. `None` unless
    /// [`claim`](Self::claim) returns [`NoClaim::Waiting`]. Call [`handle_timeout`](Self::handle_timeout) at that time,
    /// so that the leader remembers that the wait is over. Without this call, it might wait again when its bounded
    /// clock gets a wider window.
    #[must_use]
    pub fn claim_starts_at(&self, now: &Now) -> Option<Instant> {
        let waits = self.claim(now) == Err(NoClaim::Waiting);
        let leases_end_at = self.leadership.lease.earlier_end_at(&self.usable(now));
        let checked_at = self.leadership.end_check().map_or(Instant::ZERO, |check| check.until);
        let checked_at = checked_at.max(self.awaits_clocks_until());
        let checked_at = checked_at.max(self.doubts_until().unwrap_or(Instant::ZERO));
        waits.then(|| leases_end_at.max(checked_at).max(self.attendance.news_until()))
    }

    /// Until when this elected node waits for earlier leases at least, even if a slower clock counts the time from `now`.
    pub(crate) fn least_wait_end(&self, now: &Now) -> Instant {
        let lease = &self.leadership.lease;
        let rest = lease.earlier().until.since(now.mono);
        let waits = lease.is_waiting(&self.usable(now));
        if waits { now.mono + self.record.state.constants.shortened(rest) } else { now.mono }
    }

    /// Whether this elected node lacks a lease for another reason than earlier leases, whose end it knows. A leader that
    /// transfers its leadership waits for no lease.
    pub(crate) fn has_open_wait(&self, now: &Now) -> bool {
        match self.claim(now) {
            Ok(_) | Err(NoClaim::NotElected | NoClaim::Released) => false,
            Err(NoClaim::Waiting) => {
                self.may_be_replaced(now.mono) || !self.is_acknowledged_in_time(now)
            }
            Err(NoClaim::NotCommitted | NoClaim::NoClock | NoClaim::NotAcknowledged) => true,
        }
    }

    /// Whether the last heartbeat that this node has got has shown that its sender has no lease yet.
    pub(crate) const fn has_heard_of_wait(&self) -> bool {
        self.election.is_leader_waiting
    }

    /// Grants a client lease: a client may rely on this leader for `for_ms` milliseconds, and a successor waits until
    /// this time is over. Returns the end of the leader's own lease. Returns `None` if this node does not lead, or if
    /// its own lease would end before the client lease.
    pub fn grant_client_lease(&mut self, now: &Now, for_ms: u32) -> Option<LeaseEnd> {
        let end = self.claim(now).ok()?;
        let later = self.usable(now).after_client_lease(for_ms, &self.record.state.constants);
        if !end.is_ahead(&later) {
            return None;
        }
        let true_ns = later.window.map_or(NO_TRUE_TIME, |window| window.latest_ns());
        self.promises.extend_client_lease(Promise { true_ns, until: later.mono });
        Some(end)
    }

    /// Whether this leader's lease is safe even if one kind of clock fails: either the bounded clocks or the monotonic
    /// ones may be wrong by more than their bound. `docs/council.md` has the conditions, under "Safe on either clock".
    #[must_use]
    pub fn is_safe_on_either(&self, now: &Now) -> bool {
        let me = self.settings.me.id;
        let is_bounded = |id| self.peers.get(id).is_some_and(|peer| peer.records_true_time);
        let mut voters = self.record.state.configuration.voters();
        self.remembers_true_time(now)
            && !self.ignores_window()
            && self.leadership.lease.are_earlier_over(&self.usable(now))
            && voters.all(|v| v.id == me || is_bounded(v.id))
    }

    /// Whether this node has a usable bounded clock, and has forgotten no promise that may still last on that clock.
    pub(super) fn remembers_true_time(&self, now: &Now) -> bool {
        self.usable(now).window.is_some_and(|window| self.promises.are_known(window))
    }

    /// Whether this node needs a bounded clock to vote and lead, and has no usable one.
    #[must_use]
    pub fn lacks_clock(&self, now: &Now) -> bool {
        self.lacks_clock_for(now, &self.record.state.constants)
    }

    /// Like [`lacks_clock`](Self::lacks_clock), in a council with these constants.
    #[must_use]
    pub fn lacks_clock_for(&self, now: &Now, constants: &Constants) -> bool {
        self.settings.require_clock && usable_for(now, constants).window.is_none()
    }

    /// Rule 9: the shortest lease that this node's bounded clock allows: four times the width of its window. Twice the
    /// width would be enough, but the window may grow. Returns zero if the node does not need a bounded clock. Returns
    /// `None` if it needs one and has none.
    pub(crate) fn shortest_lease_for_clock(&self, now: &Now) -> Option<Duration> {
        if !self.settings.require_clock {
            return Some(Duration::ZERO);
        }
        now.window.is_some().then(|| now.window_width().times(4))
    }

    /// Whether this node may vote and acknowledge heartbeats. A node that may not do this may not lead either.
    pub(super) fn may_vote(&self, now: &Now) -> bool {
        let abstains = self.shares_id() && self.follows(Rule::SharedIdAbstains);
        !abstains && !self.has_resumed_doubt() && !self.lacks_clock(now)
    }

    /// The clock readings `now`, without the window of true time if that is too wide for the leases of this council.
    pub(super) fn usable(&self, now: &Now) -> Now {
        usable_for(now, &self.record.state.constants)
    }

    /// Rule 9: assumes that this node has made the longest promise that is possible. Call this when the node cannot
    /// know its promises, for example after a restart.
    pub(crate) fn assume_longest_promise(&mut self, now: &Now) {
        let Record { state, voted_for, .. } = self.record.get();
        let has_voted = *voted_for != NOBODY;
        let has_state = !state.configuration.is_empty();
        let may_have_promised = has_voted || has_state || self.ended().is_some();
        if !may_have_promised || !self.follows(Rule::RestartAtMost) {
            return;
        }
        self.promises.forget(now, &self.record.state.constants);
        self.note_long_promise(now.mono, self.record.state.constants.promise());
        self.limit_promises(now);
    }

    /// The constants of this council, with one exception: after a forced recovery, another council of the same origin
    /// may have a greater `promise_ms`. If this node knows of one, it uses the greater value.
    pub(super) fn limits(&self) -> Constants {
        let constants = self.record.state.constants;
        Constants { promise_ms: constants.promise_ms.max(self.other_promise.ms), ..constants }
    }

    /// Rule 9: shortens stored promises to the longest one that this node could make now. Longer ones were stored when
    /// its clock had a wider window. Also remembers whether the leases of earlier leaders are over.
    pub(super) fn limit_promises(&mut self, now: &Now) {
        let constants = self.limits();
        self.promises.assume_in_true_time(now, &constants);
        let usable = self.usable(now);
        let longest = usable.longest_promise(&constants);
        self.promises.limit(longest);
        self.remember_old_voter(now.mono);
        self.limit_long_promise(now.mono, constants.promise());
        let longest_wait = self.with_room_for_margin(longest);
        self.election.limit_earlier_leases(longest_wait);
        self.leadership.lease.drop_expired(&usable);
        self.leadership.lease.limit(longest_wait);
        self.peers.limit_true_time(longest.true_ns);
    }
}

/// The clock readings `now`, without the window of true time if that is wider than half a lease, or begins before 1970.
fn usable_for(now: &Now, constants: &Constants) -> Now {
    let widest_ns = constants.widest_window_ns();
    let is_usable = |w: &TimeWindow| w.width_ns() <= widest_ns && w.earliest_ns() > NO_TRUE_TIME;
    Now { mono: now.mono, window: now.window.filter(is_usable) }
}
