//! Waits for a change of the shared state. Each wait is a future, and a thread that is not async blocks on it.

use std::mem;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Instant;

use super::shared::{Shared, State};

/// The future of a request.
pub(super) type Pending<T> = Pin<Box<dyn Future<Output = T> + Send + Sync>>;

pub(super) fn block_on<F: IntoFuture>(future: F) -> F::Output {
    block_until(None, future.into_future()).expect("there is no deadline")
}

pub(super) fn block_until<T>(
    deadline: Option<Instant>,
    future: impl Future<Output = T>,
) -> Option<T> {
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(value) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(value);
        }
        match deadline {
            Some(deadline) => {
                thread::park_timeout(deadline.checked_duration_since(Instant::now())?)
            }
            None => thread::park(),
        }
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// The place of a future in [`State::wakers`]. When the future is dropped, its waker is removed, because a waker can
/// keep a whole task in memory.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    /// `None` until the future has to wait.
    shared: Option<Arc<Shared>>,
    /// The number of the future's waker in [`State::wakers`]. A change of the state removes all wakers. After that, no
    /// waker has this number.
    number: u64,
}

impl Waiting {
    /// One step of [`Shared::until`].
    pub(super) fn poll<T>(
        &mut self,
        shared: &Arc<Shared>,
        context: &Context<'_>,
        mut find: impl FnMut(&mut State) -> Option<T>,
    ) -> Poll<Option<T>> {
        let Some(mut state) = shared.state() else { return Poll::Ready(None) };
        if let Some(found) = find(&mut state) {
            return Poll::Ready(Some(found));
        }
        let waker = context.waker();
        let replaced = match state.wakers.get_mut(self.number) {
            Some(known) if known.will_wake(waker) => None,
            Some(known) => Some(mem::replace(known, waker.clone())),
            None => {
                self.number = state.wakers.add(waker.clone());
                self.shared = Some(Arc::clone(shared));
                None
            }
        };
        // The state is unlocked first: dropping a waker may drop other futures, which lock the state, too.
        drop(state);
        drop(replaced);
        Poll::Pending
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        let Some(mut state) = self.shared.as_ref().and_then(|shared| shared.state()) else {
            return;
        };
        let waker = state.wakers.remove(self.number);
        // The state is unlocked first, as in `poll`.
        drop(state);
        drop(waker);
    }
}

/// A clone belongs to another future, which gets a place of its own.
impl Clone for Waiting {
    fn clone(&self) -> Self {
        Self::default()
    }
}
