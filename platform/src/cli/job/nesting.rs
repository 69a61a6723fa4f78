//! A job that waits for a lock that it holds, itself or by an enclosing job, would wait for ever.
//!
//! Jobs inherit the fencing tokens of all these locks. The agent is asked about them, because a process may have
//! inherited the variable from a job that is long over.

use crate::cli::Failure;
use crate::cli::call::Encoded;
use crate::cli::client::Client;
use crate::cli::options::Options;
use crate::sys::socket::SocketPath;
use crate::sys::text::Excerpt;

/// The value of `MIDGE_LOCK_TOKENS`: tokens, with commas between them.
pub(super) fn enclosing_tokens(options: &Options) -> &'static str {
    options.variable("LOCK_TOKENS").unwrap_or_default()
}

pub(super) fn check(options: &Options, path: &SocketPath, name: &str) -> Result<(), Failure> {
    let mut client = Client::new(options);
    for token in enclosing_tokens(options).split(',').filter(|token| !token.is_empty()) {
        let start = format_args!("GET /v1/locks/{}?token={}", Encoded(name), Encoded(token));
        if client.ask_quietly(path, start) == Ok(200) {
            return Err(Failure::failed(format_args!(
                "this job already holds the lock `{}`, and would wait for itself; leave out the inner midge lock",
                Excerpt(name)
            )));
        }
    }
    Ok(())
}
