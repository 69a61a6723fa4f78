//! The seeds: addresses through which the node joins the cluster. Each [`Source`] has its own list, so a source that
//! changes or fails does not affect the others.

mod entries;
mod lines;
mod rank;
mod spares;
#[cfg(test)]
mod tests;

use core::fmt;

use heapless::{String, Vec};
use log::Level;
use midge::limits::SEEDS;
use midge::{Address, Duration, Instant, JoinError, Node, State};

use crate::discovery::address::{HOST_BYTES, Target, can_send_to, is_link_local};
use crate::discovery::dns::resolver::Outcome;
use crate::sys::logger::say;
use rank::{FIRST, Family, LEADING, Rank, Ranking};
pub(crate) use spares::Spares;

/// Where seeds come from, the most important source first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Source {
    /// `--join`
    Options,
    /// `POST /v1/join` and `midge join`
    Request,
    /// `--join-file`
    File,
    /// `--join-cmd`
    Command,
    /// The members that the node knew before a restart, from `--state-dir`.
    Peers,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Options => "join",
            Self::Request => "request",
            Self::File => "join-file",
            Self::Command => "join-cmd",
            Self::Peers => "state-dir",
        })
    }
}

/// The log reports a failed lookup of a name at most once in this time.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// The state of the lookup of a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lookup {
    None,
    Wanted,
    Running,
}

/// What the log says after a lookup.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum News<'a> {
    Nothing,
    /// The addresses of the name have changed. The lookup has found this many usable ones.
    Resolved(&'a str, usize),
    /// The lookup has found no usable address for the name.
    Unresolved(&'a str),
}

/// The text of a host name, which may end with a dot.
type Host = String<{ HOST_BYTES + 1 }>;

/// A host name from the list of a source.
#[derive(Debug)]
pub(crate) struct Name {
    /// Identifies the name. A name that is removed and added again gets another number.
    pub(crate) number: u32,
    pub(crate) host: Host,
    port: u16,
    lookup: Lookup,
    /// The last lookup found an address.
    answers: bool,
    /// The log reports no failed lookup before this instant.
    quiet_until: Instant,
    source: Source,
    rank: Rank,
    /// At least one lookup has found an address.
    resolved: bool,
    /// [`Seeds::set_lines`] has found this name in the new list of the source.
    seen: bool,
}

impl Name {
    fn is(&self, source: Source, host: &str, port: u16) -> bool {
        self.source == source && self.port == port && self.host.as_str() == host
    }

    /// Plans a lookup, unless one is running.
    fn want(&mut self) {
        if self.lookup == Lookup::None {
            self.lookup = Lookup::Wanted;
        }
    }

    const fn begin_lookup(&mut self) -> &Self {
        self.lookup = Lookup::Running;
        self
    }

    fn end_lookup(&mut self, found: &[Address]) -> &Self {
        (self.answers, self.lookup) = (with_port(found, self.port).next().is_some(), Lookup::None);
        self
    }
}

/// An address from the list of a source, or from the lookup of a name in that list.
#[derive(Debug)]
struct Found {
    address: Address,
    source: Source,
    /// The number of the name that was looked up; 0 if the list itself has the address.
    name: u32,
    rank: Rank,
    /// See [`Seeds::add_voter`].
    is_voter: bool,
    /// The new list, or the new lookup of the name, has this address, too; see [`Seeds::mark_unseen`].
    seen: bool,
}

/// How reliably a seed's address leads to another machine, the most reliable kind first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reliability {
    /// The user gives this address, or a name that leads to another machine.
    Given,
    /// A member had this address before this node restarted. By now, the member may have another one.
    Remembered,
    /// An address of this machine, found by a name or remembered from before a restart. Other nodes may know this
    /// machine by another address, because their hosts files and nameservers can differ.
    ThisMachine,
}

/// The bit of a source in a set of sources.
const fn bit(source: Source) -> u8 {
    1 << source as u8
}

/// The usable addresses that a lookup has found, with the port of the name.
fn with_port(addresses: &[Address], port: u16) -> impl Iterator<Item = Address> {
    // A link-local address needs a scope, which DNS does not have.
    addresses
        .iter()
        .map(move |ip| ip.with_port(port))
        .filter(|it| it.is_usable() && !is_link_local(*it))
}

