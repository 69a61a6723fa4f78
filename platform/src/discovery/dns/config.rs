//! Reads `/etc/resolv.conf`, as in resolv.conf(5).

use heapless::{String, Vec};
use midge::{Address, Duration};
use nix::net::if_::if_nametoindex;

use crate::discovery::address::{AddressError, is_link_local, parse_address, with_scope};
use crate::sys::lines::{each_line, next_word};
use crate::sys::text::{cut, parse_number, parts, same_word};

/// The resolver uses at most this many nameservers, and ignores further ones.
pub const SERVERS: usize = 3;

pub(crate) const DNS_PORT: u16 = 53;

/// Space for all search domains, in bytes. This is twice the limit of Kubernetes (2,048 bytes).
const SEARCH_BYTES: usize = 4_096;

/// The nameservers, and how to ask them.
#[derive(Debug)]
pub struct Config {
    /// The nameservers, in the order of the file or of `--dns`.
    pub servers: Vec<Address, SERVERS>,
    /// The search domains, with a space after each. If the list is too long, the last ones are missing.
    pub search: String<SEARCH_BYTES>,
    /// A name with at least this many dots is first tried without a search domain.
    pub ndots: u64,
    /// How long one attempt waits for an answer.
    pub timeout: Duration,
    /// The number of attempts.
    pub attempts: u64,
    pub(super) only_tcp: bool,
}

impl Config {
    /// No nameserver. All bytes are zero, so a `static` resolver takes no space in the program's file.
    pub const NONE: Self = Self {
        servers: Vec::new(),
        search: String::new(),
        ndots: 0,
        timeout: Duration::ZERO,
        attempts: 0,
        only_tcp: false,
    };

    /// Does the same as [`read_on`](Self::read_on), for a host without a domain.
    pub fn read(&mut self, text: &[u8], given: &[Address]) {
        self.read_on("", text, given);
    }

    /// Reads `text`, the content of `/etc/resolv.conf`. Missing settings get the defaults of resolv.conf(5). For
    /// example, without a line `search` or `domain`, the search domain is that of this machine, whose name is `host`.
    /// The nameservers in `given` replace those in `text`.
    pub fn read_on(&mut self, host: &str, text: &[u8], given: &[Address]) {
        self.servers.clear();
        (self.ndots, self.timeout, self.attempts) = (1, Duration::from_secs(5), 2);
        self.only_tcp = false;
        self.set_search(cut(host, b'.').map_or("", |(_, domain)| domain));
        given.iter().for_each(|server| self.add_server(*server));
        each_line(text, &mut |_, line| {
            // Comments begin with `#` or `;`. `each_line` has removed only those with `#`.
            let mut line = cut(line, b';').map_or(line, |(line, _)| line);
            let keyword = next_word(&mut line).as_bytes();
            let mut first = line;
            let first = next_word(&mut first);
            if first.is_empty() {
                // A keyword without a value changes nothing.
            } else if same_word(keyword, b"nameserver") && given.is_empty() {
                if let Ok(address) = parse_server(first)
                    && address.is_usable()
                {
                    self.add_server(address);
                }
            // The last line with `search` or `domain` counts.
            } else if same_word(keyword, b"search") {
                self.set_search(line);
            } else if same_word(keyword, b"domain") {
                self.set_search(first);
            } else if same_word(keyword, b"options") {
                self.set_options(line);
            }
        });
        if self.servers.is_empty() {
            let _ = self.servers.push(Address::v4([127, 0, 0, 1], DNS_PORT));
        }
    }

    /// Adds a nameserver if it is new and there is room. If a nameserver had two entries, its answers would count for
    /// the first one only, and the resolver would wait for the second one until the time-out.
    fn add_server(&mut self, server: Address) {
        if !self.servers.contains(&server) {
            let _ = self.servers.push(server);
        }
    }

    fn set_search(&mut self, mut domains: &str) {
        self.search.clear();
        loop {
            let domain = next_word(&mut domains);
            // `.` is the root domain: it adds nothing to a name. The resolver tries the name without a domain anyway.
            let is_redundant =
                domain == "." || parts(&self.search, b' ').any(|known| known == domain);
            if domain.is_empty() || !is_redundant && self.search.push_str(domain).is_err() {
                return;
            }
            if !is_redundant {
                let _ = self.search.push(' ');
            }
        }
    }

    fn set_options(&mut self, mut options: &str) {
        loop {
            let option = next_word(&mut options);
            if option.is_empty() {
                return;
            }
            self.only_tcp |= option == "use-vc";
            let Some((name, value)) = cut(option, b':') else { continue };
            let Some(value) = parse_number(value.as_bytes()) else { continue };
            match name {
                "ndots" => self.ndots = value.min(15),
                "timeout" => self.timeout = Duration::from_secs(value.clamp(1, 30)),
                "attempts" => self.attempts = value.clamp(1, 5),
                _ => {}
            }
        }
    }
}

/// Reads the address of a nameserver. After a link-local address, the text may name the interface or give its number,
/// as in `fe80::53%eth0` or `[fe80::53%2]:5353`.
///
/// # Errors
/// The text is no address, or a link-local address names an interface that this machine does not have.
pub(crate) fn parse_server(text: &str) -> Result<Address, AddressError> {
    let Some((ip, rest)) = cut(text, b'%') else { return parse_address(text, DNS_PORT) };
    let interface = cut(rest, b']').map_or(rest, |(interface, _)| interface);
    let mut without_scope = String::<64>::new();
    for piece in [ip, &rest[interface.len()..]] {
        without_scope.push_str(piece).map_err(|_| AddressError::NoAddress)?;
    }
    let address = parse_address(&without_scope, DNS_PORT)?;
    let number = parse_number(interface.as_bytes()).and_then(|number| u32::try_from(number).ok());
    match if_nametoindex(interface).ok().or(number) {
        None if is_link_local(address) => Err(AddressError::Scope),
        scope => Ok(with_scope(address, scope.unwrap_or(0))),
    }
}
