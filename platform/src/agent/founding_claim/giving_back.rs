//! The last node of a cluster *gives the claim back*: it replaces its entry by `ended-CLUSTER-TOKEN`, so that other
//! nodes can found the next cluster. The section "Ending" of `docs/council.md` has the steps.

use log::Level;
use midge::council::{EndedCouncil, Role};
use midge::{Instant, Node};

use super::FoundingClaim;
use super::doubts::PATIENCE;
use super::fallback::FALLBACK;
use super::run::{END, READ, RunResult};
use crate::agent::claim_entry::{Answer, Entry};
use crate::agent::known_claim::{Standing, Unmarked};
use crate::logger::say;

/// The steps in which the last node gives the claim back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// This node is not the last one.
    None,
    Read,
    /// The node has ended the council. It waits until its disk has stored the end, and until the last client lease is
    /// over.
    End,
    Replace,
    /// The node has replaced the claim, or keeps it.
    Done,
}

impl FoundingClaim {
    /// Whether the replacement has lost against an earlier write of the mark. `replaced` is the entry that it expected.
    pub(super) fn is_marked_late<const N: usize>(&self, node: &Node<N>, replaced: Entry) -> bool {
        self.step == Step::Replace
            && self.known.entry != replaced
            && self.known.names_founder_of(node.council().ended())
    }

    /// Whether a run of this kind only delays the last node, which has to read the claim again in any case. A node that
    /// may be cut off still needs the repair of another origin's claim.
    pub(in crate::agent) fn is_delayed_by<const N: usize>(
        &self,
        kind: &str,
        node: &Node<N>,
    ) -> bool {
        let needs_repair = self.known.is_outdated()
            && !node.council().has_claimant(self.known.entry.founder)
            && node.may_be_cut_off();
        self.step == Step::Read && kind != READ && !needs_repair
    }

