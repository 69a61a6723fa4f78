//! Rules 5, 6 and 8 to 10 of `docs/council.md`: heartbeats, their acknowledgements, and commits. `follows(rule)` is
//! false only in tests that turn `rule` off.

use super::lease::later;
use super::local::{Answer, Peer};
use super::old_race::OldRace;
use super::promise::{NO_TRUE_TIME, Promise, ROUNDING};
use super::{
    Ack, Append, Body, Council, DISK_STALL, Message, Now, RemainingPromise, Role, Rule, State,
};
use crate::time::{Duration, Instant};

impl Council {
    /// Changes the replicated state, and sends the new version to the voters.
    pub(super) fn propose(&mut self, now: &Now, change: &dyn Fn(&mut State)) {
        let next = self.next_version();
        let (me, peers, before) = (self.settings.me, &self.peers, self.record.state.constants);
        self.record.change(|record| {
            change(&mut record.state);
            // The addresses of voters may have changed since the last version.
            let configuration = &mut record.state.configuration;
            configuration.relocate(&me);
            peers.iter().for_each(|peer| configuration.relocate(&peer.voter));
            record.state.id = next;
        });
        if self.record.state.constants != before
            || self.leadership.constants_since.term != next.term
        {
            self.leadership.constants_since = next;
        }
        self.leadership.proposed_at = now.mono;
        self.forget_slow_members();
        self.update_peers();
        self.send_heartbeat(now);
        self.advance_commit(now);
    }

    /// The heartbeat for the peer `to`. It carries two promises (rule 8), with their values at the time `now`.
    fn append_for(&self, now: &Now, to: u64) -> Append {
        let newest = self.record.state.id;
        let lacks_newest = self.peers.get(to).is_none_or(|peer| peer.accepted != newest);
        let (lease, transfer) = (&self.leadership.lease, self.leadership.transfer());
        // During a transfer, the heartbeat asks for a promise only until the leader's client leases end (rule 8).
        let promise = match transfer {
            Some(_) => self.remaining_client_lease(now),
            None => lease.greatest().remaining(now.mono),
        };
        let carry =
            |rule, promise| if self.follows(rule) { promise } else { RemainingPromise::NONE };
        let mut floor = lease.earlier().remaining(now.mono);
        if self.is_checking_end() || self.doubt.is_open() {
            // The other voters must not take this node for one that leads. They would close their inquiry, and neither
            // they nor the next leader would finish a reading of the claim.
            floor.hold = floor.hold.max(Duration::from_millis(1));
        }
        Append {
            number: lease.last_heartbeat(),
            id: newest,
            committed: self.committed,
            promise: carry(Rule::CarryPromise, self.promise_for(to, promise)),
            floor: carry(Rule::CarryFloor, self.promise_for(to, floor)),
            stand: transfer.is_some_and(|transfer| transfer.to == to),
            state: lacks_newest.then(|| self.record.state.clone()),
        }
    }

    /// Rules 5, 8 and 9: handles a heartbeat of a leader.
    pub(super) fn receive_append(&mut self, now: &Now, message: &Message, append: &Append) {
        self.old_race = OldRace::NONE;
        if message.term < self.record.term {
            return self.reply(message, self.record.term, Answer::Refusal);
        }
        if message.term > self.record.term {
            self.enter_term(now, message.term);
        }
        let (had_vote, before) = (self.has_vote(), self.record.state.id);
        let is_new = append.state.as_ref().is_some_and(|s| self.accept_state(message.cluster, s));
        self.note_promise(now.mono, message.from.id, append, before);
        if self.record.state.id >= append.committed {
            self.committed = self.committed.max(append.committed);
            self.note_committed_constants();
        }
        if self.has_stopped_waiting(message, append) {
            // The leader no longer waits for earlier leases. These include the leases of a council that this one has
            // replaced by a forced recovery. So this node need not remember how long those could last.
            self.forget_other_promise();
        }
        if is_new && !append.stand && self.has_release_of(message) {
            self.let_successor_go_first(now);
        }
        if is_new {
            if before.term != self.record.state.id.term {
                self.attendance.note_first_version(now.mono);
            }
            let is_handover = append.stand
                && self.has_release_of(message)
                && self.has_stopped_waiting(message, append)
                && self.follows(Rule::HandoverShowsLeader);
            self.attendance.note_version(now.mono, is_handover, &self.record.state.constants);
        }
        self.follow(now, message.from, append);
        if self.has_stopped_waiting(message, append) {
            self.note_leading(now);
            if !had_vote {
                // An earlier leader has handed this doubt on, and the present one has none.
                self.take_doubted_end();
            }
        } else if self.committed.term == message.term {
            if !had_vote && self.has_vote() && self.follows(Rule::ResumeInquiry) {
                self.inquiry.resume(now.mono);
            }
            self.inquiry.note_waiting(now.mono);
        }
        self.record_promise(now, message, append, is_new);
        let has_stalled = self.participation.unsaved_for >= DISK_STALL;
        let declines = if self.record.state.configuration.contains(self.settings.me.id) {
            has_stalled && self.participation.is_leaving && self.durable_version().is_none()
        } else {
            has_stalled || !self.may_vote(now)
        };
        if declines {
            self.reply(message, message.term, Answer::Decline);
        }
        let has_newest = self.record.state.id == append.id;
        if append.stand && has_newest && self.has_release_of(message) && self.may_vote(now) {
            self.start_transferred_election(now);
        }
    }

