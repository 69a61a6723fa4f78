//! Finds the processes that a command has started, and ends them. It reads the lists of children in `/proc`.
//!
//! A process whose parent ends becomes a child of the nearest subreaper above it (prctl(2)). So a subreaper reaches all
//! processes below it if it kills its children again and again.
//!
//! The subreaper opens the list of its children before the command starts, because later there may be no free
//! descriptor.
//!
//! A killed process that waits for a disk ends only when the disk answers. Until then, its children do not become
//! children of the subreaper. So the subreaper also sends SIGKILL to the children of its children.

use core::fmt::{self, Write as _};
use std::os::fd::{AsRawFd, OwnedFd};

use midge::Duration;
use nix::errno::Errno;
use nix::libc;
use nix::unistd::{Pid, Whence, gettid, lseek, read};

use super::wait;
use crate::programs::child::{next_ended, reap};
use crate::sys::files::open_file;
use crate::sys::logger::complain;
use crate::sys::monotonic::Alarm;
use crate::sys::os::{self, send_signal};
use crate::sys::text::parse_number;

/// A search ends after this many processes, even if they fork faster. SIGKILL comes in rounds, so it reaches all.
const SEARCHED_MAX: usize = 65_536;

/// Finding and killing an idle process takes about this long, and as long again for each of its threads.
const KILL_TIME: Duration = Duration::from_micros(50);

/// The time between the first rounds of SIGKILL.
const KILL_INTERVAL: Duration = Duration::from_millis(1);

/// A process that is still there this long after SIGKILL is not just slow to end.
const SURVIVAL_TIME: Duration = Duration::from_secs(2);

/// The time until the next round of SIGKILL. It grows to 0.1 s, to save processor time.
pub(super) fn kill_interval(round: u32) -> Duration {
    KILL_INTERVAL.scale(64 + round.min(6_400), 64)
}

/// The children that this process has got since [`open`](Self::open).
#[derive(Debug)]
pub(super) struct Children {
    /// The file in `/proc` that lists them. It needs `CONFIG_PROC_CHILDREN`.
    list: OwnedFd,
    /// The children that this process already had at [`open`](Self::open). They get no signals.
    inherited: Vec<Pid>,
}

impl Children {
    /// Opens the list of this process's children.
    ///
    /// # Errors
    /// No descriptor is left. Or `/proc` is missing, does not list children, or belongs to another PID namespace. In
    /// another namespace, processes have other PIDs, so signals could reach the wrong processes.
    pub(super) fn open() -> Result<Self, Errno> {
        // In the `/proc` of another namespace, this thread has another number.
        let list = open_in_proc(format_args!("self/task/{}/children", gettid()))?;
        let mut children = Self { list, inherited: Vec::new() };
        let mut inherited = Vec::new();
        children.for_each(&mut |pid| inherited.push(pid))?;
        children.inherited = inherited;
        Ok(children)
    }

    fn for_each(&self, take: &mut dyn FnMut(Pid)) -> Result<(), Errno> {
        lseek(&self.list, 0, Whence::SeekSet)?;
        for_each_number(&self.list, &mut |pid| {
            if !self.inherited.contains(&pid) {
                take(pid);
            }
        })
    }

    /// Sends SIGTERM to the children and the processes below them. Returns how long it may take to kill them all.
    pub(super) fn terminate(&self) -> Duration {
        KILL_TIME.times(self.signal_all(libc::SIGTERM))
    }

    /// Sends SIGKILL to the children and the processes below them. Returns `false` if there are certainly no children.
    pub(super) fn kill(&self) -> bool {
        self.signal_all(libc::SIGKILL) > 0
    }

