//! Elects a leader with the terms, votes and commits of Raft. There is no log: the voters agree on one small replicated
//! state. The leader holds a lease.
//!
//! `docs/council.md` specifies the protocol. Comments in this module use the numbers of its rules.
//! `docs/council-safety.md` argues why there are never two leaders. Raft: Ongaro, "Consensus: Bridging Theory and
//! Practice" (2014). Replicated state without a log: Schultz, Dardik, Tripakis, "Design and Analysis of a Logless
//! Dynamic Reconfiguration Protocol" (arXiv 2102.11960).
//!
//! A [`Council`] has no socket, disk or clock. A driver hands in messages and time (`handle_*`), and takes out
//! messages, records for the disk and deadlines (`poll_*`).
//!
//! Where to read on:
//!
//! - `election`: how a leader is elected; `replication`: how the leader sends the replicated state to the voters
//! - `slow_disk`: how voters elect with slow disks; `first_release`, `old_election`, `old_race`: how they elect beside
//!   voters of the first release
//! - `leader`: heartbeats, and how long a leadership lasts; `claim`: whether the node leads right now
//! - `answers`: how a leader carries out requests; `reconfigure`: how voters and constants change
//! - `transfer`: how a leader transfers its leadership; `transfer_check`: what it checks before that
//! - `confirm`: how a leader confirms that it still leads
//! - `choice`: which members the leader makes voters
//! - `founding`, `recovery`, `ended`, `membership`: how a council begins and ends, and how a node joins one
//! - `inquiry`: how voters that were away find out whether their council still counts; `doubt`: how a voter
//!   checks the news that it has ended
//! - `local`: the parts of a [`Council`]

pub mod codec;
pub mod configuration;
pub mod message;
mod pace;
mod past;
mod predecessor;
pub mod promise;
pub mod replicated;
pub mod term;

mod announcement;
mod choice;
mod lease;
mod local;
mod record;
mod relation;
mod remarks;
mod removal;
mod request;
mod rules;

mod answers;
mod change_timeouts;
mod claim;
mod confirm;
mod constant_changes;
mod doubt;
mod election;
mod ended;
mod first_release;
mod founding;
mod identity;
mod inquiry;
mod known_constants;
mod late_mark;
mod leader;
mod mark;
mod membership;
mod merging;
mod of_council;
mod old_election;
mod old_race;
mod optional_change;
mod own_work;
mod reached;
mod reconfigure;
mod recovery;
mod replication;
mod reply;
mod slewed_clocks;
mod slow_disk;
mod snapshot;
mod told_claim;
mod trace;
mod transfer;
mod transfer_check;
mod voter_limits;
mod voting;
mod wide_window;

#[cfg(test)]
mod tests;

pub use announcement::Announcement;
pub(crate) use answers::{Answers, DISK_CHECK_TIME, DueAnswer, SentRequest, VersionedAnswer, Work};
pub(crate) use change_timeouts::{DISK_STALL, LONG_DISK_STALL};
pub(crate) use choice::{Eligible, PossibleVoter, ShowMembers, choose_voters, voter_target};
pub use configuration::{Configuration, Voter, Voters};
pub(crate) use configuration::{are_most, majority_of};
pub use doubt::{AwaitedLeader, ClaimCheck, ClaimStep};
pub(crate) use doubt::{Rumour, TELLING_TIME};
pub use ended::{EndedCouncil, ToldEnd};
pub(crate) use ended::{
    OF_CLAIMANT, cluster_of_claimant, has_origin_of_claim, is_of_other_claimant, suggests_claim,
};
pub use inquiry::{Inquiry, Reading};
pub use known_constants::{AnnouncedPromise, KnownConstants};
pub use late_mark::LONGEST_WATCH_GAP;
pub(crate) use leader::LONGEST_WRITE;
pub use lease::{LeaseEnd, Now, Round};
pub use local::PeerStatus;
pub(crate) use local::{Gossip, NEWS_TIME, Rest};
pub use mark::ClaimMark;
pub(crate) use mark::{MarkOutcome, unmarked};
pub use message::{Ack, Append, Body, Message};
pub(crate) use pace::Pace;
pub use past::{Exit, FORMER_COUNCILS, FormerCouncil, Past};
pub use promise::{Promise, Promises, RemainingPromise, Report};
pub use record::Record;
pub use relation::{LostCouncil, Relation, is_recovered, relation};
pub use remarks::{AnnouncedLeader, Remarks};
pub use replicated::{Constants, PROMISE_MS_MAX, Release, State};
pub use request::{Answered, ChangeError, Changes, LeaderRequest, Outcome};
pub use rules::{Rule, Rules};
pub use slewed_clocks::Releases;
pub use term::{NOBODY, Term, Version};
pub(crate) use told_claim::ToldClaim;
pub(crate) use trace::Trace;
pub use voter_limits::VoterLimits;

