//! The local API: an [`App`] that answers HTTP requests about one node. `docs/api.md` specifies it.
//!
//! - `endpoints`: the list of all endpoints, and how to add one
//! - `arguments`: reads the arguments of requests
//! - `guest`: refuses requests over TCP that would change something, or that come from a web page of another host
//! - `freshness`: checks an answer about the leader again right before it is sent
//! - `members`, `status`, `clock`, `stats`, `health`, `status_page`, [`events`]: show the node and the agent
//! - `summary`: who leads, in a sentence; `leader`: whether the leader's lease is valid; `confirmation`: lets a
//!   quorum confirm that this node leads
//! - `voters`: lists the voters; `recover`: makes this node the only voter after most voters are lost for good
//! - `leader_requests`: sends requests to the leader, such as those of `transfer` and `config`
//! - `locks`: takes, renews and releases locks; `lock_list`: lists them
//! - `messages`: sends messages; `inbox`: gives messages to programs; `answers`: writes messages into HTTP answers
//! - `keys`: lists and changes the encryption keys of the cluster
//! - `join`, `leave`, `forget`: change the membership; `settings`: changes tags and the log level
//! - `table`: writes text in columns

pub mod events;

pub(crate) mod clock;
pub(crate) mod dump;
pub(crate) mod memory;
pub(crate) mod server;
pub(crate) mod socket;
pub(crate) mod types;

mod answers;
mod arguments;
mod config;
mod confirmation;
mod endpoints;
mod forget;
mod freshness;
mod guest;
mod health;
mod inbox;
mod join;
mod keys;
mod leader;
mod leader_requests;
mod leave;
mod lock_list;
mod locks;
mod members;
mod messages;
mod recover;
mod refusal;
mod settings;
mod stats;
mod status;
mod status_page;
mod summary;
mod table;
mod transfer;
mod voters;

use events::Events;
use midge::{Address, Instant, Node};

use crate::discovery::seeds::Seeds;
use crate::http::{App, Basis, Cursor, Next, Reply, Request};
use crate::services::keys::orders::KeyOrders;
use crate::services::locks::Locks;
use crate::services::messages::Messages;
use crate::services::tags::Holds;

pub use crate::programs::hooks::HookStats;
pub use clock::TrueTime;
pub(crate) use stats::Figure;
pub use stats::{Counters, LoopStats, SyncStats};
pub use summary::VotingStatus;

#[cfg(test)]
pub(crate) mod tests;

/// Facts about the agent that the API shows.
#[derive(Clone, Copy, Debug)]
pub struct About {
    /// The version of the program.
    pub version: &'static str,
    /// When the agent started.
    pub started: Instant,
    /// The address that the UDP socket of the node is bound to.
    pub bound: Address,
}

/// The API of one node. The agent makes a new `Api` each time it serves requests.
#[derive(Debug)]
pub struct Api<'a, const N: usize> {
    /// The node.
    pub node: &'a mut Node<N>,
    /// The addresses and names that the node joins through.
    pub seeds: &'a mut Seeds,
    /// The locks of the agent's clients.
    pub(crate) locks: &'a mut Locks,
    /// The messages of the agent's clients.
    pub(crate) messages: &'a mut Messages,
    /// The tags that clients hold.
    pub holds: &'a mut Holds,
    /// The encryption keys of this node, as operators have chosen them.
    pub(crate) keys: &'a mut KeyOrders,
    /// Facts about the agent, such as its version.
    pub about: &'a About,
    /// The last events.
    pub events: &'a Events,
    /// The bounded clock.
    pub true_time: &'a mut TrueTime<'static>,
    /// The counters of the agent.
    pub counters: &'a Counters,
    /// Why the node has no vote, or founds no council.
    pub voting: &'a VotingStatus,
    /// Whether the node has ever joined, or known a leader.
    pub ready: bool,
    /// The last reading of the monotonic clock.
    pub now: Instant,
}

/// The number of the listener on the Unix socket. Clients of the other listeners are guests.
const UNIX: usize = 0;

/// The number of the listener for `--http`, which serves only endpoints that change nothing.
pub const HTTP: usize = 1;

/// The number of the listener for `--metrics`, which serves only metrics and health.
pub const METRICS: usize = 2;

impl<const N: usize> App for Api<'_, N> {
    fn body_limit(&self, request: &Request<'_>) -> Option<usize> {
        let endpoint = Self::find_endpoint(request)?;
        let will_answer =
            endpoint.verb() == request.verb && self.refuse_guest(request, Some(endpoint)).is_none();
        will_answer.then_some(endpoint.body_limit())
    }

    fn respond(&mut self, request: &Request<'_>, reply: &mut Reply<'_>) -> Next {
        // `self.now` may be old: the agent may have been paused since it made this `Api`.
        self.read_clocks();
        let next = self.answer(request, reply);
        self.set_lease_as_basis(request, reply);
        next
    }

    fn resume(&mut self, request: &Request<'_>, cursor: Cursor, reply: &mut Reply<'_>) -> Next {
        self.read_clocks();
        let next = self.resume_answer(request, cursor, reply);
        self.set_lease_as_basis(request, reply);
        next
    }

    fn abandon(&mut self, request: &Request<'_>, cursor: Cursor) {
        self.abandon_answer(request, cursor);
    }

    fn holds(&mut self, basis: Basis) -> bool {
        self.basis_holds(basis)
    }
}
