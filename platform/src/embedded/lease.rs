//! The leadership of this node, and the loss of a leadership or a lock.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use super::shared::{Holding, Shared, State};
use super::waiting::Waiting;

/// How long [`Lease::now`] waits until the agent's loop has said for the first time whether this node leads. The loop
/// usually answers in less than a millisecond.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The lease with which this node leads. As long as it [is valid](Self::is_valid), no other node leads.
///
/// A check before a write is not enough: if the program is paused after the check, another node may lead by the time of
/// the write. So send the [token](Self::token) with each write, and let the store refuse a lower token than it has
/// seen.
#[derive(Clone, Debug)]
pub struct Lease {
    shared: Arc<Shared>,
    token: u64,
}

impl Lease {
    pub(super) fn new(shared: &Arc<Shared>, token: u64) -> Self {
        Self { shared: Arc::clone(shared), token }
    }

    /// The agent's loop updates [`State::lease`] only after this call.
    pub(super) fn want(shared: &Shared) {
        if let Some(mut state) = shared.state()
            && !state.lease.is_wanted
        {
            state.lease.is_wanted = true;
            shared.wake_loop();
        }
    }

    /// The present lease, if this node leads.
    pub(super) fn now(shared: &Arc<Shared>) -> Option<Self> {
        Self::want(shared);
        let token = shared.wait(Some(Instant::now() + ANSWER_TIMEOUT), |state| {
            (state.lease.is_known || state.ended.is_some()).then(|| leader_token(state))
        });
        Some(Self::new(shared, token.flatten()?))
    }

    /// The fencing token: a later leader has a greater one.
    #[must_use]
    pub fn token(&self) -> u64 {
        self.token
    }

    /// Whether this node certainly still leads in the same term. The check sends no message.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.left() > Duration::ZERO
    }

    /// For how long this node certainly leads; zero if it leads no more. The agent extends this time while the node
    /// leads. A job should begin a step only if the step is shorter than this time.
    #[must_use]
    pub fn left(&self) -> Duration {
        self.shared.time_left(Holding::Leadership(self.token))
    }

    /// Lets a job wait for the end of the lease, for example between two short steps. When the lease has ended, the job
    /// has to return, because another node may lead:
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # fn example(agent: &midge_agent::Agent) {
    /// agent.while_leader(|lease| {
    ///     while !lease.lost().wait(Duration::from_secs(10)) {
    ///         println!("ten more seconds as the leader");
    ///     }
    /// });
    /// # }
    /// ```
    pub fn lost(&self) -> Lost {
        Lost::new(&self.shared, Holding::Leadership(self.token))
    }
}

/// The token of this node, if it leads.
pub(super) fn leader_token(state: &State) -> Option<u64> {
    let token = state.lease.held.token;
    (state.time_left(Holding::Leadership(token)) > Duration::ZERO).then_some(token)
}

/// A future that completes when a leadership or a lock is lost. Code that is not async calls [`wait`](Self::wait)
/// instead of `.await`.
#[derive(Clone, Debug)]
#[must_use = "call `wait`, or `.await` it"]
pub struct Lost {
    shared: Arc<Shared>,
    holding: Holding,
    waiting: Waiting,
}

impl Lost {
    pub(super) fn new(shared: &Arc<Shared>, holding: Holding) -> Self {
        Self { shared: Arc::clone(shared), holding, waiting: Waiting::default() }
    }

    /// Returns `true` as soon as the leadership or the lock is lost, or `false` after `time`.
    #[must_use = "`true` means that the leadership or the lock is lost"]
    pub fn wait(self, time: Duration) -> bool {
        let Self { shared, holding, .. } = self;
        // There is no deadline if `time` is longer than the clock can count.
        let deadline = Instant::now().checked_add(time);
        loop {
            let (now, left) = (Instant::now(), shared.time_left(holding));
            if left.is_zero() || deadline.is_some_and(|deadline| now >= deadline) {
                return left.is_zero();
            }
            // The thread also wakes by itself when the time is over, because the loop may hang.
            let end = deadline.map_or(now + left, |deadline| deadline.min(now + left));
            shared.wait(Some(end), |state| state.time_left(holding).is_zero().then_some(()));
        }
    }
}

impl Future for Lost {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Self { shared, holding, waiting } = &mut *self;
        let is_lost = |state: &mut State| state.time_left(*holding).is_zero().then_some(());
        waiting.poll(shared, context, is_lost).map(|_| ())
    }
}
