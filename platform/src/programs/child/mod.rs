//! Starts programs, without a shell, and learns of their end. `docs/programs.md` says what a program gets.
//!
//! `std::process::Command` would use the heap of the agent. Here, only the forked child allocates.

mod task;
mod words;

use core::mem::MaybeUninit;
use core::ptr;
use std::ffi::{CStr, c_char};

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::sys::stat::Mode;
use nix::unistd::{AccessFlags, Pid, access, read};

use crate::sys::os::Strings;

pub(crate) use task::{Limits, Outcome, Program, Task};
pub(crate) use words::{COMMAND_BYTES, CommandError, CommandLine};

/// The exit status after a failed `exec`, as in env(1).
const NOT_FOUND: i32 = 127;
const NOT_EXECUTABLE: i32 = 126;

/// The exit status after `exec` has failed with this error.
pub(super) fn exit_status(error: Errno) -> i32 {
    if error == Errno::ENOENT { NOT_FOUND } else { NOT_EXECUTABLE }
}

/// Why a program could not be executed, by its exit status.
pub(super) fn explain_exit(status: i32) -> Option<&'static str> {
    match status {
        NOT_FOUND => Some("there is no such program; check its path"),
        NOT_EXECUTABLE => Some("it cannot be executed; check its mode and its architecture"),
        _ => None,
    }
}

/// Executes the program `words[0]`. As with execvp(3), `/bin/sh` runs a script without `#!`. The program gets the
/// `variables`, and those of the `environment` that begin with none of the `hidden` texts.
///
/// Returns only after a failure, with its reason. That is `ENOENT` if there is no such program.
pub(super) fn execute(
    words: &[&CStr],
    variables: &[&CStr],
    environment: Strings,
    hidden: &[&str],
) -> Errno {
    let pointers = |strings: &[&CStr]| -> Vec<*const c_char> {
        strings.iter().map(|string| string.as_ptr()).chain([ptr::null()]).collect()
    };
    let mut variables = variables.to_vec();
    for entry in environment {
        if !hidden.iter().any(|start| entry.to_bytes().starts_with(start.as_bytes())) {
            variables.push(entry);
        }
    }
    let exec = |path: &CStr, words: &[&CStr]| {
        // SAFETY: both arrays have pointers to strings, and end with a null pointer.
        unsafe {
            libc::execve(path.as_ptr(), pointers(words).as_ptr(), pointers(&variables).as_ptr())
        };
        Errno::last()
    };
    let result = search(words[0], environment, &mut |path| {
        let error = exec(path, words);
        if error == Errno::ENOEXEC && !is_binary(path) {
            let mut script = words.to_vec();
            script[0] = path;
            script.insert(0, c"/bin/sh");
            exec(script[0], &script);
        }
        Err(error)
    });
    result.err().unwrap_or(Errno::ENOENT)
}

/// The kernel refuses a program for another processor with `ENOEXEC`, like a script without `#!`.
fn is_binary(path: &CStr) -> bool {
    let mut start = [0; 4];
    let file = open(path, OFlag::O_RDONLY | OFlag::O_CLOEXEC, Mode::empty());
    file.is_ok_and(|file| read(&file, &mut start).is_ok()) && start == *b"\x7fELF"
}

/// Returns why a program cannot be executed, if this is known before it starts.
pub(crate) fn check_command(command: CommandLine, environment: Strings) -> Option<&'static str> {
    let mut space = [0; COMMAND_BYTES];
    explain_exit(exit_status(find_program(command.program(&mut space), environment).err()?))
}

/// Looks for a program that this process may execute. The error is `ENOENT` if there is no such program.
pub(super) fn find_program(name: &CStr, environment: Strings) -> Result<(), Errno> {
    search(name, environment, &mut |path| {
        // `access` would succeed for a directory, too.
        let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        match open(path, flags, Mode::empty()) {
            Ok(_) if path == name => Err(Errno::EACCES),
            Ok(_) => Err(Errno::ENOENT),
            Err(_) => access(path, AccessFlags::X_OK),
        }
    })
}

/// Calls `attempt` with each path that the program can have, until one works. If none does, returns the error of the
/// first path that exists, or else `ENOENT`.
fn search(
    name: &CStr,
    environment: Strings,
    attempt: &mut dyn FnMut(&CStr) -> Result<(), Errno>,
) -> Result<(), Errno> {
    let name = name.to_bytes_with_nul();
    let directories = environment.variable("PATH").unwrap_or("/usr/bin:/bin");
    let mut first_error = None;
    for directory in if name.contains(&b'/') { "" } else { directories }.split(':') {
        let slash: &[u8] = if directory.is_empty() { b"" } else { b"/" };
        let path = [directory.as_bytes(), slash, name].concat();
        match attempt(CStr::from_bytes_until_nul(&path).unwrap_or_default()) {
            Ok(()) => return Ok(()),
            Err(Errno::ENOENT | Errno::ENOTDIR) => {}
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    Err(first_error.unwrap_or(Errno::ENOENT))
}

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ended {
    pub(crate) by_signal: bool,
    /// The signal, or the exit status.
    pub(crate) number: i32,
}

/// Returns a child process that has ended, if there is one. Its id stays reserved until [`reap`] frees it.
pub(crate) fn next_ended() -> Option<(Pid, Ended)> {
    wait(libc::P_ALL, 0, libc::WNOWAIT).ok()?
}

/// Frees the process id of a child process that has ended.
pub(crate) fn reap(pid: Pid) {
    let _ = wait(libc::P_PID, pid.as_raw().cast_unsigned(), 0);
}

/// Reaps all child processes that have ended. For example, the first process of a container gets all orphans. Call
/// this only while no program of this process runs.
pub(crate) fn reap_inherited() {
    while let Some((pid, _)) = next_ended() {
        reap(pid);
    }
}

/// Whether this process has reaped all its children.
pub(super) fn has_no_children() -> bool {
    wait(libc::P_ALL, 0, libc::WNOWAIT) == Err(Errno::ECHILD)
}

/// `waitid` of `nix` fails if a real-time signal has killed the process.
fn wait(kind: libc::idtype_t, id: u32, options: i32) -> Result<Option<(Pid, Ended)>, Errno> {
    let mut info = MaybeUninit::<libc::siginfo_t>::zeroed();
    let options = options | libc::WEXITED | libc::WNOHANG;
    // SAFETY: the system writes at most one `siginfo_t`, and a zeroed one is valid. It stays so if no child has ended.
    let (pid, code, number) = unsafe {
        Errno::result(libc::waitid(kind, id, info.as_mut_ptr(), options))?;
        let info = info.assume_init();
        (info.si_pid(), info.si_code, info.si_status())
    };
    let ended = Ended { by_signal: code != libc::CLD_EXITED, number };
    Ok((pid > 0).then_some((Pid::from_raw(pid), ended)))
}
