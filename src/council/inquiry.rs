//! The inquiry: before a node leads that was elected after an absence, the fleet finds out whether the council has been
//! replaced or has ended. All members ask their seeds, and all voters read the founding claim.
//!
//! An inquiry belongs to the council, and not to one election. If an elected node fails, the next one goes on with it,
//! so the waits do not add up. The section "The inquiry" of `docs/council.md` has the rules.

use super::configuration::is_majority;
use super::local::{EndCheck, OpenInquiry};
use super::{Append, ClaimCheck, ClaimStep, Council, Now, Role, Rule, Term, Voter, Voters};
use crate::time::{Duration, Instant};

/// What a node tells others of the inquiry in which it takes part. `docs/wire.md` has the bytes (1.9).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Inquiry {
    /// The sender's cluster id; 0 if it knows none.
    pub cluster: u64,
    /// The sender's node id.
    pub from: u64,
    /// For how many milliseconds the inquiry has lasted, as far as the sender knows.
    pub age_ms: u32,
    /// The sender asks the receiver to take part.
    pub is_asking: bool,
    /// The sender is still asking its seeds, or reading the founding claim for a node that cannot.
    pub is_seeking: bool,
    /// The sender is seeking only because of that reading.
    pub only_reads: bool,
    /// The sender can read the founding claim, as far as it knows.
    pub reads_claim: bool,
    /// The sender is a voter, and another member has told it that it is seeking, but not yet that it has finished.
    pub knows_seeker: bool,
    /// If the sender knows that the founding claim was removed: the term of a founding now, by its clock.
    pub removal: Option<Term>,
    /// How many milliseconds ago the reading began that has shown the removal; 0 without a removal.
    pub removal_age_ms: u32,
    /// How far the sender has got with its reading of the founding claim.
    pub reading: Reading,
    /// The founder in the sender's last reading of the claim, if that is recent or may end a council; 0 = none.
    pub founder: u64,
    /// How many milliseconds ago that reading has ended; 0 without a founder.
    pub founder_age_ms: u32,
    /// How many milliseconds that reading has taken; 0 without a founder.
    pub founder_span_ms: u32,
}

impl Inquiry {
    /// The section of the node `from` in the council `cluster`, without any news.
    pub(crate) const fn without_news(cluster: u64, from: u64) -> Self {
        Self {
            cluster,
            from,
            age_ms: 0,
            is_asking: false,
            is_seeking: false,
            only_reads: false,
            reads_claim: false,
            knows_seeker: false,
            removal: None,
            removal_age_ms: 0,
            reading: Reading::None,
            founder: 0,
            founder_age_ms: 0,
            founder_span_ms: 0,
        }
    }
}

/// How far a node has got with its reading of the founding claim in an inquiry. A greater value is nearer to an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reading {
    /// The node does not read the claim, or its time for that is over.
    None,
    /// Its last attempt has failed, and it tries again.
    Failing,
    /// It waits for the store.
    UnderWay,
    /// It has read the claim. If it knows a council, that one has not ended.
    Done,
}

impl Council {
    /// Call this when this node is elected after an absence, and again if it may have been away since then.
    pub(super) fn inquire(&mut self, now: Instant) {
        if !self.has_council() {
            return;
        }
        self.join_inquiry(now);
        self.inquiry.note_advance(now);
        if !self.participation.checks_end {
            return;
        }
        self.inquiry.ask_for_claim(now);
        if !self.inquiry.is_settled() {
            // With a long lease, an ordinary successor gets here, too. It must not wait for another promise.
            let delays_wait =
                self.attendance.has_been_absent_long(now, &self.record.state.constants)
                    || self.is_in_new_generation()
                    || self.leadership.end_check().is_some_and(|earlier| earlier.delays_wait);
            let until = self.inquiry.claim_deadline().max(now);
            self.leadership.set_end_check(Some(EndCheck { until, delays_wait }));
        }
    }

    /// This voter starts no election, because the leader of a successor may still answer. The inquiry goes on
    /// meanwhile.
    pub(crate) fn wait_for_successor(&mut self, now: &Now) {
        self.postpone_election(now);
        self.update_inquiry(now);
        if self.has_vote() && self.has_returned(now.mono) {
            self.join_inquiry(now.mono);
            self.inquiry.note_advance(now.mono);
        }
    }

