//! Sealed (encrypted and authenticated) datagrams. `docs/wire.md` 2.14 has the rules.
//!
//! An attacker can record sealed datagrams, and send them again. So each node numbers its sealed datagrams. A series of
//! these numbers is called a session. The receiver accepts each number of a session only once, and only if the sender
//! has proven that the session is its own. As a proof, the sender returns a token, or the number of a ping, that the
//! receiver has sent to the sender's address. Without this proof, the receiver at most asks for it, with a hello or a
//! challenge.
//!
//! A node seals with its key in use, unless the member refuses that key. It finds this out with a hello under each of its
//! keys, because each answer comes under the key of the hello. The *offset* of a key says how many keys it comes after
//! the one in use.

use core::num::NonZeroU8;

use super::introduce::Sender;
use super::swim::Swim;
use super::table::{Flags, Row, Slot};
use crate::address::Address;
use crate::event::Event;
use crate::incarnation::State;
use crate::limits::MTU_BYTES;
use crate::reject::Reject;
use crate::rules::RuleSet;
use crate::seal::{
    Keyring, Received, SESSION_BYTES, Seal, Sealer, Sealing, Session, Stamp, is_introduction,
    is_sealed,
};
use crate::time::{Duration, Instant};
use crate::wire::{Form, Outgoing, Token};

/// A node that sends only plain datagrams for this many periods counts as one without a key.
const PERIODS_WITHOUT_A_KEY: u32 = 2;

/// This node waits at most this long before it reports a node without a key, even if the periods are longer. `notices`
/// forgets a source after a minute, so a longer wait could end without a report.
const LONGEST_WITHOUT_A_KEY: Duration = Duration::from_secs(30);

/// A node may repeat an introduction after a period, and after this time at the latest. Voters without a session ignore
/// each other, so a lost hello would otherwise delay an election for a whole period.
const LONGEST_INTRODUCTION_PAUSE: Duration = Duration::from_secs(1);

/// A request counts as unanswered after two of these ticks. So the next heartbeat shows that.
const TICK: Duration = Duration::from_millis(125);

/// The count of ticks begins anew after this many, so that it fits into a `NonZeroU8`.
const TICKS: u16 = 255;

/// A rule for nodes with several keys. The council rests on these.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rule {
    /// A node with several keys greets a member under each of them if that member does not answer a request.
    GreetSilentMember,
    /// A node greets a member whenever it cannot open what may be the answer to a request.
    GreetAfterEachAnswer,
}

impl From<Rule> for u32 {
    fn from(rule: Rule) -> Self {
        rule as Self
    }
}

/// Which of these rules hold. Only tests break some, to show that they are needed.
pub(crate) type Rules = RuleSet<Rule>;

/// Handles datagrams after their decryption.
pub(crate) trait Receiver<const N: usize> {
    /// The membership, which has the keys.
    fn swim(&mut self) -> &mut Swim<N>;

    /// Handles a plain datagram, or the content of a sealed one.
    fn handle_received(
        &mut self,
        now: Instant,
        from: Address,
        received: Received<'_>,
    ) -> Result<(), Reject>;

    /// Handles a sealed datagram that none of the keys opens. Membership has handled it already.
    fn handle_unreadable(&mut self, _now: Instant, _from: Address, _bytes: &[u8]) {}
}

/// Decrypts a datagram if it is sealed, and hands it to the receiver.
#[inline]
pub(crate) fn receive<const N: usize, R: Receiver<N>>(
    receiver: &mut R,
    now: Instant,
    from: Address,
    bytes: &[u8],
) -> Result<(), Reject> {
    if is_sealed(bytes) && receiver.swim().envelope.sealing().is_some() {
        return receive_sealed(receiver, now, from, bytes);
    }
    receiver.handle_received(now, from, Received::plain(bytes))
}

