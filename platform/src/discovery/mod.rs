//! How a node finds its cluster, and at which address the others find it.
//!
//! All sources write to one table, [`Seeds`]. The node gets the best [`SEEDS`] addresses of it, and contacts these by
//! itself. A *search* sends one hello to each address of the table: the only machines that run may be at the end of a
//! long list. How often names, `--join-cmd` and the search are repeated depends on the node's [`Need`].

pub mod address;
pub mod dns;
mod join_file;
pub(crate) mod networks;
mod own_address;
mod pace;
mod routes;
pub mod seeds;

use heapless::Vec;
use midge::council::Role;
use midge::limits::{SEEDS, VOTERS};
use midge::{Address, Duration, Instant, Node, State};

use crate::sys::poll::{Events, Poll, Token};
use crate::sys::{helper, os, signals};
use address::{Target, can_send_to};
use dns::{Resolver, Servers};
use join_file::JoinFile;
pub(crate) use own_address::NoAddress;
use own_address::OwnAddress;
use pace::{Need, Pace};
use seeds::{Entry, Seeds, Source};

/// How long the start waits for a name to resolve, and for the machine to get the address of the node's vote.
const NAME_WAIT: Duration = Duration::from_secs(5);
const ADDRESS_WAIT: Duration = Duration::from_secs(10);

/// The time between two hellos of a search, and between two tries while the socket has no room.
const SEARCH_STEP: Duration = Duration::from_millis(2);
const SLOW_STEP: Duration = Duration::from_millis(50);

/// A search lasts this much longer than its last hello, so that the answer can arrive.
const ANSWER_TIME: Duration = Duration::from_secs(1);

/// The node is looked at no more often than this: a busy loop has thousands of rounds a second.
const REVIEW: Duration = Duration::from_millis(200);

/// A node that moves contacts at most this many of the members that it knew.
const FORMER_MEMBERS: usize = 256;

/// What the options say, apart from the seeds.
#[derive(Clone, Copy)]
pub(crate) struct Settings<'s> {
    /// The address of the node's socket, with its real port.
    pub(crate) bound: Address,
    /// `--advertise`; port 0 stands for the bound port.
    pub(crate) advertise: Option<Address>,
    /// `--bootstrap-members`
    pub(crate) founders: &'s [Target<'static>],
    /// `--dns`
    pub(crate) nameservers: &'s Servers,
    pub(crate) join_file: Option<&'static str>,
    /// Events with this token only have to wake the loop.
    pub(crate) token: Token,
    pub(crate) start_helper: helper::Start,
}

/// The tables and buffers of a [`Discovery`].
#[repr(C)]
pub(crate) struct Memory {
    pub(crate) seeds: Seeds,
    resolver: Resolver,
    answer: join_file::Answer,
}

impl Memory {
    /// All bytes are zero.
    pub(crate) const EMPTY: Self =
        Self { seeds: Seeds::EMPTY, resolver: Resolver::IDLE, answer: [0; _] };
}

/// Keeps the seeds and the address of a node up to date.
///
/// A program that calls neither [`wait_for_sources`](Self::wait_for_sources) nor [`read_sources`](Self::read_sources)
/// has only the addresses that it adds to the seeds, and links no code for names and files.
pub(crate) struct Discovery<'s> {
    pub(crate) seeds: &'s mut Seeds,
    settings: Settings<'s>,
    resolver: &'s mut Resolver,
    answer: &'s mut join_file::Answer,
    file: JoinFile,
    own: OwnAddress,
    need: Need,
    /// The node leads, and no name leads to a live member.
    has_lost_names: bool,
    is_leaving: bool,
    /// The address at which the node has got its seeds. At another one, it has started again without them.
    served: Address,
    /// Some seed is left out because the machine has this address. It may be a floating one, and move away.
    holds_seed: bool,
    next_review: Instant,
    names: Pace,
    /// `None` without `--join-cmd`.
    command: Option<Pace>,
    search: Pace,
    /// `FAR_FUTURE` between two searches.
    next_hello: Instant,
    answers_until: Instant,
    is_searching: bool,
    sources_due: Instant,
}

