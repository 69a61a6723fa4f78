//! Locks that the program takes through its embedded agent.

use std::sync::Arc;
use std::time::Duration;

use super::error::LockError;
use super::lease::Lost;
use super::shared::{Holding, LockState, Shared, State};
use super::waiting::{Pending, block_on};

const LONGEST_WAIT: Duration = Duration::from_secs(365 * 24 * 3_600);

pub(super) fn at_most_a_year(time: Duration) -> midge::Duration {
    midge::Duration::from_micros(time.min(LONGEST_WAIT).as_micros() as u64)
}

/// A request for a lock. To send it, call [`wait`](Self::wait), or `.await` it.
#[derive(Clone, Debug)]
#[must_use = "call `wait`, or `.await` it"]
pub struct LockRequest {
    shared: Arc<Shared>,
    name: String,
    slots: u16,
    note: String,
    at_least: Duration,
}

impl LockRequest {
    pub(super) fn new(shared: Arc<Shared>, name: String) -> Self {
        Self { shared, name, slots: 1, note: String::new(), at_least: Duration::ZERO }
    }

    /// Sets how many programs can hold the lock at the same time; 1 by default. All programs must give the same number.
    pub fn slots(self, slots: u16) -> Self {
        Self { slots, ..self }
    }

    /// Leaves a note with the lock, such as the address of a service: up to 128 bytes without control characters.
    /// [`Agent::holders`](super::Agent::holders) reads it on any node.
    pub fn note(self, note: impl Into<String>) -> Self {
        Self { note: note.into(), ..self }
    }

    /// The agent keeps the lock for this long from the grant, even if the program drops it earlier. So a short job that
    /// several nodes start at about the same time runs once. This needs a lock with one slot.
    pub fn at_least(self, time: Duration) -> Self {
        Self { at_least: time, ..self }
    }

    /// Waits for the lock, for `time` at most. If `time` is zero, the request only tries once.
    ///
    /// # Errors
    /// See [`LockError`].
    pub fn wait(self, time: Duration) -> Result<Lock, LockError> {
        block_on(self.within(time))
    }

    /// Like [`wait`](Self::wait), but for `.await`. Without this call, `.await` waits for a year at most.
    /// Dropping the future ends the request.
    pub fn within(self, time: Duration) -> Pending<Result<Lock, LockError>> {
        let Self { shared, name, slots, note, at_least } = self;
        let (wait, at_least) = (at_most_a_year(time), at_most_a_year(at_least));
        let mut number = 0;
        if let Some(mut state) = shared.state() {
            number = state.locks.add(LockState::Wanted { name, slots, note, at_least, wait });
            drop(state);
            shared.wake_loop();
        }
        let entry = Entry { shared, number };
        Box::pin(async move {
            let token =
                entry.shared.until(|state| entry.result(state)).await.ok_or(LockError::Ended)??;
            Ok(Lock { entry, token })
        })
    }
}

impl IntoFuture for LockRequest {
    type Output = Result<Lock, LockError>;
    type IntoFuture = Pending<Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        self.within(LONGEST_WAIT)
    }
}

/// A lock that the program holds. To release the lock, drop this value.
///
/// The program loses the lock if the agent does not reach a leader for some seconds, or by
/// [`Agent::unlock`](super::Agent::unlock). [`Lease`](super::Lease) says how
/// to use the fencing [`token`](Self::token).
#[derive(Debug)]
#[must_use = "the lock is released when this is dropped"]
pub struct Lock {
    entry: Entry,
    token: u64,
}

impl Lock {
    /// The fencing token. Each later holder of the lock has a greater one.
    #[must_use]
    pub fn token(&self) -> u64 {
        self.token
    }

    /// Whether the program certainly holds the lock at this moment. The call asks no other node.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.left() > Duration::ZERO
    }

    /// For how long the program certainly holds the lock without a renewal; zero if the lock is lost.
    #[must_use]
    pub fn left(&self) -> Duration {
        self.entry.shared.time_left(Holding::Lock(self.entry.number))
    }

    /// Lets the program wait until it no longer holds the lock. [`Lease::lost`](super::Lease::lost) has an example.
    pub fn lost(&self) -> Lost {
        Lost::new(&self.entry.shared, Holding::Lock(self.entry.number))
    }
}

/// The place of a lock in the shared state, from the request to the release.
#[derive(Debug)]
struct Entry {
    shared: Arc<Shared>,
    number: u64,
}

impl Entry {
    /// Returns the token of the lock, or why the program did not get the lock. `None` while the program still waits.
    fn result(&self, state: &mut State) -> Option<Result<u64, LockError>> {
        match state.locks.get(self.number) {
            Some(LockState::Held(_, held)) => Some(Ok(held.token)),
            Some(LockState::Refused(error)) => Some(Err(error.clone())),
            Some(LockState::Lost) => {
                let why = "the agent lost the lock before the program could use it; try again";
                Some(Err(LockError::NoLeader(why.into())))
            }
            Some(LockState::Wanted { .. } | LockState::Asked(_)) if state.ended.is_none() => None,
            _ => Some(Err(LockError::Ended)),
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let Some(mut state) = self.shared.state() else { return };
        let Some(lock) = state.locks.get_mut(self.number) else { return };
        let (LockState::Asked(connection) | LockState::Held(connection, _)) = *lock else {
            state.locks.remove(self.number);
            return;
        };
        *lock = LockState::Released(Some(connection));
        // Another thread or task may be waiting for the loss of this lock.
        self.shared.announce(state);
        self.shared.wake_loop();
    }
}
