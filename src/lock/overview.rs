//! Lets programs list all locks of the cluster. Only the leader knows all locks, so this node asks the leader for one
//! page of the list at a time.

use heapless::Vec;

use super::RETRY;
use super::section::{LockOverview, OverviewRequest, Section};
use crate::limits::MTU_BYTES;
use crate::time::{Duration, Instant};
use crate::wire::{Builder, Items, Token};

/// How long a program waits for a page from the leader.
const TIMEOUT: Duration = Duration::from_secs(3);

/// How long this node keeps a page for the program that asked for it. After that, another request may replace the page.
const LIFETIME: Duration = Duration::from_secs(1);

/// The state of a request for one page of the list of locks.
#[derive(Clone, Debug)]
pub enum Overview<I> {
    /// The leader has not answered yet. The value is the instant at which this node gives up.
    Pending(Instant),
    /// The locks on the page, and the place at which the next page begins. Pass this place to
    /// [`Locks::ask_overview`](super::Locks::ask_overview). 0 means that there is no further page.
    Page(I, u16),
    /// No leader has answered in time.
    Unanswered,
    /// This node has forgotten the request, for example because a later one has replaced it. Ask again.
    Dropped,
}

/// The last request of this node, and the page that the leader has sent for it.
#[derive(Debug)]
pub(super) struct Overviews {
    request: OverviewRequest,
    /// When this node sends the request next.
    due: Instant,
    /// Before this instant, no other request can begin: this node waits for a page, or a program reads it.
    free_at: Instant,
    /// A page has come since the program last asked.
    pub(super) is_new: bool,
    /// Where the next page begins; `None` until the leader has sent this one.
    next: Option<u16>,
    locks: Vec<u8, MTU_BYTES>,
}

impl Overviews {
    pub(super) const EMPTY: Self = Self {
        request: OverviewRequest { token: Token([0; 4]), first: 0 },
        due: Instant::ZERO,
        free_at: Instant::ZERO,
        is_new: false,
        next: None,
        locks: Vec::new(),
    };

    /// Forgets the request and its page. The token of the next request is a new one, and not 0.
    pub(super) fn reset(&mut self) {
        let number = u32::from_le_bytes(self.request.token.0).wrapping_add(1).max(1);
        self.request.token = Token(number.to_le_bytes());
        (self.free_at, self.next) = (Instant::ZERO, None);
    }

    pub(super) fn ask(&mut self, now: Instant, first: u16) -> Option<Token> {
        if now < self.free_at {
            return None;
        }
        self.reset();
        (self.request.first, self.due, self.free_at) = (first, now, now + TIMEOUT);
        Some(self.request.token)
    }

    pub(super) fn read(&self, now: Instant, token: Token) -> Overview<Items<'_, LockOverview<'_>>> {
        match self.next {
            _ if token != self.request.token => Overview::Dropped,
            Some(next) => Overview::Page(Items::new(&self.locks), next),
            None if now < self.free_at => Overview::Pending(self.free_at),
            None => Overview::Unanswered,
        }
    }

    pub(super) fn finish(&mut self, token: Token) {
        if token == self.request.token {
            self.free_at = Instant::ZERO;
        }
    }

    pub(super) fn handle_section(&mut self, now: Instant, section: &Section<'_>) {
        if let Section::Overview { request, next, locks } = section
            && (*request, None) == (self.request, self.next)
        {
            self.locks.clear();
            // The locks have come in one datagram, so they fit.
            let _ = self.locks.extend_from_slice(locks.bytes());
            (self.next, self.is_new, self.free_at) = (Some(*next), true, now + LIFETIME);
        }
    }

    /// When the request has to go to the leader. It is repeated until the page comes.
    pub(super) fn due(&self) -> Instant {
        if self.next.is_none() && self.due < self.free_at { self.due } else { Instant::FAR_FUTURE }
    }

    pub(super) fn write_section(&mut self, now: Instant, builder: &mut Builder<'_>) {
        Section::OverviewRequest(self.request).encode(builder);
        self.due = now + RETRY;
    }
}
