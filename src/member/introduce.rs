//! Introductions: how a new node proves that it receives datagrams at its address (`docs/wire.md`, section 2.4).
//!
//! Another node sends a token to this address, and the new node returns the token. The token is a keyed hash of the
//! address and the time, so nobody has to store it.

use super::incarnation::State;
use super::row::{Flags, Row, Slot};
use super::state::introductions::{QueuedReply, Reply};
use super::state::joining::DELAY_MAX;
use super::state::random::TOKEN_TIME;
use super::swim::Swim;
use super::timers::Timer;
use super::view::Member;
use crate::address::Address;
use crate::config::short_name;
use crate::event::Event;
use crate::limits::HELLOS_PER_PERIOD;
use crate::reject::Reject;
use crate::seal::{Seal, Sealing};
use crate::time::Duration;
use crate::wire::{
    Challenge, Details, Form, Header, Hello, LongDetails, Mood, Outgoing, Refusal, Refused, Token,
};

/// The sender of a datagram.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sender<'a> {
    /// The address that the sender advertises, or `source` if it advertises none. The sender's row has this address.
    pub(super) address: &'a Address,
    /// The address from which the datagram came.
    pub(super) source: &'a Address,
    /// The length of the datagram. A challenge or a refusal in answer to it must not be longer.
    pub(super) bytes: u16,
    /// The number of the ping, if the datagram has both a hello and a ping.
    pub(super) ping: Option<Token>,
    /// The token of the hello, if the datagram has one.
    pub(super) hello: Option<Token>,
    /// What a sealed datagram says about its origin; `None` = the datagram is plain.
    pub(super) seal: Option<Seal>,
}

impl Sender<'_> {
    /// The form of an answer to this sender.
    pub(super) fn form(&self) -> Form {
        self.seal.map_or(Form::Plain, |seal| Form::Sealed { key_offset: seal.key_offset })
    }
}

impl<const N: usize> Swim<N> {
    /// Returns the index of the seed to which this node has sent the token. The token alone does not verify the node
    /// that returns it: that node may advertise another address than the seed's.
    pub(super) fn seed_of_token(&self, token: Option<Token>) -> Option<usize> {
        token?;
        self.joining.seeds.iter().position(|seed| self.is_token_of(token, seed))
    }

    /// Whether this node has sent this token in a hello to `address`, to a seed, to the failed member that last got a
    /// hello, or for [`contact`](Self::contact). These may receive the hello at one address, and advertise another in
    /// their answer.
    pub(super) fn has_sent_token(&self, token: Option<Token>, address: &Address) -> bool {
        self.is_token_of(token, address)
            || self.seed_of_token(token).is_some()
            || self.is_token_of(token, &self.joining.last_contacted)
            || self.is_token_of(token, &Address::NONE)
    }

    /// The address whose token goes into a first hello to `to`. This node does not remember the addresses of
    /// [`contact`](Self::contact). So they share a token, which proves no address.
    pub(super) fn owner_of_first_token(&self, to: &Address) -> Address {
        let is_known = self.find(to).is_some() || self.joining.seeds.contains(to);
        if is_known { *to } else { Address::NONE }
    }

    /// Queues a reply, or the first hello to an address. Drops it if the queue is full: this node or the receiver tries
    /// again later.
    pub(super) fn queue_reply(
        &mut self,
        to: &Address,
        max_bytes: u16,
        form: Option<Form>,
        reply: Reply,
    ) {
        let reply = QueuedReply { to: *to, max_bytes, form, reply };
        if self.introductions.replies.push_back(reply).is_err() {
            self.stats.overflows = self.stats.overflows.wrapping_add(1);
        }
    }

    /// Sends a hello in each form that this node accepts. The receiver may understand only one of them.
    pub(super) fn send_first_hello(&mut self, to: &Address) {
        if self.envelope.sealing() != Some(Sealing::Require) {
            self.queue_reply(to, u16::MAX, Some(Form::Plain), Reply::Hello { echo: None });
        }
        self.queue_hellos(to, 0);
    }

