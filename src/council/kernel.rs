//! The kernel: Raft without a log, with leases. This file is rules 1 to 6 of `docs/council.md`, and all that "never two
//! leaders" rests on within one council. It knows nothing of membership, and chooses no voters.

use core::fmt;

use heapless::Vec;
use serde::{Deserialize, Serialize};

use super::SILENCE;
use super::lease::{LeaseEnd, NO_TRUE_TIME, Now, Promise, later};
use super::message::{Ack, Append, Beat, Body, Message, Mood, Report};
use super::rules::{Rule, Rules};
use crate::address::Address;
use crate::limits::{COUNCIL_REPLIES, GUESTS, VOTERS};
use crate::record::configuration::{Configuration, Voter, Voters, contains, is_majority};
use crate::record::constants::Constants;
use crate::record::term::{CouncilId, NOBODY, Term, Version};
use crate::record::{Record, State};
use crate::time::{Duration, Instant, TimeWindow};

/// Rule 3: a leader steps down if its newest version is not committed within this time.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// The voters of a joint configuration, and the guests.
pub(super) const PEERS: usize = 2 * VOTERS + GUESTS;

/// What a kernel is started with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Settings {
    /// The address of this node.
    pub address: Address,
    /// See [`Config::require_clock`](crate::Config::require_clock).
    pub require_clock: bool,
    /// All of them, except in a test.
    pub rules: Rules,
}

/// The role of a node in its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// It follows a leader, or waits for one.
    Follower,
    /// It asks for votes.
    Candidate,
    /// It is elected. Whether it leads, [`Kernel::lease`] says.
    Leader,
}

/// Why a node does not lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoLease {
    /// It is not elected.
    NotElected,
    /// It transfers its leadership.
    Transfers,
    /// No quorum has stored its first version yet.
    NotCommitted,
    /// It lacks the bounded clock that it needs.
    NoClock,
    /// No quorum has acknowledged it lately.
    NotAcknowledged,
    /// It lacks a recent reading of the claim that names its council.
    NoRight,
}

/// Why a leader refuses a request. Nothing has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeError {
    /// The node does not lead, or not certainly for as long as was asked.
    NotLeader,
    /// Another change is under way.
    Busy,
    /// The wanted successor is not ready, or no voter is.
    NotReady,
    /// The voters or the constants are out of range, or do not fit each other.
    Invalid,
    /// The lease is too short for the round trips between the voters, or for the leader's clock.
    TooShort,
    /// The lease and the longest promise have to change in steps.
    TooSoon,
    /// The wanted successor is no voter, or the leader is the only one.
    NoVoter,
}

impl fmt::Display for ChangeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotLeader => "it is not certain that any node leads",
            Self::Busy => "another change is under way; try again",
            Self::NotReady => "no such voter is ready to take over",
            Self::NoVoter => "there is no such voter to take over",
            Self::Invalid => "a constant is out of its range, or the constants do not fit each other",
            Self::TooShort => {
                "the lease is too short: it must be at least three round trips between the voters and, with \
                 --require-clockbound, twice the width of the leader's time window"
            }
            Self::TooSoon => {
                "to raise both, raise the longest promise first, and then the lease; to lower both, lower the lease \
                 first, and the longest promise when the old lease has passed"
            }
        })
    }
}

impl core::error::Error for ChangeError {}

/// A question of the leader to its voters: see [`Kernel::confirm`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Round {
    /// The leader's term.
    pub term: Term,
    /// Rises with each round of a term.
    pub number: u64,
}

/// A voter, this node, or a *guest*: a node without a vote that has answered this leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Peer {
    /// Its id, and the address of its last message.
    pub voter: Voter,
    /// When it has last answered this node in the present role; zero = never.
    pub answered_at: Instant,
    /// The version on its disk, as far as this node knows.
    pub stored: Version,
    /// What it has last told this leader.
    pub report: Report,
    /// When it was last [ready](Kernel::is_ready), or else when this leader has met it.
    pub ready_at: Instant,
    /// Until when it counts as answering in time.
    quick_until: Instant,
    round_trip: Duration,
    /// The greatest lease, and the last round, that it has acknowledged.
    lease: LeaseEnd,
    round: u64,
    has_pre_voted: bool,
    has_voted: bool,
    /// It has to get a pre-vote.
    owes_pre_vote: bool,
    /// It has to get a heartbeat or a request for its vote.
    is_due: bool,
}

impl Peer {
    const fn new(voter: Voter, now: Instant) -> Self {
        Self {
            voter,
            answered_at: Instant::ZERO,
            stored: Version::ZERO,
            report: Report::NONE,
            ready_at: now,
            quick_until: Instant::ZERO,
            round_trip: Duration::ZERO,
            lease: LeaseEnd::NONE,
            round: 0,
            has_pre_voted: false,
            has_voted: false,
            owes_pre_vote: false,
            is_due: false,
        }
    }

    fn is_ready(&self, now: Instant, version: Version) -> bool {
        self.report.is_willing() && self.stored == version && now < self.quick_until
    }
}

/// The last heartbeat that this node has got in its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Followed {
    /// Its sender.
    pub leader: Voter,
    /// Whether the sender led.
    pub leads: bool,
    /// When its promise ends.
    pub until: Instant,
    /// See [`Append::dismisses`].
    pub dismisses: Mood,
}

impl Followed {
    const NONE: Self =
        Self { leader: Voter::NONE, leads: false, until: Instant::ZERO, dismisses: Mood::Stays };
}

/// What the disk has of the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Disk {
    /// The number of the last change of the record.
    change: u64,
    is_behind: bool,
    version: Version,
    /// The least `P` of the records that the disk may have.
    promise_ms: u32,
}

/// What only a leader knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Leadership {
    elected_at: Instant,
    proposed_at: Instant,
    committed: Version,
    /// Until when a quorum has promised.
    lease: LeaseEnd,
    round: u64,
    /// Rule 6: the voter that is to take over; [`NOBODY`] = there is no transfer.
    successor: u64,
    /// Since when the successor may start its election; zero = not yet.
    released_at: Instant,
    /// Rule 8: voters that stop may exit. Never during a change or a transfer: nobody then counts those that are ready.
    dismisses_voters: bool,
    /// Something has happened that may change the choice of voters.
    has_news: bool,
}

