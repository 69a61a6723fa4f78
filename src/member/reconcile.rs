//! Reconciliation: two nodes exchange the rows in which their member tables differ.
//!
//! First they compare the digests of their *buckets*, which are groups of rows. If the digests of a bucket differ, each
//! node *pulls* the other node's rows of this bucket, page by page. A joining node skips the comparison, and pulls the
//! whole table of the other node.

use super::gossip::RUMOUR_ROOM;
use super::introduce::Reply;
use super::swim::Swim;
use super::table::{Row, Slot};
use crate::address::Address;
use crate::limits::PULLS;
use crate::time::Instant;
use crate::wire::{Buckets, Builder, Outgoing, Page, PageRequest, Rumour};

/// How many times this node sends a request that gets no answer.
const TRIES: u8 = 3;

/// If the tables differ while this node still has news to pass on, it waits this many periods before it reconciles.
/// Gossip may remove the difference in this time.
const POSTPONED_PERIODS: u32 = 3;

/// Each pull that changes nothing doubles the wait before the next one from the same peer. The longest wait is
/// `2^BACKOFF_MAX` periods.
const BACKOFF_MAX: u8 = 6;

/// After this many periods, this node gives up a pull. Otherwise, a hostile peer could send pages for ever.
const PULL_PERIODS: u32 = 20;
const ALL_BUCKETS: u64 = u64::MAX;

#[derive(Debug)]
pub(super) struct Reconciliation {
    pulls: [Pull; PULLS],
    /// Becomes `true` when this node has read the whole table of a peer, or when its own table has the same digest as a
    /// peer's. After that, it stays `true`.
    pub(super) is_synced: bool,
    /// When the digest of a peer first differed from this node's. A peer with the same digest resets this to `None`.
    mismatch_since: Option<Instant>,
    /// If `is_synced` is `true`, this node starts no reconciliation before this instant.
    next_at: Instant,
    /// If the table has no room for a member, this node becomes partial. It stays partial until this instant, or longer
    /// if the table is still full then. `None` = not partial.
    pub(super) partial_until: Option<Instant>,
}

impl Reconciliation {
    pub(super) const NONE: Self = Self {
        pulls: [Pull::FREE; PULLS],
        is_synced: false,
        mismatch_since: None,
        next_at: Instant::ZERO,
        partial_until: None,
    };

    /// Whether this node is reading the table of a peer.
    fn is_reading(&self) -> bool {
        self.pulls.iter().any(|pull| pull.stage != PullStage::Free)
    }

    /// When this node next repeats a request, or gives it up.
    pub(super) fn poll_timeout(&self) -> Instant {
        let active = self.pulls.iter().filter(|pull| pull.stage != PullStage::Free);
        active.map(|pull| pull.deadline).fold(Instant::FAR_FUTURE, Instant::min)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PullStage {
    /// This place in `pulls` is free.
    Free,
    /// This node sends the digests of its buckets, which are groups of rows. The first page of the answer names the
    /// buckets that differ.
    Offer,
    /// This node requests the rows of some buckets, page by page.
    Request,
}

/// How far this node has read the table of one peer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pull {
    pub(super) stage: PullStage,
    pub(super) peer: Address,
    /// The buckets to read: bit 0 stands for bucket 0, and so on.
    pub(super) buckets: u64,
    /// Where the next page begins in the peer's table, as the previous page says; 0 for the first page.
    pub(super) first: u16,
    /// Whether this node still has to send the digests or the request.
    is_queued: bool,
    /// Whether a row from the peer has changed this node's table.
    pub(super) changed: bool,
    /// How many times this node has tried the current request.
    tries: u8,
    /// If no answer has arrived by this instant, this node repeats what it has sent, or gives up the pull.
    pub(super) deadline: Instant,
    /// After this instant, this node gives up the pull, even if the peer still sends pages.
    pub(super) end: Instant,
}

impl Pull {
    pub(super) const FREE: Self = Self {
        stage: PullStage::Free,
        peer: Address::NONE,
        buckets: 0,
        first: 0,
        is_queued: false,
        changed: false,
        tries: 0,
        deadline: Instant::ZERO,
        end: Instant::ZERO,
    };
}

impl<const N: usize> Swim<N> {
    /// Compares the digest in a member's datagram with that of this node. If they differ, starts a reconciliation,
    /// unless it is too early for one. `partial` tells whether the member's table is too small for the cluster.
    ///
    /// Call this after the datagram's sections have been handled: the rumours in them may remove the difference.
    pub(super) fn compare_digest(&mut self, slot: Slot, digest: u32, partial: bool) {
        if partial || self.is_partial() || !self.row(slot).is_live() {
            return;
        }
        if digest == self.table.digest() {
            self.reconciliation.mismatch_since = None;
            self.reconciliation.is_synced = true;
            self.row_mut(slot).fruitless_pulls = 0;
            return;
        }
        let since = *self.reconciliation.mismatch_since.get_or_insert(self.now);
        let postponed = self.now.since(since) < self.setup.period.times(POSTPONED_PERIODS);
        let has_news = !self.table.news.is_empty();
        let row = self.row(slot);
        if self.reconciliation.is_synced
            && (has_news && postponed || self.now < self.reconciliation.next_at)
            || self.now < row.pull_after
        {
            return;
        }
        // A joining node reads the whole table of one peer at a time.
        if !self.reconciliation.is_synced && self.reconciliation.is_reading() {
            return;
        }
        let stage =
            if self.reconciliation.is_synced { PullStage::Offer } else { PullStage::Request };
        self.start_reconciliation(slot, stage);
    }

