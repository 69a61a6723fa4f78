//! Which council a node belongs to, and what it does when it learns of another one.

use super::doubt::Doubt;
use super::late_mark::Watch;
use super::local::{OpenInquiry, Removal};
use super::recovery::OtherPromise;
use super::slewed_clocks::MissedVersions;
use super::{
    Announcement, Council, NOBODY, Now, PROMISE_MS_MAX, Record, Relation, Role, Rule, State, Term,
    Version, relation,
};
use crate::time::Instant;

impl Council {
    /// Whether this node has a version of the replicated state.
    #[must_use]
    pub fn has_council(&self) -> bool {
        self.record.state.id.term > Term::ZERO
    }

    /// Whether this node belongs to a council, but does not have its replicated state.
    #[must_use]
    pub fn awaits_state(&self) -> bool {
        self.record.cluster != 0 && self.record.state.configuration.is_empty()
    }

    /// Whether this node has a vote, as far as it knows.
    #[must_use]
    pub fn has_vote(&self) -> bool {
        let configuration = &self.record.state.configuration;
        self.has_council() && configuration.contains(self.settings.me.id) && !self.is_replaced()
    }

    /// Whether this node may still be needed as a voter, although its newest version has another one in its place. This
    /// is so until it knows that this version is committed.
    #[must_use]
    pub fn may_still_have_vote(&self) -> bool {
        let is_committed = self.committed == self.record.state.id || self.is_replaced();
        self.participation.has_removed_itself && !is_committed
    }

    /// Whether this node [has a vote](Self::has_vote), or [may still have one](Self::may_still_have_vote).
    #[must_use]
    pub fn may_be_voter(&self) -> bool {
        self.has_vote() || self.may_still_have_vote()
    }

    /// Whether this node has learned that it was replaced as a voter.
    #[must_use]
    pub const fn is_replaced(&self) -> bool {
        self.participation.is_replaced
    }

    /// Whether another voter has said that it is about to leave.
    #[must_use]
    pub(crate) fn is_other_voter_leaving(&self) -> bool {
        let votes = |id| self.record.state.configuration.contains(id);
        self.peers().any(|other| other.resigns && votes(other.voter.id))
    }

    /// Whether this leader or another voter is about to leave.
    pub(crate) fn is_any_voter_leaving(&self) -> bool {
        self.participation.is_leaving || self.is_other_voter_leaving()
    }

    /// How a council is related to that of this node; [`Relation::Same`] if this node has none yet.
    #[must_use]
    pub fn relation_to(&self, cluster: u64, term: Term) -> Relation {
        let Record { cluster: own, term: own_term, .. } = self.record.get();
        if *own == 0 || self.is_founding() {
            return Relation::Same;
        }
        let mut reached = self.reached_term();
        // After a recovery, the replicated state may still be that of the former council.
        if reached == Term::ZERO || self.can_give_up_recovery() {
            reached = reached.max(*own_term);
        }
        relation((*own, reached), (cluster, term))
    }

    /// The announcement of this council; `None` unless this node leads and has committed the newest version of the
    /// replicated state. Also `None` while this node checks whether the council has ended.
    #[must_use]
    pub fn announcement(&self) -> Option<Announcement> {
        let Record { cluster, term, state, .. } = self.record.get();
        let is_newest = self.committed == state.id && state.id.term == *term;
        if self.role != Role::Leader || !is_newest || self.is_checking_end() {
            return None;
        }
        let me = self.settings.me;
        let others = state.configuration.voters().filter(|voter| voter.id != me.id);
        Some(Announcement {
            cluster: *cluster,
            leader_id: me.id,
            id: state.id,
            promise_ms: state.constants.promise_ms,
            addresses: core::iter::once(&me).chain(others).map(|voter| voter.address).collect(),
        })
    }

    /// Whether this node switches to that council as soon as it has a leader.
    pub(crate) fn is_replaced_by(&self, cluster: u64, term: Term) -> bool {
        match self.relation_to(cluster, term) {
            Relation::Successor => true,
            Relation::Rival => self.can_give_up_recovery(),
            _ => false,
        }
    }

    /// This node learns of a council that has a leader. Returns how that council is related to the node's own. A rival
    /// counts as a successor while this node can still give up the recovery of its own council.
    ///
    /// - [`Relation::Successor`]: this node switches to that council.
    /// - [`Relation::Rival`]: the council with the greater cluster id replaces the other one. Its leader starts an
    ///   election in a later generation, and the leader of the other council steps down.
    pub fn handle_announced_council(&mut self, now: &Now, cluster: u64, term: Term) -> Relation {
        if self.is_replaced_by(cluster, term) {
            self.switch_council(now, cluster, term);
            return Relation::Successor;
        }
        let relation = self.relation_to(cluster, term);
        match relation {
            Relation::Rival if cluster > self.record.cluster => self.step_down(now),
            Relation::Rival => self.overtake(now, term),
            _ => {}
        }
        relation
    }

