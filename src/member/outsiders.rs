//! What membership knows of *outsiders*: nodes whose datagrams this node cannot accept because of a key. The node uses
//! this for its key notices. Section 2.14 of `docs/wire.md` has the rules, under "No common key".

use super::state::introductions::ClusterSign;
use super::swim::Swim;
use crate::address::Address;
use crate::event::Event;
use crate::reject::Reject;
use crate::time::{Duration, Instant};
use crate::wire::Envelope;

/// How long this node founds no council after a sign of a cluster that it cannot join. Members of that cluster contact
/// this node now and then, and each contact restarts the wait.
const OTHER_COUNCIL_TIME: Duration = Duration::from_secs(60);
/// The wait lasts for at least this many periods, because a probe may be the only contact.
const OTHER_COUNCIL_PERIODS: u32 = 5;

impl<const N: usize> Swim<N> {
    pub(crate) const fn envelope(&self) -> &Envelope {
        &self.envelope
    }

    /// Whether this node runs, and could answer a datagram from this source.
    pub(crate) fn listens_to(&self, source: &Address) -> bool {
        self.is_running() && self.check_source(source).is_ok()
    }

    /// Counts a datagram that does not verify its sender.
    pub(crate) fn reject_unproven(&mut self) -> Reject {
        self.count_reject(Reject::Unproven);
        Reject::Unproven
    }

    /// If this node has no key, reports that the node at this address has one.
    pub(crate) fn report_missing_key(&mut self, now: Instant, from: Address) {
        if self.key_count() == 0 {
            self.notices.report_rarely(now, Event::NoKey { from });
        }
    }

    /// Whether a live member sends from this address. This may read the whole table.
    pub(crate) fn is_live_source(&self, source: &Address) -> bool {
        self.find_source(source).is_some_and(|slot| self.row(slot).is_live())
    }

    /// When this node has last accepted a datagram of the member that sends from this address. This may read the whole
    /// table.
    pub(crate) fn last_received_from(&self, source: &Address) -> Option<Instant> {
        Some(self.row(self.find_source(source)?).last_received?.instant())
    }

    /// How long a sign of an outsider is valid.
    pub(crate) fn wait_for_other_key(&self) -> Duration {
        OTHER_COUNCIL_TIME.max(self.setup.period.times(OTHER_COUNCIL_PERIODS))
    }

    /// Notes that a plain datagram, which this node ignores, shows a council. This node cannot join that council, but must
    /// not found a second one.
    pub(super) fn note_plain_council(&mut self, from: &Address) {
        let until = self.now + self.wait_for_other_key();
        self.introductions.plain_council = ClusterSign { source: *from, until };
    }

    /// When the wait ends that `note_plain_council` has begun; `None` if another source has begun it.
    pub(crate) fn plain_council_until(&self, source: &Address) -> Option<Instant> {
        let last = &self.introductions.plain_council;
        (last.source == *source).then_some(last.until)
    }

    /// The source of the last datagram that `note_plain_council` has noted, until the [wait](OTHER_COUNCIL_TIME) is over.
    pub(crate) fn plain_council_source(&self, now: Instant) -> Option<&Address> {
        let last = &self.introductions.plain_council;
        (now < last.until).then_some(&last.source)
    }
}
