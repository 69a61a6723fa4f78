//! What the agent does for its clients: locks, messages, keys, tags and events. Nothing here knows HTTP.

pub(crate) mod events;
mod hooks;
pub mod keys;
pub(crate) mod locks;
pub(crate) mod members;
pub(crate) mod messages;
pub(crate) mod refusal;
pub mod tags;
