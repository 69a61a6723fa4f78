//! On request, a leader confirms that it still leads: rule 13 of `docs/council.md`. Raft does the same for its read
//! index (section 6.4 of the Raft dissertation).
//!
//! A valid lease is not enough: the machine may have been paused, and its clocks may not show this. So the leader sends
//! a heartbeat after the request has arrived. A voter that has voted in a later term does not acknowledge this
//! heartbeat, whatever the clocks say. `docs/council-safety.md` has the whole argument.

use super::replicated::HEARTBEATS_A_LEASE;
use super::{Constants, Council, NoClaim, Now, Role, Round, Rule};
use crate::limits::HEARTBEATS;
use crate::time::{Duration, Instant};

/// Requests can start this many heartbeats without a wait, and [`ROUNDS_A_LEASE`] more in each lease.
const ROUNDS_AT_ONCE: u32 = 8;
const ROUNDS_A_LEASE: u32 = 24;
// A leader remembers its last `HEARTBEATS` heartbeats. This must be enough for all heartbeats of a lease, because the
// acknowledgement of a forgotten one does not extend the lease.
const _: () = assert!(HEARTBEATS_A_LEASE + ROUNDS_AT_ONCE + ROUNDS_A_LEASE <= HEARTBEATS as u32);

/// While a quorum answers, a round waits for at most this long. A request has little time, however long the lease is.
const LONGEST_PAUSE: Duration = Duration::from_millis(250);

impl Council {
    /// Starts a round of heartbeats for a request that has just arrived. After many rounds in a short time, the next
    /// round waits for up to a 24th of a lease, and for at most 250 ms while a quorum answers. Requests that arrive
    /// during this wait share the round.
    ///
    /// # Errors
    /// [`NoClaim`] tells why this node does not claim to lead.
    pub fn start_round(&mut self, now: &Now) -> Result<Round, NoClaim> {
        self.claim(now)?;
        let term = self.record.term;
        if !self.follows(Rule::ConfirmAfterRequest) {
            // Tests can turn this rule off. Each voter then counts as if it had acknowledged the round.
            return Ok(Round { term, number: 0 });
        }
        // This is the number of the next heartbeat, so acknowledgements of earlier heartbeats do not count.
        let round = Round { term, number: self.leadership.lease.last_heartbeat() + 1 };
        let mut pause = self.record.state.constants.lease().scale(1, ROUNDS_A_LEASE);
        let mut at = self.leadership.next_round_at(now.mono, pause, ROUNDS_AT_ONCE);
        if at > now.mono + LONGEST_PAUSE && self.may_send_extra_heartbeat() {
            // An extra heartbeat does not delay the later rounds.
            (at, pause) = (now.mono + LONGEST_PAUSE, Duration::ZERO);
        }
        // A heartbeat that is already due by `at` also serves this round. A leader that is the only voter needs none.
        if at < self.leadership.heartbeat_at() && !self.is_acknowledged(round) {
            self.leadership.schedule_round(at, pause);
            if at == now.mono {
                self.send_heartbeat(now);
            }
        }
        Ok(round)
    }

    /// Lets a leader send its next heartbeat within a second, however long the lease is. A voter that has restarted
    /// needs one to name the leader, and a voter that leaves says so in its acknowledgement.
    pub(crate) fn hasten_heartbeat(&mut self, now: Instant) {
        if self.may_send_extra_heartbeat() {
            self.leadership.send_heartbeat_by(now + Constants::LONGEST_RESEND_INTERVAL);
        }
    }

    /// Whether this node leads, and a quorum has acknowledged one of its last heartbeats. Then its lease does not
    /// rest on the earlier ones, so further heartbeats may take their places.
    fn may_send_extra_heartbeat(&self) -> bool {
        let next = self.leadership.lease.last_heartbeat() + 1;
        self.is_heartbeat_acknowledged(next.saturating_sub(ROUNDS_AT_ONCE.into()))
    }

    /// Whether this node still leads in the term of this round.
    #[must_use]
    pub fn is_open(&self, round: Round) -> bool {
        self.role == Role::Leader && self.record.term == round.term
    }

    /// Whether a quorum has acknowledged the round. If so, this node still led when [`start_round`](Self::start_round)
    /// was called.
    #[must_use]
    pub fn is_acknowledged(&self, round: Round) -> bool {
        let me = self.settings.me.id;
        let acknowledges =
            |id| id == me || self.peers.get(id).is_some_and(|peer| peer.number >= round.number);
        self.is_open(round) && self.has_quorum(&acknowledges)
    }

    /// Whether this node leads, and a quorum has acknowledged this heartbeat of its term, or a later one.
    pub(super) fn is_heartbeat_acknowledged(&self, number: u64) -> bool {
        self.is_acknowledged(Round { term: self.record.term, number })
    }
}
