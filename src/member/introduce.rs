//! Introductions: how a new node proves that it receives datagrams at its address (`docs/wire.md`, section 2.4).
//!
//! Another node sends a token to this address, and the new node returns the token. The token is a keyed hash of the
//! address and the time, so nobody has to store it.

use heapless::Deque;

use super::join::DELAY_MAX;
use super::random::TOKEN_TIME;
use super::swim::Swim;
use super::table::{Flags, Row, Slot};
use super::timers::Timer;
use super::view::Member;
use crate::address::Address;
use crate::config::short_name;
use crate::event::Event;
use crate::incarnation::State;
use crate::limits::{HELLOS_PER_PERIOD, REPLIES};
use crate::reject::Reject;
use crate::seal::{Seal, Sealing};
use crate::time::{Duration, Instant};
use crate::wire::{
    Builder, Challenge, Details, Form, Header, Hello, LongDetails, Mood, Outgoing, Page, Refusal,
    Refused, Token, kind,
};

#[derive(Debug)]
pub(super) struct Introductions {
    replies: Deque<QueuedReply, REPLIES>,
    /// How many challenges this node has answered with a hello in the current protocol period.
    pub(super) hellos: u8,
    /// Whether each datagram of this node contains its advertised address. Receivers need this if the source address is
    /// another one, for example behind a NAT.
    pub(super) sends_advertised: bool,
    /// The member that has sent new details most recently.
    last_with_new_details: Option<Slot>,
    /// Two nodes that use the same address refute each other. To limit this traffic, this node does not refute the
    /// other one before this instant.
    pub(super) refute_other_node_after: Instant,
    /// Whether an earlier life at this address may have had the incarnation of this node. A node without a clock begins
    /// each life with the same incarnation.
    pub(super) may_repeat_incarnation: bool,
    /// The member that has most recently begun to get another key than the one in use.
    pub(super) last_with_other_key: Option<Slot>,
}

impl Introductions {
    pub(super) const NONE: Self = Self {
        replies: Deque::new(),
        hellos: 0,
        sends_advertised: false,
        last_with_new_details: None,
        refute_other_node_after: Instant::ZERO,
        may_repeat_incarnation: false,
        last_with_other_key: None,
    };
}

