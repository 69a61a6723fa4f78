//! Sends and receives [key notices](KeyNotice). In these, nodes that a key or a filter keeps apart tell each other
//! whether they know a council, or may found one. Section 2.14 of `docs/wire.md` has the rules, under "No common key".

use heapless::Deque;

use super::Node;
use super::leadership::is_voter_at;
use super::outsiders::{Barrier, Sign};
use crate::address::Address;
use crate::council::Rule;
use crate::reject::Reject;
use crate::seal::{Sealing, VERSION_SEALED};
use crate::time::{Duration, Instant};
use crate::wire::key_notice::{IdHash, KeyNotice, Standing, encode_probe};
use crate::wire::source_probe::SourceProbe;
use crate::wire::{Form, Outgoing, Received, VERSION, header, is_sealed};

/// How many notices can wait to be sent. Further ones are dropped, and the other node asks again.
pub(super) const QUEUED: usize = 4;

/// A member gets no notice for this long after a datagram that this node has accepted. It may send each hello in several
/// forms.
const TIME_WITHOUT_NOTICE: Duration = Duration::from_secs(1);

/// The average time between two probes of one kind, and the shortest one between two rounds of them.
const PROBE_PAUSE: Duration = Duration::from_secs(1);
/// The same for a founder.
const FOUNDER_PROBE_PAUSE: Duration = Duration::from_millis(250);

/// Why a datagram waits to be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    /// This node could not accept a datagram of the receiver.
    Rejection(Barrier),
    /// The receiver has sent a notice.
    Answer(Barrier),
    /// The receiver is a member, and may found or recover a council.
    Relay,
    /// The receiver is a seed, but no live member.
    Probe,
}

#[derive(Debug)]
pub(super) struct KeyNotices {
    queue: Deque<(Address, Reason), QUEUED>,
    last_probe_at: Instant,
    /// The seeds get probes in turn. This is the next turn.
    next_turn: usize,
}

impl KeyNotices {
    pub(super) const NONE: Self = Self::new(Instant::ZERO);

    pub(super) const fn new(now: Instant) -> Self {
        Self { queue: Deque::new(), last_probe_at: now, next_turn: 0 }
    }

    fn enqueue(&mut self, to: Address, reason: Reason) {
        if !self.queue.iter().any(|queued| *queued == (to, reason)) {
            let _ = self.queue.push_back((to, reason));
        }
    }
}

impl<const N: usize> Node<N> {
    /// Handles a datagram that the driver's filter for source addresses has dropped, and
    /// [counts](Self::note_not_allowed) it. The filter may be wrong, and one of the two nodes may be about to found or
    /// recover a second council. So a seed, a voter, an address in the member table, or a node that knows the cluster
    /// name gets a [key notice](crate::wire::key_notice). Only the notices of seeds and voters count, and no datagram
    /// changes a member. A seed also counts if it [sends from another address](crate::wire::source_probe).
    pub fn handle_not_allowed(&mut self, now: Instant, from: Address, bytes: &[u8]) {
        self.note_not_allowed();
        let swim = &self.protocols.swim;
        if !swim.listens_to(&from)
            || bytes.len() < header::BYTES_MIN
            || !self.protocols.council.follows(Rule::SendFilterNotice)
        {
            return;
        }
        let is_own = swim.envelope().has_checksum(bytes);
        let probe = SourceProbe::read(bytes);
        let answering_seed = match probe {
            Some(probe) if is_own => self.receive_source_probe(from, probe),
            Some(_) => None,
            None => self.challenging_seed(bytes),
        };
        if probe.is_some() && answering_seed.is_none() {
            return;
        }
        let is_seed =
            answering_seed.is_some() || self.outsiders.is_seed(&self.protocols.swim, &from);
        if !is_seed && (is_own || is_sealed(bytes)) {
            self.probe_silent_seeds(now);
        }
        let swim = &self.protocols.swim;
        let is_known = is_seed || is_voter_at(&self.protocols, &self.announcements, from);
        let notice = KeyNotice::read(bytes);
        // A sealed datagram does not show the cluster name.
        let may_belong = is_known || is_own || swim.member(from).is_some();
        if may_belong && !notice.is_some_and(|it| it.is_answer) {
            // This node needs an answer only from a seed or a voter.
            let asks = is_known && notice.is_none();
            let reason = if asks { Reason::Rejection } else { Reason::Answer };
            self.key_notices.enqueue(from, reason(Barrier::Filter));
        }
        let (standing, hash) = match notice {
            _ if !is_known => return,
            Some(notice) if notice.relayed.is_some() => return,
            Some(notice) if is_own => (Some(notice.standing), notice.filtered),
            Some(_) => (Some(Standing::Nothing), None),
            // That node has another cluster name.
            None if !is_own && bytes.first() == Some(&VERSION) => return,
            // A name may have addresses of both families, and the filter may allow only one.
            None if from.is_v4() != self.protocols.own_address().is_v4() => return,
            None => (None, None),
        };
        let (filtered, until) = (hash.or(Some(IdHash::UNKNOWN)), now + swim.wait_for_other_key());
        let sign = Sign { source: from, seed: answering_seed, filtered, standing, at: now, until };
        self.outsiders.record(swim, sign, is_own && notice.is_some());
    }

