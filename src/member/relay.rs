//! Relays: this node pings a member for another one (SWIM section 3.1).

use super::swim::Swim;
use crate::address::Address;
use crate::wire::PingReq;

impl<const N: usize> Swim<N> {
    pub(super) fn receive_ping_request(&mut self, requester: &Address, request: &PingReq) {
        if request.target == self.own_row().address || request.target == *requester {
            return;
        }
        // This node pings only members that it knows. For an unknown target, it sends a nack at once.
        let is_known = self.find(&request.target).is_some();
        let number = self.draw_token();
        // If the target does not answer within `wait`, this node sends a nack. The nack has to reach the requester
        // before the requester's period ends. So `wait` is 80% of the ping time-out, as in Lifeguard, but at most 40%
        // of a period.
        let wait = self.ping_timeout().scale(4, 5).min(self.setup.period.scale(2, 5));
        if !self.relays.add(self.now, requester, request, number, is_known.then_some(wait)) {
            self.stats.overflows = self.stats.overflows.wrapping_add(1);
        }
    }
}
