//! A leader needs only its own links, but the election of its successor needs those between the followers. Gossip does
//! not show a broken one. So the leader asks one end of each link to ping the other, as for a member that does not
//! answer. "Links" in rule 7 of `docs/council.md` has the rules.

use heapless::Vec;

use crate::council::{Council, NOBODY, Role, Rule, Version, Voter, are_most};
use crate::limits::VOTERS;
use crate::member::Swim;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, PingReq, Token};

/// An open request is repeated after this time. A member serves few requests in each period, so the leader waits for
/// half a period if that is longer, unless it is about to hand over.
const RETRY: Duration = Duration::from_millis(500);

/// A link that works is checked again after this many times of [`RETRY`].
const RETRIES_IF_WORKING: u32 = 30;

/// The same for a broken link.
const RETRIES_IF_BROKEN: u32 = 4;

/// A link is broken after this many nacks in a row.
const NACKS_IF_BROKEN: u8 = 10;

/// A leader that stops waits for the answer to this many requests. The follower may have served too many already.
const REQUESTS_AT_STOP: u8 = 3;

/// A helper passes an ack on for a period, but one of the first release may do so only for this long.
const OLD_WAIT: Duration = Duration::from_millis(40);

/// The leader checks the links of a spare member for this long.
const SPARE_TIME: Duration = Duration::from_millis(2_500);

/// There is room for all pairs of the followers and a spare member, and for the link to the spare member before it.
const LINKS: usize = VOTERS * (VOTERS - 1) / 2 + 1;

#[derive(Clone, Copy, Debug)]
struct Link {
    /// The node ids. The first node gets the next request. They swap after each nack, so a node that has merely stopped
    /// breaks no link.
    ends: [u64; 2],
    /// The number of the requests since the last ack.
    number: Token,
    asked_at: Instant,
    /// How many requests and nacks there have been since the last ack.
    requests: u8,
    nacks: u8,
    has_ack: bool,
}

impl Link {
    fn joins(&self, a: u64, b: u64) -> bool {
        self.ends == [a, b] || self.ends == [b, a]
    }

    const fn is_broken(&self) -> bool {
        self.nacks >= NACKS_IF_BROKEN
    }

    /// Whether a ping may take longer than its sender waits. Then a nack says nothing. The way through the leader is
    /// seldom shorter than the link.
    fn may_be_long<const N: usize>(&self, council: &Council, swim: &Swim<N>) -> bool {
        let is_old =
            |it: &&Voter| self.ends.contains(&it.id) && swim.runs_first_release(it.address);
        let wait =
            if followers(council).filter(is_old).count() == 2 { OLD_WAIT } else { swim.period() };
        let [a, b] = self.ends.map(|id| council.round_trip(id).unwrap_or(Duration::ZERO));
        a + b >= wait
    }

    fn is_due(&self, now: Instant, retry: Duration) -> bool {
        let retries = match self {
            Self { requests: 0, has_ack: false, .. } => 0,
            Self { requests: 0, .. } => RETRIES_IF_WORKING,
            Self { nacks: NACKS_IF_BROKEN.., .. } => RETRIES_IF_BROKEN,
            _ => 1,
        };
        now.since(self.asked_at) >= retry.times(retries)
    }
}

/// What a leader knows of the links between its followers, and of those of a member that may replace one.
#[derive(Debug)]
pub(super) struct Links {
    links: Vec<Link, LINKS>,
    /// The last spare members that the leader has checked, the newest one first.
    spares: Vec<Voter, 2>,
    spare_until: Instant,
    /// The last result of [`Council::links_to_check`].
    transfer: (Version, u64),
}

impl Links {
    pub(super) const NONE: Self = Self {
        links: Vec::new(),
        spares: Vec::new(),
        spare_until: Instant::ZERO,
        transfer: (Version::ZERO, NOBODY),
    };

    /// Whether the last answer for the link between these nodes was an ack.
    pub(super) fn works(&self, a: u64, b: u64) -> bool {
        self.get(a, b).is_some_and(|it| it.has_ack && it.nacks == 0)
    }

    /// Whether both nodes have failed to reach each other, for seconds.
    pub(super) fn is_broken(&self, a: u64, b: u64) -> bool {
        self.get(a, b).is_some_and(Link::is_broken)
    }

    pub(super) fn has_broken(&self) -> bool {
        self.links.iter().any(Link::is_broken)
    }

    /// Whether the last answer was a nack, or the first one may still arrive.
    pub(super) fn is_in_doubt(&self, a: u64, b: u64) -> bool {
        self.get(a, b)
            .is_none_or(|it| it.nacks > 0 || !it.has_ack && it.requests <= REQUESTS_AT_STOP)
    }

    /// Whether both nodes have sent a nack since the last ack.
    pub(super) fn is_failing(&self, a: u64, b: u64) -> bool {
        self.get(a, b).is_some_and(|it| it.nacks > 1)
    }

    fn get(&self, a: u64, b: u64) -> Option<&Link> {
        self.links.iter().find(|it| it.joins(a, b))
    }

    /// Earlier acks no longer count.
    pub(super) fn check_again(&mut self) {
        self.links.iter_mut().for_each(|it| (it.requests, it.has_ack) = (0, false));
    }

