//! Who holds a lock, anywhere in the cluster, and how to take it from them.
//!
//! A door repeats its call whenever its waiter has news or its time is over. When its client goes away, it just stops.

use midge::council::Now;
use midge::lock::{self, AcquireError, Interest, LockId, Watch};
use midge::{Duration, Instant, Node};

use super::{LEADER_TIMEOUT, Locks};
use crate::services::refusal::{Cause, Refusal, check_leader, check_running};

/// The core forgets a watch after a lease without a call.
const INTERVAL: Duration = lock::LEASE.scale(1, 2);

/// The core has no event for the refusal of a question, so an unlock looks at this interval.
const REFUSAL_INTERVAL: Duration = Duration::from_millis(20);

/// Once it knows the holders, an unlock outlasts an election, and the wait of the new leader.
const UNLOCK_TIMEOUT: Duration = lock::LEASE.scale(3, 1);

pub(crate) enum Step<T> {
    /// Call again at this instant, or after news.
    Waits(Instant),
    Done(T),
}

/// A client's question who holds a lock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    /// While the lock has this version, the answer comes only after `wait`.
    pub(crate) after: Option<u64>,
    pub(crate) wait: Duration,
    /// When the client asked.
    pub(crate) since: Instant,
}

/// How far the taking of a lock from its holders has come.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Unlocking {
    /// The client has asked at this instant. The holders are not known yet.
    Asks(Instant),
    /// The lock had `count` holders, with tokens up to `newest`.
    Revokes { count: u16, newest: u64 },
}

/// A waiter that waits for news of the watch `id`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Watcher {
    waiter: u16,
    id: LockId,
    /// This version is no news. So a further client does not wake all others.
    known: Option<u64>,
}

impl Locks {
    /// The holders of a lock, as the leader knew them after the client had asked.
    pub(crate) fn holders<const N: usize>(
        &mut self,
        node: &Node<N>,
        now: &Now,
        name: &str,
        reading: &Reading,
        waiter: Option<u16>,
    ) -> Result<Step<&Watch>, Refusal> {
        check_running(node)?;
        let Reading { after, wait, since } = *reading;
        let interest = Interest { since, stays: wait > Duration::ZERO, revoke: 0 };
        let is_late = now.mono >= since + wait;
        let known = after.filter(|_| !is_late);
        let watch = self.watch(now.mono, name, interest, waiter, known)?;
        let is_fresh = watch.as_of >= Some(since);
        if is_fresh && Some(watch.version()) != after {
            return Ok(Step::Done(watch));
        }
        if !is_late {
            return wait_for_leader(now.mono, watch, since + wait);
        }
        check_leader(node, now)?;
        if is_fresh {
            return Ok(Step::Done(watch));
        }
        wait_for_leader(now.mono, watch, since + wait.max(LEADER_TIMEOUT))
    }

    /// Takes a lock from its present holders. Ends with their number when none of them has it any more.
    pub(crate) fn unlock<const N: usize>(
        &mut self,
        node: &Node<N>,
        now: &Now,
        name: &str,
        unlocking: &mut Unlocking,
        waiter: Option<u16>,
    ) -> Result<Step<u16>, Refusal> {
        check_running(node)?;
        let (count, newest) = match *unlocking {
            Unlocking::Revokes { count, newest } => (count, newest),
            Unlocking::Asks(since) => {
                check_leader(node, now)?;
                let interest = Interest { since, stays: false, revoke: 0 };
                let watch = self.watch(now.mono, name, interest, waiter, None)?;
                // A new leader may know the holders only after its wait, when it has given the lock to the next one. The
                // client does not mean that one, so it hears of the wait.
                match watch.refusal {
                    _ if watch.as_of >= Some(since) => (watch.held, watch.newest),
                    Some(refusal) => return Err(refusal.into()),
                    None if now.mono >= since + LEADER_TIMEOUT => {
                        return Err(Refusal::SILENT_LEADER);
                    }
                    None => return Ok(Step::Waits(now.mono + REFUSAL_INTERVAL)),
                }
            }
        };
        if count == 0 {
            return Err(Refusal::new(Cause::NotFound, "nobody holds the lock"));
        }
        *unlocking = Unlocking::Revokes { count, newest };
        let interest = Interest { since: Instant::ZERO, stays: true, revoke: newest };
        let watch = self.watch(now.mono, name, interest, waiter, None)?;
        if watch.as_of.is_some() && watch.holders().all(|holder| holder.token > newest) {
            return Ok(Step::Done(count));
        }
        wait_for_leader(now.mono, watch, watch.as_of.unwrap_or(watch.began) + UNLOCK_TIMEOUT)
    }

    fn watch(
        &mut self,
        now: Instant,
        name: &str,
        interest: Interest,
        waiter: Option<u16>,
        known: Option<u64>,
    ) -> Result<&Watch, Refusal> {
        let watch = self.core.watch(now, name, interest).map_err(|error| match error {
            AcquireError::Full => Refusal::new(
                Cause::Full,
                "the clients of this agent are at their limit of 640 watched locks",
            ),
            error => error.into(),
        })?;
        if let Some(waiter) = waiter {
            self.watchers.retain(|it| it.waiter != waiter);
            // There is room for each waiter.
            let _ = self.watchers.push(Watcher { waiter, id: watch.id, known });
        }
        Ok(watch)
    }

    pub(super) fn wake_watchers(&mut self, id: LockId, version: u64) {
        self.has_changed = true;
        for at in (0..self.watchers.len()).rev() {
            let Watcher { waiter, id: watched, known } = self.watchers[at];
            if watched == id && known != Some(version) {
                self.watchers.swap_remove(at);
                self.wake(Some(waiter));
            }
        }
    }
}

fn wait_for_leader<T>(now: Instant, watch: &Watch, until: Instant) -> Result<Step<T>, Refusal> {
    if now < until && watch.refusal != Some(lock::Refusal::Full) {
        return Ok(Step::Waits(until.min(now + INTERVAL)));
    }
    Err(watch.refusal.map_or(Refusal::SILENT_LEADER, Refusal::from))
}
