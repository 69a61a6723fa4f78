//! The agent as a part of a program: [`Agent`].
//!
//! The agent's event loop runs in a thread of its own. The loop and the program exchange data through a
//! [`shared::Shared`]. When one of them has changed this data, it wakes the other one.
//!
//! - [`builder`]: the options
//! - [`claim_store`]: calls the program's function for the claim
//! - [`error`]: the errors
//! - [`thread`]: the thread of the loop, and threads for work that may block
//! - [`shared`], [`numbered`]: the shared data
//! - [`waiting`]: futures that wait for a change of this data
//! - [`loop_side`], [`loop_messages`]: what the loop does for the program
//! - the other modules: the types that the program uses

mod agent;
mod async_handler;
mod builder;
mod claim_store;
mod error;
mod events;
mod handler;
mod holders;
mod job;
mod lease;
mod lock;
mod loop_messages;
mod loop_side;
mod member;
mod numbered;
mod request;
mod shared;
mod thread;
mod waiting;

pub use agent::{Agent, Shutdown};
pub use builder::Builder;
pub use claim_store::{ClaimCall, ClaimResult};
pub use error::{Halted, JobError, LockError, MessageError, OwnerError, StartError, TagError};
pub use events::{EventStream, Events};
pub use handler::{Handler, Message, Unanswered};
pub use holders::{Holder, Holders, HoldersRequest, Unlock};
pub use job::{Job, JobEnd};
pub use lease::{Lease, Lost};
pub use lock::{Lock, LockRequest};
pub use member::{Event, Member};
pub use request::{Answer, AnswerStream, Answers, BroadcastRequest, MemberAnswer, SendRequest};

#[cfg(test)]
mod tests;
