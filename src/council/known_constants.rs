//! Each member keeps the newest constants that it has heard of, because any member may have to recover the council.

use super::{Constants, Council, LostCouncil, Rule, Term, Version};

/// The constants of a council in one version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct KnownConstants {
    /// That version; [`Version::ZERO`] = no constants are known.
    pub id: Version,
    /// Its constants.
    pub constants: Constants,
}

impl KnownConstants {
    /// No constants are known.
    pub const NONE: Self = Self { id: Version::ZERO, constants: Constants::NONE };

    /// Whether these are constants of a council that has been founded.
    pub(super) fn is_valid(&self) -> bool {
        self.id.term > Term::ZERO && self.constants.are_valid()
    }
}

impl Council {
    /// The newest constants of this node's council.
    pub(crate) fn known_constants(&self) -> KnownConstants {
        let (state, kept) = (&self.record.state, self.kept_constants());
        let own = KnownConstants { id: state.id, constants: state.constants };
        if self.has_vote() && own.id > kept.id && own.is_valid() { own } else { kept }
    }

    /// The same without the record. After an upgrade, this stays empty for a while, so the first election needs no
    /// further write.
    pub(super) fn kept_constants(&self) -> KnownConstants {
        let (cluster, known) = self.known_constants;
        if cluster == self.record.cluster { known } else { KnownConstants::NONE }
    }

    /// Call this when the record has got another version.
    pub(super) fn note_own_constants(&mut self) {
        let state = &self.record.state;
        self.keep_constants(KnownConstants { id: state.id, constants: state.constants });
    }

    /// Keeps constants of this node's council, unless newer ones are known.
    pub(super) fn keep_constants(&mut self, told: KnownConstants) {
        if told.id >= self.known_constants().id && told.is_valid() && self.record.cluster != 0 {
            self.known_constants = (self.record.cluster, told);
        }
    }

    /// A member has told of these constants. `is_current` = they are those of a live leader. Returns `false` if they
    /// are of another council, or outdated.
    pub(crate) fn handle_constants(
        &mut self,
        cluster: u64,
        told: KnownConstants,
        is_current: bool,
    ) -> bool {
        let known = self.known_constants();
        let is_news = told.id > known.id || told.id == known.id && is_current;
        if cluster != self.record.cluster || !is_news || !self.follows(Rule::RememberConstants) {
            return false;
        }
        self.keep_constants(told);
        // Rule 9: the longer promises are over before a version lowers the longest one. But the record may have a
        // promise from an announcement without constants, whose version is not known any more.
        let stored = self.record.state.constants;
        let mut constants = told.constants;
        if !is_current && stored.promise_ms > known.constants.promise_ms {
            constants.promise_ms = constants.promise_ms.max(stored.promise_ms);
        }
        // The first release keeps only the record. Without their version, its constants may be the newer ones.
        let is_newer = told.id > self.record.state.id && (is_current || known.is_valid());
        if is_newer && !self.has_vote() && constants != stored {
            self.record.change(|record| record.state.constants = constants);
        }
        true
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
        let mut chosen = if known.id > state.id { known.constants } else { state.constants };
        if !self.has_vote() {
            chosen = raised(chosen, state.constants);
            chosen.promise_ms = chosen.promise_ms.max(state.constants.promise_ms);
        }
        raised(chosen, given)
    }
}

/// Takes the lease and the drift limit from the `other` constants, each if it is greater than the own one and the
/// default.
fn raised(mut own: Constants, other: Constants) -> Constants {
    if !other.are_valid() {
        return own;
    }
    if other.lease_ms > own.lease_ms.max(Constants::DEFAULT.lease_ms) {
        (own.lease_ms, own.heartbeat_ms) = (other.lease_ms, other.heartbeat_ms);
        own.promise_ms = own.promise_ms.max(other.promise_ms);
    }
    if other.drift_ppm > own.drift_ppm.max(Constants::DEFAULT.drift_ppm) {
        own.drift_ppm = other.drift_ppm;
    }
    own
}
