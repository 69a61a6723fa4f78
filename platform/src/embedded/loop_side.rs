//! What the agent's loop does for the program that embeds the agent. In the shared [`State`], the loop reads what the
//! program wants, and stores the state of the node.

use std::sync::Arc;

use log::Level;
use midge::council::{JOB_TAG, JOB_TAG_DELAY, Role};
use midge::{Address, Duration, Instant, Validity};

use super::claim_store::{ClaimStore, Function};
use super::error::LockError;
use super::holders::follow_questions;
use super::loop_messages::{Listening, follow_calls, send_reactions};
use super::member::{Event, Member};
use super::shared::{Certainty, Ending, LockState, Shared, State};
use crate::api::Api;
use crate::api::server::ApiServer;
use crate::clock::monotonic::now_and_slept;
use crate::runtime::{CAPACITY, Door, Driver, PROGRAM, Services, StartError};
use crate::services::events::{EventRecord, Events, Kind};
use crate::services::locks::{Locks, Progress, Ticket, Wanted};
use crate::services::messages::Messages;
use crate::services::refusal::{self, Cause};
use crate::services::tags::Refusal;
use crate::sys::logger::say;
use crate::sys::{os, poll};

/// How often the loop checks a lock that the program holds. The lease of a lock lasts 5 s.
const LOCK_INTERVAL: Duration = Duration::from_secs(1);
const SHORTEST_LOCK_INTERVAL: Duration = Duration::from_millis(10);

/// Whether the program holds [`JOB_TAG`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum JobTag {
    Unwanted,
    Held,
    /// The log has the reason. The loop tries again whenever it serves, because the other tags may have changed.
    Refused(Refusal),
}

pub(super) struct LoopSide {
    shared: Arc<Shared>,
    listening: Listening,
    job_tag: JobTag,
    claim_store: Option<ClaimStore>,
    /// The node's address at the last call of `follow_events`. The agent may change the address.
    own: Address,
    /// The number of the next event that the loop reads from the API. In [`State`], the events have other numbers.
    next: u64,
    /// The node's number of lost events (`Stats::events_lost`) at the last call of `follow_events`.
    lost: u32,
    /// When the loop has to check the locks that the program holds.
    locks_due: Instant,
    /// [`Locks::setbacks`] at that check.
    setbacks: u64,
    /// When `serve` has to run again at the latest.
    due: Instant,
}

impl LoopSide {
    pub(super) fn new(shared: Arc<Shared>, claim_store: Option<Function>) -> Self {
        Self {
            shared,
            listening: Listening::default(),
            job_tag: JobTag::Unwanted,
            claim_store: claim_store.map(ClaimStore::new),
            own: Address::NONE,
            next: 1,
            lost: 0,
            locks_due: Instant::ZERO,
            setbacks: 0,
            due: Instant::ZERO,
        }
    }

    /// Copies new events of the agent to the state. Returns whether there were any.
    pub(super) fn follow_events<const N: usize>(
        &mut self,
        api: &Api<'_, N>,
        state: &mut State,
    ) -> bool {
        let (own, lost) = (api.node.status().own.address, api.node.stats().events_lost);
        if self.next < api.events.first() || self.own != own || self.lost != lost {
            // Events are missing. Or the node has started again at a new address, and has forgotten its members without
            // an event for each. So the loop copies the whole list of members.
            (self.own, self.lost) = (own, lost);
            self.next = api.events.last() + 1;
            state.members.clear();
            for (_, member) in api.node.members(0) {
                state.members.insert(member.address, member.into());
            }
            state.leader = api.leadership().leader;
            state.lose_events();
            return true;
        }
        let has_new = self.next <= api.events.last();
        while let Some(record) = api.events.get(self.next) {
            self.next += 1;
            add_event(api.events, record, state);
        }
        has_new
    }

