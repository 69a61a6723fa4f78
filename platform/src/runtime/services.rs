//! What the agent and the library add to a node: discovery, founding, locks, messages, keys, tags and events.

use heapless::String;
use log::Level;
use midge::council::Now;
use midge::limits::TAGS_BYTES;
use midge::{Address, Instant};

use super::founding::Founding;
use super::readiness::Readiness;
use super::{Bootstrap, DISK, Driver, Job, NAMES, StartError, fill_random};
use crate::api::events::{EventRecord, Events, Kind};
use crate::discovery::advertise::{Choice, Doubt};
use crate::discovery::join_file::Answer;
use crate::discovery::joining::{Joining, Space};
use crate::discovery::name_lookup::Resolvers;
use crate::discovery::seeds::{Seeds, Source, Spares};
use crate::programs::claim_answers::{ClaimAnswers, log_kept_claim};
use crate::services::keys::log_sealing;
use crate::services::keys::orders::KeyOrders;
use crate::services::locks::Locks;
use crate::services::messages::Messages;
use crate::services::tags::Holds;
use crate::sys::files::FILE_BYTES;
use crate::sys::logger::say;
use crate::sys::os;
use crate::sys::socket::SocketPath;
use crate::sys::text::Quoted;

/// The large parts of the services. Pages that are never used take no memory.
pub(crate) struct Tables {
    pub(crate) seeds: Seeds,
    spares: Spares,
    resolvers: Resolvers,
    /// Scratch space for files.
    file: [u8; FILE_BYTES],
    /// What the agent has last read from `--join-file`.
    answer: Answer,
    pub(crate) locks: Locks,
    pub(crate) messages: Messages,
    pub(crate) events: Events,
}

impl Tables {
    /// All bytes of this value have to be zero, because agents use zeroed pages instead.
    pub(crate) const fn empty() -> Self {
        Self {
            seeds: Seeds::EMPTY,
            spares: Spares::NONE,
            resolvers: Resolvers::IDLE,
            file: [0; _],
            answer: [0; _],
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
    pub(crate) joining: Joining<'s>,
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
        let Tables { seeds, spares, resolvers, file, answer, locks, messages, events } = tables;
        let (settings, takes_signals) = (driver.settings, driver.takes_signals());
        seeds.set_addresses(Source::Peers, driver.peers());
        let space = Space { seeds, spares, resolvers, file, answer };
        let mut joining =
            Joining::new(space, settings, driver.udp.bound, NAMES, driver.start_helper)?;
        joining.wait_for_own_address(&driver.voting, &mut driver.poll, takes_signals);
        joining.wait_for_first_address(&mut driver.poll, takes_signals);
        let choice = joining.choose_address().map_err(StartError::Address)?;
        warn_of_doubt(&choice);
        start_node(driver, locks, choice.address, &settings.member.tags)?;
        driver.other_voters().for_each(|voter| joining.seeds.add_voter(voter));
        let mut keys = KeyOrders::new(settings.keys.is_on(), driver.start_helper, DISK);
        let directory = driver.state.as_ref().map(|state| state.parts().1);
        keys.start(settings.keys.file, directory, driver.node, messages);
        events.begin(os::random_or_time() as u32);
        Ok(Self {
            joining,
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
        let seeds = &self.joining.seeds;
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
        self.joining.poll_timeout().min(self.keys.poll_timeout(os::now()))
    }

    /// Updates the seeds and the node's address, and founds a council if the options say so.
    ///
    /// # Errors
    /// The node cannot start at its new address.
    pub(crate) fn run(&mut self, driver: &mut Driver<'_>) -> Result<(), StartError> {
        let now = os::now();
        if driver.has_new_peers {
            self.joining.seeds.set_addresses(Source::Peers, driver.peers());
        }
        loop {
            let seeks_founders = self.founding.seeks_founders(driver.node);
            let peers = driver.state.as_ref().map_or(&[][..], |state| &state.peers);
            self.joining.run(now, &driver.poll, driver.node, &driver.udp, peers, seeks_founders);
            let better = self.joining.choose_better_address(driver.node);
            let reachable =
                || self.joining.choose_reachable_address(now, driver.node, &driver.voting);
            let Some(address) = better.or_else(reachable) else { break };
            self.move_node(driver, address)?;
        }
        self.founding.run(now, &self.joining, driver.node);
        if self.has_stopped {
            // A call that nobody takes would keep the loop awake.
            let _ = driver.node.poll_claim(now);
        }
        Ok(())
    }

    fn move_node(&mut self, driver: &mut Driver<'_>, address: Address) -> Result<(), StartError> {
        say(Level::Info, format_args!("addr={address} note=\"new address\""));
        self.joining.add_members(driver.node);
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
        self.joining.seeds.sync_all();
        Ok(())
    }

    /// Handles SIGHUP.
    pub(crate) fn reload(&mut self) {
        say(Level::Info, format_args!("signal=SIGHUP note=\"reading seeds and keys again\""));
        self.joining.reload();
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

/// Warns if other nodes may fail to reach the address.
fn warn_of_doubt(choice: &Choice) {
    let why = match choice.doubt {
        Some(Doubt::Unresolved) => "a guess, because no name has resolved yet",
        Some(Doubt::Loopback) => "only this machine can reach this address",
        Some(Doubt::Several) => "a guess, because there is no default route",
        None => return,
    };
    let advice = "with --advertise ADDR, give the address that others reach";
    say(Level::Warn, format_args!("addr={} note=\"{why}; {advice}\"", choice.address));
}
