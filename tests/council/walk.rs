//! A random walk: mostly the cluster makes progress, and now and then something interferes.

use midge::council::{Constants, Kernel, Role, Rules, Term};
use midge::rng::Rng;

use crate::cluster::Cluster;
use crate::walks::{Clocks, MILLI, START_NS, Verdict, Violation, pick, pick_weighted};

const STEPS: u32 = 1_500;
/// The values that `L` and `P` take, in milliseconds.
const SPANS: [u32; 3] = [400, 1_000, 6_000];

#[derive(Clone, Copy, Debug)]
enum Incident {
    /// Time passes while messages and writes are under way.
    Delay,
    Lose,
    /// A copy of a message is kept for later.
    Copy,
    /// A message arrives long after it was sent, and may do so again.
    Late,
    Isolate,
    Deafen,
    /// The leader is cut off until an election begins.
    Depose,
    Mend,
    Stall,
    Restart,
    /// A restart at which the monotonic clock begins anew.
    Reboot,
    Replace,
    Pause,
    /// The bounded clock comes, goes, or becomes wrong in another way.
    Clock,
    /// Some committed state arrives, however old.
    Learn,
    Invite,
    DropGuests,
    Voters,
    Constants,
    Transfer,
    Grant,
    Confirm,
}

const INCIDENTS: [(Incident, u32); 22] = {
    use Incident::*;
    [
        (Delay, 6),
        (Lose, 4),
        (Copy, 4),
        (Late, 8),
        (Isolate, 6),
        (Deafen, 2),
        (Depose, 2),
        (Mend, 6),
        (Stall, 4),
        (Restart, 4),
        (Reboot, 2),
        (Replace, 1),
        (Pause, 2),
        (Clock, 2),
        (Learn, 3),
        (Invite, 3),
        (DropGuests, 1),
        (Voters, 5),
        (Constants, 8),
        (Transfer, 3),
        (Grant, 6),
        (Confirm, 3),
    ]
};

pub(crate) struct Walk {
    pub(crate) cluster: Cluster,
    rng: Rng,
    /// What may be wrong with the clocks: see [`Clocks::random`].
    case: u32,
    weights: [u32; INCIDENTS.len()],
    has_lost_disk: bool,
}

impl Walk {
    pub(crate) fn new(seed: u64, rules: Rules) -> Self {
        let mut rng = Rng::new(seed);
        let case = rng.below(5);
        let drift_ppm = *pick(&mut rng, &[500, 100_000]);
        let lease_ms = *pick(&mut rng, &SPANS);
        let constants = Constants { drift_ppm, ..with_spans(lease_ms, lease_ms) };
        let count = *pick(&mut rng, &[3, 3, 4, 5, 6]);
        let clocks =
            Vec::from_iter((0..count).map(|_| Clocks::random(&mut rng, case, drift_ppm, |_| 0)));
        let (voters, require_clock) = ((count - 1) | 1, case > 1 && rng.below(2) == 0);
        let mut cluster = Cluster::led(&clocks, voters, constants, require_clock, rules);
        cluster.judge.ignores_leases = rng.below(10) == 0;
        // A rare coincidence is likelier if most other incidents are left out.
        let weights = INCIDENTS.map(|(incident, weight)| match incident {
            Incident::Mend => weight,
            _ => weight * *pick(&mut rng, &[0, 1, 1, 4]),
        });
        Self { cluster, rng, case, weights, has_lost_disk: false }
    }

    pub(crate) fn walk(&mut self) -> Verdict {
        let calm = *pick(&mut self.rng, &[4, 12, 30]);
        let (mut seen, mut changed_at) = (self.outline(), 0);
        for step in 0..STEPS {
            // Faults do the most harm right after a change.
            if self.rng.below(if step < changed_at + 4 { 3 } else { calm }) == 0 {
                let (incident, _) = INCIDENTS[pick_weighted(&mut self.rng, &self.weights)];
                self.interfere(incident);
            } else {
                let end_ns = self.cluster.now_ns + 1_000 * MILLI;
                self.cluster.progress(end_ns, |count| self.rng.below(count as u32) as usize);
            }
            self.cluster.judge.verdict()?;
            if std::mem::replace(&mut seen, self.outline()) != seen {
                changed_at = step;
            }
        }
        Ok(())
    }

    /// All faults end. Soon after the longest promise, a node has to lead, and to go on leading.
    pub(crate) fn heal(&mut self) -> Verdict {
        if self.has_lost_disk {
            return Ok(());
        }
        self.mend();
        for machine in &mut self.cluster.machines {
            (machine.clocks.error_ns, machine.clocks.width_ns) = (0, (self.case > 0).then_some(0));
        }
        self.cluster.announce();
        let mut led = (Term::ZERO, 0);
        for _ in 0..80 {
            self.cluster.run(500);
            self.cluster.judge.verdict()?;
            let term =
                self.cluster.leader().map(|at| self.cluster.machines[at].kernel.record().term);
            led = (term.unwrap_or_default(), if term == Some(led.0) { led.1 + 1 } else { 0 });
            if led.1 == 4 {
                return Ok(());
            }
        }
        let records = self.cluster.machines.iter().map(|it| format!("\n{:?}", it.kernel.record()));
        Err(Violation(format!("no steady leader after 40 s: {}", String::from_iter(records))))
    }

