//! Rule 8 at a node that stops or leaves: when it may exit. The last part of rule 12, the end of a council, begins here.

use super::claim::Claim;
use super::kernel::Kernel;
use super::lease::Now;
use super::message::Mood;
use super::rules::Rule;
use crate::address::Address;
use crate::member::Swim;
use crate::time::{Duration, Instant};

/// A node exits after this time and `P`, even if it is still needed. With the defaults, that is within the 30 s which
/// Kubernetes allows.
const LIMIT: Duration = Duration::from_secs(25);
/// How often a node that waits asks the leader whether it may exit.
const TICK: Duration = Duration::from_millis(250);
/// A node says goodbye to the voters, and to so many other members. The whole fleet may stop at once.
const GOODBYES: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The node takes part in the council.
    Member,
    /// It is the last one, and ends its council.
    Ending,
    Over,
}

#[derive(Debug)]
pub(super) struct Departure {
    mood: Mood,
    stage: Stage,
    deadline: Instant,
    tick_at: Instant,
    /// The node exits with a vote that the council needs.
    has_kept_vote: bool,
}

impl Departure {
    pub(super) const NONE: Self = Self {
        mood: Mood::Stays,
        stage: Stage::Member,
        deadline: Instant::ZERO,
        tick_at: Instant::ZERO,
        has_kept_vote: false,
    };

    pub(super) const fn mood(&self) -> Mood {
        self.mood
    }

    /// Whether the node has withdrawn from its council, and joins no other.
    pub(super) fn has_withdrawn(&self) -> bool {
        self.stage != Stage::Member
    }

    pub(super) fn is_over(&self) -> bool {
        self.stage == Stage::Over
    }

    pub(super) const fn has_kept_vote(&self) -> bool {
        self.has_kept_vote
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        if self.mood == Mood::Stays || self.is_over() { Instant::FAR_FUTURE } else { self.tick_at }
    }

    /// A node that stops may still decide to leave, but not the other way round.
    pub(super) fn begin<const N: usize>(
        &mut self,
        kernel: &Kernel,
        swim: &mut Swim<N>,
        now: Instant,
        mood: Mood,
    ) {
        if self.mood == Mood::Leaves || self.mood == mood || self.is_over() {
            return;
        }
        (self.mood, self.tick_at) = (mood, now);
        self.deadline = now + LIMIT + kernel.constants().promise();
        // Each datagram has the mood in its header.
        swim.set_mood(mood);
        // A member without a vote leaves at once, and its goodbyes would use up the gossip about that.
        if mood == Mood::Leaves && !kernel.record().has_vote() {
            return;
        }
        for voter in kernel.record().state.configuration.voters() {
            swim.request_details(voter.address);
        }
        for turn in 0..GOODBYES {
            let Some(address) = swim.live_peer(turn).map(|it| it.address) else { break };
            swim.request_details(address);
        }
    }

    pub(super) fn run<const N: usize>(
        &mut self,
        kernel: &mut Kernel,
        claim: &mut Claim,
        swim: &mut Swim<N>,
        now: &Now,
        leader: Option<Address>,
    ) {
        if self.mood == Mood::Stays || self.is_over() {
            return;
        }
        if now.mono >= self.tick_at {
            self.tick_at = now.mono + TICK;
            // The leader forgets its guests, and the next leader has never met them.
            if let Some(leader) = leader.filter(|it| *it != kernel.me().address) {
                kernel.report_to(leader);
            }
        }
        let is_last = self.mood == Mood::Leaves && swim.possible_voters().next().is_none();
        let is_only_voter =
            kernel.record().has_vote() && kernel.record().state.configuration.voters().count() == 1;
        let has_to_end = is_last && is_only_voter && claim.is_used();
        if has_to_end && kernel.is_settled() {
            self.stage = Stage::Ending;
            kernel.retire(now);
        }
        let may_exit = if self.stage == Stage::Ending {
            claim.end_council(kernel, swim, now)
        } else {
            !has_to_end && (is_last || !self.is_needed(kernel, swim, now.mono))
        };
        if may_exit || now.mono >= self.deadline {
            self.stage = Stage::Over;
            self.has_kept_vote = kernel.record().has_vote() && !self.is_dismissed(kernel, now.mono);
            kernel.retire(now);
            if self.mood == Mood::Leaves {
                swim.leave(now.mono);
            }
        }
    }

    fn is_dismissed(&self, kernel: &Kernel, now: Instant) -> bool {
        kernel.followed(now).is_some_and(|it| it.dismisses == self.mood)
    }

    fn is_needed<const N: usize>(&self, kernel: &Kernel, swim: &Swim<N>, now: Instant) -> bool {
        let is_involved = kernel.record().has_vote() || kernel.is_asked(now);
        // One member that stays can take over from an only voter, and can finish a change. Else it takes two.
        let configuration = &kernel.record().state.configuration;
        let heirs = if configuration.old.len() == 1 || configuration.is_joint() { 1 } else { 2 };
        let is_hopeless =
            self.mood == Mood::Stops && swim.staying_voters().take(heirs).count() < heirs;
        is_involved
            && !self.is_dismissed(kernel, now)
            && !is_hopeless
            && kernel.follows(Rule::AwaitDismissal)
    }
}
