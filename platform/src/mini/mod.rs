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

use heapless::Vec;
use log::Level;
use midge::limits::SEEDS;
use midge::seal::SESSION_BYTES;
use midge::{Address, Event, Instant, Node, Status};
use nix::errno::Errno;

use crate::discovery::address::is_wildcard;
use crate::discovery::address_watch::AddressWatch;
use crate::discovery::advertise::{self, Choice, Known, NoChoice};
use crate::http::{Access, bind_unix};
use crate::runtime::{Bootstrap, CAPACITY, DISK, Door, Driver, StartError, voting_address};
use crate::services::keys::{Reader, log_sealing};
use crate::services::locks::Locks;
use crate::services::messages::Messages;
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

type Seeds = Vec<Address, SEEDS>;

/// The exit statuses are those of `midge`.
pub(crate) fn run(arguments: Strings, environment: Strings) -> ! {
    let options = Options::read(arguments, environment);
    if options.is_status_command {
        print(clients::ask(&options));
    }
    os::exit(take_part(&options).unwrap_or_else(|error| fail(1, format_args!("{error}"))))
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

/// Runs the node, and returns the exit status.
fn take_part(options: &Options) -> Result<c_int, StartError> {
    let settings = &options.settings;
    logger::init(settings.log);
    let node = NODE.take().expect("there is one loop");
    let mut driver = Driver::open(settings, node, helper::fork, true)?;
    start_node(options, &mut driver)?;
    let socket = bind_unix(&options.socket_path(), ACCESS);
    let socket =
        socket.unwrap_or_else(|error| fail(1, format_args!("--api: {}: {error}", options.api)));
    let key_file = settings.keys.file.zip(driver.node.keyring());
    let may_move = settings.network.advertise.is_none() && is_wildcard(driver.udp.bound);
    let mut mini = Mini {
        options,
        clients: Clients::new(socket, &driver.poll),
        hook: Hook::new(settings),
        key_file: key_file.map(|(path, (keyring, _))| Reader::new(os::now(), path, keyring)),
        watch: may_move.then_some(AddressWatch::NEW),
        status: 0,
    };
    // SAFETY: the program has one thread.
    unsafe { os::release_stack() };
    driver.run(&mut mini)?;
    Ok(mini.status)
}

/// This function is not inlined, so that its part of the stack is free again when the loop runs.
#[inline(never)]
fn start_node(options: &Options, driver: &mut Driver<'_>) -> Result<(), StartError> {
    let (settings, bound) = (&options.settings, driver.udp.bound);
    let given = settings.network.advertise;
    let given =
        given.or_else(|| voting_address::wait(&driver.voting, bound, &mut driver.poll, true));
    let mut seeds = known_addresses(options, driver);
    let choice = choose_address(given, bound, &seeds).map_err(StartError::Address)?;
    if choice.lacks_route {
        // Once there is a route, another address may be the right one. The running node cannot change to it.
        fail(
            1,
            format_args!(
                "there is no default route; give --bind ADDR, or start again when there is one"
            ),
        );
    }
    let own = choice.address;
    driver.start_node(own, &settings.member.tags)?;
    seeds.extend(driver.other_voters().take(SEEDS - seeds.len()));
    let node = &mut *driver.node;
    for seed in seeds.iter().filter(|seed| !advertise::is_own(**seed, false, own, bound)) {
        // If there is no room, the other seeds are enough.
        let _ = node.join(os::now(), *seed);
    }
    node.describe_seeds(&|seed| !options.seeds.contains(seed), 0);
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
    /// Watches whether other nodes can reach the node's address. `None` if `--advertise` or `--bind` gives the address.
    watch: Option<AddressWatch>,
    /// The exit status.
    status: c_int,
}

impl Door for Mini<'_> {
    fn parts(&mut self) -> Option<(&mut Locks, &mut Messages)> {
        None
    }

    fn poll_timeout(&self, _: &Driver<'_>) -> Instant {
        let next = self.clients.poll_timeout().min(self.hook.poll_timeout());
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
        self.check_address(now, driver);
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

    /// Ends the program if its next start would take a better address: see `docs/mini.md`. This function is not
    /// inlined, so that the loop needs less of the stack.
    #[inline(never)]
    fn check_address(&mut self, now: Instant, driver: &mut Driver<'_>) {
        let Some(watch) = &mut self.watch else { return };
        if !watch.start_check_if_due(now) || driver.node.is_shutting_down() {
            return;
        }
        let Status { own, joined, isolated, .. } = driver.node.status();
        let (own, bound) = (own.address, driver.udp.bound);
        let is_lost = advertise::has_lost_address(own);
        let is_doubtful = watch.note_doubt(now, is_lost || isolated || !joined);
        // Without a route, the next start would fail. At a loopback address, no other machine reaches the node.
        let is_better = |it: Choice| {
            it.address != own && !it.lacks_route && !advertise::is_loopback(it.address)
        };
        let next = || choose_address(None, bound, &known_addresses(self.options, driver));
        let has_to_move = match voting_address::find(&driver.voting, bound) {
            Some(voting) => voting != own,
            None => is_doubtful && (is_lost || next().is_ok_and(is_better)),
        };
        if has_to_move {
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

/// The addresses of `--join`, then those of members that the state directory remembers.
fn known_addresses(options: &Options, driver: &Driver<'_>) -> Seeds {
    let mut seeds = options.seeds.clone();
    seeds.extend(driver.peers().iter().copied().take(SEEDS - seeds.len()));
    seeds
}

fn choose_address(
    given: Option<Address>,
    bound: Address,
    seeds: &Seeds,
) -> Result<Choice, NoChoice> {
    let needs_route = !seeds.is_empty();
    advertise::choose(&Known {
        required: given,
        bound,
        seeds,
        needs_route,
        named: false,
        // No seed is a host name, so none is unresolved. But with `false` here, a node without seeds and without a
        // network would choose a loopback address.
        unresolved: true,
    })
}
