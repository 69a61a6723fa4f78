//! A node that has read in the founding claim that its council has ended tells the voters of that council. They may be
//! unable to read the claim. It also tells new members for how long clients may still rely on a leader there, and the
//! next leader how great the fencing tokens were. Section 2.16 of `docs/wire.md` has the rules.

use heapless::Vec;

use super::Announcement;
use super::last_term::LastTerm;
use super::protocols::Protocols;
use crate::address::Address;
use crate::council::{
    Council, EndedCouncil, Exit, PROMISE_MS_MAX, Record, Rumour, TELLING_TIME, has_origin_of_claim,
};
use crate::limits::COUNCIL_PEERS;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, leader};

/// An inferred end may turn out to be wrong. So a node tells of it only for this long after it has read the claim,
/// unless it has a sign of another council: a mark, or a leader.
const CERTAIN_TIME: Duration = Duration::from_secs(6);

/// After it has heard a voter of the ended council, a node tries for this long to find out whether its own one lives.
const HEARING_TIME: Duration = Duration::from_secs(15);

/// After this part of that time, it asks the other members to read the claim.
const PROMPT_SIGN: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct EndNews {
    /// The former cluster id of this node, and the term that the claim has.
    ended: EndedCouncil,
    until: Instant,
    /// Until when this node is certain of that end, if it is inferred.
    certain_until: Instant,
    /// When the last sign of that end began: a reading of the claim, or a lease in the next council. Zero = unknown.
    sign_at: Instant,
    /// The end is not [final](ToldEnd::is_final).
    is_tentative: bool,
    /// The claim has named the end of another council. A member may still give that claim to the former one.
    is_of_other_council: bool,
    /// This node has only heard of that council, or has changed over from it. No claim has shown its end yet.
    is_only_heard: bool,
    last_term: LastTerm,
    /// Until when clients may rely on a leader of an ended council, which need not be that of this node.
    leases_until: Instant,
    /// The last voter of that council that this node has heard too late to tell it.
    heard: Address,
    /// Until when this node needs a sign that its own council lives, so that it can tell that voter.
    hears_until: Instant,
    /// Since when it has needed that sign.
    hears_since: Instant,
    /// The nodes that still have to be told.
    to: Vec<Address, COUNCIL_PEERS>,
    /// All live members have to be told, too, from [`next_slot`](Self::next_slot) of the member table on.
    tells_all: bool,
    next_slot: usize,
}

impl EndNews {
    pub(super) const NONE: Self = Self {
        ended: EndedCouncil::NONE,
        until: Instant::ZERO,
        certain_until: Instant::ZERO,
        sign_at: Instant::ZERO,
        is_tentative: false,
        is_of_other_council: false,
        is_only_heard: false,
        last_term: LastTerm::NONE,
        leases_until: Instant::ZERO,
        heard: Address::NONE,
        hears_until: Instant::ZERO,
        hears_since: Instant::ZERO,
        to: Vec::new(),
        tells_all: false,
        next_slot: 0,
    };

    /// A node may restart before it meets the next council, and still has to tell the leader there of its last term.
    pub(super) fn after_start(council: &Council) -> Self {
        let (mut news, term) = (Self::NONE, council.record().term);
        if let Some(ended) = council.ended().filter(|ended| term > ended.term) {
            news.ended = ended;
            news.last_term.set(EndedCouncil { term, ..ended }, None);
        }
        news
    }

    /// The same for a node that has stored the next council before its restart. Its term may also be that of the leader
    /// there, so it tells only a leader with a lower one.
    pub(super) fn restore_predecessor(&mut self, council: &Council, ended: EndedCouncil) {
        let Record { cluster, term, .. } = *council.record();
        if self.ended.cluster == 0 && ![0, ended.cluster].contains(&cluster) {
            self.ended = ended;
            if !council.has_council() {
                self.last_term.set(EndedCouncil { term: term.previous(), ..ended }, None);
            }
        }
    }

    /// Another node has told this one of the last term of an `ended` council. This node passes each greater term on to
    /// its `leader` once.
    pub(super) fn pass_on(&mut self, ended: EndedCouncil, leader: Address) {
        if ended.term > self.last_term.get().term {
            self.last_term.set(ended, Some(leader));
            if self.ended.cluster == 0 {
                self.ended = ended;
            }
        }
    }

    /// This node has learned of a council that is `gone`. It tells each leader whose term is not above that one.
    pub(super) fn tell_of_gone(&mut self, gone: EndedCouncil, leader: Option<Address>) {
        let term = gone.term.max(self.last_term.get().term);
        self.last_term.set(EndedCouncil { term, ..gone }, leader);
    }