    /// Whether this elected node still has to find out whether another council has replaced its own, or has had greater
    /// fencing tokens.
    pub(super) fn may_be_replaced(&self, now: Instant) -> bool {
        self.awaits_news(now)
            || self.is_checking_end()
            || self.doubt.is_open()
            || self.has_to_rise()
    }

    /// Whether this node needs an inquiry if it is elected now.
    pub(super) fn has_returned(&self, now: Instant) -> bool {
        self.inquiry.is_open()
            || self.attendance.may_have_missed_a_recovery(now, &self.record.state.constants)
    }

    /// What this node adds to a heartbeat for the peer `to`. A datagram has room for one claim check.
    pub(crate) fn check_beside_append(
        &self,
        now: Instant,
        to: u64,
        append: &Append,
    ) -> Option<ClaimCheck> {
        let unchecked = self.unchecked_news().filter(|_| append.state.is_some());
        let Some(at) = self.last_leader_to_tell(to) else {
            return unchecked.or_else(|| self.watch_news(now));
        };
        let step =
            ClaimStep::LastLeader { term: self.record.term, is_unchecked: unchecked.is_some() };
        Some(ClaimCheck { cluster: self.record.cluster, age_ms: now.millis_since(at), step })
    }

    /// When this elected node last knew a leader, if it tells the peer `to` of that. Voters that it adds before it
    /// leads have heard no leader. If one of them is elected next, it needs an inquiry no more than older voters do.
    fn last_leader_to_tell(&self, to: u64) -> Option<Instant> {
        let tells = self.is_before_first_lease()
            && self.peers.get(to).is_some_and(|peer| peer.accepted.term == self.record.term)
            && self.follows(Rule::TellOfLastLeader);
        self.attendance.last_leader_at().filter(|_| tells)
    }

    /// Handles [`ClaimStep::LastLeader`].
    pub(crate) fn handle_last_leader(
        &mut self,
        now: Instant,
        term: Term,
        age: Duration,
        is_unchecked: bool,
    ) {
        if term == self.record.state.id.term {
            self.attendance.note_last_leader(age, &self.record.state.constants);
        }
        if is_unchecked {
            self.note_unchecked(now);
        }
    }

    pub(super) fn join_inquiry(&mut self, now: Instant) {
        if !self.inquiry.is_open() {
            self.begin_inquiry(now);
        }
    }

    fn begin_inquiry(&mut self, now: Instant) {
        self.inquiry = OpenInquiry::new(now);
        // The readers do not report to a member without a vote.
        if self.has_vote() {
            self.note_unchecked(now);
        }
        self.forget_removal();
        self.peers.clear_readings();
        self.peers.clear_touches();
        if self.participation.checks_end && self.has_vote() {
            self.inquiry.ask_for_claim(now);
        }
    }

    /// Opens or ends an inquiry if it is time for that. Call this before anything else happens at `now`.
    pub(crate) fn update_inquiry(&mut self, now: &Now) {
        self.note_first_lease(now);
        if !self.inquiry.has_seen_leading() && self.claim(now).is_ok() {
            self.inquiry.note_leading(now.mono);
        }
        if self.record.cluster != 0 {
            self.inquiry.note_council(now.mono);
        }
        if !self.inquiry.is_open() {
            // The inquiry can run while slow disks store the votes. An only voter has no sign that its network works.
            let is_new = |since| self.inquiry.is_new_for(now.mono, since);
            if self.election.candidate_since().is_some_and(is_new)
                && self.has_council()
                && !self.is_only_voter()
                && self.has_returned(now.mono)
            {
                self.begin_inquiry(now.mono);
            }
        } else if self.is_inquiry_over(now) {
            self.inquiry.close();
        } else if self.is_durable() {
            // An only voter is a quorum by itself. But if its disk stalls, its network may be away, too.
            self.note_touch(now.mono, self.settings.me.id);
        }
    }

    fn is_inquiry_over(&self, now: &Now) -> bool {
        if self.only_answers() {
            // Between two elections, a member without a vote may hear from nobody.
            return !self.inquiry.has_time(now.mono);
        }
        self.inquiry.has_lapsed(now.mono, &self.record.state.constants) || self.claim(now).is_ok()
    }

    /// Whether this node has no part in elections. In an inquiry, it only answers the nodes that have one.
    pub(crate) fn only_answers(&self) -> bool {
        !self.has_vote() && self.role == Role::Follower && !self.inquires_for_old_candidate()
    }

