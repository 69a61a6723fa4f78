//! Runs programs for the agent and for `midge inbox`. In this module, "the agent" means either of the two: the process
//! that starts the program.
//!
//! Each program runs without a shell, in a process group of its own. `docs/programs.md` says what a program gets from
//! the agent.
//!
//! - [`words`]: splits a command line
//! - [`task`]: a running program, with its limits
//! - [`watcher`]: kills the program's process group if the agent is killed

mod task;
mod watcher;
mod words;

use core::mem::MaybeUninit;
use core::ptr;
use std::ffi::{CStr, c_char};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::sys::stat::Mode;
use nix::unistd::{Pid, read, setpgid, write};

use crate::http::TextBuffer;
use crate::sys::os::{self, Strings};
use crate::sys::text::parts;

pub(crate) use task::{Limits, Task, explain_exit};
pub(crate) use words::{COMMAND_BYTES, CommandError, CommandLine};

/// The longest input that a program gets through a pipe, bytes. Every pipe has room for this much before the program
/// reads. Longer input comes from a file in memory.
pub(crate) const INPUT_BYTES: usize = 4_096;

/// A program gets at most this many environment variables. Further variables of the agent are left out.
const VARIABLES_MAX: usize = 1_024;

/// The longest path of a program, bytes. Longer ones are skipped.
const PATH_BYTES: usize = 4_096;

/// The exit status after a failed `exec`, as in env(1).
const NOT_FOUND: i32 = 127;
const NOT_EXECUTABLE: i32 = 126;

/// The exit status after `exec` has failed with this error.
pub(crate) fn exit_status(error: Errno) -> i32 {
    if error == Errno::ENOENT { NOT_FOUND } else { NOT_EXECUTABLE }
}

const LAST_SIGNAL: i32 = 64;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Program<'a> {
    pub(crate) command: CommandLine,
    /// What the program reads from stdin.
    pub(crate) input: &'a [u8],
    /// Variables for this program alone, such as `MIDGE_EVENT_KIND=leader`. There are fewer than `VARIABLES_MAX`, and
    /// each ends with a null byte.
    pub(crate) variables: &'a [u8],
    /// The environment of the agent. The program gets it without the agent's options (`MIDGE_...`).
    pub(crate) environment: Strings,
}

/// A process that waits for a byte before it executes the program.
struct Prepared {
    pid: Pid,
    /// A pipe with the output of the program. Reads never block.
    output: OwnedFd,
    /// A byte in this pipe starts the program. If the pipe is closed without a byte, the process ends.
    start: OwnedFd,
}

/// Forks a process that executes the program when [`Prepared::start`] gets a byte. If the program does not exist, the
/// process then ends with the status `NOT_FOUND`.
///
/// # Errors
/// No memory, process or descriptor is left.
fn prepare(program: &Program<'_>) -> Result<Prepared, Errno> {
    let mut space = [0; COMMAND_BYTES];
    let mut argv = [ptr::null(); words::WORDS + 2];
    program.command.split(&mut space, &mut argv[1..]);
    let mut envp = [ptr::null(); VARIABLES_MAX + 1];
    fill_environment(program, &mut envp[..VARIABLES_MAX]);

    let stdin = input_of(program.input)?;
    let (output, stdout) = pipe()?;
    let (started, start) = pipe()?;
    // Only the agent's end of the pipe becomes non-blocking. Programs expect that a write to stdout blocks.
    // SAFETY: the argument of this system call is a number.
    unsafe { libc::syscall(libc::SYS_fcntl, output.as_raw_fd(), libc::F_SETFL, libc::O_NONBLOCK) };
    // SAFETY: the agent has one thread. The child process makes only system calls until it executes the program.
    let pid = Pid::from_raw(unsafe { os::fork(libc::SIGCHLD)? });
    // Parent and child both set the process group, because either may run first after the fork.
    let _ = setpgid(pid, pid);
    if pid.as_raw() != 0 {
        return Ok(Prepared { pid, output, start });
    }
    for signal in 1..=LAST_SIGNAL {
        os::reset_signal(signal);
    }
    drop(start);
    if read(&started, &mut [0]) != Ok(1) {
        os::exit(0);
    }
    // SAFETY: all arguments of these system calls are numbers. `execute` gets arrays that end with a null pointer, and
    // strings that end with a null byte. `_exit` runs nothing that belongs to the agent.
    unsafe {
        libc::dup2(stdin.as_raw_fd(), libc::STDIN_FILENO);
        libc::dup2(stdout.as_raw_fd(), libc::STDOUT_FILENO);
        // Closes descriptors that the agent has inherited. Linux before 5.9 lacks this call.
        if libc::syscall(libc::SYS_close_range, 3, u32::MAX, 0) != 0 {
            os::close_files(3, &[]);
        }
        os::restore_descriptor_limit();
        libc::_exit(exit_status(execute(&mut argv, &envp, program.environment.variable("PATH"))))
    }
}

