//! What the guard tells the wrapper.

use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, AtomicU64, Ordering};

use nix::errno::Errno;
use nix::sys::mman::MapFlags;

use super::{Certificate, Loss, Outcome};
use crate::sys::os;

/// Shared memory in which the guard reports to the wrapper. A pipe could fill up while the wrapper is stopped.
#[derive(Debug, Default)]
pub(super) struct Shared {
    /// [`Certificate::takeover_at`], in microseconds.
    pub(super) takeover_at: AtomicU64,
    /// When the certificate ends, in microseconds.
    pub(super) until: AtomicU64,
    /// When the processes of the command had ended, or first got SIGKILL, in microseconds; `u64::MAX` until then.
    pub(super) ended_at: AtomicU64,
    /// The process id of the command; -1 until the guard has started it.
    pub(super) command: AtomicI32,
    /// The command has started. It does not start if too little of the lease is left by then.
    pub(super) has_started: AtomicBool,
    /// The guard has begun to end the command and its processes.
    pub(super) is_ending: AtomicBool,
    /// The command exited by itself, and left processes that the guard had to end.
    pub(super) has_leftovers: AtomicBool,
    /// How the command itself ended; 0 until then.
    outcome: AtomicU32,
}

impl Shared {
    /// `outcome` is one of these three numbers plus a byte: the exit status, the signal, or the index of the [`Loss`].
    const EXITED: u32 = 1 << 8;
    const KILLED: u32 = 2 << 8;
    const LOST: u32 = 3 << 8;

    /// Allocates shared memory, which is never freed.
    pub(super) fn new() -> Result<&'static Self, Errno> {
        // SAFETY: a value of zeros is valid.
        Ok(unsafe { os::map_zeroed(MapFlags::MAP_SHARED)?.assume_init_ref() })
    }

    pub(super) fn clear(&self) {
        self.ended_at.store(u64::MAX, Ordering::Relaxed);
        self.command.store(-1, Ordering::Relaxed);
        self.has_started.store(false, Ordering::Relaxed);
        self.is_ending.store(false, Ordering::Relaxed);
        self.has_leftovers.store(false, Ordering::Relaxed);
        self.outcome.store(0, Ordering::Relaxed);
    }

    pub(super) fn set_certificate(&self, certificate: &Certificate) {
        self.takeover_at.store(certificate.takeover_at().as_micros(), Ordering::Relaxed);
        self.until.store(certificate.until.as_micros(), Ordering::Relaxed);
    }

    /// All processes of the command have ended, or have got SIGKILL.
    pub(super) fn note_end(&self) {
        self.ended_at.fetch_min(os::now().as_micros(), Ordering::Relaxed);
    }

    pub(super) fn set_outcome(&self, outcome: Outcome) {
        let number = match outcome {
            Outcome::Exited(status) => Self::EXITED | u32::from(status),
            Outcome::Killed(signal) => Self::KILLED | signal as u32,
            Outcome::Lost(loss) => Self::LOST | loss as u32,
        };
        self.outcome.store(number, Ordering::Release);
    }

    pub(super) fn outcome(&self) -> Option<Outcome> {
        let number = self.outcome.load(Ordering::Acquire);
        match number & !0xff {
            Self::EXITED => Some(Outcome::Exited(number as u8)),
            Self::KILLED => Some(Outcome::Killed((number & 0xff) as i32)),
            Self::LOST => Loss::ALL.get((number & 0xff) as usize).map(|loss| Outcome::Lost(*loss)),
            _ => None,
        }
    }
}
