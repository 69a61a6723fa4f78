//! The judge records all requests of a random walk, and checks their outcomes.

use std::collections::{BTreeMap, BTreeSet};

use midge::message::{Answer, Failure, Kind};

use crate::walks::{Verdict, Violation};

/// How often each situation has occurred. The test fails if one of [`SITUATIONS`] occurs in none of the walks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coverage(BTreeMap<&'static str, u64>);

const SITUATIONS: [&str; 10] = [
    "answered",
    "answered by the leader",
    "declined",
    "failed",
    "lost",
    "no leader",
    "unreachable",
    "busy",
    "no handler",
    "healed",
];

impl Coverage {
    pub(crate) fn count(&mut self, situation: &'static str) {
        *self.0.entry(situation).or_default() += 1;
    }

    /// Adds the counts of another walk.
    pub(crate) fn add(&mut self, other: &Self) {
        other.0.iter().for_each(|(name, count)| *self.0.entry(name).or_default() += count);
    }

    /// The number of answers.
    pub(crate) fn answers(&self) -> u64 {
        let count = |name| self.0.get(name).copied().unwrap_or(0);
        count("answered") + count("answered by the leader")
    }

    /// Whether each situation has occurred.
    pub(crate) fn has_all_situations(&self) -> bool {
        SITUATIONS.iter().all(|name| self.0.contains_key(name))
    }
}

/// Creates the text of a request or an answer: a number, and further bytes that are computed from this number.
pub(crate) fn text(number: u32, len: usize) -> Vec<u8> {
    let rest = (4..len as u32).map(|at| (at ^ at >> 8 ^ number) as u8);
    number.to_le_bytes().into_iter().chain(rest).collect()
}

/// Reads the number of a text, and checks the rest.
fn number_of(bytes: &[u8]) -> Result<u32, Violation> {
    let number = bytes.first_chunk().map_or(0, |first| u32::from_le_bytes(*first));
    if text(number, bytes.len()) == bytes {
        Ok(number)
    } else {
        Err(Violation(format!("a message of {} bytes was changed on its way", bytes.len())))
    }
}

/// The answer of a node to a request.
pub(crate) fn answer_to(request: u32, node: usize) -> Vec<u8> {
    let len = [4, 50, 1_024, 2_500, 16_384][(request as usize + node) % 5];
    text(request ^ (node as u32 + 1) << 24, len)
}

#[derive(Default)]
pub(crate) struct Judge {
    /// The kind of each request.
    kinds: BTreeMap<u32, Kind>,
    /// The requests that a node has taken and not declined, by their [`key`](Self::key). The value is that node, and
    /// the fencing token with which it leads. For a broadcast, the token is 0.
    taken: BTreeMap<(u32, Option<usize>), (usize, u64)>,
    /// The requests that no node may take any more, because their senders were told that no node has taken them.
    failed: BTreeSet<(u32, Option<usize>)>,
    /// For each fencing token, the node that leads with it.
    pub(crate) leaders: BTreeMap<u64, usize>,
    pub(crate) coverage: Coverage,
}

impl Judge {
    /// Registers a new request, and returns its number.
    pub(crate) fn request(&mut self, kind: Kind) -> u32 {
        let number = self.kinds.len() as u32 + 1;
        self.kinds.insert(number, kind);
        number
    }

    /// The key of a request in `taken` and `failed`. A request to the leader may be taken only once, so its key is the
    /// number of the request. A broadcast may be taken once by each receiver, so its key also includes the receiver.
    fn key(&self, request: u32, node: usize) -> (u32, Option<usize>) {
        (request, (self.kinds.get(&request) == Some(&Kind::Broadcast)).then_some(node))
    }

    /// Checks that a program on this node may get the request. Returns the number of the request.
    pub(crate) fn take(&mut self, node: usize, token: u64, body: &[u8]) -> Result<u32, Violation> {
        let request = number_of(body)?;
        let key = self.key(request, node);
        if key.1.is_none() && self.leaders.get(&token) != Some(&node) {
            return Err(Violation(format!("node {node} does not lead with the token {token}")));
        }
        if self.failed.contains(&key) {
            return Err(Violation(format!("request {request} is taken after its failure")));
        }
        if let Some((other, _)) = self.taken.insert(key, (node, token)) {
            return Err(Violation(format!("request {request} is taken by {other} and {node}")));
        }
        Ok(request)
    }

    pub(crate) fn decline(&mut self, request: u32, node: usize) {
        let key = self.key(request, node);
        self.taken.remove(&key);
        self.coverage.count("declined");
    }

    /// Checks the outcome that the sender of a request gets. `node` is the receiver; `None` if the request had none,
    /// because there was no leader.
    pub(crate) fn end(
        &mut self,
        request: u32,
        node: Option<usize>,
        result: Result<Answer<'_>, Failure>,
    ) -> Verdict {
        let key = self.key(request, node.unwrap_or(usize::MAX));
        let taken = self.taken.get(&key);
        match result {
            Ok(answer) => {
                let Some((by, token)) = taken else {
                    return Err(Violation(format!(
                        "request {request} was answered, but not taken"
                    )));
                };
                if answer.token != *token || answer.body != answer_to(request, *by) {
                    return Err(Violation(format!(
                        "request {request} has a wrong answer or token"
                    )));
                }
                let is_leader = key.1.is_none();
                self.coverage.count(if is_leader { "answered by the leader" } else { "answered" });
                return Ok(());
            }
            Err(Failure::ProgramFailed(_)) => {
                self.coverage.count("failed");
                let none = || Violation(format!("request {request} failed, but was not taken"));
                return taken.map(drop).ok_or_else(none);
            }
            Err(Failure::Lost) => {
                self.coverage.count("lost");
                return Ok(());
            }
            Err(Failure::NoLeader) => self.coverage.count("no leader"),
            Err(Failure::Unreachable) => self.coverage.count("unreachable"),
            Err(Failure::Busy) => self.coverage.count("busy"),
            Err(Failure::NoHandler) => self.coverage.count("no handler"),
            Err(Failure::TooOld) => {}
        }
        if taken.is_some() {
            return Err(Violation(format!("request {request} was taken, but ended as {result:?}")));
        }
        self.failed.insert(key);
        Ok(())
    }
}
