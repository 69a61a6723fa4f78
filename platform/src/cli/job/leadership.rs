//! What `midge lead` asks the agent.
//!
//! The command runs only while the agent says yes to `GET /v1/leader?for=N`. This answer means that no other node leads
//! within the next N milliseconds.

use core::mem;

use midge::council::REQUEST_TIMEOUT;
use midge::{Duration, Instant};

use super::asker::{Asker, INTERVAL, SHORT_INTERVAL, Trouble};
use crate::api::types::{Config, Leader, Standing, Valid};
use crate::cli::call::Broken;
use crate::programs::job::{Answer, Certificate};

/// While the command runs, the agent is asked at least this often, however long the lease is. Only its answer shows that
/// the machine was paused.
const RUNNING_INTERVAL: Duration = Duration::from_millis(100);

/// After this many certificates, the length of a lease is read again, because an operator may have changed it.
const CERTIFICATES_PER_CONFIG: u32 = 16;

/// The question in the pending request, or else in the next one. On a leader, each leads to the one below it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Question {
    /// Whether this node leads now, and whether it ever can.
    Leader,
    /// Whether a quorum confirms that. The machine may have been paused, while its clocks stood still.
    Confirmation,
    /// For how long the agent has known its council.
    CouncilAge,
    LeaseLength,
    /// Whether this node leads for this many more milliseconds.
    LeadsFor(u64),
    /// How many disruptions the agent has noticed. This is the only question while the command ends.
    Disruptions,
}

pub(super) struct Leadership {
    question: Question,
    /// The number of disruptions in the last answer.
    disruptions: u64,
    /// That number has risen since the last certificate.
    pub(super) is_disrupted: bool,
    lease_ms: u64,
    /// The shortest time that a request asks for: a quarter of a lease. A longer lease counts only when the agent has
    /// granted that much of it, because the voters may need seconds to store the change.
    shortest_ms: u64,
    /// The agent has learned of its council at this instant, or earlier.
    council_known_since: Instant,
    /// The number of certificates since `lease_ms` was read.
    certificates: u32,
}

impl Leadership {
    pub(super) const fn new() -> Self {
        Self {
            question: Question::Leader,
            disruptions: 0,
            is_disrupted: false,
            lease_ms: 0,
            shortest_ms: u64::MAX,
            council_known_since: Instant::ZERO,
            certificates: 0,
        }
    }

    /// The longest time that a request asks for. The leader extends its lease as soon as a quarter has passed, so about
    /// 3/4 is always left, minus the round trip to the voters. 5/8 leaves 1/8 for this round trip.
    const fn longest_ms(&self) -> u64 {
        self.lease_ms * 5 / 8
    }

    /// The council may be new, and replace one that was lost just before its founding. No voter knows the client
    /// leases of that council, so its last command may still be ending.
    pub(super) fn earliest_start(&self) -> Instant {
        self.council_known_since + Duration::from_millis(self.longest_ms())
    }

    /// The next certificate needs a new confirmation.
    pub(super) const fn forget(&mut self) {
        self.question = Question::Leader;
    }

    pub(super) fn stop_renewing(&mut self, asker: &mut Asker) {
        if mem::replace(&mut self.question, Question::Disruptions) != Question::Disruptions {
            asker.abandon();
        }
    }

    pub(super) fn ask(&self, asker: &mut Asker) -> Result<(), Broken> {
        let at_once = Duration::ZERO;
        let (target, wait, interval) = match self.question {
            Question::Leader => ("leader?job=1", at_once, INTERVAL),
            Question::Confirmation => ("leader?confirm=1", REQUEST_TIMEOUT, INTERVAL),
            Question::CouncilAge => ("status", at_once, INTERVAL),
            Question::LeaseLength => ("config", at_once, SHORT_INTERVAL),
            Question::Disruptions => ("leader", at_once, SHORT_INTERVAL),
            Question::LeadsFor(ms) => {
                let interval = Duration::from_millis(ms / 8).min(RUNNING_INTERVAL);
                return asker.send(format_args!("GET /v1/leader?for={ms}"), at_once, interval);
            }
        };
        asker.send(format_args!("GET /v1/{target}"), wait, interval)
    }

