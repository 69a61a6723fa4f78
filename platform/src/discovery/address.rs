//! Addresses and host names as people write them, and what an address can be used for.

use core::fmt;
use core::net::{IpAddr, SocketAddr};

use midge::Address;

use crate::sys::text::parse_as;

/// The UDP port when none is given.
pub const DEFAULT_PORT: u16 = 6434;

/// The longest host name in bytes, without a dot at the end.
pub const HOST_BYTES: usize = 253;

/// The TCP port of the API when none is given.
pub const HTTP_PORT: u16 = 6435;

/// Why a text is not an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressError {
    /// The text is neither a name nor an IP address, or its port is invalid.
    Syntax,
    /// The text is not an address, and a name is not allowed here.
    NoAddress,
    /// The text is an invalid host name.
    Host,
    /// The IPv6 address has a scope (`%eth0`), which means nothing on another host.
    Scope,
}

impl fmt::Display for AddressError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoAddress => "give an IP address, not a name: 10.0.0.7, 10.0.0.7:7000, 2001:db8::7 or [2001:db8::7]:7000",
            Self::Host => "a host name has at most 253 bytes, with 1 to 63 letters, digits, hyphens or underscores between its dots; write other letters in their xn-- form",
            Self::Syntax => "give a name or an IP address, with a port if it is not 6434: web-1, 10.0.0.7:7000, 2001:db8::7 or [2001:db8::7]:7000",
            Self::Scope => "an address with a scope means nothing on another host; give an address that all hosts can reach",
        })
    }
}

impl core::error::Error for AddressError {}

/// Where to look for a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target<'a> {
    /// At this address.
    Address(Address),
    /// At every address of this host name, and at this port.
    Name(&'a str, u16),
}

impl Target<'_> {
    pub(crate) const fn address(&self) -> Option<Address> {
        if let Self::Address(address) = *self { Some(address) } else { None }
    }

    /// Whether datagrams can be sent to the target. `false` for port 0, and for addresses such as `0.0.0.0`.
    pub fn is_usable(&self) -> bool {
        match self {
            Self::Address(address) => address.is_usable(),
            Self::Name(_, port) => *port != 0,
        }
    }
}

impl fmt::Display for Target<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => address.fmt(f),
            Self::Name(host, port) => write!(f, "{host}:{port}"),
        }
    }
}

/// Reads `IP` or `IP:PORT`. An IPv6 address needs brackets if a port follows.
///
/// # Errors
/// An [`AddressError`] other than `Syntax`.
pub fn parse_address(text: &str, default_port: u16) -> Result<Address, AddressError> {
    match parse_target(text, default_port) {
        Ok(Target::Address(address)) => Ok(address),
        Ok(Target::Name(..)) | Err(AddressError::Syntax) => Err(AddressError::NoAddress),
        Err(error) => Err(error),
    }
}

/// Reads what [`parse_address`] reads, and `NAME` or `NAME:PORT`.
///
/// # Errors
/// An [`AddressError`] other than `NoAddress`.
pub fn parse_target(text: &str, default_port: u16) -> Result<Target<'_>, AddressError> {
    if text.contains('%') {
        return Err(AddressError::Scope);
    }
    let colon = text.bytes().rposition(|byte| byte == b':');
    let (host, port) = match colon.map(|at| (&text[..at], &text[at + 1..])) {
        Some((host, port)) if host.ends_with(']') || !host.contains(':') => {
            (host, parse_as(port).ok_or(AddressError::Syntax)?)
        }
        _ => (text, default_port),
    };
    if looks_like_name(host) {
        return is_host(host).then_some(Target::Name(host, port)).ok_or(AddressError::Host);
    }
    let v6 = host.strip_circumfix('[', ']').filter(|ip| ip.contains(':'));
    let address = parse_ip(v6.unwrap_or(host)).ok_or(AddressError::Syntax)?;
    Ok(Target::Address(address.with_port(port)))
}

/// Reads an IP address without a port. The result has port 0.
pub fn parse_ip(text: &str) -> Option<Address> {
    text.parse::<IpAddr>().ok().map(|ip| SocketAddr::new(ip, 0).into())
}

/// Whether the text is meant as a host name, even if the name is invalid.
fn looks_like_name(host: &str) -> bool {
    let is_letter = |b: u8| b.is_ascii_alphabetic() || !b.is_ascii();
    let of_name = |b: u8| is_letter(b) || b.is_ascii_digit() || b"._-".contains(&b);
    host.bytes().all(of_name) && host.bytes().any(is_letter)
}

/// Whether a host name is ASCII and within the length limits of RFC 1035 section 2.3.4.
fn is_host(name: &str) -> bool {
    let name = name.trim_suffix('.');
    let fits = |label: &str| (1..=63).contains(&label.len());
    name.len() <= HOST_BYTES && name.is_ascii() && name.split('.').all(fits)
}

/// Whether the address is in fe80::/10.
pub(crate) fn is_link_local(address: Address) -> bool {
    address.octets()[0] == 0xfe && address.octets()[1] & 0xc0 == 0x80
}

pub(crate) fn is_loopback(address: Address) -> bool {
    address.ip().is_loopback()
}

/// Whether the address is `0.0.0.0` or `::`.
pub(crate) fn is_wildcard(address: Address) -> bool {
    address.ip().is_unspecified()
}

/// The error for an address that [`can_send_to`] refuses.
pub(crate) const OTHER_FAMILY: &str = "of another IP version than --bind; --bind [::] has both";

