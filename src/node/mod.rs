//! [`Node`], which connects the parts of midge: it passes datagrams and time to membership and to the council, and
//! collects their output. A driver can add locks and messages: see [`WithParts`].

mod clock;
mod council;
mod key_notices;
mod keys;
mod locks;
mod membership;
mod messages;
mod parts;
mod reports;
#[cfg(test)]
mod tests;

use clock::{Clock, Reading};
pub use council::{Leadership, Validity, VoterStatus};
use key_notices::KeyNotices;
pub use locks::WithLocks;
pub use messages::WithMessages;
pub use parts::WithParts;
use reports::Reports;

use crate::address::Address;
use crate::config::{Config, ConfigError};
use crate::council::{Constants, Council, Now, Record, Section};
use crate::event::Event;
use crate::id::NodeId;
use crate::limits::MTU_BYTES;
use crate::member::{FromMember, Receiver, Swim, receive};
use crate::reject::Reject;
use crate::seal::Received;
use crate::time::{Instant, TimeWindow};
pub use crate::wire::Transmit;
use crate::wire::kind;

/// One node of a cluster. A driver hands in datagrams and time, and takes out datagrams, events and deadlines.
///
/// After each `handle_*` call and each request, the driver stores the record of [`poll_persist`]. It calls
/// [`poll_transmit`] and [`poll_event`] until they return `None`, and then [`poll_timeout`]. The [crate
/// documentation](crate) has a complete driver.
///
/// The node has room for `N` members, itself included.
///
/// [`poll_persist`]: Self::poll_persist
/// [`poll_transmit`]: Self::poll_transmit
/// [`poll_event`]: Self::poll_event
/// [`poll_timeout`]: Self::poll_timeout
#[derive(Debug)]
pub struct Node<const N: usize> {
    /// The time of the last call that had one.
    now: Instant,
    clock: Clock,
    council: Council,
    reports: Reports,
    key_notices: KeyNotices,
    /// How many sections for the council were malformed.
    refused_sections: u32,
    swim: Swim<N>,
}

impl<const N: usize> Default for Node<N> {
    fn default() -> Self {
        Self::EMPTY
    }
}

impl<const N: usize> Node<N> {
    /// A node that has not started. It ignores all datagrams until [`init`](Self::init) is called. All its bytes are
    /// zero, so the operating system provides no memory for a `static` node until `init` writes to it.
    pub const EMPTY: Self = Self {
        now: Instant::ZERO,
        clock: Clock::EMPTY,
        council: Council::EMPTY,
        reports: Reports::NONE,
        key_notices: KeyNotices::NONE,
        refused_sections: 0,
        swim: Swim::EMPTY,
    };

    /// Starts the node; a second call starts it anew. `entropy` has to come from the operating system or a hardware
    /// generator, because secrets are made from it. `seed` drives random choices that need not be secret.
    ///
    /// # Errors
    /// A [`ConfigError`]; nothing has changed.
    pub fn init(
        &mut self,
        config: &Config<'_>,
        entropy: [u8; 32],
        seed: u64,
        now: Instant,
    ) -> Result<(), ConfigError> {
        let id = NodeId::new(config.id).or(config.record.and_then(|it| NodeId::new(it.node)));
        let id = id.unwrap_or_else(|| NodeId::from_entropy(&entropy)).get();
        let config = Config { id, ..*config };
        self.swim.init(&config, entropy, seed, now)?;
        self.clock = Clock::new(now, config.epoch);
        self.council.init(&config, &Now { mono: now, window: None });
        // The reports stay, so that the application learns that its leader is lost.
        (self.key_notices, self.refused_sections) = (KeyNotices::NONE, 0);
        let record = self.council.kernel.record();
        for voter in record.state.configuration.voters().filter(|_| record.has_vote()) {
            if voter.id != id {
                // The other seeds are enough if the list is full.
                let _ = self.swim.join(now, voter.address);
            }
        }
        self.run_council(now);
        Ok(())
    }

    /// Handles one datagram. It has at most 84 rumours, and each of them costs log N steps. News for the leader also
    /// costs a look at all N rows.
    ///
    /// # Errors
    /// A [`Reject`], which the statistics count. No row of the member table has changed.
    pub fn handle_datagram(
        &mut self,
        now: Instant,
        from: Address,
        bytes: &[u8],
    ) -> Result<(), Reject> {
        receive(self, now, from, bytes)
    }

