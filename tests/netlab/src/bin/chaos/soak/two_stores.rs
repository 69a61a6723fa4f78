//! Shows that the soak finds a violation in real agents. For this, it breaks an assumption of the council: a machine
//! that reaches no other one gets an empty disk, and a claim store of its own.

use std::path::PathBuf;

use super::judge::Violation;
use super::machines::{MACHINES, Machines};
use super::random::Random;
use super::{PATIENCE, equip, links_of, ms};
use crate::claim_store::ClaimStore;
use crate::cluster::{Cluster, Outcome};

pub(crate) const FILE: &str = file!();

pub(crate) fn two_stores(cluster: &mut Cluster, _quick: bool) -> Outcome {
    let mut equipment = equip(cluster)?;
    equipment.has_claim = true;
    let directory = PathBuf::from(cluster.path("machines"));
    let slewed_s = (3 * PATIENCE).as_secs();
    let mut machines =
        Machines::start(cluster.network, &directory, &equipment, &mut Random(1), slewed_s)?;
    machines.recover(PATIENCE)?;
    machines.judge()?;

    let stray = (machines.leader().ok_or("the cluster has no leader")? + 1) % MACHINES;
    let other_store = ClaimStore::start(directory.join("other-store"))?;
    machines.cut_links(stray, links_of(stray, 0), 2 * PATIENCE)?;
    machines.cut_power(stray, ms(0))?;
    machines.replace(stray)?;
    machines.misdirect(stray, &other_store)?;
    for _ in 0..PATIENCE.as_secs() {
        machines.run_for(ms(1_000))?;
        if let Err(error) = machines.judge() {
            let kind = error.downcast::<Violation>()?.kind;
            return Ok(format!(
                "a machine with another claim store leads, too, and the soak finds {kind:?}"
            ));
        }
    }
    Err("the soak has found no violation".into())
}
