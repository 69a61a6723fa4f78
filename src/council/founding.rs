//! How a council is founded: by one node alone, or by several nodes with the same list of founders.

use super::relation::{is_recovered, origin};
use super::{
    Configuration, Constants, Council, Now, Record, Role, Rule, State, Term, Version, Voters,
};
use crate::address::Address;
use crate::time::Instant;

impl Council {
    /// Whether this node has begun to found a council, alone or with others, and does not have the council's first
    /// version yet.
    #[must_use]
    pub fn is_founding(&self) -> bool {
        !self.has_council() && !self.record.state.configuration.is_empty()
    }

    /// Whether this node can still give up the council that it founds, and join another one.
    ///
    /// - A founder on a list can give up until it has the first version of the council.
    /// - A node that founds alone can give up until it commits that version: before the commit, no other node has it.
    ///   After a restart, [`may_have_given_up_founding`](Self::may_have_given_up_founding) applies instead.
    pub(crate) fn can_give_up_founding(&self) -> bool {
        self.is_founding() || self.founds_alone && self.committed == Version::ZERO
    }

    /// Whether the founder of a council with this version may still give it up. The first release never does, and its
    /// terms begin at 1.
    pub(crate) fn may_be_given_up(&self, version: Version) -> bool {
        version.seq == 1 && !version.term.is_counted_from_1(self.least_term)
    }

    /// Whether this node has founded its council alone since its start, and has followed no other leader.
    pub(crate) const fn has_founded_alone(&self) -> bool {
        self.founds_alone
    }

    /// Whether this node founded its council alone, and may have given it up before a restart. The node cannot know: it
    /// may have stopped before its disk stored that the council was given up. See "Alone" in `docs/council.md`.
    pub(crate) fn may_have_given_up_founding(&self) -> bool {
        self.is_at_first_version() && self.is_only_voter() && self.committed == Version::ZERO
    }

    /// Whether the founders of this node's council may have given it up, and joined another one. This is possible only
    /// before the council has a second version. The section "After the first version" of `docs/council.md` has the
    /// conditions.
    pub(crate) fn may_have_been_given_up(&self) -> bool {
        let configuration = &self.record.state.configuration;
        let is_here = |id| self.peers.get(id).is_none_or(|peer| !peer.is_elsewhere);
        self.may_have_given_up_founding()
            || self.is_at_first_version()
                && (!configuration.contains(self.settings.me.id)
                    || !configuration.has_quorum(&is_here))
    }

    /// Whether this node has the first version of its council, and no later one. The first version after a forced
    /// recovery does not count.
    pub(super) fn is_at_first_version(&self) -> bool {
        let Record { cluster, state, .. } = self.record();
        self.has_council() && !is_recovered(*cluster) && state.id.seq == 1
    }

    /// Notes that the node `id` belongs to another council. Such a node does not vote in this council.
    pub(crate) fn note_elsewhere(&mut self, id: u64) {
        self.peers.note_elsewhere(id, true);
    }

    /// If this node may have given up its council, it starts no election before `until`. This leaves time to join
    /// another council.
    pub(crate) fn wait_for_other_council(&mut self, now: &Now, until: Instant) {
        if self.may_have_given_up_founding() && until > self.election.earliest_at() {
            self.election.set_earliest(until);
            self.step_down(now);
            self.restart_election_timeout(now);
        }
    }

    /// Ends the wait of [`wait_for_other_council`](Self::wait_for_other_council) for the next election timeout.
    pub(crate) fn end_wait_for_other_council(&mut self) {
        if self.may_have_given_up_founding() {
            self.election.set_earliest(Instant::ZERO);
        }
    }

    /// The term of the next election. The section "State" of `docs/council.md` has the rules.
    pub(super) fn next_term(&self, now: &Now) -> Term {
        // The tokens of locks depend on the number of the term, and not on its generation. They must not fall, so the
        // number does not fall when the generation rises.
        let next = self.record.term.next().with_number_at_least(self.record.state.id.term);
        if !self.follows(Rule::TermsFromTime) {
            next
        } else if self.is_founding() {
            next.greatest_parts(self.least_term).greatest_parts(self.least_term_of_most_founders())
        } else if self.may_have_given_up_founding() && self.is_behind_announced() {
            // This founder may never have led, and has heard of greater tokens since its restart.
            next.greatest_parts(self.greatest_announced.next())
                .with_number_at_least(self.least_term)
        } else if self.may_lack_terms_above(next) || next.is_counted_from_1(self.least_term) {
            // After a restart, the disks may be from a backup, which lacks the last terms. Tokens still have to rise,
            // so the number is at least the Unix time. The same applies to a council of the first release, which
            // counts its terms from 1. The generation stays the same: a later one would look like a forced recovery.
            next.with_number_at_least(self.least_term.max(self.least_term_of_voters(now.mono)))
        } else {
            // This is usually the very next term: a new leader inherits locks only from the term right before its own.
            next.with_number_at_least(self.least_term_of_voters(now.mono))
        }
    }

    /// The greatest least term that most founders reach. They tell theirs with their pre-votes, so a single clock that
    /// is behind does not lower the tokens. A single one that is ahead has no effect here either.
    fn least_term_of_most_founders(&self) -> Term {
        let told = |id| self.peers.get(id).map_or(self.least_term, |it| it.least_term);
        let is_reached =
            |term: &Term| self.record.state.configuration.has_quorum(&|id| told(id) >= *term);
        let most = self.peers.iter().map(|it| it.least_term).filter(is_reached).max();
        most.filter(|_| self.follows(Rule::TimeOfMostFounders)).unwrap_or(Term::ZERO)
    }

