//! `midge lead`: runs a command while this node leads.

use super::Failure;
use super::leadership::Leadership;
use super::leased_command::{LeasedCommand, Purpose};
use super::options::Options;

pub(super) fn lead(options: &Options) -> Result<(), Failure> {
    let mut command = LeasedCommand::new(options)?;
    command.is_quiet = options.has("quiet");
    command.run(&mut Leadership::new(command.path), Purpose::Lead)
}
