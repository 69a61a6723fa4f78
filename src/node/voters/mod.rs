//! The leader regularly checks whether to change the voters. `council::choice` chooses the voters.

mod inquiry;
mod lockless;
mod members;
mod placement;
mod search;
mod silences;
mod stops;
mod successors;
mod transfers;
mod trials;

use heapless::Vec;

pub(super) use self::lockless::note_if_unchosen;
use self::members::is_present;
pub(super) use self::members::{must_not_vote, possible_voter, possible_voter_at_stop};
pub(super) use self::search::Search;
pub(super) use self::silences::Silences;
pub(super) use self::successors::probe_successors;
pub(super) use self::transfers::Transfers;
pub(super) use self::trials::Trials;
use super::id_conflicts::IdConflicts;
use super::protocols::{Protocols, is_live, may_be_live};
use super::shutdown::Shutdown;
use super::voter_watch::VoterWatch;
use crate::council::{
    Constants, Council, Eligible, Gossip, NOBODY, PeerStatus, PossibleVoter, Rule, Voter, Voters,
    are_most, choose_voters, voter_target,
};
use crate::limits::COUNCIL_PEERS;
use crate::member::{Member, State, Swim};
use crate::time::{Duration, Instant};

/// A new leader waits for the disk of a voter only while that voter answers once in each period of this length.
const ANSWER_PERIOD: Duration = Duration::from_secs(5);

/// It asks such a voter this often, although its periodic tasks may run more often.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// See [`Review::has_late_learners`] and [`Review::needs_old_members`].
const TIME_FOR_LEARNER: Duration = Duration::from_secs(2);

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
    let begins = |period| is_new || begins_period(period, elected_at, last_run, now);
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

/// Whether a period of this length has begun after `last_run`. The first one has begun at `start`.
fn begins_period(period: Duration, start: Instant, last_run: Instant, now: Instant) -> bool {
    let number = |at: Instant| at.since(start).as_micros() / period.as_micros();
    number(now) != number(last_run)
}

