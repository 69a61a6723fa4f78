//! [`Node`], which connects the parts of midge.
//!
//! The methods of [`Node`] in this file pass datagrams and time to the modules below, and collect their output. A
//! module that needs membership or the council gets a reference to `protocols`. Only `locks` and `messages` get a
//! reference to the whole node.
//!
//! - `protocols`: membership, the council, and their clocks
//! - `announcements`: how all members learn of the leader
//! - `inquiry`: how the members help a node that is elected after an absence
//! - [`requests`]: requests to the leader
//! - `parts`: what a driver can add to a node: `locks` and `messages`
//! - `tasks`: periodic work for the council, in `founding`, `seed_wait`, `voters` and `shutdown`
//! - `quorum_check`, `condition`, `last_resort`: how voters that stop keep the quorum
//! - `moved_voters`: voters that have other addresses than before
//! - `ending`: how the last node ends the council
//! - `claim`, `forgetting`: what the founding claim means for a council, and how a node forgets one
//! - `end_news`, `told_ends`: how voters that return learn of an end from other nodes
//! - `key_notices`, `source_probes`, `outsiders`: how nodes that a key or a filter keeps apart avoid a second council
//! - `links`: which followers reach each other
//! - `removal_news`: how a leader learns that the founding claim was removed
//! - `predecessor_news`: how the members learn which council has given the claim back before theirs
//! - `voter_watch`: how the leader notices voters with a failed disk or a slow network
//! - `leadership`: the leader and the voters, as this node sees them
//! - `recovery`: what to do when too few voters remain
//! - `reports`, `id_conflicts`: events about the council
//!
//! The other methods of [`Node`] are in `membership`, `council`, `condition`, `ending`, `claim`, `forgetting`,
//! `told_ends`, `inquiry`, `keys`, `locks` and `messages`.

mod abstention;
mod announcements;
mod claim;
mod claim_checks;
mod clock;
mod condition;
mod council;
mod end_news;
mod ending;
mod forgetting;
mod founding;
mod hello_wait;
mod id_conflicts;
mod inquiry;
mod key_notices;
mod keys;
mod last_resort;
mod last_term;
mod last_voter;
mod leadership;
mod links;
mod locks;
mod membership;
mod messages;
mod moved_voters;
mod outsiders;
mod parts;
mod predecessor_news;
mod protocols;
mod quorum_check;
mod receiving;
mod recovery;
mod removal_news;
mod reports;
pub mod requests;
mod seed_wait;
mod sending;
mod shutdown;
mod source_probes;
mod tasks;
#[cfg(test)]
mod tests;
mod told_ends;
mod voter_watch;
mod voters;

use crate::address::Address;
use crate::config::{Config, ConfigError};
pub use crate::council::Announcement;
use crate::council::{Answers, Eligible, Now, Record, Role, Rule, Term};
use crate::event::Event;
use crate::id::NodeId;
use crate::limits::MTU_BYTES;
use crate::member::receive;
use crate::reject::Reject;
use crate::time::{Duration, Instant, TimeWindow};
pub use crate::wire::Transmit;
use abstention::Abstentions;
use announcements::Announcements;
use claim_checks::ClaimChecks;
use clock::Reading;
use end_news::EndNews;
pub use founding::FoundError;
use id_conflicts::IdConflicts;
use inquiry::InquiryRounds;
use key_notices::KeyNotices;
pub use leadership::{Leadership, Validity, VoterStatus};
pub use locks::WithLocks;
pub use messages::WithMessages;
use outsiders::Outsiders;
pub use outsiders::{Barrier, NAMED_OUTSIDERS, Outsider};
pub use parts::WithParts;
use predecessor_news::PredecessorNews;
use protocols::Protocols;
pub use recovery::{RecoverError, RecoveryObstacle, RecoveryRefusal, VoterCounts};
use removal_news::RemovalNews;
use reports::Reports;
use requests::Requests;
use source_probes::SourceProbes;
use tasks::Tasks;

