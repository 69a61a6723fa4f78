//! The local API: an [`App`](crate::http::App) that answers HTTP requests about one node. `docs/api.md` specifies it.
//!
//! `endpoints` finds the handler of a request. A handler reads the arguments from its `call`, calls the node or a
//! service, and answers with one of the `types`. `server` and `socket` connect the API to the agent's loop.

pub(crate) mod dump;
pub(crate) mod memory;
pub(crate) mod server;
pub(crate) mod socket;
pub(crate) mod types;

mod call;
mod council;
mod endpoints;
mod events;
mod keys;
mod locks;
mod members;
mod messages;
mod stats;
mod status;
mod summary;
#[cfg(test)]
pub(crate) mod tests;

use midge::council::Now;
use midge::node::VoterStatus;
use midge::{Address, Instant, Leadership, Node, Validity};

use crate::clock::TrueTime;
use crate::discovery::seeds::Seeds;
use crate::http::{Basis, Reply, StatusCode};
use crate::services::events::Events;
use crate::services::keys::orders::KeyOrders;
use crate::services::locks::Locks;
use crate::services::messages::Messages;
use crate::services::refusal::{Cause, Refusal};
use crate::services::tags::Holds;
use crate::sys::os;
use call::{Call, Refused};
use stats::Counters;
use summary::{Summary, VotingStatus, has_lost_vote};

pub(crate) use status::write_clock;

/// Facts about the agent that the API shows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct About {
    /// The version of the program.
    pub(crate) version: &'static str,
    /// When the agent started.
    pub(crate) started: Instant,
    /// The address that the UDP socket of the node is bound to.
    pub(crate) bound: Address,
}

/// The API of one node. The agent makes a new `Api` each time it serves requests.
#[derive(Debug)]
pub(crate) struct Api<'a, const N: usize> {
    /// The node.
    pub(crate) node: &'a mut Node<N>,
    /// The addresses and names that the node joins through.
    pub(crate) seeds: &'a mut Seeds,
    /// The locks of the agent's clients.
    pub(crate) locks: &'a mut Locks,
    /// The messages of the agent's clients.
    pub(crate) messages: &'a mut Messages,
    /// The tags that clients hold.
    pub(crate) holds: &'a mut Holds,
    /// The encryption keys of this node, as operators have chosen them.
    pub(crate) keys: &'a mut KeyOrders,
    /// Facts about the agent, such as its version.
    pub(crate) about: &'a About,
    /// The last events.
    pub(crate) events: &'a Events,
    /// The bounded clock.
    pub(crate) true_time: &'a mut TrueTime<'static>,
    /// The counters of the agent.
    pub(crate) counters: &'a Counters,
    /// Why the node has no vote, or founds no council.
    pub(crate) voting: &'a VotingStatus,
    /// Whether the node has ever joined, or known a leader.
    pub(crate) ready: bool,
    /// The last reading of the monotonic clock.
    pub(crate) now: Instant,
}

/// The number of the listener on the Unix socket. Clients of the other listeners are guests.
const UNIX: usize = 0;

/// The number of the listener for `--http`, which serves only endpoints that change nothing.
const HTTP: usize = 1;

/// The number of the listener for `--metrics`, which serves only metrics and health.
const METRICS: usize = 2;

/// A bit of [`Basis::kind`]. If it is 0, the answer relies on this node's lease, and `kind` is the fencing token. If it
/// is 1, the answer says that another node leads, and the lower bits count the disruptions until then.
const LED_BY_ANOTHER: u64 = 1 << 63;

impl<const N: usize> Api<'_, N> {
    /// Reads all clocks, and returns the Unix time in milliseconds: with a bounded clock, the earliest possible one.
    #[inline(never)]
    pub(crate) fn read_clocks(&mut self) -> u64 {
        let unix_ms = os::unix_ms();
        self.true_time.refresh(self.node);
        self.locks.follow_disruptions(self.true_time.disruptions());
        self.now = self.now.max(os::now());
        self.messages.follow_disruptions(self.true_time.disruptions());
        let window = self.true_time.window();
        window.map_or(unix_ms, |window| window.earliest_ns().max(0) as u64 / 1_000_000)
    }

    /// The last reading of the clocks.
    pub(crate) fn clocks(&self) -> Now {
        Now { mono: self.now, window: self.true_time.window() }
    }

    /// Monotonic milliseconds. They wrap after 49 days.
    fn now_ms(&self) -> u32 {
        (self.now.as_micros() / 1_000) as u32
    }

    pub(crate) fn leadership(&self) -> Leadership {
        let Now { mono, window } = self.clocks();
        self.node.leader(mono, window)
    }

    /// Whether this voter leads, as far as this node knows.
    fn leads(&self, voter: &VoterStatus) -> bool {
        let Leadership { leader, valid, .. } = self.leadership();
        valid != Validity::No && leader == Some(voter.address) && !has_lost_vote(voter)
    }

    /// Empty if it is not known.
    fn name_of(&self, address: Address) -> &str {
        self.node.member(address).map_or("", |member| member.name)
    }

    fn summary(&self) -> Summary<'_, N> {
        Summary { node: self.node, now: self.clocks(), voting: self.voting }
    }

    /// All words of a refusal.
    pub(crate) fn explain(&self, why: &Refusal) -> String {
        why.explain(self.node, &self.summary()).to_string()
    }

    fn refuse(&self, call: &mut Call<'_, '_>, why: &Refusal) -> Refused {
        call.refuse(why.cause.into(), &why.explain(self.node, &self.summary()))
    }

    /// The process may be paused after it has written an answer, and another node may lead by then. So the server asks
    /// [`basis_holds`](Self::basis_holds) right before it sends the answer.
    fn set_lease_as_basis(&self, reply: &mut Reply<'_>) {
        if let Leadership { term, valid: Validity::Yes(until), .. } = self.leadership() {
            reply.set_basis(Basis { kind: term.token(), until: until.mono });
        }
    }

    /// The [`Basis::kind`] of an answer that says that another node leads.
    fn led_by_another(&self) -> u64 {
        LED_BY_ANOTHER | u64::from(self.true_time.disruptions())
    }

    fn basis_holds(&mut self, basis: Basis) -> bool {
        let until = match self.leadership() {
            _ if basis.kind == self.led_by_another() => basis.until,
            // Heartbeats may have extended the lease since the answer was written.
            Leadership { term, valid: Validity::Yes(until), .. } if term.token() == basis.kind => {
                until.mono
            }
            _ => return false,
        };
        // The clock is read as late as possible, because nothing notices a pause after this line.
        self.now.max(os::now()) < until
    }
}

impl From<Cause> for StatusCode {
    fn from(cause: Cause) -> Self {
        match cause {
            Cause::Invalid => Self::BadRequest,
            Cause::TooLong => Self::BodyTooLarge,
            Cause::NotFound => Self::NotFound,
            Cause::Conflict => Self::Conflict,
            Cause::Leaving => Self::NotReady,
            Cause::Busy => Self::Busy,
            Cause::NoCouncil => Self::NoLeader,
            Cause::Leaderless => Self::Leaderless,
            Cause::OldLeader => Self::OldLeader,
            Cause::Held => Self::Held,
            Cause::Lost => Self::Lost,
            Cause::Full => Self::Full,
            Cause::NoAnswer => Self::NoAnswer,
            Cause::Unreachable => Self::Unreachable,
            Cause::ReceiverBusy => Self::ReceiverBusy,
            Cause::NoProgram => Self::NoProgram,
            Cause::TooOld => Self::TooOld,
            Cause::ProgramFailed => Self::ProgramFailed,
        }
    }
}
