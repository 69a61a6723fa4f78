//! For how long this node has known no leader. Meanwhile, an operator may have recovered the council by force
//! elsewhere, and the recovered council may have ended.

use crate::council::replicated::Constants;
use crate::time::{Duration, Instant};

/// Old voters may come back and elect a leader. That leader renews its lease until it hears of the recovered council,
/// and the lease may be as long as the longest promise. So the leader of the recovered council waits for that promise
/// and this many milliseconds more.
pub(crate) const NEWS_MS: u32 = 500;
const SHORT_ABSENCE: Duration = Duration::from_millis(NEWS_MS as u64);

/// An operator can recover a council only when voters have failed. Gossip needs at least this long to find that.
pub(crate) const FAILURE_TIME: Duration = Duration::from_secs(1);

/// The longest promise that a recovered node knows for certain. It may not know one that has been raised far above the
/// lease, because that version may not be committed.
fn known_promise(constants: &Constants) -> Duration {
    constants.promise().min(usual_promise(constants))
}

/// The longest promise of a council in which neither an operator nor another council has raised it.
pub(crate) fn usual_promise(constants: &Constants) -> Duration {
    Constants::of_lease(constants.lease_ms).promise()
}

/// How long the leader of a recovered council waits at least.
pub(crate) fn shortest_recovery(constants: &Constants) -> Duration {
    known_promise(constants) + SHORT_ABSENCE
}

/// A node that has been away hears of a recovery within this time, if it reaches a member of the recovered council.
pub(crate) const NEWS_TIME: Duration = Duration::from_millis(1_500);

