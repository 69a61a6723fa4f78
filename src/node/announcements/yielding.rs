//! An unrelated council may have got a leader while this one had none. Then an elected node of this one *yields*: it does
//! not begin to lead before the leases there are over. See "Merging" in `docs/council.md`.

use heapless::Vec;

use super::memory::time_to_elect;
use super::other_leader::{OtherLeader, UNRELATED_TIMEOUT};
use super::{SentRemarks, may_be_other};
use crate::address::Address;
use crate::council::{
    AnnouncedLeader, Announcement, AwaitedLeader, ClaimCheck, ClaimStep, Council, NEWS_TIME,
    PROMISE_MS_MAX, Relation, Role, Rule, Term, Version,
};
use crate::member::State;
use crate::node::protocols::Protocols;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, leader};

/// How many unrelated councils a node can yield to.
const COUNCILS: usize = 4;

/// If two elected nodes wait, the one with the lower token gives the other one at least this much more time to get a
/// lease.
const HEAD_START: Duration = Duration::from_secs(60);

/// A follower tells its elected node this often for which leaders that node has to wait.
const NEWS_INTERVAL: Duration = Duration::from_millis(250);

/// An elected node that has heard an announcement within this time needs no news of that term from its followers.
const CURRENT_TIME: Duration = Duration::from_secs(5);

/// What this node has heard of an unrelated council while its own one had a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Overlap {
    /// It has heard nothing then, or the other council has got a leader since its own one has had none.
    None,
    /// The elected node there has waited. It goes on waiting through an ordinary election here.
    WithWait,
    /// The two councils have led side by side.
    WithLeader,
}

/// What this node knows of the leadership in one unrelated council.
#[derive(Debug)]
struct OtherCouncil {
    leader: OtherLeader,
    /// When a member last announced the council with a leader.
    told_at: Instant,
    /// When the leader itself last did so; `None` = this node has only heard other members.
    heard_at: Option<Instant>,
    /// That leader has said that it has no lease before this instant.
    waits_until: Instant,
    /// Since when all elected nodes there have said that they wait; `None` = the last one has not. They may replace each
    /// other, or restart again and again.
    waits_since: Option<Instant>,
    /// Until when this node believes a member that has said that this leader is lost, rather than one that cannot tell.
    lost_until: Instant,
    /// The last version that was announced without a wait; [`Version::ZERO`] = none.
    leased: Version,
    /// When this node last waited for a council that [comes first](Self::precedence).
    held_at: Instant,
    /// The end of the longest wait for that council so far. An elected node cannot take a wait back.
    awaited_until: Instant,
    overlap: Overlap,
    /// A founding claim keeps this node from merging into that council.
    is_refused: bool,
    /// A founding claim keeps that council from merging into this one.
    is_bound: bool,
    /// A member has said that the leader runs the first release.
    is_old: bool,
}

impl OtherCouncil {
    fn is_recent(&self, now: Instant) -> bool {
        now.since(self.told_at) < UNRELATED_TIMEOUT
    }

    /// Whether the leader was announced lately, and is live, or has failed or stepped down only lately. It may only be cut
    /// off from this node, or get a successor. A node that has given way has a new id, so it does not count.
    fn may_lead<const N: usize>(&self, protocols: &Protocols<N>, now: Instant) -> bool {
        let Self { leader, .. } = self;
        let may_return = if leader.retracted_at.is_some() {
            may_be_other(protocols, &leader.node)
                && protocols.council.follows(Rule::AwaitElectionThere)
        } else {
            protocols.swim.member(leader.node.address).is_some_and(|it| it.state == State::Failed)
        };
        (leader.is_live(protocols) || may_return && leader.may_get_successor(protocols, now))
            && self.is_recent(now)
    }

    /// Whether that council has a lower token than the one of this node.
    fn is_below(&self, council: &Council) -> bool {
        let own = council.record();
        (self.leader.version.term, self.leader.cluster) < (own.term, own.cluster)
    }

