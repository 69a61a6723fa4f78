//! The end of a council. The founding claim, an entry in an external store, names the one node that may found a
//! council. The last node that leaves gives this claim back, so that another node can found the next council.
//!
//! The section "Ending" of `docs/council.md` has the steps, and `docs/council-safety.md` the reasons for them.

use super::Node;
use super::announcements::Announcements;
use super::founding::{Founders, knows_council};
use super::protocols::Protocols;
use super::shutdown::Shutdown;
use crate::address::Address;
use crate::council::{
    ClaimMark, EndedCouncil, MarkOutcome, NOBODY, OF_CLAIMANT, Record, Relation, Term, ToldEnd,
    Trace, Version, has_origin_of_claim,
};
use crate::member::{Member, State};
use crate::time::{Duration, Instant};

/// Whether the last node of a cluster waits for the end of its council before it leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    /// The node does not wait: its driver cannot give the founding claim back, or has already done so.
    No,
    /// If the node may be the last one, it waits until its driver ends the council. If it knows of no council, it waits
    /// until its driver knows whether the founding claim names this node.
    IfLast,
    /// The node waits until its driver has given its unused claim to the council. Then [`IfLast`](Self::IfLast) holds.
    GivesClaim,
    /// The node has ended the council, and waits until its driver has given the founding claim back, but not longer
    /// than until this instant. A client may rely on the last leader for as long as a lease, and until then, the driver
    /// must not change the claim.
    Ended(Instant),
}

/// How long the driver may take to give the founding claim back after the last client lease.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(5);

impl Ending {
    pub(super) fn delays_leaving<const N: usize>(
        self,
        protocols: &Protocols<N>,
        announcements: &Announcements,
    ) -> bool {
        match self {
            Self::No => false,
            Self::IfLast => {
                !knows_council(protocols, announcements) || protocols.council.is_only_voter()
            }
            Self::GivesClaim | Self::Ended(_) => true,
        }
    }
}

impl<const N: usize> Node<N> {
    /// Sets whether the driver can give the founding claim back. With `true`, these nodes wait for their driver before
    /// they leave, for up to 30 s:
    ///
    /// - The last node. The driver calls [`end_council`](Self::end_council), gives the claim back, and then sets
    ///   `false` here. It may take until a lease and 5 s after the end of the council, even if that is later.
    /// - A node that [may be the founder](Self::may_leave_as_founder).
    pub fn set_ends_council(&mut self, ends: bool) {
        self.tasks.ending = match self.tasks.ending {
            _ if !ends => Ending::No,
            Ending::No => Ending::IfLast,
            ending => ending,
        };
    }

    /// Whether this node is about to leave, knows of no council, and waits for its driver. If the founding claim names
    /// this node, the driver calls [`found_by_claim`](Self::found_by_claim), because other nodes wait for this council.
    /// Otherwise, the driver calls [`set_ends_council`](Self::set_ends_council) with `false`.
    #[must_use]
    pub fn may_leave_as_founder(&self) -> bool {
        let is_leaving = matches!(self.tasks.shutdown, Shutdown::Leaving(_));
        is_leaving && self.tasks.ending == Ending::IfLast && !self.knows_council()
    }

    /// Returns the council of this node if the node can end it. There are three conditions:
    ///
    /// - The driver can give the founding claim back: see [`set_ends_council`](Self::set_ends_council).
    /// - The node is about to leave, and all other members have left or failed. A member that stays would not know of
    ///   the end, so an operator could recover the ended council there, beside the next one.
    /// - The node leads as the only voter, and has committed its newest version.
    #[must_use]
    pub fn last_of_council(&self, now: Instant) -> Option<EndedCouncil> {
        let Self { protocols, tasks, .. } = self;
        let is_leaving = matches!(tasks.shutdown, Shutdown::Leaving(_));
        if !is_leaving || tasks.ending != Ending::IfLast {
            return None;
        }
        let status = protocols.swim.status();
        let is_last = status.alive + status.suspect == 1;
        protocols.council.council_to_end(&protocols.clocks(now)).filter(|_| is_last)
    }

