//! Membership: which nodes are alive. The protocol is SWIM (Das, Gupta, Motivala, DSN 2002) with the Lifeguard
//! extensions (Dadgar, Phillips, Currey, DSN-W 2018). `docs/wire.md` has its rules.
//!
//! [`Swim`] has the member `table`, and one field for each of these files, which has its type and its rules:
//!
//! - `probe`: finds members that do not answer
//! - `gossip`: rumours, suspicions and refutations
//! - `join`: seeds, and failed members that may return
//! - `introduce`: how a new node proves its address
//! - `reconcile`: exchanges the rows in which two tables differ
//! - `sealing`: the sessions and keys of members
//! - `events`: what the application has not read yet
//!
//! `swim` hands the time to them, and `datagram` the sections. `precedence` and `suspicion` are pure functions.

mod datagram;
mod events;
mod gossip;
mod introduce;
mod join;
mod key_notices;
mod precedence;
mod probe;
mod random;
mod reconcile;
mod sealing;
mod suspicion;
mod swim;
mod table;
#[cfg(test)]
mod tests;
mod timers;
mod view;

pub(crate) use datagram::FromMember;
pub(crate) use key_notices::KeyNotices;
pub(crate) use sealing::{Receiver, receive};
pub use swim::Swim;
pub use view::{ForgetError, JoinError, Member, Stats, Status};

pub use crate::incarnation::{Incarnation, State};