    /// Takes the next [`Step`]. `result` is that of a run that has just ended.
    pub(super) fn take_step<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        result: Option<RunResult>,
        is_marked_late: bool,
    ) {
        match (self.step, result.map(|it| (it.kind, it.answer))) {
            (Step::None, _) if node.last_of_council(now).is_some() => self.step = Step::Read,
            // If the entry names this node, other nodes wait for its council. So this node founds the council first.
            (Step::None, _) if self.leaves_as_founder && !self.may_name(node.status().own.id) => {
                if self.known.names_founder_of(node.council().ended()) {
                    self.step = Step::End;
                } else {
                    if self.known.names_successor_of(node.council().ended()) {
                        self.note_kept("other nodes may still run", WHEN_TO_REMOVE);
                    }
                    self.finish(node);
                }
            }
            // If the program has failed, the step is still `Replace`, and the program runs again.
            (Step::Replace, Some((END, Ok(_)))) if is_marked_late => {}
            (Step::Replace, Some((END, Ok(_)))) => {
                if self.known.names_founder_of(node.council().ended()) {
                    self.note_kept("--bootstrap-cmd has not replaced it", WHEN_TO_REMOVE);
                }
                self.finish(node);
            }
            (Step::Done, _) => {}
            _ if node.has_left() => {
                if self.is_last_to_leave(node) {
                    self.note_timeout(node);
                }
                self.step = Step::Done;
            }
            (Step::Read, Some((READ, result))) if !node.status().leaving => {
                self.end_council(now, node, result);
            }
            // A fallback does not show whether the program can replace the claim, so it never ends the council.
            (Step::Read, Some((FALLBACK, _))) if !node.status().leaving => {
                if node.last_of_council(now).is_none() {
                    self.step = Step::None;
                } else if self.known.loss(node).is_some() {
                    self.note_kept("other nodes may still run", WHEN_TO_REMOVE);
                    self.finish(node);
                }
            }
            // Since the end of its council, this node has heard of another one, which may need the claim. An operator
            // may have recovered the ended council by force, without this node.
            (Step::End, _) | (Step::Replace, Some(_)) if !may_give_back(node) => {
                self.note_kept("other nodes may still run", WHEN_TO_REMOVE);
                self.finish(node);
            }
            (Step::End, _) if node.ended_council(now).is_some() => {
                node.tell_members_of_end(now);
                self.step = Step::Replace;
            }
            _ => {}
        }
    }

    /// A node without `--bootstrap-cmd` cannot give the claim back. So it warns when it gets a vote in a cluster that
    /// has a claim, and when it leaves as the only voter.
    pub(super) fn warn_of_missing_command<const N: usize>(&mut self, node: &Node<N>) {
        if !node.council().has_vote() || !node.has_origin_of_claim() {
            return;
        }
        if !core::mem::replace(&mut self.has_warned, true) {
            let note = "this node votes, but has no --bootstrap-cmd. If it is the last one to leave, the next nodes found no cluster until you remove the founding claim. Give it that option, or --voter never";
            say(Level::Warn, format_args!("bootstrap_claim=unreadable note=\"{note}\""));
        }
        if node.has_left() && node.council().is_only_voter() && self.step != Step::Done {
            self.step = Step::Done;
            self.note_kept("this node has no --bootstrap-cmd", WHEN_TO_REMOVE);
        }
    }

    /// A program that cannot replace the claim cannot give it back either. It may succeed all the same, so the operator
    /// would only learn of that when the last node leaves.
    pub(super) fn warn_of_outdated_claim(&mut self) {
        if self.known.standing == Standing::Unrepaired
            && !core::mem::replace(&mut self.has_warned_of_outdated, true)
        {
            let note = "--bootstrap-cmd has not replaced the founding claim. Check its version and its rights. Otherwise the last node keeps the claim, and lost voters can lead beside a recovered cluster";
            say(Level::Warn, format_args!("bootstrap_claim=outdated note=\"{note}\""));
        }
    }

    /// The last node keeps a claim of the first release that no node has renewed. A leader that has just started may
    /// not know the founder yet, so only a later reading counts.
    pub(super) fn warn_of_unrenewed_claim<const N: usize>(
        &mut self,
        node: &Node<N>,
        council_since: Instant,
    ) {
        let is_unrenewed = node.council().role() == Role::Leader
            && self.known.names_unknown_founder(node)
            && !self.known.is_outdated()
            && self.known.loss(node).is_none()
            && self.read_at.since(council_since) >= PATIENCE;
        if is_unrenewed && !core::mem::replace(&mut self.has_warned_of_unrenewed, true) {
            let note = "nothing shows which cluster the founding claim belongs to, so the last node will keep it, and a forced recovery will not mark it. If an earlier version of midge has founded this cluster, renew the claim as in the section Upgrading of the manual";
            say(Level::Warn, format_args!("bootstrap_claim=unrenewed note=\"{note}\""));
        }
    }

    /// Whether this node has left without a successor. Only such a node logs why the claim remains. If another node
    /// leads, the cluster still needs the claim.
    fn is_last_to_leave<const N: usize>(&self, node: &Node<N>) -> bool {
        let council = node.council();
        let has_ended = matches!(self.step, Step::End | Step::Replace);
        let is_founder = !node.knows_council() && self.may_name(node.status().own.id);
        has_ended || is_founder || council.role() == Role::Leader || council.is_only_voter()
    }

    /// Whether the entry names the node with this id, or may do so.
    fn may_name(&self, id: u64) -> bool {
        self.known.entry.founder == id || self.has_open_write()
    }

    /// Ends the council if this node is still the last one, and the program can replace the claim. `result` is what the
    /// program has read.
    fn end_council<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        result: Result<Answer, ()>,
    ) {
        let has_failed = result.is_err();
        let read = result.unwrap_or_default();
        let founder = read.entry.founder;
        // A recovered council marks the claim before it leads. But a backup may lack the mark.
        let may_have_successor = |council: EndedCouncil| {
            read.entry.replaces(council.mark())
                || self.known.is_outdated()
                    && Unmarked::for_leader(node.council(), read.entry).is_none()
                    && !council.is_founded_by(founder)
                    && node.may_be_cut_off()
        };
        self.step = match node.last_of_council(now) {
            // Another node has joined, and takes over.
            None => Step::None,
            // The store may return before the time of this node is over.
            Some(_) if has_failed => Step::Read,
            Some(council) if may_have_successor(council) => {
                self.note_kept("other nodes may still run", WHEN_TO_REMOVE);
                return self.finish(node);
            }
            Some(council)
                if read.can_replace
                    && (council.is_founded_by(founder) || self.known.is_outdated()) =>
            {
                self.has_ended = node.end_council(now);
                Step::End
            }
            Some(_) => {
                // Without an entry, there is nothing to give back.
                if founder != 0 {
                    let why = if read.can_replace {
                        "it is not the claim of this cluster, or an earlier version of midge founded the cluster"
                    } else {
                        "--bootstrap-cmd cannot replace it"
                    };
                    self.note_kept(why, WHEN_TO_REMOVE);
                }
                return self.finish(node);
            }
        };
    }

    /// The last node has left before it could give the claim back.
    fn note_timeout<const N: usize>(&mut self, node: &Node<N>) {
        let is_founder = self.step == Step::None && !node.knows_council();
        let why = if node.poll_persist().is_some() {
            "the disk has failed, or is too slow"
        } else if self.has_failed {
            "--bootstrap-cmd has failed, or has not answered in time"
        } else if is_founder {
            "this node has not founded the cluster in time"
        } else if self.step == Step::Read {
            "--bootstrap-cmd has not read it in time"
        } else if self.step != Step::None {
            "--bootstrap-cmd has not replaced it in time"
        } else if node.may_be_cut_off() || node.members(0).any(|(_, it)| !it.own && it.is_live()) {
            "other nodes may still run"
        } else {
            "this node has not got a valid lease in time"
        };
        self.note_kept(why, if is_founder { AWAITED } else { WHEN_TO_REMOVE });
    }

    fn note_kept(&mut self, why: &str, advice: &str) {
        self.is_kept = true;
        say(Level::Warn, format_args!("bootstrap_claim=kept note=\"{why}. {advice}\""));
    }

    fn finish<const N: usize>(&mut self, node: &mut Node<N>) {
        self.step = Step::Done;
        node.set_ends_council(false);
    }
}

/// Whether no other node needs the claim, as far as this node knows. Its council has ended.
pub(super) fn may_give_back<const N: usize>(node: &Node<N>) -> bool {
    node.council().ended().is_some() && node.remembering_member().is_none()
}

/// When to remove the claim if the cluster had other nodes.
const WHEN_TO_REMOVE: &str =
    "Remove the claim only if no node still runs, and none will return with its --state-dir";

/// When to remove the claim if it names this node, and no cluster exists.
const AWAITED: &str = "If other nodes wait for this one, remove the claim";
