//! What the agent and the library add to a node: discovery, founding, locks, messages, keys, tags and events.

use heapless::String;
use log::Level;
use midge::council::Now;
use midge::limits::TAGS_BYTES;
use midge::{Address, Instant};

use super::founding::Founding;
use super::readiness::Readiness;
use super::{Bootstrap, DISK, Driver, Job, StartError, fill_random};
use crate::discovery::{self, Discovery};
use crate::programs::claim_answers::{ClaimAnswers, log_kept_claim};
use crate::services::events::{EventRecord, Events, Kind};
use crate::services::keys::log_sealing;
use crate::services::keys::orders::KeyOrders;
use crate::services::locks::Locks;
use crate::services::messages::Messages;
use crate::services::tags::Holds;
use crate::sys::logger::say;
use crate::sys::os;
use crate::sys::socket::SocketPath;
use crate::sys::text::Quoted;

/// The large parts of the services. Pages that are never used take no memory.
#[repr(C)]
pub(crate) struct Tables {
    pub(crate) discovery: discovery::Memory,
    pub(crate) locks: Locks,
    pub(crate) messages: Messages,
    pub(crate) events: Events,
}

impl Tables {
    /// All bytes of this value have to be zero, because agents use zeroed pages instead.
    pub(crate) const fn empty() -> Self {
        Self {
            discovery: discovery::Memory::EMPTY,
            locks: Locks::EMPTY,
            messages: Messages::EMPTY,
            events: Events::EMPTY,
        }
    }
}

/// What has changed for the clients since their door has last looked. New events show in [`Events::last`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct News {
    /// The node, the keys, the messages or the list of locks.
    pub(crate) general: bool,
    /// The requests of [`Locks::poll_waiter`].
    pub(crate) locks: bool,
    /// The node has started anew, and knows no requests.
    pub(crate) restart: bool,
}

pub(crate) struct Services<'s> {
    pub(crate) discovery: Discovery<'s>,
    pub(crate) locks: &'s mut Locks,
    pub(crate) messages: &'s mut Messages,
    pub(crate) events: &'s mut Events,
    pub(crate) keys: KeyOrders,
    pub(crate) holds: Holds,
    pub(crate) claim: ClaimAnswers,
    pub(crate) founding: Founding<'s>,
    pub(crate) readiness: Readiness,
    /// Whether the node has joined a cluster, started one, or learned of a leader since the agent started.
    pub(crate) has_joined: bool,
    pub(crate) news: News,
    has_stopped: bool,
}

impl<'s> Services<'s> {
    /// Chooses an address, and starts the node there. `tables` has the seeds of the options, and is otherwise empty.
    ///
    /// # Errors
    /// The agent cannot start.
    #[inline(never)]
    pub(crate) fn start(
        driver: &mut Driver<'s>,
        tables: &'s mut Tables,
    ) -> Result<Self, StartError> {
        let Tables { discovery, locks, messages, events } = tables;
        let (settings, takes_signals) = (driver.settings, driver.takes_signals());
        let (mut discovery, voting) = (driver.discovery(discovery), driver.voting.voting_address());
        discovery.wait_for_sources(voting, &mut driver.poll, takes_signals);
        let address = discovery.first_address(voting, &mut driver.poll, takes_signals);
        start_node(driver, locks, address.map_err(StartError::Address)?, &settings.member.tags)?;
        locks.succeed(os::now());
        let mut keys = KeyOrders::new(settings.keys.is_on(), driver.start_helper, DISK);
        let directory = driver.state.as_ref().map(|state| state.parts().1);
        keys.start(settings.keys.file, directory, driver.node, messages);
        events.begin(os::random_or_time() as u32);
        Ok(Self {
            discovery,
            locks,
            messages,
            events,
            keys,
            holds: Holds::new(driver.state.is_some()),
            claim: ClaimAnswers::new(settings.commands[Job::FoundingClaim as usize]),
            founding: Founding::new(&settings.council),
            readiness: Readiness::new(os::now(), driver.node),
            has_joined: false,
            news: News::default(),
            has_stopped: false,
        })
    }

    /// Logs who this node is, and how it finds others.
    pub(crate) fn log_start(&self, driver: &Driver<'_>, api: SocketPath) {
        let info = |text: core::fmt::Arguments<'_>| say(Level::Info, text);
        let status = driver.node.status();
        info(format_args!(
            concat!(
                "midge=",
                env!("CARGO_PKG_VERSION"),
                " addr={} bind={} cluster={} api={} name={}"
            ),
            status.own.address,
            driver.udp.bound,
            status.cluster,
            api,
            Quoted(status.own.name),
        ));
        let seeds = &self.discovery.seeds;
        let count = seeds.targets().count();
        let plural = if count == 1 { "" } else { "s" };
        match seeds.targets().next() {
            Some(first) => info(format_args!("joining {count} seed{plural}: {first}")),
            None if seeds.is_waiting() || driver.settings.council.bootstrap != Bootstrap::No => {}
            None => info(format_args!(
                "alone: start a cluster with --bootstrap --state-dir DIR, or join one: midge join HOST"
            )),
        }
        log_sealing(driver.node);
        if driver.state.is_none() {
            info(format_args!("state_dir=none note=\"this node neither votes nor leads\""));
        }
    }