    /// Reads the whole table of a member that has come back. While the two nodes did not reach each other, members may
    /// have left, and this node may have marked them as failed. Digests do not show this difference, because they cover
    /// only live members. If many members come back at once, one table is enough.
    pub(super) fn read_table_of_returned_member(&mut self, slot: Slot) {
        if !self.reconciliation.is_reading() && self.now >= self.reconciliation.next_at {
            self.start_reconciliation(slot, PullStage::Request);
        }
    }

    fn start_reconciliation(&mut self, slot: Slot, stage: PullStage) {
        let peer = self.row(slot).address;
        if self.start_pull(&peer, stage, ALL_BUCKETS) {
            self.stats.reconciliations = self.stats.reconciliations.wrapping_add(1);
            self.reconciliation.next_at = self.now + self.setup.period;
        }
    }

    /// Starts to read the table of a peer. Returns `false` if this node is already reading that table, or as many other
    /// tables as it can.
    fn start_pull(&mut self, peer: &Address, stage: PullStage, buckets: u64) -> bool {
        if self
            .reconciliation
            .pulls
            .iter()
            .any(|pull| pull.stage != PullStage::Free && pull.peer == *peer)
        {
            return false;
        }
        let deadline = self.now + self.stretched_timeout();
        let end = self.now + self.setup.period.times(PULL_PERIODS);
        let Some(place) =
            self.reconciliation.pulls.iter_mut().find(|pull| pull.stage == PullStage::Free)
        else {
            self.stats.overflows = self.stats.overflows.wrapping_add(1);
            return false;
        };
        place.stage = stage;
        place.peer = *peer;
        place.buckets = buckets;
        place.first = 0;
        place.is_queued = true;
        place.changed = false;
        place.tries = 1;
        place.deadline = deadline;
        place.end = end;
        true
    }

    /// Compares the digests of a peer's buckets with those of this node. For the buckets that differ, sends this node's
    /// rows to the peer, and requests the peer's rows.
    pub(super) fn receive_digests(&mut self, from: &Address, theirs: Buckets<'_>) {
        let mut differ = 0;
        for (bucket, (ours, theirs)) in
            self.table.digests().iter().zip(theirs.digests()).enumerate()
        {
            if *ours != theirs {
                differ |= 1 << bucket;
            }
        }
        self.queue_reply(from, u16::MAX, None, Reply::Page { buckets: differ, first: 0 });
        if differ != 0 {
            self.start_pull(from, PullStage::Request, differ);
        }
    }

