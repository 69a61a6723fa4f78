//! Reads the options of the health check.

use midge::Duration;

use crate::cli::Failure;
use crate::cli::options::Options;
use crate::programs::child::{CommandLine, Program, check_command};
use crate::programs::job::Check;

const INTERVAL: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(2);

/// A shorter interval would keep a processor busy, and hardly any check ends in a shorter time.
const SHORTEST: Duration = Duration::from_millis(10);

/// Returns the check, if there is one. Its program has no variables yet.
pub(super) fn read_options(options: &Options) -> Result<Option<Check>, Failure> {
    let value = options.last("health-cmd");
    let time = |name| match options.time(name)? {
        Some(time) if time < SHORTEST => {
            Err(Failure::usage(format_args!("--{name}: give 10ms or more")))
        }
        Some(_) if value.is_none() && options.given(name).is_some() => {
            Err(Failure::usage(format_args!("--{name} needs --health-cmd")))
        }
        time => Ok(time),
    };
    let interval = time("health-interval")?.unwrap_or(INTERVAL);
    let timeout = time("health-timeout")?.unwrap_or(TIMEOUT);
    let start_period = time("health-start-period")?;
    let Some(value) = value else { return Ok(None) };
    let command = CommandLine::parse(value.text)
        .map_err(|error| Failure::usage(format_args!("{value} {error}")))?;
    let environment = options.environment;
    if let Some(why) = check_command(command, environment) {
        return Err(Failure::failed(format_args!("{value}: {why}")));
    }
    let program = Program { command, input: &[], variables: &[], environment };
    Ok(Some(Check { program, interval, timeout, start_period }))
}