    /// Queues a sealed hello under the key at this offset, and under each later one. Does nothing without such a key.
    pub(super) fn queue_hellos(&mut self, to: &Address, key_offset: u8) {
        if key_offset < self.key_count() {
            self.queue_reply(
                to,
                u16::MAX,
                Some(Form::Sealed { key_offset }),
                Reply::HellosUnderEachKey,
            );
        }
    }

    /// Sends a hello with the token `echo`, which the receiver has sent to this node's address. So the hello proves
    /// that this node receives datagrams there.
    fn send_proof(&mut self, to: &Address, echo: Token, form: Form) {
        self.queue_reply(to, u16::MAX, Some(form), Reply::Hello { echo: Some(echo) });
    }

    /// Appends the details of this node: in a hello with this token and this echo, or else alone.
    pub(super) fn encode_details(
        &self,
        out: &mut Outgoing<'_>,
        hello: Option<(Token, Option<Token>)>,
    ) {
        let own = self.own_row();
        let Member { name, tags, .. } = self.view(Slot::OWN, own);
        let (tags, long) = LongDetails::split(name, tags);
        let details = Details {
            life: self.setup.life,
            id: own.id,
            protocol_low: own.protocol_low,
            protocol_high: own.protocol_high,
            period_ms: self.setup.period.as_millis() as u32,
            name: &short_name(name),
            tags,
            long: long.if_needed(),
            later: &[],
        };
        let uptime_s = (self.setup.uptime(self.now).as_millis() / 1_000) as u32;
        match hello {
            Some((token, echo)) => {
                Hello { token, echo, uptime_s, details }.encode(&mut out.builder)
            }
            None => details.encode(&mut out.builder),
        };
    }

    /// Returns the sender's row; `None` if the sender is not verified, or is unknown and leaving.
    ///
    /// # Errors
    /// [`Reject::Refused`] if this node refuses the introduction. In this case, no row changes.
    pub(super) fn receive_hello(
        &mut self,
        sender: &Sender<'_>,
        header: &Header,
        hello: &Hello<'_>,
    ) -> Result<Option<Slot>, Reject> {
        let is_proven = self.is_token_of(hello.echo, sender.address);
        // A sealed hello without a valid echo may be a recording that an attacker sends. It proves no conflict.
        let can_be_recording = sender.seal.is_some() && !is_proven;
        if !can_be_recording && self.is_conflict(sender.address, hello) {
            self.report_address_conflict(sender.address);
            return Err(self.refuse(sender, Refusal::Conflict));
        }
        if !is_proven {
            let observed = (sender.source != sender.address).then_some(*sender.source);
            let reply = Reply::Challenge { echo: Some(hello.token), observed };
            self.queue_reply(sender.address, sender.bytes, Some(sender.form()), reply);
            return Ok(None);
        }
        let own = self.own_row();
        let Details { protocol_low, protocol_high, .. } = hello.details;
        if protocol_low > own.protocol_high || protocol_high < own.protocol_low {
            return Err(self.refuse(sender, Refusal::Protocol));
        }
        let Some(slot) = self.add_verified(sender, header) else {
            if self.find(sender.address).is_none() && !header.leaving {
                self.handle_full_table();
                self.notices.report_rarely(self.now, Event::TableFull { address: *sender.address });
                return Err(self.refuse(sender, Refusal::Full));
            }
            return Ok(None);
        };
        let row = self.row(slot);
        let other_life = row.life.is_some_and(|life| life != hello.details.life);
        if other_life && row.holds(header.incarnation, State::Alive) {
            // The sender has restarted. It has the same incarnation as before, because it has no clock. `revive` makes
            // it take a newer one, so that all members ask for its new details.
            self.revive(slot);
        }
        self.store_details(slot, header, &hello.details);
        if header.wants_details {
            // The sender has no row for this node yet, so this node introduces itself, too.
            self.send_proof(sender.address, hello.token, sender.form());
        }
        Ok(Some(slot))
    }

