//! Tests of the functions that read `/etc/hosts` and `/etc/resolv.conf`.

use super::*;

#[test]
fn host_is_found_by_any_of_its_names() {
    let text = b"# hosts\n127.0.0.1\tlocalhost\n::1 localhost ip6-localhost\n\
        10.0.0.1 seed.example  seed # not other\n\xff\xfe seed\nnonsense seed\nfe80::1%lo seed\n\
        10.0.0.2\r\n   10.0.0.3 SEED\r\n10.0.0.5:80 seed\n10.0.0.4";
    let find = |host: &str| {
        let mut found = Addresses::new();
        hosts::find(text, host, &mut found);
        found.iter().map(|address| address.with_port(7).to_string()).collect::<Vec<_>>()
    };
    assert_eq!(find("localhost"), ["127.0.0.1:7", "[::1]:7"]);
    assert_eq!(find("seed"), ["10.0.0.1:7", "10.0.0.3:7"]);
    assert_eq!(find("Seed.Example"), ["10.0.0.1:7"]);
    assert_eq!(find("seed."), ["10.0.0.1:7", "10.0.0.3:7"]);
    for unknown in ["other", "not", "see", "10.0.0.1", ""] {
        assert!(find(unknown).is_empty(), "{unknown}");
    }
}

#[test]
fn wrong_lines_of_the_configuration_are_skipped() {
    let mut config = Config::NONE;
    config.read(b"", &[]);
    assert_eq!(config.servers[..], [Address::v4([127, 0, 0, 1], 53)]);
    assert_eq!((config.ndots, config.attempts), (1, 2));
    assert_eq!(config.timeout, Duration::from_secs(5));
    assert_eq!(config.search, "");

    let text = b"; comment\n#nameserver 10.0.0.9\nnameserver 10.0.0.1\nNameServer\tfd00::1 ; x\n\
        nameserver fe80::1%nowhere\nnameserver x\nnameserver\nnameserver 0.0.0.0\n\
        nameserver 224.0.0.1\nnameserver 10.0.0.3;\n\
        nameserver 10.0.0.4\ndomain gone.example\nsearch a.example. b.example\n\
        options ndots:7 timeout:0 attempts:x rotate attempts:9\n\xff\xff\n";
    config.read(text, &[]);
    let servers: Vec<_> = config.servers.iter().map(Address::to_string).collect();
    assert_eq!(servers, ["10.0.0.1:53", "[fd00::1]:53", "10.0.0.3:53"]);
    assert_eq!(config.search.trim(), "a.example. b.example");
    assert_eq!((config.ndots, config.attempts), (7, 5));
    assert_eq!(config.timeout, Duration::from_secs(1));

    // The nameservers of `--dns` replace those of the file.
    config.read(text, &[SERVER]);
    assert_eq!(config.servers[..], [SERVER]);
    assert_eq!(config.search.trim(), "a.example. b.example");
}

#[test]
fn search_list_keeps_the_domains_that_fit() {
    let mut config = Config::NONE;
    let domains = |config: &Config| config.search.split_whitespace().collect::<Vec<_>>().join(" ");
    config.read(format!("search {}\n", "a.example ".repeat(30)).as_bytes(), &[]);
    assert_eq!(domains(&config), "a.example", "a repeated domain is stored once");
    let long: Vec<_> = (1_000..1_400).map(|number| format!("{number}.example")).collect();
    config.read(format!("search {}\n", long.join(" ")).as_bytes(), &[]);
    // The search list has room for 4,096 bytes. Each domain takes 13 of them.
    assert_eq!(domains(&config), long[..315].join(" "));
    // On a host without a domain, systemd-resolved writes `search .`.
    config.read(b"search .\n", &[]);
    assert_eq!(domains(&config), "");
    config.read(b"domain a.example b.example\n", &[]);
    assert_eq!(domains(&config), "a.example", "only the first domain after `domain` counts");
}

#[test]
fn domain_of_the_host_is_searched_if_there_is_no_search_list() {
    let mut config = Config::NONE;
    for (host, text, domain) in [
        ("web-1.eu.example.com", "", "eu.example.com "),
        ("web-1.eu.example.com", "search\ndomain\nnameserver 10.0.0.1\n", "eu.example.com "),
        ("web-1.eu.example.com", "search a.example\n", "a.example "),
        ("web-1.eu.example.com", "search .\n", ""),
        ("web-1.", "", ""),
        ("web-1", "", ""),
    ] {
        config.read_on(host, text.as_bytes(), &[]);
        assert_eq!(config.search, domain, "{host} {text}");
    }
}

#[test]
fn scope_is_read_for_link_local_nameservers_only() {
    // An `Address` stores the scope of a link-local address, the number of a network interface, in its octets 4 to 7.
    let address = |scope: u8, port| {
        Address::v6([0xfe, 0x80, 0, 0, 0, 0, 0, scope, 0, 0, 0, 0, 0, 0, 0, 0x53], port)
    };
    let mut config = Config::NONE;
    let text = b"nameserver fe80::53%lo\nnameserver fe80::53%7\nnameserver [fe80::53%lo]:5353\n";
    config.read(text, &[]);
    // On Linux, the interface `lo` has the number 1.
    assert_eq!(config.servers[..], [address(1, 53), address(7, 53), address(1, 5353)]);
    config.read(b"nameserver fd00::1%lo\nnameserver fe80::53\n", &[]);
    let servers: Vec<_> = config.servers.iter().map(Address::to_string).collect();
    assert_eq!(servers, ["[fd00::1]:53", "[fe80::53]:53"]);
}
