//! Rules 7 and 8 at the leader: it looks for ready members, proposes the voters that [`choose`] wants, transfers its
//! leadership, and lets voters that stop go.

use heapless::Vec;

use super::SILENCE;
use super::kernel::{Kernel, PEERS, Peer, Role};
use super::lease::Now;
use super::members::{JOB_TAG_DELAY, may_vote, standing, zone};
use super::message::Mood;
use super::voters::{Candidate, Health, choose, count_in, odd, seat_for, size};
use crate::address::Address;
use crate::limits::VOTERS;
use crate::member::{Member, State, Swim};
use crate::record::configuration::{Voter, Voters, is_majority};
use crate::record::term::NOBODY;
use crate::time::{Duration, Instant};

/// The time between two looks at the members: while a voter has to be replaced, and otherwise.
const HURRIED_TICK: Duration = Duration::from_millis(250);
const CALM_TICK: Duration = Duration::from_secs(1);
/// The leader looks for ready members for so long before it does with fewer voters.
const SEARCH_TIME: Duration = Duration::from_secs(5);
/// How many members get an invitation in a tick: the best ones, and the next ones in turn.
const BEST: usize = 4;
const INVITATIONS: usize = 16;

#[derive(Debug)]
pub(super) struct Steward {
    eligible_after: Duration,
    tick_at: Instant,
    /// Since when voters are missing, although there are members that could be asked.
    short_since: Option<Instant>,
    invitations: Vec<Address, INVITATIONS>,
    /// The turn of the next member to invite. The order is random.
    turn: usize,
    /// Until then, this node does not transfer for a better standing.
    steady_until: Instant,
    /// When a better standing of another voter counts. A job that has just begun here needs time to show, and a transfer
    /// would end it. No job runs at a node that has just been elected.
    outranked_at: Instant,
}

impl Steward {
    pub(super) const fn new(eligible_after: Duration) -> Self {
        Self {
            eligible_after,
            tick_at: Instant::ZERO,
            short_since: None,
            invitations: Vec::new(),
            turn: 0,
            steady_until: Instant::ZERO,
            outranked_at: Instant::ZERO,
        }
    }

    /// A calm leader needs no timer of its own: it looks at the members with a heartbeat.
    pub(super) fn poll_timeout(&self) -> Instant {
        if self.short_since.is_some() { self.tick_at } else { Instant::FAR_FUTURE }
    }

    pub(super) fn poll_invitation(&mut self) -> Option<Address> {
        (!self.invitations.is_empty()).then(|| self.invitations.remove(0))
    }

    pub(super) fn run<const N: usize>(
        &mut self,
        kernel: &mut Kernel,
        swim: &mut Swim<N>,
        now: &Now,
    ) {
        if kernel.role() != Role::Leader {
            (self.short_since, self.outranked_at) = (None, Instant::ZERO);
            return;
        }
        let mut is_tick = now.mono >= self.tick_at;
        if is_tick {
            self.tick_at = now.mono + HURRIED_TICK;
        }
        if !(kernel.take_news() || is_tick) || !kernel.is_settled() {
            return;
        }
        let describe = |peer| self.describe(kernel, swim, now.mono, peer);
        let candidates: Vec<Candidate, PEERS> = kernel.peers().iter().map(describe).collect();
        if self.transfer(kernel, now, &candidates) {
            return;
        }

        let old = kernel.record().state.configuration.old.clone();
        let size = size(kernel.constants().voters, swim.live_count());
        let healthy: Vec<Candidate, VOTERS> =
            candidates.iter().copied().filter(Candidate::is_healthy_voter).collect();
        let (mut spares, mut ready_spares) = (0, 0);
        for member in swim.staying_voters().filter(|it| !has_vote(kernel, it)) {
            spares += 1;
            ready_spares += usize::from(kernel.is_ready(now.mono, member.id));
        }
        let seats = odd(healthy.len() + spares).max(old.len()).min(size);
        let is_short = healthy.len() < seats && spares > 0;
        is_tick |= is_short && self.short_since.is_none();
        self.short_since = is_short.then(|| self.short_since.unwrap_or(now.mono));
        let is_searching =
            ready_spares < spares && self.short_since.is_some_and(|it| now.mono < it + SEARCH_TIME);

        let wanted = wanted(kernel, &candidates, size, spares);
        let is_ready = |it: &Voter| kernel.is_ready(now.mono, it.id);
        let is_same = wanted.len() == old.len() && old.iter().all(|it| wanted.contains(it));
        let can_decide = wanted == [kernel.me()] || is_majority(&wanted, &is_ready);
        let is_hasty = is_searching && wanted.len() < old.len().min(size);
        if !is_same && can_decide && !is_hasty {
            let _ = kernel.change_voters(now, &wanted);
            return;
        }
        let dismisses = !is_searching && is_majority(&old, &is_ready);
        kernel.dismiss_voters(dismisses);

        if is_tick {
            let is_hurried = is_searching || is_short && healthy.len() < old.len();
            self.tick_at = now.mono + if is_hurried { HURRIED_TICK } else { CALM_TICK };
            kernel.drop_guests(now.mono, is_short);
            self.invite(kernel, swim, now.mono, &healthy);
            if !is_hurried {
                swim.contact_first_seeds(now.mono);
            }
        }
    }

