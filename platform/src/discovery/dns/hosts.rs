//! Reads `/etc/hosts`, as in hosts(5).

use super::Addresses;
use crate::discovery::address::parse_ip;
use crate::sys::lines::{each_line, next_word};
use crate::sys::text::same_word;

/// Adds the addresses of `host` to `found`. `text` is the content of the file.
pub fn find(text: &[u8], host: &str, found: &mut Addresses) {
    let host = host.trim_suffix('.');
    each_line(text, &mut |_, mut line| {
        let address = parse_ip(next_word(&mut line));
        loop {
            let name = next_word(&mut line);
            if name.is_empty() {
                return;
            }
            if same_word(name.as_bytes(), host.as_bytes()) {
                // Addresses that do not fit are left out.
                let _ = address.map(|address| found.push(address));
                return;
            }
        }
    });
}
