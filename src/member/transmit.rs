//! Encodes the datagrams of membership. The queues do not store datagrams, but only the reasons for them, such as an
//! ack that a member waits for. This node encodes a datagram when the driver asks for it, so that the content is up to
//! date.

use super::incarnation::State;
use super::row::{Flags, Row, Slot};
use super::state::introductions::{QueuedReply, Reply};
use super::state::probing::Stage;
use super::state::reconciliation::{Pull, PullStage};
use super::swim::Swim;
use crate::address::Address;
use crate::limits::{GOSSIP_TICKS_PER_PERIOD, MTU_BYTES};
use crate::seal::Sealing;
use crate::time::Instant;
use crate::wire::{
    Buckets, Builder, Challenge, Form, Header, Outgoing, Page, PageRequest, PingReq, Rumour, Token,
    Transmit, kind,
};

/// Room for the largest rumour: its flags, the IPv6 address of the member, the incarnation, and the IPv6 address of the
/// accuser. One more byte is spare.
const RUMOUR_ROOM: usize = 1 + 18 + 11 + 18 + 1;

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
    fn start(&self, out: &mut Outgoing<'_>, to: &Address, announce: bool, wants_details: bool) {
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
    fn lacks_details(&self, slot: Slot) -> bool {
        !self.is_leaving() && !self.row(slot).flags.has(Flags::DETAILS_KNOWN)
    }

    /// Appends rumours to a datagram for the member `to`. The first one is about this member itself, if the member has
    /// to know its state in order to refute it. With `news`, as much news as fits follows. Returns `false` if there is
    /// nothing to append.
    fn encode_rumours(&mut self, out: &mut Outgoing<'_>, to: Slot, news: bool) -> bool {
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

    fn encode_ping(&mut self, out: &mut Outgoing<'_>) -> bool {
        if !core::mem::take(&mut self.probing.probe.ping_queued) {
            return false;
        }
        let target = self.probing.probe.target;
        let Some(slot) = self.find(&target) else { return false };
        if self.needs_introduction(slot) {
            // The datagram of the hello also contains the ping. The target sends a challenge before the ack, so the
            // round trip is not measured.
            self.encode_hello(out, &target);
            return true;
        }
        let session = &self.row(slot).session;
        let is_plain = self.envelope.sealing() == Some(Sealing::Accept) && !session.is_known();
        if is_plain || session.key_offset != 0 {
            // The member may have the key in use by now. Then it answers this hello, and gets that key from then on.
            self.introduce_to(slot);
        }
        if self.probing.probe.stage == Stage::Direct {
            self.probing.probe.sent = Some(self.now);
        }
        self.start(out, &self.probing.probe.target, false, self.lacks_details(slot));
        out.builder.push_section(kind::PING, &self.probing.probe.number);
        self.encode_rumours(out, slot, true);
        true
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

    fn encode_relay(&mut self, out: &mut Outgoing<'_>) -> bool {
        let Some((to, kind, number)) = self.relays.next_queued() else { return false };
        self.start(out, &to, false, false);
        out.builder.push_section(kind, &number);
        if let Some(slot) = self.find(&to) {
            self.encode_rumours(out, slot, true);
        }
        true
    }

    fn encode_ping_req(&mut self, out: &mut Outgoing<'_>) -> bool {
        while self.probing.probe.requests_queued != 0 {
            let at = self.probing.probe.requests_queued.trailing_zeros() as usize;
            self.probing.probe.requests_queued &= self.probing.probe.requests_queued - 1;
            let Some(to) = self.probing.probe.helpers.get(at) else { continue };
            let Some(slot) = self.find(to) else { continue };
            self.start(out, to, false, false);
            let probe = &self.probing.probe;
            let request = PingReq { number: probe.request_number(), target: probe.target };
            request.encode(&mut out.builder);
            self.encode_rumours(out, slot, true);
            return true;
        }
        false
    }

    fn encode_queued_hello(&mut self, out: &mut Outgoing<'_>, to: &Address, echo: Option<Token>) {
        let owner = if echo.is_none() { self.owner_of_first_token(to) } else { *to };
        self.encode_hello_with(out, to, self.token_for(&owner), echo);
    }

    fn encode_reply(&mut self, out: &mut Outgoing<'_>) -> bool {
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

    fn encode_hello(&mut self, out: &mut Outgoing<'_>, to: &Address) {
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

    /// Appends the rows of these buckets, from the row `first` on. If not all of them fit, returns the row with which
    /// the next page starts, otherwise 0.
    fn encode_rows(&self, builder: &mut Builder<'_>, buckets: u64, first: u16) -> u16 {
        for (slot, row) in self.table.rows_from(usize::from(first)) {
            if buckets >> row.bucket & 1 == 0 {
                continue;
            }
            if builder.room() < RUMOUR_ROOM {
                return slot.index() as u16;
            }
            let Row { address, incarnation, state, .. } = *row;
            Rumour { address, incarnation, state, accuser: None }.encode(builder);
        }
        0
    }

    fn encode_pull(&mut self, out: &mut Outgoing<'_>) -> bool {
        let is_queued = |pull: &Pull| pull.stage != PullStage::Free && pull.is_queued;
        let Some(at) = self.reconciliation.pulls.iter().position(is_queued) else { return false };
        self.reconciliation.pulls[at].is_queued = false;
        let pull = &self.reconciliation.pulls[at];
        self.start(out, &pull.peer, false, false);
        if pull.stage == PullStage::Offer {
            Buckets::encode(&mut out.builder, self.table.digests());
        } else {
            let request = PageRequest { buckets: pull.buckets, first: pull.first };
            request.encode(&mut out.builder);
        }
        true
    }

    fn encode_gossip(&mut self, out: &mut Outgoing<'_>) -> bool {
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
}