    /// The version that this leader proposes next. The tokens of locks begin with the version's
    /// [`lock_block`](Version::lock_block). This block rises with each version, but as little as possible. It must not
    /// get ahead of the Unix time, from which a council that replaces this one takes its first tokens.
    pub(super) fn next_version(&self) -> Version {
        let Record { term, state, .. } = self.record.get();
        // Only the first version has `seq` 1. A forced recovery sets `seq` to 0, so that a first version follows. A
        // founder that has not committed its first version proposes it again.
        let is_first =
            !self.has_council() || state.id.seq == 0 || self.may_have_given_up_founding();
        let least_seq = self.block_to_exceed().saturating_add(1).saturating_sub(term.number());
        Version { term: *term, seq: if is_first { 1 } else { least_seq.max(2) } }
    }

    /// The founders on the list that have not agreed to the founding yet. A live founder that never agrees has another
    /// list, or cannot vote.
    pub fn missing_founders(&self) -> impl Iterator<Item = Address> {
        let is_asking = self.is_founding() && self.role == Role::PreCandidate;
        let asked = self.peers.iter().map(|peer| peer.voter).filter(move |_| is_asking);
        asked.filter(|voter| !self.election.has_pre_vote(voter.id)).map(|voter| voter.address)
    }

    /// Sets the least term for a council that this node founds or recovers, and for the first elections after a
    /// restart. Pass [`Term::at_unix_secs`] of the present time. Then new fencing tokens are greater than all earlier
    /// ones, even if no node remembers those.
    pub const fn set_least_term(&mut self, term: Term) {
        self.least_term = term;
    }

    /// Notes a version that a member has announced, of any council. A resource may have seen the fencing tokens of this
    /// version. So this node takes greater ones when it founds, recovers or overtakes a council, even if the clock is
    /// behind them.
    pub(crate) fn note_announced_version(&mut self, version: Version) {
        self.greatest_announced =
            self.greatest_announced.greatest_parts(version.term.raised_by(version.seq));
    }

    /// Whether a member has announced greater fencing tokens than those of this node's term, for a leader or for locks.
    pub(crate) fn is_behind_announced(&self) -> bool {
        self.record.term.greatest_parts(self.greatest_announced) > self.record.term
    }

    /// Founds a council with this node as its only voter. `cluster` is the new cluster id: the section "State" of
    /// `docs/council.md` says how to draw it. Returns `false`, and changes nothing, if the node belongs to a council
    /// already, or an argument is invalid.
    pub fn found(&mut self, now: &Now, cluster: u64, constants: Constants) -> bool {
        let me = [self.settings.me].into_iter().collect();
        let has_begun = self.begin_founding(cluster, me, Version::ZERO, constants);
        if has_begun {
            self.start_election(now);
        }
        has_begun
    }

    /// Founds a council together with other nodes, which have the same list of founders. `list` is a hash of this list.
    /// If a founder restarts with another id, call this again with the new id. Returns `false`, and changes nothing, if
    /// the node belongs to a council already, is no founder, or an argument is invalid.
    ///
    /// Each founder has to keep its record on a disk. Founders that forget their council at a restart could found a
    /// second one, with another leader.
    pub fn found_with(
        &mut self,
        now: &Now,
        cluster: u64,
        founders: &Voters,
        list: u32,
        constants: Constants,
    ) -> bool {
        // Founders vote only for candidates with the same version. So the version contains the hash of their list.
        let id = Version { term: Term::ZERO, seq: 1 + u64::from(list) };
        let state = &self.record.state;
        let is_same = state.id == id && state.configuration.old_set() == founders;
        let is_founder = founders.contains(&self.settings.me);
        let is_sound = Configuration::from_parts(founders.clone(), Voters::new()).is_some();
        if is_same
            || !is_founder
            || !is_sound
            || !self.begin_founding(cluster, founders.clone(), id, constants)
        {
            return is_same;
        }
        self.step_down(now);
        self.update_peers();
        self.restart_election_timeout(now);
        true
    }

    fn begin_founding(
        &mut self,
        cluster: u64,
        founders: Voters,
        id: Version,
        constants: Constants,
    ) -> bool {
        let belongs = self.has_council() || self.awaits_state();
        if belongs || origin(cluster) == 0 || !constants.are_valid() {
            return false;
        }
        self.founds_alone = founders.len() == 1;
        self.count_marks_as_announced();
        if self.is_behind_announced() {
            // The first election has a later term, whichever founder begins it.
            self.record.enter_term(self.record.term.greatest_parts(self.greatest_announced));
        }
        let configuration = Configuration::of(founders);
        self.record.change(|record| {
            record.cluster = cluster;
            record.state = State { id, configuration, constants, release: None };
        });
        true
    }

    /// Whether a candidate with this version belongs to no council yet, and does not have the same list of founders as
    /// this node.
    pub(super) fn has_other_founders(&self, version: Version) -> bool {
        let is_same = version == self.record.state.id && version != Version::ZERO;
        version.term == Term::ZERO && !is_same
    }
}
