//! Simulated nodes with messages and locks. On each node, a program receives requests. It answers each request as soon
//! as there is room for the answer.

use midge::limits::MTU_BYTES;
use midge::lock::Locks;
use midge::message::{CallId, Failure, Kind, Messages, RequestId};
use midge::{Address, Config, ConfigError, Instant, Node, Reject, Transmit};

use super::locking::FewLocks;
use super::machine::{AnyNode, SHIPPED_ROWS, zeroed};
use super::process::ProcessId;
use super::world::World;

/// An answer repeats the first bytes of its request, at most this many.
const ANSWER_BYTES: usize = 100;

/// The messages of a node, with room for requests from 64 nodes, and for 2 requests of its own at the same time. Its
/// broadcasts have room for 64 receivers in all.
type FewMessages = Messages<64, 64, 2>;

/// A program that uses the messages of its node.
pub(crate) struct Program {
    pub(crate) messages: Box<FewMessages>,
    /// The answers that the program still has to send, each with the id of its request.
    unanswered: Vec<(RequestId, Vec<u8>)>,
    /// The first bytes of all requests that the program has received.
    pub(crate) seen: Vec<Vec<u8>>,
    /// The outcomes of the requests that the program has sent.
    pub(crate) outcomes: Vec<(CallId, Result<Vec<u8>, Failure>)>,
}

impl Program {
    fn run(&mut self, now: Instant) {
        while let Some(request) = self.messages.poll_request() {
            let bytes = request.body.len().min(ANSWER_BYTES);
            self.unanswered.push((request.id, request.body[..bytes].to_vec()));
            self.seen.push(request.body[..bytes].to_vec());
        }
        // `answer` fails while there is no room. The program then keeps the answer, and tries again later.
        self.unanswered.retain(|(id, answer)| self.messages.answer(now, id, answer).is_err());
        while let Some(outcome) = self.messages.poll_outcome() {
            let result = outcome.result.map(|answer| answer.body.to_vec());
            self.outcomes.push((outcome.call, result));
        }
    }
}

/// A node with its locks, and with a program that uses messages.
pub(crate) struct Messaging {
    node: Box<Node<SHIPPED_ROWS>>,
    locks: FewLocks,
    program: Program,
}

impl Messaging {
    pub(crate) fn new() -> Self {
        let messages = Box::new(Messages::EMPTY);
        let (unanswered, seen, outcomes) = (Vec::new(), Vec::new(), Vec::new());
        let program = Program { messages, unanswered, seen, outcomes };
        Self { node: zeroed(), locks: Locks::EMPTY, program }
    }
}

impl AnyNode for Messaging {
    fn inner(&self) -> &dyn AnyNode {
        &*self.node
    }

    fn inner_mut(&mut self) -> &mut dyn AnyNode {
        &mut *self.node
    }

    fn init(
        &mut self,
        config: &Config<'_>,
        entropy: [u8; 32],
        seed: u64,
        now: Instant,
    ) -> Result<(), ConfigError> {
        // The locks and the messages get other random numbers than the node.
        let (words, _) = entropy.as_chunks::<8>();
        let random = [0, 1, 2, 3].map(|at| !u64::from_le_bytes(words[at]));
        let [first, locks @ ..] = random;
        self.locks.init(config.advertise, locks);
        let Program { messages, unanswered, seen, outcomes } = &mut self.program;
        messages.init(config.advertise, first);
        messages.accept(Kind::Send, true);
        messages.accept(Kind::Broadcast, true);
        unanswered.clear();
        seen.clear();
        outcomes.clear();
        self.node.init(config, entropy, seed, now)
    }

    fn handle_datagram(&mut self, now: Instant, from: Address, bytes: &[u8]) -> Result<(), Reject> {
        let Self { node, locks, program } = self;
        let mut node = node.with_locks(locks).with_messages(&mut program.messages);
        let outcome = node.handle_datagram(now, from, bytes);
        program.run(now);
        outcome
    }

    fn handle_timeout(&mut self, now: Instant) {
        let Self { node, locks, program } = self;
        node.with_locks(locks).with_messages(&mut program.messages).handle_timeout(now);
        program.run(now);
    }

    fn may_stop(&mut self, now: Instant) -> bool {
        let Self { node, locks, program } = self;
        node.with_locks(locks).with_messages(&mut program.messages).may_stop(now)
    }

    fn handle_disruption(&mut self, now: Instant) {
        let Self { node, locks, program } = self;
        let mut node = node.with_locks(locks).with_messages(&mut program.messages);
        // `locking.rs` explains the last argument.
        node.handle_disruption(now, now.as_micros());
    }

    fn poll_transmit(&mut self, now: Instant, buffer: &mut [u8; MTU_BYTES]) -> Option<Transmit> {
        let Self { node, locks, program } = self;
        let mut node = node.with_locks(locks).with_messages(&mut program.messages);
        let transmit = node.poll_transmit(now, buffer);
        // `poll_transmit` also delivers the messages that the node sends to itself.
        program.run(now);
        transmit
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let parts = self.locks.poll_timeout().min(self.program.messages.poll_timeout());
        self.node.poll_timeout().map(|due| due.min(parts))
    }

    fn locks(&mut self) -> Option<&mut FewLocks> {
        Some(&mut self.locks)
    }

    fn program(&mut self) -> Option<&mut Program> {
        Some(&mut self.program)
    }
}

impl World {
    /// Lets the program of a node do something. Returns `None` if the process has stopped or is paused, or if its node
    /// has no program.
    pub(crate) fn use_program<T>(
        &mut self,
        process: ProcessId,
        act: impl FnOnce(&mut Program, Instant) -> T,
    ) -> Option<T> {
        let now = self.clock(process);
        let entry = self.processes.get_mut(process).filter(|entry| !entry.paused)?;
        let result = act(entry.node.as_mut()?.program()?, now);
        self.run_driver(process, None);
        Some(result)
    }
}
