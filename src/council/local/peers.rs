//! The other nodes that a candidate or a leader sends messages to.

use heapless::Vec;

use crate::council::configuration::{Configuration, Voter};
use crate::council::lease::LeaseEnd;
use crate::council::message::Ack;
use crate::council::pace::Pace;
use crate::council::promise::NO_TRUE_TIME;
use crate::council::term::{Term, Version};
use crate::council::{Constants, Reading};
use crate::limits::COUNCIL_PEERS;
use crate::time::{Duration, Instant};

/// A peer waits for the other voters once for each of its turns. It may be the only one that can win, so only this many
/// turns count.
const MOST_TURNS: u8 = 4;

/// Another voter, a learner, or a voter that has just been removed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Peer {
    pub(crate) voter: Voter,
    /// There is something to send to this peer.
    pub(crate) is_due: bool,
    /// It has voted for this node in the current term.
    pub(crate) has_voted: bool,
    /// How often this node has stored a vote for it in a slow write, since a node last led.
    pub(crate) turns: u8,
    /// How often this node has transferred its leadership to it, since this node began to leave.
    pub(crate) transfers: u8,
    /// The successor of this leader reaches it.
    pub(crate) is_linked: bool,
    /// When it has last failed to reach a quorum as that successor; [`Instant::ZERO`] = never.
    pub(crate) failed_check_at: Instant,
    /// The number of the newest heartbeat of this term that it has acknowledged; 0 = none.
    pub(crate) number: u64,
    /// The last round trip that this leader has measured. It lasts longer than the leader's memory of that heartbeat.
    pub(crate) round_trip: Option<Duration>,
    /// The version of its replicated state, as it last told this node.
    pub(crate) accepted: Version,
    /// The latest lease end that it has acknowledged in this term, in true time and in monotonic time.
    pub(crate) lease_end: LeaseEnd,
    /// Whether it has recorded the newest promise in true time, and not only in monotonic time.
    pub(crate) records_true_time: bool,
    /// The shortest lease that its bounded clock allows; 0 if it needs no such clock, or has not said so.
    pub(crate) shortest_lease_ms: u32,
    /// By its last answer, it may have forgotten terms with lower numbers than this one; `ZERO` = it has not.
    pub(crate) least_term: Term,
    /// Since when its answers have had a least term without a jump.
    pub(crate) least_term_since: Instant,
    /// It is about to leave, and asks to be replaced.
    pub(crate) is_leaving: bool,
    pub(crate) gossip: Gossip,
    pub(crate) runs_first_release: bool,
    /// It ran a later release when this node last knew of it.
    pub(crate) runs_later_release: bool,
    /// It runs the first release, or its release is not known.
    pub(crate) may_be_slewed: bool,
    /// How long it took to store the last version that it has acknowledged.
    pub(crate) pace: Pace,
    /// It has lately not answered this leader as a member, which a peer that only writes to its disk would do.
    pub(crate) is_silent: bool,
    /// It belongs to another council.
    pub(crate) is_elsewhere: bool,
    /// During an inquiry: this node has heard from it since it last heard from a quorum.
    pub(crate) is_in_touch: bool,
    /// During an inquiry: what it has last said of its reading of the founding claim.
    pub(crate) reading: Reading,
    /// When it answered last.
    pub(crate) heard_at: Instant,
}

/// What gossip says about a peer. A transfer of the leadership prefers voters for which none of this holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Gossip {
    /// The peer is not alive, or another node has its address. With a long lease, the leader would miss its answers
    /// much later.
    pub(crate) seems_dead: bool,
    /// How many other followers the peer does not seem to reach.
    pub(crate) failing_links: u8,
    /// The peer is about to stop.
    pub(crate) is_stopping: bool,
    /// The peer cannot grant locks: it runs an earlier version of midge, or has the tag `locks=no`.
    pub(crate) lacks_locks: bool,
}

/// What a node knows of another voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// Its id and address.
    pub voter: Voter,
    /// When it answered last; zero if it has not answered since this node was last elected.
    pub heard_at: Instant,
    /// The version of its replicated state, as it last told this node.
    pub accepted: Version,
    /// It is about to leave.
    pub resigns: bool,
}

