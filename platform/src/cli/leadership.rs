//! Lets `midge lead` ask the agent again and again whether this node leads.
//!
//! `midge lead` starts its command only after the agent has said yes to `GET /v1/leader?for=N`. This answer means that
//! no other node leads within the next N milliseconds.

use std::mem;
use std::os::fd::BorrowedFd;

use midge::council::REQUEST_TIMEOUT as QUORUM_TIMEOUT;
use midge::{Duration, Instant};

use super::client::{REQUEST_BYTES, contains, start_request};
use super::job_tag::JobTag;
use super::pending_request::{ANSWER_TIMEOUT, Requests};
use super::response::{error_text, find_after, number_after, text_at};
use crate::http::PAGE_BYTES;
use crate::programs::job::{Answer, Certificate, Lease, Moment, Silence};
use crate::sys::os;
use crate::sys::socket::SocketPath;

/// How often the agent is asked while this node does not lead.
const INTERVAL: Duration = Duration::from_millis(200);

/// While the command runs, the agent is asked at least this often, however long the lease is. Only its answer shows that
/// the machine was paused.
const RUNNING_INTERVAL: Duration = Duration::from_millis(100);

/// How often the agent is asked while the command ends, and for the length of a lease.
const SHORT_INTERVAL: Duration = Duration::from_millis(50);

/// A certificate confirms that this node leads for some time. After this many certificates, the agent is asked again
/// for the length of a lease, because an operator may have changed it.
const CERTIFICATES_PER_CONFIG: u32 = 16;

const TOO_LITTLE_LEFT: &str = "the voters answer so late that too little of each lease is left; \
                               raise lease_ms with midge config set";

const NOT_CONFIRMED: &str =
    "most voters have not confirmed its leadership in time; check the network between them";

/// The question in the pending request. If no request is pending, the question in the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Topic {
    /// Whether this node leads now, and whether it ever can.
    Leader,
    /// Whether a quorum confirms that. The machine may have been paused, while its clocks stood still.
    Confirmation,
    /// For how long the agent has known its council. The next question is `LeaseLength`.
    CouncilAge,
    /// How long a lease is. The next question is `LeadsFor` with a part of this time.
    LeaseLength,
    /// Whether this node leads for this many more milliseconds.
    LeadsFor(u32),
    /// Whether this node still leads, although too little of its lease was left. The next question is `LeadsFor`.
    StillLeader,
    /// How many disruptions the agent has noticed. This is the only question while the command ends.
    Disruptions,
}

/// The leadership of this node. `midge lead` uses it as the [`Lease`] for its command.
#[derive(Debug)]
pub(super) struct Leadership {
    requests: Requests,
    topic: Topic,
    /// These requests look for a successor while the command ends. They wait for other nodes, so they must not hold up
    /// the others, which show a disruption.
    successor: Requests,
    job_tag: JobTag,
    /// The number of disruptions in the last answer.
    disruptions: u64,
    /// That number has risen since the last certificate.
    is_disrupted: bool,
    /// A quorum has confirmed the leadership for the next start of the command.
    is_confirmed: bool,
    lease_ms: u32,
    /// The shortest time that a request asks for: a quarter of a lease. A longer lease counts only when the agent has
    /// granted that much of it, because the voters may need seconds to store the change.
    shortest_span_ms: u32,
    /// The agent has learned of its council at this instant, or earlier.
    council_known_since: Instant,
    /// The number of certificates since `lease_ms` was read.
    certificates: u32,
    /// Why no node leads, or an error of the agent; empty if a node leads.
    trouble: heapless::String<512>,
}

impl Leadership {
    pub(super) fn new(path: SocketPath) -> Self {
        Self {
            requests: Requests::new(path),
            topic: Topic::Leader,
            successor: Requests::new(path),
            job_tag: JobTag::new(path, os::now()),
            disruptions: 0,
            is_disrupted: false,
            is_confirmed: false,
            lease_ms: 0,
            shortest_span_ms: u32::MAX,
            council_known_since: Instant::ZERO,
            certificates: 0,
            trouble: heapless::String::new(),
        }
    }

