//! Nodes that break a rule on purpose, to test the checks of the simulator.

use midge::limits::MTU_BYTES;
use midge::{Address, Config, ConfigError, Event, Instant, State, Status, Transmit};

use super::machine::{AnyNode, Row};

/// What a faulty node does wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// It always wants to be woken at a time in the past.
    Busy,
    /// It sends datagrams to itself.
    Itself,
    /// It returns no events about members.
    Silent,
    /// It shows members with incarnations that they never had.
    Inflating,
    /// Each of its events about a member says that the member has failed.
    Rash,
    /// Its digest is always the same.
    Blind,
    /// It sends each datagram many times.
    Chatty,
}

/// A node with a fault.
pub(crate) struct Faulty {
    node: Box<dyn AnyNode>,
    fault: Fault,
    own: Address,
    /// The datagram to repeat, and how many more times.
    again: Option<(Transmit, u32)>,
}

/// How many times a chatty node sends each datagram. The simulator limits the datagrams that a node sends in one step,
/// and those that it sends in ten periods. [`Fault::Chatty`] tests the limit for ten periods, so the node must not
/// exceed the limit for one step.
const TIMES: u32 = 40;

impl Faulty {
    pub(crate) fn new(node: Box<dyn AnyNode>, fault: Fault) -> Self {
        Self { node, fault, own: Address::NONE, again: None }
    }
}

impl AnyNode for Faulty {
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
        self.own = config.advertise;
        self.node.init(config, entropy, seed, now)
    }

    fn poll_transmit(&mut self, now: Instant, buffer: &mut [u8; MTU_BYTES]) -> Option<Transmit> {
        if let Some((transmit, times)) = self.again.take().filter(|(_, times)| *times > 0) {
            // The caller passes the same buffer each time, so it still has this datagram.
            self.again = Some((transmit, times - 1));
            return Some(transmit);
        }
        let transmit = self.node.poll_transmit(now, buffer)?;
        if self.fault == Fault::Chatty {
            self.again = Some((transmit, TIMES - 1));
        }
        let to = if self.fault == Fault::Itself { self.own } else { transmit.to };
        Some(Transmit { to, ..transmit })
    }

    fn poll_event(&mut self) -> Option<Event> {
        loop {
            let event = self.node.poll_event()?;
            match (self.fault, event) {
                (Fault::Silent, Event::Member { .. }) => {}
                (Fault::Rash, Event::Member { change, address, incarnation, .. }) => {
                    let state = State::Failed;
                    return Some(Event::Member { change, address, state, incarnation });
                }
                _ => return Some(event),
            }
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        if self.fault == Fault::Busy { Some(Instant::ZERO) } else { self.node.poll_timeout() }
    }

    fn copy_rows(&self, rows: &mut Vec<Row>) {
        self.node.copy_rows(rows);
        if self.fault == Fault::Inflating {
            rows.iter_mut().for_each(|row| row.incarnation.refutation += 1);
        }
    }

    fn status(&self) -> Status<'_> {
        let status = self.node.status();
        let digest = if self.fault == Fault::Blind { 7 } else { status.digest };
        Status { digest, ..status }
    }
}
