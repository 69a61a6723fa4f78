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
use crate::runtime::clock::ClockWatch;
use crate::runtime::lease_log::LeaseLog;
use crate::runtime::udp::{Buffer, Received, Sent, Udp};
use crate::runtime::voting::{Voting, log_departure};
use crate::runtime::{
    Bootstrap, CAPACITY, DISK, NAMES, SIGNALS, StartError, UDP, start_node, voting_address,
};
use crate::services::keys::{Reader, SessionWatch, log_sealing};
use crate::state::state_dir::StateDir;
use crate::sys::helper;
use crate::sys::logger::{self, say};
use crate::sys::os::{self, Reason, Slot, Strings};
use crate::sys::poll::{Events, Poll};
use crate::sys::signals::{Request, Signals};
use crate::sys::text::Quoted;
use clients::Clients;
use hook::Hook;
use options::Options;

/// The most datagrams that one round of the loop reads.
const BATCH: usize = 64;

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
    os::exit(take_part(&options))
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

/// Returns the value, or ends the program with the error.
fn need<T>(result: Result<T, impl Into<StartError>>) -> T {
    result.unwrap_or_else(|error| refuse_start(&error.into()))
}

#[inline(never)]
fn refuse_start(error: &StartError) -> ! {
    fail(1, format_args!("{error}"))
}

/// Like [`need`], for a system call. The error says `what` the call was for.
fn need_system<T>(what: &'static str, result: Result<T, Errno>) -> T {
    need(result.map_err(|error| StartError::System(what, error)))
}

/// Runs the node, and returns the exit status. This function is inlined, because a call would need another page of the
/// stack.
#[inline(always)]
fn take_part(options: &Options) -> c_int {
    logger::init(options.settings.log);
    let mut mini = Mini::new(options);
    let socket = bind_unix(&options.socket_path(), ACCESS);
    let socket =
        socket.unwrap_or_else(|error| fail(1, format_args!("--api: {}: {error}", options.api)));
    let ended = mini.run(&mut Clients::new(socket, &mini.poll));
    need(ended);
    mini.status
}

struct Mini<'s> {
    options: &'s Options,
    poll: Poll,
    node: &'static mut Node<CAPACITY>,
    udp: Udp<'s>,
    bound: Address,
    /// This field is before `state`, for the same reason as in [`Driver`](crate::runtime::driver::Driver).
    voting: Voting,
    state: Option<StateDir>,
    clock: ClockWatch,
    session: SessionWatch,
    /// `None` if the node has no key file.
    key_file: Option<Reader>,
    signals: Signals,
    hook: Hook,
    lease_log: LeaseLog,
    /// Watches whether other nodes can reach the node's address. `None` if `--advertise` or `--bind` gives the address.
    watch: Option<AddressWatch>,
    /// SIGINT came while the node was leaving or stopping.
    is_interrupted: bool,
    /// At its end, the program waits for the hook, but only until this instant. `None` while the node runs.
    ends_at: Option<Instant>,
    /// The exit status.
    status: c_int,
}

impl<'s> Mini<'s> {
    /// This function is not inlined, so that its part of the stack is free again when the loop runs.
    #[inline(never)]
    fn new(options: &'s Options) -> Self {
        let settings = &options.settings;
        let node = NODE.take().expect("there is one loop");
        let mut poll = need_system("start the loop", Poll::new());
        let signals = need_system("handle signals", Signals::new(&poll, SIGNALS));
        let (udp, bound) = need(Udp::bind(settings, &poll, UDP));
        let cluster = settings.member.cluster;
        let open = |path| {
            need(
                StateDir::open(path, cluster, helper::fork)
                    .map_err(|why| StartError::StateDir(path, why)),
            )
        };
        let state = settings.state_dir.map(open);
        let mut seeds = known_addresses(options, state.as_ref());
        let state_dir = state.as_ref().map(StateDir::parts);
        let mut voting = need(Voting::open(settings, state_dir, helper::fork));
        let given = settings.network.advertise;
        let given = given.or_else(|| voting_address::wait(&voting, bound, &mut poll, true));
        let choice = need(choose_address(given, bound, &seeds).map_err(StartError::Address));
        if choice.lacks_route {
            // Once there is a route, another address may be the right one. The running node cannot change to it.
            fail(
                1,
                format_args!(
                    "there is no default route, so midge-mini cannot tell at which address others reach it; \
                     give --bind ADDR, or start midge-mini again when there is a route"
                ),
            );
        }
        let own = choice.address;
        let identity = need(voting.begin(own));
        identity.other_voters().for_each(|voter| add_seed(&mut seeds, voter));
        let keys = &settings.keys;
        if keys.is_on() {
            os::hide_memory();
        }
        need(keys.load(node).map_err(|error| StartError::Keys(keys.path(), error)));
        let key_file = keys.file.zip(node.keyring());
        let key_file = key_file.map(|(path, (keyring, _))| Reader::new(os::now(), path, keyring));
        need(start_node(settings, node, own, &settings.member.tags, &identity));
        let is_own = |seed: &Address| advertise::is_own(*seed, false, own, bound);
        for seed in seeds.iter().filter(|seed| !is_own(seed)) {
            // There is room for all seeds.
            let _ = node.join(os::now(), *seed);
        }
        node.describe_seeds(&|seed| !options.seeds.contains(seed), 0);
        let name = Quoted(&settings.member.name);
        let version = env!("CARGO_PKG_VERSION");
        say(
            Level::Info,
            format_args!(
                "midge-mini={version} addr={own} bind={bound} cluster={cluster} name={name}"
            ),
        );
        log_sealing(node);
        if settings.council.bootstrap == Bootstrap::Alone
            && let Err(why) = node.found(os::now(), settings.council.constants)
        {
            say(Level::Info, format_args!("bootstrap=no note=\"{why}\""));
        }
        let may_move = settings.network.advertise.is_none() && is_wildcard(bound);
        Self {
            options,
            poll,
            node,
            udp,
            bound,
            state,
            voting,
            clock: ClockWatch::new(&settings.clock),
            session: SessionWatch::default(),
            key_file,
            signals,
            hook: Hook::new(settings),
            lease_log: LeaseLog::EMPTY,
            watch: may_move.then_some(AddressWatch::NEW),
            is_interrupted: false,
            ends_at: None,
            status: 0,
        }
    }

