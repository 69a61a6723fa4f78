//! The state of a `Council`, with one file for each part.

mod attendance;
mod durable;
mod election;
mod id_filter;
mod inquiry;
mod leadership;
mod own_vote;
mod participation;
mod peers;
mod promises;
mod removal;
mod replies;
mod slow_members;
mod voter_change;

pub(crate) use attendance::NEWS_TIME;
pub(super) use attendance::{
    Attendance, FAILURE_TIME, NEWS_MS, shortest_recovery, time_for_old_voters, usual_promise,
};
pub(super) use durable::DurableRecord;
pub(super) use election::{Election, LastLeader};
pub(super) use inquiry::{CLAIM_TIME, OpenInquiry};
pub(super) use leadership::{DiskCheck, EndCheck, Leadership, Transfer};
pub(super) use own_vote::OwnVote;
pub(super) use participation::Participation;
pub(crate) use participation::Rest;
pub(crate) use peers::Gossip;
pub use peers::PeerStatus;
pub(super) use peers::{Peer, Peers};
pub(super) use promises::KeptPromises;
pub(super) use removal::{Removal, RemovalStage};
pub(super) use replies::{Answer, Replies, Reply};
pub(super) use slow_members::SlowMembers;
pub(super) use voter_change::{FailedLearners, Stage, VoterChange};
