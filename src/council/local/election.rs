//! What a node stores for elections, such as the last leader, the election timeout, and the pre-votes for this node.

use heapless::Vec;

use super::OwnVote;
use crate::council::configuration::Voter;
use crate::council::promise::Promise;
use crate::council::term::Term;
use crate::limits::COUNCIL_PEERS;
use crate::rng::Rng;
use crate::time::{Duration, Instant};

/// The leader that last sent a message to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct LastLeader {
    pub(crate) voter: Voter,
    pub(crate) term: Term,
    pub(crate) heard_at: Instant,
    /// When this node first heard the leader in this term.
    pub(crate) since: Instant,
}

/// The state of a node in elections. The votes for this node are stored elsewhere, in `Peer::has_voted`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Election {
    last_leader: Option<LastLeader>,
    /// The last leader takes too long for its first commit, so its heartbeats do not keep this node from elections.
    doubts_leader: bool,
    /// The last heartbeat has shown that its sender has no lease yet.
    pub(crate) is_leader_waiting: bool,
    /// The end of the election timeout. The node then asks for pre-votes. Each message of a leader restarts the
    /// timeout.
    timeout_at: Instant,
    /// The election timeout does not end before this instant. So the node leaves an election to others, or a restarted
    /// founder has time to join another council.
    earliest_at: Instant,
    /// When the node repeats its request for votes or pre-votes. Voters that have agreed do not get it again.
    resend_at: Instant,
    /// When the node began to ask for pre-votes. Further rounds without an election in between do not change this.
    asking_since: Instant,
    /// When the node last voted for another one; `None` if it has not since its start.
    voted_at: Option<Instant>,
    pub(crate) own_vote: OwnVote,
    /// Too few voters have answered the last requests for pre-votes. Only a node beside a voter of the first release
    /// notes this.
    pub(crate) lacks_quorum: bool,
    /// The ids of the voters that have granted the pre-vote.
    pre_votes: Vec<u64, COUNCIL_PEERS>,
    /// When the node became a candidate in its present term. `None` if it did not, or if that election is over. With
    /// `None`, votes of this term do not count.
    candidate_since: Option<Instant>,
    /// The previous leader asked the node to start this election.
    is_transfer: bool,
    /// Voters that voted for this node may have made promises to other leaders. The node may not lead before
    /// the last of these promises has ended.
    earlier_leases: Promise,
    /// When a voter last refused a pre-vote although this node had heard no leader for a whole lease. Such a voter
    /// seems to hear a leader that this node cannot hear. [`Instant::ZERO`] = never.
    refused_at: Instant,
    rng: Rng,
}

impl Election {
    pub(crate) const EMPTY: Self = Self {
        last_leader: None,
        doubts_leader: false,
        is_leader_waiting: false,
        timeout_at: Instant::ZERO,
        earliest_at: Instant::ZERO,
        resend_at: Instant::ZERO,
        asking_since: Instant::ZERO,
        voted_at: None,
        own_vote: OwnVote::NONE,
        lacks_quorum: false,
        pre_votes: Vec::new(),
        candidate_since: None,
        is_transfer: false,
        earlier_leases: Promise::NONE,
        refused_at: Instant::ZERO,
        rng: Rng::new(0),
    };

    pub(crate) fn new(seed: u64) -> Self {
        Self { timeout_at: Instant::FAR_FUTURE, rng: Rng::new(seed), ..Self::EMPTY }
    }

    pub(crate) const fn last_leader(&self) -> Option<LastLeader> {
        self.last_leader
    }

    pub(crate) const fn follow(&mut self, leader: LastLeader, is_in_doubt: bool) {
        self.last_leader = Some(leader);
        self.doubts_leader = is_in_doubt;
        self.lacks_quorum = false;
    }

    pub(crate) const fn doubts_leader(&self) -> bool {
        self.doubts_leader
    }

