//! [`Node`], which connects the parts of midge: it passes datagrams and time to membership and to the council, and
//! collects their output. A driver can add locks and messages: see [`WithParts`].

mod locks;
mod messages;
mod parts;
#[cfg(test)]
mod tests;

use heapless::Vec;
pub use locks::WithLocks;
pub use messages::WithMessages;
pub use parts::WithParts;

use crate::address::Address;
use crate::config::{Config, ConfigError};
use crate::council::{
    ClaimCall, Clock, Constants, Council, Elected, Entry, EntryError, FoundError, Kernel,
    LeaderRequest, LeaseEnd, Mood, Now, Obstacle, Reading, Record, RecoverError, Reply, Reports,
    Role, Round, Section, Voter, may_vote,
};
pub use crate::council::{Leadership, Validity, VoterStatus};
use crate::event::Event;
use crate::id::NodeId;
use crate::limits::{MTU_BYTES, VOTERS};
use crate::member::{
    ForgetError, FromMember, Incarnation, JoinError, KeyNotices, Member, Receiver, State, Stats,
    Status, Swim, receive,
};
use crate::reject::Reject;
use crate::seal::{Keyring, Received, SESSION_BYTES, Sealing};
use crate::time::{Instant, TimeWindow};
pub use crate::wire::Transmit;
use crate::wire::{Token, kind};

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
#[repr(C)]
pub struct Node<const N: usize> {
    /// The time of the last call that had one.
    now: Instant,
    clock: Clock,
    reports: Reports,
    key_notices: KeyNotices,
    /// How many sections for the council were malformed.
    refused_sections: u32,
    council: Council,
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
            return self.key_notices.encode_next(&mut out).then(|| self.swim.close(out));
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
        let clocks = self.set_clocks_of_council(now);
        let result = input(&mut self.council, &mut self.swim, &clocks);
        self.run_council(now);
        result
    }

    fn run_council(&mut self, now: Instant) {
        self.now = now;
        if self.id().is_some() {
            let clocks = self.set_clocks_of_council(now);
            self.council.run(&mut self.swim, &clocks);
        }
    }

    /// Tells the council the wall clock, and returns the other two.
    fn set_clocks_of_council(&mut self, now: Instant) -> Now {
        let clocks = self.clocks(now);
        self.council.set_unix_secs(self.clock.unix_secs(&clocks));
        clocks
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
        if received.seal.is_none() && self.key_notices.receive(&mut self.swim, now, from, bytes) {
            return Err(Reject::Unproven);
        }
        let received = self.swim.receive_datagram(now, from, received);
        let received = received.inspect_err(|why| {
            self.key_notices.answer_rejected(&self.swim, now, from, bytes, *why)
        })?;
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

/// The members.
impl<const N: usize> Node<N> {
    /// Adds a seed: an address through which this node joins the cluster. If the node already has this seed, it
    /// contacts the seed again. The node skips its own address.
    ///
    /// # Errors
    /// A [`JoinError`]; nothing has changed.
    pub fn join(&mut self, now: Instant, seed: Address) -> Result<(), JoinError> {
        self.swim.join(now, seed)
    }

    /// Sends one hello to an address, which does not become a seed. With this, a driver can try more addresses than
    /// [`SEEDS`](crate::limits::SEEDS). Call [`poll_transmit`](Self::poll_transmit) before the next call.
    ///
    /// Returns `false`, and sends nothing, if a live member has the address, if the address is not usable, or if this
    /// node is leaving.
    pub fn contact(&mut self, now: Instant, address: Address) -> bool {
        self.swim.contact(now, address)
    }

    /// Removes a seed. If a member has this address, it stays a member.
    pub fn drop_seed(&mut self, seed: Address) {
        self.swim.drop_seed(seed);
    }

    /// Says which of the present seeds are not on the operator's list, because the driver only remembers them as
    /// members, and how many entries of that list have no address yet. A [founder](Self::found) needs more than half of
    /// the list. Without this call, the list has all addresses that [`join`](Self::join) has got.
    pub fn describe_seeds(&mut self, is_remembered: &dyn Fn(&Address) -> bool, unresolved: u8) {
        self.swim.describe_seeds(is_remembered, unresolved);
    }

    /// The addresses through which this node joins the cluster.
    #[must_use]
    pub fn seeds(&self) -> &[Address] {
        self.swim.seeds()
    }

    /// Sets whether the application still looks for seeds, for example by resolving names. The default is `false`: a
    /// node without seeds is then the first node of its cluster, and counts as joined. With `true`, a node without
    /// seeds is still joining, and reports [`Event::NoAnswer`] if it hears from nobody.
    pub fn set_seeking(&mut self, now: Instant, seeking: bool) {
        self.swim.set_seeking(now, seeking);
    }

    /// Marks a failed member as left, and tells the other members.
    ///
    /// A live member can be marked, too, if its address has another family (IPv4 or IPv6) than this node's, and this
    /// node has never heard from it. This node cannot find out whether such a member has failed.
    ///
    /// # Errors
    /// A [`ForgetError`]; nothing has changed.
    pub fn forget(&mut self, now: Instant, address: Address) -> Result<(), ForgetError> {
        self.swim.forget(now, address)
    }

    /// Adds the advertised address to each datagram. Call this when the node starts again at another address. Its
    /// machine may still send from the former address, and the members would take the node for the one that they knew
    /// there.
    pub const fn advertise_always(&mut self) {
        self.swim.advertise_always();
    }

    /// Replaces the node's tags (`key=value` separated by commas) and tells the other members.
    ///
    /// # Errors
    /// [`ConfigError::Tags`], [`ConfigError::Leaving`] or [`ConfigError::NotStarted`]; nothing has changed.
    pub fn set_tags(&mut self, now: Instant, tags: &str) -> Result<(), ConfigError> {
        self.with_council(now, |_, swim, now| swim.set_tags(now.mono, tags))
    }

    /// The members from slot `first` of the member table on, each with its slot. A member keeps its slot, so a reader
    /// may stop, and go on later at the next slot.
    pub fn members(&self, first: usize) -> impl Iterator<Item = (usize, Member<'_>)> {
        self.swim.members(first)
    }

    /// The address, the state and the incarnation of each member; the node itself is the first one. This is faster than
    /// [`members`](Self::members), because it reads no names and tags.
    pub fn member_states(&self) -> impl Iterator<Item = (Address, State, Incarnation)> {
        self.swim.member_states()
    }

    /// The member at this address.
    #[must_use]
    pub fn member(&self, address: Address) -> Option<Member<'_>> {
        self.swim.member(address)
    }

    /// Whether the member at this address has the tag `locks=no`, and so supports no locks.
    #[must_use]
    pub fn lacks_locks(&self, address: Address) -> bool {
        self.swim.lacks_locks(address)
    }

    /// A summary of this node and its cluster.
    #[must_use]
    pub fn status(&self) -> Status<'_> {
        self.swim.status()
    }

    /// Counts a datagram that the driver has dropped because its source is not allowed.
    pub fn note_not_allowed(&mut self) {
        self.swim.note_not_allowed();
    }

    /// Tells the node that the driver cannot send to this address, because the driver's socket has another family (IPv4
    /// or IPv6). The node reports [`Event::OtherFamily`], unless the address is that of a
    /// dead member or a seed. A seed needs no report: its host name may have addresses of both families, and one of
    /// them is enough to join.
    pub fn note_other_family(&mut self, address: Address) {
        self.swim.note_other_family(address);
    }

    /// The counters since the start.
    #[must_use]
    pub fn stats(&self) -> Stats {
        let mut stats = self.swim.stats();
        stats.council_refused = self.refused_sections;
        stats
    }

    /// When the last datagram of this member arrived. `None` if it has not introduced itself since its start.
    #[must_use]
    pub fn last_received(&self, member: Address) -> Option<Instant> {
        self.swim.last_received(member)
    }
}

