//! Reads the key file again every 10 seconds, by its path, so that a replaced file or symbolic link counts, too. A
//! [helper] reads it, so that the loop never waits for the disk. A helper costs as much as ten rounds of the loop, so
//! none starts while the system knows that the file is the same.

use core::fmt::Write as _;

use heapless::{String, Vec};
use log::Level;
use midge::limits::KEYS;
use midge::seal::{Fingerprint, Keyring};
use midge::{Duration, Instant};
use zeroize::Zeroizing;

use super::file::{self, Trouble};
use crate::sys::files::{cached_stamp, checksum};
use crate::sys::helper::{self, Helper, Work};
use crate::sys::logger::say;
use crate::sys::os::Reason;
use crate::sys::poll::{Poll, Token};
use crate::sys::socket::Socket;

/// A helper answers with a 0 and the keys, or with the text of an error. So few bytes arrive in one piece.
const ANSWER_BYTES: usize = 512;

const INTERVAL: Duration = Duration::from_secs(10);

/// Watches the key file, with one helper at a time.
#[derive(Debug)]
pub(crate) struct Reader {
    path: &'static str,
    next_read: Instant,
    helper: Option<Helper>,
    /// The stamp of the file before the last reading.
    stamp: Option<[u64; 4]>,
    /// The last reading has found keys.
    has_keys: bool,
    /// The keys of the last reading, or the checksum of its error.
    last: Result<Vec<Fingerprint, KEYS>, u64>,
}

impl Reader {
    /// Watches a file that has these keys now.
    pub(crate) fn new(now: Instant, path: &'static str, keyring: &Keyring) -> Self {
        let last = Ok(keyring.fingerprints().collect());
        Self { path, next_read: now + INTERVAL, helper: None, stamp: None, has_keys: false, last }
    }

    /// When [`run`](Self::run) is due. It is also due after an event of the helper.
    pub(crate) fn poll_timeout(&self) -> Instant {
        if self.helper.is_some() { Instant::FAR_FUTURE } else { self.next_read }
    }

    /// Makes [`run`](Self::run) read the file as soon as it can, and report even what has not changed.
    pub(crate) fn refresh(&mut self) {
        (self.next_read, self.stamp, self.last) = (Instant::ZERO, None, Err(0));
    }

    /// Returns the keys of the file if they have changed. Logs an error that is new.
    pub(crate) fn run(
        &mut self,
        now: Instant,
        start_helper: helper::Start,
        poll: &Poll,
        token: Token,
    ) -> Option<Keyring> {
        if self.poll_timeout() <= now {
            self.next_read = now + INTERVAL;
            let stamp = cached_stamp(self.path);
            if stamp.is_some() && stamp == self.stamp && self.has_keys {
                return None;
            }
            (self.stamp, self.has_keys) = (stamp, false);
            let work =
                Work { run: send_keys, kind: 0, directory: None, input: self.path.as_bytes() };
            let started = Helper::start(start_helper, poll, token, &work);
            self.helper = started.inspect_err(|error| self.complain(&Reason(*error))).ok();
        }
        let helper = self.helper.as_ref()?;
        let mut answer = Zeroizing::new([0; ANSWER_BYTES]);
        let len = helper.read(&mut *answer).ok()?;
        self.helper = None;
        // A helper that was killed has answered nothing.
        let answer = answer.get(..len).filter(|it| !it.is_empty())?;
        let keyring =
            answer.strip_prefix(&[0]).and_then(|keys| file::keyring(keys.as_chunks().0).ok());
        self.has_keys = keyring.is_some();
        let found =
            keyring.as_ref().map(|it| it.fingerprints().collect()).ok_or_else(|| checksum(answer));
        if found == self.last {
            return None;
        }
        self.last = found;
        if keyring.is_none() {
            self.complain(&str::from_utf8(answer).unwrap_or_default());
        }
        keyring
    }

    fn complain(&self, why: &dyn core::fmt::Display) {
        let (path, note) = (self.path, "the node keeps its earlier keys");
        say(Level::Error, format_args!("key_file={path} note=\"{note}: {why}\""));
    }
}

/// The work of the helper.
fn send_keys(socket: &Socket, work: &Work<'_>) {
    let path = str::from_utf8(work.input).unwrap_or_default();
    let _ = match file::read_own_keys(path) {
        Ok(keys) => {
            let (keys, mut answer) = (keys.as_flattened(), Zeroizing::new([0; ANSWER_BYTES]));
            answer[1..=keys.len()].copy_from_slice(keys);
            socket.send(&answer[..=keys.len()])
        }
        Err(error) => {
            let mut text = String::<ANSWER_BYTES>::new();
            // Only a very long path does not fit.
            let _ = write!(text, "{}", Trouble(path, error));
            socket.send(text.as_bytes())
        }
    };
}
