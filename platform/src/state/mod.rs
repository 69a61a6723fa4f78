//! The state directory, and the files in it.

pub mod council_file;
pub(crate) mod state_dir;
