//! Clusters whose nodes have different versions, for example during an upgrade.

use midge::limits::MTU_BYTES;
use midge::wire::{Builder, Details, Header, PROTOCOL, Token, header, kind};

use super::{
    CRASH_WITHIN, JOIN_WITHIN, cluster_size, empty_cluster, ms, process_on, settled_cluster,
};
use crate::harness::dialect::{LATER, Received, from_later, to_later};
use crate::harness::later::needs_later;
use crate::harness::{Build, HostId, Keys, MS, Rules, SECOND, Scope, Start, Violation, World};
use crate::runner::{Outcome, Params, Report, Scenario};

/// All nodes are replaced one after another: first by nodes of a later version, then by nodes of this version again.
/// Each old node leaves or crashes. Its replacement starts at the same address within a second, so no node may be
/// declared failed. After each replacement, all nodes must agree on the live members.
pub(crate) const NODE_BY_NODE: Scenario =
    Scenario { name: "upgrade", seeds: 8, nodes: 20, run: node_by_node };

/// Every third node has a long name and long tags. All nodes must learn the whole names and tags.
pub(crate) const LONG_DETAILS: Scenario =
    Scenario { name: "long_details", seeds: 8, nodes: 20, run: long_details };

/// With this prefix, a name is longer than its short form.
const LONG_PREFIX: &str = "prometheus-alertmanager-59b955578d-";

fn long_details(params: Params) -> Outcome {
    let mut world = empty_cluster(params, Rules { keys: Keys::Never, ..Rules::default() });
    let mut report = Report::default();
    let count = cluster_size(params);
    let has_long_details = |host: HostId| host.is_multiple_of(3);
    for host in 0..count {
        let start = Start::with_seeds(&[0]);
        let name_prefix = if has_long_details(host) { LONG_PREFIX } else { "" };
        world.start(host, &Start { name_prefix, ..start });
    }
    world.await_one_view("forming", Scope::Cluster, JOIN_WITHIN)?;
    let name =
        |host: HostId| format!("{}n{host}", if has_long_details(host) { LONG_PREFIX } else { "" });
    // The short form of the tags has room for `zone`, but not for the long `note`.
    let tags = |host: HostId| match has_long_details(host) {
        true => format!("zone=z{host},note={}", "v".repeat(128 + host)),
        false => format!("zone=z{host}"),
    };
    for host in 0..count {
        let process = process_on(&world, host);
        world.set_tags(process, &tags(host));
    }
    let from = world.now;
    let all_know_details = |world: &mut World| {
        world.healthy().all(|p| {
            let mut correct = 0;
            if let Some(node) = &world.processes[p].node {
                node.visit_members(&mut |member| {
                    let host = world.host_of(member.address).unwrap_or(usize::MAX);
                    correct += usize::from(member.name == name(host) && member.tags == tags(host));
                });
            }
            correct == count
        })
    };
    let mut next = 0;
    let done = world.run_until(from + CRASH_WITHIN, |world| {
        let is_due = world.now >= next;
        if is_due {
            next = world.now + 20 * MS;
        }
        is_due && all_know_details(world)
    })?;
    if !done {
        return Err(Violation("not all nodes know all names and tags".into()));
    }
    report.figure("tags_known_to_all_ms", ms(world.now - from));
    world.expect_stable_view("all names and tags are known", Scope::Cluster, 20 * SECOND)?;
    report.close(world)
}

/// Within this time after a replacement, all nodes must agree on the members and use the highest common protocol.
const REPLACED_WITHIN: u64 = 5 * SECOND;

fn node_by_node(params: Params) -> Outcome {
    let mut world = settled_cluster(params, Rules { keys: Keys::Never, ..Rules::default() })?;
    let mut report = Report::default();
    let count = cluster_size(params);
    let mut slowest = 0;
    for build in [Build::Later, Build::This] {
        for host in shuffled(&mut world, count) {
            let replaced = replace(&mut world, host, build)?;
            slowest = replaced.max(slowest);
        }
        world.expect_stable_view("all are replaced", Scope::Cluster, 20 * SECOND)?;
    }
    report.figure("replaced_ms_slowest", ms(slowest));
    let received = world.received_later.get();
    report.figure("later_pings", received.pings);
    if [received.extras, received.fields, received.pings, received.acks].contains(&0) {
        return Err(Violation(format!(
            "the run proves nothing: only these parts of the later protocol arrived: {received:?}"
        )));
    }
    if world.events.contains_key("member_failed") {
        return Err(Violation("a member was declared failed".into()));
    }
    if skipped(&world) == 0 {
        return Err(Violation("the run proves nothing: no unknown section was skipped".into()));
    }
    report.close(world)
}

/// Returns all hosts in a random order, including host 0, the seed of the others.
fn shuffled(world: &mut World, count: usize) -> Vec<HostId> {
    let mut hosts: Vec<HostId> = (0..count).collect();
    for k in 0..count {
        let other = world.between(k as u64, count as u64 - 1) as usize;
        hosts.swap(k, other);
    }
    hosts
}

