//! What the founding claim means for the council of a node. The driver reads the claim, and passes its parts to these
//! methods. The section "Ending" of `docs/council.md` has the rules.

use super::Node;
use crate::council::{
    ClaimMark, EndedCouncil, MarkOutcome, NOBODY, Past, Relation, Term, ToldClaim,
    has_origin_of_claim, is_recovered,
};
use crate::time::Instant;

impl<const N: usize> Node<N> {
    /// Sets whether the driver can read the founding claim. With `true`, a voter needs the claim in each
    /// [inquiry](Self::inquires_since), because its council may have ended. An elected node leads only after
    /// [`pass_end_check`](Self::pass_end_check), or after 10 s, which the driver may
    /// [prolong](Self::prolong_end_check), or 15 s after the start of the inquiry. If it leads without the claim, the
    /// voters still need it.
    pub const fn set_checks_end(&mut self, checks: bool) {
        self.protocols.council.set_checks_end(checks);
    }

    /// Call this when the driver has read the founding claim for [`end_check_since`](Self::end_check_since), and has
    /// called [`note_ended_council`](Self::note_ended_council) if the claim names an ended council. Do not call this if
    /// [`handle_claimed_founder`](Self::handle_claimed_founder) has returned `false`: the node then waits for 10 s.
    ///
    /// If another node has told this one of an end, this node now believes it, unless the driver has called
    /// [`dismiss_told_end`](Self::dismiss_told_end). A reading that has begun before a disruption refutes no end, so it
    /// completes no check either: the node still needs the claim.
    pub fn pass_end_check(&mut self, now: Instant) {
        if self.is_reading_aged(now) {
            return;
        }
        self.claim_checks.note_end_check(now, &self.protocols.council);
        self.believe_doubted_end(now);
        let clocks = self.protocols.clocks(now);
        self.protocols.council.pass_end_check(&clocks);
        self.follow_council(now);
    }

    /// Call this when the driver has failed to read the founding claim, and will try again. During an inquiry, the
    /// voters then rather count on the readings of other nodes.
    pub const fn fail_end_check(&mut self) {
        self.protocols.council.fail_end_check();
    }

    /// Call this again and again while a request from before the inquiry goes on, once a later attempt to read the
    /// founding claim has failed. That request may hang and block others, or be the only one that the store answers.
    /// This node then waits for the claim until 3 s after the last call, but no longer than 15 s after the start of the
    /// inquiry.
    ///
    /// Returns whether the earlier request may go on. After `false`, end it, and try again in the time that is left.
    #[must_use]
    pub fn prolong_end_check(&mut self, now: Instant) -> bool {
        self.protocols.council.prolong_end_check(now)
    }

    /// Since when this node needs the founding claim: see [`set_checks_end`](Self::set_checks_end). Only a check
    /// that begins at this instant or later counts.
    #[must_use]
    pub fn end_check_since(&self) -> Option<Instant> {
        self.protocols.council.end_check_since()
    }

    /// The term of the first version of its council that this node has had; zero if it has no version. This term tells
    /// whether a founding claim is older than the council. Later terms do not, because lost voters that return elect a
    /// leader in a term of the present time. So store it with each record, and pass it to
    /// [`restore_first_term`](Self::restore_first_term) after a restart.
    #[must_use]
    pub const fn first_term(&self) -> Term {
        self.first_term
    }

    /// Passes the [`first_term`](Self::first_term) that was stored with the record. Zero changes nothing.
    pub fn restore_first_term(&mut self, term: Term) {
        if term != Term::ZERO {
            self.first_term = self.first_term.min(term);
        }
    }

    /// Call this after a restart, with the last council that this node has known to have ended. This node may have had
    /// greater fencing tokens there than its present council has. Then it tells the leader, which raises them.
    pub fn restore_predecessor(&mut self, ended: EndedCouncil) {
        self.end_news.restore_predecessor(&self.protocols.council, ended);
    }

    /// What this node has to store beside its record.
    #[must_use]
    pub fn past(&self) -> Past {
        let council = &self.protocols.council;
        let readings = self.claim_checks.readings.to_store(council);
        council.past(readings, self.announcements.successor_to_keep(council))
    }

