//! A fleet shrinks while its leader grants client leases. The oldest nodes leave first, so each successor leaves, too.

use super::*;

const NODES: u8 = 15;

/// All nodes but the last two leave, `gap_ms` apart. Returns the longest time without a leader, in milliseconds.
fn longest_outage_ms(constants: Constants, gap_ms: u64) -> u64 {
    let mut cluster = Cluster::founded_with(constants, 0);
    for host in 2..=NODES {
        cluster.run(300);
        cluster.start(host, None);
    }
    cluster.run(110_000);
    cluster.distant = (1..=NODES).map(|host| (host, Duration::from_micros(500))).collect();
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_millis(5));
    let (mut longest_ms, mut led_at_ms) = (0, 0);
    for ms in (0..20_000).step_by(10) {
        for host in &mut cluster.hosts {
            if host.number() <= NODES - 2 && ms == 1_000 + u64::from(host.number()) * gap_ms {
                host.node.leave(cluster.now);
            }
            if ms % 50 == 0 {
                let _ = host.node.grant_client_lease(cluster.now, None, constants.lease_ms * 5 / 8);
            }
        }
        cluster.run(10);
        cluster.hosts.retain(|host| !host.node.has_left());
        if cluster.leader().is_some() {
            led_at_ms = ms;
        }
        longest_ms = longest_ms.max(ms - led_at_ms);
    }
    assert_eq!(cluster.hosts.len(), 2);
    longest_ms
}

#[test]
fn shrinking_fleet_waits_only_for_client_leases() {
    let with_long_promise = Constants { promise_ms: 60_000, ..Constants::of_lease(2_000) };
    for constants in [Constants::UNCHOSEN, with_long_promise] {
        for gap_ms in [50, 200, 300, 500] {
            let outage_ms = longest_outage_ms(constants, gap_ms);
            let lease_ms = u64::from(constants.lease_ms);
            assert!(outage_ms < lease_ms, "{outage_ms} ms at {lease_ms} ms, {gap_ms} ms apart");
        }
    }
}

#[test]
fn leading_before_leaving_is_needed() {
    assert_needed(Rule::LeadBeforeLeaving, shrinking_fleet_waits_only_for_client_leases);
}
