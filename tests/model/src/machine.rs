//! One machine: the real code of the council, with a disk and clocks.

use std::iter;

use midge::council::{
    Ack, Body, Constants, Council, Message, NOBODY, Now, Record, Refused, Role, Rules, Settings,
    State, Version, Voter,
};
use midge::{Address, Instant, TimeWindow};

use crate::history::Violation;

/// The greatest drift of monotonic clocks that the council allows for, in millionths.
const DRIFT_PPM: u32 = 100_000;
/// The constants of a council, unless a scenario has others.
pub const CONSTANTS: Constants = Constants {
    lease_ms: 1_000,
    promise_ms: 1_000,
    drift_ppm: DRIFT_PPM,
    heartbeat_ms: 250,
    voters: 0,
};
/// A step of time. On an exact clock, it is just longer than the shortest election timeout, and two steps are just
/// longer than a lease.
const STEP_MS: i64 = 510;
/// The length of a client lease: more than one step of time, and less than two.
const CLIENT_LEASE_MS: u32 = 600;
const NS_PER_MS: i64 = 1_000_000;
const START_NS: i64 = 1_700_000_000_000_000_000;
const START_MONO_US: i64 = 1_000_000_000;

/// The clocks of the machines.
///
/// - Monotonic clocks: that of the first machine is slow, and the others are fast. They drift as much as the council
///   allows for, or far more with [`Clocks::WrongMonotonic`].
/// - Bounded clocks are exact. Wider windows would only make nodes more careful.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clocks {
    /// Monotonic clocks only.
    Monotonic,
    /// Both kinds of clocks.
    Both,
    /// Both kinds, but the monotonic clocks drift more than the council allows for. So two nodes may claim to lead at
    /// the same time, if both claims rest on these clocks alone: see [`Council::is_safe_on_either`].
    WrongMonotonic,
}

impl Clocks {
    const fn are_within_bounds(self) -> bool {
        !matches!(self, Self::WrongMonotonic)
    }

    /// The drift of the monotonic clock of a machine, in millionths; positive = fast.
    const fn drift_ppm(self, place: u8) -> i64 {
        match (self.are_within_bounds(), place) {
            (true, 0) => -(DRIFT_PPM as i64),
            (true, _) => DRIFT_PPM as i64,
            (false, 0) => -500_000,
            (false, _) => 1_000_000,
        }
    }
}

/// What does not change during a scenario.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    pub rules: Rules,
    pub clocks: Clocks,
    /// The constants that the council is founded with.
    pub constants: Constants,
    /// The constants that the leader may be asked to change to.
    pub other_constants: &'static [Constants],
}

/// The number of machines. They are counted from 0.
pub(crate) const MACHINES: usize = 4;

impl Setting {
    /// The clock reading of a machine after `time` steps.
    fn read(&self, place: u8, time: u8) -> Now {
        let passed_us = i64::from(time) * STEP_MS * 1_000;
        let local_us = passed_us * (1_000_000 + self.clocks.drift_ppm(place)) / 1_000_000;
        let now_ns = START_NS + i64::from(time) * STEP_MS * NS_PER_MS;
        Now {
            mono: Instant::from_micros((START_MONO_US + local_us) as u64),
            window: TimeWindow::new(now_ns, now_ns).filter(|_| self.clocks != Clocks::Monotonic),
        }
    }
}

/// What can happen to one machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Event {
    /// It founds a council alone.
    Found,
    /// It founds a council together with two others. The founders are the first three machines.
    FoundWith,
    /// The message with this number arrives.
    Receive(u32),
    /// Its timer fires.
    Wake,
    /// Its disk stops writing.
    Stick,
    /// Its disk writes everything that waits, and goes on as usual.
    Write,
    /// It restarts with its disk.
    Restart,
    /// It restarts without its disk, as a new node.
    Replace,
    /// The leader is asked to change to the voters with these ids. A 0 stands for no voter.
    ChangeVoters([u8; 3]),
    /// The leader is asked to change to the constants with this index in [`Setting::other_constants`].
    ChangeConstants(u8),
    /// The leader is asked to transfer its leadership.
    Transfer,
    /// A client asks for a client lease.
    RequestLease,
}

/// The effect of an event.
pub(crate) struct Outcome {
    pub(crate) machine: Machine,
    pub(crate) sent: Vec<Message>,
    /// For each proposal: the version that it was made from, and the new replicated state.
    pub(crate) proposed: Vec<(Version, State)>,
    /// A client has got a client lease, which outlasts the next step of time.
    pub(crate) grants_client_lease: bool,
    pub(crate) violation: Option<Violation>,
}

/// A node and its disk.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Machine {
    place: u8,
    pub(crate) council: Council,
    disk: Option<Record>,
    pub(crate) is_disk_stuck: bool,
}

pub(crate) fn voter(id: u8) -> Voter {
    Voter { id: u64::from(id), address: Address::v4([10, 0, 0, id], 6434) }
}

/// The cluster id of a council that this machine founds. Each machine has a different one.
fn cluster(place: u8) -> u64 {
    (u64::from(place) + 1) << 32
}

fn settings(id: u8, rules: Rules) -> Settings {
    Settings { me: voter(id), require_clock: false, rules }
}

impl Machine {
    /// A machine that has never run. Its node id is `place + 1`, because the id 0 stands for no node.
    pub(crate) fn new(place: u8, setting: &Setting) -> Self {
        let settings = settings(place + 1, setting.rules);
        let council = Council::new(settings, 0, &setting.read(place, 0));
        Self { place, council, disk: None, is_disk_stuck: false }
    }