    fn refuse(&mut self, sender: &Sender<'_>, reason: Refusal) -> Reject {
        let refused = Refused { echo: sender.hello.unwrap_or_default(), reason };
        let reply = Reply::Refused { refused, ack: sender.ping };
        self.queue_reply(sender.source, sender.bytes, Some(sender.form()), reply);
        Reject::Refused
    }

    /// Whether the sender of the hello uses the address of another live node. This is certain if a datagram of that
    /// node has arrived after the sender started.
    fn is_conflict(&self, address: &Address, hello: &Hello<'_>) -> bool {
        let Some(slot) = self.find(address) else { return false };
        let row = self.row(slot);
        let other_life = row.life.is_some_and(|life| life != hello.details.life);
        let begun = self.now - Duration::from_secs(u64::from(hello.uptime_s));
        row.is_live() && other_life && row.last_received.is_some_and(|at| at.instant() > begun)
    }

    /// Adds a verified sender, or updates its row. `None` if there is no room, or if an unknown sender is leaving.
    pub(super) fn add_verified(&mut self, sender: &Sender<'_>, header: &Header) -> Option<Slot> {
        let source_hash = self.source_hash_of(sender);
        let limit = self.epoch_limit();
        let outdated = self.find(sender.address).filter(|slot| {
            // The epoch of a dead row may be far in the future, because it was forged or a clock was wrong. A node that
            // restarts has an earlier epoch, and could never replace this row.
            let row = self.row(*slot);
            let is_beyond_limit = !row.is_live() && row.incarnation.epoch > limit;
            is_beyond_limit && header.incarnation < row.incarnation
        });
        if let Some(slot) = outdated {
            self.table.remove(slot);
        }
        let slot = match self.find(sender.address) {
            Some(slot) => slot,
            None if header.leaving => return None,
            None => {
                let alive = State::Alive;
                let slot =
                    self.table.insert(sender.address, header.incarnation, alive, self.now)?;
                self.change(slot, header.incarnation, alive);
                self.publish(slot);
                slot
            }
        };
        let row = self.row(slot);
        // A hello that a member sent before it left must not revive the member. Such a hello is valid for at most
        // `TOKEN_TIME`.
        let has_just_left = row.state == State::Left && self.now < row.since + TOKEN_TIME;
        let is_same_incarnation = header.incarnation == row.incarnation && !header.leaving;
        let was_dead = !row.is_live();
        if was_dead && is_same_incarnation && !has_just_left {
            self.revive(slot);
        }
        self.receive_header(slot, header);
        self.note_datagram(slot);
        // This comes after `receive_header`, which clears the hash if the member has restarted.
        self.row_mut(slot).source_hash = source_hash;
        self.record_session(slot, sender);
        if was_dead && self.row(slot).is_live() {
            self.read_table_of_returned_member(slot);
        }
        Some(slot)
    }

    /// A keyed hash of the source address; 0 if it is the advertised address.
    pub(super) fn source_hash_of(&self, sender: &Sender<'_>) -> u32 {
        if sender.source == sender.address {
            return 0;
        }
        self.hash_of_source(sender.source)
    }

    fn hash_of_source(&self, source: &Address) -> u32 {
        self.table.keyed_hash(source) as u32 | 1
    }

    /// The member that has this address, or else a live one that has introduced itself from there. Use this only for a
    /// datagram that this node cannot open, because it may read the whole table.
    pub(super) fn find_source(&self, source: &Address) -> Option<Slot> {
        self.find(source).or_else(|| {
            let hash = self.hash_of_source(source);
            let mut rows = self.table.rows_from(0);
            rows.find(|(_, row)| row.source_hash == hash && row.is_live()).map(|(slot, _)| slot)
        })
    }

    /// Handles the challenge of a member that this node knows by its source address.
    pub(super) fn receive_challenge(&mut self, from: &Address, challenge: &Challenge) {
        if challenge.observed.is_some() && !self.has_sent_token(challenge.echo, from) {
            // This node has not sent the hello, so another node advertises this node's address.
            let address = self.own_row().address;
            self.report_address_conflict(&address);
        } else {
            self.answer_challenge(from, challenge, Form::Plain);
        }
    }

