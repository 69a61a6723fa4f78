//! Scenarios in which a cluster with a council has all kinds of faults. They check how soon the council works again.
//! `harness/judge.rs` checks after each step that the council keeps its rules.

pub(crate) mod clocks;
pub(crate) mod clusters;
pub(crate) mod disks;
pub(crate) mod faults;
pub(crate) mod founding;
pub(crate) mod locks;
pub(crate) mod messages;
pub(crate) mod moves;
pub(crate) mod numbers;
pub(crate) mod operator;
pub(crate) mod power;
pub(crate) mod scaling;
pub(crate) mod storm;
pub(crate) mod walls;

use midge::council::Constants;

use super::{cluster_size, start_all};
use crate::harness::council::{LEADER_WITHIN, VOTERS_WITHIN};
use crate::harness::{Equipment, MS, Rules, SECOND, Start, Violation, World};
use crate::runner::Params;

/// The rules of a scenario with a council. The clocks of the machines drift by up to the rate that the council allows.
pub(crate) fn council_rules(equipment: Equipment) -> Rules {
    Rules { council: Some(equipment), drift_ppm: Constants::DEFAULT.drift_ppm, ..Rules::default() }
}

/// Lets the judge accept `count` councils besides the first one. For example, a founder may give up its council to join
/// another one. Two leaders at the same time are still a violation.
pub(crate) fn allow_more_councils(world: &mut World, count: usize) {
    world.judge.coverage.allowed_councils = count as u64;
}

/// Creates a cluster in which host 0 has founded a council. The council has a leader and all its voters.
pub(crate) fn cluster_with_council(params: Params, rules: Rules) -> Result<World, Violation> {
    let mut world = World::new(params.seed, rules);
    let count = cluster_size(params);
    world.add_hosts(count);
    let founder = world.start(0, &Start::founder());
    world.found(founder, Constants::DEFAULT);
    start_all(&mut world, 1..count, &[0], 50 * MS)?;
    world.await_leader("founding", LEADER_WITHIN)?;
    world.await_voters("the first voters", VOTERS_WITHIN)?;
    world.run_for(2 * SECOND)?;
    Ok(world)
}
