//! The loop: one thread that gives the node its datagrams and its time, and does what the node asks for.
//!
//! Each round handles a bounded batch of input, so that no source starves another. Datagrams come before the API,
//! because probes need quick answers. Events are edge-triggered: the system reports new input only once. So the loop
//! remembers which sources still have input.

use core::fmt;

use heapless::String;
use log::Level;
use midge::council::Now;
use midge::limits::TAGS_BYTES;
use midge::node::WithParts;
use midge::{Address, Duration, Instant, Node};
use nix::errno::Errno;

use crate::api::events::Kind;
use crate::api::server::ApiServer;
use crate::api::{Api, VotingStatus};
use crate::discovery::address::can_send_to;
use crate::discovery::joining::Joining;
use crate::discovery::networks::allows;
use crate::http::Topic;
use crate::programs::children::Children;
use crate::programs::claim_answers::{ClaimAnswers, log_kept_claim};
use crate::runtime::clock::ClockWatch;
use crate::runtime::founding::Founding;
use crate::runtime::lease_log::LeaseLog;
use crate::runtime::readiness::Readiness;
use crate::runtime::udp::{Buffer, Received, Sent, Udp};
use crate::runtime::voting::{Voting, log_departure};
use crate::runtime::{
    Bootstrap, CAPACITY, DISK, EMBEDDER, Embedder, NAMES, PROGRAM, SIGNALS, Settings, StartError,
    UDP, log_lines, start_node_with_locks,
};
use crate::services::keys::SessionWatch;
use crate::services::keys::orders::KeyOrders;
use crate::services::locks::{self, Locks};
use crate::services::messages::{self, Messages};
use crate::sys::arena::allocations;
use crate::sys::logger::{dropped, say};
use crate::sys::os::{self, Reason};
use crate::sys::poll::{Events, Poll};
use crate::sys::signals::{Request, Signals};
use crate::sys::systemd::Manager;

/// Datagrams that one round reads at most.
const BATCH: usize = 64;

/// An agent that ends goes on answering for this long at most.
const LAST_ANSWERS: Duration = Duration::from_millis(200);

/// The parts that the agent adds to the node.
type Parts<'a> = (&'a mut locks::Core, &'a mut messages::Core);

/// Why the loop failed, or was interrupted.
#[derive(Debug)]
pub(crate) enum Halt {
    /// SIGINT came while the node was leaving or stopping.
    Interrupted,
    /// SIGINT came after the node had left, while the agent still waited for its programs to end.
    ProgramsInterrupted,
    Wait(Errno),
    /// The node could not start again at another address.
    Restart(StartError),
}

impl fmt::Display for Halt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Interrupted => f.write_str(
                "interrupted: stopped without leaving; the other nodes may see this one as failed",
            ),
            Self::ProgramsInterrupted => {
                f.write_str("interrupted: left, without waiting for the program of --on-leader")
            }
            Self::Wait(error) => write!(f, "cannot wait for events: {}", Reason(*error)),
            Self::Restart(error) => error.fmt(f),
        }
    }
}

impl From<StartError> for Halt {
    fn from(error: StartError) -> Self {
        Self::Restart(error)
    }
}

/// The loop with all that it serves.
pub(crate) struct Driver<'s, E> {
    pub(crate) settings: &'s Settings,
    pub(crate) poll: Poll,
    pub(crate) node: &'s mut Node<CAPACITY>,
    pub(crate) locks: &'s mut Locks,
    pub(crate) messages: &'s mut Messages,
    pub(crate) keys: KeyOrders,
    pub(crate) udp: Udp<'s>,
    /// This is dropped before `joining`, which holds the lock of the state directory. So a helper that opens a file of
    /// the next agent there sees that its own agent has ended.
    pub(crate) voting: Voting,
    pub(crate) joining: Joining<'s>,
    pub(crate) clock: ClockWatch,
    pub(crate) session: SessionWatch,
    pub(crate) api: ApiServer<'s>,
    pub(crate) children: Children<'s>,
    pub(crate) manager: Manager,
    /// `None` if the agent is embedded in a program, which handles the signals itself.
    pub(crate) signals: Option<Signals>,
    pub(crate) embedder: Option<E>,
    /// Whether the node leaves at SIGTERM, or only stops.
    pub(crate) leaves_on_sigterm: bool,
    pub(crate) asked: Asked,
    pub(crate) founding: Founding<'s>,
    pub(crate) claim: ClaimAnswers,
    pub(crate) readiness: Readiness,
    pub(crate) lease_log: LeaseLog,
    /// The node has left or stopped. The agent only waits for its programs to end.
    pub(crate) has_stopped: bool,
}

