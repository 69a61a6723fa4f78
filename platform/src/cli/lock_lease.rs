//! Takes a lock from the agent for `midge lock`, renews it, and releases it.

use std::os::fd::BorrowedFd;

use midge::{Duration, Instant};

use super::client::{REQUEST_BYTES, contains, push_argument, start_request};
use super::leadership::{read_trouble, set_trouble};
use super::pending_request::{ANSWER_TIMEOUT, Received, Requests};
use super::response::{error_text, number_after};
use crate::http::{PAGE_BYTES, TextBuffer};
use crate::programs::job::{Answer, Certificate, Lease, Silence};
use crate::services::locks::LEADER_TIMEOUT;
use crate::sys::os;
use crate::sys::socket::SocketPath;

/// If `midge lock` does not renew the lock for this long, the agent releases it. The lease that the agent gets from the
/// leader is equally long.
const TTL: Duration = Duration::from_secs(5);

/// The command that `midge lock` runs gets SIGTERM this long before the lease of the lock ends.
///
/// The command survives most failures of the leader. When the leader fails, at least 2.8 s are left until SIGTERM.
/// Another node usually leads within 2.6 s, if the lease of leaders is 2 s or less.
const GRACE: Duration = Duration::from_millis(500);

/// The pause between two requests while the agent cannot grant the lock.
const INTERVAL: Duration = Duration::from_millis(200);

/// While a request waits for the lock, `midge lock` asks the agent at this interval whether a node leads.
const LEADER_INTERVAL: Duration = Duration::from_secs(2);

/// The longest time for which one request waits for the lock: a year. The agent allows 366 days. With a shorter time,
/// another request would have to follow, and begin at the end of the queue.
const WAIT_SECS: u64 = 365 * 86_400;

/// The answer contains this if others hold the lock.
const HELD: &[u8] = b"\"code\":\"held\"";

/// The answer contains this if this node got the lock, but has lost it.
const LOST: &[u8] = b"\"code\":\"lost\"";

/// A lock, or one slot of a semaphore.
#[derive(Debug)]
pub(super) struct Lock {
    requests: Requests,
    /// These requests ask whether a node leads, while one of `requests` waits for the lock.
    leader: Requests,
    name: &'static str,
    slots: u64,
    /// When the user stops waiting for the lock.
    wait_until: Instant,
    /// By this id, the agent recognises a repeated request for the lock. 0 = the next request gets a new id.
    request_id: u64,
    /// The fencing token; 0 until the lock is granted.
    token: u64,
    /// Whether the next request waits until the lock is free. This is `true` after the agent has answered that others
    /// hold the lock. Otherwise, the agent has to answer at once, which shows that it works.
    is_waiting: bool,
    /// Why the agent cannot grant the lock; empty if others hold it.
    trouble: heapless::String<512>,
}

impl Lock {
    pub(super) fn new(
        path: SocketPath,
        name: &'static str,
        slots: u64,
        timeout: Option<Duration>,
    ) -> Self {
        Self {
            requests: Requests::new(path),
            leader: Requests::new(path),
            name,
            slots,
            wait_until: timeout.map_or(Instant::FAR_FUTURE, |timeout| os::now() + timeout),
            request_id: 0,
            token: 0,
            is_waiting: false,
            trouble: heapless::String::new(),
        }
    }

