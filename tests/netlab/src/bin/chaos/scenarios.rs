//! The scenarios. Some steps have to end within a time that the design promises. The duration of all other steps is
//! only printed, and their time-outs are generous.

use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use crate::cluster::{Cluster, Outcome, addresses};
use crate::late::{Late, during};
use crate::{fleet, flood, leader, nightly, soak, system_calls};

/// `true` asks for the short form (`make chaos QUICK=1`), `false` for the long one.
type Scenario = fn(&mut Cluster, bool) -> Outcome;

/// The name of a scenario (for `make chaos ONLY=`), its source file, and its function. `docs/numbers.md` contains the
/// file and the name.
pub(crate) type Entry = (&'static str, &'static str, Scenario);

/// The scenarios in the order in which the long form runs them.
pub(crate) static SCENARIOS: [Entry; 22] = [
    ("burst", file!(), burst),
    ("crash", file!(), crash),
    ("pause", file!(), pause),
    ("loss", file!(), loss),
    ("one_way", file!(), one_way),
    ("half_connected", file!(), half_connected),
    ("partition", file!(), partition),
    ("sawtooth", file!(), sawtooth),
    ("failover", leader::FILE, leader::failover),
    ("leader", leader::FILE, leader::leader),
    ("cut_off", leader::FILE, leader::cut_off),
    ("jump", leader::FILE, leader::jump),
    ("shrink", fleet::FILE, fleet::shrink),
    ("takeover", fleet::FILE, fleet::takeover),
    ("storm", leader::FILE, leader::storm),
    ("nightly", nightly::FILE, nightly::nightly),
    ("two_stores", soak::two_stores::FILE, soak::two_stores::two_stores),
    ("soak", soak::FILE, soak::soak),
    ("lease", soak::lease::FILE, soak::lease::lease),
    ("slow_disks", soak::slow_disks::FILE, soak::slow_disks::slow_disks),
    ("flood", flood::FILE, flood::flood),
    ("system_calls", system_calls::FILE, system_calls::system_calls),
];

/// Scenarios that the short form leaves out. Each of them takes at least a minute, or tests the same as another
/// scenario.
pub(crate) const NOT_IN_SHORT: [&str; 7] =
    ["system_calls", "failover", "shrink", "takeover", "storm", "lease", "slow_disks"];

/// When a fault has ended, the agents must have one view within this time: each agent lists exactly the running agents.
const HEALED: Duration = Duration::from_secs(10);
/// Agents that start together must have one view within this time.
const BURST: Duration = Duration::from_secs(3);
/// The time-out for steps whose duration is only printed.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) fn seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}

/// All nodes start together, and join through the first of them.
fn burst(cluster: &mut Cluster, _quick: bool) -> Outcome {
    let size = cluster.network.hosts().len();
    let taken = cluster.form(size)?;
    if taken > BURST {
        let taken = seconds(taken);
        return Err(Late(format!("{size} started at once: one view only after {taken}")).into());
    }
    Ok(format!("{size} started at once, until one view: {}", seconds(taken)))
}

/// Three of twenty nodes are killed at the same time, and restart.
fn crash(cluster: &mut Cluster, _quick: bool) -> Outcome {
    cluster.form(20)?;
    let start = Instant::now();
    for host in [3, 9, 17] {
        cluster.crash(host);
    }
    cluster.check_from_now();
    let healthy = cluster.addresses();
    cluster.await_one_view(PATIENCE)?;
    let known = start.elapsed();
    cluster.expect_no_failure(&healthy)?;
    cluster.start([3, 9, 17])?;
    let back = cluster.await_one_view(HEALED)?;
    Ok(format!(
        "3 of 20 killed, then started again, others failed: 0; known after {}, back after {}",
        seconds(known),
        seconds(back)
    ))
}

/// One of twenty nodes is paused until the others declare it failed. After the pause, it must not declare any other
/// node failed, although it has received nothing for a long time.
fn pause(cluster: &mut Cluster, quick: bool) -> Outcome {
    cluster.form(20)?;
    let (all, paused) = (cluster.addresses(), cluster.address(7));
    let others: Vec<_> = all.iter().copied().filter(|address| *address != paused).collect();
    cluster.check_from_now();
    cluster.signal(7, Signal::SIGSTOP);
    let start = Instant::now();
    let known = cluster.await_view(&others, &others, PATIENCE)?;
    let length = Duration::from_secs(if quick { 0 } else { 30 });
    thread::sleep(length.saturating_sub(start.elapsed()));
    cluster.signal(7, Signal::SIGCONT);
    let back = cluster.await_one_view(HEALED)?;
    cluster.expect_no_failure(&others)?;
    Ok(format!(
        "1 of 20 stopped, back after {}, healthy members failed: 0; known after {}",
        seconds(back),
        seconds(known)
    ))
}

