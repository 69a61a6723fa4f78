//! The leader's side of the locks: which nodes hold each lock, and which nodes wait for it.

mod grant;
mod inherit;
mod leadership;
mod list;
mod overview;
mod row;
mod since;
mod table;
mod tokens;

use heapless::Vec;

use super::codec::{self, Answer, OverviewRequest, Page, PageRequest};
use super::lease::{Stamp, leader_waits_until};
use super::{Rule, Rules};
use crate::address::Address;
use crate::council::{Constants, Now, Version};
use crate::limits::{LOCK_ITEMS, LOCK_REPLIES};
use crate::time::Instant;
use crate::wire::{Builder, PartSection};
use inherit::Inheritance;
use leadership::{Leadership, Start};
use table::Table;
use tokens::Tokens;

/// This node's claim to lead. For each datagram, read the clocks after it has arrived, and make a new claim (rule 1 of
/// `docs/locks.md`).
#[derive(Clone, Copy, Debug)]
pub struct Claim {
    /// The committed version of the replicated state, proposed in the present term.
    pub version: Version,
    /// The constants of the council.
    pub constants: Constants,
    /// The node that led before, if this node knows it; else [`Address::NONE`].
    pub previous_leader: Address,
}

/// A lease, or a request that waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The name of the lock.
    pub name: &'a str,
    /// The node that holds the lock or waits for it.
    pub address: Address,
    /// How many holders the lock may have at the same time.
    pub slots: u16,
    /// The fencing token; `None` = the node waits.
    pub token: Option<u64>,
    /// When the lease was granted, or the node began to wait; [`Instant::ZERO`] if that was before this node's clock
    /// began.
    pub since: Instant,
}

/// Answers to one datagram.
#[derive(Debug)]
struct Reply {
    to: Address,
    stamp: Stamp,
    /// The number of each request, and the answer to it.
    items: Vec<(u32, Answer), LOCK_ITEMS>,
}

/// The leader's table of all locks. A former leader keeps its table, because the next leader may ask for it.
///
/// `N` is the greatest number of leases and waiting requests, at most 65,534. All bytes of [`EMPTY`](Self::EMPTY) are
/// zero, so a static uses no memory until the first lock.
#[derive(Debug)]
pub struct Leader<const N: usize> {
    rules: Rules,
    leadership: Leadership,
    tokens: Tokens,
    inheritance: Inheritance,
    replies: Vec<Reply, LOCK_REPLIES>,
    /// The overview of the locks that this node still has to send: the request for it, and the receiver.
    overview_owed: Option<(OverviewRequest, Address)>,
    /// Before this instant, the leader need not look for rows that have ended.
    next_end: Instant,
    table: Table<N>,
}

impl<const N: usize> Leader<N> {
    /// A leader without a table.
    pub const EMPTY: Self = Self {
        rules: Rules::ALL,
        leadership: Leadership::NONE,
        tokens: Tokens::NONE,
        inheritance: Inheritance::NONE,
        replies: Vec::new(),
        overview_owed: None,
        next_end: Instant::ZERO,
        table: Table::EMPTY,
    };

    /// Starts with an empty table. The key of its hash has to be random, so that no program can choose names that slow
    /// the table down.
    pub fn init(&mut self, key: (u64, u64), rules: Rules) {
        self.forget();
        // `*self = Self::EMPTY` would write to all the memory of the table, even if there are no locks.
        (self.rules, self.tokens) = (rules, Tokens::NONE);
        (self.overview_owed, self.next_end) = (None, Instant::ZERO);
        self.replies.clear();
        self.table.set_key(key);
    }

    /// Handles a section from a member. Returns `false` if the section is malformed, or not for the leader's side.
    pub fn handle_section(
        &mut self,
        now: &Now,
        claim: Option<&Claim>,
        from: Address,
        section: &PartSection<'_>,
    ) -> bool {
        self.advance(now, claim);
        if let Some((stamp, items)) = codec::read_request(section) {
            if self.leadership.is_leading || !self.rules.contains(Rule::ClaimFirst) {
                self.handle_request(now, from, &stamp, items);
            }
        } else if let Some(request) = OverviewRequest::read(section) {
            self.handle_overview_request(from, request);
        } else if let Some(request) = PageRequest::read(section) {
            self.handle_page_request(from, request);
        } else if let Some(page) = Page::read(section) {
            self.handle_page(now, from, &page);
        } else {
            return false;
        }
        true
    }