/// Whether a socket bound to `bound` can send to `address`: IPv4 to IPv4, IPv6 to IPv6, `[::]` to both.
pub(crate) fn can_send_to(bound: Address, address: Address) -> bool {
    bound.is_v4() == address.is_v4() || *bound.octets() == [0; 16]
}

/// Whether the addresses conflict: while a socket listens at one of them, no other socket can listen at the other. For
/// example, `0.0.0.0:6435` conflicts with `127.0.0.1:6435`. Port 0 never conflicts, because the system replaces it by a
/// free port.
pub(crate) fn exclude_each_other(one: Address, other: Address) -> bool {
    let includes = |one, other| is_wildcard(one) && can_send_to(one, other);
    let share_host = one == other || includes(one, other) || includes(other, one);
    share_host && one.port() == other.port() && one.port() != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_can_share_a_port_unless_one_address_includes_the_other() {
        for (one, other, expected) in [
            ("127.0.0.1", "127.0.0.1", true),
            ("127.0.0.1", "0.0.0.0", true),
            ("127.0.0.1", "::", true),
            ("0.0.0.0", "::", true),
            ("::1", "::", true),
            ("127.0.0.1", "127.0.0.2", false),
            ("::1", "0.0.0.0", false),
            ("127.0.0.1", "127.0.0.1:1", false),
            ("127.0.0.1:0", "0.0.0.0:0", false),
        ] {
            let [a, b] = [one, other].map(|text| parse_address(text, 6435).unwrap());
            assert_eq!(exclude_each_other(a, b), expected, "{one} {other}");
            assert_eq!(exclude_each_other(b, a), expected, "{other} {one}");
        }
    }

    #[test]
    fn address_without_a_port_gets_the_default_port() {
        for (text, shown) in [
            ("10.0.0.1", "10.0.0.1:6434"),
            ("10.0.0.1:7000", "10.0.0.1:7000"),
            ("10.0.0.1:0", "10.0.0.1:0"),
            ("::", "[::]:6434"),
            ("fd00::1", "[fd00::1]:6434"),
            ("[fd00::1]", "[fd00::1]:6434"),
            ("[fd00::1]:65535", "[fd00::1]:65535"),
            ("::1:6434", "[::1:6434]:6434"),
            ("::ffff:10.0.0.1", "10.0.0.1:6434"),
            ("[::ffff:10.0.0.1]:1", "10.0.0.1:1"),
        ] {
            let address = parse_address(text, 6434).map(|address| address.to_string());
            assert_eq!(address, Ok(shown.to_string()), "{text}");
        }
    }

    #[test]
    fn malformed_address_is_refused_with_its_reason() {
        use AddressError::{Host, NoAddress, Scope, Syntax};
        for (text, error) in [
            ("", Syntax),
            (":6434", Syntax),
            ("10.0.0", Syntax),
            ("10.0.0.256", Syntax),
            ("10.0.0.1.2", Syntax),
            ("010.0.0.1", Syntax),
            ("10.0.0.1:", Syntax),
            ("10.0.0.1:x", Syntax),
            ("10.0.0.1:+1", Syntax),
            ("10.0.0.1:65536", Syntax),
            ("10.0.0.1 ", Syntax),
            ("[fd00::1", Syntax),
            ("[fd00::1]6434", Syntax),
            ("[fd00::1]:-1", Syntax),
            ("[10.0.0.1]:6434", Syntax),
            ("fd00:::1", Syntax),
            ("ho st", Syntax),
            ("localhost:x", Syntax),
            ("[localhost]", Syntax),
            ("a..b", Host),
            (".a", Host),
            ("b\u{fc}cher.example", Host),
            ("fe80::1%eth0", Scope),
            ("[fe80::1%2]:6434", Scope),
        ] {
            assert_eq!(parse_target(text, 6434), Err(error), "{text}");
            // `Syntax` tells the user to give a name or an address. `parse_address` accepts no name, so its error is
            // `NoAddress`.
            let error = if error == Syntax { NoAddress } else { error };
            assert_eq!(parse_address(text, 6434), Err(error), "{text}");
        }
        for name in ["localhost", "seed-1.example.com:6434"] {
            assert_eq!(parse_address(name, 6434), Err(NoAddress), "{name}");
        }
    }

    #[test]
    fn host_name_may_be_as_long_as_dns_allows_and_no_longer() {
        let label = "a".repeat(63);
        let longest = [&label[..], &label, &label, &label[2..]].join(".");
        assert_eq!(longest.len(), 253);
        for (text, host, port) in [
            ("seed", "seed", 6434),
            ("Seed-1.Example.COM.:7000", "Seed-1.Example.COM.", 7000),
            ("my_service", "my_service", 6434),
            ("1.2.3.4.in-addr.arpa", "1.2.3.4.in-addr.arpa", 6434),
            (&longest, &longest, 6434),
            (&format!("{longest}."), &format!("{longest}."), 6434),
        ] {
            assert_eq!(parse_target(text, 6434), Ok(Target::Name(host, port)), "{text}");
        }
        for text in [format!("{label}a.b"), format!("a.{longest}"), format!("{longest}b")] {
            assert_eq!(parse_target(&text, 6434), Err(AddressError::Host), "{text}");
        }
        let address = parse_target("10.0.0.1", 6434).map(|target| target.to_string());
        assert_eq!(address, Ok("10.0.0.1:6434".into()));
    }
}
