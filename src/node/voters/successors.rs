//! Who takes over from a leader that leaves, must not vote, or has a failed disk.

use heapless::Vec;

use super::{PROBE_INTERVAL, Review, begins_period, must_not_vote};
use crate::address::Address;
use crate::council::{
    Council, DISK_STALL, Eligible, NOBODY, Pace, PeerStatus, PossibleVoter, Rule, ShowMembers,
    Voter, Voters, are_most, choose_voters,
};
use crate::member::{Member, State};
use crate::node::links::are_followers_split;
use crate::node::protocols::Protocols;
use crate::node::voter_watch::VoterWatch;
use crate::time::{Duration, Instant};

/// A leader that leaves waits this long for the disk of a member of a later release. The rest of its time is enough for
/// a change of voters.
const TIME_FOR_LATER_VOTER: Duration = Duration::from_secs(120);

/// It waits no longer than this if the voters that stay are no majority. If a cloud kills it 30 s after the signal, the
/// council is lost, whereas a slow successor leads as soon as its disk is faster.
const TIME_IF_INDISPENSABLE: Duration = Duration::from_secs(18);

/// A leader that has found a slow successor looks for a faster one for this time, or for this many leases. A cloud may
/// kill it 30 s after the signal.
const SEARCH_TIME: Duration = Duration::from_secs(12);
const SEARCH_LEASES: u32 = 4;

/// A leader that leaves asks no more members than this whether it reaches them. They stand for all.
const MOST_PROBED: usize = 16;

/// A disk that stalls for 10 s has ended its write by then, and the leader has heard of it.
const TIME_FOR_WRITE: Duration = Duration::from_secs(11);

/// While a leader that leaves waits for a disk, it asks the members that may stay for their details. If all of them
/// answer, another leader would do no better. `last_run` is the time of the previous periodic tasks.
///
/// Call this after [`probe_writing_voters`](super::probe_writing_voters), which needs the answers at the same instants.
pub(in crate::node) fn probe_successors<const N: usize>(
    protocols: &mut Protocols<N>,
    watch: &mut VoterWatch,
    last_run: Instant,
    now: Instant,
) {
    let Protocols { council, swim, .. } = protocols;
    let Some(elected_at) = council.elected_at() else { return };
    let is_writing = |it: PeerStatus| {
        it.accepted < council.record().state.id || swim.condition(it.voter.address).is_unready()
    };
    if !begins_period(PROBE_INTERVAL, elected_at, last_run, now) || !council.peers().any(is_writing)
    {
        return;
    }
    let staying = swim.members(0).filter(|(_, it)| may_stay(council, it));
    let staying: Vec<Address, MOST_PROBED> =
        staying.map(|(_, it)| it.address).take(MOST_PROBED).collect();
    if !staying.is_empty() && staying.iter().all(|it| swim.has_answered(*it)) {
        watch.note_all_reached(now);
    }
    swim.forget_answers();
    staying.into_iter().for_each(|it| swim.request_details(it));
}

/// Whether this is another live member that may vote, and is not known to leave.
fn may_stay(council: &Council, member: &Member<'_>) -> bool {
    let resigns = council.peers().any(|peer| peer.voter.id == member.id && peer.resigns);
    !member.own && member.is_live() && !resigns && !must_not_vote(member)
}

