//! Voters read in the founding claim that their council has ended, and join the next one.

use super::*;
use crate::council::mutation::assert_needed;
use crate::council::{ClaimMark, EndedCouncil, LostCouncil, Rule};

impl Cluster {
    /// Three voters with this lease, whose founder has held the founding claim.
    fn founded_with_the_claim(lease_ms: u32) -> Self {
        Self::new().found_with_the_claim(lease_ms)
    }

    fn found_with_the_claim(self, lease_ms: u32) -> Self {
        let mut cluster = Self { id: Some(crate::node_id(0x1234_5678_9abc_def0, false)), ..self };
        cluster.start(1, None);
        cluster.hosts[0].node.found_by_claim(cluster.now, Constants::of_lease(lease_ms)).unwrap();
        cluster.id = None;
        (2..=3).for_each(|host| _ = cluster.start(host, None));
        cluster.run(60_000);
        assert_ne!(cluster.cluster_id() & crate::council::OF_CLAIMANT, 0);
        cluster
    }

    /// The driver of this host reads a claim that names this ended council and this founder, without being asked to.
    fn read_end_of(&mut self, at: usize, cluster: u64, founder: u64) -> bool {
        let node = &mut self.hosts[at].node;
        let term = node.council().record().term;
        node.note_ended_council(self.now, EndedCouncil { cluster, term }, founder)
    }

    /// Hosts 1 to 3 read that their council has ended. Host 9, behind walls, leads the next one. Also returns the last
    /// token of the ended council.
    fn ended_beside_a_council_of_lower_tokens() -> (Self, u64) {
        let mut cluster = Self::founded_with_the_claim(1_000);
        for to in [1, 2, 1, 2] {
            cluster.transfer_to(to);
            cluster.run(3_000);
        }
        let token = cluster.token(cluster.leader().unwrap());
        cluster.walls = (1..=3).map(|host| [host, 9]).collect();
        let next = cluster.start(9, None);
        cluster.found_at_once(next);
        cluster.run(10_000);
        assert!(cluster.token(next) < token);
        let ended = EndedCouncil { cluster: cluster.cluster_id(), term: Term::ZERO };
        assert!(cluster.hosts[0].node.note_ended_council(cluster.now, ended, 7));
        (cluster, token)
    }

    fn join(&mut self, host: u8, seed: u8) {
        let at = self.position(host);
        self.hosts[at].node.join(self.now, address(seed)).unwrap();
    }

    /// Runs until the news of an end has spread, and then for the 10 s in which a voter waits for its own reading of
    /// the claim. If the council `ends`, no node may lead meanwhile.
    fn run_while_voters_doubt(&mut self, ends: bool, spread_ms: u32) {
        for _ in 0..(spread_ms + 10_000) / 100 {
            self.run(100);
            assert!(!ends || self.leader().is_none());
        }
    }

    fn cluster_id(&self) -> u64 {
        self.hosts[0].node.council().record().cluster
    }
}

/// The leader may have begun without the claim. All nodes that knew this may have restarted since then.
#[test]
fn claim_that_names_the_council_ends_it_although_it_has_a_leader() {
    for reader in 0..3 {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        assert!(cluster.read_end_of(reader, cluster.cluster_id(), 0));
        cluster.run(100);
        assert!(cluster.hosts.iter().all(|host| !host.node.council().has_council()));
    }
}

/// The end in the claim is just below the first term of the council, so the claim may be from a backup.
#[test]
fn claim_that_seems_old_ends_a_council_only_if_a_node_could_lead_beside_its_founder() {
    for (has_founder, is_leader, has_inquiry, ends) in [
        (false, true, false, false),
        (false, false, true, false),
        (true, false, false, false),
        (true, true, false, true),
        (true, false, true, true),
    ] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        let [other, founder] = [1, 2].map(|other| cluster.cluster_id() ^ other << 32);
        let term = Term::from_token(cluster.hosts[0].node.first_term().token() - 1).unwrap();
        let mut at = usize::from(!is_leader);
        if has_inquiry {
            (1..=3).for_each(|host| cluster.restart_host(host));
            cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
            cluster.run(30_000);
            at = (cluster.leader().unwrap() + 1) % 3;
        }
        let (ended, founder) =
            (EndedCouncil { cluster: other, term }, founder * u64::from(has_founder));
        assert_eq!(cluster.hosts[at].node.note_ended_council(cluster.now, ended, founder), ends);
        cluster.run(1_000);
        assert_eq!(cluster.leader().is_none(), ends, "{has_founder} {is_leader} {has_inquiry}");
    }
}

