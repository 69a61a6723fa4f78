//! While a node with the tag `locks=no` leads, the cluster grants no locks, and passes no messages to the leader. So
//! such a leader gives way to a voter that has locks. Rule 12 of `docs/council.md` has the conditions.

use super::{Review, Transfers, must_not_vote};
use crate::council::{Rule, Voter};
use crate::member::{Member, State};
use crate::node::protocols::Protocols;

/// Notes if this candidate or leader has no locks, and no operator has to be behind its election: the previous leader
/// had a reason of its own for a transfer, or no voter with locks could lead. A leader of the first release knows
/// nothing of locks.
pub(in crate::node) fn note_if_unchosen<const N: usize>(
    protocols: &Protocols<N>,
    transfers: &mut Transfers,
) {
    let Protocols { council, swim, .. } = protocols;
    let previous = council.record().state.release.map(|it| it.holder);
    let could_have_stayed =
        |it: &Voter| Some(it.id) == previous && !swim.runs_first_release(it.address);
    let may_be_chosen = || {
        fit_voters(protocols).any(could_have_stayed)
            && voters_with_locks(protocols).next().is_some()
    };
    if refuses_locks(protocols) && !may_be_chosen() {
        transfers.unchosen_in = council.record().term;
    }
}

fn refuses_locks<const N: usize>(protocols: &Protocols<N>) -> bool {
    protocols.swim.member(protocols.own_address()).is_some_and(|it| it.refuses_locks())
}

fn voters_with_locks<const N: usize>(protocols: &Protocols<N>) -> impl Iterator<Item = &Voter> {
    fit_voters(protocols).filter(|voter| !protocols.swim.lacks_locks(voter.address))
}

/// The voters that are fit to lead, as far as gossip shows.
fn fit_voters<const N: usize>(protocols: &Protocols<N>) -> impl Iterator<Item = &Voter> {
    let Protocols { council, swim, .. } = protocols;
    council.record().state.configuration.voters().filter(|voter| {
        let is_fit = |it: Member<'_>| it.state == State::Alive && !must_not_vote(&it);
        swim.member(voter.address).is_some_and(is_fit)
            && !swim.condition(voter.address).is_stopping()
    })
}

impl<const N: usize> Review<'_, N> {
    /// The voter to which this leader transfers its leadership, because it has no locks itself.
    pub(super) fn successor_with_locks(&self) -> Option<u64> {
        let (protocols, transfers, now) = (self.protocols, &self.watch.transfers, self.now);
        let council = &protocols.council;
        let by_transfer = council.is_elected_by_transfer();
        let is_chosen = by_transfer && transfers.unchosen_in != council.record().term;
        let may_have_failed = !by_transfer && transfers.has_just_given_way(now, false);
        if !refuses_locks(protocols)
            || is_chosen
            || may_have_failed
            || protocols.is_any_voter_going()
            || council.claim(&protocols.clocks(now)).is_err()
            || !council.follows(Rule::PreferLeaderWithLocks)
        {
            return None;
        }
        let is_ready = |it: &&Voter| {
            self.is_well(it)
                && self.may_succeed(it)
                && council.is_answering(now, it.id)
                && council.failed_check_at(now, it.id).is_none()
        };
        voters_with_locks(protocols).find(is_ready).map(|it| it.id)
    }
}
