//! Finds useless voters, so that the leader can replace them before another voter fails (rule 7 of `docs/council.md`).
//!
//! - **Failed disks.** The voter still acknowledges heartbeats, because they need no disk. But it can neither vote nor
//!   store a new version of the replicated state.
//! - **Distant voters.** The voter's acknowledgements arrive so late that the leader's lease may end before the next
//!   one.

use heapless::Vec;

use super::voters::{Search, Silences, Transfers, Trials};
use crate::council::{Council, DISK_STALL, Now, Record, Term, Version, Voter};
use crate::limits::COUNCIL_PEERS;
use crate::time::{Duration, Instant};
use crate::wire::Condition;

/// A voter whose answers are late for this long is useless. So is a voter that lacks the newest version, and stores
/// nothing for this long: its disk would delay the next election by minutes, or prevent it.
const TIMEOUT: Duration = Duration::from_secs(30);

/// While a voter stops, this replaces [`TIMEOUT`]. That voter waits longer, and disks that stall for 10 s are ordinary.
const TIMEOUT_AT_STOP: Duration = Duration::from_secs(15);

/// The timeout is at least this many heartbeat intervals long. If a new version is lost on its way to a voter, the
/// leader sends it again only with the next heartbeat.
const HEARTBEATS: u32 = 3;

/// When the newest version is this old, the leader proposes the same state again, as a new version. A voter with a
/// failed disk cannot store it. So the leader notices the failure before an election needs this voter.
const CHECK_INTERVAL: Duration = Duration::from_secs(600);

/// A disk that has the newest version counts as working for this long after the commit.
const PROOF_TIME: Duration = Duration::from_secs(15);

/// The only voter must not vote, and has found only old members with slow disks. It measures them again after this
/// time.
const MEASUREMENT_INTERVAL: Duration = Duration::from_secs(15);

/// The answers of all members count for this long, so that one lost answer does not matter.
const REACH_TIME: Duration = Duration::from_millis(2_500);

/// What the leader has seen of a voter.
#[derive(Clone, Copy, Debug)]
struct Seen {
    id: u64,
    /// The version that the voter has stored.
    version: Version,
    /// When the voter last had the newest version and nothing to write, or last stored another version.
    stored_at: Instant,
    /// When the leader last found that the voter acknowledges heartbeats soon enough to extend the lease again and
    /// again.
    in_time_at: Instant,
}

/// What the leader knows of its voters. Only a leader updates this.
#[derive(Debug)]
pub(super) struct VoterWatch {
    /// The leader's term. In a new term, the leader forgets what it knew of its voters.
    term: Term,
    newest: Version,
    /// When the last check of the disks began. Each new version is a check, because the voters have to store it. Each
    /// call of `note_check` also begins one.
    checked_at: Instant,
    /// When that version was last seen as new, or as not committed. Zero = the voters have been right since then.
    written_at: Instant,
    timeout: Duration,
    /// `timeout`, or less while a voter leaves.
    disk_timeout: Duration,
    /// When `take_second_chance` last returned `true` in this term.
    second_chance_at: Option<Instant>,
    /// Since when a voter has been about to give up its vote.
    leaving_since: Option<Instant>,
    /// Until when all members that may stay count as within reach.
    reaches_all_until: Instant,
    pub(super) trials: Trials,
    pub(super) search: Search,
    /// This outlasts the term.
    pub(super) silences: Silences,
    /// So does this.
    pub(super) transfers: Transfers,
    seen: Vec<Seen, COUNCIL_PEERS>,
}

impl VoterWatch {
    pub(super) const NONE: Self = Self {
        term: Term::ZERO,
        newest: Version::ZERO,
        checked_at: Instant::ZERO,
        written_at: Instant::ZERO,
        timeout: Duration::ZERO,
        disk_timeout: Duration::ZERO,
        second_chance_at: None,
        leaving_since: None,
        reaches_all_until: Instant::ZERO,
        trials: Trials::NONE,
        search: Search::NONE,
        silences: Silences::NONE,
        transfers: Transfers::NONE,
        seen: Vec::new(),
    };

