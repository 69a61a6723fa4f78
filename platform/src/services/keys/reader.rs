//! Reads the key file again every 10 seconds, by its path, so that a replaced file or symbolic link counts, too. A
//! [helper process](helper) reads it, so that the event loop never waits for the disk.

use heapless::Vec;
use midge::limits::KEYS;
use midge::seal::{Fingerprint, Keyring};
use midge::{Duration, Instant};
use nix::errno::Errno;

use super::Trouble;
use super::file::{self, KeyFileError};
use crate::sys::helper::{self, Helper, Work, error_byte};
use crate::sys::lines::wipe;
use crate::sys::poll::{Poll, Token};
use crate::sys::socket::Socket;

/// The length of the longest answer of a helper. An answer is one of these:
///
/// - 0, and then the keys;
/// - [`LINE`], and then the number of the line that is no key;
/// - [`FIRST_OTHER`] plus the place of an error in [`OTHERS`];
/// - the `errno` of an error of the system: at most 133, so less than [`FIRST_OTHER`].
const ANSWER_BYTES: usize = 1 + KEYS * 32;

/// All errors except [`KeyFileError::Line`] and those of the system.
const OTHERS: [KeyFileError; 8] = [
    KeyFileError::NotAFile,
    KeyFileError::Exposed("o="),
    KeyFileError::Exposed("go="),
    KeyFileError::Exposed("go-w"),
    KeyFileError::Foreign,
    KeyFileError::Long,
    KeyFileError::Empty,
    KeyFileError::Full,
];
const FIRST_OTHER: u8 = 200;
const LINE: u8 = 255;

const INTERVAL: Duration = Duration::from_secs(10);

/// Watches the key file, with one helper at a time.
#[derive(Debug)]
pub(crate) struct Reader {
    path: &'static str,
    next_read: Instant,
    helper: Option<Helper>,
    /// What the helper has answered.
    result: Option<Result<Keyring, KeyFileError>>,
    /// The keys of the last reading, or its error.
    last: Result<Vec<Fingerprint, KEYS>, KeyFileError>,
}

impl Reader {
    /// Watches a file that has these keys now.
    pub(crate) fn new(now: Instant, path: &'static str, keyring: &Keyring) -> Self {
        let last = Ok(keyring.fingerprints().collect());
        Self { path, next_read: now + INTERVAL, helper: None, result: None, last }
    }

    /// When [`run`](Self::run) is due. It is also due after an event of the helper.
    pub(crate) fn poll_timeout(&self) -> Instant {
        if self.helper.is_some() { Instant::FAR_FUTURE } else { self.next_read }
    }

    /// Makes [`run`](Self::run) read the file as soon as it can, and report even what has not changed.
    pub(crate) fn refresh(&mut self) {
        (self.next_read, self.last) = (Instant::ZERO, Ok(Vec::new()));
    }

    /// Returns the keys of the file if they have changed. Logs an error that is new.
    pub(crate) fn run(
        &mut self,
        now: Instant,
        start_helper: helper::Start,
        poll: &Poll,
        token: Token,
    ) -> Option<Keyring> {
        let mut result = self.poll();
        if result.is_none() && self.poll_timeout() <= now {
            self.next_read = now + INTERVAL;
            let input = self.path.as_bytes();
            let work = Work { run: send_keys, kind: 0, directory: None, input };
            match Helper::start(start_helper, poll, token, &work) {
                Ok(helper) => self.helper = Some(helper),
                Err(error) => result = Some(Err(error.into())),
            }
        }
        let result = result?;
        let found = result.as_ref().map(|keys| keys.fingerprints().collect()).map_err(|why| *why);
        if found == self.last {
            return None;
        }
        self.last = found;
        result.inspect_err(|error| Trouble(self.path, *error).log()).ok()
    }

    fn poll(&mut self) -> Option<Result<Keyring, KeyFileError>> {
        let mut answer = [0; ANSWER_BYTES];
        while let Some(helper) = &self.helper {
            match helper.read(&mut answer) {
                Ok(0) => {
                    self.helper = None;
                    // A helper that was killed has answered nothing.
                    return Some(self.result.take().unwrap_or(Err(Errno::EIO.into())));
                }
                // The answer is so short that it arrives in one piece.
                Ok(len) => self.result = Some(decode(&answer[..len])),
                Err(_) => break,
            }
            wipe(&mut answer);
        }
        None
    }
}