/// This is a separate function, because only sealed datagrams need the stack for `text`.
#[inline(never)]
fn receive_sealed<const N: usize, R: Receiver<N>>(
    receiver: &mut R,
    now: Instant,
    from: Address,
    bytes: &[u8],
) -> Result<(), Reject> {
    let mut text = [0; MTU_BYTES];
    let swim = receiver.swim();
    if !swim.is_running() {
        return Ok(());
    }
    let own = &swim.own_row().address;
    let checked = swim.check_source(&from);
    match checked.and_then(|()| swim.envelope.unseal(own, bytes, &mut text)) {
        Ok(received) => {
            swim.notices.forget_source(&from);
            receiver.handle_received(now, from, received)
        }
        Err(reject) => {
            swim.now = now;
            swim.count_reject(reject);
            if reject == Reject::Checksum {
                let known = swim.find_source(&from);
                // If an introduction cannot be decrypted, its sender has another key or is in another cluster. With any
                // other datagram, the reason can also be that it was sent to a former address of this node. So only
                // introductions are reported. A member that works with this node may greet it under further keys.
                let is_working = |row: &Row| row.state == State::Alive && row.session.is_known();
                if is_introduction(bytes) && !known.is_some_and(|slot| is_working(swim.row(slot))) {
                    swim.notices.report_foreign_cluster(now, &from);
                }
                swim.answer_ignored_datagram(known);
                receiver.handle_unreadable(now, from, bytes);
            }
            Err(reject)
        }
    }
}

impl<const N: usize> Swim<N> {
    /// See [`Node::set_keys`](crate::Node::set_keys).
    pub fn set_keys(&mut self, keyring: Keyring, sealing: Sealing, session: [u8; SESSION_BYTES]) {
        self.update_key_offsets(&keyring);
        match self.envelope.sealer_mut() {
            Some(sealer) => (sealer.keyring, sealer.sealing) = (keyring, sealing),
            None => self.envelope.set_sealer(Sealer::new(keyring, sealing, session)),
        }
    }

    /// See [`Node::renew_session`](crate::Node::renew_session).
    pub fn renew_session(&mut self, session: [u8; SESSION_BYTES]) {
        if let Some(sealer) = self.envelope.sealer_mut() {
            sealer.renew_session(session);
        }
    }

    /// See [`Node::keyring`](crate::Node::keyring).
    #[must_use]
    pub fn keyring(&self) -> Option<(&Keyring, Sealing)> {
        self.envelope.sealer().map(|sealer| (&sealer.keyring, sealer.sealing))
    }

    /// See [`Node::has_sealed`](crate::Node::has_sealed).
    #[must_use]
    pub fn has_sealed(&self, address: Address) -> bool {
        self.find(&address).is_some_and(|slot| self.row(slot).session.is_known())
    }

    pub(super) fn accepts_plain(&mut self, from: &Address, row: Option<Slot>) -> bool {
        match self.envelope.sealing() {
            None => true,
            // A member that seals all its datagrams has not sent this plain one, unless it has restarted.
            Some(Sealing::Accept) => {
                let row = row.map(|slot| self.row(slot));
                !row.is_some_and(|row| {
                    row.is_live() && row.session.seals_all && !row.session.may_be_over
                })
            }
            Some(Sealing::Require) => {
                self.note_plain_sender(from, row);
                false
            }
        }
    }

    /// Reports the sender of a plain datagram if it seems to have no key. A node with the key may also send plain
    /// datagrams, until it knows that this node seals. So the report waits for [`PERIODS_WITHOUT_A_KEY`], and a sealed
    /// datagram from the same source cancels it.
    fn note_plain_sender(&mut self, from: &Address, row: Option<Slot>) {
        if let Some(slot) = row.filter(|slot| self.row(*slot).is_live()) {
            if self.row(slot).session.is_known() {
                return;
            }
            // If the member has the key, it answers with a sealed datagram.
            self.introduce_to(slot);
        }
        let delay = self.setup.period.times(PERIODS_WITHOUT_A_KEY).min(LONGEST_WITHOUT_A_KEY);
        self.notices.report_source(self.now, from, delay, Event::NotSealed { from: *from });
    }

