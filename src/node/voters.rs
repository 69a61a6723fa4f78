//! The leader regularly checks whether to change the voters. `council::choice` chooses the voters.

use super::id_conflicts::IdConflicts;
use super::protocols::{Protocols, is_live};
use super::voter_watch::VoterWatch;
use crate::config::tag;
use crate::council::{
    Eligible, NOBODY, PossibleVoter, ShowMembers, Voter, Voters, choose_voters, voter_target,
};
use crate::member::{Member, State};
use crate::time::{Duration, Instant};
use crate::wire::crc_32c;

/// The leader replaces a voter that has not answered for this long, even if gossip says it is alive.
const VOTER_TIMEOUT: Duration = Duration::from_secs(10);

/// If this many heartbeat intervals take longer than [`VOTER_TIMEOUT`], the leader waits that long instead.
const UNANSWERED_HEARTBEATS: u32 = 3;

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
        is_alive && voter.id != NOBODY
    };
    let is_unfit = member.own && is_leaving
        || member.state == State::Left
        || id_conflicts.contains(voter.id)
        || !votes && council.has_failed_to_join(now, voter.id)
        || peer.is_some_and(|peer| peer.resigns);
    PossibleVoter {
        voter,
        stable: if is_alive { now.since(since) } else { Duration::ZERO },
        zone: tag(member.tags, "zone").map_or(0, |zone| crc_32c(zone.as_bytes()).max(1)),
        is_suitable: !is_unfit && !must_not_vote(&member),
        answers: answers && !watch.is_useless(now, voter.id),
        has_locks: !protocols.swim.lacks_locks(member.address),
        turn: council.learner_turn(now, voter.id),
    }
}

fn must_not_vote(member: &Member<'_>) -> bool {
    tag(member.tags, "voter") == Some("never")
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
    let clocks = protocols.clocks(now);
    let swim = &protocols.swim;
    protocols.council.note_voters_without_locks(|voter| swim.lacks_locks(voter.address));
    let is_alive =
        |voter: &Voter| swim.member(voter.address).is_some_and(|it| it.state == State::Alive);
    protocols.council.note_seeming_dead(|voter| !is_alive(voter));
    watch.observe(&protocols.council, &clocks);
    protocols.council.abandon_change_if(&clocks, &|voter| !is_live(swim, voter));
    let state = &protocols.council.record().state;
    if state.configuration.is_joint() || protocols.council.update_addresses(&clocks) {
        return;
    }
    if watch.is_check_due(now) && protocols.council.is_only_voter() {
        // The only voter checks its disk by storing its record again. It proposes no new version: a founder can give up
        // its council for another one only while the council is in its first version. See "After the first version" in
        // `docs/council.md`.
        watch.note_check(now);
        protocols.council.store_again();
    }
    let state = &protocols.council.record().state;
    let voters = state.configuration.old_set();
    let members = protocols.swim.status();
    let live = members.alive + members.suspect;
    let target = voter_target(state.constants.voters, live, voters.len());
    let me = protocols.council.me().id;
    // A leader that leaves gives up its vote. So does a leader with the tag `voter=never`.
    let own = protocols.swim.member(protocols.own_address());
    let gives_up_vote = is_leaving || own.is_some_and(|own| must_not_vote(&own));
    let is_urgent = protocols.council.is_any_voter_leaving();
    let leaving_since = watch.note_leaving(now, is_urgent || gives_up_vote);
    let seen = &*watch;
    let candidate = |row| possible_voter(protocols, id_conflicts, seen, is_leaving, now, row);
    let is_well = |voter: &Voter| {
        let row = protocols.swim.member_with_last_change(voter.address).map(candidate);
        row.is_some_and(|c| c.voter == *voter && c.is_suitable && c.answers)
    };
    let are_well = voters.iter().all(is_well);
    if are_well && watch.is_check_due(now) {
        // The new version shows whether the voters can still write to their disks. If this leader cannot propose it,
        // the next call tries again.
        let _ = protocols.council.renew_version(&clocks);
        return;
    }
    if voters.len() == target && are_well {
        return;
    }
    let eligible = if is_urgent { &Eligible::AT_ONCE } else { eligible };
    let has_slow_learners = protocols.council.has_slow_learners(now, leaving_since);
    // Voters that leave give up after a while. If the other voters are no majority, there is no time to try one slow
    // learner after another. So after the first one, the leader removes the voters that leave without a replacement.
    let is_only_voter = voters.len() == 1;
    let stays = |voter: &Voter| if voter.id == me { !is_leaving } else { is_well(voter) };
    let staying = voters.iter().filter(|voter| stays(voter)).count();
    let only_removes =
        is_urgent && !is_only_voter && has_slow_learners && staying <= voters.len() / 2;
    let members = |see: &mut dyn FnMut(&PossibleVoter)| {
        let rows = protocols.swim.members_with_last_change().map(candidate);
        rows.filter(|c| !only_removes || voters.contains(&c.voter)).for_each(|c| see(&c));
    };
    let others = voters.iter().filter(|voter| voter.id != me && is_well(voter));
    // The leader transfers its leadership if it has the tag `voter=never`. It also does so if its disk has failed, and
    // the other voters that answer are a majority without it. If the leader leaves, `shutdown.rs` transfers the
    // leadership, but first the leader replaces the other voters that leave. If it fails, its successor removes them.
    let must_transfer = gives_up_vote && !is_leaving
        || only_removes && is_leaving
        || watch.is_useless(now, me) && others.clone().count() > voters.len() / 2;
    // Voters that leave still vote. So one of them can lead instead of a leader that could not store their replacement.
    if is_urgent && !is_only_voter && watch.is_useless(now, me) {
        // If this fails, the next call tries again.
        let _ = protocols.council.transfer(&clocks, NOBODY);
        return;
    }
    if must_transfer
        && !is_only_voter
        && let Some(successor) = others.map(|voter| voter.id).next()
    {
        // If this fails, the next call tries again.
        let _ = protocols.council.transfer(&clocks, successor);
        return;
    }
    let chosen = if gives_up_vote && is_only_voter {
        // If some members could not become voters together, one of them may still be able to lead alone.
        let target = if has_slow_learners || watch.has_given_second_chance() { 1 } else { target };
        choose_successors(me, voters, target, eligible, &members)
    } else {
        match choose_voters(me, voters, target, eligible, &members) {
            // The machine of a leader that leaves may be switched off at any time. So the council must not depend on
            // this node alone if another member stays.
            Some(alone) if is_leaving && alone.len() == 1 => {
                choose_successors(me, voters, 1, eligible, &members).or(Some(alone))
            }
            chosen => chosen,
        }
    };
    let lacks_successor =
        chosen.is_none() && is_leaving && is_only_voter && !protocols.council.awaits_learners();
    if lacks_successor && watch.take_second_chance(&protocols.council, now) {
        // The leader passes over members that have lately failed to become voters, for example because they are too far
        // away. The distance of an only voter does not matter, so the leader tries these members again.
        protocols.council.forget_failed_learners();
    }
    if let Some(chosen) = chosen {
        // If this fails, the next call tries again.
        let _ = protocols.council.change_voters(&clocks, &chosen);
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
    let rank = |c: &PossibleVoter| (current.contains(&c.voter), c.has_locks, c.stable);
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