    /// Call this after a restart, with the stored [past](Self::past). The node then tells voters of its former councils
    /// of their ends. Further calls before the next restart change nothing.
    pub fn restore_past(&mut self, now: Instant, past: &Past) {
        if self.protocols.council.restore_past(now, past) {
            let founders = [past.other_founder, past.second_founder];
            for founder in founders.into_iter().filter(|it| *it != NOBODY) {
                self.protocols.council.note_mark(founder);
                let reading = ToldClaim::inherited(founder, past.other_read_at.min(now));
                self.claim_checks.readings.inherit(&self.protocols.council, reading);
            }
            if let Some(successor) = past.successor {
                self.announcements.restore_successor(&mut self.protocols.council, now, successor);
            }
        }
    }

    /// Call this when the founding claim says that a council has ended. `founder` is the id of the node that founds the
    /// next one; 0 = the claim names none. If this node belongs to the ended council, it forgets that council, and can
    /// found the next one. The same holds if the node belongs to another council, whose founder the claim does not
    /// name: the next founder got the claim only after that council had ended.
    ///
    /// The claim must not be older than this node's knowledge of its council.
    ///
    /// In any case, the generation of the end counts like that of a [mark](Self::note_founder_in_claim), and a node
    /// that has forgotten its council stores the term. Returns `false`, and changes nothing else, in these cases:
    ///
    /// - This node belongs to the council of `founder`.
    /// - Its [`first_term`](Self::first_term) is above this end, so the store may have been restored from a backup. But
    ///   if this node is elected or [needs the claim](Self::end_check_since), it gives way to a `founder` all the same.
    /// - It already knows of this end or a later one.
    /// - Its council is a successor of `ended` and has a leader, and this node does not [need the
    ///   claim](Self::end_check_since). But if a member belongs to an [unrelated council](Self::other_council), that
    ///   one replaces the ended council. The same holds for a council whose terms still count from 1, if the claim
    ///   names no founder.
    pub fn note_ended_council(&mut self, now: Instant, ended: EndedCouncil, founder: u64) -> bool {
        if !self.is_started() {
            return false;
        }
        let first_term = self.earliest_known_term();
        let Self { protocols, announcements, .. } = self;
        protocols.council.note_end_in_claim(&ended, founder);
        let council = &protocols.council;
        let cluster = council.record().cluster;
        let is_other = cluster != 0 && !council.has_ended_with(&ended, founder, first_term);
        // Terms rise from one council to the next, so the later end has the higher term.
        let is_known = council.ended().is_some_and(|known| {
            // That founder may give its claim to the council whose end this node has inferred.
            let may_be_undone = founder != NOBODY && !ended.is_founded_by(known.cluster);
            known == ended
                || if known.is_inferred() { may_be_undone } else { known.term >= ended.term }
        });
        // The claim of the next founder goes on naming the last end. That says nothing about a later council.
        let may_be_later = cluster != 0
            && !ended.is_founded_by(cluster)
            && !ended.is_after(cluster, first_term, true);
        let leader = announcements
            .known_leader(protocols, now)
            .filter(|_| council.end_check_since().is_none());
        let has_overtaken = council.relation_to(ended.cluster, ended.term) == Relation::Predecessor;
        let lives_on = leader.is_some_and(|(_, term)| {
            // The terms of the first release do not show whether its council has begun after that end.
            let is_old = !ended.is_founded_by(cluster) && term.is_counted_from_1(ended.term);
            has_overtaken || is_old && founder == NOBODY
        }) && announcements.unrelated_council(protocols, now).is_none();
        // If this council has overtaken the ended one, the node has to ignore what members remember of both.
        let claimed = ended;
        let ended = if has_overtaken && !is_other && !lives_on {
            council.as_ended_after(&ended)
        } else if may_be_later && founder != NOBODY && !is_other {
            council.as_inferred_end_after(&ended)
        } else {
            ended
        };
        let forgets = !is_other && !is_known && !lives_on;
        if forgets {
            self.learn_of_end(now, ended, founder);
        }
        self.protocols.council.rise_above_end(&self.protocols.clocks(now), &claimed);
        self.announcements.note_claimed_end(&ended);
        forgets
    }