    /// Returns what the answer says about the lease; `None` if another request has to follow first.
    pub(super) fn handle_answer(
        &mut self,
        asker: &mut Asker,
        trouble: &mut Trouble,
        now: Instant,
    ) -> Result<Option<Answer>, Broken> {
        let call = &asker.call;
        if call.status != 200 {
            trouble.set(&call.error());
            match self.question {
                Question::Leader if call.status == 409 => return Ok(Some(Answer::Refused)),
                // A busy agent must not keep the lease from being renewed.
                Question::LeaseLength if self.lease_ms > 0 => {
                    self.question = Question::LeadsFor(self.longest_ms())
                }
                Question::LeadsFor(_) | Question::Disruptions => {}
                _ => self.forget(),
            }
            return Ok(None);
        }
        let next = match self.question {
            Question::CouncilAge => {
                let known_ms =
                    call.json::<Standing<'_>>()?.council.map_or(0, |council| council.known_ms);
                (self.council_known_since, self.shortest_ms) =
                    (now - Duration::from_millis(known_ms), u64::MAX);
                Question::LeaseLength
            }
            Question::LeaseLength => {
                self.lease_ms = call.json::<Config>()?.lease_ms;
                (self.shortest_ms, self.certificates) =
                    (self.shortest_ms.min(self.lease_ms / 4), 0);
                Question::LeadsFor(self.longest_ms())
            }
            question => {
                let leader: Leader<'_> = call.json()?;
                // A restarted agent counts from 0 again.
                self.is_disrupted |=
                    leader.disruptions > mem::replace(&mut self.disruptions, leader.disruptions);
                match (question, leader.is_self, leader.valid) {
                    (Question::Disruptions, ..) => return Ok(None),
                    (Question::Leader, true, Valid::Yes) => Question::Confirmation,
                    (Question::Confirmation, true, Valid::Yes) => Question::CouncilAge,
                    (Question::LeadsFor(ms), true, Valid::Yes) => {
                        trouble.set(&"");
                        let token = leader.token.ok_or(Broken::Nonsense)?;
                        return Ok(Some(Answer::Held(token, self.certify(asker, ms))));
                    }
                    // The lease may end within `ms`, for example because a heartbeat was lost.
                    (Question::LeadsFor(ms), true, _) if ms / 4 * 3 >= self.shortest_ms => {
                        Question::LeadsFor(ms / 4 * 3)
                    }
                    // An operator may have shortened the lease. The last certificate still holds.
                    (Question::LeadsFor(_), true, _) => {
                        trouble.set(
                            &"the voters answer too late; raise lease_ms with midge config set",
                        );
                        self.forget();
                        return Ok(None);
                    }
                    (_, is_self, _) => {
                        trouble.set_if_any(leader.trouble);
                        if is_self && leader.trouble.is_null() {
                            trouble.set(&"most voters have not confirmed its leadership in time");
                        }
                        self.forget();
                        return Ok(Some(Answer::NotHeld));
                    }
                }
            }
        };
        (self.question, asker.next) = (next, now);
        Ok(None)
    }