    /// Changes the tags of this node as the program wants. Clients of the API may have changed tags, too. The agent has
    /// no event for new tags of its own node, so this function adds an event for the program. Returns whether it has
    /// added one.
    fn change_tags(&mut self, api: &mut Api<'_, CAPACITY>, state: &mut State) -> bool {
        for change in std::mem::take(&mut state.tag_changes) {
            // This fails only if the node is leaving, or if a client of the API has just taken this tag or its room.
            let _ = api.holds.change(api.node, api.now, &change.tag, change.is_removed);
        }
        self.show_jobs(api, state);
        state.holds.clone_from(api.holds);
        let own = api.node.status().own;
        if state.tags != own.tags {
            state.tags = own.tags.into();
        }
        let is_news = state.members.get(&own.address).is_some_and(|row| row.tags != own.tags);
        if is_news {
            let member = Member::from(own);
            state.members.insert(own.address, member.clone());
            state.add_event(Event::Member(member));
        }
        is_news
    }

    /// Holds [`JOB_TAG`] while the program has a job that is old enough.
    fn show_jobs(&mut self, api: &mut Api<'_, CAPACITY>, state: &State) {
        let due = state.jobs.first().map_or(Instant::FAR_FUTURE, |start| *start + JOB_TAG_DELAY);
        if api.now < due {
            self.due = self.due.min(due);
            if std::mem::replace(&mut self.job_tag, JobTag::Unwanted) == JobTag::Held {
                api.holds.release(api.node, api.now, JOB_TAG);
            }
        } else if self.job_tag != JobTag::Held && !api.node.is_shutting_down() {
            let result = api.holds.hold(api.node, api.now, JOB_TAG);
            let next = result.map_or_else(JobTag::Refused, |()| JobTag::Held);
            if let (Err(why), true) = (result, next != self.job_tag) {
                let note = "the leadership does not move to the job of this node";
                say(Level::Warn, format_args!("note=\"{note}: tag '{JOB_TAG}': {why}\""));
            }
            self.job_tag = next;
        }
    }

    /// Grants or renews the program's client lease, if the program wants one and this node leads. Returns whether the
    /// threads that wait for a change of the leadership have to wake.
    fn renew_lease(&mut self, api: &mut Api<'_, CAPACITY>, state: &mut State) -> bool {
        if !state.lease.is_wanted {
            return false;
        }
        let before = state.lease.held;
        let was_known = std::mem::replace(&mut state.lease.is_known, true);
        let leadership = api.leadership();
        if !matches!(leadership.valid, Validity::Yes(_)) || api.node.is_shutting_down() {
            // A late acknowledgement can make the lease of a leader valid again. No event reports this, so the loop
            // soon checks the lease again.
            if api.node.kernel().role() == Role::Leader {
                let lease = api.node.kernel().constants().lease();
                self.due = self.due.min(api.now + lease.scale(1, 4));
            }
            state.lease.held = Certainty::NONE;
            return !was_known || before != Certainty::NONE;
        }
        let lease_ms = api.node.kernel().constants().lease_ms;
        let pause = Duration::from_millis((lease_ms / 4).into());
        let token = leadership.term.token();
        // The program counts the client lease from `now`, and the core from a later reading of the clock. So the lease
        // ends first for the program.
        let (now, slept_ns) = now_and_slept();
        api.read_clocks();
        let clocks = api.clocks();
        // The client lease has to end before the leader's own lease. A heartbeat extends the leader's lease every
        // `lease_ms / 4`, or more often. So 3/4 of that lease are usually left, minus the round trip to the voters. If
        // the round trip is long, only a shorter client lease fits.
        let mut begins = false;
        for for_ms in [lease_ms * 5 / 8, lease_ms / 2, lease_ms * 3 / 8] {
            if api.node.grant_client_lease(clocks.mono, clocks.window, for_ms).is_some() {
                let until = now + Duration::from_millis(for_ms.into());
                begins = state.lease.hold(Certainty { token, until, slept_ns });
                break;
            }
        }
        self.due = self.due.min(now + pause);
        let held = &mut state.lease.held;
        let mut ends = false;
        if held.left() > core::time::Duration::ZERO {
            // When the client lease ends, the loop has to wake the threads that wait for the loss of the leadership.
            self.due = self.due.min(held.until);
        } else {
            ends = std::mem::replace(held, Certainty::NONE) != Certainty::NONE;
        }
        !was_known || begins || ends
    }

