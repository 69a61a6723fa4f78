//! Reads the leases of agents on one machine from their logs (`--log debug`), and checks whether
//! two agents ever led at once.
//!
//! When the lease of an agent changes, the agent writes `claim=TOKEN at_us=NOW until_us=END` before it tells anybody
//! else. Without a lease, the token is 0. Both times are on the clock that all agents of a machine share
//! (`platform/src/clock/monotonic.rs`).

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

/// A span in which an agent leads without interruption, or in which a command [runs](crate::runs).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The index of the agent's log.
    pub agent: usize,
    /// The fencing token.
    pub token: u64,
    /// The start, in microseconds.
    pub from_us: u64,
    /// The end, in microseconds. At this instant, the lease is over.
    pub until_us: u64,
}

impl Claim {
    /// Returns the time in which a client can rely on the answer "yes" to `GET /v1/leader?for=MS`. The agent leads for
    /// `lease_us` after its answer. The client does not know when the agent answered, so it counts from its own
    /// request. `None` if this time is over when the answer arrives. All times are on the client's clock.
    pub fn from_answer(
        agent: usize,
        token: u64,
        (asked_us, arrived_us): (u64, u64),
        lease_us: u64,
    ) -> Option<Self> {
        let until_us = asked_us + lease_us;
        (arrived_us < until_us).then_some(Self { agent, token, from_us: arrived_us, until_us })
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { agent, token, from_us, until_us } = self;
        write!(f, "agent {agent} with token {token} from {from_us} us until {until_us} us")
    }
}

/// Returns all leases in these logs, sorted by their start. There is one log for each agent, even if the agent has
/// restarted. If an agent is killed, its lease still lasts until `until_us`.
pub fn claims<S: AsRef<str>>(logs: &[S]) -> Vec<Claim> {
    claims_by(logs, |_, written_us| written_us)
}

/// Like [`claims`], but for agents with different clocks. `time` gets the index of an agent and a time on its clock,
/// and converts this time to a common clock.
pub fn claims_by<S: AsRef<str>>(logs: &[S], time: impl Fn(usize, u64) -> u64) -> Vec<Claim> {
    let mut all = Vec::new();
    for (agent, log) in logs.iter().enumerate() {
        let mut open: Option<Claim> = None;
        for (token, at_us, until_us) in log.as_ref().lines().filter_map(parse) {
            let (at_us, until_us) = (time(agent, at_us), time(agent, until_us));
            if let Some(claim) = &mut open {
                if claim.token == token && at_us <= claim.until_us {
                    claim.until_us = until_us;
                    continue;
                }
                claim.until_us = claim.until_us.min(at_us);
                all.push(*claim);
            }
            open = (token != 0).then_some(Claim { agent, token, from_us: at_us, until_us });
        }
        all.extend(open);
    }
    all.sort_by_key(|claim| claim.from_us);
    all
}

/// The number of leaderships in these leases. It may be lower than the number of leases: a leader that loses its lease
/// may get another one in the same term, with the same token.
pub fn leaderships(claims: &[Claim]) -> usize {
    claims.iter().map(|claim| claim.token).collect::<BTreeSet<_>>().len()
}

/// The longest time without a leader from the first of these leases until `end_us`. They must be sorted by their start.
pub fn longest_gap(claims: &[Claim], end_us: u64) -> Duration {
    let mut led_until_us = claims.first().map_or(end_us, |first| first.from_us);
    let mut longest_us = 0;
    for claim in claims {
        longest_us = longest_us.max(claim.from_us.saturating_sub(led_until_us));
        led_until_us = led_until_us.max(claim.until_us);
    }
    Duration::from_micros(longest_us.max(end_us.saturating_sub(led_until_us)))
}

fn parse(line: &str) -> Option<(u64, u64, u64)> {
    let mut numbers = line.split_once(" claim=")?.1.splitn(3, ' ');
    let token = numbers.next()?.parse().ok()?;
    let at_us = numbers.next()?.strip_prefix("at_us=")?.parse().ok()?;
    let until_us = numbers.next()?.strip_prefix("until_us=")?.parse().ok()?;
    Some((token, at_us, until_us))
}

/// Two leases that contradict each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The lease that started first.
    pub before: Claim,
    /// A lease of another agent at the same time, or a later one whose [token does not rise](Conflict::token_rises).
    pub after: Claim,
}

impl Conflict {
    fn is_real(&self) -> bool {
        let Self { before, after } = self;
        let is_same_agent = after.agent == before.agent;
        !self.token_rises() || !is_same_agent && after.from_us < before.until_us
    }

    /// Whether the later lease has a greater token, or belongs to the same leadership.
    pub fn token_rises(&self) -> bool {
        let Self { before, after } = self;
        after.token > before.token || after.token == before.token && after.agent == before.agent
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, and {}", self.before, self.after)
    }
}

