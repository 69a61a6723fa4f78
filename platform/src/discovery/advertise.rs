//! Chooses the address that this node advertises: the one that other nodes send to.

use core::fmt;

use midge::Address;
use nix::errno::Errno;

use crate::discovery::address::{is_link_local, is_wildcard};
use crate::discovery::interfaces::{OwnAddress, first_address, is_second_address};
use crate::runtime::udp;
use crate::sys::os::Reason;

const LOOPBACK: Address = Address::v4([127, 0, 0, 1], 0);

/// A function that returns the address from which this machine sends datagrams to a target.
type Route<'a> = &'a dyn Fn(Address) -> Result<Address, Errno>;

/// A function that returns the address of this machine on a network, if the machine is connected to one. The argument
/// says whether the address may be an IPv6 address.
type FirstAddress<'a> = &'a dyn Fn(bool) -> Option<OwnAddress>;

/// Addresses for examples, which no host has (RFC 5737, RFC 3849). Datagrams to them would take the default route.
const ANYWHERE: [Address; 2] = [
    Address::v4([192, 0, 2, 1], 1),
    Address::v6([0x20, 0x01, 0x0d, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1], 1),
];

/// The agent looks for a route to at most this many neighbours of an address.
const NEIGHBOURS: u8 = 31;

/// What the choice of the advertised address depends on.
pub(crate) struct Known<'a> {
    /// The address that the node must advertise, if there is one: the address of `--advertise`, the address at which
    /// the node is a voter, or its address in `--bootstrap-members`. Port 0 stands for the bound port.
    pub(crate) required: Option<Address>,
    /// The bound address, with its real port.
    pub(crate) bound: Address,
    pub(crate) seeds: &'a [Address],
    /// Whether the choice fails if no route leads to other machines. `midge agent` sets this if the user gives a seed
    /// that may be on another machine.
    pub(crate) needs_route: bool,
    /// Some seeds are names, which may resolve to more addresses later.
    pub(crate) named: bool,
    /// Some of these names have not resolved.
    pub(crate) unresolved: bool,
}

/// The address to advertise.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Choice {
    pub(crate) address: Address,
    pub(crate) doubt: Option<Doubt>,
    /// No route leads to other machines. If a route appears later, another address may be better.
    pub(crate) lacks_route: bool,
}

/// Why other nodes may fail to reach an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// It is a loopback address, which only this machine can reach. This may be a mistake.
    Loopback,
    /// It is a guess: all seeds are names, and none has resolved.
    Unresolved,
    /// It is a guess: the machine has several addresses, and no route to other machines.
    Several,
}

/// Why there is no address to advertise.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NoChoice {
    /// The chosen address is link-local: other hosts cannot send to it.
    LinkLocal(Address),
    /// No route leads to any seed. The values are the first seed, and the error for the route to it.
    NoRoute(Address, Errno),
    /// The seeds have IPv6 addresses, and the socket supports only IPv4.
    NoIpv6,
    /// This machine is on no network, but a seed may be on another machine.
    NoNetwork,
}

impl fmt::Display for NoChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LinkLocal(address) => write!(
                f,
                "{address} is a link-local address, to which other hosts cannot send; give another \
                 address with --advertise ADDR"
            ),
            Self::NoRoute(seed, error) => write!(
                f,
                "cannot find the address at which other nodes reach this one: no route to {seed}: {}; \
                 give the address with --advertise ADDR",
                Reason(*error)
            ),
            Self::NoIpv6 => {
                f.write_str(
                "the nodes to join through have IPv6 addresses, but this node uses only IPv4; join through an IPv4 \
                 address, or give an IPv6 address with --bind",
            )
            }
            Self::NoNetwork => f.write_str(
                "there is no network, so this node has no address to advertise; start the agent when \
                 the network is up, or give --advertise ADDR",
            ),
        }
    }
}

/// Chooses the first of these addresses that exists:
///
/// 1. the address that the node [must advertise](Known::required)
/// 2. the bound address, unless it is a wildcard
/// 3. the source address of the route to a seed
/// 4. the source address of the default route, if the user gives no seeds, or if one of them is a name
/// 5. the address on the local network, unless the user gives a seed on another machine
/// 6. a loopback address, if no seed can be on another machine (to try midge without a network)
///
/// If none of them exists, the choice fails, because a wrong address would be worse: a voter that starts there loses
/// its vote when it moves to the right one.
///
/// # Errors
/// A [`NoChoice`].
pub(crate) fn choose(known: &Known<'_>) -> Result<Choice, NoChoice> {
    choose_with(known, &source_for, &first_address)
}

