//! The requests of a node, oldest first.
//!
//! Most of many requests just wait or hold their locks. The list remembers how many of the oldest are *quiet*, and until
//! when: they have no event, nothing to send, and no lease that ends. So they cost nothing while newer ones come and go.

use heapless::Vec;

use super::request::Request;
use crate::time::Instant;

/// This many of the newest requests never count as quiet, because they are likely to change soon.
const NEWEST: usize = 2;

#[derive(Debug)]
pub(super) struct Requests<const M: usize> {
    quiet: usize,
    /// The earliest timeout of the quiet requests.
    quiet_until: Instant,
    all: Vec<Request, M>,
}

impl<const M: usize> Requests<M> {
    pub(super) const EMPTY: Self = Self { quiet: 0, quiet_until: Instant::ZERO, all: Vec::new() };

    pub(super) fn clear(&mut self) {
        self.quiet = 0;
        self.all.clear();
    }

    /// Returns `false` if there is no room.
    pub(super) fn push(&mut self, request: Request) -> bool {
        self.all.push(request).is_ok()
    }

    pub(super) fn remove(&mut self, at: usize) {
        self.get_mut(at);
        self.all.remove(at);
    }

    pub(super) fn all(&self) -> &[Request] {
        &self.all
    }

    pub(super) fn all_mut(&mut self) -> &mut [Request] {
        self.quiet = 0;
        &mut self.all
    }

    pub(super) fn position(&self, number: u32) -> Option<usize> {
        self.all.iter().rposition(|request| request.number == number)
    }

    pub(super) fn get_mut(&mut self, at: usize) -> &mut Request {
        if at < self.quiet {
            self.quiet = 0;
        }
        &mut self.all[at]
    }

    /// The requests that may have something to do at `now`.
    pub(super) fn active(&self, now: Instant) -> &[Request] {
        &self.all[if now < self.quiet_until { self.quiet } else { 0 }..]
    }

    pub(super) fn active_mut(&mut self, now: Instant) -> &mut [Request] {
        if now >= self.quiet_until {
            self.quiet = 0;
        }
        &mut self.all[self.quiet..]
    }

    /// The position of the oldest request with an event.
    pub(super) fn first_with_event(&self) -> Option<usize> {
        (self.quiet..self.all.len()).find(|at| self.all[*at].event.is_some())
    }

    pub(super) fn poll_timeout(&self, has_leader: bool) -> Instant {
        // Without a leader, nothing is sent, so `quiet_until` may be too early.
        let quiet = if has_leader { self.quiet } else { 0 };
        let first = if quiet > 0 { self.quiet_until } else { Instant::FAR_FUTURE };
        self.all[quiet..].iter().map(|it| it.poll_timeout(has_leader)).fold(first, Instant::min)
    }

    /// Removes the releases that are over, and counts further requests as quiet.
    pub(super) fn settle(&mut self, now: Instant) {
        if self.active_mut(now).iter().any(|request| request.is_release_over(now)) {
            self.quiet = 0;
            self.all.retain(|request| !request.is_release_over(now));
        }
        if self.quiet == 0 {
            self.quiet_until = Instant::FAR_FUTURE;
        }
        while self.quiet + NEWEST < self.all.len() {
            let request = &self.all[self.quiet];
            let timeout = request.poll_timeout(true);
            if timeout <= now || request.event.is_some() {
                return;
            }
            (self.quiet, self.quiet_until) = (self.quiet + 1, self.quiet_until.min(timeout));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::LockEvent;
    use super::super::request::State;
    use super::*;
    use crate::lock::name_of;
    use crate::rng::mix;
    use crate::time::Duration;

    #[test]
    fn skipping_quiet_requests_changes_no_result() {
        let (mut requests, mut now, mut skipped) = (Requests::<32>::EMPTY, Instant::ZERO, 0);
        for step in 0..20_000 {
            let random = mix(step);
            let (len, later) = (requests.all.len(), now + Duration::from_millis(random >> 54));
            let at = (random >> 8) as usize % len.max(1);
            match random % 16 {
                0..3 => _ = requests.push(Request::new(0, name_of("a"), 1, State::Waiting, later)),
                3 if len > 0 => requests.remove(at),
                4 if len > 0 => requests.get_mut(at).release(now),
                5 if len > 0 => requests.get_mut(at).event = Some(LockEvent::Delayed),
                6..9 => {
                    if let Some(at) = requests.first_with_event() {
                        requests.get_mut(at).event = None;
                    }
                }
                9 | 10 => {
                    let due = requests.active_mut(now).iter_mut().filter(|it| it.is_due(now));
                    due.for_each(|it| it.due = later);
                }
                11 => now += Duration::from_millis(random >> 58),
                _ => requests.settle(now),
            }
            let all = requests.all();
            let due = |list: &[Request]| list.iter().filter(|it| it.is_due(now)).count();
            assert_eq!(due(requests.active(now)), due(all));
            assert_eq!(requests.first_with_event(), all.iter().position(|it| it.event.is_some()));
            for has_leader in [false, true] {
                let first = all.iter().map(|it| it.poll_timeout(has_leader)).min();
                assert_eq!(requests.poll_timeout(has_leader), first.unwrap_or(Instant::FAR_FUTURE));
            }
            skipped += all.len() - requests.active(now).len();
        }
        assert!(skipped > 0);
    }
}
