//! Checks the values of the options of `midge agent` and stores them.

use core::ops::RangeInclusive;

use heapless::{String, Vec};
use midge::Address;
use midge::config::{tag, validate_name, validate_tags};
use midge::council::Constants;
use midge::limits::{NAME_BYTES, TAGS_BYTES};

use super::OptionError;
use crate::cli::clock;
use crate::cli::options::Value;
use crate::clock::SEGMENT_PATHS;
use crate::discovery::address::{
    AddressError, DEFAULT_PORT, OTHER_FAMILY, Target, can_send_to, is_wildcard, parse_address,
    parse_target,
};
use crate::discovery::dns::config::{SERVERS, parse_server};
use crate::discovery::seeds::{Seeds, Source};
use crate::programs::child::CommandLine;
use crate::runtime::{
    Bootstrap, CouncilSettings, Job, Network, NetworkSettings, Networks, Settings,
};
use crate::sys::text::parse_number;

pub(super) fn store<T>(place: &mut T, value: Result<T, OptionError>) -> Result<(), OptionError> {
    *place = value?;
    Ok(())
}

/// Adds the value to an error: `neither auto nor never` becomes `VALUE is neither auto nor never`.
pub(super) fn checked<T>(value: &Value, parsed: Result<T, &'static str>) -> Result<T, OptionError> {
    parsed.map_err(|what| OptionError::Is(*value, what))
}

/// Reads a number within `range`. The error message is `VALUE is not a number of UNIT`, for example with the unit
/// `seconds up to 86400`.
pub(super) fn number(
    value: &Value,
    range: RangeInclusive<u64>,
    unit: &'static str,
) -> Result<u32, OptionError> {
    let number = parse_number(value.text.as_bytes()).filter(|number| range.contains(number));
    let number = number.map(|number| number as u32);
    number.ok_or(OptionError::NoNumber(*value, unit))
}

pub(super) fn path(value: &Value) -> Result<&'static str, OptionError> {
    if value.text.is_empty() { Err(OptionError::Is(*value, "no path")) } else { Ok(value.text) }
}

pub(super) fn command(settings: &mut Settings, job: Job, value: &Value) -> Result<(), OptionError> {
    let command = CommandLine::parse(value.text);
    let command = command.map_err(|error| OptionError::Command(*value, error))?;
    settings.commands[job as usize] = Some(command);
    Ok(())
}

#[inline(never)]
fn read_address(value: &Value, default_port: u16) -> Result<Address, OptionError> {
    parse_address(value.text, default_port).map_err(|error| OptionError::Address(*value, error))
}

/// The error for an address or a name to which no datagram can be sent, such as `0.0.0.0`.
const fn no_host(value: &Value) -> OptionError {
    OptionError::NoHost(*value)
}

/// Stores an address to listen on.
#[inline(never)]
pub(super) fn set_address(
    place: &mut Option<Address>,
    value: &Value,
    default_port: u16,
) -> Result<(), OptionError> {
    let address = read_address(value, default_port)?;
    // Port 0 is allowed: the system chooses a port. `is_usable` refuses port 0, so it gets the address with port 1.
    if !is_wildcard(address) && !address.with_port(1).is_usable() {
        return Err(no_host(value));
    }
    *place = Some(address);
    Ok(())
}

/// Stores the address to advertise. If its port is 0, the agent advertises the port that it listens on.
pub(super) fn set_advertised(
    network: &mut NetworkSettings,
    value: &Value,
) -> Result<(), OptionError> {
    let address = read_address(value, 0)?;
    // Port 0 is allowed, but `is_usable` refuses it. So `is_usable` gets the address with port 1.
    if !address.with_port(1).is_usable() {
        return Err(no_host(value));
    }
    if network.bind.is_some_and(|bound| !can_send_to(bound, address)) {
        return Err(OptionError::Is(*value, OTHER_FAMILY));
    }
    network.advertise = Some(address);
    Ok(())
}

pub(super) fn add_network(networks: &mut Networks, value: &Value) -> Result<(), OptionError> {
    let Some(network) = Network::parse(value.text) else {
        return Err(OptionError::Is(*value, "no network; give one like 10.0.0.0/8 or fd00::/8"));
    };
    networks.push(network).map_err(|_| OptionError::Is(*value, "one too many: 16 is the most"))
}

pub(super) fn add_nameserver(
    servers: &mut Vec<Address, SERVERS>,
    value: &Value,
) -> Result<(), OptionError> {
    let server = parse_server(value.text).map_err(|error| match error {
        AddressError::Scope => OptionError::Is(*value, "on no interface of this machine"),
        error => OptionError::Address(*value, error),
    })?;
    if !server.is_usable() {
        return Err(no_host(value));
    }
    servers.push(server).map_err(|_| OptionError::Is(*value, "one too many: 3 is the most"))
}

