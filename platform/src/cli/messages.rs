//! `midge send` and `midge broadcast`.

use midge::Duration;
use midge::limits::MESSAGE_BYTES;
use nix::errno::Errno;
use nix::unistd::read;

use super::client::{
    REQUEST_BYTES, TEXT, ask_with_body, content_type, list_argument, report, start_request,
};
use super::leased_command::parse_duration;
use super::options::Options;
use super::{Failure, write};
use crate::http::TextBuffer;
use crate::sys::os::{self, Reason};

/// How long the agent waits for answers by default.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The command waits this much longer than the agent, so that the agent can still report the time-out.
const SPARE_SECS: u16 = 5;

pub(super) fn send(options: &Options) -> Result<(), Failure> {
    let mut space = [0; REQUEST_BYTES];
    let mut request = start_request(&mut space, "POST /v1/send");
    let wait_secs = add_timeout(options, &mut request)?;
    let mut space = [0; MESSAGE_BYTES + 1];
    let message = read_message(options, &mut space)?;
    ask_with_body(options, &request, TEXT, message, wait_secs, &mut write)
}

/// Prints the answers of members to stdout, and their errors to stderr. With `--json`, both go to stdout.
pub(super) fn broadcast(options: &Options) -> Result<(), Failure> {
    let mut space = [0; REQUEST_BYTES];
    let mut request = start_request(&mut space, "POST /v1/broadcast");
    let wait_secs = add_timeout(options, &mut request)?;
    list_argument(options, "tag", "&tag=", &mut request)?;
    let mut space = [0; MESSAGE_BYTES + 1];
    let message = read_message(options, &mut space)?;
    let in_json = options.has("json");
    // A piece of the agent's answer may end in the middle of a line. `column` is the length of the line so far.
    let (mut column, mut is_error, mut has_errors) = (0, false, false);
    let mut sink = |piece: &[u8]| {
        for part in piece.split_inclusive(|byte| *byte == b'\n') {
            let mut part = part;
            if !in_json && column == 0 {
                // An error begins with `! `, which is not printed. An answer begins with an address.
                is_error = part[0] == b'!';
                has_errors |= is_error;
            }
            if in_json {
                // An error is `{"error": ...}`, and an answer `{"addr": ...}`: the third byte tells them apart.
                let at_key = 2_usize.checked_sub(column).and_then(|at| part.get(at));
                has_errors |= at_key == Some(&b'e');
            }
            let skipped = if is_error { 2_usize.saturating_sub(column).min(part.len()) } else { 0 };
            column += part.len();
            part = &part[skipped..];
            if column > 0 && part.ends_with(b"\n") {
                column = 0;
            }
            if is_error {
                // There is no other place to report a failure of this write.
                let _ = os::write_all(os::stderr(), part);
            } else {
                report(part)?;
            }
        }
        Ok(())
    };
    ask_with_body(options, &request, content_type(options), message, wait_secs, &mut sink)?;
    if has_errors { Err(Failure::Failed) } else { Ok(()) }
}

/// Adds the time-out to the request. Returns for how many seconds the command waits for each piece of the answer.
fn add_timeout(options: &Options, request: &mut TextBuffer<'_>) -> Result<u16, Failure> {
    let given = options.last("timeout").map(|value| parse_duration(&value)).transpose()?;
    let ms = given.unwrap_or(TIMEOUT).as_millis();
    request.display(&format_args!("?timeout={}.{:03}", ms / 1_000, ms % 1_000));
    Ok(u16::try_from(ms / 1_000).unwrap_or(u16::MAX).saturating_add(SPARE_SECS))
}

/// Returns the operand, or the content of stdin if the operand is `-`. `space` has room for one byte more than a
/// message may have, so that this function notices a message that is too long.
fn read_message<'s>(
    options: &Options,
    space: &'s mut [u8; MESSAGE_BYTES + 1],
) -> Result<&'s [u8], Failure> {
    let text = options.operands().next().unwrap_or_default();
    let mut len = 0;
    if text != "-" {
        len = text.len().min(space.len());
        space[..len].copy_from_slice(&text.as_bytes()[..len]);
    } else {
        while len < space.len() {
            match read(os::stdin(), &mut space[len..]) {
                Ok(0) => break,
                Ok(n) => len += n,
                Err(Errno::EINTR) => {}
                Err(error) => {
                    let reason = Reason(error);
                    return Err(Failure::failed(format_args!("cannot read stdin: {reason}")));
                }
            }
        }
    }
    if len > MESSAGE_BYTES {
        return Err(Failure::usage(format_args!("a message has at most {MESSAGE_BYTES} bytes")));
    }
    Ok(&space[..len])
}
