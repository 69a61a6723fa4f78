//! A stub resolver (RFC 1034 section 5.3.1): finds the addresses of a host name. The resolver has no sockets. Its
//! caller sends the queries over UDP or TCP, and passes in the answers and the time.
//!
//! - [`config`]: reads `/etc/resolv.conf`
//! - [`hosts`]: reads `/etc/hosts`
//! - [`message`]: encodes queries and decodes answers
//! - [`resolver`]: the lookup of one name
//!
//! `docs/decisions/agent.md` says why the agent has its own resolver, and which answers it accepts.

use heapless::Vec;
use midge::Address;

pub mod config;
pub mod hosts;
pub(crate) mod message;
pub mod resolver;

/// The addresses of a host name. The caller decides which of them are usable.
pub type Addresses = Vec<Address, 1_024>;

#[cfg(test)]
mod tests;
