//! `midge lock` runs a command while this node holds a lock; `midge locks` shows all locks.

use midge::limits::LOCK_NAME_BYTES;

use super::Failure;
use super::client::{REQUEST_BYTES, show, start_request};
use super::leased_command::{LeasedCommand, Purpose};
use super::lock_lease::Lock;
use super::options::Options;
use crate::services::locks::WRONG_NAME;
use crate::sys::text::parse_number;

pub(super) fn lock(options: &Options) -> Result<(), Failure> {
    let name = options.operands().next().unwrap_or_default();
    // The agent checks the name, but a name that is too long might not fit into the request.
    if name.len() > LOCK_NAME_BYTES {
        return Err(Failure::usage(format_args!("{WRONG_NAME}")));
    }
    // An invalid number becomes 0, which the agent refuses.
    let slots =
        options.last("slots").map_or(1, |value| parse_number(value.text.as_bytes()).unwrap_or(0));
    let command = LeasedCommand::new(options)?;
    command.run(&mut Lock::new(command.path, name, slots, command.timeout), Purpose::Lock(name))
}

pub(super) fn locks(options: &Options) -> Result<(), Failure> {
    show(options, &start_request(&mut [0; REQUEST_BYTES], "GET /v1/locks"))
}