/// The work of the helper: reads the key file, and sends the keys or the error.
fn send_keys(socket: &Socket, work: &Work<'_>) {
    let mut answer = encode(file::read_own_keys(str::from_utf8(work.input).unwrap_or_default()));
    let _ = socket.send(&answer);
    wipe(&mut answer);
}

fn encode(keys: Result<file::Keys, KeyFileError>) -> Vec<u8, ANSWER_BYTES> {
    let mut answer = Vec::new();
    // Each answer has at most `ANSWER_BYTES`, so there is room for it.
    let _ = match keys {
        Ok(keys) => {
            let _ = answer.push(0);
            answer.extend_from_slice(keys.as_flattened())
        }
        Err(KeyFileError::System(error)) => answer.extend_from_slice(&[error_byte(error)]),
        Err(KeyFileError::Line(number)) => {
            let _ = answer.push(LINE);
            answer.extend_from_slice(&number.to_le_bytes())
        }
        Err(other) => {
            let at = OTHERS.iter().position(|known| *known == other).unwrap_or_default();
            answer.extend_from_slice(&[FIRST_OTHER + at as u8])
        }
    };
    answer
}

fn decode(answer: &[u8]) -> Result<Keyring, KeyFileError> {
    match answer {
        [0, keys @ ..] => file::keyring(keys.as_chunks().0),
        [LINE, number @ ..] => {
            let number = number.first_chunk().copied().unwrap_or_default();
            Err(KeyFileError::Line(u32::from_le_bytes(number)))
        }
        [code, ..] => Err(match code.checked_sub(FIRST_OTHER) {
            None => Errno::from_raw((*code).into()).into(),
            Some(at) => OTHERS.get(usize::from(at)).copied().unwrap_or(KeyFileError::Empty),
        }),
        [] => Err(Errno::EIO.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::{env, fs, process, thread, time};

    use super::*;

    #[test]
    fn decoded_answer_has_the_keys_or_the_error_that_was_encoded() {
        let keys: file::Keys = (1..=4).map(|key| [key; 32]).collect();
        let keyring = decode(&encode(Ok(keys.clone()))).expect("keys");
        assert!(keyring.fingerprints().eq(file::keyring(&keys).expect("keys").fingerprints()));
        // A network file system may return an error number that has no name.
        let unknown = encode(Err(KeyFileError::System(Errno::from_raw(512))));
        assert_eq!(decode(&unknown).err(), Some(KeyFileError::System(Errno::EIO)));
        let system = KeyFileError::System(Errno::ENOTRECOVERABLE);
        for error in OTHERS.into_iter().chain([system, KeyFileError::Line(70_000)]) {
            assert_eq!(decode(&encode(Err(error))).err(), Some(error));
        }
    }

    #[test]
    fn reader_does_not_wait_for_a_disk_that_hangs() {
        let path = env::temp_dir().join(format!("midge-key-reader-{}", process::id()));
        fs::write(&path, file::encode(&[7; 32])).expect("a file");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("its own file");
        let name = path.to_str().expect("UTF-8").to_owned().leak();
        let (poll, earlier) = (Poll::new().expect("a poll"), file::keyring(&[[1; 32]]));
        let mut reader = Reader::new(Instant::ZERO, name, &earlier.expect("a key"));
        let run = |reader: &mut Reader, start| reader.run(Instant::ZERO, start, &poll, Token(0));
        assert!(run(&mut reader, helper::fork).is_none() && reader.helper.is_none(), "not due");
        // This helper never answers.
        let hangs: helper::Start = |_, socket| {
            core::mem::forget(socket);
            Ok(0)
        };
        reader.refresh();
        assert!(run(&mut reader, hangs).is_none());
        reader.refresh();
        assert!(run(&mut reader, helper::fork).is_none());
        assert_eq!(reader.next_read, Instant::ZERO, "one at a time");
        // Without the helper that hangs, the next one starts.
        reader.helper = None;
        let keyring = loop {
            match run(&mut reader, helper::fork) {
                Some(keyring) => break keyring,
                None => thread::sleep(time::Duration::from_millis(1)),
            }
        };
        assert_eq!(keyring.fingerprints().count(), 1);
        fs::remove_file(path).expect("the file is there");
    }
}
