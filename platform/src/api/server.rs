//! The API in the agent's loop: its sockets, and when its clients get a turn.

use log::Level;
use midge::{Duration, Instant};

use super::socket::{self, ApiListener, NoApi};
use super::{About, Api, Counters, VotingStatus};
use crate::http::{Buffers, SLOTS, Server, Topic};
use crate::runtime::{API, Bootstrap, CAPACITY, Driver, Services, StartError};
use crate::sys::arena::allocations;
use crate::sys::bind::BindError;
use crate::sys::logger::{dropped, say};
use crate::sys::os;
use crate::sys::poll::{Event, Poll};
use crate::sys::socket::SocketPath;

/// The shortest time between two lines in the log about refused clients.
const REFUSALS_INTERVAL: Duration = Duration::from_secs(60);

const SOCKET_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// An agent that ends goes on answering for this long at most, for example the request that told it to leave.
const LAST_ANSWERS: Duration = Duration::from_millis(200);

/// Descriptors for the agent's own files, programs and lookups of names. Clients must not keep the node from voting.
const OWN_DESCRIPTORS: usize = 448;

pub(crate) const DESCRIPTORS: usize = SLOTS + OWN_DESCRIPTORS;

pub(crate) struct ApiServer<'m> {
    server: Server<'m, ApiListener>,
    pub(crate) path: SocketPath,
    pub(crate) counters: Counters,
    about: About,
    has_work: bool,
    /// The number of the last event that the clients were woken for.
    last_event: u64,
    /// How many allocations the start has made.
    allocated: Option<u32>,
    /// The number of refused clients in the last log line about them, and when the next such line may follow.
    refusals_logged: (u64, Instant),
    /// When to check next whether the file of the socket is still there.
    socket_check_at: Instant,
    /// The log has said that the socket is missing.
    has_lost_socket: bool,
}

impl<'m> ApiServer<'m> {
    /// Listens on the sockets of the settings.
    ///
    /// # Errors
    /// One of them cannot be used.
    #[inline(never)]
    pub(crate) fn new(driver: &Driver<'_>, buffers: &'m mut Buffers) -> Result<Self, NoApi> {
        let (listeners, path) = socket::listen(&driver.settings.api)?;
        let limit = os::descriptor_limit();
        let clients = limit - OWN_DESCRIPTORS.min(limit / 2);
        if limit < DESCRIPTORS && listeners.iter().any(Option::is_some) {
            say(
                Level::Warn,
                format_args!(
                    "open_files={limit} note=\"this is enough for only {clients} connections; raise `ulimit -n` to {DESCRIPTORS}\""
                ),
            );
        }
        let mut server = Server::new(listeners, buffers, &driver.poll, API)
            .map_err(|error| StartError::System("start the loop", error))?;
        server.limit_descriptors(clients);
        let (version, bound) = (env!("CARGO_PKG_VERSION"), driver.udp.bound);
        Ok(Self {
            server,
            path,
            counters: Counters::default(),
            about: About { version, started: os::now(), bound },
            has_work: true,
            last_event: 0,
            allocated: None,
            refusals_logged: (0, Instant::ZERO),
            socket_check_at: Instant::ZERO,
            has_lost_socket: false,
        })
    }

    pub(crate) fn handle_event(&mut self, event: &Event) {
        self.server.handle_event(event);
        self.has_work = true;
    }

    /// Wakes the answers that the news of the services may concern. Call this after [`Services::report`].
    pub(crate) fn wake(&mut self, driver: &Driver<'_>, services: &mut Services<'_>) {
        self.counters.syncs.update(os::now(), driver.node.poll_persist().is_none());
        let (news, last_event) = (core::mem::take(&mut services.news), services.events.last());
        let has_events = core::mem::replace(&mut self.last_event, last_event) != last_event;
        if news.restart {
            self.server.wake();
        }
        if news.general {
            self.server.wake_topic(Topic::Changes);
        }
        if news.general || has_events {
            self.server.wake_topic(Topic::Feed);
        }
        while news.locks
            && let Some(slot) = services.locks.poll_waiter()
        {
            self.server.wake_slot(slot);
        }
        self.has_work |= has_events || news != Default::default();
    }

    /// When [`run`](Self::run) is due.
    pub(crate) fn poll_timeout(&self) -> Instant {
        if self.has_work {
            Instant::ZERO
        } else {
            self.server.poll_timeout().unwrap_or(Instant::FAR_FUTURE)
        }
    }

    /// Whether clients still get answers from a node that has left or stopped.
    pub(crate) fn is_needed(&self, driver: &Driver<'_>) -> bool {
        self.has_work && driver.stopped_at.is_some_and(|at| os::now() < at + LAST_ANSWERS)
    }

