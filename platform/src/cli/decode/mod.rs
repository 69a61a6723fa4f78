//! `midge decode`: explains datagrams from a capture or from hexadecimal text, without an agent.
//!
//! [`hex`] and [`capture`] find the datagrams in the [`input`]. [`explain`] and [`council`] name the fields of each
//! datagram. [`output`] writes the fields as text or JSON.
//!
//! The input is read piece by piece, because a capture may be larger than the memory. After a malformed datagram, the
//! decoding goes on with the next one.

mod capture;
mod council;
mod explain;
mod hex;
mod input;
mod output;
#[cfg(test)]
mod tests;

use midge::Address;
use midge::limits::MTU_BYTES;
use midge::seal::{Keyring, VERSION_SEALED};

use super::options::Options;
use super::{Failure, connection};
use crate::services::keys::{Trouble, file};
use input::Input;
use output::Output;

/// The space for a datagram from hexadecimal text. It has one byte more than the longest datagram. If this byte is
/// used, the datagram is too long.
const DATAGRAM_BYTES: usize = MTU_BYTES + 1;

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
    sink: &mut output::Sink<'_>,
) -> Result<(), Failure> {
    let mut space = [0; output::BYTES];
    let output = Output::new(&mut space, json, sink);
    let mut decoder = Decoder { cluster, keyring, output, found: 0, bad: 0 };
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

struct Decoder<'a> {
    /// The cluster whose checksums the datagrams must have; `None` = checksums are not checked.
    cluster: Option<&'a str>,
    keyring: Option<&'a Keyring>,
    output: Output<'a>,
    found: u64,
    bad: u64,
}

impl Decoder<'_> {
    fn explain_hex(&mut self, bytes: &[u8], error: &'static str, line: u64) -> Result<(), Failure> {
        self.begin();
        self.finish(&Address::NONE, bytes, error, line)
    }

    fn explain_packet(
        &mut self,
        time_ms: u64,
        [from, to]: &[Address; 2],
        bytes: &[u8],
        error: &'static str,
    ) -> Result<(), Failure> {
        self.begin();
        self.output.number("time_ms", time_ms);
        self.output.display("from", from);
        self.output.display("to", to);
        self.finish(to, bytes, error, 0)
    }

    /// Begins the next datagram in the output.
    fn begin(&mut self) {
        self.found += 1;
        self.output.begin(0);
        self.output.number("datagram", self.found);
    }

    /// Explains the datagram that [`begin`](Self::begin) has begun. `error` is the error that [`hex`] or [`capture`]
    /// has found, or empty. `line` is the number of the line with this error, or 0.
    fn finish(
        &mut self,
        to: &Address,
        bytes: &[u8],
        error: &'static str,
        line: u64,
    ) -> Result<(), Failure> {
        self.output.number("bytes", bytes.len() as u64);
        let mut text = [0; MTU_BYTES];
        let cluster = self.cluster.unwrap_or("default");
        let opened = self.keyring.and_then(|keys| keys.open(cluster, to, bytes, &mut text));
        let bytes = opened.map_or(bytes, |len| &text[..len]);
        if opened.is_some() {
            self.output.text("sealed", "yes");
        }
        let error = match bytes {
            [VERSION_SEALED, ..] if error.is_empty() && self.keyring.is_some() => NOT_OPENED,
            _ => error,
        };
        let error = explain::datagram(&mut self.output, self.cluster, bytes, error);
        if !error.is_empty() {
            self.bad += 1;
            if line > 0 {
                self.output.number("line", line);
            }
        }
        self.output.finish()
    }
}