    /// Whether the sender of this heartbeat has committed a version in its term, and waits for no earlier lease.
    fn has_stopped_waiting(&self, message: &Message, append: &Append) -> bool {
        self.committed.term == message.term && append.floor.hold == Duration::ZERO
    }

    /// Whether this is a heartbeat of the present term or a later one, which no leader can have sent.
    pub(super) fn is_impossible_append(&self, message: &Message) -> bool {
        let Body::Append(append) = &message.body else { return false };
        let is_second_leader = self.role == Role::Leader && message.term == self.record.term;
        is_second_leader || message.term >= self.record.term && !is_possible(message, append)
    }

    /// Rule 5: stores a version that is newer than this node's own. Returns `false` if it is not newer.
    fn accept_state(&mut self, cluster: u64, state: &State) -> bool {
        if state.id <= self.record.state.id && self.follows(Rule::AcceptNewer) {
            return false;
        }
        let me = self.settings.me.id;
        if state.configuration.contains(me) && !self.record.state.configuration.contains(me) {
            // Without a vote, this node has left elections to the voters. Now they may need it.
            self.election.set_earliest(Instant::ZERO);
        }
        self.record.change(|record| {
            record.cluster = cluster;
            record.state = state.clone();
        });
        self.founds_alone = false;
        self.recovers_from = None;
        self.participation.is_replaced = false;
        self.participation.has_removed_itself = false;
        self.update_peers();
        state.configuration.voters().for_each(|voter| self.peers.relocate(voter));
        true
    }

    /// Rules 8 and 9: stores the promise of a heartbeat, and acknowledges the heartbeat. Does neither if this node may
    /// not make the promise. `is_new` = the heartbeat has brought a new version.
    fn record_promise(&mut self, now: &Now, message: &Message, append: &Append, is_new: bool) {
        let promise_ms = self.record.state.constants.promise_ms;
        if !fits_in_monotonic_time(append.promise, promise_ms) || !self.may_vote(now) {
            // An earlier acknowledgement may still wait for the disk. It would name the newest version, but the promise
            // that came with this version is not stored.
            self.replies.drop_acknowledgement(message.from.id);
            return;
        }
        let mut promise = append.promise.counted_from(now.mono);
        let usable = self.usable(now);
        if !fits_in_true_time(&usable, append.promise, promise_ms) {
            promise.true_ns = NO_TRUE_TIME;
        }
        let bounded = self.remembers_true_time(&usable) && promise.true_ns != NO_TRUE_TIME;
        let mut earlier = append.floor.counted_from(now.mono);
        if !self.follows(Rule::KeepFloor) {
            self.promises.drop_promises();
            earlier = Promise::NONE;
        }
        let released = self.release_lookup(now);
        self.promises.record((message.from.id, message.term), promise, earlier, released);
        if self.has_stopped_waiting(message, append) && self.follows(Rule::ReleaseAfterRestart) {
            self.promises.note_holder(now.mono, earlier);
        }
        // A heartbeat with a new version is acknowledged when that version is on disk. An additional `early`
        // acknowledgement, with the old version, would gain little, because most disks are fast.
        let early = !is_new && self.would_assume_after_restart(&usable, append.promise, bounded);
        self.reply(message, message.term, Answer::Ack { number: append.number, bounded, early });
    }

    /// Rule 9: whether a restart would make this node assume the promise, whichever version it finds on its disk.
    /// `bounded` = the promise counts in true time, too.
    fn would_assume_after_restart(
        &self,
        now: &Now,
        promise: RemainingPromise,
        bounded: bool,
    ) -> bool {
        let least_ms = self.record.least_promise_ms();
        fits_in_monotonic_time(promise, least_ms)
            && (!bounded || fits_in_true_time(now, promise, least_ms))
            || !self.follows(Rule::DurableBound)
    }

