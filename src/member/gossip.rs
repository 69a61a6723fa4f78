//! What nodes say about members: which rumours this node believes, how suspicions begin and end, how it refutes those
//! about itself, and how it passes news on (SWIM section 4, Lifeguard section IV-B).

use super::precedence::{Verdict, judge};
use super::suspicion;
use super::swim::{Phase, Swim};
use super::table::{ACCUSERS, Flags, Row, Slot};
use super::timers::Timer;
use crate::event::Event;
use crate::incarnation::{Incarnation, State};
use crate::limits::{
    ACCUSATIONS_PER_PERIOD, EPOCH_OF_A_CLOCK, EPOCH_RUMOUR_END, GOSSIP_FANOUT,
    GOSSIP_TICKS_PER_PERIOD, REQUESTS_PER_PERIOD,
};
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, Rumour, kind};

/// Clocks differ, so a rumour may say that a member started in the future. This node believes the rumour if the start
/// is at most 24 hours ahead: see `epoch_limit`.
const EPOCH_AHEAD_MS: u64 = 24 * 3_600_000;

/// How long this node keeps the row of a failed member. With the row, the node can reconnect to the member, and
/// recognise outdated rumours about it.
const FAILED_EXPIRES: Duration = Duration::from_secs(72 * 3600);

/// How long this node keeps the row of a member that has left, to recognise outdated rumours about it. The row stays
/// longer while the table has a failed member: see `handle_row_timeout`.
const LEFT_EXPIRES: Duration = Duration::from_secs(600);

/// A node whose member table is too small for the cluster is *partial*. It stays partial for at least this long after
/// the table had no room for a member.
const PARTIAL_FOR: Duration = Duration::from_secs(60);

/// A node that has restarted hears of its earlier run within this many periods, if other members remember that run.
const SETTLED_PERIODS: u32 = 10;

/// How many members one gossip tick checks for missing details, at most.
const DETAILS_CHECKED: usize = 64;

/// How many members one gossip tick asks for their details, at most.
const DETAILS_REQUESTED: usize = 3;

/// Room for the largest rumour: its flags, the IPv6 address of the member, the incarnation, and the IPv6 address of the
/// accuser. One more byte is spare.
pub(super) const RUMOUR_ROOM: usize = 1 + 18 + 11 + 18 + 1;

#[derive(Debug)]
pub(super) struct Gossip {
    /// How many datagrams this node may still send in the current gossip tick.
    datagrams_left: u8,
    /// The place of the first receiver in the probe order. The other receivers have the places after it.
    first_receiver: u32,
    /// The place in the probe order where the search for missing details goes on; 0 if no search is under way.
    pub(super) details_at: u16,
    /// When the next search is due; [`Instant::FAR_FUTURE`] if none is needed.
    pub(super) details_after: Instant,
    /// Whether another search has to follow, because details are still missing or a member has changed during this
    /// search.
    details_missing: bool,
}

impl Gossip {
    pub(super) const NONE: Self = Self {
        datagrams_left: 0,
        first_receiver: 0,
        details_at: 0,
        details_after: Instant::ZERO,
        details_missing: false,
    };
}

