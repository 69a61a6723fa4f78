//! Programs that send requests to the leader, while the cluster has faults.

use std::collections::{BTreeMap, BTreeSet};

use midge::Duration;
use midge::message::{CallId, Failure};

use crate::harness::{MS, Micros, ProcessId, SECOND, Violation, World};

/// The time between two checks of the programs, after the faults.
const STEP: Micros = 20 * MS;

/// The timeout of a request. Without faults, the leader answers each request within this time.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The requests of all programs. The text of each request is its number.
#[derive(Default)]
pub(super) struct Programs {
    last_number: u32,
    open: BTreeMap<(ProcessId, CallId), u32>,
    /// The requests that a leader has taken.
    taken: BTreeSet<u32>,
    /// The requests that have failed, except with [`Failure::Lost`]. No leader may take them later.
    failed: BTreeSet<u32>,
    pub(super) answered: u64,
}

impl Programs {
    /// Waits until all requests are over. Then every node sends one more, which must be answered.
    pub(super) fn finish(&mut self, world: &mut World) -> Result<(), Violation> {
        self.await_outcomes(world)?;
        let processes: Vec<ProcessId> = world.healthy().collect();
        let expected = self.answered + processes.len() as u64;
        processes.into_iter().for_each(|process| self.send(world, process));
        self.await_outcomes(world)?;
        if self.answered != expected {
            return Err(world.council_violation("a request to the leader has no answer"));
        }
        Ok(())
    }

    fn await_outcomes(&mut self, world: &mut World) -> Result<(), Violation> {
        let until = world.now + TIMEOUT.as_micros() + SECOND;
        while !self.open.is_empty() {
            if world.now > until {
                return Err(world.council_violation("a request to the leader never ends"));
            }
            world.run_for(STEP)?;
            self.check(world)?;
        }
        Ok(())
    }

    pub(super) fn send(&mut self, world: &mut World, process: ProcessId) {
        self.last_number += 1;
        let text = self.last_number.to_le_bytes();
        let call = world.use_program(process, |it, now| it.messages.send(now, &text, TIMEOUT));
        // The node may have no room for another request.
        if let Some(Ok(call)) = call {
            self.open.insert((process, call), self.last_number);
        }
    }

    /// Checks that no request is taken twice. A request that has failed must not be taken at all, unless the error is
    /// [`Failure::Lost`].
    pub(super) fn check(&mut self, world: &mut World) -> Result<(), Violation> {
        let number_of = |text: &[u8]| text.first_chunk().map_or(0, |it| u32::from_le_bytes(*it));
        let (mut seen, mut outcomes) = (Vec::new(), Vec::new());
        for (process, entry) in world.processes.iter_mut().enumerate() {
            let Some(program) = entry.node.as_mut().and_then(|node| node.program()) else {
                continue;
            };
            seen.extend(program.seen.drain(..).map(|text| number_of(&text)));
            let ended = program.outcomes.drain(..);
            outcomes.extend(ended.map(|(call, result)| ((process, call), result)));
        }
        for number in seen {
            if self.failed.contains(&number) || !self.taken.insert(number) {
                let what = format!("request {number} is taken again, or after its failure");
                return Err(world.council_violation(&what));
            }
        }
        for (call, result) in outcomes {
            let Some(number) = self.open.remove(&call) else { continue };
            match result {
                Ok(answer) if number_of(&answer) == number => self.answered += 1,
                // A leader may or may not have taken the request, so there is nothing to check.
                Err(Failure::Lost) => {}
                Err(_) if !self.taken.contains(&number) => drop(self.failed.insert(number)),
                other => {
                    let what = format!("request {number} was taken, but ended as {other:?}");
                    return Err(world.council_violation(&what));
                }
            }
        }
        self.open.retain(|(process, _), _| world.processes[*process].node.is_some());
        Ok(())
    }
}