impl Leadership {
    const NONE: Self = Self {
        elected_at: Instant::ZERO,
        proposed_at: Instant::ZERO,
        committed: Version::ZERO,
        lease: LeaseEnd::NONE,
        round: 0,
        successor: NOBODY,
        released_at: Instant::ZERO,
        dismisses_voters: false,
        has_news: false,
    };
}

/// An answer that waits to be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Reply {
    PreVoted(bool),
    Ack(Option<Beat>),
}

/// One node of a council, without its policy. After each input, the driver stores the record of
/// [`poll_persist`](Self::poll_persist), and calls [`poll_message`](Self::poll_message) until it returns `None`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Kernel {
    settings: Settings,
    record: Record,
    disk: Disk,
    role: Role,
    /// Until when this node helps no election.
    promise: Promise,
    /// Until when clients rely on this node as the leader.
    told: Promise,
    followed: Followed,
    leadership: Leadership,
    peers: Vec<Peer, PEERS>,
    /// Each has the term in which it was made.
    replies: Vec<(Address, Term, Reply), COUNCIL_REPLIES>,
    /// The candidate that waits for this node's vote to reach the disk.
    candidate: Voter,
    /// When a leader sends its next heartbeat, or another node repeats its requests.
    timer: Instant,
    /// This node's turn to start an election.
    turn_at: Instant,
    /// See [`is_asked`](Self::is_asked).
    asked_until: Instant,
    is_pre_voting: bool,
    /// This node's last candidacy was asked for by a leader.
    is_transferee: bool,
    has_seen_commit: bool,
    is_retired: bool,
    // The policy sets the rest.
    report: Report,
    clock_term: Term,
    right_until: Instant,
}

/// The start, and what the driver and the policy hand in.
impl Kernel {
    /// A kernel that has not started. All its bytes are zero.
    pub const EMPTY: Self = Self {
        settings: Settings { address: Address::NONE, require_clock: false, rules: Rules::ALL },
        record: Record::EMPTY,
        disk: Disk { change: 0, is_behind: false, version: Version::ZERO, promise_ms: 0 },
        role: Role::Follower,
        promise: Promise::NONE,
        told: Promise::NONE,
        followed: Followed::NONE,
        leadership: Leadership::NONE,
        peers: Vec::new(),
        replies: Vec::new(),
        candidate: Voter::NONE,
        timer: Instant::ZERO,
        turn_at: Instant::ZERO,
        asked_until: Instant::ZERO,
        is_pre_voting: false,
        is_transferee: false,
        has_seen_commit: false,
        is_retired: false,
        report: Report::NONE,
        clock_term: Term::ZERO,
        right_until: Instant::ZERO,
    };

    /// Starts a node whose disk has this [valid](Record::is_valid) record.
    #[must_use]
    pub fn new(settings: Settings, record: Record, now: &Now) -> Self {
        let mut kernel = Self { settings, record, right_until: Instant::FAR_FUTURE, ..Self::EMPTY };
        kernel.report.is_able = true;
        kernel.note_stored();
        kernel.handle_disruption(now);
        kernel
    }

    /// Rule 4: the clocks may have stood still, so this node knows neither its lease nor its promises.
    pub fn handle_disruption(&mut self, now: &Now) {
        if self.role == Role::Leader && !self.follows(Rule::StepDownAtDisruption) {
            return;
        }
        if self.follows(Rule::AssumePromise) {
            self.assume_promise(now);
        }
        (self.followed, self.has_seen_commit) = (Followed::NONE, false);
        self.replies.clear();
        self.step_down(now);
    }

    /// Sets what this node tells the leader about itself.
    pub fn set_report(&mut self, now: &Now, mut report: Report) {
        report.is_able &= !self.lacks_clock(now);
        report.has_window = self.usable(now).window.is_some();
        if core::mem::replace(&mut self.report, report) != report {
            self.tell_leader(now.mono);
        }
    }

    /// Rule 2: sets the term that the wall clock gives.
    pub const fn set_clock_term(&mut self, term: Term) {
        self.clock_term = term;
    }

    /// Rule 12: this node leads until this instant at most.
    pub(crate) const fn set_right(&mut self, until: Instant) {
        self.right_until = until;
    }

    /// The record to store, and its number for [`handle_persisted`](Self::handle_persisted).
    #[must_use]
    pub fn poll_persist(&self) -> Option<(u64, &Record)> {
        self.disk.is_behind.then_some((self.disk.change, &self.record))
    }

    /// Handles the news that the record with this number is on the disk.
    pub fn handle_persisted(&mut self, now: &Now, change: u64) {
        if !self.disk.is_behind || change != self.disk.change {
            return;
        }
        self.note_stored();
        if self.role != Role::Leader {
            // An election for which this node has written needs time for the other disks.
            let has_voted = self.record.voted_for != NOBODY;
            let pause = if has_voted { self.constants().patience() } else { Duration::ZERO };
            self.take_turn_after(now.mono + pause);
            self.count_votes(now);
        }
        self.tell_leader(now.mono);
        self.handle_timeout(now);
    }

