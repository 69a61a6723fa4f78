//! The handle of an agent.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use midge::message::Kind;

use super::async_handler::serve;
use super::builder::Builder;
use super::error::{Halted, JobError, OwnerError, TagError};
use super::events::Events;
use super::handler::{Function, Handler, Message, Unanswered};
use super::holders::{HoldersRequest, Unlock};
use super::job::{self, Job};
use super::lease::Lease;
use super::lock::LockRequest;
use super::member::{Member, tag_text};
use super::request::{BroadcastRequest, SendRequest};
use super::shared::{Ending, Shared, State, TagChange};
use super::waiting::{Waiting, block_on};
use crate::services::members::{self, Candidate, TagFilter};
use crate::services::refusal::{Cause, Refusal};

/// A running agent: the same as `midge agent`, in a thread of this process.
///
/// The thread receives no signals, and never ends the process. A process can have several agents, each with its own
/// port.
///
/// Dropping the agent does the same as [`shutdown`](Self::shutdown), but does not wait until the agent has ended.
/// Before `main` returns, call `shutdown` or [`leave`](Self::leave), and wait. Otherwise, the process may end before
/// the node has left the cluster or transferred its leadership.
///
/// After fork(2), the child process has no agent. In the child, all methods return at once, and change nothing.
#[derive(Debug)]
#[must_use = "the agent ends when it is dropped"]
pub struct Agent(pub(super) Arc<Shared>);

impl Agent {
    /// Returns a builder for a new agent. `name` is the name of its node.
    pub fn builder(name: impl Into<String>) -> Builder {
        Builder::new(name.into())
    }

    /// A new reader of events. It first returns an event for each member and one for the leader, and then one for each
    /// change.
    pub fn events(&self) -> Events {
        Events::new(Arc::clone(&self.0))
    }