    /// When [`run`](Self::run) is due.
    pub(crate) fn poll_timeout(&self) -> Instant {
        self.discovery.poll_timeout().min(self.keys.poll_timeout(os::now()))
    }

    /// Updates the seeds and the node's address, and founds a council if the options say so.
    ///
    /// # Errors
    /// The node cannot start at its new address.
    pub(crate) fn run(&mut self, driver: &mut Driver<'_>) -> Result<(), StartError> {
        let now = os::now();
        self.discovery.read_sources(now, &driver.poll);
        while let Some(address) = driver.discover(now, &mut self.discovery) {
            self.move_node(driver, address)?;
        }
        self.founding.run(now, &self.discovery, driver.node);
        if self.has_stopped {
            // A call that nobody takes would keep the loop awake.
            let _ = driver.node.poll_claim(now);
        }
        Ok(())
    }

    fn move_node(&mut self, driver: &mut Driver<'_>, address: Address) -> Result<(), StartError> {
        say(Level::Info, format_args!("addr={address} note=\"new address\""));
        // The clients learn that the leadership, the locks and the answers to their messages are lost.
        driver.node.handle_disruption(os::now());
        self.locks.lose_leases();
        self.messages.lose_calls(os::now());
        self.report(driver);
        self.news.restart = true;
        // A client may have changed the tags since the start.
        let tags =
            String::<TAGS_BYTES>::try_from(driver.node.status().own.tags).unwrap_or_default();
        start_node(driver, self.locks, address, &tags)?;
        self.founding = self.founding.anew();
        driver.node.advertise_always();
        Ok(())
    }

    /// Handles SIGHUP.
    pub(crate) fn reload(&mut self) {
        say(Level::Info, format_args!("signal=SIGHUP note=\"reading seeds and keys again\""));
        self.discovery.reload();
        self.keys.reload();
    }

    /// Call this when the node has left or stopped. Further calls change nothing.
    pub(crate) fn stop(&mut self, driver: &mut Driver<'_>) {
        if core::mem::replace(&mut self.has_stopped, true) {
            return;
        }
        log_kept_claim(driver.node);
        if driver.node.has_left() {
            // The node cannot renew the leases of its locks, and the loop does not wake up when they end.
            self.locks.lose_leases();
        }
        self.messages.lose_calls(os::now());
        self.news.general = true;
        self.report(driver);
    }

    /// See [`Door::report`](super::Door::report).
    pub(crate) fn report(&mut self, driver: &mut Driver<'_>) {
        let Driver { settings, poll, node, voting, state, clock, .. } = driver;
        let (now, window) = (os::now(), clock.time.window());
        self.readiness.note(&Now { mono: now, window }, node, &settings.council.constants);
        let last = self.events.last();
        if let Some(trouble) = voting.poll_trouble() {
            log(self.events.add_disk(trouble, os::unix_ms()));
        }
        if clock.has_changed() {
            log(self.events.add_clock(&clock.time, os::unix_ms()));
        }
        while let Some(event) = node.poll_event() {
            let record = self.events.add(node, &event, os::unix_ms());
            log(record);
            // A node that knows a leader is ready, even if no seed answers.
            self.has_joined |= matches!(record.kind, Kind::Joined | Kind::First | Kind::Leader);
        }
        self.news.general |= self.events.last() != last;
        loop {
            while let Some(report) = self.locks.poll_report() {
                log(self.events.add_lock(&report, os::unix_ms()));
            }
            if !self.locks.run(now) {
                break;
            }
            self.news.locks = true;
        }
        let directory = state.as_ref().map(|state| state.parts().1);
        self.news.general |= self.locks.core.has_new_overview()
            | self.messages.run(node, &Now { mono: now, window })
            | self.keys.run(now, poll, directory, node, self.messages);
    }
}

fn log(event: &EventRecord) {
    say(event.kind.level(), format_args!("{event}"));
}

fn start_node(
    driver: &mut Driver<'_>,
    locks: &mut Locks,
    address: Address,
    tags: &str,
) -> Result<(), StartError> {
    driver.start_node(address, tags)?;
    let mut random = [[0; 8]; 3];
    fill_random(random.as_flattened_mut())?;
    locks.init(address, random.map(u64::from_le_bytes));
    Ok(())
}