/// The lists of all sources.
#[derive(Debug)]
pub struct Seeds {
    names: Vec<Name, SEEDS>,
    last_number: u32,
    found: Vec<Found, SEEDS>,
    /// The set of sources whose lists are still to come.
    awaited: u8,
    /// Two sets: the sources with addresses that did not fit, and the sources with names that did not fit.
    left_out: [u8; 2],
    /// The seeds have changed since the last [`sync`](Seeds::sync), or the node has started again without them.
    changed: bool,
    /// A source other than [`Source::Peers`] has removed an address since the last [`sync`](Seeds::sync).
    user_removed_some: bool,
    ranking: Ranking,
    is_searching: bool,
}

impl Seeds {
    /// No seeds; all bytes are zero.
    pub const EMPTY: Self = Self {
        names: Vec::new(),
        last_number: 0,
        found: Vec::new(),
        awaited: 0,
        left_out: [0; 2],
        changed: false,
        user_removed_some: false,
        ranking: Ranking { random: 0, family: Family::Unknown },
        is_searching: false,
    };

    /// Whether some entries of a list may have found no space.
    pub(crate) fn is_full(&self) -> bool {
        self.found.is_full() || self.names.is_full()
    }

    /// Sets the random number that decides which entries of a long list this node keeps.
    pub(crate) const fn set_random(&mut self, random: u64) {
        self.ranking.random = random;
    }

    /// Tells the IP family of this node. If not all addresses fit, those of the other family give way when a list is
    /// next read. Returns whether the family is new.
    pub(crate) fn set_family(&mut self, is_v6: bool) -> bool {
        let family = if is_v6 { Family::V6 } else { Family::V4 };
        core::mem::replace(&mut self.ranking.family, family) != family
    }

    /// Ends the protection of [`add_voter`](Self::add_voter).
    pub(crate) fn release_voters(&mut self) {
        self.found.iter_mut().for_each(|found| found.is_voter = false);
    }

    /// Adds a voter of the council that this node remembers. No list replaces it, because no leader can be elected
    /// until the voters have found each other.
    pub(crate) fn add_voter(&mut self, address: Address) {
        if self.found.is_full() && self.keep_address(Source::Peers, 0, address).is_none() {
            self.make_room_for_voter();
        }
        // There are fewer voters than places.
        let _ = self.add_address(Source::Peers, 0, address, FIRST);
        let is_it = |it: &&mut Found| it.source == Source::Peers && it.address == address;
        self.found.iter_mut().filter(is_it).for_each(|found| found.is_voter = true);
    }

    /// Adds an address or a name to the list of a source, unless it is there already.
    ///
    /// # Errors
    /// The address is not that of one host, the port is 0, or no space is left. In these cases, no seed changes.
    pub fn add(&mut self, source: Source, target: Target<'_>) -> Result<(), JoinError> {
        self.add_with_rank(source, target, FIRST)
    }

    fn add_with_rank(
        &mut self,
        source: Source,
        target: Target<'_>,
        rank: Rank,
    ) -> Result<(), JoinError> {
        match target {
            _ if !target.is_usable() => Err(JoinError::Unusable),
            Target::Address(address) => self.add_address(source, 0, address, rank),
            Target::Name(host, port) => self.add_name(source, host, port, rank),
        }
    }

    /// If there is no room for `target`, removes a seed that an earlier join request has added. Only a seed for which
    /// `is_needless` returns `true` is removed.
    pub(crate) fn make_room(&mut self, target: Target<'_>, is_needless: &dyn Fn(Address) -> bool) {
        if !target.is_usable() || self.keep(Source::Request, target).is_some() {
            return;
        }
        let needs_name = matches!(target, Target::Name(..)) && self.names.is_full();
        if !needs_name && !self.found.is_full() {
            return;
        }
        let may_go = |found: &Found| {
            let makes_room = found.name > 0 || !needs_name;
            makes_room && found.source == Source::Request && is_needless(found.address)
        };
        let Some(at) = self.found.iter().position(may_go) else { return };
        let number = self.found[at].name;
        if let Some(name) = self.names.iter().position(|name| name.number == number) {
            return self.give_up_name(name);
        }
        self.found.remove(at);
        (self.changed, self.user_removed_some) = (true, true);
    }