    /// All members that this node knows, itself included, in the order of their addresses. Some may have failed or
    /// left.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        self.0.state().map_or_else(Vec::new, |state| state.members.values().cloned().collect())
    }

    /// The live member with these tags that owns a key of 1 to 512 bytes. All nodes that know the same members name the
    /// same one, and few keys move when members come and go. While news is under way, two nodes may each take
    /// themselves for the owner: where that matters, take a [`lock`](Self::lock) for the key, too.
    ///
    /// A member needs all of the tags; a key of a tag that is given twice means either value. The call does not wait.
    ///
    /// # Errors
    /// See [`OwnerError`].
    pub fn owner(&self, key: &str, tags: &[(&str, &str)]) -> Result<Member, OwnerError> {
        let error = |why: Refusal| match why.cause {
            Cause::NotFound => OwnerError::NoMember,
            _ => OwnerError::Invalid(why.text()),
        };
        let tags = Vec::from_iter(tags.iter().map(|(key, value)| tag_text(key, value))).join(",");
        let state =
            self.0.state().filter(|state| state.ended.is_none()).ok_or(OwnerError::Ended)?;
        let live = state.members.values().filter(|it| it.is_live());
        let live =
            live.map(|it| Candidate { address: it.address.into(), name: &it.name, tags: &it.tags });
        let owner =
            members::owner(key, TagFilter::new(&tags).map_err(error)?, live).map_err(error)?;
        state.members.get(&owner).cloned().ok_or(OwnerError::NoMember)
    }

    /// The leader of the cluster, as far as this node knows. Another node may lead by now. To know for certain whether
    /// this node leads, call [`lead`](Self::lead).
    #[must_use]
    pub fn leader(&self) -> Option<Member> {
        self.0.state()?.leader().cloned()
    }

    /// Returns a lease if this node leads right now. Only the first call waits for the agent's thread, usually for less
    /// than a millisecond.
    #[must_use]
    pub fn lead(&self) -> Option<Lease> {
        Lease::now(&self.0)
    }

    /// Runs a job in a thread of its own, once for each leadership of this node. The agent extends the lease while this
    /// node leads. When the lease ends, another node may lead, so the job must not work any longer. Before each step,
    /// the job has to check that the step is shorter than [`Lease::left`]. To wait for the end, it can use
    /// [`Lease::lost`]. The next run begins only after the job has returned.
    ///
    /// A job that panics runs again after a second if this node still leads. If the lease ends before the job returns,
    /// the job runs again when this node gets a new lease, even if no other node has led in the meantime.
    ///
    /// When the job has waited or run for 2 s, this node gets the tag `leader-job=yes`. If the leader has no such job,
    /// the leadership then moves to a node that has one.
    ///
    /// A node without a [`state_dir`](Builder::state_dir), or with the tag `voter=never`, can never lead. There the job
    /// ends at once, and [`Job::check`] and [`Job::wait`] return the reason. The reason also goes to the log, or to
    /// stderr if the program logs nothing.
    ///
    /// An async program has [`while_leader_async`](Self::while_leader_async).
    ///
    /// # Panics
    /// The system has no room for another thread.
    pub fn while_leader(&self, job: impl FnMut(&Lease) + Send + 'static) -> Job {
        Job::start(Arc::clone(&self.0), job)
    }

    /// The same as [`while_leader`](Self::while_leader), for an async job. It runs within the returned future, on any
    /// runtime: spawn or `.await` that, and drop it to cancel the job. It completes when the agent has ended. A panic of
    /// the job is a panic of this future.
    ///
    /// When the lease ends, the future of the job is dropped, and not polled again. That stops neither a step that
    /// blocks nor a task that the job has spawned, so writes still need the [token](Lease::token).
    ///
    /// # Errors
    /// This node can never lead.
    pub fn while_leader_async<F, J>(
        &self,
        job: J,
    ) -> impl Future<Output = Result<(), JobError>> + use<F, J>
    where
        J: FnMut(Lease) -> F,
        F: Future<Output = ()>,
    {
        job::run_async(Arc::clone(&self.0), job)
    }

    /// A request for a lock. Only one program in the cluster can hold the lock at a time, unless [`LockRequest::slots`]
    /// allows more.
    pub fn lock(&self, name: impl Into<String>) -> LockRequest {
        LockRequest::new(Arc::clone(&self.0), name.into())
    }

    /// Asks who holds a lock. [`HoldersRequest::after`] waits for a change.
    ///
    /// ```no_run
    /// # fn example(agent: &midge_agent::Agent) -> Result<(), midge_agent::LockError> {
    /// let mut known = agent.holders("primary").wait()?;
    /// loop {
    ///     println!("{:?}", known.holders.first().map(|holder| &holder.note));
    ///     known = agent.holders("primary").after(known.version, std::time::Duration::MAX).wait()?;
    /// }
    /// # }
    /// ```
    pub fn holders(&self, name: impl Into<String>) -> HoldersRequest {
        HoldersRequest::new(Arc::clone(&self.0), name.into())
    }

    /// Takes a lock from its present holders, on whichever node they are. They learn of it at once. The lock passes on
    /// when they have released it, or after about 5 s.
    pub fn unlock(&self, name: impl Into<String>) -> Unlock {
        Unlock::new(Arc::clone(&self.0), name.into())
    }

    /// A message of up to 16 KiB to the leader, which may be this node. On the leader, the function that was set with
    /// [`on_send`](Self::on_send) answers, or a program that `midge inbox` runs.
    pub fn send(&self, message: impl Into<Vec<u8>>) -> SendRequest {
        SendRequest::new(Arc::clone(&self.0), message.into())
    }

    /// A message of up to 16 KiB to all live members, this node included. [`BroadcastRequest::tag`] limits it to
    /// members with certain tags. On each receiver, the function that was set with [`on_broadcast`](Self::on_broadcast)
    /// answers, or a program that `midge inbox` runs.
    pub fn broadcast(&self, message: impl Into<Vec<u8>>) -> BroadcastRequest {
        BroadcastRequest::new(Arc::clone(&self.0), message.into())
    }

    /// Sets the function that answers messages to the leader while this node leads. An answer has 16 KiB at most. A
    /// second call replaces the function, and [`Handler::remove`] removes it.
    ///
    /// The function runs in threads of its own, maybe several times at once. If it panics or fails, the sender hears
    /// that. The sender waits until [`Message::deadline`].
    ///
    /// A node works on up to 8 messages to the leader and 8 broadcasts at a time. Further messages wait. If a message
    /// still waits at the end of its sender's timeout, the sender hears that the node is busy.
    ///
    /// A call that never returns keeps its thread. After 64 such calls, the function gets no more messages.
    ///
    /// If the function needs the agent, give it a [`Weak`](std::sync::Weak) reference. With an `Arc`, the agent would
    /// never be dropped.
    ///
    /// ```no_run
    /// # fn example(agent: &midge_agent::Agent) -> Result<(), midge_agent::MessageError> {
    /// agent.on_send(|message| {
    ///     let number: u64 = std::str::from_utf8(&message.body)?.parse()?;
    ///     Ok((number + 1).to_string().into())
    /// });
    /// let answer = agent.send("41").wait()?;
    /// println!("{} answers {:?}", answer.name, answer.body);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Panics
    /// The system has no room for another thread.
    pub fn on_send(
        &self,
        function: impl Fn(&Message) -> Result<Vec<u8>, Unanswered> + Send + Sync + 'static,
    ) -> Handler {
        Handler::new(&self.0, Kind::Send, Function::Blocking(Arc::new(function)))
    }

    /// The same as [`on_send`](Self::on_send), for broadcasts. These also arrive while this node does not lead.
    ///
    /// # Panics
    /// The system has no room for another thread.
    pub fn on_broadcast(
        &self,
        function: impl Fn(&Message) -> Result<Vec<u8>, Unanswered> + Send + Sync + 'static,
    ) -> Handler {
        Handler::new(&self.0, Kind::Broadcast, Function::Blocking(Arc::new(function)))
    }

    /// The same as [`on_send`](Self::on_send), for an async function. Its calls run at the same time within the returned
    /// future, on any runtime: spawn or `.await` that, and drop it to remove the function. It completes when the agent
    /// has ended, or another function has replaced this one.
    ///
    /// After its [`Message::deadline`], a call is not polled again, but dropped.
    pub fn on_send_async<F, A>(&self, function: A) -> impl Future<Output = ()> + use<F, A>
    where
        A: Fn(Message) -> F,
        F: Future<Output = Result<Vec<u8>, Unanswered>>,
    {
        serve(&self.0, Kind::Send, function)
    }

    /// The same as [`on_send_async`](Self::on_send_async), for broadcasts.
    pub fn on_broadcast_async<F, A>(&self, function: A) -> impl Future<Output = ()> + use<F, A>
    where
        A: Fn(Message) -> F,
        F: Future<Output = Result<Vec<u8>, Unanswered>>,
    {
        serve(&self.0, Kind::Broadcast, function)
    }

    /// Sets a tag of this node, which all members see. Returns at once. The agent makes the change soon after.
    ///
    /// # Errors
    /// See [`TagError`]. After an error, the tags are the same as before.
    pub fn set_tag(&self, key: &str, value: &str) -> Result<(), TagError> {
        self.change_tag(TagChange { tag: tag_text(key, value), is_removed: false })
    }

    /// Removes a tag of this node, if it is there.
    ///
    /// # Errors
    /// See [`TagError`]. After an error, the tags are the same as before.
    pub fn remove_tag(&self, key: &str) -> Result<(), TagError> {
        self.change_tag(TagChange { tag: key.to_owned(), is_removed: true })
    }

    fn change_tag(&self, change: TagChange) -> Result<(), TagError> {
        let state = self.0.state().filter(|state| state.ending.is_none() && state.ended.is_none());
        let mut state = state.ok_or(TagError::Ended)?;
        let tags = state.holds.check(&state.tags, &change.tag, change.is_removed)?;
        state.tags = tags.as_str().into();
        state.tag_changes.push(change);
        drop(state);
        self.0.wake_loop();
        Ok(())
    }

    /// Leaves the cluster. A voter first hands over its vote. That takes about a second, and 30 s at most.
    pub fn leave(&self) -> Shutdown {
        Shutdown::new(&self.0, Ending::Leave)
    }

    /// Does what SIGTERM does to `midge agent`: stops the node or leaves the cluster, as [`Builder::on_term`] says.
    pub fn shutdown(&self) -> Shutdown {
        Shutdown::new(&self.0, Ending::Terminate)
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.0.end(Ending::Terminate);
    }
}

