//! Voters that restart at other addresses with their ids and records.

use super::*;

impl Cluster {
    /// Restarts a stopped node at another address with its record and this tag. Returns its new index.
    fn move_host(&mut self, stopped: &Host, to: u8, tag: &str) -> usize {
        let at = self.start(to, stopped.disk.as_ref());
        let now = self.now;
        self.hosts[at].node.set_tags(now, tag).unwrap();
        at
    }

    fn move_all(&mut self, to: &[u8], tag: &str) {
        let hosts = core::mem::take(&mut self.hosts);
        for (stopped, to) in hosts.iter().zip(to) {
            self.move_host(stopped, *to, tag);
        }
    }

    /// Five members. Hosts 1 to 3 vote, and host 1 leads.
    fn of_five() -> Self {
        Self::of_five_with(Constants::DEFAULT)
    }

    /// Like [`of_five`](Self::of_five), with these constants.
    pub(super) fn of_five_with(constants: Constants) -> Self {
        let mut cluster = Self::founded_with(constants, 2);
        cluster.run(10_000);
        cluster.start(4, None);
        cluster.start(5, None);
        cluster.run(10_000);
        assert_eq!((cluster.leader(), cluster.voters(0)), (Some(0), [1, 2, 3].into()));
        cluster
    }
}

fn is_conflict(event: &Event) -> bool {
    matches!(event, Event::IdConflict { .. })
}

/// All nodes restart at other addresses: at unused ones, or each at the former address of another node.
#[test]
fn moved_voters_elect_a_leader_if_they_have_the_tag_voter_keep() {
    for to in [[11, 12, 13, 14, 15], [2, 3, 1, 5, 4], [3, 4, 5, 1, 2]] {
        let mut cluster = Cluster::of_five();
        let token = cluster.token(0);
        cluster.move_all(&to, "voter=keep");
        let ms = cluster.run_until("a leader", |cluster| cluster.leader().is_some());
        assert!(ms < 10_000, "{ms} ms, {to:?}");
        cluster.run(2_000);
        let leader = cluster.leader().expect("there is still a leader");
        assert!(cluster.token(leader) > token);
        let mut voters = to[..3].to_vec();
        voters.sort_unstable();
        for at in 0..5 {
            assert_eq!(cluster.voters(at), voters);
            let known = cluster.hosts[at].node.leader(cluster.now, None).leader;
            assert_eq!(known, Some(cluster.hosts[leader].address));
        }
        let state = &cluster.hosts[leader].node.council().record().state;
        for voter in state.configuration.voters() {
            let host = cluster.hosts.iter().find(|host| host.address == voter.address).unwrap();
            assert_eq!(host.node.id().unwrap().get(), voter.id);
        }
        assert!(!cluster.has_event(is_conflict));
    }
}

#[test]
fn moved_voters_elect_no_leader_without_the_tag_voter_keep() {
    let mut cluster = Cluster::of_five();
    cluster.move_all(&[11, 12, 13, 14, 15], "");
    cluster.run_without_leader(30_000);
}

/// The moved voters elect no leader, because they need bounded clocks to vote, and have none. They are live, and can
/// vote as soon as they have such clocks. So the nodes refuse a forced recovery of the council.
#[test]
fn moved_voters_count_as_live_without_a_leader() {
    let mut cluster = Cluster::of_five();
    cluster.need_clocks = [11, 12, 13].to_vec();
    let hosts: List<Host> = cluster.hosts.drain(..3).collect();
    for (stopped, to) in hosts.iter().zip([11, 12, 13]) {
        cluster.move_host(stopped, to, "voter=keep");
    }
    cluster.run(20_000);
    assert_eq!(cluster.leader(), None);
    for at in 0..5 {
        assert_eq!(cluster.voters(at), [11, 12, 13]);
        let voters = cluster.hosts[at].node.voters(cluster.now);
        assert!(voters.iter().all(|voter| voter.is_live), "{at}: {voters:?}");
        assert!(cluster.hosts[at].node.check_recovery(cluster.now).is_err());
    }
}