/// The address from which this machine sends to `target`. The route to an address of the machine itself starts at that
/// address, which may be a floating one. A voter that advertised it would lose its vote when the address moves. So if
/// it is a second address in its network, the route to a neighbour decides.
fn source_for(target: Address) -> Result<Address, Errno> {
    let source = udp::source_address(target)?;
    if source.ip() != target.ip() || is_loopback(source) {
        return Ok(source);
    }
    let main = source_for_neighbour(source)
        .filter(|main| main.ip() != source.ip() && is_second_address(source, *main));
    Ok(main.unwrap_or(source))
}

/// The address from which this machine sends to another one whose address is next to `own`. The nearest addresses may
/// be floating ones of this machine, too, or a broadcast address.
fn source_for_neighbour(own: Address) -> Option<Address> {
    (1..=NEIGHBOURS).find_map(|bits| {
        let mut octets = *own.octets();
        octets[15] ^= bits;
        let neighbour = Address::v6(octets, own.port());
        udp::source_address(neighbour).ok().filter(|source| source.ip() != neighbour.ip())
    })
}

fn choose_with(
    known: &Known<'_>,
    route: Route<'_>,
    first_address: FirstAddress<'_>,
) -> Result<Choice, NoChoice> {
    // A name that resolves to a loopback address is usually this machine's own name. Its address does not help to find
    // a route to other nodes.
    let all_loopback = known.seeds.iter().all(|seed| is_loopback(*seed));
    let seeds = if all_loopback && known.named { &[] } else { known.seeds };
    let allows_v6 = !known.bound.is_v4();
    let mut without_route = None;
    let host = match known.required {
        Some(given) => given,
        None if !is_wildcard(known.bound) => known.bound,
        None => match first_route(seeds, allows_v6, route) {
            Err(error) if known.needs_route && !known.named => return Err(error),
            Err(error) => match first_route(&ANYWHERE, allows_v6, route) {
                Ok(host) => host,
                Err(_) if known.needs_route => return Err(error),
                Err(_) => {
                    let loopback = OwnAddress { address: LOOPBACK, is_only: true };
                    let loopback = (seeds.is_empty() && !known.unresolved).then_some(loopback);
                    let error = if seeds.is_empty() { NoChoice::NoNetwork } else { error };
                    let own = first_address(allows_v6).or(loopback).ok_or(error)?;
                    without_route.insert(own).address
                }
            },
            Ok(host) => host,
        },
    };
    if is_link_local(host) {
        return Err(NoChoice::LinkLocal(host));
    }
    let port = known.required.map_or(0, |given| given.port());
    let port = if port == 0 { known.bound.port() } else { port };
    let wants_loopback = is_loopback(known.bound) || (all_loopback && !seeds.is_empty());
    let guessed = known.named
        && known.seeds.is_empty()
        && known.required.is_none()
        && is_wildcard(known.bound);
    let doubt = match without_route {
        _ if guessed => Some(Doubt::Unresolved),
        _ if is_loopback(host) && !wants_loopback => Some(Doubt::Loopback),
        Some(OwnAddress { is_only: false, .. }) => Some(Doubt::Several),
        _ => None,
    };
    Ok(Choice { address: host.with_port(port), doubt, lacks_route: without_route.is_some() })
}

/// The source address for the first target that has a route. Loopback targets count only if there are no others.
/// Link-local source addresses do not count, because other hosts cannot send to them.
fn first_route(targets: &[Address], v6: bool, route: Route<'_>) -> Result<Address, NoChoice> {
    let mut first_error = None;
    let all_loopback = targets.iter().all(|target| is_loopback(*target));
    for target in targets {
        if is_loopback(*target) != all_loopback || !v6 && target.octets_v4().is_none() {
            continue;
        }
        let error = match route(*target) {
            Ok(source) if !is_link_local(source) => return Ok(source),
            Ok(source) => NoChoice::LinkLocal(source),
            Err(error) => NoChoice::NoRoute(*target, error),
        };
        first_error.get_or_insert(error);
    }
    Err(first_error.unwrap_or(NoChoice::NoIpv6))
}

/// Whether a node whose socket is bound to `bound` can choose to advertise the address `preferred`. The caller checks
/// whether the machine has this address.
///
/// `preferred` is the address at which the node is a voter, or its address in `--bootstrap-members`.
pub(crate) fn can_advertise(preferred: Address, bound: Address) -> bool {
    let can_receive = !bound.is_v4() || preferred.is_v4();
    // A node that is bound to a single address has no choice. No other machine can reach a loopback address.
    is_wildcard(bound) && can_receive && !is_loopback(preferred) && preferred.port() == bound.port()
}

