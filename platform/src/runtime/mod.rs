//! The start and the one loop that `midge agent`, `midge-mini` and the library share.
//!
//! [`Driver`] is the loop. It owns the node, the UDP socket, the state directory, the clock and the signals, and calls a
//! [`Door`] for all else. [`Services`] has what the agent and the library add to a node.
//!
//! The node sends datagrams only in the loop. So if a start fails, the other nodes notice nothing.

mod clock;
mod driver;
mod founding;
mod lease_log;
mod readiness;
mod send_limit;
mod services;
pub(crate) mod settings;
mod start_error;
pub(crate) mod udp;
pub(crate) mod voting;

pub(crate) use crate::discovery::networks::{Network, Networks};
pub(crate) use crate::programs::children::Job;
use crate::sys::poll::Token;
pub(crate) use driver::{Door, Driver};
pub(crate) use services::{Services, Tables};
pub(crate) use settings::{ApiSettings, Bootstrap, CouncilSettings, NetworkSettings, Settings};
pub(crate) use start_error::{StartError, fill_random};

/// The greatest number of members that the agent can store, itself included.
pub(crate) const CAPACITY: usize = 8_192;

const UDP: Token = Token(0);
const SIGNALS: Token = Token(1);
pub(crate) const NAMES: Token = Token(2);
/// The helpers that read and write files. Each round takes their results.
pub(crate) const DISK: Token = Token(3);
/// The programs that the agent runs, or the program that embeds it.
pub(crate) const PROGRAM: Token = Token(4);
/// The clients have this token and all greater ones.
pub(crate) const API: Token = Token(5);
