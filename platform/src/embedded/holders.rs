//! The program asks who holds a lock, or takes it from them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use midge::Instant;

use super::error::LockError;
use super::lock::at_most_a_year;
use super::loop_side::refusal;
use super::shared::{Shared, State};
use super::waiting::{Pending, block_on};
use crate::api::Api;
use crate::runtime::CAPACITY;
use crate::services::locks::{Reading, Step, Unlocking};
use crate::services::refusal::{Cause, Refusal};
use crate::sys::os;

/// Who holds a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holders {
    /// Changes with the holders, and is the same on all nodes.
    pub version: u64,
    /// The number of holders.
    pub held: u16,
    /// The holders, the oldest first. Of a lock with many slots, only the first 5 to 50, as their notes leave room.
    pub holders: Vec<Holder>,
}

/// A holder of a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holder {
    /// Its fencing token.
    pub token: u64,
    /// The name of its node; empty if this node does not know it.
    pub name: String,
    /// The address of its node.
    pub address: SocketAddr,
    /// Its [note](super::LockRequest::note); empty if it has left none.
    pub note: String,
}

/// The question who holds a lock. To send it, call [`wait`](Self::wait), or `.await` it.
#[derive(Clone, Debug)]
#[must_use = "call `wait`, or `.await` it"]
pub struct HoldersRequest {
    shared: Arc<Shared>,
    name: String,
    after: Option<u64>,
    time: Duration,
}

impl HoldersRequest {
    pub(super) fn new(shared: Arc<Shared>, name: String) -> Self {
        Self { shared, name, after: None, time: Duration::ZERO }
    }

    /// The answer comes when the lock has another [`version`](Holders::version) than this one, or after `time`.
    pub fn after(self, version: u64, time: Duration) -> Self {
        Self { after: Some(version), time, ..self }
    }

    /// Waits for the answer.
    ///
    /// # Errors
    /// See [`LockError`].
    pub fn wait(self) -> Result<Holders, LockError> {
        block_on(self)
    }
}

impl IntoFuture for HoldersRequest {
    type Output = Result<Holders, LockError>;
    type IntoFuture = Pending<Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { shared, name, after, time } = self;
        let reading = Reading { after, wait: at_most_a_year(time), since: os::now() };
        Box::pin(ask(shared, name, Task::Read(reading)))
    }
}

/// The request to take a lock from its holders. To send it, call [`wait`](Self::wait), or `.await` it.
#[derive(Clone, Debug)]
#[must_use = "call `wait`, or `.await` it"]
pub struct Unlock {
    shared: Arc<Shared>,
    name: String,
}

impl Unlock {
    pub(super) fn new(shared: Arc<Shared>, name: String) -> Self {
        Self { shared, name }
    }

    /// Waits until the holders no longer have the lock, and returns their number: 0 if the lock was free.
    ///
    /// # Errors
    /// See [`LockError`].
    pub fn wait(self) -> Result<u16, LockError> {
        block_on(self)
    }
}

impl IntoFuture for Unlock {
    type Output = Result<u16, LockError>;
    type IntoFuture = Pending<Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let answer = ask(self.shared, self.name, Task::Unlock(Unlocking::Asks(os::now())));
        Box::pin(async { Ok(answer.await?.held) })
    }
}

#[derive(Debug)]
enum Task {
    Read(Reading),
    Unlock(Unlocking),
}

/// A request in the shared state, until its future is dropped.
#[derive(Debug)]
pub(super) struct Question {
    name: String,
    task: Task,
    /// That of an unlock has only the number of holders.
    answer: Option<Result<Holders, LockError>>,
}

struct Entry(Arc<Shared>, u64);

impl Drop for Entry {
    fn drop(&mut self) {
        if let Some(mut state) = self.0.state() {
            state.questions.remove(self.1);
        }
    }
}

async fn ask(shared: Arc<Shared>, name: String, task: Task) -> Result<Holders, LockError> {
    let question = Question { name, task, answer: None };
    let number = shared.state().ok_or(LockError::Ended)?.questions.add(question);
    let entry = Entry(shared, number);
    entry.0.wake_loop();
    let answer = |state: &mut State| {
        let answer = state.questions.get(number)?.answer.clone();
        answer.or_else(|| state.ended.is_some().then_some(Err(LockError::Ended)))
    };
    entry.0.until(answer).await.ok_or(LockError::Ended)?
}

/// The loop's part. Returns whether a question has got its answer, and lowers `due` to when the others need a turn.
pub(super) fn follow_questions(
    api: &mut Api<'_, CAPACITY>,
    state: &mut State,
    due: &mut Instant,
) -> bool {
    let mut has_answered = false;
    state.questions.retain(|question| {
        if question.answer.is_none() {
            match follow(api, question) {
                Ok(Step::Waits(until)) => *due = until.min(*due),
                Ok(Step::Done(holders)) => question.answer = Some(Ok(holders)),
                Err(why) if why.cause == Cause::NotFound => {
                    question.answer = Some(Ok(Holders::default()))
                }
                Err(why) => question.answer = Some(Err(refusal(api, &why))),
            }
            has_answered |= question.answer.is_some();
        }
        true
    });
    has_answered
}

fn follow(api: &mut Api<'_, CAPACITY>, question: &mut Question) -> Result<Step<Holders>, Refusal> {
    let (now, node, name) = (api.clocks(), &*api.node, &question.name);
    Ok(match &mut question.task {
        Task::Read(reading) => match api.locks.holders(node, &now, name, reading, None)? {
            Step::Waits(until) => Step::Waits(until),
            Step::Done(watch) => {
                let holders = watch.holders().map(|it| Holder {
                    token: it.token,
                    name: node.member(it.address).map_or("", |member| member.name).into(),
                    address: it.address.into(),
                    note: it.note.into(),
                });
                Step::Done(Holders {
                    version: watch.version(),
                    held: watch.held,
                    holders: holders.collect(),
                })
            }
        },
        Task::Unlock(unlocking) => match api.locks.unlock(node, &now, name, unlocking, None)? {
            Step::Waits(until) => Step::Waits(until),
            Step::Done(held) => Step::Done(Holders { held, ..Holders::default() }),
        },
    })
}
