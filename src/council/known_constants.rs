//! Each member keeps the newest constants that it has heard of, because any member may have to recover the council.
//!
//! A longer lease and a greater drift limit are safe. So only a live leader lowers them, and without one, the greatest
//! values count. A longer promise delays a recovery, so the newest committed version decides on that.

use super::replicated::PROMISE_MS_MAX;
use super::{Constants, Council, LostCouncil, OfCouncil, Rule, Term, Version};

/// The constants of a council in a committed version. The lease and the drift limit may be those of another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct KnownConstants {
    /// That version; [`Version::ZERO`] = no constants are known. With `seq` 0, their version is not known.
    pub id: Version,
    /// Its constants.
    pub constants: Constants,
}

impl KnownConstants {
    /// No constants are known.
    pub const NONE: Self = Self { id: Version::ZERO, constants: Constants::NONE };

    /// Whether these are constants of a council that has been founded.
    pub(crate) fn is_valid(&self) -> bool {
        self.id.term > Term::ZERO && self.constants.are_valid()
    }

    /// These constants, but with the lease of the `other` ones if that is shorter, and of the same version.
    pub(crate) fn with_shorter_lease_of(mut self, other: Self) -> Self {
        let Constants { lease_ms, heartbeat_ms, .. } = other.constants;
        if self.id == other.id && lease_ms < self.constants.lease_ms {
            self.constants = Constants { lease_ms, heartbeat_ms, ..self.constants };
        }
        self
    }
}

/// The `seq` of an [`AnnouncedPromise`] whose version is not known.
const UNDATED: u64 = u64::MAX;

/// The longest promise in an announcement that has come without its constants, as from a node of the first release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct AnnouncedPromise {
    /// The constants of this version, or of a later one, replace the promise.
    pub id: Version,
    /// In milliseconds.
    pub promise_ms: u32,
}

impl AnnouncedPromise {
    /// No such promise is known.
    pub const NONE: Self = Self { id: Version::ZERO, promise_ms: 0 };
}

impl Council {
    /// The announced promise of this node's council, unless its version is no later than the known constants.
    pub(crate) fn announced_promise(&self) -> AnnouncedPromise {
        let announced = self.announced_promise.of(self.record.cluster);
        announced.filter(|it| it.id > self.known_constants().id).unwrap_or(AnnouncedPromise::NONE)
    }

    /// Keeps the promise of a version of this `cluster`, unless a newer one is known.
    pub(crate) fn keep_announced_promise(&mut self, cluster: u64, told: AnnouncedPromise) {
        let kept = self.announced_promise();
        if cluster != self.record.cluster
            || told.id <= self.known_constants().id.max(self.record.state.id)
            || told.promise_ms > PROMISE_MS_MAX
            || !self.follows(Rule::RememberPromise)
        {
            return;
        }
        if told.id > kept.id {
            self.announced_promise = OfCouncil::new(cluster, told);
        } else if kept.id.seq == UNDATED {
            let promise_ms = kept.promise_ms.max(told.promise_ms);
            self.announced_promise =
                OfCouncil::new(cluster, AnnouncedPromise { promise_ms, ..kept });
        }
    }

    /// The same for a version that may not be committed, so it only raises the promise. With `seq` 0, the version is
    /// not known, and only a live leader or a later term replaces the promise.
    pub(crate) fn keep_longer_promise(&mut self, cluster: u64, mut told: AnnouncedPromise) {
        if told.id.seq == 0 {
            let known = self.known_constants().id.max(self.announced_promise().id);
            told.id =
                Version { term: told.id.term.max(known.term).max(self.record.term), seq: UNDATED };
        }
        if told.promise_ms > self.constants_for_recovery(Constants::NONE).promise_ms {
            self.keep_announced_promise(cluster, told);
        }
    }

    /// The newest constants of this node's council.
    pub(crate) fn known_constants(&self) -> KnownConstants {
        self.known_constants.of(self.record.cluster).unwrap_or(KnownConstants::NONE)
    }

    /// What this node tells the members. The first release keeps only the record, whose constants then lack a version.
    /// A node that [guesses](Self::guesses_generation) names no version either, so that its council ignores the guess.
    pub(crate) fn constants_to_tell(&self) -> KnownConstants {
        let (known, stored) = (self.known_constants(), self.record.state.constants);
        if known.is_valid() {
            let id =
                if self.guesses_generation() { Version { seq: 0, ..known.id } } else { known.id };
            KnownConstants { id, constants: raised_within_promise(known.constants, stored) }
        } else {
            KnownConstants { id: Version { term: self.record.term, seq: 0 }, constants: stored }
        }
    }

