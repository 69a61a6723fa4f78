//! The priority of the wrapper and the guard. With the usual one, they wait for their turn behind all busy processes of
//! the command.

use nix::libc;

/// The nice value with the highest priority.
const LEAST_NICE: libc::c_int = -20;

/// Raises the priority of this process as far as it is allowed to. Its children get the default priority (sched(7)).
///
/// So a process with another policy or nice value than the default keeps these: the user has chosen them for the
/// command.
pub(super) fn raise_priority() {
    // SAFETY: all arguments of these system calls are numbers. The second one returns 20 minus the nice value.
    let is_default = unsafe {
        libc::syscall(libc::SYS_sched_getscheduler, 0) == libc::c_long::from(libc::SCHED_OTHER)
            && libc::syscall(libc::SYS_getpriority, libc::PRIO_PROCESS, 0) == 20
    };
    if !is_default || is_real_time_wanted() && set_policy(libc::SCHED_FIFO, 1) {
        return;
    }
    if set_policy(libc::SCHED_OTHER, 0) {
        // SAFETY: all arguments of this system call are numbers.
        unsafe { libc::syscall(libc::SYS_setpriority, libc::PRIO_PROCESS, 0, LEAST_NICE) };
    }
}

/// Even root takes a real-time priority only if its limit allows one. With `CONFIG_RT_GROUP_SCHED`, a real-time process
/// keeps others from enabling the CPU controller of cgroups.
fn is_real_time_wanted() -> bool {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the kernel writes one `rlimit`.
    unsafe { libc::getrlimit(libc::RLIMIT_RTPRIO, &raw mut limit) };
    limit.rlim_cur > 0
}

/// Sets a policy that children do not inherit. Returns whether the kernel has allowed it.
fn set_policy(policy: libc::c_int, priority: libc::c_int) -> bool {
    let policy = policy | libc::SCHED_RESET_ON_FORK;
    // SAFETY: the kernel only reads its `sched_param`, which is one integer.
    unsafe { libc::syscall(libc::SYS_sched_setscheduler, 0, policy, &raw const priority) == 0 }
}