/// A new leader checks whether the leases of earlier leaders have ended. This is the shortest time between two checks.
const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(1);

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
    /// The time of the last `init`, `handle_datagram`, `handle_timeout` or `poll_transmit`. Methods that get no time,
    /// such as `poll_event`, use this one.
    now: Instant,
    protocols: Protocols<N>,
    announcements: Announcements,
    inquiry_rounds: InquiryRounds,
    end_news: EndNews,
    claim_checks: ClaimChecks,
    abstentions: Abstentions,
    removal_news: RemovalNews,
    predecessor_news: PredecessorNews<N>,
    requests: Requests,
    answers: Answers,
    tasks: Tasks,
    reports: Reports,
    id_conflicts: IdConflicts,
    key_notices: KeyNotices,
    source_probes: SourceProbes,
    outsiders: Outsiders,
    /// When a new leader checks again whether earlier leases have ended.
    lease_check_at: Instant,
    /// See [`first_term`](Self::first_term).
    first_term: Term,
    /// How many sections for the council were malformed or refused.
    refused_sections: u32,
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
        protocols: Protocols::EMPTY,
        announcements: Announcements::NONE,
        inquiry_rounds: InquiryRounds::NONE,
        end_news: EndNews::NONE,
        claim_checks: ClaimChecks::NONE,
        abstentions: Abstentions::NONE,
        removal_news: RemovalNews::NONE,
        predecessor_news: PredecessorNews::NONE,
        requests: Requests::NONE,
        answers: Answers::NONE,
        tasks: Tasks::EMPTY,
        reports: Reports::EMPTY,
        id_conflicts: IdConflicts::NONE,
        key_notices: KeyNotices::NONE,
        source_probes: SourceProbes::NONE,
        outsiders: Outsiders::NONE,
        lease_check_at: Instant::ZERO,
        first_term: Term::ZERO,
        refused_sections: 0,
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
        let stored = config.record.and_then(|record| NodeId::new(record.node));
        let id = NodeId::new(config.id).or(stored);
        let mut config = *config;
        config.id = id.unwrap_or_else(|| NodeId::from_entropy(&entropy)).get();
        self.protocols.init(&config, entropy, seed, now)?;
        self.now = now;
        self.announcements.init(&self.protocols, now);
        // If this node stopped while it founded a council, other nodes may have founded one since then. So this node
        // gives up its own.
        if self.protocols.council.is_founding() {
            self.protocols.council.leave_council(&self.protocols.clocks(now));
        }
        self.protocols.council.let_voters_go_first(&self.protocols.clocks(now));
        self.inquiry_rounds = InquiryRounds::NONE;
        self.removal_news = RemovalNews::NONE;
        self.predecessor_news.init();
        self.end_news = EndNews::after_start(&self.protocols.council);
        self.claim_checks = ClaimChecks::NONE;
        self.abstentions = Abstentions::NONE;
        self.announcements.yielding.note_used_term(&self.protocols.council);
        self.first_term = self.protocols.council.record().state.id.term;
        self.requests = Requests::NONE;
        self.answers = Answers::NONE;
        let after = Duration::from_millis(config.eligible_after_ms.into());
        self.tasks = Tasks::new(Eligible { after, urgent_after: after.scale(1, 10) });
        let council = &mut self.protocols.council;
        if council.may_have_given_up_founding() {
            // The record may be from a council that this node gave up before the restart. So the node waits for news of
            // another council. This costs no time: by rule 9 of `docs/council.md`, it cannot lead earlier anyway.
            let until = now + council.record().state.constants.promise();
            council.wait_for_other_council(&Now { mono: now, window: None }, until);
            self.tasks.schedule(now);
        }
        // The application may know a leader from before this start. The reports keep that leader, so that the next
        // `Event::Leader` says that this leader is lost.
        self.reports = self.reports.with_leader_only();
        self.reports.note_persisted();
        self.id_conflicts = IdConflicts::NONE;
        self.key_notices = KeyNotices::new(now);
        self.source_probes = SourceProbes::NONE;
        self.outsiders = Outsiders::NONE;
        self.lease_check_at = Instant::FAR_FUTURE;
        self.refused_sections = 0;
        Ok(())
    }

    /// Handles one datagram. It has at most 84 rumours, and each of them costs log N steps. New details of a member,
    /// and messages from moved voters, also cost a few searches through all N rows.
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
    /// costs log N steps. Some tasks for the council look at all N rows.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.now = now;
        self.protocols.notice_pause(now);
        self.protocols.update_least_term(now);
        self.outsiders.handle_timeout(&self.protocols.swim, now);
        self.send_key_probes(now);
        self.review_abstention(now);
        if self.protocols.council.handle_doubt_timeout(now) {
            self.believe_doubted_end(now);
        }
        self.handle_council_timeout(now);
        if self.tasks.poll_timeout() <= now {
            self.run_tasks(now);
            self.follow_council(now);
            // A task may have found that the voters for which an elected node waits are gone.
            self.handle_council_timeout(now);
        }
        self.judge_told_claim(now);
        self.inquiry_rounds.handle_timeout(&mut self.protocols, now);
        let lacks_leader = self.knows_council() && !self.may_have_leader(now);
        self.protocols.swim.set_lacks_leader(lacks_leader);
        // Membership is last, because a task may have told it to leave.
        self.protocols.swim.handle_timeout(now);
        self.announcements.handle_timeout(&self.protocols, now);
        self.handle_introduction(now);
    }

    /// Handles a reading of the bounded clock: a window that certainly contains the true time, or `None` if there is
    /// none. Read the bounded clock first, and then the monotonic clock for `now`. In the other order, true time would
    /// seem later than it is. For up to 10 s, the node derives true time from this reading and the monotonic clock. If
    /// the monotonic clock may be wrong, hand in a new reading before each call of another method.
    pub fn handle_clock(&mut self, now: Instant, window: Option<TimeWindow>) {
        self.protocols.clock.reading = Reading { at: now, window };
        self.protocols.council.note_window(&Now { mono: now, window });
    }

    /// Handles the present Unix time in milliseconds; 0 = unknown. This time sets the least fencing token of a council
    /// that is founded or recovered. Without this call, the node takes [`Config::epoch`] as the time of its start, and
    /// this may be wrong. Leases do not depend on Unix time.
    pub const fn handle_unix_time(&mut self, now: Instant, unix_ms: u64) {
        self.protocols.clock.set_unix_ms(now, unix_ms);
    }

    /// Encodes the next datagram into `buffer`; `None` if there is none to send. Some datagrams cost a look at up to N
    /// rows.
    #[must_use]
    pub fn poll_transmit(
        &mut self,
        now: Instant,
        buffer: &mut [u8; MTU_BYTES],
    ) -> Option<Transmit> {
        self.now = now;
        self.update_condition();
        let mut out = self.protocols.swim.start_transmit(buffer);
        if self.encode_for_council(now, &mut out) {
            return Some(self.protocols.swim.close(out));
        }
        if !self.protocols.swim.encode_next(now, &mut out) {
            let has_next =
                self.encode_key_notice(now, &mut out) || self.encode_source_probe(&mut out);
            return has_next.then(|| self.protocols.swim.close(out));
        }
        self.relay_key_notice(now, out.to);
        self.protocols.swim.note_family(&out.to);
        self.announcements.add_to_datagram(&self.protocols, now, &mut out);
        Some(self.protocols.swim.close(out))
    }

    /// The next event.
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event> {
        let Self { now, protocols, announcements, reports, id_conflicts, .. } = self;
        protocols.swim.poll_event().or_else(|| id_conflicts.poll_event(*now)).or_else(|| {
            let leader = announcements.named_leader(protocols, *now);
            reports.poll_event(*now, &protocols.council, leader, &announcements.latest().addresses)
        })
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due; `None` only before `init` and after the node has left.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let membership = self.protocols.swim.poll_timeout()?;
        let council = self.protocols.council.poll_timeout().unwrap_or(Instant::FAR_FUTURE);
        let parts = self.tasks.poll_timeout().min(self.requests.poll_timeout());
        let parts = parts.min(self.announcements.poll_timeout()).min(self.lease_check_at);
        let parts = parts.min(self.inquiry_rounds.poll_timeout(&self.protocols));
        let parts =
            parts.min(self.removal_news.poll_timeout()).min(self.claim_checks.poll_timeout());
        let parts = parts.min(self.predecessor_news.poll_timeout());
        let parts = parts.min(self.protocols.council.doubts_until().unwrap_or(Instant::FAR_FUTURE));
        Some(membership.min(council).min(parts))
    }

    /// The record to store, and its number for [`handle_persisted`](Self::handle_persisted); `None` if the last record
    /// is stored. Until a new record is stored, this node does not vote, and does not acknowledge a new version of the
    /// replicated state.
    #[must_use]
    pub fn poll_persist(&self) -> Option<(u64, &Record)> {
        self.protocols.council.poll_persist()
    }

    /// Handles the news that the record with the number `change` is on the disk. This also confirms all earlier
    /// records. A driver that stores nothing calls this at once, and its node needs a new id at each start.
    ///
    /// If the disk may be slow, write in another thread. A node that stands still for a second while it founds a
    /// council has to begin again.
    pub fn handle_persisted(&mut self, now: Instant, change: u64) {
        // If this node was paused while it founded a council, other nodes may have founded another one. So the tasks
        // give up the council of this node. They run first, because the call below may commit the first version of the
        // replicated state. After that, this node cannot give up its council.
        if self.tasks.was_paused(now) {
            self.run_tasks(now);
        }
        self.protocols.notice_pause(now);
        let clocks = self.protocols.clocks(now);
        self.protocols.council.handle_persisted(&clocks, change);
        self.reports.note_persisted();
        self.follow_council(now);
    }

    /// Handles the news that the driver has failed to store the [record](Self::poll_persist), for example on a full
    /// disk. Until a record is stored, this node asks a leader not to make it a voter. Without this call, it does so
    /// after 5 s. The driver should go on trying.
    pub fn handle_persist_error(&mut self) {
        if self.poll_persist().is_some() {
            self.reports.note_failed_write();
        }
    }

    /// Handles a disruption: the machine slept, or was paused, cloned or restored. The node stops leading, because its
    /// clocks may have missed the end of its leases. It also acts as after a long pause, even if they show none.
    ///
    /// A node that stores nothing needs a new id if the machine was paused, cloned or restored, because another machine
    /// may run a copy with the same id. In this case, pass a random `fresh_id` other than 0. Otherwise, pass `None`.
    pub fn handle_disruption(&mut self, now: Instant, fresh_id: Option<u64>) {
        if self.protocols.council.follows(Rule::DisruptionIsPause) {
            self.protocols.note_disruption(now);
            self.tasks.note_disruption(now);
            self.age_readings(now);
        }
        let clocks = self.protocols.clocks(now);
        match fresh_id {
            None => self.protocols.council.handle_disruption(&clocks),
            Some(id) => {
                self.protocols.council.replace_id(&clocks, id);
                self.protocols.swim.set_id(now, id);
            }
        }
        self.follow_council(now);
    }

    /// Handles a [disruption](Self::handle_disruption) in which the machine may have been restored from a snapshot. The
    /// node keeps its id.
    ///
    /// The next election takes its fencing token from the [Unix time](Self::handle_unix_time), to exceed the tokens
    /// that the snapshot lacks. If the restore `is_certain`, a leader also starts an election when that time is
    /// corrected within an hour. Otherwise, a node that follows a leader again ignores the restore until such a
    /// correction.
    pub fn handle_restore(&mut self, now: Instant, is_certain: bool) {
        if is_certain {
            // A change of voters may have been committed after the snapshot, so this node must not abandon it.
            let clocks = self.protocols.clocks(now);
            self.protocols.council.step_down(&clocks);
        }
        self.handle_disruption(now, None);
        self.protocols.council.note_restore(now, is_certain);
        self.protocols.update_least_term(now);
    }

    /// This node's id; `None` before [`init`](Self::init).
    #[must_use]
    pub const fn id(&self) -> Option<NodeId> {
        NodeId::new(self.protocols.council.me().id)
    }

    /// The last reading of true time, and when it was made; `None` if the last reading had no window.
    #[must_use]
    pub fn clock(&self) -> Option<(Instant, TimeWindow)> {
        let Reading { at, window } = self.protocols.clock.reading;
        window.map(|window| (at, window))
    }
}