    /// Transfers the leadership to a ready voter that is more fit for it. Returns whether there is one.
    fn transfer(&mut self, kernel: &mut Kernel, now: &Now, candidates: &[Candidate]) -> bool {
        let best = kernel.best_of(now.mono, &kernel.record().state.configuration.old);
        let find = |id| candidates.iter().find(|it| it.voter.id == id);
        let (Some(own), Some(best)) = (find(kernel.me().id), find(best)) else { return false };
        let is_unfit = !kernel.report().is_willing() || own.health < Health::Unsteady;
        let steady_until = kernel.transferred_at().map_or(self.steady_until, |at| at + SILENCE);
        self.outranked_at = if best.standing > own.standing {
            self.outranked_at.min(now.mono + JOB_TAG_DELAY)
        } else {
            Instant::FAR_FUTURE
        };
        let gives_way = now.mono >= steady_until.max(self.outranked_at);
        let transfers = (is_unfit || gives_way) && kernel.transfer(now, best.voter.id).is_ok();
        if transfers {
            self.steady_until = now.mono + SILENCE;
        }
        transfers
    }

    fn describe<const N: usize>(
        &self,
        kernel: &Kernel,
        swim: &Swim<N>,
        now: Instant,
        peer: &Peer,
    ) -> Candidate {
        let member = swim.member_of(&peer.voter);
        let is_gone = member.is_some_and(|it| it.state == State::Left || !may_vote(&it));
        let health = match peer.report.mood {
            _ if kernel.is_ready(now, peer.voter.id) => Health::Ready,
            _ if is_gone => Health::Gone,
            Mood::Leaves => Health::Gone,
            Mood::Stops => Health::Stops,
            Mood::Stays if now < peer.ready_at + SILENCE => Health::Unsteady,
            Mood::Stays => Health::Failed,
        };
        Candidate {
            voter: peer.voter,
            has_vote: kernel.record().state.configuration.contains(peer.voter.id),
            leads: peer.voter.id == kernel.me().id,
            health,
            zone: member.as_ref().map_or(0, zone),
            standing: match &member {
                Some(member) if peer.answered_at == Instant::ZERO => standing(member),
                _ => peer.report.standing,
            },
            is_eligible: member.is_some_and(|it| self.is_eligible(swim, now, &it)),
        }
    }

    fn is_eligible<const N: usize>(
        &self,
        swim: &Swim<N>,
        now: Instant,
        member: &Member<'_>,
    ) -> bool {
        swim.last_change(member.address).is_some_and(|since| now >= since + self.eligible_after)
    }

    /// Invites the members that could take a seat from a `healthy` voter. While voters are missing, these are the best
    /// of all members, and others in turn: the best ones may never answer.
    fn invite<const N: usize>(
        &mut self,
        kernel: &Kernel,
        swim: &mut Swim<N>,
        now: Instant,
        healthy: &[Candidate],
    ) {
        let is_short = self.short_since.is_some();
        let count = swim.peer_count();
        let is_new = |it: &Member<'_>| kernel.peer(it.id).is_none() && !has_vote(kernel, it);
        let mut best = Vec::<_, { BEST + 1 }>::new();
        let luck = swim.draw_id();
        for member in swim.staying_voters().filter(is_new) {
            let candidate = Candidate {
                voter: Voter { id: member.id, address: member.address },
                has_vote: false,
                leads: false,
                health: Health::Ready,
                zone: zone(&member),
                standing: standing(&member),
                is_eligible: self.is_eligible(swim, now, &member),
            };
            if is_short || seat_for(healthy, &candidate).is_some() {
                let room = VOTERS - count_in(healthy, candidate.zone);
                let is_alive = member.state == State::Alive;
                let rank = (is_alive, room, candidate.standing, crate::rng::mix(luck ^ member.id));
                let _ =
                    best.insert(best.partition_point(|(it, _)| *it > rank), (rank, member.address));
                best.truncate(BEST);
            }
        }
        self.invitations = best.iter().map(|(_, address)| *address).collect();
        for _ in 0..if is_short { count } else { 0 } {
            if self.invitations.is_full() {
                break;
            }
            self.turn = (self.turn + 1) % count;
            let next = swim.live_peer(self.turn).filter(|it| may_vote(it) && is_new(it));
            let next = next.map(|it| it.address).filter(|it| !self.invitations.contains(it));
            self.invitations.extend(next.filter(|it| !swim.is_going(*it)));
        }
    }
}

/// Whether the member is a voter. Until its id is known, its address tells.
fn has_vote(kernel: &Kernel, member: &Member<'_>) -> bool {
    let mut voters = kernel.record().state.configuration.voters();
    voters.any(|it| it.id == member.id || member.id == NOBODY && it.address == member.address)
}

/// If all leave, the leader keeps the only vote.
fn wanted(kernel: &Kernel, candidates: &[Candidate], size: usize, spares: usize) -> Voters {
    let chosen = choose(candidates, size);
    if chosen.is_empty() && spares == 0 { [kernel.me()].into() } else { chosen }
}