    pub(crate) fn id(&self) -> u8 {
        self.council.record().node as u8
    }

    /// Whether a timer of the node is due.
    pub(crate) fn is_due(&self, setting: &Setting, time: u8) -> bool {
        let now = setting.read(self.place, time);
        self.council.poll_timeout().is_some_and(|at| at <= now.mono)
    }

    /// Whether the node claims to lead.
    pub(crate) fn claims(&self, setting: &Setting, time: u8) -> bool {
        self.council.claim(&setting.read(self.place, time)).is_ok()
    }

    /// Whether a claim of the node has to be safe: no other node may claim to lead at the same time. If the monotonic
    /// clocks are wrong, some claims need not be safe: see [`Clocks::WrongMonotonic`].
    pub(crate) fn must_claim_be_safe(&self, setting: &Setting, time: u8) -> bool {
        let now = setting.read(self.place, time);
        setting.clocks.are_within_bounds() || self.council.is_safe_on_either(&now)
    }

    /// The effect of an event. `message` is the one that arrives with [`Event::Receive`], and `None` for other events.
    pub(crate) fn after(
        &self,
        event: Event,
        message: Option<&Message>,
        setting: &Setting,
        time: u8,
    ) -> Outcome {
        let now = setting.read(self.place, time);
        let mut machine = self.clone();
        let grants_client_lease = event == Event::RequestLease
            && machine.council.grant_client_lease(&now, CLIENT_LEASE_MS).is_some();
        let handled = message.map(|message| machine.council.handle_message(&now, message));
        machine.change(event, setting, &now);
        let mut proposed = Vec::new();
        machine.note_proposal(self.council.role(), self.council.record().state.id, &mut proposed);
        machine.write(&now, &mut proposed);
        let sent: Vec<Message> = iter::from_fn(|| machine.council.poll_message(&now)).collect();
        let violation = if handled == Some(Err(Refused::Impossible)) {
            Some(Violation::Refused)
        } else {
            sent.iter().any(|m| !machine.may_send(m)).then_some(Violation::SentBeforeWrite)
        };
        Outcome { machine, sent, proposed, grants_client_lease, violation }
    }

    fn change(&mut self, event: Event, setting: &Setting, now: &Now) {
        let council = &mut self.council;
        match event {
            // The caller has handled these two events.
            Event::Receive(_) | Event::RequestLease => {}
            Event::Found => {
                council.found(now, cluster(self.place), setting.constants);
            }
            Event::FoundWith => {
                let all = [1, 2, 3].map(voter).into_iter().collect();
                // The 0 stands for the hash of the list of founders. All founders have the same list.
                council.found_with(now, cluster(self.place), &all, 0, setting.constants);
            }
            Event::Wake => council.handle_timeout(now),
            Event::Stick => self.is_disk_stuck = true,
            Event::Write => self.is_disk_stuck = false,
            Event::Restart => self.restart(self.id(), setting, now),
            Event::Replace => {
                self.disk = None;
                self.restart(self.id() + MACHINES as u8, setting, now);
            }
            Event::ChangeVoters(ids) => {
                let to = ids.iter().filter(|id| **id != 0).map(|id| voter(*id)).collect();
                let _ = council.change_voters(now, &to);
            }
            Event::ChangeConstants(which) => {
                let to = setting.other_constants[which as usize];
                let _ = council.change_constants(now, to);
            }
            Event::Transfer => {
                let _ = council.transfer(now, NOBODY);
            }
        }
    }

    fn restart(&mut self, id: u8, setting: &Setting, now: &Now) {
        let settings = settings(id, setting.rules);
        self.council = match &self.disk {
            Some(record) => Council::restore(settings, record.clone(), 0, now),
            None => Council::new(settings, 0, now),
        };
        self.is_disk_stuck = false;
    }

    /// Writes the waiting records to the disk, unless the disk is stuck.
    fn write(&mut self, now: &Now, proposed: &mut Vec<(Version, State)>) {
        while !self.is_disk_stuck
            && let Some((change, record)) = self.council.poll_persist()
        {
            let (role, before) = (self.council.role(), record.state.id);
            self.disk = Some(record.clone());
            self.council.handle_persisted(now, change);
            self.note_proposal(role, before, proposed);
        }
    }

    /// The node had this `role` and the version `before` when the step began.
    fn note_proposal(&self, role: Role, before: Version, proposed: &mut Vec<(Version, State)>) {
        let state = &self.council.record().state;
        // A leader may abandon a change of voters and step down in one step.
        let is_last = role == Role::Leader && state.id.term == before.term && state.id > before;
        if is_last || self.council.role() == Role::Leader && state.id != before {
            proposed.push((before, state.clone()));
        }
    }

    /// Whether the node may send this message. Before a vote, a heartbeat or an acknowledgement, the record must be on
    /// the disk. A request for votes needs only its version there. Refusals need no record: `Voted` without a report,
    /// and `Ack` with the number 0.
    fn may_send(&self, message: &Message) -> bool {
        let on_disk = |holds: &dyn Fn(&Record) -> bool| {
            self.disk.as_ref().is_some_and(|r| r.term == message.term && holds(r))
        };
        match &message.body {
            Body::Voted { report: Some(_) } => on_disk(&|r| r.voted_for == message.to.id),
            Body::Vote { id, .. } => self.disk.as_ref().is_some_and(|r| r.state.id == *id),
            Body::Append(_) => on_disk(&|r| r.voted_for == message.from.id),
            Body::Ack(Ack { number, id, .. }) if *number != 0 => on_disk(&|r| r.state.id == *id),
            _ => true,
        }
    }
}