    /// Whether other members may run where this node cannot reach them: a member has failed, or this node has seeds,
    /// and no node has answered it since its start. An operator may have recovered the council there by force. Then the
    /// driver must not [end the council](Self::end_council), unless the founding claim shows that there has been no
    /// such recovery.
    #[must_use]
    pub fn may_be_cut_off(&self) -> bool {
        let Protocols { council, swim, .. } = &self.protocols;
        let is_in_touch =
            swim.has_heard_others() || swim.has_joined() || council.has_founded_alone();
        swim.status().failed != 0 || !is_in_touch
    }

    /// Ends the council of the [last node](Self::last_of_council). The node stops leading, and forgets the council for
    /// good. Returns `false`, and changes nothing, if this node is not the last one.
    pub fn end_council(&mut self, now: Instant) -> bool {
        let Some(ended) = self.last_of_council(now) else { return false };
        let lease = self.protocols.council.record().state.constants.lease();
        self.tasks.ending = Ending::Ended(now + lease + CLAIM_TIMEOUT);
        // If the council has just been founded, the tasks may not have noticed yet, and would found it again.
        self.tasks.founders = Founders::None;
        self.forget_ended(now, ended, NOBODY);
        true
    }

    /// The ended council that this node knows of. After [`end_council`](Self::end_council), the driver must not change
    /// the founding claim while this is `None`: the end is not on the disk yet, or a client may still rely on a
    /// leader of that council.
    #[must_use]
    pub fn ended_council(&self, now: Instant) -> Option<EndedCouncil> {
        let council = &self.protocols.council;
        let is_over = self.poll_persist().is_none()
            && !council.has_client_lease(&self.protocols.clocks(now))
            && !self.end_news.has_leases(now);
        council.ended().filter(|_| is_over)
    }

    /// Sets whether the driver can read the founding claim. With `true`, a voter needs the claim in each
    /// [inquiry](Self::inquires_since), because its council may have ended. An elected node leads only after
    /// [`pass_end_check`](Self::pass_end_check), or after 10 s, or 15 s after the start of the inquiry. If it leads
    /// without the claim, the voters still need it.
    pub const fn set_checks_end(&mut self, checks: bool) {
        self.protocols.council.set_checks_end(checks);
    }

    /// Call this when the driver has read the founding claim for [`end_check_since`](Self::end_check_since), and has
    /// called [`note_ended_council`](Self::note_ended_council) if the claim names an ended council. Do not call this if
    /// [`handle_claimed_founder`](Self::handle_claimed_founder) has returned `false`: the node then waits for 10 s.
    ///
    /// If another node has told this one of an end, this node now believes it, unless the driver has called
    /// [`dismiss_told_end`](Self::dismiss_told_end).
    pub fn pass_end_check(&mut self, now: Instant) {
        self.believe_doubted_end(now);
        let clocks = self.protocols.clocks(now);
        self.protocols.council.pass_end_check(&clocks);
        self.follow_council(now);
    }

