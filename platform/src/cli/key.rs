//! `midge key list`, `midge key use KEY` and `midge key remove KEY`.

use super::client::{
    REQUEST_BYTES, ask_with_body, content_type, list_argument, push_argument, show_within,
    start_request,
};
use super::options::Options;
use super::{Failure, write};
use crate::sys::text::parse_id;

/// How long the command waits for the agent. The agent asks all members up to six times before it answers. Each time,
/// it waits up to 46 s for their answers in the largest cluster.
const TIMEOUT_SECS: u16 = 300;

pub(super) fn key(options: &Options) -> Result<(), Failure> {
    let mut operands = options.operands();
    let mut space = [0; REQUEST_BYTES];
    let (start, key) = match (operands.next(), operands.next(), operands.next()) {
        (None | Some("list"), None, _) => {
            return show_within(TIMEOUT_SECS, options, &start_request(&mut space, "GET /v1/keys"));
        }
        (Some("use"), Some(key), None) => ("POST /v1/keys?use=", key),
        (Some("remove"), Some(key), None) => ("POST /v1/keys?remove=", key),
        _ => {
            return Err(Failure::usage(format_args!(
                "say `key list`, `key use KEY` or `key remove KEY`"
            )));
        }
    };
    // A user could give the key itself by mistake. The key must be neither sent nor printed.
    if parse_id(key).is_none() {
        return Err(Failure::usage(format_args!(
            "KEY is not the key itself, but its fingerprint: the 16 digits in midge key list"
        )));
    }
    let mut request = start_request(&mut space, "");
    push_argument(&mut request, start, key);
    list_argument(options, "without", "&without=", &mut request)?;
    ask_with_body(options, &request, content_type(options), &[], TIMEOUT_SECS, &mut write)
}
