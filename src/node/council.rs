//! The methods with which a program asks the council, or asks something of it.

use heapless::Vec;

use super::Node;
use crate::address::Address;
use crate::council::{
    ClaimCall, Constants, Elected, Entry, EntryError, FoundError, Kernel, LeaderRequest, LeaseEnd,
    Mood, Now, Obstacle, Record, RecoverError, Reply, Role, Round, Term, Version, Voter, may_vote,
};
use crate::limits::VOTERS;
use crate::member::State;
use crate::time::{Instant, TimeWindow};
use crate::wire::Token;

/// Who leads, as far as this node can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// The address of the elected node; `None` if this node knows of none.
    pub leader: Option<Address>,
    /// Its term, or else the greatest known one. [`Term::token`] returns the fencing token.
    pub term: Term,
    /// Whether the leader has a valid lease.
    pub valid: Validity,
}

impl Leadership {
    /// The fencing token of this node, if it leads and has a valid lease.
    #[must_use]
    pub const fn own_token(&self) -> Option<u64> {
        match self.valid {
            Validity::Yes(_) => Some(self.term.token()),
            Validity::No | Validity::Unknown => None,
        }
    }
}

/// Whether the leader has a valid lease, as far as this node can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Validity {
    /// This node leads, and its lease is valid until the given end.
    Yes(LeaseEnd),
    /// This node knows no leader with a valid lease. It may know an elected node that waits for one.
    No,
    /// Another node seems to lead. Only that node itself can tell for certain.
    Unknown,
}

/// A voter, as this node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoterStatus {
    /// Its address.
    pub address: Address,
    /// Its node id.
    pub id: u64,
    /// The state of the member at that address, and since when it has it; `None` if there is none.
    pub state: Option<(State, Instant)>,
    /// Whether it is a live member. A member with another id at its address does not count.
    pub is_live: bool,
    /// Whether an election can count on it. The leader knows whether it is ready; other nodes, whether it is live.
    pub is_useful: bool,
    /// When it has last answered this node, and the version on its disk then. The leader asks all the time, and other
    /// voters while they have no leader.
    pub answered: Option<(Instant, Version)>,
}

/// The leader and the voters.
impl<const N: usize> Node<N> {
    /// The leader, as far as this node knows. `now` and `window` have to be fresh readings: with old ones, a lease that
    /// is over could seem valid.
    #[must_use]
    pub fn leader(&self, now: Instant, window: Option<TimeWindow>) -> Leadership {
        let now = Now { mono: now, window };
        let elected = self.council.elected(&self.swim, &now);
        let other =
            if elected.is_some_and(|it| it.leads) { Validity::Unknown } else { Validity::No };
        Leadership {
            leader: elected.map(|it| it.address),
            term: elected.map_or(self.record().term, |it| it.term),
            valid: self.kernel().lease(&now).map_or(other, Validity::Yes),
        }
    }

    /// The leader before the last [`Event::Leader`](crate::Event::Leader); `None` if there was none.
    #[must_use]
    pub fn former_leader(&self) -> Option<Address> {
        self.reports.former_leader()
    }

    /// The voters of the newest state that this node has: the old ones, and then the new ones.
    #[must_use]
    pub fn voters(&self, now: Instant) -> Vec<VoterStatus, { 2 * VOTERS }> {
        let status = |voter: &Voter| {
            let member = self.swim.member_of(voter);
            let address = member.map_or(voter.address, |it| it.address);
            let peer = self.kernel().peer(voter.id).filter(|it| it.answered_at != Instant::ZERO);
            VoterStatus {
                address,
                id: voter.id,
                state: self
                    .swim
                    .member(address)
                    .map(|it| it.state)
                    .zip(self.swim.last_change(address)),
                is_live: member.is_some_and(|it| it.is_live()),
                is_useful: self.is_useful(now, voter),
                answered: peer.map(|it| (it.answered_at, it.stored)),
            }
        };
        self.record().state.configuration.voters().map(status).collect()
    }

    /// Whether the [useful](VoterStatus::is_useful) voters can elect a leader after the loss of any one of them.
    #[must_use]
    pub fn is_fault_tolerant(&self, now: Instant) -> bool {
        let configuration = &self.record().state.configuration;
        let survives = |lost: &Voter| {
            configuration.has_quorum(&|it| it.id != lost.id && self.is_useful(now, it))
        };
        !configuration.old.is_empty() && configuration.voters().all(survives)
    }

    /// This node's record: its council, the voters and the constants. The disk may not have it yet.
    #[must_use]
    pub const fn record(&self) -> &Record {
        self.kernel().record()
    }

