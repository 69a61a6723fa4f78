//! The addresses to which a voter returns.
//!
//! When a machine loses an address, its node moves to another address of the machine. There, the node may have no vote,
//! or other nodes may be unable to reach it. So the node returns when the machine has the former address again.

use std::os::fd::BorrowedFd;

use midge::{Address, Duration, Instant, Node, Status};

use super::joining::is_alone;
use super::voting::Voting;
use super::{advertise, signals};
use crate::council_file::{VotingAddresses, voting_addresses};
use crate::os;
use crate::poll::{Events, Poll};

/// The longest time for which a node waits at its start for one of its former addresses.
const WAIT: Duration = Duration::from_secs(10);
/// How often a waiting node checks whether the machine has one of these addresses.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The preferred address comes first. The list is empty if the node has no address to return to.
pub(super) struct FormerAddresses(VotingAddresses);

impl FormerAddresses {
    pub(super) const NONE: Self = Self(VotingAddresses::new());

    /// The addresses of the voter whose record is in this directory.
    pub(super) fn read(directory: BorrowedFd<'_>, bound: Address, keeps_vote: bool) -> Self {
        let mut addresses = voting_addresses(directory).unwrap_or_default();
        addresses.retain(|address| advertise::can_advertise(*address, bound));
        if keeps_vote {
            // The node has its vote at every address, so it returns only to the one that it prefers.
            addresses.truncate(1);
        }
        Self(addresses)
    }

    pub(super) fn first(&self) -> Option<Address> {
        self.0.first().copied()
    }

    /// The first of these addresses that the machine has.
    pub(super) fn find(&self) -> Option<Address> {
        self.0.iter().copied().find(|address| advertise::has_address(*address))
    }

    /// Like [`find`](Self::find), but also notes that the node starts at this address.
    pub(super) fn take_for_start(&mut self) -> Option<Address> {
        let address = self.find()?;
        self.note_start(address);
        Some(address)
    }

    /// Notes that the node starts at the address `own`. If `own` is in the list, only the addresses before it remain,
    /// because the node prefers them.
    pub(super) fn note_start(&mut self, own: Address) {
        let at = self.0.iter().position(|address| *address == own);
        self.0.truncate(at.unwrap_or(self.0.len()));
    }

    /// Waits until the machine has one of these addresses, but not longer than [`WAIT`]. The machine may still be
    /// booting, and without `--keep-vote`, the node would have no vote at another address.
    pub(super) fn wait(&self, poll: &mut Poll, takes_signals: bool) {
        let mut events = Events::new();
        let deadline = os::now() + WAIT;
        while !self.0.is_empty() && self.find().is_none() && os::now() < deadline {
            if takes_signals && signals::is_told_to_end() {
                return;
            }
            // If a signal interrupts the wait, the loop checks again.
            let _ = poll.wait(&mut events, Some(CHECK_INTERVAL));
        }
    }

    /// Notes that the machine of a voter has lost this address, so that the node returns there later. If the list
    /// already has an address, the node returns to that one instead.
    pub(super) fn note_lost(&mut self, address: Address, bound: Address) {
        if self.0.is_empty() && advertise::can_advertise(address, bound) {
            let _ = self.0.push(address);
        }
    }

    /// Whether the node may move to another address because no member answers it. A voter may do so only if it is
    /// already away from the address that it prefers.
    pub(super) fn may_move<const N: usize>(&self, node: &Node<N>) -> bool {
        let Status { joined, isolated, .. } = node.status();
        let stays = node.council().has_vote() && self.0.is_empty();
        (isolated || !joined) && !stays
    }

    /// Clears the list when the node has settled at its present address: it has found other members and a leader, and
    /// need not [return](Voting::must_return). A node that leads alone keeps the list, because other nodes may be
    /// unable to reach it.
    pub(super) fn update<const N: usize>(&mut self, now: Instant, node: &Node<N>, voting: &Voting) {
        let Some(former) = self.first() else { return };
        let has_leader = !is_alone(&node.status()) && node.may_have_leader(now);
        if has_leader && !voting.must_return(now, former, node) {
            self.0.clear();
        }
    }
}
