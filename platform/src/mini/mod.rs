//! `midge-mini`: a small program that runs the same node as `midge agent`, without HTTP, locks and messages.
//! `docs/mini.md` describes it.
//!
//! - [`options`]: the command line
//! - [`clients`]: the text for clients of the local socket
//! - [`hook`]: the program of `--on-leader`

mod clients;
mod hook;
mod options;

use core::fmt;
use std::ffi::c_int;

use log::Level;
use midge::seal::SESSION_BYTES;
use midge::{Event, Instant, Node};
use nix::errno::Errno;

use crate::discovery::address::is_loopback;
use crate::discovery::seeds::Source;
use crate::discovery::{self, Discovery};
use crate::runtime::{Bootstrap, CAPACITY, DISK, Door, Driver, StartError};
use crate::services::keys::{Reader, log_sealing};
use crate::services::locks::Locks;
use crate::services::messages::Messages;
use crate::sys::bind::{Access, bind_unix};
use crate::sys::helper;
use crate::sys::logger::{self, say};
use crate::sys::os::{self, Reason, Slot, Strings};
use crate::sys::signals::Request;
use crate::sys::text::Quoted;
use clients::Clients;
use hook::Hook;
use options::Options;

/// Only the owner and the group of the local socket may connect to it.
const ACCESS: Access = Access { mode: 0o660, group: None };

/// The member table is large, but only rows that were used take memory.
static NODE: Slot<Node<CAPACITY>> = Slot::new(Node::EMPTY);
static DISCOVERY: Slot<discovery::Memory> = Slot::new(discovery::Memory::EMPTY);

/// The exit statuses are those of `midge`.
pub(crate) fn run(arguments: Strings, environment: Strings) -> ! {
    let options = Options::read(arguments, environment);
    if options.is_status_command {
        print(clients::ask(&options));
    }
    os::exit(take_part(&options).unwrap_or_else(|error| refuse(&error)))
}

/// Prints a text, and ends the program. It is no error if the reader has closed the pipe.
fn print(text: &[u8]) -> ! {
    match os::write_all(os::stdout(), text) {
        Ok(()) | Err(Errno::EPIPE) => os::exit(0),
        Err(error) => fail(1, format_args!("cannot write to stdout: {}", Reason(error))),
    }
}

#[inline(never)]
fn fail(status: c_int, why: fmt::Arguments<'_>) -> ! {
    logger::print(Level::Error, format_args!("midge-mini: {why}"));
    os::exit(status)
}

fn refuse(error: &StartError) -> ! {
    fail(1, format_args!("{error}"))
}

/// Runs the node, and returns the exit status.
fn take_part(options: &Options) -> Result<c_int, StartError> {
    let settings = &options.settings;
    logger::init(settings.log);
    let node = NODE.take().expect("there is one loop");
    // A move of the driver would take more pages of the stack.
    let mut driver = Driver::open(settings, node, helper::fork, true);
    let driver = driver.as_mut().unwrap_or_else(|error| refuse(error));
    let memory = DISCOVERY.take().expect("there is one loop");
    for seed in &options.seeds {
        // The options have only usable addresses, and few of them.
        let _ = memory.seeds.add_address(Source::Options, *seed);
    }
    let mut discovery = driver.discovery(memory);
    start_node(&mut discovery, driver)?;
    let socket = bind_unix(&options.socket_path(), ACCESS);
    let socket =
        socket.unwrap_or_else(|error| fail(1, format_args!("--api: {}: {error}", options.api)));
    let key_file = settings.keys.file.zip(driver.node.keyring());
    let mut mini = Mini {
        options,
        clients: Clients::new(socket, &driver.poll),
        hook: Hook::new(settings),
        key_file: key_file.map(|(path, (keyring, _))| Reader::new(os::now(), path, keyring)),
        discovery,
        status: 0,
    };
    // SAFETY: the program has one thread.
    unsafe { os::release_stack() };
    driver.run(&mut mini)?;
    Ok(mini.status)
}

/// This function is not inlined, so that its part of the stack is free again when the loop runs.
#[inline(never)]
fn start_node(discovery: &mut Discovery<'_>, driver: &mut Driver<'_>) -> Result<(), StartError> {
    let (settings, bound) = (driver.settings, driver.udp.bound);
    let own = discovery.first_address(driver.voting.voting_address(), &mut driver.poll, true);
    let own = own.map_err(StartError::Address)?;
    if discovery.lacks_route() {
        // Once there is a route, another address may be the right one. The running node cannot change to it.
        let what = if is_loopback(own) { "network" } else { "default route" };
        fail(
            1,
            format_args!("there is no {what}; give --bind ADDR, or start again when there is one"),
        );
    }
    driver.start_node(own, &settings.member.tags)?;
    let node = &mut *driver.node;
    say(
        Level::Info,
        format_args!(
            concat!(
                "midge-mini=",
                env!("CARGO_PKG_VERSION"),
                " addr={} bind={} cluster={} name={}"
            ),
            own,
            bound,
            settings.member.cluster,
            Quoted(&settings.member.name),
        ),
    );
    log_sealing(node);
    if settings.council.bootstrap == Bootstrap::Alone
        && let Err(why) = node.found(os::now(), settings.council.constants)
    {
        say(Level::Info, format_args!("bootstrap=no note=\"{why}\""));
    }
    Ok(())
}

