//! Readings of the founding claim that are older than they seem, because of a reboot or a disruption.

use super::last_node::CLAIMANT;
use super::told_claims::returning_beside_a_new_machine;
use super::*;
use crate::council::ToldClaim;

/// The position of the voter, and of the new machine, which has no council.
const VOTER: usize = 0;
const NEW_MACHINE: usize = 1;

/// The founder in the claim of the voter's council, and that in the claim of the next one.
fn founders(cluster: &Cluster) -> [u64; 2] {
    let council = cluster.hosts[VOTER].node.council();
    [0, 1 << 32].map(|bit| council.mark().written_into(council.record().cluster ^ bit))
}

/// The host at this position reads the `founder`, and 100 ms pass.
fn read(cluster: &mut Cluster, at: usize, founder: u64) {
    let node = &mut cluster.hosts[at].node;
    node.note_claim_read_at(cluster.now);
    node.note_founder_in_claim(founder);
    cluster.run(100);
}

/// A member tells the host at this position of a reading. Returns the founder that the host keeps.
fn hand_over(cluster: &mut Cluster, at: usize, told: ToldClaim) -> u64 {
    let node = &mut cluster.hosts[at].node;
    node.claim_checks.inherit_reading(&node.protocols.council, told);
    node.past().other_founder
}

#[test]
fn reading_that_runs_during_a_disruption_counts_only_if_it_may_end_the_council() {
    for at in [VOTER, NEW_MACHINE] {
        let mut cluster = returning_beside_a_new_machine();
        let (began_at, [own, next]) = (cluster.now, founders(&cluster));
        cluster.run(100);
        let (now, node, found) =
            (cluster.now, &mut cluster.hosts[at].node, [own, CLAIMANT, 0, next]);
        assert_eq!(found.map(|it| node.needs_to_read_again(began_at, it)), [false; 4]);
        node.handle_disruption(now, None);
        let repeated = found.map(|it| node.needs_to_read_again(began_at, it));
        assert_eq!(repeated, [true, true, true, at == NEW_MACHINE]);
        assert_eq!(found.map(|it| node.needs_to_read_again(now, it)), [false; 4]);
    }
}

/// The member that has read the next claim may be gone when the voters return.
#[test]
fn reading_from_before_a_disruption_does_not_keep_a_node_from_inheriting_one() {
    for is_store_empty in [false, true] {
        let mut cluster = returning_beside_a_new_machine();
        let [own, next] = founders(&cluster);
        let told = ToldClaim::inherited(next, cluster.now - Duration::from_secs(5));
        read(&mut cluster, VOTER, if is_store_empty { 0 } else { own });
        assert_eq!(hand_over(&mut cluster, VOTER, told), 0);
        cluster.hosts[VOTER].node.handle_disruption(cluster.now, None);
        assert_eq!(hand_over(&mut cluster, VOTER, told), next);
    }
}

/// Another machine has read the earlier claim. After its reboot, that reading counts as made at the restart.
#[test]
fn new_machine_gives_its_founder_up_only_for_a_reading_that_is_later_for_certain() {
    let mut cluster = returning_beside_a_new_machine();
    let [earlier, next] = founders(&cluster);
    read(&mut cluster, NEW_MACHINE, next);
    let rebooted = ToldClaim::inherited(earlier, cluster.now);
    assert_eq!(hand_over(&mut cluster, NEW_MACHINE, rebooted), next);
    let slow = ToldClaim { span_ms: 1_000, ..rebooted };
    assert_eq!(hand_over(&mut cluster, NEW_MACHINE, slow), next);
    let later = ToldClaim { span_ms: 10, ..rebooted };
    assert_eq!(hand_over(&mut cluster, NEW_MACHINE, later), earlier);
}

#[test]
fn reboot_erases_the_next_founder_if_the_latest_date_decides() {
    assert_needed(
        Rule::KeepOwnFounder,
        new_machine_gives_its_founder_up_only_for_a_reading_that_is_later_for_certain,
    );
}

#[test]
fn node_tells_of_a_reading_from_before_a_disruption_as_of_an_inherited_one() {
    let mut cluster = returning_beside_a_new_machine();
    let [own, _] = founders(&cluster);
    read(&mut cluster, NEW_MACHINE, own);
    let node = &mut cluster.hosts[NEW_MACHINE].node;
    node.handle_disruption(cluster.now, None);
    let kept = node.claim_checks.reading_to_keep(node.council()).unwrap();
    assert_eq!(kept, ToldClaim::inherited(own, kept.read_at));
}
