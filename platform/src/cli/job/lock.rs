//! What `midge lock` asks the agent: it takes a lock, renews it, resumes it after a restart of the agent, and releases it.

use core::{fmt, mem};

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
/// The command survives a restart of the agent, and most failures of the leader: then about 3 s are left until SIGTERM.
/// Another node usually leads within 2.6 s, if the lease of leaders is 2 s or less.
const GRACE: Duration = Duration::from_millis(500);

/// The pause before a busy agent is asked again to release the lock.
const BUSY_PAUSE_MS: u8 = 50;

/// What the user asks for. The agent checks it.
#[derive(Clone, Copy, Default)]
pub(super) struct Terms {
    pub(super) name: &'static str,
    pub(super) slots: &'static str,
    pub(super) note: Option<&'static str>,
    pub(super) at_least: Option<Duration>,
}

/// A lock, or one slot of a semaphore.
pub(super) struct Lock {
    terms: Terms,
    /// When the user stops waiting for the lock.
    pub(super) deadline: Instant,
    /// By this id, the agent recognises a repeated request for the lock.
    request_id: u64,
    /// The fencing token; 0 until the lock is granted.
    token: u64,
    granted_at: Instant,
    /// The last certificate, and the field `until` of the answer that gave it.
    last: Option<(Certificate, u64)>,
    /// The agent does not know the token. It may have restarted, so the next request asks for the same lock again.
    is_resuming: bool,
    /// Others hold the lock, so the next request waits for it. Any other request has to be answered at once, which
    /// shows that the agent works.
    pub(super) is_waiting: bool,
}

impl Lock {
    pub(super) fn new(terms: Terms, deadline: Instant) -> Self {
        Self {
            terms,
            deadline,
            request_id: os::random_or_time(),
            token: 0,
            granted_at: Instant::ZERO,
            last: None,
            is_resuming: false,
            is_waiting: false,
        }
    }

    /// The next request asks for the lock anew.
    pub(super) fn forget(&mut self) {
        *self = Self::new(self.terms, self.deadline);
    }

    /// A lease can be resumed only without a gap. In a gap, another node may have held the lock.
    pub(super) fn may_resume(&self, now: Instant) -> bool {
        self.last.is_some_and(|(certificate, _)| !certificate.is_ending(now))
    }

    pub(super) fn ask(&self, asker: &mut Asker, now: Instant) -> Result<(), Broken> {
        let Self { terms, request_id, token, .. } = self;
        let (name, slots) = (Encoded(terms.name), Encoded(terms.slots));
        // Unless an answer says otherwise, a holder has little time for the next try.
        let interval = if *token > 0 { SHORT_INTERVAL } else { INTERVAL };
        if *token > 0 && !self.is_resuming {
            let start = format_args!("POST /v1/locks/{name}/renew?token={token}");
            return asker.send(start, Duration::ZERO, interval);
        }
        // One request waits for the whole time. A second one would begin at the end of the queue.
        let wait =
            if self.is_waiting { self.deadline.since(now).min(YEAR) } else { Duration::ZERO };
        let secs = wait.as_millis().div_ceil(1_000);
        let more = fmt::from_fn(|f| {
            if let Some(note) = terms.note {
                write!(f, "&note={}", Encoded(note))?;
            }
            if let Some(time) = terms.at_least {
                let left = if *token > 0 { (self.granted_at + time).since(now) } else { time };
                let ms = left.as_micros().div_ceil(1_000);
                write!(f, "&at_least={}.{:03}", ms / 1_000, ms % 1_000)?;
            }
            self.last.map_or(Ok(()), |(_, until)| write!(f, "&resume={token}&until={until}"))
        });
        asker.send(
            format_args!(
                "PUT /v1/locks/{name}?slots={slots}&wait={secs}&ttl={TTL_SECS}&request={request_id}{more}"
            ),
            Duration::from_secs(secs).max(LEADER_TIMEOUT),
            interval,
        )
    }