struct Mini<'s> {
    options: &'s Options,
    clients: Clients,
    hook: Hook,
    /// `None` if the node has no key file.
    key_file: Option<Reader>,
    discovery: Discovery<'s>,
    /// The exit status.
    status: c_int,
}

impl Door for Mini<'_> {
    fn parts(&mut self) -> Option<(&mut Locks, &mut Messages)> {
        None
    }

    fn poll_timeout(&self, _: &Driver<'_>) -> Instant {
        let next = self
            .clients
            .poll_timeout()
            .min(self.hook.poll_timeout())
            .min(self.discovery.poll_timeout());
        self.key_file.as_ref().map_or(next, |file| file.poll_timeout().min(next))
    }

    fn handle_event(&mut self, _: &crate::sys::poll::Event) {
        self.clients.wake();
    }

    fn handle_signal(&mut self, _: &mut Driver<'_>, request: Request) {
        match request {
            Request::Child => self.hook.handle_ends(os::now()),
            Request::Reload => self.key_file.iter_mut().for_each(Reader::refresh),
            _ => {}
        }
    }

    fn run(&mut self, driver: &mut Driver<'_>) -> Result<(), StartError> {
        let now = os::now();
        self.update_keys(now, driver);
        self.discover(now, driver);
        self.clients.run(now, &driver.poll, driver.node, &mut driver.clock.time);
        self.hook.run(now, &driver.poll, driver.node);
        Ok(())
    }

    fn report(&mut self, driver: &mut Driver<'_>) {
        match driver.voting.poll_trouble() {
            Some(Some(trouble)) => {
                say(Level::Warn, format_args!("event=no_vote note=\"{trouble}\""))
            }
            Some(None) => say(Level::Info, format_args!("event=votes")),
            None => {}
        }
        while let Some(event) = driver.node.poll_event() {
            self.log(&event);
        }
    }

    fn is_needed(&mut self, _: &mut Driver<'_>) -> bool {
        self.hook.stop(os::now())
    }
}

impl Mini<'_> {
    /// Gives the node the keys of the key file, if they have changed. This function is not inlined, so that the loop
    /// needs less of the stack.
    #[inline(never)]
    fn update_keys(&mut self, now: Instant, driver: &mut Driver<'_>) {
        if let Some(file) = &mut self.key_file
            && let Some(sealing) = self.options.settings.keys.sealing
            && let Some(keyring) = file.run(now, helper::fork, &driver.poll, DISK)
        {
            // `set_keys` ignores these zeros, because the node already has a session.
            driver.node.set_keys(keyring, sealing, [0; SESSION_BYTES]);
            log_sealing(driver.node);
        }
    }

    /// Updates the seeds. Ends the program if its next start would take a better address: see `docs/mini.md`.
    fn discover(&mut self, now: Instant, driver: &mut Driver<'_>) {
        let has_to_move = driver.discover(now, &mut self.discovery).is_some()
            || self.discovery.has_lost_address(now);
        if has_to_move && !driver.node.is_shutting_down() {
            let own = driver.node.status().own.address;
            let note = "the node needs another address now; start midge-mini again";
            say(Level::Error, format_args!("addr={own} note=\"{note}\""));
            // The node cannot hand over in order, so it gives up its leadership at once.
            driver.node.handle_disruption(now);
            driver.node.stop(now);
            (driver.stopped_at, self.status) = (Some(now), 1);
        }
    }

    /// Logs an event. Most events have the same name as in the API of `midge agent`.
    fn log(&mut self, event: &Event) {
        let (name, address) = match *event {
            Event::Leader { address, term } => {
                self.hook.set_change(address, term);
                let token = term.token();
                return match address {
                    Some(leader) => {
                        say(Level::Info, format_args!("event=leader addr={leader} token={token}"));
                    }
                    None => say(Level::Warn, format_args!("event=lost_leader token={token}")),
                };
            }
            Event::Member { address, state, .. } => {
                return say(Level::Info, format_args!("event=member addr={address} state={state}"));
            }
            Event::Joined => ("joined", None),
            Event::Isolated => ("isolated", None),
            Event::NoAnswer => ("no_answer", None),
            Event::Voters => ("voters", None),
            Event::AddressConflict { address } => ("address_conflict", Some(address)),
            Event::ForeignCluster { from } => ("foreign_cluster", Some(from)),
            Event::NotSealed { from } => ("not_sealed", Some(from)),
            Event::NoKey { from } => ("no_key", Some(from)),
            Event::ParameterMismatch { address, .. } => ("parameter_mismatch", Some(address)),
            Event::OtherCouncil { from } => ("other_council", Some(from)),
            Event::IdConflict { first, .. } => ("id_conflict", Some(first)),
            Event::Refused { by, .. } => ("refused", Some(by)),
            _ => return,
        };
        match address {
            Some(address) => say(Level::Info, format_args!("event={name} from={address}")),
            None => say(Level::Info, format_args!("event={name}")),
        }
    }
}