/// While the voters of a successor are away for this long, old voters can begin to lead after the last lease there.
pub(crate) fn time_for_old_voters(constants: &Constants) -> Duration {
    constants.lease().max(NEWS_TIME)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Attendance {
    /// When this node last led, heard a leader that no longer waited for earlier leases, restarted, or had a
    /// disruption. `None` = none of this has happened.
    present_at: Option<Instant>,
    /// This node has led or heard such a leader of its present council since it started, and since the last disruption.
    has_known_leader: bool,
    /// That leader was one of the lost council: this node has recovered it by force since.
    has_recovered: bool,
    /// When the last disruption was. `None` = a leader has committed a version since then.
    disrupted_at: Option<Instant>,
    /// This node does not lead before this instant, because news of a recovery may be on its way.
    news_until: Instant,
    /// When this node has received its newest version; `None` = before the last restart or disruption.
    version_at: Option<Instant>,
    /// The same for the first version of that term.
    first_version_at: Option<Instant>,
    /// When the disk last finished a write.
    written_at: Instant,
    /// When a voter of the first release has first asked for a pre-vote, after this node has last known a leader.
    asked_at: Option<Instant>,
}

impl Attendance {
    pub(crate) const NONE: Self = Self {
        present_at: None,
        has_known_leader: false,
        has_recovered: false,
        disrupted_at: None,
        news_until: Instant::ZERO,
        version_at: None,
        first_version_at: None,
        written_at: Instant::ZERO,
        asked_at: None,
    };

    pub(crate) const fn after_restart(now: Instant) -> Self {
        Self { present_at: Some(now), ..Self::NONE }
    }

    pub(crate) const fn after_disruption(now: Instant) -> Self {
        Self { disrupted_at: Some(now), ..Self::after_restart(now) }
    }

    /// This node commits a version. Returns whether no leader has done so since a disruption.
    pub(crate) const fn end_disruption(&mut self) -> bool {
        self.disrupted_at.take().is_some()
    }

    pub(crate) fn note_leader(&mut self, now: Instant, constants: &Constants) {
        // Heartbeats from before the disruption may arrive right after it, so these do not count.
        self.disrupted_at = self.disrupted_at.filter(|at| now.since(*at) < constants.promise());
        if self.disrupted_at.is_none() {
            (self.present_at, self.has_known_leader, self.asked_at) = (Some(now), true, None);
            self.has_recovered = false;
        }
    }

    /// This node receives a new version. `is_handover` = a leader that no longer waits makes it the successor. A leader
    /// does so only after the successor has stored the version before, so it has still led when that one arrived.
    pub(crate) fn note_version(&mut self, now: Instant, is_handover: bool, constants: &Constants) {
        let led_at = self.version_at.replace(now);
        if let Some(at) = led_at.filter(|_| is_handover) {
            self.note_earlier_leader(at, constants);
        }
    }

    /// When this node last knew a leader of its present council.
    pub(crate) fn last_leader_at(&self) -> Option<Instant> {
        self.present_at.filter(|_| self.has_known_leader && !self.has_recovered)
    }

    pub(crate) const fn note_recovery(&mut self) {
        self.has_recovered = true;
    }

    /// This node receives its first version of a term.
    pub(crate) const fn note_first_version(&mut self, now: Instant) {
        self.first_version_at = Some(now);
    }

    /// The elected node of that term has known a leader `age` before it sent the news. The news may have travelled for
    /// any time, but it was sent after the first version had arrived.
    pub(crate) fn note_last_leader(&mut self, age: Duration, constants: &Constants) {
        if let Some(at) = self.first_version_at.filter(|at| at.since(Instant::ZERO) >= age) {
            self.note_earlier_leader(at - age, constants);
        }
    }

    /// The council had a leader at the instant `at`. That counts unless this node has restarted or heard one since.
    fn note_earlier_leader(&mut self, at: Instant, constants: &Constants) {
        if Some(at) >= self.present_at {
            self.note_leader(at, constants);
        }
    }

    /// A voter of the first release asks for a pre-vote. Returns when the first one has done so in this absence.
    pub(crate) fn note_old_candidate(&mut self, now: Instant) -> Instant {
        *self.asked_at.get_or_insert(now)
    }

    pub(crate) const fn note_write(&mut self, now: Instant) {
        self.written_at = now;
    }

    pub(crate) const fn written_at(&self) -> Instant {
        self.written_at
    }

    pub(crate) fn await_news(&mut self, until: Instant) {
        self.news_until = self.news_until.max(until);
    }

    pub(crate) const fn news_until(&self) -> Instant {
        self.news_until
    }

    /// This node goes over to another council, in which it has known no leader.
    pub(crate) const fn forget_leader(&mut self) {
        self.has_known_leader = false;
    }

    pub(crate) fn has_known_leader_since(&self, at: Instant) -> bool {
        self.has_known_leader && self.present_at > Some(at)
    }

    /// Whether this node has known no leader for longer than any ordinary election takes.
    pub(crate) fn has_been_absent_long(&self, now: Instant, constants: &Constants) -> bool {
        !self.has_known_leader || self.is_absent_for(now, constants.promise() + SHORT_ABSENCE)
    }

    /// Whether a recovered council may have a leader of which this node has not heard.
    pub(crate) fn may_have_missed_a_recovery(&self, now: Instant, constants: &Constants) -> bool {
        !self.has_known_leader || self.has_been_away(now, constants)
    }

    /// Whether this node has been away, and has not waited for news lately.
    pub(crate) fn has_just_returned(&self, now: Instant, constants: &Constants) -> bool {
        self.has_been_away(now, constants) && now.since(self.news_until) >= known_promise(constants)
    }

    /// Whether this node has known no leader for so long that a recovered council may have one by now.
    pub(crate) fn has_been_away(&self, now: Instant, constants: &Constants) -> bool {
        // A leader that is cut off goes on for a lease, and followers beside it hear it. Gossip may be faster.
        let unnoticed = constants.lease().max(FAILURE_TIME);
        self.is_absent_for(now + unnoticed, FAILURE_TIME + shortest_recovery(constants))
    }

    pub(crate) fn is_absent_for(&self, now: Instant, time: Duration) -> bool {
        self.present_at.is_some_and(|at| now.since(at) >= time)
    }
}
