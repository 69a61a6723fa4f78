//! How all members learn who leads, and rule 10: how two councils become one.
//!
//! The leader announces each version that it has committed, and whether it leads. Members pass the newest announcement
//! on like a rumour. They also add it to introductions, to each ping while they know no leader, and to a ping now and
//! then. A member that knows better answers with its own.

use heapless::Vec;
use serde::{Deserialize, Serialize};

use super::kernel::{Kernel, Role};
use super::lease::Now;
use crate::address::Address;
use crate::limits::{COUNCIL_REPLIES, GOSSIP_FANOUT, GOSSIP_TICKS_PER_PERIOD};
use crate::member::State::Suspect;
use crate::member::Swim;
use crate::record::State;
use crate::record::configuration::Voter;
use crate::record::term::{CouncilId, NOBODY, Term, Version};
use crate::time::{Duration, Instant};

/// A node that has had no leader for so long joins any council that has one.
pub(super) const GIVE_UP: Duration = Duration::from_secs(60);
/// A node with a leader adds its announcement to one ping in so many periods.
const PERIODS_OF_QUIET: u32 = 30;

/// What a node knows of its council.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// The council; none = the sender asks for one.
    pub council: CouncilId,
    /// The last word of a leader; `None` = the sender has heard none since its start.
    pub word: Option<Word>,
    /// The sender takes that leader for alive and leading.
    pub has_leader: bool,
}

/// What a leader says to all members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Word {
    /// Its node id.
    #[serde(with = "crate::wire::fixed")]
    pub leader: u64,
    /// Rises whenever the leader begins or ceases to lead. It leads while this is odd.
    pub serial: u32,
    /// The last state that it has committed.
    pub state: State,
}

impl Word {
    const NONE: Self = Self { leader: NOBODY, serial: 0, state: State::EMPTY };

    const fn leads(&self) -> bool {
        self.serial % 2 == 1
    }

    /// Later words are greater.
    const fn order(&self) -> (Version, u32, u64) {
        (self.state.version, self.serial, self.leader)
    }
}

impl Announcement {
    /// Whether a node can have sent this.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        match &self.word {
            None => !self.has_leader,
            Some(word) => {
                self.council.is_some()
                    && word.state.is_valid()
                    && word.state.configuration.contains(word.leader)
            }
        }
    }
}

/// What an announcement has shown about its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    Nothing,
    /// It remembers a council without a leader, and this node has none.
    Remembers,
    /// It follows another leader than this node does.
    OtherLeader,
}

/// A node that is elected, as far as this node knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Elected {
    pub(crate) address: Address,
    pub(crate) term: Term,
    pub(crate) leads: bool,
}

#[derive(Debug)]
pub(super) struct Announcements {
    /// The council of `word`.
    council: CouncilId,
    word: Word,
    /// How many members still get the word: in all, and in the tick that has begun last.
    sends_left: u8,
    sends_due: u8,
    tick_at: Instant,
    turn: usize,
    answers: Vec<Address, COUNCIL_REPLIES>,
    /// Until then, pings go without the announcement while this node knows a leader.
    quiet_until: Instant,
    /// Since when this node has known no leader of its own council.
    leaderless_since: Option<Instant>,
    /// The same, but a node without a vote counts from when it has suspected the leader. If few members are left, a
    /// suspicion lasts for half a minute.
    doubted_since: Option<Instant>,
    /// When a member has last told of a leader of another council, and which one.
    other: Option<(Instant, Address)>,
}

impl Announcements {
    pub(super) const NONE: Self = Self {
        council: CouncilId::NONE,
        word: Word::NONE,
        sends_left: 0,
        sends_due: 0,
        tick_at: Instant::ZERO,
        turn: 0,
        answers: Vec::new(),
        quiet_until: Instant::ZERO,
        leaderless_since: None,
        doubted_since: None,
        other: None,
    };

    /// The elected node. A voter goes by the heartbeats that it gets. Any other node goes by the leader's word, as long
    /// as that leader is a live member.
    pub(super) fn elected<const N: usize>(
        &self,
        kernel: &Kernel,
        swim: &Swim<N>,
        now: &Now,
    ) -> Option<Elected> {
        let record = kernel.record();
        if kernel.role() == Role::Leader {
            let leads = kernel.lease(now).is_ok();
            return Some(Elected { address: kernel.me().address, term: record.term, leads });
        }
        if record.has_vote() {
            let followed = kernel.followed(now.mono)?;
            let address = followed.leader.address;
            return Some(Elected { address, term: record.term, leads: followed.leads });
        }
        let Word { leader, state, .. } = &self.word;
        let leader: &Voter = state.configuration.voters().find(|it| it.id == *leader)?;
        // A member table that is too small may have no row for the leader.
        let is_live =
            swim.member_of(leader).map_or(swim.is_partial(), |it| it.is_live() && !it.own);
        (self.council == record.council && self.word.leads() && is_live).then_some(Elected {
            address: leader.address,
            term: state.version.term,
            leads: true,
        })
    }

    /// Since when this node has known no leader of any council that it does not suspect.
    pub(super) fn leaderless_since(&self) -> Option<Instant> {
        Some(self.doubted_since?.max(self.other.map_or(Instant::ZERO, |(at, _)| at)))
    }

    /// A member that has told of a leader of another council lately.
    pub(super) fn other_council(&self, now: Instant) -> Option<Address> {
        self.other.filter(|(at, _)| now < *at + GIVE_UP).map(|(_, member)| member)
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        if self.sends_left > 0 { self.tick_at } else { Instant::FAR_FUTURE }
    }