/// Creates the rumour about a member. If several members suspect this member, successive transmissions name these
/// accusers in turn.
#[inline]
fn rumour_of(rows: &[Row], slot: Slot) -> Rumour {
    let row = &rows[slot.index()];
    let accuser = match row.state {
        State::Alive | State::Left => None,
        State::Suspect | State::Failed => {
            let turn = usize::from(row.sent).checked_rem(row.accuser_count());
            let accuser = turn.and_then(|turn| row.accusers[turn]).map(|slot| &rows[slot.index()]);
            // The accuser's row may have been removed, and another member may have got its slot. Then the rumour names
            // that member. Receivers still count one accuser.
            accuser.filter(|accuser| accuser.is_used())
        }
    };
    Rumour {
        address: row.address,
        incarnation: row.incarnation,
        state: row.state,
        accuser: accuser.map(|row| row.address),
    }
}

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
    fn forget_epoch(&mut self, dead: Slot) {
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
    fn count_suspicion(&mut self, sender: Slot) -> bool {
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
    fn row_in_this_period(&mut self, slot: Slot) -> &mut Row {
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

    /// Adds the member that a rumour is about. Returns `None` if the table has no room for it.
    fn add_member(&mut self, rumour: &Rumour, accuser: Slot) -> Option<Slot> {
        let Rumour { address, incarnation, state, .. } = rumour;
        let Some(slot) = self.table.insert(address, *incarnation, *state, self.now) else {
            self.handle_full_table();
            return None;
        };
        if *state == State::Suspect {
            self.row_mut(slot).accusers[0] = Some(accuser);
        }
        self.handle_state_change(slot);
        Some(slot)
    }

    pub(super) fn handle_full_table(&mut self) {
        self.stats.rows_refused = self.stats.rows_refused.wrapping_add(1);
        if self.reconciliation.partial_until.is_none() {
            self.notices.report(Event::Partial(true));
        }
        self.reconciliation.partial_until = Some(self.now + PARTIAL_FOR);
    }

    /// Changes the incarnation and the state of a member, and stores which member suspects it.
    fn apply(&mut self, slot: Slot, incarnation: Incarnation, state: State, accuser: Option<Slot>) {
        let old_state = self.row(slot).state;
        let mut accusers = [None; ACCUSERS];
        if old_state == State::Suspect && state == State::Failed {
            accusers = self.row(slot).accusers;
        }
        accusers[0] = accusers[0].or(accuser);
        let now = self.now;
        let row = self.row_mut(slot);
        if row.incarnation.epoch != incarnation.epoch && state.is_live() {
            row.flags.set(Flags::UPDATED);
        }
        row.accusers = accusers;
        if state == State::Suspect {
            // The member gets the full time to refute this suspicion, even if an earlier incarnation was suspect.
            row.since = now;
        }
        self.change(slot, incarnation, state);
    }

    /// Changes the incarnation and the state of a member. Gossip spreads the change only if the caller also calls
    /// [`publish`](Self::publish).
    pub(super) fn change(&mut self, slot: Slot, incarnation: Incarnation, state: State) {
        if self.row(slot).incarnation.epoch != incarnation.epoch {
            self.end_probe_of_session(slot);
        }
        self.table.change(slot, incarnation, state, self.now);
        self.handle_state_change(slot);
    }

    fn handle_state_change(&mut self, slot: Slot) {
        let random = self.random.rng.next() as u32;
        self.table.update_order(slot, random);
        match self.row(slot).state {
            State::Alive => self.table.clear_deadline(slot),
            State::Suspect => self.restart_suspicion_timer(slot),
            State::Failed => {
                self.joining.last_turn = None;
                self.table.set_deadline(slot, self.now + FAILED_EXPIRES);
            }
            State::Left => self.table.set_deadline(slot, self.now + LEFT_EXPIRES),
        }
        if !self.row(slot).is_live() {
            self.forget_epoch(slot);
        }
        self.table.note_event(slot);
        // This node may be searching its table for members whose details (name, tags) are missing. The search may have
        // passed this row already, so another search has to follow.
        self.gossip.details_missing |= self.gossip.details_at > 0;
        self.gossip.details_after = self.gossip.details_after.min(self.now);
        self.start_gossip_timer();
    }

    /// Marks a row as news, so that gossip spreads its state.
    pub(super) fn publish(&mut self, slot: Slot) {
        self.table.publish(slot);
        self.start_gossip_timer();
    }

    /// Starts the gossip timer if there is news, or if a search for missing details is due.
    pub(super) fn start_gossip_timer(&mut self) {
        let is_needed = !self.table.news.is_empty() || self.gossip.details_after <= self.now;
        if is_needed && self.has_live_peers() && !self.timers.is_set(Timer::Gossip) {
            let tick = self.setup.period.scale(1, GOSSIP_TICKS_PER_PERIOD);
            self.timers.set(Timer::Gossip, self.now + tick);
        }
    }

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
    fn confirm_after_relay(&mut self, slot: Slot) {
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
    fn place_for_accuser(&self, slot: Slot, accuser: Slot) -> Option<usize> {
        let needed = suspicion::confirmations_needed(self.table.live_count()) as usize;
        let row = self.row(slot);
        if row.accusers.contains(&Some(accuser)) || accuser == slot {
            return None;
        }
        Some(row.accuser_count()).filter(|place| *place <= needed)
    }

    /// Adds an accuser to a suspicion. Returns `false` if [`place_for_accuser`](Self::place_for_accuser) returns
    /// `None`.
    fn confirm(&mut self, slot: Slot, accuser: Slot) -> bool {
        let Some(place) = self.place_for_accuser(slot, accuser) else { return false };
        self.row_mut(slot).accusers[place] = Some(accuser);
        self.restart_suspicion_timer(slot);
        true
    }

    /// Whether the suspicion is so new that the member may have had no time to refute it. During this time, this node
    /// does not believe a rumour that the member has failed: see `docs/architecture.md`.
    fn is_recent_suspicion(&self, slot: Slot) -> bool {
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

    fn restart_suspicion_timer(&mut self, slot: Slot) {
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

    /// Handles a rumour about this node that takes precedence over what the node itself says: see `judge`.
    fn receive_rumour_about_self(&mut self, sender: Slot, heard: Incarnation, state: State) {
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

    pub(super) fn start_gossip(&mut self) {
        let len = self.table.order.len();
        if len == 0 {
            return;
        }
        if self.phase == Phase::Leaving && !self.table.has_news(Slot::OWN) {
            self.finish_leaving();
            return;
        }
        if !self.table.news.is_empty() {
            self.gossip.datagrams_left = len.min(GOSSIP_FANOUT) as u8;
            self.gossip.first_receiver = self.random.rng.below(len as u32);
        }
        if self.gossip.details_after <= self.now && !self.is_leaving() {
            self.request_missing_details();
        }
        self.start_gossip_timer();
    }

    /// Searches the table for members whose details are unknown, and asks each of them for its details, at most once a
    /// period. The next call goes on where this one stops.
    fn request_missing_details(&mut self) {
        let mut requested = 0;
        for _ in 0..DETAILS_CHECKED {
            let Some(slot) = self.table.row_in_probe_order(usize::from(self.gossip.details_at))
            else {
                self.gossip.details_at = 0;
                let again = self.gossip.details_missing;
                self.gossip.details_missing = false;
                self.gossip.details_after =
                    if again { self.now + self.setup.period } else { Instant::FAR_FUTURE };
                return;
            };
            self.gossip.details_at += 1;
            if self.row(slot).flags.has(Flags::DETAILS_KNOWN) {
                continue;
            }
            self.gossip.details_missing = true;
            // If another search begins in the same period, `ASKED` prevents a second request to this member.
            let row = self.row_in_this_period(slot);
            if row.flags.has(Flags::ASKED) {
                continue;
            }
            row.flags.set(Flags::ASKED);
            self.queue_datagram(slot, Flags::REQUEST_DETAILS);
            requested += 1;
            if requested == DETAILS_REQUESTED {
                return;
            }
        }
    }

    /// Appends rumours to a datagram for the member `to`. The first one is about this member itself, if the member has
    /// to know its state in order to refute it. With `news`, as much news as fits follows. Returns `false` if there is
    /// nothing to append.
    pub(super) fn encode_rumours(&mut self, out: &mut Outgoing<'_>, to: Slot, news: bool) -> bool {
        let row = self.row(to);
        let needs_state = row.flags.has(Flags::SEND_ITS_STATE) || row.state == State::Suspect;
        let news = news && !self.table.news.is_empty();
        if !needs_state && !news {
            return false;
        }
        let about_receiver = needs_state.then(|| rumour_of(self.table.rows(), to));
        if needs_state {
            let again = self.now + self.setup.period.scale(1, GOSSIP_TICKS_PER_PERIOD);
            let row = self.row_mut(to);
            row.flags.clear(Flags::SEND_ITS_STATE);
            row.send_its_state_after = again;
        }
        let limit = self.transmit_limit();
        let table = &mut self.table;
        let is_only_peer = table.order.len() == 1 && table.row_in_probe_order(0) == Some(to);
        out.builder.section(kind::RUMOURS, |b| {
            let start = b.len();
            if let Some(rumour) = about_receiver {
                rumour.encode(b);
            }
            if news {
                table.offer_news(limit, |rows, slot| {
                    // The receiver needs no news about itself. If it is the only other live member, nobody needs this
                    // news. Then the news counts as sent, so that the gossip timer can stop.
                    if slot == to {
                        return Some(is_only_peer);
                    }
                    let fits = b.room() >= RUMOUR_ROOM && rumour_of(rows, slot).encode(b);
                    fits.then_some(true)
                });
            }
            b.len() > start
        })
    }

    pub(super) fn encode_gossip(&mut self, out: &mut Outgoing<'_>) -> bool {
        while self.gossip.datagrams_left > 0 {
            self.gossip.datagrams_left -= 1;
            let len = self.table.order.len();
            if len == 0 || self.table.news.is_empty() {
                self.gossip.datagrams_left = 0;
                return false;
            }
            let at = (self.gossip.first_receiver as usize
                + usize::from(self.gossip.datagrams_left))
                % len;
            let Some(slot) = self.table.row_in_probe_order(at) else { continue };
            if self.needs_introduction(slot) {
                // The member ignores news until this node has introduced itself. So it gets a hello first.
                if !self.start_introduction(slot) {
                    continue;
                }
                let address = self.row(slot).address;
                self.encode_hello(out, &address);
                return true;
            }
            self.start(out, &self.row(slot).address, false, self.lacks_details(slot));
            if self.encode_rumours(out, slot, true) {
                return true;
            }
        }
        false
    }

    /// How many times this node sends each rumour. The number rises with the number of members. If many nodes leave at
    /// once, most rumours reach only leaving nodes. So a leaving node also counts the members that have left, and sends
    /// each rumour more often.
    pub(crate) fn transmit_limit(&self) -> u8 {
        let left = if self.is_leaving() { self.table.count(State::Left) } else { 0 };
        suspicion::transmit_limit(self.table.live_count() + left)
    }
}
