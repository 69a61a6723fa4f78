//! Two councils were founded separately, and at most one has a founding claim. Then their members meet.

use super::*;
use crate::council::{Council, OF_CLAIMANT};
use crate::lock::{LEASE, Locks};

/// The first hosts of the older council, of the younger one, and of a third one.
pub(super) const OLDER: u8 = 10;
pub(super) const YOUNGER: u8 = 20;
const THIRD: u8 = 30;

impl Cluster {
    /// Councils with these numbers of members, the oldest one first. They do not know of each other.
    pub(super) fn with_councils(seed: u64, sizes: &[u8]) -> Self {
        let mut cluster = Self { now: IN_2027, nodes_started: 20 * seed, ..Self::new() };
        for (first, size) in [OLDER, YOUNGER, THIRD].into_iter().zip(sizes) {
            let others = core::mem::take(&mut cluster.hosts);
            (first..first + size).for_each(|host| _ = cluster.start(host, None));
            cluster.hosts[0].node.found(cluster.now, Constants::DEFAULT).unwrap();
            cluster.hosts.splice(..0, others);
            cluster.run(40_000 + 137 * (seed % 8));
        }
        cluster
    }

    /// Restarts the first `count` hosts with edited records, apart from the others.
    fn restart_with_records(&mut self, count: usize, edit: impl Fn(&mut Record)) {
        let others = self.hosts.split_off(count);
        for Host { mut disk, address, .. } in core::mem::take(&mut self.hosts) {
            disk.iter_mut().for_each(&edit);
            self.start(address.octets()[15], disk.as_ref());
        }
        self.hosts.extend(others);
        self.run(40_000);
    }

    fn council_at(&self, host: u8) -> &Council {
        self.hosts[self.position(host)].node.council()
    }

    /// The versions of all nodes that say that they lead.
    pub(super) fn leading_versions(&self) -> List<Version> {
        let leads = |it: &&Host| it.node.leader(self.now, None).own_token().is_some();
        self.hosts.iter().filter(leads).map(|it| it.node.council().committed()).collect()
    }

    /// Runs for this many seconds. Then all nodes must have one leader, whose tokens are the greatest ones so far.
    #[track_caller]
    pub(super) fn assert_merged_after(&mut self, secs: u64) {
        let mut seen = List::new();
        for _ in 0..secs * 20 {
            seen.extend(self.leading_versions());
            self.run(50);
        }
        let [last] = self.leading_versions()[..] else { panic!("not one leader") };
        assert!(seen.iter().all(|it| it.term <= last.term && it.lock_block() <= last.lock_block()));
        let leader = self.hosts[self.leader().unwrap()].address;
        for Host { node, address, .. } in &self.hosts {
            assert_eq!(node.leader(self.now, None).leader, Some(leader), "{address}");
        }
    }
}

#[test]
fn council_with_more_voters_remains_or_else_the_older_one() {
    let cases =
        [([4, 4], OLDER), ([2, 1], OLDER), ([1, 2], OLDER), ([3, 2], OLDER), ([2, 3], YOUNGER)];
    for (seed, (sizes, remaining)) in (0..15).zip(cases.into_iter().cycle()) {
        let mut cluster = Cluster::with_councils(seed, &sizes);
        let id = cluster.council_at(remaining).record().cluster;
        cluster.join(OLDER, YOUNGER);
        cluster.assert_merged_after(12);
        assert_eq!(cluster.council_at(OLDER).record().cluster, id, "{sizes:?}");
        cluster.run(60_000);
        cluster.assert_all_in_council_of(remaining);
        assert_eq!(cluster.voters(0).len(), 3);
    }
}

#[test]
fn mutant_that_joins_a_council_with_lower_tokens_is_found() {
    assert_needed(Rule::RiseBeforeMerge, member_of_a_lost_council_makes_the_tokens_rise);
}