/// The voters have returned after two councils, and have elected a leader in a later term than the last of these.
#[test]
fn claim_that_names_a_later_council_ends_one_that_has_a_leader() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let [other, founder] = [1, 2].map(|other| cluster.cluster_id() ^ other << 32);
    let ended =
        EndedCouncil { cluster: other, term: cluster.hosts[0].node.council().record().term.next() };
    (0..2).for_each(|_| cluster.cut_leader_for(4_000));
    assert!(cluster.hosts[0].node.council().record().state.id.term > ended.term);
    assert!(cluster.hosts[0].node.note_ended_council(cluster.now, ended, founder));
    cluster.run(100);
    assert!(cluster.hosts.iter().all(|host| !host.node.council().has_council()));
}

/// The voters of the ended council have returned, and have had a greater token than the next council.
#[test]
fn next_council_rises_above_the_tokens_of_one_that_joins_it() {
    for (apart_ms, restarts) in [(0, false), (70_000, false), (1_000, true)] {
        let (mut cluster, token) = Cluster::ended_beside_a_council_of_lower_tokens();
        cluster.run(apart_ms);
        if restarts {
            (1..=3).for_each(|host| cluster.restart_host(host));
        }
        cluster.walls.clear();
        cluster.join(9, 1);
        cluster.run(30_000);
        assert!(cluster.token(cluster.leader().unwrap()) > token, "{apart_ms} ms apart");
    }
}

impl Cluster {
    /// Hosts 1 to 3 join the next council through a follower, and never reach its leader. With three voters, the leader
    /// asks no other node to vote, and so does not learn their term by itself.
    fn prepare_to_join_a_follower() -> (Self, u64) {
        let (mut cluster, token) = Self::ended_beside_a_council_of_lower_tokens();
        for voter in [7, 8] {
            cluster.start(voter, None);
            cluster.walls.extend((1..=3).map(|host| [host, voter]));
            cluster.join(voter, 9);
        }
        cluster.run(15_000);
        cluster.walls.retain(|wall| wall[1] == 9);
        (cluster, token)
    }
}

#[test]
fn follower_tells_its_leader_of_the_greater_tokens() {
    let (mut cluster, token) = Cluster::prepare_to_join_a_follower();
    (1..=3).for_each(|host| cluster.join(host, 8));
    cluster.run(5_000);
    assert!(cluster.token(cluster.leader().unwrap()) > token);
}

/// The nodes store the next council at once. Otherwise they could found a second one after a restart.
#[test]
fn nodes_tell_of_their_greater_tokens_after_they_have_stored_the_next_council() {
    let (mut cluster, token) = Cluster::prepare_to_join_a_follower();
    let ended = cluster.hosts[0].node.council().ended().unwrap();
    let leader = cluster.position(9);
    let next = cluster.hosts[leader].node.council().record().cluster;
    // Only one follower hears the news, and restarts before it reaches the leader.
    cluster.walls.extend([[8, 9], [1, 7], [2, 7], [3, 7], [7, 8]]);
    (1..=3).for_each(|host| cluster.join(host, 8));
    cluster.run(400);
    for host in 1..=3 {
        assert_eq!(cluster.hosts[cluster.position(host)].disk.as_ref().unwrap().cluster, next);
    }
    [1, 2, 3, 8].into_iter().for_each(|host| cluster.restart_host(host));
    cluster.walls.retain(|wall| wall[0] <= 3);
    for host in 1..=3 {
        let at = cluster.position(host);
        cluster.hosts[at].node.restore_predecessor(ended);
        cluster.join(host, 8);
    }
    cluster.join(8, 9);
    cluster.run(30_000);
    assert!(cluster.token(cluster.leader().unwrap()) > token);
}

