//! What the agent's loop does for the program that embeds the agent. In the shared [`State`], the loop reads what the
//! program wants, and stores the state of the node.

use std::os::fd::BorrowedFd;
use std::sync::Arc;

use midge::council::Role;
use midge::{Address, Duration, Instant, Validity};

use super::error::LockError;
use super::loop_messages::{Listening, follow_calls, send_reactions};
use super::member::{Event, Member};
use super::shared::{Certainty, Ending, LockState, Shared, State};
use super::thread::start_helper;
use crate::agent::{CAPACITY, Embedder};
use crate::api::events::{EventRecord, Events, Kind};
use crate::api::{Api, Progress};
use crate::helper;
use crate::http::StatusCode;
use crate::locks::{ConnectionId, Wanted};
use crate::monotonic::now_and_slept;

/// How often the loop checks a lock that the program holds. The lease of a lock lasts 5 s.
const LOCK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct LoopSide {
    shared: Arc<Shared>,
    /// Whether the node leaves the cluster at [`Ending::Terminate`]. Otherwise it only stops.
    leaves_on_sigterm: bool,
    is_ending: bool,
    listening: Listening,
    /// The node's address at the last call of `follow_events`. The agent may change the address.
    own: Address,
    /// The number of the next event that the loop reads from the API. In [`State`], the events have other numbers.
    next: u64,
    /// The node's number of lost events (`Stats::events_lost`) at the last call of `follow_events`.
    lost: u32,
    /// When `serve` has to run again at the latest.
    due: Instant,
}

impl LoopSide {
    pub(super) fn new(shared: Arc<Shared>, leaves_on_sigterm: bool) -> Self {
        Self {
            shared,
            leaves_on_sigterm,
            is_ending: false,
            listening: Listening::default(),
            own: Address::NONE,
            next: 1,
            lost: 0,
            due: Instant::ZERO,
        }
    }