impl<const N: usize> Node<N> {
    fn is_started(&self) -> bool {
        let is_started = self.id().is_some();
        debug_assert!(is_started, "call Node::init first");
        is_started
    }

    /// Updates what depends on the state of the council. Call this whenever that state may have changed.
    fn follow_council(&mut self, now: Instant) {
        let Self { protocols, announcements, tasks, .. } = self;
        let clocks = protocols.clocks(now);
        protocols.council.continue_rise(&clocks);
        if protocols.council.has_had_leader_lately(now) {
            announcements.yielding.note_used_term(&protocols.council);
        }
        let leads = protocols.council.role() == Role::Leader;
        if leads {
            tasks.watch.silences.count(&protocols.council, now);
            announcements.follow_successor(protocols, now);
            announcements.yielding.apply_waits(protocols, now);
            announcements.follow_council(protocols, now);
        } else if !protocols.council.has_vote() {
            tasks.watch.transfers.note_lost_vote();
        }
        if leads || announcements.has_taken_over_address(protocols) {
            tasks.start(now);
        }
        if self.first_term == Term::ZERO || !protocols.council.has_council() {
            self.first_term = protocols.council.record().state.id.term;
        }
        protocols.council.note_first_term(self.first_term);
        let claim_at = protocols.council.claim_starts_at(&clocks);
        self.lease_check_at =
            claim_at.map_or(Instant::FAR_FUTURE, |at| at.max(now + LEASE_CHECK_INTERVAL));
        self.judge_kept_readings();
    }

