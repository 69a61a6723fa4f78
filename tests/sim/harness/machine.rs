//! Nodes of all table sizes behind one trait, so that one cluster can mix them.

use std::alloc::{Layout, alloc_zeroed, handle_alloc_error};
use std::cell::RefCell;

use midge::limits::MTU_BYTES;
use midge::seal::{Keyring, SESSION_BYTES, Sealing};
use midge::{
    Address, Config, ConfigError, Event, Incarnation, Instant, JoinError, Member, Node, Reject,
    State, Stats, Status, Transmit,
};

use super::locking::{FewLocks, Locking};
use super::messaging::{Messaging, Program};
use super::seat::CouncilNode;

/// The rows of the member table in the released agent.
pub(super) const SHIPPED_ROWS: usize = 8_192;

/// The simulated table sizes. The compiler needs several seconds for each different size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Capacity {
    /// 3 rows, so that tables are often full.
    Three,
    /// 16 rows.
    Sixteen,
    /// 8,192 rows, as in the released agent.
    Shipped,
    /// 16 rows, and locks.
    Locking,
    /// 8,192 rows, locks and messages.
    Messaging,
}

impl Capacity {
    const COUNT: usize = 5;

    /// The number of rows.
    pub(crate) fn rows(self) -> usize {
        match self {
            Self::Three => 3,
            Self::Sixteen | Self::Locking => 16,
            Self::Shipped | Self::Messaging => SHIPPED_ROWS,
        }
    }
}

/// A copy of a row in a member table.
#[derive(Clone, Copy)]
pub(crate) struct Row {
    pub(crate) address: Address,
    pub(crate) state: State,
    pub(crate) incarnation: Incarnation,
}

/// The functions of [`Node`], for any table size. A type that wraps a node defines only the functions that it changes.
/// The other functions call the [`inner`](Self::inner) node.
pub(crate) trait AnyNode {
    fn inner(&self) -> &dyn AnyNode;
    fn inner_mut(&mut self) -> &mut dyn AnyNode;

    fn init(
        &mut self,
        config: &Config<'_>,
        entropy: [u8; 32],
        seed: u64,
        now: Instant,
    ) -> Result<(), ConfigError> {
        self.inner_mut().init(config, entropy, seed, now)
    }

    fn set_keys(&mut self, keyring: Keyring, sealing: Sealing, session: [u8; SESSION_BYTES]) {
        self.inner_mut().set_keys(keyring, sealing, session);
    }

    fn has_keys(&self) -> bool {
        self.inner().has_keys()
    }

    fn has_sealed(&self, address: Address) -> bool {
        self.inner().has_sealed(address)
    }

    fn handle_datagram(&mut self, now: Instant, from: Address, bytes: &[u8]) -> Result<(), Reject> {
        self.inner_mut().handle_datagram(now, from, bytes)
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.inner_mut().handle_timeout(now);
    }

    fn handle_disruption(&mut self, now: Instant) {
        self.inner_mut().handle_disruption(now);
    }

    fn poll_transmit(&mut self, now: Instant, buffer: &mut [u8; MTU_BYTES]) -> Option<Transmit> {
        self.inner_mut().poll_transmit(now, buffer)
    }

    fn poll_event(&mut self) -> Option<Event> {
        self.inner_mut().poll_event()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.inner().poll_timeout()
    }

    fn join(&mut self, now: Instant, seed: Address) -> Result<(), JoinError> {
        self.inner_mut().join(now, seed)
    }

    fn leave(&mut self, now: Instant) {
        self.inner_mut().leave(now);
    }

    fn has_left(&self) -> bool {
        self.inner().has_left()
    }

    fn may_stop(&mut self, now: Instant) -> bool {
        self.inner_mut().may_stop(now)
    }

    fn set_tags(&mut self, now: Instant, tags: &str) -> Result<(), ConfigError> {
        self.inner_mut().set_tags(now, tags)
    }

    fn visit_members(&self, visit: &mut dyn FnMut(Member<'_>)) {
        self.inner().visit_members(visit);
    }

    /// Appends the rows of the member table to `rows`.
    fn copy_rows(&self, rows: &mut Vec<Row>) {
        self.inner().copy_rows(rows);
    }

    fn status(&self) -> Status<'_> {
        self.inner().status()
    }

    fn stats(&self) -> Stats {
        self.inner().stats()
    }

    /// The functions about the council.
    fn seat(&self) -> &dyn CouncilNode {
        self.inner().seat()
    }

    fn seat_mut(&mut self) -> &mut dyn CouncilNode {
        self.inner_mut().seat_mut()
    }

    /// The locks of the node; `None` if its [`Capacity`] has no locks.
    fn locks(&mut self) -> Option<&mut FewLocks> {
        self.inner_mut().locks()
    }

    /// The program that uses the messages of the node, if there is one.
    fn program(&mut self) -> Option<&mut Program> {
        self.inner_mut().program()
    }
}

impl<const N: usize> AnyNode for Node<N> {
    fn inner(&self) -> &dyn AnyNode {
        unreachable!("a node has all functions itself")
    }

