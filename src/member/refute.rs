//! How a node refutes what others say about it (SWIM, section 4.2).

use super::incarnation::{Incarnation, State};
use super::row::{Flags, Slot};
use super::swim::Swim;

/// A node that has restarted hears of its earlier run within this many periods, if other members remember that run.
const SETTLED_PERIODS: u32 = 10;

impl<const N: usize> Swim<N> {
    /// Handles a rumour about this node that takes precedence over what the node itself says: see `judge`.
    pub(super) fn receive_rumour_about_self(
        &mut self,
        sender: Slot,
        heard: Incarnation,
        state: State,
    ) {
        if self.is_leaving() {
            // This node announces its state `left` again, with the incarnation of the rumour. Among rumours with the
            // same incarnation, `left` takes precedence.
            self.set_incarnation(heard);
            return;
        }
        if state == State::Alive {
            self.handle_newer_incarnation(heard);
            return;
        }
        if !self.count_suspicion(sender) {
            return;
        }
        // Others may suspect this node because it is slow. So this node makes its own health score worse, but only once
        // in a period.
        let period = Some(self.setup.period_number(self.now));
        if state != State::Left && self.health.suspected_period != period {
            self.health.suspected_period = period;
            self.change_health(1, 0);
        }
        self.refute(heard);
    }

    /// Takes the next incarnation once if an earlier life may have had the present one, so that all members ask for the
    /// details of this life. The node first waits until it knows what the members say about its address. Otherwise, it
    /// would just repeat the second incarnation of the earlier life.
    pub(super) fn supersede_earlier_life(&mut self) {
        // A partial node does not reconcile. But the members that have filled its table have also answered its header.
        let is_informed = self.reconciliation.is_synced || self.is_partial();
        if self.introductions.may_repeat_incarnation && is_informed && !self.is_leaving() {
            self.introductions.may_repeat_incarnation = false;
            self.set_incarnation(self.own_row().incarnation.next());
        }
    }

    fn refute(&mut self, heard: Incarnation) {
        self.introductions.may_repeat_incarnation = false;
        self.stats.refutations = self.stats.refutations.wrapping_add(1);
        self.set_incarnation(heard.next());
    }

    /// Handles a rumour with this node's address, but a newer incarnation than this node has. Soon after a start, the
    /// rumour may be about an earlier run of this node. Later, it can only be about another node at the same address.
    /// The two nodes would refute each other as fast as datagrams travel, so each refutes the other only once in
    /// `SETTLED_PERIODS`.
    fn handle_newer_incarnation(&mut self, heard: Incarnation) {
        let running = self.setup.uptime(self.now);
        let settling = self.setup.period.times(SETTLED_PERIODS);
        if self.reconciliation.is_synced && running > settling {
            let address = self.own_row().address;
            self.report_address_conflict(&address);
            if self.now < self.introductions.refute_other_node_after {
                return;
            }
            self.introductions.refute_other_node_after = self.now + settling;
        }
        self.refute(heard);
    }

    /// Gives this node a newer incarnation, which gossip spreads.
    pub(super) fn set_incarnation(&mut self, incarnation: Incarnation) {
        let state = self.own_row().state;
        self.table.change(Slot::OWN, incarnation, state, self.now);
        self.row_mut(Slot::OWN).flags.set(Flags::DETAILS_KNOWN);
        self.publish(Slot::OWN);
    }
}