use crate::time::{Duration, Instant};
use configuration::{is_majority, majority_value};
use doubt::Doubt;
use first_release::LeaderlessTerms;
use local::{
    Attendance, DurableRecord, Election, FailedLearners, KeptPromises, Leadership, OpenInquiry,
    Participation, Peers, Removal, Replies, SlowMembers, VoterChange,
};
use of_council::OfCouncil;
use old_race::OldRace;
use recovery::OtherPromise;
use slewed_clocks::{LongPromise, MissedVersions};

/// The role of a node, as in Raft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Role {
    /// Follows a leader, or waits for one. A node without a vote is a follower, too.
    #[default]
    Follower,
    /// Asks the voters whether they would elect it.
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Was elected. [`Council::claim`] tells whether it may lead right now.
    Leader,
}

/// Why a node does not claim to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoClaim {
    /// It is not elected.
    NotElected,
    /// It has released its leadership, or [rests](Council::rests).
    Released,
    /// The first version of its term is not committed yet.
    NotCommitted,
    /// The leases of earlier leaders may not be over yet, or it may still find out that the council has ended, or was
    /// recovered by force.
    Waiting,
    /// It has no valid lease, because no quorum has acknowledged its latest heartbeats.
    NotAcknowledged,
    /// It may lead only with a bounded clock ([`Settings::require_clock`]), and has no usable one.
    NoClock,
}

/// How a node takes part in the council.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Settings {
    /// This node's id and address.
    pub me: Voter,
    /// If this is true, the node neither votes nor leads without a usable bounded clock.
    pub require_clock: bool,
    /// The rules that this node follows. Only tests leave some out.
    pub rules: Rules,
}

/// Why a message was refused. A refused message changes nothing. The only exception is a heartbeat of another council:
/// from it, this node [learns of that council](Council::handle_announced_council).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// It is for another node. Or its sender uses the id of this node, or the id of a voter that has another address.
    NotForMe,
    /// It is from another council.
    OtherCluster,
    /// Its sender founds a council with another list of founders.
    OtherFounders,
    /// No node that follows the protocol sends such a message.
    Impossible,
}

/// One node's part in the council. Equal values react to the same input in the same way.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Council {
    settings: Settings,
    role: Role,
    record: DurableRecord,
    /// The last version that is known to be committed.
    committed: Version,
    promises: KeptPromises,
    election: Election,
    leadership: Leadership,
    change: VoterChange,
    failed_learners: FailedLearners,
    slow_members: SlowMembers,
    known_constants: OfCouncil<KnownConstants>,
    announced_promise: OfCouncil<AnnouncedPromise>,
    /// The latest term that members have announced.
    reached: OfCouncil<Term>,
    /// The generation in the record at the start, if the node has stored no reached term.
    unconfirmed_generation: OfCouncil<u16>,
    /// Until when this leader remembers that a learner has been slow.
    expects_slow_learners_until: Instant,
    /// When this leader last proposed a joint configuration.
    joint_since: Instant,
    /// See [`set_has_other_successor`](Self::set_has_other_successor).
    has_other_successor: bool,
    peers: Peers,
    replies: Replies,
    participation: Participation,
    attendance: Attendance,
    inquiry: OpenInquiry,
    removal: Removal,
    doubt: Doubt,
    leaderless_terms: LeaderlessTerms,
    old_race: OldRace,
    long_promise: LongPromise,
    missed: MissedVersions,
    /// Until when a lease of a voter of the first release may last; zero = it is over.
    old_voter_counts_until: Instant,
    /// The last leader that may have run the first release. It may have been upgraded since.
    slewed_leader: u64,
    /// This node has begun to found a council alone, and has not restarted since.
    founds_alone: bool,
    /// The term of the last version before a forced recovery. `None` after the next commit, and after a restart.
    recovers_from: Option<Term>,
    /// The longest promise in related councils: see [`OtherPromise`].
    other_promise: OtherPromise,
    /// See [`set_least_term`](Council::set_least_term).
    least_term: Term,
    /// See [`note_announced_version`](Council::note_announced_version).
    greatest_announced: Term,
    restore: snapshot::Restore,
}

