//! A trait with the functions of [`Node`] about the council. The size of the member table is a part of a node's type.
//! Through this trait, the simulator can call nodes with tables of any size.

use midge::council::{
    ClaimCall, Constants, EntryError, FoundError, Kernel, LeaderRequest, LeaseEnd, Obstacle,
    Record, RecoverError, Reply,
};
use midge::wire::Token;
use midge::{Address, ForgetError, Instant, Leadership, Member, Node, TimeWindow};

macro_rules! council_node {
    ($(
        $(#[$attribute:meta])*
        fn $name:ident(self: $this:ty $(, $argument:ident: $type:ty)*) $(-> $result:ty)?;
    )*) => {
        /// See the functions of [`Node`] with the same names.
        pub(crate) trait CouncilNode {
            $($(#[$attribute])* fn $name(self: $this $(, $argument: $type)*) $(-> $result)?;)*
        }

        impl<const N: usize> CouncilNode for Node<N> {
            $($(#[$attribute])* fn $name(self: $this $(, $argument: $type)*) $(-> $result)? {
                Self::$name(self $(, $argument)*)
            })*
        }
    };
}

council_node! {
    fn kernel(self: &Self) -> &Kernel;
    fn record(self: &Self) -> &Record;
    fn member(self: &Self, address: Address) -> Option<Member<'_>>;
    fn leader(self: &Self, now: Instant, window: Option<TimeWindow>) -> Leadership;
    fn is_fault_tolerant(self: &Self, now: Instant) -> bool;
    fn may_vote(self: &Self) -> bool;
    fn obstacle(self: &Self, now: Instant) -> Option<Obstacle>;
    fn refused_for_key(self: &Self, now: Instant) -> Option<Address>;
    fn has_kept_vote(self: &Self) -> bool;
    fn has_kept_claim(self: &Self) -> bool;
    fn poll_persist(self: &Self) -> Option<(u64, &Record)>;

    fn handle_clock(self: &mut Self, now: Instant, window: Option<TimeWindow>);
    fn handle_unix_time(self: &mut Self, now: Instant, unix_ms: u64);
    fn handle_persisted(self: &mut Self, now: Instant, change: u64);
    fn poll_claim(self: &mut Self, now: Instant) -> Option<ClaimCall>;
    fn handle_claim(self: &mut Self, now: Instant, entry: Option<&str>) -> Result<(), EntryError>;
    fn found(self: &mut Self, now: Instant, constants: Constants) -> Result<(), FoundError>;
    fn found_with(self: &mut Self, now: Instant, list: &[Address], constants: Constants)
        -> Result<(), FoundError>;
    fn found_by_claim(self: &mut Self, now: Instant, constants: Constants) -> Result<(), FoundError>;
    fn recover(self: &mut Self, now: Instant) -> Result<(), RecoverError>;
    fn forget(self: &mut Self, now: Instant, address: Address) -> Result<(), ForgetError>;
    fn stop(self: &mut Self, now: Instant);
    fn grant_client_lease(self: &mut Self, now: Instant, window: Option<TimeWindow>, for_ms: u32)
        -> Option<LeaseEnd>;
    fn ask(self: &mut Self, now: Instant, request: LeaderRequest) -> Option<Token>;
    fn reply(self: &mut Self, now: Instant, token: Token) -> Reply;
    #[cfg(feature = "mutants")]
    fn set_rules(self: &mut Self, rules: midge::council::Rules);
}