    /// Answers a hello that this node ignores, or a datagram that it cannot open, if that comes from the address of this
    /// row. The member may have another key that both nodes share.
    pub(super) fn answer_ignored_datagram(&mut self, row: Option<Slot>) {
        let Some(slot) = row else { return };
        // The datagram may answer a heartbeat. Then a lost hello must not cost the leader its lease, so each request
        // allows one more greeting.
        let may_be_answer = self.row_mut(slot).session.unanswered_since.take().is_some()
            && self.rules.contains(Rule::GreetAfterEachAnswer);
        if self.start_introduction(slot) || may_be_answer {
            let to = self.row(slot).address;
            self.queue_hellos(&to, 0);
        }
    }

    /// The form of a datagram. `receiver` is the row of its receiver; a node without keys needs none.
    pub(super) fn form_of(&self, out: &Outgoing<'_>, receiver: Option<Slot>) -> Form {
        let session = receiver.map(|slot| &self.row(slot).session);
        let must_seal = self.envelope.sealing() == Some(Sealing::Require);
        match out.form {
            Some(form) if form != Form::Plain || !must_seal => form,
            _ if must_seal || session.is_some_and(Session::is_known) => {
                Form::Sealed { key_offset: session.map_or(0, |session| session.key_offset) }
            }
            _ => Form::Plain,
        }
    }

    /// Whether the member ignores this node until the two have introduced themselves to each other.
    pub(super) fn needs_introduction(&self, slot: Slot) -> bool {
        self.envelope.sealing() == Some(Sealing::Require) && !self.row(slot).session.is_known()
    }

    /// Introduces this node to a live member, [unless it has just done so](Self::start_introduction).
    pub(super) fn introduce_to(&mut self, slot: Slot) {
        if self.row(slot).is_live() && self.start_introduction(slot) {
            self.queue_datagram(slot, Flags::INTRODUCE);
        }
    }

    /// Returns `true` at the first call for this member in each period or [second](LONGEST_INTRODUCTION_PAUSE). Then the
    /// caller has to send a hello, because all further calls in this time return `false`.
    pub(super) fn start_introduction(&mut self, slot: Slot) -> bool {
        let pause = self.setup.period.min(LONGEST_INTRODUCTION_PAUSE);
        let stamp = Stamp::of(self.setup.interval_number(self.now, pause));
        self.row_mut(slot).session.introduced.replace(stamp) != Some(stamp)
    }

    /// Whether the sealed datagram may be a recording: it has arrived before, or comes too late.
    pub(super) fn is_repeated(&self, row: Option<Slot>, sender: &Sender<'_>) -> bool {
        let Some((slot, seal)) = row.zip(sender.seal) else { return false };
        self.row(slot).session.is_repeated(&seal)
    }

    /// Handles an ack from a session that the member has not proven yet. The ack proves the session if it has the
    /// number of the current ping, because this node has sent that number only to the member. Returns whether the ack
    /// has this number.
    ///
    /// An ack in an introduction proves no session, because its ping was in an introduction, too. Any node with the key
    /// can decrypt an introduction, so another node may know the number.
    pub(super) fn receive_ack_of_new_session(
        &mut self,
        row: Option<Slot>,
        sender: &Sender<'_>,
        number: Token,
    ) -> bool {
        let Some(slot) = row.filter(|_| sender.seal.is_some()) else { return false };
        let is_proven = self.pending_ping(sender.address) == Some(number);
        if is_proven {
            // This ends the probe as answered. `record_session` alone would end it without an answer.
            self.receive_ack(sender.address, number);
            if sender.seal.is_some_and(|seal| !seal.is_introduction) {
                self.record_session(slot, sender);
            }
        }
        is_proven
    }

    /// Remembers the session and the number of a sealed datagram. The caller has verified its sender.
    pub(super) fn record_session(&mut self, slot: Slot, sender: &Sender<'_>) {
        let Some(seal) = &sender.seal else { return };
        if !self.row(slot).session.has(seal) {
            self.end_probe_of_session(slot);
        }
        self.row_mut(slot).session.record(seal);
        self.note_key(slot, seal);
    }

