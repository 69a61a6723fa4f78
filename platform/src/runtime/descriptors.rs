//! Divides the limit of open files between the agent and its clients, which must not keep the node from voting.

use log::Level;

use crate::http::SLOTS;
use crate::sys::logger::say;
use crate::sys::os;

/// For the agent's own files, programs and lookups of names.
const OWN: usize = 448;

pub(crate) const NEEDED: usize = SLOTS + OWN;

pub(crate) fn for_clients() -> usize {
    let limit = os::descriptor_limit();
    limit - OWN.min(limit / 2)
}

pub(crate) fn warn_if_few() {
    let (limit, clients) = (os::descriptor_limit(), for_clients());
    if limit < NEEDED {
        say(
            Level::Warn,
            format_args!(
                "open_files={limit} note=\"this is enough for only {clients} connections; raise `ulimit -n` to {NEEDED}\""
            ),
        );
    }
}
