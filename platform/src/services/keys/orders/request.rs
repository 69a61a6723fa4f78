//! Asks the live members a [`Question`], and reads their answers.

use midge::message::{Failure, Kind};
use midge::{Address, Duration, Instant, Member, Node};

use super::question::{Question, Report};
use crate::services::messages::{Messages, Progress};
use crate::services::refusal::Refusal;

/// How long an agent has to answer, if it is the only one that is asked.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// A question to several members has a longer timeout: this much more for each live member. The agent asks 64 members
/// at a time, so it has 320 ms for each group of 64. That is enough for two round trips of 160 ms: one to connect, and
/// one to ask.
const TIME_PER_MEMBER: Duration = Duration::from_millis(5);

pub(super) fn answer_timeout<const N: usize>(node: &Node<N>) -> Duration {
    let live = node.members(0).filter(|(_, member)| member.is_live()).count();
    ANSWER_TIMEOUT + TIME_PER_MEMBER.times(live as u32)
}

pub(super) fn ask<const N: usize>(
    now: Instant,
    node: &mut Node<N>,
    messages: &mut Messages,
    question: &Question,
    is_asked: &dyn Fn(&Member<'_>) -> bool,
) -> Result<u32, Refusal> {
    messages.call(node, now, Kind::Driver, is_asked, &question.encode(), answer_timeout(node))
}

/// Passes each new answer or failure to `take`. Returns whether the request is over. If this agent ends the request
/// early, for example because its node has a new address, the last failure is [`Failure::Lost`], with the address of
/// this node.
pub(super) fn read_answers<const N: usize>(
    now: Instant,
    node: &Node<N>,
    messages: &mut Messages,
    number: u32,
    take: &mut dyn FnMut(Address, Result<Report, Failure>),
) -> bool {
    loop {
        match messages.progress(number) {
            Progress::Waits => return false,
            Progress::Over => break,
            Progress::Cut(_) => {
                take(node.status().own.address, Err(Failure::Lost));
                break;
            }
            Progress::Next(outcome) => {
                let report = outcome.result.and_then(|(body, _)| {
                    // A member with a later release may answer in a format that this release does not know.
                    Report::decode(body).ok_or(Failure::ProgramFailed)
                });
                take(outcome.from, report);
                messages.finish_outcome(number);
            }
        }
    }
    messages.end_call(now, number);
    true
}
