//! How the leader carries out requests. It answers when the outcome is certain.

use heapless::Vec;

use super::{
    Answered, ChangeError, Constants, Council, LeaderRequest, NOBODY, Now, Outcome, Role, Round,
    Rule, Version,
};
use crate::address::Address;
use crate::limits::SERVED_REQUESTS;
use crate::time::{Duration, Instant};
use crate::wire::Token;

/// The leader waits this long for the disks before it answers a request for a transfer with [`Outcome::Busy`].
pub(crate) const DISK_CHECK_TIME: Duration = Duration::from_secs(2);

/// A request as it is sent to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SentRequest {
    pub(crate) kind: LeaderRequest,
    /// The version whose constants the sender has read; [`Version::ZERO`] = it still has to read one. `None` = the
    /// sender wants no version in the answer, and its change does not depend on one.
    pub(crate) read: Option<Version>,
}

/// An answer, and the leader's newest version at the time of the answer. The next change can start from that version.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VersionedAnswer {
    pub(crate) answer: Answered,
    pub(crate) version: Version,
}

/// How far the leader has got with a request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Work {
    Answered(VersionedAnswer),
    /// The leader waits until a quorum acknowledges this round of heartbeats. Then it grants a client lease of
    /// `for_ms`.
    Confirming {
        for_ms: u32,
        round: Round,
    },
    /// The leader waits until the version `id` is committed. Then it answers with `before`, the constants before
    /// the change.
    Committing {
        id: Version,
        before: Constants,
    },
    /// The leader checks the disks, and then transfers its leadership to the voter `to`.
    Checking {
        to: u64,
        until: Instant,
    },
}

impl Work {
    pub(crate) fn begin(council: &mut Council, now: &Now, request: &SentRequest) -> Self {
        let constants = council.record().state.constants;
        let done = match request.kind {
            LeaderRequest::Confirm { for_ms } => match council.start_round(now) {
                Ok(round) => return Self::Confirming { for_ms, round },
                Err(_) => Err(Outcome::NotLeader),
            },
            // A transfer to the leader itself is done already.
            LeaderRequest::Transfer { to } if to == council.me().id && to != NOBODY => {
                council.claim(now).map(drop).map_err(|_| Outcome::NotLeader)
            }
            LeaderRequest::Transfer { to } => {
                return Self::Checking { to, until: now.mono + DISK_CHECK_TIME };
            }
            LeaderRequest::Change(to) => match change_constants(council, now, to, request.read) {
                Ok(id) => return Self::Committing { id, before: constants },
                Err(outcome) => Err(outcome),
            },
        };
        Self::Answered(answered(council, done, constants))
    }

    /// The answer, as soon as it is certain.
    pub(crate) fn answer(&self, council: &mut Council, now: &Now) -> Option<VersionedAnswer> {
        let constants = council.record().state.constants;
        match *self {
            Self::Answered(answer) => Some(answer),
            Self::Confirming { round, .. } if !council.is_open(round) => {
                Some(answered(council, Err(Outcome::NotLeader), constants))
            }
            Self::Confirming { for_ms, round } => council.is_acknowledged(round).then(|| {
                let granted =
                    council.grant_client_lease(now, for_ms).map(drop).ok_or(Outcome::NotLeader);
                answered(council, granted, constants)
            }),
            Self::Checking { to, until } => {
                let prepared = if council.delays_client_transfer(now.mono) {
                    Ok(None)
                } else {
                    council.prepare_transfer(now, to, false)
                };
                let done = match prepared {
                    Ok(Some(successor)) => council.transfer(now, successor),
                    Ok(None) if now.mono < until => return None,
                    Ok(None) => Err(ChangeError::Busy),
                    Err(error) => Err(error),
                };
                Some(answered(council, done.map_err(Outcome::from), constants))
            }
            Self::Committing { id, before } => {
                let committed = council.committed();
                if committed.term == id.term && committed >= id {
                    return Some(answered(council, Ok(()), before));
                }
                // Only the next leader knows whether the change was made. After `NotLeader`, the sender asks that
                // leader.
                let is_lost = council.record().term != id.term || council.role() != Role::Leader;
                is_lost.then(|| answered(council, Err(Outcome::NotLeader), constants))
            }
        }
    }
}

fn answered(council: &Council, done: Result<(), Outcome>, constants: Constants) -> VersionedAnswer {
    let (outcome, record) = (done.err().unwrap_or(Outcome::Done), council.record());
    let answer = Answered { outcome, term: record.term, constants };
    VersionedAnswer { answer, version: record.state.id }
}

