//! Periodic work for the council: founding it, leaving it, and keeping the right voters.

use super::announcements::Announcements;
use super::ending::Ending;
use super::founding::{DISCOVERY_TIME, Founders};
use super::id_conflicts::IdConflicts;
use super::outsiders::Outsiders;
use super::protocols::{PAUSE, Protocols};
use super::shutdown::{Progress, Shutdown};
use super::voter_watch::VoterWatch;
use super::voters::{probe_successors, probe_writing_voters, update_voters};
use crate::council::{Eligible, Role};
use crate::time::{Duration, Instant};

/// How often the leader checks whether its voters are still the right ones.
const VOTER_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often the leader sends a hello to seeds that are not live members. Without a hello, a new machine at the address
/// of a seed could found a second council.
const SEED_INTERVAL: Duration = Duration::from_secs(1);
/// An elected node that waits for the news of a recovery asks lost nodes this often.
const NEWS_INTERVAL: Duration = Duration::from_millis(100);

/// The same while no quorum acknowledges the elected node any more. Then its wait for news goes on and on.
const STALLED_NEWS_INTERVAL: Duration = Duration::from_millis(500);
/// A node that founds a council or shuts down checks this often whether it can go on.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct Tasks {
    pub(super) founders: Founders,
    pub(super) shutdown: Shutdown,
    /// Whether this node ends the council before it leaves, if it is the last node.
    pub(super) ending: Ending,
    /// How long a member has to be alive without a break before it can become a voter.
    pub(super) eligible: Eligible,
    pub(super) progress: Progress,
    pub(super) watch: VoterWatch,
    /// There was a disruption since the last run.
    is_disrupted: bool,
    next_run: Instant,
    last_run: Instant,
    contact_seeds_at: Instant,
}

impl Tasks {
    pub(super) const EMPTY: Self = Self {
        founders: Founders::None,
        shutdown: Shutdown::None,
        ending: Ending::No,
        eligible: Eligible::AT_ONCE,
        progress: Progress::NONE,
        watch: VoterWatch::NONE,
        is_disrupted: false,
        next_run: Instant::ZERO,
        last_run: Instant::ZERO,
        contact_seeds_at: Instant::ZERO,
    };

    pub(super) fn new(eligible: Eligible) -> Self {
        Self { eligible, next_run: Instant::FAR_FUTURE, ..Self::EMPTY }
    }

    pub(super) const fn poll_timeout(&self) -> Instant {
        self.next_run
    }

    pub(super) fn was_paused(&self, now: Instant) -> bool {
        self.is_disrupted || now.since(self.next_run) >= PAUSE
    }

    /// The next run is due at once, and is like one after a long pause.
    pub(super) fn note_disruption(&mut self, now: Instant) {
        self.is_disrupted = true;
        self.next_run = self.next_run.min(now);
        self.founders.outdate_claim();
    }

    /// Runs what is due and schedules the next run.
    pub(super) fn handle_timeout<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        announcements: &mut Announcements,
        id_conflicts: &IdConflicts,
        outsiders: &Outsiders,
        now: Instant,
    ) {
        let mut next_run = Instant::FAR_FUTURE;
        let was_paused = self.was_paused(now);
        self.is_disrupted = false;
        if was_paused {
            protocols.clock.awake_since = now;
        }
        if self.founders.run(protocols, announcements, outsiders, was_paused, now) {
            next_run = now + RETRY_INTERVAL;
        }
        if protocols.council.may_have_given_up_founding() {
            // Other nodes may have founded a council during a pause.
            if was_paused {
                let clocks = protocols.clocks(now);
                protocols.council.wait_for_other_council(&clocks, now + DISCOVERY_TIME);
            }
            next_run = now + RETRY_INTERVAL;
        }
        if protocols.council.role() == Role::Leader {
            probe_writing_voters(protocols, self.last_run, now);
            if matches!(self.shutdown, Shutdown::Leaving(_)) {
                probe_successors(protocols, &mut self.watch, self.last_run, now);
            }
            let watch = &mut self.watch;
            update_voters(protocols, id_conflicts, watch, &self.eligible, &self.shutdown, now);
            if now >= self.contact_seeds_at {
                self.contact_seeds_at = now + SEED_INTERVAL;
                protocols.swim.contact_first_seeds(now);
            }
            next_run = next_run.min(now + VOTER_CHECK_INTERVAL).min(self.contact_seeds_at);
            if protocols.council.awaits_news(now) {
                // Any of these nodes may belong to a recovered council.
                let period = |at: Instant| at.as_micros() / STALLED_NEWS_INTERVAL.as_micros();
                if !protocols.council.is_stalled(now) || period(now) != period(self.last_run) {
                    protocols.swim.contact_next_lost(now);
                }
                next_run = next_run.min(now + NEWS_INTERVAL);
            }
        }
        // If this node has taken over the address of a lost voter, it tells the other voters that it is not that voter.
        if announcements.has_taken_over_address(protocols) {
            announcements.start_telling_voters(protocols, now);
            next_run = next_run.min(now + VOTER_CHECK_INTERVAL);
        }
        let Self { shutdown, ending, progress, .. } = self;
        if shutdown.run(protocols, announcements, id_conflicts, *ending, progress, now) {
            next_run = now + RETRY_INTERVAL;
        }
        self.next_run = next_run;
        self.last_run = now;
    }

    pub(super) fn schedule(&mut self, at: Instant) {
        self.next_run = at;
    }

    /// Brings the next run forward to `now`, or to `RETRY_INTERVAL` after the last run if that is later. With a
    /// time in the past, the run would seem late, as after a pause.
    pub(super) fn schedule_soon(&mut self, now: Instant) {
        self.next_run = self.next_run.min(now.max(self.last_run + RETRY_INTERVAL));
    }

    /// Starts the tasks at once if no run is scheduled.
    pub(super) fn start(&mut self, now: Instant) {
        if self.next_run == Instant::FAR_FUTURE {
            self.next_run = now;
        }
    }
}