/// An ordinary member of the next council has the term of its leader.
#[test]
fn member_that_knows_a_predecessor_causes_no_election() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    cluster.start(4, None);
    cluster.run(10_000);
    let token = cluster.token(cluster.leader().unwrap());
    cluster.restart_host(4);
    let at = cluster.position(4);
    let ended = EndedCouncil { cluster: 1 << 63 | 7 << 32, term: Term::ZERO.next() };
    cluster.hosts[at].node.restore_predecessor(ended);
    cluster.join(4, 1);
    cluster.run(30_000);
    assert_eq!(cluster.token(cluster.leader().unwrap()), token);
}

/// Somebody has removed the claim, and the next founder knows nothing of this council.
#[test]
fn claim_of_another_founder_ends_a_council_if_it_has_changed() {
    const FOUNDER: u64 = 1 << 63 | 7 << 32 | 9;
    for has_changed in [false, true] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        let (leader, now) = (cluster.leader().unwrap(), cluster.now);
        let follower = &mut cluster.hosts[(leader + 1) % 3].node;
        assert!(!follower.handle_claimed_founder(now, FOUNDER, has_changed));
        assert!(follower.council().has_council());
        assert!(!cluster.hosts[leader].node.handle_claimed_founder(now, FOUNDER, has_changed));
        cluster.run(100);
        for host in &cluster.hosts {
            let is_inferred = host.node.council().ended().map(|ended| ended.is_inferred());
            assert_eq!(is_inferred, has_changed.then_some(true));
        }
    }
}

impl Cluster {
    /// All voters restart, and need the claim. Returns the elected one.
    fn elect_after_a_restart(&mut self) -> usize {
        let old: List<_> = (0..3).map(|_| self.remove(0)).collect();
        for (host, old) in (1..).zip(old) {
            let at = self.start(host, old.disk.as_ref());
            self.hosts[at].node.set_checks_end(true);
        }
        let elected = |cluster: &Self| {
            cluster.hosts.iter().position(|host| host.node.council().role() == Role::Leader)
        };
        self.run_until("an election", |cluster| elected(cluster).is_some());
        elected(self).unwrap()
    }
}

/// The founder in the claim of this node's council, if that was `later` by some generations, and made by this
/// `recovery`.
fn mark<const N: usize>(node: &Node<N>, later: u64, recovery: u64) -> u64 {
    let Record { cluster, term, .. } = *node.council().record();
    let term = Term::from_token(term.token() + (later << 40)).unwrap();
    ClaimMark::of(cluster | recovery, term).written_into(cluster)
}

/// The elected node may be unable to read the claim, so a follower acts on it, too.
#[test]
fn mark_of_a_later_generation_or_a_rival_ends_the_council_in_an_inquiry() {
    for (later, recovery, ends) in [(0, 0, false), (1, 0, true), (0, 5, true), (1, 5, true)] {
        for reader in [0, 1] {
            let mut cluster = Cluster::founded_with_the_claim(1_000);
            let mark = mark(&cluster.hosts[0].node, later, recovery);
            let elected = cluster.elect_after_a_restart();
            cluster.run(500);
            cluster.hosts[(elected + reader) % 3].node.handle_own_claim(cluster.now, mark);
            cluster.run_while_voters_doubt(ends, 1_000);
            assert!(cluster.hosts.iter().all(|host| host.node.council().has_council() != ends));
        }
    }
}

/// Lost voters may have returned without the means to read the claim. If the leader has seen the claim without the
/// mark, somebody has recovered a council that was running.
#[test]
fn outside_an_inquiry_only_a_leader_that_has_missed_the_recovery_gives_way() {
    for (reader, has_read, recovery, ends) in
        [(0, false, 5, true), (0, true, 5, false), (0, false, 0, false), (1, false, 5, false)]
    {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        let at = (cluster.leader().unwrap() + reader) % 3;
        let node = &mut cluster.hosts[at].node;
        if has_read {
            node.handle_own_claim(cluster.now, mark(node, 0, 0));
        }
        node.handle_own_claim(cluster.now, mark(node, 1, recovery));
        cluster.run(1_000);
        assert!(cluster.hosts.iter().all(|host| host.node.council().has_council() != ends));
    }
}

