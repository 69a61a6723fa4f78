//! Programs that take and release locks while the cluster has faults. The scenario [`NEXT`] measures how soon a new
//! leader grants locks.

use midge::lock::{LockEvent, LockId};

use super::{cluster_with_council, council_rules, faults};
use crate::harness::{
    Capacity, Equipment, MS, Micros, ProcessId, Rules, SECOND, Start, Violation, World,
};
use crate::runner::{Outcome, Params, Report, Scenario, check, print_number};
use crate::scenarios::ms;

/// At this interval, programs take and release locks, and the test checks which nodes hold them.
const STEP: Micros = 20 * MS;

/// A node holds or waits for at most this many locks.
const REQUESTS: usize = 2;

/// After the faults, all programs must get and release their locks within this time. The leader may have to wait for
/// earlier leases, and each program keeps a lock for a while.
const FINISHED_WITHIN: Micros = 60 * SECOND;

/// The names of locks, each with its number of slots.
const LOCKS: [(&str, u16); 2] = [("lock", 1), ("semaphore", 3)];

struct Request {
    process: ProcessId,
    id: LockId,
    /// The index in [`LOCKS`].
    lock: usize,
}

/// All programs of the cluster, with the locks that they hold or wait for.
#[derive(Default)]
pub(crate) struct Programs {
    requests: Vec<Request>,
    /// For each lock, the last token with which a node held it.
    last_tokens: [u64; LOCKS.len()],
    granted: u64,
}

impl faults::Programs for Programs {
    /// Lets programs take and release locks.
    fn run_until(&mut self, world: &mut World, until: Micros) -> Result<(), Violation> {
        while world.now < until {
            world.run_until(until.min(world.now + STEP), |_| false)?;
            self.acquire(world);
            self.release(world, 40);
            self.check(world)?;
        }
        Ok(())
    }

    /// Waits until no program holds a lock or waits for one.
    fn finish(&mut self, world: &mut World) -> Result<(), Violation> {
        let until = world.now + FINISHED_WITHIN;
        while !self.requests.is_empty() {
            if world.now >= until {
                return Err(world.council_violation("a request for a lock never ends"));
            }
            world.run_for(STEP)?;
            self.release(world, 10);
            self.check(world)?;
        }
        Ok(())
    }

    fn figure(&self) -> (&'static str, u64) {
        ("locks", self.granted)
    }
}

impl Programs {
    /// Lets a program ask for a lock now and then.
    fn acquire(&mut self, world: &mut World) {
        let processes: Vec<ProcessId> = world.healthy().collect();
        if processes.is_empty() || world.rng.below(5) > 0 {
            return;
        }
        let process = processes[world.rng.below(processes.len() as u32) as usize];
        let lock = world.rng.below(LOCKS.len() as u32) as usize;
        let (name, slots) = LOCKS[lock];
        let own = self.requests.iter().filter(|request| request.process == process);
        if own.count() < REQUESTS {
            let acquire =
                world.use_locks(process, |locks, now| locks.acquire(now.mono, name, slots));
            // A released lock takes room until the leader has confirmed the release. So the node may have no room.
            if let Some(Ok(id)) = acquire {
                self.requests.push(Request { process, id, lock });
            }
        }
    }

    /// Lets programs release the locks that they hold. Each lock is released with a probability of 1 in `steps`.
    fn release(&mut self, world: &mut World, steps: u32) {
        self.requests.retain(|request| {
            let releases = world.rng.below(steps) == 0;
            let is_released = releases
                && world.use_locks(request.process, |locks, now| {
                    locks.held(now, request.id).is_some() && locks.release(now.mono, request.id)
                }) == Some(true);
            !is_released
        });
    }

    /// Asks all nodes at the same instant which locks they hold. A lock must not have more holders than slots, and the
    /// tokens of a lock with one slot must not fall.
    fn check(&mut self, world: &mut World) -> Result<(), Violation> {
        let mut holders = [0; LOCKS.len()];
        let mut ended = Vec::new();
        for Request { process, id, lock } in &self.requests {
            let held = world.use_locks(*process, |locks, now| {
                while let Some((id, event)) = locks.poll_event() {
                    match event {
                        LockEvent::Queued(_) | LockEvent::Delayed => {}
                        LockEvent::Granted(_) => self.granted += 1,
                        LockEvent::Lost | LockEvent::Refused(_) => ended.push((*process, id)),
                    }
                }
                locks.held(now, *id)
            });
            let Some(held) = held.flatten() else { continue };
            holders[*lock] += 1;
            // Tokens are compared only if there is one slot. A semaphore has several holders, and this loop does not
            // see them in the order of their tokens.
            let last = std::mem::replace(&mut self.last_tokens[*lock], held.token);
            if held.token < last && LOCKS[*lock].1 == 1 {
                return Err(world.council_violation(&format!("token {} after {last}", held.token)));
            }
        }
        for ((name, slots), count) in LOCKS.iter().zip(holders) {
            if count > *slots {
                return Err(world.council_violation(&format!("{name} has {count} holders")));
            }
        }
        self.requests.retain(|request| {
            let runs = world.processes[request.process].node.is_some();
            runs && !ended.contains(&(request.process, request.id))
        });
        Ok(())
    }
}

/// How the leadership ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Crash,
    Transfer,
    /// The leader transfers its leadership, and then stops. Later, it starts again.
    Stop,
    /// The leader leaves. Later, a node starts at its address.
    Leave,
    /// The leader stops right after it has granted a client lease, and all disks are slow.
    SlowStop,
}

/// How the leaderships of a run end, one after the other. Each kind of end comes three times.
const ENDS: [End; 15] = {
    use End::{Crash, Leave, SlowStop, Stop, Transfer};
    let [a, b, c, d, e] = [Crash, Transfer, Stop, Leave, SlowStop];
    [a, b, c, d, e, a, b, c, d, e, a, b, c, d, e]
};

