//! Strangers on the same network: another cluster, a second node at the address of a member, an attacker.

use midge::rng::Rng;
use midge::wire::{Builder, Challenge, Details, Header, Hello, Token, header};
use midge::{Address, Incarnation};

use super::{
    HEAL_WITHIN, JOIN_WITHIN, cluster_size, empty_cluster, ms, pick_hosts, process_on,
    settled_cluster, start_all,
};
use crate::harness::{HostId, Keys, MS, Rules, SECOND, Scope, Start, Violation};
use crate::runner::{Outcome, Params, Report, Scenario};

/// Two clusters run side by side. By mistake, each node also has a seed of the other cluster.
pub(crate) const FOREIGN: Scenario =
    Scenario { name: "foreign_cluster", seeds: 10, nodes: 50, run: foreign };

fn foreign(params: Params) -> Outcome {
    let mut world = empty_cluster(params, Rules::default());
    let mut report = Report::default();
    let count = cluster_size(params);
    for host in 0..count {
        let cluster = (host % 2) as u8;
        let own_seed = usize::from(cluster);
        let start = Start { cluster, ..Start::with_seeds(&[own_seed, 1 - own_seed]) };
        world.start(host, &start);
    }
    let both = world.await_one_view("both clusters", Scope::Cluster, JOIN_WITHIN)?;
    report.figure("both_one_view_ms", ms(both));
    world.expect_stable_view("two clusters", Scope::Cluster, 60 * SECOND)?;
    // A machine moves to the other cluster. The nodes of its old cluster still send hellos to its address.
    let host = pick_hosts(&mut world, count, 1)[0];
    let process = process_on(&world, host);
    world.stop(process);
    let cluster = 1 - (host % 2) as u8;
    world.start(host, &Start { cluster, ..Start::with_seeds(&[usize::from(cluster)]) });
    world.await_one_view("a machine moved to the other cluster", Scope::Cluster, 20 * SECOND)?;
    if world.events.get("foreign_cluster").copied().unwrap_or(0) == 0 {
        return Err(Violation("no event reports the foreign cluster".into()));
    }
    world.expect_stable_view("two clusters after the move", Scope::Cluster, 60 * SECOND)?;
    report.close(world)
}

/// A second node starts at the address of a running one. Each datagram to this address reaches a random one of the two.
/// The conflict must be reported, and the other nodes must not declare each other failed. After the newer node has
/// stopped, all others must know the older one as a member.
pub(crate) const TWO_AT_ONE: Scenario =
    Scenario { name: "two_at_one_address", seeds: 10, nodes: 50, run: two_at_one };

fn two_at_one(params: Params) -> Outcome {
    let mut world = settled_cluster(params, Rules::default())?;
    let mut report = Report::default();
    let count = cluster_size(params);
    let host = pick_hosts(&mut world, count, 1)[0];
    let older = process_on(&world, host);
    let newer = world.start(host, &Start::with_seeds(&[0]));
    world.processes[older].disturbed = true;
    world.processes[newer].disturbed = true;
    let before = world.processes[older].incarnations.len();
    world.run_for(60 * SECOND)?;
    if world.events.get("address_conflict").copied().unwrap_or(0) == 0 {
        let excerpt = world.trace.excerpt(&[host]);
        return Err(Violation(format!("no event reports the conflict{excerpt}")));
    }
    let refuted = world.processes[older].incarnations.len() - before;
    report.figure("older_refuted_times", refuted as u64);
    report.figure("declared_failed", world.totals.failed_disturbed);
    world.stop(newer);
    let healed =
        world.await_quiet_view("the newer node has stopped", Scope::Cluster, HEAL_WITHIN)?;
    report.figure("healed_one_view_ms", ms(healed));
    world.expect_stable_view("after the conflict", Scope::Cluster, 20 * SECOND)?;
    report.close(world)
}

/// An attacker records datagrams, and sends them again in any order. Some have their original source address, and the
/// others have an address that no node uses.
pub(crate) const REPLAY: Scenario =
    Scenario { name: "replay_attack", seeds: 10, nodes: 50, run: replay };

