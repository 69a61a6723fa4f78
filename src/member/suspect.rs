//! Suspicions: how they start, are confirmed, and end (SWIM section 4.2, Lifeguard section IV-B).

use super::incarnation::State;
use super::row::{Flags, Slot};
use super::suspicion;
use super::swim::Swim;
use super::update::LEFT_EXPIRES;
use crate::time::Instant;

impl<const N: usize> Swim<N> {
    /// Suspects a member that has not answered this node.
    pub(super) fn suspect(&mut self, slot: Slot) {
        let row = self.row(slot);
        // If the addresses of this node and the member are of different families (IPv4 and IPv6), the two may be unable
        // to reach each other. So silence is no sign of a failure.
        if row.flags.has(Flags::OTHER_FAMILY) {
            return;
        }
        let incarnation = row.incarnation;
        match row.state {
            State::Alive => {
                self.apply(slot, incarnation, State::Suspect, Some(Slot::OWN));
                self.publish(slot);
                // With gossip alone, the member may learn of the suspicion too late to refute it.
                self.queue_datagram(slot, Flags::SEND_ITS_STATE);
            }
            State::Suspect => {
                if self.confirm(slot, Slot::OWN) {
                    self.publish(slot);
                }
            }
            State::Failed | State::Left => {}
        }
    }

    /// Confirms a suspicion if this node has recently pinged the suspect for another member (`ping-req`), and got no
    /// answer.
    pub(super) fn confirm_after_relay(&mut self, slot: Slot) {
        let row = self.row(slot);
        let is_suspect = row.state == State::Suspect;
        if is_suspect
            && self.setup.lifeguard
            && self.health.score == 0
            && self.relays.has_timed_out(self.now, &row.address)
        {
            self.suspect(slot);
        }
    }

    /// Where to add `accuser` in the `accusers` of a suspect's row. `None` if `accuser` is there already, is the
    /// suspect itself, or is not needed, because there are enough confirmations.
    pub(super) fn place_for_accuser(&self, slot: Slot, accuser: Slot) -> Option<usize> {
        let needed = suspicion::confirmations_needed(self.table.live_count()) as usize;
        let row = self.row(slot);
        if row.accusers.contains(&Some(accuser)) || accuser == slot {
            return None;
        }
        Some(row.accuser_count()).filter(|place| *place <= needed)
    }

    /// Adds an accuser to a suspicion. Returns `false` if [`place_for_accuser`](Self::place_for_accuser) returns
    /// `None`.
    pub(super) fn confirm(&mut self, slot: Slot, accuser: Slot) -> bool {
        let Some(place) = self.place_for_accuser(slot, accuser) else { return false };
        self.row_mut(slot).accusers[place] = Some(accuser);
        self.restart_suspicion_timer(slot);
        true
    }

    /// Whether the suspicion is so new that the member may have had no time to refute it. During this time, this node
    /// does not believe a rumour that the member has failed: see `docs/architecture.md`.
    pub(super) fn is_recent_suspicion(&self, slot: Slot) -> bool {
        let row = self.row(slot);
        self.setup.lifeguard
            && row.state == State::Suspect
            && self.now < row.since + suspicion::minimum(self.setup.period, self.table.live_count())
    }

    /// When this node declares a suspect failed, unless the suspect refutes. A further confirmation makes this time
    /// earlier. A slow node receives refutations late, so its suspicions last longer. `docs/wire.md` 2.7 has the
    /// formula.
    fn suspicion_end(&self, slot: Slot) -> Instant {
        let row = self.row(slot);
        let live = self.table.live_count();
        if !self.setup.lifeguard {
            return row.since + suspicion::minimum(self.setup.period, live);
        }
        // The first accuser started the suspicion. Only the others confirm it.
        let confirmations = row.accuser_count().saturating_sub(1) as u32;
        let span = suspicion::timeout(self.setup.period, live, confirmations);
        let end = row.since + self.health.stretch(span);
        end.max(self.health.slow_at.map_or(end, |slow_at| slow_at + span))
    }

    pub(super) fn restart_suspicion_timer(&mut self, slot: Slot) {
        self.set_suspicion_timer(slot, self.row(slot).since);
    }

    /// Sets when [`handle_row_timeout`](Self::handle_row_timeout) handles a suspect next: at the end of the suspicion,
    /// or earlier, to tell the suspect again that it is suspected. The datagram that this node sent to the suspect at
    /// `told_at` may have been lost.
    #[inline(never)]
    fn set_suspicion_timer(&mut self, slot: Slot, told_at: Instant) {
        let again = suspicion::minimum(self.setup.period, self.table.live_count()).times(3);
        let next = self.suspicion_end(slot).min(told_at + again);
        // The deadline must not be in the past. Otherwise, `handle_timeout` would believe that this node was paused.
        self.table.set_deadline(slot, next.max(self.now));
    }

    pub(super) fn handle_row_timeout(&mut self, slot: Slot) {
        let row = self.row(slot);
        let incarnation = row.incarnation;
        match row.state {
            State::Suspect => {
                if self.suspicion_end(slot) > self.now {
                    self.queue_datagram(slot, Flags::SEND_ITS_STATE);
                    self.set_suspicion_timer(slot, self.now);
                    return;
                }
                self.apply(slot, incarnation, State::Failed, None);
                self.publish(slot);
            }
            // While another member is failed, this row stays. The failed member may return with an old table, in which
            // the member that left is still alive. Without this row, the node would believe that table.
            State::Left if self.table.count(State::Failed) > 0 => {
                self.table.set_deadline(slot, self.now + LEFT_EXPIRES);
            }
            State::Failed | State::Left => self.table.remove(slot),
            State::Alive => self.table.clear_deadline(slot),
        }
    }

    /// Makes a member that is certainly alive take a newer incarnation: this node suspects the member, and the member
    /// refutes. The newer incarnation prevails over all earlier rumours, such as that the member has failed. Gossip
    /// does not spread this suspicion.
    pub(super) fn revive(&mut self, slot: Slot) {
        let incarnation = self.row(slot).incarnation;
        self.apply(slot, incarnation, State::Suspect, Some(Slot::OWN));
        self.table.remove_news(slot);
        self.queue_datagram(slot, Flags::SEND_ITS_STATE);
    }
}