    /// Handles a datagram if it is a key notice, a key probe or a source probe.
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
        if let Some(probe) = SourceProbe::read(received.bytes)
            && swim.envelope().has_checksum(received.bytes)
        {
            let seed = self.receive_source_probe(from, probe);
            self.outsiders.note_seed(&from, seed);
            return Err(self.protocols.swim.reject_unproven());
        }
        let Some(notice) = KeyNotice::read(received.bytes) else {
            // The sealed hellos of the sender get a notice if they need one.
            let is_probe = swim.envelope().is_key_probe(received.bytes);
            return if is_probe { Err(swim.reject_unproven()) } else { Ok(()) };
        };
        if !notice.is_answer {
            self.key_notices.enqueue(from, Reason::Answer(Barrier::of(notice.filtered)));
        }
        let is_own = swim.envelope().has_checksum(received.bytes);
        let longest = swim.wait_for_other_key();
        let (source, standing, time) = match notice.relayed {
            _ if !is_own => (from, Standing::Nothing, longest),
            Some((source, seconds)) => {
                (source, notice.standing, longest.min(Duration::from_secs(seconds.into())))
            }
            None => {
                if notice.filtered.is_none() {
                    swim.report_missing_key(now, from);
                }
                (from, notice.standing, longest)
            }
        };
        let (filtered, standing) = (notice.filtered, Some(standing));
        let sign = Sign { source, seed: None, filtered, standing, at: now, until: now + time };
        // A damaged notice looks like one of another cluster.
        let is_own_word = is_own && notice.relayed.is_none();
        self.outsiders.record(swim, sign, is_own_word);
        if is_own_word
            && notice.standing >= Standing::Council
            && !self.outsiders.is_seed(swim, &from)
        {
            self.probe_silent_seeds(now);
        }
        if is_own { Err(self.protocols.swim.reject_unproven()) } else { Ok(()) }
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
        self.key_notices.enqueue(from, Reason::Rejection(Barrier::Key));
        let (standing, until) = match swim.plain_council_until(&from) {
            Some(until) if now < until => (Some(Standing::Council), until),
            _ if self.is_founding() && bytes.first() == Some(&VERSION_SEALED) => {
                (None, now + swim.wait_for_other_key())
            }
            _ => return,
        };
        let sign = Sign { source: from, seed: None, filtered: None, standing, at: now, until };
        self.outsiders.record(swim, sign, false);
    }

    /// Call this for each datagram of membership. The receiver may found or recover a council, so it has to learn of
    /// outsiders.
    pub(super) fn relay_key_notice(&mut self, now: Instant, to: Address) {
        let swim = &self.protocols.swim;
        if self.outsiders.relayed(swim, now).is_some()
            && !self.may_have_leader(now)
            && swim.is_live(&to)
            && self.protocols.council.follows(Rule::RelayKeyNotice)
        {
            self.key_notices.enqueue(to, Reason::Relay);
        }
    }

    /// Sends key probes to the seeds that are no live members, because they may run the first release, or
    /// have a filter. Only a node that requires sealing does so, and only while it knows no leader.
    pub(super) fn send_key_probes(&mut self, now: Instant) {
        let pause = self.probe_pause();
        let pauses = now.since(self.key_notices.last_probe_at).as_millis() / pause.as_millis();
        if pauses == 0
            || self.protocols.swim.envelope().sealing() != Some(Sealing::Require)
            || !self.protocols.council.follows(Rule::SendKeyProbe)
        {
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

    /// Only a founder is in a hurry.
    pub(super) fn probe_pause(&self) -> Duration {
        if self.is_founding() { FOUNDER_PROBE_PAUSE } else { PROBE_PAUSE }
    }

    /// Encodes the next notice or key probe. Returns `false` if there is none.
    pub(super) fn encode_key_notice(&mut self, now: Instant, out: &mut Outgoing<'_>) -> bool {
        while let Some((to, reason)) = self.key_notices.queue.pop_front() {
            out.builder.clear();
            match reason {
                Reason::Probe => encode_probe(&mut out.builder),
                Reason::Relay => match self.outsiders.relayed(&self.protocols.swim, now) {
                    Some(notice) => notice.encode(&mut out.builder),
                    None => continue,
                },
                Reason::Rejection(barrier) | Reason::Answer(barrier) => {
                    let is_answer = reason == Reason::Answer(barrier);
                    let id = self.protocols.council.me().id;
                    let filtered = (barrier == Barrier::Filter).then(|| IdHash::of(id));
                    KeyNotice { standing: self.standing(now), is_answer, filtered, relayed: None }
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
        } else if self.has_heard_of_council() {
            Standing::Council
        } else if self.is_founding() && !self.protocols.needs_an_answer() {
            Standing::Founder
        } else {
            Standing::Nothing
        }
    }
}
