//! The methods with which a program reads or changes the membership.

use super::Node;
use crate::address::Address;
use crate::config::ConfigError;
use crate::member::{ForgetError, Incarnation, JoinError, Member, State, Stats, Status};
use crate::time::Instant;

impl<const N: usize> Node<N> {
    /// Adds a seed: an address through which this node joins the cluster. If the node already has this seed, it
    /// contacts the seed again. The node skips its own address.
    ///
    /// # Errors
    /// A [`JoinError`]; nothing has changed.
    pub fn join(&mut self, now: Instant, seed: Address) -> Result<(), JoinError> {
        self.swim.join(now, seed)
    }

    /// Sends one hello to an address, which does not become a seed. With this, a driver can try more addresses than
    /// [`SEEDS`](crate::limits::SEEDS). Call [`poll_transmit`](Self::poll_transmit) before the next call.
    ///
    /// Returns `false`, and sends nothing, if a live member has the address, if the address is not usable, or if this
    /// node is leaving.
    pub fn contact(&mut self, now: Instant, address: Address) -> bool {
        self.swim.contact(now, address)
    }

    /// Removes a seed. If a member has this address, it stays a member.
    pub fn drop_seed(&mut self, seed: Address) {
        self.swim.drop_seed(seed);
    }

    /// Says which of the present seeds are not on the operator's list, because the driver only remembers them as
    /// members, and how many entries of that list have no address yet. A [founder](Self::found) needs more than half of
    /// the list. Without this call, the list has all addresses that [`join`](Self::join) has got.
    pub fn describe_seeds(&mut self, is_remembered: &dyn Fn(&Address) -> bool, unresolved: u8) {
        self.swim.describe_seeds(is_remembered, unresolved);
    }

    /// The addresses through which this node joins the cluster.
    #[must_use]
    pub fn seeds(&self) -> &[Address] {
        self.swim.seeds()
    }

    /// Sets whether the application still looks for seeds, for example by resolving names. The default is `false`: a
    /// node without seeds is then the first node of its cluster, and counts as joined. With `true`, a node without
    /// seeds is still joining, and reports [`Event::NoAnswer`](crate::Event::NoAnswer) if it hears from nobody.
    pub fn set_seeking(&mut self, now: Instant, seeking: bool) {
        self.swim.set_seeking(now, seeking);
    }

    /// Marks a failed member as left, and tells the other members.
    ///
    /// A live member can be marked, too, if its address has another family (IPv4 or IPv6) than this node's, and this
    /// node has never heard from it. This node cannot find out whether such a member has failed.
    ///
    /// # Errors
    /// A [`ForgetError`]; nothing has changed.
    pub fn forget(&mut self, now: Instant, address: Address) -> Result<(), ForgetError> {
        self.swim.forget(now, address)
    }

    /// Adds the advertised address to each datagram. Call this when the node starts again at another address. Its
    /// machine may still send from the former address, and the members would take the node for the one that they knew
    /// there.
    pub const fn advertise_always(&mut self) {
        self.swim.advertise_always();
    }

    /// Replaces the node's tags (`key=value` separated by commas) and tells the other members.
    ///
    /// # Errors
    /// [`ConfigError::Tags`], [`ConfigError::Leaving`] or [`ConfigError::NotStarted`]; nothing has changed.
    pub fn set_tags(&mut self, now: Instant, tags: &str) -> Result<(), ConfigError> {
        self.with_council(now, |_, swim, now| swim.set_tags(now.mono, tags))
    }

    /// The members from slot `first` of the member table on, each with its slot. A member keeps its slot, so a reader
    /// may stop, and go on later at the next slot.
    pub fn members(&self, first: usize) -> impl Iterator<Item = (usize, Member<'_>)> {
        self.swim.members(first)
    }

    /// The address, the state and the incarnation of each member; the node itself is the first one. This is faster than
    /// [`members`](Self::members), because it reads no names and tags.
    pub fn member_states(&self) -> impl Iterator<Item = (Address, State, Incarnation)> {
        self.swim.member_states()
    }

    /// The member at this address.
    #[must_use]
    pub fn member(&self, address: Address) -> Option<Member<'_>> {
        self.swim.member(address)
    }

    /// Whether the member at this address has the tag `locks=no`, and so supports no locks.
    #[must_use]
    pub fn lacks_locks(&self, address: Address) -> bool {
        self.swim.lacks_locks(address)
    }

    /// A summary of this node and its cluster.
    #[must_use]
    pub fn status(&self) -> Status<'_> {
        self.swim.status()
    }

    /// Counts a datagram that the driver has dropped because its source is not allowed.
    pub fn note_not_allowed(&mut self) {
        self.swim.note_not_allowed();
    }

    /// Tells the node that the driver cannot send to this address, because the driver's socket has another family (IPv4
    /// or IPv6). The node reports [`Event::OtherFamily`](crate::Event::OtherFamily), unless the address is that of a
    /// dead member or a seed. A seed needs no report: its host name may have addresses of both families, and one of
    /// them is enough to join.
    pub fn note_other_family(&mut self, address: Address) {
        self.swim.note_other_family(address);
    }

    /// The counters since the start.
    #[must_use]
    pub fn stats(&self) -> Stats {
        let mut stats = self.swim.stats();
        stats.council_refused = self.refused_sections;
        stats
    }

    /// When the last datagram of this member arrived. `None` if it has not introduced itself since its start.
    #[must_use]
    pub fn last_received(&self, member: Address) -> Option<Instant> {
        self.swim.last_received(member)
    }
}
