//! How a node finds its cluster: seeds, their sources, DNS, and its own address.

pub mod address;
pub(crate) mod address_watch;
pub(crate) mod advertise;
pub mod dns;
pub(crate) mod interfaces;
pub(crate) mod join_command;
pub(crate) mod join_file;
pub(crate) mod joining;
pub(crate) mod moved_seeds;
pub(crate) mod name_lookup;
pub(crate) mod networks;
pub(crate) mod search;
pub mod seeds;
