//! Lost voters may have had greater fencing tokens than the next council has. A node that knows their last term tells
//! the leader of that council, which then raises its tokens. Section 2.16 of `docs/wire.md` has the rules.

use heapless::Vec;

use super::Announcement;
use crate::address::Address;
use crate::council::EndedCouncil;

#[derive(Debug)]
pub(super) struct LastTerm {
    /// An ended council, and the last term that a node has had there. That may be above the one in the claim.
    last: EndedCouncil,
    /// The nodes that have to be told: the leader of another council, and the member that has announced it. This node
    /// may not reach the leader.
    behind: Vec<Address, 2>,
}

impl LastTerm {
    pub(super) const NONE: Self = Self { last: EndedCouncil::NONE, behind: Vec::new() };

    pub(super) const fn get(&self) -> EndedCouncil {
        self.last
    }

    /// From now on, this node tells each leader of another council whose term is not above the `last` one. It tells
    /// this `leader` at once.
    pub(super) fn set(&mut self, last: EndedCouncil, leader: Option<Address>) {
        (self.last, self.behind) = (last, leader.into_iter().collect());
    }

    pub(super) fn note_announcement(&mut self, from: Address, told: &Announcement) {
        let is_behind =
            ![0, told.cluster].contains(&self.last.cluster) && told.id.term <= self.last.term;
        if let Some(leader) = told.leader().filter(|_| is_behind) {
            self.behind = Vec::from_array([leader, from]);
            if from == leader {
                self.behind.pop();
            }
        }
    }

    /// The next node that has to be told. It may be this one.
    pub(super) fn poll_receiver(&mut self) -> Option<Address> {
        self.behind.pop()
    }
}
