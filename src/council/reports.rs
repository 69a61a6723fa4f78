//! Events about the council: changes of the leader and of the voters, and problems.

use core::mem::discriminant;

use heapless::Vec;

use super::{Configuration, Term, Voters};
use crate::address::Address;
use crate::event::Event;
use crate::time::{Duration, Instant};

/// The shortest time between two reports of one kind of problem.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// Another council, another list of founders, a shared id.
const PROBLEMS: usize = 3;

#[derive(Clone, Copy, Debug)]
struct Problem {
    event: Event,
    at: Instant,
    is_read: bool,
}

#[derive(Debug)]
pub(crate) struct Reports {
    /// The last problem of each kind.
    problems: Vec<Problem, PROBLEMS>,
    /// The leader in the last [`Event::Leader`], and in the one before. The address is `NONE` if there was none.
    leader: (Address, Term),
    former_leader: Address,
    /// The voters at the last [`Event::Voters`].
    voters: Voters,
}

impl Reports {
    pub(crate) const NONE: Self = Self {
        problems: Vec::new(),
        leader: (Address::NONE, Term::ZERO),
        former_leader: Address::NONE,
        voters: Vec::new(),
    };

    /// Reports a problem, unless one of its kind was reported lately.
    pub(crate) fn report(&mut self, now: Instant, event: Event) {
        self.problems.retain(|it| now < it.at + REPORT_INTERVAL);
        if self.problems.iter().all(|it| discriminant(&it.event) != discriminant(&event)) {
            let _ = self.problems.push(Problem { event, at: now, is_read: false });
        }
    }

    pub(crate) fn former_leader(&self) -> Option<Address> {
        Some(self.former_leader).filter(|it| *it != Address::NONE)
    }

    pub(crate) fn poll_event(
        &mut self,
        leader: Option<(Address, Term)>,
        configuration: &Configuration,
    ) -> Option<Event> {
        if let Some(problem) = self.problems.iter_mut().find(|it| !it.is_read) {
            problem.is_read = true;
            return Some(problem.event);
        }
        let (former, last_term) = self.leader;
        let leader = leader.unwrap_or((Address::NONE, last_term));
        if leader != self.leader {
            (self.leader, self.former_leader) = (leader, former);
            let address = Some(leader.0).filter(|it| *it != Address::NONE);
            return Some(Event::Leader { address, term: leader.1 });
        }
        let voters = &configuration.old;
        if configuration.is_joint() || *voters == self.voters {
            return None;
        }
        let is_same =
            voters.len() == self.voters.len() && voters.iter().all(|it| self.voters.contains(it));
        self.voters.clone_from(voters);
        (!is_same).then_some(Event::Voters)
    }
}
