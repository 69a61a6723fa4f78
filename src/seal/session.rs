//! Recognises recordings, which are datagrams that an attacker sends again. `docs/wire.md` has the rules.

use core::num::{NonZeroU8, NonZeroU64};

use super::sealer::Seal;
use super::stamp::Stamp;

/// How many counters a node remembers of each member. A counter is the number of a sealed datagram in its session.
const COUNTERS: usize = 4;

/// What a node knows about the sealed datagrams of one member. The member numbers its datagrams to all receivers in one
/// series. So the counters that this node receives have gaps.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Session {
    /// The session that the member uses; `None` until the member has proven it with an answer to this node.
    id: Option<NonZeroU64>,
    /// The highest counters that this node has accepted, in any order.
    counters: [u32; COUNTERS],
    /// Whether the member seals all its datagrams to this node. If so, a plain datagram from its address comes from
    /// another sender, unless the member has restarted without its key.
    pub(crate) seals_all: bool,
    /// The state or the incarnation of the member has changed since its last sealed datagram. So it may have restarted
    /// without its key. If its clock is behind, no new epoch shows that.
    pub(crate) may_be_over: bool,
    /// The last interval in which this node introduced itself to the member: a period, or a second if that is shorter.
    pub(crate) introduced: Option<Stamp>,
    /// The [offset](super::Keyring::key_at) of the key for datagrams to the member. It is 0 unless the member seems to
    /// refuse the key in use.
    pub(crate) key_offset: u8,
    /// The tick of the member's last introduction under the key that this node uses.
    pub(crate) introduced_with_own_key: Option<Stamp>,
    /// The tick of the first request that the member has not answered.
    pub(crate) unanswered_since: Option<NonZeroU8>,
}

impl Session {
    /// No session. All bytes are zero, which [`Swim::EMPTY`](crate::Swim::EMPTY) needs.
    pub(crate) const NONE: Self = Self {
        id: None,
        counters: [0; COUNTERS],
        seals_all: false,
        may_be_over: false,
        introduced: None,
        key_offset: 0,
        introduced_with_own_key: None,
        unanswered_since: None,
    };

    pub(crate) const fn is_known(&self) -> bool {
        self.id.is_some()
    }

    /// Whether the datagram belongs to this session.
    pub(crate) fn has(&self, seal: &Seal) -> bool {
        self.id == Some(seal.session)
    }

    /// Whether the datagram counts as a recording: it belongs to this session, and its counter is in `counters`, or
    /// lower than all of them.
    pub(crate) fn is_repeated(&self, seal: &Seal) -> bool {
        let least = self.counters.iter().min().copied().unwrap_or_default();
        self.has(seal) && (seal.counter <= least || self.counters.contains(&seal.counter))
    }

    /// Remembers the counter of an accepted datagram. If the datagram belongs to another session, that session replaces
    /// this one.
    pub(crate) fn record(&mut self, seal: &Seal) {
        if !self.has(seal) {
            // All entries of `counters` get this counter. So this node ignores datagrams of the new session that have
            // lower counters: they may be recordings.
            *self =
                Self { id: Some(seal.session), counters: [seal.counter; COUNTERS], ..Self::NONE };
        } else if let Some(least) = self.counters.iter_mut().min() {
            *least = seal.counter.max(*least);
        }
        self.seals_all |= !seal.is_introduction;
        self.may_be_over = false;
    }

    /// A number for this session; 0 if none is known. The tokens in this node's hellos and challenges to the member
    /// depend on this number, so a new session makes them invalid.
    pub(crate) fn number(&self) -> u64 {
        self.id.map_or(0, NonZeroU64::get)
    }
}
