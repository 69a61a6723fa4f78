//! The history of a council: all its versions and leaders, with checks that they fit together. The random walks in this
//! folder use it, and so does the simulator in `tests/sim`.

use std::collections::{BTreeMap, BTreeSet};

use midge::council::{
    Ack, Body, Constants, Council, Message, NOBODY, Record, Role, State, Term, Version,
};

/// How often each kind of change has happened. If a kind has never happened, the test fails, because it has not checked
/// that kind.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) elections: u64,
    /// Joint configurations that were proposed.
    pub(crate) joint_begun: u64,
    /// Joint configurations after which only the new voters remained.
    pub(crate) joint_committed: u64,
    /// Joint configurations after which only the old voters remained.
    pub(crate) joint_abandoned: u64,
    /// Leaderships that were released for a transfer.
    pub(crate) releases: u64,
    /// Changes of the constants.
    pub(crate) constants: u64,
}

impl Counts {
    /// Adds the counts of another history.
    pub(crate) fn add(&mut self, other: &Self) {
        self.elections += other.elections;
        self.joint_begun += other.joint_begun;
        self.joint_committed += other.joint_committed;
        self.joint_abandoned += other.joint_abandoned;
        self.releases += other.releases;
        self.constants += other.constants;
    }
}

/// The history of one council.
#[derive(Debug, Default)]
pub(crate) struct Chronicle {
    /// The node id of the leader in each term.
    leaders: BTreeMap<Term, u64>,
    versions: BTreeMap<Version, State>,
    /// The version that each version was made from.
    parents: BTreeMap<Version, Version>,
    committed: BTreeSet<Version>,
    pub(crate) counts: Counts,
}

impl Chronicle {
    /// Checks one node after each of its steps. A term has one leader, a version has one content, and each
    /// committed version descends from the one before.
    pub(crate) fn check_node(&mut self, council: &Council) -> Result<(), String> {
        let record = council.record();
        let id = record.state.id;
        if council.role() == Role::Leader {
            match self.leaders.insert(record.term, record.node) {
                None => self.check_first_version(record.term, id)?,
                Some(other) if other != record.node => {
                    return Err(format!("two leaders in {:?}", record.term));
                }
                Some(_) => {}
            }
        }
        if id == Version::ZERO {
            return Ok(());
        }
        let known = self.versions.entry(id).or_insert_with(|| record.state.clone());
        let State { id: _, configuration, constants: _, release } = &record.state;
        let is_known = known.configuration == *configuration && known.release == *release;
        // A replaced voter gets no new version. But it learns a longer promise, or the constants of a later version
        // with a shorter one, and stores that in the version that it has.
        let own = record.state.constants;
        let has_constants = |(_, it): (_, &State)| {
            let promise_ms = it.constants.promise_ms;
            it.constants == Constants { promise_ms, ..own } && own.promise_ms >= promise_ms
        };
        if !is_known || !self.versions.range(id..).any(has_constants) {
            return Err(format!("two contents of {id:?}"));
        }
        // After a forced recovery, the last version that the node knows to be committed is still one of the earlier
        // council. It has an earlier generation, and does not belong to this history.
        let committed = council.committed();
        let is_own = committed.term.generation() == record.term.generation();
        if is_own && self.committed.insert(committed) {
            self.check_descent(committed)
        } else {
            Ok(())
        }
    }

    /// Checks the first version of a new leader: it has to descend from all versions that were committed in earlier
    /// terms.
    fn check_first_version(&mut self, term: Term, first: Version) -> Result<(), String> {
        self.counts.elections += 1;
        for committed in self.committed.iter().filter(|c| c.term < term) {
            if !self.descends(first, *committed) {
                return Err(format!("{term:?} began at {first:?} without {committed:?}"));
            }
        }
        Ok(())
    }

    /// The last term in which a node was elected.
    pub(crate) fn last_elected(&self) -> Term {
        self.leaders.last_key_value().map_or(Term::ZERO, |(term, _)| *term)
    }

    /// Notes that a leader has made the version `to` from the version `from`.
    pub(crate) fn note_proposal(&mut self, from: &State, to: &State) {
        if from.id == to.id || self.parents.contains_key(&to.id) {
            return;
        }
        self.parents.insert(to.id, from.id);
        self.versions.entry(to.id).or_insert_with(|| to.clone());
        let (before, after) = (&from.configuration, &to.configuration);
        let counts = &mut self.counts;
        counts.joint_begun += u64::from(!before.is_joint() && after.is_joint());
        if before.is_joint() && !after.is_joint() {
            let abandoned = before.old_set() == after.old_set();
            counts.joint_abandoned += u64::from(abandoned);
            counts.joint_committed += u64::from(!abandoned);
        }
        counts.releases += u64::from(from.release != to.release);
        counts.constants += u64::from(from.constants != to.constants && from.id != Version::ZERO);
    }

    /// Whether a version was made from another one, directly or through others.
    fn descends(&self, new: Version, old: Version) -> bool {
        let mut at = new;
        while at > old {
            match self.parents.get(&at) {
                Some(parent) => at = *parent,
                None => break,
            }
        }
        at == old || old == Version::ZERO
    }

    /// Checks a newly committed version against all others: of two committed versions, the later one has to descend
    /// from the earlier one.
    fn check_descent(&self, added: Version) -> Result<(), String> {
        for other in &self.committed {
            let (old, new) = if *other < added { (*other, added) } else { (added, *other) };
            if !self.descends(new, old) {
                return Err(format!("{new:?} does not descend from {old:?}"));
            }
        }
        Ok(())
    }
}

/// Whether the sender may send this message. After a crash, a node must still know for whom it voted and which
/// version it acknowledged. So `durable`, its record on disk, must already contain that vote or version. A leader
/// has voted for itself, and a candidate has the version that it names. A refusal needs no record: `Voted` without a
/// report, or `Ack` with the number 0.
pub(crate) fn may_send(durable: Option<&Record>, message: &Message) -> bool {
    let holds = match &message.body {
        Body::Voted { report: Some(_) } => {
            durable.is_some_and(|r| r.term == message.term && r.voted_for == message.to.id)
        }
        // A candidate may ask during the write of its own vote, but it is not elected before the end of that write.
        Body::Vote { id, .. } => {
            durable.is_some_and(|r| r.cluster == message.cluster && r.state.id == *id)
        }
        Body::Append(_) => {
            durable.is_some_and(|r| r.term == message.term && r.voted_for == message.from.id)
        }
        Body::Ack(Ack { number, id, .. }) if *number != 0 => {
            durable.is_some_and(|r| r.term == message.term && r.state.id == *id)
        }
        _ => true,
    };
    holds && message.from.id != NOBODY
}