    fn run(&mut self, clients: &mut Clients) -> Result<(), StartError> {
        let mut events = Events::new();
        let mut incoming: Buffer = [0; _];
        // SAFETY: the program has one thread.
        unsafe { os::release_stack() };
        // A signal may have come while the node waited for its address.
        self.handle_signals();
        self.flush();
        while !self.has_ended() {
            let due = if self.udp.is_readable { Instant::ZERO } else { self.poll_timeout() };
            let due = due.min(clients.poll_timeout());
            match self.poll.wait(&mut events, Some(due.since(os::now()))) {
                Ok(()) | Err(Errno::EINTR) => {}
                Err(error) => return Err(StartError::System("wait for events", error)),
            }
            // If the machine slept or was paused, the node has to know this before it handles input.
            self.clock.read(self.node);
            for event in events.iter() {
                match event.token() {
                    UDP => {
                        self.udp.is_readable |= event.is_readable() || event.is_error();
                        self.udp.resume(&self.poll);
                    }
                    SIGNALS => self.handle_signals(),
                    // All other events only wake the loop, because each round checks their sources anyway.
                    _ => {}
                }
            }
            self.receive(&mut incoming);
            let now = os::now();
            self.node.handle_timeout(now);
            self.clock.run(now, self.node);
            self.update_peers(now);
            self.update_keys(now);
            self.check_address(now);
            self.flush();
            clients.run(now, &self.poll, self.node, &mut self.clock.time);
            self.hook.run(now, &self.poll, self.node);
        }
        Ok(())
    }

    fn poll_timeout(&self) -> Instant {
        let next = self.clock.poll_timeout().min(self.voting.poll_timeout());
        let next = self.key_file.as_ref().map_or(next, |file| file.poll_timeout().min(next));
        // A node that leaves stores no addresses of members.
        let state = self.state.as_ref().filter(|_| !self.node.status().leaving);
        let next = state.map_or(next, |state| state.poll_timeout().min(next));
        let next = self.node.poll_timeout().map_or(next, |due| due.min(next));
        next.min(self.hook.poll_timeout()).min(self.ends_at.unwrap_or(Instant::FAR_FUTURE))
    }

    /// Whether the program can end. At its end, the program waits for the hook, unless SIGINT comes during the
    /// shutdown.
    fn has_ended(&mut self) -> bool {
        let now = os::now();
        if self.ends_at.is_none() && (self.node.has_left() || self.node.may_stop()) {
            log_departure(self.node);
            self.end_soon(now);
        }
        let is_over = |until| now >= until || !self.hook.is_needed();
        self.is_interrupted || self.ends_at.is_some_and(is_over)
    }

    /// The program ends when the hook has run.
    fn end_soon(&mut self, now: Instant) {
        self.flush();
        self.ends_at = Some(self.hook.limit(now));
    }

    fn handle_signals(&mut self) {
        while let Some(request) = self.signals.next() {
            let now = os::now();
            match request {
                Request::Interrupt if self.node.is_shutting_down() => self.is_interrupted = true,
                Request::Terminate if self.node.is_shutting_down() => {}
                // With a state directory, the node can come back with its vote. So it does not leave.
                Request::Terminate if self.voting.is_durable() => self.node.stop(now),
                Request::Terminate | Request::Interrupt => self.node.leave(now),
                Request::Child => self.hook.handle_ends(now),
                Request::Reload => self.key_file.iter_mut().for_each(Reader::refresh),
                Request::Dump => {}
            }
        }
    }

