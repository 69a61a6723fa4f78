//! The judge of the random walks knows true time. It checks that no lock has too many holders at the same time, and
//! that tokens rise.

use std::collections::BTreeMap;

use midge::Address;
use midge::lock::LockEvent;

use crate::node::Node;
use crate::walks::{Verdict, Violation};

/// How often each situation has occurred in the random walks, so that the test notices if one never occurs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Coverage {
    pub(crate) tokens: u64,
    pub(crate) granted: u64,
    pub(crate) lost: u64,
    pub(crate) refused: u64,
    /// Leases that a new leader took over. It learned of them from the table of its predecessor, or from a renewal by
    /// the holder.
    pub(crate) kept: u64,
    pub(crate) resumed: u64,
    /// Leases that a program could not resume, because they were over, or another program had them.
    pub(crate) not_resumed: u64,
    pub(crate) revoked: u64,
    /// Watchers that were told that a lock is free.
    pub(crate) free: u64,
    pub(crate) restarts: u64,
    pub(crate) pauses: u64,
    pub(crate) leaders: u64,
    /// Walks in which every request was granted or refused after the end of all faults.
    pub(crate) healed: u64,
}

impl Coverage {
    fn counts(&mut self) -> [&mut u64; 13] {
        let Self {
            tokens,
            granted,
            lost,
            refused,
            kept,
            resumed,
            not_resumed,
            revoked,
            free,
            restarts,
            pauses,
            leaders,
            healed,
        } = self;
        [
            tokens,
            granted,
            lost,
            refused,
            kept,
            resumed,
            not_resumed,
            revoked,
            free,
            restarts,
            pauses,
            leaders,
            healed,
        ]
    }

    /// Adds the counts of another walk.
    pub(crate) fn add(&mut self, other: &Self) {
        let mut other = *other;
        for (sum, count) in self.counts().into_iter().zip(other.counts()) {
            *sum += *count;
        }
    }

    /// Whether each situation has occurred.
    pub(crate) fn is_whole(mut self) -> bool {
        self.counts().iter().all(|count| **count > 0)
    }
}

#[derive(Default)]
pub(crate) struct Judge {
    /// All tokens, each with the last leader that had it in its table.
    tokens: BTreeMap<u64, Address>,
    pub(crate) coverage: Coverage,
}

impl Judge {
    /// Asks all running nodes which locks they hold at the true time `now_ns`. Checks that no lock has more holders
    /// than slots.
    pub(crate) fn count_holders(&mut self, now_ns: i64, nodes: &mut [Node]) -> Verdict {
        let mut held = Vec::new();
        for node in nodes.iter_mut().filter(|node| node.paused_at.is_none()) {
            let now = node.clocks.most_permissive(now_ns);
            for wanted in &node.wanted {
                if let Some(token) = wanted.token(&mut node.holder, &now) {
                    held.push((wanted.name, wanted.slots, node.address, token));
                }
            }
        }
        for (name, slots, ..) in &held {
            let holders: Vec<_> = held.iter().filter(|(other, ..)| other == name).collect();
            if holders.len() > usize::from(*slots) {
                return Err(Violation(format!("{name} has too many holders: {holders:?}")));
            }
        }
        Ok(())
    }

    /// A watcher has asked at `since_ns`, and was told that the lock is free. So nobody can have held it all the time.
    pub(crate) fn check_free(
        &mut self,
        name: &str,
        since_ns: i64,
        now_ns: i64,
        nodes: &mut [Node],
    ) -> Verdict {
        self.coverage.free += 1;
        for node in nodes.iter_mut().filter(|node| node.paused_at.is_none()) {
            let now = node.clocks.most_permissive(now_ns);
            for wanted in node.wanted.iter().filter(|it| it.name == name) {
                if wanted.granted_ns.is_some_and(|at| at < since_ns)
                    && wanted.token(&mut node.holder, &now).is_some()
                {
                    return Err(Violation(format!("a watcher has missed {wanted:?}")));
                }
            }
        }
        Ok(())
    }

    /// Checks that each new token in the table of `node`, the leader, is greater than all earlier tokens.
    pub(crate) fn check_tokens(&mut self, node: &Node) -> Verdict {
        let mut tokens: Vec<_> =
            node.leader.entries().map(|(_, token)| token).filter(|token| *token != 0).collect();
        tokens.sort_unstable();
        for token in tokens {
            let last = self.tokens.last_key_value().map_or(0, |(last, _)| *last);
            let before = self.tokens.insert(token, node.address);
            self.coverage.tokens += u64::from(before.is_none());
            self.coverage.kept += u64::from(before.is_some_and(|leader| leader != node.address));
            if before.is_none() && token <= last {
                return Err(Violation(format!("token {token} after {last}")));
            }
        }
        Ok(())
    }

    pub(crate) fn count_event(&mut self, event: LockEvent) {
        let coverage = &mut self.coverage;
        *match event {
            LockEvent::Queued(_) | LockEvent::Delayed | LockEvent::Answered(_) => return,
            LockEvent::Granted(_) => &mut coverage.granted,
            LockEvent::Revoked => &mut coverage.revoked,
            LockEvent::Lost => &mut coverage.lost,
            LockEvent::Refused(_) => &mut coverage.refused,
        } += 1;
    }
}