    /// The kernel of the council, which says why this node does not lead, for example.
    #[must_use]
    pub const fn kernel(&self) -> &Kernel {
        &self.council.kernel
    }

    /// Whether this node belongs to a council, with a vote or without one.
    #[must_use]
    pub const fn knows_council(&self) -> bool {
        self.record().council.is_some()
    }

    /// Whether this node lacks the tag `voter=never`.
    #[must_use]
    pub fn may_vote(&self) -> bool {
        may_vote(&self.swim.own_member())
    }

    /// A member that has told of a leader of another council within the last minute.
    #[must_use]
    pub fn other_council(&self, now: Instant) -> Option<Address> {
        self.council.other_council(now)
    }

    /// The node that leads, as far as this one knows.
    pub(super) fn known_leader(&self, now: Instant) -> Option<Elected> {
        self.council.elected(&self.swim, &self.clocks(now)).filter(|it| it.leads)
    }

    fn is_useful(&self, now: Instant, voter: &Voter) -> bool {
        match self.kernel().role() {
            Role::Leader => self.kernel().is_ready(now, voter.id),
            _ => self.swim.is_voter_live(voter),
        }
    }
}

/// Client leases, confirmations, and requests to the leader.
impl<const N: usize> Node<N> {
    /// Lets a client rely on this node as the leader for `for_ms` milliseconds. No other node leads until this time is
    /// over. Returns the end of this node's own lease; `None` if this node does not certainly lead for so long.
    pub fn grant_client_lease(
        &mut self,
        now: Instant,
        window: Option<TimeWindow>,
        for_ms: u32,
    ) -> Option<LeaseEnd> {
        self.council.kernel.grant_client_lease(&Now { mono: now, window }, for_ms)
    }

    /// Asks the voters whether this node still leads: its own clocks may have missed a pause of the machine. Returns
    /// `None`, and asks nobody, if this node does not lead by its own clocks.
    pub fn confirm(&mut self, now: Instant, window: Option<TimeWindow>) -> Option<Round> {
        self.council.kernel.confirm(&Now { mono: now, window })
    }

    /// Whether a quorum has acknowledged this `round` of [`confirm`](Self::confirm).
    #[must_use]
    pub fn is_confirmed(&self, round: Round) -> bool {
        self.kernel().is_confirmed(round)
    }

    /// Sends a request to the leader, which may be this node. It leaves with the next
    /// [`poll_transmit`](Self::poll_transmit). Returns a token for [`reply`](Self::reply); `None` while
    /// [`OWN_REQUESTS`](crate::limits::OWN_REQUESTS) requests are open, and before [`init`](Self::init).
    pub fn ask(&mut self, now: Instant, request: LeaderRequest) -> Option<Token> {
        self.id()?;
        let token = self.swim.draw_token();
        self.council.ask(now, token, request).then_some(token)
    }

    /// What has become of a request. An answer is returned only once.
    pub fn reply(&mut self, now: Instant, token: Token) -> Reply {
        self.council.reply(now, token)
    }

    /// Frees the place of a request whose answer nobody needs. The leader may still carry it out.
    pub fn cancel(&mut self, token: Token) {
        self.council.cancel(token);
    }
}

/// Founding, the claim, and forced recovery. A node forgets these calls at [`init`](Self::init), so a driver repeats
/// them at each start. They do no harm if the node has a council.
impl<const N: usize> Node<N> {
    /// Founds a council as soon as more than half of the seeds are live members, unless one of them knows a council or
    /// another founder has a lower id. Without seeds, the node first waits for five periods.
    ///
    /// # Errors
    /// A [`FoundError`]; nothing has changed.
    pub fn found(&mut self, now: Instant, constants: Constants) -> Result<(), FoundError> {
        self.with_council(now, |council, _, _| council.found(None, constants))
    }

    /// Like [`found`](Self::found), but waits until all nodes on the `list` have made this call, with the same
    /// addresses in any order.
    ///
    /// # Errors
    /// A [`FoundError`]; nothing has changed.
    pub fn found_with(
        &mut self,
        now: Instant,
        list: &[Address],
        constants: Constants,
    ) -> Result<(), FoundError> {
        self.with_council(now, |council, _, _| council.found(Some(list), constants))
    }

    /// Says that the driver has a claim store, and makes the calls of [`poll_claim`](Self::poll_claim). The node then
    /// founds a council whenever the store lets it, and leads only while the store names its council.
    ///
    /// # Errors
    /// A [`FoundError`]; nothing has changed.
    pub fn found_by_claim(&mut self, now: Instant, constants: Constants) -> Result<(), FoundError> {
        self.with_council(now, |council, swim, _| council.found_by_claim(swim, constants))
    }

