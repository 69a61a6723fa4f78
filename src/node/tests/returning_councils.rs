//! The voters of a council return after another one has been founded, and has got a leader.

mod followers;
mod relays;
mod rising;
mod ties;

use super::merges::{OLDER, YOUNGER};
use super::*;
use crate::council::OF_CLAIMANT;

impl Cluster {
    /// Stops the first `count` hosts, and returns them.
    fn switch_off(&mut self, count: usize) -> List<Host> {
        self.hosts.drain(..count).collect()
    }

    /// Starts these hosts again. Each one has all running hosts as seeds.
    fn switch_on(&mut self, hosts: List<Host>) {
        for Host { address, disk, .. } in hosts {
            let seeds: List<_> = self.hosts.iter().map(|it| it.address).collect();
            let at = self.start(address.octets()[15], disk.as_ref());
            seeds.iter().for_each(|seed| self.hosts[at].node.join(self.now, *seed).unwrap());
        }
    }

    /// The three voters of the older council do not reach those of the younger one, but its fourth member.
    fn separate_voters(&mut self) {
        let pairs = (0..3).flat_map(|old| (0..3).map(move |new| [OLDER + old, YOUNGER + new]));
        self.walls = pairs.collect();
    }

    /// Runs for this many seconds, in which no two nodes may lead at once.
    #[track_caller]
    fn run_with_at_most_one_leader(&mut self, secs: u64) {
        for _ in 0..secs * 20 {
            self.run(50);
            assert!(self.leading_versions().len() <= 1);
        }
    }

    /// Two councils of three voters. The younger one also has a member without a vote.
    fn with_two_councils(seed: u64) -> Self {
        let mut cluster = Self::with_councils(seed, &[3, 3]);
        let older = cluster.switch_off(3);
        cluster.start(YOUNGER + 3, None);
        cluster.hosts.splice(..0, older);
        cluster.run(5_000);
        cluster
    }
}

/// The cluster id of these stopped hosts shows a founding claim.
fn give_claim(hosts: &mut [Host]) {
    hosts.iter_mut().flat_map(|it| &mut it.disk).for_each(|it| it.cluster |= OF_CLAIMANT);
}

/// A lone founder at its first version would change over to any other council.
fn set_second_version(hosts: &mut [Host]) {
    hosts.iter_mut().flat_map(|it| &mut it.disk).for_each(|it| it.state.id.seq = 2);
}

/// These stopped founders stay in their councils, and give no other member a vote.
fn keep_only_voter(hosts: &mut [Host]) {
    set_second_version(hosts);
    hosts.iter_mut().flat_map(|it| &mut it.disk).for_each(|it| it.state.constants.voters = 1);
}

fn set_promise(hosts: &mut [Host], promise_ms: u32) {
    let records = hosts.iter_mut().flat_map(|it| &mut it.disk);
    records.for_each(|it| it.state.constants.promise_ms = promise_ms);
}

/// The next leader of these stopped hosts has greater tokens than all other councils.
fn raise_tokens(hosts: &mut [Host]) {
    for record in hosts.iter_mut().flat_map(|it| &mut it.disk) {
        record.term = Term::from_token(record.term.token() + 1_000_000).unwrap();
    }
}

#[test]
fn returning_voters_do_not_lead_while_a_partition_delays_the_merge() {
    for seed in 0..4 {
        let mut cluster = Cluster::with_two_councils(seed);
        let older = cluster.switch_off(3);
        cluster.run(20_000);
        cluster.separate_voters();
        cluster.switch_on(older);
        for _ in 0..2_000 {
            cluster.run(50);
            // `leader` panics if two nodes lead.
            assert!(cluster.leader().is_some_and(|at| at < 3));
        }
        let awaited = cluster.hosts.iter().find_map(|it| it.node.awaited_leader(cluster.now));
        assert_eq!(awaited, Some(address(YOUNGER)));
        cluster.walls.clear();
        cluster.run_with_at_most_one_leader(30);
        cluster.assert_merged_after(1);
    }
}

#[test]
fn mutant_that_leads_beside_an_unrelated_leader_is_found() {
    assert_needed(
        Rule::AwaitUnrelatedLeader,
        returning_voters_do_not_lead_while_a_partition_delays_the_merge,
    );
}

