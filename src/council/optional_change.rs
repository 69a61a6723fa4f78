//! A leader replaces a healthy voter only by a member that has shown that it can take part in an election: its disk is
//! fast, and it reaches the other voters. "Placement" in rule 7 of `docs/council.md` has the rules.

use super::local::Stage;
use super::{ChangeError, Council, Now, Rule, Voters};
use crate::time::Duration;

/// The learner of an optional change has this long. A slower disk would delay each election that needs it.
const TRIAL_TIME: Duration = Duration::from_millis(2_500);

impl Council {
    /// Like [`change_voters`](Self::change_voters), with one learner that the council can do without.
    ///
    /// # Errors
    /// A [`ChangeError`]; nothing has changed.
    pub(crate) fn try_voters(&mut self, now: &Now, target: &Voters) -> Result<(), ChangeError> {
        // The leader checks the links of one node at a time.
        if self.change.stage() != Stage::None || self.open_check(now.mono).is_some() {
            return Err(ChangeError::Busy);
        }
        self.change_voters(now, target)?;
        let learner = self.learners().next().map(|it| it.id);
        if let Some(id) = learner.filter(|_| self.follows(Rule::TestOptionalLearner)) {
            self.peers.start_links(id);
            self.change.make_optional(now.mono + TRIAL_TIME);
            // The learner may have the present version already, and would not have to write.
            self.renew_version(now)?;
        }
        Ok(())
    }

    /// Gives up such a change, unless it is proposed already.
    pub(super) fn end_optional_change(&mut self) {
        if self.optional_learner().is_some() {
            self.end_change();
        }
    }

    /// The node id of the learner of an optional change.
    pub(super) fn optional_learner(&self) -> Option<u64> {
        let learner = self.learners().next().map(|it| it.id);
        learner.filter(|_| self.change.is_optional())
    }

    /// Whether that learner has not reached all of its fellow voters yet.
    pub(super) fn awaits_links(&self) -> bool {
        let mut peers = self.change.target().iter().filter_map(|it| self.peers.get(it.id));
        self.change.is_optional() && peers.any(|peer| !peer.is_linked)
    }
}