    /// Returns the number of processes plus that of their threads.
    ///
    /// A parent gets the signal before its children: otherwise a shell could see its child end, and start the next
    /// command. SIGKILL is sent as soon as a process is found. SIGTERM is sent only once, and an ended process has no
    /// children to list. So it is sent after that search.
    fn signal_all(&self, signal: i32) -> u32 {
        let (mut pending, mut count) = (Vec::new(), 0);
        let mut found = |pending: &mut Vec<Pid>, pid| {
            count += 1;
            if signal == libc::SIGKILL {
                send_signal(pid, signal);
            }
            // Without memory, the processes below this one get SIGKILL when it has ended.
            if pending.try_reserve(1).is_ok() {
                pending.push(pid);
            }
        };
        let has_failed = self.for_each(&mut |pid| found(&mut pending, pid)).is_err();
        let mut threads = 0;
        for _ in 0..SEARCHED_MAX {
            let Some(pid) = pending.pop() else { break };
            // Each thread has its own children.
            for_each_thread(pid, &mut |thread| {
                threads += 1;
                if let Ok(list) = open_in_proc(format_args!("{pid}/task/{thread}/children")) {
                    let _ = for_each_number(&list, &mut |child| found(&mut pending, child));
                }
            });
            if signal == libc::SIGTERM {
                send_signal(pid, signal);
                // A stopped process reacts only after SIGCONT.
                send_signal(pid, libc::SIGCONT);
            }
        }
        count + threads + u32::from(has_failed)
    }

    /// Returns when all children have ended. Warns if that takes long.
    pub(super) fn kill_and_wait(&mut self, alarm: &Alarm) {
        let (mut round, mut warn_at) = (0, Some(os::now() + SURVIVAL_TIME));
        loop {
            let mut may_run = self.kill();
            // The list may be incomplete while processes end. So another round follows when a child has ended.
            while let Some((pid, _)) = next_ended() {
                self.reap(pid);
                may_run = true;
            }
            if !may_run {
                return;
            }
            let now = os::now();
            if warn_at.take_if(|at| now >= *at).is_some() {
                complain(format_args!(
                    "a process of the command has survived SIGKILL, and midge waits for its end. It waits for a disk, \
                     or it belongs to another user, and may run beside the command of the next node"
                ));
            }
            let next = now + kill_interval(round);
            wait(alarm, next, next, [None; 3]);
            round += 1;
        }
    }

    /// Reaps a child that has ended. Removes its PID from `inherited`, because a later child may get the same PID.
    pub(super) fn reap(&mut self, pid: Pid) {
        reap(pid);
        self.inherited.retain(|child| *child != pid);
    }
}

/// `readdir` would link the allocator of the C library.
fn for_each_thread(pid: Pid, take: &mut dyn FnMut(Pid)) {
    let Ok(directory) = open_in_proc(format_args!("{pid}/task")) else { return };
    let mut space = [0_u8; 2_048];
    loop {
        let (fd, place) = (directory.as_raw_fd(), space.as_mut_ptr());
        // SAFETY: the kernel writes `space.len()` bytes at most.
        let len = unsafe { libc::syscall(libc::SYS_getdents64, fd, place, space.len()) };
        let Ok(len @ 1..) = usize::try_from(len) else { return };
        // A `linux_dirent64`: inode and offset (8 bytes each), length (2), type (1), name.
        let mut entries = &space[..len];
        while let (Some([low, high]), Some(name)) = (entries.get(16..18), entries.get(19..)) {
            let name = name.split(|byte| *byte == 0).next().unwrap_or_default();
            if let Some(number) = parse_number(name) {
                take(Pid::from_raw(number as i32));
            }
            let length = u16::from_ne_bytes([*low, *high]);
            entries = entries.get(length.into()..).unwrap_or_default();
        }
    }
}

fn open_in_proc(name: fmt::Arguments<'_>) -> Result<OwnedFd, Errno> {
    let mut path = heapless::String::<64>::new();
    // Two numbers of ten digits fit.
    let _ = write!(path, "/proc/{name}");
    open_file(&path)
}