#[test]
fn council_with_a_claim_remains_although_it_has_fewer_voters() {
    for origin in [OF_CLAIMANT, 0] {
        let mut cluster = Cluster::with_councils(0, &[1, 5]);
        cluster.restart_with_records(1, |it| it.cluster |= origin);
        cluster.hosts[0].node.set_checks_end(origin == 0);
        let id = cluster.cluster_id();
        cluster.join(OLDER, YOUNGER);
        cluster.assert_merged_after(20);
        assert_eq!(cluster.cluster_id(), id);
    }
}

#[test]
fn all_voters_stay_if_one_of_them_reads_the_claim() {
    for reader in [3, 4] {
        let mut cluster = Cluster::with_councils(0, &[3, 3]);
        cluster.hosts[reader].node.set_checks_end(true);
        cluster.run(30_000);
        let voters = |it: &Cluster| [3, 4, 5].map(|at| it.hosts[at].node.council().me());
        let before = voters(&cluster);
        cluster.join(OLDER, YOUNGER + 2);
        cluster.assert_merged_after(20);
        assert_eq!(voters(&cluster), before);
    }
}

/// The other voters do not reach the council with the claim, so they would have no leader.
#[test]
fn voter_that_has_merged_does_not_end_its_former_council() {
    let mut cluster = Cluster::with_councils(0, &[3, 1]);
    cluster.hosts[3].node.set_checks_end(true);
    cluster.walls = std::vec![[OLDER, YOUNGER], [OLDER + 1, YOUNGER]];
    let (own, other) = (cluster.cluster_id(), cluster.council_at(YOUNGER).record().cluster);
    cluster.join(OLDER + 2, YOUNGER);
    for _ in 0..60 {
        cluster.run(500);
        let holder = &mut cluster.hosts[3].node;
        holder.note_claim_read_at(cluster.now);
        holder.dismiss_told_end(cluster.now);
    }
    assert_eq!(cluster.council_at(OLDER + 2).record().cluster, other);
    cluster.remove(3);
    cluster.run(40_000);
    cluster.assert_all_in_council_of(OLDER);
    assert_eq!(cluster.cluster_id(), own);
}

/// The first voter that changes over may pass the news on to the one that is down.
#[test]
fn both_live_voters_join_the_council_with_the_claim() {
    for (seed, down) in (0..6).zip([2, 3].into_iter().cycle()) {
        let mut cluster = Cluster::with_councils(seed, &[1, 3]);
        cluster.restart_with_records(1, |it| it.cluster |= OF_CLAIMANT);
        cluster.remove(down);
        cluster.join(OLDER, YOUNGER);
        cluster.assert_merged_after(30);
    }
}

#[test]
fn only_reader_of_the_claim_follows_the_voters_that_have_merged_without_it() {
    let mut cluster = Cluster::with_councils(0, &[3, 3]);
    let away = cluster.remove(5);
    cluster.join(OLDER, YOUNGER);
    cluster.assert_merged_after(20);
    cluster.walls = (OLDER..OLDER + 3).map(|host| [host, YOUNGER + 2]).collect();
    let reader = cluster.start(YOUNGER + 2, away.disk.as_ref());
    cluster.hosts[reader].node.set_checks_end(true);
    cluster.run(15_000);
    cluster.hosts[reader].node.give_up_half_forgotten_council(cluster.now);
    assert_eq!(cluster.council_at(YOUNGER + 2).ended(), None, "it would found a third council");
    cluster.walls.clear();
    cluster.assert_merged_after(30);
}

#[test]
fn member_remembers_the_council_whose_voters_were_lost() {
    let mut cluster = Cluster::with_councils(0, &[3, 2]);
    let lost = cluster.remove(3).node.council().record().cluster;
    cluster.join(OLDER, YOUNGER + 1);
    cluster.assert_merged_after(30);
    assert!(cluster.council_at(YOUNGER + 1).former_council(lost).is_some());
}