    /// Call this when the founding claim names a `founder`, and does not end the council of this node. `has_changed` =
    /// the first claim that this node has read for its council named another founder.
    ///
    /// Returns `false` if this council has its founder from another claim, which somebody has removed or overwritten
    /// with a backup. Then `founder` may have founded another council, and this node forgets its own in two cases:
    ///
    /// - It has heard of the other council.
    /// - It is elected or [needs the claim](Self::end_check_since), and `has_changed` is set. Without that, this may
    ///   be a council of the first release, whose cluster id says nothing about its founder.
    ///
    /// The claim must not be older than this node's knowledge of its council.
    pub fn handle_claimed_founder(
        &mut self,
        now: Instant,
        founder: u64,
        has_changed: bool,
    ) -> bool {
        let Some(own) = self.protocols.council.council_of_other_founder(founder, has_changed)
        else {
            return true;
        };
        let (cluster, term) = self.announcements.unrelated_term();
        let is_heard = self.other_council().is_some()
            && (EndedCouncil { cluster, term }).is_founded_by(founder);
        if is_heard || has_changed && self.protocols.council.may_lead_by_claim() {
            self.note_ended_council(now, own, founder);
        }
        false
    }

    /// Whether this node's council seems founded with the claim, by a release that takes the cluster id from the claim.
    /// Then a claim of another origin is a later one, even if this node has never read that of its council.
    #[must_use]
    pub fn has_origin_of_claim(&self) -> bool {
        let council = &self.protocols.council;
        has_origin_of_claim(council.record().cluster, self.earliest_known_term())
            && !council.has_old_origin()
    }

    /// The [`first_term`](Self::first_term), or the present term if this node has no version.
    fn earliest_known_term(&self) -> Term {
        if self.first_term == Term::ZERO {
            self.protocols.council.record().term
        } else {
            self.first_term
        }
    }

    /// Whether the `founder` in a founding claim has a [mark](ClaimMark) for certain. Then it is no node's id.
    #[must_use]
    pub fn is_marked(&self, founder: u64) -> bool {
        self.protocols.council.is_marked(founder)
    }

    /// Call this for each reading of the founding claim, with its `founder`; 0 = it names none. The node answers
    /// questions of members with it. If it has a [mark](ClaimMark), a council that this node founds or recovers later
    /// does not begin in an earlier generation.
    pub fn note_founder_in_claim(&mut self, founder: u64) {
        let (marked, is_aged) = (self.with_mark(founder), self.is_reading_aged(self.now));
        let (now, council) = (self.now, &mut self.protocols.council);
        self.claim_checks.note_founder(council, now, marked, is_aged);
        council.note_mark(founder);
        if founder == council.me().id && council.claimant().is_none() {
            // The store may fail right after the founding.
            council.note_held_claim(self.claim_checks.readings.read_at(now), 0);
        }
    }

    /// Call this when the `founder` in the founding claim is that of this node's council.
    ///
    /// If the [mark](ClaimMark) says that a forced recovery has replaced the council, the node may forget it. The
    /// council takes a later generation if this node has just recovered it, or has read a later mark that is gone now.
    /// If the claim [shows a removal](ClaimMark::shows_removal), the council leads only in a term of the present time.
    pub fn handle_own_claim(&mut self, now: Instant, founder: u64) {
        self.note_founder_in_claim(founder);
        let read_at = self.claim_checks.readings.read_at(now);
        if self.protocols.council.has_news_of_end_since(read_at) {
            // The other mark is not gone, but newer than this reading.
            return self.protocols.council.await_next_reading(now);
        }
        self.take_reading_as_sign(now, read_at);
        if ClaimMark::shows_removal(founder) {
            let council = &mut self.protocols.council;
            if council.note_removed_claim(now, read_at) || !council.may_clear_removal() {
                self.removal_news.begin(now);
            }
            self.follow_council(now);
        } else {
            self.protocols.council.note_cleared_removal(now, read_at);
        }
        let announced = self.announcement().id.term.generation();
        let Self { protocols, announcements, .. } = self;
        let clocks = protocols.clocks(now);
        match protocols.council.handle_mark(&clocks, ClaimMark::in_claim(founder)) {
            MarkOutcome::None => {}
            MarkOutcome::Replaced(own) => _ = self.note_ended_council(now, own, own.cluster),
            // The record of a member without a vote may have an earlier generation than its council.
            MarkOutcome::Behind(gone) if announced >= gone.term.generation() => {}
            MarkOutcome::Behind(gone) => {
                let leader = announcements.known_leader(protocols, now).map(|(leader, _)| leader);
                self.end_news.tell_of_gone(gone, leader);
            }
        }
    }

    /// Tells the node of a council that has `ended` before its own. If the last node of that council has given the
    /// claim back, it becomes the [predecessor](crate::council::Council::predecessor), unless that has a greater term.
    pub fn note_predecessor(&mut self, ended: EndedCouncil) {
        self.protocols.council.note_predecessor(ended);
    }

