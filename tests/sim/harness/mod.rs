//! The simulator. It runs whole nodes with their real code. Only their environment is simulated: time, network, clocks
//! and disks.
//!
//! - [`machine`]: a trait for nodes with member tables of any size; [`seat`]: a trait with their council functions
//! - [`net`]: what the network does to a datagram
//! - [`world`]: virtual time, and the drivers of the nodes; [`queue`]: the scheduled actions
//! - [`lives`]: starts and stops nodes; [`process`]: the state of hosts and processes
//! - [`observe`]: the checks after each step; [`digests`]: whether nodes that know the same members have equal digests
//! - [`view`]: whether the nodes agree on the members; the traffic and the totals of a run
//! - [`hostile`]: an attacker; [`sealing`]: the key of sealed clusters, which the attacker does not have
//! - [`faulty`]: nodes that break a rule on purpose, to test the checks
//! - [`locking`]: nodes with locks; [`messaging`]: nodes with locks and messages
//! - [`later`]: nodes of a later version; [`dialect`]: their protocol
//! - [`council`]: what an operator does with a council and sees of it; [`judge`]: what a council must never do
//! - [`truth`]: the clocks and disks of the hosts; [`store`]: the claim store
//! - [`trace`]: a hash over everything that happens in a run, and the lines that a failure prints
//!
//! The seed of the random numbers determines the whole run: this code uses no wall clock, no threads and no hash maps.

pub(crate) mod council;
pub(crate) mod dialect;
pub(crate) mod digests;
pub(crate) mod faulty;
pub(crate) mod hostile;
pub(crate) mod judge;
pub(crate) mod later;
pub(crate) mod lives;
pub(crate) mod locking;
pub(crate) mod machine;
pub(crate) mod messaging;
pub(crate) mod net;
pub(crate) mod observe;
pub(crate) mod process;
pub(crate) mod queue;
pub(crate) mod sealing;
pub(crate) mod seat;
pub(crate) mod store;
pub(crate) mod trace;
pub(crate) mod truth;
pub(crate) mod view;
pub(crate) mod world;

pub(crate) use later::Build;
pub(crate) use lives::{Epoch, Founds, Start};
pub(crate) use machine::Capacity;
pub(crate) use net::Net;
pub(crate) use process::{HostId, Process, ProcessId};
pub(crate) use sealing::Keys;
pub(crate) use truth::Equipment;
pub(crate) use view::Scope;
pub(crate) use world::{Rules, Violation, World};

/// Microseconds of virtual time.
pub(crate) type Micros = u64;

/// One millisecond.
pub(crate) const MS: Micros = 1_000;

/// One second.
pub(crate) const SECOND: Micros = 1_000_000;