    /// Does what is due. It is harmless to call this early, late or twice.
    pub fn handle_timeout(&mut self, now: &Now) {
        self.limit_promise(now);
        match self.role {
            Role::Leader => self.lead(now),
            _ if now.mono >= self.timer => self.stand(now),
            _ => {}
        }
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due.
    #[must_use]
    pub fn poll_timeout(&self) -> Instant {
        if self.record.has_vote() && !self.is_retired { self.timer } else { Instant::FAR_FUTURE }
    }

    /// Handles a [valid](Message::is_valid) message. One of another council changes nothing.
    pub fn handle_message(&mut self, now: &Now, from: Address, message: &Message) {
        if message.council != self.record.council || message.from == self.record.node {
            return;
        }
        let (from, term) = (Voter { id: message.from, address: from }, message.term);
        if let Some(peer) = self.peer_mut(from.id) {
            peer.voter = from;
        }
        self.limit_promise(now);
        match &message.body {
            Body::PreVote { version } => {
                let is_granted = term >= self.record.term
                    && !self.disk.is_behind
                    && self.is_free(now)
                    && self.is_new_enough(*version);
                self.reply(from.address, Reply::PreVoted(is_granted));
            }
            Body::PreVoted { is_granted, stored } => {
                self.handle_pre_voted(now, from, term, *is_granted, *stored);
            }
            Body::Vote { version, is_transfer } => {
                self.handle_vote(now, from, term, *version, *is_transfer);
            }
            Body::Voted { candidate } => {
                let is_meant = (term, *candidate) == (self.record.term, self.record.node);
                if (is_meant || !self.follows(Rule::MatchVote))
                    && let Some(peer) = self.peer_mut(from.id)
                {
                    peer.has_voted = true;
                    self.count_votes(now);
                }
            }
            Body::Append(append) => self.handle_append(now, from, term, append),
            Body::Ack(ack) => self.handle_ack(now, from, term, ack),
        }
    }

    /// The next message, and its receiver. The id of the receiver is [`NOBODY`] if the message is an answer.
    pub fn poll_message(&mut self, now: &Now) -> Option<(Voter, Message)> {
        let (stored, version) = (self.stored_version(), self.record.state.version);
        if !self.replies.is_empty() {
            let (address, term, reply) = self.replies.remove(0);
            let body = match reply {
                Reply::PreVoted(is_granted) => Body::PreVoted { is_granted, stored },
                Reply::Ack(beat) => Body::Ack(Ack { beat, stored, report: self.report }),
            };
            return Some((Voter { id: NOBODY, address }, Message { term, ..self.message(body) }));
        }
        if self.candidate.id != NOBODY && self.is_vote_stored() {
            let Voter { id: candidate, address } =
                core::mem::replace(&mut self.candidate, Voter::NONE);
            return Some((Voter { id: NOBODY, address }, self.message(Body::Voted { candidate })));
        }
        let me = self.record.node;
        let is_next = |it: &Peer| it.is_due && self.may_ask(it) || it.owes_pre_vote;
        let at = self.peers.iter().position(|it| it.voter.id != me && is_next(it))?;
        let peer = &mut self.peers[at];
        let is_due = core::mem::take(&mut peer.is_due);
        peer.owes_pre_vote &= is_due;
        let peer = *peer;
        let body = match self.role {
            _ if !is_due => Body::PreVote { version },
            Role::Leader => self.heartbeat(now, &peer),
            _ => Body::Vote { version, is_transfer: self.is_transferee },
        };
        Some((peer.voter, self.message(body)))
    }
}

/// What a node knows.
impl Kernel {
    /// The end of this node's lease, if it leads at the time `now`. This is no promise: see
    /// [`grant_client_lease`](Self::grant_client_lease).
    ///
    /// # Errors
    /// Why this node does not lead.
    pub fn lease(&self, now: &Now) -> Result<LeaseEnd, NoLease> {
        let end = self.leadership.lease;
        if self.role != Role::Leader {
            Err(NoLease::NotElected)
        } else if self.is_transferring() && self.follows(Rule::StopAtTransfer) {
            Err(NoLease::Transfers)
        } else if !self.has_committed() && self.follows(Rule::CommitFirst) {
            Err(NoLease::NotCommitted)
        } else if self.lacks_clock(now) {
            Err(NoLease::NoClock)
        } else if !end.is_ahead(&self.usable(now))
            || self.settings.require_clock && end.true_ns == NO_TRUE_TIME
        {
            Err(NoLease::NotAcknowledged)
        } else if now.mono >= self.right_until {
            Err(NoLease::NoRight)
        } else {
            Ok(LeaseEnd { mono: end.mono.min(self.right_until), ..end })
        }
    }

    /// The record. The disk may not have it yet.
    #[must_use]
    pub const fn record(&self) -> &Record {
        &self.record
    }

    /// The constants of the newest state.
    #[must_use]
    pub const fn constants(&self) -> &Constants {
        &self.record.state.constants
    }

    /// This node.
    #[must_use]
    pub const fn me(&self) -> Voter {
        Voter { id: self.record.node, address: self.settings.address }
    }

    /// The role of this node.
    #[must_use]
    pub const fn role(&self) -> Role {
        self.role
    }

    /// The last version that this leader has committed; `ZERO` on other nodes.
    #[must_use]
    pub const fn committed(&self) -> Version {
        self.leadership.committed
    }

    /// The last heartbeat of this term, while its promise lasts.
    #[must_use]
    pub fn followed(&self, now: Instant) -> Option<&Followed> {
        (now < self.followed.until).then_some(&self.followed)
    }

    /// The voters, this node, and the guests of a leader.
    #[must_use]
    pub fn peers(&self) -> &[Peer] {
        &self.peers
    }

    /// The peer with this id.
    #[must_use]
    pub fn peer(&self, id: u64) -> Option<&Peer> {
        self.peers.iter().find(|it| it.voter.id == id)
    }

    /// Rule 7: whether this leader knows that the node offers itself, has stored the newest version, and answers in
    /// time.
    #[must_use]
    pub fn is_ready(&self, now: Instant, id: u64) -> bool {
        self.peer(id).is_some_and(|it| it.is_ready(now, self.record.state.version))
    }

    /// Whether this node needs a bounded clock to vote, and has none that it can use.
    #[must_use]
    pub fn lacks_clock(&self, now: &Now) -> bool {
        self.lacks_clock_for(now, self.constants())
    }

    /// Whether this node would lack its clock with these constants.
    #[must_use]
    pub fn lacks_clock_for(&self, now: &Now, constants: &Constants) -> bool {
        self.settings.require_clock && usable(now, constants).window.is_none()
    }

    /// Whether this node leads, and its lease is safe as long as either true time or the drift limit holds.
    #[must_use]
    pub fn is_safe_on_either(&self, now: &Now) -> bool {
        let has_window = |it: &Voter| self.peer(it.id).is_some_and(|it| it.report.has_window);
        self.lease(now).is_ok_and(|end| end.true_ns != NO_TRUE_TIME)
            && self.record.state.configuration.voters().all(has_window)
    }

