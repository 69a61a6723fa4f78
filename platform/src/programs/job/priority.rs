//! The priority of the wrapper and the guard. If it were that of the command, they would wait for their turn behind all
//! its busy processes. See sched(7).

use nix::errno::Errno;
use nix::libc::{self, c_int};
use nix::unistd::Pid;

use crate::sys::logger::complain;
use crate::sys::os;

/// The nice value with the highest priority.
const LEAST_NICE: c_int = -20;

/// In the system calls here, this means the calling process.
const THIS: Pid = Pid::from_raw(0);

/// How the kernel schedules a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Priority {
    policy: c_int,
    /// 1 to 99 with a real-time policy, and otherwise 0.
    level: c_int,
    nice: c_int,
}

impl Priority {
    /// Raises the priority of this process as far as it is allowed to. If the priority has changed, returns the former
    /// one, which the command has to get.
    pub(super) fn raise() -> Option<Self> {
        let former = Self::read();
        // With `CONFIG_RT_GROUP_SCHED`, a real-time process keeps others from enabling the CPU controller of cgroups.
        // So even root needs a limit that allows this priority.
        let wants_real_time = os::limit(os::Resource::RealTimePriority) > 0;
        let is_real_time = matches!(former.policy, libc::SCHED_FIFO | libc::SCHED_RR);
        // A filter may kill a process that changes its priority, as `SystemCallFilter=~@resources` of systemd does.
        // The kernel logs such a death, so midge tries only if the user has asked for a real-time priority.
        let may_change = !has_system_call_filter()
            || (wants_real_time || is_real_time) && former.is_harmless_to_set();
        match former.policy {
            libc::SCHED_FIFO | libc::SCHED_RR => {
                let higher = Self { level: former.level + 1, ..former };
                if !may_change || higher.set(THIS).is_err() {
                    complain(format_args!(
                        "the command has the same real-time priority as midge, so midge may never end it. Choose a \
                         priority below the limit of `ulimit -r`"
                    ));
                }
            }
            libc::SCHED_OTHER | libc::SCHED_BATCH | libc::SCHED_IDLE if may_change => {
                let real_time = Self { policy: libc::SCHED_FIFO, level: 1, ..former };
                if !wants_real_time || real_time.set(THIS).is_err() {
                    // Most users are not allowed to do this, which is no error.
                    let _ =
                        Self { policy: libc::SCHED_OTHER, level: 0, nice: LEAST_NICE }.set(THIS);
                }
            }
            // This includes policies that children do not inherit (`SCHED_RESET_ON_FORK`).
            _ => {}
        }
        (Self::read() != former).then_some(former)
    }

    /// Whether a copy of this process survives when it sets its present priority again.
    fn is_harmless_to_set(self) -> bool {
        // SAFETY: the wrapper has one thread, and the copy exits here.
        let Ok(child) = (unsafe { os::fork(libc::SIGCHLD) }) else { return false };
        if child == 0 {
            os::hide_memory();
            let _ = self.set(THIS);
            os::exit(0);
        }
        let mut status = -1;
        // SAFETY: the kernel writes one integer.
        unsafe { libc::waitpid(child, &raw mut status, 0) };
        status == 0
    }

    fn read() -> Self {
        let mut level = 0;
        // SAFETY: the kernel writes one `sched_param`, which is one integer. All other arguments are numbers.
        unsafe {
            libc::syscall(libc::SYS_sched_getparam, 0, &raw mut level);
            let policy = libc::syscall(libc::SYS_sched_getscheduler, 0) as c_int;
            // This system call returns 20 minus the nice value.
            let nice = 20 - libc::syscall(libc::SYS_getpriority, libc::PRIO_PROCESS, 0) as c_int;
            Self { policy, level, nice }
        }
    }

    /// Gives a process this priority.
    ///
    /// # Errors
    /// The priority is higher than this process may give.
    pub(super) fn set(self, pid: Pid) -> Result<(), Errno> {
        let (Self { policy, level, nice }, pid) = (self, pid.as_raw());
        // SAFETY: the kernel only reads one `sched_param`, which is one integer. All other arguments are numbers.
        unsafe {
            Errno::result(libc::syscall(
                libc::SYS_sched_setscheduler,
                pid,
                policy,
                &raw const level,
            ))?;
            Errno::result(libc::syscall(libc::SYS_setpriority, libc::PRIO_PROCESS, pid, nice))
                .map(drop)
        }
    }
}

fn has_system_call_filter() -> bool {
    // SAFETY: all arguments of this system call are numbers.
    unsafe { libc::syscall(libc::SYS_prctl, libc::PR_GET_SECCOMP, 0, 0, 0, 0) > 0 }
}
