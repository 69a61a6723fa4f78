//! The leadership of this node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::lost::Lost;
use super::shared::{Holding, Shared, State};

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
    /// The present lease, if this node leads.
    pub(super) fn now(shared: &Arc<Shared>) -> Option<Self> {
        let mut state = shared.state()?;
        if !state.lease.is_wanted {
            state.lease.is_wanted = true;
            shared.wake_loop();
        }
        drop(state);
        let token = shared.wait(Some(Instant::now() + ANSWER_TIMEOUT), |state| {
            (state.lease.is_known || state.ended.is_some()).then(|| leader_token(state))
        });
        Some(Self { shared: Arc::clone(shared), token: token.flatten()? })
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
