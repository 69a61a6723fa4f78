//! Each member keeps the newest constants that it has heard of, because any member may have to recover the council.

use super::{Constants, Council, Rule, Term, Version};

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
        let stored_ms = self.record.state.constants.promise_ms;
        let is_superseded = is_current || stored_ms <= known.constants.promise_ms;
        let is_lower = told.id > self.record.state.id && told.constants.promise_ms < stored_ms;
        if is_superseded && is_lower && !self.has_vote() {
            self.record.change(|record| record.state.constants = told.constants);
        }
        true
    }

    /// The constants with which this node would recover its council. It may have missed a change, so it takes the lease
    /// and the drift limit from the `given` ones, each if it is greater than the known one and the default.
    pub(crate) fn constants_for_recovery(&self, given: Constants) -> Constants {
        let (state, known) = (&self.record.state, self.known_constants());
        let mut chosen = if known.id > state.id { known.constants } else { state.constants };
        chosen.promise_ms = chosen.promise_ms.max(state.constants.promise_ms);
        if !given.are_valid() {
            return chosen;
        }
        if given.lease_ms > chosen.lease_ms.max(Constants::DEFAULT.lease_ms) {
            (chosen.lease_ms, chosen.heartbeat_ms) = (given.lease_ms, given.heartbeat_ms);
            chosen.promise_ms = chosen.promise_ms.max(given.promise_ms);
        }
        if given.drift_ppm > chosen.drift_ppm.max(Constants::DEFAULT.drift_ppm) {
            chosen.drift_ppm = given.drift_ppm;
        }
        chosen
    }
}