    fn mend(&mut self) {
        for at in 0..self.cluster.machines.len() {
            let machine = &mut self.cluster.machines[at];
            (machine.side, machine.is_deaf, machine.is_stalled) = (0, false, false);
            self.cluster.resume(at, !self.cluster.judge.ignores_leases);
        }
    }

    /// Changes with each term, role and version.
    fn outline(&self) -> u64 {
        let of = |it: &Kernel| it.record().state.version.seq + it.role() as u64;
        terms(&self.cluster) + self.cluster.machines.iter().map(|it| of(&it.kernel)).sum::<u64>()
    }

    fn interfere(&mut self, incident: Incident) {
        let Self { cluster, rng, .. } = self;
        let count = cluster.machines.len();
        let running = Vec::from_iter(cluster.running());
        if running.is_empty() {
            return cluster.resume(0, true);
        }
        let is_elected = |at: &usize| cluster.machines[*at].kernel.role() == Role::Leader;
        let elected = Vec::from_iter(running.iter().copied().filter(is_elected));
        let any = *pick(rng, &running);
        let leader = if elected.is_empty() { any } else { *pick(rng, &elected) };
        let victim = *pick(rng, &[any, any, leader]);
        match incident {
            Incident::Delay => {
                let end_ns = cluster.now_ns + *pick(rng, &[1, 30, 200, 1_000]) * MILLI;
                // Otherwise all processes are too busy for their timers.
                while rng.below(8) != 0 && cluster.wait(end_ns) {}
                cluster.now_ns = end_ns;
            }
            Incident::Lose => {
                cluster.late.extend(cluster.sent.extract_if(.., |_| rng.below(2) == 0))
            }
            Incident::Copy => cluster.late.extend(cluster.sent.iter().cloned()),
            Incident::Late if !cluster.late.is_empty() => {
                let oldest = cluster.late.len().saturating_sub(*pick(rng, &[4, 30, 1_000]));
                let sent = pick(rng, &cluster.late[oldest..]).clone();
                if running.contains(&sent.to) {
                    cluster.deliver(&sent);
                }
            }
            Incident::Late => {}
            Incident::Isolate => cluster.machines[victim].side ^= 1,
            Incident::Deafen => cluster.machines[victim].is_deaf ^= true,
            Incident::Depose => {
                let leaders_side = cluster.machines[leader].side;
                cluster.machines[leader].side = leaders_side + 2;
                let (end_ns, before) = (cluster.now_ns + 8_000 * MILLI, terms(cluster));
                while terms(cluster) == before && cluster.progress(end_ns, |_| 0) {}
                cluster.machines[leader].side = leaders_side ^ rng.below(2);
            }
            Incident::Mend => return self.mend(),
            Incident::Stall => cluster.machines[victim].is_stalled ^= true,
            Incident::Restart => cluster.restart(victim),
            Incident::Reboot => {
                cluster.machines[victim].clocks.base =
                    (cluster.now_ns, rng.below(3_000_000).into());
                cluster.restart(victim);
            }
            Incident::Replace if rng.below(4) == 0 => {
                self.has_lost_disk = true;
                cluster.replace(victim);
            }
            Incident::Replace => {}
            Incident::Pause => cluster.pause(victim),
            Incident::Clock => {
                let clocks = &mut cluster.machines[victim].clocks;
                match self.case {
                    1 | 2 => clocks.width_ns = *pick(rng, &[None, Some(0), Some(300 * MILLI)]),
                    3 => {
                        clocks.error_ns = *pick(rng, &[0, 300, -300, 3_600_000, -3_600_000]) * MILLI
                    }
                    _ => {}
                }
            }
            Incident::Learn => {
                let state = pick(rng, cluster.judge.committed()).clone();
                cluster.learn(any, &state);
            }
            Incident::Invite => cluster.invite(leader, any),
            Incident::DropGuests => cluster.act(leader, |it, now| it.drop_guests(now.mono, false)),
            Incident::Voters => {
                let voters = Vec::from_iter((0..count).filter(|_| rng.below(5) < 3));
                cluster.change_voters(leader, &voters);
            }
            Incident::Constants => {
                let old = *cluster.machines[leader].kernel.constants();
                let span = *pick(rng, &SPANS);
                let (lease_ms, promise_ms) =
                    *pick(rng, &[(span, old.promise_ms), (old.lease_ms, span), (span, span)]);
                let new =
                    Constants { drift_ppm: old.drift_ppm, ..with_spans(lease_ms, promise_ms) };
                let _ = cluster.act(leader, |it, now| it.change_constants(now, new));
            }
            Incident::Transfer => drop(cluster.transfer(leader, *pick(rng, &[None, Some(any)]))),
            Incident::Grant => {
                let mut for_ms = 6_000;
                while !cluster.grant(leader, for_ms) && for_ms > 100 {
                    for_ms = for_ms * 3 / 4;
                }
            }
            Incident::Confirm => cluster.confirm(leader),
        }
        // Rule 2: after a start, the wall clock gives the term, so terms may jump.
        let secs = (cluster.now_ns - START_NS) / (1_000 * MILLI);
        let term = Term::at_unix_secs(secs as u64 * u64::from(rng.below(3)));
        cluster.machines[any].kernel.set_clock_term(term);
    }
}

fn terms(cluster: &Cluster) -> u64 {
    cluster.machines.iter().map(|it| it.kernel.record().term.token()).sum()
}

pub(crate) const fn with_spans(lease_ms: u32, promise_ms: u32) -> Constants {
    Constants { promise_ms, ..Constants::of_lease(lease_ms) }
}