/// The voters cannot read the claim, so they ask all members to do so.
#[test]
fn member_without_a_vote_reads_the_mark_of_another_recovery_for_the_voters() {
    for (recovery, ends) in [(5, true), (0, false)] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        let at = cluster.start(4, None);
        cluster.hosts[at].node.set_checks_end(true);
        cluster.run(10_000);
        cluster.elect_after_a_restart();
        cluster.run_until("a reading", |cluster| cluster.hosts[0].node.end_check_since().is_some());
        let member = &mut cluster.hosts[0].node;
        assert!(!member.council().has_vote());
        member.handle_own_claim(cluster.now, mark(member, 1, recovery));
        cluster.run_while_voters_doubt(ends, 3_000);
        assert!(cluster.hosts.iter().all(|host| host.node.council().ended().is_some() == ends));
    }
}

/// The council may have overtaken another one without this node, and may have written the mark itself.
#[test]
fn voter_that_is_cut_off_keeps_its_vote_although_the_mark_is_later() {
    for reader in [0, 1] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        let at = (cluster.elect_after_a_restart() + reader) % 3;
        cluster.run(500);
        cluster.hosts[at].cut = true;
        cluster.run(1_500);
        let node = &mut cluster.hosts[at].node;
        assert!(node.end_check_since().is_some());
        node.handle_own_claim(cluster.now, mark(node, 1, 0));
        assert!(node.council().has_vote());
    }
}

/// Otherwise the nodes would wait for a member that remembers their own council, and found no other one.
#[test]
fn council_that_has_overtaken_the_ended_one_counts_as_ended_itself() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let recovered = EndedCouncil { cluster: cluster.cluster_id() | 5, term: Term::ZERO.next() };
    let (leader, own) = (cluster.leader().unwrap(), cluster.cluster_id());
    let protocols = &mut cluster.hosts[leader].node.protocols;
    let clocks = protocols.clocks(cluster.now);
    protocols.council.overtake(&clocks, recovered.term);
    cluster.run(10_000);
    let elected = cluster.elect_after_a_restart();
    assert!(cluster.hosts[elected].node.note_ended_council(cluster.now, recovered, 0));
    cluster.run(1_000);
    for host in &cluster.hosts {
        assert_eq!(host.node.council().ended().map(|ended| ended.cluster), Some(own));
    }
}

/// The cluster id of a council of the first release may lack the bit of a claimant.
#[test]
fn later_end_in_the_claim_ends_a_council_with_any_cluster_id() {
    let mut cluster = Cluster::founded(0);
    cluster.run(10_000);
    let term = Term::from_token(cluster.token(0) + 1_000).unwrap();
    let ended = EndedCouncil { cluster: 1 << 63 | 7 << 32, term };
    assert!(cluster.hosts[0].node.note_ended_council(cluster.now, ended, 0));
}

/// The state directory is from a snapshot that was made before the node founded a council.
#[test]
fn node_takes_a_new_id_before_it_founds_after_an_end() {
    let id = crate::node_id(0x1234_5678_9abc_def0, false);
    for (founder, keeps_id) in [(0, false), (id, true)] {
        let mut cluster = Cluster { id: Some(id), ..Cluster::new() };
        let at = cluster.start(1, None);
        let node = &mut cluster.hosts[at].node;
        let ended = EndedCouncil { cluster: 1 << 63 | 7 << 32, term: Term::ZERO.next() };
        assert!(node.note_ended_council(cluster.now, ended, founder));
        assert_eq!(node.status().own.id == id, keeps_id);
    }
}

#[test]
fn no_member_founds_the_next_council_while_a_client_may_rely_on_the_last_leader() {
    let mut cluster = Cluster::founded_with_the_claim(10_000);
    let id = cluster.cluster_id();
    assert!(cluster.read_end_of(1, id, 0));
    cluster.run(1_000);
    let newcomer = cluster.start(4, None);
    cluster.hosts[newcomer].node.join(cluster.now, address(2)).unwrap();
    cluster.run(1_000);
    let ended = cluster.hosts[1].node.council().ended().unwrap();
    assert!(cluster.hosts[newcomer].node.note_ended_council(cluster.now, ended, 0));
    let may_found =
        |it: &Cluster| it.hosts.iter().any(|host| host.node.ended_council(it.now).is_some());
    let ms = cluster.run_until("a node may found the next council", may_found);
    // The longest promise is 15 s.
    assert!((12_900..14_000).contains(&ms), "{ms} ms");
}

