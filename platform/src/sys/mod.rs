//! What the operating system provides: files, sockets, signals, and waiting for events.

pub mod arena;
pub(crate) mod bind;
pub mod buffer;
pub(crate) mod crash;
pub(crate) mod files;
pub(crate) mod group;
pub(crate) mod helper;
pub(crate) mod image;
pub(crate) mod json;
pub(crate) mod lines;
pub(crate) mod logger;
pub mod monotonic;
pub(crate) mod os;
#[cfg(test)]
pub(crate) mod own_descriptors;
pub mod poll;
pub(crate) mod redact;
pub(crate) mod signals;
pub mod socket;
pub(crate) mod systemd;
pub(crate) mod text;
