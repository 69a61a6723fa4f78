//! Rule 9: how a council is founded without a claim, and when a forced recovery is refused.

use core::fmt;

use heapless::Vec;
use serde::{Deserialize, Serialize};

use super::kernel::Kernel;
use super::lease::Now;
use super::members::may_vote;
use super::message::Mood;
use crate::address::Address;
use crate::limits::VOTERS;
use crate::member::{Member, Swim};
use crate::record::configuration::Voter;
use crate::record::constants::Constants;
use crate::record::term::NOBODY;
use crate::rng::mix;
use crate::time::{Duration, Instant};

/// A founder asks the members twice in a period, and at least so often.
const LONGEST_ROUND: Duration = Duration::from_millis(500);
/// It founds when it has had the lowest id for so many rounds. What it has heard counts for as long.
const ROUNDS: u32 = 4;
/// A founder without seeds waits for so many periods: the members of an existing council may contact it.
const PERIODS_TO_BE_FOUND: u32 = 5;
/// How many members it asks in a round. Any two founders then ask a member in common, or each other.
const ASKED: usize = 32;

/// Why a node does not begin to found a council.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FoundError {
    /// The constants are not [valid](Constants::are_valid).
    Constants,
    /// The list does not have 1 to 7 different, usable addresses.
    List,
    /// The list lacks this node.
    NotListed,
}

impl fmt::Display for FoundError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Constants => "the constants are out of range",
            Self::List => "the founders must be 1 to 7 different addresses",
            Self::NotListed => "the advertised address of this node is not among the founders",
        })
    }
}

impl core::error::Error for FoundError {}

/// What keeps a node from founding a council, or from taking the claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The node has the tag `voter=never`, or is about to exit.
    Declines,
    /// It lacks the bounded clock that it needs.
    Clock,
    /// Its disk has not stored its record.
    Disk,
    /// This live member may vote, and speaks another version of the council.
    OtherVersion(Address),
    /// This live member remembers a council that has no leader.
    Remembered(Address),
    /// No more than half of its seeds are live members, counting itself.
    Seeds,
    /// This listed founder has not said that it has the same list.
    Founder(Address),
}

/// Why a node refuses a forced recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoverError {
    /// It belongs to no council.
    Unknown,
    /// It knows a leader.
    Leader,
    /// Most voters are alive, or it has not had the time to find out.
    VotersAlive,
    /// It could not lead.
    Unfit(Obstacle),
    /// The council has a claim, and this node cannot read it.
    NoClaimStore,
    /// A node takes the claim over by itself, after about this time.
    Claim(Duration),
}

impl fmt::Display for RecoverError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unknown => "this node belongs to no council; recover it on a node that does",
            Self::Leader => "the cluster has a leader",
            Self::VotersAlive => "most voters are alive, or this node has only just started",
            Self::Unfit(obstacle) => return write!(f, "this node could not lead: {obstacle}"),
            Self::NoClaimStore => {
                "the cluster has a claim, so only a node with --bootstrap-cmd can replace its voters"
            }
            Self::Claim(left) => {
                let seconds = left.as_millis().div_ceil(1_000);
                return write!(f, "the cluster has a claim, and heals itself in about {seconds} s");
            }
        })
    }
}

impl core::error::Error for RecoverError {}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Declines => f.write_str("it has voter=never, or is about to exit"),
            Self::Clock => f.write_str("it needs a clock with a bound; see: midge clock"),
            Self::Disk => f.write_str("it waits for its disk"),
            Self::OtherVersion(member) => {
                write!(f, "{member} runs a midge with another council; stop or upgrade it")
            }
            Self::Remembered(member) => {
                write!(f, "{member} remembers a council without a leader; see midge status there")
            }
            Self::Seeds => f.write_str("it waits until more than half of its seeds answer"),
            Self::Founder(founder) => {
                write!(f, "it waits until {founder} runs with the same --bootstrap-members")
            }
        }
    }
}

/// What keeps this node from being the only voter of a new council with these constants.
pub(super) fn unfitness<const N: usize>(
    kernel: &Kernel,
    swim: &Swim<N>,
    now: &Now,
    constants: &Constants,
) -> Option<Obstacle> {
    if kernel.report().mood != Mood::Stays || !may_vote(&swim.own_member()) {
        Some(Obstacle::Declines)
    } else if kernel.lacks_clock_for(now, constants) {
        Some(Obstacle::Clock)
    } else if kernel.poll_persist().is_some() {
        Some(Obstacle::Disk)
    } else {
        swim.foreign_voter().map(Obstacle::OtherVersion)
    }
}

