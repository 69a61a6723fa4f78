//! Tells the node how to found a council, as the options say.

use heapless::Vec;
use log::Level;
use midge::council::{Constants, FoundError, Term};
use midge::limits::VOTERS;
use midge::{Address, Duration, Instant, Node};

use crate::discovery::Discovery;
use crate::runtime::settings::{Bootstrap, CouncilSettings};
use crate::sys::logger::say;

/// How often the agent checks whether the founders in `--bootstrap-members` have new addresses. That happens while
/// Kubernetes updates a StatefulSet.
const FOUNDERS_INTERVAL: Duration = Duration::from_secs(1);

/// The term of 1 January 2026. A founder whose clock is right takes a greater one.
const LEAST_USUAL_TERM: Term = Term::at_unix_secs(1_767_225_600);

/// A node forgets how to found when it starts again, so each start needs a new value.
pub(crate) struct Founding<'s> {
    settings: &'s CouncilSettings,
    is_told: bool,
    /// The addresses of the founders in `--bootstrap-members`; empty until all of them are known.
    founders: Vec<Address, VOTERS>,
    next_check: Instant,
    /// Why the node has refused to found a council.
    pub(crate) error: Option<FoundError>,
    has_low_tokens: bool,
    has_low_drift_limit: bool,
}

impl<'s> Founding<'s> {
    pub(crate) const fn new(settings: &'s CouncilSettings) -> Self {
        Self {
            settings,
            is_told: false,
            founders: Vec::new(),
            next_check: Instant::ZERO,
            error: None,
            has_low_tokens: false,
            has_low_drift_limit: false,
        }
    }

    /// The value for the next start of the node.
    pub(crate) const fn anew(&self) -> Self {
        Self::new(self.settings)
    }

    /// Whether the node is to found a council with the nodes of `--bootstrap-members`.
    fn seeks_founders<const N: usize>(&self, node: &Node<N>) -> bool {
        self.settings.bootstrap == Bootstrap::Members && !node.knows_council()
    }

    /// Whether some of their names do not resolve yet.
    pub(crate) fn awaits_founders<const N: usize>(&self, node: &Node<N>) -> bool {
        self.seeks_founders(node) && self.founders.is_empty()
    }

    /// Call this in each round, when the node has got its seeds.
    pub(crate) fn run<const N: usize>(
        &mut self,
        now: Instant,
        discovery: &Discovery<'_>,
        node: &mut Node<N>,
    ) {
        self.warn_of_weak_council(node);
        let constants = self.settings.constants;
        let told = match self.settings.bootstrap {
            Bootstrap::Alone if !self.is_told => node.found(now, constants),
            Bootstrap::FoundingClaim if !self.is_told => node.found_by_claim(now, constants),
            Bootstrap::Members if !node.knows_council() && now >= self.next_check => {
                let Some(list) = discovery.founders(node) else {
                    return;
                };
                self.next_check = now + FOUNDERS_INTERVAL;
                if list == self.founders {
                    return;
                }
                self.founders = list;
                node.found_with(now, &self.founders, constants)
            }
            _ => return,
        };
        (self.is_told, self.error) = (true, told.err());
        if let Err(why) = told {
            say(Level::Info, format_args!("bootstrap=no note=\"{why}\""));
        }
    }

    /// Warns a voter of what the founder has chosen badly.
    fn warn_of_weak_council<const N: usize>(&mut self, node: &Node<N>) {
        let record = node.record();
        let is_low = record.has_vote() && record.term < LEAST_USUAL_TERM;
        if !core::mem::replace(&mut self.has_low_tokens, is_low) && is_low {
            let note = "the clock of the founder shows a year before 2026 or after 2088. A resource that has seen the \
                        fencing tokens of an earlier cluster may refuse this one";
            say(Level::Warn, format_args!("low_token={} note=\"{note}\"", record.term.token()));
        }
        // An operator who gives more than the council allows for may know of a bad clock.
        let (limit, own) = (record.state.constants.drift_ppm, self.settings.constants.drift_ppm);
        let is_low = record.has_vote() && own > limit.max(Constants::DEFAULT.drift_ppm);
        if !core::mem::replace(&mut self.has_low_drift_limit, is_low) && is_low {
            let note = "the cluster allows for less drift than --max-drift-ppm of this node. If its clock \
                        drifts that much, two nodes may lead. To raise the limit, run";
            say(
                Level::Warn,
                format_args!("drift_ppm={limit} note=\"{note}: midge config set drift_ppm={own}\""),
            );
        }
    }
}
