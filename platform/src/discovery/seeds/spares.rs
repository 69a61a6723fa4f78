//! The spares: all entries of lists that do not fit. A search asks each of them: see `agent/search.rs`.
//!
//! Like the seeds, the spares of a list or a name stay until a successful read or lookup replaces them.

use heapless::Vec;
use heapless::index_map::FnvIndexMap;
use log::Level;
use midge::Address;

use super::rank::Rank;
use super::{Host, Lookup, Name, Seeds, Source, lines, with_port};
use crate::discovery::address::Target;
use crate::discovery::dns::resolver::Outcome;
use crate::sys::logger::say;

const ADDRESSES: usize = 8_192;
const NAMES: usize = 1_024;

/// Where an address comes from: a source, and the number of a name in its list. 0 = the list itself has the address.
type Origin = (Source, u32);

#[derive(Clone, Copy, Debug)]
struct Marks {
    /// The present search has asked this address.
    is_asked: bool,
    /// The new list, or the new lookup of the name, has this address, too.
    seen: bool,
}

/// This is no part of [`Seeds`], because programs may keep that on their stack.
#[derive(Debug)]
pub(crate) struct Spares {
    /// The addresses that are seeds are here, too, because a node needs long to try all its seeds.
    addresses: FnvIndexMap<(Origin, Address), Marks, ADDRESSES>,
    /// The names that are no seeds.
    names: Vec<Name, NAMES>,
    /// The index of the name whose turn is next. Without turns, names that fail could keep others from a lookup.
    next_name: usize,
    /// `false` only if the present search has nothing left to do. This saves a look at all entries.
    may_have_work: bool,
    /// The log has said that some entries find no space even here.
    has_warned: bool,
}

/// The contents.
impl Spares {
    /// All bytes are zero.
    pub(crate) const NONE: Self = Self {
        addresses: FnvIndexMap::new(),
        names: Vec::new(),
        next_name: 0,
        may_have_work: false,
        has_warned: false,
    };

    #[cfg(test)]
    pub(crate) fn boxed() -> Box<Self> {
        // SAFETY: the spares are a part of the agent's memory.
        unsafe { crate::sys::zeroed::boxed() }
    }

    /// Replaces the seeds and the spares of a source, as [`Seeds::take_lines`] does. A list that fits has no spares.
    pub(crate) fn take_lines(&mut self, seeds: &mut Seeds, source: Source, text: &[u8]) -> bool {
        if !seeds.take_lines(source, text) {
            return false;
        }
        let text = if seeds.is_full() { text } else { &[] };
        self.mark_unseen((source, 0));
        self.names.iter_mut().for_each(|name| name.seen = name.source != source);
        // The old entries go first, to make space.
        lines::each_host(text, &mut |target| _ = self.keep(seeds, source, target));
        self.names.retain(|name| name.seen);
        self.mark_addresses_of_old_names(seeds);
        self.remove_unseen();
        lines::each_host(text, &mut |target| match target {
            _ if self.keep(seeds, source, target) => {}
            Target::Address(address) => self.add_address((source, 0), address),
            Target::Name(host, port) => self.add_name(seeds, source, host, port),
        });
        true
    }

    /// Handles the lookup of a spare name, or of a name that is a seed. Call this after [`Seeds::handle_lookup`].
    pub(crate) fn handle_lookup(
        &mut self,
        seeds: &Seeds,
        number: u32,
        found: &[Address],
        outcome: Outcome,
    ) {
        let is_it = |name: &Name| name.number == number;
        let spare = self.names.iter_mut().find(|name| is_it(name));
        let has_spares = spare.is_some() || seeds.found.is_full();
        let spare = spare.map(|name| name.end_lookup(found));
        let Some(name) = spare.or_else(|| seeds.names.iter().find(|name| is_it(name))) else {
            return;
        };
        let (origin, port) = ((name.source, number), name.port);
        if !has_spares || name.answers && outcome == Outcome::Whole {
            self.mark_unseen(origin);
        }
        if has_spares {
            with_port(found, port).for_each(|address| self.add_address(origin, address));
        }
        self.remove_unseen();
    }

    /// Marks an entry of a list as seen. Returns whether it needs no new place.
    fn keep(&mut self, seeds: &Seeds, source: Source, target: Target<'_>) -> bool {
        let seen = match target {
            Target::Address(address) => {
                self.addresses.get_mut(&((source, 0), address)).map(|marks| &mut marks.seen)
            }
            Target::Name(host, port) if seeds.names.iter().any(|it| it.is(source, host, port)) => {
                return true;
            }
            Target::Name(host, port) => {
                self.names.iter_mut().find(|it| it.is(source, host, port)).map(|it| &mut it.seen)
            }
        };
        seen.map(|seen| *seen = true).is_some()
    }