    /// Gives the node the keys of the key file, if they have changed. This function is not inlined, so that the loop
    /// needs less of the stack.
    #[inline(never)]
    fn update_keys(&mut self, now: Instant) {
        if let Some(file) = &mut self.key_file
            && let Some(sealing) = self.options.settings.keys.sealing
            && let Some(keyring) = file.run(now, helper::fork, &self.poll, DISK)
        {
            // `set_keys` ignores these zeros, because the node already has a session.
            self.node.set_keys(keyring, sealing, [0; SESSION_BYTES]);
            log_sealing(self.node);
        }
    }

    /// The node answers each datagram before it reads the next one.
    fn receive(&mut self, incoming: &mut Buffer) {
        for _ in 0..BATCH {
            if !self.udp.is_readable {
                return;
            }
            match self.udp.receive(incoming) {
                Received::Nothing => self.udp.is_readable = false,
                Received::Datagram(from, len) => {
                    // The node counts what it rejects.
                    let _ = self.node.handle_datagram(os::now(), from, &incoming[..len]);
                    self.flush();
                }
            }
        }
    }

    /// Stores addresses of members for the next start.
    fn update_peers(&mut self, now: Instant) {
        let Status { alive, suspect, isolated, leaving, .. } = self.node.status();
        if let Some(state) = &mut self.state
            && !leaving
        {
            state.run(now, &self.poll, NAMES, self.node, isolated || alive + suspect < 2);
        }
    }

    /// Ends the program if its next start would take a better address: see `docs/mini.md`. This function is not
    /// inlined, so that the loop needs less of the stack.
    #[inline(never)]
    fn check_address(&mut self, now: Instant) {
        let Some(watch) = &mut self.watch else { return };
        if !watch.start_check_if_due(now) || self.node.is_shutting_down() || self.ends_at.is_some()
        {
            return;
        }
        let Status { own, joined, isolated, .. } = self.node.status();
        let own = own.address;
        let is_lost = advertise::has_lost_address(own);
        let should_choose = watch.note_doubt(now, is_lost || isolated || !joined);
        let (address, what) = match voting_address::find(&self.voting, self.bound) {
            // The next start would take the same address again.
            Some(voting) if voting == own => return,
            Some(voting) => (voting, "has this address again, at which the node has its vote"),
            None if !should_choose => return,
            None if is_lost => (own, "no longer has this address"),
            None => match self.next_address().filter(|next| *next != own) {
                Some(next) => (next, "now sends from this address, and no member answers the node"),
                None => return,
            },
        };
        say(
            Level::Error,
            format_args!("addr={address} note=\"this machine {what}; start midge-mini again\""),
        );
        self.status = 1;
        // The node cannot hand over in order, so it gives up its leadership at once.
        self.node.handle_disruption(now);
        self.node.stop(now);
        self.end_soon(now);
    }

    /// The address that the next start would choose by the route to the other nodes, if that address is usable.
    fn next_address(&self) -> Option<Address> {
        let seeds = known_addresses(self.options, self.state.as_ref());
        let choice = choose_address(None, self.bound, &seeds).ok()?;
        // Without a route, the next start would fail. At a loopback address, no other machine reaches the node.
        let is_usable = !choice.lacks_route && !advertise::is_loopback(choice.address);
        is_usable.then_some(choice.address)
    }

    /// Does what the node asks for: writes its vote, sends its datagrams and logs its events. The loop calls this after
    /// each input to the node.
    fn flush(&mut self) {
        let now = os::now();
        let state_dir = self.state.as_ref().map(StateDir::parts);
        self.voting.run(now, &self.poll, state_dir, self.node);
        match self.voting.poll_trouble() {
            Some(Some(trouble)) => {
                say(Level::Warn, format_args!("event=no_vote note=\"{trouble}\""));
            }
            Some(None) => say(Level::Info, format_args!("event=votes")),
            None => {}
        }
        // When this node stops leading, it logs that before it sends any datagram. Otherwise the next leader could log
        // its leadership earlier.
        self.lease_log.update(self.node, self.clock.time.window());
        self.send();
        while let Some(event) = self.node.poll_event() {
            self.report(&event);
        }
    }

    fn send(&mut self) {
        while !self.udp.is_full() {
            let mut now = os::now();
            if self.node.keyring().is_some() {
                match self.session.check(&mut self.clock.time, self.node, os::now) {
                    Ok(time) => now = time,
                    Err(_) => return,
                }
            }
            let transmit = self.node.poll_transmit(now, &mut self.udp.outgoing);
            if transmit.is_none_or(|transmit| {
                self.udp.send(now, self.node, transmit, &self.poll) == Sent::Full
            }) {
                return;
            }
        }
    }

    /// Logs an event. Most events have the same name as in the API of `midge agent`.
    fn report(&mut self, event: &Event) {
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
fn known_addresses(options: &Options, state: Option<&StateDir>) -> Seeds {
    let mut seeds = options.seeds.clone();
    let peers = state.into_iter().flat_map(|state| &state.peers);
    peers.for_each(|peer| add_seed(&mut seeds, *peer));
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

/// If there is no room, the other seeds are enough.
fn add_seed(seeds: &mut Seeds, seed: Address) {
    let _ = seeds.push(seed);
}
