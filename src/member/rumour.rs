//! Handles rumours: which ones this node believes, and how many it accepts from one sender.

use super::incarnation::{State, Verdict, judge};
use super::row::{Flags, Row, Slot};
use super::swim::Swim;
use crate::limits::{
    ACCUSATIONS_PER_PERIOD, EPOCH_OF_A_CLOCK, EPOCH_RUMOUR_END, REQUESTS_PER_PERIOD,
};
use crate::wire::Rumour;

/// Clocks differ, so a rumour may say that a member started in the future. This node believes the rumour if the start
/// is at most 24 hours ahead: see `epoch_limit`.
const EPOCH_AHEAD_MS: u64 = 24 * 3_600_000;

impl<const N: usize> Swim<N> {
    /// Handles a rumour that `sender` has sent. Returns whether the rumour has changed the row of another member. With
    /// `reconciling`, the rumour comes from a page of the sender's member table.
    pub(super) fn receive_rumour(
        &mut self,
        sender: Slot,
        rumour: &Rumour,
        reconciling: bool,
    ) -> bool {
        let slot = self.find(&rumour.address);
        let row = slot.map(|slot| self.row(slot));
        let is_about_sender = slot == Some(sender);
        // A rumour that repeats the row changes nothing. A suspicion is the exception: it may name another accuser.
        let known = row.is_some_and(|row| row.holds(rumour.incarnation, rumour.state));
        if known && rumour.state != State::Suspect && !is_about_sender {
            return false;
        }
        let held = row.map(|row| (row.incarnation, row.state));
        let epoch = rumour.incarnation.epoch;
        // Below `EPOCH_RUMOUR_END`, two kinds of rumours need no check of the epoch: those about this node, which can
        // refute them, and those with the epoch that the row already has.
        let skips_epoch_check = epoch < EPOCH_RUMOUR_END
            && (slot == Some(Slot::OWN) || row.is_some_and(|row| row.incarnation.epoch == epoch));
        if !skips_epoch_check && !self.accept_epoch(is_about_sender, epoch) {
            return false;
        }
        // In a reconciliation, or if the suspicion is new, the member may have had no time to refute. In these cases, a
        // suspected member stays suspect, even if the rumour says that it has failed.
        let can_refute = reconciling || slot.is_some_and(|slot| self.is_recent_suspicion(slot));
        let verdict = judge(held, (rumour.incarnation, rumour.state), can_refute);
        if let (Verdict::Stale, Some(slot)) = (verdict, slot)
            && !is_about_sender
            && !reconciling
        {
            // The sender knows only an older state of the member, and may declare the member failed. So this node sends
            // the newer state to the sender at once. Gossip spreads it to other nodes.
            self.publish(slot);
            if self.now >= self.row(sender).send_its_state_after {
                self.queue_datagram(sender, Flags::CORRECTION);
            }
        }
        if matches!(verdict, Verdict::Ignore | Verdict::Stale) {
            return false;
        }
        if slot == Some(Slot::OWN) {
            self.receive_rumour_about_self(sender, rumour.incarnation, rumour.state);
            return false;
        }
        let accuses = matches!(rumour.state, State::Suspect | State::Failed);
        let accuser = self.accuser(rumour, slot, sender);
        if let (Verdict::Confirm, Some(slot)) = (verdict, slot)
            && (reconciling || self.place_for_accuser(slot, accuser).is_none())
        {
            self.confirm_after_relay(slot);
            return false;
        }
        // Only a suspicion or failure that changes something counts against the sender's limit.
        if accuses && !self.count_suspicion(sender) {
            return false;
        }
        let was_live = slot.filter(|slot| self.row(*slot).is_live());
        let mut changed = slot;
        let news = match (verdict, slot) {
            (Verdict::Ignore | Verdict::Stale, _) => false,
            (Verdict::Apply, None) => {
                changed = self.add_member(rumour, accuser);
                changed.is_some()
            }
            (Verdict::Apply, Some(slot)) => {
                let accuser = accuses.then_some(accuser);
                self.apply(slot, rumour.incarnation, rumour.state, accuser);
                true
            }
            (Verdict::Confirm, Some(slot)) => self.confirm(slot, accuser),
            (Verdict::Accuse, Some(slot)) => {
                self.queue_datagram(slot, Flags::SEND_ITS_STATE);
                self.apply(slot, rumour.incarnation, State::Suspect, Some(accuser));
                true
            }
            // `judge` returns these only for known members.
            (Verdict::Confirm | Verdict::Accuse, None) => false,
        };
        if let Some(slot) = was_live.filter(|_| rumour.state == State::Left && !is_about_sender) {
            // Only the member knows whether it has left. It gets this rumour, so that it can refute.
            self.queue_datagram(slot, Flags::SEND_ITS_STATE);
        }
        if let Some(slot) = slot.filter(|_| accuses) {
            self.confirm_after_relay(slot);
        }
        // A joining node first reads the whole table of another member. The others know these rows already, so gossip
        // does not spread them.
        if let Some(slot) =
            changed.filter(|_| news && (self.reconciliation.is_synced || !reconciling))
        {
            self.publish(slot);
        }
        news
    }

