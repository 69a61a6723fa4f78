//! The table of all addresses and names through which the node may find its cluster. Each [`Source`] has its own list in
//! it, which stays until a good one replaces it: seeds are how a divided cluster becomes one again.

use core::fmt::Display;
use core::iter;

use heapless::{String, Vec};
use log::Level;
use midge::limits::SEEDS;
use midge::{Address, Duration, Instant, JoinError, Node};

use super::address::{
    DEFAULT_PORT, HOST_BYTES, Target, can_send_to, is_link_local, parse_address, parse_target,
};
use crate::sys::lines::{each_line, items, next_word};
use crate::sys::logger::say;
use crate::sys::text::Quoted;

const ADDRESSES: usize = 8_192;
const NAMES: usize = 1_024;

/// The log shows this many wrong lines of a list.
const SHOWN: u32 = 8;

/// The log reports a name that does not resolve at most once in this time.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Where seeds come from, the most important source first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// `--join` and `--bootstrap-members`
    Options,
    /// `POST /v1/join`
    Request,
    /// `--join-file`
    File,
    /// `--join-cmd`
    Command,
    /// Members that the node knew before it started again: the file `peers`, and the voters in its record.
    Peers,
}

/// An address of a list, or of a name in a list.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) address: Address,
    source: Source,
    /// The number of the name; 0 if the list has the address itself.
    name: u32,
    /// The list or the lookup that is being read has not shown this address so far.
    is_stale: bool,
    /// It counts only when its lookup has ended. Otherwise the faster answer would decide the node's IP version.
    is_pending: bool,
    /// The present search has dealt with it.
    pub(super) is_asked: bool,
}

impl Entry {
    pub(super) const fn is_of_name(&self) -> bool {
        self.name != 0
    }

    pub(super) fn is_remembered(&self) -> bool {
        self.source == Source::Peers
    }
}

#[derive(Debug)]
pub(super) struct Name {
    /// A name that is removed and added again gets another number.
    pub(super) number: u32,
    pub(super) host: String<{ HOST_BYTES + 1 }>,
    port: u16,
    source: Source,
    is_stale: bool,
    is_wanted: bool,
    /// No lookup has ended yet.
    is_new: bool,
    addresses: usize,
    quiet_until: Instant,
}

impl Name {
    fn target(&self) -> Target<'_> {
        Target::Name(&self.host, self.port)
    }
}

/// The lists of all sources.
#[derive(Debug)]
#[repr(C)]
pub struct Seeds {
    last_number: u32,
    /// A bit for each source whose first list is still to come.
    awaited: u8,
    changed: bool,
    entries: Vec<Entry, ADDRESSES>,
    names: Vec<Name, NAMES>,
}

impl Seeds {
    /// No seeds; all bytes are zero.
    pub const EMPTY: Self =
        Self { entries: Vec::new(), names: Vec::new(), last_number: 0, awaited: 0, changed: false };

    /// Adds an address or a name to the list of a source, unless it is there already.
    ///
    /// # Errors
    /// The address is not that of one host, the port is 0, or the table is full.
    pub fn add(&mut self, source: Source, target: Target<'_>) -> Result<(), JoinError> {
        let (host, port) = match target {
            Target::Address(address) => return self.add_address(source, address),
            Target::Name(_, 0) => return Err(JoinError::Unusable),
            Target::Name(host, port) => (host, port),
        };
        if let Some(name) =
            self.names.iter_mut().find(|it| it.source == source && it.target() == target)
        {
            name.is_stale = false;
            return Ok(());
        }
        (self.last_number, self.changed) = (self.last_number.wrapping_add(1).max(1), true);
        let name = Name {
            number: self.last_number,
            host: host.try_into().map_err(|_| JoinError::Unusable)?,
            port,
            source,
            is_stale: false,
            is_wanted: true,
            is_new: true,
            addresses: 0,
            quiet_until: Instant::ZERO,
        };
        self.names.push(name).map_err(|_| JoinError::Full)
    }

    /// Like [`add`](Self::add), for a program without names.
    pub(crate) fn add_address(
        &mut self,
        source: Source,
        address: Address,
    ) -> Result<(), JoinError> {
        self.changed = true;
        self.put(source, 0, address)
    }

