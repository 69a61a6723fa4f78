//! What the agent's event loop needs from a program that embeds the agent.

use std::os::fd::BorrowedFd;

use midge::{Instant, Node};

use crate::api::Api;
use crate::runtime::{CAPACITY, ClaimAnswers};
use crate::sys::helper;

/// A program that runs the agent in a thread; or [`Nobody`], if the agent is a process of its own.
pub(crate) trait Embedder {
    /// Whether the agent is a process of its own. Only such an agent handles signals, runs programs and reports to the
    /// service manager. This is a constant, so the compiler leaves out code that never runs.
    const IS_PROCESS: bool = false;

    /// Returns a descriptor that becomes readable when the program wants something from the agent.
    fn waker(&self) -> BorrowedFd<'_>;

    /// Returns the function that starts a [`helper`] for work that may block.
    fn start_helper(&self) -> helper::Start;

    /// When the loop has to call [`serve`](Self::serve) at the latest. A readable waker or a new event causes an
    /// earlier call.
    fn poll_timeout(&self) -> Instant;

    /// Carries out what the program wants, and tells it what has changed.
    fn serve(&mut self, api: &mut Api<'_, CAPACITY>);

    /// Begins the call of [`Node::poll_claim`], and passes an answer that has come to `answers`. Each round of the loop
    /// calls this.
    fn call_claim_store(
        &mut self,
        _now: Instant,
        _node: &mut Node<CAPACITY>,
        _answers: &mut ClaimAnswers,
    ) {
    }

    /// The node has started anew, so the answer to a running call of the claim store must not reach it.
    fn forget_claim_call(&mut self) {}
}

/// For an agent that is a process of its own. No program embeds it, so this type has no value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Nobody {}

impl Embedder for Nobody {
    const IS_PROCESS: bool = true;

    fn waker(&self) -> BorrowedFd<'_> {
        match *self {}
    }

    fn start_helper(&self) -> helper::Start {
        match *self {}
    }

    fn poll_timeout(&self) -> Instant {
        match *self {}
    }

    fn serve(&mut self, _: &mut Api<'_, CAPACITY>) {
        match *self {}
    }
}
