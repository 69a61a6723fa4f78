//! A trait with the functions of [`Node`] about the council. The size of the member table is a part of a node's type.
//! Through this trait, the simulator can call nodes with tables of any size.

use midge::council::{Constants, Council, Record};
use midge::node::Announcement;
use midge::node::requests::{LeaderRequest, Reply};
use midge::node::{FoundError, Leadership, RecoverError};
use midge::wire::Token;
use midge::{Address, Instant, Node, TimeWindow};

/// See the functions of [`Node`] with the same names.
pub(crate) trait CouncilNode {
    fn council(&self) -> &Council;
    fn announcement(&self) -> &Announcement;
    fn leader(&self, now: Instant, window: Option<TimeWindow>) -> Leadership;
    /// The number of live voters, as far as this node knows.
    fn count_live_voters(&self, now: Instant) -> usize;
    fn has_live_member(&self, address: Address) -> bool;
    fn poll_persist(&self) -> Option<(u64, &Record)>;
    fn check_recovery(&self, now: Instant) -> Result<(), RecoverError>;

    fn handle_clock(&mut self, now: Instant, window: Option<TimeWindow>);
    fn handle_persisted(&mut self, now: Instant, change: u64);
    /// Returns whether the node has granted the lease.
    fn grant_client_lease(&mut self, now: Instant, window: Option<TimeWindow>, ms: u32) -> bool;
    fn found(&mut self, now: Instant, constants: Constants) -> Result<(), FoundError>;
    fn found_with(
        &mut self,
        now: Instant,
        list: &[Address],
        constants: Constants,
    ) -> Result<(), FoundError>;
    fn recover(&mut self, now: Instant) -> Result<(), RecoverError>;
    fn stop(&mut self, now: Instant);
    fn set_keeps_record(&mut self, keeps: bool);
    fn ask(&mut self, now: Instant, request: LeaderRequest) -> Option<Token>;
    fn reply(&mut self, now: Instant, token: Token) -> Reply;
}

impl<const N: usize> CouncilNode for Node<N> {
    fn council(&self) -> &Council {
        Self::council(self)
    }

    fn announcement(&self) -> &Announcement {
        Self::announcement(self)
    }

    fn leader(&self, now: Instant, window: Option<TimeWindow>) -> Leadership {
        Self::leader(self, now, window)
    }

    fn has_live_member(&self, address: Address) -> bool {
        self.member(address).is_some_and(|it| it.is_live())
    }

    fn count_live_voters(&self, now: Instant) -> usize {
        self.voters(now).iter().filter(|voter| voter.is_live).count()
    }

    fn poll_persist(&self) -> Option<(u64, &Record)> {
        Self::poll_persist(self)
    }

    fn check_recovery(&self, now: Instant) -> Result<(), RecoverError> {
        Self::check_recovery(self, now)
    }

    fn handle_clock(&mut self, now: Instant, window: Option<TimeWindow>) {
        Self::handle_clock(self, now, window);
    }

    fn handle_persisted(&mut self, now: Instant, change: u64) {
        Self::handle_persisted(self, now, change);
    }

    fn grant_client_lease(&mut self, now: Instant, window: Option<TimeWindow>, ms: u32) -> bool {
        Self::grant_client_lease(self, now, window, ms).is_some()
    }

    fn found(&mut self, now: Instant, constants: Constants) -> Result<(), FoundError> {
        Self::found(self, now, constants)
    }

    fn found_with(
        &mut self,
        now: Instant,
        list: &[Address],
        constants: Constants,
    ) -> Result<(), FoundError> {
        Self::found_with(self, now, list, constants)
    }

    fn recover(&mut self, now: Instant) -> Result<(), RecoverError> {
        Self::recover(self, now)
    }

    fn stop(&mut self, now: Instant) {
        Self::stop(self, now);
    }

    fn set_keeps_record(&mut self, keeps: bool) {
        Self::set_keeps_record(self, keeps);
    }

    fn ask(&mut self, now: Instant, request: LeaderRequest) -> Option<Token> {
        Self::ask(self, now, request)
    }

    fn reply(&mut self, now: Instant, token: Token) -> Reply {
        Self::reply(self, now, token)
    }
}
