//! Finds out whether an outsider is a seed. A seed that is listed by a floating or secondary address sends from another
//! one. Section 2.14 of `docs/wire.md` has the rules, under "Seeds with another source address".

use heapless::Deque;

use super::Node;
use super::key_notices::QUEUED;
use crate::address::Address;
use crate::council::Rule;
use crate::time::Instant;
use crate::wire::source_probe::SourceProbe;
use crate::wire::{Form, Outgoing, Received, Section, Token};

#[derive(Debug)]
pub(super) struct SourceProbes {
    /// The receivers and tokens of the answers that wait to be sent.
    answers: Deque<(Address, Token), QUEUED>,
    /// How many of the silent seeds are still to get a probe in the present round.
    due: usize,
    /// No other round begins before this instant.
    next_round_at: Instant,
}

impl SourceProbes {
    pub(super) const NONE: Self =
        Self { answers: Deque::new(), due: 0, next_round_at: Instant::ZERO };
}

impl<const N: usize> Node<N> {
    /// Answers a probe of this cluster. For an answer, returns the silent seed that has got the probe.
    pub(super) fn receive_source_probe(
        &mut self,
        from: Address,
        probe: SourceProbe,
    ) -> Option<Address> {
        if probe.is_answer {
            return self.protocols.swim.silent_seed_of_token(Some(probe.token));
        }
        // If the queue is full, the other node asks again.
        let _ = self.source_probes.answers.push_back((from, probe.token));
        None
    }

    /// The silent seed whose hello this plain datagram answers. A seed of the first release answers no source probe.
    pub(super) fn challenging_seed(&self, bytes: &[u8]) -> Option<Address> {
        let swim = &self.protocols.swim;
        swim.silent_seeds().next()?;
        let datagram = swim.envelope().open(&Received::plain(bytes)).ok()?;
        datagram.sections().find_map(|section| match section {
            Section::Challenge(challenge) => swim.silent_seed_of_token(challenge.echo),
            _ => None,
        })
    }

    /// Call this for a datagram of a possible outsider that is not known to be a seed. Begins a round of probes to the
    /// silent seeds, unless this node knows a leader.
    pub(super) fn probe_silent_seeds(&mut self, now: Instant) {
        if now >= self.source_probes.next_round_at
            && !self.may_have_leader(now)
            && self.protocols.council.follows(Rule::SendSourceProbe)
        {
            let due = self.protocols.swim.silent_seeds().count();
            self.source_probes.due = due;
            self.source_probes.next_round_at = now + self.probe_pause().times(due as u32);
        }
    }

    /// Encodes the next probe or answer. Returns `false` if there is none.
    pub(super) fn encode_source_probe(&mut self, out: &mut Outgoing<'_>) -> bool {
        let (swim, probes) = (&self.protocols.swim, &mut self.source_probes);
        let answer = probes.answers.pop_front();
        let next = answer.or_else(|| {
            probes.due = probes.due.checked_sub(1)?;
            swim.silent_seeds().nth(probes.due).map(|seed| (seed, swim.token_for(&seed)))
        });
        let Some((to, token)) = next else { return false };
        out.builder.clear();
        SourceProbe { is_answer: answer.is_some(), token }.encode(&mut out.builder);
        (out.to, out.form) = (to, Some(Form::NeverSealed));
        true
    }
}