    /// Notes which version each voter has stored, and whether the voter answers in time.
    pub(super) fn observe(
        &mut self,
        council: &Council,
        clocks: &Now,
        condition: &dyn Fn(&Voter) -> Condition,
    ) {
        let now = clocks.mono;
        let Record { term, state, .. } = council.record();
        if *term != self.term {
            let silences = core::mem::replace(&mut self.silences, Silences::NONE);
            *self = Self { term: *term, silences, transfers: self.transfers, ..Self::NONE };
        }
        if state.id != self.newest || state.id != council.committed() {
            self.written_at = now;
        }
        if state.id != self.newest {
            (self.newest, self.checked_at) = (state.id, now);
            self.trials.note_version(now);
        }
        let heartbeats = state.constants.heartbeat().times(HEARTBEATS);
        let has_stop = state.configuration.voters().any(|voter| condition(voter).is_stopping());
        self.timeout = heartbeats.max(if has_stop { TIMEOUT_AT_STOP } else { TIMEOUT });
        self.disk_timeout = if council.is_any_voter_leaving() { DISK_STALL } else { self.timeout };
        let accepted = |id| {
            let peer = council.peers().find(|peer| peer.voter.id == id);
            // This node's own disk has the newest version when nothing is left to write.
            let is_stored = id == council.me().id && council.poll_persist().is_none();
            peer.map_or(if is_stored { state.id } else { Version::ZERO }, |peer| peer.accepted)
        };
        let before = core::mem::take(&mut self.seen);
        for voter in state.configuration.voters() {
            let (id, version) = (voter.id, accepted(voter.id));
            let known = before.iter().find(|known| known.id == id);
            if known.is_none() {
                self.trials.note_new_voter();
            }
            // A leader is also unready if other voters fail it.
            let is_own = id == council.me().id;
            let is_busy = if is_own {
                council.poll_persist().is_some()
            } else {
                condition(voter).is_unready()
            };
            let is_behind = version != state.id || is_busy;
            let stands_still = |known: &&Seen| is_behind && version == known.version;
            let stored_at = known.filter(stands_still).map_or(now, |known| known.stored_at);
            let in_time_at = known
                .filter(|_| council.answers_late(clocks, id))
                .map_or(now, |known| known.in_time_at);
            // There is room for all voters.
            let _ = self.seen.push(Seen { id, version, stored_at, in_time_at });
        }
        if self.seen.len() == 1 && before.len() > 1 {
            self.trials.note_only_voter();
        }
    }

    /// Whether the disk of this voter has failed, or the voter is too distant.
    pub(super) fn is_useless(&self, now: Instant, id: u64) -> bool {
        let mut seen = self.seen.iter().filter(|voter| voter.id == id);
        seen.any(|voter| {
            now.since(voter.stored_at) >= self.disk_timeout
                || now.since(voter.in_time_at) >= self.timeout
        })
    }

    /// Whether it is time to check the disks of the voters.
    pub(super) fn is_check_due(&self, now: Instant) -> bool {
        now.since(self.checked_at) >= CHECK_INTERVAL
    }

    /// The voters need no change, so earlier writes do not count for the next one.
    pub(super) const fn note_right_voters(&mut self) {
        self.written_at = Instant::ZERO;
    }

    /// Whether a disk may have failed unnoticed, although it has the newest version.
    pub(super) fn are_writes_stale(&self, now: Instant) -> bool {
        self.written_at == Instant::ZERO || now.since(self.written_at) >= PROOF_TIME
    }

    /// All members that may stay have just answered this leader, which leaves.
    pub(super) fn note_all_reached(&mut self, now: Instant) {
        self.reaches_all_until = now + REACH_TIME;
    }

    pub(super) fn reaches_all(&self, now: Instant) -> bool {
        now < self.reaches_all_until
    }

    /// See [`MEASUREMENT_INTERVAL`].
    pub(super) fn is_measurement_due(&self, now: Instant) -> bool {
        now.since(self.checked_at) >= MEASUREMENT_INTERVAL
    }

    /// Notes whether a voter is about to give up its vote. Returns since when this has been so.
    pub(super) fn note_leaving(&mut self, now: Instant, is_leaving: bool) -> Instant {
        self.leaving_since =
            self.leaving_since.filter(|_| is_leaving).or(is_leaving.then_some(now));
        self.leaving_since.unwrap_or(now)
    }

    /// Returns whether members that failed to become voters may try again, while the only voter gives up its vote.
    /// They may once in a term, and again whenever one has declined or taken too long since then: its disk may answer
    /// later.
    pub(super) fn take_second_chance(&mut self, council: &Council, now: Instant) -> bool {
        let is_due = council.has_failed_learners(now)
            && self.second_chance_at.is_none_or(|at| council.may_learners_recover(now, at));
        if is_due {
            self.second_chance_at = Some(now);
        }
        is_due
    }

    pub(super) const fn has_given_second_chance(&self) -> bool {
        self.second_chance_at.is_some()
    }

    /// Notes that the only voter checks its disk. It stores its record again, without a new version.
    pub(super) fn note_check(&mut self, now: Instant) {
        self.checked_at = now;
    }
}