    /// This node forgets its `own` council, and tells these nodes at once. `claimed` is the end in the claim.
    pub(super) fn begin(
        &mut self,
        now: Instant,
        own: EndedCouncil,
        claimed: EndedCouncil,
        nodes: impl Iterator<Item = Address>,
    ) {
        self.confirm(now, EndedCouncil { term: claimed.term, ..own });
        self.is_of_other_council = !claimed.is_founded_by(own.cluster);
        self.last_term.set(own, None);
        nodes.for_each(|node| self.tell(node));
    }

    /// This node has `ended` its council as the last voter, and tells all live members.
    pub(super) fn tell_all(&mut self, now: Instant, ended: EndedCouncil) {
        self.note_sign(now, true);
        self.confirm(now, ended);
        (self.is_of_other_council, self.tells_all, self.next_slot) = (false, true, 0);
    }

    /// The next member for [`tell_all`](Self::tell_all).
    fn next_member<const N: usize>(&mut self, protocols: &Protocols<N>) -> Option<Address> {
        if !core::mem::take(&mut self.tells_all) {
            return None;
        }
        let (slot, member) = protocols.swim.members(self.next_slot).find(|(_, it)| it.is_live())?;
        (self.tells_all, self.next_slot) = (true, slot + 1);
        Some(member.address)
    }

    /// The claim has just shown this end.
    pub(super) fn confirm(&mut self, now: Instant, ended: EndedCouncil) {
        (self.ended, self.until, self.is_only_heard) = (ended, now + TELLING_TIME, false);
        self.certain_until = now + CERTAIN_TIME;
        if self.sign_at == Instant::ZERO {
            self.note_sign(now, false);
        }
    }

    /// See [`Node::hears_former_council`](super::Node::hears_former_council). `own` is the cluster id of this node.
    pub(super) fn hears_former_council(&self, now: Instant, own: u64) -> bool {
        now < self.hears_until && own != 0 && !self.ended.is_founded_by(own)
    }

    /// Since when this node has waited in vain for a sign.
    pub(super) fn lacks_sign_since(&self, now: Instant) -> Option<Instant> {
        Some(self.hears_since).filter(|it| now.since(*it) >= PROMPT_SIGN)
    }