    /// Does what is due at `now`. It is harmless to call this early, late or twice. Each row whose deadline has passed
    /// costs log N steps. The leader looks at all N rows once a second.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.swim.handle_timeout(now);
        self.run_council(now);
    }

    /// Handles a reading of the bounded clock: a window that certainly contains the true time, or `None` if there is
    /// none. Read the bounded clock first, and then the monotonic clock for `now`. In the other order, true time would
    /// seem later than it is. For up to 10 s, the node derives true time from this reading and the monotonic clock. If
    /// the monotonic clock may be wrong, hand in a new reading before each call of another method.
    pub const fn handle_clock(&mut self, now: Instant, window: Option<TimeWindow>) {
        self.clock.reading = Reading { at: now, window };
    }

    /// Handles the present Unix time in milliseconds; 0 = unknown. Fencing tokens count from it. Without this call, the
    /// node takes [`Config::epoch`] as the time of its start. Leases do not depend on Unix time.
    pub const fn handle_unix_time(&mut self, now: Instant, unix_ms: u64) {
        self.clock.set_unix_ms(now, unix_ms);
    }

    /// Handles a disruption: the machine slept, or was paused or moved, so its clocks may have stood still. The node
    /// stops leading, and helps no election for the longest promise.
    pub fn handle_disruption(&mut self, now: Instant) {
        self.swim.skip_tokens(now);
        self.with_council(now, |council, _, now| council.handle_disruption(now));
    }

    /// The record to store, and its number for [`handle_persisted`](Self::handle_persisted); `None` if the last record
    /// is stored. Until then, this node does not vote. If a write fails, the driver should go on trying.
    #[must_use]
    pub fn poll_persist(&self) -> Option<(u64, &Record)> {
        self.council.kernel.poll_persist()
    }

    /// Handles the news that the record with the number `change` is on the disk. A driver that stores nothing calls
    /// this at once, and gives its node the tag `voter=never`.
    pub fn handle_persisted(&mut self, now: Instant, change: u64) {
        self.with_council(now, |council, _, now| council.kernel.handle_persisted(now, change));
    }

    /// Encodes the next datagram into `buffer`; `None` if there is none to send.
    #[must_use]
    pub fn poll_transmit(
        &mut self,
        now: Instant,
        buffer: &mut [u8; MTU_BYTES],
    ) -> Option<Transmit> {
        self.now = now;
        let clocks = self.clocks(now);
        let mut out = self.swim.start_transmit(buffer);
        if !self.swim.is_running() {
            return None;
        } else if self.council.encode_next(&mut self.swim, &clocks, &mut out) {
            return Some(self.swim.close(out));
        } else if !self.swim.encode_next(now, &mut out) {
            return self.encode_key_notice(&mut out).then(|| self.swim.close(out));
        }
        self.swim.note_family(&out.to);
        self.council.add_to_datagram(&self.swim, now, &mut out);
        Some(self.swim.close(out))
    }

    /// The next event.
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event> {
        self.swim.poll_event().or_else(|| {
            let leader = self.known_leader(self.now).map(|it| (it.address, it.term));
            self.reports.poll_event(leader, &self.council.kernel.record().state.configuration)
        })
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due; `None` only before `init` and after the node has left.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        Some(self.swim.poll_timeout()?.min(self.council.poll_timeout()))
    }

    /// This node's id; `None` before [`init`](Self::init). It changes when the node forgets a council.
    #[must_use]
    pub const fn id(&self) -> Option<NodeId> {
        NodeId::new(self.council.kernel.record().node)
    }

    /// The last reading of true time, and when it was made; `None` if the last reading had no window.
    #[must_use]
    pub fn clock(&self) -> Option<(Instant, TimeWindow)> {
        let Reading { at, window } = self.clock.reading;
        window.map(|window| (at, window))
    }

    /// Makes this node ignore some rules, to show that they are needed. Call this after each [`init`](Self::init).
    #[cfg(feature = "mutants")]
    pub const fn set_rules(&mut self, rules: crate::council::Rules) {
        self.council.kernel.set_rules(rules);
    }

    /// Monotonic time and true time at `now`.
    fn clocks(&self, now: Instant) -> Now {
        let drift_ppm = self.council.kernel.constants().drift_ppm;
        self.clock.reading.project_to(now, drift_ppm.max(Constants::DEFAULT.drift_ppm))
    }

    /// Gives the council an input, and lets it do what follows from that.
    fn with_council<T>(
        &mut self,
        now: Instant,
        input: impl FnOnce(&mut Council, &mut Swim<N>, &Now) -> T,
    ) -> T {
        let clocks = self.clocks(now);
        self.council.set_unix_secs(self.clock.unix_secs(&clocks));
        let result = input(&mut self.council, &mut self.swim, &clocks);
        self.run_council(now);
        result
    }

    fn run_council(&mut self, now: Instant) {
        self.now = now;
        if self.id().is_some() {
            let clocks = self.clocks(now);
            self.council.set_unix_secs(self.clock.unix_secs(&clocks));
            self.council.run(&mut self.swim, &clocks);
        }
    }

    /// Handles one datagram. Returns it if it comes from a member, and has sections for other parts than membership.
    fn receive_datagram<'a>(
        &mut self,
        now: Instant,
        from: Address,
        received: Received<'a>,
    ) -> Result<Option<FromMember<'a>>, Reject> {
        self.now = now;
        let bytes = received.bytes;
        if received.seal.is_none() && self.receive_key_notice(now, from, bytes) {
            return Err(Reject::Unproven);
        }
        let received = self.swim.receive_datagram(now, from, received);
        let received = received.inspect_err(|why| self.answer_rejected(now, from, bytes, *why))?;
        if let Some(member) = self.swim.take_introduced() {
            let problem =
                self.with_council(now, |it, swim, now| it.handle_introduction(swim, now, member));
            problem.into_iter().for_each(|it| self.reports.report(now, it));
        }
        let Some(FromMember { sender, sections, .. }) = received else { return Ok(None) };
        for section in sections.of_part(kind::COUNCIL) {
            let Some(section) = Section::decode(&section) else {
                self.refused_sections = self.refused_sections.wrapping_add(1);
                continue;
            };
            let problem = self
                .with_council(now, |it, swim, now| it.handle_section(swim, now, sender, &section));
            problem.into_iter().for_each(|it| self.reports.report(now, it));
        }
        Ok(received)
    }
}

impl<const N: usize> Receiver<N> for Node<N> {
    fn swim(&mut self) -> &mut Swim<N> {
        &mut self.swim
    }

    fn handle_received(
        &mut self,
        now: Instant,
        from: Address,
        received: Received<'_>,
    ) -> Result<(), Reject> {
        self.receive_datagram(now, from, received).map(drop)
    }

    fn handle_unreadable(&mut self, now: Instant, from: Address, bytes: &[u8]) {
        self.answer_rejected(now, from, bytes, Reject::Checksum);
    }
}