impl<'s> Discovery<'s> {
    /// `memory` has the seeds of the options and of the state directory.
    pub(crate) fn new(settings: Settings<'s>, memory: &'s mut Memory) -> Self {
        let Memory { seeds, resolver, answer } = memory;
        let now = os::now();
        // Machines that boot together must not all run `--join-cmd` at once.
        let first_command = now + pace::random_part(Duration::from_secs(2));
        Self {
            command: seeds.awaits(Source::Command).then_some(Pace::new(first_command)),
            seeds,
            settings,
            resolver,
            answer,
            file: JoinFile::NEW,
            own: OwnAddress::new(settings.bound, settings.advertise),
            need: Need::Some,
            has_lost_names: false,
            is_leaving: false,
            served: Address::NONE,
            holds_seed: false,
            next_review: now,
            names: Pace::new(Instant::FAR_FUTURE),
            search: Pace::new(Instant::FAR_FUTURE),
            next_hello: now,
            answers_until: now,
            is_searching: false,
            sources_due: Instant::FAR_FUTURE,
        }
    }

    /// Reads `--join-file`. Then waits for the first names, if the route to them decides the node's address. Call this
    /// before [`first_address`](Self::first_address), with the same arguments.
    pub(crate) fn wait_for_sources(
        &mut self,
        voting: Option<Address>,
        poll: &mut Poll,
        takes_signals: bool,
    ) {
        if let Some(path) = self.settings.join_file {
            self.file.read_at_once(path, self.answer, self.seeds);
        }
        let deadline = os::now() + NAME_WAIT;
        while self.own.may_move() && self.preferred(voting, true).is_none() {
            self.read_sources(os::now(), poll);
            if !own_address::awaits_names(self.seeds)
                || !wait(poll, self.sources_due, deadline, takes_signals)
            {
                return;
            }
        }
    }

    /// Chooses the address at which the node starts. `voting` is the address at which it has a vote, if that vote counts
    /// nowhere else. A machine that is still booting gets some time to have that address.
    ///
    /// # Errors
    /// Other machines could not reach the node.
    pub(crate) fn first_address(
        &mut self,
        voting: Option<Address>,
        poll: &mut Poll,
        takes_signals: bool,
    ) -> Result<Address, NoAddress> {
        let deadline = os::now() + ADDRESS_WAIT;
        while voting
            .is_some_and(|it| self.own.can_take(it) && routes::has_address(it) != Some(true))
            && wait(poll, os::now() + REVIEW, deadline, takes_signals)
        {}
        self.own.start(self.seeds, self.preferred(voting, true))
    }

    /// Whether the node's address is a guess, because no route led to other machines.
    pub(crate) const fn lacks_route(&self) -> bool {
        self.own.lacks_route()
    }

    /// Whether the machine has lacked the node's address for so long that the node would move, if it could.
    pub(crate) fn has_lost_address(&self, now: Instant) -> bool {
        self.own.is_lost_for_good(now)
    }

    /// The address at which others wait for this node, if the machine has it: that of its vote, or that of a founder.
    /// Names of founders do not count, because the hosts file may have another address than the others know.
    fn preferred(&self, voting: Option<Address>, is_founder: bool) -> Option<Address> {
        let founders =
            self.settings.founders.iter().filter(|_| is_founder).filter_map(Target::address);
        voting
            .into_iter()
            .chain(founders)
            .find(|it| self.own.can_take(*it) && routes::has_address(*it) == Some(true))
    }

    /// When [`run`](Self::run) and [`read_sources`](Self::read_sources) are due. All slower work is done in the rounds
    /// that the node has anyway.
    pub(crate) fn poll_timeout(&self) -> Instant {
        let command = self.command.as_ref().map_or(Instant::FAR_FUTURE, Pace::next);
        if self.is_leaving {
            Instant::FAR_FUTURE
        } else {
            self.sources_due.min(self.next_hello).min(command)
        }
    }