    /// Handles an acknowledgement. By rule 10, it counts only for the heartbeat and the term that it names.
    pub(super) fn receive_ack(&mut self, now: &Now, message: &Message, ack: &Ack) {
        if message.term > self.record.term {
            return self.receive_higher_term(now, message);
        }
        let lease = &self.leadership.lease;
        let is_of_term = message.term == self.record.term || !self.follows(Rule::AckOfTerm);
        let was_sent = (1..=lease.last_heartbeat()).contains(&ack.number);
        if self.role == Role::Leader && is_of_term && ack.number == 0 && ack.resigns {
            return self.receive_decline(now, message.from.id);
        }
        if self.role != Role::Leader || !is_of_term || !was_sent {
            return;
        }
        let number =
            if self.follows(Rule::AckOfNumber) { ack.number } else { lease.last_heartbeat() };
        let promised = self.acknowledged_end(number);
        self.measure_write(now.mono, message.from.id, ack.id);
        let sent_at = self.leadership.lease.sent_at(ack.number);
        if self.peers.receive_ack(now.mono, message.from.id, ack, sent_at, promised) {
            self.advance_commit(now);
            // The inquiry may have delayed this step.
            self.advance_joint_configuration(now);
            self.advance_change(now);
        }
    }

    /// Rule 6: commits the newest version when a quorum has stored it. As in Raft, the version has to be of the
    /// leader's own term. A leader's newest version always is.
    pub(super) fn advance_commit(&mut self, now: &Now) {
        let newest = self.record.state.id;
        let is_pending = self.role == Role::Leader && self.committed != newest;
        if is_pending && self.has_quorum(&|id| self.has_newest(id)) {
            self.wait_for_leases_of_other_councils(now);
            self.committed = newest;
            self.note_committed_constants();
            self.recovers_from = None;
            self.leadership.note_commit(now.mono);
            self.change.note_commit(now.mono + self.record.state.constants.change_timeout());
            self.advance_joint_configuration(now);
            self.advance_change(now);
            self.raise_promise(now);
            self.note_own_leadership(now);
            self.yield_to_voters(now);
        }
    }

    pub(super) fn has_committed_in_term(&self) -> bool {
        self.committed.term == self.record.term
    }

    pub(super) fn has_committed_all(&self) -> bool {
        self.committed == self.record.state.id && self.has_committed_in_term()
    }

    /// The next heartbeat or request for votes that is due.
    pub(super) fn next_request(&mut self, now: &Now) -> Option<Message> {
        if self.role == Role::Candidate && !self.may_request_votes(now) {
            return None;
        }
        let sends_to_all = self.role != Role::Leader || self.may_send_to_learners();
        let state = &self.record.state;
        let may_send = |peer: &Peer| sends_to_all || state.configuration.contains(peer.voter.id);
        let to = self.peers.take_due(may_send)?;
        let (id, term) = (state.id, self.record.term);
        let (term, body) = match self.role {
            Role::Follower if !self.probes_reach() => return None,
            Role::Follower | Role::PreCandidate => (term.next(), Body::PreVote { id }),
            Role::Candidate => (term, Body::Vote { id, transfer: self.election.is_transfer() }),
            Role::Leader => (term, Body::Append(self.append_for(now, to.id))),
        };
        Some(self.message(to, term, body))
    }
}

/// Rule 9: whether a promise lasts for at most `promise_ms` in monotonic time, apart from rounding.
fn fits_in_monotonic_time(promise: RemainingPromise, promise_ms: u32) -> bool {
    promise.hold <= Duration::from_millis(promise_ms.into()) + ROUNDING
}

/// Rule 9: whether a promise in true time ends at most `promise_ms` after the latest instant of the window; `false`
/// without a window.
fn fits_in_true_time(now: &Now, promise: RemainingPromise, promise_ms: u32) -> bool {
    now.window.is_some_and(|window| promise.true_ns <= later(window.latest_ns(), promise_ms))
}

/// Whether a leader that follows the protocol can have sent this heartbeat.
fn is_possible(message: &Message, append: &Append) -> bool {
    let is_of_leader = |state: &State| {
        state.id == append.id
            && state.id.term == message.term
            && state.constants.are_valid()
            && !state.configuration.is_empty()
    };
    append.number != 0
        && append.committed <= append.id
        && append.id.is_reachable()
        && append.state.as_ref().is_none_or(is_of_leader)
}