    /// Call this when a version has been committed.
    pub(super) fn note_committed_constants(&mut self) {
        let state = &self.record.state;
        if self.committed == state.id && state.id > self.known_constants().id {
            self.keep_constants(KnownConstants { id: state.id, constants: state.constants });
        }
    }

    /// Keeps constants of this node's council, unless newer ones are known.
    pub(super) fn keep_constants(&mut self, told: KnownConstants) {
        if told.id >= self.known_constants().id
            && told.id.seq > 0
            && told.is_valid()
            && self.record.cluster != 0
        {
            self.known_constants = OfCouncil::new(self.record.cluster, told);
        }
    }

    /// A member has told of these constants. `is_current` = they are those of a live leader.
    pub(crate) fn handle_constants(&mut self, told: KnownConstants, is_current: bool) {
        let (before, stored) = (self.known_constants(), self.record.state.constants);
        if is_current && told.id < before.id || !self.follows(Rule::RememberConstants) {
            return;
        }
        let is_newer = told.id.seq > 0 && told.id > before.id;
        let (mut known, other) =
            if is_newer || is_current { (told, before) } else { (before, told) };
        if !is_current {
            known.constants = raised_within_promise(known.constants, other.constants);
        }
        self.keep_constants(known);
        if is_current {
            self.announced_promise = OfCouncil::new(self.record.cluster, AnnouncedPromise::NONE);
        }
        if self.has_vote() || known.id <= self.record.state.id {
            return;
        }
        let mut constants = known.constants;
        if !is_current {
            // Rule 9: the longer promises are over before a version lowers the longest one. But the record may have a
            // promise whose version is not known.
            if stored.promise_ms > before.constants.promise_ms {
                constants.promise_ms = constants.promise_ms.max(stored.promise_ms);
            }
            constants = raised_within_promise(constants, stored);
        }
        if constants != stored {
            self.record.change(|record| record.state.constants = constants);
        }
    }

    /// The promise of this version, or 0 if the known constants are newer.
    pub(crate) fn current_promise_ms(&self, of: &LostCouncil) -> u32 {
        let is_outdated = of.cluster == self.record.cluster && of.id < self.known_constants().id;
        if is_outdated { 0 } else { of.promise_ms }
    }

    /// The constants with which this node would recover its council. It may have missed a change, so the `given` ones
    /// may raise the lease and the drift limit.
    pub(crate) fn constants_for_recovery(&self, given: Constants) -> Constants {
        let (state, known) = (&self.record.state, self.known_constants());
        let (mut chosen, other) = if known.id > state.id {
            (known.constants, state.constants)
        } else {
            (state.constants, known.constants)
        };
        // Only the promise of a voter's older version is over for certain. Its newer one may never have been committed.
        if !(self.has_vote() && known.id > state.id) {
            chosen.promise_ms = chosen.promise_ms.max(other.promise_ms);
        }
        chosen.promise_ms = chosen.promise_ms.max(self.announced_promise().promise_ms);
        chosen = raised_within_promise(chosen, other);
        if given.are_valid() && given.lease_ms > chosen.lease_ms.max(Constants::DEFAULT.lease_ms) {
            chosen.promise_ms = chosen.promise_ms.max(given.promise_ms);
        }
        raised_within_promise(chosen, given)
    }
}

impl Constants {
    /// Whether the drift limit is greater than the `other` one, and than the default.
    pub(super) fn has_raised_drift_above(self, other: Self) -> bool {
        self.drift_ppm > other.drift_ppm.max(Self::DEFAULT.drift_ppm)
    }
}

/// Takes the lease and the drift limit from the `other` constants, each if it is greater than the own one and the
/// default. The lease also has to fit the own promise.
fn raised_within_promise(mut own: Constants, other: Constants) -> Constants {
    if !other.are_valid() {
        return own;
    }
    if other.lease_ms > own.lease_ms.max(Constants::DEFAULT.lease_ms)
        && other.lease_ms <= own.promise_ms
    {
        (own.lease_ms, own.heartbeat_ms) = (other.lease_ms, other.heartbeat_ms);
    }
    if other.has_raised_drift_above(own) {
        own.drift_ppm = other.drift_ppm;
    }
    own
}
