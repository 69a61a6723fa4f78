//! What `midge lock` asks the agent: it takes a lock, renews it, and releases it.

use midge::{Duration, Instant};
use nix::poll::{PollFlags, poll};

use super::asker::{ANSWER_TIMEOUT, Asker, INTERVAL, SHORT_INTERVAL, Trouble, YEAR};
use crate::api::types::{Error, HeldLock};
use crate::cli::call::{Broken, Encoded};
use crate::cli::client::wait_for;
use crate::programs::job::{Answer, Certificate};
use crate::services::locks::LEADER_TIMEOUT;
use crate::sys::os;

/// If `midge lock` does not renew the lock for this long, the agent releases it. The lease that the agent gets from the
/// leader is equally long.
const TTL_SECS: u64 = 5;

/// The command gets SIGTERM this long before the lease of the lock ends.
///
/// The command survives most failures of the leader. When the leader fails, at least 2.8 s are left until SIGTERM.
/// Another node usually leads within 2.6 s, if the lease of leaders is 2 s or less.
const GRACE: Duration = Duration::from_millis(500);

/// The pause before a busy agent is asked again to release the lock.
const BUSY_PAUSE_MS: u8 = 50;

/// A lock, or one slot of a semaphore. The agent checks the name and the number of slots.
pub(super) struct Lock {
    name: Encoded<'static>,
    slots: Encoded<'static>,
    /// When the user stops waiting for the lock.
    pub(super) deadline: Instant,
    /// By this id, the agent recognises a repeated request for the lock.
    request_id: u64,
    /// The fencing token; 0 until the lock is granted.
    token: u64,
    /// Others hold the lock, so the next request waits for it. Any other request has to be answered at once, which
    /// shows that the agent works.
    pub(super) is_waiting: bool,
}

impl Lock {
    pub(super) fn new(name: &'static str, slots: &'static str, deadline: Instant) -> Self {
        let (name, slots) = (Encoded(name), Encoded(slots));
        Self {
            name,
            slots,
            deadline,
            request_id: os::random_or_time(),
            token: 0,
            is_waiting: false,
        }
    }

    /// The next request asks for the lock anew.
    pub(super) fn forget(&mut self) {
        (self.token, self.request_id, self.is_waiting) = (0, os::random_or_time(), false);
    }

    pub(super) fn ask(&self, asker: &mut Asker, now: Instant) -> Result<(), Broken> {
        let Self { name, slots, request_id, token, .. } = self;
        if *token > 0 {
            return asker.send(
                format_args!("POST /v1/locks/{name}/renew?token={token}"),
                Duration::ZERO,
                INTERVAL,
            );
        }
        // One request waits for the whole time. A second one would begin at the end of the queue.
        let wait =
            if self.is_waiting { self.deadline.since(now).min(YEAR) } else { Duration::ZERO };
        let secs = wait.as_millis().div_ceil(1_000);
        asker.send(
            format_args!(
                "PUT /v1/locks/{name}?slots={slots}&wait={secs}&ttl={TTL_SECS}&request={request_id}"
            ),
            Duration::from_secs(secs).max(LEADER_TIMEOUT),
            INTERVAL,
        )
    }

    /// Returns what the answer says about the lease; `None` if another request has to follow first.
    pub(super) fn handle_answer(
        &mut self,
        asker: &mut Asker,
        trouble: &mut Trouble,
        now: Instant,
    ) -> Result<Option<Answer>, Broken> {
        let status = asker.call.status;
        self.is_waiting = false;
        trouble.set(&"");
        if status == 200 {
            let HeldLock { token, left_ms, .. } = asker.call.json()?;
            if self.token == 0 {
                // A certificate counts from when its request was sent, and this one may have waited for hours. So the
                // first certificate comes from a renewal.
                (self.token, asker.next) = (token, now);
                return Ok(None);
            }
            let left = Duration::from_millis(left_ms.min(TTL_SECS * 1_000));
            // The less time is left until SIGTERM, the sooner the next renewal follows.
            asker.next = now + (now + left - GRACE).since(now).scale(1, 4).max(SHORT_INTERVAL);
            return Ok(Some(Answer::Held(token, Certificate::new(asker.sent_at, left, GRACE))));
        }
        let Error { error, code, .. } = asker.call.json()?;
        if code == "held" && self.token == 0 {
            self.is_waiting = true;
            return Ok(Some(Answer::NotHeld));
        }
        trouble.set(&error);
        // The agent may get the lock, and lose it again before it answers the first request.
        if status == 409 && (self.token > 0 || code == "lost") {
            self.forget();
            return Ok(Some(Answer::Lost));
        }
        Ok(match status {
            // The agent is busy, but the lock is still held.
            _ if self.token > 0 => None,
            500.. => Some(Answer::NotHeld),
            _ => Some(Answer::Refused),
        })
    }

    /// Tries again while the agent is busy. Without the release, the next holder waits until the lease is over.
    pub(super) fn release(&self, asker: &mut Asker) {
        let Self { name, token, .. } = self;
        let until = os::now() + ANSWER_TIMEOUT;
        while *token > 0 && os::now() < until {
            match asker.send(
                format_args!("DELETE /v1/locks/{name}?token={token}"),
                Duration::ZERO,
                INTERVAL,
            ) {
                Err(broken) if broken.is_no_agent() => return,
                _ => {}
            }
            while let Some(source) = asker.call.source() {
                wait_for(source, PollFlags::POLLIN, SHORT_INTERVAL);
                if asker.receive(os::now()) == Ok(true) && asker.call.status < 500 {
                    return;
                }
            }
            let _ = poll(&mut [], BUSY_PAUSE_MS);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::call::Call;
    use crate::sys::socket::SocketPaths;

    /// The name of the lock looks like a token, but is none.
    const GRANTED: &str =
        r#"{"slots":1,"token":7,"left_ms":4900,"until":1,"revoked":false,"name":"\"token\":9,"}"#;

    #[test]
    fn answers_of_the_agent_decide_the_lease() {
        let error = |code: &str| format!(r#"{{"error":"why","code":"{code}"}}"#);
        for (token, status, body, answer, why, token_after) in [
            (0, 200, GRANTED.into(), "None", "", 7),
            (7, 200, GRANTED.into(), "Some(Held(7,", "", 7),
            (0, 409, error("held"), "Some(NotHeld)", "", 0),
            (0, 503, error("busy"), "Some(NotHeld)", "why", 0),
            (7, 503, error("busy"), "None", "why", 7),
            (0, 409, error("conflict"), "Some(Refused)", "why", 0),
            (0, 409, error("lost"), "Some(Lost)", "why", 0),
            (7, 409, error("lost"), "Some(Lost)", "why", 0),
        ] {
            let mut lock =
                Lock { token, request_id: 3, ..Lock::new("a", "1", Instant::FAR_FUTURE) };
            let mut asker = Asker::new(SocketPaths::given("/nowhere").first, os::now());
            let mut trouble = Trouble::default();
            asker.call = Call::answered(status, &body);
            let got =
                format!("{:?}", lock.handle_answer(&mut asker, &mut trouble, os::now()).unwrap());
            assert!(got.starts_with(answer), "{token} {body}: {got}");
            assert_eq!((&*trouble.0, lock.token), (why, token_after), "{token} {body}");
            assert_eq!(
                lock.request_id != 3,
                answer == "Some(Lost)",
                "a lost lock is asked for with a new id"
            );
        }
    }
}
