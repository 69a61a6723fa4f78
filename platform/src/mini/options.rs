//! The command line of `midge-mini`. An option means the same as in `midge agent`; `docs/mini.md` lists the exceptions.

use core::fmt;

use heapless::String;
use midge::config::validate_cluster;
use midge::limits::TAGS_BYTES;
use nix::sys::utsname::uname;

use heapless::Vec;
use midge::Address;
use midge::limits::SEEDS;

use super::{fail, print};
use crate::discovery::address::{DEFAULT_PORT, parse_address};
use crate::programs::child::CommandLine;
use crate::runtime::{Bootstrap, Job, Settings};
use crate::services::keys::{KEY_VARIABLE, KeyWords, NO_SEAL_CHOICE, SEAL_CHOICES};
use crate::sys::lines::{items, trim};
use crate::sys::logger::find_level;
use crate::sys::os::Strings;
use crate::sys::socket::{CPath, SocketPaths};
use crate::sys::text::parse_number;

const HELP: &str = "\
midge-mini takes part in a cluster of midge agents: it votes, and it may lead.

usage: midge-mini [OPTION ...]
       midge-mini status [--api PATH]   print the leader and the members

  --join ADDR[:PORT],...       members to join through
  --state-dir DIR              remember members here; needed to vote
  --keep-vote                  keep the vote when the address or the machine
                               changes; unsafe if a copy of DIR may run
  --bootstrap                  found a cluster if there is none
  --cluster NAME               default \"default\"
  --name NAME                  default: the host name
  --tag KEY=VALUE,...          voter=never: do not vote or lead
  --bind ADDR[:PORT]           default [::]:6434
  --advertise ADDR[:PORT]      address that others send to
  --period MS                  protocol period, same everywhere; default 1000
  --key-file PATH              keys of the cluster; or set MIDGE_KEY
  --seal accept|off            accept plain datagrams; use no key
  --on-leader CMD              run CMD when the leader changes
  --api PATH                   socket for status; default /run/midge-mini.sock
  --log LEVEL                  error, warn, info (default) or debug
  --version                    print the version

example: midge-mini --key-file midge.key --join 10.0.0.1 --state-dir state
";

const KEY_WORDS: KeyWords =
    KeyWords { key: KEY_VARIABLE, start: "midge-mini --key-file midge.key ..." };

const NO_ADDRESS: &str = "no IP address, such as 10.0.0.7, 10.0.0.7:7000 or [fd00::7]:7000";

pub(super) struct Options {
    pub(super) settings: Settings,
    pub(super) seeds: Vec<Address, SEEDS>,
    pub(super) api: &'static str,
    /// The command is `midge-mini status`.
    pub(super) is_status_command: bool,
}

impl Options {
    /// Ends the program if an argument is wrong, and after `--help` and `--version`.
    pub(super) fn read(mut arguments: Strings, environment: Strings) -> Self {
        let mut options = Self {
            settings: Settings::new("default", None, environment),
            seeds: Vec::new(),
            api: "/run/midge-mini.sock",
            is_status_command: false,
        };
        while let Some(argument) = arguments.next() {
            let argument = argument.to_str().unwrap_or("?");
            let (name, value) = argument
                .split_once('=')
                .map_or((argument, None), |(name, value)| (name, Some(value)));
            match name {
                "status" => options.is_status_command = true,
                "--bootstrap" if value.is_none() => {
                    options.settings.council.bootstrap = Bootstrap::Alone;
                }
                "--keep-vote" if value.is_none() => options.settings.council.keeps_vote = true,
                "--help" | "-h" => print(HELP.as_bytes()),
                "--version" | "-V" => {
                    print(concat!("midge-mini ", env!("CARGO_PKG_VERSION"), "\n").as_bytes())
                }
                _ if !is_option(name) => {
                    misuse(format_args!("{name}: midge-mini has no such option"))
                }
                _ => {
                    let mut next = || arguments.next().and_then(|value| value.to_str().ok());
                    let value = trim(value.or_else(&mut next).unwrap_or_default());
                    if let Err(what) = options.set(name, value) {
                        misuse(format_args!("{name}: `{value}` is {what}"));
                    }
                }
            }
        }
        let Settings { member, council, keys, state_dir, .. } = &mut options.settings;
        if (council.bootstrap == Bootstrap::Alone || council.keeps_vote) && state_dir.is_none() {
            misuse(format_args!("--bootstrap, --keep-vote: add --state-dir DIR"));
        }
        let key = environment.variable(KEY_VARIABLE).filter(|text| !text.is_empty());
        if !options.is_status_command
            && let Err(error) = keys.complete(key.map(str::as_bytes), &KEY_WORDS)
        {
            misuse(format_args!("{error}"));
        }
        if member.name.is_empty() {
            let system = uname().ok();
            let host = system.as_ref().and_then(|it| it.nodename().to_str()).unwrap_or_default();
            // If the host name is too long, the name stays empty. A node without a valid name does not start.
            let _ = member.name.push_str(host.split_once('.').map_or(host, |(name, _)| name));
        }
        // This tag says that `midge-mini` grants no locks. A leader that transfers its leadership prefers voters
        // without the tag.
        const NO_LOCKS: &str = "locks=no";
        if !member.tags.split(',').any(|tag| tag == NO_LOCKS) {
            add_tag(&mut member.tags, NO_LOCKS);
        }
        if let Err(why) = options.settings.decline_vote_without_disk() {
            misuse(format_args!("{why}"));
        }
        options
    }