/// Replaces the node on a host. Waits until all nodes agree on the members, and use the highest protocol that all of
/// them understand. Returns how long this took after the start of the new node.
fn replace(world: &mut World, host: HostId, build: Build) -> Result<u64, Violation> {
    let process = process_on(world, host);
    if world.rng.below(2) == 0 {
        world.leave(process);
        let gone = |world: &mut World| world.hosts[host].running.is_empty();
        if !world.run_until(world.now + 4 * SECOND, gone)? {
            return Err(Violation(format!("n{host} does not end after it has left")));
        }
    } else {
        world.stop(process);
    }
    let away = world.between(10 * MS, SECOND);
    world.run_for(away)?;
    let from = world.now;
    let seed = usize::from(host == 0);
    world.start(host, &Start { build, ..Start::with_seeds(&[seed]) });
    world.await_quiet_view("replaced", Scope::Cluster, REPLACED_WITHIN)?;
    let all_are_later = world.healthy().all(|p| world.processes[p].build == Build::Later);
    let expected = if all_are_later { LATER } else { PROTOCOL };
    if !world.run_until(from + REPLACED_WITHIN, |world| all_use(world, expected))? {
        return Err(Violation(format!("not all nodes use protocol {expected}")));
    }
    Ok(world.now - from)
}

fn all_use(world: &World, protocol: u8) -> bool {
    let nodes = world.processes.iter().filter_map(|process| process.node.as_ref());
    nodes.into_iter().all(|node| node.status().protocol == protocol)
}

/// The number of unknown sections that the running nodes have skipped.
fn skipped(world: &World) -> u64 {
    let nodes = world.processes.iter().filter_map(|process| process.node.as_ref());
    nodes.map(|node| u64::from(node.stats().unknown_sections)).sum()
}

/// Checks that the harness finds this fault: a node uses the later protocol although other nodes do not understand it.
pub(crate) fn early_use_of_a_protocol_is_found() {
    let mut world = World::new(1, Rules { keys: Keys::Never, ..Rules::default() });
    world.add_hosts(4);
    for host in 0..4 {
        let build = if host == 2 { Build::Impatient } else { Build::This };
        world.start(host, &Start { build, ..Start::with_seeds(&[0]) });
    }
    let violation = world.run_for(10 * SECOND).expect_err("the fault was not found");
    assert!(violation.0.contains("cannot understand"), "another check failed: {violation}");
}

/// The details of a node of the later version.
const DETAILS: Details<'_> = Details {
    life: Token([1; 4]),
    id: 2,
    protocol_low: 1,
    protocol_high: LATER,
    period_ms: 1_000,
    name: "n",
    tags: "k=v",
    long: None,
    later: &[],
};

/// Checks that [`from_later`] undoes [`to_later`], except for the four bytes that `to_later` adds to the details. The
/// node itself has to skip these bytes, like any unknown field.
pub(crate) fn conversion_to_the_later_protocol_is_undone() {
    let mut buffer = [0; MTU_BYTES];
    let mut builder = Builder::new(&mut buffer);
    Header::default().encode(&mut builder);
    for kind in [kind::PING, kind::ACK, kind::NACK] {
        builder.push_section(kind, &Token([kind; 4]));
    }
    DETAILS.encode(&mut builder);
    header::write_checksum("c", &mut builder);
    let plain = builder.bytes().to_vec();
    // The ping and the ack are converted only if the sender uses the later protocol.
    for (in_use, converted) in [(PROTOCOL, 0), (LATER, 1)] {
        let later = to_later("c", &plain, in_use);
        assert_eq!(needs_later("c", &later), converted > 0);
        let mut received = Received::default();
        let plain_again = from_later("c", &later, &mut received);
        let expected = Received { extras: 1, fields: 1, pings: converted, acks: converted };
        assert_eq!(received, expected);
        assert_eq!(plain_again.len(), plain.len() + 4);
    }
}

/// Checks that [`to_later`] adds a field to the details only if the datagram has room for the four bytes of this field.
pub(crate) fn full_datagrams_have_no_later_parts() {
    const UNKNOWN: u8 = u8::MAX;
    for free in 0..8 {
        let mut buffer = [0; MTU_BYTES];
        let mut builder = Builder::new(&mut buffer);
        Header::default().encode(&mut builder);
        DETAILS.encode(&mut builder);
        // The type and the length of the section take 3 bytes.
        let body = vec![0; MTU_BYTES - builder.len() - 3 - free];
        assert!(builder.section(UNKNOWN, |b| b.put_bytes(&body)));
        header::write_checksum("c", &mut builder);
        let mut received = Received::default();
        from_later("c", &to_later("c", builder.bytes(), PROTOCOL), &mut received);
        assert_eq!(received.fields, u64::from(free >= 4), "{free} bytes are free");
    }
}