    /// Ends the node if the program wants that. Once the end has begun, the program can no longer change how the node
    /// ends.
    fn end(&mut self, api: &mut Api<'_, CAPACITY>, state: &State) {
        let Some(ending) = state.ending.filter(|_| !self.is_ending) else { return };
        self.is_ending = true;
        api.locks.stop_waiting(api.now);
        if ending == Ending::Leave || self.leaves_on_sigterm {
            api.node.leave(api.now);
        } else {
            api.node.stop(api.now);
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
    fn change_tags(api: &mut Api<'_, CAPACITY>, state: &mut State) -> bool {
        for change in std::mem::take(&mut state.tag_changes) {
            // This fails only if the node is leaving, or if a client of the API has just taken the room for this tag.
            let _ = api.change_tag(&change.tag, change.is_removed);
        }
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

    /// Grants or renews the program's client lease, if the program wants one and this node leads. Returns whether the
    /// threads that wait for a change of the leadership have to wake.
    fn renew_claim(&mut self, api: &mut Api<'_, CAPACITY>, state: &mut State) -> bool {
        if !state.claim.is_wanted {
            return false;
        }
        let before = state.claim.held;
        let was_known = std::mem::replace(&mut state.claim.is_known, true);
        let leadership = api.leadership();
        if !matches!(leadership.valid, Validity::Yes(_)) || api.node.is_shutting_down() {
            // A late acknowledgement can make the lease of a leader valid again. No event reports this, so the loop
            // soon checks the lease again.
            if api.node.council().role() == Role::Leader {
                let lease = api.node.council().record().state.constants.lease();
                self.due = self.due.min(api.now + lease.scale(1, 4));
            }
            state.claim.held = Certainty::NONE;
            return !was_known || before != Certainty::NONE;
        }
        let lease_ms = api.node.council().record().state.constants.lease_ms;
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
                begins = state.claim.hold(Certainty { token, until, slept_ns });
                break;
            }
        }
        self.due = self.due.min(now + pause);
        let held = &mut state.claim.held;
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
        let mut has_changed = false;
        state.locks.retain(|lock| {
            let next = self.follow_lock(api, lock);
            if let Some(next) = next {
                *lock = next;
                has_changed = true;
            }
            !matches!(lock, LockState::Released(_))
        });
        has_changed
    }

    /// Takes the next step for a lock. Returns its new state, or `None` if the state stays the same.
    fn follow_lock(
        &mut self,
        api: &mut Api<'_, CAPACITY>,
        lock: &mut LockState,
    ) -> Option<LockState> {
        match lock {
            LockState::Wanted { .. } if api.node.is_shutting_down() => {
                Some(LockState::Refused(LockError::Ended))
            }
            LockState::Wanted { name, slots, wait } => {
                let wanted = Wanted { name, slots: *slots, request: "", wait: *wait, ttl: None };
                match api.ask_for_lock(&wanted) {
                    Ok(connection) => {
                        // `serve` is due again at once, to find out how long this request may wait.
                        self.due = self.due.min(api.now);
                        Some(LockState::Asked(connection))
                    }
                    Err((status, why)) => Some(LockState::Refused(refusal(status, why.into()))),
                }
            }
            LockState::Asked(connection) => {
                let connection = *connection;
                let error = match api.lock_progress(connection) {
                    Progress::Held => {
                        return Some(match self.watch_lock(api, connection) {
                            Some(held) => LockState::Held(connection, held),
                            None => {
                                api.locks.abandon(api.now, connection);
                                LockState::Lost
                            }
                        });
                    }
                    Progress::Waits(until) => {
                        self.due = self.due.min(until);
                        return None;
                    }
                    progress => {
                        let mut error = LockError::Ended;
                        api.explain_progress(progress, &mut |status, why| {
                            error = refusal(status, why.to_string());
                        });
                        error
                    }
                };
                api.locks.abandon(api.now, connection);
                Some(LockState::Refused(error))
            }
            LockState::Held(connection, held) => {
                let Some(renewed) = self.watch_lock(api, *connection) else {
                    api.locks.abandon(api.now, *connection);
                    return Some(LockState::Lost);
                };
                // The program still holds the lock, so no waiting thread has to wake.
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
    fn watch_lock(
        &mut self,
        api: &mut Api<'_, CAPACITY>,
        connection: ConnectionId,
    ) -> Option<Certainty> {
        let (now, slept_ns) = now_and_slept();
        api.read_clocks();
        let left = api.locks.time_left(&api.clocks(), connection)?;
        let token = api.locks.client(connection)?.token;
        self.due = self.due.min(now + left.min(LOCK_INTERVAL));
        Some(Certainty { token, until: now + left, slept_ns })
    }
}

impl Embedder for LoopSide {
    fn waker(&self) -> BorrowedFd<'_> {
        self.shared.waker()
    }

    fn start_helper(&self) -> helper::Start {
        start_helper
    }

    fn poll_timeout(&self) -> Instant {
        self.due
    }

    fn serve(&mut self, api: &mut Api<'_, CAPACITY>) {
        // The loop clears the waker before it reads the state. So a later request of the program wakes the loop again.
        self.shared.clear_waker();
        api.read_clocks();
        self.due = Instant::FAR_FUTURE;
        let shared = Arc::clone(&self.shared);
        let mut state = shared.lock();
        let mut has_changed = self.follow_events(api, &mut state);
        has_changed |= Self::change_tags(api, &mut state);
        has_changed |= self.renew_claim(api, &mut state);
        has_changed |= self.follow_locks(api, &mut state);
        has_changed |= follow_calls(api, &mut state);
        self.due = self.due.min(send_reactions(api, &mut state));
        self.end(api, &state);
        has_changed |= self.listening.give_messages(api, &mut state);
        has_changed |= state.started.replace(Ok(())).is_none();
        if has_changed {
            shared.announce(state);
        }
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

fn refusal(status: StatusCode, text: String) -> LockError {
    match status {
        StatusCode::Held => LockError::Held(text),
        StatusCode::Full | StatusCode::Busy => LockError::Full(text),
        StatusCode::BadRequest | StatusCode::Conflict => LockError::Invalid(text),
        StatusCode::NotReady => LockError::Ended,
        _ => LockError::NoLeader(text),
    }
}