    /// Whether this node is elected, and a quorum has promised to help no other. It may lack the right to lead.
    pub(super) fn has_promises(&self, now: &Now) -> bool {
        matches!(self.lease(now), Ok(_) | Err(NoLease::NoRight))
    }

    /// Rule 8: whether a leader may be about to make this node a voter.
    pub(super) fn is_asked(&self, now: Instant) -> bool {
        now < self.asked_until
    }

    /// Whether this node is elected, and has no version or transfer under way.
    pub(super) fn is_settled(&self) -> bool {
        self.check_may_propose().is_ok()
    }

    /// When this leader was elected, if another leader has asked for that.
    pub(super) fn transferred_at(&self) -> Option<Instant> {
        self.is_transferee.then_some(self.leadership.elected_at)
    }

    /// Until when clients rely on this node as the leader.
    pub(super) const fn told(&self) -> &Promise {
        &self.told
    }

    /// What this node tells the leader.
    pub(super) const fn report(&self) -> &Report {
        &self.report
    }

    pub(crate) fn follows(&self, rule: Rule) -> bool {
        self.settings.rules.contains(rule)
    }

    #[cfg(feature = "mutants")]
    pub(crate) const fn set_rules(&mut self, rules: Rules) {
        self.settings.rules = rules;
    }
}

/// Rules 1 and 2: votes and elections.
impl Kernel {
    /// Whether this node may help an election that no leader has asked for.
    fn is_free(&self, now: &Now) -> bool {
        let is_bound = self.promise.lasts(&self.usable(now)) && self.follows(Rule::KeepPromise);
        !is_bound && !self.lacks_clock(now)
    }

    fn is_new_enough(&self, version: Version) -> bool {
        version >= self.record.state.version || !self.follows(Rule::CompareVersions)
    }

    fn is_vote_stored(&self) -> bool {
        !self.disk.is_behind || !self.follows(Rule::StoreVote)
    }

    /// A candidate asks for the votes that it lacks. When its turn has come, any voter asks for pre-votes.
    fn stand(&mut self, now: &Now) {
        let constants = self.constants();
        // The voters have to be quick after the loss of a leader, but not for as long as most of them are down.
        let is_urgent = now.mono < self.turn_at + constants.patience();
        self.timer = now.mono + constants.turn().scale(1, if is_urgent { 4 } else { 1 });
        self.is_pre_voting = now.mono >= self.turn_at && self.may_stand() && self.is_free(now);
        for peer in &mut self.peers {
            peer.is_due = self.role == Role::Candidate && !peer.has_voted;
            (peer.owes_pre_vote, peer.has_pre_voted) = (self.is_pre_voting, false);
        }
        self.count_pre_votes(now);
    }

    fn may_stand(&self) -> bool {
        self.record.has_vote() && !self.disk.is_behind && !self.is_retired
    }

    /// Puts off this node's next election until its turn after `start`.
    fn take_turn_after(&mut self, start: Instant) {
        let voters = self.record.state.configuration.voters().map(|it| it.id);
        let before = voters.take_while(|id| *id != self.record.node);
        let place = before.filter(|id| *id != self.followed.leader.id).count() as u32;
        // The promises of the others end a moment later than that of the first voter.
        let turn = self.constants().turn();
        self.turn_at = self.turn_at.max(start + turn.times(place) + turn.scale(1, 16));
        self.is_pre_voting = false;
        if self.role == Role::Follower {
            self.timer = self.turn_at;
        }
    }

    fn handle_pre_voted(
        &mut self,
        now: &Now,
        from: Voter,
        term: Term,
        is_granted: bool,
        stored: Version,
    ) {
        if self.role == Role::Leader {
            return;
        }
        if term > self.record.term {
            self.enter(now, term);
        }
        if let Some(peer) = self.peer_mut(from.id) {
            (peer.answered_at, peer.stored, peer.has_pre_voted) = (now.mono, stored, is_granted);
        }
        self.count_pre_votes(now);
    }

    fn count_pre_votes(&mut self, now: &Now) {
        if self.is_pre_voting && self.may_stand() && self.has_quorum_with_me(|it| it.has_pre_voted)
        {
            self.campaign(now, false);
        }
    }

    fn campaign(&mut self, now: &Now, is_transfer: bool) {
        let next = self.record.term.next();
        self.enter(now, if self.has_seen_commit { next } else { next.at_least(self.clock_term) });
        self.record.voted_for = self.record.node;
        (self.role, self.is_transferee) = (Role::Candidate, is_transfer);
        self.take_turn_after(now.mono + self.constants().patience());
        self.stand(now);
        self.count_votes(now);
    }

    fn handle_vote(
        &mut self,
        now: &Now,
        from: Voter,
        term: Term,
        version: Version,
        is_transfer: bool,
    ) {
        let is_free = if is_transfer { !self.lacks_clock(now) } else { self.is_free(now) };
        if term < self.record.term || !is_free {
            return;
        }
        if term > self.record.term {
            self.enter(now, term);
        }
        let may_vote = self.record.voted_for == NOBODY || !self.follows(Rule::VoteOnce);
        if may_vote && self.record.voted_for != from.id && self.is_new_enough(version) {
            self.record.voted_for = from.id;
            self.note_change();
        }
        if self.record.voted_for == from.id {
            self.candidate = from;
        }
    }

    fn count_votes(&mut self, now: &Now) {
        if self.role == Role::Candidate
            && self.is_vote_stored()
            && self.has_quorum_with_me(|it| it.has_voted)
        {
            self.take_role(now, Role::Leader);
            self.leadership.elected_at = now.mono;
            self.propose(now, self.record.state.clone());
        }
    }

    fn has_quorum_with_me(&self, agrees: fn(&Peer) -> bool) -> bool {
        self.has_quorum(&|it| it.voter.id == self.record.node || agrees(it))
    }

