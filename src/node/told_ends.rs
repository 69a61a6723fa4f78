//! Nodes tell each other that a council has ended. If a node has only inferred the end, a later founding claim may undo
//! it. The section "Ending" of `docs/council.md` has the rules.

use super::Node;
use super::protocols::Protocols;
use crate::address::Address;
use crate::council::{EndedCouncil, NOBODY, Record, Rumour, ToldEnd, Version};
use crate::time::{Duration, Instant};

/// A reading of the claim is late if it began at least this long ago.
const LATE_READING: Duration = Duration::from_secs(10);

impl<const N: usize> Node<N> {
    /// Call this if the council of this node [holds the claim](crate::council::Council::holds_claim). Another node may
    /// have inferred its end from an earlier claim. If this node [needs the claim](Self::end_check_since), an earlier
    /// reading only refutes news from before it began. One from before a disruption refutes nothing.
    pub fn dismiss_told_end(&mut self, now: Instant) {
        if self.is_reading_aged(now) {
            return;
        }
        let (council, read_at) =
            (&mut self.protocols.council, self.claim_checks.readings.read_at(now));
        if council.end_check_since().is_none_or(|since| read_at >= since) {
            council.refute_doubt(read_at);
        }
        council.note_confirmed_claim(read_at);
        council.note_held_claim(read_at, self.claim_checks.readings.marked_generation());
        self.claim_checks.note_confirmed(now, council.record().cluster);
    }

    /// Whether the driver has to discard a reading of the claim, and to read again at once. The reading began at
    /// `read_at`, and has found this `founder`.
    ///
    /// A [disruption](Self::handle_disruption) hides the age of a reading that began before it. If such a reading only
    /// confirms this node or its council, it could seem later than one that has found the next council.
    #[must_use]
    pub fn needs_to_read_again(&self, read_at: Instant, founder: u64) -> bool {
        let Protocols { council, clock, .. } = &self.protocols;
        let confirms = founder == council.me().id && council.claimant().is_none()
            || council.is_confirmed_by(founder);
        read_at < clock.disrupted_at && confirms
    }

    /// Whether the last reading has begun before a disruption, so that it may be older than it seems.
    pub(super) fn is_reading_aged(&self, now: Instant) -> bool {
        self.claim_checks.readings.read_at(now) < self.protocols.clock.disrupted_at
    }

    /// Call this before you pass a claim to this node. `at` is when the driver began to read it. Voters that cannot
    /// read the claim ignore the news of an end if they know of a later claim.
    pub const fn note_claim_read_at(&mut self, at: Instant) {
        self.end_news.note_sign(at, false);
        self.claim_checks.readings.note_start(at);
    }

    /// Another member has read in the founding claim that a council has ended.
    pub(super) fn handle_ended(&mut self, now: Instant, told: ToldEnd) {
        let ToldEnd { ended, leases_ms, age_ms, is_final, id } = told;
        let age = Duration::from_millis(age_ms.into());
        let mut rumour = Rumour { ended, sign_at: now - age, is_final, id };
        // Another voter may have passed a told claim on long before a pause ended, and have refuted it since.
        if rumour.is_of_told_claim()
            && let Some(since) = self.protocols.may_have_waited_since(now)
        {
            rumour.sign_at = rumour.sign_at.min(since);
        }
        let is_recent = is_final || !self.may_have_missed_claim(now, age);
        if is_recent && self.may_have_ended_as(now, ended, is_final) {
            self.end_news.note_sign(rumour.sign_at, is_final);
            if self.protocols.council.doubt_end(now, rumour) {
                self.follow_council(now);
            } else {
                self.believe_end(now, rumour);
            }
        } else if self.protocols.council.record().cluster != ended.cluster {
            // The members of that council join this one, so its fencing tokens have to be greater.
            self.protocols.council.rise_above(Version { term: ended.term, seq: 0 });
            self.follow_council(now);
            if let Some((leader, term)) = self.announcements.known_leader(&self.protocols, now)
                && term <= ended.term
                // The leader of that very council would take the last term for an end that the claim names.
                && self.announcement().cluster != ended.cluster
            {
                self.end_news.pass_on(ended, leader);
            }
        }
        self.end_news.note_leases(now + Duration::from_millis(leases_ms.into()));
    }

