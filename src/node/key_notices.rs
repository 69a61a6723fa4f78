//! Keeps a node with a wrong key from founding or recovering a council beside one that it cannot join. Nodes without a
//! common key tell each other in [key notices](KeyNotice) whether they know a council, or may found one. Section 2.14 of
//! `docs/wire.md` has the rules, under "No common key". A wrong filter for source addresses keeps a node out in the
//! same way.

use heapless::{Deque, Vec};

use super::Node;
use super::founding::Founders;
use crate::address::Address;
use crate::council::Rule;
use crate::member::Swim;
use crate::reject::Reject;
use crate::seal::{Sealing, VERSION_SEALED};
use crate::time::{Duration, Instant};
use crate::wire::key_notice::{KeyNotice, Standing, encode_probe};
use crate::wire::{Form, Outgoing, Received, VERSION};

/// How many notices can wait to be sent. Further ones are dropped, and the other node asks again.
const QUEUED: usize = 4;

/// How many senders of notices a node remembers. One is enough for a wait, but a member with several keys may send a
/// notice, too, just before it joins.
const OUTSIDERS: usize = 8;

/// A member gets no notice for this long after a datagram that this node has accepted. It may send each hello in several
/// forms.
const TIME_WITHOUT_NOTICE: Duration = Duration::from_secs(1);

/// The average time between two key probes, and the shortest one between two rounds of them.
const PROBE_PAUSE: Duration = Duration::from_secs(1);
/// The same for a founder.
const FOUNDER_PROBE_PAUSE: Duration = Duration::from_millis(250);

/// A node of this cluster that has no key in common with this one.
#[derive(Clone, Copy, Debug)]
struct Outsider {
    source: Address,
    /// `None` = the node has not answered the notice of this node yet.
    standing: Option<Standing>,
    /// When the last notice has arrived.
    at: Instant,
    /// When that notice expires.
    until: Instant,
}

impl Outsider {
    /// Whether a founder has to wait for this node.
    fn stops_founding<const N: usize>(&self, swim: &Swim<N>, now: Instant) -> bool {
        let counts = match self.standing {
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
                    || swim.seeds().contains(&self.source)
                    || swim.silent_seeds().next().is_some()
            }
        };
        counts && !swim.is_live_source(&self.source)
    }
}

/// Why a datagram waits to be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    /// This node could not accept a datagram of the receiver.
    Rejection,
    /// The receiver has sent a notice.
    Answer,
    /// The receiver is a member, and may found or recover a council.
    Relay,
    /// The receiver is a seed, but no live member.
    Probe,
}

#[derive(Debug)]
pub(super) struct KeyNotices {
    queue: Deque<(Address, Reason), QUEUED>,
    outsiders: Vec<Outsider, OUTSIDERS>,
    /// The last seed whose datagram the driver's filter has dropped, and until when that counts.
    filtered: (Address, Instant),
    last_probe_at: Instant,
    /// The seeds get probes in turn. This is the next turn.
    next_turn: usize,
}

impl KeyNotices {
    pub(super) const NONE: Self = Self::new(Instant::ZERO);

    pub(super) const fn new(now: Instant) -> Self {
        Self {
            queue: Deque::new(),
            outsiders: Vec::new(),
            filtered: (Address::NONE, Instant::ZERO),
            last_probe_at: now,
            next_turn: 0,
        }
    }

