//! `GET /v1/config` and `POST /v1/config`: the constants of the council.

use core::fmt;

use midge::council::{Answered, ChangeError, Changes, Constants, LeaderRequest};

use super::Api;
use super::arguments::content_type;
use super::leader_requests::status_of;
use crate::http::{
    ContentType, Cursor, Next, Reply, Request, StatusCode, TextBuffer, Values, none,
};
use crate::sys::text::parse_number;

/// The names of the constants that can be changed, as arguments and in the answer.
pub(crate) const CONSTANTS: [&str; 5] =
    ["lease_ms", "promise_ms", "drift_ppm", "heartbeat_ms", "voters"];

/// The answer: first as text, then, after `|`, as JSON. [`Values`] explains the placeholders.
const CONFIG: &str = "\
lease_ms        #a
promise_ms      #b
drift_ppm       #c
heartbeat_ms    #d
voters          #e
claim_lease_ms  !c
|{\"lease_ms\":#a,\"promise_ms\":#b,\"drift_ppm\":#c,\"heartbeat_ms\":#d,\"voters\":#e,\"claim_lease_ms\":!c}\n";

const NOT_A_NUMBER: &str = "give each constant once, as a number";

const RANGES: &str = "out of range: lease_ms is 200 to promise_ms; promise_ms is lease_ms to 600000; drift_ppm is 1 to \
                      100000; heartbeat_ms is 20 to lease_ms / 4; voters is 0, 1, 3, 5 or 7";

/// The error for constants that do not fit each other. The request may name only one of them, so it shows them all.
struct OutOfRange(Constants);

impl fmt::Display for OutOfRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{RANGES}; the change would give")?;
        let mut constants = CONSTANTS.iter().zip(numbers(&self.0));
        constants.try_for_each(|(name, value)| write!(f, " {name}={value}"))
    }
}

impl<const N: usize> Api<'_, N> {
    pub(super) fn config(&mut self, _: &Request<'_>, content: ContentType, reply: &mut Reply<'_>) {
        if self.node.knows_council() {
            write_constants(&self.node.record().state.constants, content, reply);
        } else {
            reply.error(StatusCode::NoLeader, content, &self.summary());
        }
    }

    /// Changes the constants that the request names. The other constants stay as they are.
    pub(super) fn set_config(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let changes = match read_changes(request) {
            Ok(changes) if changes != Changes::default() => changes,
            refused => {
                let why = refused.err().unwrap_or(
                    "say what to change: POST /v1/config?lease_ms=N, promise_ms, drift_ppm, \
                     heartbeat_ms or voters",
                );
                reply.error(StatusCode::BadRequest, content, &why);
                return Next::Done;
            }
        };
        self.ask_leader(request, LeaderRequest::Change(changes), 0, content, reply)
    }

    pub(super) fn resume_set_config(
        &mut self,
        request: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        let content = content_type(request);
        match self.required_leader_answer(cursor, content, reply) {
            Ok((Answered { outcome, constants, .. }, _)) => match outcome {
                Ok(()) => write_constants(&constants, content, reply),
                Err(ChangeError::Invalid) => {
                    let changed = read_changes(request).unwrap_or_default().apply_to(&constants);
                    reply.error(StatusCode::BadRequest, content, &OutOfRange(changed));
                }
                Err(error) => reply.error(status_of(error), content, &error),
            },
            Err(next) => return next,
        }
        Next::Done
    }
}

/// The values of the [`CONSTANTS`].
fn numbers(constants: &Constants) -> [u64; CONSTANTS.len()] {
    let Constants { lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters, .. } = *constants;
    [lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters.into()].map(u64::from)
}

fn write_constants(constants: &Constants, content: ContentType, reply: &mut Reply<'_>) {
    let numbers = &numbers(constants);
    let write = |page: &mut TextBuffer<'_>, _, in_json| match constants.claim_lease_ms {
        Some(ms) => page.number(ms.into()),
        None => none(page, in_json),
    };
    reply.answer(
        StatusCode::Ok,
        content,
        CONFIG,
        &Values { numbers, write: &write, ..Values::NONE },
    );
}

fn read_changes(request: &Request<'_>) -> Result<Changes, &'static str> {
    let read = |name| {
        let mut space = [0; 16];
        let text = request.argument(name, &mut space).map_err(|_| NOT_A_NUMBER)?;
        let Some(text) = text else { return Ok(None) };
        let number = parse_number(text.as_bytes()).ok_or(NOT_A_NUMBER)?;
        u32::try_from(number).map(Some).map_err(|_| RANGES)
    };
    let [lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters] = CONSTANTS.map(read);
    Ok(Changes {
        lease_ms: lease_ms?,
        promise_ms: promise_ms?,
        drift_ppm: drift_ppm?,
        heartbeat_ms: heartbeat_ms?,
        voters: voters?.map(u8::try_from).transpose().map_err(|_| RANGES)?,
    })
}