    /// Call this if the claim names the founder of this node's council, and has no mark that replaces the council.
    /// Another node may have inferred its end from an earlier claim. If this node [needs the
    /// claim](Self::end_check_since), only a later reading counts. Call [`pass_end_check`](Self::pass_end_check) next.
    pub fn dismiss_told_end(&mut self, now: Instant) {
        self.protocols.council.dismiss_doubted_end(now);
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

    /// Call this when the founding claim says that a council has ended. `founder` is the id of the node that founds the
    /// next one; 0 = the claim names none. If this node belongs to the ended council, it forgets that council, and can
    /// found the next one. The same holds if the node belongs to another council, whose founder the claim does not
    /// name: the next founder got the claim only after that council had ended.
    ///
    /// The claim must not be older than this node's knowledge of its council.
    ///
    /// In any case, the generation of the end counts like that of a [mark](Self::note_mark), and a node that has
    /// forgotten its council stores the term. Returns `false`, and changes nothing else, in these cases:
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
        protocols.council.note_generation_in_claim(ended.term.generation());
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

    /// Call this before you pass a claim to this node. `at` is when the driver began to read it. Voters that cannot
    /// read the claim ignore the news of an end if they know of a later claim.
    pub const fn note_claim_read_at(&mut self, at: Instant) {
        self.end_news.note_reading(at);
    }

    /// Another member has read in the founding claim that a council has ended.
    pub(super) fn handle_ended(&mut self, now: Instant, told: ToldEnd) {
        let ToldEnd { ended, leases_ms, age_ms } = told;
        let read_at = now - Duration::from_millis(age_ms.into());
        if self.may_have_ended_as(now, ended, age_ms == 0) {
            self.end_news.note_reading(if age_ms == 0 { Instant::ZERO } else { read_at });

            if self.protocols.council.doubt_end(now, ended, read_at) {
                self.follow_council(now);
            } else if ended.is_inferred() || age_ms == 0 {
                self.believe_end(now, ended);
            } else {
                // No last node has ended this council, so this node must not replace a claim that names it.
                let inferred = self.protocols.council.as_inferred_end_after(&ended);
                self.learn_of_end(now, inferred, NOBODY);
                self.announcements.note_claimed_end(&inferred);
                self.protocols.council.rise_above_end(&self.protocols.clocks(now), &ended);
            }
        } else if self.protocols.council.record().cluster != ended.cluster {
            // The members of that council join this one, so its fencing tokens have to be greater.
            let (clocks, last) = (self.protocols.clocks(now), Version { term: ended.term, seq: 0 });
            self.protocols.council.start_election_above(&clocks, last);
            if let Some((leader, term)) = self.announcements.known_leader(&self.protocols, now)
                && term <= ended.term
            {
                self.end_news.pass_on(ended, leader);
            }
        }
        self.end_news.note_leases(now + Duration::from_millis(leases_ms.into()));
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
            (council.has_vote() || has_no_other_news()) && (is_final || !self.may_ignore_claim(now))
        };
        let may_live_on = || ended.is_inferred() && !believes();
        // In a later generation, this council has overtaken the one that has ended.
        cluster == ended.cluster && term.generation() <= ended.term.generation() && !may_live_on()
    }

    fn believe_end(&mut self, now: Instant, ended: EndedCouncil) {
        // Nothing else would bring a member without a vote back if the news is outdated.
        let is_final = self.protocols.council.has_vote() || !ended.is_inferred();
        self.learn_of_end(now, ended, NOBODY);
        if is_final {
            self.announcements.note_claimed_end(&ended);
        }
    }

