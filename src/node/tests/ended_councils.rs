//! Voters read in the founding claim that their council has ended, and join the next one.

use super::*;
use crate::council::EndedCouncil;

impl Cluster {
    /// Three voters with this lease, whose founder has held the founding claim.
    pub(super) fn founded_with_the_claim(lease_ms: u32) -> Self {
        Self::new().found_with_the_claim(lease_ms)
    }

    pub(super) fn found_with_the_claim(self, lease_ms: u32) -> Self {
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
        let next = cluster.start_with_claim(9);
        cluster.found_at_once(next);
        cluster.run(10_000);
        assert!(cluster.token(next) < token);
        let ended = EndedCouncil { cluster: cluster.cluster_id(), term: Term::ZERO };
        assert!(cluster.hosts[0].node.note_ended_council(cluster.now, ended, 7));
        (cluster, token)
    }

    pub(super) fn join(&mut self, host: u8, seed: u8) {
        let at = self.position(host);
        self.hosts[at].node.join(self.now, address(seed)).unwrap();
    }

    /// Runs until the news of an end has spread, and then for the 10 s in which a voter waits for its own reading of
    /// the claim. If the council `ends`, no node may lead meanwhile.
    pub(super) fn run_while_voters_doubt(&mut self, ends: bool, spread_ms: u32) {
        for _ in 0..(spread_ms + 10_000) / 100 {
            self.run(100);
            assert!(!ends || self.leader().is_none());
        }
    }