    fn has_quorum(&self, agrees: &dyn Fn(&Peer) -> bool) -> bool {
        let agrees = |it: &Voter| self.peer(it.id).is_some_and(agrees);
        let configuration = &self.record.state.configuration;
        if self.follows(Rule::BothMajorities) {
            configuration.has_quorum(&agrees)
        } else {
            is_majority(&configuration.old, &agrees)
        }
    }

    fn enter(&mut self, now: &Now, term: Term) {
        (self.record.term, self.record.voted_for) = (term, NOBODY);
        (self.candidate, self.followed) = (Voter::NONE, Followed::NONE);
        self.note_change();
        self.step_down(now);
    }

    /// This node is a follower for the rest of its term.
    pub(super) fn step_down(&mut self, now: &Now) {
        self.take_role(now, Role::Follower);
        self.take_turn_after(self.promise.until.max(now.mono));
    }

    /// No answer to what this node has asked in its former role counts.
    fn take_role(&mut self, now: &Now, role: Role) {
        (self.role, self.leadership, self.is_pre_voting) = (role, Leadership::NONE, false);
        let configuration = &self.record.state.configuration;
        self.peers.retain(|it| configuration.contains(it.voter.id));
        self.peers.iter_mut().for_each(|it| *it = Peer::new(it.voter, now.mono));
        self.meet_voters(now.mono);
    }
}

/// Rules 3 and 4 for a follower.
impl Kernel {
    fn handle_append(&mut self, now: &Now, from: Voter, term: Term, append: &Append) {
        if term < self.record.term {
            let beat = (!self.follows(Rule::RefuseOldTerm)).then_some(append.beat);
            let term = if beat.is_some() { term } else { self.record.term };
            let _ = self.replies.push((from.address, term, Reply::Ack(beat)));
            return;
        }
        if term > self.record.term {
            self.enter(now, term);
        }
        if let Some(state) = &append.state
            && (state.version > self.record.state.version || !self.follows(Rule::TakeNewer))
        {
            self.record.state = state.clone();
            self.note_change();
        }
        let is_accepted = self.make_promise(now, &append.beat);
        let until = now.mono + append.beat.span();
        self.followed =
            Followed { leader: from, leads: append.leads, until, dismisses: append.dismisses };
        self.has_seen_commit |= append.has_committed;
        if self.report.mood == Mood::Stays {
            self.asked_until = now.mono + SILENCE;
        }
        self.turn_at = Instant::ZERO;
        self.step_down(now);
        if append.elects && self.may_stand() && !self.lacks_clock(now) {
            self.campaign(now, true);
        } else {
            self.reply(from.address, Reply::Ack(is_accepted.then_some(append.beat)));
        }
    }

    /// Returns whether the leader may count on the promise: this node would also keep it after a restart.
    fn make_promise(&mut self, now: &Now, beat: &Beat) -> bool {
        let true_ns = if self.follows(Rule::BothClocks) { beat.true_ns } else { NO_TRUE_TIME };
        let promise = Promise { true_ns, until: now.mono + beat.span() };
        self.promise =
            if self.follows(Rule::NeverShorten) { self.promise.max(promise) } else { promise };
        self.limit_promise(now);
        (beat.span_ms <= self.disk.promise_ms || !self.follows(Rule::PromiseWithinDisk))
            && !self.lacks_clock(now)
    }

    fn assume_promise(&mut self, now: &Now) {
        let until = now.mono + self.constants().promise();
        self.promise = self.promise.max(Promise { true_ns: i64::MAX, until });
        self.limit_promise(now);
    }

    /// No promise that was made by now ends after `P` in true time. A longer one is assumed, or from a wrong clock.
    fn limit_promise(&mut self, now: &Now) {
        let now = self.usable(now);
        if let Some(window) = now.window {
            let longest = later(window.latest_ns(), self.constants().promise());
            self.promise.true_ns = self.promise.true_ns.min(longest);
            self.told.true_ns = self.told.true_ns.min(longest);
        }
        if !self.promise.lasts(&now) {
            self.promise = Promise::NONE;
        }
    }

    /// Takes a state that is known to be committed, if it is newer.
    pub fn learn(&mut self, now: &Now, state: &State) {
        if state.version <= self.record.state.version {
            return;
        }
        self.record.state = state.clone();
        self.note_change();
        if state.version.term > self.record.term {
            self.enter(now, state.version.term);
        } else {
            self.step_down(now);
        }
    }

    /// Tells the leader that this node follows what has changed.
    fn tell_leader(&mut self, now: Instant) {
        self.leadership.has_news = self.role == Role::Leader;
        if let Some(followed) = self.followed(now) {
            self.report_to(followed.leader.address);
        }
    }

    /// Sends this node's term, version and report to a leader that has not asked for them.
    pub(super) fn report_to(&mut self, leader: Address) {
        self.reply(leader, Reply::Ack(None));
    }

    fn reply(&mut self, to: Address, reply: Reply) {
        // Without room, the other node asks again.
        let _ = self.replies.push((to, self.record.term, reply));
    }
}

/// Rules 3 to 6 for a leader.
impl Kernel {
    /// Lets a client rely on this leader for `for_ms` milliseconds, on the monotonic clock of this machine. Returns the
    /// end of the leader's own lease; `None` if this node does not certainly lead for so long.
    pub fn grant_client_lease(&mut self, now: &Now, for_ms: u32) -> Option<LeaseEnd> {
        let end = self.lease(now).ok()?;
        let span = Duration::from_millis(for_ms.into());
        let true_span = self.constants().stretched(span);
        let window = self.usable(now).window.and_then(|it| {
            TimeWindow::new(later(it.earliest_ns(), true_span), later(it.latest_ns(), true_span))
        });
        let then = Now { mono: now.mono + span, window };
        if !end.is_ahead(&then) {
            return None;
        }
        let true_ns = window.map_or(NO_TRUE_TIME, TimeWindow::latest_ns);
        self.told = self.told.max(Promise { true_ns, until: then.mono });
        Some(end)
    }

