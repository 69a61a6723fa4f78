//! The spares: entries of lists that do not fit. They wait here until a search asks them: see `agent/search.rs`.
//!
//! Each list, and each name, gives its entries once in a search: when it is next read or looked up.

use heapless::Vec;
use log::Level;
use midge::Address;

use super::rank::Rank;
use super::{Host, Name, Seeds, Source, bit, lines};
use crate::address::Target;
use crate::logger::say;

/// This many addresses can wait at a time.
const ADDRESSES: usize = 8_192;

/// This many names can wait at a time.
const NAMES: usize = 1_024;

#[derive(Debug)]
pub(super) struct Spares {
    addresses: Vec<Address, ADDRESSES>,
    names: Vec<(Host, u16), NAMES>,
    /// The spare name that is being looked up. It is no `Option`, because all bytes of `NONE` have to be zero.
    pub(super) name: Vec<Name, 1>,
    /// The set of sources that have given their entries in this search.
    sources: u8,
    /// The log has said that some entries find no space even here.
    has_warned: bool,
}

impl Spares {
    pub(super) const NONE: Self = Self {
        addresses: Vec::new(),
        names: Vec::new(),
        name: Vec::new(),
        sources: 0,
        has_warned: false,
    };

    pub(super) fn count_names(&self) -> usize {
        self.names.len() + self.name.len()
    }

    pub(super) fn add(&mut self, target: Target<'_>) {
        let has_space = match target {
            Target::Address(address) => self.addresses.push(address).is_ok(),
            Target::Name(host, port) => {
                Host::try_from(host).is_ok_and(|host| self.names.push((host, port)).is_ok())
            }
        };
        if !has_space && !core::mem::replace(&mut self.has_warned, true) {
            let note = "ignored with all further entries: the lists have more than";
            say(
                Level::Warn,
                format_args!(
                    "seed={target} note=\"{note} {ADDRESSES} addresses or {NAMES} names\""
                ),
            );
        }
    }
}

impl Seeds {
    /// Begins a new search: all lists and names give their entries again. `peers` are the remembered members.
    pub(crate) fn begin_search(&mut self, peers: &[Address]) {
        self.drop_spares();
        self.spares.sources = 0;
        self.names.iter_mut().for_each(|name| name.has_given_spares = false);
        if self.is_full() {
            peers.iter().for_each(|peer| self.spares.add(Target::Address(*peer)));
        }
    }

    /// Sets whether a search is under way. Meanwhile, the node goes on looking for a cluster.
    pub(crate) const fn set_searching(&mut self, is_searching: bool) {
        self.changed |= core::mem::replace(&mut self.is_searching, is_searching) != is_searching;
    }

    /// Takes the entries of a list that has just been read. The addresses that are seeds count, too, because a node
    /// needs long to try all its seeds.
    pub(super) fn add_spares(&mut self, source: Source, text: &[u8]) {
        if !self.is_full() || self.spares.sources & bit(source) != 0 {
            return;
        }
        self.spares.sources |= bit(source);
        lines::each_host(text, &mut |target| {
            if matches!(target, Target::Address(_)) || self.keep(source, target).is_none() {
                self.spares.add(target);
            }
        });
    }

    pub(crate) fn has_spares(&self) -> bool {
        !self.spares.addresses.is_empty() || self.spares.count_names() > 0
    }

    pub(crate) fn drop_spares(&mut self) {
        self.spares.addresses.clear();
        self.spares.names.clear();
        self.spares.name.clear();
    }

    pub(crate) fn take_spare_address(&mut self) -> Option<Address> {
        self.spares.addresses.pop()
    }

    /// Plans the lookup of the next spare name. Returns `false` if there is none, or if a lookup is under way.
    pub(crate) fn want_spare_name(&mut self) -> bool {
        if self.spares.name.is_full() {
            return false;
        }
        let Some((host, port)) = self.spares.names.pop() else { return false };
        // The source and the rank of a spare name have no effect.
        let name = self.new_name(Source::Peers, host, port, Rank::MAX);
        self.spares.name.push(name).is_ok()
    }
}
