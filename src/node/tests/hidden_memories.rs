//! Members remember different councils. The voters of one council are only away, and no other memory may hide that one.

use super::*;
use crate::council::{EndedCouncil, OF_CLAIMANT, Rule};

const DAY: Duration = Duration::from_secs(86_400);

/// The record of a member without a vote, whose council was founded at `now`. `number` makes its ids unique.
fn record_of(number: u64, now: Instant) -> Record {
    let cluster = Cluster { now, nodes_started: number, ..Cluster::new() };
    let mut record = cluster.found_with_the_claim(1_000).remove(2).disk.unwrap();
    record.cluster ^= number << 32;
    record.without_vote(number).unwrap()
}

/// The council of this record has begun before the [end](Cluster::read_old_end).
fn ended_record(number: u64) -> Record {
    record_of(number, IN_2027 - DAY.times(2))
}

/// The records of two councils that may still exist. The terms of the second one count from 1.
fn live_records() -> [Record; 2] {
    let mut from_1 = record_of(20, START);
    from_1.cluster &= !OF_CLAIMANT;
    [record_of(20, IN_2027), from_1]
}

impl Cluster {
    fn a_day_later(nodes_started: u64) -> Self {
        Self { now: IN_2027 + DAY, nodes_started, ..Self::new() }
    }

    /// This node reads a claim from a backup: it is free, and names an end before the live council began. Returns the
    /// member that keeps the node from taking the claim.
    fn read_old_end(&mut self, at: usize) -> Option<Address> {
        let term = Term::at_unix_secs((IN_2027 - DAY).as_micros() / 1_000_000);
        let node = &mut self.hosts[at].node;
        node.set_checks_end(true);
        let ended = EndedCouncil { cluster: 1 << 63 | 7 << 32, term };
        assert!(node.note_ended_council(self.now, ended, 0));
        node.remembering_member()
    }
}

#[test]
fn memory_of_an_ended_council_hides_no_other_one_whichever_is_heard_first() {
    let ended = ended_record(10);
    for live in &live_records() {
        for members in [[(3, &ended), (5, live)], [(5, live), (3, &ended)]] {
            let mut cluster = Cluster::a_day_later(50);
            let worker = cluster.start_with_claim(4);
            for (host, record) in members {
                cluster.start(host, Some(record));
                cluster.run(10_000);
            }
            assert_eq!(cluster.read_old_end(worker), Some(address(5)));
        }
    }
}

#[test]
fn own_memory_of_an_ended_council_hides_no_other_one() {
    for live in &live_records() {
        let mut cluster = Cluster::a_day_later(50);
        let worker = cluster.start(4, Some(&ended_record(10)));
        cluster.start(5, Some(live));
        cluster.run(10_000);
        assert_eq!(cluster.hosts[worker].node.remembering_member(), Some(address(4)));
        assert_eq!(cluster.read_old_end(worker), Some(address(5)));
    }
}

#[test]
fn keeping_a_second_memory_is_needed() {
    assert_needed(
        Rule::KeepSecondMemory,
        memory_of_an_ended_council_hides_no_other_one_whichever_is_heard_first,
    );
    assert_needed(Rule::KeepSecondMemory, own_memory_of_an_ended_council_hides_no_other_one);
}

#[test]
fn memories_of_two_ended_councils_do_not_hide_that_of_a_later_one() {
    let mut cluster = Cluster::a_day_later(50);
    let worker = cluster.start_with_claim(4);
    let records = [ended_record(10), ended_record(30), record_of(20, IN_2027)];
    for (host, record) in [2, 3, 5].into_iter().zip(&records) {
        cluster.start(host, Some(record));
        cluster.run(10_000);
    }
    assert_eq!(cluster.read_old_end(worker), Some(address(5)));
}

#[test]
fn keeping_the_latest_memory_is_needed() {
    assert_needed(
        Rule::KeepLatestMemory,
        memories_of_two_ended_councils_do_not_hide_that_of_a_later_one,
    );
}