/// Whether the machine has this address.
pub(crate) fn has_address(address: Address) -> bool {
    is_loopback(address) || udp::has_address(address) == Some(true)
}

/// Whether the machine certainly lacks this address.
pub(crate) fn has_lost_address(address: Address) -> bool {
    !is_loopback(address) && udp::has_address(address) == Some(false)
}

/// Whether a seed with this address is this node itself. `is_of_name`: the address comes from a name.
pub(crate) fn is_own(seed: Address, is_of_name: bool, advertised: Address, bound: Address) -> bool {
    // Often `/etc/hosts` maps the machine's own name to a loopback address. A seed with this name is this node, even if
    // the socket is bound to another address.
    let is_own_name =
        is_of_name && is_loopback(seed) && !is_loopback(bound) && seed.port() == advertised.port();
    is_own_name || is_own_with(seed, advertised, bound, &has_address)
}

fn is_own_with(
    address: Address,
    advertised: Address,
    bound: Address,
    has_address: &dyn Fn(Address) -> bool,
) -> bool {
    // A socket that is bound to a wildcard receives at every address of the machine.
    address == advertised
        || address == bound
        || is_wildcard(bound) && address.port() == bound.port() && has_address(address)
}

#[inline(never)]
pub(crate) fn is_loopback(address: Address) -> bool {
    match address.octets_v4() {
        Some([first, ..]) => first == 127,
        None => u128::from_be_bytes(*address.octets()) == 1,
    }
}

#[cfg(test)]
mod tests {
    use core::net::SocketAddr;

    use super::*;

    fn address(text: &str) -> Address {
        text.parse::<SocketAddr>().unwrap().into()
    }

    /// A [`Route`] of a machine with the address 10.0.0.9 in the network 10.0.0.0/8. Its default route, if it has one,
    /// starts at 198.51.100.9.
    fn route(target: Address, default_route: bool) -> Result<Address, Errno> {
        match target.octets_v4() {
            _ if is_loopback(target) => Ok(target),
            Some([10, ..]) => Ok(address("10.0.0.9:1")),
            None if is_link_local(target) || target == address("[2001:db8:1::1]:6434") => {
                Ok(address("[fe80::9]:1"))
            }
            Some(_) if default_route => Ok(address("198.51.100.9:1")),
            _ => Err(Errno::ENETUNREACH),
        }
    }

