//! One row of the member table.

use core::num::{NonZeroU16, NonZeroU64};

use crate::address::Address;
use crate::incarnation::{Incarnation, State};
use crate::limits::CONFIRMATIONS;
use crate::seal::Session;
use crate::time::Instant;
use crate::wire::{Mood, Token};

/// The place of a row in the table. When the row is removed, another one may get this place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Slot(NonZeroU16);

impl Slot {
    pub(crate) const OWN: Self = Self(NonZeroU16::MIN);

    pub(crate) const fn new(index: usize) -> Option<Self> {
        if index >= u16::MAX as usize {
            return None;
        }
        match NonZeroU16::new(index as u16 + 1) {
            Some(number) => Some(Self(number)),
            None => None,
        }
    }

    pub(crate) const fn index(self) -> usize {
        self.0.get() as usize - 1
    }
}

/// When a datagram has arrived. An `Option` of it has 8 bytes, and not 16 like that of an [`Instant`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival(NonZeroU64);

impl Arrival {
    pub(crate) const fn at(now: Instant) -> Self {
        Self(NonZeroU64::MIN.saturating_add(now.as_micros()))
    }

    pub(crate) const fn instant(self) -> Instant {
        Instant::from_micros(self.0.get() - 1)
    }
}

/// How many accusers a row can store: the member that has started the suspicion, and those that have confirmed it.
pub(crate) const ACCUSERS: usize = 1 + CONFIRMATIONS;

/// Properties of a row, as bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Flags(u16);

impl Flags {
    /// This node has to send an ack to the member, with the number in the row's `ack`.
    pub(crate) const SEND_ACK: Self = Self(1);
    /// This node has to tell the member which state the row has, so that the member can refute it.
    pub(crate) const SEND_ITS_STATE: Self = Self(2);
    /// This node has to send its own details to the member.
    pub(crate) const SEND_DETAILS: Self = Self(4);
    /// The row has the details of its incarnation.
    pub(crate) const DETAILS_KNOWN: Self = Self(8);
    pub(crate) const REQUEST_DETAILS: Self = Self(16);
    /// Name or tags have changed, or the member has restarted. The application does not know yet.
    pub(crate) const UPDATED: Self = Self(32);

    /// This node has to send the news to the member at once, without waiting for the next gossip.
    pub(crate) const SEND_NEWS: Self = Self(64);
    /// The member and this node have addresses of different families (IPv4 and IPv6), and the member has not answered
    /// yet. Maybe the two cannot reach each other, so silence is no sign of a failure: see `Swim::note_family`.
    pub(crate) const OTHER_FAMILY: Self = Self(128);
    /// This node has to send a sealed hello to the member, because it does not know the member's session.
    pub(crate) const INTRODUCE: Self = Self(256);
    /// The table had no room for all tags of the member.
    pub(crate) const TAGS_CUT: Self = Self(512);
    /// The last datagram of the member was a challenge.
    pub(crate) const CHALLENGES: Self = Self(1024);
    /// This node has asked the member for missing details in the period `budget_period`.
    pub(crate) const ASKED: Self = Self(2048);
    /// The member has sent an outdated rumour. This node has to send the newer one to the member.
    pub(crate) const CORRECTION: Self = Self(Self::SEND_ITS_STATE.0 | Self::SEND_NEWS.0);

    pub(crate) const fn has(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    /// Whether `reason` is the only reason for a datagram.
    pub(crate) const fn is_only(self, reason: Self) -> bool {
        const REASONS: u16 = Flags::SEND_ACK.0
            | Flags::SEND_ITS_STATE.0
            | Flags::SEND_DETAILS.0
            | Flags::REQUEST_DETAILS.0
            | Flags::INTRODUCE.0
            | Flags::SEND_NEWS.0;
        self.0 & REASONS == reason.0
    }

    pub(crate) const fn set(&mut self, other: Self) {
        self.0 |= other.0;
    }

    pub(crate) const fn clear(&mut self, other: Self) {
        self.0 &= !other.0;
    }
}

/// The kinds of lists in the table. A row can be in one list of each kind at a time.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    /// Rows that are news. Rows that were sent the same number of times are in the same list.
    News,
    /// Members to which this node has to send a datagram.
    Queued,
    /// Rows with an event for the application.
    Events,
    /// Dead members: there is one list of failed members, and one of those that have left.
    Gone,
}

/// The table has three arrays: the probe order, the heap of deadlines, and the first rows of the hash chains. Row `i`
/// stores entry `i` of each array.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Places {
    pub(crate) order: Option<Slot>,
    pub(crate) heap: Option<Slot>,
    pub(crate) chain: Option<Slot>,
}

impl Places {
    const EMPTY: Self = Self { order: None, heap: None, chain: None };
}

const KINDS: usize = Kind::Gone as usize + 1;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Link {
    pub(crate) previous: Option<Slot>,
    pub(crate) next: Option<Slot>,
}

