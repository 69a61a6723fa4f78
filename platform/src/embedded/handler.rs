//! Handlers: functions of the program that answer messages.
//!
//! There is one handler for messages to the leader, and one for broadcasts. Each has its own threads. Before a thread
//! handles a message, it makes sure that another thread waits for the next one. So a function that hangs does not delay
//! other messages.

use std::collections::VecDeque;
use std::fmt;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;
use std::{io, thread};

use log::Level;
use midge::limits::MESSAGE_BYTES;
use midge::message::{Fault, Kind};

use super::shared::{ANSWER_TIMEOUT, Shared, State};
use super::waiting::Waiting;
use crate::services::messages::Reaction;
use crate::sys::logger::say;

/// A handler has at most this many threads. If it hangs in all of them, it gets no more messages.
const THREADS: usize = 64;

/// A thread that has handled a message waits for the next one, unless this many other threads already wait. So most
/// messages need no new thread.
const SPARE: usize = 2;

/// A message to this node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Message {
    /// The address of the node that has sent it.
    pub from: SocketAddr,
    /// The name of that node.
    pub name: String,
    /// The fencing token of this node's leadership when the message arrived; `None` for a broadcast.
    pub token: Option<u64>,
    /// When the sender stops waiting for the answer.
    pub deadline: Instant,
    /// The content of the message.
    pub body: Vec<u8>,
}

/// Why a handler gives no answer. In a handler, the operator `?` turns an error of any type into
/// [`Failed`](Self::Failed).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unanswered {
    /// The sender hears that the handler has failed. The text goes to the log of this program.
    Failed(String),
    /// The handler has done nothing, for example because its node has lost the leadership. The sender tries again until
    /// its timeout. At each try, a message to the leader goes to the node that leads at that time.
    Declined,
}

// The bound is `Display`, because `Box<dyn Error>` and `anyhow::Error` do not implement `Error`.
impl<E: fmt::Display> From<E> for Unanswered {
    fn from(error: E) -> Self {
        Self::Failed(error.to_string())
    }
}

type Blocking = dyn Fn(&Message) -> Result<Vec<u8>, Unanswered> + Send + Sync;

pub(super) enum Function {
    Blocking(Arc<Blocking>),
    /// A future of the program has the function, and takes the messages.
    Async,
}

/// The handler of one kind of message.
#[derive(Default)]
pub(super) struct Answerer {
    function: Option<Function>,
    /// How many functions the program has set so far. This is also the number of the latest one.
    functions: u64,
    /// The agent's loop has seen that there is a function.
    is_known: bool,
    threads: usize,
    /// How many of the threads wait for a message. A thread that is just starting counts, too.
    waiting: usize,
    /// Messages that no thread has taken yet, each with its number in the API. A blocking function gets no more
    /// messages than threads wait.
    messages: VecDeque<(u64, Message)>,
}

impl Answerer {
    pub(super) fn is_set(&self) -> bool {
        self.function.is_some()
    }

    /// The loop calls this when it looks for a function. Returns whether the loop sees the function for the first time.
    pub(super) fn note_known(&mut self) -> bool {
        self.is_set() && !std::mem::replace(&mut self.is_known, true)
    }

    /// Returns whether the caller has to start another thread. If so, that thread counts as waiting from now on.
    fn reserve_thread(&mut self) -> bool {
        let needs_thread = self.waiting == 0 && self.threads < THREADS;
        if needs_thread {
            self.threads += 1;
            self.waiting += 1;
        }
        needs_thread
    }

    pub(super) fn has_room(&self) -> bool {
        matches!(self.function, Some(Function::Async)) || self.messages.len() < self.waiting
    }

    pub(super) fn give(&mut self, number: u64, message: Message) {
        self.messages.push_back((number, message));
    }
}

impl fmt::Debug for Answerer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { threads, waiting, messages, .. } = self;
        write!(f, "Answerer {{ threads: {threads}, waiting: {waiting}, messages: {messages:?} }}")
    }
}

