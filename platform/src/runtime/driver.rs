//! The loop: one thread that gives the node its datagrams and its time, and does what the node asks for.
//!
//! Each round handles a bounded batch of input, so that no source starves another. Datagrams come before the door,
//! because probes need quick answers.

use log::Level;
use midge::limits::EPOCH_END;
use midge::{Address, Config, Duration, Instant, Node, Status};
use nix::errno::Errno;

use super::clock::ClockWatch;
use super::lease_log::LeaseLog;
use super::udp::{Buffer, Udp};
use super::voting::{Voting, log_departure};
use super::{CAPACITY, DISK, NAMES, SIGNALS, Settings, StartError, UDP, fill_random};
use crate::discovery::address::can_send_to;
use crate::discovery::networks::allows;
use crate::discovery::{self, Discovery};
use crate::services::keys::SessionWatch;
use crate::services::locks::Locks;
use crate::services::messages::Messages;
use crate::state::state_dir::StateDir;
use crate::sys::logger::say;
use crate::sys::poll::{Event, Events, Poll};
use crate::sys::signals::{Request, Signals};
use crate::sys::{helper, os};

/// Datagrams that one round reads at most.
const BATCH: usize = 64;

/// Work that need not be on time waits up to a second for a round that the protocol causes. Waking up is most of what
/// an idle agent costs.
pub(crate) const fn with_slack(due: Instant) -> Instant {
    Instant::from_micros(due.as_micros().saturating_add(1_000_000))
}

/// What a program adds to the loop.
pub(crate) trait Door {
    /// The locks and the messages. A program that has none contains no code for them.
    fn parts(&mut self) -> Option<(&mut Locks, &mut Messages)>;