impl<const N: usize> Review<'_, N> {
    /// Whether a leader that leaves should let another voter try, before it makes itself the only voter (`next`). A
    /// member that stays may be cut off from this leader only. Each voter does this once.
    pub(super) fn should_pass_on(&self, next: &Voters) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let would_be_alone = self.is_leaving && next.iter().all(|voter| voter.id == self.me());
        let others = || swim.members_with_last_change().filter(|(member, _)| !member.own);
        let is_reached = |member: &Member<'_>| {
            let is_voter = council.record().state.configuration.contains(member.id);
            member.state == State::Alive
                && (self.watch.reaches_all(self.now)
                    || !is_voter && council.have_failed_learners_answered(self.now))
        };
        let can_lead = |c: PossibleVoter| c.answers && self.voters().contains(&c.voter);
        would_be_alone
            && !self.watch.transfers.has_passed_on()
            && others().any(|(member, _)| may_stay(council, &member) && !is_reached(&member))
            && others().map(|row| self.describe(row)).any(can_lead)
    }

    /// The voter to which the leader has to transfer its leadership now; [`NOBODY`] = any voter. A leader that leaves
    /// usually replaces the other voters that leave first, and then `shutdown.rs` transfers its leadership.
    pub(super) fn next_leader(&self) -> Option<u64> {
        let Protocols { council, swim, .. } = self.protocols;
        let has_failed_disk = self.watch.is_useless(self.now, self.me());
        // If this leader was elected again after a transfer, it does not interrupt the leadership again and again. One
        // that leaves has its own limit, and one with a failed disk could not store the replacement of a voter.
        let may_repeat = self.is_urgent
            && (self.is_leaving || has_failed_disk || !council.follows(Rule::PauseUrgentTransfers));
        let has_to_pause =
            !may_repeat && self.watch.transfers.has_just_given_way(self.now, self.is_urgent);
        if self.is_only_voter() || has_to_pause {
            return None;
        }
        let others = self.voters().iter().filter(|voter| voter.id != self.me());
        if self.is_urgent && has_failed_disk && others.clone().any(|it| self.may_succeed(it)) {
            // Voters that leave still vote. So one of them can lead instead of a leader that could not store their
            // replacement.
            return Some(NOBODY);
        }
        let well = others.clone().filter(|voter| self.is_well(voter));
        // An election takes more writes than a change to an only voter.
        let chooses_only_voter = || {
            well.clone().count() == 1 && council.is_other_voter_leaving()
                || self.have_old_successors_failed()
        };
        let gives_way = if self.is_leaving {
            self.only_removes() && !chooses_only_voter()
        } else {
            self.gives_up_vote
        };
        // A voter that must not vote does so until it is replaced.
        let answering = others.filter(|it| self.describe_voter(it).is_some_and(|c| c.answers));
        // A check shows whether a voter is still slow, but is a risk for the lease.
        let electing = answering.filter(|it| self.do_voters_go() || council.can_elect_alone(it.id));
        let must_transfer =
            gives_way || has_failed_disk && are_most(electing.count(), self.voters());
        let has_to_wait = |it: &Voter| self.is_old(it) && council.delays_old_successor(self.now);
        // If no transfer has worked, the leader changes the voters itself.
        let untried = well.filter(|it| self.may_succeed(it) && !has_to_wait(it));
        let best = untried.min_by_key(|it| {
            (council.failed_check_at(self.now, it.id), swim.lacks_locks(it.address))
        });
        best.map(|it| it.id).filter(|_| must_transfer)
    }

    /// Whether a leader whose disk has failed replaces another voter before its transfer. It needs no disk for that
    /// while several voters remain, and the election may then need no slow one.
    pub(super) fn replaces_voter_first(&self) -> bool {
        let is_replaced = |it: &Voter| it.id != self.me() && !self.is_well(it);
        !self.gives_up_vote
            && !self.do_voters_go()
            && self.voters().iter().any(is_replaced)
            && self.next_voters().is_some_and(|next| next.len() > 1)
    }

    /// Whether a voter leaves, or those that stop are a majority.
    const fn do_voters_go(&self) -> bool {
        self.is_urgent || self.is_at_stop
    }

    /// Whether a transfer to this voter may work. While voters go, there is no time to check one again.
    pub(super) fn may_succeed(&self, voter: &Voter) -> bool {
        let council = &self.protocols.council;
        let is_hopeless = || {
            council.failed_check_at(self.now, voter.id).is_some()
                || self.watch.is_useless(self.now, voter.id)
                || !self.has_just_answered(voter)
        };
        !(council.has_failed_as_successor(voter.id) || self.do_voters_go() && is_hopeless())
    }

    /// Whether this leader is [gone soon](Self::is_gone_soon), and too many voters of the first release have slow
    /// disks, or have failed to take over. Such voters cannot elect each other.
    fn have_old_successors_failed(&self) -> bool {
        let council = &self.protocols.council;
        let others = || self.voters().iter().filter(|it| it.id != self.me());
        let has_failed = |it: &Voter| {
            self.is_old(it)
                && (council.has_failed_as_successor(it.id) || council.has_slow_write(it.id))
        };
        let useful = others().filter(|it| self.is_well(it) && !has_failed(it));
        self.is_gone_soon()
            && others().any(has_failed)
            && !useful.clone().any(|it| !self.is_old(it) && self.may_succeed(it))
            // A leader that leaves votes, too.
            && !are_most(useful.filter(|it| self.is_old(it)).count() + usize::from(self.is_leaving), self.voters())
    }

    /// Whether this leader tries members again that have failed as learners, because old voters cannot take over. A
    /// member with a slow disk has the state by now.
    pub(super) fn retries_later_member(&self) -> bool {
        let council = &self.protocols.council;
        self.have_old_successors_failed()
            && !council.awaits_learners()
            && council.has_failed_learners(self.now)
            && !self.watch.has_given_second_chance()
    }

    /// Chooses between a `successor` and this leader (`me`) as the only voter. A leader that only stops may return, so
    /// it keeps the vote if the successor could not elect itself. `None` = that is not known yet.
    pub(super) fn better_only_voter(
        &self,
        successor: Option<Voters>,
        me: Voters,
    ) -> Option<Voters> {
        let Some(successor) = successor else { return (!self.delays_last_choice()).then_some(me) };
        let can_lead = self.is_leaving
            || self.protocols.council.can_lead_alone(self.now, successor.first()?.id)?;
        Some(if can_lead { successor } else { me })
    }

    /// Whether a live member of a later release may vote, and there is time to wait for its disk.
    pub(super) fn can_wait_for_later_member(&self) -> bool {
        let swim = &self.protocols.swim;
        let is_later = |it: &Member<'_>| {
            may_stay(&self.protocols.council, it) && !swim.runs_first_release(it.address)
        };
        let is_indispensable = self.are_too_few_staying(&|_| false);
        let time = if is_indispensable { TIME_IF_INDISPENSABLE } else { TIME_FOR_LATER_VOTER };
        self.going_for < time && swim.members(0).any(|(_, it)| is_later(&it))
    }

    /// Whether this leader keeps its vote rather than give it to this node, because that is an old one which may not be
    /// able to elect itself.
    pub(super) fn refuses_successor(&self, node: &Voter) -> bool {
        let council = &self.protocols.council;
        self.is_old(node)
            && council.pace(node.id).is_some_and(|pace| pace > council.enough_pace())
            // A leader that stops waits for the present write of a voter: see `better_only_voter`.
            && (!self.voters().contains(node) || self.is_leaving && council.has_slow_write(node.id))
            && (!self.is_gone_soon() || self.can_wait_for_later_member() && !self.is_old_voter_leaving())
            && council.follows(Rule::WaitForLaterSuccessor)
    }

    /// Whether this leader leaves, and may soon take a member that is still writing, or that it
    /// [refuses](Self::refuses_successor). The voters should stay as they are meanwhile, because a new version would
    /// cost that member another write.
    pub(super) fn delays_last_choice(&self) -> bool {
        let awaits_write = self.leaving_for < TIME_FOR_WRITE
            && self.watch.reaches_all(self.now)
            && !self.is_old_voter_leaving();
        self.is_leaving
            && (awaits_write
                || self.members().any(|c| c.answers && self.refuses_successor(&c.voter)))
    }

    /// Whether voters leave, those that stay are no majority, and disks have taken long. The last change then needs two
    /// writes, and each step on the way to it would take two more.
    pub(super) fn hands_over_in_one_step(&self) -> bool {
        self.is_urgent
            && self.leaving_for >= DISK_STALL
            && self.are_too_few_staying(&|_| false)
            && self.protocols.council.follows(Rule::HandOverInOneStep)
    }

    /// Whether this leader was elected again after a transfer, and its followers do not reach each other.
    pub(super) fn has_split_prevented_transfer(&self) -> bool {
        let Protocols { council, links, .. } = self.protocols;
        self.voters().iter().any(|it| council.has_failed_as_successor(it.id))
            && are_followers_split(council, &|it| self.has_just_answered(it), &|a, b| {
                links.is_failing(a, b)
            })
    }

    /// Chooses `target` voters without this leader. Old members with slow disks are the last choice.
    pub(super) fn successors(&self, target: usize, members: &ShowMembers<'_>) -> Option<Voters> {
        self.protocols.council.enough_pace().and_slower().chain([Pace::TOO_SLOW]).find_map(|most| {
            let fits = |it: &Voter| {
                !self.refuses_successor(it)
                    && (!self.is_old(it) || self.voters().contains(it) || self.is_as_fast(it, most))
            };
            self.successors_among(target, members, &fits)
        })
    }

    /// Whether an old node has this pace, or a better one. An untried member is worth a try, which takes up to a lease.
    /// After a while, it is so only if no other node could lead.
    fn is_as_fast(&self, node: &Voter, most: Pace) -> bool {
        let council = &self.protocols.council;
        let search_time =
            SEARCH_TIME.max(council.record().state.constants.lease().times(SEARCH_LEASES));
        let has_time = self.leaving_for.max(self.going_for) < search_time;
        let untried = if has_time { council.enough_pace() } else { Pace::UNTRIED };
        council.pace(node.id).unwrap_or(if self.is_time_short() { Pace::TOO_SLOW } else { untried })
            <= most
    }

    /// Whether this leader has been leaving for [`TIME_FOR_LATER_VOTER`].
    fn is_time_short(&self) -> bool {
        self.is_leaving && self.going_for >= TIME_FOR_LATER_VOTER
    }

    /// Whether this leader leaves, or stops and could not vote after a restart.
    fn is_gone_soon(&self) -> bool {
        self.is_leaving
            || self.protocols.council.is_stopping() && self.watch.is_useless(self.now, self.me())
    }

    pub(super) fn successors_among(
        &self,
        target: usize,
        members: &ShowMembers<'_>,
        fits: &dyn Fn(&Voter) -> bool,
    ) -> Option<Voters> {
        let fitting = |see: &mut dyn FnMut(&PossibleVoter)| {
            members(&mut |c| {
                if fits(&c.voter) {
                    see(c);
                }
            });
        };
        choose_successors(self.me(), self.voters(), target, self.eligible, &fitting)
    }

    /// If voters go, and the others could elect nobody, the leader makes another node the only voter. It does so if its
    /// own disk has failed, or [old successors](Self::have_old_successors_failed) have. Call this if there is no
    /// [next leader](Self::next_leader).
    pub(super) fn only_successor(&self, members: &ShowMembers<'_>) -> Option<Voters> {
        let Protocols { council, swim, .. } = self.protocols;
        let has_failed = |it: &Voter| council.failed_check_at(self.now, it.id).is_some();
        let have_disks_failed = self.do_voters_go()
            && self.watch.is_useless(self.now, self.me())
            && self.voters().iter().any(has_failed);
        let have_old_ones_failed = self.have_old_successors_failed();
        if !have_disks_failed && !have_old_ones_failed {
            return None;
        }
        let stops = |it: &Voter| swim.condition(it.address).is_stopping();
        let choose = |takes_old: &dyn Fn(&Voter) -> bool| {
            let fits = |it: &Voter| {
                // At a stop, all nodes may restart. An old member does not say whether it keeps its record.
                let keeps_vote = self.is_urgent
                    || have_old_ones_failed && self.is_old(it)
                    || self.voters().contains(it)
                    || swim.condition(it.address).keeps_record();
                !stops(it) && keeps_vote && (!self.is_old(it) || takes_old(it))
            };
            self.successors_among(1, members, &fits)
        };
        // A node of the first release bears a slower disk as the only voter than among several, but not a very slow
        // one. So one that has not shown that it can lead is the last resort, while a member of a later release may
        // still end its write.
        let takes_old = self.is_leaving && !self.can_wait_for_later_member()
            || have_disks_failed && self.are_too_few_staying(&stops);
        let takes_fit = takes_old || self.is_leaving || have_old_ones_failed;
        let mut paces = Pace::QUICK.and_slower().filter(|_| takes_fit);
        choose(&|_| false)
            .or_else(|| paces.find_map(|most| choose(&|it| self.is_as_fast(it, most))))
            .or_else(|| choose(&|it| takes_old && !self.voters().contains(it)))
            .or_else(|| choose(&|_| takes_old))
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
        (!c.is_stopping, current.contains(&c.voter), c.turn, c.has_locks, c.has_disk, c.stable)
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