/// Checks the voters, and takes the next step if they have to change. Only the leader calls this.
pub(super) fn update_voters<const N: usize>(
    protocols: &mut Protocols<N>,
    id_conflicts: &IdConflicts,
    watch: &mut VoterWatch,
    eligible: &Eligible,
    shutdown: &Shutdown,
    now: Instant,
) {
    protocols.links.update(&protocols.council, now);
    note_if_unchosen(protocols, &mut watch.transfers);
    if protocols.council.keeps_voters_in_doubt(now, protocols.is_any_voter_going()) {
        return;
    }
    let clocks = protocols.clocks(now);
    let is_leaving = matches!(shutdown, Shutdown::Leaving(_));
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
    let Protocols { council, swim, links, .. } = protocols;
    let voters = council.record().state.configuration.old_set().clone();
    council.note_gossip(|voter| Gossip {
        seems_dead: !may_be_live(swim, voter)
            || swim.member(voter.address).is_none_or(|it| it.state != State::Alive),
        failing_links: voters.iter().map(|it| u8::from(links.is_failing(voter.id, it.id))).sum(),
        is_stopping: swim.condition(voter.address).is_stopping(),
        lacks_locks: swim.lacks_locks(voter.address),
    });
    if *shutdown != Shutdown::None {
        let is_successor = |(_, it): &(usize, Member<'_>)| {
            !it.own
                && it.is_live()
                && !must_not_vote(it)
                && !swim.runs_first_release(it.address)
                && !swim.condition(it.address).is_stopping()
        };
        council.set_has_other_successor(swim.members(0).filter(is_successor).nth(1).is_some());
    }
    council.measure_learners(now);
    watch.observe(council, &clocks, &|voter| swim.condition(voter.address));
    council.abandon_change_if(&clocks, &|voter| gone.contains(&voter.id));
    if council.record().state.configuration.is_joint() || council.update_addresses(&clocks) {
        return;
    }
    // A founder keeps its first version until it stops or adds voters, because only then can it still join another
    // council.
    let keeps_version =
        council.is_only_voter() && council.may_be_given_up(council.record().state.id);
    let constants = council.record().state.constants;
    let raised = needs_default_lease(&constants, swim).then(|| constants.step_to_default_lease());
    let raise = |council: &mut Council| {
        raised.is_some_and(|it| council.change_constants(&clocks, it).is_ok())
    };
    if (!keeps_version || council.is_stopping()) && raise(council) {
        return;
    }
    if watch.is_check_due(now) && council.is_only_voter() {
        // The only voter checks its disk by storing its record again. It proposes no new version: a founder can give up
        // its council for another one only while the council is in its first version. See "After the first version" in
        // `docs/council.md`.
        watch.note_check(now);
        council.store_again();
    }
    if gives_up_vote
        && *shutdown == Shutdown::None
        && council.is_only_voter()
        && council.has_slow_members()
        && watch.is_measurement_due(now)
    {
        // Only a new version makes them write again. If the council refuses it, the next call tries again.
        let _ = council.renew_version(&clocks);
    }
    let is_urgent = council.is_any_voter_leaving();
    let leaving_since = watch.note_leaving(now, is_urgent || gives_up_vote);
    let has_slow_learners = council.has_slow_learners(now, leaving_since);
    watch.search.run(protocols, now);
    let mut review = Review {
        protocols,
        id_conflicts,
        watch,
        eligible: if is_urgent { &Eligible::AT_ONCE } else { eligible },
        is_leaving,
        gives_up_vote,
        is_urgent,
        has_slow_learners,
        leaving_for: now.since(leaving_since),
        going_for: shutdown.going_for(now),
        is_at_stop: false,
        takes_last_resort: shutdown.takes_last_resort(),
        stopping_voter: None,
        has_enough_ready: false,
        adds_old_voters: false,
        now,
    };
    review.plan_for_stops();
    let (step, is_at_stop) = (review.next_allowed_step(), review.is_at_stop);
    if review.are_voters_right() {
        watch.note_right_voters();
    }
    let Protocols { council, links, .. } = protocols;
    let raises_lease = raised.is_some() && !keeps_version;
    council.set_wants_step(raises_lease || step.as_ref().is_some_and(Step::needs_commit));
    let Some(step) = step else { return };
    // If the council refuses the step, the next call tries again.
    let _ = match step {
        Step::CheckDisks => council.renew_version(&clocks),
        Step::Transfer(to) => {
            let checked = if is_urgent && council.poll_persist().is_none() {
                Ok(Some(to))
            } else {
                council.prepare_transfer(&clocks, to, is_at_stop)
            };
            let Ok(Some(to)) = checked else { return };
            // If the successor fails while a voter leaves, a leader with a disk is elected again.
            let begun = if is_urgent {
                council.transfer(&clocks, to)
            } else {
                council.give_way(&clocks, to)
            };
            begun.map(|()| watch.transfers.note_given_way(now, is_urgent))
        }
        Step::PassOn => {
            council.transfer(&clocks, NOBODY).map(|()| watch.transfers.note_passed_on())
        }
        Step::Change(_) if raise(council) => Ok(()),
        Step::Change(voters) => council.change_voters(&clocks, &voters),
        Step::Try(voters) => council.try_voters(&clocks, &voters).map(|()| links.end_spare()),
        Step::CheckSpare(spare) => {
            watch.trials.note_look(now, spare.is_some());
            if let Some(spare) = spare {
                links.check_spare(council, now, spare);
            }
            Ok(())
        }
        Step::SearchSpare(spare) => {
            watch.trials.note_search(now, spare.id);
            links.check_spare(council, now, spare);
            Ok(())
        }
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

/// Whether the council needs the default lease of the first release: the election timeout of such a member runs while
/// its disk writes. A lease that an operator has chosen stays.
pub(super) fn needs_default_lease<const N: usize>(constants: &Constants, swim: &Swim<N>) -> bool {
    let may_vote = |(_, it): (usize, Member<'_>)| {
        it.is_live() && swim.runs_first_release(it.address) && !must_not_vote(&it)
    };
    constants.is_lease_unchosen()
        && swim.has_first_release_member()
        && swim.members(0).any(may_vote)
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
    /// It makes a change that the council can do without, if the learner passes a trial.
    Try(Voters),
    /// It has looked for a member that is worth such a trial, and first checks the links of this one.
    CheckSpare(Option<Voter>),
    /// Its followers are split, and it checks whether this member reaches them.
    SearchSpare(Voter),
    /// It tries another member instead of the learner with this id.
    PassOver(u64),
    /// It gives up the only vote, and has found no successor. It passes over members that have lately failed to become
    /// voters, for example because they are too far away. The distance of an only voter does not matter, so it tries
    /// these members again.
    RetryLearners,
}

impl Step {
    /// Whether the leader can take this step only while all versions are committed.
    const fn needs_commit(&self) -> bool {
        !matches!(self, Self::CheckSpare(_) | Self::SearchSpare(_))
    }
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
    /// For how long voters have been giving up their votes in this term.
    leaving_for: Duration,
    /// See [`Shutdown::going_for`].
    going_for: Duration,
    /// Voters stop, and the others are no majority.
    is_at_stop: bool,
    /// See [`Shutdown::takes_last_resort`].
    takes_last_resort: bool,
    /// The id of a voter that stops, and that the leader replaces like a silent one.
    stopping_voter: Option<u64>,
    /// At such a stop, the spare members that are [ready](Self::is_ready) are enough for a majority. The others get no
    /// vote then, because a change waits for all its learners.
    has_enough_ready: bool,
    /// The only voter adds members of the first release, and no others. A successor that returns should get the only
    /// vote, so that it depends on none of them.
    adds_old_voters: bool,
    now: Instant,
}

impl<const N: usize> Review<'_, N> {
    /// A learner that seems cut off from this leader, if another member could take its place. A learner whose disk is
    /// writing says so, unless it runs the first release.
    fn unreachable_learner(&self) -> Option<u64> {
        let Protocols { council, swim, .. } = self.protocols;
        let may_be_writing = |at| swim.condition(at).is_unready() || swim.runs_first_release(at);
        let clocks = self.protocols.clocks(self.now);
        let silent = council.silent_learners(&clocks).find(|it| !may_be_writing(it.address))?;
        let is_untried =
            |c: PossibleVoter| self.is_ready(&c) && council.learners().all(|it| *it != c.voter);
        (!self.watch.reaches_all(self.now) && self.spares().any(is_untried)).then_some(silent.id)
    }

    fn next_step(&self) -> Option<Step> {
        // Other nodes store a council that a voter remembers, but not a first version, which may be given up.
        let is_first = self.protocols.council.record().state.id.seq == 1 && !self.is_only_voter();
        if is_first || self.watch.is_check_due(self.now) && self.are_all_well() {
            return Some(Step::CheckDisks);
        }
        if self.are_voters_right() {
            return self.optional_step();
        }
        if let Some(successor) = self.next_leader().filter(|_| !self.replaces_voter_first()) {
            return Some(Step::Transfer(successor));
        }
        if self.awaits_first_answer() {
            return None;
        }
        if let Some(learner) = self.unreachable_learner() {
            return Some(Step::PassOver(learner));
        }
        if self.retries_later_member() {
            return Some(Step::RetryLearners);
        }
        let needs_successor = || {
            (self.gives_up_vote && self.is_only_voter() || self.delays_last_choice())
                && !self.has_hopeful_learner()
        };
        match self.next_voters() {
            Some(next) if self.should_pass_on(&next) => Some(Step::PassOn),
            Some(next) if self.needs_disk_check(&next) => Some(Step::CheckDisks),
            Some(next) => Some(Step::Change(next)),
            None if needs_successor() => Some(Step::RetryLearners),
            None => self.optional_step(),
        }
    }

    /// What the leader does if the voters need no change, or it can make none.
    fn optional_step(&self) -> Option<Step> {
        self.successor_with_locks().map(Step::Transfer).or_else(|| self.improve_placement())
    }

    /// Whether these are a single voter whose disk has to show that it works. If it has failed, the other voters store
    /// a joint configuration with which they can elect nobody.
    fn needs_disk_check(&self, next: &Voters) -> bool {
        let council = &self.protocols.council;
        let [only] = &next[..] else { return false };
        // A voter of the first release comes last as a successor, and waits for no further write if it leaves.
        let has_time = !self.is_old(only)
            && (!self.is_old_voter_leaving() || !self.are_too_few_staying(&|_| false));
        let has_choice =
            !self.is_urgent || self.members().any(|it| it.is_suitable && it.voter != *only);
        council.has_stale_pace()
            || has_time
                && has_choice
                && self.voters().contains(only)
                && council.has_newest(only.id)
                && self.watch.are_writes_stale(self.now)
                && council.follows(Rule::CheckDiskOfLastVoter)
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

    /// Whether the leader waits for a learner that is still there, has not declined, and is fast enough.
    fn has_hopeful_learner(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let is_hopeful = |it: &Voter| {
            is_live(swim, it)
                && !council.has_failed_to_join(self.now, it.id)
                && !self.refuses_successor(it)
        };
        council.awaits_learners() && council.learners().any(is_hopeful)
    }

    /// The voters that should replace the present ones, if there are better ones.
    fn next_voters(&self) -> Option<Voters> {
        let (me, voters, only_removes) = (self.me(), self.voters(), self.only_removes());
        let members = |see: &mut dyn FnMut(&PossibleVoter)| {
            self.members()
                .filter(|c| !only_removes || voters.contains(&c.voter))
                .for_each(|c| see(&c));
        };
        let successors = |target| self.successors(target, &members);
        if self.gives_up_vote && self.is_only_voter() {
            // If some members could not become voters together, one of them may still be able to lead alone.
            let have_failed = self.has_slow_learners
                || self.protocols.council.has_slow_members()
                || self.watch.has_given_second_chance();
            return successors(if have_failed { 1 } else { target(self.protocols) });
        }
        if let Some(only) = self.only_successor(&members) {
            return Some(only);
        }
        if self.is_leaving
            && (self.hands_over_in_one_step() || self.has_split_prevented_transfer())
            && let Some(only) = self.successors(1, &|see| self.members().for_each(|c| see(&c)))
            // An old member does not tell of a failed disk, so trying one after another would take too long.
            && !only.iter().any(|it| {
                self.is_old(it) && !voters.contains(it) && self.can_wait_for_later_member()
            })
        {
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
            Some(alone) if is_going && alone.len() == 1 => {
                self.better_only_voter(successors(1), alone)
            }
            None if self.stopping_voter == Some(me) => successors(1),
            chosen => chosen,
        }
    }

    /// Whether the leader removes the voters that leave, without a replacement. These voters give up after a while. If
    /// the other voters are no majority, there is no time to try one slow learner after another.
    fn only_removes(&self) -> bool {
        // A leader that goes, too, may need a learner as its successor.
        let stays = !self.gives_up_vote && !self.protocols.council.is_stopping();
        self.is_urgent
            && !self.is_only_voter()
            && (self.has_slow_learners
                || self.has_late_learners()
                || stays && self.hands_over_in_one_step())
            && self.are_too_few_staying(&|_| false)
    }

    /// Whether a learner of the first release, which does not tell of a failed disk, takes too long, and a voter stays
    /// that needs none. The disk of that voter may be slow, too, so this is no help if an old voter leaves: it does not
    /// wait for a second attempt.
    fn has_late_learners(&self) -> bool {
        let council = &self.protocols.council;
        self.leaving_for >= TIME_FOR_LEARNER
            && council.learners().any(|it| self.is_old(it))
            && !self.is_old_voter_leaving()
            && self.voters().iter().any(|it| self.is_well(it) && !self.is_old(it))
            && council.follows(Rule::RemoveBesideLateOldLearner)
    }

    /// Whether members of the first release come before those whose disks are writing. An old voter that leaves would
    /// be gone before a learner with a stalled disk declines.
    fn needs_old_members(&self) -> bool {
        self.leaving_for >= TIME_FOR_LEARNER
            && self.is_old_voter_leaving()
            && self.protocols.council.follows(Rule::TryOldMemberInTime)
    }

    fn is_old_voter_leaving(&self) -> bool {
        self.protocols.council.peers().any(|peer| peer.resigns && self.is_old(&peer.voter))
    }

    fn is_old(&self, voter: &Voter) -> bool {
        self.protocols.swim.runs_first_release(voter.address)
    }

    /// Whether the voters that stay are no majority. Those that `is_excluded` do not count.
    fn are_too_few_staying(&self, is_excluded: &dyn Fn(&Voter) -> bool) -> bool {
        let stays = |it: &&Voter| {
            !is_excluded(it) && if it.id == self.me() { !self.is_leaving } else { self.is_well(it) }
        };
        !are_most(self.voters().iter().filter(stays).count(), self.voters())
    }

    fn are_voters_right(&self) -> bool {
        self.voters().len() == target(self.protocols) && self.are_all_well()
    }

    fn are_all_well(&self) -> bool {
        self.voters().iter().all(|voter| self.is_well(voter))
    }

    /// Whether a voter can stay one.
    fn is_well(&self, voter: &Voter) -> bool {
        self.describe_voter(voter).is_some_and(|c| c.is_suitable && c.answers)
    }

    /// `None` if this node is no member.
    fn describe_voter(&self, voter: &Voter) -> Option<PossibleVoter> {
        let row = self.protocols.swim.member_with_last_change(voter.address)?;
        Some(self.describe(row)).filter(|c| c.voter == *voter)
    }

    /// All members, this node included.
    fn members(&self) -> impl Iterator<Item = PossibleVoter> {
        self.protocols.swim.members_with_last_change().map(|row| self.describe(row))
    }

    fn describe(&self, row: (Member<'_>, Instant)) -> PossibleVoter {
        let Self { protocols, id_conflicts, watch, is_leaving, now, .. } = *self;
        let mut member = if self.is_at_stop {
            possible_voter_at_stop(protocols, id_conflicts, watch, now, row)
        } else {
            possible_voter(protocols, id_conflicts, watch, is_leaving, now, row)
        };
        if self.needs_old_members() && self.is_old(&member.voter) {
            member.turn = member.turn.max(1);
        }
        if watch.search.rules_out(now, &protocols.swim, member.voter.address) {
            // A voter that only stops rather waits for such a member than takes one that may not keep its record.
            member.answers &= !self.is_urgent || self.voters().contains(&member.voter);
            member.turn = 0;
        }
        if self.has_enough_ready {
            member.is_suitable &= self.voters().contains(&member.voter) || self.is_ready(&member);
        }
        if self.adds_old_voters && member.voter.id != self.me() {
            member.is_suitable &= protocols.swim.runs_first_release(member.voter.address);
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
