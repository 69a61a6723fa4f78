//! The agent founds a council if the options say so.

use log::Level;
use midge::council::{Council, Term};
use midge::{Duration, Instant, Node};

use super::Voting;
use crate::agent::founding_claim::Due;
use crate::agent::joining::{Addresses, Joining};
use crate::agent::settings::{Bootstrap, Founders};
use crate::logger::say;

/// How often the agent checks whether the founders in `--bootstrap-members` have new addresses.
const FOUNDERS_INTERVAL: Duration = Duration::from_secs(1);

/// The term of 1 January 2026. A founder whose clock is right takes a greater one.
const LEAST_USUAL_TERM: Term = Term::at_unix_secs(1_767_225_600);

impl Voting {
    /// Whether `--bootstrap-cmd` has to run.
    pub(in crate::agent) fn claim_due<const N: usize>(&self, now: Instant, node: &Node<N>) -> Due {
        let is_known = node.knows_council() || node.is_founding();
        let needs_founder = self.bootstrap == Bootstrap::FoundingClaim && !is_known;
        self.claim.due(now, node, needs_founder, &self.constants)
    }

    /// Handles the last result of `--bootstrap-cmd`. Returns whether the command has to run again at once.
    pub(in crate::agent) fn run_claim<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        council_since: Instant,
    ) -> bool {
        let had_council = self.had_council || node.knows_council();
        let is_due = self.claim.advance(now, node, council_since);
        self.had_council = node.knows_council();
        // The council has ended, as the founding claim or a member says. So this node may found the next one.
        let has_ended = self.claim.is_used
            && had_council
            && !self.had_council
            && node.council().ended().is_some();
        // The founding has had to wait for too long, or the node has got another id.
        let was_founding = core::mem::replace(&mut self.was_founding, node.is_founding());
        let has_lapsed =
            self.claim.is_used && was_founding && !self.was_founding && !self.had_council;
        if has_ended || has_lapsed {
            self.bootstrap = Bootstrap::FoundingClaim;
        }
        is_due || has_ended || has_lapsed
    }

    /// Call this when `--bootstrap-cmd` starts and may write the id of this node to its store. From now on, the node
    /// keeps this id if it moves. Otherwise, the founding claim would name a node that no longer exists.
    pub(in crate::agent) const fn note_claim_begun(&mut self, now: Instant, id: u64) {
        self.provisional_id = 0;
        (self.claim.has_begun, self.claim.begun_at) = (true, now);
        self.claim.known.note_offer(id);
    }

    /// A founder takes its first fencing token from its clock. A wrong clock does not prevent the founding.
    pub(super) fn warn_of_low_tokens(&mut self, council: &Council) {
        let term = council.record().term;
        let is_low = council.is_founding() && Term::ZERO < term && term < LEAST_USUAL_TERM;
        if is_low && !self.has_low_tokens {
            let note = "the clock of the founder shows a year before 2026 or after 2088, or the founder runs the first \
                        release. A resource that has seen the fencing tokens of an earlier cluster may refuse this one";
            say(Level::Warn, format_args!("low_token={} note=\"{note}\"", term.token()));
        }
        self.has_low_tokens = is_low;
    }

    pub(in crate::agent) fn awaits_founders(&self) -> bool {
        self.bootstrap == Bootstrap::Members
    }

    /// Returns the addresses of the founders in `--bootstrap-members` if they have changed since the last call. They
    /// can change while Kubernetes updates a StatefulSet.
    fn find_founders<const N: usize>(
        &mut self,
        now: Instant,
        joining: &Joining<'_>,
        founders: &Founders,
        node: &Node<N>,
    ) -> Option<Addresses> {
        if !self.founders.is_empty() {
            if node.knows_council() {
                self.bootstrap = Bootstrap::No;
                return None;
            }
            if now < self.next_check {
                return None;
            }
            self.next_check = now + FOUNDERS_INTERVAL;
        }
        let list = joining.addresses_of(founders, node)?;
        let has_changed = list != self.founders;
        self.founders.clone_from(&list);
        has_changed.then_some(list)
    }

    /// Founds a council if the options say so, and the addresses of all founders are known.
    pub(in crate::agent) fn found<const N: usize>(
        &mut self,
        now: Instant,
        joining: &Joining<'_>,
        founders: &Founders,
        node: &mut Node<N>,
    ) {
        let constants = self.constants;
        let begun = match self.bootstrap {
            Bootstrap::No => return,
            Bootstrap::Alone => node.found(now, constants),
            // Another node founds the council, or the founder is not known yet.
            Bootstrap::FoundingClaim if !self.claim.lets_found(now, node.status().own.id) => {
                return;
            }
            Bootstrap::FoundingClaim => node.found_by_claim(now, constants),
            Bootstrap::Members => {
                let Some(list) = self.find_founders(now, joining, founders, node) else { return };
                node.found_with(now, &list, constants)
            }
        };
        // `Members` stays until there is a council, because the founders may get other addresses.
        if self.bootstrap != Bootstrap::Members || node.knows_council() {
            self.bootstrap = Bootstrap::No;
        }
        self.not_founding = begun.err();
        self.was_founding = node.is_founding();
        if let Err(why) = begun {
            say(Level::Info, format_args!("bootstrap=no note=\"{why}\""));
        }
    }
}