/// Returns the first conflict between leases, which must be sorted by their start.
pub fn conflict(claims: &[Claim]) -> Option<Conflict> {
    let mut last: Option<&Claim> = None;
    for claim in claims {
        if let Some(before) = last {
            let conflict = Conflict { before: *before, after: *claim };
            if conflict.is_real() {
                return Some(conflict);
            }
        }
        // Of the leases so far, the one that ends last is compared with the next one.
        last = last.filter(|before| before.until_us > claim.until_us).or(Some(claim));
    }
    None
}

/// Returns the first conflict between [runs](crate::runs) of a command that needs a lock. The runs must be sorted by
/// their start.
///
/// It is a conflict if more than `slots` runs go on at the same time. With one slot, it is also a conflict if the token
/// does not rise from one run to the next. With several slots, the token may fall: two nodes that get the lock at
/// nearly the same time may start the command in either order.
pub fn conflict_of_holders(runs: &[Claim], slots: usize) -> Option<Conflict> {
    runs.iter().enumerate().find_map(|(at, after)| {
        let before = &runs[..at];
        let mut at_once = before.iter().filter(|run| run.until_us > after.from_us);
        let mut ended = before.iter().filter(|run| slots == 1 && run.until_us <= after.from_us);
        let before = at_once.nth(slots - 1).or_else(|| ended.find(|run| run.token >= after.token));
        before.map(|before| Conflict { before: *before, after: *after })
    })
}

#[cfg(test)]
mod tests {
    use super::{Claim, claims, conflict, conflict_of_holders, leaderships, longest_gap};

    fn line(token: u64, at_us: u64, until_us: u64) -> String {
        format!("2026-01-01T00:00:00Z debug claim={token} at_us={at_us} until_us={until_us}\n")
    }

    #[test]
    fn lease_lasts_until_its_end_or_until_it_is_given_up() {
        let first = line(1, 10, 30) + "other\n" + &line(1, 20, 40) + &line(0, 35, 0);
        let second = line(2, 35, 60) + &line(0, 70, 0) + &line(2, 80, 90);
        let claim = |agent, token, from_us, until_us| Claim { agent, token, from_us, until_us };
        let found = claims(&[first, second]);
        let expected = [claim(0, 1, 10, 35), claim(1, 2, 35, 60), claim(1, 2, 80, 90)];
        assert_eq!(found, expected);
        assert_eq!(conflict(&found), None);
        assert_eq!(leaderships(&found), 2, "the second leader has had two leases");
    }

    #[test]
    fn time_without_a_leader_counts_between_leases_and_after_the_last_one() {
        let found = claims(&[line(1, 50, 60), line(2, 75, 90)]);
        assert_eq!(longest_gap(&found, 100).as_micros(), 15);
        assert_eq!(longest_gap(&found, 110).as_micros(), 20);
    }

    #[test]
    fn two_leaders_are_found_even_if_one_was_killed() {
        let killed = line(1, 10, 30) + &line(3, 70, 80);
        assert!(conflict(&claims(&[killed.clone(), line(2, 29, 60)])).is_some());
        assert_eq!(conflict(&claims(&[killed, line(2, 30, 60)])), None);
        // A client may know only a part of the first lease. That part must not hide the conflict.
        let first = Claim { agent: 0, token: 1, from_us: 10, until_us: 100 };
        let known = Claim { from_us: 20, until_us: 30, ..first };
        let second = Claim { agent: 1, token: 2, from_us: 50, until_us: 60 };
        assert!(conflict(&[first, known, second]).is_some());
        assert_eq!(
            conflict(&[first, known, Claim { from_us: 100, until_us: 110, ..second }]),
            None
        );
    }

    #[test]
    fn too_many_runs_at_once_or_a_falling_token_is_a_conflict() {
        let run = |token, from_us, until_us| Claim { agent: 0, token, from_us, until_us };
        let runs = [run(2, 10, 30), run(1, 11, 20), run(3, 20, 40)];
        assert_eq!(conflict_of_holders(&runs, 2), None);
        assert!(conflict_of_holders(&runs, 1).is_some());
        let three_at_once = [run(2, 10, 30), run(1, 11, 21), run(3, 20, 40)];
        assert!(conflict_of_holders(&three_at_once, 2).is_some());
        assert!(
            conflict_of_holders(&[run(2, 10, 20), run(1, 20, 30)], 1).is_some(),
            "the token fell"
        );
    }

    #[test]
    fn answer_proves_a_lease_from_its_arrival_to_the_end_of_the_requested_time() {
        let claim = Claim { agent: 1, token: 7, from_us: 130, until_us: 400 };
        assert_eq!(Claim::from_answer(1, 7, (100, 130), 300), Some(claim));
        assert_eq!(Claim::from_answer(1, 7, (100, 400), 300), None);
        let other = Claim::from_answer(2, 8, (390, 395), 300).unwrap();
        assert!(conflict(&[claim, other]).is_some());
    }

    #[test]
    fn token_that_does_not_rise_is_a_conflict() {
        assert!(conflict(&claims(&[line(2, 10, 20), line(1, 30, 40)])).is_some());
        assert!(conflict(&claims(&[line(1, 10, 20), line(1, 30, 40)])).is_some());
        assert_eq!(conflict(&claims(&[line(1, 10, 20), line(2, 30, 40)])), None);
    }
}