    /// A copy of this node, which has the same node id, has led in `term`. This node enters that term, so that its next
    /// leadership has a greater fencing token.
    pub(crate) fn note_term_of_copy(&mut self, now: &Now, term: Term) {
        if term > self.record.term {
            self.enter_term(now, term);
        }
    }

    /// This node learns whether a committed version lists it as a voter. A node that was replaced starts no more
    /// elections.
    pub fn handle_announced_voters(&mut self, now: &Now, version: Version, is_voter: bool) {
        let State { id: own, configuration, .. } = &self.record.state;
        let is_news =
            version > *own || version == *own && !configuration.contains(self.settings.me.id);
        if !is_voter && is_news && !self.is_replaced() && self.has_council() {
            self.participation.is_replaced = true;
            self.step_down(now);
            self.restart_election_timeout(now);
        }
    }

    /// Stores which council this node belongs to, so that it founds no other one after a restart. To save disk writes,
    /// the node changes its record only if the cluster id is different, the longest promise of the council is longer
    /// than the stored one, the generation is later, or the terms no longer count from 1. A voter stores only a later
    /// generation here. It receives the rest with the replicated state.
    pub fn remember_council(&mut self, now: &Now, cluster: u64, term: Term, promise_ms: u32) {
        let longest_ms = self.record.state.constants.promise_ms;
        let is_known =
            self.has_vote() || self.record.cluster == cluster && promise_ms <= longest_ms;
        let has_risen = term.generation() > self.record.term.generation()
            || !self.has_vote() && self.record.term.is_counted_from_1(term);
        if is_known && !has_risen || promise_ms > PROMISE_MS_MAX {
            return;
        }
        // This node may have a later generation from an ended council. Only the number shows then that this council
        // has begun after that end.
        let term = term.max(self.record.term.with_number_at_least(term));
        if term > self.record.term {
            self.enter_term(now, term);
        }
        if !is_known {
            self.record.change(|record| {
                record.cluster = cluster;
                record.state.constants.promise_ms = longest_ms.max(promise_ms);
            });
        }
    }

    /// The same for an announced version. If this node is new in that council, its own term says nothing of the
    /// generation there.
    pub(crate) fn remember_version(
        &mut self,
        now: &Now,
        cluster: u64,
        id: Version,
        promise_ms: u32,
    ) {
        let is_new = cluster != self.record.cluster;
        self.remember_council(now, cluster, id.term, promise_ms);
        if is_new && id.seq > 0 {
            self.note_reached(cluster, id.term);
        }
    }

    /// A member without a vote stores an announced term whose number is ahead of `present`, the term of the present
    /// time. After a restart, the clock would not tell it that fencing tokens have been so great.
    pub(crate) fn remember_early_term(&mut self, now: &Now, term: Term, present: Term) {
        if !self.has_vote() && term > self.record.term && term.number() > present.number() {
            self.enter_term(now, term);
        }
    }

    /// Leaves the council for another one. The node forgets its replicated state and its vote. So it must not vote in
    /// the old council any more. It refuses the messages of that council, but the old council may later replace the
    /// other one. If this node has a version of the replicated state, call [`replace_id`](Self::replace_id) first: with
    /// a new id, the node has no vote.
    pub fn switch_council(&mut self, now: &Now, cluster: u64, term: Term) {
        self.leave_council(now);
        self.record.change(|record| {
            record.cluster = cluster;
            record.term = term;
            record.voted_for = NOBODY;
        });
        self.note_reached(cluster, term);
    }

    /// Leaves the council, or stops founding one. The node keeps its term and its vote, so that it never votes twice in
    /// a term. It also keeps the constants, which say how long its promises may last (rule 9 of `docs/council.md`).
    pub fn leave_council(&mut self, now: &Now) {
        self.step_down(now);
        self.record.change(|record| {
            record.cluster = 0;
            record.state = State { constants: record.state.constants, ..State::EMPTY };
        });
        self.committed = Version::ZERO;
        self.founds_alone = false;
        self.recovers_from = None;
        self.participation.is_replaced = false;
        self.participation.has_removed_itself = false;
        self.participation.has_old_origin = false;
        self.participation.has_bound_voter = false;
        self.participation.forget_held_claim();
        self.participation.watch = Watch::Off;
        self.other_promise = OtherPromise::NONE;
        self.inquiry = OpenInquiry::NONE;
        self.removal = Removal::NONE;
        self.doubt = Doubt::NONE;
        self.missed = MissedVersions::NONE;
        self.election.forget_leader();
        if self.follows(Rule::ForgetFormerLeader) {
            self.attendance.forget_leader();
        }
        self.election.set_earliest(Instant::ZERO);
        self.update_peers();
        self.restart_election_timeout(now);
    }

    /// This node is about to leave. From now on, its acknowledgements ask the leader to replace it as a voter.
    pub const fn request_replacement(&mut self) {
        self.participation.is_leaving = true;
    }
}