/// A founder's question, or the answer of a node without a council. Any other node answers with its announcement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    /// Whether this is the answer.
    pub is_answer: bool,
    /// In a question, the id of the sender if nothing keeps it from founding. In an answer, the lowest such id that the
    /// sender has heard lately. [`NOBODY`] = none.
    #[serde(with = "crate::wire::fixed")]
    pub founder: u64,
    /// A digest of the sender's list of founders; 0 = it has none.
    #[serde(with = "crate::wire::fixed")]
    pub list: u64,
}

#[derive(Debug)]
pub(super) struct Founding {
    /// [`Constants::NONE`] = this node founds no council.
    constants: Constants,
    /// The listed founders, each with the instant until which its consent counts; empty = this node founds alone.
    list: Vec<(Address, Instant), VOTERS>,
    /// The lowest founder that has asked this node, and until when that counts.
    lowest: (u64, Instant),
    /// For how many rounds this node has been the lowest founder without an obstacle.
    rounds: u32,
    round_at: Instant,
    has_answer: bool,
    /// How many members the present round still has to ask, and the turn of the next one.
    asks_left: usize,
    turn: usize,
    answers: Vec<Address, 4>,
    /// The last member that has told of a council without a leader.
    remembering: Voter,
}

impl Founding {
    pub(super) const NONE: Self = Self {
        constants: Constants::NONE,
        list: Vec::new(),
        lowest: (NOBODY, Instant::ZERO),
        rounds: 0,
        round_at: Instant::ZERO,
        has_answer: false,
        asks_left: 0,
        turn: 0,
        answers: Vec::new(),
        remembering: Voter::NONE,
    };

    /// `list` is `None` for a node that founds alone.
    pub(super) fn begin(
        &mut self,
        own: Address,
        list: Option<&[Address]>,
        constants: Constants,
    ) -> Result<(), FoundError> {
        let founders = list.unwrap_or_default();
        let is_sound = |(at, it): (usize, &Address)| it.is_usable() && !founders[..at].contains(it);
        if !constants.are_valid() {
            return Err(FoundError::Constants);
        } else if founders.len() > VOTERS || !founders.iter().enumerate().all(is_sound) {
            return Err(FoundError::List);
        } else if list.is_some_and(|it| !it.contains(&own)) {
            return Err(FoundError::NotListed);
        }
        let consent =
            |it: &Address| (*it, if *it == own { Instant::FAR_FUTURE } else { Instant::ZERO });
        self.list = founders.iter().map(consent).collect();
        (self.constants, self.rounds, self.asks_left) = (constants, 0, 0);
        Ok(())
    }

    pub(super) fn is_active(&self, kernel: &Kernel) -> bool {
        self.constants != Constants::NONE && !kernel.record().council.is_some()
    }

    pub(super) fn poll_timeout(&self, kernel: &Kernel) -> Instant {
        if self.is_active(kernel) { self.round_at } else { Instant::FAR_FUTURE }
    }

    pub(super) fn note_remembering<const N: usize>(&mut self, swim: &Swim<N>, address: Address) {
        self.remembering = Voter { id: swim.present_id(address).unwrap_or(NOBODY), address };
        self.rounds = 0;
    }

    /// A live member that remembers a council. One that has got another id since has forgotten it.
    pub(super) fn remembering<const N: usize>(&self, swim: &Swim<N>) -> Option<Address> {
        let Voter { id, address } = self.remembering;
        let is_same = id == NOBODY || swim.present_id(address).is_none_or(|it| it == id);
        (is_same && swim.is_live(&address)).then_some(address)
    }

    pub(super) fn obstacle<const N: usize>(
        &self,
        kernel: &Kernel,
        swim: &Swim<N>,
        now: &Now,
    ) -> Option<Obstacle> {
        let silent = self.list.iter().find(|(_, until)| now.mono >= *until);
        let lacks_seeds = || self.list.is_empty() && !swim.reaches_most_seeds();
        self.remembering(swim)
            .map(Obstacle::Remembered)
            .or_else(|| unfitness(kernel, swim, now, &self.constants))
            .or(silent.map(|(address, _)| Obstacle::Founder(*address)))
            .or_else(|| lacks_seeds().then_some(Obstacle::Seeds))
    }

