//! What a node remembers of *outsiders*: nodes of its cluster that a key or a filter keeps out. They may have a
//! council, so this node must not found or recover a second one. Section 2.14 of `docs/wire.md` has the rules, under
//! "No common key".

use heapless::Vec;

use super::founding::Founders;
use crate::address::Address;
use crate::council::NOBODY;
use crate::member::{Member, Swim};
use crate::time::Instant;
use crate::wire::key_notice::{IdHash, KeyNotice, Standing};

/// How many outsiders an operator can [exclude](crate::Node::recover_without) from a recovery.
pub const NAMED_OUTSIDERS: usize = 8;

/// How many outsiders a node remembers. If it has to forget one that prevents a recovery, the operator cannot exclude
/// all that remain.
const SIGNS: usize = NAMED_OUTSIDERS + 1;

/// A node with the same cluster name that cannot become a member. It or a member has said so in a
/// [key notice](crate::wire::key_notice), which anybody can forge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outsider {
    /// The source address of its datagrams.
    pub source: Address,
    /// What keeps it out.
    pub barrier: Barrier,
}

/// What keeps two nodes apart although their datagrams arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Barrier {
    /// They have no key in common.
    Key,
    /// The driver of one of them [drops](crate::Node::handle_not_allowed) the datagrams of the other one.
    Filter,
}

impl Barrier {
    /// The barrier that [this field](KeyNotice::filtered) of a notice shows.
    pub(super) const fn of(filtered: Option<IdHash>) -> Self {
        if filtered.is_some() { Self::Filter } else { Self::Key }
    }
}

/// The last news of an outsider.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sign {
    pub(super) source: Address,
    /// The outsider has answered a datagram that this node has sent to this seed.
    pub(super) seed: Option<Address>,
    /// As in [`KeyNotice::filtered`].
    pub(super) filtered: Option<IdHash>,
    /// `None` = the node has not answered the notice of this node yet.
    pub(super) standing: Option<Standing>,
    /// When the news has arrived.
    pub(super) at: Instant,
    /// When it expires.
    pub(super) until: Instant,
}

impl Sign {
    pub(super) fn outsider(&self) -> Outsider {
        Outsider { source: self.source, barrier: Barrier::of(self.filtered) }
    }

    /// The address by which this node may list the outsider. If a floating address has moved on, the outsider may still
    /// run, so the address goes on counting for it.
    fn listed_address<const N: usize>(&self, swim: &Swim<N>) -> Address {
        self.seed.filter(|seed| swim.seeds().contains(seed)).unwrap_or(self.source)
    }

    /// Whether the outsider has shown this node id. Only a notice about a filter shows one.
    pub(super) fn has_id(&self, id: u64) -> bool {
        id != NOBODY && self.filtered == Some(IdHash::of(id))
    }

    /// The live member, or this node, whose id the outsider has shown. The filter may drop only its second address, which
    /// keeps nobody out.
    fn member<'a, const N: usize>(&self, swim: &'a Swim<N>) -> Option<Member<'a>> {
        self.filtered?;
        swim.members(0).map(|(_, it)| it).find(|it| it.is_live() && self.has_id(it.id))
    }

    /// Whether the sign is about no outsider at present. A member stays live for some seconds after the filter has begun
    /// to drop all its datagrams, so the sign may count again.
    fn is_of_member<const N: usize>(&self, swim: &Swim<N>) -> bool {
        swim.is_live_source(&self.source) || self.member(swim).is_some()
    }

    /// A later datagram of the member proves that the filter drops only its second address.
    fn clear_if_member<const N: usize>(&mut self, swim: &Swim<N>) {
        let is_heard = |it: Member<'_>| {
            it.own || swim.last_received_from(&it.address).is_some_and(|at| at >= self.at)
        };
        if self.standing > Some(Standing::Nothing) && self.member(swim).is_some_and(is_heard) {
            self.standing = Some(Standing::Nothing);
        }
    }

    /// Whether the filter drops a seed or a voter that has sent no notice. It may run the first release, and have a
    /// council.
    fn is_unknown(&self) -> bool {
        self.filtered.is_some() && self.standing.is_none()
    }

    /// Whether the outsider has lately shown at least this standing.
    fn shows<const N: usize>(&self, swim: &Swim<N>, now: Instant, least: Standing) -> bool {
        let assumed = self.is_unknown().then_some(Standing::Council);
        self.standing.or(assumed) >= Some(least) && now < self.until && !self.is_of_member(swim)
    }

    /// Whether a founder has to wait for this node.
    fn stops_founding<const N: usize>(&self, swim: &Swim<N>, now: Instant) -> bool {
        let counts = match self.standing {
            // The first release founds a council beside such a seed, which may be the second address of a member.
            None if self.is_unknown() => {
                let is_old =
                    |(_, it): (_, Member<'_>)| it.is_live() && swim.runs_first_release(it.address);
                now < self.until
                    && swim.seeds().contains(&self.listed_address(swim))
                    && !swim.members(0).any(is_old)
            }
            // The sender may not receive the notices of this node. It may be a seed with another source address, or a
            // member that looks for the node which this one has replaced.
            None => {
                let is_on_its_own = swim.seeds().is_empty() && !swim.has_live_peers();
                now < self.until && (is_on_its_own || swim.silent_seeds().next().is_some())
            }
            Some(Standing::Nothing) => false,
            Some(Standing::Founder) => now < self.until,
            // The council of a seed may live on without it. A seed that seems silent may have sent from another address.
            Some(Standing::Council | Standing::Leader) => {
                now < self.until
                    || swim.seeds().contains(&self.listed_address(swim))
                    || swim.silent_seeds().next().is_some()
            }
        };
        counts && !self.is_of_member(swim)
    }
}