    /// Follows the kernel, and returns the node that leads.
    pub(super) fn run<const N: usize>(
        &mut self,
        kernel: &Kernel,
        swim: &Swim<N>,
        now: &Now,
    ) -> Option<Elected> {
        let record = kernel.record();
        if self.council != record.council {
            (self.council, self.word, self.sends_left) = (record.council, Word::NONE, 0);
            (self.leaderless_since, self.doubted_since, self.other) = (None, None, None);
        }
        let leader = self.elected(kernel, swim, now).filter(|it| it.leads);
        self.leaderless_since = leader.is_none().then(|| self.leaderless_since.unwrap_or(now.mono));
        let is_suspect =
            |it: Elected| swim.member(it.address).is_some_and(|it| it.state == Suspect);
        let doubts = leader.is_none_or(|it| !record.has_vote() && is_suspect(it));
        self.doubted_since = doubts.then(|| self.doubted_since.unwrap_or(now.mono));

        let leads = leader.is_some() && kernel.role() == Role::Leader;
        let version = record.state.version;
        if kernel.committed() == version && version > self.word.state.version {
            let state = record.state.clone();
            self.spread(swim, now.mono, Word { leader: record.node, serial: leads.into(), state });
        } else if self.word.leader == record.node
            && self.word.leads() != (leads && self.word.state.version.term == record.term)
            && let Some(serial) = self.word.serial.checked_add(1)
        {
            // This also refutes what the node has said before a restart.
            self.spread(swim, now.mono, Word { serial, ..self.word.clone() });
        }
        if self.sends_left > 0 && now.mono >= self.tick_at {
            let peers = u8::try_from(swim.peer_count()).unwrap_or(u8::MAX);
            let sends = self.sends_left.min(GOSSIP_FANOUT as u8);
            (self.sends_left, self.sends_due) = (self.sends_left - sends, sends.min(peers));
            let period = swim.period().min(Duration::from_secs(1));
            self.tick_at = now.mono + period.scale(1, GOSSIP_TICKS_PER_PERIOD);
        }
        leader
    }

    /// Only a new version does not wait for the next tick: a lease can end and begin again at any rate.
    fn spread<const N: usize>(&mut self, swim: &Swim<N>, now: Instant, word: Word) {
        if word.state.version > self.word.state.version {
            self.tick_at = now;
        }
        (self.word, self.sends_left) = (word, swim.transmit_limit());
    }

    /// Handles a [valid](Announcement::is_valid) announcement.
    pub(super) fn handle<const N: usize>(
        &mut self,
        kernel: &mut Kernel,
        swim: &mut Swim<N>,
        now: &Now,
        from: Address,
        told: &Announcement,
    ) -> Finding {
        let own = kernel.record().council;
        let mut finding = Finding::Nothing;
        if told.council != own {
            let has_given_up = self.leaderless_since.is_some_and(|it| now.mono >= it + GIVE_UP);
            let comes_first = !own.is_some() || told.council.precedes(own) || has_given_up;
            if told.has_leader {
                self.other = Some((now.mono, from));
                finding = if self.has_leader() { Finding::OtherLeader } else { finding };
            }
            let Some(word) = told.word.as_ref().filter(|_| told.has_leader && comes_first) else {
                if self.has_leader() || !told.council.is_some() {
                    self.answer(from);
                }
                return if own.is_some() { finding } else { Finding::Remembers };
            };
            super::forget(kernel, swim, now);
            kernel.join(now, told.council, &word.state);
            self.run(kernel, swim, now);
        }
        // The sender belongs to this council now, whatever it has said before.
        self.other = self.other.filter(|(_, member)| *member != from);
        match &told.word {
            Some(word) if word.order() >= self.word.order() => {
                // Without a leader, a node that has no vote leaves its disk alone: see rule 11.
                if told.has_leader || kernel.record().has_vote() {
                    kernel.learn(now, &word.state);
                }
                if word.order() > self.word.order() {
                    // Two leaders have one term only if an assumption is broken.
                    if word.state.version.term == kernel.record().term
                        && word.leader != kernel.me().id
                        && kernel.role() == Role::Leader
                    {
                        kernel.step_down(now);
                    }
                    self.spread(swim, now.mono, word.clone());
                }
            }
            _ if self.word.leader != NOBODY => self.answer(from),
            _ => {}
        }
        finding
    }

    /// Sends the announcement to this member.
    pub(super) fn answer(&mut self, to: Address) {
        if !self.answers.contains(&to) {
            // Without room, the member asks again with its next ping.
            let _ = self.answers.push(to);
        }
    }

    /// The next member that gets the announcement in a datagram of its own.
    pub(super) fn poll_receiver<const N: usize>(&mut self, swim: &Swim<N>) -> Option<Address> {
        self.answers.pop().or_else(|| {
            self.sends_due = self.sends_due.checked_sub(1)?;
            self.turn = (self.turn + 1).checked_rem(swim.peer_count())?;
            swim.live_peer(self.turn).map(|it| it.address)
        })
    }

    /// Whether the ping that leaves now has to carry the announcement.
    pub(super) fn take_ping<const N: usize>(&mut self, swim: &Swim<N>, now: Instant) -> bool {
        let is_due = now >= self.quiet_until;
        if is_due {
            self.quiet_until = now + swim.period().times(PERIODS_OF_QUIET);
        }
        is_due || self.leaderless_since.is_some()
    }

    pub(super) fn announcement(&self) -> Announcement {
        Announcement {
            council: self.council,
            word: (self.word.leader != NOBODY).then(|| self.word.clone()),
            has_leader: self.has_leader(),
        }
    }

    /// Whether this node knows a leader, and has its word for that.
    const fn has_leader(&self) -> bool {
        self.leaderless_since.is_none() && self.word.leads()
    }
}