#[test]
fn recovered_council_does_not_get_the_rank_of_a_claim_by_its_id() {
    let mut cluster = Cluster::with_councils(0, &[1, 3]);
    cluster.restart_with_records(1, |it| it.cluster |= OF_CLAIMANT | 7);
    cluster.hosts[1..].iter_mut().for_each(|it| it.node.set_checks_end(true));
    cluster.join(OLDER, YOUNGER);
    cluster.assert_merged_after(20);
}

#[test]
fn two_councils_with_old_origins_merge() {
    let mut cluster = Cluster::with_councils(0, &[3, 3]);
    for _ in 0..2 {
        cluster.restart_with_records(3, |it| it.cluster |= OF_CLAIMANT);
        cluster.hosts.rotate_left(3);
    }
    cluster.hosts.iter_mut().for_each(|it| it.node.protocols.council.note_old_origin());
    cluster.join(OLDER, YOUNGER);
    cluster.assert_merged_after(20);
}

#[test]
fn holder_of_a_claim_does_not_take_a_council_with_an_old_origin_for_an_ended_one() {
    let mut cluster = Cluster::with_councils(0, &[3, 1]);
    cluster.restart_with_records(3, |it| it.cluster |= OF_CLAIMANT);
    cluster.hosts[..3].iter_mut().for_each(|it| it.node.protocols.council.note_old_origin());
    cluster.hosts[3].node.set_checks_end(true);
    cluster.keep_councils_apart();
    cluster.join(OLDER, YOUNGER);
    cluster.run(10_000);
    let holder = &cluster.hosts[3].node;
    assert!(holder.other_council().is_some() && !holder.hears_former_council(cluster.now));
}

#[test]
fn voters_that_leave_during_a_waiting_merge_pass_their_votes_on() {
    let mut cluster = Cluster::with_councils(0, &[3, 6]);
    cluster.hosts[..3].iter_mut().for_each(|it| it.disk_hangs = true);
    cluster.hosts[3..].iter_mut().for_each(|it| it.write_time = Duration::from_secs(2));
    cluster.join(OLDER, YOUNGER);
    cluster.run(5_000);
    let voters = cluster.hosts[3..].iter_mut().filter(|it| it.node.council().has_vote());
    voters.for_each(|it| it.node.leave(cluster.now));
    cluster.run(60_000);
    cluster.hosts.retain(|it| !it.disk_hangs && !it.node.has_left());
    cluster.run(20_000);
    assert!(cluster.hosts.len() == 3 && cluster.leader().is_some());
}

#[test]
fn mutant_that_waits_for_the_council_with_the_claim_is_found() {
    assert_needed(Rule::RankByClaim, council_with_a_claim_remains_although_it_has_fewer_voters);
}

#[test]
fn claim_of_the_other_council_is_free_only_after_the_merge() {
    for sizes in [[3, 3], [3, 1]] {
        let mut cluster = Cluster::with_councils(0, &sizes);
        let other = cluster.council_at(YOUNGER);
        let founder = other.mark().written_into(other.claimant().unwrap());
        let count = |it: &Cluster| {
            it.hosts.iter().filter(|host| host.node.has_absorbed(it.now, founder)).count()
        };
        assert_eq!(count(&cluster), 0);
        cluster.join(OLDER, YOUNGER);
        cluster.assert_merged_after(20);
        assert_eq!(count(&cluster), cluster.hosts.len());
    }
}

/// A council of the first release has risen in a merge. Its cluster id looks like one from a founding claim.
fn with_an_old_origin() -> Cluster {
    let mut cluster = Cluster::with_councils(0, &[3, 1]);
    cluster.restart_with_records(3, |it| {
        let term = Term::ZERO.next();
        (it.cluster, it.term, it.state.id.term) = (it.cluster | OF_CLAIMANT, term, term);
    });
    cluster.join(OLDER, YOUNGER);
    cluster.assert_merged_after(20);
    cluster
}

