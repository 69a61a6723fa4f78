//! `midge agent`: turns the options into checked settings, and runs the agent with them.

mod error;
mod options;
mod process;
mod values;

use midge::config::shortened;
use midge::limits::NAME_BYTES;
use nix::sys::utsname::uname;

use super::options::{Options, Value};
use super::{Failure, connection};
use crate::api::memory::Memory;
use crate::discovery::address::exclude_each_other;
use crate::discovery::seeds::{Seeds, Source};
use crate::runtime::{Bootstrap, CouncilSettings, Settings};
use crate::services::keys::{KEY_VARIABLE, KeyWords};
use crate::sys::lines::items;
use crate::sys::logger;
pub(crate) use error::{OptionError, Wrong};
pub(crate) use options::OPTIONS;

const KEY_WORDS: KeyWords =
    KeyWords { key: KEY_VARIABLE, start: "midge agent --key-file midge.key ..." };

pub(super) fn run(options: &Options) -> Result<(), Failure> {
    let memory = Memory::take_static().ok_or(Failure::Failed)?;
    let settings = read_settings(options, &mut memory.tables.discovery.seeds)?;
    logger::init(settings.log);
    process::run(&settings, memory)
}

/// This function is not inlined, so that its part of the stack is free again when the driver runs.
#[inline(never)]
fn read_settings(options: &Options, seeds: &mut Seeds) -> Result<Settings, Failure> {
    let cluster = connection::cluster(options)?;
    let api = connection::api_paths(options, options.last("api"))?;
    let mut settings = Settings::new(cluster, Some(api), options.environment);
    apply(options, &mut settings, seeds).map_err(OptionError::print)?;
    complete_settings(&mut settings, seeds).map_err(OptionError::print)?;
    let key = options.variable("KEY").map(str::as_bytes);
    let keys = settings.keys.complete(key, &KEY_WORDS);
    keys.map_err(|error| Failure::usage(format_args!("{error}")))?;
    Ok(settings)
}

/// Stores all values in the settings, in the order of the tables.
fn apply(options: &Options, settings: &mut Settings, seeds: &mut Seeds) -> Result<(), OptionError> {
    for group in OPTIONS {
        for option in group.options {
            if option.takes_list() {
                for value in options.all(option.name()) {
                    for text in items(value.text) {
                        option.apply(settings, seeds, Value { text, ..*value })?;
                    }
                }
            } else if let Some(value) = options.last(option.name()) {
                option.apply(settings, seeds, *value)?;
            }
        }
    }
    Ok(())
}

/// Checks that the options fit together. Also adds the founders to the seeds, and takes the name of the host if the
/// node has no name.
///
/// # Errors
/// The options do not fit together, or the host name is not valid for a node.
pub(crate) fn complete_settings(
    settings: &mut Settings,
    seeds: &mut Seeds,
) -> Result<(), OptionError> {
    for founder in &settings.council.founders {
        // The founders are seeds, too. If one of them cannot be added, the others are enough.
        let _ = seeds.add(Source::Options, *founder);
    }
    if settings.member.name.is_empty() {
        take_host_name(&mut settings.member.name)?;
    }
    if settings.clock.required && settings.clock.segments.is_empty() {
        return Err(OptionError::Together(
            "--require-clockbound: there is no clock with --clockbound off; give only one of them",
        ));
    }
    check_founding(&settings.council, settings.state_dir.is_some())?;
    if settings.council.keeps_vote && settings.state_dir.is_none() {
        return Err(OptionError::Together(
            "--keep-vote: add --state-dir DIR, which is where this node stores its vote",
        ));
    }
    settings.decline_vote_without_disk().map_err(OptionError::Together)?;
    if let (Some(http), Some(metrics)) = (settings.api.http, settings.api.metrics)
        && exclude_each_other(http, metrics)
    {
        return Err(OptionError::Together(
            "--http, --metrics: give one of them another port, such as --metrics ADDR:6436",
        ));
    }
    // The agent's socket has to reach at least one seed. An IPv4 socket, for example, cannot send to IPv6 addresses.
    if settings.network.bind.is_some_and(|bound| !seeds.are_reachable_from(bound)) {
        return Err(OptionError::OtherFamily);
    }
    Ok(())
}

