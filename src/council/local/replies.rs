//! The answers that this node still has to send to other nodes of the council.

use heapless::Vec;

use crate::council::configuration::Voter;
use crate::council::term::Term;
use crate::limits::COUNCIL_REPLIES;

/// An answer that waits to be sent. This node adds its version of the replicated state, or its promises, when it sends
/// the answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Reply {
    pub(crate) to: Voter,
    /// The cluster id of the request. The answer repeats it, because a node without a council has no cluster id.
    pub(crate) cluster: u64,
    pub(crate) term: Term,
    pub(crate) answer: Answer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Answer {
    /// Whether this node grants the pre-vote.
    PreVote(bool),
    /// Whether this node grants the vote.
    Vote(bool),
    /// This node repeats the vote that it has granted in this term, and then grants a pre-vote for the next term.
    VoteAndPreVote,
    Ack {
        /// The number of the heartbeat.
        number: u64,
        /// See [`Ack::bounded`](crate::council::Ack::bounded).
        bounded: bool,
        /// Whether this acknowledgement may be sent while the disk still writes this node's record. An acknowledgement
        /// that is sent during the write names the version of the replicated state that is already on disk. A second
        /// acknowledgement follows after the write.
        early: bool,
    },
    /// Tells a leader that its term is over, because this node is in a higher term.
    Refusal,
    /// Tells a leader that this node could not vote now, so that the leader can choose another learner, or
    /// remove this voter that leaves.
    Decline,
}

/// The answers that wait to be sent, at most one to each node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Replies {
    replies: Vec<Reply, COUNCIL_REPLIES>,
}

impl Replies {
    pub(crate) const NONE: Self = Self { replies: Vec::new() };

    pub(crate) fn is_empty(&self) -> bool {
        self.replies.is_empty()
    }

    pub(crate) fn clear(&mut self) {
        self.replies.clear();
    }

    /// Adds an answer. It replaces an earlier answer to the same node. If there is no room, the new answer is dropped,
    /// and the other node asks again.
    pub(crate) fn add(&mut self, reply: Reply) {
        let is_pre_vote = matches!(reply.answer, Answer::PreVote(_));
        match self.replies.iter_mut().find(|r| r.to.id == reply.to.id) {
            // The earlier answer grants a vote, and waits for the disk. It stays, because this vote may still decide
            // the election. The new answer is dropped, and the other node repeats its pre-vote request.
            Some(Reply { answer: Answer::Vote(true), .. }) if is_pre_vote => {}
            Some(place) => *place = reply,
            None => drop(self.replies.push(reply)),
        }
    }

    /// Drops the acknowledgement to this node, if there is one.
    pub(crate) fn drop_acknowledgement(&mut self, to: u64) {
        self.retain(&|reply| reply.to.id != to || !matches!(reply.answer, Answer::Ack { .. }));
    }

    /// Drops granted votes and acknowledgements of earlier terms. Also drops a vote that was granted to another node
    /// than `voted_for`.
    pub(crate) fn drop_stale(&mut self, term: Term, voted_for: u64) {
        self.retain(&|reply| match reply.answer {
            Answer::Vote(true) | Answer::VoteAndPreVote => {
                reply.term == term && voted_for == reply.to.id
            }
            Answer::Ack { .. } => reply.term == term,
            _ => true,
        });
    }

    #[inline(never)]
    fn retain(&mut self, keeps: &dyn Fn(&Reply) -> bool) {
        self.replies.retain(keeps);
    }

    /// Takes the next answer that can be sent. Granted votes and acknowledgements wait until the disk has stored this
    /// node's record (`is_durable`). An `early` acknowledgement only waits until the disk has a version that it can
    /// name (`has_version`).
    pub(crate) fn take(&mut self, is_durable: bool, has_version: bool) -> Option<Reply> {
        let is_ready = |reply: &Reply| match reply.answer {
            Answer::Vote(true) | Answer::VoteAndPreVote => is_durable,
            Answer::Ack { early, .. } => is_durable || early && has_version,
            _ => true,
        };
        let at = self.replies.iter().position(is_ready)?;
        let reply = self.replies.swap_remove(at);
        let next = match reply.answer {
            Answer::Ack { number, bounded, early: true } if !is_durable => {
                Reply { answer: Answer::Ack { number, bounded, early: false }, ..reply }
            }
            Answer::VoteAndPreVote => {
                Reply { term: reply.term.next(), answer: Answer::PreVote(true), ..reply }
            }
            _ => return Some(reply),
        };
        // There is room after `swap_remove`.
        let _ = self.replies.push(next);
        Some(reply)
    }
}