/// The leader or a follower moves twice, and then back.
#[test]
fn voter_that_moves_alone_keeps_its_vote() {
    for moving in [0, 1] {
        let mut cluster = Cluster::of_five();
        let id = cluster.hosts[moving].node.id();
        let mut stopped = cluster.remove(moving);
        for to in [11, 12, 1 + moving as u8] {
            let at = cluster.move_host(&stopped, to, "voter=keep");
            cluster.run_until("the moved node votes at its new address", |cluster| {
                cluster.leader().is_some_and(|leader| {
                    let state = &cluster.hosts[leader].node.council().record().state;
                    let mut voters = state.configuration.voters();
                    voters.any(|v| Some(v.id) == id.map(|id| id.get()) && v.address == address(to))
                })
            });
            assert!(!cluster.has_event(is_conflict));
            stopped = cluster.remove(at);
        }
    }
}

/// A pod gets another address at each restart. If each old address stayed behind as a failed member, it would be listed
/// for three days.
#[test]
fn voter_that_has_moved_leaves_no_failed_member_behind() {
    for moving in [0, 1] {
        let mut cluster = Cluster::of_five();
        let stopped = cluster.remove(moving);
        cluster.move_host(&stopped, 11, "voter=keep");
        cluster.run(20_000);
        for host in &cluster.hosts {
            let former = host.node.member(stopped.address).map(|member| member.state);
            assert!(matches!(former, None | Some(crate::State::Left)), "{former:?}");
        }
    }
}

/// Host 2 moves to host 11. A new member gets its address, and the datagrams of host 1 do not reach that member. With
/// `is_behind`, its clock is a minute behind, and its own datagrams reach host 1. The hosts have the indexes 0 to 3 in
/// this order: 1, 3, 2, 11.
fn reuse_address_of_moved_voter(seed: u64, is_behind: bool) -> Cluster {
    let mut cluster = Cluster::founded_after(seed, Constants::DEFAULT, 2);
    cluster.run(10_000);
    let stopped = cluster.remove(1);
    cluster.run(1_000);
    cluster.broken_ways.extend([[1, 2]].into_iter().chain((!is_behind).then_some([2, 1])));
    cluster.clocks_behind.extend(is_behind.then_some(2));
    let (at, now) = (cluster.start(2, None), cluster.now);
    cluster.hosts[at].node.set_tags(now, "voter=never").unwrap();
    cluster.hosts[at].node.join(now, address(3)).unwrap();
    cluster.run(1_000);
    cluster.move_host(&stopped, 11, "voter=keep");
    cluster.run(15_000);
    cluster
}

#[test]
fn moved_voter_counts_although_an_unreachable_member_has_its_former_address() {
    for (seed, is_behind) in [(0, false), (10, false), (20, true), (30, true)] {
        let mut cluster = reuse_address_of_moved_voter(seed, is_behind);
        assert!(!cluster.has_event(is_conflict), "seed {seed}");
        cluster.remove(1);
        cluster.run(20_000);
        let leader = cluster.leader().expect("two voters reach each other");
        assert_eq!(cluster.voters(leader), [1, 3, 11], "seed {seed}");
    }
}

#[test]
fn unreachable_member_at_the_former_address_does_not_pass_for_a_failed_voter() {
    for (seed, is_behind) in [(0, false), (10, true)] {
        let mut cluster = reuse_address_of_moved_voter(seed, is_behind);
        cluster.remove(3);
        cluster.run(20_000);
        assert_eq!(cluster.voters(0), [1, 3, 11], "seed {seed}");
    }
}

#[test]
fn reused_address_costs_a_voter_if_an_earlier_id_counts() {
    for rule in [Rule::MoveByPresentId, Rule::ConflictByPresentId] {
        assert_needed(
            rule,
            moved_voter_counts_although_an_unreachable_member_has_its_former_address,
        );
    }
}