#[derive(Debug)]
pub(super) struct Reacted {
    pub(super) number: u64,
    pub(super) reaction: Reaction,
    pub(super) body: Vec<u8>,
}

impl Reacted {
    /// `result` is `None` after a panic, which the panic hook of the program has reported.
    pub(super) fn new(number: u64, result: Option<Result<Vec<u8>, Unanswered>>) -> Self {
        let reaction = match result {
            Some(Ok(body)) if body.len() <= MESSAGE_BYTES => {
                return Self { number, reaction: Reaction::Answered, body };
            }
            Some(Ok(body)) => {
                let bytes = body.len();
                complain(format_args!(
                    "its answer has {bytes} bytes, and {MESSAGE_BYTES} is the most"
                ));
                Reaction::Failed(Fault::Output)
            }
            Some(Err(Unanswered::Declined)) => Reaction::Declined,
            Some(Err(Unanswered::Failed(why))) => {
                complain(format_args!("{why}"));
                Reaction::Failed(Fault::Unknown)
            }
            None => Reaction::Failed(Fault::Unknown),
        };
        Self::without_answer(number, reaction)
    }

    pub(super) fn without_answer(number: u64, reaction: Reaction) -> Self {
        Self { number, reaction, body: Vec::new() }
    }
}

/// This value can remove a function that was set with [`Agent::on_send`](super::Agent::on_send) or
/// [`Agent::on_broadcast`](super::Agent::on_broadcast). If the value is dropped, the function still answers.
#[derive(Debug)]
pub struct Handler {
    shared: Arc<Shared>,
    kind: Kind,
    number: u64,
}

impl Handler {
    /// Sets the function for a kind of message. Waits until the loop has seen the function, but no longer than
    /// [`ANSWER_TIMEOUT`]. So a message that arrives after this call is not refused.
    pub(super) fn new(shared: &Arc<Shared>, kind: Kind, function: Function) -> Self {
        let mut set = Self { shared: Arc::clone(shared), kind, number: 0 };
        let Some(mut state) = shared.state() else { return set };
        let handler = &mut state.handlers[kind as usize];
        let needs_thread = matches!(function, Function::Blocking(_)) && handler.reserve_thread();
        let before = handler.function.replace(function);
        handler.functions += 1;
        set.number = handler.functions;
        // The threads or the future of the former function may have to end.
        shared.announce(state);
        // This drop may run code of the program, which may lock the state. So the state must be unlocked here.
        drop(before);
        if needs_thread {
            start(shared, kind).expect("the system has room for a thread");
        }
        shared.wake_loop();
        shared.wait(Some(Instant::now() + ANSWER_TIMEOUT), |state| {
            (state.handlers[kind as usize].is_known || state.ended.is_some()).then_some(())
        });
        set
    }

    /// The next message for an async function; `None` if that is replaced, or the agent has ended.
    pub(super) fn poll_message(
        &self,
        waiting: &mut Waiting,
        context: &Context<'_>,
    ) -> Poll<Option<(u64, Message)>> {
        let find = |state: &mut State| {
            let handler = &mut state.handlers[self.kind as usize];
            let is_over = state.ended.is_some() || handler.functions != self.number;
            if is_over { Some(None) } else { handler.messages.pop_front().map(Some) }
        };
        waiting.poll(&self.shared, context, find).map(Option::flatten)
    }

    /// Until the agent has ended, each change of the state wakes the caller.
    pub(super) fn poll_end(&self, waiting: &mut Waiting, context: &Context<'_>) -> Poll<()> {
        waiting.poll(&self.shared, context, |state| state.ended.is_some().then_some(())).map(drop)
    }

    pub(super) fn react(&self, reacted: Reacted) {
        if let Some(mut state) = self.shared.state() {
            state.reactions.push(reacted);
            self.shared.wake_loop();
        }
    }