    /// Announces that the list of a source comes later. Until it comes, the node goes on looking for a cluster.
    /// Otherwise, a node without seeds would count as the first node of a new cluster.
    pub fn wait_for(&mut self, source: Source) {
        self.awaited |= bit(source);
        self.changed = true;
    }

    /// Sets whether a search of the [`Spares`] is under way. Meanwhile, the node goes on looking for a cluster.
    pub(crate) const fn set_searching(&mut self, is_searching: bool) {
        self.changed |= core::mem::replace(&mut self.is_searching, is_searching) != is_searching;
    }

    pub(crate) const fn is_searching(&self) -> bool {
        self.is_searching
    }

    /// Whether the list of a source is still missing.
    pub fn is_waiting(&self) -> bool {
        self.awaited != 0
    }

    /// Replaces the list of a source. The text has the format of `--join-file`, see `docs/operations.md`. If all lines
    /// are wrong, the old list stays, because the text may be an error message.
    pub fn set_lines(&mut self, source: Source, text: &[u8]) {
        self.take_lines(source, text);
    }

    /// Like [`set_lines`](Self::set_lines). Returns whether the text has replaced the old list.
    pub(crate) fn take_lines(&mut self, source: Source, text: &[u8]) -> bool {
        self.mark_unseen(source, 0);
        self.names
            .iter_mut()
            .filter(|name| name.source == source)
            .for_each(|name| (name.seen, name.rank) = (false, Rank::MAX));
        // `lines::check` marks the old entries that the new list has, too. All other old entries are removed before
        // new ones are added, to make space.
        // The marked ones get their new ranks at once, so that the choice does not depend on the earlier list.
        let (ranking, mut leading) = (self.ranking, LEADING);
        let is_list = lines::check(text, source, &mut |target| {
            let rank = ranking.of_entry(&mut leading, target);
            if let Some(known) = self.keep(source, target) {
                *known = rank.min(*known);
            }
        });
        if is_list {
            self.remove_unseen(source, 0);
            let is_old = |name: &Name| !name.seen && name.source == source;
            while let Some(at) = self.names.iter().position(is_old) {
                self.give_up_name(at);
            }
            self.left_out = self.left_out.map(|sources| sources & !bit(source));
            self.awaited &= !bit(source);
            self.changed = true;
        }
        let mut leading = LEADING;
        lines::read(text, source, &mut |target| {
            let rank = self.ranking.of_entry(&mut leading, target);
            // An entry that does not fit is a spare.
            let _ = self.add_with_rank(source, target, rank);
        });
        is_list
    }

    /// Whether a part of the source's list did not fit, and there is space now.
    pub(crate) fn has_space_again(&self, source: Source) -> bool {
        let [addresses, names] = self.left_out.map(|sources| sources & bit(source) != 0);
        addresses && !self.found.is_full() || names && !self.names.is_full()
    }

    pub(crate) fn set_addresses(&mut self, source: Source, addresses: &[Address]) {
        self.mark_unseen(source, 0);
        for address in addresses {
            self.keep_address(source, 0, *address);
        }
        self.remove_unseen(source, 0);
        for address in addresses {
            // Addresses that do not fit are left out.
            let _ = self.add_address(source, 0, *address, FIRST);
        }
    }

