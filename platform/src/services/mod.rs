//! What the agent does for its clients: locks, messages, keys and tags. Nothing here knows HTTP.

mod hooks;
pub mod keys;
pub(crate) mod locks;
pub(crate) mod messages;
pub(crate) mod refusal;
pub mod tags;