    /// Notes that this node has heard from the node `id` during an inquiry.
    pub(super) fn note_touch(&mut self, now: Instant, id: u64) {
        if !self.inquiry.is_open() {
            return;
        }
        self.peers.note_touch(id);
        let is_in_touch = |id| self.peers.get(id).is_some_and(|peer| peer.is_in_touch);
        if self.has_quorum(&|id| id == self.settings.me.id || is_in_touch(id)) {
            self.inquiry.note_touch(now, &self.record.state.constants);
            self.peers.clear_touches();
        }
    }

    /// Whether this node believes what the member `from` tells of its inquiry. That member must not belong to another
    /// council, or have the id of this node or of a voter at another address.
    pub(crate) fn accepts_inquiry(&self, from: &Voter, told: &Inquiry) -> bool {
        let own = self.record.cluster;
        let is_of_other_council = own != told.cluster && own != 0 && told.cluster != 0;
        !is_of_other_council && from.id != self.settings.me.id && !self.is_voter_elsewhere(from)
    }

    /// Handles an [accepted](Self::accepts_inquiry) inquiry. `is_seeking` = this node is still asking its seeds.
    pub(crate) fn handle_inquiry(&mut self, now: &Now, told: &Inquiry, is_seeking: bool) {
        self.update_inquiry(now);
        let age = Duration::from_millis(told.age_ms.into());
        let is_member = self.only_answers();
        // A member without a vote takes part for a fixed time, in which the next inquiry may begin.
        let is_next = is_member && self.inquiry.is_before(now.mono, age);
        if told.is_asking && self.role != Role::Leader {
            if !self.inquiry.is_open() || is_next && !is_seeking {
                self.begin_inquiry(now.mono);
            } else if is_next && self.follows(Rule::TakeAgeOfNextInquiry) {
                self.inquiry.continue_in_next(now.mono, age);
            }
        }
        if told.is_asking && !told.reads_claim && self.participation.checks_end {
            self.inquiry.ask_once_for_claim(now.mono);
        }
        if is_member {
            return;
        }
        self.note_touch(now.mono, told.from);
        // After a pause, a datagram may tell of a reading in an earlier inquiry.
        let is_of_council = told.cluster == self.record.cluster
            && !self.is_replaced_in(told.founder)
            || self.is_confirmed_by(told.founder);
        let is_current = self.inquiry.is_news(now.mono) && is_of_council;
        let reading = if is_current { told.reading } else { told.reading.min(Reading::UnderWay) };
        self.peers.note_reading(told.from, reading);
        if reading == Reading::Done {
            self.inquiry.note_reading();
        }
        if told.is_asking || self.record.state.configuration.contains(told.from) {
            self.inquiry.note_age(now.mono, age);
        }
        if let Some(check) = self.leadership.end_check().filter(|_| self.inquiry.is_open()) {
            let until = check.until.min(self.inquiry.claim_deadline().max(now.mono));
            self.leadership.set_end_check(Some(EndCheck { until, ..check }));
        }
    }

    /// The section that this node sends; `None` if it takes part in no inquiry. The caller adds the founder that it has
    /// read, and the flags about seeking.
    pub(crate) fn inquiry(&self, now: Instant) -> Option<Inquiry> {
        self.inquiry.is_open().then(|| Inquiry {
            age_ms: self.inquiry.age(now).as_millis() as u32,
            is_asking: self.role == Role::Leader || self.election.candidate_since().is_some(),
            reads_claim: self.participation.checks_end && !self.inquiry.is_claim_late(now),
            reading: self.inquiry.reading(now),
            ..self.known_removal(now)
        })
    }

    /// Whether the driver is still reading the founding claim, and has had less than its time for that.
    pub(crate) fn awaits_claim(&self, now: Instant) -> bool {
        matches!(self.inquiry.reading(now), Reading::Failing | Reading::UnderWay)
    }

    /// Whether the driver should have read the founding claim by now. Its program may fail on this machine only.
    pub(crate) fn is_claim_late(&self, now: Instant) -> bool {
        self.inquiry.is_claim_late(now)
    }

    /// Since when this node takes part in an inquiry.
    pub(crate) fn inquires_since(&self) -> Option<Instant> {
        self.inquiry.joined_at()
    }

    /// Whether there is an inquiry in which an elected node still waits for seeds.
    pub(crate) fn may_wait_for_seeds(&self, now: Instant) -> bool {
        self.inquiry.has_time(now)
    }