/// Returns a pipe with this input, or a file in memory if a pipe may be too small.
fn input_of(input: &[u8]) -> Result<OwnedFd, Errno> {
    if input.len() <= INPUT_BYTES {
        let (stdin, pipe) = pipe()?;
        write(&pipe, input)?;
        return Ok(stdin);
    }
    // SAFETY: the name ends with a null byte, and nothing else owns the new descriptor.
    let file = unsafe {
        let file = libc::syscall(libc::SYS_memfd_create, c"input".as_ptr(), libc::MFD_CLOEXEC);
        OwnedFd::from_raw_fd(Errno::result(file)? as i32)
    };
    os::write_all(file.as_fd(), input)?;
    // SAFETY: all arguments of this system call are numbers.
    Errno::result(unsafe { libc::lseek(file.as_raw_fd(), 0, libc::SEEK_SET) })?;
    Ok(file)
}

/// A pipe, with its reading end first. Both ends are closed on `exec`.
pub(crate) fn pipe() -> Result<(OwnedFd, OwnedFd), Errno> {
    let mut fds = [0; 2];
    // `pipe2` of the C library would add code for old kernels.
    // SAFETY: the system writes two descriptors, which nothing else owns.
    unsafe {
        let pipe = libc::syscall(libc::SYS_pipe2, fds.as_mut_ptr(), libc::O_CLOEXEC);
        Errno::result(pipe)?;
        Ok((OwnedFd::from_raw_fd(fds[0]), OwnedFd::from_raw_fd(fds[1])))
    }
}

/// Executes the program `argv[1]`. As with execvp(3), `/bin/sh` runs a script without `#!`. Returns only after a
/// failure, with its reason. That is ENOENT if there is no such program.
///
/// The caller leaves `argv[0]` free. If the shell runs the program, the path of the shell goes there: a forked process
/// must not allocate a longer array.
///
/// # Safety
/// Both arrays end with a null pointer. `argv[0]` may have any value. All other pointers point to strings that end with
/// a null byte.
pub(crate) unsafe fn execute(
    argv: &mut [*const c_char],
    envp: &[*const c_char],
    directories: Option<&'static str>,
) -> Errno {
    // SAFETY: the caller promises that `argv[1]` is a string.
    let name = unsafe { CStr::from_ptr(argv[1]) };
    let result = search(name, directories, &mut |path| {
        // SAFETY: the caller promises valid arrays. `execve` returns only if it fails.
        unsafe { libc::execve(path.as_ptr(), argv[1..].as_ptr(), envp.as_ptr()) };
        let error = Errno::last();
        if error == Errno::ENOEXEC && !is_binary(path) {
            let shell = c"/bin/sh".as_ptr();
            argv[..2].copy_from_slice(&[shell, path.as_ptr()]);
            // SAFETY: as above.
            unsafe { libc::execve(shell, argv.as_ptr(), envp.as_ptr()) };
        }
        // If there is no shell, `errno` is now ENOENT, as if the program were missing. But the program exists.
        Err(error)
    });
    result.err().unwrap_or(Errno::ENOENT)
}

/// Whether this file is an ELF program. The kernel refuses a program for another processor with ENOEXEC, like a script
/// without `#!`. But the shell must not run such a program as a script.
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

/// Looks for a program that this process may execute.
///
/// # Errors
/// ENOENT if there is no such program, or else why it cannot be executed.
pub(crate) fn find_program(name: &CStr, environment: Strings) -> Result<(), Errno> {
    search(name, environment.variable("PATH"), &mut |path| {
        // `access` would succeed for a directory, too. If `name` is the path of a directory, the error is EACCES. A
        // search in `PATH` ignores directories.
        let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        if open(path, flags, Mode::empty()).is_ok() {
            let is_path = name.to_bytes().contains(&b'/');
            return Err(if is_path { Errno::EACCES } else { Errno::ENOENT });
        }
        // SAFETY: the path is a string.
        Errno::result(unsafe { libc::access(path.as_ptr(), libc::X_OK) }).map(drop)
    })
}