    /// Forgets the outsiders that have turned out to be members, or that no longer count.
    pub(super) fn handle_timeout<const N: usize>(&mut self, swim: &Swim<N>, now: Instant) {
        self.outsiders.retain(|it| {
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
    ) -> Option<Address> {
        let shows_leader = |it: &&Outsider| it.standing == Some(Standing::Leader) && now < it.until;
        let has_claim = matches!(founders, Founders::Claimant(..));
        self.strongest(swim, now).filter(|it| !has_claim || shows_leader(it)).map(|it| it.source)
    }

    /// See [`Node::filtered_seed`].
    pub(super) fn filtered_seed<const N: usize>(
        &self,
        swim: &Swim<N>,
        now: Instant,
    ) -> Option<Address> {
        let (seed, until) = self.filtered;
        (now < until && swim.seeds().contains(&seed) && !swim.is_live_source(&seed)).then_some(seed)
    }

    /// A node with another key that has lately shown a council. The voters may be with that node.
    pub(super) fn with_council<const N: usize>(
        &self,
        swim: &Swim<N>,
        now: Instant,
    ) -> Option<Address> {
        let shows_council =
            |it: &&Outsider| it.standing >= Some(Standing::Council) && now < it.until;
        let mut sources = self.outsiders.iter().filter(shows_council).map(|it| it.source);
        sources.find(|source| !swim.is_live_source(source))
    }

    fn strongest<const N: usize>(&self, swim: &Swim<N>, now: Instant) -> Option<&Outsider> {
        let counting = self.outsiders.iter().filter(|it| it.stops_founding(swim, now));
        counting.max_by_key(|it| (it.standing.is_some(), now < it.until, it.standing, it.until))
    }

    /// What this node tells its members while it knows no leader.
    fn relayed<const N: usize>(&self, swim: &Swim<N>, now: Instant) -> Option<KeyNotice> {
        let Outsider { source, standing, until, .. } = *self.strongest(swim, now)?;
        let (standing, seconds) = if now < until {
            // The time is rounded down, so members cannot keep a notice alive for each other.
            (standing?, u16::try_from(until.since(now).as_millis() / 1_000).unwrap_or(u16::MAX))
        } else {
            // The receiver waits as long as for a notice of its own. An expired notice must not prevent a recovery.
            (Standing::Founder, u16::MAX)
        };
        Some(KeyNotice { standing, is_answer: true, relayed: Some((source, seconds)) })
    }

    /// With `is_own_word`, the outsider itself has told of its standing. Other news never weakens what this node knows.
    fn record<const N: usize>(&mut self, swim: &Swim<N>, new: Outsider, is_own_word: bool) {
        let now = new.at;
        if let Some(known) = self.outsiders.iter_mut().find(|it| it.source == new.source) {
            if is_own_word || new.standing >= known.standing && new.until >= known.until {
                *known = new;
            }
        } else if let Err(new) = self.outsiders.push(new) {
            let weight = |it: &&mut Outsider| (it.stops_founding(swim, now), it.standing, it.until);
            if let Some(weakest) = self.outsiders.iter_mut().min_by_key(weight) {
                *weakest = new;
            }
        }
    }

    fn enqueue(&mut self, to: Address, reason: Reason) {
        if !self.queue.iter().any(|queued| *queued == (to, reason)) {
            let _ = self.queue.push_back((to, reason));
        }
    }
}

impl<const N: usize> Node<N> {
    /// Handles the news that the driver has dropped a datagram because of its source address, and
    /// [counts](Self::note_not_allowed) it.
    pub fn handle_not_allowed(&mut self, now: Instant, from: Address) {
        self.note_not_allowed();
        let swim = &self.protocols.swim;
        // A name may have addresses of both families, and the filter may allow only one.
        let has_own_family = from.is_v4() == self.protocols.own_address().is_v4();
        if has_own_family
            && swim.seeds().contains(&from)
            && self.protocols.council.follows(Rule::AwaitFilteredSeed)
        {
            self.key_notices.filtered = (from, now + swim.wait_for_other_key());
        }
    }

    /// A seed that is no live member, and whose datagram the driver [has dropped](Self::handle_not_allowed) within the last
    /// minute, or five periods if that is longer. That seed may know a council. So while there is a result, this node
    /// refuses a recovery.
    #[must_use]
    pub fn filtered_seed(&self) -> Option<Address> {
        self.key_notices.filtered_seed(&self.protocols.swim, self.now)
    }

    /// Handles a datagram if it is a key notice or a key probe.
    ///
    /// # Errors
    /// [`Reject::Unproven`] for such a datagram of this cluster, because it does not verify its sender.
    pub(super) fn receive_key_notice(
        &mut self,
        now: Instant,
        from: Address,
        received: &Received<'_>,
    ) -> Result<(), Reject> {
        let swim = &mut self.protocols.swim;
        if received.seal.is_some() || !swim.listens_to(&from) {
            return Ok(());
        }
        let Some(notice) = KeyNotice::read(received.bytes) else {
            // The sealed hellos of the sender get a notice if they need one.
            let is_probe = swim.envelope().is_key_probe(received.bytes);
            return if is_probe { Err(swim.reject_unproven()) } else { Ok(()) };
        };
        if !notice.is_answer {
            self.key_notices.enqueue(from, Reason::Answer);
        }
        let is_own = swim.envelope().has_checksum(received.bytes);
        let longest = swim.wait_for_other_key();
        let (source, standing, time) = match notice.relayed {
            _ if !is_own => (from, Standing::Nothing, longest),
            Some((source, seconds)) => {
                (source, notice.standing, longest.min(Duration::from_secs(seconds.into())))
            }
            None => {
                swim.report_missing_key(now, from);
                (from, notice.standing, longest)
            }
        };
        let outsider = Outsider { source, standing: Some(standing), at: now, until: now + time };
        // A damaged notice looks like one of another cluster.
        self.key_notices.record(swim, outsider, is_own && notice.relayed.is_none());
        if is_own { Err(swim.reject_unproven()) } else { Ok(()) }
    }

    /// Answers a datagram that membership has rejected, if a key is the reason.
    pub(super) fn answer_rejected(
        &mut self,
        now: Instant,
        from: Address,
        bytes: &[u8],
        why: Reject,
    ) {
        let is_about_key = matches!(
            (bytes.first(), why),
            (Some(&VERSION_SEALED), Reject::Checksum | Reject::Version)
                | (Some(&VERSION), Reject::Version)
        );
        if !is_about_key || !self.protocols.council.follows(Rule::SendKeyNotice) {
            return;
        }
        let swim = &self.protocols.swim;
        if swim.last_received_from(&from).is_some_and(|at| now < at + TIME_WITHOUT_NOTICE) {
            return;
        }
        self.key_notices.enqueue(from, Reason::Rejection);
        let (standing, until) = match swim.plain_council_until(&from) {
            Some(until) if now < until => (Some(Standing::Council), until),
            _ if self.is_founding() && bytes.first() == Some(&VERSION_SEALED) => {
                (None, now + swim.wait_for_other_key())
            }
            _ => return,
        };
        self.key_notices.record(swim, Outsider { source: from, standing, at: now, until }, false);
    }

    /// Call this for each datagram of membership. The receiver may found or recover a council, so it has to learn of
    /// outsiders.
    pub(super) fn relay_key_notice(&mut self, now: Instant, to: Address) {
        let swim = &self.protocols.swim;
        if self.key_notices.relayed(swim, now).is_some()
            && !self.may_have_leader(now)
            && swim.is_live(&to)
            && self.protocols.council.follows(Rule::RelayKeyNotice)
        {
            self.key_notices.enqueue(to, Reason::Relay);
        }
    }

    /// Sends key probes to the seeds that are no live members, because they may run the first release. Only a node that
    /// requires sealing does so, and only while it knows no leader.
    pub(super) fn send_key_probes(&mut self, now: Instant) {
        // Only a founder is in a hurry.
        let pause = if self.is_founding() { FOUNDER_PROBE_PAUSE } else { PROBE_PAUSE };
        let pauses = now.since(self.key_notices.last_probe_at).as_millis() / pause.as_millis();
        if pauses == 0 || self.protocols.swim.envelope().sealing() != Some(Sealing::Require) {
            return;
        }
        self.key_notices.last_probe_at = now;
        if self.may_have_leader(now) {
            return;
        }
        let (swim, notices) = (&self.protocols.swim, &mut self.key_notices);
        let lost = swim.seeds().iter().filter(|seed| !swim.is_live(seed));
        let count = lost.clone().count();
        // With a long period, this runs rarely. Then it sends several probes.
        let due = count.min(pauses.min(QUEUED as u64) as usize);
        let first = notices.next_turn.checked_rem(count).unwrap_or(0);
        for seed in lost.cycle().skip(first).take(due) {
            notices.enqueue(*seed, Reason::Probe);
        }
        notices.next_turn = first + due;
    }

    /// Encodes the next notice or probe. Returns `false` if there is none.
    pub(super) fn encode_key_notice(&mut self, now: Instant, out: &mut Outgoing<'_>) -> bool {
        while let Some((to, reason)) = self.key_notices.queue.pop_front() {
            out.builder.clear();
            match reason {
                Reason::Probe => encode_probe(&mut out.builder),
                Reason::Relay => match self.key_notices.relayed(&self.protocols.swim, now) {
                    Some(notice) => notice.encode(&mut out.builder),
                    None => continue,
                },
                Reason::Rejection | Reason::Answer => {
                    let is_answer = reason == Reason::Answer;
                    KeyNotice { standing: self.standing(now), is_answer, relayed: None }
                        .encode(&mut out.builder);
                }
            }
            (out.to, out.form) = (to, Some(Form::NeverSealed));
            return true;
        }
        false
    }

    fn standing(&self, now: Instant) -> Standing {
        if self.may_have_leader(now) {
            Standing::Leader
        } else if self.knows_council() || self.remembering_member().is_some() {
            Standing::Council
        } else if self.is_founding() && !self.protocols.needs_an_answer() {
            Standing::Founder
        } else {
            Standing::Nothing
        }
    }
}
