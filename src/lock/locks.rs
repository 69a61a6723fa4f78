//! [`Holder`] requests locks, and [`Leader`] grants them. A node that leads sends its own requests to itself.

use super::overview::{Overview, Overviews};
use super::section::{LockOverview, Section};
use super::{
    AcquireError, Ask, Claim, Held, Holder, Interest, Leader, LockEvent, LockId, Rules, Watch,
    Watches,
};
use crate::address::Address;
use crate::council::Now;
use crate::limits::MTU_BYTES;
use crate::time::Instant;
use crate::wire::{Builder, PartSection, Token};

/// The locks that a node holds or waits for. While the node leads, it also keeps the table of all locks here.
///
/// The table has room for `L` leases and waiting requests. `L` should be the same on all nodes. The node itself can
/// have `M` requests at the same time. The table has room for `K` different notes. The node can watch `W` locks, each
/// of which takes one of its `M` requests.
#[derive(Debug)]
#[repr(C)]
pub struct Locks<const L: usize, const M: usize, const K: usize = L, const W: usize = 0> {
    own: Address,
    /// The cluster id of the council that has granted the locks; 0 = none so far.
    cluster: u64,
    overviews: Overviews,
    holder: Holder<M>,
    leader: Leader<L, K>,
    watches: Watches<W>,
}

impl<const L: usize, const M: usize, const K: usize, const W: usize> Locks<L, M, K, W> {
    /// A value without locks. All its bytes are zero, so a `static` takes up memory only for the parts that were used.
    pub const EMPTY: Self = Self {
        own: Address::NONE,
        cluster: 0,
        holder: Holder::EMPTY,
        leader: Leader::EMPTY,
        watches: Watches::EMPTY,
        overviews: Overviews::EMPTY,
    };

    /// Starts anew, without locks. `own` is the address of this node, and `entropy` has to be random.
    pub fn init(&mut self, own: Address, entropy: [u64; 3]) {
        let [life, key @ ..] = entropy;
        (self.own, self.cluster) = (own, 0);
        self.holder.init(life as u32, Rules::ALL);
        self.leader.init(key.into(), Rules::ALL);
        self.watches.clear();
        self.overviews.reset();
    }

    /// See [`Holder::acquire`].
    ///
    /// # Errors
    /// An [`AcquireError`]; nothing has changed.
    pub fn acquire(
        &mut self,
        now: Instant,
        name: &str,
        slots: u16,
    ) -> Result<LockId, AcquireError> {
        self.holder.acquire(now, name, slots)
    }

    /// See [`Holder::try_acquire`].
    ///
    /// # Errors
    /// An [`AcquireError`]; nothing has changed.
    pub fn try_acquire(
        &mut self,
        now: Instant,
        name: &str,
        slots: u16,
    ) -> Result<LockId, AcquireError> {
        self.holder.try_acquire(now, name, slots)
    }

    /// See [`Holder::ask`].
    ///
    /// # Errors
    /// An [`AcquireError`]; nothing has changed.
    pub fn ask(&mut self, now: Instant, ask: &Ask<'_>) -> Result<LockId, AcquireError> {
        self.holder.ask(now, ask)
    }

    /// See [`Watches::watch`].
    ///
    /// # Errors
    /// The name is not valid, or there is no room.
    pub fn watch(
        &mut self,
        now: Instant,
        name: &str,
        interest: Interest,
    ) -> Result<&Watch, AcquireError> {
        self.watches.watch(&mut self.holder, now, name, interest)
    }

    /// See [`Holder::release`].
    pub fn release(&mut self, now: Instant, id: LockId) -> bool {
        self.holder.release(now, id)
    }

    /// See [`Holder::held`].
    #[must_use]
    pub fn held(&mut self, now: &Now, id: LockId) -> Option<Held> {
        self.holder.held(now, id)
    }

    /// The next change of a request.
    pub fn poll_event(&mut self) -> Option<(LockId, LockEvent)> {
        self.holder.poll_event()
    }

    /// Asks the leader for one page of the list of all locks. `first` is 0 for the first page; each [`Overview::Page`]
    /// has the value for the next one. Returns a token for [`overview`](Self::overview), or `None` while this node
    /// waits for another page or the program reads one.
    pub fn ask_overview(&mut self, now: Instant, first: u16) -> Option<Token> {
        self.overviews.ask(now, first)
    }