    /// Returns what the answer says about the lease; `None` if another request has to follow first.
    pub(super) fn handle_answer(
        &mut self,
        asker: &mut Asker,
        trouble: &mut Trouble,
        now: Instant,
    ) -> Result<Option<Answer>, Broken> {
        let (status, has_waited) = (asker.call.status, mem::take(&mut self.is_waiting));
        trouble.set(&"");
        if status == 200 {
            let HeldLock { token, left_ms, until, revoked, .. } = asker.call.json()?;
            if mem::take(&mut self.is_resuming) && !self.may_resume(now) {
                self.forget();
                return Ok(Some(Answer::Lost));
            }
            if self.token == 0 {
                (self.token, self.granted_at) = (token, now);
                // A certificate counts from when its request was sent, and this one may have waited for hours. Then the
                // first certificate comes from a renewal.
                if now > asker.sent_at.0 + SHORT_INTERVAL {
                    asker.next = now;
                    return Ok(None);
                }
            }
            if revoked {
                return Ok(Some(Answer::Revoked));
            }
            let left = Duration::from_millis(left_ms.min(TTL_SECS * 1_000));
            let certificate = Certificate::new(asker.sent_at, left, GRACE);
            self.last = Some((certificate, until));
            // The older the certificate is, the less time the agent has for a restart.
            let pause = (now + left - GRACE).since(now).scale(1, 4);
            asker.next = now + pause.max(SHORT_INTERVAL).min(INTERVAL);
            return Ok(Some(Answer::Held(token, certificate)));
        }
        let Error { error, code, .. } = asker.call.json()?;
        if code == "held" && self.token == 0 {
            self.is_waiting = true;
            if !has_waited {
                asker.next = now;
            }
            return Ok(Some(Answer::NotHeld));
        }
        trouble.set(&error);
        if status == 409 && self.may_resume(now) && !mem::replace(&mut self.is_resuming, true) {
            asker.next = now;
            return Ok(None);
        }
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
    pub(super) fn release(&self, asker: &mut Asker, has_started: bool) {
        let (name, token, unused) = (Encoded(self.terms.name), self.token, u64::from(!has_started));
        let until = os::now() + ANSWER_TIMEOUT;
        while token > 0 && os::now() < until {
            match asker.send(
                format_args!("DELETE /v1/locks/{name}?token={token}&unused={unused}"),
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
    use crate::sys::monotonic::now_and_slept;
    use crate::sys::socket::SocketPaths;

    /// The name of the lock looks like a token, but is none.
    const GRANTED: &str =
        r#"{"slots":1,"token":7,"left_ms":4900,"until":1,"revoked":false,"name":"\"token\":9,"}"#;

    fn error(code: &str) -> String {
        format!(r#"{{"error":"why","code":"{code}"}}"#)
    }

    /// The answer comes `secs` after the request.
    fn handle(lock: &mut Lock, status: u16, body: &str, secs: u64) -> (String, String) {
        let mut asker = Asker::new(SocketPaths::given("/nowhere").first, os::now());
        let mut trouble = Trouble::default();
        (asker.call, asker.sent_at) = (Call::answered(status, body), now_and_slept());
        let now = asker.sent_at.0 + Duration::from_secs(secs);
        (format!("{:?}", lock.handle_answer(&mut asker, &mut trouble, now).unwrap()), trouble.0)
    }

    fn lock(token: u64) -> Lock {
        Lock { token, request_id: 3, ..Lock::new(Terms::default(), Instant::FAR_FUTURE) }
    }

    #[test]
    fn answers_of_the_agent_decide_the_lease() {
        for (token, status, body, answer, why, token_after) in [
            (0, 200, GRANTED.into(), "None", "", 7),
            (7, 200, GRANTED.into(), "Some(Held(7,", "", 7),
            (7, 200, GRANTED.replace("false", "true"), "Some(Revoked)", "", 7),
            (0, 409, error("held"), "Some(NotHeld)", "", 0),
            (0, 503, error("busy"), "Some(NotHeld)", "why", 0),
            (7, 503, error("busy"), "None", "why", 7),
            (0, 409, error("conflict"), "Some(Refused)", "why", 0),
            (0, 409, error("lost"), "Some(Lost)", "why", 0),
            (7, 409, error("lost"), "Some(Lost)", "why", 0),
        ] {
            let mut lock = lock(token);
            let (got, trouble) = handle(&mut lock, status, &body, 1);
            assert!(got.starts_with(answer), "{token} {body}: {got}");
            assert_eq!((&*trouble, lock.token), (why, token_after), "{token} {body}");
            assert_eq!(
                lock.request_id != 3,
                answer == "Some(Lost)",
                "a lost lock is asked for with a new id"
            );
        }
    }

    #[test]
    fn resumed_lease_counts_only_if_it_comes_before_the_old_one_ends() {
        for (status, body, secs, answer) in [
            (200, GRANTED.into(), 2, "Some(Held(7,"),
            (200, GRANTED.into(), 5, "Some(Lost)"),
            (409, error("lost"), 0, "Some(Lost)"),
            (503, error("no_leader"), 0, "None"),
        ] {
            let mut lock = lock(0);
            assert!(handle(&mut lock, 200, GRANTED, 0).0.starts_with("Some(Held(7,"));
            assert_eq!(handle(&mut lock, 409, &error("lost"), 0).0, "None");
            let (got, _) = handle(&mut lock, status, &body, secs);
            assert!(got.starts_with(answer), "{body} after {secs} s: {got}");
        }
    }
}