    fn put(&mut self, source: Source, name: u32, address: Address) -> Result<(), JoinError> {
        if !address.is_usable() {
            return Err(JoinError::Unusable);
        }
        let is_it =
            |it: &&mut Entry| it.address == address && it.source == source && it.name == name;
        if let Some(entry) = self.entries.iter_mut().find(is_it) {
            entry.is_stale = false;
            return Ok(());
        }
        let entry = Entry {
            address,
            source,
            name,
            is_stale: false,
            is_pending: name != 0,
            is_asked: false,
        };
        self.entries.push(entry).map_err(|_| JoinError::Full)
    }

    /// Begins to replace the addresses of a name, or with 0 those that the list has itself.
    fn mark(&mut self, source: Source, name: u32) {
        self.entries
            .iter_mut()
            .for_each(|it| it.is_stale |= it.source == source && it.name == name);
    }

    /// Removes those that have not been [put](Self::put) since.
    fn sweep(&mut self, source: Source, name: u32) {
        self.entries.retain(|it| !(it.is_stale && it.source == source && it.name == name));
        self.changed = true;
    }

    /// Adds the seed of a request. The user may be waiting, so the node contacts an address at once.
    ///
    /// # Errors
    /// Those of [`add`](Self::add), or the node is leaving.
    pub(crate) fn request<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        target: Target<'_>,
    ) -> Result<(), JoinError> {
        if node.status().leaving {
            return Err(JoinError::Leaving);
        }
        self.add(Source::Request, target)?;
        match target {
            Target::Address(seed) if node.join(now, seed).is_err() => _ = node.contact(now, seed),
            Target::Name(..) if self.has_unresolved() => node.set_seeking(now, true),
            _ => {}
        }
        Ok(())
    }

    /// Adds a former member, until the next [`set_peers`](Self::set_peers). This does not count as a change.
    pub(super) fn remember(&mut self, member: Address) {
        // If the table is full, there are enough others.
        let _ = self.put(Source::Peers, 0, member);
    }

    /// Replaces the remembered members.
    pub(crate) fn set_peers(&mut self, peers: &[Address]) {
        self.mark(Source::Peers, 0);
        peers.iter().for_each(|peer| self.remember(*peer));
        self.sweep(Source::Peers, 0);
    }

    /// Announces that the list of a source comes later. Until then, the node is not the first one of its cluster.
    pub fn wait_for(&mut self, source: Source) {
        self.awaited |= 1 << source as u8;
        self.changed = true;
    }

    pub(super) const fn awaits(&self, source: Source) -> bool {
        self.awaited & 1 << source as u8 != 0
    }

    /// Whether the list of a source is still missing.
    pub const fn is_waiting(&self) -> bool {
        self.awaited != 0
    }

    /// Replaces the list of `--join-file` or `--join-cmd`. If all lines are wrong, the old list stays, because the text
    /// may be an error message.
    pub fn set_lines(&mut self, source: Source, text: &[u8]) {
        let option = if source == Source::File { "join-file" } else { "join-cmd" };
        self.mark(source, 0);
        self.names.iter_mut().for_each(|name| name.is_stale = name.source == source);
        let (mut has_hosts, mut has_wrong) = (false, false);
        each_host(text, &mut |_, _, host| match host.map(|host| self.add(source, host)) {
            Ok(_) => has_hosts = true,
            Err(_) => has_wrong = true,
        });
        if has_hosts || !has_wrong {
            while let Some(at) = self.names.iter().position(|name| name.is_stale) {
                let number = self.names.remove(at).number;
                self.mark(source, number);
                self.sweep(source, number);
            }
            self.sweep(source, 0);
            self.awaited &= !(1 << source as u8);
        } else {
            say(
                Level::Warn,
                format_args!(
                    "seeds={option} note=\"no line names a host; the earlier seeds stay\""
                ),
            );
        }
        // What has not fitted beside the old list may fit now.
        let mut ignored = 0;
        each_host(text, &mut |line, item, host| {
            let error = match host.map(|host| self.add(source, host)) {
                Ok(Ok(())) => return,
                Ok(Err(_)) => &"the lists have more than 8,192 addresses or 1,024 names",
                Err(error) => error,
            };
            ignored += 1;
            if ignored <= SHOWN {
                let item = Quoted(item);
                say(
                    Level::Warn,
                    format_args!(
                        "seeds={option} line={line} text={item} note=\"ignored: {error}\""
                    ),
                );
            }
        });
        if ignored > SHOWN {
            say(Level::Warn, format_args!("seeds={option} more_lines_ignored={}", ignored - SHOWN));
        }
    }

    pub(super) fn take_changed(&mut self) -> bool {
        core::mem::take(&mut self.changed)
    }

    /// The first different addresses that `accept` takes: by source, then those of this IP version, then the oldest.
    pub(super) fn best(
        &self,
        is_v4: bool,
        accept: &mut dyn FnMut(&Entry) -> bool,
    ) -> Vec<Entry, SEEDS> {
        let rank =
            |entry: &Entry| 2 * entry.source as u8 + u8::from(entry.address.is_v4() != is_v4);
        let mut best = Vec::<Entry, SEEDS>::new();
        for wanted in 0..=2 * Source::Peers as u8 + 1 {
            for entry in
                self.entries.iter().filter(|entry| rank(entry) == wanted && !entry.is_pending)
            {
                if best.iter().all(|it| it.address != entry.address)
                    && accept(entry)
                    && best.push(*entry).is_err()
                {
                    return best;
                }
            }
        }
        best
    }

    /// Whether the node may be unable to keep all as its seeds.
    pub(super) fn is_long(&self) -> bool {
        self.entries.len().max(self.names.len()) > SEEDS
    }

    pub(super) fn next_to_ask(&mut self) -> Option<&mut Entry> {
        self.entries.iter_mut().find(|entry| !entry.is_asked && !entry.is_pending)
    }

    pub(super) fn forget_hellos(&mut self) {
        self.entries.iter_mut().for_each(|entry| entry.is_asked = false);
    }

    /// Whether a socket with this address may reach a seed. Also `true` without seeds, and with a name.
    pub(crate) fn are_reachable_from(&self, bound: Address) -> bool {
        self.entries.is_empty()
            || self.has_names()
            || self.entries.iter().any(|it| can_send_to(bound, it.address))
    }

    /// All addresses and names, as the sources list them.
    pub fn targets(&self) -> impl Iterator<Item = Target<'_>> {
        let listed = self.entries.iter().filter(|entry| !entry.is_of_name());
        listed
            .map(|entry| Target::Address(entry.address))
            .chain(self.names.iter().map(Name::target))
    }

    /// What is known of an address or a name in the lists.
    pub(super) fn entries_of(&self, target: Target<'_>) -> impl Iterator<Item = &Entry> + use<'_> {
        let number = self.names.iter().find(|name| name.target() == target).map(|name| name.number);
        let address = target.address();
        self.entries.iter().filter(move |it| {
            !it.is_pending && (Some(it.name) == number || Some(it.address) == address)
        })
    }

    pub(super) fn has_names(&self) -> bool {
        !self.names.is_empty()
    }

    pub(super) fn has_new_names(&self) -> bool {
        self.names.iter().any(|name| name.is_new)
    }

    pub(super) fn has_name_for(&self, is_wanted: &dyn Fn(Address) -> bool) -> bool {
        self.entries.iter().any(|entry| entry.is_of_name() && is_wanted(entry.address))
    }

    pub(crate) fn has_unresolved(&self) -> bool {
        self.unresolved().next().is_some()
    }

    /// The names that have never had an address. Of a long list, only the first ones count, as of its addresses.
    pub(crate) fn unresolved(&self) -> impl Iterator<Item = Target<'_>> {
        self.names.iter().take(SEEDS).filter(|name| name.addresses == 0).map(Name::target)
    }

    /// Plans a lookup for the first names. One that is running does not count: the name may have changed since.
    pub(super) fn want_names(&mut self, count: usize) {
        self.names.iter_mut().take(count).for_each(|name| name.is_wanted = true);
    }

    pub(super) fn wanted_names(&self) -> impl Iterator<Item = u32> {
        self.names.iter().filter(|name| name.is_wanted).map(|name| name.number)
    }

    /// `None` if no list has the name any more.
    pub(super) fn name(&mut self, number: u32) -> Option<&mut Name> {
        self.names.iter_mut().find(|name| name.number == number)
    }

    pub(super) fn begin_lookup(&mut self, number: u32) {
        let Some(name) = self.name(number) else { return };
        name.is_wanted = false;
        let source = name.source;
        self.mark(source, number);
    }

    /// Adds what a lookup has found. Returns whether the address is of use.
    pub(super) fn add_found(&mut self, number: u32, host: Address) -> bool {
        let Some(&mut Name { source, port, .. }) = self.name(number) else { return false };
        // A link-local address needs a scope, which DNS does not have.
        !is_link_local(host) && self.put(source, number, host.with_port(port)).is_ok()
    }

    /// Ends a lookup with whether it has found all IPv4 and all IPv6 addresses, or with why it has found none. Only a
    /// lookup that has found all of a family removes the others of that family.
    pub(super) fn end_lookup(
        &mut self,
        now: Instant,
        number: u32,
        outcome: Result<[bool; 2], &str>,
    ) {
        let Some(at) = self.names.iter().position(|name| name.number == number) else { return };
        let before = self.entries.len();
        let [has_all_v4, has_all_v6] = outcome.unwrap_or_default();
        let is_gone =
            |it: &Entry| it.is_stale && if it.address.is_v4() { has_all_v4 } else { has_all_v6 };
        self.entries.retain(|it| !(it.name == number && is_gone(it)));
        let name = &mut self.names[at];
        let (mut count, mut has_news) = (0, before != self.entries.len());
        for entry in self.entries.iter_mut().filter(|entry| entry.name == number) {
            has_news |= core::mem::take(&mut entry.is_pending);
            count += 1;
        }
        self.changed |= has_news || name.is_new;
        (name.addresses, name.is_new) = (count, false);
        let host = name.host.as_str();
        match outcome {
            Ok(_) if has_news => say(Level::Info, format_args!("name={host} addresses={count}")),
            Err(why) if now >= name.quiet_until => {
                name.quiet_until = now + REPORT_INTERVAL;
                say(Level::Warn, format_args!("name={host} note=\"does not resolve: {why}\""));
            }
            _ => {}
        }
    }
}