    /// The agent has granted `ms`, and has already allowed for the drift of the clock.
    fn certify(&mut self, asker: &Asker, ms: u64) -> Certificate {
        if ms >= self.lease_ms / 4 {
            self.shortest_ms = self.lease_ms / 4;
        }
        self.is_disrupted = false;
        self.certificates += 1;
        if self.certificates >= CERTIFICATES_PER_CONFIG {
            self.question = Question::LeaseLength;
        }
        // Without a newer certificate, the command gets SIGTERM after half of the span, and ends in the other half.
        let span = Duration::from_millis(ms);
        Certificate::new(asker.sent_at, span, span.scale(1, 2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::call::Call;
    use crate::sys::socket::SocketPaths;

    const NOW: Instant = Instant::from_micros(5_000_000);

    fn handle(leadership: &mut Leadership, status: u16, body: &str) -> (Option<Answer>, String) {
        let mut asker = Asker::new(SocketPaths::given("/nowhere").first, NOW);
        let mut trouble = Trouble::default();
        asker.call = Call::answered(status, body);
        (leadership.handle_answer(&mut asker, &mut trouble, NOW).unwrap(), trouble.0)
    }

    /// The tags must not count as fields.
    fn leader(valid: &str, is_self: bool, disruptions: u32, trouble: &str) -> String {
        format!(
            r#"{{"self":{is_self},"token":7,"valid":"{valid}","disruptions":{disruptions},"trouble":{trouble},
            "tags":{{"token":"9","self":"true","valid":"yes"}}}}"#
        )
    }

    fn read_lease(leadership: &mut Leadership, ms: u64) {
        leadership.question = Question::LeaseLength;
        handle(leadership, 200, &format!(r#"{{"lease_ms":{ms}}}"#));
    }

    /// The times that are asked for while the agent refuses each.
    fn refused_spans(leadership: &mut Leadership) -> Vec<u64> {
        let spans = core::iter::from_fn(|| {
            let Question::LeadsFor(ms) = leadership.question else { return None };
            let (answer, _) = handle(leadership, 200, &leader("no", true, 0, "\"not so long\""));
            assert!(answer.is_none(), "the last certificate still holds");
            Some(ms)
        });
        spans.collect()
    }

    #[test]
    fn requests_ask_for_five_eighths_of_the_lease_down_to_a_quarter() {
        let mut leadership = Leadership::new();
        read_lease(&mut leadership, 2_000);
        assert_eq!(refused_spans(&mut leadership), [1_250, 936, 702, 525]);
        assert_eq!(leadership.question, Question::Leader);
    }

    #[test]
    fn longer_lease_limits_the_requests_only_when_the_agent_has_granted_a_part_of_it() {
        for (is_granted, lease_ms) in [(false, 1_000), (true, 30_000)] {
            let mut leadership = Leadership::new();
            read_lease(&mut leadership, 1_000);
            read_lease(&mut leadership, 30_000);
            if is_granted {
                let (answer, _) = handle(&mut leadership, 200, &leader("yes", true, 0, "null"));
                assert!(matches!(answer, Some(Answer::Held(7, _))), "{answer:?}");
            }
            let shortest_ms = refused_spans(&mut leadership).pop().unwrap();
            assert!((lease_ms / 4..lease_ms / 3).contains(&shortest_ms), "{shortest_ms} ms");
        }
    }

    #[test]
    fn refused_question_does_not_hold_up_the_others() {
        for (lease_ms, next) in [(0, Question::Leader), (2_000, Question::LeadsFor(1_250))] {
            let mut leadership =
                Leadership { question: Question::LeaseLength, lease_ms, ..Leadership::new() };
            let (_, trouble) =
                handle(&mut leadership, 503, r#"{"error":"try again","code":"busy"}"#);
            assert_eq!((leadership.question, &*trouble), (next, "try again"));
        }
    }

    /// A lower number comes from a restarted agent.
    #[test]
    fn only_a_disruption_after_the_last_certificate_counts() {
        let mut leadership = Leadership::new();
        for (count, leads, is_disrupted) in [
            (3, true, false),
            (3, false, false),
            (0, false, false),
            (1, false, true),
            (1, false, true),
            (2, true, false),
        ] {
            leadership.question = Question::LeadsFor(1_250);
            handle(
                &mut leadership,
                200,
                &leader(if leads { "yes" } else { "no" }, leads, count, "null"),
            );
            assert_eq!(leadership.is_disrupted, is_disrupted, "{count} {leads}");
        }
    }

    #[test]
    fn trouble_is_empty_only_while_another_node_leads() {
        for (question, body, why) in [
            (Question::Leader, leader("no", false, 0, r#""no \"b\"""#), "no \"b\""),
            (Question::LeadsFor(1_250), leader("unknown", false, 0, "null"), ""),
            (
                Question::Confirmation,
                leader("unknown", true, 0, "null"),
                "most voters have not confirmed its leadership in time",
            ),
        ] {
            let (answer, trouble) =
                handle(&mut Leadership { question, ..Leadership::new() }, 200, &body);
            assert!(matches!(answer, Some(Answer::NotHeld)), "{body}: {answer:?}");
            assert_eq!(trouble, why);
        }
    }
}
