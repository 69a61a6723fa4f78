//! `midge decode`: explains datagrams from a capture or from hexadecimal text, without an agent.
//!
//! [`hex`] and [`capture`] find the datagrams in the [`input`]. Each gets a [`report`], which the [`printer`] writes.
//!
//! The input is read piece by piece, because a capture may be larger than the memory. After a malformed datagram, the
//! decoding goes on with the next one.

mod capture;
mod hex;
mod input;
mod printer;
mod report;
#[cfg(test)]
mod tests;

use midge::Address;
use midge::limits::MTU_BYTES;
use midge::seal::{Keyring, VERSION_SEALED};

use super::options::Options;
use super::{Failure, connection};
use crate::services::keys::{Trouble, file};
use input::Input;
use report::Report;

const NOT_OPENED: &str = "sealed with another key, or for another cluster or address; \
                          some datagrams can be opened only from a capture, because it has the \
                          address of the receiver";

pub(super) fn decode(options: &Options) -> Result<(), Failure> {
    // MIDGE_CLUSTER and MIDGE_KEY_FILE do not count here, because the datagrams may be of another cluster.
    let cluster = match options.last("cluster") {
        Some(given) if !given.from_environment => Some(connection::cluster(options)?),
        _ => None,
    };
    let keyring = match options.last("key-file") {
        Some(given) if !given.from_environment => Some(read_keys(given.text)?),
        _ => None,
    };
    let path = options.operands.first().copied().unwrap_or("-");
    let mut sink = super::write;
    let mut buffer = [0; input::BUFFER_BYTES];
    let mut input = Input::open(path, &mut buffer)?;
    decode_all(&mut input, (cluster, keyring.as_ref()), options.has("json"), &mut sink)
}

fn read_keys(path: &str) -> Result<Keyring, Failure> {
    file::read(path)
        .map_err(|error| Failure::failed(format_args!("{path}: {}", Trouble(path, error))))
}

fn decode_all(
    input: &mut Input<'_>,
    (cluster, keyring): (Option<&str>, Option<&Keyring>),
    json: bool,
    sink: Sink<'_>,
) -> Result<(), Failure> {
    let mut decoder = Decoder { cluster, keyring, json, sink, found: 0, bad: 0 };
    let outcome = match capture::Capture::of(input)? {
        Some(capture) => capture.read(input, &mut decoder),
        None => hex::read(input, &mut decoder),
    };
    outcome.and(input.outcome())?;
    let Decoder { found, bad, .. } = decoder;
    if bad == 0 && found > 0 {
        return Ok(());
    }
    if found == 0 {
        return Err(Failure::failed(format_args!(
            "no datagram found; see midge decode --help for the formats"
        )));
    }
    Err(Failure::failed(format_args!("the output has an error for {bad} of {found} datagrams")))
}

type Sink<'a> = &'a mut dyn FnMut(&[u8]) -> Result<(), Failure>;

struct Decoder<'a> {
    /// The cluster whose checksums the datagrams must have; `None` = checksums are not checked.
    cluster: Option<&'a str>,
    keyring: Option<&'a Keyring>,
    json: bool,
    sink: Sink<'a>,
    found: u64,
    bad: u64,
}

impl Decoder<'_> {
    /// Completes the report of a datagram, and writes it at once: in a live capture, the next one may come much later.
    fn explain(&mut self, report: Report<'_>, bytes: &[u8]) -> Result<(), Failure> {
        self.found += 1;
        let mut text = [0; MTU_BYTES];
        let mut report = Report { datagram: self.found, bytes: bytes.len(), ..report };
        let (cluster, to) = (self.cluster.unwrap_or("default"), report.to.unwrap_or(Address::NONE));
        let opened = self.keyring.and_then(|keys| keys.open(cluster, &to, bytes, &mut text));
        report.sealed = opened.is_some();
        report.error = match opened.map_or(bytes, |len| &text[..len]) {
            _ if report.error.is_some() => report.error,
            [VERSION_SEALED, ..] if self.keyring.is_some() => Some(NOT_OPENED),
            plain => report.read(self.cluster, plain).err(),
        };
        self.bad += u64::from(report.error.is_some());
        (self.sink)(printer::print(&report, self.json).as_bytes())
    }
}