/// An agent that is ending. It ends even if the program does not wait for it. When [`wait`](Self::wait) or `.await` has
/// returned, the port and the directories of the agent are free.
#[derive(Debug)]
#[must_use = "call `wait`, or `.await` it"]
pub struct Shutdown {
    shared: Arc<Shared>,
    ending: Ending,
    waiting: Waiting,
}

impl Shutdown {
    pub(super) fn new(shared: &Arc<Shared>, ending: Ending) -> Self {
        shared.end(ending);
        Self { shared: Arc::clone(shared), ending, waiting: Waiting::default() }
    }

    /// Waits until the agent has ended. After fork(2), the child process has no agent, so this method returns at once
    /// in the child.
    ///
    /// # Errors
    /// - An error of the system or a panic has ended the agent.
    /// - The program has called [`Agent::leave`] too late. The agent was already stopping after
    ///   [`Agent::shutdown`], and has not left the cluster.
    pub fn wait(self) -> Result<(), Halted> {
        block_on(self)
    }
}

/// The result for a program that wanted this ending; `None` until the agent has ended.
fn result_for(wanted: Ending, state: &State) -> Option<Result<(), Halted>> {
    let ended = state.ended.clone()?;
    let failed_to_leave = wanted == Ending::Leave && !state.has_left;
    Some(ended.and_then(|()| if failed_to_leave { Err(Halted(STOPPED.into())) } else { Ok(()) }))
}

const STOPPED: &str = "the agent has stopped without leaving: it had already been told to stop";

impl Future for Shutdown {
    type Output = Result<(), Halted>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { shared, ending, waiting } = &mut *self;
        let polled = waiting.poll(shared, context, |state| result_for(*ending, state));
        polled.map(|ended| ended.unwrap_or(Ok(())))
    }
}