    fn begin<'s>(&self, space: &'s mut [u8; REQUEST_BYTES], method: &str) -> TextBuffer<'s> {
        let mut request = start_request(space, method);
        push_argument(&mut request, " /v1/locks/", self.name);
        request
    }

    fn send_request(&mut self, now: Instant) -> Option<Answer> {
        self.requests.next = now + INTERVAL;
        let mut space = [0; REQUEST_BYTES];
        let mut timeout = ANSWER_TIMEOUT;
        let request = if self.token > 0 {
            let mut request = self.begin(&mut space, "POST");
            request.push(b"/renew?token=");
            request.number(self.token);
            request
        } else {
            if self.request_id == 0 {
                let mut number = [0; 8];
                // If the kernel has no random numbers, the time alone is almost as good.
                let _ = os::fill_random(&mut number);
                self.request_id = u64::from_ne_bytes(number) ^ now.as_micros();
            }
            let left_secs = self.wait_until.since(now).as_millis().div_ceil(1_000).min(WAIT_SECS);
            let wait_secs = if self.is_waiting { left_secs } else { 0 };
            timeout = timeout + Duration::from_secs(wait_secs).max(LEADER_TIMEOUT);
            let mut request = self.begin(&mut space, "PUT");
            for (key, value) in [
                ("?slots=", self.slots),
                ("&wait=", wait_secs),
                ("&ttl=", TTL.as_millis() / 1_000),
                ("&request=", self.request_id),
            ] {
                request.push(key.as_bytes());
                request.number(value);
            }
            request
        };
        let answer = self.requests.send(now, &request, timeout);
        if matches!(answer, Some(Answer::NoAgent)) {
            self.is_waiting = false;
        }
        answer
    }

    fn handle_answer(&mut self, received: Received<'_>, now: Instant) -> Option<Answer> {
        let Received { status, body, sent_at } = received;
        if status == 200 {
            let token = number_after(body, b"\"token\":")?;
            if self.token == 0 {
                // The time of a certificate counts from when the request was sent. This request may have waited for the
                // lock for hours, so its certificate would be over already. The first certificate comes from a renewal,
                // which does not wait.
                self.token = token;
                self.is_waiting = false;
                self.requests.next = now;
                return None;
            }
            let left = Duration::from_millis(number_after(body, b"\"left_ms\":")?).min(TTL);
            // The less time is left until SIGTERM, the sooner the next renewal follows.
            let spare = Duration::from_micros(left.as_micros().saturating_sub(GRACE.as_micros()));
            self.requests.next = now + spare.scale(1, 4).max(INTERVAL.scale(1, 4));
            return Some(Answer::Held(token, Certificate::new(sent_at, left, GRACE)));
        }
        // The agent may get the lock and lose it again before it answers the first request. Then `token` is still 0.
        let is_lost = status == 409 && (self.token > 0 || contains(body, LOST));
        self.is_waiting = self.token == 0 && status == 409 && contains(body, HELD);
        // The agent has just answered. So it does not matter if an earlier request about the leader got no answer.
        self.leader.silence = None;
        let text = if self.is_waiting { None } else { error_text(body) };
        set_trouble(&mut self.trouble, text);
        if is_lost {
            // The next request asks for the lock again. It is sent only if the command has not started yet.
            (self.token, self.request_id) = (0, 0);
            return Some(Answer::Lost);
        }
        if self.token > 0 {
            // The agent is busy, but the lock is still held.
            return None;
        }
        let may_succeed_later = self.is_waiting || status >= 500;
        Some(if may_succeed_later { Answer::NotHeld } else { Answer::Refused })
    }
}

impl Lock {
    /// Asks the agent whether a node leads. The request that waits for the lock does not show this, because it gets no
    /// answer when the leader fails.
    fn watch_leader(&mut self, now: Instant, space: &mut [u8; PAGE_BYTES]) {
        if let Some(received) = self.leader.receive(now, space)
            && received.status == 200
        {
            read_trouble(received.body, &mut self.trouble);
        }
        if self.leader.is_due(now) {
            self.leader.next = now + LEADER_INTERVAL;
            let mut space = [0; REQUEST_BYTES];
            // An error needs no handling here. If the agent has ended, the request that waits for the lock fails, too.
            let _ =
                self.leader.send(now, &start_request(&mut space, "GET /v1/leader"), ANSWER_TIMEOUT);
        }
    }
}

impl Lease for Lock {
    fn poll(&mut self, now: Instant) -> Option<Answer> {
        let mut space = [0; PAGE_BYTES];
        if self.is_waiting {
            self.watch_leader(now, &mut space);
        }
        if let Some(received) = self.requests.receive(now, &mut space)
            && let Some(answer) = self.handle_answer(received, now)
        {
            return Some(answer);
        }
        if self.requests.is_due(now) { self.send_request(now) } else { None }
    }