    /// Reads `--join-file` and looks up names when that is due. Call this in each round, before [`run`](Self::run).
    pub(crate) fn read_sources(&mut self, now: Instant, poll: &Poll) {
        if self.is_leaving {
            return;
        }
        let Self { seeds, settings, resolver, answer, .. } = self;
        self.sources_due = Instant::FAR_FUTURE;
        if let Some(path) = settings.join_file {
            self.sources_due = self.file.run(
                now,
                path,
                answer,
                seeds,
                (poll, settings.token),
                settings.start_helper,
            );
        }
        if seeds.has_names() {
            let need = if seeds.has_unresolved() { self.need.max(Need::Some) } else { self.need };
            let pauses = match need {
                // All hosts behind the names may have been replaced at once. The new ones would found another council
                // within seconds unless the leader contacts them.
                _ if self.has_lost_names => (1, 1),
                Need::None => (300, 300),
                Need::Some => (1, 30),
                Need::Urgent => (1, 8),
            };
            self.names.set_pauses(now, pauses);
            // The next round waits until the last one has reached the end of a long list.
            if !resolver.has_backlog(seeds) {
                if self.names.take_turn(now) {
                    seeds.want_names(if need == Need::None { SEEDS } else { usize::MAX });
                }
                self.sources_due = self.sources_due.min(self.names.next());
            }
        }
        let due = resolver.run(now, seeds, settings.nameservers, poll, settings.token);
        self.sources_due = self.sources_due.min(due);
    }

    /// Reads the file and looks up all names at once.
    pub(crate) fn reload(&mut self) {
        self.file.reload();
        self.seeds.want_names(usize::MAX);
    }

    /// Whether the program of `--join-cmd` has to run again. Call this in each round. Its output goes to
    /// [`Seeds::set_lines`].
    pub(crate) fn wants_command(&mut self, now: Instant) -> bool {
        let Some(pace) = &mut self.command else { return false };
        let need =
            if self.seeds.awaits(Source::Command) { self.need.max(Need::Some) } else { self.need };
        let pauses = match need {
            Need::None => (60, 60),
            Need::Some => (2, 60),
            Need::Urgent => (2, 8),
        };
        pace.set_pauses(now, pauses);
        pace.take_turn(now) && need != Need::None && !self.is_leaving
    }