    /// The page for which [`ask_overview`](Self::ask_overview) returned this token.
    #[must_use]
    pub fn overview(
        &self,
        now: Instant,
        token: Token,
    ) -> Overview<impl Iterator<Item = LockOverview<'_>>> {
        self.overviews.read(now, token)
    }

    /// Drops a page that the program has read. Then the program can ask for the next one.
    pub fn finish_overview(&mut self, token: Token) {
        self.overviews.finish(token);
    }

    /// Whether a page has come since the last call.
    pub fn has_new_overview(&mut self) -> bool {
        core::mem::take(&mut self.overviews.is_new)
    }

    /// See [`Leader::needs_version`].
    #[must_use]
    pub const fn needs_version(&self) -> bool {
        self.leader.needs_version()
    }

    /// See [`Leader::is_needed`].
    #[must_use]
    pub fn is_needed(&self, now: Instant) -> bool {
        self.leader.is_needed(now)
    }

    pub(crate) fn handle_section(
        &mut self,
        now: &Now,
        claim: Option<&Claim>,
        from: Address,
        section: &PartSection<'_>,
    ) {
        if let Some(section) = Section::decode(section) {
            self.leader.handle_section(now, claim, from, &section);
            self.holder.handle_section(now, &section);
            self.watches.handle_section(&mut self.holder, now.mono, &section);
            self.overviews.handle_section(now.mono, &section);
        }
    }

    pub(crate) fn handle_timeout(
        &mut self,
        now: &Now,
        claim: Option<&Claim>,
        leader: Option<Address>,
    ) {
        self.leader.handle_timeout(now, claim);
        self.holder.handle_leader(now.mono, leader);
        self.holder.handle_timeout(now);
    }

    /// The last leader that this node knew. [`Address::NONE`] if this node was that leader, or has known no leader.
    pub(crate) fn previous_leader(&self) -> Address {
        let last = self.holder.last_leader();
        if last == self.own { Address::NONE } else { last }
    }

    /// Drops all locks of this node, because its clocks may be wrong after a disruption, such as a pause of the
    /// machine. [`WithLocks::handle_disruption`](crate::node::WithLocks::handle_disruption) calls this method.
    ///
    /// `entropy` has to be random. Otherwise, two machines that were restored from one snapshot could look like one
    /// node to the leader, and both hold the same lock.
    pub fn handle_disruption(&mut self, entropy: u64) {
        self.holder.handle_disruption(entropy);
        self.leader.handle_disruption();
    }

    /// Drops all locks if this node has changed over to the council with this cluster id; 0 = it has none. That council
    /// may have granted the same locks, and a new leader there would renew the leases of both holders.
    pub(crate) fn follow_council(&mut self, cluster: u64) {
        if cluster == 0 {
            return;
        }
        if self.cluster != 0 && self.cluster != cluster {
            self.handle_disruption(cluster);
        }
        self.cluster = cluster;
    }

    /// When the locks next have something to do. [`WithLocks::poll_timeout`](crate::node::WithLocks::poll_timeout)
    /// takes this time into account.
    #[must_use]
    pub fn poll_timeout(&self) -> Instant {
        let overviews = self.holder.leader().map_or(Instant::FAR_FUTURE, |_| self.overviews.due());
        self.holder.poll_timeout().min(self.leader.poll_timeout()).min(overviews)
    }

    /// The receiver of the next section to another node. This method also handles the sections that this node sends to
    /// itself, because they need no datagram.
    pub(crate) fn destination(&mut self, now: &Now, claim: Option<&Claim>) -> Option<Address> {
        loop {
            let first = self.leader.destination(now.mono);
            let to = first
                .or_else(|| self.holder.destination(now.mono))
                .or_else(|| self.holder.leader().filter(|_| self.overviews.due() <= now.mono))?;
            if to != self.own {
                return Some(to);
            }
            let mut buffer = [0; MTU_BYTES];
            let mut builder = Builder::new(&mut buffer);
            self.write_section(now, &mut builder);
            for section in PartSection::all_in(builder.bytes()) {
                self.handle_section(now, claim, to, &section);
            }
        }
    }

    /// Writes the section for [`destination`](Self::destination) into an empty datagram.
    pub(crate) fn write_section(&mut self, now: &Now, builder: &mut Builder<'_>) {
        if self.leader.destination(now.mono).is_some() {
            self.leader.write_section(now.mono, builder);
        } else if self.holder.destination(now.mono).is_some() {
            self.holder.write_section(now, builder);
        } else {
            self.overviews.write_section(now.mono, builder);
        }
    }
}