#[test]
fn council_of_the_first_release_has_no_origin_of_a_claim_after_its_rise() {
    let mut cluster = with_an_old_origin();
    assert!(!cluster.council_at(OLDER).is_of_first_release());
    let new = cluster.start_with_claim(THIRD);
    cluster.run_until("the council", |it| it.hosts[new].node.knows_council());
    cluster.run(50);
    cluster.restart_host(THIRD);
    assert_ne!(cluster.council_at(THIRD).record().cluster & OF_CLAIMANT, 0);
    assert!(cluster.hosts.iter().all(|it| !it.node.has_origin_of_claim()));
}

/// Each announcement of such a council has two remarks.
#[test]
fn council_with_an_old_origin_and_a_founding_claim_announces_its_next_leader() {
    let mut cluster = with_an_old_origin();
    cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
    assert!(cluster.council_at(OLDER).has_old_origin());
    assert!(cluster.hosts.iter().any(|host| host.node.council().has_hidden_claim()));
    cluster.run(10_000);
    cluster.ask(0, LeaderRequest::Transfer { to: crate::council::NOBODY });
    cluster.run(10_000);
    let leader = cluster.leader().map(|at| cluster.hosts[at].address);
    assert!(leader.is_some());
    assert!(cluster.hosts.iter().all(|host| host.node.announcement().leader() == leader));
}

#[test]
fn mutant_that_hides_an_old_origin_is_found() {
    assert_needed(
        Rule::TellOldOrigin,
        council_of_the_first_release_has_no_origin_of_a_claim_after_its_rise,
    );
}

#[test]
fn three_councils_become_one() {
    for (seed, sizes) in (0..).zip([[3, 3, 3], [1, 1, 1], [1, 3, 2], [2, 4, 4]]) {
        let mut cluster = Cluster::with_councils(seed, &sizes);
        cluster.join(OLDER, YOUNGER);
        cluster.join(OLDER, THIRD);
        cluster.assert_merged_after(30);
    }
}

#[test]
fn founder_joins_although_it_was_paused() {
    let mut cluster = Cluster::with_councils(0, &[3, 1]);
    let founder = cluster.remove(3);
    cluster.run(10_000);
    cluster.hosts.push(founder);
    cluster.run(10_000);
    assert!(cluster.council_at(YOUNGER).committed().seq > 1);
    cluster.join(OLDER, YOUNGER);
    cluster.assert_merged_after(12);
}

#[test]
fn council_that_is_given_up_elects_no_further_leader() {
    for seed in 0..8 {
        let mut cluster = Cluster::with_councils(seed, &[5, 5]);
        let given_up = cluster.council_at(YOUNGER).record().clone();
        cluster.join(OLDER, YOUNGER);
        for _ in 0..200 {
            cluster.run(50);
            let mut records = cluster.hosts.iter().map(|it| it.node.council().record());
            assert!(records.all(|it| it.cluster != given_up.cluster || it.term == given_up.term));
        }
    }
}

#[test]
fn members_of_the_remaining_council_stay_during_its_election() {
    let mut cluster = Cluster::with_councils(0, &[8, 1]);
    let ids = |it: &Cluster| -> List<u64> {
        it.hosts[..8].iter().map(|host| host.node.council().me().id).collect()
    };
    let before = ids(&cluster);
    cluster.hosts[..8].iter_mut().for_each(|it| it.write_time = Duration::from_secs(4));
    cluster.join(OLDER, YOUNGER);
    cluster.assert_merged_after(40);
    assert_eq!(ids(&cluster), before);
}

#[test]
fn mutant_whose_members_change_over_twice_is_found() {
    assert_needed(
        Rule::AwaitOwnElection,
        members_of_the_remaining_council_stay_during_its_election,
    );
}

