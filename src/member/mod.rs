//! Membership: which nodes are alive. The protocol is SWIM (Das, Gupta, Motivala, DSN 2002) with the Lifeguard
//! extensions (Dadgar, Phillips, Currey, DSN-W 2018).
//!
//! Rules and data structures:
//! - [`incarnation`]: which of two statements about a member prevails
//! - `suspicion`: how long a suspicion lasts, and how many times a node sends a rumour
//! - `table`: the member table; `row`: its rows; `texts`: the names and tags of members
//! - `order`: the order in which members are probed; `heap`: the deadlines of rows
//! - `news`: the rows that this node still has to pass on by gossip; `list`: linked lists of rows
//! - `state`: the state of the protocol, except the member table
//!
//! The state machine [`Swim`]:
//! - `swim`: the type [`Swim`], and how a node starts
//! - `requests`: the calls with which the application changes something; `queries`: the calls with which it reads
//! - `view`: the types that these calls return
//! - `receive`: handles a datagram
//! - `rumour`: decides which rumours this node believes; `update`: changes rows
//! - `suspect`: suspicions about other members; `refute`: suspicions about this node
//! - `introduce`: how a new node proves that it receives datagrams at its address
//! - `sealing`: sealed datagrams, and the sessions of members; `member_keys`: the key for each member
//! - `join`: joins through seeds, and reconnects to failed members
//! - `known_seeds`: tells a founder which seeds have answered
//! - `probe`: the probe cycle; `relay`: pings that this node sends for another member
//! - `reconcile`: exchanges the rows in which the member tables of two nodes differ
//! - `timers`: the timers; `timeout`: what happens when one is due
//! - `transmit`: encodes datagrams
//! - `notify`: events for the application

mod heap;
pub mod incarnation;
mod introduce;
mod join;
mod known_seeds;
mod list;
mod member_keys;
mod news;
mod notify;
mod order;
mod probe;
mod queries;
mod receive;
mod reconcile;
mod refute;
mod relay;
mod requests;
mod row;
pub(crate) mod rules;
mod rumour;
mod sealing;
mod state;
mod suspect;
mod suspicion;
mod swim;
mod table;
#[cfg(test)]
mod tests;
mod texts;
mod timeout;
mod timers;
mod transmit;
mod update;
pub mod view;

pub use incarnation::{Incarnation, State};
pub(crate) use receive::FromMember;
pub(crate) use sealing::{Receiver, receive};
pub use swim::Swim;
pub use view::{ForgetError, JoinError, Member, Stats, Status};
