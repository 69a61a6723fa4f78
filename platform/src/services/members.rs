//! Chooses members: by name, by tags, or as the owner of a key.

use core::fmt::{self, Write as _};

use midge::config::are_tags;
use midge::limits::TAGS_BYTES;
use midge::{Address, Member, Node};

use super::refusal::{Cause, Refusal};
use crate::discovery::address::{DEFAULT_PORT, parse_address};
use crate::sys::files::checksum;
use crate::sys::text::parse_id;

/// The longest text that names a member.
const NODE_BYTES: usize = 64;

const KEY_BYTES: usize = 512;

pub(crate) const UNKNOWN: Refusal = Refusal::new(Cause::NotFound, "there is no such member");

pub(crate) const NONE_WITH_TAGS: Refusal =
    Refusal::new(Cause::NotFound, "no live member has these tags");

/// Finds a member by its address, name or id. An address is returned even if no member has it. If several members have
/// the name, `is_meant` has to choose exactly one of them.
pub(crate) fn find<const N: usize>(
    node: &Node<N>,
    text: &str,
    is_meant: &dyn Fn(&Member<'_>) -> bool,
) -> Result<Address, Refusal> {
    if let Ok(address) = parse_address(text, DEFAULT_PORT) {
        return Ok(address);
    }
    if text.len() > NODE_BYTES {
        return Err(Refusal::new(Cause::Invalid, "too long for a name"));
    }
    let id = parse_id(text).filter(|id| *id != 0);
    let (mut all, mut meant) = ((0, Address::NONE), (0, Address::NONE));
    for (_, member) in node.members(0) {
        if member.name == text && !text.is_empty() || Some(member.id) == id {
            all = (all.0 + 1, member.address);
            if is_meant(&member) {
                meant = (meant.0 + 1, member.address);
            }
        }
    }
    match (all, meant) {
        ((0, _), _) => Err(UNKNOWN),
        ((1, address), _) | (_, (1, address)) => Ok(address),
        _ => Err(Refusal::new(Cause::Conflict, "several members have this name; give an address")),
    }
}

/// The tags that a member needs: one of the given values for each key.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TagFilter<'a> {
    tags: &'a str,
    /// How many different keys `tags` has.
    keys: usize,
}

impl<'a> TagFilter<'a> {
    /// `tags` is `KEY=VALUE`, separated by commas. The empty text lets all members pass.
    pub(crate) fn new(tags: &'a str) -> Result<Self, Refusal> {
        let (mut keys, key_of) = (0, |tag: &'a str| tag.split('=').next());
        for (at, tag) in tags.split(',').enumerate().filter(|_| !tags.is_empty()) {
            if tags.len() > TAGS_BYTES || tag.is_empty() || !are_tags(tag) {
                let why = "give KEY=VALUE, or several with commas, in 512 bytes at most";
                return Err(Refusal::new(Cause::Invalid, why));
            }
            keys += usize::from(tags.split(',').take(at).all(|it| key_of(it) != key_of(tag)));
        }
        Ok(Self { tags, keys })
    }

    /// A member has each key once at most, so it is enough to count.
    pub(crate) fn passes(&self, tags: &str) -> bool {
        let is_wanted = |tag: &&str| self.tags.split(',').any(|wanted| wanted == *tag);
        self.keys == 0 || tags.split(',').filter(is_wanted).count() == self.keys
    }
}

/// A live member, as [`owner`] sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate<'a> {
    pub(crate) address: Address,
    pub(crate) name: &'a str,
    pub(crate) tags: &'a str,
}

