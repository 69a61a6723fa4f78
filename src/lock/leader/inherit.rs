//! Rule 7 of `docs/locks.md`: a new leader inherits the table of locks from the leader before it, page by page.

use super::{Claim, Leader};
use crate::address::Address;
use crate::council::Now;
use crate::limits::LOCK_ITEMS;
use crate::lock::codec::{Lease, Page, PageRequest, encode_page};
use crate::lock::{FIRST_RETRY, RETRY, Rule};
use crate::time::{Duration, Instant};
use crate::wire::Builder;

/// When a former leader shuts down, it waits at most this long for the next leader to ask for a page.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_millis(500);

/// After the last page, a former leader that shuts down waits only this long. If that page is lost, the next leader
/// asks for it again.
const LAST_PAGE_TIMEOUT: Duration = Duration::from_millis(50);

/// A page that this node wants as the new leader.
#[derive(Clone, Copy, Debug)]
struct Wanted {
    request: PageRequest,
    from: Address,
    since: Instant,
    /// When this node next asks for the page.
    due: Instant,
}

impl Wanted {
    const fn new(request: PageRequest, from: Address, now: Instant) -> Self {
        Self { request, from, since: now, due: now }
    }
}

#[derive(Debug)]
pub(super) struct Inheritance {
    wanted: Option<Wanted>,
    /// The page that this node owes to the next leader.
    owed: Option<(PageRequest, Address)>,
    /// If this node shuts down, it waits until this instant, because the next leader may still ask for a page.
    successor_until: Option<Instant>,
}

impl Inheritance {
    pub(super) const NONE: Self = Self { wanted: None, owed: None, successor_until: None };

    pub(super) fn request_table(claim: &Claim, now: Instant) -> Self {
        let request = PageRequest { term: claim.version.term, first: 0 };
        let from = claim.previous_leader;
        let wanted = (from != Address::NONE).then_some(Wanted::new(request, from, now));
        Self { wanted, ..Self::NONE }
    }

    /// `has_ended` = this node's claim to lead has just ended, so the next leader may ask for a page from now on.
    pub(super) fn update(&mut self, now: Instant, has_ended: bool) {
        if has_ended {
            self.successor_until = Some(now + SUCCESSOR_TIMEOUT);
        } else if !self.may_be_asked(now) {
            self.successor_until = None;
        }
    }

    /// Whether the next leader may still ask for a page.
    pub(super) fn may_be_asked(&self, now: Instant) -> bool {
        self.successor_until.is_some_and(|until| now < until)
    }

    pub(super) const fn waits_for_page(&self) -> bool {
        self.wanted.is_some()
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        let due = self.wanted.map_or(Instant::FAR_FUTURE, |wanted| wanted.due);
        self.successor_until.map_or(due, |until| due.min(until))
    }

    pub(super) fn destination(&self, now: Instant) -> Option<Address> {
        let wanted = self.wanted.filter(|wanted| wanted.due <= now);
        self.owed.map(|(_, to)| to).or(wanted.map(|wanted| wanted.from))
    }
}

impl<const N: usize> Leader<N> {
    /// Only the leader of the next term gets a page. Once that leader is elected, this node cannot lead in its old term
    /// again. So the table of this node does not change between two pages, except that leases end.
    pub(super) fn handle_page_request(&mut self, from: Address, request: PageRequest) {
        if self.may_hand_on() && self.leadership.is_followed_by(request.term, self.rules) {
            self.inheritance.owed = Some((request, from));
        }
    }

    /// Whether this node may give its table to the next leader. It must have stopped leading, and its table must be
    /// complete. While a leader waits for leases of earlier leaders to end, its table may lack some of them.
    pub(super) fn may_hand_on(&self) -> bool {
        let is_whole =
            !self.leadership.is_waiting() || !self.rules.contains(Rule::InheritAfterWait);
        !self.leadership.is_leading && is_whole
    }

    pub(super) fn handle_page(&mut self, now: &Now, from: Address, page: &Page<'_>) {
        let wanted = self.inheritance.wanted;
        if !wanted.is_some_and(|it| it.request == page.request && it.from == from) {
            return;
        }
        for lease in page.leases {
            if self.adopt_lease(now, &lease).is_none() {
                self.inheritance = Inheritance::NONE;
                return;
            }
        }
        if page.next == 0 || !self.rules.contains(Rule::InheritWhole) {
            self.inheritance = Inheritance::NONE;
            self.leadership.skip_wait();
            self.grant_free_locks(now);
        } else {
            let request = PageRequest { first: page.next, ..page.request };
            self.inheritance.wanted = Some(Wanted::new(request, from, now.mono));
        }
    }

    pub(super) fn write_inheritance(&mut self, now: Instant, builder: &mut Builder<'_>) {
        if let Some((request, _)) = self.inheritance.owed.take() {
            let mut next = 0;
            encode_page(&request, builder, |b| {
                next = self.write_leases(now, request.first, b);
                next
            });
            let timeout = if next == 0 { LAST_PAGE_TIMEOUT } else { SUCCESSOR_TIMEOUT };
            self.inheritance.successor_until = Some(now + timeout);
        } else if let Some(wanted) = &mut self.inheritance.wanted {
            wanted.request.encode(builder);
            // The previous leader may be shutting down, so the first requests follow each other quickly.
            wanted.due = now + now.since(wanted.since).clamp(FIRST_RETRY, RETRY);
        }
    }

    /// Writes the leases from row number `first` on. Rows are numbered from 1, and 0 also means the first row. Returns
    /// the number of the row with which the next page begins; 0 = there is no next page.
    fn write_leases(&self, now: Instant, first: u16, b: &mut Builder<'_>) -> u16 {
        let held = self
            .table
            .rows_from(usize::from(first).saturating_sub(1))
            .filter(|(_, row)| row.is_held());
        for (count, (id, row)) in held.enumerate() {
            let lease = Lease {
                address: row.address,
                life: row.stamp.life,
                number: row.number,
                slots: row.slots,
                token: row.token,
                held_ms: row.since.ms(now),
                name: &row.name,
            };
            if count == LOCK_ITEMS || !lease.encode(b) {
                return id.index() as u16 + 1;
            }
        }
        0
    }
}