fn for_each_number(file: &OwnedFd, take: &mut dyn FnMut(Pid)) -> Result<(), Errno> {
    let (mut space, mut number) = ([0; 512], 0);
    loop {
        let len = read(file, &mut space)?;
        for byte in &space[..len] {
            if byte.is_ascii_digit() {
                number = number * 10 + i32::from(byte - b'0');
            } else if number > 0 {
                take(Pid::from_raw(number));
                number = 0;
            }
        }
        if len == 0 {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, pipe};
    use std::process::Command;
    use std::time::Instant;

    use super::*;

    /// This process and a shell each have so many children that neither list fits into one read.
    #[test]
    fn hundreds_of_processes_are_listed_and_get_sigterm() {
        let listed = Children::open().unwrap();
        let (mut reader, writer) = pipe().unwrap();
        let mut sleep = Command::new("sleep");
        sleep.arg("30").stdout(writer.try_clone().unwrap());
        let mut children: Vec<_> = (0..200).map(|_| sleep.spawn().unwrap()).collect();
        let mut shell = Command::new("sh");
        let script = "i=0; while [ $i -lt 200 ]; do sleep 30 & i=$((i+1)); done; echo; wait";
        children.push(shell.args(["-c", script]).stdout(writer).spawn().unwrap());
        drop((sleep, shell));
        // The shell writes a line when it has started all of its children.
        reader.read_exact(&mut [0]).unwrap();

        let mut pids = Vec::new();
        listed.for_each(&mut |pid| pids.push(pid)).unwrap();
        let is_listed = |pid: u32| pids.contains(&Pid::from_raw(pid as i32));
        assert!(children.iter().all(|child| is_listed(child.id())));

        let started = Instant::now();
        assert_eq!(listed.terminate(), KILL_TIME.times(2 * 401));
        // Each process keeps the pipe open until it ends, so this read returns when all have ended.
        assert_eq!(reader.read(&mut [0]).unwrap(), 0);
        assert!(started.elapsed().as_secs() < 20, "some have slept to their end");
        for child in &mut children {
            // Another test may have reaped the child.
            let _ = child.wait();
        }
    }

    /// Each shell is the child of the one before.
    #[test]
    fn all_generations_of_a_deep_job_are_counted_and_get_sigterm() {
        let listed = Children::open().unwrap();
        let (mut reader, writer) = pipe().unwrap();
        let script = "f() { if [ $1 -gt 1 ]; then f $(($1 - 1)) & wait; else echo; exec sleep 30; fi; }; f 100";
        let mut shell = Command::new("sh").args(["-c", script]).stdout(writer).spawn().unwrap();
        reader.read_exact(&mut [0]).unwrap();
        assert_eq!(listed.terminate(), KILL_TIME.times(2 * 100));
        assert_eq!(reader.read(&mut [0]).unwrap(), 0);
        // Another test may have reaped the shell.
        let _ = shell.wait();
    }

    /// The test traces the parent. Like a process that waits for a disk, a traced process does not end when it is
    /// killed.
    #[test]
    fn children_of_a_process_that_cannot_end_get_sigkill() {
        let listed = Children::open().unwrap();
        let (mut ready_reader, ready_writer) = pipe().unwrap();
        let (mut child_reader, child_writer) = pipe().unwrap();
        let script = "sleep 30 2>/dev/null & exec >/dev/null; echo >&2; wait";
        let mut parent = Command::new("sh")
            .args(["-c", script])
            .stdout(child_writer)
            .stderr(ready_writer)
            .spawn()
            .unwrap();
        ready_reader.read_exact(&mut [0]).unwrap();
        let pid = Pid::from_raw(parent.id() as i32);
        // SAFETY: all arguments of this system call are numbers.
        let traced = unsafe {
            libc::ptrace(
                libc::PTRACE_SEIZE,
                pid.as_raw(),
                0_usize,
                libc::PTRACE_O_TRACEEXIT as usize,
            )
        };
        assert_eq!(traced, 0, "{}", std::io::Error::last_os_error());

        let started = Instant::now();
        assert!(listed.kill());
        // Only the child of the killed process has this pipe open.
        assert_eq!(child_reader.read(&mut [0]).unwrap(), 0);
        assert!(started.elapsed().as_secs() < 20, "the child has slept to its end");
        // A process that is traced in this way ends only after a second SIGKILL.
        parent.kill().unwrap();
        parent.wait().unwrap();
    }
}
