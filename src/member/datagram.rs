//! Handles incoming datagrams, and chooses the next outgoing one. The queues store only the reasons for datagrams, such as
//! an ack that a member waits for. A datagram is encoded when the driver asks for it, so its content is up to date.

use super::introduce::{Reply, Sender};
use super::sealing::{Receiver, receive};
use super::swim::Swim;
use super::table::{Arrival, Flags, Slot};
use crate::address::Address;
use crate::event::Event;
use crate::incarnation::State;
use crate::limits::MTU_BYTES;
use crate::reject::Reject;
use crate::seal::{Received, is_sealed};
use crate::time::Instant;
use crate::wire::{
    Datagram, Form, Header, Hello, Outgoing, Rumour, Section, Sections, Transmit, kind,
};

/// The cost of a request for a page of the member table. All requests of a member together may cost at most
/// [`REQUESTS_PER_PERIOD`](crate::limits::REQUESTS_PER_PERIOD) in a period.
const COST_OF_PAGE: u8 = 1;

/// The cost of any other request.
const COST_OF_OTHERS: u8 = 16;

/// A member's datagram with sections for other parts of the core, such as the council.
#[derive(Clone, Copy, Debug)]
pub struct FromMember<'a> {
    /// The address where the member receives datagrams.
    pub(crate) sender: Address,
    /// All sections of the datagram, including those of membership.
    pub(crate) sections: Sections<'a>,
    pub(crate) is_sealed: bool,
    /// The member has restarted since it has sent this datagram.
    pub(crate) is_of_earlier_run: bool,
}

impl<const N: usize> Receiver<N> for Swim<N> {
    fn swim(&mut self) -> &mut Self {
        self
    }

    fn handle_received(
        &mut self,
        now: Instant,
        from: Address,
        received: Received<'_>,
    ) -> Result<(), Reject> {
        self.receive_datagram(now, from, received).map(drop)
    }
}

impl<const N: usize> Swim<N> {
    /// See [`Node::handle_datagram`](crate::Node::handle_datagram).
    pub fn handle_datagram(
        &mut self,
        now: Instant,
        from: Address,
        bytes: &[u8],
    ) -> Result<(), Reject> {
        receive(self, now, from, bytes)
    }