    /// The next council has lived at `sign_at`, so the former one is still gone. But an operator may have removed the
    /// claim during a pause of this node.
    pub(super) fn renew<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        sign_at: Instant,
    ) {
        if sign_at < protocols.clock.awake_since || protocols.was_paused(now) {
            return;
        }
        let term = self.ended.term.max(self.last_term.get().term);
        self.confirm(now, EndedCouncil { term, ..self.ended }.inferred());
        self.sign_at = sign_at;
        self.note_certain();
        self.hears_until = Instant::ZERO;
        self.tell(self.heard);
    }

    /// No node will give the claim to the ended council.
    pub(super) const fn note_certain(&mut self) {
        (self.certain_until, self.is_tentative) = (self.until, false);
    }

    /// This `council` has ended if the claim names that of this node.
    const fn suspect(&mut self, council: EndedCouncil) {
        (self.ended, self.until, self.is_only_heard) = (council, Instant::ZERO, true);
    }

    pub(super) const fn is_only_heard(&self) -> bool {
        self.is_only_heard
    }

    const fn is_final(&self) -> bool {
        !self.is_tentative
    }

    /// The next news rests on a sign that has begun at this instant.
    pub(super) const fn note_sign(&mut self, at: Instant, is_final: bool) {
        (self.sign_at, self.is_tentative) = (at, !is_final);
    }

    /// The claim names the council that this node has forgotten.
    pub(super) const fn stop_telling(&mut self) {
        self.until = Instant::ZERO;
    }

    pub(super) fn note_leases(&mut self, until: Instant) {
        self.leases_until = self.leases_until.max(until);
    }

    /// Whether this node must not found the next council yet.
    pub(super) fn has_leases(&self, now: Instant) -> bool {
        now < self.leases_until
    }

    pub(super) fn note_announcement(
        &mut self,
        council: &Council,
        now: Instant,
        from: Address,
        told: &Announcement,
        has_old_origin: bool,
    ) {
        if told.addresses.contains(&from) {
            self.suspect_announced(
                council,
                EndedCouncil { cluster: told.cluster, term: told.id.term },
                has_old_origin,
            );
            self.note_voter(council, now, from, told.cluster);
        }
        if told.leader().is_some() && told.cluster != self.ended.cluster {
            self.note_certain();
        }
        self.last_term.note_announcement(from, told);
    }

    /// There is one claim at a time. So if it names the council of this node, the `heard` one has ended, provided that
    /// it has used the claim. Its cluster id may show that, or this node may have known another generation of it.
    fn suspect_announced(&mut self, council: &Council, heard: EndedCouncil, has_old_origin: bool) {
        let EndedCouncil { cluster, term } = heard;
        let includes = |ended: EndedCouncil| {
            ended.cluster == cluster && term.generation() <= ended.term.generation()
        };
        let is_forgotten = council.former_council(cluster).is_some_and(|it| includes(it.ended));
        let may_have_had_claim = council.has_former_origin(cluster)
            || self.ended.is_founded_by(cluster)
            || has_origin_of_claim(cluster, term) && !has_old_origin;
        let is_other = council.claimant().is_some() && !council.has_claimant(cluster);
        if is_other && may_have_had_claim && !is_forgotten && !includes(self.ended) {
            self.suspect(heard.inferred());
        }
    }

    /// Notes that a node has spoken for the council with this cluster id.
    pub(super) fn note_voter(
        &mut self,
        council: &Council,
        now: Instant,
        voter: Address,
        cluster: u64,
    ) {
        // This node may have restarted, or have learned of a later end.
        if let Some(former) = council.former_council(cluster)
            && cluster != self.ended.cluster
            && ![0, cluster].contains(&council.record().cluster)
        {
            self.suspect(former.ended);
            self.is_only_heard = former.exit == Exit::ChangedOver;
        }
        if cluster != self.ended.cluster || cluster == 0 {
            return;
        }
        let tells = now < self.until && self.is_certain(now);
        if tells {
            self.tell(voter);
        }
        // The voter ignores a sign from before a removal of the claim that it knows.
        if !tells || self.may_be_undone() && now.since(self.sign_at) > CERTAIN_TIME {
            self.need_sign(now, voter);
        }
    }

    /// This node tells the `voter` as soon as it has a new sign.
    fn need_sign(&mut self, now: Instant, voter: Address) {
        if now >= self.hears_until {
            self.hears_since = now;
        }
        (self.heard, self.hears_until) = (voter, now + HEARING_TIME);
    }

    /// Notes a new member, which may be about to found the next council.
    pub(super) fn note_member(&mut self, now: Instant, member: Address) {
        if self.ended.cluster != 0 && self.has_leases(now) {
            self.tell(member);
        }
    }

    /// Call this before [`encode_next`](Self::encode_next). An operator may have removed the claim while this node was
    /// paused, so the node then needs a new sign of the next council.
    pub(super) fn check_pause<const N: usize>(&mut self, protocols: &Protocols<N>, now: Instant) {
        // After a pause, the driver may pass the waiting datagrams before the timeout.
        if let Some(&to) = self.to.last()
            && self.may_be_undone()
            && (protocols.clock.awake_since + TELLING_TIME > self.until
                || protocols.was_paused(now))
        {
            self.ended = self.ended.inferred();
            (self.until, self.certain_until) = (Instant::ZERO, Instant::ZERO);
            self.need_sign(now, to);
        }
    }

    /// Whether the ended council can have the claim again. It cannot if its last node has ended it.
    const fn may_be_undone(&self) -> bool {
        self.ended.is_inferred() || self.is_of_other_council
    }

    fn is_certain(&self, now: Instant) -> bool {
        !self.ended.is_inferred() || now < self.certain_until
    }

    fn tell(&mut self, node: Address) {
        if !self.to.contains(&node) {
            // The list is emptied after each datagram, and has room for all voters.
            let _ = self.to.push(node);
        }
    }

    /// Encodes the news; returns `false` if nobody has to be told.
    pub(super) fn encode_next<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) -> bool {
        // `as_millis` rounds down.
        let leases_ms =
            self.leases_until.since(now).as_millis() as u32 + u32::from(self.has_leases(now));
        let own = protocols.own_address();
        // With another cluster id, the news ends no council, but still tells of the leases.
        let cluster = self.ended.cluster ^ u64::from(!self.is_certain(now));
        // Final news with a last term would say that the claim has named this very end.
        let is_unnamed = self.is_of_other_council && self.is_final();
        let ended = EndedCouncil { cluster, ..self.ended };
        let told = first_other(own, || self.to.pop().or_else(|| self.next_member(protocols)))
            .map(|to| (to, if is_unnamed { ended.inferred() } else { ended }));
        let last = self.last_term.get();
        let told =
            told.or_else(|| Some((first_other(own, || self.last_term.poll_receiver())?, last)));
        let told = told.map(|(to, ended)| {
            let is_final = self.is_final() || !self.is_of_other_council && !ended.is_inferred();
            let id = Rumour::id_of(protocols.council.me().id, self.sign_at);
            (to, Rumour { ended, sign_at: self.sign_at, is_final, id })
        });
        let Some((to, rumour)) = told.or_else(|| protocols.council.poll_doubted_end()) else {
            return false;
        };
        let told = rumour.told(now, leases_ms.min(PROMISE_MS_MAX));
        protocols.swim.start_datagram(&to, out) && leader::encode_ended(&told, &mut out.builder)
    }
}

/// Takes the next address that is not this node's `own`.
fn first_other(own: Address, next: impl FnMut() -> Option<Address>) -> Option<Address> {
    core::iter::from_fn(next).find(|address| *address != own)
}
