//! Shows the cluster that a job waits or runs on this node, so that the leadership moves here if the leader has none.

use std::os::fd::AsFd;
use std::{io, mem};

use midge::council::{JOB_TAG, JOB_TAG_DELAY};
use midge::{Duration, Instant};

use super::client::{REQUEST_BYTES, start_request};
use super::pending_request::Requests;
use super::response::error_text;
use crate::http::PAGE_BYTES;
use crate::sys::logger::complain;
use crate::sys::socket::SocketPath;

/// How often the connection is checked, and opened again if the agent has closed it.
const INTERVAL: Duration = Duration::from_millis(500);

/// The agent never ends the answer while the tag is held. After this time, a new request replaces the old one.
const YEAR: Duration = Duration::from_secs(365 * 86_400);

/// Holds [`JOB_TAG`] by a request that stays open.
#[derive(Debug)]
pub(super) struct JobTag {
    requests: Requests,
    has_complained: bool,
}

impl JobTag {
    pub(super) fn new(path: SocketPath, now: Instant) -> Self {
        let mut requests = Requests::new(path);
        requests.next = now + JOB_TAG_DELAY;
        Self { requests, has_complained: false }
    }

    /// Sends the request if it is due, or if the last one has ended. Returns when to call this again.
    pub(super) fn keep(&mut self, now: Instant) -> Instant {
        if now < self.requests.next {
            return self.requests.next;
        }
        // A busy agent may have the tag from other jobs.
        if let Some(received) = self.requests.receive(now, &mut [0; PAGE_BYTES])
            && (400..500).contains(&received.status)
            && !mem::replace(&mut self.has_complained, true)
        {
            let why = error_text(received.body).unwrap_or_default();
            complain(format_args!("the leadership does not move to the job of this node: {why}"));
        }
        // With a low limit for open files, the last descriptor has to stay free for the requests about the lease.
        if self.requests.is_due(now)
            && let Ok(_spare) = io::stderr().as_fd().try_clone_to_owned()
        {
            let mut space = [0; REQUEST_BYTES];
            let mut request = start_request(&mut space, "POST /v1/tags?hold=1&set=");
            request.push(JOB_TAG.as_bytes());
            self.requests.send(now, &request, YEAR);
        }
        self.requests.next = now + INTERVAL;
        self.requests.next
    }

    /// Closes the connection in this process.
    pub(super) fn close(&mut self) {
        self.requests.abandon();
    }
}
