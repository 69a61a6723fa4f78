//! Errors in the options of the agent, and their messages.

use core::fmt;

use midge::{ConfigError, JoinError};

use crate::cli::Failure;
use crate::cli::options::Value;
use crate::discovery::address::{AddressError, OTHER_FAMILY};
use crate::programs::child::CommandError;

/// What is wrong with the value of an option.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Wrong {
    /// The message is `VALUE is TEXT`, for example with the text `no path`.
    Is(&'static str),
    /// The unit and the range of the number, as in `seconds up to 86400`.
    Number(&'static str),
    Address(AddressError),
    Host(JoinError),
    Command(CommandError),
    Config(ConfigError),
}

/// Why the options cannot be used.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OptionError {
    Value(Value, Wrong),
    /// The options do not fit together, or one is missing.
    Together(&'static str),
    /// All seeds are of another IP version than the socket.
    OtherFamily,
}

impl OptionError {
    pub(in crate::cli) fn print(self) -> Failure {
        // A seed for which there is no room is no wrong usage.
        let is_full =
            matches!(self, Self::Value(_, Wrong::Host(error)) if error != JoinError::Unusable);
        (if is_full { Failure::Failed } else { Failure::Usage }).because(format_args!("{self}"))
    }
}

impl fmt::Display for OptionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (value, wrong) = match self {
            Self::Value(value, wrong) => (value, wrong),
            Self::Together(what) => return f.write_str(what),
            Self::OtherFamily => {
                return write!(f, "--join, --bootstrap-members: every address is {OTHER_FAMILY}");
            }
        };
        let (between, why): (_, &dyn fmt::Display) = match wrong {
            Wrong::Is(what) => (" is ", what),
            Wrong::Number(unit) => (" is not a number of ", unit),
            Wrong::Address(error) => (": ", error),
            Wrong::Host(error) => (": ", error),
            Wrong::Command(error) => (" ", error),
            Wrong::Config(error) => (": ", error),
        };
        write!(f, "{value}{between}{why}")
    }
}