#[test]
fn voter_that_has_missed_the_merge_follows_although_the_others_are_gone() {
    let mut cluster = Cluster::with_councils(0, &[3, 3]);
    let away = cluster.remove(5);
    cluster.join(OLDER, YOUNGER);
    cluster.assert_merged_after(20);
    cluster.hosts.truncate(3);
    cluster.start(YOUNGER + 2, away.disk.as_ref());
    cluster.assert_merged_after(30);
}

#[test]
fn voter_without_a_quorum_joins_a_council_with_lower_tokens() {
    let mut cluster = Cluster::with_councils(0, &[3, 3]);
    cluster.hosts.truncate(4);
    cluster.join(OLDER, YOUNGER);
    cluster.assert_merged_after(30);
}

#[test]
fn voter_does_not_follow_a_leader_that_has_just_lost_its_quorum() {
    let mut cluster = Cluster::with_councils(0, &[1, 3]);
    cluster.hosts.truncate(2);
    cluster.join(OLDER, YOUNGER);
    cluster.run(30_000);
    assert_eq!(cluster.leader(), Some(0));
}

#[test]
fn mutant_that_follows_a_leader_without_a_quorum_is_found() {
    assert_needed(
        Rule::MeetVotersBeforeMerge,
        voter_does_not_follow_a_leader_that_has_just_lost_its_quorum,
    );
}

#[test]
fn all_voters_follow_if_one_reaches_the_other_leader() {
    for cut in [&[YOUNGER][..], &[YOUNGER + 1, YOUNGER + 2]] {
        let mut cluster = Cluster::with_councils(0, &[3, 3]);
        cluster.hosts[3..].iter_mut().for_each(|it| it.disk_hangs = true);
        cluster.walls = cut.iter().map(|host| [OLDER, *host]).collect();
        cluster.join(OLDER + 1, YOUNGER);
        cluster.run(20_000);
        let id = cluster.cluster_id();
        assert!(cluster.hosts.iter().all(|it| it.node.council().record().cluster == id));
        assert!(cluster.leader().is_some());
    }
}

#[test]
fn node_asks_for_no_lock_while_those_of_its_former_council_may_last() {
    let mut cluster = Cluster::with_councils(0, &[2, 3]);
    let id = cluster.cluster_id();
    cluster.join(OLDER, YOUNGER);
    cluster.run_until("a change", |it| it.cluster_id() != id);
    let (changed_at, mut locks) = (cluster.now, Locks::<4, 4>::EMPTY);
    locks.init(address(OLDER), [1, 2, 3]);
    locks.acquire(cluster.now, "job", 1).unwrap();
    let asks = |_| {
        cluster.run(100);
        cluster.deliver_datagrams();
        let mut node = cluster.hosts[0].node.with_locks(&mut locks);
        node.poll_transmit(cluster.now, &mut [0; MTU_BYTES]).is_some()
    };
    assert!((0..100).any(asks));
    assert!(cluster.now.since(changed_at) > LEASE);
}

#[test]
fn mutant_that_asks_for_locks_at_once_is_found() {
    assert_needed(
        Rule::AwaitFormerLocks,
        node_asks_for_no_lock_while_those_of_its_former_council_may_last,
    );
}

#[test]
fn member_of_a_lost_council_makes_the_tokens_rise() {
    for reads_claim in [false, true] {
        let mut cluster = Cluster::with_councils(0, &[3, 2]);
        let lost = cluster.remove(3).node.council().committed();
        cluster.hosts[3].node.set_checks_end(reads_claim);
        cluster.join(OLDER, YOUNGER + 1);
        cluster.assert_merged_after(30);
        assert!(cluster.leading_versions()[0].is_above(lost));
    }
}