    /// Handles a datagram. Returns it if it has sections for other parts of the core, such as the council.
    #[inline]
    pub(crate) fn receive_datagram<'a>(
        &mut self,
        now: Instant,
        from: Address,
        received: Received<'a>,
    ) -> Result<Option<FromMember<'a>>, Reject> {
        self.now = now;
        if !self.is_running() {
            return Ok(None);
        }
        let accepted = self.receive(&from, received);
        self.table.pin(None);
        match accepted {
            Ok(_) => {
                self.stats.datagrams_in = self.stats.datagrams_in.wrapping_add(1);
                let bytes = received.sent_bytes as u64;
                self.stats.bytes_in = self.stats.bytes_in.wrapping_add(bytes);
            }
            Err(reject) => {
                self.count_reject(reject);
                if reject == Reject::Checksum {
                    self.notices.report_foreign_cluster(now, &from);
                }
            }
        }
        accepted
    }

    /// Whether this key notice is from a node of this cluster. If so, it is counted and reported.
    pub(crate) fn accept_key_notice(&mut self, now: Instant, from: Address, bytes: &[u8]) -> bool {
        let is_own = self.is_running()
            && self.check_source(&from).is_ok()
            && self.envelope.has_checksum(bytes);
        if is_own {
            self.count_reject(Reject::Unproven);
            if self.envelope.sealing().is_none() {
                self.notices.report_rarely(now, Event::NoKey { from });
            }
        }
        is_own
    }

    pub(super) fn check_source(&self, from: &Address) -> Result<(), Reject> {
        if !from.is_usable() {
            return Err(Reject::Source);
        }
        if *from == self.own_row().address {
            return Err(Reject::Own);
        }
        Ok(())
    }

    pub(super) fn count_reject(&mut self, reject: Reject) {
        let count = &mut self.stats.rejects[reject.index()];
        *count = count.wrapping_add(1);
    }

    fn receive<'a>(
        &mut self,
        from: &Address,
        received: Received<'a>,
    ) -> Result<Option<FromMember<'a>>, Reject> {
        self.check_source(from)?;
        if received.seal.is_none() && is_sealed(received.bytes) {
            self.notices.report_rarely(self.now, Event::NoKey { from: *from });
        }
        let datagram = self.envelope.open(&received)?;
        let address = datagram.header.advertised.as_ref().unwrap_or(from);
        let known = self.find(address);
        let is_accepted = received.seal.is_some() || self.accepts_plain(from, known);
        if !is_accepted {
            self.answer_ignored_datagram(known.filter(|_| datagram.has(kind::HELLO)));
            return Err(Reject::Version);
        }
        // A member with the key answers a plain hello with a plain challenge, too.
        if let Some(slot) = known
            && received.seal.is_none()
            && !datagram.has(kind::CHALLENGE)
        {
            self.end_outdated_session(slot);
        }
        let (hello, ping) = &datagram.greeting();
        // `unseal` or `open` has checked the length, so it fits into 16 bits.
        let bytes = received.bytes.len() as u16;
        let token = hello.as_ref().map(|hello| hello.token);
        let seal = received.seal;
        let sender = Sender { address, source: from, bytes, ping: *ping, hello: token, seal };
        let advertised = datagram.header.advertised;
        if advertised.is_some_and(|address| address == self.own_row().address) {
            return Err(self.receive_from_own_address(&sender, hello.as_ref()));
        }
        if self.is_repeated(known, &sender) {
            return Err(Reject::Unproven);
        }
        let member = match hello {
            // If this node refuses the hello, it ignores the rest of the datagram, too.
            Some(hello) => self.receive_hello(&sender, &datagram.header, hello)?,
            None => known.filter(|slot| self.row(*slot).is_live() && self.is_from(*slot, &sender)),
        };
        match member {
            Some(slot) => self.handle_member_datagram(slot, &sender, &datagram),
            None if hello.is_none() => {
                let result = self.receive_from_unverified(known, &sender, &datagram);
                // Gossip may take a distant voter for failed, although it answers in time for a lease.
                let is_failed = |slot: &Slot| {
                    self.row(*slot).state == State::Failed && self.is_from(*slot, &sender)
                };
                match known.filter(is_failed) {
                    Some(slot) if datagram.is_for_council() => self.record_session(slot, &sender),
                    _ => return result.map(|()| None),
                }
            }
            // `receive_hello` has queued a challenge, or the unknown sender is leaving.
            None => return Ok(None),
        }
        Ok(datagram.has_sections_for_other_parts().then(|| FromMember {
            sender: *address,
            sections: datagram.sections(),
            is_sealed: received.seal.is_some(),
            is_of_earlier_run: member.is_some_and(|slot| {
                datagram.header.incarnation.epoch < self.row(slot).incarnation.epoch
            }),
        }))
    }

    /// Handles a datagram that advertises this node's own address. Reports an address conflict if the datagram has a
    /// plain hello with another `life` than this node's. (Each node draws this random number when it starts.) Without a
    /// hello, this node may have sent the datagram itself. A sealed hello does not count, because an attacker may have
    /// recorded it before this node restarted. Plain datagrams have no protection from attackers.
    fn receive_from_own_address(
        &mut self,
        sender: &Sender<'_>,
        hello: Option<&Hello<'_>>,
    ) -> Reject {
        let is_other_life = hello.is_some_and(|hello| hello.details.life != self.setup.life);
        if is_other_life && sender.seal.is_none() {
            let address = self.own_row().address;
            self.report_address_conflict(&address);
        }
        Reject::Own
    }

    /// Whether a datagram without a hello comes from this member. A sealed datagram has to belong to the member's
    /// session. A plain one has to come from the member's address, or from the source address of the member's
    /// introduction.
    fn is_from(&self, slot: Slot, sender: &Sender<'_>) -> bool {
        let row = self.row(slot);
        if let Some(seal) = &sender.seal {
            // Without a hello, an introduction is a challenge or a refusal. An attacker may have recorded it on its way
            // to another node. So `receive_from_unverified` checks whether it returns a token of this node.
            return row.session.has(seal) && !seal.is_introduction;
        }
        let source_hash = self.source_hash_of(sender);
        source_hash == 0 || row.source_hash == source_hash
    }

    /// Handles a datagram that has no hello, and whose sender is not verified. Ignores all sections except those that
    /// return the number of a ping or a token from this node.
    fn receive_from_unverified(
        &mut self,
        known: Option<Slot>,
        sender: &Sender<'_>,
        datagram: &Datagram<'_>,
    ) -> Result<(), Reject> {
        let mut is_proven = false;
        let mut is_reply = false;
        for section in datagram.sections() {
            match &section {
                Section::Challenge(challenge) => {
                    is_reply = true;
                    let proves_address = self.is_token_of(challenge.echo, sender.address);
                    let seed = self.seed_of_token(challenge.echo);
                    let returns_own_token = self.has_sent_token(challenge.echo, sender.address);
                    is_proven |= returns_own_token;
                    // A sender without a row gets none yet, because it may still refuse this node's hello.
                    if proves_address && known.is_some() {
                        self.add_verified(sender, &datagram.header);
                    }
                    if returns_own_token {
                        self.answer_challenge(sender.address, challenge, sender.form());
                        self.retry_join_soon(seed);
                    }
                }
                Section::Ack(number) => {
                    is_reply = true;
                    self.relays.receive_ack(sender.address, *number);
                    is_proven |= self.receive_ack_of_new_session(known, sender, *number);
                }
                Section::Refused(refused) => {
                    is_reply = true;
                    self.receive_refusal(sender.address, refused);
                }
                _ => {}
            }
        }
        if is_proven {
            return Ok(());
        }
        let live = known.filter(|slot| self.row(*slot).is_live());
        // A sender that leaves needs no row. But if its row says that it has failed, members would expect it back.
        let has_failed = known.is_some_and(|slot| self.row(slot).state == State::Failed);
        if let Some(slot) = live.filter(|_| sender.seal.is_some()) {
            // This node sends a hello, not a challenge. The member would ignore a challenge without an echo, because it
            // could be a recording.
            self.introduce_to(slot);
        } else if let Some(slot) = live.filter(|_| datagram.has(kind::CHALLENGE)) {
            // Both nodes may send from new source addresses, so that neither believes the challenges of the other one.
            if self.start_introduction(slot) {
                let hello = Reply::Hello { echo: None };
                self.queue_reply(sender.address, u16::MAX, Some(Form::Plain), hello);
            }
        } else if !is_reply && (!datagram.header.leaving || has_failed) {
            // A reply is not answered with a challenge. Otherwise, two nodes that do not know each other would
            // challenge each other for ever.
            //
            // The advertised address may be forged. So the challenge goes there only if it is the address of a live
            // member, and otherwise to the source address.
            let to = if live.is_some() { sender.address } else { sender.source };
            let reply = Reply::Challenge { echo: None, observed: None };
            self.queue_reply(to, sender.bytes, Some(sender.form()), reply);
        }
        Err(Reject::Unproven)
    }

    fn handle_member_datagram(&mut self, slot: Slot, sender: &Sender<'_>, datagram: &Datagram<'_>) {
        let header = &datagram.header;
        // New members in this datagram may evict dead rows, but not the row of the sender.
        self.table.pin(Some(slot));
        self.record_session(slot, sender);
        self.receive_header(slot, header);
        if !datagram.is_request() {
            self.row_mut(slot).session.unanswered_since = None;
        }
        if !datagram.has(kind::CHALLENGE) {
            self.note_datagram(slot);
        }
        let mut sections = datagram.sections();
        // `for` would copy each section, and so need more stack.
        while let Some(section) = &sections.next() {
            self.receive_section(slot, sender.address, header, section);
        }
        // A goodbye holds for the rest of the member's life: an earlier datagram may arrive after it.
        if !header.mood.stays() && header.incarnation >= self.row(slot).incarnation {
            self.row_mut(slot).mood = header.mood;
        }
        // `receive_hello` has already answered a hello that wants details.
        let wants_details = header.wants_details && sender.hello.is_none();
        if wants_details && self.count_request(slot, COST_OF_OTHERS) {
            self.queue_datagram(slot, Flags::SEND_DETAILS);
        }
        self.compare_digest(slot, header.digest, header.partial);
        self.supersede_earlier_life();
    }

    fn receive_section(
        &mut self,
        slot: Slot,
        from: &Address,
        header: &Header,
        section: &Section<'_>,
    ) {
        match section {
            Section::Ping(number) => {
                self.row_mut(slot).ack = *number;
                self.queue_datagram(slot, Flags::SEND_ACK);
            }
            Section::Ack(number) => {
                self.receive_ack(from, *number);
                self.relays.receive_ack(from, *number);
            }
            Section::PingReq(request) => {
                if self.count_request(slot, COST_OF_OTHERS) {
                    self.receive_ping_request(from, request);
                }
            }
            Section::Nack(number) => {
                self.receive_nack(from, *number);
            }
            Section::Rumours(rumours) => {
                for rumour in *rumours {
                    self.receive_rumour(slot, &rumour, false);
                }
            }
            Section::Details(details) => {
                self.store_details(slot, header, details);
            }
            // `receive_hello` has handled the hello.
            Section::Hello(_) => {}
            Section::Challenge(challenge) => {
                // A member that sends a challenge has ignored this node's datagrams, and with them the rumour that it
                // is suspect. So its time to refute starts again. Only the first challenge has this effect, because
                // otherwise the suspicion might never end.
                let now = self.now;
                let row = self.row_mut(slot);
                if row.state == State::Suspect && !row.flags.has(Flags::CHALLENGES) {
                    row.since = now;
                }
                row.flags.set(Flags::CHALLENGES);
                // The member may have sent the challenge to the source address of this node's datagrams. So the
                // challenge does not show that the member can reach this node's advertised address.
                row.last_received = None;
                self.receive_challenge(from, challenge);
            }
            Section::PageRequest(request) => {
                if self.count_request(slot, COST_OF_PAGE) {
                    self.receive_page_request(from, request);
                }
            }
            Section::Page(page) => self.receive_page(slot, page),
            Section::Buckets(buckets) => {
                if self.count_request(slot, COST_OF_OTHERS) {
                    self.receive_digests(from, *buckets);
                }
            }
            Section::Refused(refused) => self.receive_refusal(from, refused),
            // Other parts of the core handle these sections.
            Section::Unknown(kind) if kind::is_assigned(*kind) => {}
            Section::Unknown(_) => {
                self.stats.unknown_sections = self.stats.unknown_sections.wrapping_add(1);
            }
        }
    }

    /// Records that a member has sent this node a datagram, so this node is not isolated. Do not call this for a
    /// challenge: it may arrive even if this node receives nothing at its advertised address.
    pub(super) fn note_datagram(&mut self, slot: Slot) {
        self.health.last_received = Some(self.now);
        self.health.last_sender = Some(slot);
        self.health.is_isolated = false;
        self.row_mut(slot).flags.clear(Flags::CHALLENGES);
    }

    /// Handles what the header of a datagram says about its sender: the incarnation and the state.
    pub(super) fn receive_header(&mut self, slot: Slot, header: &Header) {
        let now = self.now;
        let state = if header.leaving { State::Left } else { State::Alive };
        let incarnation = header.incarnation;
        self.note_epoch(incarnation.epoch);
        let row = self.row_mut(slot);
        row.last_received = Some(Arrival::at(now));
        if row.holds(incarnation, state) {
            return;
        }
        let address = row.address;
        self.receive_rumour(slot, &Rumour { address, incarnation, state, accuser: None }, false);
        let row = self.row(slot);
        let is_outdated = incarnation < row.incarnation
            || (incarnation == row.incarnation && row.state != state && !header.leaving);
        if is_outdated && self.now >= row.send_its_state_after {
            self.queue_datagram(slot, Flags::SEND_ITS_STATE);
        }
    }

    /// See [`Node::poll_transmit`](crate::Node::poll_transmit).
    #[must_use]
    pub fn poll_transmit(
        &mut self,
        now: Instant,
        buffer: &mut [u8; MTU_BYTES],
    ) -> Option<Transmit> {
        let mut out = self.start_transmit(buffer);
        self.encode_next(now, &mut out).then(|| self.close(out))
    }

    /// Creates an empty datagram in this buffer.
    pub(crate) fn start_transmit<'a>(&self, buffer: &'a mut [u8; MTU_BYTES]) -> Outgoing<'a> {
        self.envelope.start(buffer)
    }

    /// Encodes the next datagram of membership. Returns `false` if there is none.
    pub(crate) fn encode_next(&mut self, now: Instant, out: &mut Outgoing<'_>) -> bool {
        self.now = now;
        self.is_running()
            && (self.encode_ping(out)
                || self.encode_queued(out)
                || self.encode_relay(out)
                || self.encode_ping_req(out)
                || self.encode_reply(out)
                || self.encode_pull(out)
                || self.encode_gossip(out))
    }

    /// Call this for each datagram to a member. If the member's address is IPv6 and this node's is IPv4, or the other
    /// way round, this sets [`Flags::OTHER_FAMILY`] until the member answers (`docs/wire.md` 2.7). Firmware that uses
    /// [`Swim`] alone does not need this, because it has only one address family.
    #[inline(never)]
    pub(crate) fn note_family(&mut self, to: &Address) {
        if to.is_v4() == self.own_row().address.is_v4() {
            return;
        }
        let Some(slot) = self.find(to) else { return };
        let row = self.row_mut(slot);
        row.flags.clear(Flags::OTHER_FAMILY);
        if row.last_received.is_none() {
            row.flags.set(Flags::OTHER_FAMILY);
        }
    }

    /// Starts a datagram for the sections of another part of the core, such as the council. Returns `false` if this
    /// node is not running, and so must not send.
    pub(crate) fn start_datagram(&mut self, to: &Address, out: &mut Outgoing<'_>) -> bool {
        let is_running = self.is_running();
        if is_running {
            self.start(out, to, false, false);
        }
        is_running
    }

    /// Finishes a datagram and counts it.
    pub(crate) fn close(&mut self, mut out: Outgoing<'_>) -> Transmit {
        let receiver = self.envelope.sealing().and_then(|_| self.find(&out.to));
        let form = self.form_of(&out, receiver);
        if matches!(form, Form::Sealed { .. })
            && !out.is_introduction()
            && let Some(slot) = receiver
        {
            if self.needs_introduction(slot) {
                self.introduce_to(slot);
            } else if out.expects_answer() {
                self.note_request(slot);
            }
        }
        let len = self.envelope.close(&mut out, form);
        self.stats.datagrams_out = self.stats.datagrams_out.wrapping_add(1);
        self.stats.bytes_out = self.stats.bytes_out.wrapping_add(len as u64);
        Transmit { to: out.to, len }
    }

    /// Starts a datagram. With `announce`, its header always contains this node's advertised address. With
    /// `wants_details`, it asks for the receiver's details.
    pub(super) fn start(
        &self,
        out: &mut Outgoing<'_>,
        to: &Address,
        announce: bool,
        wants_details: bool,
    ) {
        let own = self.own_row();
        let header = Header {
            advertised: (announce || self.introductions.sends_advertised).then_some(own.address),
            partial: self.is_partial(),
            wants_details,
            leaving: self.is_leaving(),
            incarnation: own.incarnation,
            digest: self.table.digest(),
            mood: own.mood,
        };
        out.start(to, &header);
    }

    /// Whether a datagram to this member should ask for the member's details. Use this only for datagrams that a timer
    /// causes, such as pings. If replies asked, too, two nodes could send each other replies for ever.
    pub(super) fn lacks_details(&self, slot: Slot) -> bool {
        !self.is_leaving() && !self.row(slot).flags.has(Flags::DETAILS_KNOWN)
    }

    /// Encodes a datagram for the next member in the queue. The flags of its row say what the member has to get.
    fn encode_queued(&mut self, out: &mut Outgoing<'_>) -> bool {
        let Some(slot) = self.table.next_queued() else { return false };
        let row = self.row_mut(slot);
        let flags = row.flags;
        if flags.has(Flags::INTRODUCE) {
            let address = row.address;
            row.flags.clear(Flags::INTRODUCE);
            // The hello has a datagram of its own. If the member has to get more, it returns to the queue.
            if !flags.is_only(Flags::INTRODUCE) {
                self.queue_datagram(slot, Flags::default());
            }
            out.form = Some(Form::Sealed { key_offset: 0 });
            self.encode_hello(out, &address);
            self.queue_hellos(&address, 1);
            return true;
        }
        row.flags.clear(Flags::SEND_ACK);
        row.flags.clear(Flags::SEND_DETAILS);
        row.flags.clear(Flags::REQUEST_DETAILS);
        row.flags.clear(Flags::SEND_NEWS);
        let row = self.row(slot);
        self.start(out, &row.address, false, flags.has(Flags::REQUEST_DETAILS));
        if flags.has(Flags::SEND_ACK) {
            out.builder.push_section(kind::ACK, &row.ack);
        }
        if flags.has(Flags::SEND_DETAILS) {
            self.encode_details(out, None);
        }
        // If this datagram only tells the member its own state, the member may be dead. Then it gets no news: each
        // rumour is sent only a limited number of times, and should reach live members.
        self.encode_rumours(out, slot, !flags.is_only(Flags::SEND_ITS_STATE));
        true
    }
}
