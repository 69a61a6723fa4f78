//! Reads the key file, and gives its keys to the node. The node seals datagrams with them.
//!
//! - [`file`](mod@file): reads a key file
//! - [`settings`]: where the keys come from
//! - [`reader`]: reads the key file again while the agent runs
//! - [`orders`]: the choice of a key for the whole cluster
//! - [`session`]: the random session of this node, which makes its nonces unique

pub mod file;
pub mod orders;
mod reader;
mod session;
mod settings;

use log::Level;
use midge::Node;
use midge::seal::Sealing;
use nix::errno::Errno;

use crate::sys::logger::say;
use crate::sys::os::fill_random;
pub(crate) use file::Trouble;
pub(crate) use reader::Reader;
pub(crate) use session::SessionWatch;
pub(crate) use settings::{KEY_VARIABLE, KeySettings, KeyWords, NO_SEAL_CHOICE, SEAL_CHOICES};

pub(crate) fn log_sealing<const N: usize>(node: &Node<N>) {
    let Some((keyring, sealing)) = node.keyring() else {
        let note = "without a key, anybody on the network can join; see: midge help sealing";
        return say(Level::Info, format_args!("seal=off note=\"{note}\""));
    };
    let (word, note) = match sealing {
        Sealing::Accept => ("accept", " note=\"members without a key are accepted, too\""),
        Sealing::Require => ("require", ""),
    };
    let (keys, seals_with) = (keyring.fingerprints().count(), keyring.in_use());
    say(Level::Info, format_args!("seal={word} keys={keys} seals_with={seals_with}{note}"));
}

/// A new key as a line of a key file.
///
/// # Errors
/// The system gives no random numbers.
pub(crate) fn new_key_line() -> Result<[u8; file::TEXT_BYTES], Errno> {
    let mut key = [0; 32];
    fill_random(&mut key)?;
    Ok(file::encode(&key))
}