    fn send_request(&mut self, now: Instant) -> Option<Answer> {
        self.requests.next = now + self.interval();
        let mut space = [0; REQUEST_BYTES];
        let mut request = start_request(&mut space, "GET /v1/");
        match self.topic {
            Topic::CouncilAge => request.push(b"status"),
            Topic::LeaseLength => request.push(b"config"),
            Topic::Leader => request.push(b"leader?job=1"),
            Topic::StillLeader | Topic::Disruptions => request.push(b"leader"),
            Topic::Confirmation => request.push(b"leader?confirm=1"),
            Topic::LeadsFor(ms) => {
                request.push(b"leader?for=");
                request.number(ms.into());
            }
        }
        let wait = if self.topic == Topic::Confirmation { QUORUM_TIMEOUT } else { Duration::ZERO };
        self.requests.send(now, &request, wait + ANSWER_TIMEOUT)
    }

    /// The longest time that a request asks for, in milliseconds. The leader extends its lease as soon as a quarter has
    /// passed, or earlier. So about 3/4 of the lease is always left, minus the round trip to the voters. 5/8 leaves 1/8
    /// for this round trip.
    const fn longest_span_ms(&self) -> u32 {
        self.lease_ms * 5 / 8
    }

    fn interval(&self) -> Duration {
        match self.topic {
            Topic::LeadsFor(ms) => {
                Duration::from_millis(ms.into()).scale(1, 8).min(RUNNING_INTERVAL)
            }
            Topic::Disruptions | Topic::LeaseLength => SHORT_INTERVAL,
            _ => INTERVAL,
        }
    }

    /// Handles an error of the agent, such as `busy`. A refused question must not keep the next ones from being asked:
    /// without any [`Answer`], `midge lead` would end the command, or give up after 10 s.
    fn handle_refusal(&mut self, body: &mut [u8]) {
        set_trouble(&mut self.trouble, error_text(body));
        self.topic = match self.topic {
            Topic::LeaseLength if self.lease_ms > 0 => Topic::LeadsFor(self.longest_span_ms()),
            Topic::Confirmation | Topic::CouncilAge | Topic::LeaseLength => Topic::Leader,
            topic => topic,
        };
    }

    /// Returns what this answer says about the lease; `None` if another request has to follow first.
    fn handle_answer(&mut self, body: &mut [u8], sent_at: Moment, now: Instant) -> Option<Answer> {
        if let Some(count) = number_after(body, b"\"disruptions\":") {
            // A restarted agent counts from 0 again.
            self.is_disrupted |= count > mem::replace(&mut self.disruptions, count);
        }
        if self.topic == Topic::Disruptions {
            return None;
        }
        if self.topic == Topic::CouncilAge {
            if let Some(known_ms) = number_after(body, b"\"known_ms\":") {
                self.council_known_since = now - Duration::from_millis(known_ms);
            }
            (self.topic, self.shortest_span_ms) = (Topic::LeaseLength, u32::MAX);
            self.requests.next = now;
            return None;
        }
        if self.topic == Topic::LeaseLength {
            self.lease_ms = number_after(body, b"\"lease_ms\":")? as u32;
            self.shortest_span_ms = self.shortest_span_ms.min(self.lease_ms / 4);
            (self.topic, self.certificates) = (Topic::LeadsFor(self.longest_span_ms()), 0);
            self.requests.next = now;
            return None;
        }
        let leads = says_yes(body);
        // The agent may refuse the confirmation again and again. A plain "yes" in between must not hide that.
        if leads && !matches!(self.topic, Topic::Leader | Topic::StillLeader) {
            self.trouble.clear();
        }
        match self.topic {
            Topic::LeadsFor(ms) if leads && self.is_confirmed => {
                // The agent has already allowed for the drift of the clock, so the whole span counts.
                let span = Duration::from_millis(ms.into());
                let token = number_after(body, b"\"token\":")?;
                if ms >= self.lease_ms / 4 {
                    self.shortest_span_ms = self.lease_ms / 4;
                }
                self.is_disrupted = false;
                self.certificates += 1;
                if self.certificates >= CERTIFICATES_PER_CONFIG {
                    self.topic = Topic::LeaseLength;
                }
                // If no newer certificate comes, the command gets SIGTERM after half of the span, and has to end in the
                // other half.
                let certificate = Certificate::new(sent_at, span, span.scale(1, 2));
                return Some(Answer::Held(token, certificate));
            }
            // An operator may have shortened the lease.
            Topic::StillLeader if leads && self.is_confirmed => {
                (self.topic, self.requests.next) = (Topic::LeaseLength, now);
                return None;
            }
            _ if leads => {
                self.is_confirmed |= self.topic == Topic::Confirmation;
                self.topic =
                    if self.is_confirmed { Topic::CouncilAge } else { Topic::Confirmation };
                self.requests.next = now;
                return None;
            }
            // This node leads, but its lease may end within `ms`, for example because a heartbeat was lost. So the next
            // request asks for less time.
            Topic::LeadsFor(ms) if contains(body, b"\"self\":true,") => {
                let less = ms / 4 * 3;
                if less >= self.shortest_span_ms {
                    self.topic = Topic::LeadsFor(less);
                    self.requests.next = now;
                } else {
                    self.topic = Topic::StillLeader;
                    set_trouble(&mut self.trouble, Some(TOO_LITTLE_LEFT));
                }
                return None;
            }
            Topic::Confirmation if leads_by_own_clock(body) => {
                self.topic = Topic::Leader;
                set_trouble(&mut self.trouble, Some(NOT_CONFIRMED));
                return Some(Answer::NotHeld);
            }
            _ => (self.topic, self.is_confirmed) = (Topic::Leader, false),
        }
        read_trouble(body, &mut self.trouble);
        Some(Answer::NotHeld)
    }
}

