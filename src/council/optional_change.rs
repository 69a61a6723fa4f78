//! A leader replaces a healthy voter only by a member whose disk has shown that it is fast. "Placement" in rule 7 of
//! `docs/council.md` has the rules.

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
        // A new version would end the check for a transfer.
        if self.change.stage() != Stage::None || self.open_check(now.mono).is_some() {
            return Err(ChangeError::Busy);
        }
        self.change_voters(now, target)?;
        if self.follows(Rule::TestOptionalLearner) {
            self.change.make_optional(now.mono + TRIAL_TIME);
            // The learner may have the present version already, and would not have to write.
            self.renew_version(now)?;
        }
        Ok(())
    }

    /// Gives up such a change, unless it is proposed already.
    pub(super) fn end_optional_change(&mut self) {
        if self.change.is_optional() && self.awaits_learners() {
            self.end_change();
        }
    }
}
