//! Async handlers. They run within one future that the program awaits, so they need no thread and no certain runtime.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use midge::message::{Fault, Kind};

use super::handler::{Function, Handler, Message, Reacted, Unanswered};
use super::shared::Shared;
use super::waiting::Waiting;
use crate::services::messages::Reaction;

/// A message that the function works on.
struct Run<F> {
    number: u64,
    deadline: Instant,
    future: Pin<Box<F>>,
}

impl<F: Future<Output = Result<Vec<u8>, Unanswered>>> Run<F> {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Reacted> {
        if self.deadline <= Instant::now() {
            return Poll::Ready(Reacted::without_answer(
                self.number,
                Reaction::Failed(Fault::Time),
            ));
        }
        let polled = catch_unwind(AssertUnwindSafe(|| self.future.as_mut().poll(context)));
        let result = polled.map_or(Poll::Ready(None), |polled| polled.map(Some));
        result.map(|result| Reacted::new(self.number, result))
    }
}

struct Runs<F> {
    handler: Handler,
    runs: Vec<Run<F>>,
}

/// The senders hear at once that no answer will come.
impl<F> Drop for Runs<F> {
    fn drop(&mut self) {
        for run in self.runs.drain(..) {
            self.handler
                .react(Reacted::without_answer(run.number, Reaction::Failed(Fault::Unknown)));
        }
        self.handler.unset();
    }
}

pub(super) fn serve<F, A>(
    shared: &Arc<Shared>,
    kind: Kind,
    function: A,
) -> impl Future<Output = ()> + use<F, A>
where
    A: Fn(Message) -> F,
    F: Future<Output = Result<Vec<u8>, Unanswered>>,
{
    let mut own = Runs { handler: Handler::new(shared, kind, Function::Async), runs: Vec::new() };
    // With this, a panic of the function itself is caught like one of its future.
    let function = Arc::new(function);
    let start = move |(number, message): (u64, Message)| {
        let (function, deadline) = (Arc::clone(&function), message.deadline);
        Run { number, deadline, future: Box::pin(async move { function(message).await }) }
    };
    let mut waiting = Waiting::default();
    poll_fn(move |context| {
        let Runs { handler, runs } = &mut own;
        let is_over = loop {
            match handler.poll_message(&mut waiting, context) {
                Poll::Ready(Some(message)) => runs.push(start(message)),
                end => break end.is_ready(),
            }
        };
        // This comes before the calls look at their deadlines, so that no wake-up is missed.
        let has_ended = is_over && handler.poll_end(&mut waiting, context).is_ready();
        // A node has few messages at a time, so each wake-up may poll them all.
        runs.retain_mut(|run| run.poll(context).map(|reacted| handler.react(reacted)).is_pending());
        if has_ended || (is_over && runs.is_empty()) { Poll::Ready(()) } else { Poll::Pending }
    })
}