#[test]
fn copy_of_a_voter_never_leads_even_with_the_tag_voter_keep() {
    for copied in [0, 1] {
        let mut cluster = Cluster::of_five();
        let disk = cluster.hosts[copied].disk.clone();
        let copy = cluster.start(9, disk.as_ref());
        let now = cluster.now;
        cluster.hosts[copy].node.set_tags(now, "voter=keep").unwrap();
        for _ in 0..1_000 {
            // `leader` panics if there are two leaders.
            assert_ne!(cluster.leader(), Some(copy));
            cluster.run(20);
        }
        assert!(cluster.has_event(is_conflict));
        assert!(cluster.hosts[copy].node.council().shares_id());
    }
}

/// Restarts a node at the same address with its record, but without tags.
fn restart(cluster: &mut Cluster, at: usize) {
    let stopped = cluster.remove(at);
    cluster.start(stopped.number(), stopped.disk.as_ref());
}

/// Host 3 leaves. Host 2 then loses its vote, because the number of voters is always odd. The leader moves from host 1
/// to host 11, and later restarts there without the tag `voter=keep`. The record of host 2 has only the leader's old
/// address.
#[test]
fn former_voter_votes_again_although_the_leader_has_moved() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    let now = cluster.now;
    cluster.hosts[2].node.leave(now);
    cluster.run(10_000);
    cluster.remove(2);
    assert_eq!(cluster.voters(0), [1]);
    let leader = cluster.remove(0);
    cluster.move_host(&leader, 11, "voter=keep");
    cluster.run(10_000);
    restart(&mut cluster, 1);
    cluster.run(10_000);
    restart(&mut cluster, 0);
    cluster.start(4, None);
    cluster.run_until("there are three voters", |cluster| cluster.voters(0) == [2, 4, 11]);
}

/// While host 3 is away, the leader moves from host 1 to host 11, and restarts there without the tag `voter=keep`. When
/// host 2 fails, the leader needs the vote of host 3.
#[test]
fn voter_that_was_away_follows_a_leader_that_has_moved() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    let (away, leader) = (cluster.remove(2), cluster.remove(0));
    cluster.move_host(&leader, 11, "voter=keep");
    cluster.run(10_000);
    restart(&mut cluster, 1);
    cluster.run(10_000);
    let id = cluster.hosts[1].node.id().unwrap();
    if cluster.leader() == Some(0) {
        let _ = cluster.ask(0, LeaderRequest::Transfer { to: id.get() });
        cluster.run(5_000);
    }
    assert_eq!(cluster.leader(), Some(1));
    cluster.start(3, away.disk.as_ref());
    cluster.run(5_000);
    cluster.remove(0);
    cluster.run(20_000);
    assert!(cluster.leader().is_some());
}

#[test]
fn moved_voters_that_must_not_vote_any_more_still_elect_a_leader() {
    let mut cluster = Cluster::of_five();
    cluster.move_all(&[11, 12, 13], "voter=never,keep-vote=yes");
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
}

/// The machines of the leader and of a follower have each other's address, while their nodes go on running.
#[test]
fn voters_keep_their_addresses_after_a_short_swap() {
    for (seed, ms) in (0..4).flat_map(|seed| [2_000, 3_000, 5_000, 9_000].map(|ms| (seed, ms))) {
        let mut cluster = Cluster::founded_after(10 * seed, Constants::DEFAULT, 2);
        cluster.run(10_000);
        for (hosts, ms) in [([2, 1], ms), ([1, 2], 20_000)] {
            [cluster.hosts[0].address, cluster.hosts[1].address] = hosts.map(address);
            cluster.run(ms);
        }
        let leader = cluster.leader().unwrap();
        assert_eq!(cluster.voters(leader), [1, 2, 3], "seed {seed}, {ms} ms");
        cluster.remove(leader);
        cluster.run_until("the next leader", |cluster| cluster.leader().is_some());
    }
}

#[test]
fn swap_costs_a_voter_if_nodes_follow_a_leader_to_any_address() {
    assert_needed(Rule::LeaderAtItsAddress, voters_keep_their_addresses_after_a_short_swap);
}
