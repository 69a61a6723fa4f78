//! Reads `/etc/resolv.conf` and `/etc/hosts`, as in resolv.conf(5) and hosts(5).

use core::net::SocketAddr;

use heapless::{String, Vec};
use midge::{Address, Duration};
use nix::net::if_::if_nametoindex;

use crate::discovery::address::{AddressError, is_link_local, parse_address, parse_ip};
use crate::discovery::seeds::words;
use crate::sys::lines::{each_line, next_word};
use crate::sys::text::parse_as;

/// The resolver uses at most this many nameservers.
pub const SERVERS: usize = 3;

/// Nameservers, in the order in which they are asked.
pub type Servers = Vec<SocketAddr, SERVERS>;

const DNS_PORT: u16 = 53;

/// The nameservers, and how to ask them.
#[derive(Debug)]
pub struct Config {
    pub(super) servers: Servers,
    /// The search domains. Kubernetes allows 2,048 bytes of them.
    search: String<4_096>,
    /// A name with at least this many dots is first tried without a search domain.
    ndots: usize,
    pub(super) timeout: Duration,
    pub(super) attempts: usize,
    pub(super) only_tcp: bool,
}

impl Config {
    /// All bytes are zero.
    pub const NONE: Self = Self {
        servers: Vec::new(),
        search: String::new(),
        ndots: 0,
        timeout: Duration::ZERO,
        attempts: 0,
        only_tcp: false,
    };

    /// Reads the text of `/etc/resolv.conf` on the machine with this name. The `given` nameservers replace those of the
    /// text. Afterwards, there is at least one.
    pub fn read(&mut self, machine: &str, text: &[u8], given: &Servers) {
        self.servers.clone_from(given);
        (self.ndots, self.timeout, self.attempts, self.only_tcp) =
            (1, Duration::from_secs(5), 2, false);
        self.set_search(machine.split_once('.').map_or("", |(_, domain)| domain));
        each_line(text, &mut |_, line| {
            // Comments begin with `;`, too.
            let mut values = line.split_once(';').map_or(line, |(line, _)| line);
            let keyword = next_word(&mut values);
            let Some(first) = words(values).next() else { return };
            match keyword {
                "nameserver" if given.is_empty() => {
                    if let Some(server) =
                        parse_server(first).ok().filter(|it| Address::from(*it).is_usable())
                    {
                        let _ = self.servers.push(server);
                    }
                }
                "search" => self.set_search(values),
                "domain" => self.set_search(first),
                "options" => words(values).for_each(|option| self.set_option(option)),
                _ => {}
            }
        });
        if self.servers.is_empty() {
            let _ = self.servers.push(([127, 0, 0, 1], DNS_PORT).into());
        }
    }

    fn set_search(&mut self, domains: &str) {
        self.search.clear();
        // systemd-resolved writes `search .` for no domain.
        for domain in words(domains).filter(|domain| *domain != ".") {
            if self.search.push_str(domain).and_then(|()| self.search.push_str(" ")).is_err() {
                return;
            }
        }
    }

    fn set_option(&mut self, option: &str) {
        self.only_tcp |= option == "use-vc";
        match option.split_once(':').map(|(name, value)| (name, value.parse::<u16>())) {
            Some(("ndots", Ok(value))) => self.ndots = value.into(),
            Some(("timeout", Ok(value))) => {
                self.timeout = Duration::from_secs(value.clamp(1, 30).into())
            }
            Some(("attempts", Ok(value))) => self.attempts = value.clamp(1, 5).into(),
            _ => {}
        }
    }

    /// The domain with which `host` is tried after `index` others. It is empty for the host alone.
    pub fn domain(&self, host: &str, index: usize) -> Option<&str> {
        let search = if host.ends_with('.') { "" } else { self.search.as_str() };
        let dots = host.bytes().filter(|byte| *byte == b'.').count();
        let alone = if dots >= self.ndots { 0 } else { words(search).count() };
        if index == alone {
            Some("")
        } else {
            words(search).nth(index - usize::from(index > alone))
        }
    }
}

