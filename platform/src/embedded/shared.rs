//! The state that a program shares with the loop of its embedded agent.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::os::fd::{AsFd, BorrowedFd};
use std::process;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::{Duration, Instant};

use midge::Address;
use nix::errno::Errno;
use nix::sys::eventfd::{EfdFlags, EventFd};

use super::error::{Halted, LockError, StartError};
use super::handler::{Answerer, Reacted};
use super::holders::Question;
use super::member::{Event, Member};
use super::numbered::Numbered;
use super::request::Call;
use super::waiting::{Waiting, block_until};
use crate::clock::monotonic::now_and_slept;
use crate::services::locks::Ticket;
use crate::services::tags::Holds;

/// How many events are kept for readers. A reader that is further behind gets `Event::Lagged`.
pub(super) const KEPT_EVENTS: usize = 1_024;

/// How long a call waits for the loop, which usually answers within a millisecond.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// How the program wants the agent to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ending {
    /// Does what SIGTERM does: the node stops or leaves the cluster, as `Builder::on_term` says.
    Terminate,
    Leave,
}

#[derive(Debug)]
pub(super) struct TagChange {
    /// `key=value`, or only the key if `is_removed`.
    pub(super) tag: String,
    pub(super) is_removed: bool,
}

/// Until when the program certainly has the leadership or a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Certainty {
    /// The fencing token.
    pub(super) token: u64,
    pub(super) until: midge::Instant,
    /// For how long the machine had slept in total when `until` was set. If the machine sleeps again, `until` is not
    /// certain any more, because Linux measures a sleep only roughly.
    pub(super) slept_ns: i64,
}

impl Certainty {
    pub(super) const NONE: Self = Self { token: 0, until: midge::Instant::ZERO, slept_ns: 0 };

    pub(super) fn left(&self) -> Duration {
        let (now, slept_ns) = now_and_slept();
        let left = if slept_ns == self.slept_ns { self.until.since(now).as_micros() } else { 0 };
        Duration::from_micros(left)
    }
}

/// Whether this node leads, as far as the program knows.
#[derive(Debug)]
pub(super) struct ClientLease {
    /// The program has asked whether this node leads. Until then, the loop gives the program no client lease.
    pub(super) is_wanted: bool,
    /// The loop has answered at least once.
    pub(super) is_known: bool,
    /// The client lease of the program.
    pub(super) held: Certainty,
    /// How many client leases the program has got. A renewed lease counts once.
    pub(super) beginnings: u64,
}

impl ClientLease {
    /// Stores a new or renewed client lease. Returns whether it is new.
    pub(super) fn hold(&mut self, held: Certainty) -> bool {
        let begins = self.held.left().is_zero() || self.held.token != held.token;
        self.beginnings += u64::from(begins);
        self.held = held;
        begins
    }
}

#[derive(Debug)]
pub(super) enum LockState {
    /// The program wants the lock. The loop has not asked for it yet.
    Wanted {
        name: String,
        slots: u16,
        note: String,
        at_least: midge::Duration,
        wait: midge::Duration,
    },
    /// The loop has asked for the lock.
    Asked(Ticket),
    Held(Ticket, Certainty),
    Refused(LockError),
    Lost,
    /// The program has dropped the lock, and the loop still has to release it.
    Released(Option<Ticket>),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Holding {
    /// The leadership with this token.
    Leadership(u64),
    /// The lock with this number.
    Lock(u64),
}

#[derive(Debug)]
pub(super) struct State {
    /// `None` while the agent is starting.
    pub(super) started: Option<Result<(), StartError>>,
    pub(super) ending: Option<Ending>,
    pub(super) ended: Option<Result<(), Halted>>,
    /// The node has left the cluster.
    pub(super) has_left: bool,
    /// The tags of this node, including the changes in `tag_changes`.
    pub(super) tags: String,
    /// Which of these tags the program cannot change.
    pub(super) holds: Holds,
    /// See [`midge::Node::lacks_claim_store`].
    pub(super) lacks_claim_store: bool,
    /// The changes that the loop has not made yet.
    pub(super) tag_changes: Vec<TagChange>,
    /// When each job for the leader was started, until it has ended for good.
    pub(super) jobs: Numbered<midge::Instant>,
    pub(super) locks: Numbered<LockState>,
    pub(super) questions: Numbered<Question>,
    /// The messages that the program sends.
    pub(super) calls: Numbered<Call>,
    /// One handler for messages to the leader, and one for broadcasts.
    pub(super) handlers: [Answerer; 2],
    /// The results of the handlers, until the loop has sent them.
    pub(super) reactions: Vec<Reacted>,
    pub(super) lease: ClientLease,
    pub(super) members: BTreeMap<Address, Member>,
    pub(super) leader: Option<Address>,
    /// The latest events, at most [`KEPT_EVENTS`].
    pub(super) events: VecDeque<Event>,
    /// The number of the next event.
    pub(super) next_event: u64,
    /// The wakers of the futures that wait for a change: see [`Waiting`].
    pub(super) wakers: Numbered<Waker>,
}

impl State {
    /// For how long the program certainly has the leadership or the lock. After the end of the agent, this is zero,
    /// because nothing would tell the program of a loss.
    pub(super) fn time_left(&self, holding: Holding) -> Duration {
        let held = match holding {
            _ if self.ended.is_some() => None,
            Holding::Leadership(token) => Some(&self.lease.held).filter(|held| held.token == token),
            Holding::Lock(number) => match self.locks.get(number) {
                Some(LockState::Held(_, held)) => Some(held),
                _ => None,
            },
        };
        held.map_or(Duration::ZERO, Certainty::left)
    }