/// The keys with which a node seals its datagrams.
impl<const N: usize> Node<N> {
    /// Sets the keys of this node, and which datagrams it accepts. Call this before [`init`](Self::init). Otherwise,
    /// the node sends its first datagrams unsealed. A second `init` keeps the keys. The node seals with the
    /// [key in use](Keyring::in_use), but with another one to a member that refuses that key.
    ///
    /// `session` has to be random, from the operating system or a hardware generator. Only the first call uses it.
    pub fn set_keys(&mut self, keyring: Keyring, sealing: Sealing, session: [u8; SESSION_BYTES]) {
        self.swim.set_keys(keyring, sealing, session);
    }

    /// Starts a new session. `session` has to be random, as for [`set_keys`](Self::set_keys).
    ///
    /// If the machine may have been cloned, or restored from a snapshot, call this before the next
    /// [`poll_transmit`](Self::poll_transmit). Otherwise, two datagrams can have the same nonce, and an attacker who
    /// records both can read them without the key.
    ///
    /// After a restore, the other members ignore this node until it has a new session, so it soon knows no other live
    /// member. A driver that cannot notice a restore has to call this regularly while the node is alone.
    pub fn renew_session(&mut self, session: [u8; SESSION_BYTES]) {
        self.swim.renew_session(session);
    }

