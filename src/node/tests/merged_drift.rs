//! An operator has changed the drift limit in one of two councils that merge.

use super::merges::{OLDER, YOUNGER};
use super::*;

fn drift_ppm(host: &Host) -> u32 {
    host.node.council().constants_to_tell().constants.drift_ppm
}

impl Cluster {
    pub(super) fn set_drift_ppm(&mut self, host: u8, ppm: u32) {
        let (at, now) = (self.position(host), self.now);
        let protocols = &mut self.hosts[at].node.protocols;
        let constants = Constants { drift_ppm: ppm, ..Constants::DEFAULT };
        protocols.council.change_constants(&protocols.clocks(now), constants).unwrap();
        self.run(10_000);
    }
}

#[test]
fn raised_drift_limit_holds_throughout_a_merge() {
    let cases = [([4, 4], YOUNGER), ([4, 4], OLDER), ([2, 3], OLDER), ([3, 1], YOUNGER)];
    for (seed, (sizes, raised)) in (0..8).zip(cases.into_iter().cycle()) {
        let mut cluster = Cluster::with_councils(seed, &sizes);
        cluster.set_drift_ppm(raised, 100_000);
        cluster.join(OLDER, YOUNGER);
        for _ in 0..200 {
            cluster.run(50);
            assert_eq!(drift_ppm(&cluster.hosts[cluster.position(raised)]), 100_000);
        }
        cluster.assert_merged_after(5);
        assert!(cluster.hosts.iter().all(|it| drift_ppm(it) == 100_000));
    }
}

#[test]
fn mutant_that_drops_a_raised_drift_limit_is_found() {
    assert_needed(Rule::KeepDriftInMerge, raised_drift_limit_holds_throughout_a_merge);
}

#[test]
fn node_does_not_join_a_council_that_lacks_its_drift_limit() {
    let mut cluster = Cluster::with_councils(0, &[1, 3]);
    cluster.set_drift_ppm(OLDER, 100_000);
    let rules = mutation::rules().and_without(Rule::KeepDriftInMerge);
    cluster.hosts[1].node.protocols.council.set_rules(rules);
    cluster.join(OLDER, YOUNGER);
    cluster.run(20_000);
    assert_eq!(drift_ppm(&cluster.hosts[0]), 100_000);
    cluster.remove(1);
    cluster.assert_merged_after(30);
}

#[test]
fn operator_can_lower_the_drift_limit_after_a_merge() {
    let mut cluster = Cluster::with_councils(0, &[1, 3]);
    cluster.set_drift_ppm(OLDER, 100_000);
    cluster.join(OLDER, YOUNGER);
    cluster.assert_merged_after(12);
    cluster.set_drift_ppm(YOUNGER, 200);
    assert!(cluster.hosts.iter().all(|it| drift_ppm(it) == 200));
}

#[test]
fn merge_does_not_raise_a_drift_limit_to_the_default() {
    let mut cluster = Cluster::with_councils(0, &[3, 1]);
    cluster.set_drift_ppm(OLDER, 200);
    cluster.join(OLDER, YOUNGER);
    cluster.assert_merged_after(12);
    assert!(cluster.hosts.iter().all(|it| drift_ppm(it) == 200));
}

#[test]
fn distant_voters_get_a_longer_lease_with_the_drift_limit() {
    let mut cluster = Cluster::with_councils(0, &[1, 3]);
    cluster.set_drift_ppm(OLDER, 100_000);
    cluster.distant =
        (YOUNGER..YOUNGER + 3).map(|host| (host, Duration::from_millis(360))).collect();
    cluster.run(10_000);
    cluster.join(OLDER, YOUNGER);
    cluster.assert_merged_after(60);
    let constants = cluster.hosts[1].node.council().record().state.constants;
    assert_eq!((constants.drift_ppm, constants.lease_ms), (100_000, 4_000));
}