    /// Sets an option. The error completes the sentence "`value` is ...", for example with "no number".
    fn set(&mut self, option: &str, value: &'static str) -> Result<(), &'static str> {
        if value.is_empty() {
            return Err("no value");
        }
        if value.starts_with("--") {
            return Err("another option, and no value");
        }
        let settings = &mut self.settings;
        let address = |port| parse_address(value, port).map_err(|_| NO_ADDRESS);
        match option {
            "--join" => {
                for seed in items(value) {
                    let seed = parse_address(seed, DEFAULT_PORT).ok().filter(|it| it.is_usable());
                    self.seeds.push(seed.ok_or(NO_ADDRESS)?).map_err(|_| "one address too many")?;
                }
            }
            "--state-dir" => settings.state_dir = Some(value),
            "--cluster" => {
                validate_cluster(value).map_err(|_| "no name of a cluster")?;
                settings.member.cluster = value;
            }
            "--name" => {
                settings.member.name = value.try_into().map_err(|_| "longer than 63 bytes")?;
            }
            "--tag" => {
                let tags = items(value).filter(|tag| !tag.is_empty());
                tags.for_each(|tag| add_tag(&mut settings.member.tags, tag));
            }
            "--bind" => settings.network.bind = Some(address(DEFAULT_PORT)?),
            "--advertise" => settings.network.advertise = Some(address(0)?),
            "--period" => {
                // The node checks the range.
                let ms = parse_number(value.as_bytes()).ok_or("no number")?;
                settings.member.period_ms = ms.min(u32::MAX.into()) as u32;
            }
            "--key-file" => settings.keys.file = Some(value),
            "--seal" => {
                let is_it = |(name, _): &(&str, _)| name.eq_ignore_ascii_case(value);
                settings.keys.sealing =
                    SEAL_CHOICES.into_iter().find(is_it).ok_or(NO_SEAL_CHOICE)?.1;
            }
            "--on-leader" => {
                let command = CommandLine::parse(value).map_err(|_| "no command line")?;
                settings.commands[Job::Leader as usize] = Some(command);
            }
            "--api" => self.api = value,
            "--log" => settings.log = find_level(value).ok_or("no level")?.1,
            _ => return Err("a value, but this option takes none"),
        }
        Ok(())
    }

    /// Ends the program if the path is too long.
    pub(super) fn socket_path(&self) -> CPath {
        let path = SocketPaths::given(self.api).first.c_path();
        path.unwrap_or_else(|| misuse(format_args!("--api: the path is longer than 107 bytes")))
    }
}

/// Ends the program if there is no room for the tag.
#[inline(never)]
fn add_tag(tags: &mut String<TAGS_BYTES>, tag: &str) {
    let comma = if tags.is_empty() { "" } else { "," };
    if tags.push_str(comma).and_then(|()| tags.push_str(tag)).is_err() {
        misuse(format_args!("--tag: all tags together are too long"));
    }
}

fn is_option(name: &str) -> bool {
    name.starts_with("--") && HELP.split_ascii_whitespace().any(|word| word == name)
}

fn misuse(why: fmt::Arguments<'_>) -> ! {
    fail(2, format_args!("{why}; see midge-mini --help"))
}