    /// Updates the seeds of the node. Leaves out the node's own addresses, for which `is_own` returns `true`. The
    /// second argument of `is_own` tells whether the address comes from a host name.
    pub(crate) fn sync<const N: usize>(
        &mut self,
        node: &mut Node<N>,
        now: Instant,
        is_own: &dyn Fn(Address, bool) -> bool,
    ) {
        let is_own = |found: &Found| is_own(found.address, found.name != 0);
        if !core::mem::take(&mut self.changed) {
            return;
        }
        node.set_seeking(now, self.awaited != 0 || self.has_unresolved() || self.is_searching);
        let is_found = |seed: &Address| self.found.iter().any(|found| found.address == *seed);
        // If only remembered members are dropped, the user has changed nothing. So the log reports them at `debug`.
        let by_user = core::mem::take(&mut self.user_removed_some);
        let level = if by_user { Level::Info } else { Level::Debug };
        while let Some(seed) = node.seeds().iter().find(|seed| !is_found(seed)).copied() {
            node.drop_seed(seed);
            say(level, format_args!("seed={seed} note=\"no longer a seed\""));
        }
        let is_peer = |seed: &Address| {
            let mut sources = self.found.iter().filter(|found| found.address == *seed);
            sources.all(|found| found.source == Source::Peers)
        };
        let add_seeds = |node: &mut Node<N>, are_peers: bool| {
            for found @ Found { address, .. } in &self.found {
                let is_new = !node.seeds().contains(address) && !is_own(found);
                if is_new && is_peer(address) == are_peers {
                    // There is space for all seeds, so only a leaving node refuses one.
                    let _ = node.join(now, *address);
                }
            }
        };
        add_seeds(node, false);
        // The node contacts its first seeds most often, so remembered members (`is_peer`) have to come last. If a seed
        // from another source stands behind one of them, all of them are dropped and added again.
        if node.seeds().iter().skip_while(|seed| !is_peer(seed)).any(|seed| !is_peer(seed)) {
            while let Some(peer) = node.seeds().iter().find(|seed| is_peer(seed)).copied() {
                node.drop_seed(peer);
            }
        }
        add_seeds(node, true);
        // A list that has not come, or has not been asked to its end, may name any number of members.
        let is_open = self.is_waiting() || self.is_searching;
        let unresolved = if is_open { u8::MAX } else { self.unresolved().count() as u8 };
        node.describe_seeds(&is_peer, unresolved);
    }

    /// The addresses that [`sync`](Self::sync) has left out, and for which `is_own` no longer returns `true`.
    pub(crate) fn no_longer_own<const N: usize>(
        &self,
        node: &Node<N>,
        is_own: &dyn Fn(Address, bool) -> bool,
    ) -> Vec<Address, SEEDS> {
        let left_out = self.found.iter().filter(|it| !node.seeds().contains(&it.address));
        left_out.filter(|it| !is_own(it.address, it.name != 0)).map(|it| it.address).collect()
    }

    /// Makes the next [`sync`](Self::sync) give all seeds to the node again. Call this after the node has started with
    /// a new address, because it has lost its seeds.
    pub(crate) fn sync_all(&mut self) {
        self.changed = true;
    }

    /// All known addresses, sorted by [`Reliability`], source and name. `is_here` tells whether an address belongs to
    /// this machine.
    ///
    /// By default, a node advertises the address from which it reaches the first seed. A name's IPv4 addresses come
    /// first, so that nodes with the same seeds advertise addresses of one family.
    pub(crate) fn addresses(
        &self,
        is_here: &dyn Fn(Address) -> bool,
    ) -> Vec<(Reliability, Address), SEEDS> {
        let mut sorted = Vec::<_, SEEDS>::new();
        for &Found { address, source, name, .. } in &self.found {
            let is_remembered = source == Source::Peers;
            let reliability = match name {
                0 if !is_remembered => Reliability::Given,
                _ if is_here(address) => Reliability::ThisMachine,
                _ if is_remembered => Reliability::Remembered,
                _ => Reliability::Given,
            };
            let place = (reliability, source, name, !address.is_v4());
            let at = sorted.iter().position(|(other, _)| *other > place).unwrap_or(sorted.len());
            // `sorted` has as much room as `found`.
            let _ = sorted.insert(at, (place, address));
        }
        sorted.into_iter().map(|((reliability, ..), address)| (reliability, address)).collect()
    }

    pub(crate) fn has_addresses(&self) -> bool {
        !self.found.is_empty()
    }

    /// Whether a socket bound to this address may reach a seed. Also `true` without seeds, and with a host name,
    /// because its addresses may change.
    pub(crate) fn are_reachable_from(&self, bound: Address) -> bool {
        let can_send = |found: &Found| can_send_to(bound, found.address);
        self.found.is_empty() || self.has_names() || self.found.iter().any(can_send)
    }

    pub(crate) fn addresses_of(&self, host: &str, port: u16) -> impl Iterator<Item = Address> {
        let is_it = |name: &&Name| name.port == port && name.host.as_str() == host;
        let number = self.names.iter().find(is_it).map(|name| name.number);
        let found = self.found.iter().filter(move |found| Some(found.name) == number);
        found.map(|found| found.address)
    }