    pub(crate) const fn timeout_at(&self) -> Instant {
        self.timeout_at
    }

    /// [`Instant::FAR_FUTURE`] = never.
    pub(crate) const fn set_timeout(&mut self, at: Instant) {
        self.timeout_at = at;
    }

    pub(crate) const fn earliest_at(&self) -> Instant {
        self.earliest_at
    }

    pub(crate) const fn set_earliest(&mut self, at: Instant) {
        self.earliest_at = at;
    }

    /// Like [`set_earliest`](Self::set_earliest), but keeps a later instant.
    pub(crate) fn delay_until(&mut self, at: Instant) {
        self.earliest_at = self.earliest_at.max(at);
    }

    /// Returns a random timeout between `shortest` and twice `shortest`. So two nodes seldom become candidates at
    /// the same time.
    pub(crate) fn random_timeout(&mut self, shortest: Duration) -> Duration {
        let random_us = self.rng.below(shortest.as_micros() as u32);
        shortest + Duration::from_micros(u64::from(random_us))
    }

    pub(crate) const fn resend_at(&self) -> Instant {
        self.resend_at
    }

    pub(crate) const fn set_resend(&mut self, at: Instant) {
        self.resend_at = at;
    }

    pub(crate) const fn asking_since(&self) -> Instant {
        self.asking_since
    }

    pub(crate) const fn begin_asking(&mut self, now: Instant) {
        self.asking_since = now;
    }

    pub(crate) const fn voted_at(&self) -> Option<Instant> {
        self.voted_at
    }

    pub(crate) const fn note_vote(&mut self, now: Instant) {
        self.voted_at = Some(now);
    }

    pub(crate) fn clear_pre_votes(&mut self) {
        self.pre_votes.clear();
    }

    pub(crate) fn add_pre_vote(&mut self, id: u64) {
        if !self.has_pre_vote(id) {
            // There is room: only pre-votes of peers are added, and a node has at most `COUNCIL_PEERS` peers.
            let _ = self.pre_votes.push(id);
        }
    }

    pub(crate) fn has_pre_vote(&self, id: u64) -> bool {
        self.pre_votes.contains(&id)
    }

    /// Notes that the node is a candidate from `now` on, in a new term.
    pub(crate) const fn start(&mut self, now: Instant) {
        self.last_leader = None;
        self.candidate_since = Some(now);
        self.own_vote = OwnVote::cast(now);
        self.is_transfer = false;
        self.earlier_leases = Promise::NONE;
    }

    pub(crate) const fn forget_leader(&mut self) {
        self.last_leader = None;
    }

    pub(crate) const fn mark_transfer(&mut self) {
        self.is_transfer = true;
    }

    pub(crate) const fn is_transfer(&self) -> bool {
        self.is_transfer
    }

    pub(crate) const fn candidate_since(&self) -> Option<Instant> {
        self.candidate_since
    }

    pub(crate) const fn win(&mut self) {
        self.last_leader = None;
        self.candidate_since = None;
        self.own_vote = OwnVote::NONE;
        self.timeout_at = Instant::FAR_FUTURE;
    }

    /// From now on, votes of this term cannot elect the node.
    pub(crate) const fn give_up(&mut self) {
        self.candidate_since = None;
    }

    pub(crate) const fn earlier_leases(&self) -> Promise {
        self.earlier_leases
    }

    pub(crate) fn add_earlier_leases(&mut self, promise: Promise) {
        self.earlier_leases = self.earlier_leases.max(promise);
    }

    /// Rule 9 of `docs/council.md`: no promise lasts longer than `longest`.
    pub(crate) fn limit_earlier_leases(&mut self, longest: Promise) {
        self.earlier_leases = self.earlier_leases.min(longest);
    }

    pub(crate) const fn note_refusal(&mut self, now: Instant) {
        self.refused_at = now;
    }

    pub(crate) const fn refused_at(&self) -> Instant {
        self.refused_at
    }
}