    /// Asks the voters whether this node still leads; `None` if it does not by its own clocks.
    pub fn confirm(&mut self, now: &Now) -> Option<Round> {
        self.lease(now).ok()?;
        self.leadership.round += u64::from(self.follows(Rule::ConfirmAnew));
        let round = Round { term: self.record.term, number: self.leadership.round };
        self.beat(now);
        Some(round)
    }

    /// Whether a quorum has acknowledged this leader since the round began.
    #[must_use]
    pub fn is_confirmed(&self, round: Round) -> bool {
        (self.role, self.record.term) == (Role::Leader, round.term)
            && self.has_quorum(&|it| it.round >= round.number)
    }

    /// Rule 5: begins the change to these voters. The leader takes the further steps by itself. If only the addresses
    /// differ, the change has one step.
    ///
    /// # Errors
    /// A [`ChangeError`]; nothing has changed.
    pub fn change_voters(&mut self, now: &Now, voters: &Voters) -> Result<(), ChangeError> {
        self.check_may_propose()?;
        let mut state = self.record.state.clone();
        let old = &state.configuration.old;
        let are_same = old.len() == voters.len() && old.iter().all(|it| contains(voters, it.id));
        if are_same || !self.follows(Rule::Joint) && contains(voters, self.record.node) {
            state.configuration.old.clone_from(voters);
        } else {
            state.configuration.new.clone_from(voters);
        }
        if voters.is_empty() || !state.is_valid() {
            return Err(ChangeError::Invalid);
        }
        self.propose(now, state);
        Ok(())
    }

    /// Rule 4: proposes these constants. With the present ones, this only makes a new version.
    ///
    /// # Errors
    /// A [`ChangeError`]; nothing has changed.
    pub fn change_constants(&mut self, now: &Now, to: Constants) -> Result<(), ChangeError> {
        self.check_may_propose()?;
        if !to.are_valid() {
            return Err(ChangeError::Invalid);
        }
        // A voter that restarts with the new `P` has to keep all that this leader has asked for.
        let is_bound = to.promise_ms < self.constants().promise_ms
            && self.promise.until > now.mono + to.promise()
            && self.follows(Rule::LowerPromiseLate);
        if to.lease_ms > self.constants().promise_ms || is_bound {
            return Err(ChangeError::TooSoon);
        }
        let is_far = |it: &Peer| now.mono < it.quick_until && it.round_trip.times(3) > to.lease();
        if self.peers.iter().any(is_far) || self.lacks_clock_for(now, &to) {
            return Err(ChangeError::TooShort);
        }
        self.propose(now, State { constants: to, ..self.record.state.clone() });
        Ok(())
    }

    /// Rule 6: transfers the leadership to the ready voter with this id; with [`NOBODY`], to the best one.
    ///
    /// # Errors
    /// A [`ChangeError`]; nothing has changed.
    pub fn transfer(&mut self, now: &Now, to: u64) -> Result<(), ChangeError> {
        self.check_may_propose()?;
        let voters = &self.record.state.configuration.old;
        if !voters.iter().any(|it| it.id != self.record.node && (to == NOBODY || it.id == to)) {
            return Err(ChangeError::NoVoter);
        }
        let to = if to == NOBODY { self.best_of(now.mono, voters) } else { to };
        if to == self.record.node || !contains(voters, to) || !self.is_ready(now.mono, to) {
            return Err(ChangeError::NotReady);
        }
        (self.leadership.successor, self.leadership.dismisses_voters) = (to, false);
        self.beat(now);
        Ok(())
    }

    /// A heartbeat for any member. Its answer makes the member a guest.
    pub fn invitation(&mut self, now: &Now) -> Option<Message> {
        self.is_settled().then(|| {
            let body = self.heartbeat(now, &Peer::new(Voter::NONE, now.mono));
            self.message(body)
        })
    }

    /// Drops the guests that are not ready, or all of them. One that waits for its dismissal asks again.
    pub fn drop_guests(&mut self, now: Instant, keeps_ready: bool) {
        let State { configuration, version, .. } = &self.record.state;
        self.peers.retain(|it| {
            configuration.contains(it.voter.id) || keeps_ready && it.is_ready(now, *version)
        });
    }

    /// Rule 8: sets whether the voters that stop may exit.
    pub(super) fn dismiss_voters(&mut self, dismisses: bool) {
        if dismisses && !self.leadership.dismisses_voters {
            self.peers.iter_mut().for_each(|it| it.is_due |= it.report.mood == Mood::Stops);
        }
        self.leadership.dismisses_voters = dismisses;
    }

    /// Whether something has happened since the last call that may change the choice of voters.
    pub(super) fn take_news(&mut self) -> bool {
        core::mem::take(&mut self.leadership.has_news)
    }

    /// The other voter that has the newest version and is most fit to lead; [`NOBODY`] if there is none.
    pub(super) fn best_of(&self, now: Instant, voters: &Voters) -> u64 {
        let version = self.record.state.version;
        let others = self.peers.iter().filter(|it| {
            it.voter.id != self.record.node && contains(voters, it.voter.id) && it.stored == version
        });
        let rank =
            |it: &&Peer| (it.is_ready(now, version), now < it.quick_until, it.report.standing);
        others.max_by_key(rank).map_or(NOBODY, |it| it.voter.id)
    }

    fn lead(&mut self, now: &Now) {
        let Leadership { proposed_at, lease, released_at, committed, .. } = self.leadership;
        let constants = self.constants();
        // A new leader, or one with new voters, may not have had a lease yet.
        if now.mono > lease.mono.max(proposed_at) + constants.lease()
            || committed != self.record.state.version && now.mono > proposed_at + COMMIT_TIMEOUT
            || released_at != Instant::ZERO && now.mono > released_at + constants.patience()
        {
            self.step_down(now);
        } else if now.mono >= self.timer {
            self.beat(now);
        } else {
            self.tally(now);
        }
    }