/// The owner of a key, by rendezvous hashing. Clients compute the same from `docs/messages.md`, and all versions in a
/// cluster have to agree, so the function must never change.
///
/// It hashes names, because a restart may change the address and the id.
pub(crate) fn owner<'a>(
    key: &str,
    filter: TagFilter<'_>,
    live: impl Iterator<Item = Candidate<'a>>,
) -> Result<Address, Refusal> {
    if !(1..=KEY_BYTES).contains(&key.len()) {
        return Err(Refusal::new(Cause::Invalid, "a key has 1 to 512 bytes"));
    }
    let key = mix(checksum(key.as_bytes()));
    let weight = |text: &str| mix(checksum(text.as_bytes()) ^ key);
    // Agents on one host have the same name by default. They share the keys of that name.
    let by_address = |address: &dyn fmt::Display| {
        let mut text = heapless::String::<NODE_BYTES>::new();
        // The longest address fits.
        let _ = write!(text, "{address}");
        weight(&text)
    };
    live.filter(|it| !it.name.is_empty() && filter.passes(it.tags))
        .map(|it| (weight(it.name), it.address))
        .max_by(|a, b| a.0.cmp(&b.0).then_with(|| by_address(&a.1).cmp(&by_address(&b.1))))
        .map(|(_, address)| address)
        .ok_or(NONE_WITH_TAGS)
}

/// The finalizer of SplitMix64. FNV-1a alone spreads similar texts badly.
const fn mix(mut x: u64) -> u64 {
    x = (x ^ x >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ x >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ x >> 31
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: usize = 6_400;

    fn address(at: usize) -> Address {
        Address::v4([10, 0, 0, at as u8 + 1], 6434)
    }

    /// The index in `names` of the owner of each key.
    fn owners(names: &[String]) -> Vec<usize> {
        let owner_of = |key| {
            let live = names.iter().enumerate();
            let live = live.map(|(at, name)| Candidate { address: address(at), name, tags: "" });
            let found = owner(&format!("shard-{key}"), TagFilter::default(), live).unwrap();
            (0..).find(|at| address(*at) == found).unwrap()
        };
        (0..KEYS).map(owner_of).collect()
    }

    fn workers(count: usize) -> Vec<String> {
        (1..=count).map(|at| format!("worker-{at}")).collect()
    }

    /// Allows four standard deviations from a fair share.
    fn assert_share(keys: usize, members: usize) {
        let fair = KEYS as f64 / members as f64;
        assert!((keys as f64 - fair).abs() < 4.0 * fair.sqrt(), "{keys} keys, {members} members");
    }

    #[test]
    fn owners_are_those_in_the_manual() {
        assert_eq!(mix(checksum(b"worker-1") ^ mix(checksum(b"shard-0"))), 0x494c_d75d_938a_bb3d);
        assert_eq!(owners(&workers(3))[..8], [2, 1, 2, 1, 0, 1, 1, 0]);
    }

    #[test]
    fn keys_spread_evenly_even_if_names_are_equal() {
        for names in [workers(2), workers(3), workers(20), workers(64), vec!["host".into(); 3]] {
            let owners = owners(&names);
            for at in 0..names.len() {
                assert_share(owners.iter().filter(|it| **it == at).count(), names.len());
            }
        }
    }

    #[test]
    fn only_the_keys_of_a_member_move_when_it_comes_or_goes() {
        for count in [3, 20] {
            let both = owners(&workers(count)).into_iter().zip(owners(&workers(count + 1)));
            let moved: Vec<_> = both.filter(|(without, with)| without != with).collect();
            assert!(moved.iter().all(|(_, with)| *with == count));
            assert_share(moved.len(), count + 1);
        }
    }

    #[test]
    fn owners_depend_neither_on_addresses_nor_on_the_order() {
        let reversed: Vec<_> = workers(5).into_iter().rev().collect();
        let mirrored: Vec<_> = owners(&reversed).iter().map(|at| 4 - at).collect();
        assert_eq!(owners(&workers(5)), mirrored);
    }

    #[test]
    fn key_that_is_given_twice_means_either_value() {
        let filter = TagFilter::new("zone=a,role=db,zone=b,zone=a").unwrap();
        for good in ["zone=a,role=db", "x=1,role=db,zone=b"] {
            assert!(filter.passes(good), "{good}");
        }
        for bad in ["", "zone=a", "role=db", "zone=c,role=db", "zone=ab,role=db"] {
            assert!(!filter.passes(bad) && TagFilter::default().passes(bad), "{bad}");
        }
        for wrong in ["a", "=a", ",", "a=1,", "a=1,b", "a=\n", &["a=1"; 129].join(",")] {
            assert!(TagFilter::new(wrong).is_err(), "{wrong}");
        }
    }
}
