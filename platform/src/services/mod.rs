//! What the agent does for its clients: locks, messages, keys and tags. Nothing here knows HTTP.

pub mod keys;
pub mod locks;
pub mod messages;
pub mod tags;
