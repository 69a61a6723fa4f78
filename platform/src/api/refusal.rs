//! Turns the refusals of services into HTTP errors.

use super::Api;
use crate::http::{ContentType, Next, Reply, StatusCode};
use crate::services::refusal::{Cause, Refusal};

impl<const N: usize> Api<'_, N> {
    pub(super) fn refuse(
        &self,
        reply: &mut Reply<'_>,
        content: ContentType,
        why: &Refusal,
    ) -> Next {
        reply.error(why.cause.into(), content, &why.explain(self.node, &self.summary()));
        Next::Done
    }

    /// All words of a refusal.
    pub(crate) fn explain(&self, why: &Refusal) -> String {
        why.explain(self.node, &self.summary()).to_string()
    }
}

impl From<Refusal> for super::arguments::Refusal {
    fn from(refusal: Refusal) -> Self {
        (refusal.cause.into(), refusal.text())
    }
}

impl From<Cause> for StatusCode {
    fn from(cause: Cause) -> Self {
        match cause {
            Cause::Invalid => Self::BadRequest,
            Cause::TooLong => Self::BodyTooLarge,
            Cause::NotFound => Self::NotFound,
            Cause::Conflict => Self::Conflict,
            Cause::Leaving => Self::NotReady,
            Cause::Busy => Self::Busy,
            Cause::NoCouncil => Self::NoLeader,
            Cause::Leaderless => Self::Leaderless,
            Cause::OldLeader => Self::OldLeader,
            Cause::Held => Self::Held,
            Cause::Lost => Self::Lost,
            Cause::Full => Self::Full,
            Cause::NoAnswer => Self::NoAnswer,
            Cause::Unreachable => Self::Unreachable,
            Cause::ReceiverBusy => Self::ReceiverBusy,
            Cause::NoProgram => Self::NoProgram,
            Cause::TooOld => Self::TooOld,
            Cause::ProgramFailed => Self::ProgramFailed,
        }
    }
}