#[derive(Debug)]
pub(super) struct Outsiders {
    signs: Vec<Sign, SIGNS>,
}

impl Outsiders {
    pub(super) const NONE: Self = Self { signs: Vec::new() };

    /// Forgets the outsiders that have turned out to be members, or that no longer count.
    pub(super) fn handle_timeout<const N: usize>(&mut self, swim: &Swim<N>, now: Instant) {
        self.signs.retain_mut(|it| {
            it.clear_if_member(swim);
            swim.last_received_from(&it.source).is_none_or(|heard| heard < it.at)
                && (now < it.until || it.stops_founding(swim, now))
        });
    }

    /// The outsider because of which this node founds no council. The founding claim says that earlier councils have
    /// ended, so only a leader shows its holder that the claim is wrong.
    pub(super) fn awaited<const N: usize>(
        &self,
        swim: &Swim<N>,
        now: Instant,
        founders: &Founders,
    ) -> Option<Outsider> {
        let shows_leader = |it: &&Sign| it.standing == Some(Standing::Leader) && now < it.until;
        let has_claim = matches!(founders, Founders::Claimant(..));
        self.strongest(swim, now).filter(|it| !has_claim || shows_leader(it)).map(Sign::outsider)
    }

    /// Whether one of the seeds that `counts` accepts is an outsider that may know a council.
    pub(super) fn has_seed_with_council<const N: usize>(
        &self,
        swim: &Swim<N>,
        now: Instant,
        counts: impl Fn(&Address) -> bool,
    ) -> bool {
        self.signs.iter().any(|it| {
            (it.standing >= Some(Standing::Council) || it.is_unknown())
                && counts(&it.listed_address(swim))
                && it.stops_founding(swim, now)
        })
    }

    /// Whether a seed sends from this address, as far as this node knows.
    pub(super) fn is_seed<const N: usize>(&self, swim: &Swim<N>, source: &Address) -> bool {
        let sign = self.signs.iter().find(|it| it.source == *source);
        swim.seeds().contains(&sign.map_or(*source, |it| it.listed_address(swim)))
    }

    /// Notes which `seed` sends from this address, if that is known, and if the address is that of an outsider.
    pub(super) fn note_seed(&mut self, source: &Address, seed: Option<Address>) {
        if let Some(sign) = self.signs.iter_mut().find(|it| it.source == *source) {
            sign.seed = seed.or(sign.seed);
        }
    }

    /// The news of the outsiders that have lately shown at least this standing.
    pub(super) fn with_standing<const N: usize>(
        &self,
        swim: &Swim<N>,
        now: Instant,
        least: Standing,
    ) -> impl Iterator<Item = &Sign> + Clone {
        self.signs.iter().filter(move |it| it.shows(swim, now, least))
    }

    fn strongest<const N: usize>(&self, swim: &Swim<N>, now: Instant) -> Option<&Sign> {
        let counting = self.signs.iter().filter(|it| it.stops_founding(swim, now));
        counting.max_by_key(|it| (it.standing.is_some(), now < it.until, it.standing, it.until))
    }

    /// What this node tells its members while it knows no leader.
    pub(super) fn relayed<const N: usize>(
        &self,
        swim: &Swim<N>,
        now: Instant,
    ) -> Option<KeyNotice> {
        let Sign { source, filtered, standing, until, .. } = *self.strongest(swim, now)?;
        let (standing, seconds) = if now < until {
            // The time is rounded down, so members cannot keep a notice alive for each other.
            (standing?, u16::try_from(until.since(now).as_millis() / 1_000).unwrap_or(u16::MAX))
        } else {
            // The receiver waits as long as for a notice of its own. An expired notice must not prevent a recovery.
            (Standing::Founder, u16::MAX)
        };
        Some(KeyNotice { standing, is_answer: true, filtered, relayed: Some((source, seconds)) })
    }

    /// With `is_own_word`, the outsider itself has told of its standing. Other news never weakens what this node knows.
    pub(super) fn record<const N: usize>(
        &mut self,
        swim: &Swim<N>,
        mut new: Sign,
        is_own_word: bool,
    ) {
        new.clear_if_member(swim);
        let now = new.at;
        if let Some(known) = self.signs.iter_mut().find(|it| it.source == new.source) {
            new.seed = new.seed.or(known.seed);
            known.seed = new.seed;
            if is_own_word || new.standing >= known.standing && new.until >= known.until {
                *known = new;
            }
        } else if let Err(new) = self.signs.push(new) {
            let weight = |it: &Sign| {
                let stops_recovery = it.shows(swim, now, Standing::Council);
                (stops_recovery, it.stops_founding(swim, now), it.standing, it.until)
            };
            let weakest = self.signs.iter_mut().min_by_key(|it| weight(it));
            if let Some(weakest) = weakest.filter(|it| weight(it) <= weight(&new)) {
                *weakest = new;
            }
        }
    }
}
