//! Writes the messages of programs into HTTP answers, as bytes, JSON or text.
//!
//! An HTTP answer is written in pages of at most [`BODY_ROOM`] bytes, so a long message takes several of them.

use core::fmt;

use midge::Address;

use super::arguments::Refusal;
use crate::http::reply::BODY_ROOM;
use crate::http::{Reply, StatusCode, TextBuffer, Values, fill, json};
use crate::sys::text::printable;

/// The address and name of a member.
type Member<'a> = (Address, &'a str);

/// For JSON and text, a message is split into pieces of at most this many bytes. Each piece has to fit into a page, and
/// in JSON one byte can take 6, as in `\u0000`.
const PIECE_BYTES: usize = 384;

/// Writes one message, page by page.
pub(super) struct MessageWriter {
    pub(super) position: usize,
    /// Whether the part before the message has been written: the headers, the first fields in JSON, or the member in
    /// text.
    pub(super) is_begun: bool,
}

impl MessageWriter {
    pub(super) const START: Self = Self { position: 0, is_begun: false };

    /// Writes a message as the body of an answer with the headers `head`. Returns `false` if another page has to
    /// follow.
    pub(super) fn write_message(
        &mut self,
        reply: &mut Reply<'_>,
        head: fmt::Arguments<'_>,
        message: &[u8],
    ) -> bool {
        let is_first = !self.is_begun;
        if is_first {
            let head = format_args!("Content-Type: application/octet-stream\r\n{head}");
            reply.begin_with_head(StatusCode::Ok, head);
            self.is_begun = true;
        }
        let (page, rest) = (reply.page(), &message[self.position..]);
        let mark = page.mark();
        page.push(rest);
        if page.keep(mark) {
            return true;
        }
        // If the message does not fit behind the headers on the first page, it begins on the second one.
        if !is_first {
            page.push(&rest[..BODY_ROOM]);
            self.position += BODY_ROOM;
        }
        false
    }

    /// Writes the answer of a member as a line with a JSON object. Returns `false` if another page has to follow.
    pub(super) fn write_json(
        &mut self,
        page: &mut TextBuffer<'_>,
        (address, name): Member<'_>,
        answer: &[u8],
    ) -> bool {
        let text = str::from_utf8(answer).ok();
        if !self.is_begun {
            let mark = page.mark();
            let values = Values {
                texts: &[name, if text.is_some() { "answer" } else { "answer_base64" }],
                write: &|page, _, _| json::display(page, &address),
                ..Values::NONE
            };
            fill(page, true, "{\"addr\":!a,\"name\":$a,$b:\"", &values);
            if !page.keep(mark) {
                return false;
            }
            self.is_begun = true;
        }
        while self.position < answer.len() {
            let mark = page.mark();
            let end = match text {
                Some(text) => {
                    let end = piece_end(answer, self.position);
                    json::escaped(page, &text[self.position..end]);
                    end
                }
                None => {
                    let end = answer.len().min(self.position + PIECE_BYTES);
                    write_base64(page, &answer[self.position..end]);
                    end
                }
            };
            if !page.keep(mark) {
                return false;
            }
            self.position = end;
        }
        let mark = page.mark();
        page.push(b"\"}\n");
        page.keep(mark)
    }

    /// Writes the answer of a member as text. Each line begins with the member's address and name. Returns `false` if
    /// another page has to follow.
    pub(super) fn write_text(
        &mut self,
        page: &mut TextBuffer<'_>,
        member: Member<'_>,
        answer: &[u8],
    ) -> bool {
        loop {
            let rest = &answer[self.position..];
            if rest.is_empty() && self.is_begun {
                return true;
            }
            let mark = page.mark();
            if self.position == 0 || answer[self.position - 1] == b'\n' {
                write_member(page, member);
            }
            let len = piece_end(answer, self.position) - self.position;
            let line_end = rest[..len].iter().position(|byte| *byte == b'\n');
            for chunk in rest[..line_end.unwrap_or(len)].utf8_chunks() {
                printable(chunk.valid(), &mut |piece| page.push(piece.as_bytes()));
                page.push(if chunk.invalid().is_empty() { b"" } else { b"?" });
            }
            let len = line_end.map_or(len, |at| at + 1);
            if line_end.is_some() || len == rest.len() {
                page.push(b"\n");
            }
            if !page.keep(mark) {
                return false;
            }
            self.position += len;
            self.is_begun = true;
        }
    }
}

/// Returns the end of the piece that begins at `from`. No piece ends within a character.
fn piece_end(message: &[u8], from: usize) -> usize {
    let end = from + PIECE_BYTES;
    if end >= message.len() {
        return message.len();
    }
    // A character has at most 4 bytes in UTF-8, so one of these 4 positions lies between two characters. Bytes that are
    // not UTF-8 may be cut anywhere.
    let is_start = |at: &usize| message[*at] & 0b1100_0000 != 0b1000_0000;
    (end - 3..=end).rev().find(is_start).unwrap_or(end)
}

const _: () = assert!(PIECE_BYTES.is_multiple_of(3), "base64 encodes 3 bytes at a time");

/// Writes why `member` has not answered. If `member` is `None`, writes why no more answers follow. Returns `false` if
/// the page has no room for the error.
pub(super) fn write_error(
    page: &mut TextBuffer<'_>,
    in_json: bool,
    member: Option<Member<'_>>,
    (status, why): Refusal,
) -> bool {
    let mark = page.mark();
    if in_json {
        let (address, name) = member.unwrap_or((Address::NONE, ""));
        let values = Values {
            texts: &[name, why, status.code()],
            write: &|page, _, _| json::display(page, &address),
            ..Values::NONE
        };
        // `midge broadcast` recognises errors by the first key.
        fill(page, true, "{\"error\":$b,\"code\":$c", &values);
        let member = if member.is_some() { ",\"addr\":!a,\"name\":$a" } else { "" };
        fill(page, true, member, &values);
        page.push(b"}\n");
    } else {
        // `midge broadcast` recognises errors by the `!`. All other lines begin with an address.
        page.push(b"! ");
        if let Some(member) = member {
            write_member(page, member);
        }
        page.push(why.as_bytes());
        page.push(b"\n");
    }
    page.keep(mark)
}

fn write_member(page: &mut TextBuffer<'_>, (address, name): Member<'_>) {
    page.display(&address);
    page.push(if name.is_empty() { b"" } else { b" " });
    printable(name, &mut |piece| page.push(piece.as_bytes()));
    page.push(b": ");
}

/// RFC 4648 section 4.
fn write_base64(page: &mut TextBuffer<'_>, bytes: &[u8]) {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    for group in bytes.chunks(3) {
        let byte = |at: usize| u32::from(group.get(at).copied().unwrap_or(0));
        let bits = byte(0) << 16 | byte(1) << 8 | byte(2);
        let digit = |at: usize| {
            if at > group.len() { b'=' } else { DIGITS[(bits >> (18 - 6 * at)) as usize & 63] }
        };
        page.push(&[digit(0), digit(1), digit(2), digit(3)]);
    }
}