/// Whether an answer to `GET /v1/leader` says that this node certainly leads. It is not enough that `trouble` is
/// `null`: with `confirm=1`, `valid` can still be `unknown`.
pub(super) fn says_yes(body: &[u8]) -> bool {
    is_valid(body) && leads_by_own_clock(body)
}

/// Whether an answer to `GET /v1/leader` says that another node certainly leads.
fn names_successor(body: &[u8]) -> bool {
    is_valid(body) && contains(body, b"\"self\":false,")
}

fn leads_by_own_clock(body: &[u8]) -> bool {
    // A tag with the name `self` does not match, because the value of a tag is in quotes: `"self":"true"`.
    contains(body, b"\"self\":true,\"trouble\":null}")
}

fn is_valid(body: &[u8]) -> bool {
    let valid = find_after(body, b"\"valid\":").and_then(|at| body.get(at..));
    valid.is_some_and(|valid| valid.starts_with(b"\"yes\""))
}

/// Reads from an answer to `GET /v1/leader` why no node leads. If a node leads, `trouble` is empty.
pub(super) fn read_trouble(body: &mut [u8], trouble: &mut heapless::String<512>) {
    let at = find_after(body, b"\"trouble\":").filter(|at| body.get(*at) == Some(&b'"'));
    set_trouble(trouble, at.and_then(|at| text_at(body, at + 1)));
}

/// Replaces `trouble` with `text`, or with an empty text. If the text is too long, its end is cut off.
pub(super) fn set_trouble(trouble: &mut heapless::String<512>, text: Option<&str>) {
    trouble.clear();
    text.unwrap_or_default().chars().for_each(|character| {
        let _ = trouble.push(character);
    });
}

impl Lease for Leadership {
    fn poll(&mut self, now: Instant) -> Option<Answer> {
        let mut space = [0; PAGE_BYTES];
        if let Some(received) = self.requests.receive(now, &mut space) {
            if received.status != 200 {
                let never_leads = received.status == 409 && self.topic == Topic::Leader;
                self.handle_refusal(received.body);
                if never_leads {
                    return Some(Answer::Refused);
                }
            } else if let Some(answer) = self.handle_answer(received.body, received.sent_at, now) {
                return Some(answer);
            }
        }
        if self.requests.is_due(now) { self.send_request(now) } else { None }
    }

    fn poll_timeout(&self) -> Instant {
        self.requests.poll_timeout()
    }

