//! `GET /v1/config` and `POST /v1/config`: the constants of the council.

use core::fmt;

use midge::council::Constants;
use midge::node::requests::{Answered, Changes, LeaderRequest, Outcome};
use midge::{Duration, Node};

use super::Api;
use super::arguments::content_type;
use super::leader_requests::status_of;
use crate::http::{ContentType, Cursor, Next, Reply, Request, StatusCode, Values};
use crate::text::parse_number;

/// The names of the constants, as arguments and in the answer.
pub(crate) const CONSTANTS: [&str; 5] =
    ["lease_ms", "promise_ms", "drift_ppm", "heartbeat_ms", "voters"];

/// The answer: first as text, then, after `|`, as JSON. [`Values`] explains the placeholders.
const CONFIG: &str = "\
lease_ms      #a
promise_ms    #b
drift_ppm     #c
heartbeat_ms  #d
voters        #e
|{\"lease_ms\":#a,\"promise_ms\":#b,\"drift_ppm\":#c,\"heartbeat_ms\":#d,\"voters\":#e}\n";

const NOT_A_NUMBER: &str = "give each constant once, as a number";

const RANGES: &str = "out of range: lease_ms is 200 to promise_ms; promise_ms is lease_ms to 600000; drift_ppm is 1 to \
                      100000; heartbeat_ms is lease_ms / 32 to lease_ms / 4, and 20 at least; voters is 0, \
                      1, 3, 5 or 7";

/// The error for constants that do not fit each other. The request may name only one of them, so it shows them all.
struct OutOfRange(Constants);

impl fmt::Display for OutOfRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{RANGES}; the change would give")?;
        let mut constants = CONSTANTS.iter().zip(numbers(&self.0));
        constants.try_for_each(|(name, value)| write!(f, " {name}={value}"))
    }
}

/// The error for a lease that is too short, although all constants are in their ranges.
struct TooShort {
    /// The shortest lease that the leader accepts. Only the agent of the leader knows it.
    shortest: Option<Duration>,
}

impl fmt::Display for TooShort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "lease_ms is too short for the voters to elect a leader: it must be at least four round trips between \
             them and, with --require-clockbound, four times the width of each voter's time window, so \
             the leader has to have heard them all. A large drift_ppm shortens each lease, so it may need a longer \
             lease_ms first; ",
        )?;
        match self.shortest {
            Some(lease) => {
                // `as_millis` rounds down, so only a greater number is certainly enough.
                write!(f, "at present, take more than {}", lease.as_millis())
            }
            None => {
                f.write_str("send this request to the leader's agent to see the shortest lease")
            }
        }
    }
}

impl<const N: usize> Api<'_, N> {
    /// Shows the constants. A node without the newest replicated state asks the leader.
    pub(super) fn config(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let state = &self.node.council().record().state;
        if self.node.council().has_council() && state.id >= self.node.announcement().id {
            write_constants(&state.constants, content, reply);
            return Next::Done;
        }
        // Each answer of the leader contains the constants, so any request would do. This one changes nothing.
        let confirm = LeaderRequest::Confirm { for_ms: 0 };
        match self.ask_leader(request, &|node, now| node.ask(now, confirm), 0, content, reply) {
            Some(cursor) => self.resume_config(request, cursor, reply),
            None => Next::Done,
        }
    }

    pub(super) fn resume_config(
        &mut self,
        request: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        let content = content_type(request);
        match self.required_leader_answer(cursor, content, reply) {
            Ok((Answered { constants, .. }, _)) => write_constants(&constants, content, reply),
            Err(next) => return next,
        }
        Next::Done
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
        let change = |node: &mut Node<N>, now| node.change(now, changes);
        match self.ask_leader(request, &change, 0, content, reply) {
            Some(cursor) => self.resume_set_config(request, cursor, reply),
            None => Next::Done,
        }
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
                Outcome::Done => write_constants(&constants, content, reply),
                Outcome::Constants => {
                    // If the constants are in their ranges, the leader has refused them because the lease is too short.
                    let changed = read_changes(request).unwrap_or_default().apply_to(&constants);
                    let too_short =
                        TooShort { shortest: self.node.council().shortest_lease(&self.clocks()) };
                    let why: &dyn fmt::Display =
                        if changed.are_valid() { &too_short } else { &OutOfRange(changed) };
                    reply.error(StatusCode::BadRequest, content, why);
                }
                _ => reply.error(status_of(outcome), content, &outcome),
            },
            Err(next) => return next,
        }
        Next::Done
    }
}

/// The values of the [`CONSTANTS`].
fn numbers(constants: &Constants) -> [u64; CONSTANTS.len()] {
    let Constants { lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters } = *constants;
    [lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters.into()].map(u64::from)
}

fn write_constants(constants: &Constants, content: ContentType, reply: &mut Reply<'_>) {
    let numbers = &numbers(constants);
    reply.answer(StatusCode::Ok, content, CONFIG, &Values { numbers, ..Values::NONE });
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_of_a_short_lease_names_the_shortest_lease_if_known() {
        let text = |shortest| TooShort { shortest }.to_string();
        assert!(text(Some(Duration::from_millis(880))).ends_with("take more than 880"));
        assert!(text(None).ends_with("to see the shortest lease"));
    }
}
