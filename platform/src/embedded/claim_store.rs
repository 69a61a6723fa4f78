//! The claim store of a program: a function that the agent calls in threads of its own.

use std::error::Error;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::thread;

use midge::council;
use midge::{Instant, Node};

use super::shared::Shared;
use crate::programs::claim_answers::ClaimAnswers;

/// A call that never returns keeps its thread. While there are this many, further calls fail.
const THREADS: usize = 64;

/// What the agent wants from the function of [`Builder::claim_store`](super::Builder::claim_store).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClaimCall {
    /// Return the newest entry. An older one, as from a cache or a replica, can cause two leaders.
    Read,
    /// Write `new` if the store has exactly `old`, or has no entry. This has to be one atomic step. Then return the
    /// entry that the store has, whether the write has won or not.
    Swap {
        /// The entry to replace; `None` if the agent expects none.
        old: Option<String>,
        /// The new entry: one short line of ASCII.
        new: String,
    },
}

/// The entry that the claim store has after a [`ClaimCall`]; `None` if it has none.
pub type ClaimResult = Result<Option<String>, Box<dyn Error + Send + Sync>>;

/// The entry, which is empty if there is none; or why the call has failed.
type Answer = Result<String, String>;

#[derive(Clone)]
pub(super) struct Function(pub(super) Arc<dyn Fn(ClaimCall) -> ClaimResult + Send + Sync>);

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Function")
    }
}

/// Makes the calls that the node asks for, one at a time.
pub(super) struct ClaimStore {
    function: Function,
    /// The answer of the present call, and when its time is over.
    running: Option<(Receiver<Answer>, Instant)>,
    /// Each thread has a clone.
    threads: Arc<()>,
}

impl ClaimStore {
    pub(super) fn new(function: Function) -> Self {
        Self { function, running: None, threads: Arc::default() }
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        self.running.as_ref().map_or(Instant::FAR_FUTURE, |(_, until)| *until)
    }

    /// Starts the call that is due. Returns the answer for the node, if one has come.
    pub(super) fn run<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        shared: &Arc<Shared>,
    ) -> Option<Answer> {
        if let Some(call) = node.poll_claim(now)
            && let Err(why) = self.start(call, now + ClaimAnswers::time_limit(node), shared)
        {
            return Some(Err(why));
        }
        self.poll_answer(now)
    }

    /// Drops the answer of the present call.
    pub(super) fn forget_call(&mut self) {
        self.running = None;
    }

    fn start(
        &mut self,
        call: council::ClaimCall,
        until: Instant,
        shared: &Arc<Shared>,
    ) -> Result<(), String> {
        if Arc::strong_count(&self.threads) > THREADS {
            return Err(format!("{THREADS} earlier calls have not returned"));
        }
        let call = match call {
            council::ClaimCall::Read => ClaimCall::Read,
            council::ClaimCall::Swap { old, new } => ClaimCall::Swap {
                old: (!old.is_empty()).then(|| old.as_str().into()),
                new: new.as_str().into(),
            },
        };
        let (Function(function), counted) = (self.function.clone(), Arc::clone(&self.threads));
        let (shared, (sender, receiver)) = (Arc::clone(shared), mpsc::channel());
        let spawned = thread::Builder::new().name("midge-claim".into()).spawn(move || {
            let call =
                || function(call).map(Option::unwrap_or_default).map_err(|it| it.to_string());
            let answer = catch_unwind(AssertUnwindSafe(call));
            // Nobody receives an answer that comes too late.
            let _ = sender.send(answer.unwrap_or_else(|_| Err("the function has panicked".into())));
            shared.wake_loop();
            drop(counted);
        });
        spawned.map_err(|error| format!("cannot start a thread: {error}"))?;
        self.running = Some((receiver, until));
        Ok(())
    }

    fn poll_answer(&mut self, now: Instant) -> Option<Answer> {
        let (receiver, until) = self.running.as_ref()?;
        let late = || Err("the function has not returned in time".into());
        let answer = receiver.try_recv().ok().or_else(|| (now >= *until).then(late))?;
        self.running = None;
        Some(answer)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::RwLock;

    use super::*;

    #[test]
    fn calls_that_hang_fail_at_the_time_limit_and_take_only_so_many_threads() {
        static GATE: RwLock<()> = RwLock::new(());
        let closed = GATE.write().unwrap();
        let mut store = ClaimStore::new(Function(Arc::new(|_| {
            drop(GATE.read());
            Ok(Some("late".into()))
        })));
        let (shared, start) = (Arc::new(Shared::new().unwrap()), Instant::ZERO);
        let until = start + midge::Duration::from_secs(30);
        for _ in 0..THREADS {
            store.start(council::ClaimCall::Read, until, &shared).unwrap();
            assert_eq!(store.poll_timeout(), until);
            assert_eq!(store.poll_answer(start), None);
            assert!(matches!(store.poll_answer(until), Some(Err(_))));
        }
        assert!(store.start(council::ClaimCall::Read, until, &shared).is_err());

        drop(closed);
        while Arc::strong_count(&store.threads) > 1 {
            thread::yield_now();
        }
        assert_eq!(store.poll_answer(start), None, "late answers are dropped");
        store.start(council::ClaimCall::Read, until, &shared).unwrap();
    }
}