impl Peer {
    const fn new(voter: Voter) -> Self {
        Self {
            voter,
            is_due: false,
            has_voted: false,
            turns: 0,
            transfers: 0,
            is_linked: false,
            failed_check_at: Instant::ZERO,
            number: 0,
            round_trip: None,
            accepted: Version::ZERO,
            lease_end: LeaseEnd::NONE,
            records_true_time: false,
            shortest_lease_ms: 0,
            least_term: Term::ZERO,
            least_term_since: Instant::ZERO,
            is_leaving: false,
            gossip: Gossip {
                seems_dead: false,
                failing_links: 0,
                is_stopping: false,
                lacks_locks: false,
            },
            runs_first_release: false,
            runs_later_release: false,
            may_be_slewed: false,
            pace: Pace::TOO_SLOW,
            is_silent: false,
            is_elsewhere: false,
            is_in_touch: false,
            reading: Reading::None,
            heard_at: Instant::ZERO,
        }
    }

    /// Whether its newest acknowledgement arrived so late that the lease may end before the next one arrives. `width`
    /// is that of the leader's time window.
    pub(crate) fn answers_late(&self, constants: &Constants, width: Duration) -> bool {
        let next_at = self.heard_at + constants.repetition_interval();
        self.number != 0 && next_at + width >= self.lease_end.mono
    }