/// A claim of the first release may look like a mark far ahead of the clock.
#[test]
fn recovery_rises_above_the_marks_that_a_voter_has_read() {
    for (is_own, later, rise) in [(true, 1, 2), (true, 500, 501), (false, 4, 5), (false, 5, 1)] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);

        let node = &mut cluster.hosts[0].node;
        node.note_mark(mark(node, later, 5) ^ u64::from(!is_own) << 32);
        let clocks = node.protocols.clocks(cluster.now);
        let council = &mut node.protocols.council;
        let Record { cluster, term, ref state, .. } = *council.record();
        let lost = LostCouncil { cluster, id: state.id, promise_ms: 0 };
        assert!(council.recover(&clocks, &lost, 7));
        assert_eq!(council.mark().generation(), term.generation() + rise);
    }
}

/// An operator has abandoned a recovery, and has removed its claim. A resource may have seen its tokens, and those of
/// its locks, which begin at the time of the recovery.
#[test]
fn council_rises_above_a_mark_that_was_removed() {
    for reader in 0..4 {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        let recovered_at = cluster.now.as_micros() / 1_000_000;
        assert!(cluster.lock_block() < recovered_at);
        cluster.start(4, None);
        cluster.run(10_000);
        let node = &mut cluster.hosts[reader].node;
        let (generation, own) = (node.council().mark().generation(), mark(node, 0, 0));
        for founder in [own, mark(node, 2, 5), own] {
            node.handle_own_claim(cluster.now, founder);
        }
        cluster.run(10_000);
        let leader = cluster.leader().unwrap();
        assert_eq!(cluster.hosts[leader].node.council().mark().generation(), generation + 3);
        assert!(cluster.lock_block() > recovered_at, "{reader}");

        // Another reading causes no election.
        let token = cluster.token(leader);
        cluster.hosts[reader].node.handle_own_claim(cluster.now, own);
        cluster.run(10_000);
        assert_eq!(cluster.token(cluster.leader().unwrap()), token, "{reader}");
    }
}

impl Cluster {
    /// Runs until a node leads, and returns its term. Meanwhile, each of the `readers` finds zeros whenever it needs
    /// the claim. The other hosts do not reach the store.
    fn lead_with_a_removed_claim(&mut self, readers: &[usize]) -> Term {
        for _ in 0..30_000 {
            for at in readers {
                let node = &mut self.hosts[*at].node;
                if node.end_check_since().is_some() {
                    node.handle_own_claim(self.now, node.council().claimant().unwrap());
                    node.pass_end_check(self.now);
                }
            }
            self.run(1);
            if let Some(leader) = self.leader() {
                return Term::from_token(self.token(leader)).unwrap();
            }
        }
        panic!("no leader");
    }

    /// The term of a council that was founded a second ago.
    fn term_of_the_clock(&self) -> Term {
        Term::at_unix_secs(self.now.as_micros() / 1_000_000 - 1)
    }
}

/// The council is two weeks old when its voters return, or a minute. They have restarted, or were only cut off. They
/// find that the claim was removed. A lost council may have been recovered or founded up to now.
#[test]
fn council_takes_a_term_of_the_clock_if_its_claim_was_removed() {
    for (days, restarts) in [(14, true), (0, true), (0, false)] {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
        cluster.hosts.iter_mut().for_each(|host| host.cut = true);
        cluster.run(20_000);
        cluster.hosts.iter_mut().for_each(|host| host.cut = false);
        cluster.now += Duration::from_secs(days * 86_400);
        let lost = cluster.term_of_the_clock();
        if restarts {
            cluster.elect_after_a_restart();
        }
        let began_at = cluster.now;
        let term = cluster.lead_with_a_removed_claim(&[0, 1, 2]);
        assert!(term > lost && term.generation() == lost.generation(), "{term:?} {lost:?}");
        assert!(cluster.now.since(began_at) < Duration::from_secs(10), "{days} {restarts}");
    }
}

