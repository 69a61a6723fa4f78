//! A leader whose disk has failed cannot vote for its successor, nor be elected again. So before a transfer, it finds
//! out which voters the successor reaches: it asks the successor to ping them, as for a member that does not answer.
//! A leader checks the learner of an optional change of voters in the same way.

use super::protocols::Protocols;
use crate::council::{NOBODY, Version};
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, PingReq, Token};

/// The requests are repeated after this time, because datagrams may be lost.
const INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct LinkCheck {
    /// The version that checks the disks, and the node id of the successor.
    of: (Version, u64),
    /// The number of a request has these random bytes, and then the position of the voter among the peers.
    prefix: [u8; 3],
    round_at: Instant,
    /// The position of the next voter in this round.
    next: u8,
}

impl LinkCheck {
    pub(super) const NONE: Self =
        Self { of: (Version::ZERO, NOBODY), prefix: [0; 3], round_at: Instant::ZERO, next: 0 };

    /// Call this after each datagram.
    pub(super) fn note_ack<const N: usize>(&self, protocols: &mut Protocols<N>, now: Instant) {
        let Protocols { council, swim, .. } = protocols;
        let Token([prefix @ .., position]) = swim.last_ack();
        if prefix == self.prefix && council.links_to_check(now) == Some(self.of) {
            let voter = council.peers().nth(position.into()).map(|peer| peer.voter.id);
            council.note_link(voter.unwrap_or(NOBODY));
        }
    }

    /// Encodes the next request; returns `false` if none is due.
    pub(super) fn encode_next<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let Protocols { council, swim, .. } = protocols;
        let Some(of @ (_, successor)) = council.links_to_check(now) else { return false };
        if of != self.of {
            let Token([prefix @ .., _]) = swim.draw_token();
            *self = Self { of, prefix, round_at: now, next: 0 };
        } else if now.since(self.round_at) >= INTERVAL {
            (self.round_at, self.next) = (now, 0);
        }
        let voters = || council.peers().map(|peer| peer.voter);
        let mut rest = (0..).zip(voters()).skip(self.next.into());
        let Some((position, target)) = rest.find(|(_, it)| it.id != successor) else {
            return false;
        };
        self.next = position + 1;
        let [a, b, c] = self.prefix;
        let request = PingReq { number: Token([a, b, c, position]), target: target.address };
        let to = voters().find(|it| it.id == successor);
        to.is_some_and(|to| swim.start_datagram(&to.address, out))
            && request.encode(&mut out.builder)
    }
}
