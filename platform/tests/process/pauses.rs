//! Keeps a process from the processor with ptrace(2). After SIGSTOP, the guard of a command would wake itself.

use std::sync::mpsc;
use std::thread;

use nix::errno::Errno;
use nix::libc;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

/// Makes a request that has no arguments.
fn trace(request: i64, pid: Pid) {
    // SAFETY: all arguments of this system call are numbers.
    let result =
        unsafe { libc::syscall(libc::SYS_ptrace, request as libc::c_long, pid.as_raw(), 0, 0) };
    Errno::result(result).unwrap();
}

/// Pauses a process until the same thread calls [`resume`].
pub(crate) fn pause(pid: Pid) {
    trace(libc::PTRACE_SEIZE.into(), pid);
    trace(libc::PTRACE_INTERRUPT.into(), pid);
    waitpid(pid, Some(WaitPidFlag::__WALL)).unwrap();
}

pub(crate) fn resume(pid: Pid) {
    trace(libc::PTRACE_DETACH.into(), pid);
}

/// Pauses a process until it is killed. Its parent learns of that only when the tracer has waited for it.
pub(crate) fn pause_for_good(pid: Pid) {
    let (paused, is_paused) = mpsc::channel();
    thread::spawn(move || {
        pause(pid);
        paused.send(()).unwrap();
        let ended = waitpid(pid, Some(WaitPidFlag::__WALL));
        assert!(matches!(ended, Ok(WaitStatus::Signaled(..))), "{ended:?}");
    });
    is_paused.recv().unwrap();
}
