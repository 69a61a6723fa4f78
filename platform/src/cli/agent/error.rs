//! Errors in the options of the agent, and their messages.

use core::fmt;

use midge::{ConfigError, JoinError};
use nix::sys::utsname::uname;

use crate::cli::Failure;
use crate::cli::options::Value;
use crate::discovery::address::{AddressError, OTHER_FAMILY, Target};
use crate::programs::child::CommandError;

/// Why the options cannot be used.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OptionError {
    /// The message is `VALUE is TEXT`, for example with the text `no path`.
    Is(Value, &'static str),
    /// The value is not a number in the range. The text is the unit and the range, as in `seconds up to 86400`.
    NoNumber(Value, &'static str),
    Address(Value, AddressError),
    /// The IP address is not that of one host, or the port is 0.
    NoHost(Value),
    Command(Value, CommandError),
    /// The value is not a valid node name.
    Name(Value, ConfigError),
    /// The value is not a valid cluster name.
    Cluster(Value, ConfigError),
    /// The tags are not valid. `true`: they are valid alone, but not together with the tags before them.
    Tags(Value, bool),
    /// There is no room for this seed.
    Seed(Target<'static>, JoinError),
    /// The options do not fit together, or one is missing.
    Together(&'static str),
    /// All seeds are of another IP version than the socket.
    OtherFamily,
    /// `--name` is missing, and the name of the host is not valid for a node.
    HostName,
}

impl OptionError {
    #[inline(never)]
    pub(in crate::cli) fn print(self) -> Failure {
        match self {
            // This is no usage error: the seed is valid, but the list of seeds is full.
            Self::Seed(..) => Failure::failed(format_args!("{self}")),
            _ => Failure::usage(format_args!("{self}")),
        }
    }
}

impl fmt::Display for OptionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Is(value, what) => write!(f, "{value} is {what}"),
            Self::NoNumber(value, unit) => write!(f, "{value} is not a number of {unit}"),
            Self::Address(value, error) => write!(f, "{value}: {error}"),
            Self::NoHost(value) => write!(f, "{value} is {}", JoinError::Unusable),
            Self::Command(value, error) => write!(f, "{value} {error}"),
            Self::Name(value, error) => write!(f, "{value} ({} bytes): {error}", value.text.len()),
            Self::Cluster(value, error) => write!(f, "{value}: {error}"),
            Self::Tags(value, are_valid_alone) => {
                let context = if *are_valid_alone { ", with the other tags" } else { "" };
                write!(f, "{value}{context}: {}", ConfigError::Tags)
            }
            Self::Seed(seed, error) => write!(f, "--join: {seed}: {error}"),
            Self::Together(what) => f.write_str(what),
            Self::OtherFamily => {
                write!(f, "--join, --bootstrap-members: every address is {OTHER_FAMILY}")
            }
            Self::HostName => {
                let system = uname().ok();
                let host = system.as_ref().and_then(|system| system.nodename().to_str());
                let host = host.unwrap_or_default();
                write!(f, "the host name `{host}` is not a valid node name; give --name NAME")
            }
        }
    }
}