    /// This node or another member is still asking its seeds.
    pub(crate) fn wait_for_seeds(&mut self, now: &Now) {
        let decides = self.role == Role::Leader || self.inquires_for_old_candidate();
        if decides && self.may_wait_for_seeds(now.mono) {
            self.wait_for_news(now);
        }
    }

    /// Sets whether the driver can read the founding claim. It answers with [`pass_end_check`](Self::pass_end_check).
    pub(crate) const fn set_checks_end(&mut self, checks: bool) {
        self.participation.checks_end = checks;
    }

    /// Whether the driver can read the founding claim.
    pub(crate) const fn checks_end(&self) -> bool {
        self.participation.checks_end
    }

    /// Asks the driver for the founding claim outside an inquiry, if it can read that.
    pub(crate) const fn begin_end_check(&mut self, now: Instant) {
        if self.participation.checks_end {
            self.inquiry.ask_for_claim(now);
        }
    }

    /// Since when the driver has to find out whether the council has ended.
    pub(crate) fn end_check_since(&self) -> Option<Instant> {
        self.inquiry.claim_since()
    }

    /// The driver has found out that the council of this node has not ended.
    pub(crate) fn pass_end_check(&mut self, now: &Now) {
        self.inquiry.note_claim(self.record.cluster != 0);
        self.stop_waiting_for_claim(now);
    }

    /// The driver has failed to read the founding claim, and tries again.
    pub(crate) const fn fail_end_check(&mut self) {
        self.inquiry.note_failure();
    }

    /// An earlier request of the driver may block its reading of the claim. Returns whether that request may go on.
    pub(crate) fn prolong_end_check(&mut self, now: Instant) -> bool {
        if !self.follows(Rule::AwaitBlockedReading) {
            return true;
        }
        let has_time = self.inquiry.note_blocked(now);
        if let Some(check) = self.leadership.end_check() {
            let until = check.until.max(self.inquiry.claim_deadline());
            self.leadership.set_end_check(Some(EndCheck { until, ..check }));
        }
        has_time
    }

    pub(super) fn stop_waiting_for_claim(&mut self, now: &Now) {
        if self.is_checking_end() {
            self.delay_wait_for_end_check(now);
            // The leader of an earlier council hears of this one only from now on.
            self.wait_for_news(now);
            self.leadership.set_end_check(None);
        }
    }

    /// Other nodes hear of this leader only after its check. So until then, it begins its wait for leases in other
    /// councils again and again.
    pub(super) fn delay_wait_for_end_check(&mut self, now: &Now) {
        if self.leadership.end_check().is_some_and(|check| check.delays_wait) {
            self.wait_for_longest_promise(now);
        }
    }

    /// Whether this elected node waits for the claim before it begins a change to these `voters`. An ended council must
    /// not take in members that are about to found the next one, or [lose its readers](Self::loses_readers).
    pub(crate) fn awaits_claim_for(&self, now: Instant, voters: &Voters) -> bool {
        let is_voter = |it: &Voter| self.record.state.configuration.contains(it.id);
        self.is_checking_end() && !self.has_reading() && !voters.iter().all(is_voter)
            || self.loses_readers(now, voters)
    }

    /// Whether these `voters` have a quorum without the voters that are nearest to an answer of the store. Those may be
    /// killed before their readings end, and the others would then lead, whatever the claim says. A voter that has
    /// fallen silent brings no answer.
    pub(super) fn loses_readers(&self, now: Instant, voters: &Voters) -> bool {
        let silence = self.record.state.constants.lease().times(2);
        let reading = |id| match self.peers.get(id) {
            _ if id == self.settings.me.id => self.inquiry.reading(now),
            Some(peer) if self.has_answered(now, id, silence) => peer.reading,
            _ => Reading::None,
        };
        let best = self.record.state.configuration.voters().map(|it| reading(it.id)).max();
        matches!(best, Some(Reading::Failing | Reading::UnderWay))
            && self.inquiry.has_time(now)
            && !self.has_reading()
            && is_majority(voters, &|id| Some(reading(id)) < best)
            && self.follows(Rule::KeepReaderOfClaim)
    }

    /// Whether this node or another member has read in this inquiry that the council has not ended.
    pub(crate) fn has_reading(&self) -> bool {
        self.inquiry.has_reading() && self.follows(Rule::ShareReading)
    }

    /// Whether this node is elected, and waits until its driver knows whether the council has ended.
    pub(crate) fn is_checking_end(&self) -> bool {
        self.role == Role::Leader && self.leadership.end_check().is_some()
    }
}
