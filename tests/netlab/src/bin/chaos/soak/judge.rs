//! Finds violations in the claims of agents and in the answers that clients got.

use std::error::Error;
use std::fmt;

use netlab::claims::{Claim, conflict};

use super::clients::{Voters, Yes};

/// An event that decides whether a leader can be elected.
#[derive(Clone, Debug)]
pub(super) enum Change {
    /// Whether this machine works and reaches the others, from this event on.
    Serves(usize, bool),
    /// A machine loses its disk, and with it the node id that made it a voter.
    Forgets(usize),
    /// The leader lists these voters.
    Votes(Voters),
    /// Whether the claim store answers at once, from this event on.
    StoreWorks(bool),
}

/// The kinds of violations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    TwoLeaders,
    /// A later leadership had no greater token.
    TokenFell,
    /// The leader's job ran on one machine while another machine led or ran the same job.
    TwoJobs,
    /// More copies of a job ran at the same time than its lock has slots. Or the lock has one slot, and a later run had
    /// no greater token.
    TwoHolders,
    /// A client was told that an agent leads, but another one led.
    StaleAnswer,
}

#[derive(Debug)]
pub(super) struct Violation {
    pub(super) kind: Kind,
    pub(super) text: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.kind, self.text)
    }
}

impl Error for Violation {}

/// Finds a violation: first in the claims and answers, then in `runs`, the spans in which the leader's job ran.
pub(super) fn violation(claims: &[Claim], answers: &[Yes], runs: &[Claim]) -> Option<Violation> {
    let client_leases = answers.iter().filter_map(|yes| {
        Claim::from_answer(yes.machine, yes.token, (yes.asked_us, yes.arrived_us), yes.lease_us)
    });
    let conflict_with = |others: &mut dyn Iterator<Item = Claim>| {
        let mut all: Vec<Claim> = claims.iter().copied().chain(others).collect();
        all.sort_by_key(|claim| claim.from_us);
        conflict(&all)
    };
    let conflict = conflict_with(&mut { client_leases });
    let before_us = conflict.map_or(u64::MAX, |conflict| conflict.after.from_us);
    if let Some(stale) = stale_answer(claims, answers, before_us) {
        return Some(stale);
    }
    let (kind, conflict) = match conflict {
        Some(conflict) if conflict.token_rises() => (Kind::TwoLeaders, conflict),
        Some(conflict) => (Kind::TokenFell, conflict),
        None => (Kind::TwoJobs, conflict_with(&mut runs.iter().copied())?),
    };
    Some(Violation { kind, text: conflict.to_string() })
}

/// Finds a "yes" that was false: another agent led for the whole time between the question and the answer. Checks only
/// the answers that arrived before `before_us`, when the first conflict between two leases begins. The caller reports
/// that conflict if none of these answers was false.
fn stale_answer(claims: &[Claim], answers: &[Yes], before_us: u64) -> Option<Violation> {
    answers.iter().filter(|yes| yes.arrived_us < before_us).find_map(|yes| {
        let other = claims.iter().find(|claim| {
            let leads_all_the_while =
                claim.from_us <= yes.asked_us && yes.arrived_us < claim.until_us;
            claim.agent != yes.machine && leads_all_the_while
        })?;
        let Yes { machine, token, asked_us, arrived_us: answered_us, .. } = yes;
        let text = format!(
            "a client asked at {asked_us} us, and was told at {answered_us} us that agent {machine} leads \
             with token {token}; but {other}"
        );
        Some(Violation { kind: Kind::StaleAnswer, text })
    })
}

