//! The record of a node. While the disk writes a newer record, this module knows which version of the replicated state
//! is durable.

use core::ops::Deref;

use heapless::Vec;

use crate::council::record::Record;
use crate::council::term::{NOBODY, Term, Version};

/// During a write, a voter remembers at most this many versions. If there are more, the voter forgets the earlier ones,
/// and acknowledges none until a later one is durable.
const VERSIONS: usize = 4;

/// A version of the replicated state that may be on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct StoredVersion {
    /// The number of the change that put this version into the record.
    change: u64,
    /// The term of the record after that change. It may be later than the term in `id`.
    term: Term,
    id: Version,
    /// The longest [promise](crate::council::promise) that this version allows. A node that restarts with this version
    /// assumes that it made this promise.
    promise_ms: u32,
}

/// A [`Record`] whose changes are numbered.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct DurableRecord {
    record: Record,
    /// The number of the last change.
    changes: u64,
    /// The last change that is durable.
    confirmed: u64,
    /// The durable version, then the later ones. The durable one is missing until the first write has ended. It is also
    /// missing after a full list was cleared, until a later version is durable.
    versions: Vec<StoredVersion, VERSIONS>,
}

impl Deref for DurableRecord {
    type Target = Record;

    fn deref(&self) -> &Record {
        &self.record
    }
}

impl DurableRecord {
    pub(crate) const EMPTY: Self =
        Self { record: Record::EMPTY, changes: 0, confirmed: 0, versions: Vec::new() };

    /// The record with which a node starts. The node always writes it again: the node id in it may be new, or the
    /// record may come from the system's cache and not be on the disk yet.
    pub(crate) fn new(record: Record) -> Self {
        let mut this = Self { record, ..Self::EMPTY };
        this.note_change();
        this
    }

    pub(crate) const fn get(&self) -> &Record {
        &self.record
    }

    /// Changes the record. No vote and no acknowledgement may depend on the change until it is durable.
    pub(crate) fn change(&mut self, change: impl FnOnce(&mut Record)) {
        change(&mut self.record);
        self.note_change();
    }

    /// Enters a later term, in which this node has not voted yet.
    pub(crate) fn enter_term(&mut self, term: Term) {
        self.change(|record| {
            record.term = term;
            record.voted_for = NOBODY;
        });
    }

    fn note_change(&mut self) {
        self.changes += 1;
        let Record { term, state, .. } = &self.record;
        let version = StoredVersion {
            change: self.changes,
            term: *term,
            id: state.id,
            promise_ms: state.constants.promise_ms,
        };
        let is_same =
            |last: &StoredVersion| StoredVersion { change: version.change, ..*last } == version;
        if self.versions.last().is_some_and(is_same) {
            return;
        }
        if self.versions.is_full() {
            self.versions.clear();
        }
        // There is room, because a full list is cleared above.
        let _ = self.versions.push(version);
    }

    /// Notes that the disk has the record as it was after this change.
    pub(crate) fn confirm(&mut self, change: u64) {
        self.confirmed = self.confirmed.max(change.min(self.changes));
        let is_durable = |version: &StoredVersion| version.change <= self.confirmed;
        if let Some(newest) = self.versions.iter().rposition(is_durable) {
            // A restart would find this version or a later one, so the earlier ones no longer matter.
            let mut at = 0;
            self.versions.retain(|_| {
                at += 1;
                at > newest
            });
        }
        // If there is only one version, and it is durable, the value of its `change` has no effect. Here it becomes
        // the last durable change, so that the model checker sees councils as equal if they behave alike.
        if let [version] = self.versions.as_mut_slice() {
            version.change = version.change.max(self.confirmed);
        }
    }

    pub(crate) const fn is_durable(&self) -> bool {
        self.changes == self.confirmed
    }

    /// The record and the number of its last change, if the disk does not have this change yet.
    pub(crate) fn poll_persist(&self) -> Option<(u64, &Record)> {
        (!self.is_durable()).then_some((self.changes, &self.record))
    }

    /// Whether the disk has the newest version of the replicated state, although it may lack the newest term or vote.
    pub(crate) fn has_durable_version(&self) -> bool {
        let newest = self.record.state.id;
        let is_stored = |it: &StoredVersion| it.change <= self.confirmed && it.id == newest;
        newest.term > Term::ZERO && self.versions.first().is_some_and(is_stored)
    }

    /// The version that a voter can acknowledge while it writes a newer one; `None` = it has to wait for the disk.
    pub(crate) fn version_to_acknowledge(&self) -> Option<Version> {
        let durable = self.versions.first().filter(|version| version.change <= self.confirmed)?;
        let holds = durable.term == self.record.term && durable.id.term > Term::ZERO;
        holds.then_some(durable.id)
    }

    /// The least `promise_ms` that a restart could find on the disk, once there is a
    /// [version to acknowledge](Self::version_to_acknowledge). After the restart, the voter would assume a promise of
    /// this length only.
    pub(crate) fn least_promise_ms(&self) -> u32 {
        self.versions.iter().map(|version| version.promise_ms).min().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(seq: u64) -> Version {
        Version { term: Term::ZERO.next(), seq }
    }

    fn store(record: &mut Record, seq: u64, promise_ms: u32) {
        record.term = version(seq).term;
        record.state.id = version(seq);
        record.state.constants.promise_ms = promise_ms;
    }

    /// The record of a voter that has stored version 1, and is writing later versions. `promises_ms` has the longest
    /// promise of each later version.
    fn writing(promises_ms: &[u32]) -> DurableRecord {
        let mut record = DurableRecord::EMPTY;
        record.change(|record| store(record, 1, 1_000));
        record.confirm(1);
        for (seq, promise_ms) in (2..).zip(promises_ms) {
            record.change(|record| store(record, seq, *promise_ms));
        }
        record
    }

    #[test]
    fn stored_version_is_acknowledged_until_the_next_one_is_stored() {
        let mut record = writing(&[1_000, 1_000]);
        assert_eq!(record.poll_persist().map(|(change, _)| change), Some(3));
        assert_eq!(record.version_to_acknowledge(), Some(version(1)));
        record.confirm(2);
        assert_eq!(record.version_to_acknowledge(), Some(version(2)));
        record.confirm(3);
        assert!(record.poll_persist().is_none() && record.is_durable());
    }

    #[test]
    fn least_promise_is_that_of_any_version_that_a_restart_could_find() {
        let mut rising = writing(&[2_000]);
        assert_eq!(rising.least_promise_ms(), 1_000);
        rising.confirm(2);
        assert_eq!(rising.least_promise_ms(), 2_000);
        // The disk may already have version 2, which has a shorter promise than the versions 1 and 3.
        assert_eq!(writing(&[500, 1_000]).least_promise_ms(), 500);
    }

    #[test]
    fn version_is_not_acknowledged_if_a_restart_would_find_an_older_term() {
        let mut later_term = writing(&[1_000]);
        later_term.change(|record| record.term = record.term.next());
        assert_eq!(later_term.version_to_acknowledge(), None);
    }

    #[test]
    fn voter_with_too_many_versions_waits_until_the_last_one_is_durable() {
        let mut record = writing(&[1_000; 4]);
        assert_eq!(record.version_to_acknowledge(), None);
        record.confirm(4);
        assert_eq!(record.version_to_acknowledge(), None);
        record.confirm(5);
        assert!(record.is_durable());
    }
}
