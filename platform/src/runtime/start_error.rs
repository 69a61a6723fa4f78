//! Why an agent cannot start, or cannot restart its node with another address.

use core::fmt;

use midge::ConfigError;
use nix::errno::Errno;

use crate::discovery::NoAddress;
use crate::runtime::udp::BindError;
use crate::services::keys::file::{KeyFileError, Trouble};
use crate::state::state_dir::Unusable;
use crate::sys::os::{self, Reason};

#[derive(Debug)]
pub(crate) enum StartError {
    /// The step that failed, such as `start the loop`, and its error.
    System(&'static str, Errno),
    Bind(BindError),
    /// There is no address at which other nodes reach this one.
    Address(NoAddress),
    /// The path of the state directory, and why it cannot be used.
    StateDir(&'static str, Unusable),
    /// The path of the key file, and why it cannot be used.
    Keys(&'static str, KeyFileError),
    Config(ConfigError),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::System(what, error) => write!(f, "cannot {what}: {}", Reason(*error)),
            Self::Bind(error) => error.fmt(f),
            Self::Address(error) => error.fmt(f),
            Self::StateDir(path, error) => write!(f, "--state-dir: {path}: {error}"),
            Self::Keys(path, error) => write!(f, "--key-file: {path}: {}", Trouble(path, *error)),
            Self::Config(error) => error.fmt(f),
        }
    }
}

pub(crate) fn fill_random(bytes: &mut [u8]) -> Result<(), StartError> {
    os::fill_random(bytes).map_err(|error| StartError::System("get random numbers", error))
}

impl From<BindError> for StartError {
    fn from(error: BindError) -> Self {
        Self::Bind(error)
    }
}
