//! The command that `midge lead` or `midge lock` runs.

use core::fmt;
use std::ffi::CStr;
use std::os::fd::OwnedFd;

use nix::errno::Errno;
use nix::unistd::{Pid, read};

use super::priority::Priority;
use crate::programs::child;
use crate::sys::logger::complain;
use crate::sys::os::{self, Reason, Strings};
use crate::sys::text::Excerpt;

/// The command gets neither the key of the cluster, nor the variables that an outer midge has set.
const HIDDEN: [&str; 4] = ["MIDGE_KEY=", "MIDGE_TOKEN=", "MIDGE_API=", "MIDGE_LOCK_TOKENS="];

#[derive(Clone, Copy, Debug)]
pub(crate) struct Command<'a> {
    /// The program and its arguments.
    pub(crate) words: Strings,
    /// The environment of this process.
    pub(crate) environment: Strings,
    /// The variables that midge sets, as `NAME=VALUE`.
    pub(crate) variables: &'a [&'a CStr],
}

impl fmt::Display for Command<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name().to_str().unwrap_or("?");
        write!(f, "`{}`", Excerpt(name))
    }
}

impl Command<'_> {
    fn name(&self) -> &'static CStr {
        let mut words = self.words;
        words.next().unwrap_or_default()
    }

    /// Ends this process with a message if the command does not exist, or may not be executed.
    pub(crate) fn exit_if_unusable(&self) {
        if let Err(error) = self.find() {
            self.exit_because(error);
        }
    }

    fn find(&self) -> Result<(), Errno> {
        child::find_program(self.name(), self.environment)
    }

    /// Says why the command cannot start, and ends this process with the status of env(1).
    fn exit_because(&self, error: Errno) -> ! {
        let status = child::exit_status(error);
        let why = match error {
            Errno::ENOENT if self.find().is_ok() => {
                "its interpreter is missing; a binary needs its loader, such as ld.so. In a script, check the line \
                 with #!, which must not end with a carriage return"
            }
            Errno::EACCES if self.find().is_ok() => {
                "it is no regular file, or its interpreter cannot be executed"
            }
            Errno::ENOENT if self.name().to_bytes().contains(&b' ') => {
                "there is no such program; a line for a shell needs `sh -c` before it"
            }
            Errno::ENOENT | Errno::EACCES | Errno::ENOEXEC => {
                child::explain_exit(status).unwrap_or_default()
            }
            Errno::ETXTBSY => "it cannot be executed while another process has it open for writing",
            Errno::E2BIG => "its arguments and its environment are too long",
            _ => {
                complain(format_args!("{self}: it cannot be executed: {}", Reason(error)));
                os::exit(status)
            }
        };
        complain(format_args!("{self}: {why}"));
        os::exit(status)
    }

    /// Starts a child that waits for a byte from the pipe `wait_to_go`, and then executes the command. The command
    /// inherits only those open files that midge itself has inherited. It starts without blocked signals.
    ///
    /// # Errors
    /// There is not enough memory, or there are too many processes.
    pub(super) fn start(
        &self,
        wait_to_go: &OwnedFd,
        priority: Option<Priority>,
    ) -> Result<Pid, Errno> {
        // SAFETY: this process has one thread, and the child never returns.
        if let Some(pid) = unsafe { os::fork() }? {
            return Ok(pid);
        }
        // If the parent ends before it has written the byte, the kernel kills this child (see `os::fork`).
        let _ = read(wait_to_go, &mut [0]);
        if let Some(priority) = priority {
            priority.set();
        }
        let words: Vec<_> = self.words.collect();
        self.exit_because(child::execute(&words, self.variables, self.environment, &HIDDEN))
    }
}