/// Returns the start and the end of the longest time without a leader. Time counts only while a majority of the voters
/// [serves](Change::Serves), and the claim store works. Claims and changes must be sorted by time.
pub(super) fn longest_time_without_leader(
    claims: &[Claim],
    changes: &[(u64, Change)],
    end_us: u64,
) -> (u64, u64) {
    let mut serves = Vec::new();
    let (mut voters, mut store_works) = (Voters::default(), true);
    let (mut longest, mut able_since) = ((0, 0), None);
    // Finds the longest time without a leader from `since` to `until_us`, and stores it if it is longer than `longest`.
    // A majority of the voters served from `since` to `until_us`.
    let mut find_gap = |since: Option<u64>, until_us: u64| {
        let Some(mut from_us) = since else { return };
        let mut keep = |gap: (u64, u64)| {
            if gap.1.saturating_sub(gap.0) > longest.1 - longest.0 {
                longest = gap;
            }
        };
        for claim in claims.iter().take_while(|claim| claim.from_us < until_us) {
            keep((from_us, claim.from_us));
            from_us = from_us.max(claim.until_us);
        }
        keep((from_us, until_us));
    };
    for (at_us, change) in changes {
        match change {
            Change::Serves(machine, true) => serves.push(*machine),
            Change::Serves(machine, false) => serves.retain(|other| other != machine),
            Change::Forgets(machine) => voters.live.retain(|other| other != machine),
            Change::Votes(now) => voters.clone_from(now),
            Change::StoreWorks(works) => store_works = *works,
        }
        let able = voters.live.iter().filter(|voter| serves.contains(voter)).count();
        let is_able = store_works && able > voters.all.len() / 2;
        match (is_able, able_since) {
            (true, None) => able_since = Some(*at_us),
            (false, Some(_)) => find_gap(able_since.take(), *at_us),
            _ => {}
        }
    }
    find_gap(able_since, end_us);
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Claim = Claim { agent: 0, token: 1, from_us: 100, until_us: 200 };
    const SECOND: Claim = Claim { agent: 1, token: 2, from_us: 250, until_us: 400 };

    fn yes(machine: usize, asked_us: u64, answered_us: u64, lease_us: u64) -> Yes {
        Yes { machine, token: 1 + machine as u64, asked_us, arrived_us: answered_us, lease_us }
    }

    #[test]
    fn answers_that_may_be_true_are_no_conflict() {
        let answers = [yes(0, 150, 160, 50), yes(0, 180, 260, 0), yes(1, 240, 260, 0)];
        assert!(violation(&[FIRST, SECOND], &answers, &[FIRST, SECOND]).is_none());
    }

    fn found(claims: &[Claim], answers: &[Yes]) -> Option<Kind> {
        violation(claims, answers, &[]).map(|violation| violation.kind)
    }

    #[test]
    fn a_client_lease_that_lasts_into_the_next_leadership_is_found() {
        let answer = yes(0, 195, 199, 100);
        assert_eq!(found(&[FIRST, SECOND], &[answer]), Some(Kind::TwoLeaders));
    }

    #[test]
    fn an_answer_that_names_the_former_leader_is_found() {
        let answer = yes(0, 260, 270, 0);
        assert_eq!(found(&[FIRST, SECOND], &[answer]), Some(Kind::StaleAnswer));
    }

    #[test]
    fn a_job_that_runs_into_the_next_leadership_is_found() {
        let late = Claim { until_us: 251, ..FIRST };
        let violation = violation(&[FIRST, SECOND], &[], &[late, SECOND]).unwrap();
        assert_eq!(violation.kind, Kind::TwoJobs);
    }

    #[test]
    fn a_later_leader_without_a_greater_token_is_found() {
        let again = Claim { token: 1, ..SECOND };
        assert_eq!(found(&[FIRST, again], &[]), Some(Kind::TokenFell));
    }

    #[test]
    fn time_without_a_leader_counts_only_while_a_majority_of_the_voters_and_the_store_serve() {
        let voters = |machines: [usize; 3]| Voters {
            all: machines.map(|machine| (machine, String::new())).into(),
            live: machines.into(),
        };
        // From 20 on, two of the three voters serve. Nobody leads before 100, from 200 to 250, and from 400 on.
        let mut changes = vec![
            (0, Change::Serves(0, true)),
            (10, Change::Serves(1, true)),
            (20, Change::Votes(voters([0, 1, 2]))),
        ];
        assert_eq!(longest_time_without_leader(&[FIRST, SECOND], &changes, 500), (400, 500));
        changes.push((410, Change::Serves(0, false)));
        assert_eq!(longest_time_without_leader(&[FIRST, SECOND], &changes, 500), (20, 100));
        changes.insert(3, (90, Change::Forgets(1)));
        changes.insert(4, (180, Change::Votes(voters([0, 1, 2]))));
        assert_eq!(longest_time_without_leader(&[FIRST, SECOND], &changes, 500), (20, 90));
        changes.insert(3, (80, Change::StoreWorks(false)));
        assert_eq!(longest_time_without_leader(&[FIRST, SECOND], &changes, 500), (20, 80));
    }
}