    pub(crate) const fn status(&self) -> PeerStatus {
        PeerStatus {
            voter: self.voter,
            heard_at: self.heard_at,
            accepted: self.accepted,
            resigns: self.is_leaving,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Peers {
    peers: Vec<Peer, COUNCIL_PEERS>,
}

impl Peers {
    pub(crate) const NONE: Self = Self { peers: Vec::new() };

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Peer> + Clone {
        self.peers.iter()
    }

    #[inline(never)]
    pub(crate) fn get(&self, id: u64) -> Option<&Peer> {
        self.peers.iter().find(|peer| peer.voter.id == id)
    }

    fn get_mut(&mut self, id: u64) -> Option<&mut Peer> {
        self.peers.iter_mut().find(|peer| peer.voter.id == id)
    }

    /// Adds and removes peers, so that there is exactly one for each voter and each `concerned` node, except this node.
    /// During a change of voters, the new and the departing voters are `concerned`.
    pub(crate) fn update<'a>(
        &mut self,
        own_id: u64,
        configuration: &'a Configuration,
        concerned: impl Iterator<Item = &'a Voter> + Clone,
    ) {
        let is_wanted = |id| configuration.contains(id) || concerned.clone().any(|v| v.id == id);
        self.peers.retain(|peer| is_wanted(peer.voter.id));
        for voter in configuration.voters().chain(concerned).filter(|v| v.id != own_id) {
            if self.get(voter.id).is_none() {
                // There is room, because a change concerns only the old set of voters and the new one.
                let _ = self.peers.push(Peer::new(*voter));
            }
        }
    }

    pub(crate) fn note_gossip(&mut self, gossip: impl Fn(&Voter) -> Gossip) {
        self.peers.iter_mut().for_each(|peer| peer.gossip = gossip(&peer.voter));
    }

    pub(crate) fn note_dead(&mut self, seems_dead: impl Fn(&Voter) -> bool) {
        self.peers.iter_mut().for_each(|peer| peer.gossip.seems_dead = seems_dead(&peer.voter));
    }

    pub(crate) fn note_first_release(&mut self, runs_it: impl Fn(&Voter) -> bool) {
        self.peers.iter_mut().for_each(|peer| peer.runs_first_release = runs_it(&peer.voter));
    }

    /// A peer keeps its later release while it is away, until the first one shows at its address.
    pub(crate) fn note_slewed_clocks(&mut self, may_be_slewed: impl Fn(&Voter) -> bool) {
        for peer in &mut self.peers {
            let was_later = peer.runs_later_release && !peer.runs_first_release;
            peer.runs_later_release = was_later || !may_be_slewed(&peer.voter);
            peer.may_be_slewed = !peer.runs_later_release;
        }
    }

    pub(crate) fn relocate(&mut self, voter: &Voter) {
        if let Some(peer) = self.get_mut(voter.id) {
            peer.voter.address = voter.address;
        }
    }

    pub(crate) fn note_silent(&mut self, is_silent: impl Fn(&Voter) -> bool) {
        self.peers.iter_mut().for_each(|peer| peer.is_silent = is_silent(&peer.voter));
    }

    /// Notes whether a peer belongs to another council.
    pub(crate) fn note_elsewhere(&mut self, id: u64, is_elsewhere: bool) {
        if let Some(peer) = self.get_mut(id) {
            peer.is_elsewhere = is_elsewhere;
        }
    }

    pub(crate) fn note_leaving(&mut self, id: u64) {
        if let Some(peer) = self.get_mut(id) {
            peer.is_leaving = true;
        }
    }

    pub(crate) fn note_touch(&mut self, id: u64) {
        if let Some(peer) = self.get_mut(id) {
            peer.is_in_touch = true;
        }
    }

    pub(crate) fn note_shortest_lease(&mut self, id: u64, lease_ms: u32) {
        if let Some(peer) = self.get_mut(id) {
            peer.shortest_lease_ms = lease_ms;
        }
    }

    /// A least term rises with the time. If it jumps by more than `step`, the peer may have been restored again.
    pub(crate) fn note_least_term(&mut self, now: Instant, id: u64, term: Term, step: Duration) {
        if let Some(peer) = self.get_mut(id) {
            if term.number() > peer.least_term.number() + step.as_millis().div_ceil(1_000) {
                peer.least_term_since = now;
            }
            peer.least_term = term;
        }
    }

    pub(crate) fn note_reading(&mut self, id: u64, reading: Reading) {
        if let Some(peer) = self.get_mut(id) {
            peer.reading = reading;
        }
    }

    pub(crate) fn clear_readings(&mut self) {
        self.peers.iter_mut().for_each(|peer| peer.reading = Reading::None);
    }

    pub(crate) fn clear_touches(&mut self) {
        self.peers.iter_mut().for_each(|peer| peer.is_in_touch = false);
    }

    /// This node has won an election. What the peers acknowledged in earlier terms does not count any more.
    pub(crate) fn start_term(&mut self) {
        for peer in &mut self.peers {
            *peer = Peer {
                gossip: peer.gossip,
                transfers: peer.transfers,
                runs_first_release: peer.runs_first_release,
                runs_later_release: peer.runs_later_release,
                may_be_slewed: peer.may_be_slewed,
                reading: peer.reading,
                ..Peer::new(peer.voter)
            };
        }
    }

    pub(crate) fn note_link(&mut self, id: u64) {
        if let Some(peer) = self.get_mut(id) {
            peer.is_linked = true;
        }
    }

    /// The voter `id` is the successor from now on.
    pub(crate) fn start_links(&mut self, id: u64) {
        self.peers.iter_mut().for_each(|peer| peer.is_linked = peer.voter.id == id);
    }

    pub(crate) fn note_failed_check(&mut self, now: Instant, id: u64) {
        if let Some(peer) = self.get_mut(id) {
            peer.failed_check_at = now;
        }
    }

    pub(crate) fn note_transfer(&mut self, id: u64) {
        if let Some(peer) = self.get_mut(id) {
            peer.transfers = peer.transfers.saturating_add(1);
        }
    }

    /// Whether this is a peer that gossip shows as alive.
    pub(crate) fn seems_alive(&self, id: u64) -> bool {
        self.get(id).is_some_and(|it| !it.gossip.seems_dead)
    }

    pub(crate) fn clear_votes(&mut self) {
        self.peers.iter_mut().for_each(|peer| peer.has_voted = false);
    }

    pub(crate) fn note_turn(&mut self, id: u64) {
        if let Some(peer) = self.get_mut(id) {
            peer.turns = MOST_TURNS.min(peer.turns + 1);
        }
    }

    pub(crate) fn clear_turns(&mut self) {
        self.peers.iter_mut().for_each(|peer| peer.turns = 0);
    }

    pub(crate) fn send_to_all(&mut self) {
        self.peers.iter_mut().for_each(|peer| peer.is_due = true);
    }

    /// Each chosen peer gets a message. Messages that wait for other peers are still sent.
    pub(crate) fn send_to(&mut self, is_chosen: impl Fn(&Peer) -> bool) {
        self.peers.iter_mut().for_each(|peer| peer.is_due |= is_chosen(peer));
    }

    /// Each chosen peer gets a message. Messages that wait for other peers are dropped.
    pub(crate) fn send_only_to(&mut self, is_chosen: impl Fn(&Peer) -> bool) {
        self.peers.iter_mut().for_each(|peer| peer.is_due = is_chosen(peer));
    }

    pub(crate) fn are_due(&self) -> bool {
        self.peers.iter().any(|peer| peer.is_due)
    }

    pub(crate) fn take_due(&mut self, may_send: impl Fn(&Peer) -> bool) -> Option<Voter> {
        let peer = self.peers.iter_mut().find(|peer| peer.is_due && may_send(peer))?;
        peer.is_due = false;
        Some(peer.voter)
    }

    /// A peer has answered a pre-vote.
    pub(crate) fn receive_pre_vote(&mut self, now: Instant, id: u64, accepted: Version) {
        if let Some(peer) = self.get_mut(id) {
            (peer.heard_at, peer.accepted) = (now, accepted);
        }
    }

    /// A node has voted for this one. Returns `false` if that node is no peer.
    pub(crate) fn receive_vote(&mut self, id: u64) -> bool {
        self.get_mut(id).map(|peer| peer.has_voted = true).is_some()
    }

    pub(crate) fn note_pace(&mut self, id: u64, pace: Pace) {
        if let Some(peer) = self.get_mut(id) {
            peer.pace = pace;
        }
    }

    /// A node has acknowledged a heartbeat. `promised` is the lease end of this heartbeat; `None` = the leader has
    /// forgotten it. Returns `false` if the node is no peer.
    pub(crate) fn receive_ack(
        &mut self,
        now: Instant,
        id: u64,
        ack: &Ack,
        sent_at: Option<Instant>,
        promised: Option<LeaseEnd>,
    ) -> bool {
        let Some(peer) = self.get_mut(id) else { return false };
        // A late or repeated acknowledgement does not show that the peer still answers.
        if ack.number > peer.number {
            peer.heard_at = now;
            peer.round_trip = sent_at.map(|at| now.since(at));
        }
        // The acknowledgement of an earlier heartbeat may be out of date.
        if ack.number >= peer.number {
            peer.number = ack.number;
            peer.accepted = ack.id;
            peer.is_leaving = ack.resigns;
            // `bounded` alone is not enough. A leader without a usable bounded clock repeats an earlier promise in true
            // time, and the peer reports `bounded` for that promise, too. In this case, `promised` has no true time.
            let true_ns = promised.map(|it| it.true_ns).filter(|it| *it != NO_TRUE_TIME);
            peer.records_true_time = ack.bounded && true_ns.is_some();
            // An earlier heartbeat may have a later end, if the leader's clock was ahead. No peer has promised that.
            peer.lease_end.true_ns = true_ns.unwrap_or(peer.lease_end.true_ns);
        }
        if let Some(promised) = promised {
            peer.lease_end.mono = peer.lease_end.mono.max(promised.mono);
        }
        true
    }

    /// Shortens the acknowledged leases to `most_ns` in true time. They are longer if the leader's clock was ahead, and
    /// no peer has promised that.
    pub(crate) fn limit_true_time(&mut self, most_ns: i64) {
        for peer in &mut self.peers {
            peer.lease_end.true_ns = peer.lease_end.true_ns.min(most_ns);
        }
    }

    /// Notes that no peer records the newest promise in true time, because it has none. A peer that has failed would
    /// otherwise still count when the leader has true time again.
    pub(crate) fn forget_true_time(&mut self) {
        self.peers.iter_mut().for_each(|peer| peer.records_true_time = false);
    }
}