    /// The keys of this node, and which datagrams it accepts; `None` if it has no key.
    #[must_use]
    pub fn keyring(&self) -> Option<(&Keyring, Sealing)> {
        self.swim.keyring()
    }

    /// Takes the address of the last member that seems to refuse the key in use. This node seals to that member with
    /// another key, which both have. One of the two may have missed a change of the keys.
    pub fn poll_member_with_other_key(&mut self) -> Option<Address> {
        self.swim.poll_member_with_other_key()
    }

    /// Whether this node has received sealed datagrams from the member at this address since that member started.
    #[must_use]
    pub fn has_sealed(&self, address: Address) -> bool {
        self.swim.has_sealed(address)
    }

    /// A node of this cluster that has lately said that it does not accept this node's datagrams: only one of the two
    /// has a key, or they have none in common. Anybody can forge that.
    #[must_use]
    pub fn refused_for_key(&self, now: Instant) -> Option<Address> {
        self.key_notices.refusing(&self.swim, now)
    }
}

/// The leader and the voters.
impl<const N: usize> Node<N> {
    /// The leader, as far as this node knows. `now` and `window` have to be fresh readings: with old ones, a lease that
    /// is over could seem valid.
    #[must_use]
    pub fn leader(&self, now: Instant, window: Option<TimeWindow>) -> Leadership {
        let now = Now { mono: now, window };
        let elected = self.council.elected(&self.swim, &now);
        let other =
            if elected.is_some_and(|it| it.leads) { Validity::Unknown } else { Validity::No };
        Leadership {
            leader: elected.map(|it| it.address),
            term: elected.map_or(self.record().term, |it| it.term),
            valid: self.kernel().lease(&now).map_or(other, Validity::Yes),
        }
    }

    /// The leader before the last [`Event::Leader`]; `None` if there was none.
    #[must_use]
    pub fn former_leader(&self) -> Option<Address> {
        self.reports.former_leader()
    }

    /// The voters of the newest state that this node has: the old ones, and then the new ones.
    #[must_use]
    pub fn voters(&self, now: Instant) -> Vec<VoterStatus, { 2 * VOTERS }> {
        let status = |voter: &Voter| {
            let member = self.swim.member_of(voter);
            let address = member.map_or(voter.address, |it| it.address);
            let peer = self.kernel().peer(voter.id).filter(|it| it.answered_at != Instant::ZERO);
            VoterStatus {
                address,
                id: voter.id,
                state: self
                    .swim
                    .member(address)
                    .map(|it| it.state)
                    .zip(self.swim.last_change(address)),
                is_live: member.is_some_and(|it| it.is_live()),
                is_useful: self.is_useful(now, voter),
                answered: peer.map(|it| (it.answered_at, it.stored)),
            }
        };
        self.record().state.configuration.voters().map(status).collect()
    }

    /// Whether the [useful](VoterStatus::is_useful) voters can elect a leader after the loss of any one of them.
    #[must_use]
    pub fn is_fault_tolerant(&self, now: Instant) -> bool {
        let configuration = &self.record().state.configuration;
        let survives = |lost: &Voter| {
            configuration.has_quorum(&|it| it.id != lost.id && self.is_useful(now, it))
        };
        !configuration.old.is_empty() && configuration.voters().all(survives)
    }

    /// This node's record: its council, the voters and the constants. The disk may not have it yet.
    #[must_use]
    pub const fn record(&self) -> &Record {
        self.kernel().record()
    }

    /// The kernel of the council, which says why this node does not lead, for example.
    #[must_use]
    pub const fn kernel(&self) -> &Kernel {
        &self.council.kernel
    }

    /// Whether this node belongs to a council, with a vote or without one.
    #[must_use]
    pub const fn knows_council(&self) -> bool {
        self.record().council.is_some()
    }

    /// Whether this node lacks the tag `voter=never`.
    #[must_use]
    pub fn may_vote(&self) -> bool {
        may_vote(&self.swim.own_member())
    }