    /// Sends a heartbeat to all peers.
    fn beat(&mut self, now: &Now) {
        self.timer = now.mono + self.constants().heartbeat();
        if self.is_transferring() && self.leadership.released_at == Instant::ZERO {
            let usable = self.usable(now);
            if self.told.lasts(&usable) && self.follows(Rule::AwaitTold) {
                self.timer = self.timer.min(self.told.end(&usable));
            } else {
                self.leadership.released_at = now.mono;
            }
        }
        self.peers.iter_mut().for_each(|it| it.is_due = true);
        self.ask_for_promise(now);
        self.tally(now);
    }

    /// The promise for a heartbeat that leaves now. The leader makes and acknowledges it like any voter.
    fn ask_for_promise(&mut self, now: &Now) -> Beat {
        let constants = self.constants();
        let told = if self.follows(Rule::AskForTold) { self.told } else { Promise::NONE };
        let told_ms = constants.stretched(told.until.since(now.mono)).as_millis() as u32 + 1;
        let span_ms = told_ms.min(constants.promise_ms).max(constants.lease_ms);
        let end = |it: TimeWindow| later(it.earliest_ns(), constants.lease()).max(told.true_ns);
        let beat = Beat {
            round: self.leadership.round,
            sent_ms: now.mono.since(self.leadership.elected_at).as_millis(),
            span_ms,
            true_ns: self.usable(now).window.map_or(NO_TRUE_TIME, end),
        };
        if !self.follows(Rule::OwnPromise) || self.make_promise(now, &beat) {
            self.note_beat(now.mono, self.record.node, &beat);
        }
        beat
    }

    /// Whether this peer may get a request now. A guest that gets no state must not lag: it could still learn an outdated
    /// `P`, and a restart would then cut its promise short.
    fn may_ask(&self, peer: &Peer) -> bool {
        let State { version, configuration, .. } = &self.record.state;
        let committed = self.leadership.committed;
        configuration.contains(peer.voter.id)
            || committed == *version
            || self.has_committed() && peer.stored >= committed
            || !self.follows(Rule::PromiseWithState)
    }

    fn heartbeat(&mut self, now: &Now, to: &Peer) -> Body {
        let beat = self.ask_for_promise(now);
        let (state, leadership) = (&self.record.state, &self.leadership);
        let has_vote = state.configuration.contains(to.voter.id);
        let is_committed = leadership.committed == state.version;
        // Rule 5: a removed voter may still be needed for the version that removes it.
        let may_know = has_vote || is_committed || !self.follows(Rule::CommittedForGuests);
        let may_go = if has_vote {
            leadership.dismisses_voters && to.report.mood == Mood::Stops
        } else {
            is_committed
        };
        Body::Append(Append {
            beat,
            has_committed: self.has_committed(),
            leads: self.lease(now).is_ok(),
            elects: to.voter.id == leadership.successor && leadership.released_at != Instant::ZERO,
            dismisses: if may_go { to.report.mood } else { Mood::Stays },
            state: (to.stored != state.version && may_know).then(|| state.clone()),
        })
    }

    fn handle_ack(&mut self, now: &Now, from: Voter, term: Term, ack: &Ack) {
        if self.role != Role::Leader {
            return;
        }
        if term > self.record.term {
            return self.enter(now, term);
        }
        let is_current = term == self.record.term || !self.follows(Rule::MatchTerm);
        if self.peer(from.id).is_none() && self.peers.len() < self.voter_count() + GUESTS {
            let is_due = ack.beat.is_none() || ack.report.mood != Mood::Stays;
            let _ = self.peers.push(Peer { is_due, ..Peer::new(from, now.mono) });
        }
        let version = self.record.state.version;
        let Some(peer) = self.peer_mut(from.id) else { return };
        let before = (peer.report, peer.is_ready(now.mono, version));
        // The version on a disk only rises, and the report is a hint. So both count in any term.
        (peer.answered_at, peer.stored) = (now.mono, peer.stored.max(ack.stored));
        peer.report = ack.report;
        peer.is_due |= ack.report.mood != before.0.mood;
        if let Some(beat) = ack.beat.filter(|_| is_current) {
            self.note_beat(now.mono, from.id, &beat);
        }
        self.leadership.has_news |= before != (ack.report, self.is_ready(now.mono, from.id));
        self.tally(now);
    }

    /// Notes that a peer has accepted the promise of this heartbeat.
    fn note_beat(&mut self, now: Instant, id: u64, beat: &Beat) {
        let Leadership { elected_at, round, .. } = self.leadership;
        if beat.sent_ms > now.since(elected_at).as_millis() || beat.round > round {
            return;
        }
        let constants = *self.constants();
        let sent = elected_at + Duration::from_millis(beat.sent_ms);
        let span = if self.follows(Rule::AllowForDrift) {
            constants.shortened(beat.span())
        } else {
            beat.span()
        };
        let Some(peer) = self.peer_mut(id) else { return };
        if sent + span >= peer.lease.mono {
            peer.lease = LeaseEnd { true_ns: beat.true_ns, mono: sent + span };
        }
        peer.round = peer.round.max(beat.round);
        if now.since(sent).times(3) <= constants.lease() {
            (peer.round_trip, peer.quick_until) = (now.since(sent), now + constants.patience());
        }
    }

    /// Finds the lease and the commit from what the peers have acknowledged, and goes on with a change of voters.
    fn tally(&mut self, now: &Now) {
        let (version, stored, report) =
            (self.record.state.version, self.stored_version(), self.report);
        let me = self.me();
        if let Some(own) = self.peer_mut(me.id) {
            (own.voter, own.stored, own.report, own.answered_at) = (me, stored, report, now.mono);
        }
        for peer in self.peers.iter_mut().filter(|it| it.is_ready(now.mono, version)) {
            peer.ready_at = now.mono;
        }
        let ends = self.peers.iter().map(|it| it.lease);
        let ends = ends.filter(|end| self.has_quorum(&|it| it.lease.mono >= end.mono));
        let mut lease = ends.max_by_key(|end| end.mono).unwrap_or(LeaseEnd::NONE);
        // A later heartbeat asks for less true time if its window is wider.
        if self.follows(Rule::LeastTrueTime) {
            let promised = self.peers.iter().filter(|it| it.lease.mono >= lease.mono);
            lease.true_ns = promised.map(|it| it.lease.true_ns).fold(lease.true_ns, i64::min);
        }
        self.leadership.lease = lease;

        if self.leadership.committed == version || !self.has_quorum(&|it| it.stored == version) {
            return;
        }
        (self.leadership.committed, self.leadership.has_news) = (version, true);
        self.has_seen_commit = true;
        let new = self.record.state.configuration.new.clone();
        if contains(&new, me.id) {
            let configuration = Configuration::of(new);
            return self.propose(now, State { configuration, ..self.record.state.clone() });
        }
        // Rule 5: a leader that is not among the new voters leaves the last step to one of them.
        if !new.is_empty() {
            self.leadership.successor = self.best_of(now.mono, &new);
        }
        self.beat(now);
    }