/// Proposes the constants `to`. If they may have changed since the version `read`, the request is outdated, and is
/// refused. There is one exception: if the current constants already equal `to`, the change counts as done, because a
/// former leader may have made it.
fn change_constants(
    council: &mut Council,
    now: &Now,
    to: Constants,
    read: Option<Version>,
) -> Result<Version, Outcome> {
    let current = council.record().state.constants;
    let is_outdated = read.is_some_and(|read| !council.has_constants_of(read))
        && council.follows(Rule::CompareVersions);
    // The election for greater tokens cannot wait for any change.
    let has_to_wait =
        council.delays_client_change(now.mono) || council.term_after_removal(now).is_some();
    let is_busy = to != current && (is_outdated || has_to_wait);
    // The answer is then `Busy`, unless this node cannot make changes at all. To check that, the call proposes the
    // current constants, which changes nothing.
    council.change_constants(now, if is_busy { current } else { to })?;
    if is_busy {
        return Err(Outcome::Busy);
    }
    if to != current {
        council.note_client_change(now.mono);
    }
    Ok(council.record().state.id)
}

/// A request of another member.
#[derive(Clone, Copy, Debug)]
struct Received {
    from: Address,
    token: Token,
    work: Work,
    request: SentRequest,
    /// The member waits for an answer.
    is_owed: bool,
}

impl Received {
    /// Whether the work also serves a repeated request. An answer does so with two exceptions: a confirmation has to be
    /// new, and `NotLeader` may be out of date.
    fn serves_repetition(&self) -> bool {
        let is_confirmation = matches!(self.request.kind, LeaderRequest::Confirm { .. });
        match self.work {
            Work::Answered(it) => !is_confirmation && it.answer.outcome != Outcome::NotLeader,
            Work::Confirming { .. } | Work::Committing { .. } | Work::Checking { .. } => true,
        }
    }
}

/// An answer that the leader has to send to another member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DueAnswer {
    pub(crate) to: Address,
    pub(crate) token: Token,
    pub(crate) answer: Answered,
    /// The version of the [`VersionedAnswer`], if the member wants it.
    pub(crate) version: Option<Version>,
}

/// The requests of other members, the oldest first. Answered requests stay in the list while there is room. So if a
/// member repeats a transfer or a change, the leader does not carry it out again.
#[derive(Debug)]
pub(crate) struct Answers(Vec<Received, SERVED_REQUESTS>);

impl Answers {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) const NONE: Self = Self(Vec::new());

    /// Begins to carry out a request. If there is no room for it, the request is ignored, and its sender repeats it.
    pub(crate) fn handle_request(
        &mut self,
        council: &mut Council,
        now: &Now,
        from: Address,
        token: Token,
        request: SentRequest,
    ) {
        // A member that has missed its restore from a snapshot draws the same tokens again, for other requests.
        let is_same = |it: &Received| (it.from, it.token, it.request) == (from, token, request);
        if let Some(at) = self.0.iter().position(is_same) {
            if self.0[at].serves_repetition() {
                self.0[at].is_owed = true;
                return;
            }
            self.0.remove(at);
        }
        if self.make_room() {
            let work = Work::begin(council, now, &request);
            let _ = self.0.push(Received { from, token, work, request, is_owed: true });
        }
    }

    /// If there is no room, drops the oldest answered request. Transfers and changes go last, because a late copy of
    /// a transfer, or of a change without a version, would be carried out again. Returns whether there is room now.
    fn make_room(&mut self) -> bool {
        let answered = self.0.iter().enumerate().filter(|(_, it)| !it.is_owed);
        if self.0.is_full()
            && let Some((at, _)) = answered.min_by_key(|(_, it)| it.serves_repetition())
        {
            self.0.remove(at);
        }
        !self.0.is_full()
    }

    /// The next answer to send.
    pub(crate) fn poll_answer(&mut self, council: &mut Council, now: &Now) -> Option<DueAnswer> {
        let mut owed = self.0.iter_mut().filter(|received| received.is_owed);
        owed.find_map(|received| {
            let answer = received.work.answer(council, now)?;
            (received.work, received.is_owed) = (Work::Answered(answer), false);
            let version = received.request.read.map(|_| answer.version);
            Some(DueAnswer {
                to: received.from,
                token: received.token,
                answer: answer.answer,
                version,
            })
        })
    }
}