fn check_founding(council: &CouncilSettings, has_state_dir: bool) -> Result<(), OptionError> {
    let founders = &council.founders;
    let is_repeated = |(at, founder)| founders[..at].contains(founder);
    if council.constants.claim_lease_ms.is_some() && council.bootstrap != Bootstrap::FoundingClaim {
        return Err(OptionError::Together(
            "--claim-lease: add --bootstrap-cmd CMD: without a claim store, there is no claim",
        ));
    }
    match council.bootstrap {
        Bootstrap::No => Ok(()),
        Bootstrap::Members
            if founders.len().is_multiple_of(2) || founders.iter().enumerate().any(is_repeated) =>
        {
            Err(OptionError::Together(
                "--bootstrap-members: name 1, 3, 5 or 7 nodes, each once, this node included; give all of \
                 them the same list",
            ))
        }
        _ if !has_state_dir => Err(OptionError::Together(
            "--bootstrap, --bootstrap-members, --bootstrap-cmd: add --state-dir DIR: a node that founds \
             a cluster must not forget it. DIR has to outlive the process; if nothing else is writable, \
             take one under /run",
        )),
        _ => Ok(()),
    }
}

fn take_host_name(place: &mut heapless::String<NAME_BYTES>) -> Result<(), OptionError> {
    let system = uname().ok();
    let host = system.as_ref().and_then(|system| system.nodename().to_str()).unwrap_or_default();
    values::set_name(place, &node_name(host)).map_err(|_| {
        OptionError::Together("the host name is not a valid node name; give --name NAME")
    })
}

/// A host name up to its first dot. If this part is too long for midge, a checksum replaces its end.
fn node_name(host: &str) -> heapless::String<NAME_BYTES, u8> {
    shortened(host.split_once('.').map_or(host, |(name, _)| name))
}

#[cfg(test)]
mod tests {
    use midge::config::tag;
    use midge::wire::LongDetails;

    use super::*;
    use crate::sys::os::Strings;

    /// A member whose table is short of room drops the last tags. So `voter=never` has to come first, even if the user
    /// gives a long tag before it.
    #[test]
    fn tag_voter_comes_first() {
        let long = format!("long={}", "x".repeat(125));
        for never in [&["--voter", "never"], &["--tag", "voter=never"]] {
            let arguments = Strings::leak(&[&["--tag", &long][..], never].concat());
            let mut options = Options::new(Strings::NONE);
            options.read(crate::cli::find("agent").unwrap(), arguments).unwrap();
            let (mut settings, mut seeds) =
                (Settings::new("default", None, Strings::NONE), Seeds::EMPTY);
            apply(&options, &mut settings, &mut seeds).unwrap();
            let (first, _) = LongDetails::split("a", &settings.member.tags);
            assert_eq!(tag(first, "voter"), Some("never"));
        }
    }

    #[test]
    fn host_name_is_cut_at_its_first_dot() {
        for (host, name) in [
            ("web-1.example.com", "web-1"),
            ("web-1", "web-1"),
            (".example", ""),
            (
                "prometheus-alertmanager-59b955578d-9sgmv.monitoring.svc",
                "prometheus-alertmanager-59b955578d-9sgmv",
            ),
        ] {
            assert_eq!(node_name(host), name, "{host}");
        }
    }

    #[test]
    fn shortened_host_names_stay_different() {
        let names = ["a", "b"].map(|end| node_name(&("n".repeat(63) + end)));
        assert_ne!(names[0], names[1]);
        assert!(names.iter().all(|name| name.len() == 63 && name.starts_with(&"n".repeat(54))));
    }
}