    fn inner_mut(&mut self) -> &mut dyn AnyNode {
        unreachable!("a node has all functions itself")
    }

    fn init(
        &mut self,
        config: &Config<'_>,
        entropy: [u8; 32],
        seed: u64,
        now: Instant,
    ) -> Result<(), ConfigError> {
        Self::init(self, config, entropy, seed, now)
    }

    fn set_keys(&mut self, keyring: Keyring, sealing: Sealing, session: [u8; SESSION_BYTES]) {
        Self::set_keys(self, keyring, sealing, session);
    }

    fn has_keys(&self) -> bool {
        self.keyring().is_some()
    }

    fn has_sealed(&self, address: Address) -> bool {
        Self::has_sealed(self, address)
    }

    fn handle_datagram(&mut self, now: Instant, from: Address, bytes: &[u8]) -> Result<(), Reject> {
        Self::handle_datagram(self, now, from, bytes)
    }

    fn handle_timeout(&mut self, now: Instant) {
        Self::handle_timeout(self, now);
    }

    fn handle_disruption(&mut self, now: Instant) {
        Self::handle_disruption(self, now);
    }

    fn poll_transmit(&mut self, now: Instant, buffer: &mut [u8; MTU_BYTES]) -> Option<Transmit> {
        Self::poll_transmit(self, now, buffer)
    }

    fn poll_event(&mut self) -> Option<Event> {
        Self::poll_event(self)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        Self::poll_timeout(self)
    }

    fn join(&mut self, now: Instant, seed: Address) -> Result<(), JoinError> {
        Self::join(self, now, seed)
    }

    fn leave(&mut self, now: Instant) {
        Self::leave(self, now);
    }

    fn has_left(&self) -> bool {
        Self::has_left(self)
    }

    fn may_stop(&mut self, _now: Instant) -> bool {
        Self::may_stop(self)
    }

    fn set_tags(&mut self, now: Instant, tags: &str) -> Result<(), ConfigError> {
        Self::set_tags(self, now, tags)
    }

    fn visit_members(&self, visit: &mut dyn FnMut(Member<'_>)) {
        for (_, member) in self.members(0) {
            visit(member);
        }
    }

    fn copy_rows(&self, rows: &mut Vec<Row>) {
        let row = |(address, state, incarnation)| Row { address, state, incarnation };
        rows.extend(self.member_states().map(row));
    }

    fn status(&self) -> Status<'_> {
        Self::status(self)
    }

    fn stats(&self) -> Stats {
        Self::stats(self)
    }

    fn seat(&self) -> &dyn CouncilNode {
        self
    }

    fn seat_mut(&mut self) -> &mut dyn CouncilNode {
        self
    }

    fn locks(&mut self) -> Option<&mut FewLocks> {
        None
    }

    fn program(&mut self) -> Option<&mut Program> {
        None
    }
}

/// Creates a node in zeroed memory. The kernel provides each page of this memory only when the node writes to it. So a
/// table of 8,192 rows needs memory only for the rows in use.
pub(super) fn zeroed<const N: usize>() -> Box<Node<N>> {
    let layout = Layout::new::<Node<N>>();
    assert!(layout.size() > 0, "a node has state");
    // SAFETY: the layout has a size above zero, and the code checks for a null pointer. The
    // documentation of `Node::EMPTY` says that all its bytes are zero, so zeroed memory of this
    // layout is an initialised node. The box frees it with the same allocator and layout.
    unsafe {
        let memory = alloc_zeroed(layout).cast::<Node<N>>();
        if memory.is_null() {
            handle_alloc_error(layout);
        }
        let node = Box::from_raw(memory);
        debug_assert!(node.keyring().is_none(), "`Node::EMPTY` has only zero bytes");
        node
    }
}

type Shelf = Vec<Box<dyn AnyNode>>;

thread_local! {
    /// Stopped nodes, to be used again. They keep their state: if `init` forgets to reset a part of it, two runs with
    /// the same random numbers differ, and a test fails.
    static SHELVES: RefCell<[Shelf; Capacity::COUNT]> = const {
        RefCell::new([const { Vec::new() }; Capacity::COUNT])
    };
}

/// Returns a used or a new node. The caller must initialise it.
pub(crate) fn reuse_or_create(capacity: Capacity) -> Box<dyn AnyNode> {
    let used = SHELVES.with_borrow_mut(|shelves| shelves[capacity as usize].pop());
    used.unwrap_or_else(|| match capacity {
        Capacity::Three => zeroed::<3>(),
        Capacity::Sixteen => zeroed::<16>(),
        Capacity::Shipped => zeroed::<SHIPPED_ROWS>(),
        Capacity::Locking => Box::new(Locking::EMPTY),
        Capacity::Messaging => Box::new(Messaging::new()),
    })
}

/// Keeps a stopped node for later use. `init` does not remove keys, so a node with keys is not used again.
pub(crate) fn keep_for_reuse(capacity: Capacity, node: Box<dyn AnyNode>) {
    if node.has_keys() {
        return;
    }
    SHELVES.with_borrow_mut(|shelves| shelves[capacity as usize].push(node));
}