    /// Whether this node cannot read the claim, and a reading of this `age` is late and from before its start or pause.
    /// A member may have given the claim to the council since. If not, the reader tells this node again.
    fn may_have_missed_claim(&self, now: Instant, age: Duration) -> bool {
        let Protocols { council, clock, .. } = &self.protocols;
        !council.checks_end()
            && age >= LATE_READING
            && (age > now.since(clock.awake_since) || self.protocols.was_paused(now))
    }

    /// Whether news of this end concerns the council of this node. `is_final` = no later claim can undo the end.
    fn may_have_ended_as(&self, now: Instant, ended: EndedCouncil, is_final: bool) -> bool {
        let council = &self.protocols.council;
        let Record { cluster, term, .. } = *council.record();
        // The sender may have inferred the end from the claim of a member, perhaps of this very node. That member may
        // have given the claim to the council since then.
        // But the next founder may wait for a member that remembers the council, and cannot read the claim.
        let has_no_other_news = || {
            !council.checks_end() && self.announcements.known_leader(&self.protocols, now).is_none()
        };
        let believes = || {
            (council.may_be_asked_to_vote(now) || has_no_other_news())
                && (is_final || !self.may_ignore_claim(now))
        };
        let may_live_on = || ended.is_inferred() && !believes();
        // In a later generation, this council has overtaken the one that has ended.
        cluster == ended.cluster && term.generation() <= ended.term.generation() && !may_live_on()
    }

    fn believe_end(&mut self, now: Instant, rumour: Rumour) {
        let (council, told) = (&self.protocols.council, rumour.ended);
        // If no last node has ended this council, this node must not replace a claim that names it.
        let is_as_told = told.is_inferred() || rumour.is_named();
        let ended = if is_as_told { told } else { council.as_inferred_end_after(&told) };
        // Nothing else would bring a member without a vote back if the news is outdated.
        let is_claimed = council.has_vote() || !told.is_inferred();
        self.learn_of_end(now, ended, NOBODY);
        if is_claimed {
            self.announcements.note_claimed_end(&ended);
        }
        self.protocols.council.rise_above_end(&self.protocols.clocks(now), &told);
    }

    /// The claim has not shown that the news of an end is outdated, or no node has read it in time.
    pub(super) fn believe_doubted_end(&mut self, now: Instant) {
        if let Some(rumour) = self.protocols.council.take_doubted_end()
            && self.may_have_ended_as(now, rumour.ended, rumour.is_final)
        {
            self.believe_end(now, rumour);
        }
    }

    /// Call this when the founding claim names the founder of the council whose end this node has
    /// [inferred](EndedCouncil::is_inferred), and has no mark that replaces that council. The node no longer
    /// tells others of the end, and joins the council again if its leader announces itself. It asks the former
    /// `voters` for that.
    pub fn withdraw_inferred_end(&mut self, voters: impl IntoIterator<Item = Address>) {
        voters.into_iter().for_each(|voter| self.protocols.swim.request_details(voter));
        self.end_news.stop_telling();
        self.announcements.note_unclaimed_end();
    }

    /// Call this when the founding claim names any other `founder`, or has such a mark. `has_end` = it also names an
    /// ended council.
    ///
    /// - If this node has inferred the end of its council, it goes on telling members of that council so: for 60 s if
    ///   the claim has a mark, and otherwise for 6 s, because its holder may give it to that council.
    /// - If that founder runs the first release, its terms are lower than an end that this node has read. So the node
    ///   believes its leader all the same, and any leader if the claim no longer has the end.
    pub fn note_next_founder(&mut self, now: Instant, founder: u64, has_end: bool) {
        let council = &self.protocols.council;
        self.announcements.note_next_founder(founder);
        match council.ended() {
            Some(ended) if ended.is_inferred() => {
                self.end_news.confirm(now, ended);
                if council.is_marked(founder) {
                    self.end_news.note_certain();
                }
            }
            Some(_) if !has_end => self.announcements.note_unclaimed_end(),
            _ => {}
        }
    }
}
