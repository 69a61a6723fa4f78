//! The leader regularly checks whether to change the voters. `council::choice` chooses the voters.

use heapless::Vec;

use super::id_conflicts::IdConflicts;
use super::protocols::{Protocols, is_live};
use super::voter_watch::VoterWatch;
use crate::config::tag;
use crate::council::{
    Eligible, Gossip, NOBODY, PeerStatus, PossibleVoter, Rule, ShowMembers, Voter, Voters,
    choose_voters, voter_target,
};
use crate::limits::COUNCIL_PEERS;
use crate::member::{Member, State};
use crate::time::{Duration, Instant};
use crate::wire::crc_32c;

/// The leader replaces a voter that has not answered for this long, even if gossip says it is alive.
const VOTER_TIMEOUT: Duration = Duration::from_secs(10);

/// If this many heartbeat intervals take longer than [`VOTER_TIMEOUT`], the leader waits that long instead.
const UNANSWERED_HEARTBEATS: u32 = 3;

/// During a change of voters, a node that is there answers at least once in this time.
const PRESENCE: Duration = Duration::from_secs(3);

/// A new leader waits for the disk of a voter only while that voter answers once in each period of this length.
const ANSWER_PERIOD: Duration = Duration::from_secs(5);

/// It asks such a voter this often, although its periodic tasks may run more often.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Describes a member for `council::choice`. `since` is the time of the member's last change of state. `is_leaving`
/// says whether this node is about to leave.
pub(super) fn possible_voter<const N: usize>(
    protocols: &Protocols<N>,
    id_conflicts: &IdConflicts,
    watch: &VoterWatch,
    is_leaving: bool,
    now: Instant,
    (member, since): (Member<'_>, Instant),
) -> PossibleVoter {
    let council = &protocols.council;
    let mut possible = describe_member(protocols, id_conflicts, watch, now, (member, since));
    // A member that could not become a voter because it was leaving may have returned. A voter that leaves has no time
    // to wait until the leader forgets that failure. A member that is not alive may still return.
    let may_be_back = member.state != State::Alive
        || since > council.last_failed_learner_at() && council.is_any_voter_leaving();
    let is_passed_over = !council.record().state.configuration.contains(member.id)
        && !may_be_back
        && council.has_failed_to_join(now, member.id);
    possible.is_suitable &= !(member.own && is_leaving || is_passed_over);
    possible
}

/// Like [`possible_voter`], while the quorum needs voters that stop. These have no time to wait until the leader has
/// forgotten a failed learner, or has waited for one failed disk after another. So the leader only tries such members
/// last, and in another order after each failure.
pub(super) fn possible_voter_at_stop<const N: usize>(
    protocols: &Protocols<N>,
    id_conflicts: &IdConflicts,
    watch: &VoterWatch,
    now: Instant,
    (member, since): (Member<'_>, Instant),
) -> PossibleVoter {
    let council = &protocols.council;
    let turn = if protocols.swim.condition(member.address).is_unready() {
        0
    } else if council.has_failed_to_join(now, member.id) {
        let seed = member.id ^ council.last_failed_learner_at().as_micros();
        1 + u64::from(crc_32c(&seed.to_le_bytes()))
    } else {
        u64::MAX
    };
    PossibleVoter { turn, ..describe_member(protocols, id_conflicts, watch, now, (member, since)) }
}

/// Describes a member, whether or not it has lately failed to become a voter.
fn describe_member<const N: usize>(
    protocols: &Protocols<N>,
    id_conflicts: &IdConflicts,
    watch: &VoterWatch,
    now: Instant,
    (member, since): (Member<'_>, Instant),
) -> PossibleVoter {
    let council = &protocols.council;
    let voter = Voter { id: member.id, address: member.address };
    let is_alive = member.state == State::Alive;
    let peer = council.peers().find(|peer| peer.voter == voter);
    let votes = council.record().state.configuration.contains(voter.id);
    let answers = if votes && !member.own {
        let heartbeats = council.record().state.constants.heartbeat().times(UNANSWERED_HEARTBEATS);
        // A voter that leaves cannot wait until the leader has missed enough answers of a failed one.
        let is_given_up = member.state == State::Failed && council.is_any_voter_leaving();
        !is_given_up && council.has_answered(now, voter.id, VOTER_TIMEOUT.max(heartbeats))
    } else {
        (is_alive || is_present(protocols, now, &voter)) && voter.id != NOBODY
    };
    let is_stopping = protocols.swim.condition(member.address).is_stopping();
    let is_unfit = member.state == State::Left
        || id_conflicts.contains(voter.id)
        || peer.is_some_and(|peer| peer.resigns);
    PossibleVoter {
        voter,
        stable: if is_alive { now.since(since) } else { Duration::ZERO },
        zone: tag(member.tags, "zone").map_or(0, |zone| crc_32c(zone.as_bytes()).max(1)),
        is_suitable: !is_unfit && !must_not_vote(&member),
        answers: answers && (votes || !is_stopping) && !watch.is_useless(now, voter.id),
        is_stopping,
        has_locks: !protocols.swim.lacks_locks(member.address),
        turn: council.learner_turn(now, voter.id),
    }
}

/// Whether a node answers this leader while a voter leaves, and has not left itself. Gossip may declare a distant node
/// failed again and again, but the node may be the only one that can take over.
fn is_present<const N: usize>(protocols: &Protocols<N>, now: Instant, voter: &Voter) -> bool {
    let Protocols { council, swim, .. } = protocols;
    let has_answered = |it: PeerStatus| it.voter == *voter && now.since(it.heard_at) < PRESENCE;
    council.is_any_voter_leaving()
        && council.peers().any(has_answered)
        && swim.member(voter.address).is_some_and(|member| member.state != State::Left)
}

pub(super) fn must_not_vote(member: &Member<'_>) -> bool {
    tag(member.tags, "voter") == Some("never")
}

/// How many voters the council should have.
pub(super) fn target<const N: usize>(protocols: &Protocols<N>) -> usize {
    let (state, members) = (&protocols.council.record().state, protocols.swim.status());
    let voters = state.configuration.old_set().len();
    voter_target(state.constants.voters, members.alive + members.suspect, voters)
}

/// A voter that writes to its disk acknowledges nothing, like one that is out of reach. So a new leader asks such
/// voters for their details, which they send in any case. `last_run` is the time of the previous periodic tasks.
pub(super) fn probe_writing_voters<const N: usize>(
    protocols: &mut Protocols<N>,
    last_run: Instant,
    now: Instant,
) {
    let Protocols { council, swim, .. } = protocols;
    let Some(elected_at) = council.elected_at() else { return };
    let is_new = elected_at >= last_run;
    // A founder is the only voter, and needs the answers for its founding.
    if council.is_only_voter() || !is_new && !council.awaits_first_writes() {
        return;
    }
    let begins = |period: Duration| {
        let number = |at: Instant| at.since(elected_at).as_micros() / period.as_micros();
        is_new || number(now) != number(last_run)
    };
    if begins(ANSWER_PERIOD) {
        // A voter that has lost its disk answers as another node.
        let answers = |voter: &Voter| swim.has_answered(voter.address) && is_live(swim, voter);
        council.note_silent(|voter| !is_new && !answers(voter));
        swim.forget_answers();
    }
    if council.awaits_first_writes() && begins(PROBE_INTERVAL) {
        let term = council.record().term;
        let behind = council.peers().filter(|peer| peer.accepted.term < term);
        behind.for_each(|peer| swim.request_details(peer.voter.address));
    }
}

/// Checks the voters, and takes the next step if they have to change. Only the leader calls this.
pub(super) fn update_voters<const N: usize>(
    protocols: &mut Protocols<N>,
    id_conflicts: &IdConflicts,
    watch: &mut VoterWatch,
    eligible: &Eligible,
    is_leaving: bool,
    now: Instant,
) {
    // The leader would give a vote back to the very node that has forgotten the council.
    if protocols.council.doubts_until().is_some() {
        return;
    }
    let clocks = protocols.clocks(now);
    let own = protocols.swim.member(protocols.own_address());
    let gives_up_vote = is_leaving || own.is_some_and(|own| must_not_vote(&own));
    // If a voter leaves, its change goes on: a successor that only stops is better than none.
    let is_stopping_learner = |it: &Voter| {
        let council = &protocols.council;
        protocols.swim.condition(it.address).is_stopping()
            && !council.record().state.configuration.old_set().contains(it)
            && !council.is_any_voter_leaving()
    };
    let is_there = |it: &Voter| {
        (is_live(&protocols.swim, it) || is_present(protocols, now, it)) && !is_stopping_learner(it)
    };
    let peers = protocols.council.peers().map(|peer| peer.voter);
    let gone: Vec<u64, COUNCIL_PEERS> = peers.filter(|it| !is_there(it)).map(|it| it.id).collect();
    let Protocols { council, swim, .. } = protocols;
    council.note_gossip(|voter| Gossip {
        seems_dead: swim.member(voter.address).is_none_or(|it| it.state != State::Alive),
        is_stopping: swim.condition(voter.address).is_stopping(),
        lacks_locks: swim.lacks_locks(voter.address),
    });
    watch.observe(council, &clocks, &|voter| swim.condition(voter.address));
    council.abandon_change_if(&clocks, &|voter| gone.contains(&voter.id));
    if council.record().state.configuration.is_joint() || council.update_addresses(&clocks) {
        return;
    }
    if watch.is_check_due(now) && council.is_only_voter() {
        // The only voter checks its disk by storing its record again. It proposes no new version: a founder can give up
        // its council for another one only while the council is in its first version. See "After the first version" in
        // `docs/council.md`.
        watch.note_check(now);
        council.store_again();
    }
    let is_urgent = council.is_any_voter_leaving();
    let leaving_since = watch.note_leaving(now, is_urgent || gives_up_vote);
    let has_slow_learners = council.has_slow_learners(now, leaving_since);
    let mut review = Review {
        protocols,
        id_conflicts,
        watch,
        eligible: if is_urgent { &Eligible::AT_ONCE } else { eligible },
        is_leaving,
        gives_up_vote,
        is_urgent,
        has_slow_learners,
        is_at_stop: false,
        stopping_voter: None,
        has_enough_ready: false,
        now,
    };
    review.plan_for_stops();
    let Some(step) = review.next_step() else { return };
    let council = &mut protocols.council;
    // If the council refuses the step, the next call tries again.
    let _ = match step {
        Step::CheckDisks => council.renew_version(&clocks),
        // If the successor fails, a leader with a disk is elected again.
        Step::Transfer(to) if is_urgent && council.poll_persist().is_none() => {
            council.transfer(&clocks, to)
        }
        Step::Transfer(to) => match council.prepare_transfer(&clocks, to) {
            Ok(Some(to)) if is_urgent => council.transfer(&clocks, to),
            Ok(Some(to)) => council.give_way(&clocks, to).map(|()| watch.note_given_way(now)),
            waiting => waiting.map(drop),
        },
        Step::PassOn => council.transfer(&clocks, NOBODY).map(|()| watch.note_passed_on()),
        Step::Change(voters) => council.change_voters(&clocks, &voters),
        Step::PassOver(learner) => {
            council.pass_over(&clocks, learner);
            Ok(())
        }
        Step::RetryLearners => {
            if watch.take_second_chance(council, now) {
                council.forget_failed_learners();
            }
            Ok(())
        }
    };
}

/// What the leader does next about its voters.
#[allow(clippy::large_enum_variant, reason = "the core has no heap, and a step is not stored")]
enum Step {
    /// It proposes a new version, which shows whether the voters can still write to their disks.
    CheckDisks,
    /// It transfers its leadership to this voter, or to any voter if the id is [`NOBODY`].
    Transfer(u64),
    /// It leaves, and has found no successor. It lets another voter lead, which may reach more members.
    PassOn,
    Change(Voters),
    /// It tries another member instead of the learner with this id.
    PassOver(u64),
    /// It leaves as the only voter, and has found no successor. It passes over members that have lately failed to
    /// become voters, for example because they are too far away. The distance of an only voter does not matter, so it
    /// tries these members again.
    RetryLearners,
}

/// What the leader knows when it checks its voters. The configuration is not joint.
struct Review<'a, const N: usize> {
    protocols: &'a Protocols<N>,
    id_conflicts: &'a IdConflicts,
    watch: &'a VoterWatch,
    eligible: &'a Eligible,
    /// The leader is about to leave.
    is_leaving: bool,
    /// The leader is about to leave, or has the tag `voter=never`.
    gives_up_vote: bool,
    /// The leader or another voter is about to leave.
    is_urgent: bool,
    /// A learner has taken too long since a voter began to give up its vote.
    has_slow_learners: bool,
    /// Voters stop, and the others are no majority.
    is_at_stop: bool,
    /// The id of a voter that stops, and that the leader replaces like a silent one.
    stopping_voter: Option<u64>,
    /// At such a stop, the spare members that are [ready](Self::is_ready) are enough for a majority. The others get no
    /// vote then, because a change waits for all its learners.
    has_enough_ready: bool,
    now: Instant,
}

impl<const N: usize> Review<'_, N> {
    /// Voters that stop may never return. If the others are no majority, the leader replaces them one by one, but only
    /// by members that keep their records: these may be the next to stop. The number of voters stays the same.
    fn plan_for_stops(&mut self) {
        let Protocols { council, swim, .. } = self.protocols;
        let stops = |voter: &&Voter| swim.condition(voter.address).is_stopping();
        let majority = self.voters().len() / 2 + 1;
        let staying = self.voters().iter().filter(|it| !stops(it) && self.is_well(it)).count();
        if staying >= majority
            || !self.voters().iter().any(|it| stops(&it))
            || !council.follows(Rule::ReplaceStoppingVoters)
        {
            return;
        }
        // While a voter leaves, the leader has its own ways with failed learners.
        (self.eligible, self.is_at_stop) = (&Eligible::AT_ONCE, !self.is_urgent);
        let spares = || self.spares().filter(|c| self.is_durable_spare(c));
        let (all, ready) = (spares().count(), spares().filter(|c| self.is_ready(c)).count());
        self.has_enough_ready = self.is_at_stop && staying + ready >= majority;
        // Silent voters, and those that leave, are replaced first.
        if staying + all >= majority && self.voters().iter().all(|it| self.is_well(it)) {
            // A voter that has already stopped goes first, because the others have to store the change.
            let timeout = council.record().state.constants.election_timeout();
            let rank =
                |it: &&Voter| (it.id == self.me(), council.has_answered(self.now, it.id, timeout));
            self.stopping_voter =
                self.voters().iter().filter(stops).min_by_key(rank).map(|it| it.id);
        }
    }

    /// The members that could get a vote.
    fn spares(&self) -> impl Iterator<Item = PossibleVoter> {
        let members = self.protocols.swim.members_with_last_change().map(|row| self.describe(row));
        members.filter(|c| c.is_suitable && c.answers && !self.voters().contains(&c.voter))
    }

    /// Whether nothing suggests that this member would fail as a learner.
    fn is_ready(&self, member: &PossibleVoter) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        !swim.condition(member.voter.address).is_unready()
            && !council.has_failed_to_join(self.now, member.voter.id)
    }

    /// A learner that seems cut off from this leader, if another member could take its place. A learner whose disk is
    /// writing says so, unless it runs the first release.
    fn unreachable_learner(&self) -> Option<u64> {
        let Protocols { council, swim, .. } = self.protocols;
        let may_be_writing = |at| swim.condition(at).is_unready() || swim.runs_first_release(at);
        let clocks = self.protocols.clocks(self.now);
        let silent = council.silent_learners(&clocks).find(|it| !may_be_writing(it.address))?;
        let is_untried =
            |c: PossibleVoter| self.is_ready(&c) && council.learners().all(|it| *it != c.voter);
        self.spares().any(is_untried).then_some(silent.id)
    }

    fn is_durable_spare(&self, member: &PossibleVoter) -> bool {
        !self.voters().contains(&member.voter)
            && self.protocols.swim.condition(member.voter.address).keeps_record()
    }

    fn next_step(&self) -> Option<Step> {
        let are_well = self.voters().iter().all(|voter| self.is_well(voter));
        // Other nodes store a council that a voter remembers, but not a first version, which may be given up.
        let is_first = self.protocols.council.record().state.id.seq == 1 && !self.is_only_voter();
        if is_first || are_well && self.watch.is_check_due(self.now) {
            return Some(Step::CheckDisks);
        }
        if are_well && self.voters().len() == target(self.protocols) {
            return None;
        }
        if let Some(successor) = self.next_leader() {
            return Some(Step::Transfer(successor));
        }
        if self.awaits_first_answer() {
            return None;
        }
        if let Some(learner) = self.unreachable_learner() {
            return Some(Step::PassOver(learner));
        }
        let needs_successor =
            self.is_leaving && self.is_only_voter() && !self.has_hopeful_learner();
        match self.next_voters() {
            Some(next) if self.should_pass_on(&next) => Some(Step::PassOn),
            Some(next) => Some(Step::Change(next)),
            None => needs_successor.then_some(Step::RetryLearners),
        }
    }

    /// Whether the only voter tries the members again, and its learner may still answer for the first time. Gossip may
    /// declare a distant member failed before its first answer arrives.
    fn awaits_first_answer(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let may_answer = |peer: PeerStatus| {
            peer.heard_at == Instant::ZERO
                && !council.has_failed_to_join(self.now, peer.voter.id)
                && swim.member(peer.voter.address).is_some_and(|it| it.state != State::Left)
        };
        self.watch.has_given_second_chance()
            && council.awaits_learners()
            && council.peers().all(may_answer)
    }

    /// Whether the leader waits for a learner that is still there, and has not declined.
    fn has_hopeful_learner(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let is_hopeful =
            |it: &Voter| is_live(swim, it) && !council.has_failed_to_join(self.now, it.id);
        council.awaits_learners() && council.learners().any(is_hopeful)
    }

    /// Whether a leader that leaves should let another voter try, before it makes itself the only voter (`next`). A
    /// member that stays may be cut off from this leader only. Each voter does this once.
    fn should_pass_on(&self, next: &Voters) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let would_be_alone = self.is_leaving && next.iter().all(|voter| voter.id == self.me());
        let others = || swim.members_with_last_change().filter(|(member, _)| !member.own);
        let may_stay = |member: &Member<'_>| {
            let resigns = council.peers().any(|peer| peer.voter.id == member.id && peer.resigns);
            member.is_live() && !resigns && !must_not_vote(member)
        };
        let is_reached = |member: &Member<'_>| {
            let is_voter = council.record().state.configuration.contains(member.id);
            !is_voter
                && member.state == State::Alive
                && council.have_failed_learners_answered(self.now)
        };
        let can_lead = |c: PossibleVoter| c.answers && self.voters().contains(&c.voter);
        would_be_alone
            && !self.watch.has_passed_on()
            && others().any(|(member, _)| may_stay(&member) && !is_reached(&member))
            && others().map(|row| self.describe(row)).any(can_lead)
    }

    /// The voter to which the leader has to transfer its leadership now; [`NOBODY`] = any voter. A leader that leaves
    /// usually replaces the other voters that leave first, and then `shutdown.rs` transfers its leadership.
    fn next_leader(&self) -> Option<u64> {
        // If this leader was elected again after it gave way, it does not interrupt the leadership again and again.
        if self.is_only_voter() || !self.is_urgent && self.watch.has_just_given_way(self.now) {
            return None;
        }
        let has_failed_disk = self.watch.is_useless(self.now, self.me());
        let council = &self.protocols.council;
        let others = self.voters().iter().filter(|voter| voter.id != self.me());
        if self.is_urgent && has_failed_disk && others.clone().any(|it| self.may_succeed(it)) {
            // Voters that leave still vote. So one of them can lead instead of a leader that could not store their
            // replacement.
            return Some(NOBODY);
        }
        let well = others.filter(|voter| self.is_well(voter));
        let gives_way = if self.is_leaving { self.only_removes() } else { self.gives_up_vote };
        // A check shows whether a voter is still slow, but is a risk for the lease.
        let electing =
            well.clone().filter(|it| self.do_voters_go() || council.can_elect_alone(it.id));
        let must_transfer =
            gives_way || has_failed_disk && electing.count() > self.voters().len() / 2;
        // If no transfer has worked, the leader changes the voters itself.
        let untried = well.filter(|it| self.may_succeed(it)).map(|voter| voter.id);
        untried.min_by_key(|id| council.failed_check_at(self.now, *id)).filter(|_| must_transfer)
    }

    /// Whether a voter leaves, or those that stop are a majority.
    const fn do_voters_go(&self) -> bool {
        self.is_urgent || self.is_at_stop
    }

    /// Whether a transfer to this voter may work. While voters go, there is no time to check one again.
    fn may_succeed(&self, voter: &Voter) -> bool {
        let council = &self.protocols.council;
        let lease = council.record().state.constants.lease();
        let is_hopeless = || {
            council.failed_check_at(self.now, voter.id).is_some()
                || self.watch.is_useless(self.now, voter.id)
                || !council.has_answered(self.now, voter.id, lease)
        };
        !(council.has_failed_as_successor(voter.id) || self.do_voters_go() && is_hopeless())
    }

    /// If voters go, the disk of this leader has failed, and the other voters could elect nobody, the leader makes
    /// another node the only voter. Call this if there is no [next leader](Self::next_leader).
    fn last_resort(&self, members: &ShowMembers<'_>) -> Option<Voters> {
        let Protocols { council, swim, .. } = self.protocols;
        let has_failed = |it: &Voter| council.failed_check_at(self.now, it.id).is_some();
        if !self.do_voters_go()
            || !self.watch.is_useless(self.now, self.me())
            || !self.voters().iter().any(has_failed)
        {
            return None;
        }
        let stops = |it: &Voter| swim.condition(it.address).is_stopping();
        let choose = |takes_first_release: bool| {
            let fits = |it: &Voter| {
                // At a stop, all nodes may restart.
                let keeps_vote = self.is_urgent
                    || self.voters().contains(it)
                    || swim.condition(it.address).keeps_record();
                !stops(it)
                    && keeps_vote
                    && (takes_first_release || !swim.runs_first_release(it.address))
            };
            let fitting = |see: &mut dyn FnMut(&PossibleVoter)| {
                members(&mut |c| {
                    if fits(&c.voter) {
                        see(c);
                    }
                });
            };
            choose_successors(self.me(), self.voters(), 1, self.eligible, &fitting)
        };
        // With a slow disk, a node of the first release is not elected even as the only voter.
        choose(false).or_else(|| choose(self.are_too_few_staying(&stops)))
    }

    /// The voters that should replace the present ones, if there are better ones.
    fn next_voters(&self) -> Option<Voters> {
        let (me, voters, only_removes) = (self.me(), self.voters(), self.only_removes());
        let members = |see: &mut dyn FnMut(&PossibleVoter)| {
            let rows = self.protocols.swim.members_with_last_change().map(|row| self.describe(row));
            rows.filter(|c| !only_removes || voters.contains(&c.voter)).for_each(|c| see(&c));
        };
        let successors = |target| choose_successors(me, voters, target, self.eligible, &members);
        if self.gives_up_vote && self.is_only_voter() {
            // If some members could not become voters together, one of them may still be able to lead alone.
            let have_failed = self.has_slow_learners || self.watch.has_given_second_chance();
            return successors(if have_failed { 1 } else { target(self.protocols) });
        }
        if let Some(only) = self.last_resort(&members) {
            return Some(only);
        }
        if self.stopping_voter == Some(me) && self.is_only_voter() {
            // One learner is enough, and may be at any distance. The successor has time to add more voters.
            return successors(1);
        }
        let is_going = self.is_leaving || self.protocols.council.is_stopping();
        match choose_voters(me, voters, target(self.protocols), self.eligible, &members) {
            // The machine of a leader that leaves or stops may be switched off at any time. So the council must not
            // depend on this node alone if another member stays.
            Some(alone) if is_going && alone.len() == 1 => successors(1).or(Some(alone)),
            None if self.stopping_voter == Some(me) => successors(1),
            chosen => chosen,
        }
    }

    /// Whether the leader removes the voters that leave, without a replacement. These voters give up after a while. If
    /// the other voters are no majority, there is no time to try one slow learner after another.
    fn only_removes(&self) -> bool {
        self.is_urgent
            && !self.is_only_voter()
            && self.has_slow_learners
            && self.are_too_few_staying(&|_| false)
    }

    /// Whether the voters that stay are no majority. Those that `is_excluded` do not count.
    fn are_too_few_staying(&self, is_excluded: &dyn Fn(&Voter) -> bool) -> bool {
        let stays = |it: &&Voter| {
            !is_excluded(it) && if it.id == self.me() { !self.is_leaving } else { self.is_well(it) }
        };
        self.voters().iter().filter(stays).count() <= self.voters().len() / 2
    }

    /// Whether a voter can stay one.
    fn is_well(&self, voter: &Voter) -> bool {
        let row = self.protocols.swim.member_with_last_change(voter.address);
        row.map(|row| self.describe(row))
            .is_some_and(|c| c.voter == *voter && c.is_suitable && c.answers)
    }

    fn describe(&self, row: (Member<'_>, Instant)) -> PossibleVoter {
        let Self { protocols, id_conflicts, watch, is_leaving, now, .. } = *self;
        let mut member = if self.is_at_stop {
            possible_voter_at_stop(protocols, id_conflicts, watch, now, row)
        } else {
            possible_voter(protocols, id_conflicts, watch, is_leaving, now, row)
        };
        if self.has_enough_ready {
            member.is_suitable &= self.voters().contains(&member.voter) || self.is_ready(&member);
        }
        if let Some(id) = self.stopping_voter {
            member.answers &= member.voter.id != id;
            member.is_suitable &=
                self.voters().contains(&member.voter) || self.is_durable_spare(&member);
        }
        member
    }

    fn voters(&self) -> &Voters {
        self.protocols.council.record().state.configuration.old_set()
    }

    fn is_only_voter(&self) -> bool {
        self.voters().len() == 1
    }

    fn me(&self) -> u64 {
        self.protocols.council.me().id
    }
}

/// Chooses new voters without the leader `me`, which gives up its vote. A voter that stays is the first choice, because
/// it has shown that it can vote.
fn choose_successors(
    me: u64,
    current: &Voters,
    target: usize,
    eligible: &Eligible,
    members: &ShowMembers<'_>,
) -> Option<Voters> {
    let others = |see: &mut dyn FnMut(&PossibleVoter)| {
        members(&mut |c| {
            if c.voter.id != me && c.is_suitable && c.answers {
                see(c);
            }
        });
    };
    let rank = |c: &PossibleVoter| {
        (!c.is_stopping, current.contains(&c.voter), c.turn, c.has_locks, c.stable)
    };
    let mut best: Option<PossibleVoter> = None;
    others(&mut |c| {
        if best.is_none_or(|best| rank(c) > rank(&best)) {
            best = Some(*c);
        }
    });
    let successor = best?.voter;
    // `choose_voters` adds more voters, as if the successor were the only voter already.
    let alone: Voters = [successor].into_iter().collect();
    choose_voters(successor.id, &alone, target, eligible, &others).or(Some(alone))
}