    /// Requests and releases locks as the program wants. Checks whether the program still holds its locks.
    fn follow_locks(&mut self, api: &mut Api<'_, CAPACITY>, state: &mut State) -> bool {
        let has_setback =
            std::mem::replace(&mut self.setbacks, api.locks.setbacks) != self.setbacks;
        let checks_held = has_setback || api.now >= self.locks_due;
        if checks_held {
            self.locks_due = Instant::FAR_FUTURE;
        }
        let mut has_changed = false;
        state.locks.retain(|lock| {
            if matches!(lock, LockState::Held(..)) && !checks_held {
                return true;
            }
            let next = self.follow_lock(api, lock);
            if let Some(next) = next {
                *lock = next;
                has_changed = true;
            }
            !matches!(lock, LockState::Released(_))
        });
        self.due = self.due.min(self.locks_due);
        has_changed
    }

    /// Takes the next step for a lock. Returns its new state, or `None` if the state stays the same.
    fn follow_lock(
        &mut self,
        api: &mut Api<'_, CAPACITY>,
        lock: &mut LockState,
    ) -> Option<LockState> {
        match lock {
            LockState::Wanted { name, slots, note, at_least, wait } => {
                let wanted = Wanted {
                    name,
                    slots: *slots,
                    note,
                    at_least: *at_least,
                    resume: None,
                    request: "",
                    wait: *wait,
                    ttl: None,
                    waiter: None,
                };
                match api.locks.take(api.node, api.now, &wanted) {
                    Ok(connection) => {
                        // `serve` is due again at once, to find out how long this request may wait.
                        self.due = self.due.min(api.now);
                        Some(LockState::Asked(connection))
                    }
                    Err(why) => Some(LockState::Refused(refusal(api, &why))),
                }
            }
            LockState::Asked(ticket) => match api.locks.follow(api.node, &api.clocks(), *ticket) {
                Ok(Progress::Held(_)) => {
                    let held = self.watch_lock(api, *ticket);
                    Some(held.map_or(LockState::Lost, |held| LockState::Held(*ticket, held)))
                }
                Ok(Progress::Waits { until, .. }) => {
                    self.due = self.due.min(until);
                    None
                }
                Err(why) => Some(LockState::Refused(refusal(api, &why))),
            },
            LockState::Held(ticket, held) => {
                let Some(renewed) = self.watch_lock(api, *ticket) else {
                    return Some(LockState::Lost);
                };
                if renewed.until < held.until && renewed.left().is_zero() {
                    return Some(LockState::Held(*ticket, renewed));
                }
                // The program holds the lock as before, so no waiting thread has to wake.
                *held = renewed;
                None
            }
            LockState::Released(connection) => {
                if let Some(connection) = connection.take() {
                    api.locks.abandon(api.now, connection);
                }
                None
            }
            LockState::Refused(_) | LockState::Lost => None,
        }
    }

    /// For how long the program certainly holds the lock of this connection; `None` if the lock is lost.
    fn watch_lock(&mut self, api: &mut Api<'_, CAPACITY>, connection: Ticket) -> Option<Certainty> {
        let (now, slept_ns) = now_and_slept();
        api.read_clocks();
        let held = api.locks.held(&api.clocks(), connection).ok()?;
        let (token, left) = (held.token, held.left);
        // The program has to learn of a late renewal before the time that it knows is over.
        let pause = left.scale(1, 2).max(SHORTEST_LOCK_INTERVAL).min(left).min(LOCK_INTERVAL);
        self.locks_due = self.locks_due.min(now + pause);
        // A revoked lock counts as lost. It passes on when the program drops it, or when its lease ends.
        let until = if held.is_revoked { Instant::ZERO } else { now + left };
        Some(Certainty { token, until, slept_ns })
    }

    fn serve(&mut self, api: &mut Api<'_, CAPACITY>) {
        // The loop clears the waker before it reads the state. So a later request of the program wakes the loop again.
        self.shared.clear_waker();
        api.read_clocks();
        self.due = Instant::FAR_FUTURE;
        let shared = Arc::clone(&self.shared);
        let mut state = shared.lock();
        let mut has_changed = self.follow_events(api, &mut state);
        has_changed |= self.change_tags(api, &mut state);
        let lacks_store = api.node.lacks_claim_store();
        has_changed |= std::mem::replace(&mut state.lacks_claim_store, lacks_store) != lacks_store;
        has_changed |= self.renew_lease(api, &mut state);
        has_changed |= self.follow_locks(api, &mut state);
        has_changed |= follow_questions(api, &mut state, &mut self.due);
        has_changed |= follow_calls(api, &mut state);
        self.due = self.due.min(send_reactions(api, &mut state));
        has_changed |= self.listening.give_messages(api, &mut state);
        self.due = self.due.min(self.listening.poll_timeout());
        has_changed |= state.started.replace(Ok(())).is_none();
        if has_changed {
            shared.announce(state);
        }
    }
}

