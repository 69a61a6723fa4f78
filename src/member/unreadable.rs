//! Keeps a founder without the right key from founding a second council beside a cluster that it cannot join. The members
//! answer the datagrams that they cannot accept, and the founder waits while it gets such answers. Section 2.14 of
//! `docs/wire.md` has the rules, under "Founding".

use core::iter;

use super::row::Slot;
use super::rules::Rule;
use super::state::introductions::{ClusterSign, Reply};
use super::swim::Swim;
use crate::address::Address;
use crate::limits::REPLIES;
use crate::time::{Duration, Instant};
use crate::wire::Form;

/// How long this node founds no council after a sign of a cluster that it cannot join. Members of that cluster contact
/// this node now and then, and each contact restarts the wait.
const OTHER_COUNCIL_TIME: Duration = Duration::from_secs(60);
/// The wait lasts for at least this many periods, because a probe may be the only contact.
const OTHER_COUNCIL_PERIODS: u32 = 5;

/// A member with a key sends a sealed hello right after each plain ping. It gets no key notice for this long after a
/// datagram that this node has accepted.
const TIME_WITHOUT_NOTICE: Duration = Duration::from_secs(1);

impl<const N: usize> Swim<N> {
    /// Answers a datagram that this node ignores because of its key, or for lack of one. `known` is the sender's row.
    ///
    /// A member may have another key that both nodes share, so it gets a hello under each key. Any other sender of an
    /// introduction gets a key notice. If the sender is a founder, either answer makes it wait.
    pub(super) fn answer_ignored_datagram(
        &mut self,
        from: &Address,
        known: Option<Slot>,
        is_introduction: bool,
    ) {
        if let Some(slot) = known.filter(|_| self.key_count() > 0) {
            if self.start_introduction(slot) {
                let to = self.row(slot).address;
                self.queue_hellos(&to, 0);
            }
            return;
        }
        let last_received = known.and_then(|slot| self.row(slot).last_received);
        let is_heard =
            last_received.is_some_and(|at| self.now < at.instant() + TIME_WITHOUT_NOTICE);
        // Anybody can cause a notice, so half of the queue stays free for other replies.
        if is_introduction
            && !is_heard
            && self.introductions.replies.len() < REPLIES / 2
            && self.rules.contains(Rule::SendKeyNotice)
        {
            self.queue_reply(from, u16::MAX, Some(Form::KeyNotice), Reply::KeyNotice);
        }
    }

    /// Notes that a plain datagram, which this node ignores, shows a council. This node cannot join that council, but must
    /// not found a second one.
    pub(super) fn note_plain_council(&mut self, from: &Address) {
        self.introductions.plain_council = self.sign_from(from);
    }

    fn sign_from(&self, source: &Address) -> ClusterSign {
        let wait = OTHER_COUNCIL_TIME.max(self.setup.period.times(OTHER_COUNCIL_PERIODS));
        ClusterSign { source: *source, until: self.now + wait }
    }

    /// Notes a key notice, or a sealed datagram that this node cannot open. This node may have replaced a member of the
    /// sender's cluster, but without the right key. `known` is the sender's row.
    pub(super) fn note_unreadable(&mut self, from: &Address, known: Option<Slot>) {
        if self.may_be_of_own_cluster(from, known) {
            if self.now >= self.introductions.unreadable.until {
                self.joining.forget_unreadable();
            }
            self.joining.record_unreadable(from);
            self.introductions.unreadable = self.sign_from(from);
        }
    }

    /// The seeds and the members of this node say which cluster it belongs to. If it has some, any other sender may belong
    /// to an unrelated cluster, which once had a member at this address. But a seed that seems silent may send from
    /// another address. A live member would have told of a council.
    fn may_be_of_own_cluster(&self, source: &Address, known: Option<Slot>) -> bool {
        let seeds = &self.joining.seeds;
        !known.is_some_and(|slot| self.row(slot).is_live())
            && (seeds.contains(source)
                || self.silent_seeds().next().is_some()
                || seeds.is_empty() && !self.has_live_peers())
    }

    /// See [`Node::unreadable_source`](crate::Node::unreadable_source).
    pub(crate) fn unreadable_source(&self, now: Instant) -> Option<Address> {
        let last = &self.introductions.unreadable;
        if now >= last.until {
            return None;
        }
        // The last source may have become a member. Then an earlier one still counts.
        let mut sources = iter::once(&last.source).chain(self.joining.unreadable_seeds());
        sources.find(|source| self.may_be_of_own_cluster(source, self.find_source(source))).copied()
    }

    /// The source of the last datagram that `note_plain_council` has noted, until the [wait](OTHER_COUNCIL_TIME) is over.
    pub(crate) fn plain_council_source(&self, now: Instant) -> Option<&Address> {
        let last = &self.introductions.plain_council;
        (now < last.until).then_some(&last.source)
    }
}