    pub(super) fn cluster_id(&self) -> u64 {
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
    cluster.run(DOUBT_MS);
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
        cluster.run(DOUBT_MS);
        for host in &cluster.hosts {
            let is_inferred = host.node.council().ended().map(|ended| ended.is_inferred());
            assert_eq!(is_inferred, has_changed.then_some(true));
        }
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

impl Cluster {
    /// All voters restart, and need the claim. Returns the elected one.
    pub(super) fn elect_after_a_restart(&mut self) -> usize {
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

/// Host 3 remembers a council with a lower term than the end. If the fleet no longer uses the claim, or that term
/// counts from 1, the council may be a later one.
#[test]
fn memory_of_an_earlier_council_does_not_delay_a_founding_with_the_claim() {
    let day_before = IN_2027 - Duration::from_secs(86_400);
    for (uses_claim, now) in [(true, day_before), (false, day_before), (true, START)] {
        let mut earlier = Cluster { now, ..Cluster::new() }.found_with_the_claim(1_000);
        let mut record = earlier.remove(2).disk.unwrap();
        record.cluster &= !crate::council::OF_CLAIMANT;
        let mut cluster = Cluster { now: IN_2027, nodes_started: 50, ..Cluster::new() };
        let founder = cluster.start(4, None);
        let term = Term::at_unix_secs(IN_2027.as_micros() / 1_000_000);
        let ended = EndedCouncil { cluster: 1 << 63 | 7 << 32, term };
        let node = &mut cluster.hosts[founder].node;
        node.set_checks_end(uses_claim);
        assert!(node.note_ended_council(cluster.now, ended, 0));
        cluster.start(3, Some(&record));
        cluster.run(30_000);
        let is_ignored = cluster.hosts[founder].node.remembering_member().is_none();
        assert_eq!(is_ignored, uses_claim && now == day_before);
    }
}

/// Terms that count from 1 do not show that a council is older than the end in the claim. It may have a leader elsewhere.
#[test]
fn holder_of_the_claim_waits_while_a_member_remembers_a_council_from_1() {
    let mut record = Cluster::founded_with_the_claim(1_000).remove(2).disk.unwrap();
    record.cluster &= !crate::council::OF_CLAIMANT;
    let id = Some(crate::node_id(0x4321_8765_9abc_def0, false));
    let mut cluster = Cluster { now: IN_2027, nodes_started: 50, id, ..Cluster::new() };
    let founder = cluster.start_with_claim(4);
    cluster.id = None;
    let term = Term::at_unix_secs(IN_2027.as_micros() / 1_000_000);
    let ended = EndedCouncil { cluster: 1 << 63 | 7 << 32, term };
    assert!(cluster.hosts[founder].node.note_ended_council(cluster.now, ended, 0));
    let member = cluster.start(3, Some(&record));
    cluster.run(15_000);
    let found = |cluster: &mut Cluster| {
        cluster.found_at_once(founder);
        cluster.run(30_000);
        cluster.leader()
    };
    assert_eq!(found(&mut cluster), None);
    cluster.remove(member);
    cluster.run(30_000);
    assert_eq!(found(&mut cluster), Some(founder));
}

/// The member cannot read the claim. Host 3 was off while a later council began and ended.
#[test]
fn member_that_knows_an_end_does_not_store_an_earlier_council() {
    let day_before = IN_2027 - Duration::from_secs(86_400);
    let mut earlier = Cluster { now: day_before, ..Cluster::new() }.found_with_the_claim(1_000);
    let mut record = earlier.remove(2).disk.unwrap();
    record.cluster &= !crate::council::OF_CLAIMANT;
    for missed_an_end in [false, true] {
        let mut cluster = Cluster { now: IN_2027, nodes_started: 50, ..Cluster::new() };
        let member = cluster.start(4, None);
        let term = Term::at_unix_secs(IN_2027.as_micros() / 1_000_000);
        let ended = EndedCouncil { cluster: 1 << 63 | 7 << 32, term };
        if missed_an_end {
            let clocks = cluster.hosts[member].node.protocols.clocks(cluster.now);
            let council = &mut cluster.hosts[member].node.protocols.council;
            council.remember_council(&clocks, ended.cluster, term, 3_000);
        }
        let node = &mut cluster.hosts[member].node;
        let told = if missed_an_end { node.council().as_inferred_end() } else { ended };
        assert!(node.note_ended_council(cluster.now, told, 0));
        assert_eq!(node.council().ended().map(|it| it.is_inferred()), Some(missed_an_end));
        cluster.start(3, Some(&record));
        cluster.run(30_000);
        assert_eq!(cluster.hosts[member].node.council().record().cluster, 0, "{missed_an_end}");
    }
}

#[test]
fn mutant_that_stores_a_council_from_before_the_last_end_is_found() {
    assert_needed(
        Rule::AdoptNoEarlierCouncil,
        member_that_knows_an_end_does_not_store_an_earlier_council,
    );
}

/// The ended council was recovered by force, so its generation is ahead of the clock. The next one has no claim.
#[test]
fn node_that_knows_an_end_does_not_end_a_later_council_in_a_lower_generation() {
    let mut cluster = Cluster::with_voters_in_2027();
    let earlier = Term::at_unix_secs(IN_2027.as_micros() / 1_000_000 - 60);
    let term = Term::from_token(earlier.token() + (1 << 40)).unwrap();
    let ended = EndedCouncil { cluster: 1 << 63 | 7 << 32 | 5, term };
    let at = cluster.start_with_claim(9);
    assert!(cluster.hosts[at].node.note_ended_council(cluster.now, ended, 0));
    cluster.run_until("it has joined", |it| it.hosts[at].node.knows_council());
    assert!(!cluster.hosts[at].node.note_ended_council(cluster.now, ended, 0));
    cluster.run(20_000);
    assert!(cluster.leader().is_some());
}

/// The terms of the council count from 1. A member reads an end without a founder, and then its own repair.
#[test]
fn council_of_the_first_release_takes_the_place_of_an_ended_one_with_greater_tokens() {
    let mut cluster = Cluster::founded(3);
    cluster.run(40_000);
    let ended =
        EndedCouncil { cluster: 1 << 63 | 7 << 32, term: Term::at_unix_secs(1_800_000_000) };
    for host in &mut cluster.hosts {
        assert!(!host.node.note_ended_council(cluster.now, ended, 0));
    }
    let claimant = cluster.hosts[3].node.council().claimant().unwrap();
    cluster.hosts[3].node.handle_own_claim(cluster.now, claimant | 1);
    cluster.run(10_000);
    let term = cluster.hosts[cluster.leader().unwrap()].node.council().record().term;
    assert!(term > ended.term);
    assert_eq!(term.generation(), ended.term.generation(), "the next one is ahead of the clock");
}

/// The claim has shown a council that began after the end. Its last term is unknown, and an operator removes its mark.
#[test]
fn council_takes_the_next_generation_if_a_mark_has_followed_the_end() {
    let mut cluster = Cluster::founded(3);
    cluster.run(40_000);
    let ended =
        EndedCouncil { cluster: 1 << 63 | 7 << 32, term: Term::at_unix_secs(1_800_000_000) };
    cluster.hosts[3].node.handle_unix_time(cluster.now, 1_800_000_000_000);
    cluster.run(1_000);
    let node = &mut cluster.hosts[3].node;
    let next = 1 << 63 | 8 << 32;
    node.note_ended_council(cluster.now, ended, 0);
    node.note_founder_in_claim(crate::council::ClaimMark::of(next, ended.term).written_into(next));
    let claimant = node.council().claimant().unwrap();
    node.note_ended_council(cluster.now, ended, claimant | 1);
    node.handle_own_claim(cluster.now, claimant | 1);
    cluster.run(10_000);
    let term = cluster.hosts[cluster.leader().unwrap()].node.council().record().term;
    assert_eq!(term.generation(), ended.term.generation() + 1);
}

/// The first leader of a later release begins at the present time, in the same generation.
#[test]
fn member_without_a_vote_stores_the_first_term_that_does_not_count_from_1() {
    let mut cluster = Cluster::new();
    cluster.start(1, None);
    let node = &mut cluster.hosts[0].node;
    let clocks = node.protocols.clocks(cluster.now);
    for (told, stored) in [(1, 1), (2, 1), (1 << 31, 1 << 31), ((1 << 31) + 1, 1 << 31)] {
        node.protocols.council.remember_council(&clocks, 7, Term::from_token(told).unwrap(), 1_500);
        assert_eq!(node.council().record().term.token(), stored);
    }
}

/// A founder of the first release replaces the whole claim, and begins with a lower term than the end there. A later
/// release may renew the claim, and add the end again.
#[test]
fn node_believes_the_leader_of_the_next_founder_although_its_term_is_lower() {
    for is_renewed in [false, true] {
        let mut cluster = Cluster::founded(0);
        cluster.run(5_000);
        cluster.walls = [[1, 2]].into();
        let at = cluster.start_with_claim(2);
        let founder = if is_renewed { cluster.cluster_id() } else { 9 };
        let term = Term::at_unix_secs(IN_2027.as_micros() / 1_000_000);
        let ended = EndedCouncil { cluster: 1 << 63 | 7 << 32, term };
        assert!(cluster.hosts[at].node.note_ended_council(cluster.now, ended, 0));
        cluster.hosts[at].node.note_next_founder(cluster.now, founder, is_renewed);
        cluster.walls.clear();
        cluster.run(60_000);
        assert_eq!(cluster.known_leaders(), [Some(address(1)); 2], "{is_renewed}");
    }
}