    fn handle_council_timeout(&mut self, now: Instant) {
        let council = &self.protocols.council;
        // Each heartbeat for a client's request moves the timer of a leader, which may then never be due.
        let is_due = council.poll_timeout().is_some_and(|due| due <= now)
            || council.role() == Role::Leader && self.tasks.poll_timeout() <= now;
        if is_due {
            self.protocols.follow_moved_voters(now, None);
            self.protocols.note_first_release_voters();
            self.announcements.follow_successor(&mut self.protocols, now);
        }
        if is_due || self.lease_check_at <= now {
            self.protocols.council.handle_timeout(&self.protocols.clocks(now));
            self.follow_council(now);
        }
    }

    /// If this node leads, carries out its own requests to the leader. Returns whether the council may have changed.
    fn run_own_requests(&mut self, now: Instant) -> bool {
        let has_run = self.requests.run_as_leader(&mut self.protocols, &self.announcements, now);
        if has_run {
            self.follow_council(now);
        }
        has_run
    }

    fn run_tasks(&mut self, now: Instant) {
        let Self { protocols, announcements, id_conflicts, outsiders, tasks, .. } = self;
        tasks.handle_timeout(protocols, announcements, id_conflicts, outsiders, now);
        if tasks.shutdown.take_wish_to_lead() {
            let to = protocols.council.me().id;
            // If this request fails, the next round of the check makes another one.
            let _ = self.ask(now, requests::LeaderRequest::Transfer { to });
        }
    }
}
