//! Messages that the program sends.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::mem;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use super::error::MessageError;
use super::member::tag_text;
use super::shared::{Shared, State};
use super::waiting::{Pending, Waiting, block_on};
use crate::services::messages::ANSWER_LOST;

/// How long a request waits for answers by default.
const TIMEOUT: Duration = Duration::from_secs(10);

const SHORTEST_TIMEOUT: Duration = Duration::from_millis(1);
const LONGEST_TIMEOUT: Duration = Duration::from_secs(3_600);

/// What the program wants to send.
#[derive(Clone, Debug)]
pub(super) struct Wanted {
    pub(super) is_to_leader: bool,
    /// The tags that a receiver needs.
    pub(super) tags: Vec<String>,
    /// The receivers; empty for all live members.
    pub(super) to: Vec<String>,
    pub(super) skips_self: bool,
    pub(super) body: Vec<u8>,
    timeout: Duration,
}

impl Wanted {
    fn new(is_to_leader: bool, body: Vec<u8>) -> Self {
        Self {
            is_to_leader,
            tags: Vec::new(),
            to: Vec::new(),
            skips_self: false,
            body,
            timeout: TIMEOUT,
        }
    }

    pub(super) fn timeout(&self) -> midge::Duration {
        let timeout = self.timeout.clamp(SHORTEST_TIMEOUT, LONGEST_TIMEOUT);
        midge::Duration::from_micros(timeout.as_micros() as u64)
    }
}

/// How far the loop of the agent has got with a request.
#[derive(Debug)]
pub(super) enum Stage {
    /// The loop has not started the request yet.
    Wanted(Wanted),
    /// The loop has started the request. The API knows it by this number.
    Open(u32),
    /// There is an answer or an error for each receiver.
    Complete,
    /// Some answers are lost: see [`Answers::is_complete`].
    Incomplete,
    Refused(MessageError),
    /// The program wants no more answers. The loop still has to end the request in the API.
    Dropped(u32),
}

/// A request, until the program and the loop have both finished with it.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) stage: Stage,
    /// The answers that the program has not read yet.
    pub(super) answers: VecDeque<MemberAnswer>,
}

/// A message to the leader. To send it, call [`wait`](Self::wait), or `.await` it.
#[derive(Clone, Debug)]
#[must_use = "call `wait`, or `.await` it"]
pub struct SendRequest {
    shared: Arc<Shared>,
    wanted: Wanted,
}

impl SendRequest {
    pub(super) fn new(shared: Arc<Shared>, body: Vec<u8>) -> Self {
        Self { shared, wanted: Wanted::new(true, body) }
    }

    /// Asks the member with this name or address instead of the leader. It gets the message as a broadcast: see
    /// [`Agent::on_broadcast`](super::Agent::on_broadcast).
    pub fn to(mut self, node: impl ToString) -> Self {
        (self.wanted.is_to_leader, self.wanted.to) = (false, vec![node.to_string()]);
        self
    }

    /// How long to wait for the answer: 10 s by default, an hour at most.
    ///
    /// If the leader changes in this time, the agent sends the message to the next leader, unless the former one may
    /// have taken it. So no message is handled twice.
    pub fn timeout(mut self, time: Duration) -> Self {
        self.wanted.timeout = time;
        self
    }

    /// Sends the message, and waits for the answer.
    ///
    /// # Errors
    /// See [`MessageError`].
    pub fn wait(self) -> Result<Answer, MessageError> {
        block_on(self)
    }
}

/// If the future is dropped, the leader can still get the message.
impl IntoFuture for SendRequest {
    type Output = Result<Answer, MessageError>;
    type IntoFuture = Pending<Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let entry = Entry::new(self.shared, self.wanted);
        Box::pin(async move {
            entry.shared.until(|state| entry.take(state)).await.ok_or(MessageError::Ended)?
        })
    }
}

/// The answer of the leader, or of the member that was asked.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Answer {
    /// The address of the node that has answered.
    pub from: SocketAddr,
    /// Its name.
    pub name: String,
    /// The fencing token of its leadership; 0 with [`SendRequest::to`].
    pub token: u64,
    /// What its handler has returned.
    pub body: Vec<u8>,
}

/// A message to many members. To send it, call [`wait`](Self::wait), or `.await` it.
#[derive(Clone, Debug)]
#[must_use = "call `wait`, or `.await` it"]
pub struct BroadcastRequest {
    shared: Arc<Shared>,
    wanted: Wanted,
}

impl BroadcastRequest {
    pub(super) fn new(shared: Arc<Shared>, body: Vec<u8>) -> Self {
        Self { shared, wanted: Wanted::new(false, body) }
    }

    /// Only members with this tag get the message. With several tags, a member needs all of them. A key that is
    /// given twice means either value.
    pub fn tag(mut self, key: &str, value: &str) -> Self {
        self.wanted.tags.push(tag_text(key, value));
        self
    }

    /// Only the member with this name or address gets the message. Further calls add others, up to 32.
    pub fn to(mut self, node: impl ToString) -> Self {
        self.wanted.to.push(node.to_string());
        self
    }

    /// This node does not get the message.
    pub fn skip_self(mut self) -> Self {
        self.wanted.skips_self = true;
        self
    }

    /// How long to wait for answers: 10 s by default, an hour at most.
    pub fn timeout(mut self, time: Duration) -> Self {
        self.wanted.timeout = time;
        self
    }

    /// Sends the message, and returns an iterator over the answers.
    ///
    /// # Errors
    /// After an error, no member gets the message. See [`MessageError`].
    pub fn wait(self) -> Result<Answers, MessageError> {
        block_on(self).map(|stream| stream.0)
    }
}