impl Council {
    /// A node that has not started. It refuses all messages. All bytes of this value are zero.
    pub const EMPTY: Self = Self {
        settings: Settings { me: Voter::NONE, require_clock: false, rules: Rules::ALL },
        role: Role::Follower,
        record: DurableRecord::EMPTY,
        committed: Version::ZERO,
        promises: KeptPromises::NONE,
        election: Election::EMPTY,
        leadership: Leadership::NONE,
        change: VoterChange::NONE,
        failed_learners: FailedLearners::NONE,
        slow_members: SlowMembers::NONE,
        known_constants: OfCouncil::new(0, KnownConstants::NONE),
        unconfirmed_generation: OfCouncil::new(0, 0),
        reached: OfCouncil::new(0, Term::ZERO),
        announced_promise: OfCouncil::new(0, AnnouncedPromise::NONE),
        expects_slow_learners_until: Instant::ZERO,
        joint_since: Instant::ZERO,
        has_other_successor: false,
        peers: Peers::NONE,
        replies: Replies::NONE,
        participation: Participation::FULL,
        attendance: Attendance::NONE,
        inquiry: OpenInquiry::NONE,
        removal: Removal::NONE,
        doubt: Doubt::NONE,
        leaderless_terms: LeaderlessTerms::NONE,
        old_race: OldRace::NONE,
        long_promise: LongPromise::NONE,
        missed: MissedVersions::NONE,
        old_voter_counts_until: Instant::ZERO,
        slewed_leader: NOBODY,
        founds_alone: false,
        recovers_from: None,
        other_promise: OtherPromise::NONE,
        least_term: Term::ZERO,
        greatest_announced: Term::ZERO,
        restore: snapshot::Restore::NONE,
    };

    /// A node that has never been in a council.
    #[must_use]
    pub fn new(settings: Settings, seed: u64, now: &Now) -> Self {
        let state = State { constants: Constants::DEFAULT, ..State::EMPTY };
        let record = Record { node: settings.me.id, state, ..Record::EMPTY };
        let mut council = Self::with(settings, record, seed);
        council.restart_election_timeout(now);
        council
    }

    /// A node that was in a council before it stopped. It assumes the longest promise that it can have made (rule 9).
    #[must_use]
    pub fn restore(settings: Settings, record: Record, seed: u64, now: &Now) -> Self {
        // The record does not name the leader that proposed its version, so this node may have been that leader.
        let voters = &record.state.configuration;
        let may_have_removed_itself = !voters.is_empty() && !voters.contains(settings.me.id);
        let promise = (!voters.is_empty()).then(|| record.state.constants.promise());
        let mut council = Self::with(settings, record, seed);
        council.participation.has_removed_itself = may_have_removed_itself;
        council.participation.awaits_lease_until =
            promise.map_or(Instant::ZERO, |it| now.mono + it.times(2));
        council.attendance = Attendance::after_restart(now.mono);
        council.restore_recovery();
        council.assume_longest_promise(now);
        council.promises.note_restart();
        council.update_peers();
        council.restart_election_timeout(now);
        council
    }

    fn with(settings: Settings, record: Record, seed: u64) -> Self {
        let (record, election) = (DurableRecord::new(record), Election::new(seed));
        Self { settings, record, election, ..Self::EMPTY }
    }

    /// Handles a message from another node.
    ///
    /// # Errors
    /// [`Refused`] tells why the message was refused.
    pub fn handle_message(&mut self, now: &Now, message: &Message) -> Result<(), Refused> {
        self.handle_message_with(now, message, VoterLimits::NONE)
    }

