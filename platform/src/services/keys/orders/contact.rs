//! Gets the latest [`Choice`](super::choice::Choice) of keys from another member (section 2.15 of `docs/wire.md`).

use midge::{Address, Duration, Instant, Node};

use super::question::{Question, Report};
use super::{KeyOrders, Version, random, read_answers, request};
use crate::services::messages::Messages;

/// How long a node waits before it asks the next member.
const INTERVAL: Duration = Duration::from_secs(60);

/// When new members appear, a node need not wait for [`INTERVAL`]: it may ask again this long after its last question.
const SHORTEST_INTERVAL: Duration = Duration::from_secs(10);

/// How soon a node asks again if it has got no answer.
const RETRY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Contact {
    /// The number of members that are alive or suspect, this node included. If no other member is alive, suspect
    /// members do not count.
    live: u32,
    /// The open request to another member: its number, and whether it brings this node's choice to that member.
    call: Option<(u32, bool)>,
    /// When this node asks the next member.
    due: Instant,
    asked_at: Instant,
    /// This node asks that member next, because the two use different keys.
    preferred: Option<Address>,
}

impl Contact {
    pub(super) fn poll_timeout(&self) -> Instant {
        if self.live < 2 || self.call.is_some() { Instant::FAR_FUTURE } else { self.due }
    }
}

impl KeyOrders {
    /// Asks another member for its choice when that is due. Returns whether there is something to send.
    pub(super) fn ask_for_newer_choice<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
    ) -> bool {
        let status = node.status();
        let live = if status.alive < 2 { status.alive } else { status.alive + status.suspect };
        if node.is_shutting_down() {
            self.contact = Contact::default();
            return false;
        }
        let before = core::mem::replace(&mut self.contact.live, live);
        if live < 2 {
            return false;
        }
        if let Some(member) = node.poll_member_with_other_key() {
            self.contact.preferred = Some(member);
            self.contact.due = self.contact.due.min(self.contact.asked_at + RETRY);
        }
        if before < 2 {
            self.contact.due = now;
        } else if live > before {
            // The cluster may have been divided, and the new members may have a newer choice. So this node asks after a
            // short pause. The pause is random, so that not all nodes ask at the same moment.
            let soon = now + Duration::from_millis((random() % 2_048).into());
            let soon = soon.max(self.contact.asked_at + SHORTEST_INTERVAL);
            self.contact.due = self.contact.due.min(soon);
        }
        if let Some((number, brings_choice)) = self.contact.call {
            let mut answer = None;
            if !read_answers(now, node, messages, number, &mut |from, report| {
                answer = Some((from, report))
            }) {
                return false;
            }
            self.contact.call = None;
            return match answer {
                Some((from, Ok(report))) if !brings_choice => {
                    self.share_newer_choice(now, node, messages, from, &report)
                }
                Some((_, Err(_))) | None => {
                    self.contact.due = self.contact.due.min(now + RETRY);
                    false
                }
                _ => false,
            };
        }
        if now < self.contact.due {
            return false;
        }
        (self.contact.due, self.contact.asked_at) = (now + INTERVAL, now);
        let others =
            || node.members(0).map(|(_, member)| member).filter(|it| it.is_live() && !it.own);
        // An answer about keys counts only in a sealed datagram. A member that does not support locks does not support
        // messages either, so it cannot answer.
        let can_answer = |it: &Address| node.has_sealed(*it) && !node.lacks_locks(*it);
        let candidates = || others().map(|member| member.address).filter(can_answer);
        let count = candidates().count().max(1);
        let preferred = self.contact.preferred.take();
        let preferred = candidates().find(|it| Some(*it) == preferred);
        let Some(member) = preferred.or_else(|| candidates().nth(random() as usize % count)) else {
            self.contact.due = now + SHORTEST_INTERVAL;
            return false;
        };
        let is_asked = self.ask(now, node, messages, member, &Question::Report, false);
        if !is_asked {
            // There is no room for a request now.
            self.contact.due = now + RETRY;
        }
        is_asked
    }

    fn ask<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
        member: Address,
        question: &Question,
        brings_choice: bool,
    ) -> bool {
        let call = request::ask(now, node, messages, question, &|it| it.address == member);
        self.contact.call = call.ok().map(|number| (number, brings_choice));
        self.contact.call.is_some()
    }

    /// Compares the choices of this node and of a member. The one with the older choice gets the newer one.
    fn share_newer_choice<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
        member: Address,
        report: &Report,
    ) -> bool {
        let own = self.choice.version;
        let other = Some(report.choice.version).filter(|it| it.can_be_adopted(self.newest()));
        let other = other.unwrap_or(Version::NONE);
        if other > own {
            self.adopt(now, report.choice.clone());
            return true;
        }
        own > other && {
            let question = Question::Adopt(self.choice.clone());
            self.ask(now, node, messages, member, &question, true)
        }
    }
}