    /// This node has accepted a plain datagram of this member. If the member may have restarted without its key, this
    /// node stops sealing to it. A member that has the key proves its session again.
    pub(super) fn end_outdated_session(&mut self, slot: Slot) {
        let session = &self.row(slot).session;
        if session.is_known() && (session.may_be_over || !self.row(slot).is_live()) {
            self.end_probe_of_session(slot);
            self.row_mut(slot).session = Session::NONE;
        }
    }

    /// Ends the current probe if it goes to this member, because the member's session ends. If the probe went on, an
    /// attacker could hold back the ack, and later prove the old session again with it.
    pub(super) fn end_probe_of_session(&mut self, slot: Slot) {
        if self.envelope.sealing().is_some() && self.pending_ping(&self.row(slot).address).is_some()
        {
            self.end_probe();
        }
    }

    pub(super) fn key_count(&self) -> u8 {
        self.keyring().map_or(0, |(keyring, _)| keyring.count())
    }

    /// Call this for each sealed request to a member. If an earlier request is still without an answer, the member may
    /// refuse the key that it gets. Then this node greets it under each key. The member itself cannot always do so: it may
    /// have forgotten this node, or not know its source address.
    pub(super) fn note_request(&mut self, slot: Slot) {
        let tick = self.setup.interval_number(self.now, TICK) % TICKS;
        let stamp = NonZeroU8::MIN.saturating_add(tick as u8);
        let since = *self.row_mut(slot).session.unanswered_since.get_or_insert(stamp);
        let is_silent = (TICKS + u16::from(stamp.get()) - u16::from(since.get())) % TICKS >= 2;
        if is_silent && self.key_count() >= 2 && self.rules.contains(Rule::GreetSilentMember) {
            self.introduce_to(slot);
        }
    }

    /// Learns from a verified datagram which key its sender accepts: a node accepts each key with which it seals.
    fn note_key(&mut self, slot: Slot, seal: &Seal) {
        let tick = self.setup.interval_number(self.now, TICK);
        let [present, previous] = [tick, tick.wrapping_sub(1)].map(|tick| Some(Stamp::of(tick)));
        let session = &mut self.row_mut(slot).session;
        if seal.key_offset == 0 {
            session.key_offset = 0;
        }
        // Other datagrams show only which key the member prefers. If they set a key, two nodes could copy an old one from
        // each other for ever.
        if !seal.is_introduction {
            return;
        }
        // A member that accepts several keys answers the hellos under all of them at once. Anything earlier does not
        // count: the member may have dropped the key in use since, and a leader has to find that out within its lease.
        let accepts_own_key = [present, previous].contains(&session.introduced_with_own_key);
        if seal.key_offset == 0 {
            session.introduced_with_own_key = present;
        } else if !accepts_own_key
            && core::mem::replace(&mut session.key_offset, seal.key_offset) == 0
        {
            self.introductions.last_with_other_key = Some(slot);
        }
    }

    /// Call this before the `new` keys replace the present ones. Each member keeps its key if this node does.
    fn update_key_offsets(&mut self, new: &Keyring) {
        let Some(old) = self.envelope.sealer().map(|sealer| &sealer.keyring) else { return };
        for Row { session, .. } in self.table.rows_mut() {
            if session.key_offset != 0 {
                session.key_offset = new.offset_of(old.key_at(session.key_offset).0).unwrap_or(0);
            }
            if old.in_use() != new.in_use() {
                session.introduced_with_own_key = None;
            }
        }
    }

    /// See [`Node::poll_member_with_other_key`](crate::Node::poll_member_with_other_key).
    pub(crate) fn poll_member_with_other_key(&mut self) -> Option<Address> {
        let slot = self.introductions.last_with_other_key.take()?;
        Some(self.row(slot)).filter(|row| row.is_live()).map(|row| row.address)
    }
}