    /// Gives the clients a turn. Call this in each round.
    pub(crate) fn run(&mut self, driver: &mut Driver<'_>, services: &mut Services<'_>) {
        let now = os::now();
        self.counters.event_loop.add_round(driver.last_round);
        self.allocated.get_or_insert_with(allocations);
        self.restore_socket(now, &driver.poll);
        if now < self.poll_timeout() {
            return;
        }
        let mut has_work = false;
        self.with_api(driver, services, &mut |api, server, poll| {
            has_work = server.run(now, poll, api)
        });
        self.has_work = has_work;
        self.log_refusals(now);
    }

    /// Takes the place of [`run`](Self::run) in a program without clients, which then contains no endpoints.
    pub(crate) fn skip(&mut self, _: &mut Driver<'_>, _: &mut Services<'_>) {
        self.has_work = false;
    }

    /// Calls `work` with the API as it is now.
    pub(crate) fn with_api(
        &mut self,
        driver: &mut Driver<'_>,
        services: &mut Services<'_>,
        work: &mut dyn FnMut(&mut Api<'_, CAPACITY>, &mut Server<'m, ApiListener>, &Poll),
    ) {
        let now = os::now();
        let counters = &mut self.counters;
        counters.http = self.server.stats();
        counters.send_dropped = driver.udp.send_dropped;
        counters.receive_dropped = driver.udp.receive_dropped();
        counters.log_dropped = dropped();
        let peers_errors = driver.state.as_ref().map_or(0, |state| state.errors);
        counters.state_errors = peers_errors.wrapping_add(driver.voting.state_errors());
        counters.event_loop.allocations =
            self.allocated.map_or(0, |it| allocations().wrapping_sub(it));
        let voting = voting_status(now, driver, services);
        let awaits = voting.awaits_disk
            || voting.awaits_clock
            || voting.awaits_council
            || voting.awaits_replacement;
        let mut api = Api {
            node: driver.node,
            seeds: services.discovery.seeds,
            locks: services.locks,
            messages: services.messages,
            keys: &mut services.keys,
            about: &self.about,
            events: services.events,
            true_time: &mut driver.clock.time,
            counters,
            holds: &mut services.holds,
            voting: &voting,
            ready: services.has_joined && !awaits,
            now,
        };
        work(&mut api, &mut self.server, &driver.poll);
    }

    /// Makes the socket again if somebody has removed its file. Otherwise this node could lead, although no program
    /// can ask it.
    fn restore_socket(&mut self, now: Instant, poll: &Poll) {
        let Some(ApiListener::Unix(socket)) = self.server.local_listener() else { return };
        if now < self.socket_check_at {
            return;
        }
        self.socket_check_at = now + SOCKET_CHECK_INTERVAL;
        let restored = match socket::renew(socket, self.path) {
            Ok(None) => return,
            Ok(Some(new)) => self
                .server
                .set_local_listener(ApiListener::Unix(new), poll)
                .map_err(BindError::Socket),
            Err(error) => Err(error),
        };
        match restored {
            Ok(()) => {
                say(Level::Warn, format_args!("api=restored note=\"its socket was removed\""))
            }
            Err(_) if self.has_lost_socket => {}
            Err(error) => say(
                Level::Warn,
                format_args!(
                    "api=missing note=\"its socket was removed, so midge lead runs no job here; the agent keeps trying: {error}\""
                ),
            ),
        }
        self.has_lost_socket = restored.is_err();
    }

    fn log_refusals(&mut self, now: Instant) {
        let stats = self.server.stats();
        let (busy, errors) = (stats.busy, stats.accept_errors);
        let (logged, next) = self.refusals_logged;
        if busy + errors > logged && now >= next {
            say(
                Level::Warn,
                format_args!(
                    "event=api_refused busy={busy} accept_errors={errors} note=\"too many clients at once\""
                ),
            );
            self.refusals_logged = (busy + errors, now + REFUSALS_INTERVAL);
        }
    }
}

fn voting_status(now: Instant, driver: &Driver<'_>, services: &Services<'_>) -> VotingStatus {
    let Driver { node, voting, .. } = driver;
    let Services { readiness, founding, .. } = services;
    let council = &driver.settings.council;
    let has_claim_store = council.bootstrap == Bootstrap::FoundingClaim;
    VotingStatus {
        disk: voting.trouble(),
        awaits_disk: readiness.awaits_disk(now, node, voting),
        awaits_clock: readiness.awaits_clock(node),
        awaits_council: readiness.awaits_council(now, node, has_claim_store),
        awaits_replacement: readiness.awaits_replacement(now, node, voting.former_id),
        new_id: voting.new_id,
        is_running: driver.stopped_at.is_none(),
        not_founding: founding.error,
        awaits_founders: founding.awaits_founders(node),
        claim_fails: services.claim.fails,
        constants: council.constants,
        council_since: readiness.council_since(),
    }
}