/// A lost council may have taken this generation from the mark, and its number from the clock.
#[test]
fn council_ahead_of_the_clock_takes_a_number_of_the_clock_if_its_claim_was_removed() {
    let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
    let node = &mut cluster.hosts[0].node;
    for founder in [mark(node, 2, 5), mark(node, 0, 0)] {
        node.handle_own_claim(cluster.now, founder);
    }
    cluster.run(10_000);
    let before = Term::from_token(cluster.token(cluster.leader().unwrap())).unwrap();
    assert!(before.generation() > cluster.term_of_the_clock().generation());
    cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
    cluster.hosts.iter_mut().for_each(|host| host.cut = true);
    cluster.run(20_000);
    cluster.hosts.iter_mut().for_each(|host| host.cut = false);
    let lost = cluster.term_of_the_clock();
    let term = cluster.lead_with_a_removed_claim(&[0, 1, 2]);
    assert!(term.number() > lost.number() && term.generation() == before.generation(), "{term:?}");
}

/// The node has the claim, and is cut off from the council that it has joined. Voters of the first release never read
/// the claim, so they may have a leader.
#[test]
fn holder_of_the_claim_gives_up_its_council_unless_a_voter_runs_the_first_release() {
    for has_old_voter in [false, true] {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        if has_old_voter {
            cluster.first_release.push(2);
            let disk = cluster.remove(1).disk;
            cluster.start(2, disk.as_ref());
        }
        let holder = cluster.start(4, None);
        cluster.run(10_000);
        cluster.hosts[holder].cut = true;
        cluster.run(60_000);
        let node = &mut cluster.hosts[holder].node;
        node.give_up_council_for_own_claim(cluster.now);
        assert_eq!(node.council().ended().is_none(), has_old_voter);
    }
}

/// Host 4 has the claim, but has joined this council. The voters read that, except those of the first release,
/// which may be a majority.
#[test]
fn holder_of_the_claim_gives_up_a_council_whose_voters_have_forgotten_it() {
    for old_voters in [&[2][..], &[2, 3]] {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        for host in old_voters {
            cluster.first_release.push(*host);
            cluster.walls.extend([[1, *host], [*host, 3]]);
            let disk = cluster.remove(cluster.position(*host)).disk;
            cluster.start(*host, disk.as_ref());
        }
        let walls = core::mem::take(&mut cluster.walls);
        let holder = cluster.start(4, None);
        cluster.run(10_000);
        let id = cluster.hosts[holder].node.council().me().id;
        let ended = cluster.hosts[0].node.council().as_inferred_end();
        cluster.walls = walls;
        assert!(cluster.hosts[0].node.note_ended_council(cluster.now, ended, id));
        if old_voters.len() == 1 {
            let at = cluster.position(3);
            assert!(cluster.hosts[at].node.note_ended_council(cluster.now, ended, id));
        }
        cluster.hosts[holder].node.handle_ended(cluster.now, ended, 0);
        cluster.run(15_000);
        let node = &mut cluster.hosts[holder].node;
        assert_eq!(node.council().ended(), None, "one voter does not speak for the council");
        node.give_up_council_for_own_claim(cluster.now);
        let expected = (old_voters.len() == 1).then_some(ended);
        assert_eq!((node.council().ended(), node.council().me().id), (expected, id));
    }
}

impl Cluster {
    /// A follower infers an end from the claim while it is cut off. Then its news reaches the other voters, whose
    /// drivers can read the claim. Returns the position of that follower, and those of the others.
    fn tell_of_an_inferred_end(&mut self) -> (usize, [usize; 2]) {
        let leader = self.leader().unwrap();
        let (teller, other) = ((leader + 1) % 3, (leader + 2) % 3);
        self.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
        let ended = self.hosts[teller].node.council().as_inferred_end();
        self.walls = [[teller, leader].map(|at| at as u8 + 1)].into();
        assert!(self.hosts[teller].node.note_ended_council(self.now, ended, 7));
        self.run(100);
        self.walls.clear();
        (teller, [leader, other])
    }
}

#[test]
fn voters_keep_their_council_if_the_claim_shows_that_the_news_of_its_end_is_outdated() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let id = cluster.cluster_id();
    cluster.start(4, None);
    cluster.run(60_000);
    let (teller, voters) = cluster.tell_of_an_inferred_end();
    // Otherwise the leader may take this node in as a voter.
    cluster.hosts[teller].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run(2_000);
    assert_eq!(cluster.leader(), None);
    for at in voters {
        let node = &mut cluster.hosts[at].node;
        assert!(node.end_check_since().is_some());
        node.dismiss_told_end(cluster.now);
        node.pass_end_check(cluster.now);
    }
    for _ in 0..50 {
        cluster.run(1_000);
        assert_eq!(cluster.leader(), Some(voters[0]));
    }
    assert_eq!(cluster.hosts[teller].node.council().record().cluster, 0);
    cluster.hosts[teller].node.withdraw_inferred_end(voters.map(|at| address(at as u8 + 1)));
    cluster.run(1_000);
    assert!(cluster.hosts.iter().all(|host| host.node.council().record().cluster == id));
}