    /// Begins to check the links of a member without a vote.
    pub(super) fn check_spare(&mut self, council: &Council, now: Instant, spare: Voter) {
        // Answers from an earlier check of the same member must not count.
        self.end_spare();
        self.update(council, now);
        let before = self.spares.first().copied().filter(|it| it.id != spare.id);
        self.spares = [spare].into_iter().chain(before).collect();
        self.spare_until = now + SPARE_TIME;
        self.update(council, now);
    }

    pub(super) const fn end_spare(&mut self) {
        self.spare_until = Instant::ZERO;
    }

    /// That member, while the check lasts.
    pub(super) fn spare(&self, now: Instant) -> Option<Voter> {
        self.spares.first().copied().filter(|_| now < self.spare_until)
    }

    /// The member that was checked before it, if the two reach each other.
    pub(super) fn partner_of_spare(&self) -> Option<Voter> {
        let [spare, before] = self.spares[..] else { return None };
        self.works(spare.id, before.id).then_some(before)
    }

    /// Adds the links of new followers, and forgets those that no longer matter.
    pub(super) fn update(&mut self, council: &Council, now: Instant) {
        let known = core::mem::take(&mut self.links);
        let spare = self.spare(now);
        let mut add = |a: &Voter, b: &Voter| {
            let is_same = |it: &&Link| it.joins(a.id, b.id);
            if a.id != b.id && !self.links.iter().any(|it| is_same(&it)) {
                // Only a leader without a vote may lack room, and it is about to hand over.
                let _ = self.links.push(known.iter().find(is_same).copied().unwrap_or(Link {
                    ends: [a.id, b.id],
                    number: Token([0; 4]),
                    asked_at: now,
                    requests: 0,
                    nacks: 0,
                    has_ack: false,
                }));
            }
        };
        followers(council).for_each(|a| followers(council).for_each(|b| add(a, b)));
        if let Some(spare) = spare {
            followers(council).chain(&self.spares).for_each(|it| add(&spare, it));
        }
    }

    /// Call this after each datagram.
    pub(super) fn handle_answers<const N: usize>(
        &mut self,
        council: &mut Council,
        swim: &mut Swim<N>,
        now: Instant,
    ) {
        let (ack, nack) = swim.take_last_answers();
        let is_answered = |it: &&mut Link| it.requests > 0 && [ack, nack].contains(&it.number);
        let Some(link) = self.links.iter_mut().find(is_answered) else { return };
        let [a, b] = link.ends;
        let transfer = council.links_to_check(now).filter(|it| *it == self.transfer);
        if link.number != ack && (transfer.is_some() || !link.may_be_long(council, swim)) {
            (link.ends, link.nacks) = ([b, a], link.nacks.saturating_add(1));
            return;
        }
        (link.requests, link.nacks, link.has_ack) = (0, 0, true);
        if transfer.is_some_and(|(_, successor)| link.ends.contains(&successor)) {
            link.ends.into_iter().for_each(|id| council.note_link(id));
        }
    }

    /// Encodes the next request; returns `false` if none is due.
    pub(super) fn encode_next<const N: usize>(
        &mut self,
        council: &Council,
        swim: &mut Swim<N>,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) -> bool {
        if council.role() != Role::Leader {
            self.links.clear();
            return false;
        }
        let transfer = council.links_to_check(now);
        if let Some(transfer) = transfer.filter(|it| *it != self.transfer) {
            self.transfer = transfer;
            self.update(council, now);
            self.check_again();
        }
        let is_urgent = transfer.is_some() || council.is_stopping();
        let retry = if is_urgent { RETRY } else { RETRY.max(swim.period().scale(1, 2)) };
        // The configuration may have the former address of a voter, which may be that of this node now.
        let find = |id| {
            let peer = council.peers().map(|it| it.voter).find(|it| it.id == id);
            let node = match peer {
                Some(_) => peer.filter(|_| council.is_answering(now, id)),
                None => self.spares.iter().copied().find(|it| it.id == id),
            };
            node.filter(|it| it.address != council.me().address)
        };
        for link in self.links.iter_mut().filter(|it| it.is_due(now, retry)) {
            let [Some(helper), Some(target)] = link.ends.map(find) else { continue };
            if link.requests == 0 {
                link.number = swim.draw_token();
            }
            (link.asked_at, link.requests) = (now, link.requests.saturating_add(1));
            let request = PingReq { number: link.number, target: target.address };
            return swim.start_datagram(&helper.address, out) && request.encode(&mut out.builder);
        }
        false
    }
}

/// The other voters. During a change, the new ones are not among them yet.
fn followers(council: &Council) -> impl Iterator<Item = &Voter> {
    council.record().state.configuration.old_set().iter().filter(|it| it.id != council.me().id)
}

/// Whether the followers that `count` are a majority, but none of them would reach one. `is_cut` judges a link.
pub(super) fn are_followers_split(
    council: &Council,
    counts: &dyn Fn(&Voter) -> bool,
    is_cut: &dyn Fn(u64, u64) -> bool,
) -> bool {
    let voters = council.record().state.configuration.old_set();
    let ids: Vec<u64, VOTERS> =
        followers(council).filter(|it| counts(it)).map(|it| it.id).collect();
    let reached = |a: &u64| ids.iter().filter(|b| a == *b || !is_cut(*a, **b)).count();
    council.role() == Role::Leader
        && are_most(ids.len(), voters)
        && ids.iter().all(|id| !are_most(reached(id), voters))
        && council.follows(Rule::KeepFollowersLinked)
}