    /// A node waits for the councils in this order, from the greatest value: those with a lease, those with a lower token
    /// than its own, and then the others, from the greatest token. Two nodes that wait for a third one would otherwise
    /// find each other [stuck](Self::is_stuck) meanwhile, and begin to lead at once when that one is gone.
    fn precedence(&self, council: &Council) -> (bool, bool, Option<(Term, u64)>) {
        let is_below = self.is_below(council);
        let token = (self.leader.version.term, self.leader.cluster);
        (self.waits_since.is_none(), is_below, (!is_below).then_some(token))
    }

    /// Whether the elected node there has got no lease: it is gone, or has waited for longer than an election takes,
    /// perhaps for this one. The node with the greater token finds that first, and has begun to lead before the other
    /// one does.
    fn is_stuck<const N: usize>(&self, protocols: &Protocols<N>, now: Instant) -> bool {
        let council = &protocols.council;
        let own_promise = council.record().state.constants.promise();
        let head_start = if self.is_below(council) {
            Duration::ZERO
        } else {
            HEAD_START + own_promise + own_promise
        };
        let time = time_to_elect(self.leader.promise_ms) + head_start;
        let is_overdue = |since: Instant| now.since(since.max(self.held_at)) >= time;
        self.waits_since.is_some_and(|it| is_overdue(it) || !self.leader.is_live(protocols))
            && council.follows(Rule::BreakTieOfWaits)
    }

    /// What an elected node has to do about that council.
    fn wait<const N: usize>(&self, protocols: &Protocols<N>, now: Instant) -> Option<Wait> {
        let (Protocols { council, swim, .. }, Self { leader, .. }) = (protocols, self);
        // The first release does not say that it has lost its lease, so the wait might never end.
        let is_old = self.is_old || swim.runs_first_release(leader.node.address);
        // Neither council gives way or rises, so resources would refuse the only leader for good.
        let stays_low = self.is_refused && self.is_bound && self.is_below(council);
        if self.overlap != Overlap::None
            || council.has_had_leader_since(self.told_at)
                && council.follows(Rule::YieldOnlyAfterAbsence)
            || !leader.is_unrelated(protocols)
            || (stays_low || is_old) && council.follows(Rule::LeadBesideLastingLeader)
            || !council.follows(Rule::AwaitUnrelatedLeader)
        {
            return None;
        }
        if self.is_stuck(protocols, now) {
            // Two nodes that rose above each other's present term would never stop.
            let rises = self.leased != Version::ZERO
                && !self.is_refused
                && council.follows(Rule::RiseAboveStuckCouncil);
            let last = AwaitedLeader { address: leader.node.address, version: self.leased, rises };
            return rises.then_some(Wait { cluster: leader.cluster, leader: last, until: now });
        }
        let led_at = if self.may_lead(protocols, now) {
            now
        } else {
            // A leader without a row in the member table is not lost: the row may still be on its way.
            leader.lost_at(protocols).filter(|_| !leader.is_live(protocols))?
        };
        let leases_end_at = led_at + Duration::from_millis(leader.promise_ms.into());
        // An earlier rise could chase the election in which the other council rises above this one.
        let rises =
            now >= leases_end_at && !self.is_refused && council.follows(Rule::RiseAboveLostLeader);
        Some(Wait {
            cluster: leader.cluster,
            leader: AwaitedLeader { address: leader.node.address, version: leader.version, rises },
            // This node may have learned of the loss a second late.
            until: leases_end_at + NEWS_TIME,
        })
    }
}

/// An elected node does not lead before `until`, because of this leader of another council.
#[derive(Clone, Copy, Debug)]
struct Wait {
    cluster: u64,
    leader: AwaitedLeader,
    until: Instant,
}

impl Wait {
    fn apply(&self, council: &mut Council) {
        council.wait_for_other_leader(self.until);
        if self.leader.rises {
            council.rise_before_leading(self.leader.version);
        }
    }
}