#[test]
fn voters_believe_the_news_of_an_end_unless_they_read_their_own_claim_in_time() {
    for reads in [true, false] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        let (_, voters) = cluster.tell_of_an_inferred_end();
        if reads {
            voters.iter().for_each(|at| cluster.hosts[*at].node.pass_end_check(cluster.now));
        } else {
            cluster.run_while_voters_doubt(true, 0);
        }
        assert!(cluster.hosts.iter().all(|host| host.node.council().ended().is_some()), "{reads}");
    }
}

/// An operator has removed the claim, because its holder seemed lost. The holder then reads that of another node while
/// its disk stores the council, or it was only paused.
#[test]
fn holder_founds_no_council_with_a_claim_that_may_be_gone() {
    for reads_other in [true, false] {
        let id = Some(crate::node_id(0x1234_5678_9abc_def0, false));
        let mut cluster = Cluster { id, now: IN_2027, ..Cluster::new() };
        cluster.start(1, None);
        cluster.run(100);
        let host = &mut cluster.hosts[0];
        host.disk_hangs = true;
        host.node.set_checks_end(true);
        host.node.found_by_claim(cluster.now, Constants::DEFAULT).unwrap();
        cluster.run(100);
        if reads_other {
            let node = &mut cluster.hosts[0].node;
            assert!(node.note_ended_council(cluster.now, node.council().as_inferred_end(), 7));
        } else {
            cluster.now += Duration::from_secs(10);
            cluster.hosts[0].node.handle_timeout(cluster.now);
        }
        cluster.hosts[0].disk_hangs = false;
        cluster.run(20_000);
        let node = &cluster.hosts[0].node;
        assert!(!node.knows_council() && !node.is_founding(), "{reads_other}");
    }
}

/// A founder cannot tell this cluster id from that of a council without a claim.
#[test]
fn member_gives_up_a_council_of_the_first_release_for_a_founder_that_waits() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let mut record = cluster.remove(0).disk.unwrap();
    record.cluster &= !crate::council::OF_CLAIMANT;
    cluster.hosts.clear();
    cluster.start(1, Some(&record));
    let founder = crate::node_id(0x2345_6789_abcd_ef01, false);
    cluster.hosts[0].node.give_up_council_for_waiting_founder(cluster.now, founder);
    assert!(cluster.hosts[0].node.knows_council(), "the claim may be from a backup");
    cluster.id = Some(founder);
    cluster.start_with_claim(4);
    let found_again_and_again = |cluster: &mut Cluster| {
        for _ in 0..6 {
            cluster.run(5_000);
            // The node refuses when it has founded the council.
            let _ = cluster.hosts[1].node.found_by_claim(cluster.now, Constants::DEFAULT);
        }
    };
    found_again_and_again(&mut cluster);
    assert_eq!(cluster.leader(), None);
    cluster.hosts[0].node.give_up_council_for_waiting_founder(cluster.now, founder);
    found_again_and_again(&mut cluster);
    assert_eq!(cluster.known_leaders(), [Some(address(4)); 2]);
}

/// Until then, the elected node may hear of a recovered council that lives.
#[test]
fn elected_node_does_not_rise_while_it_waits_for_news() {
    let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
    cluster.now += Duration::from_secs(14 * 86_400);
    let elected = cluster.elect_after_a_restart();
    let node = &mut cluster.hosts[elected].node;
    let term = node.council().record().term;
    node.handle_own_claim(cluster.now, node.council().claimant().unwrap());
    node.pass_end_check(cluster.now);
    cluster.run(1_000);
    assert_eq!(cluster.hosts[elected].node.council().record().term, term);
}