/// The node takes a free claim within seconds, and the member with the ended council passes on only its own memory.
#[test]
fn node_that_joins_through_a_member_of_an_ended_council_soon_hears_of_the_other_one() {
    let (ended, live) = (ended_record(10), record_of(20, IN_2027));
    for seed in 0..8 {
        let mut cluster = Cluster::a_day_later(50 + seed);
        cluster.start(3, Some(&ended));
        cluster.start(5, Some(&live));
        cluster.run(30_000 + 700 * seed);
        let worker = cluster.start_with_claim(4);
        cluster.run(1_500);
        assert_eq!(cluster.read_old_end(worker), Some(address(5)), "{seed}");
    }
}

#[test]
fn telling_the_memory_with_the_details_is_needed() {
    assert_needed(
        Rule::TellMemoryWithDetails,
        node_that_joins_through_a_member_of_an_ended_council_soon_hears_of_the_other_one,
    );
}

/// The store is empty, so it tells of no end. A new claim only shows that the council with the earlier claim is lost.
#[test]
fn holder_of_a_new_claim_waits_for_a_council_without_a_claim_beside_a_later_one_that_had_one() {
    let mut live = record_of(20, IN_2027 - DAY);
    live.cluster &= !OF_CLAIMANT;
    let mut cluster = Cluster::a_day_later(50);
    cluster.start(3, Some(&record_of(10, IN_2027)));
    let member = cluster.start(5, Some(&live));
    cluster.id = Some(crate::node_id(0x4321_8765_9abc_def0, false));
    let founder = cluster.start_with_claim(4);
    let found = |cluster: &mut Cluster, at| {
        cluster.run(30_000);
        cluster.found_at_once(at);
        cluster.run(30_000);
        cluster.leader()
    };
    assert_eq!(found(&mut cluster, founder), None);
    cluster.remove(member);
    let founder = cluster.position(4);
    assert_eq!(found(&mut cluster, founder), Some(founder));
}

#[test]
fn waiting_for_the_second_memory_is_needed() {
    assert_needed(
        Rule::AwaitSecondMemory,
        holder_of_a_new_claim_waits_for_a_council_without_a_claim_beside_a_later_one_that_had_one,
    );
}

/// Host 3 comes from an image of a machine that had founded a council of its own, later than the other one.
#[test]
fn founder_stores_a_remembered_council_beside_a_later_first_version() {
    let mut live = record_of(20, IN_2027 - DAY);
    live.cluster &= !OF_CLAIMANT;
    let mut image = Cluster { now: IN_2027, ..Cluster::new() };
    image.start(3, None);
    image.found_at_once(0);
    image.run(10_000);
    let first_version = image.remove(0).disk.unwrap().without_vote(10).unwrap();
    assert_eq!(first_version.state.id.seq, 1);
    let mut cluster = Cluster::a_day_later(50);
    cluster.start(3, Some(&first_version));
    let founder = cluster.start(4, None);
    cluster.hosts[founder].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.run(5_000);
    cluster.start(5, Some(&live));
    cluster.run(30_000);
    cluster.hosts.retain(|host| host.address == address(4));
    cluster.run(60_000);
    assert_eq!((cluster.leader(), cluster.cluster_id()), (None, live.cluster));
}

#[test]
fn preferring_a_memory_that_is_stored_is_needed() {
    assert_needed(
        Rule::KeepStoredMemory,
        founder_stores_a_remembered_council_beside_a_later_first_version,
    );
}

#[test]
fn member_of_a_later_release_is_named_whichever_is_heard_first() {
    // These two members have never voted, so neither has the replicated state.
    let mut lost = Cluster::founded(4);
    lost.run(10_000);
    assert_eq!(lost.voters(0), [1, 4, 5]);
    let [of_later, of_old] = [2, 1].map(|at| lost.remove(at).disk.unwrap());
    for members in [[(3, &of_old), (5, &of_later)], [(5, &of_later), (3, &of_old)]] {
        let mut cluster = Cluster { first_release: std::vec![3], ..Cluster::a_day_later(50) };
        let worker = cluster.start_with_claim(4);
        for (host, record) in members {
            cluster.start(host, Some(record));
            cluster.run(10_000);
        }
        assert_eq!(cluster.hosts[worker].node.remembering_member(), Some(address(5)));
    }
}