    /// Answers a challenge, with which another node asks this node to introduce itself.
    pub(super) fn answer_challenge(&mut self, from: &Address, challenge: &Challenge, form: Form) {
        // The challenge has this field if the hello came from another address than the advertised one.
        self.introductions.sends_advertised |= challenge.observed.is_some();
        // An unknown node has had no chance to tell of its council. The seed gets further hellos.
        if self.find(from).is_some()
            && let Some(at) = self.seed_of_token(challenge.echo)
        {
            self.joining.record_reply(at);
        }
        if self.introductions.hellos < HELLOS_PER_PERIOD {
            self.introductions.hellos += 1;
            self.send_proof(from, challenge.token, form);
        }
    }

    pub(super) fn store_details(&mut self, slot: Slot, header: &Header, details: &Details<'_>) {
        if self.row(slot).incarnation != header.incarnation {
            return;
        }
        let (name, tags) = details.texts();
        let has_texts = self.table.has_texts(slot, name, tags);
        let row = self.row_mut(slot);
        // If the table had no room for all tags, the stored texts differ from the details although nothing has changed.
        let is_cut = row.flags.has(Flags::DETAILS_KNOWN) && row.flags.has(Flags::TAGS_CUT);
        let changed = !has_texts && !is_cut;
        let is_news = !row.flags.has(Flags::DETAILS_KNOWN) || row.id != details.id;
        row.flags.set(Flags::DETAILS_KNOWN);
        if row.life.replace(details.life) != Some(details.life) {
            row.mood = Mood::Stays;
        }
        row.id = details.id;
        let address = row.address;
        if is_news {
            self.introductions.last_with_new_details = Some(slot);
        }
        self.table.set_protocols(slot, details.protocol_low, details.protocol_high);
        if changed {
            self.set_texts(slot, name, tags);
            self.row_mut(slot).flags.set(Flags::UPDATED);
            self.table.note_event(slot);
            self.report_name_conflict(slot, name);
        }
        if u64::from(details.period_ms) != self.setup.period.as_millis() {
            let period_ms = details.period_ms;
            self.notices.report_rarely(self.now, Event::ParameterMismatch { address, period_ms });
        }
    }

    pub(super) fn set_texts(&mut self, slot: Slot, name: &str, tags: [&str; 2]) {
        if let Some(cut) = self.table.set_texts(slot, name, tags) {
            let address = self.row(cut).address;
            self.notices.report_rarely(self.now, Event::TagsCut { address });
        }
    }

    fn report_name_conflict(&mut self, slot: Slot, name: &str) {
        let id = self.row(slot).id;
        let is_other = |other: Slot, row: &Row| {
            // A node that has just moved still has a live row at its former address.
            let has_moved = id != 0 && row.id == id;
            other != slot
                && row.is_live()
                && !has_moved
                && self.table.texts(other).0 == name.as_bytes()
        };
        let other = self.table.rows_from(0).find(|(other, row)| is_other(*other, row));
        if let Some((_, other)) = other {
            let (first, second) = (other.address, self.row(slot).address);
            self.notices.report_rarely(self.now, Event::NameConflict { first, second });
        }
    }

    pub(super) fn receive_refusal(&mut self, by: &Address, refused: &Refused) {
        if let Some(at) = self.seed_of_token(Some(refused.echo)) {
            self.health.last_received = Some(self.now);
            self.joining.record_refusal(at);
            // The seed is unlikely to accept soon, so the next attempt can wait.
            self.joining.delay = DELAY_MAX;
            if !self.has_live_peers() && self.joining.seeds.len() == 1 {
                self.timers.set(Timer::Join, self.now + DELAY_MAX);
            }
            let reason = refused.reason;
            self.notices.report_rarely(self.now, Event::Refused { by: *by, reason });
        }
    }
}