    /// Call this in each round, and send what the node has afterwards. `has_room` says whether the socket can take a
    /// hello that may stay in its buffer for seconds.
    ///
    /// Returns an address if the node has to start again there. Call this function again after that.
    pub(crate) fn run<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        voting: Option<Address>,
        has_room: &dyn Fn() -> bool,
    ) -> Option<Address> {
        let is_new = self.served != self.own.address();
        let mut has_news = self.seeds.take_changed() || is_new;
        // Nobody leads until the voters have found each other, so no new list of peers may displace them.
        if is_new || has_news && self.need == Need::Urgent {
            self.served = self.own.address();
            let record = node.record();
            for voter in record.state.configuration.voters().filter(|voter| voter.id != record.node)
            {
                self.seeds.remember(voter.address);
            }
        }
        if has_news || now >= self.next_review {
            self.next_review = now + REVIEW;
            self.review(now, node);
            let is_due = self.own.take_check(now);
            if (is_due || has_news)
                && let Some(address) = self.check_address(now, node, voting)
            {
                return Some(address);
            }
            has_news |= is_due && self.holds_seed;
            if self.search.take_turn(now) && self.need != Need::None {
                self.seeds.forget_hellos();
            }
            if self.next_hello == Instant::FAR_FUTURE {
                self.next_hello = now;
            }
        }
        if now >= self.next_hello {
            let is_searching = self.search(now, node, has_room);
            has_news |= core::mem::replace(&mut self.is_searching, is_searching) != is_searching;
        }
        if has_news {
            self.give_seeds(now, node);
        }
        None
    }

    fn review<const N: usize>(&mut self, now: Instant, node: &Node<N>) {
        let status = node.status();
        let seeks_founders = !self.settings.founders.is_empty() && !node.knows_council();
        (self.need, self.is_leaving) =
            (Need::of(now, node, &status, seeks_founders), status.leaving);
        let is_live = |address| node.member(address).is_some_and(|it| it.state == State::Alive);
        self.has_lost_names =
            node.kernel().role() == Role::Leader && !self.seeds.has_name_for(&is_live);
        // Between two searches, a founder needs some seconds to found.
        self.search.set_pauses(now, if self.need == Need::Urgent { (5, 8) } else { (5, 120) });
    }

    fn check_address<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        voting: Option<Address>,
    ) -> Option<Address> {
        if node.is_shutting_down() {
            return None;
        }
        let preferred = self.preferred(voting, !node.knows_council());
        let address =
            self.own.check(now, &node.status(), node.knows_council(), self.seeds, preferred)?;
        // The members look for the node only at its former address, so it has to contact them.
        let members = node
            .members(0)
            .map(|(_, member)| member)
            .filter(|it| !it.own && it.state != State::Left);
        members.take(FORMER_MEMBERS).for_each(|member| self.seeds.remember(member.address));
        Some(address)
    }

    /// Sends the next hello of the search. Returns whether a long list may still lead to unknown members.
    fn search<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        has_room: &dyn Fn() -> bool,
    ) -> bool {
        let is_content = self.need == Need::None && node.knows_council();
        let is_long = self.seeds.is_long();
        self.next_hello = Instant::FAR_FUTURE;
        // A voter asks even a short list, and even if it has a leader. The node itself needs many seconds for all its
        // seeds, and the members that it finds first may have missed a forced recovery.
        if !node.record().has_vote() && (is_content || !is_long) {
            return false;
        }
        while let Some(entry) = self.seeds.next_to_ask() {
            self.search.postpone(now);
            if !has_room() {
                self.next_hello = now + SLOW_STEP;
                return is_long;
            }
            entry.is_asked = true;
            let is_live = node.member(entry.address).is_some_and(|member| member.is_live());
            if !is_live
                && can_send_to(self.settings.bound, entry.address)
                && !self.own.is_at(entry)
                && node.contact(now, entry.address)
            {
                (self.next_hello, self.answers_until) = (now + SEARCH_STEP, now + ANSWER_TIME);
                return is_long;
            }
        }
        is_long && now < self.answers_until
    }

    /// Makes the best addresses the seeds of the node, in their order: it contacts the first ones most often.
    fn give_seeds<const N: usize>(&mut self, now: Instant, node: &mut Node<N>) {
        let own = self.own.address();
        let best = self.seeds.best(own.is_v4(), &mut |entry| {
            let is_own = self.own.is_at(entry);
            self.holds_seed |= is_own && entry.address != own;
            !is_own
        });
        let mut kept = 0;
        while let Some(&seed) = node.seeds().get(kept) {
            if best.get(kept).is_some_and(|entry| entry.address == seed) {
                kept += 1;
            } else {
                node.drop_seed(seed);
            }
        }
        for entry in &best[kept..] {
            // Only a node that leaves refuses.
            let _ = node.join(now, entry.address);
        }
        // A list or a name whose answer has not come, or a list that has not been asked to its end, may lead to any
        // number of members.
        let is_open = self.seeds.is_waiting() || self.seeds.has_new_names() || self.is_searching;
        let unresolved = if is_open { u8::MAX } else { self.seeds.unresolved().count() as u8 };
        node.set_seeking(now, unresolved > 0);
        node.describe_seeds(
            &|seed| best.iter().any(|it| it.address == *seed && it.is_remembered()),
            unresolved,
        );
    }

    /// The addresses of `--bootstrap-members`; `None` until all names have resolved. All founders need the same list.
    /// So of several addresses of a name, the one that a live member advertises counts.
    pub(crate) fn founders<const N: usize>(&self, node: &Node<N>) -> Option<Vec<Address, VOTERS>> {
        let own = self.own.address();
        let address = |entry: &Entry| if self.own.is_at(entry) { own } else { entry.address };
        let rank = |entry: &&Entry| {
            let it = address(entry);
            [it == own, node.member(it).is_some_and(|it| it.is_live()), it.is_v4() == own.is_v4()]
        };
        let mut addresses = Vec::new();
        for founder in self.settings.founders {
            let best = self.seeds.entries_of(*founder).max_by_key(rank)?;
            addresses.push(address(best)).ok()?;
        }
        Some(addresses)
    }
}

impl Drop for Discovery<'_> {
    /// Nothing drops the memory, in which the sockets are.
    fn drop(&mut self) {
        self.resolver.close();
    }
}

/// Waits for an event, or until `due`. Returns `false` if the start should wait no longer.
fn wait(poll: &mut Poll, due: Instant, deadline: Instant, takes_signals: bool) -> bool {
    let now = os::now();
    let goes_on = now < deadline && !(takes_signals && signals::is_told_to_end());
    if goes_on {
        // After an error, the caller checks again.
        let _ = poll.wait(&mut Events::new(), Some(due.min(deadline).since(now)));
    }
    goes_on
}