    fn source(&self) -> Option<BorrowedFd<'_>> {
        self.requests.source()
    }

    fn trouble(&self) -> &str {
        &self.trouble
    }

    fn silence(&self) -> Option<Silence> {
        self.requests.silence
    }

    fn show_job(&mut self, now: Instant) -> Instant {
        self.job_tag.keep(now)
    }

    fn enter_guard(&mut self) {
        self.job_tag.close();
    }

    /// The council may be new, and replace one that was lost just before its founding. No voter knows the client
    /// leases of that council, so its last command may still be ending.
    fn earliest_start(&self) -> Instant {
        self.council_known_since + Duration::from_millis(self.longest_span_ms().into())
    }

    fn find_successor(&mut self, now: Instant) -> (bool, Instant) {
        if mem::replace(&mut self.topic, Topic::Disruptions) != Topic::Disruptions {
            self.requests.abandon();
        }
        self.poll(now);
        let mut space = [0; PAGE_BYTES];
        let received = self.successor.receive(now, &mut space);
        let is_found = received.is_some_and(|it| it.status == 200 && names_successor(it.body));
        if self.successor.is_due(now) {
            self.successor.next = now + INTERVAL;
            let mut space = [0; REQUEST_BYTES];
            let request = start_request(&mut space, "GET /v1/leader?confirm=1");
            // The other requests show whether the agent has ended.
            self.successor.send(now, &request, QUORUM_TIMEOUT + ANSWER_TIMEOUT);
        }
        // The answer to that request does not wake the guard.
        (is_found, self.requests.poll_timeout().min(now + SHORT_INTERVAL))
    }

    fn is_disrupted(&self) -> bool {
        self.is_disrupted
    }

    /// The end of the command does not end the leadership of the node.
    fn release(&mut self) {}

    fn forget(&mut self) {
        self.is_confirmed = false;
    }

    fn confirm_again(&mut self) -> bool {
        self.forget();
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::socket::SocketPaths;

    const TAGS: &str = r#""tags":{"token":"9","self":"true","trouble":"none","disruptions":"9"},"term":7,"token":7,"#;

    fn handle_answer(leadership: &mut Leadership, rest: &str) -> Option<Answer> {
        let mut body = format!("{{{TAGS}{rest}}}").into_bytes();
        let asked_at = Instant::from_micros(5_000_000);
        leadership.handle_answer(&mut body, (asked_at, 0), asked_at)
    }

    fn new_leadership() -> Leadership {
        Leadership::new(SocketPaths::given("/nowhere").first)
    }

    fn leading_with_lease(ms: u32) -> Leadership {
        let mut leadership =
            Leadership { topic: Topic::LeaseLength, is_confirmed: true, ..new_leadership() };
        handle_answer(&mut leadership, &format!("\"lease_ms\":{ms}"));
        leadership
    }

    const YES: &str = r#""valid":"yes","valid_until":1,"self":true,"trouble":null"#;
    const UNSURE: &str = r#""valid":"unknown","valid_until":null,"self":true,"trouble":null"#;
    const SHORT: &str = r#""valid":"no","valid_until":null,"self":true,"trouble":"not so long""#;
    const OTHER: &str = r#""valid":"unknown","valid_until":null,"self":false,"trouble":null"#;
    const NOBODY: &str = r#""valid":"no","valid_until":null,"self":false,"trouble":"no \"b\"""#;

    #[test]
    fn request_asks_for_five_eighths_of_the_lease() {
        let mut leadership = new_leadership();
        assert!(handle_answer(&mut leadership, YES).is_none());
        assert_eq!(leadership.topic, Topic::Confirmation);
        assert!(handle_answer(&mut leadership, YES).is_none());
        assert!(handle_answer(&mut leadership, r#""known_ms":1000"#).is_none());
        assert_eq!(leadership.topic, Topic::LeaseLength);
        assert!(handle_answer(&mut leadership, r#""lease_ms":2000,"promise_ms":3000"#).is_none());
        assert_eq!(leadership.topic, Topic::LeadsFor(1_250));
        assert_eq!(leadership.earliest_start(), Instant::from_micros(5_250_000));
        let answer = handle_answer(&mut leadership, YES);
        assert!(matches!(answer, Some(Answer::Held(7, _))), "{answer:?}");
    }

    #[test]
    fn agent_that_cannot_tell_the_lease_length_is_asked_who_leads() {
        let mut leadership = new_leadership();
        assert!(handle_answer(&mut leadership, YES).is_none());
        assert_eq!(leadership.topic, Topic::Confirmation);
        assert!(handle_answer(&mut leadership, YES).is_none());
        assert!(handle_answer(&mut leadership, r#""known_ms":1000"#).is_none());
        assert_eq!(leadership.topic, Topic::LeaseLength);
        leadership.handle_refusal(&mut br#"{"error":"no leader","code":"no_leader"}"#.to_vec());
        assert_eq!((leadership.topic, leadership.trouble()), (Topic::Leader, "no leader"));
        let answer = handle_answer(&mut leadership, NOBODY);
        assert!(matches!(answer, Some(Answer::NotHeld)), "{answer:?}");
    }

    #[test]
    fn known_lease_length_is_used_while_the_agent_refuses_to_tell_it_again() {
        let mut leadership = Leadership { topic: Topic::LeaseLength, ..leading_with_lease(2_000) };
        leadership.handle_refusal(&mut br#"{"error":"busy","code":"busy"}"#.to_vec());
        assert_eq!(leadership.topic, Topic::LeadsFor(1_250));
    }

    #[test]
    fn refused_confirmation_remains_the_trouble_until_one_succeeds() {
        let mut leadership = Leadership { topic: Topic::Confirmation, ..new_leadership() };
        leadership.handle_refusal(&mut br#"{"error":"busy","code":"busy"}"#.to_vec());
        for trouble in ["busy", ""] {
            assert!(handle_answer(&mut leadership, YES).is_none());
            assert_eq!(leadership.trouble(), trouble);
        }
    }

    #[test]
    fn next_request_asks_for_less_time_if_the_lease_may_end_earlier() {
        let mut leadership = leading_with_lease(2_000);
        for less in
            [Topic::LeadsFor(936), Topic::LeadsFor(702), Topic::LeadsFor(525), Topic::StillLeader]
        {
            assert!(
                handle_answer(&mut leadership, SHORT).is_none(),
                "the latest certificate is still valid"
            );
            assert_eq!(leadership.topic, less);
        }
        assert_eq!(leadership.trouble(), TOO_LITTLE_LEFT);
        assert!(matches!(handle_answer(&mut leadership, SHORT), Some(Answer::NotHeld)));
    }

    #[test]
    fn longer_lease_limits_the_requests_only_when_the_agent_has_granted_a_part_of_it() {
        for (is_granted, lease_ms) in [(false, 1_000), (true, 30_000)] {
            let mut leadership = leading_with_lease(1_000);
            leadership.topic = Topic::LeaseLength;
            handle_answer(&mut leadership, r#""lease_ms":30000"#);
            if is_granted {
                handle_answer(&mut leadership, YES);
            }
            let mut shortest_ms = 0;
            while let Topic::LeadsFor(ms) = leadership.topic {
                shortest_ms = ms;
                handle_answer(&mut leadership, SHORT);
            }
            assert!((lease_ms / 4..lease_ms / 3).contains(&shortest_ms), "{shortest_ms} ms");
        }
    }

    #[test]
    fn only_another_node_that_certainly_leads_is_a_successor() {
        let certain = OTHER.replace("unknown", "yes");
        for (answer, is_successor) in
            [(certain.as_str(), true), (OTHER, false), (NOBODY, false), (YES, false)]
        {
            let body = format!("{{{TAGS}{answer}}}");
            assert_eq!(names_successor(body.as_bytes()), is_successor, "{answer}");
        }
    }

    /// A lower number comes from a restarted agent.
    #[test]
    fn only_a_disruption_after_the_last_certificate_counts() {
        let mut leadership = new_leadership();
        for (count, answer, is_disrupted) in [
            (3, YES, false),
            (3, NOBODY, false),
            (0, NOBODY, false),
            (1, NOBODY, true),
            (1, OTHER, true),
            (2, YES, false),
        ] {
            (leadership.topic, leadership.is_confirmed) = (Topic::LeadsFor(1_250), true);
            handle_answer(&mut leadership, &format!("\"disruptions\":{count},{answer}"));
            assert_eq!(leadership.is_disrupted(), is_disrupted, "{count}: {answer}");
        }
    }

    #[test]
    fn uncertain_leadership_counts_as_not_held() {
        let mut leadership = new_leadership();
        assert!(matches!(handle_answer(&mut leadership, UNSURE), Some(Answer::NotHeld)));
    }

    #[test]
    fn missing_confirmation_is_the_trouble() {
        let mut leadership = Leadership { topic: Topic::Confirmation, ..new_leadership() };
        assert!(matches!(handle_answer(&mut leadership, UNSURE), Some(Answer::NotHeld)));
        assert!(handle_answer(&mut leadership, YES).is_none());
        assert_eq!((leadership.topic, leadership.trouble()), (Topic::Confirmation, NOT_CONFIRMED));
    }

    #[test]
    fn trouble_is_empty_while_another_node_leads() {
        for topic in [Topic::Leader, Topic::LeadsFor(1_250)] {
            let mut leadership = Leadership { topic, ..new_leadership() };
            assert!(matches!(handle_answer(&mut leadership, NOBODY), Some(Answer::NotHeld)));
            assert_eq!(leadership.trouble(), "no \"b\"");
            assert!(matches!(handle_answer(&mut leadership, OTHER), Some(Answer::NotHeld)));
            assert_eq!(leadership.trouble(), "");
        }
    }
}
