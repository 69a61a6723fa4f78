//! Reads a file once, from its beginning to its end.

use std::ffi::CStr;
use std::os::fd::{AsFd, OwnedFd};

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::sys::stat::Mode;
use nix::unistd::read;

use crate::cli::Failure;
use crate::sys::os::{self, Reason};

/// Room for the longest UDP datagram and the headers before it. The rest of a longer packet is ignored.
pub(super) const BUFFER_BYTES: usize = 65_535 + 128;

/// An open file. `buffer[start..end]` has been read from it, but not used yet.
pub(super) struct Input<'a> {
    path: &'a str,
    /// `None` is stdin.
    file: Option<OwnedFd>,
    buffer: &'a mut [u8; BUFFER_BYTES],
    start: usize,
    end: usize,
    /// The error of the last read(2), if it failed. After an error, the file counts as ended.
    outcome: Result<(), Failure>,
}

impl<'a> Input<'a> {
    /// Opens a file; `-` is stdin. The buffer must contain only zeros, because the path is copied there, and open(2)
    /// needs a zero after it.
    pub(super) fn open(path: &'a str, buffer: &'a mut [u8; BUFFER_BYTES]) -> Result<Self, Failure> {
        let mut input = Self { path, file: None, buffer, start: 0, end: 0, outcome: Ok(()) };
        if path != "-" {
            input.file = Some(input.open_file(path).map_err(|error| input.failure(error))?);
        }
        Ok(input)
    }

    /// Opens a file. open(2) needs a path that ends with a zero byte. So the path is copied to the buffer, where a zero
    /// follows it.
    fn open_file(&mut self, path: &str) -> Result<OwnedFd, Errno> {
        let place = self.buffer.get_mut(..path.len()).ok_or(Errno::ENAMETOOLONG)?;
        place.copy_from_slice(path.as_bytes());
        let path = CStr::from_bytes_until_nul(&*self.buffer).map_err(|_| Errno::ENAMETOOLONG)?;
        open(path, OFlag::O_RDONLY | OFlag::O_CLOEXEC, Mode::empty())
    }

    #[inline(never)]
    fn failure(&self, error: Errno) -> Failure {
        Failure::failed(format_args!("{}: cannot read: {}", self.path, Reason(error)))
    }

    /// Returns the next `count` bytes without consuming them, or fewer at the end of the file. `count` is at most
    /// [`BUFFER_BYTES`].
    #[inline(never)]
    pub(super) fn peek(&mut self, count: usize) -> &[u8] {
        while self.end - self.start < count && self.outcome.is_ok() {
            self.buffer.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
            let file = self.file.as_ref().map(OwnedFd::as_fd);
            match read(file.unwrap_or(os::stdin()), &mut self.buffer[self.end..]) {
                Ok(0) => break,
                Ok(n) => self.end += n,
                Err(Errno::EINTR) => {}
                Err(error) => self.outcome = Err(self.failure(error)),
            }
        }
        let end = self.end.min(self.start + count);
        &self.buffer[self.start..end]
    }

    /// Skips `count` bytes. Returns `false` if the file ends before that.
    pub(super) fn skip(&mut self, mut count: usize) -> bool {
        while count > 0 {
            let passed = self.peek(count.min(BUFFER_BYTES)).len();
            if passed == 0 {
                return false;
            }
            self.start += passed;
            count -= passed;
        }
        true
    }

    pub(super) fn byte(&mut self) -> Option<u8> {
        let byte = self.peek(1).first().copied();
        self.start += usize::from(byte.is_some());
        byte
    }

    pub(super) fn outcome(&self) -> Result<(), Failure> {
        self.outcome
    }
}
