//! Collects the seeds from all sources, hands them to the node, and chooses the address that the node advertises.

use heapless::Vec;
use midge::council::Role;
use midge::limits::{SEEDS, VOTERS};
use midge::{Address, Duration, Instant, Node, State, Status};

use crate::discovery::address::{Target, can_send_to, is_wildcard};
use crate::discovery::address_watch::AddressWatch;
use crate::discovery::advertise::{self, Choice, Known, NoChoice};
use crate::discovery::join_file::{Answer, JoinFile};
use crate::discovery::moved_seeds::MovedSeeds;
use crate::discovery::name_lookup::{NameLookup, Pace, Resolvers};
use crate::discovery::search::{Need, Search, Sender};
use crate::discovery::seeds::{Reliability, Seeds, Source, Spares};
use crate::runtime::StartError;
use crate::runtime::fill_random;
use crate::runtime::settings::{Founders, Settings};
use crate::runtime::udp::Udp;
use crate::runtime::voting::{Voting, has_leader};
use crate::runtime::voting_address;
use crate::sys::files::FILE_BYTES;
use crate::sys::helper;
use crate::sys::logger::say;
use crate::sys::os;
use crate::sys::poll::{Events, Poll, Token};
use crate::sys::signals;

/// At its start, the agent waits at most this long for a name to resolve.
const FIRST_ADDRESS_WAIT: Duration = Duration::from_secs(5);

/// The addresses of the founders of a council.
pub(crate) type Addresses = Vec<Address, VOTERS>;

/// The parts of the agent's memory that [`Joining`] uses.
pub(crate) struct Space<'m> {
    pub(crate) seeds: &'m mut Seeds,
    pub(crate) spares: &'m mut Spares,
    pub(crate) resolvers: &'m mut Resolvers,
    pub(crate) file: &'m mut [u8; FILE_BYTES],
    pub(crate) answer: &'m mut Answer,
}

pub(crate) struct Joining<'s> {
    pub(crate) seeds: &'s mut Seeds,
    pub(crate) spares: &'s mut Spares,
    pub(crate) lookup: NameLookup<'s>,
    file: Option<JoinFile<'s>>,
    token: Token,
    /// The address that the node must advertise, if there is one: the address of `--advertise`, else the address at
    /// which the node has its vote, else that at which `--bootstrap-members` lists it.
    fixed: Option<Address>,
    /// The hosts of `--bootstrap-members`.
    founders: &'s Founders,
    bound: Address,
    /// When another machine becomes known, the route to that machine may show a better address to advertise.
    may_improve: bool,
    /// No route led to other machines when the address was chosen, and no member has joined the node since.
    lacks_route: bool,
    /// `None` with `--advertise`, because the machine itself need not have that address.
    watch: Option<AddressWatch>,
    is_leaving: bool,
    search: Search,
    moved_seeds: MovedSeeds,
}

impl<'s> Joining<'s> {
    /// Reads the state directory and the file of `--join-file`.
    ///
    /// # Errors
    /// The state directory cannot be used.
    #[inline(never)]
    pub(crate) fn new(
        space: Space<'s>,
        settings: &'s Settings,
        bound: Address,
        token: Token,
        start_helper: helper::Start,
    ) -> Result<Self, StartError> {
        let Space { seeds, spares, resolvers, file, answer } = space;
        let mut random = [0; 8];
        fill_random(&mut random)?;
        seeds.set_random(u64::from_ne_bytes(random));
        let lookup = NameLookup::new(&settings.network.dns, token, resolvers, file);
        let file =
            settings.join_file.map(|path| JoinFile::new(path, start_helper, seeds, spares, answer));
        let fixed = settings.network.advertise;
        let may_improve = fixed.is_none() && is_wildcard(bound);
        let is_leaving = false;
        Ok(Self {
            seeds,
            spares,
            lookup,
            file,
            fixed,
            founders: &settings.council.founders,
            bound,
            may_improve,
            lacks_route: false,
            watch: settings.network.advertise.is_none().then_some(AddressWatch::NEW),
            is_leaving,
            search: Search::new(os::now()),
            moved_seeds: MovedSeeds::NEW,
            token,
        })
    }

