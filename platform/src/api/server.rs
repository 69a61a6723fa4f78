//! The API server of the agent.

use log::Level;
use midge::{Address, Duration, Instant};

use crate::api::events::Events;
use crate::api::socket::{self, ApiListener};
use crate::api::{About, Api, Counters};
use crate::http::{BindError, Buffers, LISTENERS, Server, Topic};
use crate::runtime::{API, CAPACITY, StartError, descriptors, fill_random, log_lines};
use crate::services::tags::Holds;
use crate::sys::logger::say;
use crate::sys::os;
use crate::sys::poll::{Event, Poll};
use crate::sys::socket::SocketPath;

/// The shortest time between two lines in the log about refused clients.
const REFUSALS_INTERVAL: Duration = Duration::from_secs(60);

const SOCKET_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Serves the clients of the API, and returns whether there is more to do at once.
pub(crate) type Serve =
    fn(&mut Server<'_, ApiListener>, Instant, &Poll, &mut Api<'_, CAPACITY>) -> bool;

/// The only function of the type [`Serve`]. The agent calls it through a pointer: `ApiSettings::serve` says why.
pub(crate) fn serve_clients(
    server: &mut Server<'_, ApiListener>,
    now: Instant,
    poll: &Poll,
    api: &mut Api<'_, CAPACITY>,
) -> bool {
    server.run(now, poll, api)
}

pub(crate) struct ApiServer<'m> {
    pub(crate) server: Server<'m, ApiListener>,
    pub(crate) has_work: bool,
    pub(crate) about: About,
    pub(crate) events: &'m mut Events,
    pub(crate) counters: Counters,
    pub(crate) holds: Holds,
    /// Whether the node has joined a cluster, started one, or learned of a leader since the agent started.
    pub(crate) is_ready: bool,
    /// The number of refused clients in the last log line about them, and when the next such line may follow.
    refusals_logged: (u64, Instant),
    socket_path: SocketPath,
    /// When to check next whether the file of the socket is still there.
    socket_check_at: Instant,
    /// The log has said that the socket is missing.
    has_lost_socket: bool,
}

impl<'m> ApiServer<'m> {
    #[inline(never)]
    pub(crate) fn new(
        (listeners, socket_path): ([Option<ApiListener>; LISTENERS], SocketPath),
        (buffers, events): (&'m mut Buffers, &'m mut Events),
        poll: &Poll,
        bound: Address,
        holds: Holds,
    ) -> Result<Self, StartError> {
        let mut server = Server::new(listeners, buffers, poll, API)
            .map_err(|error| StartError::System("watch the API socket", error))?;
        server.limit_descriptors(descriptors::for_clients());
        let mut life = [0; 4];
        fill_random(&mut life)?;
        events.begin(u32::from_le_bytes(life));
        Ok(Self {
            server,
            has_work: true,
            about: About { version: env!("CARGO_PKG_VERSION"), started: os::now(), bound },
            events,
            counters: Counters::default(),
            holds,
            is_ready: false,
            refusals_logged: (0, Instant::ZERO),
            socket_path,
            socket_check_at: Instant::ZERO,
            has_lost_socket: false,
        })
    }

    pub(crate) fn handle_event(&mut self, event: &Event) {
        self.server.handle_event(event);
        self.has_work = true;
    }

    /// Makes the server continue the answers that a change of the node may concern.
    pub(crate) fn wake(&mut self) {
        self.wake_topic(Topic::Changes);
        self.wake_topic(Topic::Feed);
    }

    pub(crate) fn wake_topic(&mut self, topic: Topic) {
        self.server.wake_topic(topic);
        self.has_work = true;
    }

    pub(crate) fn wake_slot(&mut self, slot: u16) {
        self.server.wake_slot(slot);
        self.has_work = true;
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.has_work || self.server.poll_timeout().is_some_and(|due| due <= now)
    }

    /// Makes the socket again if somebody has removed its file. Otherwise this node could lead, although no program
    /// can ask it.
    pub(crate) fn restore_socket(&mut self, now: Instant, poll: &Poll) {
        let Some(ApiListener::Unix(socket)) = self.server.local_listener() else { return };
        if now < self.socket_check_at {
            return;
        }
        self.socket_check_at = now + SOCKET_CHECK_INTERVAL;
        let restored = match socket::renew(socket, self.socket_path) {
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

    pub(crate) fn log_refusals(&mut self, now: Instant) {
        let stats = self.server.stats();
        let refusals = stats.busy + stats.accept_errors;
        let (logged, next) = self.refusals_logged;
        if refusals > logged && now >= next {
            log_lines::refusals(&stats);
            self.refusals_logged = (refusals, now + REFUSALS_INTERVAL);
        }
    }
}