    fn poll_timeout(&self) -> Instant {
        let next = self.requests.poll_timeout();
        if self.is_waiting { next.min(self.leader.poll_timeout()) } else { next }
    }

    fn source(&self) -> Option<BorrowedFd<'_>> {
        self.requests.source()
    }

    fn trouble(&self) -> &str {
        &self.trouble
    }

    /// While a request waits for the lock, only the requests about the leader show whether the agent answers.
    fn silence(&self) -> Option<Silence> {
        if self.is_waiting { self.leader.silence } else { self.requests.silence }
    }

    fn forget(&mut self) {
        self.requests.abandon();
        (self.token, self.request_id) = (0, 0);
    }

    fn release(&mut self) {
        // The answer that grants the lock may have just arrived. Then the lock has to be released. If the request still
        // waits, the agent drops it when the connection closes.
        let (now, mut space) = (os::now(), [0; PAGE_BYTES]);
        if let Some(received) = self.requests.receive(now, &mut space) {
            let _ = self.handle_answer(received, now);
        }
        if self.token > 0 {
            let mut space = [0; REQUEST_BYTES];
            let mut request = self.begin(&mut space, "DELETE");
            request.push(b"?token=");
            request.number(self.token);
            self.requests.send_and_wait(&request);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::os::unix::net::UnixListener;

    use super::*;
    use crate::sys::socket::SocketPaths;

    fn handle_answer(lock: &mut Lock, status: u64, body: &str) -> Option<Answer> {
        let (mut body, now) = (body.as_bytes().to_vec(), os::now());
        lock.handle_answer(Received { status, body: &mut body, sent_at: (now, 0) }, now)
    }

    /// The name of the lock looks like a token, but is none.
    const GRANTED: &str = r#"{"name":"\"token\":9,","slots":1,"token":7,"left_ms":4900}"#;
    const LOSS: &str = r#"{"error":"this node has lost the lock","code":"lost"}"#;
    const HELD_BY_OTHERS: &str = r#"{"error":"the lock is not free","code":"held"}"#;
    const BUSY: &str = r#"{"error":"all connections are in use; try again","code":"busy"}"#;

    fn new_lock() -> Lock {
        Lock::new(SocketPaths::given("/nowhere").first, "a", 1, None)
    }

    #[test]
    fn lock_counts_as_held_only_after_a_renewal() {
        let mut lock = new_lock();
        assert!(handle_answer(&mut lock, 200, GRANTED).is_none());
        assert!(matches!(handle_answer(&mut lock, 200, GRANTED), Some(Answer::Held(7, _))));
    }

    /// The first line of the next request for the lock.
    fn next_request(agent: &UnixListener) -> String {
        loop {
            let mut line = String::new();
            BufReader::new(agent.accept().unwrap().0).read_line(&mut line).unwrap();
            if line.starts_with("PUT ") {
                return line;
            }
        }
    }

    #[test]
    fn one_request_waits_for_as_long_as_the_user_does() {
        let file = std::env::temp_dir().join(format!("midge-lock-lease-{}", std::process::id()));
        let file: &str = file.to_str().unwrap().to_owned().leak();
        let agent = UnixListener::bind(file).unwrap();
        let path = SocketPaths::given(file).first;
        for (timeout, wait) in
            [(None, "&wait=31536000&"), (Some(Duration::from_secs(7_200)), "&wait=7200&")]
        {
            let mut lock = Lock { is_waiting: true, ..Lock::new(path, "a", 1, timeout) };
            assert!(lock.poll(os::now()).is_none());
            let request = next_request(&agent);
            assert!(request.contains(wait), "{request}");
        }
        std::fs::remove_file(file).unwrap();
    }

    /// The quick answer shows that an agent runs again.
    #[test]
    fn first_request_to_a_restarted_agent_does_not_wait_for_the_lock() {
        let file = std::env::temp_dir().join(format!("midge-lock-next-{}", std::process::id()));
        let file: &str = file.to_str().unwrap().to_owned().leak();
        let path = SocketPaths::given(file).first;
        let mut lock = Lock { is_waiting: true, ..Lock::new(path, "a", 1, None) };
        assert!(matches!(lock.poll(os::now()), Some(Answer::NoAgent)));
        let agent = UnixListener::bind(file).unwrap();
        assert!(lock.poll(os::now() + INTERVAL).is_none());
        let request = next_request(&agent);
        assert!(request.contains("&wait=0&"), "{request}");
        std::fs::remove_file(file).unwrap();
    }

    #[test]
    fn agent_that_answers_again_does_not_count_as_silent() {
        let mut lock = Lock { is_waiting: true, ..new_lock() };
        assert!(matches!(lock.poll(os::now()), Some(Answer::NoAgent)));
        assert_eq!(lock.silence(), Some(Silence::NoAgent));
        assert!(matches!(handle_answer(&mut lock, 409, HELD_BY_OTHERS), Some(Answer::NotHeld)));
        assert_eq!(lock.silence(), None);
    }

    #[test]
    fn lock_is_kept_while_the_agent_is_busy() {
        let mut lock = Lock { token: 7, ..new_lock() };
        assert!(handle_answer(&mut lock, 503, BUSY).is_none());
        assert_eq!(lock.token, 7);
    }

    #[test]
    fn lock_that_is_lost_before_the_command_begins_is_asked_for_again() {
        let mut lock = Lock { token: 7, request_id: 3, ..new_lock() };
        assert!(matches!(handle_answer(&mut lock, 409, LOSS), Some(Answer::Lost)));
        assert_eq!((lock.token, lock.request_id), (0, 0), "the next request gets a new id");
    }

    #[test]
    fn lock_that_is_lost_before_the_agent_answers_is_asked_for_again() {
        let mut lock = Lock { request_id: 3, ..new_lock() };
        assert!(matches!(handle_answer(&mut lock, 409, LOSS), Some(Answer::Lost)));
        assert_eq!((lock.token, lock.request_id), (0, 0), "the next request gets a new id");
    }

    /// Without the release, the next holder waits until the lease is over.
    #[test]
    fn release_is_repeated_while_the_agent_is_busy() {
        let file = std::env::temp_dir().join(format!("midge-lock-release-{}", std::process::id()));
        let file: &str = file.to_str().unwrap().to_owned().leak();
        let agent = UnixListener::bind(file).unwrap();
        let answers = ["503 Service Unavailable", "200 OK"];
        let server = std::thread::spawn(move || {
            answers.map(|status| {
                let (mut stream, _) = agent.accept().unwrap();
                let mut line = String::new();
                BufReader::new(&stream).read_line(&mut line).unwrap();
                write!(stream, "HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n").unwrap();
                line
            })
        });
        let path = SocketPaths::given(file).first;
        Lock { token: 7, ..Lock::new(path, "a", 1, None) }.release();
        // If the release was not repeated, the server still waits for a second connection. It gets this one, so that
        // the test fails instead of waiting for ever.
        let _ = std::os::unix::net::UnixStream::connect(file);
        for line in server.join().unwrap() {
            assert_eq!(line, "DELETE /v1/locks/a?token=7 HTTP/1.1\r\n");
        }
        std::fs::remove_file(file).unwrap();
    }

    #[test]
    fn trouble_is_empty_only_if_others_hold_the_lock() {
        let mut lock = new_lock();
        assert!(matches!(handle_answer(&mut lock, 409, HELD_BY_OTHERS), Some(Answer::NotHeld)));
        assert_eq!(lock.trouble(), "");
        assert!(matches!(handle_answer(&mut lock, 503, BUSY), Some(Answer::NotHeld)));
        assert_eq!(lock.trouble(), "all connections are in use; try again");
        let other = r#"{"error":"other slots","code":"conflict"}"#;
        assert!(matches!(handle_answer(&mut lock, 409, other), Some(Answer::Refused)));
    }
}
