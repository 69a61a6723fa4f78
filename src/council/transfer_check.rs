//! A leader needs no disks to go on leading, but an election does. So before a transfer, the leader proposes a version,
//! and waits until the voters that would elect its successor have stored it (rule 12 of `docs/council.md`).

use super::local::DiskCheck;
use super::{ChangeError, Council, NOBODY, Now, Role, Rule, Version};
use crate::time::{Duration, Instant};

/// A check lapses if nobody has wanted the transfer for this long. A disk may have failed since then.
const LIFETIME: Duration = Duration::from_secs(3);

/// If any voter may take over, the leader waits this long for the disk of the one that it prefers.
const PREFERENCE_TIME: Duration = Duration::from_secs(5);

/// For how long a failed check counts. That is enough to check each voter, and to change the voters after that.
const FAILURE_MEMORY: Duration = Duration::from_secs(60);

impl Council {
    /// Begins or continues the check for a transfer to the voter `to`, or to any voter if `to` is [`NOBODY`]. Returns
    /// the successor when the check has passed, and `None` until then. `is_urgent` = the quorum needs voters that
    /// stop.
    ///
    /// # Errors
    /// A [`ChangeError`]; nothing has changed.
    pub(crate) fn prepare_transfer(
        &mut self,
        now: &Now,
        to: u64,
        is_urgent: bool,
    ) -> Result<Option<u64>, ChangeError> {
        let Some(check) = self.open_check(now.mono) else {
            let successor = match self.check_transfer(now, to) {
                Err(ChangeError::NotReady) if self.may_be_storing(now.mono, to) => return Ok(None),
                checked => checked?,
            };
            if !self.follows(Rule::CheckDisksBeforeTransfer) {
                return Ok(Some(successor));
            }
            self.end_optional_change();
            self.renew_version(now)?;
            let (version, at) = (self.record.state.id, now.mono);
            let last = self.leadership.disk_check;
            let follows_late_one = last.follows_late_one && at.since(last.wanted_at) < LIFETIME;
            self.leadership.disk_check =
                DiskCheck { version, successor, begun_at: at, wanted_at: at, follows_late_one };
            self.peers.start_links(successor);
            return Ok(None);
        };
        self.leadership.disk_check.wanted_at = now.mono;
        let is_preferred = to == NOBODY && now.mono.since(check.begun_at) < PREFERENCE_TIME;
        let successor =
            match self.check_transfer(now, if is_preferred { check.successor } else { to }) {
                Ok(successor) => successor,
                Err(ChangeError::Busy | ChangeError::NotReady) => return Ok(None),
                Err(error) => return Err(error),
            };
        if successor != check.successor {
            self.leadership.disk_check.successor = successor;
            self.peers.start_links(successor);
        }
        // If the successor fails, a leader with a disk is elected again.
        let needs_links = !self.is_durable() && self.follows(Rule::CheckLinksBeforeTransfer);
        let can_vote = |id| {
            self.has_newest(id)
                && self.is_answering(now.mono, id)
                && (!needs_links
                    || self.peers.get(id).is_some_and(|peer| peer.is_linked)
                        && self.can_elect_alone(id))
        };
        let has_passed = self.has_quorum(&can_vote);
        let is_late = needs_links && now.mono.since(check.begun_at) >= PREFERENCE_TIME;
        // The leader bets on disks that are so slow only if voters go that the council needs.
        let must_go = is_urgent || self.is_any_voter_leaving() || self.is_stopping();
        if !is_late || has_passed && check.follows_late_one && must_go {
            return Ok(has_passed.then_some(successor));
        }
        // A disk may have failed since its write, so the next call begins a new check.
        self.leadership.disk_check.version = Version::ZERO;
        self.leadership.disk_check.follows_late_one = has_passed;
        if !has_passed {
            self.peers.note_failed_check(now.mono, successor);
        }
        Ok(None)
    }

    /// Whether this voter answers, and may still be storing a version that the others have just committed.
    fn may_be_storing(&self, now: Instant, id: u64) -> bool {
        self.record.state.configuration.contains(id)
            && id != self.settings.me.id
            && !self.has_newest(id)
            && self.is_answering(now, id)
            && now.since(self.leadership.proposed_at) < PREFERENCE_TIME
    }

    /// When the voter `id` has last failed to reach a quorum in a check; `None` if it has not done so lately.
    pub(crate) fn failed_check_at(&self, now: Instant, id: u64) -> Option<Instant> {
        let failed_at = self.peers.get(id)?.failed_check_at;
        (failed_at != Instant::ZERO && now.since(failed_at) < FAILURE_MEMORY).then_some(failed_at)
    }

    /// Whether this leader has stored a version that is not committed, although a quorum answers.
    pub(crate) fn awaits_disks(&self, now: Instant) -> bool {
        self.role == Role::Leader
            && self.is_durable()
            && self.committed < self.record.state.id
            && self.has_quorum(&|id| self.is_answering(now, id))
    }

    pub(super) fn open_check(&self, now: Instant) -> Option<DiskCheck> {
        let check = self.leadership.disk_check;
        let is_open = self.role == Role::Leader
            && check.version == self.record.state.id
            && now.since(check.wanted_at) < LIFETIME;
        is_open.then_some(check)
    }

    /// The version of the check and the node id of the successor, while the disk of this leader lacks that version.
    pub(crate) fn links_to_check(&self, now: Instant) -> Option<(Version, u64)> {
        self.open_check(now).filter(|_| !self.is_durable()).map(|it| (it.version, it.successor))
    }

    /// That successor has reached the voter `id`.
    pub(crate) fn note_link(&mut self, id: u64) {
        self.peers.note_link(id);
    }
}