/// A host of a list, or what is wrong with a line.
type Host<'a> = Result<Target<'a>, &'a dyn Display>;

/// Calls `take` for each host and each wrong line, with the number of the line and the text.
fn each_host(text: &[u8], take: &mut dyn FnMut(u32, &str, Host<'_>)) {
    each_line(text, &mut |number, line| {
        let is_host = |item| parse_target(item, DEFAULT_PORT).is_ok_and(|host| host.is_usable());
        let is_address = |word| parse_address(word, DEFAULT_PORT).is_ok_and(|it| it.is_usable());
        let mut take = |item| match parse_target(item, DEFAULT_PORT) {
            Ok(host) if host.is_usable() => take(number, item, Ok(host)),
            Ok(_) => take(number, item, Err(&JoinError::Unusable)),
            Err(error) => take(number, item, Err(&error)),
        };
        if items(line).all(is_host) {
            items(line).for_each(take);
        } else if words(line).all(is_address) {
            // `hostname -I` and the AWS CLI print addresses with blanks between them.
            words(line).for_each(take);
        } else {
            // The line may be a sentence, whose words look like names.
            take(line);
        }
    });
}

pub(super) fn words(mut line: &str) -> impl Iterator<Item = &str> {
    iter::from_fn(move || Some(next_word(&mut line)).filter(|word| !word.is_empty()))
}

#[cfg(test)]
mod tests {
    use std::string::{String, ToString};
    use std::vec::Vec;

    use super::*;

    fn empty() -> Box<Seeds> {
        Box::new(Seeds::EMPTY)
    }

    fn targets(seeds: &Seeds) -> String {
        seeds.targets().map(|it| it.to_string().replace(":6434", "")).collect::<Vec<_>>().join(" ")
    }

    /// The last byte of each address that a node with IPv4 gets.
    fn best(seeds: &Seeds) -> Vec<u8> {
        seeds.best(true, &mut |_| true).iter().map(|it| it.address.octets()[15]).collect()
    }

    fn look_up(seeds: &mut Seeds, found: &[u8], outcome: Result<bool, &str>) {
        let (name, before) = (seeds.names[0].number, best(seeds));
        seeds.begin_lookup(name);
        found
            .iter()
            .for_each(|last| assert!(seeds.add_found(name, Address::v4([10, 0, 0, *last], 0))));
        assert_eq!(best(seeds), before, "nothing counts before the end");
        seeds.end_lookup(Instant::ZERO, name, outcome.map(|is_whole| [is_whole; 2]));
    }

    #[test]
    fn list_replaces_only_that_of_its_source_and_only_if_it_names_a_host_or_is_empty() {
        let mut seeds = empty();
        seeds.set_lines(Source::Command, b"10.0.0.9");
        seeds.wait_for(Source::File);
        for (text, expected, is_waiting) in [
            ("Error: no credentials", "10.0.0.9", true),
            (
                "10.0.0.1, a:7,\r\n0.0.0.0\nb:0\n10.0.0.2 10.0.0.1 # c",
                "10.0.0.9 10.0.0.1 10.0.0.2 a:7",
                false,
            ),
            ("access is denied\n10.0.0", "10.0.0.9 10.0.0.1 10.0.0.2 a:7", false),
            ("b\n10.0.0.2", "10.0.0.9 10.0.0.2 b", false),
            ("# nobody", "10.0.0.9", false),
        ] {
            seeds.set_lines(Source::File, text.as_bytes());
            assert_eq!(
                (&targets(&seeds)[..], seeds.is_waiting()),
                (expected, is_waiting),
                "{text}"
            );
        }
    }

    #[test]
    fn node_gets_the_addresses_of_important_sources_and_of_its_ip_version_first() {
        let mut seeds = empty();
        seeds.set_peers(&[Address::v4([10, 0, 0, 1], DEFAULT_PORT), Address::v4([10, 0, 0, 2], 7)]);
        seeds.set_lines(Source::File, b"fd00::3\n10.0.0.4\n10.0.0.1");
        seeds.add_address(Source::Options, Address::v4([10, 0, 0, 5], 7)).unwrap();
        assert_eq!(best(&seeds), [5, 4, 1, 3, 2]);
        let long: String = (100..200).map(|last| format!("10.0.0.{last}\n")).collect();
        seeds.set_lines(Source::File, long.as_bytes());
        assert_eq!(best(&seeds), [5].into_iter().chain(100..131).collect::<Vec<_>>());
    }

    #[test]
    fn only_a_whole_answer_or_the_list_takes_addresses_from_a_name() {
        let mut seeds = empty();
        seeds.set_lines(Source::File, b"seed");
        for (found, outcome, expected) in [
            (&[][..], Err("silence"), &[][..]),
            (&[1, 2], Ok(true), &[1, 2]),
            (&[2, 1], Ok(true), &[1, 2]),
            (&[], Err("no such name"), &[1, 2]),
            (&[3], Ok(false), &[1, 2, 3]),
            (&[4, 2], Ok(true), &[2, 4]),
        ] {
            look_up(&mut seeds, found, outcome);
            seeds.set_lines(Source::File, b"seed");
            assert_eq!(
                (&best(&seeds)[..], seeds.has_unresolved()),
                (expected, expected.is_empty())
            );
        }
        seeds.set_lines(Source::File, b"other");
        assert!(best(&seeds).is_empty());
    }

    #[test]
    fn full_table_refuses_a_name_but_takes_a_new_list() {
        let mut seeds = empty();
        for prefix in ["a", "b"] {
            let list: String = (0..NAMES + 9).map(|at| format!("{prefix}{at}\n")).collect();
            seeds.set_lines(Source::File, list.as_bytes());
            assert_eq!(seeds.names.iter().filter(|it| it.host.starts_with(prefix)).count(), NAMES);
        }
        assert_eq!(seeds.add(Source::Request, Target::Name("c", 7)), Err(JoinError::Full));
    }
}
