//! A node forgets a council that has ended, or that can have no leader any more. Then it can found or join the next
//! one. The section "Ending" of `docs/council.md` has the rules.

use super::Node;
use super::founding::Founders;
use super::protocols::Protocols;
use crate::council::{
    EndedCouncil, NOBODY, OF_CLAIMANT, Record, Trace, Voter, are_most, majority_of,
};
use crate::member::{Member, State};
use crate::time::{Duration, Instant};

impl<const N: usize> Node<N> {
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
        let is_member = || swim.live_members_with_id(founder).next().is_some();
        let waits = council.record().cluster & OF_CLAIMANT == 0 && is_member();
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
        let (configuration, me) = (&state.configuration, council.me().id);
        let trace = Trace::of(me, configuration, &state.constants);
        let is_intact = |voter: &Voter| {
            let member = swim.member(voter.address);
            member.is_some_and(|it| it.is_live() && [voter.id, NOBODY].contains(&it.id))
        };
        // This voter has left a trace, or would do so.
        let leaves_trace = |voter: &&Voter| {
            let has_trace = |it: Member<'_>| it.id != voter.id && trace.is_in(it.id, *cluster);
            let would_forget = is_intact(voter) && !swim.runs_first_release(voter.address);
            Trace::is_left_by(voter.id, configuration)
                && (would_forget || swim.member(voter.address).is_some_and(has_trace))
        };
        let (old, new) = (configuration.old_set(), configuration.new_set());
        let lacks_majority = [old, new].iter().any(|set| {
            !set.is_empty() && !are_most(set.iter().filter(|it| is_intact(it)).count(), set)
        });
        let are_traces_enough =
            old.iter().filter(leaves_trace).count() >= majority_of(old.len().max(new.len()));
        // The traces may be from a merge. Then this node has to follow, and must not found a third council.
        let may_follow = council.has_hidden_claim() && self.other_council().is_some();
        if council.has_vote()
            && !may_follow
            && Trace::is_left_by(me, configuration)
            && lacks_majority
            && are_traces_enough
        {
            self.learn_of_end(now, council.as_inferred_end(), NOBODY);
        }
    }

    /// Call this with the `founder` in the founding claim if this node has no council, or has known no leader for a
    /// while. If most voters have forgotten the council of that claim, or the one in which this node has no vote, the
    /// node infers its end. So it can found the next council, even if none of those voters can read the claim.
    pub fn give_up_forgotten_council(&mut self, now: Instant, founder: u64) {
        let council = &self.protocols.council;
        let lost = match council.claimant() {
            Some(_) if !council.has_vote() => council.as_inferred_end(),
            None if !council.ended().is_some_and(|it| it.is_founded_by(founder)) => {
                EndedCouncil::of_claim(founder)
            }
            _ => return,
        };
        if self.last_lease_by_traces(lost).is_some() {
            self.forget_ended(now, lost, founder);
        }
    }

    /// Returns `None` unless this node has [inferred](EndedCouncil::is_inferred) the end of its council, and the ids of
    /// the members show that most voters have forgotten that council, too. Then it can have no new leader. The result
    /// is how long its last lease may still last.
    #[must_use]
    pub fn last_lease_of_forgotten_council(&self) -> Option<Duration> {
        self.last_lease_by_traces(self.protocols.council.ended().filter(EndedCouncil::is_inferred)?)
    }

    /// Whether the `founder` in the founding claim has the mark of a council that has merged into the one of this node:
    /// the ids of the members show that most voters have left it, and this council has a leader. The driver then
    /// replaces the claim, which would otherwise end this council at its next outage.
    #[must_use]
    pub fn has_absorbed(&self, now: Instant, founder: u64) -> bool {
        self.is_marked(founder)
            && self.may_have_leader(now)
            && self.last_lease_by_traces(EndedCouncil::of_claim(founder)).is_some()
    }

    fn last_lease_by_traces(&self, ended: EndedCouncil) -> Option<Duration> {
        Trace::find_majority(ended.cluster, self.members(0).map(|(_, member)| member.id))
    }

    /// Whether this council may have a leader whatever the claim says.
    pub(super) fn may_ignore_claim(&self, now: Instant) -> bool {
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
        let lost =
            voters.iter().filter(|it| it.state == Some(State::Alive) && self.has_lost_vote(it));
        lost.count() >= majority_of(voters.len())
    }

    /// Another node has ended the council. Lost voters of it may have a leader all the same, so this node tells them,
    /// and leaves the clients of that leader time before it founds the next council.
    pub(super) fn learn_of_end(&mut self, now: Instant, ended: EndedCouncil, founder: u64) {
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

    /// `founder` is the node that the claim names as the founder of the next council.
    pub(super) fn forget_ended(&mut self, now: Instant, ended: EndedCouncil, founder: u64) {
        let Self { protocols, announcements, .. } = self;
        let clocks = protocols.clocks(now);
        let council = &protocols.council;
        // A founder that has restarted may have believed an old announcement of the ended council. It has no version of
        // that council to forget, and all other nodes wait for its id.
        // A former voter may have believed one, too, and the other nodes count its trace.
        let me = council.me().id;
        let keeps_id =
            !council.has_council() && (founder == me || council.own_trace(ended.cluster).is_some());
        // This node may found the next council, and its cluster id has to be new. But its state directory may be from a
        // snapshot, with an id that has already founded one.
        let needs_id = founder == NOBODY || council.record().cluster != 0 && !keeps_id;
        let id = needs_id.then(|| protocols.draw_id());
        // Another member may have told this node of the end.
        let claimed = if founder == NOBODY { announcements.next_founder() } else { founder };
        let id = id.map(|drawn| protocols.council.id_after_end(&ended, claimed, drawn));
        protocols.council.note_forgotten(&ended, claimed);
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
