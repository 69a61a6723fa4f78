//! Prepares and starts processes, and reads their output.

use std::ffi::OsStr;
use std::ops::{Deref, DerefMut};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::{fs, io};

use nix::libc;
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{SigHandler, Signal, signal};
use nix::unistd::Pid;

use super::Directory;

/// The binary under test.
pub(crate) fn binary() -> PathBuf {
    let given = std::env::var_os("MIDGE_BIN").map(PathBuf::from);
    given.unwrap_or_else(|| env!("CARGO_BIN_EXE_midge").into())
}

/// Runs a command of `midge` to its end, without the `MIDGE_` variables of this process.
pub(crate) fn midge(arguments: &[&str]) -> Output {
    command(arguments).output().expect("the binary runs")
}

/// Prepares a command of `midge`.
pub(crate) fn command(arguments: &[&str]) -> Command {
    command_of(&binary(), arguments)
}

/// Prepares `midge lead` or `midge lock` so that signals end it. A process inherits ignored signals, and the test
/// program may ignore some, for example under nohup(1).
pub(crate) fn command_with_default_signals(arguments: &[&str]) -> Command {
    let mut command = command(arguments);
    // SAFETY: between fork and exec this only makes system calls, and installs no handler.
    unsafe { command.pre_exec(reset_signals) };
    command
}

/// Prepares a command of `midge` for another user, which needs root. That user may not reach the build directory, so it
/// runs a copy in `directory`.
pub(crate) fn command_of_other_user(directory: &Directory, arguments: &[&str]) -> Command {
    let copy = directory.path("midge");
    // If this process wrote the copy, the child of another test could inherit it open. Then it could not be executed.
    assert!(Command::new("install").arg(binary()).arg(&copy).status().unwrap().success());
    let mut command = command_of(&copy, arguments);
    command.uid(54_321).gid(54_321);
    command
}

/// Gives the signals that tests send their default effect.
pub(crate) fn reset_signals() -> io::Result<()> {
    use Signal::{SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH};
    for name in [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM, SIGWINCH] {
        // SAFETY: no handler is installed.
        unsafe { signal(name, SigHandler::SigDfl) }?;
    }
    Ok(())
}

/// Prepares a command without the `MIDGE_` variables of this process, from which midge would take options. `program` is
/// midge, or a program that may start midge.
pub(crate) fn without_variables(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("MIDGE_") {
            command.env_remove(name);
        }
    }
    command
}

/// Prepares a command of `program`, a build of midge. Unless the test gives other options, an agent listens on loopback
/// and asks a nameserver that does not exist. So it reaches no other machine, even if it accepts an option that it
/// should refuse. It has no key: many tests read its datagrams or its files in `/proc`, which a key hides.
pub(crate) fn command_of(program: &Path, arguments: &[&str]) -> Command {
    let mut command = short_command_of(program, arguments);
    // The kernel kills the process when the thread that started it ends. So no process stays behind if the test program
    // is killed.
    // SAFETY: between fork and exec this makes one system call, and neither allocates nor locks.
    unsafe { command.pre_exec(|| Ok(set_pdeathsig(Signal::SIGKILL)?)) };
    command
}

/// Like [`command_of`], for a command that ends by itself. It starts much faster, because the kernel need not copy the
/// memory of the test program.
pub(super) fn short_command_of(program: &Path, arguments: &[&str]) -> Command {
    let mut command = without_variables(program);
    command.args(arguments).stdin(Stdio::null());
    command
        .env("MIDGE_BIND", "127.0.0.1:0")
        .env("MIDGE_DNS", "127.0.0.1:9")
        .env("MIDGE_SEAL", "off");
    // If this variable says that stderr is the journal of systemd, an agent writes its lines in another form.
    command.env_remove("JOURNAL_STREAM");
    // Each process has its own process group. A shared group can become orphaned when one of its processes ends. The
    // kernel would then continue those that a test has paused.
    command.process_group(0);
    command
}

/// A process that is killed when dropped, if it has not ended by then.
pub(crate) struct Running(Child);

impl Running {
    pub(crate) fn start(command: &mut Command) -> Self {
        Self(command.spawn().expect("the binary starts"))
    }
}

impl Deref for Running {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Running {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // SIGKILL also ends a process that SIGSTOP has paused.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Lets a process open only file descriptors below `count`. Those that are open already stay open.
pub(crate) fn limit_descriptors(pid: Pid, count: u64) {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the system writes `limit`. The null pointer means that it sets no new limit.
    unsafe { libc::prlimit(pid.as_raw(), libc::RLIMIT_NOFILE, std::ptr::null(), &raw mut limit) };
    limit.rlim_cur = count;
    // SAFETY: the system reads `limit`. The null pointer means that it does not write the old limit.
    let set =
        unsafe { libc::prlimit(pid.as_raw(), libc::RLIMIT_NOFILE, &limit, std::ptr::null_mut()) };
    assert_eq!(set, 0, "{}", io::Error::last_os_error());
}

/// What `midge` wrote to stderr.
pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).expect("UTF-8")
}

/// What `midge` wrote to stdout.
pub(crate) fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).expect("UTF-8")
}

/// The process ids of the children of a process.
pub(crate) fn children(pid: impl std::fmt::Display) -> Vec<String> {
    let text = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"));
    text.expect("the process is there").split_whitespace().map(String::from).collect()
}
