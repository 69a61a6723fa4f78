//! Events about the council: changes of the leader and of the voters, and problems.

use heapless::Vec;

use crate::address::Address;
use crate::council::{Council, LONG_DISK_STALL, Term};
use crate::event::Event;
use crate::limits::BEACON_ADDRESSES;
use crate::time::{Duration, Instant};

/// The shortest time between two reports of the same kind of problem.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// A record that the driver has not stored within this time is a problem.
const PERSIST_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of kinds of problems: another council, another list of founders, a record that is not stored.
const PROBLEMS: usize = 3;

/// Stands for "no problem". All bytes of this event are zero, because all bytes of `Node::EMPTY` have to be zero.
const NONE: Event = Event::Joined;

#[derive(Debug)]
pub(super) struct Reports {
    /// For each kind of problem, the event that the application has not read yet, or `NONE`.
    problems: [Event; PROBLEMS],
    /// For each kind of problem, when it may be reported again.
    quiet_until: [Instant; PROBLEMS],
    /// Since when a record waits to be stored; `FAR_FUTURE` = none waits.
    unsaved_since: Instant,
    /// The driver has failed to store that record.
    has_write_failed: bool,
    /// The leader in the last [`Event::Leader`], if that event named one.
    leader: Option<(Address, Term)>,
    /// The leader that the last [`Event::Leader`] replaced, if there was one.
    former_leader: Option<Address>,
    /// The voters at the last call of `report_voters`.
    voters: Vec<Address, BEACON_ADDRESSES>,
}

impl Reports {
    /// All bytes are zero, so `unsaved_since` is not `FAR_FUTURE` yet. `Node::init` sets it.
    pub(super) const EMPTY: Self = Self {
        problems: [NONE; PROBLEMS],
        quiet_until: [Instant::ZERO; PROBLEMS],
        unsaved_since: Instant::ZERO,
        has_write_failed: false,
        leader: None,
        former_leader: None,
        voters: Vec::new(),
    };

    /// The reports of a node that starts again. They keep the leader, so that the next [`Event::Leader`] tells the
    /// application that this leader is lost.
    pub(super) fn with_leader_only(&self) -> Self {
        Self { leader: self.leader, ..Self::EMPTY }
    }

    /// Reports a problem, unless one of the same kind was reported less than [`REPORT_INTERVAL`] ago.
    pub(super) fn report(&mut self, now: Instant, problem: Event) {
        let place = match problem {
            Event::OtherFounders { .. } => 1,
            Event::NotPersisted => 2,
            _ => 0,
        };
        if now >= self.quiet_until[place] {
            self.quiet_until[place] = now + REPORT_INTERVAL;
            self.problems[place] = problem;
        }
    }

    /// Reports a problem if a record has waited for [`PERSIST_TIMEOUT`], and the driver has not stored it.
    fn check_persistence(&mut self, council: &Council, now: Instant) {
        if council.poll_persist().is_none() {
            self.note_persisted();
        } else if self.unsaved_since == Instant::FAR_FUTURE {
            self.unsaved_since = now;
        } else if now.since(self.unsaved_since) >= PERSIST_TIMEOUT {
            self.report(now, Event::NotPersisted);
        }
    }

    /// For how long the driver has stored nothing, although a record is waiting. An error counts as a long stall.
    pub(super) fn unsaved_for(&self, now: Instant) -> Duration {
        if self.has_write_failed { LONG_DISK_STALL } else { now.since(self.unsaved_since) }
    }

    pub(super) const fn note_failed_write(&mut self) {
        self.has_write_failed = true;
    }

    /// Notes that the driver has stored a record. [`PERSIST_TIMEOUT`] begins anew for the next one.
    pub(super) fn note_persisted(&mut self) {
        (self.unsaved_since, self.has_write_failed) = (Instant::FAR_FUTURE, false);
    }

    /// The next event about the council: a problem, or a change of the leader or the voters.
    pub(super) fn poll_event(
        &mut self,
        now: Instant,
        council: &Council,
        leader: Option<(Address, Term)>,
        voters: &Vec<Address, BEACON_ADDRESSES>,
    ) -> Option<Event> {
        self.check_persistence(council, now);
        let event = self.next_problem().or_else(|| self.report_leader(leader));
        event.or_else(|| self.report_voters(voters))
    }

    pub(super) const fn former_leader(&self) -> Option<Address> {
        self.former_leader
    }

    fn next_problem(&mut self) -> Option<Event> {
        let next = self.problems.iter_mut().find(|event| !matches!(**event, NONE))?;
        Some(core::mem::replace(next, NONE))
    }

    fn report_leader(&mut self, leader: Option<(Address, Term)>) -> Option<Event> {
        if leader == self.leader {
            return None;
        }
        let former = core::mem::replace(&mut self.leader, leader);
        self.former_leader = former.map(|(address, _)| address);
        let term = leader.or(former).map_or(Term::ZERO, |(_, term)| term);
        Some(Event::Leader { address: leader.map(|(address, _)| address), term })
    }

    /// Reports that the voters have changed. If only their order has changed, there is no event.
    fn report_voters(&mut self, voters: &Vec<Address, BEACON_ADDRESSES>) -> Option<Event> {
        if *voters == self.voters {
            return None;
        }
        let is_same = voters.len() == self.voters.len()
            && voters.iter().all(|address| self.voters.contains(address));
        self.voters.clone_from(voters);
        (!is_same).then_some(Event::Voters)
    }
}