/// Reads the address of a nameserver. A link-local one may name its interface: `fe80::53%eth0` or `[fe80::53%2]:5353`.
///
/// # Errors
/// The text is no address, or this machine has no such interface.
pub(crate) fn parse_server(text: &str) -> Result<SocketAddr, AddressError> {
    let (ip, rest) = text.split_once('%').unwrap_or((text, ""));
    let (interface, port) = rest.split_at(rest.find(']').unwrap_or(rest.len()));
    let mut plain = String::<64>::new();
    plain.push_str(ip).and_then(|()| plain.push_str(port)).map_err(|_| AddressError::NoAddress)?;
    let address = parse_address(&plain, DNS_PORT)?;
    let mut server = address.into();
    if let SocketAddr::V6(server) = &mut server
        && is_link_local(address)
    {
        let number = if_nametoindex(interface).ok().or(parse_as(interface));
        server.set_scope_id(number.ok_or(AddressError::Scope)?);
    }
    Ok(server)
}

/// Passes the addresses of `host` in the text of `/etc/hosts` to `found`.
pub fn find_host(text: &[u8], host: &str, found: &mut dyn FnMut(Address)) {
    let host = host.trim_suffix('.');
    each_line(text, &mut |_, mut line| {
        let address = next_word(&mut line);
        if words(line).any(|name| name.eq_ignore_ascii_case(host))
            && let Some(address) = parse_ip(address)
        {
            found(address);
        }
    });
}

#[cfg(test)]
mod tests {
    use std::string::ToString;
    use std::vec::Vec;

    use super::*;

    fn read(machine: &str, text: &str) -> Config {
        let mut config = Config::NONE;
        config.read(machine, text.as_bytes(), &Servers::new());
        config
    }

    fn servers(config: &Config) -> Vec<std::string::String> {
        config.servers.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn host_is_found_by_any_of_its_names() {
        let text = b"127.0.0.1\tlocalhost\n::1 localhost ip6-localhost\n10.0.0.1 seed.example  seed # other\n\
            \xff\xfe seed\nnonsense seed\nfe80::1%lo seed\n10.0.0.2\r\n   10.0.0.3 SEED\r\n10.0.0.5:80 seed";
        for (host, expected) in [
            ("localhost", &["127.0.0.1:0", "[::1]:0"][..]),
            ("seed.", &["10.0.0.1:0", "10.0.0.3:0"]),
            ("other", &[]),
            ("10.0.0.1", &[]),
        ] {
            let mut found = Vec::new();
            find_host(text, host, &mut |address| found.push(address.to_string()));
            assert_eq!(found, expected, "{host}");
        }
    }

    #[test]
    fn wrong_lines_are_skipped_and_missing_ones_have_defaults() {
        let mut config = read("", "");
        assert_eq!(servers(&config), ["127.0.0.1:53"]);
        assert_eq!((config.ndots, config.attempts, config.timeout), (1, 2, Duration::from_secs(5)));
        let text = b"; comment\n#nameserver 10.0.0.9\nnameserver 10.0.0.1;\nnameserver\t[fe80::53%lo]:5353 ; x\n\
            nameserver fe80::1%nowhere\nnameserver x\nnameserver\nnameserver 0.0.0.0\nnameserver fe80::53%7\n\
            nameserver 10.0.0.4\noptions ndots:7 timeout:0 attempts:x rotate attempts:9 use-vc\n\xff\xff\n";
        config.read("", text, &Servers::new());
        assert_eq!(servers(&config), ["10.0.0.1:53", "[fe80::53%1]:5353", "[fe80::53%7]:53"]);
        assert_eq!((config.ndots, config.attempts, config.timeout), (7, 5, Duration::from_secs(1)));
        assert!(config.only_tcp);
        config.read("", text, &[parse_server("10.0.0.53").unwrap()].into_iter().collect());
        assert_eq!(servers(&config), ["10.0.0.53:53"]);
    }

    #[test]
    fn search_domains_are_tried_in_order_before_or_after_the_name_alone() {
        for (machine, text, host, expected) in [
            ("web.eu", "", "seed", &["eu", ""][..]),
            ("web.eu", "search .", "seed", &[""]),
            ("web.eu", "domain a b", "seed", &["a", ""]),
            ("web", "domain gone\nsearch a b\nsearch", "seed", &["a", "b", ""]),
            ("web", "search a b", "seed.x", &["", "a", "b"]),
            ("web", "search a b\noptions ndots:5", "seed.x", &["a", "b", ""]),
            ("web", "search a b\noptions ndots:5", "seed.", &[""]),
        ] {
            let config = read(machine, text);
            let tried: Vec<_> = (0..).map_while(|index| config.domain(host, index)).collect();
            assert_eq!(tried, expected, "{machine} {text} {host}");
        }
    }
}