    /// Removes leases and requests whose time is over, and grants locks that have become free. Call this also when this
    /// node begins to lead.
    pub fn handle_timeout(&mut self, now: &Now, claim: Option<&Claim>) {
        self.advance(now, claim);
    }

    /// Forgets the table. After a disruption, such as a sleep of the machine, the clocks may have missed the end of
    /// leases (rule 8 of `docs/locks.md`).
    pub fn handle_disruption(&mut self) {
        if self.rules.contains(Rule::ForgetAfterDisruption) {
            self.forget();
        }
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due.
    #[must_use]
    pub fn poll_timeout(&self) -> Instant {
        let first = self.table.first_to_end().map(|id| self.table.row(id).end.until);
        // Without rows there is nothing to end and nothing to grant.
        let rows = first.map_or(Instant::FAR_FUTURE, |end| {
            end.max(self.next_end).min(self.leadership.poll_timeout())
        });
        rows.min(self.inheritance.poll_timeout())
    }

    /// The receiver of the next section; `None` if there is no section to send.
    #[must_use]
    pub fn destination(&self, now: Instant) -> Option<Address> {
        let reply = self.replies.first().map(|reply| reply.to);
        let grant = || self.table.first_queued_grant().map(|id| self.table.row(id).address);
        let overview = || self.overview_owed.map(|(_, to)| to);
        reply.or_else(grant).or_else(overview).or_else(|| self.inheritance.destination(now))
    }

    /// Writes the section for [`destination`](Self::destination) into an empty datagram.
    pub fn write_section(&mut self, now: Instant, builder: &mut Builder<'_>) {
        if !self.replies.is_empty() {
            let reply = self.replies.remove(0);
            let length = self.leadership.lease_length;
            codec::encode_answers(&reply.stamp, length, &reply.items, builder);
        } else if let Some(id) = self.table.first_queued_grant() {
            self.write_grant(id, builder);
        } else if self.overview_owed.is_some() {
            self.write_overview(now, builder);
        } else {
            self.write_inheritance(now, builder);
        }
    }

    /// Whether the fencing tokens are running out. If so, the leader has to commit another version of the replicated
    /// state, which brings new tokens (rule 9 of `docs/locks.md`).
    #[must_use]
    pub const fn needs_version(&self) -> bool {
        self.leadership.is_leading && self.tokens.are_low()
    }

    /// All leases and waiting requests.
    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.table.rows_from(0).map(|(_, row)| Entry {
            name: &row.name,
            address: row.address,
            slots: row.slots,
            token: row.is_held().then_some(row.token),
            since: row.since.instant(),
        })
    }

    fn forget(&mut self) {
        self.leadership = Leadership::NONE;
        self.inheritance = Inheritance::NONE;
        self.table.clear();
    }

    /// Whether the next leader may still ask for this node's table (rule 7 of `docs/locks.md`). A process that stops
    /// should first wait until this is `false`. If the next leader does not ask, the wait takes half a second at most.
    #[must_use]
    pub fn is_needed(&self, now: Instant) -> bool {
        self.may_hand_on() && self.inheritance.may_be_asked(now)
    }

    fn advance(&mut self, now: &Now, claim: Option<&Claim>) {
        let was_leading = self.leadership.is_leading;
        let start = self.leadership.update(now, claim, self.rules);
        self.inheritance.update(now.mono, was_leading && !self.leadership.is_leading);
        if let Some(claim) = claim {
            self.tokens.update(claim, self.rules);
            if start == Some(Start::Anew) {
                self.table.clear();
                self.inheritance = Inheritance::request_table(claim, now.mono);
            }
        }
        self.remove_ended_rows(now);
        let is_over = self.leadership.end_wait(now, self.rules);
        if is_over {
            self.inheritance = Inheritance::NONE;
        }
        if is_over || start.is_some() {
            self.grant_free_locks(now);
        }
    }

    fn remove_ended_rows(&mut self, now: &Now) {
        while let Some(id) = self.table.first_to_end() {
            let row = self.table.row(id);
            if let Some(end) = leader_waits_until(&row.end, now, self.rules) {
                self.next_end = end;
                return;
            }
            let freed = row.is_held().then(|| row.name.clone());
            self.table.remove(id);
            if let Some(name) = freed {
                self.grant_next(now, &name);
            }
        }
    }
}