    /// When [`run`](Self::run) is due at the latest.
    fn poll_timeout(&self, driver: &Driver<'_>) -> Instant;

    /// Handles an event of a source that the door has added to [`Driver::poll`].
    fn handle_event(&mut self, _event: &Event) {}

    /// Handles a signal that does not end the node.
    fn handle_signal(&mut self, _driver: &mut Driver<'_>, _request: Request) {}

    /// Does the work of one round.
    ///
    /// # Errors
    /// The node has to start at another address, and cannot.
    fn run(&mut self, driver: &mut Driver<'_>) -> Result<(), StartError>;

    /// Takes the events of the node. The loop calls this after each input, because the node has room for only a few.
    fn report(&mut self, driver: &mut Driver<'_>);

    /// Whether the loop has to go on, although the node has left or stopped.
    fn is_needed(&mut self, driver: &mut Driver<'_>) -> bool;
}

/// The loop, with all that every node needs.
pub(crate) struct Driver<'s> {
    pub(crate) settings: &'s Settings,
    pub(crate) poll: Poll,
    pub(crate) node: &'s mut Node<CAPACITY>,
    pub(crate) udp: Udp,
    /// This is dropped before `state`, which holds the lock of the directory. So a helper that opens a file of the next
    /// agent there sees that its own agent has ended.
    pub(crate) voting: Voting,
    pub(crate) state: Option<StateDir>,
    /// The members in `state` have changed in this round.
    has_new_peers: bool,
    pub(crate) clock: ClockWatch,
    pub(crate) start_helper: helper::Start,
    session: SessionWatch,
    /// `None` in a thread of another program, which handles the signals itself.
    signals: Option<Signals>,
    lease_log: LeaseLog,
    /// When the node has left or stopped.
    pub(crate) stopped_at: Option<Instant>,
    /// SIGINT came while the node was leaving or stopping, and has ended the loop at once.
    pub(crate) is_interrupted: bool,
    /// How long the last round took.
    pub(crate) last_round: Duration,
}

impl<'s> Driver<'s> {
    /// Binds the UDP socket, and reads the state directory and the keys. Then the caller chooses an address for
    /// [`start_node`](Self::start_node). `is_process`: the agent has its process for itself.
    ///
    /// # Errors
    /// The agent cannot start.
    #[inline(never)]
    pub(crate) fn open(
        settings: &'s Settings,
        node: &'s mut Node<CAPACITY>,
        start_helper: helper::Start,
        is_process: bool,
    ) -> Result<Self, StartError> {
        let system = |error| StartError::System("start the loop", error);
        let poll = Poll::new().map_err(system)?;
        let signals =
            is_process.then(|| Signals::new(&poll, SIGNALS)).transpose().map_err(system)?;
        // If another agent has the port, this agent ends here, before it uses the state directory or the API socket.
        let udp = Udp::bind(settings, &poll)?;
        let open = |path| {
            StateDir::open(path, settings.member.cluster, start_helper)
                .map_err(|why| StartError::StateDir(path, why))
        };
        let state = settings.state_dir.map(open).transpose()?;
        let voting = Voting::open(settings, state.as_ref().map(StateDir::parts), start_helper)?;
        // A core dump would contain the key. A program that embeds the agent may want core dumps all the same.
        if settings.keys.is_on() && is_process {
            os::hide_memory();
        }
        settings.keys.load(node).map_err(|error| StartError::Keys(settings.keys.path(), error))?;
        Ok(Self {
            settings,
            poll,
            node,
            udp,
            voting,
            state,
            has_new_peers: false,
            clock: ClockWatch::new(&settings.clock),
            start_helper,
            session: SessionWatch::default(),
            signals,
            lease_log: LeaseLog::EMPTY,
            stopped_at: None,
            is_interrupted: false,
            last_round: Duration::ZERO,
        })
    }

    /// Starts the node at this address. After an earlier start, the other nodes see it as a new member.
    ///
    /// # Errors
    /// The core refuses the settings, or there are no random numbers.
    #[inline(never)]
    pub(crate) fn start_node(&mut self, address: Address, tags: &str) -> Result<(), StartError> {
        let Settings { member, clock, council, .. } = self.settings;
        let (mut entropy, mut random) = ([0; 32], [[0; 8]; 2]);
        fill_random(&mut entropy)?;
        fill_random(random.as_flattened_mut())?;
        let [id, seed] = random.map(u64::from_le_bytes);
        let (id, record) = self.voting.begin(address, id);
        let mut config = Config::new(&member.name, address);
        config.cluster = member.cluster;
        config.tags = tags;
        config.period_ms = member.period_ms;
        config.id = id;
        config.record = record.as_ref();
        config.require_clock = clock.required;
        config.eligible_after_ms = council.eligible_after_ms;
        // If the clock is beyond the last valid epoch, the epoch is 0. The node raises it if members know a greater one.
        config.epoch = Some(os::unix_ms()).filter(|ms| *ms < EPOCH_END).unwrap_or(0);
        self.node.init(&config, entropy, seed, os::now()).map_err(StartError::Config)
    }

    pub(crate) const fn takes_signals(&self) -> bool {
        self.signals.is_some()
    }

    /// The members that the state directory remembers.
    fn peers(&self) -> &[Address] {
        self.state.as_ref().map_or(&[], |state| &state.peers)
    }

    /// `memory` has the seeds of the options.
    pub(crate) fn discovery(&self, memory: &'s mut discovery::Memory) -> Discovery<'s> {
        let Settings { network, council, join_file, .. } = self.settings;
        memory.seeds.set_peers(self.peers());
        let settings = discovery::Settings {
            bound: self.udp.bound,
            advertise: network.advertise,
            founders: &council.founders,
            nameservers: &network.dns,
            join_file: *join_file,
            token: NAMES,
            start_helper: self.start_helper,
        };
        Discovery::new(settings, memory)
    }

    /// See [`Discovery::run`].
    pub(crate) fn discover(
        &mut self,
        now: Instant,
        discovery: &mut Discovery<'_>,
    ) -> Option<Address> {
        if core::mem::take(&mut self.has_new_peers) {
            discovery.seeds.set_peers(self.peers());
        }
        discovery
            .run(now, self.node, self.voting.voting_address(), &|| self.udp.has_room_to_spare())
    }

    /// Runs until the node has left or stopped, and the door is done.
    ///
    /// # Errors
    /// The loop cannot go on.
    #[inline(never)]
    pub(crate) fn run(&mut self, door: &mut impl Door) -> Result<(), StartError> {
        let mut events = Events::new();
        let mut incoming: Buffer = [0; _];
        // The waits of the start may have taken the event of a signal.
        self.handle_signals(door);
        while !self.is_interrupted && !self.has_ended(door) {
            let timeout = self.poll_timeout(door).since(os::now());
            match self.poll.wait(&mut events, Some(timeout)) {
                // `EINTR`: a debugger, or a machine that wakes up, has interrupted the call, and there are no events.
                Ok(()) | Err(Errno::EINTR) => {}
                Err(error) => return Err(StartError::System("wait for events", error)),
            }
            let woken = os::now();
            // The node has to notice a pause of the machine before it handles input.
            self.clock.run(woken, self.node);
            for event in events.iter() {
                match event.token() {
                    UDP => self.udp.handle_event(event, &self.poll),
                    SIGNALS => self.handle_signals(door),
                    DISK => self.flush(door),
                    // Each round reads the sources of seeds.
                    NAMES => {}
                    _ => door.handle_event(event),
                }
            }
            self.receive(door, &mut incoming);
            self.handle_timeout(door);
            self.store_peers(woken);
            door.run(self)?;
            self.flush(door);
            self.last_round = os::now().since(woken);
        }
        Ok(())
    }

    /// Makes the node leave the cluster, or do what SIGTERM asks for.
    pub(crate) fn shut_down(&mut self, locks: Option<&mut Locks>, must_leave: bool) {
        let now = os::now();
        if let Some(locks) = locks {
            locks.stop_waiting(now);
        }
        // With a state directory, the node can come back with its vote.
        if must_leave || self.settings.leaves_on_sigterm.unwrap_or(self.state.is_none()) {
            self.node.leave(now);
        } else {
            self.node.stop(now);
        }
    }

    fn has_ended(&mut self, door: &mut impl Door) -> bool {
        if self.stopped_at.is_none() {
            let now = os::now();
            let may_stop = match self.parts(door) {
                Some((locks, _)) => self.node.with_locks(&mut locks.core).may_stop(now),
                None => self.node.may_stop(),
            };
            if !may_stop && !self.node.has_left() {
                return false;
            }
            self.stopped_at = Some(now);
            log_departure(self.node);
        }
        !door.is_needed(self)
    }

    fn poll_timeout(&self, door: &mut impl Door) -> Instant {
        if self.udp.is_readable {
            return Instant::ZERO;
        }
        let mut next = door.poll_timeout(self).min(self.voting.poll_timeout());
        next = next.min(self.clock.poll_timeout());
        let Some(node) = self.node.poll_timeout() else { return next };
        if let Some(state) = self.state.as_ref().filter(|_| !self.node.is_leaving()) {
            next = next.min(with_slack(state.poll_timeout()));
        }
        // Locks and messages stay due until their datagrams are sent. So they would never let a loop sleep that cannot
        // send.
        if let Some((locks, messages)) = door.parts().filter(|_| !self.udp.is_full()) {
            next = next.min(locks.poll_timeout()).min(messages.poll_timeout());
        }
        next.min(node)
    }

    /// The parts of the door, which have been told of all disruptions of the machine.
    fn parts<'d>(&self, door: &'d mut impl Door) -> Option<(&'d mut Locks, &'d mut Messages)> {
        let (locks, messages) = door.parts()?;
        let disruptions = self.clock.time.disruptions();
        locks.follow_disruptions(disruptions);
        messages.follow_disruptions(disruptions);
        Some((locks, messages))
    }

    #[inline(never)]
    fn handle_signals(&mut self, door: &mut impl Door) {
        while let Some(request) = self.signals.as_ref().and_then(Signals::next) {
            let is_interrupt = request == Request::Interrupt;
            if !is_interrupt && request != Request::Terminate {
                door.handle_signal(self, request);
            } else if self.node.is_shutting_down() {
                self.is_interrupted |= is_interrupt;
            } else {
                self.shut_down(door.parts().map(|(locks, _)| locks), is_interrupt);
                let signal = if is_interrupt { "SIGINT" } else { "SIGTERM" };
                let note = if self.node.is_leaving() { "leaving" } else { "stopping" };
                say(Level::Info, format_args!("signal={signal} note={note}"));
            }
        }
    }

    /// The node answers each datagram before the next is read, because its room for answers is limited.
    fn receive(&mut self, door: &mut impl Door, incoming: &mut Buffer) {
        for _ in 0..BATCH {
            let Some((from, bytes)) = self.udp.receive(incoming) else { return };
            if !allows(&self.settings.network.allowed, from) {
                self.node.note_not_allowed();
                continue;
            }
            // The machine may have been paused since the last datagram. With the old clock reading, a former leader
            // would still grant locks.
            self.clock.time.refresh(self.node);
            let now = os::now();
            let accepted = match self.parts(door) {
                Some((locks, messages)) => {
                    let node = self.node.with_locks(&mut locks.core);
                    node.with_messages(&mut messages.core).handle_datagram(now, from, bytes)
                }
                None => self.node.handle_datagram(now, from, bytes),
            };
            if let Err(reject) = accepted {
                say(
                    Level::Debug,
                    format_args!("reject={reject} from={from} bytes={}", bytes.len()),
                );
            }
            self.flush(door);
        }
    }

    fn handle_timeout(&mut self, door: &mut impl Door) {
        let Some(mut due) = self.node.poll_timeout() else { return };
        if let Some((locks, messages)) = door.parts() {
            due = due.min(locks.core.poll_timeout()).min(messages.core.poll_timeout());
        }
        if os::now() < due {
            return;
        }
        // As for a datagram.
        self.clock.time.refresh(self.node);
        let now = os::now();
        match self.parts(door) {
            Some((locks, messages)) => {
                let node = self.node.with_locks(&mut locks.core);
                node.with_messages(&mut messages.core).handle_timeout(now);
            }
            None => self.node.handle_timeout(now),
        }
        self.flush(door);
    }

    fn store_peers(&mut self, now: Instant) {
        let Some(state) = &mut self.state else { return };
        let Status { alive, suspect, isolated, leaving, .. } = self.node.status();
        let is_alone = isolated || alive + suspect < 2;
        self.has_new_peers = !leaving && state.run(now, &self.poll, DISK, self.node, is_alone);
    }

    /// Does what the node asks for. Call this after each input of the node.
    fn flush(&mut self, door: &mut impl Door) {
        self.store_record();
        // If this node stops claiming to lead, log this before any datagram leaves. Otherwise, the next leader could
        // log its own claim first.
        self.lease_log.update(self.node, self.clock.time.window());
        self.send(door);
        // A leader serves its own requests while it sends, which may change the record.
        if self.node.poll_persist().is_some() {
            self.store_record();
        }
        door.report(self);
    }

    fn store_record(&mut self) {
        let state_dir = self.state.as_ref().map(StateDir::parts);
        self.voting.run(os::now(), &self.poll, state_dir, self.node);
    }

    fn send(&mut self, door: &mut impl Door) {
        while !self.udp.is_full() {
            // A node with keys may need a new session before it seals the next datagram.
            let now = match self.node.keyring() {
                Some(_) => self.session.check(&mut self.clock.time, self.node, os::now),
                None => Ok(os::now()),
            };
            let Ok(now) = now else { return };
            let transmit = match self.parts(door) {
                Some((locks, messages)) => {
                    let node = self.node.with_locks(&mut locks.core);
                    node.with_messages(&mut messages.core)
                        .poll_transmit(now, &mut self.udp.outgoing)
                }
                None => self.node.poll_transmit(now, &mut self.udp.outgoing),
            };
            let Some(transmit) = transmit else { return };
            if can_send_to(self.udp.bound, transmit.to) {
                self.udp.send(now, self.node, transmit, &self.poll);
            } else {
                self.udp.send_dropped += 1;
                self.node.note_other_family(transmit.to);
            }
        }
    }
}
