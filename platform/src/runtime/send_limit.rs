//! Keeps datagrams to machines that are off from filling the send buffer.
//!
//! Such a datagram stays in the buffer of the socket for 3 s, while the system asks the local network for the machine's
//! hardware address (arp(7)). A full buffer would hold up heartbeats and votes. So while the buffer is crowded, a
//! silent receiver gets only a few datagrams until it answers.

use midge::{Address, Duration, Instant, Node};

/// The system gives up a hardware address after this time, so the counts begin anew.
const WINDOW: Duration = Duration::from_secs(3);

/// A member is silent if nothing has come from it for this long.
const SILENCE: Duration = Duration::from_secs(1);

/// How many datagrams a silent voter gets in a window. That is enough for the usual heartbeats or elections.
const TO_VOTER: u8 = 40;

/// A look at the buffer costs a system call. If the buffer is not crowded, this many datagrams follow without one.
const UNCHECKED: u8 = 16;

/// There are `2^PLACE_BITS` counts. Addresses may share one, but with other ones in each window.
const PLACE_BITS: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Receiver {
    /// A member that has just sent something.
    Heard,
    SilentVoter,
    SilentMember,
    /// A seed, or a node that wants to join. The node itself limits how often it sends to these.
    Stranger,
}

impl Receiver {
    pub(crate) fn at<const N: usize>(address: Address, node: &Node<N>, now: Instant) -> Self {
        if node.last_received(address).is_some_and(|at| now.since(at) < SILENCE) {
            Self::Heard
        } else if node.kernel().peers().iter().any(|peer| peer.voter.address == address)
            || node.record().state.configuration.voters().any(|voter| voter.address == address)
        {
            Self::SilentVoter
        } else if node.member(address).is_some() {
            Self::SilentMember
        } else {
            Self::Stranger
        }
    }
}

pub(crate) struct SendLimit {
    /// How many datagrams each address has got in this window without answering.
    unanswered: [u8; 1 << PLACE_BITS],
    window_at: Instant,
    /// How many more datagrams need no look at the buffer.
    unchecked: u8,
}

impl SendLimit {
    pub(crate) const NEW: Self =
        Self { unanswered: [0; _], window_at: Instant::ZERO, unchecked: 0 };

    /// Whether a datagram may be sent. `buffer` returns how many bytes of the send buffer are in use, and its size.
    pub(crate) fn allows(
        &mut self,
        now: Instant,
        to: Address,
        receiver: Receiver,
        buffer: impl FnOnce() -> (u32, u32),
    ) -> bool {
        if receiver == Receiver::Heard {
            return true;
        }
        if self.unchecked > 0 {
            self.unchecked -= 1;
            return true;
        }
        let (used, size) = buffer();
        if used <= size / 8 * 3 {
            self.unchecked = UNCHECKED;
            return true;
        }
        if now.since(self.window_at) >= WINDOW {
            self.unanswered.fill(0);
            self.window_at = now;
        }
        let limit = match receiver {
            Receiver::SilentVoter => TO_VOTER,
            _ if used > size / 4 * 3 => return false,
            Receiver::SilentMember => 1,
            Receiver::Heard | Receiver::Stranger => return true,
        };
        let count = self.count(to);
        let is_allowed = *count < limit;
        *count += u8::from(is_allowed);
        is_allowed
    }

    pub(crate) fn note_received(&mut self, from: Address) {
        *self.count(from) = 0;
    }

    /// The port does not count, because all nodes of a machine have one hardware address. Unlike `rng::mix`, this hash
    /// gives each address of a /24 network its own count.
    fn count(&mut self, address: Address) -> &mut u8 {
        const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
        let mix = |hash: u64, byte: &u8| (hash ^ hash >> 32 ^ u64::from(*byte)).wrapping_mul(ODD);
        let hash = address.octets().iter().fold(self.window_at.as_micros(), mix);
        &mut self.unanswered[(hash >> (u64::BITS - PLACE_BITS)) as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::Receiver::{Heard, SilentMember, SilentVoter, Stranger};
    use super::*;

    const NOW: Instant = Instant::from_micros(100_000_000);

    fn host(number: u8) -> Address {
        Address::v4([10, 0, 0, number], 6434)
    }

    #[test]
    fn fuller_buffer_leaves_less_to_silent_receivers() {
        for (percent, expected) in
            [(36, [100, 100, 100, 100]), (75, [100, 40, 1, 100]), (76, [100, 40, 0, 0])]
        {
            let sent = [Heard, SilentVoter, SilentMember, Stranger].map(|receiver| {
                let mut limit = SendLimit::NEW;
                (0..100).filter(|_| limit.allows(NOW, host(1), receiver, || (percent, 100))).count()
            });
            assert_eq!(sent, expected, "{percent}%");
        }
    }

    #[test]
    fn each_silent_member_gets_a_datagram_in_each_window_and_after_each_answer() {
        let mut limit = SendLimit::NEW;
        let send_to_all = |limit: &mut SendLimit, now| {
            (0..=255).filter(|it| limit.allows(now, host(*it), SilentMember, || (50, 100))).count()
        };
        assert_eq!(send_to_all(&mut limit, NOW), 256);
        assert_eq!(send_to_all(&mut limit, NOW), 0);
        limit.note_received(host(7));
        assert_eq!(send_to_all(&mut limit, NOW), 1);
        assert_eq!(send_to_all(&mut limit, NOW + WINDOW), 256);
    }
}