    /// All addresses and names, as the sources list them.
    pub fn targets(&self) -> impl Iterator<Item = Target<'_>> {
        let names = self.names.iter().map(|name| Target::Name(&name.host, name.port));
        let given = self.found.iter().filter(|found| found.name == 0);
        given.map(|found| Target::Address(found.address)).chain(names)
    }

    pub(crate) fn has_names(&self) -> bool {
        !self.names.is_empty()
    }

    /// Whether a name leads to a member that answers, or to this node itself. A name whose last lookup has found nothing
    /// keeps its addresses, but does not count: its hosts may be gone, and others may come at any time.
    pub(crate) fn has_live_name<const N: usize>(&self, node: &Node<N>) -> bool {
        let is_live = |address| match node.member(address) {
            Some(member) => member.state == State::Alive,
            // `sync` leaves out only this node's own addresses. So an address that is no seed of the node is its own.
            None => !node.seeds().contains(&address),
        };
        let answers = |number| self.names.iter().any(|name| name.number == number && name.answers);
        self.found.iter().any(|found| answers(found.name) && is_live(found.address))
    }

    pub(crate) fn has_unresolved(&self) -> bool {
        self.unresolved().next().is_some()
    }

    pub(crate) fn unresolved(&self) -> impl Iterator<Item = Target<'_>> {
        let unresolved = self.names.iter().filter(|name| !name.resolved);
        unresolved.map(|name| Target::Name(&name.host, name.port))
    }

    /// Plans a lookup for each name that is a seed.
    pub(crate) fn want_all(&mut self) {
        self.names.iter_mut().for_each(Name::want);
    }

    /// Whether a lookup of a name that is a seed is planned or running.
    pub(crate) fn awaits_lookup(&self) -> bool {
        self.names.iter().any(|name| name.lookup != Lookup::None)
    }

    /// Returns the next name to look up. The caller has to pass the result to [`handle_lookup`](Self::handle_lookup).
    pub(crate) fn begin_lookup(&mut self) -> Option<&Name> {
        self.names.iter_mut().find(|name| name.lookup == Lookup::Wanted).map(Name::begin_lookup)
    }

    /// Handles the lookup of the name with this number. The ports in `addresses` are ignored.
    ///
    /// A `Whole` result with a usable address replaces the addresses of the name. Any other result only adds addresses.
    /// If there is no space for all of them, the name keeps the same choice in each lookup.
    pub(crate) fn handle_lookup(
        &mut self,
        now: Instant,
        number: u32,
        addresses: &[Address],
        outcome: Outcome,
    ) -> News<'_> {
        // The name may be a spare, or have been removed since the lookup began.
        let Some(at) = self.names.iter().position(|name| name.number == number) else {
            return News::Nothing;
        };
        let name = &mut self.names[at];
        let (source, port) = (name.source, name.port);
        let count = with_port(addresses, port).count();
        name.end_lookup(addresses);
        if count == 0 {
            if now < name.quiet_until {
                return News::Nothing;
            }
            name.quiet_until = now + REPORT_INTERVAL;
            return News::Unresolved(&self.names[at].host);
        }
        let is_new = !core::mem::replace(&mut name.resolved, true);
        // From here on, `self.changed` tells only whether this lookup changes something.
        let changed_before = core::mem::replace(&mut self.changed, is_new);
        for found in &mut self.found {
            if found.source == source && found.name == number {
                found.seen = addresses.iter().any(|ip| ip.with_port(port) == found.address);
            }
        }
        if outcome == Outcome::Whole {
            self.remove_unseen(source, number);
        }
        let (ranking, mut leading) = (self.ranking, LEADING / self.names.len());
        for address in with_port(addresses, port) {
            // Each answer may have another order. So only the positions in the first one count.
            let target = Target::Address(address);
            let rank =
                if is_new { ranking.of_entry(&mut leading, target) } else { ranking.of(target) };
            match self.keep_address(source, number, address) {
                Some(&mut FIRST) if !ranking.is_of_other_family(target) => {}
                Some(known) => *known = rank,
                // Addresses that do not fit are left out.
                None => _ = self.add_address(source, number, address, rank),
            }
        }
        let changed = self.changed;
        self.changed |= changed_before;
        if changed { News::Resolved(&self.names[at].host, count) } else { News::Nothing }
    }
}
