//! Relays: a requester sends a `ping-req`, and this node pings the target for it.

use crate::address::Address;
use crate::limits::RELAYS;
use crate::time::{Duration, Instant};
use crate::wire::{PingReq, Token, kind};

/// The progress of a relay. The ping goes to the target. The ack or nack goes to the requester.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RelayStage {
    Free,
    PingQueued,
    /// The ping was sent, and the target has not answered yet.
    Waiting,
    AckQueued,
    NackQueued,
    /// The nack was sent. For one period, this node remembers that the target has not answered.
    Missed,
}

#[derive(Clone, Copy, Debug)]
struct Relay {
    stage: RelayStage,
    requester: Address,
    /// The number of the `ping-req`. The ack or nack to the requester repeats it.
    request_number: Token,
    target: Address,
    /// The number of this node's ping to the target.
    number: Token,
    /// When the target's time to answer ends. After a time-out: when this node forgets that the target has not
    /// answered.
    deadline: Instant,
}

impl Relay {
    const FREE: Self = Self {
        stage: RelayStage::Free,
        requester: Address::NONE,
        request_number: Token([0; 4]),
        target: Address::NONE,
        number: Token([0; 4]),
        deadline: Instant::ZERO,
    };

    /// Takes the queued section, and returns its receiver, type and number.
    fn take_queued(&mut self) -> Option<(Address, u8, Token)> {
        let (next, queued) = match self.stage {
            RelayStage::PingQueued => (RelayStage::Waiting, (self.target, kind::PING, self.number)),
            RelayStage::AckQueued => {
                (RelayStage::Free, (self.requester, kind::ACK, self.request_number))
            }
            RelayStage::NackQueued => {
                (RelayStage::Missed, (self.requester, kind::NACK, self.request_number))
            }
            RelayStage::Free | RelayStage::Waiting | RelayStage::Missed => return None,
        };
        self.stage = next;
        Some(queued)
    }
}

#[derive(Debug)]
pub(crate) struct Relays {
    places: [Relay; RELAYS],
    /// Whether a relay may have a section to send. If not, [`next_queued`](Self::next_queued) does not search.
    has_queued: bool,
}

impl Relays {
    pub(crate) const NONE: Self = Self { places: [Relay::FREE; RELAYS], has_queued: false };

    /// Adds a request. The target has to answer within `wait`. If this node does not know the target, `wait` is `None`,
    /// and the requester gets a nack at once. Returns `false` if there is no room.
    pub(crate) fn add(
        &mut self,
        now: Instant,
        requester: &Address,
        request: &PingReq,
        number: Token,
        wait: Option<Duration>,
    ) -> bool {
        // If no place is free, the request replaces one whose nack was already sent.
        let free = self.places.iter().position(|relay| relay.stage == RelayStage::Free);
        let missed = || self.places.iter().position(|relay| relay.stage == RelayStage::Missed);
        let Some(place) = free.or_else(missed).and_then(|at| self.places.get_mut(at)) else {
            return false;
        };
        let PingReq { number: request_number, target } = *request;
        *place = Relay {
            stage: if wait.is_some() { RelayStage::PingQueued } else { RelayStage::NackQueued },
            requester: *requester,
            request_number,
            target,
            number,
            deadline: now + wait.unwrap_or(Duration::ZERO),
        };
        self.has_queued = true;
        true
    }

    /// The requester gets an ack even after the nack, because the target may only be distant.
    pub(crate) fn receive_ack(&mut self, from: &Address, number: Token) {
        for relay in &mut self.places {
            if relay.stage != RelayStage::Free && relay.number == number && relay.target == *from {
                relay.stage = RelayStage::AckQueued;
                self.has_queued = true;
            }
        }
    }

    /// If a target has not answered in time, queues a nack to the requester. For the time `remembered`, this node
    /// remembers that the target has not answered.
    pub(crate) fn handle_timeout(&mut self, now: Instant, remembered: Duration) {
        for relay in self.places.iter_mut().filter(|relay| relay.deadline <= now) {
            match relay.stage {
                RelayStage::PingQueued | RelayStage::Waiting => {
                    relay.stage = RelayStage::NackQueued;
                    self.has_queued = true;
                    relay.deadline = now + remembered;
                }
                RelayStage::Missed => relay.stage = RelayStage::Free,
                RelayStage::Free | RelayStage::AckQueued | RelayStage::NackQueued => {}
            }
        }
    }

    /// Whether this node has recently relayed a ping to this member, and got no answer in time.
    pub(crate) fn has_timed_out(&self, now: Instant, target: &Address) -> bool {
        self.places.iter().any(|relay| {
            let missed = matches!(relay.stage, RelayStage::NackQueued | RelayStage::Missed);
            missed && relay.target == *target && relay.deadline > now
        })
    }

    pub(crate) fn poll_timeout(&self) -> Instant {
        let timed = |relay: &&Relay| {
            matches!(relay.stage, RelayStage::PingQueued | RelayStage::Waiting | RelayStage::Missed)
        };
        let deadlines = self.places.iter().filter(timed).map(|relay| relay.deadline);
        deadlines.fold(Instant::FAR_FUTURE, Instant::min)
    }

    /// The number of a relayed ping that this address has not answered yet.
    pub(crate) fn pending(&self, to: &Address) -> Option<Token> {
        let waiting = |r: &&Relay| r.stage == RelayStage::Waiting && r.target == *to;
        self.places.iter().find(waiting).map(|relay| relay.number)
    }

    /// Takes the next queued section, and returns its receiver, type and number.
    pub(crate) fn next_queued(&mut self) -> Option<(Address, u8, Token)> {
        if !self.has_queued {
            return None;
        }
        let next = self.places.iter_mut().find_map(Relay::take_queued);
        self.has_queued = next.is_some();
        next
    }
}
