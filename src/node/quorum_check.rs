//! A voter that stops finds out whether the other voters are a quorum without it. It may never return: an operator may
//! be replacing one machine after the other. If the quorum needs it, it stays while the leader can change that.
//!
//! Gossip takes seconds to show that a member has stopped. So the voter asks the members for their details. The answers
//! also show who is stopping, and who is not ready to vote.

use heapless::Vec;

use super::id_conflicts::IdConflicts;
use super::last_resort::LastResort;
use super::links::are_followers_split;
use super::protocols::{Protocols, RESTART_TIME, may_be_live};
use super::voter_watch::VoterWatch;
use super::voters::{possible_voter_at_stop, target};
use crate::address::Address;
use crate::council::{NOBODY, Role, Rule, Voter, majority_of};
use crate::limits::{COUNCIL_PEERS, VOTERS};
use crate::member::State;
use crate::time::{Duration, Instant};

/// After this time, the voter asks all members again, and decides whether it stays.
const ROUND: Duration = Duration::from_secs(2);

/// The voter repeats an unanswered request this often.
const REQUEST_INTERVAL: Duration = Duration::from_millis(200);

/// A member that is suspect or has failed gets only one of this many requests. The voter may be in an election and an
/// inquiry, too, and their datagrams add up.
const REQUESTS_A_DOUBTFUL_ONE: u8 = 3;

/// Members that were killed seem alive for seconds. So with each request, the voter asks this many further members,
/// until enough of them have answered. In one round, it can ask 640.
const SPARES_A_REQUEST: usize = 64;

/// A member without a vote that has stopped is expected back for this long. The time is short, because the last voters
/// wait for it whenever the whole fleet stops.
const AGENT_RESTART_TIME: Duration = Duration::from_secs(5);

/// The voter stays at most this long for an election, or to look for a member that reaches its followers. A cloud may
/// kill it 30 s after the signal.
const ELECTION_TIME: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct QuorumCheck {
    began_at: Instant,
    /// A voter has been writing since then.
    has_seen_write: bool,
    /// Zero = the first round has not begun.
    round_ends_at: Instant,
    request_at: Instant,
    /// How many requests the present round has had.
    requests: u8,
    /// The answers of the present round show that the leader can do without this node. So another round may follow.
    has_hope: bool,
    /// How many spare members come before the one that the next request begins with.
    next_spare: usize,
    wishes_to_lead: bool,
    pub(super) last_resort: LastResort,
}

impl QuorumCheck {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            began_at: now,
            has_seen_write: false,
            round_ends_at: Instant::ZERO,
            request_at: Instant::ZERO,
            requests: 0,
            has_hope: false,
            next_spare: 0,
            wishes_to_lead: false,
            last_resort: LastResort::new(now),
        }
    }

    /// Asks the members if that is due. Returns whether this node has to stay.
    pub(super) fn run<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        id_conflicts: &IdConflicts,
        now: Instant,
    ) -> bool {
        if protocols.council.may_strand_old_voters() {
            return true;
        }
        let has_asked = self.round_ends_at != Instant::ZERO;
        let others = Others { protocols, id_conflicts, now, has_asked };
        self.has_seen_write |= others.is_any_voter_writing();
        let helps_election =
            self.has_seen_write && now < self.began_at + ELECTION_TIME && others.are_electing();
        if !helps_election && !others.may_need_me() {
            return false;
        }
        if !helps_election && has_asked {
            let mends_split = (now < self.began_at + ELECTION_TIME
                || others.protocols.council.awaits_learners())
                && others.may_be_split();
            if others.are_quorum(&|voter| others.can_vote(voter), false) && !mends_split {
                return false;
            }
            // A new leader forgets the answers, too. So they count as soon as they arrive.
            self.has_hope |= others.can_do_without_me(Count::Answering);
            if now >= self.round_ends_at && !self.has_hope && !others.may_answer_later() {
                return false;
            }
        }
        let has_successor = has_asked && others.have_successor();
        if now >= self.round_ends_at {
            self.wishes_to_lead = self.has_hope && others.need_other_leader();
            protocols.swim.forget_answers();
            (self.round_ends_at, self.request_at, self.has_hope) = (now + ROUND, now, false);
            self.requests = 0;
        }
        if has_successor && self.last_resort.note_answer(now) {
            // It has failed as a learner because it was away.
            protocols.council.forget_failed_learners();
        }
        if now >= self.request_at {
            self.request_at = now + REQUEST_INTERVAL;
            let asked =
                Others { protocols, id_conflicts, now, has_asked }.to_ask(&mut self.next_spare);
            let asks_all = self.requests.is_multiple_of(REQUESTS_A_DOUBTFUL_ONE);
            self.requests += 1;
            for address in asked {
                if asks_all
                    || protocols.swim.member(address).is_some_and(|it| it.state == State::Alive)
                {
                    protocols.swim.request_details(address);
                }
            }
        }
        true
    }

    /// Whether this node has to ask for the leadership now, because the leader would not replace the voters that stop.
    pub(super) const fn take_wish_to_lead(&mut self) -> bool {
        core::mem::replace(&mut self.wishes_to_lead, false)
    }
}