    /// Records the epoch that a member states about itself.
    pub(super) fn note_epoch(&mut self, epoch: u64) {
        // Without `min`, a forged epoch could raise `epoch_limit` to the greatest possible epoch. This node would then
        // believe a false rumour with that epoch, and no member could refute it with a greater one.
        self.latest_epoch = self.latest_epoch.max(epoch.min(EPOCH_RUMOUR_END));
    }

    /// Lowers `epoch_limit` if the clock of a dead member was ahead. When the member restarts with the right time, its
    /// epoch is earlier than that of its old row. `add_verified` replaces such a row only if the row's epoch is beyond
    /// the limit.
    pub(super) fn forget_epoch(&mut self, dead: Slot) {
        let is_latest = self.row(dead).incarnation.epoch >= self.latest_epoch;
        if self.latest_epoch <= self.setup.unix_ms(self.now) || !is_latest {
            return;
        }
        let heard =
            self.table.rows_from(0).filter(|(_, row)| row.is_live() && row.last_received.is_some());
        let latest = heard.map(|(_, row)| row.incarnation.epoch).max().unwrap_or(0);
        self.latest_epoch = latest.min(EPOCH_RUMOUR_END);
    }

    /// Whether this node believes the epoch in a rumour. It always does if the rumour is about the sender itself.
    fn accept_epoch(&mut self, is_about_sender: bool, epoch: u64) -> bool {
        if is_about_sender {
            self.note_epoch(epoch);
            return true;
        }
        let believed = epoch <= self.epoch_limit();
        if !believed {
            self.stats.epochs_ignored = self.stats.epochs_ignored.wrapping_add(1);
        }
        believed
    }

    /// The latest epoch that this node believes in a rumour about a member other than the sender: see section 2.5 of
    /// `docs/wire.md`. A node without a clock believes epochs below `EPOCH_RUMOUR_END`.
    pub(super) fn epoch_limit(&self) -> u64 {
        if self.setup.epoch >= EPOCH_OF_A_CLOCK {
            return self.setup.unix_ms(self.now).max(self.latest_epoch) + EPOCH_AHEAD_MS;
        }
        EPOCH_RUMOUR_END - 1
    }

    /// The member that counts as the accuser: the one that the rumour names, if this node knows it, and otherwise the
    /// sender.
    ///
    /// - A dead accuser counts, too. Otherwise, every member that passes the rumour on would count as one more accuser.
    /// - The rumour may name this node. If this node suspects the member, its own suspicion has come back, which
    ///   confirms nothing. Otherwise, the sender counts.
    #[inline(never)]
    fn accuser(&self, rumour: &Rumour, about: Option<Slot>, sender: Slot) -> Slot {
        let this_node_suspects = |slot| self.row(slot).accusers.contains(&Some(Slot::OWN));
        let named = rumour.accuser.as_ref().filter(|named| **named != rumour.address);
        match named.and_then(|named| self.find(named)) {
            Some(Slot::OWN) if about.is_some_and(this_node_suspects) => Slot::OWN,
            Some(slot) if slot != Slot::OWN => slot,
            _ => sender,
        }
    }

    /// Counts a suspicion or failure that the sender reports. Returns `false` if the sender has used up its limit for
    /// this period.
    pub(super) fn count_suspicion(&mut self, sender: Slot) -> bool {
        let row = self.row_in_this_period(sender);
        if row.accusations >= ACCUSATIONS_PER_PERIOD {
            self.stats.accusations_ignored = self.stats.accusations_ignored.wrapping_add(1);
            return false;
        }
        row.accusations += 1;
        true
    }

    /// Takes `cost` from the sender's limit for this period. Returns `false` if too little is left.
    pub(super) fn count_request(&mut self, sender: Slot, cost: u8) -> bool {
        let row = self.row_in_this_period(sender);
        if row.requests + cost > REQUESTS_PER_PERIOD {
            self.stats.requests_ignored = self.stats.requests_ignored.wrapping_add(1);
            return false;
        }
        row.requests += cost;
        true
    }

    /// Returns the row of a member. If its counts and its flag `ASKED` are from an earlier period, resets them first.
    pub(super) fn row_in_this_period(&mut self, slot: Slot) -> &mut Row {
        let period = self.setup.period_number(self.now);
        let row = self.row_mut(slot);
        if row.budget_period != period {
            row.budget_period = period;
            row.accusations = 0;
            row.requests = 0;
            row.flags.clear(Flags::ASKED);
        }
        row
    }
}
