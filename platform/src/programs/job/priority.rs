//! The priority of the wrapper and the guard. If it were that of the command, they would wait for their turn behind all
//! its busy processes. See sched(7).

use core::mem::MaybeUninit;

use nix::libc::{self, c_int};
use nix::sys::resource::Resource::RLIMIT_RTPRIO;

use crate::sys::os;

/// The priority that this process had, and that the command has to get.
#[derive(Clone, Copy, Debug)]
pub(super) enum Former {
    Unchanged,
    Nice(c_int),
    /// A policy, and the real-time priority.
    Policy(c_int, c_int),
}

/// Raises the priority of this process as far as it is allowed to.
pub(super) fn raise() -> Former {
    let (mut policy, mut parameters) = (0, MaybeUninit::<libc::sched_param>::zeroed());
    // SAFETY: the system writes a number and a `sched_param`, which is valid with zeros, too. The other calls get only
    // numbers.
    unsafe {
        // With `CONFIG_RT_GROUP_SCHED`, a real-time process keeps others from enabling the CPU controller of cgroups.
        // So even root needs a limit that allows this priority.
        if os::soft_limit(RLIMIT_RTPRIO) > 0 {
            libc::pthread_getschedparam(
                libc::pthread_self(),
                &raw mut policy,
                parameters.as_mut_ptr(),
            );
            let level = parameters.assume_init().sched_priority;
            if set_policy(libc::SCHED_FIFO, level + 1) {
                return Former::Policy(policy, level);
            }
        }
        // A filter may kill a process that changes its priority, as `SystemCallFilter=~@resources` of systemd does.
        let has_filter = libc::prctl(libc::PR_GET_SECCOMP) > 0;
        let nice = libc::getpriority(libc::PRIO_PROCESS, 0);
        if !has_filter && set_nice(-20) { Former::Nice(nice) } else { Former::Unchanged }
    }
}

impl Former {
    /// Every process may lower its priority, so this cannot fail.
    pub(super) fn restore(self) {
        let _ = match self {
            Self::Unchanged => true,
            Self::Nice(nice) => set_nice(nice),
            Self::Policy(policy, level) => set_policy(policy, level),
        };
    }
}

fn set_nice(nice: c_int) -> bool {
    // SAFETY: all arguments are numbers.
    unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, nice) == 0 }
}

fn set_policy(policy: c_int, level: c_int) -> bool {
    // SAFETY: a `sched_param` of zeros is valid, and the system only reads it.
    unsafe {
        let parameters = libc::sched_param { sched_priority: level, ..core::mem::zeroed() };
        libc::pthread_setschedparam(libc::pthread_self(), policy, &raw const parameters) == 0
    }
}