#[derive(Clone, Copy, Debug)]
pub(super) struct QueuedReply {
    pub(super) to: Address,
    /// A longer reply is not sent. A challenge or a refusal must not be longer than the datagram that it answers.
    /// Otherwise, an attacker could amplify traffic with a forged source address.
    pub(super) max_bytes: u16,
    /// See [`Outgoing::form`](crate::wire::Outgoing::form).
    pub(super) form: Option<Form>,
    pub(super) reply: Reply,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Reply {
    Hello {
        echo: Option<Token>,
    },
    /// A hello without an echo under the key of the reply's form, and under each later one.
    HellosUnderEachKey,
    Challenge {
        echo: Option<Token>,
        observed: Option<Address>,
    },
    /// `ack` answers a ping in the refused datagram, so that the sender does not suspect this node.
    Refused {
        refused: Refused,
        ack: Option<Token>,
    },
    /// Rows of the member table, from row `first` on. The page contains the rows of bucket b if bit b of `buckets` is
    /// set.
    Page {
        buckets: u64,
        first: u16,
    },
}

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
    fn owner_of_first_token(&self, to: &Address) -> Address {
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

    fn encode_queued_hello(&mut self, out: &mut Outgoing<'_>, to: &Address, echo: Option<Token>) {
        let owner = if echo.is_none() { self.owner_of_first_token(to) } else { *to };
        self.encode_hello_with(out, to, self.token_for(&owner), echo);
    }

    pub(super) fn encode_reply(&mut self, out: &mut Outgoing<'_>) -> bool {
        // The queue has no room for a whole round.
        if self.introductions.replies.is_empty()
            && let Some(seed) = self.joining.take_due_seed()
        {
            self.send_first_hello(&seed);
        }
        while let Some(QueuedReply { to, max_bytes, form, reply }) =
            self.introductions.replies.pop_front()
        {
            out.form = form;
            match reply {
                Reply::Hello { echo } => self.encode_queued_hello(out, &to, echo),
                Reply::HellosUnderEachKey => {
                    self.encode_queued_hello(out, &to, None);
                    if let Some(Form::Sealed { key_offset }) = form {
                        self.queue_hellos(&to, key_offset + 1);
                    }
                }
                Reply::Challenge { echo, observed } => {
                    let token = self.token_for(&to);
                    // A challenge that is too long goes without the observed address. If it has no echo, it goes
                    // without the advertised one.
                    for (announce, observed) in [(true, observed), (echo.is_some(), None)] {
                        self.start(out, &to, announce, false);
                        Challenge { token, echo, observed }.encode(&mut out.builder);
                        if out.builder.len() <= usize::from(max_bytes) {
                            break;
                        }
                    }
                }
                Reply::Refused { refused, ack } => {
                    self.start(out, &to, false, false);
                    if let Some(number) = ack {
                        out.builder.push_section(kind::ACK, &number);
                    }
                    refused.encode(&mut out.builder);
                }
                Reply::Page { buckets, first } => {
                    self.start(out, &to, false, false);
                    let rows = |b: &mut Builder<'_>| self.encode_rows(b, buckets, first);
                    Page::encode(&mut out.builder, buckets, first, rows);
                }
            }
            if out.builder.len() <= usize::from(max_bytes) {
                return true;
            }
            // The reply is too long, and is dropped. The next datagram uses `out`, too, and must not inherit the form.
            out.form = None;
        }
        false
    }

    pub(super) fn encode_hello(&mut self, out: &mut Outgoing<'_>, to: &Address) {
        self.encode_hello_with(out, to, self.token_for(to), None);
    }

    /// Encodes a hello. If a ping to the same address has no answer yet, adds this ping. The receiver may have ignored
    /// the ping before, because it did not know this node.
    fn encode_hello_with(
        &mut self,
        out: &mut Outgoing<'_>,
        to: &Address,
        token: Token,
        echo: Option<Token>,
    ) {
        // With an echo, this hello answers a challenge. If this node has no row for the challenger, it asks for a hello
        // in return.
        self.start(out, to, true, echo.is_some() && self.find(to).is_none());
        self.encode_details(out, Some((token, echo)));
        if let Some(number) = self.pending_ping(to).or_else(|| self.relays.pending(to)) {
            out.builder.push_section(kind::PING, &number);
        }
        // The echo verifies this node, so the receiver also accepts the rumours in this datagram.
        if let Some(slot) = self.find(to).filter(|_| echo.is_some()) {
            self.encode_rumours(out, slot, true);
        }
    }

    /// The token for a node at this address. It becomes invalid when `contact_number` changes.
    pub(super) fn token_for(&self, address: &Address) -> Token {
        self.random.token_for(self.now, address, self.contact_number(address))
    }

    /// Whether the token belongs to this address, and is still valid.
    pub(super) fn is_token_of(&self, token: Option<Token>, address: &Address) -> bool {
        token.is_some()
            && self.random.is_token_of(self.now, token, address, self.contact_number(address))
    }

    /// The tokens for this address depend on this number, which changes with the session and the epoch of the member.
    /// With each of these changes, this node forgets which datagrams it has accepted from the member. An attacker still
    /// cannot use a recorded introduction, because the change has made its token invalid.
    ///
    /// While the address has no row, the number changes whenever any row is removed, because that row may have had this
    /// address.
    fn contact_number(&self, address: &Address) -> u64 {
        if self.envelope.sealing().is_none() {
            return 0;
        }
        let Some(slot) = self.find(address) else { return !u64::from(self.table.removal_count) };
        let row = self.row(slot);
        row.session.number() ^ row.incarnation.epoch
    }

    /// See [`Node::advertise_always`](crate::Node::advertise_always).
    pub(crate) const fn advertise_always(&mut self) {
        self.introductions.sends_advertised = true;
    }

    /// Returns the member that has most recently sent new details. `None` if no member has done so since the last call.
    pub(crate) fn take_introduced(&mut self) -> Option<Address> {
        self.introductions.last_with_new_details.take().map(|slot| self.row(slot).address)
    }
}
