//! Reads datagrams as hexadecimal text, two digits a byte. Spaces, commas and `0x` may stand between bytes. A `#` begins
//! a comment, and an empty line ends a datagram.

use super::Decoder;
use super::input::Input;
use super::report::Report;
use crate::cli::Failure;

const ERROR: &str = "not hexadecimal, two digits a byte, as xxd -p writes it";

pub(super) fn read(input: &mut Input<'_>, decoder: &mut Decoder<'_>) -> Result<(), Failure> {
    for mark in [&b"\xef\xbb\xbf"[..], b"\xff\xfe", b"\xfe\xff"] {
        if input.peek(mark.len()) == mark {
            input.skip(mark.len());
        }
    }
    let (mut bytes, mut wrong_line) = (Vec::new(), None);
    for number in 1.. {
        let line = next_line(input);
        let text = line.as_deref().unwrap_or_default();
        if append(text, &mut bytes).is_none() {
            wrong_line = wrong_line.or(Some(number));
        }
        if text.trim_ascii().is_empty() && (!bytes.is_empty() || wrong_line.is_some()) {
            let line = wrong_line.take();
            decoder.explain(
                Report { line, error: line.and(Some(ERROR)), ..Report::default() },
                &bytes,
            )?;
            bytes.clear();
        }
        if line.is_none() {
            break;
        }
    }
    Ok(())
}

/// `None` at the end of the input. In UTF-16, each digit has a zero byte beside it, which is left out.
fn next_line(input: &mut Input<'_>) -> Option<Vec<u8>> {
    let mut line = Vec::new();
    while let Some(byte) = input.byte() {
        match byte {
            0 => {}
            b'\n' => return Some(line),
            _ => line.push(byte),
        }
    }
    (!line.is_empty()).then_some(line)
}

/// Appends the bytes of a line.
fn append(line: &[u8], bytes: &mut Vec<u8>) -> Option<()> {
    let line = line.split(|byte| *byte == b'#').next()?;
    for word in line.split(|byte| byte.is_ascii_whitespace() || *byte == b',') {
        let (digits, start) = (word.trim_prefix(b"0x"), bytes.len());
        bytes.resize(start + digits.len() / 2, 0);
        base16ct::mixed::decode(digits, &mut bytes[start..]).ok()?;
    }
    Some(())
}