/// Packets are lost at random, so nodes suspect healthy members. Each of these members must refute in time.
fn loss(cluster: &mut Cluster, quick: bool) -> Outcome {
    cluster.form(20)?;
    cluster.check_from_now();
    let all = cluster.addresses();
    let mut suspicions = Vec::new();
    for percent in if quick { &[20][..] } else { &[5, 10, 20][..] } {
        cluster.network.lose(*percent)?;
        thread::sleep(Duration::from_secs(if quick { 10 } else { 60 }));
        cluster
            .expect_no_failure(&all)
            .map_err(|error| during(&format!("{percent}% lost"), error))?;
        let suspected = cluster.logged("member_suspected", &all).len();
        suspicions.push(format!("{suspected} at {percent}%"));
        cluster.check_from_now();
    }
    cluster.network.heal()?;
    let healed = cluster.await_one_view(HEALED)?;
    Ok(format!(
        "20 with loss, then one view after {}, members failed: 0; suspicions {}",
        seconds(healed),
        suspicions.join(", ")
    ))
}

/// Host 2 cannot send to host 5, and host 8 cannot send to hosts 10 to 14. In the opposite direction, packets arrive.
/// Pings through other members (`ping-req`) still reach each host, so no member may be declared failed.
fn one_way(cluster: &mut Cluster, quick: bool) -> Outcome {
    cluster.form(20)?;
    cluster.check_from_now();
    cluster.network.cut(cluster.address(2), cluster.address(5))?;
    for to in 10..15 {
        cluster.network.cut(cluster.address(8), cluster.address(to))?;
    }
    let lost = keep_links_cut(cluster, if quick { 8 } else { 60 })?;
    let healed = cluster.await_one_view(HEALED)?;
    Ok(format!(
        "6 links among 20 cut in one direction, {lost} packets lost, then one view after {}, members failed: 0",
        seconds(healed)
    ))
}

/// Host 4 is cut off from hosts 10 to 19, in both directions. Pings through other members (`ping-req`) still reach each
/// host, so no member may be declared failed.
fn half_connected(cluster: &mut Cluster, quick: bool) -> Outcome {
    cluster.form(20)?;
    cluster.check_from_now();
    for other in 10..20 {
        cluster.network.cut(cluster.address(4), cluster.address(other))?;
        cluster.network.cut(cluster.address(other), cluster.address(4))?;
    }
    let lost = keep_links_cut(cluster, if quick { 8 } else { 120 })?;
    let healed = cluster.await_one_view(HEALED)?;
    Ok(format!(
        "1 of 20 cut off from 10, {lost} packets lost, then one view after {}, members failed: 0",
        seconds(healed)
    ))
}

/// Waits while links are cut, and checks that no member was declared failed. Then restores the links. Returns how many
/// packets were lost.
fn keep_links_cut(cluster: &Cluster, seconds: u64) -> Outcome<u64> {
    let before = cluster.network.dropped()?;
    thread::sleep(Duration::from_secs(seconds));
    cluster.expect_no_failure(&cluster.addresses())?;
    let lost = cluster.network.dropped()? - before;
    if lost == 0 {
        return Err("no packet was lost on the cut links".into());
    }
    cluster.network.heal()?;
    Ok(lost)
}

/// A partition separates twenty nodes into halves until each half has declared the other one
/// failed. When the partition has ended, all nodes must have one view again.
fn partition(cluster: &mut Cluster, quick: bool) -> Outcome {
    cluster.form(20)?;
    let (left, right) = cluster.network.hosts()[..20].split_at(10);
    let (left, right) = (addresses(left), addresses(right));
    let start = Instant::now();
    cluster.network.isolate(&left)?;
    cluster.await_view(&left, &left, PATIENCE)?;
    cluster.await_view(&right, &right, PATIENCE)?;
    let apart = start.elapsed();
    let length = Duration::from_secs(if quick { 0 } else { 60 });
    thread::sleep(length.saturating_sub(apart));
    cluster.network.heal()?;
    let healed = cluster.await_one_view(HEALED)?;
    Ok(format!(
        "20 cut in halves, then healed, until one view: {}; two views after {}",
        seconds(healed),
        seconds(apart)
    ))
}

/// In each round, the cluster grows from two nodes until each host runs a node, and shrinks to the first two again. In
/// odd rounds, half of the added nodes crash, and the other half leave. In even rounds, all added nodes leave.
///
/// After many crashes, the last two nodes need a long time to declare all crashed nodes failed. Most of their probes
/// get no answer. So each of the two considers itself slow, and waits longer for answers.
fn sawtooth(cluster: &mut Cluster, quick: bool) -> Outcome {
    let size = cluster.network.hosts().len();
    cluster.form(2)?;
    let [mut grown, mut left, mut crashed] = [Duration::ZERO; 3];
    for round in 0..if quick { 1 } else { 5 } {
        let within = |error| during(&format!("round {round}"), error);
        let start = Instant::now();
        cluster.start(2..size)?;
        cluster.await_one_view(PATIENCE).map_err(within)?;
        grown = grown.max(start.elapsed());

        let start = Instant::now();
        let crashes = round % 2 == 1;
        for host in (2..size).step_by(2).filter(|_| crashes) {
            cluster.crash(host);
        }
        cluster.leave(2..size).map_err(within)?;
        cluster.await_one_view(5 * PATIENCE).map_err(within)?;
        let shrunk = if crashes { &mut crashed } else { &mut left };
        *shrunk = start.elapsed().max(*shrunk);
    }
    let mut text = format!("2 -> {size} -> 2, the slowest: {} growing, ", seconds(grown));
    text += &format!("{} all left", seconds(left));
    if !quick {
        text += &format!(", {} half crashed", seconds(crashed));
    }
    Ok(text)
}
