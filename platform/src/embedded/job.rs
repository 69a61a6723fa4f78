//! A job that runs while this node leads.

use std::future::poll_fn;
use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::thread;
use std::time::{Duration, Instant};

use log::Level;

use super::error::JobError;
use super::lease::{Lease, leader_token};
use super::shared::{Shared, State};
use super::waiting::{Waiting, block_on};
use crate::sys::logger::say;
use crate::sys::os;

const PANIC_PAUSE: Duration = Duration::from_secs(1);

/// A job of [`Agent::while_leader`](super::Agent::while_leader). If this value is dropped, the job goes on until the
/// agent ends.
#[derive(Debug)]
pub struct Job(Arc<Inner>);

/// What a job shares with its thread.
#[derive(Debug)]
struct Inner {
    shared: Arc<Shared>,
    /// The number of the job in [`State::jobs`].
    number: u64,
    error: OnceLock<JobError>,
    is_cancelled: AtomicBool,
    has_ended: AtomicBool,
}

impl Inner {
    fn new(shared: Arc<Shared>) -> Arc<Self> {
        let (is_cancelled, has_ended) = (AtomicBool::new(false), AtomicBool::new(false));
        let number = shared.state().map_or(0, |mut state| state.jobs.add(os::now()));
        let error = OnceLock::new();
        let inner = Arc::new(Self { shared, number, error, is_cancelled, has_ended });
        if let Some(state) = inner.shared.state() {
            // The caller can check the job before its thread has run.
            inner.has_failed(&state);
            inner.shared.wake_loop();
        }
        inner
    }

    /// Sets a flag, and wakes all that wait for it.
    fn set(&self, flag: &AtomicBool) {
        flag.store(true, Ordering::Relaxed);
        if let Some(state) = self.shared.state() {
            self.shared.announce(state);
        }
    }

    /// Returns `Some` when the job has ended. [`Shared::wait`] then stops waiting.
    fn find_end(&self) -> Option<()> {
        self.has_ended.load(Ordering::Relaxed).then_some(())
    }

    /// Whether the job must not begin again.
    fn is_over(&self, state: &State) -> bool {
        state.ended.is_some() || self.is_cancelled.load(Ordering::Relaxed) || self.has_failed(state)
    }

    /// Lets the job fail for good if this node can never lead.
    fn has_failed(&self, state: &State) -> bool {
        if let Some(why) = state.holds.never_leads(&state.tags, state.lacks_claim_store) {
            self.error.get_or_init(|| JobError(why));
        }
        self.error.get().is_some()
    }

    /// A program that drops its [`Job`] would not learn in any other way why the job never runs.
    fn report_failure(&self) {
        let Some(error) = self.error.get() else { return };
        if log::max_level() >= Level::Error {
            say(Level::Error, format_args!("job=failed note=\"{error}\""));
        } else {
            let _ = writeln!(io::stderr(), "midge: while_leader: {error}");
        }
    }

    /// Waits for a lease with another token than `last_token`, and returns it with the number of its beginning. `None`
    /// if the job is over.
    async fn next_lease(&self, last_token: u64) -> Option<(Lease, u64)> {
        Lease::want(&self.shared);
        let find = |state: &mut State| {
            if self.is_over(state) {
                return Some(None);
            }
            let token = leader_token(state).filter(|token| *token != last_token)?;
            Some(Some((Lease::new(&self.shared, token), state.lease.beginnings)))
        };
        self.shared.until(find).await.flatten()
    }

    /// If the lease ended before the job returned, the job may have stopped early. So it runs again if this node gets
    /// another lease in the same leadership.
    fn has_kept_lease(&self, beginning: u64) -> bool {
        let has =
            |state: &State| leader_token(state).is_some() && state.lease.beginnings == beginning;
        self.shared.state().is_some_and(|state| has(&state))
    }

    /// Runs the job once in each leadership. If the job panics, or its lease ends before the job returns, the job runs
    /// again.
    fn run(&self, mut job: impl FnMut(&Lease)) {
        let shared = &self.shared;
        let mut last_token = 0;
        while let Some((lease, beginning)) = block_on(self.next_lease(last_token)) {
            if catch_unwind(AssertUnwindSafe(|| job(&lease))).is_ok() {
                if self.has_kept_lease(beginning) {
                    last_token = lease.token();
                }
            } else {
                // The program's panic hook has already reported the panic. The job runs again after a pause.
                let end = Instant::now() + PANIC_PAUSE;
                shared.wait(Some(end), |state| self.is_over(state).then_some(()));
            }
        }
    }
}

/// See [`Agent::while_leader_async`](super::Agent::while_leader_async).
pub(super) async fn run_async<F: Future<Output = ()>>(
    shared: Arc<Shared>,
    mut job: impl FnMut(Lease) -> F,
) -> Result<(), JobError> {
    let ended = Ended(Inner::new(shared));
    let (inner, mut last_token) = (&ended.0, 0);
    while let Some((lease, beginning)) = inner.next_lease(last_token).await {
        let (token, mut lost) = (lease.token(), lease.lost());
        let mut run = pin!(job(lease));
        // The lease comes first, so that no step of the job begins without it.
        poll_fn(|context| match Pin::new(&mut lost).poll(context) {
            Poll::Pending => run.as_mut().poll(context),
            lost => lost,
        })
        .await;
        if inner.has_kept_lease(beginning) {
            last_token = token;
        }
    }
    Job(Arc::clone(inner)).check()
}

/// Sets [`Inner::has_ended`] when the thread or the future ends, even if the drop of the job panics.
struct Ended(Arc<Inner>);

impl Drop for Ended {
    fn drop(&mut self) {
        let Self(job) = self;
        if let Some(mut state) = job.shared.state() {
            state.jobs.remove(job.number);
            job.shared.wake_loop();
        }
        job.report_failure();
        job.set(&job.has_ended);
    }
}

impl Job {
    pub(super) fn start(shared: Arc<Shared>, job: impl FnMut(&Lease) + Send + 'static) -> Self {
        let inner = Inner::new(shared);
        let ended = Ended(Arc::clone(&inner));
        let thread = thread::Builder::new().name("midge-job".into());
        let spawned = thread.spawn(move || ended.0.run(job));
        spawned.expect("the system has room for a thread");
        Self(inner)
    }

    /// Says at once whether the job has failed.
    ///
    /// # Errors
    /// This node can never lead. The job does not run again.
    pub fn check(&self) -> Result<(), JobError> {
        self.0.error.get().map_or(Ok(()), |error| Err(*error))
    }

    /// Waits until the job has failed, or until the agent and the last run have ended.
    ///
    /// # Errors
    /// This node can never lead.
    pub fn wait(self) -> Result<(), JobError> {
        self.0.shared.wait(None, |_| self.0.find_end());
        self.check()
    }

    /// Cancels the job: no further run begins. If a run has begun, it goes on until the job returns.
    pub fn cancel(self) -> JobEnd {
        self.0.set(&self.0.is_cancelled);
        JobEnd(self.0, Waiting::default())
    }
}

/// A cancelled job. To wait for its end, call [`wait`](Self::wait), or `.await` this value.
#[derive(Debug)]
pub struct JobEnd(Arc<Inner>, Waiting);

impl JobEnd {
    /// Waits until the last run has ended and the function of the job has been dropped.
    pub fn wait(self) {
        block_on(self);
    }
}

impl Future for JobEnd {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Self(job, waiting) = &mut *self;
        waiting.poll(&job.shared, context, |_| job.find_end()).map(|_| ())
    }
}