#[test]
fn returning_voters_wait_for_the_client_leases_of_the_other_council() {
    let mut cluster = Cluster::with_councils(0, &[3]);
    let older = cluster.switch_off(3);
    (0..3).for_each(|at| _ = cluster.start(YOUNGER + at, None));
    cluster.hosts[0].node.found(cluster.now, Constants::of_lease(10_000)).unwrap();
    cluster.run(60_000);
    cluster.switch_on(older);
    let mut promised_until = cluster.now;
    for _ in 0..1_000 {
        let now = cluster.now;
        let node = &mut cluster.hosts[0].node;
        if node.grant_client_lease(now, None, 6_000).is_some() {
            promised_until = now + Duration::from_secs(6);
        }
        assert!(cluster.leader().is_none_or(|at| at == 0 || now >= promised_until));
        cluster.run(50);
    }
    cluster.assert_all_in_council_of(OLDER);
    assert!(cluster.leader().is_some());
}

#[test]
fn returning_voters_go_on_waiting_if_the_other_leader_seems_failed_for_a_moment() {
    let mut cluster = Cluster::with_two_councils(0);
    let older = cluster.switch_off(3);
    cluster.separate_voters();
    cluster.switch_on(older);
    cluster.run(30_000);
    cluster.walls.extend((0..3).map(|old| [OLDER + old, YOUNGER + 3]));
    cluster.run_until("a failed leader", |it| {
        let mut rows = it.hosts[4..].iter().filter_map(|host| host.node.member(address(YOUNGER)));
        rows.all(|row| !row.is_live())
    });
    cluster.run(5_000);
    cluster.separate_voters();
    for _ in 0..600 {
        cluster.run(50);
        assert_eq!(cluster.leader(), Some(0));
    }
}

#[test]
fn returning_voters_lead_when_the_other_council_has_lost_its_leader() {
    for lost in [0..3, 1..3] {
        let mut cluster = Cluster::with_two_councils(0);
        let older = cluster.switch_off(3);
        cluster.separate_voters();
        cluster.switch_on(older);
        cluster.run(30_000);
        cluster.hosts.drain(lost);
        cluster.run(30_000);
        assert!(cluster.leader().is_some());
    }
}

/// The first release does not say that it has lost its lease.
#[test]
fn returning_voters_do_not_wait_for_a_leader_of_the_first_release() {
    let mut cluster = Cluster::with_councils(0, &[3, 1]);
    let (older, younger) = (cluster.switch_off(3), cluster.switch_off(1));
    cluster.first_release.push(YOUNGER);
    cluster.switch_on(younger);
    cluster.run(10_000);
    cluster.switch_on(older);
    cluster.keep_councils_apart();
    cluster.run(15_000);
    assert_eq!(cluster.leading_versions().len(), 2);
}

/// Neither council gives way or rises, so resources would refuse the only leader for good.
#[test]
fn of_two_councils_with_claims_only_the_one_with_the_lower_token_waits() {
    for has_returning_one_risen in [false, true] {
        let mut cluster = Cluster::with_councils(0, &[3, 3]);
        let (mut older, mut younger) = (cluster.switch_off(3), cluster.switch_off(3));
        let risen = if has_returning_one_risen { &mut older } else { &mut younger };
        raise_tokens(risen);
        for mut council in [younger, older] {
            give_claim(&mut council);
            cluster.switch_on(council);
            cluster.run(20_000);
        }
        assert_eq!(cluster.leading_versions().len(), 1 + usize::from(has_returning_one_risen));
    }
}

#[test]
fn mutant_that_waits_for_a_leader_that_never_gives_way_is_found() {
    assert_needed(
        Rule::LeadBesideLastingLeader,
        returning_voters_do_not_wait_for_a_leader_of_the_first_release,
    );
    assert_needed(
        Rule::LeadBesideLastingLeader,
        of_two_councils_with_claims_only_the_one_with_the_lower_token_waits,
    );
}

#[test]
fn council_that_has_led_beside_a_waiting_node_does_not_lead_beside_it_later() {
    for seed in 0..4 {
        let mut cluster = Cluster::with_councils(seed, &[3, 3]);
        let older = cluster.switch_off(3);
        cluster.run(20_000);
        cluster.switch_on(older);
        cluster.keep_councils_apart();
        cluster.run_with_at_most_one_leader(30);
        // The disks hang for so long that the other council begins to lead.
        let leader = cluster.leader().unwrap();
        cluster.hosts[..3].iter_mut().for_each(|it| it.disk_hangs = true);
        cluster.remove(leader);
        cluster.run_until("a leader of the other council", |it| it.leader().is_some());
        cluster.hosts[..2].iter_mut().for_each(|it| it.disk_hangs = false);
        cluster.run_with_at_most_one_leader(60);
        assert!(cluster.leader().is_some());
    }
}

