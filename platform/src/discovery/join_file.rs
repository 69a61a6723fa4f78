//! The seeds of `--join-file`: read at the start, and again every 10 seconds.

use log::Level;
use midge::{Duration, Instant};
use nix::errno::Errno;

use super::seeds::{Seeds, Source};
use crate::sys::files::{checksum, read_file};
use crate::sys::helper::{self, Helper, Work, error_byte};
use crate::sys::logger::say;
use crate::sys::os::{self, Reason};
use crate::sys::poll::{Poll, Token};
use crate::sys::socket::Socket;

/// The agent uses at most this many bytes of the file, and ignores the rest.
const TEXT_BYTES: usize = 65_536;

/// An error number, the text, and one more byte. Only a file that is too long fills this last byte.
const ANSWER_BYTES: usize = 1 + TEXT_BYTES + 1;

const INTERVAL: Duration = Duration::from_secs(10);

/// The result of reading the file. The first byte is an error number, or 0 if there was no error. After 0 comes the
/// text of the file. After `EFBIG` comes only the beginning of the text.
pub(super) type Answer = [u8; ANSWER_BYTES];

pub(super) struct JoinFile {
    /// The process or thread that reads the file, because reading may block.
    helper: Option<Helper>,
    /// How many bytes of the answer have arrived.
    len: usize,
    /// The checksum of the last answer. An unchanged file is not logged again.
    last: u64,
    next_read: Instant,
}

impl JoinFile {
    pub(super) const NEW: Self = Self { helper: None, len: 0, last: 0, next_read: Instant::ZERO };

    /// Reads the file without a helper. This may block, but no member waits for this node yet.
    pub(super) fn read_at_once(&mut self, path: &str, answer: &mut Answer, seeds: &mut Seeds) {
        seeds.wait_for(Source::File);
        self.len = read(path, answer);
        self.take(path, answer, seeds);
        self.next_read = os::now() + INTERVAL;
    }

    /// Reads the file at once, and logs again what is wrong with it.
    pub(super) fn reload(&mut self) {
        (self.next_read, self.last) = (Instant::ZERO, 0);
    }

    /// Reads the answer of the helper, and starts the next one. Returns when this is due again, apart from events.
    pub(super) fn run(
        &mut self,
        now: Instant,
        path: &str,
        answer: &mut Answer,
        seeds: &mut Seeds,
        (poll, token): (&Poll, Token),
        start: helper::Start,
    ) -> Instant {
        while let Some(helper) = &self.helper {
            match helper.read(&mut answer[self.len..]) {
                Ok(0) => {
                    self.helper = None;
                    self.take(path, answer, seeds);
                }
                Ok(len) => self.len += len,
                Err(_) => return Instant::FAR_FUTURE,
            }
        }
        if self.next_read <= now {
            (self.next_read, self.len) = (now + INTERVAL, 0);
            let work = Work { run: send_file, kind: 0, directory: None, input: path.as_bytes() };
            // If no helper can start, the seeds stay until the next try.
            self.helper = Helper::start(start, poll, token, &work).ok();
        }
        self.next_read
    }

    /// Replaces the seeds, unless the file is unchanged or cannot be read.
    fn take(&mut self, path: &str, answer: &Answer, seeds: &mut Seeds) {
        let answer = &answer[..self.len];
        let [error, text @ ..] = answer else { return };
        if core::mem::replace(&mut self.last, checksum(answer)) == self.last {
            return;
        }
        let reason = Errno::from_raw((*error).into());
        let is_long = reason == Errno::EFBIG;
        if *error != 0 {
            let what = if is_long {
                "longer than 64 KiB: only the beginning counts"
            } else {
                "cannot read it, trying again"
            };
            say(Level::Warn, format_args!("join_file={path} note=\"{what}: {}\"", Reason(reason)));
        }
        if *error == 0 || is_long {
            seeds.set_lines(Source::File, text);
        }
    }
}

/// Runs in a helper. The input is the path of the file.
fn send_file(socket: &Socket, work: &Work<'_>) {
    let mut answer = [0; ANSWER_BYTES];
    let len = read(str::from_utf8(work.input).unwrap_or_default(), &mut answer);
    let _ = socket.send(&answer[..len]);
}

/// Reads the file into `answer`. Returns the length of the answer.
fn read(path: &str, answer: &mut Answer) -> usize {
    let (error, text) = answer.split_at_mut(1);
    // A file that is too long overwrites this mark. Text in UTF-8 never has the byte 0xFF.
    text[TEXT_BYTES] = 0xFF;
    let read = read_file(path, text).map(<[u8]>::len);
    match read {
        Ok(len) => {
            error[0] = if text[TEXT_BYTES] == 0xFF { 0 } else { Errno::EFBIG as u8 };
            1 + len
        }
        Err(reason) => {
            error[0] = error_byte(reason);
            1
        }
    }
}

#[cfg(test)]
mod tests {
    use std::boxed::Box;
    use std::{env, format, fs, process};

    use super::*;

    #[test]
    fn only_a_file_of_more_than_64_kib_is_too_long() {
        let path = env::temp_dir().join(format!("midge-long-join-file-{}", process::id()));
        for (len, error) in [(TEXT_BYTES, 0), (TEXT_BYTES + 1, Errno::EFBIG as u8)] {
            fs::write(&path, "#".repeat(len)).unwrap();
            let mut answer = Box::new([0; ANSWER_BYTES]);
            read(path.to_str().unwrap(), &mut answer);
            assert_eq!(answer[0], error, "{len} bytes");
        }
        fs::remove_file(path).unwrap();
    }
}