/// The length of the client lease in [`End::SlowStop`].
const CLIENT_LEASE_MS: u32 = 1_000;

/// The shortest and the longest duration of a write to a disk in [`End::SlowStop`].
const SLOW_WRITE: (Micros, Micros) = (30 * MS, 60 * MS);

/// After a leader crashes, a new lock must be granted within this time.
const AFTER_CRASH_MS: u64 = 7_600;

/// After a leader transfers its leadership, stops or leaves, a new lock must be granted within this time.
const AFTER_PLAN_MS: u64 = 50;

/// After [`End::SlowStop`], a new lock must be granted within this time.
const AFTER_SLOW_STOP_MS: u64 = CLIENT_LEASE_MS as u64 + 500;

/// Ends one leadership after the other. Each time, one node keeps a lock that it holds, and another node asks for a new
/// one.
pub(crate) const NEXT: Scenario =
    Scenario { name: "council_next_lock", seeds: 10, nodes: 5, run: next_locks };

/// Measures how soon a new leader grants locks.
pub(crate) fn measure_next_lock() {
    let results = check(&NEXT);
    for (figure, row, most_ms) in [
        ("after_crash_ms", "numbers_next_lock", AFTER_CRASH_MS),
        ("after_transfer_ms", "numbers_next_lock/transfer", AFTER_PLAN_MS),
        ("after_stop_ms", "numbers_next_lock/stop", AFTER_PLAN_MS),
        ("after_slow_stop_ms", "numbers_next_lock/slow_stop", AFTER_SLOW_STOP_MS),
    ] {
        let (median, worst) = (results.quantile(figure, 0.5), results.quantile(figure, 1.0));
        let count = results.figures[figure].len();
        print_number(row, &format!("{median} ms, worst {worst} ms of {count}"));
        assert!(worst <= most_ms, "{figure}: {worst}");
    }
}

/// Sets how long each write takes; `None` = as usual.
fn set_disks(world: &mut World, write_us: Option<(Micros, Micros)>) {
    world.hosts.iter_mut().for_each(|host| host.disk.write_us = write_us);
}

fn next_locks(params: Params) -> Outcome {
    let rules = Rules { capacity: Capacity::Locking, ..council_rules(Equipment::default()) };
    let mut world = cluster_with_council(params, rules)?;
    let mut report = Report::default();
    for (round, end) in ENDS.into_iter().enumerate() {
        // After a crash, the new leader cannot inherit the table of locks, and grants no lock for 5 s. If its
        // leadership ended within these 5 s, the next leader would have to wait for 5 s, too. So each leadership lasts
        // at least 10 s.
        let pause = world.between(10 * SECOND, 12 * SECOND);
        world.run_for(pause)?;
        let leader = world.leader().ok_or_else(|| world.council_violation("there is no leader"))?;
        let others: Vec<ProcessId> = world.healthy().filter(|process| *process != leader).collect();
        let (keeper, taker) = (others[0], others[1]);
        let kept = world.use_locks(keeper, |locks, now| locks.acquire(now.mono, "kept", 1));
        let Some(Ok(kept)) = kept else {
            return Err(world.council_violation("a node has no room for a lock"));
        };
        world.run_for(SECOND)?;
        let host = world.processes[leader].host;
        match end {
            End::Crash => world.stop(leader),
            End::Transfer => world.await_transfer(leader)?,
            End::Stop => world.stop_and_return(leader),
            End::SlowStop => {
                world.grant_client_lease(leader, CLIENT_LEASE_MS);
                set_disks(&mut world, Some(SLOW_WRITE));
                world.stop_and_return(leader);
            }
            End::Leave => world.leave(leader),
        }
        let deadline = world.now + 20 * SECOND;
        // A leader that stops goes on leading while it asks the voters, and would grant the new lock itself.
        while world.leader_even_if_leaving() == Some(leader) {
            world.run_for(MS)?;
            if world.now > deadline {
                return Err(world.council_violation("the leadership does not end"));
            }
        }
        let from = world.now;
        let name = format!("new {round}");
        let new = world.use_locks(taker, |locks, now| locks.acquire(now.mono, &name, 1));
        let Some(Ok(new)) = new else {
            return Err(world.council_violation("a node has no room for a lock"));
        };
        let holds = |world: &mut World, process, id| {
            world.use_locks(process, |locks, now| locks.held(now, id).is_some()) == Some(true)
        };
        while !holds(&mut world, taker, new) {
            world.run_for(MS)?;
            if !holds(&mut world, keeper, kept) || world.now > deadline {
                return Err(world.council_violation("a lock was lost, or no new one granted"));
            }
        }
        let figure = match end {
            End::Crash => "after_crash_ms",
            End::Transfer => "after_transfer_ms",
            End::Stop | End::Leave => "after_stop_ms",
            End::SlowStop => "after_slow_stop_ms",
        };
        report.figure(figure, ms(world.now - from));
        set_disks(&mut world, None);
        for (process, id) in [(keeper, kept), (taker, new)] {
            world.use_locks(process, |locks, now| {
                locks.release(now.mono, id);
                while locks.poll_event().is_some() {}
            });
        }
        if end != End::Transfer {
            world
                .run_until(world.now + 5 * SECOND, |world| world.hosts[host].running.is_empty())?;
            world.start(host, &Start::with_seeds(&[(host + 1) % params.nodes]));
        }
    }
    let nodes = world.processes.iter().filter_map(|process| process.node.as_ref());
    if nodes.into_iter().any(|node| node.stats().unknown_sections > 0) {
        return Err(world.council_violation("sections for locks count as unknown"));
    }
    report.close(world)
}