/// The returning voters wait for their own earlier leases, for longer than the test runs.
#[test]
fn running_council_does_not_wait_for_a_node_that_has_had_no_lease_beside_it() {
    for merges in [true, false] {
        let mut cluster = Cluster::with_councils(0, &[3, 3]);
        let (running, mut stray) = (cluster.switch_off(3), cluster.switch_off(3));
        raise_tokens(&mut stray);
        set_promise(&mut stray, 120_000);
        cluster.switch_on(running);
        cluster.run(20_000);
        cluster.switch_on(stray);
        if !merges {
            cluster.keep_councils_apart();
        }
        cluster.run(10_000);
        let leader = cluster.leader().expect("a leader after the meeting");
        cluster.remove(leader);
        cluster.run(5_000);
        assert!(cluster.leader().is_some(), "{merges}");
    }
}

#[test]
fn former_leader_of_a_merged_council_delays_no_later_election() {
    let mut cluster = Cluster::with_councils(0, &[3, 1]);
    let (older, mut stray) = (cluster.switch_off(3), cluster.switch_off(1));
    set_promise(&mut stray, 20_000);
    cluster.switch_on(stray);
    cluster.run(30_000);
    cluster.switch_on(older);
    cluster.run(120_000);
    cluster.assert_all_in_council_of(OLDER);
    cluster.remove(0);
    cluster.run(10_000);
    cluster.remove(cluster.leader().unwrap());
    assert!(cluster.run_until("a successor", |it| it.leader().is_some()) < 3_200);
}

/// The returning voters reach only one follower of that leader.
#[test]
fn returning_voters_do_not_wait_for_a_leader_of_the_first_release_that_they_never_meet() {
    let mut cluster = Cluster::with_councils(0, &[3]);
    let older = cluster.switch_off(3);
    cluster.first_release.push(YOUNGER);
    (0..3).for_each(|at| _ = cluster.start(YOUNGER + at, None));
    cluster.hosts[0].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.run(40_000);
    assert_eq!(cluster.leader(), Some(0));
    cluster.walls = (0..3).flat_map(|old| [0, 1].map(|new| [OLDER + old, YOUNGER + new])).collect();
    cluster.switch_on(older);
    cluster.keep_councils_apart();
    cluster.run(15_000);
    assert_eq!(cluster.leading_versions().len(), 2);
}

#[test]
fn mutant_that_does_not_tell_of_an_old_leader_is_found() {
    assert_needed(
        Rule::TellOfOldLeader,
        returning_voters_do_not_wait_for_a_leader_of_the_first_release_that_they_never_meet,
    );
}

#[test]
fn returning_voters_wait_for_a_leader_that_a_member_of_the_first_release_announces() {
    let mut cluster = Cluster::with_councils(0, &[3, 3]);
    let older = cluster.switch_off(3);
    cluster.first_release.push(YOUNGER + 3);
    cluster.start(YOUNGER + 3, None);
    cluster.run(20_000);
    cluster.separate_voters();
    cluster.switch_on(older);
    cluster.run_with_at_most_one_leader(30);
    assert_eq!(cluster.leader(), Some(0));
}

/// The running council would merge into the returning one, but reaches only its elected node. Its leader has many members,
/// so it seldom sends that node anything but requests to rise.
#[test]
fn request_to_rise_does_not_end_the_wait_for_its_sender() {
    let mut cluster = Cluster::with_councils(0, &[3, 1]);
    let (returning, mut running) = (cluster.switch_off(3), cluster.switch_off(1));
    keep_only_voter(&mut running);
    cluster.switch_on(running);
    (1..10).for_each(|at| _ = cluster.start(YOUNGER + at, None));
    cluster.run(20_000);
    let pairs = (0..3).flat_map(|old| (0..10).map(move |new| [OLDER + old, YOUNGER + new]));
    cluster.walls = pairs.collect();
    cluster.switch_on(returning);
    let is_elected = |it: &&Host| it.node.council().is_before_first_lease();
    cluster.run_until("an elected node", |it| it.hosts.iter().any(|host| is_elected(&host)));
    let elected = cluster.hosts.iter().find(is_elected).unwrap().number();
    cluster.walls.retain(|it| it[0] != elected);
    cluster.run_with_at_most_one_leader(10);
    for _ in 0..800 {
        cluster.run(50);
        assert_eq!(cluster.leader(), Some(0));
        let obstacle = cluster.hosts[cluster.position(elected)].node.recovery_obstacle(cluster.now);
        assert_eq!(obstacle, Some(RecoveryObstacle::Leader(address(YOUNGER))));
    }
}

#[test]
fn mutant_whose_request_to_rise_looks_like_the_end_of_its_leadership_is_found() {
    assert_needed(Rule::StayElectedInRequest, request_to_rise_does_not_end_the_wait_for_its_sender);
}