    /// Like [`handle_message`](Self::handle_message), with the `limits` in the same datagram.
    pub(crate) fn handle_message_with(
        &mut self,
        now: &Now,
        message: &Message,
        limits: VoterLimits,
    ) -> Result<(), Refused> {
        self.limit_promises(now);
        self.update_inquiry(now);
        let me = self.settings.me.id;
        if me == NOBODY
            || message.to.id != me
            || message.from.id == me
            || self.is_voter_elsewhere(&message.from) && self.follows(Rule::VoterAtItsAddress)
        {
            return Err(Refused::NotForMe);
        }
        if message.cluster == 0 || message.from.id == NOBODY {
            return Err(Refused::Impossible);
        }
        self.check_cluster(now, message)?;
        if self.is_impossible_append(message) {
            return Err(Refused::Impossible);
        }
        self.peers.note_elsewhere(message.from.id, false);
        if matches!(message.body, Body::Append(_) | Body::Ack(_)) {
            // Voters of the first release take part in no inquiry.
            self.note_touch(now.mono, message.from.id);
        }
        self.receive_limits(now, message, limits);
        match &message.body {
            Body::PreVote { id } | Body::Vote { id, transfer: false }
                if self.ends_old_race(now, message, *id) => {}
            Body::PreVote { id } => self.receive_pre_vote_request(now, message, *id),
            Body::PreVoted { granted, id } => self.receive_pre_vote(now, message, *granted, *id),
            Body::Vote { id, transfer } => self.receive_vote_request(now, message, *id, *transfer),
            Body::Voted { report } => self.receive_vote(now, message, report.as_ref()),
            Body::Append(append) => self.receive_append(now, message, append),
            Body::Ack(ack) => self.receive_ack(now, message, ack),
        }
        Ok(())
    }

    fn check_cluster(&mut self, now: &Now, message: &Message) -> Result<(), Refused> {
        let is_append = matches!(message.body, Body::Append(_));
        let relation = if is_append {
            self.handle_announced_council(now, message.cluster, message.term)
        } else {
            self.relation_to(message.cluster, message.term)
        };
        // A heartbeat of a successor is accepted, because this node has just switched to that council.
        if relation != Relation::Same && !(is_append && relation == Relation::Successor) {
            return Err(Refused::OtherCluster);
        }
        match message.body {
            Body::PreVote { id } | Body::Vote { id, .. }
                if self.is_founding() && self.has_other_founders(id) =>
            {
                Err(Refused::OtherFounders)
            }
            _ => Ok(()),
        }
    }

    /// Does what is due. It is harmless to call this early, late or twice.
    pub fn handle_timeout(&mut self, now: &Now) {
        self.limit_promises(now);
        self.update_inquiry(now);
        if self.role == Role::Leader {
            self.rise_after_removal(now);
        }
        match self.role {
            Role::Leader => self.handle_leader_timeout(now),
            _ if now.mono >= self.election.timeout_at() => self.start_pre_vote(now),
            _ => {}
        }
        // A node whose disk still writes starts no new round, so its requests may be due, too.
        let is_asking = matches!(self.role, Role::PreCandidate | Role::Candidate);
        if is_asking && now.mono >= self.election.resend_at() {
            self.repeat_vote_requests(now);
        }
    }

    /// The disk has the record that [`poll_persist`](Self::poll_persist) returned with the number `change`.
    pub fn handle_persisted(&mut self, now: &Now, change: u64) {
        self.limit_promises(now);
        self.update_inquiry(now);
        self.record.confirm(change);
        self.attendance.note_write(now.mono);
        self.inquiry.note_advance(now.mono);
        let slow = self.record.state.constants.resend_interval();
        if self.election.own_vote.note_write(now.mono, self.record.is_durable(), slow) {
            self.peers.note_turn(self.record.voted_for);
        }
        if self.is_durable() {
            self.resume_election_timeout(now);
            self.count_votes(now);
            self.advance_commit(now);
        }
    }

    /// The machine slept, or was paused, cloned or restored, so its clocks may be wrong. The node stops leading, and
    /// assumes the longest promise that it can have made.
    pub fn handle_disruption(&mut self, now: &Now) {
        self.abandon_and_step_down(now);
        self.attendance = Attendance::after_disruption(now.mono);
        self.inquiry.close();
        self.assume_longest_promise(now);
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due; `None` = never. Any other call can change this time.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let at = match self.role {
            Role::Leader => self.leader_timeout(),
            Role::PreCandidate | Role::Candidate => {
                self.election.timeout_at().min(self.election.resend_at())
            }
            Role::Follower => self.election.timeout_at(),
        };
        (at != Instant::FAR_FUTURE).then_some(at)
    }

    /// The record to write to the disk, and the number for [`handle_persisted`](Self::handle_persisted);
    /// `None` if the disk already has the newest record.
    #[must_use]
    pub fn poll_persist(&self) -> Option<(u64, &Record)> {
        self.record.poll_persist()
    }

    /// Whether there may be a message to send.
    #[must_use]
    pub fn has_message(&self) -> bool {
        !self.replies.is_empty() || self.peers.are_due()
    }