    /// A member that has told of a leader of another council within the last minute.
    #[must_use]
    pub fn other_council(&self, now: Instant) -> Option<Address> {
        self.council.other_council(now)
    }

    /// The node that leads, as far as this one knows.
    fn known_leader(&self, now: Instant) -> Option<Elected> {
        self.council.elected(&self.swim, &self.clocks(now)).filter(|it| it.leads)
    }

    fn is_useful(&self, now: Instant, voter: &Voter) -> bool {
        match self.kernel().role() {
            Role::Leader => self.kernel().is_ready(now, voter.id),
            _ => self.swim.is_voter_live(voter),
        }
    }
}

/// Client leases, confirmations, and requests to the leader.
impl<const N: usize> Node<N> {
    /// Lets a client rely on this node as the leader for `for_ms` milliseconds. No other node leads until this time is
    /// over. Returns the end of this node's own lease; `None` if this node does not certainly lead for so long.
    pub fn grant_client_lease(
        &mut self,
        now: Instant,
        window: Option<TimeWindow>,
        for_ms: u32,
    ) -> Option<LeaseEnd> {
        self.council.kernel.grant_client_lease(&Now { mono: now, window }, for_ms)
    }

    /// Asks the voters whether this node still leads: its own clocks may have missed a pause of the machine. Returns
    /// `None`, and asks nobody, if this node does not lead by its own clocks.
    pub fn confirm(&mut self, now: Instant, window: Option<TimeWindow>) -> Option<Round> {
        self.council.kernel.confirm(&Now { mono: now, window })
    }

    /// Whether a quorum has acknowledged this `round` of [`confirm`](Self::confirm).
    #[must_use]
    pub fn is_confirmed(&self, round: Round) -> bool {
        self.kernel().is_confirmed(round)
    }

    /// Sends a request to the leader, which may be this node. It leaves with the next
    /// [`poll_transmit`](Self::poll_transmit). Returns a token for [`reply`](Self::reply); `None` while
    /// [`OWN_REQUESTS`](crate::limits::OWN_REQUESTS) requests are open, and before [`init`](Self::init).
    pub fn ask(&mut self, now: Instant, request: LeaderRequest) -> Option<Token> {
        self.id()?;
        let token = self.swim.draw_token();
        self.council.ask(now, token, request).then_some(token)
    }

    /// What has become of a request. An answer is returned only once.
    pub fn reply(&mut self, now: Instant, token: Token) -> Reply {
        self.council.reply(now, token)
    }

    /// Frees the place of a request whose answer nobody needs. The leader may still carry it out.
    pub fn cancel(&mut self, token: Token) {
        self.council.cancel(token);
    }
}

/// Founding, the claim, and forced recovery. A node forgets these calls at [`init`](Self::init), so a driver repeats
/// them at each start. They do no harm if the node has a council.
impl<const N: usize> Node<N> {
    /// Founds a council as soon as more than half of the seeds are live members, unless one of them knows a council or
    /// another founder has a lower id. Without seeds, the node first waits for five periods.
    ///
    /// # Errors
    /// A [`FoundError`]; nothing has changed.
    pub fn found(&mut self, now: Instant, constants: Constants) -> Result<(), FoundError> {
        self.with_council(now, |council, _, _| council.found(None, constants))
    }

    /// Like [`found`](Self::found), but waits until all nodes on the `list` have made this call, with the same
    /// addresses in any order.
    ///
    /// # Errors
    /// A [`FoundError`]; nothing has changed.
    pub fn found_with(
        &mut self,
        now: Instant,
        list: &[Address],
        constants: Constants,
    ) -> Result<(), FoundError> {
        self.with_council(now, |council, _, _| council.found(Some(list), constants))
    }

    /// Says that the driver has a claim store, and makes the calls of [`poll_claim`](Self::poll_claim). The node then
    /// founds a council whenever the store lets it, and leads only while the store names its council.
    ///
    /// # Errors
    /// A [`FoundError`]; nothing has changed.
    pub fn found_by_claim(&mut self, now: Instant, constants: Constants) -> Result<(), FoundError> {
        self.with_council(now, |council, swim, _| council.found_by_claim(swim, constants))
    }

    /// The call of the claim store that has to begin now. Ask after each input, as for datagrams. There is no further
    /// call until [`handle_claim`](Self::handle_claim) has got the answer, so the driver has to limit the time of a
    /// call.
    #[must_use]
    pub fn poll_claim(&mut self, now: Instant) -> Option<ClaimCall> {
        self.council.poll_claim(&mut self.swim, now)
    }