    /// Lets an elected node give way to the claim that a member has read in the inquiry.
    pub(super) fn judge_told_claim(&mut self, now: Instant) {
        // No driver passes such a reading to this node again.
        if let Some(own) = self.claim_checks.readings.inherited(&self.protocols.council)
            && !self.is_without_leader_and_inquiry(now)
        {
            self.protocols.council.note_told_claim(now, own);
        }
        let Some(claim @ ToldClaim { founder, .. }) = self.protocols.council.told_claim() else {
            return;
        };
        let clocks = self.protocols.clocks(now);
        let council = &mut self.protocols.council;
        let own = match council.handle_told_mark(&clocks, founder) {
            MarkOutcome::Replaced(own) => Some(own),
            _ => council.council_of_other_founder(founder, true),
        };
        let Some(own) = own else { return };
        // An operator may have removed the claim since that reading, so a later one may refute it. But each reading
        // refutes a doubt if the mark only has a later generation.
        if council.holds_claim(founder) || !council.doubt_told_claim(now, claim) {
            self.note_ended_council(now, own, founder);
        }
        self.follow_council(now);
    }

    /// A reading that began at `read_at` has named the council of this node. So it may tell a voter of a former one.
    pub(super) fn take_reading_as_sign(&mut self, now: Instant, read_at: Instant) {
        // The claim may be outdated, and the other council a later one. Then this one hardly has a leader that has read
        // the claim before.
        let is_settled = || {
            self.announcements.has_fresh_leader(&self.protocols, now)
                && (self.end_check_since().is_none() || self.protocols.council.is_claim_late(now))
        };
        if self.hears_former_council(now) && (!self.end_news.is_only_heard() || is_settled()) {
            self.end_news.renew(&self.protocols, now, read_at);
        }
    }

    /// Whether a valid lease in the council of this node would let it tell a voter of a former one of the end. It would
    /// not while this node needs the claim, because its leader may have begun to lead without that.
    pub(super) fn needs_lease_as_sign(&self, now: Instant) -> bool {
        self.hears_former_council(now)
            && self.end_check_since().is_none()
            && !self.end_news.is_only_heard()
    }

    /// If this node has got no such sign in time: since when it has heard that voter. Another member may be able to
    /// read the claim.
    pub(super) fn needs_sign_since(&self, now: Instant) -> Option<Instant> {
        self.end_news.lacks_sign_since(now).filter(|_| self.hears_former_council(now))
    }

    /// Whether this node belongs to the next council, and has just heard a voter of the ended one. That voter may be
    /// unable to read the claim. This node tells it of the end as soon as its own leader confirms that it leads, or the
    /// driver has read the claim.
    #[must_use]
    pub fn hears_former_council(&self, now: Instant) -> bool {
        self.end_news.hears_former_council(now, self.protocols.council.record().cluster)
    }

    /// Whether the `founder` in the founding claim is a voter of this node's council. If the first release has founded
    /// that council, nothing else shows that such a claim belongs to it.
    #[must_use]
    pub fn has_voter_as_founder(&self, now: Instant, founder: u64) -> bool {
        let council = &self.protocols.council;
        // Without a leader, a new founder may have the address of a lost voter that the announcement names.
        let is_announced = || {
            self.may_have_leader(now)
                && self.voters(now).iter().any(|voter| voter.id == founder && voter.is_live)
        };
        council.record().state.configuration.contains(founder) || is_announced()
    }

    /// The mark of a recovered council whose leader runs the first release. This node writes it although it has no
    /// vote, because no voter may be able to. `None` in all other cases.
    #[must_use]
    pub fn mark_for_old_leader(&self) -> Option<ClaimMark> {
        let council = &self.protocols.council;
        let is_due = !council.has_vote()
            && is_recovered(council.record().cluster)
            && self.announcements.has_old_leader(&self.protocols);
        self.mark_to_write().filter(|_| is_due)
    }

    /// The mark that this node writes into the founding claim; `None` if it knows none. A member without a vote takes
    /// it from the announcement of its council.
    #[must_use]
    pub fn mark_to_write(&self) -> Option<ClaimMark> {
        let (council, told) = (&self.protocols.council, self.announcement());
        if council.has_vote() {
            return council.settled_mark();
        }
        let is_own = told.leader().is_some() && told.cluster == council.record().cluster;
        is_own.then(|| ClaimMark::of(told.cluster, told.id.term))
    }
}