    /// Returns the constants if this node has to found a council now.
    pub(super) fn run<const N: usize>(
        &mut self,
        kernel: &Kernel,
        swim: &Swim<N>,
        now: &Now,
    ) -> Option<Constants> {
        if !self.is_active(kernel) || now.mono < self.round_at {
            return None;
        }
        let round = round(swim);
        // A node that was paused has not read what the others have sent meanwhile.
        let was_paused = now.mono > self.round_at + round.times(ROUNDS);
        let is_able = self.obstacle(kernel, swim, now).is_none();
        let is_lowest = self.lowest(now.mono).is_none_or(|it| it >= kernel.me().id);
        self.rounds = if !is_able {
            0
        } else if is_lowest && !was_paused {
            self.rounds + 1
        } else {
            1
        };
        let is_answered =
            core::mem::take(&mut self.has_answer) || needs_no_answer(swim, now.mono - round);
        self.round_at = now.mono + round;
        self.asks_left = if self.is_alone() { ASKED } else { self.list.len() };

        let has_seeds = !self.list.is_empty() || !swim.seeds().is_empty();
        let has_waited = swim.uptime(now.mono) >= swim.period().times(PERIODS_TO_BE_FOUND);
        (self.rounds > ROUNDS && is_answered && (has_seeds || has_waited)).then_some(self.constants)
    }

    /// Handles an intent at a node without a council. Returns whether the sender has another list of founders.
    pub(super) fn handle_intent<const N: usize>(
        &mut self,
        kernel: &Kernel,
        swim: &Swim<N>,
        now: Instant,
        from: Address,
        intent: &Intent,
    ) -> bool {
        let until = now + round(swim).times(ROUNDS);
        if from == self.remembering.address {
            self.remembering = Voter::NONE;
        }
        if intent.is_answer {
            self.has_answer = true;
            if intent.founder != NOBODY && intent.founder < kernel.me().id {
                self.rounds = self.rounds.min(1);
            }
        } else {
            if intent.founder != NOBODY && self.lowest(now).is_none_or(|it| intent.founder <= it) {
                self.lowest = (intent.founder, until);
            }
            let _ = self.answers.push(from);
        }
        let list = self.digest();
        if let Some((_, consent)) = self.list.iter_mut().find(|(address, _)| *address == from) {
            *consent = if intent.list == list { until } else { Instant::ZERO };
        }
        list != 0 && intent.list != 0 && intent.list != list
    }

    pub(super) fn poll_intent<const N: usize>(
        &mut self,
        kernel: &Kernel,
        swim: &Swim<N>,
        now: Instant,
    ) -> Option<(Address, Intent)> {
        if self.answers.is_empty() && self.asks_left == 0 {
            return None;
        }
        let list = self.digest();
        if let Some(to) = self.answers.pop() {
            let founder = self.lowest(now).unwrap_or(NOBODY);
            return Some((to, Intent { is_answer: true, founder, list }));
        }
        let peers = swim.peer_count();
        let founder = if self.rounds > 0 { kernel.me().id } else { NOBODY };
        if self.is_alone() {
            self.asks_left = if founder == NOBODY { 0 } else { self.asks_left.min(peers) };
        }
        while self.asks_left > 0 && self.is_active(kernel) {
            self.asks_left -= 1;
            self.turn = self.turn.wrapping_add(1);
            let to = match self.list.get(self.asks_left).filter(|_| !self.is_alone()) {
                Some((address, _)) => swim.member(*address).filter(|it| it.is_live() && !it.own),
                None => swim.live_peer(self.turn % peers),
            };
            if let Some(to) = to {
                return Some((to.address, Intent { is_answer: false, founder, list }));
            }
        }
        self.asks_left = 0;
        None
    }

    /// Whether no other founder is listed. The answers that a founding needs then come from any members.
    fn is_alone(&self) -> bool {
        self.list.len() <= 1
    }

    fn lowest(&self, now: Instant) -> Option<u64> {
        (now < self.lowest.1).then_some(self.lowest.0)
    }

    /// The same for any order of the list.
    fn digest(&self) -> u64 {
        self.list.iter().fold(0, |sum: u64, (address, _)| {
            let [low, high] = address.words();
            sum.wrapping_add(mix(mix(mix(low) ^ high) ^ u64::from(address.port())))
        })
    }
}

/// Whether this node is alone, or has heard from a member `since` then and none may vote: such members may know only
/// membership.
fn needs_no_answer<const N: usize>(swim: &Swim<N>, since: Instant) -> bool {
    let is_heard = |it: Member<'_>| swim.last_received(it.address).is_some_and(|at| at >= since);
    !swim.has_live_peers()
        || swim.possible_voters().next().is_none() && swim.live_peers().any(is_heard)
}

fn round<const N: usize>(swim: &Swim<N>) -> Duration {
    swim.period().scale(1, 2).min(LONGEST_ROUND)
}