    /// Handles the entry that the store has after the last call: empty if it has none, and `None` if the call has
    /// failed. A write that has failed may still take effect.
    ///
    /// # Errors
    /// The answer is no entry. The call then counts as failed.
    pub fn handle_claim(&mut self, now: Instant, entry: Option<&str>) -> Result<(), EntryError> {
        self.with_council(now, |council, swim, now| council.handle_claim(swim, now, entry))
    }

    /// Whether the council has a claim, and this node has no store to read it from. Then it cannot lead, and gets no
    /// vote.
    #[must_use]
    pub const fn lacks_claim_store(&self) -> bool {
        self.knows_council() && self.council.lacks_claim_store()
    }

    /// The last entry that this node has read from the claim store.
    #[must_use]
    pub fn claim_entry(&self) -> Option<&Entry> {
        self.council.claim_entry()
    }

    /// About when this node takes the claim over if no leader appears; `None` if it has a leader, or no claim lease.
    #[must_use]
    pub fn takeover_at(&self, now: Instant) -> Option<Instant> {
        self.council.takeover_at(now)
    }

    /// Whether this node has no council, and is to found one.
    #[must_use]
    pub fn is_founding(&self) -> bool {
        self.council.is_founding()
    }

    /// What keeps this node from founding a council, or from taking the claim. A node that is to do neither only says
    /// whether a member [remembers](Obstacle::Remembered) a council.
    #[must_use]
    pub fn obstacle(&self, now: Instant) -> Option<Obstacle> {
        self.council.obstacle(&self.swim, &self.clocks(now))
    }

    /// Whether [`recover`](Self::recover) would succeed now.
    ///
    /// # Errors
    /// A [`RecoverError`].
    pub fn check_recovery(&self, now: Instant) -> Result<(), RecoverError> {
        self.council.check_recovery(&self.swim, &self.clocks(now))
    }

    /// Makes this node the only voter of a new council with the same constants, after most voters were lost for good.
    /// Only an operator can know that. The node leads when the longest promise has passed.
    ///
    /// # Errors
    /// A [`RecoverError`]; nothing has changed.
    pub fn recover(&mut self, now: Instant) -> Result<(), RecoverError> {
        self.with_council(now, |council, swim, now| council.recover(swim, now))
    }
}

/// The end of this node. A voter first hands over its vote. That takes about a second, and at most 25 s and the longest
/// promise.
impl<const N: usize> Node<N> {
    /// Leaves the cluster. [`Event::Left`] says when the process may exit. After
    /// [`stop`](Self::stop), a node can still leave until [`may_stop`](Self::may_stop) returns true.
    pub fn leave(&mut self, now: Instant) {
        self.with_council(now, |council, swim, now| council.depart(swim, now.mono, Mood::Leaves));
    }

    /// Prepares a restart. The node stays a member, and keeps its vote unless another member can take it.
    /// [`may_stop`](Self::may_stop) says when the process may exit.
    pub fn stop(&mut self, now: Instant) {
        self.with_council(now, |council, swim, now| council.depart(swim, now.mono, Mood::Stops));
    }

    /// Whether the process may exit after [`stop`](Self::stop). The node leads no more.
    #[must_use]
    pub fn may_stop(&self) -> bool {
        self.council.has_departed() && !self.is_leaving()
    }

    /// Whether the node has been told to leave. [`Status::leaving`](crate::Status::leaving) becomes true only when it
    /// has handed over its vote.
    #[must_use]
    pub fn is_leaving(&self) -> bool {
        self.council.mood() == Mood::Leaves
    }

    /// Whether the node has been told to leave or to stop.
    #[must_use]
    pub fn is_shutting_down(&self) -> bool {
        self.council.mood() != Mood::Stays
    }

    /// Whether the node has left the cluster, and the process may exit.
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.swim.has_left()
    }

    /// Whether the node exits with a vote that the council needs: the leader has neither replaced nor dismissed it.
    #[must_use]
    pub fn has_kept_vote(&self) -> bool {
        self.council.has_kept_vote()
    }

    /// Whether the node has ended its council as the last one, and could not write that to the claim store.
    #[must_use]
    pub fn has_kept_claim(&self) -> bool {
        self.council.has_kept_claim()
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
        self.key_notices.answer_rejected(&self.swim, now, from, bytes, Reject::Checksum);
    }
}
