//! Simulated nodes with locks, and the check that no lock is held too often.

use midge::council::Now;
use midge::limits::MTU_BYTES;
use midge::lock::{LockEvent, LockId, Locks};
use midge::{Address, Config, ConfigError, Instant, Node, Reject, Transmit};

use super::machine::AnyNode;
use super::process::ProcessId;
use super::world::World;

/// The locks of a node, with little room. While the node leads, it can store 64 entries: the leases and the waiting
/// requests of all nodes. The node itself can have 8 requests at the same time.
pub(crate) type FewLocks = Locks<64, 8>;

/// A node with its locks, and with 16 rows in its member table.
pub(crate) struct Locking {
    node: Node<16>,
    locks: FewLocks,
}

impl Locking {
    pub(crate) const EMPTY: Self = Self { node: Node::EMPTY, locks: Locks::EMPTY };
}

impl AnyNode for Locking {
    fn inner(&self) -> &dyn AnyNode {
        &self.node
    }

    fn inner_mut(&mut self) -> &mut dyn AnyNode {
        &mut self.node
    }

    fn init(
        &mut self,
        config: &Config<'_>,
        entropy: [u8; 32],
        seed: u64,
        now: Instant,
    ) -> Result<(), ConfigError> {
        // The locks get other random numbers than the node.
        let (words, _) = entropy.as_chunks::<8>();
        let random = [0, 1, 2].map(|at| !u64::from_le_bytes(words[at]));
        self.locks.init(config.advertise, random);
        self.node.init(config, entropy, seed, now)
    }

    fn handle_datagram(&mut self, now: Instant, from: Address, bytes: &[u8]) -> Result<(), Reject> {
        self.node.with_locks(&mut self.locks).handle_datagram(now, from, bytes)
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.node.with_locks(&mut self.locks).handle_timeout(now);
    }

    fn may_stop(&mut self, now: Instant) -> bool {
        self.node.with_locks(&mut self.locks).may_stop(now)
    }

    fn handle_disruption(&mut self, now: Instant) {
        // An agent passes a random number as the last argument, because its machine may be a copy of another one. The
        // simulator copies no machines, so the time is enough.
        self.node.with_locks(&mut self.locks).handle_disruption(now, now.as_micros());
    }

    fn poll_transmit(&mut self, now: Instant, buffer: &mut [u8; MTU_BYTES]) -> Option<Transmit> {
        self.node.with_locks(&mut self.locks).poll_transmit(now, buffer)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.node.poll_timeout().map(|due| due.min(self.locks.poll_timeout()))
    }

    fn locks(&mut self) -> Option<&mut FewLocks> {
        Some(&mut self.locks)
    }
}

/// The locks that [`World::acquire`] asks for, each with its number of slots.
pub(crate) const LOCKS: [(&str, u16); 2] = [("lock", 1), ("semaphore", 2)];

/// A lock that a program holds or waits for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    pub(crate) process: ProcessId,
    id: LockId,
    /// The index in [`LOCKS`].
    lock: usize,
}

/// The requests of all programs.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    pub(crate) open: Vec<Request>,
    pub(crate) granted: u64,
    /// The last token of the lock with one slot. The holders of a semaphore learn of their tokens in any order.
    last_token: u64,
}

impl World {
    /// Lets a program ask for one of the [`LOCKS`]. Its node may have no room for that.
    pub(crate) fn acquire(&mut self, process: ProcessId, lock: usize) {
        let ((name, slots), now) = (LOCKS[lock], self.clock(process));
        let locks = self.processes[process].node.as_mut().and_then(|it| it.locks());
        if let Some(Ok(id)) = locks.map(|it| it.acquire(now, name, slots)) {
            self.locks.open.push(Request { process, id, lock });
            self.run_driver(process, None);
        }
    }

    /// Lets the programs that are not paused release the locks that they hold.
    pub(crate) fn release_locks(&mut self) {
        for Request { process, id, lock } in self.locks.open.clone() {
            if !self.processes[process].paused && self.held(Request { process, id, lock }).is_some()
            {
                self.locks.open.retain(|it| (it.process, it.id) != (process, id));
                self.use_locks(process, |locks, now| locks.release(now.mono, id));
            }
        }
    }

    /// The token with which a lock is held.
    fn held(&mut self, Request { process, id, .. }: Request) -> Option<u64> {
        let now = self.most_permissive(process);
        Some(self.processes[process].node.as_mut()?.locks()?.held(&now, id)?.token)
    }

    /// Checks the locks that a node holds after its step. Only a step lets a node hold a lock.
    pub(crate) fn judge_locks(&mut self, process: ProcessId) {
        let locks = self.processes[process].node.as_mut().and_then(|it| it.locks());
        let Some(locks) = locks else { return };
        while let Some((id, event)) = locks.poll_event() {
            match event {
                LockEvent::Queued(_)
                | LockEvent::Delayed
                | LockEvent::Revoked
                | LockEvent::Answered(_) => {}
                LockEvent::Granted(_) => self.locks.granted += 1,
                LockEvent::Lost | LockEvent::Refused(_) => {
                    self.locks.open.retain(|it| (it.process, it.id) != (process, id));
                }
            }
        }
        let open = std::mem::take(&mut self.locks.open);
        for own in open.iter().filter(|it| it.process == process) {
            let Some(token) = self.held(*own) else { continue };
            let ((name, slots), last) = (LOCKS[own.lock], self.locks.last_token);
            let holders = open.iter().filter(|it| it.lock == own.lock && self.held(**it).is_some());
            if holders.count() > slots.into() {
                self.break_promise(process, format!("it holds {name}, which has too many holders"));
            } else if slots == 1 && std::mem::replace(&mut self.locks.last_token, token) > token {
                self.break_promise(
                    process,
                    format!("its lock has token {token:x}, after {last:x}"),
                );
            }
        }
        self.locks.open = open;
    }

    /// Lets `program` use the locks of a node. A bounded clock can give several readings at the same instant. The
    /// program gets the reading with which a lease of the node lasts the longest, so that a test is most likely to
    /// notice two holders of one lock. Returns `None` if the process has stopped or is paused, or if the node has no
    /// locks.
    pub(crate) fn use_locks<T>(
        &mut self,
        process: ProcessId,
        program: impl FnOnce(&mut FewLocks, &Now) -> T,
    ) -> Option<T> {
        let now = self.most_permissive(process);
        let entry = self.processes.get_mut(process).filter(|entry| !entry.paused)?;
        let result = program(entry.node.as_mut()?.locks()?, &now);
        self.run_driver(process, None);
        Some(result)
    }
}