    pub(super) fn leader(&self) -> Option<&Member> {
        self.members.get(&self.leader?)
    }

    pub(super) fn add_event(&mut self, event: Event) {
        if self.events.len() == KEPT_EVENTS {
            self.events.pop_front();
        }
        self.events.push_back(event);
        self.next_event += 1;
    }

    /// The number of the oldest event that is kept, or of the next event if none is kept.
    pub(super) fn first_event(&self) -> u64 {
        self.next_event - self.events.len() as u64
    }

    /// Drops all events. Each reader then gets [`Event::Lagged`], an event for each member, and one for the leader.
    pub(super) fn lose_events(&mut self) {
        self.events.clear();
        // Without this gap in the numbers, a reader that has read all events would not notice the loss.
        self.next_event += 1;
    }
}

#[derive(Debug)]
pub(super) struct Shared {
    /// The id of the process that runs the agent. After fork(2), the child process has another id, and no agent.
    process: u32,
    /// Wakes the loop.
    waker: EventFd,
    state: Mutex<State>,
}

impl Shared {
    /// The state of an agent that has not started.
    ///
    /// # Errors
    /// No file descriptor is left.
    pub(super) fn new() -> Result<Self, Errno> {
        let flags = EfdFlags::EFD_NONBLOCK | EfdFlags::EFD_CLOEXEC;
        Ok(Self {
            process: process::id(),
            waker: EventFd::from_value_and_flags(0, flags)?,
            state: Mutex::new(State {
                started: None,
                ending: None,
                ended: None,
                has_left: false,
                tags: String::new(),
                holds: Holds::new(true),
                lacks_claim_store: false,
                tag_changes: Vec::new(),
                jobs: Numbered::new(),
                locks: Numbered::new(),
                questions: Numbered::new(),
                calls: Numbered::new(),
                handlers: Default::default(),
                reactions: Vec::new(),
                lease: ClientLease {
                    is_wanted: false,
                    is_known: false,
                    held: Certainty::NONE,
                    beginnings: 0,
                },
                members: BTreeMap::new(),
                leader: None,
                events: VecDeque::new(),
                next_event: 0,
                wakers: Numbered::new(),
            }),
        })
    }

    /// The state; `None` in a forked child, where the mutex may stay locked for ever.
    pub(super) fn state(&self) -> Option<MutexGuard<'_, State>> {
        (self.process == process::id()).then(|| self.lock())
    }

    /// The state, for the loop, which never runs in a forked child. If a thread panics while it has locked the state,
    /// the state is still consistent. So a poisoned mutex does no harm.
    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// See [`State::time_left`]. Zero in a forked child.
    pub(super) fn time_left(&self, holding: Holding) -> Duration {
        self.state().map_or(Duration::ZERO, |state| state.time_left(holding))
    }

    /// Ends the agent. [`Ending::Leave`] replaces an [`Ending::Terminate`] that the loop has not seen yet.
    pub(super) fn end(&self, ending: Ending) {
        let Some(mut state) = self.state() else { return };
        state.ending = state.ending.max(Some(ending));
        drop(state);
        self.wake_loop();
    }

    pub(super) fn wake_loop(&self) {
        // This fails only if the counter is full, and then the loop wakes anyway.
        let _ = self.waker.write(1);
    }

    pub(super) fn waker(&self) -> BorrowedFd<'_> {
        self.waker.as_fd()
    }

    pub(super) fn clear_waker(&self) {
        let _ = self.waker.read();
    }

    /// Unlocks the state, and wakes all threads and futures that wait for a change.
    pub(super) fn announce(&self, mut state: MutexGuard<'_, State>) {
        let wakers = state.wakers.take_all();
        drop(state);
        wakers.for_each(Waker::wake);
    }

    /// Waits until `find` returns a value, and returns this value. `None` in a forked child.
    pub(super) async fn until<T>(
        self: &Arc<Self>,
        mut find: impl FnMut(&mut State) -> Option<T>,
    ) -> Option<T> {
        let mut waiting = Waiting::default();
        poll_fn(|context| waiting.poll(self, context, &mut find)).await
    }

    /// Like [`until`](Self::until), but blocks the thread. Also `None` after the deadline.
    pub(super) fn wait<T>(
        self: &Arc<Self>,
        deadline: Option<Instant>,
        find: impl FnMut(&mut State) -> Option<T>,
    ) -> Option<T> {
        block_until(deadline, self.until(find)).flatten()
    }
}
