//! Answers to messages of other nodes. An answer may have to wait for the disk, and the node's version and promises may
//! change in the meantime. So they are filled in when the answer is sent, not when it is queued.

use super::local::{Answer, Reply};
use super::{Ack, Body, Council, Message, Now, Term, Version};

impl Council {
    /// Queues an answer. [`next_reply`](Self::next_reply) returns it when it can be sent.
    pub(super) fn reply(&mut self, to: &Message, term: Term, answer: Answer) {
        self.replies.add(Reply { to: to.from, cluster: to.cluster, term, answer });
    }

    /// The next answer that can be sent.
    ///
    /// While the disk writes a new version, an acknowledgement can name the older version that is already stored. If
    /// all acknowledgements waited for the disk, a slow disk could end the leader's lease.
    pub(super) fn next_reply(&mut self, now: &Now) -> Option<Message> {
        self.replies.drop_stale(self.record.term, self.record.voted_for);
        let durable = self.durable_version();
        let reply = self.replies.take(self.is_durable(), durable.is_some())?;
        let body = match reply.answer {
            Answer::PreVote(granted) => Body::PreVoted { granted, id: self.record.state.id },
            Answer::Vote(false) => Body::Voted { report: None },
            Answer::Vote(true) | Answer::VoteAndPreVote => {
                Body::Voted { report: Some(self.report_for(now.mono, reply.to.id)) }
            }
            Answer::Ack { number, bounded, .. } => {
                let (id, resigns) =
                    (durable.unwrap_or(Version::ZERO), self.participation.is_leaving);
                Body::Ack(Ack { number, id, bounded, resigns })
            }
            Answer::Refusal | Answer::Decline => {
                let resigns = reply.answer == Answer::Decline;
                Body::Ack(Ack { number: 0, id: Version::ZERO, bounded: false, resigns })
            }
        };
        Some(Message { cluster: reply.cluster, ..self.message(reply.to, reply.term, body) })
    }

    /// The stored version that this node can acknowledge; `None` if it has to wait for the disk.
    pub(super) fn durable_version(&self) -> Option<Version> {
        if self.is_durable() {
            return Some(self.record.state.id);
        }
        self.record.version_to_acknowledge()
    }
}