    /// Makes the node advertise the address at which it has its vote, or else the one at which `--bootstrap-members`
    /// lists it, if the machine has that address.
    pub(crate) fn wait_for_own_address(
        &mut self,
        voting: &Voting,
        poll: &mut Poll,
        takes_signals: bool,
    ) {
        if self.fixed.is_none() {
            let voting = voting_address::wait(voting, self.bound, poll, takes_signals);
            self.fixed = voting.or_else(|| self.listed_address(None));
            self.may_improve &= self.fixed.is_none();
        }
    }

    /// The address at which `--bootstrap-members` lists this node, if the machine has that address. The other founders
    /// wait for the node there. If there are several, this function prefers `own`, the present address.
    fn listed_address(&self, own: Option<Address>) -> Option<Address> {
        let is_own = |address: &Address| {
            advertise::can_advertise(*address, self.bound) && advertise::has_address(*address)
        };
        // Names do not count: the hosts file of this machine may have another address for its name than that which the
        // other founders know.
        let listed = self.founders.iter().filter_map(|founder| match founder {
            Target::Address(address) => Some(*address),
            Target::Name(..) => None,
        });
        let mut listed = listed.filter(is_own);
        let first = listed.clone().next();
        listed.find(|address| Some(*address) == own).or(first)
    }

    /// Chooses the address to advertise.
    ///
    /// # Errors
    /// A [`NoChoice`].
    pub(crate) fn choose_address(&mut self) -> Result<Choice, NoChoice> {
        let found = self.seeds.addresses(&advertise::has_address);
        let seeds: Vec<_, SEEDS> = found.iter().map(|(_, seed)| *seed).collect();
        let choice = advertise::choose(&Known {
            required: self.fixed,
            bound: self.bound,
            seeds: &seeds,
            needs_route: found
                .iter()
                .any(|(kind, seed)| *kind == Reliability::Given && !advertise::is_loopback(*seed)),
            named: self.seeds.has_names(),
            unresolved: self.seeds.has_unresolved(),
        })?;
        self.may_improve &= !self.knows_others();
        self.lacks_route = choice.lacks_route;
        Ok(choice)
    }

    /// Whether the address of another machine is known. While a list of seeds is missing or a name has not resolved,
    /// the addresses that the node remembers from before a restart do not count, because they may be out of date.
    #[inline(never)]
    fn knows_others(&self) -> bool {
        let awaits_more = self.seeds.is_waiting() || self.seeds.has_unresolved();
        let last_counted = if awaits_more { Reliability::Given } else { Reliability::Remembered };
        let found = self.seeds.addresses(&advertise::has_address);
        found.iter().any(|(kind, seed)| *kind <= last_counted && !advertise::is_loopback(*seed))
    }

    /// Chooses the address again as soon as another machine is known, because the route to that machine may show a
    /// better address. Returns the address only if it is new.
    ///
    /// At the new address, the node starts again as a new member. So this function does nothing if the node already
    /// knows other members, or belongs to a council.
    pub(crate) fn choose_better_address<const N: usize>(
        &mut self,
        node: &Node<N>,
    ) -> Option<Address> {
        if !self.may_improve {
            return None;
        }
        let Status { own, alive, suspect, failed, left, .. } = node.status();
        let is_free = alive + suspect + failed + left == 1
            && !node.knows_council()
            && !node.is_shutting_down();
        if !is_free || !self.knows_others() {
            return None;
        }
        // The choice may fail because a route is still missing. A later call tries again.
        let choice = self.choose_address().ok()?;
        (choice.address != own.address).then_some(choice.address)
    }