#[derive(Debug)]
pub(in crate::node) struct Yielding {
    councils: Vec<OtherCouncil, COUNCILS>,
    /// The end of the longest wait of which a follower has told this node.
    told_until: Instant,
    /// The leader for which that wait is.
    told_leader: Address,
    /// The last term of this node's council that may have had a lease.
    used_term: Term,
    /// The cluster id of that council. The node may have merged into another one since then.
    used_cluster: u64,
    /// When this follower tells its elected node of the waits again; `None` = as soon as there is one.
    next_round_at: Option<Instant>,
    /// How many waits it has told of in the present round.
    sent: usize,
}

impl Yielding {
    pub(super) const NONE: Self = Self {
        councils: Vec::new(),
        told_until: Instant::ZERO,
        told_leader: Address::NONE,
        used_term: Term::ZERO,
        used_cluster: 0,
        next_round_at: None,
        sent: 0,
    };

    /// Call this when the node starts, and whenever its council has had a leader lately.
    pub(in crate::node) const fn note_used_term(&mut self, council: &Council) {
        let record = council.record();
        (self.used_cluster, self.used_term) = (record.cluster, record.state.id.term);
    }

    /// Notes an announcement of an unrelated council with a leader, which `from` has sent. `is_bound` = a member has said
    /// that a founding claim binds that council.
    pub(super) fn note_leader<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        from: Address,
        announcement: &Announcement,
        is_bound: bool,
    ) {
        let leader = OtherLeader::of(announcement);
        let is_refused = protocols.council.is_bound(announcement);
        let Some(known) = self.councils.iter_mut().find(|it| it.leader.cluster == leader.cluster)
        else {
            let new = OtherCouncil {
                leader,
                told_at: now,
                heard_at: None,
                waits_until: Instant::ZERO,
                waits_since: None,
                lost_until: Instant::ZERO,
                leased: Version::ZERO,
                held_at: Instant::ZERO,
                awaited_until: Instant::ZERO,
                overlap: Overlap::None,
                is_refused,
                is_bound,
                is_old: false,
            };
            return self.insert(protocols, now, new);
        };
        // Other members may repeat old announcements.
        let is_news = from == leader.node.address
            || leader.version.term > known.leader.version.term
            || !known.leader.is_unrelated(protocols);
        if is_news {
            if leader.version.term != known.leader.version.term {
                (known.waits_until, known.lost_until) = (Instant::ZERO, Instant::ZERO);
                known.is_old = false;
            }
            known.leader = leader;
        }
        known.waits_since = known.waits_since.filter(|_| known.is_recent(now));
        (known.told_at, known.is_refused) = (now, is_refused);
        known.is_bound |= is_bound;
    }

    /// If the list is full, this node forgets the council that is the least likely to lead.
    fn insert<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        new: OtherCouncil,
    ) {
        let weight = |it: &&mut OtherCouncil| {
            let may_lead = it.leader.is_unrelated(protocols) && it.may_lead(protocols, now);
            (may_lead, it.waits_since.is_none(), it.told_at)
        };
        if let Err(new) = self.councils.push(new)
            && let Some(weakest) = self.councils.iter_mut().min_by_key(weight)
        {
            // With more councils than records, a tie would otherwise begin anew at each announcement.
            let waits_since = weakest.waits_since.filter(|_| {
                weakest.is_recent(now) && protocols.council.follows(Rule::KeepTieInFullList)
            });
            *weakest = OtherCouncil { waits_since, held_at: weakest.held_at, ..new };
        }
    }

    /// Notes the remarks that have come with an announcement of any council.
    pub(super) fn note_remarks(
        &mut self,
        council: &Council,
        now: Instant,
        from: Address,
        announcement: &Announcement,
        SentRemarks { remarks, wait_ms }: SentRemarks,
    ) {
        let Some(leader) = announcement.leader() else { return };
        let is_announced = |it: &&mut OtherCouncil| {
            (it.leader.cluster, it.leader.version.term)
                == (announcement.cluster, announcement.id.term)
        };
        let Some(known) = self.councils.iter_mut().find(is_announced) else { return };
        known.is_old |= remarks.has_old_leader;
        if leader == from {
            known.heard_at = Some(now);
        }
        let until = now + Duration::from_millis(wait_ms.min(PROMISE_MS_MAX).into());
        // Another member may have missed the news of the wait.
        known.waits_until = if leader == from { until } else { until.max(known.waits_until) };
        match remarks.leader {
            AnnouncedLeader::Believed => known.lost_until = Instant::ZERO,
            AnnouncedLeader::Lost => known.lost_until = now + UNRELATED_TIMEOUT,
            AnnouncedLeader::Unconfirmed | AnnouncedLeader::Waiting => {}
        }
        let waits = now < known.waits_until.max(known.lost_until)
            || remarks.leader == AnnouncedLeader::Waiting;
        known.waits_since = waits.then(|| known.waits_since.unwrap_or(now));
        if !waits {
            known.leased = known.leader.version;
        }
        known.overlap = match (known.overlap, council.has_had_leader_lately(now), waits) {
            (Overlap::WithLeader, ..) | (_, true, false) => Overlap::WithLeader,
            (_, true, true) => Overlap::WithWait,
            (overlap, false, true) => overlap,
            (_, false, false) => Overlap::None,
        };
    }

    pub(super) fn leaders_mut(&mut self) -> impl Iterator<Item = &mut OtherLeader> {
        self.councils.iter_mut().map(|it| &mut it.leader)
    }

    /// The council that comes first among those whose wait is not over.
    fn first(&self, council: &Council, now: Instant) -> Option<&OtherCouncil> {
        let awaited = self.councils.iter().filter(|it| now < it.awaited_until);
        awaited.max_by_key(|it| it.precedence(council))
    }

    /// Returns the waits of an elected node, by the knowledge of this node. Restarts the time for a tie with each council
    /// that does not come first.
    ///
    /// Members may go on announcing a leader that is lost, and one follower could then stop its council for good. So a
    /// follower waits only for a leader that it hears itself.
    fn update_waits<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> Vec<Wait, COUNCILS> {
        let update = |other: &mut OtherCouncil| {
            let counts = protocols.council.role() == Role::Leader
                || other.heard_at.is_some_and(|at| now.since(at) < UNRELATED_TIMEOUT)
                || !protocols.council.follows(Rule::TellOnlyOfHeardLeader);
            let wait = other.wait(protocols, now).filter(|it| counts || it.leader.rises)?;
            other.awaited_until = other.awaited_until.max(wait.until);
            Some(wait)
        };
        let waits = self.councils.iter_mut().filter_map(update).collect();
        let council = &protocols.council;
        let first = self.first(council, now).map(|it| it.precedence(council));
        let later = self.councils.iter_mut().filter(|it| Some(it.precedence(council)) < first);
        if council.follows(Rule::BreakTiesInOrder) {
            later.for_each(|it| it.held_at = now);
        }
        waits
    }

    /// The leader of an unrelated council, if this node is elected and has to wait for it or for its leases.
    pub(in crate::node) fn awaited_leader(
        &self,
        council: &Council,
        now: Instant,
    ) -> Option<Address> {
        let known = self.first(council, now).map(|it| it.leader.node.address);
        let told = (now < self.told_until).then_some(self.told_leader);
        known.or(told).filter(|_| council.is_before_first_lease())
    }

    /// Delays the first lease of this elected node. Call this at least once a second.
    pub(in crate::node) fn apply_waits<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
    ) {
        if protocols.council.is_before_first_lease() {
            self.update_waits(protocols, now)
                .iter()
                .for_each(|it| it.apply(&mut protocols.council));
        }
    }

    /// Resources refuse a leader with a token below the earlier ones of this council, so it must not be the only one.
    fn is_usable(&self, council: &Council, leader: &AwaitedLeader) -> bool {
        let has_merged = council.relation_to(self.used_cluster, self.used_term)
            == Relation::Unrelated
            && council.follows(Rule::ForgetFormerTerm);
        leader.version.term > self.used_term
            || has_merged
            || !council.follows(Rule::TellOnlyOfUsableLeader)
    }

    /// The member `from` says that this node has to wait for `wait_ms` for a leader of the council `cluster`.
    pub(in crate::node) fn handle_news(
        &mut self,
        council: &mut Council,
        now: Instant,
        from: Address,
        (cluster, mut leader): (u64, AwaitedLeader),
        wait_ms: u32,
    ) {
        // The follower may have restarted or been cut off, and so not know that the two councils have led side by side.
        let is_ordinary = council.elected_at().is_some_and(|at| council.has_had_leader_lately(at))
            && council.follows(Rule::YieldOnlyAfterAbsence);
        let knows_better = self.councils.iter().any(|it| {
            let is_current =
                now.since(it.told_at) < CURRENT_TIME || it.leader.retracted_at.is_some();
            let knows_term = is_current && it.leader.version.term >= leader.version.term;
            it.leader.cluster == cluster && (knows_term || it.overlap == Overlap::WithLeader)
        });
        let is_peer = council.peers().any(|it| it.voter.address == from);
        // The disk of the follower may be older than that of this node.
        let is_usable = self.is_usable(council, &leader);
        if !council.is_before_first_lease() || !is_peer || is_ordinary || knows_better || !is_usable
        {
            return;
        }
        // The follower may not read the founding claim.
        leader.rises &=
            !council.is_bound(&Announcement { cluster, id: leader.version, ..Announcement::NONE });
        let longest = Duration::from_millis(PROMISE_MS_MAX.into()) + NEWS_TIME;
        let until = now + longest.min(Duration::from_millis(wait_ms.into()));
        Wait { cluster, leader, until }.apply(council);
        if until > self.told_until {
            (self.told_until, self.told_leader) = (until, leader.address);
        }
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        self.next_round_at.unwrap_or(Instant::FAR_FUTURE)
    }

    /// The elected node may not hear the other council. So its followers tell it of their waits until it has a lease.
    /// Returns `false` if no datagram is due.
    pub(in crate::node) fn encode_news<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) -> bool {
        if self.next_round_at.is_some_and(|at| now < at) {
            return false;
        }
        let next = waiting_leader(protocols, now).and_then(|to| {
            let waits = self.update_waits(protocols, now).into_iter();
            let mut usable = waits.filter(|it| self.is_usable(&protocols.council, &it.leader));
            Some((to, usable.nth(self.sent)?))
        });
        let Some((to, Wait { cluster, leader, until })) = next else {
            self.next_round_at = (core::mem::take(&mut self.sent) > 0).then(|| now + NEWS_INTERVAL);
            return false;
        };
        self.sent += 1;
        let (age_ms, step) = (until.millis_since(now), ClaimStep::Awaited(leader));
        protocols.swim.start_datagram(&to, out)
            && leader::encode_claim_check(&ClaimCheck { cluster, age_ms, step }, &mut out.builder)
    }
}

/// The elected node that this one follows, if it has no lease yet, and can yield.
fn waiting_leader<const N: usize>(protocols: &Protocols<N>, now: Instant) -> Option<Address> {
    let Protocols { council, swim, .. } = protocols;
    let (leader, _, heard_at) = council.last_leader()?;
    let waits = council.role() == Role::Follower
        && council.has_heard_of_wait()
        && now.since(heard_at) < council.record().state.constants.lease()
        && !swim.runs_first_release(leader.address)
        && council.follows(Rule::TellOfUnrelatedLeader);
    waits.then_some(leader.address)
}
