//! The command that `midge lead` or `midge lock` runs.

use core::{fmt, ptr};
use std::ffi::{CStr, c_char};
use std::os::fd::OwnedFd;

use nix::errno::Errno;
use nix::libc;
use nix::unistd::{Pid, read};

use crate::programs::child;
use crate::services::keys::KEY_VARIABLE;
use crate::sys::logger::complain;
use crate::sys::os::{self, Reason, Strings};
use crate::sys::text::Excerpt;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Command<'a> {
    /// The program and its arguments.
    pub(crate) words: Strings,
    /// The environment of this process.
    pub(crate) environment: Strings,
    /// Variables to add or to replace, `NAME=VALUE` each.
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
    pub(super) fn start(&self, wait_to_go: &OwnedFd) -> Result<Pid, Errno> {
        let environment = self.environment();
        let mut words = [&[ptr::null()], self.words.pointers()].concat();
        // SAFETY: this process has one thread. The child ends with `execve` or `_exit`, and drops nothing before that.
        let pid = unsafe { os::fork(libc::SIGCHLD)? };
        if pid != 0 {
            return Ok(Pid::from_raw(pid));
        }
        // The parent writes the byte. If the parent ends before that, `read` does not return, because this child also
        // has the writing end of the pipe. But the kernel then kills this child (see `os::fork`).
        let _ = read(wait_to_go, &mut [0]);
        let path = self.environment.variable("PATH");
        // SAFETY: both arrays end with a null pointer, and their strings with a null byte. The first place in `words`
        // is free for the shell that `execute` may need.
        self.exit_because(unsafe { child::execute(&mut words, &environment, path) })
    }

    /// The environment of the command, with a null pointer at the end. It never has the key of the cluster.
    fn environment(&self) -> Vec<*const c_char> {
        // The length of the name with its `=`.
        let name_len = |variable: &'_ CStr| {
            let bytes = variable.to_bytes();
            bytes.iter().position(|byte| *byte == b'=').map_or(0, |at| at + 1)
        };
        let is_replaced = |entry: &CStr| {
            let has_name_of = |variable: &&CStr| {
                entry.to_bytes().starts_with(&variable.to_bytes()[..name_len(variable)])
            };
            self.variables.iter().any(has_name_of)
        };
        let is_key = |entry: &CStr| {
            let value = entry.to_bytes().strip_prefix(KEY_VARIABLE.as_bytes());
            value.is_some_and(|value| value.starts_with(b"="))
        };
        let mut pointers: Vec<_> =
            self.variables.iter().map(|variable| variable.as_ptr()).collect();
        for entry in self.environment {
            if !is_replaced(entry) && !is_key(entry) {
                pointers.push(entry.as_ptr());
            }
        }
        pointers.push(ptr::null());
        pointers
    }
}