fn replay(params: Params) -> Outcome {
    let mut world =
        empty_cluster(params, Rules { hostile: true, keys: Keys::Never, ..Rules::default() });
    let mut report = Report::default();
    world.recording = Some(crate::harness::hostile::Recording::default());
    let count = cluster_size(params);
    let strangers = world.add_strangers(5);
    start_all(&mut world, 0..count, &[0], 50 * MS)?;
    world.await_one_view("forming", Scope::Cluster, JOIN_WITHIN)?;
    let hosts = pick_hosts(&mut world, count, 3);
    // Two nodes restart, so that the recording also has datagrams from before a restart.
    for &host in &hosts[1..] {
        let process = process_on(&world, host);
        world.stop(process);
        world.run_for(SECOND)?;
        world.start(host, &Start::with_seeds(&[0]));
    }
    world.run_for(5 * SECOND)?;
    let leaver = process_on(&world, hosts[0]);
    world.leave(leaver);
    world.run_for(10 * SECOND)?;
    for _ in 0..6_000 {
        world.run_for(10 * MS)?;
        let Some(packet) = world.any_recorded() else { continue };
        let to = world.between(0, count as u64 - 1) as usize;
        let stranger = strangers + world.between(0, 4) as usize;
        // Some datagrams keep their source and their target, as if the network had delayed them.
        let original = world.rng.below(4) == 0;
        let source =
            if original { world.host_of(packet.from).unwrap_or(stranger) } else { stranger };
        world.inject(source, if original { packet.to } else { to }, &packet.bytes);
    }
    world.recording = None;
    let quiet = world.await_quiet_view("the attack is over", Scope::Cluster, HEAL_WITHIN)?;
    report.figure("then_quiet_ms", ms(quiet));
    report.close(world)
}

/// An attacker knows the cluster name, and forges introductions: hellos, challenges and details. It also forges the
/// source addresses. So the answers go to other hosts, and the attacker has to guess the tokens in them. Some
/// introductions advertise another address than their source.
pub(crate) const FORGED: Scenario =
    Scenario { name: "forged_introductions", seeds: 10, nodes: 50, run: forged };

fn forged(params: Params) -> Outcome {
    let mut world =
        settled_cluster(params, Rules { hostile: true, keys: Keys::Never, ..Rules::default() })?;
    let mut report = Report::default();
    let count = cluster_size(params);
    let victims = world.add_strangers(20);
    for _ in 0..10_000 {
        world.run_for(5 * MS)?;
        let source = victims + world.between(0, 9) as usize;
        let other = victims + world.between(10, 19) as usize;
        let to = world.between(0, count as u64 - 1) as usize;
        let advertised = (world.rng.below(3) == 0).then(|| world.address(other));
        let bytes = forge(&mut world.rng, advertised);
        world.inject(source, to, &bytes);
    }
    // For each victim: the bytes that the attacker sent in its name, and the bytes of the replies to it.
    let spoofed = |host: HostId| world.hosts[host].forged_and_reply_bytes;
    let forged: u64 = (victims..victims + 20).map(|host| spoofed(host).0).sum();
    let replied: u64 = (victims..victims + 20).map(|host| spoofed(host).1).sum();
    report.figure("answered_percent", replied * 100 / forged.max(1));
    world.expect_stable_view("under attack", Scope::Cluster, 10 * SECOND)?;
    report.close(world)
}

fn token(rng: &mut Rng) -> Token {
    let [a, b, c, d, ..] = rng.next().to_le_bytes();
    Token([a, b, c, d])
}

/// Creates a forged datagram: a hello, a challenge or details.
fn forge(rng: &mut Rng, advertised: Option<Address>) -> Vec<u8> {
    let epoch = 1_750_000_000_000 + u64::from(rng.below(1 << 30));
    let header = Header {
        advertised,
        leaving: rng.below(8) == 0,
        incarnation: Incarnation { epoch, refutation: rng.below(3) },
        digest: rng.next() as u32,
        ..Header::default()
    };
    let mut buffer = [0; midge::limits::MTU_BYTES];
    let mut builder = Builder::new(&mut buffer);
    header.encode(&mut builder);
    let [life @ .., _, _, _, _] = rng.next().to_le_bytes();
    let details = Details {
        life: Token(life),
        id: rng.next(),
        protocol_low: 1,
        protocol_high: 1,
        period_ms: 1_000,
        name: "stranger",
        tags: "",
        long: None,
        later: &[],
    };
    match rng.below(4) {
        0 => {
            let hello = Hello { token: token(rng), echo: None, uptime_s: rng.below(100), details };
            hello.encode(&mut builder);
        }
        1 => {
            let echo = Some(token(rng));
            let hello = Hello { token: token(rng), echo, uptime_s: rng.below(100), details };
            hello.encode(&mut builder);
        }
        2 => {
            let challenge = Challenge { token: token(rng), echo: Some(token(rng)), observed: None };
            challenge.encode(&mut builder);
        }
        _ => {
            details.encode(&mut builder);
        }
    }
    header::write_checksum("fleet", &mut builder);
    builder.bytes().to_vec()
}