    /// The call of the claim store that has to begin now. Ask after each input, as for datagrams. There is no further
    /// call until [`handle_claim`](Self::handle_claim) has got the answer, so the driver has to limit the time of a
    /// call.
    #[must_use]
    pub fn poll_claim(&mut self, now: Instant) -> Option<ClaimCall> {
        self.council.poll_claim(&mut self.swim, now)
    }

    /// Handles the entry that the store has after the last call: empty if it has none, and `None` if the call has
    /// failed. A write that has failed may still take effect.
    ///
    /// # Errors
    /// The answer is no entry. The call then counts as failed.
    pub fn handle_claim(&mut self, now: Instant, entry: Option<&str>) -> Result<(), EntryError> {
        self.with_council(now, |council, swim, now| council.handle_claim(swim, now, entry))
    }

    /// Whether the council has a claim, and this node has no store to read it from. Then it cannot lead, and gets no
    /// vote.
    #[must_use]
    pub const fn lacks_claim_store(&self) -> bool {
        self.knows_council() && self.council.lacks_claim_store()
    }

    /// The last entry that this node has read from the claim store.
    #[must_use]
    pub fn claim_entry(&self) -> Option<&Entry> {
        self.council.claim_entry()
    }

    /// About when this node takes the claim over if no leader appears; `None` if it has a leader, or no claim lease.
    #[must_use]
    pub fn takeover_at(&self, now: Instant) -> Option<Instant> {
        self.council.takeover_at(now)
    }

    /// Whether this node has no council, and is to found one.
    #[must_use]
    pub fn is_founding(&self) -> bool {
        self.council.is_founding()
    }

    /// What keeps this node from founding a council, or from taking the claim. A node that is to do neither only says
    /// whether a member [remembers](Obstacle::Remembered) a council.
    #[must_use]
    pub fn obstacle(&self, now: Instant) -> Option<Obstacle> {
        self.council.obstacle(&self.swim, &self.clocks(now))
    }

    /// Whether [`recover`](Self::recover) would succeed now.
    ///
    /// # Errors
    /// A [`RecoverError`].
    pub fn check_recovery(&self, now: Instant) -> Result<(), RecoverError> {
        self.council.check_recovery(&self.swim, &self.clocks(now))
    }

    /// Makes this node the only voter of a new council with the same constants, after most voters were lost for good.
    /// Only an operator can know that. The node leads when the longest promise has passed.
    ///
    /// # Errors
    /// A [`RecoverError`]; nothing has changed.
    pub fn recover(&mut self, now: Instant) -> Result<(), RecoverError> {
        self.with_council(now, |council, swim, now| council.recover(swim, now))
    }
}

/// The end of this node. A voter first hands over its vote. That takes about a second, and at most 25 s and the longest
/// promise.
impl<const N: usize> Node<N> {
    /// Leaves the cluster. [`Event::Left`](crate::Event::Left) says when the process may exit. After
    /// [`stop`](Self::stop), a node can still leave until [`may_stop`](Self::may_stop) returns true.
    pub fn leave(&mut self, now: Instant) {
        self.with_council(now, |council, swim, now| council.depart(swim, now.mono, Mood::Leaves));
    }

    /// Prepares a restart. The node stays a member, and keeps its vote unless another member can take it.
    /// [`may_stop`](Self::may_stop) says when the process may exit.
    pub fn stop(&mut self, now: Instant) {
        self.with_council(now, |council, swim, now| council.depart(swim, now.mono, Mood::Stops));
    }

    /// Whether the process may exit after [`stop`](Self::stop). The node leads no more.
    #[must_use]
    pub fn may_stop(&self) -> bool {
        self.council.has_departed() && !self.is_leaving()
    }

    /// Whether the node has been told to leave. [`Status::leaving`](crate::Status::leaving) becomes true only when it
    /// has handed over its vote.
    #[must_use]
    pub fn is_leaving(&self) -> bool {
        self.council.mood() == Mood::Leaves
    }

    /// Whether the node has been told to leave or to stop.
    #[must_use]
    pub fn is_shutting_down(&self) -> bool {
        self.council.mood() != Mood::Stays
    }

    /// Whether the node has left the cluster, and the process may exit.
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.swim.has_left()
    }

    /// Whether the node exits with a vote that the council needs: the leader has neither replaced nor dismissed it.
    #[must_use]
    pub fn has_kept_vote(&self) -> bool {
        self.council.has_kept_vote()
    }

    /// Whether the node has ended its council as the last one, and could not write that to the claim store.
    #[must_use]
    pub fn has_kept_claim(&self) -> bool {
        self.council.has_kept_claim()
    }
}