    /// The next message to send. It carries the promises as they are now, so send it at once.
    #[inline(never)]
    #[must_use]
    pub fn poll_message(&mut self, now: &Now) -> Option<Message> {
        self.next_reply(now).or_else(|| self.next_request(now))
    }

    /// This node's id and address.
    #[must_use]
    pub const fn me(&self) -> Voter {
        self.settings.me
    }

    /// This node's role.
    #[must_use]
    pub const fn role(&self) -> Role {
        self.role
    }

    /// What this node must not forget.
    #[must_use]
    pub const fn record(&self) -> &Record {
        self.record.get()
    }

    /// The last version that is known to be committed.
    #[must_use]
    pub const fn committed(&self) -> Version {
        self.committed
    }

    /// The nodes that this node sends messages to, and what is known of them.
    pub fn peers(&self) -> impl Iterator<Item = PeerStatus> + Clone {
        self.peers.iter().map(local::Peer::status)
    }

    /// Whether the voter `id` has answered this leader within the last `span`. Also true if the leader was elected
    /// within this time, because the voter may not have had time to answer.
    #[must_use]
    pub fn has_answered(&self, now: Instant, id: u64, span: Duration) -> bool {
        let last = self.peers.get(id).map_or(Instant::ZERO, |peer| peer.heard_at);
        now.since(last.max(self.leadership.elected_at())) < span
    }

    /// Whether a voter has just answered this leader, and soon enough to extend the lease.
    pub(crate) fn answers_in_time(&self, now: &Now, id: u64) -> bool {
        self.is_answering(now.mono, id) && self.can_sustain_lease(id, self.unavoidable_width(now))
    }

    /// Whether a voter [answers late](local::Peer::answers_late). If this goes on, the leader replaces that voter (rule
    /// 7, "Distant voters").
    pub(crate) fn answers_late(&self, now: &Now, id: u64) -> bool {
        let (constants, width) = (&self.record.state.constants, self.unavoidable_width(now));
        self.peers.get(id).is_some_and(|peer| peer.answers_late(constants, width))
    }

    /// Always true outside of tests.
    pub(crate) fn follows(&self, rule: Rule) -> bool {
        self.settings.rules.contains(rule)
    }

    #[cfg(test)]
    pub(crate) const fn set_rules(&mut self, rules: Rules) {
        self.settings.rules = rules;
    }

    fn is_durable(&self) -> bool {
        self.record.is_durable() || !self.follows(Rule::DurableFirst)
    }

    /// Rule 3: whether a quorum agrees. The voters are those in this node's newest configuration, committed or not.
    fn has_quorum(&self, agrees: &dyn Fn(u64) -> bool) -> bool {
        let configuration = &self.record.state.configuration;
        if configuration.is_joint() && !self.follows(Rule::BothMajorities) {
            return is_majority(configuration.new_set(), agrees);
        }
        configuration.has_quorum(agrees)
    }

    /// The greatest value that a quorum has reached; `None` without voters. `of` returns the value of a voter. For
    /// example, if three voters have the values 1, 2 and 3, a quorum has reached 2.
    fn quorum_value<T: Ord + Copy>(&self, of: impl Fn(u64) -> T) -> Option<T> {
        let configuration = &self.record.state.configuration;
        if configuration.is_joint() && !self.follows(Rule::BothMajorities) {
            return majority_value(configuration.new_set(), &of);
        }
        configuration.quorum_value(of)
    }

    /// Keeps a peer for each other voter, and for each node that a change of voters adds or removes.
    fn update_peers(&mut self) {
        let configuration = &self.record.state.configuration;
        self.peers.update(self.settings.me.id, configuration, self.change.concerned());
    }

    /// Whether a node has the newest version on its disk.
    pub(crate) fn has_newest(&self, id: u64) -> bool {
        if id == self.settings.me.id {
            return self.is_durable();
        }
        self.peers.get(id).is_some_and(|peer| peer.accepted == self.record.state.id)
    }

    /// Whether a node has answered within the shortest election timeout.
    pub(crate) fn is_answering(&self, now: Instant, id: u64) -> bool {
        let election = self.record.state.constants.election_timeout();
        let has_answered = |peer: &local::Peer| now.since(peer.heard_at) < election;
        id == self.settings.me.id || self.peers.get(id).is_some_and(has_answered)
    }

    fn message(&self, to: Voter, term: Term, body: Body) -> Message {
        Message { cluster: self.record.cluster, from: self.settings.me, to, term, body }
    }
}