/// Gives the clients of the API a turn.
pub(super) type Serve = fn(&mut ApiServer<'_>, &mut Driver<'_>, &mut Services<'_>);

pub(super) struct Library<'s> {
    pub(super) services: Services<'s>,
    pub(super) api: ApiServer<'s>,
    pub(super) serve: Serve,
    pub(super) side: LoopSide,
}

impl Door for Library<'_> {
    fn parts(&mut self) -> Option<(&mut Locks, &mut Messages)> {
        Some((self.services.locks, self.services.messages))
    }

    fn poll_timeout(&self, _: &Driver<'_>) -> Instant {
        let next = self.services.poll_timeout().min(self.api.poll_timeout()).min(self.side.due);
        self.side.claim_store.as_ref().map_or(next, |store| store.poll_timeout().min(next))
    }

    fn handle_event(&mut self, event: &poll::Event) {
        match event.token() {
            PROGRAM => self.side.due = Instant::ZERO,
            _ => self.api.handle_event(event),
        }
    }

    fn run(&mut self, driver: &mut Driver<'_>) -> Result<(), StartError> {
        let Self { services, api, serve, side } = self;
        services.run(driver)?;
        let now = os::now();
        let is_due = side.due.min(api.poll_timeout()) <= now;
        serve(api, driver, services);
        if is_due {
            api.with_api(driver, services, &mut |api, _, _| side.serve(api));
            if let Some(ending) = side.shared.lock().ending
                && !driver.node.is_shutting_down()
            {
                driver.shut_down(Some(services.locks), ending == Ending::Leave);
                side.due = now;
            }
        }
        if let Some(store) = side.claim_store.as_mut().filter(|_| driver.stopped_at.is_none()) {
            if services.news.restart {
                store.forget_call();
            }
            match store.run(now, driver.node, &side.shared) {
                Some(Ok(entry)) => services.claim.handle(now, driver.node, Ok(&entry)),
                Some(Err(why)) => services.claim.handle(now, driver.node, Err(&why)),
                None => {}
            }
        }
        Ok(())
    }

    fn report(&mut self, driver: &mut Driver<'_>) {
        self.services.report(driver);
        self.api.wake(driver, &mut self.services);
    }

    fn is_needed(&mut self, driver: &mut Driver<'_>) -> bool {
        self.services.stop(driver);
        self.api.wake(driver, &mut self.services);
        self.api.is_needed(driver)
    }
}

/// Adds an event of the agent to the state.
fn add_event(events: &Events, record: &EventRecord, state: &mut State) {
    let address = record.member.address;
    let member = || Member::of_event(events, record);
    match record.kind {
        Kind::MemberJoined
        | Kind::MemberSuspected
        | Kind::MemberRecovered
        | Kind::MemberFailed
        | Kind::MemberLeft
        | Kind::MemberUpdated => {
            let member = member();
            state.members.insert(address, member.clone());
            state.add_event(Event::Member(member));
        }
        Kind::MemberForgotten => {
            state.members.remove(&address);
            state.add_event(Event::Forgotten(member()));
        }
        Kind::Leader => {
            state.leader = Some(address);
            state.members.entry(address).or_insert_with(member);
            let leader = state.leader().cloned();
            state.add_event(Event::Leader(leader));
        }
        Kind::LostLeader => {
            state.leader = None;
            state.add_event(Event::Leader(None));
        }
        kind => state.add_event(Event::Other { kind: kind.name(), text: record.to_string() }),
    }
}

pub(super) fn refusal(api: &Api<'_, CAPACITY>, why: &refusal::Refusal) -> LockError {
    let text = api.explain(why);
    match why.cause {
        Cause::Held => LockError::Held(text),
        Cause::Full | Cause::Busy => LockError::Full(text),
        Cause::Invalid | Cause::Conflict => LockError::Invalid(text),
        Cause::Leaving => LockError::Ended,
        _ => LockError::NoLeader(text),
    }
}