    /// The claim has not shown that the news of an end is outdated, or the driver has not read it in time.
    pub(super) fn believe_doubted_end(&mut self, now: Instant) {
        let ended = self.protocols.council.take_doubted_end();
        if let Some(ended) =
            ended.filter(|it| self.may_have_ended_as(now, *it, self.end_news.is_final()))
        {
            self.believe_end(now, ended);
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

    /// Another node has ended the council. Lost voters of it may have a leader all the same, so this node tells them,
    /// and leaves the clients of that leader time before it founds the next council.
    fn learn_of_end(&mut self, now: Instant, ended: EndedCouncil, founder: u64) {
        let Record { cluster, ref state, .. } = *self.protocols.council.record();
        if cluster == 0 {
            return self.forget_ended(now, ended, founder);
        }
        let leader =
            self.announcements.known_leader(&self.protocols, now).map(|(leader, _)| leader);
        let voters = leader.into_iter().chain(state.configuration.voters().map(|it| it.address));
        self.end_news.begin(now, self.protocols.council.as_ended(), ended, voters);
        self.end_news.note_leases(now + state.constants.promise());
        self.forget_ended(now, ended, founder);
        let clocks = self.protocols.clocks(now);
        self.protocols.council.assume_longest_promise(&clocks);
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

    /// Call this when the founding claim names this node, but the node has joined another council, which has had no
    /// leader for a while. Its voters cannot lead beside this claim, and may have forgotten their council because of
    /// it. So this node forgets that council, too, and can [found](Self::found_by_claim) the next one.
    ///
    /// A [voter of the first release](Self::has_first_release_voter) never reads the claim, and may lead where this
    /// node cannot reach it. Beside such a voter, the node waits until members with other node ids have the
    /// addresses of most voters.
    pub fn give_up_council_for_own_claim(&mut self, now: Instant) {
        let council = &self.protocols.council;
        let may_lead = self.may_ignore_claim(now);
        if council.claimant().is_some() && !council.has_claimant(council.me().id) && !may_lead {
            self.note_ended_council(now, council.as_inferred_end(), council.me().id);
        }
    }

    /// Call this when the founding claim has changed to another `founder`, and the council of this node has had no
    /// leader for a while. If the first release has founded this council, that founder may not see that its claim is a
    /// later one, and waits while a member remembers the council. So this node forgets it if the founder is a member.
    pub fn give_up_council_for_waiting_founder(&mut self, now: Instant, founder: u64) {
        let Protocols { council, swim, .. } = &self.protocols;
        let is_member = |(_, it): (usize, Member<'_>)| it.id == founder && it.is_live();
        let waits = council.record().cluster & OF_CLAIMANT == 0 && swim.members(0).any(is_member);
        if let Some(own) = council.council_of_other_founder(founder, true)
            && waits
            && !self.may_ignore_claim(now)
        {
            self.note_ended_council(now, own, founder);
        }
    }

    /// Call this when the founding claim is that of this node's council, which has had no leader for a while. Some
    /// voters may have forgotten the council because of an earlier claim. If the live voters are a majority only
    /// together with those, they forget it, too. Then one of them can found the next council.
    pub fn give_up_half_forgotten_council(&mut self, now: Instant) {
        let Protocols { council, swim, .. } = &self.protocols;
        let Record { cluster, state, .. } = council.record();
        let (configuration, voters) = (&state.configuration, state.configuration.old_set());
        let trace = Trace::of(voters, &state.constants);
        // `forgetting` counts those that have forgotten the council, or would do so.
        let (mut intact, mut forgetting) = (0, 0);
        for voter in voters {
            let Some(member) = swim.member(voter.address) else { continue };
            let is_intact = member.is_live() && [voter.id, NOBODY].contains(&member.id);
            let would_forget = is_intact && !swim.runs_first_release(voter.address);
            intact += usize::from(is_intact);
            let has_forgotten = member.id != voter.id && trace.is_in(member.id, *cluster);
            forgetting += usize::from(would_forget || has_forgotten);
        }
        let half = voters.len() / 2;
        if council.has_vote() && !configuration.is_joint() && intact <= half && forgetting > half {
            self.learn_of_end(now, council.as_inferred_end(), NOBODY);
        }
    }

    /// Returns `None` unless this node has [inferred](EndedCouncil::is_inferred) the end of its council, and the ids of
    /// the members show that most voters have forgotten that council, too. Then it can have no new leader. The result
    /// is how long its last lease may still last.
    #[must_use]
    pub fn last_lease_of_forgotten_council(&self) -> Option<Duration> {
        let ended = self.protocols.council.ended().filter(EndedCouncil::is_inferred)?;
        Trace::find_majority(ended.cluster, self.members(0).map(|(_, member)| member.id))
    }

    /// Whether this node's council seems founded with the claim, by a release that takes the cluster id from the claim.
    /// Then a claim of another origin is a later one, even if this node has never read that of its council.
    #[must_use]
    pub fn has_origin_of_claim(&self) -> bool {
        has_origin_of_claim(self.protocols.council.record().cluster, self.earliest_known_term())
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

    /// Sets whether the founding claim may name this node, although it has joined a council instead of founding one.
    /// With `true`, the node waits for up to 30 s before it leaves, so that the driver can give the claim to that
    /// council. Call this in each round of the loop. It needs [`set_ends_council`](Self::set_ends_council).
    pub fn set_holds_unused_claim(&mut self, holds: bool) {
        // The leader has to learn that the claim shows a removal now.
        let is_telling = self.removal_news.poll_timeout() != Instant::FAR_FUTURE;
        self.tasks.ending = match self.tasks.ending {
            Ending::IfLast if holds => Ending::GivesClaim,
            Ending::GivesClaim if !holds && !is_telling => Ending::IfLast,
            ending => ending,
        };
    }

    /// Whether this council may have a leader whatever the claim says.
    fn may_ignore_claim(&self, now: Instant) -> bool {
        self.has_first_release_voter(now) && !self.has_lost_most_voters(now)
    }

    /// Whether this node knows that a voter of its council runs the first release.
    #[must_use]
    pub fn has_first_release_voter(&self, now: Instant) -> bool {
        self.voters(now).iter().any(|it| self.protocols.swim.runs_first_release(it.address))
    }

    /// Whether live members with other node ids have the addresses of most voters. These voters have forgotten their
    /// council, or have lost their disks. Unlike silence, this shows that they elect no leader elsewhere.
    fn has_lost_most_voters(&self, now: Instant) -> bool {
        let voters = self.voters(now);
        let lost = voters.iter().filter(|it| it.state == Some(State::Alive) && !it.is_live);
        lost.count() > voters.len() / 2
    }

    /// Call this for each founding claim that names a `founder`. If it has a [mark](ClaimMark), a council that this
    /// node founds or recovers later does not begin in an earlier generation.
    pub fn note_mark(&mut self, founder: u64) {
        self.protocols.council.note_mark(founder);
    }

    /// Call this when the `founder` in the founding claim is that of this node's council.
    ///
    /// If the [mark](ClaimMark) says that a forced recovery has replaced the council, the node may forget it. The
    /// council takes a later generation if this node has just recovered it, or has read a later mark that is gone now.
    /// If the claim [shows a removal](ClaimMark::shows_removal), the council leads only in a term of the present time.
    pub fn handle_own_claim(&mut self, now: Instant, founder: u64) {
        self.note_mark(founder);
        if ClaimMark::shows_removal(founder) {
            let council = &mut self.protocols.council;
            if council.note_removed_claim(now) || !council.may_clear_removal() {
                self.removal_news.begin(now);
            }
            self.follow_council(now);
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

    /// Whether the `founder` in the founding claim is a voter of this node's council. If the first release has founded
    /// that council, nothing else shows that such a claim belongs to it.
    #[must_use]
    pub fn has_voter_as_founder(&self, now: Instant, founder: u64) -> bool {
        let council = &self.protocols.council;
        // Without a leader, a new founder may have the address of a lost voter that the announcement names.
        let is_announced = || {
            self.leader(now, None).leader.is_some()
                && self.voters(now).iter().any(|voter| voter.id == founder && voter.is_live)
        };
        council.record().state.configuration.contains(founder) || is_announced()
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

    /// `founder` is the node that the claim names as the founder of the next council.
    fn forget_ended(&mut self, now: Instant, ended: EndedCouncil, founder: u64) {
        let Self { protocols, announcements, .. } = self;
        let clocks = protocols.clocks(now);
        let council = &protocols.council;
        // A founder that has restarted may have believed an old announcement of the ended council. It has no version of
        // that council to forget, and all other nodes wait for its id.
        let is_founder = founder == council.me().id && !council.has_council();
        // This node may found the next council, and its cluster id has to be new. But its state directory may be from a
        // snapshot, with an id that has already founded one.
        let needs_id = founder == NOBODY || council.record().cluster != 0 && !is_founder;
        let id = needs_id.then(|| protocols.draw_id());
        let id = id.map(|drawn| protocols.council.id_after_end(&ended, drawn));
        protocols.council.note_end(&clocks, &ended, id);
        if let Some(id) = id {
            protocols.swim.set_id(now, id);
            // The claim names the former id at most.
            if matches!(self.tasks.founders, Founders::Claimant(..)) {
                self.tasks.founders = Founders::None;
            }
        }
        announcements.note_end(&protocols.council, now, ended);
        self.follow_council(now);
    }
}
