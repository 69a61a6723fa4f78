//! Checks the values of the options of `midge agent` and stores them.

use core::ops::RangeInclusive;

use heapless::String;
use midge::config::{tag, validate_name, validate_tags};
use midge::council::Constants;
use midge::limits::{NAME_BYTES, TAGS_BYTES};
use midge::{Address, ConfigError, JoinError};

use super::error::Wrong;
use crate::cli::clock::is_segment_path;
use crate::cli::options::among;
use crate::clock::SEGMENT_PATHS;
use crate::discovery::address::{
    AddressError, DEFAULT_PORT, OTHER_FAMILY, Target, can_send_to, is_wildcard, parse_address,
    parse_target,
};
use crate::discovery::dns::{Servers, parse_server};
use crate::programs::child::CommandLine;
use crate::runtime::{
    Bootstrap, CouncilSettings, Job, Network, NetworkSettings, Networks, Settings,
};
use crate::sys::text::parse_number;

/// No datagram can be sent to this address or name, such as `0.0.0.0`.
const NO_HOST: Wrong = Wrong::Host(JoinError::Unusable);

pub(super) fn store<T>(place: &mut T, value: T) -> Result<(), Wrong> {
    *place = value;
    Ok(())
}

pub(super) fn number(
    text: &str,
    range: RangeInclusive<u64>,
    unit: &'static str,
) -> Result<u32, Wrong> {
    let number = parse_number(text.as_bytes()).filter(|number| range.contains(number));
    number.map(|number| number as u32).ok_or(Wrong::Number(unit))
}

pub(super) fn set_path(place: &mut Option<&'static str>, text: &'static str) -> Result<(), Wrong> {
    if text.is_empty() { Err(Wrong::Is("no path")) } else { store(place, Some(text)) }
}

pub(super) fn command(settings: &mut Settings, job: Job, text: &'static str) -> Result<(), Wrong> {
    store(
        &mut settings.commands[job as usize],
        Some(CommandLine::parse(text).map_err(Wrong::Command)?),
    )
}

/// Stores an address to listen on. With port 0, the system chooses a port.
pub(super) fn set_address(
    place: &mut Option<Address>,
    text: &str,
    default_port: u16,
) -> Result<(), Wrong> {
    let address = parse_address(text, default_port).map_err(Wrong::Address)?;
    (is_wildcard(address) || address.with_port(1).is_usable()).ok_or(NO_HOST)?;
    store(place, Some(address))
}

/// With port 0, the agent advertises the port that it listens on.
pub(super) fn set_advertised(network: &mut NetworkSettings, text: &str) -> Result<(), Wrong> {
    let address = parse_address(text, 0).map_err(Wrong::Address)?;
    address.with_port(1).is_usable().ok_or(NO_HOST)?;
    network.bind.is_none_or(|bound| can_send_to(bound, address)).ok_or(Wrong::Is(OTHER_FAMILY))?;
    store(&mut network.advertise, Some(address))
}

pub(super) fn add_network(networks: &mut Networks, text: &str) -> Result<(), Wrong> {
    let network = Network::parse(text)
        .ok_or(Wrong::Is("no network; give one like 10.0.0.0/8 or fd00::/8"))?;
    networks.push(network).map_err(|_| Wrong::Is("one too many: 16 is the most"))
}

pub(super) fn add_nameserver(servers: &mut Servers, text: &str) -> Result<(), Wrong> {
    let server = parse_server(text).map_err(|error| match error {
        AddressError::Scope => Wrong::Is("on no interface of this machine"),
        error => Wrong::Address(error),
    })?;
    Address::from(server).is_usable().ok_or(NO_HOST)?;
    servers.push(server).map_err(|_| Wrong::Is("one too many: 3 is the most"))
}

/// The address or name of a host to send datagrams to.
pub(super) fn host(text: &'static str) -> Result<Target<'static>, Wrong> {
    let host = parse_target(text, DEFAULT_PORT).map_err(Wrong::Address)?;
    if host.is_usable() { Ok(host) } else { Err(NO_HOST) }
}

pub(super) fn set_name(place: &mut String<NAME_BYTES>, text: &str) -> Result<(), Wrong> {
    validate_name(text).map_err(Wrong::Config)?;
    place.clear();
    // A valid name fits.
    let _ = place.push_str(text);
    Ok(())
}

/// Refuses the tags in `text` if one is invalid, if a key occurs twice, or if there is no room for all tags.
pub(super) fn add_tag(tags: &mut String<TAGS_BYTES>, text: &str) -> Result<(), Wrong> {
    let before = tags.clone();
    // The text of `--tag "$TAGS"` may be empty.
    let comma = if before.is_empty() || text.is_empty() { "" } else { "," };
    // The tag `voter` comes first, because a member whose table is short of room drops the last tags. It has to know
    // which nodes never vote.
    let parts =
        if tag(text, "voter").is_some() { [text, comma, &before] } else { [&before, comma, text] };
    tags.clear();
    parts.iter().all(|part| tags.push_str(part).is_ok()).ok_or(Wrong::Config(ConfigError::Tags))?;
    validate_tags(tags).map_err(Wrong::Config)
}

pub(super) fn set_bootstrap(council: &mut CouncilSettings, how: Bootstrap) -> Result<(), Wrong> {
    if council.bootstrap != Bootstrap::No && council.bootstrap != how {
        return Err(Wrong::Is("a second way to found a cluster; give only one --bootstrap option"));
    }
    store(&mut council.bootstrap, how)
}

pub(super) fn add_founder(council: &mut CouncilSettings, text: &'static str) -> Result<(), Wrong> {
    set_bootstrap(council, Bootstrap::Members)?;
    council.founders.push(host(text)?).map_err(|_| Wrong::Is("one too many: 7 is the most"))
}

/// Sets the lease of a new council. The longest promise and the heartbeat interval follow from it.
pub(super) fn set_lease(constants: &mut Constants, text: &str) -> Result<(), Wrong> {
    const UNIT: &str = "milliseconds from 200 to 400000";
    let times = Constants::of_lease(number(text, 0..=u32::MAX.into(), UNIT)?);
    times.are_valid().ok_or(Wrong::Number(UNIT))?;
    let Constants { drift_ppm, voters, claim_lease_ms, .. } = *constants;
    store(constants, Constants { drift_ppm, voters, claim_lease_ms, ..times })
}

pub(super) fn set_claim_lease(constants: &mut Constants, text: &str) -> Result<(), Wrong> {
    const UNIT: &str = "milliseconds from 3000 to 3600000, or 0";
    constants.claim_lease_ms = Some(number(text, 0..=u32::MAX.into(), UNIT)?);
    constants.are_valid().ok_or(Wrong::Number(UNIT))
}

pub(super) fn clock_segments(text: &'static str) -> Result<&'static [&'static str], Wrong> {
    match among(text, "auto off") {
        Some(0) => Ok(SEGMENT_PATHS),
        Some(_) => Ok(&[]),
        // The path is absolute, so that `--clockbound on` is an error. The agent needs it as long as it runs.
        None if text.starts_with('/') && is_segment_path(text) => Ok(Box::leak(Box::new([text]))),
        None => Err(Wrong::Is("not auto, off or a path that begins with /")),
    }
}