/// If the future is dropped, some members can still get the message.
impl IntoFuture for BroadcastRequest {
    type Output = Result<AnswerStream, MessageError>;
    type IntoFuture = Pending<Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let entry = Entry::new(self.shared, self.wanted);
        Box::pin(async move {
            entry.shared.until(|state| entry.begin(state)).await.ok_or(MessageError::Ended)??;
            Ok(Answers(entry).stream())
        })
    }
}

/// The answer of one member, or why there is none.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberAnswer {
    /// The address of the member.
    pub from: SocketAddr,
    /// Its name.
    pub name: String,
    /// What its handler has returned, or why there is no answer.
    pub result: Result<Vec<u8>, MessageError>,
    /// The fencing token of the leader that has answered; 0 for a broadcast or an error.
    pub(super) token: u64,
}

/// An iterator that waits for the next answer. It returns an answer or an error for each member, unless it [ends too
/// early](Self::is_complete).
#[derive(Debug)]
pub struct Answers(Entry);

impl Answers {
    /// Whether the iterator has returned an answer or an error for each member. Answers are missing if the agent has
    /// ended or got another address, or if the machine was overloaded.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        let Some(state) = self.0.shared.state() else { return false };
        let call = state.calls.get(self.0.number);
        call.is_some_and(|call| matches!(call.stage, Stage::Complete) && call.answers.is_empty())
    }

    /// The same answers, for async programs with any runtime.
    #[must_use]
    pub fn stream(self) -> AnswerStream {
        AnswerStream(self, Waiting::default())
    }

    fn poll(&self, waiting: &mut Waiting, context: &Context<'_>) -> Poll<Option<MemberAnswer>> {
        let entry = &self.0;
        waiting.poll(&entry.shared, context, |state| entry.read(state)).map(Option::flatten)
    }
}

impl Iterator for Answers {
    type Item = MemberAnswer;

    fn next(&mut self) -> Option<MemberAnswer> {
        self.0.shared.wait(None, |state| self.0.read(state)).flatten()
    }
}

/// The same as [`Answers`], but for async programs. With the feature `stream`, this implements `Stream` of the crate
/// `futures-core`.
#[derive(Debug)]
pub struct AnswerStream(Answers, Waiting);

impl AnswerStream {
    /// The next answer; `None` at the end.
    pub async fn next(&mut self) -> Option<MemberAnswer> {
        // `waiting` moves into this future. So if the program drops the future, its waker is removed, too.
        let mut waiting = mem::take(&mut self.1);
        poll_fn(|context| self.0.poll(&mut waiting, context)).await
    }

    /// See [`Answers::is_complete`].
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.0.is_complete()
    }
}

#[cfg(feature = "stream")]
impl futures_core::Stream for AnswerStream {
    type Item = MemberAnswer;

    fn poll_next(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<MemberAnswer>> {
        let Self(answers, waiting) = &mut *self;
        answers.poll(waiting, context)
    }
}

/// The place of a request in the shared state.
#[derive(Debug)]
struct Entry {
    shared: Arc<Shared>,
    number: u64,
}

impl Entry {
    fn new(shared: Arc<Shared>, wanted: Wanted) -> Self {
        let mut number = 0;
        if let Some(mut state) = shared.state() {
            let stage = Stage::Wanted(wanted);
            number = state.calls.add(Call { stage, answers: VecDeque::new() });
            drop(state);
            shared.wake_loop();
        }
        Self { shared, number }
    }

    /// Whether the broadcast has started, or why not; `None` until the loop has tried to start it.
    fn begin(&self, state: &State) -> Option<Result<(), MessageError>> {
        match state.calls.get(self.number).map(|call| &call.stage) {
            Some(Stage::Wanted(_)) if state.ended.is_none() => None,
            None | Some(Stage::Wanted(_)) => Some(Err(MessageError::Ended)),
            Some(Stage::Refused(error)) => Some(Err(error.clone())),
            Some(_) => Some(Ok(())),
        }
    }

    /// The next answer; `None` if it has not come yet, `Some(None)` if no more will come.
    fn read(&self, state: &mut State) -> Option<Option<MemberAnswer>> {
        let has_ended = state.ended.is_some();
        let Some(call) = state.calls.get_mut(self.number) else { return Some(None) };
        match call.answers.pop_front() {
            None if matches!(call.stage, Stage::Open(_)) && !has_ended => None,
            answer => Some(answer),
        }
    }

    /// The leader's answer, or an error; `None` until one of them has come.
    fn take(&self, state: &mut State) -> Option<Result<Answer, MessageError>> {
        let has_ended = state.ended.is_some();
        let Some(call) = state.calls.get_mut(self.number) else {
            return Some(Err(MessageError::Ended));
        };
        if let Some(MemberAnswer { from, name, token, result }) = call.answers.pop_front() {
            return Some(result.map(|body| Answer { from, name, token, body }));
        }
        match &call.stage {
            Stage::Wanted(_) | Stage::Open(_) if !has_ended => None,
            Stage::Wanted(_) => Some(Err(MessageError::Ended)),
            Stage::Refused(error) => Some(Err(error.clone())),
            _ => Some(Err(MessageError::Lost(ANSWER_LOST.text().into()))),
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let Some(mut state) = self.shared.state() else { return };
        let Some(call) = state.calls.get_mut(self.number) else { return };
        let Stage::Open(number) = call.stage else {
            state.calls.remove(self.number);
            return;
        };
        (call.stage, call.answers) = (Stage::Dropped(number), VecDeque::new());
        drop(state);
        self.shared.wake_loop();
    }
}