    pub(super) fn receive_page_request(&mut self, from: &Address, request: &PageRequest) {
        let PageRequest { buckets, first } = *request;
        self.queue_reply(from, u16::MAX, None, Reply::Page { buckets, first });
    }

    /// Handles a page if this node waits for it.
    pub(super) fn receive_page(&mut self, slot: Slot, page: &Page<'_>) {
        let from = self.row(slot).address;
        let expected = |pull: &Pull| match pull.stage {
            PullStage::Free => false,
            PullStage::Offer => pull.peer == from && page.first == 0,
            PullStage::Request => {
                pull.peer == from && page.first == pull.first && page.buckets == pull.buckets
            }
        };
        let Some(at) = self.reconciliation.pulls.iter().position(expected) else { return };
        let mut changed = false;
        for row in page.rows {
            changed |= self.receive_rumour(slot, &row, true);
        }
        let deadline = self.now + self.stretched_timeout();
        let pull = &mut self.reconciliation.pulls[at];
        pull.changed |= changed;
        if page.next == 0 || pull.end <= self.now {
            let is_whole_table = pull.stage == PullStage::Request && pull.buckets == ALL_BUCKETS;
            self.reconciliation.is_synced |= is_whole_table && page.next == 0;
            self.end_pull(at);
        } else {
            pull.stage = PullStage::Request;
            pull.buckets = page.buckets;
            pull.first = page.next;
            pull.is_queued = true;
            pull.tries = 1;
            pull.deadline = deadline;
        }
    }

    fn end_pull(&mut self, at: usize) {
        let pull = &mut self.reconciliation.pulls[at];
        pull.stage = PullStage::Free;
        let Some(slot) = self.table.find(&pull.peer) else { return };
        let period = self.setup.period;
        let row = self.table.row_mut(slot);
        if pull.changed {
            row.fruitless_pulls = 0;
            return;
        }
        row.fruitless_pulls = (row.fruitless_pulls + 1).min(BACKOFF_MAX);
        row.pull_after = self.now + period.times(1 << row.fruitless_pulls);
    }

    /// Repeats each request whose answer is late. Gives up a pull when a request was sent [`TRIES`] times without an
    /// answer, or after [`PULL_PERIODS`] periods.
    pub(super) fn handle_pull_timeouts(&mut self) {
        let deadline = self.now + self.stretched_timeout();
        for at in 0..self.reconciliation.pulls.len() {
            let pull = &mut self.reconciliation.pulls[at];
            if pull.stage == PullStage::Free || pull.deadline > self.now {
                continue;
            }
            if pull.tries == TRIES || pull.end <= self.now {
                self.end_pull(at);
            } else {
                pull.tries += 1;
                pull.is_queued = true;
                pull.deadline = deadline;
            }
        }
    }

    /// Appends the rows of these buckets, from the row `first` on. If not all of them fit, returns the row with which
    /// the next page starts, otherwise 0.
    pub(super) fn encode_rows(&self, builder: &mut Builder<'_>, buckets: u64, first: u16) -> u16 {
        for (slot, row) in self.table.rows_from(usize::from(first)) {
            if buckets >> row.bucket & 1 == 0 {
                continue;
            }
            if builder.room() < RUMOUR_ROOM {
                return slot.index() as u16;
            }
            let Row { address, incarnation, state, .. } = *row;
            Rumour { address, incarnation, state, accuser: None }.encode(builder);
        }
        0
    }

    pub(super) fn encode_pull(&mut self, out: &mut Outgoing<'_>) -> bool {
        let is_queued = |pull: &Pull| pull.stage != PullStage::Free && pull.is_queued;
        let Some(at) = self.reconciliation.pulls.iter().position(is_queued) else { return false };
        self.reconciliation.pulls[at].is_queued = false;
        let pull = &self.reconciliation.pulls[at];
        self.start(out, &pull.peer, false, false);
        if pull.stage == PullStage::Offer {
            Buckets::encode(&mut out.builder, self.table.digests());
        } else {
            let request = PageRequest { buckets: pull.buckets, first: pull.first };
            request.encode(&mut out.builder);
        }
        true
    }
}
