//! Rule 12 of `docs/council.md`: a leader transfers its leadership. The successor need not wait for the lease of the
//! former leader to end, only for its client leases.

use super::election::CANDIDATE_TIME;
use super::local::{Gossip, Transfer};
use super::{
    ChangeError, Constants, Council, Message, NOBODY, Now, Release, RemainingPromise, Role, Rule,
    Voter,
};
use crate::time::{Duration, Instant};

/// A node that leaves may be elected again after its transfer. Then it leads for this long before it tries another
/// voter, so that transfers that fail do not add up to one long time without a leader.
const NEXT_SUCCESSOR_PAUSE: Duration = Duration::from_secs(3);

/// An election is slow if the elected node needs this long for its first lease.
const SLOW_ELECTION: Duration = Duration::from_secs(1);

/// It waits this long before it tries a voter a second time, because the others may still be storing its first version.
const SAME_SUCCESSOR_PAUSE: Duration = Duration::from_secs(15);

impl Council {
    /// Transfers the leadership to the voter `to`, or to any ready voter if `to` is [`NOBODY`]. From this call on, this
    /// node does not claim to lead in this term, even if no voter takes over. The successor waits until the [client
    /// leases](Self::grant_client_lease) of this node are over.
    ///
    /// # Errors
    /// A [`ChangeError`]; nothing has changed.
    pub fn transfer(&mut self, now: &Now, to: u64) -> Result<(), ChangeError> {
        let to = self.check_transfer(now, to)?;
        if self.participation.is_leaving && self.follows(Rule::TryOtherSuccessors) {
            self.peers.note_transfer(to);
        }
        // Meanwhile, no voter can be replaced, and a voter that leaves does not wait for two long timeouts.
        let timeout = self.record.state.constants.election_timeout();
        let until = now.mono + timeout.min(Constants::SHORTEST_CHANGE_TIMEOUT);
        self.change = super::VoterChange::NONE;
        self.leadership.start_transfer(Transfer { to, until });
        let keeps_client_lease = self.follows(Rule::WaitForClientLeases);
        let release = Release {
            term: self.record.term,
            holder: self.settings.me.id,
            told: if keeps_client_lease {
                self.with_margin_for_successor(self.remaining_client_lease(now))
            } else {
                RemainingPromise::NONE
            },
        };
        self.propose(now, &|state| state.release = Some(release));
        self.let_successor_go_first(now);
        Ok(())
    }

    /// Like [`transfer`](Self::transfer) to any voter, as the last step of a stop. The successor may be stopping, too. It
    /// must not pass the leadership back, term after term.
    pub(crate) fn make_last_transfer(&mut self, now: &Now) -> Result<(), ChangeError> {
        self.transfer(now, NOBODY)?;
        self.participation.has_made_last_transfer = self.follows(Rule::RefuseReturnedLeadership);
        Ok(())
    }

    /// Returns the successor if a transfer is possible now.
    pub(super) fn check_transfer(&self, now: &Now, to: u64) -> Result<u64, ChangeError> {
        self.check_may_propose(now)?;
        if self.record.state.configuration.is_joint() || self.rises_before_handover() {
            return Err(ChangeError::Busy);
        }
        self.choose_successor(now, to).ok_or(ChangeError::NotReady)
    }

    /// Call this when another node is asked to take over. Its disk may be slow. A voter that leaves could win the
    /// election instead, again and again, and could only pass the leadership on each time.
    pub(super) fn let_successor_go_first(&mut self, now: &Now) {
        if !self.participation.is_leaving {
            return;
        }
        let mut wait = CANDIDATE_TIME;
        if self.peers.iter().map(|peer| u32::from(peer.transfers)).sum::<u32>() > 1 {
            // That was not enough before. The first commit has shown how long the disks take.
            let committed_at = self.leadership.first_commit_at().min(now.mono);
            wait = wait + committed_at.since(self.leadership.elected_at());
        }
        self.election.delay_until(now.mono + wait);
    }

    /// Whether a voter is ready for a [`transfer`](Self::transfer) now.
    pub(crate) fn can_transfer(&self, now: &Now) -> bool {
        self.check_may_propose(now).is_ok() && self.choose_successor(now, NOBODY).is_some()
    }

    /// Like [`transfer`](Self::transfer), for a leader that should not be elected again. With slow disks, the successor
    /// may take over too late, and other voters need an ordinary election. This node leaves them time for it.
    pub(crate) fn give_way(&mut self, now: &Now, to: u64) -> Result<(), ChangeError> {
        self.transfer(now, to)?;
        self.participation.has_given_way = true;
        self.election.set_earliest(now.mono + self.record.state.constants.change_timeout());
        Ok(())
    }

    /// A node that starts with a version in which it has no vote leaves the voters time for an election. It could only
    /// pass the leadership on, which costs another election.
    pub(crate) fn let_voters_go_first(&mut self, now: &Now) {
        if self.has_council() && !self.record.state.configuration.contains(self.settings.me.id) {
            self.election.delay_until(now.mono + self.record.state.constants.change_timeout());
            self.restart_election_timeout(now);
        }
    }

    /// Ends the wait after [`give_way`](Self::give_way) or [`let_voters_go_first`](Self::let_voters_go_first), because
    /// a voter with an older version finds no leader. This node may be the only one that can be elected.
    pub(super) fn stop_giving_way(&mut self, now: &Now) {
        let (state, me) = (&self.record.state, self.settings.me.id);
        let gives_way = self.participation.has_given_way
            || state.release.is_some_and(|it| it.holder == me)
            || !state.configuration.contains(me);
        if gives_way && self.role == Role::Follower && self.election.earliest_at() > now.mono {
            self.election.set_earliest(now.mono);
            self.restart_election_timeout(now);
        }
    }