    fn check_may_propose(&self) -> Result<(), ChangeError> {
        if self.role != Role::Leader || self.is_transferring() {
            return Err(ChangeError::NotLeader);
        }
        let is_busy = self.leadership.committed != self.record.state.version;
        if is_busy && self.follows(Rule::ProposeOne) { Err(ChangeError::Busy) } else { Ok(()) }
    }

    fn propose(&mut self, now: &Now, state: State) {
        let version = self.record.state.version.next_in(self.record.term);
        self.record.state = State { version, ..state };
        self.note_change();
        (self.leadership.proposed_at, self.leadership.dismisses_voters) = (now.mono, false);
        self.meet_voters(now.mono);
        self.beat(now);
    }

    fn has_committed(&self) -> bool {
        self.leadership.committed.term == self.record.term
    }

    const fn is_transferring(&self) -> bool {
        self.leadership.successor != NOBODY
    }
}

/// Rules 8 to 12 need a node to begin a council, to leave one, and to end.
impl Kernel {
    /// Rule 10: leaves the council, and takes a new id: with the old one, this node might still have a vote there.
    pub fn forget(&mut self, now: &Now, id: u64) {
        let state = State { constants: *self.constants(), ..State::EMPTY };
        let term = self.record.term_above();
        self.record = Record { node: id, state, ..Record::EMPTY };
        self.replies.clear();
        (self.disk.version, self.has_seen_commit) = (Version::ZERO, false);
        self.enter(now, term);
    }

    /// Joins a council with this committed state. This node must have none.
    pub fn join(&mut self, now: &Now, council: CouncilId, state: &State) {
        debug_assert!(!self.record.council.is_some());
        self.record.council = council;
        self.learn(now, state);
    }

    /// Makes this node the only voter of a new council, which has greater tokens than `above` and the wall clock. With
    /// `waits`, its first election waits for `P`. This node must have no council.
    pub fn found(
        &mut self,
        now: &Now,
        council: CouncilId,
        above: Term,
        constants: Constants,
        waits: bool,
    ) {
        let term =
            self.record.term.at_least(above).at_least(self.clock_term).max(Term::ZERO.next());
        let configuration = Configuration::of([self.me()].into());
        self.turn_at = Instant::ZERO;
        self.join(
            now,
            council,
            &State { version: Version { term, seq: 0 }, configuration, constants },
        );
        if waits {
            self.assume_promise(now);
        }
    }

    /// This node leads no more, and starts no election. It still votes.
    pub(crate) fn retire(&mut self, now: &Now) {
        self.is_retired = true;
        self.step_down(now);
    }

    /// Has the record stored again, which shows whether the disk works.
    pub(super) fn note_change(&mut self) {
        self.disk.change += 1;
        self.disk.is_behind = true;
        self.disk.promise_ms = self.disk.promise_ms.min(self.constants().promise_ms);
    }

    fn note_stored(&mut self) {
        let State { version, constants, .. } = self.record.state;
        self.disk =
            Disk { is_behind: false, version, promise_ms: constants.promise_ms, ..self.disk };
    }

    fn stored_version(&self) -> Version {
        if self.follows(Rule::StoreVersion) { self.disk.version } else { self.record.state.version }
    }

    /// Makes each voter a peer. Guests give way.
    fn meet_voters(&mut self, now: Instant) {
        let configuration = &self.record.state.configuration;
        for voter in configuration.voters() {
            if self.peers.iter().all(|it| it.voter.id != voter.id) {
                if self.peers.is_full() {
                    self.peers.retain(|it| configuration.contains(it.voter.id));
                }
                let _ = self.peers.push(Peer::new(*voter, now));
            }
        }
    }

    fn voter_count(&self) -> usize {
        self.record.state.configuration.voters().count()
    }

    fn peer_mut(&mut self, id: u64) -> Option<&mut Peer> {
        self.peers.iter_mut().find(|it| it.voter.id == id)
    }

    fn message(&self, body: Body) -> Message {
        Message {
            council: self.record.council,
            from: self.record.node,
            term: self.record.term,
            body,
        }
    }

    fn usable(&self, now: &Now) -> Now {
        usable(now, self.constants())
    }

    /// Panics if the state contradicts itself.
    pub fn check_invariants(&self) {
        let Record { term, voted_for, node, state, .. } = &self.record;
        assert!(state.version.term <= *term && self.disk.version <= state.version);
        assert!(state.configuration.voters().all(|it| self.peer(it.id).is_some()));
        assert!(self.candidate.id == NOBODY || self.candidate.id == *voted_for);
        assert!(!self.leadership.dismisses_voters || self.is_settled());
        if self.role == Role::Follower {
            assert!(self.leadership == Leadership::NONE);
        } else {
            assert!(self.record.has_vote() && (voted_for == node || !self.follows(Rule::VoteOnce)));
        }
        if self.role == Role::Leader {
            assert!(state.version.term == *term && self.leadership.committed <= state.version);
        }
    }
}

/// The clocks, without a window of true time that is wider than half a lease, or begins before 1970.
fn usable(now: &Now, constants: &Constants) -> Now {
    let is_usable = |it: &TimeWindow| {
        it.width_ns() <= constants.widest_window_ns() && it.earliest_ns() > NO_TRUE_TIME
    };
    Now { mono: now.mono, window: now.window.filter(is_usable) }
}
