//! The seeds of `--join-file`: read at the start, and again every 10 seconds.

use log::Level;
use midge::{Duration, Instant};
use nix::errno::Errno;

use crate::discovery::seeds::{Seeds, Source, Spares};
use crate::sys::files::{checksum, read_file};
use crate::sys::helper::{self, Helper, Work, error_byte};
use crate::sys::logger::say;
use crate::sys::os::Reason;
use crate::sys::poll::{Poll, Token};
use crate::sys::socket::Socket;

/// The agent uses at most this many bytes of the file, and ignores the rest.
const TEXT_BYTES: usize = 65_536;

/// An error number, the text, and one more byte. Only a file that is too long fills this last byte.
const ANSWER_BYTES: usize = 1 + TEXT_BYTES + 1;

const INTERVAL: Duration = Duration::from_secs(10);

/// The result of reading the file. The first byte is an error number, or 0 if there was no error. After 0 comes the
/// text of the file. After `EFBIG` comes only the beginning of the text.
pub(crate) type Answer = [u8; ANSWER_BYTES];

pub(crate) struct JoinFile<'m> {
    path: &'static str,
    start_helper: helper::Start,
    /// The process or thread that reads the file, because reading may block. `None` if nothing reads the file.
    helper: Option<Helper>,
    answer: &'m mut Answer,
    /// How many bytes of `answer` have arrived.
    len: usize,
    /// A checksum of the last answer.
    last: u64,
    next_read: Instant,
    /// No helper has started since the last [`refresh`](Self::refresh). One that still runs may have an old text.
    awaits_refresh: bool,
}

impl<'m> JoinFile<'m> {
    /// Reads the file without a helper. This may block, but no member waits for this node yet.
    pub(crate) fn new(
        path: &'static str,
        start_helper: helper::Start,
        seeds: &mut Seeds,
        spares: &mut Spares,
        answer: &'m mut Answer,
    ) -> Self {
        seeds.wait_for(Source::File);
        let mut file = Self {
            path,
            start_helper,
            helper: None,
            answer,
            len: 0,
            last: 0,
            next_read: Instant::ZERO,
            awaits_refresh: false,
        };
        file.len = read(path, file.answer);
        file.update_seeds(seeds, spares);
        file
    }

    /// When [`run`](Self::run) is due. It is also due after an event of the helper.
    pub(crate) fn poll_timeout(&self) -> Instant {
        if self.helper.is_some() { Instant::FAR_FUTURE } else { self.next_read }
    }

    /// Makes the next [`run`](Self::run) read the file, and use it even if it has not changed.
    pub(crate) fn refresh(&mut self) {
        (self.next_read, self.awaits_refresh) = (Instant::ZERO, true);
    }

    /// Reads the answer of a helper. Starts another helper when the file has to be read again.
    pub(crate) fn run(
        &mut self,
        now: Instant,
        poll: &Poll,
        token: Token,
        seeds: &mut Seeds,
        spares: &mut Spares,
    ) {
        if let Some(helper) = &self.helper {
            match helper.read(&mut self.answer[self.len..]) {
                // The answer is complete.
                Ok(0) => {}
                // More of the answer may be there already, so read again.
                Ok(n) => {
                    self.len += n;
                    return self.run(now, poll, token, seeds, spares);
                }
                Err(_) => return,
            }
            self.helper = None;
            self.update_seeds(seeds, spares);
        }
        if self.next_read <= now {
            self.next_read = now + INTERVAL;
            self.len = 0;
            if core::mem::take(&mut self.awaits_refresh) {
                self.last = 0;
            }
            let input = self.path.as_bytes();
            let work = Work { run: send_file, kind: 0, directory: None, input };
            // If no helper can start, the agent tries again after `INTERVAL`.
            self.helper = Helper::start(self.start_helper, poll, token, &work).ok();
        }
    }

    /// Replaces the seeds if the file has changed, or if there is space for seeds that did not fit before. If the file
    /// cannot be read, the old seeds stay.
    fn update_seeds(&mut self, seeds: &mut Seeds, spares: &mut Spares) {
        let Some((error, text)) = self.answer[..self.len].split_first() else { return };
        let previous = core::mem::replace(&mut self.last, checksum(&self.answer[..self.len]));
        let has_changed = previous != self.last;
        if !has_changed && !seeds.has_space_again(Source::File) {
            return;
        }
        let reason = Errno::from_raw((*error).into());
        let what = if reason == Errno::EFBIG {
            "longer than 64 KiB: only the beginning counts"
        } else {
            "cannot read it, trying again"
        };
        if *error != 0 && has_changed {
            let (path, reason) = (self.path, Reason(reason));
            say(Level::Warn, format_args!("join_file={path} note=\"{what}: {reason}\""));
        }
        if *error == 0 || reason == Errno::EFBIG {
            spares.take_lines(seeds, Source::File, text);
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
    use std::string::String;
    use std::{env, format, fs, process};

    use nix::sys::socket::{Shutdown, shutdown};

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

    /// Otherwise, one SIGHUP would log each wrong line twice.
    #[test]
    fn refresh_during_a_reading_uses_an_unchanged_file_only_once() {
        let path = env::temp_dir().join(format!("midge-refreshed-join-file-{}", process::id()));
        fs::write(&path, "10.0.0.1\n").unwrap();
        let (mut seeds, mut spares) = (Box::new(Seeds::EMPTY), Spares::boxed());
        let mut answer = Box::new([0; ANSWER_BYTES]);
        let name = String::from(path.to_str().unwrap()).leak();
        let at_once: helper::Start = |work, socket| {
            work.run(&socket);
            // Closing would not be enough: a process that another test forks has a copy of the socket.
            shutdown(socket.raw(), Shutdown::Write).map(|()| 0)
        };
        let mut file = JoinFile::new(name, at_once, &mut seeds, &mut spares, &mut answer);
        let poll = Poll::new().unwrap();
        let mut run = |file: &mut JoinFile<'_>| {
            seeds.set_lines(Source::File, b"");
            file.run(Instant::ZERO + INTERVAL, &poll, Token(0), &mut seeds, &mut spares);
            seeds.targets().count()
        };
        run(&mut file);
        file.refresh();
        assert_eq!(run(&mut file), 0, "this reading has begun before the refresh");
        assert_eq!(run(&mut file), 1);
        fs::remove_file(path).unwrap();
    }

    #[test]
    fn unchanged_file_is_used_again_when_its_seeds_fit() {
        let path = env::temp_dir().join(format!("midge-join-file-{}", process::id()));
        fs::write(&path, "10.0.0.1\nseed.example\n").unwrap();
        let (mut seeds, mut spares) = (Box::new(Seeds::EMPTY), Spares::boxed());
        let requested: String = (1..=32).map(|host| format!("10.1.0.{host}\n")).collect();
        seeds.set_lines(Source::Request, requested.as_bytes());
        let mut answer = Box::new([0; ANSWER_BYTES]);
        let name = String::from(path.to_str().unwrap()).leak();
        let mut file = JoinFile::new(name, helper::fork, &mut seeds, &mut spares, &mut answer);
        fs::remove_file(path).unwrap();
        file.update_seeds(&mut seeds, &mut spares);
        assert_eq!(seeds.targets().count(), 33, "only the name fits");
        seeds.set_lines(Source::Request, b"");
        file.update_seeds(&mut seeds, &mut spares);
        assert_eq!(seeds.targets().count(), 2);
    }
}
