//! The search: a node that looks for its cluster sends one hello to each entry of lists that do not fit.
//!
//! The node keeps only a few entries of such a list as seeds. If most machines on the list are off, none of these seeds
//! may answer. Without a search, a founder would then miss the cluster, and returning voters a recovered council.

use midge::council::Role;
use midge::{Address, Duration, Instant, Node};

use crate::discovery::joining::{is_alone, lacks_leader};
use crate::discovery::seeds::{Seeds, Spares};

/// The time between two hellos.
const STEP: Duration = Duration::from_millis(2);

/// The time between two checks while the socket has no room, or only lookups are left.
const SLOW_STEP: Duration = Duration::from_millis(50);

/// A search lasts this much longer than its last hello, so that the answer can arrive.
const ANSWER_TIME: Duration = Duration::from_secs(1);

/// The longest pause after a node's first search. It doubles with each search.
const FIRST_PAUSE: Duration = Duration::from_secs(4);
const LONGEST_PAUSE: Duration = Duration::from_secs(300);

/// The pause after a search has this length for each of its hellos and spare names, within [`Need::pauses`].
const PAUSE_PER_STEP: Duration = Duration::from_millis(200);

/// How much a node needs to find other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// The node follows a leader, and has no vote.
    None,
    /// The node finishes its search, but begins no other one. It has met members, but none that knows a council. Or it
    /// is a voter.
    Once,
    /// The node leads. A part of the cluster may be cut off, or new.
    Leader,
    /// The node is alone, or has lost its leader.
    Member,
    /// The node is a voter without a leader, or a founder. The cluster has no leader until such nodes find each other.
    Urgent,
}

impl Need {
    pub(crate) fn of<const N: usize>(now: Instant, node: &Node<N>, seeks_founders: bool) -> Self {
        let lacks_leader = lacks_leader(now, node);
        if lacks_leader && node.record().has_vote() || node.is_founding() || seeks_founders {
            Self::Urgent
        } else if node.kernel().role() == Role::Leader {
            Self::Leader
        } else if lacks_leader || is_alone(&node.status()) {
            Self::Member
        } else if node.knows_council() && !node.record().has_vote() {
            Self::None
        } else {
            Self::Once
        }
    }

    /// The shortest and the longest pause between two searches.
    const fn pauses(self) -> Option<(Duration, Duration)> {
        let short = Duration::from_secs(5);
        match self {
            Self::None | Self::Once => None,
            Self::Leader => Some((Duration::from_secs(30), LONGEST_PAUSE)),
            Self::Member => Some((short, LONGEST_PAUSE)),
            Self::Urgent => Some((short, Duration::from_secs(10))),
        }
    }
}

/// What the search has to know of the node's socket.
pub(crate) struct Sender<'a> {
    /// Whether the socket has room for a hello that may stay there for seconds.
    pub(crate) has_room: &'a dyn Fn() -> bool,
    /// Whether an address may be that of another node which the socket can reach.
    pub(crate) may_reach: &'a dyn Fn(Address) -> bool,
}

#[derive(Debug)]
pub(crate) struct Search {
    /// When the pause before the next search has begun.
    pause_since: Instant,
    /// The need has been [`Need::None`] since the last search began, so that search is over.
    is_over: bool,
    /// How many hellos the last search has sent.
    hellos: u32,
    /// The pause after the last search is no longer than this: see [`FIRST_PAUSE`].
    longest_pause: Duration,
    /// How many of its seeds this node has asked in this search. The node itself needs many seconds for all of them.
    asked_seeds: usize,
    next_step: Instant,
    /// Until when the answer to the last hello may arrive.
    answers_until: Instant,
    /// When [`run`](Self::run) is due.
    due: Instant,
}

impl Search {
    pub(crate) const fn new(now: Instant) -> Self {
        Self {
            pause_since: now,
            is_over: false,
            hellos: 0,
            longest_pause: FIRST_PAUSE,
            asked_seeds: 0,
            next_step: now,
            answers_until: now,
            due: Instant::FAR_FUTURE,
        }
    }

    pub(crate) fn begin(&mut self, now: Instant) {
        let longest_pause = self.longest_pause.times(2).min(LONGEST_PAUSE);
        *self = Self { longest_pause, ..Self::new(now) };
    }

    pub(crate) const fn poll_timeout(&self) -> Instant {
        self.due
    }

    /// Whether the next search has to begin.
    pub(crate) fn is_due(&self, now: Instant, need: Need, spares: &Spares) -> bool {
        need.pauses().is_some_and(|(shortest, longest)| {
            let steps = self.hellos.saturating_add(spares.count_names() as u32);
            let pause = PAUSE_PER_STEP.scale(steps, 1).clamp(shortest, longest);
            now.since(self.pause_since) >= pause.min(self.longest_pause)
        })
    }

    /// Sends the next hello, if it is time for that.
    pub(crate) fn run<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        seeds: &mut Seeds,
        spares: &mut Spares,
        need: Need,
        sender: &Sender<'_>,
    ) {
        if need == Need::None {
            // An ordinary election ends before the next search begins.
            *self = Self { is_over: true, ..Self::new(now) };
        }
        let has_work = !self.is_over && spares.has_work();
        if has_work {
            self.pause_since = now;
        }
        let next_seed = node.seeds().get(self.asked_seeds).copied();
        let next_seed = next_seed.filter(|_| node.record().has_vote() && !self.is_over);
        let goes_on = has_work || next_seed.is_some();
        if goes_on && now >= self.next_step {
            let mut ask = |address| {
                // `may_reach` may need system calls, and a long list may have thousands of members.
                let is_live = node.member(address).is_some_and(|member| member.is_live());
                !is_live && (sender.may_reach)(address) && node.contact(now, address)
            };
            self.next_step = now + SLOW_STEP;
            let has_room = (sender.has_room)();
            if let Some(seed) = next_seed.filter(|_| has_room) {
                ask(seed);
                (self.asked_seeds, self.next_step) = (self.asked_seeds + 1, now + STEP);
            } else if has_room && spares.ask_next(&mut ask) {
                self.hellos = self.hellos.saturating_add(1);
                (self.next_step, self.answers_until) = (now + STEP, now + ANSWER_TIME);
            }
        }
        let awaits_answer = now < self.answers_until;
        seeds.set_searching(has_work || awaits_answer);
        self.due = match (goes_on, awaits_answer) {
            (true, _) => self.next_step,
            (false, true) => self.answers_until,
            (false, false) => Instant::FAR_FUTURE,
        };
    }
}