/// Calls `attempt` with each path that the program can have, until one works. If none does, returns the error of the
/// first path that exists, or else ENOENT.
fn search(
    name: &CStr,
    directories: Option<&'static str>,
    attempt: &mut dyn FnMut(&CStr) -> Result<(), Errno>,
) -> Result<(), Errno> {
    let name = name.to_bytes_with_nul();
    let mut first_error = None;
    let mut path = [0; PATH_BYTES];
    let directories = directories.unwrap_or("/usr/bin:/bin");
    let is_path = name.contains(&b'/');
    for directory in parts(if is_path { "" } else { directories }, b':') {
        let mut text = TextBuffer::new(&mut path);
        text.push(directory.as_bytes());
        text.push(if directory.is_empty() { b"" } else { b"/" });
        text.push(name);
        if text.is_overfull() {
            continue;
        }
        match attempt(CStr::from_bytes_until_nul(text.written()).unwrap_or_default()) {
            Ok(()) => return Ok(()),
            Err(Errno::ENOENT | Errno::ENOTDIR) => {}
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    Err(first_error.unwrap_or(Errno::ENOENT))
}

/// Fills `envp` with pointers to the environment of the program.
fn fill_environment(program: &Program<'_>, envp: &mut [*const c_char]) {
    let mut count = 0;
    let mut is_first_byte = true;
    for (at, byte) in program.variables.iter().enumerate() {
        if is_first_byte {
            envp[count] = program.variables[at..].as_ptr().cast();
            count += 1;
        }
        is_first_byte = *byte == 0;
    }
    for entry in program.environment {
        if count == envp.len() {
            return;
        }
        if !entry.to_bytes().starts_with(b"MIDGE_") {
            envp[count] = entry.as_ptr();
            count += 1;
        }
    }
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
    wait(libc::P_ALL, 0, libc::WNOWAIT)
}

/// Frees the process id of a child process that has ended.
pub(crate) fn reap(pid: Pid) {
    wait(libc::P_PID, pid.as_raw() as u32, 0);
}

/// Reaps ended child processes that this process has not started. For example, the first process of a container gets
/// all orphans. Call this only while no program of this process runs: this function would reap that program, too.
pub(crate) fn reap_inherited() {
    while let Some((pid, _)) = next_ended() {
        reap(pid);
    }
}

/// Returns a child process that has ended, if there is one. `waitid` of `nix` is not used, because it fails if a
/// real-time signal has killed the process.
fn wait(kind: libc::idtype_t, id: u32, options: i32) -> Option<(Pid, Ended)> {
    let mut info = MaybeUninit::<libc::siginfo_t>::zeroed();
    // SAFETY: the system writes at most one `siginfo_t`, and a zeroed `siginfo_t` is valid. The fields stay 0 if no
    // process has ended.
    let (pid, code, number) = unsafe {
        libc::waitid(kind, id, info.as_mut_ptr(), options | libc::WEXITED | libc::WNOHANG);
        let info = info.assume_init();
        (info.si_pid(), info.si_code, info.si_status())
    };
    let ended = Ended { by_signal: code != libc::CLD_EXITED, number };
    (pid > 0).then_some((Pid::from_raw(pid), ended))
}

#[cfg(test)]
mod tests {
    use std::io::{PipeReader, Read as _};

    use nix::fcntl::{FcntlArg, fcntl};

    use super::*;

    /// The program begins when its watcher writes to `start`.
    #[test]
    fn program_without_a_watcher_does_not_begin() {
        let command = CommandLine::parse("echo begun").unwrap();
        let program = Program { command, input: &[], variables: &[], environment: Strings::NONE };
        let Prepared { pid, output, start } = prepare(&program).unwrap();
        drop(start);
        // Without `O_NONBLOCK`, reading waits until the process has ended.
        fcntl(&output, FcntlArg::F_SETFL(OFlag::empty())).unwrap();
        let mut text = String::new();
        PipeReader::from(output).read_to_string(&mut text).unwrap();
        assert_eq!(text, "");
        reap(pid);
    }
}