    /// Chooses the address again if other nodes may be unable to reach this node. At least one of these conditions must
    /// have been true [for some seconds](AddressWatch):
    ///
    /// - The machine has lost the address.
    /// - No member answers.
    /// - The address was chosen without a route to other machines, and the node is still alone.
    ///
    /// But as long as the machine has the address at which the node has its vote, the node is there. Until there is a
    /// council, this also holds for the [listed address](Self::listed_address). Returns the address only if it is new.
    pub(crate) fn choose_reachable_address<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        voting: &Voting,
    ) -> Option<Address> {
        let watch = self.watch.as_mut()?;
        if !watch.start_check_if_due(now) || node.is_shutting_down() {
            return None;
        }
        let Status { own, alive, suspect, joined, isolated, .. } = node.status();
        let is_lost = advertise::has_lost_address(own.address);
        let may_move = is_wildcard(self.bound);
        if watch.note_lost(is_lost) {
            let note = "this machine no longer has this address";
            say(log::Level::Warn, format_args!("addr={} note=\"{note}\"", own.address));
        }
        let is_alone = alive + suspect == 1;
        // If members have joined the node at this address, the missing route is no reason to move. A loopback address
        // is an exception, because other machines cannot reach it.
        self.lacks_route &= is_alone || advertise::is_loopback(own.address);
        let lacks_route = self.lacks_route;
        let is_doubtful = is_lost || isolated || !joined || lacks_route && is_alone;
        let should_choose = watch.note_doubt(now, is_doubtful && may_move);
        let listed =
            if node.knows_council() { None } else { self.listed_address(Some(own.address)) };
        let preferred = voting_address::find(voting, self.bound).or(listed);
        if !should_choose && preferred.is_none_or(|preferred| preferred == own.address) {
            return None;
        }
        self.fixed = preferred;
        let choice = self.choose_address().ok()?;
        let is_new = choice.address != own.address && !advertise::is_loopback(choice.address);
        if !is_new {
            // The node keeps its address. If members have joined it there, the missing route is still no reason to
            // move, even if `choose_address` has just set `lacks_route`.
            self.lacks_route &= lacks_route;
            return None;
        }
        self.watch = Some(AddressWatch::NEW);
        Some(choice.address)
    }

    /// Waits until a name has resolved to another machine. The route to that machine shows which address to advertise.
    pub(crate) fn wait_for_first_address(&mut self, poll: &mut Poll, takes_signals: bool) {
        let mut events = Events::new();
        let deadline = os::now() + FIRST_ADDRESS_WAIT;
        while self.may_improve && self.seeds.has_names() {
            let now = os::now();
            self.lookup.run(now, poll, self.seeds, self.spares, Pace::Urgent);
            // If all names lead to this machine, more waiting does not help.
            let is_done =
                self.knows_others() || self.seeds.has_addresses() && !self.seeds.awaits_lookup();
            if is_done || now >= deadline || takes_signals && signals::is_told_to_end() {
                return;
            }
            let due = self.lookup.poll_timeout(self.seeds, self.spares).min(deadline);
            // If a signal interrupts the wait, the loop checks again.
            let _ = poll.wait(&mut events, Some(due.since(now)));
            self.lookup.handle_event();
        }
    }

    /// When [`run`](Self::run) is due.
    pub(crate) fn poll_timeout(&self) -> Instant {
        if self.is_leaving {
            return Instant::FAR_FUTURE;
        }
        let file = self.file.as_ref().map_or(Instant::FAR_FUTURE, JoinFile::poll_timeout);
        self.lookup.poll_timeout(self.seeds, self.spares).min(file).min(self.search.poll_timeout())
    }

    /// Updates all sources of seeds, and hands new addresses to the node.
    pub(crate) fn run<const N: usize>(
        &mut self,
        now: Instant,
        poll: &Poll,
        node: &mut Node<N>,
        udp: &Udp,
        peers: &[Address],
        seeks_founders: bool,
    ) {
        let status = node.status();
        let (own, bound) = (status.own.address, self.bound);
        let alone = is_alone(&status);
        let leads = node.kernel().role() == Role::Leader;
        let lacks_leader = lacks_leader(now, node);
        let pace = if leads && !self.seeds.has_live_name(node) {
            // All hosts behind the names may have been replaced at once. The new hosts would found another council
            // within seconds if the leader did not contact them. So the leader looks up the names often.
            Pace::Steady
        } else if lacks_leader && node.record().has_vote() {
            Pace::Voter
        } else if alone || seeks_founders || lacks_leader || leads {
            Pace::Urgent
        } else {
            Pace::Regular
        };
        if self.seeds.set_family(!own.is_v4()) && self.seeds.is_full() {
            self.reload();
        }
        if !lacks_leader {
            self.seeds.release_voters();
        }
        let need = Need::of(now, node, seeks_founders);
        if self.seeds.is_full() && self.search.is_due(now, need, self.spares) {
            self.search_again(now, peers);
        }
        let is_own = |seed, is_of_name| advertise::is_own(seed, is_of_name, own, bound);
        self.is_leaving = status.leaving;
        if !self.is_leaving {
            if let Some(file) = &mut self.file {
                file.run(now, poll, self.token, self.seeds, self.spares);
            }
            self.lookup.run(now, poll, self.seeds, self.spares, pace);
            let may_reach = |address| can_send_to(bound, address) && !is_own(address, false);
            let sender = Sender { has_room: &|| udp.has_room_to_spare(), may_reach: &may_reach };
            self.search.run(now, node, self.seeds, self.spares, need, &sender);
        }
        self.seeds.sync(node, now, &is_own);
        self.moved_seeds.run(now, node, self.seeds, &is_own);
    }

    /// Adds the known members to the seeds, live ones first. Call this before the node moves to another address. The
    /// members look for the node only at its old address, so the node has to contact them.
    pub(crate) fn add_members<const N: usize>(&mut self, node: &Node<N>) {
        for is_live in [true, false] {
            let others = node.members(0).map(|(_, member)| member);
            let others = others.filter(|member| !member.own && member.state != State::Left);
            for member in others.filter(|member| member.is_live() == is_live) {
                if self.seeds.add(Source::Peers, Target::Address(member.address)).is_err() {
                    return;
                }
            }
        }
    }

    /// The address of each of these hosts; `None` until all their names have resolved. All founders need the same list.
    /// So if a name has several addresses, this function prefers the one that a live member advertises.
    pub(crate) fn addresses_of<const N: usize>(
        &self,
        hosts: &Founders,
        node: &Node<N>,
    ) -> Option<Addresses> {
        let own = node.status().own.address;
        let is_own = |address, is_of_name| advertise::is_own(address, is_of_name, own, self.bound);
        let rank = |address: &Address| {
            let is_live = node.member(*address).is_some_and(|member| member.is_live());
            (is_own(*address, true), is_live, address.is_v4() == own.is_v4())
        };
        let mut addresses = Addresses::new();
        for host in hosts {
            let (address, is_of_name) = match *host {
                Target::Address(address) => (address, false),
                Target::Name(host, port) => {
                    (self.seeds.addresses_of(host, port).max_by_key(rank)?, true)
                }
            };
            // There is room for the address of each host.
            let _ = addresses.push(if is_own(address, is_of_name) { own } else { address });
        }
        Some(addresses)
    }

    /// Reads the file and looks up the names again. If not all entries fit, a new search asks them.
    fn search_again(&mut self, now: Instant, peers: &[Address]) {
        self.search.begin(now);
        self.spares.begin_search(self.seeds, peers);
        // Unlike `reload`, this leaves the pauses between the lookups as they are.
        self.seeds.want_all();
        if let Some(file) = &mut self.file {
            file.refresh();
        }
    }

    pub(crate) fn reload(&mut self) {
        if let Some(file) = &mut self.file {
            file.refresh();
        }
        self.lookup.reload();
    }
}

/// Whether the node knows no other live member, or hears from none.
pub(crate) const fn is_alone(status: &Status) -> bool {
    status.isolated || status.alive + status.suspect < 2
}

/// Whether the node knows a council, but no leader. The other voters may have moved to other addresses.
pub(crate) fn lacks_leader<const N: usize>(now: Instant, node: &Node<N>) -> bool {
    node.knows_council() && !has_leader(now, node)
}