/// Which members a voter that stops counts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Count {
    /// Those that have answered in the present round.
    Answering,
    /// Those that gossip shows as live.
    Live,
    /// Also those that may be paused, restarting, or cut off for a moment.
    Expected,
}

/// What a voter that stops knows of the other members.
struct Others<'a, const N: usize> {
    protocols: &'a Protocols<N>,
    id_conflicts: &'a IdConflicts,
    now: Instant,
    /// The first round has begun. Earlier answers may be of members that have long stopped.
    has_asked: bool,
}

impl<const N: usize> Others<'_, N> {
    /// The voters that have not answered, and the next spare members. Advances `next_spare`.
    fn to_ask(&self, next_spare: &mut usize) -> Vec<Address, { COUNCIL_PEERS + SPARES_A_REQUEST }> {
        let Protocols { council, swim, .. } = self.protocols;
        let spares = self.count_staying(Count::Live, &|it| !self.votes(it));
        let is_useful = |it: &Voter| {
            !self.votes(it)
                && swim.has_answered(it.address)
                && swim.condition(it.address).keeps_record()
        };
        let wanted =
            if self.count_staying(Count::Live, &is_useful) < VOTERS { SPARES_A_REQUEST } else { 0 };
        let turn = *next_spare..*next_spare + wanted;
        *next_spare = if turn.end < spares { turn.end } else { 0 };
        let mut asked = Vec::new();
        let mut ask = |it: &Voter| {
            if !swim.has_answered(it.address) {
                // There is room for all voters, and for the spare members of one turn.
                let _ = asked.push(it.address);
            }
        };
        council.record().state.configuration.voters().for_each(&mut ask);
        for (at, spare) in self.staying(Count::Live).filter(|it| !self.votes(it)).enumerate() {
            if turn.contains(&at) {
                ask(&spare);
            }
        }
        asked
    }

    /// Whether another voter stops, too, and the leader runs the first release, which does not notice that.
    fn need_other_leader(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        council.role() == Role::Follower
            && self.is_other_voter_stopping()
            && council
                .last_leader()
                .is_some_and(|(leader, ..)| swim.runs_first_release(leader.address))
    }

    /// Whether this node is the only voter, and a member has answered that is ready to take its vote.
    fn have_successor(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let is_ready = |it: &Voter| {
            let condition = swim.condition(it.address);
            condition.keeps_record() && !condition.is_unready()
        };
        council.is_only_voter() && self.count_staying(Count::Answering, &is_ready) > 0
    }

    fn is_other_voter_stopping(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let mut voters = council.record().state.configuration.voters();
        (self.has_asked || !council.follows(Rule::CountOnlyNewAnswers))
            && voters
                .any(|it| *it != council.me() && self.stops(it) && swim.has_answered(it.address))
    }

    /// Whether it is worth asking, as far as gossip shows. A follower asks even without a spare member: the leader may
    /// know one that has just joined.
    fn may_need_me(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let is_follower = council.role() != Role::Leader && !council.is_only_voter();
        council.has_vote()
            && council.follows(Rule::StayForQuorum)
            && (is_follower && self.are_quorum(&|it| may_be_live(swim, it), true)
                || self.can_do_without_me(Count::Live)
                || self.may_answer_later())
    }

    /// Whether the present term has no commit yet, and the live voters that stay are a quorum with this one. A restart
    /// would cost that election another write, or its candidate.
    fn are_electing(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let stays = |it: &Voter| may_be_live(swim, it) && !self.stops(it);
        council.has_vote()
            && !council.is_only_voter()
            && council.committed().term < council.record().term
            && self.are_quorum(&stays, true)
    }

    fn is_any_voter_writing(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let mut voters = council.record().state.configuration.voters();
        council.poll_persist().is_some() || voters.any(|it| swim.condition(it.address).is_unready())
    }

    /// Whether the leader could do without this node if the silent members answered.
    fn may_answer_later(&self) -> bool {
        // If the voters stay the same, those that return do not need this node.
        let may_change = self.spares(Count::Expected, false) > 0 || self.may_become_only_voter();
        may_change
            && self.protocols.council.follows(Rule::AwaitSilentMembers)
            && self.can_do_without_me(Count::Expected)
    }

    /// Whether this voter has answered, stays, and is ready. A voter of the first release does not say whether it is,
    /// but its leader sees which version it has stored.
    fn can_vote(&self, voter: &Voter) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let helps_leader = || {
            council.has_newest(voter.id)
                && (council.answers_in_time(&self.protocols.clocks(self.now), voter.id)
                    || !council.follows(Rule::CountUsefulVoters))
        };
        self.is_present(voter, Count::Answering)
            && !self.stops(voter)
            && !swim.condition(voter.address).is_leaving()
            && !swim.condition(voter.address).is_unready()
            && (council.role() != Role::Leader || helps_leader())
    }

    /// Whether this node leads, has not seen that the followers reach each other, and could replace one of them.
    fn may_be_split(&self) -> bool {
        let Protocols { council, links, .. } = self.protocols;
        are_followers_split(council, &|it| self.can_vote(it), &|a, b| links.is_in_doubt(a, b))
            && self.spares(Count::Live, true) > 0
    }

    /// Whether the voters that `count` are a quorum, with or without this node.
    fn are_quorum(&self, counts: &dyn Fn(&Voter) -> bool, counts_me: bool) -> bool {
        let council = &self.protocols.council;
        let configuration = &council.record().state.configuration;
        configuration
            .has_quorum_of(&|it| if it.id == council.me().id { counts_me } else { counts(it) })
    }

    /// Whether a leader can choose voters that are a quorum without those that stop. It also counts if the leader can
    /// remove the voters that leave.
    fn can_do_without_me(&self, count: Count) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let configuration = &council.record().state.configuration;
        let has_quorum = || self.are_quorum(&|it| self.is_present(it, count), true);
        if self.may_become_only_voter() {
            return has_quorum();
        }
        if council.is_only_voter() && self.spares(count, true) > 0 {
            return council.follows(Rule::ReplaceStoppingVoters);
        }
        // Any member may replace a silent voter, but not one that stops and still answers.
        let spares = self.spares(count, self.is_other_voter_stopping());
        // A voter that is not ready is worth waiting for only if the voters can change.
        let may_change = spares > 0 || configuration.is_joint();
        let counts = |it: &Voter| may_change || !swim.condition(it.address).is_unready();
        let staying = self.count_staying(count, &|it| self.votes(it) && counts(it));
        let others =
            spares + staying + self.unfound(count, configuration.voters().map(|it| &it.address));
        // The leader chooses an odd number of voters, and keeps a silent one that it cannot replace.
        let present = configuration.old_set().len();
        let voters = target(self.protocols).min(present.max(others / 2 * 2 + 1));
        voters > 1 && others >= majority_of(voters) && has_quorum()
    }

    /// How many members could get a vote. `needs_record` = only those count that keep their records.
    fn spares(&self, count: Count, needs_record: bool) -> usize {
        let Protocols { council, swim, .. } = self.protocols;
        let voters = || council.record().state.configuration.voters();
        let seeds = swim.seeds().iter().filter(|seed| voters().all(|it| it.address != **seed));
        let is_unheard = |at| count == Count::Expected && swim.last_received(at).is_none();
        let is_durable = |it: &Voter| {
            !needs_record || swim.condition(it.address).keeps_record() || is_unheard(it.address)
        };
        let known = self.count_staying(count, &|it| !self.votes(it) && is_durable(it));
        // A list of seeds may have addresses without nodes. Gossip tells which members there are.
        let is_alone = !swim.has_heard_others() && !council.has_founded_alone();
        known + if is_alone { self.unfound(count, seeds) } else { 0 }
    }

    /// At how many of these addresses this node expects a member that it has not found since its start.
    fn unfound<'a>(&self, count: Count, addresses: impl Iterator<Item = &'a Address>) -> usize {
        let is_unfound = |at: &&Address| self.protocols.swim.member(**at).is_none();
        if self.expects_unfound(count) { addresses.filter(is_unfound).count() } else { 0 }
    }

    fn expects_unfound(&self, count: Count) -> bool {
        count == Count::Expected && self.now.since(self.protocols.clock.awake_since) < RESTART_TIME
    }

    /// Whether this member is among those that `count`. Another node may have its address.
    fn is_present(&self, member: &Voter, count: Count) -> bool {
        let swim = &self.protocols.swim;
        let Some((row, since)) = swim.member_with_last_change(member.address) else {
            return self.expects_unfound(count);
        };
        let has_just_failed = row.state == State::Failed && self.now.since(since) < RESTART_TIME;
        swim.present_id(member.address).is_none_or(|id| id == member.id)
            && match count {
                Count::Answering => row.is_live() && swim.has_answered(member.address),
                Count::Live => row.is_live(),
                Count::Expected => row.is_live() || has_just_failed,
            }
    }

    /// Whether a change is under way that may leave the council on this node's disk alone. Then the node stays until
    /// its disk has the result.
    fn may_become_only_voter(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let configuration = &council.record().state.configuration;
        let has_single_voter =
            configuration.old_set().len() == 1 || configuration.new_set().len() == 1;
        let is_storing = council.last_leader().is_some() && council.poll_persist().is_some();
        let leaves = |it: &Voter| swim.condition(it.address).is_leaving() && may_be_live(swim, it);
        has_single_voter && (configuration.is_joint() || is_storing)
            || swim.own_condition().keeps_record() && configuration.voters().any(leaves)
    }

    /// The other members that `count`, may vote, and neither stop nor leave.
    fn staying(&self, count: Count) -> impl Iterator<Item = Voter> {
        let Self { protocols, id_conflicts, now, .. } = *self;
        let may_be_restarting = move |it: &Voter| {
            let is_recent = |at| now.since(at) < AGENT_RESTART_TIME;
            count == Count::Expected
                && !self.votes(it)
                && protocols.swim.last_received(it.address).is_some_and(is_recent)
        };
        let rows = protocols.swim.members_with_last_change();
        rows.filter(|(member, _)| !member.own)
            .map(move |row| {
                possible_voter_at_stop(protocols, id_conflicts, &VoterWatch::NONE, now, row)
            })
            .filter(|member| member.is_suitable)
            .map(|member| member.voter)
            .filter(move |it| self.is_present(it, count))
            .filter(move |it| !self.stops(it) || may_be_restarting(it))
            .filter(|it| !protocols.swim.condition(it.address).is_leaving())
    }

    #[inline(never)]
    fn count_staying(&self, count: Count, matches: &dyn Fn(&Voter) -> bool) -> usize {
        self.staying(count).filter(matches).count()
    }

    fn votes(&self, member: &Voter) -> bool {
        let mut voters = self.protocols.council.record().state.configuration.voters();
        // This node may not know the id of a voter yet.
        voters.any(|it| it.address == member.address && [it.id, NOBODY].contains(&member.id))
    }

    fn stops(&self, member: &Voter) -> bool {
        self.protocols.swim.condition(member.address).is_stopping()
            && self.protocols.council.follows(Rule::ReplaceStoppingVoters)
    }
}