#[test]
fn elected_node_rises_if_only_another_member_reads_the_zeros() {
    for is_voter in [true, false] {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        cluster.start(4, None);
        cluster.hosts[3].node.set_checks_end(true);
        cluster.run(10_000);
        cluster.now += Duration::from_secs(14 * 86_400);
        let lost = cluster.term_of_the_clock();
        let elected = cluster.elect_after_a_restart();
        let reader = if is_voter { elected % 3 + 1 } else { cluster.position(4) };
        let term = cluster.lead_with_a_removed_claim(&[reader]);
        assert!(term > lost, "{is_voter}: {term:?} {lost:?}");
    }
}

/// One clock is wrong, by seconds or by weeks. The voters find the removal in an inquiry, or when one of them leads.
#[test]
fn elected_node_takes_the_time_of_most_voters() {
    for (wrong, error_secs) in [(0, -30), (0, -1_200_000), (1, -1_200_000), (1, 2_600_000)] {
        for leads in [false, true] {
            let mut cluster =
                Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
            let elected =
                if leads { cluster.leader().unwrap() } else { cluster.elect_after_a_restart() };
            let right = cluster.now.as_micros() / 1_000_000 + 14 * 86_400;
            for at in 0..3 {
                let secs = right.saturating_add_signed(if at == wrong { error_secs } else { 0 });
                cluster.hosts[(elected + at) % 3].node.handle_unix_time(cluster.now, secs * 1_000);
            }
            let node = &mut cluster.hosts[elected].node;
            node.handle_own_claim(cluster.now, node.council().claimant().unwrap());
            cluster.run(1_000);
            let term = cluster.lead_with_a_removed_claim(&[elected]);
            assert!((right..right + 10).contains(&term.number()), "{error_secs} {leads}: {term:?}");
            assert_eq!(term.generation(), Term::at_unix_secs(right).generation());
        }
    }
}

/// The inquiry of an only voter lapses while its disk writes.
#[test]
fn only_voter_with_a_slow_disk_rises_only_once() {
    let mut cluster = Cluster { now: IN_2027, ..Cluster::new() };
    cluster.start(1, None);
    cluster.found_at_once(0);
    cluster.run(60_000);
    let disk = cluster.remove(0).disk;
    cluster.start(1, disk.as_ref());
    cluster.hosts[0].node.set_checks_end(true);
    cluster.hosts[0].write_time = Duration::from_secs(4);
    let lost = cluster.term_of_the_clock();
    assert!(cluster.lead_with_a_removed_claim(&[0]) > lost);
}

/// The leader may have begun to lead without the claim. A member that wrote a mark would hide the removal from it.
#[test]
fn leader_rises_once_and_reads_the_claim_if_a_member_finds_zeros() {
    for reader in 0..4 {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        cluster.start(4, None);
        cluster.run(10_000);
        cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
        let find_zeros = |cluster: &mut Cluster| {
            let node = &mut cluster.hosts[reader].node;
            node.handle_own_claim(cluster.now, node.council().claimant().unwrap());
        };
        let writers = |cluster: &Cluster| -> List<usize> {
            (0..4).filter(|at| cluster.hosts[*at].node.council().may_clear_removal()).collect()
        };
        let lost = cluster.term_of_the_clock();
        find_zeros(&mut cluster);
        assert_eq!(writers(&cluster), []);
        cluster.run(100_000);
        let leader = cluster.leader().expect("a leader");
        let token = cluster.token(leader);
        assert!(token > lost.token(), "{reader}");
        assert_eq!(writers(&cluster), [leader]);
        assert!(cluster.hosts[leader].node.end_check_since().is_some());

        // A store that cannot replace the claim keeps the zeros.
        find_zeros(&mut cluster);
        cluster.run(10_000);
        assert_eq!(cluster.token(leader), token, "{reader}");
    }
}

#[test]
fn rules_of_the_mark_are_needed() {
    assert_needed(
        Rule::GiveWayToMark,
        mark_of_a_later_generation_or_a_rival_ends_the_council_in_an_inquiry,
    );
    assert_needed(Rule::RiseAboveMark, council_rises_above_a_mark_that_was_removed);
    assert_needed(
        Rule::RiseAfterRemoval,
        council_takes_a_term_of_the_clock_if_its_claim_was_removed,
    );
    assert_needed(Rule::ShareRemoval, elected_node_rises_if_only_another_member_reads_the_zeros);
    assert_needed(
        Rule::DoubtEnd,
        voters_keep_their_council_if_the_claim_shows_that_the_news_of_its_end_is_outdated,
    );
}
