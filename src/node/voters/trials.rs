//! When the leader looks for a better voter, and which member it checks next.

use crate::council::NOBODY;
use crate::rng::mix;
use crate::time::{Duration, Instant};

/// The leader looks for better placed voters only this often, because it has to read the tags of all members.
const INTERVAL: Duration = Duration::from_secs(10);

/// A trial costs each voter a write. So each one that fails doubles that interval, up to this many times.
const DOUBLINGS: u32 = 5;

/// The interval of an only voter without a disk, whose crash would end the council.
const URGENT_INTERVAL: Duration = Duration::from_secs(1);

/// While the followers are split, the leader checks one member in each such time.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// After this many members, it also takes two for two followers.
const LONG_SEARCH: u32 = 4;

/// It no longer does so after this many new voters in one search, because these changes may never gain a link.
const MOST_CHANGES: u8 = 3;

/// After this many members, it checks one in each [`INTERVAL`], because the network may be meant to be that way.
const HOPELESS_SEARCH: u32 = 64;

/// A search has ended if the leader has checked no member for this long.
const SEARCH_LIFETIME: Duration = Duration::from_secs(20);

/// The attempts since the last new voter.
#[derive(Debug)]
pub(in crate::node) struct Trials {
    /// When the leader has last looked for a better placed voter, or has proposed a version.
    looked_at: Instant,
    count: u32,
    searched_at: Instant,
    searches: u32,
    /// How many new voters there have been during the whole search.
    changes: u8,
    /// The id of the member that the search has checked last.
    searched: u64,
}

impl Trials {
    pub(in crate::node) const NONE: Self = Self {
        looked_at: Instant::ZERO,
        count: 0,
        searched_at: Instant::ZERO,
        searches: 0,
        changes: 0,
        searched: NOBODY,
    };

    pub(in crate::node) const fn note_version(&mut self, now: Instant) {
        self.looked_at = now;
    }

    pub(in crate::node) const fn note_new_voter(&mut self) {
        (self.count, self.searches) = (0, 0);
        self.changes = self.changes.saturating_add(1);
    }

    /// The council has shrunk to one voter. The former voters have had no trial.
    pub(in crate::node) const fn note_only_voter(&mut self) {
        self.count = 0;
    }

    /// `is_urgent` = the first trial has to come soon.
    pub(super) fn is_due(&self, now: Instant, is_urgent: bool) -> bool {
        let interval = if is_urgent && self.count == 0 { URGENT_INTERVAL } else { INTERVAL };
        now.since(self.looked_at) >= interval.times(1 << self.count.min(DOUBLINGS))
    }

    /// If no member is worth a trial, the next one that is need not wait for the failures of others.
    pub(super) const fn note_look(&mut self, now: Instant, has_found: bool) {
        self.looked_at = now;
        self.count = if has_found { self.count.saturating_add(1) } else { 0 };
    }

    /// The member with the greatest value gets the next trial.
    pub(super) fn turn(&self, id: u64) -> u64 {
        turn_after(self.count, id)
    }

    pub(super) fn is_search_due(&self, now: Instant, is_urgent: bool) -> bool {
        let is_quick = is_urgent || self.searches < HOPELESS_SEARCH;
        now.since(self.searched_at) >= if is_quick { SEARCH_INTERVAL } else { INTERVAL }
    }

    pub(super) fn note_search(&mut self, now: Instant, id: u64) {
        if self.has_search_ended(now) {
            (self.searches, self.changes) = (0, 0);
        }
        self.searches = self.searches.saturating_add(1);
        (self.searched_at, self.searched) = (now, id);
    }

    pub(super) const fn may_take_pair(&self) -> bool {
        self.searches > LONG_SEARCH && self.changes < MOST_CHANGES
    }

    /// Like [`turn`](Self::turn), for the search.
    pub(super) fn search_turn(&self, now: Instant, id: u64) -> u64 {
        if id == self.searched || self.has_search_ended(now) {
            0
        } else {
            turn_after(self.searches, id)
        }
    }

    fn has_search_ended(&self, now: Instant) -> bool {
        now.since(self.searched_at) >= SEARCH_LIFETIME
    }
}

/// At first, all members are equal. After a failure, the order is random, so that each member has its turn.
fn turn_after(failures: u32, id: u64) -> u64 {
    if failures == 0 { 0 } else { mix(id ^ mix(failures.into())) }
}
