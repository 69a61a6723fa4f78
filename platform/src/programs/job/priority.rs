//! The priority of the wrapper and the guard. If it were that of the command, they would wait for their turn behind all
//! its busy processes. See sched(7).

use core::mem;

use nix::libc::{self, c_int};
use nix::sys::resource::Resource::RLIMIT_RTPRIO;

use crate::sys::os;

/// How the kernel schedules this process.
#[derive(Clone, Copy, Debug)]
pub(super) struct Priority {
    policy: c_int,
    /// 1 to 99 with a real-time policy, and otherwise 0.
    level: c_int,
    nice: c_int,
}

impl Priority {
    /// Raises the priority as far as this process is allowed to. Returns the former one, which the command has to get.
    pub(super) fn raise() -> Option<Self> {
        // With `CONFIG_RT_GROUP_SCHED`, a real-time process keeps others from enabling the CPU controller of cgroups.
        // So even root needs a limit that allows this priority.
        let wants_real_time = os::soft_limit(RLIMIT_RTPRIO) > 0;
        // A filter may kill a process that changes its priority, as `SystemCallFilter=~@resources` of systemd does.
        // SAFETY: the argument is a number.
        if !wants_real_time && unsafe { libc::prctl(libc::PR_GET_SECCOMP) } > 0 {
            return None;
        }
        let former = Self::read();
        let is_real_time = former.level > 0;
        let real_time = Self { policy: libc::SCHED_FIFO, level: former.level + 1, ..former };
        let has_risen = (wants_real_time || is_real_time) && real_time.set();
        if !has_risen && !is_real_time {
            // Most users are not allowed to do this, which is no error.
            Self { policy: libc::SCHED_OTHER, level: 0, nice: -20 }.set();
        }
        Some(former)
    }

    fn read() -> Self {
        // SAFETY: a `sched_param` of zeros is valid, and the system writes one and a number.
        unsafe {
            let (mut policy, mut parameters) = (0, mem::zeroed::<libc::sched_param>());
            libc::pthread_getschedparam(libc::pthread_self(), &raw mut policy, &raw mut parameters);
            let nice = libc::getpriority(libc::PRIO_PROCESS, 0);
            Self { policy, level: parameters.sched_priority, nice }
        }
    }

    /// Returns whether that was allowed. Every process may lower its priority.
    pub(super) fn set(self) -> bool {
        // SAFETY: a `sched_param` of zeros is valid, and the system only reads it.
        unsafe {
            let mut parameters = mem::zeroed::<libc::sched_param>();
            parameters.sched_priority = self.level;
            libc::pthread_setschedparam(libc::pthread_self(), self.policy, &raw const parameters)
                == 0
                && libc::setpriority(libc::PRIO_PROCESS, 0, self.nice) == 0
        }
    }
}