/// What signals have asked for, and the loop still has to do.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Asked {
    /// SIGUSR1: write the state to the log.
    dump: bool,
    /// SIGINT while the node is leaving or stopping: end at once.
    quit: bool,
}

impl<E: Embedder> Driver<'_, E> {
    /// Runs until the node has left or stopped, and the agent's programs have ended. Call this only once.
    ///
    /// # Errors
    /// The loop cannot go on, or SIGINT ended it early.
    pub(crate) fn run(&mut self) -> Result<(), Halt> {
        let mut events = Events::new();
        let mut incoming: Buffer = [0; _];
        if E::IS_PROCESS {
            // SAFETY: this agent is not embedded in a program. It has only one thread, the main thread.
            unsafe { os::release_stack() };
        }
        // Signals may have come before there was a node.
        self.handle_signals();
        self.join()?;
        self.flush();
        let allocated = allocations();
        while !self.has_ended() {
            self.wait(&mut events)?;
            let woken = os::now();
            // The node has to notice a pause of the machine before it handles input.
            self.clock.read(self.node);
            self.handle_events(&events);
            self.receive(&mut incoming);
            self.handle_timeout();
            self.watch_clock();
            self.api.restore_socket(woken, &self.poll);
            self.serve();
            if E::IS_PROCESS {
                let events = &*self.api.events;
                let seeks_founders = self.founding.seeks_founders(self.node);
                self.children.advance(os::now(), self.node, seeks_founders, events, &self.poll);
            }
            self.join()?;
            if E::IS_PROCESS {
                self.manager.handle_timeout(os::now(), self.node);
            }
            self.api.counters.event_loop.allocations = allocations().wrapping_sub(allocated);
            self.api.counters.event_loop.add_round(os::now().since(woken));
            if self.asked.quit {
                let has_left = self.node.has_left();
                return Err(if has_left { Halt::ProgramsInterrupted } else { Halt::Interrupted });
            }
        }
        // The clients get the rest of their answers, for example the one that told the node to leave.
        let until = os::now() + LAST_ANSWERS;
        self.serve();
        while self.api.has_work && os::now() < until {
            self.serve();
        }
        Ok(())
    }

    pub(crate) fn has_left(&self) -> bool {
        self.node.has_left()
    }

    /// Returns whether the loop may end: the node has left or stopped, and the agent's programs have ended or used up
    /// their time.
    fn has_ended(&mut self) -> bool {
        let now = os::now();
        if !self.has_stopped {
            self.has_stopped = self.node.has_left() || self.with_parts().may_stop(now);
            if !self.has_stopped {
                return false;
            }
            log_departure(self.node);
            log_kept_claim(self.node);
            if self.node.has_left() {
                // A node that has left cannot renew the leases of its locks, and the loop does not wake up when they
                // end. So the clients lose their locks at once.
                self.locks.lose_leases();
                self.api.wake();
            }
            self.lose_messages();
            self.flush();
        }
        !(E::IS_PROCESS && self.children.stop(now, self.api.events))
    }

    fn wait(&mut self, events: &mut Events) -> Result<(), Halt> {
        match self.poll.wait(events, self.timeout()) {
            // `EINTR`: a debugger, or a machine that wakes up, has interrupted the call, and there are no events.
            Ok(()) | Err(Errno::EINTR) => Ok(()),
            Err(error) => Err(Halt::Wait(error)),
        }
    }

    fn timeout(&self) -> Option<Duration> {
        if self.udp.is_readable || self.api.has_work {
            return Some(Duration::ZERO);
        }
        let next = self.manager.poll_timeout().min(self.children.poll_timeout());
        let next = self.joining.poll_timeout().min(next);
        let next = self.clock.poll_timeout().min(next);
        let next = self.voting.poll_timeout().min(next);
        // Locks and messages stay due until their datagrams are sent. While the node cannot send, the loop ignores
        // them. Otherwise, it would never sleep.
        let can_send = !self.node.has_left() && !self.udp.is_full();
        let parts = self.locks.poll_timeout().min(self.messages.poll_timeout());
        let next = if can_send { parts.min(next) } else { next };
        let next = self.keys.poll_timeout(os::now()).min(next);
        let next = self.node.poll_timeout().map_or(next, |due| due.min(next));
        let next = self.api.server.poll_timeout().map_or(next, |due| due.min(next));
        let next =
            self.embedder.as_ref().map_or(next, |embedder| embedder.poll_timeout().min(next));
        Some(next.since(os::now()))
    }

    fn handle_events(&mut self, events: &Events) {
        for event in events.iter() {
            match event.token() {
                UDP => {
                    self.udp.is_readable |= event.is_readable() || event.is_error();
                    self.udp.resume(&self.poll);
                }
                SIGNALS if E::IS_PROCESS => self.handle_signals(),
                NAMES => self.joining.lookup.handle_event(),
                // Each round calls `flush`, which reads the results of disk writes.
                DISK => {}
                PROGRAM if E::IS_PROCESS => self.children.handle_output(os::now()),
                EMBEDDER => self.api.has_work = true,
                _ => self.api.handle_event(&event),
            }
        }
    }

    /// The node answers each datagram before the next is read, because its room for answers is limited.
    fn receive(&mut self, incoming: &mut Buffer) {
        for _ in 0..BATCH {
            if !self.udp.is_readable {
                return;
            }
            match self.udp.receive(incoming) {
                Received::Nothing => self.udp.is_readable = false,
                Received::Datagram(from, _) if !allows(self.udp.allowed, from) => {
                    self.node.note_not_allowed();
                }
                Received::Datagram(from, len) => {
                    // The machine may have been paused since the last datagram. With the old clock reading, a former
                    // leader would still grant locks.
                    self.clock.time.refresh(self.node);
                    // The node counts what it rejects.
                    let accepted =
                        self.with_parts().handle_datagram(os::now(), from, &incoming[..len]);
                    if let Err(reject) = accepted {
                        say(Level::Debug, format_args!("reject={reject} from={from} bytes={len}"));
                    }
                    self.flush();
                }
            }
        }
    }

    /// Tells the locks and the messages about disruptions of the machine, and returns the node with both.
    fn with_parts(&mut self) -> WithParts<'_, CAPACITY, Parts<'_>> {
        let disruptions = self.clock.time.disruptions();
        self.locks.follow_disruptions(disruptions);
        self.messages.follow_disruptions(disruptions);
        self.node.with_locks(&mut self.locks.core).with_messages(&mut self.messages.core)
    }

    fn handle_timeout(&mut self) {
        // The machine may have been paused since the last reading of the clock.
        self.clock.time.refresh(self.node);
        let mut node = self.with_parts();
        let now = os::now();
        if node.poll_timeout().is_some_and(|due| due <= now) {
            node.handle_timeout(now);
        }
        self.flush();
    }

    fn watch_clock(&mut self) {
        self.clock.run(os::now(), self.node);
        self.report_clock();
    }

    /// Adds an event if the state of the bounded clock has changed. Requests to the API may read the clock and notice a
    /// change, so `serve` also calls this method.
    fn report_clock(&mut self) {
        if self.clock.has_changed() {
            log_lines::event(self.api.events.add_clock(&self.clock.time, os::unix_ms()));
            self.api.wake();
        }
    }

    fn serve(&mut self) {
        let now = os::now();
        let is_due = self.embedder.as_ref().is_some_and(|embedder| embedder.poll_timeout() <= now);
        if !self.api.is_due(now) && !self.asked.dump && !is_due {
            return;
        }
        self.update_counters();
        let voting = self.voting_status(now);
        let ApiServer { server, has_work, about, events, counters, holds, is_ready, .. } =
            &mut self.api;
        let mut api = Api {
            node: self.node,
            seeds: self.joining.seeds,
            locks: self.locks,
            messages: self.messages,
            keys: &mut self.keys,
            about,
            events,
            true_time: &mut self.clock.time,
            counters,
            holds,
            voting: &voting,
            ready: *is_ready
                && !voting.awaits_disk
                && !voting.awaits_clock
                && !voting.awaits_council
                && !voting.awaits_replacement,
            now,
        };
        let serve = self.settings.api.serve;
        *has_work = serve.is_some_and(|serve| serve(server, now, &self.poll, &mut api));
        if let Some(embedder) = &mut self.embedder {
            embedder.serve(&mut api);
        }
        if E::IS_PROCESS && core::mem::take(&mut self.asked.dump) {
            log_lines::dump(&api);
        }
        self.report_clock();
        self.api.log_refusals(now);
        self.flush();
    }

    fn voting_status(&self, now: Instant) -> VotingStatus {
        let Self { node, voting, readiness, founding, .. } = self;
        let council = &self.settings.council;
        let has_claim_store = council.bootstrap == Bootstrap::FoundingClaim;
        VotingStatus {
            disk: voting.trouble(),
            awaits_disk: readiness.awaits_disk(now, node, voting),
            awaits_clock: readiness.awaits_clock(node),
            awaits_council: readiness.awaits_council(now, node, has_claim_store),
            awaits_replacement: readiness.awaits_replacement(now, node, voting.former_id),
            new_id: voting.new_id,
            is_running: !self.has_stopped,
            not_founding: founding.error,
            awaits_founders: founding.awaits_founders(node),
            claim_fails: self.claim.fails,
            constants: council.constants,
            council_since: readiness.council_since(),
        }
    }

    fn update_counters(&mut self) {
        let counters = &mut self.api.counters;
        counters.http = self.api.server.stats();
        counters.send_dropped = self.udp.send_dropped;
        counters.receive_dropped = self.udp.receive_dropped();
        counters.log_dropped = dropped();
        counters.state_errors =
            self.joining.state_errors().wrapping_add(self.voting.state_errors());
        counters.hooks = self.children.hook_stats();
    }

    /// Updates the seeds and the advertised address, and founds a council if the options say so.
    fn join(&mut self) -> Result<(), StartError> {
        let (now, seeks_founders) = (os::now(), self.founding.seeks_founders(self.node));
        self.joining.run(now, &self.poll, self.node, &self.udp, seeks_founders);
        if let Some(address) = self.joining.choose_better_address(self.node) {
            self.restart_node(address, "the route to other machines is known now")?;
            return self.join();
        }
        if let Some(address) = self.joining.choose_reachable_address(now, self.node, &self.voting) {
            self.joining.add_members(self.node);
            self.give_up_leases();
            self.restart_node(address, "the addresses or the routes of the machine have changed")?;
            return self.join();
        }
        self.founding.run(now, &self.joining, self.node);
        self.call_claim_store();
        self.flush();
        Ok(())
    }

    fn call_claim_store(&mut self) {
        let now = os::now();
        if self.has_stopped {
            // A call that nobody takes would keep the loop awake.
            let _ = self.node.poll_claim(now);
        } else if E::IS_PROCESS {
            self.children.call_claim_store(now, &self.poll, self.node, &mut self.claim);
        } else if let Some(embedder) = &mut self.embedder {
            embedder.call_claim_store(now, self.node, &mut self.claim);
        }
    }

    /// Gives up the leadership and the locks of this node.
    fn give_up_leases(&mut self) {
        // This call makes the node stop leading. Its other effects do not matter, because the node starts anew.
        self.node.handle_disruption(os::now());
        self.locks.lose_leases();
        self.flush();
    }

    /// Tells the clients that no more answers to their messages will come.
    fn lose_messages(&mut self) {
        self.messages.lose_calls(os::now());
        self.api.wake();
    }

    /// Starts the node again with another address. The other nodes see it as a new member.
    fn restart_node(&mut self, address: Address, why: &str) -> Result<(), StartError> {
        say(Level::Info, format_args!("addr={address} note=\"new address: {why}\""));
        self.lose_messages();
        // The new node knows no requests for locks.
        self.api.server.wake();
        let identity = self.voting.begin(address)?;
        // A client may have changed the tags since the start.
        let tags = String::<TAGS_BYTES>::try_from(self.node.status().own.tags).unwrap_or_default();
        let node = (&mut *self.node, &mut *self.locks);
        start_node_with_locks(self.settings, node, address, &tags, &identity)?;
        self.founding = Founding::new(&self.settings.council);
        self.children.abandon_claim();
        self.embedder.iter_mut().for_each(E::forget_claim_call);
        self.node.advertise_always();
        self.joining.seeds.sync_all();
        Ok(())
    }

    fn handle_signals(&mut self) {
        while let Some(request) = self.signals.as_ref().and_then(Signals::next) {
            match request {
                // The node is leaving or stopping already.
                Request::Terminate if self.node.is_shutting_down() => {}
                Request::Terminate if !self.leaves_on_sigterm => {
                    say(
                        Level::Info,
                        format_args!("signal=SIGTERM note=\"stopping; still a member\""),
                    );
                    self.locks.stop_waiting(os::now());
                    self.node.stop(os::now());
                }
                Request::Terminate => self.leave("SIGTERM"),
                Request::Interrupt if self.node.is_shutting_down() => self.asked.quit = true,
                Request::Interrupt => self.leave("SIGINT"),
                Request::Child => {
                    let now = os::now();
                    let lists = (&mut *self.joining.seeds, &mut *self.joining.spares);
                    self.children.handle_ends(now, lists, self.node, &mut self.claim);
                }
                Request::Reload => {
                    say(
                        Level::Info,
                        format_args!("signal=SIGHUP note=\"reading seeds and keys again\""),
                    );
                    self.joining.reload();
                    self.keys.reload();
                }
                Request::Dump => self.asked.dump = true,
            }
        }
    }

    fn leave(&mut self, signal: &str) {
        say(Level::Info, format_args!("signal={signal} note=leaving"));
        self.locks.stop_waiting(os::now());
        self.node.leave(os::now());
    }

    /// Does what the node asks for. Call this after each input of the node.
    fn flush(&mut self) {
        let now = os::now();
        self.voting.run(now, &self.poll, self.joining.state_dir(), self.node);
        let clocks = Now { mono: now, window: self.clock.time.window() };
        self.readiness.note(&clocks, self.node, &self.settings.council.constants);
        self.api.counters.syncs.update(now, self.node.poll_persist().is_none());
        if let Some(trouble) = self.voting.poll_trouble() {
            log_lines::event(self.api.events.add_disk(trouble, os::unix_ms()));
            self.api.wake();
        }
        // If this node stops claiming to lead, log this before any datagram leaves. Otherwise, the next leader could
        // log its own claim first.
        self.lease_log.update(self.node, self.clock.time.window());
        self.send(now);
        // A leader serves its own requests while it sends, which may change the record.
        if self.node.poll_persist().is_some() {
            self.voting.run(now, &self.poll, self.joining.state_dir(), self.node);
        }
        self.report_events();
        while self.locks.run(now) {
            while let Some(slot) = self.locks.poll_waiter() {
                self.api.wake_slot(slot);
            }
            self.report_events();
        }
        if self.locks.core.has_new_overview() {
            self.api.wake_topic(Topic::Changes);
        }
        let clocks = Now { mono: now, window: self.clock.time.window() };
        if self.messages.run(self.node, &clocks) {
            self.api.wake_topic(Topic::Changes);
        }
        let directory = self.joining.state_dir().map(|(_, directory, _)| directory);
        if self.keys.run(now, &self.poll, directory, self.node, self.messages) {
            self.send(now);
            self.api.wake();
        }
    }

    #[inline(never)]
    fn report_events(&mut self) {
        while let Some(report) = self.locks.poll_report() {
            log_lines::event(self.api.events.add_lock(&report, os::unix_ms()));
            self.api.wake_topic(Topic::Feed);
        }
        while let Some(event) = self.node.poll_event() {
            let record = self.api.events.add(self.node, &event, os::unix_ms());
            log_lines::event(record);
            // A node that knows a leader is ready, even if no seed answers.
            self.api.is_ready |= matches!(record.kind, Kind::Joined | Kind::First | Kind::Leader);
            self.api.wake();
        }
    }

    #[inline(never)]
    fn send(&mut self, mut now: Instant) {
        while !self.udp.is_full() {
            // A node with keys may need a new session before it seals the next datagram.
            if self.node.keyring().is_some() {
                match self.session.check(&mut self.clock.time, self.node, os::now) {
                    Ok(time) => now = time,
                    Err(_) => return,
                }
            }
            let disruptions = self.clock.time.disruptions();
            self.locks.follow_disruptions(disruptions);
            self.messages.follow_disruptions(disruptions);
            let node = self.node.with_locks(&mut self.locks.core);
            let mut node = node.with_messages(&mut self.messages.core);
            let Some(transmit) = node.poll_transmit(now, &mut self.udp.outgoing) else {
                return;
            };
            if !can_send_to(self.api.about.bound, transmit.to) {
                self.udp.send_dropped += 1;
                self.node.note_other_family(transmit.to);
            } else if self.udp.send(now, self.node, transmit, &self.poll) == Sent::Full {
                return;
            }
            now = os::now();
        }
    }
}