    /// What is known if the user gives these seeds, and no `--advertise`.
    fn known(bound: Address, seeds: &[Address], named: bool, unresolved: bool) -> Known<'_> {
        let needs_route = seeds.iter().any(|seed| !is_loopback(*seed));
        Known { required: None, bound, seeds, needs_route, named, unresolved }
    }

    fn no_network(_: bool) -> Option<OwnAddress> {
        None
    }

    /// The chosen address, and whether the doubt is `Loopback`.
    fn chosen(
        given: Option<&str>,
        bound: &str,
        seeds: &[&str],
        default_route: bool,
    ) -> Result<(String, bool), NoChoice> {
        let seeds: Vec<_> = seeds.iter().map(|s| address(s)).collect();
        let known =
            Known { required: given.map(address), ..known(address(bound), &seeds, false, false) };
        let choice = choose_with(&known, &|target| route(target, default_route), &no_network)?;
        assert!(matches!(choice.doubt, None | Some(Doubt::Loopback)), "{choice:?}");
        Ok((choice.address.to_string(), choice.doubt.is_some()))
    }

    #[test]
    fn given_address_wins_over_bound_address_and_route() {
        let seed = &["10.0.0.1:6434"][..];
        for (given, bound, seeds, address) in [
            (Some("203.0.113.5:9"), "10.0.0.2:7", seed, "203.0.113.5:9"),
            (Some("203.0.113.5:0"), "[::]:7", seed, "203.0.113.5:7"),
            (None, "10.0.0.2:7", seed, "10.0.0.2:7"),
            (None, "[fd00::2]:7", seed, "[fd00::2]:7"),
            (None, "[::]:7", seed, "10.0.0.9:7"),
            (None, "0.0.0.0:7", &["[fd00::1]:6434", "10.0.0.1:6434"], "10.0.0.9:7"),
            (None, "[::]:7", &["[fd00::1]:6434", "10.0.0.1:6434"], "10.0.0.9:7"),
            // The route to the first seed starts at a link-local address.
            (None, "[::]:7", &["[2001:db8:1::1]:6434", "10.0.0.1:6434"], "10.0.0.9:7"),
            (None, "[::]:7", &["127.0.1.1:6434", "10.0.0.1:6434"], "10.0.0.9:7"),
            (None, "[::]:7", &["[::1]:6434", "127.0.0.1:6434"], "[::1]:7"),
            (None, "[::]:7", &[], "198.51.100.9:7"),
        ] {
            assert_eq!(chosen(given, bound, seeds, true), Ok((address.into(), false)), "{bound}");
        }
    }

    #[test]
    fn unexpected_loopback_address_is_doubted() {
        let (near, far) = (&["127.0.0.1:6434"][..], &["127.0.0.1:6434", "10.0.0.1:6434"][..]);
        for (given, bound, seeds, warn) in [
            (None, "127.0.0.1:7", &[][..], false),
            (None, "[::1]:7", far, false),
            (None, "[::]:7", near, false),
            (None, "[::]:7", far, false),
            (None, "[::]:7", &[], true),
            (Some("127.0.0.1:0"), "[::]:7", &[], true),
            (Some("127.0.0.1:0"), "[::]:7", near, false),
            (Some("127.0.0.1:0"), "[::]:7", far, true),
        ] {
            let (address, warned) = chosen(given, bound, seeds, false).unwrap();
            assert_eq!(warned, warn, "{given:?} {bound} {seeds:?} gave {address}");
        }
    }

    #[test]
    fn missing_route_and_link_local_address_are_errors() {
        let error = chosen(None, "[::]:7", &["198.51.100.1:6434"], false).unwrap_err().to_string();
        assert!(error.contains("no route to 198.51.100.1:6434"), "{error}");
        let error = chosen(None, "0.0.0.0:7", &["[fd00::1]:6434"], true).unwrap_err().to_string();
        assert!(error.contains("have IPv6 addresses"), "{error}");
        let error = chosen(None, "[::]:7", &["[fe80::1]:6434"], true).unwrap_err().to_string();
        assert!(error.contains("link-local"), "{error}");
    }

    #[test]
    fn node_bound_to_a_wildcard_has_every_address_of_the_machine() {
        for (seed, bound, own) in [
            ("203.0.113.5:9", "10.0.0.2:7", true),
            ("10.0.0.2:7", "10.0.0.2:7", true),
            ("10.0.0.9:7", "10.0.0.2:7", false),
            ("127.0.1.1:7", "10.0.0.2:7", false),
            ("10.0.0.9:7", "[::]:7", true),
            ("10.0.0.9:8", "[::]:7", false),
            ("10.0.0.8:7", "[::]:7", false),
            ("198.51.100.1:7", "[::]:7", false),
            ("127.0.1.1:7", "0.0.0.0:7", true),
            ("[::1]:7", "[::]:7", true),
        ] {
            let advertised = address("203.0.113.5:9");
            let has = |seed: Address| is_loopback(seed) || seed.ip() == address("10.0.0.9:1").ip();
            let found = is_own_with(address(seed), advertised, address(bound), &has);
            assert_eq!(found, own, "{seed} {bound}");
        }
    }

    /// Debian maps the machine's own name to 127.0.1.1.
    #[test]
    fn seed_whose_name_resolves_to_a_loopback_address_is_this_node() {
        for (seed, is_of_name, bound, own) in [
            ("127.0.1.1:9", true, "10.0.0.2:7", true),
            ("[::1]:9", true, "10.0.0.2:7", true),
            ("127.0.1.1:9", false, "10.0.0.2:7", false),
            ("127.0.1.1:8", true, "10.0.0.2:7", false),
            ("192.0.2.1:9", true, "10.0.0.2:7", false),
            // The name may be that of another agent on this machine.
            ("127.0.1.1:9", true, "127.0.0.2:7", false),
        ] {
            let advertised = address("203.0.113.5:9");
            let found = is_own(address(seed), is_of_name, advertised, address(bound));
            assert_eq!(found, own, "{seed} {is_of_name} {bound}");
        }
    }

    #[test]
    fn address_is_a_guess_until_a_name_resolves() {
        for (given, bound, seeds, expected, guessed) in [
            (None, "[::]:7", &[][..], "198.51.100.9:7", true),
            (None, "10.0.0.2:7", &[], "10.0.0.2:7", false),
            (Some("203.0.113.5:9"), "[::]:7", &[], "203.0.113.5:9", false),
            (None, "[::]:7", &["10.0.0.1:6434"], "10.0.0.9:7", false),
            (None, "[::]:7", &["[fd00::1]:6434"], "198.51.100.9:7", false),
            // The machine's own name often has this address.
            (None, "[::]:7", &["127.0.1.1:6434"], "198.51.100.9:7", false),
            (None, "[::]:7", &["127.0.1.1:6434", "10.0.0.1:6434"], "10.0.0.9:7", false),
        ] {
            let seeds: Vec<_> = seeds.iter().map(|s| address(s)).collect();
            let known =
                Known { required: given.map(address), ..known(address(bound), &seeds, true, true) };
            let choice = choose_with(&known, &|target| route(target, true), &no_network).unwrap();
            let shown = (choice.address.to_string(), choice.doubt == Some(Doubt::Unresolved));
            assert_eq!(shown, (expected.into(), guessed), "{bound} {seeds:?}");
        }
    }

    #[test]
    fn loopback_address_is_not_chosen_while_a_seed_may_be_on_another_machine() {
        let chosen = |seeds: &[&str], unresolved| {
            let seeds: Vec<_> = seeds.iter().map(|s| address(s)).collect();
            let known = known(address("[::]:7"), &seeds, true, unresolved);
            let choice = choose_with(&known, &|target| route(target, false), &no_network);
            choice.map(|choice| choice.address)
        };
        let (near, far) = ("127.0.1.1:6434", "198.51.100.1:6434");
        assert_eq!(chosen(&[near], false), Ok(address("127.0.0.1:7")));
        for seeds in [&[][..], &[near]] {
            assert_eq!(chosen(seeds, true), Err(NoChoice::NoNetwork), "{seeds:?}");
        }
        for unresolved in [false, true] {
            let error = NoChoice::NoRoute(address(far), Errno::ENETUNREACH);
            assert_eq!(chosen(&[far], unresolved), Err(error));
        }
    }

    #[test]
    fn address_on_the_local_network_is_chosen_without_a_default_route() {
        let (far, own_name) = (&["198.51.100.1:6434"][..], &["127.0.1.1:6434"][..]);
        let (lan, loopback) = ("10.0.0.9:7", "127.0.0.1:7");
        for (networks, seeds, named, expected) in [
            (1, &[][..], false, Ok((lan, None))),
            (2, &[], false, Ok((lan, Some(Doubt::Several)))),
            (0, &[], false, Ok((loopback, Some(Doubt::Loopback)))),
            (1, own_name, true, Ok((lan, None))),
            (1, &[], true, Ok((lan, Some(Doubt::Unresolved)))),
            (1, far, false, Err(NoChoice::NoRoute(address(far[0]), Errno::ENETUNREACH))),
            (1, far, true, Err(NoChoice::NoRoute(address(far[0]), Errno::ENETUNREACH))),
        ] {
            let seeds: Vec<_> = seeds.iter().map(|s| address(s)).collect();
            let unresolved = named && seeds.is_empty();
            let known = known(address("[::]:7"), &seeds, named, unresolved);
            let own = OwnAddress { address: address("10.0.0.9:0"), is_only: networks == 1 };
            let first_address = |_| (networks > 0).then_some(own);
            let choice = choose_with(&known, &|target| route(target, false), &first_address);
            let shown = choice.map(|choice| {
                assert!(choice.lacks_route);
                (choice.address, choice.doubt)
            });
            let expected = expected.map(|(text, doubt)| (address(text), doubt));
            assert_eq!(shown, expected, "{networks} {seeds:?} {named}");
        }
    }

    /// After a restart, a node still knows the addresses of former members. But the cluster may have moved to another
    /// network.
    #[test]
    fn former_members_without_a_route_do_not_prevent_the_start() {
        let former = [address("198.51.100.1:6434")];
        let own = OwnAddress { address: address("10.0.0.9:0"), is_only: true };
        for named in [false, true] {
            let known =
                Known { needs_route: false, ..known(address("[::]:7"), &former, named, named) };
            let choose = |first_address: FirstAddress<'_>| {
                let choice = choose_with(&known, &|target| route(target, false), first_address);
                choice.map(|choice| choice.address)
            };
            assert_eq!(choose(&|_| Some(own)), Ok(address("10.0.0.9:7")));
            // Without any network, the choice fails, because the network may not be up yet.
            let error = NoChoice::NoRoute(former[0], Errno::ENETUNREACH);
            assert_eq!(choose(&no_network), Err(error));
        }
    }
}
