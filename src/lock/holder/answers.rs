//! Handles the leader's answers to requests for locks: rules 2, 4 and 5 of `docs/locks.md`.

use super::request::{Request, State};
use super::{Answer, Grant, Held, Holder, LockEvent, Refusal};
use crate::council::{LeaseEnd, Now};
use crate::lock::codec::Answers;
use crate::lock::lease::{Stamp, is_held};
use crate::lock::{Rule, name_of};
use crate::time::{Duration, Instant};

impl<const M: usize> Holder<M> {
    /// The end of the lease that an answer grants or renews. The lease counts from when this node sent the request.
    /// Only a test that breaks rule 2 counts from `now`.
    fn lease_end(&self, now: Instant, stamp: &Stamp, length: Duration) -> LeaseEnd {
        if self.rules.contains(Rule::CountFromSending) {
            stamp.lease_end(length)
        } else {
            Stamp { sent: now, ..*stamp }.lease_end(length)
        }
    }

    pub(super) fn handle_answers(&mut self, now: &Now, answers: &Answers<'_>) {
        let Answers { stamp, length, items } = *answers;
        if stamp.life != self.life || stamp.sent > now.mono {
            return;
        }
        let end = self.lease_end(now.mono, &stamp, length);
        for (number, answer) in items {
            let Some(at) = self.requests.position(number) else {
                continue;
            };
            let rules = self.rules;
            let request = self.requests.get_mut(at);
            request.check_lease(now, rules);
            match (request.state, answer) {
                (State::Waiting, Answer::Queued(holder)) if request.only_tries => {
                    request.finish(LockEvent::Refused(Refusal::Held(holder)));
                }
                (State::Waiting, Answer::Delayed) if request.only_tries => {
                    request.finish(LockEvent::Refused(Refusal::Delayed));
                }
                (State::Waiting, Answer::Queued(holder)) => {
                    request.note_answer(stamp.sent);
                    request.note_waiting(LockEvent::Queued(holder));
                }
                (State::Waiting, Answer::Delayed) => {
                    request.note_answer(stamp.sent);
                    request.note_waiting(LockEvent::Delayed);
                }
                // This request was in a queue before, so it goes on waiting, although the leader has no room for it.
                (State::Waiting, Answer::Full) if request.has_waited() => {
                    request.note_answer(stamp.sent);
                }
                (State::Waiting, Answer::Full) => {
                    request.finish(LockEvent::Refused(Refusal::Full));
                }
                (State::Waiting, Answer::OtherSlots) => {
                    request.finish(LockEvent::Refused(Refusal::OtherSlots));
                }
                (State::Held(held), Answer::Renewed) => request.extend(held, end, stamp.sent),
                (State::Held(_), Answer::Gone) => request.finish(LockEvent::Lost),
                (State::Releasing { .. }, Answer::Released) => {
                    self.requests.remove(at);
                }
                // The answer is too late: the state of the request changed before the answer arrived.
                _ => {}
            }
        }
    }

    pub(super) fn handle_grant(&mut self, now: &Now, grant: &Grant<'_>) {
        let Grant { stamp, length, number, token, name } = *grant;
        let is_own = stamp.life == self.life && stamp.sent <= now.mono;
        let (rules, end) = (self.rules, self.lease_end(now.mono, &stamp, length));
        let granted = match rules.contains(Rule::MatchRequest) {
            true => self.requests.position(number).filter(|_| is_own),
            false => self
                .requests
                .all()
                .iter()
                .position(|it| it.name == name && it.state == State::Waiting),
        };
        let Some(request) = granted.map(|at| self.requests.get_mut(at)) else {
            // An earlier life or a lost request may have got the same grant, and a client may still rely on it.
            if is_own && number > self.last_lost || !rules.contains(Rule::LetGrantExpire) {
                self.give_back(now.mono, name, token);
            }
            return;
        };
        request.check_lease(now, rules);
        match request.state {
            State::Waiting if is_held(&end, now, rules) => {
                request.hold(now.mono, Held { token, end });
                request.note_answer(stamp.sent);
            }
            // The grant is useless: its lease has ended, or the program has released the lock. So the node sends the
            // request or the release again at once.
            State::Waiting | State::Releasing { .. } => request.due = now.mono,
            State::Held(held) if held.token == token => request.extend(held, end, stamp.sent),
            State::Over if request.event == Some(LockEvent::Lost) => {}
            State::Held(_) | State::Over => self.give_back(now.mono, name, token),
        }
    }

    /// Gives back a lease that no request of this node waits for. If this node has no room for another request, it
    /// sends nothing, and the lease ends by itself.
    fn give_back(&mut self, now: Instant, name: &str, token: u64) {
        let is_given_back =
            |r: &Request| matches!(r.state, State::Releasing { token: t, .. } if t == token);
        if !self.requests.all().iter().any(is_given_back) {
            let (number, state) = (self.next_number(), State::Releasing { token, since: now });
            // The number of slots, here 1, does not matter: a release does not contain it.
            self.requests.push(Request::new(number, name_of(name), 1, state, now));
        }
    }
}

impl Request {
    /// Extends a lease to `end`, unless it already ends later: the answer to an earlier request may arrive last.
    fn extend(&mut self, held: Held, end: LeaseEnd, sent: Instant) {
        if end.mono > held.end.mono {
            self.state = State::Held(Held { end, ..held });
            self.note_answer(sent);
        }
    }
}
