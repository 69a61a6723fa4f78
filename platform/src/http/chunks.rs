//! Decodes the chunked body of a request (RFC 9112 section 7.1). Extensions and trailers are refused: clients of this
//! API need none, and parsers disagree about them.

/// The longest line of the framing: a size of eight digits, and CR LF.
pub(super) const LINE_BYTES: usize = 10;

/// What comes next in the body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    Size,
    Data(usize),
    EndOfChunk,
    EndOfBody,
    Nothing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BadBody {
    Malformed,
    TooLarge,
}

/// How far a body is decoded.
#[derive(Clone, Copy, Debug)]
pub(super) struct Chunks {
    expected: Expected,
    /// The length of the decoded part.
    pub(super) len: usize,
}

impl Chunks {
    pub(super) const START: Self = Self { expected: Expected::Size, len: 0 };

    pub(super) fn is_complete(&self) -> bool {
        self.expected == Expected::Nothing
    }

    /// Removes the framing from `input`, which begins with the decoded part. Returns the new length of the input.
    pub(super) fn decode(&mut self, input: &mut [u8], limit: usize) -> Result<usize, BadBody> {
        let mut at = self.len;
        while at < input.len() && !self.is_complete() {
            if let Expected::Data(left) = self.expected {
                let bytes = left.min(input.len() - at);
                input.copy_within(at..at + bytes, self.len);
                (at, self.len) = (at + bytes, self.len + bytes);
                self.expected =
                    if bytes == left { Expected::EndOfChunk } else { Expected::Data(left - bytes) };
                continue;
            }
            let Some(line) = first_line(&input[at..])? else { break };
            at += line.len() + 2;
            self.expected = match (self.expected, line) {
                (Expected::EndOfChunk, []) => Expected::Size,
                (Expected::EndOfBody, []) => Expected::Nothing,
                (Expected::Size, [_, ..]) => match parse_size(line).ok_or(BadBody::Malformed)? {
                    0 => Expected::EndOfBody,
                    size if size > limit - self.len => return Err(BadBody::TooLarge),
                    size => Expected::Data(size),
                },
                _ => return Err(BadBody::Malformed),
            };
        }
        input.copy_within(at.., self.len);
        Ok(self.len + input.len() - at)
    }
}

/// The first line without its CR LF; `None` if its end has not arrived.
fn first_line(input: &[u8]) -> Result<Option<&[u8]>, BadBody> {
    match input.iter().take(LINE_BYTES).position(|&byte| byte == b'\n') {
        Some(end) => input[..end].strip_suffix(b"\r").map(Some).ok_or(BadBody::Malformed),
        None if input.len() < LINE_BYTES => Ok(None),
        None => Err(BadBody::Malformed),
    }
}

fn parse_size(digits: &[u8]) -> Option<usize> {
    digits
        .iter()
        .try_fold(0, |size, &digit| Some(size << 4 | char::from(digit).to_digit(16)? as usize))
}