    fn add_address(&mut self, origin: Origin, address: Address) {
        let key = (origin, address);
        if let Some(marks) = self.addresses.get_mut(&key) {
            marks.seen = true;
        } else if self.addresses.insert(key, Marks { is_asked: false, seen: true }).is_ok() {
            self.may_have_work = true;
        } else {
            self.warn_of_limit(Target::Address(address));
        }
    }

    fn add_name(&mut self, seeds: &mut Seeds, source: Source, host: &str, port: u16) {
        let name = Host::try_from(host).map(|host| seeds.new_name(source, host, port, Rank::MAX));
        if name.is_ok_and(|name| self.names.push(name).is_ok()) {
            self.may_have_work = true;
        } else {
            self.warn_of_limit(Target::Name(host, port));
        }
    }

    fn warn_of_limit(&mut self, target: Target<'_>) {
        if !core::mem::replace(&mut self.has_warned, true) {
            let note = "ignored, as further entries may be: the lists have more than";
            say(
                Level::Warn,
                format_args!(
                    "seed={target} note=\"{note} {ADDRESSES} addresses or {NAMES} names\""
                ),
            );
        }
    }

    /// Begins to replace the addresses of an origin. Next, add the new ones, and then call `remove_unseen`.
    fn mark_unseen(&mut self, origin: Origin) {
        let of_origin = self.addresses.iter_mut().filter(|((it, _), _)| *it == origin);
        of_origin.for_each(|(_, marks)| marks.seen = false);
    }

    fn remove_unseen(&mut self) {
        // `retain` writes the whole index anew, even if it removes nothing.
        if self.addresses.values().any(|marks| !marks.seen) {
            self.addresses.retain(|_, marks| marks.seen);
        }
    }

    fn mark_addresses_of_old_names(&mut self, seeds: &Seeds) {
        let has_name = |number| seeds.names.iter().chain(&self.names).any(|it| it.number == number);
        for (((_, number), _), marks) in &mut self.addresses {
            marks.seen &= *number == 0 || has_name(*number);
        }
    }
}

/// The progress of a search.
impl Spares {
    /// Begins a new search, in which all spares are asked again. `peers` are the remembered members.
    pub(crate) fn begin_search(&mut self, seeds: &Seeds, peers: &[Address]) {
        self.mark_unseen((Source::Peers, 0));
        if seeds.is_full() {
            peers.iter().for_each(|peer| self.add_address((Source::Peers, 0), *peer));
        }
        self.mark_addresses_of_old_names(seeds);
        self.remove_unseen();
        self.addresses.values_mut().for_each(|marks| marks.is_asked = false);
        self.names.iter_mut().for_each(Name::want);
        self.may_have_work = true;
    }

    /// Whether the present search still has to ask an address, or to look up a name.
    pub(crate) fn has_work(&mut self) -> bool {
        if self.may_have_work {
            self.may_have_work = self.addresses.values().any(|marks| !marks.is_asked)
                || self.names.iter().any(|name| name.lookup != Lookup::None);
        }
        self.may_have_work
    }

    /// Passes addresses that the search has not asked yet to `ask`, until that returns `true`. Returns whether it has.
    /// All these addresses count as asked.
    pub(crate) fn ask_next(&mut self, ask: &mut dyn FnMut(Address) -> bool) -> bool {
        self.addresses.iter_mut().any(|((_, address), marks)| {
            !core::mem::replace(&mut marks.is_asked, true) && ask(*address)
        })
    }

    pub(crate) fn count_names(&self) -> usize {
        self.names.len()
    }

    pub(crate) fn wants_lookup(&self) -> bool {
        self.find_wanted().is_some()
    }

    /// Like [`Seeds::begin_lookup`].
    pub(crate) fn begin_lookup(&mut self) -> Option<&Name> {
        let at = self.find_wanted()?;
        self.next_name = at + 1;
        Some(self.names[at].begin_lookup())
    }

    /// The index of the next name that needs a lookup.
    fn find_wanted(&self) -> Option<usize> {
        let count = self.names.len();
        let mut turns = (0..count).map(|at| (self.next_name + at) % count);
        turns.find(|at| self.names[*at].lookup == Lookup::Wanted)
    }
}
