//! The state of introductions, and replies that wait to be sent.

use heapless::Deque;

use crate::address::Address;
use crate::limits::REPLIES;
use crate::member::row::Slot;
use crate::time::Instant;
use crate::wire::{Form, Refused, Token};

#[derive(Debug)]
pub(crate) struct Introductions {
    pub(crate) replies: Deque<QueuedReply, REPLIES>,
    /// How many challenges this node has answered with a hello in the current protocol period.
    pub(crate) hellos: u8,
    /// Whether each datagram of this node contains its advertised address. Receivers need this if the source address is
    /// another one, for example behind a NAT.
    pub(crate) sends_advertised: bool,
    /// The member that has sent new details most recently.
    pub(crate) last_with_new_details: Option<Slot>,
    /// Two nodes that use the same address refute each other. To limit this traffic, this node does not refute the
    /// other one before this instant.
    pub(crate) refute_other_node_after: Instant,
    /// Whether an earlier life at this address may have had the incarnation of this node. A node without a clock begins
    /// each life with the same incarnation.
    pub(crate) may_repeat_incarnation: bool,
    /// The member that has most recently begun to get another key than the one in use.
    pub(crate) last_with_other_key: Option<Slot>,
}

impl Introductions {
    pub(crate) const NONE: Self = Self {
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
pub(crate) struct QueuedReply {
    pub(crate) to: Address,
    /// A longer reply is not sent. A challenge or a refusal must not be longer than the datagram that it answers.
    /// Otherwise, an attacker could amplify traffic with a forged source address.
    pub(crate) max_bytes: u16,
    /// See [`Outgoing::form`](crate::wire::Outgoing::form).
    pub(crate) form: Option<Form>,
    pub(crate) reply: Reply,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Reply {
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