#[test]
fn follower_that_has_changed_over_names_the_other_leader_at_once() {
    let mut cluster = Cluster::with_councils(0, &[3, 3]);
    let id = cluster.cluster_id();
    cluster.join(OLDER, YOUNGER);
    cluster.run_until("a change", |it| it.council_at(YOUNGER + 1).record().cluster == id);
    assert_eq!(cluster.hosts[4].node.leader(cluster.now, None).leader, Some(address(OLDER)));
}

#[test]
fn slow_voters_do_not_begin_to_lead_with_a_lower_token_after_a_power_cut() {
    let mut cluster = Cluster::with_councils(0, &[3, 1]);
    cluster.restart_all();
    cluster.hosts[..3].iter_mut().for_each(|it| it.write_time = Duration::from_secs(8));
    for _ in 0..900 {
        cluster.run(100);
        assert!(cluster.leading_versions().len() <= 1);
    }
    cluster.assert_merged_after(1);
}

#[test]
fn new_leader_rises_although_no_request_reaches_it() {
    let mut cluster = Cluster::with_councils(0, &[3, 1]);
    let other = cluster.council_at(YOUNGER).committed();
    let rules = mutation::rules().and_without(Rule::MergeCouncils);
    cluster.hosts[3].node.protocols.council.set_rules(rules);
    cluster.join(OLDER, YOUNGER);
    cluster.run(10_000);
    cluster.remove(0);
    cluster.hosts.iter_mut().for_each(|it| it.write_time = Duration::from_secs(3));
    cluster.run_until("the next leader", |it| it.leading_versions().len() == 2);
    assert!(cluster.leading_versions()[0].is_above(other));
}

#[test]
fn mutant_that_leads_before_it_rises_is_found() {
    assert_needed(Rule::RiseBeforeLeading, new_leader_rises_although_no_request_reaches_it);
}

#[test]
fn councils_with_slow_disks_merge() {
    for sizes in [[3, 3], [3, 2]] {
        let mut cluster = Cluster::with_councils(0, &sizes);
        cluster.hosts.iter_mut().for_each(|it| it.write_time = Duration::from_secs(7));
        cluster.join(OLDER, YOUNGER);
        cluster.assert_merged_after(120);
    }
}

/// During the merge, nodes restart, pause or lose links. When these faults end, the councils become one.
#[test]
fn merge_survives_random_faults() {
    (0..30).for_each(merge_with_faults);
}

fn merge_with_faults(seed: u64) {
    let mut rng = crate::rng::Rng::new(seed);
    let mut below = |end: usize| rng.below(end as u32) as usize;
    let sizes = [(); 2].map(|()| 1 + below(5) as u8);
    let mut cluster = Cluster::with_councils(seed, &sizes);
    if let Some(host) = [OLDER, YOUNGER].get(seed as usize % 4) {
        cluster.set_drift_ppm(*host, 100_000);
    }
    for host in &mut cluster.hosts {
        host.write_time = Duration::from_millis([0, 5, 300, 2_000][below(4)]);
        cluster.distant.push((host.number(), Duration::from_millis(below(20) as u64)));
    }
    cluster.join(OLDER, YOUNGER);
    for _ in 0..4 {
        cluster.run(below(3_000) as u64);
        // The first host is the seed of nodes that restart.
        let at = 1 + below(cluster.hosts.len() - 1);
        let [host, other] = [at, below(at)].map(|at| cluster.hosts[at].number());
        let fault = below(4);
        std::println!("seed {seed}, {sizes:?}: fault {fault} of hosts {host} and {other}");
        match fault {
            0 => cluster.walls.push([host, other]),
            1 => cluster.broken_ways.push([host, other]),
            _ => {
                let away = cluster.remove(at);
                cluster.run(below(8_000) as u64);
                if fault == 2 {
                    cluster.hosts.push(away);
                } else {
                    cluster.start(host, away.disk.as_ref());
                }
            }
        }
    }
    cluster.run(below(20_000) as u64);
    (cluster.walls, cluster.broken_ways) = (List::new(), List::new());
    cluster.assert_merged_after(70);
}
