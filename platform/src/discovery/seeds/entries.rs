//! Adds and removes the addresses and names of the lists, and decides which ones give way when there is no space.

use midge::{Address, Instant, JoinError};

use super::rank::Rank;
use super::{Found, Host, Lookup, Name, Seeds, Source, bit};
use crate::discovery::address::Target;

impl Seeds {
    /// Begins to replace the addresses of a name. If `name` is 0, these are the addresses that the source itself lists.
    /// Next, call `keep_address` for each address that stays, and then `remove_unseen`, which removes the others.
    pub(super) fn mark_unseen(&mut self, source: Source, name: u32) {
        for found in self.found.iter_mut().filter(|it| it.source == source && it.name == name) {
            (found.seen, found.rank) = (false, Rank::MAX);
        }
    }

    pub(super) fn remove_unseen(&mut self, source: Source, name: u32) {
        let mut at = 0;
        while let Some(found) = self.found.get(at) {
            if found.seen || found.is_voter || found.source != source || found.name != name {
                at += 1;
            } else {
                self.found.swap_remove(at);
                self.changed = true;
                self.user_removed_some |= source != Source::Peers;
            }
        }
    }

    /// Removes a name that no other name of its list replaces.
    pub(super) fn give_up_name(&mut self, at: usize) {
        self.remove_name(at);
    }

    fn remove_name(&mut self, at: usize) {
        let Name { source, number, .. } = self.names.swap_remove(at);
        self.mark_unseen(source, number);
        self.remove_unseen(source, number);
    }

    /// Marks an address or a name of the source as seen. Returns its rank; `None` if the source does not have it.
    pub(super) fn keep(&mut self, source: Source, target: Target<'_>) -> Option<&mut Rank> {
        match target {
            Target::Address(address) => self.keep_address(source, 0, address),
            Target::Name(host, port) => {
                let name = self.names.iter_mut().find(|name| name.is(source, host, port))?;
                name.seen = true;
                Some(&mut name.rank)
            }
        }
    }

    pub(super) fn keep_address(
        &mut self,
        source: Source,
        name: u32,
        address: Address,
    ) -> Option<&mut Rank> {
        let is_it = |f: &&mut Found| f.address == address && f.source == source && f.name == name;
        let found = self.found.iter_mut().find(is_it)?;
        found.seen = true;
        Some(&mut found.rank)
    }

    pub(super) fn add_address(
        &mut self,
        source: Source,
        name: u32,
        address: Address,
        rank: Rank,
    ) -> Result<(), JoinError> {
        if let Some(known) = self.keep_address(source, name, address) {
            *known = rank.min(*known);
            return Ok(());
        }
        let found = Found { address, source, name, rank, is_voter: false, seen: true };
        if let Err(found) = self.found.push(found) {
            let place = self.find_place(source, name, rank);
            let is_refused = place.is_none();
            let left_out = match place {
                Some(at) => core::mem::replace(&mut self.found[at], found),
                None => found,
            };
            // An address of a name needs no entry in `self.left_out`: the next lookup finds it again.
            if left_out.name == 0 {
                self.left_out[0] |= bit(left_out.source);
            }
            if is_refused {
                return Err(JoinError::Full);
            }
            // If one entry of a list replaces another one, the user has removed nothing.
            self.user_removed_some |= ![Source::Peers, source].contains(&left_out.source);
        }
        self.changed = true;
        Ok(())
    }

    /// The addresses that may give way to others, with their indexes.
    fn replaceable(&self) -> impl Iterator<Item = (usize, &Found)> + Clone {
        self.found.iter().enumerate().filter(|(_, found)| !found.is_voter)
    }

    fn least_important(&self) -> Option<(usize, &Found)> {
        self.replaceable().max_by_key(|(_, found)| (found.source, found.rank))
    }

    pub(super) fn make_room_for_voter(&mut self) {
        if let Some((at, &Found { source, .. })) = self.least_important() {
            self.found.remove(at);
            self.left_out[0] |= bit(source);
        }
    }

    /// Finds the address that gives way to a new address of this source and name. If other sources are less important,
    /// the least important one loses an address. Otherwise, this source loses an address of the name that has the most.
    /// So each name gets an address: founders need one for each name in `--bootstrap-members`. If no name has more than
    /// this one, the ranks decide among its own addresses.
    fn find_place(&self, source: Source, name: u32, rank: Rank) -> Option<usize> {
        let (last, found) = self.least_important()?;
        if found.source > source {
            return Some(last);
        }
        let same = self.replaceable().filter(|(_, found)| found.source == source);
        let of_name = |name: u32| same.clone().filter(move |(_, found)| found.name == name);
        let own = of_name(name).count();
        // A listed address gives way only to the first address of a name, because no lookup would find the listed one
        // again.
        let weight = |found: &Found| match found.name {
            0 => of_name(0).count().min(2),
            name => of_name(name).count(),
        };
        let others = same.clone().filter(|(_, found)| found.name != name);
        let heaviest = others.max_by_key(|(_, found)| (weight(found), found.rank));
        let worst = of_name(name).max_by_key(|(_, found)| found.rank);
        let heaviest = heaviest.filter(|(_, found)| weight(found) > own + 1);
        heaviest.or(worst.filter(|(_, found)| found.rank > rank)).map(|(at, _)| at)
    }

    pub(super) fn add_name(
        &mut self,
        source: Source,
        host: &str,
        port: u16,
        rank: Rank,
    ) -> Result<(), JoinError> {
        if let Some(known) = self.keep(source, Target::Name(host, port)) {
            *known = rank.min(*known);
            return Ok(());
        }
        let host = Host::try_from(host).map_err(|_| JoinError::Unusable)?;
        if self.names.is_full() {
            let names = self.names.iter().map(|name| (name.source, name.rank)).enumerate();
            let last = names.max_by_key(|(_, it)| *it).filter(|(_, last)| *last > (source, rank));
            self.left_out[1] |= bit(last.map_or(source, |(_, (last, _))| last));
            match last.ok_or(JoinError::Full)? {
                (at, (last, _)) if last == source => self.remove_name(at),
                (at, _) => self.give_up_name(at),
            }
        }
        let name = self.new_name(source, host, port, rank);
        self.names.push(name).map_err(|_| JoinError::Full)?;
        self.changed = true;
        Ok(())
    }

    pub(super) fn new_name(&mut self, source: Source, host: Host, port: u16, rank: Rank) -> Name {
        let number = self.last_number.wrapping_add(1).max(1);
        self.last_number = number;
        Name {
            number,
            host,
            port,
            lookup: Lookup::Wanted,
            answers: false,
            quiet_until: Instant::ZERO,
            source,
            rank,
            resolved: false,
            seen: true,
        }
    }
}