    /// Removes the function. It still answers the messages that it has got, but gets no others: their senders hear that
    /// nothing answers. If the program has replaced the function by another one, that one stays.
    pub fn remove(self) {
        self.unset();
    }

    pub(super) fn unset(&self) {
        let Some(mut state) = self.shared.state() else { return };
        let State { handlers, reactions, .. } = &mut *state;
        let handler = &mut handlers[self.kind as usize];
        if handler.functions != self.number {
            return;
        }
        let function = handler.function.take();
        handler.is_known = false;
        let declined = |(number, _)| Reacted::without_answer(number, Reaction::Declined);
        reactions.extend(handler.messages.drain(..).map(declined));
        // The waiting threads see that there is no function, and end.
        self.shared.announce(state);
        self.shared.wake_loop();
        // This drop may run code of the program, which may lock the state. So the state must be unlocked here.
        drop(function);
    }
}

/// Starts a thread after [`Answerer::reserve_thread`] has counted it.
fn start(shared: &Arc<Shared>, kind: Kind) -> io::Result<()> {
    let of_thread = Arc::clone(shared);
    let thread = thread::Builder::new().name("midge-handler".into());
    let spawned = thread.spawn(move || while handle_next(&of_thread, kind) {});
    if spawned.is_err() {
        change(shared, kind, |handler| {
            handler.threads -= 1;
            handler.waiting -= 1;
        });
    }
    spawned.map(drop)
}

fn change(shared: &Shared, kind: Kind, change: impl FnOnce(&mut Answerer)) {
    if let Some(mut state) = shared.state() {
        change(&mut state.handlers[kind as usize]);
    }
}

enum Next {
    Message {
        number: u64,
        message: Message,
        function: Arc<Blocking>,
        needs_thread: bool,
    },
    /// The thread has to end. If the agent has ended, the first thread that notices this gets the function. The thread
    /// drops it when the state is unlocked, because the drop may run code of the program.
    End(#[expect(dead_code, reason = "it is only dropped")] Option<Function>),
}

/// Waits for a message and handles it. Returns whether this thread has to wait for another message.
fn handle_next(shared: &Arc<Shared>, kind: Kind) -> bool {
    let next = shared.wait(None, |state| next(state, kind));
    let Some(Next::Message { number, message, function, needs_thread }) = next else {
        return false;
    };
    if needs_thread {
        // If no thread can start, the next message waits until a thread is free.
        if start(shared, kind).is_ok() {
            // The new thread can take a message, so the loop may hand over the next one.
            shared.wake_loop();
        }
    }
    let result = catch_unwind(AssertUnwindSafe(|| function(&message)));
    // This drop may run code of the program, which may lock the state. So the state must be unlocked here.
    drop(function);
    let reacted = Reacted::new(number, result.ok());
    let Some(mut state) = shared.state() else { return false };
    state.reactions.push(reacted);
    let handler = &mut state.handlers[kind as usize];
    let goes_on = handler.waiting < SPARE;
    if goes_on {
        handler.waiting += 1;
    } else {
        handler.threads -= 1;
    }
    drop(state);
    shared.wake_loop();
    goes_on
}

fn next(state: &mut State, kind: Kind) -> Option<Next> {
    let handler = &mut state.handlers[kind as usize];
    if state.ended.is_some() {
        return Some(Next::End(handler.function.take()));
    }
    let Some(Function::Blocking(function)) = &handler.function else {
        handler.threads -= 1;
        handler.waiting -= 1;
        return Some(Next::End(None));
    };
    let function = Arc::clone(function);
    let (number, message) = handler.messages.pop_front()?;
    handler.waiting -= 1;
    let needs_thread = handler.reserve_thread();
    Some(Next::Message { number, message, function, needs_thread })
}

fn complain(why: fmt::Arguments<'_>) {
    say(Level::Warn, format_args!("note=\"a message handler has failed: {why}\""));
}