/// The address or name of a host to send datagrams to.
#[inline(never)]
fn host(value: &Value) -> Result<Target<'static>, OptionError> {
    let host = parse_target(value.text, DEFAULT_PORT)
        .map_err(|error| OptionError::Address(*value, error))?;
    if host.is_usable() { Ok(host) } else { Err(no_host(value)) }
}

pub(super) fn add_seed(
    _: &mut Settings,
    seeds: &mut Seeds,
    value: &Value,
) -> Result<(), OptionError> {
    let seed = host(value)?;
    seeds.add(Source::Options, seed).map_err(|error| OptionError::Seed(seed, error))
}

pub(super) fn set_name(place: &mut String<NAME_BYTES>, value: &Value) -> Result<(), OptionError> {
    let text = value.text;
    validate_name(text).map_err(|error| OptionError::Name(*value, error))?;
    put_name(place, text);
    Ok(())
}

/// Stores a name that `validate_name` has accepted. Such a name always fits.
pub(super) fn put_name(place: &mut String<NAME_BYTES>, name: &str) {
    place.clear();
    let _ = place.push_str(name);
}

/// Adds the tags in `value`. Refuses them if one is invalid, if a key occurs twice, or if there is no room for all
/// tags.
pub(super) fn add_tag(tags: &mut String<TAGS_BYTES>, value: &Value) -> Result<(), OptionError> {
    let text = value.text;
    if text.is_empty() {
        // A script may contain `--tag "$TAGS"`. If `TAGS` is empty, the node gets no tag from it.
        return Ok(());
    }
    let are_valid_alone = match validate_tags(text) {
        Err(_) => false,
        Ok(()) => {
            let before = tags.clone();
            let comma = if before.is_empty() { "" } else { "," };
            // A value with the tag `voter` comes first, because a member whose table is short of room drops the last
            // tags. It has to know which nodes never vote.
            let parts = if tag(text, "voter").is_some() {
                [text, comma, &before]
            } else {
                [&before, comma, text]
            };
            tags.clear();
            let fits = parts.iter().all(|part| tags.push_str(part).is_ok());
            if fits && validate_tags(tags).is_ok() {
                return Ok(());
            }
            true
        }
    };
    Err(OptionError::Tags(*value, are_valid_alone))
}

pub(super) fn set_bootstrap(
    council: &mut CouncilSettings,
    how: Bootstrap,
    value: &Value,
) -> Result<(), OptionError> {
    if council.bootstrap != Bootstrap::No && council.bootstrap != how {
        return Err(OptionError::Is(
            *value,
            "a second way to found a cluster; give only one --bootstrap option",
        ));
    }
    council.bootstrap = how;
    Ok(())
}

pub(super) fn add_founder(council: &mut CouncilSettings, value: &Value) -> Result<(), OptionError> {
    set_bootstrap(council, Bootstrap::Members, value)?;
    council
        .founders
        .push(host(value)?)
        .map_err(|_| OptionError::Is(*value, "one too many: 7 is the most"))
}

/// Sets the lease of a new council. The longest promise and the heartbeat interval follow from it.
pub(super) fn set_lease(constants: &mut Constants, value: &Value) -> Result<(), OptionError> {
    let ms = parse_number(value.text.as_bytes()).and_then(|ms| u32::try_from(ms).ok());
    match ms.map(Constants::of_lease) {
        Some(times) if times.are_valid() => {
            let Constants { drift_ppm, voters, claim_lease_ms, .. } = *constants;
            *constants = Constants { drift_ppm, voters, claim_lease_ms, ..times };
            Ok(())
        }
        _ => Err(OptionError::Is(*value, "not a number of milliseconds from 200 to 400000")),
    }
}

pub(super) fn set_claim_lease(constants: &mut Constants, value: &Value) -> Result<(), OptionError> {
    const UNIT: &str = "milliseconds from 3000 to 3600000, or 0";
    let claim_lease_ms = Some(number(value, 0..=u32::MAX.into(), UNIT)?);
    let is_valid = Constants { claim_lease_ms, ..Constants::DEFAULT }.are_valid();
    is_valid.ok_or(OptionError::NoNumber(*value, UNIT))?;
    constants.claim_lease_ms = claim_lease_ms;
    Ok(())
}

pub(super) fn clock_segments(value: &Value) -> Result<&'static [&'static str], OptionError> {
    match value.choose(&[("auto", SEGMENT_PATHS), ("off", &[][..])]) {
        Some(paths) => Ok(paths),
        // The agent needs the path as long as it runs, so the memory is never freed.
        None if clock::is_absolute_segment_path(value.text) => {
            Ok(Box::leak(Box::new([value.text])))
        }
        None => Err(OptionError::Is(*value, "not auto, off or a path that begins with /")),
    }
}