impl Link {
    pub(crate) const NONE: Self = Self { previous: None, next: None };
}

/// What this node stores about one member. The empty row has only zero bytes.
#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) address: Address,
    pub(crate) state: State,
    pub(crate) flags: Flags,
    /// What the last datagram of the member has said.
    pub(crate) mood: Mood,
    pub(crate) incarnation: Incarnation,
    /// The last change of state. For a suspect, the start of its time to refute.
    pub(crate) since: Instant,
    /// When this node checks whether a suspicion is over, or whether it can remove the row of a dead member.
    pub(crate) deadline: Instant,
    /// When the last datagram of the member arrived. `None` if it was a challenge, or if there was none.
    pub(crate) last_received: Option<Arrival>,
    /// Before this instant, this node starts no reconciliation with the member, even if their digests differ.
    pub(crate) pull_after: Instant,
    /// How many successive reconciliations have changed nothing.
    pub(crate) fruitless_pulls: u8,

    /// If the member sends an outdated state before this instant, this node does not correct it.
    pub(crate) send_its_state_after: Instant,
    /// The total cost of the member's requests in `budget_period`, at most `REQUESTS_PER_PERIOD`.
    pub(crate) requests: u8,
    /// How many suspicions and failures this node has accepted from the member in `budget_period`, at most
    /// `ACCUSATIONS_PER_PERIOD`.
    pub(crate) accusations: u8,
    /// The period that `requests`, `accusations` and the flag `ASKED` belong to.
    pub(crate) budget_period: u16,
    /// The members that suspect this one. The first has started the suspicion.
    pub(crate) accusers: [Option<Slot>; ACCUSERS],
    /// How often the row was sent as news.
    pub(crate) sent: u8,
    /// The state that the application knows from the last event, plus 1; 0 if there was no event.
    pub(crate) reported: u8,

    /// The number of the member's last ping, for the next ack.
    pub(crate) ack: Token,
    /// A keyed hash of the member's source address; 0 if that is the advertised address, or not known.
    pub(crate) source_hash: u32,
    /// What this node knows about the member's sealed datagrams.
    pub(crate) session: Session,
    pub(crate) rtt_us: u32,
    /// The number of the member's life (one run of that node). `None` until this node has the details of this life.
    pub(crate) life: Option<Token>,
    pub(crate) id: u64,
    /// The lowest and the highest protocol of the member; 0 = not known yet, which counts as protocol 1.
    pub(crate) protocol_low: u8,
    pub(crate) protocol_high: u8,
    /// The group of rows to which this row belongs in a reconciliation.
    pub(crate) bucket: u8,

    /// The next row in the same hash chain. For a free row, the next free one.
    pub(crate) chained: Option<Slot>,
    /// The place in the probe order and in the deadline heap, plus 1; 0 = none.
    pub(crate) order_at: u16,
    pub(crate) heap_at: u16,
    pub(crate) links: [Link; KINDS],

    /// The place of the name and the tags in the table's store; 0 = not known yet.
    pub(crate) text: u32,

    /// These entries belong to the table, not to this member. In a small cluster, separate arrays would take up more
    /// memory pages.
    pub(crate) places: Places,
}

impl Row {
    pub(crate) const EMPTY: Self = Self {
        address: Address::NONE,
        state: State::Alive,
        flags: Flags(0),
        mood: Mood::Stays,
        incarnation: Incarnation::ZERO,
        since: Instant::ZERO,
        deadline: Instant::ZERO,
        last_received: None,
        pull_after: Instant::ZERO,
        fruitless_pulls: 0,
        send_its_state_after: Instant::ZERO,
        requests: 0,
        accusations: 0,
        budget_period: 0,
        accusers: [None; ACCUSERS],
        sent: 0,
        reported: 0,
        ack: Token([0; 4]),
        source_hash: 0,
        session: Session::NONE,
        rtt_us: 0,
        life: None,
        id: 0,
        protocol_low: 0,
        protocol_high: 0,
        bucket: 0,
        chained: None,
        order_at: 0,
        heap_at: 0,
        links: [Link::NONE; KINDS],
        text: 0,
        places: Places::EMPTY,
    };

    pub(crate) fn clear(&mut self) {
        *self = Self { places: self.places, ..Self::EMPTY };
    }

    /// A free row has port 0, which no member has.
    pub(crate) fn is_used(&self) -> bool {
        self.address.port() != 0
    }

    pub(crate) fn is_live(&self) -> bool {
        self.is_used() && self.state.is_live()
    }

    pub(crate) fn holds(&self, incarnation: Incarnation, state: State) -> bool {
        self.state == state && self.incarnation == incarnation
    }

    /// The number of accusers. They are at the front of the array, so this is also the place of the next one.
    #[inline(never)]
    pub(crate) fn accuser_count(&self) -> usize {
        self.accusers.iter().flatten().count()
    }
}
