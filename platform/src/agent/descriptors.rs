//! Divides the limit of open files between the agent and its clients, which must not keep the node from voting.

use log::Level;

use crate::http::SLOTS;
use crate::logger::say;
use crate::os;

/// For the agent's own files, programs and lookups of names.
const OWN: usize = 448;

pub(super) const NEEDED: usize = SLOTS + OWN;

pub(super) fn for_clients() -> usize {
    let limit = os::limit(os::Resource::Descriptors);
    limit - OWN.min(limit / 2)
}

pub(super) fn warn_if_few() {
    let (limit, clients) = (os::limit(os::Resource::Descriptors), for_clients());
    if limit < NEEDED {
        say(
            Level::Warn,
            format_args!(
                "open_files={limit} note=\"this is enough for only {clients} connections; raise `ulimit -n` to {NEEDED}\""
            ),
        );
    }
}