    /// Gives up the leadership for good, because the process is about to end. The node still votes.
    pub fn stop_leading(&mut self, now: &Now) {
        self.participation.has_stopped_leading = true;
        self.step_down(now);
        self.restart_election_timeout(now);
    }

    /// A leader without a vote transfers its leadership. If no voter is ready, it steps down. A leader can lose its
    /// vote when it completes a change of voters that an earlier leader began.
    pub(super) fn yield_to_voters(&mut self, now: &Now) {
        let is_voter = self.record.state.configuration.contains(self.settings.me.id);
        let must_yield =
            !is_voter && self.role == Role::Leader && self.leadership.transfer().is_none();
        if must_yield && self.has_committed_all() && self.give_way(now, NOBODY).is_err() {
            self.step_down(now);
        }
    }

    /// How long the client leases of this node still last (`R` in rule 12). This time is stretched, because other nodes
    /// count it on their own clocks, which may be faster.
    pub(super) fn remaining_client_lease(&self, now: &Now) -> RemainingPromise {
        let rest = self.promises.client_lease().remaining(now.mono);
        if rest.hold == Duration::ZERO {
            return rest;
        }
        RemainingPromise { hold: self.record.state.constants.stretched(rest.hold), ..rest }
    }

    /// Stores what gossip says about each voter, for the choice of a successor.
    pub(crate) fn note_gossip(&mut self, gossip: impl Fn(&Voter) -> Gossip) {
        self.peers.note_gossip(gossip);
    }

    /// Returns the voter `to`, or any voter if `to` is [`NOBODY`]. The voter must answer, and must have stored the
    /// newest version of the replicated state. This node prefers a voter that is alive, then one whose check has not
    /// failed lately, then one that is not about to stop or to leave, then one to which no transfer has failed, then
    /// one that reaches the most followers, then one that is not old and slow, and then one that can grant locks.
    fn choose_successor(&self, now: &Now, to: u64) -> Option<u64> {
        let is_ready = |id: u64| {
            id != self.settings.me.id
                && self.has_newest(id)
                && self.is_answering(now.mono, id)
                && self.may_try(now, id)
                && !(self.is_old_candidate(id) && self.delays_old_successor(now.mono))
        };
        let voters = self.record.state.configuration.old_set().iter().map(|v| v.id);
        let ready = voters.filter(|id| (to == NOBODY || to == *id) && is_ready(*id));
        ready.min_by_key(|id| {
            self.peers.get(*id).map(|peer| {
                let Gossip { seems_dead, failing_links, is_stopping, lacks_locks } = peer.gossip;
                let is_going = (is_stopping, peer.is_leaving);
                (
                    seems_dead,
                    self.failed_check_at(now.mono, *id),
                    is_going,
                    peer.transfers,
                    failing_links,
                    !self.can_elect_alone(*id),
                    lacks_locks,
                )
            })
        })
    }

    /// Whether this node leaves, and has been elected again after a transfer to this voter.
    pub(crate) fn has_failed_as_successor(&self, id: u64) -> bool {
        self.peers.get(id).is_some_and(|peer| peer.transfers > 0)
    }

    /// Whether this node has just won a slow election, and should lead for a moment before it stops. Otherwise the
    /// elections of a rolling restart would add up to one long time without a leader. The node does not wait for a
    /// lease that begins after `latest`.
    pub(crate) fn has_to_lead_first(&self, now: &Now, latest: Instant) -> bool {
        let leads_since = self.leadership.first_lease_at;
        leads_since.since(self.leadership.elected_at()) >= SLOW_ELECTION
            && now.mono.since(leads_since) < NEXT_SUCCESSOR_PAUSE
            && self.claim_starts_at(now).is_none_or(|at| at <= latest)
    }

    /// Whether a leader that leaves may transfer its leadership to this voter now. It tries each one twice at most.
    fn may_try(&self, now: &Now, id: u64) -> bool {
        let led_for = now.mono.since(self.leadership.first_commit_at());
        let has_led = |pause| led_for >= pause && self.claim(now).is_ok();
        match self.peers.get(id).map_or(0, |peer| peer.transfers) {
            0 => self.peers.iter().all(|peer| peer.transfers == 0) || has_led(NEXT_SUCCESSOR_PAUSE),
            1 => has_led(SAME_SUCCESSOR_PAUSE),
            _ => false,
        }
    }

    /// Whether the previous leader has asked this elected node to start its election.
    pub(crate) const fn is_elected_by_transfer(&self) -> bool {
        self.election.is_transfer()
    }

    /// Whether the leader of the previous term has released its leadership.
    pub(crate) fn predecessor_has_released(&self) -> bool {
        self.record.state.release.is_some_and(|release| release.term.next() == self.record.term)
    }

    /// Whether this node has stored that the sender released its leadership in the term of the message.
    pub(super) fn has_release_of(&self, message: &Message) -> bool {
        let is_of_sender = |r: Release| r.holder == message.from.id && r.term == message.term;
        self.record.state.release.is_some_and(is_of_sender)
    }

    /// Starts an election, because the leader has asked this node to take over.
    pub(super) fn start_transferred_election(&mut self, now: &Now) {
        let is_voter = self.record.state.configuration.contains(self.settings.me.id);
        if is_voter && !self.participation.has_made_last_transfer {
            self.start_election(now);
            self.election.mark_transfer();
        }
    }
}
